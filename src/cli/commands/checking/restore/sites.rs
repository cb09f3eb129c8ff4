//! Keeps the balances of a bank that has more nodes than a genesis can have.
//!
//! The new bank begins with the voters of the old one. Each account of another site is *parked*: an account at the
//! first voter has its balance. Once a site is added, two tables open its accounts and pay the balances back.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use crate::ledger::Genesis;
use crate::ledger::restore::Restored;
use crate::ledger::voters::NODES_MAX;
use crate::types::shell::{option, paxbank};
use crate::types::{Amount, NodeId, nodes_text};

/// The files and the steps that bring back the sites that the new bank begins without.
#[derive(Default)]
pub(super) struct SiteReturn {
    /// The tables to write, with their texts.
    pub(super) files: Vec<(PathBuf, String)>,
    pub(super) steps: Vec<String>,
}

/// The rows of the tables of one site.
#[derive(Default)]
struct SiteRows {
    /// Rows for `paxbank open`.
    accounts: String,
    /// Rows for `paxbank run`.
    balances: String,
}

impl SiteReturn {
    /// Plans the return of `sites`, with tables that are named after `genesis_file`. The plan for no site is empty.
    pub(super) fn new(sites: &BTreeSet<NodeId>, restored: &Restored, genesis: &Genesis, genesis_file: &Path) -> Self {
        if sites.is_empty() {
            return Self::default();
        }
        let mut plan = Self { files: Vec::new(), steps: first_steps(sites, genesis.nodes()) };
        for (site, SiteRows { accounts, balances }) in rows_by_site(restored, genesis) {
            let file = genesis_file.with_extension(format!("{site}.accounts.csv"));
            let mut step = format!("For {site}, run: {}", paxbank("open").arg(file.display()));
            plan.files.push((file, format!("account,balance\n{accounts}")));
            if !balances.is_empty() {
                let file = genesis_file.with_extension(format!("{site}.balances.csv"));
                step += &format!(" && {}", paxbank("run").arg(file.display()).option("window", 1_000));
                plan.files.push((file, format!("from,to,amount,reference\n{balances}")));
            }
            plan.steps.push(step);
        }
        plan
    }
}

fn first_steps(sites: &BTreeSet<NodeId>, founders: &BTreeSet<NodeId>) -> Vec<String> {
    let name_voters = founders.iter().fold(paxbank("members voters"), |command, voter| command.arg(voter));
    let flag = option("founders", founders.iter().map(NodeId::as_str).collect::<Vec<_>>().join(","));
    vec![
        format!("A bank begins with at most {NODES_MAX} nodes. Start {}, and run: {name_voters}", nodes_text(founders)),
        format!("Then start each other site with {flag}, and add it with paxbank members add: {}.", nodes_text(sites)),
        "The first voter has their accounts under other names. Each old name is in a comment. Once a site is added, \
         give it its accounts and balances back, before any other command about them."
            .to_owned(),
    ]
}

fn rows_by_site(restored: &Restored, genesis: &Genesis) -> BTreeMap<NodeId, SiteRows> {
    let mut by_site = BTreeMap::<_, SiteRows>::new();
    for (number, (account, parked)) in (1_u64..).zip(&restored.parked) {
        let rows = by_site.entry(account.home()).or_default();
        let _ = writeln!(rows.accounts, "{account},0");
        if let Some(amount) = restored.balances.get(parked).filter(|amount| **amount > Amount::ZERO) {
            // The reference makes it safe to run the file again.
            let amount = genesis.units().of(*account).typed(*amount);
            let _ = writeln!(rows.balances, "{parked},{account},{amount},restored-{number}");
        }
    }
    by_site
}
