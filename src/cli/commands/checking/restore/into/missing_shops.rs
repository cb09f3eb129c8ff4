//! Finds the shops that were invited after the safe copy of the keys was made.
//!
//! The history has such a shop, but the access file lacks its limits. A limited shop without limits sells nothing.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;

use super::settings::OfficeSettings;
use crate::cli::{Report, remark};
use crate::input::access_file::{self, AccessFile};
use crate::ledger::restore::continuation::Ending;
use crate::types::shell::paxbank;
use crate::types::{NodeId, nodes_text};
use crate::wire::access::Identity;
use crate::wire::connect::is_dial_out;

/// The limited shops of a restored bank that have no section in its access file.
pub(super) struct MissingShops<'a> {
    folder: &'a Path,
    shops: BTreeSet<NodeId>,
}

impl<'a> MissingShops<'a> {
    pub(super) fn find(settings: &'a OfficeSettings, ending: &Ending) -> Self {
        let mut missing = Self { folder: &settings.folder, shops: BTreeSet::new() };
        let access = match settings.flags.access.as_deref().map(access_file::read_even_if_empty) {
            Some(Ok(access)) => access,
            Some(Err(error)) => {
                remark(format_args!("the shops' limits were not checked: {error}"));
                return missing;
            }
            None => return missing,
        };

        let without_limits = ending.shops.iter().copied().filter(|shop| !access.rights.sites.contains_key(shop));
        missing.shops = without_limits.filter(|shop| needs_limits(*shop, &settings.folder, &access, ending)).collect();
        missing
    }

    /// Adds the shops to the end of a report, with the commands that bring them back.
    pub(super) fn add_to(&self, mut report: Report) -> Report {
        report.json["shops_without_limits"] = json!(self.shops);
        if self.shops.is_empty() {
            return report;
        }

        let invite = |shop: &NodeId| paxbank("invite").arg(self.folder.display()).arg(shop).to_string();
        let commands = self.shops.iter().map(invite).collect::<Vec<_>>().join("\n     ");
        let warning = format!(
            "

Warning: access.toml lacks the limits of {}. A limited shop sells nothing without them.
Copy each shop's NAME.toml from its server to this directory, so that the shop keeps its key. Without that file, you
need the CA key, and must take a new NAME.toml to the shop. Then run this between steps 3 and 4:
     {commands}
invite uses the default limits, unless you repeat flags such as --daily. It also replaces the till's token, so take the
new NAME.token to the shop's tills. Skip any shop that is stolen, or that was invited with --unlimited.",
            nodes_text(&self.shops)
        );
        report.human.push_str(&warning);
        report
    }
}

/// Returns true unless a shop is known to be unlimited or revoked.
fn needs_limits(shop: NodeId, folder: &Path, access: &AccessFile, ending: &Ending) -> bool {
    if let Ok(identity) = Identity::read(&folder.join(format!("{shop}.pem"))) {
        let is_revoked = identity.fingerprint().is_some_and(|own| access.rights.withdrawn.contains(&own));
        return identity.is_limited() && !is_revoked;
    }

    // Without its certificate, only the name beside a revoked fingerprint and the shop's address are left. The history
    // does not say whether a shop is limited, but a limited one always dials out.
    let is_revoked = access.text.contains(&format!("\"{shop} sha256:"));
    let address = ending.bank.members().nodes().get(&shop).and_then(|member| member.address.as_deref());
    !is_revoked && address.is_some_and(is_dial_out)
}
