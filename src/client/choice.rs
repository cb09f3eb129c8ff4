//! Checks the choices that a person or a program leaves to the home: payers out of a list, and the price.

use std::time::Duration;

use super::{BalancingPayment, Client, Payment, Transfer};
use crate::ledger::{Manner, Price, SiteError};
use crate::types::{AccountId, AccountList, NodeId};

/// The parts of a request that a [`Draft`](super::Draft) lacks, which has the first account of each list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Choice {
    pub(crate) from: AccountList,
    pub(crate) at: Option<NodeId>,
    pub(crate) to: AccountList,
    pub(crate) to_at: Option<NodeId>,
    pub(crate) price: Price,
    pub(crate) manner: Manner,
}

/// The reason why no home can make a choice. Nothing was sent.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChoiceError {
    #[error(
        "only a refund goes to several accounts, which are the payers of its payment; name that payment, or one payee"
    )]
    Payees,
    #[error("a refund, and a payment out of a hold, have one payer and a fixed amount")]
    Fixed,
    #[error("a site cannot fill an account alone, because the other sites know what it has")]
    FillAlone,
    #[error("{0} and {1} have different homes, and one node must decide; name a site at which both pay")]
    Homes(AccountId, AccountId),
    #[error(transparent)]
    Site(#[from] SiteError),
}

impl Choice {
    /// Returns the choice of a request that names no site, and has a fixed price.
    pub(crate) fn between(from: AccountList, to: AccountList) -> Self {
        Self { from, at: None, to, to_at: None, price: Price::Fixed, manner: Manner::default() }
    }

    /// Returns the payment with these choices.
    pub(crate) fn apply(&self, payment: Payment) -> Result<BalancingPayment, ChoiceError> {
        let Self { from, at, to, to_at, price, manner } = self;
        let (details, is_chosen) =
            (&payment.details, !from.others().is_empty() || !price.is_fixed() || manner.pays_part);
        if !to.others().is_empty() && details.refund_of.is_none() {
            return Err(ChoiceError::Payees);
        }
        if is_chosen && (details.refund_of.is_some() || details.from_hold.is_some()) {
            return Err(ChoiceError::Fixed);
        }
        if *price == Price::FillTo && manner.is_alone {
            return Err(ChoiceError::FillAlone);
        }
        let payers =
            from.others().iter().map(|payer| at.map_or(Ok(*payer), |site| details.payer_at(*payer, payment.to, site)));
        let payees = to.others().iter().map(|payee| to_at.map_or(Ok(*payee), |site| Ok(payee.at(site)?)));
        let others = payers.chain(payees).collect::<Result<_, SiteError>>()?;
        Ok(BalancingPayment { payment, others, price: *price, manner: *manner })
    }
}

impl Client {
    /// Like [`Choice::apply`]. Also checks that one node can decide for all payers.
    pub(crate) async fn prepare_choice(
        &self,
        choice: &Choice,
        payment: Payment,
        within: Duration,
    ) -> Result<BalancingPayment, ChoiceError> {
        let order = choice.apply(payment)?;
        let payers: Vec<_> = order.transfers().map(|Transfer(_, from, ..)| from).collect();
        self.find_two_homes(&payers, within).await.map_or(Ok(order), |[one, other]| Err(ChoiceError::Homes(one, other)))
    }
}
