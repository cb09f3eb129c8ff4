//! `paxbank restore --into`: brings back the head office that `paxbank init` has set up, or an invited voter (B9).
//!
//! The restored node becomes the only voter. Other voters rejoin with empty stores, and get their votes back afterwards.
//!
//! The new store is built in a *staging* directory inside the store's directory, and its files get their final names
//! last. An interrupted run therefore leaves nothing that a node would serve, and the next run starts over.

mod missing_shops;
mod settings;
mod store;

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;

use self::missing_shops::MissingShops;
use self::settings::OfficeSettings;
use self::store::{StoreContent, StoreDirectory};
use super::continuing::{ContinuedChain, check_voters};
use super::report::report;
use super::{Restore, RestoredFile};
use crate::cli::consent::Consent;
use crate::cli::init::lock_folder;
use crate::cli::init::service::Service;
use crate::cli::node::create_restored_store;
use crate::cli::servers::Servers;
use crate::cli::{CommandFailure, Report};
use crate::ledger::{Bank, Election, Genesis};
use crate::platform::users::SystemUser;
use crate::types::shell::{ShellCommand, paxbank};
use crate::types::{Hash, Height, NodeId, nodes_text};

impl Restore {
    pub(super) async fn restore_into(&self, folder: &Path, consent: Consent) -> Result<Report, CommandFailure> {
        let user = self.user.as_deref().map(SystemUser::named).transpose().map_err(CommandFailure::usage)?;
        let first = OfficeSettings::of_first_node(folder)?;
        let _lock = lock_folder(folder)?;

        // If the node is known already, a used store is refused before the sources are read, which can take long.
        let named = self.named_voter()?;
        if let Some(node) = named.or((!Servers::of(folder).has_invitations()).then_some(first.flags.id)) {
            first.for_node(node)?;
        }

        let staging = StoreDirectory::new(&first.store, first.flags.id).stage(user)?;
        let file = staging.path().join("restored.jsonl");
        let mut settings = first.clone();
        let mut lost_voters = BTreeSet::new();
        let choose = |genesis: &Genesis, bank: &Bank| {
            check_same_ledger(&first, genesis)?;
            lost_voters = bank.members().voters().cloned().unwrap_or_else(|| bank.nodes().collect());
            let node = choose_voter(named, first.flags.id, bank, &lost_voters)?;
            settings = first.for_node(node)?;
            confirm_loss(node, &lost_voters, consent)?;
            Ok([node].into())
        };
        let chain = self.write_chain(&file, choose).await?;

        // The node may have been started meanwhile.
        let store = StoreDirectory::new(&settings.store, settings.flags.id);
        let content = store.content()?;
        // Other sources can give a chain of the same length, whose last blocks have other entries.
        let new_parent = chain.ending.blocks.last().map(|block| block.parent());
        if let StoreContent::UnusedRestore { cluster, height, parent } = content
            && settings.flags.bank == Some(cluster)
            && (chain.ending.bank.height() < height || new_parent == Some(parent))
        {
            check_not_shorter(&settings, &chain, height)?;
            settings.set_owners(user)?;
            let report = report_unchanged(&settings, cluster, height, &self.next_steps(&settings, user, &lost_voters));
            return Ok(MissingShops::find(&settings, &chain.ending).add_to(report));
        }

        create_restored_store(&RestoredFile::open(&file)?, staging.path(), settings.flags.id).await?;

        // Creating the store takes long too, so check once more that no node uses the old one.
        let content = store.content()?;

        // The settings come first, so that a store in its final place always has settings that start it.
        if settings.flags.id != first.flags.id {
            first.write(chain.ending.bank.tip())?;
        }
        settings.write(chain.ending.bank.tip())?;
        let aside = store.install(staging, content, chain.ending.bank.tip())?;
        settings.set_owners(user)?;

        let mut steps = Vec::from_iter(stale_sources_warning(&settings, &chain, content));
        steps.extend(aside.map(|aside| format!("The previous store is now in {}.", aside.display())));
        if matches!(content, StoreContent::UnusedRestore { .. }) {
            steps.push("If the backup has followed the previous restore, move its file away.".to_owned());
        }
        steps.push(self.next_steps(&settings, user, &lost_voters));

        let mut report = report(&settings.store, &chain, steps);
        if let Some(fields) = report.json.as_object_mut() {
            fields.remove("file");
        }
        Ok(MissingShops::find(&settings, &chain.ending).add_to(with_places(report, &settings)))
    }

    fn named_voter(&self) -> Result<Option<NodeId>, CommandFailure> {
        match self.voters[..] {
            [] => Ok(None),
            [node] => Ok(Some(node)),
            _ => Err(CommandFailure::usage("--into restores one voter, and the others rejoin. Name one in --voters.")),
        }
    }

    fn next_steps(
        &self,
        settings: &OfficeSettings,
        user: Option<SystemUser>,
        lost_voters: &BTreeSet<NodeId>,
    ) -> String {
        let OfficeSettings { folder, store, flags, .. } = settings;
        let service = Service { node: flags.id, folder, store, user: self.user.as_deref().zip(user) };
        let start = service.start_commands().join("\n     ");
        let node = flags.id;
        let other_voters = return_of_voters(settings, lost_voters);

        format!(
            "
Next steps:
1. Make sure that the old voters are off, and repeat any revocation that this copy of the keys lacks.
2. Start {node}. Each shop then stops selling until step 3.
     {start}
3. Readmit the shops, and check that nothing is missing:
     paxbank members replace --waiting --deadline 5m
     paxbank doctor
{other_voters}4. Copy {} to your safe place again, because its settings have changed.",
            settings.folder.display()
        )
    }
}

/// Returns the steps that give the other voters of the lost bank their votes back, or nothing if there are none.
fn return_of_voters(settings: &OfficeSettings, lost_voters: &BTreeSet<NodeId>) -> String {
    let others = || lost_voters.iter().filter(|voter| **voter != settings.flags.id);
    if others().next().is_none() {
        return String::new();
    }

    let servers = Servers::of(&settings.folder);
    let invite = |voter: &NodeId| {
        let invite = paxbank("invite").arg(settings.folder.display());
        if servers.is_first(*voter) {
            format!("# {voter} has no invitation. Its files are {voter}.toml and {voter}.pem in the folder.")
        } else if servers.has_invited(*voter) {
            invite.arg(voter).to_string()
        } else {
            format!("{} --voter", invite.arg(format!("{voter}=HOST")))
        }
    };
    let invitations: Vec<_> = others().map(invite).collect();
    let mut admissions: Vec<_> = others().map(|voter| paxbank("members replace").arg(voter).to_string()).collect();
    let election = lost_voters.iter().fold(paxbank("members voters"), ShellCommand::arg);
    let missing = if Election::is_valid_count(lost_voters.len()) { "" } else { "     # with one node more or less" };
    admissions.push(format!("{election}{missing}"));

    format!(
        "   doctor also lists the other voters. Where you keep the keys, write their invitations again, for the new id:
     {}
   Start each of them with its new file, the access file and an empty store, and give them their votes back:
     {}
",
        invitations.join("\n     "),
        admissions.join("\n     ")
    )
}

fn report_unchanged(settings: &OfficeSettings, cluster: Hash, height: Height, steps: &str) -> Report {
    let store = settings.store.display();
    let human = format!("{store} is already restored as the bank {cluster}, and these sources add nothing.\n{steps}");
    with_places(Report { human, json: json!({ "cluster": cluster, "height": height }) }, settings)
}

fn with_places(mut report: Report, settings: &OfficeSettings) -> Report {
    report.json["config"] = json!(settings.file);
    report.json["store"] = json!(format!("redb:{}", settings.store.display()));
    report
}

fn check_same_ledger(first: &OfficeSettings, genesis: &Genesis) -> Result<(), CommandFailure> {
    if first.genesis_id().is_none_or(|id| id == genesis.id()) {
        return Ok(());
    }
    Err(CommandFailure::usage(format!(
        "The sources are from another ledger than {}. Use the folder and the backup of the same head office.",
        first.file.display()
    )))
}

/// Returns the node to restore: the named one, else the first node while it is a member, else the only voter.
fn choose_voter(
    named: Option<NodeId>,
    first: NodeId,
    bank: &Bank,
    voters: &BTreeSet<NodeId>,
) -> Result<NodeId, CommandFailure> {
    match (named, voters.first()) {
        (Some(node), _) => check_voters(&[node].into(), bank).map(|()| node),
        _ if bank.has_node(first) => Ok(first),
        (None, Some(only)) if voters.len() == 1 => Ok(*only),
        _ => Err(CommandFailure::usage(format!(
            "{first} was removed from the bank, whose voters are {}. Add --voters with the one that this server \
             replaces.",
            nodes_text(voters)
        ))),
    }
}

/// Asks if the ledger had other voters, because they may still be settling, and a restore would then split the history.
fn confirm_loss(node: NodeId, voters: &BTreeSet<NodeId>, consent: Consent) -> Result<(), CommandFailure> {
    if *voters == BTreeSet::from([node]) {
        return Ok(());
    }
    let cause = format!(
        "This restore makes {node} the only voter, but the voters are {}. If most of them still have their stores, \
         use paxbank members replace instead.",
        nodes_text(voters)
    );
    consent.confirm(&cause, "Have most voters lost their stores, and are all of them stopped?")
}

/// Fails if the chain is shorter than that of an earlier restore, which ends at `restored`.
fn check_not_shorter(
    settings: &OfficeSettings,
    chain: &ContinuedChain,
    restored: Height,
) -> Result<(), CommandFailure> {
    if chain.ending.bank.height() >= restored {
        return Ok(());
    }
    Err(CommandFailure::usage(format!(
        "{} is already restored, with more blocks than these sources have. Nothing was changed. Start head office, or \
         move that directory away to give up those blocks.",
        settings.store.display()
    )))
}

/// Returns a warning if the settings named a restored bank that the sources do not reach.
fn stale_sources_warning(settings: &OfficeSettings, chain: &ContinuedChain, content: StoreContent) -> Option<String> {
    let named = settings.flags.bank?;
    let is_replaced = matches!(content, StoreContent::UnusedRestore { cluster, .. } if cluster == named);
    let is_reached = chain.ending.bank.members().lineage().is_some_and(|lineage| lineage.fork_of(named).is_some());
    (!is_replaced && !is_reached).then(|| {
        format!(
            "The settings named the bank {} of an earlier restore, and the sources end before it. If any shop was \
             readmitted to that bank, repeat this command with only the exports of such shops.",
            named.short()
        )
    })
}
