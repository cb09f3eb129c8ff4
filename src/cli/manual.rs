//! `paxbank completions` and `paxbank man`. Both are generated from the definitions of the arguments.

use std::path::PathBuf;

use clap::{Args, Command, CommandFactory as _};
use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};
use serde_json::json;

use super::{Arguments, CommandFailure, Report};

/// Prints a shell completion script.
#[derive(Args)]
#[command(
    before_long_help = "Examples:
  paxbank completions bash > ~/.local/share/bash-completion/completions/paxbank
  paxbank completions zsh > ~/.zfunc/_paxbank
  paxbank completions fish > ~/.config/fish/completions/paxbank.fish",
    after_long_help = "Exit status: 0 printed, 2 it could not be written."
)]
pub(super) struct Completions {
    /// The shell.
    #[arg(value_enum)]
    shell: Shell,
}

impl Completions {
    pub(super) fn run(&self) -> Report {
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut Arguments::command(), "paxbank", &mut script);
        let human = String::from_utf8_lossy(&script).into_owned();
        let json = json!({ "shell": self.shell.to_string(), "script": human });
        Report { human, json }
    }
}

/// Prints the man page, or writes one for each command into a directory.
#[derive(Args)]
#[command(
    before_long_help = "Examples:
  paxbank man | man -l -
  paxbank man ~/.local/share/man/man1          then: man paxbank-transfer",
    after_long_help = "Exit status: 0 success, 2 usage error, or a page could not be written."
)]
pub(super) struct Manual {
    /// The directory for the pages, created if it is missing. Existing pages are overwritten.
    directory: Option<PathBuf>,
}

impl Manual {
    pub(super) fn is_read_only(&self) -> bool {
        self.directory.is_none()
    }

    pub(super) fn run(&self) -> Result<Report, CommandFailure> {
        let mut whole = Arguments::command().disable_help_subcommand(true);
        whole.build();
        let Some(directory) = &self.directory else {
            let page = page(whole)?;
            return Ok(Report { json: json!({ "page": page }), human: page });
        };
        let cannot = |error| {
            let shown = directory.display();
            CommandFailure::usage(format!("{shown}: pages cannot be written there: {error}; give another directory"))
        };
        std::fs::create_dir_all(directory).map_err(cannot)?;
        let mut files = Vec::new();
        for command in whole.get_subcommands().cloned().chain([whole.clone()]) {
            let name = format!("{}.1", command.get_display_name().unwrap_or_else(|| command.get_name()));
            let file = directory.join(name);
            std::fs::write(&file, page(command)?).map_err(cannot)?;
            files.push(file.display().to_string());
        }
        Ok(Report { human: files.join("\n"), json: json!({ "pages": files }) })
    }
}

/// Returns the page of a command. As in its help, the examples come before the flags.
fn page(command: Command) -> Result<String, CommandFailure> {
    let examples = command.get_before_long_help().map_or_default(ToString::to_string);
    let notes = command.get_after_long_help().map_or_default(ToString::to_string);
    let has_arguments = command.get_arguments().next().is_some();
    let has_commands = command.has_subcommands();
    let man = Man::new(command).source(concat!("paxbank ", env!("CARGO_PKG_VERSION")));
    let mut page = Vec::new();
    let rendered = (|| {
        man.render_title(&mut page)?;
        man.render_name_section(&mut page)?;
        man.render_synopsis_section(&mut page)?;
        verbatim("EXAMPLES", examples.strip_prefix("Examples:\n").unwrap_or(&examples)).to_writer(&mut page)?;
        man.render_description_section(&mut page)?;
        if has_arguments {
            man.render_options_section(&mut page)?;
        }
        if has_commands {
            man.render_subcommands_section(&mut page)?;
        }
        paragraphs("NOTES", &notes).to_writer(&mut page)
    })();
    rendered.map_err(|error: std::io::Error| CommandFailure::usage(format!("the page cannot be made: {error}")))?;
    Ok(String::from_utf8_lossy(&page).into_owned())
}

fn verbatim(heading: &str, text: &str) -> Roff {
    let mut roff = Roff::new();
    if !text.is_empty() {
        roff.control("SH", [heading]).control("nf", []);
        for line in text.lines() {
            roff.text([roman(line)]);
        }
        roff.control("fi", []);
    }
    roff
}

fn paragraphs(heading: &str, text: &str) -> Roff {
    let mut roff = Roff::new();
    if !text.is_empty() {
        roff.control("SH", [heading]);
        for line in text.lines() {
            match line {
                "" => roff.control("PP", []),
                line => roff.text([roman(line)]),
            };
        }
    }
    roff
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_a_page_with_its_examples_and_flags() {
        let directory = tempfile::tempdir().unwrap();
        Manual { directory: Some(directory.path().join("man1")) }.run().unwrap();
        for command in Arguments::command().get_subcommands() {
            let name = command.get_name();
            let page = std::fs::read_to_string(directory.path().join(format!("man1/paxbank-{name}.1"))).unwrap();
            // In a manual page, a plain hyphen is typographic, and cannot be pasted into a shell.
            let example = format!("paxbank {}", name.replace('-', "\\-"));
            assert!(page.contains(".SH EXAMPLES") && page.contains(&example), "{page}");
            assert!(page.contains(".SH OPTIONS") && page.contains("output"), "{page}");
        }
        let page = Manual { directory: None }.run().unwrap().human;
        assert!(page.contains("paxbank\\-transfer(1)"), "{page}");
    }

    #[test]
    fn every_shell_gets_a_script_that_knows_the_commands() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish, Shell::Elvish, Shell::PowerShell] {
            let script = Completions { shell }.run().human;
            assert!(script.contains("transfer") && script.contains("follow"), "{shell}");
        }
    }
}
