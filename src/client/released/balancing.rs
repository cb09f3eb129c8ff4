//! The builder that [`Order`](crate::client::Order) has replaced.

use crate::client::Payment;
use crate::client::paying::checked_leg::CheckedLeg;
use crate::ledger::{Details, Price, SiteError};
use crate::types::{AccountId, AccountList, Amount, NodeId, TransferId};

/// One leg for [`Client::pay_balancing`](crate::client::Client::pay_balancing). The methods have the meaning of those of
/// [`Order`](crate::client::Order).
#[derive(Clone, Debug, PartialEq, Eq)]
#[deprecated(since = "0.9.0", note = "use `Order`")]
pub struct BalancingPayment(pub(super) CheckedLeg);

#[expect(missing_docs, reason = "the methods are documented in their successor")]
impl BalancingPayment {
    pub fn new(id: TransferId, from: impl Into<AccountList>, to: AccountId, price: Amount) -> Self {
        let from: AccountList = from.into();
        Self(CheckedLeg { others: from.others().to_vec(), ..Payment::new(id, from.first(), to, price).into() })
    }

    pub fn fill_to(id: TransferId, from: impl Into<AccountList>, to: AccountId, total: Amount) -> Self {
        Self(CheckedLeg { price: Price::FillTo, ..Self::new(id, from, to, total).0 })
    }

    pub fn all(id: TransferId, from: impl Into<AccountList>, to: AccountId) -> Self {
        Self(CheckedLeg { price: Price::All, ..Self::new(id, from, to, Amount::new(u64::MAX)).0 })
    }

    pub fn refund(id: TransferId, from: AccountId, payers: &AccountList, amount: Amount, of: TransferId) -> Self {
        let details = Details { refund_of: Some(of), ..Details::default() };
        let refund = Payment::new(id, from, payers.first(), amount).with(details);
        Self(CheckedLeg { others: payers.others().to_vec(), ..refund.into() })
    }

    #[must_use]
    pub fn up_to(mut self) -> Self {
        self.0.manner.pays_part = true;
        self
    }

    #[must_use]
    pub fn alone(mut self) -> Self {
        self.0.manner.is_alone = true;
        self
    }

    #[must_use]
    pub fn with(mut self, Details { reference, note, metadata, .. }: Details) -> Self {
        self.0.payment.details =
            Details { reference, note, metadata, ..self.0.payment.details }.for_amount(self.0.payment.amount);
        self
    }

    pub fn at(self, site: NodeId) -> Result<Self, SiteError> {
        let Self(leg) = self;
        let Payment { to, details, .. } = &leg.payment;
        let parts =
            leg.payers().map(|payer| details.payer_at(payer.whole(), *to, site)).collect::<Result<Vec<_>, _>>()?;
        Ok(Self(leg.at_site_of(parts[0])))
    }

    pub fn id(&self) -> TransferId {
        self.0.id()
    }
}

impl From<Payment> for BalancingPayment {
    fn from(payment: Payment) -> Self {
        Self(payment.into())
    }
}
