//! Connects with an address that a user has given.
//!
//! A name may have several addresses, and a resolver several servers, and the first ones may be down. So the lookup has
//! a time limit of its own, and so has each address.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};

use super::simulated::SimulatedMachine;
use super::socket::Socket;
use crate::types::NodeId;
use crate::types::text::DIALS_OUT;
pub(crate) use crate::types::text::is_dial_out;

/// Time limit for a lookup. Resolvers commonly turn to their second server after five seconds, and ask for each name
/// twice.
pub const LOOKUP_WITHIN: Duration = Duration::from_secs(15);

/// Time after which the next address is tried as well: the "Connection Attempt Delay" of RFC 8305, section 5.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Probes on an idle connection. They keep a router from forgetting it, and reveal a router that has.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(15)).with_interval(Duration::from_secs(3));

/// Returns what a site that accepts no connections from other sites has in place of its addresses (D2).
pub(crate) fn dial_out_address(site: NodeId) -> String {
    format!("{site}{DIALS_OUT}")
}

/// Returns the addresses of `address`, which is `HOST:PORT`, in the order in which to try them.
///
/// # Errors
/// The error of the resolver; [`ErrorKind::TimedOut`] after [`LOOKUP_WITHIN`].
pub async fn look_up(address: &str) -> io::Result<Vec<SocketAddr>> {
    if is_dial_out(address) {
        return Err(io::Error::new(ErrorKind::HostUnreachable, "no reachable voter is connected to this site"));
    }
    let late = || io::Error::new(ErrorKind::TimedOut, format!("its name was not resolved within {LOOKUP_WITHIN:?}"));
    let mut found: Vec<SocketAddr> = Vec::new();
    for one in timeout(LOOKUP_WITHIN, lookup_host(address)).await.map_err(|_| late())?? {
        // Some resolvers return an address once for each line of /etc/hosts.
        if !found.contains(&one) {
            found.push(one);
        }
    }
    if found.is_empty() {
        return Err(io::Error::new(ErrorKind::NotFound, "its name has no address"));
    }
    Ok(found)
}

/// Connects a client with the first of `addresses` that answers. Each may take as long as `each`.
///
/// # Errors
/// The error of the last address that failed.
pub async fn connect_any(addresses: &[SocketAddr], each: Duration) -> io::Result<Socket> {
    if let Some(stream) =
        addresses.first().and_then(|first| SimulatedMachine::with(|machine| (machine.connect)(*first)))
    {
        return stream.map(Socket::Simulated);
    }
    let stream = first_to_answer(addresses, each).await?;
    stream.set_nodelay(true)?;
    Ok(stream.into())
}

async fn first_to_answer(addresses: &[SocketAddr], each: Duration) -> io::Result<TcpStream> {
    let mut waiting = addresses.iter().copied();
    let mut attempts = FuturesUnordered::new();
    let mut last = io::Error::new(ErrorKind::NotFound, "no address is left to try");
    loop {
        let is_last = match waiting.next() {
            Some(address) => {
                attempts.push(connect_one(address, each));
                waiting.len() == 0
            }
            None if attempts.is_empty() => return Err(last),
            None => true,
        };
        tokio::select! {
            biased;
            Some(ended) = attempts.next() => match ended {
                Ok(stream) => return Ok(stream),
                Err(error) => last = error,
            },
            () = sleep(ATTEMPT_DELAY), if !is_last => {}
        }
    }
}

async fn connect_one(address: SocketAddr, within: Duration) -> io::Result<TcpStream> {
    let late = |_| Err(io::Error::new(ErrorKind::TimedOut, format!("no answer within {within:.1?}")));
    let stream = timeout(within, TcpStream::connect(address)).await.unwrap_or_else(late)?;
    // The connection also works on a system that lacks the option.
    drop(SockRef::from(&stream).set_tcp_keepalive(&KEEPALIVE));
    Ok(stream)
}

/// Looks an address up and connects with it, as [`look_up`] and [`connect_any`] do.
///
/// # Errors
/// As those of the two functions.
pub async fn connect(address: &str, each: Duration) -> io::Result<TcpStream> {
    first_to_answer(&look_up(address).await?, each).await
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    /// Returns an address that never answers: its queue of connections is full, and nobody accepts them.
    async fn dead() -> (TcpListener, Vec<TcpStream>) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let (listener, mut held) = (socket.listen(1).unwrap(), Vec::new());
        let at = listener.local_addr().unwrap();
        while let Ok(Ok(stream)) = timeout(ATTEMPT_DELAY, TcpStream::connect(at)).await {
            held.push(stream);
        }
        (listener, held)
    }

    #[tokio::test]
    async fn the_next_address_is_tried_while_the_first_does_not_answer() {
        let (dead, _held) = dead().await;
        let alive = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [dead.local_addr().unwrap(), alive.local_addr().unwrap()];
        // A client gives each address two seconds, and also two seconds in all.
        let each = Duration::from_secs(2);
        let stream = timeout(each, first_to_answer(&addresses, each)).await.unwrap().unwrap();
        assert_eq!(stream.peer_addr().unwrap(), addresses[1]);
    }

    #[tokio::test]
    async fn the_error_is_that_of_an_address_or_says_that_there_is_none() {
        let gone = "127.0.0.1:1".parse().unwrap();
        // Windows tries a closed port for two seconds.
        let each = Duration::from_secs(30);
        assert_eq!(first_to_answer(&[gone, gone], each).await.unwrap_err().kind(), ErrorKind::ConnectionRefused);
        assert_eq!(first_to_answer(&[], each).await.unwrap_err().kind(), ErrorKind::NotFound);
    }
}
