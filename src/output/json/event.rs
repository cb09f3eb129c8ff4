//! A settled payment as webhooks and `paxbank follow --payments` have it.

use std::borrow::Cow;

use serde_json::{Value, json};

use crate::ledger::kind::TransferKind;
use crate::ledger::payment_entries::RefundRelabeler;
use crate::ledger::{Action, Block, Details, Entry};
use crate::output::json::{self, EntryJson};
use crate::types::{AccountId, Amount, Height};

/// Returns the entries of a block. Each entry of a refund to several payers has the id and the reference of that
/// refund.
pub(crate) fn entries_of(block: &Block) -> impl Iterator<Item = (Entry, Option<u64>, Option<Cow<'_, Details>>)> {
    let mut refunds = RefundRelabeler::default();
    block.entries().map(move |(mut entry, time_ms, details)| match refunds.relabel(&entry.operation, details) {
        Some((id, details)) => {
            entry.operation.id = id;
            (entry, time_ms, Some(Cow::Owned(details)))
        }
        None => (entry, time_ms, details.map(Cow::Borrowed)),
    })
}

/// Returns the event for an entry of the block at `height`, if that is a payment of one of these accounts. No accounts
/// stand for all.
pub(crate) fn payment_event(
    accounts: &[AccountId],
    height: Height,
    (entry, time_ms, details): (Entry, Option<u64>, Option<&Details>),
) -> Option<Value> {
    let Action::Transfer { from, to, amount } = entry.operation.action else { return None };
    let from = from.whole();
    let to = to.whole();
    let is_wanted = accounts.is_empty() || accounts.iter().any(|account| [from, to].contains(&account.whole()));
    // Money that moves between the sites of one account is no payment. Nor are advances, repayments (A6) and entries of 0.
    if from == to || amount == Amount::ZERO || TransferKind::of(details).changes_debt() || !is_wanted {
        return None;
    }
    let mut data = json::value(&EntryJson::new(&entry, time_ms, details));
    data["from"] = json!(from);
    data["to"] = json!(to);
    data["height"] = json!(height);
    // `from` and `to` name the accounts already.
    data.as_object_mut()?.retain(|name, _| !matches!(name.as_str(), "from_account" | "to_account"));
    // Chains of format level 1 have no times.
    let timestamp = json::time(time_ms.unwrap_or_else(|| entry.operation.id.unix_ms()));
    Some(json!({ "type": "payment.settled", "timestamp": timestamp, "data": data }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::{DebtMark, Operation};
    use crate::types::{Amount, Seq};

    #[test]
    fn a6_advances_and_repayments_are_no_events() {
        let [from, to] = ["float@B", "ann..A@B"].map(|name| name.parse::<AccountId>().unwrap());
        let operation = Operation { id: 1.into(), action: Action::Transfer { from, to, amount: Amount::new(1) } };
        for debt in [None, Some(DebtMark::Advance), Some(DebtMark::Repayment)] {
            let (entry, details) =
                (Entry { origin: from.home(), seq: Seq(1), operation }, Details { debt, ..Details::default() });
            assert_eq!(payment_event(&[], Height(1), (entry, None, Some(&details))).is_some(), debt.is_none());
        }
    }
}
