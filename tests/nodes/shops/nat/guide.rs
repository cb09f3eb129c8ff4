//! Follows `docs/operations/chain.md` as it stands, with a network and a file system for each machine.

use super::chain::OFFICE;
use super::machines::{Machines, steps};

pub const GUIDE: &str = "docs/operations/chain.md";

#[tokio::test]
async fn the_guide_ends_with_an_offline_sale_a_checked_backup_and_no_warning() {
    let Some(mut machines) = Machines::install(&["north", "backup"]).await else { return };

    let [init] = steps(GUIDE, "Set up head office");
    machines.follow(init).await;
    let [invite, join] = steps(GUIDE, "Add a shop");
    machines.follow(invite).await;
    machines.carry("north.toml north.token /etc/paxbank/bank.pem", "north").await;
    machines.follow(join).await;

    assert_eq!(machines.readable_by_service("hq").await, "access.toml bank.pem hq.pem hq.toml");

    let [expiry, cards, import] = steps(GUIDE, "Import your cards");
    machines.follow(expiry).await;
    std::fs::write(machines.chain.file(OFFICE, "cards.csv"), cards).unwrap();
    machines.follow(import).await;

    let [online, offline, back] = steps(GUIDE, "Sell at the counter");
    machines.follow(online).await;
    machines.until("north", "paxbank accounts card-1001 | grep 25.00").await;
    machines.chain.shops["north"].disconnect();
    machines.follow(offline).await;
    machines.chain.shops["north"].connect();
    machines.until("hq", "paxbank payments --reference N-3 | grep sales@north").await;
    machines.until("north", "paxbank debts float | grep 'is owed nothing'").await;
    machines.follow(back).await;

    let [backup, check] = steps(GUIDE, "Back up the history");
    machines.carry("/etc/paxbank/backup.pem", "backup").await;
    machines.follow(backup).await;
    machines.until("backup", "cat log; grep -q N-3 /var/lib/paxbank/bank.jsonl").await;
    machines.follow(check).await;

    let [remove_key, doctor] = steps(GUIDE, "Put the CA key in a safe place");
    machines.follow(remove_key).await;
    machines.until("hq", "paxbank doctor | tee findings; grep -q 'warnings: 0' findings").await;
    machines.follow(doctor).await;
}
