//! The summaries of a ledger that has too many accounts to list.

use crate::common::bank::{Bank, Stores};

#[tokio::test]
async fn summaries_count_many_accounts_and_list_them_on_request() {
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
    let stdout = async |words: &[&str]| String::from_utf8(bank.paxbank(words).await.stdout).unwrap();
    for (command, in_full) in [
        (&["import", &file][..], "--output=json"),
        (&["check", "--store", &store], "--output=json"),
        (&["chain", "B"], "--to=0"),
    ] {
        let summary = stdout(command).await;
        assert!(summary.contains("33 accounts; 330 in all") && !summary.contains("card-"), "{command:?}: {summary}");
        let list = stdout(&[command, &[in_full]].concat()).await;
        assert!(cards.iter().all(|card| list.contains(card)), "{list}");
    }
}
