//! The changes of the bank itself that a restore has lost. No row of a table can repeat them, so an operator must.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::client::{Client, ClientError, MemberStatus};
use crate::ledger::{Change, ExpiryRule, Period, Term};
use crate::types::shell::paxbank;
use crate::types::time::duration_text;
use crate::types::{NodeId, nodes_text};

/// A lost change that an operator can repeat.
#[derive(Clone, PartialEq)]
pub(super) enum LostChange {
    Rule(ExpiryRule),
    Addition(NodeId),
    Removal { node: NodeId, successor: NodeId },
    Voters(BTreeSet<NodeId>),
}

impl LostChange {
    /// Returns the changes that no later one has replaced, in their order.
    pub(super) fn latest(changes: &[Change]) -> Vec<Self> {
        let mut latest: Vec<Self> = Vec::new();
        for change in changes.iter().filter_map(Self::of) {
            latest.retain(|earlier| !earlier.is_replaced_by(&change));
            latest.push(change);
        }
        latest
    }

    pub(super) fn of(change: &Change) -> Option<Self> {
        match change {
            Change::Expiry(rule) => Some(Self::Rule(rule.clone())),
            Change::Add(addition) => Some(Self::Addition(addition.node)),
            Change::Remove(removal) => Some(Self::Removal { node: removal.node, successor: removal.heir }),
            Change::Voters(election) => Some(Self::Voters(election.voters.clone())),
            // New money is a row, a missing unit is an error, `doctor` asks for a missing level, and the restore has
            // ended all stores anyway.
            Change::Supply(_) | Change::Unit(_) | Change::FurtherUnit(_) | Change::Level(_) => None,
            Change::Replace(_) | Change::Restore(_) => None,
        }
    }

    pub(super) fn is_replaced_by(&self, later: &Self) -> bool {
        match (self, later) {
            (Self::Rule(rule), Self::Rule(later)) => rule.prefix == later.prefix,
            (Self::Addition(node) | Self::Removal { node, .. }, Self::Removal { node: later, .. }) => node == later,
            (Self::Voters(_), Self::Voters(_)) => true,
            _ => false,
        }
    }

    /// Returns the changes whose effect the bank lacks now.
    pub(super) async fn still_missing(
        changes: &[Self],
        client: &Client,
        within: Duration,
    ) -> Result<Vec<Self>, ClientError> {
        if changes.is_empty() {
            return Ok(Vec::new());
        }
        let members = client.members(within).await?.told;
        let rules = client.expiry_rules(within).await?;

        let member = |node: NodeId| members.iter().find(|member| member.node == node && !member.outside);
        let votes = |member: &&MemberStatus| member.votes == Some(true);
        let voters: BTreeSet<_> = members.iter().filter(votes).map(|member| member.node).collect();
        let is_missing = |change: &&Self| match change {
            Self::Rule(rule) => !rules.contains(rule),
            Self::Addition(node) => member(*node).is_none(),
            Self::Removal { node, .. } => member(*node).is_some_and(|member| member.heir.is_none()),
            Self::Voters(named) => *named != voters,
        };
        Ok(changes.iter().filter(is_missing).cloned().collect())
    }

    pub(super) fn text(&self) -> String {
        match self {
            Self::Rule(rule) => format!("the expiry rule for {}*", rule.prefix),
            Self::Addition(node) => format!("the addition of {node}"),
            Self::Removal { node, .. } => format!("the removal of {node}"),
            Self::Voters(voters) => format!("the choice of the voters {}", nodes_text(voters)),
        }
    }

    /// Returns the command that repeats the change.
    pub(super) fn command(&self) -> String {
        match self {
            Self::Rule(rule) => rule_command(rule),
            Self::Addition(node) => paxbank("members add").arg(node).to_string(),
            Self::Removal { node, successor } => {
                paxbank("members remove").arg(node).option("heir", successor).to_string()
            }
            Self::Voters(voters) => {
                voters.iter().fold(paxbank("members voters"), |command, voter| command.arg(voter)).to_string()
            }
        }
    }
}

fn rule_command(rule: &ExpiryRule) -> String {
    let command = paxbank("expiry")
        .option("for", format!("{}*", rule.prefix))
        .option("rest-to", rule.rest_to)
        .option_if("after", rule.after.map(typed_term))
        .option("zone", &rule.zone)
        .option("grace", duration_text(Duration::from_millis(rule.grace_ms)));
    let renew = if rule.renew { " --renew" } else { "" };
    let packs = if rule.packs { " --packs" } else { "" };
    format!("{command}{renew}{packs}")
}

fn typed_term(term: Term) -> String {
    let unit = match term.period {
        Period::Day => "d",
        Period::Week => "w",
        Period::Month => "mo",
        Period::Year => "y",
    };
    format!("{}{unit}", term.count)
}
