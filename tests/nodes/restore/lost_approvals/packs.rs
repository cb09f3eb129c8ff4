//! Tests that packs keep their dates through a restore and a replay (P12, R19).

use super::*;

async fn packs(bank: &Bank, flags: &str) -> Value {
    succeeds(bank, &format!("balance packs-ann@C {flags}")).await["packs"].take()
}

#[tokio::test]
async fn p12_restored_and_replayed_loads_keep_their_dates() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    let setup = [
        "expiry --for packs-* --rest-to B --after 1y --packs",
        "transfer C packs-ann@C 100 --open --wait settled",
        "expiry --for packs-* --rest-to B --after 2y --packs",
        "transfer C packs-ann@C 200 --reference pack-2 --wait settled",
        "expiry --for packs-* --rest-to B --after 3y --packs",
    ];
    all_succeed(&bank, &setup).await;
    back_up(&bank).await;

    cut_off(&bank).await;
    let lost = [
        "transfer C packs-ann@C 300 --till C --reference pack-3",
        "refund pack-2 20 --till C --reference back-2",
        "refund pack-3 30 --till C --reference back-3",
        "transfer packs-ann@C C 10 --till C",
        "transfer C packs-bob@C 5 --open --till C",
    ];
    all_succeed(&bank, &lost).await;
    let before = packs(&bank, "--till C").await;
    assert_eq!([0, 1, 2].map(|index| &before[index]["left"]), [90, 180, 270]);

    restore(&mut bank).await;
    let restored = packs(&bank, "--read fresh").await;
    for (index, left) in [(0, 100), (1, 200)] {
        assert_eq!(restored[index]["left"], left);
        assert_eq!(restored[index]["expires_ms"], before[index]["expires_ms"]);
    }

    let listed = list(&bank).await;
    run_list_twice(&bank, &listed).await;
    assert_eq!(packs(&bank, "--read fresh").await, before, "{listed}");
    assert_eq!(balances(&bank, "packs", ["packs-bob@C"]).await[0][0]["left"], 5, "{listed}");

    bank.settled().await;
    bank.kill("C").await;
    let restored = vec!["--restored".to_owned(), path(&bank, "restored.jsonl")];
    bank.run_with("C", &[bank.arguments("C"), restored].concat()).await;
    bank.all_ready().await;
    assert_eq!(packs(&bank, "--read fresh").await, before);
    succeeds(&bank, "verify").await;
}
