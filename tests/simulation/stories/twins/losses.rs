//! Replacements, outages, and the orders of a thief who has found an old card.

use std::time::Duration;

use paxos_banking::client::{AccountChange, End, Order, PartBalance};
use paxos_banking::ledger::{self, Answer, Opening, Wait};
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::time::{Instant, sleep};

use super::Expiry;
use super::pair::{InexactPacks, KEEPER, LOSER, Pair, Request, all_sites, till};
use super::steps::{Decider, Kind, Step, Visit};
use crate::advances::now_ms;
use crate::stories::draw::list;
use crate::stories::failover::{Failure, at};
use crate::stories::packs::DAY_MS;
use crate::stories::sites;

pub const COUNTED: [&str; 10] = [
    "mergers",
    "refunds out of exact packs",
    "second replacements",
    "replacements in an outage",
    "replacements at the limited site",
    "replacements that leave a hold",
    "replacements that leave a debt",
    "replacements with several exact packs",
    "later dates that a new card keeps",
    "orders of a thief",
];

/// A blank card, with the date that its rule has given it.
#[derive(Clone, Copy)]
struct Spare {
    card: AccountId,
    expires_ms: Option<u64>,
}

impl Pair {
    /// Replaces the second twin's card, unless it has expired (E6).
    pub async fn lose_the_card(&mut self) {
        if self.balance(self.twins[KEEPER].card()).await.is_expired {
            return;
        }
        if self.expiry == Expiry::InPacks && !self.dice().one_in(4) {
            Box::pin(self.prepare_exact_packs()).await;
        } else if self.dice().one_in(3) {
            return Box::pin(self.pass_an_outage(true)).await;
        }

        // Chance alone rarely retries a batch after a loss.
        let mut last_deal = None;
        if self.expiry != Expiry::InPacks && self.dice().one_in(2) {
            self.take_one_of(&[Step::Batch]).await;
            self.compare().await;
            last_deal = self.deals.last().cloned();
        }

        let spare = self.open_spare().await;
        if self.expiry == Expiry::InPacks {
            self.note_split_packs().await;
        }
        let site = self.dice().pick(&all_sites());
        self.replace(spare, site).await;
        self.finish_replacement(spare, site, true).await;
        if let Some(deal) = last_deal {
            Box::pin(self.repeat(deal)).await;
        }

        // The refund of a load must take the old card's pack, which is often not the earliest one (C14).
        if self.expiry == Expiry::InPacks && self.inexact_packs.is_none() {
            self.compare().await;
            self.take_one_of(&[Step::RefundOfLoad]).await;
            self.counts.add("refunds out of exact packs");
        }
    }

    /// Merges another card into the second twin's. The first twin gets its money as a top-up.
    pub async fn merge_a_card(&mut self) {
        let [kept, card] = [KEEPER, LOSER].map(|twin| self.twins[twin].card());
        let other = at(&format!("card-merged-{}", self.diary.len()), self.dice().pick(&sites()));
        self.note(format!("{other} is merged into {card}"));

        self.regions.change(Order::open(other)).await;
        self.settle().await;
        for payee in [kept, other] {
            self.regions.approve(Order::pay(till(card.home()), payee, Amount::new(9)).settled()).await;
        }

        let voter = self.dice().pick(&sites());
        self.approve(Order::replace(other, card).at(voter).settled()).await;
        self.counts.add("mergers");
    }

    /// Gives the twins packs of two days, which are free and at one site. Only then must they keep their exact dates.
    async fn prepare_exact_packs(&mut self) {
        while self.earlier_deal(&[Kind::Hold]).is_some() {
            self.take_one_of(&[Step::EndOfHold]).await;
            self.settle().await;
        }
        for step in [Step::TopUp, Step::Day, Step::TopUp] {
            self.take_one_of(&[step]).await;
            self.compare().await;
        }

        let site = self.dice().pick(&all_sites());
        self.gather_at(site).await;
    }

    async fn note_split_packs(&mut self) {
        let balance = self.balance(self.twins[LOSER].card()).await;
        let funded = balance.parts.iter().filter(|part| part.amount > Amount::ZERO).count();
        if funded > 1 || balance.held > Amount::ZERO {
            self.inexact_packs = Some(InexactPacks::Split);
        } else {
            let packs = balance.packs.unwrap_or_default();
            self.counts.add_many("replacements with several exact packs", (packs.len() > 1).into());
        }
    }

    async fn open_spare(&mut self) -> Spare {
        let old_home = self.twins[LOSER].card().home();
        let home = if self.keeps_home { old_home } else { self.dice().pick(&sites()) };
        let card = at(&format!("card-{}-{}", self.twins[LOSER].name, self.generation() + 1), home);

        self.regions.change(Order::open(card)).await;
        self.settle().await;
        Spare { card, expires_ms: self.balance(card).await.expires_ms }
    }

    async fn replace(&mut self, spare: Spare, site: NodeId) {
        let old = self.twins[LOSER].card();
        self.note(format!("{site} replaces {old} by {}", spare.card));
        self.approve(Order::replace(old, spare.card).at(site).id(self.bank.new_id())).await;
        self.twins[LOSER].cards.push(spare.card);
        self.counts.add_many("second replacements", (self.generation() > 1).into());
        self.settle().await;
    }

    /// Confirms the replacement of a limited site, and corrects a date that the site was not allowed to shorten.
    async fn finish_replacement(&mut self, spare: Spare, site: NodeId, had_quorum: bool) {
        let old = self.twins[LOSER].card_of(self.generation() - 1);
        let voter = self.dice().pick(&sites());
        let is_limited = !sites().contains(&site);
        if is_limited {
            self.approve(Order::replace(old, spare.card).at(voter).settled()).await;
            self.counts.add("replacements at the limited site");
        }
        sleep(Duration::from_secs(6)).await;
        self.settle().await;

        let left = self.balance(old).await;
        self.counts.add_many("replacements that leave a hold", (left.held > Amount::ZERO).into());
        self.counts.add_many("replacements that leave a debt", (left.owed > Amount::ZERO).into());

        let kept_ms = self.balance(self.twins[KEEPER].card()).await.expires_ms;
        if (is_limited || !had_quorum) && kept_ms.is_some() && kept_ms < spare.expires_ms {
            let new_ms = self.balance(spare.card).await.expires_ms;
            if new_ms != spare.expires_ms {
                self.fail(&format!("{site} has shortened the new card's date to {new_ms:?}"));
            }
            self.counts.add("later dates that a new card keeps");
            self.set_date(Visit::at_home(voter, self.generation()), End::from(kept_ms)).await;
        }
    }

    async fn approve(&self, replacement: Order<AccountChange>) {
        let reply = self.send(Request::Change(replacement)).await;
        if !reply.is_approved() {
            self.fail(&format!("a replacement has got {reply:?}"));
        }
    }

    /// Moves the free money of both twins to one site.
    async fn gather_at(&mut self, site: NodeId) {
        self.note(format!("all free money moves to {site}"));
        for card in [KEEPER, LOSER].map(|twin| self.twins[twin].card()) {
            let balance = self.balance(card).await;
            let must_move =
                |part: &&PartBalance| part.site != site && part.free() > Amount::ZERO && !balance.is_expired;
            for part in balance.parts.iter().filter(must_move) {
                self.move_money(part, card.at(site).unwrap()).await;
            }
        }
        self.settle().await;
    }

    /// Asks the nodes directly, because the client library has no order for a move between sites.
    async fn move_money(&self, from: &PartBalance, to: AccountId) {
        let shops = &self.regions.shops;
        let is_open = shops.0.record.borrow().chain.tip().balance(to).is_some();
        if !is_open {
            let opening = Opening { id: self.bank.new_id(), account: to, wait: Wait::Settled };
            shops.0.node(to.home()).unwrap().open(opening).await.unwrap();
            self.settle().await;
        }

        let (id, amount) = (self.bank.new_id(), from.free());
        let request = ledger::Request { id, from: from.account, to, amount, wait: Wait::Local };
        let answer = shops.0.node(from.site).unwrap().transfer(request).await.unwrap();
        if !matches!(answer, Answer::Approved(_)) {
            self.fail(&format!("{request:?} has got {answer:?}"));
        }
    }

    /// Lets a site fail while the twins go on paying. If `loses_card`, any site replaces the card meanwhile.
    pub async fn pass_an_outage(&mut self, loses_card: bool) {
        let spare = if loses_card { Some(self.open_spare().await) } else { None };
        let (rich, failed) = (self.dice().pick(&all_sites()), self.dice().pick(&all_sites()));
        self.gather_at(rich).await;

        let failure = self.dice().pick(&[Failure::IsCutOff, Failure::IsCutOff, Failure::Dies]);
        let mut serving = all_sites().to_vec();
        serving.retain(|site| *site != failed || failure == Failure::IsCutOff);
        self.note(format!("{failed} fails, and {serving:?} serve"));
        self.regions.fail(failed, failure).await;
        self.failed = Some(failed);
        sleep(Duration::from_secs(3)).await;

        let generation = self.generation();
        let visit_to = |site| Visit { site, decider: Decider::Alone, generation };
        let is_apart = |one, other| (one == failed) != (other == failed);
        self.pay_locally(&Vec::from_iter(serving.iter().copied().map(visit_to))).await;

        // One side borrows against the money that the other side spends, so the debt outlasts the outage.
        if failure == Failure::IsCutOff && self.dice().one_in(2) {
            let lender = all_sites().into_iter().find(|site| is_apart(*site, rich)).unwrap();
            self.sell(visit_to(lender)).await;
            self.spend_everything(visit_to(rich)).await;
            self.settle().await;
        }

        let site = self.dice().pick(&serving);
        if let Some(spare) = spare {
            self.replace(spare, site).await;
            self.counts.add("replacements in an outage");
            if self.expiry == Expiry::InPacks {
                self.inexact_packs = Some(InexactPacks::Split);
            }

            let visit_after = |other| match is_apart(other, site) {
                true => Some(visit_to(other)),
                false => (!is_apart(other, rich)).then_some(Visit { generation: generation + 1, ..visit_to(other) }),
            };
            self.pay_locally(&Vec::from_iter(serving.iter().copied().filter_map(visit_after))).await;
        }

        self.note(format!("{failed} is back"));
        self.regions.recover().await;
        self.failed = None;
        if failure == Failure::Dies {
            self.last_start = Instant::now();
        }
        if let Some(spare) = spare {
            self.finish_replacement(spare, site, site != failed).await;
        }
    }

    /// Makes some of these visits, with orders that a site can approve while another one has failed.
    async fn pay_locally(&mut self, visits: &[Visit]) {
        for _ in 0..visits.len().min(3) {
            let visit = self.dice().pick(visits);
            match self.dice().below(4) {
                0 => self.top_up(visit).await,
                1 => self.hold(visit).await,
                _ => self.sell(visit).await,
            }
            self.settle().await;
        }
    }

    /// Sends orders that name a lost card. None may be approved, and the comparison shows that they change nothing.
    pub async fn show_an_old_card(&mut self, visit: Visit) {
        if self.generation() == 0 {
            return;
        }
        let old_cards = self.twins[LOSER].cards[..self.generation()].to_vec();
        let (old, shop, amount) = (self.dice().pick(&old_cards), till(visit.site), Amount::new(1));

        let mut orders = vec![
            visit.place(Order::pay(old, shop, amount)),
            visit.place(Order::hold(old, shop, amount)),
            visit.place(Order::all(old, shop)),
            Order::pay(list(&[old, old_cards[0]][..1 + usize::from(old != old_cards[0])]), shop, amount).at(visit.site),
        ];
        if let Some(load) = self.earlier_deal(&[Kind::Load]).filter(|load| old_cards.contains(&load.terms[LOSER].card))
        {
            let (id, payee) = (load.ids[LOSER], load.terms[LOSER].any_card);
            orders.push(load.visit.place_refund(Order::refund(id, payee, till(load.visit.site), amount)));
            orders.push(Order::refund_of(&id.to_string(), Some(amount)));
        }
        if let Some(hold) = self.earlier_deal(&[Kind::Hold]).filter(|hold| old_cards.contains(&hold.terms[LOSER].card))
        {
            orders.push(Order::replace_hold(hold.ids[LOSER], Amount::new(hold.amount() + 1)));
        }

        let payments = orders.into_iter().map(|order| Request::One(order.reference(&self.bank.new_id().to_string())));
        let changes = [Order::expire(old, End::At(now_ms() + 50 * DAY_MS)), Order::replace(old, shop)];
        let requests: Vec<_> = payments.chain(changes.map(Request::Change)).collect();
        self.note(format!("a thief shows {old} {visit}"));
        for (position, request) in requests.into_iter().enumerate() {
            let reply = self.send(request).await;
            if reply.is_approved() {
                self.fail(&format!("order {position} of the thief has got {reply:?}"));
            }
            self.counts.add("orders of a thief");
        }
    }
}
