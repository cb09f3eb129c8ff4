//! Chooses the site that decides a payment with a reference (S10).
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site. A reference
//! belongs to the whole account. So its payment goes to the home of the account, whatever site it names, and to another
//! site only if the home cannot be reached.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use tokio::time::Instant;

use super::directory::NotFound;
use super::{Client, ClientError, NodeError, Outcome, Payment, Receipt, moment_after};
use crate::ledger::{Reason, Verdict, Wait};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{CallBody, ReplyBody};

/// The search for the deciding sites of one batch.
struct SiteSearch {
    /// Whether each site that was tried can decide. A batch waits only once for a site that cannot be reached.
    reachable: BTreeMap<NodeId, bool>,
    until: Instant,
}

impl SiteSearch {
    /// Starts a search that leaves a quarter of the time before `deadline` to the payments.
    fn before(deadline: Instant) -> Self {
        let until = deadline - deadline.saturating_duration_since(Instant::now()) / 4;
        Self { reachable: BTreeMap::new(), until }
    }
}

impl Client {
    /// Makes payments of which some have a reference and name a site.
    ///
    /// The choice of the site is final: a payment that one site may have received is never sent to another one.
    pub(super) async fn pay_at_deciding_sites(
        &self,
        payments: &[Payment],
        wait: Wait,
        deadline: Duration,
    ) -> Vec<Result<Receipt, ClientError>> {
        let until = moment_after(Instant::now(), deadline);
        let left = || (until.saturating_duration_since(Instant::now()), true);
        let (mut routed, mut search) = (payments.to_vec(), SiteSearch::before(until));
        for payment in routed.iter_mut().filter(|payment| payment.is_order_at_site()) {
            payment.from = self.deciding_part(payment, &mut search).await;
        }
        let mut receipts = self.payments(&routed, wait, left()).await;
        for ((named, routed), result) in payments.iter().zip(&routed).zip(&mut receipts) {
            let Some(receipt) = result.as_mut().ok().filter(|_| named.is_order_at_site()) else { continue };
            receipt.payer.get_or_insert(routed.from);
            // Without the account that its name mentions, the payer is an ordinary account of its node (S1).
            if let Outcome::Refused(Reason::UnknownAccount { account, .. }) = receipt.outcome
                && account == named.from.purse()
                && routed.from != named.from
            {
                let as_named = self.payments(std::slice::from_ref(named), wait, left()).await.pop();
                if let Some(as_named) = as_named.filter(|result| !matches!(result, Err(ClientError::NoNode(_)))) {
                    *result = as_named;
                }
            }
        }
        receipts
    }

    /// Returns the account or the share out of which a single payment must be made.
    pub(super) async fn payer_of(&self, payment: &Payment, until: Instant) -> AccountId {
        match payment.is_order_at_site() {
            true => self.deciding_part(payment, &mut SiteSearch::before(until)).await,
            false => payment.from,
        }
    }

    /// Returns the part that pays in place of the share that `payment` names: the account itself if its home can be
    /// reached, and otherwise the share at the first site by name that can.
    ///
    /// That is only safe for an id that no site can know. The home may have approved any other id before it stopped, so
    /// such an id goes to another site only if that site has accepted it before.
    async fn deciding_part(&self, payment: &Payment, search: &mut SiteSearch) -> AccountId {
        let (named, account) = (payment.from, payment.from.purse());
        let (home, is_new) = (account.home(), self.directory.clocks.is_unsent(payment.id));
        let (reachable, until) = (&mut search.reachable, search.until);
        // Half of the time is left for the other sites.
        let soon = || {
            let now = Instant::now();
            now + self.options.connect_within.min(until.saturating_duration_since(now) / 2)
        };
        let is_unknown = |missing: &NotFound| matches!(*missing.error, NodeError::UnknownNode { .. });
        if let Entry::Vacant(unknown) = reachable.entry(home) {
            let is_reachable = match self.directory.connection(Some(home), soon()).await {
                Err(missing) if is_unknown(&missing) => return named,
                // A home that rejects this client runs, and decides the payments of other clients.
                Err(missing) => missing.is_permanent,
                Ok(_) => true,
            };
            unknown.insert(is_reachable);
        }
        // A site that the bank lacks is an error, although it would not have to pay.
        if !self.directory.homes().contains_key(&named.home())
            && self.directory.connection(Some(named.home()), soon()).await.is_err_and(|missing| is_unknown(&missing))
        {
            return named;
        }
        if reachable[&home] {
            return account;
        }
        for share in self.shares_elsewhere(account) {
            let site = share.home();
            if reachable.get(&site) == Some(&false) || !self.stands_in(share, soon()).await {
                reachable.insert(site, false);
                continue;
            }
            if is_new && share == named {
                return share;
            }
            // If the account does not exist, the name of its share may be that of somebody else's account (S1).
            match self.settled_at(site, account, soon()).await {
                Ok(_) if is_new || self.has_accepted(share, payment.id, soon()).await => return share,
                Ok(_) => {}
                Err(ClientError::NoNode(_)) => drop(reachable.insert(site, false)),
                Err(error) if error.code() == "unknown_account" => return named,
                // The site runs, and decides for other clients. The next one could pay the reference again.
                Err(_) => break,
            }
        }
        account
    }

    /// Returns true if the site of `share` has approved a payment with this id out of it, or is deciding about one.
    async fn has_accepted(&self, share: AccountId, id: TransferId, until: Instant) -> bool {
        let Ok(ReplyBody::Traces { traces, .. }) = self.try_once(share.home(), until, CallBody::Trace { id }).await
        else {
            return false;
        };
        traces.iter().any(|found| found.from == share && !matches!(found.verdict, Verdict::Refused(_)))
    }
}
