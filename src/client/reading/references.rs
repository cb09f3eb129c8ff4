//! Finds payments by their reference, and merges the pages of several nodes into one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::asking::{MoreAnswers, Retry};
use super::statements::is_without_index;
use crate::client::error::{ClientError, NodeError};
use crate::client::{Client, Findings, FromNode, moment_after};
use crate::ledger::order_history::{PaidEntry, divide_refunds};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{CallBody, PaymentCursor, ReferOptions, Referred, ReplyBody};

/// Recognizes the entries that a search is for. Once it has one, it no longer waits for unrelated sites that are stalled.
pub(in crate::client) type IsSought<'a> = &'a (dyn Fn(&Referred) -> bool + Sync);

/// The answer of one node to a search.
struct Page {
    node: NodeId,
    entries: Vec<Referred>,
    /// The cursor at which the next page begins, if there is one.
    next: Option<PaymentCursor>,
}

impl Client {
    /// Returns the newest 1,000 settled payments with a reference, as one node knows them. [`Client::find_referred`] also
    /// finds unsettled ones, and reports whether there are more.
    ///
    /// # Errors
    /// [`ClientError`] if no node with an index answers in time.
    #[doc(hidden)]
    pub async fn referred(&self, reference: &str, deadline: Duration) -> Result<FromNode<Vec<Referred>>, ClientError> {
        let mut heard = self.referred_at(None, reference, deadline).await?;
        heard.told.retain(Referred::is_settled);
        Ok(heard)
    }

    /// Finds the payments of all accounts with a reference, the newest first. After about 1,000, the list is
    /// [cut short](Findings::is_cut_short).
    ///
    /// Asks all nodes, because only the node that approved an unsettled payment knows it. Payments of nodes that did
    /// not answer may be missing. Once a payment is found, and the sites of its payer and its payee have answered, the
    /// search does not wait for a node that has left earlier requests unanswered.
    ///
    /// # Errors
    /// [`ClientError`] if no node with an index answers in time.
    pub async fn find_referred(&self, reference: &str, deadline: Duration) -> Result<Findings<Referred>, ClientError> {
        self.search_reference_for(None, reference, &ReferOptions::default(), &|_| true, deadline).await
    }

    /// Continues [`Client::find_referred`] at [`Findings::next`]. A payment that is settled between two calls can appear
    /// in both.
    ///
    /// # Errors
    /// [`ClientError`] if no node with an index answers in time.
    pub async fn find_referred_before(
        &self,
        reference: &str,
        before: PaymentCursor,
        deadline: Duration,
    ) -> Result<Findings<Referred>, ClientError> {
        let options = ReferOptions { before: Some(before), ..ReferOptions::default() };
        self.search_reference_for(None, reference, &options, &|_| true, deadline).await
    }

    /// Returns one page of a search. With a site, asks only that, which must answer.
    pub(crate) async fn search_reference(
        &self,
        site: Option<NodeId>,
        reference: &str,
        options: &ReferOptions,
        deadline: Duration,
    ) -> Result<Findings<Referred>, ClientError> {
        self.search_reference_for(site, reference, options, &|_| false, deadline).await
    }

    /// Like [`Client::search_reference`], for a search that may end without the stalled sites.
    pub(super) async fn search_reference_for(
        &self,
        site: Option<NodeId>,
        reference: &str,
        options: &ReferOptions,
        is_sought: IsSought<'_>,
        deadline: Duration,
    ) -> Result<Findings<Referred>, ClientError> {
        let until = moment_after(Instant::now(), deadline);
        let nodes = self.nodes_to_ask(site, deadline).await?;
        self.ask_for_pages(nodes, reference, options, is_sought, until).await
    }

    /// Returns all payments with a reference, so that those of other payers hide none. With a site, asks only that.
    pub(in crate::client) async fn find_all_referred(
        &self,
        site: Option<NodeId>,
        reference: &str,
        is_sought: IsSought<'_>,
        deadline: Duration,
    ) -> Result<Findings<Referred>, ClientError> {
        let mut options = ReferOptions::default();
        let mut all = self.search_reference_for(site, reference, &options, is_sought, deadline).await?;
        // An unreachable node may have used up the time, so the further pages get their own, and do not ask that node.
        let until = moment_after(Instant::now(), deadline);
        while let Some(before) = all.next {
            options.before = Some(before);
            let heard = all.heard.iter().copied().collect();
            let page = self.ask_for_pages(heard, reference, &options, &|_| false, until).await?;
            if page.heard.is_disjoint(&all.heard) || Instant::now() >= until {
                return Err(page.not_heard.into_values().next().map_or_else(nobody_answered, ClientError::Late));
            }
            all.found = newest_first(all.found.into_iter().chain(page.found));
            all.next = page.next;
        }
        Ok(all)
    }

    pub(super) async fn ask_for_pages(
        &self,
        nodes: Vec<NodeId>,
        reference: &str,
        options: &ReferOptions,
        is_sought: IsSought<'_>,
        until: Instant,
    ) -> Result<Findings<Referred>, ClientError> {
        let lacks_index = |error: &ClientError| error.node_error().filter(|error| is_without_index(error));
        let ask = move |node| async move {
            let question = CallBody::Refer { reference: reference.into(), options: Some(options.clone()) };
            self.try_once(node, until, question).await.map_err(|(error, retry)| match lacks_index(&error) {
                Some(error) => (ClientError::Failed(error), Retry::Never),
                None => (error, retry),
            })
        };
        let mut pages = Vec::new();
        let take = |node, response| {
            pages.push(self.read_page(node, response)?);
            Ok(if self.has_sought_entries(&pages, is_sought) { MoreAnswers::Useful } else { MoreAnswers::Needed })
        };
        let not_heard = self.ask_each(nodes.into_iter(), until, ask, take).await;

        // Nodes without an index accept no references, so none of their payments are missing.
        let (without_index, not_heard): (BTreeMap<_, _>, BTreeMap<_, _>) =
            not_heard.into_iter().partition(|(_, error)| lacks_index(error).is_some());
        if pages.is_empty() {
            let mut errors = not_heard.into_values().chain(without_index.into_values());
            return Err(errors.next().unwrap_or_else(nobody_answered));
        }

        let heard: BTreeSet<_> = pages.iter().map(|page| page.node).collect();
        let (found, next) = merge(pages);
        Ok(Findings { is_cut_short: next.is_some(), next, ..Findings::new(found, heard, not_heard) })
    }

    /// Returns true if the pages have a sought entry, and the answers of all sites that may have its refunds or a first try.
    fn has_sought_entries(&self, pages: &[Page], is_sought: IsSought<'_>) -> bool {
        let has_answered = |site: NodeId| pages.iter().any(|page| page.node == self.directory.serving_node(site));
        // A site that has approved locally refunds its own sales too (C6).
        let is_complete = |entry: &Referred| has_answered(entry.to.home()) && has_answered(entry.from.home());

        let mut sought = pages.iter().flat_map(|page| &page.entries).filter(|entry| is_sought(entry)).peekable();
        sought.peek().is_some() && sought.all(is_complete)
    }

    /// Returns the newest payments with a reference, as one node knows them. Asks `node` first.
    pub(crate) async fn referred_at(
        &self,
        node: Option<NodeId>,
        reference: &str,
        deadline: Duration,
    ) -> Result<FromNode<Vec<Referred>>, ClientError> {
        self.referred_from(node, reference, [], deadline).await
    }

    /// Like [`Client::referred_at`], for the payments that name one of these payers, however many others have used the
    /// reference.
    pub(crate) async fn referred_from(
        &self,
        node: Option<NodeId>,
        reference: &str,
        payers: impl IntoIterator<Item = AccountId>,
        deadline: Duration,
    ) -> Result<FromNode<Vec<Referred>>, ClientError> {
        let options = ReferOptions::of_payers(payers);
        let ask = || CallBody::Refer { reference: reference.into(), options: Some(options.clone()) };
        let FromNode { node, told: response } = self.ask_any(node, ask, deadline).await?;
        let mut payments = self.read_page(node, response)?.entries;
        divide_settled_refunds(&mut payments);
        Ok(FromNode { node, told: payments })
    }

    fn read_page(&self, node: NodeId, response: ReplyBody) -> Result<Page, ClientError> {
        let ReplyBody::ReferredPage { mut entries, next } = response else {
            return Err(self.unexpected_response(node, "payments with a reference"));
        };
        Referred::join_payers(&mut entries);
        Ok(Page { node, entries, next })
    }
}

fn nobody_answered() -> ClientError {
    ClientError::Late(Arc::new(NodeError::Nobody { failed: Vec::new() }))
}

/// Merges the pages of several nodes. The result ends where the shortest page does, and the entries after that point are
/// left to the next page. A list has the logs of the nodes in the order of their names, and then the chain.
fn merge(pages: Vec<Page>) -> (Vec<Referred>, Option<PaymentCursor>) {
    let shortest = pages.iter().max_by_key(|page| page.next.map(|next| (next.node().map(Reverse), next)));
    let next = shortest.and_then(|page| page.next);
    let in_shortest: BTreeSet<_> = shortest.iter().flat_map(|page| &page.entries).map(identity).collect();
    let precedes_next = |node: NodeId, entry: &Referred| match next.map(|next| (next.node(), next.height)) {
        None => true,
        Some((Some(last_log), _)) => !entry.is_settled() && node < last_log,
        Some((None, height)) => !entry.is_settled() || entry.height > height,
    };
    let entries = pages.into_iter().flat_map(|page| page.entries.into_iter().map(move |entry| (page.node, entry)));
    let entries = entries.filter(|(node, entry)| precedes_next(*node, entry) || in_shortest.contains(&identity(entry)));
    let mut found = newest_first(entries.map(|(_, entry)| entry));
    divide_settled_refunds(&mut found);
    (found, next)
}

/// Gives each settled payment its share of the refunds of its id. For an unsettled payment, its site reports the refunds of
/// that payment alone.
fn divide_settled_refunds(found: &mut [Referred]) {
    let entries = found.iter().map(|entry| {
        let refunded = if entry.is_settled() { entry.refunded } else { None };
        PaidEntry { refunded, ..entry.paid_entry() }
    });
    let shares = divide_refunds(&entries.collect::<Vec<_>>());

    for (entry, share) in found.iter_mut().zip(shares) {
        entry.refunded = share.or(entry.refunded);
    }
}

fn identity(entry: &Referred) -> (AccountId, TransferId, AccountId) {
    (entry.from, entry.id, entry.to)
}

/// Sorts entries by time, and keeps the most complete copy of each: a settled one, with the largest sum of refunds.
pub(super) fn newest_first(entries: impl Iterator<Item = Referred>) -> Vec<Referred> {
    let mut entries: Vec<_> = entries.collect();
    entries.sort_by_key(|entry| (identity(entry), Reverse((entry.height, entry.refunded, entry.first_cards.len()))));
    entries.dedup_by_key(|entry| identity(entry));
    entries.sort_by_key(|entry| Reverse(entry.time_ms));
    entries
}
