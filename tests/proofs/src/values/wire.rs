//! Random requests of clients, and responses of nodes.

use std::collections::BTreeMap;

use paxos_banking::ledger::{AccountState, Answer, Approval, Details, Found, Verdict, Wait};
use paxos_banking::types::{Amount, NodeId, Unit};
use paxos_banking::wire::client::{
    Balance, Call, CallBody, Failure, FailureCode, GenesisPage, Levels, LogEntry, PeerStatuses, ReadLevel, Reply,
    ReplyBody, State, Status, Transfer, TransferOutcome, Welcome,
};
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;

use super::{
    account, amount, ballot, block, genesis, grounds, hash, height, id, incarnation, node, nodes, number, operation,
    seq, wait,
};

/// Generates a request of a client.
pub fn call() -> impl Strategy<Value = Call> {
    let level = prop::sample::select(vec![ReadLevel::Local, ReadLevel::Settled, ReadLevel::Fresh]);
    let transfer =
        || (id(), account(), account(), amount()).prop_map(|(id, from, to, amount)| Transfer(id, from, to, amount));
    let ask =
        prop_oneof![
            (any::<u32>(), any::<u32>(), option::of("[ -~]{0,30}"))
                .prop_map(|(version, newest, token)| CallBody::Hello { version, newest, token }),
            (wait(), number(), vec(transfer(), 0..4)).prop_map(|(wait, within_ms, transfers)| CallBody::Transfers {
                wait,
                within_ms,
                transfers
            }),
            (wait(), number(), number(), vec(transfer(), 0..4)).prop_map(|(wait, within_ms, until_ms, transfers)| {
                let details = Details::new("R-1", "", transfers.first().map(|transfer| transfer.0)).unwrap();
                let details = transfers.iter().map(|_| (7, details.clone())).collect();
                CallBody::Pay { wait, within_ms, until_ms, transfers, details }
            }),
            nodes().prop_map(|without| CallBody::Upgrade { without, within_ms: 7 }),
            (node(), incarnation()).prop_map(|(node, store)| CallBody::Replace { node, store, within_ms: 7 }),
            (node(), incarnation()).prop_map(|(node, store)| CallBody::Add { node, store, within_ms: 7 }),
            (node(), node()).prop_map(|(node, heir)| CallBody::Remove { node, heir, within_ms: 7 }),
            Just(CallBody::Members),
            number().prop_map(|after| CallBody::Sent { after }),
            (id(), account()).prop_map(|(id, account)| CallBody::Cancel { id, account }),
            (id(), account(), wait(), number()).prop_map(|(id, account, wait, within_ms)| CallBody::Open {
                id,
                account,
                wait,
                within_ms
            }),
            id().prop_map(|id| CallBody::Trace { id }),
            (id(), account()).prop_map(|id| CallBody::Recall { ids: vec![id] }),
            (account(), level, height(), number()).prop_map(|(account, read, seen, within_ms)| CallBody::Balance {
                account,
                read,
                seen,
                within_ms
            }),
            seq().prop_map(|from| CallBody::Log { from }),
            (height(), height()).prop_map(|(from, to)| CallBody::Chain { from, to }),
            option::of(account()).prop_map(|after| CallBody::Genesis { after }),
            number().prop_map(|within_ms| CallBody::Settle { within_ms }),
            number().prop_map(|within_ms| CallBody::Drain { within_ms }),
            number().prop_map(|within_ms| CallBody::Unit { unit: "kWh:0".parse().unwrap(), within_ms }),
            (account(), number()).prop_map(|(to, within_ms)| CallBody::Supply {
                to,
                total: Amount::new(within_ms),
                within_ms
            }),
            (id(), account()).prop_map(|(id, account)| {
                let (state, wait) = (AccountState::Frozen, Wait::Settled);
                CallBody::Set { id, account, state, wait, within_ms: 7 }
            }),
            account().prop_map(|account| CallBody::Holds { account }),
            (account(), option::of((account(), id())), number(), height())
                .prop_map(|(account, after, count, seen)| CallBody::HoldPage { account, after, count, seen }),
            (account(), height()).prop_map(|(account, seen)| CallBody::WholeBalance {
                account,
                read: ReadLevel::Fresh,
                seen,
                within_ms: 7
            }),
            Just(CallBody::Status),
        ];
    (number(), ask).prop_map(|(tag, ask)| Call::new(tag, ask))
}

/// Generates a response of a node.
pub fn reply() -> impl Strategy<Value = Reply> {
    let outcome = (any::<u32>(), answer(), option::of(id()))
        .prop_map(|(index, answer, earlier_id)| TransferOutcome::with_earlier_id(index, answer, earlier_id));
    let entry = (seq(), operation()).prop_map(|(seq, operation)| LogEntry(seq, operation));
    let told = prop_oneof![
        welcome().prop_map(ReplyBody::Welcome),
        vec(outcome, 0..4).prop_map(ReplyBody::Outcomes),
        (height(), vec(found(), 0..3)).prop_map(|(height, traces)| ReplyBody::Traces { height, traces }),
        balance().prop_map(ReplyBody::Balance),
        vec(entry, 0..4).prop_map(ReplyBody::Log),
        (height(), vec(block(), 0..3)).prop_map(|(height, blocks)| ReplyBody::Chain { height, blocks }),
        (genesis(), option::of(account()))
            .prop_map(|(genesis, after)| ReplyBody::Genesis(GenesisPage::of(&genesis, after))),
        (height(), nodes()).prop_map(|(height, not_heard)| ReplyBody::Settled { height, not_heard }),
        status().prop_map(ReplyBody::Status),
        failure().prop_map(ReplyBody::Failed),
    ];
    (number(), told).prop_map(|(tag, told)| Reply::new(tag, told))
}

fn approval() -> impl Strategy<Value = Approval> {
    (node(), seq(), option::of(height())).prop_map(|(origin, seq, height)| Approval { origin, seq, height })
}

fn answer() -> impl Strategy<Value = Answer> {
    prop_oneof![
        approval().prop_map(Answer::Approved),
        grounds().prop_map(Answer::Refused),
        prop::sample::select(vec![Answer::Conflict, Answer::Expired, Answer::Busy, Answer::NotReady, Answer::Pending]),
    ]
}

fn found() -> impl Strategy<Value = Found> {
    let verdict = prop_oneof![
        approval().prop_map(Verdict::Approved),
        grounds().prop_map(Verdict::Refused),
        Just(Verdict::Pending),
    ];
    let request = (id(), account(), account(), amount());
    (request, verdict).prop_map(|((id, from, to, amount), verdict)| Found::of_triplet(id, from, to, amount, verdict))
}

fn homes() -> impl Strategy<Value = BTreeMap<NodeId, Option<String>>> {
    btree_map(node(), option::of("[ -~]{0,30}"), 0..4)
}

fn welcome() -> impl Strategy<Value = Welcome> {
    (any::<u32>(), node(), hash(), homes()).prop_map(|(version, node, cluster, homes)| Welcome {
        version,
        newest: version ^ 1,
        steady_ms: version.into(),
        node,
        cluster,
        homes,
        heirs: BTreeMap::from([(node, node)]),
        unit: match version % 6 {
            0 | 3 => None,
            2 | 4 => Some(Unit::NONE),
            _ => Some("EUR:2".parse().unwrap()),
        },
    })
}

fn balance() -> impl Strategy<Value = Balance> {
    let state = prop::sample::select(vec![AccountState::Open, AccountState::Frozen, AccountState::Closed]);
    (account(), option::of(amount()), amount(), height(), nodes(), state).prop_map(
        |(account, spendable, settled, height, not_heard, state)| Balance {
            account,
            spendable,
            settled,
            height,
            not_heard,
            state,
        },
    )
}

fn status() -> impl Strategy<Value = Status> {
    let state = prop::sample::select(vec![State::Baby, State::Zombie, State::Ready, State::Stopped]);
    let text = || "[ -~]{0,30}";
    let basics = (node(), state, option::of(text()), height(), hash(), option::of(number()));
    let connections = (option::of(ballot()), nodes(), text(), number(), homes());
    let program = (option::of(text()), option::of(number()), option::of(number()));
    (basics, connections, program).prop_map(|(basics, connections, (program, clock_ms, writes))| {
        let (node, state, reason, height, tip, log) = basics;
        let (ballot, peers_up, store, behind, homes) = connections;
        Status {
            node,
            state,
            reason,
            height,
            tip,
            log,
            ballot,
            peers_up,
            store,
            behind,
            homes,
            program,
            clock_ms,
            writes,
            levels: writes.map(|writes| Levels::new(u8::from(writes > 9), BTreeMap::new())),
            peers: PeerStatuses::new(),
            heirs: BTreeMap::new(),
            voteless: None,
            access: None,
        }
    })
}

fn failure() -> impl Strategy<Value = Failure> {
    use FailureCode::{BadCall, Busy, NotHome, NotReady, Stopped, Store, TimedOut, UnknownAccount, Version};
    let codes = vec![Busy, NotReady, TimedOut, Stopped, BadCall, Version, UnknownAccount, NotHome, Store];
    (prop::sample::select(codes), "[ -~]{0,60}").prop_map(|(code, message)| Failure::new(code, message))
}
