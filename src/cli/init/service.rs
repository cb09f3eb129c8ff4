//! The commands that start a head office, with all that its user and the unit `deploy/paxbank@.service` need first.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::platform::users::SystemUser;
use crate::types::NodeId;
use crate::types::shell::{paxbank, quoted, quoted_path};

/// The folder in which the unit looks for the settings.
const UNIT_FOLDER: &str = "/etc/paxbank";
const UNIT_USER: &str = "paxbank";
/// The only directory to which the unit can write.
const UNIT_STATE: &str = "/var/lib/paxbank";
/// The directories that the unit hides with `ProtectHome`.
const HOMES: [&str; 3] = ["/home", "/root", "/run/user"];
/// The directories that the unit replaces with `PrivateTmp`.
const TEMPORARY: [&str; 2] = ["/tmp", "/var/tmp"];

/// A node whose files exist. Its paths are absolute.
pub(in crate::cli) struct Service<'a> {
    pub(in crate::cli) node: NodeId,
    /// The folder with `NODE.toml` and the keys.
    pub(in crate::cli) folder: &'a Path,
    pub(in crate::cli) store: &'a Path,
    /// The owner of the store and of the node's key, with its name, unless that is the caller.
    pub(in crate::cli) user: Option<(&'a str, SystemUser)>,
}

impl Service<'_> {
    /// Returns the shell commands that start the node.
    pub(in crate::cli) fn start_commands(&self) -> Vec<String> {
        let Self { node, folder, .. } = *self;
        let run = paxbank("node").option("config", folder.join(format!("{node}.toml")).display());
        let Some((name, user)) = self.user else { return vec![run.to_string()] };

        let store = resolved(self.store);
        let mut commands = Vec::new();
        let on_the_way = [folder, self.store, &resolved(folder), &store].map(Path::to_owned);
        let on_the_way: BTreeSet<_> = on_the_way.iter().flat_map(|path| path.ancestors()).collect();
        for directory in on_the_way.into_iter().filter(|directory| !user.can_enter(directory)) {
            commands.push(format!("chmod o+x {}     # so that the node's user can enter it", quoted_path(directory)));
        }

        if folder != Path::new(UNIT_FOLDER) {
            commands.push(format!("{run}     # as the user {}", quoted(name)));
            return commands;
        }

        let settings = drop_in(name, &store);
        if !settings.is_empty() {
            let directory = format!("/etc/systemd/system/paxbank@{node}.service.d");
            let words: Vec<_> = settings.iter().map(quoted).collect();
            commands.push(format!("mkdir -p {directory}"));
            commands.push(format!(r"printf '%s\n' '[Service]' {} > {directory}/init.conf", words.join(" ")));
            commands.push("systemctl daemon-reload".to_owned());
        }
        commands.push(format!("systemctl enable --now paxbank@{node}"));
        commands
    }
}

/// Returns a path without links, because the unit's restrictions apply to their targets.
fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// Returns the settings that the unit needs in order to run as this user with this store.
fn drop_in(user: &str, store: &Path) -> Vec<String> {
    let is_in = |directories: &[&str]| directories.iter().any(|directory| store.starts_with(directory));
    let mut settings = Vec::new();
    if user != UNIT_USER {
        settings.push(format!("User={user}"));
    }
    if !is_in(&[UNIT_STATE]) {
        settings.push(format!("ReadWritePaths={}", unit_word(&store.display().to_string())));
    }
    if is_in(&HOMES) {
        settings.push("ProtectHome=read-only".to_owned());
    }
    if is_in(&TEMPORARY) {
        settings.push("PrivateTmp=no".to_owned());
    }
    settings
}

/// Returns a text as one word of a list in a unit file.
fn unit_word(text: &str) -> String {
    let text = text.replace('%', "%%");
    if !text.contains([' ', '\t', '"', '\'', '\\']) {
        return text;
    }
    format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_drop_in_lifts_each_restriction_of_the_unit_that_is_in_the_way() {
        let unit = include_str!("../../../deploy/paxbank@.service");
        let settings = ["User=paxbank", "StateDirectory=paxbank", "ProtectHome=yes", "PrivateTmp=yes"];
        assert!(settings.iter().all(|setting| unit.lines().any(|line| line == *setting)));

        for (user, store, expected) in [
            ("paxbank", "/var/lib/paxbank/hq", ""),
            ("ledger", "/var/lib/paxbank/hq", "User=ledger"),
            ("paxbank", "/var/lib/paxbank-hq", "ReadWritePaths=/var/lib/paxbank-hq"),
            ("paxbank", "/srv/100% \"safe\"", r#"ReadWritePaths="/srv/100%% \"safe\"""#),
            ("ann", "/home/ann/hq", "User=ann; ReadWritePaths=/home/ann/hq; ProtectHome=read-only"),
            ("paxbank", "/var/tmp/hq", "ReadWritePaths=/var/tmp/hq; PrivateTmp=no"),
        ] {
            assert_eq!(drop_in(user, Path::new(store)).join("; "), expected);
        }
    }
}
