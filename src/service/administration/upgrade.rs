//! Calls about the bank as a whole: its format level, its units, and the total of each.
//!
//! The first use of a feature raises the format level to the baseline, which all nodes read. Only an operator raises it
//! further (L12).

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::actors::ledger::{AddUnit, FindAccountOf, UseLevel};
use crate::actors::message::{AccountView, AdminCommand, Collected};
use crate::ledger::block::level_of;
use crate::ledger::level::program_for;
use crate::ledger::{
    AccountState, LEVEL_BASELINE, LEVEL_NEWEST, LEVEL_WITH_EXTENDED_UNITS, LEVEL_WITH_FURTHER_UNITS, LEVEL_WITH_UNIT,
    Run,
};
use crate::service::callers::units::CallerUnits;
use crate::service::patience::{POLL_INTERVAL, await_reply};
use crate::service::{Service, failure, stopped};
use crate::types::shell::paxbank;
use crate::types::{AccountId, Amount, FurtherUnit, Height, NodeId, Seq, Unit, UnitTableError};
use crate::wire::client::{
    CallBody, Failure, FailureCode, Levels, LogEntry, ReadLevel, ReplyBody, State, Status, client_protocol_for,
};

/// Time for which the first order that needs a higher level waits for its block, if a majority is connected.
const ORDER_WAITS_FOR_LEVEL: Duration = Duration::from_millis(500);

/// Pause between two tries to raise the format level while the node is not ready.
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl Service {
    /// Raises the chain to the newest format level. All nodes must read that level, except for those in `without`.
    pub(in crate::service) async fn upgrade(
        &self,
        without: &BTreeSet<NodeId>,
        within: Duration,
    ) -> Result<ReplyBody, Failure> {
        self.raise(LEVEL_NEWEST, without, within).await
    }

    async fn raise(&self, level: u8, without: &BTreeSet<NodeId>, within: Duration) -> Result<ReplyBody, Failure> {
        self.check_ready().await?;
        let status = self.status().await?;
        let levels = levels(&status)?;
        if levels.chain >= level {
            return Ok(ReplyBody::Upgraded { level: levels.chain, height: status.height });
        }

        let nodes = self.nodes(&self.read_members().await?);
        check_nodes_read(level, nodes.difference(without), levels)?;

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

    /// Returns the level to which this node raises the chain by itself, or 0 at a limited site, which never does (T2).
    pub(in crate::service) fn rises_to(&self) -> u8 {
        if self.ports.is_limited { 0 } else { LEVEL_BASELINE }
    }

    /// Raises the chain, unless it has the level that a change of the bank needs.
    pub(in crate::service) async fn ensure_level(&self, needed: u8, within: Duration) -> Result<(), Failure> {
        if self.must_rise_for(needed).await? {
            self.raise(LEVEL_BASELINE, &BTreeSet::new(), within).await?;
        }
        Ok(())
    }

    /// Lets the home use the level that an order needs. That needs no other node (L12).
    pub(in crate::service) async fn allow_level(&self, needed: u8) -> Result<(), Failure> {
        if self.ports.facts().level() >= needed || !self.must_rise_for(needed).await? {
            return Ok(());
        }

        let is_first = self.ports.use_level.send(UseLevel(LEVEL_BASELINE)).await.map_err(|_| stopped())?;
        let status = self.board_status().await?;
        if is_first && status.are_a_majority(status.peers_up.iter().chain([&self.node])) {
            // Other nodes cannot settle a log that is ahead of the chain, so the block comes first if it comes soon.
            drop(self.collect(ORDER_WAITS_FOR_LEVEL).await);
        }
        Ok(())
    }

    /// Like [`Service::allow_level`], for an order that a limited site also decides without the level. Returns true if
    /// the home may use the level.
    pub(in crate::service) async fn allow_level_if_possible(&self, needed: u8) -> Result<bool, Failure> {
        if self.rises_to() < needed {
            return Ok(self.ports.facts().level() >= needed);
        }
        self.allow_level(needed).await.map(|()| true)
    }

    /// Like [`Service::allow_level`], but waits until the node is ready.
    pub(crate) async fn allow_level_when_ready(self, needed: u8) {
        while self.allow_level(needed).await.is_err() {
            sleep(RETRY_DELAY).await;
        }
    }

    /// Returns true if the chain lacks the needed level. Fails if this node may not raise the chain that far.
    pub(in crate::service) async fn must_rise_for(&self, needed: u8) -> Result<bool, Failure> {
        if levels(&self.status().await?)?.chain >= needed {
            return Ok(false);
        }

        // The level may have been raised by a block that this node lacks.
        self.check_ready().await?;
        if self.rises_to() < needed {
            let node = self.node;
            let message = format!(
                "This bank's format level does not support this request yet. Run `paxbank upgrade`, and let {node} \
                 catch up."
            );
            return Err(failure(FailureCode::Version, message));
        }
        Ok(true)
    }

    /// Raises the format level for a unit with more than two decimals (U8).
    async fn ensure_room_for_decimals(&self, unit: Unit, within: Duration) -> Result<(), Failure> {
        if unit.is_extended() { self.ensure_level(LEVEL_WITH_EXTENDED_UNITS, within).await } else { Ok(()) }
    }

    /// Names the unit of the bank.
    pub(in crate::service) async fn name_unit(&self, unit: Unit, within: Duration) -> Result<ReplyBody, Failure> {
        self.check_ready().await?;
        let until = Instant::now() + within;

        // A bank that has a unit keeps it, and so needs no higher level.
        let units = levels(&self.status().await?)?.units();
        if units.own().is_none() {
            units.with_own(unit).map_err(|error| impossible_unit(&error))?;
            self.ensure_room_for_decimals(unit, within).await?;
        }
        self.ensure_level(LEVEL_WITH_UNIT, within).await?;

        let within = until.saturating_duration_since(Instant::now());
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

            self.ensure_room_for_decimals(further.unit, within).await?;
            self.ensure_level(LEVEL_WITH_FURTHER_UNITS, within).await?;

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

        self.ensure_level(LEVEL_WITH_UNIT, within).await?;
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

/// Checks that all these nodes read a format level.
fn check_nodes_read<'a>(
    level: u8,
    mut nodes: impl Iterator<Item = &'a NodeId>,
    levels: &Levels,
) -> Result<(), Failure> {
    let is_too_old = |node: &&NodeId| levels.read.get(*node).copied().unwrap_or(LEVEL_BASELINE) < level;
    let Some(node) = nodes.find(is_too_old) else { return Ok(()) };

    let message = format!(
        "The format level stays {}, because {node} has not connected with paxbank {} or later. Upgrade and start it, \
         or name it in --without if it is permanently down.",
        levels.chain,
        program_for(level)
    );
    Err(failure(FailureCode::Version, message))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_above_the_baseline_waits_for_each_node_that_has_not_shown_that_it_reads_it() {
        let [upgraded, older, unseen]: [NodeId; 3] = ["A", "B", "C"].map(|name| name.parse().unwrap());
        let next = LEVEL_BASELINE + 1;
        let levels = serde_json::json!({ "chain": 1, "read": { "A": next, "B": LEVEL_BASELINE } });
        let levels: Levels = serde_json::from_value(levels).unwrap();
        let check = |level, nodes: &[NodeId]| check_nodes_read(level, nodes.iter(), &levels).is_ok();

        assert!(check(LEVEL_BASELINE, &[upgraded, older, unseen]));
        assert!(check(next, &[upgraded]));
        assert!(!check(next, &[upgraded, older]));
        assert!(!check(next, &[upgraded, unseen]));
    }

    #[test]
    fn a_client_gets_a_chain_only_if_it_can_read_its_level() {
        let needed = client_protocol_for(LEVEL_NEWEST);

        assert!(check_client_reads("the chain", LEVEL_NEWEST, needed).is_ok());
        assert!(check_client_reads("the chain", LEVEL_NEWEST, needed - 1).is_err());
    }
}
