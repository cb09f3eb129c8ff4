//! Tests each kind of question at a controlling terminal, which has a foreground and turns Ctrl-C into a signal.

use tokio::process::{Child, ChildStdin, ChildStdout};

use super::*;

const CTRL_C: &str = "\u{3}";

/// The sequence with which the prompt begins to read a line.
const PROMPT: &str = "\x1b[?2004h";

/// Commands that ask, with the files of [`prepare_questions`].
const FILE_COMMANDS: [&str; 6] = [
    "run wages",
    "open padded --from A --home A",
    "open dated --from A --home A",
    "open hidden-cards --from A --home A",
    "run hidden-payments",
    "genesis hidden-cards --nodes A,B,C --home A --unit EUR",
];

/// Commands that always ask.
const IRREVERSIBLE_COMMANDS: [&str; 3] =
    ["unit PTS:0 --for 'pts-*'", "members remove C --heir B", "members remove C --heir B --stolen"];

/// A shell script at a terminal of its own.
struct Terminal {
    process: Child,
    keyboard: ChildStdin,
    screen: ChildStdout,
}

impl Terminal {
    /// Starts a script, in which `$PAXBANK` is the program.
    fn start(desk: &Desk, script: &str) -> Self {
        let mut command = Command::new("script");
        command.args(["-qec", script, "/dev/null"]).current_dir(&desk.folder).kill_on_drop(true);
        command.env("PAXBANK", env!("CARGO_BIN_EXE_paxbank")).env("PAXBANK_NODES", &desk.nodes);
        command.env("SHELL", "/bin/sh").env("TERM", "xterm").env("XDG_STATE_HOME", desk.folder.path());

        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let keyboard = process.stdin.take().unwrap();
        let screen = process.stdout.take().unwrap();
        Self { process, keyboard, screen }
    }

    /// Starts a command under `timeout`, which gives it a process group of its own unless it is the script's last.
    fn in_background(desk: &Desk, command: &str) -> Self {
        Self::start(desk, &format!("timeout {} \"$PAXBANK\" {command}; exit $?", PATIENCE.as_secs()))
    }

    async fn shows(&mut self, text: &str) {
        let mut shown = Vec::new();
        while !shown.ends_with(text.as_bytes()) {
            let byte = timeout(PATIENCE, self.screen.read_u8()).await.ok().and_then(Result::ok);
            shown.push(byte.unwrap_or_else(|| panic!("{text:?} is not in {:?}", String::from_utf8_lossy(&shown))));
        }
    }

    /// Waits for a text, and then types.
    async fn answer(&mut self, text: &str, keys: &str) {
        self.shows(text).await;
        self.keyboard.write_all(keys.as_bytes()).await.unwrap();
    }

    /// Waits for the end, and returns the rest of the screen.
    async fn end(mut self) -> Dialogue {
        let mut screen = String::new();
        let read = timeout(PATIENCE, self.screen.read_to_string(&mut screen)).await;
        assert!(read.is_ok(), "the script does not end: {screen:?}");
        Dialogue { status: self.process.wait().await.unwrap().code().unwrap(), screen }
    }
}

async fn prepare_questions() -> (Bank, Desk) {
    let (bank, desk) = bank().await;
    succeeds(&bank, "expiry --for packs-* --rest-to B --after 1y --packs").await;
    desk.assert_accepts_text("open file --from A --home A", "card,balance\nc-1,1.00\nc-2,2.00\n").await;

    let hidden = |sheet| Sheet { hidden_rows: vec![1], ..sheet }.write(Format::Xlsx);
    for (name, content) in [
        ("wages", DOUBTFUL.into()),
        ("padded", "card,balance\nc-01,1.00\nc-02,2.00\n".into()),
        ("dated", "card,balance,expires\npacks-1,1.00,2099-03-31\n".into()),
        ("hidden-cards", hidden(cards(["Balance"], &[[number(1.5)]]))),
        ("hidden-payments", hidden(invoice(text("R-1")))),
    ] {
        std::fs::write(desk.folder.path().join(name), content).unwrap();
    }
    (bank, desk)
}

#[tokio::test]
async fn a_file_in_the_background_needs_its_flag() {
    let (_bank, desk) = prepare_questions().await;
    for command in FILE_COMMANDS.iter().chain(&["shell -c 'run wages'"]) {
        let stopped = Terminal::in_background(&desk, command).end().await;
        stopped.assert_ends(2, 0);
        stopped.assert_shows("add --yes");
    }
    assert_eq!(desk.balance("A").await, 10_000_000 - 300);

    for command in FILE_COMMANDS {
        let confirmed = Terminal::in_background(&desk, &format!("{command} --yes")).end().await;
        confirmed.assert_ends(0, 0);
    }
    assert_eq!(desk.paid_to_b().await, 1_000 + 1_250);
    assert_eq!(desk.balance("c-02@A").await, 200);
}

#[tokio::test]
async fn an_irreversible_command_in_the_background_needs_its_flag() {
    let (_bank, desk) = bank().await;
    for command in IRREVERSIBLE_COMMANDS {
        let ended = Terminal::in_background(&desk, command).end().await;
        assert!(ended.status == 2 && ended.screen.contains("add --yes"), "{command}: {ended:?}");
    }

    let confirmed = Terminal::in_background(&desk, "unit PTS:0 --for 'pts-*' --yes").end().await;
    confirmed.assert_ends(0, 0);
    confirmed.assert_shows("The unit is PTS");
}

#[tokio::test]
async fn a_command_asks_in_the_foreground_and_without_a_controlling_terminal() {
    let (_bank, desk) = prepare_questions().await;
    for launcher in ["", "setsid --wait"] {
        for command in FILE_COMMANDS.iter().chain(&IRREVERSIBLE_COMMANDS) {
            let mut terminal = Terminal::start(&desk, &format!("{launcher} \"$PAXBANK\" {command}; exit $?"));
            terminal.answer(QUESTION, "no\n").await;
            let ended = terminal.end().await;
            assert!(ended.status == 2 && ended.screen.contains("Cancelled."), "{launcher} {command}: {ended:?}");
        }
    }

    // A script that captures the output is not asked.
    let captured = Terminal::start(&desk, "said=$(\"$PAXBANK\" unit PTS:0 --for 'pts-*')").end().await;
    captured.assert_ends(2, 0);
    captured.assert_shows("add --yes");
}

#[tokio::test]
async fn ctrl_c_at_the_prompt_answers_no_and_the_next_line_is_a_command() {
    let (_bank, desk) = prepare_questions().await;
    let mut shell = Terminal::start(&desk, "exec \"$PAXBANK\" shell");
    let commands = FILE_COMMANDS.iter().chain(&IRREVERSIBLE_COMMANDS).filter(|command| !command.starts_with("genesis"));
    for command in commands {
        shell.answer(PROMPT, &format!("{command}\r")).await;
        shell.answer(QUESTION, CTRL_C).await;
        shell.shows("Cancelled.").await;
    }
    assert_eq!(desk.balance("A").await, 10_000_000 - 300);

    // Ctrl-C answers only one question, even if the line has another.
    shell.answer(PROMPT, "run wages; unit PTS:0 --for 'pts-*'\r").await;
    shell.answer(QUESTION, CTRL_C).await;
    shell.answer(QUESTION, "yes\r").await;
    shell.shows("The unit is PTS").await;

    shell.answer(PROMPT, "quit\r").await;
    shell.end().await.assert_ends(0, 0);
    assert_eq!(desk.paid_to_b().await, 0);
}

#[tokio::test]
async fn ctrl_c_at_a_question_ends_a_session_without_a_prompt() {
    let (_bank, desk) = prepare_questions().await;
    let mut given = Terminal::start(&desk, "exec \"$PAXBANK\" shell --keep-going -c 'run wages; A B 1.00'");
    given.answer(QUESTION, CTRL_C).await;
    let ended = given.end().await;
    ended.assert_ends(2, 0);
    ended.assert_shows("Cancelled.");

    // This session reads its commands from the terminal, as it would from a pipe, so it is not asked.
    let mut logged = Terminal::start(&desk, "exec \"$PAXBANK\" shell >log");
    logged.answer("", "unit PTS:0 --for 'pts-*'\n").await;
    let ended = logged.end().await;
    ended.assert_ends(2, 0);
    ended.assert_shows("add --yes");
    assert_eq!(desk.paid_to_b().await, 0);
}
