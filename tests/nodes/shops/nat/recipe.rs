//! Sets up a retail chain without `init`, trades in its shops, and then loses their head office.

use std::collections::BTreeMap;

use super::chain::{Chain, OFFICE};

/// The commands with which an operator does the work of `init` and `members add --from`.
const SET_UP: &str = r#"hq$ paxbank certs new keys hq=10.0.0.1 --client admin
hq$ echo 'debit = ["hq"]' >> keys/access.toml
hq$ paxbank node --id hq --store redb:hq --opening 10000000 --peer-listen 10.0.0.1:7001 --client-listen 10.0.0.1:8001 --http-listen 10.0.0.1:8080 --identity keys/hq.pem --access keys/access.toml &
hq$ export PAXBANK_NODES=10.0.0.1:8001 PAXBANK_IDENTITY=keys/admin.pem
hq$ paxbank unit EUR:2 --yes
hq$ paxbank members voters hq
hq$ paxbank invite keys north --advance 20.00 --http-listen 192.168.1.10:8080
hq$ paxbank invite keys south --advance 20.00 --http-listen 192.168.1.10:8080
north$ paxbank node --config north.toml &
south$ paxbank node --config south.toml &
hq$ paxbank members add north south --deadline 1m
hq$ printf '%s\n' sales@{north,south},0 cash@{north,south},5000.00 float@{north,south},500.00 | paxbank open - --from hq
"#;

/// The north sells a card.
const SELL_A_CARD: &str = "\
north$ export PAXBANK_NODES=127.0.0.1:8001 PAXBANK_IDENTITY=bank.pem PAXBANK_TOKEN=$(cat north.token)
south$ export PAXBANK_NODES=127.0.0.1:8001 PAXBANK_IDENTITY=bank.pem PAXBANK_TOKEN=$(cat south.token)
north$ paxbank transfer cash card-1 50.00 --open --reference N-1
";

/// The south is offline, and lends the customer the price.
const LEND: &str = "\
south$ paxbank transfer card-1@north sales 4.00 --reference S-1
south$ paxbank debts float
float@south  is owed 4.00 EUR ...
";

/// Both shops settle as they shut down, so the books at head office are complete while they stay closed.
const CLOSE: &str = "\
north$ kill $! && wait $!
south$ kill $! && wait $!
hq$ paxbank report --from 2000-01-01 --to 2099-12-31 --contains sales --closed north,south
paxbank: north: stopped with everything settled at ...
paxbank: south: stopped with everything settled at ...
account       before  credits  debits  advances  after
sales@south     0.00     4.00    0.00      0.00   4.00
";

/// The south reopens first, and replaces the card while the north is still closed.
const REOPEN: &str = "\
south$ paxbank node --config south.toml &
south$ paxbank open card-2
south$ paxbank replace card-1@north card-2
card-2@south has 46.00 EUR
south$ paxbank transfer card-2 sales 46.00 --reference S-2
";

/// A terminal at each place of the recipe.
struct Bakery {
    chain: Chain,
    /// The `export` lines so far, by prompt.
    exports: BTreeMap<&'static str, &'static str>,
}

pub fn place_of(prompt: &str) -> &str {
    if prompt == "hq" { OFFICE } else { prompt }
}

/// Checks that the output has a line of the manual, in which `...` is any text.
pub fn assert_shown(line: &str, output: &str) {
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(line.split("...").all(|piece| words(output).contains(&words(piece))), "{line:?} is not in: {output}");
}

impl Bakery {
    /// Runs the commands of a block. Each must succeed, and print the lines below it.
    async fn follow(&mut self, block: &'static str) -> String {
        let mut output = String::new();
        for line in block.lines() {
            match line.split_once("$ ") {
                Some((prompt, command)) => output = self.enter(prompt, command).await,
                None => assert_shown(line, &output),
            }
        }
        output
    }

    async fn enter(&mut self, prompt: &'static str, command: &'static str) -> String {
        if let Some(flags) = command.strip_prefix("paxbank node ") {
            if prompt != "hq" {
                let shop = self.chain.file(prompt, "");
                self.ok("hq", &format!("cp -p {prompt}.toml {prompt}.token keys/bank.pem {}", shop.display())).await;
            }
            self.chain.run_node(place_of(prompt), prompt, flags.trim_end_matches('&')).await;
        } else if command.starts_with("export ") {
            self.exports.insert(prompt, command);
        } else if command == "kill $! && wait $!" {
            let (status, log) = self.chain.nodes.remove(prompt).unwrap().terminate().await;
            assert!(status.success() && log.contains("drained: the money of all customers"), "{log}");
        } else {
            return self.ok(prompt, command).await;
        }
        String::new()
    }

    fn script(&self, prompt: &str, command: &str) -> String {
        let exports = self.exports.get(prompt).unwrap_or(&"");
        format!("unset PAXBANK_NODES PAXBANK_IDENTITY PAXBANK_TOKEN\n{exports}\n{command}")
    }

    async fn ok(&self, prompt: &str, command: &str) -> String {
        self.chain.ok(place_of(prompt), &self.script(prompt, command)).await
    }

    /// Repeats a command until it prints this text.
    async fn until(&self, prompt: &str, command: &str, text: &str) {
        let script = format!("said=$({command} 2>&1 || true); echo \"$said\"; [[ $said == *'{text}'* ]]");
        self.chain.until(place_of(prompt), &self.script(prompt, &script)).await;
    }

    /// Makes a payment at the south, as the recipe "Write a till in Python" does.
    async fn pay(&self, order: u32, (from, to): (&str, &str), cents: u64) {
        let payment = serde_json::json!({ "from": from, "to": to, "amount": cents, "reference": format!("S-{order}") });
        let answer = self.ok("south", &format!("http /v1/transfers --data '{payment}'")).await;
        assert!(answer.contains(r#""approved""#), "{answer}");
    }

    /// Head office burns down, and the south sells on. It returns with as much as its allowance lets it (B8, T3).
    async fn restore_head_office(&mut self, start: &str) {
        self.ok("hq", "paxbank settle; paxbank export bank.jsonl").await;
        self.chain.kill("hq").await;
        self.pay(3, ("cash", "card-2"), 3_000).await;
        self.pay(4, ("card-2", "sales"), 2_500).await;
        self.ok("hq", "rm -r hq; paxbank restore bank.jsonl --continue --voters hq --out restored.jsonl").await;
        self.ok("hq", "sed -i.before 's/15000.00 EUR/40.00 EUR/' keys/access.toml").await;
        self.chain.run_node(OFFICE, "hq", &format!("{start} --restored restored.jsonl")).await;
        self.until("south", "paxbank status", "the bank was restored").await;
        self.until("hq", "paxbank doctor", "paxbank members replace south brings it back").await;
        self.until("hq", "paxbank members replace south --deadline 5s", "south is back").await;
        self.until("hq", "paxbank doctor", "1 waiting").await;
        let waiting = self.ok("hq", "paxbank balance sales@south").await;
        assert!(waiting.contains("settled 50.00"), "{waiting}");
        self.ok("hq", "cp keys/access.toml.before keys/access.toml").await;
        self.chain.nodes["south"].logged("2 of 2 approvals of the lost bank are settled").await;
        // The audit log has them.
        self.chain.nodes["south"].line_with(r#""client":"this node""#).await;
        self.pay(4, ("card-2", "sales"), 2_500).await;
        self.until("hq", "paxbank balance sales@south", "can spend 75.00 EUR; settled 75.00").await;
    }
}

#[tokio::test]
async fn a_chain_of_shops_is_set_up_without_init() {
    let Some(chain) = Chain::without_nodes(&["north", "south"]) else { return };
    let mut bakery = Bakery { chain, exports: BTreeMap::new() };
    bakery.follow(SET_UP).await;
    bakery.follow(SELL_A_CARD).await;

    bakery.until("south", "paxbank accounts card-", "50.00").await;
    bakery.chain.shops["south"].disconnect();
    bakery.follow(LEND).await;
    bakery.chain.shops["south"].connect();
    bakery.until("hq", "paxbank statement card-1@north", "S-1").await;

    let books = bakery.follow(CLOSE).await;
    assert!(!books.contains("may be missing"), "{books}");
    let doctor = bakery.ok("hq", "paxbank doctor").await;
    assert!(doctor.contains("north is offline: stopped with everything settled") && !doctor.contains("--no-new-bank"));
    bakery.follow(REOPEN).await;
    let own_books = bakery.ok("south", "paxbank report --from 2000-01-01 --to 2099-12-31 --closed north").await;
    assert!(own_books.contains("sales@south") && !own_books.contains("sales@north"), "{own_books}");

    let start = SET_UP.lines().find_map(|line| line.strip_prefix("hq$ paxbank node ")).unwrap();
    bakery.restore_head_office(start.trim_end_matches('&')).await;
}
