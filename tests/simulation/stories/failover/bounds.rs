//! The most that a float may lend, whatever the faults (A5, P8).
//!
//! A lender may lag behind the chain. So an advance is right if any one of the states that its lender can have known
//! covers all debts of the account.

use paxos_banking::history::Chain;
use paxos_banking::ledger::{Action, Bank, DebtMark, Genesis};
use paxos_banking::types::Height;

use super::*;
use crate::stories::packs::audit::{Approval, approvals_in};

pub const COUNTED: [&str; 7] = [
    "borrowed sales",
    "borrowed holds",
    "advances to pack accounts",
    "orders for which two payers borrow",
    "borrowed holds that are charged in part",
    "borrowed holds that are released",
    "borrowed holds that expire",
];

/// Returns the entries of the group that contains an advance.
pub fn group_of<'a>(approvals: &'a [Approval], advance: &Approval) -> Vec<&'a Approval> {
    let log = || approvals.iter().filter(|other| other.entry.origin == advance.entry.origin);
    let starts = log().filter(|other| other.details.together > 0 && other.entry.seq <= advance.entry.seq);
    let first = starts.max_by_key(|other| other.entry.seq).expect("L6: an advance is part of a group");
    let seqs = first.entry.seq.0..first.entry.seq.0 + u64::from(first.details.together);
    log().filter(|other| seqs.contains(&other.entry.seq.0)).collect()
}

/// Returns the loads of a pack account that are settled at a height, and valid at a time. Advances are no such loads.
pub fn valid_loads(approvals: &[Approval], account: AccountId, height: Height, time_ms: u64) -> u64 {
    let loads = approvals.iter().filter(|load| load.height <= height && load.details.debt != Some(DebtMark::Advance));
    let valid = loads.filter(|load| load.to().whole() == account && load.date_of_load() > Some(time_ms));
    valid.map(Approval::units).sum()
}

/// Returns true if the state `bank`, with the lender's own log, covers the debts of an account after an advance.
fn covers(bank: &Bank, approvals: &[Approval], advance: &Approval) -> bool {
    let (part, account) = (advance.to(), advance.to().whole());
    let log = || {
        let own = approvals.iter().filter(|other| other.entry.origin == advance.entry.origin);
        own.filter(|other| other.entry.seq <= advance.entry.seq && other.height > bank.height())
    };
    let sum_of = |is_counted: &dyn Fn(&Approval) -> bool| -> u64 {
        log().filter(|other| is_counted(other)).map(Approval::units).sum()
    };

    let advanced = sum_of(&|other| other.details.debt == Some(DebtMark::Advance) && other.to() == part);
    let repaid = sum_of(&|other| other.details.debt == Some(DebtMark::Repayment) && other.from() == part);
    let settled_debts = bank.marks().debts().iter().filter(|debt| debt.account.whole() == account);
    let debts = settled_debts.map(|debt| debt.amount.units()).sum::<u64>() + advanced - repaid;

    let in_transit = sum_of(&|other| other.from() == part && other.to().whole() == account);
    let others = bank.balances().iter().filter(|(other, _)| other.whole() == account && **other != part);
    let elsewhere: u64 = others.map(|(other, amount)| amount.units() - bank.marks().held_of(*other).units()).sum();

    let has_packs = bank.packs_of(account, 0).is_some();
    debts <= elsewhere + in_transit
        && (!has_packs || debts <= valid_loads(approvals, account, bank.height(), advance.time_ms))
}

fn count(counts: &mut Counts, approvals: &[Approval], advance: &Approval) {
    let group = group_of(approvals, advance);
    if advance.details.together > 0 && group[1].details.debt.is_some() {
        counts.add("orders for which two payers borrow");
    }

    let Some(hold) = group
        .iter()
        .find(|other| matches!(other.entry.operation.action, Action::Hold { from, .. } if from == advance.to()))
    else {
        return counts.add("borrowed sales");
    };
    counts.add("borrowed holds");

    let ends =
        |other: &&Approval| other.details.from_hold == Some(hold.entry.operation.id) && other.from() == hold.from();
    match approvals.iter().find(ends) {
        Some(end) if Some(end.time_ms) >= hold.details.until_ms => counts.add("borrowed holds that expire"),
        Some(end) if end.units() == 0 => counts.add("borrowed holds that are released"),
        Some(end) if end.units() < hold.units() => counts.add("borrowed holds that are charged in part"),
        _ => {}
    }
}

pub fn check(genesis: &Genesis, chain: &Chain, heights: &Heights) -> Counts {
    let mut replayed = Chain::new(genesis);
    let mut states = vec![replayed.tip().clone()];
    for block in (1..=chain.height().0).filter_map(|height| chain.block(Height(height))) {
        replayed.append(block).unwrap();
        states.push(replayed.tip().clone());
    }

    let approvals = approvals_in(chain);
    let mut counts = Counts::default();
    for advance in approvals.iter().filter(|approval| approval.details.debt == Some(DebtMark::Advance)) {
        let possible = heights.known_to(advance.entry.origin, advance.time_ms)..advance.height;
        let mut known = states.iter().filter(|bank| possible.contains(&bank.height()));
        assert!(
            known.any(|bank| covers(bank, &approvals, advance)),
            "A5, P8: at no height in {possible:?} do the funds elsewhere and the valid loads cover {:?}",
            advance.entry
        );
        count(&mut counts, &approvals, advance);
    }
    counts
}
