//! Updates the status with each event of the node.

use std::sync::Arc;

use actix::{Context, Handler};
use tokio::time::Instant;

use super::{Board, Halted};
use crate::actors::message::{Applied, Happened, HelloHeard, LinkChanged, NodeEvent};
use crate::actors::narration::narrate;
use crate::actors::shared::advice::halt_text;
use crate::actors::shared::time_left::BlockProgress;
use crate::ledger::{Block, Change};
use crate::wire::client::State;

/// Number of missing blocks from which the status shows how the node fetches them.
const FAR_BEHIND: u64 = 1_024;

impl Handler<NodeEvent> for Board {
    type Result = ();

    fn handle(&mut self, NodeEvent { what, .. }: NodeEvent, _: &mut Context<Self>) {
        self.record_contact(&what);
        self.record(what);
    }
}

impl Board {
    fn record_block(&mut self, block: Arc<Block>) {
        let height = block.height();
        self.status.height = height;
        self.status.tip = block.hash();
        self.backup_deadlines.record(height, Instant::now());
        let is_far_behind = self.voters_height.0.saturating_sub(height.0) > FAR_BEHIND;
        self.fetching = is_far_behind.then(|| BlockProgress::after(self.fetching, height, self.voters_height));
        if let (Some(totals), Some(change)) = (&mut self.money, block.change()) {
            // The Ledger has checked the block.
            let _ = totals.apply(change);
        }
        if let Some(addition) = block.change().and_then(Change::added_site) {
            self.add_site(addition.node);
        }
        self.id_ranges.lock().learn(&block);
        if let Some(indexes) = &self.indexes {
            // No block may be dropped here, or the index would not learn the newest height. Its actor empties its
            // mailbox at each turn, and bounds the blocks that it keeps.
            indexes.do_send(Applied(block));
        }
    }

    fn record(&mut self, event: Happened) {
        let status = &mut self.status;
        match event {
            Happened::Started { admitted, height, tip } => {
                status.state = if admitted { State::Zombie } else { State::Baby };
                status.height = height;
                status.tip = tip;
            }
            Happened::Admitted if status.state == State::Baby => status.state = State::Zombie,
            Happened::Ready if status.state != State::Stopped => {
                status.state = State::Ready;
                self.backup_deadlines.start(status.height, Instant::now());
                narrate(|| format!("  {} is ready at height {}.", status.node, status.height));
            }
            Happened::Admitted | Happened::Ready | Happened::Voters(_) => {}

            Happened::Link(LinkChanged { peer, up, .. }) => {
                if up {
                    self.links_up.insert(peer);
                    self.linked.insert(peer);
                } else {
                    self.links_up.remove(&peer);
                }
                self.update_peer(peer);
            }

            Happened::Heard(HelloHeard { peer, knows, height, client_address, newest, .. }) => {
                self.peer_versions.insert(peer, newest);
                if knows.is_some() {
                    self.confirmed_by.insert(peer);
                }

                let highest = self.heights.entry(peer).or_default();
                *highest = height.max(*highest);
                if self.voters.is_empty() || self.voters.contains(&peer) {
                    self.voters_height = height.max(self.voters_height);
                }

                // A node that has left stays removed.
                if let Some(at) = status.homes.get_mut(&peer) {
                    *at = client_address;
                }
            }

            Happened::Applied(block) => self.record_block(block),
            Happened::Halted(reason) => {
                status.state = State::Stopped;
                status.reason = Some(halt_text(status.node, &reason));
                status.peers_up.clear();

                for waiting in self.waiting.drain(..) {
                    drop(waiting.send(reason.clone()));
                }
                if let Some(listener) = &self.listener {
                    listener.do_send(Halted(reason.clone()));
                }
                self.halted = Some(reason);
            }
        }
    }
}
