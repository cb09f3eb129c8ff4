//! The simple OpenAPI document, from which openapi-generator makes working clients for Go, Java, PHP and C#.
//!
//! It describes the same routes as the usual document, but has only one form for each value. The usual document cannot
//! change in this way, because released programs regenerate their clients from it.

use serde_json::{Map, Value, json};

use crate::http::requests::plain_text::{PLAIN_TEXT, TEXT_TYPES};

const SCHEMAS: &str = "#/components/schemas/";

/// Limits that only the node checks. A generated client would also apply them to responses, and so reject what a later
/// release allows. `uniqueItems` would turn the payers into a set, which has no order.
const LIMITS: [&str; 9] =
    ["maxItems", "maxLength", "maximum", "minItems", "minLength", "minimum", "pattern", "propertyNames", "uniqueItems"];

/// Derives the simple document from the usual one.
pub(super) fn simplify(usual: &Value) -> Value {
    let named = &usual["components"]["schemas"];
    let mut document = usual.clone();

    let mut bodies = Vec::new();
    for operation in children(&mut document["paths"]).flat_map(children) {
        for parameter in operation.get_mut("parameters").into_iter().flat_map(children) {
            simplify_parameter(parameter, named);
        }
        if let Some(content) = operation.pointer_mut("/responses/200/content") {
            offer_plain_text(content);
        }

        let body = schema_name(&operation["requestBody"]["content"]["application/json"]["schema"]);
        bodies.extend(body.map(str::to_owned));
    }

    // Only objects keep their names. Other schemas are copied to where they are used.
    let mut models: Map<String, Value> = named.as_object().cloned().unwrap_or_default();
    models.retain(|_, schema| is_model(schema));
    for (name, model) in &mut models {
        if matches!(name.as_str(), "Outcome" | "Outcomes") {
            allow_error(model, &named["Failed"]);
        }
        visit(model, &mut |schema| choose_one_form(schema, named));
        visit(model, &mut accept_later_values);
        if bodies.contains(name) {
            require_only_in_words(model);
        }
        visit(model, &mut mark_optional_fields);
    }
    document["components"]["schemas"] = models.into();

    // In Go, the constructor of `Payment` is `NewPayment`, so no schema can have that name.
    for body in &bodies {
        if let Some(subject) = body.strip_prefix("New") {
            rename(&mut document, body, &format!("{subject}Request"));
        }
    }

    // PHP and Java have a type of this name.
    rename(&mut document, "Float", "SiteFloat");
    document
}

fn is_model(schema: &Value) -> bool {
    ["properties", "allOf", "anyOf"].iter().any(|keyword| schema.get(keyword).is_some())
}

fn schema_name(reference: &Value) -> Option<&str> {
    reference["$ref"].as_str()?.strip_prefix(SCHEMAS)
}

/// Lets the model of an outcome also hold an error, which the status 504 can have in its place.
fn allow_error(model: &mut Value, failed: &Value) {
    remove(model, "required");
    fill_in(&mut model["properties"], &failed["properties"]);
}

/// Replaces alternatives by one of them, and the name of a plain value by its type.
fn choose_one_form(schema: &mut Value, named: &Value) {
    if let Some(target) = schema_name(schema).map(|name| &named[name]).filter(|target| !is_model(target)) {
        remove(schema, "$ref");
        fill_in(schema, target);
    }

    // The last form of a body is its short one, which has the same fields and requires none.
    if let Some(short) = remove(schema, "anyOf").as_ref().and_then(|forms| forms.as_array()?.last()) {
        fill_in(schema, short);
        remove(schema, "title");
    }

    // A list of accounts can also hold one account. The first form of an amount is the number.
    let forms = schema["oneOf"].as_array().cloned().unwrap_or_default();
    let list = forms.iter().find(|form| form["type"] == "array");
    if let Some(mut chosen) = list.or_else(|| forms.iter().find(|form| form["type"] != "null")).cloned() {
        choose_one_form(&mut chosen, named);

        // A choice between a model and null has no simpler form, and generators understand it.
        if schema_name(&chosen).is_none() {
            remove(schema, "oneOf");
            fill_in(schema, &chosen);
            if forms.iter().any(|form| form["type"] == "null") {
                schema["type"] = json!([chosen["type"], "null"]);
            }
        }
    }

    // An integer without a format would have 32 bits.
    if schema["type"] == "integer" || schema["type"][0] == "integer" {
        fill_in(schema, &json!({"format": "int64"}));
    }
}

/// Removes all that would make a client reject the response of a later release.
fn accept_later_values(schema: &mut Value) {
    for limit in LIMITS {
        remove(schema, limit);
    }

    // No option makes a C# client accept an unknown value of an enumeration, so these become strings.
    if let Some(Value::Array(values)) = remove(schema, "enum") {
        describe(schema, &format!("Known values: {}.", in_words(&values)));
        schema["x-extensible-enum"] = values.into();
    }
}

/// Moves the required fields of a body into its description.
///
/// A C# client that omits the fields which are not set would also omit the required arguments of its constructors.
fn require_only_in_words(body: &mut Value) {
    if let Some(Value::Array(fields)) = remove(body, "required") {
        describe(body, &format!("Required fields: {}.", in_words(&fields)));
    }
}

/// Lets a client leave out each optional number, flag and list.
///
/// Otherwise C# omits an amount of 0, which would refund a whole payment, and sends `"alone": false`, which would stop
/// a till from paying offline. Java would send empty lists. Only generators read this mark, so null stays invalid.
fn mark_optional_fields(model: &mut Value) {
    let required = model["required"].as_array().cloned().unwrap_or_default();
    for (name, field) in model.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten() {
        let is_optional = !required.iter().any(|required| required == name);
        if is_optional && matches!(field["type"].as_str(), Some("integer" | "boolean" | "array")) {
            field["x-nullable"] = true.into();
        }
    }
}

fn simplify_parameter(parameter: &mut Value, named: &Value) {
    // The generators for Java and C# cannot write `metadata[KEY]=VALUE`.
    if parameter["name"] == "metadata" {
        parameter["style"] = "form".into();
        parameter["schema"] = json!({"type": "array", "items": {"type": "string"}});
        parameter["description"] = "Only payments with all of these pairs, each written as `model=large`.".into();
    }
    visit(&mut parameter["schema"], &mut |schema| choose_one_form(schema, named));

    // PHP sends each default, but an offline node treats `wait=settled` differently from a request without it.
    if let Some(default) = remove(&mut parameter["schema"], "default") {
        let default = default.as_str().map_or_else(|| default.to_string(), str::to_owned);
        describe(parameter, &format!("Default: `{default}`."));
    }
}

/// Adds `text/plain` to the types of a response that is text, because Java would otherwise parse it as JSON.
///
/// The format `binary` would also work for Java, but would turn the string into a file in the other languages.
fn offer_plain_text(content: &mut Value) {
    if let Some(text) = TEXT_TYPES.into_iter().find_map(|name| content.get(name)).cloned() {
        content[PLAIN_TEXT] = text;
    }
}

/// Gives a schema another name, also in all references to it.
fn rename(document: &mut Value, old: &str, new: &str) {
    fn redirect(value: &mut Value, old: &str, new: &str) {
        if schema_name(value) == Some(old) {
            value["$ref"] = format!("{SCHEMAS}{new}").into();
        }
        for child in children(value) {
            redirect(child, old, new);
        }
    }

    let schemas = &mut document["components"]["schemas"];
    if let Some(schema) = remove(schemas, old) {
        schemas[new] = schema;
        redirect(document, old, new);
    }
}

/// Applies a change to a schema, and then to each schema within it.
fn visit(schema: &mut Value, change: &mut impl FnMut(&mut Value)) {
    change(schema);
    for (keyword, inner) in schema.as_object_mut().into_iter().flatten() {
        match keyword.as_str() {
            "properties" | "allOf" => children(inner).for_each(|child| visit(child, change)),
            "items" | "additionalProperties" if inner.is_object() => visit(inner, change),
            _ => {}
        }
    }
}

/// Returns the elements of an array, or the values of an object.
fn children(value: &mut Value) -> std::vec::IntoIter<&mut Value> {
    let children = match value {
        Value::Array(elements) => elements.iter_mut().collect(),
        Value::Object(fields) => fields.values_mut().collect(),
        _ => Vec::new(),
    };
    children.into_iter()
}

/// Copies those fields of `source` that `target` lacks.
fn fill_in(target: &mut Value, source: &Value) {
    for (key, value) in source.as_object().into_iter().flatten() {
        if target.get(key).is_none() {
            target[key] = value.clone();
        }
    }
}

fn remove(object: &mut Value, key: &str) -> Option<Value> {
    object.as_object_mut()?.remove(key)
}

/// Lists names for a description.
fn in_words(names: &[Value]) -> String {
    let names: Vec<&str> = names.iter().filter_map(Value::as_str).collect();
    format!("`{}`", names.join("`, `"))
}

/// Appends a sentence to a description.
fn describe(object: &mut Value, sentence: &str) {
    let description = format!("{} {sentence}", object["description"].as_str().unwrap_or_default());
    object["description"] = description.trim_start().into();
}
