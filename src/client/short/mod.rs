//! Short forms: a request says only what the bank cannot know (Q1 to Q5).
//!
//! [`Client::expand`] turns a short leg into a long one, which then takes the steps of any order. So short forms have no
//! rules of money of their own.
//!
//! - `till.rs` adds what a till names only once. It asks no node.
//! - `refunds.rs` and `holds.rs` take the accounts from the payment or the hold that a leg names.
//! - `recent_holds.rs` saves an HTTP server the search for a hold that it has just made.
//! - `refund_plan.rs` decides what a refund means, and `voids.rs` repeats one whose amount was outdated.
//! - `awaiting.rs` holds a refund back until its site knows the sale.
//! - `opening.rs` opens payees before their payments are sent.

mod awaiting;
mod holds;
mod opening;
pub(super) mod recent_holds;
mod refund_plan;
mod refunds;
mod sale;
mod till;
mod voids;

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::iter;

pub(crate) use self::refund_plan::Planned;
pub(crate) use self::till::Till;
use super::keys::KeyClaim;
use super::{Client, ClientError, Delivery, OneLeg, OrderError};
use crate::types::{AccountId, AccountList, Amount, ListError, NameError, NodeId, ShortList, ShortName};

/// Number of legs of a batch that are prepared at once.
const LEGS_AT_ONCE: usize = 16;

/// Placeholders for the account and the amount that a short leg leaves out. Its [`Lookup`] says how to find them.
const UNKNOWN_ACCOUNT: AccountId = AccountId::FIRST;
const UNKNOWN_AMOUNT: Amount = Amount::new(u64::MAX);

/// The payment or the hold from which a leg takes its accounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lookup {
    /// The id or the reference of a payment. `None` for a hold, whose id the leg has.
    pub(crate) payment: Option<String>,
    /// If set, only a payment that names one of these payers matches.
    pub(crate) payers: Option<AccountList>,
    /// True if the leg takes all that is left of the payment or the hold.
    pub(crate) lacks_amount: bool,
}

impl Lookup {
    fn name(&self) -> &str {
        self.payment.as_deref().unwrap_or_default().trim()
    }

    /// Returns true if a payment out of this account may be the one to refund.
    fn allows_payer(&self, account: &AccountId) -> bool {
        self.payers.as_ref().is_none_or(|payers| payers.iter().any(|payer| payer.whole() == account.whole()))
    }
}

impl OneLeg {
    /// Returns a leg without accounts: the refund of this payment, or else one that is to end a hold.
    pub(crate) fn short(payment: Option<String>, amount: Option<Amount>) -> Self {
        let lookup = Lookup { payment, payers: None, lacks_amount: amount.is_none() };
        let unknown = || AccountList::from(UNKNOWN_ACCOUNT);
        Self { lookup: Some(lookup.into()), ..Self::new(unknown(), unknown(), amount.unwrap_or(UNKNOWN_AMOUNT)) }
    }

    /// Limits the search of a refund to the payments of these payers.
    pub(crate) fn set_refunded_payers(&mut self, payers: AccountList) {
        match &mut self.lookup {
            Some(lookup) if lookup.payment.is_some() => lookup.payers = Some(payers),
            _ => self.record_fault(Err(OrderError::Excluded("`paid_by` applies only to `refund_of`.".to_owned()))),
        }
    }
}

/// # Act as a till
impl Client {
    /// Returns a client that acts as a *till*, which is a point of sale at `site`. A client whose identity has `till =
    /// true` in the access file is a till without this call.
    ///
    /// The site [approves locally](super::Order::alone) what its till sends, so sales continue while it is offline.
    /// Money that the site's accounts pay to a customer can be spent there at once. A name without `@` means an account
    /// of the site, unless it is the name of a node. The options of an order override these defaults.
    #[must_use]
    pub fn till_at(self, site: NodeId) -> Self {
        Self { till_site: Some(site), ..self }
    }

    pub(crate) fn set_till_site(&mut self, site: Option<NodeId>) {
        self.till_site = site;
    }

    /// Parses the name of an account, and adds the site of a [till](Self::till_at) to a name without `@`. A till needs
    /// this for reads, and for short names of more than 16 bytes.
    ///
    /// # Errors
    /// [`OrderError::Name`], or [`OrderError::Client`] if a till reaches no node.
    pub async fn account(&self, name: &str, deadline: Duration) -> Result<AccountId, OrderError> {
        self.full_name(name.parse().map_err(ListError::Name)?, deadline).await
    }

    /// Like [`Client::account`], for a name that is parsed.
    pub(crate) async fn full_name(&self, name: ShortName, within: Duration) -> Result<AccountId, OrderError> {
        Ok(self.full_names(&ShortList(name.0.into()), within).await?.first())
    }

    /// Like [`Client::full_name`], for a list.
    pub(crate) async fn full_names(&self, names: &ShortList, within: Duration) -> Result<AccountList, OrderError> {
        let till = if names.0.iter().any(|name| name.is_short()) { self.till(within).await? } else { None };
        Ok(names.0.try_map(|name| self.name_at(till.as_ref(), name))?)
    }

    pub(in crate::client) fn name_at(&self, till: Option<&Till>, name: AccountId) -> Result<AccountId, NameError> {
        match till {
            Some(till) if name.is_short() && !self.directory.knows_node(name.home()) => {
                AccountId::new(name.name(), till.site)
            }
            _ => ShortName(name).in_full(),
        }
    }

    /// Returns the till that this client is. Only a node knows whether an identity is that of a till.
    pub(crate) async fn till(&self, within: Duration) -> Result<Option<Till>, ClientError> {
        if !self.may_be_till() {
            return Ok(None);
        }
        if !self.directory.knows_nodes() {
            Box::pin(self.nodes(within)).await?;
        }
        Ok(self.known_till())
    }

    /// Like [`Client::till`], for a client that has reached a node.
    pub(crate) fn known_till(&self) -> Option<Till> {
        let granted = self.directory.till().filter(|till| self.till_site.is_none_or(|site| site == till.site));
        granted.or(self.till_site.map(|site| Till::new(site, &[])))
    }

    fn may_be_till(&self) -> bool {
        let directory = &self.directory;
        self.till_site.is_some()
            || directory.greeter.has_identity() && (!directory.knows_nodes() || directory.till().is_some())
    }

    /// Returns false if all these legs have their long forms.
    pub(super) fn may_expand(&self, legs: &[OneLeg]) -> bool {
        let is_incomplete = |leg: &OneLeg| leg.from.iter().chain(leg.to.iter()).any(|account| account.lacks_home());
        self.may_be_till() || legs.iter().any(is_incomplete)
    }

    /// Gives each leg its long form, or else a fault that its check reports. Call it once for a leg. Also checks the
    /// `keys` of a batch.
    pub(super) fn expand<'a>(
        &'a self,
        legs: &'a mut [OneLeg],
        keys: &'a [String],
        delivery: Delivery,
    ) -> BoxFuture<'a, KeyClaim> {
        Box::pin(async move {
            let mut till = Ok(None);
            if self.may_expand(legs) {
                till = self.till(delivery.left()).await;
                for leg in legs.iter_mut() {
                    let result = till.as_ref().map_err(|error| error.clone().into());
                    let result = result.and_then(|till| self.add_site(till.as_ref(), leg));
                    leg.record_fault(result);
                }
            }

            // The keys count for the legs as they were sent, because a retry may find more than the first try.
            let as_sent = (!keys.is_empty() && legs.iter().any(|leg| leg.lookup.is_some())).then(|| legs.to_vec());
            let till = till.ok().flatten();
            let mut lookups = Vec::new();
            for leg in legs.iter_mut().filter(|leg| leg.lookup.is_some() && leg.fault.is_none()) {
                lookups.push(self.look_up(till.as_ref(), leg, delivery));
            }
            iter(lookups).buffered(LEGS_AT_ONCE).count().await;

            // Only now is the payer of each refund known.
            match keys {
                [] => KeyClaim::Valid,
                _ => self.claim_batch_keys(keys, as_sent.as_deref(), legs, delivery).await,
            }
        })
    }

    /// Completes the names of a leg, and adds the defaults of a till.
    fn add_site(&self, till: Option<&Till>, leg: &mut OneLeg) -> Result<(), OrderError> {
        let in_full = |names: &AccountList| names.try_map(|name| self.name_at(till, name));
        match &mut leg.lookup {
            Some(lookup) => lookup.payers = lookup.payers.as_ref().map(in_full).transpose()?,
            None => {
                leg.from = in_full(&leg.from)?;
                leg.to = in_full(&leg.to)?;
            }
        }

        if let Some(till) = till {
            till.complete(leg);
        }
        Ok(())
    }

    /// Gives a leg the accounts of its payment or its hold.
    fn look_up<'a>(&'a self, till: Option<&'a Till>, leg: &'a mut OneLeg, delivery: Delivery) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(lookup) = leg.lookup.take() else { return };
            let result = if lookup.payment.is_none()
                && let Some(hold) = leg.kind.replaced_hold().or(leg.details.from_hold)
            {
                self.complete_end_of_hold(leg, hold, lookup.lacks_amount, till, delivery).await
            } else {
                self.plan_refund(leg, &lookup, till, delivery).await.map(|planned| *leg = planned)
            };
            leg.record_fault(result);
        })
    }
}

/// Returns the time limit for a search at one site, or at all. Some of all may be silent, and the order needs time too.
fn search_time(site: Option<NodeId>, delivery: Delivery) -> Duration {
    delivery.left() / if site.is_some() { 2 } else { 4 }
}
