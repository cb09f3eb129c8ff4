//! A settled payment as webhooks and `paxbank follow --payments` have it.

use std::borrow::Cow;

use serde_json::{Number, Value, json};

use crate::ledger::net_balances::{NetBalances, NetPayment};
use crate::ledger::payment_entries::RefundRelabeler;
use crate::ledger::{Block, Details, Entry, Genesis};
use crate::output::json::{self, EntryJson};
use crate::types::{AccountId, Height, UnitTable};

/// Selects the payments of blocks, and optionally adds the balances after each.
pub struct PaymentFeed {
    /// The accounts whose payments are wanted. An empty list selects all accounts.
    accounts: Vec<AccountId>,
    balances: Option<NetBalances>,
}

/// A payment in a block.
pub struct PaymentEvent<'a> {
    /// The index of the entry in its block.
    pub index: usize,
    pub(crate) entry: Entry,
    pub(crate) details: Option<Cow<'a, Details>>,
    height: Height,
    time_ms: Option<u64>,
    /// The net balances of the payer and the payee, just after this entry.
    balances: Option<[i128; 2]>,
}

impl PaymentFeed {
    /// Creates a feed of the payments of these accounts, or of all if there are none. With a genesis, its events have
    /// balances, and it must read each block of the chain once, in order.
    pub fn new(accounts: &[AccountId], genesis: Option<&Genesis>) -> Self {
        let accounts = accounts.iter().map(|account| account.whole()).collect();
        Self { accounts, balances: genesis.map(NetBalances::new) }
    }

    /// Returns the wanted payments of the next block, from the entry with the index `first` on.
    pub fn read<'a>(&mut self, block: &'a Block, first: usize) -> Vec<PaymentEvent<'a>> {
        if let Some(balances) = &mut self.balances {
            balances.count_supply(block);
        }

        let mut events = Vec::new();
        for (index, (entry, time_ms, details)) in entries_of(block).enumerate() {
            let Some(payment) = NetPayment::of(&entry.operation.action, details.as_deref()) else { continue };

            // Every payment counts, so that the balances depend neither on the start nor on the filter.
            let balances = self.balances.as_mut().map(|balances| balances.count_payment(payment));
            if index >= first && self.is_wanted(payment) {
                events.push(PaymentEvent { index, entry, details, height: block.height(), time_ms, balances });
            }
        }
        events
    }

    fn is_wanted(&self, NetPayment { from, to, .. }: NetPayment) -> bool {
        self.accounts.is_empty() || self.accounts.contains(&from) || self.accounts.contains(&to)
    }
}

impl PaymentEvent<'_> {
    /// Returns the body of the webhook.
    pub fn to_json(&self, units: &UnitTable) -> Value {
        let (from, to, _) = self.entry.operation.triplet();
        let mut data = json::value(&EntryJson::new(&self.entry, self.time_ms, self.details.as_deref(), units));
        data["from"] = json!(from.whole());
        data["to"] = json!(to.whole());
        data["height"] = json!(self.height);
        // `from` and `to` name the accounts already.
        if let Some(fields) = data.as_object_mut() {
            fields.retain(|name, _| !matches!(name.as_str(), "from_account" | "to_account"));
        }

        for (name, balance) in ["from_balance", "to_balance"].into_iter().zip(self.balances.into_iter().flatten()) {
            // Huge advances can take a balance beyond 64 bits. The number is null then, and only the text has it.
            data[name] = json!(Number::from_i128(balance));
            data[format!("{name}_text")] = json!(balance.to_string());
        }

        // Chains of format level 1 have no times.
        let timestamp = json::time(self.time_ms.unwrap_or_else(|| self.entry.operation.id.unix_ms()));
        json!({ "type": "payment.settled", "timestamp": timestamp, "data": data })
    }
}

/// Returns the entries of a block. Each entry of a refund to several payers has the id and the reference of that
/// refund.
fn entries_of(block: &Block) -> impl Iterator<Item = (Entry, Option<u64>, Option<Cow<'_, Details>>)> {
    let mut refunds = RefundRelabeler::default();
    block.entries().map(move |(mut entry, time_ms, details)| match refunds.relabel(&entry.operation, details) {
        Some((id, details)) => {
            entry.operation.id = id;
            (entry, time_ms, Some(Cow::Owned(details)))
        }
        None => (entry, time_ms, details.map(Cow::Borrowed)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::{Action, Operation, Run};
    use crate::types::{Amount, Hash, Seq};

    #[test]
    fn a_balance_includes_the_remote_parts_of_the_genesis_and_keeps_all_digits() {
        let [ann, part, shop] = ["ann@A", "ann..A@B", "shop@B"].map(|name| name.parse::<AccountId>().unwrap());
        let nodes = ["A", "B", "C"].map(|name| name.parse().unwrap());
        let genesis = Genesis::new(nodes, [(ann, Amount::new(u64::MAX - 5)), (part, Amount::new(5))]).unwrap();

        let action = Action::Transfer { from: part, to: shop, amount: Amount::new(2) };
        let run = Run { origin: shop.home(), first: Seq(1), operations: vec![Operation { id: 1.into(), action }] };
        let block = Block::new(Height(1), genesis.id(), Hash::ZERO, vec![run]).unwrap();

        let event = PaymentFeed::new(&[], Some(&genesis)).read(&block, 0)[0].to_json(genesis.units());
        let fields = ["from_balance", "from_balance_text", "to_balance"].map(|name| &event["data"][name]);
        assert_eq!(json!(fields), json!([u64::MAX - 2, "18446744073709551613", 2]));
    }
}
