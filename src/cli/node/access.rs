//! The files with the node's identity and the rights of clients. They are read at the start, and again after each
//! change.
//!
//! An error in one of them changes nothing: the previous content stays in force. A shop may get its access file from
//! the voters, and then reads the copy that it keeps.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use tokio::sync::watch;
use tracing::{info, warn};

use super::flags::NodeFlags;
use super::kept::KeptSettings;
use crate::cli::CommandFailure;
use crate::cli::certs::AUTHORITY;
use crate::input::access_file::{self, AccessFile, AccessFileError};
use crate::input::toml_file::TomlText;
use crate::types::NodeId;
use crate::wire::access::identity::{Fingerprint, day};
use crate::wire::access::served::SecuredPeers;
use crate::wire::access::{Access, Credentials, Identity, Rights};
use crate::wire::access_status::NodeWarning;

/// Pause between two checks of the files. A change counts after two equal checks, because the file may still be
/// written.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Number of checks without a TLS connection to a peer after which this node counts as shut out. A restart of the peers
/// takes less time.
const SHUT_OUT_CHECKS: u32 = 10;

/// Number of checks between two warnings about the same problem: a day.
const CHECKS_PER_WARNING: u32 = 24 * 3_600;

const WAITS_FOR_VOTERS: &str =
    "the access file arrives once this node is added, and can reach a majority of voters that have the same file";

/// Paths of the files.
struct CredentialFiles {
    node: NodeId,
    identity: PathBuf,
    access: PathBuf,
    /// Set if `access` is the copy of the file of the voters.
    kept: Option<KeptSettings>,
}

impl NodeFlags {
    /// Reads the credentials, and updates them while the node runs. Returns `None` if none are configured.
    pub(super) fn load_access(&self) -> Result<Option<Access>, CommandFailure> {
        let Some(files) = self.files()? else { return Ok(None) };

        // The state is taken before the files are read, so that the watcher notices a change in between.
        let seen = files.read_state();
        let (rights, text) = files.rights();
        match &rights {
            Err(_) if files.waits_for_voters() => info!("{WAITS_FOR_VOTERS}"),
            Err(why) => warn!("{why}; until that is fixed, this node votes, and serves no clients"),
            Ok(_) => {}
        }

        let withdrawn = files.withdrawn(&rights, &BTreeSet::new());
        let identity = files.identity(rights.as_ref().ok()).map_err(CommandFailure::usage)?;
        let credentials = Credentials::new(files.node, identity, rights.map_err(|why| files.place_of(&why)));
        let credentials = credentials.map_err(CommandFailure::usage)?.without(withdrawn);
        let credentials = credentials.with_access_text(text);
        let credentials = files.add_warnings(credentials, Vec::new());

        if let (Ok(_), Some(trouble)) = (credentials.rights(), credentials.trouble()) {
            warn!("{trouble}");
        }
        let file = files.identity.display();
        let ends = credentials.identity().ends_s().map(day);
        info!(node = %files.node, %file, ends, "peers and clients are authenticated by certificates, over TLS");

        let (sender, receiver) = watch::channel(Arc::new(credentials));
        let access = Access::new(receiver);
        let secured_peers = access.secured_peers().clone();
        // Use a separate thread, because the disk of the files may not respond.
        let watcher = std::thread::Builder::new().name("credentials".to_owned());
        let watcher = watcher.spawn(move || files.watch_files(seen, &sender, &secured_peers));
        watcher.map_err(|error| CommandFailure::usage(format!("cannot start a thread: {error}")))?;
        Ok(Some(access))
    }

    /// Checks the files before a node is started.
    pub(in crate::cli) fn check_access(&self) -> Result<(), CommandFailure> {
        let Some(files) = self.files()? else { return Ok(()) };
        let rights = match files.rights().0 {
            Err(why) if !files.waits_for_voters() => return Err(CommandFailure::usage(why.to_string())),
            rights => rights.map_err(|why| why.place()),
        };
        let identity = files.identity(None).map_err(CommandFailure::usage)?;
        Credentials::new(files.node, identity, rights).map(drop).map_err(CommandFailure::usage)
    }

    fn files(&self) -> Result<Option<CredentialFiles>, CommandFailure> {
        match (self.identity.clone(), self.access.clone()) {
            (Some(identity), Some(access)) => {
                let kept = self.kept_settings()?.filter(|kept| kept.access.is_some());
                let access = kept.as_ref().and_then(|kept| kept.access.clone()).unwrap_or(access);
                Ok(Some(CredentialFiles { node: self.id, identity, access, kept }))
            }
            (None, None) => Ok(None),
            _ => Err(CommandFailure::usage("--identity and --access must be used together.")),
        }
    }
}

impl CredentialFiles {
    fn waits_for_voters(&self) -> bool {
        self.kept.is_some() && !self.access.exists()
    }

    /// Returns what clients are told about a mistake.
    fn place_of(&self, mistake: &AccessFileError) -> String {
        if self.waits_for_voters() { WAITS_FOR_VOTERS.to_owned() } else { mistake.place() }
    }

    fn withdrawn_by_voters(&self) -> BTreeSet<Fingerprint> {
        self.kept.as_ref().map_or_default(KeptSettings::withdrawn)
    }

    /// Returns the rights, and the text of a valid file.
    fn rights(&self) -> (Result<Rights, AccessFileError>, Option<Arc<str>>) {
        let read = match self.kept.as_ref().and_then(KeptSettings::whole_access) {
            Some(text) => access_file::whole(&TomlText::new(&self.access, &text)),
            None => access_file::read_whole(&self.access),
        };
        let AccessFile { rights, text } = match read {
            Ok(read) => read,
            Err(why) => return (Err(why), None),
        };
        for token in rights.shared_tokens() {
            let owners: Vec<_> = rights.owners(token).map(|name| name.to_string()).collect();
            warn!("the token {token} is rejected, because several clients have it: {}", owners.join(", "));
        }
        (Ok(rights), Some(text))
    }

    /// Returns withdrawn certificates that are not in `rights`.
    ///
    /// Certificates that were withdrawn `before` stay withdrawn until the file is valid again. A file without clients
    /// may be incomplete.
    fn withdrawn(
        &self,
        rights: &Result<Rights, AccessFileError>,
        before: &BTreeSet<Fingerprint>,
    ) -> BTreeSet<Fingerprint> {
        let own = match rights {
            Ok(rights) if !rights.clients.is_empty() => BTreeSet::new(),
            Ok(_) => before.clone(),
            Err(_) => before | &access_file::withdrawn(&self.access),
        };
        &own | &self.withdrawn_by_voters()
    }

    /// Returns the identity of the file, with the certificate in the access file if that renews it (D5).
    fn identity(&self, rights: Option<&Rights>) -> Result<Identity, String> {
        let identity = Identity::read(&self.identity).map_err(|error| error.to_string())?;
        let mut renewed = self.certificates(rights).iter();
        Ok(renewed.find_map(|certificate| identity.with_certificate(certificate)).unwrap_or(identity))
    }

    fn certificates<'a>(&self, rights: Option<&'a Rights>) -> &'a [CertificateDer<'static>] {
        rights.and_then(|rights| rights.settings.get(&self.node)).map_or(&[], |settings| &settings.certificates)
    }

    /// Adds the `troubles` of invalid files to the credentials, and the warnings about files that are valid.
    fn add_warnings(&self, credentials: Credentials, mut troubles: Vec<(NodeWarning, String)>) -> Credentials {
        let newest = self.certificates(credentials.rights().ok()).first();
        if newest.is_some_and(|newest| credentials.identity().ends_before(newest)) {
            let missed = "its renewed certificate is for a different key. Copy its new file to this machine; for a \
                          shop, paxbank invite writes that file";
            troubles.push((NodeWarning::Identity, missed.to_owned()));
        }

        // The place of the CA key is the operator's choice, so it has no kind, and raises no alert.
        let (kinds, mut texts): (BTreeSet<_>, Vec<_>) = troubles.into_iter().unzip();
        texts.extend(self.authority_warning());
        credentials.troubled(joined(&texts)).with_warnings(kinds)
    }

    /// Returns a warning if the authority's key is on this machine. A person who takes the machine over could create
    /// identities with it.
    fn authority_warning(&self) -> Option<String> {
        let key = self.identity.with_file_name(AUTHORITY);
        let advice = "is the CA key, and can issue any certificate. Keep it on a machine that is not a node, and \
                      delete it here";
        key.exists().then(|| format!("{} {advice}", key.display()))
    }

    fn read_state(&self) -> FilesState {
        let read = |path: &Path| Some((std::fs::read(path).ok()?, std::fs::metadata(path).ok()?.permissions()));
        FilesState {
            files: [read(&self.identity), read(&self.access), self.kept.as_ref().and_then(|kept| read(&kept.voters))],
            has_authority: self.authority_warning().is_some(),
        }
    }

    /// Updates the credentials after each change, until the node ends.
    fn watch_files(
        &self,
        mut loaded: FilesState,
        sender: &watch::Sender<Arc<Credentials>>,
        secured_peers: &SecuredPeers,
    ) {
        let mut before = loaded.clone();
        let mut checks = 0;
        let mut checks_alone = 0;
        let mut is_foreign = false;

        while !sender.is_closed() {
            std::thread::park_timeout(CHECK_INTERVAL);
            let now = self.read_state();
            checks_alone = if secured_peers.is_zero() { checks_alone + 1 } else { 0 };
            let is_shut_out = checks_alone >= SHUT_OUT_CHECKS;

            // A file that has changed since the last check may be half written, so it is only read once it is stable.
            let needs_reload = now != loaded || (is_foreign && is_shut_out);
            let is_stable = now == before;
            if needs_reload && is_stable {
                let read = self.reload(&sender.borrow().clone(), is_shut_out);
                // The files may have changed while they were read.
                if self.read_state() == now {
                    if read.is_all_good {
                        info!("new credentials are in force");
                    }
                    if let Some(trouble) = read.credentials.trouble() {
                        warn!("{trouble}");
                    }
                    is_foreign = read.is_foreign;
                    sender.send_replace(Arc::new(read.credentials));
                    loaded.clone_from(&now);
                }
            }

            before = now;
            checks += 1;
            if checks == CHECKS_PER_WARNING {
                checks = 0;
                if let Some(trouble) = sender.borrow().trouble() {
                    warn!("{trouble}");
                }
            }
        }
    }

    /// Reads both files. The previous content of an invalid file stays in force.
    ///
    /// The identity must follow the previous one, or it is probably of another bank. But a node that is shut out
    /// accepts any identity with its name, because the bank may have changed its authority while the node was away.
    fn reload(&self, before: &Credentials, is_shut_out: bool) -> CredentialsRead {
        let mut troubles = Vec::new();
        let (read, text) = self.rights();

        let withdrawn = self.withdrawn(&read, before.withdrawn());
        let rights = read.or_else(|why| {
            // Clients only get the position of the error, and not the text of the file.
            warn!("{why}");
            let rights = before.rights().cloned().map_err(|_| self.place_of(&why))?;
            let trouble = format!("{}; the previous permissions stay in force", why.place());
            troubles.push((NodeWarning::AccessFile, trouble));
            Ok::<_, String>(rights)
        });

        let own = |identity: Identity| Credentials::new(self.node, identity, rights.clone());
        let mut is_foreign = false;
        let credentials = self.identity(rights.as_ref().ok()).and_then(|identity| {
            is_foreign = !is_shut_out && !identity.follows(before.identity());
            match is_foreign {
                false if identity.is_limited() != before.identity().is_limited() => {
                    let file = self.identity.display();
                    Err(format!("{file} changes whether this site is limited, which needs a restart"))
                }
                false => own(identity),
                true => Err(format!(
                    "{} shares no authority with the identity that the other nodes know, so it may belong to another \
                     bank",
                    self.identity.display()
                )),
            }
        });
        let credentials = credentials.or_else(|why| {
            troubles.push((NodeWarning::Identity, format!("{why}; the previous identity stays in force")));
            own(before.identity().clone())
        });

        // The previous credentials were valid, so they are valid again.
        let credentials = credentials.unwrap_or_else(|_| before.clone()).without(withdrawn);
        let credentials = credentials.with_access_text(text.or(before.access_text()));
        let is_all_good = troubles.is_empty() && rights.is_ok();
        let credentials = self.add_warnings(credentials, troubles);
        CredentialsRead { credentials, is_all_good, is_foreign }
    }
}

fn joined(troubles: &[String]) -> Option<String> {
    (!troubles.is_empty()).then(|| troubles.join("; "))
}

/// The credentials after the files were read again.
struct CredentialsRead {
    credentials: Credentials,
    /// True if both files are valid.
    is_all_good: bool,
    /// True if the identity file was not accepted, because it may be of another bank.
    is_foreign: bool,
}

/// Content of the files at one moment.
#[derive(Clone, PartialEq, Eq)]
struct FilesState {
    /// Content and permissions of each file.
    files: [Option<(Vec<u8>, std::fs::Permissions)>; 3],
    has_authority: bool,
}
