//! The settled entries of each account, in a file next to the store. Statements, past balances and lists are read
//! from it.
//!
//! - [`IndexThread::spawn`] starts the thread, and [`IndexThread::open`] fits the file to the chain.
//! - [`IndexThread::add`] adds blocks, and reports the height that the index has [`Reached`].
//! - [`IndexThread::answer`] takes a [`Question`], such as a [`Statement`] or a [`PastQuery`].
//! - [`ReferenceFilter`] shows without a question that a reference is new.
//!
//! The index is computed from the durable blocks of the node alone, and is never trusted. Parts that are damaged, or do
//! not fit the chain, are cut off and computed again. So it can be deleted at any time. A start reads the last
//! [`snapshot`] and the rows after it, and older rows are checked when they are first read.
//!
//! [`row`] defines the content of the file, [`rows`] reads and writes it, and [`book`] adds blocks. [`past`],
//! [`whole`], [`references`], [`reference_search`], [`keys`], [`payments`] and [`names`] answer questions, [`thread`] does all of this away
//! from the thread of the node. [`key_table`] finds the rows with a key. `actors::index` sends the blocks.
//! [`sums`] has reports and turnover, and [`duplicates`] compares the payments of replaced cards.

mod account;
mod book;
mod duplicates;
mod entries;
mod filter;
mod key_table;
mod keys;
mod names;
mod new_references;
mod past;
mod payments;
mod reference_search;
mod references;
mod replacements;
mod row;
mod rows;
mod sales;
mod side_files;
mod snapshot;
mod sums;
#[cfg(test)]
pub(crate) mod tests;
mod thread;
mod whole;
mod zones;

pub(crate) use filter::{PaymentCandidate, PaymentFilter};
pub(crate) use names::{ReadAccess, SortedNames};
pub(crate) use new_references::ReferenceFilter;
pub(crate) use past::{EndedHold, HoldRows};
pub(crate) use reference_search::{ReferenceSearch, SearchPage};
pub(crate) use references::{RefundedPayment, RefundsByPayment};
pub(crate) use replacements::Replacements;
pub(crate) use sales::{PossiblePayer, SaleQuery};
pub(crate) use sums::{IdleAccounts, Scan};
pub(crate) use thread::{IndexThread, PastQuery, Question, Reached, Statement, being_opened};
