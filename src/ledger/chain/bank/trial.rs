//! Applies the content of a block to a scratch state, and computes its effects (R5).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::packs::PackEvent;
use super::schedules::{ExpiryRules, ScheduleEvent};
use super::{Bank, BlockFault, Delta, EntryFault, Rules, money};
use crate::ledger::chain::accounts::overlay::Overlay;
use crate::ledger::chain::accounts::{Place, Places};
use crate::ledger::chain::block::Block;
use crate::ledger::chain::change::Change;
use crate::ledger::chain::members::{Members, watermark_after};
use crate::ledger::entries::encumbrances::AccountEvent;
use crate::ledger::entries::entry::{Action, Operation, Run};
use crate::ledger::entries::level::{LEVEL_FIRST, LEVEL_WITH_PAYMENTS_OF_NOTHING, LEVEL_WITH_UNIT};
use crate::ledger::prefetch::{LOOKUP_BATCH, prefetch_next_batch};
use crate::types::{AccountId, Amount, Hasher, Incarnation, NodeId, Seq};

/// A scratch state on top of an unchanged bank. Checking and composing a block both apply entries to it, to find
/// invalid ones and to compute the block's `Delta`.
pub(in crate::ledger) struct Trial<'a> {
    pub(super) bank: &'a Bank,
    pub(super) balances: Overlay<'a, Amount>,
    pub(super) watermarks: BTreeMap<NodeId, Seq>,
    pub(super) rules: Rules,
    pub(super) members: Option<Members>,
}

impl<'a> Trial<'a> {
    /// Creates a trial on the state of `bank`, with room for this number of operations.
    pub(in crate::ledger) fn new(bank: &'a Bank, operations: usize) -> Self {
        let balances = Overlay::new(&bank.balances, 2 * operations);
        Self { bank, balances, watermarks: BTreeMap::new(), rules: bank.rules.clone(), members: None }
    }

    #[inline(always)]
    pub(super) fn balance(&self, account: &AccountId, place: Option<Place>) -> Result<Amount, EntryFault> {
        self.balances.get(account, place).ok_or(EntryFault::UnknownAccount)
    }

    /// Applies operations of `origin` in order, and returns the index of the first one that fails.
    ///
    /// `places` are the likely positions of the debit and credit account of each operation, in order. Missing positions
    /// are looked up.
    pub(in crate::ledger) fn apply_operations(
        &mut self,
        origin: NodeId,
        operations: &[Operation],
        places: impl Iterator<Item = Option<[Place; 2]>>,
    ) -> Result<(), (usize, EntryFault)> {
        let mixed = self.first_between_units(operations);
        let operations = &operations[..mixed.unwrap_or(operations.len())];
        let mut known_places = places.chain(std::iter::repeat(None));
        let mut places = Vec::with_capacity(LOOKUP_BATCH);
        let mut applied = 0;
        for chunk in operations.chunks(LOOKUP_BATCH) {
            let accounts = chunk.iter().map(|operation| operation.action.accounts());
            places.extend(
                known_places.by_ref().take(chunk.len()).map(|known| known.map_or([None; 2], |at| at.map(Some))),
            );
            match places[0] {
                [None, _] => self.bank.balances.find_all(accounts, &mut places),
                _ => self.bank.balances.verify_all(accounts, &mut places),
            }
            places.iter().flatten().flatten().for_each(|place| self.balances.prefetch(*place));
            for (operation, verified) in chunk.iter().zip(places.drain(..)) {
                prefetch_next_batch::<Operation>(&operation.id);
                self.apply(origin, operation, verified).map_err(|fault| (applied, fault))?;
                applied += 1;
            }
        }
        // The payee does not exist in the payer's unit. A new fault would break programs that match on all variants.
        mixed.map_or(Ok(()), |index| Err((index, EntryFault::UnknownAccount)))
    }

    /// Applies one operation, or changes nothing. `from_at` and `to_at` are the positions of its accounts in the bank.
    #[inline]
    fn apply(&mut self, origin: NodeId, operation: &Operation, [from_at, to_at]: Places) -> Result<(), EntryFault> {
        let [account, _] = operation.action.accounts();
        if self.bank.members.home_of(account.home()) != origin {
            return Err(EntryFault::NotHome);
        }

        match &operation.action {
            &Action::Transfer { ref from, ref to, amount } => {
                let is_to_itself = from_at == to_at && from == to;
                if is_to_itself || (amount == Amount::ZERO && self.rules.level < LEVEL_WITH_PAYMENTS_OF_NOTHING) {
                    return Err(EntryFault::Nothing);
                }

                let debited = self.balance(from, from_at)?.checked_sub(amount).ok_or(EntryFault::Overdraft)?;
                let credited = self.balance(to, to_at)?.checked_add(amount).ok_or(EntryFault::Overflow)?;
                self.balances.set(from, from_at, debited);
                self.balances.set(to, to_at, credited);
            }
            // Only the existence of the account is checked here. Everything else can change until the entry is settled,
            // and an entry of an honest home must not fail (L1).
            Action::Hold { .. } | Action::Set { .. } => {
                self.balance(account, from_at)?;
            }
            Action::Open { .. } => {
                if self.balance(account, from_at).is_ok() {
                    return Err(EntryFault::AlreadyOpen);
                }
                self.balances.set(account, from_at, Amount::ZERO);
            }
        }
        Ok(())
    }

    /// Advances the watermark of an origin whose entries passed.
    pub(in crate::ledger) fn advance_watermark(&mut self, run: &Run) {
        self.watermarks.insert(run.origin, run.last());
    }

    pub(super) fn apply_run(&mut self, run: &Run) -> Result<(), BlockFault> {
        let origin = run.origin;
        let watermark = self.watermark(origin)?;
        if run.first != watermark.next() {
            return Err(BlockFault::Gap { origin, found: run.first, next: watermark.next() });
        }
        let fault = |(index, fault)| BlockFault::Entry { origin, seq: run.first.plus(index as u64), fault };
        self.apply_operations(origin, &run.operations, std::iter::empty()).map_err(fault)?;
        self.advance_watermark(run);
        Ok(())
    }

    /// Returns the watermark of a current node.
    pub(super) fn watermark(&self, origin: NodeId) -> Result<Seq, BlockFault> {
        match self.bank.watermarks.get(&origin) {
            Some(watermark) if self.bank.members.home_of(origin) == origin => Ok(*watermark),
            _ => Err(BlockFault::UnknownOrigin { origin }),
        }
    }

    /// Checks that all nodes in `known` are current nodes.
    pub(super) fn check_current_nodes(&self, known: &BTreeMap<NodeId, Incarnation>) -> Result<(), BlockFault> {
        known.keys().try_for_each(|node| self.watermark(*node).map(drop))
    }

    /// Applies a change of the settings, the nodes or the total of the bank.
    pub(super) fn apply_change(&mut self, change: &Change, block: &Block) -> Result<(), BlockFault> {
        let height = block.height();
        match change {
            Change::Restore(restoration) => self.restore(restoration, block)?,
            Change::Level(level) => self.rules.level = self.rules.level.max(*level),
            Change::Unit(_) | Change::FurtherUnit(_) | Change::Supply(_) => self.change_money(change)?,
            Change::Expiry(rule) => {
                let fault = money::change_fault(rule.rest_to.home(), EntryFault::UnknownAccount);
                self.bank.check_expiry_rule(rule).map_err(|_| fault)?;
                self.rules.expiry = Arc::new(ExpiryRules::clone(&self.rules.expiry).with(rule));
            }
            Change::Replace(replacement) => {
                let node = replacement.node;
                self.check_current_nodes(&replacement.known)?;
                let watermark = self.watermark(node)?;

                let members = self.bank.members.after(replacement, height, watermark);
                let fault = BlockFault::Store { node, store: replacement.incarnation };
                self.members = Some(members.ok_or(fault)?);
                self.watermarks.insert(node, watermark_after(watermark));
            }
            Change::Add(addition) => {
                let node = addition.node;
                self.check_current_nodes(&addition.known)?;

                let fault = BlockFault::Store { node, store: addition.incarnation };
                let nodes = self.bank.nodes().count();
                let is_new =
                    !self.bank.watermarks.contains_key(&node) && self.bank.members.has_room(nodes, self.bank.level());
                let fits = is_new && (addition.address.is_none() || self.bank.members.voters().is_some());
                if !fits {
                    return Err(fault);
                }

                self.members = Some(self.bank.members.after_addition(addition, height, nodes).ok_or(fault)?);
                self.watermarks.insert(node, Seq(0));
            }
            Change::Remove(removal) => {
                self.check_current_nodes(&removal.known)?;
                self.watermark(removal.node)?;
                self.watermark(removal.heir)?;
                if removal.heir == removal.node {
                    return Err(BlockFault::UnknownOrigin { origin: removal.heir });
                }
                if self.bank.members.is_last_voter(removal.node) {
                    return Err(BlockFault::UnknownOrigin { origin: removal.node });
                }

                self.members = Some(self.bank.members.after_removal(removal, height));
            }
            Change::Voters(election) => {
                self.check_current_nodes(&election.known)?;
                election.voters.iter().try_for_each(|voter| self.watermark(*voter).map(drop))?;
                self.members = Some(self.bank.members.after_election(election, height));
            }
        }
        Ok(())
    }

    /// Returns the effects of `block`, whose content was applied to this trial. Computes the next state hash from the
    /// previous one and these effects; the next block names it, so nodes notice if their states differ.
    pub(in crate::ledger) fn finish(self, block: &Block) -> Delta {
        let Self { bank, balances, watermarks, rules, members } = self;
        let balances = balances.finish();

        // The order of the hashed values is part of the chain's format.
        let mut hasher = match rules.level {
            LEVEL_FIRST => Hasher::new("paxos-banking effects 1"),
            _ => Hasher::new("paxos-banking effects 2"),
        };
        if rules.level > LEVEL_FIRST {
            hasher.number(rules.level.into());
        }

        hasher.hash(&bank.state).number(block.height().0).number(balances.len() as u64);
        balances.for_each(&bank.balances, |account, amount| {
            account.hash_into(&mut hasher);
            hasher.number(amount.units());
        });
        hasher.number(watermarks.len() as u64);
        for (origin, seq) in &watermarks {
            hasher.text(origin.as_str()).number(seq.0);
        }

        if let Some(members) = &members {
            members.hash_into(&mut hasher);
        }
        let units = rules.totals.units();
        if units.own() != bank.unit() {
            units.own().hash_into(&mut hasher);
        }
        for added in &units.further()[bank.units().further().len()..] {
            added.hash_into(&mut hasher);
        }

        let marks: Vec<_> = match block.level() >= LEVEL_WITH_UNIT {
            true => {
                block.entries().filter_map(|(entry, _, details)| AccountEvent::of(&entry.operation, details)).collect()
            }
            false => Vec::new(),
        };
        for mark in &marks {
            mark.hash_into(&mut hasher);
        }
        let schedules: Vec<_> = ScheduleEvent::all_in(block).collect();
        for event in &schedules {
            event.hash_into(&mut hasher);
        }
        let packs = PackEvent::all_in(bank, block);
        for event in &packs {
            event.hash_into(&mut hasher);
        }
        if let Some(Change::Expiry(rule)) = block.change() {
            rule.hash_into(&mut hasher);
        }

        let height = block.height();
        let tip = block.hash();
        let state = hasher.finish();
        Delta { height, tip, state, balances, watermarks, rules, members, marks, schedules, packs }
    }
}
