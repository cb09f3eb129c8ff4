//! Changes single values in a TOML file that people edit. All else stays as it is, with its comments.

use std::fmt::{self, Write as _};
use std::ops::Range;

use toml::de::DeTable;

use super::toml_file::{TomlFileError, TomlText, number};

/// A key of a section, and the value that it gets.
#[derive(Clone)]
pub(crate) struct NewValue {
    section: Vec<String>,
    key: String,
    /// The value in the syntax of TOML. Texts, numbers and their lists are the same in JSON.
    value: String,
}

impl NewValue {
    pub(crate) fn new(section: &[&str], key: &str, value: impl fmt::Display) -> Self {
        Self { section: section.iter().map(ToString::to_string).collect(), key: key.into(), value: value.to_string() }
    }

    fn header(&self) -> String {
        let names: Vec<_> = self.section.iter().map(|name| quoted(name)).collect();
        format!("[{}]", names.join("."))
    }

    fn line(&self) -> String {
        format!("{} = {}", quoted(&self.key), self.value)
    }
}

impl fmt::Display for NewValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.header(), self.line())
    }
}

fn quoted(name: &str) -> String {
    let is_bare = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if is_bare { name.to_owned() } else { format!("{name:?}") }
}

/// Returns the entries of the list `key` in a section, if the file has both.
pub(crate) fn list_in(table: &DeTable<'_>, section: &[&str], key: &str) -> Option<Vec<String>> {
    let section = section.iter().try_fold(table, |table, name| table.get(*name)?.get_ref().as_table())?;
    section.get(key)?.get_ref().as_array()?.iter().map(|entry| number(entry.get_ref())).collect()
}

/// Returns the text with these values. A new key ends its section, and a new section the file. The values of one section
/// must follow each other.
pub(crate) fn with_values(file: &TomlText<'_>, values: &[NewValue]) -> Result<String, TomlFileError> {
    let table = file.parse()?;
    let mut text = file.text().to_owned();
    let mut splices: Vec<(Range<usize>, String)> = Vec::new();
    let mut appended = String::new();
    let mut last_header = String::new();
    for new in values {
        let Some((section, header_end)) = find_section(&table, &new.section) else {
            if last_header != new.header() {
                last_header = new.header();
                let _ = writeln!(appended, "\n{last_header}");
            }
            let _ = writeln!(appended, "{}", new.line());
            continue;
        };
        if let Some(old) = section.get(new.key.as_str()) {
            splices.push((old.span(), new.value.clone()));
        } else {
            let last = section.values().map(|value| value.span().end).max().unwrap_or(header_end);
            let line_end = text[last..].find('\n').map_or(text.len(), |offset| last + offset);
            splices.push((line_end..line_end, format!("\n{}", new.line())));
        }
    }
    splices.sort_by_key(|(range, _)| range.start);
    for (range, replacement) in splices.into_iter().rev() {
        text.replace_range(range, &replacement);
    }
    Ok(text + &appended)
}

/// Returns a section, and the position at which its name ends.
fn find_section<'a, 'text>(table: &'a DeTable<'text>, names: &[String]) -> Option<(&'a DeTable<'text>, usize)> {
    names.iter().try_fold((table, 0), |(table, _), name| {
        let (key, value) = table.iter().find(|(key, _)| key.get_ref() == name)?;
        Some((value.get_ref().as_table()?, key.span().end))
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn only_the_named_values_change() {
        let before = "[site.a]\nx = [1,\n  2] # two\ny = 3 # three\n\n[site.\"b.c\"] # empty\n";
        let values = [
            NewValue::new(&["site", "a"], "x", "[4]"),
            NewValue::new(&["site", "a"], "z", 5),
            NewValue::new(&["site", "b.c"], "x", 6),
            NewValue::new(&["site", "d.e"], "x", 7),
            NewValue::new(&["site", "d.e"], "y", 8),
        ];
        let after = with_values(&TomlText::new(Path::new("a.toml"), before), &values).unwrap();
        let expected = "[site.a]\nx = [4] # two\ny = 3 # three\nz = 5\n\n[site.\"b.c\"] # empty\nx = 6\n\n\
                        [site.\"d.e\"]\nx = 7\ny = 8\n";
        assert_eq!(after, expected);
    }
}
