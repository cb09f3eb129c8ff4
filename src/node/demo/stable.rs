//! Decides whether the nodes of a demo have finished reacting to a crash, a restart or a change of the network.

use std::collections::{BTreeMap, BTreeSet};

use super::{Link, TcpProxy};
use crate::types::NodeId;
use crate::wire::client::{State, Status};

/// Returns true if exactly those nodes are connected that can be, and each node with a quorum has caught up.
///
/// `running` has the status of each node that is not killed.
pub(super) fn is_stable(running: &BTreeMap<NodeId, Status>, wires: &BTreeMap<Link, TcpProxy>) -> bool {
    let removed: BTreeSet<_> = running.values().flat_map(|status| status.heirs.keys()).collect();
    let takes_part = |status: &Status| status.state != State::Stopped && !removed.contains(&status.node);

    wires.iter().all(|((from, to), wire)| {
        let Some(node) = running.get(from).filter(|node| takes_part(node)) else { return true };
        let peer = match running.get(to) {
            Some(peer) if !wire.is_cut() => peer,
            _ => return !node.peers_up.contains(to),
        };

        // Two sites without a vote never connect to each other.
        let both_are_shops = [node, peer].iter().any(|status| status.is_shop(*from) && status.is_shop(*to));
        both_are_shops || !takes_part(peer) || (has_lasting_link(node, *to, wire) && has_caught_up(node, peer))
    })
}

/// Returns true if a node has a connection to a peer that is not about to be replaced.
///
/// Of two nodes, the one with the smaller name dials. An isolated voter also dials out of turn, and its peer soon
/// replaces that connection with its own.
fn has_lasting_link(node: &Status, peer: NodeId, wire: &TcpProxy) -> bool {
    let is_out_of_turn = node.node > peer && !node.is_shop(node.node) && wire.is_in_use();
    node.peers_up.contains(&peer) && !is_out_of_turn
}

/// Returns true if a node serves clients with all blocks of a peer, or lacks the quorum that it needs for that.
fn has_caught_up(node: &Status, peer: &Status) -> bool {
    !node.reaches_majority() || (node.state == State::Ready && node.height >= peer.height)
}
