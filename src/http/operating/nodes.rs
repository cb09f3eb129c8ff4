//! Requests about the nodes of the bank, and changes by their operators.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::once;

use actix_web::{get, post, web};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, IntoResponses, ToSchema};

use crate::client::{ClientError, Concern};
use crate::http::callers::clients::HttpCaller;
use crate::http::orders::units::check_unambiguous;
use crate::http::requests::answer::{Failed, Problem, Problems};
use crate::http::requests::body::Body;
use crate::http::requests::waiting::{TimeoutParams, Within};
use crate::output::json::{Digits, GapsJson, MemberJson, SettledJson, StatusJson, UnitJson, Units};
use crate::types::{AccountId, Amount, Height, NodeId};
use crate::wire::client::FailureCode;

/// The bank cannot make this change in its present state.
#[derive(IntoResponses)]
#[response(status = 409)]
#[expect(dead_code, reason = "for the OpenAPI document")]
pub(in crate::http) struct NotPossible(Failed);

pub(in crate::http) fn not_possible(error: ClientError) -> Problem {
    if error.has_code(FailureCode::NotReady) { Problem::conflict(&error) } else { error.into() }
}

/// The status of all nodes.
#[derive(Serialize, ToSchema)]
pub(in crate::http) struct Nodes {
    /// Each node by its name.
    nodes: BTreeMap<String, StatusJson>,
    /// Addresses at which no node of this bank answers, each with the reason.
    failed: BTreeMap<String, String>,
    /// The voters, if they have been chosen. All other nodes may be offline for any length of time.
    #[serde(skip_serializing_if = "Option::is_none")]
    voters: Option<BTreeSet<NodeId>>,
    /// The facts about shops that need a person.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    concerns: Vec<Concern>,
}

/// Returns the status of all nodes.
#[utoipa::path(tag = "nodes", responses((status = 200, description = "The status.", body = Nodes), Problems))]
#[get("/status")]
pub(in crate::http) async fn get_status(caller: HttpCaller) -> Result<web::Json<Nodes>, Problem> {
    let report = caller.client().await?.poll_status().await?;
    let nodes = report.nodes.keys().map(|node| (node.to_string(), StatusJson::new(&report, *node)));
    let voters = report.voters().cloned();
    let failed = report.failed.iter().map(|(address, error)| (address.clone(), error.to_string()));
    Ok(web::Json(Nodes { nodes: nodes.collect(), failed: failed.collect(), voters, concerns: report.concerns() }))
}

/// Settles all unsettled entries now. If there are none, no block is created.
#[utoipa::path(
    tag = "chain",
    params(TimeoutParams),
    responses((status = 200, description = "Everything is settled up to this height.", body = SettledJson), Problems)
)]
#[post("/settlements")]
pub(in crate::http) async fn settle(
    caller: HttpCaller,
    timeout: web::Query<TimeoutParams>,
) -> Result<web::Json<SettledJson>, Problem> {
    let reply = caller.client().await?.settle(None, timeout.within_ms.0).await?;
    let (height, not_heard) = reply.told;
    Ok(web::Json(SettledJson { height, not_heard, node: reply.node }))
}

/// Parameters of a raise of the format level.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct Raise {
    /// A node that is permanently down, and need not support the new level.
    #[param(value_type = NodeId, required = false)]
    without: Option<NodeId>,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

/// The format level of the chain.
#[derive(Serialize, ToSchema)]
pub(in crate::http) struct Raised {
    /// The level that is in force.
    level: u8,
    /// A height at which the level is in force.
    height: Height,
    /// The node that answered.
    node: NodeId,
}

/// Raises the chain to the newest format level that all nodes support. This cannot be undone.
#[utoipa::path(
    tag = "nodes",
    params(Raise),
    responses((status = 200, description = "The level is in force.", body = Raised), NotPossible, Problems)
)]
#[post("/upgrade")]
pub(in crate::http) async fn upgrade(
    caller: HttpCaller,
    raise: web::Query<Raise>,
) -> Result<web::Json<Raised>, Problem> {
    let without = raise.without.into_iter().collect();
    let reply = caller.client().await?.upgrade(&without, raise.within_ms.0).await.map_err(not_possible)?;
    let (level, height) = reply.told;
    Ok(web::Json(Raised { level, height, node: reply.node }))
}

/// The total amount of money to reach.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewSupply {
    /// Sum of all balances in the unit of the account, after the change.
    total: Units,
    /// The account that gets the new money.
    account: AccountId,
}

/// The total amount of money.
#[derive(Serialize, ToSchema)]
#[schema(as = Supply)]
pub(in crate::http) struct SupplyTotal {
    /// Sum of all balances.
    total: Amount,
    /// `total` as text.
    total_text: Digits,
    /// The unit of the amounts. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
    /// The account that got the new money.
    account: AccountId,
    /// A height at which the bank has this total.
    height: Height,
    /// The node that answered.
    node: NodeId,
}

/// Issues money until the bank has this total. A retry changes nothing.
#[utoipa::path(
    tag = "chain",
    params(TimeoutParams),
    request_body = NewSupply,
    responses((status = 200, description = "The bank has this total.", body = SupplyTotal), NotPossible, Problems)
)]
#[post("/supply")]
pub(in crate::http) async fn supply(
    caller: HttpCaller,
    timeout: web::Query<TimeoutParams>,
    new: Body<NewSupply>,
) -> Result<web::Json<SupplyTotal>, Problem> {
    let NewSupply { total, account } = new.0;
    let within = timeout.within_ms.0;
    check_unambiguous(&caller, once(&total)).await?;
    let total = total.amount;
    let client = caller.client().await?;
    let reply = client.supply(account, total, within).await.map_err(not_possible)?;
    let total_text = Digits(total);
    let unit = UnitJson::further_of(account, &client.known_units());
    Ok(web::Json(SupplyTotal { total, total_text, unit, account, height: reply.told, node: reply.node }))
}

/// The nodes of the bank.
#[derive(Serialize, ToSchema)]
#[schema(as = Members)]
pub(in crate::http) struct MemberList {
    /// Each node by its name.
    members: BTreeMap<String, MemberJson>,
    /// The node that answered.
    node: NodeId,
    /// Present if the node that answered may lack blocks.
    #[serde(skip_serializing_if = "Option::is_none")]
    incomplete: Option<GapsJson>,
}

/// Lists the nodes of the bank, nodes that have left it, and nodes that want to join it.
#[utoipa::path(
    tag = "nodes",
    params(TimeoutParams),
    responses((status = 200, description = "The members, as one node sees them.", body = MemberList), Problems)
)]
#[get("/members")]
pub(in crate::http) async fn get_members(
    caller: HttpCaller,
    timeout: web::Query<TimeoutParams>,
) -> Result<web::Json<MemberList>, Problem> {
    let client = caller.client().await?;
    let reply = client.members(timeout.within_ms.0).await?;
    let incomplete = crate::http::reading::cut_off::incomplete(&client, Some(reply.node)).await;
    let members = reply.told.iter().map(|member| (member.node.to_string(), MemberJson::from(member))).collect();
    Ok(web::Json(MemberList { members, node: reply.node, incomplete }))
}

/// The result of a change of the bank's nodes.
#[derive(Serialize, ToSchema)]
#[schema(as = Changed)]
pub(in crate::http) struct MembersChanged {
    /// A height at which the change is in force.
    height: Height,
    /// The node that answered.
    node: NodeId,
}

/// All voters of the bank.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewVoters {
    /// The voters: 1, 3, 5 or 7 nodes.
    voters: BTreeSet<NodeId>,
}

/// Chooses the voters, so that all other nodes may be offline for any length of time.
///
/// Raises the chain to format level 5 first. A majority of the new voters must be up.
///
/// The nodes restart, so the connection may close without an answer. Repeat the request then, which is safe.
#[utoipa::path(
    tag = "nodes",
    params(TimeoutParams),
    request_body = NewVoters,
    responses((status = 200, description = "These nodes vote.", body = MembersChanged), NotPossible, Problems)
)]
#[post("/members/voters")]
pub(in crate::http) async fn name_voters(
    caller: HttpCaller,
    timeout: web::Query<TimeoutParams>,
    new: Body<NewVoters>,
) -> Result<web::Json<MembersChanged>, Problem> {
    let reply = caller.client().await?.name_voters(&new.0.voters, timeout.within_ms.0).await.map_err(not_possible)?;
    Ok(web::Json(MembersChanged { height: reply.told, node: reply.node }))
}

/// Adds a node that wants to join the bank.
///
/// The nodes restart, so the connection may close without an answer. Repeat the request then, which is safe.
#[utoipa::path(
    tag = "nodes",
    params(("node" = NodeId, Path, description = "The node."), TimeoutParams),
    responses((status = 200, description = "The node is a member.", body = MembersChanged), NotPossible, Problems)
)]
#[post("/members/{node}/add")]
pub(in crate::http) async fn add_member(
    caller: HttpCaller,
    node: web::Path<NodeId>,
    timeout: web::Query<TimeoutParams>,
) -> Result<web::Json<MembersChanged>, Problem> {
    let reply = caller.client().await?.add(*node, timeout.within_ms.0).await.map_err(not_possible)?;
    Ok(web::Json(MembersChanged { height: reply.told, node: reply.node }))
}

/// Readmits a node that has lost its store, with a new one.
///
/// The node's unsettled payments are lost. Use this only if its old store is permanently lost.
#[utoipa::path(
    tag = "nodes",
    params(("node" = NodeId, Path, description = "The node."), TimeoutParams),
    responses((status = 200, description = "The node is readmitted.", body = MembersChanged), NotPossible, Problems)
)]
#[post("/members/{node}/replace")]
pub(in crate::http) async fn replace_member(
    caller: HttpCaller,
    node: web::Path<NodeId>,
    timeout: web::Query<TimeoutParams>,
) -> Result<web::Json<MembersChanged>, Problem> {
    let reply = caller.client().await?.replace(*node, timeout.within_ms.0).await.map_err(not_possible)?;
    Ok(web::Json(MembersChanged { height: reply.told, node: reply.node }))
}

/// The successor of a node that leaves, which takes over its accounts.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Heir)]
pub(in crate::http) struct ChosenHeir {
    /// The node that takes over the accounts.
    heir: NodeId,
}

/// Removes a node from the bank, and hands its accounts to a successor.
///
/// A running node settles everything first. If the node is permanently down, its unsettled payments are lost.
///
/// The nodes restart, so the connection may close without an answer. Repeat the request then, which is safe.
#[utoipa::path(
    tag = "nodes",
    params(("node" = NodeId, Path, description = "The node."), TimeoutParams),
    request_body = ChosenHeir,
    responses((status = 200, description = "The node has left.", body = MembersChanged), NotPossible, Problems)
)]
#[post("/members/{node}/remove")]
pub(in crate::http) async fn remove_member(
    caller: HttpCaller,
    node: web::Path<NodeId>,
    timeout: web::Query<TimeoutParams>,
    heir: Body<ChosenHeir>,
) -> Result<web::Json<MembersChanged>, Problem> {
    let reply = caller.client().await?.remove(*node, heir.0.heir, timeout.within_ms.0).await.map_err(not_possible)?;
    Ok(web::Json(MembersChanged { height: reply.told, node: reply.node }))
}
