//! The network of a scenario. It prints each message, and loses or delays those that the scenario names.

use std::collections::{BTreeMap, BTreeSet};

use actix::Recipient;
use paxos_banking::actors::message::{Connected, Incoming, Outgoing};
use paxos_banking::actors::narration::message_text;
use paxos_banking::node::Node;
use paxos_banking::paxos::Message;
use paxos_banking::types::{Amount, NodeId};

use super::inbox::Inbox;

/// The fate of a message that does not arrive at once.
#[derive(Clone, Copy)]
pub enum Fault {
    Lose,
    Delay,
}

/// One direction of the connection between two nodes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Link {
    from: NodeId,
    to: NodeId,
}

/// The links between the running nodes, and the messages on them.
pub struct Network {
    nodes: BTreeMap<NodeId, Node>,
    /// The groups of a partition. Nodes in none of them form another group.
    groups: Vec<Vec<NodeId>>,
    connected: BTreeSet<Link>,
    /// The faults by the messages that they hit, such as `A > B ACCEPT`.
    faults: BTreeMap<String, Fault>,
    sent: Inbox<Outgoing>,
    delayed: Vec<Outgoing>,
}

impl Network {
    pub fn new() -> Self {
        Self {
            nodes: BTreeMap::new(),
            groups: Vec::new(),
            connected: BTreeSet::new(),
            faults: BTreeMap::new(),
            sent: Inbox::new(),
            delayed: Vec::new(),
        }
    }

    /// Returns the receiver of the messages that a node sends.
    pub fn recipient(&self) -> Recipient<Outgoing> {
        self.sent.recipient()
    }

    pub fn attach(&mut self, node: Node) {
        self.nodes.insert(node.id(), node);
        self.update_links();
    }

    pub fn detach(&mut self, node: NodeId) {
        self.nodes.remove(&node);
        self.update_links();
    }

    /// Cuts the links between these groups, and heals all others.
    pub fn partition(&mut self, groups: Vec<Vec<NodeId>>) {
        self.groups = groups;
        self.update_links();
    }

    /// Applies a fault to all further messages of one kind on one link, such as `A > B ACCEPT`.
    pub fn add_fault(&mut self, fault: Fault, messages: &str) {
        self.faults.insert(messages.to_owned(), fault);
    }

    /// Ends all faults. The delayed messages arrive with the next delivery.
    pub fn end_faults(&mut self) {
        self.faults.clear();
        for message in self.delayed.drain(..) {
            self.sent.recipient().do_send(message);
        }
    }

    /// Delivers the messages that were sent since the last call, and prints them. Returns true if there were any.
    pub fn deliver(&mut self, output: &mut Vec<String>) -> bool {
        let mut messages = self.sent.take();
        messages.retain(|sent| self.connected.contains(&Link { from: sent.from, to: sent.to }));
        // The order in which the actors of different links happen to run is not part of a scenario.
        messages.sort_by_key(|sent| (sent.from, sent.to));
        let has_messages = !messages.is_empty();
        for sent in messages {
            let fault = self.faults.get(&format!("{} > {} {}", sent.from, sent.to, sent.message.name())).copied();
            output.extend(line(&sent, fault));
            match fault {
                None => self.nodes[&sent.to].links()[&sent.from].incoming.do_send(Incoming(sent.message)),
                Some(Fault::Delay) => self.delayed.push(sent),
                Some(Fault::Lose) => {}
            }
        }
        has_messages
    }

    /// Connects the running nodes of each group. Nodes notice a change at once, as with a broken TCP connection.
    fn update_links(&mut self) {
        let group = |node: NodeId| self.groups.iter().position(|group| group.contains(&node));
        let mut connected = BTreeSet::new();
        for &from in self.nodes.keys() {
            let peers = self.nodes.keys().filter(|to| **to != from && group(**to) == group(from));
            connected.extend(peers.map(|&to| Link { from, to }));
        }
        for link in connected.symmetric_difference(&self.connected) {
            if let Some(node) = self.nodes.get(&link.from) {
                node.links()[&link.to].connected.do_send(Connected(connected.contains(link)));
            }
        }
        self.connected = connected;
    }
}

/// Formats a message as the example does. Leaves out HELLO, unless it asks for money: then it is a PULL (S5).
fn line(sent: &Outgoing, fault: Option<Fault>) -> Option<String> {
    let text = match &sent.message {
        Message::Hello(hello) if hello.known.lacks.is_empty() => return None,
        Message::Hello(hello) => {
            let lacks = hello.known.lacks.iter().map(|lack| match lack.lacks {
                // No payment waits: the site asks ahead of need (S8).
                Amount::ZERO => format!("{} runs low", lack.to.whole()),
                missing => format!("{} lacks {missing}", lack.to.whole()),
            });
            format!("{} > {}  {:<17} {}", sent.from, sent.to, "PULL", lacks.collect::<Vec<_>>().join(", "))
        }
        _ => message_text(sent),
    };
    Some(match fault {
        None => format!("    {text}"),
        Some(Fault::Lose) => format!("    {text}  (LOST)"),
        Some(Fault::Delay) => format!("    {text}  (DELAYED)"),
    })
}
