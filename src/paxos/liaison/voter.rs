//! The liaison of a voter. *Shops* are sites without a vote. They send it SETTLE to have the logs collected into a
//! block (D1), and PULL to ask another site for money (D2).
//!
//! A SETTLE for all logs waits in the ledger, like a client that asks for a settlement. So R9 holds for its answer, and
//! one collection answers all that wait. Shops that send ROUTINE wait for the next *beat*, and share its block (D9).

use std::collections::{BTreeMap, BTreeSet};

use super::roster::OwnRoster;
use super::{LiaisonTimer, Pull, Serial, Settle, Settled, ShopMessage, Steps, send};
use crate::ledger::{Bank, Lack, Ticket};
use crate::paxos::proposer::INTERIM_TICKET;
use crate::paxos::roles::{RoleMessage, RoleStep, ToLiaison};
use crate::types::{Epoch, Height, NodeId};

/// A [`Ticket`] names a waiting request by its batch and its index in it. Requests of shops have this index, and their
/// batches count from 1.
const SHOP_INDEX: u32 = u32::MAX;

/// The ticket of the collection on a beat. No SETTLE has it, so its end is reported to nobody.
const BEAT_TICKET: Ticket = Ticket { batch: u64::MAX, index: SHOP_INDEX };

/// Returns true if the liaison waits for a collection with this ticket, and no client.
pub fn is_for_shop(ticket: Ticket) -> bool {
    ticket.batch > 0 && ticket.index == SHOP_INDEX
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct VoterSide {
    me: NodeId,
    pub(super) roster: OwnRoster,
    /// The heir of each node that has left.
    heirs: BTreeMap<NodeId, NodeId>,
    by_shop: BTreeMap<NodeId, LastSettle>,
    last_batch: u64,
    /// The shops that wait for the beat. `None` while its timer does not run.
    routine: Option<BTreeSet<NodeId>>,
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
        let roster = OwnRoster::new(me, epoch, bank, is_admitted);
        Self { me, roster, heirs, by_shop: BTreeMap::new(), last_batch: 0, routine: None }
    }

    pub(super) fn handle(&mut self, message: ToLiaison) -> Steps {
        match message {
            ToLiaison::Delivered(from, _) if !self.roster.is_member(from) => Vec::new(),
            ToLiaison::Delivered(shop, ShopMessage::Settle(settle)) => self.on_settle(shop, settle),
            ToLiaison::Delivered(shop, ShopMessage::Routine {}) => self.on_routine(shop),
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
            return vec![match &last.answer {
                Some(answer) => send(shop, ShopMessage::Settled(answer.clone())),
                None => RoleStep::Send(gather_meanwhile(shop, None)),
            }];
        }

        let mut steps = self.forget(shop);
        self.last_batch += 1;
        let ticket = Ticket { batch: self.last_batch, index: SHOP_INDEX };
        self.by_shop.insert(shop, LastSettle { number, ticket, answer: None });
        match only {
            Some(givers) => steps.push(RoleStep::Send(RoleMessage::Gather { ticket, shop, givers })),
            None => steps.extend([RoleMessage::CollectFor(ticket), gather_meanwhile(shop, None)].map(RoleStep::Send)),
        }
        steps
    }

    /// Adds a shop to the next beat. The first one starts its timer, so an idle bank has no beat.
    fn on_routine(&mut self, shop: NodeId) -> Steps {
        let is_first = self.routine.is_none();
        self.routine.get_or_insert_default().insert(shop);
        is_first.then_some(RoleStep::Own(LiaisonTimer::Beat)).into_iter().collect()
    }

    /// Collects the logs of the shops that wait for the beat.
    pub(super) fn on_beat(&mut self) -> Steps {
        let Some(shops) = self.routine.take().filter(|shops| !shops.is_empty()) else { return Vec::new() };
        // The voter asks in its own name, so that it replaces the request of no shop.
        vec![RoleStep::Send(RoleMessage::Gather { ticket: BEAT_TICKET, shop: self.me, givers: shops })]
    }

    fn answer(&mut self, ticket: Ticket, height: Height, not_heard: Option<BTreeSet<NodeId>>) -> Steps {
        let Some((shop, last)) = self.by_shop.iter_mut().find(|(_, last)| last.ticket == ticket) else {
            return Vec::new();
        };
        let answer = last.answer.insert(Settled { number: last.number, height, not_heard });
        vec![send(*shop, ShopMessage::Settled(answer.clone()))]
    }

    /// Forgets the last SETTLE and ROUTINE of a shop, and stops waiting for its collection.
    fn forget(&mut self, shop: NodeId) -> Steps {
        if let Some(shops) = &mut self.routine {
            shops.remove(&shop);
        }
        let unanswered = self.by_shop.remove(&shop).filter(|last| last.answer.is_none());
        unanswered.map(|last| RoleStep::Send(RoleMessage::StopCollectingFor(last.ticket))).into_iter().collect()
    }

    /// Passes on what a shop asks for its own accounts.
    fn pass_on(&self, shop: NodeId, Pull { giver, mut lacks, .. }: Pull) -> Steps {
        let home_of = |named_home: NodeId| *self.heirs.get(&named_home).unwrap_or(&named_home);
        lacks.retain(|lack| home_of(lack.to.home()) == shop);

        let gather =
            lacks.iter().any(Lack::precedes_collection).then(|| RoleStep::Send(gather_meanwhile(shop, Some(giver))));
        std::iter::once(send(giver, ShopMessage::Pull(Pull { by: shop, giver, lacks }))).chain(gather).collect()
    }
}

/// Asks for a gathering on behalf of a shop whose SETTLE may be waiting for slow shops. A shop sends one SETTLE at a time,
/// so its other payments would wait, too (D11).
pub(crate) fn gather_meanwhile(shop: NodeId, giver: Option<NodeId>) -> RoleMessage {
    RoleMessage::Gather { ticket: INTERIM_TICKET, shop, givers: giver.into_iter().collect() }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::node::testing::{bank, node};

    #[test]
    fn d9_routine_requests_share_one_collection_and_an_urgent_one_replaces_its_own() {
        let epoch = Epoch { number: 1, token: 7 };
        let mut voter = VoterSide::new(node("A"), epoch, &bank(&[]), true);
        let mut receive = |shop, message| voter.handle(ToLiaison::Delivered(node(shop), message));
        assert_eq!(receive("B", ShopMessage::Routine {}), [RoleStep::Own(LiaisonTimer::Beat)]);
        assert_eq!(receive("C", ShopMessage::Routine {}), []);
        assert_eq!(receive("stranger", ShopMessage::Routine {}), []);
        let settle = Settle { number: Serial { epoch, count: 1 }, only: Some(BTreeSet::new()) };
        assert_matches!(receive("B", ShopMessage::Settle(settle))[..], [RoleStep::Send(RoleMessage::Gather { .. })]);
        let gather = RoleMessage::Gather { ticket: BEAT_TICKET, shop: node("A"), givers: [node("C")].into() };
        assert_eq!(voter.on_beat(), [RoleStep::Send(gather)]);
        assert_eq!(voter.handle(ToLiaison::CollectedFor(BEAT_TICKET, Height(1), None)), []);
        assert_eq!(voter.on_beat(), []);
    }
}
