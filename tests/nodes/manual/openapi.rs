//! The OpenAPI document agrees with the manual.

use std::io::{Seek as _, Write as _};
use std::path::Path;

use tokio::process::Command;

use crate::http::requests::{Http, bank};
use crate::manual::markdown::{page, user_pages};

#[tokio::test]
async fn the_openapi_document_allows_each_request_of_the_manual_and_lists_its_refusals() {
    let bank = bank(0, &["A"]).await;
    let (_, api) = Http::of(&bank, "A").await.get("/openapi.json").await;
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let pages = user_pages().into_iter().chain([root.join("README.md")]);
    let mut document = tempfile::tempfile().unwrap();
    write!(document, "{api}").unwrap();
    document.rewind().unwrap();
    let mut python = Command::new("python3");
    let output =
        python.arg(root.join("tests/nodes/manual/openapi.py")).args(pages).stdin(document).output().await.unwrap();
    let checked = String::from_utf8_lossy(&output.stdout).trim().parse::<usize>();
    assert!(checked.is_ok_and(|bodies| bodies >= 25), "{output:?}");

    let code = &api["components"]["schemas"]["Reason"]["properties"]["code"];
    assert!(code["type"] == "string" && code["enum"].is_null(), "later releases add codes: {code}");
    let mut listed: Vec<_> =
        code["x-extensible-enum"].as_array().unwrap().iter().map(|code| code.as_str().unwrap()).collect();
    let rows = page("docs/reference/codes.md").lines().map(|row| row.split(" | ").collect::<Vec<_>>());
    let refusals = rows.filter(|cells| cells.get(1).is_some_and(|outcomes| outcomes.starts_with("refused")));
    let mut described: Vec<_> = refusals.flat_map(|cells| cells[0].split('`').skip(1).step_by(2)).collect();
    listed.sort_unstable();
    described.sort_unstable();
    assert_eq!(listed, described);
    let parameters = api["paths"]["/v1/refunds"]["post"]["parameters"].as_array().unwrap();
    let [.., till, give_up, sent] = &parameters[..] else { panic!("{parameters:?}") };
    assert_eq!([&till["name"], &till["in"], &give_up["name"]], ["Paxbank-Till", "header", "give_up"]);
    assert_eq!(sent["name"], "Paxbank-Sent");
}
