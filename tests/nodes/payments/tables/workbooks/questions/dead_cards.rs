//! Tests that an import pays only the cards that are alive, and overrides no date without being told to.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::json;

use super::{Desk, bank};

const LOAD: &str = "open file --home A --from A";
const GENESIS: &str = "genesis file --nodes A --unit EUR";

/// Returns a file with a further column, whose cells are separated by `|`. Each card has a balance.
fn file(series: &str, title: &str, cells: &str) -> String {
    let rows = cells.split('|').enumerate().map(|(number, cell)| format!("{series}{number};7.00;{cell}\n"));
    format!("card;balance;{title}\n{}", rows.collect::<String>())
}

impl Desk {
    /// Asserts that a script stops with this cause in its error, and that a dry run reports the cause.
    async fn assert_stops(&self, command: &str, file: &str, cause: &str) {
        let stopped = self.read(command, file).await;
        let message = stopped.json["error"]["message"].as_str().unwrap_or_default();
        assert!(stopped.status == 2 && message.contains(cause) && message.contains("--yes"), "{file}{stopped:?}");

        let preview = self.read(&format!("{command} --dry-run"), file).await;
        let is_reported = preview.said.contains(cause) && preview.said.contains("A real run stops");
        assert!(preview.status == 0 && is_reported, "{file}{preview:?}");
    }
}

#[tokio::test]
async fn a_file_whose_dates_would_be_overridden_stops_until_it_is_confirmed_once() {
    let (_bank, desk) = bank().await;
    for (file, cause) in [
        (file("card-a", "expires", "2020-01-31|never"), "card-a0@A get no expiry date, because no rule covers them"),
        (file("gift-b", "expires", "2099-01-31|1970-01-01"), "gift-b1@A would lose their balances"),
        (file("gift-c", "expires", "31/03/15"), "could also be 2031-03-15"),
        (file("gift-d", "Gültig bis", "31.01.2020|nie|31.01.2099"), "add --column 'expires=Gültig bis'"),
        (file("gift-f", "refill every", "month"), "gift-f0@A get no refill"),
    ] {
        let before = desk.balance("A").await;
        desk.assert_stops(LOAD, &file, cause).await;
        assert_eq!(desk.balance("A").await, before);

        let confirmed = desk.read(&format!("{LOAD} --yes"), &file).await;
        assert!(confirmed.status == 0 && confirmed.said.contains(cause), "{file}{confirmed:?}");
        assert_eq!(confirmed.json["opened"], file.lines().count() - 1, "{file}{confirmed:?}");
        desk.assert_accepts_text(LOAD, &file).await;
    }

    // An update would take the money of a card that is loaded.
    desk.assert_stops(&format!("{LOAD} --update"), "card,expires\ngift-b0,1970-01-01", "would lose their").await;
    desk.assert_stops(&format!("{LOAD} --update"), "card,expires\ncard-a0,2099-01-31", "no rule covers").await;
}

#[tokio::test]
async fn the_flag_that_states_the_intent_needs_no_yes() {
    let (_bank, desk) = bank().await;
    for (flags, file, cents) in [
        ("--ignore-column expires", file("card-a", "expires", "2020-01-31"), 700),
        ("--date-order year-first", file("gift-b", "expires", "68/03/15"), 700),
        ("--date-order day-first", file("gift-c", "expires", "31/03/15"), 0),
        ("--column expires=Ablauf", file("gift-d", "Ablauf", "2020-01-31|2099-01-31"), 700),
        ("--ignore-column Ablauf", file("gift-e", "Ablauf", "2020-01-31|2099-01-31"), 1_400),
        ("--ignore-column status", file("gift-f", "Status", "closed"), 700),
        ("--column note=Status", file("gift-g", "Status", "closed"), 700),
    ] {
        let answer = desk.read(&format!("{LOAD} {flags}"), &file).await;
        assert!(answer.status == 0 && answer.json["paid"] == cents, "{flags}\n{file}{answer:?}");
    }
}

#[tokio::test]
async fn a_dead_card_that_gets_no_money_and_a_date_that_is_no_guess_stop_nothing() {
    let (_bank, desk) = bank().await;
    for file in [
        "card,balance,status\ngift-a1,0,closed\ngift-a2,7.00,active".to_owned(),
        "card,balance,expires,status\ngift-b1,7.00,2020-01-31,expired\ngift-b2,5.00,2099-01-31,active".to_owned(),
        "card,balance,expires\ngift-c1,0,1970-01-01".to_owned(),
        file("gift-d", "expires", "03/04/2020|31/01/2099"),
        file("card-e", "expires", "never||9999-12-31"),
        "card,balance,status\ngift-f1,0,review\ngift-f2,7.00,active".to_owned(),
        "card,balance,expires,Send on\ngift-g1,7.00,never,2020-01-31\ngift-g2,5.00,never,2099-01-31".to_owned(),
    ] {
        desk.assert_accepts_text(LOAD, &file).await;
    }
}

#[tokio::test]
async fn genesis_stops_only_for_expiry_dates_and_unknown_states() {
    let desk = Desk::without_bank();
    let tomorrow = TimeZone::UTC.to_datetime(Timestamp::now()).date().tomorrow().unwrap();
    let long_file = format!("{}2020-01-31", "2099-01-31|".repeat(300));
    for (title, cells, stops) in [
        ("Ablauf", "01/02/20|03/04/68", true),
        ("Ablauf", "20200131|20990131", true),
        ("Ablauf", &long_file, true),
        ("Deactivation", "2020-01-31 10:00|2099-01-31 10:00", true),
        ("Ablauf", "31.01.2020 10:00 Uhr|31.01.2099 10:00 Uhr", true),
        ("Valid until", "2099-01-31", true),
        ("State", "CA|FROZEN", true),
        ("Status", "active|review", true),
        ("Ablauf", "03/2020|03/2099", true),
        ("Status", "active|Blocked (fraud)", false),
        ("Disabled At", "2099-01-31|2020-01-31", false),
        ("Valid until", "never|", false),
        ("Verkauft", &format!("2020-01-31|{tomorrow}"), false),
        ("Date of birth", "12/03/85|13/02/03", false),
        ("Phone", "1555123456|4155550123", false),
        ("Batch", "1.2.20|1.2.68|a|b|c", false),
        ("State", "CA|OR|Maine|NO", false),
        ("Cashier", "Ann|Block|Frozen Foods", false),
        ("is_disabled", "0|false|", false),
    ] {
        let file = file("gift-", title, cells);
        let answer = desk.read(GENESIS, &file).await;
        let advice = if title.starts_with("Stat") { "Pass --only" } else { "--ignore-column" };
        assert_eq!((answer.status == 2, answer.said.contains(advice)), (stops, stops), "{file}{answer:?}");
        desk.assert_accepts_text(&format!("{GENESIS} --yes"), &file).await;
    }
}

#[tokio::test]
async fn genesis_gives_no_balance_to_a_card_that_is_not_known_to_be_alive() {
    let answer = Desk::without_bank().read(&format!("{GENESIS} --yes"), file("c", "Status", "lost|open|review")).await;
    let genesis = answer.json["genesis"].as_str().unwrap();
    assert!(genesis.contains("\"c0@A\" = 0.00\n\"c1@A\" = 7.00\n\"c2@A\" = 0.00"), "{answer:?}");
    assert!(answer.said.contains("14.00 EUR is not loaded, because 2 of the accounts"), "{answer:?}");
}

#[tokio::test]
async fn a_nightly_import_loads_each_card_once_it_is_active() {
    let (_bank, desk) = bank().await;
    for (states, flags, status, paid, inactive) in [
        ("Blocked|Active|Review|Lost", "", 1, 700, vec![0, 2, 3]),
        ("Blocked|Active|Review|Lost", " --yes", 1, 0, vec![0, 2, 3]),
        ("Blocked|Active|Active|Lost", "", 0, 700, vec![0, 3]),
        ("Active|Active|Active|Lost", "", 0, 700, vec![3]),
        ("Active|Blocked|Active|Lost", " --ignore-column Status", 0, 700, vec![]),
    ] {
        let answer = desk.read(&format!("{LOAD}{flags}"), file("gift-", "Status", states)).await;
        let listed: Vec<_> = answer.json["inactive"].as_array().unwrap().iter().map(|row| &row["account"]).collect();
        let inactive: Vec<_> = inactive.iter().map(|number| format!("gift-{number}@A")).collect();
        assert_eq!(json!([answer.status, answer.json["paid"], listed]), json!([status, paid, inactive]), "{answer:?}");
        assert_eq!(answer.said.contains("gift-2@A has \"Review\" under \"Status\""), status == 1, "{answer:?}");
    }
    assert_eq!(desk.balance("A").await, 10_000_000 - 2_800);
}

#[tokio::test]
async fn a_redeemed_voucher_gets_its_balance_but_never_its_face_value() {
    let (_bank, desk) = bank().await;
    for (number, (header, cell, flags, paid)) in [
        ("balance,status", "Partially redeemed", "", 700),
        ("balance,redeemed_at", "2025-11-02", "", 700),
        ("amount,status", "Partially redeemed", "", 0),
        ("amount,is_redeemed", "true", "", 0),
        ("amount,Used", "yes", " --column balance=amount", 0),
    ]
    .into_iter()
    .enumerate()
    {
        let answer = desk.read(&format!("{LOAD}{flags}"), format!("code,{header}\ngift-{number},7.00,{cell}")).await;
        assert!(answer.status == 0 && answer.json["paid"] == paid, "{header}: {answer:?}");
    }
}

#[tokio::test]
async fn an_inactive_row_neither_starts_nor_stops_a_refill() {
    let (_bank, desk) = bank().await;
    for (state, flags, has_refill) in [("suspended", "", false), ("active", "", true), ("suspended", " --update", true)]
    {
        let plans = format!("account,refill to,refill every,status\nplan-1,9.00,month,{state}");
        let answer = desk.read(&format!("{LOAD}{flags}"), &plans).await;
        // The status is 1 once the suspended account has a refill.
        assert_eq!(answer.json["failed"], 0, "{answer:?}");
        assert_eq!(desk.run("balance plan-1@A").await.json["refill"].is_object(), has_refill, "{state}{flags}");
    }
}

#[tokio::test]
async fn a_dead_row_whose_empty_account_has_a_refill_fails_the_import_until_that_is_stopped() {
    let (bank, desk) = bank().await;
    let plans = |cells: &str| format!("account,balance,refill to,refill every,status\nplan-1,0,{cells}");
    desk.assert_accepts_text(LOAD, &plans("9.00,month,active")).await;
    bank.settled().await;

    for (flags, cells, status, command) in [
        (" --dry-run", "9.00,month,suspended", 0, Some("paxbank freeze plan-1@A")),
        ("", "9.00,month,suspended", 1, Some("paxbank freeze plan-1@A")),
        (" --update --dry-run", ",,suspended", 0, None),
        (" --update --yes", ",,suspended", 0, None),
    ] {
        let answer = desk.read(&format!("{LOAD}{flags}"), plans(cells)).await;
        let printed = answer.rows().iter().find_map(|row| row["freeze_command"].as_str());
        assert_eq!((answer.status, printed), (status, command), "{flags}: {answer:?}");
    }
}

#[tokio::test]
async fn a_column_of_other_currencies_or_of_debts_rejects_a_file_under_any_title() {
    let desk = Desk::without_bank();
    for (title, cells, cause) in [
        ("Währung", "EUR||JPY", Some("line 4: in the column \"Währung\", \"JPY\" is not the unit of c2@A")),
        ("unit", "PTS", Some("is not the unit")),
        ("ccy", "usd|usd", Some("is not the unit")),
        ("Side", "Credit|Debit", Some("line 3: in the column \"Side\", \"Debit\" marks the balance of c1@A")),
        ("Kz", "S|H", Some("as a debit")),
        ("Dr/Cr", "Dr.|DR", Some("as a debit")),
        ("D/A", "A|D", Some("as a debit")),
        ("Währung", "EUR|eur|", None),
        ("Airport", "JFK|MAD", None),
        ("Sold by", "Bob", None),
        ("Dr/Cr", "Cr|Cr", None),
        ("Size", "S|S", None),
        ("Class", "A|C|D", None),
    ] {
        let command = format!("{GENESIS} --further-unit pts-*=PTS:0 --yes");
        let file = file("c", title, cells);
        match cause {
            Some(cause) => desk.assert_refuses_text(&command, &file, cause).await,
            None => desk.assert_accepts_text(&command, &file).await,
        }
        desk.assert_accepts_text(&format!("{command} --ignore-column {}", title.replace(' ', "")), &file).await;
    }
    desk.assert_refuses_text(GENESIS, "card;balance\nc1;-7.00", "is negative. An account cannot begin with a debt")
        .await;
}
