//! Accepts connections, also while the system lacks resources, and limits the log lines about strangers.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

/// Pause after the system could not accept a connection, because it lacks a resource.
const ACCEPT_AGAIN: Duration = Duration::from_secs(1);

/// Accepts the next connection. Log lines say `whose` connections these are: of clients or of peers.
pub(crate) async fn accept(listener: &TcpListener, whose: &str, lines: &mut LogLimiter) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(error) if concerns_one(&error) => debug!(%error, "the connection of a {whose} is gone already"),
            Err(error) => {
                if let Some(unsaid) = lines.admit() {
                    warn!(%error, unsaid, "the connection of a {whose} cannot be accepted; the others go on");
                }
                sleep(ACCEPT_AGAIN).await;
            }
        }
    }
}

/// Returns true if the error is about a single connection that has ended already, as Linux reports it.
fn concerns_one(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::ConnectionAborted
            | ErrorKind::ConnectionRefused
            | ErrorKind::ConnectionReset
            | ErrorKind::HostUnreachable
            | ErrorKind::NetworkDown
            | ErrorKind::NetworkUnreachable
            | ErrorKind::TimedOut
    )
}

/// Log lines that may follow each other without a pause.
const BURST: u32 = 20;

/// Time after which another line is allowed.
const LINE_EACH: Duration = Duration::from_secs(10);

/// Number of lines that were left out; `None` if there are none, so that the log does not mention them.
pub(super) type Unsaid = Option<u64>;

/// Limits the log lines about events that strangers can cause at any rate.
#[derive(Debug, Default)]
pub(crate) struct LogLimiter {
    /// Lines of the burst that are used, as of `counted`.
    used: u32,
    counted: Option<Instant>,
    unsaid: u64,
}

impl LogLimiter {
    /// Returns the number of lines that were left out since the last one, or `None` if no line may be written now.
    pub(super) fn admit(&mut self) -> Option<Unsaid> {
        let now = Instant::now();
        let counted = *self.counted.get_or_insert(now);
        let earned = u32::try_from(now.duration_since(counted).as_secs() / LINE_EACH.as_secs()).unwrap_or(u32::MAX);
        if earned > 0 {
            self.used = self.used.saturating_sub(earned);
            self.counted = Some(now);
        }
        if self.used >= BURST {
            self.unsaid += 1;
            return None;
        }
        self.used += 1;
        let unsaid = std::mem::take(&mut self.unsaid);
        Some((unsaid > 0).then_some(unsaid))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn lines_come_in_a_burst_and_then_one_by_one_with_how_many_were_left_out() {
        let mut lines = LogLimiter::default();
        let said: Vec<_> = (0..1_000).filter_map(|_| lines.admit()).collect();
        assert_eq!(said, [None; BURST as usize]);
        tokio::time::advance(LINE_EACH).await;
        assert_eq!((lines.admit(), lines.admit()), (Some(Some(980)), None));
        tokio::time::advance(LINE_EACH * 1_000).await;
        assert_eq!(
            (0..1_000).filter_map(|_| lines.admit()).count(),
            BURST as usize,
            "no more than a burst is saved up"
        );
    }

    #[test]
    fn a_shortage_is_waited_out_and_a_connection_that_is_gone_is_not() {
        // EMFILE, and Linux's error for a connection that was reset before it was accepted.
        assert!(!concerns_one(&io::Error::from_raw_os_error(24)));
        assert!(concerns_one(&ErrorKind::ConnectionAborted.into()));
    }
}
