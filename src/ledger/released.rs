//! Names of earlier releases, for programs that still use them. Nothing else in the crate does.

/// The earlier name of [`ArrivalNumber`](super::ArrivalNumber).
pub type Mark = super::ArrivalNumber;
