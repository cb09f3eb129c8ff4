//! `paxbank run` pays each line of a file at most once, and reports it as the chain has it.
//!
//! The command's own sender runs random files. Under all faults, an operator interrupts, edits and repeats them, while
//! tills use the same accounts and make the sites forget the ids of the run.

mod clerk;
mod offline;
mod pay_outs;
mod repeats;
mod scene;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::cli::simulated_run::{RunOutput, run_file};
use paxos_banking::client::{Client, Order};
use paxos_banking::history::Chain;
use paxos_banking::ledger::{Action, Entry, LEVEL_NEWEST};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId};
use serde_json::Value;
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::draw::Dice;
use super::{
    OPENING, WITHIN, addresses, client, machine, plan, plan_with_losses, settle_all, sites, start, survive_faults,
};
use crate::advances::start_clock;
use crate::clients::ClientContext;
use crate::network::Set;
use crate::plan::Plan;
use crate::seeds::Seeds;
use crate::summary::Counts;
use crate::world::{World, simulate};

const ACCOUNTS: &[&str] = &["x", "y", "shop", "float"];

/// The situations that the campaign with faults must meet.
const COUNTED: [&str; 10] = [
    "approved",
    "refused",
    "unknown",
    "not_sent",
    "lines paid without a reference",
    "lines paid by a process that did not hear it",
    "lines paid together",
    "lost stores",
    "edited files",
    "lines held back",
];

#[derive(Clone, Debug)]
struct Line {
    from: Vec<AccountId>,
    to: AccountId,
    amount: u64,
    has_reference: bool,
}

/// A file, with the output of each process that has run it. Its name is that of its run.
#[derive(Debug, Default)]
struct File {
    name: String,
    /// All lines that the file has ever had.
    lines: Vec<Line>,
    /// The positions in `lines` of the present rows, if the file was edited.
    edited_rows: Option<Vec<usize>>,
    flags: Vec<String>,
    outputs: Vec<RunOutput>,
    /// The rows that the file had for each output.
    versions: Vec<Vec<usize>>,
}

fn account(name: &str, home: NodeId) -> AccountId {
    AccountId::new(name, home).unwrap()
}

impl Dice {
    fn customer(&mut self, homes: &[NodeId]) -> AccountId {
        account(self.pick(&["x", "y"]), self.pick(homes))
    }

    /// Returns a file whose payers have these homes. Its lines often need the money of earlier ones.
    fn file(&mut self, name: String, length: u64, homes: &[NodeId]) -> File {
        let most = self.pick(&[30, OPENING, OPENING, OPENING]);
        let with_references = self.pick(&[0, 0, 1, 3]);
        let is_up_to = self.one_in(5);
        let line = |_| {
            let payer = self.customer(homes);
            let from =
                if self.one_in(6) { ["x", "y"].map(|name| account(name, payer.home())).into() } else { vec![payer] };
            let payee = self.customer(&sites());
            let to = if from.contains(&payee) { account("shop", payee.home()) } else { payee };
            // The name of a run cannot number these lines.
            let has_reference = is_up_to || from.len() > 1 || self.below(3) < with_references;
            Line { from, to, amount: 1 + self.below(most), has_reference }
        };
        let lines = (0..length).map(line).collect();
        File { name, lines, flags: Vec::from_iter(is_up_to.then(|| "--up-to".to_owned())), ..File::default() }
    }

    /// Returns a file with any of the flags that change how it is sent.
    fn file_with_flags(&mut self, name: String) -> File {
        let site = self.pick(&sites());
        let flags = match self.below(8) {
            0 | 1 => "--together".to_owned(),
            2 => "--window 3".to_owned(),
            3 => "--window 100".to_owned(),
            4 => format!("--at {site} --alone"),
            _ => String::new(),
        };
        let mut file = if flags == "--together" { self.file(name, 3, &[site]) } else { self.file(name, 20, &sites()) };
        file.flags.extend(flags.split_whitespace().map(str::to_owned));
        file.flags.extend(self.one_in(4).then(|| "--no-reference".to_owned()));
        file
    }

    /// Deletes, inserts or moves a row with a reference. Most new rows have the accounts and the amount of another one.
    fn edit(&mut self, file: &mut File) {
        let mut rows = file.rows();
        let [from, to] = [(); 2].map(|()| usize::try_from(self.below(rows.len() as u64)).unwrap());
        let mut line = file.lines[rows[from]].clone();
        let edit = self.pick(&["delete", "move", "copy", "copy", "insert"]);
        line.amount += u64::from(edit == "insert");

        // The clerk edits the other rows.
        if !line.has_reference {
            return;
        }
        match edit {
            "delete" if rows.len() > 1 => _ = rows.remove(from),
            "move" => {
                let row = rows.remove(from);
                rows.insert(to, row);
            }
            _ => {
                rows.insert(to, file.lines.len());
                file.lines.push(line);
            }
        }
        file.edited_rows = Some(rows);
    }
}

impl File {
    fn rows(&self) -> Vec<usize> {
        self.edited_rows.clone().unwrap_or_else(|| (0..self.lines.len()).collect())
    }

    /// Returns the results of a line from all processes whose file had it.
    fn results_of(&self, position: usize) -> Vec<&Value> {
        let processes = self.outputs.iter().zip(&self.versions);
        processes.filter_map(|(output, rows)| output.lines.get(rows.iter().position(|row| *row == position)?)).collect()
    }

    /// Returns true if another process would pay the lines again.
    fn is_spent(&self) -> bool {
        self.has_flag("--no-reference") && !self.outputs.is_empty()
    }

    fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|one| one == flag)
    }

    /// Returns the note by which the entries of a line are found.
    fn note(&self, position: usize) -> String {
        format!("{} line {position}", self.name)
    }

    fn text(&self) -> String {
        let mut text = "from,to,amount,note,reference\n".to_owned();
        for position in self.rows() {
            let Line { from, to, amount, has_reference } = &self.lines[position];
            let from: Vec<_> = from.iter().map(ToString::to_string).collect();
            let note = self.note(position);
            let reference = if *has_reference { &note } else { "" };
            writeln!(text, "\"{}\",{to},{amount},{note},{reference}", from.join(",")).unwrap();
        }
        text
    }

    /// Runs a new process, which continues the run if an earlier one has begun it.
    async fn run(&mut self, dice: &mut Dice, deadline: &str, interruption: impl Future) {
        let mut flags = self.flags.clone();
        flags.push(format!("--deadline={deadline}"));
        flags.extend((!self.has_flag("--no-reference")).then(|| format!("--reference={}", self.name)));
        let connect = |options| Client::new(addresses(), options).unwrap().with_entropy(dice.0.split());

        match Box::pin(run_file(&self.text(), &flags, connect, interruption)).await {
            Ok(output) => {
                self.outputs.push(output);
                self.versions.push(self.rows());
            }
            Err(failure) => assert_ne!(failure.code, "usage", "{}", failure.message),
        }
    }

    fn is_decided(&self) -> bool {
        let is_decided =
            |line: &Value| line["outcome"] == "approved" || line["outcome"] == "refused" || follows_failure(line);
        self.outputs.last().is_some_and(|output| output.lines.iter().all(is_decided))
    }
}

fn is_conflict(result: &Value) -> bool {
    result["reason"]["code"] == "conflict"
}

/// Returns true if a row was held back, because an earlier row of its series was refused or is a conflict.
fn follows_failure(result: &Value) -> bool {
    result["reason"]["message"].as_str().is_some_and(|message| message.ends_with("payee has failed."))
}

/// The amount that each id has paid, by the note of its line.
type Payments = BTreeMap<String, BTreeMap<TransferId, u64>>;

fn read_payments(chain: &Chain) -> Payments {
    let mut payments = Payments::new();
    let blocks = (1..=chain.height().0).filter_map(|height| chain.block(Height(height)));
    for (Entry { operation, .. }, _, details) in blocks.flat_map(|block| block.entries()) {
        if let Action::Transfer { from, to, amount } = operation.action
            && let Some(note) =
                details.filter(|details| details.debt.is_none()).and_then(|details| details.note.as_deref())
            && amount > Amount::ZERO
            && from.whole() != to.whole()
        {
            *payments.entry(note.to_owned()).or_default().entry(operation.id).or_default() += amount.units();
        }
    }
    payments
}

/// Compares all results of a file with the chain. The last process of a named run has run without faults.
fn check(file: &File, payments: &Payments, lost_stores: &BTreeSet<NodeId>, counts: &mut Counts) {
    let mut paid_lines = 0;
    for (position, line) in file.lines.iter().enumerate() {
        let results = file.results_of(position);
        let paid = Vec::from_iter(payments.get(&file.note(position)).cloned().unwrap_or_default());
        let story = || {
            let results: Vec<_> = results.iter().map(ToString::to_string).collect();
            format!("{} with {:?}: {line:?}, paid {paid:?}\n{}", file.note(position), file.flags, results.join("\n"))
        };
        let is_ordered = |amount: u64| amount == line.amount || amount < line.amount && file.has_flag("--up-to");
        assert!(paid.len() <= 1, "a line is paid twice: {}", story());
        assert!(paid.iter().all(|(_, amount)| is_ordered(*amount)), "a line has another amount: {}", story());

        for (process, result) in results.iter().enumerate() {
            let id: TransferId = result["paid_before"].as_str().or(result["id"].as_str()).unwrap().parse().unwrap();
            let outcome = COUNTED.into_iter().find(|outcome| result["outcome"] == *outcome).unwrap();
            let is_last = process + 1 == results.len() && file.rows().contains(&position) && !file.is_spent();
            let is_at_lost_store = lost_stores.iter().any(|site| result["origin"] == site.as_str());
            let is_true = match outcome {
                // A lost store takes its unsettled approvals with it (R16).
                "approved" if is_at_lost_store && result["height"].is_null() && !is_last => true,
                "approved" => paid == [(id, result["amount"].as_u64().unwrap())],
                // A later process sends a refused line again, under another id.
                "refused" => paid.iter().all(|(paid_id, _)| *paid_id != id && !is_last && !file.is_spent()),
                "not_sent" if file.is_spent() => paid.is_empty(),
                // Only a lost store can leave a gap in a series.
                "not_sent" if is_last => follows_failure(result) && (paid.is_empty() || !lost_stores.is_empty()),
                _ => !is_last,
            };
            assert!(is_true, "result {process} is not true or not final: {}", story());
            counts.add(outcome);
            counts.add_many("lines held back", follows_failure(result).into());
        }

        if let [(id, _)] = paid[..] {
            let is_told = |result: &&&Value| result["id"] == id.to_string() && result["outcome"] != "not_sent";
            let is_unheard = results.iter().find(is_told).is_some_and(|first| first["outcome"] == "unknown");
            counts.add_many("lines paid by a process that did not hear it", is_unheard.into());
            counts.add_many("lines paid without a reference", (file.is_spent() && !line.has_reference).into());
            paid_lines += 1;
        }
    }

    counts.add_many("edited files", file.edited_rows.is_some().into());
    if file.has_flag("--together") && file.edited_rows.is_none() {
        assert!(paid_lines == 0 || paid_lines == file.lines.len(), "a group is paid in part: {file:?}");
        counts.add_many("lines paid together", paid_lines as u64);
    }
}

/// Makes a few edits before half of the processes. A group must keep its rows.
fn edit_sometimes(file: &mut File, dice: &mut Dice) {
    if !file.has_flag("--together") && dice.one_in(2) {
        for _ in 0..5 {
            dice.edit(file);
        }
    }
}

/// Runs one file after another, and interrupts most processes.
async fn operate(mut dice: Dice, context: Rc<ClientContext>, name: &str) -> Vec<File> {
    let mut files: Vec<File> = Vec::new();
    while !context.is_stopped.get() {
        if files.last().is_none_or(|file| file.is_spent() || file.is_decided() && !dice.one_in(3)) {
            files.push(dice.file_with_flags(format!("{name} {}", files.len())));
        }

        let file = files.last_mut().unwrap();
        edit_sometimes(file, &mut dice);

        let patience_ms_max = dice.pick(&[30, 300, 3_000]);
        let interruption = sleep(Duration::from_millis(dice.below(patience_ms_max)));
        file.run(&mut dice, "1s", interruption).await;
        sleep(Duration::from_millis(dice.below(1_500))).await;
    }
    files
}

/// Sells to the customers of the files, and pays them back. Each id makes a site forget an older one.
async fn sell(bank: Client, mut dice: Dice, context: Rc<ClientContext>) {
    while !context.is_stopped.get() {
        let customer = dice.customer(&sites());
        let shop = account("shop", customer.home());
        let sales = vec![Order::pay(customer, shop, Amount::new(1)); 4];
        let top_up = Order::pay(shop, customer, Amount::new(OPENING)).up_to();
        let order = Order::batch(sales.into_iter().chain([top_up])).within(Duration::from_millis(500));
        drop(Box::pin(bank.send(&order)).await);
        sleep(Duration::from_millis(dice.below(400))).await;
    }
}

async fn start_bank(plan: &Plan, seed: u64) -> (World, Rc<ClientContext>) {
    start_clock();
    let world = start(plan, seed, ACCOUNTS).await;
    world.node(sites()[0]).unwrap().raise(LEVEL_NEWEST, WITHIN).await.unwrap();
    let context = Rc::new(ClientContext::new(&world, plan.workload, OPENING));
    context.update_accesses(&world);
    (world, context)
}

/// Returns the statistics of a run, and the hash of its events.
async fn repeat_under_faults(seed: u64) -> (Counts, u64) {
    let mut plan = plan_with_losses(seed);
    plan.limits.ids_remembered_max = [20, 40, 80][usize::try_from(seed % 3).unwrap()];
    let (mut world, context) = start_bank(&plan, seed).await;
    let machine = machine(context.clone(), world.entropy.split());

    let checked = async {
        let mut dice = Dice(world.entropy.split());
        let mut files = vec![repeat_while_lines_wait(&mut world, &mut dice).await];

        let operators =
            ["wages", "invoices"].map(|name| spawn_local(operate(Dice(dice.0.split()), context.clone(), name)));
        let mut new_till = || spawn_local(sell(client(&mut world), Dice(dice.0.split()), context.clone()));
        let tills = vec![new_till(), new_till()];
        if !survive_faults(&mut world, &plan, &context, tills).await {
            return Counts::default();
        }

        for operator in operators {
            files.extend(operator.await.unwrap());
        }
        for file in files.iter_mut().filter(|file| !file.is_spent()) {
            edit_sometimes(file, &mut dice);
            file.run(&mut dice, "30s", pending::<()>()).await;
        }

        settle_all(&world).await;
        let payments = read_payments(&world.record.borrow().chain);
        let mut counts = Counts::default();
        let lost_stores = world.record.borrow().exempt.destroyed.clone();
        counts.add_many("lost stores", lost_stores.len() as u64);
        for file in &files {
            check(file, &payments, &lost_stores, &mut counts);
        }
        counts
    };
    let counts = machine.run(Box::pin(checked)).await;
    (counts, world.record.borrow().trace())
}

/// Repeats a file whose lines still wait for money at an offline home, which has meanwhile forgotten a greater id.
/// Random faults rarely last long enough for that.
async fn repeat_while_lines_wait(world: &mut World, dice: &mut Dice) -> File {
    let home = dice.pick(&sites());
    let [payer, shop] = ["x", "shop"].map(|name| account(name, home));
    let line = |amount| Line { from: vec![payer], to: shop, amount, has_reference: true };
    let lines = vec![line(OPENING)];
    let mut file = File { name: "waiting".into(), lines, flags: vec!["--window=16".into()], ..File::default() };
    file.run(dice, "1s", pending::<()>()).await;
    settle_all(world).await;

    // The first line has emptied the account, so the lines that are added now wait for a settlement.
    file.lines.extend([5, 10, 15, 20].map(line));
    let others = sites().into_iter().filter(|site| *site != home);
    world.set(Set::Cut(others.flat_map(|site| [(home, site), (site, home)]).collect())).await;
    file.run(dice, "1s", pending::<()>()).await;

    // A home forgets cancelled ids like any others, also while it is offline.
    let bank = client(world);
    for _ in 0..100 {
        bank.cancel(bank.new_id(), payer, Duration::from_millis(500)).await.unwrap();
    }
    file.run(dice, "1s", pending::<()>()).await;

    bank.send(&Order::pay(shop, payer, Amount::new(OPENING))).await.unwrap();
    world.set(Set::Cut([].into())).await;
    file
}

/// Returns the amount that each line pays in a single database, which decides the lines one at a time.
fn one_at_a_time(file: &File, balances: &mut BTreeMap<AccountId, u64>) -> Vec<u64> {
    let pay = |line: &Line| {
        let payer = line.from[0];
        let available = balances[&payer];
        let paid = if available >= line.amount || file.has_flag("--up-to") { line.amount.min(available) } else { 0 };

        *balances.get_mut(&payer).unwrap() -= paid;
        *balances.get_mut(&line.to).unwrap() += paid;
        paid
    };
    file.lines.iter().map(pay).collect()
}

async fn run_undisturbed(seed: u64) -> Counts {
    let (mut world, context) = start_bank(&plan(seed), seed).await;
    let machine = machine(context, world.entropy.split());
    let mut dice = Dice(world.entropy.split());
    let mut file = dice.file("sales".into(), 80, &sites());
    file.flags.push("--no-reference".into());
    // A list that has enough does not wait for a credit from another site, so no single database predicts its split.
    for line in &mut file.lines {
        line.from.truncate(1);
    }
    machine.run(file.run(&mut dice, "30s", pending::<()>())).await;
    settle_all(&world).await;

    let payments = read_payments(&world.record.borrow().chain);
    let paid = |position| payments.get(&file.note(position)).map_or(0, |by_id| by_id.values().sum());
    let mut balances = world.genesis.opening().keys().map(|account| (*account, OPENING)).collect();
    let expected = one_at_a_time(&file, &mut balances);
    assert_eq!((0..file.lines.len()).map(paid).collect::<Vec<_>>(), expected, "a line has overtaken another");

    let mut counts = Counts::default();
    check(&file, &payments, &BTreeSet::new(), &mut counts);
    counts
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn a_repeated_file_pays_no_line_twice_and_reports_each_as_the_chain_has_it() {
    let seeds = Seeds::choose(100).divided_by(5);
    let mut counts = Counts::default();
    crate::campaign("a_repeated_file", seeds, |seed| simulate(repeat_under_faults(seed)).0, |run| counts.merge(&run));

    println!("{} runs: {counts:#?}", seeds.count());
    for what in COUNTED {
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}

#[test]
fn an_undisturbed_file_has_the_results_of_sending_its_lines_one_at_a_time() {
    let seeds = Seeds::choose(100).divided_by(5);
    let mut counts = Counts::default();
    crate::campaign("an_undisturbed_file", seeds, |seed| simulate(run_undisturbed(seed)), |run| counts.merge(&run));

    println!("{} runs: {counts:?}", seeds.count());
    for what in ["approved", "refused"] {
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn a_seed_gives_the_same_trace_with_files() {
    assert_eq!(simulate(repeat_under_faults(1)).1, simulate(repeat_under_faults(1)).1);
}
