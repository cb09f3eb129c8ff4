//! Parses network addresses.

use crate::types::NodeId;

/// Checks that a text is `HOST:PORT`.
pub(crate) fn address(text: &str) -> Result<String, String> {
    let has_host_and_port =
        text.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
    // Peers reject addresses with spaces and other characters.
    if has_host_and_port && text.bytes().all(|byte| byte.is_ascii_graphic()) {
        Ok(text.to_owned())
    } else {
        Err("an address is HOST:PORT in ASCII, such as 127.0.0.1:7001".to_owned())
    }
}

/// Parses `NAME=HOST:PORT`.
pub(crate) fn peer(text: &str) -> Result<(NodeId, String), String> {
    // A list in the environment can have spaces after its commas.
    let (name, at) = text.trim().split_once('=').ok_or("a peer is NAME=HOST:PORT, such as B=127.0.0.1:7002")?;
    Ok((name.parse().map_err(|error| format!("{error}"))?, address(at)?))
}
