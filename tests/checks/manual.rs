//! Checks the manual: its size, its links and its words, and the pages that must agree with the code.
//!
//! The pages are read when the tests run, so a change of the manual needs no build.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The size of a page that is read in one sitting. A page above it is split, or loses a topic.
const PAGE_BYTES_MAX: usize = 20_000;
const README_BYTES_MAX: usize = 12_000;
const PROTOCOL_PAGE_BYTES_MAX: usize = 32_000;
/// The most that a newcomer must read for a goal, including the page of the lists and all examples.
const READING_LIST_WORDS_MAX: usize = 10_000;
const CONTENTS: &str = "docs/SUMMARY.md";
const PAGES_THAT_NAME_RELEASES: [&str; 2] = ["docs/operations/upgrading.md", "docs/operations/past-bugs.md"];
const PAGES_OUTSIDE_DOCS: [&str; 5] =
    ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "CHANGELOG.md", "tests/README.md"];
/// Terms of the internals. The glossary has the words that users' pages use for them.
const INTERNAL_TERMS: [&str; 8] =
    ["purse", "purses", "a share", "its share", "shares of", "own node", "incarnation", "watermark"];
/// Files in which each literal in snake case is a code.
const FILES_OF_CODES: [&str; 5] = [
    "src/ledger/requests/cause.rs",
    "src/ledger/requests/refusal.rs",
    "src/wire/failure.rs",
    "src/client/error.rs",
    "src/client/paying/leg.rs",
];
/// In other files, a code follows one of these.
const BEFORE_A_CODE: [&str; 5] =
    ["code:", "Code::new(", "..Self::new(", "OutcomeCode::Refused,", "OutcomeCode::NotSent,"];

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.as_ref().display()))
}

fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.flat_map(|path| if path.is_dir() { files(&path, extension) } else { vec![path] });
    paths.filter(|path| path.extension().is_some_and(|found| found == extension)).collect()
}

fn pages() -> Vec<PathBuf> {
    files(Path::new("docs"), "md").into_iter().filter(|page| page != Path::new(CONTENTS)).collect()
}

fn users_pages() -> Vec<PathBuf> {
    pages().into_iter().filter(|page| !page.starts_with("docs/internals")).collect()
}

/// Returns the first page of a protocol, such as `docs/internals/protocol`, and those in the folder of its name.
fn pages_of_protocol(name: &str) -> Vec<PathBuf> {
    pages().into_iter().filter(|page| page.with_extension("").starts_with(name)).collect()
}

/// Returns a page without its blocks of code.
fn prose(page: impl AsRef<Path>) -> String {
    read(page).split("```").step_by(2).collect()
}

fn links(page: impl AsRef<Path>) -> Vec<String> {
    links_in(&prose(page)).map(str::to_owned).collect()
}

fn links_in(text: &str) -> impl Iterator<Item = &str> {
    let targets = text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
    targets.filter(|target| !target.contains("://"))
}

/// Returns the anchors that GitHub gives the headings of a page, and those of its rules.
fn anchors(page: &Path) -> BTreeSet<String> {
    let anchor = |heading: &str| {
        let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
    };
    let text = prose(page);
    let rules = text.lines().filter_map(|line| Some(line.strip_prefix("<a id=\"")?.split_once('"')?.0.to_owned()));
    text.lines().filter(|line| line.starts_with('#')).map(anchor).chain(rules).collect()
}

/// Returns the codes of refusals and errors in a source file, without its tests.
fn codes(file: &Path) -> Vec<String> {
    let text = read(file);
    let lines = text.lines().take_while(|line| *line != "mod tests {").map(str::trim);
    let source: String = lines.filter(|line| !line.starts_with("//") && !line.contains("#[")).collect();
    let pieces: Vec<_> = source.split('"').collect();
    let has_only_codes = FILES_OF_CODES.iter().any(|path| file == Path::new(path));
    let is_word = |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_lowercase() || c == '_');
    let expects_code = |before: &str| {
        let before = before.replace(' ', "");
        BEFORE_A_CODE.iter().any(|start| before.ends_with(start))
    };
    let found = pieces.windows(2).filter(|pair| is_word(pair[1]) && (has_only_codes || expects_code(pair[0])));
    found.map(|pair| pair[1].to_owned()).collect()
}

#[test]
fn each_page_is_short() {
    let long: Vec<_> = users_pages().into_iter().filter(|page| read(page).len() > PAGE_BYTES_MAX).collect();
    assert!(long.is_empty(), "split these pages, or move a topic to docs/internals: {long:?}");
    for page in ["docs/internals/protocol", "docs/internals/wire/client"].into_iter().flat_map(pages_of_protocol) {
        assert!(read(&page).len() <= PROTOCOL_PAGE_BYTES_MAX, "split {}", page.display());
    }
    let readme = read("README.md").len();
    assert!(readme <= README_BYTES_MAX, "the README has {readme} bytes");
}

#[test]
fn each_reading_list_is_short() {
    let concepts = Path::new("docs/start/concepts.md");
    let text = read(concepts);
    let (_, section) = text.split_once("\n## What to read next\n").unwrap();
    let lists: Vec<_> = section.split("\n### ").skip(1).map(|list| list.split_once('\n').unwrap()).collect();
    assert_eq!(lists.len(), 3);

    for (reader, list) in lists {
        let pages: Vec<_> = links_in(list).map(|link| concepts.with_file_name(link)).collect();
        let words: usize = pages.iter().map(|page| read(page).split_whitespace().count()).sum();
        let words = words + text.split_whitespace().count();
        assert!(!pages.is_empty() && words < READING_LIST_WORDS_MAX, "{reader} reads {words} words in {pages:?}");
    }
}

#[test]
fn each_link_leads_somewhere() {
    let mut broken = Vec::new();
    for page in files(Path::new("docs"), "md").into_iter().chain(PAGES_OUTSIDE_DOCS.map(PathBuf::from)) {
        for link in links(&page) {
            let (file, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            if !target.exists() || !(anchor.is_empty() || anchors(&target).contains(anchor)) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    for file in files(Path::new("src"), "rs") {
        let source = read(&file);
        let paths = source.split(|c: char| !c.is_alphanumeric() && !"/-_.".contains(c));
        let paths = paths.map(|path| path.trim_end_matches('.')).filter(|path| path.starts_with("docs/"));
        broken.extend(paths.filter(|path| !Path::new(path).exists()).map(|path| format!("{}: {path}", file.display())));
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn the_readme_lists_the_pages_in_the_order_of_the_book() {
    let readme = read("README.md");
    let (_, table) = readme.split_once("| Part | Pages |").unwrap();
    let listed: Vec<_> = table.split("](docs/").skip(1).map(|rest| rest.split_once(')').unwrap().0).collect();
    let listed: Vec<_> = listed.into_iter().filter(|page| !page.starts_with("SUMMARY.md")).collect();

    // The README has only the main pages, and links to the contents for the others.
    assert!(table.contains("](docs/SUMMARY.md"));
    let mut book = links(CONTENTS);
    book.retain(|page| page.starts_with("start/") || listed.contains(&page.as_str()));
    assert_eq!(listed, book);
}

#[test]
fn the_steps_of_the_actor_tutorial_add_up_to_the_tested_file() {
    let page = read("docs/guides/actor-tests.md");
    let steps: Vec<_> = page.split("```rust\n").skip(1).map(|rest| rest.split_once("```").unwrap().0).collect();
    let tested = read("tests/checks/actor_tutorial.rs");
    assert_eq!(steps.join("\n"), tested.split_once("\n\n").unwrap().1);
}

#[test]
fn the_book_has_each_page() {
    let linked: Vec<_> = links(CONTENTS).iter().map(|link| Path::new("docs").join(link)).collect();
    let missing: Vec<_> = pages().into_iter().filter(|page| !linked.contains(page)).collect();
    assert!(missing.is_empty(), "add these to {CONTENTS}: {missing:?}");
}

#[test]
fn each_rule_has_an_anchor_and_a_number_of_its_own() {
    let is_number = |word: &&str| word.len() > 1 && word.chars().skip(1).all(|c| c.is_ascii_digit());
    let mut numbers = BTreeSet::new();
    for page in pages_of_protocol("docs/internals/protocol") {
        for line in prose(&page).lines() {
            let Some((before, bold)) = line.split_once("**") else { continue };
            let Some(number) = bold.split_once(". ").map(|(word, _)| word).filter(is_number) else { continue };
            assert_eq!(before, format!("<a id=\"{}\"></a>", number.to_lowercase()), "{}: {number}", page.display());
            assert!(numbers.insert(number.to_owned()), "two rules have the number {number}");
        }
    }
    assert!(numbers.len() > 100, "{numbers:?}");
}

#[test]
fn users_pages_name_no_internal_term_and_only_two_name_releases() {
    let changelog = read("CHANGELOG.md");
    let releases = changelog.lines().filter_map(|line| line.strip_prefix("## ")).filter(|name| name.contains('.'));
    let mut found = Vec::new();
    for page in users_pages().into_iter().chain(["README.md".into()]) {
        let text = prose(&page).to_lowercase();
        let words = text.split(|c: char| !c.is_alphanumeric() && !"._".contains(c)).map(|word| word.trim_matches('.'));
        let text = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
        let mut forbidden = INTERNAL_TERMS.to_vec();
        if !PAGES_THAT_NAME_RELEASES.iter().any(|allowed| page == Path::new(allowed)) {
            forbidden.extend(releases.clone());
        }
        let terms = forbidden.iter().filter(|term| text.contains(&format!(" {term} ")));
        found.extend(terms.map(|term| format!("{}: {term}", page.display())));
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn the_table_of_codes_has_those_of_the_source() {
    let sources = files(Path::new("src"), "rs");
    let sources = sources.iter().filter(|file| !file.to_string_lossy().ends_with("tests.rs"));
    let used: BTreeSet<_> = sources.flat_map(|file| codes(file)).collect();
    let page = read("docs/reference/codes.md");
    let cells = page.lines().filter_map(|row| row.strip_prefix("| `")?.split_once("` |"));
    let mut listed: BTreeSet<_> = cells.flat_map(|(cell, _)| cell.split("`, `")).map(str::to_owned).collect();

    // This row describes a field of approvals, which the source never writes as a code.
    assert!(listed.remove("paid_before"));
    let (missing, unused): (Vec<_>, Vec<_>) = (used.difference(&listed).collect(), listed.difference(&used).collect());
    assert!(
        missing.is_empty() && unused.is_empty(),
        "docs/reference/codes.md lacks {missing:?}, and src lacks {unused:?}"
    );
}

#[cfg(feature = "demo")]
#[test]
#[ignore = "needs Python; tests/all.sh runs all tests"]
fn the_generated_pages_are_up_to_date() {
    let arguments = [env!("CARGO_BIN_EXE_paxbank"), "--check"];
    let output = std::process::Command::new("docs/generate").args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
