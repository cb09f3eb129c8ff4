//! The file in which `paxbank follow` keeps its position among the payments of the chain.
//!
//! The file is one line of a fixed length within one sector, which is overwritten in place. It is not synced after a
//! delivery: a power failure leaves an older position, which only repeats payments.
//!
//! Only the sender writes that file. `paxbank follow --skip` leaves the id of a payment in a second file beside it.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::cli::commands::whole_chain::forks::{beyond_fork, lineage_for};
use crate::cli::{CommandFailure, remark};
use crate::client::Client;
use crate::ledger::{Block, Lineage};
use crate::platform::files::try_lock_advisory;
use crate::store::durable;
use crate::types::shell::{ShellCommand, paxbank};
use crate::types::text::printable;
use crate::types::text_file::read_whole;
use crate::types::{Hash, Height};

/// Length of the file, which is padded with blanks.
const FILE_BYTES: usize = 384;
/// Maximum length of a file that an editor has saved.
const SAVED_BYTES_MAX: u64 = 4 << 10;

/// The first entry of the chain that may not be delivered yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ChainPosition {
    /// The cluster id. It is not unique: two banks that began with the same genesis have the same one.
    pub(super) bank: Hash,
    pub(super) height: Height,
    /// The index of the entry in its block.
    pub(super) entry: usize,
    /// The hash of the block at [`ChainPosition::passed_height`], which tells banks with the same cluster id apart.
    /// `None` until that block was read.
    pub(super) hash: Option<Hash>,
    /// The last block whose payments keep the `webhook-id` of release 0.4.0, which may have sent them already. Those
    /// ids have the cluster id in place of the block's hash.
    ///
    /// Height 0 if no block is concerned. `None` in a file of that release, until the sender of webhooks sets it.
    pub(super) old_ids_to: Option<Height>,
    /// The `webhook-id` of the entry, if the receiver has failed to accept it.
    pub(super) rejected: Option<String>,
    /// The cluster ids of the bank, if it was restored.
    #[serde(skip)]
    restored: Option<Lineage>,
}

impl ChainPosition {
    /// Returns the position of an earlier run, which must be of the client's bank. Without one, returns the beginning
    /// of the block at `height`. `hash` is that of its parent, if known.
    pub(super) async fn resume(
        stored: Option<Self>,
        client: &Client,
        height: Height,
        hash: Option<Hash>,
    ) -> Result<Self, CommandFailure> {
        let bank = client.cluster().expect("a node has answered");
        let old_ids_to = Some(Height(0));
        let mut position =
            stored.unwrap_or(Self { bank, height, entry: 0, hash, old_ids_to, rejected: None, restored: None });
        position.move_to_bank(&lineage_for(client, position.bank).await)?;
        Ok(position)
    }

    /// Takes over the cluster id of the nodes' bank. Fails unless the position is of that bank, or of the lost bank
    /// from which it was restored and not above their fork (B6).
    pub(super) fn move_to_bank(&mut self, lineage: &Lineage) -> Result<(), CommandFailure> {
        let bank = lineage.cluster();
        let passed = self.passed_height();
        match lineage.fork_of(self.bank) {
            None if self.bank == bank => {}
            None => return Err(another_bank(&format!("their cluster id is {}", bank.short()))),
            Some(fork) if passed > fork => {
                let advice = format!("Check those payments, and then use a new file and --from {}", fork.next());
                return Err(beyond_fork("The position", passed, fork, &advice));
            }
            Some(fork) => remark(format_args!(
                "the bank was restored, but the position is still valid, because it is not past the fork at block \
                 {fork}"
            )),
        }
        self.bank = bank;
        if self.restored.as_ref() != Some(lineage) && !lineage.earlier().is_empty() {
            self.restored = Some(lineage.clone());
        }
        Ok(())
    }

    /// Returns the last fork below a block, if the bank was restored before that.
    pub(super) fn fork_below(&self, height: Height) -> Option<Height> {
        self.restored.as_ref()?.earlier().iter().map(|fork| fork.height).rfind(|fork| *fork < height)
    }

    /// Fails if the position comes from a block after `end`, the last block that any node has.
    pub(super) fn check_end(&self, end: Height) -> Result<(), CommandFailure> {
        let passed = self.passed_height();
        match self.hash.is_some() && end < passed {
            true => Err(another_bank(&format!(
                "the position is past block {passed}, but their chain ends with block {end}"
            ))),
            false => Ok(()),
        }
    }

    /// Compares the next block of the chain with the position. Returns true if it may have entries to deliver.
    ///
    /// The block that the position has passed last must have the position's hash. A position without one learns it
    /// here.
    pub(super) fn check_block(&mut self, block: &Block) -> Result<bool, CommandFailure> {
        let height = block.height();
        if height == self.passed_height() {
            let known_hash = *self.hash.get_or_insert(block.hash());
            if known_hash != block.hash() {
                return Err(another_bank(&format!("their block {height} is different")));
            }
        }
        Ok(height >= self.height)
    }

    /// Returns the index of the first entry of the next block that may not be delivered yet.
    pub(super) fn first_entry_in(&self, block: &Block) -> usize {
        if block.height() < self.height { block.entry_count() } else { self.entry }
    }

    /// Returns the height of the last block that is delivered, wholly or in part.
    pub(super) fn passed_height(&self) -> Height {
        if self.entry == 0 { Height(self.height.0 - 1) } else { self.height }
    }

    /// Moves to an entry of `block`.
    pub(super) fn move_to(&mut self, block: &Block, entry: usize) {
        let hash = if entry == 0 { block.parent() } else { block.hash() };
        self.height = block.height();
        self.entry = entry;
        self.hash = Some(hash);
        self.rejected = None;
    }

    /// Moves to the block after `block`.
    pub(super) fn move_past(&mut self, block: &Block) {
        self.height = block.height().next();
        self.entry = 0;
        self.hash = Some(block.hash());
        self.rejected = None;
    }

    /// Returns the `webhook-id` of an entry. Payers choose the ids of payments, so those are not unique.
    pub(super) fn webhook_id(&self, block: &Block, entry: usize) -> String {
        let is_old = self.old_ids_to.is_some_and(|last| block.height() <= last);
        let bank = self.restored.as_ref().map_or(self.bank, |lineage| lineage.cluster_at(block.height()));
        let hash = if is_old { bank } else { block.hash() };
        format!("msg_{:.16}_{}_{entry}", hash.to_string(), block.height())
    }
}

fn another_bank(evidence: &str) -> CommandFailure {
    CommandFailure::usage(format!(
        "the file of --position belongs to another bank than these nodes: {evidence}. Block numbers start again in a \
         bank that is new, or was restored without --continue, so use a new file and --from 1"
    ))
}

/// A position file, locked for this process.
pub(super) struct PositionFile {
    path: PathBuf,
    file: File,
    /// The length of the line. It covers all of a file that an editor has made longer.
    length: usize,
}

impl PositionFile {
    /// Opens or creates the file. Returns its position, or `None` if it is new.
    pub(super) fn open(path: &Path) -> Result<(Self, Option<ChainPosition>), CommandFailure> {
        let shown = path.display();
        let cannot = |error| file_error(path, &error);
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path).map_err(cannot)?;
        if try_lock_advisory(&file).is_err() {
            return Err(CommandFailure::usage(format!(
                "{shown} is in use by another process. Each receiver needs its own position file."
            )));
        }
        let position = read(&file, path)?;
        let length = usize::try_from(file.metadata().map_err(cannot)?.len()).unwrap_or_default().max(FILE_BYTES);
        Ok((Self { path: path.to_owned(), file, length }, position))
    }

    /// Writes the file anew if it has lost its name. Without it, the next start would skip payments.
    pub(super) fn keep_in_place(&mut self, position: &ChainPosition) -> Result<(), CommandFailure> {
        if durable::is_at(&self.file, &self.path) {
            return Ok(());
        }
        remark(format_args!("{} was deleted or replaced; writing the position there again", self.path.display()));
        *self = Self::open(&self.path)?.0;
        self.overwrite(position).and_then(|()| self.sync())
    }

    pub(super) fn write(&mut self, position: &ChainPosition) -> Result<(), CommandFailure> {
        self.overwrite(position).and_then(|()| self.keep_in_place(position))
    }

    fn overwrite(&mut self, position: &ChainPosition) -> Result<(), CommandFailure> {
        let json = crate::output::json::value(position).to_string();
        let line = format!("{json:width$}\n", width = self.length - 1);
        let written = self.file.rewind().and_then(|()| self.file.write_all(line.as_bytes()));
        written.map_err(|error| file_error(&self.path, &error))
    }

    pub(super) fn sync(&self) -> Result<(), CommandFailure> {
        durable::sync(&self.path).map_err(|error| file_error(&self.path, &error))
    }

    /// Returns the command that skips a payment. It works in any directory.
    pub(super) fn skip_command(&self, id: &str) -> ShellCommand {
        let path = std::path::absolute(&self.path).unwrap_or_else(|_| self.path.clone());
        paxbank("follow").option("position", path.display()).option("skip", id)
    }

    /// Returns true if [`request_skip`] was called for this payment.
    pub(super) fn is_skipped(&self, id: &str) -> bool {
        File::open(skip_path(&self.path)).and_then(read_whole).is_ok_and(|skipped| skipped.trim() == id)
    }

    /// Removes the request to skip a payment. If that fails, the request stays, and concerns no other payment.
    pub(super) fn forget_skip(&self) {
        let _ = std::fs::remove_file(skip_path(&self.path));
    }
}

/// Asks the sender with the position file `path` to skip the rejected payment `id`. The sender may be running.
pub(super) fn request_skip(path: &Path, id: &str) -> Result<(), CommandFailure> {
    let shown = path.display();
    let skip_path = skip_path(path);
    let file = File::open(path).map_err(|error| CommandFailure::usage(format!("{shown} cannot be read: {error}")))?;
    match read(&file, path)?.and_then(|position| position.rejected) {
        Some(rejected) if rejected == id => std::fs::write(&skip_path, format!("{id}\n"))
            .map_err(|error| CommandFailure::usage(format!("{} cannot be written: {error}", skip_path.display()))),
        Some(other) => {
            let other = printable(&other);
            Err(CommandFailure::usage(format!(
                "Nothing was skipped: the sender of {shown} waits for another payment, {other}"
            )))
        }
        None => {
            Err(CommandFailure::usage(format!("Nothing was skipped: the sender of {shown} has no rejected payment.")))
        }
    }
}

fn skip_path(position: &Path) -> PathBuf {
    let mut path = position.as_os_str().to_owned();
    path.push(".skip");
    path.into()
}

/// Returns the position in a file, or `None` if the file is empty.
fn read(file: &File, path: &Path) -> Result<Option<ChainPosition>, CommandFailure> {
    let foreign = || {
        CommandFailure::usage(format!("{} is not a position file of paxbank follow. Use another name", path.display()))
    };
    if file.metadata().map_err(|error| file_error(path, &error))?.len() > SAVED_BYTES_MAX {
        return Err(foreign());
    }
    let saved = read_whole(file.take(SAVED_BYTES_MAX)).map_err(|error| file_error(path, &error))?;
    if saved.is_empty() {
        return Ok(None);
    }
    let position = serde_json::from_str::<ChainPosition>(&saved).ok();
    position.filter(|position| position.height > Height(0)).map(Some).ok_or_else(foreign)
}

fn file_error(path: &Path, error: &io::Error) -> CommandFailure {
    CommandFailure::usage(format!("cannot save the position in {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(height: u64, entry: usize) -> ChainPosition {
        let (bank, hash, old_ids_to) = (Hash::ZERO, Some(Hash::ZERO), Some(Height(height)));
        let rejected = Some(format!("msg_0123456789abcdef_{height}_{entry}"));
        ChainPosition { bank, height: Height(height), entry, hash, old_ids_to, rejected, restored: None }
    }

    #[test]
    fn b6_ids_of_release_0_4_0_keep_the_earlier_cluster_id_up_to_the_fork() {
        use crate::ledger::{Change, Fork};
        let restored = Hash::from_bytes([0x11; 32]);
        let lineage = Lineage::new(restored, vec![Fork { cluster: Hash::ZERO, height: Height(5) }]);
        let mut position = at(6, 0);
        position.move_to_bank(&lineage).unwrap();
        let block = |height| Block::of_change(Height(height), Hash::ZERO, Hash::ZERO, Change::Level(2)).unwrap();
        let ids = [5, 6].map(|height| position.webhook_id(&block(height), 0));
        assert_eq!(ids, ["msg_0000000000000000_5_0", "msg_1111111111111111_6_0"]);
        assert!(at(6, 1).move_to_bank(&lineage).unwrap_err().message.contains("forks at block 5."));
    }

    #[test]
    fn a_position_is_read_back_by_one_process_and_other_files_are_left_alone() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("position");
        let (mut file, found) = PositionFile::open(&path).unwrap();
        assert_eq!(found, None);
        for position in [at(u64::MAX, usize::MAX), at(7, 0)] {
            file.write(&position).unwrap();
            assert_eq!(std::fs::read(&path).unwrap().len(), FILE_BYTES);
        }
        assert!(PositionFile::open(&path).err().unwrap().message.contains("in use"));
        drop(file);
        assert_eq!(PositionFile::open(&path).unwrap().1, Some(at(7, 0)));
        std::fs::write(&path, "orders").unwrap();
        assert!(PositionFile::open(&path).err().unwrap().message.contains("Use another name"));
        assert_eq!(std::fs::read(&path).unwrap(), b"orders");
    }

    #[test]
    fn a_position_that_an_editor_has_saved_is_read_and_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("position");
        PositionFile::open(&path).unwrap().0.write(&at(7, 0)).unwrap();
        let text = format!("\u{feff}{}", std::fs::read_to_string(&path).unwrap().replace('\n', "\r\n"));
        for saved in [text.encode_utf16().flat_map(u16::to_le_bytes).collect(), text.into_bytes()] {
            std::fs::write(&path, saved).unwrap();
            let (mut file, found) = PositionFile::open(&path).unwrap();
            assert_eq!(found, Some(at(7, 0)));
            file.write(&at(8, 0)).unwrap();
            drop(file);
            assert_eq!(PositionFile::open(&path).unwrap().1, Some(at(8, 0)));
        }
    }

    #[test]
    fn a_deleted_position_is_written_anew_and_a_foreign_file_in_its_place_is_left_alone() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("position");
        let (mut file, _) = PositionFile::open(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        file.write(&at(7, 0)).unwrap();
        assert_eq!(read(&File::open(&path).unwrap(), &path).unwrap(), Some(at(7, 0)));
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, "orders").unwrap();
        assert!(file.keep_in_place(&at(7, 0)).unwrap_err().message.contains("is not a position"));
        assert_eq!(std::fs::read(&path).unwrap(), b"orders");
    }

    #[test]
    fn only_the_rejected_payment_can_be_skipped() {
        let directory = tempfile::tempdir().unwrap();
        let (path, id) = (directory.path().join("position"), "msg_0123456789abcdef_7_0");
        let (mut file, _) = PositionFile::open(&path).unwrap();
        assert!(request_skip(&path, id).unwrap_err().message.contains("has no rejected payment"));
        file.write(&at(7, 1)).unwrap();
        assert!(request_skip(&path, id).unwrap_err().message.ends_with("another payment, msg_0123456789abcdef_7_1"));
        assert!(!file.is_skipped(id));
        file.write(&at(7, 0)).unwrap();
        assert!(request_skip(&path, id).is_ok() && file.is_skipped(id) && !file.is_skipped("msg_0123456789abcdef_7_1"));
    }
}
