//! The operator's site: settings, branding, documents and the approval of sellers.

mod address_search;
mod branding;
mod fees;
mod identity;
mod payment_forms;
mod presets;
mod selling;
mod settings;
mod waiting_seller;

use auction::Rights;
use reqwest::Method;
use router_testkit::{
    harness::{TestEdge, TestUser},
    shop::Shop,
};
use serde_json::{Value, json};

fn operator(edge: &TestEdge) -> TestUser {
    edge.staff("olga", Rights::OPERATOR)
}

/// Reads the settings, replaces the fields of `changes`, and sends them back.
async fn try_set(shop: &Shop, changes: Value) -> (u16, Value) {
    let operator = operator(&shop.edge);
    let mut settings = shop.get("admin/site", &operator).await;
    for (name, value) in changes.as_object().unwrap() {
        settings[name] = value.clone();
    }
    shop.send(Method::PUT, "admin/site", &operator, settings).await
}

async fn set(shop: &Shop, changes: Value) {
    let (status, body) = try_set(shop, changes).await;
    assert_eq!(status, 200, "{body}");
}

/// Publishes the terms, and returns their version.
async fn publish_terms(shop: &Shop, text: &str) -> u64 {
    let (path, operator) = ("admin/site/documents/terms", operator(&shop.edge));
    let site = shop.ok(Method::PUT, path, &operator, json!({"ko": text})).await;
    site["documents"][0]["version"].as_u64().unwrap()
}

/// Sends a request, and returns `ok` or the problem's code.
async fn outcome(shop: &Shop, method: Method, path: &str, who: &TestUser, body: Value) -> String {
    let (_, body) = shop.send(method, path, who, body).await;
    body["code"].as_str().unwrap_or("ok").into()
}
