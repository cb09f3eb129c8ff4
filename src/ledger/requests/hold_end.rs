//! The payers of the hold that a charge or a release ends, if that request lists only some of them (Q9).

use super::past::Described;
use crate::ledger::{Action, Block, Entry, Extras, Operation};
use crate::types::{AccountId, Amount, Height, Seq};

/// A payer that the request for a hold has named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct HoldPayer {
    pub(crate) account: AccountId,
    /// The amount that was reserved, which is 0 if the hold has only named the payer (L15).
    pub(crate) held: Amount,
}

/// The result of asking a home for the payers of a hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HoldLookup {
    /// All payers, first those with money in the hold, in their order.
    Known(Vec<HoldPayer>),
    /// Only the chain can tell. The hold is probably in one of these blocks.
    InChain(Vec<Height>),
}

/// The result of the search for the payers that a leg leaves out of its hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum HoldEnd {
    /// The leg leaves out no payer, or ends no hold.
    #[default]
    AsListed,
    /// The hold did not exist when the leg was prepared.
    NotFound,
    /// The hold has further payers.
    Shared(Box<SharedHold>),
}

/// The payers of a hold, divided by whether a leg lists them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SharedHold {
    pub(crate) listed: Vec<HoldPayer>,
    /// The other payers, in the order of the hold.
    pub(crate) unlisted: Vec<UnlistedPayer>,
}

/// A payer of a hold that a leg leaves out.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct UnlistedPayer {
    /// The leg's request out of this payer.
    pub(crate) share: Described,
    pub(crate) held: Amount,
    /// True if another leg of the same call lists this payer, who then only counts in the comparison of a retry.
    pub(crate) has_own_leg: bool,
    /// True if the client may debit this payer or the payee.
    pub(crate) may_pay: bool,
    /// True if the client may read this payer.
    pub(crate) may_read: bool,
}

impl HoldEnd {
    pub(crate) fn shared(&self) -> Option<&SharedHold> {
        if let Self::Shared(hold) = self { Some(hold) } else { None }
    }

    /// Returns the unlisted payers for whom the leg ends the hold.
    pub(crate) fn unlisted_holders(&self) -> impl Iterator<Item = &UnlistedPayer> {
        let unlisted = self.shared().into_iter().flat_map(|hold| &hold.unlisted);
        unlisted.filter(|payer| payer.held > Amount::ZERO && !payer.has_own_leg)
    }

    pub(super) fn unlisted_mut(&mut self) -> &mut [UnlistedPayer] {
        if let Self::Shared(hold) = self { &mut hold.unlisted } else { &mut [] }
    }
}

impl SharedHold {
    /// Returns true if one of the listed payers has had money in the hold.
    pub(crate) fn lists_holder(&self) -> bool {
        self.listed.iter().any(|payer| payer.held > Amount::ZERO)
    }
}

/// Returns the payers of the hold to which the entry `seq` belongs, or none if it belongs to no hold.
///
/// A hold consists of the entries of one group that have the same id and payee. The id alone is not enough, because
/// two customers can use the same one. `operation_at` and `extras` are those of one log, or of one run of a block.
pub(crate) fn payers_around(
    seq: Seq,
    operation_at: impl Fn(Seq) -> Option<Operation>,
    extras: &Extras,
) -> Vec<HoldPayer> {
    let Some(own) = operation_at(seq) else { return Vec::new() };
    let group: Vec<_> = extras.group_of(seq).map_or_else(|| vec![seq], Iterator::collect);

    let payer_of = |operation: Operation| {
        let (account, to, held) = operation.triplet();
        let is_share = match operation.action {
            Action::Hold { .. } => held > Amount::ZERO,
            Action::Transfer { .. } => held == Amount::ZERO,
            Action::Open { .. } | Action::Set { .. } => false,
        };
        (is_share && operation.id == own.id && to == own.triplet().1).then_some(HoldPayer { account, held })
    };
    let payers: Vec<_> = group.into_iter().filter_map(&operation_at).filter_map(payer_of).collect();

    let is_hold = payer_of(own).is_some() && payers.iter().any(|payer| payer.held > Amount::ZERO);
    if is_hold { payers } else { Vec::new() }
}

/// Like [`payers_around`], for an entry of a block.
pub(crate) fn payers_in_block(block: &Block, entry: &Entry) -> Vec<HoldPayer> {
    let Some(run) = block.run_of(entry.origin) else { return Vec::new() };
    let operation_at = |seq: Seq| run.operations.get(usize::try_from(seq.0.checked_sub(run.first.0)?).ok()?).copied();
    payers_around(entry.seq, operation_at, block.extras_of(entry.origin))
}
