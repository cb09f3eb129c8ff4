//! The routes for accounts, lists, reports and the chain.

pub(super) mod accounts;
pub(super) mod chain;
pub(super) mod cut_off;
pub(super) mod debts;
pub(super) mod journal;
pub(super) mod lists;
mod metadata;
pub(super) mod report;
pub(super) mod statement_csv;
pub(super) mod tables;
pub(super) mod totals;
pub(super) mod turnover;
