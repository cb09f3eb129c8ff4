//! Reads the pages of the manual, with their code blocks and markers.

use std::path::{Path, PathBuf};

/// Returns the text of a page by its path in the repository. It is read now, so that editing a page needs no build.
pub fn page(path: impl AsRef<Path>) -> &'static str {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display())).leak()
}

/// Returns the paths of all pages for users, in alphabetical order.
pub fn user_pages() -> Vec<PathBuf> {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs");
    let folders = ["start", "guides", "operations", "reference"].map(|name| docs.join(name));
    let files = folders.iter().flat_map(|folder| folder.read_dir().unwrap()).map(|file| file.unwrap().path());

    let mut pages: Vec<_> = files.filter(|file| file.extension().is_some_and(|ending| ending == "md")).collect();
    pages.sort();
    pages
}

/// Returns the code blocks of a section, each with its language.
pub fn blocks_of(page: &'static str, heading: &str) -> impl Iterator<Item = (&'static str, &'static str)> + use<> {
    let (_, from) = page.split_once(&format!("\n## {heading}\n")).unwrap_or_else(|| panic!("no heading {heading:?}"));
    let section = from.split("\n## ").next().unwrap();
    section.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap())
}

/// A code block that a test runs.
pub enum Step {
    /// A `console` block, with commands and their output.
    Console(String),
    /// An `sh` block, which must succeed.
    Script(String),
    /// A `demo` block, which is typed at the demo's prompt.
    Prompt(String),
    /// A block after `<!-- file: NAME -->`.
    File { name: String, content: String },
}

/// The steps that follow one `<!-- demo: FLAGS -->`.
pub struct Walkthrough {
    pub flags: Vec<String>,
    pub steps: Vec<Step>,
}

/// The examples of a page, as its markers arrange them.
#[derive(Default)]
pub struct Examples {
    pub walkthroughs: Vec<Walkthrough>,
    /// The `console` blocks that are outside of any demo, and are not marked with `<!-- not run -->`.
    pub unmarked: Vec<String>,
}

impl Examples {
    pub fn of(page: &str) -> Self {
        let mut examples = Self::default();
        let mut is_in_demo = false;
        let mut next_block_marker = "";

        let mut lines = page.lines();
        while let Some(line) = lines.next() {
            if let Some(marker) = line.trim().strip_prefix("<!--").and_then(|rest| rest.strip_suffix("-->")) {
                match marker.trim().strip_prefix("demo:").map(str::trim) {
                    Some("end") => is_in_demo = false,
                    Some(flags) => {
                        let flags = flags.split_whitespace().map(str::to_owned).collect();
                        examples.walkthroughs.push(Walkthrough { flags, steps: Vec::new() });
                        is_in_demo = true;
                    }
                    None => next_block_marker = marker.trim(),
                }
            } else if let Some(language) = line.trim().strip_prefix("```") {
                // A block in a list is indented like its fence.
                let indent = line.len() - line.trim_start().len();
                let code = lines.by_ref().take_while(|line| line.trim() != "```");
                let code = code.flat_map(|line| [line.get(indent..).unwrap_or(""), "\n"]).collect();

                match Step::of(std::mem::take(&mut next_block_marker), language, code) {
                    Some(step) if is_in_demo => examples.walkthroughs.last_mut().unwrap().steps.push(step),
                    Some(Step::Console(block)) => examples.unmarked.push(block),
                    _ => {}
                }
            }
        }
        examples
    }
}

impl Step {
    fn of(marker: &str, language: &str, code: String) -> Option<Self> {
        if let Some(name) = marker.strip_prefix("file:") {
            return Some(Self::File { name: name.trim().to_owned(), content: code });
        }
        match language {
            _ if marker == "not run" => None,
            "console" => Some(Self::Console(code)),
            "sh" => Some(Self::Script(code)),
            "demo" => Some(Self::Prompt(code)),
            _ => None,
        }
    }
}
