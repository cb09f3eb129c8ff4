//! Finds the accounts that a shop has renewed while its clock was behind (E8, D7).
//!
//! No home can report them: only the shop knows of its lag, and a renewal that came out too short may have left no
//! trace in the account. So the search reads the shop's top-ups from the periods that its status lists.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::{Finding, Harm, READS_IN_FLIGHT, Search, SweepLimit, rule_of};
use crate::client::{ClientError, PaymentsQuery};
use crate::ledger::calendar::DAY_MS;
use crate::ledger::{AccountState, ClockLag, End, ExpiryRule, Schedule};
use crate::types::{AccountId, Height, NodeId};
use crate::wire::client::FailureCode;

/// A top-up with a wrong date.
#[derive(Clone, Copy)]
struct Renewal {
    dated_ms: u64,
    real_ms: u64,
    /// The expiry date that the shop has computed.
    end_ms: u64,
}

impl Renewal {
    /// Returns the expiry date that a correct clock would have given.
    fn right_end_ms(self, rule: &ExpiryRule) -> Option<u64> {
        if rule.end_of_new(self.dated_ms) == Some(End::At(self.end_ms)) {
            return rule.end_of_new(self.real_ms)?.ms();
        }

        // The rule has got another term since.
        self.end_ms.checked_add(self.real_ms.saturating_sub(self.dated_ms) / DAY_MS * DAY_MS)
    }
}

impl Search<'_> {
    /// Returns a `WrongTerm` for each such account, followed by the sweeps that can then be refunded.
    pub(super) async fn short_renewals(&self, limit: SweepLimit) -> Result<Vec<Finding>, ClientError> {
        if self.rules.is_empty() {
            return Ok(Vec::new());
        }

        let mut renewals = Vec::new();
        for status in self.report.nodes.values().flatten() {
            for lag in status.levels.iter().flat_map(|levels| &levels.due.lags).take(ClockLag::KEPT_MAX) {
                for height in self.heights_of_top_ups(status.node, lag, limit).await? {
                    renewals.extend(self.renewals_in_block(height, status.node, lag).await?);
                }
            }
        }

        // The last top-up of each account counts.
        renewals.sort_by_key(|(_, renewal)| renewal.real_ms);
        let by_account: BTreeMap<_, _> = renewals.into_iter().collect();
        let checked = iter(by_account).map(|(account, renewal)| self.check_renewal(account, renewal));
        checked.buffered(READS_IN_FLIGHT).try_concat().await
    }

    /// Returns the blocks in which a shop has paid into accounts that can expire. A list does not show renewals.
    async fn heights_of_top_ups(
        &self,
        shop: NodeId,
        lag: &ClockLag,
        limit: SweepLimit,
    ) -> Result<BTreeSet<Height>, ClientError> {
        let mut query = PaymentsQuery { from_ms: lag.from_ms, to_ms: lag.to_ms, ..PaymentsQuery::default() };
        let mut heights = BTreeSet::new();
        let mut listed = 0;
        loop {
            let page = self.client.list_payments(&query, self.within).await?.told;
            let of_shop = page.payments.iter().filter(|payment| payment.at.unwrap_or(payment.from.home()) == shop);
            let top_ups = of_shop.filter(|payment| rule_of(self.rules, payment.to.whole()).is_some());
            heights.extend(top_ups.map(|payment| payment.height));

            listed += page.payments.len();
            if limit.is_reached_by(listed) || page.next.is_none() {
                return Ok(heights);
            }
            query.before = page.next;
        }
    }

    async fn renewals_in_block(
        &self,
        height: Height,
        shop: NodeId,
        lag: &ClockLag,
    ) -> Result<Vec<(AccountId, Renewal)>, ClientError> {
        let blocks = match self.client.chain(None, height, Some(height), self.within).next().await {
            // A client that may not read the chain can still make the other repairs.
            Err(error) if error.has_code(FailureCode::BadCall) => Vec::new(),
            page => page?.unwrap_or_default(),
        };

        let entries = blocks.iter().flat_map(|block| block.entries()).filter(|(entry, ..)| entry.origin == shop);
        let renewals = entries.filter_map(|(entry, time_ms, details)| {
            let &Schedule::Renewal(end_ms) = details?.schedule.as_deref()? else { return None };
            let dated_ms = time_ms.filter(|ms| (lag.from_ms..lag.to_ms).contains(ms))?;
            let real_ms = dated_ms.saturating_add(lag.by_ms).min(self.bank_ms);
            let (_, payee, _) = entry.operation.triplet();
            Some((payee.whole(), Renewal { dated_ms, real_ms, end_ms }))
        });
        Ok(renewals.collect())
    }

    async fn check_renewal(&self, account: AccountId, renewal: Renewal) -> Result<Vec<Finding>, ClientError> {
        // The top-up of a replaced card has renewed its successor (C16).
        let account = self.balance(account).await?.replaced_by.unwrap_or(account);
        let Some(rule) = rule_of(self.rules, account) else { return Ok(Vec::new()) };
        let Some(right_ms) = renewal.right_end_ms(rule).filter(|ms| *ms > self.bank_ms) else { return Ok(Vec::new()) };

        // Only an operator can have set a date before that of the renewal, so such a date stays.
        let balance = self.balance(account).await?;
        let is_short = balance.expires_ms.is_some_and(|ms| (renewal.end_ms..right_ms).contains(&ms));
        if !is_short || balance.state == AccountState::Closed {
            return Ok(Vec::new());
        }

        // A sweep from before the top-up has nothing to do with the clock.
        let since = PaymentsQuery { payer: Some(account), from_ms: renewal.dated_ms, ..PaymentsQuery::default() };
        let sweeps = self.unrefunded_sweeps(since, SweepLimit::All).await?;

        let mut harms = vec![Harm::WrongTerm { end_ms: Some(right_ms), zone: rule.zone.clone() }];
        harms.extend(sweeps.into_iter().map(|(_, sweep)| Harm::EarlySweep(sweep)));
        Ok(harms.into_iter().map(|harm| Finding { account, harm }).collect())
    }
}
