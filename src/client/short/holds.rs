//! A charge, a replacement or a release that names only its hold (Q4).

use super::{Till, search_time};
use crate::client::paying::holds::holders;
use crate::client::{Client, Delivery, Findings, OneLeg, OrderError, Payer};
use crate::ledger::payment_parts::position_in;
use crate::ledger::{Found, Verdict};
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
        #[cfg(feature = "http")]
        if let Some(hold) = self.take_recent_hold(id, leg) {
            hold.complete(leg, lacks_amount);
            return Ok(());
        }

        let hold = Box::pin(self.find_hold_to_end(leg, id, till, delivery)).await?;
        hold.complete(leg, lacks_amount);
        Ok(())
    }

    /// Searches for the hold that a leg ends. A replacement gets the expiry time and the note that it leaves out.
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

        // Several sites may have a hold with this id. The one at the leg's site is preferred.
        let is_at_site = |hold: &&Found| Some(hold.from.home()) == leg.site;
        let mut holds: Vec<_> = findings.holds().collect();
        if holds.iter().any(is_at_site) {
            holds.retain(is_at_site);
        }
        let hold = match holds[..] {
            [hold] => hold,
            [] if findings.not_heard.is_empty() => return Err(OrderError::UnknownHold),
            [] if findings.lacks_only_lost_stores() => return Err(OrderError::MayBeLost),
            [] => return Err(OrderError::NotAllHeard(findings.not_heard.keys().copied().collect())),
            _ => return Err(OrderError::SeveralHolds),
        };
        if hold.has_hidden_payers {
            return Err(OrderError::HiddenPayers);
        }

        if leg.kind.is_hold() {
            let old = hold.details.clone().unwrap_or_default();
            leg.details.until_ms = leg.details.until_ms.or(old.until_ms);
            leg.details.note = leg.details.note.take().or(old.note);
        }

        Ok(KnownHold {
            site: hold.from.home(),
            payers: AccountList::new(listed_payers(&findings, hold).into_iter().map(|part| part.whole()))?,
            payee: hold.to,
            amount: findings.receipt_with(hold).and_then(|whole| whole.amount).unwrap_or(hold.amount),
        })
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
