//! Property tests: random values against simple references.
#![allow(clippy::unwrap_used)]

mod blocks;
mod codecs;
mod ledger;
mod reconciliation;
