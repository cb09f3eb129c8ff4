//! The unsettled log of a home, and what its accounts can spend.
//!
//! A *place* is the position of an account in the table of balances. The *watermark* is the number (seq) of the home's
//! last settled entry. A *part* is the money of an account at one site, and a *move* (`rebalanced`) is a transfer
//! between two parts of one account.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::ledger::chain::accounts::Place;
use crate::ledger::chain::bank::Bank;
use crate::ledger::chain::compose::OwnLog;
use crate::ledger::entries::details::Details;
use crate::ledger::entries::entry::{AccountState, LogOffer, Operation};
use crate::ledger::entries::extras::Extras;
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::ledger::prefetch::prefetch;
use crate::types::{AccountId, Amount, Height, NodeId, Seq, UnitWord};

#[expect(clippy::disallowed_types, reason = "looked up, and never gone through")]
type Words = std::collections::HashSet<UnitWord, foldhash::fast::RandomState>;

/// The data that a home keeps for an account, besides its settled balance. `spendable` and `shelf` are only used for
/// accounts of this home.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct AccountInfo {
    pub(super) spendable: Amount,
    /// The position of the account's ids in the memory, since its first payment.
    pub(super) shelf: IgnoredInEq<Option<Place>>,
    /// True if this account has other parts.
    pub(super) is_shared: bool,
    /// The low bits of the next height, when this part was last compared with the others (S8).
    compared_before: IgnoredInEq<u16>,
    /// Whether the account is open, frozen or closed.
    state: AccountState,
    has_further_unit: bool,
    /// True if the account has an expiry date (an *end*), or has ever had one.
    has_end: bool,
    /// True if the account is not open, or has a further unit or an end. The fast path reads this one flag for all.
    needs_rules: bool,
}

impl AccountInfo {
    fn in_unit_of(self, account: AccountId, bank: &Bank) -> Self {
        let has_further_unit = bank.units().position_of(account) > 0;
        Self { has_further_unit, needs_rules: self.needs_rules || has_further_unit, ..self }
    }
}

/// The unsettled log. Its first entry follows the watermark of the settled state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Book {
    log: VecDeque<Operation>,
    /// The positions of the accounts of each transfer in the table of balances.
    places: IgnoredInEq<VecDeque<Option<[Place; 2]>>>,
    /// Times and details of the entries.
    extras: Extras,
    /// The accounts that the log opens, with their positions in `accounts`. A block can change these positions.
    opening: BTreeMap<AccountId, Place>,
    /// The name prefixes whose unit can no longer change (U1): those of the chain's accounts and units. The set can be
    /// large, because every account that is named by a UUID has a prefix of its own.
    final_words: IgnoredInEq<Words>,
    /// Transfers to parts of an account at other homes: seq, receiver and amount.
    rebalancings: VecDeque<(Seq, AccountId, Amount)>,
    /// The sum of these transfers by receiver.
    rebalanced: BTreeMap<AccountId, Amount>,
    /// One item for each account in the table of balances, at the same position, followed by the accounts that only the
    /// log has opened.
    accounts: Vec<AccountInfo>,
}

impl Book {
    /// Creates the book of node `me`, with an empty log.
    pub(super) fn new(me: NodeId, bank: &Bank) -> Self {
        let accounts = bank.balances().entries().map(|(account, settled)| match bank.home_of(account) == me {
            true => AccountInfo { spendable: *settled, ..AccountInfo::default() },
            false => AccountInfo::default(),
        });

        let mut book = Self {
            log: VecDeque::new(),
            places: IgnoredInEq::default(),
            extras: Extras::default(),
            opening: BTreeMap::new(),
            final_words: IgnoredInEq::default(),
            rebalancings: VecDeque::new(),
            rebalanced: BTreeMap::new(),
            accounts: accounts.collect(),
        };
        book.learn_units(bank, 0);
        book
    }

    pub(super) fn len(&self) -> usize {
        self.log.len()
    }

    pub(super) fn log(&self) -> impl ExactSizeIterator<Item = &Operation> + DoubleEndedIterator {
        self.log.iter()
    }

    pub(super) fn extras(&self) -> &Extras {
        &self.extras
    }

    /// Sets the times and details of the entries, after they were read from the store.
    pub(super) fn set_extras(&mut self, extras: Extras) {
        self.extras = extras;
    }

    pub(super) fn spendable(&self, at: Place) -> Amount {
        self.accounts[at.index()].spendable
    }

    pub(super) fn set_spendable(&mut self, at: Place, amount: Amount) {
        self.accounts[at.index()].spendable = amount;
    }

    /// Adds money that a block brought, or that a hold has released.
    pub(super) fn credit(&mut self, at: Place, amount: Amount) {
        let own = &mut self.accounts[at.index()].spendable;
        *own = own.checked_add(amount).expect("the genesis sum fits (R12)");
    }

    /// Reserves money: it stays on the account, and cannot be spent.
    pub(super) fn reserve(&mut self, at: Place, amount: Amount) {
        let own = &mut self.accounts[at.index()].spendable;
        *own = own.checked_sub(amount).expect("the caller has checked that the amount is spendable");
    }

    /// See [`AccountInfo::state`].
    pub(super) fn state(&self, at: Place) -> AccountState {
        self.accounts[at.index()].state
    }

    pub(super) fn set_state(&mut self, at: Place, state: AccountState) {
        let info = &mut self.accounts[at.index()];
        info.state = state;
        info.needs_rules = info.has_further_unit || info.has_end || !state.is_open();
    }

    pub(super) fn mark_end(&mut self, at: Place) {
        let info = &mut self.accounts[at.index()];
        info.has_end = true;
        info.needs_rules = true;
    }

    /// Gives a remote part the state and the end of its account.
    pub(super) fn copy_rules(&mut self, whole: Place, part: Place) {
        self.accounts[part.index()].has_end |= self.accounts[whole.index()].has_end;
        self.set_state(part, self.state(whole));
    }

    /// Returns true if the account is open, has no end, and counts in the bank's own unit.
    pub(super) fn is_plain(&self, at: Place) -> bool {
        !self.accounts[at.index()].needs_rules
    }

    /// See [`AccountInfo::is_shared`].
    pub(super) fn is_shared(&self, at: Place) -> bool {
        self.accounts[at.index()].is_shared
    }

    pub(super) fn mark_shared(&mut self, at: Place) {
        self.accounts[at.index()].is_shared = true;
    }

    /// Records that a part is compared with the others. Returns false if it already was at this height.
    ///
    /// Two bytes fit into the padding of an account's data, and a wrong match only delays the comparison by a block.
    pub(super) fn begin_comparison(&mut self, at: Place, height: Height) -> bool {
        let [low, high, ..] = height.next().0.to_le_bytes();
        let mark = u16::from_le_bytes([low, high]);
        std::mem::replace(&mut self.accounts[at.index()].compared_before.0, mark) != mark
    }

    /// Records that the entry `seq` moves money to a part at another site.
    pub(super) fn record_rebalancing(&mut self, seq: Seq, to: AccountId, amount: Amount) {
        self.rebalancings.push_back((seq, to, amount));
        let rebalanced = self.rebalanced.entry(to).or_default();
        *rebalanced = rebalanced.checked_add(amount).expect("the genesis sum fits (R12)");
    }

    /// Returns how much the log moves to this part, which has another home.
    pub(super) fn rebalanced(&self, to: AccountId) -> Amount {
        self.rebalanced.get(&to).copied().unwrap_or_default()
    }

    /// See [`AccountInfo::shelf`].
    pub(super) fn shelf(&self, at: Place) -> Option<Place> {
        self.accounts[at.index()].shelf.0
    }

    pub(super) fn prefetch(&self, at: Place) {
        prefetch(&self.accounts[at.index()]);
    }

    /// Appends a transfer between the accounts at these positions, and returns the payer's data. Returns `None`, and
    /// changes nothing, if the payer has insufficient funds. With `is_home_of_both`, the payee can spend the money at
    /// once.
    pub(super) fn append_transfer(
        &mut self,
        operation: &Operation,
        [from, to]: [Place; 2],
        amount: Amount,
        is_home_of_both: bool,
    ) -> Option<&mut AccountInfo> {
        let left = self.accounts[from.index()].spendable.checked_sub(amount)?;
        if is_home_of_both {
            let credited = &mut self.accounts[to.index()].spendable;
            *credited = credited.checked_add(amount)?;
        }

        self.places.0.push_back(Some([from, to]));
        self.log.push_back(*operation);
        let own = &mut self.accounts[from.index()];
        own.spendable = left;
        Some(own)
    }

    /// Appends the opening of an account.
    pub(super) fn append_opening(&mut self, operation: &Operation, account: AccountId, bank: &Bank) {
        self.opening.insert(account, Place::new(self.accounts.len()));
        self.accounts.push(AccountInfo::default().in_unit_of(account, bank));
        self.append_other(operation);
    }

    /// Appends an entry that moves nothing.
    pub(super) fn append_other(&mut self, operation: &Operation) {
        self.places.0.push_back(None);
        self.log.push_back(*operation);
    }

    pub(super) fn is_opening(&self, account: AccountId) -> bool {
        self.opening.contains_key(&account)
    }

    pub(super) fn openings(&self) -> impl Iterator<Item = AccountId> {
        self.opening.keys().copied()
    }

    pub(super) fn has_openings(&self) -> bool {
        !self.opening.is_empty()
    }

    /// Returns the position of an account that the log opens, if no block can change its unit (A3).
    pub(super) fn new_place(&self, account: AccountId) -> Option<Place> {
        let place = *self.opening.get(&account)?;
        let has_final_unit = UnitWord::of(account).is_none_or(|word| self.final_words.0.contains(&word));
        has_final_unit.then_some(place)
    }

    /// Adds the accounts and units that the bank has got since the last call. Accounts that the log has opened keep
    /// their data, at their positions in the table of balances or after it.
    pub(super) fn add_accounts(&mut self, bank: &Bank) {
        // The grown table of balances needs the positions that the log's new accounts have had, so set these aside.
        let known = self.accounts.len() - self.opening.len();
        let mut opened = self.accounts.split_off(known);
        self.accounts.resize(bank.balances().len(), AccountInfo::default());

        // An account whose opening is settled moves to its position in the table. The others go to the end again.
        self.opening.retain(|account, place| {
            let info = std::mem::take(&mut opened[place.index() - known]).in_unit_of(*account, bank);
            if let Some(settled) = bank.balances().place(*account) {
                self.accounts[settled.index()] = info;
                return false;
            }
            *place = Place::new(self.accounts.len());
            self.accounts.push(info);
            true
        });

        self.learn_units(bank, known);
    }

    /// Records the units of the bank's accounts from this position on. No account ever changes its unit (U1).
    fn learn_units(&mut self, bank: &Bank, first: usize) {
        for index in first..bank.balances().len() {
            let account = bank.balances().name_at(Place::new(index));
            self.accounts[index] = std::mem::take(&mut self.accounts[index]).in_unit_of(account, bank);
            self.final_words.0.extend(UnitWord::of(account));
        }
        self.final_words.0.extend(bank.units().further().iter().map(|further| further.word));
    }

    /// Adds the time and the details of the last entry.
    pub(super) fn append_extras(&mut self, seq: Seq, wall_ms: u64, details: Option<Arc<Details>>) {
        self.extras.push(self.log.len() - 1, 1, wall_ms);
        if let Some(details) = details {
            self.extras.put_shared(seq, details);
        }
    }

    /// Returns the first seq at which a block differs from this log, which begins with `first`.
    pub(super) fn first_difference(&self, first: Seq, operations: &[Operation], extras: &Extras) -> Option<Seq> {
        let other = (0..operations.len()).find(|index| self.log.get(*index) != Some(&operations[*index]));
        let other = other.or_else(|| (self.extras.of(first, 0..operations.len()) != *extras).then_some(0));
        other.map(|index| first.plus(index as u64))
    }

    /// Removes the first `count` entries, which a block has settled. `first` is the seq after them.
    pub(super) fn remove_settled(&mut self, count: usize, first: Seq) {
        self.log.drain(..count);
        self.places.0.drain(..count);
        self.extras.drop_front(count, first);

        // Settled moves now count in the receivers' balances, and are no longer in transit.
        let settled = self.rebalancings.partition_point(|(seq, ..)| *seq < first);
        for (_, to, amount) in self.rebalancings.drain(..settled) {
            let left = self
                .rebalanced
                .get(&to)
                .and_then(|rebalanced| rebalanced.checked_sub(amount))
                .filter(|left| *left > Amount::ZERO);
            match left {
                Some(left) => drop(self.rebalanced.insert(to, left)),
                None => drop(self.rebalanced.remove(&to)),
            }
        }
    }

    /// Returns the part of the log that fits into one PROMISE.
    pub(super) fn offer(&self, first: Seq, room: usize) -> LogOffer {
        let count = self.extras.within(first, self.log.len(), room);
        LogOffer {
            first,
            operations: self.log.range(..count).copied().collect(),
            truncated: count < self.log.len(),
            extras: self.extras.of(first, 0..count),
        }
    }

    /// Returns the whole log, for a block that this home composes.
    pub(super) fn whole_log(&mut self, origin: NodeId) -> (&[Operation], OwnLog<'_>) {
        (self.log.make_contiguous(), OwnLog { origin, places: &self.places.0, extras: &self.extras })
    }
}
