//! Schedules in which a line depends on an earlier one, whose site has approved it and is offline.

use super::scene::{Scene, accounts, play, sale};
use super::*;
use crate::campaign::scripted;

/// Returns a line in which the site C pays 100 to an account.
fn funding(to: AccountId) -> Line {
    Line { to, ..sale(&[account("x", sites()[2])], 100) }
}

async fn run_while_offline(scene: &mut Scene) -> Vec<Value> {
    scene.cut_off(sites()[2]).await;
    scene.file.run(&mut scene.dice, "10s", pending::<()>()).await;
    scene.heal().await;
    sleep(WITHIN).await;
    scene.outcomes()
}

fn pay_wages_after_an_outage() {
    let [x, y, _] = accounts();
    for flags in ["", "--up-to", "--alone"] {
        let large = Line { has_reference: true, ..sale(&[x], OPENING + 50) };
        play(vec![funding(x), sale(&[x], 1), large, sale(&[y], 1)], flags, async |scene| {
            assert_eq!(run_while_offline(scene).await, ["approved", "approved", "not_sent", "approved"], "{flags}");
            assert_eq!(scene.run().await, ["approved"; 4], "{flags}");
            scene.check();
        });
    }
}

#[test]
fn a_line_that_needs_the_credit_of_an_offline_site_is_paid_by_the_next_run() {
    scripted("a_line_that_needs_the_credit", pay_wages_after_an_outage);
}

#[test]
fn a_line_is_sent_if_its_site_has_made_the_credit_or_can_fetch_other_money() {
    let [x, ..] = accounts();
    let [_, third, offline] = sites();
    let local = account("y", offline);
    let lines =
        vec![funding(local), sale(&[local], OPENING + 50), Line { amount: 50, ..funding(x) }, sale(&[x], OPENING + 50)];
    play(lines, "", async |scene| {
        scene.bank.send(&Order::pay(account("y", third), x, Amount::new(50)).to_at(third)).await.unwrap();
        assert_eq!(run_while_offline(scene).await, ["approved"; 4]);
    });
}

#[test]
fn a_payer_without_a_credit_is_refused_while_a_site_is_offline() {
    let [x, y, _] = accounts();
    play(vec![funding(x), sale(&[y], OPENING + 50)], "", async |scene| {
        assert_eq!(run_while_offline(scene).await, ["approved", "refused"]);
    });
}
