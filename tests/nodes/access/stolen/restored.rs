//! `paxbank restore --into`, and an only voter that loses its disk for the second time (B9, B10).

use std::collections::BTreeMap;

use super::Office;
use crate::common::ports::free_address;
use crate::manual::markdown::{blocks_of, page};

const ADMIN: &str = "unset PAXBANK_TOKEN; export PAXBANK_IDENTITY=keys/admin.pem";
const RESTORE: &str = "paxbank restore bank.jsonl --into keys";

impl Office {
    /// Runs `init`, and starts head office with ports that stay the same after a restart.
    async fn after_init() -> Self {
        let mut office = Self { nodes: BTreeMap::new(), directory: tempfile::tempdir().unwrap() };
        let [peers, clients] = [(); 2].map(|()| free_address());
        office.until("paxbank init keys --host 127.0.0.1 --currency EUR --opening 1000.00").await;
        let edits = format!("/^http-listen/d; s/0.0.0.0:7001/{peers}/; s/[0-9.]*:8001/{clients}/");
        office.ok(&format!("sed -i '{edits}' keys/hq.toml")).await;
        office.run_hq("").await;
        office.as_admin("paxbank balance hq").await;
        office
    }

    async fn run_hq(&mut self, flags: &str) {
        self.run("A", &format!("--config keys/hq.toml {flags}")).await;
    }

    async fn kill_hq(&mut self) {
        self.nodes.remove("A").unwrap().kill().await;
    }

    async fn lose_disk(&mut self) {
        self.kill_hq().await;
        self.ok("rm -r keys/store").await;
    }

    /// Repeats a script of the administrator until it succeeds.
    async fn as_admin(&self, script: &str) {
        self.until(&format!("{ADMIN}\n{script}")).await;
    }

    async fn until_finding(&self, text: &str) -> String {
        self.as_admin(&format!("paxbank doctor | tee findings; grep -q '{text}' findings")).await;
        self.ok("cat findings").await
    }
}

#[tokio::test]
async fn b9_a_restore_can_be_interrupted_repeated_and_improved_but_never_replaces_a_used_store() {
    let mut office = Office::after_init().await;
    office.as_admin("paxbank export old.jsonl --force").await;
    office.as_admin("paxbank transfer hq card@hq 30.00 --open --reference R-1 --wait settled").await;
    office.as_admin("paxbank export bank.jsonl --force").await;
    office.fails(RESTORE, "Stop the node first").await;
    office.kill_hq().await;
    office.fails(RESTORE, "has been used").await;

    // The node is started on the new disk before anybody thinks of a restore.
    office.ok("rm -r keys/store").await;
    office.run_hq("").await;
    office.until_finding("paxbank restore").await;
    office.kill_hq().await;

    office.fails("paxbank restore bank.jsonl --into empty", "hq.toml is missing").await;
    office.until("paxbank init other --host 127.0.0.1 --currency EUR --opening 5.00; rm -r other/store").await;
    office.fails("paxbank restore bank.jsonl --into other", "another ledger").await;
    office.fails(&format!("rm other/hq.pem; {}", RESTORE.replace("keys", "other")), "which is missing").await;

    office.kill_after(RESTORE, "keys/store/restore.unfinished/hq.redb").await;
    office.ok("paxbank restore old.jsonl --into keys").await;
    let improved = office.ok("paxbank restore old.jsonl bank.jsonl --into keys").await;
    assert!(improved.contains("Only bank.jsonl has block") && improved.contains("hq.before-"), "{improved}");

    office.ok(&format!("cp keys/hq.toml settings; {RESTORE} | grep 'add nothing'; cmp settings keys/hq.toml")).await;
    office.fails("paxbank restore old.jsonl --into keys", "more blocks than these sources").await;
    office.ok("grep -x 'no-new-bank = true' keys/hq.toml; test $(grep -c '^bank' keys/hq.toml) = 1").await;

    office.run_hq("").await;
    office.as_admin("paxbank transfer card@hq hq 4.00 --reference R-2").await;
    office.as_admin("paxbank balance card@hq | grep 'can spend 26.00'").await;
    office.kill_hq().await;
    office.fails(RESTORE, "has been used").await;

    // After the next lost disk, the node serves nothing, and a backup from before the first restore is noticed.
    office.ok("rm -r keys/store").await;
    office.run_hq("").await;
    office.until_finding("paxbank restore").await;
    office.kill_hq().await;
    office.ok(&format!("{RESTORE} | grep 'the sources end before it'")).await;
}

#[tokio::test]
async fn b9_a_restore_names_the_shops_that_an_old_copy_of_the_keys_lacks_and_how_they_return() {
    let mut office = Office::after_init().await;
    for (shop, flags) in [("south", ""), ("west", "--unlimited"), ("east", ""), ("north", "--daily 99.00")] {
        if shop == "north" {
            // The safe copy has revoked east, and is older than north.
            office.ok("paxbank certs withdraw keys east; cp -a keys safe; rm -r safe/store").await;
            office.ok("sed -i '/^\\[site.east]/,/^$/d; /^\\[client.till-east]/,/^$/d' safe/access.toml").await;
        }
        office.as_admin(&format!("paxbank invite keys {shop} {flags} --client-listen {}", free_address())).await;
        office.run(shop, &format!("--config {shop}.toml")).await;
        office.as_admin(&format!("paxbank members add {shop} --deadline 50s")).await;
    }
    office.as_admin("paxbank transfer hq cash@north 50.00 --open --reference R-1 --wait settled").await;
    office.as_admin("paxbank export bank.jsonl --force").await;
    office.until("grep -q till-north north/north.access.toml").await;

    office.kill_hq().await;
    for shop in ["south", "west", "east"] {
        office.nodes.remove(shop).unwrap().kill().await;
    }
    office.ok("rm -r keys; mv safe keys; rm keys/authority.pem").await;
    let report = office.ok(RESTORE).await;
    assert!(report.contains("lacks the limits of north. ") && report.contains("default limits"), "{report}");
    let repeated = format!("rm keys/east.pem; {RESTORE} --output json 2> remarks | jq -c .shops_without_limits");
    assert_eq!(office.ok(&repeated).await, "[\"north\"]\n");

    // The recipe's comparison names the till.
    let (_, compare) = blocks_of(page("docs/operations/backup.md"), "Restore head office").nth(2).unwrap();
    let compare = compare.replace("hq# ", "").replace("/etc/paxbank", "keys").replace("north.", "north/north.");
    std::fs::write(office.directory.path().join("compare"), compare).unwrap();
    office.fails("bash compare", "> [client.till-north] sha256:").await;

    // The shop's own file has its key, so the printed command needs no CA key.
    office.run_hq("").await;
    office.as_admin(report.lines().find(|line| line.contains("paxbank invite")).unwrap()).await;
    let readmit = format!("({ADMIN}; paxbank members replace --waiting --yes --deadline 5s) || true");
    office.until(&format!("{readmit}; till transfer cash card-1 5.00 --open --reference N-1 --wait settled")).await;
}

#[tokio::test]
async fn b9_only_an_only_voter_is_restored_into_its_folder() {
    let mut office = Office::after_init().await;
    let peer = office.nodes["A"].peer_address.clone();
    office.ok("paxbank certs new keys B=127.0.0.1").await;
    let flags = format!(
        "--id B --founders hq --opening 100000 --peer hq={peer} --identity keys/B.pem --access keys/access.toml
        --peer-listen {} --client-listen {}",
        free_address(),
        free_address()
    );
    office.run("B", &flags).await;
    office.as_admin("paxbank members add B; paxbank members voters B; paxbank export bank.jsonl --force").await;

    office.lose_disk().await;
    office.fails(RESTORE, "but the voters are B").await;
    office.ok("test -z \"$(ls -A keys/store)\"; ! grep '^bank' keys/hq.toml").await;
}

#[tokio::test]
async fn v7_a_shop_in_the_access_file_keeps_head_office_from_beginning_the_ledger_again() {
    let mut office = Office::after_init().await;
    office.kill_hq().await;
    office.ok("sed -i '/^no-new-bank/d' keys/hq.toml").await;
    office.run_hq("").await;
    office.as_admin(&format!("paxbank invite keys north --client-listen {}", free_address())).await;
    office.as_admin("paxbank export bank.jsonl --force").await;

    office.lose_disk().await;
    office.run_hq("").await;
    office.until_finding("keeps it from starting a bank").await;

    office.lose_disk().await;
    office.ok("paxbank restore bank.jsonl --continue --voters hq --out restored.jsonl").await;
    office.run_hq("--restored restored.jsonl").await;
    office.as_admin("paxbank transfer hq card@hq 1.00 --open --reference R-1 --wait settled").await;
}

#[tokio::test]
async fn b10_doctor_warns_if_the_only_voter_serves_an_old_file_or_an_empty_ledger() {
    let mut office = Office::after_init().await;
    office.as_admin(&format!("paxbank invite keys north --client-listen {}", free_address())).await;
    office.run("north", "--config north.toml").await;
    office.as_admin("paxbank members add north --deadline 50s; paxbank export bank.jsonl --force").await;

    office.lose_disk().await;
    office.run_hq("--no-new-bank=false").await;
    let findings = office.until_finding("lacks blocks that north reported").await;
    assert!(findings.contains("run paxbank restore"), "{findings}");

    let restored = "--restored restored.jsonl --no-new-bank=false";
    office.lose_disk().await;
    office.ok("paxbank restore bank.jsonl --continue --voters hq --out restored.jsonl").await;
    office.run_hq(restored).await;
    office.as_admin("paxbank members replace --waiting --yes --deadline 50s | grep 'north is back'").await;
    let findings = office.until_finding("problems: 0").await;
    assert!(!findings.contains("lacks"), "{findings}");
    // Only this copy still has the revocations from before the restore.
    office.ok("grep -q till-north north/north.lost-*/north.access.toml").await;

    office.lose_disk().await;
    office.run_hq(restored).await;
    let findings = office.until_finding("lacks blocks that north reported").await;
    assert!(findings.contains("run paxbank restore") && !findings.contains("members replace"), "{findings}");

    // The voter's chain outgrows that of the shop.
    office.as_admin("paxbank open card@hq").await;
    for number in 0..8 {
        office.as_admin(&format!("paxbank transfer hq card@hq 1.00 --reference R-{number} --wait settled")).await;
    }
    let findings = office.until_finding("lacks blocks that north reported").await;
    assert!(!findings.contains("paxbank restore"), "{findings}");
}
