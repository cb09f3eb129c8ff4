//! Sends POST requests to one URL, with HTTP/1.1, and with TLS for `https`.
//!
//! Webhooks need only the status of a response: no redirects, no bodies, no cookies. So this is a few lines around the
//! parser `httparse`, in place of a complete client.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use url::{Position, Url};

use crate::wire::connect::connect;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit of a request. Standard Webhooks recommends 15 to 30 seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Time limit for the body of a response, which is only read to use the connection again.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest head of a response, and the longest body that is read.
const RESPONSE_BYTES_MAX: usize = 64 << 10;
const HEADERS_MAX: usize = 128;

trait ByteStream: AsyncRead + AsyncWrite + Unpin {}
impl<T: AsyncRead + AsyncWrite + Unpin> ByteStream for T {}

/// The receiver of requests.
pub(super) struct Endpoint {
    url: Url,
    tls: Option<(TlsConnector, ServerName<'static>)>,
    /// The connection of the last request, if it can take another one.
    idle: Option<Box<dyn ByteStream>>,
}

/// The head of a response.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ResponseHead {
    pub(super) status: u16,
    /// The header `Retry-After`, if it has a number of seconds.
    pub(super) retry_after: Option<Duration>,
    /// Bytes of the body that are still to come. `None` if the connection cannot be used again.
    unread: Option<usize>,
}

/// Parses the URL of a receiver.
pub(super) fn parse_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    let url = url.ok_or("give a URL such as https://shop.example/paid, or one with http://")?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err("leave user and password out; the signature authenticates each request".to_owned());
    }
    Ok(url)
}

impl Endpoint {
    /// Prepares requests to `url`. For `https`, reads the authorities of the system.
    pub(super) fn new(url: Url) -> Result<Self, String> {
        let tls = (url.scheme() == "https").then(|| tls_settings(&url)).transpose()?;
        Ok(Self { url, tls, idle: None })
    }

    /// Returns the URL without its path, which may contain a secret.
    pub(super) fn name(&self) -> &str {
        &self.url[..Position::BeforePath]
    }

    /// Sends JSON with further `headers`, each of which ends with CRLF.
    pub(super) async fn post(&mut self, headers: &str, body: &str) -> io::Result<ResponseHead> {
        let request = format!(
            "POST {} HTTP/1.1\r\nhost: {}\r\nuser-agent: paxbank/{}\r\ncontent-type: application/json\r\n\
             content-length: {}\r\n{headers}\r\n{body}",
            &self.url[Position::BeforePath..Position::AfterQuery],
            &self.url[Position::BeforeHost..Position::AfterPort],
            env!("CARGO_PKG_VERSION"),
            body.len()
        );
        let late = || io::Error::new(ErrorKind::TimedOut, format!("no response in {} s", REQUEST_TIMEOUT.as_secs()));
        let (mut stream, head) = timeout(REQUEST_TIMEOUT, self.send(&request)).await.map_err(|_| late())??;
        if let Some(unread) = head.unread
            && matches!(timeout(BODY_TIMEOUT, stream.read_exact(&mut vec![0; unread])).await, Ok(Ok(_)))
        {
            self.idle = Some(stream);
        }
        Ok(head)
    }

    async fn send(&mut self, request: &str) -> io::Result<(Box<dyn ByteStream>, ResponseHead)> {
        // The server may have closed an idle connection, also with a last response 408. That is no failure.
        if let Some(mut stream) = self.idle.take()
            && let Ok(head) = exchange(&mut stream, request).await
            && head.status != 408
        {
            return Ok((stream, head));
        }
        let (host, port) = (self.url.host_str().unwrap_or_default(), self.url.port_or_known_default().unwrap_or(0));
        let tcp = connect(&format!("{host}:{port}"), CONNECT_TIMEOUT).await?;
        tcp.set_nodelay(true)?;
        let mut stream: Box<dyn ByteStream> = match &self.tls {
            Some((connector, name)) => Box::new(connector.connect(name.clone(), tcp).await?),
            None => Box::new(tcp),
        };
        let head = exchange(&mut stream, request).await?;
        Ok((stream, head))
    }
}

fn tls_settings(url: &Url) -> Result<(TlsConnector, ServerName<'static>), String> {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(|_| format!("no certificate can have the name {host}"))?;
    let mut authorities = RootCertStore::empty();
    authorities.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if authorities.is_empty() {
        return Err("no authority for https was found; install ca-certificates, or set SSL_CERT_FILE".to_owned());
    }
    let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let config = config.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    Ok((Arc::new(config.with_root_certificates(authorities).with_no_client_auth()).into(), name))
}

/// Sends a request, and reads the head of its response. Skips interim responses (1xx).
async fn exchange(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), request: &str) -> io::Result<ResponseHead> {
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut received = Vec::with_capacity(1 << 10);
    loop {
        match parse_head(&received)? {
            Some((length, head)) if head.status < 200 => drop(received.drain(..length)),
            Some((_, head)) => return Ok(head),
            None if received.len() > RESPONSE_BYTES_MAX => return Err(io::Error::other("the response is too long")),
            None if stream.read_buf(&mut received).await? == 0 => {
                return Err(io::Error::other("the connection was closed without a response"));
            }
            None => {}
        }
    }
}

/// Returns the head of a response with its length, or `None` if it is incomplete.
fn parse_head(received: &[u8]) -> io::Result<Option<(usize, ResponseHead)>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut response = httparse::Response::new(&mut headers);
    let parsed = response.parse(received).map_err(|error| io::Error::other(format!("this is no HTTP: {error}")))?;
    let httparse::Status::Complete(length) = parsed else { return Ok(None) };
    let header = |name: &str| {
        let found = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
        Some(String::from_utf8_lossy(found.value).trim().to_ascii_lowercase())
    };
    let status = response.code.unwrap_or_default();
    let is_kept = response.version == Some(1)
        && header("transfer-encoding").is_none()
        && !header("connection").is_some_and(|options| options.contains("close"));
    let body = if status == 204 { Some(0) } else { header("content-length").and_then(|bytes| bytes.parse().ok()) };
    let body: Option<usize> = body.filter(|bytes| is_kept && *bytes <= RESPONSE_BYTES_MAX);
    let unread = body.and_then(|bytes| bytes.checked_sub(received.len() - length));
    let retry_after = header("retry-after").and_then(|seconds| seconds.parse().ok()).map(Duration::from_secs);
    Ok(Some((length, ResponseHead { status, retry_after, unread })))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn response(text: &str) -> io::Result<ResponseHead> {
        exchange(&mut tokio::io::join(text.as_bytes(), tokio::io::sink()), "POST").await
    }

    #[tokio::test]
    async fn a_connection_is_only_used_again_if_the_end_of_the_response_is_known() {
        for (text, status, unread) in [
            ("HTTP/1.1 204 No Content\r\n\r\n", 204, Some(0)),
            ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nok", 200, Some(3)),
            ("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nok", 200, None),
            ("HTTP/1.1 200 OK\r\nContent-Length: 999999999\r\n\r\n", 200, None),
            ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 200, None),
            ("HTTP/1.1 204\r\nConnection: Close\r\n\r\n", 204, None),
            ("HTTP/1.0 500 Oops\r\nContent-Length: 0\r\n\r\n", 500, None),
        ] {
            assert_eq!(response(text).await.unwrap(), ResponseHead { status, retry_after: None, unread }, "{text}");
        }
        let busy = response("HTTP/1.1 429 Slow\r\nRetry-After: 7\r\n\r\n").await.unwrap();
        assert_eq!(busy.retry_after, Some(Duration::from_secs(7)));
        let endless = format!("HTTP/1.1 200 OK\r\nA: {}", "a".repeat(4 * RESPONSE_BYTES_MAX));
        for (wrong, why) in [("HTTP/1.1 200 OK\r\n", "closed"), ("220 mail\r\n", "no HTTP"), (&endless, "too long")] {
            assert!(response(wrong).await.unwrap_err().to_string().contains(why), "{why}");
        }
    }

    #[test]
    fn only_http_and_https_without_a_user_are_accepted() {
        assert!(parse_url("https://shop.example/paid?key=1").is_ok() && parse_url("http://[::1]:81").is_ok());
        for wrong in ["shop.example/paid", "shop.example:80", "ftp://shop.example", "https://me:secret@shop.example"] {
            assert!(parse_url(wrong).is_err(), "{wrong}");
        }
    }
}
