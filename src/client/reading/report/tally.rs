//! Adds up a report from the pages of a node.

use std::collections::BTreeMap;

use super::{PeriodSums, ReportLine, ReportQuery};
use crate::types::names::fragment::NameFragment;
use crate::types::text::SearchText;
use crate::types::{AccountId, Height, NodeId, Unit, UnitTable};
use crate::wire::report::ReportPage;

/// The name of the line out of which new money is paid. No account or site can have it.
const NEW_MONEY: &str = "(new money)";

/// The meaning of [`ReportQuery::contains`].
pub(super) enum NameFilter {
    All,
    /// Selects lines of a report by site.
    Sites,
    /// Selects accounts, before they are added up.
    Accounts(Box<str>),
}

impl NameFilter {
    pub(super) fn new<'s>(query: &ReportQuery, mut sites: impl Iterator<Item = &'s NodeId>) -> Self {
        let Some(text) = query.contains.as_deref() else { return Self::All };
        let search = SearchText::new(text);
        let names_site = query.by_site && sites.any(|site| search.is_in(site.as_str()));
        if names_site { Self::Sites } else { Self::Accounts(text.into()) }
    }

    /// Returns the text by which the node can skip accounts. `None` if the filter may select a line that sums up
    /// accounts of other names: that of a site, or that of new money.
    pub(super) fn fragment_for_node(&self) -> Option<NameFragment> {
        match self {
            Self::Accounts(text) if !SearchText::new(text).is_in(NEW_MONEY) => text.parse().ok(),
            _ => None,
        }
    }

    /// Returns true if only the client can select the accounts, so that the node must not add them up by site.
    pub(super) fn needs_names_of_accounts(&self) -> bool {
        matches!(self, Self::Accounts(_)) && self.fragment_for_node().is_none()
    }
}

/// The sums of all accounts for a period, as far as they were read.
#[derive(Default)]
pub(super) struct PeriodTally {
    by_account: BTreeMap<AccountId, PeriodSums>,
    /// The money that was created in the period, by the account that got it.
    created: BTreeMap<AccountId, i128>,
    pub(super) has_advances: bool,
    pub(super) height: Height,
}

impl PeriodTally {
    pub(super) fn add_page(&mut self, page: &ReportPage) {
        self.height = page.height;
        self.has_advances = self.has_advances || page.has_advances;
        for (account, sums) in &page.lines {
            self.by_account.entry(*account).or_default().add(sums);
        }
        for (account, amount) in &page.created {
            *self.created.entry(*account).or_default() += i128::from(amount.units());
        }
    }

    pub(super) fn accounts_len(&self) -> usize {
        self.by_account.len()
    }

    /// Returns true if any account has such a sum.
    pub(super) fn has_any(&self, sum: impl Fn(&PeriodSums) -> i128) -> bool {
        self.by_account.values().any(|sums| sum(sums) != 0)
    }

    /// Returns the lines of one of these units that have any sums, and meet the query.
    pub(super) fn lines(
        &self,
        query: &ReportQuery,
        filter: &NameFilter,
        units: &UnitTable,
        unit: Unit,
    ) -> Vec<ReportLine> {
        let is_wanted =
            |account: AccountId| units.of(account) == unit && query.site.is_none_or(|site| site == account.home());
        let search = query.contains.as_deref().map(SearchText::new);
        let matches = |name: &str| search.as_ref().is_none_or(|search| search.is_in(name));
        let mut by_name: BTreeMap<String, PeriodSums> = BTreeMap::new();
        for (account, sums) in self.by_account.iter().filter(|(account, _)| is_wanted(**account)) {
            let site = account.home().to_string();
            let name = format!("{}@{site}", account.name());
            if matches(if matches!(filter, NameFilter::Sites) { &site } else { &name }) {
                by_name.entry(if query.by_site { site } else { name }).or_default().add(sums);
            }
        }
        // New money is paid out of a line of its own, so that each credit has its debit. That line opens and closes
        // with nothing, so that the totals are those of the accounts.
        let created = self.created.iter().filter(|(account, _)| is_wanted(**account)).map(|(_, sum)| sum).sum();
        let created = PeriodSums { new_money: created, debits: created, ..PeriodSums::default() };
        let all = by_name.into_iter().chain(matches(NEW_MONEY).then(|| (NEW_MONEY.to_owned(), created)));
        all.filter(|(_, sums)| {
            *sums != PeriodSums { before: if query.moved { sums.before } else { 0 }, ..PeriodSums::default() }
        })
        .map(|(name, sums)| ReportLine { name, unit, sums })
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_skips_accounts_only_if_no_line_needs_them() {
        let is_sent = |text: &str, by_site| {
            let query = ReportQuery { contains: Some(text.into()), by_site, ..ReportQuery::new(0..1) };
            NameFilter::new(&query, ["north".parse().unwrap()].iter()).fragment_for_node().is_some()
        };
        assert!(is_sent("Sales@", false) && is_sent("card-", true));
        assert!(!is_sent("north", true) && !is_sent("MONEY", false) && !is_sent("", false) && !is_sent("ß", false));
    }
}
