//! Streams of blocks and of entries, as server-sent events.
//!
//! Each event has a number. After a break, the client names the last event that it received, and the stream continues
//! after that. If this bank never had such an event, the client gets an error.
//!
//! The id of a `position` event also contains a *mark* of the bank, so that a restored bank, whose events have new
//! numbers, recognises a position of the old one.

mod forks;
mod source;

use std::sync::Arc;
use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::http::header::HeaderName;
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse, get, web};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use utoipa::IntoParams;

use super::feed::BlockFeed;
use super::place::BankMark;
use crate::http::ServerState;
use crate::http::Watched;
use crate::http::callers::clients::HttpCaller;
use crate::http::callers::till::PathAccount;
use crate::http::requests::answer::{Failed, NumberParam, Problem, Problems};
use crate::output::json::Code;
use crate::types::AccountId;
use crate::wire::client::State;
use source::{EventSource, StreamSubject};

/// Maximum number of open streams.
pub(crate) const STREAMS_MAX: usize = 64;

/// Time within which connected nodes learn of each block that one of them has reported.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(3);

/// The limit for open streams, and the data that they share.
pub(in crate::http) struct Streams {
    slots: Arc<Semaphore>,
    pub(in crate::http) feed: BlockFeed,
    mark: BankMark,
    monitor: Watched,
}

impl Streams {
    pub(in crate::http) fn new(monitor: Watched) -> Self {
        let mark = BankMark::of(monitor().cluster());
        Self { slots: Arc::new(Semaphore::new(STREAMS_MAX)), feed: BlockFeed::new(monitor.clone()), mark, monitor }
    }

    /// Returns true if this node has all blocks that any node has reported, as far as it can know.
    async fn is_up_to_date(&self) -> bool {
        let Ok(status) = (self.monitor)().status().await else { return false };
        let connected = status.peers_up.iter().chain([&status.node]);
        status.state == State::Ready && status.behind == 0 && status.are_a_majority(connected)
    }
}

/// Parameters of a stream.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct StreamQuery {
    /// The last event that the client knows; 0 for all events [default: only new events].
    #[param(value_type = u64, required = false)]
    after: Option<NumberParam>,
}

/// An event of a stream.
#[derive(utoipa::ToSchema)]
#[expect(dead_code, reason = "for the OpenAPI document: `event` writes it")]
struct Event {
    /// Number of the event.
    id: String,
    /// Kind of the event: `block`, `entry` or `position`.
    event: String,
    /// A `Block`, a `StatementEntry`, or the `height` or `number` of the last one, as JSON on one line. A position has
    /// `incomplete` while the node is offline, and is sent whenever that changes.
    data: String,
}

/// The header in which a browser names the last event that it received. The header takes precedence over the query,
/// which a browser repeats unchanged.
const LAST: HeaderName = HeaderName::from_static("last-event-id");

/// The header `Last-Event-ID` in the OpenAPI document.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "[`last_event`] reads it")]
struct LastEvent {
    /// The last event that the client received before a break.
    #[param(rename = "Last-Event-ID", value_type = u64, required = false)]
    last: Option<u64>,
}

/// Returns the position after which the stream begins, or `None` if the client names none.
fn last_event(request: &HttpRequest, after: &StreamQuery) -> Result<Option<u64>, Problem> {
    Ok(match request.headers().get(&LAST) {
        None => after.after.map(|after| after.0),
        Some(last) => {
            let number = last.to_str().ok().and_then(|text| text.parse().ok());
            let number = number.filter(|number| i64::try_from(*number).is_ok());
            Some(number.ok_or_else(|| Problem::usage("Last-Event-ID must be the number of an event"))?)
        }
    })
}

fn of_another_bank(last: u64) -> Problem {
    let message = format!(
        "this bank has no event {last}. If it was restored without --continue, its events have new numbers: use ?after=0 to get all of them"
    );
    Problem::new(StatusCode::GONE, Code::OTHER_BANK, message)
}

/// Streams blocks as they are settled.
///
/// The id of each event is the height of its block. After a break, send the last id in the header `Last-Event-ID`: the
/// stream continues after that event, without gaps or duplicates.
///
/// Read this stream over plain HTTP, because a generated client waits for the end of the response, which never comes.
#[utoipa::path(
    tag = "chain",
    params(StreamQuery, LastEvent),
    responses(
        (status = 200, description = "Events named `block` and `position`.", body = Event, content_type = "text/event-stream"),
        (status = 410, description = "This bank has no such event: it was restored.", body = Failed),
        Problems,
    )
)]
#[get("/events")]
pub(in crate::http) async fn follow_blocks(
    caller: HttpCaller,
    server_state: web::Data<ServerState>,
    request: HttpRequest,
    after: web::Query<StreamQuery>,
) -> Result<HttpResponse, Problem> {
    let source = EventSource::new(server_state, caller).await?;
    let last = match last_event(&request, &after)? {
        Some(position) => source.number_at(position, StreamSubject::Blocks).await?,
        None => source.server_state.streams.feed.height().await?,
    };
    // A caller without the right to read the chain gets an error instead of a stream.
    source.caller.check(&StreamSubject::Blocks.ask())?;
    source.stream(&request, last, StreamSubject::Blocks).await
}

/// Streams the entries of one account as they are settled.
///
/// The id of each event is the number of the entry on this account. After a break, send the last id in the header
/// `Last-Event-ID`: the stream continues after that event, without gaps or duplicates.
///
/// Read this stream over plain HTTP, because a generated client waits for the end of the response, which never comes.
#[utoipa::path(
    tag = "accounts",
    params(
        ("account" = AccountId, Path, description = "The account."),
        StreamQuery,
        LastEvent,
    ),
    responses(
        (status = 200, description = "Events named `entry` and `position`.", body = Event, content_type = "text/event-stream"),
        (status = 410, description = "This account has no such event: the bank was restored.", body = Failed),
        Problems,
    )
)]
#[get("/accounts/{account}/events")]
pub(in crate::http) async fn follow_account(
    caller: HttpCaller,
    server_state: web::Data<ServerState>,
    request: HttpRequest,
    account: PathAccount,
    after: web::Query<StreamQuery>,
) -> Result<HttpResponse, Problem> {
    let source = EventSource::new(server_state, caller).await?;
    let (newest, _) = source.newest_entry(*account).await?;
    let last = match last_event(&request, &after)? {
        Some(position) => source.number_at(position, StreamSubject::Account(*account)).await?,
        None => newest,
    };
    source.stream(&request, last, StreamSubject::Account(*account)).await
}

/// Returns the text of an event. `data` is one line, because JSON escapes line feeds in its texts.
pub(in crate::http) fn event(name: &str, id: u64, data: &impl Serialize) -> Bytes {
    let data = serde_json::to_string(data).unwrap_or_default();
    Bytes::from(format!("id: {id}\nevent: {name}\ndata: {data}\n\n"))
}
