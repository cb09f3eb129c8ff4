//! Examples of stored records. Changed bytes mean a changed format: existing stores need a new version, and a reader
//! for the old one.

use paxos_banking::client::Refusal;
use paxos_banking::effect::Slot;
use paxos_banking::ledger::{
    Action, Bank, Block, Checkpoint, Extras, Genesis, Grounds, LEVEL_FIRST, Memory, RefusedRequest, SettledAt,
};
use paxos_banking::store::record::{
    self, BlocksFileEnd, BlocksHeader, Horizon, Kind, LogBatch, Peer, RefusedBatch, StoreIdentity, WAL_VERSION,
    WalHeader, WalState,
};
use paxos_banking::store::{Head, Saved, StoredVote, Stream, field};
use paxos_banking::types::{Amount, Hash, Height, Incarnation, Seq, TransferId};

use super::example::{Example, every_variant};
use super::values::{
    account, add, ballot, bank_with_hold, bank_with_seats, block_1, block_2, described, epoch, extras, genesis,
    holding, id, in_euros, node, raise, remove, replace, seats, supply, transfer, unit, with_points,
};

pub fn examples() -> Vec<Example> {
    let mut examples = every_variant!(record, Kind {
        Genesis: "record.genesis" => Kind::Genesis,
        Block: "record.block" => Kind::Block,
        Log: "record.log" => Kind::Log,
        Refused: "record.refused" => Kind::Refused,
        Head: "record.head" => Kind::Head,
        Identity: "record.identity" => Kind::Identity,
        Slot: "record.slot" => Kind::Slot,
        Peer: "record.peer" => Kind::Peer,
        Horizon: "record.horizon" => Kind::Horizon,
        Epoch: "record.epoch" => Kind::Epoch,
        WalState: "record.wal_state" => Kind::WalState,
        WalHeader: "record.wal_header" => Kind::WalHeader,
        Checkpoint: "record.checkpoint" => Kind::Checkpoint,
    });
    // Blocks of format level 2.
    let (raise, replace, add, remove, described) = (raise(), replace(), add(), remove(), described());
    let blocks = [
        ("record.block.raise", "chain/1", raise),
        ("record.block.replace", "chain/2", replace),
        ("record.block.add", "chain/3", add),
        ("record.block.remove", "chain/4", remove),
        ("record.block.described", "chain/2", described),
        // Blocks of format level 3.
        ("record.block.unit", "chain/2", unit()),
        ("record.block.hold", "chain/1", holding()),
        ("record.block.supply", "chain/2", supply()),
        // A block of format level 4.
        ("record.block.seats", "chain/1", seats()),
    ];
    for (name, key, block) in blocks {
        let encode = |block: &Block| record::block(key, block);
        examples.push(Example::stored(name, key, Kind::Block, block, encode));
    }
    let batch = LogBatch { first: Seq(1), operations: vec![transfer('V', "A", "B", 60)], extras: extras() };
    let encode =
        |batch: &LogBatch| record::log("log/1", batch.first, std::slice::from_ref(&batch.operations), &batch.extras);
    examples.push(Example::stored("record.log.described", "log/1", Kind::Log, batch, encode));
    let encode = |genesis: &Genesis| record::genesis("chain/0", genesis);
    examples.push(Example::stored("record.genesis.unit", "chain/0", Kind::Genesis, in_euros(), encode));
    let bank = bank_with_hold();
    let pieces = Checkpoint::pieces(&bank, &Memory::new(100), &SettledAt::default(), (Seq(0), Height(0)), 100);
    let encode = |piece: &Checkpoint| record::checkpoint("state/1", piece);
    let piece = Checkpoint::joined(pieces).unwrap();
    examples.push(Example::stored("record.checkpoint.hold", "state/1", Kind::Checkpoint, piece, encode));
    let encode = |genesis: &Genesis| record::genesis("chain/0", genesis);
    examples.push(Example::stored("record.genesis.points", "chain/0", Kind::Genesis, with_points(), encode));
    let bank = bank_with_seats();
    let pieces = Checkpoint::pieces(&bank, &Memory::new(100), &SettledAt::default(), (Seq(0), Height(0)), 100);
    let (piece, encode) =
        (Checkpoint::joined(pieces).unwrap(), |piece: &Checkpoint| record::checkpoint("state/1", piece));
    examples.push(Example::stored("record.checkpoint.seats", "state/1", Kind::Checkpoint, piece, encode));
    // Two kinds are used for two records each.
    let settled = BlocksFileEnd { height: 300, last: 70_000, end: 73_728 };
    examples.push(Example::record("record.settled", BlocksFileEnd::KEY, Kind::WalState, settled));
    let header = BlocksHeader { store: store() };
    examples.push(Example::record("record.blocks_header", BlocksHeader::KEY, Kind::WalHeader, header));
    examples
}

fn record(name: &'static str, kind: Kind) -> Example {
    let slot = Slot { ballot: ballot(), block: block_2() };
    match kind {
        Kind::Genesis => Example::record(name, "chain/0", kind, genesis()),
        Kind::Block => Example::stored(name, "chain/1", kind, block_1(), |block| record::block("chain/1", block)),
        Kind::Log => {
            let operations = vec![transfer('Y', "A", "B", 250), transfer('Z', "A", "bob@B", 1)];
            Example::record(name, "log/300", kind, LogBatch { first: Seq(299), operations, extras: Extras::default() })
        }
        Kind::Refused => Example::record(name, "refused/1", kind, refused()),
        Kind::Head => Example::record(name, field::HEAD, kind, head(&slot)),
        Kind::Identity => {
            let identity =
                StoreIdentity { bank: genesis().id(), node: node("A"), incarnation: Incarnation(0xfeed), made_for: 3 };
            Example::record(name, field::IDENTITY, kind, identity)
        }
        Kind::Slot => Example::stored(name, field::SLOT, kind, slot, |slot| record::slot(field::SLOT, slot)),
        Kind::Peer => Example::record(name, "peer/B", kind, Peer { incarnation: Incarnation(u64::MAX), newest: 0 }),
        Kind::Horizon => Example::record(name, "horizon/alice@A", kind, Horizon { id: TransferId::from(5) }),
        Kind::Epoch => Example::record(name, field::EPOCH, kind, epoch()),
        Kind::WalState => {
            Example::record(name, WalState::KEY, kind, WalState { store: store(), open: true, folded: 300 })
        }
        Kind::WalHeader => {
            let header = WalHeader { store: store(), half_pages: 4_096 };
            let bytes = header.encode();
            Example::read_by(name, bytes, move |bytes| {
                assert_eq!(WalHeader::decode(bytes).unwrap(), (WAL_VERSION, header.clone()), "{name}");
            })
        }
        Kind::Checkpoint => Example::record(name, "state/1", kind, checkpoint()),
    }
}

/// Creates a checkpoint of node A after block 1. It contains everything that A remembers.
fn checkpoint() -> Checkpoint {
    let (mut bank, mut memory) = (Bank::new(&genesis()), Memory::new(100));
    bank.advance(bank.check(&block_1()).unwrap());
    for entry in block_1().run_of(node("A")).unwrap().entries() {
        memory.approved(bank.balances(), &entry.operation, entry.seq);
    }
    let last = bank.watermark(node("A"));
    let settled_at = SettledAt::from_iter([(last, Height(1))]);
    Checkpoint::joined(Checkpoint::pieces(&bank, &memory, &settled_at, settled_at.last_up_to(last), 100)).unwrap()
}

fn store() -> Hash {
    Hash::from_bytes([0x5a; 32])
}

fn head(slot: &Slot) -> Head {
    Head {
        write: 9,
        height: Height(1),
        tip: block_1().hash(),
        log_first: Seq(2),
        log_last: Seq(300),
        refused_first: 1,
        refused_last: 2,
        promise: Some(ballot()),
        accepted: Some(StoredVote::of(slot)),
        admitted: true,
        horizons: 1,
        peers: 2,
        state_last: 1,
        saved: Some(Saved { height: Height(1), first: 1, last: 1 }),
        level: LEVEL_FIRST,
    }
}

fn refused() -> RefusedBatch {
    let refusal = |last, to: &str, grounds: Grounds| {
        let action = Action::Transfer { from: account("A"), to: account(to), amount: Amount::new(500) };
        RefusedRequest { id: id(last), action, from_hold: None, grounds }
    };
    let not_heard = [node("B")].into();
    let funds = Grounds::new(Refusal::InsufficientFunds { spendable: Amount::new(0), not_heard }, Height(1));
    let unknown = Grounds::new(Refusal::UnknownAccount { account: account("x@C") }, Height(1));
    RefusedBatch { refusals: vec![refusal('V', "C", funds), refusal('W', "x@C", unknown)] }
}

/// Checks the keys of all streams. A new stream also needs a line in the document's list of keys.
#[test]
fn the_keys_of_streams_are_those_of_the_document() {
    let named = |stream| match stream {
        Stream::Chain => "chain/7",
        Stream::Log => "log/7",
        Stream::Refused => "refused/7",
        Stream::State => "state/7",
    };
    assert!(Stream::ALL.into_iter().all(|stream| stream.key(7) == named(stream)));
}
