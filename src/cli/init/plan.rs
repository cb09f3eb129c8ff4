//! The checked options of `paxbank init`, and the texts that follow from them: the settings and the next steps.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use serde_json::json;

use super::Init;
use super::keys::{ADMIN, CREDENTIALS};
use super::service::Service;
use crate::cli::certs::{ACCESS, AUTHORITY};
use crate::cli::node::NodeFlags;
use crate::cli::servers::{CLIENT_PORT, HEAD_OFFICE, HTTP_PORT, INIT_HEADER, PEER_PORT, address_at, on_all_interfaces};
use crate::cli::{Report, config, remark};
use crate::platform::users::SystemUser;
use crate::store::StoreAddress;
use crate::types::shell::{paxbank, quoted, quoted_path};
use crate::types::{Amount, NodeId, Unit};
use crate::wire::access::rights::PLAIN;

/// A head office that is about to be set up. Its paths are absolute.
pub(super) struct HeadOffice {
    pub(super) node: NodeId,
    pub(super) folder: PathBuf,
    pub(super) store: PathBuf,
    pub(super) host: String,
    pub(super) unit: Unit,
    opening: Amount,
    pub(super) user: Option<String>,
}

/// Parses the name of the node, which is also that of its key and its settings in the folder.
pub(super) fn name(text: &str) -> Result<NodeId, String> {
    if ["access", "admin", "authority", "backup", "bank", PLAIN].iter().any(|taken| text.eq_ignore_ascii_case(taken)) {
        return Err("the folder needs this name for something else, so choose another".to_owned());
    }
    text.parse().map_err(|error| format!("{error}"))
}

fn absolute(path: &Path) -> Result<PathBuf, String> {
    let full = std::path::absolute(path).map_err(|error| format!("{}: {error}", path.display()))?;
    if full.to_str().is_none() {
        return Err(format!("{} is not valid UTF-8, which the settings need. Use another path.", full.display()));
    }
    // This drops a slash at the end.
    Ok(full.components().collect())
}

impl HeadOffice {
    pub(super) fn plan(flags: Init) -> Result<Self, String> {
        let Init { folder, name: node, host, currency: unit, opening, store, user } = flags;
        let folder = absolute(&folder)?;
        let store = match store {
            None => folder.join("store"),
            Some(StoreAddress::Redb(directory)) => absolute(&directory)?,
            Some(_) => return Err("init creates only an embedded store. Pass --store redb:DIR.".to_owned()),
        };
        if folder.starts_with(&store) {
            return Err("The keys must not be inside the store. Pass another directory in --store.".to_owned());
        }

        let amount = unit.read(&opening).map_err(|error| format!("--opening: {error}"))?;
        if let Some(warning) = unit.thousands_warning(&opening, amount) {
            remark(warning);
        }

        Ok(Self { node, folder, store, host, unit, opening: amount, user })
    }

    pub(super) fn config(&self) -> PathBuf {
        self.folder.join(format!("{}.toml", self.node))
    }

    pub(super) fn identity(&self) -> PathBuf {
        self.folder.join(format!("{}.pem", self.node))
    }

    fn is_head_office(&self) -> bool {
        self.node.as_str() == HEAD_OFFICE
    }

    fn store_address(&self) -> String {
        format!("redb:{}", self.store.display())
    }

    /// Returns the address at which other machines reach a port.
    fn address(&self, port: u16) -> String {
        address_at(&self.host, port)
    }

    /// Returns the command in a form that does not depend on the working directory or the order of the options.
    pub(super) fn command(&self) -> String {
        paxbank("init")
            .arg(self.folder.display())
            .option_if("name", (!self.is_head_office()).then_some(self.node))
            .option("host", &self.host)
            .option("currency", self.unit)
            .option("opening", self.unit.typed(self.opening))
            .option("store", self.store_address())
            .option_if("user", self.user.as_ref())
            .to_string()
    }

    /// Returns the text of the node's settings.
    pub(super) fn settings(&self) -> String {
        let listen = |port| on_all_interfaces(&self.host, port);
        // These values are the same in JSON and in TOML.
        let settings = [
            ("id", json!(self.node)),
            ("opening", json!(self.opening.units())),
            ("no-new-bank", json!(true)),
            ("store", json!(self.store_address())),
            ("identity", json!(self.identity())),
            ("access", json!(self.folder.join(ACCESS))),
            ("peer-listen", json!(listen(PEER_PORT))),
            ("client-listen", json!(listen(CLIENT_PORT))),
            ("client-advertise", json!(self.address(CLIENT_PORT))),
            ("http-listen", json!(cfg!(feature = "http").then(|| listen(HTTP_PORT)))),
        ];

        let given = settings.iter().filter(|(_, value)| !value.is_null());
        let lines: String = given.map(|(key, value)| format!("{key} = {value}\n")).collect();
        format!("{INIT_HEADER} Never change id or opening, which identify the ledger.\n{lines}")
    }

    pub(super) fn node_flags(&self) -> Result<NodeFlags, String> {
        config::node_flags(&self.config(), &self.settings())
    }

    pub(super) fn report(&self, user: Option<SystemUser>) -> Report {
        let Self { node, folder, unit, opening, .. } = self;
        let console = cfg!(feature = "http").then(|| format!("https://{}", self.address(HTTP_PORT)));

        let subject = if self.is_head_office() { "Head office" } else { "The first node" };
        let mut lines = vec![
            format!("{subject} is set up, with {} in the account {node}.", unit.show(*opening)),
            format!("\nCredentials in {}:", folder.display()),
        ];
        lines.extend(CREDENTIALS.map(|(file, purpose)| format!("  {file:13}  {purpose}")));
        lines.push(self.next_steps(user));
        lines.extend(console.iter().map(|url| format!("The web console will be at {url}.")));

        let json = json!({
            "node": node, "config": self.config(), "store": self.store_address(), "unit": unit.name(),
            "decimals": unit.decimals(), "opening": opening, "opening_text": opening.to_string(),
            "nodes": self.address(CLIENT_PORT), "console": console,
            "credentials": CREDENTIALS.map(|(file, _)| folder.join(file)),
        });
        Report { human: lines.join("\n"), json }
    }

    fn next_steps(&self, user: Option<SystemUser>) -> String {
        let Self { node, folder, store, host, .. } = self;
        let service = Service { node: *node, folder, store, user: self.user.as_deref().zip(user) };
        let start = service.start_commands().join("\n     ");

        let mut name_note = String::new();
        if host.parse::<IpAddr>().is_err() {
            let config = self.config();
            name_note = format!(
                "   If {host} has only an IPv6 address, first replace each 0.0.0.0 with [::] in {}.\n",
                config.display()
            );
        }

        let nodes = quoted(self.address(CLIENT_PORT));
        let admin = quoted_path(folder.join(ADMIN));
        let folder = folder.display();
        let invite = paxbank("invite").arg(&folder);

        format!(
            "
Next steps:
1. Open the ports {PEER_PORT} and {CLIENT_PORT} to the other machines, and start {node}:
     {start}
     export PAXBANK_NODES={nodes} PAXBANK_IDENTITY={admin}
{name_note}2. Invite each shop, start its server with the invitation, and add it:
     {invite} SHOP --advance AMOUNT --http-listen SHOP_SERVER:{HTTP_PORT}
     paxbank members add SHOP --from {node} --cash AMOUNT --float AMOUNT
   To keep settling while {node} is down, add two more voters in the same way:
     {invite} NAME=HOST --voter
3. If cards should expire, run paxbank expiry before you sell or import any.
4. Run the backup on another machine, with backup.pem:
     paxbank export --follow bank.jsonl --nodes {nodes} --identity backup.pem
5. Copy the keys and settings in {folder} to a safe place, now and after each change, but not the store.
   Then delete the CA key {AUTHORITY} here.
"
        )
    }
}
