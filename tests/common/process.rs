//! A `paxbank` process and its log.

use std::process::{ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::ports::free_address;

/// The time limit of a test. It is longer than any step takes.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// The log of a process so far, with one JSON object per line.
#[derive(Clone, Default)]
struct Log(Arc<(Mutex<Vec<Value>>, Notify)>);

impl Log {
    fn push(&self, line: &str) {
        let event = serde_json::from_str(line).unwrap_or_else(|_| Value::String(line.to_owned()));
        self.0.0.lock().unwrap().push(event);
        self.0.1.notify_waiters();
    }

    fn find<T>(&self, wanted: impl Fn(&Value) -> Option<T>) -> Option<T> {
        self.0.0.lock().unwrap().iter().find_map(wanted)
    }

    async fn wait<T>(&self, wanted: impl Fn(&Value) -> Option<T>) -> Option<T> {
        let found = async {
            loop {
                // Register first, so that no line between the search and the wait is missed.
                let more = self.0.1.notified();
                if let Some(found) = self.find(&wanted) {
                    return found;
                }
                more.await;
            }
        };
        timeout(PATIENCE, found).await.ok()
    }

    fn text(&self) -> String {
        self.0.0.lock().unwrap().iter().map(|event| format!("{event}\n")).collect()
    }
}

/// The environment, wrapper command and host of a process.
#[derive(Clone, Default)]
pub struct Place {
    /// Additional environment variables.
    pub environment: Vec<(String, String)>,
    /// A command that wraps the process, such as `nohup`. It must replace itself by the process, which keeps its id.
    pub enter: Vec<String>,
    /// The process's own address. Without one, it listens on the loopback interface.
    pub host: Option<String>,
}

/// A running `paxbank node`. It is killed on drop.
pub struct NodeProcess {
    child: Child,
    log: Log,
    /// Reads the log, and ends after its last line.
    reader: JoinHandle<()>,
    /// The address for peers.
    pub peer_address: String,
    pub client_address: String,
}

impl NodeProcess {
    /// Starts a node with this log level, and waits until it listens.
    ///
    /// Each `127.0.0.1:0` in the arguments becomes a [`free_address`], so that no other test answers there after a kill.
    pub async fn start(arguments: &[String], level: &str) -> Self {
        Self::start_in(arguments, level, &Place::default()).await
    }

    /// Like [`Self::start`], with this environment, wrapper command and host.
    pub async fn start_in(arguments: &[String], level: &str, place: &Place) -> Self {
        let with_port = |argument: &String| match argument.strip_suffix("127.0.0.1:0") {
            Some(flag) => flag.to_owned() + &free_address(),
            None => argument.clone(),
        };
        let (child, log, reader) = spawn(&arguments.iter().map(with_port).collect::<Vec<_>>(), level, place);
        let addresses = log.wait(|event| {
            let text = |name: &str| event[name].as_str().map(str::to_owned);
            if event["message"] == "listening" {
                Some((text("peers").unwrap_or_default(), text("clients")?))
            } else {
                None
            }
        });
        let Some((peer_address, client_address)) = addresses.await else { panic!("not listening: {}", log.text()) };
        Self { child, log, reader, peer_address, client_address }
    }

    /// Waits for a log line whose message contains `text`, and returns it. Panics with the whole log if there is none.
    pub async fn logged(&self, text: &str) -> Value {
        let found = self.log.wait(|event| {
            let message = event["message"].as_str().or(event.as_str())?;
            message.contains(text).then(|| event.clone())
        });
        found.await.unwrap_or_else(|| panic!("{text:?} is not in the log:\n{}", self.log.text()))
    }

    /// Waits for a log line that contains `text` in any field, and returns its JSON. A line can arrive after the answer
    /// that it belongs to.
    pub async fn line_with(&self, text: &str) -> String {
        let found = self.log.wait(|event| Some(event.to_string()).filter(|line| line.contains(text)));
        found.await.unwrap_or_else(|| panic!("{text:?} is not in the log:\n{}", self.log.text()))
    }

    /// Returns the log so far.
    pub fn log(&self) -> String {
        self.log.text()
    }

    /// Returns true if the process has ended.
    pub fn has_ended(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    pub async fn kill(mut self) {
        self.child.kill().await.unwrap();
    }

    pub fn pid(&self) -> u32 {
        self.child.id().unwrap()
    }

    pub fn signal(&self, name: &str) {
        let pid = self.pid().to_string();
        assert!(
            std::process::Command::new("sh").args(["-c", &format!("kill {name} {pid}")]).status().unwrap().success()
        );
    }

    /// Waits until the process ends by itself. Returns its exit status and its log.
    pub async fn ended(mut self) -> (ExitStatus, String) {
        let status = timeout(PATIENCE, self.child.wait()).await.expect("it ends in bounded time").unwrap();
        self.reader.await.unwrap();
        (status, self.log.text())
    }

    pub async fn terminate(self) -> (ExitStatus, String) {
        self.signal("-TERM");
        self.ended().await
    }
}

fn spawn(arguments: &[String], level: &str, place: &Place) -> (Child, Log, JoinHandle<()>) {
    let mut words = place.enter.iter().map(String::as_str).chain([env!("CARGO_BIN_EXE_paxbank"), "node"]);
    let mut command = Command::new(words.next().unwrap());
    command.args(words);
    match level {
        // This is the default level of a node.
        "info" => command.env_remove("RUST_LOG"),
        level => command.env("RUST_LOG", level),
    };
    let mut child = command
        .args(arguments)
        .args(["--log-format", "json"])
        // Servers have several HTTP threads by default, and a small test machine would have one.
        .env("PAXBANK_HTTP_THREADS", "3")
        .envs(place.environment.iter().map(|(name, value)| (name, value)))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let log = Log::default();
    let (stderr, into) = (child.stderr.take().unwrap(), log.clone());
    let reader = tokio::spawn(async move {
        let mut lines = BufReader::new(stderr).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            into.push(&line);
        }
    });
    (child, log, reader)
}

/// Runs a node that must end by itself. Returns its exit status and its output on stderr.
pub async fn fails_to_start(arguments: &[String]) -> (Option<i32>, String) {
    fails_to_start_with(arguments, "info").await
}

/// Like [`fails_to_start`], with another log filter.
pub async fn fails_to_start_with(arguments: &[String], level: &str) -> (Option<i32>, String) {
    let (mut child, log, reader) = spawn(arguments, level, &Place::default());
    let status = timeout(PATIENCE, child.wait()).await.expect("it ends in bounded time").unwrap();
    reader.await.unwrap();
    (status.code(), log.text())
}
