//! The call keys of a batch (K4).
//!
//! A *positional* leg has its reference or its id from its position in the batch, so it would be paid again at another
//! position. Each such leg therefore records the key, and a retry asks the payers of all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::TryFutureExt as _;
use futures_util::future::{join_all, try_join_all};
use tokio::time::timeout;

use super::{RECORDING_LEGS, hash_of, is_outage, reference_for, use_in};
use crate::client::{Client, ClientError, Delivery, Details, LegKind, OneLeg, Outcome};
use crate::ledger::details::keys::{OrderKind, short_hash};
use crate::ledger::{Manner, OrderKey, Wait};
use crate::types::{AccountId, AccountList, Amount, Hasher, NodeId};
use crate::wire::client::{CallBody, ReplyBody};

/// Number of questions with which the client finds out whether a site responds.
const FIRST_QUESTIONS: usize = 32;

/// Maximum number of questions that a site then gets at once, which leaves room for other calls on its connection.
const QUESTIONS_AT_ONCE: usize = 512;

/// The result of checking the keys of a batch.
pub(in crate::client) enum KeyClaim {
    /// No payer has used a key for other legs.
    Valid,
    /// Like `Valid`, but the legs have no room for one of two keys. Each payer must record it with one of these payments
    /// of 0.
    Unrecorded(Vec<OneLeg>),
    /// A payer has used this key for other legs.
    Used(String),
}

/// Returns the hashes by which a retry of these legs is recognized. The legs record the first, which includes the fields
/// that tell equal legs apart. Chains of earlier releases have the second, which lacks those fields.
pub(super) fn hashes_of(legs: &[OneLeg]) -> [u64; 2] {
    let plain = hash_of(legs);
    let twins = distinct_twins(legs);
    if twins.is_empty() {
        return [plain, plain];
    }

    let mut hasher = Hasher::new("paxbank order twins 1");
    hasher.number(plain);
    for twin in twins {
        twin.hash_into(&mut hasher);
    }
    [short_hash(&mut hasher), plain]
}

/// The fields of a leg that a retry may change, unless they tell the leg from an otherwise equal one.
#[derive(PartialEq, Eq)]
struct TwinMarks<'a> {
    note: &'a str,
    metadata: &'a str,
    sites: [Option<NodeId>; 2],
    /// The payers of the sale that a refund names.
    refunded: Option<&'a AccountList>,
}

impl<'a> TwinMarks<'a> {
    fn of(leg: &'a OneLeg) -> Self {
        Self {
            note: leg.details.note.as_deref().unwrap_or_default(),
            metadata: leg.details.metadata.as_stored(),
            sites: [leg.site, leg.payee_site],
            refunded: leg.lookup.as_ref().and_then(|lookup| lookup.payers.as_ref()),
        }
    }

    fn hash_into(&self, hasher: &mut Hasher) {
        hasher.text(self.note).text(self.metadata);
        for site in &self.sites {
            hasher.text(site.as_ref().map_or("", NodeId::as_str));
        }

        let refunded: Vec<_> = self.refunded.into_iter().flat_map(AccountList::iter).collect();
        hasher.number(refunded.len() as u64);
        for payer in refunded {
            payer.hash_into(hasher);
        }
    }
}

/// Returns the marks of the positional legs that pay the same as another one, but have other marks. Swapping two such
/// legs would not change the plain hash.
fn distinct_twins(legs: &[OneLeg]) -> Vec<TwinMarks<'_>> {
    // The fast path: the legs of most batches have no marks, or all the same.
    if legs.iter().all(|leg| TwinMarks::of(leg) == TwinMarks::of(&legs[0])) {
        return Vec::new();
    }

    let mut by_terms: BTreeMap<_, Vec<TwinMarks<'_>>> = BTreeMap::new();
    for leg in legs.iter().filter(|leg| leg.position.is_some() && !leg.details.ends_hold()) {
        let sale = leg.lookup.as_ref().and_then(|lookup| lookup.payment.as_deref());
        let terms = (leg.from.first(), leg.to.first(), leg.amount, leg.details.refund_of, sale);
        by_terms.entry(terms).or_default().push(TwinMarks::of(leg));
    }
    by_terms.retain(|_, twins| twins.iter().any(|twin| *twin != twins[0]));

    // A retry may name another site, unless the sites tell the legs apart.
    for twins in by_terms.values_mut() {
        if twins.iter().all(|twin| twin.sites == twins[0].sites) {
            for twin in twins {
                twin.sites = [None, None];
            }
        }
    }
    by_terms.into_values().flatten().collect()
}

impl Client {
    /// Has the legs of a batch record its keys, and asks their payers about those keys. The last key names the positional
    /// legs. If a site cannot tell yet, all legs get a fault, so that none is sent.
    ///
    /// `as_sent` has the legs before their accounts were looked up, if any were.
    pub(in crate::client) async fn claim_batch_keys(
        &self,
        texts: &[String],
        as_sent: Option<&[OneLeg]>,
        legs: &mut [OneLeg],
        delivery: Delivery,
    ) -> KeyClaim {
        self.try_batch_keys(texts, as_sent, legs, delivery).await.unwrap_or_else(|error| {
            for leg in legs {
                leg.record_fault(Err(error.clone().into()));
            }
            KeyClaim::Valid
        })
    }

    async fn try_batch_keys(
        &self,
        texts: &[String],
        as_sent: Option<&[OneLeg]>,
        legs: &mut [OneLeg],
        delivery: Delivery,
    ) -> Result<KeyClaim, ClientError> {
        let [hash, _] = hashes_of(as_sent.unwrap_or(&*legs));
        let mut keys: Vec<_> = texts.iter().map(|text| OrderKey::new(OrderKind::Batch, text, hash)).collect();
        keys.dedup();

        let mut by_site: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let parts = assign_keys(legs, &keys);
        for key in &keys {
            for part in &parts {
                by_site.entry(part.home()).or_default().push((*part, *key));
            }
        }
        let mut searches = Vec::new();
        for (site, questions) in by_site {
            searches.push(self.find_uses_at(site, questions, delivery));
        }
        let uses = try_join_all(searches).await?.concat();

        if let Some((part, _)) = uses.iter().find(|(_, used)| used.1 != hash) {
            let recorded = uses.iter().map(|(_, used)| used.1).collect();
            let legs = as_sent.unwrap_or(&*legs);
            let others = self.hashes_of_other_orders(legs, recorded, part.home(), delivery.left()).await?;

            // The key that names the legs is reported first, because a search for it finds all of them.
            let is_misused = |key: &OrderKey| uses.iter().any(|(_, used)| used.0 == key.0 && others.contains(&used.1));
            if let Some(position) = keys.iter().rposition(is_misused) {
                return Ok(KeyClaim::Used(texts[position].clone()));
            }
        }

        Ok(match (&keys[..], texts) {
            ([other, _], [_, name]) => KeyClaim::Unrecorded(key_records(legs, *other, name, &uses)),
            _ => KeyClaim::Valid,
        })
    }

    /// Returns the parts at a site that have recorded a key, each with that key and its hash of the legs. A silent site
    /// has none, so that a till works offline.
    ///
    /// # Errors
    /// The site's index has not caught up in time, or the site has answered only some of the questions.
    async fn find_uses_at(
        &self,
        site: NodeId,
        questions: Vec<(AccountId, OrderKey)>,
        delivery: Delivery,
    ) -> Result<Vec<(AccountId, OrderKey)>, ClientError> {
        let mut uses = Vec::new();
        let mut has_answered = false;

        let mut rest = &questions[..];
        while !rest.is_empty() {
            let within = delivery.left();
            let is_responding = has_answered;
            let (count, patience) = match is_responding {
                true => (QUESTIONS_AT_ONCE, within),
                false => (FIRST_QUESTIONS, self.patience_with(site, within)),
            };
            let (chunk, later) = rest.split_at(rest.len().min(count));

            let mut asked = Vec::new();
            for same_key in chunk.chunk_by(|one, next| one.1 == next.1) {
                let parts = same_key.iter().map(|(part, _)| *part).collect();
                asked.push(self.find_recorded(parts, same_key[0].1, patience, within));
            }

            let mut outage = None;
            for answer in join_all(asked).await.into_iter().flatten() {
                match answer {
                    Ok(used) => {
                        has_answered = true;
                        uses.extend(used);
                    }
                    Err(error @ ClientError::NotReady(_)) => return Err(error),
                    Err(error) if is_outage(&error) => outage = Some(error),
                    // The site keeps no keys, or would reject the leg too.
                    Err(_) => {}
                }
            }

            match outage {
                None => rest = later,
                Some(error) if is_responding => return Err(error),
                // The site is only slow, so it gets these questions again, with more time.
                Some(_) if has_answered => {}
                Some(_) => break,
            }
        }
        Ok(uses)
    }

    /// Asks parts of one site about a key, and returns the answers.
    async fn find_recorded(
        &self,
        parts: Vec<AccountId>,
        key: OrderKey,
        patience: Duration,
        within: Duration,
    ) -> Vec<Result<Option<(AccountId, OrderKey)>, ClientError>> {
        let ask = |account: AccountId, others: Vec<AccountId>| async move {
            let details = Details { order_key: Some(key), ..Details::default() };
            let question = CallBody::Used { account, key: details, or_waiting: false, others };
            self.ask_until_indexed(account.home(), &question, patience, within).await
        };

        // The fast path: nearly all keys are new, which one call shows for all parts.
        if parts.len() > 1 {
            match ask(parts[0], parts[1..].to_vec()).await {
                Ok(ReplyBody::Unused {}) => return vec![Ok(None)],
                Ok(_) | Err(ClientError::Failed(_)) => {}
                Err(error) => return vec![Err(error)],
            }
        }

        let mut asked = Vec::new();
        for part in parts {
            let recorded = move |reply| use_in(Some(reply)).map(|(_, hash)| (part, OrderKey(key.0, hash.units())));
            asked.push(ask(part, Vec::new()).map_ok(recorded));
        }
        join_all(asked).await
    }

    /// Makes, for each payer, the first of these payments of 0 that is not refused. A silent site delays the batch only
    /// briefly.
    pub(in crate::client) async fn store_key_records(&self, records: &[OneLeg], within: Duration) {
        let patience = self.patience(within);
        let delivery = Delivery::new(Wait::Local, patience);
        let mut left: Vec<_> =
            records.iter().filter_map(|leg| leg.check(|payer| self.new_id_for(payer)).ok()).collect();

        let try_in_rounds = async {
            for _ in 0..RECORDING_LEGS {
                let mut lacking = BTreeSet::new();
                let round: Vec<_> = left.extract_if(.., |leg| lacking.insert(leg.from)).collect();
                if round.is_empty() {
                    break;
                }

                for (leg, result) in round.iter().zip(self.dispatch(&round, delivery).await) {
                    if result.is_ok_and(|receipt| !matches!(receipt.outcome, Outcome::Refused(_))) {
                        lacking.remove(&leg.from);
                    }
                }
                left.retain(|leg| lacking.contains(&leg.from));
            }
        };
        drop(timeout(patience, Box::pin(try_in_rounds)).await);
    }
}

/// Gives the last key to all positional legs, and the keys in turn to the first of the other legs. Returns the parts that
/// may pay those legs.
fn assign_keys(legs: &mut [OneLeg], keys: &[OrderKey]) -> BTreeSet<AccountId> {
    let mut in_turn = keys.iter().cycle().take(RECORDING_LEGS);
    let mut parts = BTreeSet::new();

    for leg in legs.iter_mut().filter(|leg| leg.can_record_key()) {
        let key = if leg.position.is_some() { keys.last() } else { in_turn.next() };
        if let Some(key) = key {
            leg.details.order_key = Some(*key);
            parts.extend(leg.possible_parts());
        }
    }
    parts
}

/// Returns a payment of 0 with `key` for each payer of each positional leg, unless `uses` shows that the payer has that key.
/// Its reference shows the `name` of the batch to whoever searches for the key.
fn key_records(legs: &[OneLeg], key: OrderKey, name: &str, uses: &[(AccountId, OrderKey)]) -> Vec<OneLeg> {
    let reference = reference_for(name, &format!("key-{:016x}", key.0));
    let details = Details { reference: Some(reference.into()), order_key: Some(key), ..Details::default() };
    let recorded: BTreeSet<_> = uses.iter().filter(|(_, used)| used.0 == key.0).map(|(part, _)| part.whole()).collect();

    let mut records = Vec::new();
    for leg in legs.iter().filter(|leg| leg.position.is_some() && leg.can_record_key()) {
        records.extend(leg.from.iter().filter(|payer| !recorded.contains(&payer.whole())).map(|payer| OneLeg {
            kind: LegKind::Record,
            site: leg.site,
            manner: Manner { is_up_to: false, ..leg.manner },
            details: details.clone(),
            ..OneLeg::new(payer.into(), leg.to.first().into(), Amount::ZERO)
        }));
    }
    records
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the hash that a batch of equal payments with these notes and sites records.
    fn recorded_hash(rows: [(&str, &str); 2]) -> u64 {
        let mut legs = Vec::new();
        for (position, (note, site)) in rows.into_iter().enumerate() {
            legs.push(OneLeg {
                site: Some(site.parse().unwrap()),
                details: Details::new("", note, None).unwrap(),
                position: Some(position),
                ..OneLeg::new("A".parse().unwrap(), "B".parse().unwrap(), Amount::new(7))
            });
        }
        hashes_of(&legs)[0]
    }

    #[test]
    fn k4_legs_that_differ_only_in_their_notes_can_be_retried_at_another_site() {
        let first = recorded_hash([("rent", "B"), ("fee", "B")]);
        assert_eq!(first, recorded_hash([("rent", "C"), ("fee", "C")]));
        assert_ne!(first, recorded_hash([("fee", "C"), ("rent", "C")]));
        assert_ne!(recorded_hash([("fee", "B"), ("fee", "C")]), recorded_hash([("fee", "C"), ("fee", "B")]));
    }
}
