//! Chooses the site that decides a payment with a reference (S10).
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site. A reference
//! belongs to the whole account. So its payment goes to the home of the account, whatever site it names, and to another
//! site only if the home cannot be reached.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::{Client, ClientError, NodeError, Outcome, Payment, Receipt, moment_after};
use crate::ledger::{Reason, Wait};
use crate::types::{AccountId, NodeId};

/// Whether each site that was tried can decide. A batch waits only once for a site that does not respond.
type Reachable = BTreeMap<NodeId, bool>;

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
        let (mut routed, mut reachable) = (payments.to_vec(), Reachable::new());
        for payment in routed.iter_mut().filter(|payment| payment.is_order_at_site()) {
            payment.from = self.deciding_part(payment.from, &mut reachable, until).await;
        }
        let mut receipts = self.payments(&routed, wait, left()).await;
        for ((named, routed), result) in payments.iter().zip(&routed).zip(&mut receipts) {
            let Some(receipt) = result.as_mut().ok().filter(|_| named.from != routed.from) else { continue };
            receipt.payer.get_or_insert(routed.from);
            // Without the account that its name mentions, the payer is an ordinary account of its node (S1).
            if let Outcome::Refused(Reason::UnknownAccount { account, .. }) = receipt.outcome
                && account == named.from.purse()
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
            true => self.deciding_part(payment.from, &mut Reachable::new(), until).await,
            false => payment.from,
        }
    }

    /// Returns the part that pays in place of the share `named`: the account itself if its home can be reached, and
    /// otherwise the share at the first site by name that can.
    async fn deciding_part(&self, named: AccountId, reachable: &mut Reachable, until: Instant) -> AccountId {
        let (account, home) = (named.purse(), named.purse().home());
        // Half of the time is left for the other sites, and for the payment.
        let soon = || {
            let now = Instant::now();
            now + self.options.connect_within.min(until.saturating_duration_since(now) / 2)
        };
        if !reachable.contains_key(&home) {
            let is_reachable = match self.directory.connection(Some(home), soon()).await {
                Err(missing) if matches!(*missing.error, NodeError::UnknownNode { .. }) => return named,
                // A home that rejects this client runs, and decides the payments of other clients.
                Err(missing) => missing.is_permanent,
                Ok(_) => true,
            };
            reachable.insert(home, is_reachable);
        }
        if reachable[&home] {
            return account;
        }
        for share in self.shares_elsewhere(account) {
            let site = share.home();
            if reachable.get(&site) == Some(&false) || !self.stands_in(site, soon()).await {
                reachable.insert(site, false);
                continue;
            }
            if share == named {
                return share;
            }
            // If the account does not exist, the name of its share may be that of somebody else's account (S1).
            match self.settled_at(site, account, soon()).await {
                Ok(_) => return share,
                Err(error) if error.code() == "unknown_account" => return named,
                Err(_) => drop(reachable.insert(site, false)),
            }
        }
        account
    }
}
