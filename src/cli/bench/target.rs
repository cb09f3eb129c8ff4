//! The nodes that get a load: a bank that this process starts, or running nodes.

use std::cell::Cell;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use super::RunBench;
use super::bank::LocalBank;
use super::frames::{Encoded, LoadSpec};
use crate::cli::CommandFailure;
use crate::client::{Client, ClientOptions};
use crate::ledger::Wait;
use crate::types::{AccountId, Amount};
use crate::wire::access::Identity;

/// Time limit for the query about a running bank.
const WITHIN: Duration = Duration::from_secs(30);

/// The nodes that get a load.
pub(super) struct Target {
    /// The nodes, if this process has started them.
    pub(super) bank: Option<LocalBank>,
    pub(super) client: Client,
    /// The homes that callers use.
    pub(super) homes: Vec<TargetHome>,
    pub(super) nodes: usize,
}

/// A home, and the accounts for transfers there.
pub(super) struct TargetHome {
    pub(super) address: String,
    http: Option<String>,
    accounts: Rc<Encoded>,
    /// Number of accounts at the beginning of `accounts` that have money to be debited.
    debits: usize,
    identity: Option<Identity>,
}

impl TargetHome {
    /// Returns a node of a bank that this process has started. Callers use HTTP if the bank serves that.
    pub(super) fn of(bank: &LocalBank, index: usize) -> Self {
        let address = bank.address(index).to_owned();
        let accounts = Rc::new(Encoded::new(&bank.accounts_at(index)));
        let identity = bank.till().or_else(|| bank.identity());
        Self { address, http: bank.http(), debits: accounts.len(), accounts, identity }
    }

    /// Returns the description of an endless load at this home.
    pub(super) fn demand(&self, bench: &RunBench, wait: Wait, batch: usize, callers: usize) -> LoadSpec {
        let accounts = self.accounts.clone();
        let debits = self.debits;
        let calls_left = Rc::new(Cell::new(u64::MAX));
        LoadSpec {
            batch,
            callers,
            wait,
            accounts,
            debits,
            skewed: bench.skewed,
            has_references: bench.references,
            http: self.http.clone(),
            calls_left,
            identity: self.identity.clone(),
        }
    }
}

impl Target {
    /// Uses a number of homes in a bank that this process has started.
    pub(super) fn own(bank: LocalBank, homes: usize) -> Result<Self, CommandFailure> {
        let home = |index| TargetHome::of(&bank, index);
        let homes = (0..homes).map(home).collect();
        let nodes = bank.len();
        Ok(Self { client: bank.client()?, bank: Some(bank), homes, nodes })
    }

    /// Uses the first of these running nodes. Transfers debit its accounts with an opening balance.
    pub(super) async fn of_nodes(text: &str, identity: Option<Identity>) -> Result<Self, CommandFailure> {
        let address = text.split(',').next().unwrap_or_default().trim().to_owned();
        let client = Client::with_optional_identity([address.clone()], ClientOptions::default(), identity.clone())?;
        let response = client.genesis(None, WITHIN).await?;
        let opening = response.told.opening();
        let rich =
            |(account, amount): &(&AccountId, &Amount)| account.home() == response.node && **amount > Amount::ZERO;
        let mut accounts: Vec<AccountId> = opening.iter().filter(rich).map(|(account, _)| *account).collect();
        let debits = accounts.len();
        accounts.extend(opening.iter().filter(|entry| !rich(entry)).map(|(account, _)| *account));
        if debits == 0 || accounts.len() < 2 {
            return Err(CommandFailure::usage(format!(
                "{address} has no account with an opening balance to take from"
            )));
        }
        let nodes = response.told.nodes().len();
        let homes =
            vec![TargetHome { address, http: None, accounts: Rc::new(Encoded::new(&accounts)), debits, identity }];
        Ok(Self { bank: None, client, homes, nodes })
    }

    pub(super) fn processes(&self) -> Vec<u32> {
        self.bank.as_ref().map_or_default(LocalBank::processes)
    }

    pub(super) fn directory(&self) -> PathBuf {
        self.bank.as_ref().map_or_else(std::env::temp_dir, |bank| bank.path().to_owned())
    }
}
