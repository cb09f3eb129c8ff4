//! The Redis server of a benchmark.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cli::CommandFailure;
use crate::platform::sockets::connect_local;

/// Pause between two attempts to connect while the server starts.
const POLL: Duration = Duration::from_millis(2);

/// A `redis-server` that was started by this process, with the settings that nodes require.
pub(super) struct Redis {
    pub(super) process: Child,
    pub(super) socket: PathBuf,
}

impl Redis {
    pub(super) async fn start(directory: &Path) -> Result<Self, CommandFailure> {
        let socket = directory.join("redis.sock");
        let settings = [
            ["--port", "0"],
            ["--save", ""],
            ["--appendonly", "yes"],
            ["--appendfsync", "always"],
            ["--no-appendfsync-on-rewrite", "no"],
            ["--maxmemory-policy", "noeviction"],
        ];
        let mut command = Command::new("redis-server");
        command.args(settings.as_flattened()).arg("--dir").arg(directory).arg("--unixsocket").arg(&socket);
        let process = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let process = process.map_err(|error| {
            CommandFailure::usage(format!(
                "redis-server cannot be started: {error}; install it (Debian: apt install redis-server)"
            ))
        })?;
        let redis = Self { process, socket };
        let until = Instant::now() + Duration::from_secs(10);
        while connect_local(&redis.socket).await.is_err() {
            if Instant::now() > until {
                return Err(CommandFailure::usage("redis-server does not listen; is its directory writable?"));
            }
            sleep(POLL).await;
        }
        Ok(redis)
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
