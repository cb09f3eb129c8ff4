//! Checks the OpenAPI documents for what breaks generated clients. `tests/campaigns/languages` runs such clients.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::http::requests::{Http, bank};

const SIMPLE: &str = "/openapi.json?simple=true";

const PHP_TYPES: [&str; 8] = ["Bool", "Float", "Int", "Mixed", "Never", "Object", "String", "Void"];

/// Returns a value and all values within it.
fn descendants(value: &Value) -> Vec<&Value> {
    let fields = value.as_object().into_iter().flat_map(|object| object.values());
    let children = fields.chain(value.as_array().into_iter().flatten());
    std::iter::once(value).chain(children.flat_map(descendants)).collect()
}

/// Returns the path, the method and the description of each operation.
fn operations(document: &Value) -> Vec<(&str, &str, &Value)> {
    let mut all = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            all.push((path.as_str(), method.as_str(), operation));
        }
    }
    all
}

fn parameters(operation: &Value) -> impl Iterator<Item = &Value> {
    operation["parameters"].as_array().into_iter().flatten()
}

/// Returns the path, the method and the names of the parameters of each operation.
fn signatures(document: &Value) -> Vec<Value> {
    let mut all = Vec::new();
    for (path, method, operation) in operations(document) {
        let names: Vec<_> = parameters(operation).map(|parameter| &parameter["name"]).collect();
        all.push(json!([path, method, names]));
    }
    all
}

fn has_type(schema: &Value, name: &str) -> bool {
    schema["type"] == name || schema["type"][0] == name
}

#[tokio::test]
async fn the_simple_document_has_nothing_that_breaks_a_generated_client() {
    let bank = bank(100, &["A"]).await;
    let (_, simple) = Http::of(&bank, "A").await.get(SIMPLE).await;
    let schemas = &simple["components"]["schemas"];

    for name in schemas.as_object().unwrap().keys() {
        assert!(schemas.get(format!("New{name}")).is_none(), "Go would declare New{name} twice");
        assert!(!PHP_TYPES.contains(&name.as_str()), "PHP cannot declare a class {name}");
    }
    for value in descendants(&simple) {
        if let Some(reference) = value["$ref"].as_str() {
            assert!(simple.pointer(&reference[1..]).is_some(), "{reference} is missing");
        }
        let forms = value["oneOf"].as_array().into_iter().flatten().filter(|form| form["type"] != "null");
        assert!(forms.count() <= 1 && value["anyOf"].is_null(), "Java cannot compile the alternatives of {value}");
        assert!(!has_type(value, "integer") || value["format"].is_string(), "{value} would have 32 bits");
        assert!(value["default"].is_null(), "PHP would send the default of {value}");
        assert_ne!(value["style"], "deepObject", "Java and C# cannot write {value}");
    }
    for value in descendants(schemas) {
        for keyword in ["enum", "pattern", "maximum", "uniqueItems"] {
            assert!(value[keyword].is_null(), "a client would apply `{keyword}` to responses: {value}");
        }
    }

    for body in ["PaymentRequest", "HoldRequest", "ChargeRequest", "RefundRequest"] {
        assert_eq!(schemas[body]["properties"]["amount"]["format"], "int64", "{body}");
        assert!(schemas[body]["required"].is_null(), "C# would not send the required fields of {body}");
    }
    let payment = &schemas["PaymentRequest"]["properties"];
    assert_eq!((&payment["from"]["type"], &payment["from"]["items"]["type"]), (&json!("array"), &json!("string")));
    assert_eq!(payment["alone"]["x-nullable"], true, "C# would always send false");

    let outcome = &schemas["Outcome"];
    assert!(outcome["required"].is_null() && outcome["properties"]["error"].is_object(), "504 can have an error");
}

#[tokio::test]
async fn the_usual_document_keeps_its_names_and_points_to_the_simple_one() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let (_, simple) = http.get(SIMPLE).await;
    let (_, usual) = http.get("/openapi.json").await;

    assert!(usual["info"]["description"].as_str().unwrap().contains(SIMPLE));
    assert!(usual["paths"]["/openapi.json"]["get"]["parameters"].is_null(), "released signatures stay");
    for path in ["/openapi.json?simple=false", "/openapi.json?version=2"] {
        assert_eq!(http.get(path).await.1, usual, "{path}");
    }

    let schemas = &usual["components"]["schemas"];
    assert_eq!(schemas["NewPayment"]["required"], json!(["from", "to"]));
    assert!(schemas["Units"]["oneOf"].is_array() && schemas["NextStep"]["enum"].is_array());
    assert_eq!(schemas["Balance"]["properties"]["refill"]["oneOf"][0]["type"], "null");
    let description = usual["paths"]["/v1/transfers"]["post"]["description"].as_str().unwrap();
    assert!(description.contains("repeat a POST"), "{description}");

    assert_eq!(signatures(&simple), signatures(&usual));

    let fields = |model: &Value| model["properties"].as_object().unwrap().keys().cloned().collect::<BTreeSet<_>>();
    assert_eq!(fields(&simple["components"]["schemas"]["PaymentRequest"]), fields(&schemas["NewPayment"]));
}

#[tokio::test]
async fn a_client_that_names_all_types_of_the_simple_document_gets_plain_text_and_others_keep_their_type() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let (_, simple) = http.get(SIMPLE).await;
    let type_for = async |path: &str, accept: &str| {
        let path = path.replace("{account}", "A");
        let target = format!("{path}?{}", if path.contains("accounts") { "" } else { "from_ms=0&to_ms=86400000" });
        let arguments = ["--fail", "--header", &format!("Accept: {accept}"), "--write-out", "\n%{content_type}"];
        let answer = String::from_utf8(http.curl(&target, &arguments).output().await.unwrap().stdout).unwrap();
        answer.lines().last().unwrap().split(';').next().unwrap().to_owned()
    };

    let mut texts = Vec::new();
    for (path, _, operation) in operations(&simple) {
        let content = operation["responses"]["200"]["content"].as_object().unwrap();
        let types: Vec<_> = content.keys().map(String::as_str).collect();
        let is_read_by_java = |name: &&str| ["application/json", "text/plain", "text/event-stream"].contains(name);
        let Some(own_type) = types.iter().copied().find(|name| !is_read_by_java(name)) else { continue };

        assert!(content.values().all(|form| form["schema"] == json!({"type": "string"})), "{path} stays a string");
        assert_eq!(type_for(path, &format!("{}, application/json", types.join(", "))).await, "text/plain", "{path}");
        for accept in ["application/json, text/plain, */*", "text/plain", &format!("{own_type},text/plain;q=0.5")] {
            assert_eq!(type_for(path, accept).await, own_type, "{path} for {accept}");
        }
        texts.push(path);
    }
    let statement = "/v1/accounts/{account}/statement.csv";
    assert_eq!(texts, ["/metrics", "/v1/accounts.csv", statement, "/v1/journal", "/v1/payments.csv", "/v1/report.csv"]);
}

#[tokio::test]
async fn an_unknown_path_is_shown() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;

    for (path, advice) in [("//v1/transfers", "final slash"), ("/v1/transfer", "/openapi.json")] {
        let (status, answer) = http.post(path, &json!({})).await;
        let message = answer["error"]["message"].as_str().unwrap();
        assert!(status == 404 && message.contains(path) && message.contains(advice), "{answer}");
    }
}

#[tokio::test]
async fn each_boolean_parameter_can_be_0_or_1() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let (_, usual) = http.get("/openapi.json").await;

    // The query is read before the body, so a request without a valid body shows whether its query was accepted.
    for (path, method, operation) in operations(&usual) {
        let path = path.replace("{account}", "A").replace("{id}", "01ARZ3NDEKTSV4RRFFQ69G5FAV");
        for flag in parameters(operation).filter(|parameter| has_type(&parameter["schema"], "boolean")) {
            for (value, is_valid) in [("0", true), ("1", true), ("2", false)] {
                let target = format!("{path}?{}={value}", flag["name"].as_str().unwrap());
                let arguments: &[&str] = if method == "post" { &["--json", "{}"] } else { &[] };
                let answer = http.curl(&target, arguments).output().await.unwrap().stdout;
                let answer = String::from_utf8_lossy(&answer);
                assert_eq!(!answer.contains("`true` or `false`"), is_valid, "{method} {target}: {answer}");
            }
        }
    }

    let order = json!({"from": "A", "to": "B", "amount": 1, "reference": "R-1", "id": "01JB64QKN3T6V2T8R5W7Y9ZC4G"});
    let (_, given_up) = http.post("/v1/transfers?give_up=1", &order).await;
    let (_, paid) = http.post("/v1/transfers?give_up=0", &json!({"from": "A", "to": "B", "amount": 1})).await;
    assert_eq!((&given_up["outcome"], &paid["outcome"]), (&json!("refused"), &json!("approved")));
}
