//! A chain with the state at each of its heights, against which the answers in a client's history are checked.
//!
//! The *origin* of an entry is the home that approved it, and its *seq* is its number in the log of that home.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::ledger::{Action, Bank, Block, BlockFault, Change, Entry, Genesis, VerifiedBank};
use crate::types::{AccountId, Amount, Hash, Height, NodeId, Seq};

/// A chain from its genesis on. It stores the changes at each height, and not each state.
pub struct Chain {
    tip: VerifiedBank,
    blocks: Vec<Arc<Block>>,
    /// For each height from the genesis on, the hashes of the last block and of the state.
    hashes: Vec<(Hash, Hash)>,
    /// For each account, its balance at each height at which it changed.
    balances: BTreeMap<AccountId, Vec<(Height, Amount)>>,
    /// Accounts on which money was ever held for a payee.
    holders: BTreeSet<AccountId>,
    /// For each origin (the home that approved them), its entries in order, with their heights.
    settled: BTreeMap<NodeId, Vec<(Seq, Height)>>,
    /// For each origin, its *watermark*, the highest settled seq, at each height at which it rose.
    watermarks: BTreeMap<NodeId, Vec<(Height, Seq)>>,
}

/// The state of a chain at one of its heights.
#[derive(Clone, Copy)]
pub struct ChainState<'a> {
    chain: &'a Chain,
    height: Height,
}

impl Chain {
    /// Creates a chain without blocks.
    pub fn new(genesis: &Genesis) -> Self {
        let verified = VerifiedBank::new(genesis);
        let tip = verified.bank();
        Self {
            blocks: Vec::new(),
            hashes: vec![(tip.tip(), tip.state())],
            balances: tip.balances().sorted().map(|(account, amount)| (account, vec![(Height(0), *amount)])).collect(),
            holders: BTreeSet::new(),
            settled: BTreeMap::new(),
            watermarks: BTreeMap::new(),
            tip: verified,
        }
    }

    /// Returns the height of the last block.
    pub fn height(&self) -> Height {
        self.tip.height()
    }

    /// Returns the state after the last block.
    pub fn tip(&self) -> &Bank {
        self.tip.bank()
    }

    /// Returns the state at a height, or `None` if the chain is shorter.
    pub fn at(&self, height: Height) -> Option<ChainState<'_>> {
        (height <= self.height()).then_some(ChainState { chain: self, height })
    }

    /// Returns the block at a height. The genesis is not a block.
    pub fn block(&self, height: Height) -> Option<&Arc<Block>> {
        self.blocks.get(usize::try_from(height.0.checked_sub(1)?).ok()?)
    }

    /// Appends the next block.
    ///
    /// # Errors
    /// The reason why the block does not continue the chain. Then nothing is changed.
    pub fn append(&mut self, block: &Arc<Block>) -> Result<(), BlockFault> {
        let before = self.tip().watermarks().clone();
        self.tip.apply(block)?;
        let tip = self.tip.bank();
        let height = block.height();
        for (origin, seq) in tip.watermarks().iter().filter(|(origin, seq)| before.get(*origin) != Some(*seq)) {
            self.watermarks.entry(*origin).or_default().push((height, *seq));
        }
        let mut touched = BTreeSet::new();
        for entry in block.runs().iter().flat_map(|run| run.entries()) {
            let (from, to, _) = entry.operation.triplet();
            touched.extend([from, to]);
            if let Action::Hold { from, .. } = entry.operation.action {
                self.holders.insert(from);
            }
            self.settled.entry(entry.origin).or_default().push((entry.seq, height));
        }
        if let Some(Change::Supply(more)) = block.change() {
            touched.insert(more.to);
        }
        for account in touched {
            let amount = tip.balance(account).unwrap_or_default();
            self.balances.entry(account).or_default().push((height, amount));
        }
        self.hashes.push((tip.tip(), tip.state()));
        self.blocks.push(block.clone());
        Ok(())
    }

    /// Returns true if the balances add up to the total of the bank (R12). Their type excludes negative balances.
    pub fn is_conserved(&self) -> bool {
        self.tip().is_conserved()
    }

    /// Like [`Chain::is_conserved`], for a check after each block: it reads no balance again.
    pub(crate) fn has_right_sums(&self) -> bool {
        self.tip.check_sums().is_ok()
    }

    /// Returns true if money on an account was ever held for a payee.
    pub(super) fn has_held(&self, account: AccountId) -> bool {
        self.holders.contains(&account)
    }

    /// Returns a settled entry and its height.
    pub fn entry(&self, origin: NodeId, seq: Seq) -> Option<(Height, Entry)> {
        let entries = self.settled.get(&origin)?;
        let (_, height) = entries[entries.binary_search_by_key(&seq, |(seq, _)| *seq).ok()?];
        let run = self.block(height)?.run_of(origin)?;
        let operation = *run.operations.get(usize::try_from(seq.0.checked_sub(run.first.0)?).ok()?)?;
        Some((height, Entry { origin, seq, operation }))
    }

    /// Returns all settled entries with their heights, in the order of the chain.
    pub fn entries(&self) -> impl Iterator<Item = (Height, Entry)> {
        let of_block = |block: &Arc<Block>| {
            let height = block.height();
            block.runs().iter().flat_map(|run| run.entries()).map(move |entry| (height, entry)).collect::<Vec<_>>()
        };
        self.blocks.iter().flat_map(of_block)
    }

    /// Returns the settled entries of a home with seqs greater than `above`, in order.
    pub fn entries_of(&self, home: NodeId, above: Seq) -> impl Iterator<Item = Entry> {
        let entries = self.settled.get(&home).map_or(&[][..], Vec::as_slice);
        let later = entries.partition_point(|(seq, _)| *seq <= above);
        entries[later..].iter().filter_map(move |(seq, _)| self.entry(home, *seq).map(|(_, entry)| entry))
    }
}

impl ChainState<'_> {
    /// Returns the balance of an account, or `None` if it does not exist yet.
    pub fn balance(&self, account: AccountId) -> Option<Amount> {
        let changes = self.chain.balances.get(&account)?;
        let later = changes.partition_point(|(height, _)| *height <= self.height);
        changes.get(later.checked_sub(1)?).map(|(_, amount)| *amount)
    }

    /// Returns all balances.
    pub fn balances(&self) -> BTreeMap<AccountId, Amount> {
        self.chain.balances.keys().filter_map(|account| Some((*account, self.balance(*account)?))).collect()
    }

    /// Returns the highest settled seq of `origin`, or 0 if there is none.
    pub fn watermark(&self, origin: NodeId) -> Seq {
        let risen = self.chain.watermarks.get(&origin).map_or(&[][..], Vec::as_slice);
        let later = risen.partition_point(|(height, _)| *height <= self.height);
        later.checked_sub(1).map_or(Seq(0), |last| risen[last].1)
    }

    /// Returns the hashes of the block at this height, and of the state after it.
    pub fn hashes(&self) -> (Hash, Hash) {
        self.chain.hashes[usize::try_from(self.height.0).unwrap_or(usize::MAX)]
    }

    /// Returns what an account can spend at this height, after its home has approved more entries: the settled balance,
    /// minus its debits, plus credits from the same home. `None` if this is negative.
    pub fn spendable(&self, account: AccountId, unsettled: impl Iterator<Item = Entry>) -> Option<Amount> {
        unsettled.fold(self.balance(account), |sum, entry| balance_after(sum?, account, &entry))
    }
}

/// Returns the balance after an entry.
pub(super) fn balance_after(sum: Amount, account: AccountId, entry: &Entry) -> Option<Amount> {
    match entry.operation.action {
        Action::Transfer { from, amount, .. } if from == account => sum.checked_sub(amount),
        Action::Transfer { to, amount, .. } if to == account => sum.checked_add(amount),
        _ => Some(sum),
    }
}
