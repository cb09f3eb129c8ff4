//! The calls about expiry rules, ends and refills (E1, E2, F1).

use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::actors::ledger::{CheckExpiryRule, KnownSchedules, ReadSchedules, SetExpiryRule};
use crate::actors::message::Collected;
use crate::ledger::{AccountOrder, Action, ExpiryRule, LEVEL_WITH_ADVANCES, Schedule};
use crate::service::patience::await_reply;
use crate::service::paying::preparing::AwaitedSettlement;
use crate::service::{Service, bad_call, stopped};
use crate::wire::client::{Failure, ReplyBody, Status};

impl Service {
    /// Gives the bank an expiry rule. Repeating the call has no effect.
    pub(in crate::service) async fn set_expiry_rule(
        &self,
        rule: ExpiryRule,
        within: Duration,
    ) -> Result<ReplyBody, Failure> {
        self.check_ready().await?;
        if !rule.zone.is_known() {
            return Err(bad_call(format!("Unknown time zone: {}. Use a name such as Europe/Berlin.", rule.zone)));
        }
        rule.check_options().map_err(bad_call)?;

        let until = Instant::now() + within;
        // The account for the rest may have been opened a moment ago.
        if self.account(rule.rest_to).await?.settled.is_none() {
            self.collect(within).await?;
            if self.account(rule.rest_to).await?.settled.is_none() {
                return Err(self.unknown_account(rule.rest_to, None).await);
            }
        }

        // The level never falls again, so a rule that the ledger refuses must not raise it.
        let checked = self.ports.check_expiry_rule.send(CheckExpiryRule(rule.clone())).await;
        checked.map_err(|_| stopped())?.map_err(|error| bad_call(error.to_string()))?;

        self.ensure_level(rule.level(), until.saturating_duration_since(Instant::now())).await?;

        // Another client may have requested another change, and only one is made at a time.
        loop {
            let within = until.saturating_duration_since(Instant::now());
            let (reply_to, changed) = oneshot::channel();
            let requested = self.ports.expiry_rule.send(SetExpiryRule { rule: rule.clone(), within, reply_to }).await;
            requested.map_err(|_| stopped())?.map_err(|error| bad_call(error.to_string()))?;
            let Collected { height, not_heard } = self.explain_timeout(await_reply(changed, within).await).await?;

            let KnownSchedules { rules, .. } = self.ports.schedules.send(ReadSchedules).await.map_err(|_| stopped())?;
            if rules.contains(&rule) {
                return Ok(ReplyBody::Settled { height, not_heard });
            }
            if Instant::now() >= until {
                return Err(self.settlement_timeout().await?);
            }
        }
    }

    /// Adds the expiry rules, the due work and the unresolved matters to a status. A node that has stopped knows none.
    pub(in crate::service) async fn with_schedules(&self, mut status: Status) -> Status {
        if let Some(levels) = status.levels.as_mut().filter(|levels| levels.chain >= LEVEL_WITH_ADVANCES) {
            let known = self.ports.schedules.send(ReadSchedules).await.unwrap_or_default();
            levels.expiry_rules = known.rules;
            levels.due = known.due;
            levels.has_packs = known.has_packs;
            levels.unresolved = known.unresolved;
        }
        status
    }

    /// Returns the settlement to wait for: the first refill needs the logs of other sites (L17), and a new end may need
    /// the opening of its account.
    pub(in crate::service) async fn settlement_for_schedule(
        &self,
        order: &AccountOrder,
    ) -> Result<Option<AwaitedSettlement>, Failure> {
        let is_needed = match (order.operation.action, order.schedule()) {
            (Action::Open { .. }, _) => false,
            (_, Some(Schedule::Refill(_))) => true,
            _ => self.account(order.account().whole()).await?.settled.is_none(),
        };
        if is_needed { self.short_settlement().await } else { Ok(None) }
    }
}
