//! Tests the questions that `run` and `open` ask at a terminal before they may pay something again.

mod dead_cards;
mod job_control;
mod packs;

use std::fs::File;
use std::io::{BufReader, Read as _, Write as _};

use tokio::sync::oneshot;
use tokio::time::timeout;

use super::*;
use crate::common::process::PATIENCE;

/// The last words of each question.
const QUESTION: &str = "Type yes:";

/// Ends the output of a command. The terminal itself may stay open, because processes of other tests can inherit it.
const END: u8 = 0;

const TYPO: &str = "A B 10.00\nA nobody@A 20.00\n";
const CORRECTED: &str = "A B 10.00\nA C 20.00\n";

/// The result of a command at a terminal.
#[derive(Debug)]
struct Dialogue {
    status: i32,
    screen: String,
}

impl Dialogue {
    /// Asserts the exit status and the number of questions.
    #[track_caller]
    fn assert_ends(&self, status: i32, questions: usize) {
        assert_eq!((self.status, self.screen.matches(QUESTION).count()), (status, questions), "{self:?}");
    }

    #[track_caller]
    fn assert_shows(&self, text: &str) {
        assert!(self.screen.contains(text), "{text:?} is not in {self:?}");
    }
}

impl Desk {
    /// Runs a shell command at a terminal, and types `keys` after each question. `file` has this content.
    async fn type_command(&self, command: &str, content: &str, keys: &'static str) -> Dialogue {
        std::fs::write(self.folder.path().join("file"), content).unwrap();
        let terminal = nix::pty::openpty(None, None).unwrap();
        let mut keyboard = File::from(terminal.master);
        let mut slave = File::from(terminal.slave);

        let (sender, shown) = oneshot::channel();
        let watch = move || {
            let mut screen = Vec::new();
            let bytes = BufReader::new(keyboard.try_clone().unwrap()).bytes().map_while(Result::ok);
            for byte in bytes.take_while(|byte| *byte != END) {
                screen.push(byte);
                if screen.ends_with(QUESTION.as_bytes()) {
                    keyboard.write_all(keys.as_bytes()).unwrap();
                }
            }
            drop(sender.send(String::from_utf8_lossy(&screen).into_owned()));
        };
        std::thread::Builder::new().spawn(watch).unwrap();

        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec \"$0\" {command}"), env!("CARGO_BIN_EXE_paxbank")]);
        shell.env("PAXBANK_NODES", &self.nodes).current_dir(&self.folder).kill_on_drop(true);
        shell.stdin(slave.try_clone().unwrap()).stdout(slave.try_clone().unwrap()).stderr(slave.try_clone().unwrap());
        let status = timeout(PATIENCE, shell.status()).await.expect("it ends in bounded time").unwrap();

        slave.write_all(&[END]).unwrap();
        Dialogue { status: status.code().unwrap(), screen: shown.await.unwrap() }
    }

    /// Returns the cents that B has received.
    async fn paid_to_b(&self) -> u64 {
        self.balance("B").await.as_u64().unwrap() - 10_000_000
    }
}

#[tokio::test]
async fn a_partly_refused_file_is_paid_anew_only_after_a_yes() {
    let (_bank, desk) = bank().await;
    desk.type_command("run file", TYPO, "\n").await.assert_ends(1, 0);
    assert_eq!(desk.files(), ["file", "file.run-refused"]);

    // Another word, Ctrl-D and Enter all mean no. References that are added now would not protect the paid line.
    for (command, keys) in [("run file", "no\n"), ("run file", "\u{4}"), ("run file --reference march", "\n")] {
        desk.type_command(command, CORRECTED, keys).await.assert_ends(2, 1);
    }
    let declined = desk.type_command("run file", CORRECTED, "\n").await;
    declined.assert_ends(2, 1);
    declined.assert_shows("file was already run on 20");
    declined.assert_shows("(UTC), with 1 approved and 1 refused");
    assert_eq!(desk.paid_to_b().await, 1_000);

    // The advice pays only the corrected line, and nothing remains to be asked about.
    let run = declined.screen.split_once("pass --run-id ").unwrap().1.split(' ').next().unwrap();
    let resumed = desk.type_command(&format!("run file --run-id {run}"), CORRECTED, "\n").await;
    resumed.assert_ends(0, 0);
    resumed.assert_shows("2 approved, 0 refused");
    assert_eq!((desk.paid_to_b().await, desk.files()), (1_000, vec!["file".to_owned()]));

    // The next month's file has the same name.
    desk.type_command("run file", TYPO, "\n").await.assert_ends(1, 0);
    desk.type_command("run file", CORRECTED, "yes\n").await.assert_ends(0, 1);
    assert_eq!((desk.paid_to_b().await, desk.files()), (3_000, vec!["file".to_owned()]));
}

#[tokio::test]
async fn a_script_is_stopped_instead_of_asked_and_a_dry_run_reports_that() {
    let (_bank, desk) = bank().await;
    desk.type_command("run file </dev/null", TYPO, "\n").await.assert_ends(1, 0);

    for script in ["</dev/null", ">/dev/null", "--output json"] {
        let stopped = desk.type_command(&format!("run file {script}"), CORRECTED, "yes\n").await;
        stopped.assert_ends(2, 0);
        stopped.assert_shows("That run may have paid line 1 of file.");
        stopped.assert_shows("add --yes");
    }
    desk.type_command("run file 2>/dev/null", CORRECTED, "yes\n").await.assert_ends(2, 0);

    let preview = desk.type_command("run file --dry-run", CORRECTED, "yes\n").await;
    preview.assert_ends(0, 0);
    preview.assert_shows("A real run stops here");
    assert_eq!(desk.paid_to_b().await, 1_000);

    desk.type_command("run file --yes", CORRECTED, "\n").await.assert_ends(0, 0);
    assert_eq!((desk.paid_to_b().await, desk.files()), (2_000, vec!["file".to_owned()]));
}

#[tokio::test]
async fn a_file_is_asked_about_only_if_a_line_could_be_paid_again() {
    let (_bank, desk) = bank().await;
    for _ in 0..2 {
        desk.type_command("run file", "A nobody@A 20.00\n", "\n").await.assert_ends(1, 0);
        desk.type_command("run file --together", TYPO, "\n").await.assert_ends(1, 0);
    }
    for _ in 0..2 {
        desk.type_command("run file --reference march", TYPO, "\n").await.assert_ends(1, 0);
    }

    let forgotten = desk.type_command("run file", CORRECTED, "\n").await;
    forgotten.assert_ends(2, 1);
    forgotten.assert_shows("run the file with the same references as before");
    desk.type_command("run file --reference march", CORRECTED, "\n").await.assert_ends(0, 0);
    assert_eq!((desk.paid_to_b().await, desk.files()), (1_000, vec!["file".to_owned()]));
}

#[tokio::test]
async fn a_copy_of_an_unfinished_file_is_paid_anew_only_after_a_yes() {
    let (mut bank, desk) = bank().await;
    let fees = "A B 10.00\nC B 2.00\n";
    let id_file = desk.folder.path().join("fees.run-id");
    std::fs::write(desk.folder.path().join("fees"), fees).unwrap();
    bank.kill("C").await;
    assert_eq!(desk.run("run fees --deadline 3s").await.status, 3);
    bank.run("C").await;
    bank.all_ready().await;

    let declined = desk.type_command("run file", fees, "\n").await;
    declined.assert_ends(2, 1);
    declined.assert_shows("pass the id in fees.run-id to --run-id, and delete fees.run-id once that run has ended");

    // Two reasons make one question.
    desk.type_command("run file", TYPO, "yes\n").await.assert_ends(1, 1);
    let declined = desk.type_command("run file", fees, "\n").await;
    declined.assert_ends(2, 1);
    declined.assert_shows("The run of fees has not ended");
    declined.assert_shows("file was already run");

    let resume = format!("run file --run-id {}", std::fs::read_to_string(&id_file).unwrap().trim());
    desk.type_command(&resume, fees, "\n").await.assert_ends(0, 0);
    std::fs::remove_file(id_file).unwrap();
    assert_eq!(desk.paid_to_b().await, 1_200 + 1_000);

    std::fs::write(desk.folder.path().join("other"), fees.replace("10.00", "11.00")).unwrap();
    desk.type_command("run other", "", "\n").await.assert_ends(0, 0);
}

#[tokio::test]
async fn cards_that_may_have_been_imported_are_loaded_only_after_a_yes() {
    let (_bank, desk) = bank().await;
    let cards = "card,balance\n1,25.00\n2,25.00\n";
    let customers = "Name,Number,Balance\nAnna,501,5.00\n";
    desk.type_command("open file --from A --home A", cards, "\n").await.assert_ends(0, 0);
    desk.type_command("open file --from A --home A --column account=Name", customers, "\n").await.assert_ends(0, 0);

    for (flags, file, warning) in [
        ("--home B", cards, "may be the same card as 1@A"),
        ("--home A --column account=Number", customers, "the column \"Name\" names Anna@A"),
        ("--home A", "card,balance\nm3qd8rkt,1.00\nM3QD-8RKT,1.00\n", "has both"),
    ] {
        let declined = desk.type_command(&format!("open file --from A {flags}"), file, "\n").await;
        declined.assert_ends(2, 1);
        declined.assert_shows(warning);
    }
    desk.type_command("open file --from A --home B --dry-run", cards, "\n").await.assert_ends(0, 0);
    assert_eq!(desk.balance("A").await, 10_000_000 - 5_500);

    desk.type_command("open file --from A --home B", cards, "yes\n").await.assert_ends(0, 1);
    desk.type_command("open file --from A --home B", cards, "\n").await.assert_ends(0, 0);

    // A script is not asked, and needs the flag.
    let script = desk.type_command("open file --from A --home C </dev/null", cards, "\n").await;
    script.assert_ends(2, 0);
    script.assert_shows("may be the same card");
    let json = "open file --from A --home A --column account=Number --output json";
    desk.type_command(json, customers, "\n").await.assert_ends(2, 0);
    assert_eq!(desk.balance("A").await, 10_000_000 - 10_500);

    desk.type_command("open file --from A --home C --yes", cards, "\n").await.assert_ends(0, 0);
    assert_eq!(desk.balance("A").await, 10_000_000 - 15_500);
}

#[tokio::test]
async fn a_prefix_that_gains_its_dash_loads_the_cards_again_only_after_a_yes() {
    let (_bank, desk) = bank().await;
    let cards = "card,balance\n1001,11.00\n1002,23.00\n";
    desk.type_command("open file --from A --home A --prefix card-2027", cards, "\n").await.assert_ends(0, 0);

    let repeat = "open file --from A --home A --prefix card-2027-";
    let declined = desk.type_command(repeat, cards, "\n").await;
    declined.assert_ends(2, 1);
    declined.assert_shows("card-2027-1001@A may be the same card as card-20271001@A");
    assert_eq!(desk.balance("A").await, 10_000_000 - 3_400);

    desk.type_command(repeat, cards, "yes\n").await.assert_ends(0, 1);
    assert_eq!(desk.balance("A").await, 10_000_000 - 6_800);
}
