//! A chain of shops with certificates, which is run only through the command and HTTP.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use paxos_banking::access::identity::Fingerprint;
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use super::network::{Namespace, ShopNetwork};
use crate::access::rights::{sections, token};
use crate::common::process::{NodeProcess, PATIENCE, Place};
use crate::common::skip::skip;

/// The place of all voters. Each shop is a place of its own name.
pub const OFFICE: &str = "office";

/// The machines at head office. The first three found the bank.
const MACHINES: [&str; 4] = ["H1", "H2", "H3", "H4"];

pub struct Chain {
    pub nodes: BTreeMap<&'static str, NodeProcess>,
    pub shops: BTreeMap<&'static str, ShopNetwork>,
    /// Machines with an address of their own, outside head office.
    servers: BTreeMap<&'static str, Namespace>,
    office: Namespace,
    directory: TempDir,
}

impl Chain {
    /// Prepares the networks of head office and these shops. Returns `None` if the system has no NAT for tests.
    pub fn without_nodes(shops: &[&'static str]) -> Option<Self> {
        let networks = Namespace::office().and_then(|office| {
            let shop = |(number, name): (usize, &&'static str)| Ok((*name, ShopNetwork::new(&office, number)?));
            Ok((shops.iter().enumerate().map(shop).collect::<Result<_, String>>()?, office))
        });
        let (shops, office) = networks.inspect_err(|missing| skip(&format!("it needs NAT: {missing}"))).ok()?;
        let directory = tempfile::tempdir().unwrap();
        Some(Self { nodes: BTreeMap::new(), shops, servers: BTreeMap::new(), office, directory })
    }

    /// Adds a place at 10.2.NUMBER.2.
    pub fn add_server(&mut self, name: &'static str, number: usize) {
        self.servers.insert(name, Namespace::server(&self.office, number).unwrap());
    }

    /// Like [`Self::without_nodes`], and starts three voters.
    pub async fn start(shops: &[&'static str]) -> Option<Self> {
        let mut chain = Self::without_nodes(shops)?;
        chain.ok(OFFICE, "paxbank certs new keys H1=10.0.0.1 H2=10.0.0.2 H3=10.0.0.3 H4=10.0.0.4").await;
        for name in MACHINES {
            chain.write_access(name, "");
        }
        for name in &MACHINES[..3] {
            // The access files already have the shops' sections.
            chain.run_at_office_with(name, "--no-new-bank=false").await;
        }
        chain.until(OFFICE, "paxbank members voters H1 H2 H3").await;
        Some(chain)
    }

    /// Returns a file in the working directory of a place.
    pub fn file(&self, place: &str, name: &str) -> PathBuf {
        let directory = self.directory.path().join(place);
        std::fs::create_dir_all(&directory).unwrap();
        directory.join(name)
    }

    /// Writes the access file of one voter: `more`, the clients with one right each, and an owner with all.
    pub fn write_access(&self, voter: &str, more: &str) {
        let owner = Fingerprint::of(token("owner").as_bytes());
        let all = "read = ['*@*']\ndebit = ['*@*']\nopen = ['*@*']\nmay = ['settle', 'members', 'supply', 'freeze']";
        let text = format!("{more}\n{}[client.owner]\ntokens = ['{owner}']\n{all}\n", sections());
        let limits = |shop| format!("[site.{shop}]\nparts = ['*@*']\ndaily = 15000\nentries = 20000\n");
        let text = text + &self.shops.keys().map(limits).collect::<String>();
        crate::access::identities::write(&self.file(OFFICE, &format!("{voter}.toml")), &text);
    }

    /// Returns the words before a command that runs at a place.
    pub fn enter(&self, place: &str) -> Vec<String> {
        let own = self.shops.get(place).map(|shop| &shop.inside).or(self.servers.get(place));
        let mut words = own.unwrap_or(&self.office).enter();
        words.push(format!("--wd={}", self.file(place, "").display()));
        words
    }

    pub async fn run_node(&mut self, place: &str, name: &'static str, flags: &str) {
        self.run_program(None, place, name, flags).await;
    }

    /// Like [`Self::run_node`], with another program than the one that is tested.
    pub async fn run_program(&mut self, program: Option<String>, place: &str, name: &'static str, flags: &str) {
        let arguments: Vec<_> = flags.split_whitespace().map(str::to_owned).collect();
        let mut enter = self.enter(place);
        if let Some(program) = program {
            enter.extend(["sh", "-c", r#"shift; exec "$0" "$@""#, &program].map(str::to_owned));
        }
        let place = Place { enter, ..Place::default() };
        self.nodes.insert(name, NodeProcess::start_in(&arguments, "info", &place).await);
    }

    pub async fn run_at_office(&mut self, name: &'static str) {
        self.run_at_office_with(name, "").await;
    }

    async fn run_at_office_with(&mut self, name: &'static str, more: &str) {
        let host = name.replace('H', "10.0.0.");
        let flags = format!(
            "--id {name} --founders H1,H2,H3 --opening 100000 --peer H1=10.0.0.1:7001,H2=10.0.0.2:7001,H3=10.0.0.3:7001
             --peer-listen {host}:7001 --client-listen {host}:8001 --http-listen {host}:8080
             --identity keys/{name}.pem --access {name}.toml {more}"
        );
        self.run_node(OFFICE, name, &flags).await;
    }

    pub async fn run_shop(&mut self, name: &'static str) {
        self.run_node(name, name, &format!("--config {name}.toml")).await;
    }

    pub async fn kill(&mut self, name: &str) {
        self.nodes.remove(name).unwrap().kill().await;
    }

    /// Writes the invitation of a shop, takes it there, and starts the shop.
    pub async fn invite(&mut self, name: &'static str) {
        let invite = format!("paxbank invite keys {name} --http-listen 192.168.1.10:8080");
        self.ok(OFFICE, &format!("{invite}; mv {name}.toml {}", self.file(name, "").display())).await;
        self.run_shop(name).await;
    }

    /// Adds a shop, and gives it an account of its name with 1,000.
    pub async fn add(&self, name: &str) {
        self.ok(OFFICE, &format!("paxbank members add {name} --deadline 50s")).await;
        self.ok(OFFICE, &format!("paxbank open {name}; paxbank transfer H1 {name} 1000 --wait settled")).await;
    }

    pub async fn join(&mut self, name: &'static str) {
        self.invite(name).await;
        self.add(name).await;
    }

    /// Runs a script at a place as a client. Returns its exit status, and all its output.
    ///
    /// The script has `paxbank`, and `http PATH [ARGUMENTS]`, which is curl. A shop knows only its own node.
    pub async fn shell(&self, place: &str, client: &str, script: &str) -> (i32, String) {
        let (nodes, host) = match place {
            OFFICE => ("10.0.0.1:8001,10.0.0.2:8001", "10.0.0.2"),
            _ => ("127.0.0.1:8001", "192.168.1.10"),
        };
        let script = format!(
            r#"exec 2>&1
            paxbank() {{ "$0" "$@"; }}
            http() {{
                curl --silent --noproxy '*' --cacert "$PAXBANK_IDENTITY" --oauth2-bearer "$PAXBANK_TOKEN" \
                    --header 'Content-Type: application/json' "https://{host}:8080$@"
            }}
            {script}"#
        );
        let enter = self.enter(place);
        let mut command = Command::new(&enter[0]);
        command.args(&enter[1..]).args(["bash", "-ec", &script, env!("CARGO_BIN_EXE_paxbank")]);
        command.env("PAXBANK_NODES", nodes).env("PAXBANK_TOKEN", token(client));
        command.env("PAXBANK_IDENTITY", self.file(OFFICE, "keys/bank.pem")).stdin(Stdio::null()).kill_on_drop(true);
        let output =
            timeout(PATIENCE, command.output()).await.unwrap_or_else(|_| panic!("no end of {script}")).unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
    }

    /// Runs a script of the owner, which must succeed.
    pub async fn ok(&self, place: &str, script: &str) -> String {
        let (status, output) = self.shell(place, "owner", script).await;
        assert_eq!(status, 0, "at {place}: {script}: {output}\n{}", self.logs());
        output
    }

    pub async fn json(&self, place: &str, command: &str) -> Value {
        let (_, output) = self.shell(place, "owner", &format!("paxbank {command} --output json 2> /dev/null")).await;
        serde_json::from_str(&output).unwrap_or_else(|_| panic!("at {place}: {command}: {output}"))
    }

    /// Repeats a script of the owner until it succeeds.
    pub async fn until(&self, place: &str, script: &str) {
        let began = Instant::now();
        while let (1.., output) = self.shell(place, "owner", script).await {
            assert!(began.elapsed() < PATIENCE, "at {place}: {script}: {output}\n{}", self.logs());
            sleep(Duration::from_millis(200)).await;
        }
    }

    /// Returns the last lines of each node's log.
    fn logs(&self) -> String {
        let end = |log: String| log.lines().skip(log.lines().count().saturating_sub(10)).collect::<Vec<_>>().join("\n");
        self.nodes.iter().map(|(name, node)| format!("{name}:\n{}\n", end(node.log()))).collect()
    }
}
