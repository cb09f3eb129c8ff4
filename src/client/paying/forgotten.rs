//! Finds out what became of an id that its site has forgotten, and therefore answers with `expired`.
//!
//! For example, A has paid 5 to B, the answer was lost, and the caller asks much later. If it took `expired` for a
//! refusal, it would charge the customer again. So the client searches the chain, and reports the approval that it
//! finds there.
//!
//! The site accepts no request with such an id any more, so an id that is in no block was never paid. The exceptions
//! are an incomplete search and a lost store (R19), which leave the outcome unknown.
//!
//! A search yields a [`Fate`], which becomes the answer that the site would have given. `repeats.rs` then describes it
//! like any other approval. A *leg* is one payment, hold, charge, release or refund, and has several entries if it
//! names a list of payers.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::cancelling::LOOKUP_WITHIN;
use super::checked_leg::CheckedLeg;
use super::delivery::Delivery;
use super::schedules::change_of_schedule;
use super::sending::LegResult;
use super::transfers::AccountRequest;
use crate::client::error::{NodeError, Unknown, Why};
use crate::client::{Client, ClientError, Findings, Outcome, Payer, Receipt, Refusal};
use crate::ledger::same_request::{RequestTerms, approving_entries};
use crate::ledger::split::refund_entry_id;
use crate::ledger::{Action, Found, Grounds, PaymentPart, Verdict};
use crate::types::{AccountId, Amount, NodeId, TransferId, sum};
use crate::wire::client::{CallBody, ReplyBody};

/// The minimum time for searching a chain. A long chain takes longer than most deadlines, and the caller needs a
/// definite answer.
const SEARCH_MIN: Duration = Duration::from_secs(60);

/// The party that looks up an id which its site has forgotten.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::client) enum IdResolver {
    Client,
    /// The caller gets `expired`, as `paxbank run` does, which needs no search for a row with a reference.
    /// This is the default, because a search may outlast any deadline, so only an order asks for one.
    Caller,
}

/// The result of searching the chain for a request.
pub(in crate::client) enum Fate {
    Made {
        /// The approved entries, in their order. There is at least one.
        entries: Vec<Found>,
        /// True if the payee's home has answered, so that the entries have its refunds.
        has_heard_payee: bool,
    },
    Absent(Absence),
}

/// The meaning of a search that has found no approval.
#[derive(Clone)]
pub(in crate::client) enum Absence {
    /// The request was never approved.
    Never,
    /// A lost store may have approved the request, and an operator may still repeat it.
    Lost,
    /// Another use of the id has ended the search early, as it will end any later one.
    Shadowed,
    /// The search has failed, and a later one may succeed.
    NotHeard(Option<Arc<NodeError>>),
}

/// Legs.
impl Client {
    /// Replaces the answers that only the chain can complete: expired ids, and approvals that lack some payers.
    pub(super) fn resolve_legs<'a>(
        &'a self,
        legs: &'a [CheckedLeg],
        results: &'a mut [LegResult],
        delivery: Delivery,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut absences = Vec::new();
            for (leg, result) in legs.iter().zip(&mut *results) {
                let Ok(receipt) = result else { continue };
                if receipt.lacks_entries_of(leg) {
                    *result = self.complete_entries(leg, receipt.clone(), delivery).await;
                } else if has_expired(receipt) && delivery.resolver == IdResolver::Client {
                    let ids_from_ms = self.ids_from_ms(leg.from.home()).await;
                    // Each search may read the whole chain, so a batch begins none after its time is over.
                    let fate = match legs.len() > 1 && !delivery.together && self.attempt.is_out_of_time() {
                        true => Fate::Absent(Absence::NotHeard(None)),
                        false => self.fate_of_leg(leg, leg.id, delivery.left()).await,
                    };
                    if let Fate::Absent(absence) = &fate {
                        absences.push((absence.clone(), ids_from_ms));
                    }
                    *result = self.answer_to_leg(leg, leg.id, fate).map(|receipt| with_horizon(receipt, ids_from_ms));
                }
            }

            if delivery.together {
                self.share_outcome(legs, results, absences);
            }
        })
    }

    /// Gives all legs of a group one outcome, if one is a conflict or none was made. Some legs have no proof of their
    /// own, because their ids are new, or because the site still remembers their refusals.
    fn share_outcome(&self, legs: &[CheckedLeg], results: &mut [LegResult], absences: Vec<(Absence, Option<u64>)>) {
        if results.iter().any(|result| matches!(result, Err(ClientError::Conflict(_)))) {
            for (leg, result) in legs.iter().zip(results) {
                *result = Err(ClientError::Conflict(leg.id));
            }
            return;
        }
        if results.iter().flatten().any(Receipt::is_approved) {
            return;
        }

        // An earlier attempt may have had only some of these ids, so a doubt about one of them outweighs a proof.
        let precedence = |(absence, _): &(Absence, _)| match absence {
            Absence::NotHeard(_) => 0,
            Absence::Lost => 1,
            Absence::Never => 2,
            Absence::Shadowed => 3,
        };
        let Some((absence, ids_from_ms)) = absences.into_iter().min_by_key(precedence) else { return };
        for (leg, result) in legs.iter().zip(results) {
            let answer = self.answer_to_leg(leg, leg.id, Fate::Absent(absence.clone()));
            *result = answer.map(|receipt| with_horizon(receipt, ids_from_ms));
        }
    }

    /// Looks up the parts of an approved leg with a list.
    async fn complete_entries(&self, leg: &CheckedLeg, receipt: Receipt, delivery: Delivery) -> LegResult {
        let leg = receipt.payer.map_or_else(|| leg.clone(), |part| leg.at_site_of(part));
        let found = self.find_entries(&leg, receipt.id.unwrap_or(leg.id), delivery).await?;
        if !found.is_approved() {
            return Ok(found);
        }

        // The receipt may be that of any one entry.
        let Receipt { outcome, paid, parts, refunded, .. } = found;
        Ok(Receipt { outcome, paid, parts, refunded: refunded.max(receipt.refunded), ..receipt })
    }

    /// Returns the answer to a leg whose entries should be in the chain under this id.
    pub(in crate::client) async fn find_entries(
        &self,
        leg: &CheckedLeg,
        id: TransferId,
        delivery: Delivery,
    ) -> LegResult {
        match self.fate_of_leg(leg, id, delivery.left()).await {
            // After `expired`, this caller would search again, and take the payment of a part for a conflict.
            Fate::Absent(Absence::Lost | Absence::Shadowed) if delivery.resolver == IdResolver::Caller => {
                Ok(not_heard(id, None))
            }
            fate => self.answer_to_leg(leg, id, fate),
        }
    }

    fn fate_of_leg<'a>(&'a self, leg: &'a CheckedLeg, id: TransferId, within: Duration) -> BoxFuture<'a, Fate> {
        Box::pin(async move {
            let CheckedLeg { from, to, amount, .. } = *leg;
            let mut entries = Vec::new();
            let mut has_heard_payee = true;

            // The entries of a refund have one payer, and an id each.
            let ids = if leg.is_refund() { leg.transfers().count() } else { 1 };
            for index in 0..ids {
                let search = self.search_forgotten(refund_entry_id(id, index), Payer::Part(from), within).await;
                let found = search.as_ref().map_or_default(|findings| approved_entries(leg, findings));
                if found.is_empty() {
                    match self.absence(&search, from) {
                        // The entries of a leg share a block, so a lost store cannot have had the later ones alone.
                        Absence::Never | Absence::Lost if index > 0 => break,
                        Absence::Shadowed
                            if search.as_ref().is_ok_and(|findings| has_only_refusals_of(leg, findings)) =>
                        {
                            return Fate::Absent(Absence::Never);
                        }
                        absence => return Fate::Absent(absence),
                    }
                }

                has_heard_payee &= search.is_ok_and(|findings| self.has_heard_payee(&findings, to));
                entries.extend(found);
                if sum(entries.iter().map(|found| found.amount)) >= amount {
                    break;
                }
            }
            self.with_hold_state(leg, Fate::Made { entries, has_heard_payee }).await
        })
    }

    /// Adds the state of a hold that has another end than the leg, because only an open one makes that a conflict.
    pub(in crate::client) async fn with_hold_state(&self, leg: &CheckedLeg, mut fate: Fate) -> Fate {
        if let Fate::Made { entries, .. } = &mut fate
            && entries[0].details.as_ref().is_some_and(|made| made.until_ms != leg.details.until_ms)
        {
            entries[0].hold_state = self.without_time_limit().state_of_hold(&entries[0], LOOKUP_WITHIN).await;
        }
        fate
    }

    /// Returns the answer that a site would give if it remembered the id of a leg.
    ///
    /// # Errors
    /// [`ClientError::Conflict`] if the id was used for another request.
    pub(in crate::client) fn answer_to_leg(&self, leg: &CheckedLeg, id: TransferId, fate: Fate) -> LegResult {
        let (entries, has_heard_payee) = match fate {
            Fate::Made { entries, has_heard_payee } => (entries, has_heard_payee),
            Fate::Absent(absence) => return Ok(self.receipt_without_entry(id, &absence)),
        };
        let whole = leg.with_added_payers(entries.iter().map(|entry| entry.from));
        let leg = whole.as_ref().unwrap_or(leg);
        let entries = approving_entries(&leg.terms(), entries).ok_or(ClientError::Conflict(id))?;
        let mut parts: Vec<_> = entries.iter().map(|one| PaymentPart::new(one.from, one.to, one.amount)).collect();

        // Only a list has parts. Its entries of 0 only name a payer, but the first one is kept all the same.
        let paid = sum(parts.iter().map(|part| part.amount));
        let first = parts[0];
        parts.retain(|part| !leg.others.is_empty() && (part.amount > Amount::ZERO || *part == first));

        let is_refundable = leg.can_be_refunded() && paid > Amount::ZERO;
        let refunded = sum(entries.iter().filter_map(|found| found.refunded));
        Ok(Receipt {
            payer: leg.payers().all(|named| named != first.from).then_some(first.from),
            credited: (first.to != leg.to && first.to.whole() == leg.to.whole()).then_some(first.to),
            paid: Some(paid),
            parts,
            refunded: (refunded > Amount::ZERO).then_some(refunded),
            lacks_refunds: is_refundable && entries.iter().all(|found| found.refunded.is_none()),
            kept_may_be_outdated: is_refundable && !has_heard_payee,
            ..repeated_approval(&entries[0])
        })
    }
}

/// Changes of accounts.
impl Client {
    /// Sends a change to the site of its account, and looks up its id if that site has forgotten it.
    pub(super) async fn decide_change(&self, request: AccountRequest<'_>, delivery: Delivery) -> LegResult {
        let receipt = self.send_account_request(request, delivery).await?;
        if !has_expired(&receipt) || delivery.resolver != IdResolver::Client {
            return Ok(receipt);
        }

        let AccountRequest { id, account, .. } = request;
        let ids_from_ms = self.ids_from_ms(account.home()).await;
        let search = self.search_forgotten(id, Payer::Part(account), delivery.left()).await;

        // A change counts for the whole account, whichever site has made it.
        let found = search.iter().flat_map(|findings| &findings.found);
        let made =
            found.filter(|one| one.from.whole() == account.whole() && matches!(one.verdict, Verdict::Approved(_)));
        let fate = match made.min_by_key(|one| one.from != account) {
            Some(entry) => Fate::Made { entries: vec![entry.clone()], has_heard_payee: true },
            None => Fate::Absent(self.absence(&search, account)),
        };

        let action = match request.state {
            Some(state) => Action::Set { account, state },
            None if request.opens => Action::Open { account },
            None => change_of_schedule(account),
        };
        let asked = RequestTerms::Change { action, successor: request.successor };
        Ok(with_horizon(self.answer_to_change(&asked, id, fate)?, ids_from_ms))
    }

    /// Like [`Client::answer_to_leg`], for a change of an account.
    pub(in crate::client) fn answer_to_change(
        &self,
        asked: &RequestTerms<'_>,
        id: TransferId,
        fate: Fate,
    ) -> LegResult {
        match fate {
            Fate::Made { entries, .. } => {
                Ok(repeated_approval(&approving_entries(asked, entries).ok_or(ClientError::Conflict(id))?[0]))
            }
            Fate::Absent(absence) => Ok(self.receipt_without_entry(id, &absence)),
        }
    }
}

/// The search.
impl Client {
    /// Searches the chain for a forgotten id. This may take longer than `within`.
    pub(super) fn search_forgotten(
        &self,
        id: TransferId,
        payer: Payer,
        within: Duration,
    ) -> BoxFuture<'_, Result<Findings, ClientError>> {
        Box::pin(async move { self.without_time_limit().search_id(id, payer, within.max(SEARCH_MIN)).await })
    }

    /// Interprets a search that has found no approval for `part`.
    ///
    /// That proves nothing unless the site of the part has searched its whole chain. A node may skip its chain if it
    /// remembers another use of the id, and it stops at the first blocks that have the id.
    pub(super) fn absence(&self, search: &Result<Findings, ClientError>, part: AccountId) -> Absence {
        let findings = match search {
            Ok(findings) => findings,
            Err(error) => return Absence::NotHeard(error.node_error()),
        };
        let site = self.directory.serving_node(part.home());
        let ends_search = |found: &Found| match found.verdict {
            Verdict::Refused(_) => !found.was_never_seen() && self.directory.serving_node(found.from.home()) == site,
            Verdict::Approved(_) | Verdict::Pending => true,
        };

        if findings.lost_stores().any(|lost| lost == site) {
            Absence::Lost
        } else if !findings.heard.contains(&site) || findings.found.iter().any(|one| one.verdict == Verdict::Pending) {
            Absence::NotHeard(findings.not_heard.get(&site).cloned())
        } else if findings.found.iter().any(ends_search) {
            Absence::Shadowed
        } else {
            Absence::Never
        }
    }

    /// Returns the result of an id that is in no block. It has [`Why::Expired`] only if a retry cannot help.
    pub(super) fn receipt_without_entry(&self, id: TransferId, absence: &Absence) -> Receipt {
        match absence {
            Absence::Never => self.never_executed(),
            Absence::Lost | Absence::Shadowed => Outcome::Unknown(Unknown { id, why: Why::Expired }).into(),
            Absence::NotHeard(last) => not_heard(id, last.clone()),
        }
    }

    /// Returns the earliest time that `home` accepts in new ids, if that is in the future. A home reports it for some
    /// seconds after it has answered `expired`.
    pub(super) async fn ids_from_ms(&self, home: NodeId) -> Option<u64> {
        let response = self.try_once(home, Instant::now() + LOOKUP_WITHIN, CallBody::Status).await;
        let Ok(ReplyBody::Status(status)) = response else { return None };
        status.clock_ms.filter(|from_ms| *from_ms > self.now_ms())
    }

    /// Returns the refusal of an id that was never approved, and is too old to be accepted.
    pub(super) fn never_executed(&self) -> Receipt {
        Outcome::Refused(Grounds::new(Refusal::Expired, self.seen())).into()
    }
}

pub(in crate::client) fn has_expired(receipt: &Receipt) -> bool {
    matches!(&receipt.outcome, Outcome::Unknown(unknown) if unknown.why == Why::Expired)
}

/// Returns the result of a request that a failed search has left unknown.
pub(super) fn not_heard(id: TransferId, last: Option<Arc<NodeError>>) -> Receipt {
    Outcome::Unknown(Unknown { id, why: Why::Deadline { within: Duration::ZERO, last } }).into()
}

/// Adds the earliest time for a new id, which the caller needs unless the request was approved.
fn with_horizon(receipt: Receipt, ids_from_ms: Option<u64>) -> Receipt {
    if receipt.is_approved() { receipt } else { Receipt { ids_from_ms, ..receipt } }
}

fn repeated_approval(entry: &Found) -> Receipt {
    let Verdict::Approved(approval) = entry.verdict else { return not_heard(entry.id, None) };
    Receipt { id: Some(entry.id), id_known: true, is_repeated: true, ..Outcome::Approved(approval).into() }
}

/// Returns true if a search has found nothing but refusals of this leg. Each payer of a list forgets ids at its own pace,
/// so one may still remember the refusal of an id that has expired for another.
fn has_only_refusals_of(leg: &CheckedLeg, findings: &Findings) -> bool {
    findings.found.iter().all(|found| {
        let is_of_leg = leg.payers().any(|payer| payer.whole() == found.from.whole());
        is_of_leg && matches!(found.verdict, Verdict::Refused(_))
    })
}

/// Returns the approvals of an id for the debit accounts of a payment, in their order. Another site than the named one
/// may have paid a reference, or ended or replaced a hold.
fn approved_entries(leg: &CheckedLeg, findings: &Findings) -> Vec<Found> {
    let ended_hold = leg.details.from_hold.or(leg.kind.replaced_hold());
    let any_site = leg.details.is_invoice() || ended_hold.is_some();
    let approval_of = |payer: AccountId| {
        let approved = findings.found.iter().filter(|found| matches!(found.verdict, Verdict::Approved(_)));
        let own = approved.filter(|found| found.from == payer || any_site && found.from.whole() == payer.whole());
        own.min_by_key(|found| found.from != payer).cloned()
    };
    let mut entries: Vec<_> = leg.payers().filter_map(approval_of).collect();

    // The site may have added payers to the end of a hold, but the first one that paid was then a listed one (Q9).
    if leg.partly_listed_hold().is_some()
        && let Some(own) = entries.first()
        && (entries.contains(findings.first_entry_with(own)) || entries.iter().all(Found::only_names_payer))
    {
        let added: Vec<_> = findings.entries_with(own).filter(|entry| !entries.contains(entry)).cloned().collect();
        entries.extend(added);
    }
    entries
        .sort_by_key(|found| if let Verdict::Approved(approval) = found.verdict { Some(approval.seq) } else { None });
    entries
}
