//! Sites that spend the money of other homes, also while they are cut off.

#[cfg(feature = "http")]
mod advances;
mod all_sites;
#[cfg(feature = "http")]
mod alone;
pub mod cards;
mod counter;
#[cfg(all(feature = "http", target_os = "linux"))]
mod lines;
#[cfg(all(feature = "http", target_os = "linux"))]
mod nat;
#[cfg(feature = "http")]
mod needs;
mod paid_twice;
pub mod parts;
#[cfg(feature = "http")]
mod tills;
