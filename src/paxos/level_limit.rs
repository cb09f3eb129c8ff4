//! Finds the *level limit*: the format level up to which the chain may rise without an operator (L12). It is the lowest
//! level for which the store of a founder was made, because the operator may want to return to that program.
//!
//! No block records the limit. The founders work it out while they admit each other, and all other stores learn it from
//! their peers. Of two different limits the lower one counts, so lost, late and repeated messages do no harm.

use std::collections::{BTreeMap, BTreeSet};

use super::liaison::ShopMessage;
use super::message::level_read_by;
use super::roles::{HelloHeard, LinkChanged};
use crate::ledger::{Change, LEVEL_NEWEST};
use crate::types::{Height, NodeId};

/// The first version of the peer protocol that has LEVEL_LIMIT.
pub(super) const LEVEL_LIMIT_PROTOCOL: u32 = 13;

/// The facts about the limit that a node reads from its store.
pub(crate) struct StoredLimit {
    /// The limit that an earlier process has found.
    pub(crate) limit: Option<u8>,
    pub(crate) made_for: u8,
    pub(crate) is_admitted: bool,
    /// The founders whose first stores no block has ended.
    pub(crate) first_stores: BTreeSet<NodeId>,
    /// The founders that have ever connected to this store.
    pub(crate) met: BTreeSet<NodeId>,
}

/// A node's knowledge of the limit.
pub(crate) struct LevelLimit {
    me: NodeId,
    store: StoredLimit,
    /// The level for which the first store of a founder was made, if this process has seen it as a baby.
    founded_with: BTreeMap<NodeId, u8>,
    linked: BTreeMap<NodeId, LinkedPeer>,
}

#[derive(Default)]
struct LinkedPeer {
    /// The level that the peer's program reads, unless its chain has a change of the members.
    founding_level: Option<u8>,
    is_admitted: bool,
    /// True once the peer has sent its `limit` on this link.
    has_reported: bool,
    limit: Option<u8>,
}

impl LevelLimit {
    pub(crate) fn new(me: NodeId, store: StoredLimit) -> Self {
        let mut new = Self { me, store, founded_with: BTreeMap::new(), linked: BTreeMap::new() };
        new.conclude();
        new
    }

    /// Returns the limit, or `None` while it is unknown.
    pub(crate) fn limit(&self) -> Option<u8> {
        self.store.limit
    }

    pub(crate) fn on_admitted(&mut self) {
        self.store.is_admitted = true;
        self.conclude();
    }

    /// Handles a block that changes the bank. A new store gets its block before it is admitted.
    pub(crate) fn on_change(&mut self, change: &Change) {
        self.store.first_stores.retain(|node| !change.ends_store_of(*node));
    }

    pub(crate) fn on_hello(&mut self, hello: &HelloHeard) {
        if self.store.first_stores.contains(&hello.peer) {
            self.store.met.insert(hello.peer);
        }

        let level = (hello.members == Height(0)).then(|| level_read_by(hello.newest));
        self.linked.entry(hello.peer).or_default().founding_level = level;
    }

    /// Handles a change of a link, which follows the HELLO that has caused it.
    pub(crate) fn on_link(&mut self, LinkChanged { peer, up, votes }: LinkChanged) {
        let linked = self.linked.entry(peer).or_default();
        linked.is_admitted = up && votes;
        linked.has_reported &= up;

        // The store of a baby is new, so the program that runs it has made it. This also works for older programs.
        let is_new_founder = up && !votes && self.store.first_stores.contains(&peer);
        if is_new_founder && let Some(level) = linked.founding_level {
            self.founded_with.entry(peer).or_insert(level);
            self.conclude();
        }
    }

    /// Handles LEVEL_LIMIT, and returns the answer if the peer expects one.
    pub(crate) fn on_limit(&mut self, peer: NodeId, limit: Option<u8>, is_answer: bool) -> Option<ShopMessage> {
        let linked = self.linked.entry(peer).or_default();
        linked.has_reported = true;
        linked.limit = limit;

        if let Some(limit) = limit {
            self.lower_to(limit);
            self.conclude();
        }
        (!is_answer).then_some(ShopMessage::LevelLimit { limit: self.limit(), is_answer: true })
    }

    /// Returns the message for a peer, unless neither side can learn anything from the other. Each HELLO repeats it.
    pub(crate) fn message_for(&self, peer: NodeId) -> Option<ShopMessage> {
        let linked = self.linked.get(&peer)?;
        let is_founding_with_peer = !self.store.is_admitted && self.founded_with.contains_key(&peer);
        let is_useful = match self.limit() {
            limit if linked.has_reported => linked.limit != limit,
            // No peer has a higher limit, and a peer without one asks.
            Some(limit) => limit < LEVEL_NEWEST,
            None => linked.is_admitted && !is_founding_with_peer,
        };
        is_useful.then_some(ShopMessage::LevelLimit { limit: self.limit(), is_answer: false })
    }

    /// Lowers the limit to the levels of the founders' stores, if this store is one of them.
    fn conclude(&mut self) {
        let StoredLimit { limit, made_for, is_admitted, ref first_stores, ref met } = self.store;
        if !is_admitted || !first_stores.contains(&self.me) {
            return;
        }

        // A peer that was admitted earlier may have an older store than its program shows, so only that peer can tell.
        // Stores from before LEVEL_LIMIT need no peer, because their banks have always risen by `made_for` alone.
        let has_seen_all_begin = met.iter().all(|peer| self.founded_with.contains_key(peer));
        if has_seen_all_begin || limit.is_some() || made_for < level_read_by(LEVEL_LIMIT_PROTOCOL) {
            self.lower_to(self.founded_with.values().copied().fold(made_for, Ord::min));
        }
    }

    fn lower_to(&mut self, level: u8) {
        self.store.limit = Some(self.store.limit.unwrap_or(LEVEL_NEWEST).min(level));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::Replacement;
    use crate::paxos::message::protocol_for;
    use crate::types::Incarnation;

    fn node(name: &str) -> NodeId {
        name.parse().unwrap()
    }

    fn baby(name: &str, made_for: u8) -> LevelLimit {
        let first_stores = ["A", "B", "C"].map(node).into();
        let store = StoredLimit { limit: None, made_for, is_admitted: false, first_stores, met: BTreeSet::new() };
        LevelLimit::new(node(name), store)
    }

    /// Links a peer whose program reads this level.
    fn meet(own: &mut LevelLimit, name: &str, level: u8, votes: bool) {
        let peer = node(name);
        let newest = protocol_for(level);
        let height = Height(0);
        own.on_hello(&HelloHeard { peer, knows: None, height, client_address: None, newest, members: height });
        own.on_link(LinkChanged { peer, up: true, votes });
    }

    /// Delivers the message of `from` and its answer.
    fn exchange(from: &mut LevelLimit, to: &mut LevelLimit) {
        let Some(ShopMessage::LevelLimit { limit, is_answer }) = from.message_for(to.me) else { panic!("no message") };
        let answer = to.on_limit(from.me, limit, is_answer);
        let Some(ShopMessage::LevelLimit { limit, is_answer }) = answer else { panic!("no answer") };
        assert_eq!(from.on_limit(to.me, limit, is_answer), None);
        assert_eq!(from.message_for(to.me), None);
    }

    #[test]
    fn l12_founders_that_begin_together_take_the_level_of_the_oldest_program() {
        for oldest in [7, LEVEL_NEWEST] {
            let mut a = baby("A", LEVEL_NEWEST);
            meet(&mut a, "B", LEVEL_NEWEST, false);
            meet(&mut a, "C", oldest, false);
            meet(&mut a, "B", LEVEL_NEWEST, true);
            assert_eq!((a.limit(), a.message_for(node("B"))), (None, None));

            a.on_admitted();
            assert_eq!(a.limit(), Some(oldest));
        }
    }

    #[test]
    fn l12_a_late_founder_gets_the_limit_of_the_older_stores() {
        for (made_for, before) in [(LEVEL_NEWEST, None), (8, Some(8))] {
            let mut a = baby("A", 7);
            a.on_admitted();
            let mut c = baby("C", made_for);
            meet(&mut c, "A", LEVEL_NEWEST, true);
            c.on_admitted();
            assert_eq!(c.limit(), before);

            exchange(&mut c, &mut a);
            assert_eq!([a.limit(), c.limit()], [Some(7); 2]);
        }
    }

    #[test]
    fn l12_a_replaced_store_has_no_limit_of_its_own_and_is_told_as_soon_as_its_peer_knows() {
        let mut b = baby("B", LEVEL_NEWEST);
        let mut c = baby("C", 7);
        c.on_change(&Change::Replace(Replacement::new(node("C"), Incarnation(2), 0.into(), [].into())));
        c.on_admitted();
        meet(&mut c, "B", LEVEL_NEWEST, true);
        exchange(&mut c, &mut b);
        assert_eq!(c.limit(), None);

        b.on_limit(node("A"), Some(LEVEL_NEWEST), true);
        exchange(&mut b, &mut c);
        assert_eq!(c.limit(), Some(LEVEL_NEWEST));
    }
}
