//! The rules for listening addresses, and Unix sockets.

use std::io;
pub(crate) use std::os::unix::net::UnixDatagram as LocalDatagram;
use std::path::Path;

pub(crate) use tokio::net::UnixStream as LocalStream;

/// True if a listener sets `SO_REUSEADDR`, so that a restarted node gets its port at once.
pub(crate) const REUSE_ADDRESS: bool = true;

/// True if a listener at an address such as 0.0.0.0 excludes all others on its port.
pub(crate) const WILDCARD_TAKES_ALL_ADDRESSES: bool = cfg!(target_os = "linux");

pub(crate) async fn connect_local(path: &Path) -> io::Result<LocalStream> {
    LocalStream::connect(path).await
}

/// Connects to a path, or on Linux to an abstract name after an `@`. Sending never blocks.
pub(crate) fn connect_datagram(path: &str) -> io::Result<LocalDatagram> {
    let socket = LocalDatagram::unbound()?;
    socket.set_nonblocking(true)?;

    #[cfg(target_os = "linux")]
    if let Some(name) = path.strip_prefix('@') {
        use std::os::linux::net::SocketAddrExt as _;
        socket.connect_addr(&std::os::unix::net::SocketAddr::from_abstract_name(name)?)?;
        return Ok(socket);
    }
    socket.connect(path)?;
    Ok(socket)
}
