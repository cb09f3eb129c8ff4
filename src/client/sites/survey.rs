//! Asks the sites whether they can decide requests now, and what they remember of some ids.
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site.
//! [`Survey::can_decide`] is the only test of a site's availability: every request that chooses a site uses it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::debug;

use crate::client::connections::connection::NodeConnection;
use crate::client::{Client, ClientError, NodeError, parts_at};
use crate::ledger::voters::NODES_MAX;
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{CallBody, Condition, FailureCode, Known, RECALLED_MAX, ReplyBody};

/// Time for which the preferred sites are asked alone.
const HEAD_START: Duration = Duration::from_millis(250);

/// Time for a site to which no other one has a link. It may be cut off from them, and still answer clients.
const UNLINKED_WITHIN: Duration = Duration::from_millis(500);

/// Time for answers that are not needed, or not expected. A call that is given up may cost its connection.
const LINGER: Duration = Duration::from_millis(20);

/// Shortest time limit for a site.
const PATIENCE_MIN: Duration = Duration::from_millis(250);

/// The ability that a request needs of its site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::client) enum Ability {
    /// The site writes to its log.
    Log,
    /// The site also gets money from other sites.
    Money,
}

/// The questions of a survey.
pub(in crate::client) struct Questions {
    /// The sites that decide if they can. A survey asks them from the start, and asks again while they are starting.
    pub(super) preferred: BTreeSet<NodeId>,
    /// Ids with their accounts. Each site is asked about its own part.
    pub(in crate::client) ids: Vec<(TransferId, AccountId)>,
    /// Time limit for connecting with a site, and again for its answer.
    pub(in crate::client) patience: Duration,
    /// The sites that the requests name, if all of them are payments. The survey then skips other sites without a vote
    /// that are switched off (V8).
    pub(in crate::client) named: Option<BTreeSet<NodeId>>,
    /// The remote parts that the requests name. A limited site is not believed about the ids of others (T4).
    pub(super) named_parts: BTreeSet<AccountId>,
    /// The sites that get the time to connect over a slow link, before the survey asks any site (D8). `None` stands
    /// for all.
    pub(super) needed: Option<Vec<NodeId>>,
}

impl Questions {
    /// Creates questions without ids.
    pub(in crate::client) fn new(preferred: BTreeSet<NodeId>, patience: Duration) -> Self {
        Self {
            preferred,
            ids: Vec::new(),
            patience,
            named: None,
            named_parts: BTreeSet::new(),
            needed: Some(Vec::new()),
        }
    }

    /// Returns true if the survey neither asks this site nor waits for it.
    fn skip(&self, site: NodeId, survey: &Survey) -> bool {
        let has_no_vote = |report: &SiteReport| !report.voters.is_empty() && !report.voters.contains(&site);
        self.named.as_ref().is_some_and(|named| !named.contains(&site) && !self.preferred.contains(&site))
            && survey.reports.values().any(has_no_vote)
            && survey.is_unlinked(site)
    }
}

/// The answer of one site.
struct SiteReport {
    /// False for a limited site whose address the client was not given.
    is_believed: bool,
    /// True for a limited site, and for one that has left and may have been limited.
    may_be_limited: bool,
    condition: Condition,
    peers_up: BTreeSet<NodeId>,
    /// Empty unless a block has named the voters.
    voters: BTreeSet<NodeId>,
    /// Empty if the site cannot tell.
    by_id: BTreeMap<(TransferId, AccountId), Known>,
}

/// The answers of the sites. The heir of a site that has left the bank answers under both names.
#[derive(Default)]
pub(in crate::client) struct Survey {
    reports: BTreeMap<NodeId, SiteReport>,
    errors: BTreeMap<NodeId, ClientError>,
    /// The nodes of the bank, and the heirs of those that have left. Only [`Survey::among`] sets them.
    nodes: BTreeSet<NodeId>,
    heirs: BTreeMap<NodeId, NodeId>,
    /// The shops that have stopped with everything settled (V10). Empty unless the home of a payment cannot decide.
    pub(super) closed: BTreeSet<NodeId>,
}

impl Survey {
    /// Adds the sites of the bank, whether they have answered or not.
    pub(super) fn among(self, nodes: BTreeSet<NodeId>, heirs: BTreeMap<NodeId, NodeId>) -> Self {
        Self { nodes, heirs, ..self }
    }

    /// Returns the heir of a site, or else the site.
    pub(super) fn serving_node(&self, site: NodeId) -> NodeId {
        self.heirs.get(&site).copied().unwrap_or(site)
    }

    /// Returns the nodes that have not left the bank, by name.
    pub(super) fn members(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.iter().copied().filter(|node| self.serving_node(*node) == *node)
    }

    /// Returns the parts of an account at all present and former sites, existing or not.
    pub(super) fn parts_of(&self, account: AccountId) -> BTreeSet<AccountId> {
        parts_at(account, self.nodes.iter().chain(self.heirs.keys()).copied())
    }

    /// Returns the remote parts of an account at the other members, by name. Empty if the bank never had its home.
    pub(super) fn parts_elsewhere(&self, account: AccountId) -> Vec<AccountId> {
        let home = self.serving_node(account.home());
        account.at_each(self.members().filter(|site| *site != home && self.nodes.contains(&home))).collect()
    }

    /// Returns the parts of an account whose sites have this memory of an id. `None` stands for silent sites.
    pub(super) fn parts_with(&self, id: TransferId, account: AccountId, known: Option<Known>) -> Vec<AccountId> {
        let is_in_bank = |part: &AccountId| self.nodes.contains(&self.serving_node(part.home()));
        self.parts_of(account).into_iter().filter(|part| self.known(id, *part) == known && is_in_bank(part)).collect()
    }

    /// Returns the parts of an account whose sites have reported an approval of an id so far.
    pub(super) fn approvers(&self, id: TransferId, account: AccountId) -> impl Iterator<Item = AccountId> {
        let parts = self.reports.keys().filter_map(move |site| account.at(*site).ok());
        parts.filter(move |part| self.known(id, *part) == Some(Known::Approved))
    }

    /// Returns true if a site can decide a new request now: it responds, has caught up, and can write.
    pub(in crate::client) fn can_decide(&self, site: NodeId, need: Ability) -> bool {
        match self.reports.get(&site).map(|report| report.condition) {
            Some(Condition::Ready) => true,
            Some(Condition::Drained) => need == Ability::Log,
            Some(Condition::Starting | Condition::CannotWrite | Condition::Stopped) | None => false,
        }
    }

    /// Returns true if a site may have approved payments that no other site knows, and cannot report them now.
    pub(super) fn is_silent(&self, site: NodeId) -> bool {
        match self.reports.get(&site).map(|report| report.condition) {
            Some(Condition::Ready | Condition::Drained | Condition::CannotWrite) => false,
            Some(Condition::Starting | Condition::Stopped) => true,
            None => !self.closed.contains(&self.serving_node(site)),
        }
    }

    /// Returns true if a site says that it cannot write. Its last approvals and its waiting orders may still be written.
    pub(super) fn cannot_write(&self, part: AccountId) -> bool {
        let may_have_decided = |report: &SiteReport| report.is_believed || !part.is_remote_part();
        let report = self.reports.get(&part.home());
        report.is_some_and(|report| report.condition == Condition::CannotWrite && may_have_decided(report))
    }

    /// Returns true if the site of a remote part can decide now in place of the account's home.
    pub(super) fn can_stand_in(&self, remote_part: AccountId, need: Ability) -> bool {
        self.can_decide(remote_part.home(), need) && self.reports[&remote_part.home()].is_believed
    }

    /// Returns the sites that can decide now, by name. Only these answer all reads: the others wait for their stores.
    pub(super) fn able_sites(&self) -> impl Iterator<Item = NodeId> {
        self.reports
            .keys()
            .copied()
            .filter(|site| self.can_decide(*site, Ability::Log) && self.reports[site].is_believed)
    }

    /// Returns true if a retry would not reach the site either: the bank lacks it, or it rejects this client.
    pub(super) fn is_out_of_reach(&self, site: NodeId) -> bool {
        use ClientError::{Failed, UnknownNode, WrongPlace};
        matches!(self.errors.get(&site), Some(UnknownNode(_) | WrongPlace(_) | Failed(_)))
    }

    /// Returns true if the nodes to which a site has no link are a majority of the voters, and can make blocks. Unless
    /// the voters are named, they are all `nodes`.
    pub(in crate::client) fn is_outvoted(&self, site: NodeId, nodes: usize) -> bool {
        self.reports.get(&site).is_none_or(|SiteReport { peers_up, voters, .. }| match voters.len() {
            0 => (peers_up.len() + 1) * 2 < nodes,
            all => voters.iter().filter(|voter| **voter == site || peers_up.contains(voter)).count() * 2 < all,
        })
    }

    /// Returns true if a site has answered, and its freezes and replacements may be subject to limits (T3, T6).
    pub(super) fn may_be_limited(&self, site: NodeId) -> bool {
        self.reports.get(&site).is_some_and(|report| report.may_be_limited)
    }

    /// Returns the named voters that can decide now, and can have their entries settled, by name.
    pub(super) fn able_voters(&self) -> impl Iterator<Item = NodeId> {
        let nodes = self.reports.len();
        self.able_sites()
            .filter(move |site| self.reports[site].voters.contains(site) && !self.is_outvoted(*site, nodes))
    }

    /// Returns the first of the [`Survey::able_voters`].
    pub(super) fn able_voter(&self) -> Option<NodeId> {
        self.able_voters().next()
    }

    /// Returns true if a site says that it has stopped.
    pub(super) fn has_stopped(&self, site: NodeId) -> bool {
        self.reports.get(&site).is_some_and(|report| report.condition == Condition::Stopped)
    }

    /// Returns the memory of an id at the site of `part`, or `None` if that site is silent about it.
    pub(in crate::client) fn known(&self, id: TransferId, part: AccountId) -> Option<Known> {
        self.reports.get(&part.home())?.by_id.get(&(id, part)).copied()
    }

    /// Returns the reason why a site is silent.
    pub(in crate::client) fn error(&self, node: NodeId) -> ClientError {
        self.errors.get(&node).cloned().unwrap_or_else(|| match self.reports.contains_key(&node) {
            true => ClientError::NotReady(NodeError::undecided(
                node,
                FailureCode::NotReady,
                "it serves no clients now; its status shows why",
            )),
            false => ClientError::NoNode(Arc::new(NodeError::Silent { node })),
        })
    }

    fn record(&mut self, site: NodeId, answer: Result<SiteReport, ClientError>) {
        match answer {
            Ok(report) => drop(self.reports.insert(site, report)),
            Err(error) => {
                debug!(%site, %error, "a site is unreachable");
                self.errors.insert(site, error);
            }
        }
    }

    /// Returns true if some sites have answered, and none of them has a link with `node`.
    fn is_unlinked(&self, node: NodeId) -> bool {
        let is_linked = |(site, report): (&NodeId, &SiteReport)| *site == node || report.peers_up.contains(&node);
        self.able_sites().next().is_some() && !self.reports.iter().any(is_linked)
    }
}

impl Client {
    /// Returns the time limit for one step of choosing a site. It leaves most of the time to the request.
    pub(in crate::client) fn patience(&self, deadline: Duration) -> Duration {
        match deadline.is_zero() {
            // A request that is too late must still find the site that has its id.
            true => self.options.connect_within,
            false => (deadline / 3).max(PATIENCE_MIN).min(self.options.connect_within),
        }
    }

    /// Asks all sites whether they can decide.
    pub(in crate::client) async fn survey_all(&self, deadline: Duration) -> Survey {
        let questions = Questions { needed: None, ..Questions::new(BTreeSet::new(), self.patience(deadline)) };
        self.survey(&questions, |_| false).await
    }

    /// Asks only these sites whether they can decide.
    pub(in crate::client) async fn survey_of(&self, sites: impl Iterator<Item = NodeId>) -> Survey {
        let questions = &Questions::new(BTreeSet::new(), self.options.connect_within);
        let mut survey = Survey::default();
        let answers = join_all(sites.map(|site| async move { (site, self.ask_site(site, questions).await) })).await;
        for (site, answer) in answers {
            survey.record(site, answer);
        }
        survey
    }

    /// Returns a node that can decide now, for a request that any node takes. Prefers a voter, or else a node
    /// that is connected.
    pub(in crate::client) async fn able_node(&self, deadline: Duration) -> Option<NodeId> {
        if let Some(site) = self.attempt.own_site() {
            return Some(site);
        }

        let patience = self.patience(deadline);
        let connection = self.directory.connection(None, Instant::now() + patience).await.ok()?;
        let voters = self.directory.voters();
        let votes = |site: &NodeId| voters.is_empty() || voters.contains(site);
        let preferred = if votes(&connection.node()) { [connection.node()].into() } else { voters.clone() };
        let questions = Questions::new(preferred, patience);
        let survey = self.survey(&questions, |survey| survey.able_sites().any(|site| votes(&site))).await;
        survey.able_sites().min_by_key(|site| !votes(site)).map(|site| self.directory.serving_node(site))
    }

    /// Asks the sites until `is_enough`, or until all have answered or count as silent.
    pub(in crate::client) async fn survey(&self, questions: &Questions, is_enough: impl Fn(&Survey) -> bool) -> Survey {
        let Questions { preferred, patience, .. } = questions;
        let began = self.connect_for(questions).await;
        let mut survey = Survey::default();

        let ask = |site| async move { (site, self.ask_site(site, questions).await) };
        let mut asking: FuturesUnordered<_> = preferred.iter().copied().map(ask).collect();
        let mut asked = preferred.clone();
        let mut awaited = preferred.clone();
        let mut head_start = self.asks_preferred_first(questions).then(|| began + HEAD_START);
        // A site may need the patience twice: for the connection, and for its answer.
        let last = Instant::now() + *patience * 2;
        let mut end = last;

        while !is_enough(&survey) {
            let is_skipped = |site: &NodeId| questions.skip(self.directory.serving_node(*site), &survey);
            // The other sites are asked once the preferred ones have answered, or have used up their head start.
            if awaited.is_empty() {
                head_start = None;
            }
            if head_start.is_none() {
                for site in self.sites(&survey).into_iter().filter(|site| !is_skipped(site) && asked.insert(*site)) {
                    awaited.insert(site);
                    asking.push(ask(site));
                }
            }
            if awaited.iter().all(is_skipped) {
                return survey;
            }

            end =
                self.time_for_unlinked(&awaited, &survey, began).map_or(last, |grace| end.min(Instant::now() + grace));
            match timeout_at(head_start.unwrap_or(end), asking.next()).await {
                Ok(Some((site, answer))) => {
                    awaited.remove(&site);
                    survey.record(site, answer);
                }
                Err(_) if head_start.take().is_some() => {}
                Ok(None) | Err(_) => {
                    for site in awaited {
                        debug!(%site, error = "no answer in time", "a site is unreachable");
                        self.directory.record_silence(site);
                    }
                    return survey;
                }
            }
        }

        // The survey suffices, but answers that are about to arrive still count.
        let end = Instant::now() + LINGER;
        while let Ok(Some((site, answer))) = timeout_at(end, asking.next()).await {
            survey.record(site, answer);
        }
        survey
    }

    /// Finds out which sites there are, and has the needed shops called. Returns the beginning of the survey, for which the
    /// time of these calls does not count.
    async fn connect_for(&self, Questions { needed, patience, .. }: &Questions) -> Instant {
        let began = Instant::now();
        if self.directory.homes().is_empty() {
            drop(self.directory.connection(None, began + *patience).await);
        }
        let calling = Instant::now();
        let needed = needed.clone().unwrap_or_else(|| self.directory.homes().into_keys().collect());
        self.reach_shops(&needed, calling + *patience).await;
        began + calling.elapsed()
    }

    /// Without ids, the preferred sites are asked first. So a healthy bank gets one call. In a large bank they are
    /// always first, because their answers show which sites are off.
    fn asks_preferred_first(&self, Questions { preferred, ids, .. }: &Questions) -> bool {
        let are_first = ids.is_empty() || self.directory.homes().len() > NODES_MAX;
        are_first && !preferred.iter().any(|site| self.directory.was_silent(*site))
    }

    /// Returns the short time that the awaited sites still get if no other site has a link to them. They are probably off.
    fn time_for_unlinked(&self, awaited: &BTreeSet<NodeId>, survey: &Survey, began: Instant) -> Option<Duration> {
        let are_unlinked = awaited.iter().all(|site| survey.is_unlinked(self.directory.serving_node(*site)));
        let were_silent = awaited.iter().all(|site| self.directory.was_silent(*site));
        are_unlinked.then(|| if were_silent { LINGER } else { UNLINKED_WITHIN + began.elapsed() })
    }

    /// Returns all sites, with those that have left the bank, and those that only the answers name so far.
    fn sites(&self, survey: &Survey) -> BTreeSet<NodeId> {
        let linked = survey.reports.values().flat_map(|report| report.peers_up.iter().copied());
        self.directory.homes().into_keys().chain(self.heirs().into_keys()).chain(linked).collect()
    }

    /// Asks one site. Asks once more if the connection breaks, because nodes close connections when a site is added.
    async fn ask_site(&self, site: NodeId, questions: &Questions) -> Result<SiteReport, ClientError> {
        let answer = self.ask_site_once(site, questions).await;
        match answer.as_ref().err().and_then(ClientError::node_error).as_deref() {
            Some(NodeError::Broken { .. }) => Box::pin(self.ask_site_once(site, questions)).await,
            _ => answer,
        }
    }

    /// Asks one site over one connection. Asks again while it is busy, or while a preferred site is starting.
    async fn ask_site_once(&self, site: NodeId, questions: &Questions) -> Result<SiteReport, ClientError> {
        let Questions { preferred, ids, patience, .. } = questions;
        let connection = self.directory.connection(Some(site), Instant::now() + *patience).await;
        let connection = connection.map_err(|missing| ClientError::of(missing.error))?;
        let ids: Vec<_> = ids.iter().filter_map(|(id, account)| Some((*id, account.at(site).ok()?))).collect();

        let until = Instant::now() + *patience;
        let mut delays = self.delays();
        loop {
            let answer = self.recall(&connection, &ids, until).await;
            let is_temporary = match &answer {
                Ok(report) => report.condition == Condition::Starting && preferred.contains(&site),
                Err(error) => error.has_code(FailureCode::Busy),
            };

            let delay = delays.next().unwrap_or(self.options.retry_delay_max);
            if !is_temporary || Instant::now() + delay >= until {
                let node = connection.node();
                let may_be_limited =
                    self.directory.is_limited(node) || (node != site && !self.directory.voters().is_empty());
                return answer
                    .map(|report| SiteReport { may_be_limited, ..self.believed_part(node, report, questions) });
            }
            sleep(delay).await;
        }
    }

    /// Treats a limited site as silent about the bank, and about the ids of requests that do not name it.
    fn believed_part(&self, site: NodeId, mut report: SiteReport, questions: &Questions) -> SiteReport {
        if !self.directory.believes(site) {
            let is_named = |part: &AccountId| !part.is_remote_part() || questions.named_parts.contains(part);
            report.is_believed = false;
            report.voters = self.directory.voters();
            report.peers_up.retain(|peer| report.voters.contains(peer));
            report.by_id.retain(|(_, part), known| *known == Known::New || is_named(part));
        }
        report
    }

    async fn recall(
        &self,
        connection: &NodeConnection,
        ids: &[(TransferId, AccountId)],
        until: Instant,
    ) -> Result<SiteReport, ClientError> {
        let mut rest = ids;
        let mut by_id = BTreeMap::new();
        loop {
            let (ids, later) = rest.split_at(rest.len().min(RECALLED_MAX));
            let reply = connection.ask(until, |_| CallBody::Recall { ids: ids.to_vec() }).await;
            let ReplyBody::Recalled { condition, peers_up, voters, known } = reply.map_err(ClientError::of)? else {
                return Err(self.unexpected_response(connection.node(), "its memory of some ids"));
            };
            by_id.extend(ids.iter().copied().zip(known));
            if later.is_empty() {
                return Ok(SiteReport { condition, peers_up, voters, by_id, is_believed: true, may_be_limited: false });
            }
            rest = later;
        }
    }
}

#[cfg(test)]
impl Survey {
    /// Adds the answer of a site that has no limits.
    pub(super) fn add_answer(
        &mut self,
        site: NodeId,
        condition: Condition,
        peers_up: BTreeSet<NodeId>,
        by_id: BTreeMap<(TransferId, AccountId), Known>,
    ) {
        let voters = BTreeSet::new();
        let report = SiteReport { is_believed: true, may_be_limited: false, condition, peers_up, voters, by_id };
        self.record(site, Ok(report));
    }
}
