//! A charge, a replacement or a release that names only its hold (Q4).

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Till, search_time};
use crate::client::paying::holds::holders;
use crate::client::paying::leg::reference_kind;
use crate::client::paying::steps::ChargedHold;
use crate::client::{Client, Delivery, Findings, LegKind, OneLeg, OrderError, Payer, Referred};
use crate::ledger::payment_entries::position_in;
use crate::ledger::{Found, ReferenceKind, Verdict};
use crate::types::{AccountId, AccountList, Amount, NodeId, TransferId};

/// The properties of a hold that the leg which ends it must name.
pub(super) struct KnownHold {
    pub(super) site: NodeId,
    /// All listed payers in their order, as whole accounts.
    pub(super) payers: AccountList,
    pub(super) payee: AccountId,
    /// The approved amount of all payers together.
    pub(super) amount: Amount,
}

impl Client {
    /// Gives a leg the site and the accounts of its hold, which may have ended: the leg may be a retry.
    pub(super) async fn complete_end_of_hold(
        &self,
        leg: &mut OneLeg,
        id: TransferId,
        lacks_amount: bool,
        till: Option<&Till>,
        delivery: Delivery,
    ) -> Result<(), OrderError> {
        if let Some(hold) = self.take_recent_hold(id, leg) {
            hold.complete(leg, lacks_amount);
            return Ok(());
        }

        let hold = Box::pin(self.find_hold_to_end(leg, id, till, delivery)).await?;
        hold.complete(leg, lacks_amount);
        Ok(())
    }

    /// Searches for the hold that a leg ends. A replacement gets the expiry time and the note that it leaves out, and a
    /// step gets the terms for its rest.
    async fn find_hold_to_end(
        &self,
        leg: &mut OneLeg,
        id: TransferId,
        till: Option<&Till>,
        delivery: Delivery,
    ) -> Result<KnownHold, OrderError> {
        let mut findings = self.search_hold(leg.site, id, Payer::Any, search_time(leg.site, delivery)).await?;
        // A till that may order at other sites also ends their unsettled holds.
        let may_go_on = till.is_some_and(|till| leg.site == Some(till.site)) && self.directory.bound_to().is_none();
        if may_go_on && findings.holds().next().is_none() {
            findings = self.search_hold(None, id, Payer::Any, search_time(None, delivery)).await?;
        }

        let mut holds: Vec<_> = findings.holds().collect();
        // Several sites may have a hold with this id. The one at the leg's site is preferred.
        let is_at_site = |hold: &&Found| Some(hold.from.home()) == leg.site;
        if holds.iter().any(is_at_site) {
            holds.retain(is_at_site);
        }
        let hold = match holds[..] {
            [hold] => hold,
            [] if findings.not_heard.is_empty() => return Err(OrderError::UnknownHold),
            [] if findings.lacks_only_lost_stores() => return Err(OrderError::MayBeLost),
            [] => return Err(OrderError::NotAllHeard(findings.not_heard.keys().copied().collect())),
            _ => self.find_ended_hold(&holds, leg, delivery).await?,
        };
        if hold.has_hidden_payers {
            return Err(OrderError::HiddenPayers);
        }

        let site = hold.from.home();
        let amount = findings.receipt_with(hold).and_then(|whole| whole.amount).unwrap_or(hold.amount);
        let old = hold.details.clone().unwrap_or_default();
        if leg.kind.is_hold() {
            leg.details.until_ms = leg.details.until_ms.or(old.until_ms);
            leg.details.note = leg.details.note.take().or(old.note);
        } else if leg.kind == LegKind::Step {
            let until_ms = old.until_ms.ok_or_else(|| OrderError::NotAllHeard([site].into()))?;
            leg.charged_hold = Some(ChargedHold { amount, until_ms, note: old.note }.into());
        }

        Ok(KnownHold {
            site,
            payers: AccountList::new(listed_payers(&findings, hold).into_iter().map(|part| part.whole()))?,
            payee: hold.to,
            amount,
        })
    }

    /// Returns the one of several holds with the same id that an earlier attempt of a leg has ended.
    async fn find_ended_hold<'h>(
        &self,
        holds: &[&'h Found],
        leg: &OneLeg,
        delivery: Delivery,
    ) -> Result<&'h Found, OrderError> {
        let mut earlier = EarlierEnds::default();
        for hold in holds {
            match self.find_earlier_ends(hold, leg, search_time(None, delivery)).await {
                Ok(payers) => earlier.payers.extend(payers),
                Err(_) => earlier.not_heard.extend([self.directory.serving_node(hold.from.home())]),
            }
        }

        let holders: Vec<_> = holds.iter().map(|hold| holders(hold)).collect();
        Ok(holds[earlier.choose(&holders)?])
    }

    /// Returns the parts for which the site of a hold has approved the id or the reference of a leg.
    async fn find_earlier_ends(
        &self,
        hold: &Found,
        leg: &OneLeg,
        within: Duration,
    ) -> Result<Vec<AccountId>, OrderError> {
        let site = hold.from.home();
        let kind = reference_kind(leg.kind.is_hold(), &leg.details, leg.amount);
        let mut payers = Vec::new();

        match &leg.details.reference {
            // No search finds the reference of a release.
            Some(_) if kind == ReferenceKind::Release => {
                let used = self.find_use(hold.from, &leg.details.clone().naming(kind), within).await?;
                payers.extend(used.map(|_| hold.from));
            }
            // The index does not name the hold of a request. Any use of the reference keeps the leg from paying again.
            Some(reference) => {
                let ends_hold = |entry: &Referred| {
                    entry.kind == kind && entry.details.from_hold.is_none_or(|ended| ended == hold.id)
                };
                let requests = self.find_requests(Some(site), reference, None, &ends_hold, within).await?;
                payers.extend(requests.found.into_iter().filter(ends_hold).map(|entry| entry.from));
            }
            None => {}
        }

        if let Some(id) = leg.id {
            let findings = self.search_id_at(Some(site), id, Payer::Any, within).await?;
            let approved = findings.found.iter().filter(|found| matches!(found.verdict, Verdict::Approved(_)));
            payers.extend(approved.map(|found| found.from));
        }
        Ok(payers)
    }
}

/// The result of the search for earlier attempts of a leg that ends a hold.
#[derive(Default)]
struct EarlierEnds {
    payers: BTreeSet<AccountId>,
    not_heard: BTreeSet<NodeId>,
}

impl EarlierEnds {
    /// Returns the position of the hold that the leg has ended, given the holders of each hold with its id.
    fn choose(self, holds: &[Vec<AccountId>]) -> Result<usize, OrderError> {
        let is_ended = |position: &usize| holds[*position].iter().any(|holder| self.payers.contains(holder));
        match (0..holds.len()).filter(is_ended).collect::<Vec<_>>()[..] {
            [only] => Ok(only),
            // `several` is final, and would say that no attempt was paid.
            [] if !self.not_heard.is_empty() => Err(OrderError::NotAllHeard(self.not_heard)),
            _ => Err(OrderError::SeveralHolds),
        }
    }
}

impl KnownHold {
    fn complete(self, leg: &mut OneLeg, lacks_amount: bool) {
        if lacks_amount {
            leg.amount = self.amount;
        }
        leg.from = self.payers;
        leg.to = self.payee.into();
        leg.site = Some(self.site);
        leg.payee_site = None;
        leg.knows_hold = true;
    }
}

/// Returns all payers that the request for a hold has named, in their order. Its end can be looked up and cancelled under
/// any of them, and a larger hold may need all (L15).
fn listed_payers(findings: &Findings, hold: &Found) -> Vec<AccountId> {
    let mut named: Vec<_> = findings.entries_with(hold).filter(|entry| entry.only_names_payer()).collect();
    named.sort_by_key(|entry| if let Verdict::Approved(approval) = entry.verdict { Some(approval.seq) } else { None });
    let mut payers = holders(hold);
    for entry in named {
        let position = entry.details.as_ref().and_then(position_in).unwrap_or(usize::MAX);
        payers.insert(position.min(payers.len()), entry.from);
    }
    payers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn q4_among_holds_with_one_id_a_retry_takes_the_one_that_it_has_ended() {
        let accounts = |names: &[&str]| names.iter().map(|name| name.parse().unwrap()).collect::<Vec<AccountId>>();
        let holds = [accounts(&["promo@A", "ann@A"]), accounts(&["bob@B"])];
        let site_b = BTreeSet::from([holds[1][0].home()]);

        for (payers, not_heard, expected) in [
            (&["ann@A"][..], BTreeSet::new(), Ok(0)),
            (&["bob@B", "eve@B"], BTreeSet::new(), Ok(1)),
            (&["promo@A", "ann@A"], site_b.clone(), Ok(0)),
            (&[], BTreeSet::new(), Err(OrderError::SeveralHolds)),
            (&["eve@B"], BTreeSet::new(), Err(OrderError::SeveralHolds)),
            (&["ann@A", "bob@B"], BTreeSet::new(), Err(OrderError::SeveralHolds)),
            (&[], site_b.clone(), Err(OrderError::NotAllHeard(site_b))),
        ] {
            let earlier = EarlierEnds { payers: accounts(payers).into_iter().collect(), not_heard };
            assert_eq!(earlier.choose(&holds), expected, "{payers:?}");
        }
    }
}
