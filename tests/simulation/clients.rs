//! Simulated clients. They transfer, open accounts, repeat requests, reuse ids with other content, and read. They
//! record all requests and answers.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler};
use paxos_banking::actors::ledger::SubmitChecked;
use paxos_banking::actors::message::{StopWaiting, SubmitOrder};
use paxos_banking::entropy::Entropy;
use paxos_banking::history::BalanceRead;
use paxos_banking::ledger::{Answer, Answers, Approval, Deadline, Found, Opening, Order, Request, Verdict, Wait};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, Seq, TransferId};
use paxos_banking::wire::client::{Balance, CallBody, ReadLevel, ReplyBody};
use tokio::time::{Instant, sleep, timeout};

use crate::answers::is_opening;
use crate::plan::{Amounts, Workload};
use crate::properties;
use crate::record::{Process, SharedRecord};
use crate::world::{Access, World};

/// State that all clients share: how to reach the nodes, the known accounts, and whether to go on.
pub struct ClientContext {
    pub record: SharedRecord,
    pub accesses: RefCell<BTreeMap<NodeId, Vec<Access>>>,
    pub is_stopped: Cell<bool>,
    /// Accounts that exist, or that a client asked to open.
    accounts: RefCell<Vec<AccountId>>,
    homes: Vec<NodeId>,
    /// Opening balance of each account. Random amounts are scaled to it.
    opening: u64,
    workload: Workload,
    /// Error of all clients' clocks, in milliseconds. It jumps during a run.
    pub clocks_off_ms: Cell<u64>,
}

impl ClientContext {
    pub fn new(world: &World, workload: Workload, opening: u64) -> Self {
        Self {
            record: world.record.clone(),
            accesses: RefCell::default(),
            is_stopped: Cell::new(false),
            accounts: RefCell::new(world.genesis.opening().keys().copied().collect()),
            homes: world.nodes(),
            opening,
            workload,
            clocks_off_ms: Cell::new(1_000_000_000),
        }
    }

    /// Updates the processes that clients can reach.
    pub fn update_accesses(&self, world: &World) {
        *self.accesses.borrow_mut() = world.accesses();
    }

    pub fn access(&self, home: NodeId, entropy: &mut Entropy) -> Option<Access> {
        let accesses = self.accesses.borrow();
        let of_home = accesses.get(&home)?;
        of_home.get(usize::try_from(entropy.below(of_home.len() as u64)).unwrap()).cloned()
    }
}

/// Receives the answers to one client's requests.
struct AnswerReceiver(SharedRecord);

impl Actor for AnswerReceiver {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(1 << 20);
    }
}

impl Handler<Answers> for AnswerReceiver {
    type Result = ();

    fn handle(&mut self, answers: Answers, _: &mut Context<Self>) {
        for (number, answer) in answers.iter() {
            self.0.borrow_mut().answered(number, answer);
        }
    }
}

/// Number of its own requests that a client remembers, to repeat them.
const REMEMBERED_MAX: usize = 64;

pub struct Client {
    context: Rc<ClientContext>,
    entropy: Entropy,
    receiver: Addr<AnswerReceiver>,
    started: Instant,
    clock_off_ms: u64,
    /// A sample of earlier requests. The client repeats and looks up these, to check that each is executed only once.
    asked: Vec<Request>,
    /// The greatest height that a node has reported to this client.
    seen: Height,
}

impl Client {
    pub fn new(context: Rc<ClientContext>, mut entropy: Entropy) -> Self {
        let receiver = AnswerReceiver(context.record.clone()).start();
        let years_ms = 30_000_000_000 * entropy.below(60);
        let clock_off_ms = if context.workload.wild_clocks { years_ms } else { entropy.below(300) };
        Self { context, entropy, receiver, started: Instant::now(), clock_off_ms, asked: Vec::new(), seen: Height(0) }
    }

    /// Sends random requests until the run stops the clients.
    pub async fn run(mut self) -> Self {
        while !self.context.is_stopped.get() {
            sleep(Duration::from_millis(self.entropy.below(self.context.workload.pause_ms_max))).await;
            match self.entropy.below(100) {
                0..77 => self.send_batch().await,
                77..80 => self.read_node().await,
                80..90 => self.read().await,
                90..95 => self.trace().await,
                _ => self.settle().await,
            }
        }
        self
    }

    /// Returns true with a probability of `percent`.
    fn chance(&mut self, percent: u64) -> bool {
        self.entropy.below(100) < percent
    }

    fn any_account(&mut self) -> AccountId {
        let accounts = self.context.accounts.borrow();
        let count = accounts.len() as u64;
        let index =
            if self.entropy.below(100) < self.context.workload.hot_percent { 0 } else { self.entropy.below(count) };
        accounts[usize::try_from(index).unwrap()]
    }

    fn any_account_of(&mut self, home: NodeId) -> AccountId {
        let accounts = self.context.accounts.borrow();
        let of_home: Vec<_> = accounts.iter().filter(|account| account.home() == home).collect();
        *of_home[usize::try_from(self.entropy.below(of_home.len() as u64)).unwrap()]
    }

    /// Returns an id with a time that may be wrong, and 80 random bits.
    fn new_id(&mut self) -> TransferId {
        let now = u64::try_from(self.started.elapsed().as_millis()).unwrap();
        let now = now + self.clock_off_ms + self.context.clocks_off_ms.get();
        TransferId::from_parts(now, self.entropy.wide())
    }

    fn any_amount(&mut self) -> Amount {
        let opening = self.context.opening;
        let units = match self.context.workload.amounts {
            Amounts::Uniform(percent) => 1 + self.entropy.below((opening * percent / 100).max(1)),
            Amounts::Skewed if self.entropy.below(6) == 0 => 1 + self.entropy.below(opening * 2),
            Amounts::Skewed => 1 + self.entropy.below(3),
        };
        // A few requests have the amount zero, which is refused.
        Amount::new(if self.entropy.below(200) == 0 { 0 } else { units })
    }

    /// Returns a random request with a new id. The opening of an account is written as a transfer of zero from the
    /// account to itself.
    fn new_request(&mut self) -> Request {
        let id = self.new_id();
        let wait = if self.chance(self.context.workload.settled_percent) { Wait::Settled } else { Wait::Local };
        if self.chance(self.context.workload.opening_percent) {
            let homes = self.context.homes.len() as u64;
            let home = self.context.homes[usize::try_from(self.entropy.below(homes)).unwrap()];
            let account = AccountId::new(&format!("new{}", self.entropy.below(2)), home).unwrap();
            let mut accounts = self.context.accounts.borrow_mut();
            if !accounts.contains(&account) {
                accounts.push(account);
            }
            return Request { id, from: account, to: account, amount: Amount::ZERO, wait };
        }
        let (mut from, mut to) = (self.any_account(), self.any_account());
        // A few requests have the same debit and credit account, which is refused.
        while from == to && self.entropy.below(50) > 0 {
            (from, to) = (self.any_account(), self.any_account());
        }
        let amount = self.any_amount();
        // Pay from a share: the part of the account's money that another node can spend.
        if self.chance(self.context.workload.share_percent) {
            let site = self.any_account().home();
            from = from.at(site).unwrap_or(from);
        }
        // A ghost is an account that does not exist.
        if self.chance(self.context.workload.ghost_percent) {
            let ghost = |home, number| AccountId::new(&format!("ghost{number}"), home).unwrap();
            match self.entropy.below(3) {
                0 => to = ghost(to.home(), self.entropy.below(5)),
                _ => from = ghost(from.home(), self.entropy.below(50)),
            }
        }
        Request { id, from, to, amount, wait }
    }

    /// Returns an earlier request, unchanged or with other content.
    fn old_request(&mut self) -> Option<Request> {
        let count = self.asked.len() as u64;
        let mut request = *self.asked.get(usize::try_from(self.entropy.below(count.max(1))).unwrap())?;
        if self.chance(self.context.workload.other_content_percent) {
            match self.entropy.below(2) {
                0 => request.amount = self.any_amount(),
                _ => request.to = self.any_account(),
            }
        }
        Some(request)
    }

    /// Sends a batch of requests to one home.
    async fn send_batch(&mut self) {
        let again = self.chance(self.context.workload.repeat_percent);
        let first = again.then(|| self.old_request()).flatten();
        let first = first.unwrap_or_else(|| self.new_request());
        let mut requests = vec![first];
        for _ in 1..1 + self.entropy.below(self.context.workload.batch_max) {
            let mut request = self.new_request();
            if !is_opening(&request) && request.from.home() != first.from.home() {
                request.from = self.any_account_of(first.from.home());
            }
            // A few requests go to the wrong home, which must refuse them.
            if request.from.home() == first.from.home() || self.chance(1) {
                requests.push(request);
            }
        }
        for request in &requests {
            if self.asked.len() < REMEMBERED_MAX {
                self.asked.push(*request);
            } else {
                let index = self.entropy.below(REMEMBERED_MAX as u64);
                self.asked[usize::try_from(index).unwrap()] = *request;
            }
        }
        let stops_waiting = self.chance(10);
        self.ask(&requests, stops_waiting).await;
    }

    /// Sends requests to a home and returns when the home has received them. The answers arrive later.
    ///
    /// If `stops_waiting` is true, the client stops waiting for the answers after a random time.
    async fn ask(&mut self, requests: &[Request], stops_waiting: bool) {
        let Some(access) = self.context.access(requests[0].from.home(), &mut self.entropy) else { return };
        let transfers: Vec<_> = requests.iter().filter(|request| !is_opening(request)).collect();
        let openings = requests.iter().filter(|request| is_opening(request));
        let ports = &access.service.ports;
        for request in openings {
            let Request { id, from: account, wait, .. } = *request;
            let tag = self.record_request(*request, access.process);
            let answer = access.node.open(Opening { id, account, wait });
            let record = self.context.record.clone();
            tokio::task::spawn_local(async move {
                if let Ok(answer) = answer.await {
                    record.borrow_mut().answered(tag, answer);
                }
            });
        }
        if transfers.is_empty() {
            return;
        }
        let home = requests[0].from.home();
        let numbers: Vec<u64> =
            transfers.iter().map(|request| self.record_request(**request, access.process)).collect();
        assert!(numbers.windows(2).all(|pair| pair[0] + 1 == pair[1]), "a batch has one tag: {numbers:?}");
        let requests = transfers.into_iter().copied().collect();
        let reply_to = self.receiver.clone().recipient();
        let submit = SubmitOrder {
            tag: numbers[0],
            order: Order::Transfers(requests, Deadline::NEVER),
            reply_to: reply_to.clone(),
        };
        let Ok(Ok(())) = timeout(TIMEOUT, ports.orders.send(SubmitChecked::from(submit))).await else {
            // The node did not accept the call in time. The client withdraws it, so no answer is due.
            let mut record = self.context.record.borrow_mut();
            record.answers.unanswered.retain(|number, _| !numbers.contains(number));
            return;
        };
        if stops_waiting {
            sleep(Duration::from_millis(self.entropy.below(400))).await;
            let mut record = self.context.record.borrow_mut();
            let last = record.reached.get(&home).map_or(Seq(0), |reached| reached.seq);
            record.answers.stopped.extend(numbers.iter().map(|number| (*number, last)));
            drop(record);
            drop(ports.stop_waiting.try_send(StopWaiting { tags: vec![numbers[0]], reply_to }));
        }
    }

    /// Records a request that `process` must answer. Returns the number that identifies the answer.
    fn record_request(&self, request: Request, process: Process) -> u64 {
        let mut record = self.context.record.borrow_mut();
        record.counts.add("transfers and openings asked for");
        let number = record.asked(request);
        record.answers.unanswered.insert(number, process);
        number
    }

    /// Sends a query to any process of a node.
    async fn query(&mut self, node: NodeId, ask: CallBody) -> Option<ReplyBody> {
        let access = self.context.access(node, &mut self.entropy)?;
        let time_limit = Duration::from_millis(200 + self.entropy.below(4_000));
        let response = timeout(time_limit, access.service.answer(ask)).await.ok()?;
        response.ok()
    }

    /// Reads a balance that is at least as new as the last one this client has seen.
    async fn read(&mut self) {
        let account = self.any_account();
        let (node, read) = match self.entropy.below(3) {
            0 => (account.home(), ReadLevel::Local),
            1 => (account.home(), ReadLevel::Fresh),
            _ => {
                let homes = self.context.homes.len() as u64;
                (self.context.homes[usize::try_from(self.entropy.below(homes)).unwrap()], ReadLevel::Settled)
            }
        };
        let (called, floor) = {
            let mut record = self.context.record.borrow_mut();
            let floor = record.answers.reported_heights.get(&node).copied().unwrap_or_default();
            (record.answers.tick(), floor)
        };
        let seen = self.seen;
        let ask = CallBody::Balance { account, read, seen, within_ms: 3_000 };
        let Some(ReplyBody::Balance(balance)) = self.query(node, ask).await else { return };
        let Balance { height, .. } = balance;
        self.seen = self.seen.max(height);
        let mut record = self.context.record.borrow_mut();
        record.counts.add(match read {
            ReadLevel::Local => "balances read: local",
            ReadLevel::Settled => "balances read: settled",
            ReadLevel::Fresh => "balances read: fresh",
        });
        let result = properties::r3_a_balance_is_durable(&record, node, &balance);
        record.report(result);
        // Heights may go back in two cases: the older of two processes does not know yet that it is outdated, or the
        // node began with a new store.
        let now = record.answers.tick();
        if !record.was_doubled(node, called, now) && !record.exempt.destroyed.contains(&node) {
            record.report(properties::r3_heights_never_go_back(node, floor, height));
        }
        let reported = record.answers.reported_heights.entry(node).or_default();
        *reported = height.max(*reported);
        let returned = record.answers.tick();
        let fresh = read == ReadLevel::Fresh;
        record.answers.history.reads.push(BalanceRead { called, returned, fresh, seen, node, balance });
    }

    /// Reads the status, the chain and the log of any node.
    async fn read_node(&mut self) {
        let homes = self.context.homes.len() as u64;
        let node = self.context.homes[usize::try_from(self.entropy.below(homes)).unwrap()];
        let (from, seq) = (Height(1 + self.entropy.below(self.seen.0 + 1)), Seq(1 + self.entropy.below(40)));
        let asks = [CallBody::Status, CallBody::Chain { from, to: Height(u64::MAX) }, CallBody::Log { from: seq }];
        for ask in asks {
            let Some(response) = self.query(node, ask).await else { continue };
            let mut record = self.context.record.borrow_mut();
            let result = match response {
                ReplyBody::Status(status) => {
                    record.counts.add("nodes asked how they are");
                    properties::r3_a_status_is_durable(&record, node, &status)
                }
                ReplyBody::Chain { blocks, .. } => {
                    record.counts.add("chains read");
                    properties::r5_blocks_shown_are_the_chain(&record, node, from, &blocks)
                }
                ReplyBody::Log(entries) => {
                    record.counts.add("logs read");
                    properties::r7_entries_shown_are_the_log(&record, node, seq, &entries)
                }
                _ => Ok(()),
            };
            record.report(result);
        }
    }

    /// Looks up the outcome of an id at its home. It must agree with all answers to the request.
    async fn trace(&mut self) {
        let Some(request) = self.old_request().filter(|request| !is_opening(request)) else { return };
        let called = self.context.record.borrow_mut().answers.tick();
        let Some(ReplyBody::Traces { traces, .. }) =
            self.query(request.from.home(), CallBody::Trace { id: request.id }).await
        else {
            return;
        };
        {
            let mut record = self.context.record.borrow_mut();
            let returned = record.answers.tick();
            let result = properties::r10_approved_requests_are_found(&record, &request, (called, returned), &traces);
            record.report(result);
        }
        for Found { id, from, to, amount, verdict, .. } in traces {
            let traced = Request { id, from, to, amount, wait: Wait::Local };
            let answer = match verdict {
                Verdict::Approved(Approval { origin, seq, height }) => {
                    Answer::Approved(Approval { origin, seq, height })
                }
                Verdict::Refused(grounds) => Answer::Refused(grounds),
                Verdict::Pending => continue,
            };
            let mut record = self.context.record.borrow_mut();
            record.counts.add("outcomes traced");
            let expired = record.answers.history.stories.get(&(from, id)).is_some_and(|story| story.expired.is_some());
            // A trace can also find in the chain what the home has forgotten, so it may differ from the answer
            // `Expired`.
            if !expired {
                record.traced(traced, &answer);
            }
        }
    }

    async fn settle(&mut self) {
        let homes = self.context.homes.len() as u64;
        let node = self.context.homes[usize::try_from(self.entropy.below(homes)).unwrap()];
        if let Some(ReplyBody::Settled { .. }) = self.query(node, CallBody::Settle { within_ms: 3_000 }).await {
            self.context.record.borrow_mut().counts.add("settlements asked for, and over");
        }
    }

    /// Returns the requests of this client whose outcome is unknown. Malformed requests are left out, because they have
    /// none.
    pub fn unknown(&self) -> Vec<Request> {
        let record = self.context.record.borrow();
        let is_malformed =
            |request: &Request| !is_opening(request) && (request.amount == Amount::ZERO || request.from == request.to);
        let open = |request: &&Request| !is_malformed(request) && !record.answers.is_decided(request);
        self.asked.iter().filter(open).copied().collect()
    }

    /// Repeats all requests that this client remembers.
    pub async fn repeat_all(&mut self) {
        for request in self.asked.clone() {
            self.ask(&[Request { wait: Wait::Local, ..request }], false).await;
        }
    }

    /// Repeats the requests whose outcome is unknown.
    pub async fn repeat_unknown(&mut self) {
        for request in self.unknown() {
            self.ask(&[request], false).await;
        }
    }
}

/// Timeout for a node to accept a call.
const TIMEOUT: Duration = Duration::from_secs(3);
