//! Random values of each type that is stored or sent, for property tests.

mod messages;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use paxos_banking::client::Refusal;
use paxos_banking::effect::Slot;
use paxos_banking::ledger::{
    AccountState, Action, Addition, Block, Change, Details, EntryFault, Extras, Genesis, Grounds, LEVEL_NEWEST,
    LogOffer, Operation, RefusedRequest, Replacement, Run, Wait,
};
use paxos_banking::store::record::{Horizon, LogBatch, Peer, RefusedBatch, StoreIdentity};
use paxos_banking::store::{Head, Saved, StoredVote};
use paxos_banking::types::{AccountId, Amount, Ballot, Epoch, Hash, Height, Incarnation, NodeId, Seq, TransferId};
use proptest::collection::{btree_map, btree_set, vec};
use proptest::option;
use proptest::prelude::*;

pub use messages::message;
pub use wire::{call, reply};

/// Generates the name of a node.
pub fn node() -> impl Strategy<Value = NodeId> {
    prop_oneof![
        3 => prop::sample::select(vec!["A", "B", "C", "D", "E"]).prop_map(|name| name.parse().unwrap()),
        1 => "[A-Za-z0-9._-]{1,16}".prop_map(|name| name.parse().unwrap()),
    ]
}

/// Generates an account, mostly a node's own.
pub fn account() -> impl Strategy<Value = AccountId> {
    let other = ("[A-Za-z0-9._-]{1,32}|[A-Za-z0-9._:-]{1,46}", node())
        .prop_map(|(name, home)| AccountId::new(&name, home).unwrap());
    prop_oneof![node().prop_map(AccountId::of_node), other]
}

/// Generates a number, often one at which the encoding changes its length.
pub fn number() -> impl Strategy<Value = u64> {
    let edges = vec![0, 1, 127, 128, 255, 256, 65_535, 65_536, u64::from(u32::MAX), 1 << 32, u64::MAX];
    prop_oneof![prop::sample::select(edges), any::<u64>(), 0..1_000u64]
}

/// Generates an amount.
pub fn amount() -> impl Strategy<Value = Amount> {
    number().prop_map(Amount::new)
}

/// Generates a height.
pub fn height() -> impl Strategy<Value = Height> {
    number().prop_map(Height)
}

/// Generates the number of a log entry.
pub fn seq() -> impl Strategy<Value = Seq> {
    number().prop_map(Seq)
}

/// Generates a hash.
pub fn hash() -> impl Strategy<Value = Hash> {
    any::<[u8; 32]>().prop_map(Hash::from_bytes)
}

/// Generates the id of a transfer.
pub fn id() -> impl Strategy<Value = TransferId> {
    any::<u128>().prop_map(TransferId::from)
}

/// Generates a ballot.
pub fn ballot() -> impl Strategy<Value = Ballot> {
    (number(), node()).prop_map(|(round, node)| Ballot { round, node })
}

/// Generates an incarnation: the identity of a node's store.
pub fn incarnation() -> impl Strategy<Value = Incarnation> {
    number().prop_map(Incarnation)
}

/// Generates an epoch: the identity of a node's process.
pub fn epoch() -> impl Strategy<Value = Epoch> {
    (number(), number()).prop_map(|(number, token)| Epoch { number, token })
}

/// Generates the event that a client waits for.
pub fn wait() -> impl Strategy<Value = Wait> {
    prop_oneof![Just(Wait::Local), Just(Wait::Settled)]
}

/// Generates an operation.
pub fn operation() -> impl Strategy<Value = Operation> {
    let positive = (1..=u64::MAX).prop_map(Amount::new);
    let transfer =
        (account(), account(), positive).prop_map(|(from, to, amount)| Action::Transfer { from, to, amount });
    let open = account().prop_map(|account| Action::Open { account });
    let states = prop::sample::select(vec![AccountState::Open, AccountState::Frozen, AccountState::Closed]);
    let set = (account(), states).prop_map(|(account, state)| Action::Set { account, state });
    let hold = (account(), account(), amount()).prop_filter("two accounts", |(from, to, _)| from != to);
    let hold = hold.prop_map(|(from, to, amount)| Action::Hold { from, to, amount });
    (id(), prop_oneof![6 => transfer, 2 => open, 1 => set, 1 => hold]).prop_map(|(id, action)| Operation { id, action })
}

/// Generates the operations of a log.
pub fn operations(count: impl Into<prop::collection::SizeRange>) -> impl Strategy<Value = Vec<Operation>> {
    vec(operation(), count)
}

/// Generates the runs of a block, sorted by origin. A run is a sequence of consecutive entries of one home.
pub fn runs() -> impl Strategy<Value = Vec<Run>> {
    // Leave room for the numbers of all entries.
    btree_map(node(), (0..=u64::MAX - 4, operations(1..4)), 1..4).prop_map(|runs| {
        let run = |(origin, (first, operations))| Run { origin, first: Seq(first), operations };
        runs.into_iter().map(run).collect()
    })
}

/// Generates a block that need not fit any chain.
pub fn block() -> impl Strategy<Value = Arc<Block>> {
    let content = prop_oneof![
        4 => (runs(), option::of(metadata())),
        1 => Just((Vec::new(), None)),
    ];
    (1..=u64::MAX, hash(), hash(), content).prop_map(|(height, parent, state, (runs, metadata))| {
        let (height, extras_of) =
            (Height(height), |run: &Run| extras(metadata.as_ref(), run.first, run.operations.len()));
        let extras = runs.iter().map(extras_of).collect();
        let block = match runs.is_empty() {
            true if height.0 % 3 == 0 => Block::of_change(height, parent, state, Change::Add(addition())),
            true if height.0 % 3 == 1 => Block::of_change(height, parent, state, Change::Replace(replacement())),
            true => Block::of_change(height, parent, state, Change::Level(LEVEL_NEWEST)),
            false => Block::with_extras(height, parent, state, runs, extras),
        };
        Arc::new(block.unwrap())
    })
}

/// Creates a change that gives a node a new store.
fn replacement() -> Replacement {
    let [a, b] = ["A", "B"].map(|name| name.parse().unwrap());
    Replacement::new(a, Incarnation(u64::MAX), 7.into(), [(a, Incarnation(1)), (b, Incarnation(2))].into())
}

/// Creates a change that adds a node.
fn addition() -> Addition {
    let [a, d] = ["A", "D"].map(|name| name.parse().unwrap());
    Addition::new(d, Incarnation(u64::MAX), [(a, Incarnation(1))].into())
}

/// Generates approval times of entries, and the details of one entry.
fn metadata() -> impl Strategy<Value = (Vec<u64>, Details)> {
    let text = || "[ -~äß]{0,40}";
    let details = (text(), text(), option::of(id()), option::of(number()), option::of(id()));
    let details = details.prop_map(|(reference, note, refund_of, until_ms, from_hold)| {
        let mut details = Details::new(&reference, &note, refund_of).unwrap();
        (details.until_ms, details.from_hold) = (until_ms.filter(|until| *until > 0), from_hold);
        details
    });
    (vec(number(), 1..5), details)
}

/// Creates the metadata of `count` entries from these times and details.
fn extras(metadata: Option<&(Vec<u64>, Details)>, first: Seq, count: usize) -> Extras {
    let mut extras = Extras::default();
    let Some((times, details)) = metadata else { return extras };
    for (position, time) in times.iter().cycle().take(count).enumerate() {
        extras.push(position, 1, *time);
    }
    if first < Seq(u64::MAX) && count > 0 {
        extras.put(first, details.clone());
    }
    extras
}

/// Generates a vote.
pub fn slot() -> impl Strategy<Value = Slot> {
    (ballot(), block()).prop_map(|(ballot, block)| Slot { ballot, block })
}

/// Generates the log that a PROMISE contains.
pub fn offer() -> impl Strategy<Value = LogOffer> {
    let metadata = option::of(metadata());
    (seq(), operations(0..4), any::<bool>(), metadata).prop_map(|(first, operations, truncated, metadata)| {
        let extras = extras(metadata.as_ref(), first, operations.len());
        LogOffer { first, operations, truncated, extras }
    })
}

/// Generates a set of nodes, such as those that did not answer.
pub fn nodes() -> impl Strategy<Value = BTreeSet<NodeId>> {
    btree_set(node(), 0..4)
}

/// Generates the grounds of a refused transfer or opening.
pub fn grounds() -> impl Strategy<Value = Grounds> {
    let plain = [Refusal::AmountZero, Refusal::SameAccount, Refusal::TooLate, Refusal::Cancelled];
    let refusal = prop_oneof![
        (amount(), nodes()).prop_map(|(spendable, not_heard)| Refusal::InsufficientFunds { spendable, not_heard }),
        (amount(), amount(), nodes()).prop_map(|(spendable, total, not_heard)| Refusal::CutOff {
            spendable,
            total,
            not_heard
        }),
        account().prop_map(|account| Refusal::UnknownAccount { account }),
        account().prop_map(|account| Refusal::AccountExists { account }),
        option::of(account()).prop_map(|account| Refusal::Closed { account }),
        node().prop_map(|home| Refusal::NotHome { home }),
        prop::sample::select(plain.to_vec()),
        Just(Refusal::Other { code: "over_quota".into() }),
    ];
    (refusal, height(), amount(), nodes())
        .prop_map(|(refusal, height, spendable, nodes)| Grounds::new(refusal, height).with_funds(spendable, nodes))
}

/// Generates the fault of an invalid entry.
pub fn entry_fault() -> impl Strategy<Value = EntryFault> {
    use EntryFault::{AlreadyOpen, NotHome, Nothing, Overdraft, Overflow, UnknownAccount};
    prop::sample::select(vec![NotHome, UnknownAccount, AlreadyOpen, Overdraft, Nothing, Overflow])
}

/// Generates a genesis with valid balances.
pub fn genesis() -> impl Strategy<Value = Genesis> {
    let nodes = btree_set(node(), 1..6).prop_filter("an odd number", |nodes| nodes.len() % 2 == 1);
    let accounts = vec((any::<prop::sample::Index>(), "[a-z]{1,46}", 0..u64::from(u32::MAX)), 0..6);
    (nodes, accounts).prop_map(|(nodes, accounts)| {
        let all: Vec<_> = nodes.iter().copied().collect();
        let opening: BTreeMap<_, _> = accounts
            .into_iter()
            .map(|(home, name, units)| (AccountId::new(&name, *home.get(&all)).unwrap(), Amount::new(units)))
            .collect();
        Genesis::new(nodes, opening).unwrap()
    })
}

/// Generates a refusal.
pub fn refusal() -> impl Strategy<Value = RefusedRequest> {
    (operation(), option::of(id()), grounds()).prop_map(|(Operation { id, action }, from_hold, grounds)| {
        let grounds = match action {
            Action::Transfer { .. } | Action::Hold { .. } => grounds,
            // Homes refuse these operations for a few reasons only.
            Action::Open { account } | Action::Set { account, .. } => {
                Grounds::new(Refusal::UnknownAccount { account }, Height(1))
            }
        };
        RefusedRequest { id, action, from_hold, grounds }
    })
}

/// Generates a stored batch of log entries.
pub fn log_batch() -> impl Strategy<Value = LogBatch> {
    (seq(), operations(1..5), option::of(metadata())).prop_map(|(first, operations, metadata)| {
        let extras = extras(metadata.as_ref(), first, operations.len());
        LogBatch { first, operations, extras }
    })
}

/// Generates a stored batch of refusals.
pub fn refused_batch() -> impl Strategy<Value = RefusedBatch> {
    vec(refusal(), 1..4).prop_map(|refusals| RefusedBatch { refusals })
}

/// Generates a stored identity.
pub fn identity() -> impl Strategy<Value = StoreIdentity> {
    (hash(), node(), incarnation()).prop_map(|(bank, node, incarnation)| StoreIdentity {
        bank,
        node,
        incarnation,
        made_for: LEVEL_NEWEST,
    })
}

/// Generates a stored peer.
pub fn peer() -> impl Strategy<Value = Peer> {
    (incarnation(), any::<u32>()).prop_map(|(incarnation, newest)| Peer { incarnation, newest })
}

/// Generates a stored horizon: the id up to which a home has forgotten requests.
pub fn horizon() -> impl Strategy<Value = Horizon> {
    id().prop_map(|id| Horizon { id })
}

/// Generates a stored head: the record that describes a store's last write.
pub fn head() -> impl Strategy<Value = Head> {
    let vote = (ballot(), height(), hash()).prop_map(|(ballot, height, hash)| StoredVote { ballot, height, hash });
    let chain = (number(), height(), hash(), seq(), seq());
    let rest = (number(), number(), option::of(ballot()), option::of(vote), any::<bool>(), number(), number());
    let saved = (height(), number(), number()).prop_map(|(height, first, last)| Saved { height, first, last });
    let state = (number(), option::of(saved));
    (chain, rest, state).prop_map(|((write, height, tip, log_first, log_last), rest, (state_last, saved))| {
        let (refused_first, refused_last, promise, accepted, admitted, horizons, peers) = rest;
        Head {
            write,
            height,
            tip,
            log_first,
            log_last,
            refused_first,
            refused_last,
            promise,
            accepted,
            admitted,
            horizons,
            peers,
            level: 1 + u8::from(admitted),
            state_last,
            saved,
        }
    })
}
