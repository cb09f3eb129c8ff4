//! The routing table of a node: which roles receive each message.
//!
//! A sender emits a [`RoleMessage`], and does not know its receivers. [`route`] turns it into one [`Mail`] for each of
//! them. The variants are documented in `message.rs`.

use super::Mail::{self, Acceptor, Learner, Ledger, Liaison, Link, Links, Proposer, Reconcile, Root};
use super::{
    Distance, Examine, LinkChanged, RoleMessage, ToAcceptor, ToLearner, ToLedger, ToLiaison, ToLink, ToProposer,
    ToReconcile, ToRoot,
};
use crate::ledger::effect::Urgency;
use crate::paxos::Message;
use crate::paxos::liaison::{Pull, ShopMessage};
use crate::types::{Ballot, CollectionNumber, Height, NodeId};

/// Calls `post` for each role of node `me` that receives the message, in the order in which they must get it.
pub fn route(me: NodeId, message: RoleMessage, mut post: impl FnMut(Mail)) {
    use RoleMessage as M;
    match message {
        // From any role.
        M::Transmit(to, message) if to == me => route_delivered(me, message, post),
        M::Transmit(to, message) => post(Link(to, ToLink::Transmit(message))),
        M::Delivered(from, message) => route_delivered(from, message, post),
        M::Gap(height) => post(Reconcile(ToReconcile::Gap(height))),
        M::Halt(reason) => post(Root(ToRoot::Halt(reason))),

        // From the Acceptor.
        M::Examine(request) => post(Ledger(ToLedger::Examine(request))),
        M::AskedFor(proposer, block) => post(Learner(ToLearner::AskedFor(proposer, block))),
        M::Overtaken(ballot, height) => route_overtaken(ballot, height, post),

        // From the Proposer.
        M::Compose { collection, logs } => post(Ledger(ToLedger::Compose(collection, logs))),
        M::Proposed(ballot, block) => post(Learner(ToLearner::Proposed(ballot, block))),
        M::CollectionDone(outcome) => post(Ledger(ToLedger::CollectionDone(outcome))),

        // From the Learner.
        M::Apply(block, urgency) => {
            let height = block.height();
            post(Ledger(ToLedger::Apply(block, urgency)));

            // An urgent block was fetched, so the Reconcile actor knows of it.
            if urgency != Urgency::Now {
                post(Reconcile(ToReconcile::Learned(height)));
            }
        }

        // From the Ledger.
        M::Examined(answer) => post(Acceptor(ToAcceptor::Examined(answer))),
        M::Settle(last) => post(Proposer(ToProposer::Settle(last))),
        M::GiveUpOffer => post(Proposer(ToProposer::GiveUpOffer)),
        M::Composed { collection, composition } => post(Proposer(ToProposer::Composed(collection, composition))),
        M::EntriesDurable(collection) => post(Proposer(ToProposer::EntriesDurable(collection))),
        M::Chosen(height, hash) => {
            post(Proposer(ToProposer::Chosen(height, hash)));
            post(Liaison(ToLiaison::Chosen(height)));
        }
        M::Lacks(peer, lacks) => post(Link(peer, ToLink::Lacks(lacks))),
        M::Clocks(clocks) => post(Links(ToLink::Clocks(clocks.into()))),
        M::Applied(block) => {
            // The acceptor comes first, so that it removes its vote before another role acts at the new height.
            post(Acceptor(ToAcceptor::Applied(block.height())));
            post(Learner(ToLearner::Applied(block.clone())));
            post(Reconcile(ToReconcile::Applied(block.clone())));
            post(Links(ToLink::Applied(block.clone())));
            post(Root(ToRoot::Applied(block)));
        }

        // From the Reconcile actor.
        M::Fetched(blocks) => post(Learner(ToLearner::Fetched(blocks))),
        M::CompareTip(peer, height, tip) => post(Learner(ToLearner::CompareTip(peer, height, tip))),
        M::Admitted => {
            post(Acceptor(ToAcceptor::Admitted));
            post(Ledger(ToLedger::Admitted));
            post(Liaison(ToLiaison::Admitted));
            post(Links(ToLink::Admitted));
            post(Root(ToRoot::Admitted));
        }
        M::Ready => {
            post(Ledger(ToLedger::Ready));
            post(Root(ToRoot::Ready));
        }

        // From a PeerLink.
        M::LinkChanged(link) => route_link_changed(link, post),
        M::HelloHeard(hello) => {
            post(Reconcile(ToReconcile::HelloHeard(hello.clone())));
            post(Liaison(ToLiaison::HelloHeard(hello.clone())));
            post(Ledger(ToLedger::Announced(hello.peer, hello.height)));
            post(Root(ToRoot::HelloHeard(hello)));
        }
        M::Witness(peer, known) => {
            post(Ledger(ToLedger::Witness(peer, known.clone())));
            post(Acceptor(ToAcceptor::Witness(peer, known)));
        }
        M::Distance(distance) => route_distance(distance, post),
        M::Arriving(peer) => post(Reconcile(ToReconcile::Arriving(peer))),

        // In a bank with shops.
        M::TransmitShop(to, message) => post(Link(to, ToLink::TransmitShop(message))),
        M::DeliveredShop(from, message) => route_from_shop_link(me, from, message, post),
        M::Limited(site) => post(Ledger(ToLedger::Limited(site))),
        M::Unlimited(site) => post(Ledger(ToLedger::Unlimited(site))),
        M::LimitedPull(pull) => post(Ledger(ToLedger::LimitedPull(pull))),
        M::Delegate(demand) => post(Liaison(ToLiaison::Delegate(demand))),
        M::DelegatePull(giver, lacks) => post(Liaison(ToLiaison::DelegatePull(giver, lacks))),
        M::DelegationDone(outcome) => post(Ledger(ToLedger::DelegationDone(outcome))),
        M::Reachable(sites) => post(Ledger(ToLedger::Reachable(sites))),
        M::Relayed(sites) => post(Root(ToRoot::Relayed(sites))),
        M::CollectFor(ticket) => post(Ledger(ToLedger::CollectFor(ticket))),
        M::StopCollectingFor(ticket) => post(Ledger(ToLedger::StopCollectingFor(ticket))),
        M::Gather { ticket, shop, givers } => post(Proposer(ToProposer::Gather { ticket, shop, givers })),
        M::CollectedFor(ticket, height, not_heard) => post(Liaison(ToLiaison::CollectedFor(ticket, height, not_heard))),
        M::SiteAdded(site) => route_site_added(site, post),
    }
}

/// Routes a message between shops and voters.
fn route_from_shop_link(me: NodeId, from: NodeId, message: ShopMessage, mut post: impl FnMut(Mail)) {
    match message {
        // A request for money goes straight to the ledger, so that the money is in the log before the PREPARE that
        // follows the request.
        ShopMessage::Pull(Pull { by, giver, lacks }) if giver == me => post(Ledger(ToLedger::Pull(by, lacks))),
        ShopMessage::Allowance(ref notice) => {
            post(Ledger(ToLedger::Allowance(notice.clone())));
            post(Liaison(ToLiaison::Delivered(from, message)));
        }
        message => post(Liaison(ToLiaison::Delivered(from, message))),
    }
}

fn route_overtaken(ballot: Ballot, promised_at: Option<Height>, mut post: impl FnMut(Mail)) {
    post(Proposer(ToProposer::Overtaken(ballot, promised_at)));
    if promised_at.is_some() {
        post(Liaison(ToLiaison::Promised(ballot)));
    }
}

fn route_link_changed(link: LinkChanged, mut post: impl FnMut(Mail)) {
    post(Proposer(ToProposer::LinkChanged(link)));
    post(Reconcile(ToReconcile::LinkChanged(link)));
    post(Ledger(ToLedger::LinkChanged(link)));
    post(Liaison(ToLiaison::LinkChanged(link)));
    post(Root(ToRoot::LinkChanged(link)));
}

fn route_site_added(site: NodeId, mut post: impl FnMut(Mail)) {
    post(Proposer(ToProposer::SiteAdded(site)));
    post(Learner(ToLearner::SiteAdded(site)));
    post(Reconcile(ToReconcile::SiteAdded(site)));
    post(Liaison(ToLiaison::SiteAdded(site)));
}

/// Routes the answer time of a peer to the roles that wait for answers.
fn route_distance(distance: Distance, mut post: impl FnMut(Mail)) {
    post(Ledger(ToLedger::Distance(distance)));
    post(Proposer(ToProposer::Distance(distance)));
    post(Acceptor(ToAcceptor::Distance(distance)));
    post(Reconcile(ToReconcile::Distance(distance)));
    post(Liaison(ToLiaison::Distance(distance)));
}

/// Routes a message of the protocol between nodes.
fn route_delivered(from: NodeId, message: Message, mut post: impl FnMut(Mail)) {
    match message {
        Message::Prepare(prepare) => {
            post(Acceptor(ToAcceptor::Request(Examine::Prepare(from, prepare))));

            // The PREPARE that a shop's own offer implies is no sign that the voter is at work.
            if prepare.collection != CollectionNumber::UNASKED {
                post(Liaison(ToLiaison::Prepare(from)));
            }
        }
        Message::Promise(promise) => {
            post(Proposer(ToProposer::Promise(from, promise)));
            post(Ledger(ToLedger::PromiseFrom(from)));
        }
        Message::Accept(accept) => post(Acceptor(ToAcceptor::Request(Examine::Accept(from, accept)))),
        Message::Accepted(vote) => post(Learner(ToLearner::Accepted(from, vote))),
        Message::Commit(commit) => post(Learner(ToLearner::Commit(from, commit))),
        Message::Nack(nack) => post(Proposer(ToProposer::Nack(from, nack))),
        Message::Idle(idle) => {
            // IDLE ends the acceptor's round, and the proposer stops waiting for it.
            post(Acceptor(ToAcceptor::Idle(idle)));
            post(Proposer(ToProposer::Idle(idle)));
            post(Liaison(ToLiaison::Idle));
        }
        Message::EntryFailed(failed) => post(Ledger(ToLedger::EntryFailed(failed))),

        Message::ReconcileRequest(_) => post(Reconcile(ToReconcile::ReconcileRequest(from))),
        Message::ReconcileAck(ack) => post(Reconcile(ToReconcile::ReconcileAck(from, ack))),
        Message::BlocksRequest(request) => post(Reconcile(ToReconcile::BlocksRequest(from, request))),
        Message::BlocksResponse(response) => post(Reconcile(ToReconcile::BlocksResponse(from, response))),
        Message::Hello(_) | Message::Refused(_) => debug_assert!(false, "{} ends at its link", message.name()),
    }
}
