//! Checks all lines of a file for `paxbank run`, before the first is sent.
//!
//! The checked lines are kept in temporary files. So the input is read once, even from a pipe, and cannot change
//! between the check and the payment.

use std::collections::BTreeMap;
use std::io::{self, BufReader, BufWriter, Read, Seek as _, Write as _};
use std::time::Duration;

use tempfile::SpooledTempFile;

use super::balancing::LineFlags;
use super::equal_rows::{AmbiguousLines, LineLabel, Place};
use super::ids::{Ids, LineKey, content};
use super::kept_flags::Referenced;
use super::metadata::LinesWithMetadata;
use super::references::{LineReferences, use_of};
use super::repeats::{LineNumbers, Repeats};
use super::respelled::RespelledLines;
use super::rounded::DoubtfulPayment;
use crate::cli::{CommandFailure, remark};
use crate::client::{CheckedLeg, Client, Transfer};
use crate::input::table::{ColumnUses, RoundNumber, SkippedRows, TableOptions};
use crate::input::triplets::{Reader, Triplet, TripletError, TripletFault};
use crate::ledger::voters::NODES_EVER_MAX;
use crate::ledger::{Details, DetailsError};
use crate::types::text::printable;
use crate::types::{AccountId, NodeId, TransferId, nodes_text};
use crate::wire::client::Referred;

/// Maximum size of the lines that are kept in memory, in bytes. Small files never reach a disk.
const IN_MEMORY_MAX: usize = 1 << 20;

/// All lines of a file, which have the right form.
pub(super) struct Checked {
    spool: BufWriter<SpooledTempFile>,
    count: u64,
    /// Counts lines with the same payer, payee and amount. They are numbered, so that each gets ids of its own.
    repeats: Repeats,
    /// First line that names each home, and its account. One home more than a bank can have is enough to find an
    /// unknown one.
    homes: BTreeMap<NodeId, (u64, AccountId)>,
    /// First line with details that cannot be recorded, and the reason.
    invalid_details: Option<(u64, DetailsError)>,
    references: LineReferences,
    has_order_at_site: bool,
    pub(super) with_metadata: LinesWithMetadata,
    /// The first payments whose references a spreadsheet may have rounded.
    doubtful: Vec<(RoundNumber, Triplet)>,
    pub(super) respelled: RespelledLines,
    columns: ColumnUses,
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
    pub(super) ids: Ids,
    /// True if a line with a reference names a site.
    pub(super) has_order_at_site: bool,
    flags: LineFlags,
}

/// A checked line with the key of its ids.
#[derive(Clone, Debug)]
pub(super) struct TransferLine {
    /// The position of the line in the input.
    pub(super) number: u64,
    pub(super) place: Place,
    pub(super) triplet: Triplet,
    pub(super) details: Details,
    pub(super) key: LineKey,
    /// The payment without its id, if the home chooses the amounts. `triplet` has its first accounts.
    pub(super) balancing: Option<Box<CheckedLeg>>,
}

impl TransferLine {
    pub(super) fn has_reference(&self) -> bool {
        self.details.reference.is_some()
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
            repeats: Repeats::new(),
            homes: BTreeMap::new(),
            invalid_details: None,
            references: LineReferences::default(),
            has_order_at_site: false,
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
            let others = checked.flags.complete(&mut line, checked.count == 0);
            let others =
                others.map_err(|why| CommandFailure::usage(format!("{shown}, line {}: {why}", line.number)))?;
            checked.respelled.add(&mut line, &others, &checked.flags);

            let details = line.details.unwrap_or_else(|error| {
                checked.invalid_details.get_or_insert((line.number, error));
                Details::default()
            });
            checked.add_line(line.number, &line.triplet, &details, &others).map_err(|error| temp_file_error(&error))?;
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

    /// Counts a line, and appends it to the temporary file. `number` is its position in the input.
    fn add_line(&mut self, number: u64, triplet: &Triplet, details: &Details, others: &[AccountId]) -> io::Result<()> {
        let Triplet { from, to, amount } = triplet;
        for account in [from, to].into_iter().chain(others) {
            if self.homes.len() <= NODES_EVER_MAX {
                self.homes.entry(account.home()).or_insert((number, *account));
            }
        }
        self.count += 1;
        self.has_order_at_site |= details.reference.is_some() && from.is_remote_part();

        let content = content(triplet);
        self.repeats.add(content, LineLabel::new(details, others))?;
        self.references.add(*from, details)?;
        self.with_metadata.add(number, *from, details);

        // The lines are read up to four times, so their hashes are kept too.
        self.spool.write_all(&content.to_le_bytes())?;
        rmp_serde::encode::write(&mut self.spool, &(number, from, to, amount, details, others))
            .map_err(io::Error::other)
    }

    /// Fails if the chain cannot record the details of all lines. Error messages call the file `shown`.
    pub(super) fn check_recordable(&mut self, shown: &str) -> Result<(), CommandFailure> {
        let fault = self.first_invalid_details().map_err(|error| temp_file_error(&error))?;
        let Some((number, why)) = fault else { return Ok(()) };
        let line = usize::try_from(number).unwrap_or(usize::MAX);
        let error = TripletError { line, fault: TripletFault::Form(why) };
        Err(CommandFailure::usage(format!("{shown}, {error}")))
    }

    /// Returns the first line whose details cannot be recorded, or whose reference its payer uses a second time, with
    /// advice.
    fn first_invalid_details(&mut self) -> io::Result<Option<(u64, String)>> {
        if let Some((number, why)) = &self.invalid_details {
            // Without its references, a file is paid again at each run.
            let advice = match why {
                DetailsError::Control("reference") | DetailsError::TooLong { name: "reference", .. } => "",
                _ => "; to leave it out of the chain, give its column another name, such as comment",
            };
            return Ok(Some((*number, format!("{why}{advice}"))));
        }

        let Some(uses) = self.references.uses.take() else { return Ok(None) };
        let mut numbers = uses.count()?;
        if numbers.summary.greatest < 2 {
            return Ok(None);
        }

        // A payer uses a reference twice. Read the lines again for the second use, then for the first, to name both.
        let mut used = None;
        let second = self.find(|from, details| {
            let hash = use_of(from, details);
            let is_second = hash.map(|hash| numbers.next(hash)).transpose()?.is_some_and(|place| place.number == 2);
            if is_second {
                used = hash;
            }
            Ok(is_second)
        })?;
        let first = self.find(|from, details| Ok(use_of(from, details) == used))?;
        let (Some((second, from, details)), Some((first, ..))) = (second, first) else { return Ok(None) };

        let reference = details.reference.as_deref().map(printable).unwrap_or_default();
        let why = format!(
            "{from} already pays the reference {reference} in line {first}, and an account can use a reference only \
             once. Delete one of the two lines, or give each its own reference."
        );
        Ok(Some((second, why)))
    }

    /// Returns the first line for which `predicate` returns true, with its payer and details.
    fn find(
        &mut self,
        mut predicate: impl FnMut(AccountId, &Details) -> io::Result<bool>,
    ) -> io::Result<Option<(u64, AccountId, Details)>> {
        self.spool.flush()?;
        let mut spool = BufReader::new(self.spool.get_mut());
        spool.rewind()?;
        for _ in 0..self.count {
            let SpooledLine { number, triplet: Triplet { from, .. }, details, .. } = SpooledLine::read(&mut spool)?;
            if predicate(from, &details)? {
                return Ok(Some((number, from, details)));
            }
        }
        Ok(None)
    }

    pub(super) fn columns(&self) -> &ColumnUses {
        &self.columns
    }

    pub(super) fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn referenced(&self) -> Referenced {
        match self.references.count {
            count if count == self.count => Referenced::All,
            0 => Referenced::None,
            _ => Referenced::Some,
        }
    }

    /// Fails if a line names a home that the bank does not have.
    pub(super) fn check_homes<T>(&self, nodes: &BTreeMap<NodeId, T>) -> Result<(), TripletError> {
        let unknown = self.homes.iter().filter(|(home, _)| !nodes.contains_key(home)).map(|(_, first)| *first);
        let Some((number, account)) = unknown.min_by_key(|(number, _)| *number) else { return Ok(()) };
        let known = format!("the nodes {}", nodes_text(nodes.keys()));
        let line = usize::try_from(number).unwrap_or(usize::MAX);
        Err(TripletError { line, fault: TripletFault::UnknownAccount { account, known } })
    }

    pub(super) fn into_lines(self, ids: Ids) -> Result<TransferLines, CommandFailure> {
        let lines = || {
            let mut spool = self.spool.into_inner().map_err(io::IntoInnerError::into_error)?;
            spool.rewind()?;
            Ok(TransferLines {
                spool: BufReader::new(spool),
                count: self.count,
                left: self.count,
                numbers: self.repeats.count()?,
                ids,
                has_order_at_site: self.has_order_at_site,
                flags: self.flags,
            })
        };
        lines().map_err(|error: io::Error| temp_file_error(&error))
    }
}

/// A line in the temporary file.
struct SpooledLine {
    /// The hash of `triplet`.
    content: u128,
    number: u64,
    triplet: Triplet,
    details: Details,
    /// The further payers.
    others: Vec<AccountId>,
}

impl SpooledLine {
    fn read(spool: &mut impl Read) -> io::Result<Self> {
        let mut content = [0; size_of::<u128>()];
        spool.read_exact(&mut content)?;

        let (number, from, to, amount, details, others) =
            rmp_serde::decode::from_read(spool).map_err(io::Error::other)?;
        Ok(Self {
            content: u128::from_le_bytes(content),
            number,
            triplet: Triplet { from, to, amount },
            details,
            others,
        })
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
    /// Returns the lines of the whole file that only their order tells apart.
    pub(super) fn ambiguous(&self) -> AmbiguousLines {
        self.numbers.summary.ambiguous
    }

    /// Returns to the first line.
    pub(super) fn rewind(&mut self) -> Result<(), CommandFailure> {
        self.left = self.count;
        self.spool.rewind().and_then(|()| self.numbers.rewind()).map_err(|error| temp_file_error(&error))
    }

    fn read(&mut self) -> io::Result<TransferLine> {
        let SpooledLine { content, number, triplet, details, others } = SpooledLine::read(&mut self.spool)?;
        let place = self.numbers.next(content)?;
        let key = self.ids.line(&triplet, place.number);
        let balancing = self.flags.balancing(triplet, &details, others);
        Ok(TransferLine { number, place, triplet, details, key, balancing })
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

    fn keys(text: &str) -> Vec<LineKey> {
        let ids = Ids::new("01ARZ3NDEKTSV4RRFFQ69G5FAV".parse().unwrap());
        let lines = Checked::read(text.as_bytes(), "it", TableOptions::default(), LineFlags::default())
            .unwrap()
            .into_lines(ids)
            .unwrap();
        lines.map(|line| line.unwrap().key).collect()
    }

    #[test]
    fn unchanged_lines_keep_their_ids_and_all_ids_are_distinct() {
        let before = keys("(A, B, 4)\n(B, A, 4)\n(A, B, 4)");
        let after = keys("(C, A, 1)\n(A, B, 4)\n(A, B, 4)\n(B, A, 4)\n(A, B, 5)");
        assert_eq!(after[1..4], [before[0], before[2], before[1]]);
        let with_reasons = keys("from,to,amount,reference,note\nA,B,4,R-1,\nB,A,4,,rent\nA,B,4,R-2,");
        assert_eq!(with_reasons, before, "a run that release 0.1.0 began goes on");
        let mut all: Vec<u128> = after.iter().map(|key| (*key).into()).collect();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), after.len());
    }

    #[test]
    fn duplicate_and_unrecordable_references_are_reported_with_their_lines() {
        let refused = |text: &str| {
            let checked = Checked::read(text.as_bytes(), "it", TableOptions::default(), LineFlags::default())
                .and_then(|mut checked| checked.check_recordable("it"));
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
