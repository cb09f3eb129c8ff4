//! TLS for connections to a Redis: certificates, and advice after failures. The server's name is always verified.

use std::error::Error;
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ::redis::{ClientTlsConfig, ErrorKind, RedisError, TlsCertificates};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::CertifiedKey;
use rustls::{AlertDescription, ClientConfig, ClientConnection, RootCertStore};

use super::address::{RedisAddress, RedisPlace};
use crate::wire::access::advice::{Trust, certificate_advice, tls_cause};
use crate::wire::access::pem::{has_key, pem_text, private_key};
use crate::wire::access::tls::crypto_provider;

/// Trusted authorities and the client certificate for `rediss://`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RedisTls {
    authorities: Option<Arc<PemFile>>,
    identity: Option<Arc<ClientIdentity>>,
}

/// A client certificate with its key.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ClientIdentity {
    certificate: PemFile,
    key: PemFile,
}

/// Content of a PEM file. `Debug` only shows the path.
#[derive(Clone, PartialEq, Eq)]
struct PemFile {
    path: PathBuf,
    text: Vec<u8>,
}

impl std::fmt::Debug for PemFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}", self.path)
    }
}

/// Errors in the files of certificates and keys.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RedisTlsError {
    /// The file does not exist, or this user cannot read it.
    #[error("{what} {path} cannot be read: {why}; check its path and its owner")]
    Unread {
        /// Purpose of the file.
        what: &'static str,
        /// The path.
        path: String,
        /// The system's error.
        why: String,
    },
    /// The file has the wrong content.
    #[error("{what} {path} cannot be used: {why}")]
    Unfit {
        /// Purpose of the file.
        what: &'static str,
        /// The path.
        path: String,
        /// The actual content, and advice.
        why: String,
    },
    /// Certificate and key are valid, but do not belong together.
    #[error(
        "the key in {key} does not match the certificate in {certificate}. Pass the key that belongs to this \
         certificate"
    )]
    KeyDoesNotFit {
        /// The path of the certificate.
        certificate: String,
        /// The path of the key.
        key: String,
    },
    /// The certificate or the key is missing.
    #[error("--redis-cert and --redis-key must be used together")]
    Half,
}

const AUTHORITIES: &str = "the file of trusted certificates";
const CERTIFICATE: &str = "the certificate";
const KEY: &str = "the key";

impl RedisTls {
    /// Reads and checks PEM files: authorities that replace those of the system, a client certificate, and its key.
    ///
    /// # Errors
    /// The first problem in a file.
    pub fn read(ca: Option<&Path>, cert: Option<&Path>, key: Option<&Path>) -> Result<Self, RedisTlsError> {
        let authorities = ca.map(read_authorities).transpose()?.map(Arc::new);
        let identity = match (cert, key) {
            (Some(cert), Some(key)) => Some(Arc::new(read_identity(cert, key)?)),
            (None, None) => None,
            _ => return Err(RedisTlsError::Half),
        };
        Ok(Self { authorities, identity })
    }

    /// Returns the certificates for a new connection, in the form of the Redis client library.
    pub(super) fn certificates(&self) -> TlsCertificates {
        let client = |identity: &ClientIdentity| ClientTlsConfig {
            client_cert: identity.certificate.text.clone(),
            client_key: identity.key.text.clone(),
        };
        TlsCertificates {
            client_tls: self.identity.as_deref().map(client),
            root_cert: self.authorities.as_ref().map(|file| file.text.clone()).or_else(system_authorities),
        }
    }
}

/// Returns the authorities that the system trusts now, as PEM, or `None` if it has none.
///
/// The client library reads them only once, so a running node would ignore a new one. Its function that clears this cache
/// is no way out, because it disappears if another crate of the program enables certain features of that library.
fn system_authorities() -> Option<Vec<u8>> {
    let mut pem = String::new();
    for certificate in rustls_native_certs::load_native_certs().certs {
        let base64 = STANDARD.encode(&certificate);
        // The library would reject all certificates because of one that it cannot parse.
        if RootCertStore::empty().add(certificate).is_ok() {
            pem.extend(["-----BEGIN CERTIFICATE-----\n", base64.as_str(), "\n-----END CERTIFICATE-----\n"]);
        }
    }
    (!pem.is_empty()).then(|| pem.into_bytes())
}

impl PemFile {
    fn read(what: &'static str, path: &Path) -> Result<Self, RedisTlsError> {
        let unread = |why: String| RedisTlsError::Unread { what, path: path.display().to_string(), why };
        let file = File::open(path).map_err(|error| unread(error.to_string()))?;
        let text = pem_text(file).map_err(|error| unread(error.to_string()))?;
        Ok(Self { path: path.to_owned(), text })
    }

    fn certificates(&self, what: &'static str) -> Result<Vec<CertificateDer<'static>>, RedisTlsError> {
        let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.text).collect();
        match found {
            Ok(found) if !found.is_empty() => Ok(found),
            Ok(_) => Err(self.unfit(what, "it contains no PEM certificate (-----BEGIN CERTIFICATE-----)")),
            Err(error) => Err(self.unfit(what, format!("it is not valid PEM ({error})"))),
        }
    }

    fn key(&self) -> Result<PrivateKeyDer<'static>, RedisTlsError> {
        if !has_key(&self.text) {
            return Err(self.unfit(KEY, "it contains no PEM key (-----BEGIN PRIVATE KEY-----)"));
        }
        private_key(&self.text).map_err(|why| self.unfit(KEY, format!("it {why}")))
    }

    fn unfit(&self, what: &'static str, why: impl Into<String>) -> RedisTlsError {
        RedisTlsError::Unfit { what, path: self.path.display().to_string(), why: why.into() }
    }
}

fn read_authorities(path: &Path) -> Result<PemFile, RedisTlsError> {
    let file = PemFile::read(AUTHORITIES, path)?;
    let mut trusted = RootCertStore::empty();
    for certificate in file.certificates(AUTHORITIES)? {
        trusted.add(certificate).map_err(|error| file.unfit(AUTHORITIES, error.to_string()))?;
    }
    Ok(file)
}

fn read_identity(certificate: &Path, key: &Path) -> Result<ClientIdentity, RedisTlsError> {
    let certificate = PemFile::read(CERTIFICATE, certificate)?;
    let key = PemFile::read(KEY, key)?;
    let chain = certificate.certificates(CERTIFICATE)?;
    match CertifiedKey::from_der(chain, key.key()?, &crypto_provider()) {
        Ok(_) => Ok(ClientIdentity { certificate, key }),
        Err(rustls::Error::InconsistentKeys(_)) => Err(RedisTlsError::KeyDoesNotFit {
            certificate: certificate.path.display().to_string(),
            key: key.path.display().to_string(),
        }),
        Err(rustls::Error::InvalidCertificate(error)) => Err(certificate.unfit(CERTIFICATE, error.to_string())),
        Err(error) => Err(key.unfit(KEY, error.to_string())),
    }
}

/// Returns advice if client and server use different protocols or do not trust each other. A retry without a change
/// would fail again.
///
/// Connects to the port again if the error alone does not show the cause.
pub(super) fn handshake_advice(address: &RedisAddress, error: &RedisError) -> Option<String> {
    match &address.place {
        RedisPlace::Tls { host, port } => match cause(error).and_then(tls_cause) {
            Some(rustls::Error::InvalidCertificate(why)) => {
                let file = address.tls.authorities.as_ref().map(|file| file.path.as_path());
                Some(certificate_advice(why, host, Trust { file, setting: "--redis-ca" }))
            }
            Some(rustls::Error::AlertReceived(alert)) => Some(alert_advice(*alert, address)),
            // A Redis without TLS waits for the end of a line, or returns an error.
            _ if is_plaintext_redis(host, *port) => {
                Some("the Redis at this port does not use TLS. Use its tls-port, or redis:// for this port".into())
            }
            Some(rustls::Error::InvalidMessage(_)) => {
                Some("the server does not use TLS. Check the host and port".into())
            }
            Some(error) => Some(format!("TLS: {error}")),
            None => None,
        },
        RedisPlace::Tcp { host, port } if !error.is_timeout() && is_tls_server(host, *port) => {
            Some("the server uses TLS. Use rediss://, or the port of a Redis without TLS".into())
        }
        RedisPlace::Tcp { .. } | RedisPlace::Unix(_) => {
            (error.kind() == ErrorKind::Parse).then(|| "the server is not a Redis. Check the host and port".into())
        }
    }
}

/// Returns advice if the connection failed before it used the network.
pub(super) fn setup_advice(address: &RedisAddress, error: &RedisError) -> Option<String> {
    let RedisPlace::Tls { .. } = address.place else { return None };
    let is_network_error = cause(error).is_none_or(|cause| cause.is::<std::io::Error>());
    // The client library reads these files, even if other authorities are configured.
    let advice = "this system's trusted certificates are read from SSL_CERT_FILE and SSL_CERT_DIR, or else from its \
                  default directory";
    (!is_network_error).then(|| format!("{error}; {advice}"))
}

/// Returns the source of an error.
fn cause(error: &RedisError) -> Option<&(dyn Error + 'static)> {
    let source = error.source()?;
    match source.downcast_ref::<Arc<dyn Error + Send + Sync>>() {
        Some(shared) => Some(&**shared),
        None => Some(source),
    }
}

/// Returns advice for a TLS alert, with which the server has closed the connection.
fn alert_advice(alert: AlertDescription, address: &RedisAddress) -> String {
    use AlertDescription as A;
    match (alert, address.tls.identity.as_deref()) {
        (A::CertificateRequired | A::HandshakeFailure, None) => {
            "it requires a client certificate. Pass --redis-cert and --redis-key".to_owned()
        }
        (_, Some(ClientIdentity { certificate, .. })) => {
            format!("it rejects the certificate in {} ({alert:?}); ask its operator", certificate.path.display())
        }
        (_, None) => format!("it closed the TLS connection with {alert:?}. See its log for the reason"),
    }
}

/// Longer than a server needs to answer a few bytes.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// Returns true if a certificate can be valid for this host.
pub(super) fn is_valid_server_name(host: &str) -> bool {
    ServerName::try_from(host).is_ok()
}

/// Returns true if a Redis without TLS listens on this port. Sends no password.
fn is_plaintext_redis(host: &str, port: u16) -> bool {
    matches!(probe(b"PING\r\n", host, port), Some(b'+' | b'-'))
}

/// Returns true if a TLS server listens on this port.
fn is_tls_server(host: &str, port: u16) -> bool {
    // Types of TLS records: handshake and alert.
    hello(host).is_some_and(|hello| matches!(probe(&hello, host, port), Some(0x16 | 0x15)))
}

/// Returns the first message of a TLS connection.
fn hello(host: &str) -> Option<Vec<u8>> {
    let builder = ClientConfig::builder_with_provider(crypto_provider().into());
    let builder = builder.with_safe_default_protocol_versions().ok()?;
    let config = builder.with_root_certificates(RootCertStore::empty()).with_no_client_auth();

    let name = ServerName::try_from(host.to_owned()).ok()?;
    let mut hello = Vec::new();
    ClientConnection::new(Arc::new(config), name).ok()?.write_tls(&mut hello).ok()?;
    Some(hello)
}

/// Sends some bytes and returns the first byte of the answer.
fn probe(request: &[u8], host: &str, port: u16) -> Option<u8> {
    let mut addresses = (host, port).to_socket_addrs().ok()?;
    let mut stream = addresses.find_map(|address| TcpStream::connect_timeout(&address, ANSWER_WITHIN).ok())?;
    stream.set_read_timeout(Some(ANSWER_WITHIN)).ok()?;
    stream.write_all(request).ok()?;
    let mut first = [0];
    stream.read_exact(&mut first).ok()?;
    Some(first[0])
}
