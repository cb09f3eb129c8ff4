//! Requests to change the bank itself, such as its members, its format level (L12) or its expiry rules.
//!
//! Each change is a block of its own, so the caller is answered when a *collection*, the first phase of Paxos, has
//! ended.

use std::time::Duration;

use actix::{AsyncContext as _, Context, Handler, Message as ActixMessage, MessageResult};
use tokio::sync::oneshot;

use super::LedgerActor;
use crate::actors::message::{AdminCommand, ChangeBank, Collected};
use crate::ledger::bank::schedules::ExpiryRuleError;
use crate::ledger::effect::Effect;
use crate::ledger::{Change, DueWork, ExpiryRule, Home, HomeAction, Ticket, Unresolved};

/// Like `ChangeBank`, for a change that the caller has built.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct ProposeChange {
    /// The change.
    pub change: Change,
    /// Time after which the node gives up.
    pub within: Duration,
    /// Receives the end of the collection.
    pub reply_to: oneshot::Sender<Collected>,
}

/// Lets the Ledger use a format level at once, and raise the chain to it. All nodes must be able to read the level.
#[derive(Debug, ActixMessage)]
#[rtype(result = "bool")]
pub struct UseLevel(pub u8);

/// Asks the Ledger for an expiry rule. Unless the bank cannot have it, the answer comes as for any other change.
#[derive(Debug, ActixMessage)]
#[rtype(result = "Result<(), ExpiryRuleError>")]
pub(crate) struct SetExpiryRule {
    pub(crate) rule: ExpiryRule,
    /// Time after which the node gives up.
    pub(crate) within: Duration,
    /// Receives the end of the collection.
    pub(crate) reply_to: oneshot::Sender<Collected>,
}

/// Asks whether the bank could get an expiry rule, and changes nothing.
#[derive(Debug, ActixMessage)]
#[rtype(result = "Result<(), ExpiryRuleError>")]
pub(crate) struct CheckExpiryRule(pub(crate) ExpiryRule);

/// Reads the expiry rules of the bank, and the sweeps and refills that are due at this home.
#[derive(Debug, ActixMessage)]
#[rtype(result = "KnownSchedules")]
pub(crate) struct ReadSchedules;

/// The answer to [`ReadSchedules`].
#[derive(Debug, Default)]
pub(crate) struct KnownSchedules {
    pub(crate) rules: Vec<ExpiryRule>,
    pub(crate) due: DueWork,
    pub(crate) has_packs: bool,
    pub(crate) unresolved: Unresolved,
}

impl Handler<ChangeBank> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ChangeBank { wish, within, reply_to }: ChangeBank, ctx: &mut Context<Self>) {
        self.request_change(within, reply_to, ctx, |core, ticket| match wish {
            AdminCommand::Drain => core.drain(ticket),
            AdminCommand::Level(level) => core.change(ticket, Change::Level(level)),
            AdminCommand::Unit(unit) => core.change(ticket, Change::Unit(unit)),
            AdminCommand::Supply(to, total) => core.supply(ticket, to, total),
            AdminCommand::Store { node, incarnation, known } => core.replace(ticket, (node, incarnation), known),
            AdminCommand::Node { node, incarnation, known } => core.add(ticket, (node, incarnation), known),
            AdminCommand::Leave { node, heir, known } => core.remove(ticket, (node, heir), known),
        });
    }
}

impl Handler<ProposeChange> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ProposeChange { change, within, reply_to }: ProposeChange, ctx: &mut Context<Self>) {
        self.request_change(within, reply_to, ctx, |core, ticket| core.change(ticket, change));
    }
}

impl Handler<UseLevel> for LedgerActor {
    /// True if the raise begins with this message.
    type Result = bool;

    fn handle(&mut self, UseLevel(level): UseLevel, ctx: &mut Context<Self>) -> bool {
        let is_new = level > self.core.level();
        let effects = self.core.raise_level(level);
        self.enqueue(effects, ctx);
        is_new
    }
}

impl Handler<SetExpiryRule> for LedgerActor {
    type Result = Result<(), ExpiryRuleError>;

    fn handle(&mut self, request: SetExpiryRule, ctx: &mut Context<Self>) -> Self::Result {
        let SetExpiryRule { rule, within, reply_to } = request;
        self.core.bank().check_expiry_rule(&rule)?;
        self.request_change(within, reply_to, ctx, |core, ticket| core.change(ticket, Change::Expiry(rule)));
        Ok(())
    }
}

impl Handler<CheckExpiryRule> for LedgerActor {
    type Result = Result<(), ExpiryRuleError>;

    fn handle(&mut self, CheckExpiryRule(rule): CheckExpiryRule, _: &mut Context<Self>) -> Self::Result {
        self.core.bank().check_expiry_rule(&rule)
    }
}

impl Handler<ReadSchedules> for LedgerActor {
    type Result = MessageResult<ReadSchedules>;

    fn handle(&mut self, _: ReadSchedules, _: &mut Context<Self>) -> Self::Result {
        self.update_time();
        let bank = self.core.bank();
        let rules = bank.expiry_rules().to_vec();
        MessageResult(KnownSchedules {
            rules,
            due: self.core.due_work(),
            has_packs: bank.has_packs(),
            unresolved: self.core.unresolved(),
        })
    }
}

impl LedgerActor {
    /// Requests a change of the bank with `request`, and answers when its collection ends.
    pub(super) fn request_change(
        &mut self,
        within: Duration,
        reply_to: oneshot::Sender<Collected>,
        ctx: &mut Context<Self>,
        request: impl FnOnce(&mut Home, Ticket) -> Vec<Effect<HomeAction>>,
    ) {
        let Some(ticket) = self.readers.wait_for_collection(&mut self.core, reply_to) else { return };
        self.update_time();
        let effects = request(&mut self.core, ticket);
        self.enqueue(effects, ctx);

        // A change that was not made in time is given up, so that it surprises nobody later.
        ctx.run_later(within, move |actor, _| actor.readers.stop_collecting(&mut actor.core, ticket));
    }
}
