//! `paxbank invite`: writes the one file with which a shop joins the bank (D4).

mod file;
mod limits;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use rustls::pki_types::ServerName;
use serde_json::{Value, json};

use self::file::Invitation;
use self::limits::{LimitFlags, NewSections};
use super::NodesArgs;
use crate::cli::node::flags::{address, peer};
use crate::cli::node::kept::FROM_VOTERS;
use crate::cli::{CommandFailure, Finished, Report, certs};
use crate::client::{STATUS_WITHIN, StatusReport};
use crate::ledger::Float;
use crate::types::shell::paxbank;
use crate::types::{Hash, NodeId, UnitTable, nodes_text};
use crate::wire::members::name_is_used_up;

const EXAMPLES: &str = "Examples:
  paxbank invite keys north             at head office; take north.toml to the shop
  paxbank node --config north.toml      in the shop
  paxbank members add north             at head office

  For tills on other machines of the shop, and a voter whose address is another one from outside:
  paxbank invite keys north --http-listen 192.168.1.10:8080 --peer A=bank.example:7001";

const NOTES: &str =
    "Exit status: 0 written, 2 wrong use, or a file that cannot be read or written, 3 no node reachable.";

/// Writes NAME.toml, with the identity and all settings of a shop that only dials out.
///
/// The shop is a limited site: the access file in the folder gets its limits, and the rights of a till, whose token is in
/// NAME.token. The shop gets the genesis and the access file from the voters. Run it again after paxbank certs renew.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Invite {
    /// Folder that paxbank certs new has made.
    folder: PathBuf,
    /// Name of the shop, with further host names under which its tills reach it.
    #[arg(value_name = "NAME[=HOST,...]", value_parser = shop)]
    shop: (NodeId, Vec<String>),
    /// A voter, and its address for peers as the shop reaches it [default: the address that the voter reports].
    #[arg(long = "peer", value_name = "NAME=HOST:PORT", value_delimiter = ',', value_parser = peer)]
    peers: Vec<(NodeId, String)>,
    /// Address on which the shop accepts its own clients.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8001", value_parser = address)]
    client_listen: String,
    /// Address on which the shop serves HTTP.
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    http_listen: Option<String>,
    /// The most that the shop lends a customer out of float@NAME while it is cut off.
    #[arg(long, value_name = "AMOUNT")]
    advance: Option<String>,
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
    pub(super) async fn run(self) -> Result<Finished, CommandFailure> {
        let name = self.shop.0;
        let client = self.nodes.client()?;
        let voters = self.voter_addresses(&client.direct_status().await?).map_err(CommandFailure::usage)?;
        let bank = client.cluster().ok_or_else(|| CommandFailure::usage("no node has named its bank; try again"))?;
        let file = PathBuf::from(format!("{name}.toml"));
        let units = client.units(STATUS_WITHIN).await?;
        let float = self.float(&units).map_err(|why| CommandFailure::usage(format!("--advance: {why}")))?;
        self.check_hosts().map_err(CommandFailure::usage)?;
        let invitation =
            Invitation::new(file.clone(), &self.settings(bank, &voters, float)).map_err(CommandFailure::usage)?;
        let access = self.folder.join(certs::ACCESS);
        let is_limited = !self.limits.unlimited;
        let sections = is_limited.then(|| self.limits.sections(&access, name, &units));
        let sections = sections.transpose().map_err(CommandFailure::usage)?;
        let identity =
            certs::node_identity(&self.folder, name, is_limited, &self.hosts()).map_err(CommandFailure::usage)?;
        invitation.write(&identity).map_err(CommandFailure::usage)?;
        let token = sections.map_or(Ok(None), NewSections::write).map_err(CommandFailure::usage)?;
        let till = token.as_ref().map(|token| format!(", and {} the token of its till", token.display()));
        let mut lines = vec![format!("{name}.toml has the key of {name}{}.", till.unwrap_or_default())];
        if is_limited {
            let access = access.display();
            lines.push(format!("{access} has its limits and the rights of the till: copy that file to the voters."));
        }
        let start = paxbank("node --config").arg(file.display());
        let add = paxbank("members add").arg(name);
        lines.push(format!("Take {name}.toml to the shop, and run there: {start}\nThen run here: {add}"));
        let json = json!({
            "invited": name, "file": file, "bank": bank, "voters": voters, "limited": is_limited, "token_file": token,
        });
        Ok(Report { human: lines.join("\n"), json }.into())
    }

    /// Checks that the bank can take the shop, and returns the addresses that it will dial.
    fn voter_addresses(&self, report: &StatusReport) -> Result<BTreeMap<NodeId, String>, String> {
        let name = self.shop.0;
        let statuses = || report.nodes.values().flatten();
        let voters = report.voters().ok_or("a shop has no vote; name the voters first, with paxbank members voters")?;
        if voters.contains(&name) {
            return Err(format!("{name} is a voter; give the shop another name"));
        }
        if statuses().any(|status| status.heirs.contains_key(&name)) {
            return Err(name_is_used_up(name));
        }
        if statuses().all(|status| status.access.as_ref().is_none_or(|access| access.ends_s.is_none())) {
            return Err("this bank has no certificates; start the shop with --dial-out, --bank and --peer".to_owned());
        }
        if let Some((other, _)) = self.peers.iter().find(|(peer, _)| !voters.contains(peer)) {
            return Err(format!("--peer names {other}, and the voters are {}", nodes_text(voters)));
        }
        let reported = statuses().filter(|status| voters.contains(&status.node));
        let reported = reported.filter_map(|status| Some((status.node, status.access.as_ref()?.peers_at.clone()?)));
        let addresses: BTreeMap<_, _> = reported.chain(self.peers.iter().cloned()).collect();
        match addresses.is_empty() {
            true => Err("no voter has reported its address; start one, with this version of paxbank".to_owned()),
            false => Ok(addresses),
        }
    }

    /// Returns the float as a setting of the shop.
    fn float(&self, units: &UnitTable) -> Result<Option<String>, String> {
        let Some(limit) = &self.advance else { return Ok(None) };
        let setting = |limit: &str| format!("float@{}={limit}", self.shop.0);
        let float = setting(limit).parse::<Float>().map_err(|error| error.to_string())?;
        let amount = float.limit(units).map_err(|error| error.to_string())?;
        // In the settings of a node, a comma separates floats.
        Ok(Some(if limit.contains(',') { setting(&units.of(float.account()).typed(amount)) } else { setting(limit) }))
    }

    /// Rejects hosts that no machine can have. The shop would fail only when it listens or dials.
    fn check_hosts(&self) -> Result<(), String> {
        let mut addresses =
            self.http_listen.iter().chain([&self.client_listen]).chain(self.peers.iter().map(|(_, at)| at));
        let has_host =
            |at: &str| at.parse::<SocketAddr>().is_ok() || ServerName::try_from(certs::bare_host(at)).is_ok();
        match addresses.find(|at| !has_host(at)) {
            Some(at) => Err(format!("{at} has no valid host; give HOST:PORT, such as 192.168.1.10:8080")),
            None => Ok(()),
        }
    }

    /// Returns the hosts for the certificate, which browsers and tills check.
    fn hosts(&self) -> Vec<String> {
        let names_host = |at: &&String| !at.parse().is_ok_and(|at: SocketAddr| at.ip().is_unspecified());
        let listens = self.http_listen.iter().chain([&self.client_listen]).filter(names_host);
        self.shop.1.iter().chain(listens).cloned().chain(["localhost", "127.0.0.1"].map(str::to_owned)).collect()
    }

    /// Returns the keys of the shop's file with their values, which are null if a flag is not given.
    fn settings(&self, bank: Hash, voters: &BTreeMap<NodeId, String>, float: Option<String>) -> [(&str, Value); 8] {
        let peers: Vec<_> = voters.iter().map(|(voter, at)| format!("{voter}={at}")).collect();
        [
            ("id", json!(self.shop.0)),
            ("bank", json!(bank.to_string())),
            ("dial-out", json!(true)),
            ("peer", json!(peers)),
            ("client-listen", json!(self.client_listen)),
            ("http-listen", json!(self.http_listen)),
            ("access", json!(FROM_VOTERS)),
            ("advance", json!(float.map(|float| [float]))),
        ]
    }
}
