//! The settings of the voters, which a shop keeps beside its store, so that it can start while it is offline (D4).
//!
//! They are the addresses of the voters, the certificates that these have withdrawn, and with `--access voters` their
//! access file. The voters send them over their links, and a thread writes each change. If the store is a Redis, that
//! has a copy, because the node may start on another machine next time. The Redis may have been down during a change, so
//! the files and their copy have a revision, and the newer one counts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tracing::warn;

use super::cannot_start;
use super::flags::NodeFlags;
use crate::actors::network::settings::{ToldSettings, VoterAddresses};
use crate::actors::shared::lasting::LastingWarning;
use crate::cli::CommandFailure;
use crate::cli::certs::{read_file, write_file};
use crate::input::access_file;
use crate::input::toml_file::TomlText;
use crate::store::durable::create_private_parent;
use crate::store::{RedisStore, STORE_WAIT, StoreAddress, patiently};
use crate::types::NodeId;
use crate::wire::access::identity::Fingerprint;
use crate::wire::wall_clock_ms;

/// The value of `--access` with which a node takes the access file of the voters.
pub(in crate::cli) const FROM_VOTERS: &str = "voters";

/// The name of the file about the voters in a Redis.
const VOTERS: &str = "voters";

/// Pause after a file could not be written.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The files with the settings of the voters.
#[derive(Clone)]
pub(super) struct KeptSettings {
    node: NodeId,
    pub(super) voters: PathBuf,
    /// The copy of the access file, if the node takes that from the voters.
    pub(super) access: Option<PathBuf>,
}

/// The content of the file about the voters.
#[derive(Clone, Default, Serialize, Deserialize)]
struct KeptVoters {
    addresses: VoterAddresses,
    #[serde(default)]
    aliases: VoterAddresses,
    /// The certificates that any voter has withdrawn.
    withdrawn: BTreeSet<String>,
    /// The whole access file, if a release up to 0.16.0 has left only a part of it in the copy beside this file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    whole_access: Option<String>,
    /// Rises with each change of the access file or the withdrawn certificates. It is at least the time of that change,
    /// so that it also orders the changes at two machines.
    #[serde(default)]
    revision: u64,
}

impl NodeFlags {
    /// Returns the files with the settings of the voters, if this node depends on them.
    pub(super) fn kept_settings(&self) -> Result<Option<KeptSettings>, CommandFailure> {
        // A file of that name is an ordinary access file.
        let takes_access = self.access.as_deref().is_some_and(|file| file == Path::new(FROM_VOTERS) && !file.is_file());
        let directory = self.store()?.directory().cloned().unwrap_or_default();
        let file = |name| directory.join(format!("{}.{name}", self.id));
        let kept = KeptSettings {
            node: self.id,
            voters: file("voters.json"),
            access: takes_access.then(|| file("access.toml")),
        };
        Ok((takes_access || self.dial_out).then_some(kept))
    }
}

impl KeptSettings {
    /// Reads the file about the voters. A missing or damaged file counts as empty, because they send its content again.
    fn read(&self) -> KeptVoters {
        read_file(&self.voters).ok().flatten().and_then(|saved| serde_json::from_str(&saved).ok()).unwrap_or_default()
    }

    pub(super) fn addresses(&self) -> VoterAddresses {
        self.read().addresses
    }

    pub(super) fn aliases(&self) -> VoterAddresses {
        self.read().aliases
    }

    pub(super) fn whole_access(&self) -> Option<String> {
        self.read().whole_access
    }

    pub(super) fn withdrawn(&self) -> BTreeSet<Fingerprint> {
        self.read().withdrawn.iter().filter_map(|fingerprint| fingerprint.parse().ok()).collect()
    }

    pub(super) fn set_addresses(&self, addresses: VoterAddresses) -> Result<(), String> {
        self.write(&KeptVoters { addresses, ..self.read() })
    }

    /// Returns the files, and their names in a Redis.
    fn files(&self) -> impl Iterator<Item = (&'static str, &PathBuf)> {
        [(VOTERS, &self.voters)].into_iter().chain(self.access.as_ref().map(|file| ("access", file)))
    }

    /// Gives the files the content of their copy, if the store has one that is not older.
    pub(super) async fn read_copy(&self, store: &StoreAddress) -> Result<(), CommandFailure> {
        let StoreAddress::Redis(address) = store else { return Ok(()) };
        let copy = patiently(STORE_WAIT, || RedisStore::read_settings(address, self.node)).await;
        let copy = copy.map_err(|error| cannot_start(&error))?;
        if revision_of(&copy) < self.read().revision {
            return Ok(());
        }
        let mut copied = self.files().filter_map(|(name, file)| Some((file, copy.get(name)?)));
        copied.try_for_each(|(file, text)| update(file, text)).map_err(CommandFailure::usage)
    }

    /// Writes the copy of the files, unless another machine has written a newer one.
    fn write_copy(&self, store: &StoreAddress) -> Result<(), String> {
        let StoreAddress::Redis(address) = store else { return Ok(()) };
        let copy = RedisStore::read_settings(address, self.node).map_err(|error| error.to_string())?;
        if revision_of(&copy) > self.read().revision || !self.voters.exists() {
            return Ok(());
        }
        let mut texts = Vec::new();
        for (name, file) in self.files() {
            texts.extend(read_file(file)?.map(|saved| (name, saved)));
        }
        RedisStore::write_settings(address, self.node, &texts).map_err(|error| error.to_string())
    }

    /// Starts a thread that writes the settings which the voters send, until the returned sender is dropped.
    pub(super) fn start_keeper(self, store: StoreAddress) -> Result<mpsc::Sender<ToldSettings>, CommandFailure> {
        let (sender, news) = mpsc::channel();
        let keep_all = move || {
            // The first pass has no settings yet. It updates a copy that an earlier process could not write.
            let mut newest = None;
            let mut warning = LastingWarning::default();
            loop {
                let kept = newest.as_ref().map_or(Ok(()), |told| self.keep(told));
                let written = kept.and_then(|()| self.write_copy(&store));
                match &written {
                    Ok(()) => warning.clear("the new settings of the voters are kept now"),
                    Err(why) => {
                        warning.raise(format_args!("{why}; the new settings of the voters are not kept; retrying"))
                    }
                }
                match news.recv_timeout(if written.is_err() { RETRY_DELAY } else { Duration::MAX }) {
                    Ok(told) => newest = Some(news.try_iter().last().unwrap_or(told)),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
        };
        let keeper = std::thread::Builder::new().name("settings".to_owned()).spawn(keep_all);
        keeper.map(|_| sender).map_err(|error| CommandFailure::usage(format!("cannot start a thread: {error}")))
    }

    fn keep(&self, told: &ToldSettings) -> Result<(), String> {
        let before = self.read();
        let mut kept = KeptVoters { addresses: told.addresses(), aliases: told.aliases.clone(), ..before.clone() };
        let mut has_new_access = false;
        if let (Some(file), Some(text)) = (&self.access, told.agreed_access()) {
            match access_file::whole(&TomlText::new(file, text)) {
                Ok(_) => {
                    has_new_access = !has_text(file, text);
                    update(file, text)?;
                    // The older text would otherwise stay in force.
                    kept.whole_access = None;
                    // Only a majority takes a withdrawal back.
                    kept.withdrawn.clear();
                }
                Err(why) => warn!("the access file from the voters is rejected: {why}"),
            }
        }
        kept.withdrawn.extend(told.by_voter.values().flat_map(|settings| settings.withdrawn.iter().cloned()));
        if has_new_access || kept.whole_access != before.whole_access || kept.withdrawn != before.withdrawn {
            kept.revision = wall_clock_ms().max(before.revision.saturating_add(1));
        }
        self.write(&kept)
    }

    fn write(&self, kept: &KeptVoters) -> Result<(), String> {
        update(&self.voters, &serde_json::to_string_pretty(kept).map_err(|error| error.to_string())?)
    }
}

/// Returns the revision of the copy in a Redis, or 0 if it has none.
fn revision_of(copy: &BTreeMap<String, String>) -> u64 {
    copy.get(VOTERS).and_then(|text| serde_json::from_str::<KeptVoters>(text).ok()).map_or(0, |kept| kept.revision)
}

fn has_text(file: &Path, text: &str) -> bool {
    std::fs::read_to_string(file).is_ok_and(|found| found == text)
}

/// Replaces a file, unless it has this text.
fn update(file: &Path, text: &str) -> Result<(), String> {
    if has_text(file, text) {
        return Ok(());
    }
    create_private_parent(file).map_err(|error| format!("{} cannot be written: {error}", file.display()))?;
    write_file(file, text, 0o600)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::actors::network::frames::VoterSettings;

    #[test]
    fn d4_a_new_access_file_replaces_the_whole_one_that_an_earlier_release_has_kept() {
        let directory = tempfile::tempdir().unwrap();
        let access = directory.path().join("north.access.toml");
        let voters = directory.path().join("north.voters.json");
        let kept = KeptSettings { node: "north".parse().unwrap(), voters, access: Some(access.clone()) };
        let earlier = "[client.till]\ndebit = ['*@north']\n".to_owned();
        kept.write(&KeptVoters { whole_access: Some(earlier.clone()), ..KeptVoters::default() }).unwrap();
        assert_eq!(kept.whole_access(), Some(earlier));

        let text = "[client.till]\nread = ['*@north']\n";
        let settings = Arc::new(VoterSettings { access: Some(text.into()), ..VoterSettings::default() });
        let by_voter = [("hq".parse().unwrap(), settings)].into();
        kept.keep(&ToldSettings { voters: 1, by_voter, ..ToldSettings::default() }).unwrap();

        assert_eq!(kept.whole_access(), None);
        assert!(has_text(&access, text));
    }
}
