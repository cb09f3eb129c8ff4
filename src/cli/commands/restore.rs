//! `paxbank restore`: creates the genesis of a new bank from exports and stores of a lost one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::fs::File;
use std::io::BufReader;
use std::path::PathBuf;

use clap::Args;
use serde_json::json;

use super::again::hold_command;
use super::archive::Archive;
use crate::cli::check::audits;
use crate::cli::files::genesis_file::beginning;
use crate::cli::{Failure, Finished, RedisLogin, Report};
use crate::client::render::{entry_text, set_totals};
use crate::ledger::{AccountState, Action, Bank, Details, Entry, Extras, Genesis, Held, HoldId, Operation};
use crate::store::durable::create_new;
use crate::store::{Audit, StoreAddress};
use crate::types::{AccountId, Amount, Hash, Height, NodeId, Seq};
use crate::wire::wall_clock_ms;

const EXAMPLES: &str = "Examples:
  paxbank restore bank.jsonl --out genesis.toml                 an export
  paxbank restore redb:a redb:copy-of-b --out genesis.toml      copies of stores, of different moments
  paxbank node --genesis genesis.toml --id A ...                at every node, with an empty store";

const NOTES: &str = "\
Use this only if a majority of the stores is lost; otherwise, paxbank members replace brings back a single one. The
new bank starts from the longest chain, plus the later approvals in the newest store of each node. The file lists what
is missing.

The new bank knows no id and no reference of the old one: a payment that is sent again is made again. It has no holds,
and all its accounts are open: the file lists the commands that hold money, and freeze and close accounts, as before.

Exit status: 0 written, 2 wrong use, or the sources are of different banks, 5 a source is damaged, or two differ.";

/// Creates the genesis file of a new bank from exports and stores of a lost one.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Restore {
    /// An exported chain, or stores that no node uses: redb:DIR, redis://HOST:PORT/DATABASE or unix:SOCKET.
    #[arg(required = true, value_name = "SOURCE")]
    sources: Vec<String>,
    /// The genesis file to write.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// An additional node for the new bank. Required if the old bank has an even number of nodes.
    #[arg(long, value_name = "NODE")]
    with: Option<NodeId>,
    #[command(flatten)]
    redis: RedisLogin,
}

/// Maximum number of new names to try for an account.
const NAMES_MAX: usize = 1_000;

/// Content of an exported file or a store.
struct RestoreSource {
    name: String,
    genesis: Genesis,
    hashes: Vec<Hash>,
    bank: Bank,
    /// Node of a store, the number of its last entry, and its unsettled entries. `None` for an exported file.
    log: Option<(NodeId, Seq, Vec<Entry>)>,
    /// Details of the unsettled entries.
    extras: Extras,
}

impl RestoreSource {
    fn of_store(name: &str, audit: Audit) -> Self {
        let Audit { node, genesis, home, hashes, extras, .. } = audit;
        let settled = home.bank.watermark(node);
        let (last, seqs) = (settled.plus(home.log.len() as u64), (settled.next().0..).map(Seq));
        let log = home.log.into_iter().zip(seqs).map(|(operation, seq)| Entry { origin: node, seq, operation });
        let log = Some((node, last, log.collect()));
        Self { name: format!("{name}, node {node}"), genesis, hashes, bank: home.bank, log, extras }
    }
}

/// Content of the new bank, and what is missing in it.
struct Restored {
    balances: BTreeMap<AccountId, Amount>,
    /// Unsettled entries of the old bank that could be applied.
    added: Vec<Entry>,
    /// Open holds of the old bank.
    holds: BTreeMap<HoldId, Held>,
    /// Unsettled entries that could not be applied, because an earlier entry is missing.
    unfit: Vec<Entry>,
    /// Nodes without a store among the sources.
    without_store: BTreeSet<NodeId>,
    /// Nodes whose stores are older than the longest chain, with their last known entry. They may have approved more
    /// after it.
    behind: BTreeMap<NodeId, Seq>,
    /// Accounts of nodes that had left, with their names in the new bank.
    renamed: BTreeMap<AccountId, AccountId>,
}

impl Restore {
    pub(super) fn run(self) -> Result<Finished, Failure> {
        let mut sources = Vec::new();
        for name in &self.sources {
            let is_store = ["redb:", "redis:", "rediss:", "unix:"].iter().any(|scheme| name.starts_with(scheme));
            if is_store {
                let address: StoreAddress = name.parse().map_err(|error| Failure::usage(format!("{error}")))?;
                let address = self.redis.clone().log_in(address).map_err(Failure::usage)?;
                sources.extend(audits(address)?.into_iter().map(|audit| RestoreSource::of_store(name, audit)));
            } else {
                let file = File::open(name).map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;
                let Archive { genesis, replay, .. } = Archive::read(name, BufReader::new(file))?;
                let (hashes, bank) = (replay.hashes().to_vec(), replay.bank().clone());
                sources.push(RestoreSource {
                    name: name.clone(),
                    genesis,
                    hashes,
                    bank,
                    log: None,
                    extras: Extras::default(),
                });
            }
        }
        let longest = sources.iter().max_by_key(|source| source.hashes.len());
        let longest = longest.ok_or_else(|| Failure::usage("no source holds anything"))?;
        check_sources_agree(&sources, longest)?;
        let mut restored = restore(&sources, &longest.bank);
        if let Some(known) = self.with.filter(|node| longest.bank.nodes().any(|other| other == *node)) {
            return Err(Failure::usage(format!(
                "--with {known}: the old bank has that node; name one that it has not"
            )));
        }
        let nodes: BTreeSet<_> = longest.bank.nodes().chain(self.with).collect();
        if nodes.len().is_multiple_of(2) {
            let message = format!(
                "these are {} nodes, and a new bank begins with an odd number: name one more with --with, which is to run as well",
                nodes.len()
            );
            return Err(Failure::usage(message));
        }
        restored.rehome_accounts(&longest.bank, &nodes);
        longest.bank.units().speak();
        let genesis = Genesis::with_units(nodes, restored.balances.clone(), longest.bank.units());
        let genesis = genesis.map_err(|error| Failure::damage(error.to_string()))?;
        let text = toml(longest, &restored, &genesis);
        create_new(&self.out, &text)
            .map_err(|error| Failure::usage(format!("{} cannot be written: {error}", self.out.display())))?;
        Ok(report(longest, &restored, &genesis, &self.out.display().to_string()).into())
    }
}

impl Restored {
    /// Returns how many approvals the balances include. Holds and states of accounts are not in the new bank.
    fn applied_count(&self) -> usize {
        let is_booked =
            |entry: &&Entry| matches!(entry.operation.action, Action::Open { .. } | Action::Transfer { .. });
        self.added.iter().filter(is_booked).count()
    }

    /// Merges shares into their accounts, and moves the accounts of nodes that had left to the nodes that served them
    /// last.
    ///
    /// An account keeps its name if that is free there.
    fn rehome_accounts(&mut self, bank: &Bank, nodes: &BTreeSet<NodeId>) {
        // The new bank begins without shares. Each site gets its share again with the first payment there.
        let shares: Vec<_> = self.balances.keys().filter(|account| account.is_share()).copied().collect();
        for share in shares {
            let whole = self.balances.get(&share.purse()).copied();
            if let Some(sum) = whole.and_then(|whole| whole.checked_add(self.balances[&share])) {
                self.balances.remove(&share);
                self.balances.insert(share.purse(), sum);
            }
        }
        let homeless: Vec<_> =
            self.balances.keys().filter(|account| !nodes.contains(&account.home())).copied().collect();
        for account in homeless {
            let (name, gone, home) = (account.name(), account.home(), bank.home_of(account));
            // Long names are cut to make room for the suffix. They keep the word of their unit (U1).
            let others = (1..).map(|number| format!("{name:.10}.{gone}.{number}"));
            let names = [name.to_owned(), format!("{name:.15}.{gone}")].into_iter().chain(others);
            let free =
                |name: String| AccountId::new(&name, home).ok().filter(|account| !self.balances.contains_key(account));
            let Some(new) = names.take(NAMES_MAX).find_map(free) else { continue };
            let balance = self.balances.remove(&account).unwrap_or_default();
            self.balances.insert(new, balance);
            self.renamed.insert(account, new);
        }
    }
}

/// Fails if the sources belong to different banks, or have different histories.
fn check_sources_agree(sources: &[RestoreSource], longest: &RestoreSource) -> Result<(), Failure> {
    for source in sources {
        let (one, other) = (&source.name, &longest.name);
        if source.genesis != longest.genesis {
            return Err(Failure::usage(format!("{one} and {other} belong to different banks")));
        }
        if let Some(height) = source.hashes.iter().zip(&longest.hashes).position(|(ours, theirs)| ours != theirs) {
            let message = format!("{one} and {other} hold different blocks at height {height}: two histories");
            return Err(Failure::damage(message));
        }
    }
    Ok(())
}

/// Returns the balances after the longest chain and the unsettled entries that can be applied.
fn restore(sources: &[RestoreSource], bank: &Bank) -> Restored {
    let mut newest: BTreeMap<NodeId, ((Seq, Height), &RestoreSource)> = BTreeMap::new();
    for source in sources {
        // The unsettled entries of a node were given up when it left the bank.
        let of_the_bank = source.log.as_ref().filter(|(node, ..)| bank.nodes().any(|other| other == *node));
        let Some((node, last, _)) = of_the_bank else { continue };
        let reaches = (*last, source.bank.height());
        if newest.get(node).is_none_or(|(known, _)| *known < reaches) {
            newest.insert(*node, (reaches, source));
        }
    }
    let without_store = bank.nodes().filter(|node| !newest.contains_key(node)).collect();
    let is_behind = |(_, ((_, height), _)): &(&NodeId, &((Seq, Height), _))| *height < bank.height();
    let behind =
        newest.iter().filter(is_behind).map(|(node, ((last, _), _))| (*node, bank.watermark(*node).max(*last)));
    let behind = behind.collect();
    let mut balances: BTreeMap<_, _> = bank.balances().iter().map(|(account, amount)| (*account, *amount)).collect();
    let beyond = |entry: &&Entry| entry.seq > bank.watermark(entry.origin);
    let logs = newest.values().filter_map(|(_, source)| source.log.as_ref());
    let mut logs: Vec<VecDeque<Entry>> = logs.map(|(_, _, log)| log.iter().filter(beyond).copied().collect()).collect();
    let (mut added, mut unfit) = (Vec::new(), Vec::new());
    loop {
        let before = added.len();
        // The entries of each home are applied in their order. An entry may depend on another home, which opened an
        // account or sent money.
        for log in &mut logs {
            let fits = log.iter().take_while(|entry| apply(&mut balances, entry.operation.action)).count();
            added.extend(log.drain(..fits));
        }
        if added.len() == before {
            match logs.iter_mut().find_map(VecDeque::pop_front) {
                Some(entry) => unfit.push(entry),
                None => break,
            }
        }
    }
    let mut holds = bank.marks().holds().map(|(id, held)| (id, held.clone())).collect();
    for entry in &added {
        let details = newest.get(&entry.origin).and_then(|(_, source)| source.extras.details(entry.seq));
        update_holds(&mut holds, entry, details.cloned().unwrap_or_default());
    }
    Restored { balances, added, holds, unfit, without_store, behind, renamed: BTreeMap::new() }
}

/// Adds the hold that an entry makes, or removes the one that it ends.
fn update_holds(holds: &mut BTreeMap<HoldId, Held>, entry: &Entry, Details { until_ms, from_hold, note, .. }: Details) {
    let Entry { operation: Operation { id, action }, .. } = *entry;
    match (action, from_hold) {
        (_, Some(ended)) => drop(holds.remove(&(action.account(), ended))),
        (Action::Hold { from, to, amount }, None) => {
            holds.insert((from, id), Held { to, amount, until_ms: until_ms.unwrap_or_default(), note });
        }
        _ => {}
    }
}

/// Applies an action to the balances. Returns false, and changes nothing, if that is impossible.
fn apply(balances: &mut BTreeMap<AccountId, Amount>, action: Action) -> bool {
    match action {
        Action::Open { account } => {
            let is_new = !balances.contains_key(&account);
            balances.entry(account).or_default();
            is_new
        }
        // The new bank begins without holds and account states.
        Action::Hold { .. } | Action::Set { .. } => true,
        Action::Transfer { from, to, amount } => {
            let debited = balances.get(&from).and_then(|balance| balance.checked_sub(amount));
            let credited = balances.get(&to).and_then(|balance| balance.checked_add(amount));
            let (Some(debited), Some(credited), true) = (debited, credited, from != to) else { return false };
            balances.extend([(from, debited), (to, credited)]);
            true
        }
    }
}

/// Returns remarks for the operator: where the balances come from, and what is missing.
fn remarks(longest: &RestoreSource, restored: &Restored) -> Vec<String> {
    let mut remarks = vec![format!(
        "It continues the bank {}, after its block {} ({}).",
        longest.genesis.id(),
        longest.bank.height(),
        longest.bank.tip()
    )];
    if restored.applied_count() > 0 {
        remarks.push(format!("Approvals that no block holds, and that are in it: {}.", restored.applied_count()));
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
    let now = |account: AccountId| restored.renamed.get(&account).copied().unwrap_or(account);
    let holds = restored.holds.iter().filter(|(_, held)| held.until_ms > wall_clock_ms());
    let holds =
        holds.map(|((from, _), held)| hold_command(now(from.purse()), &Held { to: now(held.to), ..held.clone() }));
    let holds: Vec<_> =
        holds.map(|command| format!("Not in it: a hold, whose money is free. Run: {command}")).collect();
    remarks.extend(holds);
    let mut states: BTreeMap<_, _> = longest.bank.marks().states().collect();
    for entry in &restored.added {
        if let Action::Set { account, state } = entry.operation.action {
            states.insert(account, state);
        }
    }
    // Any site can have frozen an account. Closed comes last in the order of states, and wins.
    let states: BTreeSet<_> = states.into_iter().map(|(part, state)| (longest.bank.purse_of(part), state)).collect();
    for (account, state) in BTreeMap::from_iter(states) {
        let account = now(account);
        remarks.extend(match state {
            AccountState::Open => None,
            AccountState::Frozen => Some(format!("Not in it: {account} is frozen. Run: paxbank freeze {account}")),
            AccountState::Closed => Some(format!("Not in it: {account} is closed. Run: paxbank close {account}")),
        });
    }
    let unfit = restored
        .unfit
        .iter()
        .map(|entry| format!("Not in it: {}, which these balances do not allow.", entry_text(entry)));
    remarks.extend(unfit);
    remarks
}

fn toml(longest: &RestoreSource, restored: &Restored, genesis: &Genesis) -> String {
    let mut text = format!("# The bank {}.\n", genesis.id());
    for remark in remarks(longest, restored) {
        text += &format!("# {remark}\n");
    }
    text += &format!("\n{}", beginning(genesis.nodes(), genesis.units()));
    let before: BTreeMap<_, _> = restored.renamed.iter().map(|(before, now)| (now, before)).collect();
    for (account, amount) in genesis.opening() {
        let before = before.get(account).map(|before| format!(" # {before}")).unwrap_or_default();
        let _ = writeln!(text, "\"{account}\" = {}{before}", genesis.units().of(*account).digits(*amount));
    }
    text
}

fn report(longest: &RestoreSource, restored: &Restored, genesis: &Genesis, file: &str) -> Report {
    let human = format!(
        "{file}: {} accounts with {} in all\n{}",
        genesis.opening().len(),
        genesis.totals(),
        remarks(longest, restored).join("\n")
    );
    let mut json = json!({
        "file": file, "cluster": genesis.id(), "continues": longest.genesis.id(), "height": longest.bank.height(),
        "tip": longest.bank.tip(), "accounts": genesis.opening().len(),
        "added": restored.applied_count(), "unfit": restored.unfit.len(), "without_store": restored.without_store,
        "behind": restored.behind,
        "renamed": restored.renamed.iter().map(|(before, now)| (before.to_string(), json!(now))).collect::<serde_json::Map<_, _>>(),
    });
    set_totals(&mut json, genesis.totals());
    Report { human, json }
}

#[cfg(test)]
#[path = "restore_tests.rs"]
mod tests;
