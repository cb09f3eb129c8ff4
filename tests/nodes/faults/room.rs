//! Tests of a disk that fills up, while it still has room.

use tokio::time::Instant;

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::disk::FaultyDisk;
use crate::common::process::{PATIENCE, Place};

/// Waits until the doctor warns of exactly these disks. Each has the name of its node and a level.
async fn wait_for_warnings(bank: &Bank, expected: &[(&str, &str)]) {
    let began = Instant::now();
    loop {
        let (status, output) = bank.json(&["doctor"]).await;
        let checks = output["checks"].as_array().unwrap().iter();
        let of_disks = checks.filter(|check| check["message"].as_str().unwrap().contains("is filling up"));
        let found: Vec<_> =
            of_disks.map(|check| [&check["subject"], &check["level"]].map(|text| text.as_str())).collect();
        let expected = expected.iter().map(|(node, level)| [Some(*node), Some(*level)]);
        if found.into_iter().eq(expected.clone()) {
            assert_eq!(status == 1, expected.flatten().any(|text| text == Some("problem")), "{output}");
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{output}");
    }
}

#[tokio::test]
async fn the_doctor_names_each_disk_that_fills_up_before_its_node_stands_still() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    let disks = NAMES.map(|_| FaultyDisk::new());
    for (name, disk) in NAMES.into_iter().zip(&disks) {
        disk.has_left(5 << 30);
        bank.places.insert(name, Place { environment: disk.environment(), ..Place::default() });
        bank.run(name).await;
    }
    bank.all_ready().await;
    wait_for_warnings(&bank, &[]).await;
    disks[0].has_left(500 << 20);
    disks[2].has_left(700 << 20);
    wait_for_warnings(&bank, &[("node A", "warning"), ("node C", "warning")]).await;
    disks[0].has_left(50 << 20);
    disks[2].has_left(5 << 30);
    wait_for_warnings(&bank, &[("node A", "problem")]).await;
}

#[tokio::test]
async fn the_disk_of_an_index_among_temporary_files_is_watched_like_that_of_a_store() {
    let mut bank = Bank::prepared_on(&["A"], 100).await;
    let disk = FaultyDisk::new();
    disk.has_left(500 << 20);
    bank.places.insert("A", Place { environment: disk.environment(), ..Place::default() });
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    wait_for_warnings(&bank, &[("node A", "warning")]).await;
    disk.has_left(50 << 20);
    wait_for_warnings(&bank, &[("node A", "problem")]).await;
    let status = bank.json(&["status"]).await.1.to_string();
    assert!(status.contains("the disk of its index") && status.contains("TMPDIR"), "{status}");
}

#[tokio::test]
async fn a_site_sells_with_references_while_its_store_has_room() {
    let (mut bank, disk) = (Bank::prepared(Stores::Redb, 100).await, FaultyDisk::new());
    disk.has_left(900 << 20);
    bank.places.insert("A", Place { environment: disk.environment(), ..Place::default() });
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    let sell = async |bank: &Bank, reference: &str| {
        let (status, sale) = bank.json(&["transfer", "A", "B", "1", "--reference", reference, "--wait=settled"]).await;
        assert_eq!(status, 0, "{sale}");
        // The statement waits until the index has the sale.
        let (status, statement) = bank.json(&["statement", "A"]).await;
        assert_eq!((status, &statement["node"]), (0, &"A".into()), "{statement}");
    };
    sell(&bank, "R-1").await;
    let index = bank.store_directory("A").join("A.redb.index");
    let length = index.metadata().unwrap().len();

    disk.has_left(8 << 20);
    sell(&bank, "R-2").await;
    bank.kill("A").await;
    bank.run("A").await;
    bank.all_ready().await;
    for reference in ["R-1", "R-2", "R-3"] {
        sell(&bank, reference).await;
    }
    assert_eq!(bank.json(&["balance", "A"]).await.1["total"], 97);
    let (_, listed) = bank.json(&["payments", "--nodes", &bank.client_address("A")]).await;
    assert_eq!(listed["payments"].as_array().map(Vec::len), Some(3), "{listed}");
    assert_eq!(index.metadata().unwrap().len(), length, "the rest of the disk is left to the store");
    wait_for_warnings(&bank, &[("node A", "problem")]).await;

    disk.has_left(5 << 30);
    sell(&bank, "R-4").await;
    assert!(index.metadata().unwrap().len() > length);
}

#[tokio::test]
async fn a_start_without_room_does_not_warn_at_each_retry() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    assert_eq!(bank.json(&["transfer", "A", "B", "1", "--wait=settled"]).await.0, 0);
    bank.settled().await;
    bank.kill("A").await;

    let mut node = tokio::process::Command::new("sh");
    node.args(["-c", r#"ulimit -f 1; exec "$0" node "$@""#, env!("CARGO_BIN_EXE_paxbank")]).args(bank.arguments("A"));
    let log = String::from_utf8(node.kill_on_drop(true).output().await.unwrap().stderr).unwrap();
    assert!(log.contains("File too large") && !log.contains("WARN"), "{log}");
}
