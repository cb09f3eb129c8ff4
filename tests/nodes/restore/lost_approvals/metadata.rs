//! Tests that the metadata of lost approvals survives a restore.

use super::{back_up, cut_off, list, restore, run_list_twice};
use crate::http::requests::bank;
use crate::payments::metadata::{assert_all_readers_agree, open_accounts, pay_in_every_way};

#[tokio::test]
async fn r21_metadata_survives_a_restore_to_a_lower_level() {
    let mut bank = bank(1_000, &[]).await;
    open_accounts(&bank).await;
    back_up(&bank).await;
    cut_off(&bank).await;
    pay_in_every_way(&bank).await;

    restore(&mut bank).await;
    let listed = list(&bank).await;
    run_list_twice(&bank, &listed).await;

    bank.settled().await;
    assert_all_readers_agree(&bank).await;
}
