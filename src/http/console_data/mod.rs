//! The routes that only the web console uses, for its live data. Its files are in `console`.

pub(super) mod demo;
pub(super) mod now;
pub(super) mod own_site;
pub(super) mod tour;
