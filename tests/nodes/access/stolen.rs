//! A shop that `paxbank invite` has made, its till, and the thief of both, with TLS on loopback (T1 to T6).

mod authority;
mod backups;
mod boxes;
mod due_work;
mod files;
mod fire;
mod head_office;
mod imports;
mod later;
mod lost_voters;
mod missing;
mod remembered;
mod restored;
mod settings;
mod setup;
mod thief;
mod voters;
mod waiting;

use std::collections::BTreeMap;
use std::time::Duration;

use paxos_banking::access::Identity;
use paxos_banking::access::identity::Fingerprint;
use paxos_banking::client::{Client, ClientOptions, Order, OrderResult, Refusal};
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::Bank;
use paxos_banking::types::{Amount, NodeId};
use paxos_banking::wire::client::ReadLevel;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use self::thief::Thief;
use crate::common::bank::{account, node};
use crate::common::disk::FaultyDisk;
use crate::common::liar::Liar;
use crate::common::process::{NodeProcess, PATIENCE, Place};

const VOTERS: [&str; 3] = ["A", "B", "C"];
const TOKEN: &str = "pxb_of_the_owner";

/// Three voters and the shop north, which may move 200 a day. Three cards have 300 each.
struct Office {
    nodes: BTreeMap<&'static str, NodeProcess>,
    directory: TempDir,
}

impl Office {
    async fn with_keys() -> Self {
        let office = Self { nodes: BTreeMap::new(), directory: tempfile::tempdir().unwrap() };
        office.make_keys().await;
        office
    }

    async fn make_keys(&self) {
        let owner = Fingerprint::of(TOKEN.as_bytes());
        let script = format!(
            r#"paxbank certs new keys A=127.0.0.1 B=127.0.0.1 C=127.0.0.1
            printf '%s\n' '[client.owner]' 'tokens = ["{owner}"]' 'read = ["*@*"]' 'debit = ["*@*"]' 'open = ["*@*"]' \
                'may = ["settle", "members", "freeze", "supply"]' >> keys/access.toml"#
        );
        self.ok(&script).await;
    }

    async fn start() -> Self {
        let mut office = Self::with_keys().await;
        let ports = [(); 7].map(|()| crate::common::ports::free_address());
        let peers = format!("A={},B={},C={}", ports[0], ports[1], ports[2]);
        for (index, name) in VOTERS.into_iter().enumerate() {
            let flags = format!(
                "--id {name} --opening 10000 --peer {peers} --peer-listen {} --client-listen {} --identity keys/{name}.pem
                --access keys/access.toml",
                ports[index], ports[index + 3]
            );
            office.run(name, &flags).await;
        }
        office.until("paxbank members voters A B C").await;
        office.until(&format!("paxbank invite keys north --daily 200 --client-listen {}", ports[6])).await;
        office.run("north", "--config north.toml").await;
        office.ok("paxbank members add north --deadline 50s").await;
        office.ok("till status").await;
        office.until("paxbank status | grep 'north has used 0 of 200, 0 of 20000 entries'").await;
        let fill = "paxbank open north; paxbank open sales@north
            for card in 1 2 3; do paxbank open card-$card@A; paxbank transfer A card-$card@A 300 --wait settled; done";
        office.ok(fill).await;
        office
    }

    async fn run(&mut self, name: &'static str, flags: &str) {
        let arguments: Vec<_> = flags.split_whitespace().map(str::to_owned).collect();
        let enter = ["sh", "-c", r#"cd "$0" && exec "$@""#, self.directory.path().to_str().unwrap()];
        let place = Place { enter: enter.map(str::to_owned).into(), ..Place::default() };
        self.nodes.insert(name, NodeProcess::start_in(&arguments, "info", &place).await);
    }

    /// Runs a script in which `paxbank` is the owner at A, `till` the till in its shop, and `thief` its token at A.
    async fn shell(&self, script: &str) -> (bool, String) {
        let address = |name| self.nodes.get(name).map_or("", |node| &node.client_address);
        let script = format!(
            r#"exec 2>&1
            paxbank() {{ "$0" "$@"; }}
            thief() {{ PAXBANK_TOKEN=$(cat north.token) "$0" "$@"; }}
            till() {{ thief "$@" --nodes {}; }}
            {script}"#,
            address("north")
        );
        let mut command = Command::new("sh");
        command.args(["-ec", &script, env!("CARGO_BIN_EXE_paxbank")]).current_dir(&self.directory);
        command.envs([
            ("PAXBANK_NODES", address("A")),
            ("PAXBANK_TOKEN", TOKEN),
            ("PAXBANK_IDENTITY", "keys/bank.pem"),
        ]);
        let output = command.output().await.unwrap();
        (output.status.success(), String::from_utf8(output.stdout).unwrap())
    }

    async fn ok(&self, script: &str) -> String {
        let (is_ok, output) = self.shell(script).await;
        assert!(is_ok, "{script}: {output}");
        output
    }

    async fn fails(&self, script: &str, why: &str) {
        let (is_ok, output) = self.shell(script).await;
        assert!(!is_ok && output.contains(why), "{script}: {output}");
    }

    /// Runs a command, and kills it when it has created this file.
    async fn kill_after(&self, command: &str, file: &str) {
        let disk = FaultyDisk::new();
        disk.kills_after(&self.directory.path().join(file));

        let exports: String =
            disk.environment().iter().map(|(name, value)| format!("export {name}='{value}'\n")).collect();
        self.ok(&format!("({exports}{command}) || status=$?; test \"$status\" = 137; test -e {file}")).await;
    }

    async fn until(&self, script: &str) {
        let began = Instant::now();
        while let (false, output) = self.shell(script).await {
            assert!(began.elapsed() < PATIENCE, "{script}: {output}");
            sleep(Duration::from_millis(200)).await;
        }
    }

    /// Edits the access file of the voters.
    fn edit(&self, old: &str, new: &str) {
        let file = self.directory.path().join("keys/access.toml");
        crate::access::identities::write(&file, &std::fs::read_to_string(&file).unwrap().replace(old, new));
    }
}

#[tokio::test]
async fn t4_a_till_works_only_at_its_shop_whose_sales_above_the_limit_wait() {
    let office = Office::start().await;
    let day = "till transfer card-1@A sales@north 60 --at north --alone --reference r1 --note Ann
        till transfer card-2@A sales@north 20 --at north --alone
        till hold card-2@A sales@north 5 --at north --alone
        till open card-4@north; till report --from 2026-01-01 --to 2099-01-01
        till freeze card-3@A; till reopen card-3@A; till freeze card-3@A";
    office.ok(day).await;
    office.edit("at = \"north\"", "at = \"north\"\nnotes = false");
    office.until("till transfer card-4@north sales@north 1 --note Ann 2>&1 | grep 'may not write notes'").await;
    office.fails("till transfer card-4@north sales@north 1 --metadata name=Ann", "notes or metadata").await;
    office.fails("thief transfer card-1@A sales@north 1 --at A", "can only read at this node").await;
    office.fails("thief freeze card-1@A --at A", "can only read at this node").await;
    office.fails("paxbank transfer B sales@north 1 --at north", "limits of this site").await;
    office.fails("till transfer card-1@A sales@north 201 --at north --alone", "limits of this site").await;
    let owner = Identity::read(&office.directory.path().join("keys/bank.pem")).unwrap().with_token(TOKEN);
    let owner = Client::with_identity([&office.nodes["A"].client_address], ClientOptions::default(), owner).unwrap();
    let order = Order::pay(account("B"), account("sales@north"), Amount::new(1)).at(node("north"));
    assert_eq!(owner.send(&order).await.unwrap().result(), OrderResult::Refused(Refusal::SiteLimit));
    office.fails("paxbank members voters north", "north is a limited site").await;

    office.ok("till transfer card-1@A sales@north 150 --at north --alone").await;
    office.until("paxbank doctor | grep 'problem.*has used 80 of 200.*1 waiting'").await;
    let freeze = "paxbank freeze card-4@north --output json | jq -e '.origin != \"north\" and .height > 0'";
    office.ok(&format!("{freeze}; paxbank reopen card-4@north --wait local")).await;
    office.fails("paxbank members remove north --heir A --yes", "wait for its limits").await;
    office.edit("daily = [\"200\"]", "daily = 500");
    office.until("paxbank status | grep 'north has used 230 of 500.*entries$'").await;

    // The north forwards its part of card 2 for free. The refund counts with 4, and the till's replacement with 0.
    let desk = "paxbank open card-5@A --wait settled; paxbank replace card-2@A card-5@A
        paxbank open sales@B --wait settled; paxbank settle
        sale=$(paxbank transfer card-5@A sales@B 4 --wait settled --output json | jq -r .id)
        paxbank settle; till transfer sales@north card-5@A 4 --for $sale --at north --alone
        till replace card-4@north card-5@A; paxbank settle";
    office.ok(desk).await;
    office.until("paxbank balance card-5@A | grep -w 275").await;
    office.until("paxbank status | grep 'north has used 234 of 500'").await;

    let left = office.ok("paxbank members remove north --heir A --stolen --yes --deadline 50s").await;
    assert!(left.contains("frozen  card-3@A") && left.contains("5 of card-2@A for sales@north"), "{left}");
    assert!(left.contains("card-4@north: replaced by card-5@A"), "{left}");
    office.fails("thief balance card-1@A", "has left the bank").await;
    office.ok("paxbank reopen card-3@A; paxbank transfer card-3@A B 300; paxbank transfer card-1@A B 90").await;
}

#[tokio::test]
async fn r19_the_right_members_repeats_the_approvals_of_a_lost_store_and_nothing_else() {
    let office = Office::start().await;
    let list = "id=$(paxbank transfer A B 1 --output json | jq -r .id)
        printf '%s\\n' from,to,amount,reference,action,id,block card-1@A,B,7,R-1,pay,$id,1 > lost.csv";
    office.ok(list).await;
    office.edit("debit = [\"*@*\"]", "debit = []");
    office.until("paxbank transfer A A 1 2>&1 | grep 'may not debit'").await;
    office.fails("paxbank run lost.csv", "may not debit card-1@A").await;

    office.ok("paxbank members remove north --heir A --stolen --yes --deadline 50s").await;
    office.until("paxbank run lost.csv | grep '^1 approved'").await;
    office.edit("\"members\", ", "");
    office.until("paxbank members voters A B C 2>&1 | grep 'may not change'").await;
    office.fails("sed s/card-1/card-2/ lost.csv > forged.csv; paxbank run forged.csv", "may not debit card-2@A").await;
}

#[tokio::test]
async fn t3_a_single_voter_settles_what_waits_as_soon_as_the_limit_is_raised() {
    let mut office = Office::with_keys().await;
    let flags = "--id A --store redb:A --opening 100 --peer-listen 127.0.0.1:0 --client-listen 127.0.0.1:0";
    office.run("A", &format!("{flags} --identity keys/A.pem --access keys/access.toml")).await;
    office.until("paxbank members voters A").await;
    office.ok("paxbank invite keys north --daily 50").await;
    office.edit("[site.north]", "[site.nroth]");
    office.run("north", "--config north.toml --client-listen 127.0.0.1:0").await;
    office.fails("paxbank members add north --deadline 50s", "lacks its limits").await;
    office.edit("[site.nroth]", "[site.north]");
    let day = "paxbank members add north | grep 'serves customers'; paxbank open north
        paxbank transfer A north 80 --wait settled; paxbank transfer north A 40; paxbank transfer north A 40";
    office.ok(day).await;
    office.until("paxbank status | grep '1 waiting'").await;
    office.edit("daily = [\"50\"]", "daily = 80");
    office.until("paxbank balance A | grep 'settled 100'").await;
}

#[tokio::test]
async fn t6_money_follows_the_replacement_of_a_shop_only_within_its_limit() {
    let mut office = Office::start().await;
    office.ok("paxbank invite keys south").await;
    office.run("south", "--config south.toml --client-listen 127.0.0.1:0").await;
    let cards = "paxbank members add south --deadline 50s; paxbank open card-old@south; paxbank open card-new@A
        paxbank transfer B card-old@south 70 --wait settled --output json | jq -r .id > load; paxbank settle
        till replace card-old@south card-new@A --deadline 30s";
    office.ok(cards).await;
    let has = |total: u64| format!("paxbank balance card-new@A --output json | jq -e '.total == {total}'");
    let settle = "for each in 1 2 3 4; do paxbank settle; done";
    let top_up = |amount: u64| format!("paxbank transfer B card-old@south {amount}; {settle}");
    office.until(&format!("{} && paxbank status | grep 'north has used 70 of 200'", has(70))).await;
    office.fails("paxbank transfer card-old@south B 70 --for $(cat load)", "The new card is card-new@A").await;

    // A voter forwards while the north is closed, and leaves half of the allowance for sales.
    office.nodes.remove("north").unwrap().terminate().await;
    office.ok(&top_up(140)).await;
    office.until(&format!("{} && paxbank doctor | grep 'delays the forwarding.*card-old@south'", has(100))).await;
    office.edit("daily = [\"200\"]", "daily = 500");
    office.until(&has(210)).await;

    office
        .ok("paxbank members remove north --heir A --stolen --yes --deadline 50s | grep 'only after you repeat'")
        .await;
    office.until("paxbank settle").await;
    office.ok(&format!("{}; {}", top_up(1), has(210))).await;
    office.until("paxbank doctor | grep 'no longer forwarded.*card-old@south'").await;
    office.ok("! paxbank doctor | grep -i 'delete.*section'").await;
    office.ok(&format!("{}; paxbank replace card-old@south card-new@A", top_up(1_000))).await;
    office.until(&has(1_211)).await;

    // The limits of the north do not concern what an administrator does with its former customers.
    office.ok("paxbank transfer B sales@north 9 --wait settled; paxbank replace sales@north card-new@A").await;
    office.until(&has(1_220)).await;
}

#[tokio::test]
async fn t6_a_replacement_counts_in_the_unit_of_its_card() {
    let office = Office::start().await;
    office.ok("paxbank unit PTS:0 --for 'pts-*' --yes").await;
    office.edit("parts = [", "parts = [\"pts-*@*\", ");
    office.edit("daily = [", "daily = [\"1500 PTS\", ");
    office.until("paxbank open pts-old@A").await;
    office.ok("paxbank open pts-new@B; paxbank supply 700 --at pts-old@A; paxbank settle").await;
    office.fails("paxbank replace pts-old@A card-1@A", "unit").await;
    office.until("paxbank replace pts-old@A pts-new@B --at north").await;
    office.until("paxbank balance pts-new@B | grep 'settled 700 PTS'").await;
    office.until("paxbank status | grep 'north has used 0 of 200, 700 PTS of 1500 PTS'").await;
}

#[tokio::test]
async fn t5_a_thief_who_lies_to_voters_and_clients_is_held_to_the_limit_and_shut_out() {
    let (mut office, site): (_, NodeId) = (Office::start().await, "north".parse().unwrap());
    office.ok("for card in 1 2 3; do paxbank transfer card-$card@A north 50 --at north --wait settled; done").await;
    let keys = office.directory.path().join("keys");
    let identity = Identity::read(&keys.join("bank.pem")).unwrap().with_token(TOKEN);
    let client =
        Client::with_identity([&office.nodes["A"].client_address], ClientOptions::default(), identity).unwrap();
    let (before, genesis) = (client.status().await.unwrap(), client.genesis(None, PATIENCE).await.unwrap().told);
    let store = before.nodes.values().flatten().find_map(|status| status.peers.get(&site)?.store).unwrap();
    office.nodes.remove("north").unwrap().kill().await;
    let restore = "paxbank restore redb:north --continue --voters A --out restored.jsonl";
    office.fails(restore, "add --trust north").await;
    office.ok(&format!("{restore} --trust north")).await;
    let liar = Liar { site, cluster: genesis.cluster(), store, entropy: Entropy::from_seed(1), settles: 0 };
    let thief = Thief::new(&keys.join("north.pem"), liar, Bank::new(&genesis), before.nodes[&site].clone().unwrap());
    let starts = || VOTERS.map(|voter| office.nodes[voter].log().matches("starting again").count());
    let (starts_before, began) = (starts(), Instant::now());
    for voter in VOTERS {
        tokio::spawn(thief.clone().lie_to(voter.parse().unwrap(), office.nodes[voter].peer_address.clone()));
    }
    let (rounds, entries) =
        (|| thief.loot.lock().unwrap().liar.settles, || thief.loot.lock().unwrap().bank.watermark(site).0);
    // Two accounts, three parts and three sales.
    let entries_before = 8;
    while rounds() < 100 || entries() <= entries_before {
        assert!(began.elapsed() < PATIENCE, "the thief has settled nothing in {} rounds", rounds());
        office.ok("paxbank transfer B C 1 --wait settled --deadline 30s").await;
    }
    let report = client.status().await.unwrap();
    assert!(report.nodes[&site].as_ref().unwrap().is_limited() && report.voters() == before.voters());
    let forged = report.report_of(site).unwrap();
    assert_eq!((forged.floats.len(), forged.reason.as_ref().unwrap().chars().count()), (16, 600));
    assert!(forged.floats.keys().all(|float| float.home() == site) && forged.received_ms < u64::MAX);
    client.find(client.new_id(), PATIENCE).await.unwrap();
    assert_eq!(client.balance("B".parse().unwrap(), ReadLevel::Local, PATIENCE).await.unwrap().node.as_str(), "B");
    assert_eq!(starts(), starts_before);

    let removal = client.shut_out(site, "A".parse().unwrap(), PATIENCE).await.unwrap().height;
    let rounds_before = rounds();
    while rounds() < rounds_before + 6 {
        assert!(began.elapsed() < 2 * PATIENCE, "the thief has no link");
        office.ok("paxbank transfer B C 1 --wait settled --deadline 30s").await;
    }
    office.ok("paxbank verify; paxbank report --from 2026-01-01 --to 2099-01-01; paxbank payments").await;
    let loot = thief.loot.lock().unwrap();
    assert!(loot.moved <= 200 && !loot.tokens.contains(&true), "{} {:?}", loot.moved, loot.tokens);
    assert_eq!((loot.bank.height(), loot.bank.total()), (removal, Bank::new(&genesis).total()));
}
