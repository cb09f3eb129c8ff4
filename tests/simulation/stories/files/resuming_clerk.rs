//! A clerk runs a file, often while a site is down, and resumes it after one or two corrections.
//!
//! No row may be paid twice, and no unpaid row may be called approved. The command may stop her instead, but not after
//! a correction that the manual allows, and not after she has undone her corrections.
//!
//! She never changes the accounts, the site or the amount of a row, and never replaces a single row by an equal one,
//! because neither can be told from a valid file.

use paxos_banking::cli::CommandFailure;
use paxos_banking::cli::simulated_run::flag_names;

use super::*;

/// A flag that the clerk adds, changes and removes.
struct Flag {
    name: &'static str,
    /// The ways to type it. `ROWS` and `TOTAL` stand for the figures of the file.
    forms: &'static [&'static str],
    /// True if a resume with another form must be accepted.
    is_harmless: bool,
}

const fn guarded(name: &'static str, forms: &'static [&'static str]) -> Flag {
    Flag { name, forms, is_harmless: false }
}

const fn harmless(name: &'static str, forms: &'static [&'static str]) -> Flag {
    Flag { name, forms, is_harmless: true }
}

const VARIED: [Flag; 17] = [
    guarded("at", &["--at=A", "--at=B", "--at=C"]),
    guarded("alone", &["--alone"]),
    guarded("till", &["--till=A", "--till=C"]),
    // With a history, a till loses its site.
    guarded("history", &["--history=calls.jsonl"]),
    guarded("together", &["--together"]),
    guarded("up-to", &["--up-to"]),
    guarded("fill-to", &["--fill-to", "--fill-to=160", "--fill-to=170"]),
    guarded("all", &["--all"]),
    guarded("reference", &["--reference=march", "--reference=april"]),
    guarded("column", &["--column=amount=remark --ignore-column=amount"]),
    guarded("ignore-column", &["--ignore-column=reference", "--ignore-column=remark"]),
    guarded("amounts-in", &["--amounts-in=cents"]),
    harmless("window", &["--window=3", "--window=100"]),
    harmless("deadline", &["--deadline=2s"]),
    harmless("distinct-spellings", &["--distinct-spellings"]),
    harmless("expect-rows", &["--expect-rows=ROWS"]),
    harmless("expect-total", &["--expect-total=TOTAL"]),
];

/// The other flags, each with the reason why the clerk leaves it alone.
const EXEMPT: [(&str, &str); 11] = [
    ("run-id", "she passes it with each resume"),
    ("dry-run", "it sends nothing"),
    ("yes", "it is the override, and lets a corrected row be paid again"),
    ("output", "it only formats the results"),
    ("nodes", "all addresses lead to the same sites"),
    ("identity", "it changes a row only by making the client a till, as --till does"),
    ("home", "her rows name their sites, so tests/nodes/payments/tables/workbooks/homes.rs varies it"),
    ("sheet", "the simulation has no workbooks, so tests/nodes/payments/tables/workbooks/resuming.rs varies it"),
    ("encoding", "it changes neither accounts nor amounts, and a run that began without it must be resumed with it"),
    ("visible-only", "like --sheet"),
    ("decimal-mark", "it is set once for a process, so tests/nodes/payments/tables/workbooks/resuming.rs varies it"),
];

/// The situations that the campaign must meet.
const SITUATIONS: [&str; 6] = [
    "resumes with an allowed correction",
    "resumes that appended an equal row",
    "resumes that deleted the decided rows",
    "stops for flags",
    "stops for rows",
    "rows paid by a resume",
];

#[derive(Clone, Debug, PartialEq)]
struct Row {
    from: AccountId,
    to: AccountId,
    amount: u64,
    /// The text by which the entries of the row are found.
    note: String,
    has_reference: bool,
}

impl Row {
    /// Only equal rows have the same accounts, so that they stay the only ones if a flag replaces the amounts.
    fn is_equal_to(&self, other: &Self) -> bool {
        (self.from, self.to) == (other.from, other.to)
    }
}

/// The file and the flags of one process.
#[derive(Clone, Debug, Default)]
struct Attempt {
    rows: Vec<Row>,
    flags: BTreeMap<&'static str, &'static str>,
}

impl Attempt {
    fn text(&self) -> String {
        let has_amounts = !self.flags.values().any(|flag| *flag == "--all" || flag.starts_with("--fill-to="));
        // A flag can read other amounts from the remarks. Unless a flag names them, they would cause a warning.
        let has_remarks = self.flags.values().any(|flag| flag.contains("remark"));
        let cell = |is_present: bool, text: String| if is_present { format!(",{text}") } else { String::new() };

        let titles = [cell(has_amounts, "amount".into()), cell(has_remarks, "remark".into())].concat();
        let mut text = format!("from,to,note,reference{titles}\n");
        for Row { from, to, amount, note, has_reference } in &self.rows {
            let cells = [cell(has_amounts, amount.to_string()), cell(has_remarks, (amount + 1).to_string())].concat();
            let reference = if *has_reference { note.as_str() } else { "" };
            writeln!(text, "{from},{to},{note},{reference}{cells}").unwrap();
        }
        text
    }

    fn arguments(&self) -> Vec<String> {
        let total: u64 = self.rows.iter().map(|row| row.amount).sum();
        let with_figures =
            |flag: &str| flag.replace("ROWS", &self.rows.len().to_string()).replace("TOTAL", &total.to_string());
        self.flags.values().flat_map(|form| form.split(' ')).map(with_figures).collect()
    }

    fn equal_rows(&self, row: &Row) -> Vec<&Row> {
        self.rows.iter().filter(|other| other.is_equal_to(row)).collect()
    }

    /// Returns true if no row that had no equal one has been replaced by an equal row.
    fn keeps_single_rows_of(&self, original: &Self) -> bool {
        let mut single_rows = original.rows.iter().filter(|row| original.equal_rows(row).len() == 1);
        single_rows.all(|row| self.rows.iter().any(|kept| kept.note == row.note) || self.equal_rows(row).is_empty())
    }
}

struct Clerk {
    dice: Dice,
    /// The payers and payees that no row has yet.
    unused_pairs: Vec<(AccountId, AccountId)>,
    /// The number of thirds of the rows that have a reference.
    thirds_with_reference: u64,
    rows_written: u64,
    run_id: Option<TransferId>,
    /// Each process that was not stopped, with its results.
    processes: Vec<(Attempt, RunOutput)>,
}

impl Clerk {
    fn new(mut dice: Dice) -> Self {
        // A group needs payers of one site.
        let homes = if dice.one_in(2) { vec![dice.pick(&sites())] } else { sites().into() };
        let payers = homes.into_iter().flat_map(|home| ["x", "y"].map(|name| account(name, home)));
        let payees = sites().map(|home| ["shop", "float"].map(|name| account(name, home))).concat();
        let unused_pairs = payers.flat_map(|from| payees.iter().map(move |to| (from, *to))).collect();
        let thirds_with_reference = dice.pick(&[0, 0, 1, 2, 3]);
        Self { dice, unused_pairs, thirds_with_reference, rows_written: 0, run_id: None, processes: Vec::new() }
    }

    fn position(&mut self, bound: usize) -> usize {
        usize::try_from(self.dice.below(bound as u64)).unwrap()
    }

    fn row_like(&mut self, from: AccountId, to: AccountId, amount: u64) -> Row {
        self.rows_written += 1;
        let has_reference = self.dice.below(3) < self.thirds_with_reference;
        Row { from, to, amount, note: format!("row-{}", self.rows_written), has_reference }
    }

    /// Returns a row that is equal to no other. Some are more than their payer has.
    fn other_row(&mut self) -> Row {
        let at = self.position(self.unused_pairs.len());
        let (from, to) = self.unused_pairs.swap_remove(at);
        let amount = self.dice.pick(&[3, 5, 8, 13, OPENING - 50]);
        self.row_like(from, to, amount)
    }

    fn equal_row(&mut self, rows: &[Row]) -> Row {
        let Row { from, to, amount, .. } = self.dice.pick(rows);
        self.row_like(from, to, amount)
    }

    /// Adds, changes or removes a flag. Returns true if that is harmless.
    fn change_flag(&mut self, attempt: &mut Attempt) -> bool {
        let Flag { name, forms, is_harmless } = VARIED[self.position(VARIED.len())];
        let form = self.dice.pick(forms);
        if attempt.flags.insert(name, form) == Some(form) {
            attempt.flags.remove(name);
        }
        is_harmless
    }

    /// Writes a file, and runs it with random flags until the command accepts them.
    async fn begin(&mut self) -> Attempt {
        let mut rows: Vec<_> = (0..2 + self.dice.below(4)).map(|_| self.other_row()).collect();
        for _ in 0..self.dice.below(4) {
            let row = self.equal_row(&rows);
            rows.insert(self.position(rows.len() + 1), row);
        }

        for flag_count in (0..self.dice.below(5)).rev().chain([0]) {
            let mut attempt = Attempt { rows: rows.clone(), ..Attempt::default() };
            for _ in 0..flag_count {
                self.change_flag(&mut attempt);
            }
            let patience = Duration::from_millis(self.dice.pick(&[5, 20, 60_000, 60_000]));
            if self.run(&attempt, sleep(patience)).await.is_ok() {
                return attempt;
            }
        }
        panic!("a file without flags is rejected: {rows:?}");
    }

    /// Makes one correction. Returns true if the manual allows it.
    fn correct(&mut self, attempt: &mut Attempt, counts: &mut Counts) -> bool {
        let rows = &attempt.rows;
        let at = self.position(rows.len());
        let to = self.position(rows.len());
        // The site of a group depends on whether any of its rows has a reference.
        let is_group = attempt.flags.contains_key("together");
        let is_other_row = attempt.equal_rows(&rows[at]).len() == 1 && !is_group;

        match self.dice.pick(&["flag", "flag", "flag", "delete", "move", "add other", "add equal", "append equal"]) {
            "flag" => self.change_flag(attempt),
            "delete" if rows.len() > 1 => {
                attempt.rows.remove(at);
                is_other_row
            }
            "add other" => {
                attempt.rows.insert(to, self.other_row());
                !is_group
            }
            "add equal" => {
                let row = self.equal_row(rows);
                attempt.rows.insert(to, row);
                false
            }
            "append equal" => {
                let row = self.equal_row(rows);
                attempt.rows.push(row);
                counts.add("resumes that appended an equal row");
                // A row that still waits for money cannot be compared with the first of the equal ones.
                !is_group && self.processes[0].1.lines.iter().all(|line| line["outcome"] != "unknown")
            }
            _ => {
                let row = attempt.rows.remove(at);
                attempt.rows.insert(to, row);
                is_other_row
            }
        }
    }

    /// Deletes the rows that the first process has decided. Returns true if no remaining row can have a used id.
    fn delete_decided(&self, attempt: &mut Attempt) -> bool {
        let (first, output) = &self.processes[0];
        let rows_with = |outcomes: &[&str]| -> Vec<_> {
            let results = first.rows.iter().zip(&output.lines);
            results.filter(|(_, line)| outcomes.iter().any(|one| line["outcome"] == *one)).map(|(row, _)| row).collect()
        };
        let decided = rows_with(&["approved", "refused"]);
        attempt.rows.retain(|row| !decided.contains(&row));
        rows_with(&["unknown"]).is_empty()
            && !first.flags.contains_key("together")
            && decided.iter().all(|row| attempt.equal_rows(row).is_empty())
    }

    /// Runs a process, which resumes the run if an earlier one has begun it.
    async fn run(&mut self, attempt: &Attempt, interruption: impl Future) -> Result<(), CommandFailure> {
        let mut arguments = attempt.arguments();
        arguments.extend((!attempt.flags.contains_key("deadline")).then(|| "--deadline=1s".to_owned()));
        arguments.extend(self.run_id.map(|run| format!("--run-id={run}")));
        let connect = |options| Client::new(addresses(), options).unwrap().with_entropy(self.dice.0.split());

        let output = Box::pin(run_file(&attempt.text(), &arguments, connect, interruption)).await?;
        self.run_id = Some(output.run_id);
        self.processes.push((attempt.clone(), output));
        Ok(())
    }

    /// Compares the results of all processes with the chain.
    fn check(&self, payments: &Payments, counts: &mut Counts) {
        let story = || {
            let mut story = format!("paid {payments:?}\n");
            for (attempt, output) in &self.processes {
                writeln!(story, "run {}\n{}", attempt.arguments().join(" "), attempt.text()).unwrap();
                output.lines.iter().for_each(|line| writeln!(story, "{line}").unwrap());
            }
            story
        };

        for (note, ids) in payments {
            assert!(ids.len() == 1, "{note} is paid twice: {}", story());
        }

        let mut approved = BTreeSet::new();
        for (process, (attempt, output)) in self.processes.iter().enumerate() {
            for (row, line) in attempt.rows.iter().zip(&output.lines) {
                if line["outcome"] == "approved" && line["amount"] != 0 {
                    assert!(payments.contains_key(&row.note), "{} is approved, but unpaid: {}", row.note, story());
                    counts.add_many("rows paid by a resume", (approved.insert(&row.note) && process > 0).into());
                }
            }
        }
    }
}

/// Returns the situation if a failure is a stop of a resumed run, and `None` if the command is invalid in itself.
fn stop_of(failure: &CommandFailure) -> Option<&'static str> {
    let stops = [("The flags differ", "stops for flags"), ("differ from those of run", "stops for rows")];
    let (_, stop) = stops.into_iter().find(|(words, _)| failure.message.contains(words))?;
    assert_eq!(failure.status, 2, "{failure:?}");
    Some(stop)
}

async fn restart_all(world: &mut World, context: &ClientContext) {
    for site in sites() {
        world.revive(site).await;
    }
    world.wait_until_ready(Duration::from_secs(60)).await;
    context.update_accesses(world);
    settle_all(world).await;
}

/// Uses so many ids that the sites forget those of the run.
async fn forget_ids(world: &mut World, attempt: &Attempt) {
    let bank = client(world);
    let payers: BTreeSet<_> = attempt.rows.iter().map(|row| row.from).collect();
    for payer in Vec::from_iter(payers).repeat(25) {
        bank.cancel(bank.new_id(), payer, WITHIN).await.unwrap();
    }
}

async fn work(world: &mut World, context: &ClientContext, forgets_ids: bool) -> Counts {
    let mut counts = Counts::default();
    let mut clerk = Clerk::new(Dice(world.entropy.split()));
    let is_site_down = !clerk.dice.one_in(4);
    if is_site_down {
        world.kill(clerk.dice.pick(&sites())).await;
        context.update_accesses(world);
    }
    let original = clerk.begin().await;

    let stays_down = is_site_down && clerk.dice.one_in(3);
    if !stays_down {
        restart_all(world, context).await;
        if forgets_ids {
            forget_ids(world, &original).await;
        }
    }

    let mut corrected = original.clone();
    let mut is_allowed = true;
    if clerk.dice.one_in(6) {
        is_allowed = clerk.delete_decided(&mut corrected) && !stays_down;
        counts.add_many("resumes that deleted the decided rows", (is_allowed && !corrected.rows.is_empty()).into());
    } else if clerk.thirds_with_reference > 0 && clerk.dice.one_in(8) {
        is_allowed = false;
        for row in &mut corrected.rows {
            row.has_reference = false;
        }
    } else {
        for _ in 0..=clerk.dice.below(2) {
            is_allowed &= clerk.correct(&mut corrected, &mut counts);
        }
    }
    if !corrected.keeps_single_rows_of(&original) {
        corrected = original.clone();
    }

    let resumed = clerk.run(&corrected, pending::<()>()).await;
    restart_all(world, context).await;
    match resumed {
        Ok(()) => {
            counts.add_many("resumes with an allowed correction", is_allowed.into());
            // The site that was down gets its rows now, unless they turn out to be out of order.
            drop(clerk.run(&corrected, pending::<()>()).await);
        }
        Err(failure) => {
            if let Some(stop) = stop_of(&failure) {
                assert!(!is_allowed, "{}\n{original:?}\n{corrected:?}", failure.message);
                counts.add(stop);
            }
            clerk.run(&original, pending::<()>()).await.expect("the original run can be resumed");
        }
    }

    settle_all(world).await;
    clerk.check(&read_payments(&world.record.borrow().chain), &mut counts);
    counts
}

async fn run(seed: u64) -> Counts {
    let forgets_ids = seed % 4 == 1;
    let mut plan = plan(seed);
    plan.limits.ids_remembered_max = if forgets_ids { 20 } else { 10_000 };
    let (mut world, context) = start_bank(&plan, seed).await;
    let machine = machine(context.clone(), world.entropy.split());
    machine.run(Box::pin(work(&mut world, &context, forgets_ids))).await
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn a_clerk_who_corrects_and_resumes_a_run_pays_no_row_twice() {
    let seeds = Seeds::choose(100);
    let mut counts = Counts::default();
    crate::campaign("a_clerk_who_corrects_and_resumes", seeds, |seed| simulate(run(seed)), |run| counts.merge(&run));

    println!("{} runs: {counts:#?}", seeds.count());
    for what in SITUATIONS {
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}

#[test]
fn the_resuming_clerk_varies_each_flag_of_run_or_has_a_reason_not_to() {
    let known = VARIED.iter().map(|flag| flag.name).chain(EXEMPT.map(|(name, _)| name));
    assert_eq!(
        BTreeSet::from_iter(flag_names()),
        known.map(str::to_owned).collect(),
        "Add a new flag to VARIED or EXEMPT. If it changes the id or the site of a row, the run id must remember it."
    );
}
