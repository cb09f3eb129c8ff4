//! Scripted nodes over real sockets.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use paxos_banking::client::{Client, ClientOptions};
use paxos_banking::ledger::{AccountState, Answer, Approval, Genesis, PartBalance, Request, Wait, WholeBalance};
use paxos_banking::types::{AccountId, Amount, Hash, Height, NodeId, Seq, Unit};
use paxos_banking::wire::client::{
    CALL_LIMITS, CLIENT_PROTOCOL_NEWEST, CLIENT_PROTOCOL_VERSION, Call, CallBody, Condition, Failure, FailureCode,
    Known, PeerStatuses, Reply, ReplyBody, State, Status, Transfer, TransferOutcome, Welcome,
};
use paxos_banking::wire::frame::{read_value, write_frame};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

use crate::common::ports::free_address;

/// Reactions of a node to a call.
pub enum Act {
    /// Answers the call.
    Send(ReplyBody),
    /// Sends an answer with this tag.
    SendTo(u64, ReplyBody),
    /// Sends raw bytes.
    Raw(Vec<u8>),
    /// Closes the connection.
    Close,
}

type Script = Arc<Mutex<dyn FnMut(&Call) -> Vec<Act> + Send>>;

/// A bank with a port for each node. Nodes follow their scripts after they are started.
pub struct Bank {
    pub genesis: Genesis,
    pub homes: BTreeMap<NodeId, Option<String>>,
    listeners: BTreeMap<NodeId, TcpListener>,
}

/// A node that runs until it is dropped.
pub struct Node {
    pub address: String,
    pub calls: Arc<Mutex<Vec<CallBody>>>,
    task: AbortHandle,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Node {
    /// Returns the number of connections so far.
    pub fn hellos(&self) -> usize {
        self.calls.lock().unwrap().iter().filter(|ask| matches!(ask, CallBody::Hello { .. })).count()
    }

    /// Returns the transfers of each call so far.
    pub fn transfers(&self) -> Vec<Vec<Transfer>> {
        self.calls.lock().unwrap().iter().filter_map(transfers_in).collect()
    }
}

/// Returns the transfers of a call that makes payments, in whichever form.
pub fn transfers_in(ask: &CallBody) -> Option<Vec<Transfer>> {
    match ask {
        CallBody::Transfers { transfers, .. } | CallBody::Pay { transfers, .. } => Some(transfers.clone()),
        CallBody::Order { legs, .. } => Some(legs.iter().flat_map(|leg| leg.transfers.clone()).collect()),
        _ => None,
    }
}

pub fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

pub fn genesis() -> Genesis {
    Genesis::with_equal_openings(["A", "B", "C"].map(node), Amount::new(100)).unwrap()
}

impl Bank {
    /// Reserves ports for A, B and C. Nobody answers there before [`Bank::start`].
    pub async fn new() -> Self {
        let (mut homes, mut listeners) = (BTreeMap::new(), BTreeMap::new());
        for name in ["A", "B", "C"].map(node) {
            let listener = TcpListener::bind(free_address()).await.unwrap();
            homes.insert(name, Some(listener.local_addr().unwrap().to_string()));
            listeners.insert(name, listener);
        }
        Self { genesis: genesis(), homes, listeners }
    }

    pub fn address(&self, name: &str) -> String {
        self.homes[&node(name)].clone().unwrap()
    }

    /// Closes the port of a node that is not started.
    pub fn close(&mut self, name: &str) {
        self.listeners.remove(&node(name));
    }

    pub fn welcome(&self, name: &str) -> Welcome {
        let cluster = self.genesis.id();
        Welcome {
            version: CLIENT_PROTOCOL_VERSION,
            newest: CLIENT_PROTOCOL_NEWEST,
            steady_ms: 0,
            node: node(name),
            cluster,
            homes: self.homes.clone(),
            heirs: BTreeMap::new(),
            unit: Some(Unit::NONE),
        }
    }

    /// Starts a node that answers `hello`, `status` and `recall` itself. `script` answers all other calls.
    pub fn start(&mut self, name: &str, script: impl FnMut(&Call) -> Vec<Act> + Send + 'static) -> Node {
        let welcome = self.welcome(name);
        self.start_as(name, welcome, script)
    }

    /// Like [`Bank::start`], with another greeting.
    pub fn start_as(
        &mut self,
        name: &str,
        welcome: Welcome,
        mut script: impl FnMut(&Call) -> Vec<Act> + Send + 'static,
    ) -> Node {
        let listener = self.listeners.remove(&node(name)).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let status = status(welcome.node, &welcome);
        let whole = move |call: &Call| match &call.ask {
            CallBody::Hello { .. } => vec![Act::Send(ReplyBody::Welcome(welcome.clone()))],
            CallBody::Status => vec![Act::Send(ReplyBody::Status(status.clone()))],
            CallBody::Recall { ids } => vec![Act::Send(ReplyBody::Recalled {
                condition: Condition::Ready,
                peers_up: [].into(),
                voters: [].into(),
                known: vec![Known::New; ids.len()],
            })],
            _ => script(call),
        };
        run(listener, address, Arc::new(Mutex::new(whole)))
    }

    /// Starts a node whose script answers all calls, including the greeting.
    pub fn start_bare(&mut self, name: &str, script: impl FnMut(&Call) -> Vec<Act> + Send + 'static) -> Node {
        let listener = self.listeners.remove(&node(name)).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        run(listener, address, Arc::new(Mutex::new(script)))
    }
}

pub fn status(node: NodeId, welcome: &Welcome) -> Status {
    Status {
        levels: None,
        peers: PeerStatuses::new(),
        heirs: BTreeMap::new(),
        voteless: None,
        access: None,
        node,
        state: State::Ready,
        reason: None,
        height: Height(0),
        tip: welcome.cluster,
        log: Some(0),
        ballot: None,
        peers_up: [].into(),
        store: "memory".to_owned(),
        behind: 0,
        homes: welcome.homes.clone(),
        program: None,
        clock_ms: None,
        writes: None,
    }
}

fn run(listener: TcpListener, address: String, script: Script) -> Node {
    let calls = Arc::new(Mutex::new(Vec::new()));
    let recorded = calls.clone();
    let task = tokio::spawn(async move {
        // This set is dropped together with the task, which closes all connections.
        let mut connections = JoinSet::new();
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            connections.spawn(serve(stream, script.clone(), recorded.clone()));
        }
    });
    Node { address, calls, task: task.abort_handle() }
}

async fn serve(mut stream: TcpStream, script: Script, calls: Arc<Mutex<Vec<CallBody>>>) {
    while let Ok(call) = read_value::<Call>(&mut stream, &CALL_LIMITS).await {
        calls.lock().unwrap().push(call.ask.clone());
        let acts = (script.lock().unwrap())(&call);
        for act in acts {
            let sent = match act {
                Act::Send(told) => write_frame(&mut stream, &Reply::new(call.tag, told)).await,
                Act::SendTo(tag, told) => write_frame(&mut stream, &Reply::new(tag, told)).await,
                Act::Raw(bytes) => stream.write_all(&bytes).await,
                Act::Close => return,
            };
            if sent.is_err() {
                return;
            }
        }
    }
}

/// Creates a client that waits long for each answer, because the machine may be busy.
pub fn client<const N: usize>(addresses: [&String; N]) -> Client {
    client_with(addresses, Duration::from_secs(30))
}

/// Creates a client that retries soon, for nodes that do not answer.
pub fn hasty_client<const N: usize>(addresses: [&String; N]) -> Client {
    client_with(addresses, Duration::from_secs(1))
}

fn client_with<const N: usize>(addresses: [&String; N], try_within: Duration) -> Client {
    let options = ClientOptions {
        connect_within: Duration::from_secs(10),
        try_within,
        retry_delay_min: Duration::from_millis(2),
        retry_delay_max: Duration::from_millis(20),
        ..ClientOptions::default()
    };
    Client::new(addresses, options).unwrap()
}

pub fn request(client: &Client, from: &str, to: &str, amount: u64) -> Request {
    let (from, to, amount) = (from.parse().unwrap(), to.parse().unwrap(), Amount::new(amount));
    Request { id: client.new_id(), from, to, amount, wait: Wait::Local }
}

pub fn approved(origin: &str, seq: u64, height: Option<u64>) -> Answer {
    Answer::Approved(Approval { origin: node(origin), seq: Seq(seq), height: height.map(Height) })
}

/// Gives the same answer to all transfers of a call, or to its opening.
pub fn all(call: &Call, answer: &Answer) -> Act {
    let count = match &call.ask {
        CallBody::Transfers { transfers, .. } | CallBody::Pay { transfers, .. } => transfers.len(),
        CallBody::Order { legs, .. } => legs.len(),
        CallBody::Open { .. } => 1,
        _ => panic!("transfers or an opening are expected, not {call:?}"),
    };
    Act::Send(ReplyBody::Outcomes(
        (0..count).map(|n| TransferOutcome::new(n.try_into().unwrap(), answer.clone())).collect(),
    ))
}

/// Answers each transfer of a call as `answer` says, or leaves it undecided. Rejects calls that make no payments.
pub fn each(call: &Call, answer: impl Fn(&Transfer) -> Option<Answer>) -> Vec<Act> {
    let Some(transfers) = transfers_in(&call.ask) else { return vec![failed(FailureCode::BadCall)] };
    let outcome =
        |(n, transfer): (usize, &Transfer)| Some(TransferOutcome::new(n.try_into().unwrap(), answer(transfer)?));
    let outcomes: Vec<_> = transfers.iter().enumerate().filter_map(outcome).collect();
    if outcomes.is_empty() { vec![] } else { vec![Act::Send(ReplyBody::Outcomes(outcomes))] }
}

/// Returns the balance of an account that has money only at its home, as that home reports it at height 2.
pub fn whole_balance(account: AccountId, spendable: u64, settled: u64) -> WholeBalance {
    let mut part = PartBalance::new(account, account.home(), Amount::new(settled), Amount::ZERO, Seq(0));
    part.amount = Amount::new(spendable);
    part.spendable = Some(part.amount);
    WholeBalance::new(account, Height(2), AccountState::Open, vec![part])
}

pub fn failed(code: FailureCode) -> Act {
    Act::Send(ReplyBody::Failed(Failure::new(code, "as the script wants it")))
}

/// Returns the id of another bank.
pub fn other_cluster() -> Hash {
    Hash::from_bytes([7; 32])
}
