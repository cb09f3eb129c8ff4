//! Decides what a refund means that names only its payment (Q3). Asks no node.
//!
//! [`Planner::plan`] takes the answers so far, and returns the long form of the leg, an error, or the next question. After
//! each answer it begins anew. A *sale* is the refunded payment, and a *first try* is a refund of it that has the leg's
//! reference. A *void* is a refund without an amount.

use std::collections::{BTreeMap, BTreeSet};

use super::sale::Sale;
use super::{Lookup, Till};
use crate::client::{Details, OneLeg, OrderError, Referred};
use crate::types::{AccountId, AccountList, Amount, NodeId, PAYERS_MAX, TransferId, sum};

/// Longest time between two payments that count as one order.
const ORDER_SPAN_MS_MAX: u64 = 15 * 60 * 1_000;

/// The part of a refund's plan that the client must remember.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Planned {
    /// The short form, if the amount is what seemed to be left. Another refund may have outdated that.
    pub(super) void: Option<OneLeg>,
    /// The other sales with the same name that the client may refund.
    pub(in crate::client) other_payments: Vec<TransferId>,
}

/// A search for sales at one site, or at all: by this id, or else by the name as a reference.
pub(super) type Search = (Option<NodeId>, Option<TransferId>);

/// A fact that the plan needs.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Question {
    Sales(Search),
    /// The other uses of the name, at one site or at all.
    OtherUses(Option<NodeId>),
    /// The entries with the refund's reference, at one site or at all. The search may fail unless it `is_needed`.
    Tries {
        site: Option<NodeId>,
        is_needed: bool,
    },
    MayDebit(AccountId),
    /// Whether the order of a sale has opened its payee (Q5).
    HasOpened(Box<Sale>),
    /// Whether the deciding site knows a sale of another site. The only answer is yes, because the client waits for it.
    IsKnown {
        sale: Box<Sale>,
        site: NodeId,
        is_alone: bool,
    },
}

/// The answers so far.
#[derive(Default)]
pub(super) struct Answers {
    /// The sales, and the nodes that were not heard.
    pub(super) sales: BTreeMap<Search, (Vec<Sale>, BTreeSet<NodeId>)>,
    /// True if a search for the sales has missed a node for another reason than its lost store.
    pub(super) has_missed_node: bool,
    pub(super) other_uses: Option<OtherUses>,
    /// The name as an id, if a request with that id was refused.
    pub(super) refused: Option<TransferId>,
    pub(super) tries: BTreeMap<Option<NodeId>, Vec<Referred>>,
    pub(super) may_debit: BTreeMap<AccountId, bool>,
    pub(super) has_opened: BTreeMap<(TransferId, AccountId), bool>,
    pub(super) is_known: bool,
}

/// The uses of a name that is neither the id nor the reference of a sale.
#[derive(Default)]
pub(super) struct OtherUses {
    /// The sales that have the name as their key, or else the charges of the holds with the name.
    pub(super) sales: Vec<Sale>,
    /// The payments of the batches that have the name as their key.
    pub(super) batch: BTreeSet<TransferId>,
    /// The id and a description of any other request with the name.
    pub(super) unrefundable: Option<(TransferId, &'static str)>,
}

/// The reason why there is no plan yet.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Ask(Question),
    Fail(OrderError),
}

impl<E: Into<OrderError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Fail(error.into())
    }
}

/// A refund in its short form, and all that the client knows.
pub(super) struct Planner<'a> {
    pub(super) leg: &'a OneLeg,
    pub(super) lookup: &'a Lookup,
    pub(super) till: Option<&'a Till>,
    pub(super) answers: &'a Answers,
    /// The only site that takes the orders of the client.
    pub(super) bound_to: Option<NodeId>,
    /// Returns the node that decides for a site: its heir, if it has left the bank.
    pub(super) serving_node: &'a dyn Fn(NodeId) -> NodeId,
    /// Returns false for a site that is believed only about itself (T4).
    pub(super) believes: &'a dyn Fn(NodeId) -> bool,
}

impl<'a> Planner<'a> {
    /// Gives the refund the accounts of its sale. A retry gets those of the first try, and its amount.
    pub(super) fn plan(&self) -> Result<OneLeg, Stop> {
        let site = self.leg.site;
        self.leg.details.reference.as_ref().ok_or(OrderError::NoReference)?;
        let (sales, not_heard) = self.find_sales()?;
        let (sale, other_payments) = self.choose_sale(Sale::join_duplicates(sales.to_vec()))?;
        let from = self.refunding_account(&sale)?;
        if site.is_none() && not_heard.contains(&(self.serving_node)(from.home())) {
            // The silent site may know further refunds, or another payment that a first try has refunded.
            return Err(OrderError::NotAllHeard(not_heard).into());
        }
        // This comes after the search for the sale, so it finds a first try that `sale.refunded` includes.
        let refunding_site = site.unwrap_or(from.home());
        let first_try = self.find_first_try(&sale, refunding_site, &not_heard)?;
        if first_try.is_empty() {
            self.check_drawer(&sale)?;
        }

        let to = AccountList::new(sale.payers.iter().map(|payer| payer.whole()))?;
        let mut leg = OneLeg { from: from.into(), to, ..self.leg.clone() };
        leg.details.refund_of = Some(sale.id);
        self.till.into_iter().for_each(|till| till.pay_customers_here(&mut leg));
        if let Some(first) = first_try.first() {
            if self.bound_to.is_some_and(|site| site != (self.serving_node)(first.from.home())) {
                return Err(OrderError::RefundedElsewhere(first.from.home(), first.id).into());
            }
            follow_first_try(&mut leg, first.from, &first_try);
        }
        leg.manner.is_alone |= leg.site.is_some() && !leg.declines_alone;
        if self.lookup.lacks_amount {
            leg.amount = self.amount_of_void(&sale, &first_try)?;
        }
        if first_try.is_empty() {
            self.check_known(&sale, refunding_site, leg.manner.is_alone)?;
        }

        let may_be_outdated = self.lookup.lacks_amount && first_try.is_empty() && sale.left() > Amount::ZERO;
        let void = may_be_outdated.then(|| OneLeg { lookup: Some(self.lookup.clone().into()), ..self.leg.clone() });
        Ok(OneLeg { planned: Some(Planned { void, other_payments }.into()), ..leg })
    }

    /// Makes sure that the deciding site knows the sale, because its refusal would say that there is none.
    fn check_known(&self, sale: &Sale, site: NodeId, is_alone: bool) -> Result<(), Stop> {
        let is_seller = (self.serving_node)(sale.site()) == (self.serving_node)(site);
        let has_found =
            |((asked, _), (sales, _)): (&Search, &(Vec<Sale>, _))| *asked == Some(site) && !sales.is_empty();
        if is_seller || self.answers.is_known || self.answers.sales.iter().any(has_found) {
            return Ok(());
        }
        Err(Stop::Ask(Question::IsKnown { sale: sale.clone().into(), site, is_alone }))
    }

    fn amount_of_void(&self, sale: &Sale, first_try: &[&Referred]) -> Result<Amount, OrderError> {
        let first = sum(first_try.iter().map(|entry| entry.amount));
        Ok(match first_try {
            [] if sale.has_hidden_payers => return Err(OrderError::HiddenPayers),
            // The site gets the whole amount to refuse.
            [] if sale.left() == Amount::ZERO => sale.amount,
            [] => sale.left(),
            // The first try has passed over what is left, and the answer reports that as the rest.
            _ if self.leg.manner.pays_part => sum([first, sale.left()]).min(sale.amount.max(first)),
            _ => first,
        })
    }

    /// Returns the sales with the name, and the nodes that were not heard. Asks the site of the refund first, which may be
    /// cut off.
    fn find_sales(&self) -> Result<(&'a [Sale], BTreeSet<NodeId>), Stop> {
        let name = self.lookup.name();
        Details::new(name, "", None)?;

        // A ULID counts as an id first, because anybody can use it as a reference. A UUID is a reference more often.
        let ids = match name.parse().ok() {
            Some(id) if name.contains('-') => vec![None, Some(id)],
            Some(id) => vec![Some(id), None],
            None => vec![None],
        };

        let mut not_heard = BTreeSet::new();
        for site in self.leg.site.map(Some).into_iter().chain([None]) {
            for search in ids.iter().map(|id| (site, *id)) {
                let (sales, silent) = self.answers.sales.get(&search).ok_or(Stop::Ask(Question::Sales(search)))?;
                if !sales.is_empty() {
                    return Ok((sales, silent.clone()));
                }
                not_heard.extend(silent);
            }
        }

        // A site does not wait for unreachable nodes a second time.
        let question = Question::OtherUses(self.leg.site.filter(|_| !not_heard.is_empty()));
        let other_uses = self.answers.other_uses.as_ref().ok_or(Stop::Ask(question))?;
        if other_uses.sales.is_empty() {
            return Err(self.error_without_sale(other_uses, not_heard).into());
        }
        Ok((&other_uses.sales, not_heard))
    }

    fn error_without_sale(&self, other_uses: &OtherUses, not_heard: BTreeSet<NodeId>) -> OrderError {
        let refused = self.answers.refused.map(|id| (id, "a request that was refused"));
        match other_uses.unrefundable.or(refused) {
            // Without a site, a silent one may have made the payment, and a first try of this refund.
            _ if self.leg.site.is_none() && !not_heard.is_empty() => OrderError::NotAllHeard(not_heard),
            _ if !other_uses.batch.is_empty() => OrderError::WholeBatch(other_uses.batch.iter().copied().collect()),
            Some((id, what)) => OrderError::NotRefundable { id, what, not_heard },
            None => OrderError::UnknownPayment(not_heard),
        }
    }

    /// Prefers the sales that the client may refund, then the one that a first try has refunded, and then those of the
    /// refund's own site. Also returns the ids of the other ones that it may refund.
    fn choose_sale(&self, sales: Vec<Sale>) -> Result<(Sale, Vec<TransferId>), Stop> {
        if let [only] = &sales[..] {
            return Ok((only.clone(), Vec::new()));
        }
        let is_here = |account: AccountId| self.leg.site.is_none_or(|site| site == account.home());
        let tries = self.tries_at(self.leg.site, true)?;
        let mut ranked = Vec::new();
        for sale in sales {
            let may_refund = self.may_debit(self.refunding_account(&sale)?)?;
            let is_retry = tries.iter().any(|entry| is_here(entry.from) && sale.is_refunded_by(entry));
            ranked.push(([may_refund, is_retry, is_here(sale.payee), is_here(sale.payers[0])], sale));
        }
        let highest = ranked.iter().map(|(rank, _)| *rank).max();
        let best: Vec<_> = ranked.iter().filter(|(rank, _)| Some(*rank) == highest).map(|(_, sale)| sale).collect();
        let Some(chosen) = self.choose_among_equals(&best) else {
            return Err(OrderError::SeveralPayments(best.iter().map(|sale| sale.id).collect()).into());
        };
        let others = ranked.iter().filter(|([may_refund, ..], sale)| *may_refund && sale != chosen);
        Ok((chosen.clone(), others.filter(|(_, sale)| sale.left() > Amount::ZERO).map(|(_, sale)| sale.id).collect()))
    }

    /// Returns the only sale. If a till voids an order that several cards have paid in turn, returns the last of its
    /// payments of which something is left.
    fn choose_among_equals<'s>(&self, sales: &[&'s Sale]) -> Option<&'s Sale> {
        let can_choose = sales.len() == 1 || self.till.is_some() && self.lookup.lacks_amount && are_one_order(sales);
        let last = sales.iter().copied().max_by_key(|sale| (sale.left() > Amount::ZERO, sale.time_ms, sale.id));
        last.filter(|_| can_choose)
    }

    /// Returns the account that was paid. If that is another shop's, returns its *namesake*: the account with its name at
    /// the site (C6).
    fn refunding_account(&self, sale: &Sale) -> Result<AccountId, Stop> {
        let Some(site) = self.leg.site else { return Ok(sale.payee) };
        let payee = sale.payee.whole();
        let namesake = AccountId::new(payee.name(), site).unwrap_or(payee);
        let is_customer = |account| self.till.and_then(|till| till.matches_parts(account));
        if sale.payee.home() == site
            || namesake == payee
            || is_customer(payee) != Some(false) && self.may_debit(payee)?
        {
            return Ok(payee);
        }
        // Two cards with one name belong to different people. The site judges the right to the one that was paid.
        let is_card = [payee, namesake].map(is_customer).contains(&Some(true)) || self.has_opened(sale)?;
        Ok(if is_card { payee } else { namesake })
    }

    /// Fails if a till would take back money that another site has loaded onto a card. The cashier would pay out of her
    /// own drawer, while the ledger credits that of the other site.
    fn check_drawer(&self, sale: &Sale) -> Result<(), Stop> {
        let Some(till) = self.till.filter(|till| self.leg.site == Some(till.site)) else { return Ok(()) };
        let drawer = sale.payers[0];
        let seller = (self.serving_node)(drawer.home());
        if seller == till.site || drawer.whole().home() == till.site || till.matches_parts(drawer.whole()) == Some(true)
        {
            return Ok(());
        }

        let is_card = till.matches_parts(sale.payee.whole()).map_or_else(|| self.has_opened(sale), Ok)?;
        if is_card { Err(OrderError::SoldElsewhere(seller, sale.payee.whole()).into()) } else { Ok(()) }
    }

    /// Returns the entries of a first try. Prefers one of `site`, which must answer.
    fn find_first_try(
        &self,
        sale: &Sale,
        site: NodeId,
        not_heard: &BTreeSet<NodeId>,
    ) -> Result<Vec<&'a Referred>, Stop> {
        let of_sale = |entries: &'a [Referred]| entries.iter().filter(|entry| sale.is_refunded_by(entry)).collect();

        // The usual void needs no question: the site has just reported its own sale without any refund.
        let node = (self.serving_node)(site);
        let has_reported = node == (self.serving_node)(sale.site()) && !not_heard.contains(&node);
        let has_none = has_reported && sale.is_unrefunded && !sale.has_hidden_payers;
        let mut entries: Vec<_> = if has_none { Vec::new() } else { of_sale(self.tries_at(Some(site), true)?) };

        // The seller may have an unsettled refund. If it is silent, the site finds out or refuses (C7).
        let others = (self.believes)(site).then(|| sale.payee.home());
        if entries.is_empty() && others != Some(site) {
            entries = of_sale(self.tries_at(others, false)?);
        }
        let payer = entries.iter().map(|entry| entry.from).min_by_key(|payer| payer.home() != site);
        entries.retain(|entry| Some(entry.from) == payer);
        Ok(entries)
    }

    fn tries_at(&self, site: Option<NodeId>, is_needed: bool) -> Result<&'a [Referred], Stop> {
        self.answers.tries.get(&site).map(Vec::as_slice).ok_or(Stop::Ask(Question::Tries { site, is_needed }))
    }

    fn may_debit(&self, account: AccountId) -> Result<bool, Stop> {
        self.answers.may_debit.get(&account).copied().ok_or(Stop::Ask(Question::MayDebit(account)))
    }

    fn has_opened(&self, sale: &Sale) -> Result<bool, Stop> {
        let answer = self.answers.has_opened.get(&(sale.id, sale.payee));
        answer.copied().ok_or_else(|| Stop::Ask(Question::HasOpened(sale.clone().into())))
    }
}

/// Returns true if payments with one reference look like one visit to a till. Otherwise they may be those of different
/// customers, because receipt numbers start again.
///
/// Refunded payments count too, or a second void would reach the other customer.
fn are_one_order(sales: &[&Sale]) -> bool {
    let belong_together = |one: &Sale, other: &Sale| {
        one.payee == other.payee
            && one.payers[0].home() == other.payers[0].home()
            && one.time_ms.abs_diff(other.time_ms) <= ORDER_SPAN_MS_MAX
    };
    sales.len() <= PAYERS_MAX && sales.iter().all(|one| sales.iter().all(|other| belong_together(one, other)))
}

/// Gives a refund the parts that its first try has used, whichever the client would choose now.
fn follow_first_try(leg: &mut OneLeg, payer: AccountId, entries: &[&Referred]) {
    if leg.site.is_some() || leg.from.first() != payer {
        leg.from = payer.whole().into();
        leg.site = Some(payer.home());
    }
    let is_elsewhere = |payee: &AccountId| payee.home() != leg.payee_site.unwrap_or(payee.whole().home());
    if let Some(payee) = entries.iter().map(|entry| entry.to).find(is_elsewhere) {
        leg.payee_site = payee.is_remote_part().then(|| payee.home());
    }
}

#[cfg(test)]
mod tests;
