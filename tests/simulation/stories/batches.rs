//! A program drops, inserts, corrects and sorts the rows of a batch, and sends it again under the same key. While the
//! sites respond, no row is paid twice (K4).
//!
//! Each row has its name as its note, so the chain shows how often it was paid.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::client::{Client, ClientError, Order, OrderError};
use paxos_banking::history::Chain;
use paxos_banking::ledger::LEVEL_NEWEST;
use paxos_banking::types::{AccountId, Amount, Height, NodeId};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::draw::Dice;
use super::{OPENING, WITHIN, client, machine, plan, settle_all, sites, start};
use crate::advances::start_clock;
use crate::clients::ClientContext;
use crate::seeds::Seeds;
use crate::summary::Counts;
use crate::world::{World, simulate};

const ACCOUNTS: &[&str] = &["x", "y", "z", "shop", "float"];
const CUSTOMERS: [&str; 3] = ["x", "y", "z"];

/// The situations that the campaign must meet.
const SITUATIONS: [&str; 5] = ["conflicts", "unchanged retries", "paid rows", "paid refunds", "paid after 16 refusals"];

/// The reference of all sales, which only their payers tell apart.
const SALE: &str = "sale";

/// An amount that no account can pay or refund.
const TOO_MUCH: u64 = 100 * OPENING;

/// The way in which a batch gets its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Keying {
    RustClient,
    Reference,
    TextHeader,
    IdHeader,
    /// The batch has a reference, and the HTTP library gives each request a new `Idempotency-Key`.
    ReferenceAndNewHeader,
    ReferenceAndSameHeader,
    /// The program keeps its header, and makes up a reference whenever it edits the batch.
    HeaderAndNewReference,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Row {
    name: String,
    customer: AccountId,
    amount: u64,
    kind: RowKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RowKind {
    Payment,
    WithReference,
    AloneAt(NodeId),
    Refund,
}

fn account(name: &str, home: NodeId) -> AccountId {
    AccountId::new(name, home).unwrap()
}

impl Row {
    fn shop(&self) -> AccountId {
        account("shop", self.customer.home())
    }

    fn order(&self) -> Order {
        let amount = Amount::new(self.amount);
        let payment = Order::pay(self.customer, self.shop(), amount);
        let order = match self.kind {
            RowKind::Payment => payment,
            RowKind::WithReference => payment.reference(&self.name),
            RowKind::AloneAt(site) => payment.at(site).alone(),
            RowKind::Refund => Order::refund_of(SALE, Some(amount)).paid_by(self.customer),
        };
        order.note(&self.name)
    }

    fn body(&self) -> Value {
        let mut body = match self.kind {
            RowKind::Payment => json!({ "to": self.shop().to_string() }),
            RowKind::WithReference => json!({ "to": self.shop().to_string(), "reference": self.name }),
            RowKind::AloneAt(site) => json!({ "to": self.shop().to_string(), "at": site, "alone": true }),
            RowKind::Refund => json!({ "of": SALE }),
        };
        body["from"] = json!(self.customer.to_string());
        body["amount"] = json!(self.amount);
        body["note"] = json!(self.name);
        body
    }
}

#[derive(Debug)]
struct Batch {
    key: String,
    keying: Keying,
    together: bool,
    homes: Vec<NodeId>,
    rows: Vec<Row>,
}

struct Program<'a> {
    world: &'a World,
    bank: Client,
    dice: Dice,
    rows_made: u64,
    edits_made: u64,
    counts: Counts,
    /// All attempts, for the message of a failure.
    story: Vec<String>,
}

impl Program<'_> {
    fn position(&mut self, bound: usize) -> usize {
        usize::try_from(self.dice.below(bound as u64)).unwrap()
    }

    /// Returns a new row. There are so few accounts and amounts that many rows differ only in their names.
    fn row(&mut self, batch: &Batch) -> Row {
        let customer = account(self.dice.pick(&CUSTOMERS), self.dice.pick(&batch.homes));
        let alone = RowKind::AloneAt(self.dice.pick(&batch.homes));
        let kinds =
            [RowKind::Payment, RowKind::Payment, RowKind::Refund, RowKind::Refund, RowKind::WithReference, alone];

        self.rows_made += 1;
        let name = format!("row {}", self.rows_made);
        Row { name, customer, amount: self.dice.pick(&[1, 1, 1, 2, TOO_MUCH]), kind: self.dice.pick(&kinds) }
    }

    fn new_batch(&mut self, number: usize, keying: Keying) -> Batch {
        let key = if keying == Keying::IdHeader { self.bank.new_id().to_string() } else { format!("batch-{number}") };
        let together = self.dice.one_in(5);
        let homes = if together || self.dice.one_in(2) { vec![self.dice.pick(&sites())] } else { sites().to_vec() };
        let mut batch = Batch { key, keying, together, homes, rows: Vec::new() };

        // Some batches begin with many rows that are refused, and some have only one kind of row.
        let refused = if !together && self.dice.one_in(4) { 16 } else { 0 };
        let only_kind = self.dice.pick(&[None, None, Some(RowKind::Payment), Some(RowKind::Refund)]);
        for position in 0..refused + 2 + self.dice.below(4) {
            let row = self.row(&batch);
            let amount = if position < refused { TOO_MUCH } else { row.amount };
            batch.rows.push(Row { amount, kind: only_kind.unwrap_or(row.kind), ..row });
        }
        batch
    }

    fn edit(&mut self, batch: &mut Batch) {
        let at = self.position(batch.rows.len());
        let new = self.row(batch);
        let rows = &mut batch.rows;
        match self.dice.pick(&["sort", "reverse", "swap", "afford", "drop refused", "drop", "insert"]) {
            "sort" => rows.sort_by_key(|row| (row.amount, row.customer)),
            "reverse" => rows.reverse(),
            "swap" => rows.swap(0, at),
            "afford" => rows[at].amount = 1,
            "drop refused" if rows.iter().any(|row| row.amount < TOO_MUCH) => rows.retain(|row| row.amount < TOO_MUCH),
            "drop" if rows.len() > 1 => _ = rows.remove(at),
            _ => rows.insert(at, new),
        }
    }

    /// Sends a batch through the Rust client. Returns true if it is a conflict as a whole.
    async fn send_with_client(&self, batch: &Batch) -> bool {
        let orders = batch.rows.iter().map(Row::order);
        let order = if batch.together { Order::group(orders) } else { Order::batch(orders) };
        match Box::pin(self.bank.send(&order.reference(&batch.key))).await {
            Ok(results) => results.iter().all(|result| matches!(result, Err(ClientError::Conflict(_)))),
            Err(error @ OrderError::Client(_)) => panic!("{error}: {batch:?}"),
            Err(_) => false,
        }
    }

    /// Sends a batch to the HTTP server of any site. Returns true if it is a conflict as a whole.
    async fn post(&mut self, batch: &Batch) -> bool {
        let mut body =
            json!({ "transfers": Vec::from_iter(batch.rows.iter().map(Row::body)), "together": batch.together });
        let header = match batch.keying {
            Keying::RustClient | Keying::Reference => None,
            Keying::TextHeader | Keying::IdHeader | Keying::HeaderAndNewReference => Some(batch.key.clone()),
            Keying::ReferenceAndNewHeader => Some(format!("request-{}", self.story.len())),
            Keying::ReferenceAndSameHeader => Some(format!("header-of-{}", batch.key)),
        };
        match batch.keying {
            Keying::TextHeader | Keying::IdHeader => {}
            Keying::HeaderAndNewReference => body["reference"] = json!(format!("edit-{}", self.edits_made)),
            _ => body["reference"] = json!(batch.key),
        }

        let headers = Vec::from_iter(header.map(|key| ("idempotency-key", key)));
        let site = self.dice.pick(&sites());
        let call = self.world.accesses()[&site][0].http.post("/v1/batches", &headers, &body);
        let response = call.response.await.unwrap();
        assert!(matches!(response.status, 200 | 409), "{response:?} {batch:?}");

        let advice = format!("/v1/transfers?reference={}", batch.key);
        let has_advice = |row: &Value| row["reason"]["message"].as_str().is_some_and(|text| text.contains(&advice));
        response.body["outcomes"].as_array().unwrap().iter().all(has_advice)
    }

    /// Tries a batch several times, and edits it between most tries.
    async fn try_batch(&mut self, mut batch: Batch) {
        let mut accepted: Option<Vec<Row>> = None;
        for _ in 0..5 {
            let is_conflict = match batch.keying {
                Keying::RustClient => self.send_with_client(&batch).await,
                _ => self.post(&batch).await,
            };
            self.story.push(format!("{batch:?}, conflict: {is_conflict}"));
            self.counts.add_many("conflicts", is_conflict.into());

            if accepted.as_ref() == Some(&batch.rows) {
                assert!(!is_conflict, "an unchanged retry is a conflict: {:#?}", self.story);
                self.counts.add("unchanged retries");
            }
            accepted = (!is_conflict).then(|| batch.rows.clone());

            let before = batch.rows.clone();
            for _ in 0..self.dice.below(3) {
                self.edit(&mut batch);
            }
            self.edits_made += u64::from(batch.rows != before);

            // The retry finds the key in a log, or in the chain.
            sleep(Duration::from_millis(self.dice.pick(&[0, 0, 3_000]))).await;
        }
    }

    fn judge(&mut self, chain: &Chain) {
        let mut paid = BTreeMap::new();
        let blocks = (1..=chain.height().0).filter_map(|height| chain.block(Height(height)));
        for details in blocks.flat_map(|block| block.entries()).filter_map(|(_, _, details)| details) {
            let Some(name) = details.note.clone() else { continue };
            let earlier = paid.insert(name.clone(), details.reference.clone());
            assert_eq!(earlier, None, "{name} is paid again as {:?}: {:#?}", details.reference, self.story);

            self.counts.add(if details.refund_of.is_some() { "paid refunds" } else { "paid rows" });
            let is_late = details.reference.as_deref().is_some_and(|text| text.ends_with("#17"));
            self.counts.add_many("paid after 16 refusals", is_late.into());
        }
    }
}

async fn run(seed: u64) -> Counts {
    use Keying::{IdHeader, Reference, ReferenceAndNewHeader, ReferenceAndSameHeader, RustClient, TextHeader};

    start_clock();
    let plan = plan(seed);
    let mut world = start(&plan, seed, ACCOUNTS).await;
    world.node(sites()[0]).unwrap().raise(LEVEL_NEWEST, WITHIN).await.unwrap();
    let context = Rc::new(ClientContext::new(&world, plan.workload, OPENING));
    context.update_accesses(&world);
    let machine = machine(context, world.entropy.split());

    let judged = async {
        let bank = client(&mut world);
        for customer in sites().into_iter().flat_map(|site| CUSTOMERS.map(|name| account(name, site))) {
            let sale = Order::pay(customer, account("shop", customer.home()), Amount::new(OPENING / 3));
            bank.send(&sale.reference(SALE).settled()).await.unwrap();
        }

        let dice = Dice(world.entropy.split());
        let mut program = Program {
            world: &world,
            bank,
            dice,
            rows_made: 0,
            edits_made: 0,
            counts: Counts::default(),
            story: Vec::new(),
        };
        let keyings = [
            RustClient,
            RustClient,
            Reference,
            TextHeader,
            IdHeader,
            ReferenceAndNewHeader,
            ReferenceAndSameHeader,
            Keying::HeaderAndNewReference,
        ];
        for (number, keying) in keyings.into_iter().enumerate() {
            let batch = program.new_batch(number, keying);
            program.try_batch(batch).await;
        }

        settle_all(&world).await;
        program.judge(&world.record.borrow().chain);
        program.counts
    };
    machine.run(Box::pin(judged)).await
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn k4_a_program_that_edits_a_batch_under_its_key_pays_no_row_twice() {
    let seeds = Seeds::choose(100).divided_by(4);
    let mut counts = Counts::default();
    crate::campaign("that_edits_a_batch", seeds, |seed| simulate(run(seed)), |run| counts.merge(&run));

    println!("{} runs: {counts:#?}", seeds.count());
    for what in SITUATIONS {
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}
