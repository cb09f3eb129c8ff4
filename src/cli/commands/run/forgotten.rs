//! Finds out how `paxbank run` goes on with lines whose ids their home has forgotten (R10).
//!
//! A home remembers only its latest ids, and answers an older one with "expired".
//! An expired id is never executed again, but may have been executed before: for an earlier process with the same run
//! id, or for a request of this process whose answer was lost. A line gets its next id only after these steps:
//!
//! 1. The home has answered that the id has expired. All smaller ids of that account have expired with it.
//! 2. A settlement that began after that answer is complete at the home. All requests that waited there with such an id
//!    are decided.
//! 3. The chain and the log of the home, read after that, have no entry for the line under any id.
//!
//! Each line has a fixed sequence of growing ids. A *step* is a position in it, and a line is first sent at step 0.
//! The next id is the smallest of the line's sequence that has not expired. Expired ids never become valid again, so a
//! later process finds the same id, or finds that it has expired too. Therefore no two ids of a line are ever executed,
//! even if requests are still in transit.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::sync::Mutex;

use super::ids::Ids;
use super::lines::TransferLine;
use super::paid::PaidLine;
use super::past::{EarlierPayments, SearchError};
use crate::client::{Client, ClientError, Outcome, Transfer, Unknown, Why};
use crate::ledger::{Approval, Wait};
use crate::types::{AccountId, Amount, Height, NodeId, TransferId};
use crate::wire::wall_clock_ms;

/// Maximum number of accounts in `ForgottenPayments::expired`. Beyond it, the map is cleared and learned again.
const ACCOUNTS_MAX: usize = 100_000;

/// The expired ids of a run, and the lines that were paid before their ids expired.
pub(super) struct ForgottenPayments {
    client: Client,
    ids: Ids,
    within: Duration,
    past: EarlierPayments,
    /// Greatest id of each account that is known to have expired before `past` was read.
    expired: RefCell<BTreeMap<AccountId, TransferId>>,
    /// Greatest expired id of each account for which a call of `learn` waits.
    waiting: RefCell<BTreeMap<AccountId, TransferId>>,
    /// Held by the call of `learn` that asks the homes for all waiting calls. Reading what is known needs no lock.
    learning: Mutex<()>,
}

/// Next step for a line.
pub(super) enum Next {
    /// Send the line with this id.
    Ask(TransferId),
    /// Do nothing: the line was paid with this id.
    Paid(TransferId, Approval),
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
            waiting: RefCell::default(),
            learning: Mutex::default(),
        }
    }

    /// Returns the id with which a line is sent first.
    pub(super) fn first_id(&self, line: &TransferLine) -> TransferId {
        self.ids.id(line.key, 0)
    }

    /// Returns the approval of a line that was already paid, or else its first id that is not known to have expired.
    pub(super) fn next(&self, line: &TransferLine) -> Result<Next, SearchError> {
        // A home executes no payment whose id has expired for one of its payers.
        let expired = line.triplets().filter_map(|triplet| self.expired.borrow().get(&triplet.from).copied()).max();
        let step = expired.map_or(0, |expired| self.ids.step_above(line.key, expired));
        self.at(step, line)
    }

    /// Returns the next step of lines that are paid together. They share one step: the smallest at which none of their
    /// ids has expired. A home executes no group that has an expired id, so two groups of one run are never both
    /// executed.
    pub(super) fn next_together(&self, lines: &[TransferLine]) -> Result<Vec<Next>, SearchError> {
        let expired = self.expired.borrow();
        let step =
            |line: &TransferLine| expired.get(&line.triplet.from).map_or(0, |id| self.ids.step_above(line.key, *id));
        let step = lines.iter().map(step).max().unwrap_or_default();
        lines.iter().map(|line| self.at(step, line)).collect()
    }

    /// Returns the approval of a line that was already paid, or else the id of the line at this step.
    fn at(&self, step: u64, line: &TransferLine) -> Result<Next, SearchError> {
        if step > 0
            && let Some(PaidLine { id, seq, height }) = self.past.find(line.key)?
        {
            let height = Some(height).filter(|height| *height > Height(0));
            return Ok(Next::Paid(id, Approval { origin: line.triplet.from.home(), seq, height }));
        }
        Ok(Next::Ask(self.ids.id(line.key, step)))
    }

    /// Records the approval of a line, which needs no search from now on.
    pub(super) fn record_approval(&self, approval: Approval) {
        self.past.record_approval(approval);
    }

    /// Like [`Self::learn`], for the ids of lines. If a line has several payers, it first finds out for which of them
    /// the id has expired, with payments that cannot succeed (see [`Self::search`]).
    pub(super) async fn learn_of_lines(
        &self,
        lines: impl Iterator<Item = (&TransferLine, TransferId)>,
    ) -> Result<BTreeSet<AccountId>, SearchError> {
        let mut expired = Vec::new();
        let mut probes = Vec::new();
        for (line, id) in lines {
            match line.triplets().all(|triplet| triplet.from == line.triplet.from) {
                true => expired.push((line.triplet.from, id)),
                false => probes.extend(line.triplets().map(|triplet| (triplet.from, id))),
            }
        }
        if !probes.is_empty() {
            let unknown_payee = self.unknown_payee().await?;
            let transfers: Vec<_> =
                probes.iter().map(|(from, id)| Transfer(*id, *from, unknown_payee, Amount::new(1))).collect();
            let replies = self.client.transfers(&transfers, Wait::Local, self.within).await;
            for (probe, reply) in probes.into_iter().zip(replies) {
                match reply {
                    Ok(Outcome::Unknown(Unknown { why: Why::Expired, .. })) => expired.push(probe),
                    Ok(Outcome::Refused(_)) | Err(ClientError::Conflict(_)) => {}
                    other => return Err(format!("{} cannot be asked about: {other:?}", probe.0).into()),
                }
            }
        }
        self.learn(expired.into_iter()).await
    }

    /// Finds out how to go on after homes have answered that these ids have expired. [`Self::next`] then returns the
    /// next step.
    ///
    /// Returns the accounts for which there is no valid id, because their ids have expired beyond the clock of their
    /// home.
    pub(super) async fn learn(
        &self,
        ids: impl Iterator<Item = (AccountId, TransferId)>,
    ) -> Result<BTreeSet<AccountId>, SearchError> {
        let mut asked = BTreeMap::new();
        ids.for_each(|(account, id)| raise(&mut asked, account, id));
        asked.iter().for_each(|(account, id)| raise(&mut self.waiting.borrow_mut(), *account, *id));
        let _guard = self.learning.lock().await;
        // Each search settles the logs and reads the log of a home. Thousands of lines in progress share one search.
        asked.retain(|account, id| self.expired.borrow().get(account).is_none_or(|known| known < &*id));
        if asked.is_empty() {
            return Ok(BTreeSet::new());
        }
        let mut expired = self.waiting.take();
        asked.into_iter().for_each(|(account, id)| raise(&mut expired, account, id));
        let homes: BTreeSet<NodeId> = expired.keys().map(AccountId::home).collect();
        let without_valid_id = self.search(&mut expired).await?;
        for home in homes {
            // Settles twice: a home with a full log keeps requests pending that it could approve, until the next
            // settlement makes room.
            for _ in 0..2 {
                self.client.settle(Some(home), self.within).await?;
            }
            self.past.read_new_entries(&self.client, home, self.within).await?;
        }
        // These accounts stay unknown, so that other callers get the same answer.
        expired.retain(|account, _| !without_valid_id.contains(account));
        let mut known = self.expired.borrow_mut();
        if known.len() + expired.len() > ACCOUNTS_MAX {
            known.clear();
        }
        expired.into_iter().for_each(|(account, id)| raise(&mut known, account, id));
        Ok(without_valid_id)
    }

    /// Finds the last expired step of each account by binary search, if more than the first step has expired. There may
    /// be years of steps.
    ///
    /// The search asks the home for payments to a node that no bank has. The home refuses them, or answers that their
    /// ids have expired, and moves no money.
    ///
    /// Returns the accounts for which there is no valid id.
    async fn search(&self, expired: &mut BTreeMap<AccountId, TransferId>) -> Result<BTreeSet<AccountId>, SearchError> {
        let mut without_valid_id = BTreeSet::new();
        if expired.values().all(|id| self.ids.step_of(*id) == 0) {
            return Ok(without_valid_id);
        }
        let mut clocks = BTreeMap::new();
        for home in expired.keys().map(AccountId::home).collect::<BTreeSet<_>>() {
            clocks.insert(home, self.client.clock_for_ids(home).await);
        }
        let now_ms = |home: NodeId| clocks.get(&home).copied().flatten().unwrap_or_else(wall_clock_ms);
        // Range of each search: the last step that is known to have expired, and the first that is not.
        let mut ranges = BTreeMap::new();
        for (account, id) in &*expired {
            let last = self.ids.step_of(*id);
            let now_ms = now_ms(account.home());
            if last >= self.ids.last_step_at(now_ms) {
                without_valid_id.insert(*account);
            } else if last > 0 {
                ranges.insert(*account, (last, last.max(self.ids.step_at(now_ms)) + 1));
            }
        }
        let unknown_payee = self.unknown_payee().await?;
        loop {
            let open = ranges.iter().filter(|(_, (last, next))| next - last > 1);
            let probes: Vec<_> = open.map(|(account, (last, next))| (*account, last.midpoint(*next))).collect();
            if probes.is_empty() {
                break;
            }
            let probe = |(account, step): &(AccountId, u64)| {
                Transfer(self.ids.last_of(*step), *account, unknown_payee, Amount::new(1))
            };
            let transfers: Vec<_> = probes.iter().map(probe).collect();
            let replies = self.client.transfers(&transfers, Wait::Local, self.within).await;
            for ((account, step), reply) in probes.into_iter().zip(replies) {
                let Some((last, next)) = ranges.get_mut(&account) else { continue };
                match reply? {
                    Outcome::Unknown(Unknown { id, why: Why::Expired }) => {
                        *last = step;
                        // Only the id that the home has named counts: greater ids of the same step may not have
                        // expired.
                        raise(expired, account, id);
                    }
                    Outcome::Refused(_) => *next = step,
                    other => return Err(format!("{account} cannot be asked about: {other:?}").into()),
                }
            }
        }
        Ok(without_valid_id)
    }

    /// Returns an account that this bank never has, at a node that does not belong to it.
    async fn unknown_payee(&self) -> Result<AccountId, SearchError> {
        let nodes = self.client.nodes(self.within).await?;
        let name =
            (1..=16).map(|length| "-".repeat(length)).find(|name| nodes.keys().all(|node| node.as_str() != name));
        Ok(format!("nobody@{}", name.unwrap_or_default()).parse()?)
    }
}

/// Records `id` for `account`, unless the map has a greater one.
fn raise(expired: &mut BTreeMap<AccountId, TransferId>, account: AccountId, id: TransferId) {
    let greatest = expired.entry(account).or_insert(id);
    *greatest = id.max(*greatest);
}
