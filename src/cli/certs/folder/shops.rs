//! Names the shops that a renewal does not reach through the voters. Their tills stop when their certificates end.

use std::collections::{BTreeMap, BTreeSet};

use super::{Folder, party_name};
use crate::cli::certs::authority::blocks;
use crate::cli::node::kept::FROM_VOTERS;
use crate::cli::servers::Servers;
use crate::cli::{config, remark};
use crate::input::access_file;
use crate::input::storage::read;
use crate::types::shell::paxbank;
use crate::types::{NodeId, nodes_text};
use crate::wire::access::Party;

/// The extension of the copy of a shop's invitation in the folder.
pub(in crate::cli) const INVITATION: &str = "invitation";

/// The reason why a renewal does not reach a shop.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Obstacle {
    NoIdentity,
    OtherKey,
    OwnAccessFile,
}

impl Folder {
    /// Reports and returns the shops that the renewal of `names`, or of all parties, has not reached.
    pub(in crate::cli::certs) fn report_unreached(&self, names: &[String], keeps_keys: bool) -> BTreeSet<NodeId> {
        let is_wanted = |shop: &NodeId| names.is_empty() || names.iter().any(|name| party_name(name) == shop.as_str());
        let shops: Vec<_> = self.shops().into_iter().filter(is_wanted).map(Party::Node).collect();
        let withdrawn = self.withdrawn_among(shops.iter()).unwrap_or_default();
        let mut unreached: BTreeMap<Obstacle, Vec<NodeId>> = BTreeMap::new();
        for party in shops.into_iter().filter(|shop| !withdrawn.contains(shop)) {
            if let Party::Node(shop) = party
                && let Some(obstacle) = self.obstacle(shop, keeps_keys)
            {
                unreached.entry(obstacle).or_default().push(shop);
            }
        }
        let invite = paxbank("invite").arg(self.path.display());
        for (obstacle, shops) in &unreached {
            let why = match obstacle {
                Obstacle::NoIdentity => {
                    format!("the folder lacks NAME.pem. Run {invite} NAME, follow its advice, and then renew NAME")
                }
                Obstacle::OtherKey => {
                    format!("the server has an earlier key. Run {invite} NAME, and take NAME.toml to each of them")
                }
                Obstacle::OwnAccessFile => {
                    format!("the shop server has its own access file. Take {} to each shop", self.access().display())
                }
            };
            remark(format_args!("the renewal does not reach {}, because {why}", nodes_text(shops)));
        }
        unreached.into_values().flatten().collect()
    }

    /// Returns the shops that have limits or an invitation.
    pub(super) fn shops(&self) -> BTreeSet<NodeId> {
        let limited = access_file::read_even_if_empty(&self.access()).map(|file| file.rights.sites);
        let files = self.path.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
        let invitations = files.filter(|file| file.extension().is_some_and(|kind| kind == INVITATION));
        let invited = invitations.filter_map(|file| file.file_stem()?.to_str()?.parse().ok());
        limited.unwrap_or_default().into_keys().chain(invited).collect()
    }

    fn obstacle(&self, shop: NodeId, keeps_keys: bool) -> Option<Obstacle> {
        let Ok(Some(identity)) = read(&self.file(shop.as_str())) else { return Some(Obstacle::NoIdentity) };
        if !keeps_keys {
            return Some(Obstacle::OtherKey);
        }
        // Without a copy of the invitation, the shop itself reports a certificate that it cannot use.
        let file = self.path.join(format!("{shop}.{INVITATION}"));
        let invitation = read(&file).ok()??;
        if blocks(&invitation, "PRIVATE KEY") != blocks(&identity, "PRIVATE KEY") {
            return Some(Obstacle::OtherKey);
        }
        let settings = config::settings(&file, &invitation).ok()?;
        // The command itself prints how to copy the access file to an invited voter.
        let is_voter = Servers::of(&self.path).has_invited(shop);
        (!is_voter && *settings.get("access")? != [FROM_VOTERS]).then_some(Obstacle::OwnAccessFile)
    }
}
