//! Tests that an import overrides no date and no state of its file without being told to.

use jiff::Timestamp;
use jiff::tz::TimeZone;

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
async fn a_file_whose_dates_or_states_would_be_overridden_stops_until_it_is_confirmed_once() {
    let (_bank, desk) = bank().await;
    for (file, cause) in [
        (file("card-a", "expires", "2020-01-31|never"), "card-a0@A get no expiry date, because no rule covers them"),
        (file("gift-b", "expires", "2099-01-31|1970-01-01"), "gift-b1@A would lose their balances"),
        (file("gift-c", "expires", "31/03/15"), "could also be 2031-03-15"),
        (file("gift-d", "Gültig bis", "31.01.2020|nie|31.01.2099"), "add --column 'expires=Gültig bis'"),
        (file("gift-e", "status", "active|Disabled"), "gift-e1@A would get money, although line 3 has \"Disabled\""),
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
    ] {
        desk.assert_accepts_text(LOAD, &file).await;
    }
}

#[tokio::test]
async fn only_a_column_that_shows_dead_cards_stops_a_file() {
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
        ("Comment", "Blocked (fraud)", true),
        ("is_disabled", "0|1", true),
        ("Enabled?", "true|false", true),
        ("Disabled At", "|2020-01-31", true),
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
        assert_eq!((answer.status == 2, answer.said.contains("--ignore-column")), (stops, stops), "{file}{answer:?}");
        desk.assert_accepts_text(&format!("{GENESIS} --yes"), &file).await;
    }
}
