use super::*;
use crate::ledger::chain::members::SEQS_LEFT_OUT;
use crate::ledger::entries::level::LEVEL_WITH_SCHEDULES;
use crate::ledger::{Action, DebtMark, Details, DueMark, Extras, Operation, Replacement, Run};
use crate::types::{Amount, Ballot, Incarnation};

const NOW_MS: u64 = 1_800_000_000_000;

fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

fn genesis() -> Genesis {
    Genesis::with_equal_openings(["A", "B", "C"].map(node), Amount::new(100)).unwrap()
}

fn pay(from: &str, to: &str, amount: u64) -> Operation {
    let action = Action::Transfer { from: from.parse().unwrap(), to: to.parse().unwrap(), amount: Amount::new(amount) };
    Operation { id: u128::from(amount).into(), action }
}

fn log(name: &str, operations: &[Operation]) -> SurvivingLog {
    let entries: Vec<_> =
        Run { origin: node(name), first: Seq(1), operations: operations.to_vec() }.entries().collect();
    let last = Seq(entries.len() as u64);
    SurvivingLog { node: node(name), height: Height(0), last, entries, extras: Extras::default() }
}

fn block(bank: &Bank, origin: &str, operations: Vec<Operation>) -> Arc<Block> {
    let run = Run { origin: node(origin), first: bank.watermark(node(origin)).next(), operations };
    Arc::new(Block::new(bank.height().next(), bank.tip(), bank.state(), vec![run]).unwrap())
}

fn vote(round: u64, block: Arc<Block>) -> Slot {
    Slot { ballot: Ballot { round, node: node("A") }, block }
}

fn end(chain: Continuation, votes: &[Slot]) -> Ending {
    chain.end(votes, [node("A")].into(), NOW_MS, Entropy::from_seed(1))
}

fn balances(bank: &Bank) -> Vec<u64> {
    bank.balances().values().map(|amount| amount.units()).collect()
}

#[test]
fn b1_the_highest_vote_for_the_next_height_counts_if_it_has_entries() {
    let chain = || Continuation::new(&genesis(), vec![log("A", &[pay("A", "B", 1)])]);
    let bank = Bank::new(&genesis());
    let low = vote(1, block(&bank, "B", vec![pay("B", "C", 5)]));
    let high = vote(2, block(&bank, "A", vec![pay("A", "B", 1), pay("A", "C", 20)]));
    let ending = end(chain(), &[high.clone(), low.clone()]);
    assert_eq!((ending.fork, &ending.blocks[0], ending.voted, ending.logged), (Height(0), &high.block, 2, 0));
    assert_eq!(balances(&ending.bank), [79, 101, 120]);
    let raise = vote(3, chain().block_of(Change::Level(2)));
    let ending = end(chain(), &[low, raise]);
    assert_eq!((ending.voted, ending.logged, balances(&ending.bank)), (0, 1, vec![99, 101, 100]));
}

#[test]
fn b1_a_log_waits_for_other_logs_and_ends_before_an_entry_or_a_group_that_fails() {
    let mut a = log("A", &[pay("A", "C", 150), pay("A", "C", 2), pay("A", "C", 90), pay("A", "C", 1)]);
    a.extras.put(Seq(2), Details { together: 2, ..Details::default() });
    let logs = vec![log("A", &[pay("A", "C", 150)]), a, log("B", &[pay("B", "A", 60)])];
    let ending = end(Continuation::new(&genesis(), logs), &[]);
    assert_eq!((ending.logged, balances(&ending.bank)), (2, vec![10, 40, 250]));
    let LostLogEnd { entries, reason } = &ending.left_out[&node("A")];
    assert_eq!((entries.len(), *reason), (3, LeftOutReason::Fails(Seq(3), EntryFault::Overdraft)));
}

#[test]
fn b1_the_level_rises_as_far_as_a_log_needs() {
    let plain = log("A", &[pay("A", "B", 7)]);
    let mut refill = plain.clone();
    refill.extras.put(Seq(1), Details { due: Some(DueMark::Refill), ..Details::default() });

    for (log, level) in [(plain, LEVEL_WITH_RESTORES), (refill, LEVEL_WITH_SCHEDULES)] {
        let bank = end(Continuation::new(&genesis(), vec![log]), &[]).bank;
        assert_eq!((bank.level(), balances(&bank)), (level, vec![93, 107, 100]));
    }
}

#[test]
fn b1_a_log_that_contradicts_the_chain_adds_nothing() {
    let restore = |logs| {
        let mut chain = Continuation::new(&genesis(), logs);
        chain.advance(&block(&Bank::new(&genesis()), "A", vec![pay("A", "B", 1)])).unwrap();
        end(chain, &[])
    };
    let forked = || log("A", &[pay("A", "B", 7), pay("A", "B", 8), pay("A", "B", 9)]);
    let ending = restore(vec![forked()]);
    assert_eq!((ending.logged, ending.left_out[&node("A")].reason), (0, LeftOutReason::Contradicts(Seq(1))));
    let ending = restore(vec![log("A", &[pay("A", "B", 1), pay("A", "B", 2)]), forked()]);
    assert_eq!(balances(&ending.bank), [97, 103, 100]);
}

#[test]
fn b3_each_restore_ends_all_stores_and_names_none() {
    let first = end(Continuation::new(&genesis(), vec![log("A", &[pay("A", "B", 1)])]), &[]);
    let mut chain = Continuation::new(&genesis(), Vec::new());
    for block in &first.blocks {
        chain.advance(block).unwrap();
    }
    let members = chain.bank().members();
    assert_eq!(["A", "B"].map(|name| members.store_of(node(name))), [None, Some(Incarnation(0))]);
    assert_eq!((members.changed(), members.horizon_of(node("B")).unwrap().unix_ms()), (Height(0), NOW_MS + 3_000));
    let replacement = Replacement::new(node("B"), Incarnation(2), 1.into(), [(node("A"), Incarnation(1))].into());
    chain.advance(&chain.block_of(Change::Replace(replacement))).unwrap();
    assert_eq!(chain.bank().members().store_of(node("A")), Some(Incarnation(1)));

    let (cluster, fork) = (chain.cluster(), chain.bank().height());
    let bank = end(chain, &[]).bank;
    let lineage = bank.members().lineage().unwrap();
    assert_eq!([genesis().id(), cluster].map(|id| lineage.fork_of(id)), [Some(Height(0)), Some(fork)]);
    assert_eq!([0, 1, fork.0 + 1].map(|at| lineage.cluster_at(Height(at))), [genesis().id(), cluster, bank.tip()]);
    assert_eq!((bank.entries(), bank.watermark(node("B"))), (1, Seq(3 * SEQS_LEFT_OUT)));
    assert_eq!(bank.members().store_of(node("A")), None);
}

#[test]
fn b5_an_advance_that_only_a_log_holds_is_a_debt_of_the_restored_bank() {
    let part = "A..A@B".parse().unwrap();
    let mut b = log("B", &[Operation { id: 1.into(), action: Action::Open { account: part } }, pay("B", "A..A@B", 7)]);
    b.extras.put(Seq(2), Details { debt: Some(DebtMark::Advance), ..Details::default() });
    let ending = end(Continuation::new(&genesis(), vec![b]), &[]);
    assert_eq!(ending.bank.marks().debts().owed_by(part), Amount::new(7));
}
