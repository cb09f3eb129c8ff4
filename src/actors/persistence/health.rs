//! Notices that the store fails, hangs or belongs to another process, and describes the problem for the operator.

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use tracing::{error, info, warn};

use super::{PersistenceActor, SILENT_AFTER};
use crate::actors::advice::store_error_text;
use crate::actors::message::Halt;
use crate::actors::store_health::StoreHealth;
use crate::ledger::effect::HaltReason;
use crate::store::StoreError;

impl PersistenceActor {
    /// Makes the actor keep `health` up to date.
    pub(crate) fn publishing(self, health: StoreHealth) -> Self {
        Self { health, ..self }
    }

    pub(super) fn publish_health(&self) {
        self.health.set_down(self.trouble.is_some() || self.hang_warning().is_some());
    }

    /// Checks that no other process has taken over the store. A process that writes nothing would not notice, and would
    /// continue to report an outdated state.
    pub(super) fn check_ownership(&mut self, ctx: &mut Context<Self>) {
        if self.under_way.is_some() || self.reading || self.halted {
            return self.publish_health();
        }
        self.reading = true;
        let checked = self.store.check_epoch(self.journal.epoch()).into_actor(self);
        ctx.spawn(checked.map(|owned, actor, ctx| {
            actor.reading = false;
            match owned {
                Err(error) if !error.may_be_retried() => return actor.halt(&error),
                // A store that does not answer may still belong to this process, but it will not accept the next write
                // either.
                Err(error) => {
                    if actor.trouble.replace(trouble(&error)).is_none() {
                        warn!(%error, "nothing can be written until the store answers");
                    }
                    actor.publish_health();
                }
                // This check does not run during a write, so it cannot hide the failure of one.
                Ok(()) => actor.recovered(),
            }
            actor.proceed(ctx);
        }));
    }

    /// Returns why the node can approve nothing: the store accepts no writes, or was deleted or moved.
    pub(super) fn write_trouble(&self) -> Option<String> {
        self.search.missing().or(self.trouble.as_ref()).cloned().or_else(|| self.hang_warning())
    }

    /// Returns a message if the current write has taken so long that the disk must hang.
    pub(super) fn hang_warning(&self) -> Option<String> {
        let hangs = self.under_way.as_ref().is_some_and(|write| write.began.elapsed() >= SILENT_AFTER);
        hangs.then(|| cannot_write(&format!("no answer for more than {} s", SILENT_AFTER.as_secs())))
    }

    pub(super) fn recovered(&mut self) {
        self.health.set_down(false);
        if self.trouble.take().is_some() {
            info!("the store answers again");
        }
    }

    pub(super) fn halt(&mut self, error: &StoreError) {
        let error = store_error_text(error);
        error!(%error, "the store cannot be trusted any more");
        self.halted = true;
        self.node.do_send(Halt(HaltReason::Store(error)));
    }
}

/// Returns the message for the operator if the store fails with an error that may pass.
pub(super) fn trouble(error: &StoreError) -> String {
    let what = match error {
        StoreError::NotWritten(what) | StoreError::Unknown(what) | StoreError::Unread(what) => what.clone(),
        error => error.to_string(),
    };
    cannot_write(&what)
}

pub(super) fn cannot_write(what: &str) -> String {
    format!(
        "this node cannot write to its store ({what}), so it approves and settles nothing. It resumes automatically \
         once you fix the cause, such as a full disk or a stopped server"
    )
}
