//! Drains a site before it stops, and takes the money of a shop's own customers back when it starts (V8).
//!
//! A *shop* is a site without a vote. Any shop may be the next to close, so the money goes to a voter. Only that voter
//! can open a part for it, and the site asks for this with a PULL that names the missing part.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{LACKS_MAX, Lack};
use crate::ledger::effect::Effect;
use crate::ledger::home::{Home, HomeAction, Step};
use crate::ledger::{Answer, Ticket};
use crate::types::{AccountId, Amount, NodeId, Seq, sum};

/// Number of collections in which a voter may open no part, before the next voter is asked. It may be drained itself, or
/// run an earlier release.
const TRIES_FOR_A_VOTER: usize = 3;

/// The most parts that a voter is asked to open before one collection. Their requests fit into the queue of a link.
const OPENINGS_MAX: usize = 20 * LACKS_MAX;

/// The most accounts whose money a shop takes back. Otherwise all dormant cards would travel twice a day.
const TAKEN_BACK_MAX: usize = 1_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct DrainState {
    /// The names of the accounts with which a shop does business, and whose money stays.
    kept_names: BTreeSet<String>,
    openings: OpeningProgress,
    /// At a limited site: the last entry that the drain may make. Half of the entries are kept for the next sales (T3).
    last_seq: Option<Seq>,
    /// Number of accounts whose money the last drain has left here.
    left: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct OpeningProgress {
    /// Number of accounts that had no part at a voter after the last collection.
    missing: Option<usize>,
    /// Number of collections that have not lowered that number.
    failures: usize,
}

impl OpeningProgress {
    /// Returns the voter to ask for this number of parts, or `None` if all have failed.
    fn next_voter(&mut self, voters: &[NodeId], missing: usize) -> Option<NodeId> {
        let before = self.missing.replace(missing);
        self.failures += usize::from(before.is_some_and(|before| before > 0 && before <= missing));
        voters.get(self.failures / TRIES_FOR_A_VOTER).copied()
    }
}

impl Home {
    /// Sets the names of the accounts whose money stays at this shop, besides its floats.
    pub(crate) fn set_kept_names(&mut self, names: BTreeSet<String>) {
        self.sites.drain.kept_names = names;
    }

    /// Gives the other sites all money of their accounts that this one can spend, and takes none back until this
    /// process ends.
    ///
    /// Starts a collection, like [`Home::collect`]. It ends when nothing is left to give. If the client stops waiting,
    /// the site works normally again.
    pub fn drain(&mut self, ticket: Ticket) -> Vec<Effect<HomeAction>> {
        self.set_draining(true);
        self.membership.start_drain(ticket);
        self.sites.drain.openings = OpeningProgress::default();
        self.sites.drain.last_seq = self.entries_left().map(|left| self.last_seq().plus(left / 2));
        let mut step = Step::default();
        let waiting = self.pending.numbers_with(|part| self.is_draining_payer(part.request.from));
        step.actions.reply_all(&self.pending.remove_all(waiting), &Answer::NotReady);
        // The money is given at the end of the collection, which shows the sites that run.
        let mut effects = self.finish(step);
        effects.extend(self.collect(ticket));
        effects
    }

    /// Gives the customers' money to other sites, as far as the log has room, and asks a voter for the parts that are
    /// missing. Returns true if the drain needs another collection.
    ///
    /// The richest site gets the money, but another one at each try, because that site may be drained itself.
    pub(in crate::ledger::home) fn send_all_funds(
        &mut self,
        step: &mut Step,
        tries: usize,
        not_heard: &BTreeSet<NodeId>,
    ) -> bool {
        let with_funds = |part| Some((part, self.spendable(part).filter(|amount| *amount > Amount::ZERO)?));
        let funds = self.parts_to_drain().filter_map(with_funds);
        let mut gifts: Vec<_> =
            funds.map(|(from, amount)| (from, self.taker_of(from, tries, not_heard), amount)).collect();
        if let Some(last) = self.sites.drain.last_seq {
            gifts.sort_by_key(|(.., amount)| Reverse(*amount));
            gifts.truncate(last.0.saturating_sub(self.last_seq().0).try_into().unwrap_or(usize::MAX));
        }
        let missing = gifts.iter().filter(|(_, to, _)| !to.is_some_and(|to| self.is_at_voter(to))).count();
        let named = self.bank.members().voters().into_iter().flatten().copied();
        let voters: Vec<_> = named.filter(|voter| *voter != self.me && !not_heard.contains(voter)).collect();
        let opener = self.sites.drain.openings.next_voter(&voters, missing);
        let (mut asked, mut has_gifts) = (0, false);
        for (from, to, amount) in gifts {
            let opener = opener.filter(|_| !to.is_some_and(|to| self.is_at_voter(to)));
            if let Some(part) = opener.and_then(|voter| self.bank.whole_of(from).at(voter).ok()) {
                asked += 1;
                if asked <= OPENINGS_MAX {
                    self.request_opening(step, part, (from, amount));
                }
            } else if let Some(to) = to {
                has_gifts = true;
                if self.has_room() {
                    self.append_own_transfer(step, self.id_of_now(), (from, to, amount), None);
                }
            }
        }
        let goes_on = has_gifts || asked > 0;
        self.sites.drain.left = if goes_on { 0 } else { self.undrained().len() };
        goes_on
    }

    /// Moves money of this shop's part to a voter, or asks the voters for a part that can take it (T6).
    pub(in crate::ledger::home) fn give_to_a_voter(&mut self, step: &mut Step, from: AccountId, amount: Amount) {
        if !self.voters.is_site(self.me) || self.is_cut_off() || !self.has_entries_to_spare() {
            return;
        }
        if let Some(to) = self.taker_of(from, 0, self.sites.unheard()).filter(|to| self.is_at_voter(*to)) {
            return self.append_own_transfer(step, self.id_of_now(), (from, to, amount), None);
        }
        let voters = self.bank.members().voters().into_iter().flatten().filter(|voter| !self.is_out_of_reach(**voter));
        for part in voters.filter_map(|voter| self.bank.whole_of(from).at(*voter).ok()) {
            self.request_opening(step, part, (from, amount));
        }
    }

    /// Asks a voter to open a part for the money of this site's own one, unless it exists.
    fn request_opening(&self, step: &mut Step, part: AccountId, (own, has): (AccountId, Amount)) {
        if self.bank.balance(part).is_none() {
            let lack = Lack { to: own, from: part, has, lacks: Amount::ZERO, id: self.id_of_now() };
            step.funds_requests.insert(part.home(), lack);
        }
    }

    /// Returns the parts at this site that a drain empties. A voter keeps the accounts that have never paid elsewhere.
    fn parts_to_drain(&self) -> impl Iterator<Item = AccountId> {
        let is_shop = self.voters.is_site(self.me);
        let own = self.bank.balances().names().filter(|part| self.is_home_of(*part));
        own.filter(move |part| if is_shop { !self.is_kept(*part) } else { self.is_shared(*part) })
    }

    /// Returns true if this shop needs the money of an account, should it start without a line.
    fn is_kept(&self, account: AccountId) -> bool {
        let word = self.bank.units().further().iter().find(|unit| unit.covers(account)).map(|unit| unit.word.as_str());
        let in_unit = word.and_then(|word| account.name().strip_prefix(word)?.strip_prefix('-'));
        let mut names = in_unit.into_iter().chain([account.name()]);
        self.floats.includes(account) || names.any(|name| self.sites.drain.kept_names.contains(name))
    }

    fn is_at_voter(&self, part: AccountId) -> bool {
        !self.voters.is_site(self.bank.home_of(part))
    }

    /// Returns the existing part that can take the money of `from`, at a voter if possible.
    fn taker_of(&self, from: AccountId, tries: usize, not_heard: &BTreeSet<NodeId>) -> Option<AccountId> {
        let is_reachable = |home: NodeId| home != self.me && !not_heard.contains(&home);
        // A part that owes would repay, and a thief may have caused the debt of a frozen card (A6).
        let may_take = |part: AccountId| self.owed_by(part) == Amount::ZERO || self.state_of(from).is_open();
        let others = self.bank.parts_of(from).filter(|(part, _)| is_reachable(self.bank.home_of(*part)));
        let others = others.filter(|(part, _)| may_take(*part));
        let mut others: Vec<_> = others.map(|part| (Reverse(self.part_spendable(part)), part.0)).collect();
        if others.iter().any(|(_, part)| self.is_at_voter(*part)) {
            others.retain(|(_, part)| self.is_at_voter(*part));
        }
        others.sort_unstable();
        others.get(tries % others.len().max(1)).map(|(_, part)| *part)
    }

    /// Opens this voter's part of an account, if a site asks for that to give it the money of its own part.
    pub(super) fn open_part_for_drain(&mut self, step: &mut Step, by: NodeId, Lack { to, from, .. }: Lack) {
        let takes_money = self.voters.is_named() && self.voters.include(self.me) && !self.is_draining();
        let is_of_sender = self.bank.home_of(to) == by && self.bank.balance(to).is_some();
        if takes_money && is_of_sender && self.bank.whole_of(to).at(self.me) == Ok(from) {
            self.open_part(step, self.id_of_now(), from);
        }
    }

    /// Returns the customers' money that nobody can spend while this site is off, by account, the largest amount first.
    /// It includes held money, and gifts that no block has yet.
    pub(crate) fn undrained(&self) -> Vec<(AccountId, Amount)> {
        let left_of = |part: AccountId| {
            let unsettled = self.bank.parts_of(part).map(|(other, _)| self.book.rebalanced(other));
            let here = [self.spendable(part).unwrap_or_default(), self.holds.open().held_of(part)];
            (self.bank.whole_of(part), sum(unsettled.chain(here)))
        };
        let new_parts = self.book.openings().filter(|part| !self.is_kept(*part));
        let parts = self.parts_to_drain().chain(new_parts);
        let mut left: Vec<_> = parts.map(left_of).filter(|(_, amount)| *amount > Amount::ZERO).collect();
        left.sort_unstable_by_key(|(account, amount)| (Reverse(*amount), *account));
        left
    }

    /// Returns the length of [`Home::undrained`] at the end of the last drain.
    pub(crate) fn undrained_len(&self) -> usize {
        self.sites.drain.left
    }

    /// Asks the voters for the money of this shop's own accounts that have none here, so that they can pay if the line
    /// fails. Returns `None` if this shop cannot ask now.
    pub(crate) fn take_funds_back(&mut self) -> Option<Vec<Effect<HomeAction>>> {
        if !self.is_ready() || self.is_paused() || self.is_draining() || self.is_cut_off() {
            return None;
        }
        let lack_of = |to: AccountId| {
            let at_voters = self.bank.parts_of(to).filter(|(part, _)| self.is_at_voter(*part));
            let in_reach = at_voters.filter(|(part, _)| !self.is_out_of_reach(self.bank.home_of(*part)));
            let (lacks, from) = in_reach.map(|part| (self.part_spendable(part), part.0)).max()?;
            (lacks > Amount::ZERO).then(|| Lack { to, from, has: Amount::ZERO, lacks, id: self.id_of_now() })
        };
        let own = self.bank.balances().names().filter(|account| !account.is_remote_part() && self.is_shared(*account));
        let empty = own.filter(|account| self.spendable(*account) == Some(Amount::ZERO));
        let mut lacks: Vec<_> = empty.filter(|account| self.state_of(*account).is_open()).filter_map(lack_of).collect();
        lacks.sort_unstable_by_key(|lack| (Reverse(lack.lacks), lack.to));
        let mut step = Step::default();
        for lack in lacks.into_iter().take(TAKEN_BACK_MAX) {
            step.funds_requests.insert(self.bank.home_of(lack.from), lack);
        }
        Some(self.finish(step))
    }
}
