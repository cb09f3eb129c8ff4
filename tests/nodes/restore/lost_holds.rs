//! Tests that `members lost` leads to the holds and charges that a lost store had approved.

use crate::common::bank::{Bank, Stores};
use crate::common::commands::succeeds;
use crate::common::proxy::Way;

/// Holds money of C for B, and returns the id of the hold.
async fn hold(bank: &Bank, arguments: &str) -> String {
    succeeds(bank, &format!("hold C B {arguments} --wait local")).await["id"].as_str().unwrap().to_owned()
}

/// Replaces the store of C, and returns the table of its lost approvals.
async fn lose_store(bank: &mut Bank) -> String {
    bank.kill("C").await;
    bank.set_around("C", Way::Open);
    let old = bank.store_directory("C.old");
    std::fs::rename(bank.store_directory("C"), &old).unwrap();
    bank.run("C").await;
    succeeds(bank, "members replace C --yes --deadline 50s").await;
    let listed = bank.paxbank(&["members", "lost", "--store", &format!("redb:{}", old.display())]).await;
    String::from_utf8(listed.stdout).unwrap()
}

/// Runs a table of lost approvals, and returns the exit status.
async fn replay(bank: &Bank, table: &str) -> i32 {
    let file = bank.store_directory("lost.csv");
    std::fs::write(&file, table).unwrap();
    bank.json(&["run", file.to_str().unwrap()]).await.0
}

#[tokio::test]
async fn the_listed_rows_repeat_what_became_of_each_hold() {
    let mut bank = Bank::start(Stores::Redb, 10_000).await;
    let mut settled = Vec::new();
    for _ in 0..5 {
        settled.push(hold(&bank, "100").await);
    }
    for command in ["open promo@C", "transfer C plan@C 10 --open", "transfer C pack@C 10 --open"] {
        succeeds(&bank, command).await;
    }
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    let change = async |old: &str, amount: u64| hold(&bank, &format!("{amount} --instead-of {old}")).await;
    let charge =
        async |id: &str, amount: u64| succeeds(&bank, &format!("transfer C B {amount} --from-hold {id}")).await;
    let release = async |id: &str| succeeds(&bank, &format!("release {id} C")).await;
    // Settled holds: changed twice, raised and charged, changed and released, charged, released.
    change(&change(&settled[0], 150).await, 170).await;
    charge(&change(&settled[1], 300).await, 230).await;
    release(&change(&settled[2], 50).await).await;
    charge(&settled[3], 7).await;
    release(&settled[4]).await;
    // Lost holds: changed, charged, released.
    change(&hold(&bank, "20").await, 21).await;
    charge(&hold(&bank, "40").await, 30).await;
    release(&hold(&bank, "60").await).await;
    // A hold and its charge over a list: the first payer holds nothing, and the charge does not need the last.
    let listed = succeeds(&bank, "hold promo@C,plan@C,pack@C B 15 --reference call --wait local").await;
    succeeds(&bank, &format!("charge {} 4 --at C --reference call", listed["id"].as_str().unwrap())).await;

    let listed = lose_store(&mut bank).await;
    assert_eq!(replay(&bank, &listed).await, 0, "{listed}");
    let balance = succeeds(&bank, "balance C --read fresh").await;
    assert_eq!([&balance["total"], &balance["held"]], [10_000 - 230 - 7 - 30 - 20, 170 + 21], "{listed}");
    for (account, total) in [("plan@C", 6), ("pack@C", 10)] {
        let balance = succeeds(&bank, &format!("balance {account}")).await;
        assert_eq!([&balance["total"], &balance["held"]], [total, 0], "{listed}");
    }
}

/// Pays three steps of 20, and returns the id of the last rest.
async fn pay_steps(bank: &Bank, mut hold: String) -> String {
    for number in 1..=3 {
        let step = succeeds(bank, &format!("charge {hold} 20 --keep --at C --reference step-{number}")).await;
        hold = step["rest_hold"].as_str().unwrap().to_owned();
    }
    hold
}

#[tokio::test]
async fn l19_lost_steps_of_several_payers_are_paid_once() {
    let mut bank = Bank::start(Stores::Redb, 10_000).await;
    let jobs = ["replayed", "repeated", "charged", "released"];
    let mut holds = Vec::new();
    for job in jobs {
        succeeds(&bank, &format!("transfer C {job}-plan@C 30 --open")).await;
        succeeds(&bank, &format!("transfer C {job}-pack@C 100 --open")).await;
        let hold = succeeds(&bank, &format!("hold {job}-plan@C,{job}-pack@C B 100")).await;
        holds.push(hold["id"].as_str().unwrap().to_owned());
    }
    succeeds(&bank, "freeze replayed-pack@C").await;
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    for hold in &holds {
        pay_steps(&bank, hold.clone()).await;
    }
    let table = lose_store(&mut bank).await;

    pay_steps(&bank, holds[1].clone()).await;
    succeeds(&bank, &format!("charge {} 25", holds[2])).await;
    succeeds(&bank, &format!("release {}", holds[3])).await;
    for _ in 0..2 {
        assert_eq!(replay(&bank, &table).await, 1, "the steps of the charged hold are refused: {table}");
    }
    pay_steps(&bank, holds[0].clone()).await;

    let mut figures = Vec::new();
    for account in jobs.into_iter().flat_map(|job| [format!("{job}-plan@C"), format!("{job}-pack@C")]) {
        let balance = succeeds(&bank, &format!("balance {account} --read fresh")).await;
        figures.push(["total", "held"].map(|field| balance[field].as_u64().unwrap_or_default()));
    }
    assert_eq!(figures, [[0, 0], [70, 40], [0, 0], [70, 40], [5, 0], [100, 0], [0, 0], [70, 0]], "{table}");
}
