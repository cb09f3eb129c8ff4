//! Flags that most commands share: the nodes, the client's identity, the deadline, and the event to wait for.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use tokio::time::Instant;

use crate::cli::{CommandFailure, remark};
use crate::client::{Client, ClientOptions};
use crate::ledger::Wait;
use crate::types::NodeId;
use crate::types::time::parse_duration;
use crate::wire::access::{Identity, Party};

/// Addresses of the bank, and the identity to show there.
#[derive(Args, Clone)]
pub(in crate::cli) struct NodesArgs {
    /// Client addresses of the bank's nodes, as HOST:PORT separated by commas. One address is enough, because each node
    /// knows the others, but more addresses help while a node is down.
    #[arg(long, value_name = "HOST:PORT,...", env = "PAXBANK_NODES", value_parser = addresses)]
    pub(in crate::cli::commands) nodes: Option<String>,
    /// Act as a till (point of sale) of this site. The site approves payments locally, and its accounts need no @SITE.
    /// Not needed with a till's token.
    #[arg(long, value_name = "SITE", env = "PAXBANK_TILL")]
    pub(in crate::cli::commands) till: Option<NodeId>,
    #[command(flatten)]
    pub(in crate::cli::commands) known: KnownBy,
}

/// Identity that a command shows to the nodes.
#[derive(Args, Clone)]
pub(in crate::cli) struct KnownBy {
    /// Identity file from paxbank certs, for a bank that authenticates its clients. It contains the client's key, its
    /// certificate and the trusted CAs. With a token in PAXBANK_TOKEN or PAXBANK_TOKEN_FILE, the CAs are enough.
    #[arg(long, value_name = "FILE", env = "PAXBANK_IDENTITY")]
    pub(in crate::cli::commands) identity: Option<PathBuf>,
}

impl KnownBy {
    pub(in crate::cli) fn identity(&self) -> Result<Option<Identity>, CommandFailure> {
        let Some(file) = &self.identity else { return Ok(None) };
        let identity = Identity::read(file).map_err(|error| CommandFailure::usage(error.to_string()))?;
        if let Some(Party::Node(name)) = identity.party() {
            let message =
                format!("{} is the identity of node {name}, but a command needs a client identity.", file.display());
            return Err(CommandFailure::usage(message));
        }
        if let Some(reminder) = identity.reminder() {
            remark(reminder);
        }
        match crate::cli::certs::token::given_token().map_err(CommandFailure::usage)? {
            Some(_) if identity.party().is_some() => {
                remark(format_args!("PAXBANK_TOKEN is ignored, because {} contains a certificate.", file.display()));
                Ok(Some(identity))
            }
            Some(token) => Ok(Some(identity.with_token(&token))),
            None if identity.party().is_none() => Err(CommandFailure::usage(format!(
                "{} contains no certificate. Pass a client's identity file, or set PAXBANK_TOKEN to its token.",
                file.display()
            ))),
            None => Ok(Some(identity)),
        }
    }
}

impl NodesArgs {
    /// Returns true if the user gave addresses.
    pub(in crate::cli::commands) fn is_given(&self) -> bool {
        self.nodes.is_some()
    }

    pub(in crate::cli::commands) fn client(&self) -> Result<Client, CommandFailure> {
        self.client_with(ClientOptions::default())
    }

    pub(in crate::cli::commands) fn client_with(&self, options: ClientOptions) -> Result<Client, CommandFailure> {
        let given = self.nodes.iter().flat_map(|nodes| nodes.split(',')).map(str::trim);
        let addresses: Vec<&str> = given.filter(|address| !address.is_empty()).collect();
        if addresses.iter().any(|address| address.starts_with("http://") || address.starts_with("https://")) {
            return Err(CommandFailure::usage(
                "--nodes needs a client address, and not the URL of the HTTP API or the web console. Use the HOST:PORT \
                 of --client-listen, which the demo prints as PAXBANK_NODES.",
            ));
        }
        if let Some(wrong) = addresses.iter().find(|address| !is_address(address)) {
            return Err(CommandFailure::usage(format!(
                "{wrong:?} is not an address. Use HOST:PORT, such as 127.0.0.1:8001, and separate several with commas."
            )));
        }
        let client = Client::with_optional_identity(addresses, options, self.known.identity()?);
        let client = client.map(|client| self.till.into_iter().fold(client, Client::till_at));
        client.map(Client::adopting_bank_unit).map_err(|_| {
            CommandFailure::usage(
                "No node address was given. Pass --nodes 127.0.0.1:8001,127.0.0.1:8002, or export PAXBANK_NODES with \
                 the same list. To start a bank to try things on, run paxbank demo.",
            )
        })
    }
}

/// Rejects an empty list. An empty variable PAXBANK_NODES counts as not set, so the user has typed the empty text.
fn addresses(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("expected HOST:PORT, such as 127.0.0.1:8001, or several separated by commas".to_owned()),
        _ => Ok(text.to_owned()),
    }
}

/// Returns true if the text has the form HOST:PORT. The host is not looked up: the check is for lists with blanks, and
/// for URLs.
fn is_address(text: &str) -> bool {
    let is_forbidden = |c: char| c.is_whitespace() || c == '/';
    text.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty()
            && !host.contains(is_forbidden)
            && port.bytes().all(|b| b.is_ascii_digit())
            && port.parse::<u16>().is_ok()
    })
}

/// Time limit of a command.
#[derive(Args)]
pub(in crate::cli) struct DeadlineArgs {
    /// How long to keep trying, such as 500ms, 10s or 2m.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    pub(in crate::cli::commands) deadline: Duration,
}

impl DeadlineArgs {
    /// Starts the deadline that an order shares with its look-ups. The returned function tells the time that is left.
    pub(in crate::cli::commands) fn start(&self) -> impl Fn() -> Duration + use<> {
        let until = Instant::now() + self.deadline;
        move || until.saturating_duration_since(Instant::now())
    }
}

/// Longest deadline: one day.
const DEADLINE_MAX: Duration = Duration::from_hours(24);

fn duration(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        duration if duration.as_millis() == 0 => Err("the deadline must be at least 1ms".to_owned()),
        duration if duration > DEADLINE_MAX => Err("the deadline must be at most 24h".to_owned()),
        duration => Ok(duration),
    }
}

/// Event that a command waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum WaitArg {
    /// Wait until the approving site has written the request to disk.
    #[default]
    Local,
    /// Wait until the request is settled: its block is stored by a quorum, and known to the approving site.
    Settled,
}

impl From<WaitArg> for Wait {
    fn from(until: WaitArg) -> Self {
        match until {
            WaitArg::Local => Self::Local,
            WaitArg::Settled => Self::Settled,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_a_host_and_a_port() {
        for right in ["127.0.0.1:8001", "localhost:1", "bank-a.example:65535", "[::1]:8001"] {
            assert!(is_address(right), "{right:?}");
        }
        let wrong = ["", "localhost", ":8001", "a:", "a:+1", "a:65536", "a:1 b:2", "a:1;b:2 ", "http://a:1", "a:1/"];
        for wrong in wrong {
            assert!(!is_address(wrong), "{wrong:?}");
        }
    }

    #[test]
    fn times_are_read_as_people_write_them() {
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("10s"), Ok(Duration::from_secs(10)));
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(duration("1m30s"), Ok(Duration::from_secs(90)));
        for wrong in ["10", "0s", "1us", "25h", "10d"] {
            assert!(duration(wrong).is_err(), "{wrong:?}");
        }
    }
}
