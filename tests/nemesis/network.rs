//! A network that can lose packets. Each node has its own namespace, and one more contains the bridge between them. The
//! machine's own network is not affected.

use std::fs::File;
use std::panic::resume_unwind;
use std::path::Path;
use std::process::Command;

use nix::sched::{CloneFlags, setns};

use crate::common::bank::NAMES;
use crate::common::process::Place;

/// Directory in which `ip netns` keeps the namespaces.
const DIRECTORY: &str = "/var/run/netns";
const HUB: &str = "hub";
/// Name of each node's network interface.
const INTERFACE: &str = "eth0";

/// A rule for the packets that the node `at` receives or sends.
#[derive(Clone, Copy, Debug)]
pub enum Rule {
    /// Drops the packets from a peer. Neither side is told.
    Drop {
        at: &'static str,
        from: &'static str,
    },
    /// Answers the packets from a peer with a TCP reset.
    Reset {
        at: &'static str,
        from: &'static str,
    },
    DropAllIn {
        at: &'static str,
    },
    DropAllOut {
        at: &'static str,
    },
}

impl Rule {
    fn at(self) -> &'static str {
        match self {
            Self::Drop { at, .. } | Self::Reset { at, .. } | Self::DropAllIn { at } | Self::DropAllOut { at } => at,
        }
    }

    fn arguments(self) -> Vec<String> {
        let text = match self {
            Self::Drop { from, .. } => format!("INPUT -s {} -j DROP", host(from)),
            Self::Reset { from, .. } => format!("INPUT -s {} -p tcp -j REJECT --reject-with tcp-reset", host(from)),
            Self::DropAllIn { .. } => "INPUT -j DROP".to_owned(),
            Self::DropAllOut { .. } => "OUTPUT -j DROP".to_owned(),
        };
        text.split(' ').map(str::to_owned).collect()
    }
}

fn host(name: &str) -> String {
    let index = NAMES.iter().position(|other| *other == name).map_or(254, |index| index + 1);
    format!("10.0.0.{index}")
}

/// A network of namespaces. They are deleted when it is dropped.
pub struct Network(());

impl Network {
    /// Creates a network. Returns an error if the system lacks something for it.
    pub fn new() -> Result<Self, String> {
        let network = Self(());
        network.make()?;
        // This tries all operations that the tests need. If one fails later, the test fails.
        for rule in
            [Rule::Drop { at: "A", from: "B" }, Rule::Reset { at: "A", from: "B" }, Rule::DropAllOut { at: "A" }]
        {
            network.change_rule("-A", rule)?;
            network.change_rule("-D", rule)?;
        }
        on_a_thread(|| network.enter())?;
        Ok(network)
    }

    /// Creates the namespaces and links. Returns an error for features that a kernel may lack or forbid, and panics if
    /// another step fails.
    fn make(&self) -> Result<(), String> {
        let hub = namespace(HUB);
        run(&["ip", "netns", "add", &hub])?;
        self.ip(HUB, "link add bridge type bridge")?;
        self.ip(HUB, &format!("addr add {}/24 dev bridge", host(HUB))).unwrap();
        for interface in ["lo", "bridge"] {
            self.ip(HUB, &format!("link set {interface} up")).unwrap();
        }
        for name in NAMES {
            run(&["ip", "netns", "add", &namespace(name)])?;
            self.ip(HUB, &format!("link add {name} type veth peer name {INTERFACE} netns {}", namespace(name)))?;
            self.ip(HUB, &format!("link set {name} master bridge up")).unwrap();
            self.ip(name, &format!("addr add {}/24 dev {INTERFACE}", host(name))).unwrap();
            for interface in ["lo", INTERFACE] {
                self.ip(name, &format!("link set {interface} up")).unwrap();
            }
        }
        Ok(())
    }

    /// Runs `ip` in a namespace.
    fn ip(&self, name: &str, arguments: &str) -> Result<String, String> {
        let namespace = namespace(name);
        run(&["ip", "-n", &namespace].into_iter().chain(arguments.split(' ')).collect::<Vec<_>>())
    }

    fn iptables(&self, name: &str, arguments: &[&str]) -> Result<String, String> {
        let namespace = namespace(name);
        // With `-w`, iptables waits for other processes that change tables, even in other namespaces.
        run(&[&["ip", "netns", "exec", &namespace, "iptables", "-w"], arguments].concat())
    }

    fn change_rule(&self, flag: &str, rule: Rule) -> Result<String, String> {
        let arguments = rule.arguments();
        self.iptables(rule.at(), &[&[flag], &*arguments.iter().map(String::as_str).collect::<Vec<_>>()].concat())
    }

    pub fn add(&self, rule: Rule) {
        self.change_rule("-A", rule).unwrap();
    }

    pub fn remove(&self, rule: Rule) {
        self.change_rule("-D", rule).unwrap();
    }

    /// Returns the number of packets that matched a rule of this node.
    pub fn matched_packets(&self, name: &str) -> u64 {
        let rules = self.iptables(name, &["-v", "-S"]).unwrap();
        let count = |rule: &str| rule.split(" -c ").nth(1)?.split(' ').next()?.parse::<u64>().ok();
        rules.lines().filter(|rule| rule.starts_with("-A")).filter_map(count).sum()
    }

    /// Switches the network interface of a node on or off.
    pub fn set_link(&self, name: &str, up: bool) {
        self.ip(name, &format!("link set {INTERFACE} {}", if up { "up" } else { "down" })).unwrap();
    }

    /// Returns the settings that start a node's process in its namespace.
    pub fn place(&self, name: &str) -> Place {
        let enter = ["ip", "netns", "exec", &namespace(name)].map(str::to_owned).into();
        let environment = vec![("PAXBANK_NODE_ACCEPT_OPEN_ACCESS".to_owned(), "true".to_owned())];
        Place { environment, enter, host: Some(host(name)) }
    }

    /// Runs a function in the namespace of the bridge, from which all nodes can be reached. Its child processes are
    /// there, too.
    pub fn inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        on_a_thread(|| {
            self.enter().unwrap();
            work()
        })
    }

    /// Moves this thread to the namespace of the bridge for good. Other threads are not affected.
    fn enter(&self) -> Result<(), String> {
        let hub = File::open(Path::new(DIRECTORY).join(namespace(HUB))).map_err(|error| error.to_string())?;
        setns(hub, CloneFlags::CLONE_NEWNET).map_err(|error| format!("a thread cannot enter a namespace: {error}"))
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for name in NAMES.into_iter().chain([HUB]).filter(|name| Path::new(DIRECTORY).join(namespace(name)).exists()) {
            if let Err(error_text) = run(&["ip", "netns", "del", &namespace(name)]) {
                eprintln!("{error_text}");
            }
        }
    }
}

/// Returns the name of a namespace. It is unique among the test programs that are running.
fn namespace(name: &str) -> String {
    format!("paxbank-{}-{name}", std::process::id())
}

/// Runs a function on a new thread, so that changes to the thread end with it.
fn on_a_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| scope.spawn(work).join()).unwrap_or_else(|panic| resume_unwind(panic))
}

/// Runs a short command. An error is described in one line.
fn run(arguments: &[&str]) -> Result<String, String> {
    let output = Command::new(arguments[0]).args(&arguments[1..]).output();
    let output = output.map_err(|error| format!("{} cannot be run: {error}", arguments[0]))?;
    let error_text = String::from_utf8_lossy(&output.stderr);
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    Err(format!("`{}`: {}", arguments.join(" "), error_text.lines().next().unwrap_or("it fails, and says nothing")))
}
