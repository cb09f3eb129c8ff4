//! Finds the packs that a clock has dated before the bank's first entry, and what their sweeps have taken (P13).
//!
//! No home reports them, because a list of loads keeps a wrong date for ever, and cannot show that the customer has got
//! her credits back. So the search reads the payments that are dated before the first entry, and then the later payments
//! of the accounts that these have loaded.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::{Finding, Harm, READS_IN_FLIGHT, Search, rule_of};
use crate::client::{ClientError, ListedPayment, PaymentsQuery, Sweep};
use crate::ledger::{AccountState, DebtMark, Details, End, Pack, PackMark, WholeBalance};
use crate::types::{AccountId, Amount, Height, TransferId, sum};
use crate::wire::client::{FailureCode, LIST_PAGE_MAX};

/// The loads of one account that have a wrong date, each with its block and its id.
type WrongLoads = BTreeSet<(Height, TransferId)>;

impl Search<'_> {
    /// Returns the sweeps of such packs that no new load has made up for, and the packs that are not swept yet.
    pub(super) async fn wrong_packs(&self) -> Result<Vec<Finding>, ClientError> {
        if !self.report.nodes.values().flatten().flat_map(|status| &status.levels).any(|levels| levels.has_packs) {
            return Ok(Vec::new());
        }

        // Ignore a first entry that is dated in the future, because either its clock or the present one is wrong.
        let Some(first_ms) = self.first_entry_ms().await?.filter(|first_ms| *first_ms <= self.bank_ms) else {
            return Ok(Vec::new());
        };

        let loads = self.wrong_loads(first_ms).await?;
        let checked = iter(loads).map(|(account, loads)| self.check_wrong_loads(account, loads, first_ms));
        checked.buffered(READS_IN_FLIGHT).try_concat().await
    }

    /// Returns the time of the bank's first entry, or `None` if there is none, or if the client may not read the chain.
    async fn first_entry_ms(&self) -> Result<Option<u64>, ClientError> {
        // The blocks are read one by one, because those of a first import are large.
        let mut height = Height(1);
        loop {
            let blocks = match self.client.chain(None, height, Some(height), self.within).next().await {
                Err(error) if error.has_code(FailureCode::BadCall) => return Ok(None),
                page => page?.unwrap_or_default(),
            };

            let Some(block) = blocks.first() else { return Ok(None) };
            if let Some((entry, time_ms, _)) = block.entries().next() {
                return Ok(Some(time_ms.unwrap_or(entry.operation.id.unix_ms())));
            }
            height = height.next();
        }
    }

    /// Returns the loads whose packs expire before `first_ms`. A list does not show those dates, but their blocks do.
    async fn wrong_loads(&self, first_ms: u64) -> Result<BTreeMap<AccountId, WrongLoads>, ClientError> {
        let early = PaymentsQuery { to_ms: first_ms, ..PaymentsQuery::default() };
        let may_be_load = |payment: &ListedPayment| rule_of(self.rules, payment.to).is_some();
        let payments = self.payments_since(Height(0), early, may_be_load).await?;
        let heights: BTreeSet<_> = payments.iter().map(|payment| payment.height).collect();

        let mut loads: BTreeMap<_, WrongLoads> = BTreeMap::new();
        for height in heights {
            let blocks = self.client.chain(None, height, Some(height), self.within).next().await?.unwrap_or_default();
            for (entry, _, details) in blocks.iter().flat_map(|block| block.entries()) {
                if let Some(PackMark::Load(End::At(expires_ms))) = details.and_then(Details::pack_mark)
                    && is_wrong_date(expires_ms, first_ms)
                {
                    let (_, payee, _) = entry.operation.triplet();
                    loads.entry(payee.whole()).or_default().insert((height, entry.operation.id));
                }
            }
        }
        Ok(loads)
    }

    async fn check_wrong_loads(
        &self,
        account: AccountId,
        loads: WrongLoads,
        first_ms: u64,
    ) -> Result<Vec<Finding>, ClientError> {
        let balance = self.balance(account).await?;
        if balance.state == AccountState::Closed {
            return Ok(Vec::new());
        }
        let Some(&(first_height, _)) = loads.first() else { return Ok(Vec::new()) };

        let of_account = PaymentsQuery { account: Some(account), ..PaymentsQuery::default() };
        let payments = self.payments_since(first_height, of_account, |_| true).await?;
        let swept = lost_credits(account, &loads, &payments).into_iter();

        let has_wrong_date = |pack: &&Pack| pack.expires_ms.is_some_and(|ms| is_wrong_date(ms, first_ms));
        let amount = Pack::total(balance.packs.iter().flatten().filter(has_wrong_date));
        let unswept = (amount > Amount::ZERO).then_some(Harm::WrongPack { amount });
        Ok(swept.chain(unswept).map(|harm| Finding { account, harm }).collect())
    }

    /// Returns the wanted payments that match a query, from the block at `height` on, the oldest first.
    async fn payments_since(
        &self,
        height: Height,
        query: PaymentsQuery,
        is_wanted: impl Fn(&ListedPayment) -> bool,
    ) -> Result<Vec<ListedPayment>, ClientError> {
        let mut query = PaymentsQuery { count: LIST_PAGE_MAX as u64, ..query };
        let mut payments = Vec::new();
        loop {
            let page = self.client.list_payments(&query, self.within).await?.told;
            payments.extend(page.payments.into_iter().filter(|payment| payment.height >= height && is_wanted(payment)));

            query.before = page.next.filter(|next| next.height >= height);
            if query.before.is_none() {
                payments.reverse();
                return Ok(payments);
            }
        }
    }

    /// Returns the time since which an account has been in debt without a break. Earlier sweeps have not caused its
    /// debts.
    pub(super) async fn indebted_since_ms(&self, balance: &WholeBalance) -> Result<u64, ClientError> {
        let mut statement = self.client.whole_statement(balance.account, 0..u64::MAX, self.within).await?;
        let mut since_ms = self.bank_ms;

        // The statement begins with the newest entry, so each step returns to the debt before an entry.
        let mut owed = balance.owed;
        while owed > Amount::ZERO
            && let Some(entry) = statement.next().await?
        {
            match entry.details.and_then(|details| details.debt) {
                Some(DebtMark::Advance) => {
                    owed = owed.saturating_sub(entry.credit);
                    since_ms = since_ms.min(entry.time_ms.unwrap_or_default());
                }
                Some(DebtMark::Repayment) => owed = sum([owed, entry.debit]),
                None => {}
            }
        }
        Ok(since_ms)
    }
}

/// Returns the reference of the load that makes up for a sweep.
pub(in crate::cli::commands::changing::expiry) fn reload_reference(sweep: TransferId) -> String {
    format!("reload-{sweep}")
}

/// Returns true if a pack expires before the bank's first entry. The date 0 is that of an advance (P8).
fn is_wrong_date(expires_ms: u64, first_ms: u64) -> bool {
    End::At(expires_ms) != End::OF_ADVANCES && expires_ms < first_ms
}

/// Returns the sweeps of an account's wrong loads that nobody has made up for. `payments` are those of the account, the
/// oldest first.
///
/// A load with the [`reload_reference`] certainly makes up for its sweep. Any other later load from the account that
/// got the sweep may be a purchase, or a compensation by hand, so only the clear cases are decided here.
fn lost_credits(account: AccountId, loads: &WrongLoads, payments: &[ListedPayment]) -> Vec<Harm> {
    let mut lost = sweeps_of_wrong_loads(account, loads, payments);
    let Some(first) = payments.iter().position(|payment| lost.iter().any(|sweep| sweep.id == payment.id)) else {
        return Vec::new();
    };
    let (before, after) = payments.split_at(first);

    let got_sweeps: BTreeSet<_> = lost.iter().map(|sweep| sweep.to).collect();
    let is_load = |payment: &&ListedPayment| got_sweeps.contains(&payment.from) && !payment.details.is_refund();
    let sells_packs = before.iter().any(|payment| is_load(&payment));

    let is_reload = |load: &ListedPayment, sweep: &Sweep| {
        load.details.reference.as_deref() == Some(reload_reference(sweep.id).as_str())
    };
    let (reloads, others): (Vec<_>, Vec<_>) =
        after.iter().filter(is_load).partition(|load| lost.iter().any(|sweep| is_reload(load, sweep)));

    // A compensation by hand has the amount of one sweep, of all, or of those that are left.
    let mut lost_amounts: Vec<_> = lost.iter().map(|sweep| sweep.amount).collect();
    lost_amounts.push(sum(lost_amounts.iter().copied()));
    lost.retain(|sweep| !reloads.iter().any(|load| is_reload(load, sweep)));
    let total = sum(lost.iter().map(|sweep| sweep.amount));
    lost_amounts.push(total);

    // A purchase has an order number.
    let has_number = |load: &ListedPayment| load.details.reference.is_some();
    let is_purchase = |load: &ListedPayment| sells_packs && has_number(load) && !lost_amounts.contains(&load.amount);
    let unclear: Vec<_> = others.into_iter().filter(|load| !is_purchase(load)).collect();
    let may_be_bought = sells_packs || unclear.iter().any(|load| has_number(load));
    let reloaded = sum(unclear.into_iter().map(net_amount));

    match reloaded {
        Amount::ZERO => lost.into_iter().map(Harm::SweptPack).collect(),
        _ if reloaded == total && !may_be_bought => Vec::new(),
        _ => lost.into_iter().map(|sweep| Harm::DoubtfulPack { sweep, reloaded }).collect(),
    }
}

/// Returns what each sweep has taken of the wrong loads. Those have the earliest dates, so payments and sweeps use them
/// up first.
fn sweeps_of_wrong_loads(account: AccountId, loads: &WrongLoads, payments: &[ListedPayment]) -> Vec<Sweep> {
    let mut left = Amount::ZERO;
    let mut sweeps = Vec::new();

    // A refund counts with the payment that it reduces.
    for payment in payments.iter().filter(|payment| !payment.details.is_refund()) {
        if payment.from == account {
            let used = net_amount(payment).min(left);
            left = left.saturating_sub(used);
            sweeps.extend(Sweep::left_of(payment).map(|sweep| Sweep { amount: used, ..sweep }));
        } else if loads.contains(&(payment.height, payment.id)) {
            left = sum([left, net_amount(payment)]);
        }
    }

    sweeps.retain(|sweep| sweep.amount > Amount::ZERO);
    sweeps
}

fn net_amount(payment: &ListedPayment) -> Amount {
    payment.amount.saturating_sub(payment.refunded.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::ledger::DueMark;

    const SOLD: [&str; 2] = ["treasury@A", "ann@A"];
    const SPENT: [&str; 2] = ["ann@A", "shop@A"];
    const SWEPT: [&str; 2] = ["ann@A", "rest@A"];
    const RELOADED: [&str; 2] = ["rest@A", "ann@A"];

    /// Returns an account's payments, whose ids are their positions. Each row has an amount and its refunds.
    fn payments_of(rows: &[([&str; 2], u64, u64)]) -> Vec<ListedPayment> {
        let payment = |(&(accounts, amount, refunded), id): (&([&str; 2], u64, u64), u128)| {
            let [from, to] = accounts.map(|name| name.parse().unwrap());
            let mut payment = ListedPayment::new(id.into(), from, to, Amount::new(amount));
            payment.refunded = Some(Amount::new(refunded));
            payment.details.due = (accounts == SWEPT).then_some(DueMark::Expired);
            payment
        };
        rows.iter().zip(0..).map(payment).collect()
    }

    /// Returns the harms, if only the first payment is a load with a wrong date.
    fn harms(payments: &[ListedPayment]) -> Vec<Harm> {
        lost_credits(payments[0].to, &WrongLoads::from([(payments[0].height, payments[0].id)]), payments)
    }

    /// Returns the lost credits by the positions of their sweeps.
    fn lost(rows: &[([&str; 2], u64, u64)]) -> Vec<(u128, u64)> {
        let amount_of = |harm| match harm {
            Harm::SweptPack(sweep) => (sweep.id.into(), sweep.amount.units()),
            other => panic!("{other:?}"),
        };
        harms(&payments_of(rows)).into_iter().map(amount_of).collect()
    }

    #[test]
    fn p13_only_the_swept_credits_of_the_wrong_load_are_lost() {
        // The sweep also takes a pack that has expired rightly.
        assert_eq!(lost(&[(SOLD, 500, 0), (SPENT, 200, 0), (SOLD, 70, 0), (SWEPT, 370, 0)]), [(3, 300)]);
        assert_eq!(lost(&[(SOLD, 500, 0), (SPENT, 500, 0), (SOLD, 70, 0), (SWEPT, 70, 0)]), []);
        assert_eq!(lost(&[(SOLD, 500, 500), (SWEPT, 500, 0)]), []);

        // A refunded payment and a refunded sweep are swept again.
        assert_eq!(lost(&[(SOLD, 500, 0), (SPENT, 200, 50), (SWEPT, 300, 0), (SWEPT, 50, 0)]), [(2, 300), (3, 50)]);
        assert_eq!(lost(&[(SOLD, 500, 0), (SWEPT, 500, 500), (SWEPT, 500, 0)]), [(2, 500)]);
    }

    #[test]
    fn p13_a_load_of_the_lost_amount_from_the_rest_account_makes_up_for_the_sweep_for_good() {
        assert_eq!(lost(&[(SOLD, 500, 0), (SWEPT, 500, 0), (SOLD, 500, 0)]), [(1, 500)]);
        assert_eq!(lost(&[(SOLD, 500, 0), (SPENT, 200, 0), (SWEPT, 300, 0), (RELOADED, 300, 0), (SWEPT, 300, 0)]), []);
    }

    #[test]
    fn p13_a_purchase_makes_up_for_no_sweep_and_a_load_that_may_be_either_stops_the_repair() {
        let reload = reload_reference(1.into());
        for (first, amount, reference, expected) in [
            (RELOADED, 200, Some("order-2"), "lost"),
            (RELOADED, 700, Some("order-2"), "lost"),
            (RELOADED, 500, Some("order-2"), "doubtful"),
            (RELOADED, 200, None, "doubtful"),
            (RELOADED, 200, Some(reload.as_str()), "made up"),
            (SOLD, 200, Some("order-2"), "doubtful"),
            (SOLD, 500, Some("order-2"), "doubtful"),
        ] {
            let mut payments = payments_of(&[(first, 500, 0), (SWEPT, 500, 0), (RELOADED, amount, 0)]);
            payments[2].details.reference = reference.map(Into::into);

            let found = match harms(&payments)[..] {
                [] => "made up",
                [Harm::SweptPack(sweep)] if sweep.amount.units() == 500 => "lost",
                [Harm::DoubtfulPack { reloaded, .. }] if reloaded.units() == amount => "doubtful",
                ref other => panic!("{other:?}"),
            };
            assert_eq!(found, expected, "{first:?}, and then {amount} with {reference:?}");
        }
    }

    #[test]
    fn p13_a_load_of_the_amount_of_one_of_several_sweeps_stops_the_repair() {
        let mut payments = payments_of(&[(RELOADED, 500, 0), (SWEPT, 300, 0), (SWEPT, 200, 0), (RELOADED, 300, 0)]);
        payments[3].details.reference = Some("sorry-1".into());
        assert_matches!(harms(&payments)[..], [Harm::DoubtfulPack { .. }, Harm::DoubtfulPack { .. }]);
    }

    #[test]
    fn p13_the_date_of_an_advance_is_not_wrong() {
        assert_eq!([0, 1, 99, 100].map(|expires_ms| is_wrong_date(expires_ms, 100)), [false, true, true, false]);
    }
}
