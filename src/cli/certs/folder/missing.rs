//! Handles a folder in which a file is missing or outdated, because people keep the CA key in a safe and move identity
//! files to their machines.
//!
//! A missing file never means a first run. A command rebuilds it from the other files, or else reports it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::issued::ISSUED;
use super::{AUTHORITY, Folder, INVITATION, NEW_FOR_BROWSERS, TRUSTED, name};
use crate::cli::certs::authority::{blocks, own_certificates};
use crate::cli::remark;
use crate::input::access_file;
use crate::input::storage::{read, write};
use crate::types::NodeId;
use crate::types::shell::paxbank;
use crate::wire::access::{Identity, Party};

/// Returns a file of the folder that only an existing authority can have produced.
pub(in crate::cli) fn trace_of_authority(folder: &Path) -> Option<PathBuf> {
    let is_trace = |file: &PathBuf| match file.extension().and_then(|kind| kind.to_str()) {
        _ if [TRUSTED, ISSUED, NEW_FOR_BROWSERS].iter().any(|name| file.ends_with(name)) => true,
        Some(INVITATION) => true,
        Some("pem") => is_identity(file),
        _ => false,
    };
    folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).filter(is_trace).min()
}

fn is_identity(file: &Path) -> bool {
    // `Identity` rejects a copy that others can read, such as one from a USB stick.
    let has_own_certificate = |text: &str| !own_certificates(&blocks(text, "CERTIFICATE")).is_empty();
    read(file).ok().flatten().is_some_and(|saved| has_own_certificate(&saved))
        || Identity::read(file).is_ok_and(|identity| identity.party().is_some())
}

/// Returns the authorities in `bank.pem`, or none if that file is missing.
fn published_authorities(folder: &Path) -> Result<BTreeSet<Vec<u8>>, String> {
    let text = read(&folder.join(TRUSTED))?.unwrap_or_default();
    Ok(own_certificates(&blocks(&text, "CERTIFICATE")))
}

/// Rebuilds the missing identity file of a shop from the `identity` in its invitation, so that the shop keeps its key,
/// its role and its hosts. Ignores an identity of other authorities.
pub(in crate::cli) fn recover_identity(folder: &Path, shop: NodeId, identity: &str) -> Result<(), String> {
    let file = folder.join(format!("{shop}.pem"));
    let certificates = blocks(identity, "CERTIFICATE");
    let trusted = own_certificates(certificates.get(1..).unwrap_or_default());
    if file.exists() || trusted.is_empty() || trusted != published_authorities(folder)? {
        return Ok(());
    }

    write(&file, identity, 0o600)?;
    remark(format_args!("{} was missing, and was rebuilt from the invitation of {shop}", file.display()));
    Ok(())
}

impl Folder {
    /// Fails if the CA key belongs to another folder, or to an earlier step of a replacement. The nodes would reject
    /// its certificates, or trust a retired authority again.
    pub(super) fn check_key_is_current(&self) -> Result<(), String> {
        let published = published_authorities(&self.path)?;
        if published.is_empty() || published == own_certificates(&self.trusted) {
            return Ok(());
        }
        Err(format!(
            "The CA key {} does not match {}, so nothing was written. Copy back the key that this folder had last. If \
             you are sure that this is that key, delete {TRUSTED}, and it will be rebuilt.",
            self.path.join(AUTHORITY).display(),
            self.path.join(TRUSTED).display()
        ))
    }

    pub(super) fn recover_trusted(&self) -> Result<(), String> {
        let file = self.path.join(TRUSTED);
        if !file.exists() {
            self.save_trusted()?;
            remark(format_args!("{} was missing, and was rebuilt from {AUTHORITY}", file.display()));
        }
        Ok(())
    }

    /// Reports the nodes and clients that a renewal of all files skips. `report_unreached` reports the shops.
    pub(in crate::cli::certs) fn report_skipped(&self) -> Result<(), String> {
        let shops = self.shops();
        let is_shop = |name: &str| shops.iter().any(|shop| shop.as_str() == name);
        for name in self.names_without_file()?.iter().filter(|name| !is_shop(name)) {
            let withdraw = paxbank("certs withdraw").arg(self.path.display()).arg(name);
            remark(format_args!(
                "{name} was not renewed, because {} is missing. Copy that file back and renew {name}, or create a new \
                 one with paxbank certs new. If {name} is no longer used, run {withdraw}",
                self.file(name).display()
            ));
        }
        Ok(())
    }

    /// Reports those of these new parties that already have a key elsewhere.
    pub(super) fn report_second_keys<'a>(&self, parties: impl Iterator<Item = &'a Party>) -> Result<(), String> {
        let elsewhere = self.names_without_file()?;
        for name in parties.map(|party| name(*party)).filter(|name| elsewhere.contains(name)) {
            remark(format_args!(
                "{name} gets a new key, because its file was missing. Its earlier certificate stays valid until it \
                 expires"
            ));
        }
        Ok(())
    }

    /// Returns the names whose files have left the folder, unless they are revoked or no longer clients.
    fn names_without_file(&self) -> Result<BTreeSet<String>, String> {
        let rights = access_file::read_even_if_empty(&self.access()).ok().map(|file| file.rights);
        let mut issued = self.last_issued()?;
        issued.retain(|name, _| !self.file(name).exists());
        if let Some(rights) = rights {
            issued.retain(|name, (uri, fingerprint)| {
                let is_former_client = name.parse().is_ok_and(|client| {
                    Party::Client(client).uri(false) == *uri && !rights.clients.contains_key(&client)
                });
                !is_former_client && !rights.withdrawn.contains(fingerprint)
            });
        }
        Ok(issued.into_keys().collect())
    }
}
