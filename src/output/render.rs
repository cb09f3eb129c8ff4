//! Output of commands and examples: JSON for programs, and text for people.
//!
//! A *remote part* is the money of an account at another site than its home. A *replay* is a node's chain that was
//! verified from the genesis on.
//!
//! Functions without a parameter for units print amounts in the current units, so only commands may call them.

mod reasons;
mod schedules;
mod values;
pub(crate) mod wording;

use std::collections::{BTreeMap, BTreeSet};

#[doc(hidden)]
pub use reasons::refusal_text;
pub(crate) use reasons::{EXTEND_ADVICE, explain_refusal, new_ids_advice, no_quorum_text, obstacle_text};
pub(crate) use schedules::{packs_text, refill_text, rule_text};
#[doc(hidden)]
pub use values::{
    balance_json, balances_json, block_json, entry_json, genesis_json, refusal_json, replays_json, settled_json,
};
pub(crate) use values::{chain_ends_json, set_totals, set_unit};
pub(crate) use values::{set_amount, set_balances};

use self::wording::{RESPONDED, UNREACHABLE};
use crate::ledger::{
    AccountState, Accounts, Action, Block, Change, Details, End, Entry, Genesis, Metadata, Removal, Replay, Schedule,
    Totals,
};
use crate::output::json::{self, HeldMoney, OutcomeCode};
#[doc(hidden)]
pub use crate::types::names::nodes_text;
use crate::types::text::printable;
use crate::types::{AccountId, Amount, Hash, Height, NodeId, Unit, UnitTable};

/// Returns the details of a payment as text that follows the payment: ` for R-1042 (thank you)`.
///
/// References and notes come from strangers, so invisible characters and control characters are escaped.
pub(crate) fn details_text(details: Option<&Details>) -> String {
    UnitTable::with_current(|units| details_text_in(details, units))
}

/// Like [`details_text`], in these units.
pub(crate) fn details_text_in(details: Option<&Details>, units: &UnitTable) -> String {
    let Some(details) = details else { return String::new() };
    let reference = details.reference.as_deref().map(|text| format!(" for {}", printable(text)));
    let refund = details.refund_of.map(|id| format!(" refund of {id}"));
    let note = details.note.as_deref().map(|text| format!(" ({})", printable(text)));
    let metadata = metadata_text(&details.metadata).map(|text| format!(" {text}"));
    let until = details.until_ms.map(|until_ms| format!(" until {}", json::time(until_ms)));
    let hold = details.from_hold.map(|id| format!(" out of the hold {id}"));
    let debt = details.debt.map(|mark| format!(" [{}]", mark.name()));
    let replaces = details.replaces.as_ref().map(|old| format!(" [replaces {old}]"));
    let successor = details.successor.as_ref().map(|new| format!(" [replaced by {new}]"));
    let paid_to = details.paid_to.as_ref().map(|payee| format!(" [paid to {payee}]"));
    let due = details.due.map(|mark| format!(" [{}]", mark.name()));
    let schedule = details.schedule.as_deref().filter(|schedule| **schedule != Schedule::Load(End::OF_ADVANCES));
    let schedule = schedule.map(|schedule| format!(" [{}]", schedules::schedule_text(schedule, units)));
    let marks = [debt, due, schedule, replaces, successor, paid_to];
    [reference, refund, until, hold].into_iter().chain(marks).chain([note, metadata]).flatten().collect()
}

/// Returns metadata for people, or `None` if there is none: `{model=large team="R and D"}`.
pub(crate) fn metadata_text(metadata: &Metadata) -> Option<String> {
    let pairs: Vec<_> = metadata.iter().map(|(key, value)| format!("{key}={}", metadata_value_text(value))).collect();
    (!pairs.is_empty()).then(|| format!("{{{}}}", pairs.join(" ")))
}

/// Escapes a value of metadata. Anything but a single word gets quotes, so that it cannot pass for further pairs.
pub(crate) fn metadata_value_text(value: &str) -> String {
    if value.chars().all(|c| c.is_alphanumeric() || "-_.:/@+".contains(c)) {
        return printable(value);
    }
    format!("\"{}\"", printable(&value.replace('\\', "\\\\").replace('"', "\\\"")))
}

/// Returns the genesis as one line of text.
#[doc(hidden)]
pub fn genesis_text(genesis: &Genesis) -> String {
    format!("{:>6}  {}  genesis: {}", 0, genesis.id().short(), balances_text(genesis.opening()))
}

/// Maximum number of balances that a summary lists.
const BALANCES_SHOWN: usize = 20;

/// Returns the number of accounts, such as `3001 accounts`, if they have too many balances to list in a summary.
pub(crate) fn many_accounts_text(balances: &Accounts<Amount>) -> Option<String> {
    let accounts = balances.unordered().filter(|(account, _)| !account.is_remote_part());
    (balances.len() > BALANCES_SHOWN).then(|| format!("{} accounts", accounts.count()))
}

/// Maximum number of entries in the text of a block.
const ENTRIES_SHOWN: usize = 20;

/// Returns a block as one line of text.
#[doc(hidden)]
pub fn block_text(block: &Block) -> String {
    let count: usize = block.runs().iter().map(|run| run.operations.len()).sum();
    let entry = |(entry, _, details): (Entry, _, _)| entry_text(&entry) + &details_text(details);
    let mut shown: Vec<_> = block.entries().take(ENTRIES_SHOWN).map(entry).collect();
    shown.extend(change_text(block, &UnitTable::current()));
    if count > ENTRIES_SHOWN {
        shown.push(format!("and {} more", count - ENTRIES_SHOWN));
    }
    format!("{:>6}  {}  {}", block.height(), block.hash().short(), shown.join(", "))
}

/// Describes the change to the cluster that a block makes, if any.
pub(crate) fn change_text(block: &Block, units: &UnitTable) -> Option<String> {
    Some(match block.change()? {
        Change::Level(level) => format!("format level {level} from here on"),
        Change::Replace(replacement) => format!("{} has a new store from here on", replacement.node),
        Change::Add(addition) => format!("{} takes part from here on", addition.node),
        Change::Remove(Removal { node, heir: successor, .. }) => {
            format!("{node} has left, and {successor} serves its customers from here on")
        }
        Change::Voters(new) => format!("the voters are {} from here on", nodes_text(&new.voters)),
        Change::Restore(restoration) => {
            let earlier = restoration.earlier.short();
            let fork = restoration.fork;
            let voters = nodes_text(&restoration.voters);
            format!("restored from the bank {earlier} after its block {fork}; {voters} vote from here on")
        }
        Change::Unit(unit) => format!("the unit is {unit} from here on"),
        Change::FurtherUnit(further) => format!("the unit is {further} from here on"),
        Change::Expiry(rule) => format!("from here on, {}", schedules::rule_text(rule)),
        Change::Supply(more) => {
            let [added, after] = [more.added(), more.after].map(|amount| units.of(more.to).show(amount));
            format!("{added} more on {}: {after} in all from here on", more.to)
        }
    })
}

/// Returns an entry of a log and its id as one line of text.
#[doc(hidden)]
pub fn log_text(entry: &Entry) -> String {
    format!("{:<28}  id {}", entry_text(entry), entry.operation.id)
}

/// Returns the balance of an account as text. `spendable` is `None` unless the account's home reported the balance.
#[doc(hidden)]
pub fn balance_text(
    account: AccountId,
    spendable: Option<Amount>,
    settled: Amount,
    height: Height,
    node: NodeId,
) -> String {
    let unit = Unit::of(account);
    let spendable = spendable.map_or_else(String::new, |spendable| format!("can spend {}; ", unit.show(spendable)));
    let settled = unit.show(settled);
    format!("{account}  {spendable}settled {settled} at height {height} (from node {node})")
}

/// Returns the result of a settlement as text.
#[doc(hidden)]
pub fn settled_text(height: Height, not_heard: &BTreeSet<NodeId>, node: NodeId) -> String {
    let mut text = format!("settled up to height {height} (from node {node})");
    if !not_heard.is_empty() {
        text.push_str(&format!("; {UNREACHABLE}: {}", nodes_text(not_heard)));
    }
    text
}

/// The end of a node's chain that was found sound.
pub(crate) struct ChainEnd {
    pub(crate) height: Height,
    pub(crate) tip: Hash,
    pub(crate) totals: Totals,
    /// False if only the last block was fetched from the node.
    pub(crate) is_whole: bool,
}

fn ends_of(replays: &BTreeMap<NodeId, Replay>) -> BTreeMap<NodeId, ChainEnd> {
    let end = |replay: &Replay| {
        let totals = replay.bank().totals().clone();
        ChainEnd { height: replay.height(), tip: replay.tip(), totals, is_whole: true }
    };
    replays.iter().map(|(node, replay)| (*node, end(replay))).collect()
}

/// Returns the results of replayed chains as text.
#[doc(hidden)]
pub fn replays_text(replays: &BTreeMap<NodeId, Replay>) -> String {
    chain_ends_text(&ends_of(replays))
}

pub(crate) fn chain_ends_text(ends: &BTreeMap<NodeId, ChainEnd>) -> String {
    let line = |(node, ChainEnd { height, tip, totals, is_whole }): (&NodeId, &ChainEnd)| {
        let finding = if *is_whole { "sound up to" } else { "has the right last block at" };
        format!("{node}  {finding} height {height}, tip {}, {totals} in all", tip.short())
    };
    let mut lines: Vec<_> = ends.iter().map(line).collect();
    lines.push(agreement_text(ends));
    lines.join("\n")
}

/// Returns the conclusion of a comparison that has found no difference between the chains.
pub(crate) fn agreement_text(ends: &BTreeMap<NodeId, ChainEnd>) -> String {
    match ends.keys().next() {
        Some(node) if ends.len() == 1 => {
            format!("Only {node} {RESPONDED}: there is no other chain to compare this one with.")
        }
        _ => {
            let common = common_height(ends);
            format!("The chains agree, and all of them reach height {common}.")
        }
    }
}

fn common_height(ends: &BTreeMap<NodeId, ChainEnd>) -> Height {
    ends.values().map(|end| end.height).min().unwrap_or_default()
}

/// Returns a message if the chain of `node` has another block than one of the others at the same height.
#[doc(hidden)]
pub fn two_histories(node: NodeId, replay: &Replay, others: &BTreeMap<NodeId, Replay>) -> Option<String> {
    others.iter().find_map(|(other, known)| {
        let height = known.differs_from(replay)?;
        Some(two_histories_at(*other, node, Height(height as u64)))
    })
}

pub(crate) fn two_histories_at(one: NodeId, other: NodeId, height: Height) -> String {
    format!("{one} and {other} hold different blocks at height {height}: two histories")
}

/// Returns all entries of a block in their order.
#[doc(hidden)]
pub fn entries(block: &Block) -> impl Iterator<Item = Entry> {
    block.runs().iter().flat_map(|run| run.entries())
}

/// Returns a transfer as text: `A→B 20`.
///
/// A remote part appears as its account and its site: `alice@A→shop@B 5 at B`, or `move alice@A 5 from A to B` for a
/// transfer between the sites of one account.
#[doc(hidden)]
pub fn transfer_text(from: AccountId, to: AccountId, amount: Amount) -> String {
    UnitTable::with_current(|units| transfer_text_in(from, to, amount, units))
}

/// Like [`transfer_text`], in these units.
pub(crate) fn transfer_text_in(from: AccountId, to: AccountId, amount: Amount, units: &UnitTable) -> String {
    let payer = from.whole();
    let payee = to.whole();
    let amount = units.of(from).show(amount);
    if from != to && payer == payee {
        return format!("move {payer} {amount} from {} to {}", from.home(), to.home());
    }
    format!("{payer}→{payee} {amount}{}{}", site_text(" at ", from), site_text(" to ", to))
}

/// Returns an account as text. A remote part appears as its account and its site: `alice@A at B`.
pub(crate) fn account_text(account: AccountId) -> String {
    format!("{}{}", account.whole(), site_text(" at ", account))
}

/// Returns the site of a remote part after `prefix`. Empty for other accounts.
fn site_text(prefix: &str, account: AccountId) -> String {
    if account.is_remote_part() { format!("{prefix}{}", account.home()) } else { String::new() }
}

/// Returns the opening of an account as text: `open alice@A`.
#[doc(hidden)]
pub fn opening_text(account: AccountId) -> String {
    format!("open {account}")
}

/// Returns the action of an entry as text: `A→C 20`.
#[doc(hidden)]
pub fn action_text(entry: &Entry) -> String {
    action_text_of(&entry.operation.action)
}

pub(crate) fn action_text_of(action: &Action) -> String {
    UnitTable::with_current(|units| action_text_in(action, units))
}

/// Like [`action_text_of`], in these units.
pub(crate) fn action_text_in(action: &Action, units: &UnitTable) -> String {
    match *action {
        Action::Transfer { from, to, amount } => transfer_text_in(from, to, amount, units),
        Action::Open { account } => format!("open {}", account_text(account)),
        Action::Hold { from, to, amount: Amount::ZERO } => {
            format!("release {}→{}{}", from.whole(), to.whole(), site_text(" at ", from))
        }
        Action::Hold { from, to, amount } => format!("hold {}", transfer_text_in(from, to, amount, units)),
        Action::Set { account, state: AccountState::Open } => format!("reopen {}", account_text(account)),
        Action::Set { account, state: AccountState::Frozen } => format!("freeze {}", account_text(account)),
        Action::Set { account, state: AccountState::Closed } => format!("close {}", account_text(account)),
    }
}

/// Returns an entry with its origin and number as text: `A:1 A→C 20`.
pub fn entry_text(entry: &Entry) -> String {
    UnitTable::with_current(|units| entry_text_in(entry, units))
}

/// Like [`entry_text`], in these units.
pub(crate) fn entry_text_in(entry: &Entry, units: &UnitTable) -> String {
    format!("{}:{} {}", entry.origin, entry.seq, action_text_in(&entry.operation.action, units))
}

/// Returns balances by account as text: `A 80, B 100, alice@A at B 5`.
#[doc(hidden)]
pub fn balances_text<'a>(balances: impl IntoIterator<Item = (&'a AccountId, &'a Amount)>) -> String {
    UnitTable::with_current(|units| balances_text_in(balances, units))
}

/// Like [`balances_text`], in these units.
pub(crate) fn balances_text_in<'a>(
    balances: impl IntoIterator<Item = (&'a AccountId, &'a Amount)>,
    units: &UnitTable,
) -> String {
    balances
        .into_iter()
        .map(|(account, amount)| format!("{} {}", account_text(*account), units.of(*account).show(*amount)))
        .collect::<Vec<_>>()
        .join(", ")
}

/// Returns the request that an outcome belongs to as text: `A→B 20 for R-1042`.
pub(crate) fn request_text(outcome: &json::OutcomeJson) -> String {
    match (outcome.action(), outcome.from) {
        (Some(action), _) if outcome.split.parts.len() > 1 => {
            let accounts = |side: fn(&json::PaymentPartJson) -> AccountId| {
                let mut names: Vec<_> = outcome.split.parts.iter().map(|part| side(part).whole().to_string()).collect();
                names.dedup();
                names.join(",")
            };
            let (from, to, amount) = action.triplet();
            let details = details_text(Some(&outcome.details()));
            let kind = if matches!(action, Action::Hold { .. }) { "hold " } else { "" };
            let payers = accounts(|part| part.from);
            let payees = accounts(|part| part.to);
            let amount = Unit::of(from).show(amount);
            format!("{kind}{payers}→{payees} {amount}{}{}{details}", site_text(" at ", from), site_text(" to ", to))
        }
        (Some(action), _) => action_text_of(&action) + &details_text(Some(&outcome.details())),
        (None, Some(from)) => format!("from {}", account_text(from)),
        (None, None) => String::new(),
    }
}

/// Returns the outcome of a request as text: `approved as entry A:3, settled in block 7`.
pub(crate) fn outcome_text(outcome: &json::OutcomeJson) -> String {
    let why = || outcome.reason.as_ref().and_then(|reason| reason.message.as_deref()).unwrap_or_default();
    match outcome.outcome {
        OutcomeCode::Approved => {
            let how = match outcome.paid_before {
                Some(id) if !outcome.is_payment => format!("approved before, with the id {id},"),
                Some(id) => format!("paid before, with the id {id},"),
                None => "approved".to_owned(),
            };
            let entry = outcome.origin.zip(outcome.seq).map(|(origin, seq)| format!(" as entry {origin}:{seq}"));
            let settled = outcome.height.map(|height| format!(", settled in block {height}"));
            [Some(how), entry, settled].into_iter().flatten().collect()
        }
        OutcomeCode::Refused => {
            let successor =
                outcome.reason.as_ref().filter(|reason| &*reason.code == "replaced").and_then(|one| one.account);
            format!("refused: {}{}", why(), successor.map_or_default(|new| format!(" The new card is {new}.")))
        }
        OutcomeCode::Unknown => format!("unknown: {}", why()),
        OutcomeCode::NotSent => format!("not sent: {}", why()),
    }
}

/// Returns the refunds of a payment as text that follows its outcome. Empty if there are none.
pub(crate) fn refunded_text(outcome: &json::OutcomeJson) -> String {
    let doubt = if outcome.split.kept_may_be_outdated { "; it could not be checked for recent refunds" } else { "" };
    refunds_text(outcome.refunded, outcome.payer_unit) + doubt
}

/// Returns the sum of a payment's refunds as the end of its line. Empty if there is none.
pub(crate) fn refunds_text(refunded: Option<Amount>, unit: Unit) -> String {
    let refunded = refunded.filter(|refunded| *refunded > Amount::ZERO);
    refunded.map_or_default(|refunded| format!("; {} of it came back", unit.show(refunded)))
}

/// Returns the amounts that the home has chosen or could not reach, as text that follows an outcome. Empty if there are
/// none.
pub(crate) fn rest_text(outcome: &json::OutcomeJson) -> String {
    let unit = outcome.payer_unit;
    let split = &outcome.split;
    let chosen_amount = if outcome.is_chosen { outcome.amount } else { None };
    let paid = chosen_amount.map(|paid| format!("; {} paid", unit.show(paid)));
    let rest = outcome.rest.map(|rest| format!(", {} left to pay", unit.show(rest)));
    let parts: Vec<_> = split.parts.iter().map(|part| transfer_text(part.from, part.to, part.amount)).collect();
    let parts = (!parts.is_empty()).then(|| format!("; {}", parts.join(", ")));
    let sites = || crate::types::nodes_text(&split.out_of_reach_at);
    let out_of_reach = split.out_of_reach.map(|amount| format!("; {} out of reach at {}", unit.show(amount), sites()));
    let held = split.held.map(|held| format!("; {} held", unit.show(held)));
    // No site takes the debt of one payer of a list from the others.
    let fate = if split.parts.is_empty() { "are paid first" } else { "are not repaid yet" };
    let owed = split.owed.map(|owed| format!("; {} owed for advances, which {fate}", unit.show(owed)));
    let missed = Some(&outcome.reach.not_heard).filter(|sites| outcome.is_chosen && !sites.is_empty());
    let missed =
        missed.map(|sites| format!("; {UNREACHABLE}: {}, where more may have been paid in", nodes_text(sites)));
    [paid, rest, parts, out_of_reach, held, owed, missed].into_iter().flatten().collect()
}

/// Returns a line for the rest of a hold, for each account of a receipt but the shop's own, and for the other payments
/// of a refunded order.
pub(crate) fn receipt_lines(outcome: &json::OutcomeJson) -> String {
    let mut lines = String::new();
    if let Some((hold, amount)) = outcome.split.rest_hold.zip(outcome.split.rest_held) {
        lines += &format!("\nrest {} held as {hold}", outcome.payer_unit.show(amount));
    }
    for row in outcome.split.accounts.iter().filter(|row| row.customer != Some(false)) {
        let facts = [
            Some(format!("{} has {} available", row.account, Unit::of(row.account).show(row.available))),
            row.owed.map(|owed| format!("and owes {}", Unit::of(row.account).show(owed))),
            row.incomplete.then(|| "as far as this site knows".to_owned()),
            row.state.map(|state| state.name().to_owned()),
            row.replaced_by.map(|successor| format!("replaced by {successor}")),
            row.valid_through
                .as_ref()
                .map(|day| format!("{} through {day}", if row.expired { "was valid" } else { "valid" })),
        ];
        lines += &format!("\n{}", facts.into_iter().flatten().collect::<Vec<_>>().join(", "));
    }
    for id in &outcome.split.other_payments {
        lines +=
            &format!("\nWarning: the payment {id} has the same reference, and is not refunded; refund it by its id.");
    }
    lines
}

/// Returns a request as text: `promo@A,ann@A→shop@B up to 50 at B`. `action` is that of its first account.
pub(crate) fn request_text_of(order: &crate::client::CheckedLeg, action: &Action) -> String {
    use crate::ledger::Price;

    let (from, to, amount) = action.triplet();
    if order.is_simple() && !order.manner.is_up_to {
        return action_text_of(action);
    }
    let list = |first: AccountId, has_others: bool| {
        let others = if has_others { order.others.as_slice() } else { &[] };
        let accounts = std::iter::once(&first).chain(others);
        accounts.map(|account| account.whole().to_string()).collect::<Vec<_>>().join(",")
    };
    let payers = list(from, !order.is_refund());
    let payees = list(to, order.is_refund());
    let price = match (order.price, Unit::of(from).show(amount)) {
        (Price::All, _) => "all".to_owned(),
        (Price::FillTo, total) => format!("fill to {total}"),
        (Price::Fixed, price) if order.manner.is_up_to => format!("up to {price}"),
        (Price::Fixed, price) => price.to_string(),
    };
    let (kind, price) = match action {
        Action::Hold { amount: Amount::ZERO, .. } => ("release ", String::new()),
        Action::Hold { .. } => ("hold ", format!(" {price}")),
        _ => ("", format!(" {price}")),
    };
    format!("{kind}{payers}→{payees}{price}{}{}", site_text(" at ", from), site_text(" to ", to))
}

/// Returns the state of a hold as text that follows its outcome. Empty if the state is unknown, or if the request was
/// no hold.
pub(crate) fn held_text(outcome: &json::OutcomeJson) -> String {
    match (outcome.hold_state, outcome.charged, outcome.charged_by) {
        (Some(HeldMoney::Open), ..) => "; it is open".to_owned(),
        (Some(_), Some(amount), Some(id)) => {
            format!("; {} of it was paid, with the id {id}", outcome.payer_unit.show(amount))
        }
        (Some(_), ..) if outcome.may_be_charged => "; it has ended, and may have been charged".to_owned(),
        (Some(_), ..) => "; it has ended without a payment".to_owned(),
        (None, ..) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remote_part_appears_as_its_account_and_its_site() {
        let [alice, at_b, shop, shop_at_c] =
            ["alice@A", "alice..A@B", "shop@B", "shop..B@C"].map(|name| name.parse::<AccountId>().unwrap());
        let amount = Amount::new(5);
        for (action, text) in [
            (Action::Transfer { from: alice, to: shop, amount }, "alice@A→shop@B 5"),
            (Action::Transfer { from: at_b, to: shop, amount }, "alice@A→shop@B 5 at B"),
            (Action::Transfer { from: at_b, to: shop_at_c, amount }, "alice@A→shop@B 5 at B to C"),
            (Action::Transfer { from: alice, to: at_b, amount }, "move alice@A 5 from A to B"),
            (Action::Transfer { from: alice, to: alice, amount }, "alice@A→alice@A 5"),
            (Action::Hold { from: at_b, to: shop, amount }, "hold alice@A→shop@B 5 at B"),
            (Action::Hold { from: at_b, to: shop, amount: Amount::ZERO }, "release alice@A→shop@B at B"),
            (Action::Open { account: at_b }, "open alice@A at B"),
            (Action::Set { account: at_b, state: AccountState::Frozen }, "freeze alice@A at B"),
        ] {
            assert_eq!(action_text_of(&action), text);
        }
    }
}
