//! One card at three homes, which freeze it, reopen it, and take its orders. Their blocks arrive late and in pieces,
//! their indexes are behind, and they restart at any moment.
//!
//! A site may pay only what it can justify by its own chain and its own log (L9, S10). Site C has no share at first.

use std::collections::BTreeMap;
use std::sync::Arc;

use paxos_banking::effect::Effect;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{
    AccountState, Action, Bank, Block, Candidate, Deadline, Described, Details, Extras, Genesis, Home, Logs, Past,
    Request, Ticket, Used, Value, Wait,
};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, Seq, TransferId};

use crate::holds::start_home;
use crate::seeds::Seeds;

const STEPS: u128 = 200;
/// Number of steps for which customers send the same order.
const STEPS_PER_ORDER: u128 = 16;
const TICKET: Ticket = Ticket { batch: 7, index: 0 };

fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

/// Returns the part of the card that a site can spend.
fn card(site: NodeId) -> AccountId {
    account("card@A").at(site).unwrap()
}

struct CardWorld {
    homes: BTreeMap<NodeId, Home>,
    chain: Vec<Arc<Block>>,
    entropy: Entropy,
    /// Number of approved orders at each site.
    paid: BTreeMap<NodeId, usize>,
}

impl CardWorld {
    fn new(seed: u64) -> Self {
        let sites = ["A", "B", "C"].map(|name| name.parse::<NodeId>().unwrap());
        let opening = [("card@A", 20), ("card..A@B", 3), ("shop@B", 0)];
        let genesis = Genesis::new(sites, opening.map(|(name, units)| (account(name), Amount::new(units)))).unwrap();
        let bank = Bank::new(&genesis.in_unit("kWh:0".parse().unwrap()));
        let homes = sites.map(|me| (me, start_home(me, bank.clone(), &[], Vec::new(), Extras::default()))).into();
        Self { homes, chain: Vec::new(), entropy: Entropy::from_seed(seed), paid: BTreeMap::new() }
    }

    fn any_site(&mut self) -> NodeId {
        let index = usize::try_from(self.entropy.below(3)).unwrap();
        *self.homes.keys().nth(index).unwrap()
    }

    fn home(&mut self, me: NodeId) -> &mut Home {
        self.homes.get_mut(&me).unwrap()
    }

    /// Returns what an index with the blocks up to `reached` knows of a reference.
    fn past(&self, details: &Details, reached: Height) -> Past {
        let used = self.chain.iter().filter(|block| block.height() <= reached).find_map(|block| {
            let (entry, ..) = block.entries().find(|(_, _, paid)| *paid == Some(details))?;
            Some(Used { height: Some(block.height()), ..Used::new(entry.seq, &entry.operation, details) })
        });
        Past { reached, used, ..Past::default() }
    }

    fn order(&mut self, me: NodeId, step: u128) {
        let details = Details::new(&format!("order-{}", step / STEPS_PER_ORDER), "", None).unwrap();
        let reached = Height(self.homes[&me].bank().height().0.saturating_sub(self.entropy.below(3)));
        let (to, amount, past) = (account("shop@B"), Amount::new(1), self.past(&details, reached));
        let request = Request { id: step.into(), from: card(me), to, amount, wait: Wait::Local };
        drop(self.home(me).submit_legs(
            [TICKET],
            &[Described { request, until: Deadline::NEVER, details, past }.into()],
            false,
        ));
    }

    /// Sends money to the share at another site, as the answer to its request would.
    fn give(&mut self, me: NodeId, id: TransferId) {
        let to = card(self.any_site());
        drop(
            self.home(me)
                .submit([(TICKET, Request { id, from: card(me), to, amount: Amount::new(1), wait: Wait::Local })]),
        );
    }

    /// Gives a home the next block, if there is one.
    fn catch_up(&mut self, me: NodeId) -> bool {
        let next = self.chain.get(usize::try_from(self.homes[&me].bank().height().0).unwrap()).cloned();
        let Some(block) = next else { return false };
        let before = self.homes[&me].last_seq();
        let effects = self.home(me).apply(&block);
        assert!(!effects.iter().any(|effect| matches!(effect, Effect::Halt(_))), "{effects:?}");
        self.check(me, before);
        true
    }

    /// Lets one home build a block from the logs of a majority.
    fn settle(&mut self, me: NodeId) {
        while self.catch_up(me) {}
        let left_out = self.any_site();
        let heard = self.homes.iter().filter(|(site, _)| **site == me || **site != left_out);
        let logs = heard.map(|(site, home)| (*site, Arc::new(Candidate { accepted: None, log: home.offer() })));
        let logs = Logs::Collected(logs.collect());
        let composition = self.home(me).compose(&logs);
        assert!(composition.rejected.is_empty(), "{composition:?}");
        if let Value::Built(block) = composition.value {
            self.chain.push(block);
        }
    }

    fn restart(&mut self, me: NodeId) {
        let home = &self.homes[&me];
        let (log, extras) = (home.log().copied().collect(), home.extras_from(home.log_first(), usize::MAX));
        self.homes.insert(me, start_home(me, home.bank().clone(), &self.chain, log, extras));
    }

    /// Checks the state that a home reports, and its entries after `checked`, against its chain and its log.
    fn check(&mut self, me: NodeId, checked: Seq) {
        let home = &self.homes[&me];
        let blocks = self.chain.iter().filter(|block| block.height() <= home.bank().height());
        let settled =
            blocks.flat_map(|block| block.entries()).map(|(entry, _, details)| (false, entry.operation, details));
        let (first, extras) = (home.log_first(), home.extras_from(home.log_first(), usize::MAX));
        let seqs = (first.0..).map(Seq);
        let logged = seqs.zip(home.log()).map(|(seq, operation)| (seq > checked, *operation, extras.details(seq)));
        let (mut frozen, mut references) = (BTreeMap::new(), Vec::new());
        for (is_new, operation, details) in settled.chain(logged) {
            if let Action::Set { account, state } = operation.action {
                frozen.insert(account, state == AccountState::Frozen);
            }
            let Some(reference) = details.and_then(|details| details.reference.as_ref()) else { continue };
            if is_new {
                assert!(!frozen.values().any(|is| *is), "{me} pays {reference}, and knows of a freeze: {frozen:?}");
                assert!(!references.contains(&reference), "{me} pays {reference}, and knows that it is paid");
                *self.paid.entry(me).or_default() += 1;
            }
            references.push(reference);
        }
        let is_frozen = home.state_of(card(me)) == AccountState::Frozen;
        assert_eq!(is_frozen, frozen.values().any(|is| *is), "at {me}: {frozen:?}");
    }

    fn step(&mut self, step: u128) {
        let me = self.any_site();
        let before = self.homes[&me].last_seq();
        match self.entropy.below(40) {
            0..=11 => self.order(me, step),
            12..=13 => self.give(me, step.into()),
            kind @ 14..=20 => {
                let state = if kind == 14 { AccountState::Frozen } else { AccountState::Open };
                drop(self.home(me).set(TICKET, (step.into(), card(me), state), Wait::Local));
            }
            // These check each block themselves.
            21..=27 => return self.settle(me),
            28..=37 => {
                _ = self.catch_up(me);
                return;
            }
            _ => self.restart(me),
        }
        self.check(me, before);
    }
}

#[test]
fn cards_pay_nothing_that_their_site_knows_to_be_frozen_or_paid() {
    let run = |seed| {
        let mut world = CardWorld::new(seed);
        for step in 1..=STEPS {
            world.step(step);
        }
        world.paid
    };
    let seeds = Seeds::choose(40);
    let mut paid = BTreeMap::<NodeId, usize>::new();
    crate::campaign("cards", seeds, run, |run: BTreeMap<NodeId, usize>| {
        for (site, count) in run {
            *paid.entry(site).or_default() += count;
        }
    });
    println!("orders paid: {paid:?}");
    assert!(!seeds.is_default() || paid.len() == 3, "a site never paid: {paid:?}");
}
