//! The routes that only the web console uses. Its files are in `page`.

pub(super) mod demo;
pub(super) mod now;
pub(super) mod own_site;
pub(super) mod tour;
