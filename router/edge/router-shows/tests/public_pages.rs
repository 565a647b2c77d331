//! The home page's list and auction snapshots: ranking, HTTP caching, and what they cost the shards.

use archive::{Archive, AuctionState, Phase, project};
use auction::Action;
use futures_util::future::join_all;
use reqwest::Method;
use router::{Options, Ports};
use router_core::records::stored_auction;
use router_testkit::{
    fake::archives::seen,
    harness::{TestEdge, TestUser, options},
};
use serde_json::{Value, json};
use std::io::Read as _;

const HOUR_MS: u64 = 3_600_000;

fn cached_for(list_cache_ms: u64) -> Options {
    Options {
        list_cache_ms,
        ..options()
    }
}

fn ids(page: &Value) -> Vec<&str> {
    let items = page["items"].as_array().unwrap().iter();
    items.map(|card| card["id"].as_str().unwrap()).collect()
}

async fn schedule(kit: &TestEdge, seller: &TestUser, id: &str, start_at_ms: u64) {
    kit.draft(seller, id).await;
    let (path, time) = (
        format!("/api/v1/auctions/{id}/schedule"),
        json!({"start_at_ms": start_at_ms}),
    );
    let (status, body) = kit.call(Method::POST, &path, Some(seller), time).await;
    assert_eq!(status, 200, "{body}");
}

#[tokio::test]
async fn the_home_page_ranks_public_auctions() {
    let kit = TestEdge::with(cached_for(0)).await;
    let seller = kit.guest("seller").await;
    for id in ["a-paused", "b-quiet", "c-busy"] {
        kit.live(&seller, id).await;
    }
    for id in ["a-paused", "c-busy"] {
        assert!(kit.fake.act(id, "ann", Action::Bid { amount: 1_000 }).outcome.is_ok());
    }
    let pause = kit.fake.act("a-paused", &seller.id, Action::Pause { for_ms: None });
    assert!(pause.outcome.is_ok());
    schedule(&kit, &seller, "d-later", 9_000_000_000_001).await;
    schedule(&kit, &seller, "e-sooner", 9_000_000_000_000).await;
    kit.draft(&seller, "f-draft").await;
    kit.fake.media.add_ready("c-busy", &seller.id, "photo");

    let mut viewer = kit.socket().await;
    assert_eq!(viewer.join("c-busy").await["t"], "snap");

    // A token changes nothing, not even the seller's.
    let (status, page) = kit.call(Method::GET, "/api/v1/home", Some(&seller), json!({})).await;
    assert_eq!(status, 200, "{page}");
    assert_eq!(ids(&page), ["c-busy", "b-quiet", "a-paused", "e-sooner", "d-later"]);
    assert_eq!(page["items"][0]["cover"], "/item-media/c-busy/photo/w640.webp");
    let viewers: Value = (0..4).map(|n| page["items"][n]["viewers"].clone()).collect();
    assert_eq!(viewers, json!([1, 0, 0, null]));
    assert_eq!(page["items"][1]["ends_in_ms"], 60_000);
    assert_eq!([&page["more_live"], &page["archive_unavailable"]], [false, true]);

    // With the preferred node down, its shards are listed at other replicas.
    kit.fake.down(1);
    assert_eq!(ids(&kit.get("/api/v1/home").await.1), ids(&page));
    kit.fake.down(2);
    kit.fake.down(3);
    let response = kit.http.get(kit.url("/api/v1/home")).send().await.unwrap();
    assert_eq!(response.status(), 503);
    assert_eq!(response.headers()["cache-control"], "no-store");
}

#[tokio::test]
async fn the_home_page_is_bounded_and_ends_with_closed_auctions() {
    let home = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(home.path()).unwrap();
    let ports = |ports| Ports {
        archive: Some(archive.clone()),
        ..ports
    };
    let kit = TestEdge::with_ports(cached_for(0), ports).await;
    let seller = kit.guest("seller").await;
    for n in 0..40 {
        kit.live(&seller, &format!("lot-{n:02}")).await;
    }
    schedule(&kit, &seller, "soon", 9_000_000_000_000).await;
    let mut body = kit.get("/api/v1/auctions/lot-00").await.1;
    let member = kit.member("sora");
    (body["id"], body["phase"], body["seller"]) = (json!("old"), json!("closed"), json!(member.id));
    let closed = AuctionState {
        body: stored_auction(&serde_json::from_value(body).unwrap()),
        ..seen("old", Phase::Closed, "Old", 1_000, 1)
    };
    archive.put(Vec::from_iter(project(None, closed, 0))).await.unwrap();

    let page = kit.get("/api/v1/home").await.1;
    assert_eq!(ids(&page)[35..], ["lot-35", "soon", "old"]);
    assert_eq!([&page["more_live"], &page["more_scheduled"]], [true, false]);
    assert_eq!(page["items"][37]["seller_name"], "sora");
}

#[tokio::test]
async fn responses_are_shared_compressed_and_revalidated() {
    let kit = TestEdge::with(cached_for(HOUR_MS)).await;
    let seller = kit.guest("seller").await;
    kit.live(&seller, "lot").await;
    // The home page lists two shards and reads one cover.
    for (path, reads) in [("/api/v1/home", 3), ("/api/v1/auctions/lot/snapshot", 1)] {
        let before = kit.fake.reads();
        let crowd = join_all((0..50).map(|_| kit.get(path))).await;
        assert!(crowd.iter().all(|(status, body)| *status == 200 && *body == crowd[0].1));
        assert_eq!(kit.fake.reads() - before, reads, "{path}");

        let get = |name, value| kit.http.get(kit.url(path)).header(name, value).send();
        let response = get("accept-encoding", "br, gzip".to_owned()).await.unwrap();
        let headers = response.headers().clone();
        assert_eq!(headers["cache-control"], "public, max-age=1");
        assert_eq!(
            [&headers["content-encoding"], &headers["vary"]],
            ["gzip", "accept-encoding"]
        );
        let (gzip, mut text) = (response.bytes().await.unwrap(), String::new());
        flate2::read::GzDecoder::new(&gzip[..])
            .read_to_string(&mut text)
            .unwrap();
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), crowd[0].1);

        let etag = headers["etag"].to_str().unwrap().to_owned();
        let unchanged = get("if-none-match", etag).await.unwrap();
        assert_eq!(unchanged.status(), 304);
        assert_eq!(unchanged.headers()["cache-control"], "public, max-age=1");
    }
}

#[tokio::test]
async fn a_snapshot_is_public_and_follows_the_auction() {
    let kit = TestEdge::with(cached_for(0)).await;
    let (seller, ann) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.draft(&seller, "draft").await;
    for (id, status) in [("draft", 409), ("none", 404)] {
        let request = kit.http.get(kit.url(&format!("/api/v1/auctions/{id}/snapshot")));
        let response = request.bearer_auth(&seller.token).send().await.unwrap();
        assert_eq!(response.status(), status);
        assert_eq!(response.headers()["cache-control"], "no-store");
    }
    kit.live(&seller, "lot").await;
    let mut viewer = kit.socket().await;
    assert_eq!(viewer.join("lot").await["t"], "snap");
    assert_eq!(kit.bid("lot", &ann, "k", 1_500).await.0, 200);
    let snapshot = kit.get("/api/v1/auctions/lot/snapshot").await.1;
    assert_eq!(snapshot["leader"], ann.id.as_str());
    assert_eq!(snapshot, kit.get("/api/v1/auctions/lot").await.1);
}

#[tokio::test]
async fn more_viewers_cost_the_shard_no_more_reads() {
    let kit = TestEdge::with(cached_for(HOUR_MS)).await;
    let seller = kit.guest("seller").await;
    schedule(&kit, &seller, "lot", 9_000_000_000_000).await;
    kit.fake.media.add_ready("lot", &seller.id, "photo");
    let load_page = async || {
        let mut socket = kit.socket().await;
        assert_eq!(socket.join("lot").await["t"], "snap");
        socket.send(json!({"t": "watch", "what": "media", "a": "lot"})).await;
        assert_eq!(socket.until(&["media"]).await["items"][0]["id"], "photo");
        assert_eq!(kit.get("/api/v1/auctions/lot/media").await.1["items"][0]["id"], "photo");
        let offer = kit.http.post(kit.url("/whep/lot")).body("v=0");
        let answer = offer.header("content-type", "application/sdp").send().await;
        assert_eq!(answer.unwrap().status(), 201);
        socket
    };
    let _first = load_page().await;
    let before = kit.fake.reads();
    let _crowd = join_all((0..30).map(|_| load_page())).await;
    assert_eq!(kit.fake.reads(), before);

    // The seller reads past the cache, and a change through this edge invalidates it.
    kit.fake.media.add_ready("lot", &seller.id, "second");
    let path = "/api/v1/auctions/lot/media";
    let own = kit.call(Method::GET, path, Some(&seller), json!({})).await.1;
    assert_eq!(ids(&own), ["photo", "second"]);
    let reorder = json!({"ids": ["second"]});
    assert_eq!(kit.call(Method::PUT, path, Some(&seller), reorder).await.0, 200);
    assert_eq!(ids(&kit.get(path).await.1), ["second", "photo"]);
}
