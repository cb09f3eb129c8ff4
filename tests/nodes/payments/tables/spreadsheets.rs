//! Tests of tables as shops and spreadsheets write them: their columns, units, names and long numbers.

use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::common::bank::{Bank, Stores};

/// Returns the lines of the genesis file for a table, or the error message. `flags` are separated by blanks.
pub(super) async fn genesis(table: &str, flags: &str) -> Result<Vec<String>, String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.args(["genesis", "-", "--nodes", "A"]).args(flags.split_whitespace());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(table.as_bytes()).await.unwrap();
    let output = child.wait_with_output().await.unwrap();
    let [file, message] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
    let accounts = file.lines().filter(|line| line.contains("@A\" = ")).map(str::to_owned);
    if output.status.success() { Ok(accounts.collect()) } else { Err(message) }
}

#[tokio::test]
async fn a_title_or_a_flag_says_what_the_amounts_count() {
    for (title, cells, flags) in [
        ("Amount (EUR)", ["25", "1.250"], "--decimal-mark comma"),
        ("Value in euros", ["25,00", "1250"], ""),
        ("Balance €", ["€25", "1 250"], "--amounts-in EUR"),
        ("amount_cents", ["2500", "125000"], ""),
        ("Amount", ["25", "1250"], "--amounts-in eur"),
        ("Amount", ["2500", "125000"], "--amounts-in cents"),
        ("Guthaben (EUR)", ["25", "1250"], "--column balance=Guthaben"),
    ] {
        let table = format!("Card;{title}\na;{}\nb;{}\n", cells[0], cells[1]);
        let read = genesis(&table, &format!("--unit EUR {flags}")).await;
        assert_eq!(read.unwrap(), ["\"a@A\" = 25.00", "\"b@A\" = 1250.00"], "{table}");
    }
    for (table, flags, advice) in [
        ("Card,Amount\na,25", "--unit EUR", "--amounts-in EUR, or the title amount (EUR)"),
        // Payment providers write cents beside a currency.
        ("Card,Amount,Currency\na,2500,EUR", "--unit EUR", "could mean 2500.00 or 25.00"),
        ("Card,Amount\na,5.001", "--unit EUR", "has more decimals than EUR"),
        ("Card,Amount,Currency\na,25.00,USD", "--unit EUR", "the currency is \"USD\", not \"EUR\""),
        ("Card,Amount (USD)\na,25.00", "--unit EUR", "the amounts are in USD, and this account counts in EUR"),
        ("Card,Amount (EUR)\na,25", "", "the bank has no unit"),
        ("Card,Amount (EUR)\na,25", "--unit EUR --amounts-in cents", "the header says that the amounts are in EUR"),
        ("Card,Amount (cents)\na,25.00", "--unit EUR", "give a whole number"),
        ("Card,Amount (cents)\na,25", "--unit JPY", "the amounts are in cents"),
        ("Card,Amount\na,25", "--column account=Code", "the header has no \"Code\", only \"Card\", \"Amount\""),
        ("Card,Amount\na,25", "--column owed=Amount", "\"owed\" is not one of account, home, balance"),
        ("a,25", "--column account=Code", "no header has the column \"Code\""),
    ] {
        let message = genesis(table, flags).await.expect_err(table);
        assert!(message.contains(advice), "{advice:?} is not in {message:?}");
    }
}

/// Runs a command on a file with this text. Returns its exit status, its JSON, and its remarks.
pub(super) async fn with_file(bank: &Bank, command: &str, text: &str) -> (i32, Value, String) {
    let file = bank.store_directory("A").join("table.csv");
    std::fs::write(&file, text).unwrap();
    let words: Vec<_> = command.split(' ').chain([file.to_str().unwrap(), "--output", "json"]).collect();
    let output = bank.paxbank(&words).await;
    let json = serde_json::from_slice(&output.stdout).unwrap();
    (output.status.code().unwrap(), json, String::from_utf8(output.stderr).unwrap())
}

/// Loads the rows of a table. Returns for each `now` or `before`, the code of its error, or null if it is only opened.
async fn load(bank: &Bank, rows: &str, flags: &str) -> Value {
    let (_, json, _) =
        with_file(bank, &format!("open --from A --home A{flags}"), &format!("name,amount\n{rows}")).await;
    let result = |row: &Value| row.get("error").map_or(&row["loaded"], |error| &error["code"]).clone();
    json["accounts"].as_array().unwrap_or_else(|| panic!("{json}")).iter().map(result).collect()
}

async fn assert_an_export_is_shown_and_then_loaded_with_its_notes(bank: &Bank) {
    let long = "ü".repeat(71);
    let export = format!(
        "Id,Customer Name,Balance,Expires On,Note\n101,Anna,25,,birthday\n102,Ben,50,,{long}\n103,Cy,0,,spent\n"
    );
    let open = "open --from A --home A --column account=Id";
    let (status, shown, remarks) = with_file(bank, &format!("{open} --dry-run"), &export).await;
    let columns: Value = shown["columns"].as_array().unwrap().iter().map(|column| column["read_as"].clone()).collect();
    assert_eq!((status, columns, &shown["total"]), (0, json!(["account", null, "balance", null, "note"]), &json!(75)));
    assert_eq!(
        remarks,
        "paxbank: these columns are left out: \"Customer Name\", \"Expires On\"\n\
         paxbank: the note of 102@A is cut to 140 bytes\n\
         paxbank: the note of 103@A is left out, because an account with the balance 0 gets no payment\n"
    );
    let file = bank.store_directory("A").join("table.csv").display().to_string();
    let shown = bank.paxbank(&["open", &file, "--home", "A", "--column", "account=Id", "--dry-run"]).await.stdout;
    let shown = String::from_utf8(shown).unwrap();
    for line in ["Expires On     (left out)", "101@A  25  birthday", "3 accounts with 75 in all. Nothing was sent."] {
        assert!(shown.lines().any(|shown| shown == line), "{line:?} is not in {shown}");
    }
    assert_eq!(bank.json(&["open", "x@A", "--dry-run"]).await.0, 2);
    bank.settled().await;
    assert!(bank.chain("A").await.iter().all(|block| block.entry_count() == 0));

    assert_eq!(with_file(bank, open, &export).await.1["paid"], 75);
    for (card, note) in [("101", "birthday"), ("102", &long[..140])] {
        let (_, found) = bank.json(&["find", "--reference", &format!("load {card}@A")]).await;
        assert_eq!(found["payments"][0]["note"], note, "{found}");
    }
}

async fn assert_similar_names_share_no_account(bank: &Bank) {
    // Release 0.4.0 opened and loaded accounts like this, for Müller and for shop:17.
    for account in ["Muller@A", "shop-17@A"] {
        assert_eq!(bank.json(&["open", account]).await.0, 0);
        assert_eq!(bank.json(&["transfer", "A", account, "10", "--reference", &format!("load {account}")]).await.0, 0);
    }
    assert_eq!(bank.json(&["open", "Jorg@A"]).await.0, 0);

    let january = "李娜,20\nMoller,20\nZoë,20\nRené,0\nAndré,0\nMüller,10\nshop:17,10\n";
    assert_eq!(load(bank, january, "").await, json!(["now", "now", "now", null, null, "before", "before"]));
    let february = "黎娜,20\nMöller,20\nZoe,30\nRene,0\nAndrè,5\nJörg,5\n";
    assert_eq!(load(bank, february, "").await, Value::from(vec!["conflict"; 6]));
    let again = "李娜,20\nMoller,20\nZoe\u{308},20\nRené,5\n";
    assert_eq!(load(bank, again, "").await, json!(["before", "before", "before", "now"]));
    assert_eq!(load(bank, "Möller,20\nJörg,5\n", " --same-customers").await, json!(["before", "now"]));
}

async fn assert_a_single_rounded_number_is_not_paid_again(bank: &Bank) {
    let pay = "run --column reference=Invoice --ignore-column Date";
    for (command, header, row) in [
        ("open --from A --home A", "card,amount", "NUMBER,25"),
        (pay, "from,to,amount,Date,Invoice", "A,B,25,2026-12-01,NUMBER"),
    ] {
        let send =
            async |number| with_file(bank, command, &format!("{header}\n{}\n", row.replace("NUMBER", number))).await;
        assert_eq!(send("6035710007919317").await.0, 0);
        let (status, rejected, _) = send("6035710007919310").await;
        let message = rejected["error"]["message"].as_str().unwrap_or_default();
        assert!(status == 2 && message.contains("line 2: the same amount was paid for 6035710007919317"), "{rejected}");
        assert_eq!(send("60357100079193177").await.0, 0);
        assert_eq!(send("60357100079193200").await.0, 2, "rounded up");
        // Other numbers end in 0 by chance, and an apostrophe vouches for one.
        for number in ["6035710015838620", "'6035710007919310", "6035710007919310"] {
            assert_eq!(send(number).await.0, 0, "{number}");
        }
    }
}

#[tokio::test]
async fn tables_load_what_they_say() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    assert_an_export_is_shown_and_then_loaded_with_its_notes(&bank).await;
    assert_similar_names_share_no_account(&bank).await;
    assert_a_single_rounded_number_is_not_paid_again(&bank).await;
    // 75 for the export, 20 and 70 for the customers, and four cards and four invoices of 25.
    assert_eq!(bank.json(&["balance", "A", "--read", "fresh"]).await.1["spendable"], 1_000 - 75 - 20 - 70 - 200);
}
