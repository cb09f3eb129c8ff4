//! Accepts connections, also while the system lacks resources, and limits the log lines that unknown callers can cause.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use actix::Message as ActixMessage;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::lasting::LastingWarning;
use crate::platform::sockets::is_pending_network_error;
use crate::wire::access::identity::Fingerprint;

/// Pause after the system could not accept a connection, because it lacks a resource.
pub(crate) const ACCEPT_RETRY_DELAY: Duration = Duration::from_secs(1);

/// A new connection of a client. If a voter has forwarded it, the second field says who the client is.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct AcceptedStream(pub(crate) TcpStream, pub(crate) ForwardedClient);

/// The origin of a forwarded connection, as the forwarding voter reports it. Both fields are `None` for a direct one.
#[derive(Clone, Copy, Default)]
pub(crate) struct ForwardedClient {
    pub(crate) address: Option<SocketAddr>,
    pub(crate) token: Option<Fingerprint>,
}

/// Accepts the next connection. Log lines say `whose` connections these are: of clients or of peers.
pub(crate) async fn accept(listener: &TcpListener, whose: &str, lines: &mut LogLimiter) -> (TcpStream, SocketAddr) {
    let mut warning = AcceptWarning::default();
    loop {
        match listener.accept().await {
            Ok(accepted) => {
                warning.clear(whose);
                return accepted;
            }
            Err(error) if is_connection_error(&error) => debug!(%error, "the connection of a {whose} is gone already"),
            Err(error) => {
                warning.raise(whose, &error, lines);
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// The log lines at the start and at the end of a period in which a listener cannot accept.
#[derive(Default)]
pub(crate) struct AcceptWarning {
    warning: LastingWarning,
    may_warn: bool,
}

impl AcceptWarning {
    pub(crate) fn raise(&mut self, whose: &str, error: &io::Error, lines: &mut LogLimiter) {
        // Callers can make the problem come and go, so the limiter counts how often it begins.
        self.may_warn = self.may_warn || lines.admit().is_some();
        if self.may_warn {
            self.warning.raise(format_args!("cannot accept a connection from a {whose}: {error}; retrying"));
        }
    }

    pub(crate) fn clear(mut self, whose: &str) {
        self.warning.clear(format_args!("a {whose} can connect again"));
    }
}

/// Returns true if the error concerns at most a single connection, so that `accept` should be repeated at once.
pub(crate) fn is_connection_error(error: &io::Error) -> bool {
    use ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted, TimedOut};

    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted | TimedOut)
        || is_pending_network_error(error)
}

/// Log lines that may follow each other without a pause.
const BURST: u32 = 20;

/// Time after which another line is allowed.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// Number of lines that were left out; `None` if there are none, so that the log does not mention them.
pub(crate) type SuppressedLines = Option<u64>;

/// Limits the log lines about events that anybody can cause at any rate. It is a token bucket: [`BURST`] lines at once,
/// and then one in each [`LINE_INTERVAL`].
#[derive(Debug, Default)]
pub(crate) struct LogLimiter {
    /// Lines of the burst that are used, as of `refilled_at`.
    used: u32,
    refilled_at: Option<Instant>,
    suppressed: u64,
}

impl LogLimiter {
    /// Returns the number of lines that were left out since the last one, or `None` if no line may be written now.
    pub(crate) fn admit(&mut self) -> Option<SuppressedLines> {
        let now = Instant::now();
        let refilled_at = *self.refilled_at.get_or_insert(now);
        let earned =
            u32::try_from(now.duration_since(refilled_at).as_secs() / LINE_INTERVAL.as_secs()).unwrap_or(u32::MAX);
        if earned > 0 {
            self.used = self.used.saturating_sub(earned);
            self.refilled_at = Some(now);
        }
        if self.used >= BURST {
            self.suppressed += 1;
            return None;
        }
        self.used += 1;
        let suppressed = std::mem::take(&mut self.suppressed);
        Some((suppressed > 0).then_some(suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn log_lines_are_limited_after_a_burst_and_suppressed_ones_are_counted() {
        let mut lines = LogLimiter::default();
        let admitted: Vec<_> = (0..1_000).filter_map(|_| lines.admit()).collect();
        assert_eq!(admitted, [None; BURST as usize]);
        tokio::time::advance(LINE_INTERVAL).await;
        assert_eq!((lines.admit(), lines.admit()), (Some(Some(980)), None));
        tokio::time::advance(LINE_INTERVAL * 1_000).await;
        assert_eq!(
            (0..1_000).filter_map(|_| lines.admit()).count(),
            BURST as usize,
            "no more than a burst is saved up"
        );
    }

    #[test]
    fn accept_pauses_for_a_lack_of_resources_but_not_for_a_closed_connection() {
        // EMFILE, and Linux's error for a connection that was reset before it was accepted.
        assert!(!is_connection_error(&io::Error::from_raw_os_error(24)));
        assert!(is_connection_error(&ErrorKind::ConnectionAborted.into()));

        #[cfg(target_os = "linux")]
        assert!(is_connection_error(&nix::errno::Errno::EPROTO.into()));
    }
}
