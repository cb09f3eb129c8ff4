//! Follows `docs/operations/deployment.md` as it stands, including the restore of its three voters.

use super::machines::{Machines, steps};
use crate::manual::markdown::page;

const GUIDE: &str = "docs/operations/deployment.md";

/// Returns a block with the prompts and addresses of the machines that stand in for those of the guide.
fn on_machines(block: &str) -> String {
    let prompts = [("you$ ", "you# "), ("A# ", "hq# "), ("B# ", "hq2# "), ("C# ", "hq3# ")];
    let hosts = [("10.0.0.2", "hq2.example"), ("10.0.0.3", "hq3.example"), ("10.0.0.4", "backup.example")];
    prompts.iter().chain(&hosts).fold(block.to_owned(), |block, (old, new)| block.replace(old, new))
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
    replace_first_node(&mut machines).await;
    machines.until("you", "paxbank doctor | tee findings; grep -q 'problems: 0' findings").await;
    machines.kill("hq").await;
    machines.follow("you# export PAXBANK_NODES=hq2.example:8001 PAXBANK_IDENTITY=keys/admin.pem").await;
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

/// Loses the other two voters, and restores A at a new address.
async fn restore(machines: &mut Machines) {
    for voter in ["hq2", "hq3"] {
        machines.replace(voter).await;
    }

    let [restore, admit, new_address] = steps(GUIDE, "Restore the cluster");
    let [invite, _] = steps(GUIDE, "Add two more voters");
    let invite_c = invite.replace('B', "C").replace("10.0.0.2", "10.0.0.3");
    let export = "you$ export PAXBANK_NODES=10.0.0.9:8001 PAXBANK_IDENTITY=keys/admin.pem";
    let restore = restore.replace("10.0.0.1", "10.0.0.9").replace("--user paxbank", "--user paxbank --yes");
    for block in [new_address, export, &restore, invite, &invite_c, admit] {
        machines.follow(&on_machines(block)).await;
    }

    machines.ok("you", "grep -q A=10.0.0.9:7001 B.toml; grep -q =10.0.0.9:8001, keys/backup.env").await;
    assert_eq!(machines.ok("hq", "cd /etc/paxbank; echo *.pem *.token").await, "A.pem *.token\n");
}

/// Loses the disk of A, which comes back with the files in `keys`. These must have the restored cluster's id.
async fn replace_first_node(machines: &mut Machines) {
    machines.replace("hq").await;
    let comeback = "you$ scp -p keys/{A.toml,A.pem,access.toml} root@10.0.0.9:/etc/paxbank/
        A# chown paxbank /etc/paxbank/A.pem
        A# systemctl enable --now paxbank@A
        you$ paxbank members replace A --yes --deadline 40s";
    machines.follow(&on_machines(comeback)).await;
}
