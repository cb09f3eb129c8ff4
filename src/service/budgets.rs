//! Applies the budget of a till's request to the waits of its node (A10).
//!
//! The HTTP server passes the budget over its shortcut. An order that comes over a socket gets a new one if it may be
//! approved locally.

use std::time::Duration;

use actix::{AsyncContext as _, Context, Handler, Message as ActixMessage};
use tokio::time::Instant;

use super::patience::timed_out;
use super::{ClientConnection, Service};
use crate::actors::message::Collected;
use crate::actors::shared::task::Task;
use crate::client::millis;
use crate::ledger::{Deadline, Order};
use crate::wire::client::Failure;
use crate::wire::reach::{Awaited, Budget, Readiness};

/// Reports that the call in this slot may no longer wait for its block.
#[derive(ActixMessage)]
#[rtype(result = "()")]
struct BudgetEnded(u32);

impl Service {
    /// Returns the budget of a request that has arrived at this time.
    pub(crate) fn budget_from(&self, arrived: Instant) -> Budget {
        Budget { site: self.node, signal: self.ports.reach.clone(), arrived }
    }

    /// Like [`Service::collect`], but ends with the budget if there is one.
    pub(super) async fn collect_within(&self, within: Duration, budget: Option<&Budget>) -> Result<Collected, Failure> {
        match budget {
            Some(budget) => budget.limit(Awaited::Block, self.collect(within)).await.ok_or_else(timed_out)?,
            None => self.collect(within).await,
        }
    }

    /// Like [`Service::check_ready`], but lets a till read while the node is starting.
    pub(super) async fn check_readable(&self, budget: Option<&Budget>) -> Result<(), Failure> {
        if budget.is_some_and(|budget| budget.signal.now().readiness == Readiness::Starting) {
            return Ok(());
        }
        self.check_ready().await
    }
}

impl ClientConnection {
    /// Gives an open call the budget of its order. `arrived` is set if the HTTP server has started that budget.
    pub(super) fn start_budget(
        &mut self,
        slot: u32,
        order: &mut Order,
        arrived: Option<Instant>,
        ctx: &mut Context<Self>,
    ) {
        let is_alone = matches!(order, Order::Legs { legs, .. } if legs.iter().any(|leg| leg.manner.is_alone));
        let Some(arrived) = arrived.or_else(|| is_alone.then(Instant::now)) else { return };
        let Some(call) = self.calls.get_mut(&slot) else { return };
        let budget = call.budget.insert(self.service.budget_from(arrived));

        match order {
            // The Ledger ends the wait of a payment.
            Order::Legs { legs, .. } => {
                let began = self.service.ports.steady.now().0.saturating_sub(millis(budget.began().elapsed()));
                for leg in legs {
                    leg.arrived = Some(Deadline(began));
                }
            }

            // A change of an account is decided at once, and then waits for its block.
            Order::Account(_) => {
                let budget = budget.clone();
                let connection = ctx.address();
                call.budget_timer = Some(Task::spawn(async move {
                    budget.wait_for(Awaited::Block).await;
                    connection.do_send(BudgetEnded(slot));
                }));
            }
            _ => {}
        }
    }
}

impl Handler<BudgetEnded> for ClientConnection {
    type Result = ();

    fn handle(&mut self, BudgetEnded(slot): BudgetEnded, ctx: &mut Context<Self>) {
        let Some(call) = self.calls.get_mut(&slot) else { return };

        // The order may still be in preparation, and then finds that its waiting time is over.
        self.deadlines.remove(&(call.until, slot));
        call.until = Instant::now();
        self.stop_waiting([slot], ctx);
    }
}
