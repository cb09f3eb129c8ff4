//! Payments that were made before under the same reference: the sites that made them, and their refunds.
//!
//! A *reference* is the name that a caller gives to an *order*, such as an invoice number. Two sites that are cut off
//! from each other may both pay the same order. The payment of which more is *kept*, that is, not refunded, then
//! counts.

use std::cmp::Reverse;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use tokio::time::Instant;

use super::checked_leg::CheckedLeg;
use super::payments::Payment;
use crate::client::error::NodeError;
use crate::client::order_scope::GRACE;
use crate::client::{Client, ClientError, ListedPayment, Outcome, Payer, Receipt, Referred, Unknown, Why};
use crate::ledger::{Cause, PaymentPart};
use crate::types::{AccountId, Amount, NodeId, TransferId, sum};
use crate::wire::client::{CallBody, ReferOptions, ReplyBody};

/// Time limit for one search for refunds. All searches of an order also share the order's limit.
const WITHIN: Duration = Duration::from_secs(2);

/// The number of searches in progress at once.
const SEARCHES_MAX: usize = 16;

impl Referred {
    /// Returns true if the whole amount is refunded.
    pub(crate) fn is_refunded(&self) -> bool {
        self.refunded.is_some_and(|refunded| refunded >= self.amount)
    }

    /// Returns the amount that the payee has not refunded.
    pub(crate) fn kept(&self) -> Amount {
        self.amount.checked_sub(self.refunded.unwrap_or_default()).unwrap_or_default()
    }

    /// Returns true if another site has made `other`, which has the same reference, for one of the same payers (S11).
    pub(in crate::client) fn is_paid_again_by(&self, other: &Self) -> bool {
        other.from.home() != self.from.home() && self.payers().any(|payer| other.payers().any(|one| one == payer))
    }

    fn payers(&self) -> impl Iterator<Item = AccountId> {
        self.named.iter().copied().chain([self.from.whole()])
    }
}

impl CheckedLeg {
    /// Returns the deciding site, if its tills may have voided this sale before the payee's home knows that (C6).
    pub(super) fn other_refunding_site(&self) -> Option<NodeId> {
        Some(self.payment.from.home()).filter(|site| self.manner.is_alone && *site != self.payment.to.home())
    }

    /// Returns true if an earlier payment with the reference of this leg pays it. `all` has its other entries.
    fn is_paid_with(&self, earlier: &Referred, all: &[Referred]) -> bool {
        let entries = all.iter().filter(|entry| entry.is_same_payment(earlier));
        let entries: Vec<_> = entries.map(|entry| PaymentPart::new(entry.from, entry.to, entry.amount)).collect();
        self.is_paid_by(&entries) && earlier.details.refund_of == self.payment.details.refund_of
    }
}

impl Client {
    /// Adds the payer and the refunds of earlier payments to their receipts. Another site may have made the payment
    /// (S10), and an order that was paid and refunded is not paid now.
    pub(super) async fn describe_earlier(
        &self,
        legs: &[CheckedLeg],
        results: &mut [Result<Receipt, ClientError>],
        together: bool,
    ) {
        if legs.len() > SEARCHES_MAX {
            Box::pin(self.mark_unrefunded(legs, results, WITHIN)).await;
        }

        let earlier = legs.iter().zip(&mut *results).filter(|(leg, result)| match result {
            Ok(receipt) => {
                receipt.lacks_refunds && (receipt.was_paid_before() || leg.payment.details.reference.is_some())
            }
            Err(ClientError::Conflict(_)) => !together && leg.payment.details.is_invoice(),
            Err(_) => false,
        });
        let descriptions: Vec<_> = earlier.map(|(leg, result)| self.describe(leg, result, together)).collect();
        if descriptions.is_empty() {
            return;
        }
        let searches: Vec<_> = iter(descriptions).buffer_unordered(SEARCHES_MAX).collect().await;

        // All legs of a group have one outcome.
        if together && let Some(error) = searches.into_iter().find_map(Result::err) {
            legs.iter().zip(results).for_each(|(leg, result)| *result = Ok(maybe_refunded(leg, &error)));
        }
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
        if !leg.payment.details.reference_kind.is_payment() {
            self.describe_hold(leg, receipt).await;
            return Ok(());
        }

        let all = match self.find_earlier(leg, receipt.id).await {
            Ok(all) => all,
            // A refund cannot be undone, so its approval needs no search.
            Err(_) if leg.is_refund() => return Ok(()),
            Err(error) => {
                *receipt = maybe_refunded(leg, &error);
                return Err(error);
            }
        };

        let corrected = match leg.others[..] {
            [] => self.describe_paid_before(leg, receipt, &all, is_in_group).await,
            _ => self.describe_earlier_parts(leg, receipt, &all).await,
        };
        match corrected {
            Some(Err(error @ ClientError::Late(_))) => {
                *receipt = maybe_refunded(leg, &error);
                return Err(error);
            }
            Some(corrected) => *result = corrected,
            None if receipt.lacks_refunds => self.add_refunds_by_id(leg, receipt).await?,
            None => {}
        }
        Ok(())
    }

    /// Looks up the refunds of an earlier payment that the search by reference has missed. A node up to release 0.8.0
    /// returns only the newest 1,000 payments of all payers.
    async fn add_refunds_by_id(&self, leg: &CheckedLeg, receipt: &mut Receipt) -> Result<(), ClientError> {
        let Some(id) = receipt.id else { return Ok(()) };
        let payer = Payer::Account(leg.payment.from.whole());
        let payee_home = leg.payment.to.home();
        let site = if self.is_unresponsive(payee_home) { leg.payment.from.home() } else { payee_home };
        let findings = self.search_id_at(Some(site), id, payer, WITHIN).await;
        if let Err(error @ ClientError::Late(_)) = &findings
            && !leg.is_refund()
        {
            *receipt = maybe_refunded(leg, error);
            return Err(error.clone());
        }

        if let Some(found) =
            findings.ok().and_then(|findings| findings.approval_of(payer)).filter(|one| !one.lacks_refunds)
        {
            receipt.set_refunded(Some(found.refunded.unwrap_or_default()));
        }
        Ok(())
    }

    /// Adds the end of an earlier hold, which a retry may have named differently.
    async fn describe_hold(&self, leg: &CheckedLeg, receipt: &mut Receipt) {
        let Payment { from, to, ref details, .. } = leg.payment;
        let Some(id) = receipt.id.filter(|_| details.until_ms.is_some()) else { return };
        // The client may read only one of the two accounts.
        for account in [receipt.parts.first().map_or(from, |part| part.from).whole(), to] {
            let listed = self.try_once(from.home(), Instant::now() + WITHIN, CallBody::Holds { account }).await;
            if let Ok(ReplyBody::Holds(holds)) = listed {
                receipt.until_ms = holds.iter().find(|hold| hold.id == id).map(|hold| hold.until_ms);
                return;
            }
        }
    }

    /// Adds the refunds of all parts to the receipt of an earlier payment with several payers. Returns another receipt
    /// if two sites have paid the order, and refunds have left more of the other payment.
    async fn describe_earlier_parts(
        &self,
        leg: &CheckedLeg,
        receipt: &mut Receipt,
        all: &[Referred],
    ) -> Option<Result<Receipt, ClientError>> {
        let is_part =
            |paid: &&Referred| Some(paid.id) == receipt.id && receipt.parts.iter().any(|part| part.from == paid.from);
        let paid = all.iter().find(is_part)?;
        // A payment with several payers has an entry for each. `total` adds up one figure over these entries.
        let total = |payment: &Referred, of: fn(&Referred) -> Amount| {
            sum(all.iter().filter(|entry| entry.is_same_payment(payment)).map(of))
        };
        let whole = |entry: &Referred| entry.amount;
        let refunded = |entry: &Referred| entry.refunded.unwrap_or_default();
        receipt.set_refunded(Some(total(paid, refunded)));
        // Look for a payment of the same order by another site, of which more is kept.
        let fits = |other: &&Referred| paid.is_paid_again_by(other) && leg.is_paid_with(other, all);
        let other = all.iter().filter(fits).max_by_key(|other| total(other, Referred::kept))?;
        if receipt.refunded == Some(Amount::ZERO) || total(other, Referred::kept) <= total(paid, Referred::kept) {
            return None;
        }
        Some(self.receipt_of_earlier(other, leg).await.map(|remaining| Receipt {
            refunded: Some(total(other, refunded)),
            paid: Some(total(other, whole)),
            balance: receipt.balance,
            accounts: receipt.accounts.clone(),
            ..remaining
        }))
    }

    /// Completes the receipt of an earlier payment. Returns another result if two sites have paid the order, and
    /// refunds have left more of the other payment. A site knows only one of the two, and their amounts may differ.
    async fn describe_paid_before(
        &self,
        leg: &CheckedLeg,
        receipt: &mut Receipt,
        all: &[Referred],
        is_in_group: bool,
    ) -> Option<Result<Receipt, ClientError>> {
        let payment = &leg.payment;
        let (Some(id), Outcome::Approved(approval)) = (receipt.id, &mut receipt.outcome) else { return None };

        // Only a settled payment can be another site's.
        let is_settled = approval.height.is_some();
        let is_same = |paid: &&Referred| {
            paid.id == id && (paid.from == payment.from || is_settled && paid.from.whole() == payment.from.whole())
        };
        let paid = all.iter().filter(is_same).min_by_key(|paid| paid.from != payment.from)?;
        if paid.from != payment.from {
            approval.origin = self.directory.serving_node(paid.from.home());
            receipt.payer = Some(paid.from);
        }
        receipt.set_refunded(paid.refunded);

        // Among the payments of other sites, prefer one of which more is kept than of `paid`, and then one that fits
        // the request.
        let others = all.iter().filter(|other| paid.is_paid_again_by(other) && other.to == paid.to);
        let other =
            others.max_by_key(|other| (other.kept() > paid.kept(), leg.is_paid_with(other, all), other.kept()))?;
        if paid.kept() == paid.amount || other.kept() <= paid.kept() {
            return None;
        }
        if leg.is_paid_with(other, all) {
            let remaining = self.receipt_of_earlier(other, leg).await;
            let accounts = receipt.accounts.clone();
            return Some(remaining.map(|remaining| Receipt { balance: receipt.balance, accounts, ..remaining }));
        }
        // The result is that of an order with only the remaining payment. But all legs of a group have one outcome.
        (paid.is_refunded() && !is_in_group).then_some(Err(ClientError::Conflict(payment.id)))
    }

    /// Finds the payment of an order that two sites have paid, if the site that reported a conflict knows the other one.
    async fn find_despite_conflict(&self, leg: &CheckedLeg) -> Option<Result<Receipt, ClientError>> {
        let payment = &leg.payment;
        let reference = payment.details.reference.as_deref()?;
        let all = self.referred_from(Some(payment.from.home()), reference, leg.payers(), WITHIN).await.ok()?.told;
        let is_one_of_two = |paid: &&Referred| all.iter().any(|other| paid.is_paid_again_by(other));
        let fitting = all.iter().filter(|paid| leg.is_paid_with(paid, &all) && !paid.is_refunded());
        Some(self.receipt_of_earlier(fitting.filter(is_one_of_two).max_by_key(|paid| paid.kept())?, leg).await)
    }

    /// Looks up the receipt of a payment that the search by reference has found.
    ///
    /// # Errors
    /// [`ClientError::Late`] if no node has reported it in time. The order is then neither refunded nor a conflict.
    async fn receipt_of_earlier(&self, earlier: &Referred, leg: &CheckedLeg) -> Result<Receipt, ClientError> {
        let late = || ClientError::Late(NodeError::Silent { node: earlier.from.home() }.into());
        let found = self.find_approval(earlier.id, Payer::Part(earlier.from)).await.ok_or_else(late)?;
        let paid = leg.may_pay_less().then_some(earlier.amount);

        // The search by id adds up the refunds of all sites' payments with that id. `earlier` has only its own share.
        let mut receipt = Receipt { cause: Some(Cause::PaidBefore(earlier.id)), paid, refunded: None, ..found };
        receipt.set_refunded(earlier.refunded);
        Ok(receipt)
    }

    /// Returns the payments with the reference of a leg, from a node that knows the payment `id`. Returns none if the
    /// nodes cannot tell this client, for example because they have no index.
    ///
    /// # Errors
    /// The search was cut short.
    async fn find_earlier(&self, leg: &CheckedLeg, id: Option<TransferId>) -> Result<Vec<Referred>, ClientError> {
        let Payment { from, to, ref details, .. } = leg.payment;
        let Some(reference) = details.reference.as_deref() else { return Ok(Vec::new()) };

        // The home of the payee decides about refunds, so it knows them first. If it does not know the payment yet, it
        // has refunded nothing.
        let payee_home = self.directory.serving_node(to.home());
        let mut at_payee = Vec::new();
        if !self.is_unresponsive(payee_home)
            && let Ok(heard) = self.referred_from(Some(payee_home), reference, leg.payers(), WITHIN).await
            && heard.node == payee_home
            && heard.told.iter().any(|paid| Some(paid.id) == id)
        {
            if leg.other_refunding_site().is_none() {
                return Ok(heard.told);
            }
            at_payee = heard.told;
        }

        // The deciding site comes next, because it also knows the unsettled refunds of its own tills. It has just
        // answered the order, so the client waits longer for it.
        let refunded = |all: &[Referred]| sum(all.iter().filter_map(|paid| paid.refunded));
        match self.search_reference(Some(from.home()), reference, &ReferOptions::of_payers(leg.payers()), GRACE).await {
            Ok(at_site) if at_payee.is_empty() || refunded(&at_site.found) > refunded(&at_payee) => Ok(at_site.found),
            Ok(_) | Err(ClientError::Failed(_)) => Ok(at_payee),
            Err(error) => Err(error),
        }
    }
}

/// Returns the result of a leg that was paid earlier, and whose refunds could not be read in time. An approval would
/// tell a shop to deliver an order that it may have voided.
fn maybe_refunded(leg: &CheckedLeg, error: &ClientError) -> Receipt {
    Outcome::Unknown(Unknown { id: leg.id(), why: Why::Deadline { within: WITHIN, last: error.node_error() } }).into()
}

/// A settled payment, with the refunds that a node has reported for its id.
pub(in crate::client) struct Refundable<'a> {
    /// The payer's account, the payee and the id. A refund names no more than these.
    key: (AccountId, AccountId, TransferId),
    time_ms: u64,
    amount: Amount,
    refunded: &'a mut Option<Amount>,
}

impl<'a> Refundable<'a> {
    /// Returns `None` for an unsettled payment: its site reports the refunds of that payment alone.
    pub(in crate::client) fn of_referred(payment: &'a mut Referred) -> Option<Self> {
        let is_settled = payment.is_settled();
        let Referred { id, from, to, amount, time_ms, refunded, .. } = payment;
        let key = (from.whole(), *to, *id);
        is_settled.then_some(Self { key, time_ms: *time_ms, amount: *amount, refunded })
    }

    pub(in crate::client) fn of_listed(payment: &'a mut ListedPayment) -> Self {
        let ListedPayment { id, from, to, amount, time_ms, refunded, .. } = payment;
        Self { key: (*from, *to, *id), time_ms: *time_ms, amount: *amount, refunded }
    }
}

/// Divides the refunds of an id among the payments that several sites have made with it. Nodes report the whole sum for
/// each of them. The latest payment is the duplicate, so it is refunded first.
pub(in crate::client) fn divide_refunds<'a>(payments: impl Iterator<Item = Refundable<'a>>) {
    let mut payments: Vec<_> = payments.filter(|payment| payment.refunded.is_some()).collect();
    payments.sort_by_key(|payment| (payment.key, Reverse(payment.time_ms)));
    for same_id in payments.chunk_by_mut(|one, other| one.key == other.key).filter(|same_id| same_id.len() > 1) {
        let mut left = same_id.iter().filter_map(|payment| *payment.refunded).max().unwrap_or_default();
        for payment in same_id {
            let part = left.min(payment.amount);
            *payment.refunded = Some(part);
            left = left.checked_sub(part).unwrap_or_default();
        }
    }
}
