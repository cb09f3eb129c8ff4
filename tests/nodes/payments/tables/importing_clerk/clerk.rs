//! The file and the flags of a clerk who imports cards, and the corrections that she makes.

use std::collections::BTreeMap;

use paxos_banking::entropy::Entropy;

/// Chooses a value for a flag. An empty text stands for a flag without a value.
type FlagValue = fn(&mut Clerk) -> String;

/// The flags of `open` that the clerk adds, changes and removes.
pub(super) const VARIED_FLAGS: [(&str, FlagValue); 21] = [
    ("home", |clerk| clerk.pick(&["A", "B", "C"]).into()),
    ("prefix", |clerk| clerk.pick(&["card-", "card-", "gift-", "GC"]).into()),
    ("from", |clerk| clerk.pick(&["A", "B"]).into()),
    ("column", |_| "account=Printed".into()),
    ("ignore-column", |_| "Shop".into()),
    ("only", |_| "Shop=mall".into()),
    ("amounts-in", |_| "EUR".into()),
    ("decimal-mark", |_| "point".into()),
    ("date-order", |_| "day-first".into()),
    ("zone", |_| "Europe/Berlin".into()),
    ("wait", |_| "local".into()),
    ("deadline", |_| "20s".into()),
    ("nodes", |clerk| clerk.address.clone()),
    ("dry-run", |_| String::new()),
    ("update", |_| String::new()),
    ("load-anyway", |_| String::new()),
    ("yes", |_| String::new()),
    ("same-customers", |_| String::new()),
    ("visible-only", |_| String::new()),
    // `Clerk::flags` takes these two values from the file.
    ("expect-total", |_| String::new()),
    ("expect-rows", |_| String::new()),
];

/// The flags that change the names of accounts.
const NAMING_FLAGS: [&str; 3] = ["home", "prefix", "column"];

/// The formats of names that vendors export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    /// 8 to 20 lower-case letters and digits.
    LowerCase,
    /// `yith-4h7c-9e2b`.
    AfterWord,
    /// `6006 4912 3456 7890`.
    DigitsInGroups,
    /// `KX7F-3HJQ-8W2N`.
    Capitals,
    Counter,
    Customers,
}

struct Card {
    /// The position in which she has written the card.
    index: u64,
    name: String,
    cents: u64,
    /// A home that the row names, regardless of `--home`.
    home: Option<&'static str>,
}

pub(super) struct Clerk {
    pub(super) seed: u64,
    entropy: Entropy,
    /// The address of one node.
    address: String,
    format: Format,
    has_one_face_value: bool,
    cards: Vec<Card>,
    cards_written: u64,
    /// The prefix that she has typed before each name.
    typed_prefix: String,
    /// The only prefix that she types. With another one, `gift-1001` and `card-1001` would be two series of cards.
    own_prefix: String,
    flags: BTreeMap<&'static str, String>,
    pub(super) is_site_down: bool,
    /// True while no correction can have changed the name of an account.
    pub(super) has_same_names: bool,
}

impl Clerk {
    pub(super) fn new(seed: u64, address: String) -> Self {
        use Format::*;
        let formats = [LowerCase, AfterWord, DigitsInGroups, Capitals, Counter, Customers];
        let mut clerk = Self {
            seed,
            entropy: Entropy::from_seed(seed),
            address,
            format: formats[usize::try_from(seed).unwrap() % formats.len()],
            has_one_face_value: false,
            cards: Vec::new(),
            cards_written: 0,
            typed_prefix: String::new(),
            own_prefix: "card-".to_owned(),
            flags: BTreeMap::new(),
            is_site_down: false,
            has_same_names: true,
        };

        clerk.has_one_face_value = clerk.one_in(3);
        clerk.is_site_down = clerk.one_in(6);
        let rows = if clerk.format == Customers { 12 } else { 3 + clerk.entropy.below(5) };
        for _ in 0..rows {
            clerk.add_card();
        }

        clerk.vary_flag("from");
        clerk.vary_flag("home");
        match clerk.entropy.below(5) {
            0 | 1 => clerk.vary_flag("prefix"),
            2 => clerk.type_prefix(),
            _ => {}
        }
        if let Some(prefix) = clerk.flags.get("prefix") {
            clerk.own_prefix = prefix.clone();
        }
        clerk.has_same_names = true;
        clerk
    }

    /// Makes one or two corrections.
    pub(super) fn correct(&mut self) {
        self.is_site_down = self.one_in(8);
        for _ in 0..=self.entropy.below(2) {
            match self.entropy.below(10) {
                0..=2 => {
                    let flag = self.pick(&NAMING_FLAGS);
                    self.vary_flag(flag);
                }
                3 => self.change_case(),
                4 => self.change_separators(),
                5 => self.type_prefix(),
                _ => self.edit_rows(),
            }
        }

        // The seeds take the flags in turn, so that a few seeds cover them all.
        let (flag, _) = VARIED_FLAGS[usize::try_from(self.seed).unwrap() % VARIED_FLAGS.len()];
        self.vary_flag(flag);
    }

    fn vary_flag(&mut self, flag: &'static str) {
        let (_, choose) = VARIED_FLAGS.iter().find(|(name, _)| *name == flag).unwrap();
        let former = self.flags.remove(flag);
        self.has_same_names &= !NAMING_FLAGS.contains(&flag);

        let is_required = matches!(flag, "from" | "home");
        let value = loop {
            let value = choose(self);
            if former.as_ref() != Some(&value) {
                break value;
            }
            if !is_required {
                return;
            }
        };
        self.flags.insert(flag, value);
    }

    fn change_case(&mut self) {
        self.has_same_names = false;
        let has_lower_case = self.cards.iter().any(|card| card.name.contains(char::is_lowercase));
        let change = if has_lower_case { str::to_uppercase } else { str::to_lowercase };
        self.typed_prefix = change(&self.typed_prefix);
        for card in &mut self.cards {
            card.name = change(&card.name);
        }
    }

    fn change_separators(&mut self) {
        self.has_same_names = false;
        let separator = self.pick(&["", "-", "_", " "]);
        for card in &mut self.cards {
            card.name = card.name.replace(['-', '_', ' '], separator);
        }
    }

    /// Types her prefix into the file, or removes it from there.
    fn type_prefix(&mut self) {
        self.has_same_names = false;
        if !std::mem::take(&mut self.typed_prefix).is_empty() {
            return;
        }
        self.typed_prefix.clone_from(&self.own_prefix);
        if self.one_in(2) {
            self.flags.remove("prefix");
        }
    }

    fn edit_rows(&mut self) {
        let position = self.below(self.cards.len());
        match self.entropy.below(7) {
            0 | 1 => self.cards.truncate(position + 1),
            2 | 3 => self.cards.rotate_left(position),
            4 | 5 => self.add_card(),
            // An equal row rejects the file.
            _ => {
                let card = &self.cards[position];
                self.cards.push(Card { name: card.name.clone(), ..*card });
                self.has_same_names = false;
            }
        }
    }

    fn add_card(&mut self) {
        const LOWER: &str = "abcdefghijklmnopqrstuvwyz0123456789";
        const CAPITALS: &str = "ABCDEFGHJKLMNPQRSTUVWYZ23456789";

        let name = match self.format {
            Format::LowerCase => {
                let length = 8 + self.below(13);
                self.groups(LOWER, 1, length).concat()
            }
            Format::AfterWord => format!("yith-{}", self.groups(LOWER, 2, 4).join("-")),
            Format::DigitsInGroups => self.groups("123456789", 4, 4).join(" "),
            Format::Capitals => self.groups(CAPITALS, 3, 4).join("-"),
            // Each clerk has her own range, because all of them share a bank.
            Format::Counter => (1_000 + 20 * self.seed + self.cards_written).to_string(),
            Format::Customers => {
                let [first, last] = [4, 7].map(|length| self.groups("aeioulmnrst", 1, length).concat());
                format!("B{first} K{last}")
            }
        };

        let cents = if self.has_one_face_value { 2_500 } else { 500 + self.entropy.below(9_000) };
        let home = self.one_in(6).then_some("C");
        self.cards.push(Card { index: self.cards_written, name, cents, home });
        self.cards_written += 1;
    }

    fn groups(&mut self, alphabet: &str, count: usize, length: usize) -> Vec<String> {
        let mut group = || (0..length).map(|_| char::from(self.pick(alphabet.as_bytes()))).collect::<String>();
        (0..count).map(|_| group()).collect()
    }

    /// Returns true if her names are no long codes, or so few that they may lack digits. A question is then enough.
    pub(super) fn may_be_new_cards(&self) -> bool {
        let few = self.cards.len() < 3;
        few || matches!(self.format, Format::Counter | Format::Customers)
    }

    pub(super) fn has_flag(&self, flag: &str) -> bool {
        self.flags.contains_key(flag)
    }

    /// Returns the note of each row.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        self.cards.iter().map(|card| format!("card {} of clerk {}", card.index, self.seed))
    }

    pub(super) fn file(&self) -> String {
        let mut text = "Card,Printed,Home,Balance,Shop,Note\n".to_owned();
        for (card, note) in self.cards.iter().zip(self.notes()) {
            let name = format!("{}{}", self.typed_prefix, card.name);
            let printed = name.to_uppercase();
            text += &format!("{name},{printed},{},{},Mall,{note}\n", card.home.unwrap_or(""), euros(card.cents));
        }
        text
    }

    pub(super) fn flags(&self) -> Vec<String> {
        let mut flags = self.flags.clone();
        flags.entry("expect-total").and_modify(|value| *value = euros(self.cards.iter().map(|card| card.cents).sum()));
        flags.entry("expect-rows").and_modify(|value| *value = self.cards.len().to_string());
        if self.is_site_down {
            flags.insert("deadline", "1s".into());
        }
        flags.entry("deadline").or_insert_with(|| "30s".into());

        let text = |(flag, value): (&str, String)| match value.is_empty() {
            true => format!("--{flag}"),
            false => format!("--{flag}={value}"),
        };
        flags.into_iter().map(text).collect()
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.entropy.below(bound as u64)).unwrap()
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.entropy.below(count) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }
}

fn euros(cents: u64) -> String {
    format!("{}.{:02}", cents / 100, cents % 100)
}
