//! Narrates the work of a node for people who watch the protocol (`paxbank node --narrate`).
//!
//! Like the log, the narration belongs to the process, and never affects a decision. Until it is started, the actors
//! only test a flag. `text.rs` has the sentences, and `ledger.rs` and `link.rs` choose them for their actors.

pub(super) mod ledger;
mod link;
mod text;

use std::sync::OnceLock;

pub(super) use link::LinkNarrator;
pub use text::{decision_text, message_json, message_text, round_text, settles_text, start_text};

static PRINT: OnceLock<fn(&str)> = OnceLock::new();

/// Passes each line of the narration to `print` from now on. It runs on the node's thread, so it must never block.
pub(crate) fn start(print: fn(&str)) {
    PRINT.get_or_init(|| print);
}

pub(crate) fn is_on() -> bool {
    PRINT.get().is_some()
}

/// Prints a line, which is only formatted if the narration is on.
pub(crate) fn narrate(line: impl FnOnce() -> String) {
    if let Some(print) = PRINT.get() {
        print(&line());
    }
}
