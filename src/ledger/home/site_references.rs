//! References that other sites have used (S10). A reference belongs to a whole *purse*: an account, and its shares at
//! other nodes (*sites*).
//!
//! The index has the settled payments of all sites, but is about a second behind the chain. This file closes that gap.
//! Payments out of shares rarely have a reference, so every node remembers them. For the many payments of the homes
//! themselves, it only remembers the last block that had one, and waits for the index.

use std::collections::{BTreeMap, VecDeque};

use super::pending::PendingRequest;
use super::references::{KEPT, Past, Used};
use super::{Home, Step};
use crate::ledger::{Action, Answer, Bank, Block, Details};
use crate::types::{AccountId, Height, NodeId};

/// The account of a purse, and a canonical reference.
type PurseReference = (AccountId, Box<str>);

/// The payments with references that are not those of an account at its own home.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct SiteReferences {
    /// The latest settled payments out of shares.
    by_reference: BTreeMap<PurseReference, Used>,
    oldest_first: VecDeque<PurseReference>,
    /// The height above which all of them are here.
    since: Height,
    /// For each other home, the last block in which one of its own accounts used a reference.
    last_use: BTreeMap<NodeId, Height>,
}

impl SiteReferences {
    fn add(&mut self, key: PurseReference, used: Used) {
        if self.by_reference.contains_key(&key) {
            return;
        }
        self.oldest_first.push_back(key.clone());
        self.by_reference.insert(key, used);
        if self.oldest_first.len() > KEPT
            && let Some(oldest) = self.oldest_first.pop_front().and_then(|key| self.by_reference.remove(&key))
        {
            self.since = oldest.height.unwrap_or_default();
        }
    }

    /// Returns the payment for which another site used a reference in the blocks that the index lacks. Fails if there
    /// may be one that is not remembered.
    pub(super) fn find_used(
        &self,
        bank: &Bank,
        (account, reference): (AccountId, Box<str>),
        past: &Past,
    ) -> Result<Option<Used>, Answer> {
        let whole = bank.share_of(account);
        let last_use = whole.and_then(|whole| self.last_use.get(&bank.home_of(whole)));
        match self.by_reference.get(&(whole.unwrap_or(account), reference)) {
            Some(used) => Ok(Some(*used)),
            None if past.reached < self.since.max(last_use.copied().unwrap_or_default()) => Err(Answer::NotReady),
            None => Ok(None),
        }
    }
}

impl Home {
    /// Remembers the references that other sites have used in a block. Answers the pending requests that have one of
    /// them.
    pub(super) fn learn_references(&mut self, step: &mut Step, block: &Block) {
        let (me, height) = (self.me, block.height());
        for run in block.runs().iter().filter(|run| run.origin != me) {
            let referred = block.extras_of(run.origin).all_details().filter(|(_, details)| details.reference.is_some());
            let mut home_has_paid = false;
            for (seq, details) in referred {
                let operation = usize::try_from(seq.0 - run.first.0).ok().and_then(|index| run.operations.get(index));
                let Some((id, Action::Transfer { from, to, amount })) = operation.map(|one| (one.id, one.action))
                else {
                    continue;
                };
                let (purse, used) =
                    (self.bank.purse_of(from), Used { id, from, to, amount, seq, height: Some(height) });
                if purse == from {
                    home_has_paid = true;
                } else if let Some(reference) = details.reference_key() {
                    self.references.of_sites.add((purse, reference), used);
                }
                self.answer_pending_order(step, details, used);
            }
            if home_has_paid {
                self.references.of_sites.last_use.insert(run.origin, height);
            }
        }
    }

    /// Answers the request that waits for money with the reference of a payment that another site has made.
    fn answer_pending_order(&mut self, step: &mut Step, details: &Details, used: Used) {
        if !self.pending.reserved().has_reference(used.from, details) {
            return;
        }
        let (purse, reference) = (self.bank.purse_of(used.from), details.reference_key());
        let is_same_order = |PendingRequest { request, details, .. }: &PendingRequest| {
            let details = details.as_deref().filter(|details| !details.is_hold(request.amount));
            self.bank.purse_of(request.from) == purse && details.and_then(Details::reference_key) == reference
        };
        let number =
            self.pending.numbers().into_iter().find(|number| self.pending.get(*number).is_some_and(is_same_order));
        let Some(pending) = number.and_then(|number| self.pending.remove(number)) else { return };
        for ticket in pending.tickets() {
            match used.is_for(&pending.request) {
                true => self.reply_used(step, ticket, used),
                false => step.actions.reply(ticket, Answer::Conflict),
            }
        }
    }
}

#[cfg(test)]
#[path = "site_references_tests.rs"]
mod tests;
