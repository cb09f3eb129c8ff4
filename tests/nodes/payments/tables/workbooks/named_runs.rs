//! Tests that a script which repeats a run pays no row twice, and that the exit status tells it what to do.
//! The seeded clerk in `tests/simulation/stories/files` covers edits under faults.

use super::*;
use crate::common::proxy::Way;

const MARCH: &str = "run file --reference march";
const TYPO: &str = "A B 10.00\nA nobody@A 20.00\n";

impl Desk {
    /// Runs a file from a pipe. Returns the status and all output.
    async fn run_piped(&self, text: &str, flags: &[&str]) -> (i32, String) {
        let mut paxbank = Command::new(env!("CARGO_BIN_EXE_paxbank"));
        paxbank.args(["run", "-"]).args(flags).env("PAXBANK_NODES", &self.nodes);
        let mut child = paxbank.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(text.as_bytes()).await.unwrap();
        let output = child.wait_with_output().await.unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stderr, output.stdout].concat()).unwrap())
    }

    async fn assert_b_has_got(&self, cents: u64) {
        assert_eq!(self.balance("B").await, 10_000_000 + cents);
    }
}

impl Answer {
    /// Asserts the exit status, and the outcome of each row: `paid`, `before`, or the code of its reason.
    #[track_caller]
    fn assert_rows(&self, status: i32, rows: &[&str]) {
        let outcomes = self.rows().iter().map(|row| match row["reason"]["code"].as_str() {
            Some(code) => code,
            None if row["paid_before"].is_null() => "paid",
            None => "before",
        });
        assert_eq!((self.status, outcomes.collect::<Vec<_>>()), (status, rows.to_vec()), "{self:?}");
    }

    fn message(&self, row: usize) -> &str {
        self.rows()[row]["reason"]["message"].as_str().unwrap()
    }
}

#[tokio::test]
async fn a_table_without_references_gets_a_command_that_pays_it_once() {
    let (bank, desk) = bank().await;
    let file = "from,to,amount,Date\nA,B,10.00,today\n";
    let stopped = desk.read("run file --ignore-column Date --yes", file).await;
    assert!(stopped.status == 2 && stopped.said.contains("a retry must keep its name"), "{stopped:?}");
    desk.assert_accepts_text("run file --ignore-column Date --dry-run", file).await;
    desk.assert_b_has_got(0).await;

    let command = stopped.said.lines().find_map(|line| line.strip_prefix("    paxbank ")).unwrap();
    let pasted = format!("cd {} && paxbank {command}", desk.folder.path().display());
    let unchanged = bank.shell(&pasted).await;
    let is_explained = String::from_utf8_lossy(&unchanged.stdout).contains("NAME is a placeholder");
    assert!(unchanged.status.code() == Some(2) && is_explained, "{unchanged:?}");

    let pasted = pasted.replace("--reference NAME", "--reference wages");
    for is_repeat in [false, true] {
        let output = bank.shell(&pasted).await;
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{output:?}");
        assert_eq!(
            said.contains("paid before, the last one on 20") && said.contains("a new name"),
            is_repeat,
            "{said}"
        );
    }
    desk.assert_b_has_got(1_000).await;
    assert_eq!(std::fs::read_dir(&desk.folder).unwrap().count(), 1, "no file is written");

    for _ in 0..2 {
        desk.assert_accepts_text("run file --no-reference", "A B 1.00\n").await;
        desk.assert_accepts_text("run file", "(A, B, 2.00)\n").await;
        desk.assert_accepts_text(MARCH, "(A, B, 4.00)\n").await;
    }
    desk.assert_b_has_got(1_000 + 2 * 300 + 400).await;
}

#[tokio::test]
async fn triplets_need_a_flag_if_any_account_is_not_that_of_a_site() {
    let (_bank, desk) = bank().await;
    desk.assert_accepts_text("open ann@A", "").await;
    let wages = "(A, B, 1.00)\n(A, ann@A, 50.00)\n";
    desk.assert_refuses_text("run file", wages, "a retry would pay it again").await;
    desk.assert_refuses_text("run file --home A", "(ann, B, 1.00)\n", "a retry would pay it again").await;

    desk.read(MARCH, wages).await.assert_rows(0, &["paid"; 2]);
    desk.read(MARCH, wages).await.assert_rows(0, &["before"; 2]);
    assert_eq!(desk.balance("ann@A").await, 5_000);
}

#[tokio::test]
async fn a_refusal_gives_status_1_also_from_a_pipe_and_stops_no_later_run() {
    let (_bank, desk) = bank().await;
    for (flags, summary) in [
        (&["--no-reference"][..], "1 approved, 1 refused"),
        (&["--reference", "january"], "1 approved, 1 refused"),
        (&["--reference", "january"], "0 approved, 1 paid before, 1 refused"),
        (&["--reference", "february"], "1 approved, 1 refused"),
    ] {
        let (status, said) = desk.run_piped(TYPO, flags).await;
        assert!(status == 1 && said.contains(summary), "{flags:?}: {said}");
    }
    desk.assert_b_has_got(3_000).await;
}

#[tokio::test]
async fn a_series_ends_at_its_first_refusal_or_difference_and_holds_back_no_other_row() {
    let (_bank, desk) = bank().await;
    for (window, budget) in [("1", "one@A"), ("100", "two@A")] {
        let run = format!("{MARCH} --window {window}");
        let file =
            |amounts: [&str; 3]| amounts.map(|sum| format!("{budget} B {sum}\n")).concat() + budget + " C 0.10\n";
        let rows = file(["3.00", "4.00", "1.00"]);

        desk.assert_accepts_text(&format!("transfer A {budget} 5.00 --open"), "").await;
        desk.read(&run, &rows).await.assert_rows(1, &["paid", "insufficient_funds", "not_sent", "paid"]);
        desk.assert_accepts_text(&format!("transfer A {budget} 50.00"), "").await;

        let sorted = desk.read(&run, file(["1.00", "3.00", "4.00"])).await;
        sorted.assert_rows(1, &["conflict", "not_sent", "not_sent", "before"]);
        desk.read(&run, &rows).await.assert_rows(0, &["before", "paid", "paid", "before"]);

        let corrected = desk.read(&run, file(["3.00", "2.00", "1.00"])).await;
        corrected.assert_rows(1, &["before", "conflict", "not_sent", "before"]);
        for words in ["march B #2 was paid as 4.00 EUR", "; #3 as 1.00 EUR", "to the end", "under a new name"] {
            assert!(corrected.message(1).contains(words), "{corrected:?}");
        }
    }
    desk.assert_b_has_got(2 * 800).await;
}

#[tokio::test]
async fn another_note_or_another_refunded_payment_is_a_conflict() {
    let (_bank, desk) = bank().await;
    let table =
        |notes: &[&str]| notes.iter().fold("from,to,amount,note".to_owned(), |all, one| all + "\nA,B,7.00," + one);
    desk.read(MARCH, table(&["rent"])).await.assert_rows(0, &["paid"]);
    desk.read(MARCH, table(&["fee"])).await.assert_rows(1, &["conflict"]);
    desk.read(MARCH, table(&["fee", "rent"])).await.assert_rows(1, &["conflict", "not_sent"]);
    desk.read(MARCH, table(&["rent", "fee"])).await.assert_rows(0, &["before", "paid"]);

    // A reference of its own identifies a row, whatever its note is.
    let invoice = |note| format!("from,to,amount,reference,note\nA,C,1.00,R-1,{note}\n");
    desk.read("run file", invoice("rent")).await.assert_rows(0, &["paid"]);
    desk.read("run file", invoice("Rent")).await.assert_rows(0, &["before"]);

    let sales = desk.read(MARCH, table(&["rent", "fee"])).await;
    for (command, reference) in [("run file", "refund-1"), (MARCH, "")] {
        let refund = |sale: usize| {
            let id = sales.rows()[sale]["paid_before"].as_str().unwrap();
            format!("from,to,amount,reference,for\nB,A,2.00,{reference},{id}\n")
        };
        desk.read(command, refund(0)).await.assert_rows(0, &["paid"]);
        desk.read(command, refund(1)).await.assert_rows(1, &["conflict"]);
        assert_eq!(desk.run(&format!("{command} --dry-run")).await.status, 1);
    }
    desk.assert_b_has_got(1_400 - 400).await;
}

#[tokio::test]
async fn other_metadata_is_a_conflict_unless_the_row_has_its_own_reference() {
    let (bank, desk) = bank().await;
    let table = |invoices: &[&str]| {
        invoices.iter().fold("from,to,amount,metadata.invoice".to_owned(), |all, one| all + "\nA,B,7.00," + one)
    };
    desk.read(MARCH, table(&["1001"])).await.assert_rows(0, &["paid"]);

    for command in [MARCH.to_owned(), format!("{MARCH} --together"), format!("{MARCH} --till C")] {
        let deleted = desk.read(&command, table(&["1002"])).await;
        deleted.assert_rows(1, &["conflict"]);
        assert!(deleted.message(0).contains("paid as 7.00 EUR with invoice=1001"), "{deleted:?}");
        assert_eq!(desk.run(&format!("{command} --dry-run")).await.json["conflicts"], 1);
        bank.settled().await;
    }
    desk.read(MARCH, table(&["1002", "1001"])).await.assert_rows(1, &["conflict", "not_sent"]);
    desk.read(MARCH, table(&["1001", "1002"])).await.assert_rows(0, &["before", "paid"]);
    desk.assert_b_has_got(1_400).await;

    let invoice = |tag| format!("from,to,amount,reference,metadata.tag\nA,C,1.00,R-1,{tag}\n");
    desk.read(MARCH, invoice("old")).await.assert_rows(0, &["paid"]);
    desk.read(MARCH, invoice("new")).await.assert_rows(0, &["before"]);
}

#[tokio::test]
async fn a_row_with_several_accounts_is_recognized_with_its_metadata() {
    let (bank, desk) = bank().await;
    for card in ["empty@A", "ann@A", "bob@A"] {
        desk.assert_accepts_text(&format!("open {card}"), "").await;
    }
    desk.assert_accepts_text("run file --no-reference", "A ann@A 5.00\nA bob@A 5.00\n").await;

    let sale = "from,to,amount,metadata.order\n\"empty@A,ann@A,bob@A\",B,8.00,17\n";
    let paid = desk.read(MARCH, sale).await;
    let id = paid.rows()[0]["id"].as_str().unwrap();
    let refund = format!("from,to,amount,for,metadata.order\nB,\"ann@A,bob@A\",6.00,{id},17\n");
    desk.read(MARCH, &refund).await.assert_rows(0, &["paid"]);

    for _ in ["unsettled", "settled"] {
        desk.read(MARCH, &refund).await.assert_rows(0, &["before"]);
        desk.read(MARCH, sale).await.assert_rows(0, &["before"]);
        bank.settled().await;
    }
}

#[tokio::test]
async fn the_column_at_chooses_the_site_also_with_alone_and_at_a_till() {
    let (bank, desk) = bank().await;
    for command in ["A ann@A 20.00 --open", "A ann@A 20.00 --to-at B", "A ann@A 20.00 --to-at C"] {
        desk.assert_accepts_text(&format!("transfer {command} --wait settled"), "").await;
    }
    bank.settled().await;

    let file = "from,to,amount,at\nann@A,A,0.10,B\nann@A,B,0.10,A\nann@A,C,0.10,\n";
    for (name, flags, usual) in [("one", "--alone", "A"), ("two", "--alone --at C", "C"), ("three", "--till C", "C")] {
        let command = format!("run file --reference {name} {flags}");
        let paid = desk.read(&command, file).await;
        paid.assert_rows(0, &["paid"; 3]);
        assert_eq!(Vec::from_iter(paid.rows().iter().map(|row| &row["origin"])), ["B", "A", usual], "{flags}");
        desk.read(&command, file).await.assert_rows(0, &["before"; 3]);
    }

    // A site refunds a sale out of the money that it has received itself.
    let sale = desk.read("transfer C ann@A 1.00 --to-at C --wait settled", "").await;
    let refund = format!("from,to,amount,for,at\nann@A,C,1.00,{},C\n", sale.json["id"].as_str().unwrap());
    desk.read(&format!("{MARCH} --alone"), refund).await.assert_rows(0, &["paid"]);
}

#[tokio::test]
async fn a_group_pays_its_numbered_rows_at_once_and_cannot_grow() {
    let (_bank, desk) = bank().await;
    let run = format!("{MARCH} --together");
    let group = "A B 1.00\nA B 2.00\n";
    desk.read(&run, group).await.assert_rows(0, &["paid"; 2]);

    let grown = desk.read(&run, format!("{group}A B 3.00\n")).await;
    grown.assert_rows(1, &["conflict"; 3]);
    assert!(grown.message(2).contains("only the new ones under a new name"), "{grown:?}");
    assert_eq!(desk.run(&format!("{run} --dry-run")).await.json["conflicts"], 1);

    desk.read(&run, group).await.assert_rows(0, &["before"; 2]);
    desk.assert_b_has_got(300).await;
}

#[tokio::test]
async fn a_dry_run_shows_paid_rows_and_conflicts_and_a_named_run_goes_on_after_an_outage() {
    let (mut bank, desk) = bank().await;
    bank.kill("C").await;
    let fees = "A B 50.00\nC B 2.00\nC B 3.00\n";
    desk.read(&format!("{MARCH} --deadline 3s"), fees).await.assert_rows(3, &["paid", "no_node", "not_sent"]);

    // A dry run that waited for C would outlast the test.
    let dry_run = format!("{MARCH} --dry-run --deadline 1h");
    let shown = desk.run(&dry_run).await;
    shown.assert_rows(0, &["before", "paid", "paid"]);
    assert!(shown.said.contains("could not be looked up at C"), "{shown:?}");
    let shown = desk.read(&dry_run, "A B 5.00\nA B 50.00\n").await;
    assert!(shown.status == 1 && shown.rows()[0]["conflict"].is_string(), "{shown:?}");
    assert_eq!(shown.rows()[1]["held_back"], true);

    bank.run("C").await;
    bank.all_ready().await;
    desk.read(MARCH, fees).await.assert_rows(0, &["before", "paid", "paid"]);
    desk.assert_b_has_got(5_500).await;
}

#[tokio::test]
async fn a_till_does_not_send_a_row_that_another_site_has_paid_but_not_settled() {
    let (bank, desk) = bank().await;
    for command in ["A ann@A 20.00 --open", "A ann@A 20.00 --to-at C"] {
        desk.assert_accepts_text(&format!("transfer {command} --wait settled"), "").await;
    }
    bank.settled().await;
    bank.set_around("A", Way::Cut);
    desk.read(MARCH, "ann@A B 3.00\n").await.assert_rows(0, &["paid"]);

    let at_till = format!("{MARCH} --till C");
    desk.read(&at_till, "ann@A B 4.00\n").await.assert_rows(1, &["conflict"]);
    desk.read(&format!("{at_till} --together"), "ann@A B 3.00\nann@A B 1.00\n")
        .await
        .assert_rows(1, &["before", "conflict"]);
    desk.read(&at_till, "ann@A B 3.00\nann@A B 1.00\n").await.assert_rows(0, &["before", "paid"]);
}

#[tokio::test]
async fn the_pay_out_of_a_replaced_card_never_counts_as_paid() {
    let (_bank, desk) = bank().await;
    for command in ["upgrade", "transfer A old@A 5.00 --open", "open new@A", "replace old@A new@A"] {
        desk.assert_accepts_text(command, "").await;
    }
    for flags in ["--all", "--all", "--all --till C"] {
        desk.read(&format!("{MARCH} {flags}"), "old@A B\n").await.assert_rows(1, &["replaced"]);
    }
}

#[tokio::test]
async fn the_files_that_earlier_releases_have_left_beside_a_table_stop_no_run() {
    let (_bank, desk) = bank().await;
    std::fs::write(desk.folder.path().join("file.run-id"), "01ARZ3NDEKTSV4RRFFQ69G5FAV").unwrap();
    std::fs::write(desk.folder.path().join("file.run-refused"), "{\"has_references\":false}\n").unwrap();
    desk.read(MARCH, "A B 1.00\n").await.assert_rows(0, &["paid"]);
}

#[tokio::test]
async fn a_clean_reference_or_name_is_stopped_after_its_garbled_copy_but_not_by_an_unreachable_home() {
    let (mut bank, desk) = bank().await;
    let invoice = |payer, reference| format!("from,to,amount,reference\n{payer},B,1.00,{reference}\n");
    let paid = "line 2: this row was already paid to B";

    desk.assert_accepts_text("run file", &invoice("A", "MÃ¤rz-17")).await;
    desk.assert_refuses_text("run file", &invoice("A", "März-17"), paid).await;
    desk.assert_accepts_text("run file --reference MÃ¤rz", &invoice("A", "")).await;
    desk.assert_refuses_text("run file --reference März", &invoice("A", ""), paid).await;

    desk.assert_accepts_text("run file", &invoice("A", "Září-17")).await;
    desk.assert_refuses_text("run file", &invoice("A", "Z√°≈ô√≠-17"), paid).await;

    bank.kill("C").await;
    let answer = desk.read("run file --deadline 3s", invoice("A", "März-18") + "C,B,1.00,März-18\n").await;
    answer.assert_rows(3, &["paid", "no_node"]);
    assert!(answer.said.contains("could not be looked up at C"), "{answer:?}");
}

#[tokio::test]
async fn a_hidden_column_of_accounts_or_references_needs_no_yes_but_a_doubtful_row_does() {
    let (_bank, desk) = bank().await;
    let hidden = |hidden_columns| Sheet { hidden_columns, ..invoice(text("R-1")) }.write(Format::Xlsx);
    assert_eq!(desk.read("run file", hidden(vec![2])).await.status, 2);
    desk.read("run file", hidden(vec![0, 1, 3])).await.assert_rows(0, &["paid"]);

    let file = "from,to,amount,note\nA,B,1.00,\"To\nFlat B, Harbour Road, 18\nSeaton\"\n";
    desk.assert_refuses_text(MARCH, file, "line 3 is read as a part of the text in quotes").await;
    desk.assert_accepts_text(&format!("{MARCH} --yes"), file).await;
}

#[tokio::test]
async fn c12_a_file_that_is_exported_again_with_a_new_card_pays_no_row_twice() {
    let (bank, desk) = bank().await;
    for command in ["upgrade", "transfer A old@A 50.00 --open", "open new@A"] {
        desk.assert_accepts_text(command, "").await;
    }
    let file = |card: &str| format!("{card} B 20.00\nA {card} 4.00\nA {card} 1.00\n");
    desk.read(MARCH, &file("old@A")).await.assert_rows(0, &["paid"; 3]);
    desk.assert_accepts_text("replace old@A new@A", "").await;

    desk.read(MARCH, &file("new@A")).await.assert_rows(0, &["before"; 3]);
    desk.read(MARCH, "A new@A 5.00\n").await.assert_rows(1, &["conflict"]);
    desk.read(MARCH, &(file("new@A") + "A new@A 2.00\n")).await.assert_rows(0, &["before", "before", "before", "paid"]);

    // The payments to the old card belong to its own rows.
    desk.read(MARCH, "A old@A 4.00\nA new@A 4.00\n").await.assert_rows(0, &["before", "paid"]);
    bank.settled().await;
    assert_eq!(desk.balance("new@A").await, 4_100);
}

#[tokio::test]
async fn c12_an_outdated_file_pays_no_row_again_that_was_paid_to_a_new_card() {
    let (bank, desk) = bank().await;
    for command in ["upgrade", "open old@A", "open mid@A", "open new@A", "replace old@A mid@A"] {
        desk.assert_accepts_text(command, "").await;
    }
    let file = |card: &str, rows: usize| format!("A {card} 4.00\n").repeat(rows);
    desk.read(MARCH, &file("mid@A", 1)).await.assert_rows(0, &["paid"]);
    desk.read(MARCH, &file("old@A", 2)).await.assert_rows(0, &["before", "paid"]);
    desk.read(MARCH, "A old@A 5.00\n").await.assert_rows(1, &["conflict"]);

    desk.assert_accepts_text("replace mid@A new@A", "").await;
    desk.read(MARCH, &file("new@A", 3)).await.assert_rows(0, &["before", "before", "paid"]);
    for card in ["old@A", "mid@A"] {
        desk.read(MARCH, &file(card, 3)).await.assert_rows(0, &["before"; 3]);
    }

    // One payment does not count for the rows of two cards.
    desk.read(MARCH, "A old@A 4.00\nA new@A 4.00\n").await.assert_rows(0, &["paid", "before"]);
    bank.settled().await;
    assert_eq!(desk.balance("new@A").await, 1_600);
}
