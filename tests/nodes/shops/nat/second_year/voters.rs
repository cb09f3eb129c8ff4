//! The chores of `docs/operations/members.md`: a voter is added, is retired, or loses its disk.

use super::super::guide::GUIDE;
use super::super::machines::steps;
use super::Operator;
use super::chores::RECIPES;
use super::restores::{MANUAL, Recipe};

impl Operator {
    pub fn host_of(&self, voter: &str) -> String {
        match self.voters[voter] {
            "hq" => self.host.to_owned(),
            machine => format!("{machine}.example"),
        }
    }

    /// Returns the voter on the operator's machine.
    pub fn voter_at_office(&self) -> Option<&'static str> {
        self.voters.iter().find(|(_, machine)| **machine == "hq").map(|(voter, _)| *voter)
    }

    pub fn voter_names(&self) -> Vec<&'static str> {
        self.voters.keys().copied().collect()
    }

    /// Picks the voter at head office half of the time, because its machine has the keys.
    fn pick_voter(&mut self) -> &'static str {
        match self.voter_at_office() {
            Some(voter) if self.tosses_heads() => voter,
            _ => self.pick(&self.voter_names()),
        }
    }

    /// Follows a block that the manual has written for `hq2`.
    async fn follow_for(&mut self, voter: &str, block: &str) {
        let block = block.replace("hq2.example", "HOST").replace("hq2# ", "MACHINE# ").replace("hq2", voter);
        self.follow(&block.replace("HOST", &self.host_of(voter)).replace("MACHINE", self.voters[voter])).await;
    }

    /// Gives the operator's commands the addresses of these voters.
    pub async fn export_addresses(&mut self, voters: &[&str]) {
        let addresses: Vec<_> = voters.iter().map(|voter| format!("{}:8001", self.host_of(voter))).collect();
        let identity = "PAXBANK_IDENTITY=/etc/paxbank/admin.pem";
        self.follow(&format!("hq# export PAXBANK_NODES={} {identity}", addresses.join(","))).await;
    }

    pub async fn give_backup_new_addresses(&mut self) {
        let [_, _, install] = steps(RECIPES, "Change the host name");
        self.machines.carry("/etc/paxbank/backup.env", "backup").await;
        self.machines.restart_if_ended("backup").await;
        self.follow(install).await;
    }

    /// Writes a voter's invitation again, and admits its empty store.
    pub async fn readmit_voter(&mut self, voter: &str) {
        let [admit, _] = steps(MANUAL, "Restore several voters");
        self.follow_for(voter, admit).await;
    }

    /// Adds `hq4`, which takes the place of another voter.
    pub async fn retire_voter(&mut self) {
        let retired = self.pick_voter();
        println!("seed {}: {retired} is retired", self.seed);

        self.machines.install_server("hq4", 4).await;
        self.voters.insert("hq4", "hq4");
        self.borrow_ca_key().await;
        let [invite, _] = steps(GUIDE, "Add two more voters");
        self.follow_for("hq4", invite).await;
        self.follow("hq# paxbank members add hq4 --deadline 1m").await;

        let machine = self.voters.remove(retired).unwrap();
        let voters = self.voter_names();
        self.export_addresses(&voters).await;
        let [retire] = steps("docs/operations/members.md", "Retire a voter");
        let retire = retire
            .replace("hq2 hq3 hq4", &voters.join(" "))
            .replace("remove hq ", &format!("remove {retired} "))
            .replace("hq# systemctl disable --now paxbank@hq", &format!("{machine}# systemctl stop paxbank@{retired}"))
            .replace("/etc/paxbank hq\n", &format!("/etc/paxbank {retired}\n"));
        self.follow(&retire).await;

        let addresses = self.machines.ok("hq", "cat /etc/paxbank/backup.env").await;
        assert!(addresses.contains("10.2.4.2:") && addresses.matches(":8001").count() == 3, "{addresses}");
        self.give_backup_new_addresses().await;
        self.update_safe_copy().await;
    }

    pub async fn lose_disk(&mut self) {
        let voter = self.pick_voter();
        println!("seed {}: {voter} loses its disk", self.seed);

        // Unsettled approvals would be lost with the disk.
        self.check_books().await;
        self.wait_for_shops().await;
        self.machines.replace(self.voters[voter]).await;
        if self.voters[voter] == "hq" {
            self.follow(Recipe::read().copy_keys).await;
        }

        if voter == "hq" {
            // The operator has only the address of the first day, at which the empty node answers.
            self.export_addresses(&["hq"]).await;
            self.follow("hq# systemctl enable --now paxbank@hq\nhq# paxbank members replace hq --yes --deadline 50s")
                .await;
        }
        self.export_addresses(&self.voter_names()).await;
        if voter != "hq" {
            self.readmit_voter(voter).await;
        }
        self.update_safe_copy().await;
    }
}
