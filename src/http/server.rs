//! The threads of the HTTP server. One accepts connections, and deals them in turn to the others, which serve them.
//!
//! This takes the place of actix-web's `HttpServer`, for two reasons. That server drops a TLS connection whose client has
//! closed its sending side without `close_notify`, so the client's payment would be made, and not answered. It also hides
//! the connections that wait for a busy thread, which a [roll call](roll_call) must see.

mod acceptor;
mod closing;
mod connection;
pub(super) mod roll_call;

use std::io;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::time::Duration;

use actix_http::HttpService;
use actix_service::{IntoServiceFactory as _, ServiceFactory, ServiceFactoryExt as _, apply_fn_factory, map_config};
use actix_tls::accept::rustls_0_23::Acceptor as TlsAcceptor;
use actix_web::App;
use actix_web::body::MessageBody;
use actix_web::dev::{AppConfig, ServiceRequest, ServiceResponse};
use rustls::ServerConfig;
use tokio::sync::{mpsc, oneshot, watch};

use self::acceptor::Acceptor;
use self::connection::{HttpConnection, NewConnection};
use self::roll_call::{CallRequests, CalledSocket, Roster};
use super::requests::unread_body::KeptBody;
use super::{HEAD_WITHIN, QUIET_MAX};

/// Time limit for a client to take the last bytes of a connection that the server closes.
const CLOSED_WITHIN: Duration = Duration::from_secs(1);

/// Returns the number of serving threads for this machine.
pub(crate) fn default_threads() -> usize {
    threads_for(std::thread::available_parallelism().map_or(1, NonZeroUsize::get))
}

/// Leaves two cores to the node and its store. With more than four threads, the node's thread is the limit.
fn threads_for(cores: usize) -> usize {
    cores.saturating_sub(2).clamp(1, 4)
}

/// A running server. Dropping it closes all connections.
pub(super) struct Server {
    stop: oneshot::Sender<bool>,
    /// Resolves once the server has stopped, and its listeners are closed.
    stopped: oneshot::Receiver<()>,
}

impl Server {
    /// Starts `threads` threads, which each serve an application that `app` creates. They speak HTTPS if there is `tls`.
    pub(super) fn start<Routes, Body>(
        listeners: Vec<std::net::TcpListener>,
        mut tls: Option<ServerConfig>,
        threads: usize,
        call_requests: CallRequests,
        app: impl FnOnce() -> App<Routes> + Clone + Send + 'static,
    ) -> io::Result<Self>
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

        let stopping = watch::Sender::new(false);
        let mut queues = Vec::new();
        for number in 0..threads {
            let (queue, dealt) = mpsc::unbounded_channel();
            let app = app.clone();
            let tls = tls.clone();
            let stopping = stopping.subscribe();
            spawn_thread(format!("http-{number}"), move || serve(app, tls, dealt, stopping))?;
            queues.push(queue);
        }

        let roster = Roster::new()?;
        let (stop, stop_requested) = oneshot::channel();
        let (is_running, stopped) = oneshot::channel();
        spawn_thread("http-accept".to_owned(), move || async move {
            Acceptor::new(listeners, queues, roster, call_requests).run(stop_requested, stopping).await;
            drop(is_running);
        })?;
        Ok(Self { stop, stopped })
    }

    /// Stops the server. If `is_graceful` is set, running requests have some time to finish.
    pub(super) async fn stop(self, is_graceful: bool) {
        let _ = self.stop.send(is_graceful);
        let _ = self.stopped.await;
    }
}

/// Runs `work` on a new thread with an event loop of its own.
fn spawn_thread<F: Future<Output = ()> + 'static>(
    name: String,
    work: impl FnOnce() -> F + Send + 'static,
) -> io::Result<()> {
    std::thread::Builder::new().name(name).spawn(move || actix_rt::System::new().block_on(work())).map(drop)
}

/// Serves the connections that are dealt to this thread, until the [`Acceptor`] ends.
async fn serve<Routes, Body>(
    app: impl FnOnce() -> App<Routes>,
    tls: Option<ServerConfig>,
    mut dealt: mpsc::UnboundedReceiver<NewConnection>,
    stopping: watch::Receiver<bool>,
) where
    Routes: ServiceFactory<
            ServiceRequest,
            Config = (),
            Response = ServiceResponse<Body>,
            Error = actix_web::Error,
            InitError = (),
        > + 'static,
    Body: MessageBody + 'static,
{
    let routes = app().into_factory().map_err(|error| error.error_response());
    let routes = apply_fn_factory(routes, closing::respond);
    let http = HttpService::build()
        .client_request_timeout(HEAD_WITHIN)
        .client_disconnect_timeout(CLOSED_WITHIN)
        .keep_alive(QUIET_MAX)
        .h1_allow_half_closed(true)
        .graceful_shutdown_signal(move || {
            let mut stopping = stopping.clone();
            async move { drop(stopping.wait_for(|is_stopping| *is_stopping).await) }
        })
        .on_connect_ext(|connection: &HttpConnection, data| {
            data.insert(connection.watch.clone());
            data.insert(KeptBody::default());
        })
        .h1(map_config(routes, |()| AppConfig::default()));
    let http = Rc::new(http.new_service(()).await.expect("creating the routes cannot fail"));

    let tls = match tls.map(TlsAcceptor::new) {
        Some(tls) => {
            let service = ServiceFactory::<CalledSocket>::new_service(&tls, ()).await;
            Some(Rc::new(service.expect("creating a TLS acceptor cannot fail")))
        }
        None => None,
    };

    while let Some(connection) = dealt.recv().await {
        let http = http.clone();
        let tls = tls.clone();
        actix_rt::spawn(async move { connection.serve(tls.as_deref(), &*http).await });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_one_thread_up_to_three_cores_and_four_from_six() {
        assert_eq!([1, 2, 3, 4, 5].map(threads_for), [1, 1, 1, 2, 3]);
        assert!((6..=64).all(|cores| threads_for(cores) == 4));
    }
}
