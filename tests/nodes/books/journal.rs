//! Tests of the journal, and of liability and clearing by site. hledger and Beancount check the files.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Output;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::commands::{ends, succeeds};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{self as http, Http};

const ALWAYS: &str = "--from 2000-01-01 --to 2099-12-31";
const ALWAYS_MS: &str = "from_ms=946684800000&to_ms=4102444800000";

/// Texts that would be a formula, a comment, a tag, a date or the end of a string if they were not escaped.
const REFERENCE: &str = "=1+1 | (x); id:forged";
const NOTE: &str = r#"Crème "brûlée", \ ; date:2001-02-03 [2001-02-03]"#;
const VALUE: &str = r#"=2 "é" \, date:2001-02-04; [2001-02-04]"#;

async fn run_all(bank: &Bank, commands: &[&str]) {
    for command in commands {
        succeeds(bank, command).await;
    }
}

async fn until(bank: &Bank, command: &str, is_wanted: impl Fn(&Value) -> bool) {
    let began = Instant::now();
    while !is_wanted(&succeeds(bank, command).await) {
        assert!(began.elapsed() < PATIENCE, "{command}");
        sleep(Duration::from_millis(50)).await;
    }
}

async fn run(bank: &Bank, command: &str) -> Output {
    bank.paxbank(&command.split(' ').collect::<Vec<_>>()).await
}

fn stdout(output: Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Runs hledger or a program of Beancount on a journal. `FILE` in the arguments stands for the journal.
async fn tool(program: &str, arguments: &[&str], journal: &str) -> Output {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("FILE"), journal).unwrap();
    let mut command = Command::new(program);
    command.args(arguments).current_dir(directory.path()).env("LC_ALL", "C.UTF-8");
    command.output().await.unwrap_or_else(|error| panic!("{program}: {error}; tests/all.sh installs it"))
}

async fn check(format: &str, journal: &str) -> Output {
    match format {
        "hledger" => tool("hledger", &["-f", "FILE", "check", "ordereddates"], journal).await,
        _ => tool("bean-check", &["FILE"], journal).await,
    }
}

/// Asserts that both tools accept the journal with these arguments.
async fn assert_checks(bank: &Bank, arguments: &str) {
    for format in ["hledger", "beancount"] {
        let journal = stdout(run(bank, &format!("journal {arguments} --format {format}")).await);
        let checked = check(format, &journal).await;
        assert!(checked.status.success() && checked.stderr.is_empty(), "{journal}\n{checked:?}");
    }
}

fn rows<'a>(answer: &'a Value, name: &str) -> &'a [Value] {
    answer[name].as_array().unwrap_or_else(|| panic!("{answer}"))
}

fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or_default()
}

const COLUMNS: [&str; 6] = ["before", "credits", "debits", "advances", "refills", "breakage"];

/// Adds up the postings of a journal into the columns of a report, and compares them with the report.
async fn assert_agrees_with_report(bank: &Bank, period: &str) {
    let mut added = BTreeMap::<String, [i64; 6]>::new();
    for entry in rows(&succeeds(bank, &format!("journal {period}")).await, "entries") {
        for posting in rows(entry, "postings") {
            let sums = added.entry(posting["account"].as_str().unwrap().to_owned()).or_default();
            let [debit, credit] = [&posting["debit"], &posting["credit"]].map(number);
            match entry["kind"].as_str().unwrap() {
                "opening" => sums[0] += credit - debit,
                "advance" | "repayment" => sums[3] += credit - debit,
                "refill" => sums[4] += credit - debit,
                "sweep" | "sweep_refund" => sums[5] += credit - debit,
                _ => {
                    sums[1] += credit;
                    sums[2] += debit;
                }
            }
        }
    }
    let report = succeeds(bank, &format!("report {period}")).await;
    let line = |line: &Value| (line["account"].as_str().unwrap().to_owned(), COLUMNS.map(|name| number(&line[name])));
    let mut reported: BTreeMap<_, _> = rows(&report, "lines").iter().map(line).collect();
    for lines in [&mut added, &mut reported] {
        lines.retain(|account, _| !account.starts_with('('));
    }
    assert_eq!(added, reported, "{period}");
}

/// Starts a bank that has every kind of movement, three units, and names that the tools could confuse.
async fn bank_with_all_movements() -> Bank {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    let cards = ["card-1@A", "Card-1@A", "card-1:a@A", "card-1--3aa@A", "card_1.@A", "card::@A", "-1@A", "card-2@B"];
    let accounts = [("A", 100_000), ("B", 0), ("C", 0), ("float@C", 10_000)];
    let accounts = [&accounts[..], &cards.map(|card| (card, 5_000))].concat();
    for name in NAMES {
        let mut arguments = bank.arguments_with(name, &accounts);
        if name == "C" {
            arguments.extend(["--advance=float@C=2000", "--http-listen=127.0.0.1:0"].map(str::to_owned));
        }
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    let setup = [
        "expiry --for gift-* --rest-to A --grace 0s",
        "unit KWD:3 --for kwd-* --yes",
        "unit p:0 --for pts-* --yes",
        "open kwd-pool@A",
        "open pts-pool@A",
        "supply 1.0000 --at kwd-pool@A",
        "supply 500 --at pts-pool@A",
        "transfer pts-pool@A pts-ann@A 7 --open",
        "open plan-1@A",
        "open card-3@B",
        "refill plan-1@A --to 100 --from A --every year",
        "transfer A gift-1@A 50 --open --wait settled",
        "expire gift-1@A --on 2020-01-01",
        "transfer plan-1@A,card-1@A B 300 --reference split --wait settled",
        "refund split 250 --reference split-back --wait settled",
        "transfer card-1@A B 40 --at B --wait settled",
        "replace Card-1@A card-3@B",
    ];
    run_all(&bank, &setup).await;
    let pair = format!("Item-1={VALUE}");
    let texts = ["transfer", "card-1@A", "B", "1", "--reference", REFERENCE, "--note", NOTE, "--metadata", &pair];
    assert_eq!(bank.json(&texts).await.0, 0);
    until(&bank, "balance gift-1@A", |balance| balance["total"] == 0).await;
    bank.settled().await;
    let sweep = succeeds(&bank, "expire gift-1@A --never").await["swept"][0]["id"].clone();
    succeeds(&bank, &format!("refund {} --reference revived", sweep.as_str().unwrap())).await;
    bank.settled().await;

    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;
    // This sale is settled after the next one, although it is older.
    run_all(&bank, &["transfer card-2@B C 12 --at C --alone", "transfer A B 5 --wait settled"]).await;
    let offline = run(&bank, &format!("journal {ALWAYS} --format hledger")).await;
    assert!(String::from_utf8_lossy(&offline.stderr).contains("may be missing"), "{offline:?}");
    assert_eq!(offline.status.code(), Some(4));
    assert!(
        String::from_utf8(offline.stdout)
            .unwrap()
            .lines()
            .any(|line| line.starts_with("; Warning: ") && line.contains(" C"))
    );
    bank.set_around("C", Way::Open);
    until(&bank, "debts float@C", |debts| debts["owed"] == 0).await;
    bank.settled().await;
    bank
}

#[tokio::test]
async fn a_journal_has_every_movement_agrees_with_the_report_and_passes_hledger_and_beancount() {
    let bank = bank_with_all_movements().await;
    let journal = succeeds(&bank, &format!("journal {ALWAYS}")).await;
    let entries = rows(&journal, "entries");
    let kinds: BTreeSet<_> = entries.iter().map(|entry| entry["kind"].as_str().unwrap()).collect();
    let all = "opening new_money refill advance payment refund replacement repayment sweep sweep_refund";
    assert_eq!(kinds, all.split(' ').collect());
    assert!(entries.is_sorted_by_key(|entry| number(&entry["time_ms"])), "{journal}");
    assert!(!journal.to_string().contains(".."), "site balances do not appear: {journal}");
    let refunds: Vec<_> = entries.iter().filter(|entry| entry["reference"] == "split-back").collect();
    assert!(refunds.len() == 2 && refunds[0]["id"] == refunds[1]["id"], "{journal}");

    // This period begins and ends in the middle of the history.
    let time = |entry: &Value| jiff::Timestamp::from_millisecond(number(&entry["time_ms"])).unwrap();
    let middle = format!("--from {:.3} --to {:.3}", time(refunds[0]), time(&entries[entries.len() - 3]));
    for period in [ALWAYS, &middle] {
        assert_agrees_with_report(&bank, period).await;
        assert_checks(&bank, &format!("{period} --zone Pacific/Auckland")).await;
    }
    assert_checks(&bank, &format!("{middle} --summary --prefix p,card")).await;

    let at_c = Http::of(&bank, "C").await;
    let mut files = BTreeMap::new();
    for format in ["csv", "hledger", "beancount"] {
        let file = stdout(run(&bank, &format!("journal {ALWAYS} --format {format}")).await);
        assert_eq!(at_c.get(&format!("/v1/journal?{ALWAYS_MS}&format={format}")).await, (200, json!(file)));
        files.insert(format, file);
    }
    assert_texts_stay_texts(&files).await;

    // The assertions notice a missing payment of the smallest amount.
    for format in ["hledger", "beancount"] {
        let others: Vec<_> = files[format].split("\n\n").filter(|entry| !entry.contains("forged")).collect();
        assert!(!check(format, &others.join("\n\n")).await.status.success(), "{format}");
    }
}

async fn assert_texts_stay_texts(files: &BTreeMap<&str, String>) {
    let cells = format!(r#",B@B,B,,1,,"'{REFERENCE}","{}","#, NOTE.replace('"', "\"\""));
    assert!(files["csv"].contains(&cells), "{}", files["csv"]);

    let tags = stdout(tool("hledger", &["-f", "FILE", "tags"], &files["hledger"]).await);
    assert_eq!(tags, "meta_Item-1\nrefund_of\ntime\n");
    let values = stdout(tool("hledger", &["-f", "FILE", "tags", "meta_", "--values"], &files["hledger"]).await);
    assert_eq!(values.trim_end(), VALUE.replace(',', "\\u{2c}"));
    let notes = stdout(tool("hledger", &["-f", "FILE", "notes", "desc:forged"], &files["hledger"]).await);
    assert_eq!(notes.trim_end(), NOTE.replace(';', "\\u{3b}"));

    let query = "SELECT entry_meta('reference'), entry_meta('note'), entry_meta('meta_Item-1')";
    let texts = stdout(tool("bean-query", &["FILE", query], &files["beancount"]).await);
    assert!(texts.lines().any(|line| [REFERENCE, NOTE, VALUE].iter().all(|text| line.contains(text))), "{texts}");
}

/// Starts a bank in euros, whose cards of A and B have paid at all three sites.
async fn bank_with_cards() -> Bank {
    let bank = http::bank(100_000, &["A"]).await;
    let history = [
        "unit EUR --yes",
        "transfer A card-1@A 40.00 --open",
        "transfer A card-2@A 37.00 --open",
        "transfer B card-1@B 50.00 --open --wait settled",
        "transfer card-1@A B 10.00 --reference sale-1 --wait settled",
        "transfer card-2@A B 5.00 --at B",
        "transfer card-2@A A 1.00",
        "transfer card-1@B A 4.00",
        "transfer card-1@B C 2.00",
        "transfer C A 0.50",
        "refund sale-1 3.00 --reference back-1",
    ];
    run_all(&bank, &history).await;
    bank.settled().await;
    bank
}

#[tokio::test]
async fn a_pay_out_is_a_replacement_only_if_its_card_is_frozen() {
    let bank = bank_with_cards().await;
    let pay_outs = [
        "freeze card-1@A",
        "transfer card-1@A A --all --reference frozen --wait settled",
        "transfer card-2@A A --all --reference open --wait settled",
    ];
    run_all(&bank, &pay_outs).await;
    bank.settled().await;

    let journal = succeeds(&bank, &format!("journal {ALWAYS}")).await;
    for (reference, kind) in [("frozen", "replacement"), ("open", "payment")] {
        let entry = rows(&journal, "entries").iter().find(|entry| entry["reference"] == reference);
        assert_eq!(entry.map(|entry| &entry["kind"]), Some(&json!(kind)), "{journal}");
    }
}

/// Returns these fields of each line of an answer.
async fn lines(bank: &Bank, command: &str, fields: &[&str]) -> Value {
    let answer = succeeds(bank, command).await;
    rows(&answer, "lines")
        .iter()
        .map(|line| fields.iter().map(|field| line[field].clone()).collect::<Value>())
        .collect()
}

#[tokio::test]
async fn liability_and_clearing_by_site_agree_with_the_report_and_say_when_nothing_matches() {
    let bank = bank_with_cards().await;
    // In the later period, the node adds up idle accounts by itself. It cannot match the full-width spelling.
    for period in [ALWAYS, "--from 2099-01-01 --to 2099-01-31"] {
        let by_site = async |text: &str| {
            lines(&bank, &format!("report {period} --by site --contains {text}"), &["site", "after"]).await
        };
        for text in ["card-", "ＣＡＲＤ"] {
            assert_eq!(by_site(text).await, json!([["A", 6_400], ["B", 4_400]]), "{period} {text}");
        }
        assert_eq!(by_site("c").await, json!([["C", 100_150]]), "a site's name selects the site");
    }
    for command in ["report --by site --contains gift-", "report --site Z", "clearing --contains gift-"] {
        let output = run(&bank, &format!("{command} {ALWAYS}")).await;
        assert!(String::from_utf8_lossy(&output.stderr).contains("matches the filter"), "{output:?}");
        assert!(succeeds(&bank, &format!("{command} {ALWAYS}")).await["notice"].is_string(), "{command}");
    }
    let at_a = Http::of(&bank, "A").await;
    assert!(at_a.get(&format!("/v1/report?{ALWAYS_MS}&by=site&contains=gift-")).await.1["notice"].is_string());

    let of_cards = stdout(run(&bank, &format!("clearing {ALWAYS} --contains card- --csv")).await);
    let expected = "from,to,paid,refunded,net,owes,unit\n\
                    A,B,15.00,3.00,12.00,8.00,EUR\n\
                    B,A,4.00,0.00,4.00,-8.00,EUR\n\
                    B,C,2.00,0.00,2.00,2.00,EUR\n";
    assert_eq!(of_cards, expected);
    let of_c = lines(&bank, &format!("clearing {ALWAYS} --site C"), &["from", "to", "net"]).await;
    assert_eq!(of_c, json!([["B", "C", 200], ["C", "A", 50]]));

    let clearing = succeeds(&bank, &format!("clearing {ALWAYS}")).await;
    for line in rows(&succeeds(&bank, &format!("report {ALWAYS} --by site")).await, "lines") {
        let net = |side: &str| -> i64 {
            rows(&clearing, "lines").iter().filter(|one| one[side] == line["site"]).map(|one| number(&one["net"])).sum()
        };
        assert_eq!(net("to") - net("from"), number(&line["credits"]) - number(&line["debits"]), "{line}");
    }

    let top_ups = [
        "transfer C card-1@B 3.00 --reference top-up --wait settled",
        "refund top-up 1.00 --reference back-2",
        "transfer card-1@B card-1@A 0.25",
    ];
    run_all(&bank, &top_ups).await;
    bank.settled().await;
    let owed = lines(&bank, &format!("clearing {ALWAYS} --contains card-"), &["from", "to", "owes"]).await;
    assert_eq!(owed, json!([["A", "B", 775], ["B", "A", -775], ["B", "C", 0], ["C", "B", 0]]));
}

#[tokio::test]
async fn a_summary_posts_all_cards_of_a_site_to_one_account() {
    let bank = bank_with_cards().await;
    // A zone in which it is about noon, so that all payments have the same date.
    let hour = i64::try_from(bank.client().new_id().unix_ms() / 3_600_000 % 24).unwrap();
    let arguments = format!("{ALWAYS} --summary --zone Etc/GMT{:+}", hour - 12);
    let summary = stdout(run(&bank, &format!("journal {arguments}")).await);
    let without_date = |row: &str| row.split(',').skip(3).take(5).collect::<Vec<_>>().join(",");
    let cards: Vec<_> = summary.lines().filter(|row| row.contains("card")).map(without_date).collect();
    let expected = [
        "payment,card-*@A,A,16.00,",
        "payment,card-*@B,B,6.00,",
        "payment,card-*@A,A,,77.00",
        "payment,card-*@B,B,,50.00",
        "refund,card-*@A,A,,3.00",
    ];
    assert_eq!(cards, expected, "{summary}");
    assert_checks(&bank, &arguments).await;

    let named = stdout(run(&bank, &format!("journal {ALWAYS} --summary --prefix c,card-2*")).await);
    assert!(named.contains(",c*@A,") && named.contains(",card-2*@A,"), "{named}");
    let at_a = Http::of(&bank, "A").await;
    assert_eq!(at_a.get(&format!("/v1/journal?{ALWAYS_MS}&summary=true&prefix=c,card-2*")).await, (200, json!(named)));

    for query in ["prefix=c", "summary=true&prefix=a@A", "format=xml", "zone=Nowhere"] {
        assert_eq!(at_a.get(&format!("/v1/journal?{ALWAYS_MS}&{query}")).await.0, 400, "{query}");
    }
    assert_eq!(at_a.get(&format!("/v1/journal?from_ms=0&to_ms={}&format=beancount", i64::MAX)).await.0, 200);
    ends(&bank, 2, &format!("journal {ALWAYS} --format hledger")).await;
    assert_eq!(run(&bank, &format!("journal {ALWAYS} --format hledger --csv")).await.status.code(), Some(2));
}
