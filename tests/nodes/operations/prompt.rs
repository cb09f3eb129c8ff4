//! Tests of text that is pasted at the prompt, on a real terminal.

use std::fs::File;
use std::io::{Read as _, Write as _};

use tokio::process::{Child, Command};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::common::bank::{Bank, Stores};
use crate::common::commands::succeeds;
use crate::common::process::PATIENCE;

/// The sequences with which a program asks its terminal to mark pasted text, and to stop that.
const MARKS_ON: &str = "\x1b[?2004h";
const MARKS_OFF: &str = "\x1b[?2004l";

/// `paxbank shell` on a terminal.
struct Shell {
    process: Child,
    keyboard: File,
    screen: mpsc::UnboundedReceiver<u8>,
}

impl Shell {
    /// Starts the shell after `typed_ahead` was typed.
    fn start(bank: &Bank, typed_ahead: &str) -> Self {
        let terminal = nix::pty::openpty(None, None).unwrap();
        let mut keyboard = File::from(terminal.master);
        keyboard.write_all(typed_ahead.as_bytes()).unwrap();

        let shown = std::io::BufReader::new(keyboard.try_clone().unwrap());
        let (sender, screen) = mpsc::unbounded_channel();
        let read = move || shown.bytes().map_while(Result::ok).try_for_each(|byte| sender.send(byte));
        std::thread::Builder::new().spawn(read).unwrap();

        let side = || terminal.slave.try_clone().unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
        command.args(["shell", "--nodes", &bank.addresses()]);
        command.env("TERM", "xterm").env("XDG_STATE_HOME", bank.store_directory("state"));
        let process = command.stdin(side()).stdout(side()).stderr(side()).kill_on_drop(true).spawn().unwrap();
        Self { process, keyboard, screen }
    }

    fn press(&mut self, keys: &str) {
        self.keyboard.write_all(keys.as_bytes()).unwrap();
    }

    /// Waits for the prompt, pastes a text, and presses Enter.
    async fn paste(&mut self, text: &str) {
        self.shows(MARKS_ON).await;
        self.press(&format!("\x1b[200~{text}\x1b[201~\r"));
    }

    async fn shows(&mut self, text: &str) {
        let mut shown = Vec::new();
        while !shown.ends_with(text.as_bytes()) {
            let byte = timeout(PATIENCE, self.screen.recv()).await.ok().flatten();
            shown.push(byte.unwrap_or_else(|| panic!("{text:?} is not in {:?}", String::from_utf8_lossy(&shown))));
        }
    }
}

#[tokio::test]
async fn pasted_lines_run_until_one_fails_and_never_confirm() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let mut shell = Shell::start(&bank, "A B 1\rA B 2\r");
    shell.shows("A→B 2  approved").await;

    // A refusal is a result, as it is in a script.
    shell.paste("A B 4\r\rA A 1\rpay A B 8\r").await;
    shell.shows("A→B 8  approved").await;

    shell.paste("A B 16\rblance A\rA B 32\rA B 33").await;
    shell.shows("2 pasted lines were discarded").await;

    shell.paste("unit EUR:2\ryes\r").await;
    shell.shows("Type yes:").await;
    shell.press("no\r");
    shell.shows("Nothing was changed.").await;
    shell.shows("1 pasted line was discarded").await;
    assert_eq!(succeeds(&bank, "balance A").await["available"], 100 - 1 - 2 - 4 - 8 - 16);

    // The next program on this terminal would get the marks as input.
    shell.shows(MARKS_ON).await;
    crate::common::signal::send("TERM", shell.process.id().unwrap());
    shell.shows(MARKS_OFF).await;
}

#[tokio::test]
async fn a_later_session_recalls_the_lines_of_an_earlier_one() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let mut first = Shell::start(&bank, "A B 7\r");
    first.shows("A→B 7  approved").await;

    let mut second = Shell::start(&bank, "");
    second.shows(MARKS_ON).await;
    second.press("\x1b[A\r");
    second.shows("A→B 7  approved").await;

    let history = std::fs::metadata(bank.store_directory("state").join("paxbank/history")).unwrap();
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&history) & 0o777, 0o600);
}

#[tokio::test]
async fn an_interrupted_line_discards_the_rest_of_a_paste() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let mut shell = Shell::start(&bank, "");
    shell.paste("follow\rA B 1\r").await;
    // The editor shows the line too, before it runs.
    shell.shows(MARKS_OFF).await;
    shell.shows("paxbank> follow\r\n").await;

    crate::common::signal::send("INT", shell.process.id().unwrap());
    shell.shows("1 pasted line was discarded").await;
    assert_eq!(succeeds(&bank, "balance A").await["available"], 100);
}

#[tokio::test]
async fn all_lines_of_a_long_unmarked_paste_run_whole_and_in_order() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let mut shell = Shell::start(&bank, "");
    for end in ["\n", "\r", "\r\n"] {
        // The paste exceeds the buffers of the editor and of the terminal, and has a stray Ctrl-D.
        let comment = "für C A 1 ".repeat(25);
        let paste: String = (2..20).map(|amount| format!("A\tB {amount} # {comment}{end}")).collect();
        shell.shows(MARKS_ON).await;
        shell.press(&format!("A B 1{end}\x04{paste}A B 2"));
        for amount in 1..20 {
            shell.shows(&format!("A→B {amount}  approved")).await;
        }

        shell.shows("paxbank> A B 2").await;
        shell.press("0\r");
        shell.shows("A→B 20  approved").await;
    }
    assert_eq!(succeeds(&bank, "balance A").await["available"], 1_000 - 3 * 210);
}

#[tokio::test]
async fn a_tab_completes_words_and_joins_no_numbers() {
    let bank = Bank::start(Stores::Redb, 10_000).await;
    let mut shell = Shell::start(&bank, "");
    for line in ["transfer A B 1\t2", "A B 1\t000", "A B 1\t\t2", "\x1b[200~A B 1\t2\x1b[201~"] {
        shell.shows(MARKS_ON).await;
        shell.press(&format!("{line}\rA B 5\r"));
        shell.shows("1 pasted line was discarded").await;
    }

    shell.shows(MARKS_ON).await;
    shell.press("transf\tA B 3\tsett\t\r");
    shell.shows("A→B 3  ").await;
    assert_eq!(succeeds(&bank, "balance A").await["available"], 10_000 - 3);
}

#[tokio::test]
async fn an_unmarked_paste_ends_at_a_failure_and_never_confirms() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let mut shell = Shell::start(&bank, "");
    shell.shows(MARKS_ON).await;
    shell.press(&format!("A B 1\nblance A\n{}ann@", "A B 2\n".repeat(300)));
    shell.shows("301 pasted lines were discarded").await;

    // The rest of the paste arrives late, and begins within a line.
    shell.shows(MARKS_ON).await;
    shell.press("A B 4\nA B 8\n");
    shell.shows("1 pasted line was discarded").await;

    shell.shows(MARKS_ON).await;
    shell.press(&format!("unit EUR:2\n{}", "yes\n".repeat(400)));
    shell.shows("Type yes:").await;
    shell.press("no\r");
    shell.shows("Nothing was changed.").await;
    shell.shows("400 pasted lines were discarded").await;

    shell.shows(MARKS_ON).await;
    shell.press("follow\nA B 16\n");
    shell.shows(MARKS_OFF).await;
    shell.shows("paxbank> follow\r\n").await;
    crate::common::signal::send("INT", shell.process.id().unwrap());
    shell.shows("1 pasted line was discarded").await;
    assert_eq!(succeeds(&bank, "balance A").await["available"], 99);
}
