//! Head office burns down, and the operator follows `docs/operations/backup.md`, though not always to the letter.

use super::super::machines::steps;
use super::{HEALTHY, Operator};

pub const MANUAL: &str = "docs/operations/backup.md";
const LACKS: &str = "that this restore lacks";

/// The blocks of the recipe.
pub struct Recipe {
    export: &'static str,
    pub copy_keys: &'static str,
    pub restore: &'static str,
    compare: &'static str,
    pub start: &'static str,
    readmit: &'static str,
}

impl Recipe {
    pub fn read() -> Self {
        let [export, restore, compare, start, readmit] = steps(MANUAL, "Restore head office");
        let (copy_keys, restore) = restore.split_once('\n').unwrap();
        Self { export, copy_keys, restore, compare, start, readmit }
    }
}

impl Operator {
    /// Follows the recipe. Sometimes the operator first skips the exports, and then takes the advice to restore again.
    pub async fn restore(&mut self) {
        let recipe = Recipe::read();
        self.lose_head_office(&recipe).await;
        self.switch_backup("enable").await;

        if self.tosses_heads() {
            let findings = self.start_from_backup_alone(&recipe).await;
            assert!(findings.contains("repeat paxbank restore"), "{findings}");
            self.wait_for_backup().await;
            let [again, _, _] = steps(MANUAL, "If a shop has more than the restore");
            self.follow(again).await;
            // The recipe takes the exports of two shops.
            if self.shops.contains(&"south") {
                self.follow("south# systemctl restart paxbank@south").await;
            }
        }

        self.export_in_shops(&recipe).await;
        self.follow(recipe.restore).await;
        let must_revoke_again = self.compare_access_files(&recipe).await;

        let findings = self.start_head_office(&recipe).await;
        assert!(!findings.contains(LACKS), "{findings}");
        if must_revoke_again {
            self.revoke_token().await;
        }
        self.readmit(&recipe).await;
        self.finish_restore().await;
    }

    /// Readmits the shops in spite of the warning, and then repairs the loss. The backup stays off.
    pub async fn restore_without_exports(&mut self) {
        let recipe = Recipe::read();
        self.lose_head_office(&recipe).await;
        self.start_from_backup_alone(&recipe).await;
        self.is_backup_off = true;
        let readmission = self.readmit(&recipe).await;
        assert!(readmission.contains(LACKS), "{readmission}");

        let findings = self.until_doctor_says("/north.lost-").await;
        let old_store = findings.split_whitespace().find(|word| word.contains("/north.lost-")).unwrap();
        let (_, name) = old_store.rsplit_once('/').unwrap();
        self.machines.ok("hq", &format!("cp -r {old_store} .; cp {name}/north.access.toml .")).await;

        let [_, list, replay] = steps(MANUAL, "If a shop has more than the restore");
        let remarks = self.machines.ok("hq", &command_of(list).replace("north.lost-ID", name)).await;
        for (_, command) in remarks.lines().filter_map(|line| line.split_once("run: ")) {
            self.machines.ok("hq", command).await;
        }
        self.follow(replay).await;

        if self.compare_access_files(&recipe).await {
            self.revoke_token().await;
        }
        self.until_output("paxbank doctor", |findings| {
            findings.contains("problems: 0") && !findings.contains(".lost-")
        })
        .await;
        self.finish_restore().await;
    }

    /// Loses head office when the shops have blocks that the backup lacks, and copies keys and backup to a new server.
    async fn lose_head_office(&mut self, recipe: &Recipe) {
        self.check_books().await;
        self.wait_for_backup().await;
        self.switch_backup("disable").await;
        self.top_up().await;
        self.freeze().await;
        self.add_rule().await;
        self.sell("north").await;
        self.wait_for_shops().await;
        self.machines.until("hq", "paxbank doctor > findings; cat findings; ! grep -q 'files differ' findings").await;

        self.machines.replace("hq").await;
        for shop in self.shops.clone() {
            self.sell(shop).await;
        }

        // The safe place may not have kept the owners and modes.
        let modes = if self.tosses_heads() { "go=" } else { "a=rwX" };
        self.machines.ok("hq", &format!("chown -R 0:0 /mnt/safe; chmod -R {modes} /mnt/safe")).await;
        self.machines.ok("hq", "cp ../backup/var/bank.jsonl .").await;
        self.follow(recipe.copy_keys).await;
    }

    pub async fn export_in_shops(&mut self, recipe: &Recipe) {
        for shop in self.shops.clone() {
            self.machines.ok(shop, "cp /mnt/safe/monitor.token .").await;
            self.follow(&recipe.export.replace("north", shop)).await;
            self.machines.ok("hq", &format!("cp ../{shop}/{shop}.jsonl ../{shop}/{shop}.access.toml .")).await;
        }
    }

    /// Returns the findings of `doctor`, which must warn.
    async fn start_from_backup_alone(&mut self, recipe: &Recipe) -> String {
        self.follow(&recipe.restore.replace(" north.jsonl south.jsonl", "")).await;
        let findings = self.start_head_office(recipe).await;
        assert!(findings.contains(LACKS), "{findings}");
        findings
    }

    async fn start_head_office(&mut self, recipe: &Recipe) -> String {
        self.follow(recipe.start).await;
        self.until_shops_ask(self.shops.len()).await
    }

    /// Returns the findings of `doctor` once this many shops have asked to return.
    pub async fn until_shops_ask(&mut self, shops: usize) -> String {
        self.until_output("paxbank doctor", |findings| findings.matches("brings it back with").count() == shops).await
    }

    /// Returns true if the check of the recipe finds a forgotten revocation, as it must if there is one.
    async fn compare_access_files(&self, recipe: &Recipe) -> bool {
        let script = recipe.compare.trim_end().lines().map(command_of).collect::<Vec<_>>().join("\n");
        let (status, difference) = self.machines.run("hq", &script).await;
        assert_eq!(status, i32::from(self.has_forgotten_copy), "{difference}");
        assert_eq!(difference.contains("[client.manager]"), self.has_forgotten_copy, "{difference}");
        self.has_forgotten_copy
    }

    pub async fn readmit(&self, recipe: &Recipe) -> String {
        // No command of a test may take five minutes, so this one is repeated after a shorter deadline.
        let command = command_of(recipe.readmit).replace("5m", "20s --yes");
        let mut outputs = String::new();
        for _ in 0..5 {
            let (status, output) = self.machines.run("hq", &command).await;
            outputs += &output;
            if status != 3 {
                // A shop's sale may need a lost top-up, and is then replayed after it.
                assert!(status == 0 || status == 1 && outputs.contains(LACKS), "{outputs}");
                return outputs;
            }
        }
        panic!("{outputs}");
    }

    async fn finish_restore(&mut self) {
        self.check_books().await;
        let readable = self.machines.readable_by_service("hq").await;
        let keys: Vec<_> =
            readable.split(' ').filter(|file| file.ends_with(".pem") || file.ends_with(".token")).collect();
        assert_eq!(keys, ["bank.pem", "hq.pem"]);

        if !self.is_backup_off {
            self.wait_for_backup().await;
            self.until_doctor_says(HEALTHY).await;
        }
        self.update_safe_copy().await;
    }
}

/// Returns the first command of a block.
fn command_of(block: &str) -> &str {
    block.lines().next().unwrap().split_once("# ").unwrap().1
}
