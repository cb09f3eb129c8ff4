//! Wraps help to the width of the terminal.
//!
//! clap can wrap only what it lays out itself. It would leave ragged lines in our notes, lose the columns in the lists of
//! commands, and break examples so that they cannot be copied.

use std::io::IsTerminal as _;

use clap::Command;
use clap::error::ErrorKind;
use rustyline::DefaultEditor;

/// The notes are written in lines of up to this width.
const NOTES_WIDTH: usize = 120;

/// A line of the notes with at least this width continues in the next one.
const FULL_LINE_MIN: usize = 100;

/// Further indentation of text that continues below its term or its command.
const CONTINUATION_INDENT: usize = 4;

/// Wraps the help in a result of the parser, if stdout is a terminal. Returns real errors unchanged.
pub(in crate::cli) fn fit_help(help: clap::Error) -> clap::Error {
    let arguments: &[&str] = match help.kind() {
        ErrorKind::DisplayHelp => &["paxbank", "--help"],
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => &["paxbank"],
        _ => return help,
    };
    let Some(width) = terminal_width() else { return help };

    // A command with the wrapped text as its help gives a result with the same stream, colours and exit status.
    let text = wrap(&help.render().ansi().to_string(), width);
    let command = Command::new("paxbank").override_help(text).arg_required_else_help(true);
    command.try_get_matches_from(arguments).err().unwrap_or(help)
}

/// Like [`fit_help`], for the help of the prompt.
pub(in crate::cli) fn fit_text(text: String) -> String {
    terminal_width().map(|width| wrap(&text, width)).unwrap_or(text)
}

fn terminal_width() -> Option<usize> {
    if !std::io::stdout().is_terminal() {
        return None;
    }
    let (columns, _) = DefaultEditor::new().ok()?.dimensions()?;
    Some(columns.into())
}

fn wrap(text: &str, width: usize) -> String {
    let is_prose = |line: &str| !line.is_empty() && !line.contains("  ");
    let mut wrapped = Vec::new();
    let mut lines = text.lines().peekable();
    while let Some(mut line) = lines.next() {
        if !is_prose(line) {
            wrapped.push(wrap_row(line, width));
            continue;
        }

        let mut paragraph = line.to_owned();
        while columns(line) >= FULL_LINE_MIN
            && let Some(next) = lines.next_if(|next| is_prose(next))
        {
            paragraph.extend([" ", next]);
            line = next;
        }
        wrapped.push(fill("", paragraph.split(' '), 0, width.min(NOTES_WIDTH)).join("\n"));
    }
    wrapped.join("\n")
}

/// Wraps a row of a list, which may have a description after two or more spaces.
fn wrap_row(row: &str, width: usize) -> String {
    if columns(row) <= width {
        return row.to_owned();
    }
    let text = row.trim_start();
    let indent = (row.len() - text.len()).min(width / 2);
    let Some((term, description)) = text.split_once("  ") else { return wrap_term(text, indent, width) };

    let description = description.trim_start();
    let before = &row[..row.len() - description.len()];
    if columns(before) <= width / 2 {
        return fill(before, description.split(' '), columns(before), width).join("\n");
    }

    let below = indent + CONTINUATION_INDENT;
    let description = fill(&" ".repeat(below), description.split(' '), below, width).join("\n");
    format!("{}\n{description}", wrap_term(term, indent, width))
}

/// Wraps a text in a single column. An example stays one command for a shell.
fn wrap_term(text: &str, indent: usize, width: usize) -> String {
    let margin = " ".repeat(indent);
    let is_example = ["paxbank ", "export ", "PAXBANK_"].iter().any(|start| text.starts_with(start));
    if !is_example || indent + columns(text) <= width {
        return fill(&margin, text.split(' '), indent, width).join("\n");
    }

    // Between single quotes, a backslash would not continue the line.
    let mut is_quoted = false;
    let words = text.split(|character| {
        is_quoted ^= character == '\'';
        character == ' ' && !is_quoted
    });
    fill(&margin, words, indent + CONTINUATION_INDENT, width.saturating_sub(" \\".len())).join(" \\\n")
}

/// Fills lines with words. The first line begins with `before`, and the others with `indent` spaces.
fn fill<'a>(before: &str, mut words: impl Iterator<Item = &'a str>, indent: usize, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = format!("{before}{}", words.next().unwrap_or_default());
    for word in words {
        if columns(&line) + 1 + columns(word) <= width {
            line.extend([" ", word]);
            continue;
        }

        // A long word, such as a list of addresses, may need a part of the margin.
        lines.push(line);
        line = " ".repeat(indent.min(width.saturating_sub(columns(word)))) + word;
    }
    lines.push(line);
    lines
}

/// Returns the width of a text without the escape sequences of its styles.
fn columns(text: &str) -> usize {
    let mut pieces = text.split('\x1b');
    let plain = pieces.next().unwrap_or_default();
    let styled = pieces.filter_map(|piece| piece.split_once('m')).map(|(_, shown)| shown);
    styled.chain([plain]).map(|shown| shown.chars().count()).sum()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Arguments;

    #[test]
    fn descriptions_keep_their_column_and_examples_can_be_copied() {
        let help = "  \x1b[1m--all\x1b[0m  Pays all that it has at all sites\n  paxbank pay A B 5 --note 'for a cake'   pays 5";
        let expected = "  \x1b[1m--all\x1b[0m  Pays all that it has at\n         all sites\n  \
                        paxbank pay A B 5 --note \\\n      'for a cake'\n      pays 5";
        assert_eq!(wrap(help, 34), expected);
    }

    #[test]
    fn all_help_fits_80_columns_and_loses_no_word() {
        let words = |text: &str| text.split_whitespace().filter(|word| *word != "\\").collect::<Vec<_>>().join(" ");
        let mut commands = vec![super::super::grouped(Arguments::command())];
        while let Some(mut command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            for help in [command.render_help(), command.render_long_help()] {
                let help = help.ansi().to_string();
                let wrapped = wrap(&help, 80);
                assert_eq!(wrapped.lines().find(|line| columns(line) > 80), None);
                assert_eq!(words(&wrapped), words(&help));
            }
        }
    }
}
