//! Accepts the connections of the HTTP server, with or without TLS.
//!
//! This takes the place of actix-web's `HttpServer`, which drops a TLS connection whose client has closed its sending
//! side without `close_notify`. Such a client's payment would be made, and not answered.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use actix_http::HttpService;
use actix_rt::net::ActixStream;
use actix_service::boxed::{self, BoxServiceFactory};
use actix_service::{IntoServiceFactory as _, ServiceFactory, ServiceFactoryExt as _, fn_service, map_config};
use actix_tls::accept::rustls_0_23::{Acceptor, TlsStream};
use actix_web::App;
use actix_web::body::MessageBody;
use actix_web::dev::{AppConfig, Server, ServiceRequest, ServiceResponse};
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Sleep, sleep};

use super::requests::half_closed::SocketWatch;
use super::requests::unread_body::KeptBody;
use super::{HEAD_WITHIN, QUIET_MAX, SHUTDOWN_TIMEOUT_S, connections};
use crate::platform::process::files_max;

/// Time limit for a client to take the last bytes of a connection that the server closes.
const CLOSED_WITHIN: Duration = Duration::from_secs(1);

/// Returns a server for the application that `app` creates. It speaks HTTPS if it has `tls`.
pub(super) fn serve<Routes, Body>(
    listeners: Vec<TcpListener>,
    mut tls: Option<ServerConfig>,
    app: impl Fn() -> App<Routes> + Clone + Send + 'static,
) -> io::Result<Server>
where
    Routes: ServiceFactory<
            ServiceRequest,
            Config = (),
            Response = ServiceResponse<Body>,
            Error = actix_web::Error,
            InitError = (),
        > + 'static,
    Body: MessageBody + 'static,
{
    if let Some(tls) = &mut tls {
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    }

    // A single thread is enough, because it only reads and writes JSON.
    let mut server = Server::build()
        .workers(1)
        .max_concurrent_connections(connections(files_max()))
        .shutdown_timeout(SHUTDOWN_TIMEOUT_S)
        .disable_signals();

    for listener in listeners {
        let app = app.clone();
        let tls = tls.clone();
        let stopping = server.graceful_shutdown_signal();
        server = server.listen("http", listener, move || {
            let stopping = stopping.clone();
            let routes = app().into_factory().map_err(|error| error.error_response());
            let http = HttpService::build()
                .client_request_timeout(HEAD_WITHIN)
                .client_disconnect_timeout(CLOSED_WITHIN)
                .keep_alive(QUIET_MAX)
                .h1_allow_half_closed(true)
                .graceful_shutdown_signal(move || {
                    let stopping = stopping.clone();
                    async move { stopping.notified().await }
                })
                .on_connect_ext(|connection: &HttpConnection, data| {
                    data.insert(connection.watch.clone());
                    data.insert(KeptBody::default());
                })
                .h1(map_config(routes, |()| AppConfig::default()));
            acceptor(tls.clone()).and_then(http.map_err(drop))
        })?;
    }
    Ok(server.run())
}

/// A connection, and the address of its client.
type Accepted = (HttpConnection, Option<SocketAddr>);

fn acceptor(tls: Option<ServerConfig>) -> BoxServiceFactory<(), TcpStream, Accepted, (), ()> {
    match tls {
        Some(tls) => {
            let secured = |stream: TlsStream<TcpStream>| HttpConnection::accept(stream, |stream| stream.get_ref().0);
            boxed::factory(Acceptor::new(tls).map(secured).map_err(drop))
        }
        None => boxed::factory(fn_service(async |stream| Ok(HttpConnection::accept(stream, |stream| stream)))),
    }
}

/// A connection whose input ends in the same way with and without TLS. HTTP notices a truncated request by itself.
struct HttpConnection {
    stream: Box<dyn ActixStream>,
    watch: SocketWatch,
    /// Runs while output waits for the client to read. The HTTP library has no time limit for that.
    write_timeout: Option<Pin<Box<Sleep>>>,
}

impl HttpConnection {
    fn accept<Stream: ActixStream + 'static>(stream: Stream, socket_of: fn(&Stream) -> &TcpStream) -> Accepted {
        let socket = socket_of(&stream);
        // Without this option, responses are only slower.
        drop(socket.set_nodelay(true));
        let client = socket.peer_addr().ok();
        let watch = SocketWatch::new(socket);
        (Self { stream: Box::new(stream), watch, write_timeout: None }, client)
    }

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
        let (mut connection, _) = HttpConnection::accept(listener.accept().await.unwrap().0, |stream| stream);
        let began = Instant::now();
        let error = connection.write_all(&vec![0; 64 << 20]).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
        assert!(began.elapsed() >= QUIET_MAX);
    }
}
