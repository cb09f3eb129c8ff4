//! `paxbank payments --group-by`: prints the totals of a list of payments by metadata.

use std::time::Duration;

use serde_json::Value;

use crate::cli::commands::shared::listing::{ListFormat, report_gaps};
use crate::cli::csv::Dialect;
use crate::cli::{CommandFailure, Finished, Output, Report, remark};
use crate::client::{AcceptedClosures, Client, FromNode, PaymentTotals, PaymentsQuery, TotalsError, TotalsLine};
use crate::ledger::metadata::MetadataKeys;
use crate::output::json::{self, PaymentTotalsJson, REFUNDS_NOTICE};
use crate::output::render::metadata_value_text;

pub(in crate::cli::commands) async fn read(
    client: &Client,
    query: &PaymentsQuery,
    group_by: &MetadataKeys,
    closures: &AcceptedClosures,
    page_within: Duration,
) -> Result<FromNode<PaymentTotals>, CommandFailure> {
    let keys: Vec<_> = group_by.iter().collect();
    let settlement = client.settle_for_period(&(query.from_ms..query.to_ms), false, closures, page_within).await?;
    let mut totals = client.payment_totals(query, &keys, page_within).await.map_err(|error| match error {
        TotalsError::Client(error) => error.into(),
        error => CommandFailure::usage(error.to_string()),
    })?;
    settlement.add_gaps(&mut totals.told.gaps, totals.told.height);
    Ok(totals)
}

/// Returns the output of the command. For people and CSV, the warnings go to stderr.
pub(in crate::cli::commands) fn show(
    totals: FromNode<PaymentTotals>,
    group_by: &MetadataKeys,
    output: Output,
    csv: Option<Dialect>,
) -> Finished {
    if output == Output::Json {
        let keys: Vec<_> = group_by.iter().collect();
        return Report { human: String::new(), json: json::value(&PaymentTotalsJson::new(&keys, totals)) }.into();
    }

    let PaymentTotals { lines, skipped_refunds, gaps, .. } = totals.told;
    report_gaps(ListFormat::Text, totals.node, gaps.as_ref(), None);
    match skipped_refunds {
        0 => remark(REFUNDS_NOTICE),
        count => remark(format_args!("{REFUNDS_NOTICE} Refunds skipped in the list: {count}.")),
    }

    let rows = match csv {
        Some(dialect) => {
            let rows = lines.iter().map(|line| dialect.totals_row(line));
            std::iter::once(dialect.totals_header(group_by)).chain(rows).collect()
        }
        None if lines.is_empty() => vec!["No payment was found.".to_owned()],
        None => aligned_rows(group_by, &lines),
    };
    Report { human: rows.join("\n"), json: Value::Null }.into()
}

/// Returns a table for people, with the values aligned to the left, and the figures to the right.
fn aligned_rows(group_by: &MetadataKeys, lines: &[TotalsLine]) -> Vec<String> {
    let titles = group_by.iter().chain(["payments", "paid", "refunded", "net", ""]).map(str::to_owned).collect();
    let table: Vec<Vec<String>> = std::iter::once(titles).chain(lines.iter().map(cells_of)).collect();

    let columns = table[0].len();
    let figures = group_by.iter().count()..columns - 1;
    let width_of = |column: usize| table.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<_> = (0..columns).map(width_of).collect();

    let pad = |(column, cell): (usize, &String)| {
        let width = widths[column];
        if figures.contains(&column) { format!("{cell:>width$}  ") } else { format!("{cell:<width$}  ") }
    };
    table.iter().map(|row| row.iter().enumerate().map(pad).collect::<String>().trim_end().to_owned()).collect()
}

fn cells_of(line: &TotalsLine) -> Vec<String> {
    let values = line.values.iter().map(|value| value.as_deref().map_or("(none)".to_owned(), metadata_value_text));
    let sums = [line.paid, line.refunded, line.net()].map(|sum| line.unit.signed_digits(sum));
    values.chain([line.payments.to_string()]).chain(sums).chain([line.unit.name().to_owned()]).collect()
}
