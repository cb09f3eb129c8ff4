//! Adds up a report, from the pages of a node or from the entries of a chain.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::{PeriodSums, ReportLine, ReportQuery};
use crate::ledger::{Action, Block, Change, Details, DueMark, Entry, Genesis};
use crate::types::names::fragment::NameFragment;
use crate::types::text::SearchText;
use crate::types::{AccountId, Amount, Height, NodeId, TransferId, Unit, UnitTable};
use crate::wire::report::{Booking, ReportPage};

/// The name of the line out of which new money is paid. No account or site can have it.
const NEW_MONEY: &str = "(new money)";

/// The meaning of [`ReportQuery::contains`].
pub(super) enum NameFilter<'a> {
    All,
    /// Selects lines of a report by site.
    Sites,
    /// Selects accounts, before they are added up.
    Accounts(&'a str),
}

impl<'a> NameFilter<'a> {
    pub(super) fn new<'s>(query: &'a ReportQuery, mut sites: impl Iterator<Item = &'s NodeId>) -> Self {
        let Some(text) = query.contains.as_deref() else { return Self::All };
        let search = SearchText::new(text);
        let names_site = query.by_site && sites.any(|site| search.is_in(site.as_str()));
        if names_site { Self::Sites } else { Self::Accounts(text) }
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
    period_ms: Range<u64>,
    by_account: BTreeMap<AccountId, PeriodSums>,
    /// All accounts of the bank.
    opened: BTreeSet<AccountId>,
    /// The money that was created in the period, by the account that got it.
    created: BTreeMap<AccountId, i128>,
    /// The ids of the sweeps, whose refunds are negative breakage.
    sweeps: BTreeSet<TransferId>,
    pub(super) has_advances: bool,
    pub(super) height: Height,
}

impl PeriodTally {
    pub(super) fn new(genesis: &Genesis, period_ms: Range<u64>) -> Self {
        let sums = |opening: Amount| PeriodSums { before: opening.units().into(), ..PeriodSums::default() };
        let by_account = genesis.balances().entries().map(|(account, opening)| (account, sums(*opening))).collect();
        Self { period_ms, by_account, opened: genesis.balances().names().collect(), ..Self::default() }
    }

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

    /// Returns true if any account has such a sum.
    pub(super) fn has_any(&self, sum: impl Fn(&PeriodSums) -> i128) -> bool {
        self.by_account.values().any(|sums| sum(sums) != 0)
    }

    pub(super) fn add_block(&mut self, block: &Block) {
        self.height = block.height();
        if let Some(Change::Supply(more)) = block.change() {
            let time_ms = more.id.unix_ms();
            let amount = i128::from(more.added().units());
            self.book(more.to, time_ms, amount, Booking::Settled);
            *self.created.entry(more.to).or_default() += if self.period_ms.contains(&time_ms) { amount } else { 0 };
        }
        for (entry, time_ms, details) in block.entries() {
            self.add_entry(&entry, time_ms, details, Booking::Settled);
        }
    }

    pub(super) fn add_unsettled(&mut self, entry: &Entry, time_ms: Option<u64>, details: Option<&Details>) {
        self.add_entry(entry, time_ms, details, Booking::Unsettled);
    }

    fn add_entry(&mut self, entry: &Entry, time_ms: Option<u64>, details: Option<&Details>, booking: Booking) {
        let sweep = Booking::Due(DueMark::Expired);
        let returns_sweep = details.and_then(|details| details.refund_of).is_some_and(|id| self.sweeps.contains(&id));
        let booking = Booking::special(details).unwrap_or(if returns_sweep { sweep } else { booking });
        self.sweeps.extend((booking == sweep && !returns_sweep).then_some(entry.operation.id));
        self.has_advances |= booking == Booking::Debt;
        let time_ms = time_ms.unwrap_or(entry.operation.id.unix_ms());
        match entry.operation.action {
            Action::Open { account } => drop(self.opened.insert(account)),
            Action::Transfer { from, to, amount } if self.whole_of(from) != self.whole_of(to) => {
                self.book(from, time_ms, -i128::from(amount.units()), booking);
                self.book(to, time_ms, amount.units().into(), booking);
            }
            _ => {}
        }
    }

    /// Adds a credit to an account, or a debit if `amount` is negative.
    fn book(&mut self, account: AccountId, time_ms: u64, amount: i128, booking: Booking) {
        self.by_account.entry(account).or_default().book(&self.period_ms, time_ms, amount, booking);
    }

    /// Returns the account that a remote part belongs to. An account with the name
    /// of a remote part is one only if that account exists (S1).
    fn whole_of(&self, account: AccountId) -> AccountId {
        Some(account.whole()).filter(|whole| self.opened.contains(whole)).unwrap_or(account)
    }

    /// Returns the lines of one of these units that have any sums, and meet the query.
    pub(super) fn lines(
        &self,
        query: &ReportQuery,
        filter: &NameFilter<'_>,
        units: &UnitTable,
        unit: Unit,
    ) -> Vec<ReportLine> {
        let is_wanted = |account: AccountId| {
            units.of(account) == unit && query.site.is_none_or(|site| site == self.whole_of(account).home())
        };
        let search = query.contains.as_deref().map(SearchText::new);
        let matches = |name: &str| search.as_ref().is_none_or(|search| search.is_in(name));
        let mut by_name: BTreeMap<String, PeriodSums> = BTreeMap::new();
        for (account, sums) in self.by_account.iter().filter(|(account, _)| is_wanted(**account)) {
            let account = self.whole_of(*account);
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
    use crate::ledger::{DebtMark, Operation};
    use crate::types::Seq;

    #[test]
    fn a_node_skips_accounts_only_if_no_line_needs_them() {
        let is_sent = |text: &str, by_site| {
            let query = ReportQuery { contains: Some(text.into()), by_site, ..ReportQuery::new(0..1) };
            NameFilter::new(&query, ["north".parse().unwrap()].iter()).fragment_for_node().is_some()
        };
        assert!(is_sent("Sales@", false) && is_sent("card-", true));
        assert!(!is_sent("north", true) && !is_sent("MONEY", false) && !is_sent("", false) && !is_sent("ß", false));
    }

    #[test]
    fn a6_advances_and_repayments_are_no_turnover() {
        let [float, ann, shop] = ["float@B", "ann@B", "shop@B"].map(|name| name.parse::<AccountId>().unwrap());
        let mut tally = PeriodTally::new(&Genesis::new([float.home()], [(float, Amount::new(50))]).unwrap(), 10..20);
        for (from, to, amount, time_ms, debt) in [
            (float, ann, 1, 9, Some(DebtMark::Advance)),
            (float, ann, 7, 10, Some(DebtMark::Advance)),
            (ann, shop, 5, 10, None),
            (ann, float, 3, 19, Some(DebtMark::Repayment)),
        ] {
            let operation =
                Operation { id: 1.into(), action: Action::Transfer { from, to, amount: Amount::new(amount) } };
            let details = Details { debt, ..Details::default() };
            let entry = Entry { origin: float.home(), seq: Seq(1), operation };
            tally.add_entry(&entry, Some(time_ms), Some(&details), Booking::Settled);
        }
        let figures = |ReportLine { sums, .. }: &ReportLine| {
            [sums.before, sums.credits, sums.debits, sums.advances, sums.after()]
        };
        let lines: Vec<_> = tally
            .lines(&ReportQuery::new(10..20), &NameFilter::All, &UnitTable::default(), Unit::NONE)
            .iter()
            .map(figures)
            .collect();
        assert_eq!(lines, [[1, 0, 5, 4, 0], [49, 0, 0, -4, 45], [0, 5, 0, 0, 5]]);
        assert!(tally.has_advances);
    }
}
