//! Low-Latency HLS at the edge: visibility, cache headers, limits, and the overflow of spectators from WebRTC.

use auction::{Action, Id};
use futures_util::future::{join_all, select_all};
use reqwest::{Method, header::HeaderMap};
use router::{ExternalUrls, Options};
use router_testkit::harness::{TestEdge, TestUser, options, send_json};
use serde_json::{Value, json};
use std::time::Duration;
use testkit::timing;

struct Reply {
    status: u16,
    headers: HeaderMap,
    /// The fake origin's description of the request, or a problem's code.
    text: String,
}

impl Reply {
    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    fn summary(&self) -> (u16, &str, &str) {
        (self.status, self.text.as_str(), self.header("cache-control"))
    }
}

async fn send(request: reqwest::RequestBuilder) -> Reply {
    let response = request.send().await.unwrap();
    let (status, headers) = (response.status().as_u16(), response.headers().clone());
    let body = response.text().await.unwrap();
    let problem: Value = serde_json::from_str(&body).unwrap_or_default();
    let text = problem["code"].as_str().unwrap_or(&body).to_owned();
    Reply { status, headers, text }
}

async fn get(kit: &TestEdge, path: &str) -> Reply {
    send(kit.http.get(kit.url(&format!("/hls/{path}")))).await
}

/// Polls, because an auction's changes reach the edge through its feed.
async fn wait_for(kit: &TestEdge, path: &str, text: &str) -> Reply {
    let polling = async {
        loop {
            let reply = get(kit, path).await;
            if reply.text == text {
                return reply;
            }
        }
    };
    let limit = timing::limit(Duration::from_secs(20));
    tokio::time::timeout(limit, polling).await.expect(text)
}

pub(super) fn publish(kit: &TestEdge, auction: &str, node: u64) {
    let stream = Id::parse(&format!("stream{node}")).unwrap();
    let verdict = kit.fake.act_as_system(auction, Action::StreamUp { node, stream });
    assert!(verdict.outcome.is_ok(), "{verdict:?}");
}

/// An edge with the live auction `tea`, whose origin is node 2, and its seller.
async fn streaming(options: Options) -> (TestEdge, TestUser) {
    let kit = TestEdge::with(options).await;
    let seller = kit.guest("seller").await;
    kit.live(&seller, "tea").await;
    publish(&kit, "tea", 2);
    (kit, seller)
}

#[tokio::test]
async fn every_response_states_how_long_a_cdn_may_keep_it() {
    let (kit, seller) = streaming(options()).await;
    kit.live(&seller, "cup").await;
    let (brief, never) = ("public, max-age=1", "no-store");
    let media = "public, max-age=60, immutable";
    let [index, update] = [1, 12].map(|age| format!("public, s-maxage={age}"));
    // path | status | body or code | Cache-Control
    #[rustfmt::skip]
    let table = [
        ("tea/index.m3u8", 200, "tea 2 index.m3u8 None None", index.as_str()),
        ("tea/preview", 200, "tea 2 preview None None", "public, max-age=60"),
        ("cup/preview", 404, "not_found", brief),
        ("tea/g/v.m3u8", 200, "tea 2 g/v.m3u8 None None", never),
        ("tea/g/v.m3u8?_HLS_msn=7&_HLS_part=1&x=y", 200, "tea 2 g/v.m3u8 Some(7) Some(1)", &update),
        ("tea/g/7.m4s?_HLS_msn=x", 200, "tea 2 g/7.m4s None None", media),
        ("tea/g/v.m3u8?_HLS_msn=7&_HLS_part=31", 200, "tea 2 g/v.m3u8 Some(7) Some(31)", &update),
        ("tea/g/v.m3u8?_HLS_msn=7&_HLS_part=32", 400, "bad_request", never),
        ("tea/g/v.m3u8?_HLS_msn=-1", 400, "bad_request", never),
        ("tea/g/v.m3u8?_HLS_part=1", 400, "bad_request", never),
        ("tea/g/expired.m4s", 404, "not_found", brief),
        ("tea/g/vp8.m3u8", 409, "unsupported_codec", brief),
        ("tea/g/late.m4s", 503, "unavailable", never),
        ("tea/g/unreachable.m4s", 503, "unavailable", never),
        ("tea/g/busy.m4s", 503, "busy", never),
        ("tea/g/a%2Fb.m4s", 404, "not_found", never),
        ("tea/%FF/7.m4s", 404, "not_found", never),
        ("tea/g/v/7.m4s", 404, "no_such_path", never),
        ("cup/index.m3u8", 404, "not_found", brief),
        ("none/index.m3u8", 404, "not_found", never),
    ];
    for (path, status, text, caching) in table {
        let reply = get(&kit, path).await;
        assert_eq!(reply.summary(), (status, text, caching), "{path}");
        let content_type = match status {
            200 if path.contains(".m3u8") => "application/vnd.apple.mpegurl",
            200 => "video/mp4",
            _ => "application/problem+json",
        };
        assert_eq!(reply.header("content-type"), content_type, "{path}");
        assert_eq!(reply.header("access-control-allow-origin"), "*", "{path}");
        assert_eq!(reply.header("retry-after").is_empty(), status != 503, "{path}");
        // The web app's fallback answers unknown paths. It compresses, but no cache stores its errors.
        let is_compressible = text == "no_such_path" || content_type.ends_with("mpegurl");
        let vary = if is_compressible { "accept-encoding" } else { "" };
        assert_eq!(reply.header("vary"), vary, "{path}");
    }
}

#[tokio::test]
async fn a_stream_is_served_only_while_the_public_may_watch() {
    let kit = TestEdge::with(Options {
        list_cache_ms: 0,
        ..options()
    })
    .await;
    let seller = kit.guest("seller").await;
    kit.draft(&seller, "tea").await;
    publish(&kit, "tea", 2);
    for path in ["/hls/tea/index.m3u8", "/hls/tea/g/7.m4s"] {
        let reply = send(kit.http.get(kit.url(path)).bearer_auth(&seller.token)).await;
        assert_eq!(reply.summary(), (409, "not_open", "no-store"), "{path}");
    }
    assert_eq!(kit.fake.sfu.hls_requests(), 0);
    let start = kit.call(Method::POST, "/api/v1/auctions/tea/start", Some(&seller), json!({}));
    assert_eq!(start.await.0, 200);
    let with_bad_token = kit.http.get(kit.url("/hls/tea/g/7.m4s")).bearer_auth("expired");
    assert_eq!(send(with_bad_token).await.status, 200, "credentials are ignored");
    let reason = "broken".into();
    kit.fake.act("tea", "op", Action::Cancel { reason });
    let reply = wait_for(&kit, "tea/g/7.m4s", "closed").await;
    assert_eq!(reply.summary(), (409, "closed", "no-store"));
}

#[tokio::test]
async fn requests_follow_the_stream_to_a_new_origin() {
    let (kit, _) = streaming(options()).await;
    assert_eq!(get(&kit, "tea/index.m3u8").await.text, "tea 2 index.m3u8 None None");
    publish(&kit, "tea", 3);
    wait_for(&kit, "tea/index.m3u8", "tea 3 index.m3u8 None None").await;
}

#[tokio::test]
async fn a_request_waits_for_a_failover_instead_of_failing() {
    let (kit, _) = streaming(options()).await;
    let failover = async {
        kit.fake.sfu.wait_for_hls_requests(2).await;
        publish(&kit, "tea", 3);
    };
    let (reply, ()) = tokio::join!(get(&kit, "tea/live/moving.m4s"), failover);
    assert_eq!(reply.text, "tea 3 live/moving.m4s None None");
}

#[tokio::test]
async fn viewers_finish_a_closed_auction_unless_it_was_never_public() {
    let (kit, seller) = streaming(options()).await;
    kit.draft(&seller, "cup").await;
    publish(&kit, "cup", 2);
    assert_eq!(get(&kit, "tea/live/last.m4s").await.status, 404);
    for auction in ["cup", "tea"] {
        let reason = "broken".into();
        kit.fake.act(auction, "op", Action::Cancel { reason });
    }
    wait_for(&kit, "tea/live/last.m4s", "tea 2 live/last.m4s None None").await;
    for path in ["tea/index.m3u8", "tea/live/expired.m4s", "cup/live/last.m4s"] {
        assert_eq!(get(&kit, path).await.summary(), (409, "closed", "no-store"), "{path}");
    }
}

#[tokio::test]
async fn only_playlists_are_compressed() {
    let (kit, _) = streaming(options()).await;
    for (file, is_compressed) in [("index.m3u8", true), ("live/7.m4s", false)] {
        let request = kit.http.get(kit.url(&format!("/hls/tea/{file}")));
        let response = request.header("accept-encoding", "gzip").send().await.unwrap();
        assert_eq!(response.headers().contains_key("content-encoding"), is_compressed);
        assert_eq!(
            response.bytes().await.unwrap().starts_with(&[0x1f, 0x8b]),
            is_compressed
        );
        assert_eq!(
            get(&kit, &format!("tea/{file}")).await.text,
            format!("tea 2 {file} None None")
        );
    }
}

#[tokio::test]
async fn an_audience_at_one_address_costs_one_fetch_and_few_reads() {
    let (kit, seller) = streaming(Options {
        list_cache_ms: 3_600_000,
        loopback_unlimited: false,
        reads_per_s: 1,
        offers_per_min: 1,
        ..options()
    })
    .await;
    kit.draft(&seller, "draft").await;
    let reads_before = kit.fake.reads();
    for (path, status) in [("tea/g/7.m4s", 200), ("draft/g/7.m4s", 409)] {
        let replies = join_all((0..40).map(|_| get(&kit, path))).await;
        assert!(replies.iter().all(|reply| reply.status == status), "{path}");
    }
    assert_eq!(kit.fake.sfu.hls_requests(), 1);
    let reads = kit.fake.reads() - reads_before;
    assert!(reads < 10, "{reads}");
}

#[tokio::test]
async fn held_requests_leave_connections_for_bids() {
    let (kit, _) = streaming(Options {
        connections_max: 8,
        ..options()
    })
    .await;
    let bidder = kit.guest("bidder").await;
    kit.fake.sfu.hold_hls(true);
    let held = join_all(["tea/g/v.m3u8?_HLS_msn=7", "tea/g/8.m4s"].map(|path| get(&kit, path)));
    let meanwhile = async {
        kit.fake.sfu.wait_for_hls_requests(2).await;
        let shed = get(&kit, "tea/g/8.m4s").await;
        assert_eq!(shed.summary(), (503, "busy", "no-store"));
        assert_eq!(shed.header("connection"), "close");
        assert_eq!(kit.bid("tea", &bidder, "one", 1_000).await.0, 200);
        kit.fake.sfu.hold_hls(false);
    };
    let (held, ()) = tokio::join!(held, meanwhile);
    assert!(held.iter().all(|reply| reply.status == 200));
}

#[tokio::test]
async fn requests_that_wait_for_a_slow_shard_are_limited() {
    let kit = TestEdge::with(Options {
        connections_max: 8,
        ..options()
    })
    .await;
    kit.fake.block_reads(true);
    let paths = ["one/index.m3u8", "two/index.m3u8", "three/index.m3u8"];
    let (shed, _, waiting) = select_all(paths.map(|path| Box::pin(get(&kit, path)))).await;
    assert_eq!(shed.summary(), (503, "busy", "no-store"));
    kit.fake.block_reads(false);
    assert!(join_all(waiting).await.iter().all(|reply| reply.status == 404));
    assert_eq!(get(&kit, "four/index.m3u8").await.status, 404, "the permits are free");
}

#[tokio::test]
async fn pages_learn_the_cdn_and_may_load_from_it() {
    // option | in `hello` | whether the CSP allows the CDN
    let table = [
        ("", "", false),
        ("https://cdn.example/video/", "https://cdn.example/video", true),
    ];
    for (option, base_url, is_allowed) in table {
        let kit = TestEdge::with(Options {
            urls: ExternalUrls {
                hls_cdn: option.into(),
                ..ExternalUrls::default()
            },
            ..options()
        })
        .await;
        let (guest, mut socket) = (kit.guest("bidder").await, kit.socket().await);
        socket.send(json!({"t": "hello", "token": guest.token})).await;
        let hello = socket.next().await;
        assert_eq!(hello["hls_base_url"], base_url);
        assert!(hello["unix_ms"].as_u64().unwrap() > 1_700_000_000_000, "{hello}");
        let page = send(kit.http.get(kit.url("/"))).await;
        for name in ["connect-src", "media-src"] {
            let mut directives = page.header("content-security-policy").split("; ");
            let directive = directives.find(|directive| directive.starts_with(name)).unwrap();
            let has_cdn = directive.split(' ').any(|source| source == "https://cdn.example");
            assert_eq!(has_cdn, is_allowed, "{directive}");
        }
    }
}

#[tokio::test]
async fn only_spectators_who_can_play_hls_are_kept_out_of_the_reserve() {
    let (kit, seller) = streaming(options()).await;
    let bidder = kit.guest("bidder").await;
    kit.live(&seller, "cup").await;
    kit.fake.sfu.fill_region("eu");
    // path | caller | status, code
    let table = [
        ("tea?region=eu&fallback=hls", None, 503, "busy"),
        ("tea?region=eu&fallback=hls", Some(&bidder), 503, "busy"),
        ("tea?region=eu&fallback=hls", Some(&seller), 201, ""),
        ("tea?region=us&fallback=hls", None, 201, ""),
        ("tea?region=eu", Some(&bidder), 201, ""),
        ("tea?region=eu", None, 201, ""),
        ("tea?region=eu&fallback=dash", None, 400, "bad_request"),
        // Without a stream there is no HLS to play, so the SFU responds.
        ("cup?region=eu&fallback=hls", None, 201, ""),
    ];
    for (path, caller, status, code) in table {
        let mut offer = kit.http.post(kit.url(&format!("/whep/{path}"))).body("v=0");
        if let Some(caller) = caller {
            offer = offer.bearer_auth(&caller.token);
        }
        let (got, body) = send_json(offer.header("content-type", "application/sdp")).await;
        let got_code = body["code"].as_str().unwrap_or_default();
        assert_eq!((got.as_u16(), got_code), (status, code), "{path}: {body}");
    }
}

#[tokio::test]
async fn spectators_without_hls_leave_half_of_the_reserve_to_bidders() {
    let (kit, seller) = streaming(options()).await;
    kit.live(&seller, "cup").await;
    let status = async |path: &str| {
        let offer = kit.http.post(kit.url(&format!("/whep/{path}"))).body("v=0");
        let (status, _) = send_json(offer.header("content-type", "application/sdp")).await;
        status.as_u16()
    };
    kit.fake.sfu.fill_region("eu");
    assert_eq!(status("tea?region=eu&spectator=true").await, 201);
    kit.fake.sfu.use_half_of_reserve();
    assert_eq!(status("tea?region=eu&spectator=true").await, 503);
    assert_eq!(status("cup?region=eu&fallback=hls").await, 503);
    let offer = kit.http.post(kit.url("/whep/tea?region=eu&fallback=hls")).body("v=0");
    let (_, problem) = router_testkit::harness::send_json(offer.header("content-type", "application/sdp")).await;
    assert_eq!(problem["cause"], "reserved_for_bidders");
    assert_eq!(status("tea?region=us&spectator=true").await, 201);
    assert_eq!(status("tea?region=eu").await, 201);
}

#[tokio::test]
async fn the_seller_learns_of_an_unfit_codec_and_of_unwatched_layers() {
    let (kit, seller) = streaming(options()).await;
    let request = kit.call(Method::GET, "/api/v1/auctions/tea/encoder", Some(&seller), json!({}));
    let (_, status) = request.await;
    assert_eq!(status["codec_unfit_for_hls"], true);
    assert_eq!(status["unwatched_layers"], 0b110);
    assert_eq!(status["warnings"], json!([]), "released clients know no such warning");
}
