//! Settings and certificates that head office changes after the invitation, and what a thief can do about them (D5).

use paxos_banking::access::Identity;
use paxos_banking::access::identity::Fingerprint;
use paxos_banking::client::{Client, ClientOptions};
use paxos_banking::entropy::Entropy;
use paxos_banking::types::NodeId;
use paxos_banking::types::codec::decode;
use paxos_banking::wire::client::CALL_LIMITS;
use paxos_banking::wire::{read_frame, write_frame};
use serde::Deserialize;
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

use super::thief::connector;
use super::{Office, TOKEN, VOTERS};
use crate::common::liar::Liar;
use crate::common::process::PATIENCE;

#[derive(Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum Notice {
    Settings { voters: serde_json::Value, access: String, withdrawn: Vec<String> },
}

impl Office {
    /// Starts the single voter A.
    async fn run_alone(&mut self, peer_listen: &str) {
        let flags = format!("--id A --opening 1000 --peer-listen {peer_listen} --client-listen 127.0.0.1:0");
        self.run("A", &format!("{flags} --store redb:A --identity keys/A.pem --access keys/access.toml")).await;
    }

    /// Waits until a node has the access file of the folder.
    async fn until_in_force(&self, node: &str) {
        let file = Fingerprint::of(self.text("keys/access.toml").as_bytes());
        self.until(&format!("paxbank status --output json | jq -e '.nodes.{node}.access.file == \"{file}\"'")).await;
    }

    /// Ends the north, and returns a liar with its store.
    async fn steal_north(&mut self) -> Liar {
        let site: NodeId = "north".parse().unwrap();
        let identity = Identity::read(&self.directory.path().join("keys/bank.pem")).unwrap().with_token(TOKEN);
        let client =
            Client::with_identity([&self.nodes["A"].client_address], ClientOptions::default(), identity).unwrap();
        let report = client.status().await.unwrap();
        let store = report.nodes.values().flatten().find_map(|status| status.peers.get(&site)?.store).unwrap();
        let cluster = client.genesis(None, PATIENCE).await.unwrap().told.cluster();
        self.nodes.remove("north").unwrap().kill().await;
        Liar { site, cluster, store, entropy: Entropy::from_seed(1), settles: 0 }
    }

    /// Links with a voter as the north, in this version of the protocol. Sends the lies, and returns the voter's SETTINGS.
    async fn settings_for(&self, liar: &mut Liar, voter: &str, lies: &[serde_json::Value]) -> Notice {
        let stream = TcpStream::connect(&self.nodes[voter].peer_address).await.unwrap();
        let connector = connector(&self.directory.path().join("keys/north.pem"));
        let mut link = connector.connect("127.0.0.1".try_into().unwrap(), stream).await.unwrap();
        write_frame(&mut link, &liar.hello(voter.parse().unwrap())).await.unwrap();
        for lie in lies {
            write_frame(&mut link, lie).await.unwrap();
        }
        // The voter ends the link at this frame, so it has read the lies by then.
        let mut settings = None;
        while let Ok(frame) = read_frame(&mut link, &CALL_LIMITS).await {
            if let Ok(notice) = decode(&frame) {
                settings = Some(notice);
                write_frame(&mut link, &json!({ "REFUSED": { "reason": "done" } })).await.unwrap();
            }
        }
        settings.expect("the voter sends its settings")
    }
}

/// Passes connections on to `target`. Aborting the task cuts them all.
fn forward(line: TcpListener, target: String) -> JoinHandle<()> {
    tokio::spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((mut near, _)) = line.accept().await {
            let Ok(mut far) = TcpStream::connect(&target).await else { continue };
            connections.spawn(async move { tokio::io::copy_bidirectional(&mut near, &mut far).await });
        }
    })
}

#[tokio::test]
async fn d5_a_second_invitation_changes_only_what_its_flags_name() {
    let mut office = Office::with_keys().await;
    office.run_alone("127.0.0.1:0").await;
    office.until("paxbank members voters A").await;
    let first = "paxbank unit PTS:0 --for 'pts-*' --yes; paxbank invite keys west --unlimited
        paxbank invite keys south --advance 20 --daily 70 --http-listen 127.0.0.1:8080 --peer A=bank.example:7001";
    office.ok(first).await;
    office.edit("\"cash@south\"]", "\"cash@south\", \"tips@south\"] # and tips");
    let files = ["south.toml", "west.toml", "south.token", "keys/access.toml"];
    let before = files.map(|file| office.text(file));
    office.ok("rm south.toml; for shop in south west --all; do paxbank invite keys $shop; done").await;
    assert_eq!(files.map(|file| office.text(file)), before);

    office.ok("paxbank invite keys --all --add-parts 'pts-*@*' --daily '900 PTS' --advance '50 PTS'").await;
    office.ok("paxbank invite keys south --parts 'gift-*@*,pts-*@*' --daily 80 --entries 9 --advance 30").await;
    office.ok("paxbank invite keys west --advance '50 PTS'").await;
    let access = office.text("keys/access.toml");
    for expected in [
        "parts = [\"gift-*@*\",\"pts-*@*\"]\ndaily = [\"900 PTS\",\"80\"]\nentries = 9\n",
        "[settings.south]\nadvance = [\"float@south=30\",\"pts-float@south=50 PTS\"]\n",
        "debit = [\"sales@south\",\"cash@south\",\"tips@south\",\"pts-*@*\",\"gift-*@*\"] # and tips\n",
        "open = [\"pts-*@south\",\"gift-*@south\"]\n",
        "[settings.west]\nadvance = [\"pts-float@west=50 PTS\"]\n",
    ] {
        assert!(access.contains(expected), "{expected} is not in {access}");
    }
    assert!(!access.contains("[site.west]"), "{access}");
    let floats = "\"float@south=30\",\"pts-float@south=50 PTS\"";
    assert_eq!(office.text("south.toml"), before[0].replace("\"float@south=20\"", floats));
    office.fails("paxbank invite keys east --entries 0", "above 0").await;
    office.fails("paxbank invite keys --all --advance '5 GEMS'", "--advance").await;
    assert_eq!(office.text("keys/access.toml"), access);

    // The folder may lack the copy of an invitation.
    office.run("west", "--config west.toml --client-listen 127.0.0.1:0").await;
    office.ok("paxbank members add west --deadline 50s; mv west.toml in-the-shop; rm keys/west.invitation").await;
    let key = office.text("keys/west.pem");
    office.ok("paxbank invite keys --all --advance 5 | grep settings.west; paxbank invite keys west --advance 6").await;
    assert_eq!(office.text("keys/west.pem"), key);
    office.ok("paxbank invite keys west --daily 5 2>&1 | grep 'west has a new key'").await;

    // The box of the south is not added yet, and has left head office with the earlier address.
    let address = &office.nodes["A"].peer_address;
    office.ok(&format!("paxbank invite keys --all --peer A={address} | grep 'settings.south. peer'")).await;
}

#[tokio::test]
async fn d5_a_renamed_till_keeps_its_token_and_gets_new_cards() {
    let mut office = Office::with_keys().await;
    office.run_alone("127.0.0.1:0").await;
    office.until("paxbank members voters A").await;
    office.ok("paxbank invite keys north").await;
    office.edit("[client.till-north]", "[client.counter]");
    let token = office.text("north.token");
    office.ok("paxbank invite keys north --add-parts 'gift-*@*'; grep '^debit.*gift-' keys/access.toml").await;
    assert_eq!(office.text("north.token"), token);

    office.ok("mv north.token in-the-shop; paxbank invite keys north --advance 30; test ! -e north.token").await;
    assert!(!office.text("keys/access.toml").contains("till-north"));
}

#[tokio::test]
async fn d5_a_shop_follows_its_only_voter_to_an_address_that_was_announced() {
    let mut office = Office::with_keys().await;
    office.run_alone("127.0.0.1:0").await;
    office.until("paxbank members voters A").await;
    let line = TcpListener::bind(crate::common::ports::free_address()).await.unwrap();
    office.ok(&format!("paxbank invite keys north --peer A={}", line.local_addr().unwrap())).await;
    let line = forward(line, office.nodes["A"].peer_address.clone());
    office.run("north", "--config north.toml --client-listen 127.0.0.1:0").await;
    office.ok("paxbank members add north --deadline 50s").await;
    let moved = crate::common::ports::free_address();
    office.ok(&format!("paxbank invite keys --all --peer A={moved} | grep 'settings.north'")).await;
    office.until(&format!("grep {moved} north/north.access.toml")).await;

    // The shop knows the address behind the line, and does not dial it.
    line.abort();
    let tries = format!("at {moved}: it cannot be reached");
    office.nodes["north"].logged(&tries).await;
    office.until("till status 2>&1 | grep 'no majority'").await;
    assert!(office.text("north/north.voters.json").contains(&office.nodes["A"].peer_address));

    office.nodes.remove("A").unwrap().kill().await;
    office.run_alone(&moved).await;
    office.until("paxbank open sales@north --wait settled").await;
}

#[tokio::test]
async fn d5_a_withdrawn_certificate_takes_all_others_of_its_key_along() {
    let office = Office::start().await;
    let first = office.ok("paxbank certs show north.toml --output json | jq -j '.[0].fingerprint'").await;
    office.ok("paxbank certs renew keys --same-key; paxbank invite keys north=till.example").await;
    office.until_in_force("north").await;

    // The shop shows its third certificate by now.
    office.edit("withdrawn = []", &format!("withdrawn = [\"north {first}\"]"));
    office.fails("paxbank certs renew keys north --same-key", "is revoked").await;
    office.ok("paxbank certs renew keys --same-key 2>&1 | grep 'north was skipped'").await;
    office.until("till status 2>&1 | grep 'no majority'").await;
    office.nodes["north"].logged("was revoked").await;
}

#[tokio::test]
async fn t2_a_stolen_box_sets_nothing_and_hides_no_advance() {
    let mut office = Office::start().await;
    let lends = |limit| format!("paxbank debts float@north --output json | jq -e '.limit == {limit}'");
    office.ok("paxbank open float@north --wait settled; paxbank invite keys north --advance 50").await;
    office.until(&lends(50)).await;
    let mut liar = office.steal_north().await;
    office.ok("paxbank certs renew keys north --same-key; paxbank invite keys north --advance 10").await;
    let can_pay = |card, sum| format!("paxbank freeze card-{card}@A --output json | jq -e '.can_still_pay == {sum}'");
    // The box is cut off, and still has the limit that it has announced.
    for voter in VOTERS {
        office.until_in_force(voter).await;
    }
    office.ok(&can_pay(1, 50)).await;

    let of_a = office.ok("paxbank certs show keys/A.pem --output json | jq -j '.[0].fingerprint'").await;
    let voters = json!({ "A": "127.0.0.1:1", "north": "127.0.0.1:2" });
    let lies = [
        json!({ "SETTINGS": { "voters": voters, "access": "[settings.north]\nadvance = []", "withdrawn": [of_a] } }),
        json!({ "FLOATS": ["float@north=1"] }),
    ];
    for voter in VOTERS {
        office.settings_for(&mut liar, voter, &lies).await;
    }
    office.ok(&can_pay(2, 10)).await;
    let Notice::Settings { voters, access, withdrawn } = office.settings_for(&mut liar, "A", &[]).await;
    assert!(voters["A"] == office.nodes["A"].peer_address && voters["north"].is_null() && withdrawn.is_empty());
    assert_eq!(access, office.text("keys/access.toml"));
}
