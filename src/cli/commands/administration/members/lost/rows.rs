//! Turns the entries that were lost with a store into rows of a table, from which `paxbank run` makes them again.
//!
//! A row ([`LostApproval`]) is what a client has asked for. So the entries of one payment with several payers become
//! one row, and entries that a node made by itself become none.

use std::collections::BTreeMap;

use crate::input::approvals::{ApprovalKind, LostApproval};
use crate::ledger::details::check_visible;
use crate::ledger::home::is_of_home;
use crate::ledger::kind::EntryKind;
use crate::ledger::split::refund_entry_id;
use crate::ledger::{AccountState, Action, Details, DueMark, Entry, PaymentPart, Schedule, Supply};
use crate::types::{AccountId, Amount, Height};

/// An entry or a block that the bank lacks.
#[expect(clippy::large_enum_variant, reason = "nearly all losses are entries")]
pub(super) enum Loss {
    Entry(LostEntry),
    Supply(Supply),
}

pub(super) struct LostEntry {
    pub(super) entry: Entry,
    pub(super) details: Details,
    time_ms: u64,
}

impl Loss {
    /// Returns the loss of an entry. Below format level 2, it has only the time in its id.
    pub(super) fn of(entry: Entry, time_ms: Option<u64>, details: Option<&Details>) -> Self {
        let time_ms = time_ms.unwrap_or(entry.operation.id.unix_ms());
        Self::Entry(LostEntry { entry, details: details.cloned().unwrap_or_default(), time_ms })
    }
}

/// Returns the approvals in an order in which they can be made again.
pub(super) fn approvals(losses: &[Loss], lost_at: Height) -> Vec<LostApproval> {
    let mut approvals = Vec::new();
    let mut rest = losses;
    while let Some(first) = rest.first() {
        // `together` is the number of entries that were approved as one group.
        let count = match first {
            Loss::Entry(lost) => (lost.details.together as usize).clamp(1, rest.len()),
            Loss::Supply(Supply { id, to, after, .. }) => {
                let parts = vec![PaymentPart::new(*to, *to, *after)];
                approvals.push(LostApproval {
                    kind: ApprovalKind::Supply,
                    id: *id,
                    time_ms: id.unix_ms(),
                    parts,
                    details: Details::default(),
                    group: None,
                    lost_at,
                });
                1
            }
        };
        let (group, after_group) = rest.split_at(count);
        rest = after_group;
        let entries = group.iter().filter_map(|loss| match loss {
            Loss::Entry(lost) => (is_needed(lost) && !names_payer_of_hold(lost, group)).then_some(lost),
            Loss::Supply(_) => None,
        });
        approvals.extend(of_group(&entries.collect::<Vec<_>>(), lost_at));
    }
    postpone_restrictions(approvals)
}

/// Returns true if an entry must be made again.
fn is_needed(LostEntry { entry, details, .. }: &LostEntry) -> bool {
    match entry.operation.action {
        // Later sales need the money of a refill. The new home sweeps by itself.
        Action::Transfer { amount, .. } if details.due == Some(DueMark::Refill) => amount > Amount::ZERO,
        Action::Transfer { .. } if details.is_scheduled() && !details.has_derived_schedule() => details.due.is_none(),
        // A refill or a pay-out of nothing matters only for its reference, or for later refunds (L17, L18).
        Action::Transfer { amount: Amount::ZERO, .. } => {
            details.reference.is_some() || details.replaces.is_some() && !is_of_home(entry)
        }
        // A later payment may need the money before the new home ends the hold by itself (L4).
        _ if entry.operation.is_hold_expiry() => true,
        // Homes move money, open remote parts and collect debts by themselves. A repeated sale needs no advance.
        _ => !is_of_home(entry),
    }
}

/// Returns true for a transfer of 0 that only names a payer of a hold, or of its charge (L15).
fn names_payer_of_hold(LostEntry { entry, details, .. }: &LostEntry, group: &[Loss]) -> bool {
    let has_hold = |other: &Loss| {
        matches!(other, Loss::Entry(other) if other.entry.operation.id == entry.operation.id
            && (other.details.begins_hold() || other.details.ends_hold()))
    };
    matches!(entry.operation.action, Action::Transfer { amount: Amount::ZERO, .. })
        && !details.ends_hold()
        && group.iter().any(has_hold)
}

/// Returns the rows for entries that were approved together: one row if they are the parts of one payment.
fn of_group(entries: &[&LostEntry], lost_at: Height) -> Vec<LostApproval> {
    let mut rows: Vec<_> = entries.iter().map(|lost| of_entry(lost, lost_at)).collect();
    let [LostEntry { entry: first_entry, details: first_details, .. }, _, ..] = entries else { return rows };
    let first = rows[0].clone();
    let is_part = |(index, (row, LostEntry { details, .. })): (usize, (&LostApproval, &&LostEntry))| {
        let is_payment = matches!(row.kind, ApprovalKind::Pay | ApprovalKind::PayOut) && !details.ends_hold();
        let is_same_request = match details.refund_of {
            // The parts of a refund have ids that are derived from the first (L16).
            Some(_) => (row.id, row.from()) == (refund_entry_id(first.id, index), first.from()),
            // The parts of a payment share their id, payee and reference (L15).
            None => (row.id, row.to(), &details.reference) == (first.id, first.to(), &first_details.reference),
        };
        is_payment && is_same_request && details.refund_of == first_details.refund_of
    };
    if rows.iter().zip(entries).enumerate().all(is_part) {
        let mut parts: Vec<_> = rows.iter().map(|row| row.parts[0]).collect();
        if first.details.is_refund() {
            // The last payer was refunded first.
            parts.reverse();
        }
        let empties_frozen = rows.iter().any(|row| row.kind == ApprovalKind::PayOut);
        let kind = if empties_frozen { ApprovalKind::PayOut } else { ApprovalKind::Pay };
        return vec![LostApproval { kind, parts, ..first }];
    }
    for row in &mut rows {
        row.group = Some(format!("{}:{}", first_entry.origin, first_entry.seq).into());
    }
    rows
}

fn of_entry(LostEntry { entry, details, time_ms }: &LostEntry, lost_at: Height) -> LostApproval {
    // The site computes a renewal or the date of a pack again, from the time of the row (G2, P12).
    let schedule = if details.has_derived_schedule() { None } else { details.schedule.as_deref() };
    let refill = schedule.and_then(Schedule::refill);
    let is_unneeded_by_charge =
        matches!(entry.operation.action, Action::Transfer { amount: Amount::ZERO, .. }) && details.ends_hold();
    let kind = match EntryKind::of(&entry.operation.action, Some(details)) {
        _ if is_unneeded_by_charge => ApprovalKind::Release,
        // `is_needed` has left out the sweeps.
        EntryKind::Transfer(_) if details.due.is_some() => ApprovalKind::Fill,
        EntryKind::Transfer(_) if details.replaces_payer() => ApprovalKind::PayOut,
        EntryKind::Transfer(_) => ApprovalKind::Pay,
        EntryKind::ScheduleChange(Schedule::Refill(_)) => ApprovalKind::Refill,
        EntryKind::ScheduleChange(Schedule::StopRefill) => ApprovalKind::StopRefill,
        EntryKind::ScheduleChange(_) => ApprovalKind::Expire,
        EntryKind::Claim | EntryKind::Release => ApprovalKind::Release,
        EntryKind::Hold => ApprovalKind::Hold,
        EntryKind::Opening => ApprovalKind::Open,
        EntryKind::Succession { .. } => ApprovalKind::Replace,
        EntryKind::StateChange(state) => ApprovalKind::Set(state),
    };
    let mut details =
        Details { together: 0, replaces: None, schedule: schedule.cloned().map(Box::new), ..details.clone() };
    // Earlier releases could store an invisible reference, which `paxbank run` rejects.
    details.reference.take_if(|text| check_visible(text).is_err());
    // A release cannot use the reference of a payment.
    details.reference.take_if(|_| is_unneeded_by_charge);
    if kind == ApprovalKind::Fill {
        details = Details { reference: details.reference, ..Details::default() };
    }
    if let Some(Schedule::Refill(refill)) = details.schedule.as_deref_mut() {
        refill.wanted_next_ms = Some(refill.next_ms).filter(|next_ms| next_ms > time_ms);
    }
    if matches!(kind, ApprovalKind::Pay | ApprovalKind::PayOut | ApprovalKind::Fill) {
        // With a reference, the row is paid once, also after its home has forgotten the id.
        details.reference.get_or_insert_with(|| format!("lost {}:{}", entry.origin, entry.seq).into());
    }
    let (from, to, amount) = entry.operation.triplet();
    let to = details.successor.take().map_or(to, |successor| *successor);
    let parts = vec![PaymentPart::new(from, to, refill.map_or(amount, |refill| refill.total))];
    LostApproval { kind, id: entry.operation.id, time_ms: *time_ms, parts, details, group: None, lost_at }
}

/// Moves each freeze and each closing behind the payments that it would stop. Other sites approved those before they
/// had its block.
fn postpone_restrictions(approvals: Vec<LostApproval>) -> Vec<LostApproval> {
    // The rows are visited from the last to the first. For each account, these maps have the index of the last row
    // before its next reopening in which it pays, and in which it is paid.
    let mut last_debit = BTreeMap::<AccountId, usize>::new();
    let mut last_credit = BTreeMap::new();
    let mut placed = Vec::with_capacity(approvals.len());
    // The current group, and the index of its last row. A row is never moved into a group.
    let mut end_of_group = (None, 0);
    for (index, approval) in approvals.into_iter().enumerate().rev() {
        if approval.group.is_none() || approval.group != end_of_group.0 {
            end_of_group = (approval.group.clone(), index);
        }

        let account = approval.from().whole();
        let mut behind = None;
        match approval.kind {
            ApprovalKind::Pay | ApprovalKind::Fill | ApprovalKind::Hold => {
                for part in &approval.parts {
                    // The hold of a frozen account can still be charged.
                    if !approval.details.ends_hold() {
                        last_debit.entry(part.from.whole()).or_insert(end_of_group.1);
                    }
                    last_credit.entry(part.to.whole()).or_insert(end_of_group.1);
                }
            }
            ApprovalKind::Set(AccountState::Frozen) | ApprovalKind::Replace => {
                behind = last_debit.get(&account).copied()
            }
            ApprovalKind::Set(AccountState::Closed) => {
                behind = last_debit.get(&account).max(last_credit.get(&account)).copied()
            }
            ApprovalKind::Set(AccountState::Open) => {
                last_debit.remove(&account);
                last_credit.remove(&account);
            }
            // The payee may have to refund a surplus.
            ApprovalKind::PayOut => _ = last_debit.entry(approval.to().whole()).or_insert(index),
            ApprovalKind::Release | ApprovalKind::Open | ApprovalKind::Supply => {}
            ApprovalKind::Expire | ApprovalKind::Refill | ApprovalKind::StopRefill => {}
        }

        // A moved row is sorted right after the row `behind`. Moved rows keep their order.
        let sort_key = (behind.unwrap_or(index), behind.is_some(), index);
        placed.push((sort_key, approval));
    }

    placed.sort_unstable_by_key(|(place, _)| *place);
    placed.into_iter().map(|(_, approval)| approval).collect()
}
