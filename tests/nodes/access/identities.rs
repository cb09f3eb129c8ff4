//! Tests of certificates for nodes and clients: the rights of clients, files that change while a bank runs, and the
//! move of a running bank from plain to encrypted connections.

use std::path::Path;
use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use paxos_banking::access::Identity;
use paxos_banking::client::{AccountsQuery, Client, ClientOptions, Outcome, ReadLevel, State, StatusReport};
use paxos_banking::ledger::{Request, Wait};
use paxos_banking::types::Amount;
use tempfile::TempDir;
use tokio::time::{Instant, timeout};

use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::certificates::Authority;
use crate::common::orders::send_request;
use crate::common::process::PATIENCE;

/// A bank with certificates, and their folder.
pub struct SecuredBank {
    pub bank: Bank,
    keys: TempDir,
}

impl SecuredBank {
    /// Prepares a bank without starting its nodes. `paxbank certs` creates the files.
    pub async fn prepared() -> Self {
        let known = Self { bank: Bank::prepared(Stores::Redb, 1_000).await, keys: tempfile::tempdir().unwrap() };
        let nodes = NAMES.map(|name| format!("{name}=127.0.0.1"));
        let mut arguments: Vec<&str> = nodes.iter().map(String::as_str).collect();
        arguments.extend(["--client", "admin", "--client", "shop"]);
        known.certs("new", &arguments).await;
        known
    }

    pub fn file(&self, name: &str) -> String {
        self.keys.path().join(name).to_str().unwrap().to_owned()
    }

    pub async fn certs(&self, subcommand: &str, arguments: &[&str]) -> String {
        let folder = self.file("");
        let output = self.bank.paxbank(&[&["certs", subcommand, &folder], arguments].concat()).await;
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    pub async fn run(&mut self, name: &'static str) {
        self.run_with(name, &[]).await;
    }

    pub async fn run_with(&mut self, name: &'static str, more: &[String]) {
        let mut arguments = [&self.bank.arguments(name), more].concat();
        arguments.extend(["--identity".to_owned(), self.file(&format!("{name}.pem"))]);
        arguments.extend(["--access".to_owned(), self.file("access.toml")]);
        self.bank.run_with(name, &arguments).await;
    }

    pub fn write_access(&self, text: &str) {
        write(Path::new(&self.file("access.toml")), text);
    }

    pub fn client(&self, name: &str) -> Client {
        let identity = Identity::read(Path::new(&self.file(&format!("{name}.pem")))).unwrap();
        Client::with_identity(self.bank.addresses().split(','), ClientOptions::default(), identity).unwrap()
    }

    /// Creates a client that identifies itself with this token.
    pub fn client_with(&self, token: &str) -> Client {
        let identity = Identity::read(Path::new(&self.file("bank.pem"))).unwrap().with_token(token);
        Client::with_identity(self.bank.addresses().split(','), ClientOptions::default(), identity).unwrap()
    }

    /// Runs a command with the identity of this client.
    pub async fn paxbank(&self, client: &str, arguments: &[&str]) -> Output {
        let identity = self.file(&format!("{client}.pem"));
        self.bank.paxbank(&[arguments, &["--identity", &identity]].concat()).await
    }

    pub async fn until(&self, client: &Client, wanted: impl Fn(&StatusReport) -> bool) {
        let began = Instant::now();
        loop {
            let report = client.status().await;
            if report.as_ref().is_ok_and(&wanted) {
                return;
            }
            let logs: String = self.bank.nodes.values().map(|node| node.log()).collect();
            assert!(began.elapsed() < PATIENCE, "{report:?}\n{logs}");
        }
    }

    /// Waits until each node has loaded new credentials `times` times since its start.
    pub async fn wait_for_reloads(&self, times: usize) {
        let began = Instant::now();
        let count = |name: &str| self.bank.nodes[name].log().matches("new credentials are in force").count();
        while NAMES.iter().any(|name| count(name) < times) {
            assert!(began.elapsed() < PATIENCE, "{}", self.bank.nodes["A"].log());
            tokio::task::yield_now().await;
        }
    }
}

/// Replaces a file atomically, so that no reader sees only a part of it.
pub fn write(file: &Path, text: &str) {
    let new = file.with_extension("new");
    std::fs::write(&new, text).unwrap();
    std::fs::set_permissions(&new, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    std::fs::rename(new, file).unwrap();
}

pub fn all_ready(report: &StatusReport) -> bool {
    let statuses: Vec<_> = report.nodes.values().flatten().collect();
    statuses.len() == 3 && statuses.iter().all(|status| status.state == State::Ready && status.peers_up.len() == 2)
}

/// Returns true if all nodes are ready, and all links are encrypted.
pub fn all_secured(report: &StatusReport) -> bool {
    let secured =
        |status: &&paxos_banking::client::Status| status.peers.values().filter(|peer| peer.secured).count() == 2;
    all_ready(report) && report.nodes.values().flatten().all(|status| secured(&status))
}

fn text_of(output: &Output) -> String {
    String::from_utf8([&output.stdout[..], &output.stderr[..]].concat()).unwrap()
}

/// Starts a bank with this access file. It has a share, and an ordinary account with the name of one.
async fn bank_with_shares(access: &str) -> SecuredBank {
    let mut known = SecuredBank::prepared().await;
    known.write_access(access);
    let accounts = [("A", 0), ("alice@A", 10), ("alice..A@B", 10), ("bob..A@B", 10)];
    for name in NAMES {
        let mut arguments = known.bank.arguments_with(name, &accounts);
        arguments.extend(["--identity".to_owned(), known.file(&format!("{name}.pem"))]);
        arguments.extend(["--access".to_owned(), known.file("access.toml")]);
        known.bank.run_with(name, &arguments).await;
    }
    known.until(&known.client("admin"), all_ready).await;
    known
}

#[tokio::test]
async fn a_cancellation_is_unknown_while_the_paying_site_rejects_the_client() {
    const CARD: &str = "card-01JQ8Z3N5V7W9X2Y4Z6A8B0C1D@A";
    let admin = "[client.admin]\nread = ['*@*']\ndebit = ['*@*']\nopen = ['*@*']\nmay = ['settle', 'members']\n";
    let with_shop = format!("{admin}[client.shop]\nread = ['*@*']\ndebit = ['*@*']\n");
    let mut known = SecuredBank::prepared().await;
    for name in NAMES {
        let access = known.file(&format!("access-{name}.toml"));
        write(Path::new(&access), &with_shop);
        let credentials = ["--identity".to_owned(), known.file(&format!("{name}.pem")), "--access".to_owned(), access];
        let arguments = [&known.bank.arguments(name)[..], &credentials[..]].concat();
        known.bank.run_with(name, &arguments).await;
    }
    known.until(&known.client("admin"), all_ready).await;
    let id = known.client("admin").new_id();
    let sale = format!("transfer {CARD} B 10 --at B --id {id}");
    for line in [format!("transfer A {CARD} 30 --open --wait settled"), sale] {
        let output = known.paxbank("admin", &line.split(' ').collect::<Vec<_>>()).await;
        assert!(output.status.success(), "{}", text_of(&output));
    }

    // One client is connected when B stops accepting it, and the other one greets B afterwards.
    let connected = known.client("shop");
    known.until(&connected, all_ready).await;
    write(Path::new(&known.file("access-B.toml")), admin);
    known.until(&known.client("shop"), |report| !all_ready(report)).await;
    for client in [connected, known.client("shop")] {
        let receipt = client.cancel(id, CARD.parse().unwrap(), PATIENCE).await;
        assert!(!matches!(receipt.as_ref().map(|receipt| &receipt.outcome), Ok(Outcome::Refused(_))), "{receipt:?}");
    }
}

#[tokio::test]
async fn a_client_that_may_not_settle_pays_out_no_account_with_funds_at_an_offline_site() {
    let admin = "[client.admin]\nread = ['*@*']\ndebit = ['*@*']\nopen = ['*@*']\nmay = ['settle', 'members']\n";
    let mut known = SecuredBank::prepared().await;
    known.write_access(&format!("{admin}[client.shop]\ndebit = ['band@A']\n"));
    for name in NAMES {
        known.run(name).await;
    }
    known.until(&known.client("admin"), all_ready).await;
    for line in ["transfer A band@A 80 --open --wait settled", "transfer band@A C 5 --at C --wait settled", "settle"] {
        let output = known.paxbank("admin", &line.split(' ').collect::<Vec<_>>()).await;
        assert!(output.status.success(), "{}", text_of(&output));
    }
    known.bank.kill("C").await;
    let lacks_c = |report: &StatusReport| report.nodes.values().flatten().all(|status| status.peers_up.len() == 1);
    known.until(&known.client("admin"), lacks_c).await;

    let file = known.file("out.csv");
    std::fs::write(&file, "from,to\nband@A,A\n").unwrap();
    let output = known.paxbank("shop", &["run", &file, "--all", "--reference", "end"]).await;
    let text = text_of(&output);
    assert_eq!(output.status.code(), Some(3), "{text}");
    assert!(text.contains("has funds at C, which is unreachable"), "{text}");
}

#[tokio::test]
async fn s3_a_share_that_is_excepted_is_in_no_answer_about_its_account() {
    let access = "[client.admin]\ndebit = ['*@*']\n\n[client.shop]\nexcept = ['alice..A@B']\nread = ['alice@A']\n";
    let known = bank_with_shares(access).await;
    // After larger holds, the sites would ask each other for money (S8).
    for hold in ["hold alice@A A 1 --at B --wait settled", "hold alice@A A 1 --wait settled"] {
        let output = known.paxbank("admin", &hold.split(' ').collect::<Vec<_>>()).await;
        assert!(output.status.success(), "{output:?}");
    }
    let (shop, alice) = (known.client("shop"), account("alice@A"));
    let page = shop.hold_page(alice, None, 1, PATIENCE).await.unwrap().told;
    assert_eq!((page.holds.iter().map(|hold| hold.from).collect::<Vec<_>>(), page.next), (vec![alice], None));
    let balance = shop.whole_balance(alice, ReadLevel::Local, PATIENCE).await.unwrap().told;
    assert_eq!([balance.total, balance.held], [10, 1].map(Amount::new));
    let listed = shop.list_accounts(&AccountsQuery::with_prefix("alice").unwrap(), PATIENCE).await.unwrap().told;
    let sums: Vec<_> = listed.accounts.iter().map(|row| [row.total, row.held]).collect();
    assert_eq!(sums, [[balance.total, balance.held]]);
    let denied = shop.whole_balance_at(alice, u64::MAX, PATIENCE).await.unwrap_err();
    assert!(denied.to_string().contains("may not read alice..A@B"), "{denied}");
    assert_eq!(shop.balance_at(alice, u64::MAX, PATIENCE).await.unwrap().told.settled, Amount::new(10));
}

#[tokio::test]
async fn s3_rights_to_a_site_include_an_ordinary_account_with_the_name_of_a_share() {
    let known = bank_with_shares("[client.admin]\ndebit = ['*@B']\n\n[client.shop]\ndebit = ['*@A']\n").await;
    for (client, account, may_pay) in [
        ("shop", "alice..A@B", true),
        ("admin", "alice..A@B", false),
        ("shop", "bob..A@B", false),
        ("admin", "bob..A@B", true),
    ] {
        let output = known.paxbank(client, &["transfer", account, "A", "5"]).await;
        assert_eq!(output.status.success(), may_pay, "{client}: {output:?}");
        assert_eq!(text_of(&output).contains("may not debit"), !may_pay, "{client}: {output:?}");
    }
}

#[tokio::test]
async fn each_client_has_the_rights_in_the_access_file_and_changes_apply_at_once() {
    let mut known = SecuredBank::prepared().await;
    for name in NAMES {
        known.run(name).await;
    }
    let admin = known.client("admin");
    known.until(&admin, all_secured).await;

    let output = known.paxbank("shop", &["transfer", "A", "B", "5"]).await;
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(text_of(&output).contains("shop may not debit A. Nothing was executed"), "{output:?}");
    for (command, why) in [
        (&["settle"][..], "shop may not settle"),
        (&["balance", "B"], "shop may not read B"),
        (&["chain"], "shop may not read all accounts"),
        (&["open", "x@A"], "shop may not open x@A"),
        (&["members", "add", "D"], "shop may not change the bank's nodes"),
        (&["members", "remove", "C", "--heir", "B", "--yes"], "shop may not change the bank's nodes"),
    ] {
        let output = known.paxbank("shop", command).await;
        assert!(!output.status.success() && text_of(&output).contains(why), "{output:?}");
    }

    // A mistake in the file changes nothing. Clients learn only its position, and the log has the details.
    let file = known.file("access.toml");
    let granted = std::fs::read_to_string(&file).unwrap().replace("debit = []", "debit = [\"A\"]");
    known.write_access(&granted.replace("debit = [\"A\"]", "debitt = [\"A\"]"));
    known
        .until(&admin, |report| {
            let troubles =
                report.nodes.values().flatten().filter_map(|status| status.access.as_ref()?.trouble.as_ref());
            troubles.filter(|trouble| trouble.contains("access.toml, line") && !trouble.contains("debitt")).count() == 3
        })
        .await;
    known.bank.nodes["A"].line_with("did you mean debit?").await;
    assert!(!known.paxbank("shop", &["transfer", "A", "B", "5"]).await.status.success());
    known.write_access(&granted);
    known.wait_for_reloads(1).await;
    let output = known.paxbank("shop", &["transfer", "A", "B", "5", "--output", "json"]).await;
    assert!(output.status.success(), "{output:?}");
    let id = serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap()["id"].as_str().unwrap().to_owned();
    assert!(known.paxbank("shop", &["balance", "A"]).await.status.success(), "whose money it spends, it sees");

    // The log names the client and its call. The clients below have no valid identity.
    let line = known.bank.nodes["A"].line_with(&id).await;
    assert!(line.contains("\"client\":\"shop\"") && line.contains("\"call\":\"transfer\""), "{line}");
    let output = known.bank.paxbank(&["status"]).await;
    assert!(text_of(&output).contains("this node accepts only TLS connections. Pass --identity"), "{output:?}");
    let output = known.paxbank("A", &["status"]).await;
    assert!(text_of(&output).contains("is the identity of node A, but a command needs a client"), "{output:?}");
    let posing = known.client("A").status().await.unwrap_err().to_string();
    assert!(posing.contains("this certificate belongs to node A"), "{posing}");

    // Only clients that may read one of the payment's accounts learn its outcome.
    let nobody = granted.replace("debit = [\"A\"]", "debit = [\"C\"]");
    known.write_access(&nobody);
    known.wait_for_reloads(2).await;
    let output = known.paxbank("shop", &["outcome", &id]).await;
    assert!(!text_of(&output).contains("approved"), "{output:?}");
    assert!(text_of(&known.paxbank("admin", &["outcome", &id]).await).contains("approved"));

    // A token is as good as a certificate. Such a client needs only the authorities to verify the nodes.
    let output = known.bank.paxbank(&["certs", "token", "--output", "json"]).await;
    let token: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    known.write_access(&format!("{nobody}\n[client.web]\ntokens = [{}]\nread = [\"B\"]\n", token["fingerprint"]));
    known.wait_for_reloads(3).await;
    let read = paxos_banking::client::ReadLevel::Settled;
    assert!(known.client_with(token["token"].as_str().unwrap()).balance(account("B"), read, PATIENCE).await.is_ok());
    let wrong = known.client_with("pxb_0").balance(account("B"), read, PATIENCE).await.unwrap_err().to_string();
    assert!(wrong.contains("no client in the access file of this node has this token"), "{wrong}");

    // A withdrawn certificate ends the connections that it has opened.
    known.certs("withdraw", &["admin"]).await;
    known.wait_for_reloads(4).await;
    let gone = timeout(PATIENCE, async { while admin.status().await.is_ok() {} }).await;
    assert!(gone.is_ok());
    known.certs("renew", &["admin"]).await;
    assert!(known.client("admin").status().await.is_ok(), "a new one counts");
}

#[tokio::test]
async fn a_certificate_stays_withdrawn_until_a_valid_access_file_restores_it() {
    let mut known = SecuredBank::prepared().await;
    for name in NAMES {
        known.run(name).await;
    }
    let shop = known.client("shop");
    known.until(&shop, all_secured).await;
    let file = known.file("access.toml");
    let granted = std::fs::read_to_string(&file).unwrap();
    known.certs("withdraw", &["shop"]).await;
    let withdrawn = std::fs::read_to_string(&file).unwrap();
    let gone = async || {
        let output = shop.status().await.err().map(|error| error.to_string());
        output.is_some_and(|output| output.contains("this certificate was revoked"))
    };
    // The file has a mistake elsewhere. Later it is truncated, emptied and deleted.
    known.write_access(&withdrawn.replace("[client.shop]", "[client.shop]\ndebitt = []"));
    let began = Instant::now();
    while !gone().await {
        assert!(began.elapsed() < PATIENCE, "{}", known.bank.nodes["A"].log());
    }
    let warned = async |times: usize| {
        for name in NAMES {
            let began = Instant::now();
            while known.bank.nodes[name].log().matches("the previous permissions stay in force").count() < times {
                assert!(began.elapsed() < PATIENCE, "{}", known.bank.nodes[name].log());
                tokio::task::yield_now().await;
            }
        }
    };
    for (times, text) in [(2, Some("withdrawn = [\n")), (3, Some("")), (4, None)] {
        match text {
            Some(text) => known.write_access(text),
            None => std::fs::remove_file(&file).unwrap(),
        }
        warned(times).await;
        assert!(gone().await, "{text:?}");
    }
    known.write_access(&granted);
    known.until(&shop, all_secured).await;
}

/// Creates an identity file from the files of `openssl`.
fn identity_of(authority: &Authority, name: &str, trusted: &Authority) -> String {
    let text = [authority.file(&format!("{name}.key")), authority.file(&format!("{name}.pem")), trusted.file("ca.pem")];
    let text: String = text.iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
    let file = authority.file(&format!("{name}-identity.pem"));
    write(Path::new(&file), &text);
    file
}

/// Returns the output of `paxbank status` with this identity.
async fn status(bank: &Bank, identity: String) -> String {
    text_of(&bank.paxbank(&["status", "--identity", &identity]).await)
}

#[tokio::test]
async fn a_limit_is_written_and_shown_in_the_unit_of_the_bank() {
    let mut known = SecuredBank::prepared().await;
    known.write_access("[client.admin]\nmay = ['members']\n\n[client.shop]\nmost = 2.50\ndebit = ['A']\n");
    for name in NAMES {
        known.run(name).await;
    }
    known.until(&known.client("admin"), all_ready).await;
    let early = text_of(&known.paxbank("shop", &["transfer", "A", "B", "1"]).await);
    assert!(early.contains("its limit \"2.50\" in the access file is not an amount in the unit"), "{early}");
    assert!(known.paxbank("admin", &["unit", "EUR", "--yes"]).await.status.success());
    let has_unit =
        |status: &paxos_banking::client::Status| status.levels.as_ref().is_some_and(|levels| !levels.unit.is_none());
    known.until(&known.client("admin"), |report| report.nodes.values().flatten().all(has_unit)).await;
    let paid = known.paxbank("shop", &["transfer", "A", "B", "2.50"]).await;
    assert!(paid.status.success(), "{paid:?}");
    let more = text_of(&known.paxbank("shop", &["transfer", "A", "B", "2.51"]).await);
    assert!(more.contains("may transfer at most 2.50 EUR at a time, but the request is for 2.51 EUR"), "{more}");
}

#[test]
fn an_identity_that_cannot_be_used_is_rejected_with_its_cause() {
    let authority = Authority::new();
    authority.sign("shop", "URI:paxbank:client/shop");
    let openssl = |command: &str| authority.openssl(&command.split(' ').collect::<Vec<_>>());
    openssl("ec -in shop.key -aes256 -passout pass:secret -out older.key");
    openssl("pkcs8 -topk8 -in shop.key -passout pass:secret -out newer.key");
    let new = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-521 -nodes -days 2 -subj /CN=large";
    openssl(&format!("{new} -keyout large.key -out large.pem"));
    openssl("x509 -req -in shop.csr -CA large.pem -CAkey large.key -days 1 -extfile extensions -out below.pem");
    for (parts, cause) in [
        (["older.key", "shop.pem", "ca.pem"], "its key is encrypted"),
        (["shop.pem", "ca.pem", "newer.key"], "its key is encrypted"),
        (
            ["shop.key", "ca.pem", "shop.pem"],
            "its first certificate is the authority's. Put the certificate of paxbank:client/shop",
        ),
        (["large.key", "shop.pem", "ca.pem"], "its key is on the curve P-521"),
        (["shop.key", "below.pem", "large.pem"], "the key of its authority is on the curve P-521"),
    ] {
        let file = authority.file("identity.pem");
        write(Path::new(&file), &parts.map(|part| std::fs::read_to_string(authority.file(part)).unwrap()).concat());
        let why = Identity::read(Path::new(&file)).unwrap_err().why;
        assert!(why.starts_with(cause), "{parts:?}: {why}");
    }
}

#[tokio::test]
async fn an_expired_certificate_locks_out_a_client_but_no_node_and_each_mistake_is_named() {
    const OVER: &str = "20250101000000Z";
    let (authority, other) = (Authority::new(), Authority::new());
    let mut bank = Bank::prepared(Stores::Redb, 1_000).await;
    write(Path::new(&authority.file("access.toml")), "[client.shop]\ndebit = [\"*@*\"]\n");
    for name in NAMES {
        authority.sign_until(name, &format!("URI:paxbank:node/{name}"), OVER);
        let mut arguments = bank.arguments(name);
        arguments.extend(["--identity".to_owned(), identity_of(&authority, name, &authority)]);
        arguments.extend(["--access".to_owned(), authority.file("access.toml")]);
        bank.run_with(name, &arguments).await;
    }
    authority.sign("shop", "URI:paxbank:client/shop");
    authority.sign_until("old", "URI:paxbank:client/shop", OVER);
    authority.sign("web", "URI:paxbank:client/web");
    other.sign("shop", "URI:paxbank:client/shop");

    let shop = Identity::read(Path::new(&identity_of(&authority, "shop", &authority))).unwrap();
    let client = Client::with_identity(bank.addresses().split(','), ClientOptions::default(), shop).unwrap();
    let began = Instant::now();
    loop {
        let report = client.status().await.unwrap();
        if all_secured(&report) {
            let trouble = report.nodes.values().flatten().find_map(|status| status.access.as_ref()?.trouble.clone());
            assert!(trouble.unwrap().contains("expired on 2025-01-01; renew it"));
            break;
        }
        assert!(began.elapsed() < PATIENCE, "{report:?}");
    }
    let old = status(&bank, identity_of(&authority, "old", &authority)).await;
    assert!(old.contains("expired on 2025-01-01; renew it"), "{old}");
    let web = status(&bank, identity_of(&authority, "web", &authority)).await;
    assert!(web.contains("the access file of this node has no [client.web]"), "{web}");
    let stranger = status(&bank, identity_of(&other, "shop", &other)).await;
    assert!(stranger.contains("is signed by an authority that"), "{stranger}");
    let mixed = status(&bank, identity_of(&other, "shop", &authority)).await;
    assert!(mixed.contains("is not signed by any authority in the same file"), "{mixed}");

    // Nodes with a typo in the access file start and vote. Otherwise the same typo at all nodes would stop the bank.
    write(Path::new(&authority.file("access.toml")), "[client.shop]\ndebit = \"*@*\"\n");
    bank.kill("A").await;
    let mut arguments = bank.arguments("A");
    arguments.extend(["--identity".to_owned(), authority.file("A-identity.pem")]);
    arguments.extend(["--access".to_owned(), authority.file("access.toml")]);
    bank.run_with("A", &arguments).await;
    bank.nodes["A"].logged("link up").await;
    let shop = status(&bank, authority.file("shop-identity.pem")).await;
    assert!(shop.contains("this node serves no clients yet") && shop.contains("access.toml, line 2"), "{shop}");
    bank.nodes["A"].line_with("debit must be a list").await;
}

#[tokio::test]
async fn a_client_without_the_members_right_is_denied_even_while_nodes_are_down() {
    let mut known = SecuredBank::prepared().await;
    for name in NAMES {
        known.run(name).await;
    }
    known.until(&known.client("admin"), all_secured).await;
    let refused = async |known: &SecuredBank, command: &[&str]| {
        let output = known.paxbank("shop", &[&["members"], command].concat()).await;
        assert!(text_of(&output).contains("shop may not change the bank's nodes"), "{command:?}: {output:?}");
        assert_eq!(output.status.code(), Some(2), "{command:?}");
    };
    known.bank.kill("C").await;
    refused(&known, &["replace", "C", "--yes"]).await;
    refused(&known, &["remove", "C", "--heir", "B", "--yes"]).await;
    known.bank.kill("B").await;
    refused(&known, &["remove", "A", "--heir", "B", "--yes"]).await;
}

/// Makes payments until `over` is set. Returns the number of approved ones.
async fn pay(client: Client, over: Arc<AtomicBool>) -> u64 {
    let mut approved = 0;
    while !over.load(Ordering::Relaxed) {
        let (from, to, amount) = (account("A"), account("B"), Amount::new(1));
        let request = Request { id: client.new_id(), from, to, amount, wait: Wait::Local };
        match send_request(&client, request, PATIENCE).await {
            Ok(Outcome::Approved(_)) => approved += 1,
            other => panic!("{other:?}"),
        }
    }
    approved
}

#[tokio::test]
async fn a_running_bank_moves_to_tls_node_by_node_and_to_a_new_authority_while_customers_pay() {
    let mut known = SecuredBank::prepared().await;
    known.bank = Bank::start(Stores::Redb, 1_000_000).await;
    let plain = known.bank.client();
    let over = Arc::new(AtomicBool::new(false));
    let paying = tokio::spawn(pay(plain.clone(), over.clone()));

    let admin = "[client.admin]\nread = [\"*@*\"]\ndebit = [\"A\"]\nmay = [\"settle\", \"members\"]\n";
    let clients = "[client.plain]\nread = [\"*@*\"]\ndebit = [\"A\"]\nmay = [\"settle\"]\n";
    known.write_access(&format!("plain-nodes = true\n{admin}{clients}"));
    for name in NAMES {
        known.bank.kill(name).await;
        known.run(name).await;
        known.until(&plain, all_ready).await;
    }
    known.until(&plain, all_secured).await;
    let doctor = text_of(&known.bank.paxbank(&["doctor"]).await);
    assert!(doctor.contains("Delete plain-nodes") && doctor.contains("Delete [client.plain]"), "{doctor}");
    known.write_access(&format!("{admin}{clients}"));
    known.wait_for_reloads(1).await;

    // The customers also move to TLS.
    over.store(true, Ordering::Relaxed);
    let mut approved = paying.await.unwrap();
    let over = Arc::new(AtomicBool::new(false));
    let mut paying = (over.clone(), tokio::spawn(pay(known.client("admin"), over)));
    known.write_access(admin);
    known.wait_for_reloads(2).await;
    assert!(!known.bank.paxbank(&["status"]).await.status.success(), "nobody speaks without TLS any more");

    for step in ["Step 1 of 3", "Step 2 of 3", "Step 3 of 3"] {
        let said = known.certs("renew", &["--authority"]).await;
        assert!(said.contains(step), "{said}");
        known.wait_for_reloads(if step.starts_with("Step 1") { 3 } else { 1 }).await;
        for name in NAMES {
            known.bank.kill(name).await;
            known.run(name).await;
        }
        known.until(&known.client("admin"), all_secured).await;
        // Until now, the customer has used the file from before this step.
        paying.0.store(true, Ordering::Relaxed);
        approved += paying.1.await.unwrap();
        let over = Arc::new(AtomicBool::new(false));
        paying = (over.clone(), tokio::spawn(pay(known.client("admin"), over)));
    }
    paying.0.store(true, Ordering::Relaxed);
    approved += paying.1.await.unwrap();

    let client = known.client("admin");
    client.settle(None, PATIENCE).await.unwrap();
    let balance = client.balance(account("B"), paxos_banking::client::ReadLevel::Settled, PATIENCE).await.unwrap();
    assert_eq!(balance.told.settled, Amount::new(1_000_000 + approved), "each payment once");
}
