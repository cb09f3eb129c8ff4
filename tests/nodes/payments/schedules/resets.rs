//! Tests that a change of an expiry rule or a refill resets no setting that it merely omits.

use paxos_banking::client::ExpiryRule;
use serde_json::{Value, json};

use super::run_all;
use crate::common::bank::{Bank, Stores, account};
use crate::common::commands::{ends, succeeds};
use crate::common::process::PATIENCE;

const GIFTS: &str = "expiry --for gift-* --rest-to C";
const DAY_MS: u64 = 86_400_000;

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
async fn a_new_rule_gets_30_days_of_grace_unless_it_has_packs_and_a_change_keeps_its_own() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let commands = [
        "expiry --for a-* --rest-to C",
        "expiry --for b-* --rest-to C --after 1y --packs",
        "expiry --for c-* --rest-to C --after 1y --grace 1d",
        "expiry --for c-* --rest-to C --after 2y",
        "expiry --for d-* --rest-to C --grace 2d",
    ];
    run_all(&bank, &commands).await;

    for (prefix, packs) in [("d-", false), ("e-", false), ("f-", true)] {
        let mut rule = ExpiryRule::new(prefix, account("C"));
        rule.after = Some("1y".parse().unwrap());
        rule.packs = packs;
        bank.client().set_expiry_rule(rule, PATIENCE).await.unwrap();
    }

    let rules = rules(&bank).await;
    let days: Vec<_> =
        rules.as_array().unwrap().iter().map(|rule| rule["grace_ms"].as_u64().unwrap() / DAY_MS).collect();
    assert_eq!(days, [30, 1, 1, 2, 30, 1]);
}

#[cfg(feature = "http")]
#[tokio::test]
async fn e1_a_rule_that_gets_packs_must_state_its_grace_period() {
    use crate::http::requests::{Http, bank};

    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let command = |prefix: &str, flags: &str| format!("expiry --for {prefix}-* --rest-to C --after 1y{flags}");
    run_all(&bank, &[&command("a", " --grace 90d"), &command("b", ""), &command("c", "")]).await;
    let before = rules(&bank).await;

    let stop = ends(&bank, 2, &command("a", " --packs --yes")).await.to_string();
    assert!(stop.contains("which is 90 days now") && stop.contains("Add --grace"), "{stop}");

    let mut request = json!({ "accounts": "b-*", "rest_to": "C", "after": "1y", "packs": true });
    let (status, answer) = http.post("/v1/expiry", &request).await;
    assert!(status == 400 && answer.to_string().contains("Send grace_ms"), "{status} {answer}");

    let mut rule = ExpiryRule::new("c-", account("C"));
    rule.after = Some("1y".parse().unwrap());
    rule.packs = true;
    let error = bank.client().set_expiry_rule(rule.clone(), PATIENCE).await.unwrap_err();
    assert!(error.to_string().contains("Set grace_ms"), "{error}");
    assert_eq!(rules(&bank).await, before);

    // Once a rule has packs, a change keeps its period again.
    run_all(&bank, &[&command("a", " --packs --grace 90d"), &command("a", " --packs")]).await;
    request["grace_ms"] = Value::Null;
    assert_eq!(http.post("/v1/expiry", &request).await.0, 200);
    rule.grace_ms = 2 * DAY_MS;
    bank.client().set_expiry_rule(rule, PATIENCE).await.unwrap();

    let after = rules(&bank).await;
    let periods: Vec<_> = after.as_array().unwrap().iter().map(|rule| &rule["grace_ms"]).collect();
    assert_eq!(periods, [90 * DAY_MS, DAY_MS, 2 * DAY_MS]);
}

#[cfg(feature = "http")]
#[tokio::test]
async fn a_changed_refill_keeps_up_to_until_that_is_ended() {
    use crate::http::requests::{Http, bank};

    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let refill = |flags: &str| format!("refill cap@A --from A --every day {flags}");
    let terms = async || {
        let refill = succeeds(&bank, "balance cap@A").await["refill"].take();
        (refill["total"].as_u64().unwrap(), refill["up_to"] == true)
    };

    let first = refill("--to 20 --reference first");
    run_all(&bank, &["open cap@A", &first, &refill("--to 20 --up-to"), &refill("--to 30")]).await;
    assert_eq!(terms().await, (30, true));

    // A late retry is no conflict, although the setting that it omits has changed.
    run_all(&bank, &[&first]).await;
    assert_eq!(terms().await, (30, true));

    let mut change = json!({ "total": 40, "from": "A", "every": "day", "zone": "UTC" });
    assert_eq!(http.post("/v1/accounts/cap@A/refill", &change).await.0, 200);
    assert_eq!(terms().await, (40, true));

    for (total, flags) in [(40, ""), (50, "--update --yes")] {
        let import =
            format!("echo 'account,refill to,refill every\ncap@A,{total},day' | paxbank open - --from A {flags}");
        let output = bank.shell(&import).await;
        assert!(output.status.success(), "{output:?}");
        assert_eq!(terms().await, (total, true));
    }

    change["up_to"] = false.into();
    assert_eq!(http.post("/v1/accounts/cap@A/refill", &change).await.0, 200);
    assert_eq!(terms().await, (40, false));
    run_all(&bank, &[&refill("--to 60 --up-to"), &refill("--to 60 --up-to=false")]).await;
    assert_eq!(terms().await, (60, false));
}

#[cfg(feature = "http")]
#[tokio::test]
async fn a_refill_of_an_unknown_account_is_refused_whichever_settings_it_omits() {
    use crate::http::requests::{Http, bank};

    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    for mut refill in [json!({ "zone": "UTC" }), json!({ "zone": "UTC", "up_to": true }), json!({})] {
        refill["total"] = 40.into();
        refill["from"] = "A".into();
        refill["every"] = "day".into();

        let (status, answer) = http.post("/v1/accounts/nobody@A/refill", &refill).await;
        assert!(status == 409 && answer["reason"]["code"] == "unknown_account", "{refill}: {status} {answer}");
    }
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
async fn p10_a_shorter_term_for_packs_needs_consent() {
    use crate::http::requests::{Http, bank};

    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let rule = |prefix: &str, term: &str| format!("expiry --for {prefix}* --rest-to C --packs --after {term}");
    run_all(&bank, &[&rule("packs-", "1y"), "open packs-vip-ann@A", &format!("{GIFTS} --after 3y")]).await;
    let before = rules(&bank).await;

    for prefix in ["packs-", "packs-vip-"] {
        let stop = ends(&bank, 2, &rule(prefix, "14d")).await.to_string();
        assert!(stop.contains("second prefix") && stop.contains("--yes"), "{stop}");
    }
    let mut request = json!({ "accounts": "packs-*", "rest_to": "C", "after": "11mo", "packs": true });
    let (status, answer) = http.post("/v1/expiry", &request).await;
    assert!(status == 400 && answer.to_string().contains("second prefix"), "{status} {answer}");
    assert_eq!(rules(&bank).await, before);

    // These changes give no credits a wrong date.
    let gifts = format!("{GIFTS} --after 1y");
    run_all(&bank, &[&rule("packs-", "12mo"), &rule("packs-", "2y"), &rule("packs-promo-", "14d"), &gifts]).await;

    request["shorten"] = json!(true);
    assert_eq!(http.post("/v1/expiry", &request).await.0, 200);
    run_all(&bank, &[&rule("packs-", "14d --yes")]).await;
    assert_eq!(rules(&bank).await[1]["after"], "14 days");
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

    for fields in [&["zone"][..], &["renew"], &["after", "renew"]] {
        let mut partial = whole.clone();
        partial.as_object_mut().unwrap().retain(|name, _| !fields.contains(&name.as_str()));
        let (status, answer) = http.post("/v1/expiry", &partial).await;
        assert!(status == 400 && answer.to_string().contains(&fields.join(", ")), "{status} {answer}");
    }
    let mut without_grace = whole.clone();
    without_grace.as_object_mut().unwrap().remove("grace_ms");
    assert_eq!(http.post("/v1/expiry", &without_grace).await.0, 200);
    assert_eq!(rules(&bank).await, before);

    let reset =
        json!({ "accounts": "gift-*", "rest_to": "C", "after": null, "zone": null, "grace_ms": null, "renew": false });
    assert_eq!(http.post("/v1/expiry", &reset).await.0, 200);
    let rule = rules(&bank).await[0].take();
    assert_eq!(json!([rule["after"], rule["zone"], rule["grace_ms"]]), json!([null, "UTC", 30 * DAY_MS]));
    assert_ne!(rule["renew"], true);
}
