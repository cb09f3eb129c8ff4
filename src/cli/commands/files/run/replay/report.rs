//! Prints the result of each row of a table of lost approvals, and a summary, in the form of any other run.

use serde_json::{Value, json};
use tokio::time::Instant;

use crate::cli::commands::files::run::results::exit_status;
use crate::cli::commands::money::transfer::sentence;
use crate::cli::{Finished, Output, Report, conclude};
use crate::client::{CheckedLeg, ClientError, Outcome, Receipt};
use crate::input::approvals::{ApprovalKind, LostApproval};
use crate::input::table::SkippedRows;
use crate::ledger::{Action, Details, Metadata};
use crate::output::json::{self, Code, OutcomeCode, OutcomeJson, ReasonJson};
use crate::output::render::{action_text_of, details_text, transfer_text};
use crate::types::{Amount, TransferId, Unit, UnitTable};
use crate::wire::client::FailureCode;

/// The result of a row.
pub(super) enum RowEnd {
    /// The answer to the request with this id.
    Answered(TransferId, Box<Receipt>),
    Failed(ClientError),
    /// The bank has the total of the row.
    Supplied,
    /// The refill with this id has paid only this amount, because the account had the rest.
    Reduced(TransferId, Amount),
    /// The row has nothing left to do, for this reason.
    Needless(&'static str),
    /// The pay-out with this id has paid more than the row, and the refund of the difference was not approved.
    Overpaid(TransferId, Box<CheckedLeg>),
    /// The site has rejected the row's id as too old, instead of accepting it as a repetition.
    Expired,
    /// An earlier row is not decided.
    HeldBack,
}

impl RowEnd {
    pub(super) fn of(id: TransferId, answer: Result<Receipt, ClientError>) -> Self {
        answer.map_or_else(Self::Failed, |receipt| Self::Answered(id, receipt.into()))
    }

    pub(super) fn is_refused(&self) -> bool {
        match self {
            Self::Answered(_, receipt) => matches!(receipt.outcome, Outcome::Refused(_)),
            Self::Failed(error) => error.is_unknown_account(),
            _ => false,
        }
    }

    pub(super) fn is_conflict(&self) -> bool {
        matches!(self, Self::Failed(ClientError::Conflict(_)))
    }

    /// Returns the id under which the bank has the row.
    pub(super) fn approved_id(&self) -> Option<TransferId> {
        match self {
            Self::Answered(id, receipt) if receipt.is_approved() => Some(receipt.id.unwrap_or(*id)),
            Self::Overpaid(id, _) | Self::Reduced(id, _) => Some(*id),
            _ => None,
        }
    }

    /// Returns true if this run has made the row.
    pub(super) fn is_made_now(&self) -> bool {
        let is_new = |receipt: &Receipt| receipt.is_approved() && !receipt.was_paid_before();
        matches!(self, Self::Answered(_, receipt) if is_new(receipt))
    }

    /// Returns true if the row may still be made, now or by a later run.
    pub(super) fn is_undecided(&self) -> bool {
        match self {
            Self::Answered(_, receipt) => matches!(receipt.outcome, Outcome::Unknown(_)),
            Self::Failed(error) => !self.is_conflict() && !self.is_refused() && !error.has_code(FailureCode::BadCall),
            Self::Supplied | Self::Reduced(..) | Self::Needless(_) | Self::Overpaid(..) | Self::Expired => false,
            Self::HeldBack => true,
        }
    }

    /// Describes the row and its result for a node's log, without note and metadata, unless the bank has the row.
    pub(super) fn complaint(&self, row: &LostApproval) -> Option<String> {
        let outcome = self.outcome(row);
        let details = Details { note: None, metadata: Metadata::default(), ..row.details.clone() };
        let row = LostApproval { details, ..row.clone() };
        (outcome.outcome != OutcomeCode::Approved).then(|| format!("{}: {}", row_text(&row), sentence(&outcome)))
    }

    fn outcome(&self, row: &LostApproval) -> OutcomeJson {
        let (outcome, code, why) = match self {
            Self::Answered(id, receipt) => return OutcomeJson::of(*id, receipt, row.from(), &UnitTable::current()),
            Self::Failed(_) if self.is_conflict() => {
                (OutcomeCode::NotSent, "conflict", "its payer has used the reference for another payment".to_owned())
            }
            Self::Failed(error) => (OutcomeCode::NotSent, error.code(), error.to_string()),
            Self::Supplied => (OutcomeCode::Approved, "supplied", "the bank has this total".to_owned()),
            Self::Reduced(_, paid) => {
                let paid = Unit::of(row.from()).show(*paid);
                (OutcomeCode::Approved, "reduced", format!("{paid} paid: the account has got the rest since the loss"))
            }
            Self::Needless(why) => (OutcomeCode::Approved, "needless", format!("not needed: {why}")),
            Self::Overpaid(_, refund) => {
                let back = transfer_text(refund.from, refund.to, refund.amount);
                let why = format!("all money was paid out, and the refund of the surplus, {back}, is not approved");
                (OutcomeCode::Unknown, "overpaid", why)
            }
            Self::Expired => {
                let why = "its site does not repeat this id";
                (OutcomeCode::NotSent, "expired", why.to_owned())
            }
            Self::HeldBack => (OutcomeCode::NotSent, "not_sent", "an earlier row is not decided".to_owned()),
        };
        OutcomeJson::without_entry(
            self.approved_id().unwrap_or(row.id),
            outcome,
            ReasonJson::new(Code::of_line(code), Some(why)),
        )
    }
}

#[derive(Default)]
struct ReplayCounts {
    approved: u64,
    /// Number of approved rows that the bank had already.
    paid_before: u64,
    refused: u64,
    unknown: u64,
    not_sent: u64,
    /// Number of rows in `not_sent` that a retry cannot make either.
    conflicts: u64,
}

pub(super) struct ReplayReport {
    output: Output,
    began: Instant,
    rows: Vec<Value>,
    counts: ReplayCounts,
}

impl ReplayReport {
    pub(super) fn new(output: Output) -> Self {
        Self { output, began: Instant::now(), rows: Vec::new(), counts: ReplayCounts::default() }
    }

    pub(super) fn record(&mut self, row: &LostApproval, end: &RowEnd) {
        let outcome = end.outcome(row);
        if outcome.paid_before.is_some() || matches!(end, RowEnd::Needless(_)) {
            self.counts.paid_before += 1;
        }
        self.counts.conflicts += u64::from(end.is_conflict());
        match outcome.outcome {
            OutcomeCode::Approved => self.counts.approved += 1,
            OutcomeCode::Refused => self.counts.refused += 1,
            OutcomeCode::Unknown => self.counts.unknown += 1,
            OutcomeCode::NotSent => self.counts.not_sent += 1,
        }

        if self.output == Output::Json {
            let outcome = match action_of(row) {
                Some(action) => outcome.asked(&action, None, &UnitTable::current()),
                None => outcome,
            };
            let mut json = json::value(&outcome);
            json["action"] = json!(row.kind.name());
            json["lost_id"] = json!(row.id);
            return self.rows.push(json);
        }

        let result = match (end, &outcome.reason) {
            (RowEnd::Supplied | RowEnd::Reduced(..) | RowEnd::Needless(_), Some(reason)) => {
                reason.message.clone().unwrap_or_default()
            }
            _ if outcome.outcome == OutcomeCode::Approved && outcome.paid_before.is_none() => {
                format!("{}; id {}", sentence(&outcome), outcome.id)
            }
            _ => sentence(&outcome),
        };
        // The rows are made even if nobody reads their results.
        let _ = conclude(&format!("{:<16}  {result}", row_text(row)));
    }

    pub(super) fn finish(self) -> Finished {
        let ReplayCounts { approved, paid_before, refused, unknown, not_sent, conflicts } = self.counts;
        let seconds = self.began.elapsed().as_secs_f64();
        let before = if paid_before == 0 { String::new() } else { format!(" ({paid_before} of them before)") };
        let unsent = if not_sent == 0 { String::new() } else { format!(", {not_sent} not sent") };
        let mut human =
            format!("{approved} approved{before}, {refused} refused, {unknown} unknown{unsent} in {seconds:.3} s");
        if refused + unknown + not_sent > 0 {
            human.push_str("\nTo try the others again, run the same file: no row is made twice.");
        }
        let json = json!({
            "transfers": self.rows, "approved": approved, "paid_before": paid_before, "refused": refused,
            "unknown": unknown, "not_sent": not_sent, "seconds": seconds,
        });
        let status = exit_status(unknown, not_sent - conflicts, refused + conflicts);
        Finished { report: Some(Report { human, json }), status }
    }
}

/// Shows the rows as they were read, for `--dry-run`.
pub(super) fn preview(rows: &[LostApproval], skipped: &SkippedRows) -> Report {
    let lines: String = rows.iter().map(|row| row_text(row) + "\n").collect();
    let row_json = |row: &LostApproval| json!({ "action": row.kind.name(), "lost_id": row.id, "from": row.from(), "text": row_text(row) });
    let transfers: Vec<_> = rows.iter().map(row_json).collect();
    let json = json!({ "dry_run": true, "skipped": skipped.json(), "transfers": transfers });
    Report { human: format!("{skipped}{lines}\nLost approvals: {}. Nothing was sent.", rows.len()), json }
}

/// Returns the action of a row, with its first accounts and its whole amount. New money has none.
fn action_of(row: &LostApproval) -> Option<Action> {
    let from = row.from();
    let to = row.to();
    let amount = row.amount();
    match row.kind {
        ApprovalKind::Pay | ApprovalKind::PayOut | ApprovalKind::Fill => Some(Action::Transfer { from, to, amount }),
        ApprovalKind::Hold | ApprovalKind::Release => Some(Action::Hold { from, to, amount }),
        ApprovalKind::Open => Some(Action::Open { account: from }),
        ApprovalKind::Set(state) => Some(Action::Set { account: from, state }),
        ApprovalKind::Replace => Some(Action::Set { account: from, state: crate::ledger::AccountState::Frozen }),
        ApprovalKind::Expire | ApprovalKind::Refill | ApprovalKind::StopRefill => {
            Some(Action::Transfer { from, to, amount: Amount::ZERO })
        }
        ApprovalKind::Supply => None,
    }
}

fn row_text(row: &LostApproval) -> String {
    let text = match action_of(row) {
        Some(_) if row.parts.len() > 1 => {
            row.parts.iter().map(|part| transfer_text(part.from, part.to, part.amount)).collect::<Vec<_>>().join(", ")
        }
        Some(action) => action_text_of(&action),
        None => format!("supply {} at {}", Unit::of(row.from()).show(row.amount()), row.from()),
    };
    text + &details_text(Some(&row.details))
}
