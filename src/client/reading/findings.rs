//! Finds the outcomes of an id by combining the answers of all nodes.
//!
//! A *site* is a node at which an account can pay. A *part* is the money of the account at one site.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::asking::{MoreAnswers, REMAINING_NODES_WITHIN};
use crate::client::error::{ClientError, NodeError};
use crate::client::{Client, Outcome, Payer, Receipt, moment_after};
use crate::ledger::order_history::{Debit, OrderHistory, PaidEntry, divide_refunds};
use crate::ledger::{Action, Found, Verdict};
use crate::types::{AccountId, AccountList, Amount, NodeId, TransferId, sum};
use crate::wire::client::{CallBody, FailureFact, PaymentCursor, Referred, ReplyBody};

/// Time limit for the nodes to say whether they remember a hold.
const REMEMBERED_WITHIN: Duration = Duration::from_secs(1);

/// The requests that used an id, or the payments with a reference, collected from all nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Findings<T = Found> {
    /// For an id, one result for each account that used it, in account order. For a reference, its payments, newest
    /// first.
    pub found: Vec<T>,
    /// The nodes that answered.
    pub heard: BTreeSet<NodeId>,
    /// Nodes that did not answer, and the reasons.
    pub not_heard: BTreeMap<NodeId, Arc<NodeError>>,
    /// True if a search by reference has more results than `found`.
    pub is_cut_short: bool,
    /// The point at which [`Client::find_referred_before`] continues such a search.
    pub next: Option<PaymentCursor>,
}

impl<T> Findings<T> {
    pub(in crate::client) fn new(
        found: Vec<T>,
        heard: BTreeSet<NodeId>,
        not_heard: BTreeMap<NodeId, ClientError>,
    ) -> Self {
        let why = |(node, error): (NodeId, ClientError)| {
            (node, error.node_error().unwrap_or_else(|| Arc::new(NodeError::Silent { node })))
        };
        Self { found, heard, not_heard: not_heard.into_iter().map(why).collect(), is_cut_short: false, next: None }
    }
}

impl NodeError {
    /// Returns true if a node has not found an id that its lost store may have approved (R19).
    pub(in crate::client) fn is_lost_store(&self) -> bool {
        matches!(self, Self::Failed { failure, .. } if failure.fact() == Some(FailureFact::MayBeLost))
    }
}

impl Findings {
    /// Returns the nodes that count as not heard only because a lost store may have approved the id (R19).
    pub(crate) fn lost_stores(&self) -> impl Iterator<Item = NodeId> {
        self.not_heard.iter().filter(|(_, error)| error.is_lost_store()).map(|(node, _)| *node)
    }

    /// Returns true if some nodes were not heard, and all of them only because of their lost stores.
    pub(in crate::client) fn lacks_only_lost_stores(&self) -> bool {
        !self.not_heard.is_empty() && self.not_heard.values().all(|error| error.is_lost_store())
    }

    /// Returns the outcome of the id for this account.
    pub fn of(&self, account: AccountId) -> Option<&Found> {
        self.found.iter().find(|found| found.from == account)
    }

    /// Returns the receipt of the approved payment, with the whole amount and the refunds of all its payers. `None` if
    /// no node that answered has approved the id.
    pub fn receipt(&self) -> Option<Receipt> {
        self.approval_of(Payer::Any)
    }

    /// Like [`Findings::receipt`], for a payment that names this payer.
    pub(in crate::client) fn approval_of(&self, payer: Payer) -> Option<Receipt> {
        self.found.iter().filter(|found| payer.includes(found.from)).find_map(|found| self.receipt_with(found))
    }

    /// Returns the receipt of the payment to which an entry belongs, if that is approved.
    pub(crate) fn receipt_with(&self, entry: &Found) -> Option<Receipt> {
        let first = self.first_entry_with(entry);
        let Verdict::Approved(approval) = first.verdict else { return None };
        let whole = if entry.parts.is_empty() { entry.amount } else { sum(entry.parts.iter().map(|part| part.amount)) };
        let refunded = sum(self.entries_with(entry).filter_map(|found| found.refunded));
        Some(Receipt {
            amount: matches!(first.action(), Action::Transfer { .. } | Action::Hold { .. }).then_some(whole),
            refunded: (refunded > Amount::ZERO).then_some(refunded),
            lacks_refunds: self.entries_with(entry).all(|found| found.refunded.is_none()),
            parts: entry.parts.clone(),
            ..Receipt::from(Outcome::Approved(approval)).for_request(entry.id).by(entry.from)
        })
    }

    /// Returns all entries of the payment to which an entry belongs (L15).
    pub(in crate::client) fn entries_with<'a>(&'a self, entry: &'a Found) -> impl Iterator<Item = &'a Found> {
        self.found.iter().filter(move |found| *found == entry || !entry.parts.is_empty() && found.parts == entry.parts)
    }

    /// Returns the first entry of the payment to which an entry belongs.
    pub(crate) fn first_entry_with<'a>(&'a self, entry: &'a Found) -> &'a Found {
        let is_first = |found: &&Found| found.parts.first().is_some_and(|first| first.from == found.from);
        self.entries_with(entry).find(is_first).unwrap_or(entry)
    }

    /// Removes the entries that only name a payer, which are no payments.
    fn without_named_payers(mut self) -> Self {
        self.found.retain(|found| !found.only_names_payer());
        self
    }
}

impl Findings<Referred> {
    /// Returns the earlier payment that `payment` duplicates, unless that one has been refunded.
    ///
    /// During a network partition, two sites can both pay the same reference for one account, or for a lost card and its
    /// replacement. You should then refund the later payment. If it has several payers, each of its entries counts as a
    /// duplicate.
    pub fn duplicate_of(&self, payment: &Referred) -> Option<&Referred> {
        // A search by the key of a batch finds payments with different references.
        let is_same_order =
            |other: &&Referred| other.is_payment() && other.details.reference_key() == payment.details.reference_key();
        let same_order: Vec<_> = self.found.iter().filter(is_same_order).collect();

        let history: OrderHistory<'_> = same_order.iter().map(|entry| entry.paid_entry()).collect();
        history.original_of(&payment.paid_entry()).map(|index| same_order[index])
    }
}

impl Found {
    /// Returns true for an approved payment that a refund can name.
    pub(in crate::client) fn may_have_refunds(&self) -> bool {
        let is_refund = self.details.as_ref().is_some_and(|details| details.is_refund());
        let is_payment = matches!(self.action(), Action::Transfer { amount, .. } if amount > Amount::ZERO);
        matches!(self.verdict, Verdict::Approved(_)) && is_payment && !is_refund
    }
}

/// # Find a payment
impl Client {
    /// Asks all nodes for the requests that used an id. Anybody can use an id for an account of their own, so prefer
    /// [`Client::find_from`] if you know the payer.
    ///
    /// A settled approval takes precedence over an unsettled one, and any decision over none. Once the result is final,
    /// the client waits only briefly for the remaining nodes.
    ///
    /// # Errors
    /// [`ClientError`] if no node could be reached.
    #[doc(hidden)]
    pub async fn find(&self, id: TransferId, deadline: Duration) -> Result<Findings, ClientError> {
        self.find_of(id, &[Payer::Any], deadline).await
    }

    /// Finds the payment out of `account` with this id at any site, or the opening of that account. A payment with
    /// several payers has an entry for each payer, and [`Findings::receipt`] adds them up.
    ///
    /// An approval is final. A refusal is final only if [`Findings::not_heard`] is empty, because each site decides for
    /// itself.
    ///
    /// # Errors
    /// [`ClientError`] if no node could be reached.
    pub async fn find_from(
        &self,
        id: TransferId,
        account: AccountId,
        deadline: Duration,
    ) -> Result<Findings, ClientError> {
        self.find_of(id, &[account.into()], deadline).await
    }

    /// Finds a payment with several payers. From format level 5, [`Client::find_from`] with any one of them does too.
    ///
    /// # Errors
    /// [`ClientError`] if no node could be reached.
    pub async fn find_from_list(
        &self,
        id: TransferId,
        payers: &AccountList,
        deadline: Duration,
    ) -> Result<Findings, ClientError> {
        self.find_of(id, &payers.iter().map(Payer::from).collect::<Vec<_>>(), deadline).await
    }

    /// Finds the payment with this id at one site, whose answer is final. `part` is the site balance, which
    /// [`AccountId::at`] returns. A payment with a reference is also found if another reachable site made it instead.
    ///
    /// # Errors
    /// [`ClientError`] if no node could be reached.
    #[doc(hidden)]
    pub async fn find_at(&self, id: TransferId, part: AccountId, deadline: Duration) -> Result<Findings, ClientError> {
        self.find_of(id, &[Payer::Part(part)], deadline).await
    }

    async fn find_of(&self, id: TransferId, payers: &[Payer], deadline: Duration) -> Result<Findings, ClientError> {
        Ok(self.narrow(&self.search_id(id, payers[0], deadline).await?, payers).without_named_payers())
    }

    /// Returns the payments that name one of these payers, with all their entries. `not_heard` has only nodes that
    /// could have approved one.
    pub(crate) fn narrow(&self, all: &Findings, payers: &[Payer]) -> Findings {
        let is_named = |found: &Found| payers.iter().any(|payer| payer.includes(found.from));
        let is_approved = |found: &Found| matches!(found.verdict, Verdict::Approved(_));
        let has_approved = all.found.iter().any(|found| is_named(found) && is_approved(found));
        let is_wanted = |found: &Found| match has_approved {
            // The refusal for one payer of a list does not count if others have paid.
            true => is_named(found) && (is_approved(found) || payers.len() == 1),
            false => is_named(found) || payers.iter().any(|payer| payer.is_replaced_in(found)),
        };
        let mut findings = all.clone();
        findings.found.retain(|found| all.entries_with(found).any(is_wanted));
        let deciders: Option<Vec<_>> = payers.iter().map(|payer| self.deciders(*payer)).collect();
        findings
            .not_heard
            .retain(|node, _| deciders.as_ref().is_none_or(|all| all.iter().any(|one| one.contains(node))));
        findings
    }

    /// Asks all nodes for all uses of an id. Stops soon after the outcome for this payer is certain.
    pub(crate) async fn search_id(
        &self,
        id: TransferId,
        payer: Payer,
        deadline: Duration,
    ) -> Result<Findings, ClientError> {
        self.search_id_at(None, id, payer, deadline).await
    }

    /// Returns the node that serves a site, or else all nodes.
    pub(super) async fn nodes_to_ask(
        &self,
        site: Option<NodeId>,
        deadline: Duration,
    ) -> Result<Vec<NodeId>, ClientError> {
        let all = self.nodes(deadline).await?.into_keys();
        Ok(site.map_or_else(|| all.collect(), |site| vec![self.directory.serving_node(site)]))
    }

    /// Like [`Client::search_id`]. With a site, asks only that, which must answer.
    pub(in crate::client) async fn search_id_at(
        &self,
        site: Option<NodeId>,
        id: TransferId,
        payer: Payer,
        deadline: Duration,
    ) -> Result<Findings, ClientError> {
        self.search_with(&CallBody::Trace { id }, site, id, payer, deadline).await
    }

    /// Like [`Client::search_id_at`], for the approved holds with an id. No node searches its accounts for them.
    pub(in crate::client) async fn search_hold(
        &self,
        site: Option<NodeId>,
        id: TransferId,
        payer: Payer,
        deadline: Duration,
    ) -> Result<Findings, ClientError> {
        // The fast path: the site of the hold remembers it, so the other nodes need not read their chains.
        if site.is_none() {
            let question = CallBody::TraceHold { id, in_chain: false, state: false };
            let within = (deadline / 2).min(REMEMBERED_WITHIN);
            if let Ok(findings) = self.search_with(&question, site, id, payer, within).await
                && findings.holds().any(|hold| findings.entries_with(hold).any(|entry| payer.includes(entry.from)))
            {
                return Ok(findings);
            }
        }
        self.search_with(&CallBody::TraceHold { id, in_chain: true, state: false }, site, id, payer, deadline).await
    }

    /// Like [`Client::search_id_at`], with this question.
    async fn search_with(
        &self,
        question: &CallBody,
        site: Option<NodeId>,
        id: TransferId,
        payer: Payer,
        deadline: Duration,
    ) -> Result<Findings, ClientError> {
        let until = moment_after(Instant::now(), deadline);
        let nodes = self.nodes_to_ask(site, deadline).await?;

        // Use the whole deadline for one attempt, because a retry would begin the search of a long chain again.
        let ask = |node| self.try_for(node, until, until, question.clone());

        let mut found: BTreeMap<AccountId, Found> = BTreeMap::new();
        let mut heard = BTreeSet::new();
        let deciders = self.deciders(payer).unwrap_or_default();
        let take = |node, response| {
            let ReplyBody::Traces { height, traces } = response else {
                return Err(self.unexpected_response(node, "traces"));
            };
            self.record_height_of(node, height);
            heard.insert(node);

            let mut is_certain = deciders.len() == 1 && deciders.contains(&node);
            for trace in traces {
                // A refusal is not certain: another site, or another account, may have paid with this id.
                if let Verdict::Approved(approval) = trace.verdict
                    && payer.includes(trace.from)
                    && self.directory.believes(node)
                {
                    is_certain |= approval.height.is_some() || self.directory.serving_node(trace.from.home()) == node;
                }

                // A node may report fewer parts to this client, and the index of a later block knows more refunds.
                let weight = |found: &Found| (weight(found), found.parts.len(), found.refunded);
                if found.get(&trace.from).is_none_or(|other| weight(other) < weight(&trace)) {
                    found.insert(trace.from, trace);
                }
            }

            let paid = found.values().find(|found| payer.includes(found.from) && found.may_have_refunds());
            Ok(match paid {
                _ if !is_certain => MoreAnswers::Needed,
                Some(paid) => self.answers_after(paid),
                None => MoreAnswers::Optional,
            })
        };

        let not_heard = self.ask_each(nodes.into_iter(), until, ask, take).await;
        let failure = not_heard.values().next().cloned();
        self.ask_undecided_again(id, &mut found).await;

        // A site that was asked by name must answer, unless it reports that its store was lost.
        let findings = Findings::new(with_divided_refunds(found.into_values().collect()), heard, not_heard);
        if site.is_some()
            && let Some(failure) = failure
            && findings.lost_stores().next().is_none()
        {
            return Err(failure);
        }
        Ok(findings)
    }

    /// Returns the need for further answers after an approval was found. The payee's home knows its refunds first.
    pub(in crate::client) fn answers_after(&self, approval: &Found) -> MoreAnswers {
        match approval.may_have_refunds() {
            true => MoreAnswers::OptionalExcept(self.directory.serving_node(approval.to.home())),
            false => MoreAnswers::Optional,
        }
    }

    /// Returns true if the site that decides the refunds of a payee has answered a search.
    pub(in crate::client) fn has_heard_payee(&self, findings: &Findings, payee: AccountId) -> bool {
        findings.heard.contains(&self.directory.serving_node(payee.home()))
    }

    /// Asks homes again that had not decided yet. They may have decided while the client waited for other nodes.
    async fn ask_undecided_again(&self, id: TransferId, found: &mut BTreeMap<AccountId, Found>) {
        for undecided in found.values_mut().filter(|found| found.verdict == Verdict::Pending) {
            let home = undecided.from.home();
            let soon = self.attempt.limit_to_budget(Instant::now() + REMAINING_NODES_WITHIN);
            if self.attempt.may_ask(home)
                && let Ok(connection) = self.directory.connection(Some(home), soon).await
                && let Some(ReplyBody::Traces { traces, .. }) =
                    connection.ask_best_effort(CallBody::Trace { id }, soon - Instant::now()).await
                && let Some(now) = traces.into_iter().find(|now| now.from == undecided.from)
            {
                *undecided = now;
            }
        }
    }
}

/// Gives each settled payment its share of the refunds, if several sites have paid the id.
fn with_divided_refunds(mut found: Vec<Found>) -> Vec<Found> {
    let paid_entry = |found: &Found| {
        let is_settled = matches!(found.verdict, Verdict::Approved(approval) if approval.height.is_some());
        let time_ms = found.time_ms.unwrap_or(found.id.unix_ms());
        let entry = PaidEntry::new(found.id, Debit::of_part(found.from), found.to, found.amount, time_ms);
        let refunded = if is_settled { found.refunded } else { None };
        PaidEntry { refunded, ..entry }
    };
    let entries: Vec<_> = found.iter().map(paid_entry).collect();

    for (found, share) in found.iter_mut().zip(divide_refunds(&entries)) {
        found.refunded = share.or(found.refunded);
    }
    found
}

/// Returns the rank of a trace. The higher of two traces of a transfer has more information.
fn weight(trace: &Found) -> u8 {
    match &trace.verdict {
        Verdict::Approved(approval) if approval.height.is_some() => 3,
        Verdict::Approved(_) => 2,
        Verdict::Refused(_) => 1,
        Verdict::Pending => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::Details;
    use crate::types::Height;

    fn payment(from: &str, time_ms: u64, refunded: u64) -> Referred {
        let id = u128::from(time_ms).into();
        let paid =
            Referred::new(id, from.parse().unwrap(), "shop@B".parse().unwrap(), Amount::new(5), Details::default());
        Referred { height: Height(1), time_ms, refunded: Some(Amount::new(refunded)), ..paid }
    }

    #[test]
    fn a_payment_is_no_duplicate_of_one_that_is_fully_refunded() {
        for (refunded, is_duplicate) in [(0, true), (4, true), (5, false)] {
            let (first, second) = (payment("card@A", 1, refunded), payment("card..A@B", 2, 0));
            let findings = Findings::new(vec![second.clone(), first.clone()], BTreeSet::new(), BTreeMap::new());
            assert_eq!(findings.duplicate_of(&second), is_duplicate.then_some(&first), "refunded {refunded}");
            assert_eq!(findings.duplicate_of(&first), None);
        }
    }
}
