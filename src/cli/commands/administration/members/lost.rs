//! `paxbank members lost`: lists the approvals that were lost with a store.
//!
//! The bank *ends* a store with the block that replaces or removes its node, or that restores the bank. An entry of
//! that store is lost if no block up to that one has it. `old_store` finds the entries, and `rows` makes a table of
//! them. `changes` has what no row can repeat, and `missing` finds out which losses the bank still lacks.

mod changes;
mod missing;
mod old_store;
mod rows;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde_json::json;

pub(in crate::cli) use self::missing::MissingLosses;
use self::old_store::OldStore;
use self::rows::{Loss, LostEntry};
use crate::cli::commands::whole_chain::forks::lineage_for;
use crate::cli::commands::whole_chain::survivors::OpenStore;
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::{CommandFailure, Finished, RedisLogin, Report, remark};
use crate::client::Client;
use crate::input::approvals::{self, LostApproval};
use crate::ledger::home::is_of_home;
use crate::ledger::{Action, Change};
use crate::output::json::EntryJson;
use crate::store::StoreAddress;
use crate::types::shell::paxbank;
use crate::types::{FurtherUnit, Height, NodeId, Unit, UnitTable};

const LOST_EXAMPLES: &str = "Examples:
  paxbank members lost --store redb:old > lost.csv
  paxbank run lost.csv";

const LOST_NOTES: &str = "\
This command pays nothing. It prints the lost payments, refunds, holds, openings and state changes in their original
order. After a restore, it also lists what the store knows about other sites after the fork. The file cannot
repeat expiry rules or changes of the members, so the command prints those on stderr, each with its command.

Review the file before you run it, because a customer may have paid again in the meantime. Each row keeps its id and
its time, so it is never executed twice. Running the file requires the members and settle permissions, and read access
to all accounts.

Exit status: 0 success, 2 usage error or the node still uses that store, 3 no node could answer, 5 the store is
damaged.";

/// Lists the lost approvals in the old store of a replaced, removed or restored node, as a file for paxbank run.
#[derive(Args)]
#[command(before_long_help = LOST_EXAMPLES, after_long_help = LOST_NOTES)]
pub(super) struct Lost {
    /// The old store: redb:DIR, redis://HOST:PORT/DATABASE (rediss:// for TLS) or unix:SOCKET.
    #[arg(long, value_name = "STORE")]
    store: StoreAddress,
    /// The directory with the archive of the node, if blocks were moved out of its Redis.
    #[arg(long, value_name = "DIR")]
    archive: Option<PathBuf>,
    #[command(flatten)]
    redis: RedisLogin,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl Lost {
    pub(super) async fn run(self) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let within = self.deadline.deadline;
        let store = self.redis.log_in(self.store).map_err(CommandFailure::usage)?;
        let FoundLosses { losses, changes, lost_at } =
            find_losses(&client, store, self.archive.as_slice(), within).await?;

        let mut missing = MissingLosses::new(Vec::new(), &changes, lost_at);
        missing.update(&client, within).await?;
        for change in missing.changes() {
            remark(format_args!("The file cannot repeat {}. To repeat it, run: {}", change.text(), change.command()));
        }

        let lost: Vec<_> = losses.iter().filter_map(entry_json).collect();
        let table = rows::approvals(&losses, lost_at);
        let mut json = json!({ "lost": lost });
        if !missing.changes().is_empty() {
            let changes = missing.changes().iter();
            json["changes"] = changes.map(|one| json!({ "message": one.text(), "command": one.command() })).collect();
        }
        Ok(Report { human: approvals::write(&table), json }.into())
    }
}

/// The losses in the old store of a shop.
pub(in crate::cli) struct ShopLosses {
    /// The approvals that the shop repeats.
    pub(in crate::cli) own: Vec<LostApproval>,
    /// All other losses. Only an operator may repeat them, because a stolen shop could have invented them.
    pub(in crate::cli) others: MissingLosses,
}

impl ShopLosses {
    /// Reads an old store. The entries of `repeating` count as the shop's own.
    pub(in crate::cli) async fn read(
        client: &Client,
        store: StoreAddress,
        repeating: Option<NodeId>,
        within: Duration,
    ) -> Result<Self, CommandFailure> {
        let FoundLosses { losses, changes, lost_at } = find_losses(client, store, &[], within).await?;
        let is_own = |loss: &Loss| matches!(loss, Loss::Entry(lost) if Some(lost.entry.origin) == repeating);
        let (own, others): (Vec<_>, Vec<_>) = losses.into_iter().partition(is_own);

        let others = MissingLosses::new(rows::approvals(&others, lost_at), &changes, lost_at);
        Ok(Self { own: rows::approvals(&own, lost_at), others })
    }
}

struct FoundLosses {
    losses: Vec<Loss>,
    /// The changes of the bank itself above the fork, except for new money.
    changes: Vec<Change>,
    /// The first block that has ended one of the stores.
    lost_at: Height,
}

/// Returns what the stores at an address have and the bank lacks.
async fn find_losses(
    client: &Client,
    store: StoreAddress,
    archives: &[PathBuf],
    within: Duration,
) -> Result<FoundLosses, CommandFailure> {
    // `lineage_for` needs a client to which a node has responded.
    client.members(within).await?;
    let units = client.units_for_parsing(within).await?;

    let mut losses = Vec::new();
    let mut logs = Vec::new();
    let mut changes = Vec::new();
    let mut lost_at = Height(u64::MAX);
    for mut store in OpenStore::all_at(store, archives)? {
        let node = store.content.log.node;
        let cluster = store.content.genesis.cluster();
        let lineage = lineage_for(client, cluster).await;
        let fork = lineage.fork_of(cluster);
        if fork.is_none() && cluster != lineage.cluster() {
            return Err(CommandFailure::usage(format!("This store of {node} belongs to another bank.")));
        }

        let old = OldStore::read(&mut store, fork)?;
        let Some(end) = old.end(client, within).await? else {
            return Err(CommandFailure::usage(format!(
                "The bank still uses this store of {node}. Start the node with it."
            )));
        };
        check_units(&old.units, &units)?;

        let is_lost = |loss: &Loss| !matches!(loss, Loss::Entry(lost) if end.includes(&lost.entry));
        losses.extend(old.settled.into_iter().filter(is_lost));
        logs.extend(old.log.into_iter().filter(is_lost));
        // The stores agree on their blocks, so the longest one has all changes.
        if old.changes.len() > changes.len() {
            changes = old.changes;
        }
        lost_at = lost_at.min(end.height);
    }

    // The entries of blocks come first, so that one which is also in a log keeps the place that its block gave it.
    losses.append(&mut logs);

    // The stores in one Redis may have the same blocks above the fork.
    let mut seen_entries = BTreeSet::new();
    let mut seen_supplies = BTreeSet::new();
    losses.retain(|loss| match loss {
        Loss::Entry(LostEntry { entry, .. }) => seen_entries.insert((entry.origin, entry.seq)),
        Loss::Supply(supply) => seen_supplies.insert(supply.id),
    });
    Ok(FoundLosses { losses, changes, lost_at })
}

/// Fails if the lost bank got a unit above the fork that the restored one lacks. Accounts that are opened without their
/// unit would count in another one for ever (U1).
fn check_units(lost: &UnitTable, present: &UnitTable) -> Result<(), CommandFailure> {
    let name = |unit: Unit| paxbank("unit").arg(format!("{}:{}", unit.name(), unit.decimals()));
    let command = match lost.further().iter().find(|further| !present.further().contains(further)) {
        _ if present.own().is_none() && !lost.own().is_none() => name(lost.own()),
        Some(FurtherUnit { word, unit, .. }) => name(*unit).option("for", word.pattern()),
        None => return Ok(()),
    };
    Err(CommandFailure::usage(format!("The lost bank had a unit that this one lacks. Add it first: {command}")))
}

/// Returns an entry for programs, unless a home has made it to move money between the sites of an account.
fn entry_json(loss: &Loss) -> Option<EntryJson> {
    let Loss::Entry(LostEntry { entry, details, .. }) = loss else { return None };
    let action = entry.operation.action;
    let is_move = is_of_home(entry) && action.is_within_an_account() && !matches!(action, Action::Set { .. });
    (!is_move).then(|| {
        EntryJson::new(entry, None, Some(details).filter(|details| !details.is_empty()), &UnitTable::current())
    })
}
