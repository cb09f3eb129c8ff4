//! `paxbank run`: makes the transfers of a file.
//!
//! - [`RunFile::run`] is the command: `lines` checks the file, `sender` sends it, and `results` prints the outcomes
//! - a run is remembered by the ledger alone, through its references: `naming` asks for a name, and `series` makes
//!   references of it
//! - `conflicts` compares a line with the payment that has its reference, and `earlier` finds that before sending
//! - `lost_cards` finds the rows that were paid with another card of the same customer
//! - `preview` shows the checked lines instead, for `--dry-run`
//! - `replay` runs the tables of `paxbank members lost` that have more than payments
//! - `simulated` sends a file without printing, for the simulation
//! - [`DoubtfulPayment`] also serves `paxbank open`

mod balancing;
mod book;
mod conflicts;
mod credits;
mod earlier;
mod end;
mod lines;
mod lost_cards;
mod metadata;
mod naming;
mod pay_outs;
mod preview;
mod references;
mod repeats;
mod replay;
mod respelled;
mod results;
mod rounded;
mod rounds;
mod sender;
mod series;
pub mod simulated;
mod slice;
mod stretches;
mod together;
mod unsent;

use std::io::Read;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::Args;
use tokio::time::Instant;

use super::respelling::SpellingGuard;
use super::source::{opened, progress, shown};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::consent::Consent;
use crate::cli::signals::Signals;
use crate::cli::{CommandFailure, Finished, Output, count, remark};
use crate::client::{Client, ClientOptions, StatusReport};
use crate::input::approvals;
use crate::input::table::TableOptions;
use crate::types::NodeId;
use balancing::LineFlags;
use book::HistoryWriter;
use earlier::ReferenceSearch;
use lines::{Checked, TransferLine, TransferLines, invalid_line, temp_file_error};
use naming::missing_name;
use pay_outs::Outages;
use preview::Preview;
pub(in crate::cli) use replay::repeat_approvals;
use results::Results;
pub(in crate::cli::commands) use rounded::DoubtfulPayment;
use sender::Sender;
use slice::Homes;
use stretches::STRETCH_MAX;

const EXAMPLES: &str = "Examples:
  paxbank run wages.csv --reference wages-2027-01      pays each row once, however often it is repeated
  paxbank run invoices.csv --column reference=Invoice --ignore-column Date --amounts-in EUR
  paxbank run invoices.csv --dry-run            shows how the file is read and what is paid, and sends nothing
  paxbank run invoices.csv --expect-total 8250.00 --expect-rows 3      sends nothing unless both match
  paxbank run invoices.csv --home A             reads the account 531 as 531@A
  paxbank run order.csv --together --reference order-17      an order that two cards pay: both, or none
  paxbank run plans.csv --fill-to --reference plan-2027-01      fills each payee up to its amount, once
  paxbank run sales.csv --at B --alone          B approves each line locally, even offline
  paxbank run guests.csv --all --reference pay-out      empties each payer; the columns are from and to
  paxbank run tills.csv --all --up-to --reference sweep-01-31      takes what is reachable, even if a site is not
  printf '(A, B, 4)\\n(B, C, 12)   # comments are allowed\\n' | paxbank run -
  paxbank run transfers.txt --window 10000      faster, but does not keep the order of the file
  paxbank run transfers.txt --history run.jsonl; paxbank check-history run.jsonl";

const NOTES: &str = "\
All lines are validated before the first is sent. The file can have any size, because it is not kept in memory.

An account can use a reference only once, so a row with a reference is never paid twice. If a file has rows without
one, name the run with --reference. To continue it, run the same command again, from anywhere. Only a file of triplets
between the sites' own accounts, such as (A, B, 4), needs no name, and without one it is paid each time.

In a named run, the rows with the same payer and payee are numbered, and paid in order until one fails. If they differ
from those that were paid, the first difference is a conflict, and the later ones are not sent.

In a CSV file or spreadsheet, the columns reference, note and for work like the flags of paxbank transfer. A column
such as metadata.model gives each payment that metadata key.

A cell may list several payers with commas between them, as in paxbank transfer. If commas also separate the cells,
put the list in quotes: \"promo-ann@A,ann@A\". Below a header, spaces can also separate payers of the form NAME@SITE.

If a site decides nothing within --deadline, its remaining lines are not sent. Neither are lines that debit an account
which an undecided line would credit or debit, or that credit an account which it would debit. Without --window, a
line is also held back if it needs money that an offline site has approved for an earlier line. All other lines are
sent. With --all, no line is sent while any site is unreachable, unless you add --up-to or --alone. --closed and
--closed-within exempt shops that have stopped with everything settled.

Exit status: 0 every line is paid, 1 a line was refused or is a conflict, or --all has left money behind, 2 usage
error or unconfirmed question, 3 no node reachable, or other lines not sent or not checked, 4 the outcome of a line is
unknown, and its site may still approve it.";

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
    /// Validate the file and show how it is read, which rows are paid or held back, and its total, but send nothing.
    #[arg(long)]
    pub(in crate::cli::commands) dry_run: bool,
    /// Confirm that other spellings of a number, such as 571 and 000571, are the references of other payments.
    #[arg(long)]
    distinct_spellings: bool,
    /// Answer all questions with yes, such as whether to pay hidden rows. A rejected file stays rejected.
    #[arg(long)]
    yes: bool,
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

impl RunFile {
    pub(in crate::cli::commands) async fn run(mut self, output: Output) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client_with(self.client_options())?;
        let within = self.deadline.deadline;
        let shown = shown(&self.file);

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

        let (checked, search) = self.check(&client, input, options, &shown).await?;
        search.warn_of_missed_sites();
        let preview = self.dry_run.then(|| Preview::new(output, self.flags.clone(), self.window.get(), &checked));
        let doubts = checked.doubts.clone();
        let unprotected = checked.first_unprotected();
        let total = checked.count;
        let mut lines = checked.into_lines(&shown)?;
        let homes = self.homes(client.clone(), search);
        self.recognize_lost_cards(&homes, &mut lines).await?;
        let group = if self.together { Some(together::all(&client, &mut lines, within).await?) } else { None };

        // The mistakes in the file come first, so that the command which is suggested here works.
        match unprotected {
            Some(_) if self.dry_run => remark("Some rows have no reference, so a real run needs --reference NAME."),
            Some(line) => return Err(missing_name(&self.file, &shown, line)),
            None => {}
        }
        self.consent(output).confirm_reading(&doubts)?;

        let finished = match (preview, group) {
            (Some(preview), Some(group)) => preview.show_group(&homes, group).await,
            (Some(preview), None) => preview.show(&homes, lines).await?,
            (None, group) => self.send(&homes, lines, group, total, output).await?,
        };
        homes.search.warn_of_missed_sites();
        Ok(finished)
    }

    /// Sends the `total` lines of the file, or the `group` that has them all, and prints their results.
    async fn send(
        &self,
        homes: &Homes,
        lines: TransferLines,
        group: Option<Vec<TransferLine>>,
        total: u64,
        output: Output,
    ) -> Result<Finished, CommandFailure> {
        let history = self.history.as_deref().map(HistoryWriter::new).transpose()?;
        let mut signals = Signals::new()?;
        if total == 0 {
            remark(format_args!("{} contains no payments.", shown(&self.file)));
        }

        let began = Instant::now();
        let mut results = Results::new(output, progress(total, "transfers"), history);
        results.must_empty_payers = self.flags.must_empty_payers();
        if let Some(group) = group {
            homes.send_group(group, signals.next(), &mut results).await;
        } else if let Err(error) = Sender::new(homes, lines, self.window.get()).send(signals.next(), &mut results).await
        {
            remark(format_args!("the rest of the lines cannot be read back from the temporary files: {error}"));
        }
        Ok(results.finish(total, began.elapsed().as_secs_f64()))
    }

    /// A site follows replaced cards by itself, unless the reference has the card's name, or the row is not sent.
    async fn recognize_lost_cards(&self, homes: &Homes, lines: &mut TransferLines) -> Result<(), CommandFailure> {
        if self.flags.name().is_none() && !self.dry_run {
            return Ok(());
        }

        homes.recognize_lost_cards(lines).await.map_err(|error| temp_file_error(&error))?;
        Ok(homes.search.check_replacements()?)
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

    /// Reads and checks all lines. Also returns a search at the sites that have responded.
    async fn check(
        &mut self,
        client: &Client,
        input: impl Read,
        options: TableOptions,
        shown: &str,
    ) -> Result<(Checked, ReferenceSearch), CommandFailure> {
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
        warn_of_clocks(&report);
        let search = ReferenceSearch::new(client, &report, within);

        // A spreadsheet rounds long numbers. With a rounded reference, an earlier payment would be made again.
        checked.check_round_numbers(client, within, shown).await?;
        if !self.distinct_spellings {
            let guard = SpellingGuard { client, within, file: shown };
            std::mem::take(&mut checked.respelled).check(&guard, &search).await?;
        }
        Ok((checked, search))
    }

    fn homes(&self, client: Client, search: ReferenceSearch) -> Homes {
        Homes { client, within: self.deadline.deadline, flags: self.flags.clone(), search, outages: Outages::default() }
    }
}

/// Largest difference between clocks without a warning, in milliseconds. Homes accept ids that are this far ahead.
const CLOCKS_APART_MAX: u64 = 60_000;

fn warn_of_clocks(StatusReport { clocks, .. }: &StatusReport) {
    for (node, clock) in clocks.iter().filter(|(_, clock)| clock.apart_ms() > CLOCKS_APART_MAX) {
        let side = if clock.least_ms > 0 { "ahead of" } else { "behind" };
        let seconds = clock.apart_ms() / 1_000;
        remark(format_args!(
            "The clock of node {node} is {seconds} s {side} this machine's. Synchronize the clocks (NTP)."
        ));
    }
}
