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
use super::lines::TransferLine;
use super::sender::ResultSink;
use crate::cli::moment::Zone;
use crate::cli::{Finished, Output, Printed, Report, print, remark};
use crate::client::{Receipt, Transfer};
use crate::platform::streams::PIPE_WRITE_BYTES;
use crate::types::{Amount, Unit};

/// Approximate size of the pieces in which JSON is written, in bytes.
pub(super) const BUFFER_BYTES: usize = 1 << 16;

/// The printer and the counters of a run.
pub(super) struct Results {
    output: Output,
    /// True if a line has failed when it leaves money behind.
    pub(super) must_empty_payers: bool,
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
    /// Number of lines in `not_sent` that a retry cannot pay either: conflicts, and the rows behind a failed one.
    blocked: u64,
    /// Number of lines for which money was at sites that could not be reached.
    out_of_reach: u64,
    /// Number of approved lines of `--all` whose payers may still have money.
    not_emptied: u64,
    /// Number of lines in `not_emptied` whose payers certainly have money left.
    paid_partially: u64,
    /// Number of other lines in `not_emptied`, whose payers' balances a retry may be able to read.
    unread: u64,
    /// True if a pay-out was held back because a site is unreachable.
    awaits_site: bool,
    /// True if a line has no reference, so that a retry would pay it again.
    has_unreferenced: bool,
    /// The time of the last earlier payment of a row that has its reference from the name of the run.
    named_paid_ms: Option<u64>,
}

impl Results {
    pub(super) fn new(output: Output, bar: ProgressBar, history: Option<HistoryWriter>) -> Self {
        let buffer = match output {
            Output::Json => "{\"transfers\":[".to_owned(),
            Output::Human => String::new(),
        };
        Self {
            output,
            must_empty_payers: false,
            bar,
            history,
            printed: Printed::Yes,
            buffer,
            approved: 0,
            paid_before: 0,
            refused: 0,
            unknown: 0,
            not_sent: 0,
            blocked: 0,
            out_of_reach: 0,
            not_emptied: 0,
            paid_partially: 0,
            unread: 0,
            awaits_site: false,
            has_unreferenced: false,
            named_paid_ms: None,
        }
    }

    fn count(&mut self, line: &TransferLine, end: &End) {
        match end {
            End::Unknown(_) | End::UnderWay => self.unknown += 1,
            End::NotSent(_) | End::HeldBack(_) => {
                self.not_sent += 1;
                self.blocked += u64::from(end.has_failed());
            }
            _ if end.is_paid() => self.approved += 1,
            _ => self.refused += 1,
        }

        if let Some(id) = end.earlier_id() {
            self.paid_before += 1;
            self.named_paid_ms = self.named_paid_ms.max(line.series.map(|_| id.unix_ms()));
        }
        if matches!(end, End::Decided(receipt) if !receipt.out_of_reach.is_empty()) {
            self.out_of_reach += 1;
        }
        self.awaits_site |= matches!(end, End::HeldBack(HeldBackReason::Unreachable(_)));
        self.has_unreferenced |= !line.has_reference();
    }

    /// Counts a line of `--all` that has not emptied its payers.
    fn note_money_left(&mut self, Transfer(_, from, ..): Transfer, receipt: &Receipt) {
        let left = receipt.balance.filter(|left| left.amount > Amount::ZERO);
        if let Some(left) = left {
            let amount = Unit::of(from).show(left.amount);
            self.flush();
            self.bar.suspend(|| remark(format_args!("{} still has {amount}", from.whole())));
        }

        // An earlier pay-out has no balance if the run was interrupted before it could read one.
        let is_unread = receipt.balance.map_or(receipt.was_paid_before(), |left| left.is_incomplete);
        // In a retry, the funds at an unreachable site may be newer than the pay-out.
        let has_money_left = left.is_some() || !receipt.was_paid_before() && !receipt.out_of_reach.is_empty();
        self.not_emptied += u64::from(has_money_left || is_unread);
        self.paid_partially += u64::from(has_money_left);
        self.unread += u64::from(is_unread && !has_money_left);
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

    /// Returns advice on the next run, unless every row is paid and some of them now.
    fn advice(&self) -> Option<String> {
        if self.unread > 0 && !self.has_unreferenced {
            return Some("Some payers cannot be checked at all sites now. Run the same command again.".to_owned());
        }

        if self.awaits_site {
            let advice = "Run the same command when all sites are reachable. --closed and --closed-within exempt only a \
                          shop that has stopped with everything settled. A sweep that recurs under a new name can add \
                          --up-to, which takes only what is reachable.";
            return Some(advice.to_owned());
        }

        let total = self.result_count();
        if total > 0 && self.paid_before == total {
            return Some(match self.named_paid_ms {
                Some(paid_ms) => format!(
                    "Every row was paid before, the last one on {} (UTC). New payments need a new name in --reference.",
                    Zone::UTC.text(paid_ms)
                ),
                None => "Every row was paid before. New payments need new references.".to_owned(),
            });
        }

        let advice = if self.approved + self.blocked == total {
            // Each conflict has its own advice.
            return None;
        } else if !self.has_unreferenced {
            "To try the unpaid rows again, run the same command. Nothing is paid twice."
        } else if self.approved + self.unknown > 0 {
            "Another run would pay the rows without references again, so delete those that are paid first."
        } else {
            return None;
        };
        Some(advice.to_owned())
    }

    /// Prints the summary of `total` lines. Lines without a result were not sent.
    pub(super) fn finish(mut self, total: u64, seconds: f64) -> Finished {
        self.flush();
        self.bar.finish_and_clear();
        if let Some(history) = self.history.take() {
            history.finish();
        }
        self.not_sent += total.saturating_sub(self.result_count());
        let Self { approved, paid_before, refused, unknown, not_sent, blocked, .. } = self;
        let status = exit_status(unknown, not_sent - blocked + self.unread, refused + blocked + self.paid_partially);

        if let Some(advice) = self.advice() {
            remark(advice);
        }
        if self.not_emptied > 0 {
            remark(format_args!(
                "money may be left on the payers of {} of the lines, and repeating a line pays nothing more. When all \
                 sites are reachable, run those lines under a new name or new references",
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
        let before = if paid_before == 0 { String::new() } else { format!(", {paid_before} paid before") };
        let now = approved - paid_before;
        let mut human =
            format!("{now} approved{before}, {refused} refused, {unknown} unknown{unsent} in {seconds:.3} s");
        if self.out_of_reach > 0 {
            human.push_str(&format!("\nMoney was out of reach for {} of them.", self.out_of_reach));
        }
        Finished { report: Some(Report { human, json: json!(null) }), status }
    }
}

/// Returns the exit status of a run with these numbers of lines: 4 if an outcome is unknown, otherwise 3 if a retry may
/// send or check a line, otherwise 1 if a line has failed, otherwise 0.
pub(super) fn exit_status(unknown: u64, to_retry: u64, failed: u64) -> u8 {
    match (unknown, to_retry, failed) {
        (0, 0, 0) => 0,
        (0, 0, _) => 1,
        (0, _, _) => 3,
        _ => 4,
    }
}

impl ResultSink for Results {
    fn record(&mut self, transfer: Transfer, line: &TransferLine, end: &End, times: CallTimes) {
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

        self.count(line, end);
        if let End::Decided(receipt) = end
            && self.must_empty_payers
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

#[cfg(test)]
mod tests {
    use super::super::pay_outs::money_left;
    use super::*;
    use crate::client::{ClientError, NodeError, Outcome};
    use crate::ledger::Approval;
    use crate::types::{AccountId, Seq};

    /// Returns the exit status after a pay-out that was made before, and whether there is a warning.
    fn verdict(reads: &[Result<Amount, ClientError>]) -> (u8, bool) {
        let account = AccountId::new("band", "A".parse().unwrap()).unwrap();
        let approval = Approval { origin: account.home(), seq: Seq(1), height: None };
        let mut receipt = Receipt::new(Outcome::Approved(approval), Some(1.into()));
        receipt.balance = (!reads.is_empty()).then(|| money_left(reads));

        let mut results = Results::new(Output::Human, ProgressBar::hidden(), None);
        results.note_money_left(Transfer(2.into(), account, account, Amount::ZERO), &receipt);
        let has_warning = results.not_emptied > 0;
        (results.finish(0, 0.0).status, has_warning)
    }

    #[test]
    fn a_repeated_pay_out_succeeds_only_if_its_payers_are_known_to_be_empty() {
        let cause = || NodeError::Nobody { failed: Vec::new() }.into();
        let late = || Err(ClientError::Late(cause()));
        let denied = || Err(ClientError::Failed(cause()));
        let has = |units| Ok(Amount::new(units));

        assert_eq!(verdict(&[has(0), has(0)]), (0, false));
        assert_eq!(verdict(&[]), (3, true));
        assert_eq!(verdict(&[has(0), denied()]), (3, true));
        assert_eq!(verdict(&[has(0), late()]), (3, true));
        assert_eq!(verdict(&[denied(), late()]), (3, true));
        assert_eq!(verdict(&[has(48), denied()]), (1, true));
        assert_eq!(verdict(&[has(48), late()]), (1, true));
    }
}
