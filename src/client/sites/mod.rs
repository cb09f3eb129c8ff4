//! Chooses the site that decides a request or answers a read (S10, A7).
//!
//! `deciding.rs` has the rule. It needs a `survey.rs` of the sites, and leaves new requests to `first_choice.rs`.

mod first_choice;
pub(super) mod own_site;
pub(super) mod payer;
mod routing;
pub(super) mod survey;

pub(super) mod deciding;
