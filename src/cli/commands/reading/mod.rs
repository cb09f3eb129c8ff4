//! The commands that show accounts, payments, the chain and the nodes.

pub(super) mod accounts;
pub(super) mod balance;
pub(super) mod chain;
pub(super) mod clearing;
pub(super) mod debts;
pub(super) mod find;
pub(super) mod follow;
pub(super) mod journal;
pub(super) mod log;
pub(super) mod payments;
pub(super) mod report;
pub(super) mod statement;
pub(super) mod status;
pub(super) mod totals;
