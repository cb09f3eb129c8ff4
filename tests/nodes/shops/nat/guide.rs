//! Follows `docs/operations/chain.md` as it stands, with a network and a file system for each machine.
//!
//! The file system of a machine is a temporary folder, and `nobody` stands in for the user `paxbank`. A service is the
//! command of its real unit. `tests/campaigns/package` runs those units under systemd.

use std::collections::BTreeMap;
use std::process::Stdio;

use tokio::process::{Child, Command};

use super::chain::{Chain, OFFICE};
use super::recipe::{assert_shown, place_of};
use crate::manual::markdown::{blocks_of, page};

/// Runs a command as the user of the services.
const AS_SERVICE: &str = "setpriv --reuid nobody --regid $(id -g nobody) --clear-groups";

struct Machines {
    services: Vec<Child>,
    chain: Chain,
    /// The `export` line of each machine.
    exports: BTreeMap<&'static str, &'static str>,
}

impl Machines {
    /// Returns a script with the paths and the environment of a machine, and with a strict umask.
    fn script(&self, machine: &str, command: &str) -> String {
        let exports = self.exports.get(machine).unwrap_or(&"");
        let root = self.chain.file(place_of(machine), "");
        format!("umask 077; unset PAXBANK_NODES PAXBANK_IDENTITY PAXBANK_TOKEN\n{exports}\n{command}")
            .replace("/etc/paxbank", &format!("{}etc", root.display()))
            .replace("/var/lib/paxbank", &format!("{}var", root.display()))
            .replace("--user paxbank", "--user nobody")
            .replace("-g paxbank", "-g $(id -g nobody)")
            .replace("hq.example", "10.0.0.1")
    }

    async fn ok(&self, machine: &str, command: &str) -> String {
        self.chain.ok(place_of(machine), &self.script(machine, command)).await
    }

    async fn until(&self, machine: &str, command: &str) {
        self.chain.until(place_of(machine), &self.script(machine, command)).await;
    }

    /// Runs the commands of a block. Each must succeed, and print the lines below it.
    async fn follow(&mut self, block: &'static str) {
        let mut output = String::new();
        for line in block.replace("\\\n", "").leak().lines() {
            let Some((machine, command)) = line.split_once("# ") else {
                assert_shown(line, &output);
                continue;
            };
            if command.starts_with("export ") {
                self.exports.insert(machine, command);
            } else if let Some(service) = command.strip_prefix("systemctl enable --now ") {
                self.start(machine, service).await;
            } else {
                output = self.ok(machine, command).await;
                assert!(!output.contains("guess of the time"), "a shop that has joined knows the time: {output}");
            }
        }
    }

    async fn start(&mut self, machine: &str, service: &str) {
        let (template, instance) = service.split_once('@').unwrap();
        let unit = page(format!("deploy/{template}@.service")).replace("%i", instance);
        let value = |key| unit.lines().find_map(|line| line.strip_prefix(key)).unwrap();
        let environment = value("Environment=");
        let arguments = value("ExecStart=/usr/local/bin/paxbank ");

        // The program is passed as an open file, because its folder may be closed to other users.
        self.ok(machine, "install -d -o nobody /var/lib/paxbank").await;
        let script = format!(
            "exec 3< \"$0\" > log 2>&1; cd /var/lib/paxbank; export {environment} RUST_LOG=info
            exec {AS_SERVICE} /proc/self/fd/3 {arguments}"
        );
        let enter = self.chain.enter(place_of(machine));
        let mut command = Command::new(&enter[0]);
        command.args(&enter[1..]).args(["bash", "-ec", &self.script(machine, &script), env!("CARGO_BIN_EXE_paxbank")]);
        self.services.push(command.stdin(Stdio::null()).kill_on_drop(true).spawn().unwrap());

        if unit.contains("Type=notify") {
            self.until(machine, "cat log; grep -q 'HTTP is served' log").await;
        }
    }

    /// Copies files of head office to another machine.
    async fn carry(&self, files: &str, machine: &str) {
        self.ok("hq", &format!("cp {files} ../{machine}")).await;
    }
}

fn steps<const N: usize>(heading: &str) -> [&'static str; N] {
    let blocks = blocks_of(page("docs/operations/chain.md"), heading).map(|(_, block)| block);
    blocks.collect::<Vec<_>>().try_into().unwrap()
}

#[tokio::test]
async fn the_guide_ends_with_an_offline_sale_a_checked_backup_and_no_warning() {
    let Some(chain) = Chain::without_nodes(&["north", "backup"]) else { return };
    let mut machines = Machines { services: Vec::new(), chain, exports: BTreeMap::new() };
    for machine in ["hq", "north", "backup"] {
        machines.ok(machine, "chmod 755 . ..; install -d -m 750 -g paxbank /etc/paxbank").await;
    }

    let [init] = steps("Set up head office");
    machines.follow(init).await;
    let [invite, join] = steps("Add a shop");
    machines.follow(invite).await;
    machines.carry("north.toml north.token /etc/paxbank/bank.pem", "north").await;
    machines.follow(join).await;

    let readable = format!("{AS_SERVICE} find /etc/paxbank -type f -readable -printf '%f\\n' | sort | xargs");
    assert_eq!(machines.ok("hq", &readable).await.trim(), "access.toml bank.pem hq.pem hq.toml");

    let [expiry, cards, import] = steps("Import your cards");
    machines.follow(expiry).await;
    std::fs::write(machines.chain.file(OFFICE, "cards.csv"), cards).unwrap();
    machines.follow(import).await;

    let [online, offline, back] = steps("Sell at the counter");
    machines.follow(online).await;
    machines.until("north", "paxbank accounts card-1001 | grep 25.00").await;
    machines.chain.shops["north"].disconnect();
    machines.follow(offline).await;
    machines.chain.shops["north"].connect();
    machines.until("hq", "paxbank payments --reference N-3 | grep sales@north").await;
    machines.until("north", "paxbank debts float | grep 'is owed nothing'").await;
    machines.follow(back).await;

    let [backup, check] = steps("Back up the history");
    machines.carry("/etc/paxbank/backup.pem", "backup").await;
    machines.follow(backup).await;
    machines.until("backup", "cat log; grep -q N-3 /var/lib/paxbank/bank.jsonl").await;
    machines.follow(check).await;

    let [remove_key, doctor] = steps("Put the CA key in a safe place");
    machines.follow(remove_key).await;
    machines.until("hq", "paxbank doctor | tee findings; grep -q 'warnings: 0' findings").await;
    machines.follow(doctor).await;
}
