//! The file that `paxbank invite` writes: the settings of a shop, with its identity.

use std::path::PathBuf;

use serde_json::Value;

use crate::cli::certs::{read_file, rewrite_file};
use crate::cli::config::check_node;
use crate::cli::files::toml_file::TomlText;
use crate::types::text_file::SavedText;

/// The first line of the file. A file without it is not overwritten.
const HEADER: &str = "# Written by paxbank invite. This file has the key of a node: only its user may read it.";

/// An invitation that is checked, and not written yet.
pub(super) struct Invitation {
    path: PathBuf,
    /// The text without the identity.
    text: String,
    earlier: SavedText,
}

impl Invitation {
    /// Returns the invitation with those settings that are not null. Keeps what people have added to an earlier one.
    pub(super) fn new(path: PathBuf, settings: &[(&str, Value)]) -> Result<Self, String> {
        let earlier = read_file(&path)?;
        if earlier.as_ref().is_some_and(|earlier| !earlier.text.starts_with(HEADER)) {
            return Err(format!("{} exists, and is no invitation; move it away", path.display()));
        }
        let earlier = earlier.unwrap_or_default();
        let replaced: Vec<_> = settings.iter().map(|(key, _)| *key).chain(["identity"]).collect();
        let rest = TomlText::new(&path, &earlier.text).without(&replaced).map_err(|error| error.to_string())?;
        let added = rest.lines().skip(1).filter(|line| !line.trim().is_empty()).map(|line| format!("{line}\n"));
        // These values are the same in JSON and in TOML.
        let given = settings.iter().filter(|(_, value)| !value.is_null());
        let lines: String = given.map(|(key, value)| format!("{key} = {value}\n")).chain(added).collect();
        let text = format!("{HEADER}\n{lines}");
        check_node(&path, &text).map_err(|why| format!("the shop would not start: {why}"))?;
        Ok(Self { path, text, earlier })
    }

    pub(super) fn write(&self, identity: &str) -> Result<(), String> {
        rewrite_file(&self.path, &self.earlier, &format!("{}identity = '''\n{identity}'''\n", self.text), 0o600)
    }
}
