//! The result of a payment or of a cancellation.

use std::collections::{BTreeMap, BTreeSet};

use super::leg::CheckedLeg;
use super::schedules::Sweep;
use crate::client::error::Outcome;
use crate::client::short::Till;
use crate::ledger::{
    AccountState, Cause, HoldState, LeftBehind, Obstacle, PayerBalance, PaymentPart, ReceiptAccount, Split,
};
use crate::types::{AccountId, Amount, NodeId, TransferId, sum};

/// The result of a payment or of a cancellation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Receipt {
    /// The decision, or why it is unknown.
    pub outcome: Outcome,
    /// Explains a refusal beyond its reason. [`Cause::PaidBefore`] marks the approval of an earlier payment with the
    /// same reference.
    pub cause: Option<Cause>,
    /// The id of the approved payment. If the reference was used before, this is the id of the earlier payment. `None`
    /// if nothing was approved.
    pub id: Option<TransferId>,
    /// The debited account: the part of a site if that site paid. `None` if it is the requested account.
    pub payer: Option<AccountId>,
    /// The sum that an approved leg has paid or held.
    pub amount: Option<Amount>,
    /// The payers and then the payees that exist and that the client may read, with their money after the decision. Only
    /// for a single order of a [till](crate::client::Client::till_at), or one that is decided [alone](super::order::Order::alone),
    /// whether its site has approved or refused it.
    pub accounts: Vec<ReceiptAccount>,
    /// The amount of an approved payment, less the refunds that its site knows. `None` if these could not be read.
    pub kept: Option<Amount>,
    /// With [`Cause::RefundTooLarge`]: what the payers that the refund names can still get back.
    pub refund_left: Option<Amount>,
    /// After a [refund by reference](crate::client::Order::refund_of): the other payments with that reference of which
    /// something is left to refund.
    pub other_payments: Vec<TransferId>,
    /// The money that the payers of a single payment have left. `None` in a batch or a group, and if the client may not
    /// read the payers. After a [replacement](crate::client::Order::replace), the money of the new account.
    pub balance: Option<PayerBalance>,
    /// Like `balance`, for the payee of a top-up or a refund: an order that opens its payee, or pays into the payee's money
    /// at the deciding site, as a till does.
    pub payee_balance: Option<PayerBalance>,
    /// The balance of each account in a list, if the receipt has their sum.
    pub balances: BTreeMap<AccountId, Amount>,
    /// The state of a hold that was approved before.
    pub hold_state: Option<HoldState>,
    /// True if that hold counts as ended only because its charge could not be searched, as in a batch or a group.
    pub may_be_charged: bool,
    /// With [`Cause::CutOff`]: true if the money at all sites, as far as the refusing site knows it, covers the amount.
    pub would_suffice: Option<bool>,
    /// The sum of the refunds of a payment that was approved before, as far as its site knows them.
    pub refunded: Option<Amount>,
    /// Like `amount`, only if the site has chosen it: see [`Order::up_to`](crate::client::Order::up_to).
    pub paid: Option<Amount>,
    /// The part of that price which is not paid, or 0.
    pub rest: Option<Amount>,
    /// The entries of an approved payment that named several payers, or of a refund to them.
    pub parts: Vec<PaymentPart>,
    /// Money that would have counted for a payment whose amounts the home chose, by the site that it could not reach:
    /// that of the payers, and that of an account to fill. After a retry, the money at the sites that are down now.
    pub out_of_reach: BTreeMap<NodeId, Amount>,
    /// Sites that did not respond, and may have approved the payment. Then the outcome is unknown. For an approved
    /// pay-out or change of an account's state: the sites that it may not have reached. For a refund whose payment is
    /// unknown: the sites that may know it.
    pub not_heard: BTreeSet<NodeId>,
    /// The settled money that the sites in `not_heard` have of an account that was frozen, and the limits of their
    /// advances. They can pay it until they know of the freeze. `None` if such a limit is unknown, or if the client may
    /// not read the account.
    pub can_still_pay: Option<Amount>,
    /// The earliest time that a new id needs, in milliseconds since 1970. Only set if the id was expired, and an id
    /// with the present time would be expired too.
    pub ids_from_ms: Option<u64>,
    /// The time by the clock of the site, in milliseconds since 1970. Only set for a hold that is refused with
    /// [`Cause::TooLate`], if its end is before that time.
    pub site_clock_ms: Option<u64>,
    /// The end of an earlier hold with the same reference, in milliseconds since 1970, while that hold is open.
    pub until_ms: Option<u64>,
    /// The present state of the account, if a change of state was repeated and the client may read the account.
    pub state: Option<AccountState>,
    /// The holds and debts of an account that was emptied or replaced, if it has any.
    pub left_behind: Option<LeftBehind>,
    /// Explains the refusal by a site that lacks a line, such as why it made no advance.
    pub obstacle: Option<Obstacle>,
    /// Limited sites whose entries wait for their limits, if that may have caused a refusal.
    pub waiting: BTreeSet<NodeId>,
    /// After a new [end](crate::client::Order::expire): the sweeps of the account that are not refunded, the newest
    /// first. Empty if the client may not read the account.
    pub swept: Vec<Sweep>,
    /// False if the earlier request with the same reference is no payment.
    pub(crate) is_payment: bool,
    /// True if the payment was made before, and `refunded` may be too small.
    pub(crate) lacks_refunds: bool,
}

impl Receipt {
    /// Returns a receipt without details of the approved payment.
    #[inline]
    pub(crate) fn new(outcome: Outcome, cause: Option<Cause>) -> Self {
        let id = earlier_id(cause.as_ref());
        Self {
            outcome,
            cause,
            id,
            payer: None,
            amount: None,
            accounts: Vec::new(),
            kept: None,
            refund_left: None,
            other_payments: Vec::new(),
            balance: None,
            payee_balance: None,
            balances: BTreeMap::new(),
            hold_state: None,
            may_be_charged: false,
            would_suffice: None,
            refunded: None,
            paid: None,
            rest: None,
            parts: Vec::new(),
            out_of_reach: BTreeMap::new(),
            not_heard: BTreeSet::new(),
            can_still_pay: None,
            ids_from_ms: None,
            site_clock_ms: None,
            until_ms: None,
            state: None,
            left_behind: None,
            obstacle: None,
            waiting: BTreeSet::new(),
            swept: Vec::new(),
            is_payment: true,
            lacks_refunds: id.is_some(),
        }
    }

    /// Records the decision of a site in a receipt that has none yet.
    pub(super) fn set_decision(&mut self, outcome: Outcome, cause: Option<Cause>) {
        self.id = earlier_id(cause.as_ref());
        self.lacks_refunds = self.id.is_some();
        self.outcome = outcome;
        self.cause = cause;
    }

    /// Records the facts that a site has added to its decision.
    pub(super) fn add_facts(&mut self, facts: Split) {
        self.accounts = facts.accounts;
        self.refund_left = facts.refund_left;
        self.may_be_charged = facts.is_held == Some(false);
        self.lacks_refunds |= facts.lacks_refunds;
        self.payer = facts.used_by;
        self.parts = facts.parts;
        self.out_of_reach = facts.out_of_reach;
        self.balance = facts.balance;
        self.payee_balance = facts.payee_balance;
        self.balances = facts.balances;
        self.hold_state = facts.is_held.map(|is_held| if is_held { HoldState::Open } else { HoldState::Ended });
        self.refunded = facts.refunded;
        self.left_behind = facts.left_behind;
        self.not_heard = facts.not_heard;
        self.obstacle = facts.obstacle;
        self.waiting = facts.waiting;
    }

    /// Adds the requested id, unless the receipt is about an earlier payment or nothing was approved.
    pub(in crate::client) fn add_id(&mut self, id: TransferId) {
        if self.is_approved() {
            self.id.get_or_insert(id);
        }
    }

    /// Like [`Self::add_id`].
    pub(in crate::client) fn for_request(mut self, id: TransferId) -> Self {
        self.add_id(id);
        self
    }

    /// Marks the receipt as that of an opening or a change of state.
    pub(super) fn of_account_order(self) -> Self {
        Self { is_payment: !self.was_paid_before(), ..self }
    }

    /// Adds the account that decided.
    pub(in crate::client) fn by(self, payer: AccountId) -> Self {
        Self { payer: Some(payer), ..self }
    }

    /// Adds the account that decided, unless the receipt is about a payment of another one.
    pub(in crate::client) fn or_by(self, payer: AccountId) -> Self {
        Self { payer: self.payer.or(Some(payer)), ..self }
    }

    /// Adds the paid sum to an approval, and the rest of a price that may be paid in part.
    pub(super) fn add_amounts(&mut self, leg: &CheckedLeg) {
        let asked = leg.payment.amount;
        self.is_payment = !self.was_paid_before() || leg.payment.details.reference_kind.is_payment();
        self.amount = self.is_approved().then(|| self.paid.filter(|_| leg.may_pay_less()).unwrap_or(asked));
        self.paid = self.amount.filter(|_| leg.may_pay_less());
        self.rest = self.paid.filter(|_| leg.price.is_fixed()).and_then(|paid| asked.checked_sub(paid));
        if let Some(Cause::CutOff(total)) = self.cause {
            self.would_suffice = Some(total >= if leg.manner.pays_part { Amount::new(1) } else { asked });
        }
        if !leg.is_refund() && !leg.payment.details.is_hold(asked) {
            self.add_kept();
        }
        self.other_payments = leg.planned.as_ref().map(|planned| planned.other_payments.clone()).unwrap_or_default();
    }

    pub(super) fn add_kept(&mut self) {
        let amount = self.amount.filter(|_| !self.lacks_refunds);
        self.kept = amount.map(|amount| amount.saturating_sub(self.refunded.unwrap_or_default()));
    }

    /// Takes the refunds of an earlier payment from a search. `None` if the node could not read them.
    pub(in crate::client) fn set_refunded(&mut self, refunded: Option<Amount>) {
        self.refunded = refunded;
        self.lacks_refunds = refunded.is_none();
    }

    /// Adds to each account its share of the amount, and whether it is a customer's.
    pub(super) fn complete_accounts(&mut self, till: Option<&Till>) {
        let amount = self.amount.unwrap_or_default();
        for row in &mut self.accounts {
            let is_own = |part: &&PaymentPart| {
                let side = if row.is_payer { part.from } else { part.to };
                side == row.account || side.whole() == row.account
            };
            let share = sum(self.parts.iter().filter(is_own).map(|part| part.amount));
            row.amount = if self.parts.is_empty() { amount } else { share };
            row.is_customer = till.and_then(|till| till.matches_parts(row.account));
        }
    }

    /// Returns true if this is the approval of a leg with a list, and lacks entries. A site knows only the first one of
    /// an earlier refund that it has from its index.
    pub(super) fn lacks_parts_of(&self, leg: &CheckedLeg) -> bool {
        let is_short = || sum(self.parts.iter().map(|part| part.amount)) < leg.payment.amount;
        let is_incomplete = || self.parts.is_empty() || leg.is_refund() && self.was_paid_before() && is_short();
        !leg.others.is_empty() && self.is_approved() && is_incomplete()
    }

    /// Returns true if the payment was approved.
    pub(crate) fn is_approved(&self) -> bool {
        matches!(self.outcome, Outcome::Approved(_))
    }

    /// Returns true if nothing was paid now, because an earlier payment had the same reference.
    pub(super) fn was_paid_before(&self) -> bool {
        matches!(self.cause, Some(Cause::PaidBefore(_)))
    }

    /// Returns the name of the cause or reason of a refusal, for programs.
    pub fn code(&self) -> Option<&str> {
        match &self.outcome {
            Outcome::Refused(reason) => Some(self.cause.as_ref().map_or(reason.code(), Cause::code)),
            Outcome::Approved(_) | Outcome::Unknown(_) => None,
        }
    }
}

/// Returns the id of the earlier payment that has used the reference.
fn earlier_id(cause: Option<&Cause>) -> Option<TransferId> {
    if let Some(Cause::PaidBefore(id)) = cause { Some(*id) } else { None }
}

impl From<Outcome> for Receipt {
    fn from(outcome: Outcome) -> Self {
        Self::new(outcome, None)
    }
}
