//! The search of shows, queued lots and descriptions.

use super::{START_AT_MS, column, create_draft, create_show, send, uncached_edge};
use reqwest::Method;
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, item},
};
use serde_json::json;

/// The shows' titles, the lots' ids and the auctions' ids, after `~` if they are approximate.
async fn find(kit: &TestEdge, params: &str) -> String {
    let (status, found) = kit.get(&format!("/api/v1/search/shows?{params}")).await;
    assert_eq!(status, 200, "{params}: {found}");
    let lists = [("shows", "title"), ("lots", "auction"), ("auctions", "id")];
    let mark = if found["approximate"] == true { "~" } else { "" };
    let columns = lists.map(|(list, field)| column(&found[list], field));
    format!("{mark}{}", columns.join("|"))
}

#[tokio::test]
async fn shows_and_queued_lots_are_found_by_title_seller_and_description() {
    let kit = uncached_edge(Fake::new()).await;
    let (sora, mina) = (kit.seller("sora"), kit.seller("mina"));
    let pottery = json!({"title": "Pottery night", "description": "From Icheon", "start_at_ms": START_AT_MS,
        "category": "art"});
    let lots = [
        ("stand", "Oak stand", "Fits a porcelain vase"),
        ("jar", "달항아리 Porcelain jar", ""),
    ];
    create_show(&kit, &sora, pottery, &lots).await;
    let cards = json!({"title": "Card break", "start_at_ms": START_AT_MS + 1, "category": "cards"});
    create_show(&kit, &mina, cards, &[("tin", "Jar of sleeves", "")]).await;
    for (params, wanted) in [
        ("", "Pottery night,Card break||"),
        ("category=cards", "Card break||"),
        ("category=home", "||"),
        ("q=pottery", "Pottery night||"),
        ("q=icheon", "Pottery night||"),
        ("q=jar", "|jar,tin|"),
        ("q=jar&category=cards", "|tin|"),
        ("q=mina+jar", "|tin|"),
        ("q=mina", "Card break|tin|"),
        ("q=porcelain", "|jar,stand|"),
        ("q=ㄷㅎㅇㄹ", "|jar|"),
        ("q=porcelian", "~|jar|"),
        ("q=sroa+pottery", "~Pottery night||"),
        ("q=guitar", "||"),
        ("q=!", "||"),
    ] {
        assert_eq!(find(&kit, params).await, wanted, "{params}");
    }
    let (status, problem) = kit.get(&format!("/api/v1/search/shows?q={}", "a".repeat(101))).await;
    assert_eq!(status, 400);
    assert_eq!(problem["detail"], "q: at most 100 characters");
    assert_eq!(find(&kit, "from_ms=253402300799999").await, "||");
    let (status, problem) = kit.get("/api/v1/search/shows?from_ms=253402300800000").await;
    assert_eq!(status, 400);
    assert_eq!(problem["detail"], "from_ms: must be before the year 10000");
}

#[tokio::test]
async fn only_the_queued_lots_of_listed_shows_are_found() {
    let kit = uncached_edge(Fake::new()).await;
    let sora = kit.seller("sora");
    let cups = ["first", "skipped", "removed", "last"].map(|id| (id, "Cup", ""));
    let show = create_show(&kit, &sora, json!({"title": "Tea"}), &cups).await;
    create_draft(&kit, &sora, ("draft", "Saucer", "For a cup")).await;
    assert_eq!(
        find(&kit, "q=cup").await,
        "||",
        "a show without a start time is not listed"
    );

    for (method, path) in [
        (Method::POST, "/lots/skipped/skip"),
        (Method::DELETE, "/lots/removed"),
        (Method::POST, "/next"),
    ] {
        send(&kit, &sora, method, &format!("{show}{path}"), json!({})).await;
    }
    assert_eq!(find(&kit, "q=cup").await, "|last|");

    kit.fake.advance(60_000);
    send(&kit, &sora, Method::POST, &format!("{show}/end"), json!({})).await;
    assert_eq!(find(&kit, "q=cup").await, "||");

    send(&kit, &sora, Method::POST, "/auctions/draft/start", json!({})).await;
    assert_eq!(find(&kit, "q=cup").await, "||draft");
    assert_eq!(
        find(&kit, "q=saucer").await,
        "||",
        "the search of auctions finds titles"
    );
}

#[tokio::test]
async fn filters_apply_before_the_results_are_cut_to_sixty() {
    let kit = uncached_edge(Fake::new()).await;
    let sora = kit.seller("sora");
    let show = create_show(
        &kit,
        &sora,
        json!({"title": "Cup night", "start_at_ms": START_AT_MS}),
        &[],
    )
    .await;
    let mut lots = Vec::new();
    for number in 1..=62 {
        let id = format!("cup{number}");
        let mut draft = item(&id);
        draft["title"] = json!("Cup");
        draft["currency"] = json!("KRW");
        draft["start_price"] = json!(number * 1_000);
        send(&kit, &sora, Method::POST, "/auctions", draft).await;
        lots.push(json!({"auction": id}));
    }
    for batch in lots.chunks(31) {
        send(
            &kit,
            &sora,
            Method::POST,
            &format!("{show}/lot-batches"),
            json!({"lots": batch}),
        )
        .await;
    }
    for (params, wanted) in [
        ("q=cup&currency=KRW&min=61000", "|cup61,cup62|"),
        ("q=cup&currency=KRW&min=61000&max=61000&state=scheduled", "|cup61|"),
        ("currency=KRW&min=62000", "|cup62|"),
        ("q=cup&currency=USD", "||"),
        ("q=cup&state=live", "||"),
        ("q=night&state=scheduled", "Cup night||"),
    ] {
        assert_eq!(find(&kit, params).await, wanted, "{params}");
    }
    let (_, found) = kit.get("/api/v1/search/shows?q=cup&currency=KRW&min=2000").await;
    assert_eq!(found["lot_count"], 61);
    assert_eq!(kit.get("/api/v1/search/shows?state=closed").await.0, 400);
}

#[tokio::test]
async fn the_copies_of_an_item_are_one_result() {
    let kit = uncached_edge(Fake::new()).await;
    let sora = kit.seller("sora");
    let details = json!({"title": "Tea", "start_at_ms": START_AT_MS});
    let show = create_show(
        &kit,
        &sora,
        details,
        &[("first", "Mug #1", ""), ("other", "Mug #7", "")],
    )
    .await;
    for (id, title) in [("second", "Mug #2"), ("renamed", "Mug lid")] {
        create_draft(&kit, &sora, (id, title, "")).await;
        let batch = json!({"lots": [{"auction": id, "media_of": "first"}]});
        send(&kit, &sora, Method::POST, &format!("{show}/lot-batches"), batch).await;
    }
    assert_eq!(find(&kit, "q=mug").await, "|first,other,renamed|");
    assert_eq!(find(&kit, "q=mug+2").await, "|second|");
}
