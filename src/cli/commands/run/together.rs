//! `paxbank run --together`: makes all payments of a file, or none.
//!
//! Each line has a fixed sequence of ids, derived from the run id. It takes a later id only if the earlier one has
//! expired unpaid; `forgotten.rs` explains why that pays nothing twice. An [`End`] is the final result of a line.

use std::collections::BTreeSet;
use std::time::Duration;

use super::book::CallTimes;
use super::end::{End, has_expired};
use super::forgotten::{Next, deciding_parts};
use super::lines::{TransferLine, TransferLines};
use super::sender::ResultSink;
use super::slice::Homes;
use crate::cli::CommandFailure;
use crate::client::{CheckedLeg, Client, ClientError, Delivery, OrderError, Receipt, Refusal, Transfer};
use crate::input::triplets::Triplet;
use crate::ledger::Wait;
use crate::ledger::extras::TOGETHER_MAX;
use crate::types::text::followed_by;
use crate::types::text::printable;
use crate::types::{AccountId, TransferId};
use crate::wire::client::ReferOptions;

type Reply = Result<Receipt, ClientError>;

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
            leg.payment.to = part;
            line.triplet.to = part;
        }
        later_payers.extend(line.triplets().map(|triplet| triplet.from));
    }
}

/// The lines of a file that are paid together.
pub(super) struct LineGroup<'a> {
    homes: &'a Homes,
    lines: &'a [TransferLine],
    /// The ids of the lines in the latest attempt.
    ids: Vec<TransferId>,
}

impl<'a> LineGroup<'a> {
    pub(super) fn new(homes: &'a Homes, lines: &'a [TransferLine]) -> Self {
        let ids = lines.iter().map(|line| homes.forgotten.first_id(line)).collect();
        Self { homes, lines, ids }
    }

    /// Pays the lines, and reports the result of each. Returns false if they are refused. When `interruption` ends,
    /// reports at once that the outcome is unknown.
    pub(super) async fn send(
        mut self,
        interruption: impl Future,
        sink: &mut impl ResultSink,
    ) -> Result<bool, CommandFailure> {
        let lines = self.lines;
        let ends = tokio::select! {
            biased;
            ends = self.pay() => ends?,
            _ = interruption => vec![End::UnderWay; lines.len()],
        };
        for ((line, id), end) in lines.iter().zip(self.ids).zip(&ends) {
            let Triplet { from, to, amount } = line.triplet;
            sink.record(Transfer(id, from, to, amount), line.balancing.as_deref(), end, CallTimes::default());
        }
        Ok(!ends.iter().any(End::is_refused))
    }

    /// Sends the lines in one call, and returns the result of each.
    ///
    /// A home that got a new store, or forgot ids, answers that they have expired. Then its chain and its log show
    /// whether the lines were paid. If not, they are sent with their next ids.
    async fn pay(&mut self) -> Result<Vec<End>, CommandFailure> {
        let Homes { client, within, is_new_run, .. } = self.homes;
        let lines = self.lines;
        // No site can have seen the first ids of a new run.
        let mut has_new_ids = *is_new_run;
        loop {
            let legs: Vec<_> = lines.iter().zip(&self.ids).map(|(line, id)| line.leg(*id)).collect();
            let mut delivery = Delivery::new(Wait::Local, *within).together(true);
            delivery.has_new_ids = has_new_ids;
            delivery.has_later_ids = true;
            let replies = client.prepare_rows(&legs, delivery).send().await;
            let sent: Vec<_> = legs.iter().zip(&replies).map(|(leg, reply)| at_deciding_site(leg, reply)).collect();

            // The usual case: no id is left in doubt, so the group is not sent again.
            if !replies.iter().any(has_expired) {
                return self.conclude(&sent, replies).await;
            }

            self.use_up_first_ids(&sent).await;
            if let Some(ends) = self.take_next_ids(&sent, &replies).await {
                return Ok(ends);
            }
            has_new_ids = false;
        }
    }

    /// Returns the results of the last attempt.
    async fn conclude(&mut self, sent: &[CheckedLeg], replies: Vec<Reply>) -> Result<Vec<End>, CommandFailure> {
        if replies.iter().any(|reply| matches!(reply, Err(ClientError::Conflict(_)))) {
            check_references(&self.homes.client, self.lines, self.homes.within).await?;
        }

        // The client refuses an expired id that is in no block, but an earlier process may have paid under a later one.
        if replies.iter().flatten().any(|receipt| receipt.refusal() == Some(Refusal::Expired)) {
            let sent_ids = self.ids.clone();
            let has_paid_line = replies.iter().flatten().any(Receipt::is_approved);
            match self.take_next_ids(sent, &replies).await {
                Some(ends) if has_paid_line || self.ids != sent_ids => return Ok(ends),
                // No later id is known to have paid, so the refusal stands.
                _ => self.ids = sent_ids,
            }
        }
        Ok(self.lines.iter().zip(replies).map(|(line, reply)| End::of_line(line, reply)).collect())
    }

    /// Replaces the expired ids by those under which the lines were paid, or else by their next ones. Returns the results
    /// if the group must not be sent again. The ids stay if the search fails.
    async fn take_next_ids(&mut self, sent: &[CheckedLeg], replies: &[Reply]) -> Option<Vec<End>> {
        let forgotten = &self.homes.forgotten;
        let lines = self.lines;

        // The home does not say for which payer an id has expired. Any one is enough to stop the whole group.
        let answered = lines.iter().zip(replies).zip(&self.ids);
        let ids_of_payers =
            answered.flat_map(|((line, reply), id)| deciding_parts(line, reply).into_iter().map(|part| (part, *id)));
        let next = match forgotten.learn(ids_of_payers).await {
            // All ids that the clock of the home allows have expired, so the group cannot be sent now.
            Ok(payers_without_id) if !payers_without_id.is_empty() => {
                return Some(lines.iter().map(|line| End::without_id(line.triplet.from.home())).collect());
            }
            Ok(_) => forgotten.next_together(lines),
            Err(error) => Err(error),
        };
        let next = match next {
            Ok(next) => next,
            Err(error) => return Some(vec![End::forgotten(&error.to_string()); lines.len()]),
        };

        self.ids = next.iter().map(|(Next::Ask(id) | Next::Paid(id, _))| *id).collect();
        if !next.iter().any(|next| matches!(next, Next::Paid(..))) {
            return None;
        }

        let mut ends = Vec::new();
        for ((line, leg), next) in lines.iter().zip(sent).zip(next) {
            ends.push(self.end_in_paid_group(line, leg, next).await);
        }
        Some(ends)
    }

    /// Uses up the first ids of an expired group. They may still be new for some payers, so
    /// a later process that sends a line without the rest of the group would pay it again, unless it has a reference.
    async fn use_up_first_ids(&self, sent: &[CheckedLeg]) {
        let forgotten = &self.homes.forgotten;
        let mut ids = Vec::new();
        for (line, leg) in self.lines.iter().zip(sent) {
            if leg.payment.id == forgotten.first_id(line) && line.details.reference.is_none() {
                ids.push((leg.payment.from, leg.payment.id));
            }
        }

        // The group itself is safe without this, so a client that may not send probes can still resume it.
        drop(forgotten.probe(ids).await);
    }

    /// Returns the result of a line whose group was paid under ids that have expired since.
    async fn end_in_paid_group(&self, line: &TransferLine, sent: &CheckedLeg, next: Next) -> End {
        let Homes { client, within, .. } = self.homes;
        match next {
            // The bank has chosen the amounts, so only the chain has them.
            Next::Paid(id, _) if line.balancing.is_some() => {
                End::of_line(line, client.find_made(&sent.with_id(id), *within).await)
            }
            Next::Paid(_, approval) => End::Approved(approval),
            Next::Ask(_) => End::conflict(
                "other lines of this file were paid under this run id, without this one; pay it in a file of its own"
                    .to_owned(),
            ),
        }
    }
}

/// Returns a leg at the site that has answered. A group with a reference may go to its home, whichever site it names.
fn at_deciding_site(leg: &CheckedLeg, reply: &Reply) -> CheckedLeg {
    match reply {
        Ok(Receipt { payer: Some(part), .. }) => leg.at_site_of(*part),
        _ => leg.clone(),
    }
}

/// Fails if a payer has used the reference of a line before, for a payment without the others. All ids are of this run,
/// so only references can conflict.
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
