//! Keeps the floats of a running node as its settings have them (A5, D5).

use actix::Recipient;
use tracing::info;

use super::Node;
use crate::actors::network::AnnounceFloats;
use crate::actors::shared::task::Task;
use crate::ledger::LEVEL_WITH_ADVANCES;
use crate::service::Service;

/// Gives the Ledger its floats now, and the Ledger and the network those after each change of the access file.
pub(super) fn follow_floats(node: Node, service: Service, network: Recipient<AnnounceFloats>) -> Task {
    let sources = service.ports.floats.clone();
    let mut changes = sources.access.clone();
    let mut in_force = sources.in_force(node.id());
    let announce = move |node: &Node, floats: &Vec<_>| {
        node.use_floats(floats.clone());
        network.do_send(AnnounceFloats(floats.clone()));
    };
    if !in_force.is_empty() {
        announce(&node, &in_force);
    }
    Task::spawn(async move {
        let mut preparing = None;
        loop {
            if !in_force.is_empty() {
                // An advance needs its level in the chain, which a site that is cut off could not raise (A5).
                let raise = || Task::spawn(service.clone().allow_level_when_ready(LEVEL_WITH_ADVANCES));
                preparing.get_or_insert_with(raise);
            }
            let Some(access) = &mut changes else { return std::future::pending().await };
            if access.next().await.is_none() {
                changes = None;
            }
            let floats = sources.in_force(node.id());
            if floats != in_force {
                let written: Vec<_> = floats.iter().map(ToString::to_string).collect();
                info!(advance = written.join(", "), "the access file has changed the limits of advances");
                announce(&node, &floats);
                in_force = floats;
            }
        }
    })
}
