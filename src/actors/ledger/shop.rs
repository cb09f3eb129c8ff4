//! The start and the stop of a *shop*, a site without a vote (V8).
//!
//! A shop is *drained* before it stops: it moves its parts of the customers' accounts to other sites, so that the money
//! can be spent while it is off. After its start it asks for that money back.

use std::collections::BTreeSet;
use std::time::Duration;

use actix::{AsyncContext as _, Context, Handler, Message as ActixMessage};

use super::LedgerActor;

/// Interval at which a shop that has started checks whether it can ask for its customers' money.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The most accounts that the log names.
const NAMED_MAX: usize = 20;

/// Gives the Ledger of a shop the names of the accounts that it does not drain. It then takes back the money of the
/// others. Send it once.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct OpenShop(pub(crate) BTreeSet<String>);

/// Asks for a description of the customers' money at this site. The answer is `None` if there is none.
#[derive(ActixMessage)]
#[rtype(result = "Option<String>")]
pub(crate) struct ReadUndrained;

impl Handler<OpenShop> for LedgerActor {
    type Result = ();

    fn handle(&mut self, OpenShop(kept_names): OpenShop, ctx: &mut Context<Self>) {
        self.core.set_kept_names(kept_names);
        self.take_funds_back(false, ctx);
    }
}

impl LedgerActor {
    /// Asks once for the money, one interval after the node has become ready. If the request is lost, each account gets
    /// its money with its first payment.
    fn take_funds_back(&mut self, was_ready: bool, ctx: &mut Context<Self>) {
        self.update_time();
        // The links to the last voters come up a moment after those to a majority.
        if was_ready && let Some(effects) = self.core.take_funds_back() {
            return self.enqueue(effects, ctx);
        }
        let is_ready = self.core.is_ready();
        ctx.run_later(CHECK_INTERVAL, move |actor, ctx| actor.take_funds_back(is_ready, ctx));
    }
}

impl Handler<ReadUndrained> for LedgerActor {
    type Result = Option<String>;

    fn handle(&mut self, _: ReadUndrained, _: &mut Context<Self>) -> Option<String> {
        let left = self.core.undrained();
        let units = self.core.bank().units();
        let named = left.iter().take(NAMED_MAX);
        let named = named.map(|(account, amount)| format!("{} of {account}", units.of(*account).show(*amount)));
        let more = (left.len() > NAMED_MAX).then(|| format!("and money of {} more accounts", left.len() - NAMED_MAX));
        named.chain(more).reduce(|list, next| format!("{list}, {next}"))
    }
}
