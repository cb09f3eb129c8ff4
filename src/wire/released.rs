//! Names of earlier releases, for programs that still use them.

#[cfg(feature = "node")]
pub use super::access::BankFacts as OrdinaryAccounts;
pub use super::client::{CallBody as Ask, ReplyBody as Told};
