//! Calls about the bank as a whole: its format level, its units, and the total of each.
//!
//! The format level is raised by an operator, or by the first use of a new feature. `what` names that feature for error
//! messages. In [`Levels`], `chain` is the present level, `read` has the newest level that each node can read, and
//! `rises_to` is the highest one that the chain may reach without an operator.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::actors::ledger::{AddUnit, FindAccountOf, UseLevel};
use crate::actors::message::{AccountView, AdminCommand, Collected};
use crate::ledger::block::level_of;
use crate::ledger::level::program_for;
use crate::ledger::{
    AccountState, LEVEL_FIRST, LEVEL_NEWEST, LEVEL_WITH_EXTENDED_UNITS, LEVEL_WITH_EXTRAS, LEVEL_WITH_FURTHER_UNITS,
    LEVEL_WITH_REFERENCES_ELSEWHERE, LEVEL_WITH_UNIT, Run,
};
use crate::service::callers::caller::level_of_client;
use crate::service::callers::units::CallerUnits;
use crate::service::patience::{POLL_INTERVAL, await_reply};
use crate::service::{Service, failure, stopped};
use crate::types::shell::paxbank;
use crate::types::{AccountId, Amount, FurtherUnit, Height, NodeId, Seq, Unit, UnitTableError};
use crate::wire::client::{
    CallBody, Failure, FailureCode, Levels, LogEntry, ReadLevel, ReplyBody, State, Status, client_protocol_for,
};

/// Time limit for raising the format level before the first change of the bank that needs it.
const RAISED_WITHIN: Duration = Duration::from_secs(5);

/// Time for which the first order that needs a higher level waits for its block, if a majority is connected.
const ORDER_WAITS_FOR_LEVEL: Duration = Duration::from_millis(500);

/// Time for which the first use waits for nodes that are just starting. Clients repeat a call after three seconds.
const LEVELS_REPORTED_WITHIN: Duration = Duration::from_secs(2);

impl Service {
    /// Raises the chain to the newest format level that this node and the client can read.
    ///
    /// All nodes must be able to read that level, except for those in `without`.
    pub(in crate::service) async fn upgrade(
        &self,
        without: &BTreeSet<NodeId>,
        within: Duration,
        client_version: u32,
    ) -> Result<ReplyBody, Failure> {
        self.raise(level_of_client(client_version), without, within).await
    }

    async fn raise(&self, level: u8, without: &BTreeSet<NodeId>, within: Duration) -> Result<ReplyBody, Failure> {
        self.check_ready().await?;
        let status = self.status().await?;
        let levels = levels(&status)?;
        if levels.chain >= level {
            return Ok(ReplyBody::Upgraded { level: levels.chain, height: status.height });
        }

        let nodes = self.nodes(&self.read_members().await?);
        self.check_nodes_read(level, &nodes, levels, without).map_err(|(code, why)| {
            let advice =
                if code == FailureCode::NotReady { ", or name it in --without if it is permanently down" } else { "" };
            failure(code, format!("the format level stays {}: {why}{advice}", levels.chain))
        })?;

        let until = Instant::now() + within;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let height = match self.change(AdminCommand::Level(level), left).await {
                Ok(height) => height,
                // The Ledger stops waiting at the same time.
                Err(Failure { code: FailureCode::TimedOut | FailureCode::Busy, .. }) => {
                    return Err(self.settlement_timeout().await?);
                }
                Err(failure) => return Err(failure),
            };

            // Another client may have requested another change, and only one is made at a time.
            if self.levels_at(height).await?.chain >= level {
                return Ok(ReplyBody::Upgraded { level, height });
            }
            if Instant::now() >= until {
                return Err(self.settlement_timeout().await?);
            }
        }
    }

    /// Returns the level up to which this node raises the chain by itself, or 0 if only an operator raises it (L12).
    pub(in crate::service) fn rises_to(&self) -> u8 {
        self.ports.level_limit.load(Ordering::Relaxed)
    }

    /// Raises the chain to a level for the first use of `what`, which is a change of the bank.
    pub(in crate::service) async fn ensure_level(&self, level: u8, what: &str) -> Result<(), Failure> {
        let Some(level) = self.level_for_first_use(level, what).await? else { return Ok(()) };
        self.raise(level, &BTreeSet::new(), RAISED_WITHIN).await.map(drop)
    }

    /// Lets the home use a level for the first use of `what`, which is an order. That needs no other node (L12).
    pub(in crate::service) async fn allow_level(&self, level: u8, what: &str) -> Result<(), Failure> {
        if self.ports.facts().level() >= level {
            return Ok(());
        }
        let Some(level) = self.level_for_first_use(level, what).await? else { return Ok(()) };
        let is_first = self.ports.use_level.send(UseLevel(level)).await.map_err(|_| stopped())?;
        let status = self.board_status().await?;
        if is_first && status.are_a_majority(status.peers_up.iter().chain([&self.node])) {
            // Other nodes cannot settle a log that is ahead of the chain, so the block comes first if it comes soon.
            drop(self.collect(ORDER_WAITS_FOR_LEVEL).await);
        }
        Ok(())
    }

    /// Like [`Service::allow_level`], for an order that also works without the level. Leaves the level as it is unless
    /// it can rise at once. Returns true if the home may use the level.
    pub(in crate::service) async fn allow_level_if_possible(&self, level: u8, what: &str) -> Result<bool, Failure> {
        if self.ports.facts().level() >= level || self.rises_to() < level {
            return Ok(self.ports.facts().level() >= level);
        }
        if self.can_rise_to(level).await? { self.allow_level(level, what).await.map(|()| true) } else { Ok(false) }
    }

    /// Returns true if the chain may rise to a level by itself, and all nodes read that level.
    pub(super) async fn can_rise_to(&self, level: u8) -> Result<bool, Failure> {
        let nodes = self.nodes(&self.read_members().await?);
        let status = self.status().await?;
        Ok(self.rises_to() >= level && self.check_nodes_read(level, &nodes, levels(&status)?, &[].into()).is_ok())
    }

    /// Raises the chain to the level that a change of the bank's nodes needs. The nodes in `without` need not read it.
    pub(super) async fn make_room_for_members(
        &self,
        without: &BTreeSet<NodeId>,
        within: Duration,
        client_version: u32,
    ) -> Result<(), Failure> {
        let status = self.status().await?;
        if levels(&status)?.chain >= LEVEL_WITH_EXTRAS {
            return Ok(());
        }
        let level = self.level_to_rise_to(LEVEL_WITH_EXTRAS, level_of_client(client_version)).await?;
        self.raise(level, without, within).await.map(drop)
    }

    /// Returns the level to which the chain must rise for `what`, or `None` if it has the needed one.
    ///
    /// Fails unless the bank began with programs that know the level. In any other bank only an operator raises it,
    /// because the operator may want to go back to an older program.
    pub(in crate::service) async fn level_for_first_use(&self, needed: u8, what: &str) -> Result<Option<u8>, Failure> {
        let status = self.status().await?;
        let levels = levels(&status)?;
        if levels.chain >= needed {
            return Ok(None);
        }
        // The level may have been raised by a block that this node lacks.
        self.check_ready().await?;
        if self.rises_to() >= needed {
            self.wait_until_nodes_read(needed, what).await?;
            return self.level_to_rise_to(needed, LEVEL_NEWEST).await.map(Some);
        }
        let program = program_for(needed);
        let message = format!(
            "This bank's format level does not support {what} yet. Once all nodes run paxbank {program} or later, run \
             `paxbank upgrade`."
        );
        Err(failure(FailureCode::Version, message))
    }

    /// Returns the needed level, or a higher one up to `most` that the bank began with and that all nodes read.
    ///
    /// Limited sites never raise the level for an order, so the levels up to 4 come together. A higher one comes only
    /// if it is needed, because clients of release 0.4.0 cannot read it.
    async fn level_to_rise_to(&self, needed: u8, most: u8) -> Result<u8, Failure> {
        let nodes = self.nodes(&self.read_members().await?);
        let status = self.status().await?;
        let levels = levels(&status)?;
        let read_by_all = nodes.iter().map(|node| levels.read.get(node).copied().unwrap_or(LEVEL_FIRST));
        let possible = read_by_all.chain([most, levels.rises_to]).fold(LEVEL_WITH_REFERENCES_ELSEWHERE, Ord::min);
        Ok(possible.max(needed))
    }

    /// Waits until all nodes have reported the levels that they read. If one is missing, the failure names it and is
    /// final.
    async fn wait_until_nodes_read(&self, level: u8, what: &str) -> Result<(), Failure> {
        let nodes = self.nodes(&self.read_members().await?);
        let until = Instant::now() + LEVELS_REPORTED_WITHIN;
        loop {
            let status = self.status().await?;
            match self.check_nodes_read(level, &nodes, levels(&status)?, &BTreeSet::new()) {
                Ok(()) => return Ok(()),
                Err((FailureCode::NotReady, _)) if Instant::now() < until => sleep(POLL_INTERVAL).await,
                Err((_, why)) => {
                    let message = format!(
                        "this bank's chain can be upgraded for {what} only when all nodes have reported their \
                         versions: {why}"
                    );
                    return Err(failure(FailureCode::Version, message));
                }
            }
        }
    }

    /// Raises the format level for a unit with more than two decimals (U8).
    async fn ensure_room_for_decimals(&self, unit: Unit) -> Result<(), Failure> {
        if unit.is_extended() {
            self.ensure_level(LEVEL_WITH_EXTENDED_UNITS, "more than two decimals").await
        } else {
            Ok(())
        }
    }

    /// Names the unit of the bank.
    pub(in crate::service) async fn name_unit(&self, unit: Unit, within: Duration) -> Result<ReplyBody, Failure> {
        self.check_ready().await?;
        // A bank that has a unit keeps it, and so needs no higher level.
        let units = levels(&self.status().await?)?.units();
        if units.own().is_none() {
            units.with_own(unit).map_err(|error| impossible_unit(&error))?;
            self.ensure_room_for_decimals(unit).await?;
        }
        self.ensure_level(LEVEL_WITH_UNIT, "a unit").await?;

        let Collected { height, not_heard } = self.change_or_drain(AdminCommand::Unit(unit), within).await?;
        let units = self.levels_at(height).await?.units();
        match units.own() {
            named if named == unit => Ok(ReplyBody::Settled { height, not_heard }),
            // The unit is not in the chain: either it is impossible, or the time was too short.
            Unit::NONE => {
                units.with_own(unit).map_err(|error| impossible_unit(&error))?;
                Err(self.settlement_timeout().await?)
            }
            named => {
                let message = format!("This bank's unit is {named}, and cannot be changed.");
                Err(failure(FailureCode::BadCall, message))
            }
        }
    }

    /// Adds a unit besides the bank's own (U1). Repeating the call has no effect.
    pub(in crate::service) async fn add_unit(
        &self,
        further: FurtherUnit,
        within: Duration,
    ) -> Result<ReplyBody, Failure> {
        self.check_ready().await?;

        let until = Instant::now() + within;
        let mut collected = Collected { height: self.status().await?.height, not_heard: BTreeSet::new() };
        // Another operator may take the word, or a client may open an account with it, while this node proposes.
        loop {
            let Collected { height, not_heard } = collected;
            let units = self.levels_at(height).await?.units();
            if units.further().contains(&further) {
                // The block may be newer than `height`.
                let height = self.board_status().await?.height;
                return Ok(ReplyBody::Settled { height, not_heard });
            }

            // The level never falls again, so an impossible unit must not raise it.
            units.with([further]).map_err(|error| impossible_unit(&error))?;
            let existing = self.ports.account_of_unit.send(FindAccountOf(further)).await;
            check_prefix_is_unused(existing.map_err(|_| stopped())?)?;

            self.ensure_room_for_decimals(further.unit).await?;
            self.ensure_level(LEVEL_WITH_FURTHER_UNITS, "further units").await?;

            let within = until.saturating_duration_since(Instant::now());
            if within.is_zero() {
                return Err(self.settlement_timeout().await?);
            }

            let (reply_to, changed) = oneshot::channel();
            let existing = self.ports.add_unit.send(AddUnit { further, within, reply_to }).await;
            check_prefix_is_unused(existing.map_err(|_| stopped())?)?;
            collected = self.explain_timeout(await_reply(changed, within).await).await?;
        }
    }

    /// Creates money until the bank has `total` in the unit of `to`.
    pub(in crate::service) async fn supply(
        &self,
        to: AccountId,
        total: Amount,
        known_units: CallerUnits,
        within: Duration,
    ) -> Result<ReplyBody, Failure> {
        self.check_ready().await?;
        let AccountView { settled, state, .. } = self.account(to).await?;
        if state == AccountState::Closed {
            let reopen = paxbank("reopen").arg(to);
            return Err(failure(FailureCode::BadCall, format!("{to} is closed. Reopen it first: {reopen}")));
        }
        if settled.is_none() {
            return Err(failure(
                FailureCode::UnknownAccount,
                format!("Unknown account: {to}. If it was just opened, wait until that is settled."),
            ));
        }

        let balance = self.whole_balance(to, ReadLevel::Settled, Height(0), Duration::ZERO, None).await?;
        if matches!(balance, ReplyBody::WholeBalance { balance, .. } if balance.packs.is_some()) {
            let message =
                format!("{to} has packs, and new money has no date. Create it in another account, and pay from there.");
            return Err(failure(FailureCode::BadCall, message));
        }

        // The unit of an account is certain only when the account exists (U5).
        known_units.check(&self.ports.facts().units(), to)?;

        self.ensure_level(LEVEL_WITH_UNIT, "more money").await?;
        let Collected { height, not_heard } = self.change_or_drain(AdminCommand::Supply(to, total), within).await?;
        let levels = self.levels_at(height).await?;
        match levels.total_for(to) {
            Some(actual) if actual == total => Ok(ReplyBody::Settled { height, not_heard }),
            Some(actual) if actual > total => {
                let unit = levels.units().of(to);
                let actual = unit.show(actual);
                let total = unit.show(total);
                let message = format!(
                    "The total is already {actual}, which is more than {total}. To take money out of circulation, pay \
                     it into an account that nobody spends from."
                );
                Err(failure(FailureCode::BadCall, message))
            }
            _ => Err(self.settlement_timeout().await?),
        }
    }

    /// Returns the levels, the units and the totals, as soon as this node reports at least that height.
    async fn levels_at(&self, height: Height) -> Result<Levels, Failure> {
        loop {
            let status = self.status().await?;
            if status.height >= height {
                return levels(&status).cloned();
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Checks that all `nodes`, except for those in `without`, can read this format level.
    fn check_nodes_read(
        &self,
        level: u8,
        nodes: &BTreeSet<NodeId>,
        levels: &Levels,
        without: &BTreeSet<NodeId>,
    ) -> Result<(), (FailureCode, String)> {
        let needed = |node: &&NodeId| !without.contains(*node);
        let mut old = nodes.iter().filter(needed).filter(|node| levels.read.get(node) < Some(&level));
        let Some(node) = old.next() else { return Ok(()) };
        Err(match levels.read.get(node) {
            Some(_) => {
                let program = program_for(level);
                (FailureCode::Version, format!("{node} runs an old version. Upgrade it to paxbank {program} or later"))
            }
            None => {
                let why = format!(
                    "{} is not connected to {node}, so the format levels that it supports are unknown. Start it",
                    self.node
                );
                (FailureCode::NotReady, why)
            }
        })
    }

    /// Answers a call for the genesis, the chain or the log, if the client can read all their entries. An older program
    /// would take what it does not know for damage.
    pub(in crate::service) async fn answer_if_readable(
        &self,
        ask: CallBody,
        client_version: u32,
    ) -> Result<ReplyBody, Failure> {
        let is_plain_genesis = matches!(ask, CallBody::Genesis { .. }) && self.genesis.units().further().is_empty();
        if is_plain_genesis || client_version >= client_protocol_for(LEVEL_NEWEST) {
            return self.answer(ask).await;
        }
        check_client_reads("this bank's chain", levels(&self.status().await?)?.chain, client_version)?;
        let reply = self.answer(ask).await?;
        // The log may be ahead of the chain (L12).
        if let ReplyBody::Entries { entries, extras } = &reply {
            let operations = entries.iter().map(|LogEntry(_, operation)| *operation).collect();
            let level = level_of(&Run { origin: self.node, first: Seq(1), operations }, extras);
            check_client_reads("this node's log", level, client_version)?;
        }
        Ok(reply)
    }
}

fn check_client_reads(what: &str, level: u8, client_version: u32) -> Result<(), Failure> {
    if client_version >= client_protocol_for(level) {
        return Ok(());
    }
    let program = program_for(level);
    let message = format!(
        "{what} has the format level {level}; to read it, use paxbank {program} or later. Payments and balances work \
         with this version, too"
    );
    Err(failure(FailureCode::Version, message))
}

fn impossible_unit(error: &UnitTableError) -> Failure {
    failure(FailureCode::BadCall, error.to_string())
}

/// Fails if an existing account would count in a new unit.
fn check_prefix_is_unused(existing: Option<AccountId>) -> Result<(), Failure> {
    let Some(account) = existing else { return Ok(()) };
    let message = format!("{account} already exists, and an account cannot change its unit. Choose another prefix.");
    Err(failure(FailureCode::BadCall, message))
}

/// Returns the levels in a status. They are missing if the node has stopped, or if its store does not respond.
fn levels(status: &Status) -> Result<&Levels, Failure> {
    status.levels.as_ref().ok_or_else(|| {
        let message = match (status.state, &status.reason) {
            (State::Stopped, Some(reason)) => format!("This node has stopped: {reason}"),
            _ => "The store of this node does not respond. Try again.".to_owned(),
        };
        failure(FailureCode::NotReady, message)
    })
}
