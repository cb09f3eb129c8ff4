//! The flags of `paxbank node`, and the bank that they describe. Each flag is also a key of the configuration file.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;

use clap::{ArgAction, Args, ValueEnum};

use super::SettingSources;
use crate::cli::CommandFailure;
use crate::cli::redis_login::RedisLogin;
pub(in crate::cli) use crate::input::address::{address, peer};
use crate::input::genesis_file;
use crate::ledger::{AdvanceAlso, Float, Genesis, Overdraft};
use crate::store::StoreAddress;
use crate::types::{AccountId, Amount, Hash, NodeId, Unit, UnitWord};

pub(in crate::cli) const EXAMPLES: &str = "Examples:
  A node whose flags are in a file (docs/reference/configuration.md has one):
    paxbank node --config a.toml
  A bank of three nodes on one machine, each line in a terminal of its own:
    paxbank node --id A --peer-listen 127.0.0.1:7001 --client-listen 127.0.0.1:8001 --peer B=127.0.0.1:7002 --peer C=127.0.0.1:7003
    paxbank node --id B --peer-listen 127.0.0.1:7002 --client-listen 127.0.0.1:8002 --peer A=127.0.0.1:7001 --peer C=127.0.0.1:7003
    paxbank node --id C --peer-listen 127.0.0.1:7003 --client-listen 127.0.0.1:8003 --peer A=127.0.0.1:7001 --peer B=127.0.0.1:7002
  With more accounts than those of the nodes, using the same file at all nodes:
    paxbank node --config a.toml --genesis genesis.toml";

pub(in crate::cli) const NOTES: &str = "\
Each flag is also an environment variable, and a key in the --config file. Flags override the environment, which
overrides the file, and paxbank config shows the result. SIGTERM, SIGHUP or Ctrl-C stops the node cleanly, and keeps
its data. RUST_LOG=debug logs each payment with its id.

Exit status: 0 stopped cleanly, 2 invalid settings, 5 the store is damaged, lost or belongs to another node.";

/// The settings of one node.
#[derive(Args, Clone)]
pub(in crate::cli) struct NodeFlags {
    /// A TOML file with any of these flags as keys, such as id = "A".
    #[arg(long, value_name = "FILE", env = "PAXBANK_NODE_CONFIG")]
    pub config: Option<PathBuf>,
    /// Name of the node.
    #[arg(long, value_name = "NAME", env = "PAXBANK_NODE_ID")]
    pub id: NodeId,
    /// Address on which the node accepts its peers.
    #[arg(long, value_name = "HOST:PORT", env = "PAXBANK_NODE_PEER_LISTEN", value_parser = address, required = true)]
    pub peer_listen: Option<String>,
    /// For a shop behind a router: accept no peer connections, and connect only to the voters. Replaces --peer-listen
    /// and --client-advertise. Such a node cannot vote.
    #[arg(long, env = "PAXBANK_NODE_DIAL_OUT", value_name = "true|false", action = ArgAction::Set,
          num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false")]
    pub dial_out: bool,
    /// Address on which the node accepts clients, and the requests that other nodes forward.
    #[arg(long, value_name = "HOST:PORT", env = "PAXBANK_NODE_CLIENT_LISTEN", value_parser = address)]
    pub client_listen: String,
    /// Address on which the node serves HTTP: the JSON API, the web console and metrics.
    #[arg(long, value_name = "HOST:PORT", env = "PAXBANK_NODE_HTTP_LISTEN", value_parser = address)]
    pub http_listen: Option<String>,
    /// Number of threads that serve HTTP [default: two fewer than the cores, between 1 and 4].
    #[arg(long, value_name = "COUNT", env = "PAXBANK_HTTP_THREADS", value_parser = clap::value_parser!(u8).range(1..=64),
          hide_short_help = true)]
    pub http_threads: Option<u8>,
    /// Another node of the bank, and its peer address. Repeat the flag for each node. All nodes must list the same
    /// members, and their number must be odd. The node skips its own name, so all nodes can share one list.
    #[arg(long = "peer", id = "peer", value_name = "NAME=HOST:PORT", env = "PAXBANK_NODE_PEERS", value_delimiter = ',',
          value_parser = peer)]
    pub peers: Vec<(NodeId, String)>,
    /// The nodes with which the bank was created, separated by commas. Required if nodes were added later, or if this
    /// node is being added [default: all nodes].
    #[arg(long, value_name = "NAMES", env = "PAXBANK_NODE_FOUNDERS", value_delimiter = ',', hide_short_help = true)]
    pub founders: Vec<NodeId>,
    /// Address of the client port, which clients and the other nodes must be able to reach [default: --client-listen].
    #[arg(long, value_name = "HOST:PORT", env = "PAXBANK_NODE_CLIENT_ADVERTISE", value_parser = address)]
    pub client_advertise: Option<String>,
    /// Where the node stores its data: redb:DIR, redis://HOST:PORT/DATABASE (rediss:// for TLS), unix:SOCKET (Redis) or
    /// memory. A single node needs it to create its ledger [default: redb in a directory named after the node].
    #[arg(long, value_name = "STORE", env = "PAXBANK_NODE_STORE", hide_env_values = true)]
    pub store: Option<StoreAddress>,
    /// Directory to which settled blocks are moved, so that they do not fill the memory of Redis. Created if it is
    /// missing.
    #[arg(long, value_name = "DIR", env = "PAXBANK_NODE_ARCHIVE")]
    pub archive: Option<PathBuf>,
    /// Number of Redis replicas that must also have each write on disk. The node approves nothing while one is missing.
    /// Requires Redis 7.2 or Valkey.
    #[arg(long, value_name = "COUNT", env = "PAXBANK_NODE_REDIS_REPLICAS")]
    pub redis_replicas: Option<u8>,
    #[command(flatten)]
    pub redis: RedisLogin,
    /// Identity file from paxbank certs, with the node's key, its certificate and the trusted CAs. Enables TLS, and the
    /// authentication of nodes and clients.
    #[arg(long, value_name = "FILE", env = "PAXBANK_NODE_IDENTITY")]
    pub identity: Option<PathBuf>,
    /// A TOML file with each client's permissions, or the word voters to use the file that a majority of voters have.
    #[arg(long, value_name = "FILE", env = "PAXBANK_NODE_ACCESS")]
    pub access: Option<PathBuf>,
    /// Without --identity and --access, still accept peers and clients at addresses other than loopback. Anyone who can
    /// reach those ports can then move all funds.
    #[arg(long, env = "PAXBANK_NODE_ACCEPT_OPEN_ACCESS", value_name = "true|false", action = ArgAction::Set,
          num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false",
          hide_short_help = true)]
    pub accept_open_access: bool,
    /// A TOML file with the bank's nodes, its accounts and their opening balances. Must be the same at all nodes.
    #[arg(long, value_name = "FILE", env = "PAXBANK_NODE_GENESIS", conflicts_with = "opening")]
    pub genesis: Option<PathBuf>,
    /// Opening balance of each node's account, in the smallest unit. Must be the same at all nodes.
    #[arg(
        long,
        value_name = "AMOUNT",
        default_value = "100",
        allow_hyphen_values = true,
        env = "PAXBANK_NODE_OPENING",
        value_parser = opening
    )]
    pub opening: Amount,
    /// An account of this node to make advances from, and the limit per account, such as float@C=20.00. If a payment
    /// with --alone needs funds that are at unreachable sites, the node advances them and collects them later. Repeat
    /// the flag for each unit.
    #[arg(long = "advance", id = "advance", value_name = "FLOAT=LIMIT", env = "PAXBANK_NODE_ADVANCE",
          value_delimiter = ',', value_parser = float)]
    pub floats: Vec<Float>,
    /// Let the floats also lend to holds, to pack accounts, or to both, so that customers can pay here while their own
    /// site is down. An order whose funds are all at unreachable sites then gets its advance without waiting.
    #[arg(long, value_name = "holds,packs", env = "PAXBANK_NODE_ADVANCE_ALSO", value_delimiter = ',',
          value_parser = advance_also)]
    pub advance_also: Vec<AdvanceAlso>,
    /// Accounts that may pay more than they have, and the most that each may owe, such as 'card-*@*=10.00'. A node with
    /// --advance lends what a purchase lacks, and the next top-up repays it. Repeat the flag for other accounts; the
    /// first match counts. Must be the same at all nodes.
    #[arg(
        long = "overdraft",
        id = "overdraft",
        value_name = "CARDS=LIMIT",
        env = "PAXBANK_NODE_OVERDRAFT",
        value_delimiter = ',',
        hide_short_help = true
    )]
    pub overdrafts: Vec<Overdraft>,
    /// Accounts, besides its floats, whose funds stay at a site without a vote when it stops. All other funds move to a
    /// voter, so that customers can spend them elsewhere.
    #[arg(long = "keep", id = "keep", value_name = "NAME", env = "PAXBANK_NODE_KEEP", value_delimiter = ',',
          default_values = ["sales", "cash", "till", "shop"], value_parser = kept_name, hide_short_help = true)]
    pub kept_names: Vec<String>,
    /// The file from paxbank restore --continue. The node joins the restored bank, and loads the file into an empty
    /// store. Replaces --genesis, --opening and --founders.
    #[arg(long, value_name = "FILE", env = "PAXBANK_NODE_RESTORED", hide_short_help = true)]
    pub restored: Option<PathBuf>,
    /// The cluster id. A node with --dial-out or --no-new-bank uses it to fetch the genesis. Other nodes need it in a
    /// restored bank, and if their store is empty, also the --genesis, --opening and --founders of the lost bank.
    #[arg(long, value_name = "ID", env = "PAXBANK_NODE_BANK", hide_short_help = true)]
    pub bank: Option<Hash>,
    /// On the first start of a bank, do not wait for these nodes (separated by commas), which must never have taken
    /// part in it. Without names, the node skips only so few peers that they could not have formed a quorum with it.
    #[arg(long, env = "PAXBANK_NODE_FORCE_ADMISSION", value_name = "NAMES|true|false", action = ArgAction::Set,
          num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false",
          hide_short_help = true)]
    pub force_admission: Excused,
    /// Never create a new bank: with an empty store, wait to be admitted by paxbank members replace. Set this on the
    /// founders after the bank's first start. A shop's section in the access file implies it, except with --restored.
    #[arg(long, env = "PAXBANK_NODE_NO_NEW_BANK", value_name = "true|false", action = ArgAction::Set,
          num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false",
          hide_short_help = true)]
    pub no_new_bank: bool,
    /// After a restart, serve clients only when enough nodes have reported their state. Use this if the store may be an
    /// old copy.
    #[arg(long, env = "PAXBANK_NODE_WAIT_FOR_PEERS", value_name = "true|false", action = ArgAction::Set,
          num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false",
          hide_short_help = true)]
    pub wait_for_peers: bool,
    /// Accept a Redis that can lose acknowledged writes, with a warning instead of an error.
    #[arg(long, env = "PAXBANK_NODE_ACCEPT_UNSAFE_STORE", value_name = "true|false", action = ArgAction::Set,
          num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false",
          hide_short_help = true)]
    pub accept_unsafe_store: bool,
    /// Print the node's approvals, its blocks, and the messages that it exchanges with its peers on stdout.
    #[arg(long, env = "PAXBANK_NODE_NARRATE", value_name = "true|false", action = ArgAction::Set,
          num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false")]
    pub narrate: bool,
    /// Format of the log on stderr.
    #[arg(long, value_enum, default_value_t = LogFormat::Human, env = "PAXBANK_NODE_LOG_FORMAT")]
    pub log_format: LogFormat,
    #[arg(skip)]
    pub sources: SettingSources,
}

/// The value of `--force-admission`. A new store normally waits until every founder has confirmed it. These are the
/// founders for which it does not wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::cli) enum Excused {
    Nobody,
    /// A few nodes, as long as this is safe.
    Few,
    These(BTreeSet<NodeId>),
}

impl FromStr for Excused {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "false" => Ok(Self::Nobody),
            "true" => Ok(Self::Few),
            names => {
                let names = names.split(',').map(|name| name.trim().parse().map_err(|error| format!("{error}")));
                names.collect::<Result<_, _>>().map(Self::These)
            }
        }
    }
}

/// Formats of a node's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum LogFormat {
    /// Lines for people.
    Human,
    /// One JSON object per line.
    Json,
}

/// Parses `--opening`. The same flag of `paxbank init` takes decimals, but a node knows no unit before its first block.
fn opening(text: &str) -> Result<Amount, String> {
    if let Some((whole, fraction)) = text.split_once('.')
        && fraction.len() == 2
        && let Ok(cents) = format!("{whole}{fraction}").parse::<Amount>()
    {
        return Err(format!(
            "a node counts in the smallest unit, such as cents. For the {text} of paxbank init, write {}",
            cents.units()
        ));
    }
    text.parse().map_err(|error| format!("{error}"))
}

fn kept_name(text: &str) -> Result<String, String> {
    let account = format!("{}@A", text.trim()).parse::<AccountId>();
    let wrong = |_| "use an account name without its node, such as cash".to_owned();
    account.map(|account| account.name().to_owned()).map_err(wrong)
}

pub(in crate::cli) fn float(text: &str) -> Result<Float, String> {
    // Commas separate floats, so the decimals of 20,00 arrive by themselves.
    if text.trim().starts_with(|c: char| c.is_ascii_digit()) && !text.contains('=') {
        return Err("a float is ACCOUNT=LIMIT, with a point before the decimals, such as float@C=20.00".to_owned());
    }
    text.parse().map_err(|error| format!("{error}"))
}

/// Parses one word of `--advance-also`.
pub(in crate::cli) fn advance_also(word: &str) -> Result<AdvanceAlso, String> {
    match word.trim() {
        "holds" => Ok(AdvanceAlso { holds: true, packs: false }),
        "packs" => Ok(AdvanceAlso { holds: false, packs: true }),
        _ => Err("write holds, packs, or holds,packs".to_owned()),
    }
}

/// Joins the words of `--advance-also`.
pub(in crate::cli) fn union_of(words: &[AdvanceAlso]) -> AdvanceAlso {
    words.iter().copied().fold(AdvanceAlso::default(), AdvanceAlso::union)
}

impl NodeFlags {
    /// Returns the address of the node's store.
    pub(in crate::cli) fn store(&self) -> Result<StoreAddress, CommandFailure> {
        let address = self.store.clone().unwrap_or_else(|| StoreAddress::Redb(PathBuf::from(self.id.as_str())));
        if self.redis_replicas.is_some() && !matches!(address, StoreAddress::Redis(_)) {
            return Err(CommandFailure::usage(format!(
                "--redis-replicas cannot be used with the store {address}, which has no replicas. Remove the flag, or \
                 pass a Redis in --store"
            )));
        }
        let address = if self.accept_unsafe_store { address.accept_unsafe() } else { address };
        address.with_archive(self.archive.clone()).map_err(|error| CommandFailure::usage(error.to_string()))
    }

    /// Returns the address of the socket for peers. A node that dials out closes that socket before it accepts anything.
    pub(super) fn peer_listen(&self) -> &str {
        match &self.peer_listen {
            Some(address) if !self.dial_out => address,
            _ => "127.0.0.1:0",
        }
    }

    /// Checks the node's own addresses without using them.
    pub(in crate::cli) fn check_addresses(&self) -> Result<(), CommandFailure> {
        let mut listens = vec![("--peer-listen", self.peer_listen()), ("--client-listen", &*self.client_listen)];
        listens.extend(self.http_listen.as_deref().map(|at| ("--http-listen", at)));
        super::sockets::check_apart(&listens)?;
        let configured = self.client_advertise.as_ref().unwrap_or(&self.client_listen);
        match configured.parse::<SocketAddr>() {
            Ok(at) if at.ip().is_unspecified() && !self.dial_out => Err(not_reachable(at)),
            _ => Ok(()),
        }
    }

    /// Returns the addresses of the peers.
    pub(in crate::cli) fn peers(&self) -> Result<BTreeMap<NodeId, String>, CommandFailure> {
        let mut peers = BTreeMap::new();
        for (name, at) in &self.peers {
            if *name != self.id && at == self.peer_listen() {
                return Err(CommandFailure::usage(format!(
                    "--peer {name}={at} is this node's own --peer-listen address. Use the address of {name}."
                )));
            }
            if let Some((other, _)) = peers.iter().find(|(other, there)| *other != name && *there == at) {
                return Err(CommandFailure::usage(format!(
                    "--peer {other} and --peer {name} both have the address {at}. Each node needs its own."
                )));
            }
            if let Some(other) = peers.insert(*name, at.clone()) {
                return Err(CommandFailure::usage(format!("--peer {name} is given twice, with {other} and {at}")));
            }
        }
        // All nodes of a bank may share one list.
        peers.remove(&self.id);
        Ok(peers)
    }

    /// Returns the genesis of the bank.
    pub(in crate::cli) fn genesis(&self) -> Result<Genesis, CommandFailure> {
        let peers = self.peers()?;
        let named: BTreeSet<NodeId> = peers.keys().copied().chain([self.id]).collect();
        let nodes = if self.founders.is_empty() { named } else { self.founders.iter().copied().collect() };
        let genesis = match &self.genesis {
            Some(file) => {
                let genesis = genesis_file::read(file).map_err(|error| CommandFailure::usage(error.to_string()))?;
                if *genesis.nodes() != nodes {
                    return Err(node_mismatch(file, &genesis, &nodes));
                }
                genesis
            }
            None => {
                let founders = match nodes.len().is_multiple_of(2) {
                    true => ". To add this node to an existing bank, pass --founders with the bank's original nodes",
                    false => "",
                };
                let wrong = |error| CommandFailure::usage(format!("{error}{founders}"));
                Genesis::with_equal_openings(nodes, self.opening).map_err(wrong)?
            }
        };
        self.check_excused(genesis.nodes())?;
        self.check_floats(&genesis)?;
        Ok(genesis)
    }

    /// Checks that a majority of the founders is left without the nodes that are excused by name.
    pub(super) fn check_excused(&self, founders: &BTreeSet<NodeId>) -> Result<(), CommandFailure> {
        let names = self.never_came();
        let wrong = |what: String| Err(CommandFailure::usage(format!("--force-admission names {what}")));
        if let Some(stranger) = names.iter().find(|name| **name == self.id || !founders.contains(name)) {
            return wrong(format!("{stranger}, which is not another founder of the bank"));
        }
        match names.len() > founders.len() / 2 {
            true => wrong("so many nodes that no majority is left, and a bank cannot settle without one".to_owned()),
            false => Ok(()),
        }
    }

    /// Checks the floats as far as the genesis allows. Later blocks may open them, and name their units.
    pub(super) fn check_floats(&self, genesis: &Genesis) -> Result<(), CommandFailure> {
        for (index, float) in self.floats.iter().enumerate() {
            let account = float.account();
            let units = genesis.units();
            let id = self.id;
            let wrong = |why: String| Err(CommandFailure::usage(format!("--advance {float}: {why}")));
            if let Some(warning) = float.to_string().split_once('=').and_then(|(_, limit)| Unit::setting_warning(limit))
            {
                tracing::warn!("--advance {float}: {warning}");
            }
            if account.home() != id {
                return wrong(format!("a float must be an account of this node, such as float@{id}"));
            }
            if let Some(first) =
                self.floats[..index].iter().find(|one| UnitWord::of(one.account()) == UnitWord::of(account))
            {
                return wrong(format!("{first} is already the float for this unit, and each unit can have only one"));
            }
            // A later block may still give the account a unit, and then the limit is read in that unit.
            let has_final_unit =
                units.further_of(account).is_some() || (UnitWord::of(account).is_none() && !units.own().is_none());
            if has_final_unit && let Err(error) = float.limit(units) {
                return wrong(error.to_string());
            }
        }
        Ok(())
    }

    /// Returns the nodes that are excused by name.
    pub(in crate::cli) fn never_came(&self) -> BTreeSet<NodeId> {
        match &self.force_admission {
            Excused::These(names) => names.clone(),
            Excused::Nobody | Excused::Few => BTreeSet::new(),
        }
    }
}

/// Returns the error for an address such as `0.0.0.0`, to which clients cannot connect.
pub(in crate::cli) fn not_reachable(at: SocketAddr) -> CommandFailure {
    CommandFailure::usage(format!("Clients cannot connect to {at}. Pass --client-advertise HOST:PORT."))
}

fn node_mismatch(file: &std::path::Path, genesis: &Genesis, configured: &BTreeSet<NodeId>) -> CommandFailure {
    let names = |nodes: &BTreeSet<NodeId>| nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ");
    CommandFailure::usage(format!(
        "{}: nodes are {}, but --id and --peer name {}. Pass exactly one --peer for each other node, or --founders if \
         nodes were added later",
        file.display(),
        names(genesis.nodes()),
        names(configured)
    ))
}
