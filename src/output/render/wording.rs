//! Phrases of result lines that differ between a terminal and a pipe.
//!
//! Scripts parse the lines of earlier releases, so a pipe keeps their wording. People get the terms of the manual.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) const UNREACHABLE: Phrase = Phrase { terminal: "unreachable", pipe: "not heard" };
pub(crate) const RESPONDED: Phrase = Phrase { terminal: "responded", pipe: "was heard" };
pub(crate) const AFTER_EXPIRY: Phrase = Phrase { terminal: "after they expire", pipe: "after their end" };

static IS_FOR_TERMINAL: AtomicBool = AtomicBool::new(false);

/// Sets whether this process prints its results as text to a terminal.
pub(crate) fn set_for_terminal(is_for_terminal: bool) {
    IS_FOR_TERMINAL.store(is_for_terminal, Ordering::Relaxed);
}

pub(crate) fn is_for_terminal() -> bool {
    IS_FOR_TERMINAL.load(Ordering::Relaxed)
}

/// A phrase in both wordings.
pub(crate) struct Phrase {
    terminal: &'static str,
    pipe: &'static str,
}

impl fmt::Display for Phrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if is_for_terminal() { self.terminal } else { self.pipe })
    }
}
