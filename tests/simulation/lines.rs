//! Links between distant sites, with the behaviour of TCP: messages arrive complete and in order, but late.
//!
//! A site is the location of a node. A line is a link in one direction.

use std::collections::BTreeMap;
use std::time::Duration;

use paxos_banking::entropy::Entropy;
use paxos_banking::wire::frame::frame_of;
use serde::Serialize;
use tokio::time::Instant;

use crate::network::Direction;

/// A link in one direction between two sites.
#[derive(Clone, Copy, Debug)]
pub struct Line {
    /// Latency of the link.
    pub delay: Duration,
    /// Percentage of packets that are lost and sent again.
    pub lost_percent: u64,
    /// Bandwidth of the link.
    pub bytes_per_second: u64,
}

/// Payload of one packet.
pub const PACKET_BYTES: usize = 1_400;

/// Minimum time before TCP sends a packet again.
const RETRANSMIT_DELAY: Duration = Duration::from_millis(200);

/// Arrival times of a message.
pub struct ArrivalTimes {
    /// Arrival of the first bytes.
    pub first: Instant,
    /// Arrival of the last byte if no packet were lost. Until then, bytes arrive continuously.
    pub flows_until: Instant,
    /// Arrival of the complete message. This is later than `flows_until` if packets of this message or of an earlier
    /// one were lost.
    pub last: Instant,
}

/// All links, and the messages on them.
#[derive(Default)]
pub struct Lines {
    lines: BTreeMap<Direction, Line>,
    /// For each link, the times at which the last byte of all messages so far leaves the sender and reaches the
    /// receiver.
    busy: BTreeMap<Direction, (Instant, Instant)>,
}

impl Lines {
    pub fn new(lines: BTreeMap<Direction, Line>) -> Self {
        Self { lines, busy: BTreeMap::new() }
    }

    /// Returns the arrival times of a message that is sent now, or `None` if there is no link.
    pub fn carry(&mut self, way: Direction, message: &impl Serialize, entropy: &mut Entropy) -> Option<ArrivalTimes> {
        let bytes = self.lines.contains_key(&way).then(|| frame_of(message).len())?;
        self.carry_bytes(way, bytes, entropy)
    }

    pub fn carry_bytes(&mut self, way: Direction, bytes: usize, entropy: &mut Entropy) -> Option<ArrivalTimes> {
        let line = self.lines.get(&way)?;
        let now = Instant::now();
        let (leaves, before) = self.busy.get(&way).copied().unwrap_or((now, now));
        let begins = leaves.max(now);
        let takes = Duration::from_micros(bytes as u64 * 1_000_000 / line.bytes_per_second);
        let (first, flows_until) = (begins + line.delay, begins + takes + line.delay);
        let mut last = flows_until;
        let mut to_send = bytes.div_ceil(PACKET_BYTES);
        // Packets that are sent again may be lost again.
        while let lost @ 1.. = (0..to_send).filter(|_| entropy.below(100) < line.lost_percent).count() {
            last += 2 * line.delay + RETRANSMIT_DELAY;
            to_send = lost;
        }
        let last = last.max(before);
        self.busy.insert(way, (begins + takes, last));
        Some(ArrivalTimes { first, flows_until, last })
    }
}
