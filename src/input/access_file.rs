//! Reads the access file of a node, which grants rights to clients. Clients that are not in the file have no rights.
//!
//! In this example, the client `shop` can spend at most 50.00 per payment, from the listed accounts.
//! `docs/operations/access.md` describes all keys.
//!
//! ```toml
//! [client.shop]
//! most = 50.00
//! debit = ["sales@*", "till1@South"]
//! ```

mod settings;
mod sites;

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

pub(crate) use self::settings::{SAME_KEY, SETTINGS};
use crate::input::storage;
use crate::input::toml_edit::{NewValue, with_values};
use crate::input::toml_file::{FilePosition, TomlFileError, TomlText, nearest, number};
use crate::platform::permissions::mode_of;
use crate::types::shell::quoted_path;
use crate::types::{Amount, AmountError, ClientName, Unit};
use crate::wire::access::Rights;
use crate::wire::access::identity::Fingerprint;
use crate::wire::access::rights::{GrantedAccounts, Grants};

const KEYS: &[&str] = &["plain-nodes", "withdrawn", "client", "site", SETTINGS, SAME_KEY];
/// The keys outside the sections of clients.
const GENERAL: &[&str] = &["plain-nodes", "withdrawn"];
const GRANTS: &[&str] =
    &["tokens", "read", "debit", "open", "freeze", "schedule", "most", "may", "except", "at", "till", "notes"];
const POWERS: &[&str] = &["settle", "members", "supply", "freeze", "schedule", "advance"];
const ACCOUNTS: &str = "a list of accounts, such as [\"shop@A\", \"card*@A\", \"*@B\"]";

/// The reason why an access file is invalid. An invalid file grants no rights, because a part of a file could grant
/// more than the whole. Only its list of withdrawn certificates counts.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccessFileError {
    /// The file is unreadable, is no TOML, or has wrong keys or types.
    #[error(transparent)]
    File(#[from] TomlFileError),
    /// A value is invalid.
    #[error("{place}: {what}")]
    Value {
        /// The file and line.
        place: FilePosition,
        /// The mistake, with advice.
        what: String,
    },
    /// The file grants and withdraws nothing.
    #[error("{file} grants no permissions. Copy it again, or create one with paxbank certs new")]
    Empty {
        /// The path of the file, as the user wrote it.
        file: String,
    },
    /// Other users can change the file.
    #[error("{file} may be changed by other users (mode {mode:o}); run chmod go-w {}", quoted_path(file))]
    Writable {
        /// The path of the file, as the user wrote it.
        file: String,
        /// The permissions of the file.
        mode: u32,
    },
}

impl AccessFileError {
    /// Returns a message with the line of the mistake, but no content of the file, for clients that may not read it.
    pub fn place(&self) -> String {
        let place = match self {
            Self::File(
                TomlFileError::Syntax { place, .. }
                | TomlFileError::UnknownKey { place, .. }
                | TomlFileError::WrongType { place, .. },
            )
            | Self::Value { place, .. } => place,
            // These messages have no content of the file.
            Self::File(_) | Self::Empty { .. } | Self::Writable { .. } => return self.to_string(),
        };
        format!("{place}: this is invalid. For details, see the node's log or run paxbank certs access")
    }
}

/// Reads an access file.
///
/// # Errors
/// Returns an error with the file, the line and advice.
pub fn read(path: &Path) -> Result<Rights, AccessFileError> {
    read_whole(path).map(|file| file.rights)
}

/// All content of a valid access file.
pub(crate) struct AccessFile {
    pub(crate) rights: Rights,
    pub(crate) text: Arc<str>,
}

/// Like [`read`], for all content of the file.
pub(crate) fn read_whole(path: &Path) -> Result<AccessFile, AccessFileError> {
    let file = read_even_if_empty(path)?;
    let rights = &file.rights;
    // A file that grants and withdraws nothing is probably an incomplete copy. It would lock out all clients, and
    // accept withdrawn certificates.
    if rights.clients.is_empty() && rights.withdrawn.is_empty() && !rights.plain_nodes {
        return Err(AccessFileError::Empty { file: path.display().to_string() });
    }
    Ok(file)
}

pub(crate) fn read_even_if_empty(path: &Path) -> Result<AccessFile, AccessFileError> {
    check_permissions(path)?;
    whole(&TomlText::read(path)?)
}

/// Returns the withdrawn certificates of an invalid file. Searches its lines, because it may not be valid TOML.
pub(crate) fn withdrawn(path: &Path) -> BTreeSet<Fingerprint> {
    let text = storage::read(path).ok().flatten().unwrap_or_default();
    // All fingerprints above the first client are those of withdrawn certificates, even if the key is misspelt.
    let mut withdraws = true;
    let mut found = BTreeSet::new();
    for line in text.lines().map(str::trim_start).filter(|line| !line.starts_with('#')) {
        let key = line.split_once('=').map(|(key, _)| key.trim().trim_matches(['"', '\'']));
        withdraws = match key {
            _ if line.contains("withdrawn") => true,
            Some(key) if GRANTS.contains(&key) => false,
            _ => withdraws && !line.starts_with("[client"),
        };
        if withdraws {
            let words = line.split(|c: char| c.is_whitespace() || "\"',[]".contains(c));
            found.extend(words.filter_map(|word| word.parse::<Fingerprint>().ok()));
        }
    }
    found
}

/// Parses the text of an access file. `path` is for messages.
///
/// # Errors
/// Returns an error with the file, the line and advice.
pub fn parse(path: &Path, text: &str) -> Result<Rights, AccessFileError> {
    whole(&TomlText::new(path, text)).map(|file| file.rights)
}

/// Adds certificates to the list `withdrawn` in the text of an access file, and returns the new text.
///
/// # Errors
/// Returns an error if the text is invalid before or after the change.
pub(crate) fn with_withdrawn(path: &Path, text: &str, more: &[String]) -> Result<String, AccessFileError> {
    let file = TomlText::new(path, text);
    let table = file.parse()?;
    let entries: String = more.iter().map(|entry| format!("\n    {entry:?},")).collect();
    // New entries come first, so that all others stay as they are, with their comments.
    let changed = match table.get("withdrawn").filter(|list| list.get_ref().is_array()) {
        Some(list) => {
            let (before, after) = text.split_at(list.span().start + "[".len());
            let line_end = if entries.is_empty() || after.starts_with('\n') { "" } else { "\n" };
            format!("{before}{entries}{line_end}{after}")
        }
        None => format!("withdrawn = [{entries}\n]\n{text}"),
    };
    // Checks that the changed file is still valid.
    parse(path, &changed)?;
    Ok(changed)
}

/// Returns the text of an access file with new values. Fails unless the file is valid with them.
pub(crate) fn checked_with(path: &Path, text: &str, values: &[NewValue]) -> Result<String, AccessFileError> {
    let changed = with_values(&TomlText::new(path, text), values)?;
    parse(path, &changed).map(|_| changed)
}

/// Writes new values into an access file.
pub(crate) fn set_values(path: &Path, values: &[NewValue]) -> Result<(), String> {
    let saved = storage::read(path)?.unwrap_or_default();
    let text = checked_with(path, &saved, values).map_err(|error| error.to_string())?;
    if text == saved { Ok(()) } else { storage::rewrite(path, &text, 0o644) }
}

/// Like [`parse`], for all content of the file.
pub(crate) fn whole(file: &TomlText<'_>) -> Result<AccessFile, AccessFileError> {
    let table = file.parse()?;
    let mut rights = rights(file, &table)?;
    settings::withdraw_whole_keys(file, &table, &mut rights.withdrawn)?;
    rights.settings = settings::read(file, &table)?;
    rights.sites = sites::read(file, &table)?;
    Ok(AccessFile { rights, text: file.text().into() })
}

fn rights(file: &TomlText<'_>, table: &DeTable<'_>) -> Result<Rights, AccessFileError> {
    file.check_keys(table, KEYS)?;
    let mut rights = Rights { file: Some(Fingerprint::of(file.text().as_bytes())), ..Rights::default() };
    if let Some(value) = table.get("plain-nodes") {
        let expected = || file.wrong_type("plain-nodes", value, "true or false, without quotes");
        rights.plain_nodes = value.get_ref().as_bool().ok_or_else(expected)?;
    }
    if let Some(value) = table.get("withdrawn") {
        rights.withdrawn = list(file, "withdrawn", value, "a list as paxbank certs withdraw writes it", |text| {
            // The name before the fingerprint is only for people.
            text.split_whitespace().next_back().unwrap_or_default().parse::<Fingerprint>()
        })?;
    }
    check_key_order(file, table, "withdrawn", &["client", "site"])?;
    let Some(clients) = table.get("client") else { return Ok(rights) };
    let expected = "a table for each client, below a line such as [client.shop]";
    let names = clients.get_ref().as_table().ok_or_else(|| file.wrong_type("client", clients, expected))?;
    for (name, value) in names {
        let wrong = |why: String| AccessFileError::Value { place: file.place(name.span().start), what: why };
        let client: ClientName = name.get_ref().parse().map_err(|error| wrong(format!("{error}")))?;
        let grants = value.get_ref().as_table().ok_or_else(|| file.wrong_type("client", value, expected))?;
        rights.clients.insert(client, self::grants(file, grants)?);
    }
    Ok(rights)
}

fn grants(file: &TomlText<'_>, table: &DeTable<'_>) -> Result<Grants, AccessFileError> {
    let is_general = |key: &&Spanned<_>| GENERAL.contains(&AsRef::<str>::as_ref(key.get_ref()));
    if let Some(key) = table.keys().find(is_general) {
        let what = format!("{} belongs above the first [client.NAME]", key.get_ref());
        return Err(AccessFileError::Value { place: file.place(key.span().start), what });
    }
    file.check_keys(table, GRANTS)?;
    check_key_order(file, table, "most", &["debit"])?;
    check_key_order(file, table, "except", &["read", "debit", "open", "freeze", "schedule"])?;

    let mut grants = sites::restrictions(file, table)?;
    let named = |key: &'static str| match table.get(key) {
        Some(value) => list(file, key, value, ACCOUNTS, GrantedAccounts::from_str),
        None => Ok(Vec::new()),
    };
    // The exceptions apply to every list, so they are read first.
    let except: Arc<[GrantedAccounts]> = named("except")?.into();
    let accounts = |key| {
        let accounts = named(key)?.into_iter().map(|accounts| accounts.except(except.clone()));
        Ok::<Vec<_>, AccessFileError>(accounts.collect())
    };
    grants.read = accounts("read")?;
    grants.debit = accounts("debit")?;
    grants.open = accounts("open")?;
    grants.freeze = accounts("freeze")?;
    grants.schedule = accounts("schedule")?;

    if let Some(value) = table.get("tokens") {
        let expected = "a list as paxbank certs token prints it, such as [\"sha256:6b1f...\"]";
        grants.tokens = list(file, "tokens", value, expected, Fingerprint::from_str)?;
    }
    if let Some(value) = table.get("most") {
        limit(file, value, &mut grants)?;
    }

    if let Some(value) = table.get("may") {
        let powers: BTreeSet<&str> = list(file, "may", value, "a list, such as [\"settle\", \"members\"]", |text| {
            POWERS.iter().copied().find(|power| *power == text).ok_or_else(|| unknown_right_text(text))
        })?;
        let has = |power: &str| powers.contains(power);
        grants.settle = has("settle");
        grants.members = has("members");
        grants.supply = has("supply");
        grants.freeze_all = has("freeze");
        grants.advance = has("advance") && !grants.debit.is_empty();
        if has("schedule") {
            grants.schedule.extend("*@*".parse().map(|all: GrantedAccounts| all.except(except.clone())));
        }

        if let Some(right) = ["freeze", "schedule"].into_iter().find(|right| has(right) && table.get(*right).is_some())
        {
            let what = format!(
                "\"{right}\" in may covers all accounts. Remove it, so that the list {right} limits the permission"
            );
            return Err(AccessFileError::Value { place: file.place(value.span().start), what });
        }
    }
    Ok(grants)
}

/// Reads the limit of a client, or a list with one for each unit. A whole number counts the smallest part of the bank's
/// own unit.
fn limit(file: &TomlText<'_>, value: &Spanned<DeValue<'_>>, grants: &mut Grants) -> Result<(), AccessFileError> {
    const EXPECTED: &str = "an amount, such as 50.00 or \"50 EUR\", or one for each unit: [50.00, \"500 PTS\"]";
    let list = value.get_ref().as_array().filter(|list| !list.is_empty());
    for value in list.map_or(std::slice::from_ref(value), |list| &list[..]) {
        let expected = || file.wrong_type("most", value, EXPECTED);
        let written = number(value.get_ref()).ok_or_else(expected)?;
        if let Some(warning) = Unit::setting_warning(&written) {
            tracing::warn!("{}: most: {warning}", file.place(value.span().start));
        }
        match written.parse::<Amount>() {
            Ok(parts) => grants.most = Some(grants.most.map_or(parts, |other| other.min(parts))),
            Err(AmountError::NotANumber(_)) if Unit::may_read(&written) => {
                grants.written_most.push(written.as_str().into())
            }
            Err(AmountError::NotANumber(_)) => return Err(expected().into()),
            Err(error) => {
                let place = file.place(value.span().start);
                let what = format!("most: {error}");
                return Err(AccessFileError::Value { place, what });
            }
        }
    }
    Ok(())
}

/// Checks that the key `first`, which restricts rights, stands above the keys in `then`, which grant them. So a file
/// that was cut off grants no more than the whole file.
fn check_key_order(
    file: &TomlText<'_>,
    table: &DeTable<'_>,
    first: &str,
    then: &[&str],
) -> Result<(), AccessFileError> {
    let place = |name: &str| table.keys().find(|key| key.get_ref().as_ref() == name).map(|key| key.span().start);
    let Some(at) = place(first) else { return Ok(()) };
    match then.iter().find(|name| place(name).is_some_and(|other| other < at)) {
        Some(name) => {
            let what = format!(
                "{first} must come before {name}, so that a truncated file never grants more than the whole one"
            );
            Err(AccessFileError::Value { place: file.place(at), what })
        }
        None => Ok(()),
    }
}

fn unknown_right_text(text: &str) -> String {
    match nearest(text, POWERS) {
        Some(near) => format!("unknown permission {text:?}; did you mean {near}?"),
        None => format!("unknown permission {text:?}; the known ones are {}", POWERS.join(", ")),
    }
}

/// Parses a list of texts, each with `read`.
fn list<T, L: FromIterator<T>>(
    file: &TomlText<'_>,
    key: &'static str,
    value: &Spanned<DeValue<'_>>,
    expected: &'static str,
    read: impl Fn(&str) -> Result<T, String>,
) -> Result<L, AccessFileError> {
    let entries = value.get_ref().as_array().ok_or_else(|| file.wrong_type(key, value, expected))?;
    let entry = |entry: &Spanned<DeValue<'_>>| {
        let text =
            entry.get_ref().as_str().ok_or_else(|| file.wrong_type(format!("each of {key}"), entry, "a string"))?;
        read(text).map_err(|why| AccessFileError::Value { place: file.place(entry.span().start), what: why })
    };
    entries.iter().map(entry).collect()
}

fn check_permissions(path: &Path) -> Result<(), AccessFileError> {
    // If the file cannot be opened, the next step reports it.
    let Ok(found) = File::open(path).and_then(|file| file.metadata()) else { return Ok(()) };
    match mode_of(&found) {
        Some(mode) if found.is_file() && mode & 0o022 != 0 => {
            Err(AccessFileError::Writable { file: path.display().to_string(), mode: mode & 0o777 })
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
