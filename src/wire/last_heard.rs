//! The last contact with a site that is off. It tells whether that site may have unsettled entries (V10).

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::types::time::time_text;

/// The last contact with a site to which a node has no link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LastHeard {
    /// The time by the clock of the node, in milliseconds since 1970.
    pub at_ms: u64,
    /// True if the site stopped at that time, and the node's chain has all its entries. It may have started since
    /// without a connection.
    pub is_closed: bool,
}

impl LastHeard {
    /// Describes a site that may never have been heard.
    pub(crate) fn text(last: Option<Self>) -> String {
        last.map_or_else(|| "no recent contact, and may have unsettled entries".to_owned(), |last| last.to_string())
    }
}

impl fmt::Display for LastHeard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = time_text(self.at_ms);
        match self.is_closed {
            true => write!(f, "stopped with everything settled at {time}"),
            false => write!(f, "last contact at {time}, and may have unsettled entries"),
        }
    }
}
