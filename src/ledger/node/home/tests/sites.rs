//! Three homes without a network, for tests of accounts that several sites can spend.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{node, start, ticket};
use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::{Home, HomeAction, HomeLimits, HomeStart};
use crate::ledger::requests::past::{Described, Past, Used};
use crate::ledger::{
    Answer, Bank, Block, Candidate, Change, Deadline, Details, Entry, Extras, Genesis, LogOffer, Logs, Memory, Request,
    SiteLimits, Value, Voters, Wait,
};
use crate::types::{AccountId, Amount, Height, Incarnation, NodeId};

pub(crate) fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

/// Returns a payment to `shop@B`.
pub(crate) fn payment(id: u128, from: &str, amount: u64, details: Details) -> Described {
    let (from, to, amount) = (account(from), account("shop@B"), Amount::new(amount));
    let request = Request { id: id.into(), from, to, amount, wait: Wait::Local };
    Described { request, until: Deadline::NEVER, details, past: Past::default() }
}

/// Returns the answers in these effects, each as `approved`, the code of its cause, or the answer itself.
pub(crate) fn outcomes(effects: &[Effect<HomeAction>]) -> Vec<String> {
    let answers = effects.iter().filter_map(|effect| match effect {
        Effect::Act(HomeAction::Reply(_, answers)) => Some(answers.with_earlier_ids()),
        _ => None,
    });
    let text = |(_, answer, earlier_id): (_, Answer, Option<_>)| match answer {
        Answer::Approved(_) if earlier_id.is_some() => "paid_before".to_owned(),
        Answer::Approved(_) => "approved".to_owned(),
        Answer::Refused(grounds) => grounds.refusal().code().to_owned(),
        answer => format!("{answer:?}"),
    };
    answers.flatten().map(text).collect()
}

/// The homes A, B and C, and their chain. A home gets a block only when a test says so.
pub(crate) struct Sites {
    homes: BTreeMap<NodeId, Home>,
    chain: Vec<Arc<Block>>,
    /// True if a home restarts before each step, so that only its durable state counts.
    restarts: bool,
    /// The limits of the homes that are limited sites. The other homes are the voters.
    limits: BTreeMap<NodeId, SiteLimits>,
}

impl Sites {
    /// Runs a test without restarts, and then with a restart before each step. The bank has these accounts, and
    /// `shop@B`.
    pub(crate) fn run(opening: &[(&str, u64)], test: impl Fn(&mut Self)) {
        let opening = opening.iter().chain(&[("shop@B", 0)]).map(|(name, units)| (account(name), Amount::new(*units)));
        let names = ["A", "B", "C"].map(node);
        let genesis = Genesis::new(names, opening).unwrap().in_unit("kWh:0".parse().unwrap());
        for restarts in [false, true] {
            let limits = BTreeMap::new();
            let stored = || HomeStart { bank: Bank::new(&genesis), ..start() };
            let homes = names.map(|me| (me, started(me, stored(), Extras::default(), &limits))).into();
            test(&mut Self { homes, chain: Vec::new(), restarts, limits });
        }
    }

    /// Makes a home a limited site, which restarts all homes.
    pub(crate) fn limit(&mut self, name: &str, limits: SiteLimits) {
        self.limits.insert(node(name), limits);
        for name in ["A", "B", "C"] {
            self.restart(name);
        }
    }

    /// Returns a home for its next step.
    pub(crate) fn at(&mut self, name: &str) -> &mut Home {
        if self.restarts {
            self.restart(name);
        }
        self.running(name)
    }

    /// Returns a home without a restart, which would drop its pending requests.
    pub(crate) fn running(&mut self, name: &str) -> &mut Home {
        self.homes.get_mut(&node(name)).unwrap()
    }

    /// Starts a home from its chain and its log. It forgets its refusals.
    pub(crate) fn restart(&mut self, name: &str) {
        let (me, mut memory) = (node(name), Memory::new(1_000));
        let home = &self.homes[&me];
        let blocks = self.chain.iter().filter(|block| block.height() <= home.bank().height());
        for (entry, _, details) in blocks.flat_map(|block| block.entries()).filter(|(entry, ..)| entry.origin == me) {
            memory.settled(home.bank().balances(), (&entry.operation, details), entry.seq);
        }
        let stored = HomeStart { bank: home.bank().clone(), log: home.log().copied().collect(), memory, ..start() };
        self.homes.insert(me, started(me, stored, home.extras_from(home.log_first(), usize::MAX), &self.limits));
    }

    /// Returns the outcome of a payment at a home.
    pub(crate) fn pay(&mut self, name: &str, payment: &Described) -> String {
        outcomes(&self.at(name).submit_described([(ticket(0), payment)])).concat()
    }

    /// Returns what an index with the blocks up to `reached` knows of the reference of a payment.
    pub(crate) fn past(&self, Described { request, details, .. }: &Described, reached: Height) -> Past {
        let (bank, mut uses) = (self.homes[&request.from.home()].bank(), Vec::new());
        for block in self.chain.iter().filter(|block| block.height() <= reached) {
            for (Entry { seq, operation, .. }, _, paid) in block.entries() {
                let is_own = bank.whole_of(operation.account()) == bank.whole_of(request.from);
                if let Some(paid) = paid.filter(|paid| is_own && paid.reference == details.reference) {
                    uses.push(Used { height: Some(block.height()), ..Used::new(seq, &operation, paid) });
                }
            }
        }
        Past { reached, used: uses.into_iter().min_by_key(|used| used.from != request.from), ..Past::default() }
    }

    /// Makes a block of the logs of these homes, and gives it to the first of them.
    pub(crate) fn settle(&mut self, names: &[&str]) {
        self.catch_up(names[0]);
        let offers: Vec<_> = names.iter().map(|name| (node(name), self.homes[&node(name)].offer())).collect();
        self.settle_offers(names[0], offers);
    }

    /// Lets a home make a block of these logs, and apply it.
    pub(crate) fn settle_offers(&mut self, name: &str, offers: impl IntoIterator<Item = (NodeId, LogOffer)>) {
        let candidate = |(origin, log)| (origin, Arc::new(Candidate { accepted: None, log }));
        // A block needs a majority. The other homes had nothing to settle when they were asked.
        let empty = self.homes.keys().map(|origin| (*origin, LogOffer::default()));
        let logs = Logs::Collected(empty.chain(offers).map(candidate).collect());
        let Value::Built(block) = self.running(name).compose(&logs).value else { panic!("nothing is unsettled") };
        self.chain.push(block);
        self.catch_up(name);
    }

    /// Adds a block with a change of the bank, and gives it to a home.
    pub(crate) fn change(&mut self, name: &str, change: Change) {
        self.catch_up(name);
        let bank = self.running(name).bank();
        let block = Block::of_change(bank.height().next(), bank.tip(), bank.state(), change).unwrap();
        self.chain.push(Arc::new(block));
        self.catch_up(name);
    }

    /// Gives a home all blocks that it lacks.
    pub(crate) fn catch_up(&mut self, name: &str) -> Vec<Effect<HomeAction>> {
        let home = self.homes.get_mut(&node(name)).unwrap();
        let effects: Vec<_> = self.chain.iter().flat_map(|block| home.apply(block)).collect();
        assert!(!effects.iter().any(|effect| matches!(effect, Effect::Halt(_))), "{effects:?}");
        effects
    }
}

fn started(me: NodeId, stored: HomeStart, extras: Extras, site_limits: &BTreeMap<NodeId, SiteLimits>) -> Home {
    let limits = HomeLimits { settle_at_entries: None, ..HomeLimits::default() };
    let (home, _) = Home::new(me, 2, limits, stored).unwrap();
    let mut home = home.with_extras(extras).of_store(Incarnation(1), true);
    if !site_limits.is_empty() {
        home.local.voters =
            Voters::named(&home.bank().nodes().filter(|node| !site_limits.contains_key(node)).collect());
        for site in site_limits.keys() {
            home.limit_site(*site);
        }
        home.set_site_limits(site_limits);
    }
    home.set_ready();
    home
}
