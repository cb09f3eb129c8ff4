//! Requests about a payment or a hold with several payers, which treat it as one (L15).
//!
//! From format level 5, each payer of the list has an entry, so any one of them leads to all. Below that level, only
//! those that paid have one.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use tokio::time::Instant;

use super::cancelling::LOOKUP_WITHIN;
use super::holds::holders;
use super::leg::OneLeg;
use super::refunds::SEARCHES_MAX;
use crate::client::{Client, ClientError, Findings, Payer, Receipt, moment_after};
use crate::ledger::{Action, Found, LEVEL_WITH_PAYMENTS_OF_NOTHING, LEVEL_WITH_UNIT, Verdict};
use crate::types::{AccountId, AccountList, TransferId};

impl Findings {
    /// Returns the approved entries that move or hold money of other accounts than these payers.
    pub(crate) fn approved_for_others(&self, payers: &[Payer]) -> impl Iterator<Item = &Found> {
        self.found.iter().filter(move |found| {
            let is_named = |payer: &Payer| payer.account().is_none_or(|account| account.whole() == found.from.whole());
            matches!(found.verdict, Verdict::Approved(_))
                && matches!(found.action(), Action::Transfer { .. } | Action::Hold { .. })
                && !payers.iter().any(is_named)
        })
    }
}

impl Client {
    /// Cancels a payment with several payers, like [`Client::cancel`]. An approval has the total and each payer's
    /// share.
    ///
    /// From format level 5, [`Client::cancel`] with any one of the payers does the same. Below that level, it fails
    /// with [`ClientError::Conflict`] if only other accounts have paid under the id.
    ///
    /// # Errors
    /// As [`Client::cancel`].
    pub async fn cancel_list(
        &self,
        id: TransferId,
        payers: &AccountList,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        self.cancel_and_describe(id, &payers.iter().map(Payer::from).collect::<Vec<_>>(), deadline).await
    }

    /// Returns true if an id that is refused for a single payer may belong to a list which others have paid.
    pub(crate) async fn may_be_paid_by_others(&self, payers: &[Payer], all: &Findings) -> bool {
        let [payer] = payers else { return false };
        match (could_have_named(all, payers), payer.account()) {
            (Some(_), Some(part)) => self.leaves_payers_out(part).await,
            _ => false,
        }
    }

    /// Returns true if the site of `part` makes payments with several payers, and records only those that paid.
    pub(super) async fn leaves_payers_out(&self, part: AccountId) -> bool {
        let status = self.status_of(self.directory.serving_node(part.home()), LOOKUP_WITHIN).await;
        let levels = status.ok().and_then(|status| status.levels);
        levels.is_some_and(|levels| (LEVEL_WITH_UNIT..LEVEL_WITH_PAYMENTS_OF_NOTHING).contains(&levels.chain))
    }

    /// Adds the payers that a charge or a release leaves out, so that it ends its whole hold (Q4). They come last, and so
    /// pay only what the named ones have not held. A leg gets a fault if a silent site may have its hold, because that
    /// site could still decide the leg as it is. Returns all other legs unchanged.
    pub(super) async fn with_payers_of_holds<'a>(&self, legs: &'a [OneLeg], within: Duration) -> Cow<'a, [OneLeg]> {
        // The legs of one order may divide a hold among themselves. The first one then ends it for the other payers.
        let mut by_hold: BTreeMap<_, (usize, BTreeSet<AccountId>)> = BTreeMap::new();
        for (position, leg) in legs.iter().enumerate().filter(|(_, leg)| !leg.knows_hold && leg.fault.is_none()) {
            if let Some(hold) = leg.details.from_hold
                && !leg.details.is_refund()
            {
                let (_, named) = by_hold.entry((hold, leg.to.first())).or_insert((position, BTreeSet::new()));
                named.extend(leg.from.iter().map(|payer| payer.whole()));
            }
        }

        if by_hold.is_empty() {
            return Cow::Borrowed(legs);
        }

        let until = moment_after(Instant::now(), within / 2);
        let mut searches = Vec::new();
        for ((hold, _), (position, named)) in by_hold {
            searches.push(async move {
                let leg = &legs[position];
                let holders = match self.take_recent_payers(hold, leg) {
                    Some(payers) => payers,
                    None => match Box::pin(self.search_payers(hold, leg, until)).await {
                        Ok(payers) => payers?,
                        Err(error) => return Some((position, Err(error))),
                    },
                };
                let mut others = holders.iter().filter(|holder| !named.contains(&holder.whole())).peekable();
                others.peek()?;
                Some((position, Ok(AccountList::new(leg.from.iter().chain(others)).ok()?)))
            });
        }
        let completed: Vec<_> = iter(searches).buffer_unordered(SEARCHES_MAX).collect().await;

        let mut legs = Cow::Borrowed(legs);
        for (position, payers) in completed.into_iter().flatten() {
            let leg = &mut legs.to_mut()[position];
            match payers {
                Ok(payers) => leg.from = payers,
                Err(error) => leg.record_fault(Err(error.into())),
            }
        }
        legs
    }

    /// Like [`Self::payers_if_lacking`], but fails only if a site that may have the hold is still silent at `until`.
    async fn search_payers(
        &self,
        hold: TransferId,
        leg: &OneLeg,
        until: Instant,
    ) -> Result<Option<AccountList>, ClientError> {
        let left = || until.saturating_duration_since(Instant::now());
        let is_silence = |error: &ClientError| matches!(error, ClientError::Late(_) | ClientError::NoNode(_));

        // A search without time would show no silence, and a late retry must still get its first answer.
        if left().is_zero() {
            return Ok(None);
        }

        // The first search is short, because it also waits for sites that do not have the hold.
        let mut found = self.payers_if_lacking(hold, leg, LOOKUP_WITHIN.min(left() / 2)).await;
        if found.as_ref().is_err_and(is_silence) {
            found = self.payers_if_lacking(hold, leg, left()).await;
        }
        found.or_else(|error| if is_silence(&error) { Err(error) } else { Ok(None) })
    }

    /// Returns all payers that have money in a hold, if a leg names only some of them.
    ///
    /// # Errors
    /// The hold is not found, and a site that may have it is silent.
    pub(super) async fn payers_if_lacking(
        &self,
        hold: TransferId,
        leg: &OneLeg,
        within: Duration,
    ) -> Result<Option<AccountList>, ClientError> {
        let Ok(payers) = Payer::of_list(&leg.from, leg.site) else { return Ok(None) };
        let only_site = if leg.manner.is_alone { leg.site } else { None };
        let all = self.search_hold(only_site, hold, payers[0], within).await?;
        let own = self.narrow(&all, &payers);
        let Some(first) = own.holds().next() else {
            return own.not_heard.values().next().map_or(Ok(None), |error| Err(ClientError::of(error.clone())));
        };
        let parts = holders(first);
        if parts.iter().all(|part| payers.iter().any(|payer| payer.includes(*part))) {
            return Ok(None);
        }
        let names_parts = leg.from.first().is_remote_part();
        Ok(AccountList::new(parts.into_iter().map(|part| if names_parts { part } else { part.whole() })).ok())
    }
}

/// Returns an approved entry of another account whose payment could have named these payers, too.
pub(super) fn could_have_named<'a>(all: &'a Findings, payers: &'a [Payer]) -> Option<&'a Found> {
    let own = || all.found.iter().filter(|found| payers.iter().any(|payer| payer.includes(found.from)));
    // A site that has seen the request of the payer knows its payee.
    all.approved_for_others(payers).find(|other| own().all(|own| own.was_never_seen() || own.to == other.to))
}
