//! Head office's view of a box that it cannot reach: its reports, its copies, and its lies (D6).

use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use super::thief::{connector, forged_report};
use super::{Office, TOKEN};
use crate::common::ports::{free_address, free_port};

const SHOP: &str = "--config north.toml --client-listen 127.0.0.1:0";

/// The only voter A, and the shop north, whose float has 50.
struct HeadOffice {
    office: Office,
    voter: String,
    /// The command that prints the metrics of the voter, for the token that follows it.
    metrics: String,
}

impl HeadOffice {
    async fn start() -> Self {
        let mut office = Office::with_keys().await;
        let http = free_address();
        let voter = format!(
            "--id A --opening 100 --peer-listen 127.0.0.1:{} --client-listen 127.0.0.1:0 --http-listen {http}
            --store redb:A --identity keys/A.pem --access keys/access.toml",
            free_port()
        );
        let metrics = format!("curl -sf --noproxy '*' --cacert keys/bank.pem https://{http}/metrics --oauth2-bearer");
        office.run("A", &voter).await;
        office.until("paxbank members voters A").await;
        office.ok("paxbank invite keys north --advance 20").await;
        office.run("north", SHOP).await;
        let mut head = Self { office, voter, metrics };
        head.office.until("paxbank doctor | grep 'site north: a new shop server is waiting.*members add north'").await;
        head.until_metric(r#"site_box_waits{site="north"} 1"#).await;
        let open = "paxbank members add north --deadline 50s
            paxbank open float@north --wait settled; paxbank transfer A float@north 50 --wait settled";
        head.office.ok(open).await;
        head.office
            .until("paxbank status | grep 'north: reported .*clock right.*float@north has 50 and is owed 0'")
            .await;
        head
    }

    async fn until_metric(&mut self, line: &str) {
        self.office.until(&format!("{} {TOKEN} | grep -F 'paxbank_{line}'", self.metrics)).await;
    }

    async fn status(&self) -> Value {
        serde_json::from_str(&self.office.ok("paxbank status --output json").await).unwrap()
    }

    /// Sends STOPPED under this name with the key of the north.
    async fn send_stopped(&self, node: &str) {
        let report = forged_report("stopped", 1);
        self.send_as_north(json!({ "STOPPED": { "node": node, "epoch": null, "report": report } })).await;
    }

    /// Sends a first frame with the key of the north, and waits until the voter has closed the connection.
    async fn send_as_north(&self, frame: Value) {
        let stream = TcpStream::connect(&self.office.nodes["A"].peer_address).await.unwrap();
        let connector = connector(&self.office.directory.path().join("keys/north.pem"));
        let mut stream = connector.connect("127.0.0.1".try_into().unwrap(), stream).await.unwrap();
        paxos_banking::wire::write_frame(&mut stream, &frame).await.unwrap();
        drop(stream.read_to_end(&mut Vec::new()).await);
    }
}

#[tokio::test]
async fn d6_a_voter_keeps_the_report_of_a_shop_and_hears_why_it_cannot_start() {
    let mut head = HeadOffice::start().await;
    head.office.ok("paxbank transfer float@north A 35 --wait settled").await;
    head.office.until("paxbank doctor | grep 'warning  site north: float@north has less than one customer'").await;
    head.office.nodes.remove("north").unwrap().terminate().await;
    head.office.nodes.remove("A").unwrap().terminate().await;
    head.office.run("A", &head.voter).await;
    head.office.until("paxbank status | grep 'north: stopped with everything settled.*float@north has 15'").await;
    head.until_metric(r#"site_float_balance_amount{site="north",float="float@north"} 15"#).await;
    let report = &head.status().await["nodes"]["north"]["report"];
    assert_eq!(report["program"], env!("CARGO_PKG_VERSION"));
    assert!(report["free_bytes"].is_u64() && report["certificate_end_s"].is_u64(), "{report}");

    head.office
        .fails("rm north/north.redb.blocks; paxbank node --config north.toml --client-listen 127.0.0.1:0", "missing")
        .await;
    head.office.fails("paxbank doctor", "problem  site north: has stopped, and reports: \"it cannot start: ").await;
    head.until_metric(r#"site_stopped{site="north"} 1"#).await;
    assert_eq!(head.status().await["nodes"]["north"]["report"]["floats"], report["floats"]);

    head.office.ok("rm -r north").await;
    head.office.run("north", SHOP).await;
    head.office.until("paxbank status | grep 'north: a new shop server is waiting.*members replace north'").await;
    head.office.ok("paxbank members replace north --yes --deadline 50s").await;
    head.until_metric(r#"site_stopped{site="north"} 0"#).await;
    head.office.fails("paxbank status | grep -e 'new shop server' -e 'second server' -e 'has stopped'", "").await;
}

#[tokio::test]
async fn d6_a_second_box_with_the_invitation_is_named_while_the_first_sells() {
    let mut head = HeadOffice::start().await;
    head.office.run("second", &format!("{SHOP} --store redb:second")).await;
    head.office.until("paxbank doctor | grep 'warning  site north: a second server'").await;
    head.office.ok("paxbank transfer float@north A 1 --wait settled").await;
}

#[tokio::test]
async fn d6_a_copy_of_a_store_is_named_when_it_has_stopped_the_shop() {
    let mut head = HeadOffice::start().await;
    head.office.nodes.remove("north").unwrap().kill().await;
    head.office.ok("cp -r north second").await;
    head.office.run("north", SHOP).await;
    head.office.until("paxbank transfer float@north A 1 --wait settled --reference once").await;
    assert_eq!(head.status().await["concerns"], Value::Null, "a restart is no second box");
    head.office.run("second", &format!("{SHOP} --store redb:second")).await;
    head.office.until("paxbank doctor | grep 'site north: a second server'").await;
    head.until_metric(r#"site_second_box{site="north"} 1"#).await;
    head.office.nodes["A"].line_with("a second server uses the key").await;
}

#[tokio::test]
async fn d6_a_forged_report_stays_text_about_its_own_shop() {
    let mut head = HeadOffice::start().await;
    head.office.ok("paxbank invite keys south").await;
    head.office.run("south", "--config south.toml --client-listen 127.0.0.1:0").await;
    head.office.ok("paxbank members add south --deadline 50s").await;
    for shop in ["north", "south"] {
        head.office.nodes.remove(shop).unwrap().terminate().await;
    }
    head.office.until("paxbank status | grep '0 on, 2 off'").await;
    for node in ["south", "A", "north"] {
        head.send_stopped(node).await;
    }
    head.until_metric(r#"site_stopped{site="north"} 1"#).await;
    let status = head.status().await;
    assert!(status["concerns"].as_array().unwrap().iter().all(|concern| concern["site"] == "north"), "{status}");
    assert_eq!(status["nodes"]["north"]["report"]["floats"].as_object().unwrap().len(), 1);

    let metrics = format!("{} {TOKEN}", head.metrics);
    let shown = head.office.ok(&format!("paxbank status; paxbank doctor || true; {metrics}")).await;
    assert_eq!(shown.matches("<script>").count(), 7, "{shown}");
    assert!(!shown.contains(['\u{1b}', '\u{202e}']) && !shown.contains("\npaxbank_forged"), "{shown}");
    assert!(shown.contains(r#"paxbank_site_version{site="north",version="<script>\"} 1\\n"#), "{shown}");
    let of_till = head.office.ok(&format!("{} $(cat south.token)", head.metrics)).await;
    assert!(of_till.contains("paxbank_site_stopped") && !of_till.contains("float@north"), "{of_till}");

    head.office.ok("paxbank members remove north --heir A --stolen --yes --deadline 50s").await;
    head.office.until(&format!("{metrics} > metrics; ! grep 'site=.north' metrics")).await;
}

#[tokio::test]
async fn v10_the_metrics_tell_a_dead_shop_from_a_closed_one_and_show_an_invalid_access_file() {
    let mut head = HeadOffice::start().await;
    let status = head.status().await;
    let file = &status["nodes"]["A"]["access"]["file"];
    head.until_metric(&format!("access_file{{fingerprint={file}}} 1")).await;
    head.until_metric(&format!(r#"site_access_file{{site="north",fingerprint={file}}} 1"#)).await;
    let metrics = head.office.ok(&format!("{} {TOKEN}", head.metrics)).await;
    assert!(!metrics.contains("site_closed") && !metrics.contains(r#"kind="access_file""#), "{metrics}");

    head.office.nodes.remove("north").unwrap().kill().await;
    head.until_metric(r#"site_closed{site="north"} 0"#).await;
    head.office.run("north", SHOP).await;
    head.office.until("paxbank transfer float@north A 1 --wait settled --reference once").await;
    head.office.edit("[client.owner]", "[client.owner");
    head.until_metric(r#"warning{kind="access_file"} 1"#).await;
    head.office.nodes.remove("north").unwrap().terminate().await;
    head.until_metric(r#"site_closed{site="north"} 1"#).await;

    // The shop opens again, with a release that the voter rejects.
    head.send_as_north(json!({ "HELLO": { "version": 999 } })).await;
    head.until_metric(r#"site_closed{site="north"} 0"#).await;
    head.office.ok("paxbank doctor | grep '^warning.*north is offline.*may have unsettled'").await;
}

#[tokio::test]
async fn head_office_is_warned_while_an_open_cash_account_has_less_than_2_percent_of_the_daily_limit() {
    let mut head = HeadOffice::start().await;
    head.office.ok("paxbank invite keys north --daily 1000").await;
    head.office.until("paxbank status | grep 'north has used 0 of 1000,'").await;
    head.office.ok("paxbank open cash@north; paxbank transfer A cash@north 20 --wait settled").await;
    assert_eq!(head.status().await["concerns"], Value::Null);

    head.office.ok("till transfer cash card-1 1 --open --wait settled").await;
    head.until_metric(r#"site_cash_low{site="north"} 1"#).await;
    let doctor = head.office.ok("paxbank doctor").await;
    assert!(doctor.contains("warning  site north: cash@north has only 19 left"), "{doctor}");
    let of_till = head.office.ok(&format!("thief status; {} $(cat north.token)", head.metrics)).await;
    assert!(!of_till.contains("cash"), "{of_till}");

    head.office.ok("paxbank freeze cash@north").await;
    head.until_metric(r#"site_cash_low{site="north"} 0"#).await;
}

#[tokio::test]
async fn a_voter_counts_the_payments_of_a_shop_without_moves_advances_or_earlier_blocks() {
    let mut head = HeadOffice::start().await;
    head.until_metric(r#"settled_payments_total{site="north"} 0"#).await;
    head.office.ok("paxbank open sales@north; paxbank transfer A card-1@A 30 --open --wait settled").await;
    head.until_metric(r#"settled_payments_total{site="A"} 2"#).await;
    head.office.until("till accounts card-1 | grep -w 30").await;

    head.office.nodes.remove("A").unwrap().terminate().await;
    head.office.ok("till transfer card-1@A sales 4; till debts float | grep 'is owed 4'").await;
    head.office.run("A", &head.voter).await;
    head.office.until("till debts float | grep 'is owed nothing'").await;
    head.office.ok("till transfer card-1@A sales 20 --wait settled").await;

    // The metrics are cached, so this payment shows when they have all earlier ones.
    head.office.ok("paxbank transfer A sales@north 1 --wait settled").await;
    head.until_metric(r#"settled_payments_total{site="A"} 1"#).await;
    head.until_metric(r#"settled_payments_total{site="north"} 2"#).await;
}

#[tokio::test]
async fn a_voter_sees_the_progress_of_a_backup_that_began_at_a_site_without_a_vote() {
    let mut head = HeadOffice::start().await;
    let [shop, voter] = ["north", "A"].map(|node| head.office.nodes[node].client_address.clone());
    let mut backup = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
    backup.args(["export", "--follow", "bank.jsonl", "--identity=keys/bank.pem", &format!("--nodes={shop},{voter}")]);
    backup.env("PAXBANK_TOKEN", TOKEN).current_dir(&head.office.directory);
    let _backup = backup.kill_on_drop(true).spawn().unwrap();

    let height = &head.status().await["nodes"]["A"]["height"];
    head.until_metric(&format!(r#"follower_height{{client="owner"}} {height}"#)).await;
}

#[tokio::test]
async fn the_audit_line_of_an_http_request_has_its_duration_and_its_trace() {
    let head = HeadOffice::start().await;
    let trace = "00112233445566778899aabbccddeeff";
    head.office.ok(&format!("{} {TOKEN} -H 'traceparent: 00-{trace}-1122334455667788-01'", head.metrics)).await;
    let line: Value = serde_json::from_str(&head.office.nodes["A"].line_with(trace).await).unwrap();
    assert!(line["call"] == "GET /metrics" && line["trace_id"] == trace && line["duration_ms"].is_u64(), "{line}");
}
