//! Tests of every command and every HTTP request, by clients with one right each. The program itself lists the commands
//! and requests, so a new one must be added here, with the right that it needs.

use std::collections::BTreeSet;
use std::process::{Output, Stdio};

use futures_util::future::join_all;
use paxos_banking::access::identity::Fingerprint;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::access::identities::{SecuredBank, all_ready};
use crate::common::bank::NAMES;
use crate::common::process::PATIENCE;
use crate::http::requests::Http;

/// The right that a call needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    Nothing,
    /// Reading the account A.
    Read,
    /// Spending from the account A.
    Debit,
    /// Opening an account `card-...@A`.
    Open,
    /// Reading all accounts.
    All,
    Settle,
    Members,
    Supply,
    Freeze,
    /// Freezing a card, and spending from it and from another one.
    Replace,
    /// Changing the end and the refill of a card.
    Schedule,
    /// Not tested: the command asks no node, or only in ways that other entries cover.
    Local,
}
use Needs::{All, Debit, Freeze, Local, Members, Nothing, Open, Read, Replace, Schedule, Settle, Supply};

/// The clients, with their sections of the access file, and the rights that these include.
pub const CLIENTS: [(&str, &str, &[Needs]); 12] = [
    ("nobody", "", &[]),
    ("reader", "read = ['A']", &[Read]),
    ("payer", "most = 100\ndebit = ['A*@A']", &[Read, Debit]),
    ("opener", "open = ['card*@A']", &[Open]),
    ("auditor", "read = ['*@*']", &[Read, All]),
    ("clerk", "except = ['A']\nread = ['*@*']\ndebit = ['*@*']\nopen = ['*@*']", &[Open]),
    ("settler", "may = ['settle']", &[Settle]),
    ("operator", "may = ['members']", &[Members]),
    ("treasurer", "may = ['supply']", &[Supply]),
    ("support", "may = ['freeze']", &[Freeze]),
    ("desk", "freeze = ['lost-*@A']\ndebit = ['lost-*@A']", &[Replace]),
    ("planner", "schedule = ['gift-*@A']\nread = ['gift-*@A']", &[Schedule]),
];

/// All commands with their arguments. NEW stands for an unused id, and CLIENT for the client's name.
pub const COMMANDS: &[(&str, Needs, &str)] = &[
    ("transfer", Debit, "A B 1"),
    ("open", Open, "card-CLIENT@A"),
    ("hold", Debit, "A B 1"),
    ("holds", Read, "A"),
    // These find only what the client may read, and then need the rights of their long forms: see shops/tills.rs.
    ("refund", Nothing, "R-1 --reference R-2"),
    ("charge", Nothing, "NEW 1"),
    ("adjust", Nothing, "NEW 1"),
    ("release", Read, "NEW A"),
    ("freeze", Freeze, "nobody@A"),
    ("replace", Replace, "lost-1@A lost-2@A"),
    ("close", Freeze, "nobody@A"),
    ("reopen", Freeze, "nobody@A"),
    ("expiry", Members, "--for gift-* --rest-to A"),
    ("expire", Schedule, "gift-1@A --never"),
    ("refill", Schedule, "gift-1@A --stop"),
    ("outcome", Nothing, "NEW"),
    ("cancel", Debit, "NEW A"),
    ("balance", Read, "A"),
    ("debts", Read, "A"),
    ("statement", Read, "A"),
    // The lists leave out what the client may not read.
    ("accounts", Nothing, ""),
    ("payments", Nothing, "--account A"),
    ("report", Nothing, "--from 2026-01-01 --to 2026-01-31"),
    ("journal", All, "--from 2026-01-01 --to 2026-01-31"),
    ("clearing", All, "--from 2026-01-01 --to 2026-01-31"),
    ("find", Nothing, "--reference R-1"),
    ("log", All, "A"),
    ("chain", All, ""),
    ("follow", All, "--from 1 --count 1"),
    ("settle", Settle, ""),
    ("drain", Members, "B"),
    ("upgrade", Members, ""),
    // The bank already has more money.
    ("supply", Supply, "1 --at A"),
    // Reading the unit needs no right. Setting it is a separate call, which has a unit test.
    ("unit", Nothing, ""),
    ("members", Nothing, ""),
    ("members add", Members, "D --deadline 1s"),
    ("members replace", Members, "D --yes --deadline 1s"),
    ("members remove", Members, "D --heir A --yes"),
    ("members voters", Members, "D"),
    ("members lost", Local, ""),
    ("status", Nothing, ""),
    ("run", Debit, "-"),
    ("verify", All, ""),
    ("shell", Read, ""),
    ("export", All, "DIRECTORY/CLIENT"),
    ("import", Local, ""),
    ("restore", Local, ""),
    ("check-history", Local, ""),
    ("doctor", Nothing, ""),
    ("init", Local, ""),
    ("node", Local, ""),
    ("config", Local, ""),
    ("genesis", Local, ""),
    ("certs", Local, ""),
    ("invite", Local, ""),
    ("check", Local, ""),
    ("demo", Local, ""),
    ("bench", Local, ""),
    ("completions", Local, ""),
    ("man", Local, ""),
    ("help", Local, ""),
];

/// All requests with their path and body.
pub const REQUESTS: &[(&str, Needs, &str, &str)] = &[
    ("get /openapi.json", Nothing, "/openapi.json", ""),
    ("get /livez", Nothing, "/livez", ""),
    ("get /readyz", Nothing, "/readyz", ""),
    ("get /readyz/caught-up", Nothing, "/readyz/caught-up", ""),
    ("get /readyz/caught-up-or-alone", Nothing, "/readyz/caught-up-or-alone", ""),
    ("get /metrics", Nothing, "/metrics", ""),
    ("post /v1/transfers", Debit, "/v1/transfers", r#"{"from": "A", "to": "B", "amount": 1, "id": "NEW"}"#),
    (
        "post /v1/batches",
        Debit,
        "/v1/batches",
        r#"{"transfers": [{"from": "A", "to": "B", "amount": 1, "id": "NEW"}]}"#,
    ),
    ("get /v1/transfers", Nothing, "/v1/transfers?reference=R-1", ""),
    ("get /v1/transfers/{id}", Nothing, "/v1/transfers/NEW", ""),
    ("get /v1/payments", Nothing, "/v1/payments?account=A", ""),
    ("get /v1/payments.csv", Nothing, "/v1/payments.csv?unsettled=true", ""),
    ("get /v1/payments/totals", Nothing, "/v1/payments/totals?group_by=model", ""),
    ("get /v1/accounts", Nothing, "/v1/accounts", ""),
    ("get /v1/accounts.csv", Nothing, "/v1/accounts.csv", ""),
    ("get /v1/report", Nothing, "/v1/report?from_ms=0&to_ms=1", ""),
    ("get /v1/journal", All, "/v1/journal?from_ms=0&to_ms=1", ""),
    ("get /v1/turnover", All, "/v1/turnover?from_ms=0&to_ms=900000", ""),
    ("get /v1/report.csv", Nothing, "/v1/report.csv?from_ms=0&to_ms=1&unsettled=true", ""),
    ("post /v1/transfers/{id}/cancel", Debit, "/v1/transfers/NEW/cancel", r#"{"from": "A"}"#),
    ("post /v1/holds", Debit, "/v1/holds", r#"{"from": "A", "to": "B", "amount": 1, "id": "NEW"}"#),
    ("get /v1/accounts/{account}/holds", Read, "/v1/accounts/A/holds", ""),
    ("post /v1/refunds", Nothing, "/v1/refunds", r#"{"of": "R-1", "reference": "R-2"}"#),
    ("post /v1/holds/{id}/charge", Nothing, "/v1/holds/NEW/charge", r#"{"amount": 1}"#),
    ("post /v1/holds/{id}/replace", Nothing, "/v1/holds/NEW/replace", r#"{"amount": 1}"#),
    // The payee releases the hold.
    ("post /v1/holds/{id}/release", Debit, "/v1/holds/NEW/release", r#"{"from": "B", "to": "A"}"#),
    ("post /v1/accounts/{account}/replace", Replace, "/v1/accounts/lost-1@A/replace", r#"{"to": "lost-2@A"}"#),
    ("post /v1/accounts/{account}/state", Freeze, "/v1/accounts/nobody@A/state", r#"{"state": "frozen"}"#),
    ("get /v1/expiry", Nothing, "/v1/expiry", ""),
    ("post /v1/expiry", Members, "/v1/expiry", r#"{"accounts": "gift-*", "rest_to": "A"}"#),
    ("post /v1/accounts/{account}/expiry", Schedule, "/v1/accounts/gift-1@A/expiry", r#"{"never_expires": true}"#),
    ("post /v1/accounts/{account}/refill", Schedule, "/v1/accounts/gift-1@A/refill", r#"{"stop": true}"#),
    ("post /v1/accounts", Open, "/v1/accounts", r#"{"account": "card-http-CLIENT@A"}"#),
    ("get /v1/accounts/{account}", Read, "/v1/accounts/A", ""),
    ("get /v1/accounts/{account}/debts", Read, "/v1/accounts/A/debts", ""),
    ("get /v1/accounts/{account}/statement", Read, "/v1/accounts/A/statement", ""),
    ("get /v1/accounts/{account}/statement.csv", Read, "/v1/accounts/A/statement.csv?unsettled=true", ""),
    ("get /v1/accounts/{account}/entries", Read, "/v1/accounts/A/entries", ""),
    ("get /v1/accounts/{account}/events", Read, "/v1/accounts/A/events", ""),
    ("get /v1/blocks", All, "/v1/blocks", ""),
    ("get /v1/blocks/{height}", All, "/v1/blocks/1", ""),
    ("get /v1/nodes/{node}/log", All, "/v1/nodes/A/log", ""),
    ("get /v1/events", All, "/v1/events", ""),
    ("get /v1/status", Nothing, "/v1/status", ""),
    ("post /v1/settlements", Settle, "/v1/settlements", ""),
    ("post /v1/upgrade", Members, "/v1/upgrade", ""),
    ("post /v1/supply", Supply, "/v1/supply", r#"{"total": 1, "account": "A"}"#),
    ("get /v1/members", Nothing, "/v1/members", ""),
    ("get /v1/nodes/{node}/messages", Nothing, "/v1/nodes/A/messages", ""),
    ("get /v1/rights", Nothing, "/v1/rights", ""),
    ("post /v1/members/voters", Members, "/v1/members/voters", r#"{"voters": ["D"]}"#),
    ("post /v1/members/{node}/add", Members, "/v1/members/D/add?within_ms=2000", ""),
    ("post /v1/members/{node}/replace", Members, "/v1/members/D/replace?within_ms=2000", ""),
    ("post /v1/members/{node}/remove", Members, "/v1/members/D/remove", r#"{"heir": "A"}"#),
];

pub fn token(client: &str) -> String {
    format!("pxb_{client}")
}

/// Returns the sections of these clients in an access file.
pub fn sections() -> String {
    let section = |(name, rights, _): &(&str, &str, _)| {
        format!("[client.{name}]\ntokens = [\"{}\"]\n{rights}\n", Fingerprint::of(token(name).as_bytes()))
    };
    CLIENTS.iter().map(section).collect()
}

/// Starts a bank with these clients. Node A serves HTTP.
pub async fn bank() -> SecuredBank {
    let mut known = SecuredBank::prepared().await;
    known.write_access(&format!("{}[client.admin]\n", sections()));
    for name in NAMES {
        let http = ["--http-listen", "127.0.0.1:0"].map(str::to_owned);
        known.run_with(name, if name == "A" { &http } else { &[] }).await;
    }
    known.until(&known.client("admin"), all_ready).await;
    known
}

/// Checks that a table and the program have the same entries.
fn assert_complete<'a>(table: impl Iterator<Item = &'a str>, program: &BTreeSet<String>) {
    let table: BTreeSet<String> = table.map(str::to_owned).collect();
    let (missing, gone): (Vec<_>, Vec<_>) = (program.difference(&table).collect(), table.difference(program).collect());
    assert!(missing.is_empty() && gone.is_empty(), "say which right these need: {missing:?}; and delete {gone:?}");
}

/// Returns the commands that `paxbank --help` lists, and the subcommands of `members`.
fn commands() -> BTreeSet<String> {
    let below = |command: &[&str]| -> Vec<String> {
        let output = std::process::Command::new(env!("CARGO_BIN_EXE_paxbank")).args(command).arg("--help").output();
        let help = String::from_utf8(output.unwrap().stdout).unwrap();
        let list = help.lines().skip_while(|line| !line.starts_with("Usage")).take_while(|line| *line != "Options:");
        // Skip the examples, and the lines with more indentation, which belong to descriptions.
        let is_command = |line: &&str| !line.starts_with(' ') && !line.starts_with("paxbank ");
        let lines = list.filter_map(|line| line.strip_prefix("  ")).filter(is_command);
        lines.map(|line| line.split_whitespace().next().unwrap().to_owned()).collect()
    };
    let members = below(&["members"]).into_iter().filter(|name| name != "help").map(|name| format!("members {name}"));
    members.chain(below(&[])).collect()
}

#[test]
fn it_is_known_which_right_each_command_needs() {
    assert_complete(COMMANDS.iter().map(|(name, ..)| *name), &commands());
}

/// Runs a command as one of these clients, with `lines` on stdin.
pub async fn paxbank(known: &SecuredBank, client: &str, arguments: &str, lines: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.args(arguments.split_whitespace()).env("PAXBANK_NODES", known.bank.addresses()).kill_on_drop(true);
    command.env("PAXBANK_IDENTITY", known.file("bank.pem")).env("PAXBANK_TOKEN", token(client));
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // Most commands do not read stdin.
    drop(child.stdin.take().unwrap().write_all(lines.as_bytes()).await);
    let output = tokio::time::timeout(PATIENCE, child.wait_with_output()).await;
    output.unwrap_or_else(|_| panic!("{client}: {arguments} does not end")).unwrap()
}

/// Returns true if the answer says that a right is missing.
pub fn is_denied(output: &str) -> bool {
    output.contains(" may not ")
}

#[tokio::test]
async fn each_command_is_denied_to_those_who_lack_its_right_and_to_nobody_else() {
    let known = bank().await;
    let (admin, directory) = (known.client("admin"), tempfile::tempdir().unwrap());
    let asked = COMMANDS.iter().filter(|(_, needs, _)| *needs != Local);
    for (name, needs, arguments) in asked {
        let checks = CLIENTS.iter().map(async |(client, _, rights)| {
            let arguments = arguments.replace("NEW", &admin.new_id().to_string()).replace("CLIENT", client);
            let arguments = arguments.replace("DIRECTORY", directory.path().to_str().unwrap());
            let expected = *needs != Nothing && !rights.contains(needs);
            // A denial ends the command, but one that is allowed waits until its deadline.
            let arguments = if expected { arguments.replace("--deadline 1s", "--deadline 50s") } else { arguments };
            let lines = if *name == "run" { "(A, B, 1)\n" } else { "balance A\n" };
            let Output { stdout, stderr, .. } = paxbank(&known, client, &format!("{name} {arguments}"), lines).await;
            let output = String::from_utf8([stdout, stderr].concat()).unwrap();
            assert_eq!(is_denied(&output), expected, "{client}: {name}: {output}");
        });
        join_all(checks).await;
    }

    // A table needs the right to open its accounts, and the right to pay their balances.
    for (client, expected) in [("payer", "may not open card-7@A"), ("opener", "may not"), ("clerk", "1 loaded with 5")]
    {
        let from = if client == "clerk" { "B" } else { "A" };
        let output = paxbank(&known, client, &format!("open - --from {from}"), "card-7@A,5\n").await;
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(printed.contains(expected) && output.status.success() == (client == "clerk"), "{client}: {printed}");
    }
    // Webhooks read blocks. No payment is of this account, so nothing is sent.
    let (receiver, files) = (std::net::TcpListener::bind("127.0.0.1:0").unwrap(), directory.path().display());
    std::fs::write(directory.path().join("secret"), crate::books::webhooks::SECRET).unwrap();
    for (client, is_allowed) in [("payer", false), ("auditor", true)] {
        let arguments = format!(
            "follow --from 1 --count 1 --balances --account nobody@A --post http://{} --secret-file {files}/secret \
             --position {files}/{client}.position",
            receiver.local_addr().unwrap()
        );
        let output = paxbank(&known, client, &arguments, "").await;
        let errors = String::from_utf8(output.stderr).unwrap();
        assert_eq!((output.status.success(), is_denied(&errors)), (is_allowed, !is_allowed), "{client}: {errors}");
    }
}

#[tokio::test]
async fn each_request_is_denied_to_those_who_lack_its_right_and_to_nobody_else() {
    let known = bank().await;
    let (admin, mut http) = (known.client("admin"), Http::of(&known.bank, "A").await);
    http.more = ["--cacert".to_owned(), known.file("bank.pem")].into();
    let (_, api) = http.get("/openapi.json").await;
    let paths = api["paths"].as_object().unwrap().iter();
    let methods =
        paths.flat_map(|(path, item)| item.as_object().unwrap().keys().map(move |method| format!("{method} {path}")));
    assert_complete(REQUESTS.iter().map(|(name, ..)| *name), &methods.collect());

    for (name, needs, path, body) in REQUESTS {
        let checks = CLIENTS.iter().map(async |(client, _, rights)| {
            let [path, body] = [path, body].map(|text| text.replace("NEW", &admin.new_id().to_string()));
            let (body, bearer) = (body.replace("CLIENT", client), format!("Authorization: Bearer {}", token(client)));
            let mut arguments = vec!["--header", &bearer];
            if name.starts_with("post") {
                arguments.extend(["--request", "POST", "--header", "Content-Type: application/json", "--data", &body]);
            }
            let ask = async |seconds| http.ask(&path, &[&arguments[..], &["--max-time", seconds]].concat()).await;
            // Streams do not end by themselves. Status 0 means that this one had not begun yet.
            let (status, reply) = match ask(if path.ends_with("/events") { "2" } else { "30" }).await {
                (0, _) if path.ends_with("/events") => ask("20").await,
                answered => answered,
            };
            let expected = *needs != Nothing && !rights.contains(needs);
            // The OpenAPI document also contains such texts, as explanations.
            let is_denied = reply["openapi"].is_null() && is_denied(&reply.to_string());
            assert_eq!(is_denied, expected, "{client}: {name}: {status} {reply}");
            assert!(status != 401 && status != 400 && status != 0, "{client}: {name}: {status} {reply}");
        });
        join_all(checks).await;
    }
}
