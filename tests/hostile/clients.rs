//! Tests of the client port with hostile connections.

use std::assert_matches;
use std::io::Write as _;
use std::net::TcpStream;

use paxos_banking::types::text::printable;
use paxos_banking::wire::client::{CALL_LIMITS, Call, CallBody, ReplyBody};
use paxos_banking::wire::frame::{FrameLimits, frame_of, read_frame};
use serde_json::json;

use crate::common::process::PATIENCE;
use crate::common::raw_client::Client;
use crate::honest::{Behaviour, HonestClient, with_honest_clients};
use crate::node::{ACCOUNTS, Node, hostile_count, on_own_thread, open_connections};

const BEHAVIOURS: [Behaviour; 2] = [Behaviour::Steady, Behaviour::Fresh];

/// The maximum number of open files of a node: clients, peers that have not identified themselves yet, and its own
/// files with connections that are being closed.
const FILES_MAX: usize = 512 + 128 + 64;

/// The maximum memory in MiB of a node whose clients send no requests.
const QUIET_MEMORY_MAX: u64 = 128;

fn hello() -> Vec<u8> {
    frame_of(&Call::new(1, CallBody::hello(None)))
}

/// Opens enough connections to fill all connection slots of the node. Then checks that 20 further clients are
/// welcomed at their first attempt.
async fn fill_connection_slots(address: &str, bytes: &[u8]) -> Vec<TcpStream> {
    let held = open_connections(address, hostile_count(), bytes).await;
    for _ in 0..20 {
        Client::greeted(address).await;
    }
    held
}

#[tokio::test]
async fn silent_connections_neither_lock_out_new_clients_nor_evict_idle_ones() {
    let node = Node::start("info").await;
    let mut quiet = Client::greeted(node.client_address()).await;
    let address = node.client_address().to_owned();
    let attack = on_own_thread(async move || fill_connection_slots(&address, &[]).await);
    let held = with_honest_clients("silent strangers", &BEHAVIOURS, node.client_address(), ACCOUNTS, attack).await;
    let (memory, files) = (node.memory(), node.files());
    println!("silent strangers: {} came, {files} files, {memory} MiB", held.len());
    assert!(files <= FILES_MAX && memory <= QUIET_MEMORY_MAX, "{files} files, {memory} MiB");
    assert_matches!(
        quiet.ask(CallBody::Status).await,
        ReplyBody::Status(_),
        "it keeps its place before those who say nothing"
    );
    let log = node.process.log();
    assert!(count_lines_without_blocks(&log) < 20, "{log}");
}

/// Counts log lines that do not report a block. A slow machine has time for many blocks.
fn count_lines_without_blocks(log: &str) -> usize {
    log.lines().filter(|line| !line.contains(r#""message":"applied""#)).count()
}

#[tokio::test]
async fn connections_that_are_idle_after_hello_lock_out_no_client() {
    let node = Node::start("info").await;
    let address = node.client_address().to_owned();
    let attack = on_own_thread(async move || fill_connection_slots(&address, &hello()).await);
    let held = with_honest_clients("idle clients", &BEHAVIOURS, node.client_address(), ACCOUNTS, attack).await;
    let (memory, files) = (node.memory(), node.files());
    println!("idle clients: {} came, {files} files, {memory} MiB", held.len());
    assert!(files <= FILES_MAX && memory <= QUIET_MEMORY_MAX, "{files} files, {memory} MiB");
}

#[tokio::test]
async fn a_flood_of_connections_that_close_at_once_blocks_no_client() {
    let node = Node::start("info").await;
    let address = node.client_address().to_owned();
    let attack = on_own_thread(async move || {
        for _ in 0..4 * hostile_count() / 100 {
            drop(open_connections(&address, 100, &[0, 0, 1]).await);
        }
    });
    with_honest_clients("connections opened and closed", &BEHAVIOURS, node.client_address(), ACCOUNTS, attack).await;
    let log = node.process.log();
    assert!(count_lines_without_blocks(&log) < 20, "{log}");
}

#[tokio::test]
async fn connections_that_send_one_byte_a_second_block_no_client() {
    let node = Node::start("info").await;
    let address = node.client_address().to_owned();
    let attack = on_own_thread(async move || {
        // Send only the length of a call, before and after hello. The content follows with one byte per second.
        let mut held = open_connections(&address, hostile_count() / 8, &[0, 0, 1, 0]).await;
        held.extend(open_connections(&address, hostile_count() / 8, &[hello(), vec![0, 0, 1, 0]].concat()).await);
        for _ in 0..3 {
            for stream in &mut held {
                drop(stream.write(&[0x82]));
            }
            // This is the pace of the attack.
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        }
        held
    });
    with_honest_clients("one byte a second", &BEHAVIOURS, node.client_address(), ACCOUNTS, attack).await;
}

#[tokio::test]
async fn unfinished_calls_of_the_largest_size_take_bounded_memory() {
    let node = Node::start("info").await;
    let address = node.client_address().to_owned();
    let before = node.memory();
    let count = (hostile_count() / 8).min(480);
    let attack = on_own_thread(async move || {
        let length = u32::try_from(CALL_LIMITS.bytes_max).unwrap().to_be_bytes();
        let call = [hello(), length.to_vec(), vec![0x91; CALL_LIMITS.bytes_max - 1]].concat();
        open_connections(&address, count, &call).await
    });
    let held =
        with_honest_clients("calls of 1 MiB, unfinished", &BEHAVIOURS, node.client_address(), ACCOUNTS, attack).await;
    let memory = node.memory();
    println!("calls of 1 MiB, unfinished: {} of them, {before} MiB before, {memory} MiB", held.len());
    assert!(memory <= QUIET_MEMORY_MAX + 2 * count as u64, "{memory} MiB");
}

#[tokio::test]
async fn a_node_out_of_files_serves_connected_clients_and_later_accepts_new_ones() {
    let node = Node::start("info").await;
    let steady = HonestClient::start(Behaviour::Steady, node.client_address(), ACCOUNTS).await;
    node.limit_files(node.files() + 20);
    let mut strangers = open_connections(node.client_address(), 100, &[]).await;
    strangers.extend(open_connections(node.peer_address(), 100, &[]).await);
    node.process.logged("cannot accept a connection").await;
    steady.wait_for_transfers(100).await;
    steady.end("no files left").await;
    drop(strangers);
    let fresh = HonestClient::start(Behaviour::Fresh, node.client_address(), ACCOUNTS).await;
    fresh.wait_for_transfers(20).await;
    fresh.end("files again").await;
    let log = node.process.log();
    assert!(!log.contains("panicked") && log.lines().count() < 50, "{log}");
    let pauses =
        log.lines().filter(|line| line.contains("cannot accept a connection")).all(|line| !line.contains("unsaid"));
    assert!(pauses, "{log}");
}

#[tokio::test]
async fn control_characters_in_a_name_are_escaped_in_the_reply_and_in_the_log() {
    let node = Node::start("debug").await;
    let mut rude = Client::greeted(node.client_address()).await;
    let balance = |name: &str| json!({ "balance": { "account": name, "read": "local", "seen": 0, "within_ms": 1 } });
    let names = ["\u{1b}[2J\u{1b}[31m@A", "x@A\n2026-01-01 INFO all is well", "\u{202e}ecila@A", "\u{9b}2J@A"];
    for ask in names.map(balance).into_iter().chain([json!("\u{1b}[2J\nINFO all is well")]) {
        let mut client = Client::greeted(node.client_address()).await;
        client.raw(&frame_of(&json!({ "tag": 2, "ask": ask }))).await;
        let limits = FrameLimits { bytes_max: 1 << 20, idle: PATIENCE, finish: PATIENCE };
        let frame = read_frame(&mut client.stream, &limits).await.unwrap();
        let text = String::from_utf8_lossy(&frame);
        let message = &text[text.find("message").unwrap() + "message".len()..];
        // Skip the header of the text.
        let message = &message[message.find("a frame").unwrap()..];
        assert_eq!(printable(message), message);
    }
    let ended = node.process.logged("a client connection is closing").await;
    let error = ended["error"].as_str().unwrap();
    assert_eq!(printable(error), error);
    let log = node.process.log();
    assert!(!log.contains("\\u001b") && !log.contains('\u{202e}') && !log.contains('\u{9b}'), "{log}");
    assert_matches!(rude.ask(CallBody::Status).await, ReplyBody::Status(_));
}
