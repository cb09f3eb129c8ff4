//! Keeps the last report of each shop, and the time at which a second box with its key was seen (D6).

use std::collections::BTreeMap;

use actix::{Context, Handler, Message as ActixMessage, MessageResult};
use tracing::warn;

use super::{Board, Contact};
use crate::types::NodeId;
use crate::wire::client::{SiteNews, SiteReport, State};
use crate::wire::wall_clock_ms;

/// A second box is named until its shop has been heard this much later.
const SECOND_BOX_NAMED_MS: u64 = 15 * 60_000;

/// News of a shop, from the network.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) enum SiteEvent {
    Reported(NodeId, Box<SiteReport>),
    /// A further process has used the key of a shop that has a link.
    SecondBox(NodeId),
}

/// Asks a voter for its news of all shops.
#[derive(ActixMessage)]
#[rtype(result = "BTreeMap<NodeId, SiteNews>")]
pub(crate) struct ReadSiteNews;

impl Contact {
    fn second_box_ms(&self) -> Option<u64> {
        self.news.second_box_ms.filter(|seen_ms| self.heard_ms < seen_ms.saturating_add(SECOND_BOX_NAMED_MS))
    }

    /// Records an event. Returns true if it is worth saving at once.
    fn record(&mut self, event: SiteEvent) -> bool {
        match event {
            SiteEvent::SecondBox(site) => {
                let is_new = self.second_box_ms().is_none();
                if is_new {
                    warn!(%site, "a second server uses the key of this shop, with a copy of its store or its invitation");
                }
                self.news.second_box_ms = Some(wall_clock_ms());
                is_new
            }
            SiteEvent::Reported(site, report) => {
                let mut report = SiteReport { received_ms: wall_clock_ms(), ..report.bounded(site) };
                let earlier = self.news.report.take();

                // A shop that has stopped cannot read its floats.
                if let Some(earlier) = earlier.as_ref().filter(|_| report.state == State::Stopped) {
                    report.floats.clone_from(&earlier.floats);
                }
                // A shop that cannot start, or has a new disk, does not know its earlier guesses (D7).
                if let Some(earlier) = earlier.as_ref().filter(|_| report.guesses.is_empty()) {
                    report.guesses.clone_from(&earlier.guesses);
                }

                let report = self.news.report.insert(report);
                earlier.is_none_or(|earlier| report.differs_from(&earlier))
            }
        }
    }
}

impl Board {
    fn is_shop(&self, site: NodeId) -> bool {
        !self.voters.is_empty() && !self.voters.contains(&site) && self.status.homes.contains_key(&site)
    }
}

impl Handler<SiteEvent> for Board {
    type Result = ();

    fn handle(&mut self, event: SiteEvent, _: &mut Context<Self>) {
        let (SiteEvent::Reported(site, _) | SiteEvent::SecondBox(site)) = event;
        if !self.is_shop(site) || !self.voters.contains(&self.status.node) {
            return;
        }
        self.change_absences(|absences| {
            // A stolen box must not keep the disk busy, so its news cause one write a second at most.
            if absences.contacts.entry(site).or_default().record(event) {
                absences.saved_ms.take_if(|saved_ms| wall_clock_ms().abs_diff(*saved_ms) >= 1_000);
            }
        });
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
            (*site, SiteNews { report, second_box_ms: contact.second_box_ms() })
        };
        let all = self.absences.iter().flat_map(|absences| &absences.contacts).map(news_of);
        MessageResult(all.filter(|(site, news)| self.is_shop(*site) && *news != SiteNews::default()).collect())
    }
}
