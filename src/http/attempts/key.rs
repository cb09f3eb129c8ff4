//! The header `Idempotency-Key`, which identifies a request that is sent several times.

use actix_web::HttpRequest;
use actix_web::http::header::HeaderName;
use utoipa::IntoParams;

use super::key_readings::{KeyReadings, KeyUse};
use crate::client::keys::reference_for;
use crate::http::requests::answer::Problem;
use crate::ledger::details::canonical;
use crate::ledger::{Details, REFERENCE_BYTES_MAX};
use crate::types::{Hasher, TransferId};

const NAME: &str = "Idempotency-Key";

static HEADER: HeaderName = HeaderName::from_static("idempotency-key");

/// The earliest time of an id: the year 2020, before any bank existed. A number with an earlier time, or with one that
/// is more than [`DAY_MS`] ahead, is not an id but has as many digits.
pub(super) const FIRST_MS: u64 = 1_577_836_800_000;
pub(in crate::http) const DAY_MS: u64 = 24 * 3_600 * 1_000;

/// The key of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::http) enum Key {
    /// A ULID or a UUID of version 7: both begin with a time, as an id does.
    Id(TransferId),
    /// Any other text. It becomes the reference of the request, which an account uses only once.
    Reference(String),
}

/// The header in the OpenAPI document.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "[`text`] reads it")]
pub(in crate::http) struct AnyKey {
    /// A site executes the request only once, however often it gets the same key with the same body. Retry at the same
    /// site, because two sites can each pay one key. A ULID or a version 7 UUID is used as the `id`, so send no other
    /// `id`. Any other text, such as a version 4 UUID, is used as the `reference`, unless the body has one.
    ///
    /// A retry with another `reference` is normally a conflict. It can be executed again if it has other payers, if it
    /// arrives together with the first request, or if it changes an account or only charges holds, which records no key.
    /// That can also happen while a site that has the key is unreachable, unless the request is a single payment or hold
    /// that only this site can answer.
    #[param(rename = "Idempotency-Key", value_type = String, required = false, max_length = 64, pattern = "^[!-~]+$")]
    key: Option<String>,
}

impl Key {
    /// Returns the key as a text.
    pub(in crate::http) fn text(&self) -> String {
        match self {
            Self::Id(id) => id.to_string(),
            Self::Reference(text) => text.clone(),
        }
    }

    /// Returns the text of a key that is no id.
    pub(in crate::http) fn into_reference(self) -> Option<String> {
        if let Self::Reference(text) = self { Some(text) } else { None }
    }

    /// Returns the key of the payment at this index of a batch.
    pub(in crate::http) fn at(&self, index: u64) -> Self {
        match self {
            Self::Id(key) => Self::Id(id_at(*key, index)),
            Self::Reference(key) => Self::Reference(reference_for(key, &index.to_string())),
        }
    }

    /// Returns the id of the release of a hold. It has the time of the hold, unless the key has one.
    pub(in crate::http) fn release_id(&self, hold: TransferId) -> TransferId {
        match self {
            Self::Id(key) => *key,
            Self::Reference(key) => {
                let mut hasher = Hasher::new("paxbank release key 1");
                hold.derive(hasher.bytes(&hold.to_bytes()).text(&canonical(key)))
            }
        }
    }
}

/// Returns the id and the reference of an opening or a change of state. Those of the body come before the key.
pub(in crate::http) fn names_of(
    request: &HttpRequest,
    id: Option<TransferId>,
    reference: Option<&str>,
) -> Result<(Option<TransferId>, Option<Box<str>>), Problem> {
    let reference = checked_reference(reference)?;
    Ok(match KeyReadings::of(request, KeyUse::Change)?.present {
        Some(Key::Id(key)) => (id.or(Some(key)), reference),
        Some(Key::Reference(key)) if reference.is_none() => (id, checked_reference(Some(&key))?),
        _ => (id, reference),
    })
}

/// Returns the reference of a body, unless it is blank.
pub(in crate::http) fn checked_reference(text: Option<&str>) -> Result<Option<Box<str>>, Problem> {
    let texts = Details::new(text.unwrap_or_default(), "", None);
    texts.map(|texts| texts.reference).map_err(|error| Problem::usage(error.to_string()))
}

pub(super) fn text(request: &HttpRequest) -> Result<Option<&str>, Problem> {
    let Some(key) = request.headers().get(&HEADER) else { return Ok(None) };
    // The draft standard of the header has the key in quotes, which few clients send.
    let key = key.to_str().ok().map(|key| key.trim().trim_matches('"').trim());
    let key = key.filter(|key| !key.is_empty() && key.len() <= REFERENCE_BYTES_MAX);
    let wrong =
        || Problem::usage(format!("{NAME} must have at most {REFERENCE_BYTES_MAX} printable ASCII characters."));
    key.map(Some).ok_or_else(wrong)
}

/// Returns the id of the payment at this index of a list with such a key.
///
/// The id has the time of the key. Its other bits are a hash, because a client may create its next key by counting up
/// from this one.
pub(in crate::http) fn id_at(key: TransferId, index: u64) -> TransferId {
    key.derive(Hasher::new("paxbank batch key 1").bytes(&key.to_bytes()).number(index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_ids_have_the_time_of_the_key_and_do_not_collide_with_other_keys() {
        let key: TransferId = "017F22E2-79B0-7CC3-98C4-DC0C0C07398F".parse().unwrap();
        let next = TransferId::from(u128::from(key) + 1);
        let ids: std::collections::BTreeSet<_> =
            [key, next].into_iter().flat_map(|key| (0..1_000).map(move |index| id_at(key, index))).collect();
        assert_eq!(ids.len(), 2_000);
        assert!(ids.iter().all(|id| id.unix_ms() == key.unix_ms()) && !ids.contains(&key) && !ids.contains(&next));
    }
}
