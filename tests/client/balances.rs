//! Tests of a balance whose sites answer from different chains (S12), or not at all (A7).

use std::assert_matches;
use std::time::Duration;

use paxos_banking::ledger::{AccountState, PartBalance, WholeBalance};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, Seq};
use paxos_banking::wire::client::{CallBody, ReadLevel, ReplyBody};
use serde_json::json;

use crate::commands::json_of;
use crate::node::{Act, Bank, Node, client, node, status};

/// The height of a chain, and what it has of the card at A, B and C. Each block has entries of all sites.
type Chain = (u64, [u64; 3]);

/// Starts a site without unsettled entries. It answers from these chains in turn, and stays with the last one.
fn site(bank: &mut Bank, name: &'static str, chains: &[Chain]) -> Node {
    let mut chains = chains.to_vec();
    bank.start(name, move |call| {
        assert_matches!(call.ask, CallBody::WholeBalance { .. }, "{call:?}");
        let (height, amounts) = if chains.len() > 1 { chains.remove(0) } else { chains[0] };
        let part = |(account, amount): (&str, u64)| {
            let (account, amount): (AccountId, _) = (account.parse().unwrap(), Amount::new(amount));
            let mut part = PartBalance::new(account, account.home(), amount, Amount::ZERO, Seq(height));
            part.spendable = (account.home() == node(name)).then_some(amount);
            part
        };
        let parts: Vec<_> = ["card@A", "card..A@B", "card..A@C"].into_iter().zip(amounts).map(part).collect();
        let balance = WholeBalance::new(parts[0].account, Height(height), AccountState::Open, parts);
        let peers_up = ["A", "B", "C"].into_iter().filter(|peer| *peer != name).map(node).collect();
        vec![Act::Send(ReplyBody::WholeBalance { balance, peers_up })]
    })
}

/// Returns `total` and `can_spend` of the card, if A, B and C answer from these chains.
async fn balance(chains: [&[Chain]; 3]) -> serde_json::Value {
    let mut bank = Bank::new().await;
    let sites = [("A", 0), ("B", 1), ("C", 2)].map(|(name, index)| site(&mut bank, name, chains[index]));
    let (status, balance) = json_of(&["balance", "card@A", "--nodes", &sites[0].address]).await;
    assert_eq!(status, 0, "{balance}");
    json!([balance["total"], balance["can_spend"]])
}

#[tokio::test]
async fn s12_blocks_of_other_customers_do_not_change_what_a_card_can_spend() {
    let idle = [50, 30, 20];
    assert_eq!(balance([&[(5, idle)], &[(6, idle)], &[(7, idle)]]).await, json!([100, 100]));
}

#[tokio::test]
async fn s12_sites_are_asked_again_if_a_block_has_changed_the_card_between_their_answers() {
    let (before, after_payment, after_gift) = ((5, [50, 30, 20]), (6, [50, 25, 20]), (6, [10, 70, 20]));
    assert_eq!(balance([&[before, after_payment], &[after_payment], &[after_payment]]).await, json!([95, 95]));
    assert_eq!(balance([&[before, after_gift], &[after_gift], &[before, after_gift]]).await, json!([100, 100]));
}

#[tokio::test]
async fn s12_a_gift_never_counts_twice_if_the_sites_stay_on_different_chains() {
    let (before, after_gift) = ((5, [50, 30, 20]), (6, [10, 70, 20]));
    assert_eq!(balance([&[before], &[after_gift], &[before]]).await, json!([100, 70]));
}

/// Reads the card at C while its home is silent. C reports a link to the home in so many statuses, and then none.
async fn read_beside_silent_home(mut statuses_with_link: u32, deadline: Duration) -> NodeId {
    let mut bank = Bank::new().await;
    let card: AccountId = "card@A".parse().unwrap();
    let welcome = bank.welcome("C");
    let _home = bank.start("A", |_| Vec::new());
    let own_site = bank.start_bare("C", move |call| {
        let reply = match call.ask {
            CallBody::Hello { .. } => ReplyBody::Welcome(welcome.clone()),
            CallBody::Status => {
                let mut status = status(node("C"), &welcome);
                status.peers_up.extend((statuses_with_link > 0).then(|| node("A")));
                statuses_with_link = statuses_with_link.saturating_sub(1);
                ReplyBody::Status(status)
            }
            _ => {
                assert_eq!(statuses_with_link, 0, "a home with a link may only be slow");
                let part = PartBalance::new(card, node("A"), Amount::new(50), Amount::ZERO, Seq(1));
                let balance = WholeBalance::new(card, Height(1), AccountState::Open, vec![part]);
                ReplyBody::WholeBalance { balance, peers_up: [].into() }
            }
        };
        vec![Act::Send(reply)]
    });
    client([&own_site.address]).whole_balance(card, ReadLevel::Local, deadline).await.unwrap().node
}

#[tokio::test]
async fn a7_the_own_site_answers_once_it_has_noticed_the_silent_line() {
    assert_eq!(read_beside_silent_home(3, Duration::from_secs(20)).await, node("C"));
}

#[tokio::test]
async fn a7_a_short_deadline_leaves_time_for_the_own_site() {
    assert_eq!(read_beside_silent_home(0, Duration::from_secs(1)).await, node("C"));
}
