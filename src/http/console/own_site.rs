//! The state that the console's counter and Today poll all day. Only the server's own node is asked, so that an open
//! console causes no traffic between the sites.

use std::collections::BTreeMap;

use actix_web::web;
use serde::Serialize;

use crate::client::StatusReport;
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::Problem;
use crate::output::json::{SiteOffJson, StatusJson};
use crate::types::{Hash, NodeId};

/// A node's status. Every other site is either in its `peers_up`, which includes the shops that it reaches through a
/// voter, or in `sites_off`.
#[derive(Serialize)]
pub(in crate::http) struct OwnSite {
    node: NodeId,
    /// The id of the ledger. The console resends a stored order only to the ledger that it was made for.
    ledger: Option<Hash>,
    status: StatusJson,
    sites_off: BTreeMap<String, SiteOffJson>,
}

/// Reads the status with the caller's token. Callers share nothing, because the node filters it by their permissions.
pub(in crate::http) async fn get(caller: HttpCaller) -> Result<web::Json<OwnSite>, Problem> {
    let client = caller.client().await?;
    let status = client.own_status().await?;
    let node = status.node;
    let sites_off = status.unlinked_sites().into_iter().map(|site| (site, status.last_heard(site))).collect();

    let report = StatusReport { nodes: [(node, Some(status))].into(), ..StatusReport::default() };
    Ok(web::Json(OwnSite {
        node,
        ledger: client.cluster(),
        status: StatusJson::new(&report, node),
        sites_off: SiteOffJson::of_sites(&sites_off),
    }))
}
