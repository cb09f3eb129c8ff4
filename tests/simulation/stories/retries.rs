//! A retry gets the same response, whether its site remembers the id, has forgotten it, is down, or has left (R10).
//!
//! Site B decides every kind of order here, C is the home of the payee, and the requests go to the HTTP server of A.

mod stalls;

use std::assert_matches;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::actors::message::AdminCommand;
use paxos_banking::client::{Client, Order, Outcome};
use paxos_banking::ledger::HomeLimits;
use paxos_banking::types::{AccountId, Amount, NodeId, TransferId};
use paxos_banking::wire::client::{CallBody, Known, ReplyBody};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{OPENING, WITHIN, client, machine, plan, settle_all, sites, start};
use crate::advances::{now_ms, start_clock};
use crate::campaign::scripted;
use crate::clients::ClientContext;
use crate::faults::Nemesis;
use crate::network::Set;
use crate::world::simulate;

const ACCOUNTS: &[&str] = &["promo", "card", "spare", "shop", "float"];
const IDS_REMEMBERED: usize = 60;

/// The fields in which two retries may differ.
const MAY_DIFFER: [&str; 4] = [
    // A site recognizes either the id or the reference.
    "id_known",
    "paid_before",
    // Only a site that recognizes the order adds the present balances.
    "balance",
    "balance_text",
];

struct Request {
    name: String,
    path: String,
    body: Value,
}

struct Scene<'a> {
    nemesis: Nemesis<'a>,
    context: Rc<ClientContext>,
    ids: Client,
    requests: Vec<Request>,
}

fn home() -> NodeId {
    sites()[1]
}

fn with(mut body: Value, more: &Value) -> Value {
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    body
}

fn sale(more: &Value) -> Value {
    with(json!({ "from": "card@B", "to": "shop@C", "amount": 3 }), more)
}

/// Returns the rows of a batch, or else the only outcome.
fn outcomes(response: &Value) -> Vec<Value> {
    response["outcomes"].as_array().cloned().unwrap_or_else(|| vec![response.clone()])
}

/// Removes the fields that may differ from an outcome and its parts.
fn comparable(outcome: &Value, ignored: &[&str]) -> Value {
    let mut fields = outcome.as_object().unwrap().clone();
    fields.retain(|field, _| !MAY_DIFFER.iter().chain(ignored).any(|name| name == field));
    if let Some(Value::Array(parts)) = fields.get_mut("parts") {
        *parts = parts.iter().map(|part| comparable(part, ignored)).collect();
    }
    Value::Object(fields)
}

impl Scene<'_> {
    async fn post(&self, path: &str, body: &Value) -> Value {
        self.context.update_accesses(self.nemesis.world);
        let call = self.nemesis.world.accesses()[&sites()[0]][0].http.post(&format!("/v1/{path}"), &[], body);
        call.response.await.unwrap().body
    }

    fn with_id(&self, body: Value) -> Value {
        with(body, &json!({ "id": self.ids.new_id() }))
    }

    /// Has an order approved, and keeps it for the retries. Returns its id.
    async fn approve(&mut self, name: &str, path: &str, body: Value) -> String {
        let body = if path == "batches" { body } else { self.with_id(body) };
        let path = format!("{path}?wait=local");
        let answers = outcomes(&self.post(&path, &body).await);
        assert!(answers.iter().all(|answer| answer["outcome"] == "approved"), "{name}: {answers:?}");

        self.requests.push(Request { name: name.to_owned(), path, body });
        answers[0]["id"].as_str().unwrap().to_owned()
    }

    /// Makes every kind of order at B. None of them needs another site.
    async fn approve_all_kinds(&mut self) {
        self.approve("plain", "transfers", sale(&json!({}))).await;
        self.approve("reference", "transfers", sale(&json!({ "reference": "order" }))).await;
        self.approve("up to", "transfers", sale(&json!({ "up_to": true }))).await;
        let list = json!({ "from": ["promo@B", "card@B"], "amount": OPENING + 1 });
        self.approve("list", "transfers", sale(&list)).await;
        for (name, together) in [("batch", false), ("group", true)] {
            let rows = [json!({}), json!({ "up_to": true })].map(|more| self.with_id(sale(&more)));
            self.approve(name, "batches", json!({ "transfers": rows, "together": together })).await;
        }

        let paid = self.approve("refunded", "transfers", sale(&json!({ "to": "shop@B", "reference": "back" }))).await;
        let refund = json!({ "from": "shop@B", "to": "card@B", "amount": 1, "refund_of": paid });
        self.approve("refund", "transfers", refund).await;

        self.approve("open hold", "holds", sale(&json!({}))).await;
        let hold = self.approve("charged hold", "holds", sale(&json!({}))).await;
        self.approve("charge", "transfers", sale(&json!({ "from_hold": hold, "amount": 2 }))).await;
        let hold = self.approve("released hold", "holds", sale(&json!({ "reference": "released" }))).await;
        self.approve("release", "transfers", sale(&json!({ "from_hold": hold, "amount": 0 }))).await;

        // These orders take their accounts from a sale or a hold.
        self.approve("refund by id", "refunds", json!({ "of": paid, "amount": 1, "reference": "some" })).await;
        self.approve("void", "refunds", json!({ "of": "back", "reference": "rest" })).await;
        let hold = self.approve("replaced hold", "holds", sale(&json!({}))).await;
        let hold = self.approve("replacement", "holds", sale(&json!({ "instead_of": hold }))).await;
        let hold = self.approve("short replacement", &format!("holds/{hold}/replace"), json!({ "amount": 4 })).await;
        self.approve("short charge", &format!("holds/{hold}/charge"), json!({ "amount": 4 })).await;
        let mut hold = self.approve("hold of a job", "holds", sale(&json!({ "amount": 9 }))).await;
        for name in ["first step", "second step"] {
            let path = format!("holds/{hold}/charge");
            let step = json!({ "amount": 3, "keep": true, "reference": name });
            self.approve(name, &path, step.clone()).await;
            // This retry has only the reference.
            hold = self.post(&path, &step).await["rest_hold"].as_str().unwrap().to_owned();
        }
        let to_return = self.approve("exchanged", "transfers", sale(&json!({ "to": "shop@B" }))).await;
        let rows = [sale(&json!({})), json!({ "of": to_return, "reference": "exchange" })].map(|row| self.with_id(row));
        self.approve("exchange", "batches", json!({ "transfers": rows, "together": true })).await;

        self.approve("opening", "accounts", json!({ "account": "new@B" })).await;
        self.approve("freeze", "accounts/spare@B/state", json!({ "state": "frozen" })).await;
        self.approve("reopening", "accounts/spare@B/state", json!({ "state": "open" })).await;
        self.approve("freeze at a site", "accounts/spare@A/state", json!({ "state": "frozen", "at": "B" })).await;
    }

    /// Repeats each order, and gives it up if its route can. Returns all outcomes by name.
    async fn repeat_all(&self) -> BTreeMap<String, Value> {
        let mut all = BTreeMap::new();
        for Request { name, path, body } in &self.requests {
            let queries = if path.starts_with("accounts") { &[""][..] } else { &["", "&give_up=true"] };
            for query in queries {
                let rows = outcomes(&self.post(&format!("{path}{query}"), body).await);
                all.extend(rows.into_iter().enumerate().map(|(row, one)| (format!("{name} {row}{query}"), one)));
            }
        }
        all
    }

    /// Sends each order again with one field changed, in the last row if it has several. Returns the verdicts.
    async fn change_all(&self, changes: &[Value]) -> BTreeMap<String, Value> {
        let mut all = BTreeMap::new();
        for Request { name, path, body } in &self.requests {
            for change in changes {
                let mut body = body.clone();
                let row = if body["transfers"].is_array() { &mut body["transfers"][1] } else { &mut body };
                *row = with(row.take(), change);

                let verdict = |one: &Value| match one["error"]["code"].as_str().or(one["reason"]["code"].as_str()) {
                    Some(code) => json!(code),
                    None => json!([one["outcome"], one["amount"]]),
                };
                let verdicts = outcomes(&self.post(path, &body).await).iter().map(verdict).collect();
                all.insert(format!("{name} with {change}"), verdicts);
            }
        }
        all
    }

    /// Fills the memory of B with refusals, which move no money.
    async fn make_home_forget(&self) {
        let last = TransferId::from_parts(now_ms() - 1_000, 0);
        for from in ["card@B", "promo@B", "shop@B", "spare@B", "new@B"] {
            let refused = || self.with_id(sale(&json!({ "from": from, "to": "nobody@B" })));
            let rows: Vec<_> = std::iter::repeat_with(refused).take(2 * IDS_REMEMBERED).collect();
            self.post("batches", &json!({ "transfers": rows })).await;
        }
        settle_all(self.nemesis.world).await;

        let ids = ["card@B", "promo@B", "shop@B", "spare@B"].map(|from| (last, from.parse().unwrap())).into();
        let reply = self.nemesis.world.accesses()[&home()][0].service.answer(CallBody::Recall { ids }).await;
        let Ok(ReplyBody::Recalled { known, .. }) = reply else { panic!("{reply:?}") };
        assert_eq!(known, [Known::Forgotten; 4]);
    }

    /// Cuts the links between B and the other nodes. Clients still reach it.
    async fn cut_home_off(&self) {
        let [a, b, c] = sites();
        self.nemesis.world.set(Set::Cut([(a, b), (b, a), (c, b), (b, c)].into())).await;
    }

    /// Removes B, which is down, and makes C its heir.
    async fn remove_home(&mut self) {
        let leave = AdminCommand::Leave { node: home(), heir: sites()[2], known: BTreeMap::new() };
        self.nemesis.world.node(sites()[2]).unwrap().change(leave, WITHIN).await.unwrap();
        self.nemesis.wait(WITHIN).await;
    }

    async fn replace_store_of_home(&mut self) {
        self.nemesis.destroy(home()).await;
        self.nemesis.heal_network().await;
        self.nemesis.world.revive(home()).await;
        while self.nemesis.world.record.borrow().is_out(home()) {
            self.nemesis.wait(Duration::from_secs(3)).await;
            self.nemesis.replace_stores().await;
        }
        self.nemesis.restart_halted().await;
        self.nemesis.wait(WITHIN).await;
    }
}

/// Runs a schedule in a bank without other faults, whose sites do not settle by themselves.
fn play(schedule: impl AsyncFnOnce(&mut Scene<'_>)) {
    simulate(async {
        start_clock();
        let mut plan = plan(0);
        plan.limits = HomeLimits { ids_remembered_max: IDS_REMEMBERED, ..HomeLimits::default() };
        plan.timing.settle_age = Some(Duration::from_secs(3_600));
        let mut world = start(&plan, 0, ACCOUNTS).await;
        let context = Rc::new(ClientContext::new(&world, plan.workload, OPENING));
        let machine = machine(context.clone(), world.entropy.split());

        let scene = async {
            settle_all(&world).await;
            let ids = client(&mut world);
            let nemesis = Nemesis::new(&mut world, &plan, &context);
            schedule(&mut Scene { nemesis, context: context.clone(), ids, requests: Vec::new() }).await;
        };
        machine.run(Box::pin(scene)).await;
    });
}

#[test]
fn r10_every_retry_has_the_same_description_wherever_its_approval_is_found() {
    play(async |scene| {
        scene.approve_all_kinds().await;
        let routed = sale(&json!({ "at": "A", "reference": "at a site" }));
        scene.approve("order at a site", "transfers", routed).await;
        settle_all(scene.nemesis.world).await;
        for (number, request) in scene.requests.iter().enumerate() {
            if ["plain", "list", "charge", "order at a site"].contains(&request.name.as_str()) {
                let refund = json!({ "of": request.body["id"], "amount": 1, "reference": format!("refund {number}") });
                assert_eq!(scene.post("refunds", &refund).await["outcome"], "approved");
            }
        }
        settle_all(scene.nemesis.world).await;

        let remembered = scene.repeat_all().await;
        assert!(remembered.values().all(|outcome| outcome["outcome"] == "approved"), "{remembered:#?}");
        let states = ["open", "charged", "released"].map(|name| &remembered[&format!("{name} hold 0")]["hold_state"]);
        assert_eq!(states, ["open", "charged", "ended"]);
        assert_eq!(["first step 0", "second step 0"].map(|name| remembered[name]["rest_held"].clone()), [6, 3]);
        assert_eq!(remembered["first step 0"]["rest_hold"], remembered["second step 0"]["from_hold"]);
        assert_eq!(["plain 0", "charge 0", "up to 0"].map(|name| remembered[name]["kept"].clone()), [2, 1, 3]);

        let mut wrong = Vec::new();
        let mut compare = |stage: &str, retries: BTreeMap<String, Value>, ignored: &[&str]| {
            for (name, retry) in retries {
                let [before, now] = [&remembered[&name], &retry].map(|outcome| comparable(outcome, ignored));
                if before != now {
                    wrong.push(format!("{stage}, {name}: {before} became {now}"));
                }
            }
        };
        scene.make_home_forget().await;
        compare("forgotten", scene.repeat_all().await, &[]);

        // Only orders with a choice of site are sought elsewhere, and no other site can tell that a hold is still open.
        scene.nemesis.destroy(home()).await;
        let mut retries = scene.repeat_all().await;
        assert_eq!(retries["open hold 0"]["outcome"], "unknown");
        retries.retain(|_, retry| retry["outcome"] == "approved" || retry["outcome"] == "refused");
        for name in ["charged hold 0", "released hold 0", "charge 0", "order at a site 0"] {
            assert!(retries.contains_key(name), "{name} is in a block");
        }
        compare("down", retries, &["not_heard", "can_still_pay", "can_still_pay_text"]);

        scene.remove_home().await;
        // An heir that recognizes a reference names itself as the origin.
        compare("removed", scene.repeat_all().await, &["origin"]);
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    });
}

/// The payer stays, because an id counts for one account. `same_request.rs` lists the exceptions.
async fn retry_changed_requests(scene: &mut Scene<'_>) {
    scene.approve_all_kinds().await;
    scene.approve("order at a site", "transfers", sale(&json!({ "at": "A", "reference": "at a site" }))).await;
    scene.approve("lost card", "accounts/new@B/replace", json!({ "to": "promo@B" })).await;
    scene.post("expiry", &json!({ "accounts": "promo*", "rest_to": "shop@B" })).await;
    settle_all(scene.nemesis.world).await;
    scene.approve("end", "accounts/promo@B/expiry", json!({ "expires_ms": now_ms() + 7_200_000 })).await;
    settle_all(scene.nemesis.world).await;

    let id_of = |name: &str| &scene.requests.iter().find(|request| request.name == name).unwrap().body["id"];
    let changes = [
        json!({ "to": "shop@A" }),
        json!({ "amount": 2 }),
        json!({ "amount": 5, "up_to": true }),
        json!({ "reference": "another" }),
        json!({ "reference": null }),
        json!({ "note": "another" }),
        json!({ "metadata": { "till": "2" } }),
        json!({ "until_ms": now_ms() + 3_600_000 }),
        json!({ "refund_of": id_of("exchanged") }),
        json!({ "from_hold": id_of("open hold") }),
        json!({ "from_hold": null }),
        json!({ "instead_of": id_of("open hold") }),
        json!({ "keep": true }),
        json!({ "keep": false }),
        json!({ "state": "frozen" }),
        json!({ "expires_ms": now_ms() + 3_600_000 }),
    ];
    let remembered = scene.change_all(&changes).await;
    assert_eq!(remembered[r#"reference with {"reference":"another"}"#], json!(["conflict"]));
    assert_eq!(remembered[r#"reference with {"reference":null}"#], json!([["approved", 3]]));

    scene.make_home_forget().await;
    let forgotten = scene.change_all(&changes).await;
    let differing = forgotten.iter().filter(|(name, verdict)| remembered[*name] != **verdict);
    let wrong: Vec<_> = differing.map(|(name, now)| format!("{name}: {} became {now}", remembered[name])).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn r10_a_changed_request_gets_the_same_verdict_whether_its_id_is_remembered_or_forgotten() {
    scripted("a_changed_request", || play(retry_changed_requests));
}

#[test]
fn r19_every_order_that_a_lost_store_may_have_approved_is_unknown_and_expired_at_once() {
    for is_removed in [false, true] {
        play(async |scene| {
            let funds = scene.with_id(json!({ "from": "B", "to": "card@A", "to_at": "B", "amount": 50 }));
            assert_eq!(scene.post("transfers?wait=settled", &funds).await["outcome"], "approved");
            settle_all(scene.nemesis.world).await;
            scene.cut_home_off().await;
            scene.approve_all_kinds().await;

            // The retry of this charge goes to A, which has never had the hold, and refuses.
            let at_site = sale(&json!({ "from": "card@A", "at": "B", "alone": true }));
            let hold = scene.approve("hold at a site", "holds", at_site).await;
            scene.approve("charge at a site", "transfers", sale(&json!({ "from": "card@A", "from_hold": hold }))).await;
            let rows = [scene.with_id(sale(&json!({}))), sale(&json!({ "reference": "without an id" }))];
            scene.approve("group with one id", "batches", json!({ "transfers": rows, "together": true })).await;

            if is_removed {
                scene.nemesis.destroy(home()).await;
                scene.remove_home().await;
            } else {
                scene.replace_store_of_home().await;
            }

            let began = Instant::now();
            let mut retries = scene.repeat_all().await;
            retries.retain(|_, retry| {
                [&retry["outcome"], &retry["reason"]["code"], &retry["next_step"]] != ["unknown", "expired", "person"]
            });
            assert!(retries.is_empty(), "removed: {is_removed}: {:#}", json!(retries));
            assert!(began.elapsed() < WITHIN, "no order waits for its deadline");

            let again = scene.with_id(sale(&json!({ "reference": "order" })));
            assert_eq!(scene.post("transfers", &again).await["outcome"], "approved");
            assert_eq!(scene.repeat_all().await["reference 0"]["paid_before"], again["id"]);
        });
    }
}

#[test]
fn c6_a_retry_counts_the_void_of_its_own_site_once_before_and_after_its_block() {
    play(async |scene| {
        let at_till = sale(&json!({ "at": "B", "alone": true, "reference": "sale" }));
        let id = scene.approve("sale", "transfers", at_till).await;
        settle_all(scene.nemesis.world).await;

        let void = json!({ "from": "shop@B", "to": "card@B", "amount": 1, "refund_of": id, "at": "B", "alone": true });
        scene.approve("void", "transfers", void).await;
        scene.cut_home_off().await;
        let retries = scene.repeat_all().await;
        assert_eq!((&retries["void 0"]["height"], &retries["sale 0"]["kept"]), (&Value::Null, &json!(2)));

        scene.nemesis.heal_network().await;
        scene.nemesis.wait(WITHIN).await;
        settle_all(scene.nemesis.world).await;
        assert_eq!(scene.repeat_all().await["sale 0"]["kept"], 2);
    });
}

async fn give_up_at_a_home_with_a_slow_clock(scene: &mut Scene<'_>) {
    scene.nemesis.world.set_clock(home(), || now_ms() - 600_000);
    scene.context.update_accesses(scene.nemesis.world);
    let bank = &scene.ids;
    // The client learns the right time from the site that the order names.
    bank.status().await.unwrap();

    let legs = ["card@B", "promo@B"].map(|payer| {
        let order = Order::pay(payer.parse::<AccountId>().unwrap(), "shop@C".parse().unwrap(), Amount::new(1));
        order.at(sites()[2]).reference(payer).give_up()
    });
    let receipts = bank.send(&Order::group(legs)).await.unwrap();

    assert_matches!(receipts[0].as_ref().unwrap().outcome, Outcome::Refused(_), "{receipts:?}");
}

#[test]
fn s10_giving_up_takes_its_ids_from_the_clock_of_the_deciding_home() {
    scripted("s10_giving_up", || play(give_up_at_a_home_with_a_slow_clock));
}

async fn retry_a_replacement_at_the_home(scene: &mut Scene<'_>) {
    let funds = scene.with_id(json!({ "from": "A", "to": "card@B", "to_at": "A", "amount": 50 }));
    assert_eq!(scene.post("transfers?wait=settled", &funds).await["outcome"], "approved");
    let hold = scene.approve("hold", "holds", sale(&json!({ "at": "A", "alone": true }))).await;
    let replacement = sale(&json!({ "at": "A", "alone": true, "instead_of": hold }));
    let id = scene.approve("replacement", "holds", replacement.clone()).await;
    settle_all(scene.nemesis.world).await;
    scene.make_home_forget().await;

    let retry = scene.post("holds", &with(replacement, &json!({ "at": "B", "id": id }))).await;

    assert_eq!([&retry["outcome"], &retry["origin"]], ["approved", "A"], "{retry}");
}

#[test]
fn l10_a_forgotten_replacement_is_found_at_the_site_of_its_hold() {
    scripted("a_forgotten_replacement", || play(retry_a_replacement_at_the_home));
}
