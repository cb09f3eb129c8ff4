//! A Redis server for one test. It has its own directory, port and socket, and is killed when it is dropped.
//!
//! It uses this project's `redis.conf` unless a test sets another configuration. It is independent of any Redis that
//! already runs on the machine.
#![allow(clippy::disallowed_methods, reason = "a real server starts in real time")]

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::ports::free_port;
use super::skip::skip;

const START_MAX: Duration = Duration::from_secs(20);
/// A configuration file in the server's directory, which replaces the project's.
const OWN_CONFIGURATION: &str = "own.conf";

pub struct RedisServer {
    program: String,
    directory: tempfile::TempDir,
    port: u16,
    /// True if the server only accepts TLS connections on its port.
    tls: bool,
    /// Options on the command line, which override the configuration.
    overrides: Vec<String>,
    /// Additional environment variables.
    environment: Vec<(String, String)>,
    process: Mutex<Option<Process>>,
}

/// The server, and a watchdog that kills it if the test program ends without dropping it. The watchdog waits for the
/// end of its input, which the test program holds open.
struct Process {
    server: Child,
    watchdog: Child,
}

impl RedisServer {
    /// Starts an empty server.
    pub fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts an empty server with additional options, such as `["--appendonly", "no"]`.
    pub fn start_with(overrides: &[&str]) -> Self {
        Self::start_as(false, overrides, &[])
    }

    /// Starts an empty server with additional environment variables.
    pub fn start_in(environment: &[(String, String)]) -> Self {
        Self::start_as(false, &[], environment)
    }

    /// Starts an empty server with TLS. `settings` contain its certificate.
    pub fn start_tls(settings: &[String]) -> Self {
        Self::start_as(true, &settings.iter().map(String::as_str).collect::<Vec<_>>(), &[])
    }

    /// Starts an empty Redis 7.2 or Valkey with this text as its configuration file, which the server may rewrite.
    ///
    /// Returns `None`, and reports that the test is skipped, if `NEWER_REDIS` does not name such a program.
    pub fn start_newer(configuration: &str) -> Option<Self> {
        let Some(program) = std::env::var("NEWER_REDIS").ok().filter(|program| !program.is_empty()) else {
            skip("it needs Redis 7.2 or Valkey; run: export NEWER_REDIS=$(tests/scripts/newer-redis)");
            return None;
        };
        Some(Self::start_program((&program, Some(configuration)), false, &[], &[]))
    }

    fn start_as(tls: bool, overrides: &[&str], environment: &[(String, String)]) -> Self {
        Self::start_program(("redis-server", None), tls, overrides, environment)
    }

    fn start_program(
        (program, configuration): (&str, Option<&str>),
        tls: bool,
        overrides: &[&str],
        environment: &[(String, String)],
    ) -> Self {
        // Another program may take the port before the server listens on it.
        for _ in 0..5 {
            let port = free_port();
            let overrides = overrides.iter().map(|text| (*text).to_owned()).collect();
            let directory = tempfile::tempdir().unwrap();
            if let Some(text) = configuration {
                std::fs::write(directory.path().join(OWN_CONFIGURATION), text).unwrap();
            }
            let (program, environment) = (program.to_owned(), environment.to_vec());
            let server = Self { program, directory, port, tls, overrides, environment, process: Mutex::new(None) };
            if server.starts() {
                return server;
            }
        }
        panic!("{program} does not start; is it installed?");
    }

    /// Returns the address `redis://127.0.0.1:PORT/0`.
    pub fn address_tcp(&self) -> String {
        format!("redis://127.0.0.1:{}/0", self.port)
    }

    /// Returns the address `rediss://127.0.0.1:PORT/0`.
    pub fn address_tls(&self) -> String {
        format!("rediss://127.0.0.1:{}/0", self.port)
    }

    /// Returns the address `unix:SOCKET`.
    pub fn address_unix(&self) -> String {
        format!("unix:{}", self.socket())
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn socket(&self) -> String {
        self.directory.path().join("redis.sock").to_str().unwrap().to_owned()
    }

    /// Kills the server, like a power failure that leaves the disk intact.
    pub fn kill(&self) {
        if let Some(Process { mut server, mut watchdog }) = self.process().take() {
            watchdog.kill().unwrap();
            watchdog.wait().unwrap();
            server.kill().unwrap();
            server.wait().unwrap();
        }
    }

    /// Restarts the server on its files.
    ///
    /// If the server was killed while it rewrote its log, it may refuse the first start, in which it truncates an
    /// incomplete write of an earlier kill. Then it needs a second start.
    pub fn restart(&self) {
        let refusal = "the truncated file is not the last file";
        let has_truncated = || self.log().rsplit("Redis is starting").next().is_some_and(|last| last.contains(refusal));
        assert!(self.starts() || has_truncated() && self.starts(), "redis-server does not start again: {}", self.log());
    }

    /// Starts the server on its files. Returns false if it refuses to start.
    pub fn starts(&self) -> bool {
        let own = self.path().join(OWN_CONFIGURATION);
        let project = concat!(env!("CARGO_MANIFEST_DIR"), "/redis.conf");
        self.starts_with(&[if own.exists() { own.to_str().unwrap() } else { project }])
    }

    /// Like [`Self::starts`], with another configuration file, or with none.
    pub fn starts_with(&self, configuration: &[&str]) -> bool {
        let port = self.port.to_string();
        let ports: &[&str] = if self.tls { &["--port", "0", "--tls-port", &port] } else { &["--port", &port] };
        let mut command = Command::new(&self.program);
        command
            .args(configuration)
            .args(ports)
            .args(["--unixsocket", &self.socket(), "--dir"])
            .arg(self.directory.path())
            .args(["--logfile", "redis.log"])
            .args(&self.overrides);
        self.run_server(command)
    }

    /// Replaces the running server by `command`. Returns true once it responds, and false if it ends or times out.
    fn run_server(&self, mut command: Command) -> bool {
        self.kill();
        let server = command
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .expect("redis-server is installed: tests/all.sh sees to it");
        let watchdog = Command::new("sh")
            .args(["-c", &format!("read _; kill -9 {}", server.id())])
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        *self.process() = Some(Process { server, watchdog });
        let began = Instant::now();
        while began.elapsed() < START_MAX {
            if self.is_responding() {
                return true;
            }
            if self.has_ended() {
                return false;
            }
            std::thread::yield_now();
        }
        false
    }

    /// Executes the commands that a message lists as numbered steps, unchanged and in this project's directory.
    pub fn follow(&self, message: &str) {
        let mut rest = message;
        for number in 1.. {
            let Some((_, step)) = rest.split_once(&format!("({number}) `")) else {
                assert!(number > 1, "no steps in: {message}");
                break;
            };
            let (command, after) = step.split_once('`').unwrap();
            rest = after;
            let mut shell = Command::new("sh");
            shell.current_dir(env!("CARGO_MANIFEST_DIR"));
            if command.starts_with("redis-server ") {
                assert!(self.ends(), "it is started a second time by: {message}");
                assert!(self.run_server({
                    shell.args(["-c", &format!("exec {command}")]);
                    shell
                }));
            } else {
                let output = shell.args(["-c", command]).output().unwrap();
                let printed = String::from_utf8_lossy(&output.stdout).into_owned();
                assert!(output.status.success() && !printed.contains("ERR"), "{command}: {output:?}");
            }
        }
    }

    /// Ends the server with SIGTERM, so that it can write a snapshot.
    pub fn terminate(&self) {
        self.signal("-TERM");
        assert!(self.ends());
    }

    /// Returns true if the server has ended.
    pub fn has_ended(&self) -> bool {
        self.process().as_mut().unwrap().server.try_wait().unwrap().is_some()
    }

    /// Waits until the server has ended. Returns false if that takes longer than the timeout of a start.
    pub fn ends(&self) -> bool {
        let began = Instant::now();
        while began.elapsed() < START_MAX && !self.has_ended() {
            std::thread::yield_now();
        }
        self.has_ended()
    }

    /// Returns the directory of the server's files.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the directory of the append-only log.
    pub fn log_directory(&self) -> PathBuf {
        self.directory.path().join("appendonlydir")
    }

    fn is_responding(&self) -> bool {
        let connection = redis::Client::open(redis::ConnectionAddr::Unix(self.socket().into()))
            .and_then(|client| client.get_connection_with_timeout(START_MAX));
        connection.is_ok_and(|mut connection| match redis::cmd("PING").query::<String>(&mut connection) {
            Ok(_) => true,
            // A server that asks for a password is running, too.
            Err(error) => error.code() == Some("NOAUTH"),
        })
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("redis.log")).unwrap_or_default()
    }

    /// Pauses the server. Its connections stay open.
    pub fn stop(&self) {
        self.signal("-STOP");
    }

    /// Continues the server after [`Self::stop`].
    pub fn cont(&self) {
        self.signal("-CONT");
    }

    /// Locks the process, even after a panic of a test that held the lock. Otherwise, the server would not be killed.
    fn process(&self) -> MutexGuard<'_, Option<Process>> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn signal(&self, signal: &str) {
        let pid = self.process().as_ref().unwrap().server.id().to_string();
        assert!(Command::new("sh").args(["-c", &format!("kill {signal} {pid}")]).status().unwrap().success());
    }

    /// Runs `redis-cli` and returns its output.
    pub fn cli(&self, arguments: &[&str]) -> String {
        let output = Command::new("redis-cli").args(["-s", &self.socket()]).args(arguments).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).trim_end().to_owned()
    }

    /// Like [`Self::cli`], with a password.
    pub fn cli_as(&self, password: &str, arguments: &[&str]) -> String {
        self.cli(&[&["--no-auth-warning", "-a", password], arguments].concat())
    }

    /// Opens a connection, for values that are not text.
    pub fn connection(&self) -> redis::Connection {
        redis::Client::open(redis::ConnectionAddr::Unix(self.socket().into())).unwrap().get_connection().unwrap()
    }

    /// Begins a rewrite of the log. Redis refuses that until the rewrite that follows the opening of a store has ended.
    pub fn begin_rewrite(&self) {
        loop {
            let reply = self.cli(&["BGREWRITEAOF"]);
            if reply.contains("started") {
                return;
            }
            assert!(reply.contains("already in progress") || reply.contains("scheduled"), "{reply}");
        }
    }

    /// Deletes all data.
    pub fn flush_all(&self) {
        assert_eq!(self.cli(&["FLUSHALL"]), "OK");
    }
}

impl Drop for RedisServer {
    fn drop(&mut self) {
        self.kill();
    }
}
