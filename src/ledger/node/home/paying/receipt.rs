//! The *facts* of an answer: what a client learns besides the decision, so that a till prints its receipt without
//! another question (Q6). A *leg* is one payment, hold, charge, release or refund. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::bill::least_accepted;
use super::{Waiter, pay_out};
use crate::ledger::node::home::Home;
use crate::ledger::node::home::advances::usable_payers;
use crate::ledger::node::home::successors::{CardLineage, is_replaced};
use crate::ledger::refusal::Refusal;
use crate::ledger::requests::answers::Facts;
use crate::ledger::{Grounds, Leg, PayerBalance, PaymentPart, Price, ReceiptAccount, Request, Split, WholeBalance};
use crate::types::{AccountId, Amount, Seq, sum};

impl Home {
    /// Returns the facts for the receipt of an approved leg. `entries` may be empty if the leg has one payer and a
    /// fixed amount. `first` is the seq of its first entry, if this site has made it. `missed` describes the
    /// unreachable sites.
    pub(super) fn facts_of_approval(
        &self,
        leg: &Leg,
        waiter: Waiter,
        entries: &[PaymentPart],
        first: Option<Seq>,
        missed: Split,
    ) -> Option<Facts> {
        let paid = sum(entries.iter().map(|entry| entry.amount));
        let is_shown = |(index, entry): &(usize, &PaymentPart)| entry.amount > Amount::ZERO || *index == 0;
        let mut parts = Vec::new();
        if !leg.others.is_empty() {
            parts.extend(entries.iter().enumerate().filter(is_shown).map(|(_, entry)| *entry));
        }

        let payers = || leg.payers().map(|share| share.request.from);
        let payees = || leg.shares().map(|share| share.request.to);
        let balance = waiter.gets_balance.then(|| self.balance_of(payers()));
        // The payee's balance is reported only if it is certain. A credit at another site counts only with its block,
        // and a frozen account may forward the money (C2).
        let is_known = |payee| self.local.is_home_of(payee) && self.local.state_of(payee).is_open();
        let knows_payees = waiter.gets_payee_balance && payees().all(is_known);
        // A refund may have several entries for one payee (C5).
        let payee_balance = knows_payees.then(|| self.balance_of(payees().collect::<BTreeSet<_>>()));

        // A leg with a list of accounts also reports each of their balances.
        let with_balance = |account: AccountId| (account.whole(), self.balance_of([account]).amount);
        let balances = match leg.is_split_refund() {
            true if knows_payees => payees().map(with_balance).collect(),
            false if waiter.gets_balance && !leg.others.is_empty() => payers().map(with_balance).collect(),
            _ => BTreeMap::new(),
        };

        // Only unsettled payments can be missing from a payee's balance. A hold moves no money.
        let Request { from, to, amount, .. } = leg.payment.request;
        let is_settled = first.is_none_or(|seq| seq < self.local.log_first());
        let accounts = match entries {
            _ if !waiter.gets_accounts => Vec::new(),
            _ if is_settled || leg.payment.details.begins_hold() => self.accounts_of(leg, &[]),
            [] => self.accounts_of(leg, &[PaymentPart::new(from, to, amount)]),
            _ => self.accounts_of(leg, entries),
        };

        let split = Split {
            accounts,
            parts,
            balance,
            payee_balance,
            balances,
            left_behind: pay_out::left_behind(&self.local, leg),
            ..missed
        };
        let facts = Facts::new((leg.may_pay_less() && paid < leg.payment.request.amount).then_some(paid), split);
        Facts::with_known_id(facts, waiter.has_joined)
    }

    /// Returns the money of these accounts at all sites, less their debts, as far as this site knows. Expired accounts
    /// count as empty.
    fn balance_of(&self, accounts: impl IntoIterator<Item = AccountId>) -> PayerBalance {
        let mut left = Amount::ZERO;
        let mut is_incomplete = false;
        // A lost card may be listed before its successor, and then counts by itself.
        let mut has_lost_card = false;
        for account in accounts.into_iter().filter(|account| !self.local.has_expired(*account)) {
            let mut balance = self.local.whole_balance(account);
            if !has_lost_card {
                balance.earlier_parts = CardLineage::of(&self.local, account).earlier_balances(&self.local);
                balance = balance.with_earlier_cards();
            }
            has_lost_card |= is_replaced(&self.local, account);
            left = sum([left, balance.total_less_debts()]);
            is_incomplete |= self.misses_site_of(&balance);
        }
        PayerBalance::new(left, is_incomplete)
    }

    /// Returns what a client learns about its leg of a refused order besides the grounds.
    pub(super) fn facts_of_refused_leg(
        &self,
        legs: &[Leg],
        waiter: Waiter,
        grounds: &Grounds,
        facts: Split,
    ) -> Option<Facts> {
        let leg = &legs[waiter.leg];
        let refund_left =
            matches!(grounds.refusal(), Refusal::RefundTooLarge { .. }).then(|| self.refunds().left_for(leg)).flatten();
        let accounts = if waiter.gets_accounts { self.accounts_of(leg, &[]) } else { Vec::new() };

        let payable = match grounds.refusal() {
            Refusal::CutOff { spendable, not_heard, .. } if !leg.payment.details.ends_hold() => {
                Some(self.judge().payable(legs, waiter.leg, not_heard).unwrap_or(*spendable))
            }
            _ => None,
        };

        let enough = self.has_enough_out_of_reach(leg, grounds);
        let facts = self.judge().facts_of_refusal(grounds, Split { accounts, refund_left, payable, enough, ..facts });
        Facts::with_known_id(facts, waiter.has_joined)
    }

    /// Returns [`Split::enough`] for a refused leg.
    fn has_enough_out_of_reach(&self, leg: &Leg, grounds: &Grounds) -> Option<bool> {
        let Refusal::InsufficientFunds { spendable, ref not_heard } = *grounds.refusal() else { return None };
        if not_heard.is_empty() {
            return None;
        }

        let funds_without = |sites: &BTreeSet<_>| {
            sum(usable_payers(&self.local, leg).map(|payer| self.local.whole_spendable(payer, sites)))
        };
        let out_of_reach = funds_without(&BTreeSet::new()).saturating_sub(funds_without(not_heard));

        let Request { to, amount, .. } = leg.payment.request;
        let price = match leg.price {
            Price::FillTo => amount.saturating_sub(self.local.total_with_credits(to)),
            Price::Fixed | Price::All => amount,
        };
        (out_of_reach > Amount::ZERO).then(|| sum([spendable, out_of_reach]) >= least_accepted(leg, price))
    }

    /// Returns the receipt's rows for the payers and then the payees of a leg, leaving out unknown accounts.
    /// `unsettled` lists the leg's payments that are in no block yet.
    fn accounts_of(&self, leg: &Leg, unsettled: &[PaymentPart]) -> Vec<ReceiptAccount> {
        let whole = |part| self.local.bank.whole_of(part);
        let payers = leg.shares().map(|share| (whole(share.request.from), true));
        let payees = leg.shares().map(|share| (whole(share.request.to), false));

        let row = |(account, is_payer)| {
            let mut balance = Some(self.balance_without_packs(account)).filter(|balance| !balance.parts.is_empty())?;
            // Another site counts a credit only with its block.
            let is_on_its_way = |entry: &&PaymentPart| {
                whole(entry.to) == account && whole(entry.from) != account && !self.local.is_home_of(entry.to)
            };
            balance.total =
                sum(unsettled.iter().filter(is_on_its_way).map(|entry| entry.amount).chain([balance.total]));

            // An offline site can lend to any customer in its chain, even to one who has never paid there.
            let may_borrow = || !account.is_short() && self.local.bank.balance(account).is_some();
            let is_incomplete = !self.links.unheard().is_empty() && (may_borrow() || self.misses_site_of(&balance));
            Some(ReceiptAccount::new(&balance, is_payer, is_incomplete))
        };

        let mut listed = BTreeSet::new();
        payers.chain(payees).filter(|named| listed.insert(*named)).filter_map(row).collect()
    }

    fn misses_site_of(&self, balance: &WholeBalance) -> bool {
        balance.parts.iter().any(|part| self.links.unheard().contains(&part.site))
    }
}
