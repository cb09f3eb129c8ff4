//! The states of the connection between the till's site and all other sites.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use paxos_banking::types::{AccountId, NodeId};
use tokio::time::sleep;

use super::counter::Counter;
use crate::lines::{Line, Lines};
use crate::network::{Direction, Set};
use crate::sites::node;

/// The time after which a real node closes a silent connection.
pub const SILENCE: Duration = Duration::from_secs(6);

const GOOD: Line = Line { delay: Duration::from_millis(20), lost_percent: 0, bytes_per_second: 1_000_000 };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The connection is good, and other sites keep making blocks.
    Busy,
    /// A round trip takes between 300 and 900 ms.
    Slow,
    /// The connection carries 64 kbit/s, and loses packets.
    Narrow,
    /// The connection has just begun to lose everything, and no node has noticed yet.
    Silent,
    /// Like `Silent`, for the connection of the visitors' home.
    OtherSilent,
    /// The site knows that it is offline.
    Dead,
    /// The site is back after an outage, and needs many seconds for the blocks that it has missed.
    FarBehind,
}

impl Condition {
    pub const ALL: [Self; 7] =
        [Self::Busy, Self::Slow, Self::Narrow, Self::Silent, Self::OtherSilent, Self::Dead, Self::FarBehind];

    /// Returns true if the money of a visitor can arrive in time.
    pub fn is_working(self) -> bool {
        matches!(self, Self::Busy | Self::Slow | Self::Narrow)
    }

    /// Returns true if the condition lasts only seconds, so that all customers must come at once.
    pub fn is_passing(self) -> bool {
        matches!(self, Self::Silent | Self::OtherSilent | Self::FarBehind)
    }

    /// Returns the longest pause before a customer's request.
    pub fn pause_ms_max(self) -> u64 {
        if self.is_passing() { 3_000 } else { 300 }
    }

    pub async fn begin(self, counter: &Counter) {
        let world = counter.world();
        let line = match self {
            Self::Slow => Line { delay: Duration::from_millis(150 + counter.below(300)), ..GOOD },
            Self::Narrow => Line { delay: Duration::from_millis(60), lost_percent: 2, bytes_per_second: 8_000 },
            _ => GOOD,
        };
        set_line(counter, line).await;
        sleep(Duration::from_millis(counter.below(10_000))).await;

        match self {
            Self::Busy | Self::Slow | Self::Narrow => {}
            Self::Silent => world.set(Set::Clogged(links_of(counter, counter.site))).await,
            Self::OtherSilent => world.set(Set::Clogged(links_of(counter, counter.other))).await,
            Self::Dead => {
                world.set(Set::Cut(links_of(counter, counter.site))).await;
                sleep(Duration::from_secs(1)).await;
            }
            Self::FarBehind => fall_behind(counter).await,
        }
    }

    /// Plays the part of the condition that happens while customers are served.
    pub async fn go_on(self, counter: &Counter, is_done: &Cell<bool>) {
        match self {
            Self::Busy => {
                while !is_done.get() {
                    make_block(counter, 1).await;
                    sleep(Duration::from_millis(50)).await;
                }
            }
            Self::Silent | Self::OtherSilent => {
                let silent = if self == Self::Silent { counter.site } else { counter.other };
                sleep(SILENCE).await;
                counter.world().set(Set::Cut(links_of(counter, silent))).await;
            }
            Self::Slow | Self::Narrow | Self::Dead | Self::FarBehind => {}
        }
    }
}

async fn fall_behind(counter: &Counter) {
    counter.world().set(Set::Cut(links_of(counter, counter.site))).await;
    for _ in 0..100 {
        make_block(counter, 10).await;
    }

    set_line(counter, Line { bytes_per_second: 2_000, ..GOOD }).await;
    counter.world().set(Set::Cut([].into())).await;
    sleep(Duration::from_secs(5)).await;
}

async fn make_block(counter: &Counter, payments: usize) {
    let [from, to] = ["A", "B"].map(|name| AccountId::of_node(node(name)));
    join_all((0..payments).map(|_| counter.bank.settle(from, to, 1))).await;
}

async fn set_line(counter: &Counter, line: Line) {
    let lines = links_of(counter, counter.site).into_iter().map(|way| (way, line)).collect();
    counter.world().set(Set::Lines(Lines::new(lines))).await;
}

/// Returns the links of a site with all others, in both directions.
fn links_of(counter: &Counter, site: NodeId) -> BTreeSet<Direction> {
    let others = counter.world().nodes().into_iter().filter(|other| *other != site);
    others.flat_map(|other| [(site, other), (other, site)]).collect()
}
