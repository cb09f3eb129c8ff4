//! Error responses. A handler returns a [`Problem`], which becomes a status and a JSON body with a code, a message
//! and the next step.

use std::fmt;

use actix_web::error::{PathError, QueryPayloadError};
use actix_web::http::StatusCode;
use actix_web::http::header::{ALLOW, RETRY_AFTER, WWW_AUTHENTICATE};
use actix_web::{HttpRequest, HttpResponse, ResponseError};
use serde::{Deserialize, Serialize};
use utoipa::{IntoResponses, ToSchema};

use crate::client::{ClientError, NodeError, OrderError};
use crate::output::json::{Code, NextStep, Vantage};
use crate::types::AccountId;
use crate::types::text::followed_by;
use crate::wire::client::FailureCode;

/// A failed request: its HTTP status, a code, and a message.
#[derive(Clone, Debug)]
pub(in crate::http) struct Problem {
    status: StatusCode,
    code: &'static str,
    next_step: NextStep,
    message: String,
    allow: Option<String>,
    is_id_ahead: bool,
    may_be_new: bool,
    needs_key_check: bool,
}

/// An error response, in the format of `paxbank --output json`.
#[derive(Serialize, ToSchema)]
pub(in crate::http) struct Failed {
    error: FailureBody,
    /// `unknown` with the status 504, which means that the order may have been paid.
    #[serde(skip_serializing_if = "Option::is_none")]
    outcome: Option<&'static str>,
    /// The action that this error requires of the caller.
    next_step: NextStep,
}

/// The reason of a failure.
#[derive(Serialize, ToSchema)]
#[schema(as = Failure)]
pub(in crate::http) struct FailureBody {
    /// Code of the failure, for programs.
    code: &'static str,
    /// Description and advice, for people.
    message: String,
    /// A copy of the step beside `error`, for callers that keep only this object.
    next_step: NextStep,
    /// Present if the site has not accepted the request's id, because the time in it is too far ahead of the site's clock.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    id_ahead: bool,
    /// With `unknown_account`: `may_be_new` if the account's home site is unreachable, and may have opened it.
    #[serde(skip_serializing_if = "Option::is_none")]
    obstacle: Option<&'static str>,
}

impl Problem {
    pub(in crate::http) fn has_code(&self, code: &str) -> bool {
        self.code == code
    }

    pub(in crate::http) fn new(status: StatusCode, code: impl Into<Code<'static>>, message: impl Into<String>) -> Self {
        let code = code.into();
        Self {
            status,
            code: code.name(),
            next_step: code.step(),
            message: message.into(),
            allow: None,
            is_id_ahead: false,
            may_be_new: false,
            needs_key_check: false,
        }
    }

    /// Returns this problem for something that was not found, and that a node with more blocks may have.
    pub(in crate::http) fn seen_from(self, vantage: Vantage) -> Self {
        Self { next_step: self.next_step.seen_from(vantage), ..self }
    }

    /// Returns this problem as the answer to a read, which another node can improve if the account may be new.
    pub(in crate::http) fn of_read(self) -> Self {
        if self.may_be_new { Self { next_step: NextStep::OtherNode, ..self } } else { self }
    }

    /// Returns the problem with an invalid request.
    pub(in crate::http) fn usage(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, Code::USAGE, message)
    }

    /// Returns the problem with a request for something that does not exist.
    pub(in crate::http) fn not_found(code: impl Into<Code<'static>>, message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, code, message)
    }

    /// Returns the problem with a missing, unknown or withdrawn token.
    pub(in crate::http) fn unauthorized(message: impl Into<String>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, Code::UNAUTHORIZED, message)
    }

    /// Returns the problem with a change that the present state of the bank does not allow.
    pub(in crate::http) fn conflict(error: &ClientError) -> Self {
        Self::new(StatusCode::CONFLICT, Code::NOT_POSSIBLE, error.to_string())
    }

    /// Returns the problem with a request that is not permitted.
    pub(in crate::http) fn forbidden(code: impl Into<Code<'static>>, message: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, code, message)
    }

    /// Returns the problem with a payment out of an account whose home cannot be reached.
    pub(in crate::http) fn no_home(account: AccountId, error: &ClientError) -> Self {
        let message = format!(
            "Node {}, the home site of {account}, is unreachable, so nothing was sent: {error}",
            account.home()
        );
        Self::new(StatusCode::SERVICE_UNAVAILABLE, error, message)
    }

    /// Returns a temporary problem. The same request may succeed later.
    pub(in crate::http) fn busy(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, FailureCode::Busy, message)
    }

    /// Returns true if nothing was decided, and the server must ask about the key before it sends the payment (K6).
    pub(in crate::http) fn needs_key_check(&self) -> bool {
        self.needs_key_check
    }

    /// Returns true if the same request may succeed later.
    pub(in crate::http) fn is_temporary(&self) -> bool {
        self.status == StatusCode::SERVICE_UNAVAILABLE
    }

    /// Returns the problem with a method that the path does not support. `allowed` lists the supported ones.
    pub(in crate::http) fn method(allowed: String) -> Self {
        let message = format!("Method not allowed. This path supports {allowed}.");
        Self { allow: Some(allowed), ..Self::new(StatusCode::METHOD_NOT_ALLOWED, Code::METHOD, message) }
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Self {
        let failure = match error.node_error().as_deref() {
            Some(NodeError::Failed { failure, .. }) => Some(failure.code),
            _ => None,
        };
        let status = match (&error, failure) {
            (ClientError::UnknownNode(_), _) => {
                let message = followed_by(&error, "An account is written NAME@SITE.");
                return Self::not_found(&error, message);
            }
            (ClientError::Failed(_), Some(FailureCode::UnknownAccount)) => StatusCode::NOT_FOUND,
            (ClientError::Failed(_) | ClientError::Conflict(_), _) => StatusCode::FORBIDDEN,
            // A retry cannot help, whether a node or the format level is too old.
            _ if error.has_code(FailureCode::Version) => StatusCode::FORBIDDEN,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        let problem = Self::new(status, &error, error.to_string());
        Self {
            is_id_ahead: error.is_id_ahead(),
            may_be_new: error.may_be_new(),
            needs_key_check: error.needs_key_check(),
            ..problem
        }
    }
}

impl From<OrderError> for Problem {
    fn from(error: OrderError) -> Self {
        match error {
            OrderError::Client(error) => error.into(),
            OrderError::NotAllHeard(_) => Self::new(StatusCode::SERVICE_UNAVAILABLE, &error, error.to_string()),
            error => Self::usage(error.to_string()),
        }
    }
}

/// Returns the error for a path with an invalid parameter.
pub(in crate::http) fn wrong_path(error: PathError, _: &HttpRequest) -> actix_web::Error {
    match error {
        PathError::Deserialize(error) => Problem::usage(error.to_string()).into(),
        error => Problem::usage(error.to_string()).into(),
    }
}

/// Returns the error for an invalid query string.
pub(in crate::http) fn wrong_query(error: QueryPayloadError, _: &HttpRequest) -> actix_web::Error {
    query_problem(error).into()
}

pub(super) fn query_problem(error: QueryPayloadError) -> Problem {
    match error {
        QueryPayloadError::Deserialize(error) => {
            let advice = "numbers must be whole, and amounts in the minor unit, such as cents";
            let what = error.to_string().replace("invalid digit found in string", advice);
            Problem::usage(format!("invalid query string: {what}"))
        }
        error => Problem::usage(error.to_string()),
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Problem {}

impl ResponseError for Problem {
    fn status_code(&self) -> StatusCode {
        self.status
    }

    fn error_response(&self) -> HttpResponse {
        let mut response = HttpResponse::build(self.status);
        match self.status {
            StatusCode::UNAUTHORIZED => _ = response.insert_header((WWW_AUTHENTICATE, "Bearer")),
            StatusCode::SERVICE_UNAVAILABLE => _ = response.insert_header((RETRY_AFTER, "1")),
            _ => {}
        }
        if let Some(allow) = &self.allow {
            response.insert_header((ALLOW, allow.as_str()));
        }

        let outcome = (self.status == StatusCode::GATEWAY_TIMEOUT).then_some("unknown");
        let Self { code, next_step, is_id_ahead: id_ahead, .. } = *self;
        let obstacle = self.may_be_new.then_some("may_be_new");
        let error = FailureBody { code, message: self.message.clone(), next_step, id_ahead, obstacle };
        response.json(Failed { error, outcome, next_step })
    }
}

/// A number in a path or a query. Its maximum is that of `i64`, because generated clients use signed integers.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(try_from = "u64")]
pub(in crate::http) struct NumberParam(pub(in crate::http) u64);

impl TryFrom<u64> for NumberParam {
    type Error = String;

    fn try_from(number: u64) -> Result<Self, String> {
        match i64::try_from(number) {
            Ok(_) => Ok(Self(number)),
            Err(_) => Err(format!("a number is at most {}", i64::MAX)),
        }
    }
}

/// Error responses that any request can get.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "for the OpenAPI document")]
pub(in crate::http) enum Problems {
    /// The request is invalid.
    #[response(status = 400)]
    Wrong(Failed),
    /// The token is missing, or this bank does not know it.
    #[response(status = 401)]
    Unknown(Failed),
    /// The token does not permit the request, or the bank allows it to nobody.
    #[response(status = 403)]
    Forbidden(Failed),
    /// The account, node, block or payment does not exist.
    #[response(status = 404)]
    NotFound(Failed),
    /// The body did not arrive in time.
    #[response(status = 408)]
    Slow(Failed),
    /// The body is too long.
    #[response(status = 413)]
    TooLong(Failed),
    /// The body is not JSON, or it is compressed.
    #[response(status = 415)]
    NotJson(Failed),
    /// No node could answer in time. Retry the same request.
    #[response(status = 503)]
    Later(Failed),
}
