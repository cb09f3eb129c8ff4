//! The rules for a *pay-out*: a payment of all that an account has (L18).
//!
//! For example, Bob has 50 at A, and owes 12 to the float of C, which is offline. If he were paid all 50, the float
//! would never get its money back. So debts come first, and he gets 38. Held money stays too, and so does money at the
//! sites that were not heard.
//!
//! A *leg* is one payment, hold, charge, release or refund, and its *bill* lists the accounts that may pay it.

use std::collections::{BTreeMap, BTreeSet};

use super::bill::Bill;
use crate::ledger::node::home::LocalBank;
use crate::ledger::node::home::advances::uncovered_debts;
use crate::ledger::node::home::successors::CardLineage;
use crate::ledger::{LeftBehind, Leg, Price};
use crate::types::{AccountId, Amount, NodeId, sum};

impl Leg {
    /// Returns the payers of a pay-out. Any other leg has none.
    pub(super) fn emptied(&self) -> impl Iterator<Item = AccountId> {
        let payers = if self.price == Price::All { Some(self.payers()) } else { None };
        payers.into_iter().flatten().map(|share| share.request.from)
    }
}

/// Limits what a payer `has` to what its debts and those of its list leave, if one of the bills empties it.
pub(super) fn cap_after_debts(
    local: &LocalBank,
    bills: &[Bill<'_>],
    payer: AccountId,
    has: Amount,
    not_heard: &BTreeSet<NodeId>,
) -> Amount {
    let mut emptying = bills.iter().filter(|bill| bill.leg.emptied().any(|emptied| emptied == payer)).peekable();
    if emptying.peek().is_none() {
        return has;
    }

    let lists = emptying.filter(|bill| !bill.leg.others.is_empty());
    let kept = sum(lists.filter_map(|bill| kept_for_debts(local, bill, not_heard).remove(&payer)));
    has.min(local.left_after_debts(payer, not_heard).saturating_sub(kept))
}

/// Returns the money that each payer of a list keeps for the uncovered debts of the others.
///
/// For example, Ann's bonus has borrowed 15 that it has also spent elsewhere, so her card keeps 15 of its 50. The payers
/// after a debtor come first, because they would have paid if it had not borrowed.
fn kept_for_debts(local: &LocalBank, bill: &Bill<'_>, not_heard: &BTreeSet<NodeId>) -> BTreeMap<AccountId, Amount> {
    let payers: Vec<_> = bill.leg.emptied().collect();
    let can_pay = |payer: &&AccountId| bill.shares.iter().any(|share| share.request.from == **payer);
    let mut counted = BTreeSet::new();
    let mut kept = BTreeMap::new();

    for (position, debtor) in payers.iter().enumerate() {
        let lineage = CardLineage::of(local, *debtor);
        let cards = lineage.cards().map(|card| local.bank.whole_of(card)).filter(|card| counted.insert(*card));
        let mut debt = sum(cards.map(|card| uncovered_debts(local, card)));

        for payer in payers[position + 1..].iter().chain(&payers[..position]).filter(can_pay) {
            if debt == Amount::ZERO {
                break;
            }
            let by_payer: &mut Amount = kept.entry(*payer).or_default();
            let share = debt.min(local.left_after_debts(*payer, not_heard).saturating_sub(*by_payer));
            *by_payer = sum([*by_payer, share]);
            debt = debt.saturating_sub(share);
        }
    }
    kept
}

/// Returns the holds and the debts of the payers of a pay-out and of the cards that they have replaced, if any.
pub(super) fn left_behind(local: &LocalBank, leg: &Leg) -> Option<LeftBehind> {
    let lineages: Vec<_> = leg.emptied().map(|payer| CardLineage::of(local, payer)).collect();
    let cards: BTreeSet<_> =
        lineages.iter().flat_map(CardLineage::cards).map(|card| local.bank.whole_of(card)).collect();
    let balances: Vec<_> = cards.into_iter().map(|card| local.whole_balance(card)).collect();
    let held = sum(balances.iter().map(|one| one.held));
    let owed = sum(balances.iter().map(|one| one.owed));
    Some(LeftBehind { held, owed }).filter(|left| *left != LeftBehind::default())
}

/// Returns the sites that a pay-out has not reached, or no site for any other leg. `collected` lists the sites that the
/// last collection missed. Without a collection, all other sites count as missed.
pub(super) fn missed_sites(local: &LocalBank, leg: &Leg, collected: Option<&BTreeSet<NodeId>>) -> BTreeSet<NodeId> {
    let is_missed = |site: &NodeId| *site != local.me && collected.is_none_or(|missed| missed.contains(site));
    if leg.price == Price::All { local.bank.nodes().filter(is_missed).collect() } else { BTreeSet::new() }
}
