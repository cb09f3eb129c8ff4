//! Finds the entries of a run in the chain and the logs of a bank. Once a home has forgotten the id of a line, only
//! these entries show whether the line was paid.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use super::ids::{Ids, LineKey, key_in};
use super::paid::{PaidLine, PaidLineTable};
use crate::client::Client;
use crate::ledger::{Approval, Entry};
use crate::types::{Height, NodeId, Seq};

/// Maximum number of lines in memory, which is more than can be in progress. The others are kept in a file.
const IN_MEMORY_MAX: usize = 100_000;

/// Paid lines of a run whose approval this process has not received. The process only searches for such lines.
pub(super) struct EarlierPayments {
    ids: Ids,
    /// Height of the first block that was not read yet.
    next: Cell<Height>,
    /// For each home, the entries whose approval this process has received. They need not be kept.
    received: RefCell<BTreeMap<NodeId, Seqs>>,
    /// Paid lines that were found, by their key, with the home that approved them.
    recent: RefCell<BTreeMap<u128, (NodeId, PaidLine)>>,
    /// The file to which `recent` is moved when it is full. `None` until then.
    older: RefCell<Option<PaidLineTable>>,
}

/// Error of the client library or of the system during a search, to be shown to people.
pub(super) type SearchError = Box<dyn std::error::Error>;

impl EarlierPayments {
    /// Returns the state of a run that has no entries in the blocks up to `before`.
    pub(super) fn new(ids: Ids, before: Height) -> Self {
        Self {
            ids,
            next: Cell::new(before.next()),
            received: RefCell::default(),
            recent: RefCell::default(),
            older: RefCell::default(),
        }
    }

    /// Reads the log and the new blocks of `home`. Then all entries are known that the home had approved before this
    /// call.
    ///
    /// The log is read first, so that entries that are settled meanwhile are found in the chain.
    pub(super) async fn read_new_entries(
        &self,
        client: &Client,
        home: NodeId,
        within: Duration,
    ) -> Result<(), SearchError> {
        self.recent.borrow_mut().retain(|_, (origin, paid)| !self.was_received(*origin, paid.seq));
        let mut log = client.log(home, within);
        while let Some(page) = log.next().await? {
            page.iter().try_for_each(|entry| self.record_entry(entry, Height(0)))?;
        }
        let mut chain = client.chain(Some(home), self.next.get(), None, within);
        while let Some(blocks) = chain.next().await? {
            for block in blocks {
                let mut entries = block.runs().iter().flat_map(|run| run.entries());
                entries.try_for_each(|entry| self.record_entry(&entry, block.height()))?;
                self.next.set(block.height().next());
            }
        }
        Ok(())
    }

    /// Records an entry whose approval this process has received. The process never searches for its line.
    pub(super) fn record_approval(&self, Approval { origin, seq, .. }: Approval) {
        self.received.borrow_mut().entry(origin).or_default().insert(seq);
    }

    fn was_received(&self, origin: NodeId, seq: Seq) -> bool {
        self.received.borrow().get(&origin).is_some_and(|received| received.contains(seq))
    }

    fn record_entry(&self, entry: &Entry, height: Height) -> io::Result<()> {
        let id = entry.operation.id;
        let origin = entry.origin;
        let seq = entry.seq;
        if !self.ids.may_be_of_run(id) || self.was_received(origin, seq) {
            return Ok(());
        }
        let mut recent = self.recent.borrow_mut();
        recent.insert(key_in(id).into(), (origin, PaidLine { id, seq, height }));
        if recent.len() <= IN_MEMORY_MAX {
            return Ok(());
        }
        let mut older = self.older.borrow_mut();
        let table = match &mut *older {
            Some(table) => table,
            none => none.insert(PaidLineTable::new()?),
        };
        std::mem::take(&mut *recent).into_values().try_for_each(|(_, paid)| table.insert(paid))
    }

    pub(super) fn find(&self, line: LineKey) -> io::Result<Option<PaidLine>> {
        if let Some((_, paid)) = self.recent.borrow().get(&line.into()) {
            return Ok(Some(*paid));
        }
        self.older.borrow().as_ref().map_or(Ok(None), |table| table.get(line))
    }
}

/// A set of sequence numbers, stored as ranges because most of them are consecutive. Maps the first number of each
/// range to its last.
#[derive(Default)]
struct Seqs(BTreeMap<u64, u64>);

/// Maximum number of ranges. Beyond it, the smallest are forgotten. Their lines are then kept, although no search needs
/// them.
const RANGES_MAX: usize = 100_000;

impl Seqs {
    fn insert(&mut self, Seq(seq): Seq) {
        let mut first = seq;
        let mut last = seq;
        if let Some((begin, end)) = self.0.range(..=seq).next_back()
            && *end >= seq.saturating_sub(1)
        {
            first = *begin;
            last = seq.max(*end);
        }
        if let Some(end) = self.0.remove(&last.saturating_add(1)) {
            last = end;
        }
        self.0.insert(first, last);
        if self.0.len() > RANGES_MAX {
            self.0.pop_first();
        }
    }

    fn contains(&self, Seq(seq): Seq) -> bool {
        self.0.range(..=seq).next_back().is_some_and(|(_, end)| *end >= seq)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::triplets::Triplet;
    use crate::ledger::{Action, Operation};
    use crate::types::Amount;
    use crate::types::entropy::Entropy;

    #[test]
    fn only_lines_that_this_process_may_look_for_are_kept() {
        let (run, origin) = ("01ARZ3NDEKTSV4RRFFQ69G5FAV".parse().unwrap(), "A".parse().unwrap());
        let (from, to, amount) = ("A".parse().unwrap(), "B".parse().unwrap(), Amount::new(1));
        let past = EarlierPayments::new(Ids::new(run), Height(0));
        let line = |number| past.ids.line(&Triplet { from, to, amount }, number);
        let record_entry = |number| {
            let operation =
                Operation { id: past.ids.id(line(number), 0), action: Action::Transfer { from, to, amount } };
            past.record_entry(&Entry { origin, seq: Seq(number), operation }, Height(1)).unwrap();
        };
        let count = 2 * IN_MEMORY_MAX as u64;
        for number in 1..=count {
            past.record_approval(Approval { origin, seq: Seq(number), height: None });
            record_entry(number);
        }
        assert!(past.recent.borrow().is_empty() && past.older.borrow().is_none(), "nothing is written");
        // Another process pays the same number of lines.
        for number in count + 1..=2 * count {
            record_entry(number);
        }
        for number in [1, count] {
            assert_eq!(past.find(line(number)).unwrap(), None);
        }
        for number in [count + 1, 2 * count] {
            assert_eq!(past.find(line(number)).unwrap().map(|paid| paid.seq), Some(Seq(number)));
        }
    }

    #[test]
    fn numbers_that_follow_each_other_take_one_range_in_whatever_order_they_come() {
        let mut entropy = Entropy::from_seed(1);
        let (mut seqs, mut all) = (Seqs::default(), std::collections::BTreeSet::new());
        while all.len() < 1_000 {
            let seq = entropy.below(1_000);
            seqs.insert(Seq(seq));
            all.insert(seq);
            assert!((0..1_000).step_by(7).all(|seq| seqs.contains(Seq(seq)) == all.contains(&seq)));
        }
        assert_eq!(seqs.0, [(0, 999)].into());
    }
}
