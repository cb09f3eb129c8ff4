//! The key of a whole order. It names the legs of a batch, and is valid for no other legs (K4).

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use crate::client::{Client, Details, OneLeg};
use crate::ledger::details::{REFERENCE_BYTES_MAX, canonical};
use crate::ledger::{OrderKey, Price};
use crate::types::{AccountId, Amount, Hasher, TransferId};
use crate::wire::client::{CallBody, ReplyBody};

/// Number of legs at the beginning of an order that record its key. One approval among them is enough.
const RECORDING_LEGS: usize = 16;

/// Time limit for a site that was silent at the last request.
const SILENT_WITHIN: Duration = Duration::from_millis(250);

/// Returns the reference `KEY#PURPOSE`. A hash stands for a key that is too long for that.
pub(crate) fn reference_for(key: &str, purpose: &str) -> String {
    let key = canonical(key);
    if key.len() + 1 + purpose.len() <= REFERENCE_BYTES_MAX {
        return format!("{key}#{purpose}");
    }
    let hash = Hasher::new("paxbank long key 1").text(&key).finish().to_string();
    format!("{hash:.40}#{purpose}")
}

impl Client {
    /// Has the first legs of an order record its key. Returns false if one of their payers has used the key for other
    /// legs. Each `kind` of order has keys of its own.
    pub(crate) async fn claim_key(&self, (kind, key): (&str, &str), legs: &mut [OneLeg], within: Duration) -> bool {
        let key =
            OrderKey(short_hash(Hasher::new("paxbank order key 1").text(kind).text(&canonical(key))), hash_of(legs));
        let mut parts = BTreeSet::new();
        // The payee may send a charge, and has no right to the keys of the payer.
        for leg in legs.iter_mut().filter(|leg| leg.details.from_hold.is_none()).take(RECORDING_LEGS) {
            leg.details.order_key = Some(key);
            let payer = leg.from.first();
            parts.extend(leg.site.and_then(|site| payer.at(site).ok()));
            parts.extend((!leg.manner.is_alone).then_some(payer));
        }
        let details = Details { order_key: Some(key), ..Details::default() };
        let uses = join_all(parts.into_iter().map(|part| self.find_use(part, &details, within)).collect::<Vec<_>>());
        uses.await.into_iter().flatten().all(|(_, legs)| legs.units() == key.1)
    }

    /// Returns the id and the amount of the entry for which an account has used the key in `key`. Returns `None` if the
    /// site of `part` knows none, or does not answer.
    pub(crate) async fn find_use(
        &self,
        part: AccountId,
        key: &Details,
        within: Duration,
    ) -> Option<(TransferId, Amount)> {
        let patience = if self.directory.was_silent(part.home()) { SILENT_WITHIN } else { self.patience(within) };
        let ask = CallBody::Used { account: part, key: key.clone() };
        match self.try_once(part.home(), Instant::now() + patience, ask).await {
            Ok(ReplyBody::Used(used)) => used,
            _ => None,
        }
    }
}

/// Returns a hash of what the legs pay. A retry may have other ids, notes and sites.
fn hash_of(legs: &[OneLeg]) -> u64 {
    let mut hasher = Hasher::new("paxbank order legs 1");
    for OneLeg { from, to, amount, price, manner, details, is_hold, .. } in legs {
        for accounts in [from, to] {
            hasher.number(accounts.others().len() as u64);
            accounts.iter().for_each(|account| account.hash_into(&mut hasher));
        }
        let price = match price {
            Price::Fixed => 0,
            Price::FillTo => 1,
            Price::All => 2,
        };
        hasher.number(amount.units()).number(price).number(manner.pays_part.into()).number((*is_hold).into());
        hasher.text(&canonical(details.reference.as_deref().unwrap_or_default()));
        for id in [details.refund_of, details.from_hold] {
            hasher.bytes(&id.unwrap_or(0.into()).to_bytes());
        }
    }
    short_hash(&mut hasher)
}

fn short_hash(hasher: &mut Hasher) -> u64 {
    hasher.finish().as_bytes().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_of_long_keys_fit_and_differ() {
        assert_eq!(
            reference_for("919108F7-52D1-4320-9BAC-F847DB4148A8", "0"),
            "919108f7-52d1-4320-9bac-f847db4148a8#0"
        );
        let [one, other] = ["1", "2"].map(|last| reference_for(&("k".repeat(63) + last), "8191"));
        assert!(one != other && one.len() <= REFERENCE_BYTES_MAX, "{one} {other}");
    }

    #[test]
    fn the_hash_of_legs_stays_the_same_in_later_releases() {
        let leg = OneLeg::new("A".parse().unwrap(), "B".parse().unwrap(), Amount::new(7));
        assert_eq!(hash_of(&[leg]), 0x8183_b043_dd91_a746, "chains have it, and a retry must get the same");
    }
}
