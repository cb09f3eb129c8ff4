//! Sends a change of an account: an opening, a new state, a replacement, an expiry date or a refill.

use actix_web::HttpRequest;

use crate::client::{AccountChange, Client, Order};
use crate::http::callers::clients::HttpCaller;
use crate::http::callers::pool::Borrowed;
use crate::http::reading::cut_off;
use crate::http::requests::answer::Problem;
use crate::http::requests::waiting::SettleParams;
use crate::ledger::{Action, Wait};
use crate::output::json::{OutcomeJson, Purpose};
use crate::service::TimedOrder;

/// Runs `send` to its end, and completes the outcome that it returns.
pub(in crate::http) async fn change_account(
    mut caller: HttpCaller,
    request: &HttpRequest,
    settling: &SettleParams,
    mut order: Order<AccountChange>,
    send: impl AsyncFnOnce(&Client, &Order<AccountChange>) -> Result<Box<OutcomeJson>, Problem> + 'static,
) -> Result<Box<OutcomeJson>, Problem> {
    let wanted = order.wait;
    let reference = order.legs.texts.as_ref().ok().and_then(|texts| texts.reference.as_deref());
    let timed = TimedOrder::start(wanted, order.legs.id, reference);
    let changes_state = matches!(order.action(), Action::Set { .. });

    if caller.till_site().is_some_and(|site| !order.legs.asks_for_others_than(site)) {
        caller = caller.in_time_unless_settling(settling.wait.map(Wait::from));
    }
    let is_forwarded = caller.till_site().is_some_and(|site| !order.legs.is_local_to(site));

    // Without a budget, only an outage that the node has noticed by now ends the default wait.
    let offline =
        (settling.wait.is_none() && (is_forwarded || !caller.has_budget())).then(|| cut_off::is_offline(request));
    let change = move |mut client: Borrowed| async move {
        if is_forwarded {
            client.forward_for_till();
        }
        if let Some(is_offline) = offline
            && is_offline.await
        {
            order.wait = Wait::Local;
        }
        send(&client, &order).await
    };
    let mut outcome = caller.run_to_completion(timed, change).await??;
    outcome.note_wait(wanted);

    // The node may have noticed an outage only while the request waited.
    let vantage = cut_off::vantage(request).await;
    let purpose = if changes_state { Purpose::StateChange(vantage) } else { Purpose::AccountChange(vantage) };
    outcome.state_next_step(purpose);
    Ok(outcome)
}
