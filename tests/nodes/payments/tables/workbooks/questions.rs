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

/// A row whose quoted note may have swallowed another row.
const DOUBTFUL: &str = "from,to,amount,reference,note\nA,B,10.00,R-9,\"To\nFlat B, Harbour Road, 18\nSeaton\"\n";

#[tokio::test]
async fn only_a_yes_at_a_terminal_pays_a_doubtful_file() {
    let (_bank, desk) = bank().await;
    for keys in ["no\n", "\u{4}", "\n"] {
        desk.type_command("run file", DOUBTFUL, keys).await.assert_ends(2, 1);
    }

    for script in ["</dev/null", ">/dev/null", "--output json"] {
        let stopped = desk.type_command(&format!("run file {script}"), DOUBTFUL, "yes\n").await;
        stopped.assert_ends(2, 0);
        stopped.assert_shows("add --yes");
    }
    desk.type_command("run file 2>/dev/null", DOUBTFUL, "yes\n").await.assert_ends(2, 0);

    let preview = desk.type_command("run file --dry-run", DOUBTFUL, "yes\n").await;
    preview.assert_ends(0, 0);
    preview.assert_shows("A real run stops here");
    assert_eq!(desk.paid_to_b().await, 0);

    desk.type_command("run file", DOUBTFUL, "yes\n").await.assert_ends(0, 1);
    assert_eq!(desk.paid_to_b().await, 1_000);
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
