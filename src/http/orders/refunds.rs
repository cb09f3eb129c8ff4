//! Requests for refunds that name only their payment (Q3).

use actix_web::{HttpRequest, HttpResponse, post, web};
use serde::Deserialize;
use utoipa::ToSchema;

use super::new_payment::{NewPayment, given_amount};
use super::payments::pay;
use crate::http::attempts::key::AnyKey;
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::body::Body;
use crate::http::requests::waiting::WaitParams;
use crate::output::json::{self, OutcomeJson};
use crate::types::{NodeId, ShortList, TransferId};

/// A refund to make.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewRefund {
    /// Reference or id of the payment.
    #[schema(min_length = 1, max_length = 64)]
    of: String,
    /// The refund's own reference, up to 64 bytes. Required, unless the header `Idempotency-Key` replaces it.
    #[schema(max_length = 64)]
    reference: Option<String>,
    /// The amount, as a whole number of the minor unit. If it is omitted, all that is left of the payment is refunded.
    /// It cannot be `null`.
    #[serde(default, deserialize_with = "given_amount")]
    #[schema(nullable = false)]
    amount: Option<json::Units>,
    /// Name of the unit in which the amount is meant. The request fails if the payment has another one.
    unit: Option<String>,
    /// Any other text, up to 140 bytes.
    #[schema(max_length = 140)]
    note: Option<String>,
    /// Id of the refund [default: a new id].
    id: Option<TransferId>,
    /// The site that approves the refund locally [default: the till's site, or else the site that received the money].
    at: Option<NodeId>,
    /// The site at which the payers get the money [default: that of a till, or else their homes].
    to_at: Option<NodeId>,
    /// Pass over closed accounts.
    #[serde(default)]
    up_to: bool,
    /// The account that made the payment. Send it whenever `of` is a reference, because other payers may have used the
    /// same one. If there were several payers, send the list or any one of them. If it is omitted or `null`, the payment
    /// can be that of any payer.
    from: Option<ShortList>,
    /// The refund's own keys and values. It inherits none from its payment.
    metadata: Option<json::NewMetadata>,
}

/// Refunds a payment, in full or in part.
///
/// The money goes back to the accounts that paid, starting with the last one. A retry with the same `reference` returns
/// the first amount. If several payments match `of` and `from`, the reason is `several`, and lists their `ids`.
#[utoipa::path(
    tag = "payments",
    params(WaitParams, AnyKey),
    request_body = NewRefund,
    responses(
        (status = 200, description = "The refund is made.", body = OutcomeJson),
        (status = 202, description = "The refund is made, and not settled yet.", body = OutcomeJson),
        (status = 409, description = "The refund is not made.", body = OutcomeJson),
        (status = 504, description = "The outcome is unknown after the timeout. Repeat the request.", body = OutcomeJson),
        Problems,
    )
)]
#[post("/refunds")]
pub(in crate::http) async fn refund_payment(
    caller: HttpCaller,
    request: HttpRequest,
    waiting: web::Query<WaitParams>,
    refund: Body<NewRefund>,
) -> Result<HttpResponse, Problem> {
    let NewRefund { of, reference, amount, unit, note, id, at, to_at, up_to, from, metadata } = refund.0;
    let refund = NewPayment {
        of: Some(of),
        reference,
        amount: amount.into(),
        unit,
        note,
        id,
        at,
        to_at,
        up_to,
        from,
        metadata,
        ..NewPayment::default()
    };
    pay(caller, &request, waiting.terms(&request), Box::new(refund)).await
}
