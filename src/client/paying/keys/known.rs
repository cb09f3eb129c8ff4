//! Asks the sites of a request's payers whether they know its reference or its id.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use tokio::time::Instant;

use super::reference_for;
use crate::client::{Client, Details, OneLeg};
use crate::ledger::ReferenceKind;
use crate::wire::client::{CallBody, Known, ReplyBody};

impl Client {
    /// Returns true if the site of a payer knows the reference of one of these legs, or the id of one without a reference.
    pub(crate) fn knows_any(&self, mut legs: Vec<OneLeg>, within: Duration) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            self.expand_batch(&mut legs, &[], within).await;
            let mut questions = Vec::new();
            for leg in legs.iter().filter(|leg| leg.can_record_key()) {
                questions.push(self.knows(leg, within));
            }
            join_all(questions).await.contains(&true)
        })
    }

    async fn knows(&self, leg: &OneLeg, within: Duration) -> bool {
        let parts: BTreeSet<_> = leg.possible_parts().collect();
        if let Some(reference) = leg.details.reference.as_deref() {
            return !self.find_uses(&parts, &leg.uses_of_reference(reference), within).await.is_empty();
        }
        for part in parts {
            let ask = CallBody::Recall { ids: leg.id.map(|id| (id, part)).into_iter().collect() };
            let reply = self.try_once(part.home(), Instant::now() + self.patience(within), ask).await;
            if matches!(reply, Ok(ReplyBody::Recalled { known, .. }) if known.iter().any(|known| *known != Known::New))
            {
                return true;
            }
        }
        false
    }
}

impl OneLeg {
    /// Returns the forms in which a request like this leg has used a text as its reference.
    pub(super) fn uses_of_reference(&self, text: &str) -> Vec<Details> {
        let reference = |text: &str| Details { reference: Some(text.into()), ..Details::default() };
        match self.is_hold {
            // Below format level 6, a payment of 0 has the key of a hold (K5).
            true => vec![reference(text).naming(ReferenceKind::Hold), reference(&reference_for(text, "hold"))],
            false => vec![reference(text)],
        }
    }
}
