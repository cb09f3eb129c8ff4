//! The header `Idempotency-Key`, which identifies a payment that is sent several times.

use actix_web::HttpRequest;
use utoipa::IntoParams;

use super::answer::Problem;
use crate::ledger::REFERENCE_BYTES_MAX;
use crate::ledger::details::canonical;
use crate::types::{Hasher, TransferId};
use crate::wire::wall_clock_ms;

const NAME: &str = "Idempotency-Key";

/// The earliest time of an id: the year 2020, before any bank existed. A number with an earlier time, or with one that
/// is more than [`DAY_MS`] ahead, is not an id but has as many digits.
const FIRST_MS: u64 = 1_577_836_800_000;
pub(super) const DAY_MS: u64 = 24 * 3_600 * 1_000;

/// The key of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Key {
    /// A ULID or a UUID of version 7: both begin with a time, as an id does.
    Id(TransferId),
    /// Any other text. It becomes the reference of the payment, which an account uses only once.
    Reference(String),
}

/// The header of a request for one payment, in the OpenAPI document.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "[`Key::of`] reads it")]
pub(super) struct OneKey {
    /// A payment is made only once, however often it is sent with the same key. A ULID or a UUID of version 7 becomes
    /// its `id`; leave that out of the body then. Any other text becomes its `reference`, for which the chain needs the
    /// format level 2.
    #[param(rename = "Idempotency-Key", value_type = String, required = false, max_length = 64, pattern = "^[!-~]+$")]
    key: Option<String>,
}

/// The header of a request for a batch or a hold, in the OpenAPI document.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "[`Key::of`] reads it")]
pub(super) struct AnyKey {
    /// The request is executed only once, however often it is sent with the same key.
    #[param(rename = "Idempotency-Key", value_type = String, required = false, max_length = 64, pattern = "^[!-~]+$")]
    key: Option<String>,
}

/// The header of a request that opens an account or changes its state, in the OpenAPI document.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "[`Key::of`] reads it")]
pub(super) struct IdKey {
    /// A ULID or a UUID of version 7, which becomes the id of the request. Leave `id` out of the body then.
    #[param(
        rename = "Idempotency-Key", value_type = String, required = false,
        pattern = "^([0-7][0-9A-HJKMNP-TV-Za-hjkmnp-tv-z]{25}|[0-9A-Fa-f]{8}-[0-9A-Fa-f]{4}-7[0-9A-Fa-f]{3}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{12})$"
    )]
    key: Option<String>,
}

impl Key {
    /// Returns the key of a request for one payment.
    pub(super) fn of(request: &HttpRequest) -> Result<Option<Self>, Problem> {
        let key = text(request)?;
        Ok(key.map(|key| Self::read(key, wall_clock_ms())))
    }

    /// Returns the key of a request for a batch or a hold. Any ULID or UUID of version 7 is an id here, whatever its time.
    pub(super) fn of_any_time(request: &HttpRequest) -> Result<Option<Self>, Problem> {
        Ok(text(request)?.map(|key| id(key).map_or_else(|| Self::Reference(key.to_owned()), Self::Id)))
    }

    /// Returns the key of the payment at this index of a batch.
    pub(super) fn at(&self, index: u64) -> Self {
        match self {
            Self::Id(key) => Self::Id(id_at(*key, index)),
            Self::Reference(key) => Self::Reference(reference_for(key, &index.to_string())),
        }
    }

    /// Returns the id of the release of a hold. It has the time of the hold, unless the key has one.
    pub(super) fn release_id(&self, hold: TransferId) -> TransferId {
        match self {
            Self::Id(key) => *key,
            Self::Reference(key) => {
                let mut hasher = Hasher::new("paxbank release key 1");
                id_with_time_of(hold, hasher.bytes(&hold.to_bytes()).text(&canonical(key)))
            }
        }
    }

    fn read(text: &str, now_ms: u64) -> Self {
        let id = id(text).filter(|id: &TransferId| (FIRST_MS..now_ms + DAY_MS).contains(&id.unix_ms()));
        id.map_or_else(|| Self::Reference(text.to_owned()), Self::Id)
    }
}

/// Returns the key of a request that cannot have a reference, such as an opening. The key must be a valid id.
pub(super) fn id_of(request: &HttpRequest) -> Result<Option<TransferId>, Problem> {
    let wrong = || Problem::usage(format!("{NAME} is a ULID or a UUID of version 7 here"));
    text(request)?.map(|key| id(key).ok_or_else(wrong)).transpose()
}

fn text(request: &HttpRequest) -> Result<Option<&str>, Problem> {
    let Some(key) = request.headers().get(NAME) else { return Ok(None) };
    // The draft standard of the header has the key in quotes, which few clients send.
    let key = key.to_str().ok().map(|key| key.trim().trim_matches('"').trim());
    let key = key.filter(|key| !key.is_empty() && key.len() <= REFERENCE_BYTES_MAX);
    let wrong =
        || Problem::usage(format!("{NAME} is a text of up to {REFERENCE_BYTES_MAX} ASCII letters, digits and signs"));
    key.map(Some).ok_or_else(wrong)
}

fn id(text: &str) -> Option<TransferId> {
    text.parse().ok().or_else(|| uuid_7(text))
}

/// Returns the id with the bits of a UUID of version 7. Both begin with 48 bits of time, in milliseconds.
fn uuid_7(text: &str) -> Option<TransferId> {
    let parts: Vec<&str> = text.split('-').collect();
    let is_uuid = parts.iter().map(|part| part.len()).eq([8, 4, 4, 4, 12])
        && parts[2].starts_with('7')
        && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    is_uuid.then(|| u128::from_str_radix(&parts.concat(), 16).ok().map(TransferId::from))?
}

/// Returns the id of the payment at this index of a list with such a key.
///
/// The id has the time of the key. Its other bits are a hash, because a client may create its next key by counting up
/// from this one.
pub(super) fn id_at(key: TransferId, index: u64) -> TransferId {
    id_with_time_of(key, Hasher::new("paxbank batch key 1").bytes(&key.to_bytes()).number(index))
}

fn id_with_time_of(id: TransferId, hasher: &mut Hasher) -> TransferId {
    let random = u128::from_be_bytes(hasher.finish().as_bytes()[..16].try_into().expect("a hash is longer"));
    TransferId::from_parts(id.unix_ms(), random)
}

/// Returns the reference `KEY#PURPOSE`. A hash stands for a key that is too long for that.
pub(super) fn reference_for(key: &str, purpose: &str) -> String {
    let key = canonical(key);
    if key.len() + 1 + purpose.len() <= REFERENCE_BYTES_MAX {
        return format!("{key}#{purpose}");
    }
    let hash = Hasher::new("paxbank long key 1").text(&key).finish().to_string();
    format!("{hash:.40}#{purpose}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_begins_with_a_time_is_an_id_and_any_other_a_reference() {
        // The example of RFC 9562.
        let (uuid, now_ms) = ("017F22E2-79B0-7CC3-98C4-DC0C0C07398F", 1_645_557_742_000);
        let id = uuid_7(uuid).unwrap();
        assert_eq!(id.unix_ms(), now_ms);
        for text in [uuid.to_owned(), id.to_string()] {
            assert_eq!(Key::read(&text, now_ms), Key::Id(id));
        }
        let texts = ["919108f7-52d1-4320-9bac-f847db4148a8", "017F22E2-79B0-7CC3-98C4-DC0C0C07398", "order-17"];
        // An order number that has the form of an id of the year 4199.
        for text in texts.into_iter().chain(["20261221000000000000000017"]) {
            assert_eq!(Key::read(text, now_ms), Key::Reference(text.to_owned()));
        }
    }

    #[test]
    fn references_of_long_keys_fit_and_differ() {
        assert_eq!(
            reference_for("919108F7-52D1-4320-9BAC-F847DB4148A8", "0"),
            "919108f7-52d1-4320-9bac-f847db4148a8#0"
        );
        let [one, other] = ["1", "2"].map(|last| reference_for(&("k".repeat(63) + last), "8191"));
        assert!(one != other && one.len() <= REFERENCE_BYTES_MAX, "{one} {other}");
    }

    #[test]
    fn batch_ids_have_the_time_of_the_key_and_do_not_collide_with_other_keys() {
        let key = uuid_7("017F22E2-79B0-7CC3-98C4-DC0C0C07398F").unwrap();
        let next = TransferId::from(u128::from(key) + 1);
        let ids: std::collections::BTreeSet<_> =
            [key, next].into_iter().flat_map(|key| (0..1_000).map(move |index| id_at(key, index))).collect();
        assert_eq!(ids.len(), 2_000);
        assert!(ids.iter().all(|id| id.unix_ms() == key.unix_ms()) && !ids.contains(&key) && !ids.contains(&next));
    }
}
