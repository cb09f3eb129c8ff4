//! The call key of a single payment or hold (K4), and the questions about it that a payment can carry (K6).

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join;

use super::hash_of;
use crate::client::{Client, Details, LegKind, OneLeg};
use crate::ledger::OrderKey;
use crate::ledger::details::canonical;
use crate::ledger::details::keys::OrderKind;
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::shortcut::KeyQuestions;

/// The forms in which a payer may have used the key of a request that has a reference of its own.
struct KeyForms {
    beside_reference: Details,
    as_reference: Vec<Details>,
}

impl OneLeg {
    /// Makes the leg record a key. Returns the forms that the client must ask about, if there are any.
    fn record_key(&mut self, key: &str) -> Option<KeyForms> {
        if !self.can_record_key() {
            return None;
        }
        let kind = if self.kind.is_hold() { OrderKind::Hold } else { OrderKind::Payment };

        // The fast path: the key is the reference, which the home compares.
        if self.details.reference.as_deref().is_some_and(|own| canonical(own) == canonical(key)) {
            self.details.order_key = Some(OrderKey::new(kind, key, OrderKey::AS_REFERENCE));
            return None;
        }

        let hash = hash_of(std::slice::from_ref(self));
        self.details.order_key = Some(OrderKey::new(kind, key, hash));
        let beside_reference = Details { order_key: self.details.order_key, ..Details::default() };
        Some(KeyForms { beside_reference, as_reference: self.uses_of_reference(key) })
    }
}

impl Client {
    /// Gives a single payment or hold its key. Returns false if one of its payers has used the key for another request,
    /// be it as the reference of that request, or beside it. If a site cannot tell yet, the leg gets a fault.
    pub(in crate::client::paying) async fn claim_key(&self, key: &str, leg: &mut OneLeg, within: Duration) -> bool {
        let Some(KeyForms { beside_reference, as_reference }) = leg.record_key(key) else { return true };

        let parts = leg.possible_parts().collect();
        let deciding_site = self.only_deciding_site(leg);
        let uses = join(
            self.find_uses(&parts, std::slice::from_ref(&beside_reference), deciding_site, within),
            self.find_uses(&parts, &as_reference, deciding_site, within),
        );

        let is_valid = match Box::pin(uses).await {
            (Ok(hashes), _) if !hashes.is_empty() => {
                let recorded = hashes.iter().map(|hash| hash.units()).collect();
                let site = leg.site.unwrap_or(leg.from.first().home());
                let others = self.hashes_of_other_orders(std::slice::from_ref(&*leg), recorded, site, within).await;
                others.map(|others| others.is_empty())
            }
            (Ok(_), Ok(amounts)) => Ok(amounts.is_empty()),
            (Err(error), _) | (_, Err(error)) => Err(error),
        };
        is_valid.unwrap_or_else(|error| {
            leg.record_fault(Err(error.into()));
            true
        })
    }

    /// Returns the questions about a key for a payment to carry, or `None` unless the node of this process can answer
    /// them all. If the key is the payment's id, they ask about its other reading. Otherwise the leg records the key.
    pub(in crate::client::paying) fn questions_to_carry(
        &self,
        key: &str,
        is_id: bool,
        leg: &mut Cow<'_, OneLeg>,
    ) -> Option<KeyQuestions> {
        let site = self.only_deciding_site(leg).filter(|site| self.is_in_process_of(*site))?;
        let parts: BTreeSet<_> = leg.possible_parts().collect();
        if parts.iter().any(|part| part.home() != site) {
            return None;
        }

        if is_id {
            return Some(KeyQuestions { parts, keys: leg.uses_of_reference(key) });
        }
        let KeyForms { beside_reference, as_reference: mut keys } = leg.to_mut().record_key(key)?;
        keys.push(beside_reference);
        Some(KeyQuestions { parts, keys })
    }

    /// Returns the node for which a single leg would wait, unless another site could answer it (S10).
    fn only_deciding_site(&self, leg: &OneLeg) -> Option<NodeId> {
        let checked = leg.check(|_| TransferId::from(0)).ok()?;
        let has_choice = match leg.kind {
            _ if leg.manner.is_alone || leg.knows_hold => false,
            // Any site can find the id of a retried hold in its chain.
            LegKind::Hold => leg.id.is_some(),
            _ => checked.has_choice_of_site(),
        };

        let site_of = |payer: AccountId| self.directory.serving_node(payer.home());
        let site = site_of(checked.from);
        (!has_choice && checked.payers().all(|payer| site_of(payer) == site)).then_some(site)
    }
}
