//! Finds the payers that a charge or a release leaves out of its hold, so that the Ledger can end all of it (Q9).
//!
//! The Ledger knows the payers of nearly all open holds. A retry needs those of a hold that has ended, which are read
//! from its block. A *leg* is one payment, hold, charge, release or refund.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::timeout;

use super::preparing::Prepared;
use crate::actors::index::Statements;
use crate::actors::message::ReadHoldPayers;
use crate::ledger::extras::TOGETHER_MAX;
use crate::ledger::hold_end::{HoldEnd, HoldLookup, HoldPayer, SharedHold, UnlistedPayer, payers_in_block};
use crate::ledger::order::FormError;
use crate::ledger::{Block, Described, Leg, Order, Past, Request};
use crate::service::callers::caller::Reads;
use crate::service::patience::{SEARCH, timed_out};
use crate::service::{Service, bad_call, stopped};
use crate::types::{AccountId, Height, TransferId};
use crate::wire::client::Failure;

/// The id of the hold that a leg ends, and the payers that the leg lists.
type ListedHold = (TransferId, Vec<AccountId>);

/// The id of a hold, one of its payers, and the payee.
type HoldShare = (TransferId, AccountId, AccountId);

/// The id of the leg that ends each share. The legs of one call may divide a hold among themselves.
type ListedPayers = BTreeMap<HoldShare, TransferId>;

fn listed_payer(Described { request, details, .. }: &Described) -> Option<(HoldShare, TransferId)> {
    Some(((details.from_hold?, request.from, request.to), request.id))
}

/// Returns true if a leg of the order may list only some payers of the hold that it ends.
pub(super) fn may_omit_payers(order: &Order) -> bool {
    order.legs().iter().any(|leg| hold_to_complete(leg).is_some())
}

pub(super) fn hold_to_complete(leg: &Leg) -> Option<TransferId> {
    let details = &leg.payment.details;
    if leg.lists_whole_hold || details.is_refund() { None } else { details.from_hold }
}

fn listed_holds(order: &Order) -> Vec<ListedHold> {
    let listed = |leg: &Leg| Some((hold_to_complete(leg)?, leg.shares().map(|share| share.request.from).collect()));
    order.legs().iter().filter_map(listed).collect()
}

impl Service {
    /// Adds the payers of its holds to an order that is otherwise ready, if that needs no block.
    pub(super) async fn add_known_payers(
        &self,
        index: &Statements,
        prepared: Prepared,
        reads: &Reads,
    ) -> Result<Prepared, Failure> {
        let Prepared::Ready(order) = prepared else { return Ok(prepared) };

        let known = |lookup| if let HoldLookup::Known(payers) = lookup { Some(payers) } else { None };
        let lookups = self.look_up_holds(listed_holds(&order)).await?;
        let all_known: Option<Vec<_>> = lookups.into_iter().map(known).collect();
        match all_known {
            Some(payers) => self.with_payers(index, order, payers, reads).await.map(Prepared::Ready),
            None => Ok(Prepared::AwaitsBlocks(order)),
        }
    }

    /// Like [`Service::add_known_payers`], but also reads blocks.
    pub(super) async fn add_payers(&self, index: &Statements, order: Order, reads: &Reads) -> Result<Order, Failure> {
        let holds = listed_holds(&order);
        let lookups = self.look_up_holds(holds.clone()).await?;

        let mut settled = SettledHolds::default();
        for (hold, lookup) in holds.iter().zip(&lookups) {
            if let HoldLookup::InChain(heights) = lookup {
                settled.add_wanted(hold, heights);
            }
        }
        timeout(SEARCH, self.read_holds(&mut settled)).await.map_err(|_| timed_out())??;

        let payers = holds.iter().zip(lookups).map(|(hold, lookup)| match lookup {
            HoldLookup::Known(payers) => payers,
            HoldLookup::InChain(_) => settled.payers_of(hold),
        });
        let payers = payers.collect();
        self.with_payers(index, order, payers, reads).await
    }

    async fn look_up_holds(&self, holds: Vec<ListedHold>) -> Result<Vec<HoldLookup>, Failure> {
        self.ports.hold_payers.send(ReadHoldPayers(holds)).await.map_err(|_| stopped())
    }

    /// Reads the blocks that the Ledger has named, and then searches the chain for the holds that are still missing.
    async fn read_holds(&self, settled: &mut SettledHolds) -> Result<(), Failure> {
        if settled.wanted.is_empty() {
            return Ok(());
        }

        // The answer waits until the store has all blocks of the Ledger.
        let height = self.account(AccountId::of_node(self.node)).await?.height;
        for likely in std::mem::take(&mut settled.likely_blocks) {
            for block in self.blocks(likely, likely).await? {
                settled.learn(&block);
            }
        }

        // The holds of a batch are often close together, so the search for one of them finds others too.
        for hold in std::mem::take(&mut settled.wanted) {
            if settled.payers_of(&hold).is_empty() {
                let is_found = |block: &Block| {
                    settled.learn(block);
                    !settled.payers_of(&hold).is_empty()
                };
                self.search_until(hold.0, height, is_found).await?;
            }
        }
        Ok(())
    }

    /// Gives each leg that may omit payers those of its hold. `payers` has a list for each such leg.
    async fn with_payers(
        &self,
        index: &Statements,
        mut order: Order,
        payers: Vec<Vec<HoldPayer>>,
        reads: &Reads,
    ) -> Result<Order, Failure> {
        let Order::Legs { legs, together } = &mut order else { return Ok(order) };

        let listed: ListedPayers = legs.iter().flat_map(Leg::shares).filter_map(listed_payer).collect();
        for (leg, payers) in legs.iter_mut().filter(|leg| hold_to_complete(leg).is_some()).zip(payers) {
            leg.hold_end = hold_end(leg, payers, &listed, reads);
        }

        let entries = |leg: &Leg| leg.shares().count() + leg.hold_end.unlisted_holders().count();
        if *together && legs.iter().map(entries).sum::<usize>() > TOGETHER_MAX {
            return Err(bad_call(FormError::Group.to_string()));
        }

        // The further payers may have used the reference.
        if legs.iter().any(|leg| leg.hold_end.shared().is_some() && leg.payment.details.reference.is_some()) {
            self.look_up(index, legs).await?;
        }
        Ok(order)
    }
}

/// Divides the `payers` of a leg's hold into those that the leg lists, and those that it leaves out.
fn hold_end(leg: &Leg, payers: Vec<HoldPayer>, in_call: &ListedPayers, reads: &Reads) -> HoldEnd {
    if payers.is_empty() {
        return HoldEnd::NotFound;
    }

    let is_own = |payer: &HoldPayer| leg.shares().any(|share| share.request.from == payer.account);
    let (listed, others): (Vec<_>, Vec<_>) = payers.into_iter().partition(is_own);
    let unlisted = |HoldPayer { account, held }| {
        let request = Request { from: account, ..leg.payment.request };
        let share = Described { request, past: Past::default(), ..leg.payment.clone() };

        // The entries of another leg with the same id would look like those of this one.
        let own_leg = listed_payer(&share).and_then(|(key, _)| in_call.get(&key).copied());
        if own_leg == Some(request.id) {
            return None;
        }

        let may_pay = reads.is_granted(|grants, facts| grants.may_charge_in(facts, account, request.to));
        let may_read = reads.may_read(account.whole());
        Some(UnlistedPayer { share, held, has_own_leg: own_leg.is_some(), may_pay, may_read })
    };

    let unlisted: Vec<_> = others.into_iter().filter_map(unlisted).collect();
    if unlisted.is_empty() { HoldEnd::AsListed } else { HoldEnd::Shared(SharedHold { listed, unlisted }.into()) }
}

/// A search for holds in the chain.
#[derive(Default)]
struct SettledHolds {
    wanted: Vec<ListedHold>,
    likely_blocks: BTreeSet<Height>,
    /// The payers that were found, by the id of a wanted hold and the whole account of a listed payer. One account can
    /// use an id at several sites, so each has the holds by the part that has made them.
    found: BTreeMap<(TransferId, AccountId), BTreeMap<AccountId, Vec<HoldPayer>>>,
}

impl SettledHolds {
    fn add_wanted(&mut self, hold: &ListedHold, heights: &[Height]) {
        let (id, listed) = hold;
        self.found.extend(listed.iter().map(|payer| ((*id, payer.whole()), BTreeMap::new())));
        self.likely_blocks.extend(heights);
        self.wanted.push(hold.clone());
    }

    fn learn(&mut self, block: &Block) {
        for (entry, ..) in block.entries() {
            let part = entry.operation.account();
            if let Some(by_part) = self.found.get_mut(&(entry.operation.id, part.whole())) {
                let payers = payers_in_block(block, &entry);
                by_part.extend((!payers.is_empty()).then_some((part, payers)));
            }
        }
    }

    /// Returns the payers of the holds that name a listed payer, as parts at that payer's site. Another site may have
    /// made the hold, and its charge, whose retry has now come here.
    fn payers_of(&self, (id, listed): &ListedHold) -> Vec<HoldPayer> {
        let mut payers: Vec<HoldPayer> = Vec::new();
        for part in listed {
            let by_part = self.found.get(&(*id, part.whole()));
            let hold = by_part.and_then(|by_part| by_part.get(part).or(by_part.values().next()));

            for payer in hold.into_iter().flatten() {
                let is_here = payer.account.home() == part.home();
                let at_site = if is_here { Ok(payer.account) } else { payer.account.whole().at(part.home()) };
                if let Ok(account) = at_site
                    && payers.iter().all(|known| known.account != account)
                {
                    payers.push(HoldPayer { account, ..*payer });
                }
            }
        }
        payers
    }
}
