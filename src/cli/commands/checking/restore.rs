//! `paxbank restore`: continues a lost bank from its exports and stores, or creates the genesis of a new one.
//!
//! This file has the second way, which keeps only the balances: those of the longest chain, and of the unsettled logs
//! in the stores. `continuing` has the first way, `--continue`, which keeps the whole chain, and `into` builds
//! the store of head office from that chain.

mod continuing;
mod file;
mod into;
mod report;
mod sites;
mod sources;
mod truncation;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use serde_json::json;

pub(in crate::cli) use self::file::RestoredFile;
use self::sites::SiteReturn;
use self::truncation::Truncation;
use crate::cli::check::audits;
use crate::cli::commands::whole_chain::again::{hold_command, repay_command};
use crate::cli::commands::whole_chain::archive::{ArchiveReader, VerifiedArchive};
use crate::cli::commands::whole_chain::progress::ChainProgress;
use crate::cli::consent::Consent;
use crate::cli::signals::unless_interrupted;
use crate::cli::{CommandFailure, Finished, Output, RedisLogin, Report};
use crate::input::genesis_file::beginning;
use crate::ledger::restore::{Restored, SurvivingLog};
use crate::ledger::voters::NODES_MAX;
use crate::ledger::{AccountState, Bank, Entry, Genesis, Held};
use crate::output::render::{entry_text, set_totals};
use crate::store::durable::create_new_private;
use crate::store::{Audit, StoreAddress};
use crate::types::shell::{option, paxbank};
use crate::types::{AccountId, Hash, NodeId, Seq};
use crate::wire::connect::is_dial_out;
use crate::wire::wall_clock_ms;

const EXAMPLES: &str = "Examples:
  paxbank restore bank.jsonl north.jsonl south.jsonl --into /etc/paxbank --user paxbank
  paxbank restore bank.jsonl --into /etc/paxbank --user paxbank --voters hq2
  paxbank restore bank.jsonl redb:store-of-c --continue --voters A,B,C --out restored.jsonl
  paxbank node --restored restored.jsonl --id A ...             at each voter, with an empty store
  paxbank restore bank.jsonl --out genesis.toml                 only the balances, for a new bank
  paxbank node --genesis genesis.toml --id A ...                at every node, with an empty store";

const NOTES: &str = "\
Use this command only if a majority of the stores is lost. To replace a single store, use paxbank members replace. The
result contains the longest chain, plus the later approvals from the newest store of each node. The command lists what
is missing.

With --continue, the bank keeps its history: heights, ids, references, refunds, holds, account states, debts, units
and statements. It gets a new cluster id, so its nodes and those of the lost bank reject each other. No source is
changed.

--into does the same for one node, which becomes the only voter until the others have rejoined. That is the node from
paxbank init or, if it was removed, the only voter. --voters chooses another, which needs an invitation in the folder.
Stop the old voters, copy the folder back, and pass the backup together with exports from two shops. The command creates
the store, writes the settings, and sets the owners and modes of the files. It is safe to repeat, and replaces an earlier
restore only if that has admitted and paid nothing.

Without either flag, the command keeps only the balances, so it asks first, and a script needs --yes. The new bank
knows none of the old ids and references, so a retried payment is made again. It has no holds or debts, and all
accounts are open. The file lists the commands that recreate holds, collect debts, and freeze and close accounts. A
bank of more than 15 nodes restarts with only its voters, and CSV files next to --out bring back the accounts of each
other site once it is added.

Exit status: 0 written, 2 usage error or the sources are from different banks, 5 a source is damaged or two differ,
130 interrupted.";

const ONLY_BALANCES: &str = "\
This restore would forget the bank's history. Frozen and closed accounts could pay again, and a retried order would be \
paid twice. To keep everything, use --continue, or --into for a head office.";

/// Recovers a lost bank from its exports and remaining stores.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
#[command(group = ArgGroup::new("history").args(["continue", "into"]))]
pub(in crate::cli) struct Restore {
    /// An exported chain, or stores that no node uses: redb:DIR, redis://HOST:PORT/DATABASE or unix:SOCKET.
    #[arg(required = true, value_name = "SOURCE")]
    sources: Vec<String>,
    /// The file to write: an export for paxbank node --restored with --continue, and otherwise a genesis file.
    #[arg(long, value_name = "FILE", required_unless_present = "into")]
    out: Option<PathBuf>,
    /// Restore the head office whose keys and settings paxbank init has written to this folder, with its history.
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["out", "with"])]
    into: Option<PathBuf>,
    /// With --into, the system user who will run the node, as in paxbank init.
    #[arg(long, value_name = "NAME", requires = "into", conflicts_with = "out")]
    user: Option<String>,
    /// Keep the whole history of the bank, and not only its balances.
    #[arg(long = "continue", id = "continue", requires = "voters")]
    continues: bool,
    /// The nodes that start first and vote, separated by commas: 1, 3, 5 or 7 nodes of the bank, or one with --into.
    #[arg(long, value_name = "NODES", value_delimiter = ',', requires = "history")]
    voters: Vec<NodeId>,
    /// A directory with the archives of nodes whose blocks were moved out of a Redis. May be repeated.
    #[arg(long = "archive", value_name = "DIR", requires = "history")]
    archives: Vec<PathBuf>,
    /// An additional node for the new bank. Required without --continue if the old bank has an even number of nodes.
    #[arg(long, value_name = "NODE", conflicts_with = "continue")]
    with: Option<NodeId>,
    /// Shops that dial out and whose stores are known not to be compromised. Their logs are accepted without limits.
    #[arg(long, value_name = "SHOPS", value_delimiter = ',')]
    trust: Vec<NodeId>,
    /// Use a truncated export up to its last complete block. The report lists the blocks that it lacks.
    #[arg(long)]
    allow_truncated: bool,
    /// Do not ask before keeping only the balances, or before --into gives up other voters.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    redis: RedisLogin,
}

/// Content of an exported file or a store.
struct RestoreSource {
    name: String,
    genesis: Genesis,
    /// The hashes of the genesis and the blocks. Those of a file are only kept if there are other sources.
    hashes: Vec<Hash>,
    bank: Bank,
    /// `None` for an exported file.
    log: Option<SurvivingLog>,
    truncation: Option<Truncation>,
}

impl RestoreSource {
    fn of_store(name: &str, audit: Audit) -> Self {
        let Audit { node, genesis, home, hashes, extras, .. } = audit;
        let settled = home.bank.watermark(node);
        let last = settled.plus(home.log.len() as u64);
        let seqs = (settled.next().0..).map(Seq);
        let log = home.log.into_iter().zip(seqs).map(|(operation, seq)| Entry { origin: node, seq, operation });
        let log = Some(SurvivingLog { node, height: home.bank.height(), last, entries: log.collect(), extras });
        Self { name: format!("{name}, node {node}"), genesis, hashes, bank: home.bank, log, truncation: None }
    }
}

impl Restore {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        if let Some(folder) = &self.into {
            let restored = self.restore_into(folder, Consent::new(self.yes, output));
            return Ok(unless_interrupted(restored, "Run the command again.").await?.into());
        }

        let out = self.out.as_deref().ok_or_else(|| CommandFailure::usage("Pass --out or --into."))?;
        match self.continues {
            true => Ok(unless_interrupted(self.continue_chain(out), "Nothing was written.").await?.into()),
            false => self.keep_balances(out, Consent::new(self.yes, output)),
        }
    }

    /// Returns the address of a source, or `None` if the source is a file.
    fn store_address(&self, name: &str) -> Result<Option<StoreAddress>, CommandFailure> {
        if !["redb:", "redis:", "rediss:", "unix:"].iter().any(|scheme| name.starts_with(scheme)) {
            return Ok(None);
        }
        let address: StoreAddress = name.parse().map_err(|error| CommandFailure::usage(format!("{error}")))?;
        self.redis.clone().log_in(address).map(Some).map_err(CommandFailure::usage)
    }

    /// Fails if a log may be that of a limited site, unless `--trust` names it: a thief may have written that log (T1).
    fn check_trust<'a>(&self, logs: impl Iterator<Item = &'a SurvivingLog>, bank: &Bank) -> Result<(), CommandFailure> {
        let address = |node: &NodeId| bank.members().nodes().get(node)?.address.as_deref();
        let shops = logs.map(|log| log.node).filter(|node| address(node).is_some_and(is_dial_out));
        let unnamed: Vec<_> = shops.filter(|shop| !self.trust.contains(shop)).map(|shop| shop.to_string()).collect();
        if unnamed.is_empty() {
            return Ok(());
        }
        let trust = option("trust", unnamed.join(","));
        Err(CommandFailure::usage(format!(
            "A thief could have written anything into the store of a shop. Leave it out, or add {trust}"
        )))
    }

    /// Reads and verifies all sources. One address can hold the stores of several nodes.
    fn read_sources(&self) -> Result<Vec<RestoreSource>, CommandFailure> {
        let mut sources = Vec::new();
        for name in &self.sources {
            if let Some(address) = self.store_address(name)? {
                sources.extend(audits(address)?.into_iter().map(|audit| RestoreSource::of_store(name, audit)));
            } else {
                let reader = ArchiveReader::of_file(Path::new(name))?.allowing_truncation(self.allow_truncated);
                let announced = reader.announced();
                let keeps_hashes = self.sources.len() > 1;
                let (VerifiedArchive { genesis, replay, .. }, hashes) =
                    VerifiedArchive::with_hashes(reader, keeps_hashes)?;
                let bank = replay.bank().clone();
                let truncation = Truncation::of(name, bank.height(), announced);
                sources.push(RestoreSource { name: name.clone(), genesis, hashes, bank, log: None, truncation });
            }
        }
        Ok(sources)
    }

    /// Writes the genesis of a new bank that begins with the balances of the old one.
    fn keep_balances(&self, out: &Path, consent: Consent) -> Result<Finished, CommandFailure> {
        let sources = self.read_sources()?;
        let longest = sources.iter().max_by_key(|source| source.bank.height());
        let longest = longest.ok_or_else(|| CommandFailure::usage("all sources are empty"))?;
        check_sources_agree(&sources, longest)?;
        self.check_trust(sources.iter().filter_map(|source| source.log.as_ref()), &longest.bank)?;

        let mut restored = restore(&sources, &longest.bank);
        let bank = &longest.bank;
        let founders = self.founders(&longest.bank)?;
        restored.rehome_accounts(bank, &bank.nodes().chain(self.with).collect());
        restored.park_accounts(&founders);
        let sites: BTreeSet<_> = bank.nodes().filter(|node| !founders.contains(node)).collect();

        // From here on, amounts are shown in the units of that bank.
        bank.units().make_current();
        let genesis = Genesis::with_units(founders, restored.balances.clone(), bank.units());
        let genesis = genesis.map_err(|error| CommandFailure::damage(error.to_string()))?;

        let SiteReturn { files: tables, steps } = SiteReturn::new(&sites, &restored, &genesis, out);
        let truncations: Vec<_> = sources.iter().filter_map(|source| source.truncation.clone()).collect();
        let lost_blocks = truncations.iter().map(|truncation| truncation.text(bank.height())).collect();
        let remarks = [steps, remarks(longest, &restored), lost_blocks].concat();
        let mut files = vec![(out.to_owned(), toml(&remarks, &restored, &genesis))];
        files.extend(tables);

        consent.confirm(ONLY_BALANCES, "Keep only the balances?")?;
        create_all(&files)?;

        let mut report = report(longest, &restored, &genesis, &out.display().to_string(), &remarks);
        Truncation::add_to(&mut report.json, &truncations);
        if !sites.is_empty() {
            let parked = restored.parked.iter().map(|(account, parked)| (account.to_string(), json!(parked)));
            report.json["sites"] = json!(sites);
            report.json["parked"] = parked.collect::<serde_json::Map<_, _>>().into();
            report.json["tables"] = files[1..].iter().map(|(path, _)| path.display().to_string()).collect();
        }
        Ok(report.into())
    }

    /// Returns the nodes that the new bank begins with: all nodes of the old one, or its voters if those are too many.
    fn founders(&self, bank: &Bank) -> Result<BTreeSet<NodeId>, CommandFailure> {
        let mut nodes: BTreeSet<_> = bank.nodes().collect();
        if nodes.len() > NODES_MAX
            && let Some(voters) = bank.members().voters()
        {
            nodes.clone_from(voters);
        }
        if let Some(known) = self.with
            && !nodes.insert(known)
        {
            return Err(CommandFailure::usage(format!(
                "--with {known}: the old bank already has that node. Choose a new name"
            )));
        }
        if nodes.len().is_multiple_of(2) {
            let message = format!(
                "a new bank needs an odd number of nodes, but there are {}. Add a node with --with, and run that node \
                 too",
                nodes.len()
            );
            return Err(CommandFailure::usage(message));
        }
        Ok(nodes)
    }
}

/// Creates all of these files with their texts, or none.
fn create_all(files: &[(PathBuf, String)]) -> Result<(), CommandFailure> {
    for (count, (path, text)) in files.iter().enumerate() {
        if let Err(error) = create_new_private(path, text) {
            for (created, _) in &files[..count] {
                drop(std::fs::remove_file(created));
            }
            return Err(CommandFailure::usage(format!("{} cannot be written: {error}", path.display())));
        }
    }
    Ok(())
}

/// Fails if the sources belong to different banks, or have different histories.
fn check_sources_agree(sources: &[RestoreSource], longest: &RestoreSource) -> Result<(), CommandFailure> {
    for source in sources {
        let one = &source.name;
        let other = &longest.name;
        if source.genesis != longest.genesis {
            return Err(CommandFailure::usage(format!("{one} and {other} belong to different banks")));
        }
        if let Some(height) = source.hashes.iter().zip(&longest.hashes).position(|(ours, theirs)| ours != theirs) {
            let message = format!("{one} and {other} hold different blocks at height {height}: two histories");
            return Err(CommandFailure::damage(message));
        }
    }
    Ok(())
}

/// Returns the content of the new bank: that of the longest chain, and the logs of the sources.
fn restore(sources: &[RestoreSource], bank: &Bank) -> Restored {
    Restored::new(bank, sources.iter().filter_map(|source| source.log.as_ref()))
}

/// Returns remarks for the operator: where the balances come from, and what is missing.
fn remarks(longest: &RestoreSource, restored: &Restored) -> Vec<String> {
    let mut remarks = vec![format!(
        "Its balances are those of the bank {}, after its block {} ({}).",
        longest.genesis.cluster(),
        longest.bank.height(),
        longest.bank.tip()
    )];
    if restored.booked_count() > 0 {
        remarks.push(format!("Approvals that no block holds, and that are in it: {}.", restored.booked_count()));
    }
    if !restored.renamed.is_empty() {
        remarks.push(format!(
            "Accounts of nodes that had left, and that have another name now: {}. Each old name is in a comment.",
            restored.renamed.len()
        ));
    }

    for node in &restored.without_store {
        let last = longest.bank.watermark(*node);
        remarks.push(format!(
            "Not in it: what {node} had approved after entry {node}:{last}; none of its stores is there."
        ));
    }
    for (node, last) in &restored.behind {
        remarks.push(format!(
            "Not in it: what {node} had approved after entry {node}:{last}, if it ran after its newest store that is there."
        ));
    }

    let renamed = |account: AccountId| restored.renamed.get(&account).copied().unwrap_or(account);
    let holds = restored.encumbrances.holds().filter(|(_, held)| held.until_ms > wall_clock_ms());
    let holds = holds
        .map(|((from, _), held)| hold_command(renamed(from.whole()), &Held { to: renamed(held.to), ..held.clone() }));
    let holds: Vec<_> =
        holds.map(|command| format!("Not in it: a hold, whose money is free. Run: {command}")).collect();
    remarks.extend(holds);

    remarks.extend(restored.encumbrances.debts().iter().map(|debt| {
        let command = repay_command(renamed(longest.bank.whole_of(debt.account)), renamed(debt.float), debt.amount);
        format!("Not in it: a debt for an advance. To collect it, run: {command}")
    }));

    // Any site can have frozen an account. Closed comes last in the order of states, and wins.
    let states: BTreeSet<_> =
        restored.encumbrances.states().map(|(part, state)| (longest.bank.whole_of(part), state)).collect();
    for (account, state) in BTreeMap::from_iter(states) {
        let account = renamed(account);
        remarks.extend(match state {
            AccountState::Open => None,
            AccountState::Frozen => {
                Some(format!("Not in it: {account} is frozen. Run: {}", paxbank("freeze").arg(account)))
            }
            AccountState::Closed => {
                Some(format!("Not in it: {account} is closed. Run: {}", paxbank("close").arg(account)))
            }
        });
    }

    remarks.extend(lost_schedules(&longest.bank));
    let unfit = restored
        .unfit
        .iter()
        .map(|entry| format!("Not in it: {}, which these balances do not allow.", entry_text(entry)));
    remarks.extend(unfit);
    remarks
}

/// Returns a remark if the old bank has expiry rules or refills, which no genesis can hold.
fn lost_schedules(bank: &Bank) -> Option<String> {
    let rules = bank.expiry_rules().len();
    let ends = bank.schedules().ends.names().filter(|account| bank.expires_ms(*account).is_some()).count();
    let refills = bank.schedules().refills.entries().filter(|(_, refill)| !refill.is_stopped).count();
    let packs = match bank.schedules().packs.len() {
        0 => String::new(),
        accounts => format!(", packs of accounts ({accounts})"),
    };
    (rules + ends + refills > 0).then(|| {
        format!(
            "Not in it: expiry rules ({rules}), ends of accounts ({ends}){packs} and refills ({refills}). No account of \
             the new bank expires or is refilled. To keep them, restore with --continue."
        )
    })
}

fn toml(remarks: &[String], restored: &Restored, genesis: &Genesis) -> String {
    let mut text = format!("# The bank {}.\n", genesis.id());
    for remark in remarks {
        text += &format!("# {remark}\n");
    }
    text += &format!("\n{}", beginning(genesis.nodes(), genesis.units()));
    let mut old_names: BTreeMap<_, _> = restored.renamed.iter().map(|(old, new)| (new, old)).collect();
    for (site_account, parked) in &restored.parked {
        // An account may be renamed first, and then parked.
        let old = old_names.remove(site_account).unwrap_or(site_account);
        old_names.insert(parked, old);
    }
    for (account, amount) in genesis.opening() {
        let comment = old_names.get(account).map_or_default(|old| format!(" # {old}"));
        let _ = writeln!(text, "\"{account}\" = {}{comment}", genesis.units().of(*account).digits(*amount));
    }
    text
}

fn report(longest: &RestoreSource, restored: &Restored, genesis: &Genesis, file: &str, remarks: &[String]) -> Report {
    let human = format!(
        "{file}: {} accounts with {} in all\n{}",
        genesis.balances().len(),
        genesis.totals(),
        remarks.join("\n")
    );
    let mut json = json!({
        "file": file, "cluster": genesis.id(), "continues": longest.genesis.cluster(), "height": longest.bank.height(),
        "tip": longest.bank.tip(), "accounts": genesis.balances().len(),
        "added": restored.booked_count(), "unfit": restored.unfit.len(), "without_store": restored.without_store,
        "behind": restored.behind,
        "renamed": restored.renamed.iter().map(|(before, now)| (before.to_string(), json!(now))).collect::<serde_json::Map<_, _>>(),
    });
    set_totals(&mut json, genesis.totals());
    Report { human, json }
}

#[cfg(test)]
mod tests;
