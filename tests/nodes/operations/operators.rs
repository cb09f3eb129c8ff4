//! Tests of the work of operators: signals, wrong flags, first starts, and reading logs.

use futures_util::future::join;
use paxos_banking::client::{State, Status};
use paxos_banking::ledger::Wait;
use paxos_banking::service::listener::CLIENTS_MAX;
use paxos_banking::types::{Amount, TransferId};
use paxos_banking::wire::client::{Call, CallBody, FailureCode, Reply, ReplyBody, Transfer};
use paxos_banking::wire::frame::{FrameLimits, read_value, write_frame};
use serde_json::json;
use tokio::net::TcpStream;

use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::process::{NodeProcess, PATIENCE, fails_to_start, fails_to_start_with};
use crate::common::proxy::Way;

#[tokio::test]
async fn the_worked_example_through_the_command_line() {
    let bank = Bank::start(Stores::Redis, 100).await;
    let transfers = [
        ("A", "C", "20"),
        ("A", "B", "60"),
        ("B", "A", "70"),
        ("C", "A", "50"),
        ("A", "B", "30"),
        ("B", "C", "50"),
        ("C", "B", "60"),
        ("B", "A", "60"),
    ];
    for (from, to, amount) in transfers {
        let (code, output) = bank.json(&["transfer", from, to, amount]).await;
        assert_eq!((code, &output["outcome"], &output["origin"]), (0, &json!("approved"), &json!(from)), "{output}");
    }
    let (code, output) = bank.json(&["transfer", "C", "A", "1000"]).await;
    assert_eq!(
        (code, &output["outcome"], &output["reason"]["code"]),
        (1, &json!("refused"), &json!("insufficient_funds"))
    );
    let (code, _) = bank.json(&["settle"]).await;
    assert_eq!(code, 0);
    bank.settled().await;
    for (name, expected) in [("A", 170), ("B", 70), ("C", 60)] {
        let (code, output) = bank.json(&["balance", name]).await;
        assert_eq!(
            (code, &output["spendable"], &output["settled"]),
            (0, &json!(expected), &json!(expected)),
            "{output}"
        );
    }
    let (code, chain) = bank.json(&["chain"]).await;
    let blocks = chain["blocks"].as_array().unwrap();
    let entries: usize = blocks.iter().map(|block| block["entries"].as_array().unwrap().len()).sum();
    assert_eq!((code, entries), (0, 8));
    let id = blocks.last().unwrap()["entries"][0]["id"].as_str().unwrap();
    let (code, output) = bank.json(&["outcome", id]).await;
    assert_eq!(
        (code, &output["outcome"], &output["height"]),
        (0, &json!("approved"), &blocks.last().unwrap()["height"])
    );
    let (code, output) = bank.json(&["log", "A"]).await;
    assert_eq!((code, output["entries"].as_array().unwrap().len()), (0, 0), "{output}");
    let (code, output) = bank.json(&["open", "alice@A"]).await;
    assert_eq!((code, &output["outcome"]), (0, &json!("approved")), "{output}");
    let (code, output) = bank.json(&["outcome", output["id"].as_str().unwrap()]).await;
    assert_eq!((code, &output["outcome"]), (0, &json!("approved")), "{output}");
    let (code, output) = bank.json(&["transfer", "A", "alice@A", "5"]).await;
    assert_eq!((code, &output["outcome"]), (0, &json!("approved")), "{output}");
    let (code, output) = bank.json(&["balance", "alice@A"]).await;
    assert_eq!((code, &output["spendable"]), (0, &json!(5)), "{output}");
    let (code, output) = bank.json(&["verify"]).await;
    assert_eq!(code, 0, "{output}");
    let (code, output) = bank.json(&["status"]).await;
    assert_eq!(code, 0);
    for name in NAMES {
        let node = &output["nodes"][name];
        assert_eq!(
            (&node["state"], &node["program"]),
            (&json!("ready"), &json!(env!("CARGO_PKG_VERSION"))),
            "{output}"
        );
        let now = paxos_banking::wire::wall_clock_ms();
        assert!(node["clock_ms"].as_u64().unwrap().abs_diff(now) < 60_000, "{output}, and it is {now}");
    }
}

#[tokio::test]
async fn r10_an_id_far_ahead_of_the_node_s_clock_is_not_taken_and_its_status_says_why() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let id = TransferId::from_parts(paxos_banking::wire::wall_clock_ms() + 3_600_000, 1).to_string();
    let (code, output) = bank.json(&["transfer", "A", "B", "5", "--id", &id]).await;
    assert_eq!((code, &output["error"]["code"]), (3, &json!("not_ready")), "{output}");
    let (code, output) = bank.json(&["status"]).await;
    let reason = output["nodes"]["A"]["reason"].as_str().unwrap();
    assert!(code == 0 && reason.contains("s ahead of this node's clock"), "{output}");
    bank.nodes["A"].logged("s ahead of this node's clock").await;
    let (code, output) = bank.json(&["transfer", "A", "B", "5"]).await;
    assert_eq!((code, &output["outcome"]), (0, &json!("approved")), "{output}");
}

#[tokio::test]
async fn a_signal_ends_a_node_in_order_and_its_data_stays() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    let output = bank.approved(&client, "A", "B", 5, Wait::Local).await;
    for signal in ["-TERM", "-INT"] {
        let node = bank.nodes.remove("A").unwrap();
        node.signal(signal);
        let (status, log) = node.ended().await;
        assert_eq!(status.code(), Some(0), "{log}");
        bank.run("A").await;
        bank.nodes["A"].logged("ready").await;
        let zombie = bank.nodes["A"].logged("starting").await;
        assert_eq!((&zombie["kind"], &zombie["fresh"]), (&json!("zombie"), &json!(false)));
    }
    bank.settled().await;
    let blocks = bank.chain("C").await;
    let entry = blocks.iter().flat_map(|block| block.runs()).flat_map(|run| run.entries()).next().unwrap();
    assert_eq!(entry.seq, output.seq);
}

#[tokio::test]
async fn a_new_bank_waits_for_all_nodes_unless_admission_is_forced() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    bank.run("A").await;
    bank.run("B").await;
    for (name, peer) in [("A", "B"), ("B", "A")] {
        let baby = bank.until(name, |status| status.peers_up.contains(&crate::common::bank::node(peer))).await;
        assert_eq!(baby.state, State::Baby, "C has not been heard");
    }
    let (code, reply) = bank.json(&["status"]).await;
    assert_eq!((code, &reply["nodes"]["C"]["state"]), (0, &json!("unreachable")), "{reply}");
    for (command, why) in [
        (
            &["transfer", "A", "B", "5"][..],
            "The bank has not started, because C cannot be reached. A new bank needs all nodes for its first start",
        ),
        (&["hold", "A", "B", "5"], "The bank has not started, because C cannot be reached."),
        (&["balance", "A"], "it starts only after it has connected to all other nodes; missing: C"),
    ] {
        let (code, reply) = bank.json(&[command, &["--deadline", "2s"]].concat()).await;
        let message = reply["error"]["message"].as_str().unwrap_or_default();
        assert!(code == 3 && message.contains(why), "{command:?}: {reply}");
    }
    bank.nodes["A"].logged("waiting for these peers to start").await;
    assert!(!bank.nodes["A"].log().contains("--force-admission"), "a normal first start needs no flag");
    for forced in ["--force-admission", "--force-admission=C"] {
        for name in ["A", "B"] {
            bank.kill(name).await;
            let arguments = [bank.arguments(name), vec![forced.to_owned()]].concat();
            bank.run_with(name, &arguments).await;
        }
        if forced == "--force-admission" {
            // A or B may have had another store before, and C may know this.
            let reply = bank.nodes["A"].logged("have not responded yet").await.to_string();
            assert!(reply.contains("--force-admission=NAME"), "{reply}");
            bank.until("A", |status| status.state == State::Baby).await;
        }
    }
    for name in ["A", "B"] {
        bank.ready(name).await;
    }
    bank.approved(&bank.client(), "A", "B", 5, Wait::Settled).await;
    bank.run("C").await;
    bank.all_ready().await;
}

#[tokio::test]
async fn a_founder_that_comes_after_a_change_of_members_is_let_in_by_the_operator() {
    for (late, others) in [("C", ["A", "B"]), ("A", ["B", "C"])] {
        let mut bank = Bank::prepared(Stores::Redb, 100).await;
        for name in others {
            let arguments = [bank.arguments(name), vec![format!("--force-admission={late}")]].concat();
            bank.run_with(name, &arguments).await;
        }
        for name in others {
            bank.ready(name).await;
        }
        bank.approved(&bank.client(), "B", late, 5, Wait::Settled).await;
        for command in [&["upgrade", "--without", late][..], &["members", "voters", "B"]] {
            let (code, reply) = bank.json(command).await;
            assert_eq!(code, 0, "{reply}");
        }

        bank.run(late).await;
        bank.nodes[late].logged(&format!("run paxbank members replace {late}")).await;
        let (code, reply) = bank.json(&["members", "replace", late, "--yes", "--deadline", "50s"]).await;
        assert_eq!(code, 0, "{reply}");
        bank.approved(&bank.client(), late, "B", 105, Wait::Settled).await;
    }
}

#[tokio::test]
async fn a_lost_store_is_replaced_although_one_node_still_lists_its_link() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let (code, reply) = bank.json(&["upgrade"]).await;
    assert_eq!(code, 0, "{reply}");

    // The end of the connection is stuck behind this settlement's messages, so C notices it only by a timeout.
    bank.set_between("A", "C", Way::Frozen);
    bank.approved(&bank.client(), "A", "B", 5, Wait::Settled).await;
    bank.kill("A").await;
    std::fs::remove_dir_all(bank.store_directory("A")).unwrap();
    bank.run("A").await;
    bank.until("B", |status| status.peers.values().any(|peer| peer.newcomer.is_some())).await;

    let heal = async {
        bank.until("C", |status| status.peers_up.len() == 1).await;
        bank.set_between("A", "C", Way::Open);
    };
    let ((code, reply), ()) = join(bank.json(&["members", "replace", "A", "--yes", "--deadline", "50s"]), heal).await;
    assert_eq!(code, 0, "{reply}");
    bank.approved(&bank.client(), "A", "B", 95, Wait::Settled).await;
}

#[tokio::test]
async fn one_transfer_can_be_followed_through_the_logs_of_all_nodes() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    bank.level = "debug";
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    let id = bank.client().new_id();
    let (code, output) = bank.json(&["transfer", "A", "B", "5", "--id", &id.to_string(), "--wait", "settled"]).await;
    assert_eq!((code, &output["id"]), (0, &json!(id.to_string())), "{output}");
    bank.settled().await;
    for name in NAMES {
        let settled = bank.nodes[name].logged("settled").await;
        assert_eq!(
            (&settled["id"], &settled["origin"], &settled["seq"]),
            (&json!(id.to_string()), &json!("A"), &json!("1"))
        );
    }
    for step in ["asked", "answered"] {
        let event = bank.nodes["A"].logged(step).await;
        assert_eq!(event["span"]["id"], json!(id.to_string()), "{event}");
    }
}

#[tokio::test]
async fn the_debug_log_has_the_code_of_a_refusal_but_not_the_note() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    bank.level = "debug";
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    assert_eq!(bank.json(&["freeze", "A"]).await.0, 0);

    let (_, refused) = bank.json(&["transfer", "A", "B", "5", "--note", "for-my-doctor"]).await;
    let id = refused["id"].as_str().unwrap();
    let answer =
        || bank.nodes["A"].log().lines().find(|line| line.contains(id) && line.contains("answered")).map(str::to_owned);
    bank.until("A", |_| answer().is_some()).await;

    let answer = answer().unwrap();
    assert!(answer.contains(r#""code":"frozen""#) && !answer.contains("Insufficient"), "{answer}");
    assert!(!bank.nodes["A"].log().contains("for-my-doctor"));
}

#[tokio::test]
async fn one_more_client_is_refused_as_busy_when_all_connections_wait_for_replies() {
    let mut bank = Bank::start(Stores::Redb, 10_000).await;
    let address = bank.nodes["A"].client_address.clone();
    for name in ["B", "C"] {
        bank.kill(name).await;
    }
    let mut clients = Vec::new();
    let refusal = loop {
        let mut client = TcpStream::connect(&address).await.unwrap();
        let hello = Call::new(1, CallBody::hello(None));
        drop(write_frame(&mut client, &hello).await);
        let limits = FrameLimits { bytes_max: 1 << 20, idle: PATIENCE, finish: PATIENCE };
        let reply: Reply = read_value(&mut client, &limits).await.unwrap();
        match reply.told {
            ReplyBody::Welcome(_) => {
                // This call waits, because nothing can be settled now.
                let id = TransferId::from(1 + clients.len() as u128);
                let transfers = vec![Transfer(id, account("A"), account("B"), Amount::new(1))];
                let ask = CallBody::Transfers { wait: Wait::Settled, within_ms: 240_000, transfers };
                write_frame(&mut client, &Call::new(2, ask)).await.unwrap();
                // Calls are processed in order. So after this response, the previous call is in progress.
                write_frame(&mut client, &Call::new(3, CallBody::Status)).await.unwrap();
                let reply: Reply = read_value(&mut client, &limits).await.unwrap();
                assert_eq!(reply.tag, 3);
                clients.push(client);
            }
            ReplyBody::Failed(failure) => break failure,
            other => panic!("{other:?}"),
        }
    };
    // Connections without a request have given up their slots.
    assert_eq!((clients.len(), refusal.code), (CLIENTS_MAX, FailureCode::Busy));
    for name in ["B", "C"] {
        bank.run(name).await;
    }
    bank.approved(&bank.client_of("B"), "B", "C", 5, Wait::Settled).await;
    drop(clients);
    bank.approved(&bank.client(), "A", "B", 5, Wait::Settled).await;
}

#[tokio::test]
async fn wrong_flags_are_named_with_what_to_do() {
    let busy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let busy = busy.local_addr().unwrap().to_string();
    let directory = tempfile::tempdir().unwrap();
    let store = format!("redb:{}", directory.path().display());
    let peers = ["--peer", "B=127.0.0.1:1", "--peer", "C=127.0.0.1:2"];
    let wrong: [(&[&str], &str); 7] = [
        (&["--peer", "B=127.0.0.1:1"], "a cluster has an odd number of nodes"),
        (&["--peer", "A=127.0.0.1:1", "--peer", "B=127.0.0.1:1"], "--peer A and --peer B both have the address"),
        (&["--peer", "B=127.0.0.1:1", "--peer", "B=127.0.0.1:2"], "--peer B is given twice"),
        (&["--peer", "B"], "a peer is NAME=HOST:PORT"),
        (&["--opening", "-5"], "is negative"),
        (&["--peer-listen", &busy], "cannot listen there"),
        (&["--client-listen", "0.0.0.0:0"], "--client-advertise"),
    ];
    for (flags, expected) in wrong {
        let mut arguments = vec!["--id", "A", "--store", &store];
        for (flag, value) in [("--peer-listen", "127.0.0.1:0"), ("--client-listen", "127.0.0.1:0")] {
            if !flags.contains(&flag) {
                arguments.extend([flag, value]);
            }
        }
        if !flags.contains(&"--peer") {
            arguments.extend(peers);
        }
        arguments.extend(flags);
        let arguments: Vec<String> = arguments.into_iter().map(str::to_owned).collect();
        let (code, log) = fails_to_start(&arguments).await;
        assert_eq!(code, Some(2), "{log}");
        assert!(log.contains(expected), "{expected:?} is not in {log}");
        assert!(!directory.path().join("A.redb").exists(), "nothing was created");
    }
}

#[tokio::test]
async fn a_log_filter_adds_to_the_default_and_an_invalid_one_is_an_error() {
    let alone: Vec<String> =
        ["--id", "A", "--store", "memory", "--peer-listen", "127.0.0.1:0", "--client-listen", "127.0.0.1:0"]
            .map(str::to_owned)
            .into();
    for level in ["", "some::target=debug", "info"] {
        let node = NodeProcess::start(&alone, level).await;
        node.logged("this bank has only one node").await;
        let (status, log) = node.terminate().await;
        assert_eq!(status.code(), Some(0), "{log}");
    }
    let (code, log) = fails_to_start_with(&alone, "paxos_banking=loud").await;
    assert_eq!(code, Some(2), "{log}");
    assert!(log.contains("RUST_LOG=paxos_banking=loud is not a valid filter"), "{log}");
}

#[tokio::test]
async fn another_banks_store_and_another_banks_node_are_refused() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    bank.kill("C").await;
    let mut richer = bank.arguments("C");
    richer.extend(["--opening".to_owned(), "999".to_owned()]);
    let position = richer.iter().position(|argument| argument == "100").unwrap();
    richer.drain(position - 1..=position);
    let (code, log) = fails_to_start(&richer).await;
    assert_eq!(code, Some(2), "{log}");
    assert!(log.contains("this store belongs to node C of bank"), "{log}");
    assert!(log.contains("opening total 300"), "what is there: {log}");
    assert!(log.contains("is configured for nodes A, B, C, opening total 2997"), "what was configured: {log}");
    // With a typo in its name, this is another node, for which the directory has no store.
    let mut mistyped = bank.arguments("C");
    let position = mistyped.iter().position(|argument| argument == "--id").unwrap();
    mistyped[position + 1] = "D".to_owned();
    mistyped.extend(["--peer".to_owned(), "C=127.0.0.1:1".to_owned(), "--peer".to_owned(), "E=127.0.0.1:2".to_owned()]);
    let node = NodeProcess::start(&mistyped, "info").await;
    node.logged("contains the store of C, but none of D").await;
    node.kill().await;
    std::fs::remove_dir_all(bank.store_directory("C")).unwrap();
    bank.run_with("C", &richer).await;
    bank.nodes["C"].logged("belongs to bank").await;
    bank.nodes["A"].logged("belongs to bank").await;
    let has_reason =
        |status: &Status| status.reason.as_ref().is_some_and(|text| text.matches("belongs to bank").count() == 2);
    let reason = bank.until("C", has_reason).await.reason.unwrap();
    assert!(reason.contains("missing: A (") && reason.contains("Compare --genesis, --opening and --peer"), "{reason}");
}

#[tokio::test]
async fn a_result_that_nobody_can_read_changes_neither_what_is_done_nor_the_exit_status() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let command = |arguments: &[&str]| {
        let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
        command.args(arguments).env("PAXBANK_NODES", bank.addresses());
        command
    };
    for form in ["human", "json"] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let refused = command(&["transfer", "A", "B", "5000", "--output", form]).stdout(writer).status().await.unwrap();
        assert_eq!(refused.code(), Some(1), "a refusal, not a success: {form}");
    }
    let file = bank.store_directory("A").join("transfers");
    std::fs::write(&file, "(A, B, 1)\n".repeat(50)).unwrap();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let run = command(&["run", file.to_str().unwrap()]).stdout(writer).status().await.unwrap();
    assert_eq!(run.code(), Some(0));
    let (_, output) = bank.json(&["balance", "A"]).await;
    assert_eq!(output["spendable"], json!(950), "all of the file");
}

#[tokio::test]
async fn a_run_writes_a_valid_history() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    let (file, first) = (path("transfers.txt"), path("first.jsonl"));
    std::fs::write(&file, "(A, B, 20)\n(B, A, 110)\n(A, C, 500)\n(C, C, 1)\n(C, A, 30)\n").unwrap();
    let (code, output) = bank.json(&["run", &file, "--history", &first]).await;
    assert_eq!((code, &output["approved"], &output["refused"]), (1, &json!(3), &json!(2)), "{output}");
    let (code, output) = bank.json(&["check-history", &first, "--complete"]).await;
    assert_eq!((code, &output["approved"], &output["refused"], &output["calls"]), (0, &json!(3), &json!(1), &json!(5)));
    let (code, output) = bank.json(&["run", &file, "--history", &first, "--yes"]).await;
    assert!(code == 2 && output["error"]["message"].as_str().unwrap().contains("must be a new file"), "{output}");
}
