//! Clearing: the sums that the accounts of each site have paid to the accounts of each other site in a period.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::journal::Coverage;
use crate::client::{Client, ClientError};
use crate::types::text::SearchText;
use crate::types::{AccountId, NodeId, Unit};
use crate::wire::client::{Movement, MovementKind};

/// A request for a clearing report.
pub(crate) struct ClearingQuery {
    pub(crate) period_ms: Range<u64>,
    /// Only the lines with this site on either side.
    pub(crate) site: Option<NodeId>,
    /// Only the movements whose payer or payee has this text in its name.
    pub(crate) contains: Option<String>,
}

/// The payments between sites in a period.
pub(crate) struct Clearing {
    pub(crate) coverage: Coverage,
    /// The lines, ordered by unit and then by their sites.
    pub(crate) lines: Vec<ClearingLine>,
}

/// The payments from the accounts of one site to the accounts of another site.
pub(crate) struct ClearingLine {
    /// The home of the payers.
    pub(crate) from: NodeId,
    /// The home of the payees.
    pub(crate) to: NodeId,
    pub(crate) unit: Unit,
    sums: ClearingSums,
    /// The net sum of this line minus that of the opposite direction. It is negative if `to` owes `from`.
    owes: i128,
}

impl ClearingLine {
    /// Returns the figures, each with the title of its column.
    pub(crate) fn figures(&self) -> [(&'static str, i128); 4] {
        [("paid", self.sums.paid), ("refunded", self.sums.refunded), ("net", self.sums.net()), ("owes", self.owes)]
    }
}

#[derive(Clone, Copy, Default)]
struct ClearingSums {
    paid: i128,
    refunded: i128,
}

impl ClearingSums {
    fn net(&self) -> i128 {
        self.paid - self.refunded
    }
}

impl Client {
    /// Sums up the movements that a report counts as credits and debits, by the homes of payer and payee.
    pub(crate) async fn clearing(&self, query: &ClearingQuery, page_within: Duration) -> Result<Clearing, ClientError> {
        let mut pages = self.movements(query.period_ms.clone(), page_within).await?;
        let search = query.contains.as_deref().map(SearchText::new);
        let matches = |account: AccountId| {
            search.as_ref().is_none_or(|text| text.is_in(&format!("{}@{}", account.name(), account.home())))
        };

        let mut by_sites = BTreeMap::<_, ClearingSums>::new();
        while let Some(movements) = pages.next(self).await? {
            for (Movement { kind, from, to, amount, .. }, _) in movements {
                let (payer, payee) = match (kind, from) {
                    (MovementKind::Payment | MovementKind::Replacement, Some(from)) => (from, to),
                    (MovementKind::Refund, Some(from)) => (to, from),
                    _ => continue,
                };
                let is_wanted = payer.home() != payee.home()
                    && query.site.is_none_or(|site| site == payer.home() || site == payee.home())
                    && (matches(payer) || matches(payee));
                if is_wanted {
                    let sums = by_sites.entry((pages.units.of(payer), payer.home(), payee.home())).or_default();
                    let sum = if kind == MovementKind::Refund { &mut sums.refunded } else { &mut sums.paid };
                    *sum += i128::from(amount.units());
                }
            }
        }

        let lines = by_sites.iter().map(|(&(unit, from, to), &sums)| {
            let opposite = by_sites.get(&(unit, to, from)).map_or(0, ClearingSums::net);
            ClearingLine { from, to, unit, sums, owes: sums.net() - opposite }
        });
        Ok(Clearing { lines: lines.collect(), coverage: pages.coverage })
    }
}
