//! Tests that `members lost` and `run` lead to the balances and states that a lost store had.

mod metadata;
mod packs;
mod random;
mod refills;
mod renewals;

use paxos_banking::types::TransferId;
use serde_json::{Value, json};

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::commands::{run_json, succeeds};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;

async fn all_succeed(bank: &Bank, commands: &[&str]) {
    for command in commands {
        succeeds(bank, command).await;
    }
}

/// Runs a command that must be approved, and returns its id.
async fn id_of(bank: &Bank, command: &str) -> String {
    succeeds(bank, command).await["id"].as_str().unwrap().to_owned()
}

fn path(bank: &Bank, name: &str) -> String {
    bank.store_directory(name).display().to_string()
}

/// Settles everything, and cuts C off.
async fn cut_off(bank: &Bank) {
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;
}

/// Kills C, and moves its store to `old`.
async fn lose_store(bank: &mut Bank) {
    bank.kill("C").await;
    bank.set_around("C", Way::Open);
    std::fs::rename(bank.store_directory("C"), bank.store_directory("old")).unwrap();
}

async fn replace_store(bank: &mut Bank) {
    lose_store(bank).await;
    bank.run("C").await;
    succeeds(bank, "members replace C --yes --deadline 50s").await;
    bank.all_ready().await;
}

async fn back_up(bank: &Bank) {
    bank.settled().await;
    succeeds(bank, &format!("export {}", path(bank, "bank.jsonl"))).await;
}

/// Loses all stores, and restores the bank from its backup. The store of C turns up as `old`.
async fn restore(bank: &mut Bank) {
    lose_store(bank).await;
    for name in ["A", "B"] {
        bank.kill(name).await;
        std::fs::remove_dir_all(bank.store_directory(name)).unwrap();
    }
    let [backup, restored] = ["bank.jsonl", "restored.jsonl"].map(|name| path(bank, name));
    succeeds(bank, &format!("restore {backup} --continue --voters A,B,C --out {restored}")).await;
    for name in NAMES {
        bank.run_with(name, &[bank.arguments(name), vec!["--restored".to_owned(), restored.clone()]].concat()).await;
    }
    bank.all_ready().await;
}

/// Writes the lost approvals into `lost.csv`, and returns them.
async fn list(bank: &Bank) -> String {
    let listed = bank.paxbank(&["members", "lost", "--store", &format!("redb:{}", path(bank, "old"))]).await;
    assert!(listed.status.success(), "{listed:?}");
    std::fs::write(path(bank, "lost.csv"), &listed.stdout).unwrap();
    String::from_utf8(listed.stdout).unwrap()
}

/// Runs `lost.csv`, and returns the codes of the refused rows.
async fn run_list(bank: &Bank) -> Vec<Value> {
    let (status, ran) = run_json(bank, &format!("run {}", path(bank, "lost.csv"))).await;
    assert_eq!(status, i32::from(ran["refused"] != 0), "{ran}");
    let refused = ran["transfers"].as_array().unwrap().iter().filter(|row| row["outcome"] == "refused");
    refused.map(|row| row["reason"]["code"].clone()).collect()
}

/// Runs `lost.csv` as two operators would. No row may be refused.
async fn run_list_twice(bank: &Bank, listed: &str) {
    for _ in 0..2 {
        assert_eq!(run_list(bank).await, [""; 0], "{listed}");
    }
}

async fn balances<const N: usize>(bank: &Bank, field: &str, accounts: [&str; N]) -> [Value; N] {
    let mut values = Vec::new();
    for account in accounts {
        values.push(succeeds(bank, &format!("balance {account} --read fresh")).await[field].clone());
    }
    values.try_into().unwrap()
}

#[tokio::test]
async fn a_payment_of_several_payers_stays_one_payment_with_its_parts_and_refunds() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    all_succeed(&bank, &["open promo@A", "open ann@A", "open gift@C", "open bob@C", "transfer A promo@A 100"]).await;
    all_succeed(&bank, &["transfer C promo@A 10 --to-at C", "transfer C ann@A 50 --to-at C"]).await;
    all_succeed(&bank, &["transfer C gift@C 10", "transfer C bob@C 50"]).await;
    cut_off(&bank).await;
    // The site cannot reach most of the promotion, which a new division would use first.
    let call = id_of(&bank, "transfer promo@A,ann@A C 35 --at C --alone --reference call-1").await;
    succeeds(&bank, &format!("transfer C promo@A,ann@A 28 --for {call} --at C --to-at C --alone")).await;
    let sale = id_of(&bank, "transfer gift@C,bob@C C 30").await;
    succeeds(&bank, &format!("transfer C gift@C,bob@C 25 --for {sale}")).await;
    replace_store(&mut bank).await;
    // The gift is spent by now, so its owner pays all of his sale.
    succeeds(&bank, "transfer gift@C B 10").await;

    let listed = list(&bank).await;
    assert_eq!(listed.lines().count(), 5, "one row for each payment:\n{listed}");
    assert!(listed.contains("\n\"promo..A@C,ann..A@C\",C,35,call-1,"), "{listed}");
    run_list_twice(&bank, &listed).await;
    assert_eq!(balances(&bank, "total", ["promo@A", "ann@A", "gift@C", "bob@C"]).await, [103, 50, 0, 45]);

    let retry = succeeds(&bank, "transfer promo@A,ann@A C 35 --at C --alone --reference call-1").await;
    let parts: Vec<_> = retry["parts"].as_array().unwrap().iter().map(|part| &part["amount"]).collect();
    assert_eq!(json!([parts, retry["refunded"]]), json!([[10, 25], 28]), "{retry}");
    assert_eq!(retry["paid_before"], call);
    succeeds(&bank, &format!("transfer C promo@A,ann@A 7 --for {call} --wait settled")).await;
    assert_eq!(balances(&bank, "total", ["promo@A", "ann@A"]).await, [110, 50]);
}

#[tokio::test]
async fn r19_a_lost_id_is_unknown_until_its_row_is_repeated_with_its_time() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    all_succeed(&bank, &["open card@C", "transfer C card@C 50"]).await;
    cut_off(&bank).await;
    // The reference raises the format level to one at which entries have times.
    let invoice = id_of(&bank, "transfer card@C C 10 --reference R-1").await;
    let sale = id_of(&bank, "transfer card@C C 30").await;
    let time = succeeds(&bank, &format!("outcome {sale} card@C --at C")).await["time_ms"].clone();
    succeeds(&bank, &format!("transfer C card@C 4 --for {invoice}")).await;
    lose_store(&mut bank).await;
    succeeds(&bank, "members remove C --heir B --yes --deadline 50s").await;
    let retry = format!("transfer card@C C 30 --id {sale}");
    for command in [&retry, &format!("cancel {sale} card@C"), &format!("outcome {sale} card@C")] {
        let (status, answer) = run_json(&bank, command).await;
        assert_eq!((status, &answer["reason"]["code"]), (4, &json!("expired")), "{command}: {answer}");
    }
    // The customer pays the invoice again, and still gets her refund.
    succeeds(&bank, "transfer card@C C 10 --reference R-1").await;

    run_list_twice(&bank, &list(&bank).await).await;
    assert_eq!(id_of(&bank, &retry).await, sale);
    assert!(time.is_u64() && succeeds(&bank, &format!("outcome {sale} card@C")).await["time_ms"] == time);
    succeeds(&bank, &format!("transfer C card@C 1 --for {sale}")).await;
    assert_eq!(balances(&bank, "total", ["card@C"]).await, [50 - 30 - 10 + 4 + 1]);
}

#[tokio::test]
async fn lines_that_a_continued_run_has_paid_again_are_not_replayed() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    let [wages, order] = ["wages.txt", "order.txt"].map(|name| path(&bank, name));
    std::fs::write(&wages, "(C, A, 1)\n(C, A, 1)\n").unwrap();
    std::fs::write(&order, "(C, A, 10)\n(C, B, 20)\n").unwrap();
    succeeds(&bank, "upgrade").await;
    cut_off(&bank).await;

    let commands = [format!("run {wages} --reference wages"), format!("run {order} --together --reference order")];
    for command in &commands {
        succeeds(&bank, command).await;
    }
    let lost = succeeds(&bank, "transfer C A 1").await;
    replace_store(&mut bank).await;
    for command in &commands {
        succeeds(&bank, command).await;
    }

    // Release 0.17.0 paid a line again under an id that differs only in its time, by whole seconds.
    let id_of = |answer: &Value| answer["id"].as_str().unwrap().parse::<TransferId>().unwrap();
    let lost = id_of(&lost);
    let accepted = id_of(&succeeds(&bank, "transfer C B 5").await);
    let later_ms = lost.unix_ms() + (accepted.unix_ms() - lost.unix_ms() + 1).next_multiple_of(1_000);
    succeeds(&bank, &format!("transfer C A 1 --id {}", TransferId::from_parts(later_ms, lost.into()))).await;

    run_list_twice(&bank, &list(&bank).await).await;
    assert_eq!(balances(&bank, "total", NAMES).await, [1_013, 1_025, 962]);
}

#[tokio::test]
async fn a_run_at_another_site_skips_the_ids_that_a_new_store_of_the_home_rejects() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    all_succeed(&bank, &["open ann@C", "transfer C ann@C 50 --reference top-up", "transfer ann@C B 1 --at B"]).await;
    bank.settled().await;
    replace_store(&mut bank).await;

    for (name, flags) in [("lines", ""), ("group", " --together")] {
        let file = path(&bank, &format!("{name}.csv"));
        std::fs::write(&file, format!("from,to,amount,reference\nann@C,A,3,{name}-1\nann@C,A,4,{name}-2\n")).unwrap();
        for _ in 0..2 {
            succeeds(&bank, &format!("run {file} --at B{flags}")).await;
        }
    }
    assert_eq!(balances(&bank, "total", ["ann@C"]).await, [50 - 1 - 2 * 7]);
}

#[tokio::test]
async fn an_heir_freezes_a_stolen_card_and_pays_out_what_the_lost_site_had_paid_out() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    let card = "919108f7-52d1-4320-9bac-f847db4148a8@A";
    all_succeed(&bank, &[&format!("open {card}"), "open unseen@A", &format!("transfer A {card} 20")]).await;
    all_succeed(&bank, &[&format!("transfer C {card} 50 --to-at C"), "open topped@A"]).await;
    cut_off(&bank).await;
    succeeds(&bank, &format!("transfer {card} C 30 --at C --alone --reference R-1")).await;
    for command in [
        &format!("freeze {card} --at C --wait local"),
        "freeze unseen@A --at C --wait local",
        "transfer C topped@A 9 --at C --to-at C --alone",
        "open new@C --wait local",
        "freeze new@C --at C --wait local",
        &format!("transfer {card} new@C --all --at C --alone"),
    ] {
        succeeds(&bank, command).await;
    }
    lose_store(&mut bank).await;
    succeeds(&bank, "members remove C --heir B --yes --deadline 50s").await;

    run_list_twice(&bank, &list(&bank).await).await;
    assert_eq!(balances(&bank, "total", [card, "new@C", "topped@A"]).await, [20, 20, 9]);
    assert_eq!(balances(&bank, "state", [card, "unseen@A", "new@C"]).await, ["frozen"; 3]);
    // The new card still stands in for the stolen one.
    let sale = bank.client().referred("R-1", PATIENCE).await.unwrap().told[0].id;
    succeeds(&bank, &format!("transfer C new@C 5 --for {sale}")).await;
}

#[tokio::test]
async fn decisions_since_the_loss_stand_and_a_refused_row_can_be_tried_again() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    all_succeed(&bank, &["open card@C", "open ann@C", "transfer C ann@C 50"]).await;
    let [released, charged] = [id_of(&bank, "hold C B 100").await, id_of(&bank, "hold C B 200").await];
    cut_off(&bank).await;
    all_succeed(&bank, &["freeze card@C --at C --wait local", "reopen card@C --at C --wait local"]).await;
    succeeds(&bank, "transfer ann@C A 40").await;
    succeeds(&bank, &format!("transfer C B 70 --from-hold {released}")).await;
    succeeds(&bank, &format!("transfer C B 150 --from-hold {charged}")).await;
    succeeds(&bank, "hold C A 11 --wait local").await;
    replace_store(&mut bank).await;
    let again = format!("transfer C B 150 --from-hold {charged}");
    all_succeed(&bank, &["freeze card@C", "transfer ann@C A 20", &format!("release {released} C"), &again]).await;

    let listed = list(&bank).await;
    let (status, _) = run_json(&bank, &format!("run {} --up-to", path(&bank, "lost.csv"))).await;
    assert_eq!(status, 2, "the rows are made as they were");
    let preview = succeeds(&bank, &format!("run {} --dry-run", path(&bank, "lost.csv"))).await;
    assert_eq!(preview["transfers"].as_array().unwrap().len(), 6, "{preview}");
    assert_eq!(balances(&bank, "held", ["C"]).await, [0], "nothing is sent");
    assert_eq!(run_list(&bank).await, ["insufficient_funds", "not_held"], "{listed}");
    assert_eq!(balances(&bank, "state", ["card@C"]).await, ["frozen"]);
    let hold = succeeds(&bank, "holds C").await["holds"][0]["id"].as_str().unwrap().to_owned();
    all_succeed(&bank, &[&format!("release {hold} C"), "transfer A ann@C 10 --wait settled"]).await;
    assert_eq!(run_list(&bank).await, ["not_held"]);
    assert_eq!(balances(&bank, "total", ["ann@C", "B"]).await, [0, 1_000 + 70 + 150]);
    assert_eq!(balances(&bank, "held", ["C"]).await, [0], "the hold is not made a third time");
}

#[tokio::test]
async fn after_a_restore_new_money_and_the_entries_of_all_sites_above_the_fork_come_back() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    all_succeed(&bank, &["open card@A", "transfer C card@A 50 --to-at C"]).await;
    back_up(&bank).await;
    all_succeed(&bank, &["unit PTS:0 --for pts-* --yes", "open pts-shop@B", "open pts-ann@A"]).await;
    succeeds(&bank, "supply 500 --at pts-shop@B").await;
    let sale = id_of(&bank, "transfer pts-shop@B pts-ann@A 80 --wait settled").await;
    succeeds(&bank, &format!("transfer pts-ann@A pts-shop@B 30 --for {sale}")).await;
    // C sells before it has the freeze, and its sale is settled after it.
    cut_off(&bank).await;
    succeeds(&bank, "freeze card@A --at A").await;
    let sale = id_of(&bank, "transfer card@A C 15 --at C --alone").await;
    bank.set_around("C", Way::Open);
    bank.all_ready().await;
    all_succeed(&bank, &["open new@B", "transfer card@A new@B --all --wait settled"]).await;
    succeeds(&bank, &format!("transfer C new@B 5 --for {sale}")).await;
    bank.settled().await;
    restore(&mut bank).await;

    let (status, error) = run_json(&bank, &format!("members lost --store redb:{}", path(&bank, "old"))).await;
    assert!(status == 2 && error.to_string().contains("paxbank unit PTS:0 --for 'pts-*'"), "{error}");
    succeeds(&bank, "unit PTS:0 --for pts-* --yes").await;
    run_list_twice(&bank, &list(&bank).await).await;
    assert_eq!(balances(&bank, "total", ["pts-shop@B", "pts-ann@A", "card@A", "new@B"]).await, [450, 50, 0, 40]);
    assert_eq!(balances(&bank, "state", ["card@A"]).await, ["frozen"]);
}
