//! The fields that stand for an action and for its details. Answers and exports take them from here, so a new action
//! or detail is converted in one place.

use serde::Serialize;

use super::{Digits, MetadataJson, UnitJson};
use crate::client::Receipt;
use crate::ledger::{AccountState, Action, DebtMark, Details, DueMark, Schedule};
use crate::types::{AccountId, Amount, TransferId, UnitTable};

/// An action as optional fields. Each kind of action has its own combination of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ActionFields {
    pub(super) from: Option<AccountId>,
    pub(super) to: Option<AccountId>,
    pub(super) amount: Option<Amount>,
    pub(super) open: Option<AccountId>,
    /// The amount of a hold, which replaces `amount`.
    pub(super) hold: Option<Amount>,
    /// An account and its new state.
    pub(super) set: Option<(AccountId, AccountState)>,
}

impl From<&Action> for ActionFields {
    fn from(action: &Action) -> Self {
        let none = Self::default();
        match *action {
            Action::Transfer { from, to, amount } => {
                Self { from: Some(from), to: Some(to), amount: Some(amount), ..none }
            }
            Action::Open { account } => Self { open: Some(account), ..none },
            Action::Hold { from, to, amount } => Self { from: Some(from), to: Some(to), hold: Some(amount), ..none },
            Action::Set { account, state } => Self { set: Some((account, state)), ..none },
        }
    }
}

impl ActionFields {
    /// Returns the first action whose fields are all there. Further fields are ignored.
    pub(super) fn action(self) -> Option<Action> {
        match self {
            Self { open: Some(account), .. } => Some(Action::Open { account }),
            Self { from: Some(from), to: Some(to), amount: Some(amount), .. } => {
                Some(Action::Transfer { from, to, amount })
            }
            Self { set: Some((account, state)), .. } => Some(Action::Set { account, state }),
            Self { from: Some(from), to: Some(to), hold: Some(amount), .. } => Some(Action::Hold { from, to, amount }),
            _ => None,
        }
    }
}

/// The details that a payer gives a payment.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Details))]
pub(crate) struct DetailsJson {
    /// The purpose, such as the number of an invoice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reference: Option<Box<str>>,
    /// A note of the payer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) note: Option<Box<str>>,
    /// The payment that this one refunds, wholly or in part.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) refund_of: Option<TransferId>,
    /// The keys and values that the caller attached. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) metadata: Option<MetadataJson>,
}

impl DetailsJson {
    pub(super) fn of(details: Option<&Details>) -> Self {
        let Details { reference, note, refund_of, metadata, .. } = details.cloned().unwrap_or_default();
        Self { reference, note, refund_of, metadata: MetadataJson::of(&metadata) }
    }

    /// Returns these details together with the terms of a hold.
    pub(super) fn with(&self, terms: &TermsJson) -> Details {
        let Self { reference, note, refund_of, metadata } = self.clone();
        let TermsJson { until_ms, from_hold, debt, .. } = *terms;
        Details {
            reference,
            note,
            refund_of,
            until_ms,
            from_hold,
            debt,
            replaces: terms.replaces.clone(),
            successor: terms.successor.clone(),
            paid_to: terms.paid_to.clone(),
            due: terms.due,
            schedule: terms.schedule.clone(),
            metadata: metadata.map_or_default(|json| json.0),
            ..Details::default()
        }
    }
}

/// Fields of holds, of groups of payments, of advances, and of changes of an account's state.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Terms))]
pub(crate) struct TermsJson {
    /// The amount that a hold reserves for the payee. Nothing is paid yet. 0 if the hold is released.
    #[serde(skip_serializing_if = "Option::is_none")]
    hold: Option<Amount>,
    /// `hold` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    hold_text: Option<Digits>,
    /// Expiry time of the hold, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    until_ms: Option<u64>,
    /// The hold that this entry ends, by a payment out of it or by its release.
    #[serde(skip_serializing_if = "Option::is_none")]
    from_hold: Option<TransferId>,
    /// Number of payments in the group that begins with this one. The group is approved as a whole.
    #[serde(skip_serializing_if = "Option::is_none")]
    together: Option<u32>,
    /// Marks an advance out of a site's float, or its repayment. Neither is a sale.
    #[serde(skip_serializing_if = "Option::is_none")]
    debt: Option<DebtMark>,
    /// Marks the sweep of an expired account, or a refill. Neither is a sale.
    #[serde(skip_serializing_if = "Option::is_none")]
    due: Option<DueMark>,
    /// The new expiry date or refill of an account, or the date of a pack, in the format of exports.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(value_type = Option<serde_json::Value>))]
    schedule: Option<Box<Schedule>>,
    /// The frozen account whose place the payee takes: it is emptied, or one of its payments is refunded.
    #[serde(skip_serializing_if = "Option::is_none")]
    replaces: Option<Box<AccountId>>,
    /// The account that takes the place of the frozen one, and gets its money.
    #[serde(skip_serializing_if = "Option::is_none")]
    successor: Option<Box<AccountId>>,
    /// The account that got the refunded payment, if another shop refunds it.
    #[serde(skip_serializing_if = "Option::is_none")]
    paid_to: Option<Box<AccountId>>,
    /// The account whose state changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<AccountId>,
    /// The new state of that account. If the request is repeated, its present state.
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<AccountState>,
    /// The unit of the amounts. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
}

impl TermsJson {
    pub(super) fn of(action: &Action, details: Option<&Details>, units: &UnitTable) -> Self {
        let mut terms = Self::default();
        terms.add_request(action, details, units);
        terms
    }

    /// Adds the terms of a request. Those of [its repetition](Self::set_repeated) stay.
    pub(super) fn add_request(&mut self, action: &Action, details: Option<&Details>, units: &UnitTable) {
        let ActionFields { hold, set, .. } = action.into();
        let (account, state) = set.unzip();
        self.hold = hold;
        self.hold_text = hold.map(Digits);
        self.account = account;
        self.state = self.state.or(state);
        self.set_unit_of(action.account(), units);
        let Some(details) = details else { return };
        self.until_ms = self.until_ms.or(details.until_ms);
        self.from_hold = details.from_hold;
        self.together = Some(details.together).filter(|together| *together > 0);
        self.debt = details.debt;
        self.due = details.due;
        self.schedule.clone_from(&details.schedule);
        self.replaces.clone_from(&details.replaces);
        self.successor.clone_from(&details.successor);
        self.paid_to.clone_from(&details.paid_to);
    }

    /// Replaces the amount of a hold by the sum that its payers hold, if that is known.
    pub(super) fn set_held(&mut self, held: Option<Amount>) {
        self.hold = self.hold.map(|asked| held.unwrap_or(asked));
        self.hold_text = self.hold.map(Digits);
    }

    /// Sets the terms of a repeated request that may differ from those that were asked for.
    pub(super) fn set_repeated(&mut self, receipt: &Receipt) {
        self.until_ms = receipt.until_ms;
        self.state = receipt.state;
    }

    /// Names the unit of an account, unless that is the bank's own.
    pub(super) fn set_unit_of(&mut self, account: AccountId, units: &UnitTable) {
        self.unit = UnitJson::further_of(account, units);
    }

    /// Returns the fields of an action that are among the terms.
    pub(super) fn action_fields(&self) -> ActionFields {
        ActionFields { hold: self.hold, set: self.account.zip(self.state), ..ActionFields::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_action_is_read_back_from_its_fields() {
        let ([from, to], amount) = (["A", "B"].map(|name| name.parse().unwrap()), Amount::new(2));
        for action in [
            Action::Transfer { from, to, amount },
            Action::Transfer { from, to: from, amount },
            Action::Hold { from, to, amount: Amount::ZERO },
            Action::Open { account: from },
            Action::Set { account: from, state: AccountState::Frozen },
        ] {
            assert_eq!(ActionFields::from(&action).action(), Some(action));
        }
        assert_eq!(ActionFields { from: Some(from), ..ActionFields::default() }.action(), None);
    }
}
