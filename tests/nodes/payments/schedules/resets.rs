//! Tests that a change of an expiry rule resets no setting that it merely omits.

use serde_json::{Value, json};

use super::run_all;
use crate::common::bank::{Bank, Stores};
use crate::common::commands::{ends, succeeds};

const GIFTS: &str = "expiry --for gift-* --rest-to C";

async fn rules(bank: &Bank) -> Value {
    bank.settled().await;
    succeeds(bank, "expiry").await["rules"].take()
}

#[tokio::test]
async fn a_command_that_omits_a_stored_setting_stops_and_names_its_flag() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let flags = ["--after 3y", "--zone Europe/Berlin", "--grace 30d", "--renew"];
    let whole = format!("{GIFTS} {}", flags.join(" "));
    run_all(&bank, &[&whole, &whole]).await;
    let before = rules(&bank).await;

    for (given, advice) in [
        ("--after 5y --zone Europe/Berlin --renew", "add --grace 30days."),
        ("--after 5y --grace 30d --renew", "add --zone Europe/Berlin."),
        ("--zone Europe/Berlin --grace 7d", "add --after '3 years' --renew."),
    ] {
        let stop = ends(&bank, 2, &format!("{GIFTS} {given}")).await.to_string();
        assert!(stop.contains(advice) && stop.contains("--yes"), "{given}: {stop}");
    }
    assert_eq!(rules(&bank).await, before);

    // A default needs no consent if it is given, and need not be repeated once it is stored.
    run_all(&bank, &[&format!("{GIFTS} --after 3y --renew --zone UTC --grace 1d")]).await;
    run_all(&bank, &[&format!("{GIFTS} --after 5y --renew"), &format!("{GIFTS} --yes")]).await;
    assert_eq!(rules(&bank).await[0]["after"], Value::Null);
}

#[tokio::test]
async fn a_longer_prefix_without_a_term_stops_only_if_it_has_pack_accounts() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    run_all(&bank, &["expiry --for packs-* --rest-to C --after 1y --packs", "open packs-vip-ann@A"]).await;
    bank.settled().await;

    let stop = ends(&bank, 2, "expiry --for packs-vip-* --rest-to C --grace 7d").await.to_string();
    assert!(stop.contains("would never expire") && stop.contains("--packs"), "{stop}");
    run_all(&bank, &["expiry --for packs-old-* --rest-to C"]).await;
    assert_eq!(json!(rules(&bank).await.as_array().map(Vec::len)), 2);
}

#[cfg(feature = "http")]
#[tokio::test]
async fn a_request_must_repeat_each_stored_setting_or_reset_it_with_null_or_false() {
    use crate::http::requests::{Http, bank};

    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let whole = json!({
        "accounts": "gift-*", "rest_to": "C", "after": "3y", "zone": "Europe/Berlin", "grace_ms": 5, "renew": true,
    });
    for _ in 0..2 {
        assert_eq!(http.post("/v1/expiry", &whole).await.0, 200);
    }
    let before = rules(&bank).await;

    for fields in [&["zone"][..], &["grace_ms"], &["renew"], &["after", "renew"]] {
        let mut partial = whole.clone();
        partial.as_object_mut().unwrap().retain(|name, _| !fields.contains(&name.as_str()));
        let (status, answer) = http.post("/v1/expiry", &partial).await;
        assert!(status == 400 && answer.to_string().contains(&fields.join(", ")), "{status} {answer}");
    }
    assert_eq!(rules(&bank).await, before);

    let reset =
        json!({ "accounts": "gift-*", "rest_to": "C", "after": null, "zone": null, "grace_ms": null, "renew": false });
    assert_eq!(http.post("/v1/expiry", &reset).await.0, 200);
    let rule = rules(&bank).await[0].take();
    assert_eq!(json!([rule["after"], rule["zone"], rule["grace_ms"]]), json!([null, "UTC", 86_400_000]));
    assert_ne!(rule["renew"], true);
}
