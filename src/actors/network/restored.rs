//! Brings a shop (a site without a vote) back after its bank was lost and restored under a new cluster id (B8).
//!
//! A voter of the restored bank refuses the shop's HELLO, and the shop stops. It then proposes a new store with RETURN,
//! until an operator has let that in. The old store is untouched until then.
//!
//! A voter that gets the same refusal does not stop, but is suspended while it has no majority (B11).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::{Addr, Context, Handler, Message as ActixMessage, Recipient, ResponseFuture};
use futures_util::future::select_all;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::sleep;
use tracing::{info, warn};

use super::connection::{Connection, Ended};
use super::frames::{Errand, ReturnRequest};
use super::{NetworkTiming, TcpNetwork};
use crate::actors::board::{ChainClaim, ReturnShown, SiteEvent};
use crate::actors::message::{Halt, Introduce};
use crate::actors::shared::suspension::{SUSPENDED, Suspension};
use crate::actors::shared::task::Task;
use crate::ledger::effect::HaltReason;
use crate::ledger::{Fork, Genesis};
use crate::paxos::Hello;
use crate::types::shell::paxbank;
use crate::types::text::is_address;
use crate::types::{Hash, Height, Incarnation, NodeId};
use crate::wire::access::Access;
use crate::wire::connect::dial_out_address;
use crate::wire::remarks::{AND_REMOVED, RESTORED};

/// Pause between two RETURNs to one voter.
const RETURN_INTERVAL: Duration = Duration::from_millis(500);

/// The facts and the receivers that a network needs after a restore.
pub(crate) struct AfterRestore {
    /// The earlier cluster ids of this node's bank.
    pub(crate) earlier: Arc<[Fork]>,
    pub(crate) root: Recipient<Halt>,
    pub(crate) board: Recipient<ReturnShown>,
    pub(crate) suspension: Suspension,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum ReturnReply {
    /// The id of the restored bank, once its chain names the store.
    LetIn { cluster: Option<Hash> },
}

/// The store that a restored bank has admitted for this shop. It does not exist yet.
#[derive(Clone)]
pub(crate) struct AdmittedStore {
    /// The cluster id of the store that the shop has had so far.
    pub(crate) lost_bank: Hash,
    pub(crate) genesis: Genesis,
    pub(crate) incarnation: Incarnation,
}

/// Says that the owner of this node can give it a new store, and asks for a notice when that is due.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct WhenReturned(pub(crate) oneshot::Sender<AdmittedStore>);

/// Asks the restored bank to admit the store that this shop has now, unless it already has. A crash may have kept the
/// shop from creating the store that was admitted for it.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct ResumeReturn {
    pub(crate) lost_bank: Hash,
    pub(crate) store: Incarnation,
}

/// The node at the address of a peer has refused this one as a node of a lost bank.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(super) struct MetRestored {
    pub(super) peer: NodeId,
    pub(super) refusal: String,
    /// The height of this node's chain.
    pub(super) height: Option<Height>,
}

impl TcpNetwork {
    /// Returns the refusal for a node of the bank `cluster`, if this bank was restored from that one.
    pub(super) fn refusal_of_lost(&self, node: NodeId, cluster: Hash) -> Option<String> {
        let bank = self.bank.as_ref()?;
        let fork = bank.restore.earlier.iter().find(|fork| fork.cluster == cluster)?.height;
        let lost = cluster.short();
        let restored = bank.genesis.cluster();
        let removal = if bank.left.contains(&node) { AND_REMOVED } else { "" };
        Some(format!(
            "{RESTORED} as {restored} after block {fork}, and {node} belongs to bank {lost}, the lost one{removal}"
        ))
    }

    /// Suspends or resumes this voter, after it has heard of a restore or its connections have changed.
    pub(super) fn update_suspension(&self) {
        let Some(bank) = &self.bank else { return };
        let is_suspended = !self.restored_voters.is_empty() && !self.has_majority();
        match (bank.restore.suspension.set(is_suspended), is_suspended) {
            (true, true) => warn!("{SUSPENDED}"),
            (true, false) => info!("this node takes orders again, because its voters have connected"),
            (false, _) => {}
        }
    }

    /// Tells the Board the height of a node that has connected, so that the status shows blocks that the bank lacks (B10).
    pub(super) fn report_chain(&self, hello: &Hello) {
        let Some(bank) = &self.bank else { return };
        if hello.cluster != bank.genesis.cluster() {
            return self.report_lost_chain(hello.node, hello.cluster, hello.height);
        }

        let knows_another_store = hello.knows_other_store(bank.incarnation);
        let has_diverged = knows_another_store && hello.members > bank.changed;
        self.tell_board(SiteEvent::Claimed(hello.node, ChainClaim::Current { height: hello.height, has_diverged }));
    }

    fn report_lost_chain(&self, node: NodeId, cluster: Hash, height: Height) {
        let mut forks = self.bank.iter().flat_map(|bank| bank.restore.earlier.iter());
        let claim = match forks.find(|fork| fork.cluster == cluster) {
            Some(fork) => ChainClaim::Lost { blocks: height.0.saturating_sub(fork.height.0) },
            None => ChainClaim::Foreign,
        };
        self.tell_board(SiteEvent::Claimed(node, claim));
    }

    /// Sends RETURN to these voters until one has let the store in. Then calls `admitted` with the restored bank's id.
    fn ask_to_return(
        &mut self,
        request: &ReturnRequest,
        voters: &BTreeSet<NodeId>,
        admitted: impl FnOnce(Hash) + 'static,
    ) {
        let voters = voters.iter().flat_map(|voter| self.addresses_of(*voter).into_iter().map(|at| (*voter, at)));
        let ask = |voter| Box::pin(request.clone().repeat(voter, self.access.clone(), self.timing));
        let requests: Vec<_> = voters.map(ask).collect();
        if !requests.is_empty() {
            self.tasks.push(Task::spawn(async move { admitted(select_all(requests).await.0) }));
        }
    }
}

impl Handler<ResumeReturn> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, ResumeReturn { lost_bank, store }: ResumeReturn, _: &mut Context<Self>) {
        let Some(bank) = &self.bank else { return };
        let peer_address = bank.peers_at.clone();
        let request = ReturnRequest { node: self.me, cluster: lost_bank, store, peer_address, height: None };
        // A new store does not know the voters yet.
        let peers = self.configured.keys().chain(self.told_addresses.keys()).filter(|peer| **peer != self.me);
        self.ask_to_return(&request, &peers.copied().collect(), drop);
    }
}

impl Handler<WhenReturned> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, WhenReturned(reply_to): WhenReturned, _: &mut Context<Self>) {
        self.returned = Some(reply_to);
    }
}

impl Handler<MetRestored> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, MetRestored { peer, refusal, height }: MetRestored, _: &mut Context<Self>) {
        // The chain of a shop with a new store names no voters yet, but only a shop keeps their settings.
        if self.is_voter(self.me) || self.is_full_member(self.me) && self.keeper.is_none() {
            if self.is_full_member(peer) && !self.connections.contains_key(&peer) {
                self.restored_voters.insert(peer);
            }
            return self.update_suspension();
        }

        // The restore may have named other voters. The settings of a shop that dials out name only voters.
        let is_voter = self.is_voter(peer) || self.keeper.is_some() && self.configured.contains_key(&peer);
        let Some(bank) = &self.bank else { return };

        // If a majority of its voters is still connected, this bank is not lost: somebody is rehearsing a restore.
        if !is_voter || self.has_majority() {
            return;
        }
        if refusal.ends_with(AND_REMOVED) {
            return bank.restore.root.do_send(Halt(HaltReason::Removed));
        }

        let replace = paxbank("members replace").arg(self.me);
        let advice = match self.returned {
            Some(_) => format!("Leave this node running: {replace} brings it back with its unsettled sales"),
            None => format!(
                "Keep this store, and save its sales to a file with paxbank members lost. Then start the node with \
                 --bank and a new, empty store, run {replace}, and replay the file with paxbank run"
            ),
        };
        let why = format!(
            "{refusal}, according to {peer}. This node has stopped, because its sales would never be settled. {advice}"
        );
        bank.restore.root.do_send(Halt(HaltReason::Store(why)));

        let Some(reply_to) = self.returned.take() else { return };
        let genesis = bank.genesis.clone();
        let incarnation = Incarnation(self.entropy.number());
        let peer_address = bank.peers_at.clone();
        let request =
            ReturnRequest { node: self.me, cluster: genesis.cluster(), store: incarnation, peer_address, height };
        let voters = &bank.voters | &[peer].into();
        self.ask_to_return(&request, &voters, move |cluster| {
            let lost_bank = genesis.cluster();
            drop(reply_to.send(AdmittedStore { lost_bank, genesis: genesis.restored_as(cluster), incarnation }));
        });
    }
}

impl Handler<ReturnRequest> for TcpNetwork {
    type Result = ResponseFuture<Option<Hash>>;

    fn handle(&mut self, request: ReturnRequest, _: &mut Context<Self>) -> Self::Result {
        let ReturnRequest { node, cluster, store, peer_address, height } = request;
        // A shop that has stopped sends no more HELLOs, and this node may have restarted since the last one.
        if let Some(height) = height {
            self.report_lost_chain(node, cluster, height);
        }

        let bank = self.refusal_of_lost(node, cluster).and(self.bank.as_ref());
        let bank = bank.map(|bank| (bank.genesis.cluster(), bank.restore.board.clone()));
        let port = self.ports.get(&node).cloned();
        // The lost bank may have added the shop above the fork.
        if bank.is_some() && port.is_none() && is_address(&peer_address) {
            self.record_newcomer((node, store), peer_address);
        }
        Box::pin(async move {
            let (restored, board) = bank?;
            if let Some(port) = port
                && port.introduce.send(Introduce).await.ok()?.hello.known.incarnation == Some(store)
            {
                return Some(restored);
            }
            drop(board.try_send(ReturnShown(node, store)));
            None
        })
    }
}

impl ReturnRequest {
    /// Asks a voter until the store is let in. Returns the id of the restored bank.
    async fn repeat(self, (voter, address): (NodeId, String), access: Option<Access>, timing: NetworkTiming) -> Hash {
        loop {
            let reply = async {
                let mut connection = Connection::dial(voter, &address, access.as_ref(), true, timing).await?;
                connection.send(&Errand::Return(self.clone())).await?;
                connection.read().await
            };
            if let Ok(ReturnReply::LetIn { cluster: Some(cluster) }) = reply.await {
                return cluster;
            }
            sleep(RETURN_INTERVAL).await;
        }
    }

    /// Answers a shop. In a bank with certificates, it needs one of its name.
    pub(super) async fn answer(mut self, mut connection: Connection, network: &Addr<TcpNetwork>) -> Result<(), Ended> {
        if let Err(reason) = connection.check_identity(self.node) {
            return Err(connection.refuse(reason).await);
        }
        if connection.is_limited() {
            self.peer_address = dial_out_address(self.node);
        }
        let cluster = network.send(self).await.map_err(|_| Ended::Stopping)?;
        connection.send(&ReturnReply::LetIn { cluster }).await
    }
}
