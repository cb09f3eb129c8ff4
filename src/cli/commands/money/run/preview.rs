//! `paxbank run --dry-run`: shows how a file is read, and sends nothing.

use std::collections::BTreeMap;
use std::io;

use serde_json::{Value, json};

use super::balancing::LineFlags;
use super::end::request_text;
use super::lines::TransferLine;
use super::results::BUFFER_BYTES;
use crate::cli::{CommandFailure, Finished, Output, Printed, Report, print};
use crate::input::table::{ColumnUses, SkippedRows};
use crate::input::triplets::Triplet;
use crate::ledger::Price;
use crate::output::json::MetadataJson;
use crate::output::render::{metadata_text, set_amount, set_unit};
use crate::types::text::printable;
use crate::types::{Amount, Unit};

/// Number of lines in the preview for people. JSON has all of them.
const LINES_SHOWN: u64 = 10;

/// The preview of a file. It keeps no lines in memory.
pub(super) struct Preview {
    output: Output,
    flags: LineFlags,
    /// The output that is not written yet.
    text: String,
    printed: Printed,
    count: u64,
    /// The sums of the amounts, by the name of their unit.
    totals: BTreeMap<String, (Unit, i128)>,
}

impl Preview {
    pub(super) fn new(output: Output, flags: LineFlags, columns: &ColumnUses, skipped: &SkippedRows) -> Self {
        let text = match output {
            Output::Json => format!(
                "{{\"dry_run\":true,\"columns\":{},\"skipped\":{},\"transfers\":[",
                columns.json(),
                skipped.json()
            ),
            Output::Human if columns.is_empty() => {
                format!("{skipped}Without a header, the columns are FROM, TO and AMOUNT.\n\n")
            }
            Output::Human => format!("{skipped}{columns}\n"),
        };
        Self { output, flags, text, printed: Printed::Yes, count: 0, totals: BTreeMap::new() }
    }

    /// Prints the use of each column, the lines, and their sum.
    pub(super) fn show(
        mut self,
        lines: impl Iterator<Item = io::Result<TransferLine>>,
    ) -> Result<Finished, CommandFailure> {
        for line in lines {
            self.add(&line.map_err(|error| CommandFailure::usage(format!("the lines cannot be read back: {error}")))?);
        }
        if self.output == Output::Human {
            return Ok(Report { human: format!("{}{}", self.text, self.summary()), json: Value::Null }.into());
        }
        let total = |(unit, total): &(Unit, i128)| json!({ "unit": unit.name(), "total_text": total.to_string() });
        let totals: Value = self.totals.values().map(total).collect();
        self.text.push_str(&format!("],\"totals\":{totals}}}\n"));
        self.flush();
        Ok(Finished { report: None, status: if self.printed == Printed::Failed { 2 } else { 0 } })
    }

    fn add(&mut self, line: &TransferLine) {
        let Triplet { from, amount, .. } = line.triplet;
        let amount = (self.flags.price() != Price::All).then_some(amount);
        if let Some(amount) = amount {
            let unit = Unit::of(from);
            self.totals.entry(unit.name().to_owned()).or_insert((unit, 0)).1 += i128::from(amount.units());
        }
        self.count += 1;
        match self.output {
            Output::Human if self.count <= LINES_SHOWN => self.text.push_str(&line_text(line)),
            Output::Human => {}
            Output::Json => {
                self.text.push_str(if self.count == 1 { "" } else { "," });
                self.text.push_str(&line_json(line, amount).to_string());
                if self.text.len() >= BUFFER_BYTES {
                    self.flush();
                }
            }
        }
    }

    fn flush(&mut self) {
        if self.printed == Printed::Yes {
            self.printed = print(&self.text);
        }
        self.text.clear();
    }

    fn summary(&self) -> String {
        let more = match self.count.saturating_sub(LINES_SHOWN) {
            0 => String::new(),
            more => format!("and {more} more; --output json lists all\n"),
        };
        let total = |(unit, total): &(Unit, i128)| format!("{} {}", unit.signed_digits(*total), unit.name());
        let totals: Vec<_> = self.totals.values().map(|sum| total(sum).trim_end().to_owned()).collect();
        let sum = match totals.join(" and ") {
            totals if totals.is_empty() => totals,
            totals if self.flags.has_exact_amounts() => format!(" with {totals} in all"),
            totals => format!(" with at most {totals} in all"),
        };
        let payments = if self.count == 1 { "payment" } else { "payments" };
        format!("{more}\n{} {payments}{sum}. Nothing was sent.", self.count)
    }
}

fn line_text(TransferLine { triplet, details, balancing, .. }: &TransferLine) -> String {
    let parts = [
        Some(request_text(*triplet, balancing.as_deref())),
        details.reference.as_deref().map(|reference| format!("for {}", printable(reference))),
        details.refund_of.map(|id| format!("refund of {id}")),
        details.note.as_deref().map(|note| format!("({})", printable(note))),
        metadata_text(&details.metadata),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ") + "\n"
}

fn line_json(TransferLine { triplet, details, balancing, .. }: &TransferLine, amount: Option<Amount>) -> Value {
    let mut json = json!({
        "from": triplet.from, "to": triplet.to,
        "reference": details.reference, "note": details.note, "refund_of": details.refund_of,
    });
    if let Some(order) = balancing.as_ref().filter(|order| !order.others.is_empty()) {
        json["others"] = json!(order.others);
    }
    if let Some(metadata) = MetadataJson::of(&details.metadata) {
        json["metadata"] = json!(metadata);
    }
    set_amount(&mut json, "amount", amount);
    set_unit(&mut json, triplet.from);
    json
}
