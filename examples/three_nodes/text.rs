//! The state of a node as text. The scenarios in `tests/three_nodes` print with this file, too.

use paxos_banking::actors::message::BankView;
use paxos_banking::ledger::Entry;
use paxos_banking::render::{balances_text, entry_text};
use paxos_banking::types::NodeId;

/// Formats the state of a node for people.
pub fn node_lines(node: NodeId, view: &BankView) -> [String; 4] {
    [
        format!("  {node}  height {}, tip {}", view.height, view.tip.short()),
        format!("     settled    {}", balances_text(&view.settled)),
        format!("     spendable  {}", balances_text(&view.spendable)),
        format!("     log        {}", list(view.log.iter())),
    ]
}

/// Lists entries with their numbers: `A:1 A→C 20, ...`.
pub fn list<'a>(entries: impl Iterator<Item = &'a Entry>) -> String {
    let shown: Vec<_> = entries.map(entry_text).collect();
    if shown.is_empty() { "empty".to_owned() } else { shown.join(", ") }
}
