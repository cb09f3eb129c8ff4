//! Opens the file that a command was given, names it in messages, and shows the progress through its rows.

use std::fs::File;
use std::io::{IsTerminal as _, Read};
use std::path::Path;

use indicatif::{ProgressBar, ProgressStyle};

use crate::cli::CommandFailure;
use crate::input::table::{TableOptions, as_text};

/// Opens a table for reading, or stdin for `-`. A workbook is read as text, and the returned options
/// have its cells.
pub(super) fn opened(file: &Path, options: &TableOptions) -> Result<(Box<dyn Read>, TableOptions), CommandFailure> {
    let shown = shown(file);
    let input: Box<dyn Read> = match file.as_os_str() == "-" {
        true => Box::new(std::io::stdin().lock()),
        false => {
            Box::new(File::open(file).map_err(|error| CommandFailure::usage(format!("cannot read {shown}: {error}")))?)
        }
    };
    as_text(input, options).map_err(|what| CommandFailure::usage(format!("{shown}: {what}")))
}

/// Returns the name of a file in messages.
pub(in crate::cli::commands) fn shown(file: &Path) -> String {
    if file.as_os_str() == "-" { "stdin".to_owned() } else { file.display().to_string() }
}

/// Returns a progress bar on stderr, which is hidden if stderr is no terminal.
pub(super) fn progress(total: u64, things: &str) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template(&format!("{{bar:40}} {{pos}}/{{len}} {things}, {{elapsed}}"));
    ProgressBar::new(total).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}
