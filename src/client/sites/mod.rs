//! Chooses the site that decides a request or answers a read (S10, A7).
//!
//! `router.rs` has the rule, and starts from a `survey.rs` of the sites. `deciding.rs` connects it with the client, and
//! `routing.rs` applies it to the legs of an order. `silent_home.rs` has the steps for a payment whose home is silent.

pub(super) mod deciding;
pub(super) mod own_site;
pub(super) mod payer;
pub(super) mod router;
mod routing;
mod silent_home;
pub(super) mod survey;
