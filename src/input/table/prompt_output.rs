//! Recognises what `psql` and `sqlcmd` print around their rows: a *rule* of dashes below the header, and a count.

use super::is_margin;

/// The beginnings of the words for rows, in English, German, French, Spanish, Italian and Dutch.
const ROW_WORDS: [&str; 6] = ["row", "Zeile", "ligne", "fila", "rig", "rij"];

/// Returns true for lines such as `-----+-----` and `(2 rows affected)`.
pub(super) fn is_rule_or_count(line: &str) -> bool {
    is_rule(line) || is_count(line)
}

fn is_rule(line: &str) -> bool {
    line.chars().all(|c| matches!(c, '-' | '+') || is_margin(c)) && line.contains("--")
}

fn is_count(line: &str) -> bool {
    let inner = line.trim().strip_prefix('(').and_then(|line| line.strip_suffix(')'));
    let Some((count, words)) = inner.and_then(|inner| inner.split_once(' ')) else { return false };
    count.parse::<u64>().is_ok()
        && ROW_WORDS.iter().any(|word| words.starts_with(word))
        && words.chars().all(|c| c.is_alphabetic() || " ()".contains(c))
}

/// The columns of `sqlcmd`, which by default pads its cells to the width of their rule instead of separating them.
#[derive(Debug)]
pub(super) struct FixedColumns {
    /// The positions of the spaces between the columns, in characters.
    gaps: Vec<usize>,
}

impl FixedColumns {
    /// Returns the columns of a rule such as `------ ----`.
    pub(super) fn of(rule: &str) -> Option<Self> {
        let rule = rule.trim_end();
        if !rule.split(' ').all(|dashes| !dashes.is_empty() && dashes.bytes().all(|byte| byte == b'-')) {
            return None;
        }
        let gaps: Vec<_> = rule.match_indices(' ').map(|(at, _)| at).collect();
        (is_rule(rule) && !gaps.is_empty()).then_some(Self { gaps })
    }

    /// Returns a line with tabs between its cells, or `None` if it does not fit the columns.
    pub(super) fn separate(&self, line: &str) -> Option<String> {
        let separate = |(at, character): (usize, char)| match self.gaps.binary_search(&at) {
            Ok(_) => (character == ' ').then_some('\t'),
            Err(_) => Some(character),
        };
        if is_count(line) { None } else { line.chars().enumerate().map(separate).collect() }
    }
}
