//! Remembers the sites that have stopped responding, so that later requests do not wait for their optional answers.
//!
//! Only the first request waits in vain. From then on, a background task probes the site, and the site counts as
//! *stalled* for as long as that task runs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::time::Instant;

use super::connection::locked;
use crate::client::Client;
use crate::client::reading::asking::{REMAINING_NODES_WITHIN, is_unreachable};
use crate::types::NodeId;
use crate::wire::client::CallBody;

/// Time limit for one probe. A site behind a network that drops packets is only found again by a new connection.
const PROBE_WITHIN: Duration = Duration::from_secs(2);

/// Time after the last request that asked about a site at which its probes end.
const IDLE_MAX: Duration = Duration::from_secs(300);

/// The time at which a request last asked about a stalled site. The probing task owns it.
type LastUse = Mutex<Instant>;

/// The stalled sites. Clones share their knowledge.
#[derive(Clone, Default)]
pub(crate) struct StalledSites(Arc<Mutex<BTreeMap<NodeId, Weak<LastUse>>>>);

impl StalledSites {
    pub(in crate::client) fn contains(&self, site: NodeId) -> bool {
        let last_use = locked(&self.0).get(&site).and_then(Weak::upgrade);
        last_use.map(|last_use| *locked(&last_use) = Instant::now()).is_some()
    }

    pub(in crate::client) fn remove(&self, site: NodeId) {
        locked(&self.0).remove(&site);
    }

    /// Adds a site for as long as the result lives. Returns `None` if the site is stalled already.
    fn insert(&self, site: NodeId) -> Option<Arc<LastUse>> {
        let mut sites = locked(&self.0);
        if sites.get(&site).is_some_and(|last_use| last_use.strong_count() > 0) {
            return None;
        }

        let last_use = Arc::new(Mutex::new(Instant::now()));
        sites.insert(site, Arc::downgrade(&last_use));
        Some(last_use)
    }
}

impl Client {
    /// Records that a request has waited for a site in vain, and probes the site until it responds.
    pub(in crate::client) fn record_stall(&self, site: NodeId) {
        let Some(last_use) = self.stalled.insert(site) else { return };
        let client = self.detached();

        drop(tokio::spawn(async move {
            // The second condition is false if the program has dropped all its clients.
            let is_wanted = || locked(&last_use).elapsed() < IDLE_MAX && Arc::strong_count(&client.stalled.0) > 1;
            while is_wanted() && client.is_still_stalled(site).await {}
        }));
    }

    /// Returns false if a site responds, or if its connection fails so fast that no request would wait for it.
    async fn is_still_stalled(&self, site: NodeId) -> bool {
        let began = Instant::now();
        let until = began + PROBE_WITHIN;
        let reply = self.try_for(site, until, until, CallBody::Recall { ids: Vec::new() }).await;
        reply.is_err_and(|(error, _)| is_unreachable(&error)) && began.elapsed() >= REMAINING_NODES_WITHIN
    }
}
