//! `paxbank config`: shows the settings of a node, and the source of each one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use serde_json::{Value, json};

use super::file::{ConfigFile, SettingType};
use super::{flags, unknown_variable_warning, unknown_variables};
use crate::cli::node::{NodeFlags, SettingSources};
use crate::cli::redis_login::PASSWORD_VARIABLE;
use crate::cli::{CommandFailure, Finished, Report, remark};
use crate::input::genesis_file;
use crate::output::render::set_totals;

const EXAMPLES: &str = "Examples:
  paxbank config --config a.toml                   shows the effective settings, and their sources
  paxbank config --config a.toml --store memory    the same with a flag, which overrides environment and file
  paxbank config --config a.toml --output json     for programs";
const NOTES: &str = "\
The flags are those of paxbank node.

Exit status: 0 a node would start with these settings, 2 it would not.";
const ABOUT: &str = "Shows the effective settings of a node, and where each value comes from";

/// The command `paxbank config` with the settings to show.
pub(in crate::cli) struct ShowConfig {
    rows: Vec<SettingRow>,
    /// The flags of the node, or the reason why they are invalid.
    node: Result<NodeFlags, String>,
}

struct SettingRow {
    name: String,
    kind: SettingType,
    values: Vec<String>,
    source: SettingSource,
}

#[derive(Clone, PartialEq, Eq)]
enum SettingSource {
    Flag,
    Environment(String),
    File,
    Default,
    /// The setting is required and has no value.
    Missing,
    /// The setting has a value that has no effect.
    Unused,
}

impl Args for ShowConfig {
    fn augment_args(command: Command) -> Command {
        let command = NodeFlags::augment_args(command).mut_args(|arg| arg.required(false));
        command.about(ABOUT).long_about(None).before_long_help(EXAMPLES).after_long_help(NOTES)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for ShowConfig {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let row = |(name, flag): (String, clap::Arg)| {
            let id = flag.get_id().as_str();
            let values: Vec<String> =
                matches.get_raw(id).into_iter().flatten().map(|value| value.to_string_lossy().into_owned()).collect();
            let source = match matches.value_source(id) {
                Some(ValueSource::CommandLine) => SettingSource::Flag,
                Some(ValueSource::EnvVariable) => {
                    SettingSource::Environment(flag.get_env().unwrap_or_default().to_string_lossy().into_owned())
                }
                // A node that dials out ignores `peer_listen`, so the setting is not missing.
                _ if id == "peer_listen" && matches.get_one("dial_out") == Some(&true) => SettingSource::Default,
                _ if values.is_empty() && flag.is_required_set() => SettingSource::Missing,
                _ => SettingSource::Default,
            };
            SettingRow { kind: SettingType::of(&flag), name, values, source }
        };
        let mut rows: Vec<SettingRow> = flags().into_iter().map(row).collect();

        if std::env::var_os(PASSWORD_VARIABLE).is_some() {
            // Show that there is a password, but not the password.
            let source = SettingSource::Environment(PASSWORD_VARIABLE.to_owned());
            rows.push(SettingRow {
                name: "redis-password".into(),
                kind: SettingType::Text,
                values: vec!["(hidden)".into()],
                source,
            });
        }

        let missing: Vec<String> = rows
            .iter()
            .filter(|row| row.source == SettingSource::Missing)
            .map(|row| format!("--{}", row.name))
            .collect();
        let node = match missing.is_empty() {
            true => NodeFlags::from_arg_matches(matches).map_err(|error| error.to_string()),
            false => Err(format!("{} must be given, as a flag, in the environment or in the file", missing.join(", "))),
        };

        let has_genesis = rows.iter().any(|row| row.name == "genesis" && !row.values.is_empty());
        for row in rows.iter_mut().filter(|row| has_genesis && row.name == "opening") {
            row.source = SettingSource::Unused;
        }
        Ok(Self { rows, node })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl ShowConfig {
    /// Records the sources, and marks the settings of the file, whose values were parsed as defaults.
    pub(super) fn set_sources(&mut self, sources: SettingSources, file: Option<&ConfigFile>) {
        if let Ok(node) = &mut self.node {
            node.sources = sources;
        }

        let keys: BTreeSet<&String> = file.into_iter().flat_map(|file| file.settings.keys()).collect();
        for row in self.rows.iter_mut().filter(|row| keys.contains(&row.name)) {
            if row.source == SettingSource::Default {
                row.source = SettingSource::File;
            }
        }
    }

    pub(in crate::cli) fn run(self) -> Result<Finished, CommandFailure> {
        for name in unknown_variables() {
            remark(unknown_variable_warning(&name));
        }

        let settings: BTreeMap<&str, Value> = self.rows.iter().map(|row| (row.name.as_str(), row.json())).collect();
        let mut report = Report { human: self.table(), json: json!({ "settings": settings }) };
        let file = self.rows.iter().find(|row| row.name == "genesis").and_then(|row| row.values.first());
        if let Some(file) = file {
            // Nodes with the same id belong to the same bank.
            let bank = genesis_file::read(Path::new(file)).map_err(|error| CommandFailure::usage(error.to_string()))?;
            let id = bank.id();
            let accounts = bank.balances().len();
            let line = write!(report.human, "\n\n{file}: bank {id}, {accounts} accounts, {} in all", bank.totals());
            line.expect("writing to a String does not fail");
            report.json["bank"] = json!({ "id": id, "nodes": bank.nodes(), "accounts": accounts });
            set_totals(&mut report.json["bank"], bank.totals());
        }
        let Err(message) = self.node.and_then(|node| check_startup(&node)) else { return Ok(report.into()) };
        let line = write!(report.human, "\n\nA node would not start with these settings: {message}");
        line.expect("writing to a String does not fail");
        report.json["error"] = json!({ "code": "usage", "message": message });
        Ok(Finished { report: Some(report), status: 2 })
    }

    fn table(&self) -> String {
        let shown = |row: &SettingRow| if row.values.is_empty() { "-".to_owned() } else { row.values.join(", ") };
        let name_width = self.rows.iter().map(|row| row.name.len()).max().unwrap_or_default();
        let longest_value = self.rows.iter().map(|row| shown(row).chars().count()).max().unwrap_or_default();
        let value_width = longest_value.max("value".len());
        let mut table = format!("{:name_width$}  {:value_width$}  source", "key", "value");
        for row in &self.rows {
            let line = write!(table, "\n{:name_width$}  {:value_width$}  {}", row.name, shown(row), row.source.text());
            line.expect("writing to a String does not fail");
        }
        table
    }
}

/// Does the checks that a node does before it listens and opens its store.
fn check_startup(node: &NodeFlags) -> Result<(), String> {
    let message = |failure: CommandFailure| failure.message;
    node.check_addresses().map_err(message)?;
    node.peers().map_err(message)?;
    let origin = node.origin().map_err(message)?;
    let store = node.store().map_err(message)?;
    node.check_access().map_err(message)?;
    node.check_http().map_err(message)?;
    node.check_open_access().map_err(message)?;
    node.redis.log_in(store)?;
    node.check_new_ledger(&origin).map_err(message)
}

impl SettingRow {
    fn json(&self) -> Value {
        let first = self.values.first();
        let value = match self.kind {
            SettingType::Texts => json!(self.values),
            SettingType::Text => json!(first),
            // Use the type that the value has in a configuration file.
            SettingType::Switch => json!(first.is_some_and(|text| text == "true")),
            SettingType::Names => {
                first.map_or(Value::Null, |text| text.parse().map_or_else(|_| json!(text), |on: bool| json!(on)))
            }
            SettingType::Whole => {
                first.and_then(|digits| digits.parse::<u64>().ok()).map_or(Value::Null, |number| json!(number))
            }
        };
        match &self.source {
            SettingSource::Environment(variable) => {
                json!({ "value": value, "source": "environment", "variable": variable })
            }
            source => json!({ "value": value, "source": source.text() }),
        }
    }
}

impl SettingSource {
    fn text(&self) -> String {
        match self {
            Self::Flag => "flag".to_owned(),
            Self::Environment(variable) => format!("environment {variable}"),
            Self::File => "file".to_owned(),
            Self::Default => "default".to_owned(),
            Self::Missing => "missing".to_owned(),
            Self::Unused => "unused, the genesis says it".to_owned(),
        }
    }
}
