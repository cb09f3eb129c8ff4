//! Clients that have closed their sending side of a connection.
//!
//! Such a client may wait for its response, as `nc -N` does, or it may be gone: TCP shows the same for both. So the
//! server answers it, but limits the number of such requests that wait, because others need their slots.

use std::sync::Arc;
use std::time::Duration;

use actix_web::HttpRequest;
use actix_web::http::StatusCode;
use mio::net::TcpStream;
use socket2::SockRef;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::answer::Problem;
use crate::wire::client::FailureCode;

/// Maximum number of requests that keep waiting after their clients have closed their side.
pub(super) const HALF_CLOSED_MAX: usize = 32;

/// Interval between two checks of a connection whose request waits.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A second handle of a connection's socket, because the HTTP library does not report the end of the input.
#[derive(Clone, Default)]
pub(in crate::http) struct SocketWatch(Option<Arc<TcpStream>>);

impl SocketWatch {
    pub(in crate::http) fn new(socket: Arc<TcpStream>) -> Self {
        Self(Some(socket))
    }

    pub(in crate::http) fn of(request: &HttpRequest) -> Self {
        request.conn_data().cloned().unwrap_or_default()
    }

    /// Chooses whether closing the socket resets the connection. That also applies if the process is killed.
    pub(in crate::http) fn set_reset_on_close(&self, resets: bool) {
        if let Some(socket) = &self.0 {
            // This fails only if the connection has ended already.
            drop(SockRef::from(&**socket).set_linger(resets.then_some(Duration::ZERO)));
        }
    }

    /// Returns when the client has closed its side.
    pub(in crate::http) async fn closed(self) {
        loop {
            sleep(CHECK_INTERVAL).await;
            if self.0.as_ref().is_some_and(|socket| matches!(socket.peek(&mut [0]), Ok(0))) {
                return;
            }
        }
    }

    /// Returns an error when the client has closed its side, unless the request gets one of the `places` to wait.
    pub(super) async fn crowded_out(self, places: &Semaphore) -> Problem {
        self.closed().await;
        if let Ok(_place) = places.try_acquire() {
            std::future::pending::<()>().await;
        }
        let message = "the request may still be executed; send it again, and keep the connection open for the response";
        Problem::new(StatusCode::GATEWAY_TIMEOUT, FailureCode::TimedOut, message)
    }
}
