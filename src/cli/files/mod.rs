//! Readers of the files that people write.
//!
//! - [`triplets`]: files of transfers. `genesis_table`: tables of accounts. `approvals`: lost approvals.
//! - `table`: rows of CSV and TSV, and the damage that spreadsheets do to their columns.
//! - `genesis_file`, `access_file`: the TOML files of a bank. `toml_file`: errors in such files. `toml_edit`: changes
//!   of single values in them.

#[doc(hidden)]
pub mod access_file;
pub(super) mod approvals;
#[doc(hidden)]
pub mod genesis_file;
#[doc(hidden)]
pub mod genesis_table;
pub(crate) mod table;
pub(crate) mod toml_edit;
#[doc(hidden)]
pub mod toml_file;
pub mod triplets;
