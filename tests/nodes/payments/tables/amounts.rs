//! Tests of amounts whose point or comma could stand between thousands, and of `paxbank run --dry-run`.

use serde_json::{Value, json};

use super::spreadsheets::{genesis, with_file};
use crate::common::bank::{Bank, Stores};

#[tokio::test]
async fn the_mark_of_a_column_or_of_the_flag_holds_for_every_row() {
    for (cells, flags, expected) in [
        ("12.50 7.125", "--unit USD", Err("line 3: c1@A: \"7.125\" has more decimals than USD")),
        ("7.125 12.5", "--unit EUR", Err("line 2: c0@A: \"7.125\" has more decimals than EUR")),
        ("7,125 12,5", "--unit USD", Err("line 2")),
        ("25 7.125", "--unit USD", Err("line 3")),
        ("25 7.125", "--unit EUR --decimal-mark point", Err("line 3")),
        ("12.50 7.125", "--unit EUR --decimal-mark comma", Err("a different decimal separator than --decimal-mark")),
        ("1,250 7.125", "--unit EUR", Err("line 2: \"1,250\" could mean 1250.00 or 1.25")),
        ("7.125 25.0", "--unit JPY", Err("line 2")),
        ("12.500 7.250", "--unit EUR", Err("--decimal-mark")),
        ("25 12,500", "--unit USD", Err("line 3: \"12,500\" could mean 12500.00 or 12.50")),
        ("$950 $1,250", "--unit USD", Ok("950.00 1250.00")),
        ("$9,50 $1,250", "--unit USD", Ok("9.50 1.25")),
        ("€950 €1,250", "--unit EUR", Err("--decimal-mark")),
        ("500.000", "--unit JPY", Err("--decimal-mark")),
        ("1,000 2,500", "--unit JPY", Ok("1000 2500")),
        ("12.500 7.250", "--unit EUR --decimal-mark comma", Ok("12500.00 7250.00")),
        ("12.500 3,50", "--unit EUR", Ok("12500.00 3.50")),
        ("7.120 1,255 12.50", "--unit EUR", Ok("7.12 1255.00 12.50")),
        ("7.125 12,50", "--unit USD", Ok("7125.00 12.50")),
        ("25.000 7.500", "--unit USD --decimal-mark point", Ok("25.00 7.50")),
        ("25.0000 .50 12.339999999999996", "--unit USD", Ok("25.00 0.50 12.34")),
    ] {
        let rows: String = cells.split(' ').enumerate().map(|(row, cell)| format!("c{row};{cell}\n")).collect();
        let table = format!("Card;Amount ({})\n{rows}", flags.split(' ').nth(1).unwrap());
        let amounts =
            |lines: Vec<String>| lines.iter().filter_map(|line| line.rsplit(' ').next()).collect::<Vec<_>>().join(" ");
        match (genesis(&table, flags).await.map(amounts), expected) {
            (Err(message), Err(expected)) => assert!(message.contains(expected), "{cells} {flags}: {message}"),
            (read, expected) => assert_eq!(read.as_deref().map_err(String::as_str), expected, "{cells} {flags}"),
        }
    }
}

async fn assert_a_dry_run_shows_the_file(bank: &Bank) {
    let file = "from;to;Amount (USD);Memo;Reference\nA;B;1,250;x;R-1\nA;C;12.50;;\nA;C;2,000;;\n";
    let (status, shown, remarks) = with_file(bank, "run --dry-run", file).await;
    let amounts: Value = shown["transfers"].as_array().unwrap().iter().map(|line| line["amount"].clone()).collect();
    assert_eq!((status, amounts), (0, json!([125_000, 1_250, 200_000])), "{shown}");
    assert_eq!(shown["totals"], json!([{ "unit": "USD", "total_text": "326250" }]));
    assert!(remarks.contains("line 2: \"1,250\" is read as thousands: 1250.00 USD; so are 1 more"), "{remarks}");
    for (lines, flags, expected) in [
        ("A B 1.00\\nA C 2.50", "--together", "A→C 2.50 USD\n\n2 payments with 3.50 USD in all. Nothing was sent.\n"),
        ("A B", "--fill-to 5.00 --reference may", "A→B fill to 5.00 USD for may B (fill to 5.00 USD)\n"),
        ("from,to\\nA,B", "--all", "from  from\nto    to\n\nA→B all\n\n1 payment. Nothing was sent.\n"),
    ] {
        let output = bank.shell(&format!("printf '{lines}' | paxbank run - --dry-run {flags}")).await;
        assert!(String::from_utf8_lossy(&output.stdout).contains(expected), "{output:?}");
    }
    assert_eq!(with_file(bank, "run --dry-run", "A,x@Z,1.00").await.0, 2, "it checks what a run checks");
}

#[tokio::test]
async fn three_decimals_are_not_paid_and_thousands_are_reported() {
    let bank = Bank::start(Stores::Redb, 1_000_000).await;
    assert_eq!(bank.json(&["unit", "USD", "--yes"]).await.0, 0);
    assert_a_dry_run_shows_the_file(&bank).await;
    for command in [
        "printf 'from,to,Amount (USD)\\nA,B,12.50\\nA,B,7.125' | paxbank run -",
        "paxbank transfer A B '$7.125'",
        "paxbank hold A B '7.125 USD' --decimal-mark comma",
        "echo 'A B $7.125' | paxbank shell",
    ] {
        let output = bank.shell(command).await;
        let has_advice = String::from_utf8_lossy(&output.stderr).contains("has more decimals than USD; round it");
        assert_eq!((output.status.code(), has_advice), (Some(2), true), "{command}: {output:?}");
    }
    assert_eq!(bank.json(&["balance", "A", "--read", "fresh"]).await.1["spendable"], 1_000_000);
    for command in [
        "paxbank transfer A B '$1,250'",
        "echo 'A B $1,250' | paxbank shell",
        "printf 'A B\\nA C' | paxbank run - --fill-to '$1,250' --no-reference",
        r#"printf 'from,to,amount\nA,B,"$1,250"\nA,C,$950' | paxbank run - --reference may"#,
        "echo 'x@A;$1,250' | paxbank open - --from A --decimal-mark point",
    ] {
        let output = bank.shell(command).await;
        let warnings = String::from_utf8_lossy(&output.stderr).matches("is read as thousands: 1250.00 USD").count();
        assert_eq!((output.status.code(), warnings), (Some(0), 1), "{command}: {output:?}");
    }
}
