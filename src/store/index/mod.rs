//! The settled entries of each account, in a file next to the store. Statements, past balances and lists are read
//! from it.
//!
//! - [`IndexThread::spawn`] starts the thread, and [`IndexThread::open`] fits the file to the chain.
//! - [`IndexThread::add`] adds blocks, and reports the height that the index has [`Reached`].
//! - [`IndexThread::answer`] takes a [`Question`], such as a [`Statement`] or a [`PastQuery`].
//!
//! The index is computed from the durable blocks of the node alone. It is never synced or trusted: a start reads it,
//! cuts off damaged parts and those that do not fit the chain, and computes them again. So it can be deleted at any
//! time, and a full disk affects only statements.
//!
//! [`row`] defines the content of the file, [`rows`] reads and writes it, and [`book`] adds blocks. [`past`],
//! [`whole`], [`references`], [`keys`], [`payments`] and [`names`] answer questions, [`thread`] does all of this away
//! from the thread of the node. `actors::index` sends the blocks. [`sums`] has reports and turnover.

mod account;
mod book;
mod filter;
mod keys;
#[cfg(test)]
mod lists_tests;
mod names;
mod past;
mod payments;
mod references;
mod replacements;
mod row;
mod rows;
mod sums;
#[cfg(test)]
pub(crate) mod tests;
mod thread;
mod whole;
mod zones;

pub(crate) use filter::{Candidate, PaymentFilter};
pub(crate) use names::{Names, ReadAccess};
pub(crate) use sums::Scan;
pub(crate) use thread::{IndexThread, PastQuery, Question, Reached, Statement};
