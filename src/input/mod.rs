//! Readers of the files that people write.
//!
//! - [`triplets`]: files of transfers. `account_sheet`: tables of accounts. `approvals`: lost approvals.
//! - `table`: rows of CSV and TSV, and the damage that spreadsheets do to their columns.
//! - `genesis_file`, `access_file`: the TOML files of a bank. `toml_file`: errors in such files. `toml_edit`: changes
//!   of single values in them. `storage`: replaces such files atomically.
//! - `address`, `moment`: values that appear both in files and in arguments.

#[doc(hidden)]
pub mod access_file;
#[doc(hidden)]
pub mod account_sheet;
pub(crate) mod address;
pub(crate) mod approvals;
#[doc(hidden)]
pub mod genesis_file;
pub(crate) mod moment;
pub(crate) mod read_back;
pub(crate) mod storage;
pub(crate) mod table;
pub(crate) mod toml_edit;
#[doc(hidden)]
pub mod toml_file;
pub mod triplets;
