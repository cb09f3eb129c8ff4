//! Tests of the warnings about a disk that fills up, while it still has room.

use tokio::time::Instant;

use crate::bank::{Bank, NAMES, Stores};
use crate::disk::FaultyDisk;
use crate::process::{PATIENCE, Place};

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
