//! The basic types of the bank: names, amounts, ids, ballots and hashes.
//!
//! - [`NodeId`], [`AccountId`], `ClientName`: names. [`TransferId`]: the id of a request.
//! - [`Amount`]: money in its smallest unit. [`Unit`] and [`Sum`]: money as people write it.
//! - [`UnitTable`], [`FurtherUnit`], [`UnitWord`]: the units of a bank, and which accounts count in each.
//! - [`Height`], [`Seq`], [`Hash`](struct@Hash): the position of a block and of an entry, and the identity of a block.
//! - [`Ballot`], [`CollectionNumber`]: rounds of Paxos. [`Incarnation`], [`Epoch`]: a node's store, and its process.
//! - [`entropy`]: the one source of randomness. `codec`: values as bytes. `text`, `text_file`: untrusted text.
//! - `shell`: commands for people to copy. `time`: durations and times as text. `mask`: card numbers in the log.
//!
//! All of them are small, ordered and hashable, and are checked when they are created. They do not depend on messages
//! or stores.

mod account_list;
pub(crate) mod amount;
mod ballot;
#[doc(hidden)]
pub mod codec;
pub(crate) mod currency;
mod current_units;
pub mod entropy;
mod hash;
pub(crate) mod mask;
pub(crate) mod names;
pub(crate) mod number;
mod pattern;
mod remote_parts;
pub(crate) mod shell;
mod short_names;
#[doc(hidden)]
pub mod text;
#[cfg(feature = "client")]
#[doc(hidden)]
pub mod text_file;
pub(crate) mod time;
mod transfer_id;
pub(crate) mod unit;
mod unit_table;

pub(crate) use account_list::PAYERS_MAX;
pub use account_list::{AccountList, ListError};
pub(crate) use amount::sum;
pub use amount::{Amount, AmountError};
pub use ballot::{Ballot, CollectionNumber, Epoch, Height, Incarnation, Seq};
#[doc(hidden)]
pub use hash::Hasher;
pub use hash::{Hash, HashError};
pub(crate) use names::packed::{NamePacker, PackedName};
#[doc(hidden)]
pub use names::{ACCOUNT_NAME_BYTES_MAX, NODE_NAME_BYTES_MAX};
pub use names::{AccountId, NameError, NodeId};
pub(crate) use names::{ClientName, PART_NAME_BYTES_MAX, nodes_text};
pub(crate) use names::{unreachable_text, unresponsive_text};
pub(crate) use pattern::AccountPattern;
pub use remote_parts::NoPart;
pub(crate) use short_names::{ShortList, ShortName};
pub use transfer_id::{TransferId, TransferIdError};
pub use unit::{Sum, SumError, Unit, UnitError};
pub use unit_table::{FurtherUnit, UnitTable, UnitTableError, UnitWord};
