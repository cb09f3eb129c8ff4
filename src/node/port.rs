//! Ports that stay reserved while their node is stopped.
//!
//! The system could give a closed port to another program. Then the node could not start again, and its peers and
//! clients would reach that program. A second socket that never listens prevents this. The node can still listen on the
//! port, because both sockets set `SO_REUSEADDR`.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::{TcpListener, TcpSocket};

use crate::platform::sockets::REUSE_ADDRESS;

/// Number of connections that may wait to be accepted. Any further caller would lose a second.
const BACKLOG: u32 = 2_048;

/// A port that is reserved until this value is dropped.
pub(crate) struct Port {
    address: SocketAddr,
    /// `None` on systems that do not allow two sockets on one port.
    _reservation: Option<TcpSocket>,
}

impl Port {
    /// Reserves a free port on the loopback interface.
    pub(crate) fn reserve() -> io::Result<Self> {
        Self::of(&bind((Ipv4Addr::LOCALHOST, 0).into())?)
    }

    fn of(socket: &TcpSocket) -> io::Result<Self> {
        let address = socket.local_addr()?;
        Ok(Self { address, _reservation: bind(address).ok() })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }
}

/// Listens at an address. If its port is 0, the system chooses one, which stays reserved until the process ends.
pub(crate) fn listen_at(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = bind(address)?;
    if address.port() == 0 {
        std::mem::forget(Port::of(&socket)?);
    }
    socket.listen(BACKLOG)
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(REUSE_ADDRESS)?;
    socket.bind(address)?;
    Ok(socket)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::io::ErrorKind;

    use super::*;

    fn is_reserved(address: SocketAddr) -> bool {
        TcpSocket::new_v4().unwrap().bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
    }

    #[tokio::test]
    async fn only_its_node_can_use_a_reserved_port_even_after_restarts() {
        let port = Port::reserve().unwrap();
        assert!(is_reserved(port.address()));
        for _ in 0..2 {
            let _node = listen_at(port.address()).unwrap();
            std::net::TcpStream::connect(port.address()).unwrap();
            assert_eq!(listen_at(port.address()).unwrap_err().kind(), ErrorKind::AddrInUse);
        }
        let others: Vec<_> = (0..500).map(|_| std::net::TcpListener::bind("127.0.0.1:0").unwrap()).collect();
        assert!(others.iter().all(|other| other.local_addr().unwrap() != port.address()));
    }

    #[tokio::test]
    async fn a_port_that_the_system_has_chosen_stays_reserved_for_the_next_start() {
        let chosen = listen_at("127.0.0.1:0".parse().unwrap()).unwrap().local_addr().unwrap();
        assert!(is_reserved(chosen));
        assert_eq!(listen_at(chosen).unwrap().local_addr().unwrap(), chosen);
    }
}
