//! The sentences of a narration. `paxbank node --narrate` and the example `three_nodes` both print these.

use serde_json::{Value, json};

use crate::actors::message::Outgoing;
use crate::ledger::{Answer, Approval, Block, Change, LogOffer};
use crate::output::render::{account_text, change_text, entries, entry_text_in, refusal_text, transfer_text_in};
use crate::paxos::{Message, NackKind, SentBlock};
use crate::types::{AccountId, Amount, Height, NodeId, UnitTable};

/// The most entries, blocks or balances in one line.
pub(super) const LISTED_MAX: usize = 20;

/// Describes how a node starts: as a zombie if its store was admitted before, and otherwise as a baby.
pub fn start_text(node: NodeId, is_admitted: bool) -> String {
    match is_admitted {
        true => format!(
            "{node} starts as a zombie: it loads its chain and its log, and asks for the blocks that it missed."
        ),
        false => format!("{node} starts as a baby: its store is new, so it waits until its peers have admitted it."),
    }
}

/// Announces the round of Paxos for a payment that exceeds the `spendable` funds at its home.
pub fn round_text(
    from: AccountId,
    to: AccountId,
    amount: Amount,
    spendable: Amount,
    block: Height,
    units: &UnitTable,
) -> String {
    let what = transfer_text_in(from, to, amount, units);
    let spendable = units.of(from).show(spendable);
    format!("{what:<10} {} can see only {spendable}: it runs Paxos for block {block}", from.home())
}

/// Describes a decision, and what the account can spend after it.
pub fn decision_text(answer: &Answer, spendable: Option<(AccountId, Amount)>, units: &UnitTable) -> String {
    match answer {
        Answer::Approved(Approval { origin, seq, height }) => {
            let settled = height.map_or_else(String::new, |height| format!(", settled in block {height}"));
            let can = spendable.map(|(account, amount)| {
                format!(", {} can still spend {}", account_text(account), units.of(account).show(amount))
            });
            format!("approved as entry {origin}:{seq}{settled}{}", can.unwrap_or_default())
        }
        Answer::Refused(grounds) => format!("refused: {}", refusal_text(grounds, units.own())),
        Answer::Conflict => "not executed: the id was already used for a different request".to_owned(),
        Answer::Expired => "unknown: the id is too old for its home site to remember".to_owned(),
        Answer::Busy | Answer::NotReady => "not decided: the home site is not ready. Try again later".to_owned(),
        Answer::Pending => "not decided yet".to_owned(),
    }
}

/// Describes a block: `Block 1 settles 1 entry: A:1 A→C 20.`
pub fn settles_text(block: &Block, units: &UnitTable) -> String {
    let height = block.height();
    match (block.entry_count(), change_text(block, units)) {
        (0, Some(change)) => {
            let is_level = matches!(block.change(), Some(Change::Level(_)));
            let why = if is_level { " Features such as references and holds need a higher level." } else { "" };
            format!("Block {height} has no entries, because it changes the cluster: {change}.{why}")
        }
        (0, None) => format!("Block {height} is empty."),
        (count, _) => {
            let listed = list(entries(block).map(|entry| entry_text_in(&entry, units)), count, ", ");
            format!("Block {height} settles {}: {listed}.", entries_text(count))
        }
    }
}

/// Formats a message: `A > B  PREPARE           ballot 1.A, height 1`.
pub fn message_text(Outgoing { from, to, message, .. }: &Outgoing) -> String {
    passage_text(*from, *to, message)
}

/// Like [`message_text`], for a message in either direction.
pub(super) fn passage_text(from: NodeId, to: NodeId, message: &Message) -> String {
    format!("{from} > {to}  {:<17} {}", message.name(), contents(message)).trim_end().to_owned()
}

/// Formats a message for programs.
pub fn message_json(outgoing: &Outgoing) -> Value {
    let Outgoing { from, to, message, .. } = outgoing;
    json!({ "from": from, "to": to, "message": message.name(), "contents": contents(message) })
}

fn contents(message: &Message) -> String {
    match message {
        Message::Prepare(prepare) => format!("ballot {}, height {}", prepare.ballot, prepare.height),
        Message::Promise(promise) => {
            let accepted = match &promise.accepted {
                Some(slot) => format!("voted for {} under {}", slot.block.hash().short(), slot.ballot),
                None => "voted for nothing".to_owned(),
            };
            format!("ballot {}, {accepted}, log: {}", promise.ballot, log(&promise.log))
        }
        Message::Accept(accept) => format!("ballot {}, {}", accept.ballot, block(&accept.block)),
        Message::Accepted(accepted) => format!("ballot {}, block {}", accepted.ballot, accepted.hash.short()),
        Message::Commit(commit) => {
            let with = if commit.block.is_some() { ", and the block itself" } else { "" };
            format!("height {}, block {}{with}", commit.height, commit.hash.short())
        }

        Message::Nack(nack) => {
            let kind = match nack.kind {
                NackKind::Outbid { .. } => "outbid",
                NackKind::Behind => "behind",
                NackKind::Ahead => "ahead",
                NackKind::Invalid => "invalid",
            };
            format!("{kind}, own height {}", nack.height)
        }
        Message::Idle(idle) => format!("ballot {}, height {}: the round is over", idle.ballot, idle.height),
        Message::EntryFailed(failed) => format!("entry {}: {}", failed.seq, failed.fault),

        Message::ReconcileAck(ack) => {
            let held = ack.held.iter().map(|(from, to)| format!("{from} to {to}"));
            format!("holds {}, tip {}", list(held, ack.held.len(), ", "), ack.tip.short())
        }
        Message::BlocksRequest(request) => format!("{} to {}", request.from, request.to),
        Message::BlocksResponse(response) => list(response.blocks.iter().map(sent), response.blocks.len(), "; "),
        Message::Hello(_) | Message::Refused(_) | Message::ReconcileRequest(_) => String::new(),
    }
}

fn block(block: &Block) -> String {
    // A link does not know the units, so it leaves out the amounts of new money. No other change has any.
    let change = match block.change() {
        Some(Change::Supply(more)) => Some(format!("new money on {}", more.to)),
        _ => change_text(block, &UnitTable::default()),
    };
    let contents = change.map_or_else(|| entries_text(block.entry_count()), |change| format!("a change: {change}"));
    format!("block {} {} with {contents}", block.height(), block.hash().short())
}

fn sent(one: &SentBlock) -> String {
    one.block().map_or_else(|error| format!("no block {}: {error}", one.height()), |one| block(&one))
}

fn entries_text(count: usize) -> String {
    if count == 1 { "1 entry".to_owned() } else { format!("{count} entries") }
}

fn log(offer: &LogOffer) -> String {
    match offer.operations.len() {
        0 => "empty".to_owned(),
        1 => format!("entry {}", offer.first),
        count => format!("{count} entries from {} on", offer.first),
    }
}

/// Joins the first of `count` items, and counts the rest.
fn list(items: impl Iterator<Item = String>, count: usize, separator: &str) -> String {
    let rest = (count > LISTED_MAX).then(|| format!("and {} more", count - LISTED_MAX));
    items.take(LISTED_MAX).chain(rest).collect::<Vec<_>>().join(separator)
}
