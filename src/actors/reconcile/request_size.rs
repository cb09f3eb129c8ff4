//! Limits the number of blocks in one request, so that the response takes about a second.
//!
//! A response is only useful when it is complete, and other messages of the peer wait behind it.

use std::time::Duration;

use tokio::time::Instant;

use crate::paxos::BlocksRequest;
use crate::types::Height;

/// Target time for one response.
const RESPONSE_TIME_TARGET: Duration = Duration::from_secs(1);

/// Number of blocks in the first request, when the speed of the connection is unknown.
const INITIAL_BLOCKS: u64 = 4;

/// Largest growth of the number of blocks from one request to the next.
const GROWTH: u64 = 8;

/// The size of the next request.
#[derive(Debug)]
pub(super) struct RequestSize {
    blocks_max: u64,
    asked: Option<Instant>,
}

impl Default for RequestSize {
    fn default() -> Self {
        Self { blocks_max: INITIAL_BLOCKS, asked: None }
    }
}

impl RequestSize {
    /// Returns the first part of a request, which is sent now.
    pub(super) fn limit(&mut self, request: BlocksRequest) -> BlocksRequest {
        self.asked = Some(Instant::now());
        let last = Height(request.from.0.saturating_add(self.blocks_max - 1));
        BlocksRequest { to: request.to.min(last), ..request }
    }

    /// Adapts the size after a response with this number of blocks. `distance` is the round-trip time, which does not
    /// count.
    pub(super) fn on_response(&mut self, blocks: usize, distance: Duration) {
        let Some(asked) = self.asked.take() else { return };
        if blocks == 0 {
            return;
        }

        let took = asked.elapsed().saturating_sub(distance);
        let blocks_in_target_time = RESPONSE_TIME_TARGET.as_micros() * blocks as u128 / took.as_micros().max(1);
        let grown = self.blocks_max.saturating_mul(GROWTH);
        self.blocks_max = u64::try_from(blocks_in_target_time).unwrap_or(u64::MAX).clamp(1, grown);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn fetch(size: &mut RequestSize, takes_each: Duration) -> u64 {
        let all = BlocksRequest { from: Height(11), to: Height(1_000_000) };
        let asked = size.limit(all);
        assert_eq!(asked.from, all.from);
        let count = asked.to.0 - 10;
        tokio::time::advance(takes_each * u32::try_from(count).unwrap()).await;
        size.on_response(usize::try_from(count).unwrap(), Duration::ZERO);
        count
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_takes_about_a_second_at_any_bandwidth() {
        let ms = Duration::from_millis;
        let mut size = RequestSize::default();
        let mut counts = Vec::new();
        for _ in 0..6 {
            counts.push(fetch(&mut size, ms(4)).await);
        }
        assert_eq!(counts, [4, 32, 250, 250, 250, 250]);
        assert_eq!([fetch(&mut size, ms(400)).await, fetch(&mut size, ms(400)).await], [250, 2], "it got slower");
        assert_eq!([fetch(&mut size, ms(9_000)).await, fetch(&mut size, ms(9_000)).await], [2, 1]);
        assert_eq!(fetch(&mut size, ms(9_000)).await, 1, "at least one");
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_is_never_extended_and_latency_does_not_shrink_it() {
        let mut size = RequestSize::default();
        let one = BlocksRequest { from: Height(3), to: Height(3) };
        for _ in 0..5 {
            assert_eq!(size.limit(one), one);
            tokio::time::advance(Duration::from_millis(600)).await;
            size.on_response(1, Duration::from_millis(700));
        }
        let many = BlocksRequest { to: Height(9_000), ..one };
        assert_eq!(size.limit(many), many);
        size.on_response(0, Duration::ZERO);
        assert_eq!(size.limit(many), many, "no answer says nothing");
    }
}
