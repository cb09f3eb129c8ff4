//! A clerk sorts, inserts, corrects and deletes the rows of a named run between her tries, while answers are lost and
//! sites fail. No try may take a payee past the larger of what she had and what its file says.
//!
//! The time in the id of a payment shows its try, so it is judged by the file that it came from, however late it arrives.

use super::*;
use crate::advances::now_ms;
use crate::faults::Fault;

/// The situations that the campaign must meet.
const SITUATIONS: [&str; 6] =
    ["conflicts", "rows held back", "unknown rows", "refused rows", "payments after an edit", "complete tries"];

type Pair = (AccountId, AccountId);

#[derive(Clone, Debug)]
struct Row {
    pair: Pair,
    amount: u64,
    note: String,
    invoice: String,
}

#[derive(Debug)]
struct Try {
    /// The number of the run.
    run: u64,
    began_ms: u64,
    rows: Vec<Row>,
    is_edited: bool,
    /// Empty if the command has not begun.
    results: Vec<Value>,
}

impl Try {
    fn total_of(&self, pair: Pair) -> u64 {
        self.rows.iter().filter(|row| row.pair == pair).map(|row| row.amount).sum()
    }

    fn is_complete(&self) -> bool {
        !self.results.is_empty() && self.results.iter().all(|result| result["outcome"] == "approved")
    }
}

struct Clerk {
    dice: Dice,
    tries: Vec<Try>,
}

impl Clerk {
    fn position(&mut self, bound: usize) -> usize {
        usize::try_from(self.dice.below(bound as u64)).unwrap()
    }

    /// Returns a row of one of these pairs. Some are more than their payer has, and notes and metadata repeat.
    fn row(&mut self, pairs: &[Pair]) -> Row {
        let amount = self.dice.pick(&[1, 1, 2, 2, 3, 3, 4, 5, 6, 2 * OPENING]);
        let note = self.dice.pick(&["", "", "", "rent", "fee"]).into();
        Row { pair: self.dice.pick(pairs), amount, note, invoice: self.dice.pick(&["", "", "", "1001", "1002"]).into() }
    }

    fn edit(&mut self, rows: &mut Vec<Row>, pairs: &[Pair]) {
        let at = self.position(rows.len());
        match self.dice.pick(&["sort", "reverse", "insert", "append", "correct", "afford", "delete"]) {
            "sort" => rows.sort_by_key(|row| row.amount),
            "reverse" => rows.reverse(),
            "insert" => rows.insert(at, self.row(pairs)),
            "correct" => rows[at] = self.row(&[rows[at].pair]),
            "afford" => rows.iter_mut().for_each(|row| row.amount = row.amount.min(7)),
            "delete" if rows.len() > 1 => _ = rows.remove(at),
            _ => rows.push(self.row(pairs)),
        }
    }

    async fn try_once(&mut self, run: u64, rows: &[Row], is_edited: bool) {
        let began_ms = now_ms();
        let mut text = "from,to,amount,note,metadata.invoice\n".to_owned();
        for Row { pair: (from, to), amount, note, invoice } in rows {
            writeln!(text, "{from},{to},{amount},{note},{invoice}").unwrap();
        }

        let has_one_home = rows.iter().all(|row| row.pair.0.home() == rows[0].pair.0.home());
        let way = self.dice.pick(&["--window=1", "--window=1", "--window=3", "--window=100", "--together"]);
        let way = if way == "--together" && !has_one_home { "--window=8" } else { way };
        let flags = [format!("--reference=run-{run}"), "--deadline=1s".into(), way.into()];

        let patience_ms_max = self.dice.pick(&[100, 5_000, 5_000]);
        let interruption = sleep(Duration::from_millis(self.dice.below(patience_ms_max)));
        let connect = |options| Client::new(addresses(), options).unwrap().with_entropy(self.dice.0.split());
        let output = Box::pin(run_file(&text, &flags, connect, interruption)).await;

        let output = output.inspect_err(|failure| assert_ne!(failure.code, "usage", "{}", failure.message));
        let results = output.map_or_default(|output| output.lines);
        self.tries.push(Try { run, began_ms, rows: rows.into(), is_edited, results });
    }

    /// Tries one run after another, each a few times. Few pairs of accounts make long series.
    async fn work(mut self, context: Rc<ClientContext>) -> Vec<Try> {
        for run in 0.. {
            let pairs: Vec<Pair> = (0..=self.dice.below(3))
                .map(|_| (self.dice.customer(&sites()), account("float", self.dice.pick(&sites()))))
                .collect();
            let mut rows: Vec<_> = (0..2 + self.dice.below(5)).map(|_| self.row(&pairs)).collect();

            let mut is_edited = false;
            for _ in 0..5 {
                if context.is_stopped.get() {
                    return self.tries;
                }
                self.try_once(run, &rows, is_edited).await;
                for _ in 0..self.dice.below(3) {
                    self.edit(&mut rows, &pairs);
                    is_edited = true;
                }
                sleep(Duration::from_millis(1 + self.dice.below(500))).await;
            }
        }
        self.tries
    }
}

fn judge(tries: &[Try], chain: &Chain) -> Counts {
    let mut counts = Counts::default();
    let story = |run| format!("{:#?}", tries.iter().filter(|one| one.run == run).collect::<Vec<_>>());

    // The payments of a payer come from one site, so the chain has them in their order.
    let mut received: BTreeMap<(u64, Pair), u64> = BTreeMap::new();
    let blocks = (1..=chain.height().0).filter_map(|height| chain.block(Height(height)));
    for (Entry { operation, .. }, _, details) in blocks.flat_map(|block| block.entries()) {
        let Action::Transfer { from, to, amount } = operation.action else { continue };
        let Some(reference) = details.and_then(|details| details.reference.as_deref()) else { continue };
        if !reference.starts_with("run-") {
            continue;
        }
        let number = tries.iter().rposition(|one| one.began_ms <= operation.id.unix_ms()).unwrap();
        let sender = &tries[number];
        assert!(reference.starts_with(&format!("run-{} ", sender.run)), "{reference} is not of try {number}");

        let has = received.entry((sender.run, (from, to))).or_default();
        *has += amount.units();
        assert!(*has <= sender.total_of((from, to)), "try {number} takes {from}→{to} to {has}: {}", story(sender.run));
        counts.add_many("payments after an edit", sender.is_edited.into());
    }

    for one in tries {
        if one.is_complete() {
            let is_paid = |row: &Row| received.get(&(one.run, row.pair)) >= Some(&one.total_of(row.pair));
            assert!(one.rows.iter().all(is_paid), "a try has succeeded with an unpaid row: {}", story(one.run));
            counts.add("complete tries");
        }
        for result in &one.results {
            counts.add_many("conflicts", is_conflict(result).into());
            counts.add_many("rows held back", follows_failure(result).into());
            counts.add_many("unknown rows", (result["outcome"] == "unknown").into());
            counts.add_many("refused rows", (result["outcome"] == "refused").into());
        }
    }
    counts
}

async fn run(seed: u64) -> Counts {
    let mut plan = plan(seed);
    // A lost store takes its unsettled approvals with it, which may be the beginning of a series (R16).
    plan.faults.retain(|fault| *fault != Fault::StoreLost);
    plan.limits.ids_remembered_max = if seed.is_multiple_of(2) { 20 } else { 10_000 };
    let (mut world, context) = start_bank(&plan, seed).await;
    let machine = machine(context.clone(), world.entropy.split());

    let judged = async {
        let clerk = Clerk { dice: Dice(world.entropy.split()), tries: Vec::new() };
        let clerk = spawn_local(clerk.work(context.clone()));
        let till = spawn_local(sell(client(&mut world), Dice(world.entropy.split()), context.clone()));
        if !survive_faults(&mut world, &plan, &context, vec![till]).await {
            return Counts::default();
        }

        let tries = clerk.await.unwrap();
        settle_all(&world).await;
        judge(&tries, &world.record.borrow().chain)
    };
    machine.run(Box::pin(judged)).await
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn a_clerk_who_edits_a_named_run_pays_nobody_more_than_her_file_says() {
    let seeds = Seeds::choose(100).divided_by(2);
    let mut counts = Counts::default();
    crate::campaign("a_clerk_who_edits", seeds, |seed| simulate(run(seed)), |run| counts.merge(&run));

    println!("{} runs: {counts:#?}", seeds.count());
    for what in SITUATIONS {
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}
