//! Changes of the bank as a whole: its format level, its units, the total of each, and its expiry rules.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::members::failed;
use crate::client::connections::directory::unknown_node;
use crate::client::error::{ClientError, NodeError};
use crate::client::reading::asking::{Missed, MoreAnswers, Retry};
use crate::client::reading::reads::FromNode;
use crate::client::{Client, millis, moment_after};
use crate::ledger::level::program_for;
use crate::ledger::{ExpiryRule, LEVEL_NEWEST};
use crate::types::{AccountId, Amount, FurtherUnit, Height, NodeId, Unit};
use crate::wire::client::{CallBody, Failure, FailureCode, Levels, ReplyBody, State, Status};

impl Client {
    /// Raises the chain to the newest format level that this release supports, and returns that level and the height.
    ///
    /// All nodes must support the level, except for those in `without`, which are gone for good. Every reachable node
    /// has the level when the call returns.
    ///
    /// # Errors
    #[doc(hidden)]
    pub async fn upgrade(
        &self,
        without: &BTreeSet<NodeId>,
        deadline: Duration,
    ) -> Result<FromNode<(u8, Height)>, ClientError> {
        let until = moment_after(Instant::now(), deadline);
        let connection = self.directory.connection(self.able_node(deadline).await, until).await;
        let connection = connection.map_err(|missing| ClientError::of(missing.error))?;
        let homes = self.directory.homes();
        if let Some(stranger) = without.iter().find(|node| !homes.contains_key(node)) {
            return Err(ClientError::of(unknown_node(*stranger, &homes).error));
        }

        let ask = |within| CallBody::Upgrade { without: without.clone(), within_ms: millis(within) };
        let (node, response) =
            self.ask_with_attempt_limit(Some(connection.node()), false, deadline, deadline, ask).await?;
        let ReplyBody::Upgraded { level, height } = response else {
            return Err(self.unexpected_response(node, "a format level"));
        };
        self.record_height(height);

        if level < LEVEL_NEWEST {
            let program = program_for(LEVEL_NEWEST);
            let message = format!(
                "The format level stays {level}, because {node} runs an old version. Upgrade it to paxbank {program} \
                 or later."
            );
            let failure = Failure::new(FailureCode::Version, message);
            return Err(ClientError::of(Arc::new(NodeError::Failed { node, failure })));
        }
        self.wait_for_level(level, without, until).await;
        Ok(FromNode { node, told: (level, height) })
    }

    /// Waits until all reachable nodes have this level, except for those in `without`.
    async fn wait_for_level(&self, level: u8, without: &BTreeSet<NodeId>, until: Instant) {
        let nodes = self.directory.homes().into_keys().filter(|node| !without.contains(node));
        let has_level = |levels: &Levels| levels.chain >= level;
        self.ask_each(nodes, until, |node| self.check_levels(node, until, has_level), |_, ()| Ok(MoreAnswers::Needed))
            .await;
    }

    /// Returns the bank's main unit, such as its currency. The client caches the unit once the bank has one.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::NotReady`] if no node has caught up.
    #[doc(hidden)]
    pub async fn unit(&self, deadline: Duration) -> Result<Unit, ClientError> {
        let until = moment_after(Instant::now(), deadline);
        if self.directory.has_no_connection() {
            self.directory.connection(None, until).await.map_err(|missing| ClientError::of(missing.error))?;
        }

        let mut wanted = None;
        let mut delays = self.delays();
        let mut not_ready = None;
        loop {
            if let Some(unit) = self.directory.units.own() {
                return Ok(unit);
            }

            let left = until.saturating_duration_since(Instant::now());
            let (node, response) = match (self.ask(wanted, true, left, |_| CallBody::hello(None)).await, not_ready) {
                // An earlier answer explains more than an unreachable node, or a last try that the deadline cuts off.
                (Err(ClientError::NoNode(_) | ClientError::Late(_)), Some(node)) => {
                    return Err(self.not_ready(node).await);
                }
                (asked, _) => asked?,
            };
            let ReplyBody::Welcome(welcome) = response else { return Err(self.unexpected_response(node, "its unit")) };
            self.directory.units.learn_own(welcome.unit);
            if let Some(unit) = welcome.unit {
                return Ok(unit);
            }

            // This node has not caught up, but another one may have.
            let resume = Instant::now() + delays.next().unwrap_or(self.options.retry_delay_max);
            if resume >= until {
                return Err(self.not_ready(node).await);
            }
            not_ready = Some(node);
            sleep_until(resume).await;
            wanted = self.directory.next_node(Some(node));
        }
    }

    /// Makes this process read and write amounts in the units of this bank.
    #[must_use]
    pub(crate) fn adopting_bank_unit(self) -> Self {
        self.directory.units.are_current.store(true, Ordering::Relaxed);
        self
    }

    /// Sets the currency unit of the bank. It can never be changed.
    ///
    /// Returns the height of the chain that contains the unit. All reachable nodes have that height.
    ///
    /// # Errors
    pub async fn name_unit(&self, unit: Unit, deadline: Duration) -> Result<FromNode<Height>, ClientError> {
        let ask = |within| CallBody::Unit { unit, within_ms: millis(within) };
        let height = self.change_money(deadline, ask, |levels| levels.unit == unit).await?;
        // This client may have cached that the bank has no unit.
        self.directory.units.learn_own(Some(unit));
        Ok(height)
    }

    /// Adds a further unit, such as loyalty points, which can never be changed or removed. The call is idempotent.
    ///
    /// Returns the height of the chain that contains the unit. All reachable nodes have that height.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the word or the name is taken, if an account with the word exists,
    pub async fn add_unit(&self, further: FurtherUnit, deadline: Duration) -> Result<FromNode<Height>, ClientError> {
        let ask = |within| CallBody::FurtherUnit { further, within_ms: millis(within) };
        self.change_money(deadline, ask, |levels| levels.units().further().contains(&further)).await
    }

    /// Creates money until the total in the unit of `to` is `total`, and gives it to `to`. Repeating the call has no
    /// effect.
    ///
    /// Returns the height of the chain that contains the money.
    ///
    /// # Errors
    pub async fn supply(
        &self,
        to: AccountId,
        total: Amount,
        deadline: Duration,
    ) -> Result<FromNode<Height>, ClientError> {
        let ask = |within| CallBody::Supply { to, total, within_ms: millis(within) };
        self.change_money(deadline, ask, |levels| levels.total_for(to) >= Some(total)).await
    }

    /// Adds a rule for accounts that can expire, or replaces the rule with the same prefix. Existing accounts keep
    /// their expiry dates. The call is idempotent.
    ///
    /// Returns the height of the chain that contains the rule. All reachable nodes have that height.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the account for expired balances is missing, has another unit or can
    /// expire itself, or if a rule gets packs and its `grace_ms` is omitted.
    pub async fn set_expiry_rule(&self, rule: ExpiryRule, deadline: Duration) -> Result<FromNode<Height>, ClientError> {
        let began = Instant::now();
        let rule = match rule.grace_ms {
            ExpiryRule::GRACE_OMITTED => self.complete_rule(rule, deadline).await?,
            _ => rule,
        };

        let ask = |within| CallBody::Expiry { rule: rule.clone(), within_ms: millis(within) };
        self.change_money(deadline.saturating_sub(began.elapsed()), ask, |levels| levels.expiry_rules.contains(&rule))
            .await
    }

    /// Fills in the omitted grace period of a rule.
    async fn complete_rule(&self, rule: ExpiryRule, deadline: Duration) -> Result<ExpiryRule, ClientError> {
        let home = rule.rest_to.home();
        let stored = self.expiry_rules(deadline).await?;
        match rule.completed(&stored, &self.known_units()) {
            Ok(rule) => Ok(rule),
            Err(error) => {
                let node = self.able_node(deadline).await.unwrap_or(home);
                Err(failed(node, FailureCode::BadCall, format!("{error} Set grace_ms.")))
            }
        }
    }

    /// Returns the expiry rules of the bank, ordered by their prefixes.
    ///
    /// # Errors
    /// [`ClientError`].
    #[doc(hidden)]
    pub async fn expiry_rules(&self, deadline: Duration) -> Result<Vec<ExpiryRule>, ClientError> {
        Ok(self.ready_levels(deadline).await?.expiry_rules)
    }

    /// Returns the levels of a node that is ready. Fails if its store does not respond.
    pub(crate) async fn ready_levels(&self, deadline: Duration) -> Result<Levels, ClientError> {
        match self.ask(self.able_node(deadline).await, true, deadline, |_| CallBody::Status).await? {
            (_, ReplyBody::Status(Status { state: State::Ready, levels: Some(levels), .. })) => Ok(levels),
            (node, ReplyBody::Status(_)) => Err(self.not_ready(node).await),
            (node, _) => Err(self.unexpected_response(node, "its status")),
        }
    }

    /// Asks a node for a change of a unit, a total or an expiry rule, and waits until the other nodes have it.
    async fn change_money(
        &self,
        deadline: Duration,
        ask: impl Fn(Duration) -> CallBody,
        is_reached: impl Fn(&Levels) -> bool,
    ) -> Result<FromNode<Height>, ClientError> {
        let until = moment_after(Instant::now(), deadline);
        let connection = self.directory.connection(self.able_node(deadline).await, until).await;
        let connection = connection.map_err(|missing| ClientError::of(missing.error))?;
        let (node, response) =
            self.ask_with_attempt_limit(Some(connection.node()), true, deadline, deadline, ask).await?;
        let ReplyBody::Settled { height, .. } = response else {
            return Err(self.unexpected_response(node, "a height"));
        };
        self.record_height(height);
        let others = self.directory.homes().into_keys().filter(|other| *other != node);
        self.ask_each(
            others,
            until,
            |node| self.check_levels(node, until, &is_reached),
            |_, ()| Ok(MoreAnswers::Needed),
        )
        .await;
        Ok(FromNode { node, told: height })
    }

    /// Returns an error with [`Again::Later`] unless the chain of this node has reached the wanted state.
    async fn check_levels(
        &self,
        node: NodeId,
        until: Instant,
        is_reached: impl Fn(&Levels) -> bool,
    ) -> Result<(), Missed> {
        match self.try_once(node, until, CallBody::Status).await? {
            ReplyBody::Status(Status { levels: Some(levels), .. }) if is_reached(&levels) => Ok(()),
            _ => Err((ClientError::Late(Arc::new(NodeError::Silent { node })), Retry::Later)),
        }
    }
}
