//! Compares the output that a page shows with what a command has printed.
//!
//! Lines are compared word by word, so the widths of columns do not matter. Words that differ between runs, such as
//! ids, times and heights, match any word, and `...` matches any text.

const ELLIPSIS: &str = "...";

/// The words, JSON keys and table headers whose values differ between runs.
const VARYING: [&str; 10] =
    ["anchor", "ballot", "block", "entry", "from node", "height", "node", "position", "seq", "tip"];

/// Pairs of an id on the page and the id that was printed in its place.
pub type Ids = Vec<(String, String)>;

/// An element of a line on the page.
#[derive(Clone, Copy)]
enum Pattern<'a> {
    Word(&'a str),
    Id(&'a str),
    AnyWord,
    AnyText,
}

/// Returns the ids in the output if it agrees with the page, and otherwise `None`.
pub fn compare(shown: &str, printed: &str) -> Option<Ids> {
    let printed: Vec<_> = printed.lines().map(words).filter(|line| !line.is_empty()).collect();
    match_lines(&patterns(shown), &printed)
}

fn match_lines(shown: &[Vec<Pattern>], printed: &[Vec<&str>]) -> Option<Ids> {
    let match_first = || match (shown, printed) {
        ([], []) => Some(Ids::new()),
        ([line, rest @ ..], _) if matches!(line[..], [Pattern::AnyText]) => {
            (0..=printed.len()).find_map(|skipped| match_lines(rest, &printed[skipped..]))
        }
        ([line, rest @ ..], [words, later @ ..]) => {
            Some([match_words(line, words)?, match_lines(rest, later)?].concat())
        }
        _ => None,
    };

    // A page may leave out the line with the id.
    match_first().or_else(|| match printed {
        [line, later @ ..] if matches!(line[..], ["id", id] if is_id(id)) => match_lines(shown, later),
        _ => None,
    })
}

fn match_words(shown: &[Pattern], printed: &[&str]) -> Option<Ids> {
    match (shown, printed) {
        ([], []) => Some(Ids::new()),
        ([Pattern::AnyText, rest @ ..], _) => {
            (0..=printed.len()).find_map(|skipped| match_words(rest, &printed[skipped..]))
        }
        ([Pattern::AnyWord, rest @ ..], [_, later @ ..]) => match_words(rest, later),
        ([Pattern::Word(wanted), rest @ ..], [word, later @ ..]) if wanted == word => match_words(rest, later),
        ([Pattern::Id(id), rest @ ..], [word, later @ ..]) if is_id(word) => {
            let mut ids = match_words(rest, later)?;
            ids.push(((*id).to_owned(), (*word).to_owned()));
            Some(ids)
        }
        _ => None,
    }
}

/// Returns the patterns of each line that is not empty.
fn patterns(shown: &str) -> Vec<Vec<Pattern<'_>>> {
    let mut header = Vec::new();
    let mut lines = Vec::new();
    for line in shown.lines().filter(|line| !line.trim().is_empty()) {
        let cells: Vec<_> = line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect();
        if cells.len() > 1 && cells.iter().any(|cell| VARYING.contains(cell)) {
            lines.push(words(line).into_iter().map(literal).collect());
            header = cells;
        } else if cells.len() == header.len() {
            lines.push(cells.iter().zip(&header).flat_map(|(cell, column)| cell_patterns(cell, column)).collect());
        } else {
            lines.push(text_patterns(line));
        }
    }
    lines
}

fn cell_patterns<'a>(cell: &'a str, column: &str) -> Vec<Pattern<'a>> {
    // The column `node` says whose row it is, and not who has answered.
    let varies = VARYING.contains(&column) && column != "node" && cell != ELLIPSIS && words(cell).len() == 1;
    if varies { vec![Pattern::AnyWord] } else { text_patterns(cell) }
}

fn text_patterns(text: &str) -> Vec<Pattern<'_>> {
    let words = words(text);
    let pattern = |at: usize| match words[at] {
        ELLIPSIS => Pattern::AnyText,
        word if is_id(word) => Pattern::Id(word),
        word if varies(&words[..at], word, &words[at + 1..]) => Pattern::AnyWord,
        word => Pattern::Word(word),
    };
    (0..words.len()).map(pattern).collect()
}

fn literal(word: &str) -> Pattern<'_> {
    if word == ELLIPSIS { Pattern::AnyText } else { Pattern::Word(word) }
}

/// Returns true if a word differs between runs, judging by its form and its neighbours.
fn varies(before: &[&str], word: &str, after: &[&str]) -> bool {
    let form = word.replace(|character: char| character.is_ascii_digit(), "0");
    let is_time = form.contains("0000-00-00") || form.contains("00:00:00");
    let is_entry = ["A:0", "B:0", "C:0"].iter().any(|start| form.starts_with(start));
    if is_time || is_entry || is_hash(word) || word.starts_with("127.0.0.1:") {
        return true;
    }

    match (before, after) {
        ([.., key, "\"", ":"] | [.., key, "\"", ":", "\""], _) => {
            word != "\"" && (VARYING.contains(key) || key.ends_with("_ms"))
        }
        ([.., "from", "node"], _) | ([.., "in"], ["s" | "ms", ..]) => true,
        ([.., label], _) if VARYING.contains(label) => form.contains('0'),
        // The height at the start of a block's line.
        ([], [hash, ..]) if is_hash(hash) => form.starts_with('0'),
        // A shortened id.
        (_, [ELLIPSIS, ..]) => word.starts_with("01"),
        _ => false,
    }
}

fn is_id(word: &str) -> bool {
    word.len() == 26 && word.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase())
}

/// Returns true for hex digits that cannot be an amount.
fn is_hash(word: &str) -> bool {
    word.len() >= 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit()) && word.contains(char::is_alphabetic)
}

/// Splits a line into words and punctuation. Amounts, times and entries, such as `5.00` and `A:2`, are one word each.
fn words(line: &str) -> Vec<&str> {
    let is_letter = |character: char| character.is_alphanumeric() || "-_".contains(character);
    let mut words = Vec::new();
    let mut rest = line.trim_start();

    while let Some(first) = rest.chars().next() {
        let continues = |at: usize| rest[at..].strip_prefix(['.', ':']).unwrap_or(&rest[at..]).starts_with(is_letter);
        let length = if rest.starts_with(ELLIPSIS) {
            ELLIPSIS.len()
        } else if is_letter(first) {
            rest.char_indices().map(|(at, _)| at).find(|at| !continues(*at)).unwrap_or(rest.len())
        } else {
            first.len_utf8()
        };
        words.push(&rest[..length]);
        rest = rest[length..].trim_start();
    }
    words
}

#[test]
fn only_what_varies_between_runs_may_differ() {
    let printed = "A→B 5.00 EUR  approved as entry A:2, settled in block 3\nid 01MB81S2J7PHV6DMPTSVF06W2Q\n";
    for (shown, agrees) in [
        ("A→B 5.00 EUR approved as entry A:7, settled in block 12", true),
        ("A→B 5.00 EUR  approved ...\nid 01MAECQWZQ86NME3VVSHMBKQ03", true),
        ("...\nid 01MA...", true),
        ("A→B 5.01 EUR  approved ...", false),
        ("A→B 5.00 EUR  refused...", false),
        ("A→B 5.00 EUR  approved as entry A:2", false),
        ("...\nanother line", false),
        ("", false),
    ] {
        assert_eq!(compare(shown, printed).is_some(), agrees, "{shown}");
    }

    let table = |row: &str| format!("account  total  height  from node\n{row}");
    assert!(compare(&table("B  105  1  B"), &table("B  105  20  C")).is_some());
    assert!(compare(&table("B  105  1  B"), &table("B  100  1  B")).is_none());
    assert!(compare(r#"{"amount": 5, "height": 1}"#, r#"{"amount":5,"height":2}"#).is_some());
    assert!(compare(r#"{"amount": 5, "height": 1}"#, r#"{"amount":6,"height":1}"#).is_none());
}
