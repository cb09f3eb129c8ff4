//! Times the orders of the HTTP server for the node's log, and reads the trace that a request belongs to.

use std::future::poll_fn;
use std::pin::Pin;

use actix_web::HttpRequest;
use actix_web::http::header::HeaderName;

use super::key::Key;
use crate::http::Watched;
use crate::http::orders::new_payment::NewPayment;
use crate::http::requests::waiting::OrderTerms;
use crate::ledger::Wait;
use crate::service::TimedOrder;
use crate::wire::delays;

/// Starts the clock for a request with these payments.
pub(in crate::http) fn start(payments: &[Box<NewPayment>], key: Option<&Key>, terms: OrderTerms) -> TimedOrder {
    let id = payments.first().and_then(|first| first.id);
    let reference = payments.first().and_then(|first| first.own_reference());
    let (id, reference) = match key {
        Some(Key::Id(key)) => (Some(*key), reference),
        Some(Key::Reference(key)) if reference.is_none() || payments.len() > 1 => (id, Some(key.as_str())),
        _ => (id, reference),
    };

    // Only a hold leaves its wait open, and then waits for its block if it can.
    let wait = terms.wait.unwrap_or(Wait::Settled);
    TimedOrder { rows: payments.len(), ..TimedOrder::start(wait, id, reference) }
}

/// Runs the work of an order, and logs the order at its end if it was slow.
pub(in crate::http) fn watch<F: Future + Unpin>(
    mut work: F,
    mut order: TimedOrder,
    monitor: Watched,
) -> impl Future<Output = F::Output> + Unpin {
    poll_fn(move |task| {
        let polled = delays::collect(&mut order.delays, || Pin::new(&mut work).poll(task));
        if polled.is_ready() && order.is_slow() {
            monitor().service().log_slow_order(&order);
        }
        polled
    })
}

/// Returns the trace id in a request's W3C `traceparent` header. Ignores an invalid header.
pub(in crate::http) fn trace_id(request: &HttpRequest) -> Option<u128> {
    static HEADER: HeaderName = HeaderName::from_static("traceparent");
    parse_trace_id(request.headers().get(&HEADER)?.to_str().ok()?)
}

/// Parses `VERSION-TRACE-PARENT-FLAGS`. Versions after 0 may have further fields.
fn parse_trace_id(header: &str) -> Option<u128> {
    let mut fields = header.split('-');
    let mut next_number = |digits: usize| {
        let field = fields.next()?;
        let is_hex = field.len() == digits && field.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        if is_hex { u128::from_str_radix(field, 16).ok() } else { None }
    };
    let version = next_number(2)?;
    let trace = next_number(32)?;
    let parent = next_number(16)?;
    let _flags = next_number(2)?;

    let is_valid = version != 0xff && trace != 0 && parent != 0 && (version > 0 || fields.next().is_none());
    is_valid.then_some(trace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_traceparent_has_a_trace_id() {
        let header = |version: u8, trace: u8, parent: u8| format!("{version:02x}-{trace:032x}-{parent:016x}-01");
        let valid = header(0, 0xab, 1);
        assert_eq!(parse_trace_id(&valid), Some(0xab));
        assert_eq!(parse_trace_id(&(header(1, 0xab, 1) + "-later")), Some(0xab));

        for invalid in [header(0xff, 1, 1), header(0, 0, 1), header(0, 1, 0), format!("{valid}-later")] {
            assert_eq!(parse_trace_id(&invalid), None, "{invalid}");
        }
        for position in 0..valid.len() {
            assert_eq!(parse_trace_id(&valid[..position]), None);
            for wrong in ["", "+", "A", "g", " ", "é", "00", "--"] {
                let mut changed = valid.clone();
                changed.replace_range(position..=position, wrong);
                assert_eq!(parse_trace_id(&changed), None, "{changed}");
            }
        }
    }
}
