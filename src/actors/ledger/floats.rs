//! The Ledger's messages about floats, the accounts out of which a node makes advances (A5): their settings, their
//! debts, and warnings about those that cannot advance.

use std::time::Duration;

use actix::{AsyncContext as _, Context, Handler, Message as ActixMessage};
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::LedgerActor;
use crate::actors::shared::advice::join_reasons;
use crate::ledger::{AdvanceAlso, DebtsPage, Float, Home, Overdraft};
use crate::types::AccountId;

/// Interval at which the Ledger checks that its floats can advance.
const CHECK_EVERY: Duration = Duration::from_secs(5);

/// Pauses between two steps of a survey of the debts, and between two surveys. 20,000 debts take about three seconds.
const SURVEY_STEP_PAUSE: Duration = Duration::from_millis(10);
const SURVEY_PAUSE: Duration = Duration::from_secs(1);

/// Gives the Ledger the floats out of which it advances money.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct UseFloats(pub(crate) Vec<Float>);

/// Tells the Ledger which orders get advances besides the sales of ordinary accounts.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct UseAdvanceAlso(pub(crate) AdvanceAlso);

/// Tells the Ledger which accounts may borrow without having the funds (A15).
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct UseOverdrafts(pub(crate) Vec<Overdraft>);

/// Reads a page of the debts to an account. The answer is `None` if the account does not exist.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct ReadDebts {
    pub(crate) float: AccountId,
    pub(crate) after: Option<AccountId>,
    pub(crate) count: usize,
    pub(crate) reply_to: oneshot::Sender<Option<DebtsPage>>,
}

/// Reads the sums of all floats of this node.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct ReadFloats(pub(crate) oneshot::Sender<Vec<DebtsPage>>);

/// Returns why floats of this node make no advances, for its status and its log.
pub(super) fn float_trouble(home: &Home) -> Option<String> {
    let faults = home.float_faults().map(|(float, fault)| format!("{float} advances nothing: {fault}"));
    let of_overdrafts = home.overdraft_faults().map(|(setting, fault)| format!("--overdraft {setting}: {fault}"));
    faults.chain(of_overdrafts).fold(None, |all, next| join_reasons([all, Some(next)]))
}

impl Handler<UseFloats> for LedgerActor {
    type Result = ();

    fn handle(&mut self, UseFloats(floats): UseFloats, ctx: &mut Context<Self>) {
        self.core.set_floats(floats);
        if std::mem::replace(&mut self.has_float_timer, true) {
            return;
        }
        let mut logged = None;
        ctx.run_interval(CHECK_EVERY, move |actor, _| {
            let trouble = float_trouble(&actor.core);
            match &trouble {
                _ if trouble == logged || !actor.core.is_ready() => return,
                Some(trouble) => warn!("{trouble}"),
                None => info!("all floats can advance now"),
            }
            logged = trouble;
        });
    }
}

impl Handler<UseAdvanceAlso> for LedgerActor {
    type Result = ();

    fn handle(&mut self, UseAdvanceAlso(also): UseAdvanceAlso, _: &mut Context<Self>) {
        self.core.set_advance_also(also);
    }
}

impl Handler<UseOverdrafts> for LedgerActor {
    type Result = ();

    fn handle(&mut self, UseOverdrafts(overdrafts): UseOverdrafts, ctx: &mut Context<Self>) {
        let needs_survey = !overdrafts.is_empty();
        self.core.set_overdrafts(overdrafts);
        if needs_survey && !std::mem::replace(&mut self.has_survey_timer, true) {
            self.survey_debts(ctx);
        }
    }
}

impl LedgerActor {
    /// Keeps the sums of the debts within overdrafts up to date.
    fn survey_debts(&mut self, ctx: &mut Context<Self>) {
        let is_complete = self.core.survey_debts();
        ctx.run_later(if is_complete { SURVEY_PAUSE } else { SURVEY_STEP_PAUSE }, Self::survey_debts);
    }
}

impl Handler<ReadDebts> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadDebts { float, after, count, reply_to }: ReadDebts, _: &mut Context<Self>) {
        let page = self.core.debts_page(float, after, count);
        // The size limits the answers that may wait for the store.
        let size = 1 + page.as_ref().map_or(0, |page| page.debts.len()) / super::readers::ENTRIES;
        self.reply_to_reader(reply_to, page, size);
    }
}

impl Handler<ReadFloats> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReadFloats(reply_to): ReadFloats, _: &mut Context<Self>) {
        self.reply_to_reader(reply_to, self.core.floats(), 1);
    }
}
