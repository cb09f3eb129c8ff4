//! Windows. The items are documented in `unix`.

pub(crate) mod permissions;

#[cfg(feature = "node")]
pub(crate) mod files;
#[cfg(feature = "node")]
pub(crate) mod process;
#[cfg(feature = "node")]
pub(crate) mod sockets;

#[cfg(feature = "cli")]
pub(crate) mod children;
#[cfg(feature = "cli")]
pub(crate) mod signals;
#[cfg(feature = "cli")]
pub(crate) mod streams;
#[cfg(feature = "cli")]
pub(crate) mod users;
