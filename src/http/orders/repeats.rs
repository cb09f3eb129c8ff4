//! Rejects an order that would take effect twice if its request were repeated.
//!
//! HTTP libraries and proxies silently repeat a request whose connection has died. Only a reference, an id or an
//! `Idempotency-Key` can reveal such a copy, because two equal sales are valid.

use super::new_payment::NewPayment;
use crate::client::Intent;
use crate::http::attempts::key::Key;
use crate::http::requests::answer::Problem;
use crate::http::requests::waiting::OrderTerms;

const DANGER: &str = "so it could be executed twice if a library or a proxy repeats the request. Nothing was done.";

/// Checks that a single payment or a new hold can be told from its copies.
pub(super) fn check_order(order: &NewPayment, key: Option<&Key>, terms: OrderTerms) -> Result<(), Problem> {
    if key.is_some() || !needs_key(order, terms) {
        return Ok(());
    }
    let advice = advice(order);
    Err(Problem::usage(format!("The order has no reference, id or Idempotency-Key, {DANGER} {advice}")))
}

/// Checks that a batch has a key, or that each of its rows can be told from its copies.
pub(super) fn check_batch(rows: &[Box<NewPayment>], key: Option<&Key>, terms: OrderTerms) -> Result<(), Problem> {
    if key.is_some() {
        return Ok(());
    }
    let Some(position) = rows.iter().position(|row| needs_key(row, terms)) else { return Ok(()) };

    // The reference of a batch becomes that of its rows, so it would move their decisions too.
    let advice = match rows.iter().find(|row| needs_key(row, terms) && reference_moves_decision(row)) {
        Some(row) => format!("Change each row that has none. {}", advice(row)),
        None => r#"Add a unique reference to each row, or to the batch, such as "reference": "batch-17"."#.to_owned(),
    };
    Err(Problem::usage(format!(
        "transfers[{position}] has no reference or id, and the batch has no reference or Idempotency-Key, {DANGER} \
         {advice}"
    )))
}

fn needs_key(order: &NewPayment, terms: OrderTerms) -> bool {
    let is_identified = order.id.is_some() || order.own_reference().is_some();
    // A hold ends only once.
    let ends_hold = order.from_hold.is_some();
    // The client rejects these with other advice: such a refund needs a reference, and giving up needs the first key.
    let is_checked_later = order.of.is_some() || terms.intent == Intent::GiveUp;

    !(is_identified || ends_hold || is_checked_later)
}

fn reference_moves_decision(order: &NewPayment) -> bool {
    order.at.is_some() && order.alone != Some(true)
}

fn advice(order: &NewPayment) -> &'static str {
    if reference_moves_decision(order) {
        "Add an \"id\", which is a new ULID or version 7 UUID, or add a \"reference\" together with \"alone\": true. A \
         reference without \"alone\" would move the decision from the site in \"at\" to the payer's home site."
    } else {
        r#"Add a reference that is unique to this order, such as "reference": "order-1042"."#
    }
}
