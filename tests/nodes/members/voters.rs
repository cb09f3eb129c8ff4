//! Tests of a bank with named voters, and with sites that have no vote and are switched off (V1 to V9).

mod closed;
mod lost_blocks;
mod night;
mod restored;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join;
use paxos_banking::client::{Client, ClientOptions, State, Status};
use paxos_banking::types::TransferId;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::common::bank::node;
use crate::common::process::{NodeProcess, PATIENCE};

/// A bank that A has founded. Each other node is only told where A is.
struct Shops {
    directory: TempDir,
    nodes: BTreeMap<String, NodeProcess>,
    /// The addresses of each node for peers and for clients. Restarts do not change them.
    at: BTreeMap<String, [String; 2]>,
}

impl Shops {
    /// Starts a bank of A alone, which is its named voter.
    async fn start() -> Self {
        let mut bank = Self { directory: tempfile::tempdir().unwrap(), nodes: BTreeMap::new(), at: BTreeMap::new() };
        bank.run("A", &[]).await;
        bank.ok("members voters A").await;
        bank
    }

    async fn run(&mut self, name: &str, more: &[&str]) {
        let [peers, clients] = self.at.get(name).cloned().unwrap_or_else(|| ["127.0.0.1:0"; 2].map(str::to_owned));
        let store = format!("redb:{}", self.directory.path().join(name).display());
        let own = ["--id", name, "--peer-listen", &peers, "--client-listen", &clients, "--store", &store];
        let mut arguments: Vec<_> = own.iter().chain(more).map(|word| (*word).to_owned()).collect();
        if name != "A" {
            arguments.extend(["--founders=A".to_owned(), format!("--peer=A={}", self.at["A"][0])]);
        }
        let process = NodeProcess::start(&arguments, "info").await;
        self.at.insert(name.to_owned(), [process.peer_address.clone(), process.client_address.clone()]);
        self.nodes.insert(name.to_owned(), process);
    }

    async fn add(&mut self, name: &str) -> String {
        self.run(name, &[]).await;
        self.ok(&format!("members add {name}")).await
    }

    async fn kill(&mut self, names: &[&str]) {
        for name in names {
            self.nodes.remove(*name).unwrap().kill().await;
        }
    }

    /// Runs a command that is given the first running node. Returns its exit status and its output.
    async fn paxbank(&self, line: &str) -> (i32, String) {
        let first = &self.nodes.values().next().unwrap().client_address;
        let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
        command.args(line.split(' ')).env("PAXBANK_NODES", first).current_dir(self.directory.path());
        let waits = ["members ", "transfer "].iter().any(|word| line.starts_with(word)) && !line.contains("--output");
        if waits && !line.contains("--deadline") {
            command.args(["--deadline", "50s"]);
        }
        let output = timeout(PATIENCE, command.output()).await.expect("it ends in bounded time").unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    fn new_id(&self) -> TransferId {
        Client::new([&self.at["A"][1]], ClientOptions::default()).unwrap().new_id()
    }

    async fn ok(&self, line: &str) -> String {
        self.ends(line, 0, "").await
    }

    async fn ends(&self, line: &str, status: i32, text: &str) -> String {
        let (found, output) = self.paxbank(line).await;
        let logs = || self.nodes.values().map(NodeProcess::log).collect::<String>();
        assert!(found == status && output.contains(text), "{line}: {found}: {output}\n{}", logs());
        output
    }

    async fn json(&self, line: &str) -> Value {
        self.json_with_status(line, 0).await
    }

    async fn json_with_status(&self, line: &str, status: i32) -> Value {
        // Warnings from stderr may follow the value.
        let output = self.ends(&format!("{line} --output json"), status, "").await;
        serde_json::Deserializer::from_str(&output).into_iter().next().unwrap().unwrap()
    }

    async fn until(&self, name: &str, wanted: impl Fn(&Status) -> bool) {
        let (client, began) = (Client::new([&self.at[name][1]], ClientOptions::default()).unwrap(), Instant::now());
        loop {
            let status = client.status().await.ok().and_then(|mut report| report.nodes.remove(&node(name))?);
            if status.as_ref().is_some_and(&wanted) {
                return;
            }
            assert!(began.elapsed() < PATIENCE, "{status:?}\n{}", self.nodes[name].log());
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until all running nodes serve clients, and have links with exactly each other.
    async fn all_ready(&self) {
        for name in self.nodes.keys() {
            self.until(name, |status| status.state == State::Ready && status.peers_up.len() + 1 == self.nodes.len())
                .await;
        }
    }
}

#[tokio::test]
async fn s10_a_voter_stands_in_only_for_a_shop_that_has_stopped_with_everything_settled() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.all_ready().await;
    bank.ok("transfer A card@S 10 --open --to-at A --wait settled").await;
    let order = |reference| format!("transfer card@S A 1 --at A --reference {reference} --deadline 3s");

    bank.nodes.remove("S").unwrap().terminate().await;
    bank.all_ready().await;
    bank.ends(&order("at-night"), 0, "A approved this payment in place of S").await;

    bank.run("S", &[]).await;
    bank.all_ready().await;
    bank.kill(&["S"]).await;
    bank.all_ready().await;
    bank.ends(&order("after-a-crash"), 3, "from a till, or with `alone`").await;
    bank.ok(&order("at-night")).await;
    assert_eq!(bank.json("balance card@S").await["total"], 9);
}

#[tokio::test]
async fn v10_head_office_knows_which_shops_have_stopped_with_everything_settled() {
    const REPORT: &str = "report --from 2020-01-01 --to 2099-12-31";
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.all_ready().await;
    bank.ok("open sales@S").await;
    bank.ok("transfer A sales@S 10 --at S").await;
    bank.nodes.remove("S").unwrap().terminate().await;
    bank.all_ready().await;
    let night = bank.json_with_status(&format!("{REPORT} --site S"), 4).await;
    let gaps = &night["incomplete"];
    assert_eq!(json!([gaps["not_heard"], gaps["closed"]]), json!([["S"], ["S"]]), "it may have restarted offline");
    assert_eq!(json!([night["sites_off"]["S"]["settled"], night["totals"][0]["credits"]]), json!([true, 10]));
    assert_eq!(bank.json("payments").await["incomplete"]["closed"], json!(["S"]));
    for (command, status) in [(REPORT, 4), ("status", 0), ("doctor", 0)] {
        bank.ends(command, status, ": stopped with everything settled at 20").await;
    }

    // The shop was heard after the end of an earlier period.
    bank.ok("report --from 2020-01-01 --to 2020-12-31").await;
    for book in ["report", "journal", "clearing", "payments --group-by a", "payments --csv", "statement A --csv"] {
        let command = format!("{book} --from 2020-01-01 --to 2099-01-01");
        bank.ends(&command, 4, "add --closed S if nothing was sold there since").await;
        bank.ends(&format!("{command} --closed T"), 4, "--closed S").await;
        let accepted = bank.ends(&format!("{command} --closed T,S"), 0, "").await;
        assert!(!accepted.contains("may be missing"), "{accepted}");
    }

    bank.kill(&["A"]).await;
    bank.run("A", &[]).await;
    bank.all_ready().await;
    assert_eq!(bank.json("status").await["nodes"]["S"]["off"], night["sites_off"]["S"]);

    bank.run("S", &[]).await;
    bank.all_ready().await;
    bank.kill(&["S"]).await;
    bank.all_ready().await;
    assert_eq!(bank.json_with_status(REPORT, 4).await["incomplete"]["not_heard"], json!(["S"]));
    let silent = bank.ends(&format!("{REPORT} --closed S"), 4, "cannot reach S").await;
    assert!(!silent.contains("--closed"), "{silent}");
    for (command, status) in [(REPORT, 4), ("status", 0), ("doctor", 0)] {
        bank.ends(command, status, "Z, and may have unsettled entries").await;
    }
}

#[tokio::test]
async fn v11_a_shop_learns_that_another_shop_was_heard_after_the_end_of_a_period() {
    let mut bank = Shops::start().await;
    for shop in ["S", "T"] {
        bank.add(shop).await;
    }
    bank.all_ready().await;

    let at_shop = format!("report --from 2020-01-01 --to 2020-12-31 --unsettled --nodes {}", bank.at["S"][1]);
    assert_eq!(bank.json(&at_shop).await["node"], "S");
}

#[tokio::test]
async fn the_books_have_the_sales_that_a_shop_would_settle_only_on_the_next_beat() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.all_ready().await;
    bank.ok("open cash@S").await;
    bank.ok("transfer A cash@S 10 --wait settled").await;

    for (reference, book) in
        [("one", "report"), ("two", "journal"), ("three", "clearing"), ("four", "payments --group-by a")]
    {
        bank.ok(&format!("transfer cash@S A 1 --reference {reference}")).await;
        let height = bank.json(&format!("{book} --from 2020-01-01 --to 2099-12-31")).await["height"].take();
        let sale = bank.json(&format!("payments --reference {reference}")).await["payments"][0].take();
        assert!(sale["height"].is_u64() && sale["height"].as_u64() <= height.as_u64(), "{book}: {height} {sale}");
    }
}

#[tokio::test]
async fn members_add_names_the_store_of_another_ledger_and_advises_only_what_is_missing() {
    let mut bank = Shops::start().await;
    bank.kill(&["A"]).await;
    bank.run("A", &["--no-new-bank"]).await;

    bank.run("D", &["--opening", "5"]).await;
    bank.nodes["D"].logged("is not a peer of this node").await;
    bank.ends("members add D --deadline 2s", 3, "a store of another ledger").await;

    bank.kill(&["D"]).await;
    std::fs::remove_dir_all(bank.directory.path().join("D")).unwrap();
    let added = bank.add("D").await;
    assert!(added.contains("serves customers") && !added.contains("--no-new-bank"), "{added}");
}

#[tokio::test]
async fn v1_the_voters_settle_while_most_sites_are_off() {
    let mut bank = Shops::start().await;
    for name in ["B", "C", "S", "T"] {
        let added = bank.add(name).await;
        assert!(added.contains("without a vote") && added.contains("--no-new-bank"), "{added}");
    }
    // V6: the chain has told them where the others are.
    bank.all_ready().await;
    bank.ends("members voters A B", 2, "1, 3, 5 or 7").await;
    bank.ends("members voters A B Z", 2, "has no node Z").await;
    bank.ends("members remove A --heir B --yes", 2, "last voter").await;
    bank.ends("members voters A B C", 0, "The voters are A, B, C").await;
    bank.all_ready().await;
    let members = bank.json("members").await;
    assert_eq!(["C", "S"].map(|name| members["members"][name]["votes"].clone()), [json!(true), json!(false)]);

    // V8: half of the account has gone to S, and comes back when S stops.
    bank.ok("open till@B").await;
    bank.ok("transfer A till@B 10 --at S").await;
    let (status, log) = bank.nodes.remove("S").unwrap().terminate().await;
    assert!(status.success() && log.contains("drained: the money"), "{log}");
    // An order whose id may have been sent before is paid while a site hangs.
    bank.nodes["T"].signal("-STOP");
    for voter in ["A", "B", "C"] {
        bank.until(voter, |status| status.peers_up.len() == 2).await;
    }
    bank.ok(&format!("transfer A till@B 1 --at A --reference order-1 --id {}", bank.new_id())).await;
    bank.kill(&["T"]).await;
    bank.all_ready().await;
    let status = bank.ends("status", 0, "voters: A, B, C; sites without a vote: 0 on, 2 off (S, T)").await;
    assert_eq!(status.lines().count(), 7, "{status}");
    let doctor = bank.ends("doctor", 0, "3 of 3 voters are ready").await;
    assert!(doctor.contains("Add --no-new-bank") && doctor.contains("problems: 0, warnings: 2"), "{doctor}");
    bank.ends("members voters A S T --deadline 2s", 3, "most of the new voters are unreachable (S, T)").await;
    bank.kill(&["C"]).await;
    bank.ok("transfer A till@B 89 --wait settled").await;

    bank.ends("chain", 0, "the voters are A, B, C from here on").await;
    bank.ok("export chain.jsonl").await;
    bank.ends("restore chain.jsonl --out genesis.toml", 2, "use --continue").await;
    assert!(!bank.directory.path().join("genesis.toml").exists());
    bank.ok("restore chain.jsonl --out genesis.toml --yes").await;
}

#[tokio::test]
async fn v5_a_site_catches_up_and_sells_although_all_nodes_that_it_knows_are_gone() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.kill(&["S"]).await;
    bank.add("N").await;
    bank.ok("members voters N").await;
    bank.ok("members remove A --heir N --yes").await;
    bank.kill(&["A"]).await;
    bank.run("S", &[]).await;
    bank.until("S", |status| status.state == State::Ready && status.heirs.contains_key(&node("A"))).await;
    bank.all_ready().await;
    bank.ok("open till@S").await;
    bank.ok("transfer A till@S 10 --at S --wait settled").await;
}

#[tokio::test]
async fn a_node_refuses_no_client_while_it_restarts_for_new_voters() {
    let mut bank = Shops::start().await;
    bank.add("N").await;
    let starts = || bank.nodes["A"].log().matches(r#""message":"listening""#).count();
    let (before, began) = (starts(), Instant::now());
    let keep_connecting = async {
        while starts() == before {
            assert!(began.elapsed() < PATIENCE, "A does not restart");
            TcpStream::connect(&bank.at["A"][1]).await.expect("the port stays open");
            sleep(Duration::from_millis(2)).await;
        }
    };
    join(bank.ok("members voters N"), keep_connecting).await;
}

#[tokio::test]
async fn v7_a_founder_that_has_lost_its_store_begins_no_second_bank_while_the_sites_are_off() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.kill(&["A", "S"]).await;
    bank.run("A", &["--no-new-bank"]).await;
    bank.all_ready().await;
    let doctor = bank.ends("doctor", 0, "problems: 0, warnings: 1").await;
    assert!(doctor.contains("site S is offline") && !doctor.contains("--no-new-bank"), "{doctor}");
    bank.kill(&["A"]).await;
    std::fs::remove_dir_all(bank.directory.path().join("A")).unwrap();
    bank.run("A", &["--no-new-bank"]).await;
    // The node writes this when it has waited for five seconds. Without the flag, it would begin after one.
    bank.nodes["A"].logged("--no-new-bank").await;
    bank.until("A", |status| status.state == State::Baby).await;
    bank.ends("status", 0, "keeps it from starting a bank").await;
}

#[tokio::test]
async fn v9_a_bank_of_sixteen_nodes_is_built_and_restored() {
    let mut bank = Shops::start().await;
    for number in 2..16 {
        let name = format!("S{number}");
        bank.add(&name).await;
        bank.kill(&[&name]).await;
    }
    bank.run("S16", &[]).await;
    bank.ok("members add S16 --yes").await;
    bank.ends("status", 0, "1 on, 14 off").await;
    the_balances_of_all_sites_are_restored(bank).await;
}

/// Continues with a bank of 16 nodes, of which A and S16 run.
async fn the_balances_of_all_sites_are_restored(mut bank: Shops) {
    const CARD: &str = "card:0b1e6a52-7c1d-4f0e-9a53-2d4c8e7f6a10@S16";
    let balances = [(CARD, 30), ("sales@S16", 7), ("sales@A", 2), ("total@S16", 0), ("S16@S16", 1)];
    for (account, amount) in balances {
        bank.ok(&format!("open {account}")).await;
        if amount > 0 {
            bank.ok(&format!("transfer A {account} {amount} --wait settled")).await;
        }
    }
    // This site never returns.
    bank.run("S2", &[]).await;
    bank.ok("open sales@S2").await;
    bank.kill(&["S2"]).await;
    bank.ok("export bank.jsonl").await;
    bank.ends("restore bank.jsonl --out missing/genesis.toml --yes", 2, "cannot be written").await;
    bank.ends("restore bank.jsonl --out genesis.toml --yes", 0, "paxbank run genesis.S16.balances.csv").await;
    bank.kill(&["A", "S16"]).await;

    let genesis = bank.directory.path().join("genesis.toml").display().to_string();
    for name in ["A", "S16"] {
        std::fs::remove_dir_all(bank.directory.path().join(name)).unwrap();
        bank.run(name, &["--genesis", &genesis]).await;
    }
    bank.ok("members voters A").await;
    assert_eq!(bank.json("balance sales.S16@A").await["total"], 7);
    bank.ok("members add S16").await;
    for _ in 0..2 {
        bank.ok("open genesis.S16.accounts.csv").await;
        bank.ok("run genesis.S16.balances.csv --window 1000").await;
    }
    for (account, amount) in balances {
        assert_eq!(bank.json(&format!("balance {account} --read fresh")).await["total"], amount, "{account}");
    }
}

#[tokio::test]
async fn neither_a_voter_with_a_new_store_nor_a_removed_node_advises_to_add_a_member() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.add("T").await;
    bank.ok("members remove T --heir A --yes").await;
    bank.nodes["T"].logged("this node was removed from the bank").await;

    bank.kill(&["A", "T"]).await;
    std::fs::remove_dir_all(bank.directory.path().join("A")).unwrap();
    bank.run("A", &["--no-new-bank"]).await;
    bank.nodes["S"].logged("A does not know S yet").await;
    bank.until("A", |status| status.state == State::Stopped).await;
    assert!(!bank.nodes["A"].log().contains("members add"), "{}", bank.nodes["A"].log());
    let at_shop = &bank.at["S"][1];
    let (_, payment) = bank.paxbank(&format!("transfer A A 1 --reference R-1 --deadline 4s --nodes {at_shop}")).await;
    assert!(payment.contains("with another store") && !payment.contains("format level"), "{payment}");
}
