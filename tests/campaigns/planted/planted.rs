//! Selects the planted bug that is active. This file only belongs to the copy of the source in which the bugs are
//! planted.

use std::sync::LazyLock;

static AWAKE: LazyLock<String> = LazyLock::new(|| std::env::var("PLANTED_BUG").unwrap_or_default());

/// Returns true if the bug with this name is active.
pub fn planted(bug: &str) -> bool {
    *AWAKE == bug
}
