//! Handles the messages that the Ledger gets from the other roles. [`RoleMessage`] documents each of them.
//!
//! A *collection* is the first phase of Paxos, which gathers the logs from which the Ledger *composes* a block. A shop
//! *delegates* its collections to a voter. A [`Lack`] is a peer's request for money from this site's part of an
//! account.

use std::sync::Arc;

use actix::{Context, Handler};
use tracing::debug;

use super::LedgerActor;
use super::held::HeldAction;
use crate::ledger::effect::{Effect, Urgency, WaitsFor};
use crate::ledger::home::own_entries_wait_for;
use crate::ledger::{Block, Change, HomeAction, Lack, Logs};
use crate::paxos::roles::{RoleMessage, ToLedger};
use crate::paxos::{CollectionOutcome, KnownOfYou};
use crate::types::{CollectionNumber, NodeId};

impl Handler<ToLedger> for LedgerActor {
    type Result = ();

    fn handle(&mut self, message: ToLedger, ctx: &mut Context<Self>) {
        match message {
            ToLedger::Examine(request) => self.examine(request),
            ToLedger::Compose(collection, logs) => self.compose(collection, &logs),
            ToLedger::CollectionDone(outcome) => self.end_collection(&outcome, ctx),
            ToLedger::Apply(block, urgency) => self.apply(&block, urgency, ctx),
            ToLedger::EntryFailed(failed) => {
                let effects = self.core.own_entry_failed(failed.seq, failed.fault);
                self.run(effects, ctx);
            }
            ToLedger::Witness(peer, known) => self.on_witness(peer, &known, ctx),
            ToLedger::Admitted => self.core.admit(),
            ToLedger::Ready => {
                self.keep_time();
                let effects = self.core.begin_serving();
                self.run(effects, ctx);
            }
            ToLedger::Distance(distance) => self.settlements.far.distances.learn(distance),
            // The Liaison adds what the voters say, and reports the result.
            ToLedger::LinkChanged(_) if self.settlements.delegates => {}
            ToLedger::LinkChanged(link) => self.set_links(&[(link.peer, link.up)], ctx),
            ToLedger::Reachable(sites) => self.set_links(&sites, ctx),
            ToLedger::DelegationDone(outcome) => {
                self.readers.forget_disconnected(&mut self.core);
                self.keep_time();
                let effects = self.core.delegation_done(outcome.began, outcome.not_heard.as_ref());
                self.run(effects, ctx);
            }
            ToLedger::CollectFor(ticket) => {
                self.keep_time();
                let effects = self.core.collect(ticket);
                self.run(effects, ctx);
            }
            ToLedger::StopCollectingFor(ticket) => self.core.stop_collecting(ticket),
            ToLedger::Limited(site) => self.core.limit_site(site),
            ToLedger::LimitedPull(pull) => self.on_limited_pull(pull, ctx),
            ToLedger::Allowance(notice) => {
                self.core.hear_allowance(&notice);
                self.notices.tell_backlogs(&self.core);
            }
            ToLedger::Pull(by, lacks) => {
                self.keep_time();
                self.give(by, &lacks, Vec::new(), ctx);
            }
        }
    }
}

impl LedgerActor {
    fn set_links(&mut self, peers: &[(NodeId, bool)], ctx: &mut Context<Self>) {
        self.keep_time();
        let effects = peers.iter().flat_map(|(peer, is_up)| self.core.set_link(*peer, *is_up)).collect();
        self.run(effects, ctx);
    }

    fn compose(&mut self, collection: CollectionNumber, logs: &Logs) {
        self.examiner.forget_own_prepare();
        self.keep_time();
        let composition = self.core.compose(logs);
        self.notices.tell_held_sites(&self.core);
        self.notices.tell_backlogs(&self.core);
        // The block depends only on chosen blocks, and on logs that were durable when they were offered (R3).
        if !self.outbox.is_halted() {
            self.neighbours.send(RoleMessage::Composed { collection, composition });
        }
        // Without a PREPARE the block contains this node's own log, which may not be durable yet.
        if let Logs::Offered(_) = logs {
            let held = HeldAction::EntriesDurable(collection);
            match own_entries_wait_for(self.outbox.held().blocks) {
                WaitsFor::Log => self.act_when_log_is_durable(held),
                WaitsFor::Nothing | WaitsFor::All => self.act_when_durable(held),
            }
        }
    }

    fn end_collection(&mut self, outcome: &CollectionOutcome, ctx: &mut Context<Self>) {
        debug!(?outcome, "collection over");
        self.examiner.forget_own_prepare();
        self.readers.forget_disconnected(&mut self.core);
        self.keep_time();
        let effects = self.core.collection_done(outcome.began, outcome.not_heard.as_ref());
        self.run(effects, ctx);
    }

    fn apply(&mut self, block: &Arc<Block>, urgency: Urgency, ctx: &mut Context<Self>) {
        // The Learner hurries only the blocks that were fetched.
        let was_fetched = urgency == Urgency::Now;
        self.core.count_for_limits(block, was_fetched);
        let urgency = if self.examiner.is_awaited(block.height()) { Urgency::Now } else { urgency };
        self.keep_time();
        if matches!(block.change(), Some(Change::FurtherUnit(_))) {
            self.decide_before_new_unit(ctx);
        }
        let before = self.core.bank().height();
        let effects = self.core.apply(block);
        self.core.drop_ended_backlogs();
        self.notices.tell_backlogs(&self.core);
        if let Some(site) = self.core.grows_by(block).filter(|_| self.core.bank().height() > before) {
            self.neighbours.send(RoleMessage::SiteAdded(site));
        }
        self.carry_out(effects, urgency, ctx);
    }

    /// Handles what a peer reports to know of this node, which reveals a store that went back (R13).
    fn on_witness(&mut self, peer: NodeId, known: &KnownOfYou, ctx: &mut Context<Self>) {
        self.keep_time();
        self.core.hear_clocks(peer, &known.clocks);
        self.clocks.share_time(&self.core);
        let effects = self.core.witness(peer, known.height, known.seq);
        self.give(peer, &known.lacks, effects, ctx);
    }

    /// Decides the requests of a peer for money (S6), and carries the result out after `effects`.
    pub(super) fn give(
        &mut self,
        peer: NodeId,
        lacks: &[Lack],
        mut effects: Vec<Effect<HomeAction>>,
        ctx: &mut Context<Self>,
    ) {
        let before = self.core.last_seq();
        effects.extend(self.core.pulled(peer, lacks));
        let has_given = self.core.last_seq() > before;
        if has_given && lacks.iter().any(Lack::is_urgent) {
            // The peer collects the gift. A block of this node would come between, without the gifts of other homes.
            self.settlements.far.settles();
        }
        self.run(effects, ctx);
        if has_given {
            self.renew_own_promise();
        }
    }
}
