//! The [`Identity`] with which a client connects to a bank that authenticates its clients.

// - `Identity`: the key and certificate of a `Party`, for clients and nodes.
// - `Rights`: what each client may do. `BankFacts`: what these rights must know about the bank.
// - `Credentials`: the identity and the rights of a node.
// - `Access`: a node's current credentials, with which it accepts and dials connections.
//
// Each party of a bank has an `Identity`: a key, a certificate that names the party, and the authorities that it
// trusts. It encrypts all connections, and proves to each side who is at the other end. The access file of each node
// (`Rights`) grants rights to clients. Blocks do not depend on these files, so that nodes with different files still
// have the same chain.

pub(crate) mod advice;
mod bank_facts;
#[doc(hidden)]
pub mod identity;
pub(crate) mod party;
pub(crate) mod pem;
#[doc(hidden)]
pub mod rights;
pub(crate) mod served;
pub(crate) mod settings;
pub(crate) mod tls;

pub(crate) use bank_facts::BankFacts;
pub use identity::{Identity, IdentityError};
pub(crate) use party::Party;
#[doc(hidden)]
pub use rights::Rights;
#[doc(hidden)]
pub use served::{Access, Credentials};
