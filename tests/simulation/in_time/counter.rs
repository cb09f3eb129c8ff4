//! A bank with a till at one site, and customers from that site and from another one.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::time::Duration;

use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Float, LEVEL_NEWEST};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::routes::{Needs, Sample};
use crate::advances::{now_ms, start_clock};
use crate::shops::join;
use crate::sites::{Shops, node};
use crate::world::World;

pub const CARD_VALUE: u64 = 50;
const ADVANCE_LIMIT: u64 = 20;
const HOUR_MS: u64 = 3_600_000;

/// The role of the till's site.
#[derive(Clone, Copy, Debug)]
pub enum SiteKind {
    /// A shop in a chain with two shops and three voters.
    Shop,
    /// A voter in a bank of three equal nodes.
    Voter,
}

pub struct Counter {
    pub bank: Shops,
    /// The till's site.
    pub site: NodeId,
    /// The home of the visitors.
    pub other: NodeId,
    entropy: RefCell<Entropy>,
    last_number: Cell<u64>,
}

/// The request of one customer.
pub struct Visit {
    pub path: String,
    pub body: Option<Value>,
    sample: &'static Sample,
    is_at_home: bool,
}

pub struct Reply {
    pub status: u16,
    pub body: Value,
    pub took: Duration,
}

impl Counter {
    pub async fn start(kind: SiteKind, seed: u64) -> Self {
        start_clock();
        let mut bank = Shops::raised(World::start_for_clients(Shops::setup(seed)).await, LEVEL_NEWEST).await;
        let voters @ [a, b, c] = ["A", "B", "C"].map(node);
        let [other, site] = match kind {
            // A simulated server knows the nodes that have joined before it, at the positions of their sorted names.
            SiteKind::Shop => ["east", "north"].map(node),
            SiteKind::Voter => [b, c],
        };
        for node in [a, b, c, other, site] {
            bank.0.set_clock(node, now_ms);
        }

        if let SiteKind::Shop = kind {
            bank.name_voters(a, voters).await;
            join(&mut bank, other).await;
            join(&mut bank, site).await;
        }

        for (home, payer) in [(site, c), (other, b)] {
            for (name, amount) in [("cash", 8_000), ("float", 1_000), ("sales", 100)] {
                let account = AccountId::new(name, home).unwrap();
                bank.settle(account, account, 0).await;
                bank.settle(AccountId::of_node(payer), account, amount).await;
            }
        }
        let float = Float::new(AccountId::new("float", site).unwrap(), Amount::new(ADVANCE_LIMIT));
        bank.0.set_floats(site, vec![float]);

        let entropy = bank.0.entropy.split().into();
        Self { bank, site, other, entropy, last_number: Cell::new(0) }
    }

    pub fn world(&self) -> &World {
        &self.bank.0
    }

    pub fn below(&self, limit: u64) -> u64 {
        self.entropy.borrow_mut().below(limit)
    }

    /// Sends a request as a till of this site. A request with a body is a POST.
    pub async fn send(&self, site: NodeId, path: &str, body: Option<&Value>) -> Reply {
        let server = self.world().accesses()[&site][0].http.clone();
        let headers = [("paxbank-till", site.to_string())];
        let call = match body {
            Some(body) => server.post(path, &headers, body),
            None => server.get_with(path, &headers),
        };

        let began = Instant::now();
        let response = call.response.await.unwrap();
        Reply { status: response.status, body: response.body, took: began.elapsed() }
    }

    /// Sends a new order that must be approved, and returns its id.
    async fn approved(&self, site: NodeId, path: &str, mut body: Value) -> String {
        body["reference"] = json!(self.new_reference());
        let reply = self.send(site, path, Some(&body)).await;
        assert_eq!(reply.body["outcome"], "approved", "{body}: {reply}");
        reply.body["id"].as_str().unwrap().to_owned()
    }

    pub async fn sell(&self, site: NodeId, card: &str, amount: u64) -> String {
        self.approved(site, "/v1/transfers", json!({"from": card, "to": "sales", "amount": amount})).await
    }

    async fn hold(&self, site: NodeId, card: &str) -> String {
        self.approved(site, "/v1/holds", json!({"from": card, "to": "sales", "amount": 10})).await
    }

    pub async fn sell_card(&self, home: NodeId) -> String {
        let card = self.new_card(home);
        let sale = json!({"from": "cash", "to": card, "amount": CARD_VALUE, "open": true});
        self.approved(home, "/v1/transfers?wait=settled", sale).await;
        card
    }

    pub async fn let_cards_expire(&self) {
        let rule = json!({"accounts": "card-*", "rest_to": "A"});
        let reply = self.send(self.site, "/v1/expiry", Some(&rule)).await;
        assert_eq!(reply.status, 200, "{reply}");
    }

    /// Returns true if the chain has an advance.
    pub fn has_lent(&self) -> bool {
        let chain = &self.world().record.borrow().chain;
        let blocks = (1..=chain.height().0).filter_map(|height| chain.block(Height(height)));
        blocks
            .flat_map(|block| block.entries())
            .any(|(_, _, details)| details.is_some_and(|details| details.debt.is_some()))
    }

    /// Settles all logs, and gives every node the time to apply the block.
    pub async fn settle(&self) {
        self.world().node(self.site).unwrap().collect().await.unwrap();
        sleep(Duration::from_secs(2)).await;
    }

    /// Creates a customer with the card, the sale or the hold that a sample mentions.
    pub async fn prepare(&self, sample: &'static Sample, home: NodeId) -> Visit {
        let card = self.sell_card(home).await;
        sleep(Duration::from_secs(1)).await;

        let path = self.fill_in(sample.path, &card, home).await;
        let fields = self.fill_in(sample.fields.unwrap_or_default(), &card, home).await;
        let body = sample.fields.map(|_| serde_json::from_str(&format!("{{{fields}}}")).unwrap());
        Visit { path, body, sample, is_at_home: home == self.site }
    }

    async fn fill_in(&self, template: &str, card: &str, home: NodeId) -> String {
        let hour_ms = now_ms() / HOUR_MS * HOUR_MS;
        let mut text = template.to_owned();
        for word in template.split(['{', '}']).skip(1).step_by(2) {
            let value = match word {
                "card" => card.to_owned(),
                "mistyped" => self.new_card(home),
                "unsold" => self.new_card(self.site),
                "other_unsold" => self.new_card(self.other),
                "spare" => self.sell_card(self.site).await,
                "float" => "float".to_owned(),
                "order" => self.new_reference(),
                "id" => TransferId::from_parts(now_ms(), self.new_number().into()).to_string(),
                "sale" => self.sell(self.site, card, 5).await,
                "other_sale" => self.sell(self.other, card, 5).await,
                "hold" => self.hold(self.site, card).await,
                "other_hold" => self.hold(self.other, card).await,
                "today" => format!("from_ms={hour_ms}&to_ms={}", hour_ms + HOUR_MS),
                _ => panic!("{template} has an unknown word"),
            };
            text = text.replace(&format!("{{{word}}}"), &value);
        }
        text
    }

    fn new_card(&self, home: NodeId) -> String {
        format!("card-{}@{home}", self.new_number())
    }

    fn new_reference(&self) -> String {
        format!("order-{}", self.new_number())
    }

    fn new_number(&self) -> u64 {
        self.last_number.set(self.last_number.get() + 1);
        self.last_number.get()
    }
}

impl Visit {
    pub fn needs(&self) -> Needs {
        match self.sample.needs {
            Needs::Funds if self.is_at_home => Needs::Nothing,
            needs => needs,
        }
    }
}

impl fmt::Display for Visit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.path, self.body.as_ref().map_or_default(Value::to_string))
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} after {:?} with {}", self.status, self.took, self.body)
    }
}
