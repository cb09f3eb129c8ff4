//! Totals of payments by metadata.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

use super::{GapsJson, UnitJson, sum};
use crate::client::{FromNode, PaymentTotals, TotalsLine};
use crate::types::{Height, NodeId};

/// The rule that every reader of totals is told, because it changes the figures of a period that is over.
pub(crate) const REFUNDS_NOTICE: &str =
    "Refunds count under the metadata and the date of their sale, so a later refund changes these totals.";

/// The totals of settled payments, grouped by metadata.
#[derive(Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = PaymentTotals))]
pub(crate) struct PaymentTotalsJson {
    /// The height of the chain up to which payments are counted.
    height: Height,
    /// The node that answered.
    node: NodeId,
    /// Present if payments or refunds may be missing, for example because a site is offline.
    #[serde(skip_serializing_if = "Option::is_none")]
    incomplete: Option<GapsJson>,
    /// The lines, ordered by their values, and then by unit.
    lines: Vec<TotalsLineJson>,
    /// The number of refunds that matched the filters. They are skipped, because a refund counts under its sale.
    skipped_refunds: u64,
    /// An explanation for people of how refunds are counted.
    notice: String,
}

/// The sums of the payments with the same values and the same unit, in the smallest part of that unit.
#[derive(Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = TotalsLine))]
struct TotalsLineJson {
    /// The value of each key in `group_by`, or `null` if these payments lack that key.
    #[cfg_attr(feature = "http", schema(schema_with = super::schema::group_values))]
    metadata: BTreeMap<String, Option<String>>,
    /// The unit of the sums. Absent if the bank has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
    /// The number of payments. A payment with several payers counts once.
    payments: u64,
    /// The sum of their amounts.
    #[cfg_attr(feature = "http", schema(value_type = i64))]
    paid: Value,
    /// `paid` as a text.
    paid_text: String,
    /// The sum of their settled refunds, whenever those were made.
    #[cfg_attr(feature = "http", schema(value_type = i64))]
    refunded: Value,
    /// `refunded` as a text.
    refunded_text: String,
    /// `paid` minus `refunded`.
    #[cfg_attr(feature = "http", schema(value_type = i64))]
    net: Value,
    /// `net` as a text.
    net_text: String,
}

impl PaymentTotalsJson {
    pub(crate) fn new(group_by: &[&str], FromNode { node, told: totals }: FromNode<PaymentTotals>) -> Self {
        Self {
            height: totals.height,
            node,
            incomplete: GapsJson::of(node, totals.gaps.as_ref()),
            lines: totals.lines.into_iter().map(|line| TotalsLineJson::new(group_by, line)).collect(),
            skipped_refunds: totals.skipped_refunds,
            notice: REFUNDS_NOTICE.to_owned(),
        }
    }
}

impl TotalsLineJson {
    fn new(group_by: &[&str], line: TotalsLine) -> Self {
        let figures = [line.paid, line.refunded, line.net()];
        let [paid, refunded, net] = figures.map(sum).map(|[number, _]| number);
        let [paid_text, refunded_text, net_text] = figures.map(|figure| figure.to_string());

        let metadata = group_by.iter().map(|key| (*key).to_owned()).zip(line.values).collect();
        let unit = UnitJson::new(line.unit);
        Self { metadata, unit, payments: line.payments, paid, paid_text, refunded, refunded_text, net, net_text }
    }
}
