//! Head office changes all that a chain of shops depends on, and nobody administers a box (D5, B8).
//!
//! The shop `old` runs the program in `PAXBANK_RELEASED`: `tests/campaigns.sh released` builds the last release.
//! Without it, the shop runs this program.

use super::chain::{Chain, OFFICE};

const SHOPS: [&str; 3] = ["north", "south", "old"];
/// The addresses of the voters after H3 has moved.
const MOVED: &str = "H1=10.0.0.1:7001,H2=10.0.0.2:7001,H3=10.0.0.7:7001";

struct Boxes {
    chain: Chain,
}

impl Boxes {
    async fn open() -> Option<Self> {
        let mut boxes = Self { chain: Chain::start(&SHOPS).await? };
        boxes.change(r"sed '/^\[site/,$d' H1.toml > keys/access.toml").await;
        for shop in SHOPS {
            let invite = format!("paxbank invite keys {shop} --advance 20 --http-listen 192.168.1.10:8080");
            boxes
                .change(&format!("{invite}; mv {shop}.toml {shop}.token {}", boxes.chain.file(shop, "").display()))
                .await;
            boxes.switch_on(shop).await;
        }
        let money = "paxbank members add north south old --deadline 50s
            printf '%s\\n' sales@{north,south,old},0 float@{north,south,old},500 card-{1,2}@H1,900 | paxbank open - --from H1
            paxbank settle";
        boxes.chain.ok(OFFICE, money).await;
        Some(boxes)
    }

    async fn switch_on(&mut self, shop: &'static str) {
        let released = if shop == "old" { std::env::var("PAXBANK_RELEASED").ok() } else { None };
        self.chain.run_program(released, shop, shop, &format!("--config {shop}.toml")).await;
    }

    /// Runs commands at head office, and copies the access file to the voters.
    async fn change(&self, commands: &str) {
        self.chain
            .ok(OFFICE, &format!("{commands}; for voter in H1 H2 H3; do cp keys/access.toml $voter.toml; done"))
            .await;
    }

    /// Lets the till of a shop repeat a sale until it is approved.
    async fn sell(&self, shop: &str, reference: &str, payment: &str) {
        let sale = format!("paxbank transfer {payment} --at {shop} --alone --reference {reference}");
        self.chain.until(shop, &format!("PAXBANK_TOKEN=$(cat {shop}.token) {sale}")).await;
    }

    /// Cuts the line and the power of a shop. Only the power comes back.
    async fn restart_without_line(&mut self, shop: &'static str) {
        self.chain.shops[shop].disconnect();
        self.chain.kill(shop).await;
        self.switch_on(shop).await;
    }

    async fn run_voter(&mut self, name: &'static str, host: &str, more: &str) {
        let flags = format!(
            "--id {name} --founders H1,H2,H3 --opening 100000 --peer {MOVED} --peer-listen {host}:7001
             --client-listen {host}:8001 --identity keys/{name}.pem --access {name}.toml {more}"
        );
        self.chain.run_node(OFFICE, name, &flags).await;
    }

    /// Waits until a shop shows its tills the newest certificate that head office has made for it.
    async fn shows_newest_certificate(&self, shop: &str) {
        let file = self.chain.file(OFFICE, &format!("keys/{shop}.pem"));
        let signature = format!("grep -m 1 -B 2 'END CERTIFICATE' {} | head -1", file.display());
        let shown = "http /livez --output /dev/null --write-out '%{certs}'";
        self.chain.until(shop, &format!(r#"{shown} | grep -F -- "$({signature})""#)).await;
    }

    async fn lends_up_to(&self, shop: &str, limit: u64) {
        self.chain
            .until(OFFICE, &format!("paxbank debts float@{shop} --output json | jq -e '.limit == {limit}'"))
            .await;
    }

    async fn renew_and_raise_the_limit(&mut self) {
        self.change("paxbank certs renew keys --same-key; paxbank invite keys --all --advance 30").await;
        self.shows_newest_certificate("north").await;
        self.lends_up_to("north", 30).await;
        self.restart_without_line("north").await;
        self.shows_newest_certificate("north").await;
        self.sell("north", "N-1", "card-1@H1 sales@north 30").await;
        self.chain.shops["north"].connect();
    }

    async fn add_a_unit(&mut self) {
        let unit = "paxbank unit PTS:0 --for 'pts-*' --yes
            paxbank open pts-1@H1; paxbank open pts-sales@north; paxbank open pts-sales@old; paxbank settle
            paxbank supply 700 --at pts-1@H1
            paxbank invite keys --all --add-parts 'pts-*@*' --daily '900 PTS'";
        self.change(unit).await;
        self.sell("north", "N-2", "pts-1@H1 pts-sales@north 5").await;
        self.sell("old", "O-1", "pts-1@H1 pts-sales@old 7").await;
        self.chain.until(OFFICE, "paxbank status | grep 'old has used 0 of 15000, 7 PTS of 900 PTS'").await;
        self.chain
            .until(OFFICE, "paxbank doctor > said || true; grep -q . said; ! grep 'access files differ' said")
            .await;
        self.restart_without_line("old").await;
        self.sell("old", "O-2", "card-1@H1 sales@old 20").await;
        self.chain.shops["old"].connect();
    }

    async fn move_a_voter(&mut self) {
        for (voter, host) in [("H3", "10.0.0.7"), ("H2", "10.0.0.2"), ("H1", "10.0.0.1")] {
            self.chain.kill(voter).await;
            self.run_voter(voter, host, "").await;
        }
        self.chain.until(OFFICE, "ss --tcp --numeric state established src 10.0.0.7:7001 | grep 10.1.0.2").await;
    }

    /// The backup lacks one sale of each shop.
    async fn restore(&mut self) {
        self.chain.until(OFFICE, "paxbank settle && paxbank balance sales@old | grep 'settled 20'").await;
        self.chain.ok(OFFICE, "paxbank export bank.jsonl").await;
        for voter in ["H1", "H2", "H3"] {
            self.chain.kill(voter).await;
        }
        for shop in SHOPS {
            self.sell(shop, &format!("L-{shop}"), &format!("card-2@H1 sales@{shop} 3")).await;
        }
        self.chain.ok(OFFICE, "rm -r H1; paxbank restore bank.jsonl --continue --voters H1 --out restored.jsonl").await;
        self.run_voter("H1", "10.0.0.1", "--restored restored.jsonl --store redb:H1").await;

        let question = "paxbank members replace --waiting 2>&1 | grep 'ask to return: north, old, south.*add --yes'";
        self.chain.until(OFFICE, question).await;
        let back = self.chain.ok(OFFICE, "paxbank members replace --waiting --except south --yes --deadline 50s").await;
        assert!(back.contains("north is back") && back.contains("old is back") && back.contains("south. A"), "{back}");
        // The confirmation has admitted nobody else. The restored voter has never heard how much the south lends.
        self.chain.ok(OFFICE, "paxbank members | grep 'south  has stopped'").await;
        let frozen = self.chain.json(OFFICE, "freeze card-1@H1").await;
        assert!(frozen["not_heard"].to_string().contains("south") && frozen["can_still_pay"].is_null(), "{frozen}");
        self.chain.ok(OFFICE, "paxbank members replace --waiting --yes --deadline 50s | grep 'south is back'").await;
        self.chain.ok(OFFICE, "paxbank members replace --waiting | grep 'No shop waits'").await;
    }
}

#[tokio::test]
async fn d5_head_office_runs_its_boxes_without_a_visit() {
    let Some(mut boxes) = Boxes::open().await else { return };
    boxes.chain.nodes.remove("south").unwrap().terminate().await;
    boxes.renew_and_raise_the_limit().await;
    boxes.add_a_unit().await;
    boxes.move_a_voter().await;

    // The south was off during all this.
    boxes.switch_on("south").await;
    boxes.shows_newest_certificate("south").await;
    boxes.lends_up_to("south", 30).await;
    boxes.chain.until(OFFICE, "ss --tcp --numeric state established src 10.0.0.7:7001 | grep 10.1.1.2").await;

    boxes.restore().await;
    for (shop, earlier) in [("north", 33), ("south", 3), ("old", 23)] {
        boxes.sell(shop, &format!("Z-{shop}"), &format!("card-2@H1 sales@{shop} 1")).await;
        boxes.chain.until(OFFICE, &format!("paxbank balance sales@{shop} | grep -w 'settled {}'", earlier + 1)).await;
    }
}
