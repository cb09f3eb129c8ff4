//! Follows the chain to find out which losses of an old store the bank still lacks, without repeating any (B10).
//!
//! A row is *made up for* by its replay, and also by an entry after which `paxbank run` would skip it. So no row is
//! left once an operator has replayed the table without a refusal.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::changes::LostChange;
use crate::client::{Client, ClientError};
use crate::input::approvals::{ApprovalKind, LostApproval};
use crate::ledger::entry::EXPIRY_ID;
use crate::ledger::home::is_of_home;
use crate::ledger::{Action, Block, Change, Details, Entry, Schedule};
use crate::types::{AccountId, Height, NodeId, TransferId, UnitWord, nodes_text};

/// The largest number of changes that a summary names.
const NAMED_MAX: usize = 3;

/// A property of an entry by which it makes up for a row. Accounts are whole accounts.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    Id(TransferId, AccountId),
    Reference(Box<str>, AccountId),
    Opening(AccountId),
    EndOfHold(TransferId),
    /// The remaining kinds count only if the entry is not older than the row.
    State(AccountId),
    ExpiryDate(AccountId),
    Refill(AccountId),
}

/// The rows and changes of an old store that the bank lacks.
pub(in crate::cli) struct MissingLosses {
    /// The rows by their original position.
    rows: BTreeMap<usize, LostApproval>,
    by_match: BTreeMap<Match, Vec<usize>>,
    /// The changes that no block has replaced since the loss.
    changes: Vec<LostChange>,
    /// The `changes` whose effect the bank lacks. `None` if that has to be looked up.
    missing_changes: Option<Vec<LostChange>>,
    /// The first block that has not been read.
    unread: Height,
}

impl MissingLosses {
    /// Begins with all losses of a store that the block `lost_at` has ended.
    pub(super) fn new(rows: Vec<LostApproval>, changes: &[Change], lost_at: Height) -> Self {
        let lost_holds: BTreeSet<_> =
            rows.iter().filter(|row| row.kind == ApprovalKind::Hold).map(|row| row.id).collect();
        let needs_operator = |row: &LostApproval| match row.kind {
            // Homes refill accounts and end overdue holds by themselves.
            ApprovalKind::Fill => false,
            ApprovalKind::Release if row.id == EXPIRY_ID.into() => false,
            ApprovalKind::Release => !row.details.from_hold.is_some_and(|hold| lost_holds.contains(&hold)),
            _ => true,
        };
        let rows: BTreeMap<_, _> = rows.into_iter().filter(needs_operator).enumerate().collect();

        let mut by_match = BTreeMap::<_, Vec<_>>::new();
        for (index, row) in &rows {
            for key in matches_of_row(row) {
                by_match.entry(key).or_default().push(*index);
            }
        }
        Self { rows, by_match, changes: LostChange::latest(changes), missing_changes: None, unread: lost_at.next() }
    }

    /// Reads the new blocks, and forgets the losses that they make up for.
    pub(in crate::cli) async fn update(&mut self, client: &Client, within: Duration) -> Result<(), ClientError> {
        if self.rows.is_empty() && self.changes.is_empty() {
            return Ok(());
        }

        let mut pages = client.chain(None, self.unread, None, within);
        while let Some(blocks) = pages.next().await? {
            for block in blocks {
                self.apply(&block);
            }
        }
        let now_ms = client.now_ms();
        self.rows.retain(|_, row| row.kind != ApprovalKind::Hold || row.details.until_ms > Some(now_ms));

        if self.missing_changes.is_none() {
            self.missing_changes = Some(LostChange::still_missing(&self.changes, client, within).await?);
        }
        Ok(())
    }

    fn apply(&mut self, block: &Block) {
        self.unread = block.height().next();

        if let Some(Change::Supply(supply)) = block.change() {
            // A row of new money names the new total, which may have been reached through another account.
            let is_reached =
                |row: &LostApproval| UnitWord::of(row.to()) == UnitWord::of(supply.to) && row.amount() <= supply.after;
            self.rows.retain(|_, row| row.kind != ApprovalKind::Supply || !is_reached(row));
        }
        if let Some(later) = block.change().and_then(LostChange::of) {
            self.changes.retain(|change| !change.is_replaced_by(&later));
            self.missing_changes = None;
        }

        for (entry, time_ms, details) in block.entries() {
            for key in matches_of_entry(&entry, details) {
                let needs_later_time = matches!(key, Match::State(_) | Match::ExpiryDate(_) | Match::Refill(_));
                let is_made_up = |row: &LostApproval| !needs_later_time || time_ms >= Some(row.time_ms);
                let Some(indexes) = self.by_match.get_mut(&key) else { continue };
                indexes.retain(|index| {
                    if self.rows.get(index).is_some_and(is_made_up) {
                        self.rows.remove(index);
                    }
                    self.rows.contains_key(index)
                });
            }
        }
    }

    /// Returns the changes that were missing at the last update.
    pub(super) fn changes(&self) -> &[LostChange] {
        self.missing_changes.as_deref().unwrap_or(&self.changes)
    }

    /// Describes what was missing at the last update, if anything.
    pub(in crate::cli) fn summary(&self) -> Option<String> {
        let mut parts = Vec::new();
        if !self.rows.is_empty() {
            let sites: BTreeSet<NodeId> = self.rows.values().map(|row| row.from().home()).collect();
            let sites = if sites.len() > NAMED_MAX { format!("{} sites", sites.len()) } else { nodes_text(&sites) };
            let noun = if self.rows.len() == 1 { "approval" } else { "approvals" };
            parts.push(format!("{} {noun} of {sites}", self.rows.len()));
        }

        let changes = self.changes();
        parts.extend(changes.iter().take(NAMED_MAX).map(LostChange::text));
        if changes.len() > NAMED_MAX {
            parts.push("further changes".to_owned());
        }
        (!parts.is_empty()).then(|| parts.join(", "))
    }
}

fn matches_of_row(row: &LostApproval) -> Vec<Match> {
    let account = row.from().whole();
    let mut matches: Vec<_> = row.parts.iter().map(|part| Match::Id(row.id, part.from.whole())).collect();
    matches.extend(match row.kind {
        ApprovalKind::Pay | ApprovalKind::PayOut => {
            row.details.reference.clone().map(|reference| Match::Reference(reference, account))
        }
        ApprovalKind::Open => Some(Match::Opening(account)),
        ApprovalKind::Hold => Some(Match::EndOfHold(row.id)),
        ApprovalKind::Release => row.details.from_hold.map(Match::EndOfHold),
        ApprovalKind::Set(_) | ApprovalKind::Replace => Some(Match::State(account)),
        ApprovalKind::Expire => Some(Match::ExpiryDate(account)),
        ApprovalKind::Refill | ApprovalKind::StopRefill => Some(Match::Refill(account)),
        ApprovalKind::Fill | ApprovalKind::Supply => None,
    });
    matches
}

fn matches_of_entry(entry: &Entry, details: Option<&Details>) -> Vec<Match> {
    let account = entry.operation.triplet().0.whole();
    let mut matches = vec![Match::Id(entry.operation.id, account)];
    matches.extend(match entry.operation.action {
        Action::Open { .. } => Some(Match::Opening(account)),
        Action::Set { .. } if !is_of_home(entry) => Some(Match::State(account)),
        _ => None,
    });

    let Some(details) = details else { return matches };
    matches.extend(details.reference.clone().map(|reference| Match::Reference(reference, account)));
    matches.extend(details.from_hold.map(Match::EndOfHold));
    matches.extend(match details.schedule.as_deref() {
        Some(Schedule::End(_)) => Some(Match::ExpiryDate(account)),
        Some(Schedule::Refill(_) | Schedule::StopRefill) => Some(Match::Refill(account)),
        _ => None,
    });
    matches
}
