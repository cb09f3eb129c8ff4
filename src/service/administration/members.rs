//! Calls of operators about the nodes of the bank: to replace a lost store (R16), to add a node (R17), to remove one
//! (R18), to name the voters (V1). The *heir* of a removed node becomes the home of its accounts.
//!
//! Each call checks the change against a [`View`] of the bank, raises the format level if necessary, and has the Ledger
//! propose a block with the change. It then reads the result from the chain, because another change may have come
//! first. An *incarnation* is the id of a store.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::actors::ledger::ProposeChange;
use crate::actors::message::{AdminCommand, ChangeBank, Collected, ReadMembers};
use crate::actors::network::ReadNewcomer;
use crate::ledger::members::{MemberObjection, View};
use crate::ledger::voters::{NODES_EVER_MAX, NODES_MAX, SITES_MAX};
use crate::ledger::{Addition, Change, Election, LEVEL_WITH_EXTRAS, LEVEL_WITH_MANY_SITES, LEVEL_WITH_VOTERS, Members};
use crate::service::patience::{PATIENCE, POLL_INTERVAL, await_reply};
use crate::service::{Service, failure, stopped};
use crate::types::shell::paxbank;
use crate::types::{Height, Incarnation, NodeId, nodes_text};
use crate::wire::client::{Failure, FailureCode, MemberStatus, ReplyBody, Status};
use crate::wire::connect::is_dial_out;
use crate::wire::members::{entries_wait, how_to_return, name_is_used_up};

/// The reason why a store enters the bank.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Admission {
    NewNode,
    /// The store replaces the lost one of a node.
    Replacement,
}

impl Service {
    /// Returns the nodes that belong to the bank, according to `members`.
    pub(in crate::service) fn nodes(&self, members: &Members) -> BTreeSet<NodeId> {
        let all_time_nodes = self.genesis.nodes().iter().copied().chain(members.added());
        all_time_nodes.filter(|node| members.home_of(*node) == *node).collect()
    }

    pub(in crate::service) async fn read_members(&self) -> Result<Members, Failure> {
        let (reply_to, members) = oneshot::channel();
        self.ports.members.send(ReadMembers(reply_to)).await.map_err(|_| stopped())?;
        await_reply(members, PATIENCE).await
    }

    /// Lists all nodes, as this node sees them.
    pub(in crate::service) async fn members(&self) -> Result<ReplyBody, Failure> {
        let members = self.read_members().await?;
        let status = self.status().await?;

        let member = |node: &NodeId| {
            let since = members.nodes().get(node).map_or(Height(0), |member| member.since);
            let mut peer = status.peers.get(node).copied().unwrap_or_default();
            let own = (*node == self.node).then_some(self.ports.store);
            peer.store = own.or(members.store_of(*node)).or(peer.store);
            let mut row = MemberStatus::new(*node, since, peer);
            let replaced = members.nodes().get(node).filter(|member| member.since > member.joined);
            row.lost_after = replaced.map(|member| member.lost_after);
            row.joined = members.joined(*node);
            row.votes = members.voters().map(|voters| voters.contains(node));
            row
        };

        let nodes = self.nodes(&members);
        let gone = members.heirs().iter().map(|(node, heir)| {
            let mut row = member(node);
            row.heir = Some(heir.node);
            row
        });
        let belonged = |node: &NodeId| nodes.contains(node) || members.heirs().contains_key(node);
        let outside = status.peers.iter().filter(|(node, _)| !belonged(node) && **node != self.node);
        let outside = outside.map(|(node, peer)| {
            let mut row = MemberStatus::new(*node, Height(0), *peer);
            row.outside = true;
            row
        });

        Ok(ReplyBody::Members(nodes.iter().map(member).chain(gone).chain(outside).collect()))
    }

    /// Adds a node to the bank, if that is possible.
    pub(in crate::service) async fn add(
        &self,
        node: NodeId,
        store: Incarnation,
        within: Duration,
    ) -> Result<ReplyBody, Failure> {
        Ok(ReplyBody::Added { height: self.admit_store(node, store, within, Admission::NewNode).await? })
    }

    /// Gives a node this new store in place of its lost one, if that is possible.
    pub(in crate::service) async fn replace(
        &self,
        node: NodeId,
        store: Incarnation,
        within: Duration,
    ) -> Result<ReplyBody, Failure> {
        let height = self.admit_store(node, store, within, Admission::Replacement).await?;
        Ok(ReplyBody::Replaced { height })
    }

    /// Has a block name the store of a node. Returns a height at which the chain has that block.
    async fn admit_store(
        &self,
        node: NodeId,
        incarnation: Incarnation,
        within: Duration,
        admission: Admission,
    ) -> Result<Height, Failure> {
        let replaces = admission == Admission::Replacement;
        let until = Instant::now() + within;
        self.check_ready().await?;
        let members = self.read_members().await?;
        let status = self.status().await?;
        if members.store_of(node) == Some(incarnation) {
            return Ok(status.height);
        }
        let view = self.view(&members, &status).await;
        let known = self.known_stores(&status);
        let allowed = if replaces { view.may_replace(node, incarnation) } else { view.may_add(node, incarnation) };
        allowed.map_err(|objection| refusal(&view, node, objection))?;
        self.ensure_level(LEVEL_WITH_EXTRAS, within).await?;
        let left = until.saturating_duration_since(Instant::now());
        let height = if replaces {
            self.change(AdminCommand::Store { node, incarnation, known }, left).await?
        } else {
            let addition = self.prepare_addition(Addition::new(node, incarnation, known), &view, left).await?;
            self.propose(Change::Add(addition), left).await?.height
        };
        match self.read_members().await?.store_of(node) == Some(incarnation) {
            true => Ok(height),
            false => Err(changed_by_another(node)),
        }
    }

    /// Completes an addition for a bank with named voters (V6).
    async fn prepare_addition(
        &self,
        mut addition: Addition,
        view: &View<'_>,
        within: Duration,
    ) -> Result<Addition, Failure> {
        let Addition { node, incarnation, .. } = addition;
        let address = match &self.ports.newcomers {
            Some(network) => network.send(ReadNewcomer((node, incarnation))).await.map_err(|_| stopped())?,
            None => None,
        };
        if view.members.voters().is_none() {
            return match address.as_deref().is_some_and(is_dial_out) {
                true => Err(refusal(view, node, MemberObjection::DialsOut(node))),
                false => Ok(addition),
            };
        }

        // A shop raises no level, and needs this one for lost cards, also while it is cut off (C8).
        self.ensure_level(LEVEL_WITH_MANY_SITES, within).await?;
        addition.known.retain(|known, _| view.members.store_of(*known).is_none());
        Ok(addition.at(address))
    }

    /// Names the voters, if that is possible. Raises the format level first.
    pub(in crate::service) async fn name_voters(
        &self,
        voters: BTreeSet<NodeId>,
        within: Duration,
    ) -> Result<ReplyBody, Failure> {
        let until = Instant::now() + within;
        self.check_ready().await?;
        let members = self.read_members().await?;
        let status = self.status().await?;
        if members.voters() == Some(&voters) {
            return Ok(ReplyBody::Settled { height: status.height, not_heard: BTreeSet::new() });
        }
        let view = self.view(&members, &status).await;
        let election = Election::new(voters, self.known_stores(&status));
        view.may_elect(&election).map_err(|objection| refusal(&view, self.node, objection))?;
        self.ensure_level(LEVEL_WITH_VOTERS, within).await?;
        let left = until.saturating_duration_since(Instant::now());
        let Collected { height, not_heard } = self.propose(Change::Voters(election.clone()), left).await?;
        if self.read_members().await?.voters() == Some(&election.voters) {
            return Ok(ReplyBody::Settled { height, not_heard });
        }
        Err(match election.has_majority_among(election.voters.difference(&not_heard)) {
            true => failure(FailureCode::Busy, "Another change to the bank came first. Try again."),
            false => {
                let away = election.voters.intersection(&not_heard).copied().collect();
                refusal(&view, self.node, MemberObjection::VotersAway(away))
            }
        })
    }

    /// Removes a node, and makes `heir` the home of its accounts, if that is possible.
    ///
    /// The node is this one, or is off for good.
    pub(in crate::service) async fn remove(
        &self,
        node: NodeId,
        heir: NodeId,
        within: Duration,
    ) -> Result<ReplyBody, Failure> {
        self.check_ready().await?;
        let members = self.read_members().await?;
        let status = self.status().await?;
        if members.heirs().contains_key(&node) {
            return removal_response(node, heir, &members, status.height);
        }
        let view = self.view(&members, &status).await;
        view.may_remove(node, heir).map_err(|objection| refusal(&view, node, objection))?;
        let until = Instant::now() + within;
        let known = self.known_stores(&status);
        self.ensure_level(LEVEL_WITH_EXTRAS, within).await?;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let height = self.change(AdminCommand::Leave { node, heir, known: known.clone() }, left).await?;
            let members = self.read_members().await?;
            // The log of this node is settled first, which may take some blocks.
            if node != self.node || members.heirs().contains_key(&node) || left <= POLL_INTERVAL {
                return removal_response(node, heir, &members, height);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Collects the facts that decide whether a change of the nodes is possible.
    pub(in crate::service) async fn view<'a>(&self, members: &'a Members, status: &'a Status) -> View<'a> {
        let newcomers = status.peers.iter().filter_map(|(node, peer)| Some((*node, peer.newcomer?))).collect();
        let in_chain = |node| members.nodes().get(node)?.address.as_deref();
        let dialling_out =
            status.homes.iter().filter(|(node, at)| at.as_deref().or(in_chain(*node)).is_some_and(is_dial_out));
        let dialling_out = dialling_out.map(|(node, _)| *node).collect();
        let limited = if members.voters().is_some() { self.allowances().await } else { BTreeMap::new() };
        View {
            me: self.node,
            nodes: self.nodes(members),
            members,
            up: &status.peers_up,
            newcomers,
            dialling_out,
            limited,
        }
    }

    /// Returns the stores of all nodes, as far as this node knows them.
    ///
    /// This includes nodes that have been off since this one started. If no block named their stores, a node that joins
    /// later would take any store for theirs (R16).
    pub(super) fn known_stores(&self, status: &Status) -> BTreeMap<NodeId, Incarnation> {
        let mut known = self.ports.peer_stores.clone();
        known.extend(status.peers.iter().filter_map(|(node, peer)| Some((*node, peer.store?))));
        known.retain(|node, _| status.homes.contains_key(node));
        known.insert(self.node, self.ports.store);
        known
    }

    /// Requests a change of the bank itself. At the returned height, the change has been made, or was given up.
    pub(in crate::service) async fn change(&self, command: AdminCommand, within: Duration) -> Result<Height, Failure> {
        Ok(self.change_or_drain(command, within).await?.height)
    }

    async fn propose(&self, change: Change, within: Duration) -> Result<Collected, Failure> {
        let (reply_to, changed) = oneshot::channel();
        self.ports.propose.send(ProposeChange { change, within, reply_to }).await.map_err(|_| stopped())?;
        self.explain_timeout(await_reply(changed, within).await).await
    }

    pub(in crate::service) async fn change_or_drain(
        &self,
        command: AdminCommand,
        within: Duration,
    ) -> Result<Collected, Failure> {
        let (reply_to, changed) = oneshot::channel();
        self.ports.change.send(ChangeBank { wish: command, within, reply_to }).await.map_err(|_| stopped())?;
        self.explain_timeout(await_reply(changed, within).await).await
    }
}

/// Returns the failure for a change of `node` that is not possible, with advice for the operator.
pub(super) fn refusal(View { me, nodes, members, .. }: &View<'_>, node: NodeId, objection: MemberObjection) -> Failure {
    let is_temporary = matches!(
        objection,
        MemberObjection::NotSeen
            | MemberObjection::NoNewStore
            | MemberObjection::HeirAway(_)
            | MemberObjection::VotersAway(_)
    );
    let text = match objection {
        MemberObjection::Belongs => {
            let replace = paxbank("members replace").arg(node);
            format!("The bank already has a node {node}. If it has lost its store, run {replace}")
        }
        MemberObjection::HasLeft => name_is_used_up(node),
        MemberObjection::Full if members.voters().is_some() => {
            format!("A bank can have at most {SITES_MAX} nodes, or {NODES_EVER_MAX} including those that have left.")
        }
        MemberObjection::Full => {
            format!(
                "A bank can have at most {NODES_MAX} nodes, or {SITES_MAX} after you choose its voters with paxbank \
                 members voters."
            )
        }
        MemberObjection::LastVoter => {
            format!(
                "{node} is the last voter, and cannot leave. Choose other voters first, with paxbank members voters."
            )
        }
        MemberObjection::DialsOut(shop) => {
            format!("{shop} runs with --dial-out, so it cannot vote. Choose other voters with paxbank members voters.")
        }
        MemberObjection::Limited(site) => format!("{site} is a limited site, so it cannot be a voter or a successor."),
        MemberObjection::EntriesWait => entries_wait(node),
        MemberObjection::Votes => format!("{node} is a voter, and --stolen removes only sites without a vote."),
        MemberObjection::VoterCount(count) => format!("A bank needs 1, 3, 5 or 7 voters, not {count}."),
        MemberObjection::VotersAway(away) => format!(
            "The bank would stop, because most of the new voters are unreachable ({}). Start them, or choose others.",
            nodes_text(&away)
        ),
        MemberObjection::NotSeen => format!("{me} has not seen {node} recently. Start it, and try again."),
        MemberObjection::Unknown(stranger) => format!("The bank has no node {stranger}. It has {}.", nodes_text(nodes)),
        MemberObjection::OwnHeir => {
            format!("{node} cannot be its own successor. Choose another node.")
        }
        MemberObjection::Runs => {
            format!(
                "{node} is still running (seen by {me}). Send the request to {node} itself, so that it settles its \
                 payments, or stop it permanently."
            )
        }
        MemberObjection::HeirAway(successor) => {
            format!("{successor} is not reachable from {me}. Start it, or choose another successor.")
        }
        MemberObjection::MajorityLost(lost) => format!(
            "The stores of a majority are gone ({}), so nothing can be settled any more. Stop all nodes, and run \
             paxbank restore --continue with an export and all remaining stores.",
            nodes_text(&lost)
        ),
        MemberObjection::NoPeer => {
            format!("{me} cannot replace the store of {node}. Ask another node that has it as a peer.")
        }
        MemberObjection::HasItsStore => {
            format!("{node} is still running (seen by {me}). Only a node that has lost its store can be replaced.")
        }
        MemberObjection::OldStore => {
            format!(
                "{node} is running with one of its earlier stores. Keep that store for paxbank members lost, and \
                 start the node with a new, empty one."
            )
        }
        MemberObjection::NoNewStore => {
            format!("{me} has not seen a new store of {node} recently; {}", how_to_return(node))
        }
    };
    failure(if is_temporary { FailureCode::NotReady } else { FailureCode::BadCall }, text)
}

/// Returns the answer to a removal, according to the chain.
pub(super) fn removal_response(
    node: NodeId,
    successor: NodeId,
    members: &Members,
    height: Height,
) -> Result<ReplyBody, Failure> {
    match members.home_of(node) {
        now if now == successor => Ok(ReplyBody::Removed { height }),
        now if now == node => Err(changed_by_another(node)),
        now => Err(failure(
            FailureCode::BadCall,
            format!("{node} has already left, and its successor is {now}, not {successor}."),
        )),
    }
}

/// Returns the failure if another operator has changed the node in the meantime.
fn changed_by_another(node: NodeId) -> Failure {
    failure(
        FailureCode::Busy,
        format!("{node} was changed by another operator in the meantime. Check its state again."),
    )
}
