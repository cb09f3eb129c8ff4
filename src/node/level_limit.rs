//! Connects a node's [`LevelLimit`] to its links, its store, and the roles that raise the format level (L12).

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use actix::Recipient;

use super::links::Links;
use crate::actors::message::UseLevelLimit;
use crate::paxos::level_limit::LevelLimit;
use crate::paxos::roles::{ToLink, ToRoot};

/// The part of the root that learns the limit, and passes it on.
pub(super) struct LimitKeeper {
    core: LevelLimit,
    /// The limit for the client connections, or 0 while it is unknown.
    shared: Arc<AtomicU8>,
    /// Persistence and the Ledger.
    roles: [Recipient<UseLevelLimit>; 2],
}

impl LimitKeeper {
    pub(super) fn new(core: LevelLimit, shared: Arc<AtomicU8>, roles: [Recipient<UseLevelLimit>; 2]) -> Self {
        let keeper = Self { core, shared, roles };
        keeper.publish();
        keeper
    }

    /// Learns from a message for the root, and tells or asks the peer that the message is about.
    pub(super) fn observe(&mut self, message: &ToRoot, links: &Links) {
        let before = self.core.limit();
        let send = |peer, message| {
            if let Some(message) = message {
                links.with(peer, |link| link.do_send(ToLink::TransmitShop(message)));
            }
        };

        match message {
            ToRoot::HelloHeard(hello) => {
                self.core.on_hello(hello);
                send(hello.peer, self.core.message_for(hello.peer));
            }
            ToRoot::LinkChanged(link) => {
                self.core.on_link(*link);
                send(link.peer, self.core.message_for(link.peer));
            }
            &ToRoot::LevelLimit { peer, limit, is_answer } => send(peer, self.core.on_limit(peer, limit, is_answer)),
            ToRoot::Admitted => self.core.on_admitted(),
            ToRoot::Applied(block) => {
                if let Some(change) = block.change() {
                    self.core.on_change(change);
                }
            }
            ToRoot::Halt(_) | ToRoot::Relayed(_) | ToRoot::Ready => {}
        }

        if self.core.limit() != before {
            self.publish();
        }
    }

    fn publish(&self) {
        let Some(limit) = self.core.limit() else { return };
        for role in &self.roles {
            role.do_send(UseLevelLimit(limit));
        }
        self.shared.store(limit, Ordering::Relaxed);
    }
}
