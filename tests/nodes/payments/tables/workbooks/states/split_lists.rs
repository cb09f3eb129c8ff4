//! Tests the rows that `--only` leaves out, and the balances that dead and left-out rows may have.

use super::*;

/// Runs `genesis` in euros.
async fn in_euros(flags: &str, content: impl AsRef<[u8]>) -> Answer {
    genesis(&format!("--unit=EUR|{flags}"), content).await
}

#[tokio::test]
async fn a_list_is_imported_in_parts_and_each_part_can_be_repeated() {
    let (_bank, desk) = bank().await;
    let list = "Card,Balance,Store,Status,Expires\n\
                6001 0001,7.00,north,active,03/04/2099\n\
                6001 0002,5.00,south,active,31/01/2099\n\
                6001 0003,-2.00,south,blocked,\n\
                6001 0004,,,,";
    let import = |store| format!("{LOAD} --prefix gift- --only Store={store} --expect-rows 4 --expect-total 10.00");

    for (store, opened, paid, left_out, can_pay) in
        [("north", 1, 700, 3, 0), ("south", 2, 500, 2, 1), ("north", 0, 0, 3, 1)]
    {
        let preview = desk.read(&format!("{} --dry-run", import(store)), list).await;
        assert_eq!(json!([preview.json["left_out"], preview.json["left_out_can_pay"]]), json!([left_out, can_pay]));

        let Answer { status, json, said } = desk.read(&import(store), list).await;
        let counts = json!([status, json["opened"], json["paid"], json["left_out"], json["left_out_can_pay"]]);
        assert_eq!(counts, json!([0, opened, paid, left_out, can_pay]), "{store}: {json} {said}");
    }
    assert_eq!(desk.balance("A").await, 10_000_000 - 1_200);
    assert_eq!(desk.balance("gift-60010004@A").await, Value::Null);

    // The parts must not overlap, not even under two spellings of a number.
    for twice in ["6001 0001", "60010001"] {
        let list = format!("Card,Balance,Store\n6001 0001,7.00,north\n{twice},7.00,south");
        desk.assert_refuses_text(&format!("{LOAD} --prefix gift- --only Store=north"), &list, "as line 2 is").await;
    }
}

#[tokio::test]
async fn only_a_title_that_may_be_about_states_makes_the_other_rows_dead() {
    for title in ["Status", "Active", "Activated", "Blocked", "Wallet status", "State", "Store", "Phase"] {
        let answer = genesis(&format!("--only={title}=a"), file(&format!("Balance;{title}"), "a|b")).await;
        let expected = if ["Store", "Phase"].contains(&title) { ("+", 1) } else { ("+-", 0) };
        assert_eq!((funded(&answer).as_str(), answer.json["left_out"].as_i64().unwrap()), expected, "{title}");
    }
}

#[tokio::test]
async fn a_doubtful_column_stops_only_the_part_that_has_the_doubtful_row() {
    let list = file("Balance;Store;Wallet status", "a;active|b;review");
    assert_eq!(funded(&genesis("--only=Store=a", &list).await), "+");
    assert!(genesis("--only=Store=b", &list).await.said.contains("line 3: this card may be dead"));
}

#[tokio::test]
async fn a_row_without_money_may_have_any_readable_balance_and_the_totals_count_it() {
    for (cells, total) in [
        (";EUR", "12.50"),
        ("-2.50;EUR", "10.00"),
        ("(20.00);", "-7.50"),
        ("-0.00;EUR", "12.50"),
        ("3.00;USD", "12.50"),
        ("1000;JPY", "12.50"),
        ("$3.00;", "12.50"),
    ] {
        // The first row decides nothing for the others.
        let list =
            |state| format!("Card;Balance;Currency;Status;Store\ngift-1;{cells};{state}\ngift-2;12.50;EUR;active;a");
        let checks = format!("--expect-rows=2|--expect-total={total}");
        for (state, flags) in
            [("blocked;a", ""), ("review;a", "|--only=Status=active"), ("active;b", "|--only=Store=a")]
        {
            let answer = in_euros(&format!("{checks}{flags}"), list(state)).await;
            assert_eq!(answer.json["total"], 1_250, "{cells};{state}: {answer:?}");
        }

        assert_eq!(in_euros("--expect-total=15.00", list("blocked;a")).await.status, 2, "{cells}");
        for state in ["active;a", "review;a"] {
            let status = if cells.starts_with("-0.00") { 0 } else { 2 };
            assert_eq!(in_euros("--yes", list(state)).await.status, status, "{cells};{state}");
        }
    }
}

#[tokio::test]
async fn an_unreadable_amount_or_a_caption_rejects_the_file_even_in_a_row_without_money() {
    for (row, said) in [
        ("gift-2;n/a;EUR;b", "is not an amount"),
        ("gift-2;n/a;USD;b", "is not an amount"),
        ("gift-2;-1.23456;EUR;b", "Round it"),
        ("Exported on 2027-01-31;;;", "is missing"),
    ] {
        let answer =
            in_euros("--only=Store=a", format!("Card;Balance;Currency;Store\ngift-1;12.50;EUR;a\n{row}")).await;
        assert!(answer.status == 2 && answer.said.contains(said), "{row}: {answer:?}");
    }

    let debt = in_euros("", "Card;Balance\ngift-1;-7.00").await;
    assert!(debt.said.contains("write 0") && debt.said.contains("forgives the debt"), "{debt:?}");
}

#[tokio::test]
async fn a_list_is_split_by_a_column_of_currencies_or_of_debts_under_any_title() {
    for (flags, titles, rows) in [
        ("--only=Currency=EUR|--expect-total=12.50|--expect-total=3USD", "Currency", ["USD", "EUR"]),
        ("--only=Währung=EUR|--expect-total=12.50", "Währung", ["USD", "EUR"]),
        ("--expect-total=12.50", "Währung;Status", ["USD;lost", "EUR;active"]),
        ("--expect-total=9.50", "Dr/Cr;Status", ["Dr;lost", "Cr;active"]),
        ("--only=Store=MAD|--expect-total=15.50", "Store", ["BOB", "MAD"]),
    ] {
        let list = format!("Card;Balance;{titles}\ngift-1;3.00;{}\ngift-2;12.50;{}", rows[0], rows[1]);
        let answer = in_euros(flags, list).await;
        assert_eq!(answer.json["total"], 1_250, "{flags}: {answer:?}");
    }

    let dollars = in_euros("--only=Währung=USD", "Card;Balance;Währung\ngift-1;3.00;USD\ngift-2;12.50;EUR").await;
    assert!(dollars.status == 2 && dollars.said.contains("\"USD\" is not the unit of gift-1"), "{dollars:?}");

    let without_unit = genesis("--only=Currency=EUR|--expect-total=7", file("Balance;Currency", "USD|EUR")).await;
    assert_eq!(funded(&without_unit), "+");
}

#[tokio::test]
async fn a_workbook_may_show_a_debt_or_another_currency_in_a_dead_row() {
    let rows = [
        [formatted(12.0, "0.00", "12.00"), text("active")],
        [formatted(-2.0, "0.00", "-2.00"), text("blocked")],
        [formatted(3.0, "\"$\"0.00", "$3.00"), text("blocked")],
    ];
    for format in FORMATS {
        let answer = in_euros("--expect-total=10.00", cards(["Balance", "Status"], &rows).write(format)).await;
        assert_eq!(answer.json["total"], 1_200, "{format:?}: {answer:?}");
    }
}
