//! Lets a top-up at another site follow its customer, although this site is not yet low on her funds (S8).
//!
//! A *part* is the money of an account at one site. A part has a *surplus* if it is far larger than the one that pays.

use std::collections::BTreeMap;

use super::Lack;
use crate::ledger::node::home::{Links, LocalBank};
use crate::ledger::{Deadline, Request};
use crate::types::{AccountId, Amount};

/// A part has a surplus if it has more than this many times the payer's funds. It gives half, and so keeps too much to
/// ask for the money back.
const SURPLUS_RATIO: u64 = 4;

/// The most parts of an account whose surplus moves. Each site that asks takes half of what is left, so among more
/// sites the last ones would then ask the first.
const PARTS_MAX: usize = 3;

/// The time after which unanswered requests may be repeated, in milliseconds.
const REPEAT_AFTER_MS: u64 = 10_000;

/// The recent requests for a surplus. On a slow connection, many blocks still show a surplus that is already on its
/// way, and each further request would take half of the rest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct SurplusRequests {
    /// The funds that each part had when it asked. More than that shows that the money has arrived.
    funds_by_part: BTreeMap<AccountId, Amount>,
    kept_until_ms: u64,
}

impl SurplusRequests {
    /// Returns a request to the richest reachable site, if that has a surplus over what the payer `has` left.
    pub(in crate::ledger::node::home) fn request_after(
        &mut self,
        local: &LocalBank,
        links: &Links,
        paid: &Request,
        has: Amount,
        now: Deadline,
    ) -> Option<Lack> {
        if now.0 >= self.kept_until_ms {
            self.funds_by_part.clear();
        }
        if self.funds_by_part.get(&paid.from).is_some_and(|had| has <= *had) {
            return None;
        }
        self.funds_by_part.remove(&paid.from);

        let giver = part_with_surplus(local, links, paid.from, has)?;
        if local.is_move(paid) || !links.expects_blocks(local) {
            return None;
        }

        if self.funds_by_part.is_empty() {
            self.kept_until_ms = now.0.saturating_add(REPEAT_AFTER_MS);
        }
        self.funds_by_part.insert(paid.from, has);
        Some(Lack::reserve_request(paid.from, giver, has, paid.id))
    }
}

fn part_with_surplus(local: &LocalBank, links: &Links, payer: AccountId, has: Amount) -> Option<AccountId> {
    let mut parts = local.bank.parts_of(payer);
    let can_give = |part| !local.is_home_of(part) && !links.unheard().contains(&local.bank.home_of(part));
    let givers = parts.by_ref().take(PARTS_MAX).filter(|(part, _)| can_give(*part));
    let (most, richest) = givers.map(|(part, at)| (local.part_spendable(part, at), part)).max()?;

    let has_surplus = most.units() > has.units().saturating_mul(SURPLUS_RATIO);
    (has_surplus && parts.next().is_none()).then_some(richest)
}
