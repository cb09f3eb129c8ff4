//! Finds the shops that still have to replay sales that a restore has lost (B8), so that totals count as incomplete
//! meanwhile (A7).
//!
//! A shop knows that of itself, a voter learns it from the shops' reports, and the other shops from the voters.

use std::collections::BTreeSet;

use actix::{Context, Handler, Message as ActixMessage, Recipient};

use super::{Board, Remark};
use crate::types::NodeId;

/// The shops that have sales to replay, as far as a voter knows.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct ReplaysKnown(pub(crate) BTreeSet<NodeId>);

/// Sets the receiver of [`ReplaysKnown`], which passes them on to the shops.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct WhenReplaysKnown(pub(crate) Recipient<ReplaysKnown>);

#[derive(Default)]
pub(super) struct Replays {
    /// At a voter: the shops that have returned with a new store, and have sent no report since.
    pub(super) unreported: BTreeSet<NodeId>,
    /// At a shop: the shops that its voters have named.
    pub(super) relayed: BTreeSet<NodeId>,
    network: Option<Recipient<ReplaysKnown>>,
}

impl Handler<WhenReplaysKnown> for Board {
    type Result = ();

    fn handle(&mut self, WhenReplaysKnown(network): WhenReplaysKnown, _: &mut Context<Self>) {
        self.replays.network = Some(network);
        self.announce_replays();
    }
}

impl Board {
    /// Returns the shops of the bank that have sales to replay, this node included.
    pub(super) fn replaying_shops(&self) -> BTreeSet<NodeId> {
        let me = self.status.node;
        let mut shops = match self.voters.contains(&me) {
            true => self.reported_replays(),
            false => self.replays.relayed.clone(),
        };
        shops.retain(|shop| *shop != me && !self.status.heirs.contains_key(shop));
        shops.extend((!matches!(self.remark, Remark::Done)).then_some(me));
        shops
    }

    pub(super) fn announce_replays(&self) {
        if let Some(network) = &self.replays.network {
            network.do_send(ReplaysKnown(self.reported_replays()));
        }
    }

    fn reported_replays(&self) -> BTreeSet<NodeId> {
        let unreported = self.replays.unreported.iter().copied();
        unreported.chain(self.absences.iter().flat_map(|absences| absences.replaying_shops())).collect()
    }
}
