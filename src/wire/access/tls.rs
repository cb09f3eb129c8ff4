//! TLS 1.3 between the parties of a bank. No session is resumed, so that each connection shows a valid certificate.
//! Certificates are checked for the name of the party, and not for a host name.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::version::{TLS12, TLS13};
use rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, TlsStream};

use super::identity::{Fingerprint, Identity, day};
use super::party::{Party, is_limited};
use crate::wire::wall_clock_ms;

const NO_PARTY: &str = "its certificate names no node or client. For details, run paxbank certs show";

/// Returns the cryptography of all TLS connections.
#[allow(
    deprecated,
    reason = "rustls prefers aws-lc for its post-quantum key exchange, but ring is far cheaper to build"
)]
pub(crate) fn crypto_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// The party at the other end of a connection, as its certificate names it.
#[derive(Clone, Debug)]
pub(crate) struct Shown {
    pub(crate) party: Party,
    pub(crate) is_limited: bool,
    pub(crate) fingerprint: Fingerprint,
    /// The certificate of the party, followed by the intermediate ones.
    chain: Arc<[CertificateDer<'static>]>,
}

impl Shown {
    /// Returns the party of an open connection. `None` if it has shown no certificate, as a client with a token.
    pub(crate) fn of(stream: &TlsStream<TcpStream>) -> io::Result<Option<Self>> {
        let (_, session) = stream.get_ref();
        let Some(chain) = session.peer_certificates().filter(|chain| !chain.is_empty()) else { return Ok(None) };
        // The error does not repeat the content of the certificate: it is logged, and a stranger chose it.
        let nobody = |_| io::Error::new(io::ErrorKind::InvalidData, NO_PARTY);
        let party = Party::of(&chain[0]).map_err(nobody)?;
        let chain: Vec<_> = chain.iter().map(|certificate| certificate.clone().into_owned()).collect();
        Ok(Some(Self {
            party,
            is_limited: is_limited(&chain[0]),
            fingerprint: Fingerprint::of(&chain[0]),
            chain: chain.into(),
        }))
    }

    /// Returns the last second in which the certificate is valid. `None` if none of these authorities has signed it.
    pub(super) fn ends_s(&self, authorities: &RootCertStore) -> Option<u64> {
        dates(&self.chain[0], &self.chain[1..], authorities).ok().map(|[_, ends]| ends)
    }
}

/// Opens TLS on a connection that this side made, and returns the party that answers.
pub(crate) async fn dial(config: Arc<ClientConfig>, stream: TcpStream) -> io::Result<(TlsStream<TcpStream>, Shown)> {
    // This name is not sent. The certificate has the name that counts.
    let name = ServerName::try_from("paxbank").expect("a host name");
    let stream = TlsStream::from(TlsConnector::from(config).connect(name, stream).await?);
    let shown = Shown::of(&stream)?.ok_or_else(|| io::Error::from(io::ErrorKind::InvalidData))?;
    Ok((stream, shown))
}

/// Returns the TLS settings for connections that this party makes.
pub(crate) fn dialling(identity: &Identity) -> Result<ClientConfig, String> {
    let trust = Arc::new(Verifier::new(identity.authorities())?);
    let config = ClientConfig::builder_with_provider(trust.provider.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(trust);
    let mut config = match identity.own() {
        Some(own) => config.with_client_auth_cert(own.chain.clone(), own.key.clone_key()).map_err(key_error_text)?,
        None => config.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    Ok(config)
}

/// Returns the TLS settings for connections that a node accepts. Peers must show a certificate. Clients may send a
/// token instead.
pub(super) fn accepting(identity: &Identity, requires_certificate: bool) -> Result<ServerConfig, String> {
    let own = identity.own().ok_or("it has no key, but a node needs one")?;
    let trust = Arc::new(Verifier { requires_certificate, ..Verifier::new(identity.authorities())? });
    let mut config = ServerConfig::builder_with_provider(trust.provider.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(|error| error.to_string())?
        .with_client_cert_verifier(trust)
        .with_single_cert(own.chain.clone(), own.key.clone_key())
        .map_err(key_error_text)?;
    // A resumed session would show no certificate, so that withdrawn ones would stay in use.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// Returns the TLS settings of a server that asks clients for no certificate. It also accepts TLS 1.2, because .NET on
/// Windows 10 and Windows Server 2019 has no later version.
pub(super) fn showing(certificates: Arc<dyn rustls::server::ResolvesServerCert>) -> Result<ServerConfig, String> {
    let config = ServerConfig::builder_with_provider(crypto_provider().into());
    let config = config.with_protocol_versions(&[&TLS13, &TLS12]).map_err(|error| error.to_string())?;
    Ok(config.with_no_client_auth().with_cert_resolver(certificates))
}

fn key_error_text(error: Error) -> String {
    match error {
        Error::InconsistentKeys(_) => "its key does not match its first certificate".to_owned(),
        error => format!("its certificate or key cannot be used: {error}"),
    }
}

/// Returns the last second in which the certificate of a root authority is valid. Like [`dates`], it takes that from an
/// error. `None` unless this authority has signed `certificate`.
pub(super) fn end_of_authority(
    authority: &CertificateDer<'_>,
    certificate: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
) -> Option<u64> {
    let mut alone = RootCertStore::empty();
    alone.add(authority.clone()).ok()?;
    dates(certificate, intermediates, &alone).ok()?;
    let far_future = UnixTime::since_unix_epoch(Duration::from_secs(u64::MAX / 2));
    match Verifier::new(&Arc::new(alone)).ok()?.clients.verify_client_cert(authority, &[], far_future) {
        Err(Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => Some(not_after.as_secs()),
        _ => None,
    }
}

/// Returns the first and the last second in which a certificate is valid, if one of these authorities has signed it.
/// The library does not expose these dates, but its errors contain them. So this verifies the certificate at a time far
/// in the past, and at one far in the future.
pub(super) fn dates(
    certificate: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    authorities: &RootCertStore,
) -> Result<[u64; 2], String> {
    let trust = Verifier::new(&Arc::new(authorities.clone()))?;
    let at =
        |seconds| trust.clients.verify_client_cert(certificate, intermediates, UnixTime::since_unix_epoch(seconds));
    let mut dates = [0, u64::MAX / 2];
    for date in &mut dates {
        match at(Duration::from_secs(*date)) {
            Err(Error::InvalidCertificate(CertificateError::NotValidYetContext { not_before, .. })) => {
                *date = not_before.as_secs();
            }
            Err(Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => {
                *date = not_after.as_secs();
            }
            Ok(_) => {}
            Err(error) => return Err(format!("its first certificate cannot be used: {error}")),
        }
    }
    match at(Duration::from_secs(dates[0])) {
        Ok(_) => Ok(dates),
        Err(Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)) => {
            Err("its first certificate is not signed by any authority in the same file".to_owned())
        }
        Err(error) => Err(format!("its first certificate cannot be used: {error}")),
    }
}

/// Verifies the certificate of the other side.
#[derive(Debug)]
struct Verifier {
    provider: Arc<CryptoProvider>,
    authorities: Arc<RootCertStore>,
    clients: Arc<dyn ClientCertVerifier>,
    requires_certificate: bool,
}

impl Verifier {
    fn new(authorities: &Arc<RootCertStore>) -> Result<Self, String> {
        let provider = Arc::new(crypto_provider());
        let clients = WebPkiClientVerifier::builder_with_provider(authorities.clone(), provider.clone());
        let clients = clients.build().map_err(|error| error.to_string())?;
        Ok(Self { provider, authorities: authorities.clone(), clients, requires_certificate: true })
    }

    /// Verifies a certificate. For a node, a date outside of the validity counts as the nearest valid date: otherwise
    /// the bank would stop when its certificates expire, or when a clock is wrong.
    fn verify<T>(
        certificate: &CertificateDer<'_>,
        now: UnixTime,
        verify: impl Fn(UnixTime) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let is_node = || matches!(Party::of(certificate), Ok(Party::Node(_)));
        match verify(now) {
            Err(Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) if is_node() => {
                verify(not_after)
            }
            Err(Error::InvalidCertificate(CertificateError::NotValidYetContext { not_before, .. })) if is_node() => {
                verify(not_before)
            }
            verified => verified,
        }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        Self::verify(certificate, now, |now| {
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.authorities, intermediates, now, algorithms)
        })?;
        match Party::of(certificate) {
            Ok(Party::Node(_)) => Ok(ServerCertVerified::assertion()),
            _ => Err(Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure)),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.requires_certificate
    }

    /// Strangers do not get the names of the authorities.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // The machine of a shop may believe that it is 1970 (D7).
        let now = UnixTime::since_unix_epoch(Duration::from_millis(wall_clock_ms()));
        Self::verify(certificate, now, |now| self.clients.verify_client_cert(certificate, intermediates, now))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.clients.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.clients.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.clients.supported_verify_schemes()
    }
}

fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// Returns true if TLS has failed, and not the connection below it.
pub(crate) fn is_tls_error(error: &io::Error) -> bool {
    tls_error(error).is_some()
}

/// Returns the end of the own certificate in seconds since 1970, if it has passed by the clock of this machine.
fn passed_end_s(identity: &Identity) -> Option<u64> {
    identity.own().map(|own| own.dates[1]).filter(|end_s| *end_s < wall_clock_ms() / 1_000)
}

/// Returns true if the other side has rejected a certificate for its dates, although this machine's clock accepts them.
pub(crate) fn is_caused_by_clock(error: &io::Error, identity: &Identity) -> bool {
    let is_about_dates = matches!(tls_error(error), Some(Error::AlertReceived(AlertDescription::CertificateExpired)));
    is_about_dates && passed_end_s(identity).is_none()
}

/// Returns the cause of a TLS error in words, with advice. The other side's reasons arrive as an alert, at the first
/// read after the handshake.
pub(crate) fn trouble(error: &io::Error, identity: &Identity) -> String {
    let file = identity.path().display();
    let no_tls = "it does not use TLS, because it has no --identity";
    let Some(found) = tls_error(error) else {
        return match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
                "it closed the connection, probably because it runs without --identity".to_owned()
            }
            io::ErrorKind::TimedOut => "it did not answer in time".to_owned(),
            _ => error.to_string(),
        };
    };

    match found {
        Error::InvalidMessage(_) => no_tls.to_owned(),
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            format!("its certificate is signed by an authority that {file} does not trust. Ask the bank's operator")
        }
        Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure) => {
            "it did not present the certificate of a node".to_owned()
        }
        Error::AlertReceived(AlertDescription::UnknownCA | AlertDescription::DecryptError) => {
            format!("it does not trust the authority that signed {file}. Ask the bank's operator")
        }
        Error::AlertReceived(AlertDescription::CertificateExpired) => match passed_end_s(identity) {
            Some(end_s) => format!("{file} expired on {}; renew it", day(end_s)),
            None => format!("{file} is good by the clock of this machine, and not by the node's; compare the clocks"),
        },
        Error::AlertReceived(AlertDescription::CertificateRequired) => {
            "it requires a certificate. Pass --identity".to_owned()
        }
        error => format!("TLS failed: {error}"),
    }
}
