//! Tests of the index of a node whose store has no directory.

use std::path::Path;

use serde_json::json;

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::commands::{ends, succeeds};
use crate::common::process::Place;

/// Prepares a bank whose nodes have a Redis each, and this directory for temporary files.
async fn prepared(temporary: &Path) -> Bank {
    let mut bank = Bank::prepared(Stores::Redis, 100).await;
    let place = Place { environment: vec![("TMPDIR".into(), temporary.display().to_string())], ..Place::default() };
    bank.places = NAMES.map(|name| (name, place.clone())).into();
    bank
}

async fn start(bank: &mut Bank, name: &'static str, is_in_memory: bool) {
    let mut arguments = bank.arguments(name);
    if is_in_memory {
        let store = arguments.iter().position(|argument| argument == "--store").unwrap();
        arguments[store + 1] = "memory".into();
    }
    bank.run_with(name, &arguments).await;
}

fn count_folders(temporary: &Path) -> usize {
    temporary.read_dir().unwrap().map(|user| user.unwrap().path().read_dir().unwrap().count()).sum()
}

#[tokio::test]
async fn every_store_takes_references_and_kills_leave_no_more_files() {
    let temporary = tempfile::tempdir().unwrap();
    let mut bank = prepared(temporary.path()).await;
    for name in NAMES {
        start(&mut bank, name, name == "B").await;
    }
    bank.all_ready().await;
    for payer in ["A", "B"] {
        let sale = format!("transfer {payer} C 30 --reference sale-{payer} --wait settled");
        let id = succeeds(&bank, &sale).await["id"].clone();
        assert_eq!(succeeds(&bank, &sale).await["id"], id);
        succeeds(&bank, &format!("refund sale-{payer} 10 --reference back-{payer} --wait settled")).await;
        succeeds(&bank, &format!("statement {payer}")).await;
    }
    for _ in 0..3 {
        bank.kill("A").await;
        start(&mut bank, "A", false).await;
    }
    bank.all_ready().await;
    succeeds(&bank, "transfer A C 30 --reference sale-A --wait settled").await;
    assert_eq!(succeeds(&bank, "balance A").await["total"], json!(80));
    assert_eq!(count_folders(temporary.path()), 3);

    bank.nodes.remove("B").unwrap().terminate().await;
    assert_eq!(count_folders(temporary.path()), 2, "the index of a store in memory ends with it");
}

#[tokio::test]
async fn a_node_without_a_place_for_its_index_pays_and_doctor_names_the_place() {
    let not_a_directory = tempfile::NamedTempFile::new().unwrap();
    let mut bank = prepared(not_a_directory.path()).await;
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    succeeds(&bank, "upgrade").await;
    succeeds(&bank, "transfer A B 30 --note thanks --wait settled").await;
    for command in ["transfer A B 30 --reference sale", "balance A --at 2024-11-30"] {
        let error = ends(&bank, 2, command).await.to_string();
        assert!(error.contains("Start it with --archive DIR"), "{error}");
    }
    let findings = succeeds(&bank, "doctor").await.to_string();
    let place = not_a_directory.path().to_str().unwrap();
    assert!(findings.contains("it has no index") && findings.contains(place), "{findings}");
}

#[test]
fn the_packaged_service_keeps_the_index_in_its_state_directory() {
    let service = include_str!("../../../deploy/paxbank@.service");
    let value = |key: &str| service.lines().find_map(|line| line.strip_prefix(key)).unwrap();
    assert_eq!(Path::new(value("Environment=TMPDIR=")), Path::new("/var/lib").join(value("StateDirectory=")));
}

#[test]
fn the_container_examples_keep_the_index_on_the_data_volume() {
    let compose = include_str!("../../../deploy/compose.yaml");
    assert!(compose.contains("TMPDIR: /var/lib/paxbank\n") && compose.contains("\"a:/var/lib/paxbank\""));
    let words: Vec<_> = include_str!("../../../deploy/kubernetes/statefulset.yaml").split_whitespace().collect();
    let manifest = words.join(" ");
    assert!(manifest.contains("TMPDIR value: /var/lib/paxbank ") && manifest.contains("mountPath: /var/lib/paxbank "));
}
