//! Client connections from the till's site to other sites. They share the delay, the bandwidth and the outages of the
//! links between the nodes. In other campaigns, clients reach every node at once.

use std::io::ErrorKind;
use std::time::Duration;

use actix::Addr;
use futures_util::future::join;
use paxos_banking::node::simulated::SimulatedListener;
use paxos_banking::types::NodeId;
use paxos_banking::wire::simulated::SimulatedMachine;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::advances::now_ms;
use crate::lines::PACKET_BYTES;
use crate::network::{CarryBytes, Direction, SimNetwork};
use crate::world::World;

/// The size of each half of the handshakes of TCP and TLS.
const HANDSHAKE_PACKET_BYTES: usize = 500;

/// Returns a machine at `site`. The port of a node is its position.
pub fn machine(world: &World, site: NodeId) -> SimulatedMachine {
    let nodes = world.nodes();
    let accesses = world.accesses();
    let network = world.network.clone();

    let connect = move |address: std::net::SocketAddr| {
        let node = nodes[usize::from(address.port())];
        let Some(processes) = accesses.get(&node) else { return Err(ErrorKind::ConnectionRefused.into()) };
        let far_end = SimulatedListener::connect(processes[0].listener.as_ref().unwrap());
        if node == site {
            return Ok(far_end);
        }

        let (client, near_end) = duplex(1 << 16);
        tokio::spawn(relay(network.clone(), (site, node), near_end, far_end));
        Ok(client)
    };
    SimulatedMachine { wall_clock_ms: now_ms, connect: Box::new(connect) }
}

/// Carries a connection, whose first call can leave after three round trips: TCP, TLS and the greeting.
///
/// A real client has the round trip of TCP behind it when it starts the time limit for the greeting. A simulated one
/// connects at once, so that round trip comes after the greeting here.
async fn relay(network: Addr<SimNetwork>, there: Direction, near_end: DuplexStream, far_end: DuplexStream) {
    let back = (there.1, there.0);
    round_trips(&network, there, 1).await;

    let (from_client, to_client) = split(near_end);
    let (from_node, to_node) = split(far_end);
    // The greeting's own round trip passes during the first of these two.
    let calls = pump(&network, there, from_client, to_node, 2);
    join(calls, pump(&network, back, from_node, to_client, 0)).await;
}

async fn round_trips(network: &Addr<SimNetwork>, there: Direction, count: usize) {
    for way in [there, (there.1, there.0)].repeat(count) {
        sleep_until(send_packet(network, way, HANDSHAKE_PACKET_BYTES).await).await;
    }
}

/// Copies one direction of a connection, until either end closes it. Pauses for some round trips after the first packet.
async fn pump(
    network: &Addr<SimNetwork>,
    way: Direction,
    mut from: ReadHalf<DuplexStream>,
    mut to: WriteHalf<DuplexStream>,
    mut paused_round_trips: usize,
) {
    let (sender, mut in_flight) = mpsc::unbounded_channel();
    let send = async move {
        let mut packet = [0; PACKET_BYTES];
        while let Ok(len @ 1..) = from.read(&mut packet).await {
            drop(sender.send((send_packet(network, way, len).await, packet[..len].to_vec())));
            round_trips(network, way, std::mem::take(&mut paused_round_trips)).await;
        }
    };

    let receive = async move {
        while let Some((arrival, packet)) = in_flight.recv().await {
            sleep_until(arrival).await;
            drop(to.write_all(&packet).await);
        }
        drop(to.shutdown().await);
    };
    join(send, receive).await;
}

/// Sends a packet until the link takes it, and returns the time of its arrival. Neither end notices an outage.
async fn send_packet(network: &Addr<SimNetwork>, way: Direction, bytes: usize) -> Instant {
    loop {
        match network.send(CarryBytes(way, bytes)).await {
            Ok(Some(arrival)) => return arrival,
            Ok(None) | Err(_) => sleep(Duration::from_secs(1)).await,
        }
    }
}
