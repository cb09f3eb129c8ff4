//! The rules for clients that are bound to one site, and for the tills among them (T4, Q1).

use std::collections::BTreeSet;

use super::{Denial, Grants, Rights};
use crate::types::{AccountPattern, ClientName, NodeId};
use crate::wire::access::BankFacts;
use crate::wire::calls::{CallHandler, Right};
use crate::wire::client::CallBody;

impl Grants {
    /// Returns the site of a till, or `None` for any other client.
    pub(crate) fn till_site(&self) -> Option<NodeId> {
        if self.is_till { self.bound_to } else { None }
    }

    /// Checks that the client may make a call at the node `here`, and may write the texts in it.
    pub(crate) fn allow_at(&self, here: NodeId, bank: &BankFacts, ask: &CallBody) -> Result<(), Denial> {
        match self.bound_to {
            Some(site) if bank.has_left(site) => Err(Denial::SiteHasLeft(site)),
            Some(site) if site != here && !only_reads(ask) => Err(Denial::OtherSite(site)),
            _ if self.without_notes && has_free_text(ask) => Err(Denial::Note),
            _ => Ok(()),
        }
    }
}

impl Rights {
    /// Returns the site of a till, or `None` for any other client.
    pub(crate) fn site_of_till(&self, client: ClientName) -> Option<NodeId> {
        self.clients.get(&client)?.till_site()
    }

    /// Returns the patterns for the customers of a site's tills.
    pub(crate) fn customers_at(&self, site: NodeId) -> &[AccountPattern] {
        self.sites.get(&site).map_or(&[], |limits| &limits.parts)
    }

    /// Returns the patterns of the accounts that pay at tills: the `parts` of all sites, and the groups of accounts that
    /// tills may debit. Without either, any client that may read only some accounts counts as a till.
    pub(crate) fn card_patterns(&self) -> BTreeSet<String> {
        let has_tills = self.clients.values().any(|grants| grants.is_till) || !self.sites.is_empty();
        let tills =
            self.clients.values().filter(|grants| if has_tills { grants.is_till } else { !grants.may_read_all() });

        let debited = tills.flat_map(|grants| &grants.debit).map(|granted| &granted.pattern);
        let parts = self.sites.values().flat_map(|limits| limits.parts.iter());
        parts.chain(debited).filter(|pattern| !pattern.is_one()).map(ToString::to_string).collect()
    }

    /// Returns the sites without `parts` that have a till which reads the sales of other sites, and may debit its own by a
    /// wildcard. Its refund of a top-up would come out of the card with the same name at its site (C6).
    pub(crate) fn sites_that_lack_parts(&self) -> BTreeSet<NodeId> {
        let site_if_at_risk = |grants: &Grants| {
            let site = grants.till_site()?;
            let debits_many =
                grants.debit.iter().any(|granted| !granted.pattern.is_one() && granted.pattern.is_at(site));
            let reads_others = grants.read.iter().chain(&grants.debit).any(|granted| !granted.pattern.is_at(site));
            (debits_many && reads_others && self.customers_at(site).is_empty()).then_some(site)
        };
        self.clients.values().filter_map(site_if_at_risk).collect()
    }

    /// Returns true if a client may get advances at a site. If the site has tills, they make its sales, so an
    /// administrator's permission does not count.
    pub(crate) fn has_borrower(&self, site: NodeId) -> bool {
        let has_tills = self.clients.values().any(|grants| grants.till_site() == Some(site));
        let mut borrowers = self.clients.values().filter(|grants| grants.advance);
        borrowers.any(|grants| grants.bound_to.map_or(!(has_tills && grants.members), |own| own == site))
    }
}

fn only_reads(ask: &CallBody) -> bool {
    let row = ask.row();
    matches!(row.right, Right::Known | Right::Read(_) | Right::ReadAll) || matches!(row.route, CallHandler::Lookup)
}

fn has_free_text(ask: &CallBody) -> bool {
    ask.has_details(|details| details.note.is_some() || !details.metadata.is_empty())
}
