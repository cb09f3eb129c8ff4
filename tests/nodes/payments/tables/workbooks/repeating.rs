//! Tests that a script which repeats or resumes a run pays no row twice, and that ordinary files are not stopped.

use super::*;

const TYPO: &str = "A B 10.00\nA nobody@A 20.00\n";
const CORRECTED: &str = "A B 10.00\nA C 20.00\n";

const MAY_BE_PAID: &str = "may have paid line 1";
const MAY_BE_CORRECTION: &str = "may be a correction";

impl Desk {
    /// Writes a file of this name, and runs it.
    async fn run_named(&self, name: &str, flags: &str, text: &str) -> Answer {
        std::fs::write(self.folder.path().join(name), text).unwrap();
        self.run(format!("run {name} {flags}").trim()).await
    }

    async fn assert_b_has_got(&self, cents: u64) {
        assert_eq!(self.balance("B").await, 10_000_000 + cents);
    }
}

#[tokio::test]
async fn a_partly_refused_run_stops_only_a_file_with_one_of_its_paid_rows() {
    let (_bank, desk) = bank().await;
    assert_eq!(desk.read("run file", TYPO).await.status, 1);
    for flags in ["", " --at C", " --reference march", " --together"] {
        desk.assert_refuses_text(&format!("run file{flags}"), TYPO, MAY_BE_PAID).await;
    }

    // Other amounts and the refused row pass, and the runs in between erase nothing.
    desk.assert_accepts_text("run file", "A B 11.00\n").await;
    assert_eq!(desk.read("run file", "A B 12.00\nA nobody@A 20.00\n").await.status, 1);
    desk.assert_refuses_text("run file", CORRECTED, MAY_BE_PAID).await;
    desk.assert_b_has_got(3_300).await;

    // One yes is enough, and it applies only to the run that it was about.
    desk.assert_accepts_text("run file --yes", CORRECTED).await;
    desk.assert_accepts_text("run file", CORRECTED).await;
    desk.assert_refuses_text("run file", "A B 12.00\n", MAY_BE_PAID).await;
    assert_eq!(desk.files(), ["file", "file.run-refused"]);
}

#[tokio::test]
async fn a_correction_under_another_name_is_stopped_until_it_is_resumed_or_confirmed() {
    let (_bank, desk) = bank().await;
    let first = desk.run_named("wages", "", TYPO).await;
    desk.assert_refuses_text("run file", CORRECTED, "wages was already run").await;

    let resume = format!("run file --run-id {}", first.json["run_id"].as_str().unwrap());
    desk.assert_refuses_text(&resume, "A B 11.00\nA C 20.00\n", MAY_BE_CORRECTION).await;
    desk.assert_accepts_text(&resume, CORRECTED).await;
    desk.assert_b_has_got(1_000).await;

    assert_eq!(desk.run_named("january", "", TYPO).await.status, 1);
    assert_eq!(desk.run_named("february", "--yes", CORRECTED).await.status, 0);
    assert_eq!(desk.run_named("march", "", CORRECTED).await.status, 0);
    assert_eq!(desk.run("run january").await.status, 2);
}

#[tokio::test]
async fn an_unfinished_run_stops_only_the_files_with_a_row_that_it_has_sent() {
    let (mut bank, desk) = bank().await;
    bank.kill("C").await;
    assert_eq!(desk.run_named("fees", "--deadline 3s", "A B 10.00\nC B 2.00\n").await.status, 3);
    bank.run("C").await;
    bank.all_ready().await;

    desk.assert_refuses_text("run file", "A B 10.00\n", MAY_BE_PAID).await;
    desk.assert_accepts_text("run file", "A B 11.00\nC B 2.00\n").await;
    assert_eq!(desk.run("run fees --yes").await.status, 2, "the file itself must be resumed");
    desk.assert_b_has_got(2_300).await;
}

#[tokio::test]
async fn a_resumed_run_accepts_all_corrections_but_that_of_a_sent_row() {
    let (mut bank, desk) = bank().await;
    bank.kill("C").await;
    let first = "A B 50.00\nA B 900000.00\nC B 2.00\n";
    let resume = desk.begin_run("--deadline 3s", first, 3).await + " --deadline 3s";
    desk.assert_refuses_text(&resume, &first.replace("50.00", "60.00"), MAY_BE_CORRECTION).await;

    // The second row was refused, and the third was not sent.
    assert_eq!(desk.read(&resume, "A B 50.00\nA B 9.00\nC B 3.00\n").await.status, 3);

    // The decided rows may be deleted, but are still remembered.
    assert_eq!(desk.read(&resume, "C B 3.00\n").await.status, 3);
    let corrected = "A B 60.00\nC B 3.00\n";
    desk.assert_refuses_text(&resume, corrected, MAY_BE_CORRECTION).await;

    bank.run("C").await;
    bank.all_ready().await;
    desk.assert_b_has_got(5_900).await;
    desk.assert_accepts_text(&format!("{resume} --yes"), corrected).await;
    desk.assert_b_has_got(5_900 + 6_300).await;
    assert_eq!(desk.files(), ["file"]);
}

#[tokio::test]
async fn a_correction_is_found_in_the_ledger_if_its_run_has_no_record() {
    let (bank, desk) = bank().await;
    let resume = desk.begin_run("", "A B 50.00\n", 0).await;
    desk.assert_refuses_text(&resume, "A B 60.00\n", MAY_BE_CORRECTION).await;

    bank.settled().await;
    let flags = ["--run-id", resume.rsplit(' ').next().unwrap()];
    let (status, said) = desk.run_piped("A B 60.00\n", "", &flags).await;
    assert!(status == 2 && said.contains(MAY_BE_CORRECTION), "{said}");

    assert_eq!(desk.run_piped("A B 50.00\nA B 60.00\n", "", &flags).await.0, 0);
    desk.assert_b_has_got(11_000).await;
}

#[tokio::test]
async fn a_correction_is_found_under_an_id_of_the_users_choice() {
    let (bank, desk) = bank().await;
    let run = format!("run file --run-id {}", bank.client().new_id());
    desk.assert_accepts_text(&run, "A B 50.00\n").await;
    desk.assert_refuses_text(&run, "A B 60.00\n", MAY_BE_CORRECTION).await;
    desk.assert_b_has_got(5_000).await;
}

#[tokio::test]
async fn the_record_of_an_earlier_file_name_hides_no_correction() {
    let (_bank, desk) = bank().await;
    let first = desk.run_named("wages", "", "A C 50.00\nA B 900000.00\n").await;
    let resume = format!("run file --run-id {}", first.json["run_id"].as_str().unwrap());
    desk.assert_accepts_text(&resume, "A C 50.00\nA B 50.00\n").await;
    desk.assert_refuses_text(&resume, "A C 50.00\nA B 60.00\n", MAY_BE_CORRECTION).await;
    desk.assert_b_has_got(5_000).await;
}

#[tokio::test]
async fn a_refusal_gives_status_1_unless_a_retry_would_pay_again() {
    let (_bank, desk) = bank().await;
    let mixed = "from,to,amount,reference\nA,B,1.00,R-1\nA,nobody@A,2.00,\n";
    for (text, flags, expected) in
        [(TYPO, &[][..], 0), (TYPO, &["--reference", "may"], 1), ("A nobody@A 2.00\n", &[], 1), (mixed, &[], 1)]
    {
        let (status, said) = desk.run_piped(text, "", flags).await;
        assert_eq!((status, said.contains("the exit status is 0")), (expected, expected == 0), "{said}");
    }

    // No record can be written in the place of a folder.
    std::fs::create_dir(desk.folder.path().join("file.run-refused")).unwrap();
    desk.assert_accepts_text("run file", TYPO).await;
}

#[tokio::test]
async fn the_files_of_a_release_that_recorded_no_rows_still_protect_their_runs() {
    let (_bank, desk) = bank().await;
    let write = |name: &str, text: &str| std::fs::write(desk.folder.path().join(name), text).unwrap();

    write("file.run-flags", r#"{"reference":"march","at":null,"alone":false}"#);
    desk.assert_refuses_text("run file", CORRECTED, "Pass --reference march,").await;
    desk.assert_accepts_text("run file --reference march", CORRECTED).await;

    let resume = desk.begin_run("", TYPO, 1).await;
    let run = resume.rsplit(' ').next().unwrap();
    let ended = json!({ "run": run, "ended_ms": 0, "approved": 1, "refused": 1, "has_references": false });
    write("file.run-refused", &ended.to_string());
    desk.assert_refuses_text("run file", CORRECTED, "may have paid any line").await;
    desk.assert_accepts_text(&resume, CORRECTED).await;

    desk.assert_b_has_got(2_000).await;
    assert_eq!(desk.files(), ["file"]);
}

#[tokio::test]
async fn a_line_with_an_amount_inside_a_quoted_note_needs_a_yes() {
    let (_bank, desk) = bank().await;
    let file = "from,to,amount,note\nA,B,1.00,\"To\nFlat B, Harbour Road, 18\nSeaton\"\n";
    desk.assert_refuses_text("run file", file, "line 3 is read as a part of the text in quotes").await;
    desk.assert_accepts_text("run file --yes", file).await;
}
