//! `paxbank run`: makes the transfers of a file.
//!
//! - [`RunFile::run`] is the command: `lines` checks the file, `sender` sends it, and `results` prints the outcomes
//! - `resuming` stops a resumed run whose flags or equal lines have changed
//! - `edited_rows` asks before a resumed run pays a corrected row, and `new_run` before a new run repeats a row
//! - `run_files` keeps the state for these checks beside the input, through the modules `kept_*`
//! - `preview` shows the checked lines instead, for `--dry-run`
//! - `replay` runs the tables of `paxbank members lost` that have more than payments
//! - `simulated` sends a file without printing, for the simulation
//! - [`opened`], [`shown`] and [`progress`] also serve other commands that read a file, and so does [`DoubtfulPayment`]

mod balancing;
mod book;
mod corrected;
mod credits;
mod edited_rows;
mod end;
mod equal_rows;
mod forgotten;
mod ids;
mod kept_flags;
mod kept_id;
mod kept_refusals;
mod kept_rows;
mod lines;
mod metadata;
mod new_run;
mod paid;
mod past;
mod pay_outs;
mod preview;
mod references;
mod repeats;
mod replay;
mod respelled;
mod results;
mod resuming;
mod rounded;
mod rounds;
mod run_files;
mod run_id;
mod sender;
mod sent_before;
pub mod simulated;
mod slice;
mod stretches;
mod together;
mod unsent;

use std::fs::File;
use std::io::{IsTerminal as _, Read};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::Instant;

use crate::cli::commands::shared::respelling::SpellingGuard;
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::consent::Consent;
use crate::cli::signals::Signals;
use crate::cli::{CommandFailure, Finished, Output, count, remark};
use crate::client::{Client, ClientOptions, ClockLead, StatusReport};
use crate::input::approvals;
use crate::input::table::{TableOptions, as_text};
use crate::types::{Height, NodeId, TransferId};
use balancing::LineFlags;
use book::HistoryWriter;
use edited_rows::confirm_edits;
use forgotten::ForgottenPayments;
use ids::Ids;
use kept_flags::Referenced;
use kept_id::KeptId;
use kept_rows::Rows;
use lines::{Checked, TransferLines, invalid_line};
use new_run::NewRun;
use preview::Preview;
pub(in crate::cli) use replay::repeat_approvals;
use results::Results;
pub(in crate::cli::commands) use rounded::DoubtfulPayment;
use run_files::RunFiles;
use run_id::MarkedId;
use sender::Sender;
use slice::Homes;
use stretches::STRETCH_MAX;

const EXAMPLES: &str = "Examples:
  paxbank run transfers.txt
  printf '(A, B, 4)\\n(B, C, 12)   # comments are allowed\\n' | paxbank run -
  paxbank run transfers.txt --window 10000      faster, but does not keep the order of the file
  paxbank run transfers.txt --run-id RUN_ID     resumes an interrupted run without paying twice
  paxbank run invoices.csv --column reference=Invoice --ignore-column Date --amounts-in EUR
  paxbank run bank.csv --home A                 reads the account 531 as 531@A
  paxbank run invoices.csv --dry-run            shows how the file is read, and sends nothing
  paxbank run wages.csv --expect-total 8250.00 --expect-rows 3      sends nothing unless both match
  paxbank run order.csv --together              an order that two cards pay: both, or none
  paxbank run plans.csv --fill-to --reference plan-2027-01      fills each payee up to its amount, once
  paxbank run sales.csv --at B --alone          B approves each line locally, even offline
  paxbank run promotions.csv --all              empties each payer; the columns are from and to
  paxbank run transfers.txt --history run.jsonl; paxbank check-history run.jsonl";

const NOTES: &str = "\
All lines are validated before the first is sent. The file can have any size, because it is not kept in memory.

Each run has an id, which is printed on stderr and kept in FILE.run-id until the run ends. While that file exists, the
run can only be resumed, not restarted. To resume, run the same file with the same flags and --run-id: decided
payments are reported again, and the others are sent. Payment ids are derived from the run id and the payment's
content, and if a site has forgotten an id, its chain and log are searched, so nothing is paid twice. A forgotten
refusal is decided again.

A resumed run sends nothing and exits with status 2 if it has other flags for sites, amounts, references or columns, or
if lines with equal accounts and amounts were moved or partly deleted. An id that you chose yourself has no such check.

The command asks before it reads hidden cells, before a new run pays a line that an unfinished or partly refused run
in the folder may have paid, and before a resumed run pays a correction of a line that was already sent. Without a
person at a terminal, it sends nothing and exits with status 2, unless you pass --yes.

In a CSV file or spreadsheet, the columns reference, note and for work like the flags of paxbank transfer. An account
can use a reference only once, so a file with a reference in every line is safe to repeat with the same flags, even
without --run-id.

A column such as metadata.model gives each payment that metadata key. A line with metadata needs a reference.

A cell may list several payers with commas between them, as in paxbank transfer. If commas also separate the cells,
put the list in quotes: \"promo-ann@A,ann@A\". Below a header, spaces can also separate payers of the form NAME@SITE.

If a site decides nothing within --deadline, its remaining lines are not sent. Neither are lines that debit an account
which an undecided line would credit or debit, or that credit an account which it would debit. Without --window, a
line is also held back if it needs money that an offline site has approved for an earlier line. All other lines are
sent.

Exit status: 0 all lines were approved, 1 a line was refused, 2 usage error or unconfirmed question, 3 no node
reachable or some lines not sent, 4 the outcome of a line is unknown, and its site may still approve it. A run that
has paid lines without references and cannot be recorded, as from a pipe, exits with 0 instead of 1, because a script
that retries it would pay those lines again.";

/// Makes the payments in a file, in order.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct RunFile {
    /// A text file with one (FROM, TO, AMOUNT) per line, or a CSV file, TSV file or spreadsheet with these columns.
    /// Empty lines and # comments are allowed. Use - for stdin.
    file: PathBuf,
    /// Maximum number of payments in flight, at most 50000. With more than one, the order of the file is not kept.
    #[arg(long, value_name = "COUNT", default_value = "1", value_parser = count::<NonZeroUsize>)]
    window: NonZeroUsize,
    /// Make all payments atomically, or none. Allows up to 1,000 payments from accounts with the same home site. Each
    /// payment can spend what earlier ones have credited.
    #[arg(long, conflicts_with_all = ["window", "history"])]
    together: bool,
    /// The home site of accounts for which the file gives none. The name of a site stays that site's own account.
    #[arg(long, value_name = "SITE")]
    home: Option<NodeId>,
    /// Validate the file and show how it is read, with its first lines and its total, but send nothing.
    #[arg(long)]
    pub(in crate::cli::commands) dry_run: bool,
    /// Confirm that other spellings of a number, such as 571 and 000571, are the references of other payments.
    #[arg(long)]
    distinct_spellings: bool,
    /// Answer all questions with yes, such as whether to pay rows that an earlier run may have paid. A rejected file
    /// stays rejected.
    #[arg(long)]
    yes: bool,
    /// The id of an earlier run to resume, a ULID [default: a new id].
    #[arg(long, value_name = "ULID", value_parser = run_id)]
    run_id: Option<TransferId>,
    /// Record all calls and answers in this new file, for paxbank check-history.
    #[arg(long, value_name = "FILE")]
    history: Option<PathBuf>,
    #[command(flatten)]
    flags: LineFlags,
    #[command(flatten)]
    table: TableOptions,
    /// How long to keep trying for each payment, such as 500ms, 10s or 2m.
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

fn run_id(text: &str) -> Result<TransferId, String> {
    let wrong = |_| "expected the id of a run, which has 26 characters and is printed when the run starts".to_owned();
    text.parse().map_err(wrong)
}

impl RunFile {
    pub(in crate::cli::commands) async fn run(mut self, output: Output) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client_with(self.client_options())?;
        let within = self.deadline.deadline;
        let shown = shown(&self.file);

        // FILE.run-id has the id of an unfinished run. A run with another id would pay its lines again.
        let id_file = KeptId::of(&self.file, &shown);
        if let Some(id_file) = &id_file {
            self.warn_or_stop(id_file.check_can_begin(self.run_id))?;
        }

        // The units of the bank determine how the amounts are read.
        client.units_for_parsing(within).await?;
        let (input, options) = opened(&self.file, &self.table)?;

        // A table from `paxbank members lost` is recognized by its header, and is replayed instead.
        let peeked = approvals::peek(input, &options);
        let (has_lost_approvals, input) =
            peeked.map_err(|error| CommandFailure::usage(format!("{shown} cannot be read: {error}")))?;
        if has_lost_approvals {
            return self.replay(&client, input, &options, &shown, output).await;
        }

        let (checked, report) = self.check(&client, input, options, &shown).await?;
        let consent = self.consent(output);
        consent.confirm_reading(&checked.doubts)?;

        let preview =
            self.dry_run.then(|| Preview::new(output, self.flags.clone(), checked.columns(), &checked.skipped));
        let total = checked.count();
        let referenced = checked.referenced();
        let (homes, mut lines) = self.begin(client, checked, &report)?;
        let edit = Box::pin(self.check_resume(&homes, &mut lines, id_file.as_ref(), &shown)).await?;
        let files = id_file.map(RunFiles::read).transpose()?;
        if let Some(files) = &files {
            self.warn_or_stop(files.flags_file.check(&self.flags.for_repeats(), referenced))?;
        }

        // All questions come before the preview, which reports them, and before any file is written.
        let earlier = self.earlier_rows(files.as_ref())?;
        let mut dismissed = Vec::new();
        if self.run_id.is_some() {
            match &earlier {
                Some(rows) if !rows.is_empty() => confirm_edits(rows, &mut lines, consent, &shown)?,
                _ if referenced == Referenced::All => {}
                // An id of the user's own choice does not show whether it has been used, so the ledger is asked.
                _ => confirm_edits(&Box::pin(homes.paid_rows(&report)).await, &mut lines, consent, &shown)?,
            }
        } else if total > 0
            && let Some(files) = &files
        {
            dismissed =
                NewRun::new(&mut lines, referenced, &shown).confirm(files, &self.flags.for_repeats(), consent)?;
        }

        if let Some(preview) = preview {
            return match self.together {
                true => preview.show(together::all(&homes.client, &mut lines, within).await?.into_iter().map(Ok)),
                false => preview.show(lines),
            };
        }

        let history =
            self.history.as_deref().map(|file| HistoryWriter::new(file, self.run_id.is_some())).transpose()?;
        let run = homes.ids.run();
        if total == 0 {
            remark(format_args!("{shown} contains no payments."));
        }

        let group = if self.together { Some(together::all(&homes.client, &mut lines, within).await?) } else { None };

        let mut signals = Signals::new()?;
        if let Some(edit) = edit {
            edit.keep(run, files.as_ref().map(|files| &files.id_file));
        }

        // A group has read all lines.
        lines.rewind()?;
        let begun = files.map(|files| files.begin(self.flags.for_repeats(), referenced, earlier, &mut lines));
        let mut files = begun.transpose()?;

        // The records stay until now, so that the question is asked again if this run could not begin.
        if let Some(files) = &mut files {
            files.dismiss(&dismissed);
        }

        // The id is printed before anything is sent, with every output format: without it, an interrupted run could
        // only be begun anew.
        remark(format_args!("run {run}; to resume after an interruption, pass --run-id {run}"));

        let began = Instant::now();
        let bar = progress(total, "transfers");
        let mut results = Results::new(run, output, bar, history, files, referenced, self.run_id.is_some());
        if let Some(lines) = group {
            homes.send_group(lines, signals.next(), &mut results).await?;
            return Ok(results.finish(total, began.elapsed().as_secs_f64()));
        }

        if let Err(error) = Sender::new(&homes, lines, self.window.get()).send(signals.next(), &mut results).await {
            remark(format_args!("the rest of the lines cannot be read back from the temporary files: {error}"));
        }
        if homes.forgotten.has_unprotected_line.get() {
            results.distrust_references();
        }
        Ok(results.finish(total, began.elapsed().as_secs_f64()))
    }

    /// Returns the rows of the earlier processes that this one continues, or `None` if those have left no record.
    fn earlier_rows(&self, files: Option<&RunFiles>) -> Result<Option<Rows>, CommandFailure> {
        let recorded = files.map(|files| files.earlier_rows(self.run_id)).transpose()?.flatten();
        // Users also pass an id of their own choice to the first process.
        let is_first = self.run_id.and_then(MarkedId::recognize).is_none();
        Ok(recorded.or(is_first.then(Rows::new)))
    }

    /// Turns a failure into a warning in a dry run, which should show the file in any case.
    fn warn_or_stop(&self, checked: Result<(), CommandFailure>) -> Result<(), CommandFailure> {
        match checked {
            Err(failure) if self.dry_run => remark(failure.message),
            checked => checked?,
        }
        Ok(())
    }

    fn consent(&self, output: Output) -> Consent {
        Consent::new(self.yes, output).with_dry_run(self.dry_run)
    }

    fn client_options(&self) -> ClientOptions {
        match self.window.get() {
            // If a home rejects a call because of one line, the client splits it. The parts must not overtake each other.
            1 => ClientOptions { calls_in_flight: 1, transfers_per_call: STRETCH_MAX, ..Default::default() },
            _ => ClientOptions::default(),
        }
    }

    /// Reads and checks all lines. Also returns the status of the nodes, which takes seconds to get if one hangs.
    async fn check(
        &mut self,
        client: &Client,
        input: impl Read,
        options: TableOptions,
        shown: &str,
    ) -> Result<(Checked, StatusReport), CommandFailure> {
        let within = self.deadline.deadline;
        // `--history` excludes `--at` and `--alone`, which are the defaults of a till, and lists of payers.
        let has_history = self.history.is_some();
        if let Some(till) = client.till(within).await?
            && !has_history
        {
            self.flags.decide_at(till.site);
        }

        let allows_lists = !has_history;
        let mut nodes = client.nodes(within).await?;
        // Accounts keep the name of a home that has left the bank.
        nodes.extend(client.heirs().into_keys().map(|node| (node, None)));
        if let Some(stranger) = self.home.filter(|home| !nodes.contains_key(home)) {
            return Err(CommandFailure::usage(format!("the bank has no node {stranger}; correct --home")));
        }

        let options = TableOptions { nodes: nodes.keys().copied().collect(), payments_home: self.home, ..options };
        let options = self.flags.table_options(options, allows_lists);

        let mut checked = Checked::read(input, shown, options, self.flags.clone())?;
        checked.check_homes(&nodes).map_err(|error| invalid_line(&error, shown))?;
        let report = client.status().await?;
        checked.with_metadata.check(client, &report, shown)?;
        checked.check_recordable(shown)?;

        // A spreadsheet rounds long numbers. With a rounded reference, an earlier payment would be made again.
        checked.check_round_numbers(client, within, shown).await?;
        if !self.distinct_spellings {
            let guard = SpellingGuard { client, within, file: shown };
            std::mem::take(&mut checked.respelled).check(&guard, self.run_id.is_some()).await?;
        }
        Ok((checked, report))
    }

    /// Begins a new run, or resumes that of `--run-id`.
    fn begin(
        &self,
        client: Client,
        checked: Checked,
        report: &StatusReport,
    ) -> Result<(Homes, TransferLines), CommandFailure> {
        // If a home has forgotten an id, its payment is searched for in the blocks after this height.
        let (run, height_before_run) = match self.run_id {
            Some(run) => (run, Height(0)),
            None if self.dry_run => (client.new_id(), client.seen()),
            // Existing blocks cannot have entries of a run that begins now.
            None => (new_id(&client, report), client.seen()),
        };

        let mut lines = checked.into_lines(Ids::new(run))?;
        if self.run_id.is_none() {
            lines.ids = Ids::new(self.marked_id(run, &lines));
        }

        let within = self.deadline.deadline;
        let ids = lines.ids;
        let forgotten = ForgottenPayments::new(&client, ids, within, height_before_run);
        Ok((Homes { client, within, ids, forgotten, is_new_run: self.run_id.is_none() }, lines))
    }
}

/// Largest difference between clocks without a warning, in milliseconds. Homes accept ids that are this far ahead.
const CLOCKS_APART_MAX: u64 = 60_000;

/// Returns the id of a run that begins now.
///
/// Its time is that of the slowest clock of all homes, because a home rejects ids that are far ahead of its clock.
fn new_id(client: &Client, StatusReport { clocks, .. }: &StatusReport) -> TransferId {
    for (node, clock) in clocks.iter().filter(|(_, clock)| clock.apart_ms() > CLOCKS_APART_MAX) {
        let side = if clock.least_ms > 0 { "ahead of" } else { "behind" };
        let seconds = clock.apart_ms() / 1_000;
        remark(format_args!(
            "The clock of node {node} is {seconds} s {side} this machine's. Synchronize the clocks (NTP)."
        ));
    }
    let lead = clocks.values().map(|ClockLead { least_ms, .. }| *least_ms).min().unwrap_or_default();
    TransferId::from_parts(client.now_ms().saturating_add_signed(lead), client.new_id().into())
}

/// Opens a table for reading, or stdin for `-`. A workbook is read as text, and the returned options
/// have its cells.
pub(in crate::cli) fn opened(
    file: &Path,
    options: &TableOptions,
) -> Result<(Box<dyn Read>, TableOptions), CommandFailure> {
    let shown = shown(file);
    let input: Box<dyn Read> = match file.as_os_str() == "-" {
        true => Box::new(std::io::stdin().lock()),
        false => {
            Box::new(File::open(file).map_err(|error| CommandFailure::usage(format!("cannot read {shown}: {error}")))?)
        }
    };
    as_text(input, options).map_err(|what| CommandFailure::usage(format!("{shown}: {what}")))
}

/// Returns the name of a file in messages.
pub(in crate::cli) fn shown(file: &Path) -> String {
    if file.as_os_str() == "-" { "stdin".to_owned() } else { file.display().to_string() }
}

/// Returns a progress bar on stderr, which is hidden if stderr is no terminal.
pub(in crate::cli::commands) fn progress(total: u64, things: &str) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template(&format!("{{bar:40}} {{pos}}/{{len}} {things}, {{elapsed}}"));
    ProgressBar::new(total).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}
