//! Checks that a figure which a page repeats from another page still agrees with its source.

/// A table row, a list item or a paragraph, identified by its page and the text with which it starts.
type Passage = (&'static str, &'static str);

const README: &str = "README.md";
const PERFORMANCE: &str = "docs/reference/performance.md";
const MEASUREMENTS: &str = "docs/internals/measurements.md";

/// Each passage that repeats figures, with its source.
const REPEATED: [(Passage, Passage); 9] = [
    ((README, "| 1 caller"), (MEASUREMENTS, "| 1 × 1 ")),
    ((README, "| 16 callers |"), (MEASUREMENTS, "| 1 × 16 ")),
    ((README, "| 64 callers"), (MEASUREMENTS, "| 1 × 64 ")),
    ((README, "| 8 callers"), (MEASUREMENTS, "| 100 × 8 ")),
    ((README, "| 16 callers, a hold"), (MEASUREMENTS, "| a hold and its charge")),
    ((README, "**All balances are in memory"), (PERFORMANCE, "Accounts | Payments |")),
    ((README, "**A cluster can have"), ("docs/reference/limits.md", "nodes in a new cluster")),
    ((PERFORMANCE, "Customers who visit another site"), (MEASUREMENTS, "who decides, of three sites")),
    (("docs/reference/limits.md", "Check this page"), ("docs/reference/limits.md", "connected clients")),
];

/// Returns the text of a passage. A passage that starts inside a table row extends to the end of the table.
fn text((page, start): Passage) -> String {
    let page_text = std::fs::read_to_string(page).unwrap();
    let offset = page_text.find(start).unwrap_or_else(|| panic!("{page} no longer has {start:?}"));
    let end = if start.starts_with('|') { "\n" } else { "\n\n" };
    let passage = page_text[offset..].split(end).next().unwrap();
    passage.split("\n- ").next().unwrap().to_owned()
}

fn figures(text: &str) -> Vec<&str> {
    let words = text.split_whitespace().map(|word| word.trim_matches(|c| "[]()*,.:;".contains(c)));
    words.filter(|word| word.starts_with(|c: char| c.is_ascii_digit())).collect()
}

#[test]
fn repeated_figures_agree_with_their_source() {
    for (copy, source) in REPEATED {
        let copied_text = text(copy);
        let source_text = text(source);
        let copied = figures(&copied_text);
        let original = figures(&source_text);
        assert!(!copied.is_empty(), "{copy:?} has no figures");
        let stale: Vec<_> = copied.iter().filter(|figure| !original.contains(figure)).collect();
        assert!(stale.is_empty(), "{copy:?} has {stale:?}, but {} says:\n{source_text}", source.0);
    }
}
