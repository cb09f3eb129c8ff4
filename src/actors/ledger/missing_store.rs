//! Stops a node whose store was deleted, moved or replaced while it runs.
//!
//! The process has the files open, and reads and writes them as before. So its promises and votes count until it ends
//! (R3). Afterwards they are lost, or in the files that were moved. A node that starts without these files has another
//! incarnation, and no peer that knows this one lets it vote (R11). So no voting node forgets its promises, and no
//! second history begins. An older copy of the files is a store that went back (R13).
//!
//! New approvals would be lost with the files, so the node gives none. It has its log settled, so that other nodes have
//! the earlier approvals. Then it stops for good, and sends no more votes.

use actix::{Context, Handler};

use super::LedgerActor;
use crate::actors::message::StoreMissing;
use crate::ledger::Home;
use crate::ledger::effect::{Effect, HaltReason};

/// Number of successive checks that must find the log empty. In the seconds between them, peers receive the last
/// COMMIT, and the operator may move the files back.
const SETTLED_CHECKS: u32 = 2;

/// The checks that have found the store missing.
#[derive(Default)]
pub(super) struct MissingStore {
    /// Number of successive checks in which the log was settled.
    settled_checks: u32,
}

impl MissingStore {
    /// Records a check. Returns true if the node has to stop.
    fn check(&mut self, home: &Home) -> bool {
        let is_settled = home.log().len() == 0;
        self.settled_checks = if is_settled { self.settled_checks + 1 } else { 0 };
        // The only node of a bank continues: no other node has its chain, and its open files can still be copied.
        self.settled_checks >= SETTLED_CHECKS && !home.is_alone()
    }
}

impl Handler<StoreMissing> for LedgerActor {
    type Result = ();

    fn handle(&mut self, StoreMissing(what): StoreMissing, ctx: &mut Context<Self>) {
        let Some(what) = what else {
            self.missing_store = MissingStore::default();
            return self.core.resume();
        };
        let mut effects = self.core.pause();
        if self.missing_store.check(&self.core) {
            effects.push(Effect::Halt(HaltReason::Store(what)));
        }
        self.enqueue(effects, ctx);
    }
}
