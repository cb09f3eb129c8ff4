//! Stops a run that a retry would pay again, unless the user has chosen that.
//!
//! Only the sender knows whether a file is a second try or next month's, so the sender has to name the run.

use std::path::Path;

use crate::cli::CommandFailure;
use crate::types::shell::{option, quoted};

/// The word that stands for the name in a suggested command.
const PLACEHOLDER: &str = "NAME";

/// Parses the name of a run. All files that were run with the placeholder would count as tries of one run.
pub(super) fn parse_name(name: &str) -> Result<String, String> {
    match name.trim() {
        "" => Err("the name is empty".to_owned()),
        PLACEHOLDER => Err(format!("{PLACEHOLDER} is a placeholder. Replace it with your own name for these payments")),
        _ => Ok(name.to_owned()),
    }
}

/// Returns the error for a file that needs a name, because this line has no reference.
pub(super) fn missing_name(file: &Path, shown: &str, line: u64) -> CommandFailure {
    let flag = option("reference", PLACEHOLDER);
    let arguments: Vec<_> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let command = match command_with(&arguments, file, &flag) {
        Some(command) => format!("Give this run a name of your own, in place of {PLACEHOLDER}:\n\n    {command}\n\n"),
        None => format!("Add {flag} to the command, with a name of your own in place of {PLACEHOLDER}. "),
    };

    CommandFailure::usage(format!(
        "{shown}, line {line}: this row has no reference, so a retry would pay it again. Nothing was sent. {command}\
         Each new set of payments needs a new name, and a retry must keep its name. To pay the rows each time that \
         the file is run, pass --no-reference instead."
    ))
}

/// Returns the command line of this process with one more flag. `None` if the command was typed at a prompt instead.
fn command_with(arguments: &[String], file: &Path, flag: &str) -> Option<String> {
    let is_own = arguments.iter().skip_while(|word| *word != "run").any(|word| Path::new(word) == file);
    let mut words: Vec<_> = arguments.iter().map(quoted).collect();
    let end_of_flags = words.iter().position(|word| word == "--").unwrap_or(words.len());
    words.insert(end_of_flags, flag.to_owned());
    is_own.then(|| format!("paxbank {}", words.join(" ")))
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
