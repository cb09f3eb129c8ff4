//! Runs real processes with real sockets and stores, and injects many kinds of faults at once. `paxbank check-history`
//! then compares all answers to clients with the bank.
//!
//! The first test uses proxies between the nodes, which needs no privileges. If network namespaces are available,
//! another test uses a network that loses packets.
//!
//! `NEMESIS_SECONDS` sets the duration of the faults, and `NEMESIS_SEED` their order. A seed does not repeat a run
//! exactly, because the processes are real. `NEMESIS_HISTORY` names a file in which the history is kept.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]

#[path = "../common/mod.rs"]
mod common;

mod clients;
mod faults;
mod judge;
mod machine;
mod namespaces;
mod network;
mod tills;

use paxos_banking::entropy::Entropy;

use common::bank::{Bank, NAMES};
use common::preload::PreloadedLibrary;
use common::process::Place;
use judge::{Run, run_under_faults};
use machine::Machine;

#[tokio::test]
async fn answers_to_clients_match_the_bank_under_every_fault() {
    let run = Run::from_env(20);
    let mut entropy = Entropy::from_seed(run.seed);
    let preload = PreloadedLibrary::new();
    // There is at least one node with each kind of store.
    let odd = NAMES[usize::try_from(entropy.below(3)).unwrap()];
    let one = entropy.below(2) == 0;
    let on_redis: Vec<&str> = NAMES.into_iter().filter(|name| (*name == odd) == one).collect();
    let mut bank = Bank::prepared_on(&on_redis, 1_000).await;
    let place = |name| Place { environment: preload.environment(name), ..Place::default() };
    bank.places = NAMES.map(|name| (name, place(name))).into();
    for name in NAMES {
        bank.run(name).await;
    }
    println!("{on_redis:?} on a Redis");
    let machine = run_under_faults(Machine { bank, preload, ended: 0 }, &run, entropy).await;
    println!("{} nodes ended by themselves", machine.ended);
}
