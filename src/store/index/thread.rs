//! The thread of the index. All blocking file access happens there, so the node's thread never waits for the disk.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use tokio::sync::oneshot;
use tracing::warn;

use super::book::ChainIndex;
use super::duplicates::Successors;
use super::names::{ReadAccess, SortedNames};
use super::new_references::ReferenceFilter;
use super::past::{BalanceScan, PAGE_READS};
use super::references::PaidTwice;
use super::rows::check_room_for;
use super::sums::{Scan, ScanTurn};
use super::{
    EndedHold, HoldRows, PossiblePayer, ReferenceSearch, RefundedPayment, RefundsByPayment, Replacements, SaleQuery,
    SearchPage,
};
use crate::ledger::answers::RepeatedEntry;
use crate::ledger::{Block, Details, Genesis, Past};
use crate::types::mask::{mask_cards, mask_reference};
use crate::types::text::printable;
use crate::types::{AccountId, Amount, Hash, Height, NodeId, TransferId};
use crate::wire::client::{
    AccountsQuery, Failure, FailureCode, PaymentsPage, PaymentsQuery, StatementPage, StatementQuery,
};

/// Number of entries that are read for a past balance before the next question gets its turn.
const TURN_READS: u64 = 2_000;

/// Pause between two attempts to open a locked file, and the number of such pauses.
const LOCKED_PAUSE: Duration = Duration::from_millis(10);
const LOCKED_PAUSES_MAX: u32 = 1_000;

/// The height of the index, or the reason why there is none.
pub(crate) type Reached = Result<Height, String>;

/// Asks for earlier payments that matter for the decision about a new one.
pub(crate) struct PastQuery {
    /// The new payment.
    pub(crate) id: TransferId,
    pub(crate) from: AccountId,
    pub(crate) to: AccountId,
    pub(crate) details: Details,
}

/// Returns true for accounts that the client may read.
pub(crate) type MayRead = Box<dyn Fn(AccountId) -> bool + Send>;

/// A question about the past.
pub(crate) enum Question {
    Statement(Statement),
    Past(Vec<PastQuery>, oneshot::Sender<Result<Vec<Past>, Failure>>),
    /// The possible payers for each refund, given the replacements that no block has yet.
    Payers(Vec<SaleQuery>, Replacements, oneshot::Sender<Result<Vec<Vec<PossiblePayer>>, Failure>>),
    /// The time at which `new` has replaced `old`, unless it was in use before.
    BlankReplacement {
        old: AccountId,
        new: AccountId,
        logged_ms: Option<u64>,
        reply_to: oneshot::Sender<Result<Option<u64>, Failure>>,
    },
    /// The height at which one of the payers has paid one of the payees under this id.
    Payment {
        id: TransferId,
        payers: Vec<AccountId>,
        payees: Vec<AccountId>,
        reply_to: oneshot::Sender<Result<Option<Height>, Failure>>,
    },
    Charge(EndedHold, oneshot::Sender<Result<HoldRows, Failure>>),
    /// The sum of the refunds of each entry.
    Refunded(Vec<RepeatedEntry>, oneshot::Sender<Result<Vec<Amount>, Failure>>),
    /// A page of a search by reference, up to a number of results, of accounts that the client may read, with the
    /// settled refunds of its payments.
    Referred(Arc<ReferenceSearch>, usize, MayRead, oneshot::Sender<Result<(SearchPage, RefundsByPayment), Failure>>),
    /// The given payments, with their settled refunds added.
    Refunds(RefundsByPayment, oneshot::Sender<Result<RefundsByPayment, Failure>>),
    HaveRefunds(Vec<RefundedPayment>, oneshot::Sender<Result<Vec<bool>, Failure>>),
    Accounts(AccountsQuery, Box<dyn ReadAccess>, oneshot::Sender<Result<SortedNames, Failure>>),
    Payments(Box<PaymentsQuery>, Box<dyn ReadAccess>, oneshot::Sender<Result<PaymentsPage, Failure>>),
    /// The next turn of a report, a journal, or a question about turnover.
    Scan(Scan, oneshot::Sender<Result<ScanTurn, Failure>>),
}

/// A question about the settled entries of an account.
pub(crate) struct Statement {
    pub(crate) query: StatementQuery,
    pub(crate) reply_to: oneshot::Sender<Result<StatementPage, Failure>>,
}

/// Returns the failure of a question that arrives while the index is not open.
pub(crate) fn being_opened() -> Failure {
    Failure::index_is("being opened. Try again.")
}

enum Job {
    Open((Height, Hash), Vec<NodeId>, oneshot::Sender<Reached>),
    Add(Vec<Arc<Block>>, oneshot::Sender<Reached>),
    Answer(Question),
}

/// The index of a node, on its own thread. When it is dropped, the thread ends after all jobs, and releases the file.
pub(crate) struct IndexThread {
    jobs: mpsc::Sender<Job>,
    reached: Arc<AtomicU64>,
    unreadable: Arc<AtomicBool>,
    paid_twice: Arc<AtomicU64>,
    successors: Successors,
}

impl IndexThread {
    /// Starts the thread. Opens no file yet. The thread keeps `filter` up to date.
    pub(crate) fn spawn(path: PathBuf, genesis: Arc<Genesis>, filter: ReferenceFilter) -> io::Result<Self> {
        let (jobs, queue) = mpsc::channel();
        let reached = Arc::<AtomicU64>::default();
        let unreadable = Arc::<AtomicBool>::default();
        let paid_twice = Arc::<AtomicU64>::default();
        let successors = Successors::default();
        let worker = Worker {
            path,
            genesis,
            reached: reached.clone(),
            unreadable: unreadable.clone(),
            paid_twice: paid_twice.clone(),
            successors: successors.clone(),
            index: None,
            added: Vec::new(),
            filter,
            is_disk_full: false,
            scans: VecDeque::new(),
        };
        std::thread::Builder::new().name("index".to_owned()).spawn(move || worker.run(&queue))?;
        Ok(Self { jobs, reached, unreadable, paid_twice, successors })
    }

    /// Adds the replacements that are in force when the node starts. Call this before any block is added.
    pub(crate) fn start_with_replacements(&self, replacements: &[(AccountId, AccountId)]) {
        self.successors.extend(replacements);
    }

    /// Returns the number of payments that were added since the last call, and whose order had been paid before.
    pub(crate) fn take_paid_twice(&self) -> u64 {
        self.paid_twice.swap(0, Ordering::Relaxed)
    }

    /// Returns the height up to which the file was read or written so far.
    pub(crate) fn reached(&self) -> Height {
        Height(self.reached.load(Ordering::Relaxed))
    }

    /// Returns true if a part of the file could not be read. Opening the file again checks all of it.
    pub(crate) fn is_unreadable(&self) -> bool {
        self.unreadable.load(Ordering::Relaxed)
    }

    /// Opens the file for a chain that ends with the block `tip`, and a bank with these added nodes. Returns the height
    /// of the index.
    pub(crate) fn open(&self, tip: (Height, Hash), added: Vec<NodeId>) -> oneshot::Receiver<Reached> {
        let (reply_to, reached) = oneshot::channel();
        self.send_job(Job::Open(tip, added, reply_to));
        reached
    }

    /// Adds the next blocks. After an error, the file must be opened again.
    pub(crate) fn add(&self, blocks: Vec<Arc<Block>>) -> oneshot::Receiver<Reached> {
        let (reply_to, reached) = oneshot::channel();
        self.send_job(Job::Add(blocks, reply_to));
        reached
    }

    /// Answers a question. The answer covers all blocks that were added before this call.
    pub(crate) fn answer(&self, question: Question) {
        self.send_job(Job::Answer(question));
    }

    fn send_job(&self, job: Job) {
        // If the thread has ended, the job is dropped, and its sender gets an error.
        drop(self.jobs.send(job));
    }
}

struct Worker {
    path: PathBuf,
    genesis: Arc<Genesis>,
    reached: Arc<AtomicU64>,
    unreadable: Arc<AtomicBool>,
    paid_twice: Arc<AtomicU64>,
    successors: Successors,
    /// `None` until the file is open, and after an error.
    index: Option<ChainIndex>,
    /// The nodes that the chain has added, in their order. A site may be added while the process runs.
    added: Vec<NodeId>,
    filter: ReferenceFilter,
    /// True if adding blocks failed on a full disk. The file is then opened again only when there is free space.
    is_disk_full: bool,
    /// Statements whose balance is being computed. They take turns, so that a long one does not block other jobs.
    scans: VecDeque<(Statement, BalanceScan)>,
}

impl Worker {
    fn run(mut self, queue: &mpsc::Receiver<Job>) {
        loop {
            // While balances are being computed, the thread must not sleep until the next job.
            let job = if self.scans.is_empty() {
                queue.recv().map_err(|_| mpsc::TryRecvError::Disconnected)
            } else {
                queue.try_recv()
            };

            match job {
                Ok(Job::Open((height, tip), added, reply_to)) => drop(reply_to.send(self.open(height, tip, added))),
                Ok(Job::Add(blocks, reply_to)) => drop(reply_to.send(self.add(&blocks))),
                Ok(Job::Answer(question)) => self.answer(question),
                Err(mpsc::TryRecvError::Empty) => {}
                Err(mpsc::TryRecvError::Disconnected) => return,
            }

            self.continue_next_balance();
        }
    }

    fn answer(&mut self, question: Question) {
        match question {
            Question::Statement(statement) => self.begin_statement(statement),

            Question::Past(queries, reply_to) => {
                self.reply(reply_to, |index| queries.iter().map(|query| find_past(index, query)).collect())
            }
            Question::Payers(queries, unsettled, reply_to) => {
                self.reply(reply_to, |index| queries.iter().map(|one| index.find_payers(one, &unsettled)).collect())
            }
            Question::BlankReplacement { old, new, logged_ms, reply_to } => {
                self.reply(reply_to, |index| index.blank_replacement_ms(old, new, logged_ms))
            }
            Question::Payment { id, payers, payees, reply_to } => {
                self.reply(reply_to, |index| index.height_of_payment(id, &payers, &payees))
            }
            Question::Charge(hold, reply_to) => self.reply(reply_to, |index| index.find_charge(&hold)),

            Question::Refunded(entries, reply_to) => {
                self.reply(reply_to, |index| entries.iter().map(|one| index.refunded_of(one)).collect())
            }
            Question::Referred(search, count, may_read, reply_to) => self.reply(reply_to, |index| {
                let page = index.find_by_reference(&search, count, &may_read)?;
                let payments = page.entries.iter().filter(|entry| entry.is_payment());
                let payments = payments.map(|payment| (RefundedPayment::of(payment), Default::default())).collect();
                Ok((page, index.add_settled_refunds(payments)?))
            }),
            Question::Refunds(payments, reply_to) => self.reply(reply_to, |index| index.add_settled_refunds(payments)),
            Question::HaveRefunds(payments, reply_to) => self.reply(reply_to, |index| index.have_refunds(&payments)),

            Question::Accounts(query, access, reply_to) => {
                self.reply(reply_to, |index| Ok(index.names(&query, &*access)))
            }
            Question::Payments(query, access, reply_to) => {
                self.reply(reply_to, |index| index.payments(&query, &*access, PAGE_READS))
            }
            Question::Scan(scan, reply_to) => self.reply(reply_to, |index| scan.take_turn(index)),
        }
    }

    /// Sends the result of a lookup, unless the caller has stopped waiting.
    fn reply<T>(
        &mut self,
        reply_to: oneshot::Sender<Result<T, Failure>>,
        find: impl FnOnce(&mut ChainIndex) -> io::Result<T>,
    ) {
        drop(reply_to.send(self.look_up(find)));
    }

    fn open(&mut self, height: Height, tip: Hash, added: Vec<NodeId>) -> Reached {
        // Release the lock of the old file first.
        self.set_index(None);
        if self.is_disk_full {
            // Reading the whole file again would take long, and change nothing.
            check_room_for(&self.path, 0).map_err(|error| self.describe_error(&error))?;
            self.is_disk_full = false;
        }
        if added.len() > self.added.len() {
            self.added = added;
        }

        let reached = |height: Height| self.reached.store(height.0, Ordering::Relaxed);
        let open = || ChainIndex::open(&self.path, self.genesis.clone(), self.added.clone(), height, tip, reached);
        let mut index = when_unlocked(open).map_err(|error| self.describe_error(&error))?;
        index.successors = self.successors.clone();

        let height = index.height;
        reached(height);
        self.unreadable.store(false, Ordering::Relaxed);
        self.set_index(Some(index));
        Ok(height)
    }

    fn add(&mut self, blocks: &[Arc<Block>]) -> Reached {
        let Some(mut index) = self.index.take() else { return Err("it is not open".to_owned()) };
        let result = index.add(blocks);
        self.added.extend(index.nodes.iter().skip(self.genesis.nodes().len() + self.added.len()));
        if let Err(error) = result {
            if error.kind() == io::ErrorKind::InvalidData {
                // The content is useless. If the file cannot be emptied, the next start will find the same error.
                drop(index.rows.truncate(0));
            }
            self.set_index(None);
            self.is_disk_full = error.kind() == io::ErrorKind::StorageFull;
            return Err(self.describe_error(&error));
        }
        for PaidTwice { account, reference, ids: [one, other] } in index.paid_twice.drain(..) {
            // The order in the chain does not say which payment was first.
            warn!(
                account = mask_cards(&account.to_string()),
                reference = printable(&mask_reference(&reference)),
                ids = format!("{one} {other}"),
                "two sites have paid the same reference, or a lost card and its replacement have; paxbank outcome ID \
                 shows it in full, and paxbank find --reference prints the command for the refund"
            );
            self.paid_twice.fetch_add(1, Ordering::Relaxed);
        }
        let height = index.height;
        self.reached.store(height.0, Ordering::Relaxed);
        self.set_index(Some(index));
        Ok(height)
    }

    fn set_index(&mut self, index: Option<ChainIndex>) {
        self.filter.publish(index.as_ref());
        self.index = index;
    }

    /// Closes the index and marks it as unreadable, until it is opened again.
    fn close_damaged(&mut self) {
        self.filter.publish(None);
        if let Some(index) = self.index.take() {
            index.close_damaged();
        }
        self.unreadable.store(true, Ordering::Relaxed);
    }

    fn describe_error(&self, error: &io::Error) -> String {
        format!("{}: {error}", self.path.display())
    }

    /// Runs a search. An error closes the index.
    fn look_up<T>(&mut self, find: impl FnOnce(&mut ChainIndex) -> io::Result<T>) -> Result<T, Failure> {
        let Some(index) = &mut self.index else { return Err(being_opened()) };
        find(index).map_err(|error| {
            self.close_damaged();
            Failure::new(FailureCode::Store, self.describe_error(&error))
        })
    }

    /// Queues the computation of the balance for the first page of a statement. Later pages have no balance, and are
    /// answered at once.
    fn begin_statement(&mut self, statement: Statement) {
        let Some(index) = &self.index else { return statement.fail(being_opened()) };
        let query = &statement.query;
        match index.begin_balance(query) {
            None => {
                let message = format!("Unknown account: {}.", query.account);
                statement.fail(Failure::new(FailureCode::UnknownAccount, message));
            }
            Some(scan) if query.before.is_none() => self.scans.push_back((statement, scan)),
            Some(_) => self.reply_with_page(statement, None),
        }
    }

    /// Continues with the balance of the first question. Moves the question to the end if the balance is not complete.
    fn continue_next_balance(&mut self) {
        let Some((statement, mut scan)) = self.scans.pop_front() else { return };
        if statement.reply_to.is_closed() {
            return;
        }
        let Some(index) = &self.index else { return statement.fail(being_opened()) };
        match index.continue_balance(&statement.query, &mut scan, TURN_READS) {
            Ok(true) => self.reply_with_page(statement, Some(&scan)),
            Ok(false) => self.scans.push_back((statement, scan)),
            Err(error) => self.fail_unreadable(statement, &error),
        }
    }

    fn fail_unreadable(&mut self, statement: Statement, error: &io::Error) {
        self.close_damaged();
        statement.fail(Failure::new(FailureCode::Store, self.describe_error(error)));
    }

    fn reply_with_page(&mut self, statement: Statement, scan: Option<&BalanceScan>) {
        let page = self.index.as_ref().map(|index| index.page(&statement.query, scan, PAGE_READS));
        match page {
            Some(Ok(Some(mut page))) => {
                if let Some((settled, uncovered)) = scan.map(BalanceScan::sum) {
                    page.settled = Some(settled);
                    page.uncovered = Some(uncovered);
                }
                drop(statement.reply_to.send(Ok(page)));
            }
            Some(Err(error)) => self.fail_unreadable(statement, &error),
            Some(Ok(None)) | None => statement.fail(being_opened()),
        }
    }
}

/// Opens the index, and waits a while if its file is locked. A node restarts within its process when the bank gets other
/// nodes, and the thread of its earlier run may then still be finishing its jobs.
#[expect(clippy::disallowed_methods, reason = "only this thread waits, and no simulation opens a file twice")]
fn when_unlocked(open: impl Fn() -> io::Result<ChainIndex>) -> io::Result<ChainIndex> {
    for _ in 0..LOCKED_PAUSES_MAX {
        match open() {
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => std::thread::sleep(LOCKED_PAUSE),
            opened => return opened,
        }
    }
    open()
}

/// Finds what a new payment depends on: an earlier use of its reference, and the payment that it refunds.
fn find_past(index: &ChainIndex, PastQuery { id, from, to, details }: &PastQuery) -> io::Result<Past> {
    let mut used = match (&details.reference, details.keys(Amount::ZERO).next()) {
        (Some(reference), _) if details.reference_kind.is_payment() => index.find_use(*from, reference)?,
        (_, Some((key, _))) => index.find_key(*from, &key)?,
        (_, None) => None,
    };
    let payer = details.refunded_payer(*to);
    let payee = details.refunded_payee(*from);
    if let (None, Some(payment), Some(key)) = (used, details.refund_of, details.reference_key()) {
        used = index.find_refund(payee, payment, &key)?;
    }
    let paid = details.refund_of.map(|payment| index.find_payment(payee, payer, payment, *id)).transpose()?.flatten();
    Ok(Past { reached: index.height, used, paid })
}

impl Question {
    pub(crate) fn fail(self, failure: Failure) {
        match self {
            Self::Statement(statement) => statement.fail(failure),
            Self::Past(_, reply_to) => drop(reply_to.send(Err(failure))),
            Self::Payers(.., reply_to) => drop(reply_to.send(Err(failure))),
            Self::BlankReplacement { reply_to, .. } => drop(reply_to.send(Err(failure))),
            Self::Payment { reply_to, .. } => drop(reply_to.send(Err(failure))),
            Self::Charge(_, reply_to) => drop(reply_to.send(Err(failure))),
            Self::Refunded(_, reply_to) => drop(reply_to.send(Err(failure))),
            Self::Referred(.., reply_to) => drop(reply_to.send(Err(failure))),
            Self::Refunds(_, reply_to) => drop(reply_to.send(Err(failure))),
            Self::HaveRefunds(_, reply_to) => drop(reply_to.send(Err(failure))),
            Self::Accounts(.., reply_to) => drop(reply_to.send(Err(failure))),
            Self::Payments(.., reply_to) => drop(reply_to.send(Err(failure))),
            Self::Scan(_, reply_to) => drop(reply_to.send(Err(failure))),
        }
    }

    /// Returns true if the client has stopped waiting.
    pub(crate) fn is_abandoned(&self) -> bool {
        match self {
            Self::Statement(Statement { reply_to, .. }) => reply_to.is_closed(),
            Self::Past(_, reply_to) => reply_to.is_closed(),
            Self::Payers(.., reply_to) => reply_to.is_closed(),
            Self::BlankReplacement { reply_to, .. } => reply_to.is_closed(),
            Self::Payment { reply_to, .. } => reply_to.is_closed(),
            Self::Charge(_, reply_to) => reply_to.is_closed(),
            Self::Refunded(_, reply_to) => reply_to.is_closed(),
            Self::Referred(.., reply_to) => reply_to.is_closed(),
            Self::Refunds(_, reply_to) => reply_to.is_closed(),
            Self::HaveRefunds(_, reply_to) => reply_to.is_closed(),
            Self::Accounts(.., reply_to) => reply_to.is_closed(),
            Self::Payments(.., reply_to) => reply_to.is_closed(),
            Self::Scan(_, reply_to) => reply_to.is_closed(),
        }
    }

    /// Returns the greatest height that the client has seen.
    pub(crate) fn seen(&self) -> Height {
        match self {
            Self::Statement(Statement { query, .. }) => query.seen,
            Self::Accounts(query, ..) => query.seen,
            // The previous page may have come from a node with more blocks.
            Self::Payments(query, ..) => query.before.map_or(query.seen, |before| before.height.max(query.seen)),
            Self::Charge(hold, _) => hold.from_height,
            Self::Referred(search, ..) => search.options.before.map_or(Height(0), |before| before.height),
            Self::Past(..)
            | Self::Payers(..)
            | Self::Refunded(..)
            | Self::Refunds(..)
            | Self::HaveRefunds(..)
            | Self::BlankReplacement { .. }
            | Self::Payment { .. }
            | Self::Scan(..) => Height(0),
        }
    }
}

impl Statement {
    pub(crate) fn fail(self, failure: Failure) {
        drop(self.reply_to.send(Err(failure)));
    }
}
