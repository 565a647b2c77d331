//! AVIF, WebP and JPEG negotiation, and cache validation of item images.

use auction::{Actor, Id, Rights};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use marketplace::item_media::{MediaAction, MediaCommand};
use media_store::MediaStore;
use object_store::{memory::InMemory, path::Path};
use router::Ports;
use router_testkit::{
    fake::media::NOW_MS,
    harness::{TestEdge, options},
};
use serde_json::json;
use std::sync::Arc;

/// Returns the status, the content type and whether the response is immutable.
async fn got(kit: &TestEdge, path: &str, accept: &str) -> (u16, String, bool) {
    let asked = kit.http.get(kit.url(&format!("/item-media/tea/{path}")));
    let answer = asked.header("accept", accept).send().await.unwrap();
    let text = |name: &str| answer.headers()[name].to_str().unwrap().to_owned();
    let keep = answer.headers().contains_key("cache-control") && text("cache-control").contains("immutable");
    (answer.status().as_u16(), text("content-type"), keep)
}

/// An edge with the live auction `tea`, whose image `photo` is ready in one width, but has no files yet.
async fn edge_with_photo() -> (TestEdge, MediaStore) {
    let store = MediaStore::new(Arc::new(InMemory::new()), Path::default(), None, true);
    let goods = Some(store.clone());
    let kit = TestEdge::with_ports(options(), |ports| Ports {
        media_store: goods,
        ..ports
    })
    .await;
    let sue = kit.guest("seller").await;
    kit.live(&sue, "tea").await;
    kit.fake.media.add_claimed("tea", "photo", 1);
    let ready = MediaCommand {
        auction: Id::parse("tea").unwrap(),
        actor: Actor {
            id: Id::parse("system").unwrap(),
            rights: Rights::SYSTEM,
        },
        now_ms: NOW_MS,
        action: MediaAction::Complete {
            id: Id::parse("photo").unwrap(),
            node: 1,
            detail: json!({"w": 320, "h": 200, "sizes": [320], "blur": ""}).to_string(),
        },
    };
    kit.fake.media.apply(ready, |_| None).unwrap();
    (kit, store)
}

#[tokio::test]
async fn avif_falls_back_to_webp_until_it_exists() {
    let (kit, store) = edge_with_photo().await;
    let both = "image/avif,image/webp,*/*;q=0.8";
    let (avif, webp) = ("image/avif", "image/webp");
    // file added | path | Accept | status, content type, immutable
    for (there, path, accept, response) in [
        ("w320.webp", "photo/w320.webp", both, (200, webp, true)),
        ("w320.webp", "photo/w320.avif", both, (200, webp, false)),
        ("w320.webp", "cover", both, (200, webp, false)),
        ("w320.avif", "photo/w320.avif", both, (200, avif, true)),
        ("w320.avif", "photo/w320.webp", both, (200, webp, true)),
        ("w320.avif", "cover", both, (200, avif, true)),
        ("w320.avif", "cover", "*/*", (200, webp, true)),
        (
            "w320.avif",
            "photo/w640.avif",
            both,
            (404, "application/problem+json", false),
        ),
    ] {
        store
            .put("tea", "photo", there, Bytes::from_static(b"pixels"))
            .await
            .unwrap();
        let (status, kind, keep) = got(&kit, path, accept).await;
        assert_eq!(
            (status, kind.as_str(), keep),
            response,
            "{path} for {accept}, with {there}"
        );
    }
}

#[tokio::test]
async fn urls_of_earlier_releases_still_load() {
    let (kit, store) = edge_with_photo().await;
    let pixels = Bytes::from_static(b"pixels");
    store.put("tea", "photo", "w320.webp", pixels.clone()).await.unwrap();
    let (_, gallery) = kit.get("/api/v1/auctions/tea/media").await;
    assert_eq!(gallery["items"][0]["at"], "/item-media/tea/photo", "{gallery}");
    for path in ["/goods/tea/photo/w320.webp", "/goods/tea/cover"] {
        let response = kit.http.get(kit.url(path)).send().await.unwrap();
        assert_eq!(response.bytes().await.unwrap(), pixels, "{path}");
    }
}

#[tokio::test]
async fn a_deleted_image_is_not_revalidated() {
    let store = MediaStore::new(Arc::new(InMemory::new()), Path::default(), None, true);
    let goods = Some(store.clone());
    let kit = TestEdge::with_ports(options(), |ports| Ports {
        media_store: goods,
        ..ports
    })
    .await;
    // Returns the status and ETag of a conditional request.
    let look = async |file: &str, tag: &str| {
        let asked = kit.http.get(kit.url(&format!("/item-media/tea/photo/{file}")));
        let response = asked.header("if-none-match", tag).send().await.unwrap();
        let tag = response
            .headers()
            .get("etag")
            .map(|tag| tag.to_str().unwrap().to_owned());
        (response.status().as_u16(), tag)
    };
    let pixels = Bytes::from_static(b"pixels");
    // The AVIF request is served by the WebP fallback.
    for file in ["w320.webp", "w320.avif"] {
        store.put("tea", "photo", "w320.webp", pixels.clone()).await.unwrap();
        let (status, tag) = look(file, "").await;
        assert_eq!(status, 200, "{file}");
        let tag = tag.unwrap();
        assert_eq!(look(file, &tag).await, (304, Some(tag.clone())), "{file}");
        store.delete_media("tea", "photo").await.unwrap();
        assert_eq!(look(file, &tag).await, (404, None), "{file}");
    }
}

/// A transparent pixel.
const WEBP: &str = "UklGRhoAAABXRUJQVlA4TA0AAAAvAAAAEAcQERGIiP4HAA==";

#[tokio::test]
async fn a_link_preview_has_a_jpeg_or_the_default_png() {
    let (kit, store) = edge_with_photo().await;
    let webp = BASE64.decode(WEBP).unwrap();
    store.put("tea", "photo", "w320.webp", webp.into()).await.unwrap();
    kit.live(&kit.guest("seller").await, "bare").await;
    let fetch = async |path: &str| kit.http.get(kit.url(path)).send().await.unwrap();
    for (page, magic) in [("/a/tea", &b"\xff\xd8\xff"[..]), ("/a/bare", b"\x89PNG")] {
        let html = fetch(page).await.text().await.unwrap();
        let (_, rest) = html.split_once(r#""og:image" content=""#).unwrap();
        let url = reqwest::Url::parse(rest.split('"').next().unwrap()).unwrap();
        let image = fetch(url.path()).await.bytes().await.unwrap();
        assert!(image.starts_with(magic), "{page}: {url}");
    }
    let jpeg = (200, "image/jpeg".to_owned(), true);
    assert_eq!(got(&kit, "cover", "image/jpeg, image/png").await, jpeg);
    assert_eq!(got(&kit, "photo/w960.jpg", "*/*").await.0, 404);
    store.delete_media("tea", "photo").await.unwrap();
    assert_eq!(got(&kit, "photo/w320.jpg", "*/*").await.0, 404);
}
