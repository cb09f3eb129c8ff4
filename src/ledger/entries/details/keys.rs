//! The keys by which a home recognizes a request that is sent again under a new id (K1 to K5).
//!
//! An entry uses up to two keys: its reference, and the key of the order that it belongs to. All but the references of
//! payments need format level 6.

use std::borrow::Cow;

use serde::{Deserialize, Serialize, Serializer};

use super::{Details, REFERENCE_BYTES_MAX, canonical};
use crate::ledger::entries::metadata::Metadata;
use crate::ledger::entries::schedule::{DueMark, Schedule};
use crate::types::{AccountId, Amount, Hasher};

/// The kind of request that a reference names. Each kind has references of its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ReferenceKind {
    /// A payment, a charge or a refund. On any other entry, such a reference is only a text.
    #[default]
    Payment,
    /// A hold.
    Hold,
    /// The release of one hold.
    Release,
    /// The opening of an account.
    Opening,
    /// A change of an account's state.
    State,
    /// A change of an account's end or refill.
    Schedule,
}

impl ReferenceKind {
    /// Returns true for the default, which is not stored.
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
    pub(crate) fn is_payment(&self) -> bool {
        *self == Self::Payment
    }

    fn name(self) -> &'static str {
        match self {
            Self::Payment => "payment",
            Self::Hold => "hold",
            Self::Release => "release",
            Self::Opening => "opening",
            Self::State => "state",
            Self::Schedule => "schedule",
        }
    }
}

/// The key of a whole order, such as a batch, as its first entries record it (K4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct OrderKey(
    /// A hash of the key.
    pub u64,
    /// A hash of all legs of the order.
    pub u64,
);

impl OrderKey {
    /// The value in place of the hash of the legs, if the key is the reference of its only leg. The home then makes
    /// sure that no other order has recorded the key, and does not record it.
    pub(crate) const AS_REFERENCE: u64 = 0;

    /// Returns the key of an order, with the hash of its legs.
    pub(crate) fn new(kind: OrderKind, key: &str, legs: u64) -> Self {
        let kind = match kind {
            OrderKind::Payment => "payment",
            OrderKind::Hold => "hold",
            OrderKind::Batch => "batch",
        };
        Self(short_hash(Hasher::new("paxbank order key 1").text(kind).text(&canonical(key))), legs)
    }
}

/// The kind of an order. Each kind has keys of its own.
#[derive(Clone, Copy)]
pub(crate) enum OrderKind {
    Payment,
    Hold,
    Batch,
}

pub(crate) fn short_hash(hasher: &mut Hasher) -> u64 {
    hasher.finish().as_bytes().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Returns the reference `KEY#PURPOSE`. A hash stands for a key that is too long for that.
pub(crate) fn reference_for(key: &str, purpose: &str) -> String {
    let key = canonical(key);
    if key.len() + 1 + purpose.len() <= REFERENCE_BYTES_MAX {
        return format!("{key}#{purpose}");
    }
    let hash = Hasher::new("paxbank long key 1").text(&key).finish().to_string();
    format!("{hash:.40}#{purpose}")
}

/// The stored form of the details that need format level 6, 7 and 8, in that order. Missing ones at the end are omitted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(super) struct StoredKeys(
    pub(super) ReferenceKind,
    #[serde(default)] pub(super) Option<OrderKey>,
    #[serde(default)] pub(super) Option<RelatedAccount>,
    #[serde(default)] pub(super) Option<DueMark>,
    #[serde(default)] pub(super) Option<Box<Schedule>>,
    #[serde(default)] pub(super) Metadata,
);

/// The stored form of [`Details::successor`] and [`Details::paid_to`]. No entry has both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum RelatedAccount {
    Successor(Box<AccountId>),
    PaidTo(Box<AccountId>),
}

impl Serialize for StoredKeys {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self(kind, order_key, related, due, schedule, metadata) if !metadata.is_empty() => {
                (kind, order_key, related, due, schedule, metadata).serialize(serializer)
            }
            Self(kind, None, None, None, None, _) => (kind,).serialize(serializer),
            Self(kind, order_key, None, None, None, _) => (kind, order_key).serialize(serializer),
            Self(kind, order_key, related, None, None, _) => (kind, order_key, related).serialize(serializer),
            Self(kind, order_key, related, due, schedule, _) => {
                (kind, order_key, related, due, schedule).serialize(serializer)
            }
        }
    }
}

impl StoredKeys {
    #[inline]
    pub(super) fn of(details: &Details) -> Option<Self> {
        let Details { reference_kind, order_key, successor, paid_to, due, schedule, metadata, .. } = details;
        let related = || {
            let successor = successor.clone().map(RelatedAccount::Successor);
            successor.or_else(|| paid_to.clone().map(RelatedAccount::PaidTo))
        };
        let has_any = *reference_kind != ReferenceKind::default()
            || order_key.is_some()
            || successor.is_some()
            || paid_to.is_some()
            || due.is_some()
            || schedule.is_some()
            || !metadata.is_empty();
        has_any.then(|| Self(*reference_kind, *order_key, related(), *due, schedule.clone(), metadata.clone()))
    }

    pub(super) fn bytes_bound(&self) -> usize {
        let Self(_, _, related, due, schedule, metadata) = self;
        let keys = if related.is_some() { 128 } else { 32 };
        let metadata = if metadata.is_empty() { 0 } else { 8 + metadata.as_stored().len() };
        keys + due.map_or(0, |_| 12) + schedule.as_deref().map_or(0, Schedule::bytes_bound) + metadata
    }

    pub(super) fn hash_into(self, hasher: &mut Hasher) {
        let Self(kind, order_key, related, due, schedule, metadata) = self;
        let present = [order_key.is_some(), related.is_some(), due.is_some(), schedule.is_some(), !metadata.is_empty()];
        hasher.text(kind.name()).number((0..).zip(present).map(|(bit, is_set)| u64::from(is_set) << bit).sum());

        if let Some(OrderKey(key, legs)) = order_key {
            hasher.number(key).number(legs);
        }
        match related {
            Some(RelatedAccount::Successor(account)) => account.hash_into(hasher.text("successor")),
            Some(RelatedAccount::PaidTo(account)) => account.hash_into(hasher.text("paid_to")),
            None => {}
        }
        if let Some(due) = due {
            hasher.text(due.name());
        }
        if let Some(schedule) = schedule {
            schedule.hash_into(hasher);
        }
        if !metadata.is_empty() {
            hasher.text(metadata.as_stored());
        }
    }
}

impl Details {
    /// Returns the same details, whose reference names this kind of request. Without a reference, nothing changes.
    #[inline]
    #[must_use]
    #[doc(hidden)]
    pub fn naming(self, kind: ReferenceKind) -> Self {
        Self { reference_kind: if self.reference.is_some() { kind } else { ReferenceKind::Payment }, ..self }
    }

    /// Returns the form in which the reference is compared: the [`canonical`] one for a payment. Any other kind begins
    /// with its name and a line break, which no reference has.
    pub(crate) fn reference_key(&self) -> Option<Cow<'_, str>> {
        let text = self.reference.as_deref().map(canonical).filter(|text| !text.is_empty())?;
        Some(match (self.reference_kind, self.from_hold) {
            (ReferenceKind::Payment, _) => text,
            (kind @ ReferenceKind::Release, Some(hold)) => format!("{}\n{hold}\n{text}", kind.name()).into(),
            (kind, _) => format!("{}\n{text}", kind.name()).into(),
        })
    }

    /// Returns false if the reference is only a text, because it is that of a payment, and the entry is none (K2).
    pub(crate) fn uses_reference(&self, amount: Amount) -> bool {
        self.reference.is_some() && !(self.reference_kind.is_payment() && self.is_hold(amount))
    }

    /// Returns the keys that an entry of this amount uses, each with the number that a retry must have, too: the amount
    /// for the reference, or the fingerprint of a new end or refill, and the hash of the legs for the key of an order.
    pub(crate) fn keys(&self, amount: Amount) -> impl Iterator<Item = (Cow<'_, str>, Amount)> {
        self.keys_with(self.uses_reference(amount), amount)
    }

    pub(in crate::ledger::entries) fn keys_with(
        &self,
        uses_reference: bool,
        amount: Amount,
    ) -> impl Iterator<Item = (Cow<'_, str>, Amount)> {
        let number = || match (self.reference_kind, &self.schedule) {
            (ReferenceKind::Schedule, Some(schedule)) => schedule.fingerprint(),
            _ => amount,
        };
        let reference = if uses_reference { self.reference_key().map(|key| (key, number())) } else { None };
        let order = self.order_key.map(|OrderKey(key, legs)| (format!("order\n{key:x}").into(), Amount::new(legs)));
        reference.into_iter().chain(order)
    }

    /// Returns true if the kind of the reference is that of a leg with these details and this amount.
    pub(in crate::ledger) fn has_reference_kind_of_leg(&self, amount: Amount) -> bool {
        match self.reference_kind {
            ReferenceKind::Payment => true,
            ReferenceKind::Hold => self.until_ms.is_some(),
            ReferenceKind::Release => self.from_hold.is_some() && amount == Amount::ZERO,
            ReferenceKind::Opening | ReferenceKind::State | ReferenceKind::Schedule => false,
        }
    }
}
