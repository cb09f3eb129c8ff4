//! A settled payment as webhooks and `paxbank follow --payments` have it.

use serde_json::{Value, json};

use crate::client::json::{self, EntryJson};
use crate::ledger::{Action, Details, Entry};
use crate::types::{AccountId, Height};

/// Returns the event for an entry of the block at `height`, if that is a payment of one of these accounts. No accounts
/// stand for all.
pub(super) fn payment_event(
    accounts: &[AccountId],
    height: Height,
    (entry, time_ms, details): (Entry, Option<u64>, Option<&Details>),
) -> Option<Value> {
    let Action::Transfer { from, to, .. } = entry.operation.action else { return None };
    let (from, to) = (from.purse(), to.purse());
    let is_wanted = accounts.is_empty() || accounts.iter().any(|account| [from, to].contains(&account.purse()));
    // Money that moves between the sites of one account is no payment.
    if from == to || !is_wanted {
        return None;
    }
    let mut data = json::value(&EntryJson::new(&entry, time_ms, details));
    (data["from"], data["to"], data["height"]) = (json!(from), json!(to), json!(height));
    // `from` and `to` name the accounts already.
    data.as_object_mut()?.retain(|name, _| !matches!(name.as_str(), "from_account" | "to_account"));
    // Chains of format level 1 have no times.
    let timestamp = json::time(time_ms.unwrap_or_else(|| entry.operation.id.unix_ms()));
    Some(json!({ "type": "payment.settled", "timestamp": timestamp, "data": data }))
}
