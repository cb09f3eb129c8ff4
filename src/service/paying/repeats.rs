//! Marks the answer for a repeated request, and adds the refunds of its payment (R10).
//!
//! A request that was approved before gets the same approval again. If the payment was refunded since, the answer must
//! say so, or a shop would deliver an order that it has refunded. First answers never come here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::{ActorFutureExt as _, AsyncContext as _, Context, WrapFuture as _};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::actors::index::{ReadPast, Statements};
use crate::ledger::answers::RepeatedEntry;
use crate::ledger::{Answers, Split};
use crate::service::{ClientConnection, Service, request_number, slot_and_index};
use crate::store::index::Question;
use crate::types::{AccountId, Amount, sum};
use crate::wire::client::TransferOutcome;

/// Time limit for the index. After it the answer is sent anyway, because the payment itself is decided.
const WITHIN: Duration = Duration::from_secs(2);

/// The refunds of repeated payments, by the numbers of their requests.
#[derive(Default)]
pub(in crate::service) struct RefundSums {
    /// The sum for each payment that has any.
    sums: BTreeMap<u64, Amount>,
    /// The payments for which the index has not answered.
    unread: BTreeSet<u64>,
}

impl RefundSums {
    pub(in crate::service) fn add_to(&self, slot: u32, outcomes: &mut [TransferOutcome]) {
        if self.sums.is_empty() && self.unread.is_empty() {
            return;
        }
        for outcome in outcomes {
            let number = request_number(slot, outcome.index());
            let refunded = self.sums.get(&number).copied();
            let lacks_refunds = self.unread.contains(&number);
            if refunded.is_some() || lacks_refunds {
                let split = outcome.take_split().unwrap_or_default();
                outcome.set_split(Split { refunded, lacks_refunds, ..split });
            }
        }
    }
}

/// Marks the outcomes whose ids were known. `outcomes` has the order of `answers`, so one pass matches them.
pub(in crate::service) fn mark_known_ids(answers: &Answers, outcomes: &mut [TransferOutcome]) {
    let mut outcomes = outcomes.iter_mut();
    for number in answers.known_ids() {
        let Some(outcome) = outcomes.find(|outcome| outcome.index() == slot_and_index(*number).1) else { break };
        let split = outcome.take_split().unwrap_or_default();
        outcome.set_split(Split { id_known: true, ..split });
    }
}

impl ClientConnection {
    /// Sends answers after the index has reported the refunds of the `repeated` entries.
    pub(in crate::service) fn answer_with_refunds(
        &self,
        slot: u32,
        answers: Answers,
        repeated: Vec<(u64, RepeatedEntry)>,
        ctx: &mut Context<Self>,
    ) {
        let service = self.service.clone();
        let index = self.statements.clone();
        let sums = async move { service.refund_sums(&index, repeated).await };
        ctx.spawn(sums.into_actor(self).map(move |sums, actor, _| {
            actor.add_outcomes(slot, &answers, &sums);
            actor.flush();
        }));
    }
}

impl Service {
    /// Returns the refunds that this node knows. Without its index, these are the latest ones that it has made itself.
    async fn refund_sums(&self, index: &Statements, repeated: Vec<(u64, RepeatedEntry)>) -> RefundSums {
        let (numbers, entries): (Vec<_>, Vec<_>) = repeated.into_iter().unzip();
        let recent: Vec<_> = entries.iter().map(|entry| sum(entry.recent_refunds.values().copied())).collect();
        let all = timeout(WITHIN, self.look_up_refunds(index, entries)).await.ok().flatten();
        let unread = if all.is_none() { numbers.iter().copied().collect() } else { BTreeSet::new() };

        let mut sums = BTreeMap::<_, Amount>::new();
        for (number, refunded) in numbers.into_iter().zip(all.unwrap_or(recent)).filter(|(_, sum)| *sum > Amount::ZERO)
        {
            let so_far = sums.entry(number).or_default();
            *so_far = sum([*so_far, refunded]);
        }
        RefundSums { sums, unread }
    }

    async fn look_up_refunds(&self, index: &Statements, entries: Vec<RepeatedEntry>) -> Option<Vec<Amount>> {
        let index = index.as_ref().ok()?;
        let durable = Some(self.account(AccountId::of_node(self.node)).await.ok()?.height);
        let (reply_to, sums) = oneshot::channel();
        index.questions.send(ReadPast { question: Question::Refunded(entries, reply_to), durable }).await.ok()?;
        sums.await.ok()?.ok()
    }
}
