//! Reads keys and certificates from PEM files. Error messages never contain a key.

use std::fs::File;

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::{Error as PemError, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::types::text_file::{TextError, TextReader};

/// The longest accepted line of a PEM file. Some programs write a whole certificate on one line.
const LINE_BYTES_MAX: usize = 1 << 20;

/// Advice for a key that cannot be used.
pub(super) const KINDS_OF_KEYS: &str = "use P-256, P-384, Ed25519, or RSA with 2048 to 4096 bits";

/// Reads a PEM file. Any text in any encoding may stand between its blocks.
pub(crate) fn pem_text(file: File) -> Result<Vec<u8>, TextError> {
    let mut lines = TextReader::new(file, LINE_BYTES_MAX);
    let mut text = Vec::new();
    while let Some(line) = lines.next_line()? {
        text.extend(line.bytes());
        text.push(b'\n');
    }
    Ok(text)
}

/// Returns true if a PEM text has a private key, readable or not.
pub(crate) fn has_key(text: &[u8]) -> bool {
    contains(text, b"PRIVATE KEY-----")
}

/// Returns true if a PEM text has an encrypted key, in PKCS #8 or in the older form of OpenSSL.
fn has_encrypted_key(text: &[u8]) -> bool {
    contains(text, b"ENCRYPTED PRIVATE KEY-----") || contains(text, b"Proc-Type: 4,ENCRYPTED")
}

/// Returns the first private key of a PEM text.
///
/// # Errors
/// The cause and advice, in words that follow "the key".
pub(crate) fn private_key(text: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    let key = PrivateKeyDer::from_pem_slice(text).map_err(|error| match error {
        _ if has_encrypted_key(text) => {
            "is encrypted, and a node cannot prompt for a passphrase. Remove the passphrase with openssl pkey -in FILE"
        }
        PemError::MissingSectionEnd { .. } => "is truncated. Copy it again",
        _ => "is no PEM",
    })?;
    match any_supported_type(&key) {
        Ok(_) => Ok(key),
        Err(_) if is_on_p521(key.secret_der()) => {
            Err(format!("is on the curve P-521, which is not supported; {KINDS_OF_KEYS}"))
        }
        Err(_) => Err(format!("is damaged, or of a kind that is not supported; {KINDS_OF_KEYS}")),
    }
}

/// Returns the certificates of a PEM text, at least one.
pub(super) fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    match CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>() {
        Ok(found) if found.is_empty() => Err("it contains no certificate (-----BEGIN CERTIFICATE-----)".to_owned()),
        Ok(found) => Ok(found),
        Err(PemError::MissingSectionEnd { .. }) => Err("it is truncated. Copy it again".to_owned()),
        Err(error) => Err(format!("it is not valid PEM ({error})")),
    }
}

/// Returns true if an encoded key or certificate has the object identifier of the curve P-521, 1.3.132.0.35.
pub(super) fn is_on_p521(der: &[u8]) -> bool {
    contains(der, &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x23])
}

fn contains(bytes: &[u8], needle: &[u8]) -> bool {
    memchr::memmem::find(bytes, needle).is_some()
}
