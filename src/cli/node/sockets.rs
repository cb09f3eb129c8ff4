//! The sockets at which a node listens.

use std::cell::RefCell;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::rc::Rc;

use tokio::net::TcpListener;
use tracing::warn;

use super::flags::NodeFlags;
use crate::cli::CommandFailure;
use crate::node::port::listen_at;
use crate::platform::sockets::WILDCARD_TAKES_ALL_ADDRESSES;
use crate::wire::connect::look_up;

/// Number of attempts to find a port that is free at all addresses of a name.
const PORTS_TRIED_MAX: usize = 16;

/// The sockets for clients. They stay open while the node restarts within its process, so that a new client waits for
/// the node instead of being refused. Clones share the sockets.
#[derive(Clone, Default)]
pub(super) struct ClientSockets(Rc<RefCell<Vec<std::net::TcpListener>>>);

impl ClientSockets {
    /// Uses a socket that is already open, and does not block.
    pub(super) fn of(socket: std::net::TcpListener) -> Self {
        Self(Rc::new(RefCell::new(vec![socket])))
    }

    /// Returns listeners for one run of the node. The first call opens the sockets.
    pub(super) async fn listen(&self, at: &str) -> Result<Vec<TcpListener>, CommandFailure> {
        let failed = |error| CommandFailure::usage(format!("--client-listen {at}: cannot listen there: {error}"));
        if self.0.borrow().is_empty() {
            let opened = listen(at, "--client-listen").await?.into_iter().map(TcpListener::into_std);
            self.0.replace(opened.collect::<io::Result<_>>().map_err(failed)?);
        }
        self.0
            .borrow()
            .iter()
            .map(|socket| socket.try_clone().and_then(TcpListener::from_std).map_err(failed))
            .collect()
    }

    /// Lets the sockets close together with the listeners of the current run.
    pub(super) fn release(&self) {
        self.0.take();
    }
}

/// Like [`open_listeners`], with an error that names the flag of the address.
pub(in crate::cli) async fn listen(at: &str, flag: &str) -> Result<Vec<TcpListener>, CommandFailure> {
    open_listeners(at).await.map_err(|message| CommandFailure::usage(format!("{flag} {message}")))
}

/// Listens at all addresses of `at` that belong to this machine, with the same port. Returns at least one listener.
///
/// `localhost` usually means 127.0.0.1 and ::1, and programs connect to either.
pub(in crate::cli) async fn open_listeners(at: &str) -> Result<Vec<TcpListener>, String> {
    let cannot = |error: io::Error| {
        let hint = match error.kind() {
            ErrorKind::AddrInUse => "Check whether another process uses it, such as this node.",
            ErrorKind::PermissionDenied => "Ports below 1024 need privileges, so choose a higher one.",
            _ => "It must be an address of this machine.",
        };
        format!("{at}: cannot listen there: {error}. {hint}")
    };

    let addresses = look_up(at).await.map_err(cannot)?;
    let is_given = addresses.iter().all(|address| address.port() != 0);
    let mut tried = 1;
    loop {
        match listen_at_all(&addresses).await {
            Err(error) if error.kind() == ErrorKind::AddrInUse && !is_given && tried < PORTS_TRIED_MAX => tried += 1,
            listening => return listening.map_err(cannot),
        }
    }
}

async fn listen_at_all(addresses: &[SocketAddr]) -> io::Result<Vec<TcpListener>> {
    let mut listeners: Vec<TcpListener> = Vec::new();
    let mut not_here = io::Error::from(ErrorKind::AddrNotAvailable);
    for address in addresses {
        let mut at = *address;
        if let Some(first) = listeners.first() {
            at.set_port(first.local_addr()?.port());
        }
        match listen_at(at) {
            Ok(listener) => listeners.push(listener),
            // If another program has one of several addresses, clients and peers could reach that program instead.
            Err(error) if matches!(error.kind(), ErrorKind::AddrInUse | ErrorKind::PermissionDenied) => {
                let kind = error.kind();
                let error = if addresses.len() > 1 { format!("{at}: {error}") } else { error.to_string() };
                return Err(io::Error::new(kind, error));
            }
            // The name may have an IPv6 address, and this machine may not use IPv6.
            Err(error) => not_here = error,
        }
    }
    if listeners.is_empty() { Err(not_here) } else { Ok(listeners) }
}

/// Checks that one process can listen at all these addresses, each of which comes with its flag. Looks up no names.
pub(super) fn check_apart(listens: &[(&str, &str)]) -> Result<(), CommandFailure> {
    for (index, (flag, at)) in listens.iter().enumerate() {
        if let Some((other, there)) = listens[..index].iter().find(|(_, there)| are_overlapping(at, there)) {
            let what = if at == there { format!("are both {at}") } else { format!("overlap: {there} and {at}") };
            return Err(CommandFailure::usage(format!("{other} and {flag} {what}. Each needs its own address")));
        }
    }
    Ok(())
}

fn are_overlapping(one: &str, other: &str) -> bool {
    let parse = |at: &str| at.replace("localhost:", "127.0.0.1:").parse::<SocketAddr>();
    let (Ok(a), Ok(b)) = (parse(one), parse(other)) else { return one == other && !one.ends_with(":0") };
    let has_all = WILDCARD_TAKES_ALL_ADDRESSES && (a.ip().is_unspecified() || b.ip().is_unspecified());
    let is_same_host = a.ip() == b.ip() || (has_all && a.is_ipv4() == b.is_ipv4());
    a.port() == b.port() && a.port() != 0 && is_same_host
}

impl NodeFlags {
    /// Checks that a node would accept peers and clients at the configured addresses, without listening there.
    pub(in crate::cli) fn check_open_access(&self) -> Result<(), CommandFailure> {
        if self.access.is_some() || self.accept_open_access {
            return Ok(());
        }
        for (flag, at) in [("--peer-listen", self.peer_listen()), ("--client-listen", self.client_listen.as_str())] {
            // A name may resolve only on the node's own machine.
            if at.to_socket_addrs().is_ok_and(|mut all| all.any(|address| !address.ip().is_loopback())) {
                return Err(open_access_error(flag, at));
            }
        }
        Ok(())
    }

    /// Rejects the sockets of a node without TLS that other machines can reach, or warns if open access is accepted.
    pub(super) fn check_plain_listeners(&self, flag: &str, listeners: &[TcpListener]) -> Result<(), CommandFailure> {
        for listener in listeners {
            let at = local_address(listener)?;
            if at.ip().is_loopback() {
                continue;
            }
            if !self.accept_open_access {
                return Err(open_access_error(flag, at));
            }
            warn!(
                %at,
                "anyone who can reach this port has full access, because connections are neither encrypted nor \
                 authenticated; see paxbank certs for --identity and --access"
            );
        }
        Ok(())
    }
}

fn open_access_error(flag: &str, at: impl Display) -> CommandFailure {
    CommandFailure::usage(format!(
        "{flag} {at} would give anyone on the network full access. Listen on 127.0.0.1, or pass --identity and \
         --access (see paxbank certs). If only trusted programs can reach this address, pass --accept-open-access."
    ))
}

pub(in crate::cli) fn local_address(listener: &TcpListener) -> Result<SocketAddr, CommandFailure> {
    listener.local_addr().map_err(|error| CommandFailure::usage(format!("a listening socket has no address: {error}")))
}

/// These tests need Linux, because 127.0.0.2 is not a local address on other systems.
#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use super::*;

    fn at(address: &str) -> SocketAddr {
        address.parse().unwrap()
    }

    /// An address that is reserved for documentation, and belongs to no machine.
    const ELSEWHERE: &str = "192.0.2.1:0";

    #[tokio::test]
    async fn all_local_addresses_of_a_name_get_the_same_port() {
        let addresses = [at(ELSEWHERE), at("127.0.0.1:0"), at("127.0.0.2:0")];
        let listeners = listen_at_all(&addresses).await.unwrap();
        let found: Vec<_> = listeners.iter().map(|listener| listener.local_addr().unwrap()).collect();
        assert_eq!(found.iter().map(SocketAddr::ip).collect::<Vec<_>>(), [addresses[1].ip(), addresses[2].ip()]);
        assert_eq!(found[0].port(), found[1].port());
        let failed = listen_at_all(&addresses[..1]).await.unwrap_err();
        assert_eq!(failed.kind(), ErrorKind::AddrNotAvailable);
    }

    #[tokio::test]
    async fn the_error_names_the_address_that_another_program_uses() {
        let other = TcpListener::bind("127.0.0.2:0").await.unwrap().into_std().unwrap();
        let taken = other.local_addr().unwrap();
        let error = listen_at_all(&[SocketAddr::new(at(ELSEWHERE).ip(), taken.port()), taken]).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::AddrInUse);
        assert!(error.to_string().starts_with(&taken.to_string()), "{error}");
    }
}
