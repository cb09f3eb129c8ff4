//! Tests that each command that changes something can be the first one of a new bank while nodes are down: one of
//! three, or two of five. The commands come from the program's own help, so a new one cannot be left out.
//!
//! A node can also be down while its process runs. Each command that chooses a site must then choose another one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Output;

use paxos_banking::client::{Client, ClientOptions, State};
use paxos_banking::types::Height;
use serde_json::json;
use tempfile::TempDir;
use tokio::time::{Instant, timeout};

use crate::common::bank::{Bank, NAMES, node};
use crate::common::commands::ends;
use crate::common::process::{NodeProcess, PATIENCE};
use crate::http::requests::Http;

/// The id of the payment or hold in the tested lines.
const ID: &str = "01MA9YA5B0EGVXXMEXZ9SQDFE9";

/// The test of a command from `paxbank --help`.
enum Trial {
    /// Runs each line as a command, which must end with exit status 0.
    Lines(&'static [&'static str]),
    /// No test, because the command does not change a running bank.
    ChangesNothing,
}

fn trial(command: &str) -> Option<Trial> {
    use Trial::{ChangesNothing, Lines};
    Some(match command {
        "transfer" => Lines(&["transfer A alice@A 1 --reference R-1 --note rent"]),
        "hold" => Lines(&["hold alice@A B 5"]),
        "release" => Lines(&["hold alice@A B 5 --id ID", "release ID alice@A"]),
        "charge" => Lines(&["hold alice@A B 5 --id ID", "charge ID 3"]),
        "adjust" => Lines(&["hold alice@A B 5 --id ID", "adjust ID 7"]),
        "refund" => Lines(&["transfer alice@A A 5 --id ID", "refund ID --reference R-2"]),
        "open" => Lines(&["open carol@A --wait settled"]),
        "freeze" => Lines(&["freeze alice@A"]),
        "replace" => Lines(&["replace alice@A empty@A"]),
        "close" => Lines(&["close empty@A"]),
        "reopen" => Lines(&["freeze alice@A", "reopen alice@A"]),
        "expiry" => Lines(&["expiry --for alice* --rest-to A"]),
        "expire" => Lines(&["expiry --for alice* --rest-to A", "expire alice@A --on 2099-03-31"]),
        "refill" => Lines(&["refill empty@A --to 5 --from A --every day"]),
        "cancel" => Lines(&["cancel ID alice@A --at A"]),
        "settle" => Lines(&["settle"]),
        "drain" => Lines(&["drain A"]),
        "upgrade" => Lines(&["upgrade"]),
        "unit" => Lines(&["unit EUR:2 --yes"]),
        "supply" => Lines(&["supply 1000000 --at A"]),
        "members" => Lines(&["members remove LAST --heir A --yes"]),
        "run" => Lines(&["run payments.csv", "run order.csv --together --no-reference"]),
        "shell" => Lines(&["shell -c A\u{a0}B\u{a0}5"]),
        "outcome" | "balance" | "statement" | "report" | "find" | "holds" | "log" | "chain" | "follow" | "status"
        | "verify" | "export" | "import" | "check-history" | "doctor" | "accounts" | "payments" | "debts"
        | "journal" | "clearing" => ChangesNothing,
        // These commands start nodes, or work with files.
        "init" | "node" | "invite" | "config" | "genesis" | "certs" | "check" | "demo" | "bench" | "restore"
        | "completions" | "man" | "help" => ChangesNothing,
        _ => return None,
    })
}

/// Returns the commands that `paxbank --help` lists.
fn commands() -> BTreeSet<String> {
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_paxbank")).arg("--help").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let lists = text.lines().skip_while(|line| !line.starts_with("Usage")).take_while(|line| *line != "Options:");
    let commands = lists.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    commands.map(str::to_owned).collect()
}

/// Nodes with their own loopback addresses, so that restarts do not change their ports.
struct Site {
    directory: TempDir,
    names: &'static [&'static str],
    /// The second and third byte of the addresses.
    network: [u8; 2],
    nodes: BTreeMap<&'static str, NodeProcess>,
}

impl Site {
    fn new(names: &'static [&'static str], number: u8) -> Self {
        let process = u8::try_from(std::process::id() % 200).unwrap();
        Self { directory: tempfile::tempdir().unwrap(), names, network: [20 + process, number], nodes: BTreeMap::new() }
    }

    fn address(&self, name: &str, port: u16) -> String {
        let [second, third] = self.network;
        format!("127.{second}.{third}.{}:{port}", name.as_bytes()[0])
    }

    fn addresses(&self) -> String {
        self.names.iter().map(|name| self.address(name, 8001)).collect::<Vec<_>>().join(",")
    }

    async fn run(&mut self, names: &[&'static str]) {
        for name in names {
            let (peers, clients) = (self.address(name, 7001), self.address(name, 8001));
            let store = format!("redb:{}", self.directory.path().join(name).display());
            let own = ["--id", name, "--peer-listen", &peers, "--client-listen", &clients, "--store", &store];
            let mut arguments = own.map(str::to_owned).to_vec();
            for peer in self.names.iter().filter(|peer| *peer != name) {
                arguments.extend(["--peer".to_owned(), format!("{peer}={}", self.address(peer, 7001))]);
            }
            self.nodes.insert(name, NodeProcess::start(&arguments, "info").await);
        }
        let (client, began) =
            (Client::new(self.addresses().split(','), ClientOptions::default()).unwrap(), Instant::now());
        loop {
            let report = client.status().await.unwrap();
            let is_ready = |name: &&str| {
                let status = report.nodes.get(&node(name)).and_then(Option::as_ref);
                status.is_some_and(|status| status.state == State::Ready && status.peers_up.len() + 1 == names.len())
            };
            if names.iter().all(is_ready) {
                return;
            }
            assert!(began.elapsed() < PATIENCE, "never ready: {report:?}");
        }
    }

    async fn stop(&mut self) {
        for (_, node) in std::mem::take(&mut self.nodes) {
            node.terminate().await;
        }
    }

    async fn paxbank(&self, arguments: &[&str]) -> Output {
        let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
        let run = command.args(arguments).env("PAXBANK_NODES", self.addresses()).current_dir(self.directory.path());
        timeout(PATIENCE, run.output()).await.expect("it ends in bounded time").unwrap()
    }
}

/// Tests each command with a copy of a new bank, of which only the nodes in `up` run.
async fn try_each(names: &'static [&'static str], up: &'static [&'static str], number: u8) {
    let mut new = Site::new(names, number);
    new.run(names).await;
    for line in ["open alice@A --wait settled", "open empty@A --wait settled", "transfer A alice@A 50 --wait settled"] {
        let words: Vec<_> = line.split(' ').collect();
        assert!(new.paxbank(&words).await.status.success(), "{line}");
    }
    let client = Client::new(new.addresses().split(','), ClientOptions::default()).unwrap();
    assert!(client.settle(None, PATIENCE).await.unwrap().told.0 > Height(0));
    new.stop().await;
    let mut failed = Vec::new();
    for command in commands() {
        let trial = trial(&command).unwrap_or_else(|| panic!("say here how the first `paxbank {command}` is tried"));
        let Trial::Lines(lines) = trial else { continue };
        let mut bank = Site::new(names, number);
        copy(new.directory.path(), bank.directory.path());
        let file = |name: &str, rows: &str| std::fs::write(bank.directory.path().join(name), rows).unwrap();
        file("payments.csv", "from,to,amount,reference\nalice@A,B,1,R-7\n");
        file("order.csv", "from,to,amount\nalice@A,B,1\nA,B,2\n");
        bank.run(up).await;
        for line in lines {
            let last = names.last().unwrap();
            let word = |word: &str| word.replace('\u{a0}', " ").replace("LAST", last).replace("ID", ID);
            let words: Vec<_> = line.split(' ').map(word).collect();
            let words: Vec<_> = words.iter().map(String::as_str).collect();
            let Output { status, stdout, stderr } = bank.paxbank(&words).await;
            if !status.success() {
                let [out, err] = [stdout, stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
                failed.push(format!("{line}: {status}: {out}{err}"));
            }
        }
        bank.stop().await;
    }
    assert!(failed.is_empty(), "with {up:?} of {names:?}:\n{}", failed.join("\n"));
}

fn copy(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        let to = to.join(entry.file_name());
        if entry.path().is_dir() {
            std::fs::create_dir(&to).unwrap();
            copy(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

#[tokio::test]
async fn each_command_is_the_first_one_while_one_of_three_nodes_is_down() {
    try_each(&["A", "B", "C"], &["A", "B"], 3).await;
}

#[tokio::test]
async fn each_command_is_the_first_one_while_two_of_five_nodes_are_down() {
    try_each(&["A", "B", "C", "D", "E"], &["A", "B", "C"], 5).await;
}

/// The ways in which a node whose process runs cannot decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Down {
    /// The process answers nothing, and its peers have noticed that.
    Hung,
    Drained,
    CannotWrite,
    /// The node has lost its store, and has stopped for good.
    Stopped,
}

/// Starts a bank in which B serves HTTP, and has 60 of the money of `card@A`. A has its store in a Redis.
async fn bank_with_card() -> Bank {
    let mut bank = Bank::prepared_on(&["A"], 1_000).await;
    let archive = bank.store_directory("archive").display().to_string();
    for (name, more) in NAMES.into_iter().zip([&["--archive", &archive][..], &["--http-listen", "127.0.0.1:0"], &[]]) {
        let arguments = bank.arguments(name).into_iter().chain(more.iter().map(|word| (*word).to_owned()));
        bank.run_with(name, &arguments.collect::<Vec<_>>()).await;
    }
    bank.all_ready().await;
    for line in ["upgrade", "open card@A", "open card..A@B", "transfer A card@A 40", "transfer A card..A@B 60"] {
        ends(&bank, 0, line).await;
    }
    bank.settled().await;
    bank
}

async fn take_down(bank: &Bank, down: Down) {
    match down {
        Down::Hung => {
            bank.nodes["A"].signal("-STOP");
            for name in ["B", "C"] {
                bank.until(name, |status| !status.peers_up.contains(&node("A"))).await;
            }
        }
        Down::Drained => drop(ends(bank, 0, "drain A").await),
        Down::CannotWrite => {
            bank.redis["A"].kill();
            bank.until("A", |status| status.reason.is_some()).await;
        }
        Down::Stopped => {
            bank.redis["A"].flush_all();
            bank.until("A", |status| status.state == State::Stopped).await;
        }
    }
}

/// Runs each command that chooses a site while A, the home of the card and the first node by name, is down.
async fn choose_another_site(down: Down) {
    let bank = bank_with_card().await;
    let http = Http::of(&bank, "B").await;
    let order = |reference| json!({ "from": "card@A", "at": "C", "to": "B", "amount": 1, "reference": reference });
    // The HTTP server keeps its connection with A.
    assert_eq!(http.post("/v1/transfers?wait=settled", &order("before")).await.1["origin"], "A");
    take_down(&bank, down).await;
    let (status, answer) = http.post("/v1/transfers?within_ms=3000", &order("http")).await;
    let at_b = async |line: String| {
        let answer = ends(&bank, 0, &line).await;
        assert_eq!(answer["origin"], "B", "{line}: {answer}");
        answer["id"].as_str().unwrap().to_owned()
    };
    let new_id = || bank.client().new_id();
    let with_own_id = format!("transfer card@A B 1 --reference own --at B --id {}", new_id());
    if matches!(down, Down::Drained | Down::CannotWrite) {
        // The home can still say that it decides nothing, and that it does not have the id.
        assert_eq!((status, &answer["origin"]), (200, &json!("B")), "{answer}");
        at_b("transfer card@A B 1 --reference order --at C".to_owned()).await;
        at_b("transfer card@A B 1 --reference part --at C --up-to".to_owned()).await;
        at_b(with_own_id).await;
    } else {
        assert!(status >= 503 && answer.to_string().contains("from a till, or with `alone`"), "{status}: {answer}");
        ends(&bank, 3, &format!("{with_own_id} --deadline 3s")).await;
        at_b("transfer card@A B 1 --reference order --at B --alone".to_owned()).await;
    }
    let hold = at_b(format!("hold card@A B 5 --at B --id {}", new_id())).await;
    let hold = at_b(format!("hold card@A B 6 --instead-of {hold}")).await;
    at_b(format!("transfer card@A B 2 --from-hold {hold} --id {}", new_id())).await;
    let hold = at_b("hold card@A B 5 --at B".to_owned()).await;
    at_b(format!("release {hold} card@A")).await;
    let frozen = ends(&bank, 0, "freeze card@A").await;
    assert_eq!(frozen["origin"], if down == Down::Drained { "A" } else { "B" }, "{frozen}");
    assert_eq!(ends(&bank, 1, "transfer card@A B 1 --at B").await["reason"]["code"], "frozen");
    ends(&bank, 0, "reopen card@A").await;
    at_b("transfer card@A B 1 --at B".to_owned()).await;
    // These commands know only A at first, unless it answers nothing.
    let nodes = if down == Down::Hung { bank.addresses() } else { bank.client_address("A") };
    for line in ["settle", "upgrade", "supply 5000 --at B", "unit EUR:2 --yes"] {
        ends(&bank, 0, &format!("{line} --nodes {nodes}")).await;
    }
}

#[tokio::test]
async fn each_command_chooses_another_site_while_the_home_hangs() {
    choose_another_site(Down::Hung).await;
}

#[tokio::test]
async fn each_command_chooses_another_site_while_the_home_is_drained() {
    choose_another_site(Down::Drained).await;
}

#[tokio::test]
async fn each_command_chooses_another_site_while_the_home_cannot_write() {
    choose_another_site(Down::CannotWrite).await;
}

#[tokio::test]
async fn l9_a_repeated_freeze_leaves_a_home_that_could_not_write_it() {
    let bank = bank_with_card().await;
    let id = bank.client().new_id().to_string();
    bank.redis["A"].kill();
    // A has not noticed yet, and approves the freeze in its memory.
    bank.paxbank(&["freeze", "card@A", "--id", &id, "--deadline", "2s"]).await;
    bank.until("A", |status| status.reason.is_some()).await;
    assert_eq!(ends(&bank, 0, &format!("freeze card@A --id {id}")).await["origin"], "B");
    assert_eq!(ends(&bank, 1, "transfer card@A B 1 --at B").await["reason"]["code"], "frozen");
}

#[tokio::test]
async fn each_command_chooses_another_site_while_the_home_has_stopped() {
    choose_another_site(Down::Stopped).await;
}
