//! The price of a leg, and the amounts that its home reports (L14 to L18).
//!
//! A *leg* is one payment, hold, charge, release or refund. Its *payers* are the accounts that share its price. A
//! *pay-out* is a payment of all that they have.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::ledger::{AdvanceAdvice, Obstacle, ReceiptAccount};
use crate::types::{AccountId, Amount, Hasher, NodeId, TransferId};

/// The meaning of a payment's amount.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Price {
    /// The amount is the price.
    #[default]
    Fixed,
    /// The amount is a total. The price is what the payee lacks of it, at all sites.
    FillTo,
    /// The payers pay all that they have. The amount is the largest possible one.
    All,
}

impl Price {
    /// Returns true if the request has the price.
    pub fn is_fixed(&self) -> bool {
        *self == Self::Fixed
    }
}

/// An entry of a payment that has several payers, or of its refund.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PaymentPart {
    /// The debit account.
    pub from: AccountId,
    /// The credit account.
    pub to: AccountId,
    /// The amount.
    pub amount: Amount,
}

impl PaymentPart {
    /// Creates a part.
    pub fn new(from: AccountId, to: AccountId, amount: Amount) -> Self {
        Self { from, to, amount }
    }
}

/// The money that the payers of a payment have left, for its receipt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PayerBalance {
    /// The money at all sites, as far as the deciding site knows it, less debts. Held money counts.
    pub amount: Amount,
    /// True if the deciding site has no link with another site of these accounts, which may have paid since.
    pub is_incomplete: bool,
}

impl PayerBalance {
    /// Creates a balance.
    pub fn new(amount: Amount, is_incomplete: bool) -> Self {
        Self { amount, is_incomplete }
    }
}

/// The money of an emptied account that the payee has not got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LeftBehind {
    /// The sum of its holds.
    pub held: Amount,
    /// The sum of its debts that other sites have not collected yet.
    pub owed: Amount,
}

/// The facts that a home adds to its decision about a leg.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Split {
    /// The entries, if the request named several accounts.
    pub parts: Vec<PaymentPart>,
    /// Money that would have counted, by the site that could not be reached.
    pub out_of_reach: BTreeMap<NodeId, Amount>,
    /// The balance of the payers, if the call has asked for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub balance: Option<PayerBalance>,
    /// The balance of the payees, if the leg has asked for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payee_balance: Option<PayerBalance>,
    /// The balance of each account in the list of a leg, if the answer has their sum.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub balances: BTreeMap<AccountId, Amount>,
    /// True if a hold whose approval is repeated is open, and false if it has ended. Only its own site says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_held: Option<bool>,
    /// The sum of the refunds of a payment whose approval is repeated, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refunded: Option<Amount>,
    /// The part that has used the reference of the request, if that is at another site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_by: Option<AccountId>,
    /// The part of the payee that the first attempt has credited, if a retry names another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credited: Option<AccountId>,
    /// The holds and debts of the payers of a pay-out, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_behind: Option<LeftBehind>,
    /// The sites that a pay-out has not reached, or that may know the payment of a refused refund.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub not_heard: BTreeSet<NodeId>,
    /// The circumstance of a refusal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<Obstacle>,
    /// The sites whose waiting entries may have caused a refusal (T7).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub waiting: BTreeSet<NodeId>,
    /// The connected sites among those that a refusal has not heard.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub slow: BTreeSet<NodeId>,
    /// The payers and then the payees, if the leg has asked for them (Q6).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<ReceiptAccount>,
    /// The amount that the named payers can still get back, if a refund is refused as too large.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refund_left: Option<Amount>,
    /// The largest amount that a site would approve instead, if it has refused without hearing all others (A14).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payable: Option<Amount>,
    /// With insufficient funds, whether the payers' money at the unreachable sites would have been enough. `None` if
    /// the chain shows none there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enough: Option<bool>,
    /// True if `refunded` may be too small, because the index could not be read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_refunds: bool,
    /// True if the home knew the id from an earlier request.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub id_known: bool,
    /// True if the home has refused the request because it arrived after its deadline, or because the home stalled. A
    /// retry gets this fact only while the home remembers that nobody has given the order up (R22).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub came_late: bool,
    /// The way to an advance, if `obstacle` alone would suggest a wrong one (A8).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<AdvanceAdvice>,
}

/// Returns the id of an entry of a refund to several payers. The first entry has the id of the request.
///
/// The other ids are a millisecond later, so a home never forgets them before the first.
pub(crate) fn refund_entry_id(first: TransferId, index: usize) -> TransferId {
    if index == 0 {
        return first;
    }
    let hash = Hasher::new("paxbank refund part").bytes(&first.to_bytes()).number(index as u64).finish();
    let random = hash.as_bytes().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes));
    TransferId::from_parts(first.unix_ms() + 1, random)
}
