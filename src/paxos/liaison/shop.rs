//! The liaison of a *shop*, a site without a vote. It has a voter settle in its place, and waits for one settlement at
//! a time (D1). There are four ways, from the cheapest on:
//!
//! - If nobody waits, it sends ROUTINE. The voter collects the logs of all such shops on one *beat* (D9).
//! - If a client waits only for the shop's own entries, it *offers* its log to the voter that has the ballot.
//! - If an order lacks money, the shop asks other sites for it (PULL). A single such *giver* offers its move (S13).
//!   Otherwise SETTLE names the givers, and the voter collects only their logs.
//! - Before an order is refused, SETTLE asks for the logs of all nodes.
//!
//! The voter answers SETTLE with SETTLED, which has a height. The shop's ledger gets the outcome once it has the blocks
//! up to that height. A *roster* is a voter's report of the sites to which it has links.

use std::collections::BTreeSet;

use super::view::ShopView;
use super::{LiaisonTimer, Pull, Serial, Settle, Settled, ShopMessage, Steps, send};
use crate::ledger::home::Demand;
use crate::ledger::{ArrivalNumber, Lack};
use crate::paxos::roles::{RoleMessage, RoleStep, ToLiaison};
use crate::paxos::{CollectionOutcome, Prepare};
use crate::types::{Ballot, CollectionNumber, Epoch, Height, NodeId};

/// Number of settlements for an order that ask only the sites with its money: one opens the remote part, one brings the
/// money, and one is in reserve.
const GATHERINGS_MAX: u32 = 3;

/// Number of silent repetitions after which a shop turns to the next voter. It doubles with each turn, because the
/// voter may only wait for a slow site.
const SILENCES_MIN: u32 = 3;
const SILENCES_MAX: u32 = 24;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ShopSide {
    me: NodeId,
    pub(super) view: ShopView,
    height: Height,
    /// The last ballot of another node that this shop's acceptor has promised.
    promised: Option<Ballot>,
    /// True while the proposer of that ballot is believed to have it, and so to take offers (R6).
    takes_offers: bool,
    /// The voter to ask first. All shops prefer the proposer, so that voters do not compete for the ballot.
    preferred: NodeId,
    last_number: Serial,
    /// The sites that were asked for the money of waiting orders since the last SETTLE.
    givers: BTreeSet<NodeId>,
    /// The oldest order that waits for money.
    oldest: ArrivalNumber,
    /// Number of settlements that were started while that order was the oldest.
    settlements_for_oldest: u32,
    phase: ShopPhase,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ShopPhase {
    Quiet,
    /// The log was offered for the next height.
    Offered,
    /// A SETTLE waits for its answer.
    Asking(OpenSettle),
    /// SETTLED has arrived, and this shop lacks blocks up to its height.
    Applying(Height, CollectionOutcome),
}

/// A SETTLE without an answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OpenSettle {
    settle: Settle,
    /// The last request that had arrived when the SETTLE got its number (R9).
    began: ArrivalNumber,
    /// The voter that was asked last. `None` while the shop is cut off.
    voter: Option<NodeId>,
    /// Number of repetitions since that voter's last PREPARE.
    silences: u32,
    silences_max: u32,
    /// True once the SETTLE had to be repeated.
    is_overdue: bool,
}

/// Lets the ledger look at its orders again. It refuses none, and asks for the money that they lack by now.
fn no_result() -> RoleStep<LiaisonTimer> {
    RoleStep::Send(RoleMessage::DelegationDone(CollectionOutcome { began: 0, not_heard: None }))
}

impl ShopSide {
    pub(super) fn new(
        me: NodeId,
        epoch: Epoch,
        voters: &BTreeSet<NodeId>,
        height: Height,
        promised: Option<Ballot>,
    ) -> Self {
        let proposer = promised.and_then(|ballot| voters.get(&ballot.node));
        Self {
            me,
            view: ShopView::new(me, voters.clone()),
            height,
            promised,
            takes_offers: false,
            preferred: proposer.or(voters.first()).copied().unwrap_or(me),
            last_number: Serial { epoch, count: 0 },
            givers: BTreeSet::new(),
            oldest: 0,
            settlements_for_oldest: 0,
            phase: ShopPhase::Quiet,
        }
    }

    pub(super) fn handle(&mut self, message: ToLiaison) -> Steps {
        let mut steps = Vec::new();
        match message {
            ToLiaison::Delegate(demand) => steps = self.on_demand(demand),
            ToLiaison::DelegatePull(giver, lacks) => steps.push(self.pull(giver, lacks)),

            ToLiaison::Delivered(voter, ShopMessage::Settled(settled)) => steps = self.on_settled(voter, settled),
            ToLiaison::Delivered(voter, ShopMessage::Roster(roster)) => steps = self.view.on_roster(voter, roster),
            ToLiaison::Delivered(voter, ShopMessage::Allowance(notice)) => {
                steps = self.view.set_held(voter, notice.is_held)
            }

            ToLiaison::Chosen(height) => steps = self.on_chosen(height),
            ToLiaison::Promised(ballot) => {
                self.promised = Some(ballot);
                self.takes_offers = true;
                self.preferred = ballot.node;
                steps = self.replace_offer();
            }
            ToLiaison::Idle => steps = self.replace_offer(),
            ToLiaison::Prepare(from) => match &mut self.phase {
                ShopPhase::Asking(open) if open.voter == Some(from) => open.silences = 0,
                _ => {}
            },

            // A roster may have named the site before the ledger knew it.
            ToLiaison::SiteAdded(site) => steps = self.view.report([site]),
            ToLiaison::LinkChanged(link) => {
                // The proposer may have restarted.
                self.takes_offers &= link.up || self.promised.is_none_or(|ballot| ballot.node != link.peer);
                steps = self.view.on_link(link.peer, link.up);
            }
            _ => {}
        }

        steps.extend(self.find_voter());
        steps
    }

    /// Starts a settlement, unless one is in progress. At its end the ledger can ask again.
    fn on_demand(&mut self, demand: Demand) -> Steps {
        let is_settling = self.phase != ShopPhase::Quiet;
        match demand {
            // A quiet shop is about to get a demand that offers the same entries.
            Demand::OfferAgain if is_settling => self.offer_step().into_iter().collect(),
            Demand::OfferAgain => Vec::new(),
            _ if is_settling => Vec::new(),

            // The shop does not wait for the beat. If that fails, the age of the log leads to another demand.
            Demand::Routine => self.contact().map(|voter| send(voter, ShopMessage::Routine {})).into_iter().collect(),
            Demand::OwnLog => self.offer().unwrap_or_else(|| self.ask(None)),
            Demand::Money { oldest, last } => {
                // If asking only the givers has not helped the oldest order, it needs all logs, to be refused.
                let earlier = if self.oldest == oldest { self.settlements_for_oldest } else { 0 };
                self.oldest = oldest;
                self.settlements_for_oldest = earlier.saturating_add(1);
                let needs_all_logs = self.settlements_for_oldest > GATHERINGS_MAX;
                self.ask(needs_all_logs.then_some(last))
            }
            Demand::AllLogs(last) => self.ask(Some(last)),
        }
    }

    /// Offers the log, and waits for the next block. Returns `None` if no proposer is known to take offers.
    fn offer(&mut self) -> Option<Steps> {
        let step = self.offer_step()?;
        self.phase = ShopPhase::Offered;
        Some(vec![step, RoleStep::Own(LiaisonTimer::Repeat)])
    }

    /// Has the acceptor send the log, as if the proposer had asked for it (R6).
    fn offer_step(&self) -> Option<RoleStep<LiaisonTimer>> {
        let ballot = self.ballot_for_offers()?;
        let prepare = Prepare { ballot, height: self.height.next(), collection: CollectionNumber::UNASKED };
        Some(RoleStep::Send(RoleMessage::Delivered(ballot.node, prepare.into())))
    }

    /// Sends SETTLE in place of an offer that the proposer may have dropped.
    fn replace_offer(&mut self) -> Steps {
        if self.phase == ShopPhase::Offered { self.ask(None) } else { Vec::new() }
    }

    /// Sends a new SETTLE. With `began`, it asks for all logs, so that requests up to that number can be refused.
    /// Without, it asks only for the logs of this shop and its givers.
    fn ask(&mut self, began: Option<ArrivalNumber>) -> Steps {
        self.last_number.count += 1;
        let givers = std::mem::take(&mut self.givers);
        let open = OpenSettle {
            settle: Settle { number: self.last_number, only: began.is_none().then_some(givers) },
            began: began.unwrap_or_default(),
            voter: self.contact(),
            silences: 0,
            silences_max: SILENCES_MIN,
            is_overdue: false,
        };
        let steps = open.send();
        self.phase = ShopPhase::Asking(open);
        steps
    }

    /// Sends PULL through the voter that gets the SETTLE, so that it reaches the giver before the PREPARE.
    fn pull(&mut self, giver: NodeId, lacks: Vec<Lack>) -> RoleStep<LiaisonTimer> {
        if lacks.iter().any(Lack::precedes_collection) {
            self.givers.insert(giver);
        }
        match self.contact().and_then(|contact| self.view.way_to(giver, contact)) {
            Some(voter) => send(voter, ShopMessage::Pull(Pull { by: self.me, giver, lacks })),
            None => RoleStep::Send(RoleMessage::Lacks(giver, lacks)),
        }
    }

    fn on_settled(&mut self, voter: NodeId, Settled { number, height, not_heard }: Settled) -> Steps {
        let ShopPhase::Asking(open) = &self.phase else { return Vec::new() };
        if open.settle.number != number {
            return Vec::new();
        }
        self.takes_offers |= self.promised.is_some_and(|ballot| ballot.node == voter);
        // Without this shop's log, the chain may lack the very entries for which an order waits.
        let not_heard = not_heard.filter(|not_heard| !not_heard.contains(&self.me));
        self.phase = ShopPhase::Applying(height, CollectionOutcome { began: open.began, not_heard });
        self.end_if_applied()
    }

    fn on_chosen(&mut self, height: Height) -> Steps {
        self.height = self.height.max(height);
        match &self.phase {
            ShopPhase::Offered => self.end(no_result()),
            // A refusal may wait for seconds for a site that hangs. Other customers get their money meanwhile.
            ShopPhase::Asking(open) if open.is_overdue => vec![no_result()],
            _ => self.end_if_applied(),
        }
    }

    fn end_if_applied(&mut self) -> Steps {
        match &self.phase {
            ShopPhase::Applying(height, outcome) if *height <= self.height => {
                self.end(RoleStep::Send(RoleMessage::DelegationDone(outcome.clone())))
            }
            _ => Vec::new(),
        }
    }

    fn end(&mut self, result: RoleStep<LiaisonTimer>) -> Steps {
        self.phase = ShopPhase::Quiet;
        vec![result]
    }

    /// Handles the end of [`LiaisonTimer::Repeat`]: repeats what has got no answer.
    pub(super) fn on_silence(&mut self) -> Steps {
        match &mut self.phase {
            ShopPhase::Quiet => Vec::new(),
            ShopPhase::Offered => self.ask(None),
            ShopPhase::Applying(height, _) => vec![RoleStep::Send(RoleMessage::Gap(*height))],
            ShopPhase::Asking(open) => {
                open.silences += 1;
                open.is_overdue = true;
                // After too many repetitions, turn to the next voter that can serve.
                if open.silences >= open.silences_max
                    && let Some(silent) = open.voter
                    && let Some(next) = self.view.serving_voters(silent).nth(1)
                {
                    self.preferred = next;
                    open.voter = Some(next);
                    open.silences = 0;
                    open.silences_max = SILENCES_MAX.min(2 * open.silences_max);
                }
                open.send().into_iter().chain([no_result()]).collect()
            }
        }
    }

    /// Turns to another voter if the one that this shop waits for has no link or no majority.
    fn find_voter(&mut self) -> Steps {
        let contact = self.contact();
        let takes_offers = self.ballot_for_offers().is_some();
        match &mut self.phase {
            ShopPhase::Offered if !takes_offers => self.ask(None),
            ShopPhase::Asking(open) if !open.voter.is_some_and(|voter| self.view.serves(voter)) => {
                open.voter = contact;
                open.silences = 0;
                open.send()
            }
            _ => Vec::new(),
        }
    }

    /// Returns the voter to ask now: the preferred one if it can serve, or else the next.
    fn contact(&self) -> Option<NodeId> {
        self.view.serving_voters(self.preferred).next()
    }

    fn ballot_for_offers(&self) -> Option<Ballot> {
        self.promised.filter(|ballot| self.takes_offers && self.contact() == Some(ballot.node))
    }
}

impl OpenSettle {
    fn send(&self) -> Steps {
        let Some(voter) = self.voter else { return Vec::new() };
        vec![send(voter, ShopMessage::Settle(self.settle.clone())), RoleStep::Own(LiaisonTimer::Repeat)]
    }
}

#[cfg(test)]
mod tests;
