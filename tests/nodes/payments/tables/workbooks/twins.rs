//! Tests which second files `open FILE` rejects, which it asks about, and which it takes for new cards.

use super::{Answer, bank};
use crate::common::proxy::Way;

const WARNING: &str = "may be the same card as";

/// Returns a file with these names, whose amounts in euros repeat `amounts`.
fn file(names: &str, amounts: &[u64]) -> String {
    let rows = names.split(' ').zip(amounts.iter().cycle()).map(|(name, euros)| format!("{name},{euros}.00\n"));
    format!("card,balance\n{}", rows.collect::<String>())
}

fn verdict(answer: &Answer) -> &'static str {
    match answer.status {
        2 if answer.said.contains("was already loaded as") => "rejected",
        0 if answer.said.contains(WARNING) => "warned",
        0 if answer.said.is_empty() => "silent",
        _ => panic!("{answer:?}"),
    }
}

#[tokio::test]
async fn twins_reject_a_repeat_and_only_ask_about_what_may_be_new_cards() {
    let (_bank, desk) = bank().await;
    let varied = [11, 23, 37, 41, 53, 67, 71, 83, 97, 19];
    let customers = "Anna Bert Carl Dora Emil Fred Gus Hana Ida Jon";
    let ids = "aB1 cD2 eF3 gH4 iJ5 kL6 mN7 oP8";
    for first in [
        file("card-70010021 card-70010022", &[25]),
        file("k2qf-3hjq gc-17 cash float", &[25]),
        file("1 2 3 4", &[25]),
        file("11 12 13", &varied),
        file("21 22 23 24 25 26 27 28", &[25, 25, 25, 50]),
        file("meal-10001234 meal-10001235", &varied),
        file("Ab1 GCab3dx8k2", &[25]),
        file("ann-allowance bob-allowance", &[25]),
        file(customers, &varied),
        file("meal-card-KXMQ-PZTA-7WBN bonus-2026-6006491234567890", &varied),
        file("xmas-2001 xmas-2002", &varied),
    ] {
        desk.assert_accepts_text("open file --from A --home A", &first).await;
    }

    for (home, second, expected) in [
        ("B", file("card-70010021 card-70010022", &[25]), "rejected"),
        ("B", file("card-70010021 card-70010022", &[20]), "warned"),
        ("A", file("K2QF3HJQ", &[25]), "rejected"),
        ("B", file("card-k2qf-3hjq", &[25]), "rejected"),
        ("A", file("ab3dx8k2", &[25]), "rejected"),
        ("A", file("KXMQ-PZTA-7WBN", &varied), "rejected"),
        ("A", file("6006491234567890", &[23]), "rejected"),
        ("A", file("2001 2002", &[5, 7]), "warned"),
        ("A", file("GC:17", &[25]), "rejected"),
        ("A", file("GC-17", &[20]), "warned"),
        ("B", file("11 12 13", &varied), "rejected"),
        ("A", file("card-11 card-12 card-13", &varied), "rejected"),
        ("B", file("11 12 13", &[23, 37, 11]), "silent"),
        ("B", file("1 2 3 4", &[25]), "warned"),
        // Most amounts of two shops match by chance if one face value is common.
        ("B", file("21 22 23 24 25 26 27 28", &[25, 25, 25, 25, 25, 25, 50, 50]), "warned"),
        ("B", file("21 22 23 24 25 26 27 28", &[25, 25, 25, 50]), "rejected"),
        ("A", file("bonus-10001234 bonus-10001235", &varied), "warned"),
        ("A", file("cy-allowance dee-allowance", &[25]), "silent"),
        ("A", file(ids, &[25]), "warned"),
        ("B", file(customers, &varied), "rejected"),
        ("A", file(&customers.to_uppercase(), &varied), "rejected"),
        ("B", file("Anna Bert", &varied), "warned"),
        ("B", file(customers, &[5, 7]), "silent"),
        ("B", file("cash float", &[25]), "silent"),
        ("B", file("11@B 12@B 11@C 12@C", &[11, 23]), "silent"),
    ] {
        let answer = desk.read(&format!("open file --from A --home {home} --dry-run"), &second).await;
        assert_eq!(verdict(&answer), expected, "--home {home}\n{second}{answer:?}");
    }

    let repeat = file("11 12 13", &varied);
    let said = "line 2: 11@B was already loaded as 11@A, and the same applies to 2 more rows. Nothing was sent. To \
                keep that name, pass --home A.";
    desk.assert_refuses_text("open file --from A --home B", &repeat, said).await;
    desk.assert_accepts_text("open file --from A --home B --distinct-spellings", &repeat).await;
    assert_eq!(verdict(&desk.read("open file --from A --home B", &repeat).await), "silent");

    // Two shops have these numbers now, so only a file in which all amounts match is a repeat.
    let third = "open file --from A --home C --dry-run";
    assert_eq!(verdict(&desk.read(third, file("11 12 13", &[11, 23, 5])).await), "warned");
    assert_eq!(verdict(&desk.read(third, &repeat).await), "rejected");

    let answer = desk.read(third, file("m3qd8rkt M3QD-8RKT", &varied)).await;
    assert!(answer.said.contains("has both m3qd8rkt@C and M3QD-8RKT@C"), "{answer:?}");
}

#[tokio::test]
async fn a_separator_between_digits_counts_unless_it_groups_a_long_code() {
    let (_bank, desk) = bank().await;
    let first = "u1-10 customer110 1-1100 20270104-1-110 6006-4912-3456-7890 3782-822463-10005 k2q7-3hj8 2027-01-04-17 \
                 card-4100 card-5200 customer1-20 customer12-0 20270105-101-10 20270106-110 20270107-1234-5678";
    assert_eq!(verdict(&desk.read("open file --from A --home A", file(first, &[25])).await), "silent");

    for (names, expected) in [
        ("u11-0", "silent"),
        ("u110", "silent"),
        ("customer1-10 customer1-11", "silent"),
        ("11-100", "silent"),
        ("20270104-11-10", "silent"),
        ("20270105-1011-0", "silent"),
        ("20270106-1-10", "silent"),
        ("20270105_101_10", "rejected"),
        ("20270107-12345678", "rejected"),
        ("U1_10", "rejected"),
        ("card-6006491234567890", "rejected"),
        ("3782-8224-6310-005", "rejected"),
        ("K2Q73HJ8", "rejected"),
        ("20270104-17", "rejected"),
    ] {
        let answer = desk.read("open file --from A --home A --dry-run", file(names, &[25])).await;
        assert_eq!(verdict(&answer), expected, "{names}: {answer:?}");
    }

    // A dash may have replaced a comma between thousands, or may follow the number of a batch.
    for (name, expected) in [("5.200", "rejected"), ("4-100", "warned")] {
        let answer = desk.read("open file --from A --home A --prefix card- --dry-run", file(name, &[25])).await;
        assert_eq!(verdict(&answer), expected, "{name}: {answer:?}");
    }
}

#[tokio::test]
async fn a_name_that_loses_a_separator_or_gains_zeros_gets_a_warning() {
    let (_bank, desk) = bank().await;
    let varied = [11, 23, 37];
    let import = "open file --from A --home A";
    let numbers = "1001 1002 1003";
    desk.assert_accepts_text(&format!("{import} --prefix card-2027"), &file(numbers, &varied)).await;
    desk.assert_accepts_text(&format!("{import} --prefix year-2026-"), &file("701 702 703", &varied)).await;
    desk.assert_accepts_text(import, &file("G24-001 G24-002 G24-003 gift-101 gift-102 gift-103", &varied)).await;
    let plans = "card,refill to,refill every\nplan-1,5.00,month\nplan-2,9.00,month\n";
    desk.assert_accepts_text(import, plans).await;
    for command in
        ["transfer A sold-1@A 11.00 --open --wait settled", "transfer A sold-2@A 23.00 --open --wait settled"]
    {
        assert_eq!(desk.run(command).await.status, 0, "{command}");
    }

    let padded = file("gift-000101 gift-000102 gift-000103", &varied);
    for (flags, second, expected) in [
        ("A --prefix card-2027-", file(numbers, &varied), "warned"),
        ("A", file("G24001 G24002 G24003", &varied), "warned"),
        ("A", padded.clone(), "warned"),
        ("A", plans.replace("plan-", "plan-00"), "warned"),
        ("A", file("sold-01 sold-02", &varied), "warned"),
        // Empty cards do not count as rows.
        ("A", file("gift-0101 gift-0102 gift-0104 gift-0105 gift-0106", &[11, 23, 0, 0, 0]), "warned"),
        ("A", file("gift-0101 gift-0102 gift-0104 gift-0105", &varied), "silent"),
        ("A", file("G241 G242 G243", &varied), "silent"),
        ("A --distinct-spellings", padded.clone(), "silent"),
        ("B", padded.clone(), "silent"),
        ("A --prefix year-2027-", file("701 702 703", &varied), "silent"),
    ] {
        let answer = desk.read(&format!("open file --from A --dry-run --home {flags}"), &second).await;
        assert_eq!(verdict(&answer), expected, "--home {flags}\n{second}{answer:?}");
    }

    // A script needs --yes, and its repeat has nothing left to ask about.
    let said = "line 2: gift-000101@A may be the same card as gift-101@A, which has already got 11.00 EUR, and the same \
                applies to 2 more rows";
    let stopped = desk.read(import, &padded).await;
    assert!(stopped.status == 2 && stopped.json["error"]["message"].to_string().contains(said), "{stopped:?}");
    let answer = desk.read(&format!("{import} --yes"), &padded).await;
    assert!(answer.json["loaded"] == 3 && answer.said.contains(said), "{answer:?}");
    assert_eq!(verdict(&desk.read(import, &padded).await), "silent");
}

#[tokio::test]
async fn a_series_with_another_prefix_is_rejected_only_if_most_amounts_match() {
    let (_bank, desk) = bank().await;
    desk.assert_accepts_text("open file --from A --home A --prefix card-", &file("1 2 3", &[11, 23, 37])).await;
    desk.assert_accepts_text("open file --from A --home A", &file("7 8 9", &[11, 23, 37])).await;

    for (flags, second, expected) in [
        (" --prefix card-south-", file("1 2 3", &[12, 24, 38]), "warned"),
        (" --prefix card-south-", file("1 2 3", &[11, 24, 38]), "warned"),
        (" --prefix card-south-", file("1 2 3", &[11, 23, 38]), "rejected"),
        (" --prefix card-south-", file("7 8 9", &[12, 24, 38]), "rejected"),
        ("", file("1 2 3", &[11, 24, 38]), "rejected"),
    ] {
        let answer = desk.read(&format!("open file --from A --home A --dry-run{flags}"), &second).await;
        assert_eq!(verdict(&answer), expected, "{flags}\n{second}{answer:?}");
    }
}

#[tokio::test]
async fn a_file_is_not_loaded_again_under_the_names_in_another_column() {
    let (_bank, desk) = bank().await;
    let by_name = "open file --from A --home A";
    let by_number = "open file --from A --home A --column account=Kartennummer";
    let table = |rows: &str| format!("Name,Kartennummer,Balance\n{}\n", rows.replace(' ', "\n"));

    // She corrects the column.
    let varied = table("Anna,501,11.00 Bert,502,23.00 Carl,503,37.00");
    desk.assert_accepts_text(by_name, &varied).await;
    let said = "line 2: the column \"Name\" names Anna@A, which was already loaded with this row's amount, and the same \
                applies to 2 more rows. Nothing was sent. To keep these names, pass --column account=Name.";
    desk.assert_refuses_text(by_number, &varied, said).await;
    desk.assert_accepts_text(&format!("{by_name} --column account=Name"), &varied).await;

    // She forgets the column and the prefix, and the file has grown at its top.
    let rows = |count| (0..count).rev().map(|at| format!("Kunde{at},7001{at:04},1.00")).collect::<Vec<_>>().join(" ");
    desk.assert_accepts_text(&format!("{by_number} --prefix card-"), &table(&rows(20))).await;
    desk.assert_refuses_text(by_name, &table(&rows(300)), "pass --column account=Kartennummer.").await;

    // These customers get further accounts.
    let dry_run = format!("{by_number} --dry-run");
    for (rows, is_doubtful) in [("Anna,601,5.00 Bert,602,23.00", false), ("Bert,602,23.00", true)] {
        let answer = desk.read(&dry_run, table(rows)).await;
        assert_eq!((answer.status, answer.said.contains("a second time")), (0, is_doubtful), "{answer:?}");
    }

    desk.assert_accepts_text(&format!("{by_number} --distinct-spellings"), &varied).await;
    desk.assert_accepts_text(by_number, &varied).await;
}

#[tokio::test]
async fn a_card_without_a_balance_gets_its_refill_under_one_name_only() {
    let (_bank, desk) = bank().await;
    let plans = "card,refill to,refill every\n6006491234567890,50.00,month\n";
    let first = "open file --from A --home A";
    desk.assert_accepts_text(first, plans).await;
    desk.assert_accepts_text(first, plans).await;

    desk.assert_refuses_text(&format!("{first} --prefix card-"), plans, "and omit --prefix").await;
    desk.assert_refuses_text("open file --from B --home B", plans, "To keep that name, pass --home A.").await;
    desk.assert_refuses_text(first, &plans.replace("890,", "890@B,"), "To keep that name, write it in the file.").await;

    desk.assert_accepts_text("open file --from B --home B --distinct-spellings", plans).await;
    desk.assert_accepts_text("open file --from B --home B", plans).await;
}

#[tokio::test]
async fn a_twin_that_an_unreachable_payer_may_have_loaded_stops_the_file() {
    let (mut bank, desk) = bank().await;
    assert_eq!(desk.run("open card-70010021@A").await.status, 0);
    bank.set_around("C", Way::Cut);
    let cards = file("card-70010021", &[25]);
    let load = ["transfer", "C", "card-70010021@A", "25.00", "--reference", "load card-70010021@A", "--wait", "local"];
    assert_eq!(bank.json(&load).await.0, 0);

    let repeat = "open file --from B --home B --deadline 5s";
    desk.assert_refuses_text(repeat, &cards, "was already loaded as card-70010021@A").await;

    bank.kill("C").await;
    let answer = desk.read(repeat, &cards).await;
    assert!(answer.status == 3 && answer.said.contains("Nothing was sent"), "{answer:?}");
}

#[tokio::test]
async fn a_dry_run_warns_if_the_payer_lacks_what_remains_to_be_loaded() {
    let (_bank, desk) = bank().await;
    for command in ["open office@A", "transfer A office@A 50.00 --wait settled"] {
        assert_eq!(desk.run(command).await.status, 0, "{command}");
    }
    desk.assert_accepts_text("open file --home A --from office@A", &file("1001", &[30])).await;

    let preview = "open file --home A --from office@A --dry-run";
    assert_eq!(verdict(&desk.read(preview, file("1001 1002", &[30, 20])).await), "silent");

    let answer = desk.read(preview, file("1001 1002", &[30, 21])).await;
    let said = "office@A has 20.00 EUR available, but 21.00 EUR remains to be loaded";
    assert!(answer.status == 0 && answer.said.contains(said), "{answer:?}");

    let answer = desk.read(preview, file("1001", &[3])).await;
    assert!(answer.said.contains("(1001@A), because an earlier import has loaded another amount"), "{answer:?}");

    let answer = desk.read("open file --home A --from ofice@A --dry-run", file("1002", &[20])).await;
    assert!(answer.said.contains("the payer ofice@A does not exist"), "{answer:?}");
}

#[tokio::test]
async fn a_file_asks_before_it_opens_new_accounts_beside_blank_cards_that_look_alike() {
    let (_bank, desk) = bank().await;
    let open = "open file --home A --from A";
    for (blank, written) in [("band-04A23B1C5D8090", "band-04a23b1c5d8090"), ("gift-000101", "gift-101")] {
        desk.assert_accepts_text(open, &format!("card\n{blank}")).await;
        let cause = format!("{written}@A may be the same card as {blank}@A, which exists and is empty");
        desk.assert_refuses_text(open, &format!("card,balance\n{written},7.00"), &cause).await;

        // Once both accounts exist, the file names one of them.
        desk.assert_accepts_text(open, &format!("card\n{written}")).await;
        desk.assert_accepts_text(open, &format!("card,balance\n{written},7.00")).await;
    }
}
