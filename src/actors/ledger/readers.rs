//! Queries to the Ledger, which change nothing. Each answer waits until the state that it reveals is durable (R3),
//! except for [`Recall`], [`FindUse`], [`HaveOtherSites`], [`ReadPredecessors`] and [`ReadReplacements`], whose answers
//! are no outcomes.
//!
//! Some callers wait for a *collection*: the first phase of Paxos, which gets the unsettled logs of all nodes for the
//! next block. A [`Ticket`] identifies such a caller in the ledger.

use std::collections::{BTreeMap, VecDeque};

use actix::{Context, Handler, MessageResult};
use tokio::sync::oneshot;

use super::held::HeldAction;
use super::{LedgerActor, VIEWS_MAX};
use crate::actors::message::{
    AccountView, BankView, Collect, Collected, FindUse, HaveOtherSites, ReadAccount, ReadBank, ReadHoldPayers,
    ReadHoldTrace, ReadHolds, ReadHoldsAfter, ReadListed, ReadLog, ReadMembers, ReadPredecessors, ReadReplacements,
    ReadTrace, ReadUnsettled, ReadWholeBalance, Recall, SearchLog,
};
use crate::actors::shared::task::next_turn;
use crate::ledger::effect::WaitsFor;
use crate::ledger::home::Tracing;
use crate::ledger::{Action, Approval, Entry, Found, Home, Ticket};
use crate::types::{Amount, Seq, sum};
use crate::wire::client::{AccountsPage, Condition, ListedAccount};

/// Maximum size of the answers that wait for a store that does not answer. Further readers have to ask again.
const HELD_MAX: usize = 1_024;

/// Number of log entries that add 1 to the size of an answer.
pub(super) const ENTRIES: usize = 64;

/// Batch of the tickets that wait for a collection. Batches of transfers begin at 1.
const READERS_BATCH: u64 = 0;

/// Readers that wait for an answer.
#[derive(Default)]
pub(super) struct Readers {
    /// Readers that wait for a collection, by the index of their ticket.
    collecting: BTreeMap<u32, oneshot::Sender<Collected>>,
    /// Ids that are looked up one after the other.
    tracing: VecDeque<(Tracing, oneshot::Sender<Vec<Found>>)>,
    last_index: u32,
}

impl Readers {
    /// Answers a reader that waited for a collection.
    pub(super) fn collected(&mut self, ticket: Ticket, collected: Collected) {
        if let Some(reply_to) = self.collecting.remove(&ticket.index) {
            drop(reply_to.send(collected));
        }
    }

    /// Forgets clients that have disconnected. So a drain that nobody waits for ends.
    pub(super) fn forget_disconnected(&mut self, home: &mut Home) {
        let gone = self.collecting.iter().filter(|(_, waiting)| waiting.is_closed());
        for index in gone.map(|(index, _)| *index).collect::<Vec<_>>() {
            self.stop_collecting(home, Ticket { batch: READERS_BATCH, index });
        }
    }

    /// Returns a ticket for a client that waits for a collection, or `None` if there are too many.
    pub(super) fn wait_for_collection(
        &mut self,
        home: &mut Home,
        reply_to: oneshot::Sender<Collected>,
    ) -> Option<Ticket> {
        self.forget_disconnected(home);
        if self.collecting.len() >= HELD_MAX {
            return None;
        }
        self.last_index = self.last_index.wrapping_add(1);
        self.collecting.insert(self.last_index, reply_to);
        Some(Ticket { batch: READERS_BATCH, index: self.last_index })
    }

    pub(super) fn stop_collecting(&mut self, home: &mut Home, ticket: Ticket) {
        self.collecting.remove(&ticket.index);
        home.stop_collecting(ticket);
    }
}

impl LedgerActor {
    /// Answers a reader when the state is durable. `size` counts toward [`HELD_MAX`].
    pub(super) fn reply_to_reader<T: 'static>(&mut self, reply_to: oneshot::Sender<T>, answer: T, size: usize) {
        self.reply_after(WaitsFor::All, reply_to, answer, size);
    }

    fn reply_after<T: 'static>(&mut self, writes: WaitsFor, reply_to: oneshot::Sender<T>, answer: T, size: usize) {
        if self.outbox.held().reader_replies >= HELD_MAX {
            return;
        }
        let reply = Box::new(move || drop(reply_to.send(answer)));
        self.perform_after(writes, HeldAction::ReaderReply { size, reply });
    }

    fn bank_view(&self) -> BankView {
        let seqs = (self.core.log_first().0..).map(Seq);
        let entry = |(seq, operation): (Seq, &_)| Entry { origin: self.me, seq, operation: *operation };
        BankView {
            height: self.core.bank().height(),
            tip: self.core.bank().tip(),
            state: self.core.bank().state(),
            settled: self.core.bank().balances().sorted().map(|(account, amount)| (account, *amount)).collect(),
            spendable: self.core.all_spendable().collect(),
            log: seqs.zip(self.core.log()).map(entry).collect(),
            waiting: self.core.waiting_len(),
            remembered: self.core.remembered_len(),
        }
    }

    /// Continues the lookup of the first id. Other messages are handled between two parts of it.
    fn continue_tracing(&mut self, ctx: &mut Context<Self>) {
        let waiting = &mut self.readers.tracing;
        waiting.retain(|(_, reply_to)| !reply_to.is_closed());
        let Some((tracing, _)) = waiting.front_mut() else { return };

        if let Some(traces) = self.core.go_on_tracing(tracing)
            && let Some((_, reply_to)) = waiting.pop_front()
        {
            self.reply_to_reader(reply_to, traces, 1);
        }

        if !self.readers.tracing.is_empty() {
            next_turn(ctx, Self::continue_tracing);
        }
    }
}

impl Handler<ReadBank> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadBank(reply_to): ReadBank, _: &mut Context<Self>) {
        if self.outbox.held().views >= VIEWS_MAX {
            return;
        }

        let view = Box::new(self.bank_view());
        self.perform_after(WaitsFor::All, HeldAction::View(reply_to, view));
    }
}

impl Handler<ReadAccount> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadAccount { account, reply_to }: ReadAccount, _: &mut Context<Self>) {
        self.update_time();
        let bank = self.core.bank();
        let spendable =
            self.core.spendable(account).map(|free| if self.core.has_expired(account) { Amount::ZERO } else { free });
        let state = self.core.state_of(account);
        let view = AccountView { height: bank.height(), settled: bank.balance(account), spendable, state };
        self.reply_to_reader(reply_to, view, 1);
    }
}

impl Handler<ReadHolds> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadHolds { account, reply_to }: ReadHolds, _: &mut Context<Self>) {
        self.update_time();
        let holds = self.core.holds_about(account);
        let size = 1 + holds.len() / ENTRIES;
        self.reply_to_reader(reply_to, holds, size);
    }
}

impl Handler<ReadListed> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadListed { accounts, may_read, reply_to }: ReadListed, _: &mut Context<Self>) {
        self.update_time();
        let bank = self.core.bank();

        let row = |account| {
            let parts: Vec<_> =
                bank.parts_of(account).filter(|(part, _)| *part == account || may_read(*part)).collect();
            let total = sum(parts.iter().map(|(_, at)| *bank.balances().at(*at)));
            let held = sum(parts.iter().map(|(part, _)| bank.marks().held_of(*part)));
            let owed = sum(parts.iter().map(|(part, _)| bank.marks().debts().owed_by(*part)));
            ListedAccount {
                account,
                state: self.core.state_of(account),
                total,
                held,
                owed,
                expires_ms: self.core.expires_ms(account),
                is_expired: self.core.has_expired(account),
                refill: self.core.refill_of(account),
                packs: self.core.settled_packs(account, total.saturating_sub(owed)),
                zone: self.core.zone_of_packs(account),
            }
        };

        let page = AccountsPage {
            height: bank.height(),
            accounts: accounts.into_iter().map(row).collect(),
            ..AccountsPage::default()
        };
        let size = 1 + page.accounts.len() / ENTRIES;
        self.reply_to_reader(reply_to, page, size);
    }
}

impl Handler<ReadWholeBalance> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadWholeBalance { account, reply_to }: ReadWholeBalance, _: &mut Context<Self>) {
        self.update_time();
        self.reply_to_reader(reply_to, self.core.whole_balance(account), 1);
    }
}

impl Handler<ReadHoldsAfter> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadHoldsAfter { account, after, count, reply_to }: ReadHoldsAfter, _: &mut Context<Self>) {
        let holds = self.core.holds_after(account, after, count);
        let size = 1 + holds.len() / ENTRIES;
        self.reply_to_reader(reply_to, holds, size);
    }
}

impl Handler<ReadLog> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadLog { from, count, reply_to }: ReadLog, _: &mut Context<Self>) {
        let entries = self.core.log_from(from, count);
        let extras = self.core.extras_from(from, count);
        let size = 1 + entries.len() / ENTRIES;
        self.reply_to_reader(reply_to, (entries, extras), size);
    }
}

impl Handler<ReadUnsettled> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadUnsettled(reply_to): ReadUnsettled, _: &mut Context<Self>) {
        let units = self.core.bank().units();
        let amounts = self.core.log().filter_map(|operation| match operation.action {
            Action::Transfer { from, amount, .. } if units.position_of(from) == 0 => Some(u128::from(amount.units())),
            Action::Transfer { .. } | Action::Open { .. } | Action::Hold { .. } | Action::Set { .. } => None,
        });
        let unsettled = amounts.sum();
        self.reply_to_reader(reply_to, unsettled, 1);
    }
}

impl Handler<ReadTrace> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadTrace { id, reply_to }: ReadTrace, ctx: &mut Context<Self>) {
        if self.readers.tracing.len() >= HELD_MAX {
            return;
        }
        self.readers.tracing.push_back((self.core.trace(id), reply_to));
        if self.readers.tracing.len() == 1 {
            self.continue_tracing(ctx);
        }
    }
}

impl Handler<ReadHoldTrace> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadHoldTrace { id, reply_to }: ReadHoldTrace, _: &mut Context<Self>) {
        let entries = self.core.trace_hold(id);

        // A settled hold is durable at a majority, and an unsettled one once its own write is done (R3). If a hold lacks
        // its details, the caller will read its block from this node's store.
        let is_durable = |approval: Approval| approval.height.is_some() || self.outbox.held().is_written(approval.seq);
        let is_complete = entries.iter().all(|found| found.approval_with_details().is_some_and(is_durable));
        let writes = if is_complete { WaitsFor::Nothing } else { WaitsFor::All };
        self.reply_after(writes, reply_to, (self.core.bank().height(), entries), 1);
    }
}

impl Handler<ReadHoldPayers> for LedgerActor {
    type Result = MessageResult<ReadHoldPayers>;

    fn handle(&mut self, ReadHoldPayers(holds): ReadHoldPayers, _: &mut Context<Self>) -> Self::Result {
        MessageResult(holds.iter().map(|(id, listed)| self.core.payers_of_hold(*id, listed)).collect())
    }
}

impl Handler<SearchLog> for LedgerActor {
    type Result = ();

    fn handle(&mut self, SearchLog { query, reply_to }: SearchLog, _: &mut Context<Self>) {
        let excerpt = self.core.search_log(&query);

        // The answer reveals only its entries and the height, so it need not wait for the writes of other callers.
        let held = self.outbox.held();
        let is_durable = held.blocks == 0 && excerpt.entries.iter().all(|entry| held.is_written(entry.seq));
        let size = 1 + excerpt.entries.len() / ENTRIES;
        self.reply_after(if is_durable { WaitsFor::Nothing } else { WaitsFor::All }, reply_to, excerpt, size);
    }
}

impl Handler<HaveOtherSites> for LedgerActor {
    type Result = bool;

    fn handle(&mut self, HaveOtherSites(parts): HaveOtherSites, _: &mut Context<Self>) -> bool {
        parts.into_iter().any(|part| self.core.has_other_sites(part))
    }
}

impl Handler<Recall> for LedgerActor {
    type Result = MessageResult<Recall>;

    fn handle(&mut self, Recall(ids): Recall, _: &mut Context<Self>) -> Self::Result {
        let home = &self.core;
        if !home.is_ready() {
            return MessageResult((Condition::Starting, Vec::new()));
        }
        let condition = match (home.is_paused(), home.is_draining()) {
            (true, _) => Condition::Stopped,
            (false, true) => Condition::Drained,
            (false, false) => Condition::Ready,
        };
        MessageResult((condition, ids.into_iter().map(|(id, account)| home.recall(id, account)).collect()))
    }
}

impl Handler<FindUse> for LedgerActor {
    type Result = MessageResult<FindUse>;

    fn handle(&mut self, FindUse { account, key, past, or_waiting }: FindUse, _: &mut Context<Self>) -> Self::Result {
        if or_waiting && self.core.has_waiting_order(account, &key) {
            return MessageResult(Err(crate::ledger::Answer::Pending));
        }
        MessageResult(self.core.find_use(account, &key, &past))
    }
}

impl Handler<ReadReplacements> for LedgerActor {
    type Result = MessageResult<ReadReplacements>;

    fn handle(&mut self, _: ReadReplacements, _: &mut Context<Self>) -> Self::Result {
        MessageResult((self.core.bank().height(), self.core.unsettled_replacements()))
    }
}

impl Handler<ReadPredecessors> for LedgerActor {
    type Result = MessageResult<ReadPredecessors>;

    fn handle(&mut self, read: ReadPredecessors, _: &mut Context<Self>) -> Self::Result {
        let successor = if read.of_last_successor { self.core.last_successor(read.account) } else { None };
        MessageResult(self.core.predecessors(successor.unwrap_or(read.account)))
    }
}

impl Handler<Collect> for LedgerActor {
    type Result = ();

    fn handle(&mut self, Collect(reply_to): Collect, ctx: &mut Context<Self>) {
        let Some(ticket) = self.readers.wait_for_collection(&mut self.core, reply_to) else { return };
        let effects = self.core.collect(ticket);
        self.enqueue(effects, ctx);
    }
}

impl Handler<ReadMembers> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadMembers(reply_to): ReadMembers, _: &mut Context<Self>) {
        self.reply_to_reader(reply_to, self.core.bank().members().clone(), 1);
    }
}

#[cfg(test)]
mod tests;
