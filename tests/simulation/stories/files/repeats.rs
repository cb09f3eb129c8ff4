//! Schedules for repeating a file or one of its lines, which random faults rarely produce.

use super::scene::{Scene, accounts, play, sale};
use super::*;
use crate::campaign::scripted;

#[test]
fn a_named_run_is_continued_after_its_ids_are_forgotten() {
    let [x, y, shop] = accounts();
    let with_list = Line { has_reference: true, ..sale(&[x, y], 2 * OPENING) };
    for flags in ["--together", "--together --at B"] {
        play(vec![sale(&[x], 1), with_list.clone()], flags, async |scene| {
            assert_eq!(scene.run().await, ["refused"; 2], "{flags}");
            scene.bank.send(&Order::all(shop, x)).await.unwrap();

            for _ in 0..2 {
                scene.forget_ids_of(&[x, y]).await;
                assert_eq!(scene.run().await, ["approved"; 2], "{:?}", scene.file);
            }
            assert_eq!(scene.check().get("lines paid together"), 2);
        });
    }
}

/// Runs a file at a site that then cannot settle, and again at a site that the client reaches too.
async fn repeat_at_another_site(scene: &mut Scene) {
    let [x, y, _] = accounts();
    let [home, other, _] = sites();
    scene.bank.send(&Order::pay(y, x, Amount::new(50)).to_at(other)).await.unwrap();
    settle_all(&scene.world).await;

    scene.cut_off(home).await;
    scene.file.lines = vec![sale(&[x], 5)];
    scene.file.run(&mut scene.dice, "1s", pending::<()>()).await;
    scene.file.lines.push(sale(&[x], 7));
    scene.file.flags = vec![format!("--at={other}"), "--alone".into()];
    scene.file.run(&mut scene.dice, "1s", pending::<()>()).await;
    assert_eq!(scene.outcomes(), ["approved"; 2]);

    scene.heal().await;
    sleep(WITHIN).await;
    settle_all(&scene.world).await;
    scene.check();
}

#[test]
fn a_local_run_does_not_send_a_row_that_another_site_has_paid() {
    scripted("a_local_run", || play(Vec::new(), "", repeat_at_another_site));
}

/// Sends a line again within its process, while it waits for money at an offline home that decides other lines.
async fn resend_a_waiting_line(scene: &mut Scene) {
    let [x, y, shop] = accounts();
    scene.file.lines = vec![sale(&[y], 1), sale(&[x], OPENING + 10), sale(&[y], 2)];
    scene.cut_off(x.home()).await;
    scene.file.run(&mut scene.dice, "1s", pending::<()>()).await;
    assert_eq!(scene.outcomes(), ["approved", "unknown", "approved"]);

    // The payer gets enough for two payments.
    for source in [shop, account("float", x.home())] {
        scene.bank.send(&Order::pay(source, x, Amount::new(OPENING))).await.unwrap();
    }
    scene.heal().await;
    sleep(WITHIN).await;
    settle_all(&scene.world).await;
    assert_eq!(scene.payments()[&scene.file.note(1)].len(), 1, "a line is paid twice");
}

#[test]
fn a_line_without_a_reference_keeps_its_id_while_its_site_may_have_it() {
    scripted("a_line_without_a_reference", || play(Vec::new(), "--no-reference --window=16", resend_a_waiting_line));
}
