//! Random logs with all kinds of entries. `LOST_SEED` chooses another log.

use std::collections::{BTreeMap, BTreeSet};

use paxos_banking::ledger::{AccountState, Action, Details, Entry};
use paxos_banking::types::entropy::Entropy;
use paxos_banking::types::{AccountId, Amount};

use super::{all_succeed, back_up, cut_off, list, path, replace_store, restore, run_list_twice};
use crate::common::bank::{Bank, NAMES, Stores, node};
use crate::common::commands::{run_json, succeeds};
use crate::common::process::PATIENCE;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Open,
    Sale,
    TopUp,
    SeveralPayers,
    UpTo,
    Refund,
    Hold,
    ChangeHold,
    Charge,
    Release,
    Group,
    Move,
    Freeze,
    PayOut,
    Reopen,
    Advance,
    FillTo,
    Close,
}

/// The kinds that a site approves with and without its line.
const AT_ANY_TIME: [Kind; 14] = {
    use Kind::*;
    [Open, Sale, TopUp, SeveralPayers, UpTo, Refund, Hold, ChangeHold, Charge, Release, Group, Freeze, PayOut, Reopen]
};

/// An approved payment or hold.
#[derive(Clone)]
struct Made {
    id: String,
    from: String,
    site: &'static str,
    amount: u64,
}

/// Sends random requests. Each site's own account is its shop.
struct Customers<'a> {
    bank: &'a Bank,
    entropy: Entropy,
    sites: &'static [&'static str],
    cards: Vec<String>,
    /// The frozen cards, each with the site that froze it.
    frozen: Vec<(String, &'static str)>,
    sales: Vec<Made>,
    holds: Vec<Made>,
    /// Number of names and references so far.
    names: u64,
}

impl<'a> Customers<'a> {
    /// Opens a card at each node, and makes a sale and a hold that will not be lost.
    async fn new(bank: &'a Bank, seed: u64, sites: &'static [&'static str]) -> Self {
        let cards: Vec<_> = NAMES.map(|home| format!("919108f7-52d1-4320-9bac-f847db4148a8@{home}")).into();
        for card in &cards {
            all_succeed(bank, &[&format!("open {card}"), &format!("transfer A {card} 100")]).await;
        }
        let (frozen, sales, holds) = Default::default();
        let mut customers =
            Self { bank, entropy: Entropy::from_seed(seed), sites, cards, frozen, sales, holds, names: 0 };
        customers.make_all(&[Kind::Sale, Kind::Hold]).await;
        customers
    }

    /// Makes these kinds in a random order. A kind that is not approved is tried again after some others.
    async fn make_all(&mut self, kinds: &[Kind]) {
        let mut left = kinds.to_vec();
        for _ in 0..5 * kinds.len() {
            let index = self.below(left.len());
            if self.make(left[index]).await.is_some() {
                left.swap_remove(index);
            } else if !left.contains(&Kind::Open) {
                // The missing kind may need an entry of a kind that is used up.
                let other = [Kind::Sale, Kind::Hold, Kind::Freeze, Kind::Open][self.below(4)];
                self.make(other).await;
            }
            if left.is_empty() {
                return;
            }
        }
        panic!("never approved: {left:?}");
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.entropy.below(bound as u64)).unwrap()
    }

    fn pick<T: Clone>(entropy: &mut Entropy, all: &[T]) -> Option<T> {
        all.get(usize::try_from(entropy.below(all.len().max(1) as u64)).unwrap()).cloned()
    }

    /// Returns the id of the request if it is approved.
    async fn ask(&self, command: String) -> Option<String> {
        let (status, answer) = run_json(self.bank, &command).await;
        assert!(status <= 2, "{command}: {answer}");
        (status == 0).then(|| answer["id"].as_str().unwrap_or_default().to_owned())
    }

    async fn top_up(&self, card: &str, site: &str, amount: u64) -> Option<String> {
        self.ask(format!("transfer {site} {card} {amount} --at {site} --to-at {site} --alone")).await
    }

    async fn make(&mut self, kind: Kind) -> Option<String> {
        self.names += 1;
        let (site, amount) = (Self::pick(&mut self.entropy, self.sites)?, 2 + self.entropy.below(20));
        let (card, other) = (Self::pick(&mut self.entropy, &self.cards)?, Self::pick(&mut self.entropy, &self.cards)?);
        let reference = if self.below(2) == 0 { format!(" --reference R-{}", self.names) } else { String::new() };
        let (alone, new) = (format!("--at {site} --alone{reference}"), format!("card{}@{site}", self.names));
        match kind {
            Kind::Open => self.ask(format!("open {new} --wait local")).await.inspect(|_| self.cards.push(new)),
            Kind::TopUp => self.top_up(&card, site, amount).await,
            Kind::Sale | Kind::SeveralPayers => {
                self.top_up(&card, site, amount).await?;
                let (from, amount) =
                    if kind == Kind::Sale { (card, amount) } else { (format!("{new},{card}"), amount + 1) };
                if kind == Kind::SeveralPayers {
                    self.ask(format!("open {new} --wait local")).await?;
                    self.top_up(&new, site, 1).await?;
                }
                let id = self.ask(format!("transfer {from} {site} {amount} {alone}")).await?;
                self.sales.push(Made { id: id.clone(), from, site, amount });
                Some(id)
            }
            Kind::UpTo => self.ask(format!("transfer {card} {other} {} --up-to {alone}", 10 * amount)).await,
            Kind::Advance => self.ask(format!("transfer far@A {site} {amount} {alone}")).await,
            Kind::Refund => {
                let Made { id, from, site, amount } = Self::pick(&mut self.entropy, &self.sales)?;
                let amount = amount - self.entropy.below(2);
                self.ask(format!(
                    "transfer {site} {from} {amount} --for {id} --at {site} --to-at {site} --alone{reference}"
                ))
                .await
            }
            Kind::Hold => {
                self.top_up(&card, site, amount).await?;
                let id = self.ask(format!("hold {card} {site} {amount} --at {site} --wait local")).await?;
                self.holds.push(Made { id: id.clone(), from: card, site, amount });
                Some(id)
            }
            Kind::ChangeHold | Kind::Charge | Kind::Release => self.end_hold(kind).await,
            Kind::Group => {
                let file = path(self.bank, "group.csv");
                let rows =
                    format!("from,to,amount,at\n{site},{new},{amount},{site}\n{new},{card},{},{site}\n", amount - 1);
                std::fs::write(&file, rows).unwrap();
                self.ask(format!("open {new} --wait local")).await?;
                self.ask(format!("run {file} --together --no-reference")).await
            }
            // The site lacks this money, so another one moves it there.
            Kind::Move => {
                let payer = if site == "A" { "B" } else { "A" };
                self.ask(format!("transfer {payer} {card} {} --at {site}", 10 * amount)).await
            }
            Kind::FillTo => self.ask(format!("transfer {site} {card} --fill-to {}{reference}", 10 * amount)).await,
            Kind::Freeze if self.frozen.len() + 2 >= self.cards.len() => None,
            Kind::Freeze => {
                let id = self.ask(format!("freeze {card} --at {site} --wait local")).await;
                id.inspect(|_| self.frozen.push((card, site)))
            }
            Kind::PayOut => {
                let (card, site) = Self::pick(&mut self.entropy, &self.frozen)?;
                self.ask(format!("transfer {card} {other} --all --at {site} --alone{reference}")).await
            }
            Kind::Reopen => {
                let (card, site) = self.frozen.pop()?;
                self.ask(format!("reopen {card} --at {site} --wait local")).await
            }
            Kind::Close => {
                self.ask(format!("open {new} --wait local")).await?;
                self.top_up(&new, site, amount).await?;
                self.ask(format!("transfer {new} {site} --all{reference}")).await?;
                self.ask(format!("close {new}")).await
            }
        }
    }

    async fn end_hold(&mut self, kind: Kind) -> Option<String> {
        let index = self.below(self.holds.len().max(1));
        let Made { id, from, site, amount } = self.holds.get(index)?.clone();
        let less = (amount - 1).max(1);
        let id = match kind {
            Kind::ChangeHold => self.ask(format!("hold {from} {site} {less} --instead-of {id} --wait local")).await?,
            Kind::Charge => self.ask(format!("transfer {from} {site} {less} --from-hold {id}")).await?,
            _ => self.ask(format!("release {id} {site}")).await?,
        };
        self.holds.swap_remove(index);
        self.holds.extend((kind == Kind::ChangeHold).then(|| Made { id: id.clone(), from, site, amount: less }));
        Some(id)
    }
}

/// The content of a store, without ids, and without the sites at which the money is.
#[derive(Debug, Default, PartialEq, Eq)]
struct Books {
    /// The change of each balance since the genesis. An advance and its repayment count for nothing.
    balances: BTreeMap<AccountId, i128>,
    /// Payer, payee, amount and end of each open hold.
    holds: Vec<(AccountId, AccountId, Amount, Option<u64>)>,
    states: BTreeMap<AccountId, AccountState>,
    references: BTreeSet<(AccountId, Box<str>)>,
}

impl Books {
    /// Adds up the chain and the log of C.
    async fn read(bank: &Bank) -> Self {
        let mut entries: Vec<(Entry, Details)> = Vec::new();
        for block in bank.chain("C").await {
            entries.extend(block.entries().map(|(entry, _, details)| (entry, details.cloned().unwrap_or_default())));
        }
        let mut log = bank.client_of("C").log(node("C"), PATIENCE);
        while let Some((page, extras)) = log.next_with_extras().await.unwrap() {
            entries.extend(page.iter().map(|entry| (*entry, extras.details(entry.seq).cloned().unwrap_or_default())));
        }
        let (mut books, mut holds) = (Self::default(), BTreeMap::new());
        for (entry, details) in entries.into_iter().filter(|(_, details)| details.debt.is_none()) {
            let account = entry.operation.account();
            holds.remove(&(account, details.from_hold));
            books
                .references
                .extend(details.reference.filter(|text| text.starts_with("R-")).map(|text| (account, text)));
            match entry.operation.action {
                Action::Transfer { from, to, amount } => {
                    *books.balances.entry(from.whole()).or_default() -= i128::from(amount.units());
                    *books.balances.entry(to.whole()).or_default() += i128::from(amount.units());
                }
                Action::Hold { amount: Amount::ZERO, .. } => {}
                Action::Hold { from, to, amount } => {
                    holds.insert((from, Some(entry.operation.id)), (from, to, amount, details.until_ms));
                }
                Action::Open { account } => _ = books.balances.entry(account.whole()).or_default(),
                Action::Set { account, state } => _ = books.states.insert(account, state),
            }
        }
        books.holds.extend(holds.into_values());
        books.holds.sort_unstable();
        books
    }
}

fn seed() -> u64 {
    let seed = std::env::var("LOST_SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("to repeat this log: LOST_SEED={seed} tests/all.sh nodes lost_approvals::random");
    seed
}

async fn assert_comes_back(bank: &Bank, lost: Books) {
    let listed = list(bank).await;
    run_list_twice(bank, &listed).await;
    bank.settled().await;
    assert_eq!(Books::read(bank).await, lost, "{listed}");
}

#[tokio::test]
async fn the_log_of_a_site_that_was_cut_off_comes_back() {
    let mut bank = Bank::prepared(Stores::Redb, 10_000).await;
    bank.run("A").await;
    bank.run("B").await;
    bank.run_with("C", &[bank.arguments("C"), vec!["--advance".to_owned(), "float@C=100".to_owned()]].concat()).await;
    bank.all_ready().await;
    all_succeed(&bank, &["open float@C", "transfer C float@C 100", "open far@A", "transfer A far@A 100"]).await;
    let mut customers = Customers::new(&bank, seed(), &["C"]).await;
    cut_off(&bank).await;
    customers.make_all(&[&AT_ANY_TIME[..], &[Kind::Advance]].concat().repeat(2)).await;
    let lost = Books::read(&bank).await;
    replace_store(&mut bank).await;
    assert_comes_back(&bank, lost).await;
    assert_eq!(succeeds(&bank, "balance float@C").await["total"], 100, "the customer has paid, and owes nothing");
}

#[tokio::test]
async fn the_blocks_of_all_sites_above_the_fork_come_back() {
    let mut bank = Bank::start(Stores::Redb, 10_000).await;
    let mut customers = Customers::new(&bank, seed(), &NAMES).await;
    back_up(&bank).await;
    customers.make_all(&[&AT_ANY_TIME[..], &[Kind::Move, Kind::FillTo, Kind::Close]].concat().repeat(2)).await;
    bank.settled().await;
    let lost = Books::read(&bank).await;
    restore(&mut bank).await;
    assert_comes_back(&bank, lost).await;
}
