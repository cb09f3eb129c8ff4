//! The parts of an access file that are about limited sites and their tills (T3, T4).
//!
//! Released programs name all fields of [`Rights`], so that type cannot have them.

use std::collections::{BTreeMap, BTreeSet};

use super::rights::Denial;
use super::settings::NodeSettings;
use super::{BankFacts, Rights};
use crate::ledger::SiteLimits;
use crate::types::{AccountPattern, ClientName, NodeId};
use crate::wire::calls::{CallHandler, Right};
use crate::wire::client::CallBody;

#[derive(Clone, Debug, Default)]
pub(crate) struct Restrictions {
    pub(crate) sites: BTreeMap<NodeId, SiteLimits>,
    pub(crate) settings: BTreeMap<NodeId, NodeSettings>,
    /// The clients that can only read at all other nodes than this one.
    pub(crate) bound_to: BTreeMap<ClientName, NodeId>,
    /// The clients in `bound_to` that are tills of their site (Q1).
    pub(crate) tills: BTreeSet<ClientName>,
    /// The clients that may write neither notes nor metadata.
    pub(crate) without_notes: BTreeSet<ClientName>,
}

impl Restrictions {
    /// Returns the site of a till, or `None` for any other client.
    pub(crate) fn site_of_till(&self, client: ClientName) -> Option<NodeId> {
        self.tills.get(&client).and_then(|till| self.bound_to.get(till)).copied()
    }

    /// Returns the patterns for the customers of a till, or `None` for any other client.
    pub(crate) fn customers_of(&self, client: ClientName) -> Option<&[AccountPattern]> {
        let site = self.site_of_till(client)?;
        Some(self.sites.get(&site).map_or(&[], |limits| &limits.parts))
    }

    /// Returns the patterns of the accounts that pay at tills: the `parts` of all sites, and the groups of accounts that
    /// tills may debit. Without either, any client that may read only some accounts counts as a till.
    pub(crate) fn card_patterns(&self, rights: &Rights) -> BTreeSet<String> {
        let has_tills = !self.tills.is_empty() || !self.sites.is_empty();
        let tills = rights
            .clients
            .iter()
            .filter(|(name, grants)| if has_tills { self.tills.contains(*name) } else { !grants.may_read_all() });
        let debited = tills.flat_map(|(_, grants)| &grants.debit).map(|granted| &granted.pattern);
        let parts = self.sites.values().flat_map(|limits| limits.parts.iter());
        parts.chain(debited).filter(|pattern| !pattern.is_one()).map(ToString::to_string).collect()
    }

    /// Returns the sites without `parts` that have a till which reads the sales of other sites, and may debit its own by a
    /// wildcard. Its refund of a top-up would come out of the card with the same name at its site (C6).
    pub(crate) fn sites_that_lack_parts(&self, rights: &Rights) -> BTreeSet<NodeId> {
        let site_if_at_risk = |till: &ClientName| {
            let site = *self.bound_to.get(till)?;
            let grants = rights.clients.get(till)?;
            let debits_many =
                grants.debit.iter().any(|granted| !granted.pattern.is_one() && granted.pattern.is_at(site));
            let reads_others = grants.read.iter().chain(&grants.debit).any(|granted| !granted.pattern.is_at(site));
            (debits_many && reads_others && self.customers_of(*till)?.is_empty()).then_some(site)
        };
        self.tills.iter().filter_map(site_if_at_risk).collect()
    }

    /// Returns true if a client may get advances at a site. If the site has tills, they make its sales, so an
    /// administrator's permission does not count.
    pub(crate) fn has_borrower(&self, rights: &Rights, site: NodeId) -> bool {
        let has_tills = self.tills.iter().any(|till| self.site_of_till(*till) == Some(site));
        rights
            .clients
            .iter()
            .filter(|(_, grants)| grants.may_advance())
            .any(|(name, grants)| self.bound_to.get(name).map_or(!(has_tills && grants.members), |own| *own == site))
    }

    /// Checks a call of a client at the node `here`.
    pub(crate) fn check(
        &self,
        client: ClientName,
        here: NodeId,
        bank: &BankFacts,
        ask: &CallBody,
    ) -> Result<(), Denial> {
        match self.bound_to.get(&client).copied() {
            Some(site) if bank.has_left(site) => Err(Denial::SiteHasLeft(site)),
            Some(site) if site != here && !only_reads(ask) => Err(Denial::OtherSite(site)),
            _ if self.without_notes.contains(&client) && has_free_text(ask) => Err(Denial::Note),
            _ => Ok(()),
        }
    }
}

fn only_reads(ask: &CallBody) -> bool {
    let row = ask.row();
    matches!(row.right, Right::Known | Right::Read(_) | Right::ReadAll) || matches!(row.route, CallHandler::Lookup)
}

fn has_free_text(ask: &CallBody) -> bool {
    ask.has_details(|details| details.note.is_some() || !details.metadata.is_empty())
}
