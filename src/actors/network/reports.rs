//! Carries the reports of shops to the voters, and notices a second server with the key of a shop (D6).

use std::collections::BTreeMap;

use actix::{Addr, Context, Handler, Message as ActixMessage};
use futures_util::future::join_all;
use serde::de::IgnoredAny;

use super::connection::{Connection, Ended};
use super::frames::{Errand, Frame, Notice, StopReport};
use super::{NetworkTiming, TcpNetwork};
use crate::actors::board::SiteEvent;
use crate::actors::shared::task::Task;
use crate::paxos::Hello;
use crate::types::{Epoch, NodeId};
use crate::wire::access::Access;
use crate::wire::client::{SiteReport, State};

/// The present report of this shop. Unless it is due, only voters with a new link get it.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct SendReport {
    pub(crate) report: SiteReport,
    pub(crate) epoch: Epoch,
    pub(crate) is_due: bool,
}

impl Handler<SendReport> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, SendReport { report, epoch, is_due }: SendReport, _: &mut Context<Self>) {
        let Some(voters) = self.bank.as_ref().map(|bank| &bank.voters) else { return };
        if report.state != State::Stopped {
            for (_, link) in self.connections.iter_mut().filter(|(peer, _)| voters.contains(peer)) {
                if is_due || !link.has_report {
                    link.has_report = link.queue.push(Frame::Notice(Notice::Report(report.clone().into())));
                }
            }
        } else if is_due {
            let addresses = |voter: &NodeId| std::iter::repeat(*voter).zip(self.addresses_of(*voter));
            let voters = voters.iter().flat_map(addresses).collect();
            // The first frame of a connection must be short. Voters keep the floats that they know.
            let report = SiteReport { floats: BTreeMap::new(), overdrafts: None, access_file: None, ..report };
            let stop = StopReport { node: self.me, epoch: Some(epoch), report: report.into() };
            self.stop_report = Some(Task::spawn(stop.send(voters, self.access.clone(), self.timing)));
        }
    }
}

impl StopReport {
    /// Tries once to deliver the report to each of these voters, at its address.
    pub(crate) async fn send(self, voters: Vec<(NodeId, String)>, access: Option<Access>, timing: NetworkTiming) {
        let errand = &Errand::Stopped(self);
        let access = access.as_ref();
        let deliver = |(voter, address): (NodeId, String)| async move {
            let mut connection = Connection::dial(voter, &address, access, true, timing).await?;
            connection.send(errand).await?;
            // The voter closes the connection. If this side did so first, the voter could lose the frame.
            connection.read::<IgnoredAny>().await
        };
        join_all(voters.into_iter().map(deliver)).await;
    }

    /// Takes the report at a voter. In a bank with certificates, the shop needs one of its name.
    pub(super) async fn accept(self, mut connection: Connection, network: &Addr<TcpNetwork>) -> Result<(), Ended> {
        if let Err(reason) = connection.check_identity(self.node) {
            return Err(connection.refuse(reason).await);
        }
        network.send(self).await.map_err(|_| Ended::Stopping)
    }
}

impl Handler<StopReport> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, StopReport { node, epoch, report }: StopReport, _: &mut Context<Self>) {
        match self.connections.get(&node) {
            // Somebody has tried to start the shop although it runs.
            Some(_) if epoch.is_none() => {}
            Some(link) if epoch != Some(link.epoch) => self.tell_board(SiteEvent::SecondServer(node)),
            _ => self.tell_board(SiteEvent::Reported(node, report)),
        }
    }
}

impl TcpNetwork {
    /// Tells the Board if a HELLO comes from another server than the link of its sender. A server that restarts keeps
    /// its store, and has a later epoch.
    pub(super) fn look_for_second_server(&self, hello: &Hello) {
        let Some(link) = self.connections.get(&hello.node) else { return };
        let is_same_or_later = hello.epoch == link.epoch || hello.epoch.number > link.epoch.number;
        let is_of_bank = self.bank.as_ref().is_some_and(|bank| bank.genesis.cluster() == hello.cluster);
        if is_of_bank && !(hello.incarnation == link.store && is_same_or_later) {
            self.tell_board(SiteEvent::SecondServer(hello.node));
        }
    }

    pub(super) fn tell_board(&self, event: SiteEvent) {
        if let Some(bank) = &self.bank {
            // The mailbox is bounded, because a shop can send any number of reports.
            drop(bank.site_events.try_send(event));
        }
    }
}
