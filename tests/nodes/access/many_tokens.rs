//! The connections that the HTTP server keeps for its callers' tokens.

use std::collections::{BTreeMap, BTreeSet};

use paxos_banking::access::identity::Fingerprint;
use serde_json::Value;

use crate::access::identities::{SecuredBank, all_ready};
use crate::access::rights::token;
use crate::common::bank::NAMES;
use crate::http::requests::{Http, new_transfer};

/// More tokens than the server keeps idle clients.
const TOKENS: usize = 140;

#[tokio::test]
async fn tokens_that_take_turns_keep_one_connection_each() {
    let names: Vec<_> = (0..TOKENS).map(|number| format!("app-{number}")).collect();
    let section = |name: &String| {
        let fingerprint = Fingerprint::of(token(name).as_bytes());
        format!("[client.{name}]\ntokens = [\"{fingerprint}\"]\nread = [\"*@*\"]\ndebit = [\"*@*\"]\n")
    };
    let mut known = SecuredBank::prepared().await;
    known.write_access(&format!("{}[client.admin]\n", names.iter().map(section).collect::<String>()));
    for name in NAMES {
        known.run_with(name, &["--http-listen", "127.0.0.1:0"].map(str::to_owned)).await;
    }
    known.until(&known.client("admin"), all_ready).await;

    // Each token reads, some make a sale, and each reads again.
    let http = Http::of(&known.bank, "A").await;
    let authority = known.file("bank.pem");
    let rounds = [(TOKENS, "accounts/A"), (20, "transfers"), (TOKENS, "accounts/A")];
    let mut curl = http.curl("/livez", &["--fail-early", "--cacert", &authority]);
    for (count, path) in rounds {
        for name in &names[..count] {
            curl.args(["--next", "--fail", "--cacert", &authority, "--oauth2-bearer", &token(name)]);
            if path == "transfers" {
                curl.args(["--json", &new_transfer("A", "B", 1)]);
            }
            curl.arg(format!("{}/v1/{path}", http.at));
        }
    }
    let output = curl.output().await.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let (_, log) = known.bank.nodes.remove("A").unwrap().terminate().await;
    let mut addresses = BTreeMap::<String, BTreeSet<String>>::new();
    for line in log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
        if let (Some(client), Some(from)) = (line["client"].as_str(), line["from"].as_str()) {
            addresses.entry(client.to_owned()).or_default().insert(from.to_owned());
        }
    }
    for name in &names {
        assert_eq!(addresses[name].len(), 1, "{name} has connected from {:?}", addresses[name]);
    }
    assert_eq!(names.iter().flat_map(|name| &addresses[name]).collect::<BTreeSet<_>>().len(), TOKENS);
}
