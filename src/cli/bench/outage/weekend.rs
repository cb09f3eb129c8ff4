//! Measures how many purchases a chain of shops approves while half of them are closed. A purchase is *covered* if the
//! card has the money for it.
//!
//! The first site is the voter, and all cards are from the other sites, the shops. These have no floats. All are open on
//! Friday, one half on Saturday, and the other half on Sunday. They close each evening.

use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use super::{CARD, CUSTOMERS_A_SECOND, PRICE_FACTOR, PURCHASES, Till};
use crate::cli::CommandFailure;
use crate::cli::bench::RunBench;
use crate::cli::bench::accounts::LoadAccounts;
use crate::cli::bench::bank::{BankSettings, LocalBank};
use crate::cli::bench::report::{BenchReport, grouped};
use crate::cli::bench::shared::{ROUND_TRIP, TIMEOUT, fraction, price};
use crate::client::{OrderResult, State};
use crate::types::AccountId;
use crate::types::entropy::Entropy;

struct Shopper {
    card: AccountId,
    /// True if she goes to other shops only while her own is closed.
    is_regular: bool,
    entropy: Entropy,
    orders: u32,
    spent: u64,
}

pub(super) async fn measure(bench: &RunBench, sites: usize, report: &mut BenchReport) -> Result<(), CommandFailure> {
    let settings = BankSettings { accounts: LoadAccounts::FEW, round_trip: ROUND_TRIP, ..bench.bank_settings(sites) };
    let mut bank = LocalBank::start(settings).await?;
    bank.client()?.name_voters(&[bank.id(0)].into(), TIMEOUT).await?;
    let shops: Vec<_> = (1..sites).collect();
    let tills = wait_for_tills(&mut bank, &shops).await?;

    let mut entropy = Entropy::from_seed(1);
    let cards =
        (0..CUSTOMERS_A_SECOND * bench.seconds.get()).map(|number| tills[number % tills.len()].sell_card(number));
    let customer =
        |card| Shopper { card, is_regular: entropy.below(2) == 0, entropy: entropy.split(), orders: 0, spent: 0 };
    let mut customers: Vec<_> = try_join_all(cards).await?.into_iter().map(customer).collect();

    // All shops are open on the first day, which is not measured.
    run_day(&mut bank, &shops, &mut customers, bench.seconds()).await?;

    // Each half of the shops then opens for a day, while the other half is closed.
    let mut approvals = Vec::new();
    for open in shops.chunks(shops.len() / 2) {
        open.iter().try_for_each(|shop| bank.launch(*shop))?;
        approvals.extend(run_day(&mut bank, open, &mut customers, bench.seconds()).await?);
    }

    let covered = approvals.len();
    let approved = approvals.iter().filter(|is_approved| **is_approved).count();
    #[allow(clippy::cast_precision_loss, reason = "figures for people")]
    let served = approved as f64 / covered.max(1) as f64;

    let text = format!(
        "weekend   a voter and {} shops, half of them closed: the others approved {:.1} % of {} covered purchases; no advances",
        shops.len(),
        100.0 * served,
        grouped(covered as u64),
    );
    let json =
        json!({ "workload": "weekend", "sites": sites, "covered": covered, "approved": approved, "served": served });
    report.add_result(&text, json);
    Ok(())
}

async fn wait_for_tills(bank: &mut LocalBank, shops: &[usize]) -> Result<Vec<Till>, CommandFailure> {
    bank.wait_for_all(|status| {
        status.state == State::Ready && status.named_voters().is_some() && status.peers_up.len() == shops.len()
    })
    .await?;
    shops.iter().map(|shop| Till::of(bank, *shop)).collect()
}

/// Lets the customers buy at these running shops, and closes them. Returns whether each covered purchase was approved.
async fn run_day(
    bank: &mut LocalBank,
    shops: &[usize],
    customers: &mut [Shopper],
    length: Duration,
) -> Result<Vec<bool>, CommandFailure> {
    let tills = wait_for_tills(bank, shops).await?;
    let approvals = try_join_all(customers.iter_mut().map(|customer| customer.buy(&tills, length))).await?;
    for shop in shops {
        bank.stop(*shop).await?;
    }
    Ok(approvals.concat())
}

impl Shopper {
    /// Makes the purchases of a day that the card covers. Returns whether each was approved.
    async fn buy(&mut self, tills: &[Till], day: Duration) -> Result<Vec<bool>, CommandFailure> {
        let pause = day / PURCHASES;
        let mut approvals = Vec::new();
        let first = Instant::now() + pause.mul_f64(fraction(&mut self.entropy));
        let own = tills.iter().find(|till| self.is_regular && till.shop.home() == self.card.home());
        for purchase in 0..PURCHASES {
            let any = &tills[usize::try_from(self.entropy.below(tills.len() as u64)).unwrap_or_default()];
            let price = PRICE_FACTOR * price(&mut self.entropy);
            if self.spent + price > CARD {
                continue;
            }
            sleep_until(first + pause * purchase).await;
            self.orders += 1;
            let outcome = own.unwrap_or(any).sell(self.card, self.orders, price).await?;
            let is_approved = matches!(outcome, OrderResult::Paid { .. });
            self.spent += if is_approved { price } else { 0 };
            approvals.push(is_approved);
        }
        Ok(approvals)
    }
}
