//! Prints the result of each line of `paxbank run` as it ends, and a summary.
//!
//! Results are not collected in memory. With JSON, [`Results::new`] opens one object, each result is added to its array
//! `transfers`, and [`Results::finish`] closes it with the summary.
//!
//! If a result cannot be written, the transfers go on, and the exit status reports their outcome.

use indicatif::ProgressBar;
use serde_json::json;

use super::book::{CallTimes, HistoryWriter};
use super::end::{End, HeldBackReason};
use super::kept_flags::Referenced;
use super::kept_refusals::{EndedRun, NEW_FILE_ADVICE, UNCHANGED_LINES};
use super::lines::TransferLine;
use super::run_files::BegunFiles;
use super::sender::ResultSink;
use crate::cli::{Finished, Output, Printed, Report, print, remark};
use crate::client::{Receipt, Transfer};
use crate::ledger::Price;
use crate::platform::streams::PIPE_WRITE_BYTES;
use crate::types::{Amount, TransferId, Unit};
use crate::wire::wall_clock_ms;

/// Approximate size of the pieces in which JSON is written, in bytes.
pub(super) const BUFFER_BYTES: usize = 1 << 16;

/// The printer and the counters of a run.
pub(super) struct Results {
    run: TransferId,
    output: Output,
    bar: ProgressBar,
    history: Option<HistoryWriter>,
    /// The result of the last write. After a failure or a closed pipe, no further line is written.
    printed: Printed,
    /// Output that is not written yet.
    buffer: String,
    approved: u64,
    /// Number of approved lines that were paid before.
    paid_before: u64,
    refused: u64,
    unknown: u64,
    not_sent: u64,
    /// Number of lines in `not_sent` that will never be sent.
    conflicts: u64,
    /// Number of lines for which money was at sites that could not be reached.
    out_of_reach: u64,
    /// Number of approved lines of `--all` whose payers may still have money.
    not_emptied: u64,
    /// True if a line without a reference was approved.
    has_paid_unreferenced: bool,
    /// `None` for a pipe.
    files: Option<BegunFiles>,
    referenced: Referenced,
    /// True if the user has passed the id of the run.
    is_resumed: bool,
}

impl Results {
    pub(super) fn new(
        run: TransferId,
        output: Output,
        bar: ProgressBar,
        history: Option<HistoryWriter>,
        files: Option<BegunFiles>,
        referenced: Referenced,
        is_resumed: bool,
    ) -> Self {
        let buffer = match output {
            Output::Json => format!("{{\"run_id\":\"{run}\",\"transfers\":["),
            Output::Human => String::new(),
        };
        Self {
            run,
            output,
            bar,
            history,
            printed: Printed::Yes,
            buffer,
            approved: 0,
            paid_before: 0,
            refused: 0,
            unknown: 0,
            not_sent: 0,
            conflicts: 0,
            out_of_reach: 0,
            not_emptied: 0,
            has_paid_unreferenced: false,
            files,
            referenced,
            is_resumed,
        }
    }

    /// Records that the references of the file do not protect all paid lines, because some were added later.
    pub(super) fn distrust_references(&mut self) {
        self.referenced = Referenced::Some;
    }

    fn count(&mut self, end: &End) {
        match end {
            End::Approved(_) => self.approved += 1,
            End::PaidBefore(..) => {
                self.approved += 1;
                self.paid_before += 1;
            }
            End::Decided(receipt) if receipt.is_approved() => {
                self.approved += 1;
                if receipt.was_paid_before() {
                    self.paid_before += 1;
                }
            }
            End::Refused(_) | End::Decided(_) => self.refused += 1,
            End::Unknown(_) | End::UnderWay => self.unknown += 1,
            End::NotSent(_) | End::HeldBack(_) => self.not_sent += 1,
        }
        if end.is_conflict() {
            self.conflicts += 1;
        }
        if matches!(end, End::Decided(receipt) if !receipt.out_of_reach.is_empty()) {
            self.out_of_reach += 1;
        }
    }

    /// Counts a line of `--all` that has not emptied its payers.
    fn note_money_left(&mut self, Transfer(_, from, ..): Transfer, receipt: &Receipt) {
        let left = receipt.balance.filter(|left| left.amount > Amount::ZERO);
        if let Some(left) = left {
            let amount = Unit::of(from).show(left.amount);
            self.flush();
            self.bar.suspend(|| remark(format_args!("{} still has {amount}", from.whole())));
        }
        let is_unread = receipt.balance.is_some_and(|left| left.is_incomplete);
        self.not_emptied += u64::from(left.is_some() || is_unread || !receipt.out_of_reach.is_empty());
    }

    fn result_count(&self) -> u64 {
        self.approved + self.refused + self.unknown + self.not_sent
    }

    /// Adds a line of text. Lines share a write as long as a pipe takes it at once, so that no line is ever torn.
    fn add_line(&mut self, text: &str) {
        if self.buffer.len() + text.len() >= PIPE_WRITE_BYTES.min(BUFFER_BYTES) {
            self.flush();
        }
        self.buffer.push_str(text);
        self.buffer.push('\n');
    }

    fn flush_buffer(&mut self) {
        if self.printed == Printed::Yes {
            self.printed = print(&self.buffer);
        }
        self.buffer.clear();
    }

    /// Deletes the files that a later run does not need. Returns true if the run is recorded as partly refused.
    fn end_files(&mut self, is_over: bool) -> bool {
        let Some(files) = self.files.take() else { return false };
        if !is_over {
            files.interrupt(self.approved + self.unknown == 0);
            return false;
        }

        files.end(EndedRun {
            run: self.run,
            ended_ms: wall_clock_ms(),
            approved: self.approved,
            refused: self.refused + self.conflicts,
            has_references: self.referenced == Referenced::All,
            is_dismissed: false,
        })
    }

    /// Returns advice on the lines that have failed. People tend to correct those, and to run everything again.
    fn advice_on_failures(&self, is_over: bool) -> Option<String> {
        const EARLIER_REFUSALS: &str =
            "These refusals may be the earlier ones, because a resumed run repeats the answers to unchanged lines.";
        const NEW_RUN: &str =
            "A new run of the whole file would pay the approved lines again, unless they have references.";

        if self.is_resumed && self.refused > 0 {
            // A line with a conflict may have been paid before it had a reference, so its reference is no protection.
            let has_references = self.referenced == Referenced::All && self.conflicts == 0;
            let advice = match (is_over, has_references) {
                (false, _) => return Some(EARLIER_REFUSALS.to_owned()),
                (true, true) => {
                    "To try them again, run the file without --run-id. Its references protect the paid lines."
                }
                (true, false) => NEW_FILE_ADVICE,
            };
            return Some(format!("{EARLIER_REFUSALS} {advice}"));
        }

        let is_at_risk = self.referenced != Referenced::All && self.approved > self.paid_before;
        if !is_over || !is_at_risk || self.refused + self.conflicts == 0 {
            return None;
        }
        if self.is_resumed {
            return Some(NEW_RUN.to_owned());
        }

        let advice =
            format!("If you correct the lines that failed, run the file with --run-id {}. {NEW_RUN}", self.run);
        Some(if self.refused > 0 { format!("{advice} {UNCHANGED_LINES} {NEW_FILE_ADVICE}") } else { advice })
    }

    /// Prints the summary of `total` lines. Lines without a result were not sent.
    pub(super) fn finish(mut self, total: u64, seconds: f64) -> Finished {
        self.flush();
        self.bar.finish_and_clear();
        if let Some(history) = self.history.take() {
            history.finish();
        }
        self.not_sent += total.saturating_sub(self.result_count());
        let Self { run, approved, paid_before, refused, unknown, not_sent, conflicts, .. } = self;

        // Running the file again would change nothing if each line is decided or has a conflict.
        let is_over = unknown == 0 && not_sent == conflicts;
        let is_recorded = self.end_files(is_over);

        if let Some(advice) = self.advice_on_failures(is_over) {
            remark(advice);
        }

        let mut status = exit_status(unknown, not_sent, refused);
        if status == 1 && self.has_paid_unreferenced && !is_recorded {
            remark(
                "Some lines were refused, but the exit status is 0, because this run cannot be recorded beside a file, \
                 and a script that retries it would pay the approved lines again. Give each line a reference.",
            );
            status = 0;
        }

        if self.not_emptied > 0 {
            remark(format_args!(
                "money may be left on the payers of {} of the lines, and repeating a line pays nothing more. When all \
                 sites are reachable, start a new run, and give the lines new references if they had any",
                self.not_emptied
            ));
        }

        if self.output == Output::Json {
            let mut summary = json!({
                "approved": approved, "paid_before": paid_before, "refused": refused, "unknown": unknown,
                "not_sent": not_sent, "seconds": seconds,
            });
            if self.not_emptied > 0 {
                summary["not_emptied"] = json!(self.not_emptied);
            }
            // The summary's fields are appended to the object that `new` has opened, so its first brace is dropped.
            self.buffer.push_str("],");
            self.buffer.push_str(summary.to_string().trim_start_matches('{'));
            self.buffer.push('\n');
            self.flush_buffer();
            return Finished { report: None, status };
        }

        let unsent = if not_sent == 0 { String::new() } else { format!(", {not_sent} not sent") };
        let before = match paid_before {
            0 => String::new(),
            count => format!(" ({count} of them before, with the same reference)"),
        };
        let mut human =
            format!("{approved} approved{before}, {refused} refused, {unknown} unknown{unsent} in {seconds:.3} s");
        if self.out_of_reach > 0 {
            human.push_str(&format!("\nMoney was out of reach for {} of them.", self.out_of_reach));
        }
        if !is_over {
            human.push_str(&format!(
                "\nTo resume, run the same file with --run-id {run} and the same flags. Nothing is paid twice."
            ));
        }
        Finished { report: Some(Report { human, json: json!(null) }), status }
    }
}

/// Returns the exit status of a run with these numbers of lines: 4 if an outcome is unknown, otherwise 3 if a line was
/// not sent, otherwise 1 if a line was refused, otherwise 0.
pub(super) fn exit_status(unknown: u64, not_sent: u64, refused: u64) -> u8 {
    match (unknown, not_sent, refused) {
        (0, 0, 0) => 0,
        (0, 0, _) => 1,
        (0, _, _) => 3,
        _ => 4,
    }
}

impl ResultSink for Results {
    fn record(&mut self, transfer: Transfer, line: &TransferLine, end: &End, times: CallTimes) {
        if let Some(record) = self.files.as_mut().and_then(|files| files.record.as_mut()) {
            record.record(line, end);
        }
        if let Some(history) = &mut self.history {
            history.write(transfer, end, times);
        }

        let leg = line.balancing.as_deref();
        match self.output {
            Output::Json => {
                let comma = if self.result_count() == 0 { "" } else { "," };
                self.buffer.push_str(comma);
                self.buffer.push_str(&end.json(transfer, leg).to_string());
                if self.buffer.len() >= BUFFER_BYTES {
                    self.flush_buffer();
                }
            }
            // After an interrupt, the summary counts the unsent lines, which are not printed one by one.
            Output::Human if *end == End::HeldBack(HeldBackReason::Interrupt) => {}
            Output::Human if self.printed == Printed::Yes => self.add_line(&end.text(transfer, leg)),
            Output::Human => {}
        }

        let approved_before = self.approved;
        self.count(end);
        self.has_paid_unreferenced |= self.approved > approved_before && !line.has_reference();
        if let End::Decided(receipt) = end
            && leg.is_some_and(|leg| leg.price == Price::All)
            && receipt.is_approved()
        {
            self.note_money_left(transfer, receipt);
        }
        self.bar.set_position(self.result_count());
    }

    fn flush(&mut self) {
        if self.output == Output::Human && !self.buffer.is_empty() {
            self.bar.clone().suspend(|| self.flush_buffer());
        }
    }
}
