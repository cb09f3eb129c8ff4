//! Recognizes the retry of an order whose key was recorded with cards that have been replaced since (C12).
//!
//! The recorded hash covers the numbers of the cards, and no entry shows the legs that were refused. So the client puts
//! the old cards back into the legs, until one of these forms has that hash.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::batch::hashes_of;
use crate::client::{Client, ClientError, OneLeg};
use crate::types::{AccountId, AccountList, NodeId};
use crate::wire::client::{AccountsQuery, LIST_PAGE_MAX};
use crate::wire::lists::ReplacedCard;

/// Number of legs that are hashed for all earlier forms of an order together.
const HASHED_LEGS_MAX: usize = 1 << 19;

impl Client {
    /// Returns the `recorded` hashes that match neither the legs nor an earlier form of them with replaced cards. Asks
    /// `site` for those cards.
    pub(super) fn hashes_of_other_orders<'a>(
        &'a self,
        legs: &'a [OneLeg],
        mut recorded: BTreeSet<u64>,
        site: NodeId,
        within: Duration,
    ) -> BoxFuture<'a, Result<BTreeSet<u64>, ClientError>> {
        Box::pin(async move {
            let own = hashes_of(legs);
            recorded.retain(|hash| !own.contains(hash));
            if recorded.is_empty() {
                return Ok(recorded);
            }

            // The first attempt had the cards of some earlier moment, or its caller has learned of one replacement late.
            let latest_first = self.replaced_cards_in(legs, site, within).await?;
            let undone = (0..latest_first.len()).flat_map(|last| [0..=last, last..=last]);
            for range in undone.take(HASHED_LEGS_MAX / legs.len().max(1)) {
                let earlier = hashes_of(&with_old_cards(legs, &latest_first[range]));
                recorded.retain(|hash| !earlier.contains(hash));
                if recorded.is_empty() {
                    break;
                }
                tokio::task::yield_now().await;
            }
            Ok(recorded)
        })
    }

    /// Returns the cards whose place the accounts of these legs have taken, the latest replacement first.
    async fn replaced_cards_in(
        &self,
        legs: &[OneLeg],
        site: NodeId,
        within: Duration,
    ) -> Result<Vec<ReplacedCard>, ClientError> {
        let mut cards = BTreeSet::new();
        for leg in legs {
            let lists = match &leg.lookup {
                Some(lookup) => Vec::from_iter(&lookup.payers),
                None => vec![&leg.from, &leg.to],
            };
            let accounts = lists.into_iter().flat_map(AccountList::iter);
            cards.extend(accounts.filter(|card| !card.lacks_home()).map(|card| card.whole()));
        }

        let mut replaced = Vec::new();
        for page in Vec::from_iter(cards).chunks(LIST_PAGE_MAX) {
            let query = AccountsQuery { replaced_by: page.to_vec(), ..AccountsQuery::default() };
            match self.replaced_cards(Some(site), query, within).await {
                Ok(cards) => replaced.extend(cards.into_iter().filter(|card| card.old != card.new)),
                // The site cannot tell, for example because it has no index.
                Err(ClientError::Failed(_)) => break,
                Err(error) => return Err(error),
            }
        }
        replaced.sort_by_key(|card| Reverse(card.time_ms));
        Ok(replaced)
    }
}

/// Returns the legs as they were before these replacements, of which the earliest comes last.
fn with_old_cards(legs: &[OneLeg], replacements: &[ReplacedCard]) -> Vec<OneLeg> {
    let old_by_new: BTreeMap<_, _> = replacements.iter().map(|card| (card.new, card.old)).collect();
    let earlier = |account: AccountId| match old_by_new.get(&account.whole()) {
        Some(old) if account.is_remote_part() => old.at(account.home()).unwrap_or(account),
        Some(old) => *old,
        None => account,
    };

    let mut legs = legs.to_vec();
    for OneLeg { from, to, lookup, .. } in &mut legs {
        let refunded = lookup.as_mut().and_then(|lookup| lookup.payers.as_mut());
        for list in [from, to].into_iter().chain(refunded) {
            // A list that has both cards stays as it is.
            if let Ok(with_old) = AccountList::new(list.iter().map(earlier)) {
                *list = with_old;
            }
        }
    }
    legs
}
