//! The configuration file of a node. Its keys are the names of the flags.

use std::any::TypeId;
use std::collections::BTreeMap;

use clap::{Arg, ArgAction};
use toml::Spanned;
use toml::de::DeValue;

use crate::cli::node::flags::Excused;
use crate::input::toml_file::{FilePosition, TomlFileError, TomlText, whole_number};
use crate::types::Amount;

/// The settings of a file by key.
pub(super) struct ConfigFile {
    pub(super) settings: BTreeMap<String, Setting>,
}

/// The value of a key in the form of the flag's text.
pub(super) struct Setting {
    pub(super) place: FilePosition,
    pub(super) values: Vec<String>,
}

/// The type of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SettingType {
    Text,
    /// A whole number.
    Whole,
    Switch,
    /// `true`, `false`, or a text with names.
    Names,
    Texts,
}

impl SettingType {
    pub(super) fn of(flag: &Arg) -> Self {
        let parsed = flag.get_value_parser().type_id();
        match flag.get_action() {
            ArgAction::Append => Self::Texts,
            _ if parsed == TypeId::of::<bool>() => Self::Switch,
            _ if parsed == TypeId::of::<Amount>() || parsed == TypeId::of::<u8>() => Self::Whole,
            _ if parsed == TypeId::of::<Excused>() => Self::Names,
            _ => Self::Text,
        }
    }

    fn expected(self) -> &'static str {
        match self {
            Self::Text => "a string in quotes, such as \"A\"",
            Self::Whole => "a whole number, such as 100",
            Self::Switch => "true or false, without quotes",
            Self::Names => "a string with names, such as \"C\", or true or false, without quotes",
            Self::Texts => "a list of strings in brackets, such as [\"first\", \"second\"]",
        }
    }

    /// Converts a value to the text of the flag. Returns `None` if the value has another type.
    fn read(self, value: &DeValue<'_>) -> Option<Vec<String>> {
        match self {
            Self::Text => value.as_str().map(|text| vec![text.to_owned()]),
            // Genesis files accept large amounts as text. Here, a text is a mistake.
            Self::Whole if value.is_str() => None,
            Self::Whole => whole_number(value).map(|digits| vec![digits]),
            Self::Switch => value.as_bool().map(|on| vec![on.to_string()]),
            Self::Names => Self::Switch.read(value).or_else(|| Self::Text.read(value)),
            Self::Texts => {
                let texts = value.as_array()?.iter().map(|entry| entry.get_ref().as_str().map(str::to_owned));
                texts.collect()
            }
        }
    }
}

impl ConfigFile {
    pub(super) fn parse(file: &TomlText<'_>, flags: &BTreeMap<String, Arg>) -> Result<Self, TomlFileError> {
        let table = file.parse()?;
        file.check_keys(&table, &flags.keys().map(String::as_str).collect::<Vec<_>>())?;
        let mut entries: Vec<_> = table.iter().collect();
        // Report the first of several errors.
        entries.sort_by_key(|(key, _)| key.span().start);
        let mut settings = BTreeMap::new();
        for (key, value) in entries {
            let key = key.get_ref().to_string();
            let kind = SettingType::of(&flags[&key]);
            let values = match value.get_ref() {
                // The flag's parser rejects this too, and says what to write instead.
                DeValue::Float(number) if key == "opening" => Some(vec![number.as_str().to_owned()]),
                other => kind.read(other),
            };
            let Some(mut values) = values else {
                return Err(wrong_type(file, key, value, kind));
            };
            // The value may be the PEM of the identity instead of a path. Then this file serves as the identity file,
            // because any text may surround the PEM in such a file.
            if key == "identity" && values.iter().any(|text| text.contains("-----BEGIN ")) {
                values = vec![file.path().to_string_lossy().into_owned()];
            }
            // An empty list is the same as a missing key.
            if !values.is_empty() {
                settings.insert(key, Setting { place: file.place(value.span().start), values });
            }
        }
        Ok(Self { settings })
    }
}

fn wrong_type(file: &TomlText<'_>, key: String, value: &Spanned<DeValue<'_>>, kind: SettingType) -> TomlFileError {
    // Report the wrong entry of a list.
    if kind == SettingType::Texts
        && let Some(list) = value.get_ref().as_array()
        && let Some(entry) = list.iter().find(|entry| !entry.get_ref().is_str())
    {
        return file.wrong_type(format!("each of {key}"), entry, SettingType::Text.expected());
    }
    file.wrong_type(key, value, kind.expected())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::flags;
    use super::*;

    fn parse(text: &str) -> Result<ConfigFile, String> {
        ConfigFile::parse(&TomlText::new(Path::new("a.toml"), text), &flags()).map_err(|error| error.to_string())
    }

    #[test]
    fn every_flag_has_a_key_and_an_environment_variable_in_the_manual() {
        for (name, flag) in flags() {
            let value = match SettingType::of(&flag) {
                SettingType::Text => "\"x\"",
                SettingType::Whole => "1",
                SettingType::Switch | SettingType::Names => "true",
                SettingType::Texts => "[\"x\"]",
            };
            let file = parse(&format!("{name} = {value}")).unwrap();
            assert_eq!(file.settings.keys().collect::<Vec<_>>(), [&name]);
            let variable = flag.get_env().unwrap().to_str().unwrap();
            assert!(variable.starts_with("PAXBANK_"), "{variable}");
            let documents = include_str!("../../../docs/reference/configuration.md");
            assert!(documents.contains(&format!("| `{name}` |")), "{name} is not in docs/reference/configuration.md");
            assert!(documents.contains(variable), "{variable} is not in docs/reference/configuration.md");
        }
    }

    #[test]
    fn the_example_in_the_manual_is_valid() {
        let documents = include_str!("../../../docs/reference/configuration.md");
        let example = documents.split("```toml\n").nth(1).unwrap().split("```").next().unwrap();
        let file = parse(example).unwrap();
        assert!(file.settings.contains_key("id") && file.settings.contains_key("peer"));
    }

    #[test]
    fn errors_in_a_file_name_line_key_and_type() {
        for (text, expected) in [
            (
                "id = \"A\"\npeer_listen = \"x\"",
                "a.toml, line 2: there is no key \"peer_listen\"; did you mean peer-listen?",
            ),
            ("config = \"b.toml\"", "there is no key \"config\""),
            ("redis-password = \"hunter2\"", "did you mean redis-password-file?"),
            ("id = 5", "a.toml, line 1: id must be a string in quotes, such as \"A\", but is a whole number"),
            ("opening = \"50\"", "opening must be a whole number, such as 100, but is a string"),
            ("redis-replicas = 1.5", "must be a whole number, such as 100, but is a number with a fraction"),
            ("wait-for-peers = \"yes\"", "wait-for-peers must be true or false, without quotes, but is a string"),
            ("force-admission = 1", "force-admission must be a string with names, such as \"C\", or true or false"),
            ("peer = \"B=x\"", "peer must be a list of strings"),
            ("peer = [\n1]", "line 2: each of peer must be a string in quotes"),
            ("[node]\nid = \"A\"", "there is no key \"node\""),
        ] {
            let message = parse(text).err().unwrap();
            assert!(message.contains(expected), "{expected:?} is not in {message:?}");
            assert!(!message.contains("hunter2"), "{message}");
        }
    }
}
