//! Sends POST requests to one URL, with HTTP/1.1, and with TLS for `https`.
//!
//! `hyper` speaks the protocol. It watches an idle connection, and closes it if anything arrives there, so a surplus
//! response is not taken for that of the next request.

use std::error::Error;
use std::future::poll_fn;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use hyper::body::{Body as _, Incoming};
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper::header::{CONTENT_TYPE, DATE, HOST, HeaderMap, HeaderValue, RETRY_AFTER, USER_AGENT};
use hyper::{Method, Request, Response, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use rustls::{AlertDescription, ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use url::{ParseError, Position, Url};

use crate::wire::access::advice::{Trust, certificate_advice, tls_cause};
use crate::wire::access::tls::crypto_provider;
use crate::wire::clock::system_clock_ms;
use crate::wire::connect::connect;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit of a request. Standard Webhooks recommends 15 to 30 seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Time limit for the body of a response, which is only read to use the connection again.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);
/// Longest pause after which a connection is used again. A NAT drops idle connections without telling either side.
const IDLE_MAX: Duration = Duration::from_secs(3);
const AUTHORITIES_VARIABLE: &str = "SSL_CERT_FILE";

type BoxError = Box<dyn Error + Send + Sync>;

/// The receiver of requests.
pub(super) struct Endpoint {
    url: Url,
    /// The path and the query of the URL.
    target: Uri,
    /// The headers of every request.
    headers: HeaderMap,
    tls: Option<(TlsConnector, ServerName<'static>)>,
    /// The connection of the last request, and the time since which it is idle.
    idle: Option<(EndpointConnection, Instant)>,
}

/// The head of a response.
pub(super) struct ResponseHead {
    pub(super) status: u16,
    /// The pause that the header `Retry-After` asks for.
    pub(super) retry_after: Option<Duration>,
}

/// Parses the URL of a receiver.
pub(super) fn parse_url(text: &str) -> Result<Url, String> {
    const EXAMPLE: &str = "use a URL such as https://shop.example/paid, or one with http://";
    let url = Url::parse(text).map_err(|error| match error {
        // This program has no tables for international domain names: see `idna_adapter` in Cargo.toml.
        ParseError::IdnaError if !text.is_ascii() => {
            "the host contains non-ASCII letters. Write it in Punycode, such as xn--bcher-kva.example for \
             bücher.example"
                .to_owned()
        }
        ParseError::RelativeUrlWithoutBase => EXAMPLE.to_owned(),
        error => format!("{error}; {EXAMPLE}"),
    })?;
    if !["http", "https"].contains(&url.scheme()) {
        return Err(EXAMPLE.to_owned());
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(
            "the URL must not contain a user or password. Put an Authorization header in --header-file instead"
                .to_owned(),
        );
    }
    Ok(url)
}

impl Endpoint {
    /// Prepares requests to `url`, each with the headers `given`. For `https`, reads the authorities of the system.
    pub(super) fn new(url: Url, given: HeaderMap) -> Result<Self, String> {
        let invalid = |error: &dyn Error| format!("the URL of --post is not valid for HTTP: {error}");
        let target = url[Position::BeforePath..Position::AfterQuery].parse().map_err(|error| invalid(&error))?;
        let host = url[Position::BeforeHost..Position::AfterPort].parse().map_err(|error| invalid(&error))?;
        let mut headers = HeaderMap::new();
        headers.insert(HOST, host);
        headers.insert(USER_AGENT, HeaderValue::from_static(concat!("paxbank/", env!("CARGO_PKG_VERSION"))));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.extend(given);
        let tls = (url.scheme() == "https").then(|| tls_settings(&url)).transpose()?;
        Ok(Self { url, target, headers, tls, idle: None })
    }

    /// Returns the URL without its path, which may contain a secret.
    pub(super) fn name(&self) -> &str {
        &self.url[..Position::BeforePath]
    }

    /// Sends JSON with further `headers`. The error explains why there is no response.
    pub(super) async fn post(&mut self, headers: HeaderMap, body: &str) -> Result<ResponseHead, String> {
        let mut request = Request::new(body.to_owned());
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.target.clone();
        request.headers_mut().extend(self.headers.clone());
        request.headers_mut().extend(headers);
        let late = |_| format!("no response in {} s", REQUEST_TIMEOUT.as_secs());
        let sent = timeout(REQUEST_TIMEOUT, self.send(request)).await.map_err(late)?;
        let (connection, response) = sent.map_err(|error| self.explain(&*error))?;
        let head = ResponseHead { status: response.status().as_u16(), retry_after: retry_after(response.headers()) };
        if matches!(timeout(BODY_TIMEOUT, discard(response.into_body())).await, Ok(Ok(()))) {
            self.idle = Some((connection, Instant::now()));
        }
        Ok(head)
    }

    async fn send(&mut self, request: Request<String>) -> Result<(EndpointConnection, Response<Incoming>), BoxError> {
        // The server may have closed an idle connection, also with a last response 408. That is no failure.
        if let Some((mut connection, _)) = self.idle.take().filter(|(_, since)| since.elapsed() < IDLE_MAX)
            && let Ok(response) = connection.send(request.clone()).await
            && response.status() != StatusCode::REQUEST_TIMEOUT
        {
            return Ok((connection, response));
        }
        let host = self.url.host_str().unwrap_or_default();
        let port = self.url.port_or_known_default().unwrap_or(0);
        let tcp = connect(&format!("{host}:{port}"), CONNECT_TIMEOUT).await?;
        tcp.set_nodelay(true)?;
        let mut connection = match &self.tls {
            Some((connector, name)) => EndpointConnection::over(connector.connect(name.clone(), tcp).await?).await?,
            None => EndpointConnection::over(tcp).await?,
        };
        let response = connection.send(request).await?;
        Ok((connection, response))
    }

    /// Returns the cause of a failed request, with advice if a retry alone will not help.
    fn explain(&self, error: &(dyn Error + 'static)) -> String {
        match (tls_cause(error), error.downcast_ref::<hyper::Error>()) {
            (Some(rustls::Error::InvalidCertificate(why)), _) => {
                let file = std::env::var_os(AUTHORITIES_VARIABLE).map(PathBuf::from);
                let trust = Trust { file: file.as_deref(), setting: AUTHORITIES_VARIABLE };
                let advice = certificate_advice(why, self.url.host_str().unwrap_or_default(), trust);
                format!("invalid peer certificate: {advice}")
            }
            (Some(rustls::Error::AlertReceived(AlertDescription::CertificateRequired)), _) => {
                "it requires a client certificate, which paxbank cannot send. Have it check the signature, or a header \
                 from --header-file"
                    .to_owned()
            }
            (Some(rustls::Error::AlertReceived(alert)), _) => {
                format!("it closed the TLS connection with {alert:?}. See its log for the reason")
            }
            (Some(rustls::Error::InvalidMessage(_)), _) => {
                "the server does not use TLS. Check the host and port, or use http://".to_owned()
            }
            (Some(error), _) => format!("TLS: {error}"),
            (None, Some(error)) if error.is_parse() => {
                format!(
                    "the response is not HTTP: {error}. Check the host and port, and use https:// if the server has TLS"
                )
            }
            (None, Some(_)) => "the connection was closed without a response".to_owned(),
            (None, None) => error.to_string(),
        }
    }
}

/// A connection that is closed when it is dropped.
struct EndpointConnection {
    requests: SendRequest<String>,
    driver: JoinHandle<hyper::Result<()>>,
}

impl EndpointConnection {
    async fn over(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> hyper::Result<Self> {
        let mut builder = Builder::new();
        // nginx sends a header with the line breaks that it has in its configuration. The status counts all the same.
        builder.allow_obsolete_multiline_headers_in_responses(true).ignore_invalid_headers_in_responses(true);
        let (requests, driver) = builder.max_headers(1_024).handshake(TokioIo::new(stream)).await?;
        Ok(Self { requests, driver: tokio::spawn(driver) })
    }

    async fn send(&mut self, request: Request<String>) -> hyper::Result<Response<Incoming>> {
        self.requests.ready().await?;
        self.requests.send_request(request).await
    }
}

impl Drop for EndpointConnection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// Returns the pause that a response asks for, in seconds or until a date (RFC 9110, section 10.2.3).
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| Some(headers.get(name)?.to_str().ok()?.trim());
    let since_1970 = |text| httpdate::parse_http_date(text).ok()?.duration_since(UNIX_EPOCH).ok();
    let value = text(RETRY_AFTER)?;
    value.parse().map(Duration::from_secs).ok().or_else(|| {
        // The date is one of the receiver's clock, which may differ from that of this machine.
        let now = text(DATE).and_then(since_1970).unwrap_or_else(|| Duration::from_millis(system_clock_ms()));
        Some(since_1970(value)?.saturating_sub(now))
    })
}

/// Reads a body to its end.
async fn discard(mut body: Incoming) -> hyper::Result<()> {
    while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
        frame?;
    }
    Ok(())
}

fn tls_settings(url: &Url) -> Result<(TlsConnector, ServerName<'static>), String> {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let name =
        ServerName::try_from(host.to_owned()).map_err(|_| format!("{host} is not a valid name for a certificate"))?;
    let mut authorities = RootCertStore::empty();
    authorities.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if authorities.is_empty() {
        return Err("no CA certificates for https were found. Install ca-certificates, or set SSL_CERT_FILE".to_owned());
    }
    let config = ClientConfig::builder_with_provider(Arc::new(crypto_provider()));
    let config = config.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    Ok((Arc::new(config.with_root_certificates(authorities).with_no_client_auth()).into(), name))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
    const FAILED: &str = "HTTP/1.1 500 Oops\r\nContent-Length: 0\r\n\r\n";

    async fn endpoint() -> (Endpoint, TcpListener) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = parse_url(&format!("http://{}/paid", listener.local_addr().unwrap())).unwrap();
        (Endpoint::new(url, HeaderMap::new()).unwrap(), listener)
    }

    /// Sends a request that must arrive on a new connection, and gets `response` there.
    async fn post(endpoint: &mut Endpoint, listener: &TcpListener, response: &str) -> (Result<u16, String>, TcpStream) {
        let (head, stream) = post_for_head(endpoint, listener, response).await;
        (head.map(|head| head.status), stream)
    }

    async fn post_for_head(
        endpoint: &mut Endpoint,
        listener: &TcpListener,
        response: &str,
    ) -> (Result<ResponseHead, String>, TcpStream) {
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            while stream.read_u8().await.unwrap() != b'}' {}
            stream.write_all(response.as_bytes()).await.unwrap();
            stream
        };
        let both = futures_util::future::join(endpoint.post(HeaderMap::new(), "{}"), serve);
        timeout(REQUEST_TIMEOUT / 2, both).await.expect("a new connection")
    }

    #[tokio::test]
    async fn the_status_of_an_untidy_response_counts() {
        for response in [
            "HTTP/1.1 200 OK\r\nContent-Security-Policy: default-src 'self';\n    img-src *\r\nContent-Length: 0\r\n\r\n",
            "HTTP/1.1 200 OK\r\nLink: a,\r\n\tb\r\nContent-Length: 0\r\n\r\n",
            "HTTP/1.1 200 OK\r\nPolicy: a;\nb c\r\nX Y: z\r\nContent-Length: 0\r\n\r\n",
            "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
            "HTTP/1.0 200\r\nContent-Length: 0\r\n\r\n",
        ] {
            let (mut endpoint, listener) = endpoint().await;
            assert_eq!(post(&mut endpoint, &listener, response).await.0, Ok(200), "{response}");
        }
        let (mut endpoint, listener) = endpoint().await;
        assert!(post(&mut endpoint, &listener, "220 mail\r\n").await.0.unwrap_err().contains("not HTTP"));
    }

    #[tokio::test]
    async fn a_surplus_response_is_not_that_of_the_next_request() {
        let (mut endpoint, listener) = endpoint().await;
        let (status, _open) = post(&mut endpoint, &listener, &OK.repeat(2)).await;
        assert_eq!(status, Ok(200));
        let (status, mut stream) = post(&mut endpoint, &listener, FAILED).await;
        assert_eq!(status, Ok(500));
        stream.write_all(OK.as_bytes()).await.unwrap();
        let closed = timeout(REQUEST_TIMEOUT, stream.read_u8()).await.expect("the client closes the connection");
        assert!(closed.is_err());
        assert_eq!(post(&mut endpoint, &listener, FAILED).await.0, Ok(500));
    }

    #[tokio::test]
    async fn a_connection_that_was_idle_for_long_is_not_used_again() {
        let (mut endpoint, listener) = endpoint().await;
        let (_, _silent) = post(&mut endpoint, &listener, OK).await;
        endpoint.idle.as_mut().unwrap().1 -= IDLE_MAX;
        assert_eq!(post(&mut endpoint, &listener, OK).await.0, Ok(200));
    }

    #[tokio::test]
    async fn retry_after_is_seconds_or_a_date_of_the_receivers_clock() {
        const NOW: &str = "Date: Sun, 06 Nov 1994 08:49:07 GMT\r\n";
        let pause = async |headers: String| {
            let (mut endpoint, listener) = endpoint().await;
            let response = format!("HTTP/1.1 503 Busy\r\n{headers}\r\nContent-Length: 0\r\n\r\n");
            post_for_head(&mut endpoint, &listener, &response).await.0.unwrap().retry_after.map(|pause| pause.as_secs())
        };
        for value in
            ["30", "Sun, 06 Nov 1994 08:49:37 GMT", "Sunday, 06-Nov-94 08:49:37 GMT", "Sun Nov  6 08:49:37 1994"]
        {
            assert_eq!(pause(format!("{NOW}Retry-After: {value}")).await, Some(30), "{value}");
        }
        assert_eq!(pause("Retry-After: Sun, 06 Nov 1994 08:49:37 GMT".to_owned()).await, Some(0));
        assert!(pause("Retry-After: Fri, 31 Dec 2100 23:59:59 GMT".to_owned()).await > Some(3_600));
        assert_eq!(pause("Retry-After: soon".to_owned()).await, None);
    }

    #[test]
    fn a_host_with_umlauts_is_rejected_with_the_form_that_works() {
        assert!(parse_url("https://müller.example/paid").unwrap_err().contains("Punycode"));
        assert_eq!(parse_url("https://xn--mller-kva.example/ü").unwrap().host_str(), Some("xn--mller-kva.example"));
        assert!(parse_url("https://shop.example:99999").unwrap_err().starts_with("invalid port number"));
    }

    #[test]
    fn only_http_and_https_without_a_user_are_accepted() {
        for url in ["http://shop.example/paid/é [1]|^?key={1}|`2`&a=\"<b>\"", "http://[::1]:81"] {
            assert!(Endpoint::new(parse_url(url).unwrap(), HeaderMap::new()).is_ok(), "{url}");
        }
        for wrong in ["shop.example/paid", "shop.example:80", "ftp://shop.example", "https://me:secret@shop.example"] {
            assert!(parse_url(wrong).is_err(), "{wrong}");
        }
    }
}
