//! Tests of a bank whose authority is near the end of its ten years.

use crate::common::process::NodeProcess;
use crate::manual::recipes::shell;

const REMINDER: &str = "the authority ends on";

#[tokio::test]
async fn certs_status_and_doctor_warn_a_year_before_the_authority_ends() {
    for (age, is_reminded) in [("-3200d", false), ("-3400d", true)] {
        let directory = tempfile::tempdir().unwrap();
        let run = async |script: &str| {
            let output = shell(script, directory.path(), &[]).await;
            assert!(output.status.success(), "{script}: {output:?}");
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
        };
        // The command `faketime` fails if a killed process with its process id has left a semaphore behind.
        let earlier = format!("LD_PRELOAD='/usr/$LIB/faketime/libfaketime.so.1' FAKETIME={age}");
        run(&format!("{earlier} paxbank certs new keys A=127.0.0.1 --client admin")).await;
        let mut printed = vec![run("paxbank certs renew keys").await, run("paxbank certs show keys/A.pem").await];

        let keys = directory.path().join("keys").display().to_string();
        let flags = format!(
            "--id A --store memory --peer-listen 127.0.0.1:0 --client-listen 127.0.0.1:0 --identity {keys}/A.pem \
             --access {keys}/access.toml"
        );
        let node = NodeProcess::start(&flags.split(' ').map(str::to_owned).collect::<Vec<_>>(), "info").await;
        node.logged("ready").await;
        for command in ["status", "doctor"] {
            printed.push(
                run(&format!("paxbank {command} --nodes {} --identity keys/admin.pem", node.client_address)).await,
            );
        }
        assert!(printed.iter().all(|text| text.contains(REMINDER) == is_reminded), "{age}: {printed:#?}");
    }
}
