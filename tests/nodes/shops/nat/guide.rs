//! Follows `docs/operations/chain.md` as it stands, with a network and a file system for each machine.

use super::chain::OFFICE;
use super::machines::{Machines, steps};

pub const GUIDE: &str = "docs/operations/chain.md";
const RECIPES: &str = "docs/operations/head-office.md";
const RESTORE: &str = "docs/operations/backup.md";

#[tokio::test]
async fn the_guide_sets_up_a_chain_that_outlives_head_office_and_then_all_voters() {
    let Some(mut machines) = Machines::install(&["north", "backup"]).await else { return };
    machines.install_voters().await;

    follow_guide(&mut machines).await;
    replace_token(&mut machines).await;
    lose_head_office(&mut machines).await;
    lose_all_voters(&mut machines).await;
}

/// Ends with an offline sale, three voters, a checked backup and no warning.
async fn follow_guide(machines: &mut Machines) {
    let [init] = steps(GUIDE, "Set up head office");
    machines.follow(init).await;
    let [invite, join] = steps(GUIDE, "Add a shop");
    machines.follow(invite).await;
    machines.carry("north.toml north.token /etc/paxbank/bank.pem", "north").await;
    machines.follow(join).await;

    assert_eq!(machines.readable_by_service("hq").await, "access.toml backup.env bank.pem hq.pem hq.toml targets.json");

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

    let [invite, admit] = steps(GUIDE, "Add two more voters");
    machines.follow(invite).await;
    machines.follow(&invite.replace("hq2", "hq3")).await;
    machines.follow(admit).await;

    let [backup, check] = steps(GUIDE, "Back up the history");
    machines.carry("/etc/paxbank/backup.pem /etc/paxbank/backup.env", "backup").await;
    machines.follow(backup).await;
    machines.until("backup", "cat log; grep -q N-3 /var/lib/paxbank/bank.jsonl").await;
    machines.follow(check).await;

    let [remove_key, doctor] = steps(GUIDE, "Put the CA key in a safe place");
    machines.follow(remove_key).await;
    machines.until("hq", "paxbank doctor | tee findings; grep -q 'warnings: 0' findings").await;
    machines.follow(doctor).await;
}

/// Replaces the manager's token, which a second voter and the shop must then reject.
async fn replace_token(machines: &mut Machines) {
    let has_status = |host: &str, status: u16| {
        let old_token = "--cacert ../north/bank.pem --oauth2-bearer $(cat ../office/old.token)";
        format!("curl -sS {old_token} -o /dev/null -w '%{{http_code}}' https://{host}:8080/v1/rights | grep {status}")
    };
    machines.ok("hq", "cp /etc/paxbank/manager.token old.token").await;
    let [replace] = steps(RECIPES, "Replace the manager's token");
    let output = machines.follow(replace).await;
    machines.until("hq", &has_status("hq.example", 401)).await;
    machines.ok("hq", &has_status("hq2.example", 200)).await;

    machines.copy_as_printed(&output).await;
    machines.until("hq", &has_status("hq2.example", 401)).await;
    machines.until("north", &has_status("192.168.1.10", 401)).await;

    let [copy] = steps(RECIPES, "Update the safe copy");
    machines.ok("hq", "mkdir /mnt/safe").await;
    machines.follow(copy).await;
}

/// Sells until the sale is settled, and the backup has it.
async fn settle_sale(machines: &Machines, reference: &str) {
    let sale = format!("paxbank transfer card-2001 sales 1.00 --reference {reference} --wait settled");
    machines.until("north", &sale).await;
    machines.until("backup", &format!("cat log; grep -q {reference} /var/lib/paxbank/bank.jsonl")).await;
}

async fn lose_head_office(machines: &mut Machines) {
    machines.replace("hq").await;
    settle_sale(machines, "N-4").await;

    // No settings but those of the backup name hq2 or hq3.
    let restarts = "hq2# systemctl restart paxbank@hq2
        hq3# systemctl restart paxbank@hq3
        north# systemctl restart paxbank@north
        backup# systemctl restart paxbank-backup@bank";
    machines.follow(restarts).await;
    settle_sale(machines, "N-5").await;

    // Head office knows no peer, so the others must find it, and it must tell the client of them.
    let comeback = "hq# cp -a /mnt/safe/. /etc/paxbank/
        hq# systemctl enable --now paxbank@hq
        hq# export PAXBANK_NODES=hq.example:8001 PAXBANK_IDENTITY=/etc/paxbank/admin.pem
        hq# paxbank members replace hq --yes --deadline 20s";
    machines.follow(comeback).await;
    machines.until("hq", "paxbank doctor | tee findings; grep -q 'problems: 0, warnings: 0' findings").await;
}

async fn lose_all_voters(machines: &mut Machines) {
    for voter in ["hq", "hq2", "hq3"] {
        machines.replace(voter).await;
    }
    machines.until("north", "paxbank transfer card-2001 sales 1.00 --reference N-6").await;

    let [_, restore, _, start, readmit] = steps(RESTORE, "Restore head office");
    machines.ok("hq", "cp ../backup/var/bank.jsonl .").await;
    machines.follow(&restore.replace(" north.jsonl south.jsonl", " --yes")).await;
    machines.follow(start).await;
    machines.until("hq", "paxbank doctor > findings || cat findings; grep -q 'brings it back with' findings").await;
    machines.follow(&readmit.lines().next().unwrap().replace("5m", "20s --yes")).await;

    let [admit, vote] = steps(RESTORE, "Restore several voters");
    machines.follow(admit).await;
    machines.follow(&admit.replace("hq2", "hq3")).await;
    machines.follow(vote).await;
    machines.restart_if_ended("backup").await;
    machines.until("hq", "paxbank doctor | tee findings; grep -q 'problems: 0, warnings: 0' findings").await;

    // The restored cluster has every sale, and survives the loss of head office again.
    machines.kill("hq").await;
    settle_sale(machines, "N-7").await;
    machines.until("north", "paxbank balance sales | grep 'can spend 12.50 EUR'").await;
}
