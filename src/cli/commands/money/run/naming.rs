//! Stops a run that a retry would pay again, unless the user has chosen that.
//!
//! Only the sender knows whether a file is a second try or next month's, so the sender has to name the run.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;

use serde_json::Value;

use crate::cli::CommandFailure;
use crate::cli::moment::Zone;
use crate::types::shell::{option, quoted, quoted_path};

/// Maximum number of characters that an example of a name takes from the name of the file.
const STEM_MAX: usize = 16;

/// Returns the error for a table that needs a name, because this line has no reference.
pub(super) fn missing_name(file: &Path, shown: &str, line: u64, now_ms: u64) -> CommandFailure {
    let flag = option("reference", example_name(file, now_ms));
    let arguments: Vec<_> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let command = match command_with(&arguments, file, &flag) {
        Some(command) => format!("Give this run a name:\n\n    {command}\n\n"),
        None => format!("Give this run a name, by adding {flag} to the command. "),
    };

    CommandFailure::usage(format!(
        "{shown}, line {line}: this row has no reference, so a retry would pay it again. Nothing was sent. {command}\
         Each new set of payments needs a new name, and a retry must keep its name. To pay the rows each time that \
         the file is run, pass --no-reference instead."
    ))
}

/// Returns a name such as `wages-2027-01-31`.
fn example_name(file: &Path, now_ms: u64) -> String {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    let stem: String = stem.chars().take_while(|c| c.is_ascii_alphabetic()).take(STEM_MAX).collect();
    let date: String = Zone::UTC.text(now_ms).chars().take("YYYY-MM-DD".len()).collect();
    format!("{}-{date}", if stem.is_empty() { "payments" } else { &stem })
}

/// Returns the command line of this process with one more flag. `None` if the command was typed at a prompt instead.
fn command_with(arguments: &[String], file: &Path, flag: &str) -> Option<String> {
    let is_own = arguments.iter().skip_while(|word| *word != "run").any(|word| Path::new(word) == file);
    let mut words: Vec<_> = arguments.iter().map(quoted).collect();
    let end_of_flags = words.iter().position(|word| word == "--").unwrap_or(words.len());
    words.insert(end_of_flags, flag.to_owned());
    is_own.then(|| format!("paxbank {}", words.join(" ")))
}

/// Fails if release 0.17.0 has left the record of an unfinished run without references beside a file. The ledger cannot
/// recognize the rows that such a run has paid.
pub(super) fn check_no_old_record(file: &Path, shown: &str) -> Result<(), CommandFailure> {
    let Ok(file) = file.canonicalize() else { return Ok(()) };
    let id = file.with_added_extension("run-id");
    let refusals = file.with_added_extension("run-refused");

    let record = match File::open(&refusals) {
        _ if id.exists() => id,
        Ok(opened) if has_run_without_references(&opened) => refusals,
        _ => return Ok(()),
    };
    Err(CommandFailure::usage(format!(
        "An earlier release has paid only some rows of {shown}, and they cannot be recognized. Nothing was sent. Finish \
         that run with paxbank 0.17.0, or delete {} if all rows are new.",
        quoted_path(record)
    )))
}

/// Searches a record of partly refused runs, in which each run begins with a line of JSON.
fn has_run_without_references(record: &File) -> bool {
    let lines = BufReader::new(record).split(b'\n').map_while(Result::ok);
    lines.filter_map(|line| serde_json::from_slice::<Value>(&line).ok()).any(|run| run["has_references"] == false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_suggested_command_keeps_all_arguments_and_has_the_flag_before_a_double_hyphen() {
        let command = |arguments: &[&str], file: &str| {
            command_with(&arguments.iter().map(ToString::to_string).collect::<Vec<_>>(), Path::new(file), "--flag")
        };
        let with_space = command(&["run", "my wages.csv", "--home", "A"], "my wages.csv");
        assert_eq!(with_space.unwrap(), "paxbank run 'my wages.csv' --home A --flag");
        assert_eq!(command(&["run", "--", "-x.csv"], "-x.csv").unwrap(), "paxbank run --flag -- -x.csv");
        assert_eq!(command(&["demo"], "wages.csv"), None);
    }
}
