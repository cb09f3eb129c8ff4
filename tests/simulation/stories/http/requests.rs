//! Random requests for each route that takes a turn, with each field of its body and each way to name an order.

use paxos_banking::types::{AccountId, NodeId, TransferId};
use serde_json::{Value, json};

use crate::advances::now_ms;
use crate::stories::draw::{Dice, Kind};
use crate::stories::sites;

pub const TRANSFERS: &str = "/v1/transfers";
pub const BATCHES: &str = "/v1/batches";
pub const RELEASE: &str = "/v1/holds/{id}/release";
pub const HOLDS: &str = "/v1/holds";
pub const CHARGE: &str = "/v1/holds/{id}/charge";
const REFUNDS: &str = "/v1/refunds";
const REPLACE: &str = "/v1/holds/{id}/replace";

pub const DAY_MS: u64 = 24 * 3_600 * 1_000;

/// One intention of a customer, however many attempts it takes.
#[derive(Clone, Debug)]
pub struct Row {
    /// A name that no other order has. The note of each attempt begins with it.
    pub name: String,
    pub kind: Kind,
    pub from: Vec<AccountId>,
    pub to: Vec<AccountId>,
    /// The row's own reference, or the one that it gets from the key of its request.
    pub reference: Option<String>,
    /// The id in the body, or the key from which the server takes the id.
    pub id: Option<TransferId>,
    /// The hold that the row ends.
    pub hold: Option<TransferId>,
    pub body: Value,
}

impl Row {
    fn new(name: String, kind: Kind, from: Vec<AccountId>, to: Vec<AccountId>, body: Value) -> Self {
        Self { name, kind, from, to, reference: None, id: None, hold: None, body }
    }

    /// Returns a payment with a reference.
    pub fn payment(name: String, from: AccountId, to: AccountId, amount: u64) -> Self {
        let body = json!({ "amount": amount, "reference": name });
        Self { reference: Some(name.clone()), ..Self::new(name, Kind::Payment, vec![from], vec![to], body) }.in_full()
    }

    /// Adds the accounts to the body.
    pub fn in_full(mut self) -> Self {
        self.body["from"] = one_or_list(&self.from);
        self.body["to"] = one_or_list(&self.to);
        self
    }
}

/// The way in which a request chooses the deciding site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    Home,
    Till(NodeId),
    AloneAt(NodeId),
    /// The home decides, unless this site stands in.
    At(NodeId),
    /// Like `At`, for a till that sends `"alone": false`.
    TillNotAlone(NodeId),
}

impl Place {
    pub fn site(self) -> Option<NodeId> {
        match self {
            Self::Home => None,
            Self::Till(site) | Self::AloneAt(site) | Self::At(site) | Self::TillNotAlone(site) => Some(site),
        }
    }

    pub fn allows_stand_in(self) -> bool {
        matches!(self, Self::At(_) | Self::TillNotAlone(_))
    }

    fn add_to(self, body: &mut Value) {
        if let Self::AloneAt(site) | Self::At(site) = self {
            body["at"] = json!(site);
        }
        if let Self::AloneAt(_) | Self::TillNotAlone(_) = self {
            body["alone"] = json!(!self.allows_stand_in());
        }
    }

    /// Returns the place of a refund or of the end of a hold, which only a till inherits.
    fn of_follow_up(self) -> Self {
        match self {
            Self::Till(site) | Self::TillNotAlone(site) => Self::Till(site),
            _ => Self::Home,
        }
    }
}

/// The parts that all attempts of some orders share.
#[derive(Clone, Debug)]
pub struct Request {
    pub route: &'static str,
    pub rows: Vec<Row>,
    pub place: Place,
    /// The header `Idempotency-Key`.
    pub key: Option<String>,
    /// The fields of a batch, apart from its rows.
    batch: Value,
}

impl Request {
    pub fn new(route: &'static str, rows: Vec<Row>, place: Place) -> Self {
        Self { route, rows, place, key: None, batch: json!({}) }
    }

    pub fn is_group(&self) -> bool {
        self.batch["together"] == true
    }

    pub fn path(&self) -> String {
        self.route.replace("{id}", &self.rows[0].hold.map_or_default(|hold| hold.to_string()))
    }

    pub fn headers(&self) -> Vec<(&'static str, String)> {
        let mut headers = Vec::from_iter(self.key.clone().map(|key| ("idempotency-key", key)));
        if let Place::Till(site) | Place::TillNotAlone(site) = self.place {
            headers.push(("paxbank-till", site.to_string()));
        }
        headers
    }

    /// Returns the body of an attempt. Its notes and metadata are its own, which must not make it another order.
    pub fn body(&self, attempt: usize) -> Value {
        let body_of = |row: &Row| {
            let mut body = row.body.clone();
            if self.route != RELEASE {
                body["note"] = json!(format!("{}/{attempt}", row.name));
            }
            if let Some(metadata) = body.get_mut("metadata") {
                metadata["attempt"] = json!(attempt.to_string());
            }
            body
        };
        if self.route != BATCHES {
            return body_of(&self.rows[0]);
        }

        let mut body = self.batch.clone();
        body["transfers"] = self.rows.iter().map(body_of).collect();
        body
    }

    /// Returns a row of a batch as a request of its own, if its reference identifies it there too.
    pub fn only_row(&self, position: usize) -> Option<Self> {
        let mut row = self.rows[position].clone();
        let has_id_from_key = row.id.is_some() && row.body["id"].is_null();
        if self.route != BATCHES || self.is_group() || has_id_from_key {
            return None;
        }

        row.body["reference"] = json!(row.reference.as_ref()?);
        if self.batch["alone"] == true {
            row.body["alone"] = json!(true);
        }
        Some(Self::new(TRANSFERS, vec![row], self.place))
    }
}

/// An order that a later one refunds or ends, with its approval if the till has one.
pub struct Earlier<'a> {
    pub row: &'a Row,
    pub place: Place,
    pub approval: Option<Approval>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Approval {
    pub id: TransferId,
    pub site: NodeId,
    pub amount: u64,
}

pub fn account(name: &str, home: NodeId) -> AccountId {
    AccountId::new(name, home).unwrap()
}

fn one_or_list(accounts: &[AccountId]) -> Value {
    if let [one] = accounts { json!(one.to_string()) } else { accounts.iter().map(ToString::to_string).collect() }
}

impl Dice {
    /// Returns the first request of a customer's visit.
    pub fn first_request(&mut self, name: &str) -> Request {
        let site = self.pick(&sites());
        let places = [Place::Till(site), Place::AloneAt(site), Place::At(site), Place::TillNotAlone(site)];
        let place = if self.one_in(3) { Place::Home } else { self.pick(&[&places[..2], &places].concat()) };
        let home = if self.one_in(2) { site } else { self.pick(&sites()) };
        let cards = ["promo", "bought"].map(|card| account(card, home));
        let shop = account("shop", place.site().unwrap_or(home));
        let payers = if self.one_in(2) { vec![self.pick(&cards)] } else { cards.to_vec() };

        let mut request = match self.below(12) {
            0..3 => {
                let rows = cards.iter().zip(0..).map(|(card, at)| self.sale(format!("{name}.{at}"), vec![*card], shop));
                Request::new(BATCHES, rows.collect(), place)
            }
            3..7 => Request::new(HOLDS, vec![self.hold(name.to_owned(), payers, shop)], place),
            7 => Request::new(TRANSFERS, vec![self.credit(name.to_owned(), shop, payers[0], place)], place),
            _ => Request::new(TRANSFERS, vec![self.sale(name.to_owned(), payers, shop)], place),
        };
        for row in &mut request.rows {
            place.add_to(&mut row.body);
        }

        if request.route == BATCHES && self.one_in(3) {
            request.batch["together"] = json!(true);
        }
        if request.route == BATCHES && matches!(place, Place::AloneAt(_)) {
            request.batch["alone"] = json!(true);
            for row in &mut request.rows {
                row.body.as_object_mut().unwrap().remove("alone");
            }
        }
        self.named_request(request)
    }

    /// Returns a price that a card can rarely pay twice.
    fn price(&mut self) -> u64 {
        30 + self.below(100)
    }

    fn sale(&mut self, name: String, payers: Vec<AccountId>, shop: AccountId) -> Row {
        let body = match self.below(12) {
            0 => json!({ "all": true }),
            1 | 2 => json!({ "amount": self.price(), "up_to": true }),
            _ => json!({ "amount": self.price() }),
        };
        Row::new(name, Kind::Payment, payers, vec![shop], body).in_full()
    }

    /// Returns the sale of a new card, or a top-up.
    fn credit(&mut self, name: String, shop: AccountId, card: AccountId, place: Place) -> Row {
        let (payee, body) = if self.one_in(2) {
            (account(&format!("card-{name}"), shop.home()), json!({ "amount": 5, "open": true }))
        } else if place == Place::Home {
            (card, json!({ "fill_to": self.price() }))
        } else {
            (card, json!({ "amount": self.price(), "to_at": shop.home() }))
        };
        Row::new(name, Kind::Payment, vec![shop], vec![payee], body).in_full()
    }

    fn hold(&mut self, name: String, payers: Vec<AccountId>, shop: AccountId) -> Row {
        let mut body = json!({ "amount": self.price() });
        self.sometimes(&mut body, "up_to", json!(true));
        self.sometimes(&mut body, "until_ms", json!(now_ms() + 3 * DAY_MS));
        Row::new(name, Kind::Hold, payers, vec![shop], body).in_full()
    }

    /// Returns a charge, a release or a replacement, with or without the accounts.
    pub fn end_of_hold(&mut self, name: String, hold: &Earlier<'_>) -> Request {
        let Approval { id, site, amount } = hold.approval.expect("only an approved hold has an end");
        let used = json!({ "amount": 1 + self.below(amount) });
        let mut other_amount = json!({ "amount": self.price() });
        self.sometimes(&mut other_amount, "up_to", json!(true));
        self.sometimes(&mut other_amount, "until_ms", json!(now_ms() + 2 * DAY_MS));

        let (route, kind, body, has_accounts) = match self.below(13) {
            0..4 => (CHARGE, Kind::Charge, used, false),
            4 | 5 => (self.pick(&[TRANSFERS, BATCHES]), Kind::Charge, used, self.one_in(2)),
            6 | 7 => (RELEASE, Kind::Release, json!({}), self.one_in(2)),
            8..11 => (REPLACE, Kind::Hold, other_amount, false),
            11 => (HOLDS, Kind::Hold, other_amount, true),
            _ => (CHARGE, Kind::Release, json!({ "amount": 0 }), false),
        };
        let mut row = Row { hold: Some(id), ..Row::new(name, kind, hold.row.from.clone(), hold.row.to.clone(), body) };
        match route {
            TRANSFERS | BATCHES => row.body["from_hold"] = json!(id),
            HOLDS => row.body["instead_of"] = json!(id),
            _ => {}
        }
        if has_accounts {
            row = row.in_full();
        }
        if has_accounts || self.one_in(3) {
            row.body["at"] = json!(site);
        }
        if has_accounts && route != RELEASE {
            row.body["alone"] = json!(true);
        }

        if kind == Kind::Charge && hold.row.reference.is_some() && self.one_in(2) {
            row.reference.clone_from(&hold.row.reference);
        }
        self.named_request(Request::new(route, vec![row], hold.place.of_follow_up()))
    }

    /// Returns a refund of a part of an approved sale.
    pub fn partial_refund(&mut self, name: String, sale: &Earlier<'_>) -> Request {
        let Approval { id, amount, .. } = sale.approval.expect("only an approved sale has an amount");
        let mut row = self.refund_row(name, sale);
        row.body["amount"] = json!(1 + self.below(amount));
        if self.one_in(3) {
            row.body = json!({ "amount": row.body["amount"], "refund_of": id });
            return self.named_request(Request::new(TRANSFERS, vec![row.in_full()], sale.place.of_follow_up()));
        }
        self.short_refund(row, sale)
    }

    /// Returns a refund of all that is left of a sale. The sale needs an approval or a reference.
    pub fn void(&mut self, name: String, sale: &Earlier<'_>) -> Request {
        let row = self.refund_row(name, sale);
        self.short_refund(row, sale)
    }

    fn refund_row(&mut self, name: String, sale: &Earlier<'_>) -> Row {
        let id = sale.approval.map(|approval| approval.id.to_string());
        let of = match &sale.row.reference {
            Some(reference) if id.is_none() || !self.one_in(4) => Some(reference.clone()),
            _ => id,
        };
        let mut body = json!({ "of": of });
        match self.below(4) {
            0 => {}
            1 => body["from"] = one_or_list(&sale.row.from),
            _ => body["from"] = one_or_list(&[self.pick(&sale.row.from)]),
        }
        Row::new(name, Kind::Refund, sale.row.to.clone(), sale.row.from.clone(), body)
    }

    fn short_refund(&mut self, mut row: Row, sale: &Earlier<'_>) -> Request {
        let place = sale.place.of_follow_up();
        let site = row.from[0].home();
        self.sometimes(&mut row.body, "up_to", json!(true));
        self.sometimes(&mut row.body, "to_at", json!(site));
        if place == Place::Home {
            self.sometimes(&mut row.body, "at", json!(site));
        }
        let route = self.pick(&[REFUNDS, REFUNDS, REFUNDS, REFUNDS, TRANSFERS, BATCHES]);
        self.named_request(Request::new(route, vec![row], place))
    }

    /// Gives a request a key, ids and references in any combination that identifies its orders, and its other fields.
    fn named_request(&mut self, mut request: Request) -> Request {
        let Request { route, rows, key, batch, .. } = &mut request;
        let route = *route;
        let text_key = self.one_in(3).then(|| format!("key-{}", rows[0].name));
        let id_key = (text_key.is_none() && self.one_in(3)).then(|| self.id());
        match &text_key {
            Some(text) if route == BATCHES && self.one_in(2) => batch["reference"] = json!(text),
            _ => *key = text_key.clone().or(id_key.map(|id| id.to_string())),
        }

        let has_ids = id_key.is_none() && route != RELEASE && self.one_in(2);
        let is_named = text_key.or(key.clone()).is_some() || has_ids && rows[0].body["of"].is_null();
        let has_references = !is_named || self.one_in(3);
        for (position, row) in rows.iter_mut().enumerate() {
            if has_references || row.reference.is_some() {
                row.body["reference"] = json!(row.reference.get_or_insert_with(|| row.name.clone()));
            } else if id_key.is_none()
                && let Some(text) = batch["reference"].as_str().or(key.as_deref())
            {
                row.reference = match route {
                    BATCHES => Some(format!("{text}#{position}")),
                    // The server derives this reference from the key and the old hold.
                    REPLACE => None,
                    _ => Some(text.to_owned()),
                };
            }

            // For a single request that names only its hold, each key is a reference.
            let reads_ids = route == BATCHES || row.hold.is_none() || !row.body["to"].is_null();
            row.id = if reads_ids { id_key } else { None };
            if has_ids {
                row.body["id"] = json!(row.id.insert(self.id()));
            }
            self.add_descriptions(row);
        }
        request
    }

    fn add_descriptions(&mut self, row: &mut Row) {
        // The simulated bank has no unit, whose name is empty.
        if row.kind != Kind::Release {
            self.sometimes(&mut row.body, "unit", json!(""));
        }
        if !matches!(row.kind, Kind::Hold | Kind::Release) {
            self.sometimes(&mut row.body, "metadata", json!({ "order": row.name }));
        }
    }

    /// Returns the request with which a till tries again after a refusal: the same reference, and a new id.
    pub fn new_try(&mut self, refused: &Request) -> Option<Request> {
        let mut request = refused.clone();
        let [row] = &mut request.rows[..] else { return None };
        row.reference.as_ref()?;

        if let Some(id) = &mut row.id {
            *id = self.id();
            match row.body.get_mut("id") {
                Some(field) => *field = json!(id),
                None => request.key = Some(id.to_string()),
            }
        }
        Some(request)
    }

    fn id(&mut self) -> TransferId {
        TransferId::from_parts(now_ms(), self.0.wide())
    }

    fn sometimes(&mut self, body: &mut Value, field: &str, value: Value) {
        if self.one_in(3) {
            body[field] = value;
        }
    }
}
