//! Reports the node's state to systemd, if it runs as a service with `Type=notify`. Does nothing if the environment has
//! no `NOTIFY_SOCKET`.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use tokio::time::{Instant, interval_at};
use tracing::debug;

use crate::node::server::Server;
use crate::platform::sockets::{LocalDatagram, connect_datagram};

/// Pause between two reports, unless systemd's watchdog needs more.
const NOTIFY_INTERVAL: Duration = Duration::from_secs(10);

/// The connection to systemd.
pub(super) struct Supervisor {
    to: Option<LocalDatagram>,
    interval: Duration,
}

impl Supervisor {
    pub(super) fn of_environment() -> Self {
        let path = std::env::var("NOTIFY_SOCKET").ok().filter(|path| !path.is_empty());
        let to = path.and_then(|path| match connect_datagram(&path) {
            Ok(socket) => Some(socket),
            Err(error) => {
                debug!(%error, "nobody listens at NOTIFY_SOCKET");
                None
            }
        });
        // Report twice in the time after which systemd kills a silent process.
        let watchdog = std::env::var("WATCHDOG_USEC").ok().and_then(|text| text.parse().ok());
        let half = watchdog.map(|micros: u64| Duration::from_micros(micros / 2)).filter(|half| !half.is_zero());
        Self { to, interval: half.map_or(NOTIFY_INTERVAL, |half| half.min(NOTIFY_INTERVAL)) }
    }

    fn notify(&self, what: &str) {
        if let Some(to) = &self.to {
            // An error does not affect the node.
            drop(to.send(what.as_bytes()));
        }
    }

    /// Reports that the node is ready, and then regularly that it is alive, as long as its roles respond. A slow disk
    /// does not matter.
    pub(super) async fn watch(&self, server: &Server) -> ! {
        if self.to.is_none() {
            std::future::pending::<!>().await;
        }
        // A baby (a node with a new store) may have to wait for other nodes for hours. This is not a failed start.
        self.notify("READY=1");
        let mut ticks = interval_at(Instant::now(), self.interval);
        loop {
            ticks.tick().await;
            if let Ok(status) = server.status().await {
                self.notify(&format!("WATCHDOG=1\nSTATUS={} at height {}", status.state.name(), status.height));
            }
        }
    }

    /// Reports that the process is alive while the node restarts in it. This can take long, because the node closes and
    /// opens its store, and no other part of it can report meanwhile.
    pub(super) fn starting_again(self) -> KeepAlive {
        self.keep_alive("starting again, because the bank has changed")
    }

    /// Reports that the start is over, although a new shop still waits for a voter. That may take days, and
    /// `systemctl start` would not return meanwhile.
    pub(super) fn waiting_for_voters(self) -> KeepAlive {
        self.notify("READY=1");
        self.keep_alive("waiting for a voter to send the genesis")
    }

    fn keep_alive(self, status: &'static str) -> KeepAlive {
        let (over, is_over) = mpsc::channel();
        let notify = move || {
            loop {
                self.notify(&format!("WATCHDOG=1\nSTATUS={status}"));
                if is_over.recv_timeout(self.interval) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            }
        };
        if let Err(error) = std::thread::Builder::new().name("supervisor".to_owned()).spawn(notify) {
            debug!(%error, "cannot start the watchdog thread");
        }
        KeepAlive(over)
    }

    pub(super) fn stopping(&self) {
        self.notify("STOPPING=1");
    }
}

/// Signs of life, which are sent until this value is dropped.
pub(super) struct KeepAlive(#[expect(dead_code, reason = "only dropping it matters")] mpsc::Sender<!>);
