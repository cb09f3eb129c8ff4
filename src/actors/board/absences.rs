//! Remembers when each peer was last heard, whether it stopped with everything settled (V10), its floats (A9), and
//! whether it is limited (T8) and its entries wait (T7). `reports.rs` adds the last report of each shop (D6), and `settled.rs` the time up to
//! which each log is settled (V11).
//!
//! A bank with named voters keeps this in a small file, because voters may restart while shops are off. Other banks
//! keep only those times. The file is synced only if a site is limited. Without it, a site counts as not heard.

mod reports;
mod settled;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use actix::{Context, Handler, Message as ActixMessage};
use serde::{Deserialize, Serialize};
use tracing::debug;

pub(crate) use self::reports::{ReadSiteNews, SiteEvent};
pub(crate) use self::settled::LogsSettled;
use self::settled::{SettledMark, WatchedClock};
use super::Board;
use crate::actors::message::{Happened, HelloHeard, LinkChanged};
use crate::ledger::{Backlog, Backlogs, Change, Float};
use crate::store::durable;
use crate::types::{Hash, Height, NodeId, codec};
use crate::wire::client::{LastHeard, SiteNews, State};
use crate::wire::wall_clock_ms;

/// The interval at which the times of connected peers are saved. Other changes are saved at once.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);

/// A peer has stopped, and the chain has all its entries at this height.
#[derive(Clone, Copy, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct SiteClosed(pub(crate) NodeId, pub(crate) Height);

/// A peer has announced its floats.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct FloatsHeard(pub(crate) NodeId, pub(crate) Vec<String>);

/// The limited sites, and their backlogs, as the Ledger knows them now.
#[derive(Clone, Default, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct LimitsKnown {
    pub(crate) sites: BTreeSet<NodeId>,
    pub(crate) backlogs: Backlogs,
}

/// Asks for the floats that each peer has announced last. They are `None` if this node has never heard them.
#[derive(ActixMessage)]
#[rtype(result = "Vec<(NodeId, Option<Vec<Float>>)>")]
pub(crate) struct ReadPeerFloats;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Contact {
    /// 0 for a site that this node only knows from voters.
    heard_ms: u64,
    closed_at: Option<Height>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    floats: Option<Vec<String>>,
    #[serde(default)]
    is_limited: bool,
    #[serde(default)]
    backlog: Option<Backlog>,
    #[serde(default)]
    news: SiteNews,
    #[serde(default)]
    settled: Option<SettledMark>,
}

type Contacts = BTreeMap<NodeId, Contact>;

#[derive(Default)]
pub(crate) struct Absences {
    contacts: Contacts,
    /// The clocks of this node and of its peers.
    clocks: BTreeMap<NodeId, WatchedClock>,
    /// The thread that writes the file, so that the Board never waits for a disk.
    writer: Option<mpsc::SyncSender<Contacts>>,
    /// The time of the last save. `None` while a change has to be saved at once.
    saved_ms: Option<u64>,
}

fn save(path: &Path, cluster: Hash, contacts: &Contacts) -> std::io::Result<()> {
    let mut bytes = Vec::new();
    codec::encode_into(&mut bytes, &(cluster, contacts));

    // A forgotten limit would let money follow a thief's cards (T8), and without its backlog, a site could be removed
    // together with its sales (T5).
    let is_needed = contacts.values().any(|contact| contact.is_limited || contact.backlog.is_some());
    if is_needed { durable::replace(path, &bytes, 0o600) } else { durable::replace_unsynced(path, &bytes, 0o600) }
}

impl Absences {
    /// Reads the file, unless it is damaged or of another bank, and keeps it up to date from now on.
    pub(crate) fn in_file(path: PathBuf, cluster: Hash) -> Self {
        let saved = std::fs::read(&path).ok().and_then(|bytes| codec::decode::<(Hash, Contacts)>(&bytes).ok());
        let contacts = saved.filter(|(bank, _)| *bank == cluster).map_or_default(|(_, contacts)| contacts);
        let (writer, versions) = mpsc::sync_channel::<Contacts>(256);
        let write = move || {
            while let Ok(first) = versions.recv() {
                let newest = versions.try_iter().last().unwrap_or(first);
                if let Err(error) = save(&path, cluster, &newest) {
                    debug!(%error, "the times at which sites were heard are not saved");
                    // An outdated farewell must not outlast a restart.
                    drop(std::fs::remove_file(&path));
                }
            }
        };
        let thread = std::thread::Builder::new().name("sites".to_owned()).spawn(write);
        Self { contacts, writer: thread.ok().map(|_| writer), ..Self::default() }
    }

    pub(crate) fn backlogs(&self) -> Backlogs {
        self.contacts.iter().filter_map(|(site, contact)| Some((*site, contact.backlog?))).collect()
    }

    pub(crate) fn limited_sites(&self) -> BTreeSet<NodeId> {
        self.contacts.iter().filter_map(|(site, contact)| contact.is_limited.then_some(*site)).collect()
    }

    fn set_limits(&mut self, LimitsKnown { sites, backlogs }: &LimitsKnown) {
        if *sites == self.limited_sites() && *backlogs == self.backlogs() {
            return;
        }

        for contact in self.contacts.values_mut() {
            contact.is_limited = false;
            contact.backlog = None;
        }
        for site in sites {
            self.contacts.entry(*site).or_default().is_limited = true;
        }
        for (site, backlog) in backlogs {
            self.contacts.entry(*site).or_default().backlog = Some(*backlog);
        }
        self.saved_ms = None;
    }

    /// Returns what a node at this height knows of a peer to which it has no link.
    pub(super) fn last_heard(&self, peer: NodeId, height: Height) -> Option<LastHeard> {
        let Contact { heard_ms, closed_at, .. } = *self.contacts.get(&peer).filter(|contact| contact.heard_ms > 0)?;
        Some(LastHeard { at_ms: heard_ms, is_closed: closed_at.is_some_and(|closed_at| closed_at <= height) })
    }

    fn record(&mut self, event: &Happened) {
        match event {
            Happened::Heard(HelloHeard { peer, .. }) => {
                self.contacts.entry(*peer).or_default().heard_ms = wall_clock_ms()
            }

            Happened::Link(LinkChanged { peer, up: true, .. }) => {
                self.set(*peer, None);

                // The shop runs again, perhaps with a release that sends no reports.
                let report = self.contacts.get_mut(peer).and_then(|contact| contact.news.report.as_mut());
                if let Some(report) = report.filter(|report| report.state == State::Stopped) {
                    report.state = State::Zombie;
                    report.reason = None;
                }
            }
            Happened::Link(_) => self.saved_ms = None,

            Happened::Applied(block) => {
                // An operator has chosen between the two servers.
                if let Some(Change::Replace(replacement)) = block.change() {
                    self.contacts.entry(replacement.node).or_default().news.second_box_ms = None;
                }

                // The site has run again while this node was away.
                for run in block.runs() {
                    if let Some(contact) = self.contacts.get_mut(&run.origin)
                        && contact.closed_at.take_if(|closed_at| *closed_at < block.height()).is_some()
                    {
                        self.saved_ms = None;
                    }
                }
            }
            _ => {}
        }
    }

    fn set(&mut self, peer: NodeId, closed_at: Option<Height>) {
        let contact = self.contacts.entry(peer).or_default();
        contact.heard_ms = wall_clock_ms();
        contact.closed_at = closed_at;
        self.saved_ms = None;
    }

    fn save_if_due(&mut self, has_named_voters: bool) {
        let now_ms = wall_clock_ms();
        let is_due =
            self.saved_ms.is_none_or(|saved_ms| Duration::from_millis(now_ms.abs_diff(saved_ms)) >= SAVE_INTERVAL);
        if !is_due {
            return;
        }
        let Some(writer) = &self.writer else { return };

        let mut contacts = self.contacts.clone();
        if !has_named_voters {
            for contact in contacts.values_mut() {
                *contact = Contact { is_limited: contact.is_limited, settled: contact.settled, ..Contact::default() };
            }
        }
        if writer.try_send(contacts).is_ok() {
            self.saved_ms = Some(now_ms);
        }
    }
}

impl Board {
    /// Adds to the status when each peer without a link was last heard.
    #[must_use]
    pub(crate) fn with_absences(self, absences: Absences) -> Self {
        Self { absences: Some(absences), ..self }
    }

    pub(super) fn record_contact(&mut self, event: &Happened) {
        let me = self.status.node;
        self.change_absences(|absences| {
            absences.record(event);
            absences.record_settlements(me, event);
        });
    }

    fn change_absences(&mut self, change: impl FnOnce(&mut Absences)) {
        let Some(absences) = &mut self.absences else { return };
        change(absences);

        // A save before the Board knows the voters would drop what an earlier process has saved.
        if self.money.is_some() {
            absences.save_if_due(!self.voters.is_empty());
        }
    }
}

impl Handler<SiteClosed> for Board {
    type Result = ();

    fn handle(&mut self, SiteClosed(peer, height): SiteClosed, _: &mut Context<Self>) {
        let me = self.status.node;
        self.change_absences(|absences| {
            absences.set(peer, Some(height));
            absences.record_empty_log(me, peer, height);
        });
    }
}

impl Handler<FloatsHeard> for Board {
    type Result = ();

    fn handle(&mut self, FloatsHeard(peer, floats): FloatsHeard, _: &mut Context<Self>) {
        self.change_absences(|absences| {
            if absences.contacts.get(&peer).and_then(|contact| contact.floats.as_ref()) != Some(&floats) {
                let heard_now = || Contact { heard_ms: wall_clock_ms(), ..Contact::default() };
                absences.contacts.entry(peer).or_insert_with(heard_now).floats = Some(floats);
                absences.saved_ms = None;
            }
        });
    }
}

impl Handler<LimitsKnown> for Board {
    type Result = ();

    fn handle(&mut self, known: LimitsKnown, _: &mut Context<Self>) {
        self.waiting_sites = known.backlogs.keys().copied().collect();
        self.change_absences(|absences| absences.set_limits(&known));
    }
}

impl Handler<ReadPeerFloats> for Board {
    type Result = Vec<(NodeId, Option<Vec<Float>>)>;

    fn handle(&mut self, _: ReadPeerFloats, _: &mut Context<Self>) -> Self::Result {
        let floats_of = |peer: &NodeId| {
            let announced = self.absences.as_ref()?.contacts.get(peer)?.floats.as_ref()?;
            Some(announced.iter().filter_map(|float| float.parse().ok()).collect())
        };
        let peers = self.status.homes.keys().filter(|peer| **peer != self.status.node);
        peers.map(|peer| (*peer, floats_of(peer))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::testing::chain;

    #[test]
    fn v10_a_site_is_closed_from_its_last_block_on_until_it_has_a_later_one() {
        let (blocks, mut absences) = (chain(2), Absences::default());
        let site = blocks[1].runs()[0].origin;
        let is_closed = |absences: &Absences, height| absences.last_heard(site, Height(height)).unwrap().is_closed;
        absences.set(site, Some(Height(1)));
        assert!(!is_closed(&absences, 0));
        absences.record(&Happened::Applied(blocks[0].clone()));
        assert!(is_closed(&absences, 1));
        absences.record(&Happened::Applied(blocks[1].clone()));
        assert!(!is_closed(&absences, 2));
    }
}
