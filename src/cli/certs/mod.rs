//! `paxbank certs`: manages the identity files of a bank. They are in a folder that must not be on a node.
//!
//! - [`Certificates::run`] is the command
//! - [`make`] creates the files of a bank for `paxbank bench`

mod authority;
mod folder;
mod show;
pub(super) mod token;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::json;

pub(super) use self::authority::blocks as pem_blocks;
pub(super) use self::folder::{
    ACCESS, ACCESS_FILE_HEADER, AUTHORITY, INVITATION, WantedIdentity, bare_host, hosts_in, recover_identity,
    trace_of_authority,
};
use self::folder::{Folder, Made, with_hosts};
use super::servers::Servers;
use super::{CommandFailure, Report, remark};
pub(super) use crate::input::storage::{read as read_file, rewrite as rewrite_file, write as write_file};
use crate::types::shell::{ShellCommand, paxbank};
use crate::types::{ClientName, NodeId};
use crate::wire::access::{Identity, Party};

const EXAMPLES: &str = "Examples:
  paxbank certs new keys A=10.0.0.1 B=10.0.0.2 C=10.0.0.3 --client admin --client shop
  paxbank node --config a.toml --identity A.pem --access access.toml      at each node, with its own file
  PAXBANK_IDENTITY=keys/admin.pem paxbank status --nodes 10.0.0.1:8001

  Later:
  paxbank certs renew keys --same-key                     once a year
  paxbank certs renew keys A=new.example --same-key       for a new host name
  paxbank certs token keys manager                        to replace a token
  paxbank certs token keys till --debit 'card-*@*'        for a new application";

const NOTES: &str = "\
The folder contains authority.pem, which is the CA key and can issue any certificate. Keep the folder off the nodes,
and back it up somewhere safe. Copy only a machine's own file and access.toml to it.

Exit status: 0 success, 2 usage error or a file cannot be read or written.";

/// Creates, renews and revokes the TLS certificates of nodes and clients.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(super) struct Certificates {
    #[command(subcommand)]
    what: CertsCommand,
}

#[derive(Subcommand)]
enum CertsCommand {
    New(New),
    Renew(Renew),
    Withdraw(Withdraw),
    Show(show::Show),
    Access(show::CheckAccess),
    Token(token::MakeToken),
}

/// Creates identity files for nodes and clients, and an access file if the folder has none. Run it again to add more.
#[derive(Args)]
struct New {
    /// Folder for the files, created if it is missing.
    folder: PathBuf,
    /// The nodes, each with the host names or addresses of its machine, separated by commas.
    #[arg(value_name = "NODE=HOST,...", value_parser = node)]
    nodes: Vec<(NodeId, Vec<String>)>,
    /// Name of a client; repeat the flag for each one. A client called admin may read and open all accounts, settle,
    /// and change the members.
    #[arg(long = "client", value_name = "NAME")]
    clients: Vec<ClientName>,
}

/// Issues new certificates. The old ones stay valid until they expire.
#[derive(Args)]
struct Renew {
    /// Folder with the files.
    folder: PathBuf,
    /// Names of the nodes and clients to renew [default: all]. NODE=HOST,... also adds these hosts to a node's
    /// certificate.
    names: Vec<String>,
    /// Rotate the CA. This takes three steps: each time, run this command and copy the files to their machines,
    /// including bank.pem to the tills.
    #[arg(long, conflicts_with = "names")]
    authority: bool,
    /// Keep the existing keys. Nodes then receive their certificates with the access file, and shops from the voters.
    #[arg(long, conflicts_with = "authority")]
    same_key: bool,
}

/// Revokes certificates in the access file. Copy that file to every node afterwards.
#[derive(Args)]
struct Withdraw {
    /// Folder with the files.
    folder: PathBuf,
    /// Names of the nodes and clients whose certificates are revoked.
    #[arg(required = true)]
    names: Vec<String>,
}

pub(super) fn node(text: &str) -> Result<(NodeId, Vec<String>), String> {
    let wrong = || "a node is NAME=HOST, such as A=10.0.0.1 or A=bank-a.example,10.0.0.1".to_owned();
    let (name, hosts) = text.split_once('=').ok_or_else(wrong)?;
    let hosts: Vec<_> = hosts.split(',').map(str::trim).filter(|host| !host.is_empty()).map(str::to_owned).collect();
    let is_no_host = |host: &String| {
        host.contains(|c: char| c.is_whitespace() || c == '/') || bare_host(host).trim_end_matches('.').is_empty()
    };
    if hosts.is_empty() || hosts.iter().any(is_no_host) {
        return Err(wrong());
    }
    if let Some(host) = hosts.iter().find(|host| host.contains('=')) {
        return Err(format!("separate nodes with a space: {name}=... {host}"));
    }
    if let Some(host) = hosts.iter().find(|host| !host.is_ascii()) {
        return Err(format!("{host}: a certificate needs the ASCII form of this name, which begins with xn--"));
    }
    Ok((name.parse().map_err(|error| format!("{error}"))?, hosts))
}

/// Creates the files of a bank on this machine for measurements. Its only client has all rights. With
/// `till_token`, it also has a till at the first node.
pub(super) fn make(
    folder: &Path,
    nodes: &[NodeId],
    client: &str,
    till_token: Option<&str>,
) -> Result<Identity, String> {
    let client: ClientName = client.parse().map_err(|error| format!("{error}"))?;
    let mut folder = Folder::make(folder)?;
    for node in nodes {
        folder.issue(Party::Node(*node), &["127.0.0.1".to_owned()])?;
    }
    let made = folder.issue(Party::Client(client), &[])?;
    folder.grant_all(client, nodes.first().copied().zip(till_token))?;
    Identity::read(&made.file).map_err(|error| error.to_string())
}

/// Creates the authority and the identities of a new bank with one node. An interrupted call can be repeated.
pub(super) fn issue_first(folder: &Path, node: NodeId, hosts: &[String], clients: &[&str]) -> Result<(), String> {
    let mut folder = Folder::make(folder)?;
    folder.issue(Party::Node(node), hosts)?;
    for client in clients {
        folder.issue(Party::Client(client.parse().map_err(|error| format!("{error}"))?), &[])?;
    }
    Ok(())
}

/// Returns the text of the identity file of a node. Creates it in the folder, if necessary.
pub(super) fn node_identity(folder: &Path, wanted: &WantedIdentity) -> Result<String, String> {
    Folder::open(folder)?.node_identity(wanted)
}

/// Reminds the operator that a change of the folder is lost with the next restore, unless it is copied.
pub(super) fn remind_of_safe_copy(folder: &Path) {
    remark(format_args!("update your safe copy of {}, because an earlier copy would undo this", folder.display()));
}

impl Certificates {
    /// Returns true if the command writes no file.
    pub(super) fn is_read_only(&self) -> bool {
        match &self.what {
            CertsCommand::Show(_) | CertsCommand::Access(_) => true,
            CertsCommand::Token(token) => token.is_read_only(),
            CertsCommand::New(_) | CertsCommand::Renew(_) | CertsCommand::Withdraw(_) => false,
        }
    }

    /// Returns the folder that the command may change.
    fn folder(&self) -> Option<&Path> {
        match &self.what {
            CertsCommand::New(New { folder, .. })
            | CertsCommand::Renew(Renew { folder, .. })
            | CertsCommand::Withdraw(Withdraw { folder, .. }) => Some(folder.as_path()),
            CertsCommand::Token(token) => token.folder.as_deref(),
            CertsCommand::Show(_) | CertsCommand::Access(_) => None,
        }
    }

    pub(super) fn run(self) -> Result<Report, CommandFailure> {
        let Some(folder) = self.folder().map(Path::to_owned) else { return self.run_subcommand() };
        let access = folder.join(ACCESS);
        let before = read_file(&access);
        let mut report = self.run_subcommand()?;

        // A voter that misses the change would go on accepting a revoked credential.
        let commands = Servers::of(&folder).copy_commands(|_| true);
        if read_file(&access) != before && !commands.is_empty() {
            report.human += &format!("\nEach voter has its own access file, so run:\n  {}", commands.join("\n  "));
            report.json["copy_commands"] = json!(commands);
        }
        Ok(report)
    }

    fn run_subcommand(self) -> Result<Report, CommandFailure> {
        match self.what {
            CertsCommand::New(new) => new.run(),
            CertsCommand::Renew(renew) => renew.run(),
            CertsCommand::Withdraw(withdraw) => withdraw.run(),
            CertsCommand::Show(show) => show.run(),
            CertsCommand::Access(check) => check.run(),
            CertsCommand::Token(token) => token.run(),
        }
        .map_err(CommandFailure::usage)
    }
}

impl New {
    fn run(self) -> Result<Report, String> {
        let mut parties = BTreeMap::new();
        let nodes = self.nodes.into_iter().map(|(name, hosts)| (Party::Node(name), hosts));
        let clients = self.clients.into_iter().map(|name| (Party::Client(name), Vec::new()));
        for (party, hosts) in nodes.chain(clients) {
            if parties.insert(party, hosts).is_some() {
                return Err(format!("{party} is given twice"));
            }
        }
        if parties.is_empty() {
            return Err("name a node or client: NODE=HOST, such as A=10.0.0.1, or --client NAME".to_owned());
        }

        for (party, host) in parties.iter().flat_map(|(party, hosts)| hosts.iter().map(move |host| (party, host))) {
            if bare_host(host) != host {
                remark(format_args!(
                    "{host}: certificates do not include a port, so the certificate of {party} is for {}",
                    bare_host(host)
                ));
            }
        }

        let mut folder = Folder::open_or_new(&self.folder)?;
        let made = folder.add(&parties)?;

        if folder.is_new {
            remark(format_args!(
                "{} has a new authority, so its certificates belong to a new bank",
                self.folder.display()
            ));
        }
        let next = "Copy to each node its own file and access.toml, and to each client its own file. Do not \
                    distribute authority.pem, which is the CA key";
        Ok(report(&made, next))
    }
}

impl Renew {
    fn run(self) -> Result<Report, String> {
        let mut folder = Folder::open(&self.folder)?;

        // Read all files before anything changes.
        let without_hosts = |text: &String| text.split('=').next().unwrap_or_default().to_owned();
        let names: Vec<_> = self.names.iter().map(without_hosts).collect();
        let mut parties = folder.parties(&names)?;
        for text in self.names.iter().filter(|text| text.contains('=')) {
            let (name, further) = node(text)?;
            let hosts = parties.get_mut(&Party::Node(name));
            let hosts = hosts.ok_or_else(|| format!("{name} is not a node, and only nodes have hosts"))?;
            *hosts = with_hosts(std::mem::take(hosts), &further);
        }

        let mut report = match self.same_key {
            true => self.keep_keys(&mut folder, parties)?,
            false => self.make_keys(&mut folder, &parties)?,
        };

        if names.is_empty() {
            folder.report_skipped()?;
        }
        report.json["not_reached"] = json!(folder.report_unreached(&names, self.same_key));
        if self.authority {
            remind_of_safe_copy(&self.folder);
        }
        Ok(report)
    }

    fn make_keys(&self, folder: &mut Folder, parties: &BTreeMap<Party, Vec<String>>) -> Result<Report, String> {
        let next = match self.authority {
            true => folder.next_authority()?,
            false => "Copy each file to its machine; a node reloads it without a restart".to_owned(),
        };
        let made = parties.iter().map(|(party, hosts)| folder.issue(*party, hosts)).collect::<Result<Vec<_>, _>>();
        let made = made.map_err(|why| {
            let renew = paxbank("certs renew").arg(self.folder.display());
            format!("{why}. After fixing that, finish this step by running {renew} without --authority")
        })?;
        Ok(report(&made, &next))
    }

    fn keep_keys(&self, folder: &mut Folder, mut parties: BTreeMap<Party, Vec<String>>) -> Result<Report, String> {
        // The folder still has the files of stolen shops.
        if self.names.is_empty() {
            for party in folder.withdrawn_among(parties.keys())? {
                remark(format_args!("{party} was skipped, because its key is revoked"));
                parties.remove(&party);
            }
        }
        let made = folder.renew_with_same_keys(&parties)?;
        let next = format!(
            "Copy {} to the voters: each node takes its certificate from it. Only clients need their new files",
            folder.access().display()
        );
        Ok(report(&made, &next))
    }
}

impl Withdraw {
    fn run(self) -> Result<Report, String> {
        let mut folder = Folder::open(&self.folder)?;
        let (withdrawn, with_tokens) = folder.withdraw(&self.names)?;
        let access = folder.access();
        let (noun, verb) = if withdrawn == 1 { ("certificate", "is") } else { ("certificates", "are") };
        let mut human = format!(
            "{withdrawn} {noun} of {} {verb} rejected once each node has {}. For a new one: {}",
            self.names.join(", "),
            access.display(),
            self.names.iter().fold(paxbank("certs renew").arg(self.folder.display()), ShellCommand::arg)
        );
        for name in with_tokens {
            human +=
                &format!("\n{name} has tokens, too, which still count: delete `tokens` below [client.{name}] there.");
        }

        remind_of_safe_copy(&self.folder);
        Ok(Report { human, json: json!({ "withdrawn": withdrawn, "access": access }) })
    }
}

/// Lists the new files, and warns if their authority ends soon.
fn report(made: &[Made], next: &str) -> Report {
    if let Some(reminder) = made.first().and_then(|made| Identity::read(&made.file).ok()?.authority_reminder()) {
        remark(reminder);
    }
    let mut lines: Vec<String> =
        made.iter().map(|made| format!("{}  {}, until {}", made.file.display(), made.party, made.ends)).collect();
    lines.push(format!("{next}."));
    let json = |made: &Made| json!({ "file": made.file, "party": made.party, "ends": made.ends });
    Report { human: lines.join("\n"), json: json!({ "made": made.iter().map(json).collect::<Vec<_>>() }) }
}
