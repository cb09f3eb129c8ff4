//! Random orders. Each option is drawn by itself, and the client's own check rejects those that exclude each other.

use std::time::Duration;

use paxos_banking::client::{AccountChange, Client, ClientError, Order, OrderError, Outcome, Receipt};
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{AccountState, End, Period, Refill, ZoneName};
use paxos_banking::types::{AccountId, AccountList, Amount, NodeId, TransferId};

use super::{ACCOUNTS, Diary, sites};
use crate::advances::now_ms;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Payment,
    Refund,
    Hold,
    Charge,
    Release,
}

/// A leg, with what its sender knows about it.
#[derive(Clone, Debug)]
pub struct Leg {
    pub order: Order,
    pub kind: Kind,
    pub from: Vec<AccountId>,
    pub to: Vec<AccountId>,
    /// A name that no other leg has. It is the note of the entries, unless the leg has only an id.
    pub name: String,
    pub id: Option<TransferId>,
    /// The leg's own reference, or the one that it gets from the key of its order.
    pub reference: Option<String>,
    /// The payment that the leg refunds, or the hold that it ends.
    pub related: Option<TransferId>,
    pub payee_site: Option<NodeId>,
    /// The site of the till that sends the leg.
    pub till: Option<NodeId>,
    /// True if the leg names its payment or its hold, and no accounts.
    pub is_short: bool,
}

impl Leg {
    /// Returns a payment of 10 whose reference is its name.
    fn sale(name: &str, from: Vec<AccountId>, shop: AccountId) -> Self {
        Self {
            order: Order::pay(list(&from), shop, Amount::new(10)).note(name).reference(name),
            kind: Kind::Payment,
            from,
            to: vec![shop],
            name: name.to_owned(),
            id: None,
            reference: Some(name.to_owned()),
            related: None,
            payee_site: None,
            till: None,
            is_short: false,
        }
    }

    /// Returns true for the legs at even positions of their orders that can have metadata. Its value is their name.
    pub fn has_metadata(&self) -> bool {
        !matches!(self.kind, Kind::Hold | Kind::Release) && self.name.ends_with(['0', '2'])
    }

    /// Returns the leg for a site that decides alone. A till chooses the payee's part only at its own site.
    pub fn alone_at(&self, site: NodeId) -> Self {
        self.clone().with(|order| self.payee_site.into_iter().fold(order.at(site).alone(), Order::to_at))
    }

    pub fn with(self, change: impl FnOnce(Order) -> Order) -> Self {
        Self { order: change(self.order), ..self }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Single,
    Batch,
    Group,
}

/// An order that can be sent again.
#[derive(Clone, Debug)]
pub struct Story {
    pub legs: Vec<Leg>,
    pub form: Form,
    /// The text key of a batch or a group, or an empty text.
    key: String,
    waits_for_block: bool,
}

impl Story {
    /// Returns an order of one leg, which may have been part of a larger one.
    pub fn of(leg: &Leg) -> Self {
        let order = leg.order.clone().reference(leg.reference.as_deref().unwrap_or_default());
        Self {
            legs: vec![Leg { order, ..leg.clone() }],
            form: Form::Single,
            key: String::new(),
            waits_for_block: false,
        }
    }

    /// Returns one sale as two sites get it. Different payers come first, so the two share no entry that moves money.
    pub fn at_two_sites([home, other]: [NodeId; 2]) -> [Self; 2] {
        let [promo, bought, shop] = ["promo", "bought", "shop"].map(|name| AccountId::new(name, home).unwrap());
        let sale = |site, from| Leg::sale("at two sites", from, shop).with(|order| order.at(site).alone());
        [sale(home, vec![promo, bought]), sale(other, vec![bought, promo])].map(|leg| Self::of(&leg))
    }

    /// Returns the request that ends this order, and never pays.
    pub fn given_up(&self) -> Self {
        Self { legs: self.legs.iter().map(|leg| leg.clone().with(Order::give_up)).collect(), ..self.clone() }
    }

    /// Returns the result of each leg, or none if options exclude each other.
    pub async fn send(&self, bank: &Client, within: Duration) -> Vec<Result<Receipt, ClientError>> {
        let bank = self.legs[0].till.into_iter().fold(bank.clone(), Client::till_at);
        let legs = self.legs.iter().map(|leg| leg.order.clone());
        let result = if self.form == Form::Single {
            Box::pin(bank.send(&self.timed(self.legs[0].order.clone(), within))).await.map(|receipt| vec![Ok(receipt)])
        } else {
            let order = if self.form == Form::Group { Order::group(legs) } else { Order::batch(legs) };
            Box::pin(bank.send(&self.timed(order.reference(&self.key), within))).await
        };
        match result {
            Err(OrderError::Client(error)) => vec![Err(error); self.legs.len()],
            result => result.unwrap_or_default(),
        }
    }

    fn timed<L>(&self, order: Order<L>, within: Duration) -> Order<L> {
        if self.waits_for_block { order.settled().within(within) } else { order.within(within) }
    }
}

/// The home of a customer, and the site at which she pays.
#[derive(Clone, Copy)]
struct Visit {
    home: NodeId,
    site: Option<NodeId>,
    is_alone: bool,
    /// True if a till of the site sends the leg, which then has no options for the site.
    is_at_till: bool,
}

impl Visit {
    fn till(self) -> Option<NodeId> {
        if self.is_at_till { self.site } else { None }
    }

    /// Returns the accounts as the sender names them.
    fn names(self, accounts: &[AccountId]) -> AccountList {
        let name = |account: &AccountId| match self.till() == Some(account.home()) {
            true => account.name().parse().unwrap(),
            false => *account,
        };
        AccountList::new(accounts.iter().map(name)).unwrap()
    }
}

/// An approval that a later leg refunds, charges, releases or replaces.
#[derive(Clone)]
struct Earlier<'a> {
    leg: &'a Leg,
    id: TransferId,
    site: NodeId,
    amount: u64,
}

pub struct Dice(pub Entropy);

impl Dice {
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    pub fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    /// Returns the value in one of `count` cases. Draws no number if there is no value.
    fn keep_one_in<T>(&mut self, count: u64, value: Option<T>) -> Option<T> {
        if value.is_some() && self.one_in(count) { value } else { None }
    }

    pub fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[usize::try_from(self.below(all.len() as u64)).unwrap()].clone()
    }

    /// Returns one of the last values, whose orders may still be in progress.
    pub fn recent<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        (!all.is_empty()).then(|| self.pick(&all[all.len().saturating_sub(6)..]))
    }

    pub fn story(&mut self, bank: &Client, diary: &Diary) -> Story {
        let (form, number) = (self.pick(&[Form::Single, Form::Single, Form::Batch, Form::Group]), diary.stories.len());
        let key = if form != Form::Single && self.one_in(2) { format!("key {number}") } else { String::new() };
        let (mut visit, mut legs) = (self.visit(), Vec::new());
        visit.is_at_till = visit.is_alone && self.one_in(2);
        for position in 0..if form == Form::Single { 1 } else { 2 + self.below(2) } {
            if form == Form::Batch && !visit.is_at_till {
                visit = self.visit();
            }
            let mut leg = self.leg(format!("leg {number}.{position}"), visit, diary);
            leg.reference = (!key.is_empty()).then(|| format!("{key}#{position}"));
            legs.push(self.named(leg, bank));
        }
        Story { legs, form, key, waits_for_block: self.one_in(6) }
    }

    /// Returns a payment that has only a reference, as the till of any site would repeat it (S11).
    pub fn at_another_site(&mut self, story: &Story) -> Option<Story> {
        if story.form == Form::Group {
            return None;
        }
        let leg = story.legs.iter().find(|leg| leg.kind == Kind::Payment && leg.id.is_none())?;
        Some(Story::of(&leg.alone_at(self.pick(&sites()))))
    }

    /// Returns one sale with payers of different homes, for each site. It is a list, or a group of their legs.
    pub fn of_two_homes(&mut self) -> [Story; 3] {
        let mut homes = sites();
        homes.rotate_left(self.pick(&[0, 1, 2]));
        let payers = [homes[0], homes[1]].map(|home| AccountId::new("line", home).unwrap());
        let shop = AccountId::new("shop", self.pick(&homes)).unwrap();
        let form = self.pick(&[Form::Single, Form::Single, Form::Group]);
        homes.map(|site| {
            // A site that has the money of the first payer would wait for no block.
            let mut payers = payers;
            payers.sort_by_key(|payer| payer.home() != site);
            let legs = match form {
                Form::Group => payers.map(|payer| Leg::sale(&format!("of {payer}"), vec![payer], shop)).to_vec(),
                _ => vec![Leg::sale("of two homes", payers.to_vec(), shop)],
            };
            let legs = legs.into_iter().map(|leg| leg.with(|order| order.at(site))).collect();
            Story { legs, form, key: String::new(), waits_for_block: false }
        })
    }

    pub fn change_of_state(&mut self) -> Order<AccountChange> {
        let account = AccountId::new(ACCOUNTS[0], self.pick(&sites())).unwrap();
        let state = self.pick(&[AccountState::Frozen, AccountState::Closed, AccountState::Open]);
        Order::set_state(account, state).within(Duration::from_secs(2))
    }

    /// Returns a change of an end or a refill, for the campaign `expiry`.
    pub fn change_of_schedule(&mut self) -> Order<AccountChange> {
        let home = self.pick(&sites());
        let at_home = |name: &str| AccountId::new(name, home).unwrap();
        let card = at_home(self.pick(&["promo", "bought"]));
        let soon = End::At(now_ms() + self.below(12_000) - 2_000);
        let end = if self.one_in(4) { End::Never } else { soon };
        let source = at_home(self.pick(&["pool", "shop", "promo"]));
        let mut refill = Refill::new(source, Amount::new(20 + self.below(150)), Period::Day);
        refill.up_to = self.one_in(3);
        let order = match self.below(12) {
            0..3 => Order::expire(card, end),
            3 | 4 => Order::expire(card, end).at(self.pick(&sites())),
            5 => Order::open(at_home(&format!("promo{}", self.below(3)))).expires(end),
            6 | 7 => Order::refill(at_home("line"), refill),
            8 | 9 => Order::stop_refill(at_home(self.pick(&["line", "line", "bought"]))),
            _ => {
                refill.every = self.pick(&[Period::Day, Period::Week, Period::Month]);
                refill.zone = ZoneName::new(self.pick(&["UTC", "Asia/Kolkata"])).unwrap();
                refill.start_ms = self.keep_one_in(2, soon.ms());
                refill.wanted_next_ms = self.keep_one_in(3, soon.ms());
                Order::refill(card, refill)
            }
        };
        if self.one_in(3) { order.reference(&format!("change {}", self.below(1_000))) } else { order }
    }

    fn visit(&mut self) -> Visit {
        let site = (!self.one_in(4)).then(|| self.pick(&sites()));
        Visit { home: self.pick(&sites()), site, is_alone: site.is_some() && self.one_in(2), is_at_till: false }
    }

    /// Gives a leg an id, a reference, or both.
    fn named(&mut self, mut leg: Leg, bank: &Client) -> Leg {
        // A refused id is a conflict once the refund finds another amount, or the second site's payment.
        let has_only_reference = leg.is_short && leg.kind == Kind::Refund;
        if self.one_in(2) || has_only_reference && leg.reference.is_none() {
            (leg.order, leg.reference) = (leg.order.reference(&leg.name), Some(leg.name.clone()));
        }
        if leg.reference.is_none() || !has_only_reference && self.one_in(3) {
            let ids = [bank.new_id_for(leg.from[0]), TransferId::from_parts(now_ms(), self.0.wide())];
            let id = self.pick(&ids);
            (leg.order, leg.id) = (leg.order.id(id), Some(id));
        }
        if leg.reference.is_some() || leg.kind != Kind::Payment {
            leg.order = leg.order.note(&leg.name);
        }
        if leg.has_metadata() {
            leg.order = leg.order.metadata("leg", &leg.name);
        }
        leg
    }

    fn earlier<'a>(&mut self, diary: &'a Diary, kinds: &[Kind]) -> Option<Earlier<'a>> {
        let approvals =
            diary.answers.iter().filter(|(leg, _)| kinds.contains(&leg.kind)).filter_map(|(leg, result)| {
                let Ok(Receipt { outcome: Outcome::Approved(approval), id, amount, .. }) = result else { return None };
                Some(Earlier { leg, id: (*id)?, site: approval.origin, amount: (*amount)?.units() })
            });
        self.recent(&approvals.collect::<Vec<_>>())
    }

    fn leg(&mut self, name: String, mut visit: Visit, diary: &Diary) -> Leg {
        // Payers of different homes must name a site.
        let homes = if visit.site.is_some() && self.one_in(3) { sites() } else { [visit.home; 3] };
        let wallet: Vec<_> =
            ACCOUNTS[..3].iter().map(|name| AccountId::new(name, self.pick(&homes)).unwrap()).collect();
        let mut from = if self.one_in(2) { vec![self.pick(&wallet)] } else { wallet };
        let mut to = vec![AccountId::new("shop", visit.site.unwrap_or(visit.home)).unwrap()];
        let most = self.pick(&[15, 15, 40, 200]);
        let amount = Amount::new(1 + self.below(most));
        let (sale, hold) = (self.earlier(diary, &[Kind::Payment, Kind::Charge]), self.earlier(diary, &[Kind::Hold]));
        let mut related = None;
        let is_short = self.one_in(2);
        let (kind, order) = match (self.below(21), sale, hold) {
            (0..4, Some(sale), _) => {
                (from, to) = (sale.leg.to.clone(), sale.leg.from.clone());
                visit.site = visit.till().or(visit.site.map(|site| self.pick(&[site, from[0].home(), from[0].home()])));
                related = Some(sale.id);
                (Kind::Refund, self.refund(&sale, is_short))
            }
            (choice @ 4..8, _, Some(hold)) => {
                (from, to) = (hold.leg.from.clone(), hold.leg.to.clone());
                visit.site = visit.till().or(visit.site.and(Some(hold.site)));
                related = Some(hold.id);
                let used = Amount::new(1 + self.below(hold.amount + 1));
                match (choice, is_short) {
                    (4, true) => (Kind::Release, Order::release_hold(hold.id)),
                    (4, false) => (Kind::Release, Order::release(hold.id, list(&from), to[0])),
                    (5, true) => (Kind::Hold, Order::replace_hold(hold.id, amount)),
                    (5, false) => (Kind::Hold, Order::hold(list(&from), to[0], amount).instead_of(hold.id)),
                    (_, true) => (Kind::Charge, Order::charge_hold(hold.id, used)),
                    (_, false) => (Kind::Charge, Order::charge(hold.id, list(&from), to[0], used)),
                }
            }
            (8, ..) => (Kind::Hold, Order::hold(visit.names(&from), visit.names(&to).first(), amount)),
            (20, ..) => {
                let card = AccountId::new(&name.replace([' ', '.'], "_"), visit.home).unwrap();
                (from, to) = (to, vec![card]);
                (Kind::Payment, Order::pay(visit.names(&from), visit.names(&to).first(), amount).open_payee())
            }
            (choice, ..) => {
                if matches!(choice, 9..12) {
                    (from, to) = (to, vec![self.pick(&from)]);
                }
                let (payers, payee) = (visit.names(&from), visit.names(&to).first());
                let order = match choice {
                    9 | 10 => Order::fill_to(payers, payee, amount),
                    12 => Order::all(payers, payee),
                    _ => Order::pay(payers, payee, amount),
                };
                if self.one_in(7) { (Kind::Hold, order.until(now_ms() + 3_600_000)) } else { (Kind::Payment, order) }
            }
        };
        let payee_site = self.keep_one_in(4, visit.site);
        let order = self.with_options(payee_site.into_iter().fold(order, Order::to_at), visit);
        let till = visit.till();
        let is_of_till = |site: &NodeId| kind == Kind::Payment && from.iter().all(|payer| payer.home() == *site);
        let payee_site = payee_site.or(till.filter(is_of_till));
        let is_short = is_short && related.is_some();
        Leg { order, kind, from, to, name, id: None, reference: None, related, payee_site, till, is_short }
    }

    fn refund(&mut self, sale: &Earlier<'_>, is_short: bool) -> Order {
        let amounts = [sale.amount, self.below(sale.amount + 1)];
        let amount = Amount::new(self.pick(&amounts).max(1));
        if !is_short {
            return Order::refund(sale.id, sale.leg.to[0], list(&sale.leg.from), amount);
        }
        let name = self.keep_one_in(2, sale.leg.reference.clone()).unwrap_or_else(|| sale.id.to_string());
        let order = Order::refund_of(&name, self.pick(&[Some(amount), None]));
        match self.below(3) {
            0 => order.paid_by(list(&sale.leg.from)),
            1 => order.paid_by(self.pick(&sale.leg.from)),
            _ => order,
        }
    }

    fn with_options(&mut self, mut order: Order, visit: Visit) -> Order {
        if !visit.is_at_till
            && let Some(site) = visit.site
        {
            order = order.at(site);
        }
        if visit.is_alone && !visit.is_at_till {
            order = order.alone();
        }
        if self.one_in(4) { order.up_to() } else { order }
    }
}

pub fn list(accounts: &[AccountId]) -> AccountList {
    AccountList::new(accounts.iter().copied()).unwrap()
}

#[test]
fn every_function_of_the_builder_is_drawn() {
    let (builder, drawn) = (include_str!("../../../src/client/paying/order.rs"), include_str!("draw.rs"));
    let names = builder.split("pub fn ").skip(1).filter_map(|rest| rest.split('(').next());
    // The campaign `tills` opens accounts, `lost_cards` replaces them, and `steps` keeps holds.
    for name in names.filter(|name| !["open", "replace", "keep"].contains(name)) {
        let uses = [format!(".{name}("), format!("Order::{name}("), format!("Order::{name})")];
        let is_drawn = uses.iter().any(|text| drawn.contains(text));
        assert!(is_drawn, "add Order::{name} to the orders that this file draws");
    }
}
