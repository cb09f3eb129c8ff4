//! `paxbank run --dry-run`: shows how a file is read and which rows are paid, and sends nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use serde_json::{Value, json};

use super::balancing::LineFlags;
use super::conflicts::{GROWN_GROUP, LOOKUPS_IN_FLIGHT};
use super::end::request_text;
use super::lines::TransferLine;
use super::results::BUFFER_BYTES;
use super::slice::Homes;
use crate::cli::{CommandFailure, Finished, Output, Printed, Report, print};
use crate::input::table::{ColumnUses, SkippedRows};
use crate::input::triplets::Triplet;
use crate::ledger::Price;
use crate::output::json::MetadataJson;
use crate::output::render::{metadata_text, set_amount, set_unit};
use crate::types::text::printable;
use crate::types::{Amount, TransferId, Unit};

/// Number of lines in the preview for people, and of further conflicts. JSON has all of them.
const LINES_SHOWN: u64 = 10;

/// The result that the ledger has in store for a line.
enum Forecast {
    New,
    PaidBefore(TransferId),
    Conflict(String),
    /// An earlier row of its series is a conflict.
    HeldBack,
}

/// The preview of a file. It keeps no lines in memory.
pub(super) struct Preview {
    output: Output,
    flags: LineFlags,
    /// The output that is not written yet.
    text: String,
    printed: Printed,
    count: u64,
    shown: u64,
    paid_before: u64,
    conflicts: u64,
    /// The keys of the series that have a conflict.
    ended_series: BTreeSet<u128>,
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
        Self {
            output,
            flags,
            text,
            printed: Printed::Yes,
            count: 0,
            shown: 0,
            paid_before: 0,
            conflicts: 0,
            ended_series: BTreeSet::new(),
            totals: BTreeMap::new(),
        }
    }

    /// Prints the use of each column, the lines, and their sum.
    pub(super) async fn show(
        mut self,
        homes: &Homes,
        lines: impl Iterator<Item = io::Result<TransferLine>>,
    ) -> Result<Finished, CommandFailure> {
        let mut forecasts =
            iter(lines).map(async |line| io::Result::Ok(forecast(homes, line?).await)).buffered(LOOKUPS_IN_FLIGHT);
        while let Some(next) = forecasts.next().await {
            let (line, forecast) =
                next.map_err(|error| CommandFailure::usage(format!("the lines cannot be read back: {error}")))?;
            self.add(&line, forecast);
        }
        Ok(self.finish())
    }

    /// Like [`Self::show`], for lines that are paid together. A group with paid rows cannot have new ones.
    pub(super) async fn show_group(mut self, homes: &Homes, lines: Vec<TransferLine>) -> Finished {
        let all: Vec<_> = iter(lines).map(|line| forecast(homes, line)).buffered(LOOKUPS_IN_FLIGHT).collect().await;
        let is_used = all.iter().any(|(_, forecast)| !matches!(forecast, Forecast::New));

        for (line, forecast) in all {
            let has_grown = is_used && matches!(forecast, Forecast::New);
            self.add(&line, if has_grown { Forecast::Conflict(GROWN_GROUP.to_owned()) } else { forecast });
        }
        self.finish()
    }

    fn finish(mut self) -> Finished {
        let status = u8::from(self.conflicts > 0);
        if self.output == Output::Human {
            let report = Report { human: format!("{}{}", self.text, self.summary()), json: Value::Null };
            return Finished { report: Some(report), status };
        }

        let Self { paid_before, conflicts, .. } = self;
        let total = |(unit, total): &(Unit, i128)| json!({ "unit": unit.name(), "total_text": total.to_string() });
        let totals: Value = self.totals.values().map(total).collect();
        self.text
            .push_str(&format!("],\"totals\":{totals},\"paid_before\":{paid_before},\"conflicts\":{conflicts}}}\n"));
        self.flush();
        Finished { report: None, status: if self.printed == Printed::Failed { 2 } else { status } }
    }

    fn add(&mut self, line: &TransferLine, mut forecast: Forecast) {
        let Triplet { from, amount, .. } = line.triplet;
        let amount = (self.flags.price() != Price::All).then_some(amount);
        if let Some(amount) = amount {
            let unit = Unit::of(from);
            self.totals.entry(unit.name().to_owned()).or_insert((unit, 0)).1 += i128::from(amount.units());
        }

        let series = line.ordered_series();
        if series.is_some_and(|key| self.ended_series.contains(&key)) {
            forecast = Forecast::HeldBack;
        }
        let is_conflict = matches!(forecast, Forecast::Conflict(_));
        if is_conflict {
            self.conflicts += 1;
            self.ended_series.extend(series);
        }
        self.count += 1;
        self.paid_before += u64::from(matches!(forecast, Forecast::PaidBefore(_)));

        match self.output {
            Output::Human if self.count <= LINES_SHOWN || is_conflict && self.conflicts <= LINES_SHOWN => {
                self.shown += 1;
                self.text.push_str(&line_text(line, &forecast));
            }
            Output::Human => {}
            Output::Json => {
                self.text.push_str(if self.count == 1 { "" } else { "," });
                self.text.push_str(&line_json(line, amount, forecast).to_string());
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
        let more = match self.count - self.shown {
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
        let used = match (self.paid_before, self.conflicts) {
            (0, 0) => String::new(),
            (paid, 0) => format!(", {paid} of them paid before"),
            (paid, conflicts) => format!(", {paid} of them paid before and {conflicts} in conflict"),
        };
        format!("{more}\n{} {payments}{sum}{used}. Nothing was sent.", self.count)
    }
}

async fn forecast(homes: &Homes, line: TransferLine) -> (TransferLine, Forecast) {
    let forecast = match homes.look_up(&line).await {
        None => Forecast::New,
        Some(paid) if paid.pays(&line) || paid.may_begin(&line) => Forecast::PaidBefore(paid.first().id),
        Some(paid) => Forecast::Conflict(homes.conflict_text(&line, &paid).await),
    };
    (line, forecast)
}

fn line_text(TransferLine { triplet, details, balancing, .. }: &TransferLine, forecast: &Forecast) -> String {
    let parts = [
        Some(request_text(*triplet, balancing.as_deref())),
        details.reference.as_deref().map(|reference| format!("for {}", printable(reference))),
        details.refund_of.map(|id| format!("refund of {id}")),
        details.note.as_deref().map(|note| format!("({})", printable(note))),
        metadata_text(&details.metadata),
        match forecast {
            Forecast::New => None,
            Forecast::PaidBefore(id) => Some(format!(" paid before, with the id {id}")),
            Forecast::Conflict(why) => Some(format!(" conflict: {why}")),
            Forecast::HeldBack => Some(" held back by that conflict".to_owned()),
        },
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ") + "\n"
}

fn line_json(
    TransferLine { triplet, details, balancing, .. }: &TransferLine,
    amount: Option<Amount>,
    forecast: Forecast,
) -> Value {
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
    match forecast {
        Forecast::New => {}
        Forecast::PaidBefore(id) => json["paid_before"] = json!(id),
        Forecast::Conflict(why) => json["conflict"] = json!(why),
        Forecast::HeldBack => json["held_back"] = json!(true),
    }

    set_amount(&mut json, "amount", amount);
    set_unit(&mut json, triplet.from);
    json
}
