//! `paxbank invite`: writes the one file with which a shop or a voter joins, and changes its settings later (D4, D5).

mod bank;
mod carried;
mod file;
mod first_node;
mod limits;
mod listeners;
mod plan;

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use rustls::pki_types::ServerName;
use serde_json::json;

use self::bank::InvitingBank;
use self::carried::CarriedFlags;
use self::file::{Invitation, have_same_key, keep_earlier};
use self::limits::LimitFlags;
use self::plan::{NodePlan, Planner, TillToken};
use crate::cli::commands::NodesArgs;
use crate::cli::consent::Consent;
use crate::cli::node::flags::{address, peer};
use crate::cli::servers::{BACKUP_ADDRESSES, PROMETHEUS_TARGETS, Servers, first_node_file};
use crate::cli::{CommandFailure, Finished, Output, Report, certs, remark};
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

  A voter is started and added in the same way, and votes after paxbank members voters:
  paxbank invite keys B=10.0.0.2 --voter

  For tills on other machines of the shop, and a voter whose address is another one from outside:
  paxbank invite keys north --http-listen 192.168.1.10:8080 --peer A=bank.example:7001

  Later changes, which the shops get from the voters:
  paxbank invite keys north --advance 30.00
  paxbank invite keys north --new-token
  paxbank invite keys --all --add-parts 'pts-*@*' --daily '90000 PTS'";

const NOTES: &str = "\
Exit status: 0 written, 2 usage error or a file cannot be read or written, 3 no node reachable.";

/// Creates or updates the configuration of a shop or a voter.
///
/// NAME.toml contains the shop's identity and settings. The shop is a limited site: its limits and its till's
/// permissions are added to the access file in the folder, and the till's token is written to NAME.token. The shop
/// fetches the genesis and the access file from the voters. A voter is a full node with its own copy of the access
/// file. For an existing node, only the settings that you pass are changed.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Invite {
    /// The folder that paxbank init or paxbank certs new created.
    folder: PathBuf,
    /// Name of the node, with the hosts under which its clients reach it. All machines must reach a voter's first host.
    #[arg(value_name = "NAME[=HOST,...]", value_parser = shop, required_unless_present = "all")]
    shop: Option<(NodeId, Vec<String>)>,
    /// Invite a full node that listens for peers, so that it can vote. It uses the ports 7001, 8001 and 8080.
    #[arg(long, conflicts_with_all = ["all", "new_token"])]
    voter: bool,
    /// Change all shops that were invited. Invited voters get only new addresses, certificates and overdrafts.
    #[arg(long, conflicts_with_all = ["shop", "peer_listen", "client_listen", "http_listen"])]
    all: bool,
    /// A voter, and its address for peers as the shop reaches it [default: the address that the voter reports].
    #[arg(long = "peer", value_name = "NAME=HOST:PORT", value_delimiter = ',', value_parser = peer)]
    peers: Vec<(NodeId, String)>,
    /// Address on which a voter accepts its peers.
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    peer_listen: Option<String>,
    /// Address on which the node accepts clients [default for a shop: 127.0.0.1:8001].
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    client_listen: Option<String>,
    /// Address on which the node serves HTTP.
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    http_listen: Option<String>,
    /// The most that the shop lends a customer from float@NAME. Repeat the flag for other units:
    /// "500 PTS" is lent from pts-float@NAME if that unit is for pts-*.
    #[arg(long, value_name = "AMOUNT")]
    advance: Vec<String>,
    #[command(flatten)]
    carried: CarriedFlags,
    /// Replace the token of the shop's till. An offline shop accepts the old token until it reconnects.
    #[arg(long, conflicts_with_all = ["all", "unlimited"])]
    new_token: bool,
    #[command(flatten)]
    limits: LimitFlags,
    /// Do not ask before giving a running voter another host.
    #[arg(long)]
    yes: bool,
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
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let bank = InvitingBank::ask(&self.nodes.client()?).await?;
        let plans = self.check_flags(&bank).and_then(|()| self.plans(&bank)).map_err(CommandFailure::usage)?;
        if plans.iter().any(|plan| plan.is_voter) {
            self.confirm_new_host(&bank, Consent::new(self.yes, output))?;
        }
        Ok(self.write(&bank, &plans).map_err(CommandFailure::usage)?.into())
    }

    /// Asks before the folder expects a running voter at another host, because the name may be a slip.
    fn confirm_new_host(&self, bank: &InvitingBank, consent: Consent) -> Result<(), CommandFailure> {
        let Some((name, hosts)) = &self.shop else { return Ok(()) };
        let (Some(host), Some(address)) = (hosts.first(), bank.running.get(name)) else { return Ok(()) };
        let present = certs::bare_host(address);
        let is_host = |known: &str| known.eq_ignore_ascii_case(host.trim_end_matches('.'));
        if is_host(present) || Servers::of(&self.folder).host_of(*name).is_some_and(is_host) {
            return Ok(());
        }

        let cause = format!(
            "{name} is running at {present}. This invitation has its key, and points {BACKUP_ADDRESSES} and the printed \
             scp commands to {host} instead. A further voter needs a name of its own."
        );
        consent.confirm(&cause, &format!("Is {name} moving to {host}?"))
    }

    /// Rejects names that the bank cannot take, and hosts that no machine can have. The shop would fail only when it
    /// listens or dials.
    fn check_flags(&self, bank: &InvitingBank) -> Result<(), String> {
        match self.shop {
            Some((name, _)) if bank.left.contains(&name) => return Err(name_is_used_up(name)),
            Some((name, _)) if Servers::of(&self.folder).is_first(name) => {
                let file = first_node_file(&self.folder);
                return Err(format!(
                    "{name} is a voter with its own settings, {}. Edit that file, or choose another name.",
                    file.display()
                ));
            }
            _ => {}
        }
        if let Some((other, _)) = self.peers.iter().find(|(peer, _)| !bank.voters.contains(peer)) {
            return Err(format!("--peer names {other}, and the voters are {}", nodes_text(&bank.voters)));
        }
        let listens = self.http_listen.iter().chain(&self.client_listen).chain(&self.peer_listen);
        let mut addresses = listens.chain(self.peers.iter().map(|(_, at)| at));
        let has_host =
            |at: &str| at.parse::<SocketAddr>().is_ok() || ServerName::try_from(certs::bare_host(at)).is_ok();
        match addresses.find(|at| !has_host(at)) {
            Some(at) => Err(format!("{at} has no valid host. Use HOST:PORT, such as 192.168.1.10:8080")),
            None => Ok(()),
        }
    }

    fn plans(&self, bank: &InvitingBank) -> Result<Vec<NodePlan>, String> {
        let path = self.folder.join(certs::ACCESS);
        let access = access_file::read_even_if_empty(&path).map_err(|error| error.to_string())?;
        let text = TomlText::new(&path, &access.text);
        let access_table = &text.parse().map_err(|error| error.to_string())?;
        let servers = &Servers::of(&self.folder);
        let planner = Planner { flags: self, bank, servers, access: &access, access_table };

        // The plans depend on each shop's key and role, and on whether that key is revoked.
        for shop in self.shop.as_ref().map_or_else(|| planner.all_nodes(), |(name, _)| vec![*name]) {
            if let Some(identity) = Invitation::read(&self.folder, shop)?.identity() {
                certs::recover_identity(&self.folder, shop, &identity)?;
            }
        }

        let shops = match &self.shop {
            Some((name, hosts)) => return Ok(vec![planner.plan(*name, hosts)?]),
            None => planner.all_nodes(),
        };
        if shops.is_empty() {
            return Err(format!("{} has no shop. Invite each shop by name first", path.display()));
        }
        shops.into_iter().map(|shop| planner.plan(shop, &[])).collect()
    }

    /// Writes all files, unless the access file would be invalid.
    fn write(&self, bank: &InvitingBank, plans: &[NodePlan]) -> Result<Report, String> {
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

        // The addresses below depend on the first node's settings.
        let update_of_first = first_node::follow_restore(&self.folder, bank)?;
        let servers = Servers::of(&self.folder);
        let is_member = |node: NodeId| !bank.left.contains(&node);
        servers.write_addresses(is_member)?;

        let has_changed = read_access()? != before;
        let copy_commands = if has_changed { servers.copy_commands(is_member) } else { Vec::new() };
        let is_in_force =
            copy_commands.is_empty() && bank.voters.iter().all(|voter| servers.is_run_from_folder(*voter));
        let mut lines = vec![match has_changed {
            false => format!("{} stays as it is.", access.display()),
            true if is_in_force => {
                format!("{} has changed, and takes effect within seconds at connected sites.", access.display())
            }
            true => format!("{} has changed: copy it to the voters.", access.display()),
        }];
        lines.extend(copy_commands.iter().map(|command| format!("  {command}")));
        lines.extend(written.iter().map(|node| node.human.clone()).filter(|text| !text.is_empty()));
        lines.extend(update_of_first);
        if servers.first().is_some_and(|first| is_member(first.id))
            && let Some(edit) = self.carried.edit_for_first_node(&servers)
        {
            let file = first_node_file(&self.folder);
            lines.push(format!(
                "All nodes need the same overdrafts, but {} has others. {edit} there, and restart that node.",
                file.display()
            ));
        }

        let of_role = |is_voter: bool| {
            let nodes = plans.iter().zip(&written).filter(|(plan, _)| plan.is_voter == is_voter);
            nodes.map(|(_, node)| node.json.clone()).collect::<Vec<_>>()
        };
        let mut json = match self.all {
            true => json!({ "shops": of_role(false), "invited_voters": of_role(true) }),
            false => written[0].json.clone(),
        };
        json["copy_commands"] = json!(copy_commands);
        Ok(Report { human: lines.join("\n"), json })
    }

    /// Returns the identity for the invitation of a shop. `--all` writes no invitation that does not exist.
    fn identity(&self, plan: &NodePlan) -> Result<Option<String>, String> {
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
            remark(format_args!("{name} has a new key, so you must copy {name}.toml to its server"));
        }
        Ok(Some(identity))
    }

    /// Writes the invitation of a node. Reports all changes of the node, and what is left to do.
    fn write_invitation(
        &self,
        bank: &InvitingBank,
        plan: &NodePlan,
        identity: Option<String>,
    ) -> Result<Report, String> {
        let NodePlan { invitation, identity: wanted, .. } = plan;
        let name = wanted.node;
        let file = invitation.path.display();

        let is_new = !self.all && !bank.members.contains(&name);
        // The voters cannot announce an address to a shop that has lost them.
        let needs_addresses = bank.missing.contains(&name) && !(self.peers.is_empty() && plan.moved.is_empty());
        let mut must_be_carried = is_new || needs_addresses || plan.needs_file;

        if let Some(identity) = identity {
            let has_new_key = !invitation.has_key_of(&identity);
            if has_new_key && !invitation.is_of(bank.cluster) {
                keep_earlier(&invitation.path, "the key of a shop of another bank")?;
            }
            let needs_file = plan.needs_file || needs_addresses || has_new_key;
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
        lines.extend(plan.moved.iter().filter_map(|voter| {
            let address = plan.voters.get(voter)?;
            Some(format!("{voter} was restored at {address}, which {name} now dials. For another address, add --peer."))
        }));
        if plan.is_voter {
            lines.extend(self.next_step_of_voter(plan, is_new, must_be_carried));
        } else if is_new {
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
            "similar": plan.similar, "voter": plan.is_voter,
            "invited": name, "file": invitation.path, "bank": bank.cluster, "voters": plan.voters,
            "limited": wanted.is_limited, "token_file": token_file, "changed": changes, "take_file": must_be_carried,
        });
        Ok(Report { human: lines.join("\n"), json })
    }

    fn next_step_of_voter(&self, plan: &NodePlan, is_new: bool, must_be_carried: bool) -> Vec<String> {
        let name = plan.identity.node;
        let file = plan.invitation.path.display();
        if !is_new {
            let voters = nodes_text(plan.voters.keys());
            return match (must_be_carried, self.all) {
                (true, _) => vec![format!("Take {file} to the voter {name}, and restart it.")],
                (false, false) => {
                    vec![format!("{file} lists the voters {voters}. Keep it for a new server of {name}.")]
                }
                (false, true) => Vec::new(),
            };
        }

        let servers = Servers::of(&self.folder);
        let start = paxbank("node --config").arg(&file);
        let add = paxbank("members add").arg(name);
        let mut lines =
            vec![format!("{file} has the key of {name}, a full node. Its server also needs the access file:")];
        lines.extend(servers.copy_commands(|node| node == name).iter().map(|command| format!("  {command}")));
        lines.push(format!("Take {file} to that server, and run there: {start}"));
        lines.push(format!("Then run here: {add}"));
        lines.push(format!("{name} votes once paxbank members voters names it."));
        if self.folder.join(BACKUP_ADDRESSES).exists() {
            lines.push(format!(
                "The backup then needs the new {BACKUP_ADDRESSES}, and Prometheus {PROMETHEUS_TARGETS}."
            ));
        }
        lines
    }
}
