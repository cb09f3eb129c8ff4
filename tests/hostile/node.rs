//! A bank with one node in its own process, and measurements of its resources.

use std::path::PathBuf;
use std::sync::Once;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::common::process::NodeProcess;

/// Two accounts of the node with high balances.
pub const ACCOUNTS: [&str; 2] = ["x@A", "y@A"];

/// Returns the number of hostile connections.
pub fn hostile_count() -> usize {
    let given = std::env::var("HOSTILE_CLIENTS").ok().map(|count| count.parse().unwrap());
    let wanted = given.unwrap_or(2_000);
    let files = usize::try_from(raise_file_limit()).unwrap_or(usize::MAX);
    // Up to four tests run at once.
    assert!(
        given.is_none() || files > wanted + 1_000,
        "{wanted} strangers need more than {files} files; see ulimit -n"
    );
    wanted.min(files / 5)
}

/// Raises this process's limit of open files as far as possible, and returns it.
fn raise_file_limit() -> u64 {
    static RAISED: Once = Once::new();
    RAISED.call_once(|| {
        let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
        setrlimit(Resource::RLIMIT_NOFILE, hard, hard).unwrap();
    });
    getrlimit(Resource::RLIMIT_NOFILE).unwrap().0
}

pub struct Node {
    pub process: NodeProcess,
    _directory: TempDir,
}

impl Node {
    pub async fn start(level: &str) -> Self {
        Self::start_with(level, &[]).await
    }

    pub async fn start_with(level: &str, more_arguments: &[&str]) -> Self {
        raise_file_limit();
        let directory = tempfile::tempdir().unwrap();
        let genesis = directory.path().join("genesis.toml");
        let [x, y] = ACCOUNTS;
        std::fs::write(&genesis, format!("nodes = [\"A\"]\n[accounts]\n\"{x}\" = 1000000\n\"{y}\" = 1000000\n"))
            .unwrap();
        let store = format!("redb:{}", directory.path().join("A").display());
        let arguments = ["--id", "A", "--peer-listen", "127.0.0.1:0", "--client-listen", "127.0.0.1:0"];
        let mut arguments = arguments.map(str::to_owned).to_vec();
        arguments.extend(["--genesis".to_owned(), genesis.display().to_string(), "--store".to_owned(), store]);
        arguments.extend(more_arguments.iter().map(|argument| (*argument).to_owned()));
        Self { process: NodeProcess::start(&arguments, level).await, _directory: directory }
    }

    pub fn client_address(&self) -> &str {
        &self.process.client_address
    }

    pub fn peer_address(&self) -> &str {
        &self.process.peer_address
    }

    /// Returns the node's resident memory in MiB.
    pub fn memory(&self) -> u64 {
        let status = std::fs::read_to_string(self.proc("status")).unwrap();
        let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() / 1_024
    }

    /// Returns the number of the node's open files and sockets.
    pub fn files(&self) -> usize {
        std::fs::read_dir(self.proc("fd")).unwrap().count()
    }

    /// Limits the number of files that the node may open.
    pub fn limit_files(&self, files: usize) {
        let pid = self.process.pid().to_string();
        let limit = format!("--nofile={files}:{files}");
        assert!(std::process::Command::new("prlimit").args(["--pid", &pid, &limit]).status().unwrap().success());
    }

    fn proc(&self, what: &str) -> PathBuf {
        format!("/proc/{}/{what}", self.process.pid()).into()
    }
}

/// Runs an attack in a separate thread, so that it does not delay the measurements of honest clients.
pub async fn on_own_thread<T: Send + 'static, F: Future<Output = T>>(attack: impl FnOnce() -> F + Send + 'static) -> T {
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(attack())
    };
    #[allow(clippy::disallowed_methods, reason = "the nodes are processes of their own")]
    let held = tokio::task::spawn_blocking(run).await;
    held.unwrap()
}

/// Opens connections, and sends the same bytes on each.
pub async fn open_connections(address: &str, count: usize, bytes: &[u8]) -> Vec<std::net::TcpStream> {
    let mut held = Vec::new();
    for _ in 0..count {
        let Ok(mut stream) = TcpStream::connect(address).await else { continue };
        drop(stream.write_all(bytes).await);
        held.push(stream.into_std().unwrap());
    }
    held
}
