//! Finding things: the search of shows and queued lots, reminders, and sellers' images.

mod images;
mod reminders;
mod schedule;
mod show_search;

use reqwest::Method;
use router::Options;
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, item, options},
};
use serde_json::{Value, json};

/// 2100-01-01, so that a show stays upcoming.
const START_AT_MS: u64 = 4_102_444_800_000;

/// An edge that caches no list and runs its jobs.
async fn uncached_edge(fake: Fake) -> TestEdge {
    fake.run_jobs();
    let options = Options {
        list_cache_ms: 0,
        ..options()
    };
    TestEdge::over(fake, options, |ports| ports).await
}

/// Sends a request that must succeed, and waits for the jobs that it causes.
async fn send(kit: &TestEdge, who: &TestUser, method: Method, path: &str, body: Value) -> Value {
    let (status, reply) = kit.call(method, &format!("/api/v1{path}"), Some(who), body).await;
    assert!(status.is_success(), "{path}: {reply}");
    kit.fake.finish_jobs().await;
    reply
}

async fn create_draft(kit: &TestEdge, who: &TestUser, (id, title, description): (&str, &str, &str)) {
    let mut draft = item(id);
    draft["title"] = json!(title);
    draft["description"] = json!(description);
    send(kit, who, Method::POST, "/auctions", draft).await;
}

/// Creates a show with lots of these ids, titles and descriptions. Returns its path below `/api/v1`.
async fn create_show(kit: &TestEdge, who: &TestUser, details: Value, lots: &[(&str, &str, &str)]) -> String {
    let show = send(kit, who, Method::POST, "/shows", details).await;
    let path = format!("/shows/{}", show["id"].as_str().unwrap());
    for lot in lots {
        create_draft(kit, who, *lot).await;
        send(
            kit,
            who,
            Method::POST,
            &format!("{path}/lots"),
            json!({"auction": lot.0}),
        )
        .await;
    }
    path
}

/// One text field of each element of a list, joined by commas.
fn column(list: &Value, field: &str) -> String {
    let values = list.as_array().unwrap().iter().map(|row| row[field].as_str().unwrap());
    values.collect::<Vec<_>>().join(",")
}
