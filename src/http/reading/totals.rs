//! The request for totals of payments by metadata.

use actix_web::{HttpRequest, HttpResponse, get};
use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use utoipa::IntoParams;

use super::lists::PaymentConditions;
use super::metadata::MetadataFilter;
use crate::client::TotalsError;
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::large;
use crate::http::requests::queries::QueryParams;
use crate::http::requests::waiting::Within;
use crate::output::json::PaymentTotalsJson;

/// Permits for totals. Each request has all its lines in memory.
static TOTALS: Semaphore = Semaphore::const_new(2);

/// Parameters of totals.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct TotalsParams {
    /// Up to three metadata keys, separated by commas, such as `model,team` [default: one line for each unit].
    #[param(required = false)]
    group_by: Option<String>,
    /// Timeout for each 1,000 payments, in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

/// Totals the settled payments that match all filters, by the values of their metadata.
///
/// The filters and permissions are those of `/v1/payments`, but `unsettled` is rejected. A refund counts under the
/// metadata and the date of its sale. A timeout, or more than 100,000 lines, is an error and never a partial sum.
#[utoipa::path(
    tag = "payments",
    params(TotalsParams, PaymentConditions, MetadataFilter),
    responses((status = 200, description = "The totals.", body = PaymentTotalsJson), Problems)
)]
#[get("/payments/totals")]
pub(in crate::http) async fn get_payment_totals(
    caller: HttpCaller,
    request: HttpRequest,
) -> Result<HttpResponse, Problem> {
    let mut params = QueryParams::of(&request);
    let TotalsParams { group_by, within_ms } = params.take()?;
    let query = PaymentConditions::read(params, &caller).await?;

    let Ok(Ok(_permit)) = timeout(within_ms.0, TOTALS.acquire()).await else {
        return Err(Problem::busy("Other totals are being computed. Try again."));
    };
    let client = caller.in_time().client().await?;

    let totals = match client.payment_totals(&query, &keys_in(group_by.as_deref()), within_ms.0).await {
        Ok(totals) => totals,
        Err(TotalsError::Client(error)) => return Err(error.into()),
        Err(error) => return Err(Problem::usage(error.to_string())),
    };
    let lines = totals.told.lines.len();
    Ok(large::json(lines, move || PaymentTotalsJson::new(&keys_in(group_by.as_deref()), totals)).await)
}

fn keys_in(list: Option<&str>) -> Vec<&str> {
    list.into_iter().flat_map(|keys| keys.split(',')).map(str::trim).collect()
}
