//! Tests of `paxbank restore --continue`: a bank that has lost a majority of its stores goes on with its history.

mod shop;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use futures_util::future::{join, join_all};
use paxos_banking::client::{Client, Outcome, State};
use paxos_banking::ledger::{Action, Approval, Block, Request, Wait};
use paxos_banking::types::{Amount, Height, TransferId};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use self::shop::{Shop, assert_names_fork, follower};
use crate::common::bank::{Bank, NAMES, account};
use crate::common::commands::succeeds;
use crate::common::orders::WithoutDeadline as _;
use crate::common::process::{NodeProcess, PATIENCE, fails_to_start};
use crate::common::proxy::Way;
use crate::http::requests::{Http, bank};
use crate::restore::restored::{ids, resume};

fn path(bank: &Bank, name: &str) -> String {
    bank.store_directory(name).display().to_string()
}

async fn paxbank(bank: &Bank, command: &str) -> (i32, Value) {
    bank.json(&command.split(' ').collect::<Vec<_>>()).await
}

async fn assert_fails(bank: &Bank, command: &str, status: i32, text: &str) {
    let (found, output) = paxbank(bank, command).await;
    assert!(found == status && output.to_string().contains(text), "{command}: {found}, {output}");
}

/// Returns the arguments of a node, and these further ones.
fn arguments(bank: &Bank, name: &'static str, more: &str) -> Vec<String> {
    bank.arguments(name).into_iter().chain(more.split(' ').map(str::to_owned)).collect()
}

/// Kills all nodes, and moves their stores to `old-A` and so on.
async fn burn(bank: &mut Bank) {
    for name in NAMES {
        bank.kill(name).await;
        std::fs::rename(bank.store_directory(name), path(bank, &format!("old-{name}"))).unwrap();
    }
}

fn files_in(directory: impl AsRef<Path>) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    files.map(|file| (file.clone(), std::fs::read(file).unwrap_or_default())).collect()
}

async fn wait_for_export(bank: &Bank, file: &str, height: &Value) {
    let began = Instant::now();
    while paxbank(bank, &format!("import {file}")).await.1["height"].as_u64() < height.as_u64() {
        assert!(began.elapsed() < PATIENCE, "{file} has no block {height}");
    }
}

/// Payments of customers, each with the block in which they heard that it is settled.
#[derive(Default)]
struct Load {
    requests: RefCell<Vec<(Request, Option<Height>)>>,
    settled: Notify,
}

impl Load {
    /// Pays out of the accounts of A and C until the future is dropped.
    async fn pay(&self, client: &Client) {
        let customer = async |from: &str| {
            loop {
                let (id, from, to) = (client.new_id(), account(from), account("B"));
                let request = Request { id, from, to, amount: Amount::new(1), wait: Wait::Settled };
                let index = self.requests.borrow().len();
                self.requests.borrow_mut().push((request, None));
                match client.transfer(request, PATIENCE).await {
                    Ok(Outcome::Approved(approval)) => self.requests.borrow_mut()[index].1 = approval.height,
                    _ => return,
                }
                self.settled.notify_one();
            }
        };
        join_all(["A", "C", "A", "C"].map(customer)).await;
    }

    /// Runs `action` while customers pay, once they have heard of 20 further settled payments.
    async fn around(&self, client: &Client, action: impl Future<Output = ()>) {
        let later = async {
            for _ in 0..20 {
                timeout(PATIENCE, self.settled.notified()).await.expect("the bank settles");
            }
            action.await;
        };
        tokio::select! {
            biased;
            () = later => {}
            _ = join(self.pay(client), std::future::pending::<()>()) => {}
        }
    }

    /// Repeats all requests. Checks that those which were settled up to `kept` are in their blocks, and that the
    /// repetitions pay nothing.
    async fn assert_paid_once(&self, bank: &Bank, kept: Height) {
        let (client, requests, before) = (bank.client(), self.requests.take(), settled_ids(bank).await);
        let outcomes = join_all(requests.iter().map(|(request, _)| client.transfer(*request, Duration::from_secs(20))));
        for ((request, heard), outcome) in requests.iter().zip(outcomes.await) {
            let settled = before.get(&request.id).copied();
            assert!(heard.is_none_or(|height| height > kept || settled == Some(height)), "{request:?}: {heard:?}");
            let approved = match outcome {
                Ok(Outcome::Approved(Approval { height, .. })) => height,
                _ => None,
            };
            // An heir knows no id of the node that has left, and answers `expired` (R18).
            let is_inherited = client.heirs().contains_key(&request.from.home());
            let expected = if is_inherited { None } else { settled };
            assert_eq!(approved, expected, "{request:?}");
        }
        assert_eq!(settled_ids(bank).await, before);
    }
}

/// Settles everything, and returns the block of each id. No id may be in the chain twice.
async fn settled_ids(bank: &Bank) -> BTreeMap<TransferId, Height> {
    let height = bank.client().settle(None, PATIENCE).await.unwrap().told.0;
    bank.until("A", |status| status.height >= height).await;
    let mut ids = BTreeMap::new();
    for block in bank.chain("A").await {
        for (entry, ..) in block.entries() {
            assert_eq!(ids.insert(entry.operation.id, block.height()), None);
        }
    }
    ids
}

/// Gives the bank a history. Returns the ids of a paid invoice and of a hold.
async fn make_history(bank: &Bank) -> [String; 2] {
    succeeds(bank, "unit PTS:0 --for pts-* --yes").await;
    for name in ["card@A", "pts-ann@A", "gone@C"] {
        succeeds(bank, &format!("open {name} --wait settled")).await;
    }
    succeeds(bank, "transfer A card@A 100").await;
    let invoice = succeeds(bank, "transfer card@A C 30 --reference R-1 --wait settled").await["id"].take();
    let invoice = invoice.as_str().unwrap().to_owned();
    bank.settled().await;
    succeeds(bank, &format!("transfer C card@A 20 --for {invoice}")).await;
    let hold = succeeds(bank, "hold C A 500 --wait settled").await["id"].as_str().unwrap().to_owned();
    succeeds(bank, "freeze card@A").await;
    succeeds(bank, "close gone@C").await;
    bank.settled().await;
    [invoice, hold]
}

async fn assert_history_goes_on(bank: &Bank, [invoice, hold]: [String; 2], statement: &Value) {
    assert_eq!(succeeds(bank, "statement card@A").await["entries"], *statement);
    assert_fails(bank, "transfer card@A C 1", 1, "frozen").await;
    assert_fails(bank, "transfer A gone@C 1", 1, "closed").await;
    assert!(succeeds(bank, "unit").await.to_string().contains("PTS"));
    assert_fails(bank, &format!("transfer C card@A 11 --for {invoice}"), 1, "refund").await;
    succeeds(bank, "reopen card@A").await;
    succeeds(bank, "transfer card@A C 30 --reference R-1").await;
    assert_eq!(succeeds(bank, "balance card@A").await["spendable"], 90, "the invoice was paid before");
    succeeds(bank, &format!("transfer C A 500 --from-hold {hold}")).await;
}

#[tokio::test]
async fn b5_a_bank_under_load_loses_two_stores_and_goes_on_with_all_that_was_settled() {
    let (mut bank, shop, load) = (bank(100_000, &[]).await, Shop::open().await, Load::default());
    let history = make_history(&bank).await;
    let statement = succeeds(&bank, "statement card@A").await["entries"].take();
    let [export, restored, old] = ["bank.jsonl", "restored.jsonl", "old-C"].map(|name| path(&bank, name));
    succeeds(&bank, &format!("export {export}")).await;
    // These followers have nothing above the fork. They keep running while the bank is lost and restored.
    let growing = path(&bank, "growing.jsonl");
    let followers = [shop.sender(&bank, "position", 1), follower(&bank, &format!("export --follow {growing}"))];
    shop.until_paid(&json!(history[0])).await;
    wait_for_export(&bank, &growing, &json!(1)).await;
    let signal = |name: &str| {
        let pids = followers.iter().map(|follower| follower.id().unwrap().to_string()).collect::<Vec<_>>().join(" ");
        assert!(
            std::process::Command::new("sh").args(["-c", &format!("kill {name} {pids}")]).status().unwrap().success()
        );
    };
    signal("-STOP");
    // Without B, each settled payment has the vote of C.
    bank.set_around("B", Way::Cut);
    load.around(&bank.client(), burn(&mut bank)).await;
    bank.set_around("B", Way::Open);

    let before = files_in(&old);
    let report =
        succeeds(&bank, &format!("restore {export} redb:{old} --continue --voters A,B,C --out {restored}")).await;
    assert!(files_in(&old) == before, "the store is unchanged");
    assert!(report["nodes"]["A"]["store_height"].is_null() && report["nodes"]["C"]["last_seq"].is_u64(), "{report}");
    for name in NAMES {
        bank.run_with(name, &arguments(&bank, name, &format!("--restored {restored}"))).await;
    }
    bank.all_ready().await;
    signal("-CONT");
    load.assert_paid_once(&bank, Height(u64::MAX)).await;
    assert_history_goes_on(&bank, history, &statement).await;

    // The old C is switched on. The bank rejects it, and nobody stops.
    let (mut settings, height) = (bank.arguments("C"), bank.settled().await);
    let store = settings.iter().position(|argument| argument == "--store").unwrap();
    settings[store + 1] = format!("redb:{old}");
    let ghost = NodeProcess::start(&settings, "info").await;
    ghost.logged("belongs to bank").await;
    bank.all_ready().await;
    assert_eq!(bank.settled().await, height);

    let last = succeeds(&bank, "transfer B A 7 --wait settled").await;
    let received: BTreeSet<_> = shop.until_paid(&last["id"]).await.iter().map(|paid| paid["id"].to_string()).collect();
    let height = json!(bank.settled().await);
    let chain = bank.chain("A").await;
    let is_payment = |action: &Action| matches!(action, Action::Transfer { .. });
    let payments = chain.iter().flat_map(Block::entries).filter(|(entry, ..)| is_payment(&entry.operation.action));
    assert_eq!(received, payments.map(|(entry, ..)| json!(entry.operation.id).to_string()).collect());
    wait_for_export(&bank, &growing, &height).await;
    for check in ["verify".to_owned(), format!("import {growing}")] {
        let checked = succeeds(&bank, &check).await;
        assert_eq!(checked["cluster"], report["cluster"]);
        for field in ["height", "fork", "continues", "cluster"] {
            assert_eq!(checked["restores"][0][field], report[field], "{checked}");
        }
    }
    assert_eq!(succeeds(&bank, &format!("import {export} --compare")).await["nodes"]["A"]["chain"], "longer");

    // A voter that loses its disk again does not get its identity back from the file (B3).
    bank.kill("B").await;
    std::fs::remove_dir_all(bank.store_directory("B")).unwrap();
    bank.run_with("B", &arguments(&bank, "B", &format!("--restored {restored}"))).await;
    bank.until("B", |status| status.state == State::Stopped).await;
    succeeds(&bank, "members replace B --yes").await;
    succeeds(&bank, "transfer B A 1 --wait settled").await;
}

/// Checks that damaged and foreign sources are named, and that nothing is written.
async fn assert_bad_sources_are_named(bank: &Bank, export: &str, restored: &str) {
    let directory = bank.store_directory("bad");
    std::fs::create_dir_all(directory.join("store")).unwrap();
    let (text, bad) = (std::fs::read_to_string(export).unwrap(), directory.display());
    std::fs::write(directory.join("cut.jsonl"), &text[..text.len() - 40]).unwrap();
    std::fs::write(directory.join("edited.jsonl"), text.replacen("\"amount\":1", "\"amount\":2", 1)).unwrap();
    std::fs::write(directory.join("store/A.redb"), "no database").unwrap();
    let before = files_in(&directory);
    for (sources, status, named) in [
        (format!("{export} {bad}/cut.jsonl"), 5, "cut.jsonl, line"),
        (format!("{bad}/edited.jsonl"), 5, "edited.jsonl, line"),
        (format!("{export} redb:{bad}/store"), 5, "bad/store/A.redb"),
        (format!("{export} {restored}"), 2, "belong to different banks"),
        (format!("{export} --voters X,Y"), 2, "--voters names X"),
        (format!("{export} --voters B"), 2, "1, 3, 5 or 7"),
    ] {
        assert_fails(bank, &format!("restore {sources} --continue --voters A --out {bad}/out"), status, named).await;
    }
    assert!(files_in(&directory) == before, "nothing is written");

    let edited = std::fs::read_to_string(restored).unwrap().replacen("\"amount\":1", "\"amount\":2", 1);
    std::fs::write(directory.join("edited.jsonl"), edited).unwrap();
    for (file, status, named) in
        [(format!("{bad}/edited.jsonl"), 5, "carries the hash"), (export.to_owned(), 2, "restore block")]
    {
        let (found, log) = fails_to_start(&arguments(bank, "A", &format!("--restored {file}"))).await;
        assert!(found == Some(status) && log.contains(named), "{file}: {log}");
    }
}

const STREAMS: [&str; 2] = ["/v1/events", "/v1/accounts/B/events"];

/// Returns the positions that a browser keeps after the first event of each stream, and after the last.
async fn stream_positions(bank: &Bank) -> [Vec<String>; 2] {
    let http = Http::of(bank, "A").await;
    let (mut first, mut last) = (Vec::new(), Vec::new());
    for stream in STREAMS {
        first.push(ids(&http, &format!("{stream}?after=1"), 1).await.remove(0));
        let mut curl = http.curl(stream, &["--no-buffer"]).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(curl.stdout.take().unwrap()).lines();
        last.push(lines.next_line().await.unwrap().unwrap().replace("id: ", ""));
    }
    [first, last]
}

#[tokio::test]
async fn b6_a_bank_under_load_loses_all_stores_and_followers_learn_where_the_histories_part() {
    let (mut bank, shop, load) = (bank(100_000, &["A"]).await, Shop::open().await, Load::default());
    let [export, growing, restored, rehearsal] =
        ["bank.jsonl", "growing.jsonl", "restored.jsonl", "rehearsal.jsonl"].map(|name| path(&bank, name));
    let (client, sender) = (bank.client(), shop.sender(&bank, "position", 1));
    let backup = follower(&bank, &format!("export --follow {growing}"));
    load.around(&client, async { drop(succeeds(&bank, &format!("export {export}")).await) }).await;

    // A rehearsal with the real addresses of the peers disturbs nobody (B2).
    succeeds(&bank, &format!("restore {export} --continue --voters A --out {rehearsal}")).await;
    let mut settings = arguments(&bank, "A", &format!("--restored {rehearsal}"));
    let store = settings.iter().position(|argument| argument == "--store").unwrap();
    settings[store + 1] = format!("redb:{}", path(&bank, "rehearsal"));
    let understudy = NodeProcess::start(&settings, "info").await;
    understudy.logged("belongs to bank").await;
    drop(understudy);

    let lost = succeeds(&bank, "transfer B C 555 --reference R-9 --wait settled").await;
    shop.until_paid(&lost["id"]).await;
    wait_for_export(&bank, &growing, &lost["height"]).await;
    let line = bank.paxbank(&["follow", "--payments", "--count", "1", "--from", &lost["height"].to_string()]).await;
    let line: Value = serde_json::from_slice(&line.stdout).unwrap();
    bank.settled().await;
    let [early, late] = stream_positions(&bank).await;
    load.around(&client, burn(&mut bank)).await;

    let report = succeeds(&bank, &format!("restore {export} --continue --voters A --out {restored}")).await;
    let (fork, cluster) = (&report["fork"], report["cluster"].as_str().unwrap());
    assert_bad_sources_are_named(&bank, &export, &restored).await;
    bank.run_with("A", &arguments(&bank, "A", &format!("--restored {restored} --http-listen 127.0.0.1:0"))).await;
    bank.ready("A").await;
    let lineage = bank.client_of("A");
    lineage.nodes(PATIENCE).await.unwrap();
    assert_eq!(
        json!(lineage.lineage().unwrap().earlier()),
        json!([{ "cluster": report["continues"], "height": fork }])
    );

    // Followers with blocks above the fork end, whether they were running or are started.
    assert_names_fork(sender, fork).await;
    assert_names_fork(backup, fork).await;
    assert_names_fork(shop.sender(&bank, "position", 1), fork).await;
    assert_names_fork(follower(&bank, &format!("export --follow {growing}")), fork).await;
    let http = Http::of(&bank, "A").await;
    for ((stream, early), late) in STREAMS.into_iter().zip(early).zip(late) {
        assert_eq!(resume(&http, stream, &early).await.0, 200, "{stream}");
        let (status, reply) = resume(&http, stream, &late).await;
        assert!(status == 410 && reply.contains(&format!("forks at block {fork}.")), "{stream}: {reply}");
    }

    // B returns with an empty store, and C is removed (B4).
    let mut settings = arguments(&bank, "B", &format!("--bank {cluster}"));
    bank.run_with("B", &settings).await;
    // C waits beside it, and has not heard of its new store.
    bank.run_with("C", &arguments(&bank, "C", &format!("--restored {restored}"))).await;
    bank.nodes["C"].logged("the bank was restored, and this site has a new store").await;
    assert_eq!(succeeds(&bank, "members replace B --yes").await["lost_after"], 0);
    assert_eq!(bank.nodes["B"].log().matches("stopped for good").count(), 1, "only until it was let in");
    bank.kill("C").await;
    let doctor = paxbank(&bank, "doctor").await.1.to_string();
    assert!(doctor.contains("--no-new-bank"), "A alone would begin the bank again from the file: {doctor}");
    assert!(doctor.contains("has not come back since the restore"), "C may still sell into the lost bank: {doctor}");
    succeeds(&bank, "members remove C --heir A --yes").await;
    let missing = succeeds(&bank, &format!("members lost --store redb:{}", path(&bank, "old-B"))).await;
    let (own, of_others): (Vec<_>, Vec<_>) =
        missing["lost"].as_array().unwrap().iter().partition(|entry| entry["origin"] == "B");
    assert!(own.len() == 1 && own[0]["id"] == lost["id"] && of_others.len() >= 10, "{missing}");
    let store = settings.iter().position(|argument| argument == "--store").unwrap();
    settings[store + 1] = format!("redb:{}", path(&bank, "old-B"));
    let (status, log) = fails_to_start(&settings).await;
    assert!(status == Some(2) && log.contains("accepts no store of the lost bank"), "{log}");

    load.assert_paid_once(&bank, Height(fork.as_u64().unwrap())).await;
    let _sender = shop.sender(&bank, "new-position", fork.as_u64().unwrap() + 1);
    let mut paid = succeeds(&bank, "transfer B C 555 --reference R-9 --wait settled").await;
    assert_ne!(paid["id"], lost["id"]);
    while paid["height"].as_u64() < lost["height"].as_u64() {
        paid = succeeds(&bank, "transfer B C 1 --wait settled").await;
    }
    shop.until_paid(&paid["id"]).await;
    let after = format!("follow --payments --after {}", line["position"].as_str().unwrap());
    assert_names_fork(follower(&bank, &after), fork).await;
}
