//! Compares the balances of `paxbank follow --balances` with the settled state after each block.
//!
//! Several campaigns end with this check, so it meets new money, units, packs, advances, replaced cards, removals and
//! restores.

use std::collections::BTreeMap;

use paxos_banking::ledger::{Bank, Block, Change};
use paxos_banking::node::simulated::PaymentFeed;
use paxos_banking::types::{AccountId, Height, UnitTable};
use serde_json::{Value, json};

use crate::record::Record;

/// The events of a block, by the index of their entry.
type Events = BTreeMap<usize, Value>;

/// Checks the balances of all events in the chain, and that a reader with a filter or a later start gets the same.
pub fn check_feed(record: &Record) {
    let Record { genesis, chain, .. } = record;
    let blocks: Vec<_> = (1..=chain.height().0).map(|height| chain.block(Height(height)).unwrap()).collect();

    let mut feed = PaymentFeed::new(&[], Some(genesis));
    let all: Vec<_> = blocks.iter().map(|block| read(&mut feed, block, 0)).collect();
    let mut bank = Bank::new(genesis);
    for (block, events) in blocks.iter().zip(&all) {
        apply_and_compare(&mut bank, block, events);
    }

    let Some(last) = all.iter().flat_map(Events::values).next_back() else { return };
    let [watched, _] = parties(last);
    let mut filtered = PaymentFeed::new(&[watched], Some(genesis));
    let mut resumed = PaymentFeed::new(&[], Some(genesis));
    for (number, (block, events)) in blocks.iter().zip(all).enumerate() {
        let mut own = events.clone();
        own.retain(|_, event| parties(event).contains(&watched));
        assert_eq!(read(&mut filtered, block, 0), own, "the feed of {watched} differs");

        // This reader skips nothing, a part or all of each block.
        let first = number % (block.entry_count() + 1);
        let mut later = events;
        later.retain(|index, _| *index >= first);
        assert_eq!(read(&mut resumed, block, first), later, "a feed that resumes at entry {first} differs");
    }
}

fn read(feed: &mut PaymentFeed, block: &Block, first: usize) -> Events {
    feed.read(block, first).iter().map(|event| (event.index, event.to_json(&UnitTable::default()))).collect()
}

fn parties(event: &Value) -> [AccountId; 2] {
    ["from", "to"].map(|party| event["data"][party].as_str().unwrap().parse().unwrap())
}

/// Applies a block, whose events must lead from the balances before it to those after it.
fn apply_and_compare(bank: &mut Bank, block: &Block, events: &Events) {
    let mut balances = net_balances(bank);
    for event in events.values() {
        let data = &event["data"];
        let amount = data["amount"].as_i64().unwrap();
        let [from, to] = parties(event);
        for (account, field, change) in [(from, "from_balance", -amount), (to, "to_balance", amount)] {
            let balance = balances.entry(account).or_default();
            *balance += change;
            let shown = json!([data[field], data[format!("{field}_text")]]);
            assert_eq!(shown, json!([*balance, balance.to_string()]), "the feed has a wrong {field}: {event}");
        }
    }

    let delta = bank.check(block).unwrap();
    bank.advance(delta);
    if !matches!(block.change(), Some(Change::Supply(_))) {
        balances.retain(|_, balance| *balance != 0);
        assert_eq!(balances, net_balances(bank), "the feed does not explain block {}", block.height());
    }
}

/// Returns the money of each account at all sites, less what it owes, plus what it is owed. Leaves out zeros.
fn net_balances(bank: &Bank) -> BTreeMap<AccountId, i64> {
    let mut balances = BTreeMap::<_, i64>::new();
    for (part, amount) in bank.balances().iter() {
        *balances.entry(part.whole()).or_default() += amount.units().cast_signed();
    }
    for debt in bank.marks().debts().iter() {
        *balances.entry(debt.account.whole()).or_default() -= debt.amount.units().cast_signed();
        *balances.entry(debt.float.whole()).or_default() += debt.amount.units().cast_signed();
    }

    balances.retain(|_, balance| *balance != 0);
    balances
}
