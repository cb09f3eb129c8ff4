//! The state that the console's counter and Today poll all day. Only the server's own node is asked, so that an open
//! console causes no traffic between the sites.

use std::collections::BTreeMap;

use actix_web::web;
use serde::Serialize;

use crate::client::{Concern, StatusReport};
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::Problem;
use crate::ledger::SiteAllowance;
use crate::output::json::{OverdueJson, SiteOffJson, StatusJson};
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
    /// The shops that have reported to this node. Only a voter has any.
    shops: BTreeMap<String, ShopSummary>,
    /// The warnings about shops, as in `GET /v1/status`. Only a voter has any.
    concerns: Vec<Concern>,
}

/// The facts about a shop that can need attention without being a [`Concern`].
#[derive(Serialize)]
struct ShopSummary {
    /// The state in the shop's last report.
    state: &'static str,
    /// The use of the daily limit that is closest to being reached, or 0 without limits.
    used_percent: u8,
    /// The refills and sweeps that the shop cannot make, by its last report.
    overdue: Vec<OverdueJson>,
}

impl ShopSummary {
    fn new(report: &StatusReport, site: NodeId) -> Option<Self> {
        let state = report.report_of(site)?.state.name();
        let used_percent = report.allowance_of(site).map_or(0, SiteAllowance::percent);
        Some(Self { state, used_percent, overdue: OverdueJson::of_site(report, site) })
    }
}

/// Reads the status with the caller's token. Callers share nothing, because the node filters it by their permissions.
pub(in crate::http) async fn get(caller: HttpCaller) -> Result<web::Json<OwnSite>, Problem> {
    let client = caller.client().await?;
    let status = client.own_status().await?;
    let node = status.node;
    let sites_off = status.unlinked_sites().into_iter().map(|site| (site, status.last_heard(site))).collect();

    // No other site is asked, so the last report of each shop stands in for its status.
    let mut report = StatusReport::default();
    report.nodes.extend(status.unlinked_sites().iter().chain(&status.peers_up).map(|site| (*site, None)));
    report.nodes.insert(node, Some(status));
    let shops = report.nodes.keys().filter_map(|site| Some((site.to_string(), ShopSummary::new(&report, *site)?)));

    Ok(web::Json(OwnSite {
        node,
        ledger: client.cluster(),
        status: StatusJson::new(&report, node),
        sites_off: SiteOffJson::of_sites(&sites_off),
        shops: shops.collect(),
        concerns: report.concerns(),
    }))
}
