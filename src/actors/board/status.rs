//! Builds the node's status from the facts that the Board has, with advice for the operator.
//!
//! The *Board* is the actor that collects the events of a node. A node is a *baby* while its new store is not admitted,
//! and a *zombie* until it has learned which blocks it missed. `voters` is empty if all nodes vote.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use actix::{Context, Handler, Message as ActixMessage, MessageResult};
use tokio::time::Instant;

use super::{Board, ReadStatus};
use crate::actors::index::IndexHealth;
use crate::actors::shared::advice::join_reasons;
use crate::actors::shared::suspension::SUSPENDED;
use crate::ledger::{LEVEL_FIRST, LEVEL_NEWEST, Voters};
use crate::paxos::message::level_read_by;
use crate::types::shell::{option, paxbank};
use crate::types::{Height, NodeId};
use crate::wire::access_status::NodeWarning;
use crate::wire::client::{AccessStatus, Levels, PeerStatus, PeerStatuses, State, Status};
use crate::wire::connect::is_dial_out;
use crate::wire::remarks::{Conditions, NOT_REPEATED, REPEATING};

/// The largest number of missing peers that the status names.
const NAMED_MAX: usize = 4;

/// The progress of a shop that repeats its approvals of a lost bank (B8), for its status.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) enum Remark {
    Repeating,
    /// Some approvals are missing, for this reason.
    NotRepeated(String),
    Done,
}

/// A shop's warning that its old stores have approvals or changes of other nodes that the bank lacks (B10). `None` ends
/// the warning.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct LossWarning(pub(crate) Option<String>);

impl Handler<LossWarning> for Board {
    type Result = ();

    fn handle(&mut self, LossWarning(warning): LossWarning, _: &mut Context<Self>) {
        self.loss_warning = warning;
    }
}

impl Handler<Remark> for Board {
    type Result = ();

    fn handle(&mut self, remark: Remark, _: &mut Context<Self>) {
        self.remark = remark;
    }
}

impl Handler<ReadStatus> for Board {
    type Result = MessageResult<ReadStatus>;

    fn handle(&mut self, _: ReadStatus, _: &mut Context<Self>) -> Self::Result {
        let longest = self.heights.values().max().copied().unwrap_or_default();
        let behind = longest.0.saturating_sub(self.status.height.0);
        MessageResult(Status {
            behind,
            reason: self.status_reason(),
            levels: Some(self.format_levels()),
            homes: self.homes(),
            peers: self.peers(),
            access: self.access(),
            ..self.status.clone()
        })
    }
}

impl Board {
    /// Returns the reason that the status already has, or else the troubles of the node and its index, and the remark.
    fn status_reason(&self) -> Option<String> {
        if let Some(reason) = &self.status.reason {
            return Some(reason.clone());
        }
        let index = if self.status.state == State::Ready { self.index_health.as_ref() } else { None };
        let fetching = self.fetching.map(|progress| format!("it is fetching the history ({})", progress.text()));
        let troubles = join_reasons([fetching, self.trouble()]);
        let troubles = join_reasons([troubles, index.and_then(IndexHealth::trouble)]);
        let remark = match &self.remark {
            Remark::Repeating => Some(REPEATING.to_owned()),
            Remark::NotRepeated(why) => Some(format!("{NOT_REPEATED}: {why}")),
            Remark::Done => None,
        };
        join_reasons([troubles, remark])
    }

    /// Returns the client address of each node. The chain of a new store lacks the nodes that were added later, so a
    /// node that waits to be admitted also lists those that have rejected it. Only they can admit it.
    fn homes(&self) -> BTreeMap<NodeId, Option<String>> {
        let mut homes = self.status.homes.clone();
        if self.status.state == State::Stopped {
            homes.extend(self.witnesses.iter().map(|(node, address)| (*node, Some(address.clone()))));
        }
        homes
    }

    /// Returns the format level that each node can read. `Levels` also carries the voters, the totals of money,
    /// and the times up to which the logs are settled.
    fn format_levels(&self) -> Levels {
        let read_by = |node| level_read_by(self.peer_versions.get(node).copied().unwrap_or_default());
        let readable_levels = self.status.homes.keys().map(|node| (*node, read_by(node)));
        // `LEVEL_FIRST` is a placeholder for the level of the chain, which the store knows and the Board does not.
        let mut levels = Levels::new(LEVEL_FIRST, readable_levels.chain([(self.status.node, LEVEL_NEWEST)]).collect());
        levels.voters.clone_from(&self.voters);
        if let Some(absences) = &self.absences {
            levels.settled_before_ms = absences.settled_before_ms(self.status.node, self.status.height);
        }
        let is_repeating = matches!(self.remark, Remark::Repeating);
        let not_repeated = if let Remark::NotRepeated(why) = &self.remark { Some(why.clone()) } else { None };
        let paid_twice = self.index_health.as_ref().map(IndexHealth::paid_twice).and_then(NonZeroU64::new);
        levels.conditions = Some(Conditions { is_repeating, not_repeated, paid_twice, ..Conditions::default() });
        if let Some(totals) = &self.money {
            levels.set_totals(totals);
        }
        levels
    }

    /// Returns the status of access control, or `None` if there is nothing to report.
    ///
    /// `AccessStatus` also carries unrelated facts: the address for peers, the sites that wait for their limits or
    /// replay sales, guessed times, the risk of beginning the bank again (V7), and the warnings of a filling disk and a
    /// missing index.
    fn access(&self) -> Option<AccessStatus> {
        let mut status = AccessStatus::default();
        match &self.access {
            Some(access) => status = access.now().status(),
            // Without access control, every machine that reaches the node can do everything.
            None => status.open = self.is_reachable,
        }
        let is_added_or_named_voter = !self.is_founder || self.voters.contains(&self.status.node);
        status.peers_at = if is_added_or_named_voter { self.peers_at.clone() } else { None };
        status.backups = self.backups();
        status.waiting.clone_from(&self.waiting_sites);
        status.replaying = self.replaying_shops();
        status.longer_chains = self.longer_chains();
        status.foreign = self.foreign_nodes();
        status.guesses.clone_from(&self.time.saved.guesses);
        status.may_begin_anew = self.founds_alone && !self.no_new_bank && !self.is_guarded_by_shops();

        for (kind, warning) in [
            (NodeWarning::LostBlocks, self.loss_warning.clone()),
            (NodeWarning::Disk, self.room.low_space_warning()),
            (NodeWarning::RedisMemory, self.room.low_memory_warning()),
            (NodeWarning::NoIndex, self.missing_index.clone()),
        ] {
            if warning.is_some() {
                status.warnings.insert(kind);
                status.trouble = join_reasons([status.trouble, warning]);
            }
        }
        Some(status).filter(|status| *status != AccessStatus::default())
    }

    /// Returns the status of each other node: for how long it has had no link, and with which store it has connected.
    fn peers(&self) -> PeerStatuses {
        // Nodes that want to join the bank are included.
        let peers: BTreeSet<_> = self.status.homes.keys().chain(self.stores.newcomers()).collect();
        let peers = peers.into_iter().filter(|peer| **peer != self.status.node);
        let status_of = |peer: &NodeId| {
            let mut peer_status = PeerStatus::default();
            let downtime = self.down_since.get(peer).map(Instant::elapsed);
            peer_status.away_ms = downtime.map(|downtime| u64::try_from(downtime.as_millis()).unwrap_or(u64::MAX));
            peer_status.through = self.way_to(*peer);
            peer_status.last_heard =
                downtime.and_then(|_| self.absences.as_ref()?.last_heard(*peer, self.status.height));
            self.stores.describe(peer, self.status.peers_up.contains(peer), &mut peer_status);
            if peer_status.returns {
                peer_status.lost_blocks = self.claims.lost_blocks(*peer);
            }
            (*peer, peer_status)
        };
        let is_listed = |(peer, peer_status): &(NodeId, PeerStatus)| {
            peer_status.newcomer.is_some() || self.status.homes.contains_key(peer)
        };
        peers.map(status_of).filter(is_listed).collect()
    }

    fn has_majority(&self) -> bool {
        let present = self.status.peers_up.iter().chain([&self.status.node]);
        match self.voters.is_empty() {
            true => self.status.are_a_majority(present),
            false => Voters::named(&self.voters).are_enough(present),
        }
    }

    /// Returns the most urgent problem of a running node, as a text for the operator.
    fn trouble(&self) -> Option<String> {
        let Status { state, peers_up, .. } = &self.status;
        if let Some(successor) = self.status.heirs.get(&self.status.node) {
            return Some(format!("this node has left the bank, and {successor} serves its customers. Stop this node"));
        }

        let has_vote = self.voters.is_empty() || self.voters.contains(&self.status.node);
        match state {
            State::Baby if self.no_new_bank && self.is_founder => Some(format!(
                "its store is new, and --no-new-bank keeps it from starting a bank. {}",
                self.advice_for_new_store()
            )),
            State::Baby => {
                let rule = "its store is new, so it starts only after it has connected to all other nodes";
                Some(format!("{rule}{}", self.missing("; missing: ", &self.confirmed_by)))
            }

            State::Zombie | State::Ready if self.suspension.is_active() => Some(SUSPENDED.to_owned()),
            State::Zombie | State::Ready if !self.has_majority() => {
                let rule = if *state == State::Zombie {
                    "no majority can be reached, so it cannot fetch the blocks that it missed, and approves nothing yet"
                } else {
                    "no majority can be reached, so nothing is settled, and only funds at this site can be spent or \
                     advanced"
                };
                Some(format!("{rule}{}", self.missing("; not reached: ", peers_up)))
            }

            State::Ready if self.waiting_sites.contains(&self.status.node) => Some(
                "its entries wait for its limits: it keeps selling, but receives no funds from other sites until the \
                 limits are raised or have recovered"
                    .to_owned(),
            ),
            State::Ready if self.begins_alone && self.status.homes.len() > 1 && self.voters.is_empty() => {
                Some(self.advice_to_name_peers())
            }
            State::Ready if has_vote && self.peers_at.as_deref().is_some_and(is_dial_out) => Some(
                "it is a voter, but other nodes cannot connect to it. Remove --dial-out, or choose other voters"
                    .to_owned(),
            ),

            // The warning comes before the disk is full.
            _ => self.room.critical_space_warning(),
        }
    }

    /// Returns true if the access file, as it is now, would keep this node from creating a ledger (V7).
    fn is_guarded_by_shops(&self) -> bool {
        let (Some(access), Some(founders)) = (&self.access, &self.guarded_founders) else { return false };
        access.now().has_added_site(founders)
    }

    /// Returns the advice for a founder whose new store only a block can admit.
    fn advice_for_new_store(&self) -> String {
        let Status { node, homes, height, .. } = &self.status;
        if self.is_only_voter() && *height > Height(0) {
            // The chain is from the file of `--restored`.
            return "For the first start after a restore, leave out --no-new-bank. If it has lost its store since, \
                    that file is outdated, so run paxbank restore with the newest backup"
                .to_owned();
        }
        if homes.len() == 1 {
            return "No other voter has connected. If it was the only voter, stop it, and continue from the backup \
                    with paxbank restore (after paxbank init, with --into). If this is the bank's first start, pass \
                    --no-new-bank=false"
                .to_owned();
        }
        format!(
            "If most voters still have their stores, run {}, and otherwise paxbank restore. If this is the bank's \
             first start, pass --no-new-bank=false",
            paxbank("members replace").arg(node)
        )
    }

    /// Returns true if no other node votes in this node's chain.
    pub(super) fn is_only_voter(&self) -> bool {
        match self.voters.is_empty() {
            true => self.status.homes.len() == 1,
            false => self.voters.iter().eq([&self.status.node]),
        }
    }

    /// Returns the advice for a node whose settings name no peer, although its bank has further nodes.
    fn advice_to_name_peers(&self) -> String {
        let Status { node, homes, .. } = &self.status;
        let others = homes
            .keys()
            .filter(|other| *other != node)
            .map(|other| format!(" {}", option("peer", format!("{other}=HOST:PORT"))));
        format!(
            "its settings list no other node, so after losing its store it would start the bank again, and funds could \
             be spent twice. Add these settings: {}{}",
            option("founders", node),
            others.collect::<String>()
        )
    }

    /// Lists the peers that are not among `present`, each with the reason, after a heading. Empty if none is missing.
    fn missing(&self, heading: &str, present: &BTreeSet<NodeId>) -> String {
        let Status { node, homes, peers_up, .. } = &self.status;
        let is_needed = |peer: &&NodeId| *peer != node && (self.voters.is_empty() || self.voters.contains(*peer));
        let missing: Vec<&NodeId> = homes.keys().filter(is_needed).filter(|peer| !present.contains(*peer)).collect();
        let describe = |peer: &&NodeId| match self.troubles.get(*peer) {
            Some(trouble) => format!("{peer} ({trouble})"),
            None if peers_up.contains(*peer) => format!("{peer} (connected, but has not confirmed this store yet)"),
            None if !self.dials.contains(*peer) => format!("{peer} (it must connect to this node, but has not yet)"),
            None => peer.to_string(),
        };
        let mut names: Vec<String> = missing.iter().take(NAMED_MAX).map(describe).collect();
        if missing.len() > NAMED_MAX {
            names.push(format!("{} more", missing.len() - NAMED_MAX));
        }
        if names.is_empty() { String::new() } else { format!("{heading}{}", names.join(", ")) }
    }
}
