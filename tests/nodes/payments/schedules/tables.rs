//! Tests of the columns for ends and refills in a table of accounts.

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::answers::day;
use super::{APRIL_2099_MS, run_all};
use crate::common::bank::{Bank, Stores};
use crate::common::commands::run_json;

/// Runs `paxbank open` on a table. Returns its answer, and what it has printed on stderr.
async fn open(bank: &Bank, table: &str, flags: &str) -> (Value, String) {
    let output = bank.shell(&format!("echo '{table}' | paxbank open - --home A --from A --output json {flags}")).await;
    (serde_json::from_slice(&output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

/// Returns the ends that a column of dates with `|` between them is read as, or the error.
async fn read(bank: &Bank, cells: &str, flags: &str) -> Result<Vec<String>, String> {
    let rows: String = cells.split('|').enumerate().map(|(number, cell)| format!("\ngift-{number};{cell};5")).collect();
    let (answer, _) = open(bank, &format!("Code;Expires On;Balance{rows}"), &format!("--dry-run {flags}")).await;
    let accounts = answer["accounts"].as_array().ok_or_else(|| answer.to_string())?;
    Ok(accounts.iter().map(|account| account["expires"].as_str().unwrap_or("never").to_owned()).collect())
}

#[tokio::test]
async fn the_dates_of_exports_are_read_and_day_and_month_are_never_guessed() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    run_all(&bank, &["expiry --for gift-* --rest-to A"]).await;
    for (cells, end) in [
        (
            "2077-03-31|2077/3/31|20770331|31.03.2077|31.3.77|31/03/2077|31-03-2077|Mar 31, 2077|March 31st, 2077|\
             31 March 2077|31-MAR-77|2077-03-31 00:00:00",
            "2077-04-01T00:00:00Z",
        ),
        ("3/31/77|3/31/2077 12:00:00 AM|03/31/2077 0:00", "2077-04-01T00:00:00Z"),
        (
            "12/31/2077 13:17:00|12/31/2077 1:17 pm|2077-12-31 09:17:00 -0400|2077-12-31T13:17:00.000Z|\
             2077-12-31 13:17:00 UTC|3408182220|3408182220000",
            "2077-12-31T13:17:00Z",
        ),
        ("|Never|N/A|NULL|0000-00-00 00:00:00|12/31/9999|9999-12-31", "never"),
    ] {
        assert_eq!(read(&bank, cells, "").await.unwrap(), vec![end; cells.split('|').count()], "{cells}");
    }
    for (cells, flags, day_after) in [
        ("03/04/2077|13/04/2077", "", "2077-04-04"),
        ("03/04/2077|04/13/2077", "", "2077-03-05"),
        ("03/04/2077", "--date-order month-first", "2077-03-05"),
        ("03.04.2077", "", "2077-04-04"),
    ] {
        assert_eq!(read(&bank, cells, flags).await.unwrap()[0][..10], *day_after, "{cells}");
    }
    let no_dates = ["46477", "03/27", "27-03-31", "31/02/2077", "36 months", "2077-03-31 10:00 EST", "1:ä"];
    let doubts =
        [("04/04/2077|03/04/2077", "could be swapped"), ("13/04/2077|04/13/2077", "another order than line 2")];
    for (cells, message) in no_dates.map(|cell| (cell, "is not a date")).into_iter().chain(doubts) {
        let error = read(&bank, cells, "").await.unwrap_err();
        assert!(error.contains(message), "{cells}: {error}");
    }
}

#[tokio::test]
async fn cards_move_in_with_their_ends_and_refills_and_a_later_run_undoes_no_change() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let table = "card,balance,expiry date,refill to,refill every\n\
                 gift-1,25,2099-03-31,,\ngift-2,30,2020-01-01,,\ngift-3,35,,,\nplan-1,10,,100,yearly";
    let (_, remarks) = open(&bank, table, "--dry-run").await;
    assert!(remarks.contains("gift-1@A get no expiry date, because no rule covers them"), "{remarks}");
    assert!(!remarks.contains("no refill"), "{remarks}");
    let (_, remarks) = open(&bank, "card,balance,refill every\nplan-2,10,monthly", "--dry-run").await;
    assert!(remarks.contains("plan-2@A get no refill: give their total"), "{remarks}");
    run_all(&bank, &["expiry --for gift-* --rest-to A --after 3y --zone Europe/Berlin"]).await;
    let (answer, remarks) = open(&bank, table, "").await;
    assert_eq!([&answer["opened"], &answer["paid"], &answer["failed"]], [4, 70, 0], "{answer}");
    assert!(remarks.contains("30 is not loaded, because 1 of the accounts expired"), "{remarks}");
    let field = async |account: &str, name: &str| {
        run_json(&bank, &format!("balance {account} --read fresh")).await.1[name].clone()
    };
    assert_eq!(field("gift-1@A", "expires_ms").await, APRIL_2099_MS);
    assert_eq!(field("gift-2@A", "expired").await, true);
    assert_eq!(field("gift-3@A", "expires_ms").await, Value::Null);
    assert_eq!(field("plan-1@A", "total").await, 10);

    run_all(&bank, &["expire gift-1@A --never", "refill plan-1@A --stop"]).await;
    let (answer, remarks) = open(&bank, table, "").await;
    assert_eq!([&answer["paid"], &answer["failed"], &answer["differing"]], [0, 0, 2], "{answer}");
    assert!(
        remarks.contains("plan-1@A already exists with a different refill") && !remarks.contains("not loaded"),
        "{remarks}"
    );
    assert_eq!(field("gift-1@A", "expires_ms").await, Value::Null);
    assert_eq!(field("plan-1@A", "refill").await, Value::Null);
}

#[tokio::test]
async fn a_misread_table_is_corrected_by_an_update_which_can_be_repeated() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    run_all(&bank, &["expiry --for gift-* --rest-to A"]).await;
    let cards = "card,balance,expires,refill to,refill every\ngift-1,70,70/03/15,,\ngift-2,30,71/12/08,,";
    let misread = "card,balance,expires,refill to,refill every\ngift-1,70,2015-03-07,,\ngift-2,30,2088-12-07,,";
    let (answer, _) = open(&bank, &format!("{misread}\nplan-1,0,,10,day\nplan-2,0,,10,day"), "").await;
    assert_eq!([&answer["paid"], &answer["first_refills"]], [30, 0], "{answer}");
    let table = format!("{cards}\nplan-1,0,,20,week\nplan-2,0,,,");
    let counts = async |flags: &str| {
        let (answer, _) = open(&bank, &table, &format!("--date-order year-first {flags}")).await;
        json!([answer["differing"], answer["updated"], answer["paid"], answer["first_refills"]])
    };
    // The first card is still blank, so it would get its date even without an update.
    assert_eq!(counts("--dry-run").await, json!([3, 0, null, 0]));
    assert_eq!(counts("--dry-run --update").await, json!([0, 4, null, 0]));
    assert_eq!(counts("--update --yes").await, json!([0, 4, 70, 0]));
    assert_eq!(counts("--update").await, json!([0, 0, 0, 0]));
    let balance = async |account: &str| run_json(&bank, &format!("balance {account} --read fresh")).await.1;
    let card = balance("gift-1@A").await;
    assert_eq!((&card["can_spend"], &card["expires"]), (&json!(70), &json!("2070-03-16T00:00:00Z")));
    let plan = balance("plan-1@A").await;
    assert_eq!((&plan["total"], &plan["refill"]["every"]), (&json!(0), &json!("week")));
    assert_eq!(balance("plan-2@A").await["refill"], Value::Null);
}

#[tokio::test]
async fn the_preview_and_the_result_name_the_ends_of_rules() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    run_all(&bank, &["expiry --for gift-* --rest-to A --after 1y"]).await;
    let next = day(15);
    let table = format!(
        "card,balance,refill to,refill every,refill next,Gilt bis,Issued\n\
         gift-1,5,,,,2099-03-31,2020-01-01\nplan-1,12,100,month,,,\nplan-2,12,100,month,{next},,"
    );
    for flags in ["--dry-run", ""] {
        let (answer, remarks) = open(&bank, &table, flags).await;
        assert!(answer["first_refills"] == 0 && answer["accounts"][0]["expires_ms"].is_u64(), "{answer}");
        assert!(remarks.contains("add --column 'expires=Gilt bis'\n"), "{remarks}");
    }
    let (answer, _) = open(&bank, &table, "").await;
    assert_eq!([&answer["paid"], &answer["first_refills"], &answer["differing"]], [0, 0, 0], "{answer}");
    for (plan, total) in [("plan-1@A", 12), ("plan-2@A", 12)] {
        assert_eq!(run_json(&bank, &format!("balance {plan} --read fresh")).await.1["total"], total);
    }
    for title in ["expired_at", "Expiry Date (UTC)", "expires_at_utc", "Exp. date", "Valid till", "Expiry (DD/MM/YYYY)"]
    {
        let (answer, _) = open(&bank, &format!("card,balance,{title}\ngift-2,5,2099-03-31"), "--dry-run").await;
        assert_eq!(answer["accounts"][0]["expires"], "2099-04-01T00:00:00Z", "{title}");
    }
    let (answer, _) = open(&bank, "card,balance,Expires (Europe/Berlin)\ngift-2,5,2099-03-31", "--dry-run").await;
    assert_eq!(answer["accounts"][0]["expires_ms"], APRIL_2099_MS);
    let (_, remarks) = open(&bank, "card,balance,expires\ngift-2,5,1970-01-01 00:00:00", "--dry-run").await;
    assert!(remarks.contains("expire on 1970-01-01"), "{remarks}");
}

async fn total(bank: &Bank, account: &str) -> Value {
    run_json(bank, &format!("balance {account} --read fresh")).await.1["total"].clone()
}

#[tokio::test]
async fn a_plan_is_refilled_at_once_only_if_its_file_has_no_balances() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let start = day(-3);
    let imported =
        format!("card,balance,refill to,refill every,refill start\nann,30,100,week,{start}\nbob,0,100,week,");
    for flags in ["--dry-run", "", "--update"] {
        let (answer, _) = open(&bank, &imported, flags).await;
        assert!(answer["first_refills"] == 0 && answer["updated"] == 0, "{flags}: {answer}");
    }
    for flags in ["--dry-run", ""] {
        let (answer, _) = open(&bank, "card,refill to,refill every\neve,100,week", flags).await;
        assert_eq!(answer["first_refills"], 100, "{flags}: {answer}");
    }

    assert_eq!([total(&bank, "ann@A").await, total(&bank, "bob@A").await, total(&bank, "eve@A").await], [30, 0, 100]);
    let plan = run_json(&bank, "balance ann@A").await.1;
    let refill = &plan["refill"];
    assert_eq!(refill["next_ms"].as_u64(), refill["start_ms"].as_u64().map(|ms| ms + 7 * 86_400_000), "{plan}");
}

#[tokio::test]
async fn a_blank_card_gets_the_date_of_its_row_before_its_first_load() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let setup = [
        "expiry --for gift-* --rest-to A --after 30d --zone Europe/Berlin",
        "open gift-blank@A",
        "open gift-old@A --expires 2020-01-01",
        "transfer A gift-sold@A 9 --open --wait settled",
    ];
    run_all(&bank, &setup).await;

    let table = "card,balance,expires\ngift-blank,50,2099-03-31\ngift-old,7,2099-03-31\ngift-sold,3,2099-03-31";
    for flags in ["--load-anyway --dry-run", "--load-anyway", ""] {
        let (answer, _) = open(&bank, table, flags).await;
        assert!(answer["differing"] == 1 && answer["accounts"][2]["differs"].is_array(), "{flags}: {answer}");
    }
    for (card, money) in [("gift-blank@A", 50), ("gift-old@A", 7)] {
        let balance = run_json(&bank, &format!("balance {card} --read fresh")).await.1;
        assert_eq!([&balance["total"], &balance["expires_ms"]], [money, APRIL_2099_MS], "{balance}");
    }
}

#[tokio::test]
async fn an_unchanged_export_changes_no_date_in_any_zone() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    run_all(&bank, &["expiry --for gift-* --rest-to A --zone Pacific/Auckland"]).await;
    open(&bank, "card,balance,expires\ngift-1,5,2048-03-31\ngift-2,5,2048-06-30T12:00:01Z", "").await;

    for (export, import) in [("", ""), ("--zone America/Denver", ""), ("", "--zone Asia/Tokyo")] {
        let output = bank.shell(&format!("paxbank accounts gift- --expires-before 2049-01-01 --csv {export}")).await;
        let flags = format!("--update --ignore-column total,held,owed {import}");
        let (answer, _) = open(&bank, &String::from_utf8(output.stdout).unwrap(), &flags).await;
        assert!(answer["updated"] == 0 && answer["accounts"][1]["opened"] == "before", "{export}{import}: {answer}");
    }
}

#[tokio::test]
async fn blank_cards_share_their_blocks_when_they_are_loaded() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let cards = |cells: &str| (0..400).map(|number| format!("\ncard-{number}{cells}")).collect::<String>();
    let height = async || run_json(&bank, "balance A --read fresh").await.1["height"].as_u64().unwrap();
    open(&bank, &format!("card{}", cards("")), "--deadline 60s").await;

    let before = height().await;
    let (answer, _) = open(&bank, &format!("card,balance{}", cards(",2")), "--deadline 60s").await;
    assert_eq!(answer["paid"], 800, "{answer}");
    let blocks = height().await - before;
    assert!(blocks <= 60, "{blocks} blocks");
}

#[tokio::test]
async fn an_import_pays_no_balance_to_an_account_that_has_had_money() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    let setup = [
        "expiry --for gift-* --rest-to A",
        "transfer A gift-sold@A 30 --open",
        "transfer A gift-spent@A 20 --open",
        "transfer gift-spent@A A 20",
        "open gift-empty@A",
        "open gift-late@A",
    ];
    run_all(&bank, &setup).await;
    let table = "card,balance,expires\ngift-sold,30,2099-03-31\ngift-spent,20,2099-03-31\ngift-empty,5,2099-03-31";
    let (_, remarks) = open(&bank, table, "--update --dry-run").await;
    assert!(remarks.contains("no balance will be loaded for 2 accounts (gift-sold@A, gift-spent@A)"), "{remarks}");
    let (answer, _) = open(&bank, table, "--update").await;
    assert_eq!([&answer["paid"], &answer["failed"], &answer["updated"]], [5, 2, 3], "{answer}");
    assert_eq!(answer["accounts"][1]["error"]["code"], "conflict");
    assert_eq!([total(&bank, "gift-sold@A").await, total(&bank, "gift-spent@A").await], [30, 0]);

    let (answer, _) = open(&bank, "card,balance\ngift-spent,20", "--update --load-anyway").await;
    assert_eq!(answer["paid"], 20, "{answer}");
    let (answer, remarks) = open(&bank, "card,balance\ngift-sold,30\ngift-new,7", "--yes").await;
    assert!(remarks.contains("prevented the load of accounts such as gift-sold@A"), "{remarks}");
    assert_eq!([&answer["paid"], &answer["failed"], &total(&bank, "gift-sold@A").await], [7, 1, 30], "{answer}");
    assert!(answer["accounts"][0]["error"]["message"].to_string().contains("--load-anyway"), "{answer}");
    let (answer, remarks) = open(&bank, "card,balance\ngift-sold,30", "--load-anyway").await;
    assert!(answer["paid"] == 30 && remarks.contains("on top of earlier money"), "{answer} {remarks}");
    let (answer, remarks) = open(&bank, "card,balance\ngift-sold,30", "").await;
    assert!(answer["paid"] == 0 && answer["failed"] == 0 && remarks.is_empty(), "{answer} {remarks}");

    bank.kill("C").await;
    let (answer, _) = open(&bank, "card,balance\ngift-late,5", "--update --deadline 3s").await;
    assert_eq!(answer["accounts"][0]["error"]["code"], "not_sent", "{answer}");
    assert_eq!(total(&bank, "gift-late@A").await, 0);
}

#[tokio::test]
async fn imports_that_run_at_once_load_each_card_once_and_report_no_earlier_money() {
    let bank = Bank::start(Stores::Redb, 100_000).await;
    for (series, flags) in [("plain", ""), ("anyway", "--load-anyway"), ("update", "--update")] {
        let table: String = (0..60).map(|number| format!("{series}-{number},5\n")).collect();
        let flags = format!("--deadline 60s --distinct-spellings {flags}");
        let imports = join_all([(); 4].map(|()| open(&bank, &table, &flags))).await;

        for (answer, remarks) in &imports {
            assert!(answer["failed"] == 0 && remarks.is_empty(), "{series}: {answer} {remarks}");
        }
        assert_eq!(imports.iter().filter_map(|(answer, _)| answer["paid"].as_u64()).sum::<u64>(), 300, "{series}");
    }
}

#[tokio::test]
async fn a_file_without_balances_opens_and_updates_accounts_and_a_dry_run_lists_the_changes() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    run_all(&bank, &["expiry --for gift-* --rest-to A"]).await;
    open(&bank, "card,balance,expires,refill to,refill every\ngift-1,25,2099-03-31,,\nplan-1,0,,10,day", "").await;
    let (answer, _) = open(&bank, "card\ngift-2\ngift-3", "").await;
    assert_eq!([&answer["opened"], &answer["paid"]], [2, 0], "{answer}");
    let (answer, _) = open(&bank, "card,Guthaben\ngift-4,25", "").await;
    assert!(answer.to_string().contains("--column balance=TITLE"), "{answer}");

    let table = "card,expires,refill to\ngift-1,2020-01-01,\ngift-2,2099-03-31,\nplan-1,,";
    let preview = bank.shell(&format!("echo '{table}' | paxbank open - --home A --update --dry-run")).await;
    let [listed, remarks] = [preview.stdout, preview.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    let changes = "3 accounts will be updated:\n  \
        gift-1@A  expires at the end of 2099-03-31 (UTC) → at the end of 2020-01-01 (UTC)\n  \
        gift-2@A  expires never → at the end of 2099-03-31 (UTC)\n  plan-1@A  refill ";
    assert!(listed.contains(changes) && listed.ends_with("→ none\n"), "{listed}");
    assert!(remarks.contains("expires gift-1@A with 25 on it"), "{remarks}");
    assert!(remarks.contains("stops the refill of plan-1@A"), "{remarks}");
    let (answer, _) = open(&bank, "card,expires\ngift-1,2100-01-01", "--update").await;
    assert_eq!([&answer["updated"], &answer["failed"], &total(&bank, "gift-1@A").await], [1, 0, 25], "{answer}");
    assert_eq!(answer["accounts"][0]["before"]["expires"], "2099-04-01T00:00:00Z");
}

#[tokio::test]
async fn an_update_asks_before_it_expires_money_or_stops_a_refill() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    run_all(&bank, &["expiry --for gift-* --rest-to A"]).await;
    open(&bank, "card,balance,refill to,refill every\ngift-1,25,,\ngift-2,0,,\nplan-1,0,10,day", "").await;

    for (table, cause) in [
        ("card,expires\ngift-1,2020-01-01", "still have money, such as gift-1@A"),
        ("card,refill to\nplan-1,", "stop the refills of accounts such as plan-1@A"),
    ] {
        let (answer, _) = open(&bank, table, "--update").await;
        assert!(answer["error"]["message"].to_string().contains(cause), "{answer}");

        for (flags, updated) in [("--update --yes", 1), ("--update", 0)] {
            let (answer, _) = open(&bank, table, flags).await;
            assert_eq!(answer["updated"], updated, "{flags}: {answer}");
        }
    }

    let (answer, _) = open(&bank, "card,expires,refill to\ngift-2,2020-01-01,", "--update").await;
    assert_eq!(answer["updated"], 1, "{answer}");
}

#[tokio::test]
async fn an_update_and_its_dry_run_list_the_accounts_that_get_a_refill() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    open(&bank, "card,refill to,refill every\nplan-new,,\nplan-stopped,10,month", "").await;
    run_all(&bank, &["refill plan-stopped@A --stop"]).await;
    let table = "card,refill to,refill every\nplan-new,10,month\nplan-stopped,10,month";
    for (flags, updated) in [("--update --dry-run", 2), ("--update", 2), ("--update --dry-run", 0)] {
        let (answer, _) = open(&bank, table, flags).await;
        assert_eq!(answer["updated"], updated, "{flags}: {answer}");
    }
}

#[tokio::test]
async fn the_advice_of_an_import_does_not_contradict_itself() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let (answer, remarks) = open(&bank, "card,balance,Expiry\ngift-1,25,2099-03-31", "").await;
    assert!(
        answer.to_string().contains("--ignore-column Expiry") && !remarks.contains("left out"),
        "{answer} {remarks}"
    );

    run_all(&bank, &["expiry --for gift-* --rest-to A"]).await;
    open(&bank, "card,balance\ngift-1,25", "").await;
    let corrected = bank.shell("echo 'card,balance\ngift-1,30' | paxbank open - --home A --from A").await;
    let result = String::from_utf8_lossy(&corrected.stdout);
    assert!(result.contains("use paxbank transfer") && !result.contains("repeat the command"), "{corrected:?}");

    let dated = bank.shell("echo 'card,expires\ngift-1,2099-03-31' | paxbank open - --home A --update").await;
    assert!(dated.status.success() && !String::from_utf8_lossy(&dated.stderr).contains("no column"), "{dated:?}");
}
