//! Decisions, blocks and nodes as text. The scenarios in `tests/three_nodes` print with this file and `wire.rs`, too.

use paxos_banking::actors::message::BankView;
use paxos_banking::ledger::{Answer, Approval, Block, Entry};
use paxos_banking::render::{balances_text, entries, entry_text, reason_text};
use paxos_banking::types::{AccountId, Amount, NodeId};

use super::wire::entries_text;

/// Describes a decision, and what the account can spend after it.
pub fn decision_text(answer: &Answer, spendable: Option<(AccountId, Amount)>) -> String {
    match answer {
        Answer::Approved(Approval { origin, seq, height }) => {
            let settled = height.map_or_else(String::new, |height| format!(", settled in block {height}"));
            let can = spendable.map(|(account, amount)| format!(", {account} can still spend {amount}"));
            format!("approved as entry {origin}:{seq}{settled}{}", can.unwrap_or_default())
        }
        Answer::Refused(reason) => format!("refused: {}", reason_text(reason)),
        Answer::Conflict => "not done: the id was used before for something else".to_owned(),
        Answer::Expired => "unknown: the id is older than what its home remembers".to_owned(),
        Answer::Busy | Answer::NotReady => "not decided: the home is not ready; say it again later".to_owned(),
        Answer::Pending => "not decided yet".to_owned(),
    }
}

/// Describes a block: `Block 1 settles 1 entry: A:1 A→C 20.`
pub fn settles_text(block: &Block) -> String {
    let entries: Vec<_> = entries(block).collect();
    format!("Block {} settles {}: {}.", block.height(), entries_text(entries.len()), list(entries.iter()))
}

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
