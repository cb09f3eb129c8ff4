//! A proxy in front of a port. It can close connections, hold data back, or interrupt a message.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use paxos_banking::wire::frame::{FrameLimits, read_frame};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{oneshot, watch};

/// The behaviour of a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// Forwards all data.
    Open,
    /// Holds all data, like a network that has lost a route. Neither side gets an error.
    Frozen,
    /// Closes all connections, and each new one at once.
    Cut,
    /// Holds the data of the connecting side, and forwards the answers.
    HeldThere,
    /// Holds the answers, and forwards the data of the connecting side.
    HeldBack,
    /// Forwards each frame after this delay.
    Slow(Duration),
}

impl Way {
    /// Returns true if data in this direction is held. `is_outbound` means from the connecting side.
    fn holds(self, is_outbound: bool) -> bool {
        match self {
            Self::Frozen => true,
            Self::HeldThere => is_outbound,
            Self::HeldBack => !is_outbound,
            Self::Open | Self::Cut | Self::Slow(_) => false,
        }
    }
}

/// The first bytes of TLS, and of commands and replies of Redis. The proxy recognizes no messages on such connections.
const WITHOUT_FRAMES: [u8; 4] = [0x16, b'*', b'+', b'-'];

/// A message to interrupt. Half of its frame is forwarded, and then nothing more in this direction.
struct Trap {
    message: &'static str,
    sprung: oneshot::Sender<()>,
}

struct State {
    target: Mutex<String>,
    way: watch::Sender<Way>,
    trap: Mutex<Option<Trap>>,
    /// The number of forwarded frames of each kind, and the size of the longest one in bytes.
    passed: Mutex<BTreeMap<String, (usize, usize)>>,
}

/// A proxy with a fixed address. Its target can change.
#[derive(Clone)]
pub struct Proxy {
    address: SocketAddr,
    state: Arc<State>,
}

impl Proxy {
    pub async fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let state = Arc::new(State {
            target: Mutex::default(),
            way: watch::Sender::new(Way::Open),
            trap: Mutex::default(),
            passed: Mutex::default(),
        });
        let accepting = state.clone();
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                tokio::spawn(serve_connection(near, accepting.clone()));
            }
        });
        Self { address, state }
    }

    pub fn address(&self) -> String {
        self.address.to_string()
    }

    pub fn set_target(&self, target: &str) {
        *self.state.target.lock().unwrap() = target.to_owned();
    }

    pub fn set(&self, way: Way) {
        self.state.way.send_replace(way);
    }

    /// Returns the number of forwarded messages of this kind between nodes, and the size of the longest one in bytes.
    pub fn passed(&self, message: &str) -> (usize, usize) {
        self.state.passed.lock().unwrap().get(message).copied().unwrap_or_default()
    }

    /// Interrupts the next message of this kind, in either direction. The receiver is notified when this happens.
    pub fn catch(&self, message: &'static str) -> oneshot::Receiver<()> {
        let (sprung, caught) = oneshot::channel();
        *self.state.trap.lock().unwrap() = Some(Trap { message, sprung });
        caught
    }

    /// Cancels [`Self::catch`].
    pub fn release(&self) {
        self.state.trap.lock().unwrap().take();
    }
}

async fn serve_connection(near: TcpStream, state: Arc<State>) {
    let mut way = state.way.subscribe();
    let target = state.target.lock().unwrap().clone();
    if matches!(*way.borrow(), Way::Cut | Way::Frozen) || target.is_empty() {
        return;
    }
    let Ok(far) = TcpStream::connect(&target).await else { return };
    drop((near.set_nodelay(true), far.set_nodelay(true)));
    let ((near_from, near_to), (far_from, far_to)) = (near.into_split(), far.into_split());
    tokio::select! {
        () = pump(near_from, far_to, &state, true) => {}
        () = pump(far_from, near_to, &state, false) => {}
        _ = way.wait_for(|way| *way == Way::Cut) => {}
    }
}

async fn pump(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, state: &State, is_outbound: bool) {
    let hour = Duration::from_secs(3_600);
    let limits = FrameLimits { bytes_max: 64 << 20, idle: hour, finish: hour };
    let mut way = state.way.subscribe();
    let mut first = [0];
    if from.peek(&mut first).await.is_err() {
        return;
    }
    if WITHOUT_FRAMES.contains(&first[0]) {
        let mut bytes = vec![0; 1 << 16];
        while let Ok(count @ 1..) = from.read(&mut bytes).await {
            let passes = way.wait_for(|way| !way.holds(is_outbound)).await.is_ok();
            if !passes || to.write_all(&bytes[..count]).await.is_err() {
                return;
            }
        }
        return;
    }
    while let Ok(frame) = read_frame(&mut from, &limits).await {
        let Ok(now) = way.wait_for(|way| !way.holds(is_outbound)).await.map(|way| *way) else { return };
        if let Way::Slow(delay) = now {
            tokio::time::sleep(delay).await;
        }
        let mut bytes = u32::try_from(frame.len()).unwrap().to_be_bytes().to_vec();
        bytes.extend(&frame);
        if let Some(trap) = take_trap(&frame, state) {
            drop(to.write_all(&bytes[..bytes.len() / 2]).await);
            let _ = trap.sprung.send(());
            return std::future::pending().await;
        }
        if to.write_all(&bytes).await.is_err() {
            return;
        }
        if let Some(name) = name(&frame) {
            let mut passed = state.passed.lock().unwrap();
            let (count, longest) = passed.entry(name).or_default();
            (*count, *longest) = (*count + 1, frame.len().max(*longest));
        }
    }
}

/// Returns the name of a message between nodes. Its frame is a map with one pair, whose key is the name.
fn name(frame: &[u8]) -> Option<String> {
    let [0x81, header, rest @ ..] = frame else { return None };
    let length = usize::from(header.checked_sub(0xa0)?);
    let name = rest.get(..length)?;
    String::from_utf8(name.to_vec()).ok()
}

fn take_trap(frame: &[u8], state: &State) -> Option<Trap> {
    let mut trap = state.trap.lock().unwrap();
    let wanted = trap.as_ref()?.message;
    if name(frame).is_some_and(|name| name == wanted) { trap.take() } else { None }
}
