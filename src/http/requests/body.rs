//! The body of a request: a JSON object.

mod mistake;

use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use actix_web::dev::Payload;
use actix_web::error::PayloadError;
use actix_web::http::StatusCode;
use actix_web::http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use actix_web::web::{Bytes, PayloadConfig};
use actix_web::{FromRequest, HttpMessage as _, HttpRequest};
use encoding_rs::Encoding;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize, DeserializeOwned, Deserializer, MapAccess, Visitor};
use tokio::time::timeout;

use super::answer::Problem;
use crate::output::json::Code;
use crate::types::text::printable;
use crate::wire::client::FailureCode;

/// Maximum length of a body: the most transfers in one call, with long names and notes.
pub(crate) const BODY_BYTES_MAX: usize = 4 << 20;

/// Time limit for the arrival of a body. The payment in it has a deadline of its own: a client with a slow link would
/// otherwise send a large body again and again.
pub(crate) const BODY_WITHIN: Duration = Duration::from_secs(120);

/// The object in a request's body.
#[derive(Debug)]
pub(in crate::http) struct Body<T>(pub(in crate::http) T);

impl<T: DeserializeOwned + 'static> FromRequest for Body<T> {
    type Error = Problem;
    type Future = LocalBoxFuture<'static, Result<Self, Problem>>;

    fn from_request(request: &HttpRequest, payload: &mut Payload) -> Self::Future {
        let readable = check_content_type(request);
        let text = receive(request, payload);
        async move {
            readable?;
            parse(&text.await?).map(Self)
        }
        .boxed_local()
    }
}

/// Like [`Body`]. A request without a body has the default.
pub(in crate::http) struct OptionalBody<T>(pub(in crate::http) T);

impl<T: Default + DeserializeOwned + 'static> FromRequest for OptionalBody<T> {
    type Error = Problem;
    type Future = LocalBoxFuture<'static, Result<Self, Problem>>;

    fn from_request(request: &HttpRequest, payload: &mut Payload) -> Self::Future {
        let readable = check_content_type(request);
        let text = receive(request, payload);
        async move {
            // The headers do not show whether a chunked body is empty. An empty body needs no type.
            let text = text.await?;
            if text.is_empty() {
                return Ok(Self(T::default()));
            }
            readable?;

            // Go and Java write a missing object as `null`, and PHP writes an empty one as `[]`.
            match text.trim_ascii() {
                b"null" | b"[]" => Ok(Self(T::default())),
                _ => parse(&text).map(Self),
            }
        }
        .boxed_local()
    }
}

/// Receives the body of a request, and returns it in UTF-8.
fn receive(request: &HttpRequest, payload: &mut Payload) -> impl Future<Output = Result<Bytes, Problem>> + use<> {
    let bytes = Bytes::from_request(request, payload);
    async move {
        let late =
            || format!("The request body did not arrive within {BODY_WITHIN:?}. Nothing was done. Send it again.");
        let late = |_| Problem::new(StatusCode::REQUEST_TIMEOUT, FailureCode::TimedOut, late());
        let bytes = timeout(BODY_WITHIN, bytes).await.map_err(late)?.map_err(|error| read_problem(&error))?;

        // Some Windows programs write a byte order mark, and then UTF-16 or UTF-8.
        let Some((encoding, _)) = Encoding::for_bom(&bytes) else { return Ok(bytes) };
        match encoding.decode_with_bom_removal(&bytes) {
            (text, false) => Ok(text.into_owned().into()),
            (_, true) => Err(Problem::usage("The body is not valid text. Send it as UTF-8.")),
        }
    }
}

/// Parses a JSON object.
fn parse<T: DeserializeOwned>(text: &[u8]) -> Result<T, Problem> {
    let error_in = |text: &[u8]| serde_json::from_slice::<Object<T>>(text).err();
    let wrong = |error| Problem::usage(mistake::describe(&error, text, error_in));

    // A check of the whole text is quicker than one of each string. The other parser locates a mistake.
    let parsed = str::from_utf8(text).map_or_else(|_| serde_json::from_slice(text), serde_json::from_str);
    let Object(value) = parsed.map_err(wrong)?;
    Ok(value)
}

/// Returns the limits for the body of a request.
pub(in crate::http) fn config() -> PayloadConfig {
    PayloadConfig::new(BODY_BYTES_MAX)
}

/// Checks that a body is plain JSON.
fn check_content_type(request: &HttpRequest) -> Result<(), Problem> {
    let wrong = |message: String| Err(Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, Code::USAGE, message));
    let is_usual = request.headers().get(CONTENT_TYPE).is_some_and(|kind| kind == "application/json");
    let kind = || request.mime_type().ok().flatten();
    if !is_usual
        && !kind().is_some_and(|kind| kind.subtype() == "json" || kind.suffix().is_some_and(|suffix| suffix == "json"))
    {
        return wrong("The body must be JSON, with the header Content-Type: application/json.".to_owned());
    }
    let codings = request.headers().get_all(CONTENT_ENCODING).map(|coding| String::from_utf8_lossy(coding.as_bytes()));
    match codings.into_iter().find(|coding| !coding.eq_ignore_ascii_case("identity")) {
        Some(coding) => {
            wrong(format!("Content-Encoding: {} is not supported. Send the body uncompressed.", printable(&coding)))
        }
        None => Ok(()),
    }
}

/// Returns the problem with a body that could not be read.
fn read_problem(error: &actix_web::Error) -> Problem {
    match error.as_error() {
        Some(PayloadError::Overflow) => {
            let message = format!("The body has more than {BODY_BYTES_MAX} bytes. Split it into several requests.");
            Problem::new(StatusCode::PAYLOAD_TOO_LARGE, Code::USAGE, message)
        }
        _ => Problem::usage(format!("the body is incomplete: {error}")),
    }
}

/// A value that is written as an object. serde would also accept a list of as many values, so a mistake could become a
/// payment.
#[derive(Clone, Debug)]
pub(in crate::http) struct Object<T>(pub(in crate::http) T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Fields<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for Fields<T> {
            type Value = T;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<T, A::Error> {
                T::deserialize(MapAccessDeserializer::new(fields))
            }
        }

        deserializer.deserialize_map(Fields(PhantomData)).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use actix_web::http::header::{ContentType, HOST};
    use actix_web::middleware::from_fn;
    use actix_web::test::{TestRequest, init_service, try_call_service};
    use actix_web::{App, HttpResponse, web};
    use futures_util::stream::once;
    use tokio::time::sleep;

    use super::super::guard::{self, Guard};
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// Returns the status of a request whose body takes that long to arrive, and then that long to be answered.
    async fn status_for(body: &[u8], coding: Option<&str>, [arrival, work]: [Duration; 2]) -> u16 {
        let pay = move |Body(_): Body<serde_json::Value>| async move {
            sleep(work).await;
            HttpResponse::Ok().finish()
        };
        let app = App::new().app_data(web::Data::new(Guard::new(None))).app_data(config());
        let app = init_service(app.route("/", web::post().to(pay)).wrap(from_fn(guard::check))).await;
        let request = TestRequest::post().insert_header((HOST, "localhost")).insert_header(ContentType::json());
        let request =
            coding.into_iter().fold(request, |request, coding| request.insert_header((CONTENT_ENCODING, coding)));
        let (mut request, body) = (request.to_request(), Bytes::copy_from_slice(body));
        let payload = once(async move {
            sleep(arrival).await;
            Ok(body)
        });
        *request.payload() = Payload::Stream { payload: Box::pin(payload) };
        match try_call_service(&app, request).await {
            Ok(response) => response.status().as_u16(),
            Err(error) => error.as_response_error().status_code().as_u16(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_timeout_applies_only_to_the_arrival_of_the_body() {
        for (minutes, status) in [([1, 2], 200), ([0, 3], 200), ([3, 0], 408)] {
            assert_eq!(
                status_for(b"{}", None, minutes.map(|count| count * MINUTE)).await,
                status,
                "{minutes:?} minutes"
            );
        }
    }

    #[tokio::test]
    async fn a_body_with_a_byte_order_mark_and_invalid_text_is_rejected() {
        let half_a_pair = b"\xff\xfe{\0\"\0\x00\xd8\"\0:\x001\0}\0";
        for body in [&half_a_pair[..], b"\xff\xfe{\0}\0 ", b"\xef\xbb\xbf{\"\xfc\":1}"] {
            assert_eq!(status_for(body, None, [Duration::ZERO; 2]).await, 400, "{body:?}");
        }
    }

    #[tokio::test]
    async fn utf_16_bodies_are_accepted_and_compressed_ones_are_rejected() {
        let text = r#"{"note": "Grüße"}"#;
        let words =
            |unit: fn(u16) -> [u8; 2]| "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(unit).collect();
        let with_mark = format!("\u{feff}{text}").into_bytes();
        for body in [text.into(), with_mark, words(u16::to_le_bytes), words(u16::to_be_bytes)] {
            assert_eq!(status_for(&body, Some("identity"), [Duration::ZERO; 2]).await, 200, "{body:?}");
        }
        for (body, coding, status) in
            [(text, Some("gzip"), 415), (text, Some("br"), 415), ("[1]", None, 400), ("", None, 400)]
        {
            assert_eq!(status_for(body.as_bytes(), coding, [Duration::ZERO; 2]).await, status, "{coding:?} {body}");
        }
    }
}
