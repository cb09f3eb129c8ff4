//! Keeps the settings of the first node up to date in a folder that is not on its server.
//!
//! `restore --into` changes only the server's copy. With the old id, the first node could not return after a later loss
//! of its disk. With the old address, the backup and the copies of the access file would go to the wrong machine.

use std::path::Path;

use serde_json::json;

use super::bank::InvitingBank;
use crate::cli::certs::{read_file, rewrite_file};
use crate::cli::servers::{INIT_HEADER, Servers, first_node_file, with_settings};

/// Gives the first node's settings the present id and address, if they are from before a restore. Returns a line for the
/// report in that case.
pub(super) fn follow_restore(folder: &Path, bank: &InvitingBank) -> Result<Option<String>, String> {
    let servers = Servers::of(folder);
    let Some(first) = servers.first().filter(|first| first.restored.is_none()) else { return Ok(None) };
    let named = first.bank.or_else(|| first.genesis().ok().map(|genesis| genesis.id()));
    let file = first_node_file(folder);
    let text = read_file(&file)?.unwrap_or_default();
    if !text.starts_with(INIT_HEADER) || named.is_none_or(|named| !bank.earlier.contains(&named)) {
        return Ok(None);
    }

    let mut settings = vec![("bank", json!(bank.cluster.to_string()))];
    settings.extend(bank.running.get(&first.id).map(|address| ("client-advertise", json!(address))));
    rewrite_file(&file, &with_settings(&file, &text, &settings)?, 0o644)?;
    Ok(Some(format!("{} was from before the restore, and is now up to date. Update your safe copy.", file.display())))
}
