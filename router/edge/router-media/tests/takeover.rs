//! One broadcaster at a time, across edges.

use super::{
    gateway::{authorize, encoder_status, gateway_key, stream_key, with_gateway},
    hls::publish,
};
use reqwest::Method;
use router_testkit::harness::{TestEdge, TestUser, options, send_json};
use serde_json::{Value, json};

/// The offer's status, and its problem's code.
async fn offer(edge: &TestEdge, token: &str, query: &str) -> String {
    let request = edge.http.post(edge.url(&format!("/whip/tea?{query}")));
    let request = request.bearer_auth(token).header("content-type", "application/sdp");
    let (status, body) = send_json(request.body("v=0")).await;
    format!("{}{}", status.as_u16(), body["code"].as_str().unwrap_or_default())
}

async fn control(edge: &TestEdge, seller: &TestUser, action: &str) {
    let path = format!("/api/v1/auctions/tea/stream/{action}");
    let (status, body) = edge.call(Method::POST, &path, Some(seller), json!({})).await;
    assert_eq!(status, 204, "{body}");
}

async fn gateway_waits(edge: &TestEdge, key: &Value) -> bool {
    authorize(edge, "publish", "live/tea", gateway_key(key)).await.1["live"] == true
}

#[tokio::test]
async fn a_replaced_studio_is_refused_at_another_edge_also_after_its_successor_stopped() {
    let (here, seller) = with_gateway().await;
    let there = TestEdge::over(here.fake.clone(), options(), |ports| ports).await;
    let token = &seller.token;
    assert_eq!(offer(&here, token, "broadcast=1").await, "201");
    assert_eq!(offer(&there, token, "broadcast=1&age_ms=5000").await, "201");
    assert_eq!(offer(&there, token, "broadcast=2").await, "201");
    assert_eq!(offer(&here, token, "broadcast=1&age_ms=6000").await, "409replaced");
    assert_eq!(offer(&here, token, "broadcast=2&age_ms=1000").await, "201");
    control(&there, &seller, "stop").await;
    assert_eq!(offer(&here, token, "broadcast=1&age_ms=7000").await, "409replaced");
    assert_eq!(offer(&here, token, "broadcast=2&age_ms=2000").await, "409replaced");
    assert_eq!(offer(&here, token, "broadcast=3").await, "201");
}

#[tokio::test]
async fn a_replaced_key_is_refused_until_the_seller_allows_it() {
    let (edge, seller) = with_gateway().await;
    let key = stream_key(&edge, &seller, "tea").await;
    for (number, token) in (1..).zip([key["token"].as_str().unwrap(), gateway_key(&key)]) {
        assert_eq!(offer(&edge, token, "").await, "201");
        assert_eq!(offer(&edge, &seller.token, &format!("broadcast={number}")).await, "201");
        assert_eq!(offer(&edge, token, "").await, "409replaced");
        assert_eq!(offer(&edge, token, "broadcast=9").await, "409replaced");
        assert_eq!(gateway_waits(&edge, &key).await, token == gateway_key(&key));
        assert_eq!(encoder_status(&edge, &seller, "tea").await["has_stopped_keys"], true);
        control(&edge, &seller, "allow-keys").await;
        assert!(!gateway_waits(&edge, &key).await);
        assert_eq!(
            encoder_status(&edge, &seller, "tea").await.get("has_stopped_keys"),
            None
        );
        assert_eq!(offer(&edge, token, "").await, "201");
    }
}

#[tokio::test]
async fn two_encoders_with_one_key_change_places_once() {
    let (edge, seller) = with_gateway().await;
    let key = stream_key(&edge, &seller, "tea").await;
    let token = key["token"].as_str().unwrap();
    assert_eq!(offer(&edge, token, "").await, "201");
    publish(&edge, "tea", 2);
    assert_eq!(offer(&edge, token, "").await, "201");
    assert_eq!(offer(&edge, token, "").await, "409replaced");
}

#[tokio::test]
async fn a_refused_offer_replaces_nothing() {
    let (edge, seller) = with_gateway().await;
    assert_eq!(offer(&edge, &seller.token, "broadcast=1").await, "201");
    let request = edge.http.post(edge.url("/whip/tea?broadcast=2"));
    let request = request
        .bearer_auth(&seller.token)
        .header("content-type", "application/sdp");
    assert_eq!(send_json(request.body("no offer")).await.0, 400);
    assert_eq!(offer(&edge, &seller.token, "broadcast=1&age_ms=5000").await, "201");
}

#[tokio::test]
async fn stop_takes_down_a_stream_whose_source_is_unknown() {
    let (edge, seller) = with_gateway().await;
    let key = stream_key(&edge, &seller, "tea").await;
    publish(&edge, "tea", 2);
    assert!(gateway_waits(&edge, &key).await);
    control(&edge, &seller, "stop").await;
    assert!(!gateway_waits(&edge, &key).await);
    control(&edge, &seller, "stop").await;
}
