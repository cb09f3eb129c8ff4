//! Starts single roles, and sends them messages.

use std::ops::Deref;

use actix::{Actor, Addr, Context, Handler};

use super::{Recorder, genesis, node};
use crate::actors::message::Incoming;
use crate::actors::{
    AcceptorActor, LearnerActor, LedgerActor, PeerLinkActor, PersistenceActor, ProposerActor, ReconcileActor,
};
use crate::ledger::Genesis;
use crate::ledger::effect::Record;
use crate::node::NodeConfig;
use crate::node::start::{NewHome, Start};
use crate::paxos::Message;
use crate::paxos::roles::{Mail, RoleMessage, route};
use crate::store::host::InlineStore;
use crate::store::{DamagedBlocks, Disk, Journal, RecoverOptions, Recovered, Store, StoreHost, recover};
use crate::types::entropy::Entropy;
use crate::types::{Epoch, Incarnation};

/// Node A with a store in memory. None of its roles runs until a test starts it.
///
/// Each role starts with the settings and the content of the store at that moment, as after a restart of the node.
#[derive(Debug)]
#[non_exhaustive]
pub struct TestNode {
    /// The node's settings: the defaults, until the test changes them.
    pub config: NodeConfig,
    /// The disk of the store. Its incarnation is 1.
    pub disk: Disk,
    /// The epoch that the roles report. With the default of 0, a proposer numbers its collections from 1.
    pub epoch: Epoch,
    /// The seed of the proposer's random delays.
    pub seed: u64,
    /// The blocks that the store has found damaged.
    #[doc(hidden)]
    pub damaged: DamagedBlocks,
}

impl TestNode {
    /// Returns a node with an empty store in the bank of [`genesis`]. It does not vote until it is admitted (R11).
    pub fn baby() -> Self {
        Self::baby_of(genesis())
    }

    /// Returns a node that was admitted to the bank of [`genesis`] before it started. It votes, and has no blocks yet.
    pub fn zombie() -> Self {
        Self::zombie_of(genesis())
    }

    /// Like [`TestNode::baby`], in another bank with a node A.
    pub(crate) fn baby_of(genesis: Genesis) -> Self {
        let config = NodeConfig::new(node("A"), genesis);
        let epoch = Epoch { number: 0, token: 0 };
        Self { config, disk: Disk::new(), epoch, seed: 1, damaged: DamagedBlocks::default() }
    }

    /// Like [`TestNode::zombie`], in another bank with a node A.
    pub(crate) fn zombie_of(genesis: Genesis) -> Self {
        let node = Self::baby_of(genesis);
        node.write(vec![Record::Admitted]);
        node
    }

    /// Writes records to the store, for roles that start afterwards: blocks, a promise or a vote, for example.
    #[track_caller]
    pub fn write(&self, records: Vec<Record>) {
        let write = self.recover().journal.write(records);
        self.disk.open().write(&write).expect("records that fit the store");
    }

    /// Returns what a new process finds in the store. That process owns the store, so a running Persistence halts.
    #[track_caller]
    pub fn recover(&self) -> Recovered {
        let options = RecoverOptions {
            me: self.config.id,
            genesis: self.config.genesis.clone(),
            token: 1,
            incarnation: Incarnation(1),
            ids_remembered_max: self.config.limits.ids_remembered_max,
        };
        recover(&mut self.disk.open(), &options).expect("an intact store")
    }

    /// Starts the Acceptor.
    pub fn acceptor(&self, recorder: &Recorder) -> Role<AcceptorActor> {
        let address = self.start().0.run_acceptor(Context::new(), recorder.neighbours());
        self.role(address, |mail| if let Mail::Acceptor(message) = mail { Some(message) } else { None })
    }

    /// Starts the Learner.
    pub fn learner(&self, recorder: &Recorder) -> Role<LearnerActor> {
        let address = self.start().0.run_learner(Context::new(), recorder.neighbours());
        self.role(address, |mail| if let Mail::Learner(message) = mail { Some(message) } else { None })
    }

    /// Starts the Proposer. It waits for the log of a peer only after [`RoleMessage::LinkChanged`].
    pub fn proposer(&self, recorder: &Recorder) -> Role<ProposerActor> {
        let entropy = Entropy::from_seed(self.seed);
        let address = self.start().0.run_proposer(Context::new(), recorder.neighbours(), entropy);
        self.role(address, |mail| if let Mail::Proposer(message) = mail { Some(message) } else { None })
    }

    /// Starts the Ledger. It decides requests after [`RoleMessage::Ready`].
    pub fn ledger(&self, recorder: &Recorder) -> Role<LedgerActor> {
        let (start, home, _) = self.start();
        let address = start.run_ledger(Context::new(), recorder.neighbours(), home);
        self.role(address, |mail| if let Mail::Ledger(message) = mail { Some(message) } else { None })
    }

    /// Starts the ReconcileActor. It asks a peer after [`RoleMessage::LinkChanged`].
    pub fn reconcile(&self, recorder: &Recorder) -> Role<ReconcileActor> {
        let address = self.start().0.run_reconcile(Context::new(), recorder.neighbours(), self.damaged.clone());
        self.role(address, |mail| if let Mail::Reconcile(message) = mail { Some(message) } else { None })
    }

    /// Starts the PeerLink to a peer. It sends its HELLO after [`Connected`](crate::actors::message::Connected).
    pub fn peer_link(&self, peer: &str, recorder: &Recorder) -> Role<PeerLinkActor> {
        let peer = node(peer);
        let address = self.start().0.run_link(Context::new(), recorder.neighbours(), peer, recorder.recipient());
        let Role { address, deliver } = self.role(address, move |mail| match mail {
            Mail::Link(to, message) => (to == peer).then_some(message),
            Mail::Links(message) => Some(message),
            _ => None,
        });
        let deliver = move |link: &Addr<PeerLinkActor>, message| match message {
            // Messages of the peer come from the network, and not from another role.
            RoleMessage::Delivered(from, message) if from == peer => {
                link.do_send(Incoming(message));
                true
            }
            message => deliver(link, message),
        };
        Role { address, deliver: Box::new(deliver) }
    }

    /// Starts Persistence on [`TestNode::disk`], which can fail on request. It takes
    /// [`Persist`](crate::actors::message::Persist) and `ReadBlocks`.
    pub fn persistence(&self, recorder: &Recorder) -> Addr<PersistenceActor> {
        self.persistence_on(Box::new(InlineStore(Box::new(self.disk.open()))), recorder)
    }

    /// Like [`TestNode::persistence`], with a store that the test controls.
    pub(crate) fn persistence_on(&self, store: Box<dyn StoreHost>, recorder: &Recorder) -> Addr<PersistenceActor> {
        let (start, _, journal) = self.start();
        start.run_persistence(Context::new(), (recorder.recipient(), recorder.recipient()), store, journal)
    }

    fn start(&self) -> (Start, NewHome, Journal) {
        let recovered = Recovered { epoch: self.epoch, ..self.recover() };
        Start::new(self.config.clone(), recovered).expect("an intact store")
    }

    /// Returns a role that gets the mail that `select` accepts.
    fn role<A, M>(&self, address: Addr<A>, select: impl Fn(Mail) -> Option<M> + 'static) -> Role<A>
    where
        A: Actor<Context = Context<A>> + Handler<M>,
        M: actix::Message<Result = ()> + Send + 'static,
    {
        let me = self.config.id;
        let deliver = move |address: &Addr<A>, message| {
            let mut selected = None;
            route(me, message, |mail| selected = select(mail).or(selected.take()));
            selected.map(|message| address.do_send(message)).is_some()
        };
        Role { address, deliver: Box::new(deliver) }
    }
}

/// Sends a message to an actor. Returns false if a node does not route the message to it.
type Deliver<A> = Box<dyn Fn(&Addr<A>, RoleMessage) -> bool>;

/// A running role. It dereferences to its address, which takes the messages of clients, readers and the network.
pub struct Role<A: Actor> {
    address: Addr<A>,
    deliver: Deliver<A>,
}

impl<A: Actor> Role<A> {
    /// Sends the role a message as another role of its node would.
    ///
    /// # Panics
    /// If a node does not route this message to this role.
    #[track_caller]
    pub fn tell(&self, message: impl Into<RoleMessage>) {
        let message = message.into();
        let is_delivered = (self.deliver)(&self.address, message.clone());
        assert!(is_delivered, "{} does not receive {message:?}", std::any::type_name::<A>());
    }

    /// Sends the role a message of the protocol from a node, which can be its own.
    ///
    /// # Panics
    /// Like [`Role::tell`].
    #[track_caller]
    pub fn receive(&self, from: &str, message: impl Into<Message>) {
        self.tell(RoleMessage::Delivered(node(from), message.into()));
    }
}

impl<A: Actor> Deref for Role<A> {
    type Target = Addr<A>;

    fn deref(&self) -> &Addr<A> {
        &self.address
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[actix_rt::test]
    #[should_panic(expected = "LearnerActor does not receive Ready")]
    async fn a_message_for_another_role_fails_the_test() {
        TestNode::zombie().learner(&Recorder::new(tokio::time::pause)).tell(RoleMessage::Ready);
    }
}
