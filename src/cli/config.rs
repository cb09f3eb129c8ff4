//! `paxbank config`, and the sources of a node's settings. Flags override the environment, which overrides the
//! configuration file, which overrides the defaults.

mod environment;
mod file;
mod show;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args as _, CommandFactory as _, FromArgMatches as _};

pub(super) use self::environment::unknown_variable_warning;
use self::environment::unknown_variables;
use self::file::{ConfigFile, Setting};
pub(super) use self::show::ShowConfig;
use super::node::{NodeFlags, SettingSources};
use super::{Arguments, ArgumentsError, CliCommand, CommandFailure};
use crate::input::toml_file::{TomlFileError, TomlText};

/// Returns the flags that can be keys of the file, by name: all flags of a node except `--config`.
fn flags() -> BTreeMap<String, Arg> {
    let command = NodeFlags::augment_args(clap::Command::new("node"));
    let named = command.get_arguments().filter_map(|arg| Some((arg.get_long()?.to_owned(), arg.clone())));
    named.filter(|(name, _)| name != "config").collect()
}

/// Parses the arguments of this process. If they name a configuration file, its values replace the defaults.
pub(super) fn parse(arguments: Vec<OsString>) -> Result<Arguments, ArgumentsError> {
    // Required flags may be in the file.
    let lenient = arguments_command().mut_subcommand("node", |node| node.mut_args(|arg| arg.required(false)));
    let first = lenient.try_get_matches_from(&arguments)?;
    let strict = |command: clap::Command| Ok(Arguments::from_arg_matches(&command.try_get_matches_from(&arguments)?)?);
    let Some((name @ ("node" | "config"), given)) = first.subcommand() else { return strict(arguments_command()) };
    let Some(path) = given.get_one::<PathBuf>("config") else {
        return strict(node_command(given, None)).map(|parsed| with_sources(parsed, given, None));
    };
    let flags = flags();
    let wrong = |error: TomlFileError| ArgumentsError::File(CommandFailure::usage(error.to_string()));
    let file = TomlText::read(path).and_then(|text| ConfigFile::parse(&text, &flags)).map_err(wrong)?;
    check_genesis_or_opening(given, &file)?;
    let command =
        node_command(given, Some(&file)).mut_subcommand(name, |command| with_defaults(command, &file, &flags));
    let second = command.try_get_matches_from(&arguments).map_err(|error| locate_in_file(error, &file))?;
    Ok(with_sources(Arguments::from_arg_matches(&second)?, given, Some(&file)))
}

/// Tells `node` and `config` where their settings come from. `given` has only the flags and the environment.
fn with_sources(mut parsed: Arguments, given: &ArgMatches, file: Option<&ConfigFile>) -> Arguments {
    let has_store = file.is_some_and(|file| file.settings.contains_key("store"));
    let sources = SettingSources {
        is_store_from_file: has_store && given.value_source("store").is_none(),
        has_no_new_bank: file.is_some_and(|file| file.settings.contains_key("no-new-bank"))
            || given.value_source("no_new_bank").is_some_and(|source| source != ValueSource::DefaultValue),
        unknown_variables: unknown_variables(),
    };
    match &mut parsed.command {
        CliCommand::Node(node) => node.flags.sources = sources,
        CliCommand::Config(config) => config.set_sources(sources, file),
        _ => {}
    }
    parsed
}

/// Returns the command line's definition. Ignores an empty `PAXBANK_NODES` or `PAXBANK_TILL`.
fn arguments_command() -> clap::Command {
    let is_empty = |arg: &Arg| arg.get_env().and_then(std::env::var_os).is_some_and(|value| value.is_empty());
    let unnamed = |arg: Arg| {
        if ["nodes", "till"].contains(&arg.get_id().as_str()) && is_empty(&arg) { arg.env(None) } else { arg }
    };
    super::help::grouped(Arguments::command()).mut_subcommands(|command| command.mut_args(unnamed))
}

/// Like [`arguments_command`]. A node that dials out needs no `--peer-listen`.
fn node_command(given: &ArgMatches, file: Option<&ConfigFile>) -> clap::Command {
    let dials_out = match (given.value_source("dial_out"), file.and_then(|file| file.settings.get("dial-out"))) {
        (Some(ValueSource::DefaultValue), Some(setting)) => setting.values == ["true"],
        _ => given.get_one("dial_out") == Some(&true),
    };
    let optional = |node: clap::Command| node.mut_arg("peer_listen", |arg| arg.required(false));
    if dials_out { arguments_command().mut_subcommand("node", optional) } else { arguments_command() }
}

/// Changes an error about a wrong value in the environment, so that it names the variable. The parser always names the
/// flag.
pub(super) fn of_environment(mut error: clap::Error, arguments: Vec<OsString>) -> clap::Error {
    let Some(ContextValue::String(shown)) = error.get(ContextKind::InvalidArg) else { return error };
    // "--opening <AMOUNT>"
    let flag = shown.split([' ', '[', '=']).next().unwrap_or_default().to_owned();
    let written: Vec<_> = arguments.iter().map(|argument| argument.to_string_lossy()).collect();
    if written.iter().any(|argument| argument.split('=').next() == Some(&flag)) {
        return error;
    }
    let whole = Arguments::command();
    let command = written.iter().find_map(|argument| whole.find_subcommand(argument.as_ref()));
    let arg = command.into_iter().flat_map(clap::Command::get_arguments);
    let mut named = arg.filter(|arg| arg.get_long() == flag.strip_prefix("--"));
    if let Some(variable) = named.find_map(|arg| arg.get_env().filter(|name| std::env::var_os(name).is_some())) {
        error.insert(ContextKind::InvalidArg, ContextValue::String(variable.to_string_lossy().into_owned()));
    }
    error
}

/// Replaces the defaults of a node's flags by the values of the file.
fn with_defaults(command: clap::Command, file: &ConfigFile, flags: &BTreeMap<String, Arg>) -> clap::Command {
    file.settings.iter().fold(command, |command, (key, setting)| {
        let values: Vec<clap::builder::OsStr> = setting.values.iter().map(Into::into).collect();
        command.mut_arg(flags[key].get_id(), |arg| arg.required(false).default_values(values))
    })
}

/// Returns the settings in the text of a configuration file by key. Ignores the environment.
///
/// # Errors
/// A message for the user with file, line, key and advice.
pub fn settings(path: &Path, text: &str) -> Result<BTreeMap<String, Vec<String>>, String> {
    let file = ConfigFile::parse(&TomlText::new(path, text), &flags()).map_err(|error| error.to_string())?;
    parse_values(&file)?;
    Ok(file.settings.into_iter().map(|(key, setting)| (key, setting.values)).collect())
}

/// Reads the text of a configuration file, with those checks of a starting node that hold on any machine.
pub(super) fn node_flags(path: &Path, text: &str) -> Result<NodeFlags, String> {
    let file = ConfigFile::parse(&TomlText::new(path, text), &flags()).map_err(|error| error.to_string())?;
    let node = NodeFlags::from_arg_matches(&parse_values(&file)?).map_err(|error| error.to_string())?;
    node.check_addresses().and_then(|()| node.peers()).map_err(|failure| failure.message)?;
    Ok(node)
}

/// Parses the values of a file as the flags of a node. Ignores the environment.
fn parse_values(file: &ConfigFile) -> Result<ArgMatches, String> {
    let command = NodeFlags::augment_args(clap::Command::new("node")).mut_args(|arg| arg.required(false).env(None));
    let parsed = with_defaults(command, file, &flags()).try_get_matches_from(["node"]);
    parsed.map_err(|error| match locate_in_file(error, file) {
        ArgumentsError::File(failure) => failure.message,
        ArgumentsError::Arguments(error) => error.to_string(),
    })
}

/// Checks that a genesis file and an opening balance are not both set, in any of the sources.
fn check_genesis_or_opening(given: &ArgMatches, file: &ConfigFile) -> Result<(), ArgumentsError> {
    let place = |name: &str| match (given.value_source(name), file.settings.get(name)) {
        (Some(ValueSource::CommandLine), _) => Some(format!("--{name}")),
        (Some(ValueSource::EnvVariable), _) => Some(format!("PAXBANK_NODE_{}", name.to_uppercase())),
        (_, Some(setting)) => Some(format!("the key {name} ({})", setting.place)),
        _ => None,
    };
    match (place("genesis"), place("opening")) {
        (Some(genesis), Some(opening)) => Err(ArgumentsError::File(CommandFailure::usage(format!(
            "{genesis} and {opening} cannot be used together, because both set the opening balances"
        )))),
        _ => Ok(()),
    }
}

/// Converts an error about a value of the file, so that it names the line. Flags and environment were already checked.
fn locate_in_file(error: clap::Error, file: &ConfigFile) -> ArgumentsError {
    let Some(ContextValue::String(shown)) = error.get(ContextKind::InvalidArg) else {
        return ArgumentsError::Arguments(error);
    };
    // "--peer <NAME=HOST:PORT>"
    let key = shown.trim_start_matches("--").split([' ', '[', '=']).next().unwrap_or_default();
    let Some(Setting { place, values }) = file.settings.get(key) else { return ArgumentsError::Arguments(error) };
    let why = match (error.kind(), error.get(ContextKind::ValidValue)) {
        (ErrorKind::InvalidValue, Some(ContextValue::Strings(valid))) => format!("give one of {}", valid.join(", ")),
        _ => std::error::Error::source(&error).map_or_else(|| "it cannot be used".to_owned(), ToString::to_string),
    };
    let value = match error.get(ContextKind::InvalidValue) {
        Some(ContextValue::String(value)) => value,
        _ => &values.join(", "),
    };
    // Do not show the address of a store. It is rejected if it contains a password.
    let value = if key == "store" { String::new() } else { format!(" = {value:?}") };
    ArgumentsError::File(CommandFailure::usage(format!("{place}: {key}{value}: {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_values_of_a_file_are_read_and_errors_contain_no_control_characters() {
        let read = |text: &str| settings(Path::new("a.toml"), text);
        let taken = read("id = \"A\"\npeer = [\"B=b:1\", \"C=c:2\"]\nopening = 0x10").unwrap();
        let expected = [("id", vec!["A"]), ("opening", vec!["16"]), ("peer", vec!["B=b:1", "C=c:2"])];
        let expected = expected.map(|(key, values)| (key.to_owned(), values.into_iter().map(str::to_owned).collect()));
        assert_eq!(taken, expected.into());
        for (text, expected) in [
            ("id = \"\\u001b[2J\"", "a.toml, line 1: id = \"\\u{1b}[2J\": the name"),
            ("\"\\u202e\" = 1", "there is no key \"\\u{202e}\""),
            ("opening = 100000.00", "For the 100000.00 of paxbank init, write 10000000"),
            ("client-advertise = \"b\\u202e:1\"", "an address is HOST:PORT in ASCII"),
        ] {
            let message = read(text).unwrap_err();
            assert!(message.contains(expected), "{expected:?} is not in {message:?}");
            assert_eq!(crate::types::text::printable(&message), message);
        }
    }
}
