//! `paxbank invite`: writes the one file with which a shop joins the bank, and changes its settings later (D4, D5).

mod bank;
mod file;
mod limits;
mod plan;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use rustls::pki_types::ServerName;
use serde_json::json;

use self::bank::InvitingBank;
use self::file::{Invitation, have_same_key, keep_earlier};
use self::limits::LimitFlags;
use self::plan::{Planner, ShopPlan, TillToken};
use crate::cli::commands::NodesArgs;
use crate::cli::node::flags::{address, peer};
use crate::cli::{CommandFailure, Finished, Report, certs, config, remark};
use crate::input::access_file;
use crate::input::toml_edit::NewValue;
use crate::input::toml_file::TomlText;
use crate::types::shell::paxbank;
use crate::types::{NodeId, nodes_text};
use crate::wire::members::name_is_used_up;

const EXAMPLES: &str = "Examples:
  paxbank invite keys north             at head office; take north.toml to the shop
  paxbank node --config north.toml      in the shop
  paxbank members add north             at head office

  For tills on other machines of the shop, and a voter whose address is another one from outside:
  paxbank invite keys north --http-listen 192.168.1.10:8080 --peer A=bank.example:7001

  Later changes, which the shops get from the voters:
  paxbank invite keys north --advance 30.00
  paxbank invite keys north --new-token
  paxbank invite keys --all --add-parts 'pts-*@*' --daily '90000 PTS'";

const NOTES: &str = "\
Exit status: 0 written, 2 usage error or a file cannot be read or written, 3 no node reachable.";

/// Creates or updates the configuration of a shop that connects out to the voters.
///
/// NAME.toml contains the shop's identity and settings. The shop is a limited site: its limits and its till's
/// permissions are added to the access file in the folder, and the till's token is written to NAME.token. The shop
/// fetches the genesis and the access file from the voters. For an existing shop, only the settings that you pass are
/// changed.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Invite {
    /// The folder that paxbank init or paxbank certs new created.
    folder: PathBuf,
    /// Name of the shop, with any other host names under which its tills reach it.
    #[arg(value_name = "NAME[=HOST,...]", value_parser = shop, required_unless_present = "all")]
    shop: Option<(NodeId, Vec<String>)>,
    /// Change all shops that were invited.
    #[arg(long, conflicts_with_all = ["shop", "client_listen", "http_listen"])]
    all: bool,
    /// A voter, and its address for peers as the shop reaches it [default: the address that the voter reports].
    #[arg(long = "peer", value_name = "NAME=HOST:PORT", value_delimiter = ',', value_parser = peer)]
    peers: Vec<(NodeId, String)>,
    /// Address on which the shop accepts its own clients [default: 127.0.0.1:8001].
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    client_listen: Option<String>,
    /// Address on which the shop serves HTTP.
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    http_listen: Option<String>,
    /// The most that the shop lends a customer from float@NAME while it is offline. Repeat the flag for other units:
    /// "500 PTS" is lent from pts-float@NAME if that unit is for pts-*.
    #[arg(long, value_name = "AMOUNT")]
    advance: Vec<String>,
    /// Replace the token of the shop's till. An offline shop accepts the old token until it reconnects.
    #[arg(long, conflicts_with_all = ["all", "unlimited"])]
    new_token: bool,
    #[command(flatten)]
    limits: LimitFlags,
    #[command(flatten)]
    nodes: NodesArgs,
}

fn shop(text: &str) -> Result<(NodeId, Vec<String>), String> {
    match text.contains('=') {
        true => certs::node(text),
        false => Ok((text.parse().map_err(|error| format!("{error}"))?, Vec::new())),
    }
}

impl Invite {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let bank = InvitingBank::ask(&self.nodes.client()?).await?;
        let report =
            self.check_flags(&bank).and_then(|()| self.plans(&bank)).and_then(|plans| self.write(&bank, &plans));
        Ok(report.map_err(CommandFailure::usage)?.into())
    }

    /// Rejects names that the bank cannot take, and hosts that no machine can have. The shop would fail only when it
    /// listens or dials.
    fn check_flags(&self, bank: &InvitingBank) -> Result<(), String> {
        match self.shop {
            Some((name, _)) if bank.voters.contains(&name) => {
                return Err(format!("{name} is a voter. Give the shop another name."));
            }
            Some((name, _)) if bank.left.contains(&name) => return Err(name_is_used_up(name)),
            _ => {}
        }
        if let Some((other, _)) = self.peers.iter().find(|(peer, _)| !bank.voters.contains(peer)) {
            return Err(format!("--peer names {other}, and the voters are {}", nodes_text(&bank.voters)));
        }
        let mut addresses =
            self.http_listen.iter().chain(&self.client_listen).chain(self.peers.iter().map(|(_, at)| at));
        let has_host =
            |at: &str| at.parse::<SocketAddr>().is_ok() || ServerName::try_from(certs::bare_host(at)).is_ok();
        match addresses.find(|at| !has_host(at)) {
            Some(at) => Err(format!("{at} has no valid host. Use HOST:PORT, such as 192.168.1.10:8080")),
            None => Ok(()),
        }
    }

    fn plans(&self, bank: &InvitingBank) -> Result<Vec<ShopPlan>, String> {
        let path = self.folder.join(certs::ACCESS);
        let access = access_file::read_even_if_empty(&path).map_err(|error| error.to_string())?;
        let text = TomlText::new(&path, &access.text);
        let access_table = &text.parse().map_err(|error| error.to_string())?;
        let planner = Planner { flags: self, bank, access: &access, access_table };

        // The plans depend on each shop's key and role, and on whether that key is revoked.
        for shop in self.shop.as_ref().map_or_else(|| planner.all_shops(), |(name, _)| vec![*name]) {
            if let Some(identity) = Invitation::read(&self.folder, shop)?.identity() {
                certs::recover_identity(&self.folder, shop, &identity)?;
            }
        }

        let shops = match &self.shop {
            Some((name, hosts)) => return Ok(vec![planner.plan(*name, hosts)?]),
            None => planner.all_shops(),
        };
        if shops.is_empty() {
            return Err(format!("{} has no shop. Invite each shop by name first", path.display()));
        }
        shops.into_iter().map(|shop| planner.plan(shop, &[])).collect()
    }

    /// Writes all files, unless the access file would be invalid.
    fn write(&self, bank: &InvitingBank, plans: &[ShopPlan]) -> Result<Report, String> {
        let access = self.folder.join(certs::ACCESS);
        let read_access = || certs::read_file(&access).map(Option::unwrap_or_default);
        let before = read_access()?;
        let values: Vec<NewValue> = plans.iter().flat_map(|plan| plan.values.clone()).collect();
        access_file::checked_with(&access, &before, &values).map_err(|error| error.to_string())?;
        let identities = plans.iter().map(|plan| self.identity(plan)).collect::<Result<Vec<_>, _>>()?;

        // A token is written before its section, which could not bring it back.
        for TillToken { secret, file, overwrites } in plans.iter().flat_map(|plan| &plan.token) {
            if !overwrites {
                keep_earlier(file, "a token that this access file does not list")?;
            }
            certs::write_file(file, format!("{secret}\n"), 0o600)?;
        }
        access_file::set_values(&access, &values)?;

        let written = plans.iter().zip(identities).map(|(plan, identity)| self.write_invitation(bank, plan, identity));
        let written = written.collect::<Result<Vec<_>, _>>()?;

        if self.new_token {
            certs::remind_of_safe_copy(&self.folder);
        }

        let mut lines = vec![match read_access()? == before {
            true => format!("{} stays as it is.", access.display()),
            false if bank.voters.iter().all(|voter| self.is_access_file_of(*voter, &access)) => {
                format!("{} has changed, and takes effect within seconds at connected sites.", access.display())
            }
            false => format!("{} has changed: copy it to the voters.", access.display()),
        }];
        lines.extend(written.iter().map(|shop| shop.human.clone()).filter(|text| !text.is_empty()));

        let mut shops: Vec<_> = written.into_iter().map(|shop| shop.json).collect();
        let json = if self.all { json!({ "shops": shops }) } else { shops.remove(0) };
        Ok(Report { human: lines.join("\n"), json })
    }

    /// Returns true if the folder has settings of a voter that name this very file, as those of `paxbank init` do.
    fn is_access_file_of(&self, voter: NodeId, access: &Path) -> bool {
        let path = self.folder.join(format!("{voter}.toml"));
        let Ok(Some(saved)) = certs::read_file(&path) else { return false };
        let Some(named) = config::node_flags(&path, &saved).ok().and_then(|flags| flags.access) else {
            return false;
        };
        named.is_absolute() && named.canonicalize().is_ok_and(|named| access.canonicalize().ok() == Some(named))
    }

    /// Returns the identity for the invitation of a shop. `--all` writes no invitation that does not exist.
    fn identity(&self, plan: &ShopPlan) -> Result<Option<String>, String> {
        if self.all && !plan.invitation.exists() {
            return Ok(None);
        }
        let name = plan.identity.node;
        let before = certs::read_file(&self.folder.join(format!("{name}.pem")))?;
        // Limits and tokens can change while the CA key is in a safe.
        if plan.keeps_certificate && !self.folder.join(certs::AUTHORITY).exists() {
            return Ok(before);
        }

        let identity = certs::node_identity(&self.folder, &plan.identity)?;
        if before.is_some_and(|before| !have_same_key(&before, &identity)) {
            remark(format_args!("{name} has a new key, so you must copy {name}.toml to the shop"));
        }
        Ok(Some(identity))
    }

    /// Writes the invitation of a shop. Reports all changes of the shop, and what is left to do.
    fn write_invitation(
        &self,
        bank: &InvitingBank,
        plan: &ShopPlan,
        identity: Option<String>,
    ) -> Result<Report, String> {
        let ShopPlan { invitation, identity: wanted, .. } = plan;
        let name = wanted.node;
        let file = invitation.path.display();

        let is_new = !self.all && !bank.members.contains(&name);
        // The voters cannot announce an address to a shop that has lost them.
        let needs_addresses = bank.missing.contains(&name) && !self.peers.is_empty();
        let mut must_be_carried = is_new || needs_addresses;

        if let Some(identity) = identity {
            let has_new_key = !invitation.has_key_of(&identity);
            if has_new_key && invitation.value("bank") != Some(&bank.cluster.to_string()) {
                keep_earlier(&invitation.path, "the key of a shop of another bank")?;
            }
            let needs_file = plan.listens_elsewhere || needs_addresses || has_new_key;
            let has_changed = invitation.write(&plan.text, &identity, !self.all || needs_file)?;
            must_be_carried |= has_changed && needs_file;
        }

        let token_file = plan.token.as_ref().map(|token| &token.file);
        let changes: Vec<_> = plan.values.iter().map(ToString::to_string).collect();
        let mut lines = if is_new { Vec::new() } else { changes.clone() };
        lines.extend(token_file.iter().map(|file| format!("{} has the token of the shop's till.", file.display())));
        if self.new_token {
            lines.push(format!("If {name} is offline, it accepts the old token until it reconnects."));
        }
        if is_new {
            let start = paxbank("node --config").arg(&file);
            let add = paxbank("members add").arg(name);
            lines.push(format!("{file} has the key of {name}. Take it to the shop, and run there: {start}"));
            lines.push(format!("Then run here: {add}"));
        } else if !self.all && !invitation.exists() {
            lines.push(format!(
                "{file} was missing, so the new one has only the addresses that you gave now. Before you take it to a \
                 shop server, repeat the shop's --http-listen, --client-listen and --peer."
            ));
        } else if must_be_carried && !invitation.exists() {
            lines.push(format!(
                "The voters cannot tell {name} this change. Invite it by its name, and take {file} to it."
            ));
        } else if must_be_carried {
            lines.push(format!(
                "Take {file} to the shop, and restart it: the voters cannot tell it all that has changed."
            ));
        } else if bank.missing.contains(&name) {
            lines.push(format!("{name} is missing since the restore. If the voters have new addresses, add --peer."));
        }
        lines.extend(plan.similar.map(|similar| {
            format!(
                "{name} is a new shop, and {similar} is unchanged. If you meant {similar}, delete {file} and all \
                 sections of {name} in the access file."
            )
        }));

        let json = json!({
            "similar": plan.similar,
            "invited": name, "file": invitation.path, "bank": bank.cluster, "voters": plan.voters,
            "limited": wanted.is_limited, "token_file": token_file, "changed": changes, "take_file": must_be_carried,
        });
        Ok(Report { human: lines.join("\n"), json })
    }
}
