//! Reads a query string into several types, so that requests can share a part of their parameters. Serde's `flatten` would
//! neither read numbers nor reject unknown names.

use std::future::{Ready, ready};
use std::ops::Range;

use actix_web::dev::Payload;
use actix_web::{FromRequest, HttpRequest, web};
use serde::de::{self, DeserializeOwned, Unexpected};
use serde::{Deserialize, Deserializer};
use utoipa::IntoParams;

use super::answer::{NumberParam, Problem, query_problem};

/// The parameters of a request. `First` gets all that `Second` does not name.
pub(in crate::http) struct Queries<First, Second>(pub(in crate::http) First, pub(in crate::http) Second);

impl<First: DeserializeOwned, Second: DeserializeOwned + IntoParams> FromRequest for Queries<First, Second> {
    type Error = Problem;
    type Future = Ready<Result<Self, Problem>>;

    fn from_request(request: &HttpRequest, _: &mut Payload) -> Self::Future {
        let mut params = QueryParams::of(request);
        let second = params.take();
        ready(params.rest().and_then(|first| Ok(Self(first, second?))))
    }
}

/// The pairs of a query string that no type has taken yet, still percent-encoded.
pub(in crate::http) struct QueryParams<'a>(Vec<&'a str>);

impl<'a> QueryParams<'a> {
    pub(in crate::http) fn of(request: &'a HttpRequest) -> Self {
        Self(request.query_string().split('&').collect())
    }

    /// Takes the parameters that `T` names.
    pub(in crate::http) fn take<T: DeserializeOwned + IntoParams>(&mut self) -> Result<T, Problem> {
        let known = T::into_params(|| None);
        self.take_named(|name| known.iter().any(|parameter| parameter.name == name))
    }

    /// Takes the parameters whose encoded names meet a condition.
    pub(in crate::http) fn take_named<T: DeserializeOwned>(
        &mut self,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<T, Problem> {
        let pairs = std::mem::take(&mut self.0).into_iter();
        let (wanted, others) = pairs.partition(|pair| is_wanted(pair.split('=').next().unwrap_or_default()));
        self.0 = others;
        Self(wanted).rest()
    }

    /// Reads all remaining parameters, so that `T` can reject the unknown ones.
    pub(in crate::http) fn rest<T: DeserializeOwned>(self) -> Result<T, Problem> {
        web::Query::<T>::from_query(&self.0.join("&")).map(web::Query::into_inner).map_err(query_problem)
    }
}

/// Reads a boolean parameter. PHP writes booleans as `1` and `0`.
pub(in crate::http) fn query_flag<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    match String::deserialize(deserializer)?.as_str() {
        "true" | "1" => Ok(true),
        "false" | "0" => Ok(false),
        other => Err(de::Error::invalid_value(Unexpected::Str(other), &"`true` or `false`")),
    }
}

/// A time in a query, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(try_from = "NumberParam")]
pub(in crate::http) struct TimeParam(pub(in crate::http) u64);

impl TryFrom<NumberParam> for TimeParam {
    type Error = String;

    fn try_from(NumberParam(time): NumberParam) -> Result<Self, String> {
        // These numbers are in the first months of 1970 as milliseconds, and in the years 2001 to 2286 as seconds.
        if (1_000_000_000..=10_000_000_000).contains(&time) {
            return Err(format!("{time} is a time in seconds, but times are in milliseconds; send {time}000"));
        }
        Ok(Self(time))
    }
}

/// Returns the period of the parameters `from_ms` and `to_ms`.
pub(in crate::http) fn period(from_ms: TimeParam, to_ms: TimeParam) -> Result<Range<u64>, Problem> {
    if from_ms.0 > to_ms.0 {
        return Err(Problem::usage("from_ms is after to_ms; give the earlier time first"));
    }
    Ok(from_ms.0..to_ms.0)
}
