//! Reads the sections `[settings.NAME]` and `[same-key]`, which `paxbank invite` and `paxbank certs renew` write (D5).

use std::collections::{BTreeMap, BTreeSet};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use toml::de::DeTable;

use super::sites::sections;
use super::{AccessFileError, list};
use crate::input::address::peer;
use crate::input::toml_file::TomlText;
use crate::ledger::Float;
use crate::types::NodeId;
use crate::wire::access::identity::Fingerprint;
use crate::wire::access::settings::NodeSettings;

pub(crate) const SETTINGS: &str = "settings";
pub(crate) const SAME_KEY: &str = "same-key";

pub(super) fn read(
    file: &TomlText<'_>,
    table: &DeTable<'_>,
) -> Result<BTreeMap<NodeId, NodeSettings>, AccessFileError> {
    let all = sections(file, table, SETTINGS)?.into_iter();
    all.map(|(node, section)| Ok((node, node_settings(file, node, section)?))).collect()
}

fn node_settings(file: &TomlText<'_>, node: NodeId, section: &DeTable<'_>) -> Result<NodeSettings, AccessFileError> {
    file.check_keys(section, &["advance", "peer", "certificate"])?;
    let mut settings = NodeSettings::default();
    if let Some(value) = section.get("advance") {
        let own_float = |text: &str| match text.parse::<Float>().map_err(|error| error.to_string())? {
            float if float.account().home() == node => Ok(float),
            _ => Err(format!("a float must be an account of this node, such as float@{node}")),
        };
        settings.floats = list(file, "advance", value, "a list, such as [\"float@north=20.00\"]", own_float)?;
    }
    if let Some(value) = section.get("peer") {
        settings.peers = list(file, "peer", value, "a list, such as [\"A=bank.example:7001\"]", peer)?;
    }
    if let Some(value) = section.get("certificate") {
        let pem = value.get_ref().as_str().unwrap_or_default();
        let read = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>().ok();
        let expected = || file.wrong_type("certificate", value, "a certificate as paxbank certs renew writes it");
        settings.certificates = read.filter(|all| !all.is_empty()).ok_or_else(expected)?;
    }
    Ok(settings)
}

/// Adds to the withdrawn certificates all others that have the key of one of them.
pub(super) fn withdraw_whole_keys(
    file: &TomlText<'_>,
    table: &DeTable<'_>,
    withdrawn: &mut BTreeSet<Fingerprint>,
) -> Result<(), AccessFileError> {
    const EXPECTED: &str = "as paxbank certs renew writes it";
    let Some(section) = table.get(SAME_KEY) else { return Ok(()) };
    let parties = section.get_ref().as_table().ok_or_else(|| file.wrong_type(SAME_KEY, section, EXPECTED))?;
    for keys in parties.values() {
        let keys: Vec<_> = list(file, SAME_KEY, keys, EXPECTED, certificates_of_key)?;
        for certificates in keys {
            if !certificates.is_disjoint(withdrawn) {
                withdrawn.extend(certificates);
            }
        }
    }
    Ok(())
}

/// Reads an entry of `[same-key]`. Its fingerprints lack `sha256:`, so that no node takes them for withdrawn ones when it
/// searches a file with a mistake.
fn certificates_of_key(entry: &str) -> Result<BTreeSet<Fingerprint>, String> {
    entry.split_whitespace().map(|digits| format!("sha256:{digits}").parse()).collect()
}
