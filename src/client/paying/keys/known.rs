//! Asks the sites of a request's payers whether they know its reference or its id.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};

use super::reference_for;
use crate::client::{Client, Delivery, Details, OneLeg, OrderError};
use crate::ledger::{ReferenceKind, Wait};
use crate::types::AccountId;
use crate::wire::client::{CallBody, Known, ReplyBody};

impl Client {
    /// Returns true if the site of a payer knows the reference of one of these legs, or the id of one without a reference.
    ///
    /// # Errors
    /// [`OrderError::NotAllHeard`] if none does, and the site that a leg names is silent.
    pub(crate) fn knows_any(&self, mut legs: Vec<OneLeg>, within: Duration) -> BoxFuture<'_, Result<bool, OrderError>> {
        Box::pin(async move {
            self.expand(&mut legs, &[], Delivery::new(Wait::Local, within)).await;
            let mut questions = Vec::new();
            for leg in legs.iter().filter(|leg| leg.can_record_key()) {
                for part in leg.possible_parts().collect::<BTreeSet<_>>() {
                    let is_named = leg.site.unwrap_or(part.whole().home()) == part.home();
                    let ask = |question| self.knows(part, question, is_named, within);
                    questions.extend(leg.questions_about(part).into_iter().map(ask));
                }
            }
            let answers = join_all(questions).await;
            if answers.contains(&Ok(true)) {
                Ok(true)
            } else {
                answers.into_iter().find(Result::is_err).unwrap_or(Ok(false))
            }
        })
    }

    /// Only the named site must answer, so that an order can be paid while its home is down (S10).
    async fn knows(
        &self,
        part: AccountId,
        question: CallBody,
        is_named: bool,
        within: Duration,
    ) -> Result<bool, OrderError> {
        let reply = match is_named {
            true => self.ask_until_heard(part.home(), question, within).await?,
            false => self.ask_briefly(part.home(), question, within).await?,
        };
        Ok(match reply {
            Some(ReplyBody::Used(used)) => used.is_some(),
            Some(ReplyBody::Recalled { known, .. }) => known.iter().any(|known| *known != Known::New),
            _ => false,
        })
    }
}

impl OneLeg {
    fn questions_about(&self, account: AccountId) -> Vec<CallBody> {
        match self.details.reference.as_deref() {
            Some(text) => self.uses_of_reference(text).into_iter().map(|key| CallBody::used(account, key)).collect(),
            None => self.id.map(|id| CallBody::Recall { ids: vec![(id, account)] }).into_iter().collect(),
        }
    }

    /// Returns the forms in which a request like this leg has used a text as its reference.
    pub(super) fn uses_of_reference(&self, text: &str) -> Vec<Details> {
        let reference = |text: &str| Details { reference: Some(text.into()), ..Details::default() };
        match self.kind.is_hold() {
            // Below format level 6, a payment of 0 has the key of a hold (K5).
            true => vec![reference(text).naming(ReferenceKind::Hold), reference(&reference_for(text, "hold"))],
            false => vec![reference(text)],
        }
    }
}
