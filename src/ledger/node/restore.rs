//! The balances of a bank that has lost a majority of its stores: its longest chain, and the logs that survive.
//!
//! The result is the opening balances of a new bank. The *sources* are the copies of stores that are left. A *remote
//! part* is the money of an account at another node than its home.

pub(crate) mod continuation;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::ledger::chain::bank::Bank;
use crate::ledger::entries::encumbrances::{AccountEvent, Encumbrances};
use crate::ledger::entries::entry::{Action, Entry};
use crate::ledger::entries::extras::Extras;
use crate::types::{AccountId, Amount, Height, NodeId, Seq};

/// Maximum number of numbered names to try for an account.
const NAMES_MAX: usize = 1_000;

/// The local log in one copy of a store.
#[derive(Clone)]
pub(crate) struct SurvivingLog {
    pub(crate) node: NodeId,
    /// Height of the chain in that store.
    pub(crate) height: Height,
    /// Number of the node's last entry, settled or not.
    pub(crate) last: Seq,
    pub(crate) entries: Vec<Entry>,
    /// Details of the entries.
    pub(crate) extras: Extras,
}

impl SurvivingLog {
    /// Returns the entries after `watermark`, in groups that were approved together. Most groups have one entry.
    fn groups_after(&self, watermark: Seq) -> VecDeque<&[Entry]> {
        let mut rest = &self.entries[self.entries.partition_point(|entry| entry.seq <= watermark)..];
        let mut groups = VecDeque::new();
        while let Some(first) = rest.first() {
            let together = self.extras.details(first.seq).map_or(0, |details| details.together as usize);
            let (group, behind) = rest.split_at(together.clamp(1, rest.len()));
            groups.push_back(group);
            rest = behind;
        }
        groups
    }
}

/// Content of the new bank, and what is missing in it.
pub(crate) struct Restored {
    pub(crate) balances: BTreeMap<AccountId, Amount>,
    /// Unsettled entries of the old bank that could be applied, in the order of each log.
    pub(crate) applied: Vec<Entry>,
    /// Holds, debts and states of the old bank. The new one begins without them.
    pub(crate) encumbrances: Encumbrances,
    /// Unsettled entries that could not be applied, because an earlier entry is missing.
    pub(crate) unfit: Vec<Entry>,
    /// Nodes without a store among the sources.
    pub(crate) without_store: BTreeSet<NodeId>,
    /// Nodes whose stores are older than the longest chain, with their last known entry. They may have approved more
    /// after it.
    pub(crate) behind: BTreeMap<NodeId, Seq>,
    /// Accounts of nodes that had left, with their names in the new bank.
    pub(crate) renamed: BTreeMap<AccountId, AccountId>,
    /// Accounts of sites that are added to the new bank later, with the accounts that keep their balances until then.
    pub(crate) parked: BTreeMap<AccountId, AccountId>,
}

impl Restored {
    /// Returns the state of `bank`, plus those entries of each node's newest log that can be applied.
    pub(crate) fn new<'a>(bank: &Bank, logs: impl Iterator<Item = &'a SurvivingLog>) -> Self {
        let mut newest: BTreeMap<NodeId, &SurvivingLog> = BTreeMap::new();
        // The unsettled entries of a node were given up when it left the bank.
        for log in logs.filter(|log| bank.nodes().any(|node| node == log.node)) {
            if newest.get(&log.node).is_none_or(|known| (known.last, known.height) < (log.last, log.height)) {
                newest.insert(log.node, log);
            }
        }

        let behind = newest.values().filter(|log| log.height < bank.height());
        let mut restored = Self {
            balances: bank.balances().sorted().map(|(account, amount)| (account, *amount)).collect(),
            applied: Vec::new(),
            encumbrances: bank.marks().clone(),
            unfit: Vec::new(),
            without_store: bank.nodes().filter(|node| !newest.contains_key(node)).collect(),
            behind: behind.map(|log| (log.node, bank.watermark(log.node).max(log.last))).collect(),
            renamed: BTreeMap::new(),
            parked: BTreeMap::new(),
        };

        let unsettled = newest.values().map(|log| log.groups_after(bank.watermark(log.node)));
        restored.apply_logs(unsettled.collect());

        let event = |entry: &Entry| AccountEvent::of(&entry.operation, newest[&entry.origin].extras.details(entry.seq));
        for event in restored.applied.iter().filter_map(event) {
            restored.encumbrances.apply(event);
        }
        restored
    }

    /// Applies the groups of each log in their order. A group may wait for another log, which opens an account or
    /// sends money.
    fn apply_logs(&mut self, mut logs: Vec<VecDeque<&[Entry]>>) {
        let mut skipped = Vec::new();
        loop {
            let before = self.applied.len();
            for log in &mut logs {
                while log.front().is_some_and(|group| self.apply_group(group)) {
                    log.pop_front();
                }
            }
            if self.applied.len() == before {
                // No log can go on. Skip one group, so that those behind it get their turn.
                let Some(group) = logs.iter_mut().find_map(VecDeque::pop_front) else { break };
                skipped.push(group);
            }
        }

        // A skipped group may have waited for money that was behind a skipped group of another log.
        loop {
            let before = skipped.len();
            skipped.retain(|group| !self.apply_group(group));
            if skipped.len() == before {
                break;
            }
        }

        self.unfit = skipped.concat();
        self.applied.sort_by_key(|entry| (entry.origin, entry.seq));
    }

    /// Applies all entries of a group and returns true, or applies none (L6).
    fn apply_group(&mut self, group: &[Entry]) -> bool {
        let accounts = group.iter().flat_map(|entry| entry.operation.action.accounts());
        let mut trial = BTreeMap::new();
        trial.extend(accounts.filter_map(|account| self.balances.get_key_value(account)));
        let fits = group.iter().all(|entry| apply(&mut trial, entry.operation.action));
        if fits {
            self.balances.extend(trial);
            self.applied.extend(group);
        }
        fits
    }

    /// Returns how many approvals the balances include. Holds and states of accounts are not in the new bank.
    pub(crate) fn booked_count(&self) -> usize {
        let is_booked =
            |entry: &&Entry| matches!(entry.operation.action, Action::Open { .. } | Action::Transfer { .. });
        self.applied.iter().filter(is_booked).count()
    }

    /// Merges remote parts into their accounts, and moves the accounts of nodes that had left to the nodes that served
    /// them last.
    ///
    /// An account keeps its name if that is free there.
    pub(crate) fn rehome_accounts(&mut self, bank: &Bank, nodes: &BTreeSet<NodeId>) {
        // The new bank begins without remote parts. Each site gets its part again with the first payment there.
        let remote_parts: Vec<_> = self.balances.keys().filter(|account| account.is_remote_part()).copied().collect();
        for remote_part in remote_parts {
            let whole = self.balances.get(&remote_part.whole()).copied();
            if let Some(sum) = whole.and_then(|whole| whole.checked_add(self.balances[&remote_part])) {
                self.balances.remove(&remote_part);
                self.balances.insert(remote_part.whole(), sum);
            }
        }
        for account in self.accounts_outside(nodes) {
            let name = account.name();
            let gone = account.home();
            let names = [name.to_owned(), format!("{name:.15}.{gone}")];
            let new = self.move_account(account, bank.home_of(account), names, self.renamed.len());
            self.renamed.insert(account, new);
        }
    }

    /// Moves the accounts of all nodes that are not `founders` to the first founder.
    pub(crate) fn park_accounts(&mut self, founders: &BTreeSet<NodeId>) {
        let Some(keeper) = founders.first() else { return };
        for account in self.accounts_outside(founders) {
            let name = format!("{}.{}", account.name(), account.home());
            let new = self.move_account(account, *keeper, [name], self.parked.len());
            self.parked.insert(account, new);
        }
    }

    fn accounts_outside(&self, nodes: &BTreeSet<NodeId>) -> Vec<AccountId> {
        self.balances.keys().filter(|account| !nodes.contains(&account.home())).copied().collect()
    }

    /// Moves a balance to a new account at `home`, and returns that account. It has the first of `names` that is free
    /// and valid, or else a name with a number above `moved`.
    fn move_account(
        &mut self,
        account: AccountId,
        home: NodeId,
        names: impl IntoIterator<Item = String>,
        moved: usize,
    ) -> AccountId {
        // Long names are cut to make room for the suffix. They keep the word of their unit (U1).
        let stem = format!("{:.10}.{}", account.name(), account.home());
        // Two dots would make it the name of a remote part.
        let stem = stem.split('.').filter(|piece| !piece.is_empty()).collect::<Vec<_>>().join(".");
        let numbered = (moved + 1..).map(|number| format!("{stem}.{number}"));
        let is_free = |new: &AccountId| !new.is_remote_part() && !self.balances.contains_key(new);
        let names = names.into_iter().chain(numbered.take(NAMES_MAX));
        let new = names.filter_map(|name| AccountId::new(&name, home).ok()).find(is_free).unwrap_or(account);
        let balance = self.balances.remove(&account).unwrap_or_default();
        self.balances.insert(new, balance);
        new
    }
}

/// Applies an action to the balances. Returns false, and changes nothing, if that is impossible.
fn apply(balances: &mut BTreeMap<AccountId, Amount>, action: Action) -> bool {
    match action {
        Action::Open { account } => {
            let is_new = !balances.contains_key(&account);
            balances.entry(account).or_default();
            is_new
        }
        // The new bank begins without holds and account states.
        Action::Hold { .. } | Action::Set { .. } => true,
        Action::Transfer { from, to, amount } => {
            let debited = balances.get(&from).and_then(|balance| balance.checked_sub(amount));
            let credited = balances.get(&to).and_then(|balance| balance.checked_add(amount));
            let (Some(debited), Some(credited)) = (debited, credited) else { return false };
            if from == to {
                return false;
            }
            balances.extend([(from, debited), (to, credited)]);
            true
        }
    }
}
