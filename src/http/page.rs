//! The page for people at `/`. Its files are part of the program, and get all data from this server.

use actix_web::http::header::CONTENT_SECURITY_POLICY;
use actix_web::web::ServiceConfig;
use actix_web::{HttpMessage as _, HttpRequest, HttpResponse, web};

use super::callers::clients::HttpCaller;
use super::console::own_site;
use super::requests::answer::Problem;
use super::requests::guard::{HasAccountData, Unverified};
use super::{DemoFront, ServerState};
use crate::types::NodeId;

/// Name, media type and content of each file. The first one is served at `/`.
const FILES: &[(&str, &str, &str)] = &[
    (INDEX, "text/html; charset=utf-8", include_str!("page/index.html")),
    ("page.css", STYLE, include_str!("page/page.css")),
    ("counter.css", STYLE, include_str!("page/counter.css")),
    ("page.js", SCRIPT, include_str!("page/page.js")),
    ("ask.js", SCRIPT, include_str!("page/ask.js")),
    ("answers.js", SCRIPT, include_str!("page/answers.js")),
    ("wording.js", SCRIPT, include_str!("page/wording.js")),
    ("sales.js", SCRIPT, include_str!("page/sales.js")),
    ("comparison.js", SCRIPT, include_str!("page/comparison.js")),
    ("demo.js", SCRIPT, include_str!("page/demo.js")),
    ("bank.js", SCRIPT, include_str!("page/bank.js")),
    ("dom.js", SCRIPT, include_str!("page/dom.js")),
    ("format.js", SCRIPT, include_str!("page/format.js")),
    ("failure.js", SCRIPT, include_str!("page/failure.js")),
    ("ids.js", SCRIPT, include_str!("page/ids.js")),
    ("expiry.js", SCRIPT, include_str!("page/expiry.js")),
    ("days.js", SCRIPT, include_str!("page/days.js")),
    ("rights.js", SCRIPT, include_str!("page/rights.js")),
    ("refusal.js", SCRIPT, include_str!("page/refusal.js")),
    ("warnings.js", SCRIPT, include_str!("page/warnings.js")),
    ("lookup.js", SCRIPT, include_str!("page/lookup.js")),
    ("till.js", SCRIPT, include_str!("page/till.js")),
    ("search.js", SCRIPT, include_str!("page/search.js")),
    ("result.js", SCRIPT, include_str!("page/result.js")),
    ("task.js", SCRIPT, include_str!("page/task.js")),
    ("forms.js", SCRIPT, include_str!("page/forms.js")),
    ("list.js", SCRIPT, include_str!("page/list.js")),
    ("rows.js", SCRIPT, include_str!("page/rows.js")),
    ("menu.js", SCRIPT, include_str!("page/menu.js")),
    ("today.js", SCRIPT, include_str!("page/today.js")),
    ("attention.js", SCRIPT, include_str!("page/attention.js")),
    ("outstanding.js", SCRIPT, include_str!("page/outstanding.js")),
    ("sites.js", SCRIPT, include_str!("page/sites.js")),
    ("counter.js", SCRIPT, include_str!("page/counter.js")),
    ("counter/beep.js", SCRIPT, include_str!("page/counter/beep.js")),
    ("counter/cards.js", SCRIPT, include_str!("page/counter/cards.js")),
    ("counter/checks.js", SCRIPT, include_str!("page/counter/checks.js")),
    ("counter/closing.js", SCRIPT, include_str!("page/counter/closing.js")),
    ("counter/delivery.js", SCRIPT, include_str!("page/counter/delivery.js")),
    ("counter/driver.js", SCRIPT, include_str!("page/counter/driver.js")),
    ("counter/form.js", SCRIPT, include_str!("page/counter/form.js")),
    ("counter/issuing.js", SCRIPT, include_str!("page/counter/issuing.js")),
    ("counter/keypad.js", SCRIPT, include_str!("page/counter/keypad.js")),
    ("counter/machine.js", SCRIPT, include_str!("page/counter/machine.js")),
    ("counter/message.js", SCRIPT, include_str!("page/counter/message.js")),
    ("counter/orders.js", SCRIPT, include_str!("page/counter/orders.js")),
    ("counter/printer.js", SCRIPT, include_str!("page/counter/printer.js")),
    ("counter/receipt.js", SCRIPT, include_str!("page/counter/receipt.js")),
    ("counter/recovery.js", SCRIPT, include_str!("page/counter/recovery.js")),
    ("counter/refunded.js", SCRIPT, include_str!("page/counter/refunded.js")),
    ("counter/refunds.js", SCRIPT, include_str!("page/counter/refunds.js")),
    ("counter/results.js", SCRIPT, include_str!("page/counter/results.js")),
    ("counter/scanner.js", SCRIPT, include_str!("page/counter/scanner.js")),
    ("counter/script.js", SCRIPT, include_str!("page/counter/script.js")),
    ("counter/storage.js", SCRIPT, include_str!("page/counter/storage.js")),
    ("counter/tabs.js", SCRIPT, include_str!("page/counter/tabs.js")),
    ("counter/takings.js", SCRIPT, include_str!("page/counter/takings.js")),
    ("counter/tasks.js", SCRIPT, include_str!("page/counter/tasks.js")),
    ("counter/view.js", SCRIPT, include_str!("page/counter/view.js")),
    ("accounts.js", SCRIPT, include_str!("page/accounts.js")),
    ("account.js", SCRIPT, include_str!("page/account.js")),
    ("statement.js", SCRIPT, include_str!("page/statement.js")),
    ("holds.js", SCRIPT, include_str!("page/holds.js")),
    ("schedule.js", SCRIPT, include_str!("page/schedule.js")),
    ("payments.js", SCRIPT, include_str!("page/payments.js")),
    ("payment.js", SCRIPT, include_str!("page/payment.js")),
    ("refund.js", SCRIPT, include_str!("page/refund.js")),
    ("report.js", SCRIPT, include_str!("page/report.js")),
    ("advances.js", SCRIPT, include_str!("page/advances.js")),
    ("turnover.js", SCRIPT, include_str!("page/turnover.js")),
    ("shops.js", SCRIPT, include_str!("page/shops.js")),
    ("customer.js", SCRIPT, include_str!("page/customer.js")),
    ("uuid.js", SCRIPT, include_str!("page/uuid.js")),
    ("watch.js", SCRIPT, include_str!("page/watch.js")),
    ("scene.js", SCRIPT, include_str!("page/scene.js")),
    ("rounds.js", SCRIPT, include_str!("page/rounds.js")),
    ("moments.js", SCRIPT, include_str!("page/moments.js")),
    ("blocks.js", SCRIPT, include_str!("page/blocks.js")),
    ("narration.js", SCRIPT, include_str!("page/narration.js")),
    ("player.js", SCRIPT, include_str!("page/player.js")),
    ("pay.js", SCRIPT, include_str!("page/pay.js")),
    ("outage.js", SCRIPT, include_str!("page/outage.js")),
    ("tour.js", SCRIPT, include_str!("page/tour.js")),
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
