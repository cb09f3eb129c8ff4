//! The commands that verify, export and restore a bank.

pub(super) mod check_history;
pub(super) mod doctor;
pub(super) mod export;
pub(super) mod import;
pub(super) mod restore;
pub(super) mod verify;
