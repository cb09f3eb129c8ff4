//! Tests of amounts in the bank's units, and of money that is created later.

use serde_json::{Value, json};

use crate::common::bank::{Bank, Stores};
use crate::common::commands::run_json;
use crate::http::requests::{self as http, Http, Stream};

#[tokio::test]
async fn commands_take_amounts_in_the_unit_and_json_keeps_whole_numbers() {
    let bank = Bank::start(Stores::Redb, 10_000).await;
    assert_eq!(run_json(&bank, "transfer A B 50").await.0, 0);
    assert_eq!(run_json(&bank, "unit").await.1["unit"], Value::Null);
    let (status, named) = run_json(&bank, "unit EUR:2 --yes").await;
    assert_eq!((status, &named["unit"]), (0, &json!("EUR")), "{named}");
    let (status, other) = run_json(&bank, "unit USD:2 --yes").await;
    assert_eq!(status, 2, "{other}");
    // This can mean 50 cents or 50 euros.
    let (status, unclear) = run_json(&bank, "transfer A B 50").await;
    let message = unclear["error"]["message"].as_str().unwrap();
    assert!(status == 2 && message.contains("50.00") && message.contains("0.50"), "{unclear}");
    let (status, paid) = run_json(&bank, "transfer A B 12.50 --wait settled").await;
    assert_eq!((status, &paid["outcome"]), (0, &json!("approved")), "{paid}");
    let (_, balance) = run_json(&bank, "balance B --read fresh").await;
    assert_eq!(balance["settled"].as_u64(), Some(11_300), "{balance}");
    let shown = bank.paxbank(&["balance", "B", "--read", "fresh"]).await;
    let shown = String::from_utf8(shown.stdout).unwrap();
    assert!(shown.contains("113.00 EUR"), "{shown}");
    let file = bank.store_directory("A").join("wages.csv");
    std::fs::write(&file, "from;to;amount\nA;B;1,25\nA;C;2,00 EUR\n").unwrap();
    let (status, ran) = bank.json(&["run", file.to_str().unwrap(), "--no-reference"]).await;
    assert_eq!((status, &ran["approved"], &ran["transfers"][0]["amount"]), (0, &json!(2), &json!(125)), "{ran}");
    assert_eq!(ran["transfers"][0]["amount_in_unit"], "1.25");

    // A spreadsheet saves 50.00 and 12.50 without their zeros.
    std::fs::write(&file, "from,to,amount\nB,C,50\nB,A,12.5\n").unwrap();
    let (status, ran) = bank.json(&["run", file.to_str().unwrap(), "--no-reference"]).await;
    assert_eq!(
        (status, &ran["transfers"][0]["amount"], &ran["transfers"][1]["amount"]),
        (0, &json!(5_000), &json!(1_250))
    );
    std::fs::write(&file, "from,to,amount\nB,C,5\nB,A,12\n").unwrap();
    let (status, unclear) = bank.json(&["run", file.to_str().unwrap(), "--no-reference"]).await;
    assert!(status == 2 && unclear.to_string().contains("line 2: \\\"5\\\" could mean 5.00 or 0.05"), "{unclear}");
    std::fs::write(&file, "alice@A,50\nbob@A,12.5\n").unwrap();
    let (_, genesis) = bank.json(&["genesis", file.to_str().unwrap(), "--nodes", "A", "--unit", "EUR"]).await;
    assert_eq!((&genesis["total"], &genesis["total_text"]), (&json!(6_250), &json!("6250")), "{genesis}");
}

#[tokio::test]
async fn an_http_client_that_connected_before_the_unit_was_named_uses_it() {
    let bank = http::bank(10_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let pay = |amount: u64| json!({ "from": "A", "to": "B", "amount": amount, "reference": format!("N-{amount}") });
    assert_eq!(http.post("/v1/transfers", &pay(50)).await.0, 200);

    assert_eq!(run_json(&bank, "unit EUR --yes").await.0, 0);
    let (_, refused) = http.post("/v1/transfers", &pay(1_000_000)).await;
    assert!(refused["reason"]["message"].as_str().unwrap().contains("99.50 EUR"), "{refused}");
}

#[tokio::test]
async fn a_repeated_supply_creates_money_only_once() {
    let bank = Bank::start(Stores::Redb, 100).await;
    for _ in 0..2 {
        let (status, supplied) = run_json(&bank, "supply 1000 --at B").await;
        assert_eq!((status, &supplied["total"]), (0, &json!(1_000)), "{supplied}");
    }
    let (_, balance) = run_json(&bank, "balance B --read fresh").await;
    assert_eq!(balance["spendable"], json!(800), "{balance}");
    let (status, less) = run_json(&bank, "supply 999 --at B").await;
    assert!(status == 2 && less["error"]["message"].as_str().unwrap().contains("The total is already"), "{less}");
    let (_, statement) = run_json(&bank, "statement B").await;
    assert!(statement["entries"].as_array().unwrap().iter().any(|entry| entry["credit"] == json!(700)), "{statement}");
    let (status, verified) = run_json(&bank, "verify").await;
    assert_eq!(status, 0, "{verified}");
}

#[tokio::test]
async fn a_report_balances_with_new_money_and_with_a_turnover_above_64_bits() {
    let bank = Bank::start(Stores::Redb, 100).await;
    assert_eq!(run_json(&bank, "supply 12000000000000000300 --at A").await.0, 0);
    for accounts in ["A B", "B A", "A B", "B A"] {
        assert_eq!(run_json(&bank, &format!("transfer {accounts} 11000000000000000000 --wait settled")).await.0, 0);
    }
    // Any node answers, so all must have the last block.
    bank.settled().await;
    let (_, report) = run_json(&bank, "report --from 2020-01-01 --to 2999-01-01").await;
    let figures = |line: &Value| {
        let texts = ["account", "before_text", "credits_text", "debits_text", "after_text"];
        texts.map(|field| line[field].as_str().unwrap()).join(" ")
    };
    let expected = [
        "A@A 100 34000000000000000000 22000000000000000000 12000000000000000100",
        "B@B 100 22000000000000000000 22000000000000000000 100",
        "C@C 100 0 0 100",
        "(new money) 0 0 12000000000000000000 0",
    ];
    assert_eq!(report["lines"].as_array().unwrap().iter().map(figures).collect::<Vec<_>>(), expected);
    assert_eq!(report["lines"][1]["credits"], json!(2.2e19));
    let table = bank.paxbank(&["report", "--from", "2020-01-01", "--to", "2999-01-01"]).await;
    let table = String::from_utf8(table.stdout).unwrap();
    let all: Vec<_> = table.lines().last().unwrap().split_whitespace().collect();
    assert_eq!(
        all,
        ["all", "300", "56000000000000000000", "56000000000000000000", "12000000000000000000", "12000000000000000300"]
    );
    let (_, earlier) = run_json(&bank, "report --from 2019-01-01 --to 2019-12-31").await;
    let (_, later) = run_json(&bank, "report --from 2999-01-02 --to 2999-01-31").await;
    for (closed, opened) in [(&earlier, &report), (&report, &later)] {
        assert_eq!(closed["totals"][0]["after_text"].as_str().unwrap(), opened["totals"][0]["before_text"]);
    }
    let (_, later) = run_json(&bank, "report --from 2999-01-01 --to 2999-01-01").await;
    assert_eq!(later["lines"].as_array().unwrap().len(), 3, "earlier money needs no line: {later}");
}

/// Runs a command that succeeds, and returns its output with single blanks.
async fn text(bank: &Bank, command: &str) -> String {
    let output = bank.paxbank(&command.split(' ').collect::<Vec<_>>()).await;
    assert!(output.status.success(), "{command}: {output:?}");
    let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ") + "\n";
    String::from_utf8(output.stdout).unwrap().lines().map(words).collect()
}

pub async fn assert_prints(bank: &Bank, command: &str, expected: &[&str]) {
    let printed = text(bank, command).await;
    assert!(expected.iter().all(|part| printed.contains(part)), "{command}: {expected:?} is not in\n{printed}");
}

async fn assert_http_names_the_unit(bank: &Bank) {
    let (http, points) = (Http::of(bank, "A").await, json!({ "name": "PTS", "decimals": 0 }));
    let pay = |unit| json!({ "from": "pts-shop@A", "to": "pts-bob@B", "amount": 1, "unit": unit });
    let (status, wrong) = http.post("/v1/transfers", &pay("EUR")).await;
    assert_eq!((status, &wrong["error"]["code"]), (400, &json!("other_unit")), "{wrong}");
    let (status, paid) = http.post("/v1/transfers?wait=settled", &pay("PTS")).await;
    assert_eq!((status, &paid["unit"]), (200, &points), "{paid}");
    for path in ["/v1/accounts/pts-bob@B", "/v1/accounts/pts-bob@B/entries"] {
        assert_eq!(http.get(path).await.1["unit"], points, "{path}");
    }
    let refill = json!({ "total": 80, "from": "pts-shop@A", "every": "month", "unit": "EUR" });
    let (status, wrong) = http.post("/v1/accounts/pts-bob@B/refill", &refill).await;
    assert_eq!((status, &wrong["error"]["code"]), (400, &json!("other_unit")), "{wrong}");
    assert_eq!(http.get("/v1/accounts/A").await.1.get("unit"), None);
    assert_eq!(http.get("/v1/rights").await.1["further_units"][0]["accounts"], "pts-*");
    let metrics = String::from_utf8(http.curl("/metrics", &[]).output().await.unwrap().stdout).unwrap();
    for total in ["paxbank_supply_amount{unit=\"EUR\"} 30000", "paxbank_supply_amount{unit=\"PTS\"} 1000"] {
        assert!(metrics.contains(total), "{metrics}");
    }
}

/// Checks lists and streams after payments of 20 points and of 0.20 EUR.
async fn assert_lists_keep_units_apart(bank: &Bank) {
    let http = Http::of(bank, "A").await;
    for (query, expected) in [
        ("amount=20", &["A"][..]),
        ("max_amount=20", &["A"]),
        ("amount=20&payee=pts-bob@B", &["pts-shop@A"]),
        ("count=2", &["A", "pts-shop@A"]),
    ] {
        let (_, page) = http.get(&format!("/v1/payments?{query}")).await;
        let payers: Vec<_> = page["payments"].as_array().unwrap().iter().map(|paid| paid["from"].clone()).collect();
        assert_eq!(payers, expected, "{query}");
    }
    let listed = text(bank, "payments --max-amount 0.20").await;
    assert!(listed.contains("A→B 0.20 EUR") && !listed.contains("PTS"), "{listed}");
    assert_prints(bank, "payments --payer pts-shop@A --amount 20", &["pts-bob@B 20 PTS"]).await;
    assert_prints(bank, "accounts pts-b", &["pts-bob@B open 20 0 PTS"]).await;
    let mut events = Stream::open(&http, "/v1/accounts/pts-bob@B/events?after=1", &[]);
    let (_, entry) = events.next().await.unwrap();
    assert_eq!((&entry["credit"], &entry["unit"]["name"]), (&json!(20), &json!("PTS")), "{entry}");
}

async fn assert_outcomes_name_the_unit(bank: &Bank) {
    let (_, part) = run_json(bank, "transfer pts-bob@B pts-shop@A 50 --up-to").await;
    assert_eq!((&part["rest"], &part["unit"]["name"]), (&json!(30), &json!("PTS")), "{part}");
    let (_, refused) = run_json(bank, "transfer pts-bob@B pts-shop@A 1").await;
    assert_eq!((&refused["reason"]["spendable"], &refused["unit"]["name"]), (&json!(0), &json!("PTS")), "{refused}");
    let cancel = format!("/v1/transfers/{}/cancel", refused["id"].as_str().unwrap());
    let (_, cancelled) = Http::of(bank, "A").await.post(&cancel, &json!({ "from": "pts-bob@B" })).await;
    assert_eq!(cancelled["unit"]["name"], "PTS", "{cancelled}");
}

async fn assert_a_table_is_loaded_in_one_unit(bank: &Bank) {
    let file = bank.store_directory("A").join("cards.csv");
    let open = async |rows: &str| {
        std::fs::write(&file, rows).unwrap();
        bank.json(&["open", file.to_str().unwrap(), "--from", "pts-shop@A", "--home", "A"]).await
    };
    for (rows, advice) in [
        ("pts-1,20\ngift-1,3.00\n", "gift-1@A has a different unit"),
        ("pts-1,20\npts-2,30\nTotal,60\n", "the sum of the rows above"),
    ] {
        let (status, rejected) = open(rows).await;
        assert!(status == 2 && rejected["error"]["message"].as_str().unwrap().contains(advice), "{rejected}");
    }
    let (_, loaded) = open("pts-1,20\ngift-1,0\n").await;
    assert_eq!((&loaded["opened"], &loaded["paid"]), (&json!(2), &json!(20)), "{loaded}");
    let units = [&loaded, &loaded["accounts"][0], &loaded["accounts"][1]].map(|json| json["unit"]["name"].as_str());
    assert_eq!(units, [Some("PTS"), Some("PTS"), None], "{loaded}");

    // 2000 points are not the sum of twice 10.00 EUR.
    std::fs::write(&file, "a@A,10.00\nb@A,10.00\npts-a@A,2000\n").unwrap();
    let command = format!("genesis {} --nodes A --unit EUR --further-unit pts-*=PTS:0", file.display());
    assert_prints(bank, &command, &["\"pts-a@A\" = 2000"]).await;
}

#[tokio::test]
async fn u5_lists_outcomes_and_tables_keep_points_and_money_apart() {
    let bank = http::bank(10_000, &["A"]).await;
    for command in [
        "unit EUR --yes",
        "unit PTS:0 --for pts-* --yes",
        "open pts-shop@A",
        "open pts-bob@B",
        "supply 1000 --at pts-shop@A",
        "transfer pts-shop@A pts-bob@B 20 --wait settled",
        "transfer A B 0.20 --wait settled",
    ] {
        text(&bank, command).await;
    }
    bank.settled().await;
    assert_lists_keep_units_apart(&bank).await;
    assert_outcomes_name_the_unit(&bank).await;
    assert_a_table_is_loaded_in_one_unit(&bank).await;
}

#[tokio::test]
async fn u3_points_stay_points_in_commands_files_http_and_a_restored_bank() {
    let mut bank = http::bank(10_000, &["A"]).await;
    for command in ["unit EUR --yes", "unit PTS:0 --for pts-* --yes", "open pts-shop@A", "open pts-bob@B"] {
        text(&bank, command).await;
    }
    assert_prints(&bank, "supply 1000 --at pts-shop@A", &["There are 1000 PTS in all"]).await;
    let file = bank.store_directory("A").join("mixed.csv");
    std::fs::write(&file, "from,to,amount\nA,B,12.50\npts-shop@A,pts-bob@B,20\n").unwrap();
    assert_prints(&bank, &format!("run {} --no-reference", file.display()), &["A→B 12.50 EUR", "pts-bob@B 20 PTS"])
        .await;
    assert_http_names_the_unit(&bank).await;

    bank.kill("B").await;
    bank.run("B").await;
    bank.all_ready().await;
    let (status, mixed) = run_json(&bank, "transfer pts-bob@B B 5").await;
    assert_eq!((status, &mixed["reason"]["code"]), (1, &json!("other_unit")), "{mixed}");
    let (_, lacking) = run_json(&bank, "transfer pts-bob@B pts-shop@A 22").await;
    assert!(
        lacking["reason"]["message"].as_str().unwrap().starts_with("Insufficient funds: 21 PTS available."),
        "{lacking}"
    );
    assert_prints(&bank, "balance pts-bob@B", &["21 PTS"]).await;
    assert_prints(&bank, "statement pts-bob@B", &["settled 21 PTS", " 1 21 pts-shop@A"]).await;
    let sums =
        ["all 300.00 12.50 12.50 0.00 300.00 EUR", "(new money) 0 0 1000 1000 0 PTS", "all 0 1021 1021 1000 1000 PTS"];
    assert_prints(&bank, "report --from 2020-01-01 --to 2999-01-01", &sums).await;
    assert_prints(&bank, "verify", &["300.00 EUR, 1000 PTS in all"]).await;

    let [export, genesis] = ["bank.jsonl", "genesis.toml"].map(|name| bank.store_directory("A").join(name));
    text(&bank, &format!("export {}", export.display())).await;
    let restore = format!("restore {} --out {} --yes", export.display(), genesis.display());
    assert_prints(&bank, &restore, &["300.00 EUR, 1000 PTS in all"]).await;
    let restored = paxos_banking::input::genesis_file::read(&genesis).unwrap();
    assert_eq!(restored.totals().to_string(), "300.00 EUR, 1000 PTS");
}

#[tokio::test]
async fn a_typed_amount_of_euros_with_two_valid_readings_needs_the_decimal_mark() {
    let bank = Bank::start(Stores::Redb, 10_000_000).await;
    assert_eq!(run_json(&bank, "unit EUR --yes").await.0, 0);

    for command in ["transfer A B 12.500EUR", "hold A B €12,500", "shell -c 'A B €12.500'"] {
        let output = bank.shell(&format!("paxbank {command}")).await;
        let has_advice = String::from_utf8_lossy(&output.stderr).contains("--decimal-mark");
        assert_eq!((output.status.code(), has_advice), (Some(2), true), "{command}: {output:?}");
    }
    for (amount, cents) in [
        ("€12.500 --decimal-mark point", 1_250),
        ("€12.500 --decimal-mark comma", 1_250_000),
        ("€1.250,00", 125_000),
        ("€1.255", 125_500),
    ] {
        assert_eq!(run_json(&bank, &format!("transfer A B {amount}")).await.1["amount"], cents, "{amount}");
    }
}
