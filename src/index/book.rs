//! The file of the index: how blocks are added, and how a start reads it.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::account::Account;
use super::references::Ends;
use super::row::{
    DETAILS_ROWS_MAX, ROW_BYTES, Row, SPAN, Side, Span, TOGETHER_MAX, details_of, details_rows, transfer,
};
use super::rows::{Rows, RowsChecksum};
use crate::ledger::{
    Accounts, Action, Addition, Block, Change, Details, Genesis, LOOKED_FOR_AT_ONCE, Operation, Supply,
};
use crate::types::{AccountId, Amount, Hash, Height, NodeId, Seq};

/// Number of bytes that are read at once when the file is opened.
const WINDOW_BYTES: usize = 1 << 20;

/// The index of one chain.
pub(super) struct ChainIndex {
    pub(super) rows: Rows,
    genesis: Arc<Genesis>,
    pub(super) nodes: Vec<NodeId>,
    /// The accounts by their numbers.
    pub(super) accounts: Accounts<Account>,
    pub(super) ends: Ends,
    pub(super) height: Height,
    tip: Hash,
}

/// Returns the error for a file that does not fit the chain. The index must be built again.
fn misfit(what: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_string())
}

impl ChainIndex {
    /// Opens or creates the file. Keeps the part that belongs to the chain with the block `tip` at `height`, and cuts
    /// off the rest. Reports the height that it has read to `reached`.
    pub(super) fn open(
        path: &Path,
        genesis: Arc<Genesis>,
        added: Vec<NodeId>,
        (height, tip): (Height, Hash),
        reached: impl Fn(Height),
    ) -> io::Result<Self> {
        // Added nodes come last, so that all numbers stay valid.
        let nodes = genesis.nodes().iter().copied().chain(added).collect();
        let (accounts, begin) = (Accounts::new(), Height(0));
        let rows = Rows::open(path)?;
        let mut book = Self { rows, genesis, nodes, accounts, ends: Ends::default(), height: begin, tip };
        // If a damaged end had changed the accounts, read the intact part again.
        while !book.load(height, &reached)? {}
        let is_of_chain = book.height < height || book.tip == tip;
        if book.rows.len() == 0 || !is_of_chain {
            book.begin()?;
        }
        Ok(book)
    }

    /// Reads the file up to the block at `height`, and cuts off everything after the last valid seal. Returns false if
    /// the accounts contain a part of that. The file must then be read again.
    fn load(&mut self, height: Height, reached: &impl Fn(Height)) -> io::Result<bool> {
        (self.accounts, self.ends) = (Accounts::new(), Ends::default());
        let (mut place, mut sound, mut sum) = (0, 0, RowsChecksum::default());
        // The rows of the last transfer with details, as far as they were read.
        let mut noted: Vec<Row> = Vec::new();
        let mut window = vec![0; WINDOW_BYTES];
        'file: loop {
            let length = self.rows.read(place, &mut window)?;
            let (rows, _) = window[..length].as_chunks::<ROW_BYTES>();
            if rows.is_empty() {
                break;
            }
            for bytes in rows {
                let row = Row::decode(bytes, &self.nodes).filter(|row| place > 0 || *row == self.head());
                let Some(row) = row else { break 'file };
                place += 1;
                if let Row::Seal { height: sealed, tip, checksum } = row {
                    self.note(&mut noted, place - 1);
                    // The store may have lost the last of these blocks.
                    if sum.seal(bytes) != checksum || sealed > height {
                        break 'file;
                    }
                    (sound, self.height, self.tip) = (place, sealed, tip);
                    reached(sealed);
                    if sealed == height {
                        break 'file;
                    }
                    continue;
                }
                sum.add(bytes);
                if matches!(row, Row::Details(_) | Row::Text(_)) {
                    noted.push(row);
                    continue;
                }
                self.note(&mut noted, place - 1);
                if !self.take(place - 1, &row) {
                    break 'file;
                }
                if let Row::Transfer { .. } = row {
                    noted.push(row);
                }
            }
        }
        self.rows.cut(sound)?;
        Ok(place == sound || sound == 0)
    }

    /// Adds a transfer with details to its chains. Its rows end before `end`.
    fn note(&mut self, rows: &mut Vec<Row>, end: u64) {
        if let [Row::Transfer { sides, .. }, said @ ..] = &rows[..]
            && let Some((_, details)) = details_of(said)
        {
            self.ends.add(end - rows.len() as u64, sides[0].account, &details);
        }
        rows.clear();
    }

    /// Applies a row to the accounts. Returns false if the row is invalid.
    fn take(&mut self, place: u64, row: &Row) -> bool {
        match row {
            Row::Account { account, balance, time_ms, .. } => {
                return self.open_account(place, *account, *time_ms, *balance);
            }
            Row::Transfer { time_ms, sides, .. } => {
                for side in sides {
                    let Some(account) = self.accounts.nth_mut(side.account) else { return false };
                    account.add(place, *time_ms, side.balance);
                }
            }
            Row::Supply { time_ms, side, .. } => {
                let Some(account) = self.accounts.nth_mut(side.account) else { return false };
                account.add(place, *time_ms, side.balance);
            }
            Row::Span(span) => match self.accounts.nth_mut(span.account) {
                Some(account) => account.end_span(span.level),
                None => return false,
            },
            Row::Head { .. } | Row::Seal { .. } | Row::Details(_) | Row::Text(_) => {}
        }
        true
    }

    /// Returns false if the account exists already.
    fn open_account(&mut self, place: u64, name: AccountId, time_ms: u64, balance: Amount) -> bool {
        let mut account = Account::NEW;
        account.add(place, time_ms, balance);
        self.accounts.push(name, account)
    }

    fn head(&self) -> Row {
        Row::Head { bank: self.genesis.id() }
    }

    /// Empties the file, and adds the opening balances.
    pub(super) fn begin(&mut self) -> io::Result<()> {
        self.rows.cut(0)?;
        (self.accounts, self.ends) = (Accounts::new(), Ends::default());
        self.push(&self.head());
        let genesis = self.genesis.clone();
        for (account, balance) in genesis.opening() {
            let (account, balance) = (*account, *balance);
            let row = Row::Account { account, id: None, height: Height(0), balance, time_ms: 0 };
            let place = self.push(&row);
            self.take(place, &row);
            self.rows.write_parts()?;
        }
        self.seal(Height(0), genesis.id())
    }

    fn push(&mut self, row: &Row) -> u64 {
        let place = self.rows.len();
        self.rows.push(&row.encode(&self.nodes));
        place
    }

    fn seal(&mut self, height: Height, tip: Hash) -> io::Result<()> {
        let seal = Row::Seal { height, tip, checksum: 0 };
        self.rows.seal(seal.encode(&self.nodes))?;
        (self.height, self.tip) = (height, tip);
        Ok(())
    }

    /// Adds the next blocks, with one seal after the last.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::InvalidData`] if a block does not follow on the index, and errors of the file system. After an
    /// error, the file must be opened again.
    pub(super) fn add(&mut self, blocks: &[Arc<Block>]) -> io::Result<()> {
        for block in blocks {
            self.block(block)?;
        }
        self.seal(self.height, self.tip)
    }

    fn block(&mut self, block: &Block) -> io::Result<()> {
        let height = block.height();
        if height != self.height.next() {
            return Err(io::Error::other(format!("block {height} does not come after block {}", self.height)));
        }
        if block.parent() != self.tip {
            return Err(misfit(format!("block {height} does not follow block {} of the index", self.height)));
        }
        if let Some(Change::Add(Addition { node, .. })) = block.change()
            && !self.nodes.contains(node)
        {
            self.nodes.push(*node);
        }
        if let Some(Change::Supply(more)) = block.change() {
            self.supply(height, more)?;
        }
        let mut found = Vec::with_capacity(LOOKED_FOR_AT_ONCE);
        for run in block.runs() {
            let extras = block.extras_of(run.origin);
            let (mut times, mut seq) = (extras.times_ms(), run.first);
            for some in run.operations.chunks(LOOKED_FOR_AT_ONCE) {
                let accounts = some.iter().map(|operation| {
                    let (from, to, _) = operation.parts();
                    [from, to]
                });
                self.accounts.find_all(accounts, &mut found);
                for (operation, numbers) in some.iter().zip(&found) {
                    // Entries from before format level 2 have no time. Clients draw ids by the clock of the home.
                    let time_ms = times.next().flatten().unwrap_or(operation.id.unix_ms());
                    self.operation(height, (operation, time_ms), *numbers, (seq, extras.details(seq)))?;
                    seq = seq.next();
                }
                self.rows.write_parts()?;
            }
        }
        (self.height, self.tip) = (height, block.hash());
        Ok(())
    }

    fn supply(&mut self, height: Height, more: &Supply) -> io::Result<()> {
        let unfit = || misfit(format!("the money of block {height} does not fit the accounts of the index"));
        let number = self.accounts.number(more.to).ok_or_else(unfit)?;
        let account = self.accounts.nth_mut(number).ok_or_else(unfit)?;
        let balance = account.balance.checked_add(more.added()).ok_or_else(unfit)?;
        let side = Side { account: number, balance, previous: account.last() };
        let time_ms = more.id.unix_ms();
        let row = Row::Supply { id: more.id, height, amount: more.added(), side, time_ms };
        let place = self.push(&row);
        if !self.take(place, &row) {
            return Err(unfit());
        }
        let ends_span = self.accounts.nth_mut(number).is_some_and(|account| account.entries().is_multiple_of(SPAN));
        if ends_span { self.end_spans(number) } else { Ok(()) }
    }

    /// Adds an operation. `numbers` are those of its accounts, unless they were opened just now.
    fn operation(
        &mut self,
        height: Height,
        (operation, time_ms): (&Operation, u64),
        numbers: [Option<u32>; 2],
        (seq, details): (Seq, Option<&Details>),
    ) -> io::Result<()> {
        let id = operation.id;
        let unfit = || misfit(format!("transfer {id} of block {height} does not fit the accounts of the index"));
        let (from, to, amount) = match operation.action {
            Action::Transfer { from, to, amount } => (from, to, amount),
            Action::Open { account } => {
                let row = Row::Account { account, id: Some(id), height, balance: Amount::ZERO, time_ms };
                let place = self.push(&row);
                return if self.take(place, &row) { Ok(()) } else { Err(unfit()) };
            }
            // These operations move no money.
            Action::Hold { .. } | Action::Set { .. } => return Ok(()),
        };
        let mut side = |name, number: Option<u32>, balance: fn(Amount, Amount) -> Option<Amount>| {
            let number = number.or_else(|| self.accounts.number(name))?;
            let account = self.accounts.nth_mut(number)?;
            Some(Side { account: number, balance: balance(account.balance, amount)?, previous: account.last() })
        };
        let debit = side(from, numbers[0], Amount::checked_sub).ok_or_else(unfit)?;
        let credit = side(to, numbers[1], Amount::checked_add).ok_or_else(unfit)?;
        let place = self.rows.len();
        self.rows.push(&transfer((id, time_ms), height, amount, &[debit, credit]));
        if let Some(details) = details {
            let before = self.ends.add(place, debit.account, details);
            for row in details_rows(details, seq, before) {
                self.push(&row);
            }
        }
        for side in [debit, credit] {
            let Some(account) = self.accounts.nth_mut(side.account) else { return Err(unfit()) };
            account.add(place, time_ms, side.balance);
            if account.entries().is_multiple_of(SPAN) {
                self.end_spans(side.account)?;
            }
        }
        Ok(())
    }

    /// Ends the span with the last entry of an account, and wider spans that are full.
    fn end_spans(&mut self, number: u32) -> io::Result<()> {
        let unfit = || misfit(format!("account {number} of the index is missing"));
        let account = self.accounts.nth_mut(number).ok_or_else(unfit)?;
        let narrow = account.open_span(number, 1);
        account.end_span(1);
        let (entries, mut span) = (account.entries(), account.open_span(number, 2));
        let ends_second = entries.is_multiple_of(span.entries());
        if ends_second {
            account.end_span(2);
        }
        self.push(&Row::Span(narrow));
        if ends_second {
            self.push(&Row::Span(span));
        }
        while entries.is_multiple_of(span.entries().saturating_mul(SPAN)) {
            let mut wider = Span { level: span.level + 1, ..span };
            for _ in 1..SPAN {
                let ends = self.together(wider.before, true)?;
                let narrow = ends.spans().find(|one| (one.account, one.level) == (number, span.level));
                let narrow = narrow.ok_or_else(|| misfit("a span of the index is missing"))?;
                wider.earliest_ms = wider.earliest_ms.min(narrow.earliest_ms);
                wider.latest_ms = wider.latest_ms.max(narrow.latest_ms);
                wider.before = narrow.before;
            }
            self.push(&Row::Span(wider));
            span = wider;
        }
        Ok(())
    }

    /// Reads an entry with its details. Also reads the spans that end with it if `with_spans` is true.
    pub(super) fn together(&self, place: u64, with_spans: bool) -> io::Result<Together> {
        self.rows_at(place, if with_spans { TOGETHER_MAX } else { 1 + DETAILS_ROWS_MAX }).map(Together)
    }

    /// Reads an entry and the rows after it, `count` at most.
    pub(super) fn rows_at(&self, place: u64, count: usize) -> io::Result<Vec<Row>> {
        let mut bytes = [0; TOGETHER_MAX * ROW_BYTES];
        let length = self.rows.read(place, &mut bytes[..count * ROW_BYTES])?;
        let (rows, _) = bytes[..length].as_chunks::<ROW_BYTES>();
        let rows: Vec<Row> = rows.iter().map_while(|bytes| Row::decode(bytes, &self.nodes)).collect();
        if rows.is_empty() { Err(misfit("an entry of the index cannot be read")) } else { Ok(rows) }
    }
}

/// An entry with the rows that belong to it.
pub(super) struct Together(Vec<Row>);

impl Together {
    pub(super) fn entry(&self) -> Row {
        self.0[0]
    }

    pub(super) fn details(&self) -> Option<Details> {
        details_of(&self.0[1..]).map(|(_, details)| details)
    }

    /// Returns the spans that end with the entry, those of each account from the narrowest to the widest.
    pub(super) fn spans(&self) -> impl DoubleEndedIterator<Item = Span> {
        let said = |row: &&Row| matches!(row, Row::Details(_) | Row::Text(_));
        let spans = self.0[1..].iter().skip_while(said).map_while(|row| match row {
            Row::Span(span) => Some(*span),
            _ => None,
        });
        spans.collect::<Vec<_>>().into_iter()
    }
}
