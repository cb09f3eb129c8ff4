//! Starts and stops the HTTP server of `--http-listen`, which serves JSON and metrics.
//!
//! The module `served` exists twice. Without the feature `http`, its types have no values, and the flag is an error.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use super::flags::NodeFlags;
use crate::cli::CommandFailure;
use crate::node::server::Server;
use crate::types::NodeId;
use crate::wire::access::Access;

#[cfg(feature = "http")]
mod served {
    use std::net::ToSocketAddrs as _;
    use std::path::Path;
    use std::sync::{Arc, PoisonError};

    use tracing::info;

    use super::{Access, BTreeMap, CommandFailure, NodeFlags, NodeId, PathBuf, Server, SocketAddr};
    use crate::cli::node::sockets::{listen, local_address};
    use crate::http::{DemoFront, Front, Http, default_threads};
    use crate::node::demo::{Backend, Demo};

    /// Sockets for HTTP, and the number of threads that will serve their connections.
    pub(in crate::cli) struct Sockets {
        listeners: Vec<std::net::TcpListener>,
        threads: usize,
    }

    /// Returns the error for an address that other machines reach, in a bank without access control.
    fn exposed(at: &str) -> CommandFailure {
        CommandFailure::usage(format!(
            "--http-listen {at} would give anyone on the network full access. Use a local address such as \
             127.0.0.1:8080, or pass --identity and --access (see paxbank certs)."
        ))
    }

    impl NodeFlags {
        /// Checks that a node would serve HTTP at the configured address, without listening there.
        pub(in crate::cli) fn check_http(&self) -> Result<(), CommandFailure> {
            if self.access.is_some() {
                return Ok(());
            }
            let Some(at) = &self.http_listen else { return Ok(()) };
            let is_local = at.to_socket_addrs().is_ok_and(|mut all| all.all(|address| address.ip().is_loopback()));
            is_local.ok_or_else(|| exposed(at))
        }

        /// Listens at the configured address, if there is one.
        pub(in crate::cli::node) async fn http_sockets(
            &self,
            access: Option<&Access>,
        ) -> Result<Option<Sockets>, CommandFailure> {
            let Some(at) = &self.http_listen else { return Ok(None) };
            let mut sockets = Vec::new();
            for listener in listen(at, "--http-listen").await? {
                if access.is_none() && !local_address(&listener)?.ip().is_loopback() {
                    return Err(exposed(at));
                }
                sockets.push(listener.into_std().map_err(|error| CommandFailure::usage(error.to_string()))?);
            }
            Ok(Some(Sockets {
                listeners: sockets,
                threads: self.http_threads.map_or_else(default_threads, usize::from),
            }))
        }
    }

    /// Serves HTTP for each site of a demo, at free ports of the loopback interface.
    pub(in crate::cli) async fn serve_demo(
        demo: &Demo,
        directory: &Path,
    ) -> Result<BTreeMap<NodeId, Served>, CommandFailure> {
        let mut ports = BTreeMap::new();
        let mut sites = Vec::new();
        for backend in demo.backends() {
            let mut sockets = Vec::new();
            for listener in listen("127.0.0.1:0", "HTTP").await? {
                ports.insert(backend.site, local_address(&listener)?.port());
                sockets.push(listener.into_std().map_err(|error| CommandFailure::usage(error.to_string()))?);
            }
            sites.push((backend, Sockets { listeners: sockets, threads: 1 }));
        }

        let mut servers = BTreeMap::new();
        for (Backend { site, clients_at, monitored }, sockets) in sites {
            let now = move || monitored.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let monitor = Arc::new(move || now().expect("a demo begins with all its nodes"));
            let disks = vec![directory.to_owned()];
            let demo = Some(DemoFront { orders: demo.orders(), ports: ports.clone() });
            servers.insert(site, sockets.start_server(Front { clients_at, access: None, monitor, disks, demo })?);
        }
        Ok(servers)
    }

    impl Sockets {
        /// Serves HTTP for a node.
        pub(in crate::cli) fn serve(
            self,
            server: &Server,
            access: Option<Access>,
            disks: Vec<PathBuf>,
        ) -> Result<Served, CommandFailure> {
            let scheme = if access.is_some() { "https" } else { "http" };
            let clients_at = vec![server.client_address()];
            let monitor = server.monitor();
            let monitor = Arc::new(move || monitor.clone());
            let http = self.start_server(Front { clients_at, access, monitor, disks, demo: None })?;
            info!(node = %server.node().id(), "HTTP is served at {scheme}://{}", http.address());
            Ok(http)
        }

        /// Starts the HTTP server.
        fn start_server(self, front: Front) -> Result<Served, CommandFailure> {
            let failed = |error| CommandFailure::usage(format!("HTTP is not served: {error}"));
            Http::start(self.listeners, self.threads, front).map(Served).map_err(failed)
        }
    }

    /// A running HTTP server.
    pub(in crate::cli) struct Served(Http);

    impl Served {
        pub(in crate::cli) fn address(&self) -> SocketAddr {
            self.0.address()
        }

        pub(in crate::cli) async fn stop(self, in_order: bool) {
            self.0.stop(in_order).await;
        }
    }
}

/// Replacements for a program without HTTP.
#[cfg(not(feature = "http"))]
mod served {
    use std::path::Path;

    use super::{Access, BTreeMap, CommandFailure, NodeFlags, NodeId, PathBuf, Server, SocketAddr};

    use crate::node::demo::Demo;

    pub(in crate::cli) enum Sockets {}

    pub(in crate::cli) enum Served {}

    impl NodeFlags {
        #[expect(clippy::unused_async, reason = "as with HTTP")]
        pub(in crate::cli::node) async fn http_sockets(
            &self,
            _: Option<&Access>,
        ) -> Result<Option<Sockets>, CommandFailure> {
            self.check_http().map(|()| None)
        }

        pub(in crate::cli) fn check_http(&self) -> Result<(), CommandFailure> {
            match self.http_listen {
                Some(_) => Err(CommandFailure::usage(
                    "--http-listen needs a build with HTTP support: \
                     cargo install --locked --path . --features http",
                )),
                None => Ok(()),
            }
        }
    }

    pub(in crate::cli) async fn serve_demo(_: &Demo, _: &Path) -> Result<BTreeMap<NodeId, Served>, CommandFailure> {
        Ok(BTreeMap::new())
    }

    impl Sockets {
        pub(in crate::cli) fn serve(
            self,
            _: &Server,
            _: Option<Access>,
            _: Vec<PathBuf>,
        ) -> Result<Served, CommandFailure> {
            match self {}
        }
    }

    impl Served {
        pub(in crate::cli) fn address(&self) -> SocketAddr {
            match *self {}
        }

        pub(in crate::cli) async fn stop(self, _: bool) {
            match self {}
        }
    }
}

pub(in crate::cli) use served::{Served, serve_demo};
