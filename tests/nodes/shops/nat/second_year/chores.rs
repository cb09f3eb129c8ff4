//! The chores of `docs/operations/head-office.md`, a shop that closes, and the care of the backup.

use super::super::machines::steps;
use super::Operator;

pub const RECIPES: &str = "docs/operations/head-office.md";

impl Operator {
    pub async fn borrow_ca_key(&mut self) {
        let [borrow] = steps(RECIPES, "Borrow the CA key");
        self.follow(borrow).await;
    }

    pub async fn update_safe_copy(&mut self) {
        let [copy] = steps(RECIPES, "Update the safe copy");
        self.follow(copy).await;
        self.has_forgotten_copy = false;
    }

    pub async fn renew(&mut self) {
        let [renew, install] = steps(RECIPES, "Renew the certificates");
        self.borrow_ca_key().await;
        self.follow(renew).await;
        self.machines.carry("/etc/paxbank/backup.pem", "backup").await;
        self.follow(install).await;
        self.update_safe_copy().await;
    }

    pub async fn rename(&mut self) {
        let [announce, restart, backup] = steps(RECIPES, "Change the host name");
        self.borrow_ca_key().await;
        self.follow(announce).await;
        self.follow(restart).await;
        self.machines.carry("/etc/paxbank/backup.env", "backup").await;
        self.follow(backup).await;
        self.host = "new.example";
        self.update_safe_copy().await;

        let https = "curl --silent --show-error --fail --noproxy '*' --cacert /etc/paxbank/bank.pem";
        self.machines.until("hq", &format!("{https} https://new.example:8080/readyz")).await;
    }

    pub async fn replace_token(&mut self) {
        self.revoke_token().await;
        // Only the restores of a single voter look for a forgotten copy.
        match self.voters.len() == 1 && self.tosses_heads() {
            true => self.has_forgotten_copy = true,
            false => self.update_safe_copy().await,
        }
    }

    pub async fn revoke_token(&mut self) {
        let old = format!("../revoked/{}.token", self.revoked.len());
        self.machines.ok("hq", &format!("cp /etc/paxbank/manager.token {old}")).await;
        self.revoked.push(format!("PAXBANK_IDENTITY=../north/bank.pem PAXBANK_TOKEN_FILE={old}"));

        let [replace] = steps(RECIPES, "Replace the manager's token");
        self.follow(replace).await;
        let manager = "PAXBANK_IDENTITY=/etc/paxbank/bank.pem PAXBANK_TOKEN_FILE=/etc/paxbank/manager.token";
        self.machines.until("hq", &format!("{manager} paxbank status")).await;
    }

    /// Forgets the CA key at first. The new certificate is stolen at once.
    pub async fn issue_and_revoke(&mut self) {
        let issue = "paxbank certs new /etc/paxbank --client auditor";
        let (status, refusal) = self.machines.run("hq", issue).await;
        assert!(status == 2 && refusal.contains("authority.pem"), "{refusal}");

        self.borrow_ca_key().await;
        self.follow(&format!("hq# {issue}; cp /etc/paxbank/auditor.pem ../revoked")).await;
        let auditor = "PAXBANK_IDENTITY=../revoked/auditor.pem";
        self.machines.until("hq", &format!("{auditor} paxbank status")).await;

        self.follow("hq# paxbank certs withdraw /etc/paxbank auditor").await;
        self.revoked.push(auditor.to_owned());
        self.update_safe_copy().await;
    }

    pub async fn close_shop(&mut self) {
        self.check_books().await;
        self.empty_accounts_of("south").await;
        self.wait_for_shops().await;
        self.follow("south# systemctl disable --now paxbank@south").await;
        self.machines.until("hq", "paxbank members remove south --heir hq --yes").await;
        self.shops.retain(|shop| *shop != "south");
        self.wait_for_shops().await;
    }

    /// Checks that the CA is that of the first day, and that head office and a shop reject all revoked credentials.
    pub async fn check_credentials(&self) {
        assert_eq!(self.machines.ok("hq", "cat /etc/paxbank/bank.pem").await, self.authority);
        for client in &self.revoked {
            for machine in ["hq", "north"] {
                let script = format!(
                    "if env -u PAXBANK_TOKEN_FILE {client} \"$0\" status > said 2>&1; then exit 1; fi
                    cat said; grep -qE 'token|revoked' said"
                );
                self.machines.until(machine, &script).await;
            }
        }
    }

    pub async fn wait_for_backup(&mut self) {
        self.machines.until("hq", "paxbank settle").await;
        let compare =
            "paxbank export - 2> /dev/null | tail -n 1 > tip; tail -n 1 ../backup/var/bank.jsonl | cmp - tip 2>&1";
        self.until_output(&format!("{compare} && echo complete"), |output| output.trim() == "complete").await;
    }

    pub async fn switch_backup(&mut self, verb: &str) {
        self.follow(&format!("backup# systemctl {verb} --now paxbank-backup@bank")).await;
    }

    /// Starts a backup that is off, but only once `doctor` has reported it.
    pub async fn revive_backup(&mut self) {
        if std::mem::take(&mut self.is_backup_off) {
            self.until_doctor_says("warning  client backup: the backup is not running").await;
            self.switch_backup("enable").await;
        }
    }
}
