//! The web app manifest, without which iOS offers no push notifications.

use router_testkit::harness::TestEdge;
use serde_json::Value;

#[tokio::test]
async fn manifest_and_its_icons_are_served() {
    let kit = TestEdge::new().await;
    let page = kit.http.get(kit.url("/")).send().await.unwrap();
    let policy = page.headers()["content-security-policy"].to_str().unwrap().to_owned();
    // `manifest-src` falls back to `default-src`.
    assert!(policy.contains("default-src 'self'") && !policy.contains("manifest-src"));
    assert!(policy.contains("img-src 'self'"));
    let html = page.text().await.unwrap();
    assert!(html.contains(r#"<link rel="manifest" href="/manifest.webmanifest""#));

    let response = kit.http.get(kit.url("/manifest.webmanifest")).send().await.unwrap();
    assert_eq!(response.headers()["content-type"], "application/manifest+json");
    let manifest: Value = serde_json::from_str(&response.text().await.unwrap()).unwrap();
    assert_eq!(manifest["display"], "standalone");

    let mut sizes = Vec::new();
    for icon in manifest["icons"].as_array().unwrap() {
        let url = kit.url(icon["src"].as_str().unwrap());
        let response = kit.http.get(url).send().await.unwrap();
        assert_eq!(response.headers()["content-type"], "image/png");
        let png = response.bytes().await.unwrap();
        let ihdr_field = |at: usize| u32::from_be_bytes(png[at..at + 4].try_into().unwrap());
        let size = format!("{}x{}", ihdr_field(16), ihdr_field(20));
        assert_eq!(icon["sizes"], size.as_str());
        sizes.push(size);
    }
    assert_eq!(sizes, ["192x192", "512x512"]);
}
