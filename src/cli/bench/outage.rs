//! Measures how many purchases a site approves while it is cut off, with advances and without.
//!
//! Each customer has a card at her own site, and shops there for half of her purchases. Each till sends its sales to its
//! own node, with order numbers. The last site is cut off for the middle third of the run.

mod failover;
mod weekend;

use std::cell::RefCell;
use std::time::Duration;

use futures_util::future::try_join_all;
use hdrhistogram::Histogram;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use super::RunBench;
use super::accounts::{LoadAccounts, float};
use super::bank::{BankSettings, LocalBank};
use super::report::{BenchReport, grouped, micros, time};
use super::shared::{ROUND_TRIP, TIMEOUT, fraction, price};
use crate::cli::CommandFailure;
use crate::client::{Client, Order, OrderResult, Refusal};
use crate::ledger::LEVEL_WITH_ADVANCES;
use crate::types::entropy::Entropy;
use crate::types::{AccountId, Amount};

/// The money on each card, and the largest debt of a card to one float, in cents.
const CARD: u64 = 5_000;
const LIMIT: u64 = 2_000;
/// Prices are this many times those of `shared`, which makes 3.00 on average.
const PRICE_FACTOR: u64 = 5;
/// Number of purchases of a customer in each third of the run.
const PURCHASES: u32 = 6;
/// Number of customers for each second of a third. So the load is the same in short and long runs.
const CUSTOMERS_A_SECOND: usize = 30;
/// Number of debts in one page of a float.
const DEBTS_AT_ONCE: usize = 1_000;

/// The purchases at the site that is cut off, during the outage.
struct Outage {
    /// True while the site is cut off.
    is_on: bool,
    /// True once the site has noticed that it is cut off.
    is_known: bool,
    /// Number of *covered* purchases, for which the customer's money and the limit of the advance suffice, and of those
    /// among them that were approved.
    covered: u64,
    approved: u64,
    /// Number of all other purchases.
    uncovered: u64,
    /// Times of the answers once the site has noticed the outage, in microseconds.
    answers: Histogram<u64>,
}

/// The sums of all floats.
#[derive(Clone, Copy, Default)]
struct FloatSums {
    advanced: u64,
    repaid: u64,
    owed: u64,
}

/// A client of a site's node, and the account of its shop.
struct Till {
    client: Client,
    shop: AccountId,
}

struct Shops {
    tills: Vec<Till>,
    has_floats: bool,
    third: Duration,
    outage: RefCell<Outage>,
}

pub(super) async fn compare(bench: &RunBench, report: &mut BenchReport) -> Result<(), CommandFailure> {
    if bench.nodes.is_some() || bench.processes == Some(1) {
        return Err(CommandFailure::usage(
            "outage starts 3 or 5 nodes of its own; leave out --nodes and --processes 1",
        ));
    }
    for sites in bench.processes.map_or(vec![3, 5], |sites| vec![sites]) {
        for advance in [Some(LIMIT), None] {
            let settings = BankSettings {
                accounts: LoadAccounts::FEW,
                round_trip: ROUND_TRIP,
                advance,
                ..bench.bank_settings(sites)
            };
            let mut bank = LocalBank::start(settings).await?;
            if advance.is_some() {
                bank.wait_for_all(|status| {
                    status.levels.as_ref().is_some_and(|levels| levels.chain >= LEVEL_WITH_ADVANCES)
                })
                .await?;
            }
            let shops = Shops::new(&bank, advance.is_some(), bench.seconds())?;
            let floats = shops.run(&mut bank, CUSTOMERS_A_SECOND * bench.seconds.get()).await?;
            shops.report(report, floats);
        }
        weekend::measure(bench, sites, report).await?;
    }
    failover::measure(bench, report).await
}

impl Till {
    fn of(bank: &LocalBank, site: usize) -> Result<Self, CommandFailure> {
        Ok(Self { client: bank.client_of(site)?, shop: AccountId::of_node(bank.id(site)) })
    }

    /// Opens and loads a card.
    async fn sell_card(&self, number: usize) -> Result<AccountId, CommandFailure> {
        let Self { client, shop } = self;
        let account = AccountId::new(&format!("c{number}"), shop.home()).expect("a letter and digits are a name");
        client.send(&Order::open(account).within(TIMEOUT)).await?;
        let load = Order::pay(*shop, account, Amount::new(CARD)).settled().within(TIMEOUT);
        match client.send(&load).await?.result() {
            OrderResult::Paid { .. } => Ok(account),
            outcome => Err(CommandFailure::usage(format!("the card {account} was not loaded: {outcome:?}"))),
        }
    }

    async fn sell(&self, card: AccountId, order: u32, price: u64) -> Result<OrderResult, CommandFailure> {
        let sale = Order::pay(card, self.shop, Amount::new(price)).reference(&format!("order {order}"));
        Ok(self.client.send(&sale.at(self.shop.home()).alone().within(TIMEOUT)).await?.result())
    }

    fn part_of(&self, card: AccountId) -> AccountId {
        card.at(self.shop.home()).expect("a card has a part at every site")
    }
}

impl Shops {
    fn new(bank: &LocalBank, has_floats: bool, third: Duration) -> Result<Self, CommandFailure> {
        let tills = (0..bank.len()).map(|site| Till::of(bank, site)).collect::<Result<_, _>>()?;
        let answers = Histogram::new(3).expect("three digits are allowed");
        let outage = Outage { is_on: false, is_known: false, covered: 0, approved: 0, uncovered: 0, answers };
        Ok(Self { tills, has_floats, third, outage: RefCell::new(outage) })
    }

    /// Lets the customers shop through an outage, and waits until the floats have all that they can get back.
    async fn run(&self, bank: &mut LocalBank, customers: usize) -> Result<FloatSums, CommandFailure> {
        let cards =
            try_join_all((0..customers).map(|number| self.tills[number % self.tills.len()].sell_card(number))).await?;
        let began = Instant::now();
        let mut entropy = Entropy::from_seed(1);
        let shopping = cards.iter().enumerate().map(|(number, card)| self.shop(number, *card, began, entropy.split()));
        let (spent, ()) = tokio::try_join!(try_join_all(shopping), self.interrupt(bank, began))?;
        let overspent = spent.iter().map(|spent| spent.saturating_sub(CARD)).sum();
        let until = Instant::now() + TIMEOUT;
        loop {
            let floats = self.read_floats().await?;
            // A customer who has spent more than her card had can never repay the difference.
            let is_collected = floats.owed <= overspent && floats.advanced == floats.repaid + floats.owed;
            if is_collected || Instant::now() > until {
                return Ok(floats);
            }
            sleep(ROUND_TRIP).await;
        }
    }

    /// Cuts the last site off for the middle third of the run.
    async fn interrupt(&self, bank: &mut LocalBank, began: Instant) -> Result<(), CommandFailure> {
        let site = bank.len() - 1;
        sleep_until(began + self.third).await;
        bank.cut_off(site, true);
        self.outage.borrow_mut().is_on = true;
        bank.until(site, |status| status.peers_up.is_empty()).await?;
        self.outage.borrow_mut().is_known = true;
        sleep_until(began + 2 * self.third).await;
        self.outage.borrow_mut().is_on = false;
        bank.cut_off(site, false);
        Ok(())
    }

    /// Makes the purchases of a customer. Returns the sum that she has spent.
    async fn shop(
        &self,
        number: usize,
        card: AccountId,
        began: Instant,
        mut entropy: Entropy,
    ) -> Result<u64, CommandFailure> {
        let sites = self.tills.len();
        let pause = self.third / PURCHASES;
        let mut spent = 0;
        let first = began + pause.mul_f64(fraction(&mut entropy));
        for purchase in 0..3 * PURCHASES {
            // Half of the purchases are at her own site, and the others at any other site.
            let is_away = entropy.below(2) == 1;
            let other_site = 1 + entropy.below(sites as u64 - 1);
            let further = if is_away { usize::try_from(other_site).unwrap_or_default() } else { 0 };
            let site = (number + further) % sites;
            let price = PRICE_FACTOR * price(&mut entropy);
            sleep_until(first + pause * purchase).await;
            let has_money = spent + price <= CARD;
            if self.sell(site, card, purchase, price, has_money).await? {
                spent += price;
            }
        }
        Ok(spent)
    }

    /// Makes a sale at a site, and counts it if that site is cut off. Returns true if it is approved.
    async fn sell(
        &self,
        site: usize,
        card: AccountId,
        order: u32,
        price: u64,
        has_money: bool,
    ) -> Result<bool, CommandFailure> {
        let till = &self.tills[site];
        let is_counted = self.outage.borrow().is_on && site + 1 == self.tills.len();
        let is_known = self.outage.borrow().is_known;
        let began = Instant::now();
        let outcome = till.sell(card, order, price).await?;
        let took = began.elapsed();
        let is_approved = matches!(outcome, OrderResult::Paid { .. });
        if !is_counted {
            return Ok(is_approved);
        }
        let is_within_limit = match outcome {
            OrderResult::Refused(Refusal::InsufficientFunds { spendable, .. } | Refusal::CutOff { spendable, .. }) => {
                self.read_debt(site, till.part_of(card)).await? + price.saturating_sub(spendable.units()) <= LIMIT
            }
            _ => true,
        };
        let mut outage = self.outage.borrow_mut();
        if has_money && is_within_limit {
            outage.covered += 1;
            outage.approved += u64::from(is_approved);
        } else {
            outage.uncovered += 1;
        }
        if is_known {
            outage.answers.record(micros(took)).expect("the histogram grows");
        }
        Ok(is_approved)
    }

    /// Returns the debt of a card's part to the float of its site.
    async fn read_debt(&self, site: usize, part: AccountId) -> Result<u64, CommandFailure> {
        if !self.has_floats {
            return Ok(0);
        }
        let Till { client, shop } = &self.tills[site];
        let mut after = None;
        loop {
            let page = client.debts(float(shop.home()), after, DEBTS_AT_ONCE, TIMEOUT).await?.told;
            match (page.debts.iter().find(|debt| debt.account == part), page.next) {
                (Some(debt), _) => return Ok(debt.amount.units()),
                (None, None) => return Ok(0),
                (None, next) => after = next,
            }
        }
    }

    async fn read_floats(&self) -> Result<FloatSums, CommandFailure> {
        let mut sums = FloatSums::default();
        if !self.has_floats {
            return Ok(sums);
        }

        for Till { client, shop } in &self.tills {
            let page = client.debts(float(shop.home()), None, 1, TIMEOUT).await?.told;
            sums.advanced += page.advanced.units();
            sums.repaid += page.repaid.units();
            sums.owed += page.owed.units();
        }
        Ok(sums)
    }

    #[allow(clippy::cast_precision_loss, reason = "figures for people")]
    fn report(&self, report: &mut BenchReport, FloatSums { advanced, repaid, owed: lost }: FloatSums) {
        let outage = self.outage.borrow();
        let sites = self.tills.len();
        let Outage { covered, approved, uncovered, ref answers, .. } = *outage;
        let served = approved as f64 / covered.max(1) as f64;
        let at = |quantile| answers.value_at_quantile(quantile);
        let money = |cents: u64| format!("{}.{:02}", grouped(cents / 100), cents % 100);
        let floats = match self.has_floats {
            true => format!("advanced {}, repaid {}, lost {}", money(advanced), money(repaid), money(lost)),
            false => "no advances".to_owned(),
        };
        let text = format!(
            "outage    {sites} sites, one offline for {}: it approved {:.1} % of {} covered purchases, p50 {}, p99 {}; {floats}",
            time(self.third),
            100.0 * served,
            grouped(covered),
            time(Duration::from_micros(at(0.5))),
            time(Duration::from_micros(at(0.99))),
        );
        let json = json!({
            "workload": "outage", "sites": sites, "advances": self.has_floats, "covered": covered, "approved": approved,
            "uncovered": uncovered, "served": served, "call_us": { "p50": at(0.5), "p99": at(0.99) },
            "advanced": advanced, "repaid": repaid, "lost": lost,
        });
        report.add_result(&text, json);
    }
}
