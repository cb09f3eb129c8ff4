//! Keeps the last report of each shop, and the time at which a second server with its key was seen (D6).

use std::collections::{BTreeMap, BTreeSet};

use actix::{Context, Handler, Message as ActixMessage, MessageResult};
use tracing::warn;

use super::{Absences, Board, Contact};
use crate::actors::board::ChainClaim;
use crate::ledger::voters::SITES_MAX;
use crate::types::NodeId;
use crate::wire::client::{SiteNews, SiteReport, State};
use crate::wire::wall_clock_ms;

/// A second server is named until its shop has been heard this much later.
const SECOND_SERVER_NAMED_MS: u64 = 15 * 60_000;

/// News of a shop, from the network.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) enum SiteEvent {
    Reported(NodeId, Box<SiteReport>),
    /// A further process has used the key of a shop that has a link.
    SecondServer(NodeId),
    /// A shop runs, but this node has refused it a link.
    Rejected(NodeId),
    /// A node has told the height of its chain when it connected.
    Claimed(NodeId, ChainClaim),
    /// A node with this client address knows this node with another store.
    KnowsOtherStore(NodeId, String),
    /// The voters have told this shop which shops have sales to replay.
    Replaying(BTreeSet<NodeId>),
}

/// Asks a voter for its news of all shops.
#[derive(ActixMessage)]
#[rtype(result = "BTreeMap<NodeId, SiteNews>")]
pub(crate) struct ReadSiteNews;

impl Contact {
    fn second_server_ms(&self) -> Option<u64> {
        self.news.second_box_ms.filter(|seen_ms| self.heard_ms < seen_ms.saturating_add(SECOND_SERVER_NAMED_MS))
    }

    /// Records a second server. Returns true if that is worth saving at once.
    fn record_second_server(&mut self, site: NodeId) -> bool {
        let is_new = self.second_server_ms().is_none();
        if is_new {
            warn!(%site, "a second server uses the key of this shop, with a copy of its store or its invitation");
        }
        self.news.second_box_ms = Some(wall_clock_ms());
        is_new
    }

    /// Records a report. Returns true if it is worth saving at once.
    fn record_report(&mut self, site: NodeId, report: SiteReport) -> bool {
        let mut report = SiteReport { received_ms: wall_clock_ms(), ..report.bounded(site) };
        let earlier = self.news.report.take();

        // A shop that has stopped can neither read its floats, nor have finished its replay.
        if let Some(earlier) = &earlier
            && report.state == State::Stopped
        {
            report.floats.clone_from(&earlier.floats);
            report.is_replaying |= earlier.is_replaying;
        }
        // A shop that cannot start, or has a new disk, does not know its earlier guesses (D7).
        if let Some(earlier) = &earlier
            && report.guesses.is_empty()
        {
            report.guesses.clone_from(&earlier.guesses);
        }

        let report = self.news.report.insert(report);
        earlier.is_none_or(|earlier| report.differs_from(&earlier))
    }
}

impl Absences {
    /// Stops counting a site as closed (V10). Only the first call is a contact, so that the retries of a rejected shop
    /// do not hide for how long it has been offline.
    fn reopen(&mut self, site: NodeId) {
        if self.contacts.get(&site).is_some_and(|contact| contact.closed_at.is_some()) {
            self.set(site, None);
        }
    }

    /// Returns the shops that had sales to replay at their last report.
    pub(in crate::actors::board) fn replaying_shops(&self) -> impl Iterator<Item = NodeId> {
        let is_replaying = |contact: &Contact| contact.news.report.as_ref().is_some_and(|report| report.is_replaying);
        self.contacts.iter().filter_map(move |(site, contact)| is_replaying(contact).then_some(*site))
    }
}

impl Board {
    fn is_shop(&self, site: NodeId) -> bool {
        !self.voters.is_empty() && !self.voters.contains(&site) && self.status.homes.contains_key(&site)
    }

    /// Changes what a voter knows of a shop. `record` returns true if the change is worth saving at once.
    fn record_news(&mut self, site: NodeId, record: impl FnOnce(&mut Contact) -> bool) {
        if !self.is_shop(site) || !self.voters.contains(&self.status.node) {
            return;
        }
        self.change_absences(|absences| {
            // A stolen server must not keep the disk busy, so its news cause one write a second at most.
            if record(absences.contacts.entry(site).or_default()) {
                absences.saved_ms.take_if(|saved_ms| wall_clock_ms().abs_diff(*saved_ms) >= 1_000);
            }
        });
    }
}

impl Handler<SiteEvent> for Board {
    type Result = ();

    fn handle(&mut self, event: SiteEvent, _: &mut Context<Self>) {
        match event {
            SiteEvent::Reported(site, report) => {
                if report.state != State::Stopped {
                    self.replays.unreported.remove(&site);
                }
                self.record_news(site, |contact| contact.record_report(site, *report));
                self.announce_replays();
            }
            SiteEvent::SecondServer(site) => self.record_news(site, |contact| contact.record_second_server(site)),
            SiteEvent::Rejected(site) => self.change_absences(|absences| absences.reopen(site)),
            SiteEvent::Claimed(site, claim) => self.claims.record(site, claim),
            // The number is bounded, because without TLS anybody can connect under any name.
            SiteEvent::KnowsOtherStore(..) if self.witnesses.len() >= SITES_MAX => {}
            SiteEvent::KnowsOtherStore(node, address) => drop(self.witnesses.insert(node, address)),
            SiteEvent::Replaying(shops) => self.replays.relayed = shops,
        }
    }
}

impl Handler<ReadSiteNews> for Board {
    type Result = MessageResult<ReadSiteNews>;

    fn handle(&mut self, _: ReadSiteNews, _: &mut Context<Self>) -> Self::Result {
        let news_of = |(site, contact): (&NodeId, &Contact)| {
            let mut report = contact.news.report.clone();
            // A shop that is off is no longer drained, or without a majority.
            if let Some(report) = report.as_mut().filter(|report| report.state != State::Stopped) {
                report.reason.take_if(|_| !self.links_up.contains(site));
            }
            (*site, SiteNews { report, second_box_ms: contact.second_server_ms() })
        };
        let all = self.absences.iter().flat_map(|absences| &absences.contacts).map(news_of);
        MessageResult(all.filter(|(site, news)| self.is_shop(*site) && *news != SiteNews::default()).collect())
    }
}
