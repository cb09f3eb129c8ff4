//! The Ledger's messages about limited sites (T3, T5, T7).
//!
//! A *limited site* is a shop that the voters do not trust. Its *allowance* is what its limits let it settle now.
//! Entries beyond that *wait* in its log (`is_held`), and are its *backlog*. A voter reports all this to its peers in
//! ALLOWANCE messages: when a backlog is new or grows, on each new link, and every ten seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use actix::{Context, Handler, Message as ActixMessage, MessageResult, Recipient};
use tracing::warn;

use super::LedgerActor;
use crate::actors::board::LimitsKnown;
use crate::actors::shared::accept::LogLimiter;
use crate::actors::shared::neighbours::Neighbours;
use crate::ledger::{Backlogs, Home, Lack, SiteAllowance, SiteLimits};
use crate::paxos::liaison::{Pull, ShopMessage, gather_meanwhile};
use crate::paxos::roles::RoleMessage;
use crate::types::NodeId;
use crate::wire::client::SiteRemains;

/// Number of ticks, one each second, after which ALLOWANCE is repeated.
const TICKS_PER_NOTICE: u64 = 10;

/// Gives the Ledger the limits in the access file.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct UseSiteLimits(pub(crate) BTreeMap<NodeId, SiteLimits>);

/// Reads the allowance of each limited site.
#[derive(ActixMessage)]
#[rtype(result = "BTreeMap<NodeId, SiteAllowance>")]
pub(crate) struct ReadAllowances;

/// Gives the Ledger the backlogs that an earlier process has saved, and the Board that shows and saves them.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct ShareBacklogs {
    pub(crate) saved: Backlogs,
    pub(crate) board: Recipient<LimitsKnown>,
}

/// Reads the freezes, holds and debts of a site.
#[derive(ActixMessage)]
#[rtype(result = "SiteRemains")]
pub(crate) struct ReadLeftBehind(pub(crate) NodeId);

/// The state of the ALLOWANCEs that a voter sends.
pub(super) struct AllowanceNotices {
    neighbours: Arc<dyn Neighbours>,
    /// The sites that were told last that their entries wait.
    held: BTreeSet<NodeId>,
    /// The peers that have had a recent ALLOWANCE on their present link.
    notified: BTreeSet<NodeId>,
    /// The state that the Board and the peers were told last.
    published: LimitsKnown,
    board: Option<Recipient<LimitsKnown>>,
    ticks: u64,
    lines: LogLimiter,
}

impl AllowanceNotices {
    pub(super) fn new(neighbours: Arc<dyn Neighbours>) -> Self {
        Self {
            neighbours,
            held: BTreeSet::new(),
            notified: BTreeSet::new(),
            published: LimitsKnown::default(),
            board: None,
            ticks: 0,
            lines: LogLimiter::default(),
        }
    }

    /// Tells the allowances now and then, because a message may be lost.
    pub(super) fn tick(&mut self, home: &Home) {
        self.ticks += 1;
        self.publish_limits(home);
        self.notify_held_sites(home);
        if self.ticks.is_multiple_of(TICKS_PER_NOTICE) {
            self.notified.clear();
        }
        let linked = home.peers_to_notify();
        for site in linked.difference(&self.notified) {
            self.send_allowance(home, *site);
        }
        self.notified = linked;
    }

    /// Tells a peer that has just connected which members are limited (T8). This cannot wait for a tick, because a node with a
    /// new disk would by then have forwarded the money of the cards that those members have replaced.
    pub(super) fn greet(&self, home: &Home, peer: NodeId) {
        if !home.allowance_notice(peer).limited.is_empty() {
            self.send_allowance(home, peer);
        }
    }

    /// Tells the Board if the limited sites or their backlogs have changed. A voter also tells its peers of each backlog
    /// that is new or has grown.
    pub(super) fn publish_limits(&mut self, home: &Home) {
        let sites = home.remembered_limited();
        let backlogs = home.backlogs();
        if *sites == self.published.sites && *backlogs == self.published.backlogs {
            return;
        }

        if backlogs.iter().any(|(site, backlog)| Some(backlog) > self.published.backlogs.get(site)) {
            for peer in home.peers_to_notify() {
                self.send_allowance(home, peer);
            }
        }

        self.published = LimitsKnown { sites: sites.clone(), backlogs: backlogs.clone() };
        if let Some(board) = &self.board {
            board.do_send(self.published.clone());
        }
    }

    /// Informs the sites whose entries wait, or wait no longer.
    pub(super) fn notify_held_sites(&mut self, home: &Home) {
        let held = home.held_sites();
        for site in held.union(&self.held) {
            self.send_allowance(home, *site);
        }
        for site in held.difference(&self.held) {
            if let Some(unsaid) = self.lines.admit() {
                warn!(unsaid, "{site} {}", home.site_allowance(*site));
            }
        }
        self.held = held;
    }

    fn send_allowance(&self, home: &Home, peer: NodeId) {
        let notice = ShopMessage::Allowance(home.allowance_notice(peer));
        self.neighbours.send(RoleMessage::TransmitShop(peer, notice));
    }
}

impl LedgerActor {
    /// Decides or passes on the requests for money that the limits of their site allow.
    pub(super) fn on_limited_pull(&mut self, Pull { by, giver, lacks }: Pull, ctx: &mut Context<Self>) {
        let lacks = self.core.allowed_lacks(by, lacks);
        let needs_gathering = lacks.iter().any(Lack::precedes_collection);
        if giver == self.me {
            self.update_time();
            self.give_funds(by, &lacks, Vec::new(), ctx);
        } else if !lacks.is_empty() {
            self.neighbours.send(RoleMessage::TransmitShop(giver, ShopMessage::Pull(Pull { by, giver, lacks })));
        }

        if needs_gathering {
            self.neighbours.send(gather_meanwhile(by, Some(giver)));
        }
    }
}

impl Handler<UseSiteLimits> for LedgerActor {
    type Result = ();

    fn handle(&mut self, UseSiteLimits(limits): UseSiteLimits, _: &mut Context<Self>) {
        self.core.set_site_limits(&limits);
    }
}

impl Handler<ShareBacklogs> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ShareBacklogs { saved, board }: ShareBacklogs, _: &mut Context<Self>) {
        self.core.add_backlogs(&saved);
        self.allowances.publish_limits(&self.core);
        board.do_send(self.allowances.published.clone());
        self.allowances.board = Some(board);
    }
}

impl Handler<ReadAllowances> for LedgerActor {
    type Result = MessageResult<ReadAllowances>;

    fn handle(&mut self, _: ReadAllowances, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.core.site_allowances())
    }
}

impl Handler<ReadLeftBehind> for LedgerActor {
    type Result = MessageResult<ReadLeftBehind>;

    fn handle(&mut self, ReadLeftBehind(site): ReadLeftBehind, _: &mut Context<Self>) -> Self::Result {
        MessageResult(SiteRemains::of(self.core.bank(), site, |old, new| self.core.awaits_confirmation(old, new)))
    }
}
