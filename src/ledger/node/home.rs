//! The ledger of one node. It implements the rules R5, R7 to R10, R12 and R13 of `docs/internals/protocol.md`.
//!
//! The node is the *home* of some accounts, and decides all payments out of them:
//!
//! - If the balance covers a payment, the node approves it alone, and appends it to its log.
//! - Otherwise the payment stays pending. A *settlement* collects the logs of all nodes in a block, which may bring
//!   money.
//! - If the balance is still too small after that, the node refuses the payment.
//!
//! # The concerns
//!
//! A *concern* is one topic of the rules, such as holds or refunds. Each concern keeps its state in types with private
//! fields, and does not know [`Home`]. Its functions get their inputs as arguments, above all the `LocalBank`: the
//! settled [`Bank`] with the unsettled log on top. They return decisions, such as an `OwnEntry` to append.
//!
//! | module | concern | types |
//! |---|---|---|
//! | `holds` | holds; frozen and closed accounts | `Holds` |
//! | `advances` | advances out of floats, and their repayment | `Floats`, `Repayments`, `DebtCover` |
//! | `successors` | replaced accounts, whose money and debts follow | `ForwardQueue`, `Succession`, `LineageChanges` |
//! | `schedules` | ends and refills of accounts | `Agenda`, `ChoreJudge` |
//! | `limited` | the limits of shops whose keys may be stolen | `LimitedSites` |
//! | `parts` | money that moves between the sites of an account | `FundsSearch`, `AwaitedMove`, `EarlyLacks`, `Drain` |
//! | `references` | references and refunds | `References`, `Refunds`, `Claims` |
//! | `repeating` | approvals of a lost store that are made again | `Repetitions` |
//! | `links`, `clock` | the sites that can be heard, and the time | `Links`, `Clock` |
//!
//! # Their order
//!
//! `impl Home` asks the concerns in the right order, and carries out their decisions:
//!
//! | module | work |
//! |---|---|
//! | `paying` | an order, from its arrival to its answer. A `Judge`, which only reads, decides it |
//! | `open` | orders that open, freeze, close or reopen an account, or change its end or refill |
//! | `upkeep` | entries without a request: ends of holds, repayments, forwarded money, claims |
//! | `due_work` | sweeps of expired accounts, and refills |
//! | `funding` | requests for money to and from other sites, and drains |
//! | `settling` | offering the log, composing and applying blocks, checkpoints |
//! | `members`, `mode` | changes of the bank; whether the node decides requests |
//! | `append`, `step` | the only way into the log, and the records and actions of one call |
//! | `inputs`, `queries`, `test_clock` | time and settings that come in, and answers that go out |
//!
//! The code does no IO. Each call changes the state in memory and returns a list of [`Effect`]s: records to write, and
//! actions such as answers to clients. An answer comes after the records that make it durable.
//!
//! A *seq* numbers an entry in the log of its home, and the home's *watermark* is its last settled seq. A *collection*
//! is the first phase of Paxos, which gets the unsettled logs of all nodes for the next block. A *ticket* is the return
//! address of an answer.

mod action;
mod advances;
mod append;
mod book;
mod clock;
mod due_work;
mod funding;
mod holds;
mod inputs;
mod invariants;
mod limited;
mod limits;
mod links;
mod local;
mod members;
mod mode;
mod open;
mod own_entry;
mod parts;
mod paying;
mod queries;
mod references;
mod repeating;
mod schedules;
mod settling;
mod step;
mod successors;
mod test_clock;
mod upkeep;

use std::borrow::Borrow;

use super::memory::Memory;
use super::settled_at::SettledAt;
use crate::ledger::chain::bank::{Bank, EntryFault};
use crate::ledger::chain::voters::Voters;
use crate::ledger::entries::entry::Operation;
use crate::ledger::entries::extras::Extras;
use crate::ledger::node::effect::{Effect, HaltReason};
use crate::ledger::prefetch::{LOOKUP_BATCH, prefetch_next_batch};
use crate::ledger::requests::deadline::Deadline;
use crate::ledger::requests::leg::Leg;
use crate::ledger::requests::order::{Order, RepetitionFacts};
use crate::ledger::requests::request::{Approval, Request, Ticket};
use crate::ledger::requests::search_stamp::SearchStamp;
use crate::types::{Height, NodeId, Seq};
pub use action::{HomeAction, own_entries_wait_for};
use advances::{DebtSurvey, Floats, Repayments};
use clock::Clock;
pub(crate) use clock::HORIZON_AHEAD;
pub(crate) use clock::SavedTime;
pub use clock::{IDS_AHEAD_MAX, Untimely};
use holds::Holds;
use limited::LimitedSites;
pub use limits::{BLOCKS_AHEAD_MAX, HomeLimits};
use links::Links;
use local::{LocalBank, TransferAccounts};
use members::Membership;
#[doc(hidden)]
pub use members::shop::Demand;
use mode::Mode;
pub(crate) use own_entry::is_of_home;
use parts::{Drain, EarlyLacks, SurplusRequests};
pub use parts::{LACKS_MAX, Lack};
use paying::late_orders::LateOrders;
pub(crate) use paying::patience::{BUDGET_MS, PATIENCE_MS, WAIT_MS_MAX, waiting_ms_max};
use paying::pending::PendingOrders;
pub use paying::tracing::Tracing;
use references::{Claims, References};
use repeating::Repetitions;
use schedules::{Agenda, StoppedRenewals};
use settling::NextBlock;
use settling::saving::Checkpoints;
pub use settling::saving::Progress;
use step::Step;
use successors::{ForwardQueue, LineageChanges};
pub(crate) use test_clock::{BlockedChore, DueProgress};

#[doc(hidden)]
pub use crate::ledger::requests::leg::{Allowance, Manner};
pub use crate::ledger::requests::past::{Described, Paid, Past, Source, Used};

/// Position of a pending request in the order of arrival.
///
/// A collection stores the last number at its start. It can refuse requests up to that number, and no later ones (R9).
pub type ArrivalNumber = u64;

/// The content of the store when the node started.
#[derive(Clone, Debug)]
pub struct HomeStart {
    /// The state after the stored chain.
    pub bank: Bank,
    /// This node's unsettled entries, from its watermark + 1 on.
    pub log: Vec<Operation>,
    /// The outcomes to remember.
    pub memory: Memory,
    /// The blocks that settled entries of this node.
    pub settled_at: SettledAt,
    /// Number of entries in the chain at the last checkpoint, or 0 if there is none.
    pub saved: u64,
    /// The position from which the start read the chain.
    pub read_from: Progress,
    /// The size of the blocks that the start read.
    pub read_bytes: usize,
}

/// The ledger of one node: balances, the log of unsettled entries, and pending requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Home {
    limits: HomeLimits,
    local: LocalBank,
    links: Links,
    clock: Clock,
    membership: Membership,
    pending: PendingOrders,
    /// Outcomes of recent requests by id, so that each is executed once.
    memory: Memory,
    repetitions: Repetitions,
    holds: Holds,
    floats: Floats,
    repayments: Repayments,
    debt_survey: DebtSurvey,
    forwarding: ForwardQueue,
    lineage_changes: LineageChanges,
    agenda: Agenda,
    limited: LimitedSites,
    early_lacks: EarlyLacks,
    surplus_requests: SurplusRequests,
    drain: Drain,
    /// References of recent payments. Those of older ones are in the index of the store.
    references: References,
    claims: Claims,
    late_orders: LateOrders,
    /// Heights of the blocks that contain recent entries of this node.
    settled_at: SettledAt,
    checkpoints: Checkpoints,
    next_block: NextBlock,
}

impl Home {
    /// Creates the ledger of node `me`, which is not ready for clients yet. Also returns the records that the start
    /// itself must write.
    ///
    /// # Errors
    /// Returns the seq of an entry in the stored log that the stored chain does not cover. The store is damaged then.
    pub fn new(
        me: NodeId,
        voters: impl Into<Voters>,
        limits: HomeLimits,
        start: HomeStart,
    ) -> Result<(Self, Vec<Effect<HomeAction>>), Seq> {
        let HomeStart { bank, log, memory, settled_at, saved, read_from, read_bytes } = start;
        let height = bank.height();
        let voters: Voters = voters.into();

        let mut home = Self {
            limits,
            local: LocalBank::new(me, voters, bank, limits.log_entries_max),
            links: Links::default(),
            clock: Clock::new(voters.is_shop(me)),
            membership: Membership::default(),
            pending: PendingOrders::default(),
            memory,
            repetitions: Repetitions::default(),
            holds: Holds::default(),
            floats: Floats::default(),
            repayments: Repayments::default(),
            debt_survey: DebtSurvey::default(),
            forwarding: ForwardQueue::default(),
            lineage_changes: LineageChanges::default(),
            agenda: Agenda::default(),
            limited: LimitedSites::default(),
            early_lacks: EarlyLacks::default(),
            surplus_requests: SurplusRequests::default(),
            drain: Drain::default(),
            references: References::since(height),
            claims: Claims::default(),
            late_orders: LateOrders::default(),
            settled_at,
            checkpoints: Checkpoints::new(saved, read_from, read_bytes, height),
            next_block: NextBlock::default(),
        };

        // Replay the stored log, so that its entries count for the spendable balances and for retries.
        for operation in log {
            let (from, to, _) = operation.triplet();
            home.append(&operation, home.local.find_accounts(from, to)).ok_or(home.last_seq().next())?;
        }

        // The replay may have filled the memory beyond its capacity.
        let mut effects = Vec::new();
        home.trim_memory(&mut effects);
        Ok((home, effects))
    }

    /// Returns the same home with the stored times and details of its log.
    #[must_use]
    pub fn with_extras(mut self, extras: Extras) -> Self {
        let first = self.local.log_first();
        for (seq, details) in extras.all_details() {
            let place = usize::try_from(seq.0.saturating_sub(first.0)).ok();
            if let Some(operation) = place.and_then(|place| self.local.book.log().nth(place)).copied() {
                self.remember_details(seq, &operation, details);
            }
        }

        self.local.book.set_extras(extras);
        self.local.resume_raise();
        self.rebuild_holds_and_states();
        self
    }

    /// Computes holds, debts and states again from the chain and the log, and the work that follows from them.
    fn rebuild_holds_and_states(&mut self) {
        self.local.rebuild_encumbrances();
        self.holds = Holds::new(&self.local);
        self.repayments.note_all_debts(&self.local);
        self.forwarding.note_all_replaced(&self.local);
        self.lineage_changes.note_all(&self.local);
        self.claims.adopt(&self.local);
        self.local.rebuild_schedules();
        self.agenda.await_sites(StoppedRenewals::at_start(&self.local, || self.pending.allocate_number()));
        self.agenda.note_all(&self.local);
    }

    /// Decides all requests of an order. The answers have the number `batch`, and the index of their request.
    pub fn execute(&mut self, batch: u64, order: &Order) -> Vec<Effect<HomeAction>> {
        let ticket = |index| Ticket { batch, index };
        match *order {
            Order::Transfers(ref requests, until) => {
                self.submit_until((0..).zip(requests).map(|(index, request)| (ticket(index), request, until)))
            }
            Order::Legs { ref legs, together } => self.submit_legs((0..).map(ticket), legs, together),
            Order::Account(ref order) => self.submit_account_order(ticket(0), order),
            Order::Cancel { id, account } => self.cancel(ticket(0), account, id),
            Order::Repeated { ref order, time_ms, facts } => self.execute_repeated(batch, order, time_ms, facts),
        }
    }

    /// Decides an order that a lost store has approved at `time_ms` (R19).
    fn execute_repeated(
        &mut self,
        batch: u64,
        order: &Order,
        time_ms: u64,
        facts: RepetitionFacts,
    ) -> Vec<Effect<HomeAction>> {
        self.repetitions.begin_arrival(&self.pending, order, time_ms.min(self.clock.newest_ms()), facts);
        let effects = self.execute(batch, order);
        self.repetitions.end_arrival();
        effects
    }

    /// Decides a batch of requests. Approves those that the balance covers, and keeps the others pending.
    pub fn submit<R: Borrow<Request>>(
        &mut self,
        requests: impl IntoIterator<Item = (Ticket, R)>,
    ) -> Vec<Effect<HomeAction>> {
        self.submit_until(requests.into_iter().map(|(ticket, request)| (ticket, request, Deadline::NEVER)))
    }

    /// Decides a batch of requests, each with a deadline. Requests that are still pending at their deadline are
    /// refused.
    pub fn submit_until<R: Borrow<Request>>(
        &mut self,
        requests: impl IntoIterator<Item = (Ticket, R, Deadline)>,
    ) -> Vec<Effect<HomeAction>> {
        self.submit_borrowing(requests, &|_| false, SearchStamp::NEVER_STALE)
    }

    /// Like [`Home::submit_until`]. `may_borrow` returns true if the client of a ticket has the right to advances, and
    /// `searched` is the oldest stamp among the requests.
    pub(crate) fn submit_borrowing<R: Borrow<Request>>(
        &mut self,
        requests: impl IntoIterator<Item = (Ticket, R, Deadline)>,
        may_borrow: &dyn Fn(Ticket) -> bool,
        searched: SearchStamp,
    ) -> Vec<Effect<HomeAction>> {
        if self.is_halted() {
            return Vec::new();
        }

        let mut requests = requests.into_iter();
        let mut step = Step::with_capacity(requests.size_hint().0);
        self.repay_and_expire_holds(&mut step);

        let mut chunk = Vec::with_capacity(LOOKUP_BATCH);
        let mut found = Vec::with_capacity(LOOKUP_BATCH);
        loop {
            chunk.clear();
            chunk.extend(requests.by_ref().take(LOOKUP_BATCH));
            if chunk.is_empty() {
                break;
            }

            // Look up the accounts of the whole chunk first, so that their cache misses overlap.
            let names = chunk.iter().map(|(_, request, _)| R::borrow(request)).map(|one| [&one.from, &one.to]);
            self.local.bank.balances().find_all(names, &mut found);
            self.prefetch(&found);

            for (&(ticket, ref request, deadline), places) in chunk.iter().zip(&found) {
                let request: &Request = request.borrow();
                prefetch_next_batch::<Request>(&request.id);
                let accounts = self.local.accounts_at([&request.from, &request.to], *places);
                if self.lineage_changes.is_stale(request, searched)
                    || !self.approve_at_once(&mut step, ticket, request, deadline, accounts)
                {
                    let leg = Leg { searched, ..Leg::plain(*request, deadline) };
                    self.decide_as_leg(&mut step, ticket, leg, may_borrow(ticket));
                }
            }
        }

        self.refuse_late(&mut step);
        self.finish(step)
    }

    /// Starts a settlement of the logs of all nodes.
    pub fn settle(&mut self) -> Vec<Effect<HomeAction>> {
        self.finish(Step { settle: true, settle_all: true, ..Step::default() })
    }

    /// Starts a settlement of this node's log, after its entries have waited long enough.
    pub fn settle_log(&mut self) -> Vec<Effect<HomeAction>> {
        self.finish(Step { settle: true, ..Step::default() })
    }

    /// Compares this node with what a peer has seen of it. If the peer has seen more, the store is an old copy, and the
    /// node halts (R13).
    pub fn witness(&mut self, peer: NodeId, height: Height, seq: Seq) -> Vec<Effect<HomeAction>> {
        // A node that has left the bank keeps no log.
        let has_left = self.local.bank.members().heirs().contains_key(&self.local.me);
        if self.is_halted() || has_left || (height <= self.local.bank.height() && seq <= self.local.last_seq()) {
            return Vec::new();
        }

        let known = format!("height {height}, seq {seq}");
        let held = self.position();
        self.halt(HaltReason::WentBack { peer, known, held })
    }

    /// Halts the node, because a peer found an invalid entry in its log (R5).
    pub fn own_entry_failed(&mut self, seq: Seq, fault: EntryFault) -> Vec<Effect<HomeAction>> {
        // The message may be late, and about an entry that was settled since.
        if self.is_halted() || seq <= self.local.bank.watermark(self.local.me) {
            return Vec::new();
        }
        self.halt(HaltReason::OwnEntryFailed { seq, fault })
    }

    /// Describes how far the chain and the log have got, for an error message.
    fn position(&self) -> String {
        format!("height {}, seq {}", self.local.bank.height(), self.local.last_seq())
    }

    fn halt(&mut self, reason: HaltReason) -> Vec<Effect<HomeAction>> {
        self.local.mode = Mode::Halted;
        vec![Effect::Halt(reason)]
    }

    fn approval(&self, seq: Seq) -> Approval {
        Approval { origin: self.local.me, seq, height: self.settled_at.height_of(seq) }
    }
}

#[cfg(test)]
mod tests;
