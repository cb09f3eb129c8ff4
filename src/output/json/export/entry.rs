//! An entry in the line of an exported block: its action and its [`Details`], as optional fields.

use serde::{Deserialize, Serialize};

use super::StoreId;
use crate::ledger::{AccountState, DebtMark, Details, DueMark, Entry, Operation, OrderKey, ReferenceKind, Schedule};
use crate::output::json::MetadataJson;
use crate::output::json::fields::ActionFields;
use crate::types::{AccountId, Amount, Incarnation, NodeId, Seq, TransferId};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct EntryLine {
    pub(super) origin: NodeId,
    pub(super) seq: Seq,
    id: TransferId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    from: Option<AccountId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    to: Option<AccountId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    amount: Option<Amount>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    open: Option<AccountId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) time_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reference: Option<Box<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<Box<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    metadata: Option<MetadataJson>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    refund_of: Option<TransferId>,
    /// Amount of a hold, which replaces `amount`. 0 if the entry ends a hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hold: Option<Amount>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    from_hold: Option<TransferId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    together: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    debt: Option<DebtMark>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replaces: Option<Box<AccountId>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    successor: Option<Box<AccountId>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    paid_to: Option<Box<AccountId>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    due: Option<DueMark>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    schedule: Option<Box<Schedule>>,
    #[serde(default, skip_serializing_if = "ReferenceKind::is_payment")]
    reference_kind: ReferenceKind,
    /// Written like the ids of stores, because many programs round long numbers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    order_key: Option<[StoreId; 2]>,
    /// An account and its new state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    set: Option<(AccountId, AccountState)>,
}

impl EntryLine {
    pub(super) fn of(entry: &Entry, time_ms: Option<u64>, details: Option<&Details>) -> Self {
        let Entry { origin, seq, operation: Operation { id, action } } = *entry;
        let ActionFields { from, to, amount, open, hold, set } = (&action).into();
        let Details {
            reference,
            note,
            refund_of,
            until_ms,
            from_hold,
            together,
            debt,
            replaces,
            successor,
            paid_to,
            due,
            schedule,
            reference_kind,
            order_key,
            metadata,
        } = details.cloned().unwrap_or_default();
        let together = (together > 0).then_some(together);

        Self {
            origin,
            seq,
            id,
            from,
            to,
            amount,
            open,
            time_ms,
            reference,
            note,
            metadata: MetadataJson::of(&metadata),
            refund_of,
            hold,
            until_ms,
            from_hold,
            together,
            debt,
            replaces,
            successor,
            paid_to,
            due,
            schedule,
            reference_kind,
            order_key: order_key.map(|OrderKey(key, legs)| [key, legs].map(|hash| StoreId(Incarnation(hash)))),
            set,
        }
    }

    pub(super) fn details(&self) -> Result<Details, String> {
        let [reference, note] = [&self.reference, &self.note].map(|text| text.as_deref().unwrap_or_default());
        let details = Details::as_stored(reference, note, self.refund_of).map_err(|error| error.to_string())?;
        let together = self.together.unwrap_or_default();
        if self.debt.is_some() && self.replaces.is_some() {
            return Err("an entry has `debt` or `replaces`, and not both".to_owned());
        }
        let debt = self.debt;
        let replaces = self.replaces.clone();
        if reference.is_empty() && !self.reference_kind.is_payment() {
            return Err("an entry has `reference_kind` without a `reference`".to_owned());
        }
        let order_key = self.order_key.map(|[StoreId(key), StoreId(legs)]| OrderKey(key.0, legs.0));
        let successor = self.successor.clone();
        let paid_to = self.paid_to.clone();
        if successor.is_some() && paid_to.is_some() {
            return Err("an entry has `successor` or `paid_to`, and not both".to_owned());
        }
        let schedule = self.schedule.clone();
        let metadata = self.metadata.clone().map_or_default(|json| json.0);
        let details = Details {
            order_key,
            successor,
            paid_to,
            due: self.due,
            schedule,
            metadata,
            ..details.naming(self.reference_kind)
        };
        Ok(Details { until_ms: self.until_ms, from_hold: self.from_hold, together, debt, replaces, ..details })
    }

    pub(super) fn operation(&self) -> Result<Operation, String> {
        let Self { origin, seq, id, from, to, amount, open, hold, set, .. } = *self;
        let fields = ActionFields { from, to, amount, open, hold, set };
        // No hash would cover a further field.
        let action = fields.action().filter(|action| ActionFields::from(action) == fields);
        action.map(|action| Operation { id, action }).ok_or_else(|| {
            format!(
                "entry {origin}:{seq} is none of these: a transfer (from, to, amount), a hold (from, to, hold), an \
                 opening (open), a state (set)"
            )
        })
    }
}
