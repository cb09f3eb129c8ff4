//! A refund that names only its payment (Q3).

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{Lookup, Till, search_time};
use crate::client::{Client, ClientError, Delivery, Details, Findings, OneLeg, OrderError, Payer, Referred};
use crate::ledger::{Action, Found};
use crate::types::{AccountId, AccountList, Amount, NodeId, TransferId, sum};
use crate::wire::client::CallBody;

/// A payment that can be refunded, with all its entries.
struct Sale {
    id: TransferId,
    /// The parts that have paid, in their order. There is at least one.
    payers: Vec<AccountId>,
    payee: AccountId,
    amount: Amount,
    refunded: Amount,
    /// True if the other fields lack payers that the client may not read.
    has_hidden_payers: bool,
}

impl Sale {
    fn all_with_id(findings: &Findings) -> Vec<Self> {
        let sale = |first: &Found| {
            let is_refund = first.details.as_ref().is_some_and(|details| details.refund_of.is_some());
            let is_payment = !is_refund && matches!(first.action(), Action::Transfer { .. });
            let whole = findings.receipt_with(first).filter(|_| is_payment)?;
            let others = first.parts.iter().skip(1).map(|part| part.from);
            Some(Self {
                id: first.id,
                payers: std::iter::once(first.from).chain(others).collect(),
                payee: first.to,
                amount: whole.amount.filter(|amount| *amount > Amount::ZERO)?,
                refunded: whole.refunded.unwrap_or_default(),
                has_hidden_payers: first.has_hidden_payers,
            })
        };
        findings.found.iter().filter(|found| findings.first_entry_with(found) == *found).filter_map(sale).collect()
    }

    fn all_with_reference(found: &[Referred]) -> Vec<Self> {
        let is_payment = |entry: &&Referred| {
            let details = &entry.details;
            entry.amount > Amount::ZERO && details.refund_of.is_none() && details.reference_kind.is_payment()
        };
        let mut entries: Vec<_> = found.iter().filter(is_payment).collect();
        // `named` has the last payer first.
        let position = |entry: &Referred| entry.named.iter().position(|payer| *payer == entry.from.whole());
        entries.sort_by_key(|entry| (entry.id, entry.from.home(), entry.to, entry.time_ms, Reverse(position(entry))));
        let sale = |entries: &[&Referred]| Self {
            id: entries[0].id,
            payers: entries.iter().map(|entry| entry.from).collect(),
            payee: entries[0].to,
            amount: sum(entries.iter().map(|entry| entry.amount)),
            refunded: sum(entries.iter().filter_map(|entry| entry.refunded)),
            has_hidden_payers: entries[0].has_hidden_payers,
        };
        entries.chunk_by(|one, other| one.is_same_payment(other)).map(sale).collect()
    }

    /// Joins what two sites have paid under one id (S11), because a refund cannot tell the two apart.
    fn join_duplicates(mut sales: Vec<Self>) -> Vec<Self> {
        sales.sort_by_key(|sale| (sale.id, sale.payee, sale.refunded));
        sales.dedup_by(|other, one| {
            let (shared, more): (Vec<_>, Vec<AccountId>) = other.payers.iter().partition(|part| one.is_paid_by(**part));
            let is_duplicate = (one.id, one.payee) == (other.id, other.payee) && !shared.is_empty();
            one.payers.extend(more.into_iter().filter(|_| is_duplicate));
            is_duplicate
        });
        sales
    }

    fn is_paid_by(&self, account: AccountId) -> bool {
        self.payers.iter().any(|payer| payer.whole() == account.whole())
    }

    fn is_refunded_by(&self, entry: &Referred) -> bool {
        entry.details.refund_of == Some(self.id) && self.is_paid_by(entry.to)
    }
}

/// Gives a refund the parts that its first try has used, whichever the client would choose now.
fn follow_first_try(leg: &mut OneLeg, payer: AccountId, entries: &[Referred]) {
    if leg.site.is_some() || leg.from.first() != payer {
        leg.from = payer.whole().into();
        leg.site = Some(payer.home());
    }
    let is_elsewhere = |payee: &AccountId| payee.home() != leg.payee_site.unwrap_or(payee.whole().home());
    if let Some(payee) = entries.iter().map(|entry| entry.to).find(is_elsewhere) {
        leg.payee_site = payee.is_remote_part().then(|| payee.home());
    }
}

impl Client {
    /// Gives a refund the accounts of its payment. A retry gets those of the first try, and its amount.
    pub(super) async fn complete_refund(
        &self,
        leg: &mut OneLeg,
        lookup: &Lookup,
        till: Option<&Till>,
        delivery: Delivery,
    ) -> Result<(), OrderError> {
        let reference = leg.details.reference.clone().ok_or(OrderError::NoReference)?;
        let (sales, not_heard) = self.find_sales(lookup, leg.site, delivery).await?;
        let sale = self.choose_sale(Sale::join_duplicates(sales), &reference, leg.site, till, delivery).await?;
        let from = self.refunding_account(&sale, leg.site, till, delivery).await;
        if leg.site.is_none() && not_heard.contains(&self.directory.serving_node(from.home())) {
            // The silent site may know further refunds, or another payment that a first try has refunded.
            return Err(OrderError::NotAllHeard(not_heard));
        }
        // This comes after the search for the sale, so it finds a first try that `sale.refunded` includes.
        let earlier = self.find_first_try(&sale, &reference, leg.site.unwrap_or(from.home()), delivery).await?;

        leg.details.refund_of = Some(sale.id);
        leg.from = from.into();
        leg.to = AccountList::new(sale.payers.iter().map(|payer| payer.whole()))?;
        till.into_iter().for_each(|till| till.pay_customers_here(leg));
        if let Some(first) = earlier.first() {
            if self.directory.bound_to().is_some_and(|site| site != self.directory.serving_node(first.from.home())) {
                return Err(OrderError::RefundedElsewhere(first.from.home(), first.id));
            }
            follow_first_try(leg, first.from, &earlier);
        }
        leg.manner.is_alone |= leg.site.is_some() && !leg.declines_alone;
        if lookup.lacks_amount {
            if sale.has_hidden_payers && earlier.is_empty() {
                return Err(OrderError::HiddenPayers);
            }
            // If nothing is left, the site gets the whole amount to refuse.
            let amounts = [sum(earlier.iter().map(|entry| entry.amount)), sale.amount.saturating_sub(sale.refunded)];
            leg.amount = amounts.into_iter().find(|amount| *amount > Amount::ZERO).unwrap_or(sale.amount);
        }
        Ok(())
    }

    /// Returns the entries of a refund of this sale that has the reference. Prefers one of `site`, which must answer.
    async fn find_first_try(
        &self,
        sale: &Sale,
        reference: &str,
        site: NodeId,
        delivery: Delivery,
    ) -> Result<Vec<Referred>, ClientError> {
        let mut entries = self.find_referred_at(Some(site), reference, search_time(Some(site), delivery)).await?.found;
        // A limited site is believed only about itself (T4), and the seller may have an unsettled refund.
        let others = self.directory.believes(site).then(|| sale.payee.home());
        if others != Some(site) && !entries.iter().any(|entry| sale.is_refunded_by(entry)) {
            let findings = self.find_referred_at(others, reference, search_time(None, delivery)).await;
            entries = findings.map(|findings| findings.found).unwrap_or_default();
        }
        entries.retain(|entry| sale.is_refunded_by(entry));
        let payer = entries.iter().map(|entry| entry.from).min_by_key(|payer| payer.home() != site);
        entries.retain(|entry| Some(entry.from) == payer);
        Ok(entries)
    }

    /// Returns the payments with a name, and the nodes that were not heard. Asks the site of the refund first, which may be cut off.
    async fn find_sales(
        &self,
        lookup: &Lookup,
        site: Option<NodeId>,
        delivery: Delivery,
    ) -> Result<(Vec<Sale>, BTreeSet<NodeId>), OrderError> {
        let name = lookup.payment.as_deref().unwrap_or_default().trim();
        Details::new(name, "", None)?;
        // `None` is the search by reference. An id comes first, because anybody can use it as a reference.
        let searches = name.parse().ok().map(Some).into_iter().chain([None]).chain(lookup.key_id.map(Some));
        let searches: Vec<Option<TransferId>> = searches.collect();
        let scopes: Vec<_> = site.map(Some).into_iter().chain([None]).collect();
        let mut not_heard = BTreeSet::new();
        for scope in scopes {
            for search in &searches {
                let within = search_time(scope, delivery);
                let (sales, silent) = if let Some(id) = *search {
                    let findings = self.search_id_at(scope, id, Payer::Any, within).await?;
                    (Sale::all_with_id(&findings), findings.not_heard)
                } else {
                    let findings = self.find_referred_at(scope, name, within).await?;
                    (Sale::all_with_reference(&findings.found), findings.not_heard)
                };
                if !sales.is_empty() {
                    return Ok((sales, silent.into_keys().collect()));
                }
                not_heard.extend(silent.into_keys());
            }
        }
        // Without a site, a silent one may have made the payment, and a first try of this refund.
        let is_final = site.is_some() || not_heard.is_empty();
        Err(if is_final { OrderError::UnknownPayment(not_heard) } else { OrderError::NotAllHeard(not_heard) })
    }

    /// Prefers the payments that the client may refund, then the one that a first try has refunded, and then those of the
    /// refund's own site.
    async fn choose_sale(
        &self,
        mut sales: Vec<Sale>,
        reference: &str,
        site: Option<NodeId>,
        till: Option<&Till>,
        delivery: Delivery,
    ) -> Result<Sale, OrderError> {
        if sales.len() > 1 {
            let is_here = move |account: AccountId| site.is_none_or(|site| site == account.home());
            let refunds = self.find_referred_at(site, reference, search_time(site, delivery)).await?.found;
            let mut ranked = Vec::new();
            for sale in sales {
                let from = self.refunding_account(&sale, site, till, delivery).await;
                let may_refund = self.may_debit(from, site, delivery).await;
                let is_retry = refunds.iter().any(|entry| is_here(entry.from) && sale.is_refunded_by(entry));
                ranked.push(([may_refund, is_retry, is_here(sale.payee), is_here(sale.payers[0])], sale));
            }
            let best = ranked.iter().map(|(rank, _)| *rank).max();
            sales = ranked.into_iter().filter(|(rank, _)| Some(*rank) == best).map(|(_, sale)| sale).collect();
        }
        let ids = sales.iter().map(|sale| sale.id).collect();
        sales.pop().filter(|_| sales.is_empty()).ok_or(OrderError::SeveralPayments(ids))
    }

    /// Returns the account that was paid. If that is another shop's, returns the one with its name at the site (C6).
    async fn refunding_account(
        &self,
        sale: &Sale,
        site: Option<NodeId>,
        till: Option<&Till>,
        delivery: Delivery,
    ) -> AccountId {
        let Some(site) = site else { return sale.payee };
        let payee = sale.payee.whole();
        let is_of_shop = till.is_some_and(|till| till.is_of_shop(payee));
        if sale.payee.home() == site || !is_of_shop && self.may_debit(payee, Some(site), delivery).await {
            return payee;
        }
        AccountId::new(payee.name(), site).unwrap_or(payee)
    }

    /// Returns false if a node denies a question that needs the right to debit this account.
    async fn may_debit(&self, account: AccountId, site: Option<NodeId>, delivery: Delivery) -> bool {
        let ask = move |_| CallBody::Used { account, key: Details::default() };
        !self.directory.greeter.has_identity()
            || !matches!(self.ask(site, true, search_time(None, delivery), ask).await, Err(ClientError::Failed(_)))
    }
}
