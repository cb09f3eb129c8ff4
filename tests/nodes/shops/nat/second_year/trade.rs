//! The everyday trade of the chain, and the operator's own books of it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::Operator;

const CARDS: [&str; 2] = ["card-1001@hq", "card-1002@hq"];

/// Everything that a command has acknowledged.
#[derive(Debug, Default)]
pub struct Books {
    cents: BTreeMap<String, i64>,
    frozen: BTreeSet<String>,
    /// The patterns of the expiry rules.
    rules: BTreeSet<String>,
    /// The last number that was used in a reference or a name.
    serial: u32,
}

impl Books {
    pub fn of_first_day(shops: &[&str]) -> Self {
        let mut books = Self { rules: ["card-*".to_owned()].into(), ..Self::default() };
        books.cents.insert("hq".to_owned(), 10_000_000);
        for (account, cents) in [(CARDS[0], 2_500), (CARDS[1], 4_000), ("breakage@hq", 0)] {
            books.record("hq", account, cents);
        }
        for shop in shops {
            for (name, cents) in [("cash", 500_000), ("float", 50_000), ("sales", 0)] {
                books.record("hq", &format!("{name}@{shop}"), cents);
            }
        }
        books
    }

    fn record(&mut self, from: &str, to: &str, cents: i64) {
        *self.cents.entry(from.to_owned()).or_default() -= cents;
        *self.cents.entry(to.to_owned()).or_default() += cents;
    }

    /// Returns the balance of each shop's `sales`, unless it is empty.
    pub fn sales(&self) -> BTreeMap<String, i64> {
        let sales = self.cents.iter().filter(|(account, cents)| account.starts_with("sales@") && **cents != 0);
        sales.map(|(account, cents)| (account.clone(), *cents)).collect()
    }

    pub fn next_serial(&mut self) -> u32 {
        self.serial += 1;
        self.serial
    }
}

impl Operator {
    /// Does one everyday thing.
    pub async fn trade(&mut self) {
        let shop = self.shops[self.entropy.below(self.shops.len() as u64) as usize];
        match self.entropy.below(6) {
            0 => self.top_up().await,
            1 => self.freeze().await,
            2 => {
                self.wait_for_shops().await;
                self.machines.chain.shops[shop].disconnect();
                self.sell(shop).await;
                self.machines.chain.shops[shop].connect();
                self.check_books().await;
            }
            _ => self.sell(shop).await,
        }
    }

    fn any_card(&mut self) -> &'static str {
        CARDS[self.entropy.below(2) as usize]
    }

    /// Pays until the payment is acknowledged. Its reference keeps it from being made twice.
    pub async fn pay(&mut self, machine: &str, from: &str, to: &str, cents: i64) {
        let amount = format!("{}.{:02}", cents / 100, cents % 100);
        let reference = self.books.next_serial();
        self.machines.until(machine, &format!("paxbank transfer {from} {to} {amount} --reference Y-{reference}")).await;
        self.books.record(from, to, cents);
    }

    pub async fn sell(&mut self, shop: &str) {
        let card = self.any_card();
        let cents = 10 + self.entropy.below(100) as i64;
        self.pay(shop, card, &format!("sales@{shop}"), cents).await;
    }

    pub async fn top_up(&mut self) {
        let card = self.any_card();
        self.pay("hq", "hq", card, 500).await;
    }

    pub async fn freeze(&mut self) {
        let card = format!("card-{}@hq", self.books.next_serial());
        self.machines.ok("hq", &format!("paxbank open {card}")).await;
        self.machines.until("hq", &format!("paxbank freeze {card}")).await;
        self.books.cents.insert(card.clone(), 0);
        self.books.frozen.insert(card);
    }

    pub async fn add_rule(&mut self) {
        let pattern = format!("gift{}-*", self.books.next_serial());
        self.machines.until("hq", &format!("paxbank expiry --for '{pattern}' --after 2y --rest-to breakage@hq")).await;
        self.books.rules.insert(pattern);
    }

    /// Moves the `cash` and the `float` of a shop to head office.
    pub async fn empty_accounts_of(&mut self, shop: &str) {
        for account in [format!("cash@{shop}"), format!("float@{shop}")] {
            self.pay("hq", &account, "hq", self.books.cents[&account]).await;
        }
    }

    /// Waits until everything is settled, and every open shop has all blocks.
    pub async fn wait_for_shops(&self) {
        let nodes = self.shops.len() + self.voters.len();
        let is_level = format!("[.nodes[].height // empty] | length == {nodes} and (unique | length == 1)");
        let script = format!("paxbank settle; paxbank status --output json | tee status; jq -e '{is_level}' status");
        self.machines.until("hq", &script).await;
    }

    /// Waits until the balances, the states and the rules of the ledger are those in the books.
    pub async fn check_books(&mut self) {
        let wanted = (self.books.cents.clone(), self.books.frozen.clone());
        let agrees = |output: &str| {
            let list: Value = serde_json::from_str(output).unwrap_or_default();
            let rows = || list["accounts"].as_array().into_iter().flatten();
            let name = |row: &Value| row["account"].as_str().unwrap().to_owned();
            let cents = rows().map(|row| (name(row), row["total"].as_i64().unwrap())).collect();
            let frozen = rows().filter(|row| row["state"] == "frozen").map(name).collect();
            wanted == (cents, frozen)
        };
        self.until_output("paxbank accounts --output json 2> /dev/null", agrees).await;

        let rules = self.machines.ok("hq", "paxbank expiry 2> /dev/null | cut -d ' ' -f 1").await;
        assert_eq!(rules.lines().map(str::to_owned).collect::<BTreeSet<_>>(), self.books.rules);
    }
}
