//! Decides what an `Idempotency-Key` means: the id of its request, or its reference (D7).
//!
//! A key in the form of an id counts as a reference while its time is more than a day ahead of the clock. If a clock is
//! set between two tries, the retry reads the key the other way, and would pay again. So the bank is asked which reading
//! it knows.

use std::time::Duration;

use actix_web::HttpRequest;

use super::key::{self, DAY_MS, FIRST_MS, Key};
use crate::client::keys::{RECORDING_LEGS, reference_for};
use crate::client::{Client, LegKind, OneLeg};
use crate::http::orders::new_payment::NewPayment;
use crate::http::requests::answer::Problem;
use crate::types::TransferId;
use crate::wire::wall_clock_ms;

/// The kind of request that a key names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::http) enum KeyUse {
    Payment,
    Batch,
    Hold,
    Charge {
        hold: TransferId,
        has_accounts: bool,
    },
    Release {
        hold: TransferId,
        has_accounts: bool,
    },
    Replacement(TransferId),
    /// An opening, or another change of an account.
    Change,
}

impl KeyUse {
    /// Returns true if a key in the form of an id is the id of such a request.
    fn takes_id(self, id: TransferId, now_ms: u64) -> bool {
        let is_plausible = id.unix_ms() >= FIRST_MS;
        let is_accepted = match self {
            Self::Payment => is_plausible,
            Self::Batch | Self::Hold | Self::Change => true,
            // A hold and its end may share a key. As an id, it would be as old as the hold (Q4).
            Self::Charge { hold, has_accounts } => is_plausible && has_accounts && id != hold,
            Self::Release { hold, has_accounts } => has_accounts && id != hold,
            Self::Replacement(_) => false,
        };
        is_accepted && id.unix_ms() < now_ms + DAY_MS
    }
}

/// A key, as the clock reads it now, and as another clock may have read it.
pub(in crate::http) struct KeyReadings {
    pub(in crate::http) present: Option<Key>,
    other: Option<Key>,
    key_use: KeyUse,
}

impl KeyReadings {
    pub(in crate::http) fn of(request: &HttpRequest, key_use: KeyUse) -> Result<Self, Problem> {
        let without_key = Self { present: None, other: None, key_use };
        Ok(key::text(request)?.map_or(without_key, |text| Self::new(text, key_use, wall_clock_ms())))
    }

    fn new(text: &str, key_use: KeyUse, now_ms: u64) -> Self {
        let id = text.parse::<TransferId>().ok();
        let plausible_id = id.filter(|id| id.unix_ms() >= FIRST_MS);
        let reference = || Key::Reference(text.to_owned());

        let (present, other) = match (key_use, id) {
            // The old hold may have used the same key as its reference.
            (KeyUse::Replacement(old), _) => (Key::Reference(reference_for(text, &old.to_string())), None),
            (_, Some(id)) if key_use.takes_id(id, now_ms) => (Key::Id(id), plausible_id.is_some().then(reference)),
            _ => (reference(), plausible_id.map(Key::Id)),
        };
        Self { present: Some(present), other, key_use }
    }

    /// Returns the key and its text if a sale needs questions about it, which the sale itself can carry (K6).
    pub(in crate::http) fn to_check_in_order(&self, sale: &NewPayment) -> Option<(&Key, &str)> {
        match (&self.present, &self.other) {
            _ if !sale.is_sale() || sale.open => None,
            (Some(key @ Key::Id(_)), Some(Key::Reference(text))) if is_named_by_key(sale) => Some((key, text)),
            (Some(key @ Key::Reference(text)), None) if sale.own_reference().is_some() => Some((key, text)),
            _ => None,
        }
    }

    /// Returns the reading under which the bank knows one of these payments, or else the present one.
    ///
    /// # Errors
    /// The deciding site is silent, so it may know the other reading.
    pub(in crate::http) async fn choose(
        self,
        client: &Client,
        payments: &[Box<NewPayment>],
        within: Duration,
    ) -> Result<Option<Key>, Problem> {
        let Some(other) = self.other else { return Ok(self.present) };
        let mut legs = Vec::new();
        for (new, index) in payments.iter().zip(0..).filter(|(new, _)| is_named_by_key(new)).take(RECORDING_LEGS) {
            let key = if self.key_use == KeyUse::Batch { other.at(index) } else { other.clone() };
            let leg = new.clone().take_leg(Some(&key), client).ok();
            let kind = if self.key_use == KeyUse::Hold { LegKind::Hold } else { LegKind::Transfer };
            legs.extend(leg.map(|leg| OneLeg { kind, ..leg }));
        }
        Ok(if client.knows_any(legs, within).await? { Some(other) } else { self.present })
    }
}

/// Returns false if its own id or reference, or the end of its hold, keeps a payment from being made twice.
fn is_named_by_key(payment: &NewPayment) -> bool {
    payment.id.or(payment.from_hold).is_none() && payment.own_reference().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn d7_the_meaning_of_a_key_follows_from_its_form_its_time_and_its_request() {
        use KeyUse::{Batch, Change, Charge, Hold, Payment, Release};
        // The example of RFC 9562, and its time.
        const UUID: &str = "017F22E2-79B0-7CC3-98C4-DC0C0C07398F";
        const NOW_MS: u64 = 1_645_557_742_000;
        const OF_2016: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
        let own = UUID.parse().unwrap();
        let other = TransferId::from_parts(NOW_MS, 7);

        for (text, key_use, expected) in [
            (UUID, Payment, ["id", "reference"]),
            (UUID, Hold, ["id", "reference"]),
            ("order-17", Payment, ["reference", "none"]),
            ("919108f7-52d1-4320-9bac-f847db4148a8", Batch, ["reference", "none"]),
            (&UUID[..35], Payment, ["reference", "none"]),
            // An order number that has the form of an id of the year 4199.
            ("20261221000000000000000017", Payment, ["reference", "id"]),
            (OF_2016, Payment, ["reference", "none"]),
            (OF_2016, Batch, ["id", "none"]),
            (OF_2016, Change, ["id", "none"]),
            (UUID, Charge { hold: other, has_accounts: true }, ["id", "reference"]),
            (UUID, Charge { hold: other, has_accounts: false }, ["reference", "id"]),
            (UUID, Charge { hold: own, has_accounts: true }, ["reference", "id"]),
            (UUID, Release { hold: other, has_accounts: true }, ["id", "reference"]),
            (UUID, Release { hold: other, has_accounts: false }, ["reference", "id"]),
            (UUID, Release { hold: own, has_accounts: true }, ["reference", "id"]),
            (UUID, KeyUse::Replacement(own), ["derived", "none"]),
        ] {
            let readings = KeyReadings::new(text, key_use, NOW_MS);
            let meanings = [readings.present, readings.other].map(|key| match key {
                Some(Key::Id(id)) if text.parse().ok() == Some(id) => "id",
                Some(Key::Reference(reference)) if reference == text => "reference",
                Some(_) => "derived",
                None => "none",
            });
            assert_eq!(meanings, expected, "{text}, {key_use:?}");
        }
    }
}
