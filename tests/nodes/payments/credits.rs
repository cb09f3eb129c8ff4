//! Tests of payments whose amounts the home chooses (L14 to L18): several payers, `--fill-to` and `--all`.

use std::time::Duration;

use futures_util::future::join_all;
use paxos_banking::access::identity::Fingerprint;
use paxos_banking::client::Order;
use paxos_banking::types::{AccountList, Amount};
use serde_json::{Value, json};

use crate::access::identities::{SecuredBank, all_ready};
use crate::access::rights::{paxbank, token};
use crate::common::bank::{Bank, NAMES, account};
use crate::common::commands::{ends, run_json};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{Http, bank};

/// Returns a bank whose node A serves HTTP, and has these accounts.
async fn with_accounts(accounts: &[(&str, u64)]) -> Bank {
    let bank = bank(1_000, &["A"]).await;
    let open = accounts.iter().map(async |(name, amount)| {
        ends(&bank, 0, &format!("open {name} --wait settled")).await;
        if *amount > 0 {
            ends(&bank, 0, &format!("transfer A {name} {amount} --wait settled")).await;
        }
    });
    join_all(open).await;
    bank.settled().await;
    bank
}

/// Returns the parts of an answer as text, each with the account on this side.
fn parts(answer: &Value, side: &str) -> String {
    let part = |part: &Value| format!("{} {}", part[side].as_str().unwrap(), part["amount"]);
    answer["parts"].as_array().unwrap_or_else(|| panic!("{answer}")).iter().map(part).collect::<Vec<_>>().join(", ")
}

fn id(answer: &Value) -> &str {
    answer["id"].as_str().unwrap()
}

async fn total(bank: &Bank, name: &str) -> u64 {
    ends(bank, 0, &format!("balance {name} --read fresh")).await["total"].as_u64().unwrap()
}

async fn restart(bank: &mut Bank, name: &'static str) {
    bank.kill(name).await;
    bank.run(name).await;
    bank.all_ready().await;
}

#[tokio::test]
async fn l15_l16_several_payers_pay_in_order_once_and_are_refunded_from_the_last() {
    let mut bank = with_accounts(&[("promo@A", 30), ("ann@A", 100), ("line@A", 5), ("bob@B", 9), ("shop@B", 0)]).await;
    let http = Http::of(&bank, "A").await;
    let order = "transfer promo@A,ann@A,line@A shop@B 50 --reference R-1 --wait settled";
    let paid = ends(&bank, 0, order).await;
    assert_eq!((parts(&paid, "from"), paid["height"].is_u64()), ("promo@A 30, ann@A 20".into(), true));

    let short = ends(&bank, 1, "transfer promo@A,ann@A,line@A shop@B 86").await;
    assert_eq!((&short["reason"]["code"], &short["reason"]["spendable"]), (&json!("insufficient_funds"), &json!(85)));
    assert_eq!(ends(&bank, 1, "transfer ann@A,typo@A shop@B 1").await["reason"]["code"], "unknown_account");
    for wrong in ["ann@A,bob@B shop@B 1", "ann@A,ann@A shop@B 1", "ann@A shop@B,bob@B 1", "ann@A shop@B 1 --all"] {
        assert_eq!(bank.shell(&format!("paxbank transfer {wrong}")).await.status.code(), Some(2), "{wrong}");
    }
    let body = json!({ "from": ["promo@A", "line@A"], "to": "shop@B", "amount": 8, "up_to": true });
    let key = ["Idempotency-Key: 919108f7-52d1-4320-9bac-f847db4148a8"];
    let (status, some) = http.post_with("/v1/transfers", &body, &key).await;
    assert_eq!((status, parts(&some, "from"), &some["rest"]), (200, "line@A 5".into(), &json!(3)), "{some}");
    let (_, batch) = http.post("/v1/batches", &json!({ "transfers": [body] })).await;
    assert_eq!(batch["outcomes"][0]["reason"]["code"], "insufficient_funds", "{batch}");
    assert_eq!(http.post("/v1/transfers", &json!({ "from": [], "to": "B", "amount": 1 })).await.0, 400);

    ends(&bank, 0, "transfer A promo@A 70").await;
    assert_eq!(parts(&http.post_with("/v1/transfers", &body, &key).await.1, "from"), "line@A 5");
    restart(&mut bank, "A").await;
    for retry in [order.to_owned(), format!("{order} --id {}", id(&paid)), format!("{order} --at C")] {
        let again = ends(&bank, 0, &retry).await;
        assert_eq!((id(&again), parts(&again, "from")), (id(&paid), parts(&paid, "from")), "{retry}");
    }
    ends(&bank, 1, &format!("transfer promo@A,ann@A,line@A shop@B 86 --id {}", id(&short))).await;
    assert_ne!(run_json(&bank, "transfer promo@A,ann@A shop@B 51 --reference R-1").await.0, 0);

    let refund = |amount: u64| format!("transfer shop@B promo@A,ann@A,line@A {amount} --for {}", id(&paid));
    assert_eq!(parts(&ends(&bank, 0, &refund(5)).await, "to"), "ann@A 5");
    let back = ends(&bank, 0, &format!("{} --reference G-1", refund(25))).await;
    assert_eq!(parts(&back, "to"), "ann@A 15, promo@A 10");
    for retry in [format!("--reference G-1 --id {}", id(&back)), "--reference G-1".to_owned()] {
        assert_eq!(ends(&bank, 0, &format!("{} {retry}", refund(25))).await["parts"], back["parts"]);
    }
    assert_eq!(ends(&bank, 1, &refund(21)).await["reason"]["code"], "refund_too_large");
    assert_eq!(ends(&bank, 0, order).await["refunded"], 30);

    // At one site, payers may have several homes. The first pays all that it has anywhere.
    let client = bank.client();
    let payers: AccountList = "bob@B,line@A,ann@A".parse().unwrap();
    let at_site = Order::pay(payers, account("shop@B"), Amount::new(12)).at("C".parse().unwrap());
    let receipt = client.send(&at_site.settled().within(PATIENCE)).await.unwrap();
    let amounts: Vec<_> = receipt.parts.iter().map(|part| (part.from.whole(), part.amount.units())).collect();
    assert_eq!(amounts, [(account("bob@B"), 9), (account("ann@A"), 3)], "{receipt:?}");
    ends(&bank, 0, "freeze promo@A").await;
    assert_eq!(parts(&ends(&bank, 0, "transfer promo@A,ann@A shop@B 1").await, "from"), "ann@A 1");
    assert_eq!(
        [total(&bank, "promo@A").await, total(&bank, "ann@A").await, total(&bank, "shop@B").await],
        [80, 96, 38]
    );
    ends(&bank, 0, "verify").await;
}

#[tokio::test]
async fn l17_an_account_is_filled_once_even_if_nothing_was_lacking() {
    let mut bank = with_accounts(&[("ann@B", 60), ("bob@B", 100), ("eve@B", 0)]).await;
    let http = Http::of(&bank, "A").await;
    // Neither the money at another site nor an unsettled payment escapes the count.
    ends(&bank, 0, "transfer ann@B C 10 --at C").await;
    let fill = "transfer A ann@B --fill-to 100 --reference ann-1";
    let (first, none) = (ends(&bank, 0, fill).await, "transfer A bob@B --fill-to 100 --reference bob-1 --wait settled");
    let nothing = ends(&bank, 0, none).await;
    assert_eq!((&first["amount"], &nothing["amount"], nothing["height"].is_u64()), (&json!(50), &json!(0), true));
    let body = json!({ "from": "A", "to": "eve@B", "fill_to": 40 });
    let all = join_all([(); 4].map(|()| http.post("/v1/transfers", &body))).await;
    assert_eq!(all.iter().map(|(_, answer)| answer["amount"].as_u64().unwrap()).sum::<u64>(), 40, "{all:?}");

    ends(&bank, 0, "transfer ann@B C 30").await;
    ends(&bank, 0, "transfer bob@B C 30").await;
    restart(&mut bank, "A").await;
    for (retry, answer) in [(fill, &first), (none, &nothing), (&format!("{none} --id {}", id(&nothing)), &nothing)] {
        let again = ends(&bank, 0, retry).await;
        assert_eq!((id(&again), &again["amount"]), (id(answer), &answer["amount"]), "{retry}");
    }
    assert_eq!([total(&bank, "ann@B").await, total(&bank, "bob@B").await], [70, 70]);
    assert_eq!(ends(&bank, 0, &format!("outcome {}", id(&nothing))).await["amount"], 0);
    for list in ["payments --account bob@B", "statement bob@B"] {
        assert!(!ends(&bank, 0, list).await.to_string().contains(id(&nothing)), "{list}: nothing was paid");
    }
    ends(&bank, 1, "transfer eve@B ann@B --fill-to 200").await;
    assert_eq!(ends(&bank, 0, "transfer eve@B ann@B --fill-to 200 --up-to").await["amount"], 40);

    // Each line of a file.
    let run = async |lines: &str, flags: &str| {
        let output = bank.shell(&format!("printf '{lines}' | paxbank run - {flags} --output json")).await;
        let result: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        result["transfers"].as_array().unwrap().iter().map(|line| line["amount"].as_u64().unwrap()).collect::<Vec<_>>()
    };
    let plans = "from,to,amount\\nA,ann@B,100\\nA,bob@B,90\\n";
    assert_eq!(run(plans, "--fill-to --reference plan-1").await, [0, 20]);
    assert_eq!(run("eve@B,bob@B C 15\\nann@B,eve@B C 500", "--up-to --no-reference").await, [15, 110]);
    assert_eq!(run(plans, "--fill-to --reference plan-1").await, [0, 20], "the month is not refilled twice");
    assert_eq!(run("A ann@B\\n(A, eve@B)", "--fill-to 7 --window 8 --no-reference").await, [7, 7]);
    assert_eq!(run("from,to\\n\"ann@B,eve@B\",C\\nbob@B,C\\n", "--all --no-reference").await, [14, 75]);
    assert_eq!(
        bank.shell("echo A B 5 | paxbank run - --all").await.status.code(),
        Some(2),
        "an amount would be ignored"
    );
    ends(&bank, 0, "verify").await;
}

#[tokio::test]
async fn l18_a_frozen_card_is_emptied_from_all_sites_and_its_refunds_go_to_the_new_one() {
    let mut bank = with_accounts(&[("old@A", 100), ("new@A", 0), ("newer@B", 0), ("other@A", 0)]).await;
    let http = Http::of(&bank, "A").await;
    let sale = ends(&bank, 0, "transfer old@A B 10 --at B --wait settled").await;
    ends(&bank, 0, "transfer old@A C 10 --at C --wait settled").await;
    ends(&bank, 0, "freeze old@A --wait settled").await;
    bank.settled().await;
    let at_c = ends(&bank, 0, "balance old@A").await;
    bank.set_around("C", Way::Cut);
    bank.until("A", |status| status.peers_up.len() == 1).await;

    let (status, most) = http.post("/v1/transfers", &json!({ "from": "old@A", "to": "new@A", "all": true })).await;
    let (paid, missed) = (most["amount"].as_u64().unwrap(), most["out_of_reach"].as_u64().unwrap_or_default());
    assert_eq!((status, paid + missed, &most["out_of_reach_at"]), (200, 80, &json!(["C"])), "{most}\n{at_c}");
    let again = ends(&bank, 0, &format!("transfer old@A new@A --all --id {}", id(&most))).await;
    assert_eq!((&again["amount"], &again["out_of_reach"]), (&most["amount"], &most["out_of_reach"]));
    bank.set_around("C", Way::Open);
    bank.until("A", |status| status.peers_up.len() == 2).await;
    bank.settled().await;
    let rest = ends(&bank, 0, "transfer old@A new@A --all").await;
    assert_eq!((&rest["amount"], &rest["out_of_reach"]), (&json!(missed), &Value::Null), "{rest}");
    assert_eq!(ends(&bank, 0, "balance old@A").await["state"], "frozen");

    let refund = |to: &str, amount: u64| format!("transfer B {to} {amount} --for {}", id(&sale));
    assert_eq!(ends(&bank, 1, &refund("other@A", 1)).await["reason"]["code"], "unknown_payment");
    ends(&bank, 0, &refund("new@A", 6)).await;
    assert_eq!(ends(&bank, 1, &refund("old@A", 5)).await["reason"]["code"], "refund_too_large");
    ends(&bank, 0, "freeze new@A").await;
    assert_eq!(ends(&bank, 0, "transfer new@A newer@B --all --wait settled").await["amount"], 86);
    bank.settled().await;
    restart(&mut bank, "B").await;
    assert_eq!(ends(&bank, 1, &refund("newer@B", 5)).await["reason"]["code"], "refund_too_large");
    ends(&bank, 0, &refund("newer@B", 4)).await;

    // A payment up to a price reports the money at a site that is cut off, also if it is refused.
    ends(&bank, 0, "transfer newer@B C 2 --at C --wait settled").await;
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    bank.until("B", |status| status.peers_up.len() == 1).await;
    let some = ends(&bank, 0, "transfer newer@B B 500 --up-to").await;
    assert_eq!(some["amount"].as_u64().unwrap() + some["out_of_reach"].as_u64().unwrap(), 88, "{some}");
    assert_eq!(ends(&bank, 1, "transfer newer@B B 500 --up-to").await["out_of_reach"], some["out_of_reach"]);
    let client = bank.client_of("A");
    let fill = Order::fill_to(account("A"), account("newer@B"), Amount::new(100)).reference("F-1");
    let receipt = client.send(&fill.within(Duration::from_secs(20))).await.unwrap();
    let at_c = receipt.out_of_reach.values().next().unwrap().units();
    assert_eq!((json!(at_c), receipt.paid.unwrap().units() + at_c), (some["out_of_reach"].clone(), 100));
    bank.set_around("C", Way::Open);
    bank.settled().await;
    let exported =
        bank.shell("f=$(mktemp -d) && paxbank export $f/x && paxbank import $f/x; s=$?; rm -r $f; exit $s").await;
    assert!(exported.status.success(), "{exported:?}");
}

#[tokio::test]
async fn each_use_needs_its_rights() {
    let mut known = SecuredBank::prepared().await;
    let clients = [
        ("admin", "read = ['*@*']\ndebit = ['*@*']\nopen = ['*@*']\nmay = ['freeze']"),
        ("till", "debit = ['card*@A']"),
        ("clerk", "most = 50\ndebit = ['card*@A']\nread = ['B']\nmay = ['freeze']"),
    ];
    let section = |(name, rights): (&str, &str)| {
        format!("[client.{name}]\ntokens = [\"{}\"]\n{rights}\n", Fingerprint::of(token(name).as_bytes()))
    };
    known.write_access(&clients.map(section).concat());
    for name in NAMES {
        known.run(name).await;
    }
    known.until(&known.client("admin"), all_ready).await;
    for (client, command, status, text) in [
        ("admin", "open card1@A --wait settled", 0, ""),
        ("admin", "transfer A card1@A 60", 0, ""),
        ("till", "transfer card1@A,A B 1", 2, "may not debit A"),
        ("till", "transfer card1@A B --fill-to 1001", 2, "may not read B"),
        ("clerk", "transfer card1@A B --all", 1, "exceeds this client's limit"),
        ("clerk", "transfer card1@A B --fill-to 1051", 1, "exceeds this client's limit"),
        ("clerk", "transfer card1@A B --fill-to 1020", 0, "20 paid"),
        ("clerk", "freeze card1@A", 0, ""),
        ("till", "transfer card1@A B --all", 1, "frozen"),
        ("clerk", "transfer card1@A B 40 --up-to", 1, "frozen"),
        ("clerk", "transfer card1@A B --all", 0, "40 paid"),
    ] {
        let output = paxbank(&known, client, command, "").await;
        let printed = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr[..]].concat()).into_owned();
        assert!(output.status.code() == Some(status) && printed.contains(text), "{client}: {command}: {output:?}");
    }
}

#[tokio::test]
async fn each_payee_is_refilled_once_however_long_its_name_is() {
    let names = ["a", "b"].map(|end| format!("today-3f1c9a52-7b1e-4c0a-9d55-0a1b2c3d4e5f-{end}@A"));
    let bank = with_accounts(&[("bob@A", 0), (&names[0], 0), (&names[1], 0)]).await;
    let run = async |reference: &str| {
        let lines = format!("A bob@A\\nA {}\\nA {}", names[0], names[1]);
        let command = format!("printf '{lines}' | paxbank run - --fill-to 20 --reference '{reference}' --output json");
        let output = bank.shell(&command).await;
        let result: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        json!([result["approved"], result["paid_before"]])
    };
    // The second text is so long that the day is not in the part of the reference that is kept.
    for text in ["Tägliches Limit", "daily limit of all customers in the region eu-central-1 for"] {
        assert_eq!(run(&format!("{text} 2027-01-03")).await, json!([3, 0]));
        assert_eq!(run(&format!("{text} 2027-01-03")).await, json!([3, 3]));
        assert_eq!(run(&format!("{text} 2027-01-04")).await, json!([3, 0]));
    }
    // Release 0.5.0 made this refill, with a reference of 64 bytes and without a note.
    let paid = bank
        .paxbank(&[
            "transfer",
            "A",
            &names[0],
            "--fill-to",
            "20",
            "--reference",
            &format!("limit 2027-01-05. {}", names[0]),
        ])
        .await;
    assert!(paid.status.success() && "limit 2027-01-05. ".len() + names[0].len() == 64, "{paid:?}");
    assert_eq!(run("limit 2027-01-05.").await, json!([3, 1]));
}

#[tokio::test]
async fn a_line_that_was_changed_after_its_payment_names_its_reference() {
    let bank = with_accounts(&[("ann@A", 0), ("bob@B", 70), ("eve@B", 100)]).await;
    let run = async |lines: &str, flags: &str| {
        let output = bank.shell(&format!("printf '{lines}' | paxbank run - {flags} --reference may")).await;
        (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
    };
    assert_eq!(run("A ann@A 100\\nA bob@B 100\\nA eve@B 100", "--fill-to").await.0, 0);
    assert_eq!(run("ann@A,A C 30", "--up-to").await.0, 0);
    for (payee, total) in [("ann@A", 50), ("ann@A", 150), ("bob@B", 50), ("eve@B", 150)] {
        let (status, printed) = run(&format!("A {payee} {total}"), "--fill-to").await;
        let expected = format!("not sent: A has used the reference may {payee} to fill {payee} to 100, with the id");
        assert!(status == 1 && printed.contains(&expected), "{printed}");
    }
    let (status, printed) = run("ann@A,A C 20", "--up-to").await;
    assert!(status == 1 && printed.contains("the reference may C was paid as 30,"), "{printed}");
    // The totals stay the same when the bank gets a unit.
    ends(&bank, 0, "unit EUR --yes").await;
    let (status, printed) = run("A ann@A 1.00\\nA bob@B 1.00", "--fill-to").await;
    assert_eq!((status, printed.matches("paid before").count()), (0, 3), "{printed}");
    assert_eq!([total(&bank, "ann@A").await, total(&bank, "bob@B").await], [70, 100]);
}
