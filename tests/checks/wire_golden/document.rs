//! Reads the pages that the tests compare with the code: the examples in `docs/internals/wire/vectors.md`, and the
//! tables in `docs/reference/limits.md` and `docs/internals/bounds.md`.

use std::collections::BTreeMap;

const DOCUMENT: &str = include_str!("../../../docs/internals/wire/vectors.md");
const LIMITS_PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/limits.md");
const BOUNDS: &str = include_str!("../../../docs/internals/bounds.md");
/// The lines of their tables that are not limits start with one of these.
const HEADERS: [&str; 4] = ["| Quantity |", "| what |", "| constant |", "|---"];

/// Returns the bytes of each example by its name.
///
/// The examples are in code blocks of the language `hex`. There, `name:` begins an example, and `#` a comment.
pub fn examples() -> BTreeMap<String, Vec<u8>> {
    let mut examples: BTreeMap<String, Vec<u8>> = BTreeMap::new();
    let mut in_block = false;
    let mut current = None;
    for line in DOCUMENT.lines() {
        if line.starts_with("```") {
            (in_block, current) = (line == "```hex", None);
            continue;
        }
        let bytes = line.split_once('#').map_or(line, |(bytes, _)| bytes);
        if !in_block || bytes.trim().is_empty() {
            continue;
        }
        let bytes = match bytes.split_once(':') {
            Some((name, bytes)) => {
                assert!(examples.insert(name.to_owned(), Vec::new()).is_none(), "{name} is there twice");
                current = Some(name.to_owned());
                bytes
            }
            None => bytes,
        };
        let name = current.as_ref().unwrap_or_else(|| panic!("bytes without a name: {line}"));
        examples.get_mut(name).unwrap().extend(parse(name, bytes));
    }
    examples
}

fn parse(name: &str, bytes: &str) -> Vec<u8> {
    let digits: Vec<u8> = bytes.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    assert!(digits.len().is_multiple_of(2), "half a byte in {name}: {bytes}");
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16);
    digits.chunks(2).map(|pair| byte(pair).unwrap_or_else(|_| panic!("no hex digits in {name}: {bytes}"))).collect()
}

/// Returns the description, value, constant, source file and test of each limit.
///
/// A row of `bounds.md` with six columns contains all of these. The rows with three columns only add the source file
/// and the test to the rows of `limits.md`, in the same order.
pub fn limits() -> Vec<[String; 5]> {
    let rows = |page: &str| -> Vec<Vec<String>> {
        let cells = |line: &str| line.trim_matches('|').split('|').map(|cell| cell.trim().replace('`', "")).collect();
        let is_row = |line: &&str| HEADERS.iter().all(|header| !line.starts_with(header));
        page.lines().filter(|line| line.starts_with('|')).filter(is_row).map(cells).collect()
    };
    let (internal, user_facing): (Vec<_>, Vec<_>) = rows(BOUNDS).into_iter().partition(|row| row.len() == 6);
    let internal = internal.into_iter().map(|row| <[String; 6]>::try_from(row).unwrap());
    let internal = internal.map(|[what, limit, constant, file, _, test]| [what, limit, constant, file, test]);
    let limits = rows(&std::fs::read_to_string(LIMITS_PATH).unwrap());
    assert_eq!(limits.len(), user_facing.len(), "each of limits.md is in bounds.md, too");
    let user_facing = limits.into_iter().zip(user_facing).map(|(limit, location)| {
        let ([what, limit, _, constant], [same, file, test]) = (
            <[String; 4]>::try_from(limit).unwrap_or_else(|row| panic!("four columns: {row:?}")),
            <[String; 3]>::try_from(location).unwrap_or_else(|row| panic!("three columns: {row:?}")),
        );
        assert_eq!(constant, same, "in the same order");
        [what, limit, constant, file, test]
    });
    internal.chain(user_facing).collect()
}

/// Formats bytes like those in the examples.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(" ")
}
