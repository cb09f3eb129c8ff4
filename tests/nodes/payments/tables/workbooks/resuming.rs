//! Tests of resumed runs that need a real process: workbooks, pipes, the environment, and the files beside the input.
//! The seeded clerk in `tests/simulation/stories/files` covers the other corrections.

use super::*;

const FLAGS_DIFFER: &str = "The flags differ";
const ROWS_DIFFER: &str = "The equal rows of";

impl Desk {
    /// Runs `file` with this content, and returns the command that resumes the run.
    pub(super) async fn begin_run(&self, flags: &str, content: impl AsRef<[u8]>, status: i32) -> String {
        let answer = self.read(format!("run file {flags}").trim(), content).await;
        assert_eq!(answer.status, status, "{answer:?}");
        format!("run file --run-id {}", answer.json["run_id"].as_str().unwrap())
    }

    /// Runs a file from a pipe, as the till of a site unless that is empty. Returns the status and all output.
    pub(super) async fn run_piped(&self, text: &str, till: &str, flags: &[&str]) -> (i32, String) {
        let mut paxbank = Command::new(env!("CARGO_BIN_EXE_paxbank"));
        paxbank.args(["run", "-"]).args(flags).env("PAXBANK_NODES", &self.nodes).env("PAXBANK_TILL", till);
        let mut child = paxbank.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(text.as_bytes()).await.unwrap();
        let output = child.wait_with_output().await.unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stderr, output.stdout].concat()).unwrap())
    }

    pub(super) fn files(&self) -> Vec<String> {
        let entries = std::fs::read_dir(&self.folder).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }
}

#[tokio::test]
async fn a_resumed_run_must_read_its_workbook_or_pipe_as_it_began() {
    let (_bank, desk) = bank().await;
    let workbook = invoice(text("")).write(Format::Xlsx);
    let resume = desk.begin_run("--ignore-column Reference", &workbook, 0).await;

    for flag in ["--sheet S", "--visible-only", "--decimal-mark point", "--amounts-in EUR", "--sheet S --dry-run"] {
        let answer = desk.run(&format!("{resume} --ignore-column Reference {flag}")).await;
        assert!(answer.status == 2 && answer.said.contains(FLAGS_DIFFER), "{flag}: {answer:?}");
    }
    let answer = desk.run(&format!("{resume} --ignore-column reference --window 5")).await;
    assert_eq!(answer.json["approved"], 1, "{answer:?}");

    let fee = "A B 1.00\n";
    let (_, said) = desk.run_piped(fee, "A", &[]).await;
    let run = said.split("--run-id ").nth(1).unwrap().split_whitespace().next().unwrap();
    for till in ["", "C"] {
        let (status, said) = desk.run_piped(fee, till, &["--run-id", run]).await;
        assert!(status == 2 && said.contains(FLAGS_DIFFER) && said.contains("till"), "{till}: {said}");
    }
    let (status, said) = desk.run_piped(fee, "", &["--run-id", run, "--at", "A", "--alone"]).await;
    assert!(status == 0 && said.contains("1 approved"), "{said}");

    assert_eq!(desk.balance("B").await, 10_000_000 + 1_250 + 100);
}

#[tokio::test]
async fn an_unfinished_run_with_references_is_repeated_only_with_those_and_at_the_same_sites() {
    let (mut bank, desk) = bank().await;
    bank.kill("C").await;
    let run = "run file --deadline 2s";

    // A run that has paid nothing binds no later one.
    desk.begin_run("--deadline 2s --reference march", "C B 2.00", 3).await;
    assert_eq!(desk.files(), ["file"]);

    let fees = "A B 50.00\nC B 2.00\n";
    desk.begin_run("--deadline 2s --reference march", fees, 3).await;
    desk.assert_refuses_text(run, fees, "Pass --reference march,").await;
    desk.assert_refuses_text(&format!("{run} --reference March"), fees, "Pass exactly --reference march,").await;
    let advised = desk.run(&format!("{run} --reference march")).await;
    assert_eq!((advised.status, &advised.json["paid_before"]), (3, &json!(1)), "{advised:?}");
    desk.assert_refuses_text(&format!("{run} --reference mar"), fees, "may have paid line 1 of file").await;
    for flags in ["--at B --alone", "--till B"] {
        desk.assert_refuses_text(&format!("{run} --reference march {flags}"), fees, "no --at and no --alone").await;
    }
    for (flags, said) in [("--dry-run", "Pass --reference march,"), ("--dry-run --reference april", "A real run stops")]
    {
        let answer = desk.read(&format!("{run} {flags}"), fees).await;
        assert!(answer.status == 0 && answer.said.contains(said), "{answer:?}");
    }

    std::fs::remove_file(desk.folder.path().join("file.run-flags")).unwrap();
    let invoices = "from,to,amount,reference\nA,B,7.00,R-1\nC,B,1.00,R-2\n";
    desk.begin_run("--deadline 2s", invoices, 3).await;
    desk.assert_refuses_text(&format!("{run} --ignore-column reference"), invoices, "restore their column").await;

    bank.run("C").await;
    bank.all_ready().await;
    desk.assert_accepts_text("run file", invoices).await;
    assert_eq!(desk.files(), ["file"]);
    assert_eq!(desk.balance("B").await, 10_000_000 + 5_000 + 800);
}

#[tokio::test]
async fn a_run_says_how_to_correct_its_file_without_paying_twice() {
    let (_bank, desk) = bank().await;
    let typo = desk.read("run file", "A B 10.00\nA nobody@A 20.00\n").await;
    let advice = typo.said.split_once("If you correct the lines that failed, run the file with ").unwrap().1;
    let flag = advice.split_once('.').unwrap().0;
    let corrected = desk.read(&format!("run file {flag}"), "A B 10.00\nA C 20.00\n").await;
    assert!(corrected.json["approved"] == 2 && !corrected.said.contains("If you correct"), "{corrected:?}");

    let group = "A B 1.00\nA C 2.00\n";
    let resume = desk.begin_run("--together", group, 0).await + " --together";
    let longer = desk.read(&resume, format!("{group}A B 3.00\n")).await;
    let message = longer.rows()[0]["reason"]["message"].as_str().unwrap();
    assert!(longer.status == 3 && message.contains("pay only the new ones"), "{longer:?}");
    assert_eq!(desk.read(&resume, group).await.json["approved"], 2);
    desk.assert_accepts_text("run file", "A B 3.00\n").await;

    std::fs::write(desk.folder.path().join("wages.csv.run-id"), "01ARZ3NDEKTSV4RRFFQ69G5FAV").unwrap();
    let copy = desk.read("run file --dry-run", group).await;
    assert!(copy.status == 0 && copy.said.contains("The run of wages.csv has not ended"), "{copy:?}");
    assert_eq!(desk.balance("B").await, 10_000_000 + 1_400);
}

#[tokio::test]
async fn a_resumed_run_remembers_an_accepted_edit_of_equal_rows() {
    let (mut bank, desk) = bank().await;
    let (rent, fee, late) = ("A B 50.00\n", "A B 1.00\n", "C A 2.00\n");
    bank.kill("C").await;
    let resume = desk.begin_run("--deadline 3s", [rent, rent, late].concat(), 3).await;
    let impatient = format!("{resume} --deadline 3s");

    // Without one of the paid rows, the other one may be meant as unpaid. Without both, only C can tell.
    desk.assert_refuses_text(&impatient, rent, "Line 1, or an equal row, was already sent").await;
    desk.assert_refuses_text(&impatient, late, "cannot be checked").await;
    assert_eq!(desk.files(), ["file", "file.run-flags", "file.run-id"]);

    // The id knows nothing of the appended rows, but the file beside it does.
    let appended = desk.read(&impatient, [rent, rent, fee, fee, late].concat()).await;
    assert_eq!((appended.status, &appended.json["approved"]), (3, &json!(4)), "{appended:?}");
    desk.assert_refuses_text(&impatient, &[rent, rent, fee, late].concat(), ROWS_DIFFER).await;

    bank.run("C").await;
    bank.all_ready().await;
    desk.assert_accepts_text(&resume, late).await;
    assert_eq!(desk.files(), ["file", "file.run-edits"]);
    assert_eq!(desk.balance("B").await, 10_000_000 + 10_200);
}

#[tokio::test]
async fn appended_equal_rows_keep_their_places_after_the_run_has_ended_or_a_site_was_down() {
    let (mut bank, desk) = bank().await;
    let (rent, fee, late) = ("A B 50.00\n", "A B 1.00\n", "C A 2.00\n");
    let resume = desk.begin_run("", fee, 0).await;
    desk.assert_accepts_text(&resume, &[fee, rent, rent].concat()).await;
    desk.assert_refuses_text(&resume, &[fee, rent].concat(), ROWS_DIFFER).await;

    bank.kill("C").await;
    let resume = desk.begin_run("--deadline 3s", late, 3).await + " --deadline 3s";
    let appended = desk.read(&resume, [late, late, rent, rent].concat()).await;
    assert_eq!(appended.status, 3, "{appended:?}");
    desk.assert_refuses_text(&resume, &[late, late, rent].concat(), ROWS_DIFFER).await;
}

#[tokio::test]
async fn a_resumed_run_stops_if_a_row_is_put_before_its_equal_or_loses_the_reference_that_its_home_has_paid() {
    let (_bank, desk) = bank().await;
    let table = |rows: &[&str]| format!("from,to,amount,reference,note\n{}\n", rows.join("\n"));
    let (january, february) = ("A,B,7.00,,January", "A,B,7.00,,February");
    let resume = desk.begin_run("", table(&[january]), 0).await;
    desk.assert_refuses_text(&resume, &table(&[february, january]), ROWS_DIFFER).await;
    desk.assert_accepts_text(&resume, &table(&[january, february])).await;

    desk.assert_accepts_text("transfer A bob@A 400.00 --open --wait settled", "").await;
    desk.assert_accepts_text("transfer bob@A C 1.00 --at C --wait settled", "").await;
    let fee = "bob@A,B,1.00,,";
    let resume = desk.begin_run("--at C", table(&["bob@A,B,9.00,R-1,", fee]), 0).await + " --at C";
    desk.assert_refuses_text(&resume, &table(&["bob@A,B,9.00,,", fee]), "The references in file differ").await;
    desk.assert_accepts_text(&resume, &table(&[fee])).await;

    assert_eq!(desk.balance("B").await, 10_000_000 + 1_400 + 1_000);
}

#[tokio::test]
async fn a_run_id_of_release_0_14_0_still_knows_its_flags_and_rows() {
    let (mut bank, desk) = bank().await;
    let resume = "run file --dry-run --run-id 01MBC71W3VYT6N37E9P9NMNA3F --ignore-column Date";
    let table = "from,to,amount,reference,note\nA,B,0.05,,January\nA,B,0.05,R-2,February\n";
    desk.assert_refuses_text(resume, table, FLAGS_DIFFER).await;

    // Without C's answer, only the fingerprint can accept the file.
    bank.kill("C").await;
    desk.assert_accepts_text(&format!("{resume} --up-to --deadline 3s"), &format!("{table}C,B,0.01,,\n")).await;
}

#[tokio::test]
async fn a_resumed_run_of_many_equal_rows_accepts_more_rows_but_not_fewer() {
    let (_bank, desk) = bank().await;
    let rows = |count| "A B 0.01\n".repeat(count);
    let flags = "--window 1000 --deadline 2m";
    let resume = format!("{} {flags}", desk.begin_run(flags, rows(5_000), 0).await);

    desk.assert_refuses_text(&resume, &rows(4_999), ROWS_DIFFER).await;
    desk.assert_accepts_text(&resume, &rows(5_500)).await;
    assert_eq!(desk.balance("B").await, 10_000_000 + 5_500);
}
