//! Tests `--only`, the columns that may show dead cards, and dead rows whose accounts can still pay.

mod split_lists;

use super::*;

const LOAD: &str = "open file --home A --from A";

/// Returns a file with further columns, whose rows are separated by `|`. Each card has 7.
fn file(titles: &str, rows: &str) -> String {
    let rows: Vec<_> = rows.split('|').enumerate().map(|(number, row)| format!("gift-{number};7;{row}")).collect();
    format!("Card;{titles}\n{}", rows.join("\n"))
}

/// Runs `genesis` on a file. The flags are separated by `|`, so that they may have spaces.
async fn genesis(flags: &str, content: impl AsRef<[u8]>) -> Answer {
    let desk = Desk::without_bank();
    std::fs::write(desk.folder.path().join("file"), content).unwrap();
    desk.run_words(["genesis", "file", "--nodes", "A"].into_iter().chain(flags.split_terminator('|'))).await
}

/// Returns `+` for each card that has money in a genesis file, and `-` for each other card in it.
#[track_caller]
fn funded(answer: &Answer) -> String {
    let genesis = answer.json["genesis"].as_str().unwrap_or_else(|| panic!("{answer:?}"));
    let cards = genesis.lines().filter(|line| line.starts_with("\"gift-"));
    cards.map(|line| if line.ends_with(" = 0") { '-' } else { '+' }).collect()
}

#[tokio::test]
async fn only_the_rows_with_a_wanted_value_in_each_named_column_get_money() {
    for (flags, titles, rows, expected) in [
        ("--only=status=LIVE, on hold", "Balance;Status", "live|On Hold|active|", "++--"),
        ("--only=Status=blocked", "Balance;Status", "blocked|active", "+-"),
        ("--only=Status=a|--only=STATUS=b", "Balance;Status", "a|b|c", "++-"),
        ("--only=Kind=a|--only=Shop=1", "Balance;Kind;Shop", "a;1|a;2|b;1", "+"),
        ("--only=Blocked at=", "Balance;Blocked at", "|2020-01-31|\\N", "+-+"),
        ("--only=Status=a,", "Balance;Status", "a||b", "++-"),
        ("--only=État=GÜLTIG,GROSS", "Balance;État", "gültig|gu\u{308}ltig|groß|gultig", "+++-"),
        ("--only=Aktiv (1=ja, 0=nein)=1", "Balance;Aktiv (1=ja, 0=nein)", "1|0", "+"),
        ("--only=Rule=a=b", "Balance;Rule", "a=b|a", "+"),
        ("--only=Status=\"sold, paid\",new", "Balance;Status", "sold, paid|new|sold", "++-"),
        ("--only=Status #2=a", "Balance;Status #1;Status #2", "active;a|active;b", "+-"),
        ("--only=Status=a|--ignore-column=Status", "Balance;Status", "a|b", "+-"),
        ("--only=Status=a|--column=note=Status", "Balance;Status", "a|b", "+-"),
        // A value without a row is no mistake, unless it resembles one that is excluded and has money.
        ("--only=Status=a,on hold,✓", "Balance;Status", "a|held|", "+--"),
        ("--only=Status=on hold,on-hold", "Balance;Status", "on-hold|b", "+-"),
        ("--only=Status=on hold", "Balance;Status", "on hold|on-hold", "+-"),
        // The lists still judge the other columns.
        ("--only=Status=a", "Balance;Status;Active", "a;yes|a;no", "+-"),
    ] {
        let answer = genesis(flags, file(titles, rows)).await;
        assert_eq!(funded(&answer), expected, "{flags}: {answer:?}");

        let inactive = answer.json["inactive"].as_array().unwrap();
        assert_eq!(inactive.iter().filter(|row| row["dead"] == true).count(), expected.matches('-').count());
    }
}

#[tokio::test]
async fn a_filter_that_may_be_a_mistake_rejects_the_file_even_with_yes() {
    let states = file("Balance;Status", "Active|Blocked|Active");
    for (flags, content, said) in [
        ("--only=Status=Activ", states.as_str(), "\"Status\" has \"Active\" (2), \"Blocked\" (1)"),
        ("--only=Status=a", "Card,Balance,Status\ngift-1,0,a\ngift-2,7,b", "matches no row"),
        ("--only=X=a|--only=Y=b", "Card,Balance,X,Y\ngift-1,7,a,a\ngift-2,7,b,b", "matches no row"),
        ("--only=State=Active", states.as_str(), "the header has no \"State\", only \"Card\""),
        ("--only=Status", states.as_str(), "such as 'Status=active,open'"),
        ("--only=Status=\"Active", states.as_str(), "lacks a closing quote"),
        ("--only=Status=a", "Card,Balance,Status,Status\ngift-1,7,a,b", "2 columns have the title"),
        (
            "--only=Status=a,on hold",
            "Card,Balance,Status\ngift-1,7,a\ngift-2,7,On-Hold",
            "line 3: --only has \"on hold\"",
        ),
        ("--only=Shop=a|--only=Shop=st.anne", "Card,Balance,Shop\ngift-1,7,a\ngift-2,7,St Anne", "has \"St Anne\""),
        ("--only=Status=a", "gift-1,7", "needs a header"),
        ("--only=Status=a", "Card,Balance,Status\ngift-1,7,a\nCard,Balance\ngift-2,7", "line 3: --only"),
        ("--only=Status=new,sold, paid", "Card;Balance;Status\ngift-1;7;new\ngift-2;7;Sold, paid", "double quotes"),
    ] {
        let answer = genesis(&format!("{flags}|--yes"), content).await;
        assert!(answer.status == 2 && answer.said.contains(said), "{flags}: {answer:?}");
    }

    let latin = b"Card;Balance;Status\ngift-1;7;g\xfcltig\ngift-2;7;neu";
    let undecodable = genesis("--only=Status=gültig,neu", latin).await;
    assert!(undecodable.status == 2 && undecodable.said.contains("--encoding"), "{undecodable:?}");
    assert_eq!(funded(&genesis("--only=Status=gültig|--encoding=windows-1252", latin).await), "+-");
}

#[tokio::test]
async fn a_filter_compares_what_a_workbook_shows() {
    let row = |state: Cell| [number(7.0), state];
    let codes = cards(["Balance", "Status"], &[row(formatted(1.0, "000", "001")), row(number(2.0)), row(number(3.0))]);
    let reasons = cards(["Balance", "Blocked"], &[row(text("fraud")), row(text("")), row(text(""))]);
    let merged = Sheet { merged: vec![[2, 1, 2]], ..reasons };

    for format in FORMATS {
        assert_eq!(funded(&genesis("--only=Status=001,2", codes.write(format)).await), "++-", "{format:?}");
        assert_eq!(funded(&genesis("--only=Blocked=", merged.write(format)).await), "--+", "{format:?}");
    }
}

#[tokio::test]
async fn each_message_about_states_shows_the_values_and_advises_only() {
    for (title, rows, status, values) in [
        ("Status", "Review|Active|Active", 2, "\"Active\" (2), \"Review\" (1)"),
        ("Status", "Lost|Active|Active", 0, "\"Active\" (2), \"Lost\" (1)"),
        ("Blocked", "yes||", 0, "\"\" (2), \"yes\" (1)"),
    ] {
        let answer = genesis("", file(&format!("Balance;{title}"), rows)).await;
        let is_advised = answer.said.contains(&format!("--only {title}=")) && !answer.said.contains("--ignore-column");
        assert!(answer.status == status && is_advised && answer.said.contains(values), "{answer:?}");
    }
}

#[tokio::test]
async fn a_doubtful_column_stops_the_import_until_a_flag_names_it() {
    for (title, good, other) in [
        ("Wallet Status", "Active", "Frozen"),
        ("post_status", "publish", "ywgc-disabled"),
        ("Status code", "A", "BLOCKED"),
        ("WALLETSTATUS", "OK", ""),
        ("Last status", "on", "off"),
        ("wallet_state", "1", "0"),
        ("State", "1", "0"),
        ("walletState", "OK", "locked"),
        ("Statut du client", "actif", "résilié"),
    ] {
        let file = file(&format!("Balance;{title};Shop"), &format!("{good};1|{other};1"));
        for flags in ["--yes", "--only=Shop=1"] {
            let answer = genesis(flags, &file).await;
            let parts = ["line 3", "--only", "--ignore-column", &format!("{good:?} (1)")];
            assert!(answer.status == 2 && parts.iter().all(|part| answer.said.contains(part)), "{answer:?}");
        }
        assert_eq!(funded(&genesis(&format!("--only={title}={good}"), &file).await), "+-");
        assert_eq!(funded(&genesis(&format!("--ignore-column={title}"), &file).await), "++");
    }
}

#[tokio::test]
async fn only_a_state_column_that_is_judged_removes_the_doubt() {
    let both = file("Balance;Status;Email status", "active;valid|active;invalid");
    assert_eq!(funded(&genesis("", &both).await), "++");
    assert_eq!(funded(&genesis("--only=Status=active", &both).await), "++");

    let joined = "Card,Balance,Status\ngift-1,7,active\nCard,Balance,Wallet status\ngift-2,7,frozen";
    for (flags, file) in [
        ("--ignore-column=Status", both.clone()),
        ("", file("Balance;State;Wallet status", "CA;active|NY;frozen")),
        ("", file("Balance;Disabled at;Wallet status", ";active|;frozen")),
        ("", file("Balance;Activated;Wallet status", "yes;active|yes;frozen")),
        ("", joined.to_owned()),
    ] {
        let answer = genesis(flags, &file).await;
        assert!(answer.status == 2 && answer.said.contains("may be dead"), "{file}: {answer:?}");
    }
}

#[tokio::test]
async fn addresses_and_other_harmless_columns_stop_nothing() {
    for (title, rows) in [
        ("State", "OK|ON|CA"),
        ("Billing state", "OK|ON|CA"),
        ("State/Province", "NO|Maine|"),
        ("Marital status", "single|married|"),
        ("Wallet status", "Active|ACTIVE|enabled"),
        ("Status changed at", "2020-01-31||2021-01-31"),
        ("Real estate", "yes|no|"),
        ("Paper statement", "yes|no|"),
    ] {
        assert_eq!(funded(&genesis("", file(&format!("Balance;{title}"), rows)).await), "+++", "{title}");
    }
    assert_eq!(funded(&genesis("", "Card,Balance,Wallet status\ngift-1,7,active\ngift-2,0,frozen").await), "+-");
}

#[tokio::test]
async fn a_date_is_a_yes_under_activated_and_kills_no_card_under_last() {
    for (flags, titles, rows, expected) in [
        ("", "Balance;IsGiftCardActivated", "True|False|2020-01-31 10:00", "+-+"),
        ("", "Balance;Status;Expires", "on;--|off;infinity|Available;", "+-+"),
        ("", "Balance;Last used;Last blocked", ";|2020-01-31;|;2020-01-31", "+++"),
        ("--column=balance=Points", "Points;Last redemption date", "|2020-01-31", "++"),
        ("--ignore-column=lastUsedAt", "Amount;lastUsedAt", "|2020-01-31", "++"),
    ] {
        assert_eq!(funded(&genesis(flags, file(titles, rows)).await), expected, "{titles}");
    }

    let answer = genesis("--yes", file("Amount;lastUsedAt", "|2020-01-31")).await;
    assert_eq!((funded(&answer).as_str(), &answer.json["inactive"][0]["dead"]), ("+-", &json!(false)));
    assert!(answer.said.contains("have left, pass --ignore-column lastUsedAt"), "{answer:?}");
}

#[tokio::test]
async fn a_dead_row_whose_account_can_pay_fails_the_import_until_that_is_frozen() {
    let (_bank, desk) = bank().await;
    let list = |rows: &str| format!("Card,Balance,Status\ngift-1,7.00,Active\n{rows}");
    desk.assert_accepts_text(LOAD, &list("gift-2,7.00,Active\ngift-3,0,Active\ngift-4,7.00,Active")).await;
    assert_eq!(desk.run("expire gift-4@A --on 2020-01-31").await.status, 0);

    // The other dead cards are empty, expired and new.
    let others = "gift-3,7.00,Lost\ngift-4,7.00,Expired\ngift-5,7.00,Lost";
    let files = [
        ("", list(&format!("gift-2,7.00,Blocked\n{others}"))),
        ("", list("gift-2,0,Blocked")),
        (" --only Status=active", list("gift-2,7.00,Review")),
        (" --update", "Card,Status\ngift-1,Active\ngift-2,Blocked".to_owned()),
    ];
    for (flags, file) in &files {
        for (preview, status) in [(" --dry-run", 0), ("", 1)] {
            let answer = desk.read(&format!("{LOAD}{flags}{preview}"), file).await;
            let commands: Vec<_> = answer.rows().iter().filter_map(|row| row["freeze_command"].as_str()).collect();
            assert_eq!((answer.status, commands), (status, vec!["paxbank freeze gift-2@A"]), "{file}{answer:?}");
        }
    }

    assert_eq!(desk.run("freeze gift-2@A").await.status, 0);
    for (flags, file) in &files {
        desk.assert_accepts_text(&format!("{LOAD}{flags}"), file).await;
    }
}

#[tokio::test]
async fn open_loads_a_filtered_card_once_its_value_is_wanted() {
    let (_bank, desk) = bank().await;
    let file = "Card,Balance,Phase,Expires\ngift-1,7.00,a,infinity\ngift-2,5.00,b,--";
    for (values, status, paid) in [("c", 2, Value::Null), ("a", 0, json!(700)), ("a,b", 0, json!(500))] {
        let answer = desk.read(&format!("{LOAD} --only Phase={values}"), file).await;
        assert_eq!((answer.status, &answer.json["paid"]), (status, &paid), "{answer:?}");
    }
    desk.assert_refuses_text("open gift-9@A --only Phase=a", "", "are for a FILE").await;
}

#[tokio::test]
async fn a_dead_card_that_only_a_till_has_loaded_is_listed_without_a_command() {
    let (_bank, desk) = bank().await;
    let list = "Card,Value,Status\ngift-1,7.00,Active\ngift-2,7.00,Redeemed\ngift-3,0,Inactive";
    desk.assert_accepts_text(LOAD, list).await;
    for card in ["gift-2@A", "gift-3@A"] {
        assert_eq!(desk.run(&format!("transfer B {card} 5.00 --wait settled")).await.status, 0);
        assert_eq!(desk.balance(card).await, 500);
    }

    for flags in ["", " --dry-run"] {
        let answer = desk.read(&format!("{LOAD}{flags}"), list).await;
        let listed: Value =
            answer.rows().iter().map(|row| json!([row["can_still_pay"], row["freeze_command"]])).collect();
        assert_eq!((answer.status, listed), (0, json!([[null, null], [true, null], [true, null]])), "{answer:?}");
    }

    // The account of the site C has its money from the genesis.
    let answer = desk.read(LOAD, "Card,Value,Status\ngift-1,7.00,Active\nC,7.00,Blocked").await;
    assert_eq!((answer.status, &answer.rows()[1]["freeze_command"]), (1, &json!("paxbank freeze C")), "{answer:?}");
}

#[tokio::test]
async fn a_cell_with_several_card_numbers_rejects_the_file() {
    let list = |cell: &str| format!("Card,Balance\n60010001,7\n\"{cell}\",5");
    for cell in [
        "60010002,60010007",
        "'60010002; 60010007",
        "1001|1002|1003",
        "6001 0002 0003 0004, 6001 0002 0003 0005",
        "GC-7K2M,GC-9X4P",
        "GC 1001;GC 1002",
        "60010002 (lost), 60010007",
        "60010002@A,60010007@A",
        "60010002，60010007",
    ] {
        let answer = genesis("--yes", list(cell)).await;
        assert!(answer.status == 2 && answer.said.contains("has several numbers"), "{cell}: {answer:?}");
    }

    for cell in ["Smith, Ann", "6001 0002 0003 0004", "6001-0002-0003", "Room 12, Bed 3", "Li, 1984", "'60,010,002"] {
        assert_eq!(genesis("", list(cell)).await.json["total"], 12, "{cell}");
    }
    for (cell, advice) in [("60,010,002", "Write 60010002 in a column"), ("101,102", "Write 101102 in a column")] {
        assert!(genesis("", list(cell)).await.said.contains(advice), "{cell}");
    }
}
