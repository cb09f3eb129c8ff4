//! Tests that a workbook is read as its author sees it, or is refused by the name of a cell.
//!
//! `workbooks/0.8.0-paid.tar.gz` has the store of a bank of one node, and the workbooks that release 0.8.0 has paid:
//!
//! ```sh
//! paxbank node --id A --opening 10000000 --store redb:store
//! paxbank unit EUR --yes
//! paxbank open ann@A
//! paxbank run invoices.xlsx                # pays 12.50 to ann@A; the reference 571 is shown as 000571
//! paxbank open cards.xlsx --from A         # loads 12.50; the card 571 is shown as gift-0571
//! paxbank open plans.xlsx --from A         # the account 7 has only a refill, and is shown as plan-7
//! ```

mod homes;
mod metadata;
mod named_runs;
mod prefixes;
mod questions;
mod random;
mod separators;
mod spellings;
mod states;
mod text_encodings;
mod totals;
mod twins;
mod writer;

use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;

use self::writer::{Cell, FORMATS, Format, Formula, Sheet, date, formatted, number, text, texts};
use crate::common::bank::{Bank, Stores};
use crate::common::commands::succeeds;
use crate::common::process::NodeProcess;

/// A folder with files, and the nodes that the commands in it use.
struct Desk {
    folder: TempDir,
    nodes: String,
}

/// The result of a command.
#[derive(Debug)]
struct Answer {
    status: i32,
    json: Value,
    /// The warnings and the error.
    said: String,
}

/// Starts a bank in euros, whose gift cards may expire.
async fn bank() -> (Bank, Desk) {
    let bank = Bank::start(Stores::Redb, 10_000_000).await;
    succeeds(&bank, "unit EUR --yes").await;
    succeeds(&bank, "expiry --for gift-* --rest-to A").await;
    bank.settled().await;
    let desk = Desk { folder: tempfile::tempdir().unwrap(), nodes: bank.addresses() };
    (bank, desk)
}

impl Desk {
    fn without_bank() -> Self {
        Self { folder: tempfile::tempdir().unwrap(), nodes: String::new() }
    }

    /// Asserts that each format gives a genesis file with this text.
    async fn assert_genesis(&self, flags: &str, sheet: &Sheet, expected: &str) {
        for format in FORMATS {
            let answer = self.read(&format!("genesis file --nodes A {flags}"), sheet.write(format)).await;
            assert!(
                answer.json["genesis"].as_str().is_some_and(|text| text.contains(expected)),
                "{format:?}: {answer:?}"
            );
        }
    }

    async fn assert_accepts_text(&self, command: &str, file: &str) {
        let answer = self.read(command, file).await;
        assert_eq!(answer.status, 0, "{command}, {file:?}: {answer:?}");
    }

    async fn assert_refuses_text(&self, command: &str, file: &str, said: &str) {
        let answer = self.read(command, file).await;
        assert!(answer.status == 2 && answer.said.contains(said), "{command}, {file:?}: {answer:?}");
    }

    async fn balance(&self, account: &str) -> Value {
        self.run(&format!("balance {account} --read fresh")).await.json["total"].take()
    }

    async fn run(&self, command: &str) -> Answer {
        self.run_words(command.split(' ')).await
    }

    async fn run_words(&self, words: impl IntoIterator<Item = &str>) -> Answer {
        let mut paxbank = Command::new(env!("CARGO_BIN_EXE_paxbank"));
        paxbank.args(words).args(["--output", "json"]).env("PAXBANK_NODES", &self.nodes);
        let output = paxbank.current_dir(&self.folder).stdin(Stdio::null()).output().await.unwrap();
        let json: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let said = String::from_utf8(output.stderr).unwrap() + json["error"]["message"].as_str().unwrap_or_default();
        Answer { status: output.status.code().unwrap(), json, said }
    }

    /// Runs a command, in which `file` has this content.
    async fn read(&self, command: &str, content: impl AsRef<[u8]>) -> Answer {
        std::fs::write(self.folder.path().join("file"), content).unwrap();
        self.run(command).await
    }

    /// Asserts that each format gives these values of a field, and a message with this text.
    async fn assert_reads(&self, command: &str, sheet: &Sheet, field: &str, values: Value, said: &str) {
        for format in FORMATS {
            let answer = self.read(command, sheet.write(format)).await;
            let read: Value = answer.rows().iter().map(|row| row[field].clone()).collect();
            assert!(read == values && answer.said.contains(said), "{format:?}: {answer:?}");
        }
    }

    async fn assert_refuses(&self, command: &str, sheet: &Sheet, said: &str) {
        for format in FORMATS {
            let answer = self.read(command, sheet.write(format)).await;
            assert!(answer.status == 2 && answer.said.contains(said), "{format:?}: {said:?} is not in {answer:?}");
        }
    }
}

impl Answer {
    /// Returns the rows of a dry run.
    fn rows(&self) -> &[Value] {
        self.json["accounts"].as_array().or(self.json["transfers"].as_array()).map_or(&[], |rows| rows)
    }
}

const OPEN: &str = "open file --home A --from A --dry-run";
const RUN: &str = "run file --dry-run";

/// Returns a sheet with the cards gift-1, gift-2 and so on, each with these further cells.
fn cards<const N: usize>(titles: [&str; N], rows: &[[Cell; N]]) -> Sheet {
    let row = |(cells, index): (&[Cell; N], u32)| [vec![text(&format!("gift-{index}"))], cells.to_vec()].concat();
    Sheet::new(std::iter::once([texts(&["Card"]), texts(&titles)].concat()).chain(rows.iter().zip(1..).map(row)))
}

fn invoice(reference: Cell) -> Sheet {
    Sheet::new([texts(&["From", "To", "Amount", "Reference"]), vec![text("A"), text("B"), number(12.5), reference]])
}

#[tokio::test]
async fn the_format_of_an_amount_confirms_it_or_gets_it_refused() {
    let (_bank, desk) = bank().await;
    let balance = |cell: Cell| cards(["Balance"], &[[cell]]);
    let whole =
        cards(["Balance"], &[[formatted(25.0, "0.00", "25.00")], [formatted(1250.0, "#,##0\\ \"€\"", "1,250 €")]]);
    desk.assert_reads(OPEN, &whole, "balance", json!([2_500, 125_000]), "").await;
    desk.assert_refuses(&format!("{OPEN} --amounts-in cents"), &whole, "B2 shows \"25.00\", but the column").await;
    desk.assert_refuses("genesis file --nodes A", &whole, "the bank has no unit").await;
    for (cell, said) in [
        (number(25.0), "--amounts-in"),
        (formatted(25.5, "[$£-809]0.00", "£25.50"), "B2 shows \"£25.50\", but this account counts in EUR"),
        (formatted(0.15, "0%", "15%"), "B2 holds 0.15, but its format shows the percentage"),
        (formatted(12.5, "0", "13"), "B2 holds 12.5, but its format shows \"13\""),
        (number(0.0).of(Formula::Uncomputed), "B2 has a formula without a value"),
    ] {
        desk.assert_refuses(OPEN, &balance(cell), said).await;
    }
    // The point of a number is no evidence that the point in a text stands before decimals.
    let mixed = cards(["Balance"], &[[number(12.5)], [text("1.250 €")]]);
    desk.assert_refuses(OPEN, &mixed, "could mean 1250.00 or 1.25").await;
}

#[tokio::test]
async fn a_result_of_zero_is_trusted_only_beside_a_computed_data_row() {
    let desk = Desk::without_bank();
    let zero = || [number(0.0).of(Formula::Other)];
    let computed = cards(["Balance"], &[zero(), [number(2.5).of(Formula::Other)]]);
    let typed = cards(["Balance"], &[zero(), [number(2.5)]]);
    let mut with_total = typed.clone();
    with_total.rows.push(vec![text("Total"), number(2.5).of(Formula::Sum)]);

    desk.assert_genesis("--unit EUR", &computed, "\"gift-1@A\" = 0.00\n\"gift-2@A\" = 2.50").await;
    for sheet in [typed, with_total] {
        desk.assert_refuses("genesis file --nodes A --unit EUR", &sheet, "Recalculate the sheet").await;
    }
}

#[tokio::test]
async fn an_amount_may_have_the_sign_of_its_unit_or_a_confirmed_label() {
    let desk = Desk::without_bank();
    let labelled = |label| cards(["Balance"], &[[formatted(25.0, &format!("0\" {label}\""), &format!("25 {label}"))]]);
    for (unit, label) in [("TWD", "NT$"), ("AED", "د.إ.\u{200f}"), ("XOF", "F CFA"), ("PTS:0 --amounts-in PTS", "★")]
    {
        desk.assert_genesis(&format!("--unit {unit}"), &labelled(label), "\"gift-1@A\" = 25").await;
    }

    let genesis = "genesis file --nodes A --unit EUR --further-unit pts-*=PTS:0";
    desk.assert_refuses(genesis, &labelled("net"), "pass --amounts-in EUR").await;
    for label in ["Ksh", "US$", "usd", "pts", "cents", "%"] {
        desk.assert_refuses(&format!("{genesis} --amounts-in EUR"), &labelled(label), "or its format").await;
    }

    let soles = desk.read("genesis file --nodes A --unit PEN --expect-total 50.00", "gift-1,S/.50").await;
    let thousands = desk.read("genesis file --nodes A --unit ZMW", "gift-1,25k").await;
    assert_eq!((soles.status, thousands.status), (0, 2), "{soles:?} {thousands:?}");
}

#[tokio::test]
async fn names_references_and_dates_are_read_as_they_are_shown() {
    let (_bank, desk) = bank().await;
    desk.assert_reads(RUN, &invoice(formatted(571.0, "000000", "000571")), "reference", json!(["000571"]), "").await;
    desk.assert_reads(RUN, &invoice(text("").of(Formula::Other)), "reference", json!([null]), "").await;
    desk.assert_refuses(RUN, &invoice(date("2026-12-01", "mmm-yy", "Dec-26")), "D2 is the date").await;
    desk.assert_refuses(RUN, &invoice(text("Dec-26")), "made a date of").await;
    for format in [Format::Xlsx, Format::Xls] {
        let answer = desk.read(RUN, invoice(text("Dec-26").typed()).write(format)).await;
        assert_eq!(answer.json["transfers"][0]["reference"], "Dec-26", "{answer:?}");
    }

    let ends = |cells: &[Cell]| {
        cards(["Balance", "Expires"], &cells.iter().map(|end| [number(0.5), end.clone()]).collect::<Vec<_>>())
    };
    let last_day = ends(&[
        date("2088-03-31T09:12", "dd/mm/yyyy", "31/03/2088"),
        date("2088-03-31T23:59:59.999", "yyyy-mm-dd hh:mm", "2088-03-31 23:59"),
    ]);
    desk.assert_reads(OPEN, &last_day, "expires", json!(["2088-04-01T00:00:00Z", "2088-03-31T23:59:59Z"]), "").await;
    desk.assert_refuses(OPEN, &ends(&[date("2088-03-01", "mm/yyyy", "03/2088")]), "C2 holds the date 2088-03-01").await;
    let half_converted = ends(&[text("31/03/2088"), date("2088-03-04", "mm/dd/yyyy", "03/04/2088")]);
    desk.assert_refuses(OPEN, &half_converted, "C2 is the text \"31/03/2088\" with the day first").await;
}

#[tokio::test]
async fn hidden_cells_merged_cells_and_totals_are_named() {
    let (_bank, desk) = bank().await;
    let rows = [[number(1.5), number(2.5), text("B")], [number(3.5), number(4.5), text("")]];
    let sheet = cards(["Balance", "Amount", "Home"], &rows);
    let hidden = Sheet { hidden_rows: vec![2], hidden_columns: vec![1], ..sheet.clone() };
    desk.assert_reads(OPEN, &hidden, "balance", json!([150, 350]), "are read, too: row 3 and column B").await;
    let visible_only = format!("{OPEN} --visible-only");
    desk.assert_reads(&visible_only, &hidden, "balance", json!([250]), "are left out: row 3 and column B").await;
    let without_references = Sheet { hidden_columns: vec![3], ..invoice(text("R-1")) };
    desk.assert_refuses(&format!("{RUN} --visible-only"), &without_references, "has the reference of each row").await;

    let merged = |column| Sheet { merged: vec![[column, 1, 2]], ..sheet.clone() };
    desk.assert_reads(OPEN, &merged(3), "account", json!(["gift-1@B", "gift-2@B"]), "").await;
    desk.assert_refuses(OPEN, &merged(0), "A2:A3 are merged").await;
    desk.assert_refuses(OPEN, &merged(1), "B2:B3 are merged").await;

    let with_total = |total| {
        let row = vec![number(2.0).of(Formula::Other), number(total).of(Formula::Sum)];
        Sheet::new(sheet.rows.iter().cloned().chain([row]))
    };
    desk.assert_reads(OPEN, &with_total(5.0), "balance", json!([150, 350]), "line 4 is skipped as a total").await;
    assert_eq!(desk.run(OPEN).await.json["skipped"], json!([{ "line": 4, "kind": "total", "text": "2;5" }]));
    desk.assert_refuses(OPEN, &with_total(1.5), "the sum of the rows above is 5.00 EUR").await;

    // A script learns the cause from the error itself, and `--yes` overrides no rejection.
    let payment = Sheet { hidden_rows: vec![1], ..invoice(text("R-1")) };
    let genesis = "genesis file --nodes A,B,C --home A --unit EUR";
    for (command, sheet) in [("run file", &payment), ("open file --home A --from A", &hidden), (genesis, &hidden)] {
        let stopped = desk.read(command, sheet.write(Format::Xlsx)).await;
        let message = stopped.json["error"]["message"].as_str().unwrap();
        let is_explained = ["are read, too: row", "--visible-only", "--yes"].iter().all(|text| message.contains(text));
        assert!(stopped.status == 2 && is_explained, "{stopped:?}");
        assert_eq!(desk.run(&format!("{command} --yes --expect-rows 9")).await.status, 2);
    }
    assert_eq!(desk.balance("A").await, 10_000_000);
    let confirmed = desk.read("run file --yes", payment.write(Format::Xlsx)).await;
    assert!(confirmed.status == 0 && confirmed.said.contains("are read, too: row 2"), "{confirmed:?}");

    // `script` gives the command a terminal.
    std::fs::write(desk.folder.path().join("file"), hidden.write(Format::Xlsx)).unwrap();
    for (answer, status) in [("no", 2), ("yes", 0)] {
        let genesis = format!("{} {genesis}", env!("CARGO_BIN_EXE_paxbank"));
        let mut script = Command::new("script");
        script.args(["-qec", &genesis, "/dev/null"]).current_dir(&desk.folder);
        let mut terminal = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut keyboard = terminal.stdin.take().unwrap();
        let mut screen = terminal.stdout.take().unwrap();

        // Text that is typed before the question is discarded.
        let mut shown = Vec::new();
        while !shown.ends_with(b"Continue anyway? Type yes:") {
            shown.push(screen.read_u8().await.unwrap());
        }
        keyboard.write_all(format!("{answer}\n").as_bytes()).await.unwrap();
        screen.read_to_end(&mut shown).await.unwrap();
        assert_eq!(terminal.wait().await.unwrap().code(), Some(status), "{}", String::from_utf8_lossy(&shown));
    }
}

#[tokio::test]
async fn lost_approvals_are_read_like_any_other_table() {
    let (_bank, desk) = bank().await;
    let lost = |amounts: [Cell; 2]| {
        let row = |(amount, id): (Cell, &str)| {
            let id = format!("01ARZ3NDEKTSV4RRFFQ69G5FA{id}");
            [texts(&["A", "B"]), vec![amount], texts(&[&format!("lost {id}"), "pay", &id]), vec![number(7.0)]].concat()
        };
        let top = [texts(&["Checked"]), texts(&["from", "to", "amount", "reference", "action", "id", "block"])];
        Sheet::new(top.into_iter().chain(amounts.into_iter().zip(["1", "2"]).map(row)))
    };
    let whole = lost([number(25.0), number(12.0)]).csv(false);
    assert!(desk.read(RUN, &whole).await.said.contains("--amounts-in EUR"));
    for (command, file) in [
        (RUN, lost([number(25.0), number(12.5)]).csv(false).into_bytes()),
        (RUN, lost([formatted(25.0, "0.00", "25.00"), formatted(12.0, "0.00", "12.00")]).write(Format::Xlsx)),
        ("run file --dry-run --amounts-in EUR", whole.into_bytes()),
    ] {
        let answer = desk.read(command, file).await;
        assert!(answer.rows().len() == 2 && answer.rows()[0].to_string().contains("25.00 EUR"), "{answer:?}");
    }
    desk.assert_refuses(RUN, &lost([number(2.5), formatted(2.5, "\\$0.00", "$2.50")]), "C4 shows \"$2.50\"").await;
}

#[tokio::test]
async fn rows_that_release_0_8_0_has_paid_under_another_spelling_are_not_paid_again() {
    let folder = tempfile::tempdir().unwrap();
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/nodes/payments/tables/workbooks/0.8.0-paid.tar.gz");
    assert!(Command::new("tar").arg("-xzf").arg(archive).current_dir(&folder).status().await.unwrap().success());
    let store = format!("redb:{}", folder.path().join("store").display());
    let flags = "--id A --opening 10000000 --peer-listen 127.0.0.1:0 --client-listen 127.0.0.1:0 --store";
    let arguments: Vec<_> = flags.split(' ').chain([&*store]).map(str::to_owned).collect();
    let node = NodeProcess::start(&arguments, "info").await;
    let desk = Desk { folder, nodes: node.client_address.clone() };
    let total = async || desk.run("balance A --read fresh").await.json["total"].as_u64().unwrap();
    let before = total().await;
    for (command, said) in [
        ("run invoices.xlsx", "line 2: this row was already paid to ann@A with the reference \"571\""),
        ("open cards.xlsx --from A", "line 2: this row was already paid to 571@A"),
        ("open plans.xlsx --from A", "line 2: this row names plan-7@A, but the ledger already has 7@A"),
    ] {
        let answer = desk.run(command).await;
        assert!(answer.status == 2 && answer.said.contains(said), "{answer:?}");
    }
    assert_eq!(total().await, before);

    // A new row with the same format is paid, and only once.
    let row = vec![text("A"), text("ann@A"), number(12.5), formatted(572.0, "000000", "000572")];
    let new = Sheet::new([texts(&["From", "To", "Amount", "Reference"]), row]);
    for format in FORMATS {
        assert_eq!(desk.read("run file", new.write(format)).await.status, 0);
    }
    assert_eq!(total().await, before - 1_250);
}

#[tokio::test]
async fn a_card_that_was_loaded_at_another_home_than_its_merged_one_is_not_loaded_again() {
    let (_bank, desk) = bank().await;
    let open = "open file --home A --from A";
    // Release 0.8.0 read the merged cells like these.
    let unmerged = cards(["Balance", "Home"], &[[number(1.5), text("B")], [number(2.5), text("")]]);
    assert_eq!(desk.read(open, unmerged.write(Format::Xlsx)).await.status, 0);
    let merged = Sheet { merged: vec![[2, 1, 2]], ..unmerged };
    desk.assert_refuses(open, &merged, "line 3: this row was already paid to gift-2@A").await;
}
