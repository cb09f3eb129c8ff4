//! Honest clients, which measure the effects of an attack.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use paxos_banking::client::{Client, ClientOptions, Outcome};
use paxos_banking::ledger::{Request, Wait};
use paxos_banking::types::Amount;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use crate::common::bank::account;
use crate::common::orders::send_request;
use crate::common::process::PATIENCE;

/// The time limit of every transfer on an open connection.
const DEADLINE: Duration = Duration::from_secs(10);

/// The number of transfers that each client makes at the peak of an attack.
const TRANSFERS_AT_PEAK: usize = 50;

/// Behaviour of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behaviour {
    /// Keeps its connection.
    Steady,
    /// Opens a new connection for each transfer.
    Fresh,
    /// Keeps its connection, and waits until each transfer is settled.
    Settled,
}

/// A client that makes transfers continuously, one after the other.
pub struct HonestClient {
    behaviour: Behaviour,
    count: Arc<(AtomicUsize, Notify)>,
    is_stopped: Arc<AtomicBool>,
    durations: JoinHandle<Vec<Duration>>,
}

impl HonestClient {
    /// Starts a client that moves 1 back and forth between two accounts of the node at `address`. Returns after the
    /// first transfer.
    pub async fn start(behaviour: Behaviour, address: &str, accounts: [&'static str; 2]) -> Self {
        let count = Arc::new((AtomicUsize::new(0), Notify::new()));
        let is_stopped = Arc::new(AtomicBool::new(false));
        let durations = tokio::spawn(pay(behaviour, address.to_owned(), accounts, count.clone(), is_stopped.clone()));
        let honest = Self { behaviour, count, is_stopped, durations };
        honest.wait_for_transfers(1).await;
        honest
    }

    /// Waits for this number of further transfers.
    pub async fn wait_for_transfers(&self, more: usize) {
        let (count, made) = &*self.count;
        let until = count.load(Ordering::Relaxed) + more;
        let wait = async {
            loop {
                let next = made.notified();
                if count.load(Ordering::Relaxed) >= until {
                    return;
                }
                next.await;
            }
        };
        assert!(timeout(PATIENCE, wait).await.is_ok(), "an honest client ({:?}) comes to nothing", self.behaviour);
    }

    /// Stops the client. Checks that all transfers were approved in time, and prints their durations.
    pub async fn end(self, label: &str) {
        self.is_stopped.store(true, Ordering::Relaxed);
        let mut durations = self.durations.await.unwrap();
        durations.sort();
        let quantile_ms =
            |thousandth: usize| durations[(durations.len() - 1) * thousandth / 1_000].as_secs_f64() * 1_000.0;
        println!(
            "{label}: {:?}, {} transfers, p50 {:.1} ms, p99 {:.1} ms, longest {:.1} ms",
            self.behaviour,
            durations.len(),
            quantile_ms(500),
            quantile_ms(990),
            quantile_ms(1_000)
        );
    }
}

/// Runs an attack while honest clients make transfers. They also have to make some at its peak. Returns the result of
/// the attack, such as its open connections.
pub async fn with_honest_clients<T>(
    label: &str,
    behaviours: &[Behaviour],
    address: &str,
    accounts: [&'static str; 2],
    attack: impl Future<Output = T>,
) -> T {
    let mut honest = Vec::new();
    for behaviour in behaviours {
        honest.push(HonestClient::start(*behaviour, address, accounts).await);
    }
    let held = attack.await;
    for honest in &honest {
        honest.wait_for_transfers(TRANSFERS_AT_PEAK).await;
    }
    for honest in honest {
        honest.end(label).await;
    }
    held
}

async fn pay(
    behaviour: Behaviour,
    address: String,
    [one, other]: [&'static str; 2],
    count: Arc<(AtomicUsize, Notify)>,
    is_stopped: Arc<AtomicBool>,
) -> Vec<Duration> {
    let connect = || Client::new([address.clone()], ClientOptions::default()).unwrap();
    let mut client = connect();
    let mut durations = Vec::new();
    let mut ways = [(one, other), (other, one)].into_iter().cycle();
    while !is_stopped.load(Ordering::Relaxed) {
        if behaviour == Behaviour::Fresh {
            client = connect();
        }
        let wait = if behaviour == Behaviour::Settled { Wait::Settled } else { Wait::Local };
        let (from, to) = ways.next().unwrap();
        let request =
            Request { id: client.new_id(), from: account(from), to: account(to), amount: Amount::new(1), wait };
        let began = Instant::now();
        // A new connection queues behind thousands of hostile ones. How long that takes depends on the machine's load.
        let deadline = if behaviour == Behaviour::Fresh { PATIENCE } else { DEADLINE };
        let outcome = send_request(&client, request, deadline).await.unwrap();
        durations.push(began.elapsed());
        assert_matches!(outcome, Outcome::Approved(_), "{behaviour:?}: {outcome:?}");
        count.0.fetch_add(1, Ordering::Relaxed);
        count.1.notify_waiters();
    }
    durations
}
