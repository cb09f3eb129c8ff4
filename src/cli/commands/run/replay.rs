//! Makes the rows of a table of lost approvals again, one after the other.
//!
//! The lost ids have expired (R16), so each row gets a new one. Its last 80 bits are a hash of the row, the *key*, by
//! which a later run finds the entry in the chain. A *step* is one row, or the rows of a group.

mod earlier;
mod report;
mod sending;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::time::Duration;

use self::earlier::SinceLoss;
use self::report::{ReplayReport, RowEnd};
use super::RunFile;
use super::ids::{bits, key_in};
use crate::cli::files::approvals::{self, ApprovalKind, LostApproval};
use crate::cli::files::table::TableOptions;
use crate::cli::{Failure, Finished, Output, remark};
use crate::client::{Client, HoldState};
use crate::ledger::PaymentPart;
use crate::types::{AccountId, AccountList, Amount, Hasher, TransferId};
use crate::wire::wall_clock_ms;

/// The time for which a hold is made although its end has passed, if a later row ends it.
const BRIEF_HOLD_MS: u64 = 3_600_000;

/// A row, with the ids that its payment or its hold has now.
#[derive(Clone)]
struct ReplayRow {
    approval: LostApproval,
    key: u128,
    /// The payers of a payment or of its refund, if the home is to divide the amount among them.
    divided_among: Option<AccountList>,
}

/// A payment or a hold of the table that the bank has again.
struct Repeated {
    id: TransferId,
    parts: Vec<PaymentPart>,
}

struct TableReplay<'a> {
    client: &'a Client,
    within: Duration,
    earlier: SinceLoss,
    by_lost_id: BTreeMap<TransferId, Vec<Repeated>>,
    /// The holds that a row charges or releases.
    ending_holds: BTreeSet<TransferId>,
}

impl RunFile {
    /// Runs a table of lost approvals. Error messages call it `shown`.
    pub(super) async fn replay(
        &self,
        client: &Client,
        (input, shown): (impl Read, &str),
        output: Output,
    ) -> Result<Finished, Failure> {
        // All flags are named, so that none is ignored by mistake. The order of the rows allows no window.
        let Self { together, dry_run, history, flags, table, deadline, file: _, window: _, run_id: _, nodes: _ } = self;
        if *together || history.is_some() || !flags.is_empty() || *table != TableOptions::default() {
            return Err(Failure::usage(format!(
                "{shown} lists lost approvals, which are made as they were; leave out the flags for lines and columns"
            )));
        }
        let approvals = approvals::read(input).map_err(|what| Failure::usage(format!("{shown}, {what}")))?;
        if *dry_run {
            return Ok(report::preview(&approvals).into());
        }
        let (within, mut report) = (deadline.deadline, ReplayReport::new(output));
        make_all(client, &approvals, within, |approval, end| report.record(approval, end)).await?;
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
) -> Result<Vec<String>, Failure> {
    let mut missing = Vec::new();
    make_all(client, approvals, within, |approval, end| missing.extend(end.complaint(approval))).await?;
    client.settle(None, within).await?;
    Ok(missing)
}

async fn make_all(
    client: &Client,
    approvals: &[LostApproval],
    within: Duration,
    mut record: impl FnMut(&LostApproval, &RowEnd),
) -> Result<(), Failure> {
    let earlier = SinceLoss::find(client, approvals, within).await?;
    let ending_holds = approvals.iter().filter_map(|approval| approval.details.from_hold).collect();
    let mut replay = TableReplay { client, within, earlier, by_lost_id: BTreeMap::new(), ending_holds };
    let mut is_stuck = false;
    for step in approvals.chunk_by(|one, next| one.group.is_some() && one.group == next.group) {
        // Later rows may need the money or the state of an undecided one.
        let ends = if is_stuck { step.iter().map(|_| RowEnd::HeldBack).collect() } else { replay.make(step).await };
        for (approval, end) in step.iter().zip(ends) {
            is_stuck |= end.is_undecided();
            replay.remember(approval, &end);
            record(approval, &end);
        }
    }
    Ok(())
}

/// Returns the key of a row. A payment whose amount was corrected gets another one, and its reference then conflicts.
fn key_of(approval: &LostApproval) -> u128 {
    let mut hasher = Hasher::new("paxbank lost 1");
    approval.from().hash_into(hasher.text(approval.kind.name()).bytes(&approval.id.to_bytes()));
    // All releases at the end time of a hold have the same id (L4).
    hasher.bytes(&approval.details.from_hold.unwrap_or(approval.id).to_bytes());
    if approval.kind == ApprovalKind::Pay {
        approval.to().hash_into(hasher.number(approval.amount().units()));
    }
    key_in(bits(hasher.finish()).into()).into()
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
        let home = self.client.heirs().get(&account.home()).copied().unwrap_or(account.home());
        self.client.settle(Some(home), self.within).await.is_ok()
    }

    /// Replaces the lost ids in a row. Returns `None` for a hold whose time is over.
    fn prepare(&self, lost: &LostApproval) -> Option<ReplayRow> {
        let mut approval = lost.clone();
        let details = &mut approval.details;
        details.refund_of = self.refunded_payment(lost).map(|payment| payment.id).or(details.refund_of);
        let hold = details.from_hold.and_then(|id| self.repeated(id).find(|hold| hold.parts[0].from == lost.from()));
        details.from_hold = hold.map(|hold| hold.id).or(details.from_hold);
        if let Some(until_ms) = &mut details.until_ms {
            // Only the charge of a hold takes money from an account that a row has frozen in between.
            if self.ending_holds.contains(&lost.id) {
                *until_ms = (*until_ms).max(wall_clock_ms() + BRIEF_HOLD_MS);
            } else if *until_ms <= wall_clock_ms() {
                return None;
            }
        }
        Some(ReplayRow { approval, key: key_of(lost), divided_among: None })
    }

    fn repeated(&self, lost: TransferId) -> impl Iterator<Item = &Repeated> {
        self.by_lost_id.get(&lost).into_iter().flatten()
    }

    /// Returns the payment of the table that a row refunds.
    fn refunded_payment(&self, refund: &LostApproval) -> Option<&Repeated> {
        let seller = refund.details.paid_to.as_deref().copied().unwrap_or(refund.from());
        let payments = self.repeated(refund.details.refund_of?).filter(|payment| payment.parts[0].to == seller);
        // Several accounts may have used the id. The refund may also go to an account that has replaced the payer.
        payments.max_by_key(|payment| payment.parts.iter().any(|part| part.from.whole() == refund.to().whole()))
    }

    fn remember(&mut self, approval: &LostApproval, end: &RowEnd) {
        if let Some(id) = end.approved_id() {
            self.by_lost_id.entry(approval.id).or_default().push(Repeated { id, parts: approval.parts.clone() });
        }
    }

    /// Adapts the rows of a step that has failed to what has happened since the loss. Returns true if any is changed.
    async fn adapt(&self, step: &[LostApproval], rows: &mut [Option<ReplayRow>]) -> bool {
        let mut is_changed = false;
        for (lost, slot) in step.iter().zip(rows) {
            let Some(row) = slot else { continue };
            let Some(hold) = row.approval.details.from_hold else {
                // The payers may have other balances now.
                row.divided_among = self.payers_of(lost).filter(|_| step.len() == 1);
                is_changed |= row.divided_among.is_some();
                continue;
            };
            match (lost.kind, self.state_of_hold(hold, lost.from()).await) {
                (ApprovalKind::Release, Some(HoldState::Ended | HoldState::Charged { .. })) => *slot = None,
                // The sale stands. If the hold was charged since, the payee has repeated that sale already.
                (ApprovalKind::Pay, Some(HoldState::Ended)) => row.approval.details.from_hold = None,
                _ => continue,
            }
            is_changed = true;
        }
        is_changed
    }

    /// Returns the payers of a payment, or of the payment that a row refunds, if there are several.
    fn payers_of(&self, row: &LostApproval) -> Option<AccountList> {
        let payers: Vec<_> = match self.refunded_payment(row) {
            Some(payment) => payment.parts.iter().map(|part| part.from.whole()).collect(),
            None if row.details.refund_of.is_some() => row.parts.iter().map(|part| part.to).collect(),
            None => row.parts.iter().map(|part| part.from).collect(),
        };
        let is_list = payers.len() > 1 && row.kind == ApprovalKind::Pay && row.amount() > Amount::ZERO;
        AccountList::new(payers).ok().filter(|_| is_list)
    }

    /// Returns the state of a hold, or `None` if its site does not tell. A hold that was never made counts as ended.
    async fn state_of_hold(&self, id: TransferId, payer: AccountId) -> Option<HoldState> {
        let findings = self.client.find_at(id, payer, self.within).await.ok()?;
        match findings.of(payer) {
            Some(hold) => self.client.state_of_hold(hold, self.within).await,
            None => findings.not_heard.is_empty().then_some(HoldState::Ended),
        }
    }
}
