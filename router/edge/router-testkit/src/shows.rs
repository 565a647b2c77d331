//! Followers and live shows.

use crate::harness::{TestEdge, TestUser};
use reqwest::Method;
use serde_json::{Value, json};

/// Stores both records of a follow.
pub fn store_follow(kit: &TestEdge, follower: &str, seller: &TestUser) {
    kit.fake.put_record("follower", &seller.id, follower, &json!({}));
    kit.fake
        .put_record("following", follower, &seller.id, &json!({"since_ms": 1}));
}

/// Starts a show whose title is also the id of its lot.
pub async fn go_live(kit: &TestEdge, seller: &TestUser, title: &str) {
    kit.fake.run_jobs();
    let post = async |path: String, body: Value| {
        let (status, response) = kit.call(Method::POST, &path, Some(seller), body).await;
        assert!(status.is_success(), "{path}: {response}");
        response
    };
    let show = post("/api/v1/shows".into(), json!({"title": title})).await;
    let path = format!("/api/v1/shows/{}", show["id"].as_str().unwrap());
    kit.draft(seller, title).await;
    post(format!("{path}/lots"), json!({"auction": title})).await;
    post(format!("{path}/next"), json!({})).await;
}
