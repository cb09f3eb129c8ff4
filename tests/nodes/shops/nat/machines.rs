//! The machines of a retail chain, which run the `console` blocks of the manual.
//!
//! The file system of a machine is a temporary folder, and `nobody` stands in for the user `paxbank`. A service is the
//! command of its real unit. `tests/campaigns/package` runs those units under systemd.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};

use super::chain::{Chain, OFFICE};
use super::recipe::{assert_shown, place_of};
use crate::common::process::PATIENCE;
use crate::manual::markdown::{blocks_of, page};

/// Runs a command as the user of the services.
const AS_SERVICE: &str = "setpriv --reuid nobody --regid $(id -g nobody) --clear-groups";

/// Stands in for `scp`. A remote path has been given the folder of the local machine, which this replaces.
const SCP: &str = r#"scp() {
    local words=() word path
    local -A machines=([10.0.0.1]=office [10.0.0.2]=office [10.0.0.9]=office [backup.example]=backup
        [10.2.2.2]=hq2 [10.2.3.2]=hq3 [10.2.4.2]=hq4)
    for word; do
        case $word in
            -p | -rp) ;;
            root@*) word=${word#root@} path=${word#*:}; words+=("../${machines[${word%%:*}]}/${path#"${PWD%/*}"/*/}") ;;
            *) words+=("$word") ;;
        esac
    done
    path=${words[-1]}; unset 'words[-1]'
    for word in "${words[@]}"; do
        [[ $word -ef $path || $word -ef $path/${word##*/} ]] || cp -r --preserve=mode "$word" "$path"
    done
}"#;

/// Returns the code blocks in a section of a page.
pub fn steps<const N: usize>(path: &str, heading: &str) -> [&'static str; N] {
    let blocks = blocks_of(page(path), heading).map(|(_, block)| block);
    blocks.collect::<Vec<_>>().try_into().unwrap()
}

fn scp_commands(output: &str) -> Vec<&str> {
    output.lines().map(str::trim).filter(|line| line.starts_with("scp ")).collect()
}

pub struct Machines {
    /// The service of each machine, by its unit. It is dropped before the networks.
    services: BTreeMap<String, (String, Child)>,
    pub chain: Chain,
    /// The `export` line of each machine.
    exports: BTreeMap<String, String>,
    /// True if the `scp` commands that a command of a block prints are run at once.
    pub obeys_scp: bool,
}

impl Machines {
    /// Installs the package on head office and on these machines. Returns `None` if the system has no NAT for tests.
    pub async fn install(others: &[&'static str]) -> Option<Self> {
        let chain = Chain::without_nodes(others)?;
        let machines = Self { services: BTreeMap::new(), chain, exports: BTreeMap::new(), obeys_scp: false };
        for machine in others.iter().chain(&["hq"]) {
            machines.install_package(machine).await;
        }
        Some(machines)
    }

    /// Installs the package on the servers `hq2` and `hq3`.
    pub async fn install_voters(&mut self) {
        for (machine, number) in [("hq2", 2), ("hq3", 3)] {
            self.install_server(machine, number).await;
        }
    }

    /// Installs the package on a new server at 10.2.NUMBER.2.
    pub async fn install_server(&mut self, machine: &'static str, number: usize) {
        self.chain.add_server(machine, number);
        self.install_package(machine).await;
    }

    async fn install_package(&self, machine: &str) {
        self.ok(machine, "chmod 755 . ..; install -d -m 750 -g paxbank /etc/paxbank").await;
    }

    /// Kills the service of a machine, if it runs one.
    pub async fn kill(&mut self, machine: &str) {
        if let Some((_, mut service)) = self.services.remove(machine) {
            service.kill().await.unwrap();
        }
    }

    /// Replaces a machine by a new one, which has only the package.
    pub async fn replace(&mut self, machine: &str) {
        self.kill(machine).await;
        self.exports.remove(machine);
        self.ok(machine, "rm -r ./*").await;
        self.install_package(machine).await;
    }

    /// Returns a script with the paths and the environment of a machine, and with a strict umask.
    fn script(&self, machine: &str, command: &str) -> String {
        let exports = self.exports.get(machine).map_or("", String::as_str);
        let root = self.chain.file(place_of(machine), "");
        let environment = "umask 077; export no_proxy='*'; unset PAXBANK_NODES PAXBANK_IDENTITY PAXBANK_TOKEN";
        format!("{SCP}\n{environment}\n{exports}\n{command}")
            .replace("/etc/prometheus", &format!("{}prometheus", root.display()))
            .replace("/usr/share/doc/paxbank", concat!(env!("CARGO_MANIFEST_DIR"), "/deploy"))
            .replace("/etc/paxbank", &format!("{}etc", root.display()))
            .replace("/var/lib/paxbank", &format!("{}var", root.display()))
            .replace("/mnt/safe", &format!("{}../safe", root.display()))
            .replace("--user paxbank", "--user nobody")
            .replace("-g paxbank", "-g $(id -g nobody)")
            .replace("chown paxbank", "chown nobody")
            .replace("hq2.example", "10.2.2.2")
            .replace("hq3.example", "10.2.3.2")
            .replace("hq4.example", "10.2.4.2")
            .replace("hq.example", "10.0.0.1")
            .replace("new.example", "10.0.0.2")
    }

    /// Runs a command, and returns its exit status and its output.
    pub async fn run(&self, machine: &str, command: &str) -> (i32, String) {
        self.chain.shell(place_of(machine), "owner", &self.script(machine, command)).await
    }

    /// Runs a command that must succeed. Like a person, repeats it after a timeout, which is exit status 3.
    pub async fn ok(&self, machine: &str, command: &str) -> String {
        let began = Instant::now();
        loop {
            match self.run(machine, command).await {
                (0, output) => return output,
                (3, _) if began.elapsed() < PATIENCE => sleep(Duration::from_millis(200)).await,
                (status, output) => panic!("{machine}# {command}: status {status}: {output}"),
            }
        }
    }

    pub async fn until(&self, machine: &str, command: &str) {
        self.chain.until(place_of(machine), &self.script(machine, command)).await;
    }

    /// Runs the commands of a block. Each must succeed, and print the lines below it. Returns the last output.
    pub async fn follow(&mut self, block: &str) -> String {
        let mut output = String::new();
        // A block in a list is indented.
        for line in block.replace("\\\n", "").lines().map(str::trim) {
            let Some((machine, command)) = line.split_once("# ") else {
                assert_shown(line, &output);
                continue;
            };
            if command.starts_with("export ") {
                self.exports.insert(machine.to_owned(), command.to_owned());
            } else if let Some(arguments) = command.strip_prefix("systemctl ") {
                self.systemctl(machine, arguments).await;
            } else {
                let folder = self.chain.file(OFFICE, "etc").display().to_string();
                output = self.ok(machine, command).await.replace(&folder, "/etc/paxbank");
                assert!(!output.contains("guess of the time"), "a shop that has joined knows the time: {output}");
                if self.obeys_scp {
                    self.ok(machine, &scp_commands(&output).join("\n")).await;
                }
            }
        }
        output
    }

    /// Runs the `scp` commands that a command at head office has printed, of which there must be one for each other voter.
    pub async fn copy_as_printed(&self, output: &str) {
        let commands = scp_commands(output);
        assert_eq!(commands.len(), 2, "{output}");
        self.ok("hq", &commands.join("\n")).await;
    }

    async fn systemctl(&mut self, machine: &str, arguments: &str) {
        let (verb, unit) = arguments.rsplit_once(' ').unwrap();
        match verb {
            "enable --now" => self.start(machine, unit).await,
            "disable --now" | "stop" => self.stop(machine, unit).await,
            "restart" => {
                // A pattern stands for the running unit.
                let unit = if unit.contains('*') { self.services[machine].0.clone() } else { unit.to_owned() };
                self.stop(machine, &unit).await;
                self.start(machine, &unit).await;
            }
            _ => panic!("systemctl {arguments}"),
        }
    }

    async fn start(&mut self, machine: &str, name: &str) {
        let (template, instance) = name.split_once('@').unwrap();
        let unit = page(format!("deploy/{template}@.service")).replace("%i", instance);
        let value = |key| unit.lines().find_map(|line| line.strip_prefix(key)).unwrap();
        let environment = value("Environment=");
        let arguments = value("ExecStart=/usr/local/bin/paxbank ");
        let file = unit.lines().find_map(|line| line.strip_prefix("EnvironmentFile=-")).unwrap_or("/dev/null");

        // An invitation has the path of head office's access file, which must become that of this machine.
        let own_path = r#"s|^access = "/.*/etc/|access = "/etc/paxbank/|"#;
        self.ok(
            machine,
            &format!("[ ! -e /etc/paxbank/{instance}.toml ] || sed -i '{own_path}' /etc/paxbank/{instance}.toml"),
        )
        .await;

        // The program is passed as an open file, because its folder may be closed to other users.
        self.ok(machine, "install -d -o nobody /var/lib/paxbank; : > log").await;
        let script = format!(
            "exec 3< \"$0\" > log 2>&1; cd /var/lib/paxbank; export {environment} RUST_LOG=info $(cat {file} 2> /dev/null)
            unset PAXBANK_TOKEN_FILE; exec {AS_SERVICE} /proc/self/fd/3 {arguments}"
        );
        let enter = self.chain.enter(place_of(machine));
        let mut command = Command::new(&enter[0]);
        command.args(&enter[1..]).args(["bash", "-ec", &self.script(machine, &script), env!("CARGO_BIN_EXE_paxbank")]);
        let service = command.stdin(Stdio::null()).kill_on_drop(true).spawn().unwrap();
        let running = self.services.insert(machine.to_owned(), (name.to_owned(), service));
        assert!(running.is_none(), "{machine} already runs a service");

        if unit.contains("Type=notify") {
            self.until(machine, "cat log; grep -q 'HTTP is served' log").await;
        }
    }

    async fn stop(&mut self, machine: &str, name: &str) {
        let (running, mut service) = self.services.remove(machine).unwrap();
        assert_eq!(running, name);
        if let (None, Some(pid)) = (service.try_wait().unwrap(), service.id()) {
            self.ok(machine, &format!("kill {pid}")).await;
        }
        timeout(PATIENCE, service.wait()).await.expect("the service stops").unwrap();
    }

    /// Starts the service of a machine again if it has ended by itself, as `Restart=always` does.
    pub async fn restart_if_ended(&mut self, machine: &str) {
        let Some((_, service)) = self.services.get_mut(machine) else { return };
        if service.try_wait().unwrap().is_some() {
            let (name, _) = self.services.remove(machine).unwrap();
            self.start(machine, &name).await;
        }
    }

    /// Copies files of head office to another machine.
    pub async fn carry(&self, files: &str, machine: &str) {
        self.ok("hq", &format!("cp {files} ../{machine}")).await;
    }

    /// Returns the names of the files in `/etc/paxbank` that the services can read.
    pub async fn readable_by_service(&self, machine: &str) -> String {
        let list = format!("{AS_SERVICE} find /etc/paxbank -type f -readable -printf '%f\\n' | sort | xargs");
        self.ok(machine, &list).await.trim().to_owned()
    }
}

impl Drop for Machines {
    /// Shows the end of each service's log if the test has failed.
    fn drop(&mut self) {
        for machine in self.services.keys().filter(|_| std::thread::panicking()) {
            let log = std::fs::read_to_string(self.chain.file(place_of(machine), "log")).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            eprintln!("--- {machine}:\n{}", lines[lines.len().saturating_sub(15)..].join("\n"));
        }
    }
}
