//! Payments whose amounts the payer's home chooses: several payers, a total to fill up to, or all that there is.

use super::Payment;
use crate::ledger::{Details, Manner, Price, SiteError};
use crate::types::{AccountId, AccountList, Amount, NodeId, TransferId};
use crate::wire::client::Transfer;

/// A payment whose amounts the payer's home chooses and approves in one step. [`Client::pay_balancing`] makes it.
///
/// [`Client::pay_balancing`]: super::Client::pay_balancing
///
/// ```
/// # use paxos_banking::client::{BalancingPayment, Details};
/// # use paxos_banking::types::{AccountList, Amount};
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let id = 7.into();
/// let payers: AccountList = "promo-ann@A,ann@A".parse()?;
/// let payment = BalancingPayment::new(id, payers, "shop@B".parse()?, Amount::new(50));
/// let payment = payment.up_to().with(Details::new("R-1042", "", None)?);
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BalancingPayment {
    /// The payment out of the first payer, or the refund to it.
    pub(crate) payment: Payment,
    /// The further payers. A refund goes to them.
    pub(crate) others: Vec<AccountId>,
    pub(crate) price: Price,
    pub(crate) manner: Manner,
}

impl BalancingPayment {
    /// Returns a payment for which each payer pays what it has, until the price is paid. Payers that are frozen or closed
    /// are passed over. If all together have too little, nothing is paid.
    ///
    /// The payers count in one unit, and have one home unless the payment is made [at a site](Self::at).
    pub fn new(id: TransferId, from: impl Into<AccountList>, to: AccountId, price: Amount) -> Self {
        let from: AccountList = from.into();
        Self { others: from.others().to_vec(), ..Payment::new(id, from.first(), to, price).into() }
    }

    /// Returns a payment of what the payee lacks of `total` at all sites, including held money. That may be 0.
    pub fn fill_to(id: TransferId, from: impl Into<AccountList>, to: AccountId, total: Amount) -> Self {
        Self { price: Price::FillTo, ..Self::new(id, from, to, total) }
    }

    /// Returns a payment of all that the payers can spend at all sites. That may be 0.
    ///
    /// A frozen payer is emptied if the client may also freeze it. Refunds of its payments can then go to `to`.
    pub fn all(id: TransferId, from: impl Into<AccountList>, to: AccountId) -> Self {
        Self { price: Price::All, ..Self::new(id, from, to, Amount::new(u64::MAX)) }
    }

    /// Returns a refund of the payment `of`, which `payers` have made to `from`. The last payer is refunded first.
    pub fn refund(id: TransferId, from: AccountId, payers: &AccountList, amount: Amount, of: TransferId) -> Self {
        let details = Details { refund_of: Some(of), ..Details::default() };
        Self { others: payers.others().to_vec(), ..Payment::new(id, from, payers.first(), amount).with(details).into() }
    }

    /// Pays what the payers have if that is less than the price.
    #[must_use]
    pub fn up_to(self) -> Self {
        Self { manner: Manner { pays_part: true, ..self.manner }, ..self }
    }

    /// Has the site of the payers decide, as in [`Client::pay_alone`](super::Client::pay_alone).
    #[must_use]
    pub fn alone(self) -> Self {
        Self { manner: Manner { is_alone: true, ..self.manner }, ..self }
    }

    /// Adds the reference and the note of these details.
    #[must_use]
    pub fn with(mut self, Details { reference, note, .. }: Details) -> Self {
        self.payment.details = Details { reference, note, ..self.payment.details };
        self
    }

    /// Pays out of what `site` can spend of each payer.
    ///
    /// # Errors
    /// [`SiteError`].
    pub fn at(mut self, site: NodeId) -> Result<Self, SiteError> {
        let others = if self.is_refund() { &mut [][..] } else { &mut self.others[..] };
        for payer in others.iter_mut().chain([&mut self.payment.from]) {
            *payer = self.payment.details.payer_at(payer.purse(), self.payment.to, site)?;
        }
        Ok(self)
    }

    /// Returns the id of the payment.
    pub fn id(&self) -> TransferId {
        self.payment.id
    }

    /// Returns the same payment under another id.
    #[cfg(feature = "cli")]
    pub(crate) fn with_id(&self, id: TransferId) -> Self {
        Self { payment: Payment { id, ..self.payment.clone() }, ..self.clone() }
    }

    pub(crate) fn is_refund(&self) -> bool {
        self.payment.details.refund_of.is_some()
    }

    /// Returns true if one account is to pay a fixed price. Nodes of release 0.4.0 can make such a payment.
    pub(crate) fn is_simple(&self) -> bool {
        self.others.is_empty() && self.price.is_fixed()
    }

    /// Returns true if the request has the amount of its only entry, and waits for money like any payment.
    #[cfg(feature = "cli")]
    pub(crate) fn is_ordinary(&self) -> bool {
        self.is_simple() && self.manner == Manner::default()
    }

    /// Returns true if less than the amount of the request may be paid.
    pub(crate) fn may_pay_less(&self) -> bool {
        self.manner.pays_part || !self.price.is_fixed()
    }

    /// Returns the transfer for each account of the list, with the whole amount.
    pub(crate) fn transfers(&self) -> impl Iterator<Item = Transfer> {
        let Payment { id, from, to, amount, .. } = self.payment;
        let others = self.others.iter().map(move |other| if self.is_refund() { (from, *other) } else { (*other, to) });
        std::iter::once((from, to)).chain(others).map(move |(from, to)| Transfer(id, from, to, amount))
    }

    /// Returns true if the payment has a reference and names a site, which need not be the one that makes it (S10).
    /// Payers with different homes have no home to prefer, so the named site decides.
    pub(crate) fn is_order_at_site(&self) -> bool {
        let home = self.payment.from.purse().home();
        self.payment.is_order_at_site()
            && !self.manner.is_alone
            && self.others.iter().all(|other| other.purse().home() == home)
    }

    /// Returns the request of the first payer. It names no site if any site may decide it.
    #[cfg(feature = "cli")]
    pub(crate) fn action(&self) -> crate::ledger::Action {
        let Payment { from, to, amount, .. } = self.payment;
        match self.is_ordinary() || self.is_order_at_site() {
            true => self.payment.action(),
            false => crate::ledger::Action::Transfer { from, to, amount },
        }
    }
}

impl From<Payment> for BalancingPayment {
    fn from(payment: Payment) -> Self {
        Self { payment, others: Vec::new(), price: Price::Fixed, manner: Manner::default() }
    }
}
