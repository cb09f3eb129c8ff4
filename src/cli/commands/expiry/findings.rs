//! Finds the sweeps, ends and refills that a wrong clock or a long outage has harmed (E8). Changes nothing.
//!
//! The sweeps are among the payments to the rests. The homes name the other accounts in their statuses.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::super::schedule::rule_of;
use crate::client::{Client, ClientError, PaymentsQuery, ReadLevel, StatusReport, Sweep};
use crate::ledger::{AccountState, ExpiryRule, OverdueReason, Refill, WholeBalance, ZoneName};
use crate::types::{AccountId, Amount};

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
    /// The next refill is more than two periods ahead. This refill wants the coming period.
    LateRefill(Refill),
    /// The term was counted from a wrong date. The end is counted from today, unless the rule has no term any more.
    WrongTerm { end_ms: Option<u64>, zone: ZoneName },
    /// A sweep has taken money that this part owes. The sweep has the amount to refund.
    SweptDebt { part: AccountId, sweep: Sweep },
    /// This part owes more than was swept.
    BadDebt { part: AccountId, amount: Amount },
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
        let of_voters = report.clocks.iter().filter(|(node, _)| !report.is_shop(**node));
        let mut leads_ms: Vec<_> = of_voters.map(|(_, lead)| lead.least_ms.midpoint(lead.most_ms)).collect();
        leads_ms.sort_unstable();
        let lead_ms = leads_ms.get(leads_ms.len().saturating_sub(1) / 2).copied().unwrap_or_default();
        Self { client, report, rules, within, bank_ms: client.now_ms().saturating_add_signed(lead_ms) }
    }

    /// Returns the accounts that the homes name.
    pub(in crate::cli::commands) fn named(&self) -> impl Iterator<Item = (AccountId, OverdueReason)> {
        let levels = self.report.nodes.values().flatten().filter_map(|status| status.levels.as_ref());
        levels.flat_map(|levels| levels.due.mistimed.iter().copied())
    }

    /// Returns the findings in an order in which they can be repaired. The search for sweeps ends at about `sweeps_max`.
    pub(in crate::cli::commands) async fn find(&self, sweeps_max: usize) -> Result<Vec<Finding>, ClientError> {
        let examined = iter(self.named()).map(|(account, why)| self.examine(account, why));
        let mut findings: Vec<_> = examined.buffered(READS_IN_FLIGHT).try_concat().await?;
        let named = findings.clone();
        for rest in self.rules.iter().map(|rule| rule.rest_to).collect::<BTreeSet<_>>() {
            let early = self.early_sweeps(rest, sweeps_max).await?;
            findings.extend(early.into_iter().filter(|finding| !named.contains(finding)));
        }
        Ok(findings)
    }

    /// Returns the sweeps to one rest that are dated in the future, and whose accounts are valid.
    async fn early_sweeps(&self, rest: AccountId, count_max: usize) -> Result<Vec<Finding>, ClientError> {
        let from_ms = self.bank_ms.saturating_add(AHEAD_MS);
        let sweeps = self.sweeps(PaymentsQuery { payee: Some(rest), from_ms, ..PaymentsQuery::default() }, count_max);
        let check = async |(account, sweep)| {
            let balance = self.balance(account).await?;
            let has_expired = balance.expires_ms.is_some_and(|end_ms| end_ms <= self.bank_ms);
            let is_valid = !has_expired && balance.state != AccountState::Closed;
            Ok(Vec::from_iter(is_valid.then_some(Finding { account, harm: Harm::EarlySweep(sweep) })))
        };
        iter(sweeps.await?).map(check).buffered(READS_IN_FLIGHT).try_concat().await
    }

    /// Checks what a home says about an account. Its list may be some seconds old.
    async fn examine(&self, account: AccountId, why: OverdueReason) -> Result<Vec<Finding>, ClientError> {
        let balance = self.balance(account).await?;
        let harms = match why {
            OverdueReason::NextTooLate => {
                let late = balance.refill.filter(|refill| refill.is_mistimed(self.bank_ms));
                let coming = |late: Refill| Refill { wanted_next_ms: Some(late.next_period_ms(self.bank_ms)), ..late };
                late.map(coming).map(Harm::LateRefill).into_iter().collect()
            }
            OverdueReason::WrongTerm => {
                let rule = rule_of(self.rules, account);
                let end_ms = rule.and_then(|rule| rule.end_of_new(self.bank_ms)?.ms().max(balance.expires_ms));
                let term = Harm::WrongTerm { end_ms, zone: rule.map(|rule| rule.zone.clone()).unwrap_or_default() };
                // A home of release 0.7.0 has not waited for the repair.
                let sweeps = if end_ms.is_some() { self.sweeps_of(account).await? } else { Vec::new() };
                std::iter::once(term).chain(sweeps.into_iter().map(Harm::EarlySweep)).collect()
            }
            OverdueReason::OwesAdvance => debts(&balance, self.sweeps_of(account).await?),
            _ => Vec::new(),
        };
        Ok(harms.into_iter().map(|harm| Finding { account, harm }).collect())
    }

    async fn balance(&self, account: AccountId) -> Result<WholeBalance, ClientError> {
        Ok(self.client.whole_balance(account, ReadLevel::Local, self.within).await?.told)
    }

    async fn sweeps_of(&self, account: AccountId) -> Result<Vec<Sweep>, ClientError> {
        let sweeps =
            self.sweeps(PaymentsQuery { payer: Some(account), ..PaymentsQuery::default() }, usize::MAX).await?;
        Ok(sweeps.into_iter().map(|(_, sweep)| sweep).collect())
    }

    /// Returns the sweeps among some payments that are not refunded, with their accounts.
    async fn sweeps(&self, mut query: PaymentsQuery, count_max: usize) -> Result<Vec<(AccountId, Sweep)>, ClientError> {
        let mut sweeps = Vec::new();
        loop {
            let page = self.client.list_payments(&query, self.within).await?.told;
            sweeps.extend(page.payments.iter().filter_map(|payment| Some((payment.from, Sweep::left_of(payment)?))));
            query.before = page.next;
            if query.before.is_none() || sweeps.len() >= count_max {
                return Ok(sweeps);
            }
        }
    }
}

/// Divides the debts that an account cannot pay among its sweeps.
fn debts(balance: &WholeBalance, mut sweeps: Vec<Sweep>) -> Vec<Harm> {
    let mut uncovered = balance.owed.saturating_sub(balance.total);
    let mut harms = Vec::new();
    for part in &balance.parts {
        let mut open = part.owed.saturating_sub(part.amount).min(uncovered);
        uncovered = uncovered.saturating_sub(open);
        for sweep in &mut sweeps {
            let amount = open.min(sweep.amount);
            if amount > Amount::ZERO {
                harms.push(Harm::SweptDebt { part: part.account, sweep: Sweep { amount, ..*sweep } });
                sweep.amount = sweep.amount.saturating_sub(amount);
                open = open.saturating_sub(amount);
            }
        }
        harms.extend((open > Amount::ZERO).then_some(Harm::BadDebt { part: part.account, amount: open }));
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
        let expected = [
            Harm::SweptDebt { part: at_b, sweep: sweep(1, 10) },
            Harm::SweptDebt { part: at_b, sweep: sweep(2, 5) },
            Harm::SweptDebt { part: at_c, sweep: sweep(2, 7) },
            Harm::BadDebt { part: at_c, amount: Amount::new(13) },
        ];
        assert_eq!(debts(&balance, vec![sweep(1, 10), sweep(2, 12)]), expected);
    }
}
