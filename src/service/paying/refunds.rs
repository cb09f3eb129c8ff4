//! Prepares refunds for the Ledger, in two steps:
//!
//! - [`Service::find_sales`] finds the accounts of the refunded payment. The customer may have a new card that has
//!   replaced the one that paid (C5), or return the goods at another shop (C6). A load of a lost card is
//!   refunded out of the new one (C14).
//! - [`Service::settlement_for_refunds`] asks for a settlement if the payment is unknown here, because it may be in the
//!   log of another site (R15, A4).
//!
//! A refund runs against its sale: its `from` is the shop's account, and its `to` is the customer's, which was the
//! *payer* of the sale. A *leg* is one payment, hold, charge, release or refund. Its `shares` are one request for each
//! of the customer's accounts. A leg `is_alone` if this site may decide it without the others.

use std::collections::BTreeSet;
use std::time::Duration;

use super::preparing::{AwaitedSettlement, SETTLED_WITHIN};
use crate::actors::index::Statements;
use crate::actors::message::{ReadReplacements, Recall};
use crate::ledger::{Deadline, Described, Found, LEVEL_WITH_REFUNDS_ELSEWHERE, Leg, Verdict};
use crate::service::{Service, WITHIN_MAX, stopped};
use crate::store::index::{PossiblePayer, Question, Replacements, SaleQuery};
use crate::types::{AccountId, Amount};
use crate::wire::client::Failure;

impl Service {
    /// Rewrites each refund so that it names the accounts of its payment: the replaced account that has paid, and the
    /// shop's account that was paid.
    pub(super) async fn find_sales(&self, index: &Statements, legs: &mut [Leg]) -> Result<(), Failure> {
        let is_unresolved = |share: &Described| share.details.replaces.is_none() && share.details.paid_to.is_none();
        let needs_search = |leg: &&mut Leg| leg.payment.details.is_refund() && leg.shares().all(is_unresolved);
        let refunds: Vec<_> = legs.iter_mut().filter(needs_search).collect();
        let (height, pairs) = self.ports.replacements.send(ReadReplacements).await.map_err(|_| stopped())?;
        let mut unsettled = Replacements::default();
        for (old, new) in pairs {
            unsettled.add(old, new);
        }
        let mut queries = Vec::new();
        for leg in &refunds {
            let predecessors = self.predecessors(leg.payment.request.from).await?;
            queries.extend(sale_queries(leg, predecessors.iter().map(|one| one.old).collect()));
        }
        let asked = queries.clone();
        let question = |reply_to| Question::Payers(asked, unsettled, reply_to);
        let answers = self.ask_for_order(index, question, Some(height)).await?;
        debug_assert_eq!(answers.len(), queries.len(), "the index answers each query");

        let mut answers = queries.into_iter().zip(answers);
        for leg in refunds {
            // Each part has one answer: the account that it names, and the accounts that this one has replaced.
            let mut payers = Vec::new();
            for (query, mut possible_payers) in answers.by_ref().take(leg.shares().count()) {
                self.add_own_sales(&query, &mut possible_payers).await?;
                payers.push(possible_payers);
            }
            assign_payers(leg, &payers);
            if leg.shares().any(|share| share.details.is_for_other_shop()) {
                self.allow_level_if_possible(LEVEL_WITH_REFUNDS_ELSEWHERE).await?;
            }
        }
        Ok(())
    }

    /// Adds the payments that this node has approved, and that its index may lack.
    async fn add_own_sales(&self, query: &SaleQuery, payers: &mut [PossiblePayer]) -> Result<(), Failure> {
        let has_one_payee = !query.is_of_any_shop && query.replaced.is_empty();
        let has_no_choice = |only: &PossiblePayer| only.payee.map_or(has_one_payee, |payee| payee == query.from);
        if matches!(payers, [only] if has_no_choice(only)) {
            return Ok(());
        }
        let ids = payers.iter().map(|payer| (query.payment, self.own_part_of(payer.account))).collect();
        let (_, found) = self.ports.recall.send(Recall(ids)).await.map_err(|_| stopped())?;
        for (payer, found) in payers.iter_mut().zip(found) {
            let is_paid = |found: &Found| matches!(found.verdict, Verdict::Approved(_)) && found.amount > Amount::ZERO;
            let payee = found.filter(is_paid).map(|found| found.to).filter(|payee| query.fits_payee(*payee));
            // A payment to the refunding account itself comes first.
            payer.payee = if payee == Some(query.from) { payee } else { payer.payee.or(payee) };
        }
        Ok(())
    }

    fn own_part_of(&self, account: AccountId) -> AccountId {
        account.whole().at(self.node).unwrap_or(account)
    }

    /// Returns the settlement to wait for, if neither the index nor this node has the payment of a refund.
    pub(super) async fn settlement_for_refunds(&self, legs: &[Leg]) -> Result<Option<AwaitedSettlement>, Failure> {
        let Some(until) = self.first_deadline_of_unknown(legs).await? else { return Ok(None) };
        let left = Duration::from_millis(until.0.saturating_sub(self.ports.steady.now().0));
        if legs.iter().any(|leg| leg.manner.is_alone) {
            // If the settlement fails, the Ledger decides by what it knows, and its refusal is final (A2).
            return self.short_settlement().await;
        }
        let within = match until {
            Deadline::NEVER => SETTLED_WITHIN,
            // The wait ends just after the deadline, so that the Ledger's refusal is final (R10).
            _ => left.min(WITHIN_MAX) + Duration::from_millis(1),
        };
        Ok(Some(AwaitedSettlement { within, optional_from: until }))
    }

    /// Returns the first deadline of the refunds whose payments this node does not know, or `None` if there are none.
    async fn first_deadline_of_unknown(&self, legs: &[Leg]) -> Result<Option<Deadline>, Failure> {
        // A refund to several payers also names those that paid nothing. The entries of a payment share a block (L16).
        let is_missing =
            |leg: &&Leg| leg.payment.details.is_refund() && leg.shares().all(|refund| refund.past.paid.is_none());
        let missing: Vec<_> = legs.iter().filter(is_missing).collect();
        if missing.is_empty() {
            return Ok(None);
        }
        let own_payment = |Described { request, details, .. }: &Described| {
            Some((details.refund_of?, self.own_part_of(details.refunded_payer(request.to))))
        };
        let ids = missing.iter().flat_map(|leg| leg.shares()).filter_map(own_payment).collect();
        let (_, found) = self.ports.recall.send(Recall(ids)).await.map_err(|_| stopped())?;
        let mut found = found.into_iter();
        let is_unknown = |leg: &&Leg| {
            let payee = leg.payment.details.refunded_payee(leg.payment.request.from);
            let is_paid = |found: &Found| matches!(found.verdict, Verdict::Approved(_)) && found.to == payee;
            // `count` consumes all answers for this leg, which `any` would not.
            found.by_ref().take(leg.shares().count()).flatten().filter(is_paid).count() == 0
        };
        Ok(missing.into_iter().filter(is_unknown).map(|leg| leg.payment.until).min())
    }

    /// Returns true if no settlement can hear this node now.
    pub(super) async fn is_cut_off(&self) -> Result<bool, Failure> {
        Ok(!self.status().await?.can_settle())
    }
}

/// Returns a query for each share of a refund whose payer has `replaced` these cards.
fn sale_queries(leg: &Leg, replaced: Vec<AccountId>) -> impl Iterator<Item = SaleQuery> {
    leg.shares().filter_map(move |Described { request, details, .. }| {
        let is_of_any_shop = leg.manner.is_alone && !details.has_terms();
        let replaced = if details.has_terms() { Vec::new() } else { replaced.clone() };
        Some(SaleQuery { payment: details.refund_of?, from: request.from, to: request.to, is_of_any_shop, replaced })
    })
}

/// Replaces each share of a refund by one for each of its `payers` that has paid. No payer gets two shares.
fn assign_payers(leg: &mut Leg, payers: &[Vec<PossiblePayer>]) {
    let mut assigned: BTreeSet<_> = leg.shares().map(|share| share.request.to.whole()).collect();
    let mut shares = Vec::new();
    for (named, payers) in leg.shares().zip(payers) {
        let count = shares.len();
        let has_paid = |payer: &&PossiblePayer| payer.payee.is_some();
        for &PossiblePayer { account, payee } in payers.iter().filter(has_paid) {
            let mut share = named.clone();
            share.details.replaces = (account != named.request.to).then(|| account.into());
            share.details.paid_to = payee.filter(|payee| *payee != named.request.from).map(Box::new);
            let gets_share = account == named.request.to || assigned.insert(account);
            shares.extend(gets_share.then_some(share));
        }
        if shares.len() == count {
            // No possible payer is known to have paid, so the Ledger decides the part as it was sent.
            shares.push(named.clone());
        }
    }
    // A refund that is held, or paid out of a hold, is a single entry, so it goes to the first payer only.
    let mut shares = shares.into_iter().take(if leg.payment.details.has_terms() { 1 } else { usize::MAX });
    if let Some(first) = shares.next() {
        leg.payment = first;
        leg.others = shares.collect();
    }
}
