//! Finds the entries of a run in the chain and the logs of a bank. Once a home has forgotten the id of a line, only
//! these entries show whether the line was paid.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use super::ids::{Ids, LineKey, key_in};
use super::paid::PaidLineTable;
use crate::client::Client;
use crate::ledger::payment_parts::RefundRelabeler;
use crate::ledger::{Approval, Details, Entry, Found, Operation, Verdict};
use crate::types::{Height, NodeId, Seq, sum};

/// Maximum number of lines in memory, which is more than can be in progress. The others are kept in a file.
const IN_MEMORY_MAX: usize = 100_000;

/// The stored form of an entry, with its time and its details.
type ScannedEntry = (Approval, Operation, Option<u64>, Option<Details>);

/// The encoded entries that pay or refund one line, each with its approval.
type LineRecords = Vec<(Approval, Vec<u8>)>;

/// Paid lines of a run whose approval this process has not received. The process only searches for such lines.
pub(super) struct EarlierPayments {
    ids: Ids,
    /// Height of the first block that was not read yet.
    next: Cell<Height>,
    /// For each home, the entries whose approval this process has received. They need not be kept.
    received: RefCell<BTreeMap<NodeId, Seqs>>,
    /// The entries that were found, by the key of their line.
    recent: RefCell<BTreeMap<u128, LineRecords>>,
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
        self.recent.borrow_mut().retain(|_, records| !records.iter().all(|(approval, _)| self.was_received(*approval)));

        let mut refunds = RefundRelabeler::default();
        let mut log = client.log(home, within);
        while let Some((page, extras)) = log.next_with_extras().await? {
            for (entry, time_ms) in page.iter().zip(extras.times_ms()) {
                self.record_entry(entry, None, time_ms, extras.details(entry.seq), &mut refunds)?;
            }
        }

        let mut chain = client.chain(Some(home), self.next.get(), None, within);
        while let Some(blocks) = chain.next().await? {
            for block in blocks {
                for (entry, time_ms, details) in block.entries() {
                    self.record_entry(&entry, Some(block.height()), time_ms, details, &mut refunds)?;
                }
                self.next.set(block.height().next());
            }
        }
        Ok(())
    }

    /// Records an entry whose approval this process has received. The process never searches for its line.
    pub(super) fn record_approval(&self, Approval { origin, seq, .. }: Approval) {
        self.received.borrow_mut().entry(origin).or_default().insert(seq);
    }

    fn was_received(&self, Approval { origin, seq, .. }: Approval) -> bool {
        self.received.borrow().get(&origin).is_some_and(|received| received.contains(seq))
    }

    /// Keeps an entry if it may pay a line of the run, or refund one.
    fn record_entry(
        &self,
        &Entry { origin, seq, operation }: &Entry,
        height: Option<Height>,
        time_ms: Option<u64>,
        details: Option<&Details>,
        refunds: &mut RefundRelabeler,
    ) -> Result<(), SearchError> {
        let approval = Approval { origin, seq, height };
        let id = refunds.relabel(&operation, details).map_or(operation.id, |(id, _)| id);
        let ids = [Some(id), details.and_then(|details| details.refund_of)].into_iter().flatten();

        let mut recent = self.recent.borrow_mut();
        for of_line in ids.filter(|id| self.ids.may_be_of_run(*id) && !self.was_received(approval)) {
            let record = rmp_serde::to_vec(&(approval, Operation { id, ..operation }, time_ms, details))?;
            recent.entry(key_in(of_line).into()).or_insert_with(|| Vec::with_capacity(1)).push((approval, record));
        }
        if recent.len() <= IN_MEMORY_MAX {
            return Ok(());
        }

        let mut older = self.older.borrow_mut();
        let table = match &mut *older {
            Some(table) => table,
            none => none.insert(PaidLineTable::new()?),
        };
        // The memory is cleared last, because a line that a full disk has dropped would be paid again.
        for (key, records) in &*recent {
            records.iter().try_for_each(|(_, record)| table.insert(*key, record))?;
        }
        recent.clear();
        Ok(())
    }

    /// Returns the entries of the payment that has an id of this line, with their refunds.
    pub(super) fn find(&self, line: LineKey) -> Result<Vec<Found>, SearchError> {
        let mut records = self.older.borrow().as_ref().map_or(Ok(Vec::new()), |table| table.get(line.into()))?;
        records.extend(self.recent.borrow().get(&line.into()).into_iter().flatten().map(|(_, record)| record.clone()));

        // An entry that was read in a log is read again in its block.
        let mut by_position = BTreeMap::new();
        for record in records {
            let (approval, Operation { id, action }, time_ms, details): ScannedEntry = rmp_serde::from_slice(&record)?;
            let found = Found::new(id, &action, Verdict::Approved(approval)).described(time_ms, details.as_ref());
            by_position.insert((approval.origin, approval.seq), found);
        }

        // Two sites may have paid a reference during a network partition (S11).
        let with_payments = || by_position.iter().map(|((origin, _), entry)| ((entry.id, *origin), entry));
        let first = with_payments().map(|(payment, _)| payment).find(|(id, _)| key_in(*id) == line);
        let entries = with_payments().filter(|(payment, _)| Some(*payment) == first);
        Ok(entries.map(|(_, entry)| with_refunds(entry, by_position.values())).collect())
    }
}

fn with_refunds<'a>(paid: &Found, entries: impl Iterator<Item = &'a Found>) -> Found {
    let refunds = entries.filter(|entry| {
        let Some(details) = &entry.details else { return false };
        details.refunded_payment(entry.amount) == Some(paid.id)
            && details.refunded_payer(entry.to).whole() == paid.from.whole()
    });
    Found { refunded: Some(sum(refunds.map(|refund| refund.amount))), ..paid.clone() }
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
    use crate::ledger::Action;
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
            let entry = Entry { origin, seq: Seq(number), operation };
            past.record_entry(&entry, None, None, None, &mut RefundRelabeler::default()).unwrap();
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
            assert_eq!(past.find(line(number)).unwrap(), []);
        }
        for number in [count + 1, 2 * count] {
            let approval = Approval { origin, seq: Seq(number), height: None };
            assert_eq!(past.find(line(number)).unwrap()[0].verdict, Verdict::Approved(approval));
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
