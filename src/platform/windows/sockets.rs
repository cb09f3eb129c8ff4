//! The rules for listeners. Connecting to a Unix socket always fails, so its types are only placeholders.

use std::io::{self, ErrorKind};
pub(crate) use std::net::UdpSocket as LocalDatagram;
use std::path::Path;

pub(crate) use tokio::net::TcpStream as LocalStream;

/// The option would let two nodes listen on one port, and a restart does not need it.
pub(crate) const REUSE_ADDRESS: bool = false;

pub(crate) const WILDCARD_TAKES_ALL_ADDRESSES: bool = false;

/// Windows reports a failed connection only as a reset.
pub(crate) fn is_pending_network_error(_error: &io::Error) -> bool {
    false
}

/// The backlog cannot be polled here. Windows has no limit of files, which would make `accept` fail for an empty one.
#[cfg(feature = "http")]
pub(crate) fn has_waiting_connection(_listener: &tokio::net::TcpListener) -> bool {
    true
}

pub(crate) async fn connect_local(_path: &Path) -> io::Result<LocalStream> {
    Err(ErrorKind::Unsupported.into())
}

pub(crate) fn connect_datagram(_path: &str) -> io::Result<LocalDatagram> {
    Err(ErrorKind::Unsupported.into())
}
