//! Schedules for resuming a file whose ids are forgotten, which random faults rarely produce.

use paxos_banking::client::{Outcome, ReadLevel};
use paxos_banking::ledger::{Request, Wait};

use super::scene::{Scene, accounts, play, sale};
use super::*;
use crate::campaign::scripted;
use crate::common::orders::WithoutDeadline as _;

fn resume_groups_with_lists() {
    let [x, y, shop] = accounts();
    let invoice = Line { has_reference: true, ..sale(&[x], 1) };
    for (first, flags) in
        [(sale(&[x], 1), "--together"), (invoice.clone(), "--together"), (invoice, "--together --at B")]
    {
        play(vec![first, sale(&[x, y], 2 * OPENING)], flags, async |scene| {
            assert_eq!(scene.run().await, ["refused"; 2], "{flags}");
            scene.bank.send(&Order::all(shop, x)).await.unwrap();

            for _ in 0..2 {
                scene.forget_ids_of(&[x, y]).await;
                assert_eq!(scene.run().await, ["approved"; 2], "{:?}", scene.file);
            }

            assert_eq!(scene.check().get("lines paid under a later id"), 2);
        });
    }
}

#[test]
fn a_group_with_a_list_of_payers_is_paid_under_later_ids_and_then_reported_as_paid() {
    scripted("a_group_with_a_list", resume_groups_with_lists);
}

fn resume_a_line_without_its_group() {
    let [busy, quiet, _] = accounts();
    play(vec![sale(&[busy], 1)], "--together", async |scene| {
        // Only an id without a mark can be resumed without --together.
        scene.file.chosen_id = Some(scene.bank.new_id());
        // The first process only begins the run. No site sees the group before the busy payer has forgotten its ids.
        scene.run().await;
        scene.forget_ids_of(&[busy]).await;
        scene.file.name = "later group".into();
        scene.file.lines = vec![sale(&[quiet], 2), sale(&[busy], 3)];
        assert_eq!(scene.run().await, ["approved"; 2]);

        scene.file.lines.truncate(1);
        scene.file.flags.clear();
        assert_ne!(scene.run().await, ["refused"]);
        assert_eq!(scene.payments()[&scene.file.note(0)].len(), 1);
    });
}

#[test]
fn a_line_that_its_group_has_paid_under_a_later_id_is_not_paid_again_without_the_group() {
    scripted("a_line_that_its_group", resume_a_line_without_its_group);
}

/// Resumes a file in which a slice learns of the later ids while the next slice still waits for another site.
async fn resume_beside_a_slow_site(scene: &mut Scene) {
    let [x, y, shop] = accounts();
    let slow = sites()[1];
    let slow_payer = account("x", slow);

    // The first line of each home is sent alone, and the others in slices of two.
    scene.file.lines = vec![sale(&[slow_payer], 1), Line { to: x, ..sale(&[shop], 1) }];
    scene.run().await;
    scene.forget_ids_of(&[x, y]).await;
    scene.file.lines.extend([1, 2, 3].map(|amount| sale(&[x, y], amount)));
    assert_eq!(scene.run().await, ["approved"; 5]);

    scene.file.lines.push(sale(&[slow_payer], OPENING));
    scene.cut_off(slow).await;
    scene.file.run(&mut scene.dice, "10s", pending::<()>()).await;

    let lines = &scene.file.outputs[2].lines;
    assert!(lines[..5].iter().all(|line| line["outcome"] == "approved"), "a paid line is not found: {lines:?}");
    assert_eq!(lines[5]["outcome"], "unknown");
}

#[test]
fn a_slow_slice_finds_its_lines_under_their_later_ids() {
    scripted("a_slow_slice", || play(Vec::new(), "--window=8", resume_beside_a_slow_site));
}

fn resume_edited_invoices() {
    let [x, y, _] = accounts();
    let forms = [(&[x][..], ""), (&[x], "--together"), (&[x], "--at B"), (&[x], "--up-to"), (&[x, y], "--window=8")];
    for (payers, flags) in forms {
        play(vec![Line { has_reference: true, ..sale(payers, 5) }; 3], flags, async |scene| {
            scene.file.edited_rows = Some(vec![0, 1]);
            assert_eq!(scene.run().await, ["approved"; 2]);

            // The site remembers the ids only in the first round.
            for _ in 0..2 {
                scene.file.edited_rows = Some(vec![1, 0]);
                assert_eq!(scene.run().await, ["approved"; 2], "{flags}");
                scene.file.edited_rows = Some(vec![2]);
                assert_eq!(scene.run().await, ["not_sent"], "{flags}");
                scene.forget_ids_of(&[x, y]).await;
            }

            // The second row is compared with the entries that the search for the first one has found.
            scene.file.edited_rows = Some(vec![2, 0]);
            assert_eq!(scene.run().await, ["not_sent", "approved"], "{flags}");
            assert_eq!((scene.check().get("conflicts"), scene.payments().len()), (3, 2), "{flags}");
        });
    }
}

#[test]
fn an_unpaid_invoice_that_takes_the_id_of_a_paid_one_is_a_conflict() {
    scripted("an_unpaid_invoice", resume_edited_invoices);
}

#[test]
fn a_forgotten_line_that_was_paid_without_its_reference_is_not_paid_again() {
    let [x, ..] = accounts();
    play(vec![sale(&[x], 5)], "", async |scene| {
        scene.run().await;
        scene.forget_ids_of(&[x]).await;

        scene.file.lines[0].has_reference = true;
        assert_eq!(scene.run().await, ["approved"]);
        scene.check();
    });
}

#[test]
fn a_forgotten_line_has_the_amounts_and_the_refunds_of_a_remembered_one() {
    let [x, y, shop] = accounts();
    play(vec![sale(&[x], 10), sale(&[x, y], OPENING)], "", async |scene| {
        scene.run().await;
        for (line, payer) in scene.file.outputs[0].lines.iter().zip([x, y]) {
            let id = line["id"].as_str().unwrap().parse().unwrap();
            scene.bank.send(&Order::refund(id, shop, payer, Amount::new(3))).await.unwrap();
        }
        scene.run().await;
        scene.forget_ids_of(&[x, y]).await;
        scene.run().await;

        let [_, remembered, forgotten] = &scene.file.outputs[..] else { panic!("{:?}", scene.file) };
        assert!(remembered.lines.iter().all(|line| line["refunded"] == 3), "{remembered:?}");
        assert_eq!(forgotten.lines, remembered.lines);
    });
}

/// Resumes a line that waits under its second id, while its site reconnects and fetches the money from another one.
async fn resume_a_line_that_waits_under_a_later_id(scene: &mut Scene) {
    let [x, _, shop] = accounts();
    let [home, other, _] = sites();
    let forget_ids_up_to = async |scene: &mut Scene, after_ms| {
        for _ in 0..50 {
            let id = TransferId::from_parts(scene.file.outputs[0].run_id.unix_ms() + after_ms, scene.dice.0.wide());
            scene.bank.cancel_at(id, x, WITHIN).await.unwrap();
        }
    };

    // A refusal reveals the second id of the line, without using it.
    scene.file.lines = vec![sale(&[x], OPENING), sale(&[x], 7)];
    assert_eq!(scene.run().await, ["approved", "refused"]);
    let first: TransferId = scene.file.outputs[0].lines[1]["id"].as_str().unwrap().parse().unwrap();
    let second = TransferId::from_parts(first.unix_ms() + 1_000, first.into());
    forget_ids_up_to(scene, 1).await;

    // This is the request of a process that has renewed the id just before the outage.
    scene.cut_off(home).await;
    let request = Request { id: second, from: x, to: shop, amount: Amount::new(7), wait: Wait::Local };
    let waiting = scene.bank.transfer(request, Duration::from_secs(1)).await;
    assert!(matches!(waiting, Ok(Outcome::Unknown(_))), "{waiting:?}");
    scene.bank.send(&Order::pay(account("y", other), x, Amount::new(50)).to_at(other)).await.unwrap();
    forget_ids_up_to(scene, 5_001).await;

    let reconnect = async {
        sleep(Duration::from_secs(5)).await;
        scene.world.set(Set::Cut([].into())).await;
        pending::<()>().await;
    };
    scene.file.run(&mut scene.dice, "30s", reconnect).await;
    settle_all(&scene.world).await;

    assert_eq!(scene.outcomes(), ["approved"; 2]);
    assert_eq!(scene.file.outputs[1].lines[1]["id"], second.to_string());
    assert_eq!(scene.bank.whole_balance(x, ReadLevel::Fresh, WITHIN).await.unwrap().total, Amount::new(43));
}

#[test]
fn a_line_that_waits_under_a_later_id_is_paid_once_although_newer_ids_are_forgotten() {
    scripted("a_line_that_waits", || play(Vec::new(), "", resume_a_line_that_waits_under_a_later_id));
}
