//! The classification of all routes. A route is bounded and has sample requests, or it is exempt for a reason.

use std::collections::BTreeSet;

use paxos_banking::types::NodeId;

use super::counter::Counter;

/// The help of other sites without which a request cannot be served.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    Nothing,
    /// More of the card's funds than this site lends.
    Funds,
    /// The card's funds at all sites.
    AllFunds,
    /// The takings of a sale at another site.
    OtherSale,
    /// The decision of another site, which has the hold or is the home of the new account.
    Decision,
    /// No site can help, so the request is declined.
    Impossible,
}

/// A request of a till. [`Counter::prepare`] replaces each word in braces.
pub struct Sample {
    pub needs: Needs,
    pub path: &'static str,
    /// The fields of a POST request.
    pub fields: Option<&'static str>,
}

const fn get(needs: Needs, path: &'static str) -> Sample {
    Sample { needs, path, fields: None }
}

const fn post(needs: Needs, path: &'static str, fields: &'static str) -> Sample {
    Sample { needs, path, fields: Some(fields) }
}

/// A card has 50, and a site lends up to 20.
#[rustfmt::skip]
pub const SAMPLES: &[Sample] = {
    use Needs::{AllFunds, Decision, Funds, Impossible, Nothing, OtherSale};
    &[
        post(Nothing, "/v1/transfers", r#""from": "{card}", "to": "sales", "amount": 5, "reference": "{order}""#),
        post(Funds, "/v1/transfers", r#""from": "{card}", "to": "sales", "amount": 35, "reference": "{order}""#),
        post(Funds, "/v1/transfers", r#""from": "{card}", "to": "sales", "amount": 35, "up_to": true, "id": "{id}""#),
        post(Impossible, "/v1/transfers", r#""from": "{card}", "to": "sales", "amount": 90, "id": "{id}""#),
        post(Impossible, "/v1/transfers", r#""from": "{mistyped}", "to": "sales", "amount": 5, "id": "{id}""#),
        post(AllFunds, "/v1/transfers", r#""from": "{card}", "to": "cash", "all": true, "id": "{id}""#),
        post(Nothing, "/v1/transfers", r#""from": "cash", "to": "{card}", "amount": 5, "reference": "{order}""#),
        post(Nothing, "/v1/transfers", r#""from": "cash", "to": "{unsold}", "amount": 5, "open": true, "id": "{id}""#),
        post(Nothing, "/v1/transfers/{sale}/cancel", r#""from": "{card}""#),
        post(Nothing, "/v1/refunds", r#""of": "{sale}", "from": "{card}", "reference": "{order}""#),
        post(OtherSale, "/v1/refunds", r#""of": "{other_sale}", "from": "{card}", "reference": "{order}""#),
        post(Impossible, "/v1/refunds", r#""of": "mistyped", "from": "{card}", "reference": "{order}""#),

        post(Funds, "/v1/holds", r#""from": "{card}", "to": "sales", "amount": 10, "reference": "{order}""#),
        post(Nothing, "/v1/holds/{hold}/charge", r#""amount": 5"#),
        post(Nothing, "/v1/holds/{hold}/replace", r#""amount": 5"#),
        post(Nothing, "/v1/holds/{hold}/release", ""),
        post(Decision, "/v1/holds/{other_hold}/charge", r#""amount": 5"#),

        post(Nothing, "/v1/accounts", r#""account": "{unsold}""#),
        post(Decision, "/v1/accounts", r#""account": "{other_unsold}""#),
        post(Nothing, "/v1/accounts/{card}/state", r#""state": "frozen", "reference": "{order}""#),
        post(Nothing, "/v1/accounts/{card}/replace", r#""to": "{spare}""#),
        post(Nothing, "/v1/accounts/{card}/expiry", r#""never_expires": true"#),
        post(Nothing, "/v1/accounts/{spare}/refill", r#""from": "cash", "total": 60, "every": "day""#),

        get(Nothing, "/v1/accounts/{card}"),
        get(Nothing, "/v1/accounts/{card}?read=settled"),
        get(Impossible, "/v1/accounts/{mistyped}"),
        get(Nothing, "/v1/accounts/{card}/statement?unsettled=true"),
        get(Nothing, "/v1/accounts/{card}/entries"),
        get(Nothing, "/v1/accounts/{card}/holds"),
        get(Nothing, "/v1/accounts/{float}/debts"),
        get(Nothing, "/v1/accounts?prefix=card-1"),
        get(Nothing, "/v1/transfers/{sale}"),
        get(Nothing, "/v1/transfers?reference={order}"),
        get(Nothing, "/v1/payments?account={card}&unsettled=true"),
        get(Nothing, "/v1/payments/totals?account=sales&{today}"),
        get(Nothing, "/v1/report?contains=sales&unsettled=true&{today}"),
        get(Nothing, "/v1/turnover?account=sales&unsettled=true&{today}"),
        get(Nothing, "/v1/expiry"),
        get(Nothing, "/v1/rights"),

        get(Nothing, "/page/site.json"),
        post(Nothing, "/page/origin", ""),
    ]
};

/// The routes without a budget, by their reason.
pub const EXEMPT: &[(&str, &[&str])] = &[
    ("A batch can have thousands of payments, which several sites decide.", &["POST /v1/batches"]),
    ("A stream has no end.", &["GET /v1/events", "GET /v1/accounts/{account}/events"]),
    (
        "An export must be complete, and takes as long as its size demands.",
        &[
            "GET /v1/accounts.csv",
            "GET /v1/accounts/{account}/statement.csv",
            "GET /v1/payments.csv",
            "GET /v1/report.csv",
            "GET /v1/journal",
        ],
    ),
    (
        "An operator changes the whole bank, which needs a block.",
        &[
            "POST /v1/expiry",
            "POST /v1/members/voters",
            "POST /v1/members/{node}/add",
            "POST /v1/members/{node}/remove",
            "POST /v1/members/{node}/replace",
            "POST /v1/settlements",
            "POST /v1/supply",
            "POST /v1/upgrade",
        ],
    ),
    (
        "An operator inspects other nodes, and wants their own answers.",
        &[
            "GET /page/now.json",
            "GET /v1/blocks",
            "GET /v1/blocks/{height}",
            "GET /v1/members",
            "GET /v1/nodes/{node}/log",
            "GET /v1/nodes/{node}/messages",
            "GET /v1/status",
        ],
    ),
    (
        "The route describes this process, and asks no other site.",
        &[
            "GET /livez",
            "GET /metrics",
            "GET /openapi.json",
            "GET /page/tour.json",
            "GET /readyz",
            "GET /readyz/caught-up",
            "GET /readyz/caught-up-or-alone",
        ],
    ),
];

impl Sample {
    /// Returns the method and the path, as the OpenAPI document has them.
    pub fn route(&self) -> String {
        let method = if self.fields.is_some() { "POST" } else { "GET" };
        let parameter = if self.path.starts_with("/v1/accounts/") { "{account}" } else { "{id}" };

        let segments = self.path.split('?').next().unwrap().split('/');
        let segments: Vec<_> = segments.map(|text| if text.starts_with('{') { parameter } else { text }).collect();
        format!("{method} {}", segments.join("/"))
    }

    /// Returns the homes of the customers who make this request.
    pub fn homes(&self, counter: &Counter) -> Vec<NodeId> {
        let has_customer = ["{card}", "{mistyped}", "{sale}", "{hold}"].iter().any(|word| self.mentions(word));
        if has_customer { vec![counter.site, counter.other] } else { vec![counter.site] }
    }

    pub fn mentions(&self, word: &str) -> bool {
        self.path.contains(word) || self.fields.is_some_and(|fields| fields.contains(word))
    }
}

/// Returns the console's routes other than its files. The server cannot list its routes, so this reads their source.
pub fn of_console() -> BTreeSet<String> {
    let route = |call: &str| {
        let (path, rest) = call.trim_start().strip_prefix('"')?.split_once('"')?;
        let (method, _) = rest.split_once("web::")?.1.split_once('(')?;
        Some(format!("{} {path}", method.to_uppercase()))
    };
    include_str!("../../../src/http/console.rs").split(".route(").filter_map(route).collect()
}
