//! Preparing a show: batches of lots, and its category.

use super::{TestShow, create_show, queue};
use reqwest::Method;
use router_testkit::harness::TestEdge;
use serde_json::{Value, json};

async fn with_drafts(lots: &[&str], drafts: &[&str]) -> TestShow {
    let show = TestShow::with_lots(lots).await;
    for draft in drafts {
        show.kit.draft(&show.seller, draft).await;
    }
    show
}

fn batch(auctions: &[&str]) -> Value {
    let lots: Vec<Value> = auctions.iter().map(|auction| json!({"auction": auction})).collect();
    json!({"lots": lots})
}

#[tokio::test]
async fn a_batch_is_queued_in_order_and_once() {
    let show = with_drafts(&["a"], &["b", "c", "d"]).await;
    for _ in 0..2 {
        let added = show.post("/lot-batches", batch(&["d", "a", "b", "d", "c"])).await;
        assert_eq!(queue(&added), ["a:queued", "d:queued", "b:queued", "c:queued"]);
    }
    let (_, claimed) = show.kit.get("/api/v1/auctions/c/show").await;
    assert_eq!(claimed["id"], show.id.as_str());
}

#[tokio::test]
async fn copies_share_the_media_of_the_first_lot() {
    let show = with_drafts(&[], &["a", "b", "c", "d"]).await;
    let lots = json!([{"auction": "a"}, {"auction": "b", "media_of": "a"}, {"auction": "c", "media_of": "b"}]);
    let added = show.post("/lot-batches", json!({"lots": lots})).await;
    let sources = [0_usize, 1, 2].map(|index| added["lots"][index]["media_of"].as_str());
    assert_eq!(sources, [None, Some("a"), Some("a")], "{added}");

    show.kit.draft(&show.kit.guest("seller").await, "private").await;
    let lots = json!([{"auction": "d", "media_of": "private"}]);
    assert_eq!(show.post("/lot-batches", json!({"lots": lots})).await, "invalid");
}

/// The path at which an order or a search result finds an auction's cover.
async fn cover_path(kit: &TestEdge, auction: &str) -> String {
    let request = kit.http.get(kit.url(&format!("/item-media/{auction}/cover")));
    request.send().await.unwrap().url().path().to_owned()
}

#[tokio::test]
async fn a_seller_sees_the_shared_photos_of_a_draft_that_has_left_its_show() {
    let show = with_drafts(&[], &["a", "copy"]).await;
    let (kit, seller) = (&show.kit, &show.seller);
    let media = async || kit.ok(Method::GET, "auctions/copy/media", seller, json!({})).await;
    kit.fake.media.add_ready("a", &seller.id, "photo");
    assert_eq!(media().await, json!({"items": []}));

    let lots = json!([{"auction": "a"}, {"auction": "copy", "media_of": "a"}]);
    show.post("/lot-batches", json!({"lots": lots})).await;
    show.call(Method::DELETE, "/lots/copy", json!({})).await;
    let shared = media().await;
    assert_eq!(shared["items"], json!([]));
    assert_eq!(shared["original_items"][0]["at"], "/item-media/a/photo");

    kit.fake.media.add_ready("copy", &seller.id, "own");
    assert_eq!(media().await.get("original_items"), None);
}

#[tokio::test]
async fn a_copy_keeps_its_cover_outside_its_show() {
    let mut show = with_drafts(&[], &["a", "b", "own", "left"]).await;
    show.kit.fake.media.add_ready("a", &show.seller.id, "photo");
    show.kit.fake.media.add_ready("own", &show.seller.id, "photo");
    show.post("/lots", json!({"auction": "a"})).await;
    let copies = ["b", "own", "left"].map(|auction| json!({"auction": auction, "media_of": "a"}));
    show.post("/lot-batches", json!({"lots": copies})).await;
    show.post("/lots/a/skip", json!({})).await;
    for lot in ["b", "own"] {
        assert_eq!(show.next(None).await["current"], lot);
        show.close_lot();
    }
    let shared = "/item-media/a/photo/w640.webp";
    assert_eq!(cover_path(&show.kit, "b").await, shared);
    assert_eq!(cover_path(&show.kit, "own").await, "/item-media/own/photo/w640.webp");
    let jpeg = show.kit.http.get(show.kit.url("/item-media/b/cover?format=jpg"));
    let jpeg = jpeg.header("accept", "image/avif,*/*").send().await.unwrap();
    assert_eq!(jpeg.url().path(), "/item-media/a/photo/w640.jpg");
    let (status, _) = show.kit.get("/item-media/left/cover").await;
    assert_eq!(status, 409, "a draft has no public cover");

    show.call(Method::DELETE, "/lots/left", json!({})).await;
    show.id = create_show(&show.kit, &show.seller).await;
    let next_show = show.post("/lots", json!({"auction": "left"})).await;
    assert_eq!(next_show["lots"][0]["cover"], shared, "{next_show}");
    assert_eq!(show.next(None).await["current"], "left");
    assert_eq!(cover_path(&show.kit, "left").await, shared);
}

#[tokio::test]
async fn a_refused_batch_adds_nothing() {
    let show = with_drafts(&[], &["a", "taken"]).await;
    show.kit.draft(&show.kit.guest("seller").await, "foreign").await;
    show.kit.live(&show.seller, "running").await;
    let other = format!(
        "/api/v1/shows/{}/lot-batches",
        create_show(&show.kit, &show.seller).await
    );
    let (status, body) = show
        .kit
        .call(Method::POST, &other, Some(&show.seller), batch(&["taken"]))
        .await;
    assert_eq!(status, 200, "{body}");

    let refusals = [
        ("foreign", "auth"),
        ("running", "wrong_phase"),
        ("taken", "in_show"),
        ("unknown", "not_found"),
    ];
    for (auction, code) in refusals {
        assert_eq!(show.post("/lot-batches", batch(&["a", auction])).await, code);
    }
    assert_eq!(show.post("/lot-batches", batch(&[])).await, "invalid");
    assert_eq!(show.post("/lot-batches", batch(&["a"; 51])).await, "invalid");
    assert!(queue(&show.get().await).is_empty());

    // The refused batch may have claimed this draft, which must not keep it out of another show.
    let (status, body) = show
        .kit
        .call(Method::POST, &other, Some(&show.seller), batch(&["a"]))
        .await;
    assert_eq!(status, 200, "{body}");
    assert_eq!(queue(&body), ["taken:queued", "a:queued"]);
}

#[tokio::test]
async fn an_ended_show_takes_no_batch_and_releases_its_lots_to_the_next() {
    let mut show = with_drafts(&["a", "b"], &["c"]).await;
    show.post("/end", json!({})).await;
    assert_eq!(show.post("/lot-batches", batch(&["c"])).await, "show_ended");
    show.id = create_show(&show.kit, &show.seller).await;
    let added = show.post("/lot-batches", batch(&["a", "b", "c"])).await;
    assert_eq!(queue(&added), ["a:queued", "b:queued", "c:queued"]);
}

#[tokio::test]
async fn a_category_must_be_one_of_the_sites() {
    let show = TestShow::with_lots(&[]).await;
    let details = |category: &str| json!({"title": "Tea", "category": category});
    assert_eq!(show.call(Method::PUT, "", details("art")).await["category"], "art");
    assert_eq!(show.call(Method::PUT, "", details("unicorns")).await, "invalid");
    assert_eq!(show.get().await["category"], "art");
    let create = show
        .kit
        .call(Method::POST, "/api/v1/shows", Some(&show.seller), details("unicorns"));
    assert_eq!(create.await.0, 422);
}

#[tokio::test]
async fn an_edit_keeps_the_category_unless_it_is_empty() {
    let show = TestShow::with_lots(&[]).await;
    let edits = [
        (json!({"title": "Tea", "category": "art"}), Some("art")),
        (json!({"title": "Pots"}), Some("art")),
        (json!({"title": "Cups", "category": ""}), None),
    ];
    for (edit, category) in edits {
        let edited = show.call(Method::PUT, "", edit.clone()).await;
        assert_eq!(edited["title"], edit["title"], "{edited}");
        assert_eq!(edited["category"].as_str(), category);
    }
}

#[tokio::test]
async fn a_draft_is_not_deleted_while_a_copy_shows_its_photos() {
    let show = with_drafts(&["a"], &["copy"]).await;
    let (kit, seller, path) = (&show.kit, Some(&show.seller), "/api/v1/auctions/a");
    kit.fake.media.add_ready("a", &show.seller.id, "photo");
    show.post("/lot-batches", json!({"lots": [{"auction": "copy", "media_of": "a"}]}))
        .await;
    show.post("/lot-removals", json!({"lots": ["copy"]})).await;
    show.post("/lot-removals", json!({"lots": ["a"], "delete_drafts": true}))
        .await;
    let (status, problem) = kit.call(Method::DELETE, path, seller, json!({})).await;
    assert_eq!(status, 409, "{problem}");
    assert!(problem["detail"].as_str().unwrap().starts_with("auction copy shows"));

    show.post("/lot-removals", json!({"lots": ["a", "copy"], "delete_drafts": true}))
        .await;
    assert_eq!(kit.call(Method::GET, path, seller, json!({})).await.0, 404);
}
