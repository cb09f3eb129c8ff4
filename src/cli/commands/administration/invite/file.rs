//! The file that `paxbank invite` writes: the settings of a shop or a voter, with its identity.
//!
//! The folder of the certificates has a copy, so that a later command knows the settings when the file is in the shop.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::cli::certs::{pem_blocks, read_file, rewrite_file, write_file};
use crate::cli::config;
use crate::cli::remark;
use crate::cli::servers::invitation_file;
use crate::input::toml_edit::text_in;
use crate::input::toml_file::TomlText;
use crate::store::durable::move_aside;
use crate::types::{Hash, NodeId};

/// The first line of the file. A file without it is not overwritten.
const HEADER: &str = "# Written by paxbank invite. This file has the key of a node: only its user may read it.";

/// The invitation of a shop, as an earlier command has left it. It is empty if there is none.
pub(super) struct Invitation {
    pub(super) path: PathBuf,
    copy: PathBuf,
    earlier: String,
    settings: BTreeMap<String, Vec<String>>,
}

impl Invitation {
    /// Reads the invitation in the working directory, or else its copy.
    pub(super) fn read(folder: &Path, shop: NodeId) -> Result<Self, String> {
        let path = PathBuf::from(format!("{shop}.toml"));
        let copy = invitation_file(folder, shop);
        let source = if path.exists() { path.clone() } else { copy.clone() };
        Self::read_from(&source, path, copy)
    }

    /// Returns the copy instead, if a restore into this voter has updated only that. The copy then has the voter's store.
    pub(super) fn or_restored_copy(self, cluster: Hash) -> Result<Self, String> {
        if !self.listens_for_peers() || self.is_of(cluster) {
            return Ok(self);
        }
        let copy = Self::read_from(&self.copy, self.path.clone(), self.copy.clone())?;
        Ok(if copy.is_of(cluster) && copy.has_key_of(&self.earlier) { copy } else { self })
    }

    fn read_from(source: &Path, path: PathBuf, copy: PathBuf) -> Result<Self, String> {
        let earlier = read_file(source)?;
        if earlier.as_ref().is_some_and(|earlier| !earlier.starts_with(HEADER)) {
            return Err(format!("{} exists, but is not an invitation. Move it away", source.display()));
        }
        let earlier = earlier.unwrap_or_default();
        let settings = config::settings(source, &earlier)?;
        Ok(Self { path, copy, earlier, settings })
    }

    pub(super) fn exists(&self) -> bool {
        !self.earlier.is_empty()
    }

    /// Returns true if the invitation has this cluster id.
    pub(super) fn is_of(&self, cluster: Hash) -> bool {
        self.value("bank") == Some(&cluster.to_string())
    }

    /// Returns the value of a key that has a single one.
    pub(super) fn value(&self, key: &str) -> Option<&String> {
        self.settings.get(key)?.first()
    }

    /// Returns true if the invitation is that of a voter, or of a node that is meant to become one.
    pub(super) fn listens_for_peers(&self) -> bool {
        self.value("peer-listen").is_some() && !self.dials_out()
    }

    pub(super) fn dials_out(&self) -> bool {
        self.value("dial-out").is_some_and(|value| value == "true")
    }

    /// Returns true if one of these settings has another value in the invitation. Null stands for a missing key.
    pub(super) fn differs_from(&self, settings: &[(&str, Value)]) -> bool {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        settings.iter().any(|(key, value)| {
            let wanted: Vec<String> = match value {
                Value::Null => Vec::new(),
                Value::Array(entries) => entries.iter().map(text).collect(),
                single => vec![text(single)],
            };
            self.settings.get(*key).cloned().unwrap_or_default() != wanted
        })
    }

    /// Parses the list under a key. One text may have several values with commas between them, as a flag may.
    pub(super) fn list<T>(&self, key: &str, parse: fn(&str) -> Result<T, String>) -> Result<Vec<T>, String> {
        self.settings.get(key).into_iter().flatten().flat_map(|text| text.split(',')).map(parse).collect()
    }

    /// Returns the checked text with those settings that are not null, without the identity. Keeps all other lines.
    pub(super) fn text_with(&self, settings: &[(&str, Value)]) -> Result<String, String> {
        let replaced: Vec<_> = settings.iter().map(|(key, _)| *key).chain(["identity"]).collect();
        let earlier = TomlText::new(&self.path, &self.earlier);
        let rest = earlier.without(&replaced).map_err(|error| error.to_string())?;
        let added = rest.lines().skip(1).filter(|line| !line.trim().is_empty()).map(|line| format!("{line}\n"));
        // These values are the same in JSON and in TOML.
        let given = settings.iter().filter(|(_, value)| !value.is_null());
        let lines: String = given.map(|(key, value)| format!("{key} = {value}\n")).chain(added).collect();
        let text = format!("{HEADER}\n{lines}");
        config::node_flags(&self.path, &text).map_err(|why| format!("the node would not start: {why}"))?;
        Ok(text)
    }

    /// Returns the text of the shop's identity file, which the invitation contains.
    pub(super) fn identity(&self) -> Option<String> {
        let file = TomlText::new(&self.path, &self.earlier);
        let table = file.parse().ok()?;
        text_in(&table, &[], "identity").map(str::to_owned)
    }

    /// Returns true if the invitation has the key of this identity.
    pub(super) fn has_key_of(&self, identity: &str) -> bool {
        have_same_key(&self.earlier, identity)
    }

    /// Writes the copy, and the file itself if it is wanted or there. Returns true if the text has changed.
    pub(super) fn write(&self, settings: &str, identity: &str, is_wanted: bool) -> Result<bool, String> {
        let text = format!("{settings}identity = '''\n{identity}'''\n");
        write_file(&self.copy, &text, 0o600)?;
        if is_wanted || self.path.exists() {
            rewrite_file(&self.path, &text, 0o600)?;
        }
        Ok(text != self.earlier)
    }
}

/// Gives a file with a secret another name, if it exists, because `invite` is about to write another secret there.
pub(super) fn keep_earlier(file: &Path, what: &str) -> Result<(), String> {
    if file.exists() {
        let kept = move_aside(file).map_err(|error| format!("{} cannot be renamed: {error}", file.display()))?;
        remark(format_args!("{} contained {what}, and was kept as {}", file.display(), kept.display()));
    }
    Ok(())
}

/// Returns true if two texts with an identity have the same key.
pub(super) fn have_same_key(one: &str, other: &str) -> bool {
    pem_blocks(one, "PRIVATE KEY") == pem_blocks(other, "PRIVATE KEY")
}
