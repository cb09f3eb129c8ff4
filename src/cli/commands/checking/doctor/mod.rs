//! `paxbank doctor`: looks for problems of a bank, its stores and this machine, and gives advice.
//!
//! - [`Doctor::run`] is the command. Its checks are in `nodes`, `lost_blocks`, `due`, `lending`, `cards`, `stores`
//!   and `access`

mod access;
mod cards;
mod due;
mod lending;
mod lost_blocks;
mod nodes;
mod stores;

use std::fmt;

use clap::Args;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::cli::commands::NodesArgs;
use crate::cli::node::flags::address;
use crate::cli::node::open_listeners;
use crate::cli::{CommandFailure, Finished, RedisLogin, Report};
use crate::client::Fault;
use crate::store::StoreAddress;
use crate::types::text::followed_by;
use crate::types::{NodeId, nodes_text};
use crate::wire::client::CLIENT_PROTOCOL_NEWEST;

const EXAMPLES: &str = "Examples:
  paxbank doctor --nodes 127.0.0.1:8001,127.0.0.1:8002      a running bank
  paxbank doctor --store redb:A                             before a node is started, or after it failed
  paxbank doctor --store redis://127.0.0.1:6379/0 --listen 127.0.0.1:7001 --listen 127.0.0.1:8001";

const NOTES: &str = "\
Each line reports ok, a warning or a problem, and what to do about it. The checks are safe to run at any time, because
they skip stores that a node is using and change no records. The store of a killed node is recovered into one file, as
it would be at the next start. The data in Redis is not scanned, because a node may be writing to it. To scan it, stop
the nodes and run paxbank check.

Exit status: 0 no problems, 1 at least one problem, 2 usage error.";

/// Checks a bank, its stores and this machine for problems.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Doctor {
    /// A store to check, as in paxbank node --store. May be repeated.
    #[arg(long = "store", value_name = "STORE")]
    stores: Vec<StoreAddress>,
    /// An address on which a node will listen. May be repeated.
    #[arg(long = "listen", value_name = "HOST:PORT", value_parser = address)]
    listens: Vec<String>,
    /// The number of replicas that each Redis of --store must have, as in paxbank node --redis-replicas.
    #[arg(long, value_name = "COUNT", default_value_t = 0, requires = "stores")]
    redis_replicas: u8,
    #[command(flatten)]
    redis: RedisLogin,
    #[command(flatten)]
    nodes: NodesArgs,
}

/// Severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Level {
    Ok,
    Warning,
    Problem,
}

/// The thing that was checked.
#[derive(Debug)]
enum Subject {
    Nodes(Vec<NodeId>),
    /// Anything else, such as the bank, a file or an address.
    Named(String),
}

impl From<NodeId> for Subject {
    fn from(node: NodeId) -> Self {
        Self::Nodes(vec![node])
    }
}

impl<Name: AsRef<str> + ?Sized> From<&Name> for Subject {
    fn from(name: &Name) -> Self {
        Self::Named(name.as_ref().to_owned())
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nodes(nodes) if nodes.len() == 1 => write!(f, "node {}", nodes[0]),
            Self::Nodes(nodes) => write!(f, "nodes {}", nodes_text(nodes)),
            Self::Named(name) => f.write_str(name),
        }
    }
}

/// Result of one check.
#[derive(Debug)]
struct Finding {
    level: Level,
    /// `None` if the level is `Ok`.
    fault: Option<Fault>,
    subject: Subject,
    message: String,
    /// Advice for the operator. `None` if there is no problem, or if the message already has the advice.
    advice: Option<&'static str>,
}

/// Results of all checks.
#[derive(Debug, Default)]
struct CheckResults(Vec<Finding>);

impl Level {
    fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Warning => "warning",
            Self::Problem => "problem",
        }
    }
}

impl CheckResults {
    fn ok(&mut self, subject: impl Into<Subject>, message: impl Into<String>) {
        self.add(Level::Ok, None, subject.into(), &message.into(), None);
    }

    fn warning(
        &mut self,
        fault: Fault,
        subject: impl Into<Subject>,
        message: impl Into<String>,
        advice: impl Into<Option<&'static str>>,
    ) {
        self.add(Level::Warning, Some(fault), subject.into(), &message.into(), advice.into());
    }

    fn problem(
        &mut self,
        fault: Fault,
        subject: impl Into<Subject>,
        message: impl Into<String>,
        advice: impl Into<Option<&'static str>>,
    ) {
        self.add(Level::Problem, Some(fault), subject.into(), &message.into(), advice.into());
    }

    fn add(
        &mut self,
        level: Level,
        fault: Option<Fault>,
        subject: Subject,
        message: &str,
        advice: Option<&'static str>,
    ) {
        // Many errors begin with their subject, which the output already has.
        let rest = message.strip_prefix(&subject.to_string());
        let rest = rest.and_then(|rest| rest.strip_prefix(": ").or(rest.strip_prefix(' ')));
        self.0.push(Finding { level, fault, subject, message: rest.unwrap_or(message).to_owned(), advice });
    }

    /// Joins equal findings about several nodes, so that the report of a large bank stays short.
    fn merge_nodes(&mut self) {
        for finding in std::mem::take(&mut self.0) {
            // Skip the search below for other findings, such as debts, because there may be thousands of them.
            if !matches!(finding.subject, Subject::Nodes(_)) {
                self.0.push(finding);
                continue;
            }

            let is_equal = |other: &&mut Finding| {
                (other.level, &other.message, other.advice) == (finding.level, &finding.message, finding.advice)
            };
            match (self.0.iter_mut().find(is_equal).map(|first| &mut first.subject), &finding.subject) {
                (Some(Subject::Nodes(nodes)), Subject::Nodes(more)) => nodes.extend(more),
                _ => self.0.push(finding),
            }
        }
    }

    fn count(&self, level: Level) -> usize {
        self.0.iter().filter(|finding| finding.level == level).count()
    }

    fn finished(&self) -> Finished {
        let problems = self.count(Level::Problem);
        let warnings = self.count(Level::Warning);
        let mut lines: Vec<String> = self.0.iter().map(Finding::line).collect();
        lines.push(format!("problems: {problems}, warnings: {warnings}"));
        let checks: Vec<Value> = self.0.iter().map(Finding::json).collect();
        let json = json!({ "checks": checks, "problems": problems, "warnings": warnings });
        Finished { report: Some(Report { human: lines.join("\n"), json }), status: u8::from(problems > 0) }
    }
}

impl Finding {
    fn line(&self) -> String {
        let Self { level, subject, message, advice, .. } = self;
        let text = advice.map_or_else(|| message.clone(), |advice| followed_by(message, advice));
        // Messages of other systems may have line breaks, but each finding takes one line.
        format!("{:<7}  {subject}: {text}", level.name()).replace('\n', " ")
    }

    fn json(&self) -> Value {
        let Self { level, fault, subject, message, advice } = self;
        let subject = subject.to_string();
        json!({ "level": level.name(), "code": fault, "subject": subject, "message": message, "advice": advice })
    }
}

impl Doctor {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let mut findings = CheckResults::default();
        let version = env!("CARGO_PKG_VERSION");
        findings.ok("paxbank", format!("version {version}, client protocol {CLIENT_PROTOCOL_NEWEST}"));

        if self.nodes.is_given() {
            nodes::check_all(&self.nodes.client()?, &mut findings).await;
        }
        for store in &self.stores {
            match self.redis.log_in(store.clone()) {
                Ok(store) => stores::check_all(&store, self.redis_replicas, &mut findings),
                Err(message) => findings.problem(Fault::CheckIncomplete, &store.to_string(), message, None),
            }
        }
        for at in &self.listens {
            check_port(at, &mut findings).await;
        }
        if !self.nodes.is_given() && self.stores.is_empty() && self.listens.is_empty() {
            let message = "nothing else was checked";
            findings.warning(
                Fault::CheckIncomplete,
                "paxbank",
                message,
                "Pass --nodes, --store or --listen to choose what to check.",
            );
        }
        Ok(findings.finished())
    }
}

async fn check_port(at: &str, findings: &mut CheckResults) {
    let is_open = |listener: &TcpListener| listener.local_addr().is_ok_and(|address| !address.ip().is_loopback());
    match open_listeners(at).await {
        Ok(listeners) if listeners.iter().any(is_open) => {
            let advice =
                "Restrict it to nodes and clients, because connections are neither encrypted nor authenticated.";
            findings.warning(Fault::OpenAccess, at, "is free, and can be reached from other machines", advice);
        }
        Ok(_) => findings.ok(at, "is free to listen on"),
        Err(message) => findings.problem(Fault::PortUnusable, at, message, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_is_no_failure_and_a_problem_is_one() {
        let mut findings = CheckResults::default();
        findings.ok("paxbank", "version 1");
        findings.warning(Fault::NodeBehind, "node A", "is behind", "Wait.");
        let Finished { report, status } = findings.finished();
        assert_eq!(status, 0);
        let human = report.unwrap().human;
        assert_eq!(human, "ok       paxbank: version 1\nwarning  node A: is behind. Wait.\nproblems: 0, warnings: 1");
        findings.problem(Fault::NodeUnreachable, "node B", "is\naway", None);
        let Finished { report, status } = findings.finished();
        let json = report.unwrap().json;
        assert_eq!((status, &json["problems"], &json["checks"][2]["level"]), (1, &json!(1), &json!("problem")));
        assert!(findings.0[2].line().contains("is away"), "one line each");
        findings.problem(Fault::StoreUnusable, "A.redb", "A.redb: is damaged", None);
        assert_eq!(findings.0[3].line(), "problem  A.redb: is damaged", "what it is about, once");
    }
}
