//! The rules for listeners, and Unix sockets.

use std::io;
pub(crate) use std::os::unix::net::UnixDatagram as LocalDatagram;
use std::path::Path;

use nix::errno::Errno;
pub(crate) use tokio::net::UnixStream as LocalStream;

/// True if a listener sets `SO_REUSEADDR`, so that a restarted node gets its port at once.
pub(crate) const REUSE_ADDRESS: bool = true;

/// True if a listener at an address such as 0.0.0.0 excludes all others on its port.
pub(crate) const WILDCARD_TAKES_ALL_ADDRESSES: bool = cfg!(target_os = "linux");

/// Returns true for the errors of a new connection that Linux reports from `accept`, as accept(2) lists them.
pub(crate) fn is_pending_network_error(error: &io::Error) -> bool {
    match error.raw_os_error().map(Errno::from_raw) {
        Some(Errno::ENETDOWN | Errno::ENETUNREACH | Errno::EHOSTDOWN | Errno::EHOSTUNREACH) => true,
        Some(Errno::EPROTO | Errno::ENOPROTOOPT | Errno::EOPNOTSUPP) => true,
        #[cfg(target_os = "linux")]
        Some(Errno::ENONET) => true,
        _ => false,
    }
}

/// Returns true unless the listener's backlog is known to be empty. This needs no free file.
#[cfg(feature = "http")]
pub(crate) fn has_waiting_connection(listener: &tokio::net::TcpListener) -> bool {
    use std::os::fd::AsFd as _;

    use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

    poll(&mut [PollFd::new(listener.as_fd(), PollFlags::POLLIN)], PollTimeout::ZERO) != Ok(0)
}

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
