//! The allowances of one limited site: how many entries and how much money the voters still settle for it. Each is a
//! token bucket that refills evenly over a day (T3).
//!
//! To *forward* is to pass money that reaches a lost card on to its *successor*, the card that has replaced it. Such
//! money counts for the site that has named the successor, and may use only half of its limit (T6).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::replacements::limited_namers;
use crate::ledger::node::home::{IDS_AHEAD_MAX, LocalBank};
use crate::ledger::{AccountState, Action, Bank, Details, DueMark, LimitUse, Operation, SiteAllowance, SiteLimits};
use crate::types::{AccountId, Amount, NodeId, UnitTable, sum};

const DAY_MS: u128 = 24 * 3_600 * 1_000;

/// The share of its daily limit below which a site's account `cash` is about to run out, in percent.
const LOW_CASH_PERCENT: u128 = 2;

/// A daily limit, and its use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Bucket {
    pub(super) limit: u64,
    /// The used part times [`DAY_MS`], so that a short refill of a small limit is not rounded away.
    scaled_use: u128,
    /// Forwarded money that did not fit into its half of the limit. It is charged as the bucket refills, so that it
    /// delays no sale (T6).
    deferred: u64,
}

impl Bucket {
    fn usage(self) -> LimitUse {
        LimitUse { used: self.scaled_use.div_ceil(DAY_MS).try_into().unwrap_or(u64::MAX), limit: self.limit }
    }

    pub(super) fn left(self) -> u64 {
        self.limit.saturating_sub(self.usage().used)
    }

    /// Charges `count` to the bucket, even if it does not fit. Returns true if it fits.
    pub(super) fn take(&mut self, count: u64) -> bool {
        let fits = count <= self.left();
        self.scaled_use = self.scaled_use.saturating_add(u128::from(count) * DAY_MS);
        fits
    }

    fn refill(&mut self, elapsed_ms: u64) {
        self.scaled_use = self.scaled_use.saturating_sub(u128::from(self.limit) * u128::from(elapsed_ms));
        self.take_deferred();
    }

    /// Returns the amount that forwarding may still use. Half of the limit is kept for sales.
    pub(super) fn spare(self) -> u64 {
        self.left().saturating_sub(self.limit / 2)
    }

    fn take_deferred(&mut self) {
        let count = self.deferred.min(self.spare());
        self.deferred -= count;
        self.take(count);
    }
}

/// The limits of a site, and their use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Budget {
    pub(super) limits: SiteLimits,
    /// All sites whose replacements count for a limit (T6).
    pub(super) limited_sites: Arc<BTreeSet<NodeId>>,
    pub(super) entries: Bucket,
    /// The buckets of all units of the bank, in the order of the units.
    money: Vec<Bucket>,
    /// The time by which sweeps are due: that of this node, or that of the voters if it is later.
    pub(super) wall_ms: u64,
}

impl Budget {
    /// Applies new limits, or new units. The use stays, so a higher limit adds the difference at once.
    pub(super) fn read_limits(&mut self, units: &UnitTable) {
        self.entries.limit = self.limits.entries;
        self.money.resize(units.iter().count(), Bucket::default());
        for (money, limit) in self.money.iter_mut().zip(self.limits.daily_in(units)) {
            money.limit = limit.units();
        }
    }

    pub(super) fn refill(&mut self, elapsed_ms: u64) {
        for bucket in self.money.iter_mut().chain([&mut self.entries]) {
            bucket.refill(elapsed_ms);
        }
    }

    /// Returns true if an account is the site's own, or may have a part there.
    pub(super) fn allows(&self, bank: &Bank, site: NodeId, account: AccountId) -> bool {
        let whole = account.whole();
        bank.home_of(whole) == site || self.limits.parts.iter().any(|pattern| pattern.matches(whole))
    }

    /// Returns true if the setting `parts` allows the accounts that an entry opens, freezes, or names in a replacement.
    pub(super) fn allows_entry(&self, bank: &Bank, site: NodeId, action: &Action, details: Option<&Details>) -> bool {
        let is_claimed = matches!(action, Action::Open { .. } | Action::Set { state: AccountState::Frozen, .. });
        let named = details.into_iter().flat_map(|details| [&details.replaces, &details.successor]).flatten();
        let others = named.map(|account| **account).filter(|account| *account != action.account().whole());
        others.chain(is_claimed.then(|| action.account())).all(|account| self.allows(bank, site, account))
    }

    /// Returns the allowance in the unit of an account.
    pub(super) fn money_for(&self, bank: &Bank, account: AccountId) -> Bucket {
        self.money.get(bank.units().position_of(account)).copied().unwrap_or_default()
    }

    /// Returns the daily limit in the unit of an account.
    pub(super) fn daily_for(&self, bank: &Bank, account: AccountId) -> Amount {
        Amount::new(self.money_for(bank, account).limit)
    }

    /// Returns the largest use of a daily limit, in percent.
    pub(super) fn daily_percent(&self) -> u8 {
        self.money.iter().map(|money| money.usage().percent()).max().unwrap_or(0)
    }

    /// Raises the use of each daily limit to this percentage.
    pub(super) fn use_at_least(&mut self, percent: u8) {
        for money in &mut self.money {
            let scaled_use = u128::from(money.limit) * DAY_MS * u128::from(percent.min(100)) / 100;
            money.scaled_use = money.scaled_use.max(scaled_use);
        }
    }

    /// Charges the money of an entry to the daily limit. Returns false if the amount does not fit.
    pub(super) fn take_money(&mut self, bank: &Bank, operation: &Operation, details: Option<&Details>) -> bool {
        let account = operation.account();
        let cost = cost(bank, &operation.action, details);
        let is_sweep = is_sweep(bank, &operation.action, details);

        // A sweep of an expired account is free once it is due (E7).
        if is_sweep && self.is_due(bank, &operation.action) {
            return true;
        }

        // Forwarding is free if an unlimited site has named the successor. The shop cannot refuse to forward (C2), and
        // an amount above its limit would block its log for ever.
        if self.namers_if_forwarded(bank, &operation.action, details).is_some_and(|namers| namers.is_empty()) {
            return true;
        }

        let Some(money) = self.money.get_mut(bank.units().position_of(account)) else { return cost == Amount::ZERO };
        match operation.action {
            // A replacement costs one full limit at most, because the card's debts may have grown since its approval.
            Action::Set { .. } if money.limit > 0 => money.take(cost.units().min(money.limit)),
            // The same cap applies to a sweep that is not due, because the card may have been extended after an honest
            // sweep.
            _ if is_sweep && money.limit > 0 => money.take(cost.units().min(money.limit)),
            _ => money.take(cost.units()),
        }
    }

    /// Returns true if a sweep is due by a rule that the bank has, or had when the site may have made it (E7, P11).
    fn is_due(&self, bank: &Bank, sweep: &Action) -> bool {
        let (from, to, _) = sweep.triplet();

        // The clock of this voter may be a little behind those of the majority.
        let now_ms = u64::try_from(u128::from(self.wall_ms) + IDS_AHEAD_MAX.as_millis()).unwrap_or(u64::MAX);
        let is_due_after = |grace_ms| match bank.schedules().packs.get(&from) {
            Some(loads) => loads.has_due(grace_ms, now_ms),
            None => bank.expires_ms(from).is_some_and(|end_ms| end_ms.saturating_add(grace_ms) <= now_ms),
        };

        let mut rules = bank.expiry_history().filter(|rule| from.name().starts_with(&*rule.prefix));
        rules.any(|rule| rule.rest_to == to && is_due_after(rule.grace_ms))
    }

    /// If an entry forwards money to a settled successor, returns the limited sites that have named that successor
    /// without confirmation. Returns `None` for any other entry.
    fn namers_if_forwarded(&self, bank: &Bank, action: &Action, details: Option<&Details>) -> Option<BTreeSet<NodeId>> {
        let (&Action::Transfer { from, to, .. }, Details { replaces: Some(old), debt: None, .. }) = (action, details?)
        else {
            return None;
        };

        let is_forwarded = **old == bank.whole_of(from) && bank.marks().debts().owed_by(from) == Amount::ZERO;
        if !is_forwarded {
            return None;
        }
        limited_namers(bank, bank.marks(), &self.limited_sites, from, to)
    }

    /// Counts money that a voter forwards for this site.
    pub(super) fn take_forwarded(&mut self, bank: &Bank, old: AccountId, amount: Amount) {
        if let Some(money) = self.money.get_mut(bank.units().position_of(old)) {
            money.deferred = money.deferred.saturating_add(amount.units());
            money.take_deferred();
        }
    }

    /// Returns the balance of the account from which a site sells cards, if that account is open and nearly empty.
    pub(super) fn low_cash(&self, local: &LocalBank, site: NodeId) -> Option<Amount> {
        let bank = &local.bank;
        let cash = AccountId::new("cash", site).ok()?;
        let limit = u128::from(self.daily_for(bank, cash).units());
        let is_low = |balance: Amount| 100 * u128::from(balance.units()) < LOW_CASH_PERCENT * limit;
        if !is_low(bank.balance(cash)?) || !local.state_of(cash).is_open() {
            return None;
        }

        // The site can fetch the account's funds from other sites.
        let total = sum(bank.parts_of(cash).filter_map(|(part, _)| bank.balance(part)));
        is_low(total).then_some(total)
    }

    pub(super) fn allowance(&self, units: &UnitTable) -> SiteAllowance {
        let daily = units.iter().zip(&self.money).filter(|(_, money)| money.limit > 0);
        let daily = daily.map(|(unit, money)| (unit, money.usage())).collect();
        let moves_no_money = self.money.iter().all(|money| money.limit == 0);
        SiteAllowance { entries: self.entries.usage(), daily, moves_no_money, ..SiteAllowance::default() }
    }
}

/// Returns true if an entry is marked as a sweep, and pays the account that an expiry rule names for leftover money.
fn is_sweep(bank: &Bank, action: &Action, details: Option<&Details>) -> bool {
    let is_rest = |to: &AccountId| bank.expiry_history().any(|rule| rule.rest_to == *to);
    matches!(details, Some(Details { due: Some(DueMark::Expired), debt: None, .. }))
        && matches!(action, Action::Transfer { to, .. } if is_rest(to))
}

/// Returns the amount with which an entry counts for `daily`.
pub(super) fn cost(bank: &Bank, action: &Action, details: Option<&Details>) -> Amount {
    let owed_by = |part| bank.marks().debts().owed_by(part);
    match (*action, details) {
        // The successor pays the debts (C3). The money of the account counts when it moves (T6).
        (Action::Set { account, .. }, Some(Details { successor: Some(_), .. })) => {
            sum(bank.parts_of(account).map(|(part, _)| owed_by(part)))
        }
        // Any debit of an indebted part counts. Otherwise a thief could move away the money that was sent for the debt,
        // and the successor would pay the debt again each time.
        (Action::Transfer { from, amount, .. } | Action::Hold { from, amount, .. }, _)
            if owed_by(from) > Amount::ZERO =>
        {
            amount
        }
        (Action::Transfer { amount, .. }, Some(Details { debt: Some(_), .. })) => amount,
        (Action::Transfer { from, to, amount }, _) if bank.whole_of(from) != bank.whole_of(to) => amount,
        _ => Amount::ZERO,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn e7_only_a_sweep_that_is_due_and_goes_to_the_account_of_a_present_or_replaced_rule_is_free() {
        use crate::ledger::node::home::tests::sites::{Sites, account};
        use crate::ledger::{AccountOrder, Change, End, ExpiryRule, LEVEL_WITH_SCHEDULES, Order, Schedule, Wait};

        const END_MS: u64 = 1_800_000_000_000;
        Sites::run(&[("gift@A", 30), ("rest@C", 0), ("new@C", 0)], |sites| {
            sites.change("A", Change::Level(LEVEL_WITH_SCHEDULES));
            sites.change(
                "A",
                Change::Expiry(ExpiryRule { grace_ms: 86_400_000, ..ExpiryRule::new("gift", account("rest@C")) }),
            );
            let order = AccountOrder::new((1.into(), account("gift@A"), None), Wait::Local, Details::default());
            sites.at("A").execute(1, &Order::Account(order.scheduling(Schedule::End(End::At(END_MS)), false).into()));
            sites.settle(&["A"]);
            // The sweep is under way when its rule gets another rest and a longer grace.
            sites.change(
                "A",
                Change::Expiry(ExpiryRule { grace_ms: END_MS, ..ExpiryRule::new("gift", account("new@C")) }),
            );
            let bank = sites.running("A").bank();
            let is_free = |to, due, wall_ms| {
                let action = Action::Transfer { from: account("gift@A"), to: account(to), amount: Amount::new(30) };
                let details = Details { due, ..Details::default() };
                Budget { wall_ms, ..Budget::default() }.take_money(
                    bank,
                    &Operation { id: 2.into(), action },
                    Some(&details),
                )
            };
            let due_ms = END_MS + crate::ledger::entries::calendar::DAY_MS;
            assert!(is_free("rest@C", Some(DueMark::Expired), due_ms));
            assert!(!is_free("rest@C", Some(DueMark::Expired), due_ms - 61_000));
            assert!(!is_free("new@C", Some(DueMark::Expired), due_ms));
            assert!(is_free("new@C", Some(DueMark::Expired), 2 * END_MS));
            assert!(!is_free("shop@B", Some(DueMark::Expired), due_ms));
            let money = vec![Bucket { limit: 10, ..Bucket::default() }];
            let action = Action::Transfer { from: account("gift@A"), to: account("rest@C"), amount: Amount::new(30) };
            let sweep = Details { due: Some(DueMark::Expired), ..Details::default() };
            let mut budget = Budget { money, ..Budget::default() };
            let early = [(); 2].map(|()| budget.take_money(bank, &Operation { id: 2.into(), action }, Some(&sweep)));
            assert_eq!(early, [true, false], "a sweep that is not due uses a whole allowance");
            assert!(!is_free("rest@C", None, due_ms));
        });
    }

    #[test]
    fn p11_the_sweep_of_a_pack_account_is_free_once_a_date_is_due() {
        use crate::ledger::entries::calendar::DAY_MS;
        use crate::ledger::node::home::tests::sites::{Sites, account, payment};
        use crate::ledger::node::home::tests::ticket;
        use crate::ledger::{Change, ExpiryRule, LEVEL_WITH_PACKS, Opening, Period, Term, Wait};

        const MIDNIGHT_MS: u64 = 20_000 * DAY_MS;
        let [ann, rest] = ["packs-ann@B", "rest@C"].map(account);
        Sites::run(&[("cash@B", 30), ("rest@C", 0)], |sites| {
            let after = Some(Term::new(1, Period::Day));
            sites.change("B", Change::Level(LEVEL_WITH_PACKS));
            sites.change(
                "B",
                Change::Expiry(ExpiryRule {
                    after,
                    packs: true,
                    grace_ms: 86_400_000,
                    ..ExpiryRule::new("packs-", rest)
                }),
            );
            sites.at("B").open(ticket(0), Opening { id: 1.into(), account: ann, wait: Wait::Local });
            sites.settle(&["B"]);

            let mut load = payment(2, "cash@B", 30, Details::default());
            load.request.to = ann;
            sites.at("B").keep_time(MIDNIGHT_MS);
            sites.running("B").submit_described([(ticket(0), &load)]);
            sites.settle(&["B"]);

            let bank = sites.running("B").bank();
            let sweep = Action::Transfer { from: ann, to: rest, amount: Amount::new(30) };
            let is_due =
                |days| Budget { wall_ms: MIDNIGHT_MS + days * DAY_MS, ..Budget::default() }.is_due(bank, &sweep);
            assert_eq!([2, 3].map(is_due), [false, true]);
        });
    }

    #[test]
    fn a_limit_refills_evenly_and_never_above_one_day() {
        let mut bucket = Bucket { limit: 24, ..Bucket::default() };
        assert!(bucket.take(24));
        for _ in 0..3_599 {
            bucket.refill(1_000);
        }
        assert_eq!(bucket.left(), 0);
        bucket.refill(1_000);
        assert_eq!(bucket.left(), 1);
        bucket.refill(u64::MAX);
        assert!(!bucket.take(25));
    }

    #[test]
    fn forwarding_beyond_half_of_the_limit_delays_only_further_forwarding() {
        let mut bucket = Bucket { limit: 24, deferred: 20, ..Bucket::default() };
        bucket.refill(8 * 3_600_000);
        assert_eq!([bucket.left(), bucket.spare()], [12, 0]);
        bucket.refill(8 * 3_600_000);
        assert_eq!([bucket.left(), bucket.spare()], [12, 0]);
        bucket.refill(3_600_000);
        assert_eq!([bucket.left(), bucket.spare()], [13, 1]);
    }
}
