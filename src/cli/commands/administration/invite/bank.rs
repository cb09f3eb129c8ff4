//! The facts about a running bank that an invitation depends on.

use std::collections::{BTreeMap, BTreeSet};

use crate::cli::CommandFailure;
use crate::client::{Client, ClientError, MemberStatus, STATUS_WITHIN};
use crate::ledger::members::ENDED_STORE;
use crate::types::{Hash, NodeId, UnitTable};
use crate::wire::connect::is_dial_out;

pub(super) struct InvitingBank {
    pub(super) cluster: Hash,
    /// The ids that the bank had before its restores.
    pub(super) earlier: BTreeSet<Hash>,
    pub(super) units: UnitTable,
    pub(super) voters: BTreeSet<NodeId>,
    /// The addresses for peers that the voters report.
    pub(super) addresses: BTreeMap<NodeId, String>,
    pub(super) members: BTreeSet<NodeId>,
    /// The client addresses of the members that respond, or are connected to one that does.
    pub(super) running: BTreeMap<NodeId, String>,
    /// The members that are known to only dial out.
    pub(super) dialling_out: BTreeSet<NodeId>,
    pub(super) left: BTreeSet<NodeId>,
    /// The members that have not found the voters since the bank was restored.
    pub(super) missing: BTreeSet<NodeId>,
}

impl InvitingBank {
    /// Asks the nodes. Fails if the bank can take no shop.
    pub(super) async fn ask(client: &Client) -> Result<Self, CommandFailure> {
        let report = client.direct_status().await?;
        let no_voters = "a shop has no vote, so choose the voters first with paxbank members voters";
        let voters = report.voters().ok_or_else(|| CommandFailure::usage(no_voters))?.clone();
        if report.believed().all(|status| status.access.as_ref().is_none_or(|access| access.ends_s.is_none())) {
            let why = "this bank has no certificates; start the shop with --dial-out, --bank and --peer";
            return Err(CommandFailure::usage(why));
        }

        let cluster = client
            .cluster()
            .ok_or_else(|| CommandFailure::usage("no node has reported the id of its bank. Try again"))?;
        let units = client.units(STATUS_WITHIN).await?;

        let of_voters = report.believed().filter(|status| voters.contains(&status.node));
        let addresses = of_voters.filter_map(|status| Some((status.node, status.access.as_ref()?.peers_at.clone()?)));
        let left: BTreeSet<_> = report.believed().flat_map(|status| status.heirs.keys().copied()).collect();
        let homes = || report.believed().flat_map(|status| &status.homes).filter(|(node, _)| !left.contains(node));
        let members: BTreeSet<_> = homes().map(|(node, _)| *node).collect();

        let dialling_out = homes().filter(|(_, at)| at.as_deref().is_some_and(is_dial_out)).map(|(node, _)| *node);
        let dialling_out = dialling_out.collect();

        let is_linked = |node: &NodeId| report.believed().any(|status| status.peers_up.contains(node));
        let running = homes().filter(|(node, _)| report.is_running(**node) || is_linked(node));
        let running = running.filter_map(|(node, at)| Some((*node, at.clone()?))).collect();
        let earlier =
            client.lineage().map_or_default(|lineage| lineage.earlier().iter().map(|fork| fork.cluster).collect());

        Ok(Self {
            missing: missing_since_restore(client).await?,
            cluster,
            earlier,
            units,
            addresses: addresses.collect(),
            voters,
            members,
            running,
            dialling_out,
            left,
        })
    }
}

async fn missing_since_restore(client: &Client) -> Result<BTreeSet<NodeId>, ClientError> {
    if client.lineage().is_none_or(|lineage| lineage.earlier().is_empty()) {
        return Ok(BTreeSet::new());
    }
    let is_missing = |member: &MemberStatus| member.peer.store == Some(ENDED_STORE) && member.peer.newcomer.is_none();
    let members = client.members(STATUS_WITHIN).await?.told;
    Ok(members.into_iter().filter(is_missing).map(|member| member.node).collect())
}
