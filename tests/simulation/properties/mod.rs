//! Rules that must hold during a run, with one function for each, named after the rule.
//!
//! They are checked at each message, write, block, answer and view. Rules that need the whole run are in `witness.rs`.
//! This module contains the imports that all rules share.

use std::collections::BTreeSet;
use std::sync::Arc;

use paxos_banking::actors::message::{BankView, Outgoing};
use paxos_banking::effect::HaltReason;
use paxos_banking::history::{Chain, ChainState, History, content, identity};
use paxos_banking::ledger::entry::OPERATION_BYTES_MAX;
use paxos_banking::ledger::{
    Action, Addition, Answer, Approval, Block, Change, Election, Found, Removal, Replacement, Request, Verdict,
};
use paxos_banking::paxos::{Message, NackKind};
use paxos_banking::store::record::{self, Horizon, Kind, Peer};
use paxos_banking::store::{Head, Stream};
use paxos_banking::types::{
    AccountId, Ballot, CollectionNumber, Epoch, Hash, Height, Incarnation, NodeId, Seq, TransferId,
};
use paxos_banking::wire::client::{Balance, LogEntry, Status};

use crate::answers::Answers;
use crate::record::{Collection, Excuse, Reached, Record};
use crate::voters::{are_a_majority, nodes};

mod answers;
mod bank;
mod messages;
mod packs;
mod reads;
mod stores;

pub use answers::*;
pub use bank::*;
pub use messages::*;
pub use packs::*;
pub use reads::*;
pub use stores::*;

type CheckResult = Result<(), String>;

fn ensure(condition: bool, otherwise: impl FnOnce() -> String) -> CheckResult {
    if condition { Ok(()) } else { Err(otherwise()) }
}
