//! A PostgreSQL server of a test's own. It listens only on a socket in its directory.

use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

/// The user `nobody`. The server refuses to run as root.
const NOBODY: u32 = 65_534;

pub struct Postgres {
    directory: TempDir,
    user: Option<u32>,
    server: Option<Child>,
}

/// Returns the path of a program of the server. Debian does not have them in `PATH`.
fn program(name: &str) -> PathBuf {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let paths = versions.map(|version| version.path().join("bin")).filter(|bin| bin.join("initdb").exists());
    paths.max().unwrap_or_default().join(name)
}

impl Postgres {
    /// Creates a database, and starts its server. Queries fail until that is ready.
    pub fn new() -> Self {
        // Another user may be unable to reach TMPDIR.
        let directory = tempfile::tempdir_in("/tmp").unwrap();
        let user = (directory.path().metadata().unwrap().uid() == 0).then_some(NOBODY);
        chown(directory.path(), user, user).unwrap();
        let mut postgres = Self { directory, user, server: None };
        let settings = ["--no-sync", "--auth=trust", "--username=shop", "--locale=C", "--encoding=UTF8"];
        let created = postgres.command("initdb").args(settings).output().expect("tests/all.sh installs PostgreSQL");
        assert!(created.status.success(), "{created:?}");
        postgres.start();
        postgres
    }

    fn command(&self, name: &str) -> Command {
        let mut command = Command::new(program(name));
        command.current_dir(self.directory.path()).args(["-D", "data"]).env_remove("PGPORT");
        if let Some(user) = self.user {
            command.uid(user).gid(user);
        }
        command
    }

    pub fn start(&mut self) {
        let mut command = self.command("postgres");
        command.args(["-h", "", "-k"]).arg(self.directory.path()).stderr(Stdio::null());
        self.server = Some(command.spawn().unwrap());
    }

    /// Ends all processes of the server without a checkpoint. The next start recovers as after a crash.
    pub fn crash(&mut self) {
        if let Some(mut server) = self.server.take() {
            Command::new("sh").args(["-c", &format!("kill -QUIT {}", server.id())]).status().unwrap();
            server.wait().unwrap();
        }
    }

    /// Returns the variables with which `psql` finds this server.
    pub fn environment(&self) -> [(&'static str, &str); 5] {
        let host = self.directory.path().to_str().unwrap();
        [
            ("PGHOST", host),
            ("PGPORT", "5432"),
            ("PGUSER", "shop"),
            ("PGDATABASE", "postgres"),
            ("PGCLIENTENCODING", "UTF8"),
        ]
    }

    /// Returns the rows of a query, or its error.
    pub async fn query(&self, sql: &str) -> Result<String, String> {
        let mut psql = tokio::process::Command::new("psql");
        let output = psql.args(["-XAtc", sql]).envs(self.environment()).output().await.unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.crash();
    }
}
