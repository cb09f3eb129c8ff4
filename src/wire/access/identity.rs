//! The identity file of a *party*, which is a node or a client: a PEM file with its key, its certificate and the
//! authorities that it trusts.

use std::fmt;
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::party::{Party, is_limited};
use super::pem::{self, KINDS_OF_KEYS, certificates, is_on_p521, pem_text, private_key};
use super::tls;
use crate::platform::permissions::mode_of;
use crate::types::time::timestamp;
use crate::wire::wall_clock_ms;

/// The time before the end of a certificate from which its owner is reminded to renew it.
pub const RENEW_BEFORE: Duration = Duration::from_hours(60 * 24);

/// Like [`RENEW_BEFORE`], for an authority. A new one takes three new files for each party.
const REPLACE_AUTHORITY_BEFORE: Duration = Duration::from_hours(365 * 24);

/// SHA-256 of a certificate, as openssl and browsers show it, or of a token: `sha256:` and 64 digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint([u8; 32]);

impl Fingerprint {
    /// Returns the SHA-256 fingerprint of these bytes.
    pub fn of(bytes: &[u8]) -> Self {
        let digest = ring::digest::digest(&ring::digest::SHA256, bytes);
        Self(digest.as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("sha256:")?;
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Fingerprint {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || "a fingerprint is sha256: followed by 64 lowercase hexadecimal digits".to_owned();
        // openssl and browsers put colons between the bytes, and write capitals.
        let digits: Vec<u8> =
            text.strip_prefix("sha256:").ok_or_else(wrong)?.bytes().filter(|byte| *byte != b':').collect();
        let mut bytes = [0; 32];
        if digits.len() != 2 * bytes.len() {
            return Err(wrong());
        }
        for (byte, pair) in bytes.iter_mut().zip(digits.chunks(2)) {
            let digit = |digit: u8| char::from(digit).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
            *byte = pair.iter().try_fold(0, |byte, one| Some(byte << 4 | digit(*one)?)).ok_or_else(wrong)?;
        }
        Ok(Self(bytes))
    }
}

/// Why a file is no identity.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}: {why}", file = .file.display())]
pub struct IdentityError {
    /// Its path.
    pub file: PathBuf,
    /// The problem, with advice.
    pub why: String,
}

/// The identity of a party, as its file has it.
#[derive(Clone)]
pub struct Identity {
    path: PathBuf,
    authorities: Arc<RootCertStore>,
    own: Option<Arc<OwnCertificate>>,
    token: Option<Arc<str>>,
}

/// The certificate of a party, and its key.
pub(crate) struct OwnCertificate {
    pub(crate) party: Party,
    is_limited: bool,
    /// The certificate, followed by those of intermediate authorities.
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
    pub(crate) fingerprint: Fingerprint,
    /// The first and the last second in which the certificate is valid, since 1970.
    pub(crate) dates: [u64; 2],
    /// The last second in which its root authority is valid. Nodes do not check that, but OpenSSL does.
    authority_end_s: Option<u64>,
}

impl OwnCertificate {
    /// Checks the first certificate of a file against the `others`, which are its `authorities`.
    fn new(
        first: CertificateDer<'static>,
        key: PrivateKeyDer<'static>,
        others: Vec<CertificateDer<'static>>,
        authorities: &RootCertStore,
    ) -> Result<Self, String> {
        let party = Party::of(&first).map_err(|why| match others.iter().find_map(|other| Party::of(other).ok()) {
            Some(party) => format!("its first certificate is the authority's. Put the certificate of {party} first"),
            None => why,
        })?;
        let has_p521 = others.iter().any(|authority| is_on_p521(authority));
        // Remove root certificates, because parties that trust an authority have its certificate already.
        let (roots, others): (Vec<_>, Vec<_>) = others.into_iter().partition(is_self_signed);
        let dates = tls::dates(&first, &others, authorities).map_err(|why| match has_p521 {
            true => format!("the key of its authority is on the curve P-521, which is not supported; {KINDS_OF_KEYS}"),
            false => why,
        })?;
        let fingerprint = Fingerprint::of(&first);
        let is_limited = is_limited(&first);
        let authority_end_s = roots.iter().filter_map(|root| tls::end_of_authority(root, &first, &others)).max();
        let chain = std::iter::once(first).chain(others).collect();
        Ok(Self { party, is_limited, chain, key, fingerprint, dates, authority_end_s })
    }
}

/// Omits the key.
impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of {:?}", self.path, self.party())
    }
}

impl Identity {
    /// Reads and checks an identity file. A file without a key only names authorities to trust: such a client uses a
    /// token.
    ///
    /// # Errors
    /// The problem of the file, with advice.
    pub fn read(path: &Path) -> Result<Self, IdentityError> {
        let wrong = |why: String| IdentityError { file: path.to_owned(), why };
        let file = File::open(path).map_err(|error| match error.kind() {
            ErrorKind::PermissionDenied => {
                wrong("this user may not read it. Change its owner to the user that runs paxbank (chown)".to_owned())
            }
            _ => wrong(format!("it cannot be read: {error}")),
        })?;
        let text = pem_text(file.try_clone().map_err(|error| wrong(error.to_string()))?);
        let text = text.map_err(|error| wrong(format!("it cannot be read: {error}")))?;
        let has_key = pem::has_key(&text);
        if has_key {
            check_key_permissions(&file).map_err(wrong)?;
        }
        Self::from_pem(path, &text, has_key).map_err(wrong)
    }

    fn from_pem(path: &Path, text: &[u8], has_key: bool) -> Result<Self, String> {
        // The key comes first, because the headers of an encrypted one make the whole file unreadable.
        let key = has_key.then(|| private_key(text).map_err(|why| format!("its key {why}"))).transpose()?;
        let mut found = certificates(text)?;
        let first = has_key.then(|| found.remove(0));
        let mut authorities = RootCertStore::empty();
        for authority in &found {
            authorities
                .add(authority.clone())
                .map_err(|error| format!("an authority in it cannot be used: {error}"))?;
        }
        if authorities.is_empty() {
            return Err("it contains no authority to trust. Add the CA certificate that signed it".to_owned());
        }
        let own = first.zip(key).map(|(first, key)| OwnCertificate::new(first, key, found, &authorities).map(Arc::new));
        let identity =
            Self { path: path.to_owned(), authorities: Arc::new(authorities), own: own.transpose()?, token: None };
        // This checks that the key belongs to the certificate.
        tls::dialling(&identity)?;
        Ok(identity)
    }

    /// Adds the token of a client. The client sends it after the node has shown its certificate.
    #[must_use]
    pub fn with_token(self, token: &str) -> Self {
        Self { token: Some(token.into()), ..self }
    }

    /// Returns this identity with another certificate. `None` unless a trusted authority has signed that for the same key
    /// and party, and it lasts at least as long.
    pub(crate) fn with_certificate(&self, certificate: &CertificateDer<'static>) -> Option<Self> {
        let own = self.own()?;
        let intermediates = own.chain[1..].to_vec();
        let new =
            OwnCertificate::new(certificate.clone(), own.key.clone_key(), intermediates, &self.authorities).ok()?;
        let is_successor = new.party == own.party && new.is_limited == own.is_limited && new.dates[1] >= own.dates[1];
        let new = OwnCertificate { authority_end_s: own.authority_end_s, ..new };
        let renewed = Self { own: Some(Arc::new(new)), ..self.clone() };
        (is_successor && tls::dialling(&renewed).is_ok()).then_some(renewed)
    }

    /// Returns true if a trusted authority has signed this certificate, and it lasts longer than the own one.
    pub(crate) fn ends_before(&self, certificate: &CertificateDer<'static>) -> bool {
        let ends_later = |own: &OwnCertificate| {
            tls::dates(certificate, &own.chain[1..], &self.authorities).is_ok_and(|dates| dates[1] > own.dates[1])
        };
        self.own().is_some_and(ends_later)
    }

    /// Returns an identity without a key that trusts the same authorities.
    pub(crate) fn without_key(&self) -> Self {
        Self { own: None, token: None, ..self.clone() }
    }

    /// Returns true if the certificate is valid for a server of this name or address.
    pub(crate) fn is_at(&self, host: &str) -> bool {
        let own = self.own().and_then(|own| webpki::EndEntityCert::try_from(&own.chain[0]).ok());
        let name = rustls::pki_types::ServerName::try_from(host).ok();
        own.zip(name).is_some_and(|(own, name)| own.verify_is_valid_for_subject_name(&name).is_ok())
    }

    /// Returns the party that the certificate names. `None` for a client with a token.
    pub(crate) fn party(&self) -> Option<Party> {
        self.own.as_ref().map(|own| own.party)
    }

    /// Returns true if the certificate names a limited site.
    #[doc(hidden)]
    pub fn is_limited(&self) -> bool {
        self.own.as_ref().is_some_and(|own| own.is_limited)
    }

    /// Returns the fingerprint of the certificate.
    #[doc(hidden)]
    pub fn fingerprint(&self) -> Option<Fingerprint> {
        self.own.as_ref().map(|own| own.fingerprint)
    }

    /// Returns the last second in which the certificate is valid, since 1970.
    pub(crate) fn ends_s(&self) -> Option<u64> {
        self.own.as_ref().map(|own| own.dates[1])
    }

    /// Returns true if this identity belongs to the same bank as `before`: an authority that `before` trusts has signed
    /// it, or both trust the same authority. False also for the last step to a new authority, if the steps between were
    /// missed.
    pub(crate) fn follows(&self, before: &Self) -> bool {
        let is_signed = |own: &OwnCertificate| tls::dates(&own.chain[0], &own.chain[1..], &before.authorities).is_ok();
        self.own().is_some_and(is_signed)
            || self.authorities.roots.iter().any(|root| before.authorities.roots.contains(root))
    }

    /// Returns the identity that the file holds now, if it is a new one of the same party and bank. Ignores a damaged
    /// file, because it may still be being copied.
    pub(crate) fn renewed(&self) -> Option<Self> {
        let now = Self { token: self.token.clone(), ..Self::read(&self.path).ok()? };
        let is_new = now.fingerprint() != self.fingerprint() || now.authorities.roots != self.authorities.roots;
        (is_new && now.party() == self.party() && now.follows(self)).then_some(now)
    }

    /// Returns the path of the file.
    #[doc(hidden)]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a reminder for the owner if the certificate is not valid now, or expires soon.
    pub(crate) fn reminder(&self) -> Option<String> {
        let OwnCertificate { dates: [begins, ends], .. } = &**self.own.as_ref()?;
        let now = wall_clock_ms() / 1_000;
        let file = self.path.display();
        match now {
            now if now < *begins => {
                Some(format!("{file} is not valid before {}. Check the clock of this machine", day(*begins)))
            }
            now if now > *ends => Some(format!("{file} expired on {}; renew it", day(*ends))),
            now if now + RENEW_BEFORE.as_secs() > *ends => Some(format!("{file} expires on {}; renew it", day(*ends))),
            _ => None,
        }
    }

    /// Returns a reminder for the operator if the authority that has signed the certificate ends within a year.
    pub(crate) fn authority_reminder(&self) -> Option<String> {
        let end_s = self.own()?.authority_end_s?;
        let now = wall_clock_ms() / 1_000;
        let verb = if now > end_s { "ended" } else { "ends" };
        (now + REPLACE_AUTHORITY_BEFORE.as_secs() > end_s).then(|| {
            format!(
                "the authority {verb} on {}, after which curl and many tills reject the nodes. Replace it with paxbank \
                 certs renew --authority",
                day(end_s)
            )
        })
    }

    pub(crate) fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    pub(crate) fn authorities(&self) -> &Arc<RootCertStore> {
        &self.authorities
    }

    pub(crate) fn own(&self) -> Option<&OwnCertificate> {
        self.own.as_deref()
    }
}

/// Formats the day of a time in seconds since 1970.
pub(crate) fn day(unix_s: u64) -> String {
    timestamp(unix_s.saturating_mul(1_000)).strftime("%F").to_string()
}

fn is_self_signed(authority: &CertificateDer<'_>) -> bool {
    webpki::EndEntityCert::try_from(authority).is_ok_and(|authority| authority.issuer() == authority.subject())
}

/// Returns an error if other users can read the file, or the group can write it: the key would let them pose as its
/// party.
fn check_key_permissions(file: &File) -> Result<(), String> {
    let metadata = file.metadata().map_err(|error| error.to_string())?;
    let Some(mode) = mode_of(&metadata) else { return Ok(()) };
    // The bits for writing by the group, and for any access by others.
    match mode & 0o027 {
        0 => Ok(()),
        _ => Err(format!(
            "it contains a private key, but other users have access to it (mode {:o}). Run chmod 600",
            mode & 0o777
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_is_parsed_with_or_without_colons() {
        let shown = Fingerprint::of(b"abc");
        let text = "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(shown.to_string(), text);
        let colons =
            "sha256:BA:78:16:BF:8F:01:CF:EA:41:41:40:DE:5D:AE:22:23:B0:03:61:A3:96:17:7A:9C:B4:10:FF:61:F2:00:15:AD";
        assert_eq!([text, colons].map(str::parse), [Ok(shown), Ok(shown)]);
        for wrong in ["", "sha256:", &text[7..], &text[..70], &text.replace('b', "g")] {
            assert!(wrong.parse::<Fingerprint>().is_err(), "{wrong}");
        }
    }
}
