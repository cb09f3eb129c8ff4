//! The OpenAPI document. It is generated from the handlers, so that it cannot differ from them.

mod simple;

use std::collections::BTreeMap;
use std::sync::OnceLock;

use actix_web::{App, HttpRequest, HttpResponse, get, web};
use serde_json::{Value, json};
use utoipa::IntoParams as _;
use utoipa::openapi::path::{Parameter, PathItem};
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{InfoBuilder, Object, OneOfBuilder, OpenApi, RefOr, Required, Schema};
use utoipa_actix_web::AppExt as _;

use super::callers::till::TillHeader;
use super::orders::hold_ends::HoldAccounts;
use super::requests::answer::{Failed, Problem};
use super::requests::waiting::SentHeader;
use crate::output::json::Code;
use crate::types::text::brief;

/// Schemas that no handler names.
#[derive(utoipa::OpenApi)]
#[openapi(components(schemas(Failed, HoldAccounts)))]
struct Rest;

/// Parameters that a route got after its first release, by its path. Generated clients take parameters by their
/// position, so these follow all others, in this order.
const LATER_PARAMETERS: [(&str, &[&str]); 8] = [
    ("/v1/accounts", &["wait", "contains", "state", "seen", "expires_before_ms"]),
    ("/v1/accounts.csv", &["expires_before_ms"]),
    ("/v1/accounts/{account}/entries", &["unsettled"]),
    ("/v1/accounts/{account}/statement", &["unsettled"]),
    ("/v1/payments", &["unsettled", "accounts"]),
    ("/v1/payments.csv", &["accounts"]),
    ("/v1/report", &["site", "contains", "moved"]),
    ("/v1/report.csv", &["site", "contains", "moved"]),
];

/// The beginnings of the paths for which the header `Paxbank-Till` counts.
const TILL_PATHS: [&str; 7] =
    ["/v1/accounts", "/v1/batches", "/v1/holds", "/v1/payments", "/v1/refunds", "/v1/transfers", "/v1/turnover"];

/// Ends the description of each operation that moves or holds money.
const REFERENCE_ADVICE: &str = "HTTP libraries and proxies may silently repeat a POST, so each order needs a \
    `reference`, an `id` or an `Idempotency-Key`, or gets status 400. Only the end of a hold needs none, because a \
    repetition is then refused with `not_held`.";

/// Returns the document for all routes.
pub(super) fn document() -> OpenApi {
    let app = App::new().into_utoipa_app().openapi(<Rest as utoipa::OpenApi>::openapi());
    let (_, mut api) = app.configure(super::routes).split_for_parts();
    api.info = InfoBuilder::new()
        .title("paxbank")
        .version(env!("CARGO_PKG_VERSION"))
        .description(Some(
            "A distributed ledger that keeps accepting payments while a site is offline. Any node accepts any \
             request, and forwards it to the account's home site. Responses give each amount both as a number and as \
             a string, because JavaScript rounds numbers above 2^53, and requests may use either form. A till \
             identifies its site with its token, or with the Paxbank-Till header. Every outcome and error has a \
             next_step, and a successful read has it in the Paxbank-Next-Step header unless it is final. \
             HTTP libraries and proxies may silently repeat a POST, so every payment needs a reference, an id or an \
             Idempotency-Key. To generate a client for Go, Java, PHP or C#, use the simpler document at \
             /openapi.json?simple=true.",
        ))
        .build();

    // Generated clients take parameters by their position, so those of later releases must come last.
    for (path, later) in LATER_PARAMETERS {
        let operations = api.paths.paths.get_mut(path).into_iter().flat_map(|item| [&mut item.get, &mut item.post]);
        for parameters in operations.flatten().filter_map(|operation| operation.parameters.as_mut()) {
            parameters.sort_by_key(|parameter| later.iter().position(|name| name_of(parameter) == *name));
        }
    }

    // For the same reason, the header follows them, and the parameters of still later releases follow the header.
    let items = api.paths.paths.iter_mut().filter(|(path, _)| TILL_PATHS.iter().any(|first| path.starts_with(first)));
    for operation in items.flat_map(|(_, item)| [&mut item.get, &mut item.post]).flatten() {
        let parameters = operation.parameters.get_or_insert_default();
        parameters.extend(TillHeader::into_params(|| None).into_iter().map(RefOr::T));
        parameters.sort_by_key(|parameter| matches!(name_of(parameter), "give_up" | "metadata" | "metadata_columns"));
        if parameters.iter().any(|parameter| name_of(parameter) == "give_up") {
            parameters.extend(SentHeader::into_params(|| None).into_iter().map(RefOr::T));
            let paragraphs = operation.description.as_deref().into_iter().chain([REFERENCE_ADVICE]);
            operation.description = Some(paragraphs.collect::<Vec<_>>().join("\n\n"));
        }
    }

    let operations = api.paths.paths.values_mut().flat_map(|item| [&mut item.get, &mut item.post]).flatten();
    operations.filter_map(|operation| operation.parameters.as_mut()).flatten().for_each(merge_default);

    let release = api.paths.paths.get_mut("/v1/holds/{id}/release").and_then(|item| item.post.as_mut());
    if let Some(RefOr::T(body)) = release.and_then(|operation| operation.request_body.as_mut()) {
        body.required = Some(Required::False);
    }

    // Generated clients rely on each of these schemas being one object. The merged parts are then removed.
    let schemas = &mut api.components.get_or_insert_default().schemas;
    for name in ["Balance", "Entry", "Hold", "ListedAccount", "ListedPayment", "Outcome", "Payment"] {
        let whole = schemas.get(name).and_then(|schema| as_one_object(schema, schemas));
        schemas.extend(whole.map(|whole| (name.to_owned(), whole)));
    }
    schemas.remove("AccountSchedule");
    schemas.remove("Details");
    schemas.remove("Parties");
    schemas.values_mut().for_each(put_null_first);

    let bearer = SecurityScheme::Http(Http::builder().scheme(HttpAuthScheme::Bearer).build());
    api.components.get_or_insert_default().add_security_scheme("token", bearer);
    // Without an access file, no token is needed.
    api.security = Some(vec![SecurityRequirement::default(), SecurityRequirement::new("token", [""; 0])]);
    api
}

fn name_of(parameter: &RefOr<Parameter>) -> &str {
    match parameter {
        RefOr::T(parameter) => &parameter.name,
        RefOr::Ref(reference) => &reference.ref_location,
    }
}

/// Puts the default of a parameter beside its list of values. utoipa adds it as a second schema of the type `object`,
/// so that no value would fit both.
fn merge_default(parameter: &mut RefOr<Parameter>) {
    if let RefOr::T(Parameter { schema: Some(RefOr::T(schema)), .. }) = parameter
        && let Schema::AllOf(both) = schema
        && let [values, RefOr::T(Schema::Object(extra))] = &both.items[..]
    {
        *schema = Schema::OneOf(OneOfBuilder::new().item(values.clone()).default(extra.default.clone()).build());
    }
}

/// Makes `null` the first form of each optional field, because generators number the forms by their position.
fn put_null_first(schema: &mut RefOr<Schema>) {
    let RefOr::T(schema) = schema else { return };
    match schema {
        Schema::Object(object) => object.properties.values_mut().for_each(put_null_first),
        Schema::AllOf(all_of) => all_of.items.iter_mut().for_each(put_null_first),
        Schema::AnyOf(forms) => forms.items.iter_mut().for_each(put_null_first),
        Schema::OneOf(forms) => forms.items.sort_by_key(|form| json!(form)["type"] != "null"),
        _ => {}
    }
}

/// Merges a schema that consists of several types into one object. The document has always had it as one object, on
/// which generated clients rely.
fn as_one_object(schema: &RefOr<Schema>, schemas: &BTreeMap<String, RefOr<Schema>>) -> Option<RefOr<Schema>> {
    let RefOr::T(Schema::AllOf(all_of)) = schema else { return None };
    let mut whole = Object::new();
    whole.description.clone_from(&all_of.description);
    for item in &all_of.items {
        let item = match item {
            RefOr::Ref(named) => schemas.get(named.ref_location.rsplit('/').next()?)?,
            item => item,
        };
        let RefOr::T(Schema::Object(item)) = item else { return None };
        whole.properties.extend(item.properties.clone());
        whole.required.extend(item.required.iter().cloned());
    }
    Some(Schema::Object(whole).into())
}

/// Returns this OpenAPI document, from which clients can be generated.
///
/// With `?simple=true`, returns a simpler form of it, from which openapi-generator makes clients for Go, Java, PHP
/// and C#.
#[utoipa::path(tag = "nodes", responses((status = 200, description = "This document.", body = Object)))]
#[get("/openapi.json")]
pub(super) async fn get_document(request: HttpRequest, api: web::Data<OpenApi>) -> HttpResponse {
    static SIMPLE: OnceLock<Value> = OnceLock::new();

    // The parameter is not declared, because that would change the signature of this operation in generated clients.
    // Other parameters have always been ignored here.
    let is_simple = request.query_string().split('&').any(|pair| matches!(pair, "simple" | "simple=true" | "simple=1"));
    match is_simple {
        true => HttpResponse::Ok().json(SIMPLE.get_or_init(|| simple::simplify(&json!(api.get_ref())))),
        false => HttpResponse::Ok().json(&**api),
    }
}

/// Rejects a request that no route matches.
pub(super) async fn reject_unmatched(request: HttpRequest, api: web::Data<OpenApi>) -> Result<HttpResponse, Problem> {
    let path = request.path();
    let there: Vec<&str> = api
        .paths
        .paths
        .iter()
        .filter(|(known, _)| matches_route(known, path))
        .flat_map(|(_, item)| methods(item))
        .collect();
    Err(match there.is_empty() {
        true => Problem::not_found(Code::PATH, unknown_path(path)),
        false => Problem::method(there.join(", ")),
    })
}

fn unknown_path(path: &str) -> String {
    let advice = match path.starts_with("//") {
        true => "Remove the final slash from the node's address.",
        false => "/openapi.json lists all paths.",
    };
    format!("Unknown path: \"{}\". {advice}", brief(path, 200))
}

fn matches_route(known: &str, path: &str) -> bool {
    known.split('/').count() == path.split('/').count()
        && known
            .split('/')
            .zip(path.split('/'))
            .all(|(known, segment)| known == segment || (known.starts_with('{') && !segment.is_empty()))
}

fn methods(item: &PathItem) -> impl Iterator<Item = &'static str> {
    let methods = [("GET, HEAD", &item.get), ("POST", &item.post)];
    methods.into_iter().filter(|(_, there)| there.is_some()).map(|(name, _)| name)
}
