//! Prepares an order for the Ledger, which decides from memory alone. There are three steps:
//!
//! 1. If the order uses a feature that needs a higher format level, the level is raised.
//! 2. The index finds the order's *past*: earlier payments with the same reference, and earlier refunds.
//! 3. Some orders wait for a settlement, because the log of another site may matter.
//!
//! A *leg* is one payment, hold, charge, release or refund, and has a *request* for each of its payers (`shares`).

use std::time::Duration;

use tokio::sync::oneshot;

use crate::actors::index::{ReadPast, Statements};
use crate::actors::ledger::TurnsAway;
use crate::ledger::home::{PATIENCE_MS, waiting_ms_max};
use crate::ledger::{
    AccountState, Deadline, Described, Details, LEVEL_FIRST, LEVEL_WITH_EXTENDED_NAMES, LEVEL_WITH_PAYMENTS_OF_NOTHING,
    LEVEL_WITH_REFERENCES_ELSEWHERE, LEVEL_WITH_SCHEDULES, LEVEL_WITH_SUCCESSORS, LEVEL_WITH_UNIT, Leg, Order, Past,
    Schedule,
};
use crate::service::patience::await_reply;
use crate::service::{Service, bad_call, stopped};
use crate::store::index::{PastQuery, Question};
use crate::types::{AccountId, Height};
use crate::wire::client::Failure;
use crate::wire::reach::Budget;
use crate::wire::wall_clock_ms;

/// Time limit for an answer of the index.
const INDEX_WITHIN: Duration = Duration::from_secs(10);

/// Time limit for a settlement that an order without a deadline waits for.
pub(in crate::service) const SETTLED_WITHIN: Duration = Duration::from_secs(5);

/// An order after its look-ups.
pub(in crate::service) enum Prepared {
    Ready(Order),
    AwaitsSettlement(Order, AwaitedSettlement),
    /// Only the chain has the payers of a hold that the order ends.
    AwaitsBlocks(Order),
    /// The store is down or the node is suspended, so each request of the order gets `NotReady`.
    TurnedAway {
        requests: usize,
    },
}

/// A settlement that must end before the Ledger gets an order.
#[derive(Clone, Copy)]
pub(in crate::service) struct AwaitedSettlement {
    /// The time limit. For an optional settlement, the budget of a till replaces it.
    pub(in crate::service) within: Duration,
    /// The time from which the Ledger decides the order although the settlement has failed. With 0 it always does, and
    /// with `NEVER` the order fails with the settlement.
    pub(in crate::service) optional_from: Deadline,
}

impl AwaitedSettlement {
    fn is_optional(self) -> bool {
        self.optional_from == Deadline(0)
    }
}

impl Service {
    /// Returns true if an order may need a higher format level, the index or a settlement. Other orders go straight to
    /// the Ledger.
    pub(super) fn needs_preparation(&self, order: &Order) -> bool {
        let is_plain = match order {
            Order::Legs { legs, together } => {
                !together
                    && legs.iter().all(|leg| leg.level() == LEVEL_FIRST && !leg.needs_card_history())
                    && !self.has_successor_in(legs)
            }
            Order::Transfers(requests, _) => !self.names_successor(requests),
            Order::Account(order) => order.state().is_none() && order.details.is_empty(),
            _ => true,
        };
        !is_plain || !self.has_room_for_names(order)
    }

    /// Raises the format level of the chain if the order needs that, and gets what the Ledger must know to decide it.
    pub(super) async fn prepare(&self, index: &Statements, mut order: Order) -> Result<Prepared, Failure> {
        order.check_times(wall_clock_ms()).map_err(|error| bad_call(error.to_string()))?;
        // The steps below may wait for blocks to be written.
        let is_hindered = self.ports.store_health.is_down() || self.ports.suspension.is_active();
        if is_hindered && Box::pin(self.would_be_turned_away(index, &order)).await? {
            return Ok(Prepared::TurnedAway { requests: order.len() });
        }

        if !self.has_room_for_names(&order) {
            self.allow_level(LEVEL_WITH_EXTENDED_NAMES).await?;
        }
        if let Order::Transfers(requests, until) = order {
            order = Box::pin(self.with_first_attempts(index, requests, until)).await?;
        }
        if let Order::Account(order) = &mut order {
            if let Some(successor) = order.successor() {
                self.allow_level(LEVEL_WITH_SUCCESSORS).await?;
                order.is_successor_used = Box::pin(self.has_payments(index, successor.whole())).await;
            }
            // An end needs a rule, which has raised the level.
            if order.schedule().and_then(Schedule::refill).is_some() {
                self.allow_level(LEVEL_WITH_SCHEDULES).await?;
            }
            if !order.details.is_empty() {
                self.prepare_reference(index, order).await?;
            }
        }
        let settlement = match (order.new_state(), &mut order) {
            (_, Order::Legs { legs, together }) => {
                if self.has_successor_in(legs) {
                    Box::pin(self.add_earlier_holders(legs, *together)).await?;
                }
                for leg in legs.iter_mut() {
                    self.ask_about_key(leg);
                }
                self.allow_keys(legs).await?;
                self.allow_level(needed_level(legs, *together)).await?;
                self.look_up(index, legs).await?;

                // The histories come first. If a card's first block arrives after this decision against a settlement,
                // the Ledger finds its history outdated and has the order retried, instead of refusing it.
                self.read_card_histories(index, legs).await?;
                self.settlement_for_legs(legs).await?
            }
            // The logs of other sites may have debts, and the opening of the successor (C1).
            (_, Order::Account(order)) if order.successor().is_some() => self.short_settlement().await?,
            (_, Order::Account(order)) if order.schedule().is_some() => self.settlement_for_schedule(order).await?,
            (Some(state), _) => {
                self.allow_level(LEVEL_WITH_UNIT).await?;
                // Payments from other homes must arrive before the account is closed.
                let settlement = AwaitedSettlement { within: SETTLED_WITHIN, optional_from: Deadline::NEVER };
                (state == AccountState::Closed).then_some(settlement)
            }
            _ => None,
        };
        Ok(match settlement {
            Some(settlement) => Prepared::AwaitsSettlement(order, settlement),
            None => Prepared::Ready(order),
        })
    }

    /// Returns the settlement that any of these legs needs. One settlement serves them all.
    async fn settlement_for_legs(&self, legs: &[Leg]) -> Result<Option<AwaitedSettlement>, Failure> {
        if let Some(settlement) = self.settlement_for_refunds(legs).await? {
            return Ok(Some(settlement));
        }
        if let Some(settlement) = self.settlement_for_holds(legs).await? {
            return Ok(Some(settlement));
        }
        self.settlement_for_resales(legs).await
    }

    /// Returns a settlement that an order can do without, unless this node is cut off.
    pub(in crate::service) async fn short_settlement(&self) -> Result<Option<AwaitedSettlement>, Failure> {
        let within = Duration::from_millis(PATIENCE_MS);
        Ok((!self.is_cut_off().await?).then_some(AwaitedSettlement { within, optional_from: Deadline(0) }))
    }

    /// Waits for the settlement that an order needs, and looks up the payments that it has brought.
    pub(super) async fn settle_for(
        &self,
        index: &Statements,
        mut order: Order,
        settlement: AwaitedSettlement,
        budget: Option<&Budget>,
    ) -> Result<Order, Failure> {
        let collected = match budget {
            Some(_) if settlement.is_optional() => self.collect_within(self.waiting_time(&order), budget).await,
            _ => self.collect(settlement.within).await,
        };

        match (collected, &mut order) {
            (Ok(collected), Order::Legs { legs, .. }) => {
                for sale in legs.iter_mut().filter_map(|leg| leg.sale.as_mut()) {
                    sale.not_heard = Some(collected.not_heard.clone());
                }
                self.look_up_at(index, legs, Some(collected.height)).await?;
            }
            (Err(failure), _) if self.ports.steady.now() < settlement.optional_from => return Err(failure),
            _ => {}
        }
        if let Order::Legs { legs, .. } = &mut order {
            self.read_card_histories(index, legs).await?;
        }
        Ok(order)
    }

    /// Returns how long a till's order can wait without being refused as too late.
    fn waiting_time(&self, order: &Order) -> Duration {
        let deadline = order.legs().iter().map(|leg| leg.payment.until).min().unwrap_or(Deadline::NEVER);
        crate::service::within(waiting_ms_max(deadline.0.saturating_sub(self.ports.steady.now().0)))
    }

    /// Returns true if the Ledger would not accept an order, because the store is down and the order is new (R10).
    async fn would_be_turned_away(&self, index: &Statements, order: &Order) -> Result<bool, Failure> {
        let mut order = order.clone();
        if let Order::Legs { legs, .. } = &mut order {
            self.look_up_past(index, legs, None).await?;
        }
        self.ports.turns_away.send(TurnsAway(order)).await.map_err(|_| stopped())
    }

    /// Returns true if the names in an order need no higher format level (N2).
    fn has_room_for_names(&self, order: &Order) -> bool {
        // Clients cancel and reopen at all sites, also for accounts that use nothing new. The level stays for that.
        self.ports.facts().level() >= LEVEL_WITH_EXTENDED_NAMES || order.is_withdrawal() || !order.is_extended()
    }

    /// Adds what the index knows of earlier payments.
    pub(super) async fn look_up(&self, index: &Statements, legs: &mut [Leg]) -> Result<(), Failure> {
        let shares = || legs.iter().flat_map(Leg::shares);
        let at_site = shares().find(|share| share.details.reference.is_some() && share.request.from.is_remote_part());
        let at_site = at_site.map(|share| share.request.from);
        let durable = match at_site {
            Some(remote_part) => Some(self.height_for_part(remote_part).await?),
            // The payment to refund may be in the last block.
            None if shares().any(|share| share.details.is_refund()) => Some(self.head().await?.height),
            None => None,
        };
        self.look_up_at(index, legs, durable).await
    }

    /// Returns the height that the index needs for the references of a remote part. The home of its account may have
    /// used one in the last block that the Ledger knows (S10).
    pub(super) async fn height_for_part(&self, remote_part: AccountId) -> Result<Height, Failure> {
        Ok(self.status().await?.height.max(self.account(remote_part).await?.height))
    }

    /// Asks the index, after it has the blocks up to `durable`.
    pub(super) async fn ask_past(
        &self,
        index: &Statements,
        queries: Vec<PastQuery>,
        durable: Option<Height>,
    ) -> Result<Vec<Past>, Failure> {
        let count = queries.len();
        let pasts = self.ask_for_order(index, |reply_to| Question::Past(queries, reply_to), durable).await?;
        debug_assert_eq!(pasts.len(), count, "a missing answer would make a used reference look new");
        Ok(pasts)
    }

    /// Like [`Service::ask_past`], for any question.
    pub(super) async fn ask_for_order<T>(
        &self,
        index: &Statements,
        question: impl FnOnce(oneshot::Sender<Result<T, Failure>>) -> Question,
        durable: Option<Height>,
    ) -> Result<T, Failure> {
        let index = index
            .as_ref()
            .map_err(|why| bad_call(format!("references and refunds need the index of the payer's home: {why}")))?;
        let (reply_to, answer) = oneshot::channel();
        index.questions.send(ReadPast { question: question(reply_to), durable }).await.map_err(|_| stopped())?;
        await_reply(answer, INDEX_WITHIN).await?
    }

    /// Fills in `past` for the requests that have a reference or are refunds. With `durable`, the answer of the index
    /// includes the blocks up to that height.
    async fn look_up_at(&self, index: &Statements, legs: &mut [Leg], durable: Option<Height>) -> Result<(), Failure> {
        if self.has_successor_in(legs) {
            Box::pin(self.add_first_attempts(index, legs)).await?;
        }
        if legs.iter().any(|leg| leg.payment.details.is_refund()) {
            Box::pin(self.find_sales(index, legs)).await?;
        }
        self.look_up_past(index, legs, durable).await
    }

    /// Like [`Service::look_up_at`], but takes the accounts of refunds as they are.
    pub(super) async fn look_up_past(
        &self,
        index: &Statements,
        legs: &mut [Leg],
        durable: Option<Height>,
    ) -> Result<(), Failure> {
        let needs_index = |details: &Details| details.reference.is_some() || details.is_refund();
        let concerned = legs.iter_mut().filter(|leg| needs_index(&leg.payment.details));
        let mut asked: Vec<_> = concerned.flat_map(Leg::questions_mut).collect();
        // The fast path: nearly all references are new.
        if let Ok(index) = index {
            index.filter.remove_new(&mut asked, durable.unwrap_or_default());
        }
        if asked.is_empty() {
            return Ok(());
        }
        let query = |transfer: &&mut Described| {
            let Described { request, details, .. } = &**transfer;
            PastQuery { id: request.id, from: request.from, to: request.to, details: details.clone() }
        };
        let queries = asked.iter().map(query).collect();
        let past = self.ask_past(index, queries, durable).await?;
        for (transfer, past) in asked.into_iter().zip(past) {
            // The index also reports the call key of a refund, and the mere text of a hold (K2). Neither shows a retry.
            let is_key_question = !needs_index(&transfer.details);
            let shows_retry = is_key_question || transfer.details.uses_reference(transfer.request.amount);
            transfer.past = if shows_retry { past } else { Past { used: None, ..past } };
        }
        Ok(())
    }
}

/// Returns the format level that the entries of these legs need.
pub(super) fn needed_level(legs: &[Leg], together: bool) -> u8 {
    let lowest = if together { LEVEL_WITH_UNIT } else { LEVEL_FIRST };
    legs.iter().map(level_for_leg).fold(lowest, Ord::max)
}

fn level_for_leg(leg: &Leg) -> u8 {
    let stands_in_for_home = |share: &Described| share.details.is_invoice() && share.request.from.is_remote_part();
    let level_of_payers = if leg.payers().nth(1).is_some() {
        // A payer that pays nothing gets an entry of 0 (L15).
        LEVEL_WITH_PAYMENTS_OF_NOTHING
    } else if leg.shares().any(stands_in_for_home) {
        LEVEL_WITH_REFERENCES_ELSEWHERE
    } else {
        LEVEL_FIRST
    };
    leg.level().max(level_of_payers)
}
