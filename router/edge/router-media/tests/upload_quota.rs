//! The quota of uploaded bytes per seller, and what an upload does to pre-bids.

use futures_util::future::join_all;
use media_store::{MediaStore, VIDEO_BYTES_MAX};
use object_store::{memory::InMemory, path::Path};
use reqwest::Method;
use router::Ports;
use router_testkit::{
    fake::Fake,
    harness::{SiteOptions, TestEdge, TestUser, options, send_json, site_options},
};
use serde_json::{Value, json};
use std::sync::Arc;

fn quota_of(bytes: u64) -> SiteOptions {
    let mut options = site_options();
    options.orders.upload_quota_bytes = bytes;
    options
}

/// An edge, and a seller with the draft `tea`.
async fn start(fake: Fake, options: impl Into<SiteOptions>) -> (TestEdge, TestUser) {
    let media_store = Some(MediaStore::new(Arc::new(InMemory::new()), Path::default(), None, true));
    let edge = TestEdge::over(fake, options, |ports| Ports { media_store, ..ports }).await;
    let seller = edge.guest("seller").await;
    edge.draft(&seller, "tea").await;
    (edge, seller)
}

/// Returns the upload's path, or the problem.
async fn create(edge: &TestEdge, seller: &TestUser, lot: &str, bytes: u64) -> Result<String, Value> {
    let request = edge.http.post(edge.url(&format!("/api/v1/auctions/{lot}/media")));
    let request = request.bearer_auth(&seller.token).header("upload-length", bytes);
    let response = request.send().await.unwrap();
    if response.status() != 201 {
        return Err(response.json().await.unwrap());
    }
    Ok(response.headers()["location"].to_str().unwrap().to_owned())
}

#[tokio::test]
async fn concurrent_uploads_cannot_exceed_one_sellers_quota() {
    let (edge, seller) = start(Fake::new(), quota_of(1_000)).await;
    let results = join_all((0..5).map(|_| create(&edge, &seller, "tea", 300))).await;
    let refusals: Vec<Value> = results.into_iter().filter_map(Result::err).collect();
    assert_eq!(refusals.len(), 2);
    for problem in refusals {
        assert_eq!(problem["code"], "upload_quota");
        assert!(
            problem["detail"].as_str().unwrap().contains("100 are left"),
            "{problem}"
        );
    }
    let other = edge.guest("seller").await;
    edge.draft(&other, "jar").await;
    create(&edge, &other, "jar", 1_000).await.unwrap();
    edge.fake.skip_wall_time(30 * 86_400_000);
    create(&edge, &seller, "tea", 1_000).await.unwrap();
}

#[tokio::test]
async fn a_cancelled_or_unsupported_upload_is_refunded() {
    let (edge, seller) = start(Fake::new(), quota_of(1_000)).await;
    let upload = create(&edge, &seller, "tea", 1_000).await.unwrap();
    let cancel = edge.http.delete(edge.url(&upload)).bearer_auth(&seller.token);
    assert_eq!(send_json(cancel).await.0, 204);

    let upload = create(&edge, &seller, "tea", 1_000).await.unwrap();
    let text = edge.http.patch(edge.url(&upload)).bearer_auth(&seller.token);
    let text = text.header("content-type", "application/offset+octet-stream");
    let text = text.header("upload-offset", "0").body("a".repeat(1_000));
    assert_eq!(send_json(text).await.0, 415);

    create(&edge, &seller, "tea", 1_000).await.unwrap();
    create(&edge, &seller, "tea", 1).await.unwrap_err();
}

/// A request can list the chunks just before the worker deletes them, and then read no image from them.
#[tokio::test]
async fn a_registered_upload_is_not_judged_by_its_chunks_again() {
    let store = MediaStore::new(Arc::new(InMemory::new()), Path::default(), None, true);
    let media_store = Some(store.clone());
    let edge = TestEdge::over(Fake::new(), options(), |ports| Ports { media_store, ..ports }).await;
    let seller = edge.guest("seller").await;
    edge.draft(&seller, "tea").await;
    let upload = create(&edge, &seller, "tea", 100).await.unwrap();
    for start in [&b"\x89PNG\r\n\x1a\n"[..], b""] {
        store.delete_chunks(upload.rsplit('/').next().unwrap()).await.unwrap();
        let mut body = start.to_vec();
        body.resize(100, 0);
        let chunk = edge.http.patch(edge.url(&upload)).bearer_auth(&seller.token);
        let chunk = chunk.header("content-type", "application/offset+octet-stream");
        assert_eq!(send_json(chunk.header("upload-offset", "0").body(body)).await.0, 204);
        let offset = edge.http.head(edge.url(&upload)).bearer_auth(&seller.token);
        assert_eq!(offset.send().await.unwrap().headers()["upload-offset"], "100");
    }
}

#[tokio::test]
async fn the_default_quota_is_one_tebibyte() {
    let (edge, seller) = start(Fake::new(), options()).await;
    for _ in 0..(1_u64 << 40) / VIDEO_BYTES_MAX {
        create(&edge, &seller, "tea", VIDEO_BYTES_MAX).await.unwrap();
    }
    let problem = create(&edge, &seller, "tea", 1).await.unwrap_err();
    assert_eq!(problem["code"], "upload_quota");
}

#[tokio::test]
async fn there_is_no_quota_if_it_is_zero() {
    let (edge, seller) = start(Fake::new(), quota_of(0)).await;
    create(&edge, &seller, "tea", 2_000).await.unwrap();
}

#[tokio::test]
async fn a_complete_upload_discards_the_pre_bids_of_a_scheduled_auction() {
    let (edge, seller) = start(Fake::new(), options()).await;
    let (ann, path) = (edge.member("ann"), "/api/v1/auctions/tea/pre-bid");
    let time = json!({"start_at_ms": 4_102_444_800_000_u64});
    edge.call(Method::POST, "/api/v1/auctions/tea/schedule", Some(&seller), time)
        .await;
    edge.call(Method::PUT, path, Some(&ann), json!({"amount": 2_000})).await;
    let upload = create(&edge, &seller, "tea", 100).await.unwrap();
    assert_eq!(
        edge.call(Method::GET, path, Some(&ann), json!({})).await.1["amount"],
        2_000
    );

    let mut png = b"\x89PNG\r\n\x1a\n".to_vec();
    png.resize(100, 0);
    let chunk = edge.http.patch(edge.url(&upload)).bearer_auth(&seller.token);
    let chunk = chunk.header("content-type", "application/offset+octet-stream");
    assert_eq!(send_json(chunk.header("upload-offset", "0").body(png)).await.0, 204);
    assert_eq!(
        edge.call(Method::GET, path, Some(&ann), json!({})).await.1,
        json!({"amount": null})
    );
}
