//! Tests that a file pays nothing beyond its own totals and the control totals.

use serde_json::json;

use super::writer::{Format, Formula, Sheet, number, text, texts};
use super::{Desk, OPEN, RUN, bank};

const CARDS: &str = "Card,Balance\ngift-1,25.00\ngift-2,12.50\n";
const PAYMENTS: &str = "From,To,Amount\nA,B,25.00\nA,C,12.50\n";
const GENESIS: &str = "genesis file --nodes A --unit EUR";
const LOAD: &str = "open file --home A --from A";

#[tokio::test]
async fn a_row_that_no_total_covers_is_paid_only_after_confirmation() {
    let (_bank, desk) = bank().await;
    for (rest, said) in [
        ("Total,37.50\nAverage,18.75", "line 5: \"Average\" is not included"),
        ("Total,37.50\nBerlin,30.00\nParis,7.50\nTotal,37.50", "line 5: \"Berlin\" is not included"),
        ("Card,Balance\ngift-3,1.00\nTotal,1.00", "line 2: \"gift-1\" is not included"),
    ] {
        desk.assert_refuses_text(LOAD, &format!("{CARDS}{rest}"), said).await;
    }
    let appended = format!("{PAYMENTS}Total,,37.50\nA,B,1.00");
    for command in ["run file", "run file --expect-rows 3", "run file --expect-total 37.50"] {
        desk.assert_refuses_text(command, &appended, "line 5: \"A,B,1.00\" is not included").await;
    }
    assert_eq!(desk.balance("A").await, 10_000_000);

    for rest in ["Subtotal,37.50\ngift-3,1.00\nTotal,38.50", "Total,37.50\n'Anna,1.00", "Soma,37.50\nTotal,75.00"] {
        desk.assert_accepts_text(&format!("{OPEN} --expect-rows 3"), &format!("{CARDS}{rest}")).await;
    }
    desk.assert_accepts_text("run file --reference may --expect-total 38.50", &appended).await;
    assert_eq!(desk.balance("A").await, 10_000_000 - 3_850);
}

#[tokio::test]
async fn a_sum_formula_beside_the_name_of_an_account_needs_confirmation() {
    let (_bank, desk) = bank().await;
    let amounts = || [text("Amount"), number(1.5), number(2.0), number(3.5).of(Formula::Sum)];
    let sheet = |names: [&str; 4]| {
        let row = |(names, amount): (&str, _)| [texts(&names.split(' ').collect::<Vec<_>>()), vec![amount]].concat();
        Sheet::new(names.into_iter().zip(amounts()).map(row))
    };

    for (command, field, names) in [
        (OPEN, "balance", ["Card", "gift-1", "gift-2", "gift-3"]),
        (OPEN, "balance", ["Name", "Anna", "Ben", "Carl"]),
        (RUN, "amount", ["From To", "A B", "A C", "A B"]),
    ] {
        desk.assert_refuses(command, &sheet(names), "has a formula over the rows above it").await;
        let confirmed = format!("{command} --expect-total 7.00");
        desk.assert_reads(&confirmed, &sheet(names), field, json!([150, 200, 350]), "").await;
    }

    let labelled = sheet(["Card", "gift-1", "gift-2", "Outstanding"]);
    desk.assert_reads(OPEN, &labelled, "balance", json!([150, 200]), "line 4 is skipped").await;
}

#[tokio::test]
async fn a_control_total_confirms_a_doubtful_last_row_as_a_total() {
    let (_bank, desk) = bank().await;
    let names = ["Name", "Anna", "Ben", "Total owed"].map(text);
    let amounts = [text("Balance"), number(1.5), number(2.0), number(3.5).of(Formula::Sum)];
    let sheet = Sheet::new(names.into_iter().zip(amounts).map(|(name, amount)| vec![name, amount]));
    for flags in ["", " --expect-rows 2"] {
        desk.assert_refuses(&format!("{OPEN}{flags}"), &sheet, "pass their total in --expect-total").await;
    }
    desk.assert_refuses(&format!("{OPEN} --expect-total 3.50 --expect-rows 3"), &sheet, "--expect-total is 3.50").await;
    let confirmed = format!("{OPEN} --expect-total 3.50 --expect-rows 2");
    desk.assert_reads(&confirmed, &sheet, "balance", json!([150, 200]), "line 4 is skipped as a total").await;

    let open = format!("{OPEN} --expect-total 37.50");
    let run = format!("{RUN} --expect-total 37.50");
    for (command, file) in
        [(&open, format!("{CARDS}Outstanding,37.50")), (&run, format!("{PAYMENTS}Total owed,,37.50"))]
    {
        let answer = desk.read(command, file).await;
        assert!(answer.rows().len() == 2 && answer.said.contains("line 4 is skipped as a total"), "{answer:?}");
    }

    for label in ["2 cards", "Balance at 31.12.2026", "Year-end balance"] {
        let file = format!("{CARDS}{label},37.50");
        desk.assert_refuses_text(OPEN, &file, "line 4: is this the sum").await;
        for (total, rows) in [("37.50", 2), ("75.00", 3)] {
            let answer = desk.read(&format!("{OPEN} --expect-total {total}"), &file).await;
            assert_eq!(answer.rows().len(), rows, "{answer:?}");
        }
    }

    // These rows are no totals, so the file differs from its source.
    for rest in ["gift-3,37.50", "'Total owed,37.50", "Total owed,37.00", "Total owed,37.50\ngift-3,0.00"] {
        desk.assert_refuses_text(&open, &format!("{CARDS}{rest}"), "line ").await;
    }
    desk.assert_refuses_text(&run, &format!("{PAYMENTS}A,B,37.50"), "a total of 75.00 EUR").await;
}

#[tokio::test]
async fn a_file_that_misses_its_control_totals_sends_nothing() {
    let (_bank, desk) = bank().await;
    for (command, file) in [("run file", PAYMENTS), (LOAD, CARDS), (GENESIS, CARDS)] {
        for (flags, said) in [
            ("--expect-total 37.51 --expect-rows 2", "a total of 37.50 EUR, but --expect-total is 37.51 EUR"),
            ("--expect-total 37.50 --expect-rows 3", "2 rows of data, but --expect-rows is 3"),
            ("--expect-total 3750", "could mean"),
        ] {
            desk.assert_refuses_text(&format!("{command} {flags}"), file, said).await;
        }
    }
    desk.assert_refuses_text("run file --expect-total 1.00", "", "a total of 0.00 EUR").await;
    desk.assert_refuses_text("run file --all --expect-total 0", "A,B", "use --expect-rows").await;
    desk.assert_refuses_text("open file --expect-rows 2", "card,expires\ngift-1@A,never", "1 row of data").await;
    assert_eq!(desk.balance("A").await, 10_000_000);

    for (command, file) in [("run file --reference may", PAYMENTS), (LOAD, CARDS), (GENESIS, CARDS)] {
        desk.assert_accepts_text(&format!("{command} --expect-total 37,50 --expect-rows 2"), file).await;
    }
    assert_eq!(desk.balance("A").await, 10_000_000 - 7_500);
}

#[tokio::test]
async fn each_unit_has_its_own_control_total() {
    let desk = Desk::without_bank();
    let command = format!("{GENESIS} --further-unit pts-*=PTS:0 --expect-total 37.50");
    let file = format!("{CARDS}pts-1,20");
    desk.assert_refuses_text(&command, &file, "20 PTS, but no --expect-total is in that unit").await;
    desk.assert_accepts_text(&format!("{command} --expect-total 20PTS"), &file).await;
    desk.assert_accepts_text(&format!("{GENESIS} --amounts-in cents --expect-total 250"), "gift-1,250").await;
}

#[tokio::test]
async fn an_exact_sum_with_the_name_of_a_card_needs_confirmation_until_it_is_loaded() {
    let (_bank, desk) = bank().await;
    let file = "Card,Balance\ngift-1,17.31\ngift-2,43.02\ngift-3,12.50\ngift-4,72.83";
    for command in [LOAD, GENESIS] {
        desk.assert_refuses_text(command, file, "145.66 EUR with \"gift-4\", and 72.83 EUR without it").await;
    }

    desk.assert_refuses_text(LOAD, &format!("{file}\nTotal,145.66"), "line 5: is this the sum").await;

    let without_it = format!("{OPEN} --expect-total 72.83");
    assert_eq!(desk.read(&without_it, file).await.rows().len(), 3);
    desk.assert_refuses_text(&without_it, &format!("{file}\nCards,3.00"), "the rows above \"gift-4").await;

    let names = [text("Card"), text("gift-1"), text("gift-2"), text("gift-3").typed()];
    let amounts = [text("Balance"), number(17.31), number(43.02), number(60.33)];
    let marked = Sheet::new(names.into_iter().zip(amounts).map(|(name, amount)| vec![name, amount]));
    assert_eq!(desk.read(OPEN, marked.write(Format::Xlsx)).await.rows().len(), 3);

    desk.assert_accepts_text(&format!("{LOAD} --expect-total 145.66"), file).await;
    let again = desk.read(LOAD, file).await;
    assert!(again.status == 0 && again.said.contains("an earlier import has loaded it"), "{again:?}");
    assert_eq!(desk.balance("A").await, 10_000_000 - 14_566);
}
