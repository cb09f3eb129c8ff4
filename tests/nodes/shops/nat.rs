//! Tests of shops behind routers, which can only dial head office (D1 to D5). They need root, `ip` and `nft`.

mod chain;
mod deployment;
mod guide;
mod machines;
mod network;
mod recipe;
mod remote;
mod second_year;

use futures_util::future::join;
use paxos_banking::access::identity::Fingerprint;
use paxos_banking::client::{Client, ClientOptions};

use self::chain::{Chain, OFFICE};
use crate::access::rights::{CLIENTS, COMMANDS, Needs, REQUESTS, is_denied, token};

/// Returns a client that has a right, and one that lacks it if any does, each with whether it is allowed.
fn clients_for(needs: Needs) -> impl Iterator<Item = (&'static str, bool)> {
    let allowed = CLIENTS.iter().find(|(.., rights)| rights.contains(&needs)).map_or("auditor", |(name, ..)| *name);
    [(allowed, true)].into_iter().chain((needs != Needs::Nothing).then_some(("nobody", false)))
}

/// The accounts in the tables of commands and requests are at A and B, which are shops here.
#[tokio::test]
async fn d3_every_command_and_request_reaches_a_shop_from_head_office_and_from_another_shop() {
    let Some(mut chain) = Chain::start(&["A", "B"]).await else { return };
    chain.join("A").await;
    chain.join("B").await;
    // This client only generates ids.
    let ids = Client::new([&chain.nodes["A"].client_address], ClientOptions::default()).unwrap();
    let mut wrong = Vec::new();
    for place in [OFFICE, "B"] {
        let fill = |text: &str| {
            text.replace("NEW", &ids.new_id().to_string()).replace("CLIENT", place).replace("DIRECTORY", ".")
        };
        for (name, needs, arguments) in
            COMMANDS.iter().filter(|(name, needs, _)| *needs != Needs::Local && *name != "drain")
        {
            // The tables also ask for what the bank refuses, and for a node that it lacks.
            let expected: &[i32] = match *name {
                "cancel" | "release" | "freeze" | "replace" | "close" | "reopen" | "find" | "doctor" => &[0, 1],
                "refund" | "charge" | "adjust" | "expire" | "refill" => &[1],
                "outcome" => &[4],
                "supply" | "members remove" | "members voters" | "members replace" => &[2],
                "members add" => &[2, 3],
                _ => &[0],
            };
            for (client, is_allowed) in clients_for(*needs) {
                let input = if *name == "run" { "(A, B, 1)" } else { "balance A" };
                let script = format!(
                    "echo '{input}' | paxbank {name} {}",
                    fill(arguments).replace("./", &format!("./{client}-"))
                );
                let (status, output) = chain.shell(place, client, &script).await;
                if is_denied(&output) == is_allowed
                    || is_allowed && !expected.contains(&status)
                    || output.contains("no voter")
                {
                    wrong.push(format!("{client} at {place}: {name}: {status} {output}"));
                }
            }
        }
        for (name, needs, path, body) in REQUESTS.iter().filter(|(name, ..)| *name != "get /openapi.json") {
            for (client, is_allowed) in clients_for(*needs) {
                let data = if name.starts_with("post") { format!("--data '{}'", fill(body)) } else { String::new() };
                let seconds = if path.ends_with("/events") { 2 } else { 30 };
                let script = format!("http '{}' {data} --max-time {seconds} --write-out ' %{{http_code}}'", fill(path));
                let (_, output) = chain.shell(place, client, &script).await;
                let status: u16 = output.rsplit(' ').next().unwrap().parse().unwrap();
                let is_answered = matches!(status, 200 | 403 | 404 | 409 | 422) || path.contains("/D/");
                if is_denied(&output) == is_allowed || !is_answered {
                    wrong.push(format!("{client} at {place}: {name}: {output}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    chain.ok("B", "paxbank drain A").await;
    chain.ok(OFFICE, "paxbank drain B").await;
    // The audit log of A names the client, and the router of B.
    let log = chain.nodes["A"].log();
    assert!(log.lines().any(|line| line.contains("payer") && line.contains("10.1.1.2:")), "{log}");
}

/// Returns a script in which a new customer of one shop pays at another one.
fn first_payment(card: &str, home: &str, shop: &str) -> String {
    format!(
        "paxbank open {card}@{home} --reference {card}
         paxbank transfer {home} {card}@{home} 10 --reference {card} --wait settled
         paxbank transfer {card}@{home} {shop} 5 --at {shop}"
    )
}

#[tokio::test]
async fn d2_customers_pay_at_other_shops_while_routers_forget_and_voters_change() {
    let Some(mut chain) = Chain::start(&["north", "south"]).await else { return };
    chain.join("north").await;
    chain.join("south").await;
    chain.ok("south", &first_payment("ann", "north", "south")).await;
    let refused = chain.json("south", "transfer ann@north south 6 --at south").await;
    assert_eq!(refused["reason"]["code"], "insufficient_funds", "{refused}");
    let listening = chain.ok("north", "ss --listening --tcp --numeric --no-header | awk '{ print $4 }' | sort").await;
    assert_eq!(listening, "127.0.0.1:8001\n192.168.1.10:8080\n");

    // The HTTP server at head office has a connection with the north when its router restarts.
    let pay = |reference: &str| {
        let body = format!(r#"{{"from": "north", "to": "H3", "amount": 1, "reference": "{reference}"}}"#);
        format!("http '/v1/transfers?within_ms=40000&wait=settled' --data '{body}' | grep '\"approved\"'")
    };
    chain.ok(OFFICE, &pay("before")).await;
    chain.shops["north"].disconnect();
    chain.shops["north"].connect();
    chain.ok(OFFICE, &pay("after")).await;
    assert_eq!(chain.json(OFFICE, "balance H3").await["settled"], 100_002);

    let (status, output) = chain.shell(OFFICE, "owner", "paxbank members voters H1 H2 north").await;
    assert!(status == 2 && output.contains("north is a limited site"), "{output}");
    // No shop has the address of the new voter in its file.
    chain.run_at_office("H4").await;
    chain.ok(OFFICE, "paxbank members add H4 --deadline 50s; paxbank members voters H4 --deadline 50s").await;
    for shop in ["north", "south"] {
        chain.until(shop, &format!("grep 10.0.0.4 {shop}/{shop}.voters.json")).await;
    }
    for name in ["H1", "H2", "H3"] {
        chain.kill(name).await;
    }
    chain.until("north", &first_payment("bob", "south", "north")).await;
    let remove = "paxbank members remove south --heir H4 --yes --nodes 10.0.0.4:8001 --deadline 50s";
    let (status, output) = chain.shell(OFFICE, "owner", remove).await;
    assert!(status == 2 && output.contains("Stop it first"), "{output}");
    chain.nodes.remove("south").unwrap().terminate().await;
    let left = chain.ok(OFFICE, remove).await;
    assert!(left.contains("stopped with everything settled"), "{left}");
}

#[tokio::test]
async fn d4_a_shop_that_is_added_interrupts_no_sale_at_another() {
    let Some(mut chain) = Chain::start(&["north", "south"]).await else { return };
    chain.join("north").await;
    chain.invite("south").await;
    let breaks = || ["H1", "H2", "H3", "north"].map(|name| chain.nodes[name].log().matches("starting again").count());
    let before = breaks();
    let sell = r#"sales=0
        until [ -e closed ]; do
            sales=$((sales + 1))
            id=$(printf '%012x-7000-8000-%012d' "$(date +%s%3N)" $sales | sed 's/.\{8\}/&-/')
            sale='{"from": "H2", "to": "north", "amount": 1, "at": "north", "id": "'$id'"}'
            http /v1/transfers?wait=settled --data "$sale" > answer
            grep -q '"approved"' answer || { cat answer; exit 1; }
        done
        echo $sales"#;
    let add = async {
        chain.until("north", "test -s answer").await;
        chain.add("south").await;
        chain.ok("north", "touch closed").await
    };
    let sales: u64 = join(chain.ok("north", sell), add).await.0.trim().parse().unwrap();
    assert_eq!(breaks(), before);
    assert_eq!(chain.json("north", "balance north").await["settled"], 1_000 + sales);
    // The HTTP server of the north knows the new shop.
    chain.ok("north", "http /v1/nodes/south/log --fail").await;
}

#[tokio::test]
async fn d4_a_shop_takes_its_settings_from_the_voters_also_after_a_lost_disk() {
    let Some(mut chain) = Chain::start(&["north"]).await else { return };
    chain.join("north").await;
    chain.ok(OFFICE, "paxbank certs new keys --client auditor").await;
    let auditor = format!("paxbank balance north --identity {}", chain.file(OFFICE, "keys/auditor.pem").display());
    chain.ok("north", &auditor).await;

    // One voter can withdraw a certificate, and only a majority can grant a right.
    let certificate = chain.ok(OFFICE, "awk '/auditor/ { printf $2 }' keys/issued.txt").await;
    let secret = Fingerprint::of(token("till").as_bytes());
    let more =
        format!("withdrawn = ['auditor {certificate}']\n[client.till]\ntokens = ['{secret}']\ndebit = ['north']");
    let sale = format!("export PAXBANK_TOKEN={}; paxbank transfer north H1 1", token("till"));
    chain.write_access("H3", &more);
    chain.until("north", &format!("{auditor} 2>&1 | grep revoked")).await;
    assert_eq!(chain.shell("north", "till", &sale).await.0, 2);
    chain.write_access("H1", &more);
    chain.until("north", &sale).await;

    // The shop starts with these rights while its line is down.
    chain.shops["north"].disconnect();
    chain.kill("north").await;
    chain.run_shop("north").await;
    chain.until("north", &sale).await;
    chain.shops["north"].connect();

    // The file and the address of one voter are enough for a new machine.
    chain.kill("north").await;
    chain.ok("north", r#"rm -r north; sed -i 's/^peer = .*/peer = ["H2=10.0.0.2:7001"]/' north.toml"#).await;
    chain.run_shop("north").await;
    chain.until(OFFICE, "paxbank members replace north --yes --deadline 30s").await;
    chain.kill("H2").await;
    chain.ok("north", &format!("{sale} --wait settled")).await;
}
