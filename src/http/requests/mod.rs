//! The parts of any request: its origin, parameters and body, and the response to an error.

pub(super) mod answer;
pub(super) mod body;
pub(super) mod guard;
pub(super) mod half_closed;
pub(super) mod large;
pub(super) mod plain_text;
pub(super) mod queries;
pub(super) mod unread_body;
pub(super) mod waiting;
