//! Serves tables and metrics as `text/plain` to generated Java clients, which parse every other type as JSON.
//!
//! The simple OpenAPI document lists `text/plain` beside each of these types, so such a client names both in `Accept`.
//! The body is the same.

use actix_web::dev::ServiceResponse;
use actix_web::http::Method;
use actix_web::http::header::{ACCEPT, CONTENT_TYPE, HeaderValue};

pub(in crate::http) const PLAIN_TEXT: &str = "text/plain";

/// The types that a caller can also get as plain text.
pub(in crate::http) const TEXT_TYPES: [&str; 2] = ["text/csv", "application/openmetrics-text"];

/// Labels a response as plain text if its request accepts that as much as the response's own type.
pub(super) fn label(response: &mut ServiceResponse) {
    if response.request().method() != Method::GET {
        return;
    }

    // A type with a weight or a version does not match, so Prometheus and other monitors keep their format.
    let accept = response.request().headers().get(ACCEPT).and_then(|types| types.to_str().ok()).unwrap_or_default();
    let accepts = |name: &str| accept.split(',').any(|accepted| accepted.trim() == name);
    let own_type = response.headers().get(CONTENT_TYPE).map_or_default(HeaderValue::as_bytes);

    let is_own_type_named = TEXT_TYPES.into_iter().any(|name| own_type.starts_with(name.as_bytes()) && accepts(name));
    if is_own_type_named && accepts(PLAIN_TEXT) {
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    }
}
