//! Examples of messages between clients and nodes. `CallBody` is the type of requests, and `ReplyBody` the type of responses.

use std::sync::Arc;

use paxos_banking::client::Refusal;
use paxos_banking::ledger::{
    AccountState, Answer, Approval, Debt, DebtsPage, Details, End, ExpiryRule, Found, Grounds, LEVEL_FIRST, Operation,
    OrderKey, PartBalance, PaymentPart, ReferenceKind, Schedule, Split, Verdict, Wait, WholeBalance,
};
use paxos_banking::paxos::{Accept, Message};
use paxos_banking::types::codec;
use paxos_banking::types::{AccountId, Amount, Height, Incarnation, Seq, TransferId};
use paxos_banking::wire::client::{
    AccountsPage, AccountsQuery, Balance, CLIENT_PROTOCOL_NEWEST, CLIENT_PROTOCOL_VERSION, Call, CallBody, CallLeg,
    Condition, Failure, FailureCode, Gaps, GenesisPage, HoldPage, JournalCall, JournalCursor, JournalPage, Known,
    Levels, ListedAccount, ListedPayment, LogEntry, MemberStatus, Movement, MovementKind, PaymentsPage, PaymentsQuery,
    PeerStatus, PeriodSums, ReadLevel, ReferOptions, Referred, Reply, ReplyBody, ReportCall, ReportCursor, ReportPage,
    SentMessage, State, StatementEntry, StatementPage, StatementQuery, Status, Transfer, TransferOutcome, TurnoverLine,
    TurnoverPage, TurnoverQuery, Welcome,
};
use paxos_banking::wire::frame::frame_of;

use super::example::{Example, every_variant};
use super::values::{account, ballot, block_1, extras, genesis, held, hold, id, node, opening, points, transfer};

pub fn examples() -> Vec<Example> {
    [
        asks(),
        envelopes(),
        replies(),
        whole_statement(),
        refer_page(),
        unsettled(),
        names(),
        outcomes(),
        reasons(),
        verdicts(),
        operations(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn asks() -> Vec<Example> {
    let call = |name, ask| Example::frame(name, Call::new(7, ask));
    let transfers = vec![
        Transfer(id('V'), account("A"), account("B"), Amount::new(60)),
        Transfer(id('Z'), account("alice@A"), account("bob@B"), Amount::new(5_000)),
    ];
    let mut query = StatementQuery::new(account("bob@B"));
    (query.from_ms, query.to_ms, query.count, query.seen) = (0, 1_735_689_600_000, 100, Height(1));
    let mut leg = CallLeg::new(vec![transfers[0]]);
    leg.alone = true;
    every_variant!(call, CallBody {
        Hello: "call.hello" => CallBody::hello(None),
        Transfers: "call.transfers" => CallBody::Transfers { wait: Wait::Settled, within_ms: 5_000, transfers },
        Pay: "call.pay" => CallBody::Pay {
            wait: Wait::Local,
            within_ms: 5_000,
            until_ms: 17_000,
            transfers: vec![Transfer(id('V'), account("A"), account("B"), Amount::new(60))],
            details: vec![(0, Details::new("R-1042", "thank you", None).unwrap())],
        },
        Order: "call.order" => CallBody::Order {
            wait: Wait::Local, within_ms: 5_000, until_ms: 17_000, legs: vec![leg], together: false, balance: true,
        },
        Account: "call.account" => CallBody::Account {
            id: id('V'), account: account("x@A"), state: Some(AccountState::Frozen), reference: "lost-1".into(),
            successor: None, wait: Wait::Settled, within_ms: 5_000,
        },
        Unrefunded: "call.unrefunded" => CallBody::Unrefunded {
            payments: vec![Transfer(id('V'), account("A"), account("B"), Amount::new(60))],
        },
        Used: "call.used" => CallBody::Used { account: account("A"), key: keyed(), or_waiting: false, others: Vec::new() },
        Lenders: "call.lenders" => CallBody::Lenders { account: account("x@A") },
        Cancel: "call.cancel" => CallBody::Cancel { id: id('V'), account: account("A") },
        Open: "call.open" => CallBody::Open {
            id: id('V'), account: account("x@A"), wait: Wait::Settled, within_ms: 5_000,
        },
        Trace: "call.trace" => CallBody::Trace { id: id('V') },
        TraceHold: "call.trace_hold" => CallBody::TraceHold { id: id('V'), in_chain: true, state: false },
        Balance: "call.balance" => CallBody::Balance {
            account: account("alice@A"), read: ReadLevel::Fresh, seen: Height(2), within_ms: 5_000,
        },
        WholeBalance: "call.whole_balance" => CallBody::WholeBalance {
            account: account("alice@A"), read: ReadLevel::Local, seen: Height(2), within_ms: 5_000,
        },
        HoldPage: "call.hold_page" => CallBody::HoldPage {
            account: account("A"), after: Some((account("A"), id('V'))), count: 100, seen: Height(2),
        },
        Debts: "call.debts" => CallBody::Debts { float: account("B"), after: None, count: 100, seen: Height(2) },
        Report: "call.report" => CallBody::Report(report_call()),
        Turnover: "call.turnover" => CallBody::Turnover(TurnoverQuery::new(vec![0, 900_000])),
        Journal: "call.journal" => CallBody::Journal(journal_call()),
        Log: "call.log" => CallBody::Log { from: Seq(1) },
        Chain: "call.chain" => CallBody::Chain { from: Height(1), to: Height(300) },
        Genesis: "call.genesis" => CallBody::Genesis { after: Some(account("A")) },
        Settle: "call.settle" => CallBody::Settle { within_ms: 10_000 },
        Recall: "call.recall" => CallBody::Recall { ids: vec![(id('V'), account("A"))] },
        Drain: "call.drain" => CallBody::Drain { within_ms: 10_000 },
        Status: "call.status" => CallBody::Status,
        Statement: "call.statement" => CallBody::Statement(query),
        Refer: "call.refer" => CallBody::Refer { reference: "R-1042".into(), options: None },
        Accounts: "call.accounts" => CallBody::Accounts(AccountsQuery::with_prefix("card-").unwrap()),
        Payments: "call.payments" => CallBody::Payments(Box::new(payments_query())),
        Upgrade: "call.upgrade" => CallBody::Upgrade { without: [node("C")].into(), within_ms: 10_000 },
        Unit: "call.unit" => CallBody::Unit { unit: "EUR:2".parse().unwrap(), within_ms: 10_000 },
        FurtherUnit: "call.further_unit" => CallBody::FurtherUnit { further: points(), within_ms: 10_000 },
        Expiry: "call.expiry" => CallBody::Expiry { rule: expiry_rule(), within_ms: 10_000 },
        Schedule: "call.schedule" => CallBody::Schedule {
            id: id('V'), account: account("gift-1@A"), schedule: Schedule::End(End::At(1_800_000_000_000)),
            opens: false, reference: "".into(), wait: Wait::Settled, within_ms: 5_000,
        },
        Set: "call.set" => CallBody::Set {
            id: id('V'), account: account("x@A"), state: AccountState::Frozen, wait: Wait::Settled, within_ms: 5_000,
        },
        Holds: "call.holds" => CallBody::Holds { account: account("A") },
        Supply: "call.supply" => CallBody::Supply { to: account("A"), total: Amount::new(200_000), within_ms: 10_000 },
        Members: "call.members" => CallBody::Members,
        Sent: "call.sent" => CallBody::Sent { after: 300 },
        Replace: "call.replace" => CallBody::Replace {
            node: node("C"), store: Incarnation(u64::MAX), within_ms: 10_000,
        },
        ShutOut: "call.shut_out" => CallBody::ShutOut { node: node("C"), heir: node("B"), within_ms: 10_000 },
        Remove: "call.remove" => CallBody::Remove { node: node("C"), heir: node("B"), within_ms: 10_000 },
        Voters: "call.voters" => CallBody::Voters { voters: ["A", "B", "C"].map(node).into(), within_ms: 10_000 },
        Add: "call.add" => CallBody::Add { node: node("D"), store: Incarnation(u64::MAX), within_ms: 10_000 },
    })
}

/// Returns a call and a reply with the fields about further units.
fn envelopes() -> Vec<Example> {
    let transfers = vec![Transfer(id('V'), account("A"), account("B"), Amount::new(60))];
    let mut call = Call::new(7, CallBody::Transfers { wait: Wait::Local, within_ms: 5_000, transfers });
    call.units_known = Some(1);
    let typed = Example::read_by("call.typed", frame_of(&call), move |bytes| {
        assert_eq!(Call::from_bytes(&bytes[4..]).unwrap(), call);
        assert_eq!(codec::decode::<Call>(&bytes[4..]).unwrap(), call);
    });
    let told = ReplyBody::Settled { height: Height(1), not_heard: [].into() };
    let mut reply = Reply::new(7, told);
    reply.further_units = vec![points()];
    vec![typed, Example::frame("reply.further_units", reply)]
}

fn approval(height: Option<u64>) -> Approval {
    Approval { origin: node("A"), seq: Seq(1), height: height.map(Height) }
}

fn insufficient_funds() -> Grounds {
    Grounds::new(Refusal::InsufficientFunds { spendable: Amount::new(40), not_heard: [node("C")].into() }, Height(1))
}

fn homes<T: FromIterator<(paxos_banking::types::NodeId, Option<String>)>>() -> T {
    let home = |name: &str, address: Option<&str>| (node(name), address.map(str::to_owned));
    [home("A", Some("10.0.0.1:8001")), home("B", Some("10.0.0.2:8001")), home("C", None)].into_iter().collect()
}

fn status() -> Status {
    Status {
        node: node("A"),
        state: State::Ready,
        reason: None,
        height: Height(1),
        tip: block_1().hash(),
        log: Some(0),
        ballot: Some(ballot()),
        peers_up: [node("B"), node("C")].into(),
        store: "redb:A/A.redb".to_owned(),
        behind: 0,
        homes: homes(),
        program: Some("0.1.0".to_owned()),
        clock_ms: Some(1_735_689_600_000),
        writes: Some(7),
        levels: Some(Levels::new(LEVEL_FIRST, [(node("A"), 2), (node("B"), 2), (node("C"), 1)].into())),
        peers: [(node("C"), peer_with_new_store())].into(),
        heirs: [(node("D"), node("A"))].into(),
        voteless: None,
        access: None,
    }
}

/// Creates the status of a peer that has lost its store, and was restarted with a new one.
fn peer_with_new_store() -> PeerStatus {
    let mut peer = PeerStatus::default();
    (peer.away_ms, peer.store, peer.newcomer) = (Some(90_000), Some(Incarnation(300)), Some(Incarnation(u64::MAX)));
    peer
}

fn member() -> MemberStatus {
    let mut member = MemberStatus::new(node("C"), Height(3), peer_with_new_store());
    member.lost_after = Some(Seq(17));
    member
}

fn sent() -> SentMessage {
    let accept = Accept { ballot: ballot(), block: Arc::new(block_1()) };
    SentMessage::new(301, 1_735_689_600_000, node("B"), &Message::Accept(accept)).unwrap()
}

/// Creates the answer of A, which has paid 5 since its last block. B holds 4.
fn whole_balance() -> WholeBalance {
    let part = |name, site, settled, held| {
        PartBalance::new(account(name), node(site), Amount::new(settled), Amount::new(held), Seq(1))
    };
    let mut own = part("alice@A", "A", 30, 0);
    (own.amount, own.spendable) = (Amount::new(25), Some(Amount::new(25)));
    WholeBalance::new(own.account, Height(2), AccountState::Open, vec![own, part("alice..A@B", "B", 10, 4)])
}

fn report_call() -> ReportCall {
    let mut call = ReportCall::default();
    (call.to_ms, call.site) = (900_000, Some(node("A")));
    call
}

fn report_page() -> ReportPage {
    let (mut page, mut sums) = (ReportPage::default(), PeriodSums::default());
    sums.before = 100;
    (page.lines, page.next) = (vec![(account("A"), sums)], Some(ReportCursor::default()));
    page
}

fn turnover_page() -> TurnoverPage {
    let (mut page, mut line) = (TurnoverPage::default(), TurnoverLine::default());
    (line.sums.payments, line.sums.amount) = (1, 60);
    (page.height, page.lines) = (Height(2), vec![line]);
    page
}

fn journal_call() -> JournalCall {
    let mut call = JournalCall::default();
    call.to_ms = 900_000;
    call
}

fn journal_page() -> JournalPage {
    let mut page = JournalPage::default();
    page.height = Height(2);
    page.movements.push(Movement {
        time_ms: 5,
        id: id('V'),
        kind: MovementKind::Payment,
        from: Some(account("A")),
        to: account("B"),
        amount: Amount::new(60),
        reference: Some("R-1".into()),
        note: None,
        refund_of: None,
    });
    page.next = Some(JournalCursor::default());
    page
}

fn expiry_rule() -> ExpiryRule {
    let mut rule = ExpiryRule::new("gift-", account("A"));
    rule.grace_ms = 86_400_000;
    rule
}

fn debts_page() -> DebtsPage {
    let mut page = DebtsPage::new(account("B"), Height(2), Amount::new(95));
    (page.owed, page.debtors) = (Amount::new(5), 1);
    page.debts.push(Debt::new(account("A..A@B"), account("B"), Amount::new(5)));
    page
}

fn hold_page() -> HoldPage {
    let mut page = HoldPage::new(Height(2), vec![held().into()], 1);
    (page.next, page.not_heard) = (Some((account("A"), id('V'))), [node("B"), node("C")].into());
    page
}

/// Returns a query for the statement of all sites, and an entry of it.
fn whole_statement() -> Vec<Example> {
    let (mut query, mut page) = (StatementQuery::new(account("bob@B")), statement());
    (query.is_whole, page.entries[0].site) = (true, Some(node("C")));
    vec![
        Example::frame("call.whole_statement", Call::new(7, CallBody::Statement(query))),
        Example::frame("reply.whole_statement", Reply::new(7, ReplyBody::Statement(page))),
    ]
}

fn refer_page() -> Vec<Example> {
    let mut options = ReferOptions::default();
    options.payers = vec![account("A")];
    let ask = CallBody::Refer { reference: "R-1042".into(), options: Some(options) };
    vec![Example::frame("call.refer_page", Call::new(7, ask))]
}

/// Returns a query for the unsettled payments of a site that is cut off, and a page of them.
fn unsettled() -> Vec<Example> {
    let (mut query, mut page, mut gaps) = (payments_query(), payments(), Gaps::default());
    (query.unsettled, query.before) = (true, "2-9-A".parse().ok());
    (gaps.not_heard, gaps.is_cut_off) = ([node("B"), node("C")].into(), true);
    (page.payments[0].height, page.payments[0].is_unsettled) = (Height(0), true);
    (page.next, page.gaps) = ("2-8-A".parse().ok(), Some(gaps));
    vec![
        Example::frame("call.unsettled", Call::new(7, CallBody::Payments(Box::new(query)))),
        Example::frame("reply.unsettled", Reply::new(7, ReplyBody::Payments(page))),
    ]
}

fn statement() -> StatementPage {
    let mut entry = StatementEntry::new(2);
    (entry.height, entry.time_ms, entry.id) = (Height(1), Some(id('X').unix_ms()), Some(id('X')));
    (entry.other, entry.credit, entry.balance) = (Some(account("B")), Amount::new(30), Amount::new(30));
    let mut page = StatementPage::new(account("bob@B"), Height(1));
    (page.settled, page.uncovered, page.next) = (Some(Amount::new(30)), Some(Amount::ZERO), Some(2));
    page.entries.push(entry);
    page
}

fn accounts() -> AccountsPage {
    let mut page = AccountsPage::default();
    page.accounts.push(ListedAccount::new(account("card-1@A"), Amount::new(30)));
    (page.height, page.next) = (Height(2), Some(account("card-1@A")));
    page
}

fn payments_query() -> PaymentsQuery {
    let mut query = PaymentsQuery::default();
    (query.payee, query.before) = (Some(account("B")), "2-5".parse().ok());
    query
}

fn payments() -> PaymentsPage {
    let mut page = PaymentsPage::default();
    page.payments.push(ListedPayment::new(id('V'), account("A"), account("B"), Amount::new(60)));
    (page.height, page.next) = (Height(2), "1-0".parse().ok());
    page
}

/// Creates the value by decoding it, because only nodes can construct it.
fn referred() -> Referred {
    #[derive(serde::Serialize)]
    struct Fields {
        id: TransferId,
        from: AccountId,
        to: AccountId,
        amount: Amount,
        height: Height,
        time_ms: u64,
        details: Details,
    }
    let details = Details::new("R-1042", "thank you", None).unwrap();
    let (id, height, time_ms) = (id('V'), Height(2), 1_735_689_600_000);
    let (from, to, amount) = (account("A"), account("B"), Amount::new(60));
    let mut bytes = Vec::new();
    codec::encode_into(&mut bytes, &Fields { id, from, to, amount, height, time_ms, details });
    codec::decode(&bytes).unwrap()
}

fn replies() -> Vec<Example> {
    let reply = |name, told| Example::frame(name, Reply::new(7, told));
    let trace = |verdict| Found::of_triplet(id('V'), account("A"), account("B"), Amount::new(60), verdict);
    let outcomes = vec![
        TransferOutcome::new(0, Answer::Approved(approval(Some(1)))),
        TransferOutcome::new(1, Answer::Refused(insufficient_funds())),
    ];
    let welcome = Welcome {
        version: CLIENT_PROTOCOL_VERSION,
        newest: CLIENT_PROTOCOL_NEWEST,
        steady_ms: 5_000,
        node: node("A"),
        cluster: genesis().id(),
        homes: homes(),
        heirs: [(node("D"), node("A"))].into(),
        unit: Some("EUR:2".parse().unwrap()),
    };
    let balance = Balance {
        account: account("A"),
        spendable: Some(Amount::new(40)),
        settled: Amount::new(40),
        height: Height(1),
        not_heard: [node("C")].into(),
        state: AccountState::Open,
    };
    let not_ready = Failure::new(FailureCode::NotReady, "ask again");
    every_variant!(reply, ReplyBody {
        Welcome: "reply.welcome" => ReplyBody::Welcome(welcome),
        Outcomes: "reply.outcomes" => ReplyBody::Outcomes(outcomes),
        Traces: "reply.traces" => ReplyBody::Traces {
            height: Height(1), traces: vec![trace(Verdict::Approved(approval(Some(1))))],
        },
        Recalled: "reply.recalled" => ReplyBody::Recalled {
            condition: Condition::Ready, peers_up: [node("B")].into(), voters: [].into(), known: vec![Known::Approved],
        },
        Unrefunded: "reply.unrefunded" => ReplyBody::Unrefunded(vec![true]),
        Used: "reply.used" => ReplyBody::Used(Some((id('V'), Amount::new(40)))),
        Unused: "reply.unused" => ReplyBody::Unused {},
        Lenders: "reply.lenders" => ReplyBody::Lenders(vec![(node("B"), Amount::new(20))]),
        Balance: "reply.balance" => ReplyBody::Balance(balance),
        WholeBalance: "reply.whole_balance" => ReplyBody::WholeBalance {
            balance: whole_balance(), peers_up: [node("B")].into(),
        },
        Debts: "reply.debts" => ReplyBody::Debts(debts_page()),
        Report: "reply.report" => ReplyBody::Report(report_page()),
        Turnover: "reply.turnover" => ReplyBody::Turnover(turnover_page()),
        Journal: "reply.journal" => ReplyBody::Journal(journal_page()),
        HoldPage: "reply.hold_page" => ReplyBody::HoldPage { page: hold_page(), peers_up: [node("B")].into() },
        Log: "reply.log" => ReplyBody::Log(vec![LogEntry(Seq(1), transfer('V', "A", "B", 60))]),
        Entries: "reply.entries" => ReplyBody::Entries {
            entries: vec![LogEntry(Seq(1), transfer('V', "A", "B", 60))],
            extras: extras(),
        },
        Chain: "reply.chain" => ReplyBody::Chain { height: Height(1), blocks: vec![Arc::new(block_1())] },
        Genesis: "reply.genesis" => ReplyBody::Genesis(GenesisPage::of(&genesis(), Some(account("A")))),
        Settled: "reply.settled" => ReplyBody::Settled { height: Height(1), not_heard: [node("B"), node("C")].into() },
        Status: "reply.status" => ReplyBody::Status(status()),
        Upgraded: "reply.upgraded" => ReplyBody::Upgraded { level: 2, height: Height(300) },
        Members: "reply.members" => ReplyBody::Members(vec![member()]),
        Sent: "reply.sent" => ReplyBody::Sent(vec![sent()]),
        Replaced: "reply.replaced" => ReplyBody::Replaced { height: Height(300) },
        ShutOut: "reply.shut_out" => ReplyBody::ShutOut(Default::default()),
        Removed: "reply.removed" => ReplyBody::Removed { height: Height(300) },
        Added: "reply.added" => ReplyBody::Added { height: Height(300) },
        Referred: "reply.referred" => ReplyBody::Referred(vec![referred()]),
        ReferredPage: "reply.referred_page" => ReplyBody::ReferredPage { entries: Vec::new(), next: "2-7".parse().ok() },
        Holds: "reply.holds" => ReplyBody::Holds(vec![held().into()]),
        Accounts: "reply.accounts" => ReplyBody::Accounts(accounts()),
        Payments: "reply.payments" => ReplyBody::Payments(payments()),
        Statement: "reply.statement" => ReplyBody::Statement(statement()),
        Failed: "reply.failed" => ReplyBody::Failed(not_ready),
    })
}

/// Returns examples of enums whose variants have no fields.
fn names() -> Vec<Example> {
    let mut examples = every_variant!(Example::value, FailureCode {
        Busy: "code.busy" => FailureCode::Busy,
        NotReady: "code.not_ready" => FailureCode::NotReady,
        TimedOut: "code.timed_out" => FailureCode::TimedOut,
        Stopped: "code.stopped" => FailureCode::Stopped,
        BadCall: "code.bad_call" => FailureCode::BadCall,
        Version: "code.version" => FailureCode::Version,
        UnknownAccount: "code.unknown_account" => FailureCode::UnknownAccount,
        NotHome: "code.not_home" => FailureCode::NotHome,
        Store: "code.store" => FailureCode::Store,
    });
    examples.extend(every_variant!(Example::value, State {
        Baby: "state.baby" => State::Baby,
        Zombie: "state.zombie" => State::Zombie,
        Ready: "state.ready" => State::Ready,
        Stopped: "state.stopped" => State::Stopped,
    }));
    examples.extend(every_variant!(Example::value, Wait {
        Local: "wait.local" => Wait::Local,
        Settled: "wait.settled" => Wait::Settled,
    }));
    examples.extend(every_variant!(Example::value, ReadLevel {
        Local: "read.local" => ReadLevel::Local,
        Settled: "read.settled" => ReadLevel::Settled,
        Fresh: "read.fresh" => ReadLevel::Fresh,
    }));
    examples
}

fn outcomes() -> Vec<Example> {
    let outcome = |name, answer| Example::value(name, TransferOutcome::new(300, answer));
    let mut examples = every_variant!(outcome, Answer {
        Approved: "outcome.approved" => Answer::Approved(approval(None)),
        Refused: "outcome.refused" => Answer::Refused(Grounds::new(Refusal::AmountZero, Height(0))),
        Conflict: "outcome.conflict" => Answer::Conflict,
        Expired: "outcome.expired" => Answer::Expired,
        Busy: "outcome.busy" => Answer::Busy,
        NotReady: "outcome.not_ready" => Answer::NotReady,
        Pending: "outcome.pending" => Answer::Pending,
    });
    examples.push(outcome("outcome.settled", Answer::Approved(approval(Some(1)))));
    let too_late = Grounds::new(Refusal::TooLate, Height(1)).with_funds(Amount::new(40), [node("C")]);
    let too_late = TransferOutcome::new(300, Answer::Refused(too_late));
    examples.push(Example::value("outcome.too_late", too_late));
    let again = TransferOutcome::with_earlier_id(300, Answer::Approved(approval(Some(1))), Some(id('Z')));
    let in_part = [
        ("outcome.in_part", TransferOutcome::new(0, Answer::Approved(approval(None)))),
        ("outcome.in_part_before", again.clone()),
    ];
    for (name, mut outcome) in in_part {
        outcome.set_paid(Amount::new(40));
        examples.push(Example::value(name, outcome));
    }
    examples.push(Example::value("outcome.paid_before", again));
    let (mut split, mut replacing) = (TransferOutcome::new(0, Answer::Approved(approval(None))), Details::default());
    split.set_paid(Amount::new(40));
    let parts = vec![PaymentPart::new(account("A"), account("B"), Amount::new(40))];
    split.set_split(Split { parts, out_of_reach: [(account("C").home(), Amount::new(5))].into(), ..Split::default() });
    replacing.replaces = Some(account("x@A").into());
    examples.push(Example::value("details.keys", keyed()));
    examples.extend([Example::value("outcome.split", split), Example::value("details.replaces", replacing)]);
    examples
}

fn keyed() -> Details {
    let mut details = Details::new("R-1042", "", None).unwrap().held_until(17_000).naming(ReferenceKind::Hold);
    details.order_key = Some(OrderKey(7, 300));
    details
}

fn reasons() -> Vec<Example> {
    let reason = |name, refusal| Example::value(name, Grounds::new(refusal, Height(1)));
    vec![
        Example::value("reason.insufficient_funds", insufficient_funds()),
        reason("reason.unknown_account", Refusal::UnknownAccount { account: account("x@A") }),
        reason("reason.account_exists", Refusal::AccountExists { account: account("x@A") }),
        reason("reason.amount_zero", Refusal::AmountZero),
        reason("reason.same_account", Refusal::SameAccount),
        reason("reason.not_home", Refusal::NotHome { home: node("B") }),
    ]
}

fn verdicts() -> Vec<Example> {
    every_variant!(Example::value, Verdict {
        Approved: "verdict.approved" => Verdict::Approved(approval(Some(1))),
        Refused: "verdict.refused" => Verdict::Refused(Grounds::new(Refusal::SameAccount, Height(0))),
        Pending: "verdict.pending" => Verdict::Pending,
    })
}

fn operations() -> Vec<Example> {
    use paxos_banking::ledger::Action;
    let operation = |name, action| Example::value(name, Operation { id: id('V'), action });
    every_variant!(operation, Action {
        Transfer: "operation.transfer" => transfer('V', "A", "B", 60).action,
        Open: "operation.open" => opening('V', "bob@B").action,
        Hold: "operation.hold" => hold('V', "A", "B", 60).action,
        Set: "operation.set" => Action::Set { account: account("bob@B"), state: AccountState::Closed },
    })
}
