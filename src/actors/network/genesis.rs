//! Gives a new shop (a site without a vote) the genesis of its bank, and the addresses of the voters (D4).
//!
//! The shop knows only the cluster id and one peer. It sends GENESIS_REQUEST in place of a HELLO, and gets the genesis
//! in parts. If the bank was restored since the shop got its settings, it also gets the present id.

use std::collections::BTreeMap;
use std::sync::Arc;

use actix::{Addr, Context, Handler, Message as ActixMessage};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use super::connection::{Connection, Ended, REASON_MAX};
use super::frames::{Errand, VoterSettings};
use super::settings::{VoterAddresses, addresses_in};
use super::{NetworkTiming, TcpNetwork};
use crate::ledger::Genesis;
use crate::ledger::lineage::may_descend_from;
use crate::paxos::Refused;
use crate::types::text::brief;
use crate::types::{Hash, NodeId, codec};
use crate::wire::FrameError;
use crate::wire::access::Access;

/// Size of the chunks of a genesis, which may have millions of accounts.
const CHUNK_BYTES: usize = 1 << 20;

/// Size of the largest genesis that is fetched.
const GENESIS_BYTES_MAX: usize = 1 << 30;

/// A frame of the answer to GENESIS_REQUEST.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum GenesisFrame {
    GenesisPart { bytes: ByteBuf },
    GenesisEnd(GenesisEnd),
    Refused(Refused),
}

#[derive(Serialize, Deserialize)]
struct GenesisEnd {
    voters: BTreeMap<NodeId, String>,
    /// The id of the bank, if the request has named an earlier one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restored: Option<Hash>,
}

/// Fetches the genesis of the bank `cluster` for the node `me` from a peer.
///
/// The cluster id is the hash of the genesis, so it proves that the genesis is the right one. The id of a restored bank
/// only rules out mistakes. But no other genesis leads to its restore block, without which no node is admitted (B2,
/// B3).
pub(crate) async fn fetch_genesis(
    me: NodeId,
    cluster: Hash,
    peer: NodeId,
    address: &str,
    access: Option<&Access>,
) -> Result<(Genesis, VoterAddresses), NotFetched> {
    let mut connection = Connection::dial(peer, address, access, true, NetworkTiming::default()).await?;
    connection.send(&Errand::GenesisRequest { node: me, cluster }).await?;
    let mut all = Vec::new();
    let GenesisEnd { voters, restored } = loop {
        match connection.read().await? {
            GenesisFrame::GenesisPart { bytes } if all.len() < GENESIS_BYTES_MAX => all.extend_from_slice(&bytes),
            GenesisFrame::GenesisPart { .. } => return Err(Ended::Refused("its genesis is too large".into()).into()),
            GenesisFrame::GenesisEnd(end) => break end,
            GenesisFrame::Refused(Refused { reason }) => {
                return Err(Ended::RefusedByPeer(brief(&reason, REASON_MAX)).into());
            }
        }
    };
    let genesis: Genesis = codec::decode(&all).map_err(|error| Ended::from(FrameError::Malformed(error)))?;
    let cluster = restored.unwrap_or(cluster);
    if !may_descend_from(cluster, genesis.id()) {
        return Err(Ended::Refused("it has sent the genesis of another bank".into()).into());
    }
    Ok((genesis.restored_as(cluster), addresses_in([&VoterSettings { voters, ..VoterSettings::default() }])))
}

/// The reason why a peer has not sent the genesis.
pub(crate) struct NotFetched {
    pub(crate) why: String,
    /// True if the peer has answered, and another attempt would end alike.
    pub(crate) is_final: bool,
}

impl From<Ended> for NotFetched {
    fn from(ended: Ended) -> Self {
        Self { why: ended.to_string(), is_final: matches!(ended, Ended::Refused(_) | Ended::RefusedByPeer(_)) }
    }
}

/// Answers GENESIS_REQUEST. In a bank with certificates, the node needs one of its name.
pub(super) async fn send_genesis(
    mut connection: Connection,
    network: &Addr<TcpNetwork>,
    node: NodeId,
    cluster: Hash,
) -> Result<(), Ended> {
    if let Err(reason) = connection.check_identity(node) {
        return Err(connection.refuse(reason).await);
    }
    let foundation = network.send(ReadGenesis(cluster)).await.map_err(|_| Ended::Stopping)?;
    let Some((genesis, end)) = foundation else {
        return Err(connection
            .refuse(format!("this node does not belong to the bank {}; check --bank", cluster.short()))
            .await);
    };
    for chunk in genesis.chunks(CHUNK_BYTES) {
        connection.send(&GenesisFrame::GenesisPart { bytes: ByteBuf::from(chunk) }).await?;
    }
    connection.send(&GenesisFrame::GenesisEnd(end)).await
}

/// The encoded genesis, and the frame that follows it.
type Foundation = (Arc<Vec<u8>>, GenesisEnd);

#[derive(ActixMessage)]
#[rtype(result = "Option<Foundation>")]
struct ReadGenesis(Hash);

impl Handler<ReadGenesis> for TcpNetwork {
    type Result = Option<Foundation>;

    fn handle(&mut self, ReadGenesis(cluster): ReadGenesis, _: &mut Context<Self>) -> Self::Result {
        let bank = self.bank.as_ref()?;
        let restored = Some(bank.genesis.cluster()).filter(|present| *present != cluster);
        if restored.is_some() && bank.restore.earlier.iter().all(|fork| fork.cluster != cluster) {
            return None;
        }
        // Shops that ask at the same time share one encoded copy.
        let bytes = self.genesis_bytes.upgrade().unwrap_or_else(|| {
            let mut bytes = Vec::new();
            codec::encode_into(&mut bytes, &*bank.genesis);
            Arc::new(bytes)
        });
        self.genesis_bytes = Arc::downgrade(&bytes);
        Some((bytes, GenesisEnd { voters: self.voter_addresses(), restored }))
    }
}
