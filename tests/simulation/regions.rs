//! Credits follow their customer to the site where she calls (S8), and are spent there before it lends (A5). A site
//! that hangs declines no sale that another one can fund (S5, A2).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Duration;

use actix::Actor as _;
use paxos_banking::actors::ledger::SubmitChecked;
use paxos_banking::actors::message::SubmitOrder;
use paxos_banking::client::Refusal;
use paxos_banking::ledger::{Answer, Details, Float, Leg, Order};
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use crate::advances::{now_ms, start_clock};
use crate::credits::Reply;
use crate::limited::{balance, sells};
use crate::lines::{Line, Lines};
use crate::network::Set;
use crate::orders::order;
use crate::seeds::Seeds;
use crate::shops::chain_of;
use crate::sites::{PATIENCE, Shops, node};
use crate::world::simulate;

/// The time in which all logs are settled by their age.
const SETTLED_WITHIN: Duration = Duration::from_secs(5);

/// The time in which a link measures its peer, even if a restart has lost some of its requests.
const MEASURED_WITHIN: Duration = Duration::from_secs(10);

/// Runs a scenario at the voter B, and at the shop `north`.
fn at_voter_and_shop(test: &str, scenario: impl AsyncFn(&mut Shops, NodeId) + Sync) {
    let seeds = Seeds::choose(2).divided_by(4).at_least(2);
    let run = async |seed: u64| {
        start_clock();
        let mut bank = chain_of(&["north", "south"].map(node), seed).await;
        for site in bank.0.nodes() {
            bank.0.set_clock(site, now_ms);
        }
        set_delay(&bank, Duration::from_millis(3)).await;
        sleep(MEASURED_WITHIN).await;
        scenario(&mut bank, node(if seed.is_multiple_of(2) { "B" } else { "north" })).await;
        bank.0.assert_no_violation();
    };
    crate::campaign(test, seeds, |seed| simulate(run(seed)), drop);
}

/// Gives all connections this delay, and makes them keep their order, as TCP does. Returns their directions.
async fn set_delay(bank: &Shops, delay: Duration) -> BTreeSet<(NodeId, NodeId)> {
    let line = Line { delay, lost_percent: 0, bytes_per_second: 100_000_000 };
    let mut lines = BTreeMap::new();
    for from in bank.0.nodes() {
        lines.extend(bank.0.nodes().into_iter().filter(|to| *to != from).map(|to| ((from, to), line)));
    }

    let directions = lines.keys().copied().collect();
    bank.0.set(Set::Lines(Lines::new(lines))).await;
    directions
}

/// Replaces all connections by slower ones, on which no peer counts as near.
async fn move_apart(bank: &Shops) {
    let directions = set_delay(bank, Duration::from_millis(15)).await;
    bank.0.set(Set::Cut(directions)).await;
    sleep(SETTLED_WITHIN).await;
    bank.0.set(Set::Cut(BTreeSet::new())).await;
    sleep(MEASURED_WITHIN).await;
}

/// Opens an account with these funds at each site. The first site is its home.
async fn open(bank: &Shops, name: &str, funds: &[(NodeId, u64)]) -> AccountId {
    let account = AccountId::new(name, funds[0].0).unwrap();
    for &(site, amount) in funds {
        let part = account.at(site).unwrap();
        bank.settle(part, part, 0).await;
        bank.settle(AccountId::of_node(node("A")), part, amount).await;
        sleep(Duration::from_millis(600)).await;
    }
    account
}

/// Opens the three accounts of a customer of A.
async fn open_wallet(bank: &Shops, customer: &str, funds: [u64; 3]) -> Vec<AccountId> {
    let mut wallet = Vec::new();
    for (kind, amount) in ["bonus", "plan", "packs"].into_iter().zip(funds) {
        wallet.push(open(bank, &format!("{kind}-{customer}"), &[(node("A"), amount)]).await);
    }
    wallet
}

/// Sends a till's payment or hold. Returns the payers that have paid, or the sites that a `cut_off` names.
async fn send(
    bank: &Shops,
    site: NodeId,
    payers: &[AccountId],
    price: u64,
    details: Details,
) -> Result<Vec<AccountId>, BTreeSet<NodeId>> {
    let id = bank.new_id();
    let till = AccountId::of_node(site);
    let request_of = |payer: &AccountId| order(id, payer.at(site).unwrap(), till, Amount::new(price), details.clone());
    let mut leg = Leg { others: payers[1..].iter().map(request_of).collect(), ..request_of(&payers[0]).into() };
    leg.manner.is_alone = true;
    leg.allowance.may_borrow = true;

    let (sender, answers) = oneshot::channel();
    let reply_to = Reply(Some(sender)).start().recipient();
    let submit = SubmitOrder { tag: 0, order: Order::Legs { legs: vec![leg], together: false }, reply_to };
    bank.0.accesses()[&site][0].service.ports.orders.send(SubmitChecked::from(submit)).await.unwrap();

    let answers = timeout(PATIENCE, answers).await.unwrap().unwrap();
    let (_, answer) = answers.iter().next().unwrap();
    match (&answer, answer.refusal()) {
        (Answer::Approved(_), _) if payers.len() == 1 => Ok(payers.to_vec()),
        (Answer::Approved(_), _) => Ok(answers.split().unwrap().parts.iter().map(|part| part.from.whole()).collect()),
        (_, Some(Refusal::CutOff { not_heard, .. })) => Err(not_heard.clone()),
        other => bank.0.fail(&format!("{payers:?} got {other:?} at {site}")),
    }
}

async fn pay(bank: &Shops, site: NodeId, payers: &[AccountId], price: u64) -> Result<Vec<AccountId>, BTreeSet<NodeId>> {
    send(bank, site, payers, price, Details::default()).await
}

fn funds_at(bank: &Shops, site: NodeId, accounts: &[AccountId]) -> Vec<u64> {
    accounts.iter().map(|account| balance(bank, account.at(site).unwrap())).collect()
}

#[test]
fn s8_half_of_each_account_follows_its_customer() {
    at_voter_and_shop("follows_its_customer", async |bank, region| {
        let mut hold = Details::default();
        hold.until_ms = Some(now_ms() + 3_600_000);

        let mut wallets = Vec::new();
        for (customer, details) in [("paying", Details::default()), ("holding", hold)] {
            let wallet = open_wallet(bank, customer, [100, 1_000, 3_000]).await;
            for _ in 0..2 {
                assert_eq!(send(bank, region, &wallet, 5, details.clone()).await, Ok(vec![wallet[0]]));
            }
            sleep(SETTLED_WITHIN).await;
            assert_eq!(funds_at(bank, region, &wallet), [if customer == "paying" { 40 } else { 50 }, 500, 1_500]);
            wallets.push(wallet);
        }

        let visitor = open_wallet(bank, "visitor", [100, 100, 100]).await;
        pay(bank, region, &visitor, 5).await.unwrap();
        sleep(SETTLED_WITHIN).await;
        assert_eq!(funds_at(bank, region, &visitor), [45, 0, 0], "a single call fetches nothing ahead");

        // The plan could pay at once, but the rest of the bonus comes first.
        assert_eq!(pay(bank, region, &wallets[0], 60).await, Ok(vec![wallets[0][0]]));

        for voter in ["A", "C"] {
            bank.0.kill(node(voter)).await;
        }
        for wallet in &wallets {
            assert!(pay(bank, region, wallet, 2_000).await.unwrap().ends_with(&wallet[1..]));
        }
    });
}

#[test]
fn s8_an_idle_balance_rests_while_two_regions_are_called() {
    at_voter_and_shop("an_idle_balance_rests", async |bank, region| {
        // No site can ever have eight times the price in the last two accounts.
        let wallet = open_wallet(bank, "ann", [5_000, 64, 3]).await;
        let regions = [region, node("C")];
        for round in 0..12 {
            for site in regions {
                assert_eq!(pay(bank, site, &wallet, 10).await, Ok(vec![wallet[0]]));
                sleep(SETTLED_WITHIN).await;
                if round >= 2 {
                    let mut funds = [node("A"), region, node("C")].map(|site| funds_at(bank, site, &wallet[1..]));
                    funds.sort();
                    assert_eq!(funds, [[16, 1], [16, 1], [32, 1]], "in round {round}");
                }
            }
        }
    });
}

/// Makes some calls at each region, and checks the funds of the last payer at A and at these regions.
async fn assert_funds_after_calls(bank: &Shops, regions: &[NodeId], payers: &[AccountId], expected: &[u64]) {
    for site in regions.repeat(4) {
        pay(bank, site, payers, 1).await.unwrap();
        sleep(SETTLED_WITHIN).await;
    }

    let sites = [&[node("A")], regions].concat();
    let funds: Vec<_> = sites.iter().flat_map(|site| funds_at(bank, *site, &payers[payers.len() - 1..])).collect();
    if funds != expected {
        bank.0.fail(&format!("S8: {sites:?} have {funds:?} instead of {expected:?}"));
    }
}

#[test]
fn s8_a_second_pack_moves_once_and_only_among_three_sites() {
    at_voter_and_shop("a_second_pack", async |bank, region| {
        let [a, c, south] = ["A", "C", "south"].map(node);
        let paying = open(bank, "paying", &[(a, 1_000), (region, 20)]).await;
        assert_funds_after_calls(bank, &[region], &[paying], &[500, 516]).await;

        let plan = open(bank, "plan", &[(a, 50), (region, 50), (c, 50)]).await;
        let idle = open(bank, "idle", &[(a, 1_000), (region, 20), (c, 20)]).await;
        for _ in 0..2 {
            assert_funds_after_calls(bank, &[region, c, a], &[plan, idle], &[500, 260, 280, 500]).await;
        }

        let shared = open(bank, "shared", &[(a, 1_000), (region, 20), (c, 20), (south, 20)]).await;
        assert_funds_after_calls(bank, &[region, c, south], &[shared], &[1_000, 16, 16, 16]).await;
    });
}

#[test]
fn a5_an_offline_site_lends_only_what_all_payers_lack() {
    at_voter_and_shop("lends_only_what_all_payers_lack", async |bank, site| {
        let float = open(bank, "float", &[(site, 100)]).await;
        bank.0.set_floats(site, vec![Float::new(float, Amount::new(10))]);
        let promo = open(bank, "promo", &[(node("A"), 50)]).await;
        let card = open(bank, "card", &[(node("A"), 1), (site, 20)]).await;
        for voter in ["A", "C"] {
            bank.0.kill(node(voter)).await;
        }

        for (price, expected) in [(5, vec![card]), (25, vec![promo, card])] {
            let paid = pay(bank, site, &[promo, card], price).await;
            if paid != Ok(expected) {
                bank.0.fail(&format!("A5: a sale of {price} was paid by {paid:?}"));
            }
        }
    });
}

/// Checks the result of `sale` while a site hangs, and lets the bank recover.
async fn while_hung<T: Debug + PartialEq>(
    bank: &mut Shops,
    hung: NodeId,
    expected: T,
    sale: impl AsyncFnOnce(&Shops) -> T,
) {
    bank.0.pause(hung, true);
    let result = sale(bank).await;
    if result != expected {
        bank.0.fail(&format!("{result:?} instead of {expected:?} while {hung} hangs"));
    }

    bank.0.pause(hung, false);
    sleep(SETTLED_WITHIN).await;
}

/// Returns pairs of a site that hangs and a healthy one. A is the usual proposer, and so the shop's contact.
fn hung_and_healthy() -> [[NodeId; 2]; 4] {
    [["C", "A"], ["A", "C"], ["south", "A"], ["C", "south"]].map(|pair| pair.map(node))
}

#[test]
fn s5_a_healthy_site_funds_a_sale_while_a_richer_one_hangs() {
    at_voter_and_shop("a_healthy_site_funds", async |bank, site| {
        for (number, [hung, healthy]) in hung_and_healthy().into_iter().enumerate() {
            let name = |kind: &str| format!("{kind}-{number}");
            let funds = [(healthy, 200), (hung, 300), (site, 1)];

            for (kind, funds) in [("regular", &funds[..]), ("visitor", &funds[..2])] {
                let card = open(bank, &name(kind), funds).await;
                while_hung(bank, hung, Ok(vec![card]), async |bank| pay(bank, site, &[card], 60).await).await;
            }

            let bonus = open(bank, &name("bonus"), &[(hung, 100)]).await;
            let plan = open(bank, &name("plan"), &[(healthy, 100)]).await;
            while_hung(bank, hung, Ok(vec![plan]), async |bank| pay(bank, site, &[bonus, plan], 60).await).await;

            // A payment without a till has no patience, but may have a short deadline.
            let card = open(bank, &name("online"), &funds).await;
            let sale = async |bank: &Shops| {
                let began = Instant::now();
                sells(bank, site, card, 60).await && began.elapsed() < Duration::from_millis(1_500)
            };
            while_hung(bank, hung, true, sale).await;
        }
    });
}

#[test]
fn s5_a_healthy_site_funds_a_sale_while_a_far_one_hangs_again() {
    at_voter_and_shop("a_far_one_hangs_again", async |bank, site| {
        move_apart(bank).await;
        let [hung, healthy] = ["C", "A"].map(node);
        let card = open(bank, "card", &[(healthy, 200), (hung, 300), (site, 1)]).await;

        bank.0.pause(hung, true);
        sleep(Duration::from_secs(3)).await;
        bank.0.pause(hung, false);
        sleep(Duration::from_secs(1)).await;

        while_hung(bank, hung, Ok(vec![card]), async |bank| pay(bank, site, &[card], 60).await).await;
    });
}

#[test]
fn a2_a_refusal_names_only_the_site_that_hangs() {
    at_voter_and_shop("names_only_the_site_that_hangs", async |bank, site| {
        for (number, [hung, healthy]) in hung_and_healthy().into_iter().enumerate() {
            let card = open(bank, &format!("card-{number}"), &[(healthy, 20), (hung, 300), (site, 1)]).await;
            while_hung(bank, hung, Err([hung].into()), async |bank| pay(bank, site, &[card], 60).await).await;
        }
    });
}
