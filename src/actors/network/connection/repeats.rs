//! Saves the traffic of an idle link with a shop, whose connection may be paid by the byte (D8).
//!
//! Roles repeat HELLO and ROSTER_REQUEST, because messages may be lost. A connection loses nothing. So the sender leaves
//! out the repetitions, and now and then sends an *empty frame*, for which the receiver repeats the last of both.

use tokio::time::Instant;

use crate::actors::network::HELLO_BYTES_MAX;
use crate::actors::network::frames::Frame;
use crate::paxos::liaison::ShopMessage;
use crate::paxos::{Hello, Message};
use crate::types::codec::DecodeError;

/// The number of unchanged HELLOs for which one empty frame stands: half as many as the peer waits for.
const HELLOS_PER_EMPTY_FRAME: u32 = 4;

/// The number of unchanged HELLOs after which one is sent in full, because the clocks of two machines drift apart.
const UNCHANGED_MAX: u32 = 120;

/// The largest step of a clock that is no change, in milliseconds. A link learns the time once a second.
const CLOCK_STEP_MAX_MS: u64 = 2_000;

/// The form in which a frame is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sending {
    Whole,
    EmptyFrame,
    Nothing,
}

/// The last HELLO and ROSTER_REQUEST in one direction of a connection. Both ends keep the same.
#[derive(Default)]
pub(super) struct Repeats {
    hello: Option<(Hello, Instant)>,
    roster_request: Option<ShopMessage>,
    unchanged_hellos: u32,
}

impl Repeats {
    /// Decides how the next frame is sent.
    pub(super) fn shorten(&mut self, frame: &Frame) -> Sending {
        match frame {
            Frame::Paxos(Message::Hello(hello))
                if self.unchanged_hellos < UNCHANGED_MAX && self.is_unchanged(hello) =>
            {
                self.unchanged_hellos += 1;
                match self.unchanged_hellos.is_multiple_of(HELLOS_PER_EMPTY_FRAME) {
                    true => Sending::EmptyFrame,
                    false => Sending::Nothing,
                }
            }
            Frame::Shop(request) if self.roster_request.as_ref() == Some(request) => Sending::Nothing,
            _ => {
                self.remember(frame);
                Sending::Whole
            }
        }
    }

    /// Returns the frames for which these received bytes stand.
    pub(super) fn expand(&mut self, bytes: &[u8]) -> Result<[Option<Frame>; 2], DecodeError> {
        if bytes.is_empty() {
            let hello = self.hello_now().map(|hello| Frame::Paxos(hello.into()));
            return Ok([hello, self.roster_request.clone().map(Frame::Shop)]);
        }
        let frame = Frame::decode(bytes)?;
        // A thief must not be able to repeat a huge frame with four bytes.
        if bytes.len() <= HELLO_BYTES_MAX {
            self.remember(&frame);
        }
        Ok([Some(frame), None])
    }

    fn remember(&mut self, frame: &Frame) {
        match frame {
            // A HELLO that asks for money is a PULL.
            Frame::Paxos(Message::Hello(hello)) if hello.known.lacks.is_empty() => {
                self.hello = Some((Hello::clone(hello), Instant::now()));
                self.unchanged_hellos = 0;
            }
            Frame::Shop(request @ ShopMessage::RosterRequest { .. }) => self.roster_request = Some(request.clone()),
            _ => {}
        }
    }

    /// Returns the last HELLO, with the times that its clocks show by now.
    fn hello_now(&self) -> Option<Hello> {
        let (mut hello, since) = self.hello.clone()?;
        let elapsed_ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
        for ms in hello.known.clocks.values_mut() {
            *ms = ms.saturating_add(elapsed_ms);
        }
        Some(hello)
    }

    fn is_unchanged(&self, hello: &Hello) -> bool {
        let Some(mut expected) = self.hello_now() else { return false };
        for (node, expected_ms) in &mut expected.known.clocks {
            let close = hello.known.clocks.get(node).filter(|ms| ms.abs_diff(*expected_ms) <= CLOCK_STEP_MAX_MS);
            *expected_ms = close.copied().unwrap_or(*expected_ms);
        }
        expected == *hello
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::paxos::KnownOfYou;
    use crate::types::{Epoch, Hash, Height, Incarnation, NodeId, codec};

    fn hello(height: u64, clock_ms: u64) -> Hello {
        let node: NodeId = "north".parse().unwrap();
        Hello {
            version: 2,
            newest: crate::paxos::message::PROTOCOL_NEWEST,
            cluster: Hash::ZERO,
            node,
            to: "A".parse().unwrap(),
            incarnation: Incarnation(1),
            epoch: Epoch { number: 1, token: 1 },
            votes: true,
            height: Height(height),
            client_address: None,
            known: KnownOfYou { clocks: [(node, clock_ms)].into(), ..KnownOfYou::default() },
            members: Height(0),
        }
    }

    fn frame(hello: Hello) -> Frame {
        Frame::Paxos(hello.into())
    }

    fn bytes(frame: &Frame) -> Vec<u8> {
        let mut bytes = Vec::new();
        codec::encode_into(&mut bytes, frame);
        bytes
    }

    fn request() -> Frame {
        Frame::Shop(ShopMessage::RosterRequest { has: None })
    }

    #[tokio::test(start_paused = true)]
    async fn d8_an_idle_link_sends_an_empty_frame_every_two_seconds_and_a_change_at_once() {
        let mut sender = Repeats::default();
        let mut sent = Vec::new();
        for beat in 0..9 {
            sent.push(sender.shorten(&frame(hello(1, beat / 2 * 1_000))));
            assert_eq!(sender.shorten(&request()), if beat == 0 { Sending::Whole } else { Sending::Nothing });
            tokio::time::advance(Duration::from_millis(500)).await;
        }
        let two_seconds = [Sending::Nothing, Sending::Nothing, Sending::Nothing, Sending::EmptyFrame];
        assert_eq!(sent, [&[Sending::Whole][..], &two_seconds[..], &two_seconds[..]].concat());
        assert_eq!(sender.shorten(&frame(hello(2, 4_000))), Sending::Whole, "a new block");
        assert_eq!(sender.shorten(&frame(hello(2, 9_000))), Sending::Whole, "the clock was set");
    }

    #[tokio::test(start_paused = true)]
    async fn d8_an_empty_frame_repeats_the_last_small_hello_with_a_later_time() {
        let mut receiver = Repeats::default();
        assert!(matches!(receiver.expand(&[]), Ok([None, None])));
        let huge = Hello { client_address: Some("x".repeat(HELLO_BYTES_MAX)), ..hello(2, 1_000) };
        for frame in [frame(hello(1, 1_000)), request(), frame(huge)] {
            assert!(matches!(receiver.expand(&bytes(&frame)), Ok([Some(_), None])));
        }
        tokio::time::advance(Duration::from_secs(2)).await;
        let repeated: Vec<_> = receiver.expand(&[]).unwrap().iter().flatten().map(bytes).collect();
        assert_eq!(repeated, [bytes(&frame(hello(1, 3_000))), bytes(&request())]);
    }
}
