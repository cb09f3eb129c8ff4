//! Holds that a site has lent, or whose steps it has lost, are charged in steps (L19, L21, R19).

use paxos_banking::client::{OrderResult, Refusal};
use paxos_banking::types::TransferId;

use super::scenes::hold;
use super::*;
use crate::sites::node;
use crate::stories::SHOP;
use crate::stories::steps::step;

#[test]
fn l19_steps_out_of_a_borrowed_hold_borrow_nothing_more() {
    play("steps_out_of_a_borrowed_hold", async |regions| {
        let [home, _, lender] = sites();
        let card = regions.open("card", home, 50).await;
        regions.fail_when_settled(home, Failure::Dies).await;

        let mut rest = regions.id_of(hold(card, lender, LIMIT)).await;
        for reference in ["first", "second", "third"] {
            rest = regions.approve(step(rest, 4, reference).at(lender).alone()).await.rest_hold.unwrap();
        }
        regions.approve(Order::charge_hold(rest, Amount::new(2)).at(lender).alone()).await;

        regions.recover().await;
        assert_eq!((regions.advances(), regions.total_and_debts(card)), (vec![LIMIT], (36, 0)));
    });
}

#[test]
fn l19_steps_out_of_an_overdrawn_hold_borrow_nothing_more() {
    play("steps_out_of_an_overdrawn_hold", async |regions| {
        let home = sites()[0];
        regions.shops.0.set_overdrafts("card*@*=10");
        let card = regions.open("card", home, 5).await;

        let mut rest = regions.id_of(hold(card, home, 15)).await;
        for reference in ["first", "second", "third"] {
            rest = regions.approve(step(rest, 3, reference)).await.rest_hold.unwrap();
        }
        regions.approve(Order::release_hold(rest)).await;

        regions.recover().await;
        assert_eq!((regions.advances(), regions.total_and_debts(card)), (vec![10], (0, 4)));
    });
}

#[test]
fn l21_a_limited_site_refuses_a_step_only_while_a_payer_owes_money() {
    play("l21_a_limited_site", async |regions| {
        let shop = node(SHOP);
        let till = regions.add_shop().await;
        let funded = regions.open("funded", sites()[0], 0).await;
        let debtor = regions.open("debtor", sites()[0], 100).await;
        regions.approve(Order::pay(at("pool", sites()[0]), funded, Amount::new(100)).at(sites()[0])).await;
        settle_all(&regions.shops.0).await;

        let send = async |order: Order| till.send(&order).await.unwrap();
        let reserve = |payer| Order::hold(payer, AccountId::of_node(shop), Amount::new(10));
        let covered = send(reserve(funded)).await.id.unwrap();
        regions.fail(shop, Failure::IsCutOff).await;
        let borrowed = send(reserve(debtor)).await.id.unwrap();

        assert_eq!(send(step(covered, 3, "covered")).await.rest_held, Some(Amount::new(7)));
        assert_eq!(send(step(borrowed, 3, "borrowed")).await.result(), OrderResult::Refused(Refusal::SiteLimit));

        // The steps of a lost store were final.
        let repeated = till.repeating(now_ms()).send(&step(borrowed, 2, "repeated")).await.unwrap();
        let last = send(Order::charge_hold(repeated.rest_hold.unwrap(), Amount::new(3)).reference("borrowed")).await;
        assert_eq!(last.result(), OrderResult::Paid { amount: Amount::new(3) });
    });
}

/// Three steps of 10 out of a settled hold of 100, which only the lost store of C has.
#[cfg(feature = "cli")]
struct LostSteps {
    card: AccountId,
    hold: TransferId,
    /// The rows that `members lost` prints for the steps.
    table: String,
}

#[cfg(feature = "cli")]
impl LostSteps {
    const REFERENCES: [&str; 3] = ["first", "second", "third"];

    async fn new(regions: &mut Regions, name: &str) -> Self {
        let site = sites()[2];
        let card = regions.open(name, site, 200).await;
        let until_ms = now_ms() + DAY_MS;
        let hold = regions.id_of(hold(card, site, 100).until(until_ms).settled()).await;
        regions.fail_when_settled(site, Failure::IsCutOff).await;

        let time = |ms: u64| jiff::Timestamp::from_millisecond(ms.cast_signed()).unwrap();
        let block = regions.shops.0.record.borrow().chain.height();
        let mut table = "from,to,amount,reference,action,id,block,group,hold,until,time\n".to_owned();
        let mut old = hold;
        for text in Self::REFERENCES {
            let receipt = regions.approve(step(old, 10, text).at(site).alone()).await;
            let (id, rest, held) = (receipt.id.unwrap(), receipt.rest_hold.unwrap(), receipt.rest_held.unwrap());
            let (until, now) = (time(until_ms), time(now_ms()));
            table += &format!("{card},{site},10,{text},pay,{id},{block},{text},{old},,{now}\n");
            table += &format!("{card},{site},{held},{text}#rest,hold,{rest},{block},{text},,{until},{now}\n");
            old = rest;
        }

        regions.lose_store_of_c().await;
        Self { card, hold, table }
    }

    /// Repeats the first steps as their caller would, and returns the id of the last rest.
    async fn repeat(&self, regions: &Regions, count: usize) -> TransferId {
        let mut rest = self.hold;
        for reference in &Self::REFERENCES[..count] {
            rest = regions.approve(step(rest, 10, reference)).await.rest_hold.unwrap();
        }
        rest
    }

    /// Replays the table twice. Returns the number of rows that stay missing, the card's money, and its held money.
    async fn replay(&self, regions: &Regions) -> [u64; 3] {
        let mut missing = Vec::new();
        for _ in 0..2 {
            missing = paxos_banking::cli::simulated_run::replay_table(&self.table, &regions.bank).await.unwrap();
        }
        settle_all(&regions.shops.0).await;
        [missing.len() as u64, regions.total_and_debts(self.card).0, regions.held(self.card)]
    }
}

#[test]
#[cfg(feature = "cli")]
fn r19_lost_steps_are_paid_once_whatever_their_caller_has_done_since() {
    play("r19_lost_steps", async |regions| {
        for repeated in [0, 1, 3] {
            let lost = LostSteps::new(regions, &format!("repeated-{repeated}")).await;
            lost.repeat(regions, repeated).await;
            assert_eq!(lost.replay(regions).await, [0, 170, 70], "R19: {repeated} steps were repeated");
            lost.repeat(regions, 3).await;
            assert_eq!(lost.replay(regions).await, [0, 170, 70], "R19: the steps were repeated after the replay");
        }

        for (repeated, missing) in [(0, 6), (1, 4)] {
            let lost = LostSteps::new(regions, &format!("charged-{repeated}")).await;
            let rest = lost.repeat(regions, repeated).await;
            regions.approve(Order::charge_hold(rest, Amount::new(45 - 10 * repeated as u64))).await;
            assert_eq!(lost.replay(regions).await, [missing, 155, 0], "R19: a final charge has paid the steps");
        }

        let lost = LostSteps::new(regions, "released").await;
        regions.approve(Order::release_hold(lost.hold)).await;
        assert_eq!(lost.replay(regions).await, [0, 170, 0], "R19: the hold has ended unpaid");
    });
}
