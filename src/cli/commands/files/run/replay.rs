//! Makes the rows of a table of lost approvals again, one after the other. `paxbank members lost` writes such a table
//! from a store whose last approvals the bank lacks.
//!
//! Each row keeps its id and its time (R19), so a later run finds it in the chain. A *step* is one row, or the rows
//! of a group.

mod earlier;
mod missed;
mod report;
mod resumed;
mod revived;
mod sending;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::time::Duration;

use self::earlier::SinceLoss;
use self::missed::RepeatedSales;
use self::report::{ReplayReport, RowEnd};
use self::revived::RevivedCards;
use super::RunFile;
use super::earlier::serving_site;
use crate::cli::{CommandFailure, Finished, Output, remark};
use crate::client::{Client, HoldState, rest_id};
use crate::input::approvals::{self, ApprovalKind, LostApproval};
use crate::input::table::TableOptions;
use crate::ledger::entry::EXPIRY_ID;
use crate::ledger::split::refund_entry_id;
use crate::types::mask::mask_cards;
use crate::types::{AccountId, AccountList, Amount, TransferId};

/// The time for which a hold is made although its end has passed, if a later row ends it.
const BRIEF_HOLD_MS: u64 = 3_600_000;

/// A row as it is sent.
#[derive(Clone)]
struct ReplayRow {
    approval: LostApproval,
    /// The payers of a payment or of its refund, if the home is to divide the amount among them.
    divided_among: Option<AccountList>,
}

struct TableReplay<'a> {
    client: &'a Client,
    within: Duration,
    rows: &'a [LostApproval],
    earlier: SinceLoss,
    /// The ids under which clients have paid the references of rows again since the loss, by the id and the payee of
    /// the row. Its refunds and charges concern that payment.
    paid_again: BTreeMap<(TransferId, AccountId), TransferId>,
    /// The holds that a row charges or releases.
    ending_holds: BTreeSet<TransferId>,
    /// The holds that would have continued a hold whose charge was refused. That hold may have been charged since, for
    /// the whole job, so their charges must not be paid in another way (L19).
    blocked_holds: BTreeSet<TransferId>,
}

impl RunFile {
    /// Runs a table of lost approvals. Error messages call it `shown`.
    pub(super) async fn replay(
        &self,
        client: &Client,
        input: impl Read,
        options: &TableOptions,
        shown: &str,
        output: Output,
    ) -> Result<Finished, CommandFailure> {
        // All flags are named, so that none is ignored by mistake. The order of the rows allows no window.
        let Self {
            together,
            home,
            dry_run,
            history,
            flags,
            table,
            deadline,
            file: _,
            window: _,
            distinct_spellings: _,
            yes: _,
            nodes: _,
        } = self;
        if *together || home.is_some() || history.is_some() || !flags.is_empty() || table.names_columns() {
            return Err(CommandFailure::usage(format!(
                "{shown} lists lost approvals, which are repeated unchanged. Omit the flags for lines and columns."
            )));
        }

        let lost = approvals::read(input, options).map_err(|what| CommandFailure::usage(format!("{shown}, {what}")))?;
        for warning in &lost.warnings {
            remark(warning);
        }
        self.consent(output).confirm_reading(&lost.doubts)?;
        if *dry_run {
            return Ok(report::preview(&lost.approvals, &lost.skipped).into());
        }

        let within = deadline.deadline;
        let mut report = ReplayReport::new(output);
        let warnings = make_all(client, &lost.approvals, within, |approval, end| report.record(approval, end)).await?;
        for warning in warnings {
            remark(warning);
        }

        // Only a block takes a freeze to the other sites.
        if let Err(error) = client.settle(None, within).await {
            remark(format_args!("the approved rows are not settled yet: {error}"));
        }
        Ok(report.finish())
    }
}

/// Makes lost approvals again, and has them settled. Returns a line for each one that the bank still lacks.
pub(in crate::cli) async fn repeat_approvals(
    client: &Client,
    approvals: &[LostApproval],
    within: Duration,
) -> Result<Vec<String>, CommandFailure> {
    let mut missing = Vec::new();
    let warnings = make_all(client, approvals, within, |approval, end| missing.extend(end.complaint(approval))).await?;
    for warning in &warnings {
        tracing::warn!("{}", mask_cards(warning));
    }
    client.settle(None, within).await?;
    Ok(missing)
}

/// Makes all rows. Returns warnings about the refills and the sweeps that have missed some of them.
async fn make_all(
    client: &Client,
    approvals: &[LostApproval],
    within: Duration,
    mut record: impl FnMut(&LostApproval, &RowEnd),
) -> Result<Vec<String>, CommandFailure> {
    let approvals: &[_] = &approvals.iter().cloned().map(with_usable_id).collect::<Vec<_>>();
    let earlier = SinceLoss::find(client, approvals, within).await?;
    let ending_holds = approvals.iter().filter_map(|approval| approval.details.from_hold).collect();
    let mut replay = TableReplay {
        client,
        within,
        rows: approvals,
        earlier,
        paid_again: BTreeMap::new(),
        ending_holds,
        blocked_holds: BTreeSet::new(),
    };
    let mut is_stuck = false;
    let mut sales = RepeatedSales::default();
    let mut revived = RevivedCards::new(client.expiry_rules(within).await?);

    for step in approvals.chunk_by(|one, next| one.group.is_some() && one.group == next.group) {
        // Later rows may need the money or the state of an undecided one.
        let ends = if is_stuck { step.iter().map(|_| RowEnd::HeldBack).collect() } else { replay.make(step).await };
        for (approval, mut end) in step.iter().zip(ends) {
            is_stuck |= end.is_undecided();
            if let Some(other) = end.approved_id().filter(|id| *id != approval.id) {
                replay.paid_again.insert((approval.id, approval.to()), other);
            }
            if (end.is_refused() || end.is_conflict()) && (is_rest(approval, step) || replay.is_blocked(step)) {
                replay.blocked_holds.extend(approval.details.begins_hold().then_some(approval.id));
            }
            sales.record(approval, &end, &replay.earlier);
            revived.add_sweeps(client, approval, &mut end).await;
            record(approval, &end);
        }
    }

    let mut warnings = sales.warnings(client, &replay.earlier, within).await;
    warnings.extend(revived.into_warnings());
    Ok(warnings)
}

/// Gives a usable id to a row that releases a hold at its end time. Homes make all such releases under one id, which no
/// client may use (L4).
fn with_usable_id(mut row: LostApproval) -> LostApproval {
    if row.id == EXPIRY_ID.into()
        && let Some(hold) = row.details.from_hold
    {
        row.id = refund_entry_id(hold, 1);
    }
    row
}

/// Returns the account that got the payment which a row refunds (C6).
fn seller_of(refund: &LostApproval) -> AccountId {
    refund.details.paid_to.as_deref().copied().unwrap_or(refund.from())
}

/// Returns true if a row holds the rest of a charge of its group (L19).
fn is_rest(row: &LostApproval, group: &[LostApproval]) -> bool {
    row.kind == ApprovalKind::Hold && group.iter().any(|charge| rest_id(charge.id) == row.id)
}

impl TableReplay<'_> {
    /// Makes a step, and returns the result of each of its rows.
    async fn make(&self, step: &[LostApproval]) -> Vec<RowEnd> {
        if let Some(ends) = self.earlier.ends_of(step) {
            return ends;
        }
        let mut rows: Vec<_> = step.iter().map(|approval| self.prepare(approval)).collect();
        let mut ends = self.send(&rows).await;
        // The site may lack the block with an opening, a reopening or the money of an earlier row.
        if ends.iter().any(RowEnd::is_refused) && self.settle_at(step[0].from()).await {
            ends = self.send(&rows).await;
        }
        if ends.iter().any(|end| end.is_refused() || end.is_conflict()) && self.adapt(step, &mut rows).await {
            ends = self.send(&rows).await;
        }
        ends
    }

    async fn settle_at(&self, account: AccountId) -> bool {
        self.client.settle(Some(serving_site(self.client, account.home())), self.within).await.is_ok()
    }

    /// Returns a row as it is sent first, or `None` for a hold whose time is over.
    fn prepare(&self, lost: &LostApproval) -> Option<ReplayRow> {
        let mut approval = lost.clone();
        let details = &mut approval.details;
        let in_bank = |id, payee| self.paid_again.get(&(id, payee)).copied().unwrap_or(id);
        details.refund_of = details.refund_of.map(|payment| in_bank(payment, seller_of(lost)));
        details.from_hold = details.from_hold.map(|hold| in_bank(hold, lost.to()));
        if let Some(until_ms) = &mut details.until_ms {
            // Only the charge of a hold takes money from an account that a row has frozen in between.
            if self.ending_holds.contains(&lost.id) {
                *until_ms = (*until_ms).max(self.client.now_ms() + BRIEF_HOLD_MS);
            } else if *until_ms <= self.client.now_ms() {
                return None;
            }
        }
        Some(ReplayRow { approval, divided_among: None })
    }

    /// Returns the payment of the table that a row refunds.
    fn refunded_payment(&self, refund: &LostApproval) -> Option<&LostApproval> {
        let id = refund.details.refund_of?;
        let payments = self.rows.iter().filter(|payment| payment.id == id && payment.to() == seller_of(refund));
        // Several accounts may have used the id. The refund may also go to an account that has replaced the payer.
        payments.max_by_key(|payment| payment.parts.iter().any(|part| part.from.whole() == refund.to().whole()))
    }

    /// Adapts the rows of a step that has failed to what has happened since the loss. Returns true if any is changed.
    async fn adapt(&self, step: &[LostApproval], rows: &mut [Option<ReplayRow>]) -> bool {
        if self.is_blocked(step) && step.iter().any(|lost| lost.kind != ApprovalKind::Release) {
            return false;
        }

        // A charge of one payer has ended the hold for the others, too.
        let mut states = Vec::new();
        let mut charged_holds = BTreeSet::new();
        for row in rows.iter() {
            let state = match row.as_ref().and_then(|row| Some((row.approval.details.from_hold?, row.approval.from())))
            {
                Some((hold, payer)) => self.state_of_hold(hold, payer).await.map(|state| (hold, state)),
                None => None,
            };
            if let Some((hold, HoldState::Charged { .. })) = state {
                charged_holds.insert(hold);
            }
            states.push(state);
        }

        let mut is_changed = false;
        let mut has_ended_unpaid = false;
        for ((lost, slot), state) in step.iter().zip(rows).zip(states) {
            let Some(row) = slot else { continue };
            match (lost.kind, state) {
                (ApprovalKind::Release, Some((_, HoldState::Ended | HoldState::Charged { .. }))) => *slot = None,
                // The sale stands. If the hold was charged since, the payee has repeated that sale already.
                (ApprovalKind::Pay, Some((hold, HoldState::Ended))) if !charged_holds.contains(&hold) => {
                    row.approval.details.from_hold = None;
                    has_ended_unpaid = true;
                }
                _ if has_ended_unpaid && is_rest(lost, step) => *slot = None,
                // The payers may have other balances now.
                _ if step.len() == 1 && !lost.details.ends_hold() => {
                    row.divided_among = self.payers_of(lost);
                    is_changed |= row.divided_among.is_some();
                    continue;
                }
                _ => continue,
            }
            is_changed = true;
        }
        is_changed
    }

    /// Returns true if a row of a step ends one of the blocked holds.
    fn is_blocked(&self, step: &[LostApproval]) -> bool {
        step.iter().filter_map(|row| row.details.from_hold).any(|hold| self.blocked_holds.contains(&hold))
    }

    /// Returns the payers of a payment, or of the payment that a row refunds, if there are several.
    fn payers_of(&self, row: &LostApproval) -> Option<AccountList> {
        let payers: Vec<_> = match self.refunded_payment(row) {
            Some(payment) => payment.parts.iter().map(|part| part.from.whole()).collect(),
            None if row.details.is_refund() => row.parts.iter().map(|part| part.to).collect(),
            None => row.parts.iter().map(|part| part.from).collect(),
        };
        let is_list = payers.len() > 1 && row.kind == ApprovalKind::Pay && row.amount() > Amount::ZERO;
        if is_list { AccountList::new(payers).ok() } else { None }
    }

    /// Returns the state of a hold, or `None` if its site does not tell. A hold that was never made counts as ended.
    async fn state_of_hold(&self, id: TransferId, payer: AccountId) -> Option<HoldState> {
        let findings = self.client.find_at(id, payer, self.within).await.ok()?;
        match findings.of(payer) {
            Some(hold) => self.client.state_of_hold(hold, self.within).await,
            None => (findings.lost_stores().count() == findings.not_heard.len()).then_some(HoldState::Ended),
        }
    }
}
