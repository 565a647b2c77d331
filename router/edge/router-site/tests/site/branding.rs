//! The name, logo and accent in the web app's page, its manifest and link previews.

use super::{operator, outcome, set};
use base64::{Engine, engine::general_purpose::STANDARD};
use reqwest::Method;
use router_testkit::{harness::TestEdge, shop::Shop};
use serde_json::json;

/// The frame of a PNG file, around `filler` bytes.
fn png(width: u32, height: u32, filler: usize) -> Vec<u8> {
    let mut png = b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR".to_vec();
    png.extend([width, height].into_iter().flat_map(u32::to_be_bytes));
    png.extend(vec![0; filler]);
    png.extend(b"IEND\xae\x42\x60\x82");
    png
}

async fn download(edge: &TestEdge, path: &str) -> Vec<u8> {
    let response = edge.http.get(edge.url(path)).send().await.unwrap();
    assert_eq!(response.status(), 200, "{path}");
    response.bytes().await.unwrap().to_vec()
}

async fn text(edge: &TestEdge, path: &str) -> String {
    String::from_utf8(download(edge, path).await).unwrap()
}

#[tokio::test]
async fn pages_carry_the_name_as_text_and_link_the_theme() {
    let shop = Shop::new().await;
    let edge = &shop.edge;
    edge.live(&shop.seller, "jar").await;
    assert!(!text(edge, "/").await.contains(r#"name="site""#));
    set(&shop, json!({"name": "\"><b>Kiln", "accent": "#0A8048"})).await;

    let name = "&quot;&gt;&lt;b&gt;Kiln";
    for path in ["/", "/studio", "/a/jar", "/a/missing"] {
        let html = text(edge, path).await;
        assert!(!html.contains("<b>") && !html.contains("Rushroom"), "{path}: {html}");
        assert!(html.contains(r#"<meta name="site""#) && html.contains(r#"href="/themes/0a8048.css""#));
    }
    assert!(text(edge, "/").await.contains(&format!("<title>{name}</title>")));
    assert!(
        text(edge, "/a/jar")
            .await
            .contains(&format!(r#""og:site_name" content="{name}""#))
    );
    assert_eq!(edge.get("/manifest.webmanifest").await.1["name"], "\"><b>Kiln");
    assert!(text(edge, "/themes/0a8048.css").await.contains("--brand:#0a8048;"));
    assert_eq!(edge.get("/themes/green.css").await.0, 404);
}

#[tokio::test]
async fn the_logo_becomes_every_icon() {
    let shop = Shop::new().await;
    let (edge, logo) = (&shop.edge, png(512, 512, 200_000));
    let upload = json!({"png": STANDARD.encode(&logo)});
    let site = shop.ok(Method::PUT, "admin/site/logo", &operator(edge), upload).await;
    let url = site["logo_url"].as_str().unwrap();
    for path in [url, "/icon-192.png"] {
        assert!(download(edge, path).await == logo, "{path}");
    }
    assert!(
        text(edge, "/")
            .await
            .contains(&format!(r#"<link rel="icon" href="{url}""#))
    );
    let icons = json!([{"src": url, "sizes": "512x512", "type": "image/png"}]);
    assert_eq!(edge.get("/manifest.webmanifest").await.1["icons"], icons);

    shop.ok(Method::DELETE, "admin/site/logo", &operator(edge), json!({}))
        .await;
    assert!(text(edge, "/").await.contains("/favicon.svg"));
}

#[tokio::test]
async fn a_logo_must_be_a_small_square_png() {
    let shop = Shop::new().await;
    let operator = operator(&shop.edge);
    let truncated = png(512, 512, 100)[..60].to_vec();
    let svg = b"<svg xmlns='http://www.w3.org/2000/svg'/>".to_vec();
    let too_large = png(512, 512, 256 * 1024);
    for file in [
        truncated,
        svg,
        too_large,
        png(512, 256, 9),
        png(64, 64, 9),
        png(50_000, 50_000, 9),
    ] {
        let upload = json!({"png": STANDARD.encode(file)});
        assert_eq!(
            outcome(&shop, Method::PUT, "admin/site/logo", &operator, upload).await,
            "invalid"
        );
    }
    assert_eq!(shop.edge.get("/api/v1/site").await.1.get("logo_url"), None);
}

#[tokio::test]
async fn a_headline_stays_until_it_is_emptied() {
    let headline = json!({"en": "<b>Fresh from the kiln", "ko": ""});
    let shop = Shop::new().await;
    let (none, empty) = (json!(null), json!({"en": " ", "ko": ""}));
    for (sent, shown) in [(&headline, &headline), (&none, &headline), (&empty, &none)] {
        set(&shop, json!({"headline": sent})).await;
        assert_eq!(shop.edge.get("/api/v1/site").await.1["headline"], *shown);
        assert!(!text(&shop.edge, "/").await.contains("<b>"));
    }
}
