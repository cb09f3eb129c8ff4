//! Finds out how `paxbank run` goes on with lines whose ids their home has forgotten (R10).
//!
//! A home remembers only its latest ids, and answers an older one with "expired".
//! An expired id is never executed again, but may have been executed before: for an earlier process with the same run
//! id, or for a request of this process whose answer was lost. A line gets its next id only when all of this is true:
//!
//! 1. The home has answered that the id has expired. All smaller ids of that account have expired with it.
//! 2. Settlements that began after that answer are complete at the home, and have decided all requests that waited
//!    there with such an id.
//! 3. The chain and the log of the home, read after that, have no entry for the line under any id.
//!
//! Each line has a fixed sequence of growing ids. A *step* is a position in it, and a line is first sent at step 0. Ids
//! contain a time, which grows by a second with each step. So a home accepts no step that is far ahead of its clock.
//!
//! The next id is the smallest of the line's sequence that has not expired. Expired ids never become valid again, so a
//! later process finds the same id, or finds that it has expired too. Therefore no two ids of a line are ever executed,
//! even if requests are still in transit.
//!
//! Each line is an *order*, except that all lines of a group are one order. They share a step, and a home executes no
//! group that has an expired id, so two groups of one run are never both executed.
//!
//! A *triplet* is a payer, a payee and an amount. A line that lists several accounts has one for each.
//! `line.triplets()` returns all, and `line.triplet` is the first.
//!
//! A *probe* asks whether an id has expired, without moving money: it is a payment to an account that cannot exist.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::sync::Mutex;

use super::end::Reply;
use super::ids::{Ids, LineKey};
use super::lines::TransferLine;
use super::past::{EarlierPayments, SearchError};
use crate::client::{CheckedLeg, Client, ClientError, Outcome, Transfer, Unknown, Why};
use crate::ledger::{Approval, Found, Wait, funds_requests_max};
use crate::types::{AccountId, Amount, Height, NodeId, TransferId};
use crate::wire::wall_clock_ms;

/// Maximum number of accounts in `ForgottenPayments::expired`. Beyond it, the map is cleared and learned again.
const ACCOUNTS_MAX: usize = 100_000;

/// Accounts that cannot pay now, because their ids have expired beyond the clock of their home.
pub(super) type AccountsWithoutValidId = BTreeSet<AccountId>;

/// Bounds of the binary search for the last expired step of an account.
struct StepRange {
    /// The last step that is known to have expired.
    expired: u64,
    /// The first later step that counts as valid.
    valid: u64,
}

impl StepRange {
    fn middle(&self) -> u64 {
        self.expired.midpoint(self.valid)
    }
}

/// The expired ids of a run, and the lines that were paid before their ids expired.
pub(super) struct ForgottenPayments {
    client: Client,
    ids: Ids,
    within: Duration,
    past: EarlierPayments,
    /// Greatest id of each account that is known to have expired before `past` was read.
    expired: RefCell<BTreeMap<AccountId, TransferId>>,
    /// Greatest expired id of each account that calls of `learn` have queued for the next search.
    queued: RefCell<BTreeMap<AccountId, TransferId>>,
    /// For each home that was searched, the sites that its last settlement has not reached.
    not_heard: RefCell<BTreeMap<NodeId, BTreeSet<NodeId>>>,
    /// The homes that `read_entries_once` has searched.
    read_homes: RefCell<BTreeSet<NodeId>>,
    /// Held by the call of `learn` that asks the homes for all waiting calls. Reading what is known needs no lock.
    learning: Mutex<()>,
    /// True if a line with a reference has turned out to be paid without it, so that a new run would pay it again.
    pub(super) has_unprotected_line: Cell<bool>,
}

/// The next action for an order.
pub(super) enum Next {
    /// Send the lines with their ids of this step.
    Ask(u64),
    /// Pay nothing. Each line that has entries comes with their id, and is approved or conflicts with them.
    Paid(Vec<Option<(TransferId, Reply)>>),
}

impl ForgottenPayments {
    /// Returns the state of a run that has no entries in the blocks up to `before`.
    pub(super) fn new(client: &Client, ids: Ids, within: Duration, before: Height) -> Self {
        let client = client.clone();
        let past = EarlierPayments::new(ids, before);
        Self {
            client,
            ids,
            within,
            past,
            expired: RefCell::default(),
            queued: RefCell::default(),
            not_heard: RefCell::default(),
            read_homes: RefCell::default(),
            learning: Mutex::default(),
            has_unprotected_line: Cell::default(),
        }
    }

    /// Returns the answers to an order that has entries, or else its first step that is not known to have expired.
    pub(super) fn next(&self, order: &[TransferLine]) -> Result<Next, SearchError> {
        let step = order.iter().map(|line| self.first_valid_step(line)).max().unwrap_or_default();
        // The fast path: no id of the order is known to have expired, so the home itself recognizes a repetition.
        if step == 0 {
            return Ok(Next::Ask(step));
        }

        let answers: Vec<_> = order.iter().map(|line| self.answer_from_entries(line)).collect::<Result<_, _>>()?;
        Ok(if answers.iter().any(Option::is_some) { Next::Paid(answers) } else { Next::Ask(step) })
    }

    fn first_valid_step(&self, line: &TransferLine) -> u64 {
        // A home executes no payment whose id has expired for one of its payers.
        let parts = line.triplets().map(|triplet| triplet.from).chain(parts_at_homes(line));
        let expired = parts.filter_map(|part| self.expired.borrow().get(&part).copied()).max();
        expired.map_or(0, |expired| self.ids.step_above(line.key, expired))
    }

    fn answer_from_entries(&self, line: &TransferLine) -> Result<Option<(TransferId, Reply)>, SearchError> {
        let entries = self.past.find(line.key)?;
        let Some(id) = entries.first().map(|entry| entry.id) else { return Ok(None) };

        // A line that was paid without a reference matches with any, because early releases ignored that column.
        let mut leg = line.leg(id);
        if entries[0].details.as_ref().is_none_or(|details| details.reference.is_none())
            && leg.details.reference.take().is_some()
        {
            self.has_unprotected_line.set(true);
        }

        let has_heard_payee = !self.not_heard.borrow().values().any(|sites| sites.contains(&line.triplet.to.home()));
        Ok(Some((id, self.client.answer_to_row(&leg, entries, has_heard_payee))))
    }

    /// Reads the entries that a home has made for earlier processes, unless the home was searched before.
    pub(super) async fn read_entries_once(&self, home: NodeId) -> Result<(), SearchError> {
        if self.read_homes.borrow().contains(&home) {
            return Ok(());
        }
        self.await_decisions(home).await?;
        self.past.read_new_entries(&self.client, home, self.within).await?;
        self.read_homes.borrow_mut().insert(home);
        Ok(())
    }

    /// Returns the entries of a line, as far as they were read.
    pub(super) fn entries_of(&self, line: LineKey) -> Result<Vec<Found>, SearchError> {
        self.past.find(line)
    }

    /// Records the approval of a line, which needs no search from now on.
    pub(super) fn record_approval(&self, approval: Approval) {
        self.past.record_approval(approval);
    }

    /// Like [`Self::learn`], for the [`deciding_parts`] and the ids of lines. If a line has several payers, it first
    /// finds out for which of them the id has expired, with a probe for each.
    pub(super) async fn learn_of_lines(
        &self,
        lines: impl Iterator<Item = (&[AccountId], TransferId)>,
    ) -> Result<AccountsWithoutValidId, SearchError> {
        let mut expired = Vec::new();
        let mut probes = Vec::new();
        for (payers, id) in lines {
            match payers.iter().all(|payer| *payer == payers[0]) {
                true => expired.push((payers[0], id)),
                false => probes.extend(payers.iter().map(|payer| (*payer, id))),
            }
        }
        expired.extend(self.probe(probes).await?);
        self.learn(expired.into_iter()).await
    }

    /// Returns those of these ids that have expired for their payers. The others are used up, and pay nothing new.
    pub(super) async fn probe(
        &self,
        ids: Vec<(AccountId, TransferId)>,
    ) -> Result<Vec<(AccountId, TransferId)>, SearchError> {
        if ids.is_empty() {
            return Ok(ids);
        }

        let unknown_payee = self.unknown_payee().await?;
        let probes: Vec<_> = ids.iter().map(|(from, id)| Transfer(*id, *from, unknown_payee, Amount::new(1))).collect();
        let replies = self.client.submit_transfers(&probes, Wait::Local, self.within).await;

        let mut expired = Vec::new();
        for ((payer, id), reply) in ids.into_iter().zip(replies) {
            match reply {
                Ok(Outcome::Unknown(Unknown { why: Why::Expired, .. })) => expired.push((payer, id)),
                Ok(Outcome::Refused(_)) | Err(ClientError::Conflict(_)) => {}
                other => return Err(format!("{payer} cannot be looked up: {other:?}").into()),
            }
        }
        Ok(expired)
    }

    /// Finds out how to go on after homes have answered that these ids have expired. [`Self::next`] then returns the
    /// next action.
    ///
    /// Returns the accounts whose lines cannot go on. The set is normally empty.
    pub(super) async fn learn(
        &self,
        ids: impl Iterator<Item = (AccountId, TransferId)>,
    ) -> Result<AccountsWithoutValidId, SearchError> {
        // Queue the ids of this call, so that the call that gets the lock next searches for them, too. Each search
        // settles the logs and reads the log of a home, so thousands of lines in progress have to share one.
        let mut own_ids = BTreeMap::new();
        for (account, id) in ids {
            raise(&mut own_ids, account, id);
        }
        for (account, id) in &own_ids {
            raise(&mut self.queued.borrow_mut(), *account, *id);
        }
        let _guard = self.learning.lock().await;

        // Another call may have done the work while this one waited for the lock.
        own_ids.retain(|account, id| self.expired.borrow().get(account).is_none_or(|greatest| greatest < &*id));
        if own_ids.is_empty() {
            return Ok(BTreeSet::new());
        }

        // This call now works for all that wait. It establishes the three conditions at the top of this file.
        let mut all_ids = self.queued.take();
        for (account, id) in own_ids {
            raise(&mut all_ids, account, id);
        }
        let homes: BTreeSet<NodeId> = all_ids.keys().map(AccountId::home).collect();
        let without_valid_id = self.raise_to_last_expired(&mut all_ids).await?;
        for home in homes {
            self.await_decisions(home).await?;
            self.past.read_new_entries(&self.client, home, self.within).await?;
        }

        // Accounts without a valid id are not recorded, so that other calls search again and get the same answer.
        all_ids.retain(|account, _| !without_valid_id.contains(account));
        let mut expired = self.expired.borrow_mut();
        if expired.len() + all_ids.len() > ACCOUNTS_MAX {
            expired.clear();
        }
        for (account, id) in all_ids {
            raise(&mut expired, account, id);
        }
        Ok(without_valid_id)
    }

    /// Settles until a home has decided the lines that wait there.
    async fn await_decisions(&self, home: NodeId) -> Result<(), SearchError> {
        // A home with a full log keeps requests pending that it could approve, until the next settlement makes room.
        let mut settlements = 2;
        // A line of an earlier process may also need a new part, and then ask other sites for money several times (S7).
        // The lines of this process need no such wait, because they keep their ids until their home answers.
        if !self.not_heard.borrow().contains_key(&home) {
            settlements += 1 + funds_requests_max(self.client.nodes(self.within).await?.len());
        }

        let mut not_heard = BTreeSet::new();
        for _ in 0..settlements {
            (_, not_heard) = self.client.settle(Some(home), self.within).await?.told;
        }
        self.not_heard.borrow_mut().insert(home, not_heard);
        Ok(())
    }

    /// Raises the id of each account in `expired` to its last expired step, if more than step 0 has expired. There may
    /// be years of steps, so this is a binary search with probes. The home refuses a probe, or answers that its id has
    /// expired.
    ///
    /// Returns the accounts for which there is no valid id.
    async fn raise_to_last_expired(
        &self,
        expired: &mut BTreeMap<AccountId, TransferId>,
    ) -> Result<AccountsWithoutValidId, SearchError> {
        let mut without_valid_id = BTreeSet::new();
        if expired.values().all(|id| self.ids.step_of(*id) == 0) {
            return Ok(without_valid_id);
        }

        let mut clocks = BTreeMap::new();
        for home in expired.keys().map(AccountId::home).collect::<BTreeSet<_>>() {
            clocks.insert(home, self.client.clock_for_ids(home).await);
        }
        let now_ms = |home: NodeId| clocks.get(&home).copied().flatten().unwrap_or_else(wall_clock_ms);

        let mut ranges = BTreeMap::new();
        for (account, id) in &*expired {
            let expired_step = self.ids.step_of(*id);
            let now_ms = now_ms(account.home());
            let current_step = self.ids.step_at(now_ms);
            // A home also accepts some steps that are ahead of its clock.
            let last_accepted_step = self.ids.last_step_at(now_ms);
            if expired_step >= last_accepted_step {
                without_valid_id.insert(*account);
            } else if expired_step > 0 {
                ranges.insert(*account, StepRange { expired: expired_step, valid: expired_step.max(current_step) + 1 });
            }
        }

        loop {
            ranges.retain(|_, range| range.valid - range.expired > 1);
            if ranges.is_empty() {
                return Ok(without_valid_id);
            }

            let probes = ranges.iter().map(|(account, range)| (*account, self.ids.last_of(range.middle())));
            let found = BTreeMap::from_iter(self.probe(probes.collect()).await?);
            for (account, range) in &mut ranges {
                match found.get(account) {
                    Some(id) => {
                        range.expired = range.middle();
                        raise(expired, *account, *id);
                    }
                    None => range.valid = range.middle(),
                }
            }
        }
    }

    /// Returns an account that this bank never has, at a node that does not belong to it.
    async fn unknown_payee(&self) -> Result<AccountId, SearchError> {
        let nodes = self.client.nodes(self.within).await?;
        // `-`, `--` and so on are valid names of nodes. Take the first that the bank does not use.
        let name =
            (1..=16).map(|length| "-".repeat(length)).find(|name| nodes.keys().all(|node| node.as_str() != name));
        Ok(format!("nobody@{}", name.unwrap_or_default()).parse()?)
    }
}

/// Returns the payers of a line at the site that has sent this reply. Only that site knows which ids have expired.
pub(super) fn deciding_parts(line: &TransferLine, reply: &Reply) -> Vec<AccountId> {
    let at_home = reply.as_ref().ok().and_then(|receipt| receipt.payer).filter(|payer| !payer.is_remote_part());
    match movable_leg(line).zip(at_home) {
        Some((leg, payer)) => leg.at_site_of(payer).payers().collect(),
        None => line.triplets().map(|triplet| triplet.from).collect(),
    }
}

/// Returns the payers of a line at all homes that may decide it in place of the site that it names.
fn parts_at_homes(line: &TransferLine) -> Vec<AccountId> {
    let Some(leg) = movable_leg(line) else { return Vec::new() };
    let at_homes: Vec<_> = leg.payers().map(|payer| leg.at_site_of(payer.whole())).collect();
    at_homes.iter().flat_map(CheckedLeg::payers).collect()
}

/// Returns the leg of a line, without an id, if the line names a site and a home may decide it instead (S10).
fn movable_leg(line: &TransferLine) -> Option<CheckedLeg> {
    let names_site = line.triplets().any(|triplet| triplet.from.is_remote_part());
    names_site.then(|| line.leg(0.into())).filter(CheckedLeg::is_order_at_site)
}

/// Records `id` for `account`, unless the map has a greater one.
fn raise(expired: &mut BTreeMap<AccountId, TransferId>, account: AccountId, id: TransferId) {
    let greatest = expired.entry(account).or_insert(id);
    *greatest = id.max(*greatest);
}
