//! Tests of a restore that lacks blocks which the shops have (B10), and of an only voter that has lost its store.

use paxos_banking::client::{State, Status};

use super::Shops;

fn warning(status: &Status) -> &str {
    status.access.as_ref().and_then(|access| access.trouble.as_deref()).unwrap_or_default()
}

impl Shops {
    /// Kills A, deletes its store, and starts it with these flags.
    async fn replace_disk(&mut self, flags: &[&str]) {
        self.kill(&["A"]).await;
        std::fs::remove_dir_all(self.directory.path().join("A")).unwrap();
        self.run("A", flags).await;
    }

    /// Restores A from `chain.jsonl`, and waits until this number of shops ask to return. Returns the flag of A.
    async fn restore_backup(&mut self, shops: usize) -> String {
        let file = self.directory.path().join("restored.jsonl");
        drop(std::fs::remove_file(&file));
        self.ok("restore chain.jsonl --continue --voters A --out restored.jsonl").await;

        let flag = format!("--restored={}", file.display());
        self.replace_disk(&[&flag]).await;
        self.until_waiting(shops).await;
        flag
    }

    async fn until_waiting(&self, shops: usize) {
        self.until("A", |status| {
            status.state == State::Ready && status.peers.values().filter(|peer| peer.returns).count() == shops
        })
        .await;
    }

    /// Waits until a shop has all blocks of A, and returns their number.
    async fn catch_up(&self, shop: &str) -> u64 {
        self.ok("settle").await;
        let height = self.json("export latest.jsonl --force").await["height"].as_u64().unwrap();
        self.until(shop, |status| status.height.0 >= height).await;
        height
    }

    fn old_stores(&self, shop: &str) -> Vec<String> {
        let files = std::fs::read_dir(self.directory.path().join(shop)).unwrap();
        let paths = files.map(|file| file.unwrap().path().display().to_string());
        paths.filter(|path| path.contains(".lost-")).collect()
    }
}

#[tokio::test]
async fn b10_head_office_hears_of_lost_blocks_until_the_printed_commands_have_repeated_them() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.add("T").await;
    for command in ["upgrade", "open card-1@A", "open card-2@A", "open rest@A --wait settled"] {
        bank.ok(command).await;
    }
    let fork = bank.json("export chain.jsonl").await["height"].as_u64().unwrap();

    bank.ok("transfer A card-1@A 30 --reference top-up --wait settled").await;
    bank.ok("freeze card-2@A").await;
    bank.ok("supply 150 --at A").await;
    bank.ok("expiry --for gift-* --rest-to rest@A --after 2w").await;
    bank.ok("expiry --for gift-* --rest-to rest@A --after 18mo --renew --grace 2d --zone Europe/Berlin").await;
    bank.ok("members remove T --heir A --yes").await;
    bank.kill(&["T"]).await;
    let rules = bank.json("expiry").await["rules"].take();
    let lost = bank.catch_up("S").await - fork;

    // A stopped shop sends no HELLO, so after a restart of the voter only its RETURN has the height.
    let restored = bank.restore_backup(1).await;
    bank.kill(&["A"]).await;
    bank.run("A", &[&restored]).await;
    bank.until_waiting(1).await;
    let claim = format!("S reports {lost} blocks that this restore lacks");
    for (command, status) in [("doctor", 1), ("members replace --waiting", 2)] {
        let output = bank.ends(command, status, &claim).await;
        assert!(output.contains("repeat paxbank restore"), "{output}");
    }

    bank.ok("transfer A rest@A 1").await;
    for (command, status) in [("doctor", 1), ("members replace --waiting --yes", 0)] {
        let output = bank.ends(command, status, &claim).await;
        assert!(output.contains("members lost") && !output.contains("paxbank restore"), "{output}");
    }

    // The shop has replayed nothing of A, and keeps warning after a restart without a connection.
    let missing = "3 approvals of A, the expiry rule for gift-*, the removal of T";
    bank.ends("doctor", 1, missing).await;
    assert_eq!(bank.json("balance card-1@A").await["total"], 0);
    bank.kill(&["A", "S"]).await;
    bank.run("S", &[]).await;
    bank.until("S", |status| warning(status).contains(missing)).await;
    bank.run("A", &[&restored]).await;
    bank.all_ready().await;

    let list = format!("members lost --store redb:{}", bank.old_stores("S")[0]);
    let output = bank.ends(&list, 0, "cannot repeat the removal of T").await;
    let (table, remarks) = output.split_at(output.find("paxbank: ").unwrap());
    std::fs::write(bank.directory.path().join("lost.csv"), table).unwrap();
    for (_, command) in remarks.lines().filter_map(|line| line.split_once("run: paxbank ")) {
        let confirmed = if command.starts_with("members") { " --yes" } else { "" };
        bank.ok(&format!("{}{confirmed}", command.replace('\'', ""))).await;
    }
    bank.until("S", |status| warning(status).contains("3 approvals of A. ")).await;
    bank.ends("run lost.csv", 0, " 0 refused").await;

    bank.until("S", |status| status.state == State::Ready && warning(status).is_empty()).await;
    assert_eq!(bank.json("expiry").await["rules"], rules);
    assert_eq!(bank.json("balance card-1@A").await["total"], 30);
    assert!(!bank.ok(&list).await.contains("cannot repeat"));
}

#[tokio::test]
async fn b10_a_warning_outlasts_the_next_restore_and_ends_with_a_manual_repair_or_its_directory() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.ok("open card-1@A --wait settled").await;
    bank.ok("export chain.jsonl").await;
    let by_hand = ["open card-2@A", "transfer A card-2@A 5 --reference R-1", "freeze card-1@A"];
    for command in by_hand.into_iter().chain(["transfer A card-2@A 7"]) {
        bank.ok(command).await;
    }
    bank.catch_up("S").await;

    bank.restore_backup(1).await;
    bank.ends("members replace S", 0, "that this restore lacks").await;
    bank.ends("doctor", 0, "4 approvals of A").await;
    let first_store = bank.old_stores("S").remove(0);
    for command in by_hand {
        bank.ok(command).await;
    }
    bank.until("S", |status| warning(status).contains("1 approval of A")).await;

    // This restore has all blocks.
    bank.catch_up("S").await;
    bank.ok("export chain.jsonl --force").await;
    bank.restore_backup(1).await;
    let readmission = bank.ok("members replace --waiting --yes").await;
    assert!(!readmission.contains("lacks"), "{readmission}");
    bank.ends("doctor", 0, &format!("1 approval of A. Copy {first_store}")).await;

    std::fs::rename(first_store, bank.directory.path().join("given-up")).unwrap();
    bank.until("S", |status| warning(status).is_empty()).await;
}

#[tokio::test]
async fn an_only_voter_with_a_new_disk_is_told_to_restore() {
    let mut bank = Shops::start().await;
    bank.replace_disk(&["--no-new-bank"]).await;
    for (command, status) in [("doctor", 1), ("members replace A --yes --deadline 1s", 3)] {
        let output = bank.ends(command, status, "paxbank restore").await;
        for wrong in ["members replace", "leave out", "Start all nodes", "Start more nodes"] {
            assert!(!output.contains(wrong), "{output}");
        }
    }

    // A shop that is not limited makes the voter halt.
    bank.replace_disk(&[]).await;
    bank.ok("members voters A").await;
    bank.add("S").await;
    bank.replace_disk(&["--no-new-bank"]).await;
    bank.until("A", |status| status.state == State::Stopped).await;
    bank.ends("doctor", 1, "If A was the only voter, run paxbank restore").await;
}
