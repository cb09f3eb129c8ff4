//! Formats commands that people copy into a shell.

use std::fmt::{self, Display};
use std::path::Path;

use super::AccountId;
use super::text::is_visible;

/// A `paxbank` command whose values reach the program unchanged.
///
/// Names may begin with a hyphen. Such an argument follows `--`, and such a value of an option follows `=`.
#[derive(Clone, Debug)]
#[must_use]
pub(crate) struct ShellCommand {
    subcommand: &'static str,
    arguments: Vec<String>,
    options: String,
}

/// Begins a command: `paxbank("freeze").arg(account).option("at", site)`.
pub(crate) fn paxbank(subcommand: &'static str) -> ShellCommand {
    ShellCommand { subcommand, arguments: Vec::new(), options: String::new() }
}

impl ShellCommand {
    /// Appends a positional argument.
    pub(crate) fn arg(mut self, value: impl Display) -> Self {
        self.arguments.push(value.to_string());
        self
    }

    /// Appends an account: `alice@A`, or `alice@A --at B` for a remote part.
    pub(crate) fn account(self, account: AccountId) -> Self {
        self.arg(account.whole()).option_if("at", account.is_remote_part().then(|| account.home()))
    }

    /// Appends an option with its value.
    pub(crate) fn option(mut self, name: &str, value: impl Display) -> Self {
        self.options += &format!(" {}", option(name, value));
        self
    }

    /// Appends an option if it has a value.
    pub(crate) fn option_if(self, name: &str, value: Option<impl Display>) -> Self {
        value.into_iter().fold(self, |command, value| command.option(name, value))
    }
}

impl Display for ShellCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { subcommand, arguments, options } = self;
        let words: String = arguments.iter().flat_map(|argument| [" ".to_owned(), quoted(argument)]).collect();
        match arguments.iter().any(|argument| argument.starts_with('-')) {
            true => write!(f, "paxbank {subcommand}{options} --{words}"),
            false => write!(f, "paxbank {subcommand}{words}{options}"),
        }
    }
}

/// Returns an option with its value: `--at B`, or `--at=-B`.
pub(crate) fn option(name: &str, value: impl Display) -> String {
    let value = value.to_string();
    format!("--{name}{}{}", if value.starts_with('-') { '=' } else { ' ' }, quoted(value))
}

/// Returns a path as one word of a shell, which no program takes for an option.
pub(crate) fn quoted_path(path: impl AsRef<Path>) -> String {
    let path = path.as_ref().display().to_string();
    quoted(if path.starts_with('-') { format!("./{path}") } else { path })
}

/// Returns a value as one word of a POSIX shell, in quotes if it needs them.
pub(crate) fn quoted(value: impl Display) -> String {
    let text = value.to_string();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/._-+@%:,=".contains(&byte);
    // zsh expands a word that begins with `=`.
    if !text.is_empty() && !text.starts_with('=') && text.bytes().all(is_plain) {
        return text;
    }
    let mut word = "'".to_owned();
    for c in text.chars() {
        match c {
            '\'' => word += r"'\''",
            c if is_visible(c, word.chars().next_back()) => word.push(c),
            // A command substitution would drop it.
            '\n' => word += r"'$'\n''",
            // The character could control the terminal, so the shell makes it from its bytes.
            c => {
                let bytes: Vec<_> = c.to_string().bytes().map(|byte| format!("\\{byte:03o}")).collect();
                word += &format!("'\"$(printf '{}')\"'", bytes.concat());
            }
        }
    }
    word + "'"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_begins_with_a_hyphen_is_not_taken_for_an_option() {
        for (account, expected) in [
            ("x@A", "paxbank freeze x@A"),
            ("x..A@B", "paxbank freeze x@A --at B"),
            ("-x@A", "paxbank freeze -- -x@A"),
            ("-x..A@-B", "paxbank freeze --at=-B -- -x@A"),
        ] {
            assert_eq!(paxbank("freeze").account(account.parse().unwrap()).to_string(), expected);
        }
    }

    #[cfg(unix)]
    #[test]
    fn a_shell_reads_each_text_back_as_one_word() {
        let texts = ["", "a b", "it's", "\"$HOME\" `x` $(x) \\", "*?[a] ~ #!;&|<>", "Müller", "a\u{202e}b\u{1b}"];
        let words = texts.map(quoted).join(" ");
        assert_eq!(super::super::text::printable(&words), words);
        let read = std::process::Command::new("sh").args(["-c", &format!("printf '%s\\n' {words}")]).output().unwrap();
        assert_eq!(String::from_utf8(read.stdout).unwrap().lines().collect::<Vec<_>>(), texts);
    }
}
