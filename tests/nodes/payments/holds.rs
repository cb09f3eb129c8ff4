//! Tests of holds, of payments that are made together, and of frozen accounts.
//!
//! A hold reserves money for a later payment. A site is a node that can spend a share of another node's account.

use std::assert_matches;

use futures_util::future::join;
use paxos_banking::client::{Details, Order, Outcome, Transfer};
use paxos_banking::ledger::Wait;
use paxos_banking::types::Amount;
use serde_json::{Value, json};

use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::commands::{run_json, succeeds};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;

/// Runs a command that must be refused with exit status 1. Returns the code of the reason.
async fn refused(bank: &Bank, command: &str) -> String {
    let (status, answer) = run_json(bank, command).await;
    assert_eq!(status, 1, "{command}: {answer}");
    answer["reason"]["code"].as_str().or(answer["error"]["code"].as_str()).unwrap().to_owned()
}

async fn spendable(bank: &Bank, account: &str) -> u64 {
    succeeds(bank, &format!("balance {account} --read fresh")).await["spendable"].as_u64().unwrap()
}

#[tokio::test]
async fn a_partial_charge_frees_the_rest_of_a_hold_even_after_all_nodes_were_killed() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let hold = async |amount: u64| {
        let held = succeeds(&bank, &format!("hold A B {amount} --note room")).await;
        held["id"].as_str().unwrap().to_owned()
    };
    let (first, second) = (hold(60).await, hold(30).await);
    assert_eq!(refused(&bank, "transfer A C 11").await, "insufficient_funds");
    for name in NAMES {
        bank.kill(name).await;
    }
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    assert_eq!(spendable(&bank, "A").await, 10);
    let of = |holds: &Value| holds["holds"].as_array().unwrap().len();
    assert_eq!(succeeds(&bank, "holds A").await["holds"][0]["note"], "room");
    assert_eq!((of(&succeeds(&bank, "holds A").await), of(&succeeds(&bank, "holds B").await)), (2, 2));
    let statement = succeeds(&bank, "statement A").await;
    assert_eq!((&statement["settled"], of(&statement)), (&json!(100), 2), "{statement}");
    assert_eq!(refused(&bank, &format!("transfer A B 61 --from-hold {first}")).await, "more_than_held");
    assert_eq!(refused(&bank, &format!("transfer A C 1 --from-hold {first}")).await, "not_held");
    let paid = succeeds(&bank, &format!("transfer A B 45 --from-hold {first} --wait settled")).await;
    assert_eq!(spendable(&bank, "A").await, 25, "{paid}");
    assert_eq!(refused(&bank, &format!("transfer A B 1 --from-hold {first}")).await, "not_held");
    // The payee releases the hold.
    succeeds(&bank, &format!("release {second} B")).await;
    assert_eq!((spendable(&bank, "A").await, spendable(&bank, "B").await), (55, 145));
    assert_eq!(refused(&bank, &format!("release {second} A")).await, "not_held");
    assert_eq!(refused(&bank, "holds nobody@A").await, "unknown_account");
    succeeds(&bank, "verify").await;
}

#[tokio::test]
async fn a_hold_at_another_site_can_be_charged_without_naming_the_site() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let held = succeeds(&bank, "hold A B 70 --at C").await;
    assert_eq!(
        spendable(&bank, "A").await + succeeds(&bank, "balance A").await["elsewhere"]["C"].as_u64().unwrap_or(0),
        30
    );
    let (_, too_much) = run_json(&bank, "transfer A B 40").await;
    assert_eq!((&too_much["reason"]["spendable"], &too_much["reason"]["not_heard"]), (&json!(30), &json!([])));
    // The payee need not know the site of the hold, not even if the first answer was lost.
    let id = bank.client().new_id();
    let charge = format!("transfer A B 50 --from-hold {} --id {id} --wait settled", held["id"].as_str().unwrap());
    for _ in 0..2 {
        assert_eq!(succeeds(&bank, &format!("{charge} --reference stay-7")).await["origin"], json!("C"));
    }
    assert_eq!(succeeds(&bank, "balance B").await["settled"], json!(150));
    // A hold must not be reported as missing while the site that may have it cannot be reached.
    // C is cut off first, so that no block can have the hold. C still has the rest of the first hold.
    bank.set_around("C", Way::Cut);
    let held = succeeds(&bank, "hold A B 10 --at C --wait local").await["id"].as_str().unwrap().to_owned();
    bank.client_way("C").set(Way::Cut);
    let charge = format!("transfer A B 10 --from-hold {held}");
    let (status, output) = run_json(&bank, &format!("{charge} --deadline 1s")).await;
    assert_eq!(status, 3, "{output}");
    bank.set_around("C", Way::Open);
    bank.client_way("C").set(Way::Open);
    bank.all_ready().await;
    assert_eq!(succeeds(&bank, &charge).await["origin"], json!("C"));
}

#[tokio::test]
async fn a_second_hold_is_not_mistaken_for_the_first() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let id = bank.client().new_id();
    let hold = format!("hold A B 20 --id {id}");
    for _ in 0..2 {
        succeeds(&bank, &hold).await;
    }
    let in_a_month = format_time(id.unix_ms() + 30 * 24 * 3_600_000);
    succeeds(&bank, &format!("hold A B 20 --until {in_a_month}")).await;
    assert_eq!(run_json(&bank, &format!("{hold} --until {in_a_month}")).await.1["error"]["code"], json!("conflict"));
    let holds = succeeds(&bank, "holds A").await;
    let ids: Vec<_> = holds["holds"].as_array().unwrap().iter().map(|hold| hold["id"].as_str().unwrap()).collect();
    let charge =
        async |hold: &str| run_json(&bank, &format!("transfer A B 15 --from-hold {hold} --reference room-7")).await;
    let (first, again, other) = (charge(ids[0]).await, charge(ids[0]).await, charge(ids[1]).await);
    assert_eq!((first.0, &again.1["paid_before"]), (0, &first.1["id"]), "{again:?}");
    assert_eq!(other.1["error"]["code"], json!("conflict"), "nothing was paid for the second stay: {other:?}");
}

#[tokio::test]
async fn an_id_that_ended_a_hold_ends_no_other_one_also_after_its_home_was_started_again() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let mut holds = Vec::new();
    for _ in 0..4 {
        holds.push(succeeds(&bank, "hold A B 7").await["id"].as_str().unwrap().to_owned());
    }
    let [charge, release] = [(); 2].map(|()| bank.client().new_id());
    let end = async |bank: &Bank, [charged, released]: [usize; 2]| {
        let charged = run_json(bank, &format!("transfer A B 7 --from-hold {} --id {charge}", holds[charged])).await;
        let released = run_json(bank, &format!("release {} A --id {release}", holds[released])).await;
        [charged.0, released.0]
    };
    assert_eq!(end(&bank, [0, 1]).await, [0, 0]);
    bank.settled().await;
    for _ in 0..2 {
        assert_eq!(end(&bank, [2, 3]).await, [2, 2], "conflicts");
        assert_eq!(succeeds(&bank, "holds A").await["holds"].as_array().unwrap().len(), 2);
        bank.kill("A").await;
        bank.run("A").await;
        bank.all_ready().await;
    }
}

#[tokio::test]
async fn an_order_is_charged_to_two_cards_or_to_none() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("order.csv");
    let run = async |bank: &Bank, lines: &str| {
        std::fs::write(&file, format!("from,to,amount,reference\n{lines}")).unwrap();
        bank.json(&["run", "--together", "--no-reference", file.to_str().unwrap()]).await.1
    };
    for command in ["open x@A", "open y@A"] {
        succeeds(&bank, command).await;
    }
    let none = run(&bank, "A,B,60,\nx@A,B,1,\n").await;
    assert_eq!((&none["approved"], &none["refused"]), (&json!(0), &json!(2)), "{none}");
    assert_eq!(bank.json(&["run", "--together", "--no-reference", file.to_str().unwrap()]).await.0, 1);
    assert_eq!(none["transfers"][0]["reason"]["code"], "together", "{none}");
    assert_eq!(spendable(&bank, "A").await, 100);
    // The second payer spends money that it gets from the first.
    succeeds(&bank, "transfer A B 1 --reference R-0").await;
    let mixed = run(&bank, "A,B,1,R-0\nA,x@A,1,R-0b\n").await;
    assert!(mixed["approved"] == 0 && mixed["transfers"][1]["reason"]["code"] == "conflict", "{mixed}");
    for paid_before in [0, 2] {
        let both = run(&bank, "A,x@A,59,R-1\nx@A,B,54,R-1\n").await;
        assert_eq!((&both["approved"], &both["paid_before"]), (&json!(2), &json!(paid_before)), "{both}");
    }
    assert_eq!((spendable(&bank, "x@A").await, spendable(&bank, "B").await), (5, 155));
    // A site without money of this account requests enough for both payments.
    let there = run(&bank, "A..A@C,B,20,\nA..A@C,C,15,\n").await;
    assert_eq!(there["approved"], json!(2), "{there}");
    let mixed = run(&bank, "A,B,1,\nB,C,1,\n").await;
    assert!(mixed["error"]["message"].as_str().unwrap().contains("Nothing was sent"), "{mixed}");
    // A site with enough money needs no other one, even if a payer gets its money from the line above.
    for name in ["B", "C"] {
        bank.kill(name).await;
    }
    let alone = run(&bank, "A,x@A,2,\nx@A,y@A,7,\n").await;
    assert_eq!(alone["approved"], json!(2), "{alone}");
}

#[tokio::test]
async fn a_frozen_account_pays_at_no_site_and_a_closed_one_receives_nothing() {
    let bank = Bank::start(Stores::Redb, 100).await;
    for command in ["open x@A", "transfer A x@A 50 --wait settled", "transfer x@A B 5 --at B --wait settled"] {
        succeeds(&bank, command).await;
    }
    assert_eq!(refused(&bank, "close x..A@B").await, "not_home", "only the home closes an account");
    succeeds(&bank, "freeze x@A").await;
    assert_eq!(refused(&bank, "transfer x@A B 1").await, "frozen");
    assert_eq!(refused(&bank, "hold x@A B 1").await, "frozen");
    bank.settled().await;
    bank.until("B", |status| status.behind == 0).await;
    assert_eq!(refused(&bank, "transfer x@A B 1 --at B").await, "frozen");
    succeeds(&bank, "transfer A x@A 1").await;
    assert_eq!(refused(&bank, "close x@A").await, "not_empty");
    succeeds(&bank, "reopen x@A").await;
    succeeds(&bank, "transfer x@A B 46 --wait settled").await;
    succeeds(&bank, "close x@A").await;
    assert_eq!(refused(&bank, "transfer A x@A 1").await, "closed");
    succeeds(&bank, "verify").await;
}

#[tokio::test]
async fn a_shop_cannot_close_its_account_while_a_deposit_is_held_for_it() {
    let bank = Bank::start(Stores::Redb, 100).await;
    for command in ["open rental@A", "open uma@A", "transfer A uma@A 60 --wait settled"] {
        succeeds(&bank, command).await;
    }
    // The first payer has its account at A. The second one has it at B, so A learns of the hold from a block.
    let first = succeeds(&bank, "hold uma@A rental@A 30").await;
    assert_eq!(refused(&bank, "close rental@A").await, "not_empty");
    succeeds(&bank, "hold B rental@A 20").await;
    succeeds(&bank, &format!("release {} uma@A", first["id"].as_str().unwrap())).await;
    bank.until("A", |status| status.behind == 0).await;
    assert_eq!(refused(&bank, "close rental@A").await, "not_empty");
    let other = succeeds(&bank, "holds rental@A").await["holds"][0]["id"].as_str().unwrap().to_owned();
    succeeds(&bank, &format!("release {other} rental@A")).await;
    bank.settled().await;
    succeeds(&bank, "close rental@A").await;
}

#[tokio::test]
async fn the_first_hold_and_the_first_note_of_a_bank_may_come_together() {
    for _ in 0..3 {
        let bank = Bank::start(Stores::Redb, 100).await;
        let client = bank.client_of("A");
        let payment = |amount| Order::pay(account("A"), account("B"), Amount::new(amount)).settled().within(PATIENCE);
        let hold = payment(10).until(client.new_id().unix_ms() + 60_000);
        let (hold, note) = join(client.send(&hold), client.send(&payment(5).note("for the room"))).await;
        for reply in [hold, note] {
            assert_matches!(reply.as_ref().unwrap().outcome, Outcome::Approved(_), "{reply:?}");
        }
        bank.all_ready().await;
        assert_eq!(spendable(&bank, "A").await, 85);
    }
}

#[tokio::test]
async fn a_charge_and_a_release_that_are_repeated_find_the_site_that_knows_them() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    let [hold, charge, release] = [(); 3].map(|()| client.new_id());
    // A client of the binary protocol can give the holds of several sites the same id.
    let end_ms = hold.unix_ms() + 600_000;
    for part in ["A", "A..A@B", "A..A@C"] {
        let held = Transfer(hold, account(part), account("B"), Amount::new(20));
        bank.approved_at_site(held, Details::default().held_until(end_ms), Wait::Settled).await;
    }
    let mut charged = Vec::new();
    for _ in 0..3 {
        let paid = succeeds(&bank, &format!("transfer A B 20 --from-hold {hold} --id {charge}")).await;
        charged.push((paid["origin"].clone(), paid["seq"].clone()));
    }
    assert!(charged.iter().all(|entry| *entry == charged[0]), "one payment: {charged:?}");
    bank.settled().await;
    assert_eq!(succeeds(&bank, "balance B").await["settled"], json!(120));
    let mut released = Vec::new();
    for account in ["A", "B", "A"] {
        let ended = succeeds(&bank, &format!("release {hold} {account} --id {release}")).await;
        released.push((ended["origin"].clone(), ended["seq"].clone()));
    }
    assert!(released.iter().all(|entry| *entry == released[0]) && released[0] != charged[0], "{released:?}");
    bank.settled().await;
    assert_eq!(succeeds(&bank, "holds A").await["holds"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn a_hold_that_is_repeated_is_not_made_at_another_site_nor_refused_after_its_time() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    // Allow more time if this machine is too slow to make the hold before its end.
    let mut seconds = 4;
    let (id, end_ms, held) = loop {
        let id = client.new_id();
        let end_ms = client.new_id().unix_ms() + seconds * 1_000;
        let end = format_time(end_ms);
        let (status, held) = run_json(&bank, &format!("hold A B 30 --at C --id {id} --until {end}")).await;
        if status == 0 {
            break (id, end, held);
        }
        seconds *= 2;
    };
    let again = async |site: &str| {
        let (status, again) = run_json(&bank, &format!("hold A B 30{site} --id {id} --until {end_ms}")).await;
        assert_eq!((status, &again["origin"], &again["seq"]), (0, &held["origin"], &held["seq"]), "{site}: {again}");
    };
    for site in [" --at C", "", " --at B"] {
        again(site).await;
    }
    while client.new_id().unix_ms() <= id.unix_ms() + (seconds + 2) * 1_000 {
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    for site in [" --at C", "", " --at B"] {
        again(site).await;
    }
    let (status, late) = run_json(&bank, &format!("hold A B 1 --until {end_ms}")).await;
    assert_eq!((status, &late["error"]["code"]), (2, &json!("usage")), "a new hold needs a later day: {late}");
}

#[tokio::test]
async fn a_hold_that_was_charged_is_not_made_again_at_another_site_nor_charged_there() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let hold = bank.client().new_id();
    let held = succeeds(&bank, &format!("hold A B 20 --at C --id {hold}")).await;
    // A payment with a new id goes directly to the site that has the hold.
    let paid = succeeds(&bank, &format!("transfer A B 20 --from-hold {hold}")).await;
    bank.settled().await;
    let again = succeeds(&bank, &format!("hold A B 20 --id {hold}")).await;
    assert_eq!((&again["origin"], &again["seq"]), (&held["origin"], &held["seq"]));
    let charge = paid["id"].as_str().unwrap();
    let again = succeeds(&bank, &format!("transfer A B 20 --from-hold {hold} --id {charge}")).await;
    assert_eq!((&again["origin"], &again["seq"]), (&paid["origin"], &paid["seq"]));
    bank.settled().await;
    assert_eq!(succeeds(&bank, "balance B").await["settled"], json!(120));
}

#[tokio::test]
async fn a_hold_that_was_released_is_not_made_again_at_another_site_even_if_that_is_cut_off() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let hold = bank.client().new_id();
    let held = succeeds(&bank, &format!("hold A B 20 --at C --id {hold}")).await;
    succeeds(&bank, &format!("release {hold} B")).await;
    bank.settled().await;
    bank.kill("C").await;
    bank.set_around("B", Way::Cut);
    for site in ["", " --at B"] {
        let again = succeeds(&bank, &format!("hold A B 20{site} --id {hold}")).await;
        assert_eq!((&again["origin"], &again["seq"]), (&held["origin"], &held["seq"]), "{site}");
    }
    assert_eq!(succeeds(&bank, "holds A").await["holds"], json!([]));
}

/// Formats a time for `--until`.
fn format_time(unix_ms: u64) -> String {
    let time = jiff::Timestamp::from_millisecond(unix_ms.cast_signed()).unwrap();
    time.strftime("%FT%T").to_string()
}

#[tokio::test]
async fn the_outcome_of_a_hold_says_whether_the_money_is_still_held() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let mut ids = Vec::new();
    for site in ["A", "A", "C"] {
        ids.push(succeeds(&bank, &format!("hold A B 12 --at {site}")).await["id"].as_str().unwrap().to_owned());
    }
    let paid = succeeds(&bank, &format!("transfer A B 5 --from-hold {}", ids[0])).await;
    succeeds(&bank, &format!("release {} B", ids[1])).await;
    let state = async |id: &String| {
        let outcome = succeeds(&bank, &format!("outcome {id} A")).await;
        (outcome["hold_state"].clone(), outcome["charged_by"].clone(), outcome["charged"].clone())
    };
    // Check the states before and after the settlement.
    for _ in 0..2 {
        assert_eq!(state(&ids[0]).await, (json!("charged"), paid["id"].clone(), json!(5)));
        assert_eq!(state(&ids[1]).await, (json!("ended"), Value::Null, Value::Null));
        assert_eq!(state(&ids[2]).await, (json!("open"), Value::Null, Value::Null));
        bank.settled().await;
    }
    let text = String::from_utf8(bank.paxbank(&["outcome", &ids[0], "A"]).await.stdout).unwrap();
    assert!(text.contains("; 5 of it was paid, with the id "), "{text}");
}
