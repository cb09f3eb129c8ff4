//! Moves the customers' money away from a site before it stops (a *drain*), so that they can pay elsewhere. When a shop
//! starts again, it takes back the money of its own customers (V8).
//!
//! A *shop* is a site without a vote. Any shop may be the next to close, so the money goes to a voter. Only that voter
//! can open a part for it, and the site asks for this with a request for money (PULL) that names the missing part.
//!
//! A drain takes several *rounds*, one after each collection of the logs. A *move* is a transfer to another part of the
//! same account.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::lack::{FundsRequests, LACKS_MAX, Lack};
use crate::ledger::node::home::advances::Floats;
use crate::ledger::node::home::own_entry::OwnEntry;
use crate::ledger::node::home::{Clock, Links, LocalBank};
use crate::types::{AccountId, Amount, NodeId, Seq, sum};

/// Number of collections without progress after which the next voter is asked to open the parts. A voter does not open
/// them if it is drained itself.
const TRIES_FOR_A_VOTER: usize = 3;

/// The most parts that a voter is asked to open before one collection. Their requests fit into the queue of a link.
const OPENINGS_MAX: usize = 20 * LACKS_MAX;

/// The most accounts whose money a shop takes back. Otherwise all dormant cards would travel twice a day.
const TAKEN_BACK_MAX: usize = 1_000;

/// The settings and the progress of the drains of this site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct Drain {
    /// The names of the accounts with which a shop does business, and whose money stays.
    kept_names: BTreeSet<String>,
    openings: OpeningProgress,
    /// At a limited site: the last entry that the drain may make. Half of the entries are kept for the next sales (T3).
    last_seq: Option<Seq>,
    /// Number of accounts whose money the last drain has left here.
    left: usize,
}

/// Tracks whether the voter that is asked to open parts makes progress.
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
        let has_no_progress = before.is_some_and(|before| before > 0 && before <= missing);
        if has_no_progress {
            self.failures += 1;
        }
        voters.get(self.failures / TRIES_FOR_A_VOTER).copied()
    }
}

/// The work of a drain at the end of one collection.
#[derive(Default)]
pub(in crate::ledger::node::home) struct DrainRound {
    pub(in crate::ledger::node::home) moves: Vec<OwnEntry>,
    /// The requests to a voter for parts that are missing.
    pub(in crate::ledger::node::home) openings: Vec<Lack>,
    /// True if the drain needs another collection.
    pub(in crate::ledger::node::home) needs_another_round: bool,
}

impl Drain {
    pub(in crate::ledger::node::home) fn set_kept_names(&mut self, names: BTreeSet<String>) {
        self.kept_names = names;
    }

    /// Begins a drain. At a limited site, `entries_left` is the number of entries that the voters would settle now.
    pub(in crate::ledger::node::home) fn begin(&mut self, local: &LocalBank, entries_left: Option<u64>) {
        self.openings = OpeningProgress::default();
        self.last_seq = entries_left.map(|left| local.last_seq().plus(left / 2));
    }

    /// Decides which other site gets the money of each customer, and which parts a voter has to open first.
    ///
    /// The money goes to the site where the account has most. Each further try picks the next site, because the first
    /// may be draining too, and send the money back.
    pub(in crate::ledger::node::home) fn next_round(
        &mut self,
        local: &LocalBank,
        floats: &Floats,
        clock: &Clock,
        tries: usize,
        not_heard: &BTreeSet<NodeId>,
    ) -> DrainRound {
        // 1. List each part that has money, with the part that could take it, if there is one.
        let with_funds = |part| Some((part, local.spendable(part).filter(|amount| *amount > Amount::ZERO)?));
        let funds = self.parts_to_drain(local, floats).filter_map(with_funds);
        let mut moves: Vec<_> =
            funds.map(|(from, amount)| (from, taker_of(local, from, tries, not_heard), amount)).collect();

        // A limited site may make only so many entries, and uses them for the largest amounts.
        if let Some(last) = self.last_seq {
            moves.sort_by_key(|(.., amount)| Reverse(*amount));
            moves.truncate(last.0.saturating_sub(local.last_seq().0).try_into().unwrap_or(usize::MAX));
        }

        // 2. Choose the voter that opens parts for the accounts that have no taker at a voter.
        let missing = moves.iter().filter(|(_, to, _)| !to.is_some_and(|to| is_at_voter(local, to))).count();
        let named = local.bank.members().voters().into_iter().flatten().copied();
        let voters: Vec<_> = named.filter(|voter| *voter != local.me && !not_heard.contains(voter)).collect();
        let opener = self.openings.next_voter(&voters, missing);

        // 3. Such accounts wait for that voter, if one is left to ask. Any other account gives its money to its taker
        // now.
        let mut round = DrainRound::default();
        let mut asked = 0;
        for (from, to, amount) in moves {
            if let Some(voter) = opener
                && !to.is_some_and(|to| is_at_voter(local, to))
                && let Ok(part) = local.bank.whole_of(from).at(voter)
            {
                asked += 1;
                if asked <= OPENINGS_MAX && local.bank.balance(part).is_none() {
                    round.openings.push(Lack::drain_request(from, part, amount, clock.id_of_now()));
                }
            } else if let Some(to) = to {
                round.moves.push(OwnEntry::transfer(from, to, amount));
            }
        }

        round.needs_another_round = !round.moves.is_empty() || asked > 0;
        self.left = if round.needs_another_round { 0 } else { self.undrained(local, floats).len() };
        round
    }

    /// Returns the parts at this site that a drain empties. A voter keeps the accounts that have never paid elsewhere.
    fn parts_to_drain(&self, local: &LocalBank, floats: &Floats) -> impl Iterator<Item = AccountId> {
        let is_shop = local.is_shop();
        let own = local.bank.balances().names().filter(|part| local.is_home_of(*part));
        own.filter(move |part| if is_shop { !self.is_kept(local, floats, *part) } else { local.is_shared(*part) })
    }

    /// Returns true if the money of an account stays at this shop, which needs it to do business if it starts offline.
    fn is_kept(&self, local: &LocalBank, floats: &Floats, account: AccountId) -> bool {
        // A name also counts without the prefix of its unit: `pts-sales` is kept like `sales`.
        let word = local.bank.units().further().iter().find(|unit| unit.covers(account)).map(|unit| unit.word.as_str());
        let in_unit = word.and_then(|word| account.name().strip_prefix(word)?.strip_prefix('-'));
        let mut names = in_unit.into_iter().chain([account.name()]);
        floats.includes(account) || names.any(|name| self.kept_names.contains(name))
    }

    /// Returns the customers' money that nobody can spend while this site is off, by account, the largest amount first.
    /// Includes held money, and moves that no block has yet.
    pub(in crate::ledger::node::home) fn undrained(
        &self,
        local: &LocalBank,
        floats: &Floats,
    ) -> Vec<(AccountId, Amount)> {
        let left_of = |part: AccountId| {
            let unsettled = local.bank.parts_of(part).map(|(other, _)| local.book.rebalanced(other));
            let here = [local.spendable(part).unwrap_or_default(), local.encumbrances.held_of(part)];
            (local.bank.whole_of(part), sum(unsettled.chain(here)))
        };

        let new_parts = local.book.openings().filter(|part| !self.is_kept(local, floats, *part));
        let parts = self.parts_to_drain(local, floats).chain(new_parts);
        let mut left: Vec<_> = parts.map(left_of).filter(|(_, amount)| *amount > Amount::ZERO).collect();
        left.sort_unstable_by_key(|(account, amount)| (Reverse(*amount), *account));
        left
    }

    /// Returns the length of [`Self::undrained`] at the end of the last drain.
    pub(in crate::ledger::node::home) fn undrained_len(&self) -> usize {
        self.left
    }
}

/// Returns the transfer that moves money of this shop's part to a voter. If no voter has a part that can take it, asks
/// the voters for one (T6).
pub(in crate::ledger::node::home) fn give_to_a_voter(
    local: &LocalBank,
    links: &Links,
    clock: &Clock,
    from: AccountId,
    amount: Amount,
    requests: &mut FundsRequests,
) -> Option<OwnEntry> {
    if !local.is_shop() || links.is_cut_off(local) {
        return None;
    }

    if let Some(to) = taker_of(local, from, 0, links.unheard()).filter(|to| is_at_voter(local, *to)) {
        return Some(OwnEntry::transfer(from, to, amount));
    }

    let voters = local.bank.members().voters().into_iter().flatten();
    let in_reach = voters.filter(|voter| !links.is_out_of_reach(local, **voter));
    let parts = in_reach.filter_map(|voter| local.bank.whole_of(from).at(*voter).ok());
    for part in parts.filter(|part| local.bank.balance(*part).is_none()) {
        requests.insert(part.home(), Lack::drain_request(from, part, amount, clock.id_of_now()));
    }
    None
}

/// Returns the part that this voter opens, if the site `by` asks for that to give it the money of its own part.
pub(in crate::ledger::node::home) fn part_to_open_for_drain(
    local: &LocalBank,
    by: NodeId,
    Lack { to, from, .. }: Lack,
) -> Option<AccountId> {
    let is_voter = local.voters.is_named() && local.voters.include(local.me);
    let is_of_sender = local.bank.home_of(to) == by && local.bank.balance(to).is_some();
    (is_voter && is_of_sender && local.bank.whole_of(to).at(local.me) == Ok(from)).then_some(from)
}

/// Asks the voters for the money of this shop's own accounts that have none here, so that they can pay while the shop
/// is offline.
pub(in crate::ledger::node::home) fn request_funds_back(
    local: &LocalBank,
    links: &Links,
    clock: &Clock,
    requests: &mut FundsRequests,
) {
    let lack_of = |to: AccountId| {
        let at_voters = local.bank.parts_of(to).filter(|(part, _)| is_at_voter(local, *part));
        let in_reach = at_voters.filter(|(part, _)| !links.is_out_of_reach(local, local.bank.home_of(*part)));
        let (lacks, from) = in_reach.map(|(part, at)| (local.part_spendable(part, at), part)).max()?;
        (lacks > Amount::ZERO).then(|| Lack {
            to,
            from,
            has: Amount::ZERO,
            lacks,
            id: clock.id_of_now(),
            awaits_move: false,
        })
    };

    let own = local.bank.balances().names().filter(|account| !account.is_remote_part() && local.is_shared(*account));
    let empty = own.filter(|account| local.spendable(*account) == Some(Amount::ZERO));
    let mut lacks: Vec<_> = empty.filter(|account| local.state_of(*account).is_open()).filter_map(lack_of).collect();

    lacks.sort_unstable_by_key(|lack| (Reverse(lack.lacks), lack.to));
    for lack in lacks.into_iter().take(TAKEN_BACK_MAX) {
        requests.insert(local.bank.home_of(lack.from), lack);
    }
}

fn is_at_voter(local: &LocalBank, part: AccountId) -> bool {
    !local.voters.is_shop(local.bank.home_of(part))
}

/// Returns the existing part that can take the money of `from`, at a voter if possible.
fn taker_of(local: &LocalBank, from: AccountId, tries: usize, not_heard: &BTreeSet<NodeId>) -> Option<AccountId> {
    let is_reachable = |home: NodeId| home != local.me && !not_heard.contains(&home);
    // An indebted part would use the money to repay. That must not happen for a frozen card, whose debt a thief may
    // have caused (A6).
    let may_take = |part: AccountId| local.owed_by(part) == Amount::ZERO || local.state_of(from).is_open();
    let others = local.bank.parts_of(from).filter(|(part, _)| is_reachable(local.bank.home_of(*part)));
    let others = others.filter(|(part, _)| may_take(*part));
    let mut others: Vec<_> = others.map(|(part, at)| (Reverse(local.part_spendable(part, at)), part)).collect();

    // Prefer voters, because any shop may be the next to close.
    if others.iter().any(|(_, part)| is_at_voter(local, *part)) {
        others.retain(|(_, part)| is_at_voter(local, *part));
    }

    others.sort_unstable();
    others.get(tries % others.len().max(1)).map(|(_, part)| *part)
}
