//! A client that sends calls and bytes as a test gives them, without the client library.

use std::collections::BTreeMap;
use std::time::Duration;

use paxos_banking::ledger::{Answer, Wait};
use paxos_banking::types::codec;
use paxos_banking::types::{Amount, NodeId, TransferId};
use paxos_banking::wire::FrameError;
use paxos_banking::wire::client::{Call, CallBody, Reply, ReplyBody, State, Status, Transfer};
use paxos_banking::wire::frame::{FrameLimits, frame_of, read_frame};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpStream, ToSocketAddrs};

/// The time limit of a test. It is longer than any step takes.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// A connection on which a test can send anything.
pub struct Client {
    pub stream: TcpStream,
    tag: u64,
    /// The node that has answered the greeting.
    home: Option<NodeId>,
}

impl Client {
    pub async fn connect(to: impl ToSocketAddrs) -> Self {
        Self { stream: TcpStream::connect(to).await.unwrap(), tag: 0, home: None }
    }

    /// Connects, and sends a greeting.
    pub async fn greeted(to: impl ToSocketAddrs) -> Self {
        let mut client = Self::connect(to).await;
        let told = client.ask(CallBody::hello(None)).await;
        let ReplyBody::Welcome(welcome) = told else { panic!("{told:?}") };
        client.home = Some(welcome.node);
        client
    }

    pub async fn send(&mut self, ask: CallBody) -> u64 {
        self.tag += 1;
        self.stream.write_all(&frame_of(&Call::new(self.tag, ask))).await.unwrap();
        self.tag
    }

    pub async fn ask(&mut self, ask: CallBody) -> ReplyBody {
        let tag = self.send(ask).await;
        let reply = self.reply().await.unwrap();
        assert_eq!(reply.tag, tag);
        reply.told
    }

    /// Returns the outcomes of a call by index. They may arrive in several replies.
    pub async fn outcomes(&mut self, tag: u64, count: usize) -> BTreeMap<u32, Answer> {
        let mut outcomes = BTreeMap::new();
        while outcomes.len() < count {
            let Reply { tag: reply_tag, told, .. } = self.reply().await.unwrap();
            let ReplyBody::Outcomes(batch) = told else { panic!("{told:?}") };
            assert_eq!(reply_tag, tag);
            for outcome in batch {
                let (index, home) = (outcome.index(), self.home.expect("after a hello"));
                assert_eq!(outcomes.insert(index, outcome.answer(home).unwrap()), None, "told once");
            }
        }
        outcomes
    }

    pub async fn reply(&mut self) -> Result<Reply, FrameError> {
        let limits = FrameLimits { bytes_max: 16 << 20, idle: PATIENCE, finish: PATIENCE };
        Ok(codec::decode(&read_frame(&mut self.stream, &limits).await?)?)
    }

    /// Sends raw bytes. The node may close the connection meanwhile.
    pub async fn raw(&mut self, bytes: &[u8]) {
        drop(self.stream.write_all(bytes).await);
    }

    /// Reads until the node closes the connection. Panics if it stays open.
    pub async fn until_closed(&mut self) -> Vec<Reply> {
        let mut replies = Vec::new();
        loop {
            match self.reply().await {
                Ok(reply) => replies.push(reply),
                Err(FrameError::Closed | FrameError::Io(_)) => return replies,
                Err(error) => panic!("{error}"),
            }
        }
    }

    pub async fn status(&mut self) -> Status {
        match self.ask(CallBody::Status).await {
            ReplyBody::Status(status) => status,
            other => panic!("{other:?}"),
        }
    }

    /// Waits until the node serves clients.
    pub async fn until_ready(&mut self) {
        self.until(|status| status.state == State::Ready).await;
    }

    /// Waits for a status that matches, and returns it.
    pub async fn until(&mut self, wanted: impl Fn(&Status) -> bool) -> Status {
        let began = tokio::time::Instant::now();
        loop {
            let status = self.status().await;
            if wanted(&status) {
                return status;
            }
            assert!(began.elapsed() < PATIENCE, "still {status:?}");
            tokio::task::yield_now().await;
        }
    }
}

pub fn id(number: u128) -> TransferId {
    number.into()
}

/// Creates a call of transfers. Each has the number of its id, its debit and credit accounts, and its amount.
pub fn transfers(wait: Wait, within_ms: u64, transfers: &[(u128, &str, &str, u64)]) -> CallBody {
    let transfer = |(number, from, to, amount): &(u128, &str, &str, u64)| {
        Transfer(id(*number), from.parse().unwrap(), to.parse().unwrap(), Amount::new(*amount))
    };
    CallBody::Transfers { wait, within_ms, transfers: transfers.iter().map(transfer).collect() }
}
