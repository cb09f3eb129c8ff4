//! The settled state of the bank, which each node computes from the same chain of blocks (R5 in
//! `docs/internals/protocol.md`).
//!
//! Blocks contain entries, such as transfers. The node that approved an entry is its origin, and numbers it with a seq.
//! The watermark of an origin is the seq up to which its entries are in the chain.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::accounts::overlay::Changes;
use super::accounts::{Accounts, Place};
use super::block::{Block, Genesis};
use super::members::Members;
use super::totals::Totals;
use super::voters::Voters;
use crate::ledger::entries::encumbrances::{AccountEvent, Encumbrances};
use crate::ledger::entries::entry::Action;
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::types::{AccountId, Amount, Hash, Height, NodeId, Seq, TransferId, Unit, UnitTable};

mod fault;
mod money;
pub(in crate::ledger) mod namings;
pub(crate) mod packs;
mod restoration;
pub(crate) mod schedules;
mod trial;

pub use fault::{BlockFault, EntryFault};
use namings::Namings;
use packs::PackEvent;
use schedules::{ExpiryRules, ScheduleEvent, Schedules};
pub(in crate::ledger) use trial::Trial;

/// The settled state after a block. All nodes that applied the same chain have the same state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Bank {
    height: Height,
    tip: Hash,
    state: Hash,
    balances: Accounts<Amount>,
    watermarks: BTreeMap<NodeId, Seq>,
    rules: Rules,
    members: Members,
    /// The holds, the debts, and the accounts that are frozen, closed or replaced.
    marks: Encumbrances,
    schedules: Schedules,
    /// The greatest transfer id that each origin has settled. A checkpoint of a release up to 0.7.0 lacks them, so
    /// they may be only those of the blocks since its tail.
    newest_ids: IgnoredInEq<BTreeMap<NodeId, TransferId>>,
    /// The time of the first entry of the chain, or of the first that an older checkpoint shows.
    first_entry_ms: IgnoredInEq<Option<u64>>,
    namings: IgnoredInEq<Namings>,
}

/// The effects of a block that [`Bank::check`] has accepted. [`Bank::advance`] applies them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delta {
    height: Height,
    tip: Hash,
    state: Hash,
    balances: Changes<Amount>,
    watermarks: BTreeMap<NodeId, Seq>,
    rules: Rules,
    /// `None` if the block changes no members.
    members: Option<Members>,
    marks: Vec<AccountEvent>,
    schedules: Vec<ScheduleEvent>,
    packs: Vec<PackEvent>,
}

/// Settings of the whole bank, as the chain has them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::ledger) struct Rules {
    /// The format level of the chain, which limits what the next block may contain.
    pub(in crate::ledger) level: u8,
    /// The units, and the total of all balances in each.
    pub(in crate::ledger) totals: Arc<Totals>,
    pub(in crate::ledger) expiry: Arc<ExpiryRules>,
}

impl Rules {
    pub(in crate::ledger) fn at_genesis(genesis: &Genesis) -> Self {
        Self { level: genesis.level(), totals: Arc::new(genesis.totals().clone()), expiry: Arc::default() }
    }
}

impl Bank {
    /// Returns the state at genesis.
    pub fn new(genesis: &Genesis) -> Self {
        Self {
            height: Height(0),
            tip: genesis.id(),
            state: genesis.state_hash(),
            balances: genesis.balances().clone(),
            watermarks: genesis.nodes().iter().map(|node| (*node, Seq(0))).collect(),
            rules: Rules::at_genesis(genesis),
            members: Members::default(),
            marks: Encumbrances::default(),
            schedules: Schedules::default(),
            newest_ids: IgnoredInEq::default(),
            first_entry_ms: IgnoredInEq::default(),
            namings: IgnoredInEq::default(),
        }
    }

    /// Returns the state of a checkpoint.
    pub(in crate::ledger) fn from_checkpoint(
        height: Height,
        tip: Hash,
        state: Hash,
        balances: Accounts<Amount>,
        watermarks: BTreeMap<NodeId, Seq>,
        (rules, members, marks): (Rules, Members, Encumbrances),
        schedules: Schedules,
    ) -> Self {
        Self {
            height,
            tip,
            state,
            balances,
            watermarks,
            rules,
            members,
            marks,
            schedules,
            newest_ids: IgnoredInEq::default(),
            first_entry_ms: IgnoredInEq::default(),
            namings: IgnoredInEq::default(),
        }
    }

    /// Returns the height of the last applied block.
    pub fn height(&self) -> Height {
        self.height
    }

    /// Returns the hash of the last applied block. At genesis, this is the cluster id.
    pub fn tip(&self) -> Hash {
        self.tip
    }

    /// Returns the running hash over all effects so far.
    pub fn state(&self) -> Hash {
        self.state
    }

    /// Returns the settled balance of an account, or `None` if it does not exist.
    pub fn balance(&self, account: AccountId) -> Option<Amount> {
        self.balances.get(&account).copied()
    }

    /// Returns all settled balances, in account order.
    pub fn balances(&self) -> &Accounts<Amount> {
        &self.balances
    }

    /// Returns the highest seq of `origin` in the chain, or 0.
    pub fn watermark(&self, origin: NodeId) -> Seq {
        self.watermarks.get(&origin).copied().unwrap_or_default()
    }

    /// Returns the watermarks of all nodes, including those that have left.
    #[doc(hidden)]
    pub fn watermarks(&self) -> &BTreeMap<NodeId, Seq> {
        &self.watermarks
    }

    /// Returns the format level of the chain, which limits what the next block may contain.
    #[doc(hidden)]
    pub fn level(&self) -> u8 {
        self.rules.level
    }

    /// Returns the bank's own unit, such as `EUR:2`.
    #[doc(hidden)]
    pub fn unit(&self) -> Unit {
        self.units().own()
    }

    /// Returns all units of the bank.
    #[doc(hidden)]
    pub fn units(&self) -> &UnitTable {
        self.rules.totals.units()
    }

    /// Returns the total of all balances in the bank's own unit (R12).
    #[doc(hidden)]
    pub fn total(&self) -> Amount {
        self.rules.totals.own()
    }

    /// Returns the total of all balances in each unit (U3).
    #[doc(hidden)]
    pub fn totals(&self) -> &Totals {
        &self.rules.totals
    }

    /// Returns the nodes whose stores are recorded in the chain. There are none until a block changes the nodes or a
    /// store.
    #[doc(hidden)]
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// Returns the open holds and debts, and the accounts that are frozen or closed.
    #[doc(hidden)]
    pub fn marks(&self) -> &Encumbrances {
        &self.marks
    }

    /// Returns the greatest known transfer id that an origin has settled.
    pub(in crate::ledger) fn newest_id_of(&self, origin: NodeId) -> Option<TransferId> {
        self.newest_ids.0.get(&origin).copied()
    }

    /// Returns the greatest known transfer id of each origin.
    pub(in crate::ledger) fn newest_ids(&self) -> impl Iterator<Item = (NodeId, TransferId)> {
        self.newest_ids.0.iter().map(|(origin, id)| (*origin, *id))
    }

    /// Returns the same state with the greatest ids that a checkpoint has.
    pub(in crate::ledger) fn with_newest_ids(self, newest_ids: BTreeMap<NodeId, TransferId>) -> Self {
        Self { newest_ids: IgnoredInEq(newest_ids), ..self }
    }

    /// Updates the greatest known ids, and the other facts that no hash covers. The block may be older than this state.
    pub(crate) fn learn_ids(&mut self, block: &Block) {
        self.learn_first_entry(block);
        self.learn_namings(block);
        for (run, summary) in block.summaries() {
            let newest = self.newest_ids.0.entry(run.origin).or_insert(0_u128.into());
            *newest = summary.greatest_id.max(*newest);
        }
    }

    /// Returns the node that has no vote at the next height (R17). `None` if all nodes vote, or if the voters are
    /// named.
    pub(crate) fn voteless(&self) -> Option<NodeId> {
        self.members.voteless()
    }

    /// Returns the current nodes of the bank.
    #[doc(hidden)]
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.watermarks.keys().copied().filter(|node| !self.members.heirs().contains_key(node))
    }

    /// Returns true if this is a current node of the bank.
    pub(crate) fn has_node(&self, node: NodeId) -> bool {
        self.watermarks.contains_key(&node) && !self.members.heirs().contains_key(&node)
    }

    /// Returns the account that a remote part belongs to, or `None` if `account` is not a remote part (S1).
    ///
    /// A remote part is the money of an account that another node can spend: `alice..A@B` is the remote part of
    /// `alice@A` at node B. The name alone does not make a remote part, because earlier releases opened ordinary
    /// accounts with such names.
    pub(crate) fn whole_of_remote_part(&self, account: AccountId) -> Option<AccountId> {
        let whole = account.whole();
        (whole != account && self.balances.place(whole).is_some()).then_some(whole)
    }

    /// Returns the account that a remote part belongs to. Any other account belongs to itself.
    pub(crate) fn whole_of(&self, account: AccountId) -> AccountId {
        self.whole_of_remote_part(account).unwrap_or(account)
    }

    /// Returns the names of an account's parts at all present and former nodes, whether they exist or not.
    pub(crate) fn possible_parts(&self, whole: AccountId) -> impl Iterator<Item = AccountId> {
        #[cfg(test)]
        PART_SEARCHES.set(PART_SEARCHES.get() + 1);
        whole.at_each(self.watermarks.keys().copied())
    }

    /// Returns all parts of the account that `account` belongs to, with their positions in the table of balances.
    pub(crate) fn parts_of(&self, account: AccountId) -> impl Iterator<Item = (AccountId, Place)> {
        let whole = self.whole_of(account);
        let at_home = self.balances.place(whole).map(|at| (whole, at));
        let remote_parts = self.possible_parts(whole).filter(move |part| *part != whole);
        let remote_parts = remote_parts.filter_map(|part| Some((part, self.balances.place(part)?)));
        at_home.into_iter().chain(remote_parts.filter(move |_| at_home.is_some()))
    }

    /// Returns the position of each remote part, with that of its account. One pass is quicker than [`Bank::parts_of`]
    /// for many accounts, which tries the name of each site.
    pub(in crate::ledger) fn remote_parts(&self) -> impl Iterator<Item = (Place, Place)> {
        self.named_like_parts(0).filter_map(|(part, whole)| Some((part, whole?)))
    }

    /// Returns the position of each account with the name of a remote part, from the one with this number on. Each has
    /// the position of the account in its name, if that exists.
    pub(crate) fn named_like_parts(&self, first: usize) -> impl Iterator<Item = (Place, Option<Place>)> {
        let with_whole = |at: Place| {
            let account = self.balances.name_at(at);
            Some((at, account.whole())).filter(|(_, whole)| *whole != account)
        };
        self.balances.places_of((first..self.balances.len()).map(Place::new).filter_map(with_whole))
    }

    /// Returns true if an action opens a remote part, or moves money within an account. Nodes do that without a request
    /// from a client (S4, S6).
    #[doc(hidden)]
    pub fn is_within_an_account(&self, action: &Action) -> bool {
        let (from, to, _) = action.triplet();
        [from, to].into_iter().any(|account| self.whole_of_remote_part(account).is_some())
            && self.whole_of(from) == self.whole_of(to)
    }

    /// Returns the node that approves payments out of an account.
    #[inline]
    #[doc(hidden)]
    pub fn home_of(&self, account: AccountId) -> NodeId {
        self.members.home_of(account.home())
    }

    /// Returns the voters of the next height.
    #[doc(hidden)]
    pub fn voters(&self) -> Voters {
        self.members.voters_among(self.nodes().count())
    }

    /// Returns how many votes decide the next height: more than half.
    #[doc(hidden)]
    pub fn majority(&self) -> usize {
        self.voters().majority()
    }

    /// Returns the number of entries in the chain. The seqs that were skipped when a node got a new store do not count.
    #[doc(hidden)]
    pub fn entries(&self) -> u64 {
        let seqs = self.watermarks.values().fold(0_u64, |sum, seq| sum.saturating_add(seq.0));
        seqs.saturating_sub(self.members.skipped_seqs())
    }

    /// Checks a block on this state, without changing it (R5).
    #[doc(hidden)]
    pub fn check(&self, block: &Block) -> Result<Delta, BlockFault> {
        if block.height() != self.height.next() {
            return Err(BlockFault::Height { found: block.height(), next: self.height.next() });
        }
        if block.parent() != self.tip {
            return Err(BlockFault::Parent { found: block.parent(), tip: self.tip });
        }
        if block.state() != self.state {
            return Err(BlockFault::State { found: block.state(), state: self.state });
        }
        if block.level() > self.rules.level {
            return Err(BlockFault::Level { found: block.level(), level: self.rules.level });
        }

        let mut trial = Trial::new(self, block.entry_count());
        for run in block.runs() {
            trial.apply_run(run)?;
        }
        if let Some(change) = block.change() {
            trial.apply_change(change, block)?;
        }
        Ok(trial.finish(block))
    }

    /// Applies the result of [`Bank::check`].
    ///
    /// # Panics
    /// If `delta` was computed on another state. That would be a bug.
    #[doc(hidden)]
    pub fn advance(&mut self, delta: Delta) {
        assert_eq!(delta.height, self.height.next(), "a delta fits only the state that it was computed on");
        self.height = delta.height;
        self.tip = delta.tip;
        self.state = delta.state;
        delta.balances.apply(&mut self.balances);
        self.watermarks.extend(delta.watermarks);
        self.rules = delta.rules;
        if let Some(members) = delta.members {
            self.members = members;
        }
        for mark in delta.marks {
            self.marks.apply(mark);
        }
        for event in delta.schedules {
            self.schedules.apply(self.whole_of(event.part), event, None);
        }
        for event in delta.packs {
            let grace_ms = self.grace_ms_of(event.part);
            self.schedules.apply_to_packs(event, grace_ms, None);
        }
    }
}

impl Delta {
    /// Returns true if [`Bank::check`] computed this delta from `block`. The hash of a block also covers the state
    /// before it.
    pub(in crate::ledger) fn is_for_block(&self, block: &Block) -> bool {
        self.tip == block.hash()
    }
}

#[cfg(test)]
thread_local! {
    /// Number of times that this thread has tried the name of each site.
    pub(in crate::ledger) static PART_SEARCHES: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

#[cfg(test)]
mod tests;
