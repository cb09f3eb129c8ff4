//! `paxbank run --dry-run`: shows how a file is read and which rows are paid or held back, and sends nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use serde_json::{Value, json};

use super::balancing::LineFlags;
use super::conflicts::{GROWN_GROUP, LOOKUPS_IN_FLIGHT};
use super::end::{HeldBackReason, request_text};
use super::lines::{Checked, TransferLine};
use super::results::BUFFER_BYTES;
use super::slice::Homes;
use super::unsent::Unsent;
use crate::cli::{CommandFailure, Finished, Output, Printed, Report, print};
use crate::input::triplets::Triplet;
use crate::ledger::Price;
use crate::output::json::MetadataJson;
use crate::output::render::{metadata_text, set_amount, set_unit};
use crate::types::text::printable;
use crate::types::{Amount, TransferId, Unit};

/// Number of lines in the preview for people, and of further conflicts and unsent lines. JSON has all of them.
const LINES_SHOWN: u64 = 10;

/// The result that the ledger has in store for a line.
enum Forecast {
    New,
    PaidBefore(TransferId),
    Conflict(String),
    HeldBack(HeldBackReason),
}

impl Forecast {
    /// Returns true if no payment has the line's reference.
    fn is_unpaid(&self) -> bool {
        matches!(self, Self::New | Self::HeldBack(_))
    }

    fn reason_to_hold_back(&self) -> Option<HeldBackReason> {
        if let Self::HeldBack(reason) = self { Some(*reason) } else { None }
    }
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
    held_back: u64,
    /// The lines that wait for a site, and hold back the lines which depend on them.
    unsent: Unsent,
    /// The keys of the series that have a conflict.
    ended_series: BTreeSet<u128>,
    /// The sums of the amounts, by the name of their unit.
    totals: BTreeMap<String, (Unit, i128)>,
}

impl Preview {
    pub(super) fn new(
        output: Output,
        flags: LineFlags,
        window: usize,
        Checked { columns, skipped, .. }: &Checked,
    ) -> Self {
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
            held_back: 0,
            unsent: if window == 1 { Unsent::in_order() } else { Unsent::default() },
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

    /// Like [`Self::show`], for lines that are paid together. A group with paid rows cannot have new ones, and a
    /// group is held back as a whole.
    pub(super) async fn show_group(mut self, homes: &Homes, lines: Vec<TransferLine>) -> Finished {
        let all: Vec<_> = iter(lines).map(|line| forecast(homes, line)).buffered(LOOKUPS_IN_FLIGHT).collect().await;
        let is_used = all.iter().any(|(_, forecast)| !forecast.is_unpaid());
        let held_back = all.iter().find_map(|(_, forecast)| forecast.reason_to_hold_back());

        for (line, mut forecast) in all {
            if is_used && forecast.is_unpaid() {
                forecast = Forecast::Conflict(GROWN_GROUP.to_owned());
            } else if let Some(reason) = held_back
                && !is_used
            {
                forecast = Forecast::HeldBack(reason);
            }
            self.add(&line, forecast);
        }
        self.finish()
    }

    fn finish(mut self) -> Finished {
        let status = u8::from(self.conflicts > 0);
        if self.output == Output::Human {
            let report = Report { human: format!("{}{}", self.text, self.summary()), json: Value::Null };
            return Finished { report: Some(report), status };
        }

        let Self { paid_before, conflicts, held_back, .. } = self;
        let total = |(unit, total): &(Unit, i128)| json!({ "unit": unit.name(), "total_text": total.to_string() });
        let totals: Value = self.totals.values().map(total).collect();
        let counts = format!("\"paid_before\":{paid_before},\"conflicts\":{conflicts},\"held_back\":{held_back}");
        self.text.push_str(&format!("],\"totals\":{totals},{counts}}}\n"));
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
            forecast = Forecast::HeldBack(HeldBackReason::FailedSeries);
        } else if let Forecast::New = forecast
            && let Some(reason) = self.unsent.reason_to_wait(line)
        {
            forecast = Forecast::HeldBack(reason);
        }

        let awaits_site = forecast.reason_to_hold_back().is_some_and(|reason| reason != HeldBackReason::FailedSeries);
        if awaits_site {
            self.held_back += 1;
            self.unsent.add(line);
        }
        let is_conflict = matches!(forecast, Forecast::Conflict(_));
        if is_conflict {
            self.conflicts += 1;
            self.ended_series.extend(series);
        }
        self.count += 1;
        self.paid_before += u64::from(matches!(forecast, Forecast::PaidBefore(_)));

        let is_notable = is_conflict && self.conflicts <= LINES_SHOWN || awaits_site && self.held_back <= LINES_SHOWN;
        match self.output {
            Output::Human if self.count <= LINES_SHOWN || is_notable => {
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
        let held_back = match self.held_back {
            0 => String::new(),
            count => format!(" A real run would hold back {count} of them now."),
        };
        format!("{more}\n{} {payments}{sum}{used}.{held_back} Nothing was sent.", self.count)
    }
}

async fn forecast(homes: &Homes, line: TransferLine) -> (TransferLine, Forecast) {
    let forecast = match homes.look_up(&line).await {
        None => homes.foresee_hold_back(&line).await.map_or(Forecast::New, Forecast::HeldBack),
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
            Forecast::HeldBack(HeldBackReason::FailedSeries) => Some(" held back by that conflict".to_owned()),
            Forecast::HeldBack(reason) => Some(format!(" held back: {}", reason.why())),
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
        Forecast::HeldBack(reason) => {
            json["held_back"] = json!(true);
            json["message"] = json!(reason.why());
        }
    }

    set_amount(&mut json, "amount", amount);
    set_unit(&mut json, triplet.from);
    json
}
