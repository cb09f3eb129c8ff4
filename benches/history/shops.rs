//! The trade of a chain of shops, with the entries that real nodes make for it. Each sale gets a block of its own.

use std::collections::{BTreeMap, VecDeque};

use paxos_banking::ledger::{
    Action, Addition, Change, Details, DueMark, End, ExpiryRule, LEVEL_WITH_SCHEDULES, Period, ReferenceKind, Schedule,
    Term,
};
use paxos_banking::types::{AccountId, Amount, Incarnation, NodeId, TransferId};

use crate::Result;
use crate::chain::ChainWriter;

pub const DAY_MS: u64 = 86_400_000;

/// Sales of a shop on one day.
const SALES_A_DAY: u64 = 300;

/// One in so many sales follows the sale of a card, and as many are the first visit of another shop's card.
const SALES_FOR_A_CARD: u64 = 20;

/// One in so many sales is refunded, and as many are the charge of a hold.
const SALES_FOR_A_REFUND: u64 = 100;

/// The days on which a card is used. One in five then expires and is swept, and the others keep their rest.
const CARD_DAYS: u64 = 30;
const CARDS_FOR_AN_EXPIRY: u64 = 5;

/// The life of the other cards, which is longer than the history.
const CARD_YEARS: u16 = 10;

const CARD_PRICE: Amount = Amount::new(20_000);
const SALE_MAX: u64 = 600;

struct Card {
    account: AccountId,
    /// The end of its use.
    end_ms: u64,
    expires_then: bool,
    /// The parts of the card at the shops that it has visited.
    parts: Vec<AccountId>,
}

struct Shop {
    node: NodeId,
    sales: AccountId,
    cash: AccountId,
    /// The cards that are in use or wait for their sweep, oldest first.
    cards: VecDeque<Card>,
    /// The parts of other shops' cards, each with its end, in the order of the first visits.
    visitors: VecDeque<(AccountId, u64)>,
}

pub struct Shops {
    chain: ChainWriter,
    shops: Vec<Shop>,
    breakage: AccountId,
    sales: u64,
    cards: u64,
    /// Id, reference and payer of the first shop's first sale to a card of its own.
    first_sale: Option<(TransferId, String, AccountId)>,
}

impl Shops {
    /// Adds the shops to the bank, and opens their accounts.
    pub fn open(mut chain: ChainWriter, count: usize) -> Result<Self> {
        let breakage = AccountId::new("breakage", chain.voter)?;
        chain.change(Change::Level(LEVEL_WITH_SCHEDULES))?;
        chain.approve(Action::Open { account: breakage }, Details::default());
        chain.settle()?;
        let mut rule = ExpiryRule::new("card-", breakage);
        rule.grace_ms = 86_400_000;
        rule.after = Some(Term::new(CARD_YEARS, Period::Year));
        chain.change(Change::Expiry(rule))?;
        let shops = (0..count).map(|number| Shop::open(&mut chain, number)).collect::<Result<_>>()?;
        let mut shops = Self { chain, shops, breakage, sales: 0, cards: 0, first_sale: None };
        (0..count).try_for_each(|shop| shops.sell_card(shop))?;
        Ok(shops)
    }

    /// Makes the sales of 24 hours at even intervals, in the shops in turn.
    pub fn trade_for_a_day(&mut self, start_ms: u64) -> Result<()> {
        let shops = self.shops.len();
        self.chain.now_ms = start_ms;
        (0..shops).try_for_each(|shop| self.sweep(shop))?;
        let sales = SALES_A_DAY * shops as u64;
        for (number, shop) in (0..sales).zip((0..shops).cycle()) {
            self.chain.now_ms = start_ms + number * DAY_MS / sales;
            if self.one_in(SALES_FOR_A_CARD) {
                self.sell_card(shop)?;
            }
            let payer = self.payer(shop)?;
            self.sell(shop, payer)?;
        }
        Ok(())
    }

    /// Writes the last blocks, and returns facts about the history as JSON.
    pub fn finish(mut self) -> Result<String> {
        self.chain.write()?;
        let Self { chain, sales, cards, first_sale, .. } = self;
        let (id, reference, card) = first_sale.ok_or("a history needs a shop and a day")?;
        let blocks = chain.bank.height();
        let accounts = chain.bank.balances().len();
        let end_ms = chain.now_ms;
        Ok(format!(
            r#"{{"sales": {sales}, "cards": {cards}, "accounts": {accounts}, "blocks": {blocks}, "end_ms": {end_ms}, "first_id": "{id}", "first_reference": "{reference}", "first_card": "{card}"}}"#
        ))
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.chain.entropy.below(count) == 0
    }

    fn index_below(&mut self, count: usize) -> usize {
        self.chain.entropy.below(count as u64) as usize
    }

    fn uuid(&mut self) -> String {
        let hex = format!("{:032x}", self.chain.entropy.wide());
        format!("{}-{}-4{}-8{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
    }

    fn reference(&mut self, refund_of: Option<TransferId>) -> Result<Details> {
        Ok(Details::new(&self.uuid(), "", refund_of)?)
    }

    fn balance(&self, account: AccountId) -> u64 {
        self.chain.bank.balance(account).unwrap_or_default().units()
    }

    fn sell_card(&mut self, shop: usize) -> Result<()> {
        let account = AccountId::new(&format!("card-{}", self.uuid()), self.shops[shop].node)?;
        let end_ms = (self.chain.now_ms / DAY_MS + CARD_DAYS + 1) * DAY_MS;
        let expires_then = self.one_in(CARDS_FOR_AN_EXPIRY);
        let expires_ms = if expires_then { end_ms } else { end_ms + u64::from(CARD_YEARS) * 365 * DAY_MS };
        let reference = self.uuid();
        let of_opening = format!("{reference}#{:016x}", self.chain.entropy.number());
        let mut opening = Details::new(&of_opening, "", None)?.naming(ReferenceKind::Opening);
        opening.schedule = Some(Box::new(Schedule::End(End::At(expires_ms))));
        self.chain.approve(Action::Open { account }, opening);
        let load = Action::Transfer { from: self.shops[shop].cash, to: account, amount: CARD_PRICE };
        self.chain.approve(load, Details::new(&reference, "", None)?);
        self.shops[shop].cards.push_back(Card { account, end_ms, expires_then, parts: Vec::new() });
        self.cards += 1;
        self.chain.settle()
    }

    /// Returns an account that can pay in a shop. About 15 % are parts of other shops' cards.
    fn payer(&mut self, shop: usize) -> Result<AccountId> {
        let visitors = self.shops[shop].visitors.len();
        let visitor = if self.one_in(SALES_FOR_A_CARD) {
            self.visit(shop)?
        } else if visitors > 0 && self.one_in(10) {
            let index = self.index_below(visitors);
            Some(self.shops[shop].visitors[index])
                .filter(|(_, end_ms)| *end_ms > self.chain.now_ms)
                .map(|(part, _)| part)
        } else {
            None
        };
        if let Some(part) = visitor.filter(|part| self.balance(*part) >= SALE_MAX) {
            return Ok(part);
        }
        let index = self.valid_card(shop);
        let card = self.shops[shop].cards[index].account;
        if self.balance(card) < SALE_MAX {
            let top_up = self.reference(None)?;
            self.chain.approve(Action::Transfer { from: self.shops[shop].cash, to: card, amount: CARD_PRICE }, top_up);
        }
        Ok(card)
    }

    /// Returns the position of a card that is in use.
    fn valid_card(&mut self, shop: usize) -> usize {
        let cards = &self.shops[shop].cards;
        let expired = cards.partition_point(|card| card.end_ms <= self.chain.now_ms);
        expired + self.index_below(cards.len() - expired)
    }

    /// Opens a part of another shop's card, and moves half of its money there. That takes two blocks.
    fn visit(&mut self, shop: usize) -> Result<Option<AccountId>> {
        let home = self.index_below(self.shops.len());
        let index = self.valid_card(home);
        let Card { account, end_ms, .. } = self.shops[home].cards[index];
        let part = account.at(self.shops[shop].node)?;
        let half = self.balance(account) / 2;
        if half < SALE_MAX || self.chain.bank.balance(part).is_some() {
            return Ok(None);
        }
        self.chain.approve_own(Action::Open { account: part }, Details::default());
        self.chain.settle()?;
        self.chain
            .approve_own(Action::Transfer { from: account, to: part, amount: Amount::new(half) }, Details::default());
        self.chain.settle()?;
        self.shops[home].cards[index].parts.push(part);
        self.shops[shop].visitors.push_back((part, end_ms));
        Ok(Some(part))
    }

    fn sell(&mut self, shop: usize, from: AccountId) -> Result<()> {
        let to = self.shops[shop].sales;
        let amount = Amount::new(SALE_MAX - self.chain.entropy.below(450));
        let mut details = self.reference(None)?;
        if self.one_in(SALES_FOR_A_REFUND) {
            let held = self.reference(None)?.held_until(self.chain.now_ms + DAY_MS);
            details = details.out_of(self.chain.approve(Action::Hold { from, to, amount }, held));
            self.chain.settle()?;
        }
        let id = self.chain.approve(Action::Transfer { from, to, amount }, details.clone());
        self.chain.settle()?;
        self.sales += 1;
        if self.first_sale.is_none() && shop == 0 && !from.is_remote_part() {
            self.first_sale = details.reference.map(|reference| (id, reference.into(), from));
        } else if self.one_in(SALES_FOR_A_REFUND) {
            let refund = self.reference(Some(id))?;
            self.chain.approve(Action::Transfer { from: to, to: from, amount }, refund);
            self.chain.settle()?;
        }
        Ok(())
    }

    /// Fetches the money of a shop's expired cards from their parts, and pays it to the breakage account.
    fn sweep(&mut self, shop: usize) -> Result<()> {
        let is_due = |end_ms: u64| end_ms + DAY_MS <= self.chain.now_ms;
        let Shop { cards, visitors, .. } = &mut self.shops[shop];
        visitors.retain(|(_, end_ms)| !is_due(*end_ms));
        let unused = cards.drain(..cards.partition_point(|card| is_due(card.end_ms)));
        let due: Vec<_> = unused.filter(|card| card.expires_then).collect();
        for card in &due {
            for part in &card.parts {
                self.empty(*part, card.account, Details::default());
            }
        }
        self.chain.settle()?;
        let mut sweep = Details::default();
        sweep.due = Some(DueMark::Expired);
        for card in &due {
            self.empty(card.account, self.breakage, sweep.clone());
        }
        self.chain.settle()
    }

    fn empty(&mut self, from: AccountId, to: AccountId, details: Details) {
        let amount = Amount::new(self.balance(from));
        if amount > Amount::ZERO {
            self.chain.approve_own(Action::Transfer { from, to, amount }, details);
        }
    }
}

impl Shop {
    /// Adds a shop that dials out, and opens and loads its accounts.
    fn open(chain: &mut ChainWriter, number: usize) -> Result<Self> {
        let node: NodeId = format!("shop{number:03}").parse()?;
        let addition = Addition::new(node, Incarnation(chain.entropy.number()), BTreeMap::new());
        chain.change(Change::Add(addition.at(Some(format!("{node}:dials-out")))))?;
        let sales = AccountId::new("sales", node)?;
        let cash = AccountId::new("cash", node)?;
        let float = AccountId::new("float", node)?;
        for account in [sales, cash, float] {
            chain.approve(Action::Open { account }, Details::default());
        }
        chain.settle()?;
        for (to, amount) in [(cash, 10_000_000_000), (float, 50_000)] {
            let load = Action::Transfer { from: AccountId::of_node(chain.voter), to, amount: Amount::new(amount) };
            chain.approve(load, Details::default());
        }
        chain.settle()?;
        Ok(Self { node, sales, cash, cards: VecDeque::new(), visitors: VecDeque::new() })
    }
}
