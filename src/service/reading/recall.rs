//! Answers `recall`: whether this node can decide requests now, and whether it has decided some ids before. A client
//! asks this to choose the site for a request, so that a repeated request is not paid at a second site (S10).
//!
//! The answer comes from memory, and waits for no write. So it is quick, also while the store hangs.

use crate::actors::message::{IsHindered, Recall};
use crate::ledger::{Action, Found};
use crate::service::callers::caller::Reads;
use crate::service::{Service, failure, stopped};
use crate::types::{AccountId, TransferId};
use crate::wire::client::{Condition, Failure, FailureCode, Known, RECALLED_MAX, ReplyBody, State, Status};

impl Service {
    /// Returns the condition of this node, and its memory of these ids.
    pub(in crate::service) async fn recall(
        &self,
        ids: Vec<(TransferId, AccountId)>,
        reads: &Reads,
    ) -> Result<ReplyBody, Failure> {
        if ids.len() > RECALLED_MAX {
            let message = format!("{} ids in one call; at most {RECALLED_MAX} are allowed", ids.len());
            return Err(failure(FailureCode::BadCall, message));
        }
        let Status { state, peers_up, levels, .. } = self.board_status().await?;
        let voters = levels.map_or_default(|levels| levels.voters);
        let (condition, found) = match state {
            State::Stopped => (Condition::Stopped, Vec::new()),
            State::Baby | State::Zombie => (Condition::Starting, Vec::new()),
            State::Ready => {
                let cannot_write = self.ports.cannot_write.send(IsHindered).await.map_err(|_| stopped())?;
                let (condition, mut found) =
                    self.ports.recall.send(Recall(ids.clone())).await.map_err(|_| stopped())?;

                // A charge or a retry that names a new card must reach the site at which the old one has used the id.
                for ((id, part), found) in ids.into_iter().zip(&mut found).filter(|(_, found)| found.is_none()) {
                    for old in self.predecessors(part).await?.iter().filter_map(|one| one.old.at(part.home()).ok()) {
                        *found = self.approval_of(id, old).await?.or(found.take());
                    }
                }
                (if cannot_write { Condition::CannotWrite } else { condition }, found)
            }
        };
        // A request that the client may not recall is reported as new.
        let visible = found.into_iter().map(|found| found.filter(|found| reads.may_recall(found)));
        let known = visible.map(|found| found.as_ref().map_or(Known::New, Known::of)).collect();
        Ok(ReplyBody::Recalled { condition, peers_up, voters, known })
    }
}

impl Reads {
    /// Returns true if the client may read one of the two accounts of a request, or could have sent it as a change of
    /// state.
    fn may_recall(&self, found: &Found) -> bool {
        let changes_state = matches!(found.action(), Action::Set { .. });
        self.may_read(found.from)
            || self.may_read(found.to)
            || changes_state && self.is_granted(|grants, facts| grants.may_freeze_in(facts, found.from))
    }
}
