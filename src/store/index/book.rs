//! The file of the index: how blocks are added, and how a start reads it.
//!
//! The file is a sequence of rows of equal size, and a *position* is the number of a row. A *seal* is a row with a
//! checksum that ends a batch of blocks. A *span* is a row that summarizes consecutive entries of an account, so that
//! a search can skip them. A *snapshot* is a copy of the tables in memory at one seal, so that a start reads only the
//! rows after it.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::account::Account;
use super::duplicates::Successors;
use super::key_table::{KeyTable, RECENT_KEYS_MAX};
use super::names::SortedAccounts;
use super::references::{PaidTwice, SearchKey};
use super::replacements::Replacements;
use super::row::{
    PlainRun, ROW_BYTES, Row, SPAN, SaleAccounts, Span, TransferSide, account_rows, decode_details, details_rows,
    encode_transfer,
};
use super::rows::{Rows, RowsChecksum};
use super::snapshot::{self, LastSnapshot, Pace};
use super::sums::Summaries;
use super::zones::ZoneMap;
use crate::ledger::accounts::Place;
use crate::ledger::{
    Accounts, Action, Addition, Block, Change, Details, Genesis, LOOKUP_BATCH, Operation, Places, Supply,
    prefetch_next_batch,
};
use crate::types::{AccountId, Amount, Hash, Height, NodeId, Seq, TransferId};
use crate::wire::report::Booking;

/// Number of bytes that are read at once when the file is opened.
const WINDOW_BYTES: usize = 1 << 20;

/// The index of one chain.
pub(super) struct ChainIndex {
    /// This field comes first, so that its threads end before the lock of `rows`.
    pub(super) keys: KeyTable,
    /// Number of keys after which they get a file.
    pub(super) recent_keys_max: usize,
    pub(super) last_snapshot: LastSnapshot,
    pub(super) rows: Rows,
    pub(super) genesis: Arc<Genesis>,
    /// The nodes by their numbers. Rows store the number of a node instead of its name.
    pub(super) nodes: Vec<NodeId>,
    /// The accounts by their numbers.
    pub(super) accounts: Accounts<Account>,
    pub(super) replacements: Replacements,
    pub(super) successors: Successors,
    /// True if a remote part has used a reference. Until then, no order is paid at two sites.
    pub(super) has_references_of_remote_parts: bool,
    pub(super) zones: ZoneMap,
    pub(super) sorted: SortedAccounts,
    pub(super) summaries: Summaries,
    /// The orders that were paid twice in added blocks, until they are reported.
    pub(super) paid_twice: Vec<PaidTwice>,
    pub(super) height: Height,
    tip: Hash,
}

/// Returns the error for a file that does not fit the chain. The index must be built again.
fn mismatch_error(what: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_string())
}

/// Returns true if a transfer between these accounts may be a move between the parts of one account. Only the names
/// count, because an ordinary account can become a remote part later (S1).
fn may_be_move(from: &AccountId, to: &AccountId) -> bool {
    (from.is_remote_part() || to.is_remote_part()) && from.whole() == to.whole()
}

impl ChainIndex {
    /// Opens or creates the file. Keeps the part that belongs to the chain with the block `tip` at `height`, and cuts
    /// off the rest. Reports the height that it has read to `on_progress`.
    pub(super) fn open(
        path: &Path,
        genesis: Arc<Genesis>,
        added: Vec<NodeId>,
        height: Height,
        tip: Hash,
        on_progress: impl Fn(Height),
    ) -> io::Result<Self> {
        // Added nodes come last, so that all numbers stay valid.
        let nodes = genesis.nodes().iter().copied().chain(added).collect();

        let rows = Rows::open(path)?;
        let mut index = Self {
            keys: KeyTable::new(path),
            recent_keys_max: RECENT_KEYS_MAX,
            last_snapshot: LastSnapshot::default(),
            rows,
            genesis,
            nodes,
            accounts: Accounts::new(),
            replacements: Replacements::default(),
            successors: Successors::default(),
            has_references_of_remote_parts: false,
            zones: ZoneMap::default(),
            sorted: SortedAccounts::default(),
            summaries: Summaries::default(),
            paid_twice: Vec::new(),
            height: Height(0),
            tip,
        };

        // If a damaged end had changed the accounts, read the intact part again.
        while !index.load(height, &on_progress)? {}
        let matches_chain = index.height < height || index.tip == tip;
        if index.rows.len() == 0 || !matches_chain {
            index.reset()?;
        }
        Ok(index)
    }

    /// Closes an index that has proved damaged. The next start checks all rows.
    pub(super) fn close_damaged(mut self) {
        self.remove_side_files();
    }

    fn remove_side_files(&mut self) {
        self.keys.reopen(|_| false);
        drop(std::fs::remove_file(snapshot::path_of(self.rows.path())));
    }

    /// Takes the keys and the snapshot that a chain of this height can use. Returns the first row that is left to read.
    fn skip_to_snapshot(&mut self, height: Height) -> u64 {
        let is_of_bank = self.rows_at(0, 1).is_ok_and(|rows| rows[0] == self.head());
        self.keys.reopen(|seal| is_of_bank && seal.height <= height && self.rows.has_seal(seal));
        let Some(seal) = self.restore_snapshot() else { return 0 };
        self.height = seal.height;
        self.tip = seal.tip;
        seal.end
    }

    /// Reads the file up to the block at `height`, and cuts off everything after the last valid seal. Returns false if
    /// removed rows were already applied to the accounts. The file must then be read again.
    fn load(&mut self, height: Height, on_progress: &impl Fn(Height)) -> io::Result<bool> {
        self.forget_rows();
        let first = self.skip_to_snapshot(height);
        let mut position = first;
        let mut valid_rows = first;
        let mut running_checksum = RowsChecksum::default();
        // The rows of the last transfer with details, as far as they were read.
        let mut transfer_rows: Vec<Row> = Vec::new();
        let mut window = vec![0; WINDOW_BYTES];
        let mut long_name = None;

        'file: loop {
            let length = self.rows.read(position, &mut window)?;
            let (rows, _) = window[..length].as_chunks::<ROW_BYTES>();
            if rows.is_empty() {
                break;
            }
            for bytes in rows {
                let row = Row::decode(bytes, &self.nodes).filter(|row| position > 0 || *row == self.head());
                let Some(mut row) = row else { break 'file };
                match &mut row {
                    Row::Name(name) => long_name = Some(*name),
                    Row::Account { account: account @ None, .. } => *account = long_name.take(),
                    _ => {}
                }
                position += 1;

                if let Row::Seal { height: sealed, tip, checksum } = row {
                    let is_linked = self.link_details(&mut transfer_rows, position - 1);
                    // The store may have lost the last of these blocks.
                    if !is_linked || running_checksum.seal(bytes) != checksum || sealed > height {
                        break 'file;
                    }
                    valid_rows = position;
                    self.height = sealed;
                    self.tip = tip;
                    self.save_if_due(position, Pace::Busy);
                    on_progress(sealed);
                    if sealed == height {
                        break 'file;
                    }
                    continue;
                }

                running_checksum.add(bytes);
                if matches!(row, Row::Details(_) | Row::Text(_)) {
                    transfer_rows.push(row);
                    continue;
                }
                if !self.link_details(&mut transfer_rows, position - 1) || !self.apply_row(position - 1, &row) {
                    break 'file;
                }
                if let Row::Transfer { .. } = row {
                    transfer_rows.push(row);
                }
            }
        }

        self.rows.truncate(valid_rows)?;
        let applied_only_valid_rows = position == valid_rows && self.keys.covered_rows() <= valid_rows;
        // Without any valid row, the caller resets the index.
        Ok(applied_only_valid_rows || valid_rows == 0)
    }

    /// Empties the tables in memory.
    fn forget_rows(&mut self) {
        self.accounts = Accounts::default();
        self.replacements = Replacements::default();
        self.zones = ZoneMap::default();
        self.sorted = SortedAccounts::default();
        self.last_snapshot = LastSnapshot::default();
        self.has_references_of_remote_parts = false;
        self.summaries = Summaries::default();
        // A table that grows step by step leaves gaps in the heap.
        self.accounts = Accounts::with_room_for(self.genesis.balances().len());
    }

    /// Applies the details of a transfer whose rows end before `end`. Returns false if they are invalid.
    fn link_details(&mut self, rows: &mut Vec<Row>, end: u64) -> bool {
        if let [Row::Transfer { sides, .. }, details_part @ ..] = &rows[..]
            && let Some((row, details)) = decode_details(details_part)
            && let Some((payer, _)) = self.accounts.nth(sides[0].account as usize)
        {
            if self.add_keys_of_details(end - rows.len() as u64, sides[0].account, payer, &details).is_err() {
                return false;
            }
            if row.replaces_payer()
                && let Some((payee, _)) = self.accounts.nth(sides[1].account as usize)
            {
                self.replacements.add(payer, payee);
            }
            if Booking::special(Some(&details)).is_some() || row.returns_sweep() {
                self.end_runs(sides);
            }
        }
        rows.clear();
        true
    }

    /// Applies a row to the accounts. Returns false if the row is invalid.
    fn apply_row(&mut self, position: u64, row: &Row) -> bool {
        match row {
            Row::Account { account, balance, time_ms, .. } => {
                return account.is_some_and(|account| self.open_account(position, account, *time_ms, *balance));
            }
            Row::Transfer { id, time_ms, sides, .. } => {
                self.keys.add(SearchKey::Payment(sides[1].account, *id).hash(), position);
                self.zones.add(position, *time_ms);

                for side in sides {
                    let Some(account) = self.accounts.nth_mut(side.account) else { return false };
                    account.add(position, *time_ms, side.balance);
                }

                if let [Some((from, _)), Some((to, _))] = sides.map(|side| self.accounts.nth(side.account as usize))
                    && may_be_move(&from, &to)
                {
                    self.end_runs(sides);
                }
            }
            Row::Supply { time_ms, side, .. } => {
                self.zones.add(position, *time_ms);
                let Some(account) = self.accounts.nth_mut(side.account) else { return false };
                account.add(position, *time_ms, side.balance);
                self.end_runs(&[*side]);
            }
            Row::Span(span) => {
                let Some(account) = self.accounts.nth_mut(span.account) else { return false };
                account.end_span(span.level);
                // Later spans must continue the run in the file, which an earlier release has left empty.
                account.set_run(span.run);
            }
            Row::Key(row) => self.link_key(position, row),
            Row::Head { .. } | Row::Name(_) | Row::Seal { .. } | Row::Details(_) | Row::Text(_) | Row::Sums(..) => {}
        }
        true
    }

    /// Ends the runs of some accounts, because their last entry is no plain payment.
    fn end_runs(&mut self, sides: &[TransferSide]) {
        for side in sides {
            if let Some(account) = self.accounts.nth_mut(side.account) {
                account.set_run(PlainRun::default());
            }
        }
    }

    /// Returns false if the account exists already.
    fn open_account(&mut self, position: u64, name: AccountId, time_ms: u64, balance: Amount) -> bool {
        self.accounts.push(name, Account::opened(position, time_ms, balance))
    }

    /// Adds the rows of a new account. Returns false if the account exists already.
    fn add_account(
        &mut self,
        name: AccountId,
        opening: Option<(TransferId, u64)>,
        height: Height,
        balance: Amount,
    ) -> bool {
        let (name_row, entry) = account_rows(name, opening, height, balance);
        if let Some(row) = name_row {
            self.push(&row);
        }
        let position = self.push(&entry);
        self.open_account(position, name, opening.map_or(0, |(_, time_ms)| time_ms), balance)
    }

    fn head(&self) -> Row {
        Row::Head { bank: self.genesis.id() }
    }

    /// Empties the file, and adds the opening balances.
    pub(super) fn reset(&mut self) -> io::Result<()> {
        self.remove_side_files();
        self.rows.truncate(0)?;
        self.forget_rows();
        self.push(&self.head());
        let genesis = self.genesis.clone();
        for (account, balance) in genesis.balances().entries() {
            self.add_account(account, None, Height(0), *balance);
            self.rows.write_if_full()?;
        }
        self.seal(Height(0), genesis.id(), Pace::Busy)
    }

    pub(super) fn push(&mut self, row: &Row) -> u64 {
        let position = self.rows.len();
        self.rows.push(&row.encode(&self.nodes));
        position
    }

    fn seal(&mut self, height: Height, tip: Hash, pace: Pace) -> io::Result<()> {
        let seal = Row::Seal { height, tip, checksum: 0 };
        self.rows.seal(seal.encode(&self.nodes))?;
        self.height = height;
        self.tip = tip;
        self.save_if_due(self.rows.len(), pace);
        Ok(())
    }

    /// Queues the recent keys for a file if there are enough of them, or if a quiet index needs a snapshot. The seal
    /// before `end` must be written.
    fn save_if_due(&mut self, end: u64, pace: Pace) {
        let needs_snapshot = self.is_snapshot_due(end, pace);
        if (self.keys.recent_len() >= self.recent_keys_max || needs_snapshot && pace == Pace::Quiet)
            && let Some(seal) = self.rows.seal_before(end)
        {
            let snapshot = needs_snapshot.then(|| self.take_snapshot(&seal));
            self.keys.end_batch(seal, snapshot);
        }
        self.keys.advance();
    }

    /// Adds the next blocks, with one seal after the last.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::InvalidData`] if a block does not follow on the index, and errors of the file system. After an
    /// error, the file must be opened again.
    pub(super) fn add(&mut self, blocks: &[Arc<Block>]) -> io::Result<()> {
        for block in blocks {
            self.add_block(block)?;
        }
        self.summarize()?;
        self.seal(self.height, self.tip, Pace::of(blocks))
    }

    fn add_block(&mut self, block: &Block) -> io::Result<()> {
        let height = block.height();
        if height != self.height.next() {
            return Err(io::Error::other(format!("block {height} does not come after block {}", self.height)));
        }
        if block.parent() != self.tip {
            return Err(mismatch_error(format!("block {height} does not follow block {} of the index", self.height)));
        }

        if let Some(Change::Add(Addition { node, .. })) = block.change()
            && !self.nodes.contains(node)
        {
            self.nodes.push(*node);
        }
        if let Some(Change::Supply(supply)) = block.change() {
            self.add_supply(height, supply)?;
        }

        let mut found = Vec::with_capacity(LOOKUP_BATCH);
        for run in block.runs() {
            let extras = block.extras_of(run.origin);
            let mut times = extras.times_ms();
            let mut seq = run.first;
            for chunk in run.operations.chunks(LOOKUP_BATCH) {
                self.accounts.find_all(chunk.iter().map(|operation| operation.action.accounts()), &mut found);
                for (operation, places) in chunk.iter().zip(&found) {
                    prefetch_next_batch::<Operation>(&operation.id);
                    // Entries from before format level 2 have no time. Clients draw ids by the clock of the home.
                    let time_ms = times.next().flatten().unwrap_or(operation.id.unix_ms());
                    let details = extras.details(seq);
                    self.add_operation(height, operation, time_ms, *places, seq, details)?;
                    if let Some(details) = details {
                        self.add_keys(height, seq, operation, details);
                    }
                    seq = seq.next();
                }
                self.rows.write_if_full()?;
            }
        }

        self.height = height;
        self.tip = block.hash();
        Ok(())
    }

    /// Adds the entry for money that a block creates.
    fn add_supply(&mut self, height: Height, supply: &Supply) -> io::Result<()> {
        let mismatch = || mismatch_error(format!("the money of block {height} does not fit the accounts of the index"));
        let number = self.accounts.number(supply.to).ok_or_else(mismatch)?;
        let account = self.accounts.nth_mut(number).ok_or_else(mismatch)?;
        let balance = account.balance.checked_add(supply.added()).ok_or_else(mismatch)?;
        let side = TransferSide { account: number, balance, previous: account.last() };
        let time_ms = supply.id.unix_ms();
        let row = Row::Supply { id: supply.id, height, amount: supply.added(), side, time_ms };
        let position = self.push(&row);
        if !self.apply_row(position, &row) {
            return Err(mismatch());
        }
        let ends_span = self.accounts.nth_mut(number).is_some_and(|account| account.entries().is_multiple_of(SPAN));
        if ends_span { self.end_spans(number) } else { Ok(()) }
    }

    /// Adds the rows of an operation, and updates its accounts. `places` are the positions of these accounts, looked up
    /// in advance. An account that was opened since has `None`, and is looked up here.
    fn add_operation(
        &mut self,
        height: Height,
        operation: &Operation,
        time_ms: u64,
        places: Places,
        seq: Seq,
        details: Option<&Details>,
    ) -> io::Result<()> {
        let id = operation.id;
        let mismatch =
            || mismatch_error(format!("transfer {id} of block {height} does not fit the accounts of the index"));
        let (from, to, amount) = match operation.action {
            Action::Transfer { ref from, ref to, amount } => (from, to, amount),
            Action::Open { account } => {
                let is_new = self.add_account(account, Some((id, time_ms)), height, Amount::ZERO);
                return if is_new { Ok(()) } else { Err(mismatch()) };
            }
            // These operations move no money.
            Action::Hold { .. } => return Ok(()),
            Action::Set { account, state } => {
                self.successors.note_state(account, state, details);
                return Ok(());
            }
        };

        let mut side = |name: &AccountId, place: Option<Place>, balance: fn(Amount, Amount) -> Option<Amount>| {
            let number = place.map(Place::number).or_else(|| self.accounts.number(*name))?;
            let account = self.accounts.nth_mut(number)?;
            Some(TransferSide { account: number, balance: balance(account.balance, amount)?, previous: account.last() })
        };
        let debit = side(from, places[0], Amount::checked_sub).ok_or_else(mismatch)?;
        let credit = side(to, places[1], Amount::checked_add).ok_or_else(mismatch)?;

        let position = self.rows.len();
        self.rows.push(&encode_transfer(id, time_ms, height, amount, &[debit, credit]));
        self.zones.add(position, time_ms);
        self.keys.add(SearchKey::Payment(credit.account, id).hash(), position);

        // The reference of a new end or refill is only a key.
        let details = details.filter(|details| details.reference_kind.is_payment());
        let sweep_refund = details.map(|details| self.mark_sweep_refund(*from, details)).transpose()?.flatten();
        let details = sweep_refund.as_ref().or(details);
        if let Some(details) = details {
            let [payer, payee] = [&details.replaces, &details.paid_to].map(|one| self.accounts.number(**one.as_ref()?));
            for row in details_rows(details, seq, SaleAccounts { payer, payee }) {
                self.push(&row);
            }
            self.check_paid_twice(id, *from, details)?;
            self.add_keys_of_details(position, debit.account, *from, details)?;
        }

        // Spans end last, because the rows of the details must directly follow their transfer.
        let is_plain = Booking::special(details).is_none() && !may_be_move(from, to);
        for side in [debit, credit] {
            let Some(account) = self.accounts.nth_mut(side.account) else { return Err(mismatch()) };
            account.add(position, time_ms, side.balance);
            if !is_plain {
                account.set_run(PlainRun::default());
            }
            if account.entries().is_multiple_of(SPAN) {
                self.end_spans(side.account)?;
            }
        }

        // These checks read the entries of the accounts, which are complete only now.
        match details {
            Some(details) if details.replaces_payer() => self.add_replacement(*from, *to),
            Some(details) if details.reference.is_some() => self.check_other_cards(position, *from),
            _ => Ok(()),
        }
    }

    /// Ends the span with the last entry of an account, and wider spans that are full.
    fn end_spans(&mut self, number: u32) -> io::Result<()> {
        let mismatch = || mismatch_error(format!("account {number} of the index is missing"));
        let account = self.accounts.nth_mut(number).ok_or_else(mismatch)?;
        let narrow = account.open_span(number, 1);
        account.end_span(1);
        let entries = account.entries();
        let mut span = account.open_span(number, 2);
        let ends_second = entries.is_multiple_of(span.entries());
        if ends_second {
            account.end_span(2);
        }

        self.push(&Row::Span(narrow));
        if ends_second {
            self.push(&Row::Span(span));
        }

        // The account keeps only the open spans of levels 1 and 2. A wider span is built from the last `SPAN` spans of
        // the level below, which are read back from the file.
        while entries.is_multiple_of(span.entries().saturating_mul(SPAN)) {
            let mut wider = Span { level: span.level + 1, ..span };
            for _ in 1..SPAN {
                let rows = self.read_entry(wider.before, true)?;
                let narrow = rows.spans().find(|one| (one.account, one.level) == (number, span.level));
                let narrow = narrow.ok_or_else(|| mismatch_error("a span of the index is missing"))?;
                wider.earliest_ms = wider.earliest_ms.min(narrow.earliest_ms);
                wider.latest_ms = wider.latest_ms.max(narrow.latest_ms);
                wider.before = narrow.before;
            }
            self.push(&Row::Span(wider));
            span = wider;
        }
        Ok(())
    }
}
