//! Top-ups renew cards at sites that are offline, are limited, or lose their stores, and in a bank that is restored
//! (G1 to G5). No card that was loaded in time is swept, and every other one is.

use paxos_banking::ledger::{Change, Removal, Term};
use paxos_banking::node::simulated::restore::restored_chain;
use paxos_banking::types::Height;

use super::*;
use crate::advances::skip_time;
use crate::network::NetworkQuality;
use crate::seeds::Seeds;
use crate::world::{Setup, World};

const EPISODES: [&str; 4] = ["offline loads", "waiting loads", "sites that take turns", "lost loads"];
const DAY_MS: u64 = 24 * 3_600_000;
const TERM_DAYS: u16 = 10;
const LOAD: u64 = 3;

/// Two cards with `TOTAL` each that are about to expire. Only the first gets a load.
struct Cards {
    loaded: AccountId,
    unused: AccountId,
    end_ms: u64,
}

/// The steps that episodes share.
impl ChainOfShops {
    /// Sets the rule at a voter that is online.
    async fn set_term(&mut self, voter: NodeId, days: u16) {
        self.set_rule(voter, days, true).await;
    }

    async fn set_rule(&mut self, voter: NodeId, days: u16, renew: bool) {
        let mut rule = gift_rule();
        rule.after = Some(Term::new(days, Period::Day));
        rule.renew = renew;
        self.shops.0.node(voter).unwrap().propose(Change::Expiry(rule.clone()), WITHIN).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        assert_eq!(self.shops.0.record.borrow().chain.tip().expiry_rules(), [rule]);
    }

    async fn expiring_cards(&mut self, home: NodeId) -> Cards {
        let loaded = self.open("gift", home, TOTAL).await;
        let unused = self.open("gift", home, TOTAL).await;
        let end_ms = now_ms() + 15_000;
        for card in [loaded, unused] {
            self.change(Order::expire(card, End::At(end_ms)).at(sites()[0])).await;
        }
        settle_all(&self.shops.0).await;
        Cards { loaded, unused, end_ms }
    }

    fn any_site_but(&mut self, other: NodeId) -> NodeId {
        let sites: Vec<_> = self.shops.0.nodes().into_iter().filter(|site| *site != other).collect();
        self.dice.pick(&sites)
    }

    /// Loads a card at a voter, and returns the order with which an operator repeats that (R19).
    async fn load_to_be_lost(&self, card: AccountId, site: NodeId) -> Order {
        let load = Order::pay(AccountId::of_node(site), card, Amount::new(LOAD)).at(site).id(self.bank.new_id());
        assert!(is_approved(&self.bank.send(&load).await.unwrap()));
        load
    }

    /// Lets more than a grace pass, and checks that the sweeps wait for this site.
    async fn assert_delayed_by(&mut self, cards: &Cards, site: NodeId) {
        sleep_until_ms(cards.end_ms.max(now_ms()) + GRACE_MS + 10_000 + self.dice.below(GRACE_MS)).await;
        let totals = [cards.loaded, cards.unused].map(|card| self.settled_total(card));
        assert_eq!(totals, [TOTAL; 2], "G3: a sweep has not waited for {site}");

        // The clients of the simulation reach only the voters.
        let home = cards.loaded.home();
        if home != shop() {
            let status = self.bank.status().await.unwrap().nodes.remove(&home).unwrap().unwrap();
            assert_eq!(status.levels.unwrap().due.sweeps_wait_for, [site].into(), "G3: the status of {home}");
        }
    }

    /// Lets two graces pass, and checks the result of a load on the day on which the cards expired.
    async fn assert_renewed(&self, cards: &Cards) {
        sleep_until_ms(now_ms() + 2 * GRACE_MS).await;
        assert_eq!([self.total(cards.loaded).await, self.total(cards.unused).await], [TOTAL + LOAD, 0], "G3");

        let end_ms = self.shops.0.record.borrow().chain.tip().expires_ms(cards.loaded);
        assert_eq!(end_ms, Some((cards.end_ms / DAY_MS + 1 + u64::from(TERM_DAYS)) * DAY_MS), "G2");
    }
}

/// The episodes.
impl ChainOfShops {
    /// G2 to G5: a load at an offline site counts, even if a site crashes, and the rule gets a shorter term or stops
    /// renewing meanwhile.
    async fn load_offline(&mut self) {
        let site = self.dice.pick(&[sites()[2], shop()]);
        let home = self.any_site_but(site);
        let cards = self.expiring_cards(home).await;
        self.cut_off(site).await;
        sleep_until_ms(cards.end_ms - 1_000 - self.dice.below(5_000)).await;
        assert!(self.pays(AccountId::of_node(site), cards.loaded, LOAD).await);

        let renew = self.dice.pick(&[true, false]);
        self.set_rule(sites()[0], 1, renew).await;
        let crashed = self.dice.pick(&[home, site]);
        self.shops.0.kill(crashed).await;
        self.shops.0.revive(crashed).await;
        self.context.update_accesses(&self.shops.0);
        self.assert_delayed_by(&cards, site).await;

        self.shops.0.set(Set::Cut([].into())).await;
        self.assert_renewed(&cards).await;
        self.set_term(sites()[0], TERM_DAYS).await;
    }

    /// G3, T7: a connected shop is not heard while its load waits for its limits.
    async fn load_beyond_the_limit(&mut self) {
        let home = self.dice.pick(&sites());
        let cards = self.expiring_cards(home).await;
        self.shops.0.limit(shop(), limits("card-*@*", LOAD, 1_000));
        for payee in [AccountId::of_node(home), cards.loaded] {
            assert!(self.pays(AccountId::of_node(shop()), payee, LOAD).await);
        }
        self.assert_delayed_by(&cards, shop()).await;

        self.shops.0.limit(shop(), limits("card-*@*", 100, 1_000));
        self.assert_renewed(&cards).await;
    }

    /// G3: the sweep is on time if each site was online during the grace, although some site is always offline.
    async fn take_turns(&mut self) {
        let cards = self.expiring_cards(sites()[0]).await;
        self.cut_off(shop()).await;
        assert!(self.pays(AccountId::of_node(shop()), cards.loaded, LOAD).await);
        sleep_until_ms(cards.end_ms + GRACE_MS / 3).await;
        self.cut_off(sites()[2]).await;

        sleep_until_ms(cards.end_ms + GRACE_MS + 5_000).await;
        assert_eq!(self.settled_total(cards.unused), 0, "G3: all sites were heard");
        self.shops.0.set(Set::Cut([].into())).await;
        self.assert_renewed(&cards).await;
    }

    /// G3, R19: a lost load can be repeated for a whole grace, although the card has no part at its site.
    async fn lose_a_load(&mut self) {
        let site = sites()[2];
        let home = self.any_site_but(site);
        let cards = self.expiring_cards(home).await;
        self.cut_off(site).await;
        let lost_ms = now_ms();
        let load = self.load_to_be_lost(cards.loaded, site).await;

        let back_ms = cards.end_ms + self.dice.below(3 * GRACE_MS);
        self.replace_store(site, back_ms).await;
        sleep_until_ms(now_ms() + self.dice.below(GRACE_MS / 3)).await;
        assert!(is_approved(&self.bank.repeating(lost_ms).send(&load).await.unwrap()));
        self.assert_renewed(&cards).await;
    }

    /// G3, B4: after a restore, sweeps wait for the shop, and then for a grace after its removal.
    async fn restore(&mut self) {
        let home = self.dice.pick(&sites());
        let cards = self.expiring_cards(home).await;
        let backup: Vec<_> = {
            let chain = &self.shops.0.record.borrow().chain;
            (1..=chain.height().0).map(|height| chain.block(Height(height)).unwrap().clone()).collect()
        };
        let lost_ms = now_ms();
        let site = self.dice.pick(&sites());
        let load = self.load_to_be_lost(cards.loaded, site).await;

        for site in self.shops.0.nodes() {
            self.shops.0.kill(site).await;
        }
        self.shops.0.assert_no_violation();
        let blocks = restored_chain(&self.shops.0.genesis, &backup, now_ms(), self.dice.0.split());
        let Plan { size, limits, timing, .. } = self.plan;
        let seed = self.dice.0.number();
        let network_quality = NetworkQuality::CALM;
        let setup = Setup { seed, size, opening: OPENING, more_accounts: ACCOUNTS, network_quality, timing, limits };
        self.shops = Shops(World::start_restored(setup, &blocks).await);
        for site in sites() {
            self.shops.0.set_clock(site, now_ms);
        }
        self.recover().await;
        self.bank = client(&mut self.shops.0);
        self.assert_delayed_by(&cards, shop()).await;

        self.shops.change(site, Change::Remove(Removal::new(shop(), sites()[0], 0.into(), [].into()))).await;
        self.recover().await;
        sleep_until_ms(now_ms() + self.dice.below(GRACE_MS / 3)).await;
        assert!(is_approved(&self.bank.repeating(lost_ms).send(&load).await.unwrap()));
        self.assert_renewed(&cards).await;
    }

    /// E4: renewed cards are swept after their new ends.
    async fn outlast_all_terms(&self) {
        skip_time((u64::from(TERM_DAYS) + 1) * DAY_MS);
        sleep_until_ms(now_ms() + GRACE_MS).await;
        settle_all(&self.shops.0).await;

        let record = self.shops.0.record.borrow();
        for (part, amount) in record.chain.tip().balances().iter() {
            assert!(!part.name().starts_with("card-gift-") || *amount == Amount::ZERO, "E4: {part} keeps {amount}");
        }
    }
}

async fn run(mut chain: ChainOfShops, seed: u64) -> Counts {
    chain.set_term(sites()[0], TERM_DAYS).await;

    let mut counts = Counts::default();
    for episode in [EPISODES[usize::try_from(seed % 4).unwrap()], chain.dice.pick(&EPISODES)] {
        match episode {
            "offline loads" => chain.load_offline().await,
            "waiting loads" => chain.load_beyond_the_limit().await,
            "sites that take turns" => chain.take_turns().await,
            _ => chain.lose_a_load().await,
        }
        counts.add(episode);
    }

    if seed % 8 < 4 {
        chain.restore().await;
        counts.add("restores");
    }
    chain.outlast_all_terms().await;
    crate::feed::check_feed(&chain.shops.0.record.borrow());
    counts
}

#[test]
fn no_sweep_overtakes_a_load() {
    let seeds = Seeds::choose(100).divided_by(10);
    let mut counts = Counts::default();
    let simulate_seed = |seed| simulate(with_chain(seed, async move |chain| run(chain, seed).await));
    crate::campaign("renewals", seeds, simulate_seed, |run| counts.merge(&run));

    for what in EPISODES.into_iter().chain(["restores"]) {
        println!("{what}: {} in {} runs", counts.get(what), seeds.count());
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}
