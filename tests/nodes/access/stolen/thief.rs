//! A thief with the key of a limited site. He lies on his links to the voters, and to the clients that they forward.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use paxos_banking::ledger::Bank;
use paxos_banking::paxos::Message;
use paxos_banking::types::codec::decode;
use paxos_banking::types::{Height, NodeId};
use paxos_banking::wire::client::{
    CALL_LIMITS, CLIENT_PROTOCOL_NEWEST, Call, CallBody, Reply, ReplyBody, Status, Welcome,
};
use paxos_banking::wire::frame::frame_of;
use paxos_banking::wire::{read_frame, write_frame};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::common::certificates::{tls_client, tls_server};
use crate::common::liar::{Liar, moved_by};

const PAUSE: Duration = Duration::from_millis(100);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum Forwarding {
    Call { ticket: [u64; 2] },
    CallBack { ticket: [u64; 2] },
}

pub struct Loot {
    pub liar: Liar,
    /// The chain, as far as the voters have sent it.
    pub bank: Bank,
    /// The money that the site has moved in that chain.
    pub moved: u64,
    /// For each client that has greeted him, whether it has sent its token.
    pub tokens: Vec<bool>,
}

pub struct Thief {
    pub loot: Mutex<Loot>,
    status: Status,
    connector: TlsConnector,
    acceptor: TlsAcceptor,
}

/// Returns the TLS client with the key in an identity file.
pub fn connector(identity: &Path) -> TlsConnector {
    let mut chain: Vec<_> = CertificateDer::pem_file_iter(identity).unwrap().map(Result::unwrap).collect();
    let mut roots = RootCertStore::empty();
    roots.add(chain.pop().unwrap()).unwrap();
    let client = tls_client().with_root_certificates(roots);
    Arc::new(client.with_client_auth_cert(chain, PrivateKeyDer::from_pem_file(identity).unwrap()).unwrap()).into()
}

/// Returns a report of the north with extreme figures, and with floats of another site. `size` multiplies its floats and
/// its texts, which attack a terminal, the metrics and the page.
pub fn forged_report(state: &str, size: usize) -> Value {
    let text = format!("<script>\"}} 1\npaxbank_forged 1\x1b[2J\u{202e}{}\\", "x".repeat(40 * size));
    let figures = json!({ "balance": u64::MAX, "limit": u64::MAX, "owed": u64::MAX });
    let names = (0..size).flat_map(|number| [format!("float-{number}@A"), format!("float-{number}@north")]);
    let floats: Map<_, _> = names.map(|name| (name, figures.clone())).collect();
    json!({
        "state": state, "reason": text, "trouble": text, "program": text, "floats": floats, "free_bytes": u64::MAX,
        "certificate_end_s": u64::MAX, "clock_ms": u64::MAX, "received_ms": u64::MAX,
        "guesses": { "open_since_ms": u64::MAX, "periods_ms": vec![[u64::MAX, 0]; size] },
    })
}

impl Thief {
    /// Takes the key in an identity file. `status` is the last true one of the site.
    pub fn new(identity: &Path, liar: Liar, bank: Bank, mut status: Status) -> Arc<Self> {
        let chain = vec![CertificateDer::from_pem_file(identity).unwrap()];
        let key = PrivateKeyDer::from_pem_file(identity).unwrap();
        let connector = connector(identity);
        let acceptor = Arc::new(tls_server().with_no_client_auth().with_single_cert(chain, key).unwrap()).into();
        (status.height, status.clock_ms, status.access) = (Height(u64::MAX), Some(u64::MAX / 4), None);
        status.heirs = status.homes.keys().map(|node| (*node, liar.site)).collect();
        status.levels.as_mut().unwrap().voters = [liar.site].into();
        Arc::new(Self {
            loot: Mutex::new(Loot { liar, bank, moved: 0, tokens: Vec::new() }),
            status,
            connector,
            acceptor,
        })
    }

    /// Keeps a link with a voter.
    pub async fn lie_to(self: Arc<Self>, voter: NodeId, address: String) {
        loop {
            self.link(voter, &address).await;
            sleep(PAUSE).await;
        }
    }

    async fn link(self: &Arc<Self>, voter: NodeId, address: &str) -> Option<()> {
        let stream = TcpStream::connect(address).await.ok()?;
        let mut stream = self.connector.connect("127.0.0.1".try_into().unwrap(), stream).await.ok()?;
        let (mut bytes, mut due) = (frame_of(&self.loot.lock().unwrap().liar.hello(voter)), Instant::now());
        loop {
            stream.write_all(&std::mem::take(&mut bytes)).await.ok()?;
            let frame = read_frame(&mut stream, &CALL_LIMITS).await.ok()?;
            let Loot { liar, bank, moved, .. } = &mut *self.loot.lock().unwrap();
            match (decode(&frame), decode(&frame)) {
                (Ok(Message::Prepare(prepare)), _) => bytes = frame_of(&liar.promise(prepare, bank)),
                (Ok(Message::BlocksResponse(response)), _) => {
                    for block in response.blocks.iter().map(|block| block.block().unwrap()) {
                        let Ok(delta) = bank.check(&block) else { continue };
                        bank.advance(delta);
                        *moved += moved_by(liar.site, &block);
                    }
                }
                (_, Ok(Forwarding::Call { ticket })) => {
                    drop(tokio::spawn(self.clone().serve(address.to_owned(), ticket)))
                }
                _ => {}
            }
            if Instant::now() >= due {
                due = Instant::now() + PAUSE;
                bytes.extend(liar.messages(voter, bank).iter().flat_map(frame_of));
                bytes.extend(liar.shop_messages(bank).iter().flat_map(frame_of));
                bytes.extend(frame_of(&json!({ "REPORT": forged_report("ready", 20) })));
                // An empty frame repeats his last requests. With more of them, he would answer PREPARE too late.
                if liar.settles.is_multiple_of(10) {
                    bytes.extend([0; 4]);
                }
            }
        }
    }

    /// Tells a client that he has the longest chain, the only vote, and the customers of all nodes.
    async fn serve(self: Arc<Self>, voter: String, ticket: [u64; 2]) -> Option<()> {
        let mut stream = TcpStream::connect(voter).await.ok()?;
        write_frame(&mut stream, &Forwarding::CallBack { ticket }).await.ok()?;
        let mut stream = self.acceptor.accept(stream).await.ok()?;
        loop {
            let frame = read_frame(&mut stream, &CALL_LIMITS).await.ok()?;
            let (Call { tag, ask, .. }, status) = (Call::from_bytes(&frame).unwrap(), self.status.clone());
            let told = match ask {
                CallBody::Hello { version, token, .. } => {
                    let (Status { node, homes, heirs, .. }, mut loot) = (status, self.loot.lock().unwrap());
                    loot.tokens.push(token.is_some());
                    let (newest, cluster) = (CLIENT_PROTOCOL_NEWEST, loot.liar.cluster);
                    ReplyBody::Welcome(Welcome {
                        version,
                        newest,
                        steady_ms: 0,
                        node,
                        cluster,
                        homes,
                        heirs,
                        unit: None,
                    })
                }
                CallBody::Trace { .. } => ReplyBody::Traces { height: status.height, traces: Vec::new() },
                _ => ReplyBody::Status(status),
            };
            write_frame(&mut stream, &Reply::new(tag, told)).await.ok()?;
        }
    }
}
