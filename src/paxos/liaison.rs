//! The liaison between shops and voters. A *shop* is a site without a vote. It may have links to the voters only, so a
//! voter collects the logs for it, passes its requests for money on, and tells it which sites are on. Rules D1, D2
//! and D9.
//!
//! - [`Liaison::handle`] and [`Liaison::on_timer`] return messages for other roles, and timers to start.
//! - [`ShopMessage`]: all that the two sides tell each other.
//! - `shop.rs` asks for settlements, and `view.rs` knows whom a shop reaches. `voter.rs` and `roster.rs` answer them.
//!
//! The liaison writes nothing, and has no part in choosing a block.

mod message;
mod roster;
mod shop;
mod view;
mod voter;

pub use message::{Pull, Roster, Serial, Settle, Settled, ShopMessage, SiteState};
use shop::ShopSide;
pub use view::RelayedSite;
use voter::VoterSide;
pub(crate) use voter::gather_meanwhile;
pub use voter::is_for_shop;

use std::time::Duration;

use super::roles::{RoleMessage, RoleStep, ToLiaison};
use crate::ledger::Bank;
use crate::types::{Ballot, Epoch, NodeId};

/// Time for which a voter gathers the shops whose entries nobody waits for, so that these share a block (D9).
pub(crate) const BEAT: Duration = Duration::from_millis(1_700);

/// A timer of the liaison. A new timer replaces the previous one of the same kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LiaisonTimer {
    /// Time for which a shop waits for a voter before it asks again.
    Repeat,
    /// Time between two checks of a shop that it has missed no ROSTER.
    Poll,
    /// Time in which a voter gathers changes for one ROSTER.
    Publish,
    /// Time in which a voter gathers shops for one block.
    Beat,
}

/// State of the liaison.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Liaison(Side);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Side {
    Shop(Box<ShopSide>),
    Voter(Box<VoterSide>),
}

type Steps = Vec<RoleStep<LiaisonTimer>>;

fn send(to: NodeId, message: ShopMessage) -> RoleStep<LiaisonTimer> {
    RoleStep::Send(RoleMessage::TransmitShop(to, message))
}

impl Liaison {
    /// Creates the liaison of a process, whose acceptor has made `promise`. Returns `None` unless the voters are named.
    pub fn new((me, epoch): (NodeId, Epoch), bank: &Bank, is_admitted: bool, promise: Option<Ballot>) -> Option<Self> {
        let voters = bank.members().voters()?;
        Some(Self(match voters.contains(&me) {
            true => Side::Voter(VoterSide::new(me, epoch, bank, is_admitted).into()),
            false => Side::Shop(ShopSide::new(me, epoch, voters, bank.height(), promise).into()),
        }))
    }

    /// Returns the number of shops that get the rosters of this node.
    pub(crate) fn shops_on(&self) -> u32 {
        match &self.0 {
            Side::Shop(_) => 0,
            Side::Voter(voter) => voter.roster.shops_on().count().try_into().unwrap_or(u32::MAX),
        }
    }

    /// Handles a message.
    pub fn handle(&mut self, message: ToLiaison) -> Steps {
        match &mut self.0 {
            Side::Shop(shop) => shop.handle(message),
            Side::Voter(voter) => voter.handle(message),
        }
    }

    /// Handles the end of a timer.
    pub fn on_timer(&mut self, timer: LiaisonTimer) -> Steps {
        match (&mut self.0, timer) {
            (Side::Shop(shop), LiaisonTimer::Repeat) => shop.on_silence(),
            (Side::Shop(shop), LiaisonTimer::Poll) => shop.view.poll(),
            (Side::Voter(voter), LiaisonTimer::Publish) => voter.roster.publish(),
            (Side::Voter(voter), LiaisonTimer::Beat) => voter.on_beat(),
            _ => Vec::new(),
        }
    }
}
