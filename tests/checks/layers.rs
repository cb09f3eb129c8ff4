//! The folders of `src` are layers: each uses only those before it. Unit tests may use any.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

const LAYERS: [&str; 15] = [
    "platform", "types", "ledger", "paxos", "wire", "store", "client", "output", "history", "input", "actors",
    "service", "node", "http", "cli",
];
const LEDGER_FOLDERS: [&str; 4] = ["entries", "requests", "chain", "node"];

fn source() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src")
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path())
}

fn rust_files(folder: &Path) -> Vec<PathBuf> {
    let files = entries(folder).flat_map(|path| if path.is_dir() { rust_files(&path) } else { vec![path] });
    let is_test = |path: &Path| path.ends_with("tests.rs") || folder.ends_with("tests");
    files.filter(|path| path.extension().is_some_and(|extension| extension == "rs") && !is_test(path)).collect()
}

/// Returns the first name of each `crate::` path in a line. Comments may link to any layer.
fn roots(line: &str) -> impl Iterator<Item = &str> {
    let code = if line.trim_start().starts_with("//") { "" } else { line };
    code.split("crate::").skip(1).filter_map(|path| path.split(|c: char| !c.is_alphanumeric() && c != '_').next())
}

#[test]
fn src_holds_two_files_and_the_layers() {
    let mut found: Vec<_> = entries(&source()).map(|path| path.file_name().unwrap().to_owned()).collect();
    let mut expected = [&LAYERS[..], &["lib.rs", "main.rs"]].concat();
    found.sort();
    expected.sort_unstable();
    assert_eq!(found, expected);
}

#[test]
fn each_folder_uses_only_those_before_it() {
    let mut faults = Vec::new();
    for (place, layer) in LAYERS.into_iter().enumerate() {
        // These layers are built without any store if only the feature `client` is on.
        let has_no_store = ["client", "output", "history"].contains(&layer);
        let may_use = |root: &str| LAYERS[..=place].contains(&root) && !(has_no_store && root == "store");
        for file in rust_files(&source().join(layer)) {
            for (index, line) in
                fs::read_to_string(&file).unwrap().lines().take_while(|line| !line.ends_with("mod tests {")).enumerate()
            {
                if !roots(line).all(may_use) {
                    faults.push(format!("{}:{}: {}", file.display(), index + 1, line.trim()));
                }
            }
        }
    }
    assert!(
        faults.is_empty(),
        "these lines use a later folder, or a path of an earlier release:\n{}",
        faults.join("\n")
    );
}

#[test]
fn only_the_platform_module_asks_for_the_operating_system() {
    let is_for_one_system = |line: &&str| {
        let is_condition =
            line.contains("cfg") && ["unix", "windows", "target_"].iter().any(|word| line.contains(word));
        is_condition || ["std::os::", "nix::", "rustix::"].iter().any(|path| line.contains(path))
    };
    for file in rust_files(&source()).iter().filter(|file| !file.starts_with(source().join("platform"))) {
        let text = fs::read_to_string(file).unwrap();
        // Unit tests may be limited to one system, by an attribute in the paragraph that begins them.
        let paragraphs = text.split("\n\n").take_while(|paragraph| !paragraph.contains("mod tests {"));
        assert_eq!(paragraphs.flat_map(str::lines).find(is_for_one_system), None, "{}", file.display());
    }
}

/// Returns the modules of a folder, each with the other ones that it imports. A module includes its own folder.
fn imports_within(folder: &str) -> BTreeMap<String, BTreeSet<String>> {
    let root = source().join(folder);
    let absolute = format!("use crate::{}::", folder.replace('/', "::"));
    let mut imports: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for file in rust_files(&root) {
        let path = file.strip_prefix(&root).unwrap().with_extension("");
        let module = path.iter().next().unwrap().to_str().unwrap();
        let text = fs::read_to_string(&file).unwrap();
        let is_top_level = path == Path::new(module);
        let paths = text.lines().filter_map(|line| match line.strip_prefix("use super::") {
            Some(path) if is_top_level => Some(path),
            _ => line.strip_prefix(&absolute),
        });
        let used = paths.filter_map(|path| Some(path.split_once("::")?.0.to_owned())).filter(|used| used != module);
        imports.entry(module.to_owned()).or_default().extend(used);
    }
    imports
}

fn assert_no_circle_within(folder: &str) {
    let mut imports = imports_within(folder);
    while let Some((lowest, _)) = imports.iter().find(|(_, used)| !used.iter().any(|used| imports.contains_key(used))) {
        imports.remove(&lowest.clone());
    }
    assert!(imports.is_empty(), "these modules of {folder} are in a circle, or above one: {imports:#?}");
}

#[test]
fn the_modules_of_the_ledger_import_each_other_in_no_circle() {
    for folder in LEDGER_FOLDERS {
        assert_no_circle_within(&format!("ledger/{folder}"));
    }
}

#[test]
fn each_folder_of_the_ledger_uses_only_those_before_it() {
    let imports = imports_within("ledger");
    for (place, folder) in LEDGER_FOLDERS.into_iter().enumerate() {
        let later: Vec<_> =
            LEDGER_FOLDERS[place + 1..].iter().filter(|later| imports[folder].contains(**later)).collect();
        assert!(later.is_empty(), "ledger/{folder} uses {later:?}");
    }
}

#[test]
fn the_actors_and_their_parts_import_each_other_in_no_circle() {
    assert_no_circle_within("actors");
    for folder in entries(&source().join("actors")).filter(|path| path.is_dir()) {
        assert_no_circle_within(&format!("actors/{}", folder.file_name().unwrap().display()));
    }
}

#[test]
fn the_modules_of_the_service_import_each_other_in_no_circle() {
    assert_no_circle_within("service");
    for folder in entries(&source().join("service")).filter(|path| path.is_dir()) {
        assert_no_circle_within(&format!("service/{}", folder.file_name().unwrap().display()));
    }
}

#[test]
fn the_concerns_of_a_home_do_not_know_the_home() {
    let home = source().join("ledger/node/home");
    let concerns = ["advances", "holds", "limited", "local", "parts", "references", "schedules", "successors"];
    for concern in concerns {
        let mut files = rust_files(&home.join(concern));
        files.push(home.join(concern).with_extension("rs"));
        for file in files {
            let text = fs::read_to_string(&file).unwrap();
            let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
            let mut names = code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric()));
            assert!(names.all(|name| name != "Home"), "{} names `Home`; hand it what it reads", file.display());
        }
    }
}

/// Returns a file's code without its comments and its unit tests.
fn code_of(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap();
    let lines = text.lines().take_while(|line| !line.ends_with("mod tests {"));
    lines.filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

/// Returns true if the code has this name or path as a whole, and not as a field or a local variable with a type.
fn mentions(code: &str, name: &str) -> bool {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    code.match_indices(name).any(|(at, _)| {
        let (before, after) = (&code[..at], &code[at + name.len()..]);
        let is_field = after.starts_with(": ") || before.ends_with('.') && !after.starts_with('(');
        !before.ends_with(is_word) && !after.starts_with(is_word) && !is_field
    })
}

/// Returns the functions in these files that mention one of the `names`, directly or through each other. Panics if a
/// method does, because a search cannot follow calls of methods, such as those of `Display` or `Serialize`.
fn functions_that_reach(names: &[&str], files: &[PathBuf]) -> BTreeSet<String> {
    let texts: Vec<_> = files.iter().map(|file| code_of(file)).collect();
    let items = || texts.iter().flat_map(|code| code.split_inclusive("\n}"));

    let mut found = BTreeSet::<String>::new();
    loop {
        let known = found.clone();
        for item in items() {
            let Some((head, rest)) = item.split_once("fn ") else { continue };
            if names.iter().copied().chain(known.iter().map(String::as_str)).any(|name| mentions(rest, name)) {
                assert!(!mentions(head, "impl"), "a method reads the current units: {item}");
                found.insert(rest.split(['(', '<']).next().unwrap().to_owned());
            }
        }
        if found == known {
            return found;
        }
    }
}

#[test]
fn the_core_and_the_node_do_not_reach_the_current_units() {
    let readers = ["Unit::of", "Unit::current", "UnitTable::current", "with_current"];
    let writers = ["make_current", "add_to_current", "adopting_bank_unit"];
    let layers_of_commands = ["crate::input", "crate::history"];

    // The texts for commands are in one folder with some that the node needs, so they are forbidden one by one.
    let mut texts = rust_files(&source().join("output/render"));
    texts.push(source().join("output/render.rs"));
    let indirect = functions_that_reach(&readers, &texts);
    assert!(indirect.contains("log_text"), "the search follows calls");

    let mut faults = Vec::new();
    for layer in LAYERS.into_iter().filter(|layer| !["history", "input", "cli"].contains(layer)) {
        // A client sets the current units if a command asks it to. `types` has a setter of the same name for the
        // decimal mark.
        let may_write = ["client", "types"].contains(&layer);
        for file in rust_files(&source().join(layer)) {
            if texts.contains(&file) || file.ends_with("types/current_units.rs") {
                continue;
            }

            let code = code_of(&file);
            let mut forbidden = [&readers[..], &layers_of_commands].concat();
            if !may_write {
                forbidden.extend(writers);
            }
            if mentions(&code, "render") {
                forbidden.extend(indirect.iter().map(String::as_str));
            }
            let found = forbidden.into_iter().filter(|name| mentions(&code, name));
            faults.extend(found.map(|name| format!("{}: {name}", file.display())));
        }
    }
    assert!(faults.is_empty(), "pass a `UnitTable` to these:\n{}", faults.join("\n"));
}
