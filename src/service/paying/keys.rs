//! Prepares the requests whose keys need format level 6, and answers the question whether a key is used (K1 to K6).
//!
//! A *key* is a text that an account may use only once: the reference of a hold, an opening or a change of state, or
//! the *call key* of everything that one call sends. A *leg* is one payment, hold, charge, release or refund, and has a
//! *request* for each of its payers (`shares`). The *past* of a request is the earlier use of its key, which the index
//! finds.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::preparing::AwaitedSettlement;
use crate::actors::index::Statements;
use crate::actors::message::{FindUse, HaveOtherSites};
use crate::ledger::home::PATIENCE_MS;
use crate::ledger::{
    AccountOrder, Answer, Deadline, Described, Details, LEVEL_WITH_KEYS, LEVEL_WITH_METADATA, Leg, OrderKey, Past,
    ReferenceKind, Used,
};
use crate::service::callers::caller::Reads;
use crate::service::reading::questions::Answerer;
use crate::service::{Service, stopped};
use crate::store::index::PastQuery;
use crate::types::AccountId;
use crate::wire::client::{Failure, FailureCode, LIST_PAGE_MAX, ReplyBody};
use crate::wire::shortcut::KeyQuestions;

/// Time limit for the look-up of an opening or a change of state. A freeze is urgent.
const LOOKUP_WITHIN: Duration = Duration::from_secs(1);

/// Time limit for the questions that a payment carries. Later orders wait behind it, and its client can wait longer.
const KEY_QUESTIONS_WITHIN: Duration = Duration::from_millis(100);

impl Service {
    /// Answers the questions that a payment carries, and fails unless its key is certainly new (K6). The client then
    /// asks them itself, and decides what the answers mean.
    pub(super) async fn check_key_is_new(&self, index: &Statements, questions: &KeyQuestions) -> Result<(), Failure> {
        let is_new =
            async |(part, key): (AccountId, &Details)| match self.find_use_of_card(index, part, key, false).await {
                Ok(None) => true,
                // The client may repeat a call whose first copy has recorded the key, with the same hash of the legs.
                Ok(Some(used)) => key.order_key.is_some_and(|OrderKey(_, legs)| legs == used.amount.units()),
                Err(_) => false,
            };

        let pairs = questions.parts.iter().flat_map(|part| questions.keys.iter().map(|key| (*part, key)));
        match timeout(KEY_QUESTIONS_WITHIN, join_all(pairs.map(is_new).collect::<Vec<_>>())).await {
            Ok(answers) if !answers.contains(&false) => Ok(()),
            _ => Err(KeyQuestions::failure()),
        }
    }

    /// Like [`Service::find_use`], but a new card also has the call keys of the cards whose place it has taken (C12).
    async fn find_use_of_card(
        &self,
        index: &Statements,
        part: AccountId,
        key: &Details,
        or_waiting: bool,
    ) -> Result<Option<Used>, Failure> {
        match self.find_use(index, part, key.clone(), or_waiting).await? {
            None if key.order_key.is_some() && self.ports.facts().has_successor_among([&part]) => {
                Box::pin(self.find_earlier_use(index, part, key)).await
            }
            used => Ok(used),
        }
    }

    /// Finds the entry for which an account has used a key, in the log of this node or in its chain. With
    /// `or_waiting`, fails if a waiting order has the key.
    pub(super) async fn find_use(
        &self,
        index: &Statements,
        account: AccountId,
        key: Details,
        or_waiting: bool,
    ) -> Result<Option<Used>, Failure> {
        let past = self.past_of(index, account, &key).await?;

        // The Ledger has the entries that the index lacks, and notices if some blocks are in neither of them.
        let found =
            self.ports.find_use.send(FindUse { account, key, past, or_waiting }).await.map_err(|_| stopped())?;
        found.map_err(|answer| match answer {
            Answer::Pending => Failure::new(FailureCode::Busy, "An order with this key is not decided yet."),
            _ => Failure::index_is("behind the chain. Try again."),
        })
    }

    /// Handles an order key that is also the reference of its leg. Such a key is not recorded, but only looked up (K4).
    pub(super) fn ask_about_key(&self, leg: &mut Leg) {
        let order_key = leg.payment.details.order_key.filter(|key| key.1 == OrderKey::AS_REFERENCE);
        if order_key.is_none() {
            return;
        }
        for share in leg.shares_mut() {
            share.details.order_key = None;
        }
        if self.ports.facts().level() >= LEVEL_WITH_KEYS {
            let question = |&Described { request, until, .. }: &Described| Described {
                request,
                until,
                details: Details { order_key, ..Details::default() },
                past: Past::default(),
            };
            leg.key_questions = leg.payers().map(question).collect();
        }
    }

    /// Raises the format level for the keys of these legs. A limited site below that level removes the keys that a leg
    /// can do without: all but the reference of a hold (K5). A leg with metadata keeps all its details.
    pub(super) async fn allow_keys(&self, legs: &mut [Leg]) -> Result<(), Failure> {
        let has_keys = legs.iter().any(|leg| leg.level() >= LEVEL_WITH_KEYS);
        if has_keys && !self.allow_level_if_possible(LEVEL_WITH_KEYS).await? {
            for details in legs.iter_mut().flat_map(Leg::shares_mut).map(|share| &mut share.details) {
                if details.reference_kind != ReferenceKind::Hold && details.level() < LEVEL_WITH_METADATA {
                    details.leave_out_above(LEVEL_WITH_KEYS - 1);
                }
            }
        }
        Ok(())
    }

    /// Looks up the reference of an opening or a change of state, or removes it if it cannot count (K5).
    pub(super) async fn prepare_reference(&self, index: &Statements, order: &mut AccountOrder) -> Result<(), Failure> {
        if index.is_err() || !self.allow_level_if_possible(LEVEL_WITH_KEYS).await? {
            order.details.reference = None;
            order.details.reference_kind = ReferenceKind::Payment;
        } else if let Ok(Ok(past)) = timeout(LOOKUP_WITHIN, self.past_of(index, order.account(), &order.details)).await
        {
            order.past = past;
        }
        Ok(())
    }

    /// Returns the settlement to wait for, if the log of another site may have the reference of a new hold (K3).
    pub(super) async fn settlement_for_holds(&self, legs: &[Leg]) -> Result<Option<AwaitedSettlement>, Failure> {
        let is_new =
            |share: &Described| share.details.reference_kind == ReferenceKind::Hold && share.past.used.is_none();
        for leg in legs.iter().filter(|leg| !leg.manner.is_alone && leg.shares().all(is_new)) {
            let payers = leg.shares().map(|share| share.request.from).collect();
            if self.ports.other_sites.send(HaveOtherSites(payers)).await.map_err(|_| stopped())? {
                let left_ms = leg.payment.until.0.saturating_sub(self.ports.steady.now().0);
                let within = Duration::from_millis(PATIENCE_MS.min(left_ms / 3));
                let settlement = AwaitedSettlement { within, optional_from: Deadline(0) };
                return Ok((!self.is_cut_off().await?).then_some(settlement));
            }
        }
        Ok(None)
    }

    /// Returns what the index knows of the first key in these details.
    async fn past_of(&self, index: &Statements, account: AccountId, details: &Details) -> Result<Past, Failure> {
        let durable = if account.is_remote_part() { Some(self.height_for_part(account).await?) } else { None };

        // The fast path: nearly all keys are new.
        if let Ok(index) = index
            && let Some(past) = index.filter.past_if_new(account, details, durable.unwrap_or_default())
        {
            return Ok(past);
        }

        let query = PastQuery { id: 0.into(), from: account, to: account, details: details.clone() };
        Ok(self.ask_past(index, vec![query], durable).await?.pop().unwrap_or_default())
    }
}

impl Answerer {
    pub(in crate::service) async fn used(
        &self,
        account: AccountId,
        key: &Details,
        or_waiting: bool,
    ) -> Result<ReplyBody, Failure> {
        Ok(match self.service.find_use_of_card(&self.statements, account, key, or_waiting).await? {
            None if or_waiting => ReplyBody::Unused {},
            used => ReplyBody::Used(used.map(|used| (used.id, used.amount))),
        })
    }

    /// Answers `Unused` if a key is new for all these accounts. Otherwise the client asks about each of them.
    pub(in crate::service) async fn used_by_any(
        &self,
        accounts: &[AccountId],
        key: &Details,
        reads: &Reads,
    ) -> Result<ReplyBody, Failure> {
        if accounts.len() > LIST_PAGE_MAX || !accounts.iter().all(|account| reads.may_read(*account)) {
            return Ok(ReplyBody::Used(None));
        }

        for &account in accounts {
            if !matches!(self.used(account, key, false).await?, ReplyBody::Used(None)) {
                return Ok(ReplyBody::Used(None));
            }
        }
        Ok(ReplyBody::Unused {})
    }
}
