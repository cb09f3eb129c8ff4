//! The JSON forms of answers, as values for other programs.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{ChainEnd, common_height, ends_of};
use crate::client::Outcome;
use crate::ledger::{Block, Entry, Genesis, Grounds, Replay, Totals};
use crate::output::json;
use crate::types::{AccountId, Amount, Height, NodeId, Unit, UnitTable};

/// Sets the field `name` of a JSON object to an amount, and the field `NAME_text` to the same digits as a string.
///
/// The string is exact, while JavaScript and jq round numbers above 2^53. Both fields are `null` for an unknown amount.
pub fn set_amount(json: &mut Value, name: &str, amount: impl Into<Option<Amount>>) {
    let amount = amount.into();
    json[name] = json!(amount);
    json[text_name(name)] = json!(amount.map(|amount| amount.to_string()));
}

/// Sets the field `name` of a JSON object to balances by account, and the field `NAME_text` to the same balances as
/// strings.
pub fn set_balances<'a>(json: &mut Value, name: &str, balances: impl IntoIterator<Item = (&'a AccountId, &'a Amount)>) {
    let (numbers, texts): (serde_json::Map<_, _>, serde_json::Map<_, _>) = balances
        .into_iter()
        .map(|(account, amount)| {
            ((account.to_string(), json!(amount)), (account.to_string(), json!(amount.to_string())))
        })
        .unzip();
    json[name] = numbers.into();
    json[text_name(name)] = texts.into();
}

/// Sets the field `total` of a JSON object, and `further_units` with their totals if the bank has any.
pub(crate) fn set_totals(json: &mut Value, totals: &Totals) {
    set_amount(json, "total", totals.own());
    let further: Vec<_> = totals.further().map(|(unit, total)| json::FurtherUnitJson::new(unit, Some(total))).collect();
    if !further.is_empty() {
        json["further_units"] = json::value(&further);
    }
}

/// Sets the field `unit` of a JSON object if the account counts in a further unit.
pub(crate) fn set_unit(json: &mut Value, account: AccountId) {
    if let Some(unit) = json::UnitJson::further_of(account, &UnitTable::current()) {
        json["unit"] = json::value(&unit);
    }
}

fn text_name(name: &str) -> String {
    format!("{name}_text")
}

/// Returns an entry of a log or a block as JSON.
pub fn entry_json(entry: &Entry) -> Value {
    json::value(&json::EntryJson::new(entry, None, None, &UnitTable::current()))
}

/// Returns a block with all its entries as JSON.
pub fn block_json(block: &Block) -> Value {
    json::value(&json::BlockJson::new(block, &UnitTable::current()))
}

/// Returns the genesis as JSON, in the form of block 0.
pub fn genesis_json(genesis: &Genesis) -> Value {
    json::value(&json::BlockJson::from(genesis))
}

/// Returns the balance of an account as JSON. `node` reported it.
pub fn balance_json(
    account: AccountId,
    spendable: Option<Amount>,
    settled: Amount,
    height: Height,
    node: NodeId,
) -> Value {
    json::value(&json::BalanceJson::new(account, spendable, settled, height, node, &UnitTable::current()))
}

/// Returns the result of a settlement as JSON. `node` reported it.
pub fn settled_json(height: Height, not_heard: &BTreeSet<NodeId>, node: NodeId) -> Value {
    json::value(&json::SettledJson { height, not_heard: not_heard.clone(), node })
}

/// Returns balances by account as JSON.
pub fn balances_json<'a>(balances: impl IntoIterator<Item = (&'a AccountId, &'a Amount)>) -> Value {
    balances.into_iter().map(|(account, amount)| (account.to_string(), json!(amount))).collect()
}

/// Returns the results of replayed chains as JSON, by node.
pub fn replays_json(replays: &BTreeMap<NodeId, Replay>) -> Value {
    chain_ends_json(&ends_of(replays))
}

pub(crate) fn chain_ends_json(ends: &BTreeMap<NodeId, ChainEnd>) -> Value {
    let json = |end: &ChainEnd| {
        let mut json = json!({ "height": end.height, "tip": end.tip });
        set_totals(&mut json, &end.totals);
        if !end.is_whole {
            json["last_block_only"] = json!(true);
        }
        json
    };
    let nodes = ends.iter().map(|(node, end)| (node.to_string(), json(end)));
    let nodes: serde_json::Map<String, Value> = nodes.collect();
    json!({ "nodes": nodes, "height": common_height(ends) })
}

/// Returns the reason for a refusal as JSON.
pub fn refusal_json(grounds: &Grounds) -> Value {
    json::value(&json::ReasonJson::of_refusal(grounds, &Outcome::Refused(grounds.clone()).into(), Unit::current()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The smallest integer that a double cannot represent.
    const ROUNDED: u64 = (1 << 53) + 1;

    #[test]
    fn every_amount_is_also_given_as_an_exact_string() {
        let (account, node) = ("A".parse().unwrap(), "B".parse().unwrap());
        let json = balance_json(account, None, Amount::new(ROUNDED), Height(3), node);
        let expected = json!({
            "account": "A", "height": 3, "node": "B", "spendable": null, "spendable_text": null,
            "settled": ROUNDED, "settled_text": "9007199254740993",
        });
        assert_eq!(json, expected);
        let refusal =
            crate::client::Refusal::InsufficientFunds { spendable: Amount::new(ROUNDED), not_heard: [].into() };
        assert_eq!(refusal_json(&Grounds::new(refusal, Height(3)))["spendable_text"], "9007199254740993");
        let mut json = json!({});
        set_balances(&mut json, "settled", [(&account, &Amount::new(ROUNDED))]);
        let expected = json!({ "settled": { "A": ROUNDED }, "settled_text": { "A": "9007199254740993" } });
        assert_eq!(json, expected);
    }
}
