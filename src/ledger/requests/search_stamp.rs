//! Dates the searches that precede an order, so that a home notices what they have missed (C18).

/// The number of changes to the lineages of cards that a home had seen when the searches for an order began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SearchStamp(pub(crate) u64);

impl SearchStamp {
    /// The stamp of an order that is decided as it is, because no service has searched for it.
    pub const NEVER_STALE: Self = Self(u64::MAX);
}
