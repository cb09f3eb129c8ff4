//! A link in a bank with *shops*, which are sites without a vote. It carries the messages by which a voter settles for
//! a shop, and learns of sites that are added while the process runs.

use super::{Effects, Link, LinkAction, act};
use crate::ledger::Addition;
use crate::paxos::KnownOfYou;
use crate::paxos::liaison::ShopMessage;
use crate::types::{Height, NodeId};

impl Link {
    /// Returns true if a shop is at either end of the link.
    pub(crate) fn has_shop(&self) -> bool {
        self.members.voters().is_some_and(|voters| !voters.contains(&self.own.node) || !voters.contains(&self.peer))
    }

    /// Like [`Link::send`].
    pub(crate) fn send_shop(&self, message: ShopMessage) -> Effects {
        if self.is_up() { vec![act(LinkAction::SendShop(message))] } else { Vec::new() }
    }

    /// Like [`Link::receive`]. Drops a SETTLE or ROSTER of an earlier process of the peer, because its numbers no
    /// longer count.
    pub(crate) fn receive_shop(&mut self, message: ShopMessage) -> Effects {
        let Some((epoch, _)) = self.greeted else { return Vec::new() };
        let is_current = match &message {
            ShopMessage::Settle(settle) => settle.number.epoch == epoch,
            ShopMessage::Roster(roster) => roster.version.epoch == epoch,
            ShopMessage::Settled(_)
            | ShopMessage::Routine {}
            | ShopMessage::Pull(_)
            | ShopMessage::RosterRequest { .. }
            | ShopMessage::Allowance(_) => true,
        };
        let mut effects = self.on_bytes();
        match message {
            _ if !is_current => {}
            _ if self.is_limited => effects.extend(self.handle_limited_shop(message)),
            _ => effects.push(act(LinkAction::DeliverShop(message))),
        }
        effects
    }

    /// Returns true if the peer was let in with another store than this node's chain names.
    fn is_peer_ahead(&self) -> bool {
        self.members.store_of(self.peer).is_some_and(|store| self.known.incarnation.is_some_and(|known| known != store))
    }

    /// Applies a block that has added a shop.
    pub(super) fn on_site_added(&mut self, addition: &Addition, height: Height) -> Effects {
        // The fast path copies no list of nodes. A voter has hundreds of links.
        if addition.known.is_empty() && addition.node != self.peer && !self.lacks_restore && !self.is_peer_ahead() {
            self.own.nodes.insert(addition.node);
            self.members.record_addition(addition, height);
            return Vec::new();
        }
        let members = self.members.after_addition(addition, height, self.own.nodes.len());
        self.own.nodes.insert(addition.node);
        members.map_or_else(Vec::new, |members| self.set_members(members))
    }

    /// Returns a copy of this link, which was never connected, for a site that its chain has added.
    pub(crate) fn copy_for(&self, site: NodeId) -> Self {
        let known = KnownOfYou { incarnation: self.members.store_of(site), ..KnownOfYou::default() };
        Self { peer: site, known, ..self.clone() }
    }
}
