//! Clients that transfer, read and open accounts all the time, and record each call with its result.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use paxos_banking::client::{Client, ClientError, Order, OrderError, Outcome, ReadLevel, Receipt};
use paxos_banking::entropy::Entropy;
use paxos_banking::history::{HistoryLine, balance_line, receipt_line};
use paxos_banking::ledger::{Opening, Request, Wait};
use paxos_banking::types::{AccountId, Amount, TransferId};
use tokio::time::Instant;

use crate::common::bank::{NAMES, account};
use crate::common::orders::WithoutDeadline as _;
use crate::common::process::PATIENCE;

/// Timeout of a call.
const DEADLINE: Duration = Duration::from_millis(1_500);

/// The most accounts that a client opens. With more, the balances would be too small for further payments.
const OPENED_MAX: u64 = 5;

/// State that all clients share.
pub struct ClientContext {
    began: Instant,
    file: Mutex<BufWriter<File>>,
    accounts: Mutex<Vec<AccountId>>,
    is_stopped: AtomicBool,
}

impl ClientContext {
    pub fn new(history: &Path) -> Arc<Self> {
        let file = Mutex::new(BufWriter::new(File::create_new(history).unwrap()));
        let accounts = Mutex::new(NAMES.map(account).into());
        Arc::new(Self { began: Instant::now(), file, accounts, is_stopped: AtomicBool::new(false) })
    }

    pub fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).unwrap()
    }

    fn write(&self, line: &HistoryLine) {
        writeln!(self.file.lock().unwrap(), "{}", line.text()).unwrap();
    }

    pub fn flush(&self) {
        self.file.lock().unwrap().flush().unwrap();
    }
}

/// A client's request.
#[derive(Clone, Copy)]
enum Operation {
    Transfer(Request),
    Open(Opening),
}

/// Number of results of each kind.
#[derive(Clone, Copy, Debug, Default)]
pub struct ResultCounts {
    pub approved: u64,
    pub refused: u64,
    pub unknown: u64,
    pub reads: u64,
    pub opened: u64,
    pub repeated: u64,
}

pub struct RandomClient {
    name: String,
    context: Arc<ClientContext>,
    client: Client,
    entropy: Entropy,
    unknown: Vec<Operation>,
    decided: Vec<Operation>,
    opened: u64,
    pub results: ResultCounts,
}

impl RandomClient {
    pub fn new(name: String, context: Arc<ClientContext>, client: Client, entropy: Entropy) -> Self {
        let (unknown, decided) = (Vec::new(), Vec::new());
        Self { name, context, client, entropy, unknown, decided, opened: 0, results: ResultCounts::default() }
    }

    /// Sends random requests until the run stops the clients.
    pub async fn run(mut self) -> Self {
        while !self.context.is_stopped.load(Ordering::Relaxed) {
            match self.entropy.below(100) {
                0..70 => {
                    let transfer = self.transfer();
                    self.ask(transfer, DEADLINE).await;
                }
                70..72 if self.opened < OPENED_MAX => self.open().await,
                72..80 => self.ask_again().await,
                _ => self.read().await,
            }
        }
        self
    }

    fn pick<T: Copy>(&mut self, among: &[T]) -> T {
        among[usize::try_from(self.entropy.below(among.len() as u64)).unwrap()]
    }

    fn transfer(&mut self) -> Operation {
        let accounts = self.context.accounts.lock().unwrap().clone();
        let from = self.pick(&accounts);
        let others: Vec<_> = accounts.into_iter().filter(|other| *other != from).collect();
        let to = self.pick(&others);
        let wait = if self.entropy.below(10) == 0 { Wait::Settled } else { Wait::Local };
        // Some payments are large, so that homes run out of money.
        let amount = 1 + if self.entropy.below(12) == 0 { self.entropy.below(1_500) } else { self.entropy.below(40) };
        Operation::Transfer(Request { id: self.client.new_id_for(from), from, to, amount: Amount::new(amount), wait })
    }

    async fn open(&mut self) {
        self.opened += 1;
        let home = self.pick(&NAMES);
        let new: AccountId = format!("{}-{}@{home}", self.name, self.opened).parse().unwrap();
        let opening = Opening { id: self.client.new_id_for(new), account: new, wait: Wait::Local };
        // All clients use the account from now on, even if it is never opened.
        self.context.accounts.lock().unwrap().push(new);
        self.results.opened += 1;
        self.ask(Operation::Open(opening), DEADLINE).await;
    }

    /// Repeats a request with the same id.
    async fn ask_again(&mut self) {
        self.results.repeated += 1;
        if !self.unknown.is_empty() {
            let operation = self.unknown.remove(0);
            self.ask(operation, DEADLINE).await;
        } else if !self.decided.is_empty() {
            let operation = self.pick(&self.decided.clone());
            self.ask(operation, DEADLINE).await;
        }
    }

    /// Sends a request and records the result. Returns true if the request is finished.
    ///
    /// A request is finished if it is decided, or if its home turns it away without knowing it. Homes do that with ids
    /// that were created while their clock was years ahead.
    async fn ask(&mut self, operation: Operation, deadline: Duration) -> bool {
        let call = self.context.now();
        let (line, result) = match operation {
            Operation::Transfer(request) => {
                let Request { id, from, to, amount, .. } = request;
                let line = HistoryLine::transfer(&self.name, call, id, from, (to, amount));
                (line, self.client.transfer(request, deadline).await.map(Receipt::from))
            }
            Operation::Open(opening) => {
                let line = HistoryLine::open(&self.name, call, opening.id, opening.account);
                let order = Order::open(opening.account).id(opening.id).within(deadline);
                let order = if opening.wait == Wait::Settled { order.settled() } else { order };
                let result = self.client.send(&order).await.map_err(|error| match error {
                    OrderError::Client(error) => error,
                    error => panic!("{opening:?} is invalid: {error}"),
                });
                (line, result)
            }
        };
        self.context.write(&receipt_line(line, self.context.now(), &result));
        let result = result.map(|receipt| receipt.outcome);
        let decided = self.count_result(&result);
        if decided { &mut self.decided } else { &mut self.unknown }.push(operation);
        decided || matches!(result, Err(ClientError::NotReady(_)))
    }

    fn count_result(&mut self, result: &Result<Outcome, ClientError>) -> bool {
        match result {
            Ok(Outcome::Approved(_)) => self.results.approved += 1,
            Ok(Outcome::Refused(_)) => self.results.refused += 1,
            Ok(Outcome::Unknown(_)) => self.results.unknown += 1,
            Err(error) if !error.may_have_been_sent() => self.results.unknown += 1,
            Err(error) => panic!("no client here uses an id twice, or asks for nonsense: {error}"),
        }
        matches!(result, Ok(Outcome::Approved(_) | Outcome::Refused(_)))
    }

    async fn read(&mut self) {
        let accounts = self.context.accounts.lock().unwrap().clone();
        let account = self.pick(&accounts);
        let read = self.pick(&[ReadLevel::Local, ReadLevel::Settled, ReadLevel::Fresh]);
        let line = HistoryLine::balance(&self.name, self.context.now(), account, read, self.client.seen());
        let result = self.client.balance(account, read, DEADLINE).await;
        self.results.reads += u64::from(result.is_ok());
        self.context.write(&balance_line(line, self.context.now(), &result));
    }

    /// Repeats all requests with an unknown outcome until the outcome is known.
    pub async fn finish(&mut self) {
        for operation in std::mem::take(&mut self.unknown) {
            assert!(
                self.ask(operation, PATIENCE).await,
                "{} has no outcome, with nothing wrong any more",
                id(&operation)
            );
        }
    }
}

fn id(operation: &Operation) -> TransferId {
    match operation {
        Operation::Transfer(request) => request.id,
        Operation::Open(opening) => opening.id,
    }
}
