//! Reads the file of an exported chain: a line of JSON for the genesis, then one for each block
//! (docs/internals/export.md).
//!
//! The first line announces the height of the last block, so that a truncated file is noticed. A *growing* file, to
//! which `paxbank export --follow` appends, announces none, and its last line may be incomplete.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;

use super::anchor::PastRestore;
use super::progress::ChainProgress;
use crate::cli::{CommandFailure, remark};
use crate::ledger::{Block, Change, Genesis, VerifiedBank};
use crate::output::json::export::{BlockLine, GenesisLine, NEWEST, block_line};
use crate::types::text::brief;
use crate::types::text_file::{TextError, TextFault, TextLine, TextReader};
use crate::types::{Hash, Height};

/// First bytes of every exported file.
const HEADER: &[u8] = b"{\"format\":";
/// The content of the first line, for messages.
const FIRST_LINE: &str = "the genesis of an exported chain";
/// Longest line in bytes: room for a block of the largest reply, each byte of which takes less than four in JSON.
pub(in crate::cli::commands) const LINE_BYTES_MAX: usize = 64 << 20;
/// Bytes at the end of a file that have room for the line of any restore block, and of most others.
const LAST_LINE_BYTES: u64 = 64 << 10;

const TRUNCATION_ADVICE: &str = "To use the blocks that are complete, run paxbank restore with --allow-truncated";

/// Number of the file format, which the first line has in every format.
#[derive(Deserialize)]
struct FormatLine {
    format: u32,
}

/// Verified content of a whole file.
pub(in crate::cli::commands) struct VerifiedArchive {
    /// The genesis, with the cluster id after the last block.
    pub(in crate::cli::commands) genesis: Genesis,
    /// The state of the bank after the last block.
    pub(in crate::cli::commands) replay: VerifiedBank,
    /// Number of entries in all blocks.
    pub(in crate::cli::commands) entries: usize,
    pub(in crate::cli::commands) restores: Vec<PastRestore>,
    /// The number of the last line, if that is incomplete and was therefore not verified.
    pub(in crate::cli::commands) incomplete_line: Option<u64>,
}

impl VerifiedArchive {
    /// Reads and verifies a file: every hash, parent, state and entry, the sum of all balances, and that nothing is
    /// missing at the end.
    ///
    /// Error messages call the file `name`, and have the line of the first fault.
    pub(in crate::cli::commands) fn read(name: &str, input: impl BufRead) -> Result<Self, CommandFailure> {
        Self::read_each(ArchiveReader::new(name, input)?, |_, _| Ok(()))
    }

    /// Like [`Self::read`], and returns the hashes of the genesis and, with `keeps_hashes`, of all blocks. They take
    /// 32 bytes for each block.
    pub(in crate::cli::commands) fn with_hashes(
        reader: ArchiveReader<impl BufRead>,
        keeps_hashes: bool,
    ) -> Result<(Self, Vec<Hash>), CommandFailure> {
        let mut hashes = vec![reader.genesis.id()];
        let archive = Self::read_each(reader, |_, block| {
            hashes.extend(keeps_hashes.then(|| block.hash()));
            Ok(())
        })?;
        Ok((archive, hashes))
    }

    /// Like [`Self::read`], and calls `each` with every verified block.
    pub(in crate::cli::commands) fn read_each(
        mut reader: ArchiveReader<impl BufRead>,
        mut each: impl FnMut(&Genesis, &Arc<Block>) -> Result<(), String>,
    ) -> Result<Self, CommandFailure> {
        let mut replay = VerifiedBank::new(&reader.genesis);
        let mut entries = 0;
        let mut restores = Vec::new();
        let mut progress = ChainProgress::if_long(reader.expected);
        while let Some(block) = reader.next_block()? {
            replay.advance(&block).map_err(|what| reader.damage(&format!("block {}: {what}", block.height())))?;
            entries += block.entry_count();
            restores.extend(PastRestore::of(&block));
            each(&reader.genesis, &block).map_err(|what| reader.damage(&what))?;
            if let Some(progress) = progress.note(&block) {
                remark(format_args!("verifying {}: {progress}", reader.name()));
            }
        }
        replay.check_all_balances().map_err(|what| reader.damage(&format!("block {}: {what}", reader.height)))?;
        let incomplete_line = reader.has_torn_end.then_some(reader.line);
        Ok(Self { genesis: reader.genesis.restored_as(reader.cluster), replay, entries, restores, incomplete_line })
    }
}

/// Reads the blocks of a file one by one. It verifies their hashes, and that none is missing at the end. The caller
/// verifies that they follow on each other.
pub(in crate::cli) struct ArchiveReader<R> {
    lines: FileLines<R>,
    genesis: Genesis,
    /// The height of the last block, according to the first line. `None` for a growing file.
    announced: Option<Height>,
    /// The height of the last block when the file was opened, if it is known. It only serves to show progress.
    expected: Option<Height>,
    /// The cluster id after the blocks so far.
    cluster: Hash,
    /// The height of the block that was read last.
    height: Height,
    /// The number of the line that was read last.
    line: u64,
    /// The text of that line, if the reader is exact.
    text: Vec<u8>,
    /// True if the file may end before the announced block.
    allows_truncation: bool,
    /// True if a line may have nothing that the hash of its block does not cover.
    is_exact: bool,
    /// True if the file has ended inside of a line.
    has_torn_end: bool,
    /// True after the end. A growing file may get more lines, which are ignored.
    is_over: bool,
}

impl ArchiveReader<BufReader<File>> {
    pub(in crate::cli::commands) fn of_file(path: &Path) -> Result<Self, CommandFailure> {
        let name = path.display().to_string();
        let file = File::open(path).map_err(|error| CommandFailure::usage(format!("cannot read {name}: {error}")))?;
        Ok(Self::new(&name, BufReader::new(file))?.stored_at(path))
    }
}

impl<R: BufRead> ArchiveReader<R> {
    /// Reads and verifies the first line. Error messages call the file `name`.
    pub(in crate::cli::commands) fn new(name: &str, input: R) -> Result<Self, CommandFailure> {
        let mut lines = FileLines { name: name.to_owned(), text: TextReader::new(input, LINE_BYTES_MAX) };
        let (genesis, announced) = lines.read_genesis()?;
        let cluster = genesis.id();
        Ok(Self {
            lines,
            genesis,
            announced,
            expected: announced,
            cluster,
            height: Height(0),
            line: 1,
            text: Vec::new(),
            allows_truncation: false,
            is_exact: false,
            has_torn_end: false,
            is_over: false,
        })
    }

    /// Returns a reader that expects the blocks which a growing file at `path` has now.
    pub(in crate::cli::commands) fn stored_at(self, path: &Path) -> Self {
        // A pipe must not be opened twice.
        let last_in_file = || Some(path.is_file().then(|| last_block(path))?.ok()??.height());
        Self { expected: self.announced.or_else(last_in_file), ..self }
    }

    /// Returns a reader that ends without an error after the last complete block, if `is_allowed`.
    pub(in crate::cli::commands) fn allowing_truncation(self, is_allowed: bool) -> Self {
        Self { allows_truncation: is_allowed, ..self }
    }

    /// Returns a reader that, if `is_exact`, rejects additional fields and other spellings. The hashes miss both, but
    /// another program that reads the file would not.
    pub(in crate::cli::commands) fn exact(self, is_exact: bool) -> Self {
        Self { is_exact, ..self }
    }

    pub(in crate::cli::commands) fn expected(&self) -> Option<Height> {
        self.expected
    }

    pub(in crate::cli::commands) fn name(&self) -> &str {
        &self.lines.name
    }

    pub(in crate::cli::commands) fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    pub(in crate::cli::commands) fn announced(&self) -> Option<Height> {
        self.announced
    }

    pub(in crate::cli::commands) fn cluster(&self) -> Hash {
        self.cluster
    }

    pub(in crate::cli::commands) fn height(&self) -> Height {
        self.height
    }

    pub(in crate::cli::commands) fn has_torn_end(&self) -> bool {
        self.has_torn_end
    }

    /// Returns the next block, or `None` after the last one.
    pub(in crate::cli) fn next_block(&mut self) -> Result<Option<Arc<Block>>, CommandFailure> {
        let Some(block) = self.next_line()? else {
            self.is_over = true;
            // A growing file may end after any block.
            let Some(announced) = self.announced else { return Ok(None) };
            if announced == self.height || self.allows_truncation {
                return Ok(None);
            }
            let name = self.name();
            let line = self.line + u64::from(!self.has_torn_end);
            let here = self.height;
            return Err(CommandFailure::damage(format!(
                "{name}, line {line}: the file is truncated after block {here} of {announced}. {TRUNCATION_ADVICE}"
            )));
        };

        // No block may follow the announced last one.
        if self.announced == Some(self.height) {
            let height = self.height;
            return Err(self.damage(&format!("the first line says that block {height} is the last")));
        }

        let block = block.block().map_err(|what| self.damage(&what))?;
        if self.is_exact && !says_only(&self.text, &block_line(&block)) {
            let height = block.height();
            return Err(self.damage(&format!("block {height} has a field or a spelling that its hash does not cover")));
        }

        // A block that restores the bank gives it a new cluster id, which the next such block must name.
        if let Some(Change::Restore(restoration)) = block.change() {
            if restoration.earlier != self.cluster {
                return Err(self.damage(&format!("block {} restores another bank", block.height())));
            }
            self.cluster = block.hash();
        }

        self.height = block.height();
        Ok(Some(Arc::new(block)))
    }

    fn next_line(&mut self) -> Result<Option<BlockLine>, CommandFailure> {
        let mut blank_line_error = None;
        while !self.is_over
            && let Some(line) = self.lines.next()?
        {
            self.line = line.text.number();
            // Editors may leave blank lines at the end. A blank line before a block stands for a lost line.
            if line.text.is_blank() {
                blank_line_error = blank_line_error.or_else(|| Some(line.damage("this is not a block: it is blank")));
                continue;
            }
            if let Some(damage) = blank_line_error {
                return Err(damage);
            }
            if self.is_exact {
                line.text.bytes().clone_into(&mut self.text);
            }
            let block = line.parse("a block");
            self.has_torn_end = !line.text.is_ended()
                && match self.announced {
                    // `paxbank export --follow` may still be writing the last line.
                    None => true,
                    Some(announced) => block.is_err() && self.height < announced,
                };
            return (!self.has_torn_end).then_some(block).transpose();
        }
        Ok(None)
    }

    /// Returns the failure for a fault in the line that was read last.
    pub(in crate::cli::commands) fn damage(&self, what: &str) -> CommandFailure {
        CommandFailure::damage(format!("{}, line {}: {what}", self.name(), self.line))
    }
}

/// Returns true if a line has the same JSON values as the `exported` one, in any order and with any blanks.
fn says_only(line: &[u8], exported: &str) -> bool {
    let value = |text: &[u8]| serde_json::from_slice::<Value>(text).ok();
    line == exported.as_bytes() || value(line) == value(exported.as_bytes())
}

/// Returns the last block of a file without reading the others, if its line is short and intact.
pub(in crate::cli::commands) fn last_block(path: &Path) -> io::Result<Option<Arc<Block>>> {
    let mut file = File::open(path)?;
    let mut end = Vec::new();
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(LAST_LINE_BYTES)))?;
    file.take(LAST_LINE_BYTES).read_to_end(&mut end)?;
    let line = end.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    Ok(serde_json::from_slice::<BlockLine>(line).ok().and_then(|line| line.block().ok()).map(Arc::new))
}

/// A reader that keeps only the current line of a file in memory.
struct FileLines<R> {
    name: String,
    text: TextReader<R>,
}

/// A line, with the name of its file for error messages.
struct FileLine<'a> {
    name: &'a str,
    text: TextLine<'a>,
}

impl<R: BufRead> FileLines<R> {
    /// Reads and verifies the first line. Returns the genesis, and the height of the last block unless the file grows.
    fn read_genesis(&mut self) -> Result<(Genesis, Option<Height>), CommandFailure> {
        let name = self.name.clone();
        let Some(header) = self.next()? else {
            return Err(CommandFailure::usage(format!("{name} is empty. Pass a file that paxbank export wrote.")));
        };
        header.check_format()?;
        let first: GenesisLine = header.parse(FIRST_LINE)?;
        let height = first.height;
        Ok((first.genesis().map_err(|what| header.damage(&what))?, height))
    }

    /// Returns the next line, or `None` at the end of the file.
    fn next(&mut self) -> Result<Option<FileLine<'_>>, CommandFailure> {
        let name = &self.name;
        let wrong = |error: TextError| match error.fault {
            TextFault::TooLong(_) if error.line > 1 => CommandFailure::damage(format!("{name}, {error}")),
            // The user gave a wrong file, or the disk failed.
            _ => CommandFailure::usage(format!("{name}, {error}")),
        };
        Ok(self.text.next_line().map_err(wrong)?.map(|text| FileLine { name, text }))
    }
}

impl FileLine<'_> {
    /// Fails if the first line is no header at all, or one of a later format. Such a file is not reported as damaged.
    fn check_format(&self) -> Result<(), CommandFailure> {
        let name = self.name;
        let line = self.text.bytes();
        if !line.starts_with(HEADER) && serde_json::from_slice::<FormatLine>(line).is_err() {
            let message = format!(
                "{name} is not an exported chain. Pass a file that paxbank export wrote. To load accounts from a CSV \
                 file or spreadsheet, use paxbank open."
            );
            return Err(CommandFailure::usage(message));
        }
        // The format number is parsed alone, because a later format may have other fields.
        let FormatLine { format } = self.parse(FIRST_LINE)?;
        if format > NEWEST {
            let message =
                format!("{name} has format {format}, but this version reads only up to {NEWEST}. Upgrade paxbank.");
            return Err(CommandFailure::usage(message));
        }
        Ok(())
    }

    /// Parses the line. Error messages call the expected content `what`.
    fn parse<T: for<'de> Deserialize<'de>>(&self, what: &str) -> Result<T, CommandFailure> {
        let wrong = |error: serde_json::Error| match error.is_eof() && !self.text.is_ended() {
            true => self.damage("the file is truncated inside this line"),
            false => self.damage(&format!("this is not {what}: {}", reason(&error))),
        };
        serde_json::from_slice(self.text.bytes()).map_err(wrong)
    }

    fn damage(&self, what: &str) -> CommandFailure {
        CommandFailure::damage(format!("{}, line {}: {what}", self.name, self.text.number()))
    }
}

/// Longest reason in an error message, in characters. A reason may quote the file.
const REASON_MAX: usize = 300;

/// Returns the message of the JSON parser with the column only. The parser gets single lines, so its line number is
/// always 1.
fn reason(error: &serde_json::Error) -> String {
    let text = brief(&error.to_string(), REASON_MAX);
    match text.split_once(" at line ") {
        Some((what, _)) => format!("{what}, at column {}", error.column()),
        None => text,
    }
}

#[cfg(test)]
mod tests;
