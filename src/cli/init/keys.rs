//! The credentials and permissions with which a head office begins.

use super::plan::HeadOffice;
use crate::cli::certs::token::new_token;
use crate::cli::certs::{self, ACCESS, ACCESS_FILE_HEADER, write_file};
use crate::wire::access::identity::Fingerprint;

pub(super) const ADMIN: &str = "admin.pem";

/// The files that people hand out, and their purposes.
pub(super) const CREDENTIALS: [(&str, &str); 5] = [
    (ADMIN, "may do everything"),
    (MANAGER, "reads, and freezes, schedules and refunds cards"),
    ("backup.pem", "only reads, for the backup"),
    (MONITOR, "only reads, for Prometheus"),
    ("bank.pem", "is the CA certificate for browsers and tills, and no secret"),
];

const MANAGER: &str = "manager.token";
const MONITOR: &str = "monitor.token";

/// Writes the keys, the tokens and the access file, unless an interrupted run has completed them.
pub(super) fn create(office: &HeadOffice) -> Result<(), String> {
    // The access file is written last.
    let access = office.folder.join(ACCESS);
    if access.exists() {
        return Ok(());
    }

    let hosts = [office.host.as_str(), "localhost", "127.0.0.1"].map(str::to_owned);
    certs::issue_first(&office.folder, office.node, &hosts, &["admin", "backup"])?;

    let write_token = |file: &str| {
        let token = new_token()?;
        write_file(&office.folder.join(file), format!("{token}\n"), 0o600).map(|()| Fingerprint::of(token.as_bytes()))
    };
    write_file(&access, access_text(write_token(MANAGER)?, write_token(MONITOR)?), 0o644)
}

fn access_text(manager: Fingerprint, monitor: Fingerprint) -> String {
    format!(
        r#"{ACCESS_FILE_HEADER}
withdrawn = []

[client.admin]
read = ["*@*"]
debit = ["*@*"]
open = ["*@*"]
may = ["settle", "members", "supply", "freeze", "schedule", "advance"]

[client.manager]
tokens = ["{manager}"]
read = ["*@*"]
debit = ["sales@*"]           # a refund is a payment from the shop's sales
freeze = ["card-*@*"]
schedule = ["card-*@*"]

[client.backup]
read = ["*@*"]

[client.monitor]
tokens = ["{monitor}"]
read = ["*@*"]
"#
    )
}
