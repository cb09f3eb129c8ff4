//! Closes a connection whose chunked request was answered before the end of its body.
//!
//! If a handler drops such a body, the HTTP library discards the rest of it without any time limit, so a silent client
//! would keep its connection for ever. If the body still exists, the library closes the connection after the response,
//! as it does for a body with a length.

use std::cell::RefCell;
use std::rc::Rc;

use actix_web::HttpMessage as _;
use actix_web::dev::{Payload, ServiceRequest};
use actix_web::http::header::TRANSFER_ENCODING;
use futures_util::stream::{StreamExt as _, poll_fn};

/// The body of the last chunked request on a connection.
#[derive(Default)]
pub(in crate::http) struct KeptBody(RefCell<Option<Rc<RefCell<Payload>>>>);

/// Lets the body of a chunked request outlive its handler.
pub(in crate::http) fn keep(request: &mut ServiceRequest) {
    if !request.headers().contains_key(TRANSFER_ENCODING) {
        return;
    }
    let body = Rc::new(RefCell::new(request.take_payload()));
    if let Some(KeptBody(kept)) = request.conn_data() {
        kept.replace(Some(body.clone()));
    }
    let chunks = poll_fn(move |cx| body.borrow_mut().poll_next_unpin(cx));
    request.set_payload(Payload::Stream { payload: Box::pin(chunks) });
}
