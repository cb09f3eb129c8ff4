//! The parties of a bank, nodes and clients, as their certificates name them.
//!
//! A *limited site* is a node without a vote whose key may be stolen, so the voters limit what it can settle.

use std::fmt;
use std::str::FromStr;

use rustls::pki_types::CertificateDer;

use crate::types::{ClientName, NodeId};

/// A party of a bank. Its certificate names it in a URI: `paxbank:node/A` or `paxbank:client/shop`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Party {
    /// A node, also a limited site: `paxbank:site/north`.
    Node(NodeId),
    /// A client.
    Client(ClientName),
}

/// The scheme of these URIs. A certificate may also have other names.
const SCHEME: &str = "paxbank:";

/// The beginning of the URI of a limited site (T1).
const LIMITED_SITE: &str = "paxbank:site/";

/// Returns true if a certificate names a limited site.
pub(super) fn is_limited(certificate: &CertificateDer<'_>) -> bool {
    let certificate = webpki::EndEntityCert::try_from(certificate);
    certificate.is_ok_and(|certificate| certificate.valid_uri_names().any(|name| name.starts_with(LIMITED_SITE)))
}

impl Party {
    /// Returns the URI in the certificate of this party.
    pub(crate) fn uri(self, is_limited: bool) -> String {
        match self {
            Self::Node(name) if is_limited => format!("{LIMITED_SITE}{name}"),
            _ => self.to_string(),
        }
    }

    /// Returns the party that a certificate names.
    pub fn of(certificate: &CertificateDer<'_>) -> Result<Self, String> {
        let certificate = webpki::EndEntityCert::try_from(certificate)
            .map_err(|error| format!("its certificate cannot be read ({error})"))?;
        let mut names = certificate.valid_uri_names().filter(|name| name.starts_with(SCHEME));
        let name = names.next().ok_or_else(|| {
            "its certificate names no node or client. It needs the URI paxbank:node/NAME or paxbank:client/NAME as a \
             subjectAltName"
                .to_owned()
        })?;
        match names.next() {
            Some(other) => {
                Err(format!("its certificate has two names, {name:?} and {other:?}, but only one is allowed"))
            }
            None => name.parse(),
        }
    }
}

impl FromStr for Party {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = |why: String| format!("{text:?} names no node or client: {why}");
        let of_kind = |kind| text.strip_prefix(SCHEME)?.strip_prefix(kind);
        match (of_kind("node/").or(text.strip_prefix(LIMITED_SITE)), of_kind("client/")) {
            (Some(name), _) => name.parse().map(Self::Node).map_err(|error| wrong(error.to_string())),
            (_, Some(name)) => name.parse().map(Self::Client).map_err(|error| wrong(error.to_string())),
            _ => Err(wrong("it has to be paxbank:node/NAME or paxbank:client/NAME".to_owned())),
        }
    }
}

/// Formats the URI.
impl fmt::Display for Party {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(name) => write!(f, "{SCHEME}node/{name}"),
            Self::Client(name) => write!(f, "{SCHEME}client/{name}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn party_names_round_trip_and_are_case_sensitive() {
        for party in ["paxbank:node/A", "paxbank:client/shop"] {
            assert_eq!(party.parse::<Party>().unwrap().to_string(), party);
        }
        for wrong in
            ["", "A", "paxbank:node/", "paxbank:Node/A", "PAXBANK:node/A", "paxbank:node/A B", "paxbank:client/*"]
        {
            assert!(wrong.parse::<Party>().is_err(), "{wrong}");
        }
    }
}
