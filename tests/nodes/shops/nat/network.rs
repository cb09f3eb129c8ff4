//! A head office, and shops behind routers with NAT. Each is a network namespace that ends with this process, and none has
//! a way to the machine's own network.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

/// The rules of a router. It lets only the answers to its shop in, and drops all else without a word.
const ROUTER: &str = "table ip router {
    chain out { type nat hook postrouting priority 100; oifname wan masquerade; }
    chain own { type filter hook input priority 0; policy drop; }
    chain through {
        type filter hook forward priority 0; policy drop;
        ct state established accept
        iifname lan tcp flags == syn accept
    }
}";

/// A network namespace, which a process keeps alive until its input is closed.
pub struct Namespace(Child);

impl Namespace {
    fn new() -> Result<Self, String> {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "ip link set lo up && echo made && exec cat"]);
        let holder = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut namespace = Self(holder.map_err(|error| format!("unshare: {error}"))?);
        let line = BufReader::new(namespace.0.stdout.take().unwrap()).lines().next();
        line.map(|_| namespace).ok_or_else(|| "unshare --net needs root, and ip".to_owned())
    }

    /// Creates the head office, whose machines have the addresses 10.0.0.x. It routes nothing between shops.
    pub fn office() -> Result<Self, String> {
        let office = Self::new()?;
        office.run("ip address add 10.0.0.1/24 dev lo").map(|()| office)
    }

    /// Creates a server at 10.2.NUMBER.2, which the office and the shops reach through the office's network.
    pub fn server(office: &Self, number: usize) -> Result<Self, String> {
        let server = Self::new()?;
        office.run(&format!(
            "ip link add name server{number} up type veth peer name eth0 netns {}
             ip address add 10.2.{number}.1/24 dev server{number}
             echo 1 > /proc/sys/net/ipv4/ip_forward",
            server.0.id()
        ))?;
        server.run(&format!(
            "ip link set eth0 up; ip address add 10.2.{number}.2/24 dev eth0; ip route add default via 10.2.{number}.1"
        ))?;
        Ok(server)
    }

    /// Returns the words before a command that runs in this namespace.
    pub fn enter(&self) -> Vec<String> {
        vec!["nsenter".to_owned(), format!("--net=/proc/{}/ns/net", self.0.id())]
    }

    fn run(&self, script: &str) -> Result<(), String> {
        let enter = self.enter();
        let output = Command::new(&enter[0]).args([&enter[1], "sh", "-ec", script]).output();
        let output = output.map_err(|error| format!("nsenter: {error}"))?;
        if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        drop(self.0.wait());
    }
}

/// The network of a shop. Every shop has the address 192.168.1.10.
pub struct ShopNetwork {
    pub inside: Namespace,
    router: Namespace,
    number: usize,
}

impl ShopNetwork {
    pub fn new(office: &Namespace, number: usize) -> Result<Self, String> {
        let shop = Self { inside: Namespace::new()?, router: Namespace::new()?, number };
        let (router, inside) = (shop.router.0.id(), shop.inside.0.id());
        office.run(&format!(
            "ip link add name line{number} up type veth peer name wan netns {router}
             ip address add 10.1.{number}.1/24 dev line{number}"
        ))?;
        shop.router.run(&format!(
            "ip link add name lan up type veth peer name eth0 netns {inside}
             ip address add 192.168.1.1/24 dev lan
             ip link set wan up
             echo 1 > /proc/sys/net/ipv4/ip_forward
             echo '{ROUTER}' | nft -f -"
        ))?;
        shop.inside.run(
            "ip link set eth0 up; ip address add 192.168.1.10/24 dev eth0; ip route add default via 192.168.1.1",
        )?;
        shop.connect();
        Ok(shop)
    }

    /// Takes the router's address away, so that it forgets all connections. Neither end is told.
    pub fn disconnect(&self) {
        self.router.run("ip route replace blackhole default; ip address flush dev wan").unwrap();
    }

    pub fn connect(&self) {
        let line = format!("10.1.{}", self.number);
        self.router.run(&format!("ip address add {line}.2/24 dev wan; ip route replace default via {line}.1")).unwrap();
    }
}
