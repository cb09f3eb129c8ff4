//! Asks the questions of a refund's plan (Q3). `refund_plan.rs` makes all decisions.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use super::refund_plan::{Answers, FoundSales, Importance, OtherUses, Planner, Question, SearchBy, Stop};
use super::sale::Sale;
use super::{LEGS_AT_ONCE, Lookup, Till, search_time};
use crate::client::{
    Client, ClientError, Delivery, Details, HoldState, Intent, OneLeg, OrderError, Payer, ReadLevel, Referred,
};
use crate::ledger::{Found, ReferenceKind, Verdict};
use crate::types::{AccountId, AccountList, Amount, Height, NodeId};
use crate::wire::client::{CallBody, ReplyBody};

impl Client {
    /// Returns the long form of a refund that names only its payment.
    pub(super) async fn plan_refund(
        &self,
        leg: &OneLeg,
        lookup: &Lookup,
        till: Option<&Till>,
        delivery: Delivery,
    ) -> Result<OneLeg, OrderError> {
        let plan = |answers: &Answers| {
            let serving_node = &|site| self.directory.serving_node(site);
            let believes = &|site| self.directory.believes(site);
            Planner { leg, lookup, till, answers, bound_to: self.directory.bound_to(), serving_node, believes }.plan()
        };
        let mut answers = Answers::default();
        loop {
            match plan(&answers) {
                Ok(planned) => return Ok(planned),
                Err(Stop::Fail(error)) => return Err(self.doubt_if_lost(error, leg, &answers, delivery).await),
                Err(Stop::Ask(question)) => self.find_out(question, leg, lookup, &mut answers, delivery).await?,
            }
        }
    }

    /// Replaces the error of a refund whose sale was not found, if a lost store may have approved the sale or the refund.
    /// An operator may still repeat both (R19).
    async fn doubt_if_lost(
        &self,
        error: OrderError,
        leg: &OneLeg,
        answers: &Answers,
        delivery: Delivery,
    ) -> OrderError {
        let has_sales = answers.searches.values().any(|found| !found.sales.is_empty());
        match (&error, leg.id) {
            (OrderError::NotAllHeard(_), _) if !has_sales && !answers.has_missed_node => OrderError::MayBeLost,
            (OrderError::UnknownPayment(_) | OrderError::NotRefundable { .. }, Some(id)) => {
                match self.search_id_at(leg.site, id, Payer::Any, search_time(leg.site, delivery)).await {
                    Ok(findings) if findings.not_heard.is_empty() => error,
                    Ok(findings) if findings.lacks_only_lost_stores() => OrderError::MayBeLost,
                    Ok(findings) => OrderError::NotAllHeard(findings.not_heard.into_keys().collect()),
                    Err(failure) => failure.into(),
                }
            }
            _ => error,
        }
    }

    async fn find_out(
        &self,
        question: Question,
        leg: &OneLeg,
        lookup: &Lookup,
        answers: &mut Answers,
        delivery: Delivery,
    ) -> Result<(), OrderError> {
        match question {
            Question::Sales(search) => {
                let site = search.scope.site();
                let within = search_time(site, delivery);
                let (mut sales, heard, silent) = if let SearchBy::Id(id) = search.by {
                    let findings = self.search_id_at(site, id, Payer::Any, within).await?;
                    let is_refused =
                        |found: &Found| matches!(found.verdict, Verdict::Refused(_)) && !found.was_never_seen();
                    answers.refused = answers.refused.or(findings.found.iter().any(is_refused).then_some(id));
                    (Sale::all_with_id(&findings), findings.heard, findings.not_heard)
                } else {
                    let is_sought = |entry: &Referred| lookup.may_name(entry);
                    let findings = self.find_all_referred(site, lookup.name(), &is_sought, within).await?;
                    (Sale::all_with_reference(&findings.found), findings.heard, findings.not_heard)
                };

                let payers = sales.iter().flat_map(Sale::named_payers).map(|payer| payer.whole()).collect();
                let payers = self.matching_payers(lookup, payers, &heard, within).await?;
                sales.retain(|sale| sale.named_payers().any(|payer| payers.contains(&payer.whole())));
                answers.has_missed_node |= silent.values().any(|error| !error.is_lost_store());
                answers.searches.insert(search, FoundSales { sales, not_heard: silent.into_keys().collect() });
            }
            Question::OtherUses(scope) => {
                let site = scope.site();
                let silent = answers.searches.values().flat_map(|found| &found.not_heard).copied().collect();
                answers.other_uses =
                    Some(self.find_other_uses(site, &silent, lookup, search_time(site, delivery)).await?);
            }
            Question::Tries(scope, importance) => {
                let site = scope.site();
                let reference = leg.details.reference.as_deref().unwrap_or_default();
                let within = match importance {
                    Importance::Required => search_time(site, delivery),
                    Importance::Optional => search_time(None, delivery),
                };
                let entries = match self.find_all_referred(site, reference, &|_| false, within).await {
                    Ok(findings) => findings.found,
                    Err(error) if importance == Importance::Required => return Err(error.into()),
                    Err(_) => Vec::new(),
                };
                answers.tries.insert(scope, entries);
            }
            Question::MayDebit(account) => {
                answers.may_debit.insert(account, self.may_debit(account, leg.site, delivery).await?);
            }
            Question::HasOpened(sale) => {
                let site = leg.site.unwrap_or(sale.payee.home());
                answers.has_opened.insert((sale.id, sale.payee), self.has_opened_payee(&sale, site, delivery).await?);
            }
            Question::AwaitSale { sale, site, is_alone } => {
                // A site refuses a refund that is given up for being late, whether it knows the sale or not.
                if delivery.intent == Intent::Pay {
                    Box::pin(self.await_sale(&sale, site, is_alone, delivery)).await?;
                }
                answers.has_awaited_sale = true;
            }
        }
        Ok(())
    }

    /// Returns those of these payers that a refund names. If there are none, returns those that one of the named accounts
    /// has replaced (C5), as far as the nodes in `heard` know.
    async fn matching_payers(
        &self,
        lookup: &Lookup,
        mut payers: BTreeSet<AccountId>,
        heard: &BTreeSet<NodeId>,
        within: Duration,
    ) -> Result<BTreeSet<AccountId>, ClientError> {
        if payers.is_empty() || payers.iter().any(|payer| lookup.allows_payer(payer)) {
            payers.retain(|payer| lookup.allows_payer(payer));
            return Ok(payers);
        }

        // A named card may itself have been replaced since, so the last successors of both sides are compared.
        let mut current = BTreeSet::new();
        let named: Vec<_> = lookup.payers.iter().flat_map(AccountList::iter).map(|named| named.whole()).collect();
        for named in named {
            current.insert(self.last_successor(named, heard, within).await?.unwrap_or(named));
        }

        let ask = |payer: AccountId| async move { (payer, self.last_successor(payer, heard, within).await) };
        let successors: Vec<_> = iter(payers).map(ask).buffered(LEGS_AT_ONCE).collect().await;

        let mut replaced = BTreeSet::new();
        for (payer, successor) in successors {
            replaced.extend(successor?.filter(|successor| current.contains(&successor.whole())).map(|_| payer));
        }
        Ok(replaced)
    }

    /// Returns the account that has taken the place of `account`, if the client may read both. Prefers to ask its home.
    async fn last_successor(
        &self,
        account: AccountId,
        heard: &BTreeSet<NodeId>,
        within: Duration,
    ) -> Result<Option<AccountId>, ClientError> {
        let home = self.directory.serving_node(account.home());
        let Some(node) = heard.get(&home).or(heard.first()) else { return Ok(None) };

        let question = CallBody::WholeBalance { account, read: ReadLevel::Local, seen: Height(0), within_ms: 0 };
        match self.ask_one(*node, question, within).await {
            Ok(ReplyBody::WholeBalance { balance, .. }) => Ok(balance.replaced_by),
            Ok(_) | Err(ClientError::Failed(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Finds out what a name stands for that is neither the id nor the reference of a sale. With a site, the `silent` nodes
    /// are not asked again.
    async fn find_other_uses(
        &self,
        site: Option<NodeId>,
        silent: &BTreeSet<NodeId>,
        lookup: &Lookup,
        within: Duration,
    ) -> Result<OtherUses, OrderError> {
        let mut requests =
            self.find_requests(site, lookup.name(), None, &|entry| lookup.may_name(entry), within).await?;
        if site.is_some() {
            self.add_requests_of_others(&mut requests, silent, lookup.name(), within).await?;
        }

        let payers = requests.found.iter().flat_map(named_payers).collect();
        let payers = self.matching_payers(lookup, payers, &requests.heard, within).await?;

        // A request with several payers keeps all its entries.
        let is_wanted = |entry: &&Referred| named_payers(entry).any(|payer| payers.contains(&payer));
        let wanted: Vec<_> = requests.found.iter().filter(is_wanted).cloned().collect();
        requests.found.retain(|entry| wanted.iter().any(|other| other == entry || other.is_same_payment(entry)));

        let (batch, singles): (Vec<_>, Vec<_>) = requests.found.iter().cloned().partition(|entry| entry.is_in_batch);
        let mut uses = OtherUses {
            sales: Sale::all_with_reference(&singles),
            batch: batch.iter().map(|entry| entry.id).collect(),
            unrefundable: singles.first().map(|entry| (entry.id, describe(entry))),
        };
        if !uses.sales.is_empty() {
            return Ok(uses);
        }
        for followed in self.follow_holds(&requests, within).await.into_iter().filter(|one| !one.hold.is_in_batch) {
            let id = followed.hold.id;
            match (followed.charge, followed.state) {
                (Some(charge), _) => uses.sales.extend(Sale::all_with_id(&charge)),
                (None, Some(HoldState::Open)) => uses.unrefundable = Some((id, "a hold that is still open")),
                (None, Some(_)) => uses.unrefundable = Some((id, "a hold that was released, replaced or has expired")),
                // The hold may have been charged, and an earlier try may have refunded the charge.
                (None, None) => return Err(OrderError::NotAllHeard([followed.hold.from.home()].into())),
            }
        }
        Ok(uses)
    }

    /// Returns false if a node denies a question that needs the right to debit this account.
    async fn may_debit(
        &self,
        account: AccountId,
        site: Option<NodeId>,
        delivery: Delivery,
    ) -> Result<bool, ClientError> {
        if !self.directory.greeter.has_identity() {
            return Ok(true);
        }
        let ask = move |_| CallBody::used(account, Details::default());
        match self.ask(site, true, search_time(None, delivery), ask).await {
            Err(ClientError::Failed(_)) => Ok(false),
            result => result.map(|_| true),
        }
    }
}

impl Lookup {
    /// Returns true if an entry belongs to a sale of one of the named payers.
    fn may_name(&self, entry: &Referred) -> bool {
        let is_sale = entry.is_payment() && entry.amount > Amount::ZERO && !entry.details.is_refund();
        is_sale && named_payers(entry).any(|payer| self.allows_payer(&payer))
    }
}

fn named_payers(entry: &Referred) -> impl Iterator<Item = AccountId> {
    entry.named.iter().chain([&entry.from]).map(|payer| payer.whole())
}

/// Says what a request is, for the error of a refund that names it.
fn describe(request: &Referred) -> &'static str {
    match request.kind {
        ReferenceKind::Payment if request.details.is_refund() => "itself a refund",
        ReferenceKind::Payment => "a payment of 0",
        ReferenceKind::Hold => "a hold",
        ReferenceKind::Release => "the release of a hold",
        ReferenceKind::Opening => "the opening of an account",
        ReferenceKind::State | ReferenceKind::Schedule => "a change of an account",
    }
}
