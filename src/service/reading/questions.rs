//! Answers all calls other than transfers and openings.
//!
//! The questions of one connection are answered one after the other, so that a client occupies the memory of one large
//! reply at most. Only `recall` has a queue of its own: a payment waits for it, and its reply is small.

use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use super::search::TraceScope;
use crate::actors::board::{LogsSettled, ReadStatus};
use crate::actors::index::{NO_INDEX, ReadPast, Statements};
use crate::actors::message::{
    AccountView, AddConditions, AdminCommand, BlocksReader, ClockView, Collect, Collected, ReadAccount, ReadBlocks,
    ReadClock, ReadHead, ReadLog, SearchLog, StoreView,
};
use crate::actors::network::ReadSent;
use crate::actors::shared::advice::{join_reasons, store_error_text};
use crate::ledger::log_search::{LogExcerpt, LogQuery};
use crate::ledger::{Block, Entry, Extras};
use crate::paxos::BlocksRequest;
use crate::service::callers::caller::Reads;
use crate::service::callers::units::{CallerUnits, ReplyEncoder};
use crate::service::patience::{PATIENCE, SEARCH, await_reply};
use crate::service::{Service, failure, stopped, within};
use crate::store::index::{self, Statement};
use crate::store::{Head, StoreError};
use crate::types::{AccountId, Height, Seq};
use crate::wire::calls::CallHandler;
use crate::wire::client::{
    AccountsQuery, CHAIN_PAGE_BYTES, CLIENT_PROTOCOL_NEWEST, CLIENT_PROTOCOL_VERSION, CallBody, Failure, FailureCode,
    GenesisPage, LOG_PAGE_MAX, Levels, LogEntry, ReplyBody, State, StatementQuery, Status, Welcome,
};
use crate::wire::delays::Delays;
use crate::wire::offload::offload;
use crate::wire::reach::Budget;
use crate::wire::remarks::waiting_text;
use crate::wire::shortcut::DirectReply;
use crate::wire::wall_clock_ms;

/// A question of a client.
pub(in crate::service) struct ClientQuestion {
    pub(in crate::service) tag: u64,
    pub(in crate::service) ask: CallBody,
    /// Newest version of the protocol that the client speaks.
    pub(in crate::service) client_version: u32,
    pub(in crate::service) known_units: CallerUnits,
    /// The client has sent payments or openings on this connection.
    pub(in crate::service) has_sent_orders: bool,
    /// Read access of the client.
    pub(in crate::service) reads: Reads,
    /// Set for the question of a till.
    pub(in crate::service) budget: Option<Budget>,
    /// Takes the reply in place of the socket, if the question came over a shortcut.
    pub(in crate::service) direct: Option<oneshot::Sender<DirectReply>>,
    /// Size of the question in the window.
    pub(in crate::service) _room: Option<OwnedSemaphorePermit>,
}

/// The queues for the questions of one connection.
pub(in crate::service) struct QuestionQueues {
    pub(in crate::service) recalls: mpsc::Sender<ClientQuestion>,
    pub(in crate::service) others: mpsc::Sender<ClientQuestion>,
}

impl QuestionQueues {
    /// Queues a question. Returns false if nobody answers any more.
    pub(in crate::service) fn push(&self, question: ClientQuestion) -> bool {
        let queue = if matches!(question.ask, CallBody::Recall { .. }) { &self.recalls } else { &self.others };
        queue.try_send(question).is_ok()
    }
}

/// Answers the questions of one connection.
pub(in crate::service) struct Answerer {
    pub(in crate::service) service: Service,
    pub(in crate::service) clock: Option<Recipient<ReadClock>>,
    pub(in crate::service) statements: Statements,
    /// The questions, in the order in which the connection has read them.
    pub(in crate::service) asked: mpsc::Receiver<ClientQuestion>,
    /// Encoded replies, for the task that writes to the socket.
    pub(in crate::service) replies: mpsc::Sender<Vec<u8>>,
    /// True once the other nodes are known to have admitted this node's store, which they never take back.
    pub(in crate::service) is_admitted: bool,
}

impl Answerer {
    pub(in crate::service) async fn run(mut self) {
        let mut encoder = ReplyEncoder::new(&self.service.ports);
        while let Some(question) = self.asked.recv().await {
            let ClientQuestion { tag, ask, client_version, known_units, has_sent_orders, reads, budget, direct, _room } =
                question;
            let subject = ask.find_account(|_| true);
            let response = self.answer_question(ask, client_version, known_units, &reads, budget.as_ref()).await;

            // The unit and the account may have arrived since the call was admitted.
            let checked = subject.map(|account| known_units.check(&self.service.ports.facts().units(), account));
            let mut response = checked.unwrap_or(Ok(())).and(response).unwrap_or_else(ReplyBody::Failed);

            reads.filter_response(&mut response, client_version);
            self.add_gaps(&mut response).await;
            if let ReplyBody::Status(status) = &mut response {
                self.add_clock(status, has_sent_orders).await;
            }

            if let Some(reply_to) = direct {
                let further_units = self.service.ports.facts().units().further().to_vec();
                let reply = DirectReply {
                    outcomes: Vec::new(),
                    answer: Some(response.into()),
                    failure: None,
                    further_units,
                    delays: Delays::new(),
                };
                // The client may have stopped waiting.
                drop(reply_to.send(reply));
                continue;
            }

            let mut reply = encoder.reply(tag, response);
            if matches!(reply.told, ReplyBody::Welcome(_)) {
                reply.bound_to = reads.bound_to();
                reply.till = reads.customers();
            }
            let frame = offload(rows_of(&reply.told), move || reply.frame()).await;
            if self.replies.send(frame).await.is_err() {
                return;
            }
        }
    }

    /// Returns the answer to a question, before it is filtered for the client.
    async fn answer_question(
        &mut self,
        ask: CallBody,
        client_version: u32,
        known_units: CallerUnits,
        reads: &Reads,
        budget: Option<&Budget>,
    ) -> Result<ReplyBody, Failure> {
        // The answer would be about an empty store, or about another bank.
        if self.is_lookup_before_admission(&ask).await {
            return Err(self.service.check_ready().await.err().unwrap_or_else(stopped));
        }

        match ask {
            CallBody::Statement(query) => self.statement(query, reads).await,
            CallBody::HoldPage { account, after, count, seen } => {
                self.service.hold_page(account, after, count, seen, reads, budget).await
            }
            CallBody::WholeBalance { account, read, seen, within_ms } => {
                self.service.whole_balance(account, read, seen, within(within_ms), budget).await
            }
            CallBody::Debts { float, after, count, seen } => {
                self.service.debts(float, after, count, seen, budget).await
            }
            CallBody::Refer { reference, options } => self.referred(&reference, options, reads).await,
            CallBody::Unrefunded { payments } => self.unrefunded(&payments, reads).await,
            CallBody::Accounts(AccountsQuery { run_row: Some(row), .. }) => self.paid_successors(&row, reads).await,
            CallBody::Accounts(query) if !query.replaced_by.is_empty() => {
                self.replaced_cards(&query.replaced_by, reads).await
            }
            CallBody::Accounts(query) => self.accounts(query, reads.clone()).await,
            CallBody::Payments(query) => self.payments(query, reads.clone()).await,
            CallBody::Report(call) => self.report(call, reads).await,
            CallBody::Turnover(query) => self.turnover(query, reads).await,
            CallBody::Journal(call) => self.journal(call).await,
            CallBody::Trace { id } => self.trace(id, TraceScope::All, reads).await,
            CallBody::TraceHold { id, in_chain, state: true } => {
                self.trace_with_states(id, TraceScope::Holds { in_chain }, reads).await
            }
            CallBody::TraceHold { id, in_chain, .. } => self.trace(id, TraceScope::Holds { in_chain }, reads).await,
            CallBody::Recall { ids } => self.service.recall(ids, reads).await,
            CallBody::Used { account, key, others, .. } if !others.is_empty() => {
                self.used_by_any(&[&[account], &others[..]].concat(), &key, reads).await
            }
            CallBody::Used { account, key, or_waiting, .. } => self.used(account, &key, or_waiting).await,
            ask @ (CallBody::Log { .. } | CallBody::Chain { .. } | CallBody::Genesis { .. }) => {
                self.service.answer_if_readable(ask, client_version).await
            }
            CallBody::Supply { to, total, within_ms } => {
                self.service.supply(to, total, known_units, within(within_ms)).await
            }
            ask => self.service.answer(ask).await,
        }
    }

    /// Returns true if the question is about the bank, and the other nodes have not admitted this node's new store yet.
    async fn is_lookup_before_admission(&mut self, ask: &CallBody) -> bool {
        if self.is_admitted || !matches!(ask.row().route, CallHandler::Lookup) {
            return false;
        }

        let Ok(status) = self.service.board_status().await else { return false };
        self.is_admitted = status.state != State::Baby;
        !self.is_admitted
    }

    async fn statement(&self, query: StatementQuery, reads: &Reads) -> Result<ReplyBody, Failure> {
        if query.is_whole {
            self.service.check_reads_parts(query.account, reads).await?;
        }
        if let Some(height) = query.unsettled_at {
            return self.service.unsettled_statement(&query, height).await.map(ReplyBody::Statement);
        }
        let account = query.account;
        let (reply_to, page) = oneshot::channel();
        self.ask_index(index::Question::Statement(Statement { query, reply_to })).await?;
        match await_reply(page, SEARCH).await? {
            // The account may be opened by a block that this node lacks. In this case, clients ask another node.
            Err(failure) if failure.code == FailureCode::UnknownAccount => {
                self.service.check_ready().await?;
                Err(self.service.unknown_account(account, None).await)
            }
            page => page.map(ReplyBody::Statement),
        }
    }

    pub(super) async fn ask_index(&self, question: index::Question) -> Result<(), Failure> {
        // The answer must include every block that is chosen now, because a client may know that its payment is in one
        // of them. The Ledger reports their height once they are durable here.
        self.ask_index_at(self.service.chain_height().await?, question).await
    }

    /// Like [`Answerer::ask_index`], with the height that the Ledger has just reported.
    pub(super) async fn ask_index_at(&self, height: Height, question: index::Question) -> Result<(), Failure> {
        let index = self.statements.as_ref().map_err(|reason| failure(FailureCode::Store, *reason))?;
        index.questions.send(ReadPast { question, durable: Some(height) }).await.map_err(|_| stopped())
    }

    /// Adds the time to a status: the time for new ids if `for_ids` is true, and otherwise the wall clock. Also adds a
    /// warning if ids were too far ahead.
    async fn add_clock(&self, status: &mut Status, for_ids: bool) {
        let ClockView { now_ms, trouble, .. } = match &self.clock {
            Some(clock) => clock.send(ReadClock).await.unwrap_or_default(),
            None => ClockView::default(),
        };
        status.clock_ms = Some(match now_ms {
            Some(now_ms) if for_ids => now_ms,
            _ => wall_clock_ms(),
        });
        status.reason = join_reasons([status.reason.take(), trouble]);
    }
}

/// Returns the number of rows in a reply that can have tens of thousands, and 0 for any other reply.
fn rows_of(reply: &ReplyBody) -> usize {
    match reply {
        ReplyBody::Report(page) => page.lines.len(),
        ReplyBody::HoldPage { page, .. } => page.holds.len(),
        _ => 0,
    }
}

impl Service {
    /// Answers a question from the same process, without a socket.
    ///
    /// # Errors
    /// The reason why there is no answer. Transfers and openings get [`FailureCode::BadCall`], because the Ledger
    /// decides them.
    pub async fn answer(&self, ask: CallBody) -> Result<ReplyBody, Failure> {
        match ask {
            CallBody::Hello { .. } => self.welcome().await,
            CallBody::Status => {
                let mut status = self.status_with_shops().await?;
                if let Some(levels) = &mut status.levels {
                    let others = AddConditions(levels.conditions.take().unwrap_or_default());
                    levels.conditions = self.ports.conditions.send(others).await.ok();
                }
                Ok(ReplyBody::Status(self.with_schedules(status).await))
            }

            CallBody::Genesis { .. } | CallBody::Chain { .. } if self.ports.earlier.is_none() => {
                Err(failure(FailureCode::NotReady, "this node does not have the block that restored the bank yet"))
            }
            CallBody::Genesis { after } => Ok(ReplyBody::Genesis(GenesisPage::of(&self.genesis, after))),
            CallBody::Log { from } => self.log(from).await,
            CallBody::Chain { from, to } => self.chain(from, to).await,
            CallBody::Trace { id } => self.trace_within(id, TraceScope::All, &Reads::All).await,
            CallBody::TraceHold { id, in_chain, .. } => {
                self.trace_within(id, TraceScope::Holds { in_chain }, &Reads::All).await
            }
            CallBody::Recall { ids } => self.recall(ids, &Reads::All).await,

            CallBody::Balance { account, read, seen, within_ms } => {
                self.balance(account, read, seen, within(within_ms)).await.map(ReplyBody::Balance)
            }
            CallBody::WholeBalance { account, read, seen, within_ms } => {
                self.whole_balance(account, read, seen, within(within_ms), None).await
            }
            CallBody::Holds { account } => self.holds(account).await,
            CallBody::HoldPage { account, after, count, seen } => {
                self.hold_page(account, after, count, seen, &Reads::All, None).await
            }
            CallBody::Debts { float, after, count, seen } => self.debts(float, after, count, seen, None).await,

            CallBody::Settle { within_ms } => {
                self.check_ready().await?;
                let Collected { height, not_heard } = self.collect(within(within_ms)).await?;
                Ok(ReplyBody::Settled { height, not_heard })
            }
            CallBody::Drain { within_ms } => {
                self.check_ready().await?;
                let Collected { height, not_heard } =
                    self.change_or_drain(AdminCommand::Drain, within(within_ms)).await?;
                Ok(ReplyBody::Settled { height, not_heard })
            }

            CallBody::Upgrade { without, within_ms } => self.upgrade(&without, within(within_ms)).await,
            CallBody::Unit { unit, within_ms } => self.name_unit(unit, within(within_ms)).await,
            CallBody::FurtherUnit { further, within_ms } => self.add_unit(further, within(within_ms)).await,
            CallBody::Supply { to, total, within_ms } => {
                self.supply(to, total, CallerUnits::ALL, within(within_ms)).await
            }
            CallBody::Expiry { rule, within_ms } => self.set_expiry_rule(rule, within(within_ms)).await,

            CallBody::Members => self.members().await,
            CallBody::Sent { after } => match &self.ports.network {
                Some(network) => network.send(ReadSent { after }).await.map(ReplyBody::Sent).map_err(|_| stopped()),
                None => Ok(ReplyBody::Sent(Vec::new())),
            },
            CallBody::Replace { node, store, within_ms } => self.replace(node, store, within(within_ms)).await,
            CallBody::Voters { voters, within_ms } => self.name_voters(voters, within(within_ms)).await,
            CallBody::Add { node, store, within_ms } => self.add(node, store, within(within_ms)).await,
            CallBody::ShutOut { node, heir, within_ms } => self.shut_out(node, heir, within(within_ms)).await,
            CallBody::Remove { node, heir, within_ms } => self.remove(node, heir, within(within_ms)).await,
            CallBody::Lenders { account } => self.lenders(account).await,

            CallBody::Statement(_)
            | CallBody::Refer { .. }
            | CallBody::Unrefunded { .. }
            | CallBody::Used { .. }
            | CallBody::Accounts(_)
            | CallBody::Report(_)
            | CallBody::Turnover(_)
            | CallBody::Journal(_)
            | CallBody::Payments(_) => Err(failure(FailureCode::Store, NO_INDEX)),
            // The other calls are orders, which the connection sends to the Ledger.
            _ => Err(failure(FailureCode::BadCall, "transfers and openings are not queries")),
        }
    }

    async fn welcome(&self) -> Result<ReplyBody, Failure> {
        let Status { state, homes, heirs, levels, .. } = self.board_status().await?;
        let unit = levels.map(|levels| levels.unit).filter(|unit| state == State::Ready || !unit.is_none());
        let node = self.node;
        let cluster = self.genesis.cluster();
        let steady_ms = self.ports.steady.now().0;
        Ok(ReplyBody::Welcome(Welcome {
            version: CLIENT_PROTOCOL_VERSION,
            newest: CLIENT_PROTOCOL_NEWEST,
            steady_ms,
            node,
            cluster,
            homes,
            heirs,
            unit,
        }))
    }

    pub(in crate::service) async fn board_status(&self) -> Result<Status, Failure> {
        self.ports.status.send(ReadStatus).await.map_err(|_| stopped())
    }

    pub(in crate::service) async fn status(&self) -> Result<Status, Failure> {
        let status = self.board_status().await?;
        // The roles of a stopped node do not answer, but the Board knows its last state.
        let Ok(StoreView { head, trouble, .. }) = self.store_view().await else {
            return Ok(Status { levels: None, ..status });
        };
        let behind = (status.height.0 + status.behind).saturating_sub(head.height.0);
        Ok(Status {
            height: head.height,
            tip: head.tip,
            log: Some((head.log_last.0 + 1).saturating_sub(head.log_first.0)),
            ballot: head.promise,
            behind,
            reason: trouble.or(status.reason),
            writes: Some(head.write),
            levels: status.levels.map(|levels| Levels {
                chain: head.level,
                rises_to: self.rises_to(),
                floats: self.ports.floats.in_force(self.node).iter().map(|float| float.account()).collect(),
                overdrafts: Some(self.ports.overdrafts.clone()),
                ..levels
            }),
            ..status
        })
    }

    pub(crate) async fn check_ready(&self) -> Result<(), Failure> {
        let Status { state, reason, .. } = self.board_status().await?;
        match state {
            State::Ready => Ok(()),
            State::Stopped => Err(stopped()),
            State::Baby | State::Zombie => {
                let explanation = reason.unwrap_or_else(|| "This node has not caught up yet. Try again.".to_owned());
                Err(failure(FailureCode::NotReady, format!("this node is a {}: {explanation}", state.name())))
            }
        }
    }

    async fn store_view(&self) -> Result<StoreView, Failure> {
        let (reply_to, view) = oneshot::channel();
        self.ports.head.send(ReadHead(reply_to)).await.map_err(|_| stopped())?;
        await_reply(view, PATIENCE).await
    }

    pub(in crate::service) async fn head(&self) -> Result<Head, Failure> {
        Ok(self.store_view().await?.head)
    }

    pub(in crate::service) async fn account(&self, account: AccountId) -> Result<AccountView, Failure> {
        let (reply_to, view) = oneshot::channel();
        self.ports.account.send(ReadAccount { account, reply_to }).await.map_err(|_| stopped())?;
        await_reply(view, PATIENCE).await
    }

    pub(in crate::service) async fn collect(&self, within: Duration) -> Result<Collected, Failure> {
        let requested = tokio::time::Instant::now();
        let (reply_to, collected) = oneshot::channel();
        self.ports.collect.send(Collect(reply_to)).await.map_err(|_| stopped())?;
        let collected = self.explain_timeout(await_reply(collected, within).await).await?;

        if let Some(board) = &self.ports.settled_logs {
            board.do_send(LogsSettled { requested, collected: collected.clone() });
        }
        Ok(collected)
    }

    /// Makes a voter collect all logs once an hour, which is how it learns that idle sites have empty logs (V11).
    pub(crate) async fn collect_regularly(self) {
        const INTERVAL: Duration = Duration::from_hours(1);
        loop {
            tokio::time::sleep(INTERVAL).await;
            let Ok(status) = self.board_status().await else { return };
            if status.state == State::Ready && !status.is_shop(self.node) && status.reaches_majority() {
                drop(self.collect(PATIENCE).await);
            }
        }
    }

    /// Replaces the failure `timed_out` by one that names the missing nodes.
    pub(in crate::service) async fn explain_timeout(
        &self,
        collected: Result<Collected, Failure>,
    ) -> Result<Collected, Failure> {
        match collected {
            Err(Failure { code: FailureCode::TimedOut, .. }) => Err(self.settlement_timeout().await?),
            collected => collected,
        }
    }

    /// Returns the failure for a settlement that took too long. It names the missing nodes if they are the reason.
    pub(in crate::service) async fn settlement_timeout(&self) -> Result<Failure, Failure> {
        let status = self.board_status().await?;
        let members = self.read_members().await?;
        let nodes = self.nodes(&members);
        let voters = members.voters_among(nodes.len());
        let (reachable, unreachable): (Vec<_>, Vec<_>) = nodes
            .iter()
            .filter(|node| voters.include(**node))
            .partition(|node| **node == self.node || status.peers_up.contains(node));
        let mut explanation = String::new();
        if !voters.are_enough(reachable.iter().copied()) {
            let count = reachable.len() + unreachable.len();
            let unreachable = unreachable.iter().map(|node| node.as_str()).collect::<Vec<_>>().join(", ");
            explanation = format!(
                ": {} of {count} nodes must take part, and this node cannot reach {unreachable}",
                voters.majority()
            );
        } else if status.has_backlog() {
            explanation = format!(": {}", waiting_text(&[self.node].into()));
        }
        Ok(failure(FailureCode::TimedOut, format!("No settlement finished in time{explanation}. Try again.")))
    }

    /// Returns entries of this home's log from a seq on.
    pub(super) async fn log_page(&self, from: Seq) -> Result<(Vec<Entry>, Extras), Failure> {
        let (reply_to, entries) = oneshot::channel();
        let read = ReadLog { from, count: LOG_PAGE_MAX, reply_to };
        self.ports.log.send(read).await.map_err(|_| stopped())?;
        await_reply(entries, PATIENCE).await
    }

    pub(in crate::service) async fn search_log(&self, query: LogQuery) -> Result<LogExcerpt, Failure> {
        let (reply_to, excerpt) = oneshot::channel();
        self.ports.search_log.send(SearchLog { query, reply_to }).await.map_err(|_| stopped())?;
        await_reply(excerpt, PATIENCE).await
    }

    async fn log(&self, from: Seq) -> Result<ReplyBody, Failure> {
        let (entries, extras) = self.log_page(from).await?;
        let entries = entries.into_iter().map(|entry| LogEntry(entry.seq, entry.operation)).collect();
        Ok(if extras.is_blank() { ReplyBody::Log(entries) } else { ReplyBody::Entries { entries, extras } })
    }

    async fn chain(&self, from: Height, to: Height) -> Result<ReplyBody, Failure> {
        let height = self.head().await?.height;
        let from = from.max(Height(1));
        let to = to.min(height);
        let blocks = if from > to { Vec::new() } else { self.blocks(from, to).await? };
        Ok(ReplyBody::Chain { height, blocks })
    }

    /// Reads about a page of blocks, beginning with `from`. The chain must have them.
    pub(in crate::service) async fn blocks(&self, from: Height, to: Height) -> Result<Vec<Arc<Block>>, Failure> {
        let (reply_to, blocks) = oneshot::channel();
        let request = BlocksRequest { from, to };
        let reader = BlocksReader::Blocks(reply_to);
        let read = ReadBlocks { request, bytes_max: CHAIN_PAGE_BYTES, reader };
        self.ports.blocks.send(read).await.map_err(|_| stopped())?;
        await_reply(blocks, PATIENCE).await?.map_err(|error| match error {
            // The advice for the operator of this node does not help a client.
            StoreError::Corrupt { key, what } => {
                failure(FailureCode::Store, format!("{key} is damaged at this node ({what}). Ask another node."))
            }
            error => failure(FailureCode::Store, store_error_text(&error)),
        })
    }
}
