//! The authority of a bank, which signs the certificates of nodes and clients.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::wire::access::Party;
use crate::wire::access::identity::day;
use crate::wire::wall_clock_ms;

const DAY: u64 = 24 * 3_600;

/// Validity of certificates in days. Browsers reject servers' certificates that are valid for more than 825 days.
const NODE_DAYS: u64 = 2 * 365;
const CLIENT_DAYS: u64 = 365;
const AUTHORITY_DAYS: u64 = 10 * 365;

/// The common name of each authority that `paxbank` creates.
const NAME: &str = "paxbank authority";

/// An authority: its key and its certificate.
pub(super) struct Authority {
    key: KeyPair,
    pub(super) certificate: String,
}

/// A key with its new certificate.
pub(super) struct Signed {
    pub(super) key: String,
    pub(super) certificate: String,
    pub(super) der: CertificateDer<'static>,
    /// The last day of validity.
    pub(super) ends: String,
}

/// Sets the validity. It begins a day ago, because clocks may be slow. Returns the last day as text.
fn with_validity(mut params: CertificateParams, days: u64) -> (CertificateParams, String) {
    let now = wall_clock_ms() / 1_000;
    let moment = |seconds: u64| UNIX_EPOCH + Duration::from_secs(seconds);
    params.not_before = moment(now - DAY).into();
    params.not_after = moment(now + days * DAY).into();
    (params, day(now + days * DAY))
}

fn params() -> Result<CertificateParams, String> {
    let mut params = CertificateParams::new(Vec::new()).map_err(error_text)?;
    params.distinguished_name.push(DnType::CommonName, NAME);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
    Ok(params)
}

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn error_text(error: rcgen::Error) -> String {
    format!("cannot create a certificate: {error}")
}

impl Authority {
    pub(super) fn new() -> Result<Self, String> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(error_text)?;
        let (params, _) = with_validity(params()?, AUTHORITY_DAYS);
        let certificate = params.self_signed(&key).map_err(error_text)?.pem();
        Ok(Self { key, certificate })
    }

    /// Reads an authority from the PEM texts of its key and its certificate.
    pub(super) fn read(key: &str, certificate: &str) -> Result<Self, String> {
        let key = KeyPair::from_pem(key).map_err(|_| "its key cannot be read".to_owned())?;
        Ok(Self { key, certificate: certificate.to_owned() })
    }

    pub(super) fn pem(&self) -> String {
        format!("{}{}", self.key.serialize_pem(), self.certificate)
    }

    /// Signs a certificate for a party's key in PEM, or for a new one. Nodes do not check `hosts`, but browsers and curl do.
    pub(super) fn sign(
        &self,
        party: Party,
        is_limited: bool,
        hosts: &[String],
        key: Option<&str>,
    ) -> Result<Signed, String> {
        let key = key.map_or_else(|| KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256), KeyPair::from_pem);
        let key = key.map_err(error_text)?;
        let mut params = CertificateParams::new(hosts.to_vec()).map_err(error_text)?;
        // The default depends only on the key, and browsers reject a second certificate with the same number.
        params.serial_number = Some(getrandom::u64().map_err(|error| error.to_string())?.into());
        params.distinguished_name.push(DnType::CommonName, party.uri(is_limited));
        params.subject_alt_names.push(SanType::URI(party.uri(is_limited).try_into().map_err(error_text)?));
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        let mut days = CLIENT_DAYS;
        if matches!(party, Party::Node(_)) {
            // Only nodes may act as servers. Otherwise a client could pose as a node, and collect tokens.
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
            days = NODE_DAYS;
        }
        let (params, ends) = with_validity(params, days);
        let issuer = Issuer::new(self::params()?, &self.key);
        let certificate: Certificate = params.signed_by(&key, &issuer).map_err(error_text)?;
        let der = certificate.der().clone();
        Ok(Signed { key: key.serialize_pem(), certificate: certificate.pem(), der, ends })
    }
}

/// Returns all PEM blocks with this label, including their first and last lines.
pub(in crate::cli) fn blocks(text: &str, label: &str) -> Vec<String> {
    let begin = format!("-----BEGIN {label}-----");
    let end = format!("-----END {label}-----");
    let mut found = Vec::new();
    let mut rest = text;
    while let Some((_, after)) = rest.split_once(&begin) {
        let Some((body, after)) = after.split_once(&end) else { break };
        found.push(format!("{begin}{body}{end}\n"));
        rest = after;
    }
    found
}

/// Returns those of these PEM certificates that `paxbank` has created, in a form that ignores their order and layout.
pub(super) fn own_certificates(pems: &[String]) -> BTreeSet<Vec<u8>> {
    let certificates = pems.iter().filter_map(|pem| CertificateDer::from_pem_slice(pem.as_bytes()).ok());
    let is_own = |der: &Vec<u8>| der.windows(NAME.len()).any(|bytes| bytes == NAME.as_bytes());
    certificates.map(|der| der.to_vec()).filter(is_own).collect()
}

/// Returns true if a certificate in PEM can be read.
pub(super) fn is_certificate(pem: &str) -> bool {
    CertificateDer::from_pem_slice(pem.as_bytes()).is_ok()
}
