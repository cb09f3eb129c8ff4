//! Tests of the recipe for the credits of an API, and of its systemd service.

use std::collections::BTreeMap;
use std::path::Path;

use super::{blocks_of, run_examples, shell};
use crate::http::requests::{Http, bank};
use crate::manual::demo::Demo;
use crate::shops::parts::run_json;

pub(super) const PAGE: &str = include_str!("../../../../docs/credits.md");

/// Returns a script that runs the commands of a service as systemd does, on the first day of 2027.
fn script_of(service: &str) -> String {
    let service = service.replace("\\\n", " ");
    let commands = service.lines().filter_map(|line| line.strip_prefix("ExecStart="));
    let run = |command: &str| command.strip_prefix('-').map_or(command.to_owned(), |command| format!("({command}; :)"));
    let script = commands.map(run).collect::<Vec<_>>().join(" && ");
    script.replace("$$", "$").replace("%%", "%").replace("date -u", "date -u -d 2027-01-01")
}

/// Follows the recipe on a page. Returns the script of its service.
pub(super) async fn follow(page: &'static str, directory: &Path, nodes: &str) -> String {
    let run = async |script: &str| {
        let output = shell(script, directory, &[("PAXBANK_NODES", nodes)]).await;
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let (mut ids, mut service) = (BTreeMap::new(), String::new());
    for (language, block) in blocks_of(page, "Credits of an API") {
        match language {
            "console" => run_examples(block, directory, nodes, &mut ids).await,
            "sh" => drop(run(block).await),
            _ => {
                service = script_of(block);
                assert!(run(&service).await.contains(" all  approved"));
            }
        }
    }
    // Both customers have spent credits since, and the next hour gives them none.
    let again = run(&service).await;
    assert_eq!(again.matches("paid before").count(), 3, "{again}");
    let next_month = run(&service.replace("2027-01-01", "2027-02-01")).await;
    let paid: Vec<_> = next_month.lines().filter_map(|line| Some(line.split_once("; ")?.1)).collect();
    assert_eq!(paid, ["100 paid", "20 paid", "20 paid", "0 paid"], "{next_month}");
    service
}

#[tokio::test]
async fn the_recipe_credits_of_an_api_works_as_the_manual_shows_it() {
    let directory = tempfile::tempdir().unwrap();
    let demo = Demo::start(directory.path(), &["--opening", "1000"]).await;
    let service = follow(PAGE, directory.path(), &demo.nodes).await;
    for file in ["plans.csv", "caps.csv", "promotions.csv"] {
        let script = format!("mv {file} kept; {service}; status=$?; mv kept {file}; exit $status");
        let output = shell(&script, directory.path(), &[("PAXBANK_NODES", &demo.nodes)]).await;
        let finished = String::from_utf8_lossy(&output.stdout).matches(" 0 refused").count();
        assert_eq!((output.status.success(), finished), (false, 2), "the service fails, after the others: {output:?}");
    }
}

#[tokio::test]
async fn a_streaming_call_is_held_and_charged_once_also_while_the_home_is_down() {
    let (mut bank, directory) = (bank(1_000, &["B"]).await, tempfile::tempdir().unwrap());
    for (account, credits) in [("promo-ann@A", 10), ("ann@A", 200)] {
        assert_eq!(run_json(&bank, &format!("open {account}")).await.0, 0);
        assert_eq!(run_json(&bank, &format!("transfer A {account} {credits} --wait settled")).await.0, 0);
    }
    bank.settled().await;
    let (region, (_, script)) = (Http::of(&bank, "B").await, blocks_of(PAGE, "A streaming call").next().unwrap());
    let now_ms = bank.client().new_id().unix_ms();
    let call = async |number: u8, balance: u64| {
        // Keys of version 7 become the ids of their holds, and the others their references.
        let time = if number % 2 == 1 {
            format!("{:08x}-{:04x}-7", now_ms >> 16, now_ms & 0xffff)
        } else {
            "919108f7-52d1-4".to_owned()
        };
        let id = format!("{time}320-9bac-f847db4148a{number}");
        let output = shell(script, directory.path(), &[("BANK", &region.at), ("CALL", &id)]).await;
        let expected = format!("{{\"outcome\":\"approved\",\"amount\":12,\"balance\":{balance}}}\n");
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{output:?}");
    };
    call(1, 198).await;
    bank.settled().await;
    bank.kill("A").await;
    for (number, balance) in [(1, 198), (2, 186), (2, 186), (3, 174)] {
        call(number, balance).await;
    }
    bank.run("A").await;
    bank.all_ready().await;
    call(3, 174).await;
    bank.settled().await;
    let ann = run_json(&bank, "balance ann@A").await.1;
    assert_eq!((ann["total"].as_u64(), ann["held"].as_u64().unwrap_or(0)), (Some(174), 0), "{ann}");
}
