//! Versions of the client protocol.

use super::client::CallBody;
use crate::ledger::level::versions_of;

/// Lowest version of the client protocol that this program speaks.
pub const CLIENT_PROTOCOL_VERSION: u32 = 14;

/// Newest version of the client protocol that this program speaks.
///
/// Each side sends the lowest and the newest version that it speaks. The connection uses the highest version that both
/// speak, and neither side sends anything that is new in a later one.
pub const CLIENT_PROTOCOL_NEWEST: u32 = 15;

/// The first version in which a site ends a hold for all its payers, also for those that a leg leaves out (Q9).
pub(crate) const VERSION_WITH_WHOLE_HOLDS: u32 = 15;

/// The lowest version that this client offers in its `hello`. Every node speaks it or a later one, so an outdated node
/// answers with its own versions, and the client can report that the node is the one to upgrade.
const VERSION_OFFERED: u32 = 2;

impl CallBody {
    /// Returns the first call of a client.
    pub fn hello(token: Option<&str>) -> Self {
        Self::Hello { version: VERSION_OFFERED, newest: CLIENT_PROTOCOL_NEWEST, token: token.map(str::to_owned) }
    }
}

/// Returns the lowest version with which a client can read the logs and blocks of a chain at this format level.
pub const fn client_protocol_for(level: u8) -> u32 {
    versions_of(level).protocol
}

/// Checks that this program shares a version with the `other` side, which speaks all from `version` to `newest`.
/// `own` and `other` are "node" and "client".
///
/// # Errors
/// The advice which of the two to upgrade.
pub(crate) fn check_versions(own: &str, other: &str, version: u32, newest: u32) -> Result<(), String> {
    if newest.max(version) < CLIENT_PROTOCOL_VERSION {
        return Err(format!(
            "The {other} is too old for this {own}, which needs version {CLIENT_PROTOCOL_VERSION} of the client \
             protocol. Upgrade the {other}."
        ));
    }
    if version > CLIENT_PROTOCOL_NEWEST {
        return Err(format!(
            "This {own} is too old for the {other}, which needs version {version} of the client protocol. Upgrade the \
             {own}."
        ));
    }
    Ok(())
}
