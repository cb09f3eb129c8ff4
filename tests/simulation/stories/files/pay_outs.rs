//! The rows of `run --all` share their collections, and still pay what they would pay one by one (L18).

use super::scene::{Scene, play};
use super::*;
use crate::campaign::scripted;
use crate::lines::{Line as Link, Lines};
use crate::stories::is_approved;

const SATELLITE: Link = Link { delay: Duration::from_millis(300), lost_percent: 0, bytes_per_second: 8_000 };

/// Opens a card, and has a site pay it an amount that stays at that site.
async fn load(scene: &Scene, card: AccountId, site: NodeId, amount: u64) {
    assert!(is_approved(&scene.bank.send(&Order::open(card).settled()).await.unwrap()));
    sleep(Duration::from_millis(100)).await;

    let load = Order::pay(account("x", site), card, Amount::new(amount)).to_at(site).settled();
    assert!(is_approved(&scene.bank.send(&load).await.unwrap()));
}

/// Pays out these rows. Returns their amounts, and the number of blocks that the run has made.
async fn pay_out(scene: &mut Scene, rows: &[(AccountId, AccountId)]) -> (Vec<u64>, u64) {
    let mut text = "from,to\n".to_owned();
    for (from, to) in rows {
        writeln!(text, "{from},{to}").unwrap();
    }
    settle_all(&scene.world).await;
    let before = scene.world.record.borrow().chain.height();

    let flags = ["--all", "--reference=end"].map(str::to_owned);
    let connect = |options| Client::new(addresses(), options).unwrap().with_entropy(scene.dice.0.split());
    let output = Box::pin(run_file(&text, &flags, connect, pending::<()>())).await.unwrap();
    settle_all(&scene.world).await;

    let amount = |line: &Value| {
        assert!(line["outcome"] == "approved" && line["not_heard"].is_null(), "{line}");
        line["amount"].as_u64().unwrap()
    };
    (output.lines.iter().map(amount).collect(), scene.world.record.borrow().chain.height().0 - before.0)
}

#[test]
fn l18_a_run_of_pay_outs_makes_a_block_for_many_rows_of_each_site() {
    let [a, b, c] = sites();
    scripted("a_block_for_many_rows", || {
        play(Vec::new(), "", async |scene| {
            let mut rows = Vec::new();
            for (number, home) in [a, b].repeat(65).into_iter().enumerate() {
                let card = account(&format!("card-{number}"), home);
                load(scene, card, home, 2).await;
                rows.push((card, account("shop", c)));
            }

            // Each site gets its first row alone, and then two rounds.
            let (amounts, blocks) = pay_out(scene, &rows).await;
            assert_eq!(amounts, [2; 130]);
            assert!(blocks <= 6, "{blocks} blocks");
        });
    });
}

#[test]
fn l18_pay_outs_that_are_sent_together_get_all_their_money_over_a_slow_connection() {
    let [a, b, c] = sites();
    scripted("get_all_their_money", || {
        play(Vec::new(), "", async |scene| {
            let mut rows = Vec::new();
            for number in 0..65 {
                let card = account(&format!("card-{number}"), a);
                load(scene, card, c, 2).await;
                rows.push((card, account("shop", a)));
            }
            let ways = [(a, c), (c, a), (b, c), (c, b)];
            scene.world.set(Set::Lines(Lines::new(ways.map(|way| (way, SATELLITE)).into()))).await;
            sleep(2 * WITHIN).await;

            let (amounts, blocks) = pay_out(scene, &rows).await;
            assert_eq!(amounts, [2; 65]);
            assert!(blocks <= 9, "{blocks} blocks");
        });
    });
}

#[test]
fn l18_no_pay_out_overtakes_a_row_that_changes_its_amount() {
    let [a, b, c] = sites();
    scripted("no_pay_out_overtakes", || {
        play(Vec::new(), "", async |scene| {
            let [shop, other_shop] = [a, b].map(|site| account("shop", site));
            let [first_a, near, empty, lost, new] =
                ["first", "near", "empty", "lost", "new"].map(|name| account(name, a));
            let [first_b, giver, to_lost] = ["first", "giver", "to-lost"].map(|name| account(name, b));
            let far = account("far", a);
            for card in [first_a, near, empty, lost, new, first_b, giver, to_lost] {
                load(scene, card, card.home(), 1).await;
            }
            load(scene, far, c, 10).await;
            assert!(is_approved(&scene.bank.send(&Order::replace(lost, new).settled()).await.unwrap()));

            let rows_with_amounts = [
                ((first_a, shop), 1),
                ((first_b, shop), 1),
                // The second row needs no money of another site, and must still come second.
                ((far, shop), 10),
                ((near, far), 1),
                ((far, other_shop), 1),
                // A round of A must not take the last row ahead of the one that pays its predecessor.
                ((to_lost, lost), 1),
                ((new, shop), 3),
                ((giver, empty), 1),
                ((empty, shop), 2),
            ];
            let (rows, amounts): (Vec<_>, Vec<u64>) = rows_with_amounts.into_iter().unzip();
            assert_eq!(pay_out(scene, &rows).await.0, amounts);
        });
    });
}
