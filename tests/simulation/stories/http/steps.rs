//! The next step of every answer is true (R22).
//!
//! After the repair, a caller who reads nothing but `next_step` and whether it has a verdict must end or park each order,
//! and may park one only if a lost store may have approved it.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::types::{NodeId, TransferId};
use serde_json::json;
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::closing::Closing;
use super::requests::{Place, Request, Row, TRANSFERS, account};
use super::till::{Attempt, Verdict};
use crate::advances::now_ms;
use crate::stories::{WITHIN, sites};

/// The number of attempts after which a repaired bank must have ended an order.
const ATTEMPTS_MAX: usize = 6;

/// Returns the step of a row, as a caller reads it who has an earlier attempt in doubt.
fn step_in_doubt<'a>(attempt: &'a Attempt, row: &Row) -> &'a str {
    match (attempt.next_step(&row.name), attempt.verdict(&row.name)) {
        (Some("final"), None) => "person",
        (Some("new_id") | None, None) => "repeat",
        (step, _) => step.unwrap(),
    }
}

impl Closing<'_> {
    /// Sends a request for as long as its steps say so. Returns the last attempt.
    pub async fn follow_steps(&mut self, request: Rc<Request>, gives_up: bool) -> Attempt {
        let first = self.send(request, gives_up).await;
        self.follow_steps_after(first).await
    }

    async fn follow_steps_after(&mut self, mut attempt: Attempt) -> Attempt {
        for _ in 0..ATTEMPTS_MAX {
            let mut request = attempt.request.clone();
            let has_step = |step| attempt.request.rows.iter().any(|row| step_in_doubt(&attempt, row) == step);
            if has_step("new_id")
                && let Some(renewed) = self.dice.new_try(&request)
            {
                request = renewed.into();
                self.counts.add("renewed ids");
            } else if !has_step("repeat") && !has_step("other_node") {
                self.check_parked(&attempt).await;
                return attempt;
            }

            sleep(Duration::from_millis(300)).await;
            attempt = self.send(request, attempt.gives_up).await;
        }

        self.expect(false, &attempt.request.rows[0].name, "is neither ended nor parked");
        attempt
    }

    /// Checks that each parked row needs an operator: a store that could have decided it was lost, and another attempt
    /// changes nothing.
    async fn check_parked(&mut self, attempt: &Attempt) {
        for row in attempt.request.rows.iter().filter(|row| step_in_doubt(attempt, row) == "person") {
            // The lost store may have had the row's own id, or that of its hold or sale.
            let sale = row.body["of"].as_str().and_then(|of| of.parse::<TransferId>().ok());
            let could_decide = |site: &NodeId| self.could_decide(*site, row);
            let may_be_lost = row.id.or(row.hold).or(sale).is_some() && self.lost_stores().iter().any(could_decide);
            self.expect(may_be_lost, &row.name, "is parked, but needs no operator");

            let again = self.send(attempt.request.clone(), attempt.gives_up).await;
            self.expect(step_in_doubt(&again, row) == "person", &row.name, "is parked, but a retry helps");
            self.counts.add("parked orders");
        }
    }

    /// Returns true if a site could have decided an attempt of a row, or of the hold or the sale that the row names.
    fn could_decide(&self, site: NodeId, row: &Row) -> bool {
        let sale = row.body["of"].as_str().and_then(|of| of.parse().ok());
        self.courier.diary.borrow().attempts.iter().any(|attempt| {
            let place = attempt.request.place;
            attempt.request.rows.iter().any(|sent| {
                let approval =
                    if let Some(Verdict::Approved(one)) = attempt.verdict(&sent.name) { Some(one) } else { None };
                if sent.name != row.name {
                    return approval.is_some_and(|one| Some(one.id) == row.hold.or(sale) && one.site == site);
                }

                // Any site may stand in for a home, and may have had a hold or a sale that the client has to look for.
                let is_sought = sent.hold.is_some() || sent.body["of"].is_string();
                let is_home = sent.from.iter().any(|payer| payer.home() == site);
                place.allows_stand_in() || place.site().map_or(is_home || is_sought, |named| named == site)
            })
        })
    }

    /// Sends some requests with ids again, as a till does that restarts with its stored orders.
    pub async fn resend_stored_orders(&mut self) {
        let attempts = self.courier.diary.borrow().attempts.clone();
        let mut names = BTreeSet::new();
        for Attempt { request, .. } in attempts {
            if request.rows[0].id.is_some() && names.insert(request.rows[0].name.clone()) && self.dice.one_in(2) {
                let gives_up = self.dice.one_in(2);
                self.follow_steps(request, gives_up).await;
            }
        }
    }

    /// Returns a sale with an id of this time, for which the payer has the money.
    fn good_sale(&mut self, site: NodeId, id_ms: u64) -> (String, Rc<Request>) {
        let mut row = Row::payment(self.courier.new_name(), account("line", site), account("shop", site), 1);
        row.id = Some(TransferId::from_parts(id_ms, self.dice.0.wide()));
        row.body["id"] = json!(row.id);
        (row.name.clone(), Request::new(TRANSFERS, vec![row], Place::Till(site)).into())
    }

    /// Sends a sale to a site that stalls beyond the deadline. The steps must not decline the customer.
    pub async fn sell_during_a_stall(&mut self) {
        let site = self.dice.pick(&sites());
        let (_, first) = self.good_sale(site, now_ms());
        self.follow_steps(first, false).await;

        let (name, sale) = self.good_sale(site, now_ms());
        self.world.pause(site, true);
        let stalled = spawn_local(self.send(sale, false));
        sleep(WITHIN + Duration::from_secs(1)).await;
        self.world.pause(site, false);

        let last = self.follow_steps_after(stalled.await.unwrap()).await;
        self.expect(matches!(last.verdict(&name), Some(Verdict::Approved(_))), &name, "is declined by a stall");
    }

    /// Gives up on a sale that another process then sends. The steps must not lead that process to a payment.
    pub async fn send_a_sale_that_is_given_up(&mut self) {
        // A site that has forgotten an id cannot know that it was given up.
        if self.forgets_ids {
            return;
        }

        let site = self.dice.pick(&sites());
        let (name, sale) = self.good_sale(site, now_ms());
        self.follow_steps(sale.clone(), true).await;

        let verdict = self.follow_steps(sale, false).await.verdict(&name);
        self.expect(matches!(verdict, Some(Verdict::Refused(_))), &name, "is paid after it was given up");
    }

    /// Sends each site an id from before the faults. It is parked if the site's store was lost, and a new id then pays.
    pub async fn sell_with_old_ids(&mut self) {
        for site in sites() {
            let (name, sale) = self.good_sale(site, self.began_ms);
            let mut verdict = self.follow_steps(sale.clone(), false).await.verdict(&name);
            if self.lost_stores().contains(&site) {
                self.expect(verdict.is_none(), &name, "is decided, although a lost store may have approved it");
                let renewed = self.dice.new_try(&sale).unwrap();
                verdict = self.send(renewed.into(), false).await.verdict(&name);
            }
            self.expect(matches!(verdict, Some(Verdict::Approved(_))), &name, "is not paid under a new id");
        }
    }
}
