//! Copies the commands that `paxbank` prints into a shell, with names and texts that a shell or a flag could swallow.

use std::process::Output;

use crate::common::bank::{Bank, Stores};
use crate::common::proxy::Way;

/// Returns the command that follows `lead` in the output.
fn printed(output: &Output, lead: &str) -> String {
    let text = String::from_utf8([&output.stdout[..], &output.stderr].concat()).unwrap();
    let command = text.lines().find_map(|line| line.split_once(lead)).unwrap_or_else(|| panic!("{lead:?}: {text}"));
    command.1.to_owned()
}

#[tokio::test]
async fn printed_commands_work_for_names_with_a_hyphen_and_for_any_reference() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let run = async |command: String| {
        let output = bank.shell(&command).await;
        assert!(output.status.success(), "{command}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let reference = "-it's $HOME `x` \u{200e}*";
    let pay = async |amount| bank.paxbank(&["transfer", "--reference", reference, "--", "-x@A", "B", amount]).await;

    run(printed(&pay("5").await, "To open that account: ")).await;
    run("paxbank transfer --wait settled -- A -x@A 20".to_owned()).await;
    assert!(pay("5").await.status.success());
    let found = run(printed(&pay("6").await, "To see that payment: ")).await;
    assert!(found.contains("-x@A→B 5"), "{found}");

    // Without a quorum, the settlement is unknown, so the command explains how to look it up.
    bank.set_around("A", Way::Cut);
    let unsettled = bank.shell("paxbank transfer --wait settled --deadline 3s -- -x@A B 7").await;
    let outcome = run(printed(&unsettled, "look it up with: ")).await;
    assert!(outcome.contains("-x@A→B 7"), "{outcome}");
}
