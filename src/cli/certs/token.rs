//! `paxbank certs token`: creates a token, which identifies a client without a certificate.

use std::fs::File;
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;

use super::{ACCESS, remind_of_safe_copy, write_file};
use crate::cli::Report;
use crate::input::access_file;
use crate::input::toml_edit::NewValue;
use crate::types::text_file::read_whole;
use crate::types::{AccountPattern, ClientName};
use crate::wire::access::identity::Fingerprint;
use crate::wire::access::rights::PLAIN;

/// Creates a token for a client without a certificate, and shows the line for the access file.
///
/// With a folder and a client, it replaces that client's token in the folder's access file, and writes the new token to
/// CLIENT.token there. With --debit, it adds the client to that file.
#[derive(Args)]
pub(super) struct MakeToken {
    /// Folder with the access file. The CA key is not needed.
    #[arg(requires = "client")]
    pub(super) folder: Option<PathBuf>,
    /// The client whose token is replaced, such as manager.
    client: Option<ClientName>,
    /// Add a new client, which may spend from these accounts, such as 'card-*@*'.
    #[arg(long, value_name = "PATTERN", value_delimiter = ',', requires = "client")]
    debit: Vec<AccountPattern>,
}

impl MakeToken {
    /// Returns true if the new token exists only in the output.
    pub(super) fn is_read_only(&self) -> bool {
        self.folder.is_none()
    }

    pub(super) fn run(self) -> Result<Report, String> {
        let token = new_token()?;
        if let Some((folder, client)) = self.folder.zip(self.client) {
            return set_token(&folder, client, &self.debit, &token);
        }

        let fingerprint = Fingerprint::of(token.as_bytes());
        let human = format!(
            "{token}\n# give it only to the client, as PAXBANK_TOKEN; add to the access file, below [client.NAME]:\ntokens = \
             [\"{fingerprint}\"]"
        );
        Ok(Report { human, json: json!({ "token": token, "fingerprint": fingerprint.to_string() }) })
    }
}

/// Makes `token` the only token of a client, which is new if it gets `debit`. Fails if that could revoke the wrong one.
fn set_token(folder: &Path, client: ClientName, debit: &[AccountPattern], token: &str) -> Result<Report, String> {
    let access = folder.join(ACCESS);
    let shown = access.display();
    let file = access_file::read_even_if_empty(&access).map_err(|error| error.to_string())?;
    if client.as_str() == PLAIN {
        return Err(format!("{shown} has no client {client} that can have a token. Choose another name."));
    }
    let earlier_tokens = match (file.rights.clients.get(&client), debit.is_empty()) {
        (Some(grants), true) => grants.tokens.len(),
        (None, false) => 0,
        (None, true) => return Err(format!("{shown} has no client {client}. Check the name, or add it with --debit.")),
        (Some(_), false) => {
            return Err(format!("{shown} already has a client {client}. To change its permissions, edit that file."));
        }
    };
    if earlier_tokens > 1 {
        return Err(format!(
            "{client} has several tokens. Create a token with paxbank certs token alone, and replace the right one in \
             {shown}."
        ));
    }

    let section = ["client", client.as_str()];
    let fingerprint = Fingerprint::of(token.as_bytes()).to_string();
    let mut values = vec![NewValue::new(&section, "tokens", json!([fingerprint]))];
    if !debit.is_empty() {
        let patterns: Vec<_> = debit.iter().map(ToString::to_string).collect();
        values.push(NewValue::new(&section, "debit", json!(patterns)));
    }
    access_file::checked_with(&access, &file.text, &values).map_err(|error| error.to_string())?;

    // Write the token before its fingerprint, because a token cannot be recovered from a fingerprint.
    let token_file = folder.join(format!("{client}.token"));
    write_file(&token_file, format!("{token}\n"), 0o600)?;
    access_file::set_values(&access, &values)?;

    remind_of_safe_copy(folder);
    let effect = if earlier_tokens == 0 { "It is accepted" } else { "It replaces the old one" };
    let human = format!("{} has the new token of {client}. {effect} once each node has {shown}.", token_file.display());
    Ok(Report { human, json: json!({ "token_file": token_file, "fingerprint": fingerprint, "access": access }) })
}

/// Returns the token in `PAXBANK_TOKEN`, or in the file that `PAXBANK_TOKEN_FILE` names.
pub(in crate::cli) fn given_token() -> Result<Option<String>, String> {
    let saved = match (std::env::var_os("PAXBANK_TOKEN"), std::env::var_os("PAXBANK_TOKEN_FILE")) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => return Err("PAXBANK_TOKEN and PAXBANK_TOKEN_FILE are both set; unset one".to_owned()),
        (None, Some(file)) => File::open(file).and_then(read_whole),
        (Some(token), None) => {
            // If the token is `$(cat FILE)` of a file in UTF-16, the shell has dropped the zeros, and left the byte
            // order mark.
            let ([0xff, 0xfe, bytes @ ..] | [0xfe, 0xff, bytes @ ..] | bytes) = token.as_encoded_bytes();
            read_whole(bytes)
        }
    };
    let text = saved.map_err(|error| format!("the token of PAXBANK_TOKEN(_FILE) cannot be read: {error}"))?;
    // The output of `paxbank certs token` has further lines.
    Ok(Some(text.trim_start().lines().next().unwrap_or_default().trim_end().to_owned()))
}

pub(in crate::cli) fn new_token() -> Result<String, String> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| format!("cannot get random bytes from this system: {error}"))?;
    let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    // Tools that search published files for secrets recognize this prefix.
    Ok(format!("pxb_{digits}"))
}
