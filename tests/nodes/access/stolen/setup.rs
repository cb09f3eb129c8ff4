//! `paxbank init`, and the options of `invite` and `members add` that complete a shop.

use std::collections::BTreeMap;

use super::Office;
use crate::common::ports::free_address;

pub(super) const INIT: &str = "paxbank init keys --host 127.0.0.1 --currency EUR --opening 1000.00";
const ADD: &str = "paxbank members add north --deadline 50s";

pub(super) fn empty_office() -> Office {
    Office { nodes: BTreeMap::new(), directory: tempfile::tempdir().unwrap() }
}

/// Returns a script that runs with the administrator's certificate.
pub(super) fn as_admin(script: &str) -> String {
    format!("unset PAXBANK_TOKEN; export PAXBANK_IDENTITY=keys/admin.pem\n{script}")
}

/// Starts `hq` on loopback, as the node that the scripts ask.
pub(super) async fn start_hq(office: &mut Office) {
    let clients = free_address();
    let listeners = format!("--peer-listen 127.0.0.1:0 --http-listen 127.0.0.1:0 --client-listen {clients}");
    office.run("A", &format!("--config keys/hq.toml {listeners} --client-advertise {clients}")).await;
    office.until(&as_admin("paxbank balance hq | grep 'can spend 1000.00 EUR'")).await;
}

/// Starts head office, and the shop north, which waits to be added.
async fn with_invited_shop() -> Office {
    let mut office = empty_office();
    office.ok(INIT).await;
    start_hq(&mut office).await;
    office.ok(&as_admin("paxbank invite keys north | grep 'takes effect within seconds'")).await;
    office.run_shop("north", "north.toml").await;
    office
}

#[tokio::test]
async fn init_finishes_a_killed_run_and_never_begins_a_second_ledger() {
    let mut office = empty_office();
    office.fails(&INIT.replace("1000.00", "1000"), "--opening").await;
    office.fails(&INIT.replace("127.0.0.1", "127.0.0.1:7001"), "without a port").await;
    office.fails(&format!("{INIT} --store redb:data --user no-such-user"), "has no user").await;
    office.ok("test ! -e keys").await;

    office.kill_after(INIT, "keys/store/hq.redb").await;
    office.ok("cp keys/init.unfinished marker").await;
    office.fails(&INIT.replace("EUR", "USD"), "--currency EUR:2").await;
    office.ok(&format!("{INIT}; test ! -e keys/init.unfinished")).await;

    start_hq(&mut office).await;
    office.ok(&as_admin("paxbank doctor | grep 'authority.pem is the CA key'; rm keys/authority.pem")).await;
    office.until(&as_admin("paxbank doctor | grep 'problems: 0, warnings: 0'")).await;
    office.nodes.remove("A").unwrap().terminate().await;

    office.fails(&format!("{} --store redb:keys/store", INIT.replace("keys", "other")), "hq.redb already").await;
    office.fails(&format!("rm -r keys/store; {INIT}"), "paxbank restore").await;
    // A run that was killed at its very end has left the marker of a ledger that may be in use.
    office.ok(&format!("cp marker keys/init.unfinished; {INIT}; test ! -e keys/store")).await;
}

#[tokio::test]
async fn init_says_what_a_name_or_an_ipv6_address_needs() {
    let office = empty_office();
    let steps = office.ok(&INIT.replace("127.0.0.1", "hq.example.")).await;
    assert!(steps.contains("https://hq.example:8080") && steps.contains("0.0.0.0 with [::]"), "{steps}");
    office.ok("openssl verify -CAfile keys/bank.pem -verify_hostname hq.example keys/hq.pem").await;

    let steps = office.ok(&INIT.replace("127.0.0.1", "::1").replace("keys", "six")).await;
    assert!(steps.contains("https://[::1]:8080") && !steps.contains("0.0.0.0"), "{steps}");
    office.ok("grep -Fx 'PAXBANK_NODES=[::1]:8001' six/backup.env").await;
}

#[tokio::test]
async fn a_shop_is_funded_once_whichever_command_is_repeated() {
    let office = with_invited_shop().await;
    office.fails(&as_admin(&format!("{ADD} --from hq --cash 400")), "400.00").await;
    office.fails(&as_admin(&format!("{ADD} --from typo@hq --cash 400.00")), "typo@hq").await;
    office.until(&as_admin("paxbank doctor | grep 'waiting to be admitted'")).await;

    office.fails(&as_admin(&format!("{ADD} --from hq --cash 4000.00")), "cash@north is not ready").await;
    let script = format!(
        "{ADD} --from hq --cash 400.00 | grep 'cash@north is open, and got 400.00 EUR'
        {ADD} --from hq --cash 400.00 | grep 'got its 400.00 EUR earlier'
        echo cash@north,400.00 | paxbank open - --from hq | grep '1 loaded before'
        paxbank transfer hq float@north 5.00 --wait settled"
    );
    office.ok(&as_admin(&script)).await;
    office.fails(&as_admin(&format!("{ADD} --from hq --cash 300.00")), "cash@north has had money").await;
    office.fails(&as_admin(&format!("{ADD} --from hq --cash 400.00 --float 400.00")), "float@north has had").await;
    office.ok(&as_admin("paxbank balance hq | grep 'can spend 595.00 EUR'")).await;
}

#[tokio::test]
async fn each_credential_has_its_permissions_and_a_tills_token_is_replaced_without_the_ca_key() {
    let office = with_invited_shop().await;
    office.ok(&as_admin("paxbank expiry --for 'card-*' --after 3y --zone UTC --rest-to hq")).await;
    office.ok(&as_admin(&format!("{ADD} --from hq --cash 400.00; rm keys/authority.pem"))).await;
    office.ok("till transfer cash card-1 50.00 --open; till transfer card-1 sales 4.00 --reference N-1").await;

    let manager = "export PAXBANK_TOKEN=$(cat keys/manager.token)";
    let desk = "paxbank refund N-1 --from card-1@north --reference R-1
        paxbank balance card-1@north | grep 'can spend 50.00'
        paxbank expire card-1@north --on 2099-01-01; paxbank freeze card-1@north";
    office.ok(&format!("{manager}; {desk}")).await;
    office.fails(&format!("{manager}; paxbank transfer hq card-1@north 1.00"), "may not").await;
    for reader in ["PAXBANK_TOKEN=$(cat keys/monitor.token)", "PAXBANK_IDENTITY=keys/backup.pem"] {
        office.fails(&format!("export {reader}; paxbank chain; paxbank reopen card-1@north"), "may not freeze").await;
    }

    office.fails(&as_admin("paxbank invite keys south"), "copy it back").await;
    office.fails(&as_admin("paxbank invite keys nroth --new-token"), "has no till").await;
    let replace = "cp north.token old; paxbank invite keys north --new-token | grep 'old token until it reconnects'";
    office.ok(&as_admin(replace)).await;
    office.until("till balance cash").await;
    office.fails("test ! -e north.token.kept; mv old north.token; till balance cash", "token").await;
}
