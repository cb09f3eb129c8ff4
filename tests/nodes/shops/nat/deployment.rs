//! Follows `docs/operations/deployment.md` as it stands, and then restores its three voters from the backup.

use super::guide::RESTORE;
use super::machines::{Machines, steps};
use crate::manual::markdown::page;

const GUIDE: &str = "docs/operations/deployment.md";

/// Returns a block with the prompts and addresses of the machines that stand in for those of the guide.
fn on_machines(block: &str) -> String {
    let prompts = [("you$ ", "you# "), ("A# ", "hq# "), ("B# ", "hq2# "), ("C# ", "hq3# ")];
    let hosts = [("10.0.0.2", "hq2.example"), ("10.0.0.3", "hq3.example"), ("10.0.0.4", "backup.example")];
    prompts.iter().chain(&hosts).fold(block.to_owned(), |block, (old, new)| block.replace(old, new))
}

/// Returns a block of the restore with the node names of this guide. Prompts and hosts stay as they are.
fn with_node_names(block: &str) -> String {
    let names = [("hq2", "B"), ("hq3", "C"), ("hq", "A")];
    let renamed = names.iter().fold(block.to_owned(), |block, (old, new)| block.replace(old, new));
    names.iter().fold(renamed, |block, (old, new)| {
        block
            .replace(&format!("{new}#"), &format!("{old}#"))
            .replace(&format!("{new}.example"), &format!("{old}.example"))
    })
}

#[tokio::test]
async fn the_guide_deploys_three_voters_that_outlive_the_first_and_are_restored() {
    let Some(mut machines) = Machines::install(&["you", "backup"]).await else { return };
    machines.install_voters().await;

    let [init] = steps(GUIDE, "Create the first node");
    let [token] = steps(GUIDE, "Give your application a token");
    let [invite, admit] = steps(GUIDE, "Add two more voters");
    let [pay] = steps(GUIDE, "Make a payment");
    let [backup, check] = steps(GUIDE, "Back up the history");
    let invite_c = invite.replace('B', "C").replace("10.0.0.2", "10.0.0.3");
    for block in [init, token, invite, &invite_c, admit, pay, backup] {
        machines.follow(&on_machines(block)).await;
    }
    machines.until("backup", "cat log; grep -q order-1 /var/lib/paxbank/bank.jsonl").await;
    machines.follow(check).await;
    monitor(&mut machines).await;
    machines.until("you", "paxbank doctor | tee findings; grep -q 'problems: 0, warnings: 0' findings").await;
    machines.ok("you", "test -z \"$(find ../office ../hq2 ../hq3 -name authority.pem)\"").await;

    machines.replace("hq").await;
    machines.until("you", "paxbank transfer card-1001@B A 5.00 --reference order-2 --wait settled").await;
    machines.until("backup", "cat log; grep -q order-2 /var/lib/paxbank/bank.jsonl").await;

    restore(&mut machines).await;
    machines.until("you", "paxbank doctor | tee findings; grep -q 'problems: 0' findings").await;
    machines.kill("hq").await;
    machines.until("you", "paxbank transfer card-1001@B A 5.00 --reference order-3 --wait settled").await;
    machines.until("you", "paxbank balance card-1001@B | grep 'can spend 20.00 EUR'").await;
}

/// Installs the files of Prometheus, and then scrapes each target with the files that its configuration names.
async fn monitor(machines: &mut Machines) {
    let [block] = steps(GUIDE, "Monitor the cluster");
    let block = on_machines(block)
        .replace("apt-get install -y prometheus", "mkdir /etc/prometheus")
        .replace("chown -R prometheus", "chown -R nobody")
        .replace("systemctl restart prometheus", "test -s /etc/prometheus/prometheus.yml");
    machines.follow(&block).await;

    let path = |key: &str| {
        let (_, rest) = page("deploy/prometheus.yml").split_once(key).unwrap();
        rest.trim_start_matches([' ', '[']).split([' ', ']']).next().unwrap()
    };
    let scrape = format!(
        "test -s {}
        for target in $(jq -r '.[].targets[]' {}); do
            curl -sS --fail --cacert {} --oauth2-bearer $(cat {}) https://$target/metrics
        done",
        path("rule_files:"),
        path("{ files:"),
        path("ca_file:"),
        path("credentials_file:")
    );
    let metrics = machines.ok("backup", &scrape).await;
    assert_eq!(metrics.matches("\npaxbank_state{state=\"ready\"} 1").count(), 3, "{metrics}");
}

async fn restore(machines: &mut Machines) {
    for voter in ["hq2", "hq3"] {
        machines.replace(voter).await;
    }
    machines.ok("hq", "cp -a ../you/keys /mnt/safe; cp ../backup/var/bank.jsonl .").await;

    let [_, restore, _, start, _] = steps(RESTORE, "Restore head office");
    machines.follow(&restore.replace(" north.jsonl south.jsonl", " --yes")).await;
    let [admit, vote] = steps(RESTORE, "Restore several voters");
    for block in [start, admit, &admit.replace("hq2", "hq3"), vote] {
        machines.follow(&with_node_names(block)).await;
    }
}
