//! `paxbank run --together`: makes all payments of a file, or none.
//!
//! The lines are one slice, which `slice.rs` sends and resumes like any other.

use std::collections::BTreeSet;
use std::time::Duration;

use super::book::CallTimes;
use super::end::{End, Reply, has_expired};
use super::forgotten::{AccountsWithoutValidId, Next};
use super::lines::{TransferLine, TransferLines};
use super::past::SearchError;
use super::sender::ResultSink;
use super::slice::{Homes, Slice};
use crate::cli::CommandFailure;
use crate::client::{CheckedLeg, Client, Delivery, OrderError, Receipt};
use crate::input::triplets::Triplet;
use crate::ledger::Wait;
use crate::ledger::extras::TOGETHER_MAX;
use crate::types::text::followed_by;
use crate::types::text::printable;
use crate::types::{AccountId, TransferId};
use crate::wire::client::ReferOptions;

/// Replaces the site's advice to use a new id, which would pay the original lines again.
const CHANGED_GROUP: &str = "this run has already sent its group with other lines, which may be paid. Restore those \
                             lines to see their result, and pay only the new ones in a file of their own";

/// Returns all lines, or fails if they cannot be paid together.
pub(super) async fn all(
    client: &Client,
    lines: &mut TransferLines,
    within: Duration,
) -> Result<Vec<TransferLine>, CommandFailure> {
    let read = lines.take(TOGETHER_MAX + 1).collect::<Result<Vec<TransferLine>, _>>();
    let mut lines = read.map_err(|error| CommandFailure::usage(format!("the lines cannot be read back: {error}")))?;
    if lines.len() > TOGETHER_MAX {
        let message = format!("--together allows at most {TOGETHER_MAX} lines. Nothing was sent.");
        return Err(CommandFailure::usage(message));
    }
    if let Some(till) = client.till(within).await? {
        fund_later_lines(&mut lines, |payee| till.is_customer(payee));
    }
    // The check ignores ids, so 0 serves as a placeholder.
    let legs: Vec<_> = lines.iter().map(|line| line.leg(0.into())).collect();
    let rows = client.prepare_rows(&legs, Delivery::new(Wait::Local, within));
    rows.check_together().await.map_err(|error| match error {
        OrderError::Homes(first, other) => CommandFailure::usage(format!(
            "--together requires payers with the same home site, but {first} and {other} differ. Nothing was sent."
        )),
        error => CommandFailure::usage(followed_by(format!("--together: {error}"), "Nothing was sent.")),
    })?;
    Ok(lines)
}

/// Keeps a till's payment to a customer at its site if a later line spends the money there (Q1).
fn fund_later_lines(lines: &mut [TransferLine], is_customer: impl Fn(AccountId) -> bool) {
    let mut later_payers = BTreeSet::new();
    for line in lines.iter_mut().rev() {
        let Triplet { from, to, .. } = line.triplet;
        let part = to.at(from.home()).ok().filter(|part| later_payers.contains(part) && is_customer(to));
        if let (Some(part), Some(leg)) = (part, line.balancing.as_mut().filter(|leg| leg.manner.is_alone)) {
            leg.to = part;
            line.triplet.to = part;
        }
        later_payers.extend(line.triplets().map(|triplet| triplet.from));
    }
}

impl Homes {
    /// Pays the lines together, and reports the result of each. When `interruption` ends, reports at once that the
    /// outcome is unknown.
    pub(super) async fn send_group(
        &self,
        lines: Vec<TransferLine>,
        interruption: impl Future,
        sink: &mut impl ResultSink,
    ) -> Result<(), CommandFailure> {
        let mut group = Slice::new(lines.into_iter().map(|line| (line, None)).collect(), self.ids, 0);
        group.is_group = true;
        let all = 0..group.lines.len();

        let pay = async {
            self.decide(&group, group.sendable()).await;
            if all.clone().all(|index| group.result(index).is_conflict()) {
                check_references(&self.client, &group.lines, self.within).await?;
                if !self.is_new_run {
                    group.end_all(all.clone(), &End::conflict(CHANGED_GROUP.to_owned()));
                }
            }
            Ok::<_, CommandFailure>(())
        };
        tokio::select! {
            biased;
            paid = pay => paid?,
            _ = interruption => {}
        }

        for (index, line) in group.lines.iter().enumerate() {
            sink.record(group.transfer(index), line, &group.result(index), CallTimes::default());
        }
        Ok(())
    }

    /// Searches the chain for a group whose ids have expired for one of these payers. Returns `None` if that has ended
    /// the group.
    pub(super) async fn learn_of_group(
        &self,
        group: &Slice,
        replies: &[Reply],
        ids: impl Iterator<Item = (&[AccountId], TransferId)>,
    ) -> Option<Result<AccountsWithoutValidId, SearchError>> {
        let leg = |(index, reply)| at_deciding_site(&group.leg(index), reply);
        let legs: Vec<_> = replies.iter().enumerate().map(leg).collect();

        // The first id of a line may still be new for its own payer. Unless a probe uses it up, a process that sends
        // the line without its group would pay it again. A reference prevents that too.
        let exposed = legs.iter().filter(|leg| self.ids.step_of(leg.id) == 0 && leg.details.reference.is_none());
        let probed = self.forgotten.probe(exposed.map(|leg| (leg.from, leg.id)).collect()).await;

        let ids = ids.flat_map(|(payers, id)| payers.iter().map(move |payer| (*payer, id)));
        let learned = self.forgotten.learn(ids).await;
        if matches!(self.forgotten.next(&group.lines), Ok(Next::Paid(_))) {
            return Some(learned);
        }

        // A group whose amounts the site chooses takes later ids only if a lost store leaves its outcome open.
        if !legs.iter().any(CheckedLeg::is_told_by_action) && self.look_up_group(group, &legs).await {
            return None;
        }
        Some(probed.and(learned))
    }

    /// Ends a group with the outcome of its ids, which needs no settlement. Returns false if no site will ever know it.
    async fn look_up_group(&self, group: &Slice, legs: &[CheckedLeg]) -> bool {
        for (index, leg) in legs.iter().enumerate() {
            let reply = self.client.look_up_row(leg, self.within).await;
            if index == 0 && has_expired(&reply) {
                return false;
            }

            // The other lines need searches only if the group was paid.
            let end = End::of_line(&group.lines[index], reply);
            if index == 0 && (end.is_refused() || !end.is_decided()) {
                group.end_all(0..legs.len(), &end);
                break;
            }
            group.end(index, end);
        }
        true
    }
}

/// Returns a leg at the site that has answered. A group with a reference may go to its home, whichever site it names.
fn at_deciding_site(leg: &CheckedLeg, reply: &Reply) -> CheckedLeg {
    match reply {
        Ok(Receipt { payer: Some(part), .. }) => leg.at_site_of(*part),
        _ => leg.clone(),
    }
}

/// Fails if a payer has used the reference of a line before, for a payment without the others.
async fn check_references(client: &Client, lines: &[TransferLine], within: Duration) -> Result<(), CommandFailure> {
    for TransferLine { triplet, details, .. } in lines {
        let Some(reference) = &details.reference else { continue };
        let found =
            client.search_reference(None, reference, &ReferOptions::of_payers([triplet.from]), within).await?.found;
        if let Some(paid) = found.iter().find(|paid| paid.from == triplet.from) {
            let message = format!(
                "--together: {} has used the reference {} for the payment {}, without the others of this file; \
                 nothing was sent",
                triplet.from,
                printable(reference),
                paid.id
            );
            return Err(CommandFailure { code: "conflict", status: 2, message });
        }
    }
    Ok(())
}
