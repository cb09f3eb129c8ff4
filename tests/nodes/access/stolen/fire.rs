//! Shops that come back with their sales after head office or their own machine is lost, by the manual's steps (B8).

use paxos_banking::access::identity::Fingerprint;

use super::Office;
use crate::common::ports::free_address;
use crate::common::redis::RedisServer;

const SHOPS: [&str; 3] = ["north", "south", "west"];

impl Office {
    /// Starts the only voter on a new machine, and returns its address for peers.
    pub(super) async fn run_voter(&mut self, origin: &str) -> String {
        let address = free_address();
        let store = if origin.contains("--store") { "" } else { "--store redb:A" };
        let files = format!("{store} --identity keys/A.pem --access keys/access.toml");
        self.run("A", &format!("--id A --peer-listen {address} --client-listen 127.0.0.1:0 {files} {origin}")).await;
        address
    }

    /// Starts a shop with this file and further flags, after it has cut the power of the running one.
    pub(super) async fn run_shop(&mut self, shop: &'static str, file_and_flags: &str) {
        self.switch_off(shop).await;
        self.run(shop, &format!("--client-listen 127.0.0.1:0 --config {file_and_flags}")).await;
    }

    async fn switch_off(&mut self, node: &str) {
        if let Some(running) = self.nodes.remove(node) {
            running.kill().await;
        }
    }

    /// Makes a sale of 1 at a shop, which needs no other node.
    async fn sell(&self, shop: &str, reference: &str) {
        let at = &self.nodes[shop].client_address;
        self.until(&format!("paxbank transfer {shop} A 1 --reference {reference} --nodes {at} --deadline 3s")).await;
    }

    async fn until_settled(&self, reference: &str) {
        let once = "jq -e '.payments | length == 1'";
        self.until(&format!("paxbank payments --reference {reference} --output json | {once}")).await;
    }

    /// Adds running shops to the bank, each with 10 in its own account.
    async fn add_shops(&self, shops: &[&str]) {
        self.ok(&format!("paxbank members add {} --deadline 50s", shops.join(" "))).await;
        for &shop in shops {
            self.until(&format!("paxbank open {shop} --reference open-{shop}")).await;
            self.ok(&format!("paxbank transfer A {shop} 10 --wait settled")).await;
            let at = &self.nodes[shop].client_address;
            self.until(&format!("paxbank balance {shop} --nodes {at} --output json | jq -e '.spendable == 10'")).await;
        }
    }
}

#[tokio::test]
async fn b8_a_chain_comes_through_a_fire_at_head_office() {
    let mut office = Office::with_keys().await;
    office.run_voter("--opening 1000").await;
    office.until("paxbank members voters A").await;
    for shop in SHOPS {
        office.ok(&format!("paxbank invite keys {shop}; cp {shop}.toml {shop}.before.toml")).await;
        office.run_shop(shop, &format!("{shop}.toml")).await;
    }
    office.add_shops(&SHOPS).await;
    office.ok("paxbank export bank.jsonl").await;

    // The shops sell on without head office, and then the south closes for a while.
    office.switch_off("A").await;
    office.sell("north", "N-1").await;
    office.sell("south", "S-1").await;
    office.switch_off("south").await;
    office.ok("rm -r A; paxbank restore bank.jsonl --continue --voters A --out restored.jsonl").await;
    let moved = format!("--peer A={}", office.run_voter("--restored restored.jsonl").await);
    office.until("paxbank settle").await;
    office.fails("paxbank members replace south --yes --deadline 1s", "if south still has its store, start it").await;
    office.ok("paxbank invite keys north | grep 'add --peer'").await;
    office.ok(&format!("paxbank invite keys --all {moved} | grep 'Take south.toml to the shop'")).await;

    // The new file starts the old store, also while the shop still cannot reach head office.
    office.run_shop("north", "north.toml --peer A=127.0.0.1:1").await;
    office.sell("north", "N-2").await;
    for shop in ["north", "south"] {
        office.run_shop(shop, &format!("{shop}.toml")).await;
        office.nodes[shop].logged("brings it back with its unsettled sales").await;
        office.until(&format!("paxbank members replace --waiting --yes --deadline 30s | grep '{shop} is back'")).await;
    }
    for reference in ["N-1", "N-2", "S-1"] {
        office.until_settled(reference).await;
    }

    // Later, two boxes are replaced. One gets the new file, and the other one that from before the fire.
    for (shop, file) in [("north", "north.toml".to_owned()), ("west", format!("west.before.toml {moved}"))] {
        office.switch_off(shop).await;
        office.ok(&format!("rm -r {shop}")).await;
        office.run_shop(shop, &file).await;
        office.ok(&format!("paxbank members replace {shop} --yes --deadline 50s")).await;
        office.run_shop(shop, &file).await;
        office.sell(shop, &format!("later-{shop}")).await;
        office.until_settled(&format!("later-{shop}")).await;
    }
    office.until("paxbank balance A --output json | jq -e '.total == 1000 - 30 + 5' && paxbank verify").await;
    office.until("paxbank doctor | grep '^ok.*format level 10'").await;
}

#[tokio::test]
async fn d4_the_spare_of_a_shop_on_a_redis_serves_its_clients_without_a_line() {
    let redis = RedisServer::start();
    let mut office = Office::with_keys().await;
    office.run_voter("--opening 1000").await;
    office.until("paxbank members voters A").await;
    office.ok("paxbank invite keys north").await;
    let on_machine = |machine| format!("north.toml --store {} --archive {machine}", redis.address_tcp());
    office.run_shop("north", &on_machine("main")).await;
    office.add_shops(&["north"]).await;
    office.switch_off("A").await;
    office.sell("north", "N-1").await;
    office.run_shop("north", &on_machine("spare")).await;
    office.sell("north", "N-2").await;
    office.ok("till balance north | grep 'can spend 8'").await;

    let service = include_str!("../../../../deploy/paxbank@.service");
    assert!(service.lines().any(|line| line.starts_with("After=") && line.contains("redis-server.service")));
}

#[tokio::test]
async fn d4_a_token_that_was_withdrawn_while_the_redis_was_down_stays_withdrawn_on_both_machines() {
    const REJECTED: &str = "till balance north 2>&1 | grep token";
    let redis = RedisServer::start();
    let mut office = Office::with_keys().await;
    office.run_voter("--opening 1000").await;
    office.until("paxbank members voters A").await;
    office.ok("paxbank invite keys north").await;
    let on_machine = |machine| format!("north.toml --store {} --archive {machine}", redis.address_tcp());
    office.run_shop("north", &on_machine("main")).await;
    office.add_shops(&["north"]).await;
    let token = Fingerprint::of(office.text("north.token").trim().as_bytes()).to_string();
    let copy = format!("redis-cli -p {} HGET SERVER-SETTINGS-north access", redis.port());
    office.until(&format!("{copy} | grep {token}")).await;
    office.ok("mkdir spare; cp main/north.access.toml main/north.voters.json spare").await;

    redis.kill();
    let successor = Fingerprint::of(b"another token").to_string();
    office.edit(&token, &successor);
    office.until(REJECTED).await;
    office.switch_off("A").await;
    office.switch_off("north").await;
    redis.restart();
    for machine in ["main", "spare"] {
        office.run_shop("north", &on_machine(machine)).await;
        office.until(REJECTED).await;
        office.until(&format!("{copy} | grep {successor}")).await;
    }
}

#[tokio::test]
async fn b8_waiting_finds_a_shop_that_was_killed_before_it_had_its_new_store() {
    let mut office = Office::with_keys().await;
    office.run_voter("--opening 1000").await;
    office.until("paxbank members voters A").await;
    office.ok("paxbank invite keys north").await;
    office.run_shop("north", "north.toml").await;
    office.add_shops(&["north"]).await;
    office.ok("paxbank export bank.jsonl").await;
    office.switch_off("A").await;
    office.sell("north", "N-1").await;
    office.ok("rm -r A; paxbank restore bank.jsonl --continue --voters A --out restored.jsonl").await;
    let shop = format!("north.toml --peer A={}", office.run_voter("--restored restored.jsonl").await);
    office.run_shop("north", &shop).await;
    office.until("paxbank members | grep 'north  has stopped'").await;

    // The shop ends just after it was let in, because it cannot move its old store aside.
    let block_the_move = r#"touch north/north.lost-$(sed -n 's/^bank = "\(.\{8\}\).*/\1/p' north.toml)"#;
    office.ok(block_the_move).await;
    office.until("paxbank members replace --waiting --yes --deadline 2s || test -e north/north.restored.json").await;
    office.nodes.remove("north").unwrap().ended().await;
    office.ok("rm north/north.lost-*").await;
    office.ok("paxbank members replace --waiting --except north | grep 'Not back: north'").await;

    office.run_shop("north", &shop).await;
    office.until("paxbank members replace --waiting --yes --deadline 50s | grep 'north is back'").await;
    office.until_settled("N-1").await;
}
