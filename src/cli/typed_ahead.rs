//! Lines that were pasted or typed at a terminal before anything asked for them.

use std::sync::Mutex;

use crate::client::locked;
use crate::platform::streams::read_waiting_input;

/// Turns the beginning of a discarded line into a comment, so that its end cannot run as a command if it arrives later.
pub(super) const DISCARDED_MARK: &str = "# discarded: ";

/// The beginning of a line that was read from the terminal. The next prompt continues it.
static UNFINISHED: Mutex<String> = Mutex::new(String::new());

pub(super) fn keep_unfinished(beginning: String) {
    *locked(&UNFINISHED) = beginning;
}

pub(super) fn take_unfinished() -> String {
    std::mem::take(&mut locked(&UNFINISHED))
}

/// Discards all input that waits at the terminal, and returns the number of its lines.
pub(super) fn discard() -> usize {
    discard_with(&read_waiting_input(false))
}

/// Like [`discard`], but waits for a moment even if there is no input, because a slow paste may be between two lines.
pub(super) fn discard_until_pause() -> usize {
    discard_with(&read_waiting_input(true))
}

fn discard_with(waiting: &[u8]) -> usize {
    let text = take_unfinished() + &String::from_utf8_lossy(waiting).replace('\r', "\n");
    let text = text.replace(|c: char| c.is_control() && c != '\n', " ");

    let unfinished = text.rsplit('\n').next().unwrap_or_default().trim_start_matches(DISCARDED_MARK);
    if !unfinished.trim().is_empty() {
        keep_unfinished(format!("{DISCARDED_MARK}{unfinished}"));
    }
    lines(&text).iter().filter(|line| !line.starts_with(DISCARDED_MARK)).count()
}

/// Returns the lines of a text that are not blank.
pub(super) fn lines(text: &str) -> Vec<String> {
    text.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned).collect()
}

/// Returns a clause about discarded lines, or `None` if there are none.
pub(super) fn discarded_text(count: usize) -> Option<String> {
    match count {
        0 => None,
        1 => Some("1 pasted line was discarded".to_owned()),
        _ => Some(format!("{count} pasted lines were discarded")),
    }
}
