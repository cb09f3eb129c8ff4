//! The liaison of a voter. *Shops* are sites without a vote. They send it SETTLE to have the logs collected into a
//! block (D1), and PULL to ask another site for money (D2).
//!
//! A SETTLE for all logs waits in the ledger, like a client that asks for a settlement. So R9 holds for its answer, and
//! one collection answers all that wait.

use std::collections::{BTreeMap, BTreeSet};

use super::roster::OwnRoster;
use super::{Pull, Serial, Settle, Settled, ShopMessage, Steps, send};
use crate::ledger::{Bank, Ticket};
use crate::paxos::roles::{RoleMessage, RoleStep, ToLiaison};
use crate::types::{Epoch, Height, NodeId};

/// A [`Ticket`] names a waiting request by its batch and its index in it. Requests of shops have this index, and their
/// batches count from 1.
const SHOP_INDEX: u32 = u32::MAX;

/// Returns true if the liaison waits for a collection with this ticket, and no client.
pub fn is_for_shop(ticket: Ticket) -> bool {
    ticket.batch > 0 && ticket.index == SHOP_INDEX
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct VoterSide {
    pub(super) roster: OwnRoster,
    /// The heir of each node that has left.
    heirs: BTreeMap<NodeId, NodeId>,
    by_shop: BTreeMap<NodeId, LastSettle>,
    last_batch: u64,
}

/// The last SETTLE of a shop.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct LastSettle {
    number: Serial,
    ticket: Ticket,
    answer: Option<Settled>,
}

impl VoterSide {
    pub(super) fn new(me: NodeId, epoch: Epoch, bank: &Bank, is_admitted: bool) -> Self {
        let heirs = bank.members().heirs().iter().map(|(node, heir)| (*node, heir.node)).collect();
        Self { roster: OwnRoster::new(me, epoch, bank, is_admitted), heirs, by_shop: BTreeMap::new(), last_batch: 0 }
    }

    pub(super) fn handle(&mut self, message: ToLiaison) -> Steps {
        match message {
            ToLiaison::Delivered(from, _) if !self.roster.is_member(from) => Vec::new(),
            ToLiaison::Delivered(shop, ShopMessage::Settle(settle)) => self.on_settle(shop, settle),
            ToLiaison::Delivered(shop, ShopMessage::Pull(pull)) => self.pass_on(shop, pull),
            ToLiaison::Delivered(shop, ShopMessage::RosterRequest { has }) => self.roster.on_request(shop, has),
            ToLiaison::CollectedFor(ticket, height, not_heard) => self.answer(ticket, height, not_heard),
            ToLiaison::HelloHeard(hello) => self.roster.on_hello(hello),
            ToLiaison::Admitted => self.roster.on_admitted(),
            ToLiaison::LinkChanged(link) => {
                // The shop may return with another store, whose numbers begin anew.
                let mut steps = if link.up { Vec::new() } else { self.forget(link.peer) };
                steps.extend(self.roster.on_link(link));
                steps
            }
            ToLiaison::SiteAdded(site) => {
                self.roster.add_site(site);
                Vec::new()
            }
            _ => Vec::new(),
        }
    }

    fn on_settle(&mut self, shop: NodeId, Settle { number, only }: Settle) -> Steps {
        // A repeated or late SETTLE gets the last answer again, if there is one.
        let order = |number: Serial| (number.epoch, number.count);
        if let Some(last) = self.by_shop.get(&shop).filter(|last| order(last.number) >= order(number)) {
            return last.answer.iter().map(|answer| send(shop, ShopMessage::Settled(answer.clone()))).collect();
        }
        let mut steps = self.forget(shop);
        self.last_batch += 1;
        let ticket = Ticket { batch: self.last_batch, index: SHOP_INDEX };
        self.by_shop.insert(shop, LastSettle { number, ticket, answer: None });
        steps.push(RoleStep::Send(match only {
            Some(givers) => RoleMessage::Gather { ticket, shop, givers },
            None => RoleMessage::CollectFor(ticket),
        }));
        steps
    }

    fn answer(&mut self, ticket: Ticket, height: Height, not_heard: Option<BTreeSet<NodeId>>) -> Steps {
        let Some((shop, last)) = self.by_shop.iter_mut().find(|(_, last)| last.ticket == ticket) else {
            return Vec::new();
        };
        let answer = last.answer.insert(Settled { number: last.number, height, not_heard });
        vec![send(*shop, ShopMessage::Settled(answer.clone()))]
    }

    /// Forgets the last SETTLE of a shop, and stops waiting for its collection.
    fn forget(&mut self, shop: NodeId) -> Steps {
        let unanswered = self.by_shop.remove(&shop).filter(|last| last.answer.is_none());
        unanswered.map(|last| RoleStep::Send(RoleMessage::StopCollectingFor(last.ticket))).into_iter().collect()
    }

    /// Passes on what a shop asks for its own accounts.
    fn pass_on(&self, shop: NodeId, Pull { giver, mut lacks, .. }: Pull) -> Steps {
        let home_of = |named_home: NodeId| *self.heirs.get(&named_home).unwrap_or(&named_home);
        lacks.retain(|lack| home_of(lack.to.home()) == shop);
        vec![send(giver, ShopMessage::Pull(Pull { by: shop, giver, lacks }))]
    }
}
