//! Two of three voters are lost. The operator restores one at head office, while the third boots with its old store.

use super::super::guide::GUIDE;
use super::super::machines::steps;
use super::Operator;
use super::chores::RECIPES;
use super::restores::Recipe;

impl Operator {
    /// Loses two voters, and restores one of them on a new server of head office, which has the name `host`.
    pub async fn lose_two_voters(&mut self, host: &'static str) {
        let recipe = Recipe::read();
        let mut others = self.voter_names();
        let restored = self.voter_at_office().unwrap_or_else(|| self.pick(&others));
        others.retain(|voter| *voter != restored);
        let survivor = self.pick(&others);
        let old_host = self.host_of(restored);
        println!("seed {}: {restored} goes from {old_host} to {host}, and {survivor} survives", self.seed);

        let desk = self.lose_all_but(survivor).await;
        self.export_in_shops(&recipe).await;
        self.machines.ok("hq", "cp ../backup/var/bank.jsonl .").await;
        self.follow(recipe.copy_keys).await;
        if old_host != host {
            self.move_voter(restored, &old_host, host).await;
        }

        let choice = if restored == "hq" { String::new() } else { format!("--voters {restored}") };
        self.follow(&format!("{} --yes {choice}", recipe.restore.trim_end())).await;
        self.follow(&recipe.start.replace("paxbank@hq", &format!("paxbank@{restored}"))).await;
        self.follow(&format!("{survivor}# systemctl enable --now paxbank@{survivor}")).await;
        match old_host == host {
            true => self.check_suspended(survivor, &desk).await,
            false => self.give_shops_new_files().await,
        }

        self.until_shops_ask(self.shops.len()).await;
        self.readmit(&recipe).await;
        self.bring_back_voters(&others, survivor).await;
        if let Some(closure) = &mut self.closure {
            closure.has_missed_restore = true;
        }

        self.check_books().await;
        self.update_safe_copy().await;
    }

    /// Loses head office and two voters. The third approves a payment that only its store has, and is then switched off.
    /// Returns the payer, which has money left.
    async fn lose_all_but(&mut self, survivor: &'static str) -> String {
        let desk = format!("desk-{}@{survivor}", self.books.next_serial());
        self.machines.until("hq", &format!("paxbank open {desk} --wait settled")).await;
        self.pay("hq", "hq", &desk, 500).await;
        self.check_books().await;
        self.wait_for_shops().await;
        self.wait_for_backup().await;

        let lost = self.voters.values().copied().filter(|machine| ![survivor, "hq"].contains(machine));
        for machine in lost.chain(["hq"]).collect::<Vec<_>>() {
            self.machines.replace(machine).await;
        }

        let client = format!("PAXBANK_NODES={survivor}.example:8001 PAXBANK_IDENTITY=/mnt/safe/admin.pem");
        self.follow(&format!("{survivor}# export {client}")).await;
        self.pay(survivor, &desk, "hq", 100).await;
        for shop in self.shops.clone() {
            self.sell(shop).await;
        }
        self.machines.kill(survivor).await;
        desk
    }

    /// Puts a voter's new name into its certificate and its settings. Nothing answers at its old address afterwards.
    async fn move_voter(&mut self, voter: &'static str, old_host: &str, host: &'static str) {
        let [announce, _, _] = steps(RECIPES, "Change the host name");
        let file = if voter == "hq" { "hq.toml".to_owned() } else { format!("{voter}.invitation") };
        let commands = announce.lines().take(2).collect::<Vec<_>>().join("\n");
        let commands = commands.replace("hq=", &format!("{voter}=")).replace("hq.toml", &file);
        let commands = commands.replace("new.example", "NEW").replace("hq.example", old_host).replace("NEW", host);

        self.borrow_ca_key().await;
        self.machines.follow(&commands).await;
        self.machines.ok("hq", &format!("sed -i '/-listen/s/\"[0-9.]*:/\"{host}:/' /etc/paxbank/{file}")).await;
        self.host = host;
        self.voters.insert(voter, "hq");
    }

    async fn check_suspended(&self, survivor: &str, desk: &str) {
        self.machines.until(survivor, "cat log; grep -q 'takes no new orders' log").await;
        self.machines.until(survivor, "paxbank status | tee status; grep -q ' ready ' status").await;
        let (status, output) =
            self.machines.run(survivor, &format!("paxbank transfer {desk} hq 1.00 --deadline 5s")).await;
        assert!(status == 3 && output.contains("paxbank members lost"), "{status}: {output}");
    }

    async fn give_shops_new_files(&mut self) {
        let output = self.machines.follow("hq# paxbank invite /etc/paxbank --all").await;
        let [_, join] = steps(GUIDE, "Add a shop");
        for shop in self.shops.clone() {
            assert!(output.contains(&format!("Take {shop}.toml to the shop")), "{output}");
            self.machines.carry(&format!("{shop}.toml"), shop).await;
            self.follow(&join.lines().next().unwrap().replace("north", shop)).await;
            self.follow(&format!("{shop}# systemctl restart paxbank@{shop}")).await;
        }
    }

    /// Gives the other voters their votes back, and recovers the payment from the survivor's old store.
    async fn bring_back_voters(&mut self, others: &[&'static str], survivor: &str) {
        self.follow(&format!("{survivor}# systemctl stop paxbank@{survivor}")).await;
        self.machines.ok("hq", &format!("mv ../{survivor}/var/{survivor} old-store")).await;
        for voter in others {
            self.readmit_voter(voter).await;
        }

        let voters = self.voter_names();
        self.follow(&format!("hq# paxbank members voters {}", voters.join(" "))).await;
        self.export_addresses(&voters).await;
        self.give_backup_new_addresses().await;
        self.machines.ok("hq", "paxbank members lost --store redb:old-store > lost.csv; paxbank run lost.csv").await;
    }
}
