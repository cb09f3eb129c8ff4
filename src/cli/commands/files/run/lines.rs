//! Checks all lines of a file for `paxbank run`, before the first is sent.
//!
//! The checked lines are kept in temporary files. So the input is read once, even from a pipe, and cannot change
//! between the check and the payment.

use std::collections::BTreeMap;
use std::io::{self, BufReader, BufWriter, Read, Seek as _};
use std::time::Duration;

use tempfile::SpooledTempFile;

use super::balancing::LineFlags;
use super::lost_cards::PaidRow;
use super::metadata::LinesWithMetadata;
use super::references::check_unique;
use super::repeats::{LineNumbers, Repeats};
use super::respelled::RespelledLines;
use super::rounded::DoubtfulPayment;
use super::series::{SeriesPlace, named_reference, series_key};
use crate::cli::{CommandFailure, remark};
use crate::client::{CheckedLeg, Client, Transfer};
use crate::input::table::{ColumnUses, RoundNumber, SkippedRows, TableOptions};
use crate::input::triplets::{Reader, Triplet, TripletError, TripletFault};
use crate::ledger::voters::NODES_EVER_MAX;
use crate::ledger::{Details, DetailsError, Price};
use crate::types::{AccountId, NodeId, TransferId, nodes_text};
use crate::wire::client::Referred;

/// Maximum size of the lines that are kept in memory, in bytes. Small files never reach a disk.
const IN_MEMORY_MAX: usize = 1 << 20;

/// All lines of a file, which have the right form.
pub(super) struct Checked {
    spool: BufWriter<SpooledTempFile>,
    pub(super) count: u64,
    /// Counts the rows of each series.
    series: Repeats,
    /// First line that names each home, and its account. One home more than a bank can have is enough to find an
    /// unknown one.
    homes: BTreeMap<NodeId, (u64, AccountId)>,
    /// First line with details that cannot be recorded, and the reason.
    invalid_details: Option<(u64, DetailsError)>,
    has_references: bool,
    /// The first line that has no reference of its own.
    first_unreferenced: Option<u64>,
    /// True if all lines are triplets between the sites' own accounts, such as `(A, B, 4)`, and so pay no customer.
    is_script: bool,
    pub(super) with_metadata: LinesWithMetadata,
    /// The first payments whose references a spreadsheet may have rounded.
    doubtful: Vec<(RoundNumber, Triplet)>,
    pub(super) respelled: RespelledLines,
    pub(super) columns: ColumnUses,
    pub(super) skipped: SkippedRows,
    /// Sentences about doubtful readings, which the user must confirm.
    pub(super) doubts: Vec<String>,
    flags: LineFlags,
}

/// Checked lines, to be sent in their order.
pub(super) struct TransferLines {
    spool: BufReader<SpooledTempFile>,
    count: u64,
    left: u64,
    numbers: LineNumbers,
    /// The rows that were paid with another card of the same customer, by their line numbers.
    pub(super) paid_rows: BTreeMap<u64, PaidRow>,
    flags: LineFlags,
}

/// A checked line.
#[derive(Clone, Debug)]
pub(super) struct TransferLine {
    /// The position of the line in the input.
    pub(super) number: u64,
    pub(super) triplet: Triplet,
    pub(super) details: Details,
    /// `None` unless the line has its reference from the name of the run.
    pub(super) series: Option<SeriesPlace>,
    /// The payment without its id, if the home chooses the amounts. `triplet` has its first accounts.
    pub(super) balancing: Option<Box<CheckedLeg>>,
}

impl TransferLine {
    pub(super) fn has_reference(&self) -> bool {
        self.details.reference.is_some()
    }

    /// Returns true for a line of `--fill-to`.
    pub(super) fn is_refill(&self) -> bool {
        self.balancing.as_ref().is_some_and(|leg| leg.price == Price::FillTo)
    }

    /// Returns true if the line pays all that its payers have.
    pub(super) fn is_pay_out(&self) -> bool {
        self.balancing.as_ref().is_some_and(|leg| leg.price == Price::All)
    }

    /// Returns true if one account pays exactly the amount of the line.
    pub(super) fn is_exact(&self) -> bool {
        self.balancing.as_ref().is_none_or(|leg| leg.is_simple() && !leg.may_pay_less())
    }

    /// Returns the key of the line's series, if other rows may have to wait for the line.
    pub(super) fn ordered_series(&self) -> Option<u128> {
        self.series.filter(|place| place.may_have_siblings).map(|place| place.key)
    }

    /// Returns the accounts that pay, without their sites.
    pub(super) fn payers(&self) -> impl Iterator<Item = AccountId> {
        let others = self.balancing.iter().flat_map(|leg| leg.payers().skip(1));
        std::iter::once(self.triplet.from).chain(others).map(|payer| payer.whole())
    }

    /// Returns the leg of the line under this id.
    pub(super) fn leg(&self, id: TransferId) -> CheckedLeg {
        let Triplet { from, to, amount } = self.triplet;
        let ordinary = || CheckedLeg::new(Transfer(id, from, to, amount), self.details.clone());
        self.balancing.as_ref().map_or_else(ordinary, |leg| leg.with_id(id))
    }

    /// Returns the transfer for each account of the line's list, or the line's only one.
    pub(super) fn triplets(&self) -> impl Iterator<Item = Triplet> {
        let others = self.balancing.iter().flat_map(|order| order.transfers().skip(1));
        std::iter::once(self.triplet).chain(others.map(|Transfer(_, from, to, amount)| Triplet { from, to, amount }))
    }
}

impl Checked {
    /// Reads and checks a whole file. Error messages call it `shown`.
    pub(super) fn read(
        input: impl Read,
        shown: &str,
        options: TableOptions,
        flags: LineFlags,
    ) -> Result<Self, CommandFailure> {
        let spool = BufWriter::new(SpooledTempFile::new(IN_MEMORY_MAX));
        let mut checked = Self {
            spool,
            count: 0,
            series: Repeats::new(),
            homes: BTreeMap::new(),
            invalid_details: None,
            has_references: false,
            first_unreferenced: None,
            is_script: true,
            with_metadata: LinesWithMetadata::default(),
            doubtful: Vec::new(),
            respelled: RespelledLines::default(),
            columns: ColumnUses::default(),
            skipped: SkippedRows::default(),
            doubts: Vec::new(),
            flags,
        };

        let (input, options) = options
            .look_ahead(input, |input, options| Reader::with_options(input, options).find_decimal_marks())
            .map_err(|error| CommandFailure::usage(format!("{shown} cannot be read: {error}")))?;

        let mut reader = Reader::with_options(input, options);
        while let Some(line) = reader.next() {
            let mut line = line.map_err(|error| invalid_line(&error, shown))?;
            let lacks_reference = matches!(line.details, Ok(Details { reference: None, .. }));
            if lacks_reference {
                checked.first_unreferenced.get_or_insert(line.number);
            }

            let is_named = lacks_reference && checked.flags.name().is_some();
            let others = checked.flags.complete(&mut line, checked.count == 0);
            let others =
                others.map_err(|why| CommandFailure::usage(format!("{shown}, line {}: {why}", line.number)))?;
            checked.respelled.add(&mut line, &others, &checked.flags, is_named);

            let is_of_site = |account: &AccountId| account.whole().is_short();
            checked.is_script &=
                line.is_in_parentheses && [line.triplet.from, line.triplet.to].iter().chain(&others).all(is_of_site);

            let details = line.details.unwrap_or_else(|error| {
                checked.invalid_details.get_or_insert((line.number, error));
                Details::default()
            });
            let spooled = SpooledLine::new(line.number, line.triplet, details, others, is_named);
            checked.add_line(&spooled).map_err(|error| temp_file_error(&error))?;
            if let Some(number) = reader.doubtful().last().filter(|number| number.line == line.number) {
                checked.doubtful.push((number.clone(), line.triplet));
            }
        }

        // A later line may have shown that the column has kept its digits, and then no number is doubtful.
        checked.doubtful.truncate(reader.doubtful().len());
        checked.columns = reader.columns().clone();
        checked.skipped = reader.skipped().clone();
        checked.doubts = reader.doubts();
        for warning in reader.warnings() {
            remark(warning);
        }
        Ok(checked)
    }

    /// Fails if a line repeats a payment whose reference a spreadsheet would round to that of the line.
    pub(super) async fn check_round_numbers(
        &self,
        client: &Client,
        within: Duration,
        shown: &str,
    ) -> Result<(), CommandFailure> {
        for (number, Triplet { from, to, amount }) in &self.doubtful {
            let is_alike = &|paid: &Referred| (paid.from.whole(), paid.to, paid.amount) == (from.whole(), *to, *amount);
            let payment = DoubtfulPayment { number, home: from.home(), reference: &str::to_owned, is_alike };
            payment.check(client, within, shown).await?;
        }
        Ok(())
    }

    /// Counts a line, and appends it to the temporary file.
    fn add_line(&mut self, line: &SpooledLine) -> io::Result<()> {
        let SpooledLine { number, triplet: Triplet { from, to, .. }, details, others, series_key } = line;
        for account in [from, to].into_iter().chain(others) {
            if self.homes.len() <= NODES_EVER_MAX {
                self.homes.entry(account.home()).or_insert((*number, *account));
            }
        }
        self.count += 1;
        self.has_references |= details.reference.is_some();
        self.with_metadata.add(*number, *from, details);

        if let Some(key) = series_key {
            self.series.add(*key)?;
        }
        line.write(&mut self.spool)
    }

    /// Fails if the chain cannot record the details of a line. Error messages call the file `shown`.
    fn check_recordable(&self, shown: &str) -> Result<(), CommandFailure> {
        let Some((number, why)) = &self.invalid_details else { return Ok(()) };

        // Without its references, a file would be paid again.
        let advice = match why {
            DetailsError::Control("reference") | DetailsError::TooLong { name: "reference", .. } => "",
            _ => "; to leave it out of the chain, give its column another name, such as comment",
        };
        Err(CommandFailure::usage(format!("{shown}, line {number}: {why}{advice}")))
    }

    /// Returns the first line that each retry would pay again, unless the user has chosen that.
    pub(super) fn first_unprotected(&self) -> Option<u64> {
        if self.is_script || self.flags.covers_unreferenced() { None } else { self.first_unreferenced }
    }

    /// Fails if a line names a home that the bank does not have.
    pub(super) fn check_homes<T>(&self, nodes: &BTreeMap<NodeId, T>) -> Result<(), TripletError> {
        let unknown = self.homes.iter().filter(|(home, _)| !nodes.contains_key(home)).map(|(_, first)| *first);
        let Some((number, account)) = unknown.min_by_key(|(number, _)| *number) else { return Ok(()) };
        let known = format!("the nodes {}", nodes_text(nodes.keys()));
        let line = usize::try_from(number).unwrap_or(usize::MAX);
        Err(TripletError { line, fault: TripletFault::UnknownAccount { account, known } })
    }

    /// Numbers the rows of each series, and checks all references. Error messages call the file `shown`.
    pub(super) fn into_lines(self, shown: &str) -> Result<TransferLines, CommandFailure> {
        self.check_recordable(shown)?;

        let lines = || {
            let mut spool = self.spool.into_inner().map_err(io::IntoInnerError::into_error)?;
            spool.rewind()?;
            Ok(TransferLines {
                spool: BufReader::new(spool),
                count: self.count,
                left: self.count,
                numbers: self.series.count()?,
                paid_rows: BTreeMap::new(),
                flags: self.flags,
            })
        };
        let mut lines = lines().map_err(|error: io::Error| temp_file_error(&error))?;

        if self.has_references {
            check_unique(&mut lines, shown)?;
        }
        Ok(lines)
    }
}

/// A line in the temporary file.
struct SpooledLine {
    /// The position of the line in the input.
    number: u64,
    triplet: Triplet,
    details: Details,
    /// The further payers, or the further payees of a refund.
    others: Vec<AccountId>,
    series_key: Option<u128>,
}

impl SpooledLine {
    /// Returns a line, which belongs to a series if it has its reference from the name of the run.
    fn new(number: u64, triplet: Triplet, details: Details, others: Vec<AccountId>, is_named: bool) -> Self {
        let other_payers = if details.is_refund() { &[] } else { &others[..] };
        let payers = std::iter::once(triplet.from).chain(other_payers.iter().copied());
        let series_key = is_named.then(|| series_key(payers, triplet.to));
        Self { number, triplet, details, others, series_key }
    }

    fn write(&self, spool: &mut impl io::Write) -> io::Result<()> {
        let Self { number, triplet: Triplet { from, to, amount }, details, others, series_key } = self;
        rmp_serde::encode::write(spool, &(number, from, to, amount, details, others, series_key))
            .map_err(io::Error::other)
    }

    fn read(spool: &mut impl Read) -> io::Result<Self> {
        let (number, from, to, amount, details, others, series_key) =
            rmp_serde::decode::from_read(spool).map_err(io::Error::other)?;
        Ok(Self { number, triplet: Triplet { from, to, amount }, details, others, series_key })
    }
}

/// Returns the error for an invalid line of the file that messages call `shown`.
pub(super) fn invalid_line(error: &TripletError, shown: &str) -> CommandFailure {
    let advice = if error.fault.lacks_site() { ", or pass --home SITE for all accounts without one" } else { "" };
    CommandFailure::usage(format!("{shown}, {error}{advice}"))
}

pub(super) fn temp_file_error(error: &io::Error) -> CommandFailure {
    let directory = std::env::temp_dir();
    CommandFailure::usage(format!(
        "the lines cannot be saved in {}: {error}. Nothing was sent. Free some space there, or set TMPDIR to another \
         directory",
        directory.display()
    ))
}

impl TransferLines {
    /// Returns to the first line.
    pub(super) fn rewind(&mut self) -> io::Result<()> {
        self.left = self.count;
        self.spool.rewind()?;
        self.numbers.rewind()
    }

    fn read(&mut self) -> io::Result<TransferLine> {
        let SpooledLine { number, mut triplet, mut details, others, series_key } = SpooledLine::read(&mut self.spool)?;

        let mut series = None;
        if let (Some(key), Some(name)) = (series_key, self.flags.name()) {
            let place =
                SeriesPlace { key, number: self.numbers.next(key)?, may_have_siblings: self.numbers.greatest > 1 };
            // The ledger cannot compare amounts that it has chosen. Without their numbers, such rows are duplicates.
            if place.number > 1 && self.flags.has_exact_amounts() {
                details.reference = named_reference(name, triplet.to, place.number).map_err(io::Error::other)?;
            }
            series = Some(place);
        }

        if let Some(paid) = self.paid_rows.get(&number) {
            triplet = paid.triplet;
            details.reference.clone_from(&paid.reference);
        }

        let balancing = self.flags.balancing(triplet, &details, others);
        Ok(TransferLine { number, triplet, details, series, balancing })
    }
}

impl Iterator for TransferLines {
    type Item = io::Result<TransferLine>;

    fn next(&mut self) -> Option<io::Result<TransferLine>> {
        self.left = self.left.checked_sub(1)?;
        Some(self.read())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(clap::Parser)]
    struct Arguments {
        #[command(flatten)]
        flags: LineFlags,
        #[arg(long)]
        history: bool,
    }

    fn checked(text: &str, flags: &str) -> Checked {
        let flags = <Arguments as clap::Parser>::parse_from(flags.split(' ')).flags;
        let options = flags.table_options(TableOptions::default(), true);
        Checked::read(text.as_bytes(), "it", options, flags).unwrap()
    }

    fn references(text: &str, flags: &str) -> Result<Vec<String>, String> {
        let lines = checked(text, flags).into_lines("it").map_err(|failure| failure.message)?;
        Ok(lines.map(|line| line.unwrap().details.reference.unwrap().into()).collect())
    }

    #[test]
    fn the_rows_of_a_payer_and_a_payee_are_numbered_at_any_site_and_before_a_long_reference_is_shortened() {
        let text = "from,to,amount,reference,at\nx@A,y@A,4,,\nz@A,y@A,4,,\nx@A,y@A,4,R-1,\nx@A,y@A,5,,B\nx@A,y@A,4,,\n";
        let numbered = references(text, "run --reference=m").unwrap();
        assert_eq!(numbered, ["m y@A", "m y@A", "R-1", "m y@A #2", "m y@A #3"]);

        let long = references(text, &format!("run --reference={}", "m".repeat(60))).unwrap();
        assert!(long[0].ends_with(" y@A") && long[3].contains('~') && long[3] != long[4], "{long:?}");
    }

    #[test]
    fn rows_that_cannot_be_numbered_are_rejected() {
        let rejection = |text, flags| references(text, flags).unwrap_err();
        for (text, flags) in [
            ("from,to,amount\nx@A,y@A,4\nx@A,y@A,5\n", "run --reference=m --up-to"),
            ("from,to,amount\nx@A,y@A,4\nx@A,y@A,5\n", "run --reference=m --fill-to"),
            ("from,to\nx@A,y@A\nx@A,y@A\n", "run --reference=m --all"),
            ("from,to,amount\n\"w@A,x@A\",y@A,4\nx@A,y@A,4\n", "run --reference=m"),
        ] {
            let message = rejection(text, flags);
            assert!(message.starts_with("it, line 3: x@A already pays") && message.contains("never sent"), "{message}");
        }

        for text in [
            "from,to,amount,reference\nx@A,y@A,4,m y@A #2\nx@A,y@A,4,\nx@A,y@A,4,\n",
            "from,to,amount,reference,at\nx@A,y@A,4,R-1,\nx@A,y@A,4,R-1,B\n",
            "from,to,amount,reference\n\"w@A,x@A\",y@A,4,R-1\nx@A,y@A,4,R-1\n",
        ] {
            assert!(rejection(text, "run --reference=m").contains("in line 2, and"), "{text}");
        }
    }

    #[test]
    fn a_row_without_a_reference_needs_a_flag_except_in_triplets_between_sites() {
        for (text, flags, line) in [
            ("(A, B, 4)\n  (A, B, 4) # twice\n\"(A, B, 4)\"\n", "run", None),
            ("from,to,amount,reference\nA,B,4,R-1\n", "run", None),
            ("from,to,amount,reference\nA,B,4,R-1\nA,B,4,\n", "run", Some(3)),
            ("(A, B, 4)\nA B 4\n", "run", Some(1)),
            ("(A, B, 4)\n(A, ann@A, 4)\n", "run", Some(1)),
            ("(ann@A, B, 4)\n", "run", Some(1)),
            ("(A, B, 4)\n", "run --at=C", None),
            ("A,B,4\n", "run --no-reference", None),
            ("A,B,4\n", "run --reference=m", None),
        ] {
            assert_eq!(checked(text, flags).first_unprotected(), line, "{text}");
        }
    }

    #[test]
    fn duplicate_and_unrecordable_references_are_reported_with_their_lines() {
        let refused = |text: &str| {
            let checked = Checked::read(text.as_bytes(), "it", TableOptions::default(), LineFlags::default())
                .and_then(|checked| checked.into_lines("it"));
            checked.err().map(|failure| failure.message)
        };
        let head = "from,to,amount,reference\n";
        let twice = format!("{head}A,B,4,R-2\nA,B,4,R\u{2011}1\nB,C,1,R-1\n\nA,C,5, R-1\nA,C,5,R-1\n");
        let message = refused(&twice).unwrap();
        assert!(message.starts_with("it, line 6: A already pays the reference R-1 in line 3"), "{message}");
        let uuid = "919108f7-52d1-4320-9bac-f847db4148a8";
        let message = refused(&format!("{head}A,B,4,{uuid}\nA,B,4,{}\n", uuid.to_uppercase())).unwrap();
        assert!(message.contains("line 3: A already pays the reference 919108F7-"), "{message}");
        let message = refused(&format!("{head}A,B,4,\nA,B,4,1.23457E+15\n")).unwrap();
        assert!(message.contains("line 3: a spreadsheet shortened the reference \"1.23457E+15\""), "{message}");
        let once = format!("{head}A,B,4,R-1\nB,C,4,R-1\nA,B,4,\nA,B,4,\n");
        assert_eq!(refused(&once), None);
    }

    #[test]
    fn the_first_line_with_an_unknown_home_is_named() {
        let many: String = (0..100).map(|n| format!("(A, x@N{n}, 1)\n")).collect();
        let checked = Checked::read(
            format!("(A, B, 1)\n(A, y@Z, 1)\n(A, x@Q, 1)\n{many}").as_bytes(),
            "it",
            TableOptions::default(),
            LineFlags::default(),
        )
        .unwrap();
        let nodes: BTreeMap<NodeId, ()> = ["A", "B"].map(|node| (node.parse().unwrap(), ())).into();
        let error = checked.check_homes(&nodes).unwrap_err().to_string();
        assert!(error.starts_with("line 2: there is no account y@Z; this bank has the nodes A, B"), "{error}");
    }
}
