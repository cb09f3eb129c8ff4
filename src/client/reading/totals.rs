//! Totals of payments by the values of their metadata.
//!
//! The client adds up the pages of a list, so totals have the same filters and permissions as that list. It keeps
//! one page and the sums in memory.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::client::{Client, ClientError, FromNode, Gaps, ListedPayment, MetadataError, PaymentsQuery};
use crate::ledger::metadata::MetadataKeys;
use crate::types::{Height, Unit, UnitTable};
use crate::wire::client::LIST_PAGE_MAX;
use crate::wire::offload::offload;

const GROUP_KEYS_MAX: usize = 3;

const LINES_MAX: usize = 100_000;

/// The totals of settled payments, grouped by metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PaymentTotals {
    /// The height of the chain up to which payments are counted.
    pub height: Height,
    /// The lines, ordered by their values, and then by unit.
    pub lines: Vec<TotalsLine>,
    /// The number of refunds that matched the query. They are skipped, because a refund counts under its sale.
    pub skipped_refunds: u64,
    /// The reasons why payments or refunds may be missing, such as an offline site. `None` if there is none.
    pub gaps: Option<Gaps>,
}

/// The sums of the payments that have the same values and the same unit.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TotalsLine {
    /// The value of each key by which the payments are grouped, or `None` if these payments lack that key.
    pub values: Vec<Option<String>>,
    /// The unit, in whose smallest part the sums are.
    pub unit: Unit,
    /// The number of payments. A payment with several payers counts once.
    pub payments: u64,
    /// The sum of their amounts.
    pub paid: i128,
    /// The sum of their settled refunds, whenever those were made.
    pub refunded: i128,
}

impl TotalsLine {
    /// Returns the sum that was paid and not refunded.
    pub fn net(&self) -> i128 {
        self.paid - self.refunded
    }
}

/// The reason why there are no totals. A partial sum is never returned.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TotalsError {
    /// A key is invalid or given twice, or there are more than three.
    #[error("cannot group the payments: {0}")]
    Keys(#[from] MetadataError),
    /// The query has `unsettled` or `before`.
    #[error("Totals cover a whole list of settled payments and their settled refunds. Omit `unsettled` and `before`.")]
    PartialList,
    /// The payments have too many different values.
    #[error("The totals would have more than {LINES_MAX} lines. Group by fewer keys, or choose a shorter period.")]
    TooManyLines,
    /// A page of the list could not be read.
    #[error(transparent)]
    Client(#[from] ClientError),
}

impl Client {
    /// Adds up the settled payments that [`Client::list_payments`] lists for a query, by up to three metadata keys.
    ///
    /// A refund counts under the metadata and the date of its sale, so a later refund changes the totals of a past
    /// period. Check [`PaymentTotals::gaps`] before you bill. Each page of 1,000 payments may take `page_within`.
    ///
    /// # Errors
    /// [`TotalsError`].
    pub async fn payment_totals(
        &self,
        query: &PaymentsQuery,
        group_by: &[&str],
        page_within: Duration,
    ) -> Result<FromNode<PaymentTotals>, TotalsError> {
        if query.unsettled || query.before.is_some() {
            return Err(TotalsError::PartialList);
        }
        let mut groups = MetadataGroups::new(group_by)?;

        // Later pages have only older payments, so the first page determines what the totals cover.
        let mut query = PaymentsQuery { count: LIST_PAGE_MAX as u64, ..query.clone() };
        let check = self.check_period(query.to_ms, false, page_within).await?;
        let FromNode { node, told: mut page } = self.list_payments(&query, page_within).await?;
        let height = page.height;
        let mut gaps = page.gaps.take();
        check.correct(&mut gaps, height);

        loop {
            groups.add_page(page.payments, &self.known_units())?;
            let Some(next) = page.next else { break };
            query.before = Some(next);
            page = self.list_payments(&query, page_within).await?.told;
        }

        let skipped_refunds = groups.skipped_refunds;
        let lines = offload(groups.by_values.len(), move || groups.into_lines()).await;
        Ok(FromNode { node, told: PaymentTotals { height, lines, skipped_refunds, gaps } })
    }
}

/// The sums of the rows of a list so far.
#[derive(Default)]
struct MetadataGroups {
    keys: MetadataKeys,
    by_values: foldhash::HashMap<(Vec<Option<String>>, Unit), GroupSums>,
    skipped_refunds: u64,
    /// The last row, whose payment may continue on the next page.
    previous: Option<ListedPayment>,
}

#[derive(Default)]
struct GroupSums {
    payments: u64,
    paid: i128,
    refunded: i128,
}

impl MetadataGroups {
    fn new(group_by: &[&str]) -> Result<Self, MetadataError> {
        if group_by.len() > GROUP_KEYS_MAX {
            return Err(MetadataError::TooManyKeys(GROUP_KEYS_MAX));
        }
        Ok(Self { keys: MetadataKeys::new(group_by.iter().copied())?, ..Self::default() })
    }

    fn add_page(&mut self, rows: Vec<ListedPayment>, units: &UnitTable) -> Result<(), TotalsError> {
        for row in rows {
            let is_new = !self.previous.as_ref().is_some_and(|previous| is_same_request(previous, &row));
            if row.details.is_refund() {
                self.skipped_refunds += u64::from(is_new);
            } else {
                let values = self.keys.iter().map(|key| row.details.metadata.get(key).map(str::to_owned)).collect();
                let sums = self.by_values.entry((values, units.of(row.from))).or_default();
                sums.payments += u64::from(is_new);
                sums.paid += i128::from(row.amount.units());
                sums.refunded += i128::from(row.refunded.unwrap_or_default().min(row.amount).units());
            }
            self.previous = Some(row);
        }

        if self.by_values.len() <= LINES_MAX { Ok(()) } else { Err(TotalsError::TooManyLines) }
    }

    fn into_lines(self) -> Vec<TotalsLine> {
        let groups = BTreeMap::from_iter(self.by_values).into_iter();
        let lines = groups.map(|((values, unit), GroupSums { payments, paid, refunded })| TotalsLine {
            values,
            unit,
            payments,
            paid,
            refunded,
        });
        lines.collect()
    }
}

/// Returns true if two adjacent rows are parts of one payment by several payers, or of one refund to them. Two rows with
/// the same accounts are payments that two sites have made under one id.
fn is_same_request(one: &ListedPayment, next: &ListedPayment) -> bool {
    let are_parts = || match one.details.refund_of {
        Some(_) => one.from == next.from && one.to != next.to,
        None => one.to == next.to && one.from != next.from,
    };
    one.id == next.id
        && one.details.refund_of == next.details.refund_of
        && one.details.metadata == next.details.metadata
        && are_parts()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Metadata;
    use crate::types::Amount;

    fn sale(id: u128, from: &str, amount: u64, model: &str) -> ListedPayment {
        let mut row =
            ListedPayment::new(id.into(), from.parse().unwrap(), "api@B".parse().unwrap(), Amount::new(amount));
        row.details.metadata = Metadata::of_payment([("model", model)]).unwrap();
        row
    }

    fn totals(pages: impl IntoIterator<Item = Vec<ListedPayment>>) -> Result<Vec<TotalsLine>, TotalsError> {
        let mut groups = MetadataGroups::new(&["model"])?;
        pages.into_iter().try_for_each(|page| groups.add_page(page, &UnitTable::new(Unit::NONE)))?;
        Ok(groups.into_lines())
    }

    #[test]
    fn a_payment_with_several_payers_counts_once_even_across_pages() {
        let pages = [
            vec![sale(1, "ann@A", 1, ""), sale(2, "plan@A", 2, "large")],
            Vec::new(),
            vec![sale(2, "ann@A", 4, "large"), sale(3, "ann@A", 8, "large")],
        ];

        let lines = totals(pages).unwrap();
        let figures: Vec<_> = lines.iter().map(|line| (line.values[0].as_deref(), line.payments, line.paid)).collect();
        assert_eq!(figures, [(None, 1, 1), (Some("large"), 2, 14)]);
    }

    #[test]
    fn a_total_can_exceed_the_largest_amount() {
        let lines = totals([vec![sale(1, "A", u64::MAX, ""), sale(2, "A", u64::MAX, "")]]).unwrap();
        assert_eq!(lines[0].net(), 2 * i128::from(u64::MAX));
    }

    #[test]
    fn too_many_lines_are_an_error_instead_of_a_partial_sum() {
        let pages = (0..=LINES_MAX).map(|number| vec![sale(1, "A", 1, &number.to_string())]);
        assert_eq!(totals(pages), Err(TotalsError::TooManyLines));
    }
}
