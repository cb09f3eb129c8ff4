use super::*;
use crate::node::testing::node;
use crate::paxos::liaison::{Roster, SiteState};
use crate::paxos::roles::LinkChanged;

const EPOCH: Epoch = Epoch { number: 1, token: 7 };

/// Returns the shop S, with links to the voters A and B.
fn shop() -> ShopSide {
    let mut shop = ShopSide::new(node("S"), EPOCH, &["A", "B", "C"].map(node).into(), Height(4), None);
    for peer in ["A", "B"].map(node) {
        shop.handle(ToLiaison::LinkChanged(LinkChanged { peer, up: true, votes: true }));
    }
    shop
}

fn sent(steps: Steps) -> Vec<RoleMessage> {
    steps.into_iter().filter_map(|step| if let RoleStep::Send(message) = step { Some(message) } else { None }).collect()
}

fn settle(voter: &str, count: u64, only: Option<BTreeSet<NodeId>>) -> RoleMessage {
    RoleMessage::TransmitShop(node(voter), ShopMessage::Settle(Settle { number: Serial { epoch: EPOCH, count }, only }))
}

fn settled(count: u64, not_heard: &str) -> ToLiaison {
    let (number, not_heard) = (Serial { epoch: EPOCH, count }, Some([node(not_heard)].into()));
    ToLiaison::Delivered(node("A"), ShopMessage::Settled(Settled { number, height: Height(4), not_heard }))
}

/// Returns a roster of A, in which the shop T is on.
fn roster(since: u64, count: u64, has_majority: bool) -> ToLiaison {
    let sites = [(node("T"), SiteState { is_on: true, ..SiteState::default() })].into();
    let roster = Roster { version: Serial { epoch: EPOCH, count }, since, has_majority, sites };
    ToLiaison::Delivered(node("A"), ShopMessage::Roster(roster))
}

#[test]
fn d1_an_answer_covers_no_request_that_came_after_its_settle() {
    let mut shop = shop();
    assert_eq!(sent(shop.handle(ToLiaison::Delegate(Demand::AllLogs(3)))), [settle("A", 1, None)]);
    assert_eq!(sent(shop.handle(ToLiaison::Delegate(Demand::AllLogs(5)))), []);
    let outcome = CollectionOutcome { began: 3, not_heard: Some([node("T")].into()) };
    assert_eq!(sent(shop.handle(settled(1, "T"))), [RoleMessage::DelegationDone(outcome)]);
}

#[test]
fn d1_a_shop_that_was_not_heard_refuses_nothing() {
    let mut shop = shop();
    shop.handle(ToLiaison::Delegate(Demand::AllLogs(3)));
    let outcome = CollectionOutcome { began: 3, not_heard: None };
    assert_eq!(sent(shop.handle(settled(1, "S"))), [RoleMessage::DelegationDone(outcome)]);
}

#[test]
fn d1_an_order_whose_money_does_not_come_gets_a_collection_of_all_logs() {
    let mut shop = shop();
    for count in 1..=4 {
        let asked = sent(shop.handle(ToLiaison::Delegate(Demand::Money { oldest: 1, last: count })));
        assert_eq!(asked, [settle("A", count, (count < 4).then(BTreeSet::new))]);
        shop.handle(settled(count, "T"));
    }
}

#[test]
fn d2_a_voter_without_a_majority_is_left_at_once_and_brings_no_money() {
    let mut shop = shop();
    shop.handle(ToLiaison::Delegate(Demand::AllLogs(3)));
    let messages = sent(shop.handle(roster(0, 1, false)));
    assert_eq!(messages[0], RoleMessage::Reachable(vec![(node("A"), false), (node("T"), false)]));
    assert_eq!(messages[2..], [settle("B", 1, None)]);
}

#[test]
fn d2_a_roster_that_is_late_or_follows_a_lost_one_changes_nothing() {
    let mut shop = shop();
    shop.handle(roster(0, 2, true));
    assert_eq!(sent(shop.handle(roster(0, 1, false))), []);
    assert_eq!(sent(shop.handle(roster(3, 4, false))), []);
    let request = ShopMessage::RosterRequest { has: Some(Serial { epoch: EPOCH, count: 2 }) };
    assert_eq!(sent(shop.view.poll())[0], RoleMessage::TransmitShop(node("A"), request));
}

#[test]
fn d9_routine_goes_to_the_voter_and_delays_no_urgent_demand() {
    let mut shop = shop();
    shop.handle(roster(0, 1, true));
    let routine = RoleMessage::TransmitShop(node("A"), ShopMessage::Routine {});
    assert_eq!(sent(shop.handle(ToLiaison::Delegate(Demand::Routine))), [routine]);
    assert_eq!(sent(shop.handle(ToLiaison::Delegate(Demand::OwnLog))), [settle("A", 1, Some(BTreeSet::new()))]);
}

#[test]
fn s13_a_shop_offers_its_log_again_while_its_settlement_goes_on() {
    let mut shop = shop();
    let ballot = Ballot { round: 1, node: node("A") };
    shop.handle(ToLiaison::Promised(ballot));
    assert_eq!(sent(shop.handle(ToLiaison::Delegate(Demand::OfferAgain))), [], "no settlement has begun");

    shop.handle(ToLiaison::Delegate(Demand::AllLogs(3)));
    let implied = Prepare { ballot, height: Height(5), collection: CollectionNumber::UNASKED };
    let offer = RoleMessage::Delivered(node("A"), implied.into());
    assert_eq!(sent(shop.handle(ToLiaison::Delegate(Demand::OfferAgain))), [offer]);

    let outcome = CollectionOutcome { began: 3, not_heard: Some([node("T")].into()) };
    assert_eq!(sent(shop.handle(settled(1, "T"))), [RoleMessage::DelegationDone(outcome)]);
}
