//! Tills that send overlapping, delayed and abandoned attempts, and the diary of all that they send and hear.
//!
//! Cards stay nearly empty, because a customer tops up only after a refusal. That is also the moment at which a forgotten
//! attempt of the refused order would find money.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::client::{Client, Order};
use paxos_banking::entropy::Entropy;
use paxos_banking::simulated_http::SimulatedResponse;
use paxos_banking::types::{Amount, NodeId};
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::requests::{Approval, BATCHES, Earlier, RELEASE, Request, Row};
use crate::clients::ClientContext;
use crate::record::Process;
use crate::stories::draw::{Dice, Kind};
use crate::stories::sites;

/// The longest timeout in a request, after which no site approves it.
pub const WITHIN_MS_MAX: u64 = 4_000;

/// A request as one server has received it.
#[derive(Clone, Debug)]
pub struct Attempt {
    pub request: Rc<Request>,
    pub gives_up: bool,
    /// The time at which the till sent the attempt, which may have arrived much later.
    pub sent_at: Instant,
    pub node: NodeId,
    pub process: Process,
    /// The number of requests that the process had received before.
    pub position: u64,
    /// The response and its time, if the caller was still there.
    pub heard: Option<(SimulatedResponse, Instant)>,
}

/// An answer that describes an order, and not only one attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Approved(Approval),
    /// A refusal with its code.
    Refused(String),
}

impl Attempt {
    pub fn row(&self, name: &str) -> Option<&Row> {
        self.request.rows.iter().find(|row| row.name == name)
    }

    /// Returns the outcome of the order with this name, if the caller has heard one.
    pub fn outcome(&self, name: &str) -> Option<&Value> {
        let position = self.request.rows.iter().position(|row| row.name == name)?;
        let body = &self.heard.as_ref()?.0.body;
        Some(if self.request.route == BATCHES { &body["outcomes"][position] } else { body })
    }

    /// Returns the step of the order with this name, or that of the error, if the caller has heard an answer.
    pub fn next_step(&self, name: &str) -> Option<&str> {
        self.outcome(name)?["next_step"].as_str().or(self.heard.as_ref()?.0.body["next_step"].as_str())
    }

    pub fn verdict(&self, name: &str) -> Option<Verdict> {
        let outcome = self.outcome(name)?;
        let text = |value: &Value| value.as_str().unwrap_or_else(|| panic!("a field is missing: {outcome}")).to_owned();
        match outcome["outcome"].as_str()? {
            "approved" => Some(Verdict::Approved(Approval {
                id: text(&outcome["id"]).parse().unwrap(),
                site: text(&outcome["origin"]).parse().unwrap(),
                amount: outcome["amount"].as_u64().max(outcome["hold"].as_u64()).unwrap_or_default(),
            })),
            "refused" => Some(Verdict::Refused(text(&outcome["reason"]["code"]))),
            _ => None,
        }
    }
}

#[derive(Default)]
pub struct Diary {
    /// The position of an attempt is the number in its notes.
    pub attempts: Vec<Attempt>,
    /// The requests that the tills had to leave without a verdict.
    pub undecided: Vec<Rc<Request>>,
    pub under_way: Vec<JoinHandle<()>>,
    names: u64,
}

/// The fate of one attempt, and its query.
pub struct Delivery {
    pub node: NodeId,
    pub delay: Duration,
    /// The time after which the caller disconnects.
    pub patience: Duration,
    pub within_ms: u64,
    pub waits_for_block: bool,
    pub gives_up: bool,
}

/// The way from all tills to the servers.
#[derive(Clone)]
pub struct Courier {
    pub context: Rc<ClientContext>,
    pub diary: Rc<RefCell<Diary>>,
    pub entropy: Rc<RefCell<Entropy>>,
}

impl Courier {
    pub fn new_name(&self) -> String {
        let names = &mut self.diary.borrow_mut().names;
        *names += 1;
        format!("R{names}")
    }

    /// Sends an attempt, and records it. Returns `None` if the node does not run.
    pub async fn deliver(&self, request: Rc<Request>, delivery: Delivery) -> Option<Attempt> {
        let Delivery { node, delay, patience, within_ms, waits_for_block, gives_up } = delivery;
        let sent_at = Instant::now();
        sleep(delay).await;
        let access = self.context.access(node, &mut self.entropy.borrow_mut())?;

        let mut path = format!("{}?within_ms={within_ms}", request.path());
        let gives_up = gives_up && request.route != RELEASE;
        if request.route != RELEASE {
            path += &format!("&give_up={gives_up}&wait={}", if waits_for_block { "settled" } else { "local" });
        }
        let number = self.diary.borrow().attempts.len();
        let body = request.body(number);
        self.add_note(format!("attempt {number} to {node}: {path} {:?} {body}", request.headers()));

        let call = access.http.post(&path, &request.headers(), &body);
        let position = call.position;
        let attempt = Attempt { request, gives_up, sent_at, node, process: access.process, position, heard: None };
        self.diary.borrow_mut().attempts.push(attempt);

        if let Ok(Ok(response)) = timeout(patience, call.response).await {
            self.add_note(format!("attempt {number} hears {} {}", response.status, response.body));
            self.diary.borrow_mut().attempts[number].heard = Some((response, Instant::now()));
        }
        Some(self.diary.borrow().attempts[number].clone())
    }

    fn add_note(&self, text: String) {
        self.context.record.borrow_mut().add_note(text);
    }
}

pub struct Till {
    pub courier: Courier,
    pub dice: Dice,
    /// Tops up cards, and releases the holds that are left over. Its orders are not judged.
    pub bank: Client,
}

/// The network between a till and the servers, while it places one request.
struct Route {
    /// `None` for a load balancer.
    node: Option<NodeId>,
    delays_requests: bool,
}

impl Till {
    pub async fn run(mut self) {
        while !self.is_stopped() {
            sleep(Duration::from_millis(self.dice.below(200))).await;
            let request = self.dice.first_request(&self.courier.new_name());
            self.serve(request).await;
        }
    }

    fn is_stopped(&self) -> bool {
        self.courier.context.is_stopped.get()
    }

    /// Places a request, and does what the customer wants after its verdicts.
    async fn serve(&mut self, mut request: Request) {
        let mut verdicts = self.place(request.clone()).await;
        for (row, verdict) in request.rows.iter().zip(&verdicts) {
            if matches!(verdict, Some(Verdict::Refused(_))) {
                self.after_refusal(&Earlier { row, place: request.place, approval: None }).await;
            }
        }

        if matches!(verdicts[..], [Some(Verdict::Refused(_))])
            && let Some(again) = self.dice.new_try(&request)
            && self.dice.one_in(2)
        {
            request = again;
            verdicts = self.place(request.clone()).await;
        }

        for (row, verdict) in request.rows.iter().zip(verdicts) {
            match (verdict, row.hold) {
                (Some(Verdict::Approved(approval)), _) if approval.amount > 0 => {
                    self.after_approval(&Earlier { row, place: request.place, approval: Some(approval) }).await;
                }
                (Some(Verdict::Refused(_)), Some(hold)) if row.kind != Kind::Release => {
                    self.send_unjudged(Order::release_hold(hold));
                }
                _ => {}
            }
        }
    }

    async fn after_refusal(&mut self, refused: &Earlier<'_>) {
        let Row { kind, from, to, reference, .. } = refused.row;
        if matches!(kind, Kind::Payment | Kind::Hold) {
            let amount = Amount::new(refused.row.body["amount"].as_u64().unwrap_or(1));
            self.send_unjudged(
                Order::pay(to[0], from[0], amount).up_to().to_at(refused.place.site().unwrap_or(from[0].home())),
            );
        }

        // A cautious cashier voids even a refused sale. A late copy of that void must not refund the next try.
        if *kind == Kind::Payment && reference.is_some() && self.dice.one_in(2) {
            let void = self.dice.void(self.courier.new_name(), refused);
            self.place(void).await;
        }
    }

    async fn after_approval(&mut self, approved: &Earlier<'_>) {
        let name = self.courier.new_name();
        let next = match (approved.row.kind, self.dice.below(6)) {
            (Kind::Hold, _) => self.dice.end_of_hold(name, approved),
            (Kind::Payment | Kind::Charge, 0) => self.dice.partial_refund(name, approved),
            (Kind::Payment | Kind::Charge, 1) => self.dice.void(name, approved),
            _ => return,
        };
        Box::pin(self.serve(next)).await;
    }

    fn send_unjudged(&self, order: Order) {
        let bank = self.bank.clone();
        let order = order.within(Duration::from_millis(WITHIN_MS_MAX));
        let sending = spawn_local(async move { drop(Box::pin(bank.send(&order)).await) });
        self.courier.diary.borrow_mut().under_way.push(sending);
    }

    /// Repeats a request until each row has a verdict, and returns the first ones. Earlier attempts go on meanwhile.
    async fn place(&mut self, request: Request) -> Vec<Option<Verdict>> {
        let request = Rc::new(request);
        let node = request.place.site().unwrap_or_else(|| self.dice.pick(&sites()));
        let is_void = request.rows[0].kind == Kind::Refund;
        let route = Route {
            node: (!self.dice.one_in(5)).then_some(node),
            delays_requests: self.dice.one_in(if is_void { 2 } else { 5 }),
        };

        let (report, mut reports) = mpsc::unbounded_channel();
        let mut verdicts = vec![None; request.rows.len()];
        let mut gives_up = false;
        for round in 1.. {
            if self.is_stopped() {
                self.courier.diary.borrow_mut().undecided.push(request);
                break;
            }
            for copy in 0..self.dice.pick(&[1, 2, 2, 3]) {
                self.launch(&request, &route, copy, gives_up, &report);
            }

            let until = Instant::now() + Duration::from_millis(round * self.dice.pick(&[50, 400, 1_000]));
            while verdicts.contains(&None)
                && let Ok(Some(attempt)) = timeout_at(until, reports.recv()).await
            {
                for (row, verdict) in request.rows.iter().zip(&mut verdicts) {
                    *verdict = verdict.take().or_else(|| attempt.verdict(&row.name));
                }
            }
            if !verdicts.contains(&None) {
                break;
            }
            gives_up |= self.dice.one_in(5);
        }
        verdicts
    }

    /// Starts an attempt. Each copy after the first is a double click, or a duplicate that the network has made.
    fn launch(
        &mut self,
        request: &Rc<Request>,
        route: &Route,
        copy: u64,
        gives_up: bool,
        report: &mpsc::UnboundedSender<Attempt>,
    ) {
        let delay_ms_max = if route.delays_requests && copy > 0 { 3_000 } else { 1 + 10 * copy };
        let delivery = Delivery {
            node: route.node.unwrap_or_else(|| self.dice.pick(&sites())),
            delay: Duration::from_millis(self.dice.below(delay_ms_max)),
            patience: Duration::from_millis(self.dice.pick(&[0, 20, 2_000, 10_000, 10_000])),
            within_ms: self.dice.pick(&[500, 2_000, WITHIN_MS_MAX]),
            waits_for_block: self.dice.one_in(6),
            gives_up,
        };

        let position = self.dice.pick(&[0, request.rows.len() - 1]);
        let request = match request.only_row(position) {
            Some(only_row) if self.dice.one_in(3) => Rc::new(only_row),
            _ => request.clone(),
        };

        let courier = self.courier.clone();
        let report = report.clone();
        let attempt = spawn_local(async move {
            if let Some(attempt) = courier.deliver(request, delivery).await {
                drop(report.send(attempt));
            }
        });
        self.courier.diary.borrow_mut().under_way.push(attempt);
    }
}
