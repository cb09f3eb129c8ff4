//! Finds the rows of a table of lost approvals that an earlier run has made again, and those that are *overruled*:
//! making them now would undo a later change, such as a freeze.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::report::RowEnd;
use super::resumed::ResumedLines;
use crate::cli::CommandFailure;
use crate::client::{Client, Outcome, Receipt};
use crate::input::approvals::{ApprovalKind, LostApproval};
use crate::ledger::home::is_of_home;
use crate::ledger::{AccountState, Action, Approval, Details, DueMark, Schedule};
use crate::types::{AccountId, Amount, NodeId, TransferId, sum};

/// The id of a request, and its debit account or the account that it is about (R10).
type ApprovalKey = (TransferId, AccountId);

/// The facts about a table that the blocks since the loss show.
#[derive(Default)]
pub(super) struct SinceLoss {
    /// The entries of the rows that were made.
    made: BTreeMap<ApprovalKey, MadeEntry>,
    /// The rows that must not be made any more, with the reason.
    overruled: BTreeMap<ApprovalKey, &'static str>,
    /// The payments that a resumed run has made in place of rows, by the id of the row.
    resumed: BTreeMap<TransferId, Receipt>,
    /// The time of the last change of each end and each refill.
    scheduled_ms: BTreeMap<Scheduled, u64>,
    /// The refills that homes have made by themselves.
    refills: BTreeMap<AccountId, NewRefills>,
    /// The sum that a new refill has paid in place of a row `fill`, by the id of the row.
    refilled: BTreeMap<TransferId, Amount>,
}

/// The refills of one account since the loss.
struct NewRefills {
    first_amount: Amount,
    last_ms: u64,
}

struct MadeEntry {
    approval: Approval,
    amount: Amount,
}

/// The end or the refill of an account.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Scheduled {
    End(AccountId),
    Refill(AccountId),
}

impl Scheduled {
    fn changed_by(part: AccountId, details: &Details) -> Option<Self> {
        match details.schedule.as_deref()? {
            Schedule::End(_) => Some(Self::End(part.whole())),
            Schedule::Refill(_) | Schedule::StopRefill => Some(Self::Refill(part)),
            Schedule::NextRefill(_) | Schedule::Renewal(_) => None,
            Schedule::Packs | Schedule::Load(_) | Schedule::Unload(_) => None,
        }
    }
}

/// Returns the identity of each part of a row.
fn identities(row: &LostApproval) -> impl Iterator<Item = ApprovalKey> {
    row.parts.iter().map(|part| (row.id, part.from))
}

impl SinceLoss {
    /// Settles all logs, and searches the chain. Fails unless all sites of the rows take part.
    pub(super) async fn find(client: &Client, rows: &[LostApproval], within: Duration) -> Result<Self, CommandFailure> {
        let mut earlier = Self::default();
        let Some(lost_at) = rows.iter().map(|row| row.lost_at).min() else { return Ok(earlier) };

        // After this settlement, the chain has all that earlier runs have made at the sites of the rows.
        let settled = client.settle(None, within).await?;
        let (height, not_heard) = settled.told;
        check_sites(client, rows, &not_heard, within).await?;

        let wanted: BTreeSet<_> = rows.iter().flat_map(identities).collect();
        let mut resumed = ResumedLines::new(rows);
        let mut restricted_since = BTreeSet::new();
        let mut pages = client.chain(Some(settled.node), lost_at.next(), Some(height), within);
        while let Some(blocks) = pages.next().await? {
            for block in blocks {
                for (entry, time_ms, details) in block.entries() {
                    let (account, payee, amount) = entry.operation.triplet();
                    earlier
                        .scheduled_ms
                        .extend(details.and_then(|one| Scheduled::changed_by(account, one)).zip(time_ms));

                    let identity = (entry.operation.id, account);
                    let approval = Approval { origin: entry.origin, seq: entry.seq, height: Some(block.height()) };
                    match entry.operation.action {
                        _ if wanted.contains(&identity) => {
                            earlier.made.insert(identity, MadeEntry { approval, amount });
                        }
                        _ if details.is_some_and(|one| one.due == Some(DueMark::Refill)) && is_of_home(&entry) => {
                            let first = NewRefills { first_amount: amount, last_ms: 0 };
                            earlier.refills.entry(payee).or_insert(first).last_ms = time_ms.unwrap_or_default();
                        }
                        Action::Transfer { .. } => resumed.record(&entry.operation, details, approval),
                        Action::Set { account, state: AccountState::Open } => {
                            restricted_since.remove(&account);
                        }
                        Action::Set { account, .. } if !is_of_home(&entry) => {
                            restricted_since.insert(account);
                        }
                        _ => {}
                    }
                }
            }
        }

        earlier.resumed = resumed.into_receipts();
        earlier.find_overruled(rows, &restricted_since);
        earlier.find_refilled(rows);
        Ok(earlier)
    }

    /// Matches the first row `fill` of each account with its first new refill. Both have paid the same gap.
    fn find_refilled(&mut self, rows: &[LostApproval]) {
        let mut seen = BTreeSet::new();
        for row in rows.iter().filter(|row| row.kind == ApprovalKind::Fill && seen.insert(row.to())) {
            self.refilled.extend(self.refills.get(&row.to()).map(|refills| (row.id, refills.first_amount)));
        }
    }

    /// Returns the sum that a new refill has paid in place of a row.
    pub(super) fn refilled_for(&self, row: &LostApproval) -> Amount {
        self.refilled.get(&row.id).copied().unwrap_or_default()
    }

    /// Returns the time of the last refill that the home of an account has made since the loss.
    pub(super) fn last_refill_ms(&self, account: AccountId) -> Option<u64> {
        self.refills.get(&account).map(|refills| refills.last_ms)
    }

    /// Records the rows that are overruled. `restricted_since` has the accounts that somebody has frozen or closed
    /// after the loss.
    fn find_overruled(&mut self, rows: &[LostApproval], restricted_since: &BTreeSet<AccountId>) {
        let mut with_later_state = BTreeSet::new();
        let mut ended_holds = BTreeSet::new();

        // The rows are visited from the last to the first, because a later row overrules an earlier one.
        for row in rows.iter().rev() {
            let account = row.from();
            let is_made = self.approval_of(row).is_some();
            let changed_ms = Scheduled::changed_by(account, &row.details).and_then(|one| self.scheduled_ms.get(&one));
            let why = match row.kind {
                ApprovalKind::Set(_) | ApprovalKind::Replace if is_made => {
                    with_later_state.insert(account);
                    continue;
                }
                _ if is_made => {
                    ended_holds.extend(row.details.from_hold.map(|hold| (account, hold)));
                    continue;
                }
                ApprovalKind::Set(_) | ApprovalKind::Replace if with_later_state.contains(&account) => {
                    "a later row has set the state"
                }
                ApprovalKind::Set(AccountState::Open) if restricted_since.contains(&account) => {
                    "the account was frozen or closed after the loss, and stays so"
                }
                ApprovalKind::Expire | ApprovalKind::Refill | ApprovalKind::StopRefill
                    if changed_ms.is_some_and(|changed_ms| *changed_ms > row.time_ms) =>
                {
                    "a later change has replaced it"
                }
                ApprovalKind::Hold if ended_holds.contains(&(account, row.id)) => "a later row has ended the hold",
                _ => continue,
            };
            self.overruled.insert((row.id, account), why);
        }
    }

    /// Returns the first entry of a row that was made. A payment with a corrected amount has none, and conflicts.
    fn approval_of(&self, row: &LostApproval) -> Option<Approval> {
        let entries = || identities(row).filter_map(|identity| self.made.get(&identity));
        // The further entries of a refund have other ids.
        let is_comparable = row.kind == ApprovalKind::Pay && !row.details.is_refund();
        if is_comparable && sum(entries().map(|entry| entry.amount)) != row.amount() {
            return None;
        }
        entries().map(|entry| entry.approval).min_by_key(|approval| approval.seq)
    }

    /// Returns the results of a step, which is one row or the rows of a group, if it need not be sent.
    pub(super) fn ends_of(&self, step: &[LostApproval]) -> Option<Vec<RowEnd>> {
        let end = |row: &LostApproval| {
            // A pay-out may have been interrupted between its two payments. Their references keep them from repeating.
            if row.kind != ApprovalKind::PayOut
                && let Some(approval) = self.approval_of(row)
            {
                let receipt = Receipt::new(Outcome::Approved(approval), Some(row.id));
                return Some(RowEnd::Answered(row.id, receipt.into()));
            }
            if let Some(receipt) = self.resumed.get(&row.id) {
                return Some(RowEnd::Answered(receipt.id.unwrap_or(row.id), receipt.clone().into()));
            }
            if step.len() == 1
                && let Some(why) = self.overruled.get(&(row.id, row.from()))
            {
                return Some(RowEnd::Needless(why));
            }
            None
        };

        let ends: Vec<_> = step.iter().map(end).collect();
        let without_entry = || RowEnd::Needless("its group was made without it");
        if ends.iter().all(Option::is_none) {
            return None;
        }
        Some(ends.into_iter().map(|end| end.unwrap_or_else(without_entry)).collect())
    }
}

/// Fails if a site that decides a row is no node of the bank, or may have made that row in an unsettled entry.
async fn check_sites(
    client: &Client,
    rows: &[LostApproval],
    not_heard: &BTreeSet<NodeId>,
    within: Duration,
) -> Result<(), CommandFailure> {
    let nodes = client.nodes(within).await?;
    let heirs = client.heirs();
    for account in rows.iter().filter(|row| row.kind != ApprovalKind::Supply).map(LostApproval::from) {
        let site = heirs.get(&account.home()).copied().unwrap_or(account.home());
        if !nodes.contains_key(&site) {
            let advice = "add it, or delete its rows; nothing was sent";
            return Err(CommandFailure::usage(format!(
                "this bank has no node {site}, which decides about {account}: {advice}"
            )));
        }
        if not_heard.contains(&site) {
            let message = format!(
                "{site} decides about {account}, and takes no part in settlements: bring it back, or remove it; nothing was sent"
            );
            return Err(CommandFailure { code: "not_ready", status: 3, message });
        }
    }
    Ok(())
}
