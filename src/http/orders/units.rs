//! Checks that the amounts of a request are meant in the units of their accounts (L11, U5).
//!
//! A *unit* is what an account counts, such as EUR or points. Amounts are whole numbers of its smallest part.

use std::time::Duration;

use actix_web::http::StatusCode;

use crate::client::{Client, OneLeg, Refusal};
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::Problem;
use crate::output::json;
use crate::types::{AccountId, UnitTable};

/// Timeout for reading the bank's units.
const UNIT_WITHIN: Duration = Duration::from_secs(5);

/// Rejects amounts with a decimal point if a unit of the bank has decimals: `20.0` could mean 20.00, or 20 of the
/// smallest part.
pub(in crate::http) async fn check_unambiguous(
    caller: &HttpCaller,
    mut amounts: impl Iterator<Item = &json::Units>,
) -> Result<(), Problem> {
    if !amounts.any(|amount| amount.has_point) {
        return Ok(());
    }
    let units = Box::pin(read_units(caller)).await?;
    let Some(unit) = units.iter().find(|unit| unit.decimals() > 0) else { return Ok(()) };
    let message = format!(
        "An amount with a decimal point is ambiguous in {}. Send a whole number of the smallest unit, such as cents.",
        unit.name()
    );
    Err(Problem::usage(message))
}

async fn read_units(caller: &HttpCaller) -> Result<UnitTable, Problem> {
    Ok(caller.client().await?.units(UNIT_WITHIN).await?)
}

/// Checks that each leg's payer counts in the unit that the request names. `named` pairs each such name with its leg.
pub(super) async fn check_units(client: &Client, named: &[(&str, &OneLeg)]) -> Result<(), Problem> {
    // A leg with a fault is not sent anyway.
    let legs = named.iter().filter(|(_, leg)| leg.fault.is_none());
    let payers: Vec<_> = legs.map(|(name, leg)| (*name, leg.from.first())).collect();
    check_units_of(client, &payers).await
}

/// Checks that each account counts in the unit whose name is paired with it.
///
/// The bank may have a unit that `client` does not know yet. So [`Client::units_for_parsing`] records which units this
/// check has used, and the home rejects a later call of `client` with an account in a newer unit (U5).
pub(super) async fn check_units_of(client: &Client, named: &[(&str, AccountId)]) -> Result<(), Problem> {
    if named.is_empty() {
        return Ok(());
    }
    // Returns the first account that counts in another unit than the named one, and its actual unit.
    let first_misnamed = |units: &UnitTable| {
        let (_, account) =
            named.iter().find(|(name, account)| !name.eq_ignore_ascii_case(units.of(*account).name()))?;
        Some((*account, units.of(*account)))
    };
    if first_misnamed(&Box::pin(client.units_for_parsing(UNIT_WITHIN)).await?).is_none() {
        return Ok(());
    }
    // The caller may know a unit that this client has not heard of yet. Ask a node, and check again.
    client.expect_new_units();
    let Some((account, unit)) = first_misnamed(&Box::pin(client.units_for_parsing(UNIT_WITHIN)).await?) else {
        return Ok(());
    };
    let actual = if unit.is_none() { "no unit" } else { unit.name() };
    let message = format!("{account} uses {actual}, but the request names another unit. Nothing was sent.");
    Err(Problem::new(StatusCode::BAD_REQUEST, &Refusal::OtherUnit, message))
}
