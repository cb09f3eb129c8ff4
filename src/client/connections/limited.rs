//! A limited site may be in the hands of a thief. So a client believes it only about its own accounts, unless it was
//! given its address (T4).

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, timeout_at};

use crate::client::Client;
use crate::types::{Height, NodeId};
use crate::wire::client::{CallBody, ReplyBody};

/// The time in which a voter has to confirm a height, and the pause between two questions.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(1);
const CONFIRM_INTERVAL: Duration = Duration::from_millis(5);

/// Removes from the reply of a limited site what it says about the payments of other sites.
pub(super) fn about_itself(site: NodeId, mut reply: ReplyBody) -> ReplyBody {
    match &mut reply {
        ReplyBody::Status(status) => {
            let access = status.access.get_or_insert_default();
            status.node = site;
            access.limited = true;
            access.allowances.clear();
            access.site_news.clear();
            access.waiting.retain(|waiting| *waiting == site);
        }
        ReplyBody::Traces { traces, .. } => traces.retain(|found| found.from.home() == site),
        ReplyBody::ReferredPage { entries, next } => {
            entries.retain(|entry| entry.from.home() == site);
            next.take_if(|cursor| cursor.node() != Some(site));
        }
        _ => {}
    }
    reply
}

impl Client {
    /// Records a height that a node has reported. A false one would make all other nodes seem behind for ever.
    pub(in crate::client) fn record_height_of(&self, node: NodeId, height: Height) {
        // The heights of other sites are not returned to a till, whose reads would otherwise wait for those blocks.
        let is_returned = self.attempt.own_site().is_none_or(|site| site == node);
        let may_be_new = height > self.seen() || self.attempt.seen_by_till.is_some();
        if is_returned && may_be_new && self.directory.believes(node) {
            self.record_height(height);
        }
    }

    /// Records the height of a settled approval once a voter has it, so that later reads show the payment.
    pub(in crate::client) fn confirm_height(&self, height: Height) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let until = Instant::now() + CONFIRMED_WITHIN;
            let wait_for = |voter| async move {
                while let Ok(ReplyBody::Status(status)) = self.try_once(voter, until, CallBody::Status).await {
                    self.record_height_of(voter, status.height);
                    if self.seen() >= height {
                        break;
                    }
                    sleep(CONFIRM_INTERVAL).await;
                }
            };
            let mut voters: FuturesUnordered<_> = self.directory.voters().into_iter().map(wait_for).collect();
            while self.seen() < height && matches!(timeout_at(until, voters.next()).await, Ok(Some(()))) {}
        })
    }
}
