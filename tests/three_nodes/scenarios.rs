//! Plays the files in `scenarios`, and compares what happens with what they say.
//!
//! A file has comments (`#`), commands (`$`), and below each command its indented output: the messages between the
//! nodes in their order, the new blocks, and the answers to clients. `REWRITE_SCENARIOS=1` writes the output into the
//! files, so a new scenario needs only comments and commands. Check that the comments are still true afterwards.
//!
//! Commands in one line, separated by `;`, happen at the same moment. Then the nodes run until the network is quiet.
//!
//! | command | effect |
//! |---|---|
//! | `start A 100, alice@B 50` | starts the nodes A, B and C with these accounts; the first command of a file |
//! | `A B 30`, `A B 30 settled`, `status`, `kill C`, `revive C`, `partition A \| B C`, `heal` | as at the prompt |
//! | `sell alice@A shop@C 30` | pays at the site of the payee, which decides alone if it is cut off |
//! | `lose A > B ACCEPT` | loses all such messages from now on |
//! | `delay A > B ACCEPT` | keeps all such messages in the network from now on |
//! | `deliver` | ends each `lose` and `delay`, and delivers the delayed messages |
//! | `wait 1s` | lets time pass, so that timers end |

use std::fs;
use std::path::Path;

use crate::stage::Stage;

#[test]
fn each_scenario_happens_as_its_file_says() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/three_nodes/scenarios");
    let mut paths: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "txt"));
    paths.sort();
    assert!(!paths.is_empty(), "there are no scenarios");

    let mut differences = Vec::new();
    for path in paths {
        // A failed test shows this line, which names the file if a command panics.
        println!("playing {}", path.display());
        let expected = fs::read_to_string(&path).unwrap();
        let played = actix_rt::System::new().block_on(play(&expected));
        if std::env::var_os("REWRITE_SCENARIOS").is_some() {
            fs::write(&path, played).unwrap();
        } else if let Some(difference) = first_difference(&expected, &played) {
            differences.push(format!("{}:{difference}", path.display()));
        }
    }
    assert!(
        differences.is_empty(),
        "{}\nTo see all changes, run this test with REWRITE_SCENARIOS=1, and then git diff.",
        differences.join("\n")
    );
}

/// Runs the commands of a scenario in virtual time. Returns its text with the output of this run.
async fn play(scenario: &str) -> String {
    tokio::time::pause();
    let mut stage = None;
    let mut played = Vec::new();
    for line in scenario.lines().filter(|line| !line.starts_with(' ')) {
        played.push(line.to_owned());
        if let Some(accounts) = line.strip_prefix("$ start ") {
            stage = Some(Stage::start(accounts).await);
        } else if let Some(commands) = line.strip_prefix("$ ") {
            let stage = stage.as_mut().expect("the first command is start");
            played.extend(stage.run(commands).await);
        } else {
            assert!(line.is_empty() || line.starts_with('#'), "{line:?} is no comment, command or output");
        }
    }
    played.join("\n") + "\n"
}

/// Describes the first line in which two texts differ, beginning with its number.
fn first_difference(expected: &str, played: &str) -> Option<String> {
    let expected: Vec<_> = expected.lines().collect();
    let played: Vec<_> = played.lines().collect();
    let index = (0..expected.len().max(played.len())).find(|index| expected.get(*index) != played.get(*index))?;
    let [expected, played] = [expected, played].map(|lines| lines.get(index).copied().unwrap_or("(the end)"));
    Some(format!("{}\n  expected: {expected}\n  happened: {played}", index + 1))
}
