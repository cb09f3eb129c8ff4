//! The *servers* of a folder of keys: the first node, from `paxbank init`, and the nodes from `paxbank invite --voter`.
//!
//! Servers listen for peers, and are meant to vote. Each reads its own copy of the access file. The folder has their
//! settings, so a command can tell where that file must go without asking the cluster.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};
use std::path::{Path, PathBuf};

use rustls::pki_types::ServerName;
use serde_json::{Value, json};

use super::certs::{ACCESS, INVITATION, bare_host, read_file, write_file};
use super::config;
use super::node::NodeFlags;
use super::node::kept::FROM_VOTERS;
use crate::input::access_file;
use crate::types::NodeId;
use crate::types::shell::{quoted, quoted_path};
use crate::wire::access::Identity;

pub(super) const PEER_PORT: u16 = 7001;
pub(super) const CLIENT_PORT: u16 = 8001;
pub(super) const HTTP_PORT: u16 = 8080;

/// The name of the first node, unless `init` gets another.
pub(super) const HEAD_OFFICE: &str = "hq";

/// The beginning of the first node's settings.
pub(super) const INIT_HEADER: &str = "# Written by paxbank init.";

/// The `EnvironmentFile` of `deploy/paxbank-backup@.service`.
pub(super) const BACKUP_ADDRESSES: &str = "backup.env";

/// The targets of `deploy/prometheus.yml`.
pub(super) const PROMETHEUS_TARGETS: &str = "targets.json";

/// Parses the name or address at which other machines reach a server.
pub(super) fn host(text: &str) -> Result<String, String> {
    // A name from a DNS zone ends with a dot, which no client accepts in a certificate.
    let text = text.trim_end_matches('.');
    let is_wildcard = text.parse().is_ok_and(|address: IpAddr| address.is_unspecified());
    if is_wildcard || ServerName::try_from(text).is_err() {
        return Err("expected a name or address without a port, such as hq.example or 10.0.0.1".to_owned());
    }
    Ok(text.to_owned())
}

/// Returns `HOST:PORT`, with brackets around an IPv6 address.
pub(super) fn address_at(host: &str, port: u16) -> String {
    if host.parse::<Ipv6Addr>().is_ok() { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Returns the address with which the server at `host` listens on all its interfaces.
pub(super) fn on_all_interfaces(host: &str, port: u16) -> String {
    address_at(if host.parse::<Ipv6Addr>().is_ok() { "::" } else { "0.0.0.0" }, port)
}

/// Returns the address at which other machines reach the listener `listen` of the server at `host`.
pub(super) fn reached_at(host: &str, listen: &str) -> Option<String> {
    Some(address_at(host, listen.rsplit_once(':')?.1.parse().ok()?))
}

/// Returns the path of the settings that `init` has written to a folder. The file may be missing.
pub(super) fn first_node_file(folder: &Path) -> PathBuf {
    // A copy, such as `hq.old.toml`, has an id that differs from its file name.
    let is_from_init = |file: &PathBuf| {
        let id = format!("id = {}", json!(file.file_stem().and_then(|name| name.to_str())));
        let text = read_file(file).ok().flatten().unwrap_or_default();
        text.starts_with(INIT_HEADER) && text.lines().any(|line| line.starts_with(&id))
    };
    let found = files_of_kind(folder, "toml").into_iter().find(is_from_init);
    found.unwrap_or_else(|| folder.join(format!("{HEAD_OFFICE}.toml")))
}

/// Returns the path of the copy of a node's invitation. The file may be missing.
pub(super) fn invitation_file(folder: &Path, node: NodeId) -> PathBuf {
    folder.join(format!("{node}.{INVITATION}"))
}

/// Returns the checked text of a node's settings with these values, each of which has one line. Null removes a key.
pub(super) fn with_settings(file: &Path, text: &str, settings: &[(&str, Value)]) -> Result<String, String> {
    let is_replaced = |line: &str| {
        let key = line.split('=').next().unwrap_or_default().trim().trim_matches(['"', '\'']);
        settings.iter().any(|(replaced, _)| *replaced == key)
    };
    let kept = text.lines().filter(|line| !is_replaced(line)).map(|line| format!("{line}\n"));
    // These values are the same in JSON and in TOML.
    let added = settings.iter().filter(|(_, value)| !value.is_null()).map(|(key, value)| format!("{key} = {value}\n"));

    let text: String = kept.chain(added).collect();
    config::node_flags(file, &text)?;
    Ok(text)
}

fn files_of_kind(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let files = folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    let mut files: Vec<_> = files.filter(|file| file.extension().is_some_and(|kind| kind == extension)).collect();
    files.sort();
    files
}

/// Reads the settings in a file, if they are those of a node that listens for peers.
fn read_server(file: &Path) -> Option<NodeFlags> {
    let flags = config::node_flags(file, &read_file(file).ok()??).ok()?;
    (flags.peer_listen.is_some() && !flags.dial_out).then_some(flags)
}

fn client_address(server: &NodeFlags) -> &str {
    server.client_advertise.as_deref().unwrap_or(&server.client_listen)
}

/// The servers of a folder.
pub(super) struct Servers<'a> {
    folder: &'a Path,
    /// `None` in a folder from `paxbank certs new`. These settings are the model for the others, even after the first
    /// node is retired.
    first: Option<NodeFlags>,
    invited: Vec<NodeFlags>,
    /// The servers whose keys are revoked.
    revoked: BTreeSet<NodeId>,
}

impl<'a> Servers<'a> {
    pub(super) fn of(folder: &'a Path) -> Self {
        let withdrawn = access_file::withdrawn(&folder.join(ACCESS));
        let is_revoked = |server: &&NodeFlags| {
            let identity = Identity::read(&folder.join(format!("{}.pem", server.id)));
            identity.ok().and_then(|identity| identity.fingerprint()).is_some_and(|own| withdrawn.contains(&own))
        };

        let first = read_server(&first_node_file(folder));
        let invited: Vec<_> = files_of_kind(folder, INVITATION).iter().filter_map(|file| read_server(file)).collect();
        let revoked = first.iter().chain(&invited).filter(is_revoked).map(|server| server.id).collect();
        Self { folder, first, invited, revoked }
    }

    /// Returns the servers whose keys are not revoked.
    fn all(&self) -> impl Iterator<Item = &NodeFlags> {
        self.first.iter().chain(&self.invited).filter(|server| !self.revoked.contains(&server.id))
    }

    /// Returns the host at which the folder expects a server.
    pub(super) fn host_of(&self, node: NodeId) -> Option<&str> {
        self.all().find(|server| server.id == node).map(|server| bare_host(client_address(server)))
    }

    /// Returns the settings of the first node.
    pub(super) fn first(&self) -> Option<&NodeFlags> {
        self.first.as_ref()
    }

    pub(super) fn is_first(&self, node: NodeId) -> bool {
        self.first.as_ref().is_some_and(|first| first.id == node) && !self.revoked.contains(&node)
    }

    pub(super) fn has_invited(&self, node: NodeId) -> bool {
        self.invited.iter().any(|server| server.id == node) && !self.revoked.contains(&node)
    }

    pub(super) fn has_invitations(&self) -> bool {
        !self.invited.is_empty()
    }

    /// Returns the path at which a new server reads its access file, which is the same as at the first node.
    pub(super) fn access_path(&self) -> PathBuf {
        let of_first = self.first.as_ref().and_then(|first| first.access.clone());
        of_first.unwrap_or_else(|| Path::new("/etc/paxbank").join(ACCESS))
    }

    /// Returns true if `node` is the first node, and reads the access file in this very folder.
    pub(super) fn is_run_from_folder(&self, node: NodeId) -> bool {
        // After a restore into an invited voter, the folder may be on that voter's server instead.
        let first_store = self.first.as_ref().and_then(|first| first.store.as_ref());
        if first_store.is_some() && self.invited.iter().any(|server| server.store.as_ref() == first_store) {
            return false;
        }

        let named = self.access_path();
        let own = self.folder.join(ACCESS).canonicalize().ok();
        self.is_first(node) && named.is_absolute() && named.canonicalize().is_ok_and(|named| own == Some(named))
    }

    /// Returns the commands that copy the folder's access file to the servers that `is_wanted` selects.
    pub(super) fn copy_commands(&self, is_wanted: impl Fn(NodeId) -> bool) -> Vec<String> {
        let source = quoted_path(self.folder.join(ACCESS));
        let command = |server: &NodeFlags| {
            let path = server.access.as_deref().filter(|path| *path != Path::new(FROM_VOTERS))?;
            // This keeps the brackets of an IPv6 address, which `scp` needs too.
            let (host, _) = client_address(server).rsplit_once(':')?;
            Some(format!("scp -p {source} {}", quoted(format!("root@{host}:{}", path.display()))))
        };
        let elsewhere = self.all().filter(|server| is_wanted(server.id) && !self.is_run_from_folder(server.id));
        elsewhere.filter_map(command).collect()
    }

    /// Writes the addresses of the servers that `is_wanted` selects, for the backup and for Prometheus. Writes nothing
    /// in a folder that lacks the first node, because the lists would be incomplete.
    pub(super) fn write_addresses(&self, is_wanted: impl Fn(NodeId) -> bool) -> Result<(), String> {
        if self.first.is_none() {
            return Ok(());
        }
        let servers: Vec<_> = self.all().filter(|server| is_wanted(server.id)).collect();

        let nodes: Vec<_> = servers.iter().map(|server| client_address(server)).collect();
        write_file(&self.folder.join(BACKUP_ADDRESSES), format!("PAXBANK_NODES={}\n", nodes.join(",")), 0o644)?;

        let target = |server: &NodeFlags| reached_at(bare_host(client_address(server)), server.http_listen.as_deref()?);
        let targets: Vec<_> = servers.into_iter().filter_map(target).collect();
        write_file(&self.folder.join(PROMETHEUS_TARGETS), format!("{}\n", json!([{ "targets": targets }])), 0o644)
    }
}
