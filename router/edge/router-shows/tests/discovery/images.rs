//! A seller's photo and banner.

use super::{send, uncached_edge};
use archive::Archive;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use reqwest::Method;
use router::Ports;
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, options},
};
use serde_json::json;

/// A red 64 × 64 PNG.
fn png() -> Vec<u8> {
    let text = concat!(
        "iVBORw0KGgoAAAANSUhEUgAAAEAAAABACAIAAAAlC+aJAAAAS0lEQVR42u3PQQkAAAgAsetfWiP4FgYrsKZeS0BAQEBAQEBAQEBA",
        "QEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEDgsqnc8OJg6Ln3AAAAAElFTkSuQmCC"
    );
    STANDARD.decode(text).unwrap()
}

async fn upload(kit: &TestEdge, who: &TestUser, image: &str, bytes: Vec<u8>) -> u16 {
    let request = kit.http.put(kit.url(&format!("/api/v1/me/images/{image}")));
    let response = request.bearer_auth(&who.token).body(bytes).send().await.unwrap();
    response.status().as_u16()
}

async fn download(kit: &TestEdge, who: &TestUser, image: &str, etag: &str) -> reqwest::Response {
    let request = kit
        .http
        .get(kit.url(&format!("/api/v1/sellers/{}/images/{image}", who.id)));
    request.header("if-none-match", etag).send().await.unwrap()
}

/// The width and height in the frame header of a lossy WebP file (RFC 6386, section 9.1).
fn dimensions(webp: &[u8]) -> [u16; 2] {
    assert_eq!(&webp[8..16], b"WEBPVP8 ");
    [26, 28].map(|at| u16::from_le_bytes([webp[at], webp[at + 1]]) & 0x3fff)
}

#[tokio::test]
async fn an_image_is_cropped_served_exported_and_removed() {
    let home = tempfile::tempdir().unwrap();
    let archive = Some(Archive::embedded(home.path()).unwrap());
    let kit = TestEdge::with_ports(options(), |ports| Ports { archive, ..ports }).await;
    let sue = kit.member("sue");
    for (image, size) in [("photo", [256, 256]), ("banner", [1_280, 320])] {
        assert_eq!(download(&kit, &sue, image, "none").await.status(), 204);
        assert_eq!(upload(&kit, &sue, image, png()).await, 204);
        let response = download(&kit, &sue, image, "none").await;
        assert_eq!(response.headers()["content-type"], "image/webp");
        let etag = response.headers()["etag"].to_str().unwrap().to_owned();
        assert_eq!(dimensions(&response.bytes().await.unwrap()), size);
        assert_eq!(download(&kit, &sue, image, &etag).await.status(), 304);
    }
    let (_, export) = kit.call(Method::GET, "/api/v1/me/export", Some(&sue), json!({})).await;
    let exported = export["images"]["banner"].as_str().unwrap();
    assert!(exported.starts_with("data:image/webp;base64,UklGR"), "{exported}");
    let (status, _) = kit
        .call(Method::DELETE, "/api/v1/me/images/photo", Some(&sue), json!({}))
        .await;
    assert_eq!(status, 204);
    assert_eq!(download(&kit, &sue, "photo", "none").await.status(), 204);
    assert_eq!(download(&kit, &sue, "banner", "none").await.status(), 200);
}

#[tokio::test]
async fn erasing_the_account_deletes_its_images() {
    let kit = uncached_edge(Fake::new()).await;
    let sue = kit.member("sue");
    assert_eq!(upload(&kit, &sue, "photo", png()).await, 204);
    send(&kit, &sue, Method::DELETE, "/me", json!({})).await;
    assert_eq!(download(&kit, &sue, "photo", "none").await.status(), 204);
}

#[tokio::test]
async fn a_bad_upload_is_refused_and_keeps_the_image() {
    let kit = TestEdge::new().await;
    let sue = kit.member("sue");
    assert_eq!(upload(&kit, &sue, "photo", png()).await, 204);
    for (image, bytes, status) in [
        ("photo", b"<svg xmlns='http://www.w3.org/2000/svg'/>".to_vec(), 415),
        ("photo", Vec::new(), 415),
        ("photo", png()[..60].to_vec(), 422),
        ("logo", png(), 404),
    ] {
        assert_eq!(upload(&kit, &sue, image, bytes).await, status);
    }
    assert_eq!(download(&kit, &sue, "photo", "none").await.status(), 200);
}

#[tokio::test]
async fn the_home_page_names_the_sellers_without_a_photo() {
    let kit = uncached_edge(Fake::new()).await;
    let sue = kit.seller("sue");
    let tom = kit.seller("tom");
    assert_eq!(upload(&kit, &sue, "photo", png()).await, 204);
    for (seller, lot) in [(&sue, "jar"), (&tom, "cup"), (&tom, "bowl")] {
        kit.live(seller, lot).await;
    }
    // The page does not wait for a slow lookup.
    let mut listed = json!(null);
    while listed.is_null() {
        listed = kit.get("/api/v1/home").await.1["sellers_without_photo"].take();
    }
    assert_eq!(listed, json!([tom.id]));
}
