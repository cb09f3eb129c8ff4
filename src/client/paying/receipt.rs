//! The answer to an order or to a cancellation.

use std::collections::{BTreeMap, BTreeSet};

use super::cancelling::LOOKUP_WITHIN;
use super::checked_leg::CheckedLeg;
use super::schedules::Sweep;
use crate::client::Refusal;
use crate::client::error::{Outcome, Unknown, Why};
use crate::client::short::Till;
use crate::ledger::{
    AccountState, AdvanceAdvice, CardRefill, HoldState, LeftBehind, Obstacle, PayerBalance, PaymentPart,
    ReceiptAccount, Split,
};
use crate::types::{AccountId, Amount, NodeId, TransferId, sum};

/// The result of an order. [`Receipt::result`] returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OrderResult {
    /// The order was approved, now or at an earlier attempt.
    Paid {
        /// The amount that still stands: what was paid, less the refunds that the site knows. For a hold, this is the
        /// amount that is held or was charged. It is 0 for an order that moves no money, such as an opening.
        amount: Amount,
    },
    /// An earlier attempt was approved, but the payment has since been refunded in full. Do not hand over goods.
    ///
    /// A hold has this result once it has ended without a charge, but see [`Receipt::may_be_charged`].
    Refunded {
        /// The amount that was paid or held, and given back.
        amount: Amount,
    },
    /// The order was refused, and nothing was paid.
    Refused(Refusal),
    /// The order may have been executed. Send it again with the same reference or id to find out.
    ///
    /// A [cancellation](crate::client::Client::cancel) also has this result if it has found an approval, but not its
    /// amount. Repeat the cancellation then.
    Unknown(Unknown),
}

/// The answer to an order. Match on [`Receipt::result`] first, and read the fields for details.
///
/// A field is empty unless it applies, and most programs need only a few of them:
///
/// | Case | Fields |
/// |---|---|
/// | Approved payment | `id`, `amount`, `balance`, `accounts` |
/// | Payment in part, or by several payers | `paid`, `rest`, `parts`, `balances`, `out_of_reach` |
/// | Retry of an approved order | `paid_before`, `id_known`, `refunded`, `kept`, `kept_may_be_outdated`, `hold_state`, `may_be_charged`, `until_ms`, `state` |
/// | Step of a hold | `rest_hold`, `rest_held` |
/// | Top-up or refund | `payee_balance`, `other_payments` |
/// | Change of an account | `not_heard`, `can_still_pay`, `still_frozen`, `left_behind`, `affected_refills`, `swept` |
/// | Refusal | `obstacle`, `would_suffice`, `payable`, `waiting`, `ids_from_ms`, `site_clock_ms` |
/// | Unknown result | `not_heard`, `payer` |
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Receipt {
    /// The site's decision, with the log entry and the block of an approval. A payment stays approved after a refund,
    /// so base your own decisions on [`Receipt::result`].
    pub outcome: Outcome,
    /// The id of an earlier order with the same reference. Its approval is repeated, and nothing was paid now.
    pub paid_before: Option<TransferId>,
    /// The id of the approved payment, which is that of the earlier payment if the reference was used before.
    pub id: Option<TransferId>,
    /// The site balance that paid, if it is not the account that the order named.
    pub payer: Option<AccountId>,
    /// The amount that was paid or held, before any refunds.
    pub amount: Option<Amount>,
    /// The payers and then the payees, with their balances after the approval or refusal. Only a single order has them,
    /// if it comes from a [till](crate::client::Client::till_at) or is [approved locally](super::order::Order::alone).
    /// Accounts that the client may not read are left out.
    pub accounts: Vec<ReceiptAccount>,
    /// The amount of an approved payment, less its refunds. `None` if the client could not read all refunds, in which
    /// case [`OrderResult::Paid`] counts only those that the site has reported.
    pub kept: Option<Amount>,
    /// True if an earlier attempt made the payment, and the client could not ask for all its refunds, for example because
    /// the payee's site is unreachable. Less than `kept` may be left, so repeat the order later before you deliver.
    pub kept_may_be_outdated: bool,
    /// True if the site knew the id from an earlier call, and has repeated its answer. An approval lacks it if an earlier
    /// attempt of this call may have arrived, so it is no lock for deliveries.
    pub id_known: bool,
    /// After a [refund by reference](crate::client::Order::refund_of), the other payments with that reference that can
    /// still be refunded.
    pub other_payments: Vec<TransferId>,
    /// The remaining balance of the payers of a single payment, if the client may read them. After a
    /// [replacement](crate::client::Order::replace), this is the balance of the new account.
    pub balance: Option<PayerBalance>,
    /// The balance of the payee after a top-up or a refund. An order counts as one if it opens its payee, or pays into
    /// the payee's site balance at the deciding site, as a till does.
    pub payee_balance: Option<PayerBalance>,
    /// The balance of each account, if `balance` or `payee_balance` is the sum of several.
    pub balances: BTreeMap<AccountId, Amount>,
    /// After a charge with [`keep`](crate::client::Order::keep), the id of the hold that reserves the rest. `None` if
    /// nothing is left. A retry has the same id, even if that hold has ended since.
    pub rest_hold: Option<TransferId>,
    /// The amount of `rest_hold`.
    pub rest_held: Option<Amount>,
    /// The current state of a hold that an earlier attempt made.
    pub hold_state: Option<HoldState>,
    /// True if `hold_state` says that the hold has ended, but the client could not check whether it was charged.
    pub may_be_charged: bool,
    /// With [`Refusal::CutOff`], true if the payer's total at all sites would cover the order. A
    /// [`Refusal::InsufficientFunds`] has it too, if the payer is known to have funds at unreachable sites.
    pub would_suffice: Option<bool>,
    /// With [`Refusal::CutOff`], the largest amount for which the site would approve the same order now.
    pub payable: Option<Amount>,
    /// The sum of the refunds of a payment that an earlier attempt made, as far as its site knows them.
    pub refunded: Option<Amount>,
    /// Equals `amount`, and is set only if the site chose the amount, as with [`Order::up_to`](crate::client::Order::up_to).
    pub paid: Option<Amount>,
    /// The part of the price that is still unpaid after [`Order::up_to`](crate::client::Order::up_to).
    pub rest: Option<Amount>,
    /// The share of each payer, if the payment or the refund named several.
    pub parts: Vec<PaymentPart>,
    /// The funds at unreachable sites that would have counted when the site chose the amount. They belong to the payers,
    /// or to the account that was to be filled. After a retry, these are the sites that are unreachable now.
    pub out_of_reach: BTreeMap<NodeId, Amount>,
    /// The unreachable sites that matter for this order. If the result is unknown, they may have approved it. After a
    /// pay-out or a change of state, they may not know of it yet. They may also know a payment that a refund did not find.
    /// After a timeout at a site without a quorum, these are the missing voters.
    pub not_heard: BTreeSet<NodeId>,
    /// After a freeze, the most that the sites in `not_heard` can still pay for the account, including advances. `None`
    /// if the limit of an advance is unknown, or if the client may not read the account.
    pub can_still_pay: Option<Amount>,
    /// After a reopening, true if another site keeps the account frozen or closed, or an unreachable site may.
    pub still_frozen: bool,
    /// The earliest time that a new id must have, in milliseconds since 1970. It is set only if the id was too old, and
    /// an id with the current time would be too old as well.
    pub ids_from_ms: Option<u64>,
    /// The site's clock, in milliseconds since 1970, if it refused a hold because its expiry date had passed.
    pub site_clock_ms: Option<u64>,
    /// The expiry date of an open hold that has the same reference, in milliseconds since 1970.
    pub until_ms: Option<u64>,
    /// The current state of the account, if a change of state was repeated and the client may read the account.
    pub state: Option<AccountState>,
    /// The holds and debts that remain with an account that was emptied or replaced.
    pub left_behind: Option<LeftBehind>,
    /// After a replacement, the refills that cannot follow the card, and those that the new card pays. Empty if the client
    /// may not read the old account.
    pub affected_refills: Vec<CardRefill>,
    /// Further detail on a refusal by a site that is offline, such as why it made no advance.
    pub obstacle: Option<Obstacle>,
    /// The way to an advance, if `obstacle` alone would suggest a wrong one.
    pub(crate) advice: Option<AdvanceAdvice>,
    /// The shops whose payments are held back by their daily limits, if that may have caused the refusal.
    pub waiting: BTreeSet<NodeId>,
    /// The connected sites among those that a refusal has not heard.
    pub(crate) slow: BTreeSet<NodeId>,
    /// After a new [expiry date](crate::client::Order::expire), the sweeps of the account that have not been refunded,
    /// newest first. Empty if the client may not read the account.
    pub swept: Vec<Sweep>,
    /// The part of the payee that an earlier attempt has credited, if this one names another.
    pub(crate) credited: Option<AccountId>,
    /// False if the earlier request with the same reference is no payment.
    pub(crate) is_payment: bool,
    /// True if the payment was made before, and `refunded` may be too small.
    pub(crate) lacks_refunds: bool,
    /// True if a cancellation has found an approval, and the search for its amount has failed.
    pub(crate) lacks_amount: bool,
    /// True if the site had decided this request before, and has only repeated its answer. A refund or the end of a hold
    /// may have followed since, so the client looks those up. Unlike `id_known`, it is also true if an earlier attempt of
    /// this same call got that decision, and for a repeated hold at a node of any release.
    pub(crate) is_repeated: bool,
    /// True if the site has refused this very request because it arrived late, or because the site stalled.
    pub(crate) came_late: bool,
}

impl Receipt {
    /// Returns whether the order is paid, refunded, refused or unknown.
    pub fn result(&self) -> OrderResult {
        match &self.outcome {
            Outcome::Approved(_) => self.result_of_approval(),
            Outcome::Refused(grounds) => OrderResult::Refused(grounds.refusal().clone()),
            Outcome::Unknown(unknown) => OrderResult::Unknown(unknown.clone()),
        }
    }

    pub(crate) fn refusal(&self) -> Option<Refusal> {
        if let Outcome::Refused(grounds) = &self.outcome { Some(grounds.refusal().clone()) } else { None }
    }

    fn result_of_approval(&self) -> OrderResult {
        if self.lacks_amount
            && let Some(id) = self.id
        {
            return OrderResult::Unknown(Unknown { id, why: Why::Deadline { within: LOOKUP_WITHIN, last: None } });
        }

        let amount = self.amount.unwrap_or_default();
        let standing = match self.hold_state {
            Some(HoldState::Charged { amount: charged, .. }) => charged,
            Some(HoldState::Ended) => Amount::ZERO,
            Some(HoldState::Open) | None => amount.saturating_sub(self.refunded.unwrap_or_default()),
        };
        if standing == Amount::ZERO && amount > Amount::ZERO {
            OrderResult::Refunded { amount }
        } else {
            OrderResult::Paid { amount: standing }
        }
    }

    /// Returns a receipt without details of the approved payment.
    #[inline]
    pub(crate) fn new(outcome: Outcome, paid_before: Option<TransferId>) -> Self {
        Self {
            // The decision
            outcome,
            paid_before,
            id: paid_before,
            id_known: false,
            payer: None,
            credited: None,
            is_payment: true,
            is_repeated: false,

            // Amounts
            amount: None,
            lacks_amount: false,
            paid: None,
            rest: None,
            parts: Vec::new(),
            out_of_reach: BTreeMap::new(),
            left_behind: None,

            // Balances afterwards
            accounts: Vec::new(),
            balance: None,
            payee_balance: None,
            balances: BTreeMap::new(),

            // Refunds
            refunded: None,
            lacks_refunds: paid_before.is_some(),
            kept: None,
            kept_may_be_outdated: false,
            other_payments: Vec::new(),

            // Holds
            rest_hold: None,
            rest_held: None,
            hold_state: None,
            may_be_charged: false,
            until_ms: None,

            // Changes of an account
            state: None,
            can_still_pay: None,
            still_frozen: false,
            affected_refills: Vec::new(),
            swept: Vec::new(),

            // Circumstances of a refusal or an unknown outcome
            would_suffice: None,
            payable: None,
            obstacle: None,
            advice: None,
            not_heard: BTreeSet::new(),
            waiting: BTreeSet::new(),
            slow: BTreeSet::new(),
            came_late: false,
            ids_from_ms: None,
            site_clock_ms: None,
        }
    }

    /// Records the decision of a site in a receipt that has none yet.
    pub(super) fn set_decision(&mut self, outcome: Outcome, paid_before: Option<TransferId>) {
        self.id = paid_before;
        self.lacks_refunds = self.id.is_some();
        self.outcome = outcome;
        self.paid_before = paid_before;
    }

    /// Records the facts that a site has added to its decision.
    pub(super) fn add_facts(&mut self, facts: Split) {
        if let Outcome::Refused(grounds) = &mut self.outcome {
            grounds.set_refund_left(facts.refund_left);
        }

        self.accounts = facts.accounts;
        self.payable = facts.payable;
        self.would_suffice = facts.enough;
        self.may_be_charged = facts.is_held == Some(false);
        self.lacks_refunds |= facts.lacks_refunds;
        self.came_late = facts.came_late;
        self.is_repeated = facts.id_known || facts.is_held.is_some();
        self.payer = facts.used_by;
        self.credited = facts.credited;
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
        self.advice = facts.advice;
        self.waiting = facts.waiting;
        self.slow = facts.slow;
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
        let asked = leg.amount;
        self.is_payment = !self.was_paid_before() || leg.details.reference_kind.is_payment();

        if self.is_approved() && leg.may_pay_less() {
            let paid = self.paid.unwrap_or(asked);
            self.amount = Some(paid);
            self.paid = Some(paid);
            self.rest = if leg.price.is_fixed() { asked.checked_sub(paid) } else { None };
        } else {
            self.amount = self.is_approved().then_some(asked);
            self.paid = None;
            self.rest = None;
        }

        if let Some(Refusal::CutOff { total, .. }) = self.refusal() {
            self.would_suffice = Some(total >= if leg.manner.is_up_to { Amount::new(1) } else { asked });
        }
        if !leg.is_refund() && !leg.details.is_hold(asked) {
            self.add_kept();
        }
        self.other_payments = leg.planned.as_ref().map_or_default(|planned| planned.other_payments.clone());
    }

    fn add_kept(&mut self) {
        self.kept_may_be_outdated |= self.lacks_refunds && self.amount.is_some_and(|amount| amount > Amount::ZERO);

        self.kept = match self.amount {
            Some(amount) if !self.lacks_refunds => Some(amount.saturating_sub(self.refunded.unwrap_or_default())),
            _ => None,
        };
    }

    /// Takes the refunds of an earlier payment from a search, unless its site has reported more. `None` if the node
    /// could not read them.
    pub(in crate::client) fn set_refunded(&mut self, refunded: Option<Amount>) {
        self.refunded = self.refunded.max(refunded);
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
    pub(super) fn lacks_entries_of(&self, leg: &CheckedLeg) -> bool {
        let is_short = || sum(self.parts.iter().map(|part| part.amount)) < leg.amount;
        let is_incomplete = || self.parts.is_empty() || leg.is_refund() && self.was_paid_before() && is_short();
        !leg.others.is_empty() && self.is_approved() && is_incomplete()
    }

    /// Returns true if the payment was approved.
    pub(crate) fn is_approved(&self) -> bool {
        matches!(self.outcome, Outcome::Approved(_))
    }

    /// Returns true if nothing was paid now, because an earlier payment had the same reference.
    pub(crate) fn was_paid_before(&self) -> bool {
        self.paid_before.is_some()
    }

    /// Returns the [code](Refusal::code) of a refusal, or `None` for any other result.
    pub fn code(&self) -> Option<&str> {
        match &self.outcome {
            Outcome::Refused(grounds) => Some(grounds.refusal().code()),
            Outcome::Approved(_) | Outcome::Unknown(_) => None,
        }
    }
}

/// Returns the receipt for a request that was not sent.
pub(in crate::client) fn interrupted(id: TransferId) -> Receipt {
    Outcome::Unknown(Unknown { id, why: Why::Interrupted }).into()
}

/// Returns the receipt for a request whose result a bug has lost. Panics in debug builds.
#[track_caller]
pub(in crate::client) fn missing_result(id: TransferId) -> Receipt {
    debug_assert!(false, "the request {id} has no result");
    interrupted(id)
}

impl From<Outcome> for Receipt {
    fn from(outcome: Outcome) -> Self {
        Self::new(outcome, None)
    }
}
