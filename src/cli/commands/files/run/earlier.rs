//! Looks up the references of rows before they are sent, without waiting for unreachable sites.
//!
//! An ordinary run needs no lookup, because the payer's home recognizes each reference. A dry run sends nothing, and a
//! site that approves locally does not know the unsettled payments of the others.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::iter;

use super::conflicts::{EarlierPayment, GROWN_GROUP, LOOKUPS_IN_FLIGHT};
use super::end::End;
use super::lines::TransferLine;
use super::slice::{Homes, Slice};
use crate::cli::remark;
use crate::client::{Client, ClientError, StatusReport};
use crate::ledger::Details;
use crate::types::{AccountId, NodeId, nodes_text};
use crate::wire::client::{AccountsQuery, ReferOptions};
use crate::wire::lists::RunRow;

/// Time after which a site that stops responding during the run counts as unreachable.
const LOOKUP_WITHIN: Duration = Duration::from_secs(5);

/// A search for references at the sites that respond.
pub(super) struct ReferenceSearch {
    client: Client,
    within: Duration,
    /// The time for a question without whose answer the run cannot begin.
    whole_time: Duration,
    sites: Vec<NodeId>,
    /// The sites that are not asked, because they have failed to answer.
    unreachable: RefCell<BTreeSet<NodeId>>,
    /// The unreachable sites that a search would have asked.
    missed: RefCell<BTreeSet<NodeId>>,
    /// The reason why no site has told which cards were replaced.
    replacements_error: RefCell<Option<ClientError>>,
}

impl ReferenceSearch {
    pub(super) fn new(client: &Client, report: &StatusReport, within: Duration) -> Self {
        let silent = report.nodes.iter().filter(|(_, status)| status.is_none()).map(|(site, _)| *site);
        Self {
            client: client.clone(),
            within: within.min(LOOKUP_WITHIN),
            whole_time: within,
            sites: report.nodes.keys().copied().collect(),
            unreachable: RefCell::new(silent.collect()),
            missed: RefCell::default(),
            replacements_error: RefCell::default(),
        }
    }

    pub(super) fn sites(&self) -> impl Iterator<Item = NodeId> {
        self.sites.iter().copied()
    }

    /// Asks the home of the first payer. If that is unreachable, the other sites still know its settled payments.
    pub(super) async fn at_home(&self, reference: &str, payers: &[AccountId]) -> Option<EarlierPayment> {
        let home = serving_site(&self.client, payers.first()?.home());
        match self.at_site(home, reference, payers).await {
            None if self.unreachable.borrow().contains(&home) => self.at_all_but(Some(home), reference, payers).await,
            found => found,
        }
    }

    pub(super) async fn at_all_but(
        &self,
        skipped: Option<NodeId>,
        reference: &str,
        payers: &[AccountId],
    ) -> Option<EarlierPayment> {
        let sites = self.sites.iter().filter(|site| Some(**site) != skipped);
        let found = join_all(sites.map(|site| self.at_site(*site, reference, payers))).await;
        found.into_iter().flatten().max_by_key(EarlierPayment::refunded)
    }

    async fn at_site(&self, site: NodeId, reference: &str, payers: &[AccountId]) -> Option<EarlierPayment> {
        if !self.unreachable.borrow().contains(&site) {
            let options = ReferOptions::of_payers(payers.iter().copied());
            if let Ok(findings) = self.client.search_reference(Some(site), reference, &options, self.within).await {
                return EarlierPayment::among(findings.found, site, reference, payers);
            }
        }

        self.unreachable.borrow_mut().insert(site);
        self.missed.borrow_mut().insert(site);
        None
    }

    /// Returns the cards whose place these accounts have taken, as `site` knows them, or else another site.
    pub(super) async fn replaced_cards(
        &self,
        site: NodeId,
        accounts: BTreeSet<AccountId>,
    ) -> Vec<(AccountId, AccountId)> {
        if accounts.is_empty() {
            return Vec::new();
        }
        let query = AccountsQuery { replaced_by: accounts.into_iter().collect(), ..AccountsQuery::default() };
        self.find_replacements(site, query).await
    }

    /// Returns the successors of a row's payee to which its run has paid that row.
    pub(super) async fn paid_successors(&self, row: RunRow) -> Vec<AccountId> {
        let site = row.payer.home();
        let query = AccountsQuery { run_row: Some(row.into()), ..AccountsQuery::default() };
        self.find_replacements(site, query).await.into_iter().map(|(_, new)| new).collect()
    }

    async fn find_replacements(&self, site: NodeId, query: AccountsQuery) -> Vec<(AccountId, AccountId)> {
        if self.replacements_error.borrow().is_some() {
            return Vec::new();
        }

        let site = serving_site(&self.client, site);
        let asked = (!self.unreachable.borrow().contains(&site)).then_some(site);
        let mut answer = self.client.replaced_cards(asked, query.clone(), self.within).await;
        if answer.as_ref().is_err_and(|error| !matches!(error, ClientError::Failed(_))) {
            answer = self.client.replaced_cards(None, query, self.whole_time).await;
        }

        match answer {
            Ok(cards) => cards.iter().map(|card| (card.old, card.new)).collect(),
            // A node without an index accepts no references either.
            Err(ClientError::Failed(_)) => Vec::new(),
            Err(error) => {
                self.replacements_error.replace(Some(error));
                Vec::new()
            }
        }
    }

    /// Fails if no site has answered a question about replaced cards. A site may recover in time for the payments, which
    /// would then be made again with the new cards (C12).
    pub(super) fn check_replacements(&self) -> Result<(), ClientError> {
        self.replacements_error.take().map_or(Ok(()), Err)
    }

    /// Returns the payee, if a part has used the reference in `key`. A client that may pay but not read gets `assumed`.
    pub(super) async fn payee_if_used(&self, part: AccountId, key: &Details, assumed: AccountId) -> Option<AccountId> {
        let is_reachable = !self.unreachable.borrow().contains(&serving_site(&self.client, part.home()));
        let is_used = is_reachable && matches!(self.client.find_use(part, key, self.within).await, Ok(Some(_)));
        let paid = self.at_home(key.reference.as_deref()?, &[part.whole()]).await;
        paid.map(|paid| paid.first().to).or(is_used.then_some(assumed))
    }

    /// Prints a warning if a search has missed a site since the last warning.
    pub(super) fn warn_of_missed_sites(&self) {
        let missed = self.missed.take();
        if !missed.is_empty() {
            let sites = nodes_text(missed.iter());
            remark(format_args!(
                "The references could not be looked up at {sites}, so payments made there may be missed."
            ));
        }
    }
}

/// Returns the node that decides for a site, which is its successor if the site has left the cluster.
pub(super) fn serving_site(client: &Client, site: NodeId) -> NodeId {
    client.heirs().get(&site).copied().unwrap_or(site)
}

impl Homes {
    /// Returns the payment that has used the reference of a line, as far as the reachable sites know.
    pub(super) async fn look_up(&self, line: &TransferLine) -> Option<EarlierPayment> {
        let reference = line.details.reference.as_deref()?;
        let payers: Vec<_> = line.payers().collect();
        match self.flags.is_local() {
            true => self.search.at_all_but(None, reference, &payers).await,
            false => self.search.at_home(reference, &payers).await,
        }
    }

    /// Ends the lines whose references another site has used, and returns the others.
    pub(super) async fn skip_paid_elsewhere(&self, slice: &Slice, lines: Vec<usize>) -> Vec<usize> {
        if !self.flags.is_local() {
            return lines;
        }

        let find = async |index: usize| (index, self.paid_elsewhere(&slice.lines[index]).await);
        let found: Vec<_> = iter(lines).map(find).buffered(LOOKUPS_IN_FLIGHT).collect().await;
        let is_group_paid = slice.is_group && found.iter().any(|(_, paid)| paid.is_some());

        let mut unpaid = Vec::new();
        for (index, paid) in found {
            match paid {
                Some(paid) => slice.end(index, self.result_of(&slice.lines[index], &paid).await),
                None if is_group_paid => slice.end(index, End::conflict(GROWN_GROUP.to_owned())),
                None => unpaid.push(index),
            }
        }
        unpaid
    }

    async fn paid_elsewhere(&self, line: &TransferLine) -> Option<EarlierPayment> {
        let reference = line.details.reference.as_deref()?;
        let payers: Vec<_> = line.payers().collect();
        let site = serving_site(&self.client, line.triplet.from.home());

        // The line's own site recognizes its own payments, and describes them in full.
        let paid = self.search.at_all_but(Some(site), reference, &payers).await?;
        (serving_site(&self.client, paid.first().from.home()) != site).then_some(paid)
    }
}
