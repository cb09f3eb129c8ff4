//! The summaries of a ledger that has too many accounts to list.

use crate::common::bank::{Bank, Stores};

#[tokio::test]
async fn summaries_count_many_accounts_and_their_json_lists_them() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    let cards: Vec<_> = (1..=30).map(|number| format!("card-{number}@A")).collect();
    let accounts: Vec<_> = cards.iter().map(String::as_str).chain(["A", "B", "C"]).map(|name| (name, 10)).collect();
    for name in ["A", "B", "C"] {
        bank.run_with(name, &bank.arguments_with(name, &accounts)).await;
    }
    bank.all_ready().await;

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("bank.jsonl").display().to_string();
    assert_eq!(bank.json(&["export", &file]).await.0, 0);
    bank.kill("A").await;

    let store = format!("redb:{}", bank.store_directory("A").display());
    for command in [&["import", &file][..], &["check", "--store", &store]] {
        let text = String::from_utf8(bank.paxbank(command).await.stdout).unwrap();
        assert!(text.contains("33 accounts; 330 in all") && !text.contains("card-"), "{command:?}: {text}");
        let json = bank.json(command).await.1.to_string();
        assert!(cards.iter().all(|card| json.contains(card)), "{json}");
    }
}
