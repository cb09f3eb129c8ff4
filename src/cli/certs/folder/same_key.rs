//! Renews certificates for the keys that their parties have. The access file takes them to the nodes (D5).

use std::collections::BTreeMap;

use serde_json::json;

use super::{Folder, Made, name};
use crate::cli::certs::authority::blocks;
use crate::cli::remark;
use crate::input::access_file::{self, SAME_KEY, SETTINGS};
use crate::input::storage::read;
use crate::input::toml_edit::{NewValue, list_in, text_in};
use crate::input::toml_file::TomlText;
use crate::types::shell::paxbank;
use crate::wire::access::identity::Fingerprint;
use crate::wire::access::{Identity, Party};

/// Number of a node's earlier keys for which the access file keeps a certificate.
const EARLIER_KEYS_MAX: usize = 2;

impl Folder {
    /// Returns those of these parties whose present keys are withdrawn.
    pub(in crate::cli::certs) fn withdrawn_among<'a>(
        &self,
        parties: impl Iterator<Item = &'a Party>,
    ) -> Result<Vec<Party>, String> {
        let withdrawn = match access_file::read_even_if_empty(&self.access()) {
            Ok(file) => file.rights.withdrawn,
            Err(error) => return Err(error.to_string()),
        };
        let is_withdrawn = |party: &Party| self.fingerprint(*party).is_ok_and(|own| withdrawn.contains(&own));
        Ok(parties.copied().filter(is_withdrawn).collect())
    }

    /// Fails if the present key of one of these parties is withdrawn.
    pub(super) fn check_not_withdrawn<'a>(&self, parties: impl Iterator<Item = &'a Party>) -> Result<(), String> {
        let Some(name) = self.withdrawn_among(parties)?.pop().map(name) else { return Ok(()) };
        let renew = paxbank("certs renew").arg(self.path.display()).arg(&name);
        Err(format!("the key of {name} is revoked. To issue a new one, run {renew}"))
    }

    fn fingerprint(&self, party: Party) -> Result<Fingerprint, String> {
        let identity = Identity::read(&self.file(&name(party))).map_err(|error| error.to_string())?;
        identity.fingerprint().ok_or_else(|| format!("the file of {party} has no key"))
    }

    /// Signs the present keys of these parties again, for these hosts.
    pub(in crate::cli::certs) fn renew_with_same_keys(
        &mut self,
        parties: &BTreeMap<Party, Vec<String>>,
    ) -> Result<Vec<Made>, String> {
        self.check_not_withdrawn(parties.keys())?;
        let access = self.access();
        let file = TomlText::read(&access).map_err(|error| error.to_string())?;
        let table = file.parse().map_err(|error| error.to_string())?;

        let mut same_keys = Vec::new();
        let mut certificates = Vec::new();
        let mut renewed = Vec::new();
        for (party, hosts) in parties {
            let name = name(*party);
            let key = blocks(&read(&self.file(&name))?.unwrap_or_default(), "PRIVATE KEY").pop();
            let key = key.ok_or_else(|| format!("the key of {name} was not created by paxbank certs"))?;
            let signed = self.signer.sign(*party, self.is_limited(*party), hosts, Some(&key))?;

            let mut keys = list_in(&table, &[SAME_KEY], &name).unwrap_or_default();
            let has_new_key = add_successor(&mut keys, self.fingerprint(*party)?, Fingerprint::of(&signed.der));
            if has_new_key && matches!(party, Party::Node(_)) {
                remark(format_args!(
                    "{name} has a new key since its last renewal. If its machine still has the old key, copy {} there, \
                     or this renewal will not reach it",
                    self.file(&name).display()
                ));
            }
            same_keys.push(NewValue::new(&[SAME_KEY], &name, json!(keys)));

            if matches!(party, Party::Node(_)) {
                // A machine with an earlier key keeps the last certificate of that key.
                let earlier =
                    blocks(text_in(&table, &[SETTINGS, &name], "certificate").unwrap_or_default(), "CERTIFICATE");
                let of_earlier_keys = earlier.into_iter().skip(usize::from(!has_new_key)).take(EARLIER_KEYS_MAX);
                let pem = format!("'''\n{}{}'''", signed.certificate, of_earlier_keys.collect::<String>());
                certificates.push(NewValue::new(&[SETTINGS, &name], "certificate", pem));
            }

            renewed.push((*party, signed));
        }

        // The access file comes first, so that no certificate exists that a withdrawal of its key would miss.
        same_keys.extend(certificates);
        access_file::set_values(&access, &same_keys)?;
        let save = |(party, signed)| self.save_identity(party, self.is_limited(party), &parties[&party], signed);
        renewed.into_iter().map(save).collect()
    }
}

/// Adds a certificate to the entry of `[same-key]` that has its predecessor, or to a new one. Returns true if
/// the party had entries, and all are for earlier keys.
fn add_successor(keys: &mut Vec<String>, predecessor: Fingerprint, successor: Fingerprint) -> bool {
    let [predecessor, successor] = [predecessor, successor].map(|one| one.to_string().replace("sha256:", ""));
    if let Some(key) = keys.iter_mut().find(|key| key.contains(&predecessor)) {
        *key = format!("{key} {successor}");
        return false;
    }
    keys.push(format!("{predecessor} {successor}"));
    keys.len() > 1
}
