//! Tests of shops that sell on while their voters are lost and restored (B8).

use paxos_banking::client::{Gaps, State};

use super::Shops;
use crate::common::bank::node;

#[tokio::test]
async fn b8_shops_of_a_lost_bank_stop_and_one_command_brings_each_back_with_its_sales() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.load("card@S", 50).await;
    bank.ok("open sales@S").await;
    bank.ok("export chain.jsonl").await;
    // The backup lacks the shop T, its customer, and a sale that needs her.
    bank.add("T").await;
    for command in ["open guest@T", "transfer A guest@T 9 --at T --wait settled", "transfer guest@T sales@S 7 --at S"] {
        bank.ok(command).await;
    }
    let file = format!("--restored={}", bank.directory.path().join("restored.jsonl").display());
    bank.ends("restore chain.jsonl --continue --voters A --out restored.jsonl", 0, "with their stores: S.").await;
    bank.kill(&["A"]).await;
    let sale = "transfer card@S sales@S 5 --at S --alone --reference R-1";
    bank.ok(sale).await;

    std::fs::remove_dir_all(bank.directory.path().join("A")).unwrap();
    bank.run("A", &[&file]).await;
    bank.nodes["A"].logged("S belongs to bank").await;
    bank.nodes["S"].logged("paxbank members replace S brings it back").await;
    bank.until("S", |status| status.state == State::Stopped).await;
    bank.until("A", |status| {
        status.state == State::Ready && status.peers.values().filter(|peer| peer.returns).count() == 2
    })
    .await;
    let doctor = bank.ends("doctor", 1, "members replace T brings it back").await;
    assert!(doctor.contains("members replace S brings it back") && !doctor.contains("is off"), "{doctor}");

    bank.ends("members replace S", 1, "approvals of the lost bank are missing: 1,").await;
    assert_eq!(bank.json("balance sales@S").await["settled"], 5);
    // The shop goes on after a crash, with the settings of the lost bank.
    bank.kill(&["S"]).await;
    bank.ends("members replace T", 0, "is settled in this one").await;
    bank.run("S", &[]).await;
    bank.until("S", |status| status.state == State::Ready && status.reason.is_none()).await;
    bank.ok(sale).await;
    for (account, total) in [("sales@S", 12), ("card@S", 45), ("guest@T", 2)] {
        assert_eq!(bank.json(&format!("balance {account}")).await["total"], total, "{account}");
    }
    bank.ok("doctor").await;
}

#[tokio::test]
async fn b8_a_shop_repeats_its_sales_and_its_refunds_for_others_before_it_sells() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.load("card@S", 50).await;
    bank.load("sales@S", 20).await;
    bank.ok("open sales@A").await;
    let sale = bank.new_id();
    bank.ok(&format!("transfer card@S sales@A 10 --id {sale} --wait settled")).await;
    bank.ok("export chain.jsonl").await;
    bank.ok(&format!("transfer sales@S card@S 4 --for {sale} --at S --alone")).await;
    bank.ok("transfer card@S sales@S 44").await;
    let file = format!("--restored={}", bank.directory.path().join("restored.jsonl").display());
    bank.ok("restore chain.jsonl --continue --voters A --out restored.jsonl").await;
    bank.kill(&["A"]).await;
    std::fs::remove_dir_all(bank.directory.path().join("A")).unwrap();
    bank.run("A", &[&file]).await;
    bank.until("A", |status| status.state == State::Ready && status.peers.values().any(|peer| peer.returns)).await;

    // The backup still has 40 on the card.
    let impatient_customer = async {
        loop {
            let (status, output) = bank.paxbank("transfer card@S sales@S 1 --at S --alone").await;
            assert_ne!(status, 0, "{output}");
        }
    };
    tokio::select! {
        _ = bank.ends("members replace S", 0, "is settled in this one") => {}
        () = impatient_customer => {}
    }
    for (account, total) in [("sales@A", 10), ("sales@S", 60), ("card@S", 0)] {
        assert_eq!(bank.json(&format!("balance {account}")).await["total"], total, "{account}");
    }
}

#[tokio::test]
async fn r19_a_refund_that_returns_before_its_sale_is_unknown_and_then_made_once() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.add("T").await;
    bank.load("card@S", 50).await;
    bank.load("sales@T", 20).await;
    bank.ok("open sales@S").await;
    bank.ok("export chain.jsonl").await;
    let [sale, refund, cancelled] = [(); 3].map(|()| bank.new_id());
    bank.ok(&format!("transfer card@S sales@S 30 --id {sale} --wait settled")).await;
    let refund_at_t = format!("transfer sales@T card@S 10 --for {sale} --at T --alone --id {refund}");
    bank.ok(&refund_at_t).await;
    bank.ok(&format!("cancel {cancelled} card@S --at S")).await;
    let file = format!("--restored={}", bank.directory.path().join("restored.jsonl").display());
    bank.ok("restore chain.jsonl --continue --voters A --out restored.jsonl").await;
    bank.kill(&["A"]).await;
    std::fs::remove_dir_all(bank.directory.path().join("A")).unwrap();
    bank.run("A", &[&file]).await;
    bank.until("A", |status| {
        status.state == State::Ready && status.peers.values().filter(|peer| peer.returns).count() == 2
    })
    .await;

    bank.ends("members replace T", 1, "approvals of the lost bank are missing").await;
    for command in [&refund_at_t, &format!("cancel {refund} sales@T --at T")] {
        bank.ends(command, 4, "may still be repeated").await;
    }
    bank.ends("members replace S", 0, "is settled in this one").await;
    bank.until("T", |status| status.reason.is_none()).await;
    bank.ok(&refund_at_t).await;
    // A shop that has repeated everything knows that it has not approved any other id.
    bank.ends(&format!("transfer card@S sales@S 1 --id {cancelled}"), 1, "refused").await;

    let mut files = std::fs::read_dir(bank.directory.path().join("T")).unwrap().map(|file| file.unwrap().path());
    let old = files.find(|path| path.to_string_lossy().contains("T.lost-")).unwrap();
    let table = bank.ok(&format!("members lost --store redb:{}", old.display())).await;
    std::fs::write(bank.directory.path().join("lost.csv"), table).unwrap();
    bank.ends("run lost.csv", 0, " 0 refused").await;
    assert_eq!(bank.json("balance card@S --read fresh").await["total"], 50 - 30 + 10);
}

#[tokio::test]
async fn a7_totals_are_incomplete_at_every_site_while_a_shop_has_sales_to_replay() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.add("T").await;
    bank.ok("open card@S").await;
    bank.ok("open sales@S --wait settled").await;
    bank.ok("export chain.jsonl").await;
    // The backup lacks the top-up, so the shop cannot replay its sale.
    let top_up = "transfer A card@S 9 --wait settled";
    bank.ok(top_up).await;
    bank.ok("transfer card@S sales@S 7 --wait settled").await;
    let file = format!("--restored={}", bank.directory.path().join("restored.jsonl").display());
    bank.ok("restore chain.jsonl --continue --voters A --out restored.jsonl").await;
    bank.kill(&["A"]).await;
    std::fs::remove_dir_all(bank.directory.path().join("A")).unwrap();
    bank.run("A", &[&file]).await;
    bank.until("A", |status| {
        status.state == State::Ready && status.peers.values().filter(|peer| peer.returns).count() == 2
    })
    .await;
    bank.ends("members replace T", 0, "is settled in this one").await;
    bank.ends("members replace S", 1, "approvals of the lost bank are missing").await;

    for site in ["A", "S", "T"] {
        bank.until(site, |status| {
            status.peers_up.len() == 2 && Gaps::of(status).is_some_and(|gaps| gaps.not_heard == [node("S")].into())
        })
        .await;
    }
    let period = "--from 2000-01-01 --to 2099-12-31";
    for command in ["payments --group-by cashier", "report", "clearing", "journal"] {
        let incomplete = bank.json_with_status(&format!("{command} {period}"), 4).await["incomplete"].take();
        assert_eq!(incomplete["not_heard"], serde_json::json!(["S"]), "{command}");
        assert_eq!(incomplete["message"], "sales of S that a restore has lost are not replayed yet", "{command}");
    }

    bank.kill(&["S"]).await;
    for site in ["A", "T"] {
        bank.until(site, |status| status.peers_up.len() == 1).await;
    }
    bank.ends("doctor", 0, "warning  site S: has not replayed the sales that a restore has lost").await;
    bank.run("S", &[]).await;

    bank.ok(top_up).await;
    for site in ["A", "S", "T"] {
        bank.until(site, |status| Gaps::of(status).is_none()).await;
    }
    assert_eq!(bank.json("balance sales@S").await["settled"], 7);
}
