//! Serves the web console at `/`. Its files are part of the program, and get all data from this server.

use actix_web::http::header::CONTENT_SECURITY_POLICY;
use actix_web::web::ServiceConfig;
use actix_web::{HttpMessage as _, HttpRequest, HttpResponse, web};

use super::callers::clients::HttpCaller;
use super::console_data::own_site;
use super::requests::answer::Problem;
use super::requests::guard::{HasAccountData, Unverified};
use super::{DemoFront, ServerState};
use crate::types::NodeId;

/// Name, media type and content of each file. The first one is served at `/`.
const FILES: &[(&str, &str, &str)] = &[
    (INDEX, "text/html; charset=utf-8", include_str!("console/index.html")),
    ("page.css", STYLE, include_str!("console/page.css")),
    ("counter.css", STYLE, include_str!("console/counter.css")),
    ("page.js", SCRIPT, include_str!("console/page.js")),
    ("ask.js", SCRIPT, include_str!("console/ask.js")),
    ("answers.js", SCRIPT, include_str!("console/answers.js")),
    ("wording.js", SCRIPT, include_str!("console/wording.js")),
    ("sales.js", SCRIPT, include_str!("console/sales.js")),
    ("comparison.js", SCRIPT, include_str!("console/comparison.js")),
    ("demo.js", SCRIPT, include_str!("console/demo.js")),
    ("bank.js", SCRIPT, include_str!("console/bank.js")),
    ("dom.js", SCRIPT, include_str!("console/dom.js")),
    ("format.js", SCRIPT, include_str!("console/format.js")),
    ("failure.js", SCRIPT, include_str!("console/failure.js")),
    ("ids.js", SCRIPT, include_str!("console/ids.js")),
    ("expiry.js", SCRIPT, include_str!("console/expiry.js")),
    ("days.js", SCRIPT, include_str!("console/days.js")),
    ("rights.js", SCRIPT, include_str!("console/rights.js")),
    ("refusal.js", SCRIPT, include_str!("console/refusal.js")),
    ("warnings.js", SCRIPT, include_str!("console/warnings.js")),
    ("lookup.js", SCRIPT, include_str!("console/lookup.js")),
    ("till.js", SCRIPT, include_str!("console/till.js")),
    ("search.js", SCRIPT, include_str!("console/search.js")),
    ("result.js", SCRIPT, include_str!("console/result.js")),
    ("task.js", SCRIPT, include_str!("console/task.js")),
    ("forms.js", SCRIPT, include_str!("console/forms.js")),
    ("list.js", SCRIPT, include_str!("console/list.js")),
    ("rows.js", SCRIPT, include_str!("console/rows.js")),
    ("menu.js", SCRIPT, include_str!("console/menu.js")),
    ("today.js", SCRIPT, include_str!("console/today.js")),
    ("attention.js", SCRIPT, include_str!("console/attention.js")),
    ("outstanding.js", SCRIPT, include_str!("console/outstanding.js")),
    ("sites.js", SCRIPT, include_str!("console/sites.js")),
    ("counter.js", SCRIPT, include_str!("console/counter.js")),
    ("counter/beep.js", SCRIPT, include_str!("console/counter/beep.js")),
    ("counter/cards.js", SCRIPT, include_str!("console/counter/cards.js")),
    ("counter/checks.js", SCRIPT, include_str!("console/counter/checks.js")),
    ("counter/closing.js", SCRIPT, include_str!("console/counter/closing.js")),
    ("counter/delivery.js", SCRIPT, include_str!("console/counter/delivery.js")),
    ("counter/driver.js", SCRIPT, include_str!("console/counter/driver.js")),
    ("counter/form.js", SCRIPT, include_str!("console/counter/form.js")),
    ("counter/issuing.js", SCRIPT, include_str!("console/counter/issuing.js")),
    ("counter/keypad.js", SCRIPT, include_str!("console/counter/keypad.js")),
    ("counter/machine.js", SCRIPT, include_str!("console/counter/machine.js")),
    ("counter/message.js", SCRIPT, include_str!("console/counter/message.js")),
    ("counter/orders.js", SCRIPT, include_str!("console/counter/orders.js")),
    ("counter/printer.js", SCRIPT, include_str!("console/counter/printer.js")),
    ("counter/receipt.js", SCRIPT, include_str!("console/counter/receipt.js")),
    ("counter/recovery.js", SCRIPT, include_str!("console/counter/recovery.js")),
    ("counter/refunded.js", SCRIPT, include_str!("console/counter/refunded.js")),
    ("counter/refunds.js", SCRIPT, include_str!("console/counter/refunds.js")),
    ("counter/repaid.js", SCRIPT, include_str!("console/counter/repaid.js")),
    ("counter/results.js", SCRIPT, include_str!("console/counter/results.js")),
    ("counter/scanner.js", SCRIPT, include_str!("console/counter/scanner.js")),
    ("counter/script.js", SCRIPT, include_str!("console/counter/script.js")),
    ("counter/storage.js", SCRIPT, include_str!("console/counter/storage.js")),
    ("counter/tabs.js", SCRIPT, include_str!("console/counter/tabs.js")),
    ("counter/takings.js", SCRIPT, include_str!("console/counter/takings.js")),
    ("counter/tasks.js", SCRIPT, include_str!("console/counter/tasks.js")),
    ("counter/view.js", SCRIPT, include_str!("console/counter/view.js")),
    ("accounts.js", SCRIPT, include_str!("console/accounts.js")),
    ("account.js", SCRIPT, include_str!("console/account.js")),
    ("statement.js", SCRIPT, include_str!("console/statement.js")),
    ("holds.js", SCRIPT, include_str!("console/holds.js")),
    ("schedule.js", SCRIPT, include_str!("console/schedule.js")),
    ("payments.js", SCRIPT, include_str!("console/payments.js")),
    ("payment.js", SCRIPT, include_str!("console/payment.js")),
    ("refund.js", SCRIPT, include_str!("console/refund.js")),
    ("report.js", SCRIPT, include_str!("console/report.js")),
    ("advances.js", SCRIPT, include_str!("console/advances.js")),
    ("turnover.js", SCRIPT, include_str!("console/turnover.js")),
    ("shops.js", SCRIPT, include_str!("console/shops.js")),
    ("customer.js", SCRIPT, include_str!("console/customer.js")),
    ("uuid.js", SCRIPT, include_str!("console/uuid.js")),
    ("watch.js", SCRIPT, include_str!("console/watch.js")),
    ("scene.js", SCRIPT, include_str!("console/scene.js")),
    ("rounds.js", SCRIPT, include_str!("console/rounds.js")),
    ("moments.js", SCRIPT, include_str!("console/moments.js")),
    ("blocks.js", SCRIPT, include_str!("console/blocks.js")),
    ("narration.js", SCRIPT, include_str!("console/narration.js")),
    ("player.js", SCRIPT, include_str!("console/player.js")),
    ("pay.js", SCRIPT, include_str!("console/pay.js")),
    ("outage.js", SCRIPT, include_str!("console/outage.js")),
    ("tour.js", SCRIPT, include_str!("console/tour.js")),
];

const INDEX: &str = "index.html";

const STYLE: &str = "text/css; charset=utf-8";

const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Allows the page to use only files and data of its own server, and forbids other pages to embed it.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Adds the routes of the page that `site` serves. In a demo, visitors can also kill nodes and cut links.
pub(super) fn routes(config: &mut ServiceConfig, site: NodeId, demo: Option<&DemoFront>) {
    // The name of a node has no character that means anything in HTML.
    let ports = demo.map_or_default(|demo| format!(" data-demo='{}'", serde_json::json!(demo.ports)));
    let body = format!("<body data-site=\"{site}\"{ports}>");
    for &(name, kind, text) in FILES {
        let plain = web::Bytes::from_static(text.as_bytes());
        let (path, for_site) = match name {
            INDEX => ("/".to_owned(), text.replacen("<body>", &body, 1).into()),
            _ => (format!("/page/{name}"), plain.clone()),
        };
        let serve = move |request: HttpRequest| {
            let text = if request.extensions().contains::<Unverified>() { &plain } else { &for_site };
            let mut response = HttpResponse::Ok();
            response.insert_header((CONTENT_SECURITY_POLICY, POLICY));
            std::future::ready(response.content_type(kind).body(text.clone()))
        };
        config.route(&path, web::get().to(serve));
    }

    config.route("/page/tour.json", web::get().to(tour)).route("/page/now.json", web::get().to(now));
    config.route("/page/site.json", web::get().to(own_site::get));
    // Browsers send `Origin` with a POST, so this shows whether a payment would pass the guard.
    config.route("/page/origin", web::post().to(async || web::Json(serde_json::json!({}))));
}

/// Returns true if the path is that of an embedded file.
pub(super) fn is_file(path: &str) -> bool {
    let name = path.strip_prefix("/page/").filter(|name| *name != INDEX);
    path == "/" || FILES.iter().any(|(file, ..)| Some(*file) == name)
}

async fn now(caller: HttpCaller, server_state: web::Data<ServerState>) -> Result<HttpResponse, Problem> {
    let (body, is_new) = server_state.now.get(&caller).await?;
    let mut response = HttpResponse::Ok().content_type("application/json").body(body);
    if is_new {
        response.extensions_mut().insert(HasAccountData);
    }
    Ok(response)
}

async fn tour(server_state: web::Data<ServerState>) -> Result<HttpResponse, Problem> {
    Ok(HttpResponse::Ok().content_type("application/json").body(server_state.tour.get().await?))
}
