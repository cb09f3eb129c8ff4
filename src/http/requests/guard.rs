//! Rejects requests of other web sites: a page that is open in a browser on this network must not be able to use the
//! bank. Such requests name the other site in `Origin`, or in `Host` if its name was made to resolve to this server.

use std::net::{IpAddr, SocketAddr};

use actix_web::body::{self, BodySize, EitherBody, MessageBody};
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, HOST, HeaderName, HeaderValue, ORIGIN, X_CONTENT_TYPE_OPTIONS,
};
use actix_web::http::uri::Authority;
use actix_web::http::{Method, StatusCode};
use actix_web::middleware::Next;
use actix_web::{Error, HttpMessage as _, ResponseError as _, web};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::info;

use super::answer::Problem;
use super::half_closed::{HALF_CLOSED_MAX, SocketWatch};
use crate::client::millis;
use crate::http::attempts::timing::trace_id;
use crate::http::callers::clients::token;
use crate::output::json::Code;
use crate::service::callers::audit::TARGET as AUDIT;
use crate::types::mask::mask_cards;
use crate::types::text::printable;
use crate::wire::access::Access;
use crate::wire::access::identity::Fingerprint;
use crate::wire::wall_clock_ms;

const WRONG_HOST: &str = "The Host header does not match this server. A reverse proxy must pass it unchanged (nginx: \
    proxy_set_header Host $http_host). For a name other than localhost, the node must use TLS with that name in its \
    certificate.";

const WRONG_ORIGIN: &str = "The Origin header does not match this server, and cross-origin requests are not allowed. \
    A reverse proxy must pass the Host header unchanged (nginx: proxy_set_header Host $http_host). If the proxy serves \
    HTTPS, the node must use TLS too.";

/// Marks a request for a file of the web console that has failed the checks. The response must reveal nothing about
/// this node.
pub(in crate::http) struct Unverified;

/// The names of this server, which each request must use.
pub(in crate::http) struct Guard {
    access: Option<Access>,
    /// A permit for each request that may still wait although its client has closed its side.
    half_closed: Semaphore,
}

impl Guard {
    pub(in crate::http) fn new(access: Option<Access>) -> Self {
        Self { access, half_closed: Semaphore::new(HALF_CLOSED_MAX) }
    }

    /// Returns true if this is a name of the server: one in its certificate, or without TLS a name of this machine.
    fn has_name(&self, host: &str) -> bool {
        match &self.access {
            Some(access) => access.now().identity().is_at(host),
            None => matches!(host, "localhost" | "localhost.") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()),
        }
    }

    /// Returns true for a monitor that asks by an address which no certificate can know in advance, such as a pod's.
    /// That is safe: another site can only redirect a name, and the monitor still needs its token.
    fn is_monitor(&self, path: &str, host: &str) -> bool {
        path == "/metrics" && self.access.is_some() && host.parse::<IpAddr>().is_ok()
    }

    fn check(&self, path: &str, host: Option<&HeaderValue>, origin: Option<&HeaderValue>) -> Result<(), Problem> {
        // Names of hosts have no case.
        let authority = host.and_then(|host| host.to_str().ok()?.to_ascii_lowercase().parse::<Authority>().ok());
        let name = authority.as_ref().map(|at| at.host().trim_start_matches('[').trim_end_matches(']'));
        if !name.is_some_and(|name| self.has_name(name) || self.is_monitor(path, name)) {
            return Err(Problem::forbidden(Code::HOST, WRONG_HOST));
        }
        let scheme = if self.access.is_some() { "https" } else { "http" };
        let own = || authority.map(|at| format!("{scheme}://{at}"));
        match origin
            .is_none_or(|origin| own().is_some_and(|own| own.as_bytes().eq_ignore_ascii_case(origin.as_bytes())))
        {
            true => Ok(()),
            false => Err(Problem::forbidden(Code::ORIGIN, WRONG_ORIGIN)),
        }
    }
}

/// A request, for the audit log. Dropping it writes the line. The node that decides writes one of its own, with the
/// same token.
struct AuditedRequest {
    from: Option<SocketAddr>,
    /// The fingerprint of the caller's token.
    shown: Option<String>,
    /// The method and the path, with masked card numbers.
    what: String,
    /// `None` if the caller closed the connection before the response.
    status: Option<StatusCode>,
    has_account_data: bool,
    began: Instant,
    trace_id: Option<u128>,
}

/// Marks a response to an open page that contains data of accounts, not only the state of the nodes.
pub(in crate::http) struct HasAccountData;

impl AuditedRequest {
    fn of(request: &ServiceRequest) -> Self {
        let shown = token(request.request()).map(|token| Fingerprint::of(token.as_bytes()).to_string());
        // The router's path is decoded, so that no escape sequence splits a card number.
        let what = format!("{} {}", request.method(), printable(&mask_cards(request.match_info().as_str())));
        Self {
            from: request.peer_addr(),
            shown,
            what,
            status: None,
            has_account_data: false,
            began: Instant::now(),
            trace_id: trace_id(request.request()),
        }
    }
}

impl Drop for AuditedRequest {
    fn drop(&mut self) {
        // An open page asks for the state of the nodes each second.
        if self.what.starts_with("GET /page/") && self.status == Some(StatusCode::OK) && !self.has_account_data {
            return;
        }
        let from = self.from.map(|from| from.to_string());
        let status = self.status.map(|status| status.as_u16());
        let duration_ms = millis(self.began.elapsed());
        let trace_id = self.trace_id.map(|id| format!("{id:032x}"));
        info!(target: AUDIT, from, shown = self.shown, call = self.what, status, duration_ms, trace_id, "HTTP");
    }
}

/// Passes a request on, or rejects it.
pub(in crate::http) async fn check(
    mut request: ServiceRequest,
    next: Next<impl MessageBody + 'static>,
) -> Result<ServiceResponse<impl MessageBody>, Error> {
    super::unread_body::keep(&mut request);
    let guard = request.app_data::<web::Data<Guard>>().expect("the server has it").clone();

    let mut audited = None;
    // Monitors request these by any address, and get only one word.
    if !matches!(request.path(), "/livez" | "/readyz" | "/readyz/caught-up" | "/readyz/caught-up-or-alone") {
        audited = guard.access.is_some().then(|| AuditedRequest::of(&request));
        if let Err(problem) = guard.check(request.path(), request.headers().get(HOST), request.headers().get(ORIGIN)) {
            // The console's files are the same everywhere. They must load, so that the console can show the problem.
            if !(matches!(*request.method(), Method::GET | Method::HEAD)
                && crate::http::console::is_file(request.path()))
            {
                if let Some(audited) = &mut audited {
                    audited.status = Some(problem.status_code());
                }
                return Err(problem.into());
            }
            request.extensions_mut().insert(Unverified);
        }
    }

    // The server omits the body of a response to HEAD.
    let asks_for_head = request.method() == Method::HEAD;
    if asks_for_head {
        request.head_mut().method = Method::GET;
    }

    let socket = SocketWatch::of(request.request());
    let mut response = tokio::select! {
        biased;
        response = next.call(request) => response?.map_into_boxed_body(),
        problem = socket.crowded_out(&guard.half_closed) => return Err(problem.into()),
    };

    crate::http::reading::cut_off::mark(&mut response).await;
    crate::http::console_data::demo::add_clock_headers(response.headers_mut());
    super::plain_text::label(&mut response);

    if let Some(audited) = &mut audited {
        audited.status = Some(response.status());
        audited.has_account_data = response.response().extensions().contains::<HasAccountData>();
    }

    // The web console sets its own policy.
    if !response.headers().contains_key(CONTENT_SECURITY_POLICY) {
        let nothing = HeaderValue::from_static("default-src 'none'; frame-ancestors 'none'");
        response.headers_mut().insert(CONTENT_SECURITY_POLICY, nothing);
    }
    for (name, value) in [
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    // `Date` has the clock of this machine or of a proxy, but ids need that of the site.
    response.headers_mut().insert(HeaderName::from_static("paxbank-time"), wall_clock_ms().into());

    // The body of a stream is never sent, and would never end.
    Ok(response.map_body(|_, body| match asks_for_head && body.size() == BodySize::Stream {
        true => EitherBody::right(body::None::new()),
        false => EitherBody::left(body),
    }))
}
