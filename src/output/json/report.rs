//! Lines of a report.

use serde::Serialize;
use serde_json::Value;

use super::{UnitJson, sum};
use crate::client::{PeriodReport, ReportLine};

/// The sums of a period, in the minor unit, such as cents. They may be negative.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = ReportLine))]
pub(crate) struct ReportLineJson {
    /// In a report by account: the account with all its sites, or `(new money)`. Absent in a total.
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<String>,
    /// In a report by site: the home site of the accounts, or `(new money)`. Absent in a total.
    #[serde(skip_serializing_if = "Option::is_none")]
    site: Option<String>,
    /// The unit of the sums. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
    /// The balance before the period.
    #[cfg_attr(feature = "http", schema(value_type = i64))]
    before: Value,
    /// `before` as a text.
    before_text: String,
    /// Payments that came in.
    #[cfg_attr(feature = "http", schema(value_type = i64))]
    credits: Value,
    /// `credits` as a text.
    credits_text: String,
    /// Payments that went out.
    #[cfg_attr(feature = "http", schema(value_type = i64))]
    debits: Value,
    /// `debits` as a text.
    debits_text: String,
    /// If the bank has made advances: the advances and repayments that came in, minus those that went out.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(value_type = Option<i64>))]
    advances: Option<Value>,
    /// `advances` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    advances_text: Option<String>,
    /// If the period has refills: those that came in, minus those that went out.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(value_type = Option<i64>))]
    refills: Option<Value>,
    /// `refills` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    refills_text: Option<String>,
    /// If the period has sweeps: the expired money that came in, minus that which went out.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(value_type = Option<i64>))]
    breakage: Option<Value>,
    /// `breakage` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    breakage_text: Option<String>,
    /// If money was created in the period: that money in the line `(new money)` and in a total, and otherwise 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(value_type = Option<i64>))]
    new_money: Option<Value>,
    /// `new_money` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    new_money_text: Option<String>,
    /// The balance after the period: `before + credits - debits + advances + refills + breakage + new_money`.
    #[cfg_attr(feature = "http", schema(value_type = i64))]
    after: Value,
    /// `after` as a text.
    after_text: String,
    /// With `unsettled`: the part of `credits` that is not settled yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(value_type = Option<i64>))]
    unsettled_credits: Option<Value>,
    /// `unsettled_credits` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    unsettled_credits_text: Option<String>,
    /// With `unsettled`: the part of `debits` that is not settled yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(value_type = Option<i64>))]
    unsettled_debits: Option<Value>,
    /// `unsettled_debits` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    unsettled_debits_text: Option<String>,
}

impl ReportLineJson {
    pub(crate) fn new(report: &PeriodReport, ReportLine { name, unit, sums }: &ReportLine) -> Self {
        let number = |figure| {
            let [number, _] = sum(figure);
            number
        };
        let [unsettled_credits, unsettled_debits] =
            [sums.unsettled_credits, sums.unsettled_debits].map(|figure| report.query.unsettled.then_some(figure));
        Self {
            account: (!report.query.by_site).then(|| name.clone()),
            site: report.query.by_site.then(|| name.clone()),
            unit: if *unit == report.units.own() { None } else { UnitJson::new(*unit) },
            before: number(sums.before),
            before_text: sums.before.to_string(),
            credits: number(sums.credits),
            credits_text: sums.credits.to_string(),
            debits: number(sums.debits),
            debits_text: sums.debits.to_string(),
            advances: report.has_advances.then(|| number(sums.advances)),
            advances_text: report.has_advances.then(|| sums.advances.to_string()),
            refills: report.has_refills.then(|| number(sums.refills)),
            refills_text: report.has_refills.then(|| sums.refills.to_string()),
            breakage: report.has_breakage.then(|| number(sums.breakage)),
            breakage_text: report.has_breakage.then(|| sums.breakage.to_string()),
            new_money: report.has_new_money.then(|| number(sums.new_money)),
            new_money_text: report.has_new_money.then(|| sums.new_money.to_string()),
            after: number(sums.after()),
            after_text: sums.after().to_string(),
            unsettled_credits: unsettled_credits.map(number),
            unsettled_credits_text: unsettled_credits.map(|figure| figure.to_string()),
            unsettled_debits: unsettled_debits.map(number),
            unsettled_debits_text: unsettled_debits.map(|figure| figure.to_string()),
        }
    }

    /// Returns the sums of all lines, for each unit.
    pub(crate) fn totals(report: &PeriodReport) -> Vec<Self> {
        let total = |unit| Self { account: None, site: None, ..Self::new(report, &report.total(unit)) };
        report.units.iter().map(total).collect()
    }
}
