//! Adds a node to the bank (R17). The client polls until the node has shown its store, and then asks for the change.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::{NO_STORE, POLL_INTERVAL, failed};
use crate::client::{Client, ClientError, FromNode, millis, moment_after};
use crate::types::{Height, NodeId};
use crate::wire::client::{CallBody, FailureCode, MemberStatus, PeerStatus};
use crate::wire::members::name_is_used_up;

/// Progress of [`Client::add`].
enum AdditionProgress {
    /// The node belongs to the bank from this height on.
    Done(Height),
    /// The bank was asked to add the node.
    Asked,
    /// The node cannot be added yet. The caller polls again, and returns this error if the deadline passes.
    Waits(ClientError),
}

impl Client {
    /// Adds `node` to the bank, as soon as it has connected. The call is idempotent.
    ///
    /// Returns the height from which the node is a member. It then serves clients, and all connected nodes know it.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the bank has a node of that name.
    pub async fn add(&self, node: NodeId, deadline: Duration) -> Result<FromNode<Height>, ClientError> {
        let until = moment_after(Instant::now(), deadline);
        let left = || until.saturating_duration_since(Instant::now());
        let mut waits_for = None;
        loop {
            let is_last = left() <= POLL_INTERVAL;
            let seen = async { self.member_seen_by_peer(node, &self.direct_status().await?, left()).await };
            match seen.await {
                Ok((contact, member)) => match self.try_to_add(node, contact, member, until).await? {
                    AdditionProgress::Done(height) => {
                        self.wait_until_serving(node, height, until).await?;
                        return Ok(FromNode { node: contact, told: height });
                    }
                    AdditionProgress::Waits(error) => waits_for = Some(error),
                    AdditionProgress::Asked => continue,
                },
                // The nodes restart while a node is added.
                Err(error) => waits_for = waits_for.or(Some(error)),
            }
            if let Some(error) = waits_for.take_if(|_| is_last) {
                return Err(error);
            }
            sleep(POLL_INTERVAL.min(left())).await;
        }
    }

    async fn has_connected_with_other_ledger(&self, node: NodeId) -> bool {
        let report = self.direct_status().await.unwrap_or_default();
        report.believed().flat_map(|status| &status.access).any(|access| access.foreign.contains(&node))
    }

    /// Takes the next step of [`Client::add`]. `member` is what `contact` knows of the node.
    async fn try_to_add(
        &self,
        node: NodeId,
        contact: NodeId,
        member: Option<MemberStatus>,
        until: Instant,
    ) -> Result<AdditionProgress, ClientError> {
        let waits = |text| Ok(AdditionProgress::Waits(failed(contact, FailureCode::NotReady, text)));

        // The contact has not seen the node. The change is sent anyway, so that a client without the right fails now.
        let Some(MemberStatus { heir, joined, outside, peer, .. }) = member else {
            self.check_objections(contact, CallBody::Add { node, store: NO_STORE, within_ms: 0 }).await?;
            if self.has_connected_with_other_ledger(node).await {
                return waits(format!(
                    "{node} has connected with a store of another ledger, because its --opening, --genesis or \
                     --founders differs from that of the others. Stop it, correct its settings, and start it with an \
                     empty store."
                ));
            }
            return waits(format!(
                "{node} has not connected to {contact}. Start it with the file from paxbank invite, or with \
                 --founders, a --peer for {contact}, and the same --opening or --genesis as the others. Its log shows \
                 what is wrong."
            ));
        };

        let exists = || {
            let text =
                format!("The bank already has a node {node}. If it has lost its store, use paxbank members replace.");
            failed(contact, FailureCode::BadCall, text)
        };
        match peer {
            // A node of this name has left the bank.
            _ if heir.is_some() => Err(failed(contact, FailureCode::BadCall, name_is_used_up(node))),
            // The node has been added, by this call or an earlier one. It only remains to wait until it is connected.
            PeerStatus { newcomer: None, away_ms, .. } if joined > Height(0) => match away_ms {
                None => Ok(AdditionProgress::Done(joined)),
                Some(_) => {
                    waits(format!("{node} has been a member since block {joined}, but is not reachable. Start it."))
                }
            },
            // The node is no member, and has tried to connect: ask the bank to add it with that store.
            PeerStatus { newcomer: Some(store), .. } if outside => {
                let ask = |within| CallBody::Add { node, store, within_ms: millis(within) };
                match self.change(contact, until, ask).await {
                    Err(error) if matches!(error, ClientError::Failed(_)) || Instant::now() >= until => Err(error),
                    // All nodes restart then, and the next poll shows the result.
                    _ => {
                        sleep_until(until.min(Instant::now() + POLL_INTERVAL)).await;
                        Ok(AdditionProgress::Asked)
                    }
                }
            }
            // The contact has read the members before the block that adds the node, and its links after that block.
            _ if outside => waits(format!("{contact} has not finished adding {node}. Try again.")),
            // The node is a member, and shows no other store than its known one. It may just have been added, and the
            // contact's link has not caught up, so poll again.
            PeerStatus { newcomer, store, .. } if newcomer == store => Ok(AdditionProgress::Waits(exists())),
            // The name is taken: by a founder of the bank, or by a member that now shows another store.
            _ => Err(exists()),
        }
    }
}
