use super::super::tests::{home, node, request, start, ticket};
use super::*;
use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::{Home, HomeLimits, HomeStart};
use crate::ledger::{
    Action, Approval, Bank, Block, Candidate, Change, Deadline, Entry, HomeAction, LEVEL_NEWEST, LogOffer, Logs,
    Memory, Request, Value,
};
use crate::types::Height;
use crate::types::entropy::Entropy;
use std::sync::Arc;

/// A home, its chain, and an index that is some blocks behind.
struct Site {
    home: Home,
    chain: Vec<Arc<Block>>,
    entropy: Entropy,
    /// Payments by B.
    paid: Vec<(TransferId, Amount)>,
}

type Payments = Vec<(Entry, Details)>;

fn described(block: &Block) -> impl Iterator<Item = (Entry, Details)> {
    block.entries().filter_map(|(entry, _, details)| Some((entry, details?.clone())))
}

fn triplet(entry: &Entry) -> (AccountId, AccountId, Amount) {
    entry.operation.triplet()
}

impl Site {
    fn new(seed: u64) -> Self {
        let mut site = Self { home: home(), chain: Vec::new(), entropy: Entropy::from_seed(seed), paid: Vec::new() };
        let bank = site.home.bank();
        let change = Block::of_change(Height(1), bank.tip(), bank.state(), Change::Level(LEVEL_NEWEST)).unwrap();
        site.apply(Arc::new(change));
        site
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.entropy.below(bound)
    }

    fn apply(&mut self, block: Arc<Block>) {
        let _ = self.home.apply(&block);
        self.chain.push(block);
    }

    /// Returns the earlier payments as an index reports them that is up to three blocks behind.
    fn past(&mut self, Request { id, from, .. }: Request, details: &Details) -> Past {
        let behind = self.below(4).min(self.chain.len() as u64);
        let reached = Height(self.chain.len() as u64 - behind);
        let blocks = &self.chain[..usize::try_from(reached.0).unwrap()];
        let payments: Payments = blocks.iter().flat_map(|block| described(block)).collect();
        let used = details.reference.as_ref().and_then(|reference| {
            let is_match = |(entry, details): &&(Entry, Details)| {
                triplet(entry).0 == from && details.reference.as_ref() == Some(reference)
            };
            let (entry, details) = payments.iter().find(is_match)?;
            Some(Used { height: Some(Height(1)), ..Used::new(entry.seq, &entry.operation, details) })
        });
        let payment = details.refund_of.and_then(|payment| {
            let is_match = |entry: &Entry| entry.operation.id == payment && triplet(entry).1 == from;
            blocks.iter().flat_map(|block| block.entries().map(|(entry, ..)| entry)).find(is_match)
        });
        let paid = payment.map(|entry| {
            let refunds = || payments.iter().filter(|(_, other)| other.refund_of == details.refund_of);
            let refunded = Amount::new(refunds().map(|(entry, _)| triplet(entry).2.units()).sum());
            let by_this = refunds().any(|(entry, _)| entry.operation.id == id);
            Paid { by: triplet(&entry).0, amount: triplet(&entry).2, refunded, by_this, pack_mark: None }
        });
        Past { reached, used, paid }
    }

    fn pay(&mut self, request: Request, details: Details) {
        let past = self.past(request, &details);
        let described = Described { request, until: Deadline::NEVER, details, past };
        let effects = self.home.submit_described([(ticket(0), &described)]);
        let Some(Answer::Approved(approval)) = super::super::tests::answer(&effects) else { return };
        let payments = self.payments();
        let entry =
            payments.iter().find(|(entry, _)| entry.seq == approval.seq).expect("it is in the chain or the log");
        assert_eq!((triplet(&entry.0).1, triplet(&entry.0).2), (request.to, request.amount));
        assert_eq!(entry.1, described.details);
    }

    /// Settles the log of A, and a payment by B.
    fn settle(&mut self) {
        let (id, amount) = (u128::from(1_000 + self.chain.len() as u64).into(), Amount::new(1 + self.below(3)));
        let action = Action::Transfer { from: "B".parse().unwrap(), to: "A".parse().unwrap(), amount };
        let first = self.home.bank().watermark(node("B")).next();
        let of_b = LogOffer { first, operations: vec![Operation { id, action }], ..LogOffer::default() };
        let candidate = |log| Arc::new(Candidate { accepted: None, log });
        let logs = [(node("A"), candidate(self.home.offer())), (node("B"), candidate(of_b))];
        let composition = self.home.compose(&Logs::Collected(logs.into()));
        let Value::Built(block) = composition.value else { panic!("{composition:?}") };
        if block.run_of(node("B")).is_some() {
            self.paid.push((id, amount));
        }
        self.apply(block);
        let not_heard = [].into();
        let is_complete = self.below(2) == 0;
        let _ = self.home.collection_done(u64::MAX - 1, is_complete.then_some(&not_heard));
    }

    /// Restarts the home with its chain and its log. The new process remembers few ids.
    fn restart(&mut self) {
        let start = start();
        let (mut bank, mut memory): (Bank, _) = (start.bank, Memory::new(16));
        for block in &self.chain {
            bank.advance(bank.check(block).unwrap());
            for entry in block.run_of(node("A")).into_iter().flat_map(|run| run.entries()) {
                let details = block.extras_of(node("A")).details(entry.seq);
                memory.settled(bank.balances(), (&entry.operation, details), entry.seq);
            }
            memory.trim(bank.watermark(node("A")));
        }
        let (log, extras) = (self.home.log().copied().collect(), self.home.extras_from(Seq(0), usize::MAX));
        let limits = HomeLimits { settle_at_entries: None, ..HomeLimits::default() };
        let (home, _) =
            Home::new(node("A"), 2, limits, HomeStart { bank, log, memory, ..super::super::tests::start() }).unwrap();
        self.home = home.with_extras(extras);
        self.home.set_ready();
    }

    /// Returns all payments with details, settled or not.
    fn payments(&self) -> Payments {
        let extras = self.home.extras_from(Seq(0), usize::MAX);
        let log = self.home.log_from(Seq(0), usize::MAX).into_iter();
        let unsettled = log.filter_map(|entry| Some((entry, extras.details(entry.seq)?.clone())));
        self.chain.iter().flat_map(|block| described(block)).chain(unsettled).collect()
    }
}

#[test]
fn a_reference_is_paid_once_and_refunds_never_exceed_their_payment_whatever_is_forgotten() {
    let (mut repeated, mut refunds) = (0, 0);
    for seed in 0..60 {
        let mut site = Site::new(seed);
        for step in 0..200_u64 {
            // Some requests use an earlier id again.
            let id = u128::from(1 + if site.below(4) == 0 { site.below(step + 1) } else { step });
            match site.below(12) {
                0..=5 => {
                    let (to, number) = (["B", "C"][usize::from(site.below(8) == 0)], site.below(40));
                    let amount = if site.below(10) == 0 { 90 } else { 1 + number % 2 };
                    site.pay(request(id, to, amount), Details::new(&format!("R-{number}"), "", None).unwrap());
                }
                6..=8 if !site.paid.is_empty() => {
                    let number = usize::try_from(site.below(site.paid.len() as u64)).unwrap();
                    let (payment, _) = site.paid[number];
                    let amount = 1 + site.below(3);
                    site.pay(request(id, "B", amount), Details { refund_of: Some(payment), ..Details::default() });
                }
                11 => site.restart(),
                _ => site.settle(),
            }
        }
        let (mut references, mut refunded) = (BTreeSet::new(), BTreeMap::<TransferId, u64>::new());
        for (entry, details) in site.payments() {
            assert!(details.reference.is_none_or(|reference| references.insert(reference)), "seed {seed}: {entry:?}");
            if let Some(payment) = details.refund_of {
                *refunded.entry(payment).or_default() += triplet(&entry).2.units();
            }
        }
        for (payment, amount) in &site.paid {
            let sum = refunded.get(payment).copied().unwrap_or_default();
            assert!(sum <= amount.units(), "seed {seed}: {sum} of {amount}");
            refunds += usize::from(sum == amount.units());
        }
        repeated += references.len();
    }
    assert!(repeated > 500 && refunds > 100, "{repeated}, {refunds}: hardly anything was tried");
}

#[test]
fn a_repeated_reference_is_paid_before_or_a_conflict_if_the_payment_differs() {
    let mut site = Site::new(1);
    let (uuid, capital) = ("919108f7-52d1-4320-9bac-f847db4148a8", "919108F7-52D1-4320-9BAC-F847DB4148A8");
    let mut pay_for = |id, amount, reference| {
        let details = Details::new(reference, "", None).unwrap();
        let past = Past { reached: Height(1), ..Past::default() };
        let described = Described { request: request(id, "B", amount), until: Deadline::NEVER, details, past };
        let effects = site.home.submit_described([(ticket(0), &described)]);
        effects.into_iter().find_map(|effect| match effect {
            Effect::Act(HomeAction::Reply(_, answers)) => {
                answers.with_earlier_ids().next().map(|(_, answer, earlier_id)| (answer, earlier_id))
            }
            _ => None,
        })
    };
    let mut pay = |id, amount| pay_for(id, amount, uuid);
    let approved = Answer::Approved(Approval { origin: node("A"), seq: Seq(1), height: None });
    assert_eq!(pay(1, 5), Some((approved.clone(), None)));
    assert_eq!(pay(1, 5), Some((approved.clone(), None)), "the same request again");
    assert_eq!(pay(2, 5), Some((approved.clone(), Some(1.into()))));
    assert_eq!(pay(2, 6), Some((Answer::Conflict, None)));
    // A payment that waits for money stays pending when it is sent again, even if its reference is encoded differently.
    for (id, amount, reference) in [(8, 1_000, ""), (8, 1_000, ""), (9, 1_000, "\u{fc}"), (9, 1_000, "u\u{308}")] {
        assert_eq!(pay_for(id, amount, reference), None, "{reference}");
    }
    // The client may have received its reference back in capital letters.
    assert_eq!(pay_for(1, 5, capital), Some((approved.clone(), None)));
    assert_eq!(pay_for(3, 5, capital), Some((approved.clone(), Some(1.into()))));
    assert_eq!(site.home.log().len(), 1);
}

#[test]
fn pausing_releases_the_references_of_pending_requests() {
    let mut site = Site::new(1);
    let pay = |home: &mut Home, id| {
        let (details, past) = (Details::new("R-1", "", None).unwrap(), Past { reached: Height(1), ..Past::default() });
        let described = Described { request: request(id, "B", 500), until: Deadline::NEVER, details, past };
        super::super::tests::answer(&home.submit_described([(ticket(0), &described)]))
    };
    assert_eq!((pay(&mut site.home, 1), pay(&mut site.home, 2)), (None, Some(Answer::Busy)));
    let _ = site.home.pause();
    site.home.resume();
    assert_eq!(pay(&mut site.home, 2), None, "it waits");
}
