//! Runs the `console` and `sh` blocks of a page as its reader would, in a shell at a terminal.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use jiff::civil::{Date, date};
use paxos_banking::client::{Client, ClientOptions, Status};
use paxos_banking::wire::wall_clock_ms;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::{Instant, timeout};

use crate::common::process::PATIENCE;
use crate::common::terminal::output_at_terminal;
use crate::manual::comparison::compare;
use crate::manual::recipes::python_path;

/// The day that the examples call today.
const TODAY_IN_THE_MANUAL: Date = date(2027, 1, 1);

/// The commands that read from whichever node greets them first, which may still lack the last block.
const LISTS: [&str; 6] = ["accounts", "clearing", "export", "journal", "payments", "report"];

/// The other commands that only read.
const READS: [&str; 11] =
    ["balance", "chain", "debts", "doctor", "find", "holds", "log", "outcome", "statement", "status", "verify"];

/// Gives each new shell the variables, functions and directory with which the previous one ended.
const PRELUDE: &str = r#"exec 2> "$SHELL_STATE/stderr"
_inherited=$(compgen -v)
. "$SHELL_STATE/saved"
_save() {
    export -p
    for _name in $(compgen -v | grep -vxF "$_inherited" | grep -vE '^(_|BASH|FUNCNAME|PIPESTATUS)'); do
        declare -p "$_name"
    done
    declare -f
    printf 'cd %q\n' "$PWD"
}
trap '_save > "$SHELL_STATE/saved"' EXIT"#;

/// Returns a shell that runs a script with the program of this build.
pub fn user_shell(script: &str, directory: &Path) -> Command {
    let programs = Path::new(env!("CARGO_BIN_EXE_paxbank")).parent().unwrap();
    let mut shell = Command::new("bash");
    shell.args(["-c", script]).current_dir(directory).env_remove("RUST_LOG").kill_on_drop(true);
    shell.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()));
    shell
}

/// The terminal of a reader. Its errors name the command, and contain all of its output.
pub struct Terminal {
    /// How long a command that only reads is repeated.
    pub patience: Duration,
    directory: PathBuf,
    nodes: String,
    /// The real values of the page's ids and HTTP address.
    replacements: BTreeMap<String, String>,
    state: TempDir,
    /// Leads the process group of all commands, and kills that group once the terminal is dropped.
    leader: Child,
}

/// The result of a command.
struct Reply {
    is_success: bool,
    stdout: String,
    stderr: String,
}

impl Terminal {
    pub fn open(directory: &Path, nodes: &str) -> Self {
        let mut leader = Command::new("sh");
        leader.args(["-c", "read -r _; kill -s KILL 0"]).stdin(Stdio::piped()).process_group(0);

        let terminal = Self {
            patience: PATIENCE,
            directory: directory.to_owned(),
            nodes: nodes.to_owned(),
            replacements: BTreeMap::new(),
            state: tempfile::tempdir().unwrap(),
            leader: leader.spawn().unwrap(),
        };
        std::fs::write(terminal.state.path().join("saved"), "").unwrap();
        terminal.export("PAXBANK_NODES", nodes);
        terminal
    }

    /// Uses this HTTP API in place of `127.0.0.1:8080`, and as `PAXBANK_URL`.
    pub fn with_http(mut self, url: &str) -> Self {
        self.replacements.insert("127.0.0.1:8080".to_owned(), url.trim_start_matches("http://").to_owned());
        self.export("PAXBANK_URL", url);
        self
    }

    pub fn export(&self, name: &str, value: &str) {
        let saved = self.state.path().join("saved");
        let earlier = std::fs::read_to_string(&saved).unwrap();
        std::fs::write(saved, format!("{earlier}export {name}='{value}'\n")).unwrap();
    }

    /// Runs the commands of a `console` block. Each must print the lines below it.
    pub async fn run_console(&mut self, block: &str) -> Result<(), String> {
        let block = format!("\n{block}");
        let mut examples = block.split("\n$ ");
        if examples.next() != Some("") {
            return Err(format!("This console block does not start with a command:{block}"));
        }

        for example in examples {
            let mut line_ends = example.match_indices('\n').map(|(at, _)| at);
            let end = line_ends.find(|at| !example[..*at].ends_with('\\')).unwrap_or(example.len());
            let (command, shown) = example.split_at(end);
            self.run_example(command, shown.trim_matches('\n')).await?;
        }
        Ok(())
    }

    /// Runs an `sh` block, all of whose commands must succeed. Returns its stdout.
    pub async fn run_script(&self, script: &str) -> Result<String, String> {
        let reply = self.run(&format!("set -e\n{script}")).await?;
        if reply.is_success {
            return Ok(reply.stdout);
        }
        Err(format!("{script}--- has failed, and printed:\n{}--- stderr:\n{}", reply.stdout, reply.stderr))
    }

    /// Saves a block as a file in the current directory.
    pub async fn save(&self, name: &str, content: &str) -> Result<(), String> {
        let path = Path::new(self.run_script("pwd").await?.trim_end()).join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, self.adapt(content)).map_err(|error| format!("{name}: {error}"))
    }

    /// Returns a text of the page with the ids, the address and the dates of this run.
    pub fn adapt(&self, text: &str) -> String {
        self.replacements.iter().fold(move_dates(text), |text, (shown, real)| text.replace(shown, real))
    }

    async fn run_example(&mut self, command: &str, shown: &str) -> Result<(), String> {
        // A refusal is a valid example, but a failure that the page does not show is not.
        let may_fail = !["", "..."].contains(&shown.trim());
        let deadline = Instant::now() + self.patience;

        loop {
            let Reply { is_success, stdout, stderr } = self.run(command).await?;
            if let Some(ids) = compare(shown, &stdout)
                && (is_success || may_fail)
            {
                self.replacements.extend(ids);
                return Ok(());
            }

            // The nodes may not have got as far as the page yet.
            if !only_reads(command) || Instant::now() > deadline {
                let verb = if is_success { "printed" } else { "failed, and printed" };
                return Err(format!(
                    "$ {command}\n--- the page shows:\n{shown}\n--- the command {verb}:\n{stdout}--- stderr:\n{stderr}"
                ));
            }
        }
    }

    async fn run(&self, command: &str) -> Result<Reply, String> {
        // A list may go into a file, where nothing would notice that it is outdated.
        if LISTS.iter().any(|list| command.contains(&format!("paxbank {list}"))) {
            self.wait_until_caught_up().await;
        }

        let mut shell = user_shell(&format!("{PRELUDE}\n{}", self.adapt(command)), &self.directory);
        shell.env("SHELL_STATE", self.state.path()).env("PYTHONPATH", python_path());
        shell.env("PAGER", "cat").env("no_proxy", "*");
        shell.process_group(self.leader.id().unwrap().try_into().unwrap());

        // This expires before the timeout of `output_at_terminal`, which cannot name the command.
        let output = timeout(PATIENCE - Duration::from_secs(1), output_at_terminal(&mut shell)).await;
        let stderr = std::fs::read_to_string(self.state.path().join("stderr")).unwrap_or_default();
        let output = output.map_err(|_| format!("{command}\n--- does not end; stderr:\n{stderr}"))?;
        let stdout = without_colours(&String::from_utf8_lossy(&output.stdout));
        Ok(Reply { is_success: output.status.success(), stdout, stderr })
    }

    /// Waits until each node has all blocks of the peers that it is connected to.
    async fn wait_until_caught_up(&self) {
        let client = Client::new(self.nodes.split(','), ClientOptions::default()).unwrap();
        let deadline = Instant::now() + PATIENCE;
        loop {
            let report = client.status().await.unwrap();
            let statuses: Vec<&Status> = report.nodes.values().flatten().collect();
            let is_behind = |node: &&Status| {
                statuses.iter().any(|peer| node.peers_up.contains(&peer.node) && peer.height > node.height)
            };
            if !statuses.iter().any(is_behind) {
                return;
            }
            assert!(Instant::now() < deadline, "a node stays behind: {statuses:?}");
        }
    }
}

/// Returns true if a command asks the nodes something and changes nothing, so that it is safe to repeat.
fn only_reads(command: &str) -> bool {
    let words: Vec<_> = command.split(|c: char| c.is_whitespace() || "()".contains(c)).collect();
    let writes = |word: &&str| {
        ["-d", "-X", "--data", "--json", "--request", ">>", "python", "./"].iter().any(|start| word.starts_with(start))
    };
    let reads = |arguments: &[&str]| match arguments {
        ["members" | "unit" | "expiry"] | ["members" | "unit" | "expiry", "|" | "--output", ..] => true,
        [name, ..] => LISTS.contains(name) || READS.contains(name),
        [] => false,
    };

    let mut calls = (0..words.len()).filter(|at| words[*at] == "paxbank").map(|at| &words[at + 1..]);
    let asks = ["paxbank", "curl"].contains(&words[0]) || words[0] == "redis-cli" && words.contains(&"--scan");
    asks && !words.iter().any(writes) && calls.all(reads)
}

/// Moves each date so that it is as far from today as in the manual. A period grows to include all payments.
fn move_dates(text: &str) -> String {
    let now = jiff::Timestamp::from_millisecond(wall_clock_ms().try_into().unwrap()).unwrap();
    let elapsed = now.to_zoned_datetime(jiff::tz::TimeZone::UTC).date() - TODAY_IN_THE_MANUAL;

    let mut moved = String::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let date = rest.get(.."2027-01-01".len()).filter(|start| start.starts_with("20") && start.contains('-'));
        let Some(date) = date.and_then(|date| Date::strptime("%Y-%m-%d", date).ok()) else {
            moved.push(first);
            rest = &rest[first.len_utf8()..];
            continue;
        };

        let follows = |name: &str| moved.ends_with(&format!("--{name} ")) || moved.ends_with(&format!("{name}="));
        let date = match (follows("from"), follows("to")) {
            (true, _) => "2000-01-01".to_owned(),
            (_, true) => "2099-12-31".to_owned(),
            _ => (date + elapsed).to_string(),
        };
        moved.push_str(&date);
        rest = &rest[date.len()..];
    }
    moved
}

/// Removes the escape sequences with which programs such as `jq` colour their output.
fn without_colours(text: &str) -> String {
    let mut pieces = text.split("\u{1b}[");
    let start = pieces.next();
    start.into_iter().chain(pieces.map(|piece| piece.split_once('m').map_or(piece, |(_, rest)| rest))).collect()
}

#[test]
fn a_command_that_changes_something_is_never_repeated() {
    for command in ["paxbank balance A | jq .total", "paxbank members", "curl -s $URL/v1/accounts"] {
        assert!(only_reads(command), "{command}");
    }
    for command in [
        "paxbank balance A && paxbank transfer A B 5",
        "paxbank members remove C",
        "paxbank payments >> all.txt",
        "curl $URL/v1/transfers --json @order.json",
        "python3 till.py",
    ] {
        assert!(!only_reads(command), "{command}");
    }
}
