//! Tests of the messages to systemd: a node reports that it listens, that it is alive, and that it stops.

use std::io::ErrorKind;
use std::os::unix::net::UnixDatagram;
use std::path::Path;

use crate::common::process::{NodeProcess, PATIENCE, Place};

/// Creates a socket for messages to systemd, and the environment variables that a node needs to use it.
pub fn notify_socket(directory: &Path) -> (UnixDatagram, [(String, String); 2]) {
    let path = directory.join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let environment = [("NOTIFY_SOCKET", path.to_str().unwrap()), ("WATCHDOG_USEC", "200000")];
    (socket, environment.map(|(name, value)| (name.to_owned(), value.to_owned())))
}

/// Returns the next message with this beginning.
pub fn next_message(socket: &UnixDatagram, beginning: &str) -> String {
    let mut bytes = [0; 1_000];
    loop {
        let count = match socket.recv(&mut bytes) {
            // The end of a process of another test interrupts this call.
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            count => count.unwrap_or_else(|error| panic!("{beginning}: {error}")),
        };
        let text = String::from_utf8(bytes[..count].to_vec()).unwrap();
        if text.starts_with(beginning) {
            return text;
        }
    }
}

#[tokio::test]
async fn a_node_notifies_systemd_that_it_is_ready_alive_and_stopping() {
    let directory = tempfile::tempdir().unwrap();
    let (socket, environment) = notify_socket(directory.path());
    let anywhere = "127.0.0.1:0";
    let arguments = ["--id", "A", "--peer-listen", anywhere, "--client-listen", anywhere, "--store", "memory"];
    let place = Place { environment: environment.into(), ..Place::default() };
    let node = NodeProcess::start_in(&arguments.map(str::to_owned), "info", &place).await;
    assert_eq!(next_message(&socket, "READY"), "READY=1");
    while !next_message(&socket, "WATCHDOG=1\n").ends_with("STATUS=ready at height 0") {}
    node.signal("-TERM");
    assert_eq!(next_message(&socket, "STOPPING"), "STOPPING=1");
    assert!(node.ended().await.0.success());
}
