//! A connection of the HTTP server, with or without TLS.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};

use actix_rt::net::ActixStream;
use actix_service::Service;
use actix_tls::accept::rustls_0_23::AcceptorService;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Sleep, sleep};

use super::roll_call::{Attendance, CalledSocket, Reading};
use crate::http::QUIET_MAX;
use crate::http::requests::half_closed::SocketWatch;

/// A connection on its way to the thread that serves it.
pub(super) struct NewConnection {
    pub(super) socket: std::net::TcpStream,
    pub(super) attendance: Arc<Attendance>,
    pub(super) slot: OwnedSemaphorePermit,
}

impl NewConnection {
    /// Serves the connection until it is closed. Its errors concern only its client.
    pub(super) async fn serve(
        self,
        tls: Option<&AcceptorService>,
        http: &impl Service<(HttpConnection, Option<SocketAddr>)>,
    ) {
        let Self { socket, attendance, slot: _slot } = self;
        let Ok(socket) = TcpStream::from_std(socket) else { return };
        // Ignore a failure, because it only makes responses slower.
        drop(socket.set_nodelay(true));
        let client = socket.peer_addr().ok();

        let reading = Rc::<Reading>::default();
        let socket = CalledSocket::new(socket, reading.clone());
        let served = async {
            // Handshakes do not wait for the acceptor to be ready. Silent clients would then keep others unread, and so
            // delay all roll calls.
            let stream: Box<dyn ActixStream> = match tls {
                Some(tls) => {
                    let Ok(secured) = tls.call(socket).await else { return };
                    Box::new(secured)
                }
                None => Box::new(socket),
            };
            let watch = SocketWatch::new(attendance.socket());
            let connection =
                HttpConnection { stream, watch: watch.clone(), reading: reading.clone(), write_timeout: None };
            if http.call((connection, client)).await.is_ok() {
                // All responses are complete, and a reset would discard their last bytes.
                watch.set_reset_on_close(false);
            }
        };
        attendance.answer_calls(&reading, served).await;
    }
}

/// A connection whose input ends in the same way with and without TLS. HTTP notices a truncated request by itself.
pub(super) struct HttpConnection {
    stream: Box<dyn ActixStream>,
    pub(super) watch: SocketWatch,
    reading: Rc<Reading>,
    /// Runs while output waits for the client to read. The HTTP library has no time limit for that.
    write_timeout: Option<Pin<Box<Sleep>>>,
}

impl HttpConnection {
    /// Passes on the result of an output operation. Fails if output has been blocked for [`QUIET_MAX`].
    fn limit_wait<T>(&mut self, cx: &mut Context<'_>, result: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if result.is_ready() {
            self.write_timeout = None;
            return result;
        }
        let timeout = self.write_timeout.get_or_insert_with(|| Box::pin(sleep(QUIET_MAX)));
        timeout.as_mut().poll(cx).map(|()| Err(ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for HttpConnection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.stream).poll_read(cx, buffer) {
            Poll::Ready(Err(error)) if error.kind() == ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            read => read,
        }
    }
}

impl AsyncWrite for HttpConnection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        // An interim response only asks for the body of its request.
        if !bytes.starts_with(b"HTTP/1.1 100 ") {
            self.reading.note_response();
        }
        let result = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.limit_wait(cx, result)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.stream).poll_flush(cx);
        self.limit_wait(cx, result)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.limit_wait(cx, result)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_write_fails_when_the_client_has_read_nothing_for_too_long() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let stream = Box::new(listener.accept().await.unwrap().0);
        let mut connection =
            HttpConnection { stream, watch: SocketWatch::default(), reading: Rc::default(), write_timeout: None };
        let began = Instant::now();
        let error = connection.write_all(&vec![0; 64 << 20]).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
        assert!(began.elapsed() >= QUIET_MAX);
    }
}
