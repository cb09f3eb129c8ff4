//! Adds the refunds to the receipt of an order that was paid before.
//!
//! The deciding site may lack two facts: the payee's home may have refunded the payment, and another site may have paid
//! the same order during a network partition. This file fetches them, and `ledger/requests/order_history.rs` interprets them.

use std::borrow::Cow;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::iter;

use super::checked_leg::CheckedLeg;
use super::leg::LegKind;
use crate::client::attempt::GRACE;
use crate::client::error::NodeError;
use crate::client::{Client, ClientError, Outcome, Payer, ReadLevel, Receipt, Referred, Unknown, Why};
use crate::ledger::PaymentPart;
use crate::ledger::order_history::{OrderHistory, Reported};
use crate::types::{Amount, NodeId, TransferId, sum};
use crate::wire::client::ReferOptions;

/// Time limit for one search for refunds. All searches of an order also share the order's limit.
const WITHIN: Duration = Duration::from_secs(2);

/// The number of searches in progress at once.
pub(super) const SEARCHES_MAX: usize = 16;

/// The payments with the reference of a leg.
#[derive(Default)]
struct EarlierPayments {
    entries: Vec<Referred>,
    /// True if the payee's home has answered, so that `entries` has its refunds.
    has_heard_payee: bool,
}

impl Referred {
    /// Returns the amount that the payee has not refunded.
    pub(crate) fn kept(&self) -> Amount {
        self.amount.checked_sub(self.refunded.unwrap_or_default()).unwrap_or_default()
    }
}

impl CheckedLeg {
    /// Returns true for a payment or a charge, which a refund can name.
    pub(super) fn can_be_refunded(&self) -> bool {
        let Self { amount, ref details, .. } = *self;
        details.reference_kind.is_payment() && !self.is_refund() && !details.is_hold(amount) && amount > Amount::ZERO
    }

    /// Returns the deciding site, if its tills may have voided this sale before the payee's home knows that (C6).
    pub(super) fn other_refunding_site(&self) -> Option<NodeId> {
        Some(self.from.home()).filter(|site| self.manner.is_alone && *site != self.to.home())
    }

    /// Returns true if an earlier payment with the reference of this leg pays it. `all` has its other entries.
    fn is_paid_with(&self, earlier: &Referred, all: &[Referred]) -> bool {
        let entries = all.iter().filter(|entry| entry.is_same_payment(earlier));
        let entries: Vec<_> = entries.map(|entry| PaymentPart::new(entry.from, entry.to, entry.amount)).collect();
        self.is_paid_by(&entries) && earlier.details.refund_of == self.details.refund_of
    }
}

impl Client {
    /// Adds the payer and the refunds of earlier payments to their receipts. Another site may have made the payment
    /// (S10), and an order that was paid and refunded is not paid now.
    pub(super) fn add_refunds<'a>(
        &'a self,
        legs: &'a [CheckedLeg],
        results: &'a mut [Result<Receipt, ClientError>],
        together: bool,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            // Use the accounts of the earlier payment, whichever site a retry names. They include the payers that its
            // site has added, and the part that was credited.
            let mut legs = Cow::Borrowed(legs);
            for (position, result) in results.iter().enumerate() {
                let Ok(receipt) = result else { continue };
                if let Some(whole) = legs[position].with_added_payers(receipt.parts.iter().map(|part| part.from)) {
                    legs.to_mut()[position] = whole;
                }
                if let Some(part) = receipt.credited {
                    legs.to_mut()[position].to = part;
                }

                // A card that was replaced since may have paid (C12).
                for payer in receipt.payer.into_iter().chain(receipt.parts.iter().map(|part| part.from)) {
                    let leg = &legs[position];
                    if leg.can_be_refunded() && leg.payers().all(|named| named.whole() != payer.whole()) {
                        let leg = &mut legs.to_mut()[position];
                        let named = std::mem::replace(&mut leg.from, payer);
                        leg.others.extend((!receipt.parts.is_empty()).then_some(named));
                    }
                }
            }
            let legs = &*legs;

            // Each step below clears this flag once the payee's home has answered.
            for (leg, result) in legs.iter().zip(&mut *results) {
                if let Ok(receipt) = result
                    && receipt.is_approved()
                {
                    receipt.kept_may_be_outdated |=
                        (receipt.is_repeated || receipt.was_paid_before()) && self.is_refunded_elsewhere(leg);
                }
            }
            self.mark_unrefunded(legs, results, WITHIN).await;

            let earlier = legs.iter().zip(&mut *results).filter(|(leg, result)| match result {
                Ok(receipt) => self.needs_search(leg, receipt),
                // A payment that a search finds has no rest, so it is no answer to a step.
                Err(ClientError::Conflict(_)) => !together && leg.kind != LegKind::Step && leg.details.is_invoice(),
                Err(_) => false,
            });
            let descriptions: Vec<_> = earlier.map(|(leg, result)| self.describe(leg, result, together)).collect();
            if descriptions.is_empty() {
                return;
            }
            let searches: Vec<_> = iter(descriptions).buffer_unordered(SEARCHES_MAX).collect().await;

            // All legs of a group have one outcome.
            if together && let Some(error) = searches.into_iter().find_map(Result::err) {
                for (leg, result) in legs.iter().zip(results) {
                    *result = Ok(maybe_refunded(leg, &error));
                }
            }
        })
    }

    /// Returns true if a leg is a payment whose refunds another site decides than the one that has approved it.
    fn is_refunded_elsewhere(&self, leg: &CheckedLeg) -> bool {
        let [payer_site, payee_home] = [leg.from, leg.to].map(|part| self.directory.serving_node(part.home()));
        leg.can_be_refunded() && payer_site != payee_home
    }

    /// Returns true if the payee's home is a limited site, whose answers lose the payments of other sites (T4). The
    /// client may learn that only from its first answer.
    fn has_limited_payee(&self, leg: &CheckedLeg) -> bool {
        self.is_refunded_elsewhere(leg) && !self.directory.believes(self.directory.serving_node(leg.to.home()))
    }

    /// Makes the deciding site collect all logs. Returns true if it then has the refunds of the payee's home.
    async fn settle_refunds(&self, leg: &CheckedLeg) -> bool {
        let [site, payee_home] = [leg.from, leg.to].map(|part| self.directory.serving_node(part.home()));
        let balance = Box::pin(self.balance_at_site(site, leg.from.whole(), ReadLevel::Fresh, WITHIN)).await;
        balance.is_some_and(|balance| !balance.not_heard.contains(&payee_home))
    }

    fn needs_search(&self, leg: &CheckedLeg, receipt: &Receipt) -> bool {
        let details = &leg.details;
        if !details.reference_kind.is_payment() || details.begins_hold() {
            return false;
        }

        let has_reference = details.reference.is_some();
        if receipt.lacks_refunds && (receipt.was_paid_before() || has_reference) {
            return true;
        }

        // The site has recognized the id, and has added the refunds that it knows.
        let can_ask_payee = receipt.kept_may_be_outdated && !self.attempt.is_unresponsive(leg.to.home());
        let may_have_duplicate = has_reference && receipt.refunded > Some(Amount::ZERO);
        receipt.is_repeated && (can_ask_payee || may_have_duplicate)
    }

    /// Completes one receipt. If two sites have paid the order, the result may be replaced altogether.
    ///
    /// # Errors
    /// The reason why the search for refunds was cut short, which has made the result unknown.
    async fn describe(
        &self,
        leg: &CheckedLeg,
        result: &mut Result<Receipt, ClientError>,
        is_in_group: bool,
    ) -> Result<(), ClientError> {
        let Ok(receipt) = result else {
            if leg.others.is_empty()
                && let Some(earlier) = self.find_despite_conflict(leg).await
            {
                *result = Ok(earlier.unwrap_or_else(|error| maybe_refunded(leg, &error)));
            }
            return Ok(());
        };

        let EarlierPayments { entries, has_heard_payee } = match self.find_earlier(leg, receipt.id).await {
            Ok(earlier) => earlier,
            // A refund cannot be undone, so its approval needs no search. For a known id, the site has added the refunds.
            Err(_) if leg.is_refund() || !receipt.lacks_refunds => return Ok(()),
            Err(error) => {
                *receipt = maybe_refunded(leg, &error);
                return Err(error);
            }
        };
        let Some(recognized) = self.find_recognized(leg, receipt, &entries) else {
            return self.add_refunds_by_id(leg, receipt).await;
        };

        let history: OrderHistory<'_> = entries.iter().map(Referred::paid_entry).collect();
        receipt.set_refunded(history.refunded(recognized));
        receipt.kept_may_be_outdated &= !has_heard_payee;

        match history.reported_by_retry(recognized, |index| leg.is_paid_with(&entries[index], &entries)) {
            Reported::Duplicate(index) => match self.receipt_of_earlier(leg, &entries[index], &history, index).await {
                Ok(remaining) => {
                    let Receipt { balance, id_known, kept_may_be_outdated, rest_hold, rest_held, .. } = *receipt;
                    let accounts = std::mem::take(&mut receipt.accounts);
                    *receipt = Receipt {
                        balance,
                        accounts,
                        id_known,
                        kept_may_be_outdated,
                        rest_hold,
                        rest_held,
                        ..remaining
                    };
                }
                Err(error) => {
                    *receipt = maybe_refunded(leg, &error);
                    return Err(error);
                }
            },
            // All legs of a group have one outcome, and a list of payers may differ between attempts (L15).
            Reported::Conflict if !is_in_group && leg.others.is_empty() => *result = Err(ClientError::Conflict(leg.id)),
            _ if receipt.lacks_refunds => self.add_refunds_by_id(leg, receipt).await?,
            _ => {}
        }
        Ok(())
    }

    /// Returns the index of the payment that a receipt is about. Corrects the receipt if another site has made it (S10).
    fn find_recognized(&self, leg: &CheckedLeg, receipt: &mut Receipt, entries: &[Referred]) -> Option<usize> {
        let (Some(id), Outcome::Approved(approval)) = (receipt.id, &mut receipt.outcome) else { return None };
        let with_id = entries.iter().enumerate().filter(|(_, paid)| paid.id == id);
        if !leg.others.is_empty() {
            let mut parts = with_id.filter(|(_, paid)| receipt.parts.iter().any(|part| part.from == paid.from));
            return parts.next().map(|(index, _)| index);
        }

        // Only a settled payment can be another site's.
        let from = leg.from;
        let is_settled = approval.height.is_some();
        let of_payer = with_id.filter(|(_, paid)| paid.from == from || is_settled && paid.from.whole() == from.whole());
        let (index, paid) = of_payer.min_by_key(|(_, paid)| paid.from != from)?;
        if paid.from != from {
            approval.origin = self.directory.serving_node(paid.from.home());
            receipt.payer = Some(paid.from);
        }
        Some(index)
    }

    /// Looks up the refunds of an earlier payment that has no reference, or that the search by reference has missed.
    async fn add_refunds_by_id(&self, leg: &CheckedLeg, receipt: &mut Receipt) -> Result<(), ClientError> {
        let CheckedLeg { from, to, .. } = *leg;
        let mut asks_payee = !self.attempt.is_unresponsive(to.home());
        let is_needed = receipt.lacks_refunds || receipt.kept_may_be_outdated && asks_payee;
        if !is_needed {
            return Ok(());
        }
        let Some(id) = receipt.id else { return Ok(()) };

        let payer = Payer::Account(receipt.parts.first().map_or(from, |part| part.from).whole());
        let site = if asks_payee { to.home() } else { from.home() };
        let mut search = self.search_id_at(Some(site), id, payer, WITHIN).await;
        if asks_payee && search.is_ok() && self.has_limited_payee(leg) {
            asks_payee = self.settle_refunds(leg).await;
            search = self.search_id_at(Some(from.home()), id, payer, WITHIN).await;
        }

        let findings = match search {
            Ok(findings) => findings,
            Err(error @ ClientError::Late(_)) if receipt.lacks_refunds && !leg.is_refund() => {
                *receipt = maybe_refunded(leg, &error);
                return Err(error);
            }
            Err(_) => return Ok(()),
        };

        // If two sites have paid the id, the payment with fewer refunds counts.
        let payments = findings.found.iter().filter(|found| payer.includes(found.from));
        let payments = payments.filter_map(|found| findings.receipt_with(found)).filter(|paid| !paid.lacks_refunds);
        let refunded = payments.map(|paid| paid.refunded.unwrap_or_default()).min();
        if refunded.is_some() {
            receipt.set_refunded(refunded);
        }

        // The payee's home cannot have refunded a payment that is still in the log of another site.
        let is_unsettled = matches!(receipt.outcome, Outcome::Approved(approval) if approval.height.is_none());
        receipt.kept_may_be_outdated &= !(asks_payee && (refunded.is_some() || is_unsettled));
        Ok(())
    }

    /// Finds the payment of an order that two sites have paid, if the site that reported a conflict knows the other one.
    async fn find_despite_conflict(&self, leg: &CheckedLeg) -> Option<Result<Receipt, ClientError>> {
        let reference = leg.details.reference.as_deref()?;
        let entries = self.referred_from(Some(leg.from.home()), reference, leg.payers(), WITHIN).await.ok()?.told;

        let history: OrderHistory<'_> = entries.iter().map(Referred::paid_entry).collect();
        let index = history.reported_despite_conflict(|index| leg.is_paid_with(&entries[index], &entries))?;
        let mut remaining = self.receipt_of_earlier(leg, &entries[index], &history, index).await;

        // The search above has asked only the deciding site.
        if let Ok(receipt) = &mut remaining {
            receipt.kept_may_be_outdated = self.is_refunded_elsewhere(leg);
            drop(self.add_refunds_by_id(leg, receipt).await);
        }
        Some(remaining)
    }

    /// Looks up the receipt of the payment `earlier`, which has this index in the history of its order.
    ///
    /// # Errors
    /// [`ClientError::Late`] if no node has reported it in time. The order is then neither refunded nor a conflict.
    async fn receipt_of_earlier(
        &self,
        leg: &CheckedLeg,
        earlier: &Referred,
        history: &OrderHistory<'_>,
        index: usize,
    ) -> Result<Receipt, ClientError> {
        let late = || ClientError::Late(NodeError::Silent { node: earlier.from.home() }.into());
        let found = self.find_approval(earlier.id, Payer::Part(earlier.from)).await.ok_or_else(late)?;
        let paid = leg.may_pay_less().then(|| history.amount(index));

        // The search by id may have missed a duplicate, and then has the refunds of both payments.
        let mut receipt = Receipt { paid_before: Some(earlier.id), paid, refunded: None, ..found };
        receipt.set_refunded(history.refunded(index));
        Ok(receipt)
    }

    /// Returns the payments with the reference of a leg, from a node that knows the payment `id`. Returns none if the
    /// nodes cannot tell this client, for example because they have no index.
    ///
    /// # Errors
    /// The search was cut short.
    async fn find_earlier(&self, leg: &CheckedLeg, id: Option<TransferId>) -> Result<EarlierPayments, ClientError> {
        let CheckedLeg { from, to, ref details, .. } = *leg;
        let Some(reference) = details.reference.as_deref() else { return Ok(EarlierPayments::default()) };

        // The home of the payee decides about refunds, so it knows them first. If it does not know the payment yet, it
        // has refunded nothing.
        let payee_home = self.directory.serving_node(to.home());
        let mut at_payee = EarlierPayments::default();
        if !self.attempt.is_unresponsive(payee_home)
            && let Ok(heard) = self.referred_from(Some(payee_home), reference, leg.payers(), WITHIN).await
            && heard.node == payee_home
        {
            at_payee.has_heard_payee = !self.has_limited_payee(leg) || self.settle_refunds(leg).await;
            if heard.told.iter().any(|paid| Some(paid.id) == id) {
                at_payee.entries = heard.told;
                if leg.other_refunding_site().is_none() {
                    return Ok(at_payee);
                }
            }
        }

        // The deciding site comes next, because it also knows the unsettled refunds of its own tills. It has just
        // answered the order, so the client waits longer for it.
        let refunded = |all: &[Referred]| sum(all.iter().filter_map(|paid| paid.refunded));
        match self.search_reference(Some(from.home()), reference, &ReferOptions::of_payers(leg.payers()), GRACE).await {
            Ok(at_site) if at_payee.entries.is_empty() || refunded(&at_site.found) > refunded(&at_payee.entries) => {
                Ok(EarlierPayments { entries: at_site.found, ..at_payee })
            }
            Ok(_) | Err(ClientError::Failed(_)) => Ok(at_payee),
            Err(error) => Err(error),
        }
    }
}

/// Returns the result of a leg that was paid earlier, and whose refunds could not be read in time. An approval would
/// tell a shop to deliver an order that it may have voided.
fn maybe_refunded(leg: &CheckedLeg, error: &ClientError) -> Receipt {
    let why = Why::Deadline { within: WITHIN, last: error.node_error() };
    // A retry must name the site that has stood in for the home.
    let payer = leg.is_order_at_site().then_some(leg.from);
    Receipt { payer, ..Outcome::Unknown(Unknown { id: leg.id, why }).into() }
}
