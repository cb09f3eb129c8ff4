//! Tests of a node without TLS whose ports other machines could reach.

use tokio::process::Command;
use tokio::time::timeout;

use crate::common::process::{NodeProcess, PATIENCE, Place};
use crate::common::skip::skip;

const PAXBANK: &str = env!("CARGO_BIN_EXE_paxbank");

/// Runs a command in a network namespace of its own, in which nobody can reach a wildcard address.
const ISOLATED: [&str; 6] =
    ["unshare", "--map-root-user", "--net", "sh", "-c", r#"ip link set lo up && exec "$0" "$@""#];

/// Runs a command that ends by itself. Returns its exit status and its output.
async fn run(wrapper: &[&str], arguments: &str) -> (Option<i32>, String) {
    let mut words = wrapper.iter().copied().chain([PAXBANK]).chain(arguments.split(' '));
    let mut command = Command::new(words.next().unwrap());
    let Ok(output) = timeout(PATIENCE, command.args(words).kill_on_drop(true).output()).await.unwrap() else {
        return (None, String::new());
    };
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[tokio::test]
async fn node_and_config_reject_a_network_address_unless_open_access_is_accepted() {
    if run(&ISOLATED, "--version").await.0 != Some(0) {
        return skip("this user cannot create a network namespace");
    }
    let place = Place { enter: ISOLATED.map(str::to_owned).into(), ..Place::default() };
    let node = "--id A --store memory --client-advertise 127.0.0.1:8001";

    for (open, local) in [("--peer-listen", "--client-listen"), ("--client-listen", "--peer-listen")] {
        let flags = format!("{node} {open} 0.0.0.0:7001 {local} 127.0.0.1:8001");
        for command in ["node", "config"] {
            let (status, output) = run(&ISOLATED, &format!("{command} {flags}")).await;
            assert_eq!(status, Some(2), "{output}");
            assert!(output.contains(&format!("{open} 0.0.0.0:7001 would give anyone")), "{output}");
            assert!(output.contains("--accept-open-access"), "{output}");
        }

        let accepted = format!("{flags} --accept-open-access");
        assert_eq!(run(&ISOLATED, &format!("config {accepted}")).await.0, Some(0));
        let arguments: Vec<_> = accepted.split(' ').map(str::to_owned).collect();
        NodeProcess::start_in(&arguments, "info", &place).await.logged("anyone who can reach this port").await;

        let (status, output) = run(&ISOLATED, &format!("node {accepted} --http-listen 0.0.0.0:8080")).await;
        assert!(status == Some(2) && output.contains("--http-listen 0.0.0.0:8080 would give anyone"), "{output}");
    }
}
