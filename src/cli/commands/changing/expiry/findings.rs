//! Finds the sweeps, expiry dates and refills that a wrong clock or a long outage has harmed (E8). Changes nothing.
//!
//! A *sweep* pays the money of an expired account to the `rest_to` account of its expiry rule. The search has four
//! sources: the accounts that the homes report in their statuses, the top-ups of shops whose clocks were behind, the
//! sweeps that are dated in the future, and the packs that are dated before the bank's first entry.

mod packs;
mod renewals;

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

pub(super) use self::packs::reload_reference;
use super::super::schedule::rule_of;
use crate::client::{Client, ClientError, ListedPayment, PaymentsQuery, ReadLevel, StatusReport, Sweep};
use crate::ledger::{AccountState, ExpiryRule, OverdueReason, Refill, WholeBalance, ZoneName};
use crate::types::{AccountId, Amount, Unit};

/// A sweep is dated in the future if it is this far ahead of the bank's time, in milliseconds.
const AHEAD_MS: u64 = 60_000;

/// Number of accounts that are read at once.
const READS_IN_FLIGHT: usize = 16;

/// The harm to one account, with the values that its repair needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::cli::commands) struct Finding {
    pub(in crate::cli::commands) account: AccountId,
    pub(in crate::cli::commands) harm: Harm,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::cli::commands) enum Harm {
    /// The account was swept although it is valid.
    EarlySweep(Sweep),
    /// The next refill is more than two periods ahead. The value is the corrected refill, due in the coming period.
    LateRefill(Refill),
    /// The expiry date was counted from a wrong date. `end_ms` is the correct one, or `None` if no rule has a term for
    /// the account any more.
    WrongTerm { end_ms: Option<u64>, zone: ZoneName },
    /// A sweep has taken credits whose pack had a wrong date. `amount` is the amount to load again.
    SweptPack(Sweep),
    /// Like `SweptPack`, but the account that got the sweep has since paid `reloaded`, which may have made up for it.
    DoubtfulPack { sweep: Sweep, reloaded: Amount },
    /// Credits whose pack has a wrong date are not swept yet, for example because they are held.
    WrongPack { amount: Amount },
    /// A sweep has taken money that this part needs for its debt. `sweep.amount` is the amount to refund, and
    /// `refunded` is the sum of the sweep's earlier refunds.
    SweptDebt { part: AccountId, sweep: Sweep, refunded: Amount },
    /// This part owes more than was swept. `payer` is the account of its site, if that can pay the amount.
    BadDebt { part: AccountId, amount: Amount, payer: Option<AccountId> },
}

/// The number of sweeps or other payments to read from one list.
#[derive(Clone, Copy)]
pub(in crate::cli::commands) enum SweepLimit {
    All,
    /// Stop after the page that reaches this number.
    About(usize),
}

impl SweepLimit {
    fn is_reached_by(self, count: usize) -> bool {
        matches!(self, Self::About(limit) if count >= limit)
    }
}

/// A search for harmed accounts.
pub(in crate::cli::commands) struct Search<'a> {
    client: &'a Client,
    report: &'a StatusReport,
    rules: &'a [ExpiryRule],
    within: Duration,
    /// The time that a majority of the voters has reached, in milliseconds since 1970.
    pub(super) bank_ms: u64,
}

impl<'a> Search<'a> {
    pub(in crate::cli::commands) fn new(client: &'a Client, report: &'a StatusReport, within: Duration) -> Self {
        let newest = report.believed().max_by_key(|status| status.height).and_then(|status| status.levels.as_ref());
        let rules = newest.map_or(&[][..], |levels| &levels.expiry_rules);
        let bank_ms = client.now_ms().saturating_add_signed(median_voter_lead_ms(report));
        Self { client, report, rules, within, bank_ms }
    }

    /// Returns the accounts that their homes report as mistimed, each with the reason.
    pub(in crate::cli::commands) fn reported_accounts(&self) -> impl Iterator<Item = (AccountId, OverdueReason)> {
        let levels = self.report.nodes.values().flatten().filter_map(|status| status.levels.as_ref());
        levels.flat_map(|levels| levels.due.mistimed.iter().copied())
    }

    /// Returns the findings in an order in which they can be repaired.
    pub(in crate::cli::commands) async fn find(&self, limit: SweepLimit) -> Result<Vec<Finding>, ClientError> {
        // A shop also reports its own cards among these, but without the day of the top-up.
        let mut reported = self.short_renewals(limit).await?;
        let renewed: BTreeSet<_> = reported.iter().map(|finding| finding.account).collect();
        let others = self.reported_accounts().filter(|(account, _)| !renewed.contains(account));
        let examined = iter(others).map(|(account, why)| self.examine(account, why));
        reported.extend(examined.buffered(READS_IN_FLIGHT).try_concat().await?);

        let sweep_payees: BTreeSet<_> = self.rules.iter().map(|rule| rule.rest_to).collect();
        let mut unreported = Vec::new();
        for payee in sweep_payees {
            let early = self.early_sweeps(payee, limit).await?;
            unreported.extend(early.into_iter().filter(|finding| !reported.contains(finding)));
        }
        unreported.extend(self.wrong_packs().await?);

        Ok(reported.into_iter().chain(unreported).collect())
    }

    /// Returns the sweeps to `payee` that are dated in the future, and whose accounts are still valid.
    async fn early_sweeps(&self, payee: AccountId, limit: SweepLimit) -> Result<Vec<Finding>, ClientError> {
        let from_ms = self.bank_ms.saturating_add(AHEAD_MS);
        let in_future = PaymentsQuery { payee: Some(payee), from_ms, ..PaymentsQuery::default() };
        let sweeps = self.unrefunded_sweeps(in_future, limit).await?;

        let checked = iter(sweeps).map(|(payment, sweep)| self.check_sweep(payment.from, sweep));
        let findings: Vec<_> = checked.buffered(READS_IN_FLIGHT).try_collect().await?;
        Ok(findings.into_iter().flatten().collect())
    }

    /// Returns a finding if the swept account is neither expired nor closed.
    async fn check_sweep(&self, account: AccountId, sweep: Sweep) -> Result<Option<Finding>, ClientError> {
        let balance = self.balance(account).await?;
        let has_expired = balance.expires_ms.is_some_and(|end_ms| end_ms <= self.bank_ms);
        let is_valid = !has_expired && balance.state != AccountState::Closed;
        Ok(is_valid.then_some(Finding { account, harm: Harm::EarlySweep(sweep) }))
    }

    /// Checks a home's report against the account as it is now, because the report may be some seconds old.
    async fn examine(&self, account: AccountId, why: OverdueReason) -> Result<Vec<Finding>, ClientError> {
        let balance = self.balance(account).await?;
        let harms = match why {
            OverdueReason::NextTooLate => Vec::from_iter(self.late_refill(balance)),
            OverdueReason::WrongTerm => self.wrong_term(account, balance.expires_ms).await?,
            OverdueReason::OwesAdvance => {
                // A pack account is swept many times, and only a sweep during the loan has taken the lender's money.
                let from_ms = if balance.packs.is_some() { self.indebted_since_ms(&balance).await? } else { 0 };
                let sweeps = self.sweeps_of(account, from_ms).await?.into_iter();
                let sweeps = sweeps.map(|(payment, sweep)| (sweep, payment.refunded.unwrap_or_default()));

                let mut harms = debts(&balance, sweeps.collect());
                for harm in &mut harms {
                    if let Harm::BadDebt { part, amount, payer } = harm {
                        *payer = self.payer_of_write_off(*part, *amount).await;
                    }
                }
                harms
            }
            _ => Vec::new(),
        };
        Ok(harms.into_iter().map(|harm| Finding { account, harm }).collect())
    }

    /// Returns the account of the site at which a part owes, if it can pay this amount.
    async fn payer_of_write_off(&self, part: AccountId, amount: Amount) -> Option<AccountId> {
        let payer = AccountId::of_node(part.home());
        let available = self.balance(payer).await.ok()?.available();
        (Unit::of(payer) == Unit::of(part) && available >= amount).then_some(payer)
    }

    fn late_refill(&self, balance: WholeBalance) -> Option<Harm> {
        let late = balance.refill.filter(|refill| refill.is_mistimed(self.bank_ms))?;
        let wanted_next_ms = Some(late.next_period_ms(self.bank_ms));
        Some(Harm::LateRefill(Refill { wanted_next_ms, ..late }))
    }

    /// Returns a `WrongTerm` with the corrected expiry date, followed by the sweeps that can then be refunded.
    async fn wrong_term(&self, account: AccountId, expires_ms: Option<u64>) -> Result<Vec<Harm>, ClientError> {
        let rule = rule_of(self.rules, account);
        let zone = rule.map_or_default(|rule| rule.zone.clone());

        // The term starts again today, but a repair never makes an account expire sooner.
        let end_from_today = rule.and_then(|rule| rule.end_of_new(self.bank_ms));
        let end_ms = end_from_today.and_then(|end| end.ms().max(expires_ms));
        let mut harms = vec![Harm::WrongTerm { end_ms, zone }];

        // The history may have such a sweep by release 0.7.0, which did not wait for the repair.
        if end_ms.is_some() {
            harms.extend(self.sweeps_of(account, 0).await?.into_iter().map(|(_, sweep)| Harm::EarlySweep(sweep)));
        }
        Ok(harms)
    }

    async fn balance(&self, account: AccountId) -> Result<WholeBalance, ClientError> {
        Ok(self.client.whole_balance(account, ReadLevel::Local, self.within).await?.told)
    }

    async fn sweeps_of(&self, account: AccountId, from_ms: u64) -> Result<Vec<(ListedPayment, Sweep)>, ClientError> {
        let from_account = PaymentsQuery { payer: Some(account), from_ms, ..PaymentsQuery::default() };
        self.unrefunded_sweeps(from_account, SweepLimit::All).await
    }

    /// Returns the sweeps that match a query, each with what is left of it after its refunds.
    async fn unrefunded_sweeps(
        &self,
        mut query: PaymentsQuery,
        limit: SweepLimit,
    ) -> Result<Vec<(ListedPayment, Sweep)>, ClientError> {
        let mut sweeps = Vec::new();
        loop {
            let page = self.client.list_payments(&query, self.within).await?.told;
            sweeps.extend(
                page.payments.into_iter().filter_map(|payment| Sweep::left_of(&payment).map(|left| (payment, left))),
            );

            if limit.is_reached_by(sweeps.len()) || page.next.is_none() {
                return Ok(sweeps);
            }
            query.before = page.next;
        }
    }
}

/// Returns how far the median voter's clock is ahead of the client's, or 0 if no voter has reported its clock.
fn median_voter_lead_ms(report: &StatusReport) -> i64 {
    let of_voters = report.clocks.iter().filter(|(node, _)| !report.is_shop(**node));
    let mut leads_ms: Vec<_> = of_voters.map(|(_, lead)| lead.least_ms.midpoint(lead.most_ms)).collect();
    leads_ms.sort_unstable();

    // Take the earlier of two middle clocks, because a majority has reached only that one.
    let lower_median = leads_ms.len().saturating_sub(1) / 2;
    leads_ms.get(lower_median).copied().unwrap_or_default()
}

/// Divides the debts that an account cannot pay among its sweeps, each of which comes with the sum of its refunds.
/// Any debt beyond the sweeps is a bad debt.
fn debts(balance: &WholeBalance, mut sweeps: Vec<(Sweep, Amount)>) -> Vec<Harm> {
    let mut account_shortfall = balance.owed.saturating_sub(balance.total);
    let mut harms = Vec::new();
    for part in &balance.parts {
        // The money of other parts also pays debts, so the parts together lack no more than the account does.
        let mut part_shortfall = part.owed.saturating_sub(part.amount).min(account_shortfall);
        account_shortfall = account_shortfall.saturating_sub(part_shortfall);

        for (sweep, refunded) in &mut sweeps {
            let amount = part_shortfall.min(sweep.amount);
            if amount > Amount::ZERO {
                harms.push(Harm::SweptDebt {
                    part: part.account,
                    sweep: Sweep { amount, ..*sweep },
                    refunded: *refunded,
                });
                sweep.amount = sweep.amount.saturating_sub(amount);
                part_shortfall = part_shortfall.saturating_sub(amount);
            }
        }

        if part_shortfall > Amount::ZERO {
            harms.push(Harm::BadDebt { part: part.account, amount: part_shortfall, payer: None });
        }
    }
    harms
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::PartBalance;
    use crate::types::{Height, Seq};

    #[test]
    fn e8_debts_get_no_more_than_was_swept_and_the_rest_is_named() {
        let [card, at_b, at_c, rest] = ["gift@A", "gift..A@B", "gift..A@C", "rest@A"].map(|name| name.parse().unwrap());
        let owing = |part: AccountId, owed| PartBalance {
            owed: Amount::new(owed),
            ..PartBalance::new(part, part.home(), Amount::ZERO, Amount::ZERO, Seq(0))
        };
        let balance = WholeBalance::new(card, Height(1), AccountState::Open, vec![owing(at_b, 15), owing(at_c, 20)]);
        let sweep = |id: u128, amount| Sweep { id: id.into(), to: rest, amount: Amount::new(amount) };
        let refunded = Amount::ZERO;
        let expected = [
            Harm::SweptDebt { part: at_b, sweep: sweep(1, 10), refunded },
            Harm::SweptDebt { part: at_b, sweep: sweep(2, 5), refunded },
            Harm::SweptDebt { part: at_c, sweep: sweep(2, 7), refunded },
            Harm::BadDebt { part: at_c, amount: Amount::new(13), payer: None },
        ];
        assert_eq!(debts(&balance, vec![(sweep(1, 10), refunded), (sweep(2, 12), refunded)]), expected);
    }
}
