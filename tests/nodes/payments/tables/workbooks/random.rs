//! Writes random sheets as CSV and as workbooks. A workbook must give the rows of its CSV file, or be refused.
//!
//! `SHEET_SEEDS=n` runs n seeds, and `SHEET_SEED=s` replays one.

use paxos_banking::entropy::Entropy;

use super::writer::{Cell, FORMATS, Formula, Sheet, date, formatted, number, text, texts};
use super::{OPEN, RUN, bank};

const SEEDS: u64 = 30;

struct Author {
    entropy: Entropy,
    /// True if the sheet may have cells that are misleading.
    is_careless: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Column {
    Card,
    Home,
    Expires,
    From,
    To,
    Reference,
    Amount,
    Note,
}

impl Author {
    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.entropy.below(bound as u64)).unwrap()
    }

    /// Returns one of the `sound` cells, or rarely a misleading one.
    fn pick(&mut self, sound: &[Cell], misleading: &[Cell]) -> Cell {
        let cells = if self.is_careless && self.below(6) == 0 { misleading } else { sound };
        cells[self.below(cells.len())].clone()
    }

    fn amount(&mut self, cents: usize) -> Cell {
        let value = cents as f64 / 100.0;
        let digits = format!("{value:.2}");
        let grouped = if cents < 100_000 { digits.clone() } else { format!("{},{}", &digits[..1], &digits[1..]) };
        let sound = [
            formatted(value, "0.00", &digits),
            formatted(value, "#,##0.00\\ \"€\"", &format!("{grouped} €")),
            formatted(value, "[$EUR]\\ 0.00;[Red]-0.00", &format!("EUR {digits}")).of(Formula::Other),
            text(&digits),
        ];
        let misleading = [
            formatted(value, "[$£-809]0.00", &format!("£{digits}")),
            formatted(value, "0%", &format!("{cents}%")),
            formatted(value, "0\\ €", &format!("{} €", (cents + 50) / 100)),
            formatted(cents as f64, "0\\.00", &digits),
        ];
        self.pick(&sound, &misleading)
    }

    fn identifier(&mut self, row: usize) -> Cell {
        let id = 100 * (row + 1) + self.below(100);
        let value = id as f64;
        let sound = [
            number(value),
            formatted(value, "000000", &format!("{id:06}")),
            formatted(value, "\"gift-\"0000", &format!("gift-{id:04}")),
            formatted(value, "00\\-0000", &format!("00-{id:04}")),
            text(&format!("gift-{id}")),
        ];
        let misleading = [formatted(value + 0.25, "0", &id.to_string())];
        self.pick(&sound, &misleading)
    }

    fn expiry(&mut self) -> Cell {
        let day = 13 + self.below(15);
        let month = 1 + self.below(12);
        let iso = format!("2088-{month:02}-{day}");
        let morning = format!("{iso}T09:12");
        let sound = [
            date(&iso, "yyyy\\-mm\\-dd", &iso),
            date(&morning, "dd/mm/yyyy", &format!("{day}/{month:02}/2088")),
            date(&morning, "d.m.yyyy hh:mm", &format!("{day}.{month}.2088 09:12")),
            text(&iso),
        ];
        self.pick(&sound, &[date(&iso, "mm/yyyy", &format!("{month:02}/2088"))])
    }

    fn cell(&mut self, column: Column, row: usize, cents: usize) -> Cell {
        match column {
            Column::Card | Column::Reference => self.identifier(row),
            Column::From => text("A"),
            Column::Home | Column::To => text(["B", "C"][self.below(2)]),
            Column::Expires => self.expiry(),
            Column::Amount => self.amount(cents),
            Column::Note => {
                let notes = [
                    text("a; b & c"),
                    text(""),
                    formatted(7.0, "000", "007"),
                    date("2027-03-04", "d mmm yy", "4 Mar 27"),
                ];
                self.pick(&notes, &notes)
            }
        }
    }

    fn sheet(&mut self, mut columns: Vec<(Column, &str)>) -> Sheet {
        for index in 1..columns.len() {
            columns.swap(index, self.below(index + 1));
        }
        let margin = vec![text(""); self.below(2)];
        let position = |wanted| columns.iter().position(|(column, _)| *column == wanted).map(|at| at + margin.len());
        let titles = [&["Report December 2026"][..], &[], &["Printed by", "Anna"], &["Gift card balance"]];
        let mut sheet = Sheet::new((0..self.below(4)).map(|_| texts(titles[self.below(titles.len())])));
        sheet.rows.push(margin.iter().cloned().chain(columns.iter().map(|(_, title)| text(title))).collect());
        let first = sheet.rows.len();
        let mut total = 0;
        for row in 0..2 + self.below(3) {
            let cents = [100, 1][self.below(2)] * (100 + self.below(2_000));
            total += cents;
            let cells = columns.iter().map(|(column, _)| self.cell(*column, row, cents));
            sheet.rows.push(margin.iter().cloned().chain(cells).collect());
        }
        if let Some(at) = position([Column::Home, Column::Expires, Column::Note][self.below(3)]) {
            sheet.merged.push([at, first, first + 1]);
            sheet.rows[first + 1][at] = text("");
        }
        match self.below(3) {
            0 => sheet.hidden_rows.push(first + self.below(2)),
            1 => {
                let mut row = vec![text(""); margin.len() + columns.len()];
                row[position(Column::Card).or(position(Column::From)).unwrap()] = text("Total");
                row[position(Column::Amount).unwrap()] = number(total as f64 / 100.0).of(Formula::Sum);
                sheet.rows.push(row);
            }
            _ => sheet.hidden_columns.extend(position(Column::Note)),
        }
        sheet
    }
}

#[tokio::test]
async fn a_random_workbook_gives_the_rows_of_its_csv_file_or_is_refused() {
    use Column::{Amount, Card, Expires, From, Home, Note, Reference, To};
    let variable = |name| std::env::var(name).ok().map(|value| value.parse::<u64>().unwrap());
    let seeds = variable("SHEET_SEED").map_or(0..variable("SHEET_SEEDS").unwrap_or(SEEDS), |seed| seed..seed + 1);
    let (_bank, desk) = bank().await;
    for seed in seeds {
        let mut author = Author { entropy: Entropy::from_seed(seed), is_careless: seed % 5 < 2 };
        let (command, columns) = match author.below(2) {
            0 => (OPEN, [(Card, "Card"), (Home, "Home"), (Amount, "Balance"), (Expires, "Expires"), (Note, "Note")]),
            _ => (RUN, [(From, "From"), (To, "To"), (Amount, "Amount"), (Reference, "Reference"), (Note, "Note")]),
        };
        let sheet = author.sheet(columns.to_vec());
        let visible_only = author.below(2) == 0;
        let format = FORMATS[author.below(FORMATS.len())];
        let csv = sheet.csv(visible_only);
        let expected = desk.read(command, &csv).await;
        let command = if visible_only { &format!("{command} --visible-only") } else { command };
        let answer = desk.read(command, sheet.write(format)).await;
        let is_same = answer.status == 0 && expected.status == 0 && answer.rows() == expected.rows();
        // A sheet without misleading cells must be read.
        let is_refused = author.is_careless && answer.status == 2 && answer.said.contains("file, line ");
        assert!(is_same || is_refused, "SHEET_SEED={seed}, {format:?}:\n{csv}\n{expected:?}\n{answer:?}");
    }
}
