//! Finds the lines that need money which an offline site has approved for an earlier line, but cannot settle.
//!
//! Another site would refuse such a line for good, so the line is left to the next run.

use std::collections::BTreeMap;

use super::end::End;
use super::lines::TransferLine;
use super::slice::Homes;
use super::stretches::site_of;
use crate::client::{Outcome, ReadLevel};
use crate::ledger::{Approval, PartBalance};
use crate::types::{AccountId, Amount, NodeId, TransferId, sum};

/// Maximum number of payees that are kept. Beyond it, a site's last credit stands for its credits to any account.
const PAYEES_MAX: usize = 100_000;

/// The approved lines that were in no block when their sites answered. A log is settled in order, so only the last
/// credit of a site to an account matters.
#[derive(Default)]
pub(super) struct UnsettledCredits {
    by_site: BTreeMap<NodeId, SiteCredits>,
    payees: usize,
}

#[derive(Default)]
struct SiteCredits {
    #[expect(clippy::disallowed_types, reason = "looked up, and never gone through")]
    by_payee: std::collections::HashMap<AccountId, TransferId, foldhash::fast::RandomState>,
    to_others: Option<TransferId>,
}

impl UnsettledCredits {
    /// Records the result of a line that was sent with this id.
    pub(super) fn record(&mut self, line: &TransferLine, id: TransferId, end: &End) {
        let (outcome, id) = match end {
            End::Approved(approval) => (&Outcome::Approved(*approval), id),
            End::PaidBefore(receipt) | End::Decided(receipt) => (&receipt.outcome, receipt.id.unwrap_or(id)),
            _ => return,
        };
        let Outcome::Approved(Approval { origin, height: None, .. }) = outcome else { return };

        let credits = self.by_site.entry(*origin).or_default();
        for payee in line.triplets().map(|triplet| triplet.to.whole()) {
            if self.payees < PAYEES_MAX || credits.by_payee.contains_key(&payee) {
                self.payees += usize::from(credits.by_payee.insert(payee, id).is_none());
            } else {
                credits.to_others = Some(id);
            }
        }
    }

    /// Returns true if another site than the line's own has credited one of its payers.
    pub(super) fn may_fund(&self, line: &TransferLine) -> bool {
        !self.of_other_sites(line).is_empty()
    }

    fn of_other_sites(&self, line: &TransferLine) -> Vec<(NodeId, TransferId)> {
        let mut found = Vec::new();
        for (site, credits) in self.by_site.iter().filter(|(site, _)| **site != site_of(line)) {
            let last_credit = |payer: AccountId| credits.by_payee.get(&payer.whole()).copied().or(credits.to_others);
            found.extend(line.triplets().filter_map(|triplet| Some((*site, last_credit(triplet.from)?))));
        }
        found
    }

    /// Settles the credits to the lists of payers in these lines. Otherwise a later payer would pay at once, in place of
    /// one whose money has not arrived.
    pub(super) async fn settle_for_lists(&self, homes: &Homes, lines: impl Iterator<Item = &TransferLine>) {
        let lists = lines.filter(|line| line.triplets().nth(1).is_some() && self.may_fund(line));
        let payer_by_site: BTreeMap<_, _> = lists.map(|line| (site_of(line), line.triplet.from.whole())).collect();
        for (site, payer) in payer_by_site {
            homes.client.balance_at_site(site, payer, ReadLevel::Fresh, homes.within).await;
        }
    }

    /// Returns a site whose credit does not reach the site of a line, unless the line can be paid in full without it.
    pub(super) async fn missing_site(&self, homes: &Homes, line: &TransferLine) -> Option<NodeId> {
        let Homes { client, within, .. } = homes;
        let site = site_of(line);
        let leg = line.leg(0.into());
        let mut credits = self.of_other_sites(line);

        // Each read settles the logs of all sites that it reaches.
        let mut funds = Amount::ZERO;
        for account in leg.payers().chain(line.is_refill().then_some(leg.to)) {
            if credits.is_empty() {
                return None;
            }
            let Some(balance) = client.balance_at_site(site, account.whole(), ReadLevel::Fresh, *within).await else {
                break;
            };
            credits.retain(|(origin, _)| balance.not_heard.contains(origin));

            let reachable = balance.parts.iter().filter(|part| !balance.not_heard.contains(&part.site));
            funds = sum([funds, sum(reachable.map(PartBalance::free)).saturating_sub(balance.owed)]);
        }
        if funds >= leg.amount {
            return None;
        }

        // A site may have settled its credit before it went offline.
        for (origin, id) in credits {
            if client.approval_at(site, id, *within).await.is_none() {
                return Some(origin);
            }
        }
        None
    }
}
