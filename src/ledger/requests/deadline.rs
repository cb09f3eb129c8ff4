//! The time by which a home must decide a request.
//!
//! A home's *steady clock* is monotonic: unlike its wall clock, it is never set back.

/// A time on the steady clock of one home, in milliseconds. It cannot be compared with other clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Deadline(pub u64);

impl Deadline {
    /// No deadline.
    pub const NEVER: Self = Self(u64::MAX);

    /// No deadline, and no waiting either. If a new request cannot be decided at once, the home answers `Busy` to it
    /// and to the later new requests of its batch, so that none overtakes it.
    pub(crate) const AT_ONCE: Self = Self(u64::MAX - 1);

    /// The deadline with which a client gives up.
    pub(crate) const PASSED: Self = Self(0);

    /// The deadline of an order that its client could not send in time, and still wants. Like `PASSED`, it ends the
    /// earlier attempts (R20), but it does not rule out a new try (R22).
    pub(crate) const OVERDUE: Self = Self(1);
}
