//! The outcomes of recent ids, so that each request is executed once (R10). One client cannot make the memory forget
//! the ids of another.
//!
//! A *shelf* holds the outcomes of one account. Its *horizon* is the largest id that it has forgotten: unknown ids up
//! to the horizon are expired. A *place* is a position in a table of accounts. The *watermark* is the number (seq) of
//! the home's last settled entry.
//!
//! Approvals are durable as entries of the log and the chain. Refusals are not entries, so they are stored in numbered
//! *records*. A record is *live* while the memory relies on one of its refusals, and the store drops dead records from
//! the oldest on.

mod fullest;
mod others;
mod shelf;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};

use super::outcome::{Content, Lookup, Outcome, RefusedRequest};
use crate::ledger::chain::accounts::{Accounts, Place};
use crate::ledger::entries::details::Details;
use crate::ledger::entries::entry::{Action, Operation};
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::types::{AccountId, Seq, TransferId};
use fullest::{Fullest, ShelfId};
use shelf::{Existing, Forgotten, Shelf, ShelfCursor};

/// An account that exists, or `None` for all debit accounts that do not exist. These share one shelf and one horizon,
/// so that invented names fill no memory.
type Owner = Option<AccountId>;

/// The identity of a request: its id, and the account that it debits or opens.
type RequestKey = (TransferId, AccountId);

/// Number of shelves that one eviction compares. The half of them with the smallest ids forgets some.
const EVICTION_SAMPLE: usize = 8;

/// The outcomes that a home remembers, in one shelf for each account.
///
/// Half of the capacity is divided equally among the shelves. A full memory first forgets ids of a shelf that uses more
/// than a quarter of the capacity, then roughly the smallest ids of shelves that use more than their part.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Memory {
    capacity: usize,
    total: usize,
    shelves: Accounts<Shelf>,
    /// Outcomes of accounts that do not exist.
    shared: Shelf,
    /// The approved holds of all shelves, open or not.
    holds_by_id: BTreeSet<RequestKey>,
    /// The sizes of the shelves, to find those that must forget ids when the memory is full.
    fullest: IgnoredInEq<Fullest>,
    /// The stored records of refusals. The first key is the first live record.
    records: BTreeMap<u64, Refusals>,
    /// Number of refusals in all records.
    refused: usize,
    next_record: u64,
    /// Unknown ids up to this one may belong to a store that was lost (R16). They are expired for all accounts.
    floor: Option<TransferId>,
    /// Entries up to this one may have ended holds that the memory does not know. Version 0.3.0 did not store them.
    holds_unknown_up_to: Seq,
}

/// A stored record of refusals.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Refusals {
    /// Number of refusals for which the memory relies on this record.
    live: usize,
    /// All refusals that were ever in the record, in the order of their arrival, and whether their account existed
    /// then.
    all: IgnoredInEq<Vec<(bool, RequestKey)>>,
}

/// The position of a caller that reads all outcomes in several steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Walk {
    shelf: usize,
    cursor: ShelfCursor,
}

impl Memory {
    /// Creates an empty memory for about `capacity` ids.
    pub fn new(capacity: usize) -> Self {
        Self {
            capacity: capacity.max(16),
            total: 0,
            shelves: Accounts::new(),
            shared: Shelf::default(),
            holds_by_id: BTreeSet::new(),
            fullest: IgnoredInEq::default(),
            records: BTreeMap::new(),
            refused: 0,
            next_record: 1,
            floor: None,
            holds_unknown_up_to: Seq(0),
        }
    }

    /// Like [`Memory::new`], with the horizons of some accounts, and that of the accounts that do not exist.
    pub(crate) fn with_horizons(capacity: usize, horizons: &Accounts<TransferId>, shared: Option<TransferId>) -> Self {
        let shelf_above = |id: &TransferId| {
            let mut shelf = Shelf::default();
            shelf.raise_horizon(*id);
            shelf
        };
        let shared = shared.as_ref().map_or_default(shelf_above);
        Self { shelves: horizons.map(shelf_above), shared, ..Self::new(capacity) }
    }

    /// Returns the number of outcomes.
    pub fn len(&self) -> usize {
        self.total
    }

    /// Returns true if the memory is empty.
    pub fn is_empty(&self) -> bool {
        self.total == 0
    }

    fn shelf(&self, owner: Owner) -> Option<&Shelf> {
        match owner {
            Some(account) => self.shelves.get(&account),
            None => Some(&self.shared),
        }
    }

    /// Returns the position of a shelf. Creates the shelf if necessary.
    fn place(&mut self, owner: Owner) -> ShelfId {
        owner.map_or(ShelfId::Shared, |account| ShelfId::Own(self.shelf_of(account)))
    }

    fn shelf_at(&mut self, place: ShelfId) -> &mut Shelf {
        match place {
            ShelfId::Own(place) => self.shelves.at_mut(place),
            ShelfId::Shared => &mut self.shared,
        }
    }

    /// Returns the largest forgotten id of `owner`.
    pub fn horizon(&self, owner: Owner) -> Option<TransferId> {
        self.shelf(owner).and_then(Shelf::horizon)
    }

    /// Returns the number of the last remembered entry that opens, changes or debits an existing account.
    pub(in crate::ledger) fn last_approval(&self, account: AccountId) -> Option<Seq> {
        self.shelf(Some(account))?.last_approval()
    }

    /// Returns the last id of `owner` that is expired unless the memory has it.
    pub(in crate::ledger) fn expired_up_to(&self, owner: Owner) -> Option<TransferId> {
        self.horizon(owner).max(self.floor)
    }

    /// Returns the largest id that has an outcome or is expired, of all accounts.
    pub(in crate::ledger) fn greatest_id(&self) -> TransferId {
        let shelves = self.shelves.values_by_place().iter().map(Shelf::greatest);
        shelves.chain(self.floor).fold(self.shared.greatest(), Ord::max)
    }

    /// Makes all unknown ids up to `floor` expired, for all accounts.
    pub fn begin_above(&mut self, floor: Option<TransferId>) {
        self.floor = self.floor.max(floor);
    }

    /// Raises a horizon. A horizon never falls.
    pub fn raise_horizon(&mut self, owner: Owner, id: TransferId) {
        let place = self.place(owner);
        self.shelf_at(place).raise_horizon(id);
    }

    /// Returns the outcome of a request with this identity and content. `owner` is its account, or `None` if that does
    /// not exist.
    pub fn look_up(&self, existing: &Existing, owner: Owner, identity: RequestKey, content: Content) -> Lookup {
        self.look_up_at(existing, owner, None, identity, || Some(content))
    }

    /// Returns the outcome of an id, whatever it was used for.
    pub(in crate::ledger) fn look_up_id(&self, existing: &Existing, owner: Owner, identity: RequestKey) -> Lookup {
        self.look_up_at(existing, owner, None, identity, || None)
    }

    /// Returns the content and the outcome of an id that is remembered.
    pub(in crate::ledger) fn find(
        &self,
        existing: &Existing,
        owner: Owner,
        identity: RequestKey,
    ) -> Option<(Content, Outcome)> {
        let own = owner.and_then(|account| self.shelves.get(&account));
        own.into_iter().chain([&self.shared]).find_map(|shelf| shelf.get(&identity, existing))
    }

    /// Returns true if an id is larger than all that an account has used. It is new then, as nearly all ids are.
    #[inline]
    pub(in crate::ledger) fn is_beyond(&self, shelf: Place, id: TransferId) -> bool {
        self.shelves.at(shelf).is_beyond(id) && self.shared.is_beyond(id) && self.floor < Some(id)
    }

    /// Like [`Memory::look_up`], if the caller may know the position of the shelf from [`Memory::shelf_of`].
    ///
    /// `content` is only called if the id is known.
    pub(in crate::ledger) fn look_up_at(
        &self,
        existing: &Existing,
        owner: Owner,
        shelf: Option<Place>,
        identity: RequestKey,
        content: impl FnOnce() -> Option<Content>,
    ) -> Lookup {
        let own = match shelf {
            Some(place) => Some(self.shelves.at(place)),
            None => owner.and_then(|account| self.shelves.get(&account)),
        };

        let get = |shelf: &Shelf| shelf.get(&identity, existing);
        match own.and_then(get).or_else(|| get(&self.shared)) {
            Some((known, outcome))
                if outcome.fits_any_content()
                    || content().is_none_or(|content| self.fits(identity.1, known, &outcome, content)) =>
            {
                Lookup::Decided(outcome)
            }
            Some(_) => Lookup::Conflict,
            None => {
                let shelf = if owner.is_some() { own } else { Some(&self.shared) };
                let forgotten = |shelf: &Shelf| !shelf.is_beyond(identity.0) && shelf.horizon() >= Some(identity.0);
                let is_expired = self.floor >= Some(identity.0) || shelf.is_some_and(forgotten);
                if is_expired { Lookup::Expired } else { Lookup::New }
            }
        }
    }

    /// Returns true if a request is a retry of the known one, and not another request with the same id. For old entries
    /// whose hold was not stored, the hold of the request is ignored.
    fn fits(&self, payer: AccountId, known: Content, outcome: &Outcome, request: Content) -> bool {
        let lacks_hold = outcome.seq().is_some_and(|seq| seq <= self.holds_unknown_up_to);
        known.fits(payer, if lacks_hold { request.with_hold(None) } else { request })
    }

    /// Prefetches the data of these shelves that an approval needs.
    pub(in crate::ledger) fn prefetch(&self, shelves: impl Iterator<Item = Place> + Clone) {
        for place in shelves.clone() {
            self.shelves.at(place).prefetch();
            self.fullest.0.prefetch(place);
        }
        for place in shelves {
            self.shelves.at(place).prefetch_end();
        }
    }

    /// Returns the content and the outcome of a request out of an existing account.
    pub(in crate::ledger) fn find_own(&self, existing: &Existing, identity: RequestKey) -> Option<(Content, Outcome)> {
        let own = self.shelves.get(&identity.1).and_then(|shelf| shelf.get(&identity, existing));
        own.or_else(|| self.shared.get(&identity, existing))
    }

    /// Returns the outcomes of an id for accounts that do not exist.
    pub fn find_shared(&self, id: TransferId) -> impl Iterator<Item = (AccountId, Content, Outcome)> {
        let others =
            self.shared.others(Bound::Included((id, AccountId::FIRST))).take_while(move |((found, _), _)| *found == id);
        others.map(|((_, from), (content, outcome))| (*from, *content, outcome.clone()))
    }

    /// Returns the outcomes of an id for some of the accounts that exist. `accounts` are their positions, up to
    /// [`Memory::accounts_len`].
    pub fn find_among(
        &self,
        existing: &Existing,
        id: TransferId,
        accounts: Range<usize>,
    ) -> impl Iterator<Item = (AccountId, Content, Outcome)> {
        let shelves = accounts.map_while(|number| self.shelves.nth(number));
        let known = shelves.filter_map(move |(from, shelf)| Some((from, shelf.get(&(id, from), existing)?)));
        known.map(|(from, (content, outcome))| (from, content, outcome))
    }

    /// Returns the accounts that have approved a hold with this id, without a search of the shelves.
    pub(in crate::ledger) fn holders(&self, id: TransferId) -> impl Iterator<Item = AccountId> {
        let holds = self.holds_by_id.range((id, AccountId::FIRST)..).take_while(move |(found, _)| *found == id);
        holds.map(|(_, account)| *account)
    }

    /// Returns the number of existing accounts with a shelf.
    pub fn accounts_len(&self) -> usize {
        self.shelves.len()
    }

    /// Visits the approvals of existing accounts up to `seq`, each with the hold that it ended, in no order. None of
    /// them may be unsettled.
    ///
    /// Continues at `walk`, and reads about `rows` outcomes, but at least one. Returns true after the last one.
    pub fn walk_approvals(
        &self,
        existing: &Existing,
        walk: &mut Walk,
        seq: Seq,
        mut rows: usize,
        mut visit: impl FnMut(Seq, Operation, Option<TransferId>),
    ) -> bool {
        while let Some((account, shelf)) = self.shelves.nth(walk.shelf) {
            let visit = |seq, id, content: Content| {
                visit(seq, Operation { id, action: content.action(account) }, content.ended_hold());
            };
            // A step to the next shelf takes about as long as a row.
            if rows == 0 || !shelf.walk(account, existing, &mut walk.cursor, seq, &mut rows, visit) {
                return false;
            }
            rows = rows.saturating_sub(1);
            walk.shelf += 1;
        }
        true
    }

    /// Remembers an approval. Its account must exist; the opening of an account must be settled.
    pub fn approved(&mut self, existing: &Existing, operation: &Operation, seq: Seq) {
        let shelf = self.shelf_of(operation.account());
        self.approved_at(shelf, operation, existing.place(credit_account(operation)), seq);
    }

    /// Like [`Memory::approved`], if the caller knows the positions of the shelf and of the credit account.
    pub(in crate::ledger) fn approved_at(
        &mut self,
        shelf: Place,
        operation: &Operation,
        credited: Option<Place>,
        seq: Seq,
    ) {
        // Most ids ascend, so that there is no older outcome to replace.
        if let (Action::Transfer { amount, .. }, Some(to)) = (&operation.action, credited)
            && self.shared.is_beyond(operation.id)
            && self.shelves.at_mut(shelf).push(operation.id, seq, *amount, to)
        {
            self.fullest.0.record_growth(ShelfId::Own(shelf));
            self.total += 1;
            return;
        }
        let key = (operation.id, operation.account());
        self.insert(ShelfId::Own(shelf), key, Content::new(&operation.action, None), credited, Outcome::Approved(seq));
    }

    /// Remembers an approval for an account whose opening is not settled. The account has no shelf yet.
    pub fn opening_approved(&mut self, operation: &Operation, seq: Seq) {
        let key = (operation.id, operation.account());
        self.insert(ShelfId::Shared, key, Content::new(&operation.action, None), None, Outcome::Approved(seq));
    }

    /// Returns the position of the shelf of an existing account. Creates the shelf if necessary.
    pub(in crate::ledger) fn shelf_of(&mut self, account: AccountId) -> Place {
        self.shelves.place_or_push(&account, Shelf::default)
    }

    /// Prefetches what [`Memory::settled`] reads for up to [`LOOKUP_BATCH`](crate::ledger::prefetch::LOOKUP_BATCH)
    /// operations.
    pub(crate) fn prefetch_settled(&self, existing: &Existing, operations: &[Operation]) {
        let accounts = operations.iter().map(|operation| operation.action.accounts());
        let mut found = Vec::new();
        existing.find_all(accounts.clone().map(|[_, to]| [to, to]), &mut found);
        self.shelves.find_all(accounts.map(|[from, _]| [from, from]), &mut found);
        let shelves = found.iter().filter_map(|[shelf, _]| *shelf);
        self.prefetch(shelves.clone());
        for place in shelves {
            self.shelves.at(place).prefetch_front();
        }
    }

    /// Remembers the approval of a settled entry, unless its id is already forgotten.
    pub fn settled(&mut self, existing: &Existing, (operation, details): (&Operation, Option<&Details>), seq: Seq) {
        if operation.is_hold_expiry() {
            return;
        }
        let shelf = self.shelf_of(operation.account());
        if self.shelves.at(shelf).horizon() < Some(operation.id) {
            self.approved_at(shelf, operation, existing.place(credit_account(operation)), seq);
            if let Some(hold) = details.and_then(|details| details.from_hold) {
                self.approved_out_of(existing, operation, hold);
            }
        }
    }

    /// Adds the hold that an approved payment or release ended, if the approval is not forgotten.
    ///
    /// Nearly all approvals end no hold, so their rows have no room for one.
    pub fn approved_out_of(&mut self, existing: &Existing, operation: &Operation, hold: TransferId) {
        if operation.is_hold_expiry() {
            return;
        }
        let key = (operation.id, operation.account());
        // An account whose opening is not settled has no shelf yet.
        let shelf = self.place(existing.place(key.1).map(|_| key.1));
        if let Some((content, outcome)) = self.shelf_at(shelf).get(&key, existing) {
            self.insert(shelf, key, content.with_hold(Some(hold)), None, outcome);
        }
    }

    /// Returns the last entry whose hold may be unknown.
    pub(in crate::ledger) fn holds_unknown_up_to(&self) -> Seq {
        self.holds_unknown_up_to
    }

    /// Makes the holds of entries up to `seq` unknown.
    pub fn set_holds_unknown_up_to(&mut self, seq: Seq) {
        self.holds_unknown_up_to = seq;
    }

    /// Moves the outcomes of new accounts to shelves of their own.
    ///
    /// The shared shelf could forget them under its own horizon. The ids would then look new, because the horizon of
    /// the account is lower.
    pub fn give_shelves(&mut self, existing: &Existing, accounts: &BTreeSet<AccountId>) {
        let theirs = self.shared.others(Bound::Unbounded).filter(|((_, account), _)| accounts.contains(account));
        for (identity, (content, outcome)) in theirs.map(|(key, value)| (*key, value.clone())).collect::<Vec<_>>() {
            let place = self.place(Some(identity.1));
            self.insert(place, identity, content, existing.place(content.to()), outcome);
        }
    }

    /// Remembers a refusal as a part of the next record, which [`Memory::close_record`] numbers. `exists` is true if
    /// its account has a shelf.
    pub fn refused(&mut self, refusal: &RefusedRequest, exists: bool) {
        self.add_refusal_to_record(self.next_record, refusal, exists);
    }

    /// Closes the record of all refusals since the last call, and returns its number.
    pub fn close_record(&mut self) -> u64 {
        self.next_record += 1;
        self.next_record - 1
    }

    /// Loads a stored record of refusals.
    pub fn load_record(&mut self, number: u64, refusals: &[RefusedRequest], exists: impl Fn(AccountId) -> bool) {
        // A later record may repeat all refusals of this one. It is then dead, but still in the store until it is
        // trimmed.
        self.records.entry(number).or_default();
        for refusal in refusals {
            let account = refusal.action.account();
            let exists = exists(account);
            // An id can be forgotten although another refusal keeps its record in the store.
            if self.horizon(exists.then_some(account)) < Some(refusal.id) {
                self.add_refusal_to_record(number, refusal, exists);
            }
        }
        self.continue_records_at(number + 1);
    }

    /// Continues the numbers of records at `number` after a restart, even if no record is left.
    pub fn continue_records_at(&mut self, number: u64) {
        self.next_record = self.next_record.max(number);
    }

    fn add_refusal_to_record(&mut self, number: u64, refusal: &RefusedRequest, exists: bool) {
        let place = self.place(exists.then_some(refusal.action.account()));
        let outcome = Outcome::Refused(refusal.grounds.clone(), number);
        self.insert(place, (refusal.id, refusal.action.account()), refusal.content(), None, outcome);
    }

    fn insert(&mut self, place: ShelfId, key: RequestKey, content: Content, credited: Option<Place>, outcome: Outcome) {
        let exists = place != ShelfId::Shared;
        if exists && let Some((_, outcome)) = self.shared.remove_other(&key) {
            // The request was decided before its account existed. One copy is enough.
            self.total -= 1;
            self.forget_refusal(&outcome);
        }

        if content.makes_hold() && outcome.seq().is_some() {
            self.holds_by_id.insert(key);
        }

        let record = outcome.record();
        let shelf = self.shelf_at(place);
        match shelf.insert(key, content, credited, outcome) {
            None => {
                self.fullest.0.record_growth(place);
                self.total += 1;
            }
            // The older record no longer holds this refusal alive.
            Some(before) => self.forget_refusal(&before),
        }

        if let Some(record) = record {
            self.refused += 1;
            let record = self.records.entry(record).or_default();
            record.live += 1;
            record.all.0.push((exists, key));
        }
    }

    /// Removes a refusal from the counts of its record.
    fn forget_refusal(&mut self, outcome: &Outcome) {
        if let Some(record) = outcome.record().and_then(|number| self.records.get_mut(&number)) {
            record.live -= 1;
            self.refused -= 1;
        }
    }

    /// Forgets ids until the capacity is met. Keeps approvals above `watermark`, because they are in the local log.
    /// Returns the horizons that rose.
    pub fn trim(&mut self, watermark: Seq) -> BTreeMap<Owner, TransferId> {
        let mut raised = BTreeMap::new();
        if self.total <= self.capacity {
            return raised;
        }

        // Forget a little more than necessary, so that the next transfers need not trim again, but never so much that
        // clients notice the pause.
        let target = self.capacity - self.capacity / 1_024;
        let mut unevictable = Vec::new();
        while self.total > target {
            let candidates = self.eviction_candidates();
            if candidates.is_empty() {
                break;
            }
            for place in candidates {
                let size = self.shelf_at(place).len();
                // Some of its outcomes have moved to other shelves.
                if self.fullest.0.set_size(place, size) {
                    continue;
                }

                // Each horizon that rises is written to disk. Forget a quarter of one shelf rather than a little of
                // many.
                let count = size.div_ceil(4).min(self.total - target);
                if let Some(id) = self.forget(place, count, watermark) {
                    let shelf = self.shelf_at(place);
                    shelf.raise_horizon(id);
                    let left = shelf.len();
                    let horizon = shelf.horizon();
                    self.fullest.0.set_size(place, left);
                    raised.extend(horizon.map(|id| (place.place().map(|place| self.shelves.name_at(place)), id)));
                } else {
                    // All remaining ids are in the local log.
                    self.fullest.0.set_size(place, 0);
                    unevictable.push((place, size));
                }

                if self.total <= target {
                    break;
                }
            }
        }

        // These shelves were marked as empty only to keep the loop from choosing them again.
        for (place, size) in unevictable {
            self.fullest.0.set_size(place, size);
        }
        raised
    }

    /// Returns the shelves that forget next: one that uses more than a quarter of the capacity, or else those with the
    /// smallest ids among some that use more than their part.
    fn eviction_candidates(&mut self) -> Vec<ShelfId> {
        if let Some(fullest) =
            self.fullest.0.last().filter(|last| self.fullest.0.size(*last) as usize > self.capacity / 4)
        {
            return vec![fullest];
        }
        // A shelf forgets a quarter of its ids at once. Its part must remain.
        let quota = self.capacity / 2 / (self.shelves.len() + 1);
        let mut candidates = self.fullest.0.sample_above(quota + quota / 3, EVICTION_SAMPLE);
        for place in candidates.iter().filter_map(|shelf| shelf.place()) {
            self.shelves.at(place).prefetch();
        }
        for place in candidates.iter().filter_map(|shelf| shelf.place()) {
            self.shelves.at(place).prefetch_front();
        }
        candidates.sort_by_cached_key(|place| {
            let shelf = place.place().map_or(&self.shared, |place| self.shelves.at(place));
            shelf.eviction_bound((self.fullest.0.size(*place) as usize).div_ceil(4))
        });
        candidates.truncate(candidates.len().div_ceil(2));
        candidates
    }

    /// Forgets up to `count` of the smallest ids of a shelf. Returns the largest forgotten id.
    fn forget(&mut self, place: ShelfId, count: usize, watermark: Seq) -> Option<TransferId> {
        let Forgotten { count, last, others } = self.shelf_at(place).forget(count, watermark);
        self.total -= count;
        for (key, outcome) in &others {
            self.holds_by_id.remove(key);
            self.forget_refusal(outcome);
        }
        last
    }

    /// Drops the first records without live refusals. Returns the number of the first remaining record if it changed.
    pub fn drop_dead_records(&mut self) -> Option<u64> {
        let before = self.records.keys().next().copied()?;
        while self.records.first_key_value().is_some_and(|(_, record)| record.live == 0) {
            self.records.pop_first();
        }
        let first_live = self.records.keys().next().copied().unwrap_or(self.next_record);
        (first_live != before).then_some(first_live)
    }

    /// Returns the refusals of the oldest record, if a few of them keep many records in the store. Written again as a
    /// part of a new record, they release the old one.
    pub fn carry_over(&self) -> Vec<RefusedRequest> {
        let Some((number, oldest)) = self.records.first_key_value() else { return Vec::new() };
        if self.records.len() <= 64.max(2 * self.refused) {
            return Vec::new();
        }
        let refusal = |(exists, (id, from)): &(bool, RequestKey)| {
            let (content, outcome) = self.shelf(exists.then_some(*from))?.other(&(*id, *from))?;
            match outcome {
                Outcome::Refused(grounds, record) if record == number => {
                    let action = content.action(*from);
                    let from_hold = content.ended_hold();
                    Some(RefusedRequest { id: *id, action, from_hold, grounds: grounds.clone() })
                }
                _ => None,
            }
        };
        oldest.all.0.iter().filter_map(refusal).collect()
    }
}

/// Returns the credit account of an operation, or the account that it opens or changes.
fn credit_account(operation: &Operation) -> AccountId {
    let (_, to, _) = operation.triplet();
    to
}

#[cfg(test)]
mod tests;
