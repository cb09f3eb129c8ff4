//! Works out the accounts and the amount of a refund that names only its payment (Q3).
//!
//! For example, a till sends the *short form* "refund S-1, with the reference V-1". A node needs the *long form*:
//! "pay 3.00 from `sales@B` to `card@B`, as a refund of the payment with this id".
//!
//! The planner does no I/O. When [`Planner::plan`] lacks a fact, it stops with a [`Question`]. `refunds.rs` then asks
//! the nodes, adds the result to the [`Answers`], and runs the plan again from its start. A `?` in this file therefore
//! means "ask or fail", and the order of the steps is the order of the questions.
//!
//! - The *sale* is the payment to refund, and its *name* is the text by which the refund refers to it: S-1.
//! - A *first try* is an approved refund of the sale with this refund's reference, V-1. If one exists, this is a retry.
//! - A *void* is a refund without an amount, which takes all that is left of the sale.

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
    /// The short form of a new void, kept to plan again if another refund changes what is left.
    pub(super) void: Option<OneLeg>,
    /// True if a void has found a first try that seems to be a partial refund. Only its site can tell, because the sale
    /// may have been read before that try was approved.
    pub(super) doubts_first_try: bool,
    /// The other sales with the same name that the client may refund.
    pub(in crate::client) other_payments: Vec<TransferId>,
}

/// The nodes that a question goes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    AllNodes,
    Site(NodeId),
}

impl Scope {
    /// Returns the scope in the form that the client's searches take.
    pub(super) fn site(self) -> Option<NodeId> {
        match self {
            Self::AllNodes => None,
            Self::Site(site) => Some(site),
        }
    }
}

/// A way to read the name of the sale.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SearchBy {
    Reference,
    Id(TransferId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SaleSearch {
    pub(super) scope: Scope,
    pub(super) by: SearchBy,
}

/// The result of a search for the sale.
#[derive(Clone)]
pub(super) struct FoundSales {
    pub(super) sales: Vec<Sale>,
    pub(super) not_heard: BTreeSet<NodeId>,
}

/// The effect of a failed search for first tries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Importance {
    /// The refund fails if the search does.
    Required,
    /// A failed search counts as having found nothing.
    Optional,
}

/// A fact that the plan needs.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Question {
    /// The payments that have the name as their id or reference.
    Sales(SaleSearch),
    /// The other requests that have the name.
    OtherUses(Scope),
    /// The entries with the refund's own reference, which include any first try.
    Tries(Scope, Importance),
    /// The client's permission to debit an account.
    MayDebit(AccountId),
    /// A question whether the sale has opened its payee's account, as the sale of a gift card does (Q5).
    HasOpened(Box<Sale>),
    /// A request to wait until `site` knows a sale that another site has approved.
    AwaitSale { sale: Box<Sale>, site: NodeId, is_alone: bool },
}

/// The answers to the questions so far. A missing key means that its question has not been asked.
#[derive(Default)]
pub(super) struct Answers {
    pub(super) searches: BTreeMap<SaleSearch, FoundSales>,
    /// True if a search for the sales has missed a node for another reason than its lost store.
    pub(super) has_missed_node: bool,
    pub(super) other_uses: Option<OtherUses>,
    /// The name as an id, if a request with that id was refused.
    pub(super) refused: Option<TransferId>,
    pub(super) tries: BTreeMap<Scope, Vec<Referred>>,
    pub(super) may_debit: BTreeMap<AccountId, bool>,
    /// The key is the id and the payee of a sale.
    pub(super) has_opened: BTreeMap<(TransferId, AccountId), bool>,
    pub(super) has_awaited_sale: bool,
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

/// The holder of an account, according to the `parts` of the till's site in the access file.
#[derive(PartialEq, Eq)]
enum AccountHolder {
    Customer,
    Business,
    /// The client is no till, or its site lists no `parts`.
    Unknown,
}

/// The preference for one of several sales with the same name. The highest rank wins, and each field counts only if
/// all fields above it are equal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SaleRank {
    /// The client may debit the account that would pay the refund.
    may_refund: bool,
    has_first_try: bool,
    is_payee_here: bool,
    is_approved_here: bool,
}

/// An earlier attempt of the refund that was approved.
struct FirstTry<'a> {
    id: TransferId,
    /// The part that has paid the refund.
    from: AccountId,
    /// The entries, one for each account that has got money back.
    entries: Vec<&'a Referred>,
}

impl<'a> Planner<'a> {
    /// Returns the long form of the refund.
    pub(super) fn plan(&self) -> Result<OneLeg, Stop> {
        if self.leg.details.reference.is_none() {
            return Err(OrderError::NoReference.into());
        }

        let FoundSales { sales, not_heard } = self.find_sales()?;
        let (sale, other_payments) = self.choose_sale(Sale::join_duplicates(sales))?;

        let from = self.refunding_account(&sale)?;
        let refunding_site = self.leg.site.unwrap_or(from.home());
        if self.leg.site.is_none() && not_heard.contains(&self.node_of(refunding_site)) {
            // The silent site may know further refunds, or another payment that a first try has refunded.
            return Err(OrderError::NotAllHeard(not_heard).into());
        }

        // This comes after the search for the sale, so it finds a first try that `sale.refunded` includes.
        let first_try = self.find_first_try(&sale, refunding_site, &not_heard)?;
        let leg = match &first_try {
            Some(first_try) => self.plan_retry(&sale, from, first_try)?,
            None => self.plan_new_refund(&sale, from, refunding_site)?,
        };

        // If another refund gets ahead of a new void, `voids.rs` plans again from the short form.
        let may_be_outdated = self.is_void() && first_try.is_none() && sale.left() > Amount::ZERO;
        let void = may_be_outdated.then(|| OneLeg { lookup: Some(self.lookup.clone().into()), ..self.leg.clone() });

        // A void leaves nothing of its sale, unless it may skip closed payers.
        let leaves_rest = first_try.is_some_and(|tried| tried.amount() < sale.amount) && sale.left() > Amount::ZERO;
        let doubts_first_try = leaves_rest && self.is_void() && !self.leg.manner.is_up_to;
        Ok(OneLeg { planned: Some(Planned { void, doubts_first_try, other_payments }.into()), ..leg })
    }

    /// Returns the sales of the first search that finds any. The refund's own site comes first, because it may be cut
    /// off from the other nodes.
    fn find_sales(&self) -> Result<FoundSales, Stop> {
        // The name must be valid as a reference.
        let name = self.lookup.name();
        Details::new(name, "", None)?;

        // Search for a ULID as an id first, because anybody could copy it into another payment's reference. A UUID is
        // more often a reference.
        let may_be_uuid = name.contains('-');
        let readings: &[SearchBy] = match name.parse() {
            Ok(id) if may_be_uuid => &[SearchBy::Reference, SearchBy::Id(id)],
            Ok(id) => &[SearchBy::Id(id), SearchBy::Reference],
            Err(_) => &[SearchBy::Reference],
        };
        let scopes: &[Scope] = match self.leg.site {
            Some(site) => &[Scope::Site(site), Scope::AllNodes],
            None => &[Scope::AllNodes],
        };

        let mut not_heard = BTreeSet::new();
        for &scope in scopes {
            for &by in readings {
                let found = self.search(SaleSearch { scope, by })?;
                if !found.sales.is_empty() {
                    return Ok(found.clone());
                }
                not_heard.extend(&found.not_heard);
            }
        }

        // The name may be a key, or belong to a hold. A site does not wait for unreachable nodes a second time.
        let scope = if not_heard.is_empty() { Scope::AllNodes } else { self.own_scope() };
        let other_uses = self.other_uses(scope)?;
        if other_uses.sales.is_empty() {
            return Err(self.error_without_sale(other_uses, not_heard).into());
        }
        Ok(FoundSales { sales: other_uses.sales.clone(), not_heard })
    }

    fn error_without_sale(&self, other_uses: &OtherUses, not_heard: BTreeSet<NodeId>) -> OrderError {
        if self.leg.site.is_none() && !not_heard.is_empty() {
            // A silent site may have approved the sale, and a first try of this refund.
            return OrderError::NotAllHeard(not_heard);
        }
        if !other_uses.batch.is_empty() {
            return OrderError::WholeBatch(other_uses.batch.iter().copied().collect());
        }

        let refused = self.answers.refused.map(|id| (id, "a request that was refused"));
        match other_uses.unrefundable.or(refused) {
            Some((id, what)) => OrderError::NotRefundable { id, what, not_heard },
            None => OrderError::UnknownPayment(not_heard),
        }
    }

    /// Returns the sale with the highest [`SaleRank`], and the ids of the other sales that the client can still refund.
    fn choose_sale(&self, sales: Vec<Sale>) -> Result<(Sale, Vec<TransferId>), Stop> {
        if let [only] = &sales[..] {
            return Ok((only.clone(), Vec::new()));
        }

        let tries = self.tries(self.own_scope(), Importance::Required)?;
        let mut ranked = Vec::new();
        for sale in sales {
            ranked.push((self.rank(&sale, tries)?, sale));
        }

        let highest = ranked.iter().map(|(rank, _)| *rank).max();
        let best: Vec<_> = ranked.iter().filter(|(rank, _)| Some(*rank) == highest).map(|(_, sale)| sale).collect();
        let Some(chosen) = self.break_tie(&best) else {
            return Err(OrderError::SeveralPayments(best.iter().map(|sale| sale.id).collect()).into());
        };

        let mut others = Vec::new();
        for (rank, sale) in &ranked {
            if sale != chosen && rank.may_refund && sale.left() > Amount::ZERO {
                others.push(sale.id);
            }
        }
        Ok((chosen.clone(), others))
    }

    fn rank(&self, sale: &Sale, tries: &[Referred]) -> Result<SaleRank, Stop> {
        // A refund without a site prefers no site to another.
        let is_here = |site: NodeId| self.leg.site.is_none_or(|own| own == site);
        Ok(SaleRank {
            may_refund: self.may_debit(self.refunding_account(sale)?)?,
            has_first_try: tries.iter().any(|entry| is_here(entry.from.home()) && sale.is_refunded_by(entry)),
            is_payee_here: is_here(sale.payee.home()),
            is_approved_here: is_here(sale.site()),
        })
    }

    /// Chooses among sales of equal rank. Returns `None` if the choice would be a guess.
    fn break_tie<'s>(&self, sales: &[&'s Sale]) -> Option<&'s Sale> {
        if let [only] = sales {
            return Some(only);
        }
        let till_voids_one_order = self.till.is_some() && self.is_void() && are_one_order(sales);
        if !till_voids_one_order {
            return None;
        }

        // Several cards have paid the order in turn, and each void takes the last payment of which something is left.
        sales.iter().copied().max_by_key(|sale| (sale.left() > Amount::ZERO, sale.time_ms, sale.id))
    }

    /// Returns the account that pays the refund, which is normally the payee of the sale.
    ///
    /// A shop may refund another shop's sale out of the payee's *namesake*, its own account with the same name (C6).
    /// For example, site B refunds a payment to `sales@A` out of `sales@B`.
    fn refunding_account(&self, sale: &Sale) -> Result<AccountId, Stop> {
        let Some(site) = self.leg.site else { return Ok(sale.payee) };
        let payee = sale.payee.whole();
        let namesake = AccountId::new(payee.name(), site).unwrap_or(payee);
        if sale.payee.home() == site || namesake == payee {
            return Ok(payee);
        }

        // A till leaves another shop's account alone, even if it has the permission to debit it.
        if self.holder_of(payee) != AccountHolder::Business && self.may_debit(payee)? {
            return Ok(payee);
        }

        // A card's namesake belongs to somebody else, so keep the card that was paid. The site checks whether the
        // client may debit it.
        let is_card = self.holder_of(payee) == AccountHolder::Customer
            || self.holder_of(namesake) == AccountHolder::Customer
            || self.has_opened(sale)?;
        Ok(if is_card { payee } else { namesake })
    }

    /// Looks for a first try at the refunding site, which must answer, and then elsewhere.
    fn find_first_try(
        &self,
        sale: &Sale,
        site: NodeId,
        not_heard: &BTreeSet<NodeId>,
    ) -> Result<Option<FirstTry<'a>>, Stop> {
        let here = Scope::Site(site);

        // The usual void needs no question: the site has just reported its own sale without any refund.
        let node = self.node_of(site);
        let has_reported_sale = node == self.node_of(sale.site()) && !not_heard.contains(&node);
        let has_no_refund_here = has_reported_sale && sale.is_unrefunded && !sale.has_hidden_payers;
        if !has_no_refund_here
            && let Some(first_try) = FirstTry::among(self.tries(here, Importance::Required)?, sale, site)
        {
            return Ok(Some(first_try));
        }

        // A seller reports its unsettled refunds with its own sale, so a second question would only repeat the search.
        if self.node_of(sale.payee.home()) == self.node_of(sale.site()) && self.has_heard_all_without_refund() {
            return Ok(None);
        }

        // The payee's home may have an unsettled refund. If it is silent, the site finds out or refuses (C7). A limited
        // site is not believed about the refunds of any other site, so all nodes are asked then (T4).
        let elsewhere = if (self.believes)(site) { Scope::Site(sale.payee.home()) } else { Scope::AllNodes };
        if elsewhere == here {
            return Ok(None);
        }
        Ok(FirstTry::among(self.tries(elsewhere, Importance::Optional)?, sale, site))
    }

    /// Returns true if all nodes have answered the search that has found the sales, and none has reported a refund.
    fn has_heard_all_without_refund(&self) -> bool {
        let lacks_refund = |sale: &Sale| sale.refunded == Amount::ZERO && !sale.has_hidden_payers;
        self.answers.searches.iter().any(|(search, FoundSales { sales, not_heard })| {
            search.scope == Scope::AllNodes
                && not_heard.is_empty()
                && !sales.is_empty()
                && sales.iter().all(lacks_refund)
        })
    }

    /// Returns a leg that repeats the first try, so that its site recognizes the retry and pays nothing.
    fn plan_retry(&self, sale: &Sale, from: AccountId, first_try: &FirstTry<'_>) -> Result<OneLeg, Stop> {
        let mut leg = self.leg_with_accounts(sale, from)?;

        let first_site = first_try.from.home();
        if self.bound_to.is_some_and(|site| site != self.node_of(first_site)) {
            return Err(OrderError::RefundedElsewhere(first_site, first_try.id).into());
        }
        first_try.copy_parts_to(&mut leg);
        decide_alone_at_site(&mut leg);

        if self.is_void() {
            let refunded = first_try.amount();
            leg.amount = if self.leg.manner.is_up_to {
                // The first try may have refunded only some of the sale. Ask for that plus what is left, so that the
                // receipt reports the same unpaid rest.
                sum([refunded, sale.left()]).min(sale.amount.max(refunded))
            } else {
                refunded
            };
        }
        Ok(leg)
    }

    fn plan_new_refund(&self, sale: &Sale, from: AccountId, site: NodeId) -> Result<OneLeg, Stop> {
        self.check_drawer(sale)?;
        let mut leg = self.leg_with_accounts(sale, from)?;
        decide_alone_at_site(&mut leg);

        if self.is_void() {
            if sale.has_hidden_payers {
                return Err(OrderError::HiddenPayers.into());
            }
            // If nothing is left, the void asks for the whole amount, so that the site refuses it as too large.
            leg.amount = if sale.left() == Amount::ZERO { sale.amount } else { sale.left() };
        }

        // A site that does not know the sale yet would refuse the refund for good.
        if !self.knows_sale(site, sale) {
            return Err(Stop::Ask(Question::AwaitSale {
                sale: sale.clone().into(),
                site,
                is_alone: leg.manner.is_alone,
            }));
        }
        Ok(leg)
    }

    /// Returns the refund as a leg from `from` to the payers of the sale.
    fn leg_with_accounts(&self, sale: &Sale, from: AccountId) -> Result<OneLeg, Stop> {
        let to = AccountList::new(sale.payers.iter().map(|payer| payer.whole()))?;
        let mut leg = OneLeg { from: from.into(), to, ..self.leg.clone() };
        leg.details.refund_of = Some(sale.id);
        if let Some(till) = self.till {
            till.pay_customers_here(&mut leg);
        }
        Ok(leg)
    }

    /// Fails if a till would take back money that another site has loaded onto a card. The cashier would pay out of her
    /// own drawer, while the ledger credits that of the other site.
    fn check_drawer(&self, sale: &Sale) -> Result<(), Stop> {
        let Some(till) = self.till.filter(|till| self.leg.site == Some(till.site)) else { return Ok(()) };
        let payer = sale.payers[0].whole();
        let seller = self.node_of(sale.site());
        let is_other_drawer =
            seller != till.site && payer.home() != till.site && self.holder_of(payer) != AccountHolder::Customer;
        if !is_other_drawer {
            return Ok(());
        }

        let payee = sale.payee.whole();
        let is_card = match self.holder_of(payee) {
            AccountHolder::Customer => true,
            AccountHolder::Business => false,
            AccountHolder::Unknown => self.has_opened(sale)?,
        };
        if is_card { Err(OrderError::SoldElsewhere(seller, payee).into()) } else { Ok(()) }
    }

    fn knows_sale(&self, site: NodeId, sale: &Sale) -> bool {
        let has_approved = self.node_of(sale.site()) == self.node_of(site);
        let has_found = self
            .answers
            .searches
            .iter()
            .any(|(search, found)| search.scope == Scope::Site(site) && !found.sales.is_empty());
        has_approved || has_found || self.answers.has_awaited_sale
    }

    fn is_void(&self) -> bool {
        self.lookup.lacks_amount
    }

    /// Returns the refund's site, or all nodes if it has none.
    fn own_scope(&self) -> Scope {
        self.leg.site.map_or(Scope::AllNodes, Scope::Site)
    }

    fn node_of(&self, site: NodeId) -> NodeId {
        (self.serving_node)(site)
    }

    fn holder_of(&self, account: AccountId) -> AccountHolder {
        match self.till.and_then(|till| till.matches_parts(account)) {
            Some(true) => AccountHolder::Customer,
            Some(false) => AccountHolder::Business,
            None => AccountHolder::Unknown,
        }
    }
}

/// Each of these functions returns the answer to a [`Question`], or stops the plan to ask it.
impl<'a> Planner<'a> {
    fn search(&self, search: SaleSearch) -> Result<&'a FoundSales, Stop> {
        self.answers.searches.get(&search).ok_or(Stop::Ask(Question::Sales(search)))
    }

    fn other_uses(&self, scope: Scope) -> Result<&'a OtherUses, Stop> {
        self.answers.other_uses.as_ref().ok_or(Stop::Ask(Question::OtherUses(scope)))
    }

    fn tries(&self, scope: Scope, importance: Importance) -> Result<&'a [Referred], Stop> {
        self.answers.tries.get(&scope).map(Vec::as_slice).ok_or(Stop::Ask(Question::Tries(scope, importance)))
    }

    fn may_debit(&self, account: AccountId) -> Result<bool, Stop> {
        self.answers.may_debit.get(&account).copied().ok_or(Stop::Ask(Question::MayDebit(account)))
    }

    fn has_opened(&self, sale: &Sale) -> Result<bool, Stop> {
        let answer = self.answers.has_opened.get(&(sale.id, sale.payee));
        answer.copied().ok_or_else(|| Stop::Ask(Question::HasOpened(sale.clone().into())))
    }
}

impl<'a> FirstTry<'a> {
    /// Picks the first try out of the entries with the refund's reference. Prefers one that `site` has approved.
    fn among(tries: &'a [Referred], sale: &Sale, site: NodeId) -> Option<Self> {
        let mut entries: Vec<_> = tries.iter().filter(|entry| sale.is_refunded_by(entry)).collect();
        let first = *entries.iter().find(|entry| entry.from.home() == site).or(entries.first())?;
        entries.retain(|entry| entry.from == first.from);
        Some(Self { id: first.id, from: first.from, entries })
    }

    fn amount(&self) -> Amount {
        sum(self.entries.iter().map(|entry| entry.amount))
    }

    /// Gives a retry the parts that the first try has used, whichever the client would choose now.
    fn copy_parts_to(&self, leg: &mut OneLeg) {
        if leg.site.is_some() || leg.from.first() != self.from {
            leg.from = self.from.whole().into();
            leg.site = Some(self.from.home());
        }

        let differs_from_leg = |payee: &AccountId| payee.home() != leg.payee_site.unwrap_or(payee.whole().home());
        if let Some(payee) = self.entries.iter().map(|entry| entry.to).find(differs_from_leg) {
            leg.payee_site = payee.is_remote_part().then(|| payee.home());
        }
    }
}

/// Lets the site of a refund approve it locally, unless the caller has declined that.
fn decide_alone_at_site(leg: &mut OneLeg) {
    if leg.site.is_some() && !leg.declines_alone {
        leg.manner.is_alone = true;
    }
}

/// Returns true if payments with one reference look like one visit to a till: at most eight, with one payee and one
/// deciding site, and close together by ledger time. Otherwise they may be those of different customers, because receipt
/// numbers start again.
///
/// Refunded payments count too, or a second void would reach the other customer.
fn are_one_order(sales: &[&Sale]) -> bool {
    let belong_together = |one: &Sale, other: &Sale| {
        one.payee == other.payee
            && one.site() == other.site()
            && one.time_ms.abs_diff(other.time_ms) <= ORDER_SPAN_MS_MAX
    };
    sales.len() <= PAYERS_MAX && sales.iter().all(|one| sales.iter().all(|other| belong_together(one, other)))
}

#[cfg(test)]
mod tests;
