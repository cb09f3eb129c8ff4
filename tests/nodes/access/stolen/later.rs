//! Follows the recipes of `docs/operations/head-office.md` on loopback.
//!
//! Where a name has to resolve, `localhost` stands for the new host name.

use super::Office;
use super::setup::{INIT, as_admin, empty_office};
use crate::common::ports::free_address;
use crate::manual::markdown::{blocks_of, page};

impl Office {
    /// Runs the `paxbank` and file commands of head office in a section. `changes` adapts them to this machine.
    async fn follow(&self, heading: &str, changes: &[(&str, &str)]) {
        let lines = blocks_of(page("docs/operations/head-office.md"), heading).flat_map(|(_, block)| block.lines());
        let commands = lines.filter_map(|line| line.strip_prefix("hq# ")).filter(|line| !line.contains("systemctl"));
        let script = commands.collect::<Vec<_>>().join("\n");
        assert!(!script.is_empty(), "{heading}");

        let paths = [("/etc/paxbank", "keys"), ("/mnt/safe", "safe")];
        self.ok(&as_admin(&changes.iter().chain(&paths).fold(script, |script, (old, new)| script.replace(old, new))))
            .await;
    }
}

#[tokio::test]
async fn the_token_the_certificates_and_the_host_name_of_head_office_can_change() {
    let mut office = empty_office();
    let [peers, clients, http] = [(); 3].map(|()| free_address());
    let flags = format!("--config keys/hq.toml --peer-listen {peers} --client-listen {clients} --http-listen {http}");
    office.ok(&format!("{INIT}; sed -i 's/127.0.0.1:8001/{clients}/' keys/hq.toml")).await;
    office.run("A", &flags).await;
    office.until(&as_admin("paxbank invite keys north")).await;
    office.follow("Update the safe copy", &[]).await;

    office.ok("cp keys/manager.token old.token").await;
    office.fails("paxbank certs token keys manger", "has no client manger").await;
    office.follow("Replace the manager's token", &[]).await;
    office.until("PAXBANK_TOKEN=$(cat keys/manager.token) paxbank balance hq").await;
    office.fails("PAXBANK_TOKEN=$(cat old.token) paxbank balance hq", "token").await;

    office.fails("paxbank certs renew keys --same-key", "copy it back").await;
    office.follow("Borrow the CA key", &[]).await;
    office.follow("Renew the certificates", &[]).await;

    let port = |address: &str| address.rsplit_once(':').unwrap().1.to_owned();
    let new_peers = format!("localhost:{}", port(&peers));
    let console = format!(
        "curl -sS --fail --noproxy '*' --cacert keys/bank.pem --resolve new.example:{0}:127.0.0.1 \
         --oauth2-bearer $(cat keys/manager.token) https://new.example:{0}/v1/rights",
        port(&http)
    );
    office.fails(&console, "new.example").await;
    office.fails("paxbank certs new keys hq=new.example", "paxbank certs renew keys hq=new.example").await;
    office.fails("paxbank certs renew keys admin=new.example", "not a node").await;
    let changes = [("new.example:7001", new_peers.as_str()), ("hq.example/new.example", "127.0.0.1/localhost")];
    office.follow("Change the host name", &changes).await;
    office.until(&console).await;
    assert!(office.text("north.toml").contains(&new_peers));
    office.ok(&format!("paxbank config --config keys/hq.toml | grep localhost:{}", port(&clients))).await;
}

#[tokio::test]
async fn a_token_is_not_replaced_if_the_client_has_several() {
    let office = Office::with_keys().await;
    office.edit("tokens = [", &format!("tokens = [\"sha256:{}\", ", "0".repeat(64)));
    office.fails("paxbank certs token keys owner", "several tokens").await;
    office.ok("test ! -e keys/owner.token").await;
}
