//! The settings that voters pass on to the other nodes: the addresses of the voters, their access file, and the
//! withdrawn certificates (D4).
//!
//! So a shop (a site without a vote) needs no copy of these by hand. It uses the access file that a majority of the
//! voters has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use actix::{Context, Handler};

use super::TcpNetwork;
use super::frames::{Frame, Notice, VoterSettings};
use crate::actors::board::{ReplaysKnown, SiteEvent};
use crate::ledger::voters::VOTERS_MAX;
use crate::types::NodeId;
use crate::types::text::is_address;

/// Interval at which a voter looks for peers that lack its present settings.
pub(super) const SETTINGS_INTERVAL: Duration = Duration::from_millis(500);

/// The addresses at which each voter may accept peers. Voters can know each other under different ones.
pub(crate) type VoterAddresses = BTreeMap<NodeId, BTreeSet<String>>;

/// The last settings of the voters to which a node is connected.
#[derive(Clone, Debug, Default)]
pub(crate) struct ToldSettings {
    /// The number of all voters.
    pub(crate) voters: usize,
    pub(crate) by_voter: BTreeMap<NodeId, Arc<VoterSettings>>,
    /// The addresses that a voter had when it first answered at its configured one. They name the same place from
    /// inside the voters' network, so a shop does not dial them (D5).
    pub(crate) aliases: VoterAddresses,
}

/// Returns the valid addresses in these settings.
pub(crate) fn addresses_in<'a>(settings: impl IntoIterator<Item = &'a VoterSettings>) -> VoterAddresses {
    let mut addresses = VoterAddresses::new();
    let all = settings.into_iter().flat_map(|settings| settings.voters.iter().take(VOTERS_MAX));
    for (voter, address) in all.filter(|(_, address)| is_address(address)) {
        addresses.entry(*voter).or_default().insert(address.clone());
    }
    addresses
}

impl ToldSettings {
    pub(crate) fn addresses(&self) -> VoterAddresses {
        addresses_in(self.by_voter.values().map(AsRef::as_ref))
    }

    /// Returns the access file that a majority of all voters has.
    pub(crate) fn agreed_access(&self) -> Option<&str> {
        let files = || self.by_voter.values().filter_map(|settings| settings.access.as_deref());
        files().find(|file| 2 * files().filter(|other| other == file).count() > self.voters)
    }
}

impl Handler<ReplaysKnown> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, ReplaysKnown(shops): ReplaysKnown, _: &mut Context<Self>) {
        self.replaying = shops;
    }
}

impl TcpNetwork {
    /// Returns the address under which this node knows each voter.
    pub(super) fn voter_addresses(&self) -> BTreeMap<NodeId, String> {
        let Some(bank) = &self.bank else { return BTreeMap::new() };
        let address = |voter: &NodeId| match *voter == self.me {
            true => Some(&bank.peers_at),
            false => self.configured.get(voter).or(bank.addresses.get(voter)),
        };
        bank.voters.iter().filter_map(|voter| Some((*voter, address(voter)?.clone()))).collect()
    }

    /// Sends the settings of this voter to the nodes of the bank that lack them.
    pub(super) fn pass_on_settings(&mut self) {
        let Some(bank) = self.bank.as_ref().filter(|bank| bank.voters.contains(&self.me)) else { return };

        let replaying = self.replaying.clone();
        let mut settings = VoterSettings { voters: self.voter_addresses(), replaying, ..VoterSettings::default() };
        if let Some(credentials) = self.access.as_ref().map(|access| access.now()) {
            settings.access = credentials.access_text();
            settings.withdrawn = credentials.withdrawn().iter().map(ToString::to_string).collect();
        }

        if settings != *self.settings {
            self.settings = Arc::new(settings);
            for connection in self.connections.values_mut() {
                connection.has_settings = false;
            }
        }

        for (peer, connection) in &mut self.connections {
            let is_trusted = || bank.nodes.contains(peer) && (connection.secured || self.access.is_none());
            if !connection.has_settings && is_trusted() {
                connection.has_settings = connection.queue.push(Frame::Notice(Notice::Settings(self.settings.clone())));
            }
        }
    }

    /// Takes the settings that a voter has sent, unless its connection lacks TLS although this node has certificates.
    pub(super) fn on_settings(&mut self, voter: NodeId, settings: Arc<VoterSettings>) {
        let Some(bank) = self.bank.as_ref().filter(|bank| bank.voters.contains(&voter)) else { return };
        if !self.connections.get(&voter).is_some_and(|connection| connection.secured || self.access.is_none()) {
            return;
        }

        self.told.voters = bank.voters.len();
        self.told.by_voter.retain(|voter, _| self.connections.contains_key(voter));
        self.told.by_voter.insert(voter, settings);

        let replaying = self.told.by_voter.values().flat_map(|settings| &settings.replaying);
        self.tell_board(SiteEvent::Replaying(replaying.copied().collect()));

        if let Some(access) = &self.access
            && !self.is_voter(self.me)
        {
            let withdrawn = self.told.by_voter.values().flat_map(|settings| &settings.withdrawn);
            access.set_withdrawn_by_voters(withdrawn.filter_map(|fingerprint| fingerprint.parse().ok()).collect());
        }

        let addresses = self.told.addresses().into_iter();
        self.told_addresses.extend(addresses.filter(|(voter, _)| self.ports.contains_key(voter)));
        let dialled = self.connections.get(&voter).and_then(|connection| connection.dialled.as_ref());
        if dialled.is_some() && dialled == self.configured.get(&voter) {
            let learnt = self.learnt_addresses(voter);
            self.told.aliases.entry(voter).or_insert(learnt);
        }

        if let Some(keeper) = &self.keeper {
            drop(keeper.send(self.told.clone()));
        }
    }
}
