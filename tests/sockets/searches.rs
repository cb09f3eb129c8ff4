//! Counts the blocks that a search for an id reads after a start.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use paxos_banking::ledger::{HomeLimits, Opening, Wait};
use paxos_banking::node::server::Server;
use paxos_banking::store::{Disk, Store, StoreAddress, StoreError, Stream, Write};
use paxos_banking::types::Epoch;
use paxos_banking::wire::client::{CHAIN_PAGE_BYTES, CallBody, ReplyBody};

use crate::bank::{Plan, Sockets, account, node};
use crate::common::raw_client::{Client, id, transfers};

/// Two spans of blocks, and the beginning of a third.
const BLOCKS: usize = 520;

/// A store in memory with a place for the index. It counts the blocks that searches and their ranges read.
struct CountingStore {
    inner: Box<dyn Store>,
    index: PathBuf,
    blocks: Arc<AtomicUsize>,
}

impl Store for CountingStore {
    fn take_epoch(&mut self, token: u64) -> Result<Epoch, StoreError> {
        self.inner.take_epoch(token)
    }

    fn check_epoch(&mut self, epoch: Epoch) -> Result<(), StoreError> {
        self.inner.check_epoch(epoch)
    }

    fn fields(&mut self) -> Result<BTreeMap<String, Vec<u8>>, StoreError> {
        self.inner.fields()
    }

    fn read(&mut self, stream: Stream, from: u64, to: u64, max: usize) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        let records = self.inner.read(stream, from, to, max)?;
        // The start and the index read portions of other sizes.
        if max == CHAIN_PAGE_BYTES {
            self.blocks.fetch_add(records.len(), Ordering::Relaxed);
        }
        Ok(records)
    }

    fn write(&mut self, write: &Write) -> Result<(), StoreError> {
        self.inner.write(write)
    }

    fn index_place(&self) -> Result<PathBuf, &'static str> {
        Ok(self.index.clone())
    }

    fn describe(&self) -> String {
        self.inner.describe()
    }
}

struct Running {
    server: Server,
    client: Client,
    blocks: Arc<AtomicUsize>,
}

impl Running {
    /// Starts a bank of one node, which remembers few ids.
    async fn start(disk: &Disk, directory: &Path) -> Self {
        let blocks = Arc::<AtomicUsize>::default();
        let inner = StoreAddress::Memory.open(node("A"), disk).unwrap();
        let store = CountingStore { inner, index: directory.join("index"), blocks: blocks.clone() };
        let limits = HomeLimits { ids_remembered_max: 16, ..HomeLimits::default() };
        let plan = Plan { limits, opening: 1_000, ..Plan::new("A", &["A"]) };
        let server = plan.start_on(Box::new(store), Sockets::new().await, &[]).await;
        let mut client = Client::greeted(server.client_address()).await;
        client.until_ready().await;
        Self { server, client, blocks }
    }

    /// Makes blocks whose ids ascend from this one on, finds one of them, and stops.
    async fn grow(mut self, first_id: u128) {
        let opening = Opening { id: id(first_id), account: account("shop@A"), wait: Wait::Settled };
        self.server.node().open(opening).await.unwrap();
        for number in 1..BLOCKS as u128 {
            let tag =
                self.client.send(transfers(Wait::Settled, 20_000, &[(first_id + number, "A", "shop@A", 1)])).await;
            self.client.outcomes(tag, 1).await;
        }

        let read_before = self.blocks.load(Ordering::Relaxed);
        assert!(self.finds(first_id + 100).await);
        assert_eq!(self.blocks.load(Ordering::Relaxed), read_before + 1, "a search reads only the block with the id");
        self.server.stop().await;
    }

    async fn until_read(&mut self, blocks: usize) {
        self.client.until(|_| self.blocks.load(Ordering::Relaxed) >= blocks).await;
        self.client.status().await;
    }

    /// Returns true if the id is found.
    async fn finds(&mut self, number: u128) -> bool {
        let ReplyBody::Traces { traces, .. } = self.client.ask(CallBody::Trace { id: id(number) }).await else {
            panic!("the search has failed")
        };
        !traces.is_empty()
    }
}

#[actix_rt::test]
async fn the_ranges_of_ids_outlive_a_start_and_those_of_another_chain_are_computed_again() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [own, other] = directories.each_ref().map(|directory| directory.path());
    let file = own.join("index.ids");
    let disk = Disk::new();
    Running::start(&disk, own).await.grow(1_000).await;

    // The start after an upgrade finds no file.
    drop(std::fs::remove_file(&file));
    let mut upgraded = Running::start(&disk, own).await;
    upgraded.client.until(|_| file.metadata().is_ok_and(|metadata| metadata.len() > 0)).await;
    assert_eq!(upgraded.blocks.load(Ordering::Relaxed), BLOCKS);
    upgraded.server.stop().await;

    let mut restarted = Running::start(&disk, own).await;
    restarted.until_read(1).await;
    assert!(!restarted.finds(7).await && !restarted.finds(9_000).await);
    assert_eq!(restarted.blocks.load(Ordering::Relaxed), 1, "the last block shows that the file fits");
    assert!(restarted.finds(1_300).await);
    assert_eq!(restarted.blocks.load(Ordering::Relaxed), 1 + 256);
    assert!(restarted.finds(1_400).await);
    assert_eq!(restarted.blocks.load(Ordering::Relaxed), 1 + 256 + 1, "the first search has taken the fingerprints");
    restarted.server.stop().await;

    let other_disk = Disk::new();
    Running::start(&other_disk, other).await.grow(5_000).await;
    std::fs::copy(&file, other.join("index.ids")).unwrap();
    let mut misled = Running::start(&other_disk, other).await;
    misled.until_read(1 + BLOCKS).await;
    assert!(misled.finds(5_300).await && !misled.finds(1_300).await);
}
