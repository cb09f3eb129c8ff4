//! `paxbank certs token`: creates a token, which identifies a client without a certificate.

use clap::Args;
use serde_json::json;

use crate::cli::Report;
use crate::wire::access::identity::Fingerprint;

/// Creates a token for a client without a certificate, and shows the line for the access file.
#[derive(Args)]
pub(super) struct MakeToken {}

impl MakeToken {
    #[expect(clippy::unused_self, reason = "as all commands")]
    pub(super) fn run(self) -> Result<Report, String> {
        let token = new_token()?;
        let fingerprint = Fingerprint::of(token.as_bytes());
        let human = format!(
            "{token}\n# give it only to the client, as PAXBANK_TOKEN; add to the access file, below [client.NAME]:\ntokens = \
             [\"{fingerprint}\"]"
        );
        Ok(Report { human, json: json!({ "token": token, "fingerprint": fingerprint.to_string() }) })
    }
}

pub(in crate::cli) fn new_token() -> Result<String, String> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| format!("this system gives no random bytes: {error}"))?;
    let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    // Tools that search published files for secrets recognize this prefix.
    Ok(format!("pxb_{digits}"))
}
