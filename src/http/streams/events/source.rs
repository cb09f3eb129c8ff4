//! Reads the events of one open stream, and sends them at the pace of its client.

use std::collections::VecDeque;
use std::time::Duration;

use actix_web::http::header::CACHE_CONTROL;
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse, web};
use futures_util::stream::{Stream, StreamExt as _, unfold};
use serde_json::json;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep};

use super::{PROPAGATION_TIMEOUT, STREAMS_MAX, event, of_another_bank};
use crate::http::ServerState;
use crate::http::callers::clients::{HttpCaller, wait_for_slot};
use crate::http::requests::answer::Problem;
use crate::http::requests::half_closed::SocketWatch;
use crate::http::requests::large;
use crate::http::streams::feed::{Numbered, POLL_INTERVAL, READ_TIMEOUT};
use crate::output::json::{GapsJson, StatementEntryJson};
use crate::types::{AccountId, Height};
use crate::wire::client::{CallBody, StatementQuery};

/// Time after which a stream without events repeats its position, so that no proxy closes the connection.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);

/// The subject of a stream.
#[derive(Clone, Copy)]
pub(super) enum StreamSubject {
    Blocks,
    Account(AccountId),
}

impl StreamSubject {
    /// Returns a question that the reader of the stream must be allowed to ask.
    pub(super) fn ask(self) -> CallBody {
        match self {
            Self::Blocks => CallBody::Chain { from: Height(1), to: Height(1) },
            Self::Account(account) => CallBody::Statement(StatementQuery::new(account)),
        }
    }
}

/// Reads the events of one stream. Between two reads it has no client, because other requests may need it.
pub(super) struct EventSource {
    pub(super) server_state: web::Data<ServerState>,
    pub(super) caller: HttpCaller,
    _place: OwnedSemaphorePermit,
}

/// An open stream.
struct OpenStream {
    source: EventSource,
    of: StreamSubject,
    /// Number of the last event that the client has, or that waits in `ready`.
    last: u64,
    /// True if this bank has the event `last`. False if that is not known yet.
    is_known: bool,
    /// Height up to which all entries of the account were read.
    scanned_height: u64,
    /// Events that were read, and are not sent yet.
    ready: VecDeque<Bytes>,
    last_sent: Instant,
    /// Set while the node is cut off, so that a lack of events means nothing.
    incomplete: Option<GapsJson>,
}

/// The entries of an account that follow the last event of a stream.
enum NewEntries {
    Page(Vec<Numbered>),
    /// The chain has none up to this height, so the stream need not ask again before the next block.
    NoneUpTo {
        height: u64,
    },
}

impl EventSource {
    pub(super) async fn new(server_state: web::Data<ServerState>, caller: HttpCaller) -> Result<Self, Problem> {
        let place = wait_for_slot(|| server_state.streams.slots.clone().try_acquire_owned().ok()).await;
        let place =
            place.ok_or_else(|| Problem::busy(format!("the limit of {STREAMS_MAX} open streams is reached")))?;
        Ok(Self { server_state, caller, _place: place })
    }

    /// Returns the number of an account's newest entry, and the height up to which the chain was searched.
    pub(super) async fn newest_entry(&self, account: AccountId) -> Result<(u64, u64), Problem> {
        let client = self.caller.client().await?;
        let query = StatementQuery { count: 1, ..StatementQuery::new(account) };
        let page = client.statement_page(&query, READ_TIMEOUT).await?.told;
        Ok((page.entries.first().map_or(0, |entry| entry.number), page.height.0))
    }

    /// Returns the next page of entries after `last` as events.
    async fn entries(&self, account: AccountId, last: u64) -> Result<NewEntries, Problem> {
        let (newest, height) = self.newest_entry(account).await?;
        let mut query = StatementQuery::new(account);
        // Statements list the newest entry first. This page has the entries that directly follow the last event.
        let end = newest.min(last.saturating_add(query.count));
        if end <= last {
            return Ok(NewEntries::NoneUpTo { height });
        }
        query.before = Some(end + 1);
        query.count = end - last;
        let client = self.caller.client().await?;
        let page = client.statement_page(&query, READ_TIMEOUT).await?.told;
        let units = client.known_units();
        let form = |entry: &crate::client::StatementEntry| {
            (entry.number, event("entry", entry.number, &StatementEntryJson::new(account, entry, &units)))
        };
        // A node that is behind, or that limits its work for one page, returns other entries than these.
        let is_whole = page.entries.iter().rev().map(|entry| entry.number).eq(last + 1..=end);
        match is_whole {
            true => Ok(NewEntries::Page(page.entries.iter().rev().map(form).collect())),
            false => Err(Problem::busy("the node returned an incomplete page")),
        }
    }

    /// Returns true if the bank has an event with this number, false if that cannot be known now, and an error if it
    /// has none.
    ///
    /// A node that was cut off may learn of an event later than the client that names it.
    pub(super) async fn has_event(&self, last: u64, of: StreamSubject) -> Result<bool, Problem> {
        let streams = &self.server_state.streams;
        let began = Instant::now();
        loop {
            let newest = match of {
                StreamSubject::Blocks => streams.feed.height().await?,
                StreamSubject::Account(account) => self.newest_entry(account).await?.0,
            };
            match last <= newest {
                true => return Ok(true),
                false if !streams.is_up_to_date().await => return Ok(false),
                false if began.elapsed() >= PROPAGATION_TIMEOUT => return Err(of_another_bank(last)),
                false => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Returns the gaps of the node if it is cut off. A node that is only behind sends the missing events soon.
    async fn incomplete(&self) -> Option<GapsJson> {
        let gaps = self.server_state.streams.feed.gaps().await.filter(|gaps| gaps.is_cut_off)?;
        GapsJson::of(gaps.node, Some(&gaps.told))
    }

    pub(super) async fn stream(
        self,
        request: &HttpRequest,
        last: u64,
        of: StreamSubject,
    ) -> Result<HttpResponse, Problem> {
        let is_known = self.has_event(last, of).await?;
        let incomplete = self.incomplete().await;
        let mut open = OpenStream {
            source: self,
            of,
            last,
            is_known,
            scanned_height: 0,
            ready: VecDeque::new(),
            last_sent: Instant::now(),
            incomplete,
        };
        // With its position, a client that disconnects before the first block or entry misses none.
        open.ready.push_back(open.position());
        let mut response = HttpResponse::Ok();
        response.content_type("text/event-stream").insert_header((CACHE_CONTROL, "no-store"));
        // Otherwise nginx holds events back until its buffer is full.
        response.insert_header(("x-accel-buffering", "no"));
        // The next events are read only after the client has received the previous ones.
        Ok(response.streaming(large::in_pieces(open.events().take_until(SocketWatch::of(request).closed()))))
    }
}

impl OpenStream {
    /// Returns the event with the position of the stream. Its id has the mark of this bank only if the bank is known
    /// to have the last event.
    ///
    /// It has data, because common clients mishandle events without: some forget the id, others deliver an empty
    /// message.
    fn position(&self) -> Bytes {
        let id = if self.is_known { self.source.server_state.streams.mark.position(self.last) } else { self.last };
        let field = match self.of {
            StreamSubject::Blocks => "height",
            StreamSubject::Account(_) => "number",
        };
        let mut data = json!({ field: self.last });
        if let Some(incomplete) = &self.incomplete {
            data["incomplete"] = json!(incomplete);
        }
        event("position", id, &data)
    }

    fn events(self) -> impl Stream<Item = Result<Bytes, Problem>> {
        unfold(Some(self), |open| async move {
            let mut open = open?;
            match open.next().await {
                Ok(bytes) => Some((Ok(bytes), Some(open))),
                // The client connects again, and gets the error as its response then.
                Err(_) => None,
            }
        })
    }

    /// Waits for the next event to send: a block or an entry, or the position, which also serves as heartbeat.
    async fn next(&mut self) -> Result<Bytes, Problem> {
        loop {
            // The stream ends when the caller loses its permission, even if there are no events.
            self.source.caller.check(&self.of.ask())?;
            if let Some(event) = self.ready.pop_front() {
                self.last_sent = Instant::now();
                return Ok(event);
            }

            let feed = &self.source.server_state.streams.feed;
            let found = match self.of {
                StreamSubject::Blocks => feed.blocks(&self.source.caller, self.last).await,
                StreamSubject::Account(account) => match feed.height().await {
                    Ok(height) if height <= self.scanned_height => Ok(Vec::new()),
                    Ok(_) => self.source.entries(account, self.last).await.map(|found| match found {
                        NewEntries::Page(events) => events,
                        NewEntries::NoneUpTo { height } => {
                            self.scanned_height = height;
                            Vec::new()
                        }
                    }),
                    Err(problem) => Err(problem),
                },
            };

            match found {
                Ok(found) => {
                    if let Some((last, _)) = found.last() {
                        self.last = *last;
                        self.is_known = true;
                        let position = self.position();
                        self.ready.extend(found.into_iter().map(|(_, event)| event).chain([position]));
                    }
                }
                // The node may be busy or restarting.
                Err(problem) if problem.is_temporary() => {}
                Err(problem) => return Err(problem),
            }

            if self.ready.is_empty() {
                if !self.is_known {
                    match self.source.has_event(self.last, self.of).await {
                        Ok(is_known) => self.is_known = is_known,
                        Err(problem) if problem.is_temporary() => {}
                        Err(problem) => return Err(problem),
                    }
                }

                // The position is also sent as soon as the node goes offline or reconnects.
                let was_incomplete = self.incomplete.is_some();
                self.incomplete = self.source.incomplete().await;
                if was_incomplete != self.incomplete.is_some() || self.last_sent.elapsed() >= HEARTBEAT_INTERVAL {
                    self.last_sent = Instant::now();
                    return Ok(self.position());
                }
                sleep(POLL_INTERVAL).await;
            }
        }
    }
}
