//! Expiry rules, sweeps and refills at the Ledger: the request for a rule, and the question about them.

use std::time::Duration;

use actix::{Context, Handler, Message as ActixMessage, MessageResult};
use tokio::sync::oneshot;

use super::LedgerActor;
use crate::actors::message::Collected;
use crate::ledger::bank::schedules::ExpiryRuleError;
use crate::ledger::{Change, DueWork, ExpiryRule};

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

/// Reads the expiry rules of the bank, and the sweeps and refills that are due at this home.
#[derive(Debug, ActixMessage)]
#[rtype(result = "(Vec<ExpiryRule>, DueWork)")]
pub(crate) struct ReadSchedules;

impl Handler<SetExpiryRule> for LedgerActor {
    type Result = Result<(), ExpiryRuleError>;

    fn handle(&mut self, request: SetExpiryRule, ctx: &mut Context<Self>) -> Self::Result {
        let SetExpiryRule { rule, within, reply_to } = request;
        self.core.bank().check_expiry_rule(&rule)?;
        self.request_change(within, reply_to, ctx, |core, ticket| core.change(ticket, Change::Expiry(rule)));
        Ok(())
    }
}

impl Handler<ReadSchedules> for LedgerActor {
    type Result = MessageResult<ReadSchedules>;

    fn handle(&mut self, _: ReadSchedules, _: &mut Context<Self>) -> Self::Result {
        self.keep_time();
        MessageResult((self.core.bank().expiry_rules().to_vec(), self.core.due_work()))
    }
}
