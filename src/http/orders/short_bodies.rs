//! Schemas of the bodies that have a long form, and a short one without the accounts.
//!
//! The long form keeps its required fields, because generated clients take these as positional arguments.

use utoipa::openapi::schema::AnyOfBuilder;
use utoipa::openapi::{Ref, RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::hold_ends::HoldAccounts;
use super::new_payment::NewPayment;

/// A payment in a batch. With `of` or `from_hold`, it needs no accounts.
pub(in crate::http) enum BatchPayment {}

/// The body of a release. The hold's id suffices to find its accounts.
pub(in crate::http) enum Release {}

impl PartialSchema for BatchPayment {
    fn schema() -> RefOr<Schema> {
        long_or_short::<NewPayment>("ShortPayment")
    }
}

impl ToSchema for BatchPayment {}

impl PartialSchema for Release {
    fn schema() -> RefOr<Schema> {
        long_or_short::<HoldAccounts>("ShortRelease")
    }
}

impl ToSchema for Release {}

/// Returns a schema that allows `Long`, or the same fields if none is required.
fn long_or_short<Long: ToSchema>(short_title: &str) -> RefOr<Schema> {
    let mut short = Long::schema();
    if let RefOr::T(Schema::Object(object)) = &mut short {
        object.required.clear();
        object.title = Some(short_title.to_owned());
    }
    Schema::AnyOf(AnyOfBuilder::new().item(Ref::from_schema_name(Long::name())).item(short).build()).into()
}
