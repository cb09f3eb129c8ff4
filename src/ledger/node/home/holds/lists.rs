//! The payers that the settled, open holds of this home have named, in their order (L15).
//!
//! A charge that names only its hold needs that list, which is otherwise only in the hold's block. The table has at most
//! one list for each open hold. It lacks the holds that were settled before the node started, or at another home.

use std::collections::BTreeMap;

use crate::ledger::hold_end::HoldPayer;
use crate::ledger::node::home::LocalBank;
use crate::ledger::requests::payment_entries::{position_in, position_note};
use crate::ledger::{Action, Approval, Block, Details, Found, HoldId, PaymentPart, Verdict};
use crate::types::{AccountId, Amount, Height, Seq, TransferId};

/// The lists of payers, by the id and the first seq of their holds. Different payers may use the same id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct HoldLists {
    by_id: BTreeMap<(TransferId, Seq), HoldList>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct HoldList {
    height: Height,
    /// The entries in the order of the log: first those that hold money, then those that only name a payer.
    entries: Vec<ListedPayer>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ListedPayer {
    account: AccountId,
    amount: Amount,
    seq: Seq,
    /// The position in the request of a payer that holds nothing.
    position: Option<u8>,
}

impl HoldLists {
    /// Adds the holds that a block has settled for this home, unless they have already ended.
    pub(in crate::ledger::node::home) fn add_settled(&mut self, local: &LocalBank, block: &Block) {
        let Some(run) = block.run_of(local.me) else { return };
        let extras = block.extras_of(local.me);
        let operation_at = |seq: Seq| run.operations.get(usize::try_from(seq.0.checked_sub(run.first.0)?).ok()?);

        let mut group_end = run.first;
        let mut listed_end = run.first;
        for (first, details) in extras.all_details() {
            group_end = group_end.max(first.plus(details.together.max(1).into()));
            let is_new_hold = details.begins_hold() && first >= listed_end;
            let Some(hold) = operation_at(first).filter(|hold| is_new_hold && hold.triplet().2 > Amount::ZERO) else {
                continue;
            };

            let listed = |seq: Seq| {
                let operation = operation_at(seq)?;
                let (account, to, amount) = operation.triplet();
                let position = if amount == Amount::ZERO { extras.details(seq).and_then(position_in) } else { None };
                let position = position.and_then(|position| u8::try_from(position).ok());
                let is_share =
                    matches!(operation.action, Action::Hold { .. }) && amount > Amount::ZERO || position.is_some();
                let belongs = is_share && (operation.id, to) == (hold.id, hold.triplet().1);
                belongs.then_some(ListedPayer { account, amount, seq, position })
            };
            let mut entries: Vec<_> = (first.0..group_end.0).map(Seq).map_while(listed).collect();
            entries.shrink_to_fit();
            listed_end = first.plus(entries.len() as u64);

            if entries.iter().any(|payer| local.open_hold((payer.account, hold.id)).is_some()) {
                self.by_id.insert((hold.id, first), HoldList { height: block.height(), entries });
            }
        }
    }

    /// Removes the list of a hold whose last open part is about to end.
    pub(super) fn note_end(&mut self, local: &LocalBank, (account, id): HoldId) {
        let stays_open =
            |payer: &ListedPayer| payer.account != account && local.open_hold((payer.account, id)).is_some();
        let ended = self.with_id(id).find(|(_, list)| !list.entries.iter().any(stays_open)).map(|(key, _)| *key);
        if let Some(key) = ended {
            self.by_id.remove(&key);
        }
    }

    /// Returns whether the hold of one payer has also named `other`, or `None` if the table lacks that hold.
    pub(in crate::ledger::node::home) fn names(&self, (payer, id): HoldId, other: AccountId) -> Option<bool> {
        self.with_id(id).find(|(_, list)| list.has(payer)).map(|(_, list)| list.has(other))
    }

    /// Returns all payers of the hold that names this one, or `None` if the table lacks that hold.
    pub(in crate::ledger::node::home) fn payers(&self, (payer, id): HoldId) -> Option<Vec<HoldPayer>> {
        let (_, list) = self.with_id(id).find(|(_, list)| list.has(payer))?;
        Some(list.entries.iter().map(|entry| HoldPayer { account: entry.account, held: entry.amount }).collect())
    }

    /// Returns the entries of the holds with an id, with those details that their ends need.
    pub(in crate::ledger::node::home) fn traces(&self, local: &LocalBank, id: TransferId) -> Vec<Found> {
        self.with_id(id).filter_map(|(_, list)| list.traces(local, id)).flatten().collect()
    }

    fn with_id(&self, id: TransferId) -> impl Iterator<Item = (&(TransferId, Seq), &HoldList)> {
        self.by_id.range((id, Seq(0))..=(id, Seq(u64::MAX)))
    }

    /// Panics unless each list belongs to an open hold, and has the amounts of its open parts.
    pub(in crate::ledger::node::home) fn assert_matches_open_holds(&self, local: &LocalBank) {
        for ((id, _), list) in &self.by_id {
            let amounts = |payer: &ListedPayer| Some((payer.amount, local.open_hold((payer.account, *id))?.amount));
            let open: Vec<_> = list.entries.iter().filter_map(amounts).collect();
            let is_right = !open.is_empty() && open.iter().all(|(listed, held)| listed == held);
            assert!(is_right, "invariant L2: {list:?} is not the list of the open hold {id}");
        }
    }
}

impl HoldList {
    fn has(&self, account: AccountId) -> bool {
        self.entries.iter().any(|payer| payer.account == account)
    }

    fn traces(&self, local: &LocalBank, id: TransferId) -> Option<impl Iterator<Item = Found>> {
        let held = self.entries.iter().find_map(|payer| local.open_hold((payer.account, id)))?;
        let to = held.to;

        // The only entry of a request has no parts.
        let holders = self.entries.iter().filter(|payer| payer.amount > Amount::ZERO && self.entries.len() > 1);
        let parts: Vec<_> = holders.map(|payer| PaymentPart::new(payer.account, to, payer.amount)).collect();

        Some(self.entries.iter().map(move |&ListedPayer { account: from, amount, seq, position }| {
            let (action, details) = match position {
                Some(position) => {
                    let note = Some(position_note(position.into()));
                    (Action::Transfer { from, to, amount }, Details { note, ..Details::default() })
                }
                None => {
                    let details = Details { note: held.note.clone(), ..Details::default() };
                    (Action::Hold { from, to, amount }, details.held_until(held.until_ms))
                }
            };
            let verdict = Verdict::Approved(Approval { origin: local.me, seq, height: Some(self.height) });
            Found { details: Some(details), parts: parts.clone(), ..Found::new(id, &action, verdict) }
        }))
    }
}

#[cfg(test)]
mod tests;
