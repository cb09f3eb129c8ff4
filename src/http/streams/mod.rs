//! The routes for server-sent events.

pub(super) mod events;
mod feed;
mod place;
