//! Visibility and formats of recordings and receipts.
//!
//! The auction `tea` opens at shard time 1 s and closes at 61 s. Its recording starts 8 s before the opening and has 4
//! s segments. Shard time is 0 at wall second `ZERO_S`.

use auction::ShardTime;
use reqwest::{Method, Response, header};
use router::ports::{ClockMark, InitSegment, Recording, Segment};
use router_testkit::{
    fake::recordings::BYTES,
    harness::{TestEdge, TestUser},
};
use serde_json::{Value, json};

const ZERO_S: u64 = 1_700_000_000;
const S: u64 = 1_000_000;
const SALE: &str = "tea/recordings/s1/sale.mp4";

fn recording() -> Recording {
    let start = |n: u64| (ZERO_S + 4 * n - 7) * S;
    let piece = |n: u64| Segment {
        name: format!("{:06}.m4s", n + 1),
        init: 0,
        start_us: start(n),
        duration_us: 4 * S,
        bytes: BYTES.len() as u64,
        sha256: format!("{n:064x}"),
        lossy: false,
        missing: false,
        mark: (n >= 2).then(|| ClockMark {
            at_us: start(n),
            stamp: ShardTime((4 * n - 7) * 1_000),
        }),
    };
    Recording {
        stream: "s1".into(),
        node: 2,
        complete: true,
        interrupted: false,
        inits: vec![InitSegment {
            name: "init-0.mp4".into(),
            codecs: "vp09.00.40.08,opus".into(),
            bytes: BYTES.len() as u64,
            sha256: "ab".into(),
            joined: None,
        }],
        segments: (0..30).map(piece).collect(),
    }
}

/// `tea` is sold, and was recorded.
async fn sold() -> (TestEdge, TestUser, TestUser) {
    let kit = TestEdge::new().await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    let (status, verdict) = kit.bid("tea", &bidder, "k1", 1_000).await;
    assert_eq!(status, 200, "{verdict}");
    kit.fake.advance(70_000);
    kit.recordings.0.lock().push(recording());
    (kit, seller, bidder)
}

async fn get(kit: &TestEdge, path: &str, headers: &[(&str, &str)]) -> Response {
    let request = kit.http.get(kit.url(&format!("/api/v1/auctions/{path}")));
    let request = headers
        .iter()
        .fold(request, |request, (name, value)| request.header(*name, *value));
    request.send().await.unwrap()
}

#[tokio::test]
async fn a_receipt_has_the_last_bids_and_a_clip() {
    let (kit, seller, bidder) = sold().await;
    let (status, receipt) = kit.get("/api/v1/auctions/tea/receipt").await;
    assert_eq!(status, 200, "{receipt}");
    let (_, events) = kit.get("/api/v1/auctions/tea/events").await;
    let close = events["items"].as_array().unwrap().last().unwrap();
    assert_eq!(&receipt["close"], close, "bound by the same hash");
    assert_eq!(
        (&receipt["winner"], &receipt["price"], &receipt["seller"]),
        (&json!(bidder.id), &json!(1_000), &json!(seller.id))
    );
    assert_eq!(receipt["bids"].as_array().unwrap().len(), 1);
    let clip = &receipt["clip"];
    assert_eq!(clip["sold_at_ms"], (ZERO_S + 61) * 1_000);
    assert_eq!(
        (&clip["moment_ms"], &clip["complete"]),
        (&json!(12_000), &json!(true)),
        "{clip}"
    );
    let parts: Vec<&Value> = clip["parts"]
        .as_array()
        .unwrap()
        .iter()
        .map(|part| &part["name"])
        .collect();
    assert_eq!(parts, ["000015.m4s", "000016.m4s", "000017.m4s", "000018.m4s"]);
    let playlist = kit
        .http
        .get(kit.url(clip["playlist"].as_str().unwrap()))
        .send()
        .await
        .unwrap();
    assert_eq!(
        playlist.headers()[header::CONTENT_TYPE],
        "application/vnd.apple.mpegurl"
    );
    let text = playlist.text().await.unwrap();
    assert!(
        text.contains("\n000015.m4s\n") && text.ends_with("\n000018.m4s\n#EXT-X-ENDLIST\n"),
        "{text}"
    );
}

#[tokio::test]
async fn only_a_sale_has_a_receipt() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    kit.live(&seller, "tea").await;
    for (auction, code) in [("tea", "not_sold"), ("none", "not_found")] {
        let (status, problem) = kit.get(&format!("/api/v1/auctions/{auction}/receipt")).await;
        assert_eq!((status.as_u16(), &problem["code"]), (404, &json!(code)), "{problem}");
    }
    // `at_least` bypasses the entry that was cached before the close.
    kit.bid("tea", &kit.guest("bidder").await, "k1", 1_000).await;
    kit.fake.advance(70_000);
    let (status, receipt) = kit.get("/api/v1/auctions/tea/receipt?at_least=3").await;
    assert_eq!(
        (status.as_u16(), receipt.get("clip")),
        (200, None),
        "not recorded: {receipt}"
    );
}

#[tokio::test]
async fn only_the_seller_sees_the_whole_recording() {
    let (kit, seller, _) = sold().await;
    // caller | seconds | first and last segment | status of a segment before the opening
    for (who, seconds, pieces, before) in [
        (None, 64, ["000003.m4s", "000018.m4s"], 404),
        (Some(&seller), 120, ["000001.m4s", "000030.m4s"], 200),
    ] {
        let token = who.map(|guest| format!("Bearer {}", guest.token));
        let headers: Vec<_> = token.iter().map(|token| ("authorization", token.as_str())).collect();
        let list: Value = get(&kit, "tea/recordings", &headers).await.json().await.unwrap();
        let one = &list["items"][0];
        assert_eq!(
            (&one["state"], &one["duration_ms"]),
            (&json!("whole"), &json!(seconds * 1_000)),
            "{list}"
        );
        let playlist = get(&kit, "tea/recordings/s1/index.m3u8", &headers)
            .await
            .text()
            .await
            .unwrap();
        let named: Vec<&str> = playlist.lines().filter(|line| line.ends_with(".m4s")).collect();
        assert_eq!([named[0], named[named.len() - 1]], pieces);
        let file = get(&kit, "tea/recordings/s1/000001.m4s", &headers).await;
        assert_eq!(file.status(), before);
    }
}

#[tokio::test]
async fn files_support_ranges_and_revalidation() {
    let (kit, ..) = sold().await;
    let etag = format!("\"{:064x}\"", 4);
    let stale = [("range", "bytes=2-4"), ("if-range", "\"other\"")];
    // headers | status | content range | body
    let table: [(&[(&str, &str)], u16, Option<&str>, &str); 6] = [
        (&[], 200, None, "0123456789"),
        (&[("range", "bytes=2-4")], 206, Some("bytes 2-4/10"), "234"),
        (&[("range", "bytes=-1")], 206, Some("bytes 9-9/10"), "9"),
        (&stale, 200, None, "0123456789"),
        (&[("range", "bytes=10-")], 416, Some("bytes */10"), ""),
        (&[("if-none-match", &etag)], 304, None, ""),
    ];
    for (headers, status, range, body) in table {
        let file = get(&kit, "tea/recordings/s1/000005.m4s", headers).await;
        let got = file
            .headers()
            .get(header::CONTENT_RANGE)
            .map(|range| range.to_str().unwrap());
        assert_eq!((file.status().as_u16(), got), (status, range), "{headers:?}");
        if status < 400 {
            assert_eq!(file.headers()[header::ETAG], etag.as_str());
            assert_eq!(
                file.headers()[header::CACHE_CONTROL],
                "public, max-age=31536000, immutable"
            );
            assert_eq!(file.text().await.unwrap(), body, "{headers:?}");
        }
    }
    let playlist = get(&kit, "tea/recordings/s1/index.m3u8", &[]).await;
    let etag = playlist.headers()[header::ETAG].to_str().unwrap().to_owned();
    let again = get(&kit, "tea/recordings/s1/index.m3u8", &[("if-none-match", &etag)]).await;
    assert_eq!(
        (again.status().as_u16(), &again.headers()[header::CACHE_CONTROL]),
        (304, &"no-cache".parse().unwrap())
    );
}

#[tokio::test]
async fn files_outside_the_manifest_are_never_read() {
    let (kit, seller, _) = sold().await;
    kit.draft(&seller, "broken").await;
    for (path, status, code) in [
        ("tea/recordings/s1/manifest.json", 404, "no_recording"),
        ("tea/recordings/s1/000099.m4s", 404, "no_recording"),
        ("tea/recordings/s1/..%2f..%2fsecret", 404, "no_recording"),
        ("tea/recordings/..%2f..%2fs1/init-0.mp4", 404, "no_recording"),
        ("tea/recordings/s2/index.m3u8", 404, "no_recording"),
        ("a%20b/recordings/s1/index.m3u8", 404, "not_found"),
        ("none/recordings", 404, "not_found"),
        ("broken/recordings", 503, "unavailable"),
    ] {
        let (got, problem) = kit
            .call(Method::GET, &format!("/api/v1/auctions/{path}"), None, json!({}))
            .await;
        assert_eq!(
            (got.as_u16(), &problem["code"]),
            (status, &json!(code)),
            "{path}: {problem}"
        );
    }
    let init = get(&kit, "tea/recordings/s1/init-0.mp4", &[]).await;
    assert_eq!(init.text().await.unwrap().as_bytes(), BYTES);
}

#[tokio::test]
async fn a_sale_is_one_file_too_with_its_receipt_in_it() {
    let (kit, ..) = sold().await;
    let file = get(&kit, SALE, &[]).await;
    assert_eq!(file.headers()[header::CONTENT_TYPE], "video/mp4");
    let etag = file.headers()[header::ETAG].to_str().unwrap().to_owned();
    let all = file.bytes().await.unwrap();
    // The initialization segment, the receipt and four media segments.
    let (tracks, rest) = all.split_at(BYTES.len());
    let (label, pieces) = rest.split_at(rest.len() - 4 * BYTES.len());
    assert_eq!((tracks, pieces), (BYTES, BYTES.repeat(4).as_slice()));
    assert_eq!(label[..4], (label.len() as u32).to_be_bytes());

    // The comment is the last entry. Its text follows two box headers, a type and a locale.
    let comment = label.windows(4).position(|kind| kind == b"\xa9cmt").unwrap();
    let facts: Value = serde_json::from_slice(&label[comment + 20..]).unwrap();
    let (_, mut receipt) = kit.get("/api/v1/auctions/tea/receipt").await;
    let of_the_sale = |key: &String, _: &mut Value| !["clip", "shared"].contains(&key.as_str());
    receipt.as_object_mut().unwrap().retain(of_the_sale);
    assert_eq!(facts, receipt, "what the receipt says, no more and no less");

    let end = BYTES.len() + label.len();
    for (from, until) in [(0, all.len()), (8, 12), (12, 40), (end - 2, end + 2), (end, end + 1)] {
        let range = format!("bytes={from}-{}", until - 1);
        let part = get(&kit, SALE, &[("range", &range), ("if-range", &etag)]).await;
        assert_eq!(part.status(), 206, "{range}");
        assert_eq!(part.headers()[header::ETAG], etag.as_str());
        assert_eq!(part.bytes().await.unwrap(), all[from..until], "{range}");
    }
    let again = get(&kit, SALE, &[("if-none-match", &etag)]).await;
    assert_eq!(again.status(), 304);
}

#[tokio::test]
async fn only_the_file_of_a_sale_has_a_receipt_in_it() {
    let (kit, ..) = sold().await;
    let show = get(&kit, "tea/recordings/s1/all.mp4", &[]).await;
    assert_eq!(show.bytes().await.unwrap(), BYTES.repeat(17), "the whole show");

    let kit = TestEdge::new().await;
    kit.live(&kit.guest("seller").await, "tea").await;
    kit.fake.advance(70_000);
    kit.recordings.0.lock().push(recording());
    let unsold = get(&kit, SALE, &[]).await;
    assert_eq!(unsold.bytes().await.unwrap(), BYTES.repeat(5), "nobody bid");
}

#[tokio::test]
async fn viewers_share_the_receipt_and_the_public_list_and_get_both_replays_pushed() {
    let (kit, seller, _) = sold().await;
    for path in ["tea/receipt", "tea/recordings"] {
        let response = get(&kit, path, &[]).await;
        assert_eq!(response.headers()[header::CACHE_CONTROL], "public, max-age=1", "{path}");
        let etag = response.headers()[header::ETAG].to_str().unwrap();
        assert_eq!(
            get(&kit, path, &[("if-none-match", etag)]).await.status(),
            304,
            "{path}"
        );
    }
    let public = get(&kit, "tea/recordings", &[]).await;
    assert!(
        public
            .headers()
            .get_all(header::VARY)
            .iter()
            .any(|name| name == "authorization")
    );
    let own = get(
        &kit,
        "tea/recordings",
        &[("authorization", &format!("Bearer {}", seller.token))],
    )
    .await;
    assert_eq!(own.headers()[header::CACHE_CONTROL], "no-store");

    let mut socket = kit.authed_socket(&seller).await;
    socket
        .send(json!({"t": "join", "a": "tea", "viewer_state": true}))
        .await;
    let ended = socket.until(&["ended"]).await;
    assert_eq!(ended["clip"], kit.get("/api/v1/auctions/tea/receipt").await.1["clip"]);
    assert_eq!(ended["clip"]["complete"], true);
    assert_eq!(ended["recordings"], public.json::<Value>().await.unwrap()["items"]);
}
