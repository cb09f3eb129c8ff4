//! Checks that a figure which a page repeats from another page still agrees with its source.

/// A table row, a list item or a paragraph, identified by its page and the text with which it starts.
type Passage = (&'static str, &'static str);

const README: &str = "README.md";
const PERFORMANCE: &str = "docs/reference/performance.md";
const MEASUREMENTS: &str = "docs/internals/measurements.md";
const LIMITS: &str = "docs/reference/limits.md";
const BUILD_TIMES: Passage = (MEASUREMENTS, "Build | Processor time |");

/// Each passage that repeats figures, with its sources.
const REPEATED: [(Passage, &[Passage]); 14] = [
    ((README, "| A local card |"), &[(PERFORMANCE, "| A local card |")]),
    ((README, "| A visitor's first sale |"), &[(PERFORMANCE, "| A visitor's first sale |")]),
    ((README, "| Her second sale |"), &[(PERFORMANCE, "| Her second sale |")]),
    ((README, "| A local card, settled |"), &[(PERFORMANCE, "| A local card, settled |")]),
    ((README, "| 1 caller |"), &[(PERFORMANCE, "| 1 caller |")]),
    ((README, "| 16 callers |"), &[(PERFORMANCE, "| 16 callers |")]),
    ((README, "| 64 callers |"), &[(PERFORMANCE, "| 64 callers |")]),
    ((README, "| 8 callers"), &[(PERFORMANCE, "| 8 callers")]),
    ((README, "| 16 callers, a hold"), &[(PERFORMANCE, "| 16 callers, a hold")]),
    (
        (README, "**All balances are in memory"),
        &[(PERFORMANCE, "Accounts | Payments |"), (MEASUREMENTS, "A million pack accounts")],
    ),
    ((README, "**A cluster can have"), &[(LIMITS, "nodes in a new cluster")]),
    ((README, "the demo builds in"), &[BUILD_TIMES]),
    (("docs/start/install.md", "Building is expensive"), &[BUILD_TIMES]),
    ((LIMITS, "Check this page"), &[(LIMITS, "connected clients")]),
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
    for (copy, sources) in REPEATED {
        let copied_text = text(copy);
        let source_text = sources.iter().map(|source| text(*source)).collect::<Vec<_>>().join("\n");
        let copied = figures(&copied_text);
        let original = figures(&source_text);
        assert!(!copied.is_empty(), "{copy:?} has no figures");
        let stale: Vec<_> = copied.iter().filter(|figure| !original.contains(figure)).collect();
        assert!(stale.is_empty(), "{copy:?} has {stale:?}, but {sources:?} say:\n{source_text}");
    }
}
