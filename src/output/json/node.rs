//! The state of nodes.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{FurtherUnitJson, UnitJson};
use crate::client::{LastHeard, MemberStatus, SiteReport, StatusReport};
use crate::ledger::Overdue;
use crate::types::{AccountId, Hash, Height, NodeId};
use crate::wire::client::AccessStatus;

/// The state of a node. All values about its chain and its log are durable there. A value is `null` if the node did not
/// report it.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Status))]
pub(crate) struct StatusJson {
    /// `baby` until every peer has confirmed its new store, `zombie` while it catches up, `ready`, `stopped`
    /// (permanently), or `unreachable`.
    state: &'static str,
    /// Height of its chain.
    #[cfg_attr(feature = "http", schema(required))]
    height: Option<Height>,
    /// Hash of its last block.
    #[cfg_attr(feature = "http", schema(required))]
    tip: Option<Hash>,
    /// Number of unsettled entries in its log.
    #[cfg_attr(feature = "http", schema(required))]
    log: Option<u64>,
    /// The highest ballot that the node has promised.
    #[cfg_attr(feature = "http", schema(required))]
    ballot: Option<String>,
    /// Peers with which the node is connected.
    #[cfg_attr(feature = "http", schema(required))]
    peers_up: Option<BTreeSet<NodeId>>,
    /// The voters, if they have been chosen. All other nodes may be offline for any length of time.
    #[serde(skip_serializing_if = "Option::is_none")]
    voters: Option<BTreeSet<NodeId>>,
    /// Location of its store.
    #[cfg_attr(feature = "http", schema(required))]
    store: Option<String>,
    /// Number of blocks that the node lacks.
    #[cfg_attr(feature = "http", schema(required))]
    behind: Option<u64>,
    /// Version of its program.
    #[cfg_attr(feature = "http", schema(required))]
    program: Option<String>,
    /// Time for new ids, in milliseconds since 1970.
    #[cfg_attr(feature = "http", schema(required))]
    clock_ms: Option<u64>,
    /// Number of writes to its store.
    #[cfg_attr(feature = "http", schema(required))]
    writes: Option<u64>,
    /// Format level of its chain.
    #[cfg_attr(feature = "http", schema(required))]
    level: Option<u8>,
    /// The bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
    /// The further units of the bank.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    further_units: Vec<FurtherUnitJson>,
    /// The accounts out of which the node advances money, as far as the caller may read them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    floats: Vec<NodeFloatJson>,
    /// The node's overdrafts, such as `card-*@*=10.00`, if the caller may read all accounts. For a shop that was not
    /// asked, they are from its last report.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    overdrafts: Vec<String>,
    /// The sites that delay this node's sweeps, because they may have renewed an expired card while they were offline.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    sweeps_wait_for: Vec<NodeId>,
    /// The refills and sweeps that the site cannot make. For a shop that was not asked, they are from its last report.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    overdue: Vec<OverdueJson>,
    /// The reason why the node cannot do everything that its state promises.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// Certificate, encryption and access file of the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(value_type = Option<Object>))]
    access: Option<AccessStatus>,
    /// The last contact of any other node with this one. Absent while one has a link to it, and if none remembers any.
    #[serde(skip_serializing_if = "Option::is_none")]
    off: Option<SiteOffJson>,
    /// The allowances of a limited site, as the voters count them.
    #[serde(skip_serializing_if = "Option::is_none")]
    allowance: Option<AllowanceJson>,
    /// The last report of a shop to the voters, also while the shop is off. It is the shop's own claim.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(value_type = Option<Object>))]
    report: Option<SiteReport>,
}

/// Accounts whose refill or sweep is blocked.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Overdue))]
pub(crate) struct OverdueJson {
    /// `refill` or `sweep`.
    work: &'static str,
    /// Number of accounts.
    count: u64,
    /// One of these accounts, if it is known and the caller may read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<AccountId>,
    /// The reason for that account, such as `source_empty`.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
}

impl OverdueJson {
    /// Returns the blocked work of a site, from its status, or else from its last report to the voters.
    pub(crate) fn of_site(report: &StatusReport, site: NodeId) -> Vec<Self> {
        let status = report.nodes.get(&site).and_then(Option::as_ref);
        let own =
            status.and_then(|status| status.levels.as_ref()).map(|levels| [levels.due.refills, levels.due.sweeps]);
        let reported = report.report_of(site).map(|report| [report.due.refills, report.due.sweeps]);
        let overdue = own.or(reported.map(|counts| counts.map(|count| Overdue { count, example: None })));

        let json = |(work, Overdue { count, example })| Self {
            work,
            count,
            account: example.map(|(account, _)| account),
            reason: example.map(|(_, reason)| reason.code()),
        };
        ["refill", "sweep"].into_iter().zip(overdue.unwrap_or_default()).map(json).filter(|one| one.count > 0).collect()
    }
}

/// The use of the daily limits of a site.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Allowance))]
struct AllowanceJson {
    /// The use of the limit that is closest to being reached. Money counts only if the caller may read all accounts.
    used_percent: u8,
    /// Number of approved entries that the limits keep out of the chain.
    waiting: u64,
    /// The use of each limit, and the reason why entries wait, for people.
    text: String,
}

/// The last contact with a site that is stopped or offline.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = SiteOff))]
pub(crate) struct SiteOffJson {
    /// The time, in milliseconds since 1970; `null` if it is not known.
    #[cfg_attr(feature = "http", schema(required))]
    last_heard_ms: Option<u64>,
    /// True if the site stopped then with everything settled. It may have restarted offline since.
    settled: bool,
}

impl SiteOffJson {
    fn new(last: Option<LastHeard>) -> Self {
        Self { last_heard_ms: last.map(|last| last.at_ms), settled: last.is_some_and(|last| last.is_closed) }
    }

    /// Returns the sites to which the node of a report or a journal has no link.
    pub(crate) fn of_sites(sites_off: &BTreeMap<NodeId, Option<LastHeard>>) -> BTreeMap<String, Self> {
        sites_off.iter().map(|(site, last)| (site.to_string(), Self::new(*last))).collect()
    }
}

/// A float of a node.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = NodeFloat))]
struct NodeFloatJson {
    /// The account. Its list of debts has its balance and its limit.
    float: AccountId,
}

impl StatusJson {
    /// Returns the state of a node. Without a status, the node is unreachable.
    pub(crate) fn new(report: &StatusReport, node: NodeId) -> Self {
        let status = report.nodes.get(&node).and_then(Option::as_ref);
        let known = status.cloned();
        let further_units = status.iter().flat_map(|status| &status.levels).flat_map(|levels| &levels.further_units);
        let floats = status.iter().flat_map(|status| &status.levels).flat_map(|levels| &levels.floats);
        let awaited = status.iter().flat_map(|status| &status.levels).flat_map(|levels| &levels.due.sweeps_wait_for);

        Self {
            off: report.last_heard(node).map(|last| SiteOffJson::new(Some(last))),
            allowance: report.allowance_of(node).map(|allowance| AllowanceJson {
                used_percent: allowance.percent(),
                waiting: allowance.waiting,
                text: allowance.to_string(),
            }),
            report: report.report_of(node).cloned(),
            floats: floats.map(|float| NodeFloatJson { float: *float }).collect(),
            overdrafts: report.overdrafts_of(node).iter().flatten().map(ToString::to_string).collect(),
            sweeps_wait_for: awaited.copied().collect(),
            overdue: OverdueJson::of_site(report, node),
            state: status.map_or("unreachable", |status| status.state.name()),
            height: status.map(|status| status.height),
            tip: status.map(|status| status.tip),
            log: status.and_then(|status| status.log),
            ballot: status.and_then(|status| status.ballot).map(|ballot| ballot.to_string()),
            behind: status.map(|status| status.behind),
            clock_ms: status.and_then(|status| status.clock_ms),
            writes: status.and_then(|status| status.writes),
            level: status.and_then(|status| status.levels.as_ref()).map(|levels| levels.chain),
            unit: status.and_then(|status| status.levels.as_ref()).and_then(|levels| UnitJson::new(levels.unit)),
            further_units: further_units.map(|(further, total)| FurtherUnitJson::new(*further, *total)).collect(),
            peers_up: known.as_ref().map(|status| status.peers_up.clone()),
            voters: status.and_then(|status| status.named_voters().cloned()),
            program: known.as_ref().and_then(|status| status.program.clone()),
            reason: known.as_ref().and_then(|status| status.reason.clone()),
            access: known.as_ref().and_then(|status| status.access.clone()).map(|access| AccessStatus {
                allowances: BTreeMap::new(),
                site_news: BTreeMap::new(),
                cards: BTreeSet::new(),
                lacks_borrowers: false,
                foreign: BTreeSet::new(),
                ..access
            }),
            store: known.map(|status| status.store),
        }
    }
}

/// A node of the bank, as another node sees it.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Member))]
pub(crate) struct MemberJson {
    /// Height of the block that added the node; 0 for the founders of the bank.
    joined: Height,
    /// True if the node does not belong to the bank, and has recently tried to connect.
    outside: bool,
    /// The node that serves its customers, if the node has left the bank.
    #[cfg_attr(feature = "http", schema(required))]
    heir: Option<NodeId>,
    /// True if the node has a vote. Absent unless a block has named the voters.
    #[serde(skip_serializing_if = "Option::is_none")]
    votes: Option<bool>,
    /// Height of the block since which the node uses its current store.
    since: Height,
    /// Time since the node was last connected, in milliseconds. `null` if it is connected.
    #[cfg_attr(feature = "http", schema(required))]
    away_ms: Option<u64>,
    /// Id of its store.
    #[cfg_attr(feature = "http", schema(required))]
    store: Option<String>,
    /// Id of a new store with which the node has connected, and which the bank has not accepted yet.
    #[cfg_attr(feature = "http", schema(required))]
    new_store: Option<String>,
}

impl From<&MemberStatus> for MemberJson {
    fn from(member: &MemberStatus) -> Self {
        let [store, new_store] =
            [member.peer.store, member.peer.newcomer].map(|store| store.map(|store| store.to_string()));
        let MemberStatus { joined, outside, heir, votes, since, peer, .. } = *member;
        Self { joined, outside, heir, votes, since, away_ms: peer.away_ms, store, new_store }
    }
}

/// The result of a settlement.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Settled))]
pub(crate) struct SettledJson {
    /// Height of the chain after the settlement.
    pub(crate) height: Height,
    /// Nodes that did not respond. Payments that they have approved may still be unsettled.
    pub(crate) not_heard: BTreeSet<NodeId>,
    /// The node that answered.
    pub(crate) node: NodeId,
}
