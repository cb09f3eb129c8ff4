//! Checks that `paxbank run` gives the results of sending a file's rows one by one, although it sends many together.

use std::collections::BTreeSet;

use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::Wait;
use serde_json::Value;

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::commands::{ends, succeeds};
use crate::common::proxy::Way;

const ROWS: usize = 150;
/// The accounts at each site. The first is frozen, so its credits are refused, and the last does not exist.
const OPENINGS: [u64; 5] = [500, 500, 40, 0, 0];

struct Row {
    from: String,
    to: String,
    amount: u64,
}

/// Returns random rows. Many spend what the previous row has paid in, at the same site or from another one.
fn rows(seed: u64, prefix: &str) -> Vec<Row> {
    let mut entropy = Entropy::from_seed(seed);
    let mut below = |bound: usize| entropy.number() as usize % bound;
    let mut rows: Vec<Row> = Vec::new();
    while rows.len() < ROWS {
        let site = NAMES[below(3)];
        let (from, amount) = match rows.last() {
            Some(last) if below(3) == 0 => (last.to.clone(), last.amount + below(2) as u64),
            _ => (format!("{prefix}{}@{site}", [0, 1, 1, 1, 2, 3][below(6)]), 1 + below(20) as u64),
        };
        let to_site = if below(2) == 0 { from.split_once('@').unwrap().1 } else { site };
        let to = format!("{prefix}{}@{to_site}", [1, 2, 3, 3, 3, 4, 4, 4, 5][below(9)]);
        rows.extend((from != to).then_some(Row { from, to, amount }));
    }
    rows
}

async fn open_accounts(bank: &Bank, prefix: &str) {
    let row = |site| OPENINGS.iter().enumerate().map(move |(number, has)| format!("{prefix}{number}@{site},{has}\n"));
    let file = bank.store_directory("accounts.csv");
    std::fs::write(&file, NAMES.iter().flat_map(row).collect::<String>()).unwrap();
    succeeds(bank, &format!("open {} --from A", file.display())).await;
    for site in NAMES {
        succeeds(bank, &format!("freeze {prefix}0@{site}")).await;
    }
}

#[tokio::test]
async fn a_file_gets_the_results_of_sending_its_rows_one_by_one() {
    let bank = Bank::start(Stores::Redb, 1_000_000).await;
    let client = bank.client();
    let seeds = std::env::var("FILE_SEEDS").map_or(4, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let [single, filed] = ["single", "filed"].map(|name| format!("{name}-{seed}-"));
        open_accounts(&bank, &single).await;
        open_accounts(&bank, &filed).await;
        let mut expected = Vec::new();
        for Row { from, to, amount } in rows(seed, &single) {
            let outcome = bank.transfer(&client, &from, &to, amount, Wait::Local).await;
            expected.push(if matches!(outcome, paxos_banking::client::Outcome::Approved(_)) {
                "approved"
            } else {
                "refused"
            });
        }
        assert!(expected.contains(&"refused") && expected.contains(&"approved"));

        let [file, history] = ["csv", "jsonl"].map(|ending| bank.store_directory(&format!("{filed}.{ending}")));
        let line = |Row { from, to, amount }| format!("{from},{to},{amount}\n");
        std::fs::write(&file, rows(seed, &filed).into_iter().map(line).collect::<String>()).unwrap();
        let run =
            ends(&bank, 1, &format!("run {} --no-reference --history {}", file.display(), history.display())).await;
        assert_eq!(outcomes(&run), expected, "seed {seed}");

        let called = |line| serde_json::from_str::<Value>(line).unwrap()["call"].as_u64().unwrap();
        let history = std::fs::read_to_string(history).unwrap();
        let calls: BTreeSet<_> = history.lines().map(called).collect();
        assert!(
            calls.len() < ROWS * 4 / 5,
            "seed {seed}: {} calls, so hardly any rows were sent together",
            calls.len()
        );
    }
}

fn write_file(bank: &Bank, name: &str, rows: impl IntoIterator<Item = String>) -> String {
    let file = bank.store_directory(name);
    std::fs::write(&file, rows.into_iter().map(|row| row + "\n").collect::<String>()).unwrap();
    file.display().to_string()
}

fn outcomes(run: &Value) -> Vec<&str> {
    run["transfers"].as_array().unwrap().iter().map(|row| row["outcome"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn a_small_debit_does_not_overtake_one_that_waits_for_another_sites_credit() {
    let bank = Bank::start(Stores::Redb, 100).await;
    succeeds(&bank, &format!("open {} --from A", write_file(&bank, "accounts.csv", ["ann@A,10".to_owned()]))).await;

    let rows = ["B,ann@A,40", "ann@A,C,50", "ann@A,C,5"].map(str::to_owned);
    let run = ends(&bank, 1, &format!("run {} --no-reference", write_file(&bank, "day.csv", rows))).await;
    assert_eq!(outcomes(&run), ["approved", "approved", "refused"]);
}

#[tokio::test]
async fn a_later_payer_does_not_pay_in_place_of_one_that_another_site_has_just_credited() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let accounts = write_file(&bank, "accounts.csv", ["ann@A,0", "card@A,500"].map(String::from));
    succeeds(&bank, &format!("open {accounts} --from A")).await;

    let rows = ["from,to,amount"].into_iter().chain(["B,ann@A,40", r#""ann@A,card@A",C,40"#].repeat(5));
    let run =
        succeeds(&bank, &format!("run {} --no-reference", write_file(&bank, "day.csv", rows.map(String::from)))).await;
    assert_eq!(outcomes(&run), ["approved"; 10]);
    assert_eq!(succeeds(&bank, "balance card@A").await["total"], 500);
}

#[tokio::test]
async fn purchases_during_a_run_get_no_row_refused_that_the_row_before_it_has_funded() {
    let bank = Bank::start(Stores::Redb, 1_000_000).await;
    let customers = || (0..60).map(|number| format!("customer-{number}@A"));
    let accounts = write_file(&bank, "accounts.csv", customers().map(|customer| format!("{customer},100")));
    succeeds(&bank, &format!("open {accounts} --from A")).await;
    let rows = customers().flat_map(|customer| [format!("B,{customer},100"), format!("{customer},A,100")]);
    let command = format!("run {} --no-reference", write_file(&bank, "month.csv", rows));

    let client = bank.client();
    let purchases = async {
        for customer in customers().rev() {
            bank.transfer(&client, &customer, "A", 5, Wait::Local).await;
        }
    };
    let (run, ()) = futures_util::future::join(succeeds(&bank, &command), purchases).await;
    assert_eq!(outcomes(&run), ["approved"; 120]);
}

#[tokio::test]
async fn a_credit_does_not_overtake_a_debit_that_is_left_to_the_next_run() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    succeeds(&bank, "open ann@A --wait settled").await;
    bank.settled().await;
    let file = write_file(&bank, "day.csv", ["ann@A,C,50", "B,ann@A,60", "ann@A,C,40"].map(String::from));

    bank.kill("A").await;
    let (_, first) = bank.json(&["run", &file, "--no-reference", "--deadline", "3s"]).await;
    assert_eq!(outcomes(&first), ["not_sent"; 3]);

    bank.run("A").await;
    bank.all_ready().await;
    let next = ends(&bank, 1, &format!("run {file} --no-reference")).await;
    assert_eq!(outcomes(&next), ["refused", "approved", "approved"]);
}

#[tokio::test]
async fn rows_that_name_a_site_share_their_writes_and_keep_their_order() {
    let mut bank = Bank::prepared(Stores::Redb, 100_000).await;
    bank.level = "debug";
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    let writes = || bank.nodes["B"].log().matches(r#""writing""#).count();

    for (flags, card) in [("--till B", "one@B"), ("--at B --alone", "two@B"), ("--at B", "three@A")] {
        succeeds(&bank, &format!("open {card} --wait settled")).await;
        succeeds(&bank, &format!("transfer B {card} 203 --to-at B --wait settled")).await;
        let sales = [1; 200].into_iter().chain([4, 3, 1]).map(|amount| format!("{card},B,{amount}"));
        let file = write_file(&bank, card, sales);

        let before = writes();
        let run = ends(&bank, 1, &format!("run {file} --no-reference {flags}")).await;
        assert_eq!(outcomes(&run)[199..], ["approved", "refused", "approved", "refused"], "{flags}");
        assert!((1..60).contains(&(writes() - before)), "{flags}: {} writes", writes() - before);
    }
}

#[tokio::test]
async fn a_repeated_file_reports_settled_and_unsettled_refunds() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let rows = (0..40).map(|number| format!("A,B,10,invoice-{number}"));
    let file = write_file(&bank, "invoices.csv", ["from,to,amount,reference".to_owned()].into_iter().chain(rows));
    let first = succeeds(&bank, &format!("run {file}")).await;
    let id = |row: usize| first["transfers"][row]["id"].as_str().unwrap();
    succeeds(&bank, &format!("transfer B A 10 --for {} --wait settled", id(20))).await;
    bank.set_around("B", Way::Cut);
    succeeds(&bank, &format!("transfer B A 3 --for {}", id(30))).await;

    let again = succeeds(&bank, &format!("run {file}")).await;
    let kept: Vec<_> = again["transfers"].as_array().unwrap().iter().map(|row| row["kept"].as_u64()).collect();
    let mut expected = [Some(10); 40];
    expected[20] = Some(0);
    expected[30] = Some(7);
    assert_eq!(kept, expected, "{again}");
}
