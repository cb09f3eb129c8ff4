//! Every answer of the HTTP server about an order is true, including its next step (R22), and a refusal is final (R20).
//!
//! The real routes run in the processes of the simulated nodes, under all faults.
//!
//! - `requests`: random requests.
//! - `till`: tills that repeat, duplicate, delay, abandon and give up their requests.
//! - `closing`: further requests about each order, after the repair of the bank.
//! - `steps`: a caller who follows only the next steps, after that repair.
//! - `judge`: the comparison of all answers with the chain.
//! - `busy_threads`: fixed schedules in which a request has arrived, but is not read yet.

mod busy_threads;
mod closing;
mod judge;
mod requests;
mod steps;
mod till;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::rc::Rc;

use paxos_banking::access::rights::Grants;
use paxos_banking::ledger::HomeLimits;
use serde_json::Value;
use tokio::task::spawn_local;

use super::draw::Dice;
use super::{GRANTS, OPENING, TILLS, client, machine, plan, plan_with_losses, sites, start, survive_faults};
use crate::advances::{now_ms, start_clock};
use crate::clients::ClientContext;
use crate::seeds::Seeds;
use crate::summary::Counts;
use crate::world::{World, simulate};
use closing::Closing;
use requests::{BATCHES, TRANSFERS};
use till::{Attempt, Courier, Till};

const ACCOUNTS: &[&str] = &["promo", "bought", "line", "spare", "shop", "float", "vault"];

/// The situations that a campaign must meet.
const COUNTED: [&str; 16] = [
    "approvals",
    "approvals after giving up",
    "refusals",
    "refusals after giving up",
    "answers without a verdict",
    "lost answers",
    "attempts behind a refusal",
    "new tries",
    "exception: delivered after the refusal",
    "exception: sent to another node",
    "retries with other payers",
    "retries of refunded orders",
    "typos in giving up",
    "renewed ids",
    "parked orders",
    "shortcuts",
];

/// Fields of bodies, each with its route.
type Fields = BTreeSet<(String, String)>;

#[derive(Default)]
struct RunSummary {
    counts: Counts,
    /// The fields of the requests that got a verdict.
    fields: Fields,
    /// A hash of all events and responses.
    trace: u64,
}

/// Returns all permissions, except that of debiting the vault.
fn all_but_the_vault() -> Grants {
    let names = ["promo", "bought", "line", "spare", "shop", "float", "card-*"];
    Grants { debit: names.map(|name| format!("{name}@*").parse().unwrap()).into(), ..Grants::all() }
}

async fn run(seed: u64) -> RunSummary {
    start_clock();
    let plan = plan_with_losses(seed);
    let mut world = start(&plan, seed, ACCOUNTS).await;
    let context = Rc::new(ClientContext::new(&world, plan.workload, OPENING));
    context.update_accesses(&world);
    let machine = machine(context.clone(), world.entropy.split());
    let courier =
        Courier { context: context.clone(), diary: Rc::default(), entropy: RefCell::new(world.entropy.split()).into() };

    let checked = async {
        let began_ms = now_ms();
        let mut new_till =
            || Till { courier: courier.clone(), dice: Dice(world.entropy.split()), bank: client(&mut world) };
        let tills = (0..TILLS).map(|_| spawn_local(new_till().run())).collect();
        if !survive_faults(&mut world, &plan, &context, tills).await {
            return Counts::default();
        }
        let forgets_ids = plan.limits.ids_remembered_max < HomeLimits::default().ids_remembered_max;
        close_and_judge(&mut world, courier.clone(), forgets_ids, began_ms).await
    };
    GRANTS.set(Some(all_but_the_vault()));
    let counts = machine.run(Box::pin(checked)).await;
    GRANTS.set(None);

    let attempts = &courier.diary.borrow().attempts;
    let mut hasher = DefaultHasher::new();
    world.record.borrow().trace().hash(&mut hasher);
    for (response, _) in attempts.iter().flat_map(|attempt| &attempt.heard) {
        response.body.hash(&mut hasher);
    }
    RunSummary { counts, fields: attempts.iter().flat_map(decided_fields).collect(), trace: hasher.finish() }
}

async fn close_and_judge(world: &mut World, courier: Courier, forgets_ids: bool, began_ms: u64) -> Counts {
    let dice = Dice(world.entropy.split());
    let node = world.any_node();
    let mut closing = Closing {
        world,
        courier,
        dice,
        node,
        forgets_ids,
        began_ms,
        counts: Counts::default(),
        violations: Vec::new(),
    };
    closing.close().await;

    let facts = closing.facts();
    let Closing { world, courier, mut counts, violations: late_violations, .. } = closing;
    counts.add_many("shortcuts", world.accesses().values().flatten().map(|access| access.http.shortcuts()).sum());
    let violations = judge::judge(&courier.diary.borrow().attempts, &facts, forgets_ids, &mut counts);
    let violations = [violations, late_violations].concat();
    if !violations.is_empty() {
        world.fail(&violations.join("\n"));
    }
    counts
}

/// Returns the fields of an attempt that has a verdict. The rows of a batch have those of a single payment.
fn decided_fields(attempt: &Attempt) -> Fields {
    let request = &attempt.request;
    if attempt.verdict(&request.rows[0].name).is_none() {
        return Fields::new();
    }

    let body = request.body(0);
    let mut fields = fields_of(request.route, &body);
    if request.route == BATCHES {
        fields.extend(fields_of(TRANSFERS, &body["transfers"][0]));
    }
    fields
}

fn fields_of(route: &str, object: &Value) -> Fields {
    object.as_object().unwrap().keys().map(|field| (route.to_owned(), field.clone())).collect()
}

/// Returns the fields of all routes that take a turn, as the server's OpenAPI document has them.
async fn documented_fields() -> Fields {
    start_clock();
    let world = start(&plan(0), 0, ACCOUNTS).await;
    let document = world.accesses()[&sites()[0]][0].http.get("/openapi.json").response.await.unwrap().body;

    let mut fields = Fields::new();
    for (route, item) in document["paths"].as_object().unwrap() {
        // Cancelling names an id instead of an order, so it takes no turn.
        let moves_money = matches!(item["post"]["tags"][0].as_str(), Some("payments" | "holds"));
        if moves_money && !route.ends_with("/cancel") {
            let schema = &item["post"]["requestBody"]["content"]["application/json"]["schema"];
            fields.extend(fields_of(route, properties(&document, schema)));
        }
    }
    fields
}

/// Returns the properties of a schema, or of its first form.
fn properties<'a>(document: &'a Value, schema: &'a Value) -> &'a Value {
    match (schema["$ref"].as_str(), schema.get("anyOf")) {
        (Some(place), _) => properties(document, document.pointer(&place[1..]).unwrap()),
        (_, Some(forms)) => properties(document, &forms[0]),
        _ => &schema["properties"],
    }
}

#[test]
fn r20_every_answer_over_http_is_true_and_final() {
    let seeds = Seeds::choose(100).divided_by(5);
    let mut all = RunSummary::default();
    let add = |run: RunSummary| {
        all.counts.merge(&run.counts);
        all.fields.extend(run.fields);
    };
    crate::campaign("every_answer_over_http", seeds, |seed| simulate(run(seed)), add);

    println!("{} runs: {:#?}", seeds.count(), all.counts);
    if seeds.is_default() {
        for what in COUNTED {
            assert!(all.counts.get(what) > 0, "no {what}");
        }
        let documented = simulate(documented_fields());
        let differing: Vec<_> = documented.symmetric_difference(&all.fields).collect();
        assert!(differing.is_empty(), "requests.rs must draw exactly the documented fields: {differing:?}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn a_seed_gives_the_same_trace_over_http() {
    assert_eq!(simulate(run(1)).trace, simulate(run(1)).trace);
}
