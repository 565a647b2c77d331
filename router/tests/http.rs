//! The success path and the authorization of each HTTP endpoint.

use auction::Rights;
use reqwest::Method;
use router::Options;
use router_testkit::harness::{TestEdge, item, options, send_json};
use router_testkit::wait::wait_until;
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use testkit::timing;

#[tokio::test]
async fn an_auction_from_draft_to_sold() {
    let kit = TestEdge::new().await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.draft(&seller, "tea").await;
    let path = |verb: &str| format!("/api/v1/auctions/tea/{verb}");
    let mut edit = item("tea");
    edit["version"] = json!(1);
    edit["title"] = json!("A better teapot");
    let (_, body) = kit.call(Method::PUT, "/api/v1/auctions/tea", Some(&seller), edit).await;
    assert_eq!(
        (&body["title"], &body["version"]),
        (&json!("A better teapot"), &json!(2)),
        "{body}"
    );
    // verb | body | phase after it
    let steps = [
        ("schedule", json!({"start_at_ms": 4_000_000_000_000u64}), "scheduled"),
        ("start", json!({}), "live"),
        ("pause", json!({}), "paused"),
        ("resume", json!({}), "live"),
        ("extend", json!({"ms": 5_000}), "live"),
    ];
    for (verb, body, phase) in steps {
        let (status, body) = kit.call(Method::POST, &path(verb), Some(&seller), body).await;
        assert_eq!(
            (status.as_u16(), body["phase"].as_str()),
            (200, Some(phase)),
            "{verb}: {body}"
        );
    }
    let (status, verdict) = kit.bid("tea", &bidder, "k1", 1_000).await;
    assert_eq!(
        (status.as_u16(), &verdict["ok"], &verdict["dup"]),
        (200, &json!(true), &json!(false)),
        "{verdict}"
    );
    let (_, again) = kit.bid("tea", &bidder, "k1", 1_000).await;
    assert_eq!(
        (&again["ok"], &again["dup"], &again["seq"]),
        (&json!(true), &json!(true), &verdict["seq"])
    );
    kit.fake.advance(70_000);
    let (_, body) = kit.get("/api/v1/auctions/tea").await;
    assert_eq!(
        (&body["phase"], &body["outcome"], &body["leader"]),
        (&json!("closed"), &json!("sold"), &json!(bidder.id))
    );
    let (_, events) = kit.get("/api/v1/auctions/tea/events?after=1&limit=2").await;
    assert_eq!(events["items"].as_array().unwrap().len(), 2);
    assert_eq!((&events["items"][0]["seq"], &events["next"]), (&json!(2), &json!(3)));
    // The event list is complete even though the nearest replica lags.
    kit.fake.lags(1, 5);
    let (_, all) = kit.get("/api/v1/auctions/tea/events").await;
    let types: Vec<_> = all["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|e| e["ty"].as_str().unwrap())
        .collect();
    assert_eq!(types, ["open", "pause", "resume", "extend", "bid", "close"]);
}

#[tokio::test]
async fn an_export_is_the_auction_and_each_event_of_it() {
    let kit = TestEdge::new().await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    for n in 0..600u64 {
        let who = if n % 2 == 0 { "ann" } else { "bob" };
        kit.fake.act(
            "tea",
            who,
            auction::Action::Bid {
                amount: 1_000 + 100 * n,
            },
        );
    }
    kit.bid("tea", &bidder, "last", 1_000_000).await;
    for (query, end) in [("", 0), ("?replica=local", 1)] {
        let text = kit
            .http
            .get(kit.url(&format!("/api/v1/auctions/tea/export{query}")))
            .send()
            .await
            .unwrap();
        let text = text.text().await.unwrap();
        let lines: Vec<Value> = text.lines().map(|l| serde_json::from_str(l).unwrap()).collect();
        assert_eq!(lines.len(), 1 + 602 + end, "{query}");
        assert_eq!(
            (&lines[0]["format"], &lines[0]["auction"]["seq"]),
            (&json!("rushroom-export/3"), &json!(602))
        );
        let seqs: Vec<u64> = lines[1..603].iter().map(|l| l["seq"].as_u64().unwrap()).collect();
        assert_eq!(seqs, (1..=602).collect::<Vec<_>>());
        if end == 1 {
            assert_eq!(
                (&lines[603]["node"], &lines[603]["term"], &lines[603]["index"]),
                (&json!(1), &json!(5), &json!(99))
            );
        }
    }
    kit.fake.down(1);
    let (status, body) = kit.get("/api/v1/auctions/tea/export?replica=local").await;
    assert_eq!((status.as_u16(), &body["code"]), (404, &json!("not_found")));
}

#[tokio::test]
async fn create_is_idempotent_per_key() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    let mut body = item("x");
    body.as_object_mut().unwrap().remove("id");
    let create = |key: Option<&'static str>| {
        let mut request = kit
            .http
            .post(kit.url("/api/v1/auctions"))
            .bearer_auth(&seller.token)
            .json(&body);
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        send_json(request)
    };
    let (first, second, other, none) = (
        create(Some("k")).await,
        create(Some("k")).await,
        create(Some("l")).await,
        create(None).await,
    );
    assert_eq!(
        (first.0.as_u16(), second.0.as_u16(), other.0.as_u16(), none.0.as_u16()),
        (201, 201, 201, 201)
    );
    assert_eq!(first.1["id"], second.1["id"]);
    assert_ne!(first.1["id"], other.1["id"]);
    assert_eq!(none.1["id"].as_str().unwrap().len(), 10);
}

fn ids(body: &Value) -> Vec<String> {
    let items = body["items"].as_array().unwrap().iter();
    items.map(|a| a["id"].as_str().unwrap().into()).collect()
}

#[tokio::test]
async fn lists_come_in_pages_and_keep_drafts_to_their_seller() {
    let kit = TestEdge::with(Options {
        list_cache_ms: 0,
        ..options()
    })
    .await;
    let (seller, other) = (kit.guest("seller").await, kit.guest("seller").await);
    for n in 0..5 {
        kit.live(&seller, &format!("live{n}")).await;
    }
    kit.draft(&seller, "draft1").await;
    kit.draft(&other, "draft2").await;
    kit.fake.act(
        "live4",
        "op",
        auction::Action::Cancel {
            reason: "broken".into(),
        },
    );
    let (_, page) = kit.get("/api/v1/auctions?limit=3").await;
    assert_eq!(ids(&page), ["live0", "live1", "live2"]);
    let next = page["next"].as_str().unwrap();
    let (_, page) = kit.get(&format!("/api/v1/auctions?limit=3&cursor={next}")).await;
    assert_eq!(
        (ids(&page), &page["next"]),
        (vec!["live3".into(), "live4".into()], &Value::Null)
    );
    let (_, page) = kit.get("/api/v1/auctions?state=closed").await;
    assert_eq!(ids(&page), ["live4"]);
    let (_, page) = kit.get("/api/v1/auctions?state=draft").await;
    assert_eq!(ids(&page), [""; 0]);
    let (_, page) = kit
        .call(Method::GET, "/api/v1/auctions?state=draft", Some(&other), json!({}))
        .await;
    assert_eq!(ids(&page), ["draft2"]);
    let (_, page) = kit.get(&format!("/api/v1/auctions?seller={}", other.id)).await;
    assert_eq!(ids(&page), [""; 0]);
    for bad in ["state=sold", "cursor=!!", "limit=x"] {
        let (status, body) = kit.get(&format!("/api/v1/auctions?{bad}")).await;
        assert_eq!((status.as_u16(), &body["code"]), (400, &json!("bad_request")), "{bad}");
    }
}

/// Closed auctions are paged by id, and a full page reports whether more follow.
#[tokio::test]
async fn closed_auctions_are_paged() {
    let kit = TestEdge::with(Options {
        list_cache_ms: 0,
        ..options()
    })
    .await;
    let (seller, other) = (kit.guest("seller").await, kit.guest("seller").await);
    for n in 0..5 {
        kit.live(&seller, &format!("live{n}")).await;
    }
    for n in [0, 2, 3, 4] {
        kit.fake.act(
            &format!("live{n}"),
            "op",
            auction::Action::Cancel {
                reason: "broken".into(),
            },
        );
    }
    for (params, pages) in [
        ("limit=2", vec!["live1 live0", "live2 live3", "live4"]),
        ("limit=5", vec!["live1 live0 live2 live3 live4"]),
        ("limit=1", vec!["live1", "live0", "live2", "live3", "live4"]),
        ("state=closed&limit=2", vec!["live0 live2", "live3 live4"]),
        ("state=closed&limit=3", vec!["live0 live2 live3", "live4"]),
        ("state=live", vec!["live1"]),
    ] {
        let (mut seen, mut cursor) = (Vec::new(), String::new());
        loop {
            let (_, page) = kit.get(&format!("/api/v1/auctions?{params}{cursor}")).await;
            seen.push(ids(&page).join(" "));
            let Some(next) = page["next"].as_str() else { break };
            cursor = format!("&cursor={next}");
        }
        assert_eq!(seen, pages, "{params}");
    }
    let (_, page) = kit
        .get(&format!("/api/v1/auctions?state=closed&seller={}", seller.id))
        .await;
    assert_eq!(ids(&page).len(), 4);
    let (_, page) = kit
        .get(&format!("/api/v1/auctions?state=closed&seller={}", other.id))
        .await;
    assert_eq!((ids(&page).len(), &page["next"]), (0, &Value::Null));
}

/// Creates and cancels the auctions over0, over1 and so on.
async fn over(kit: &TestEdge, many: usize) {
    let seller = kit.guest("seller").await;
    for n in 0..many {
        let id = format!("over{n}");
        kit.live(&seller, &id).await;
        let reason = "broken".into();
        kit.fake.act(&id, "op", auction::Action::Cancel { reason });
    }
}

/// A page omits an unreadable auction and names its shard, and later pages still follow.
#[tokio::test]
async fn paging_continues_past_an_unreadable_auction() {
    let kit = TestEdge::with(Options {
        list_cache_ms: 0,
        ..options()
    })
    .await;
    over(&kit, 5).await;
    // unreadable | limit | pages, where `?` marks a missing shard
    let table = [
        (None, 2, vec!["over0 over1", "over2 over3", "over4"]),
        (Some("over0"), 2, vec!["over1 ?", "over2 over3", "over4"]),
        (Some("over1"), 2, vec!["over0 ?", "over2 over3", "over4"]),
        (Some("over2"), 2, vec!["over0 over1", "over3 ?", "over4"]),
        (Some("over4"), 2, vec!["over0 over1", "over2 over3", "?"]),
        (Some("over1"), 1, vec!["over0", "?", "over2", "over3", "over4"]),
        (Some("over3"), 5, vec!["over0 over1 over2 over4 ?"]),
    ];
    for (unread, limit, pages) in table {
        kit.fake.make_unreadable(unread);
        let (mut seen, mut cursor) = (Vec::new(), String::new());
        loop {
            let params = format!("state=closed&limit={limit}{cursor}");
            let (_, page) = kit.get(&format!("/api/v1/auctions?{params}")).await;
            let mut words = ids(&page);
            words.extend(page["missing"].is_array().then(|| "?".into()));
            seen.push(words.join(" "));
            let Some(next) = page["next"].as_str() else { break };
            cursor = format!("&cursor={next}");
        }
        assert_eq!(seen, pages, "{unread:?}, limit {limit}");
    }
}

/// Only requests for the same page wait for a slow one.
#[tokio::test]
async fn a_page_that_is_slow_holds_up_no_other() {
    let hour = 3_600_000;
    let kit = TestEdge::with(Options {
        list_cache_ms: hour,
        node_timeout_ms: hour,
        request_timeout_ms: hour,
        ..options()
    })
    .await;
    over(&kit, 4).await;
    let path = "/api/v1/auctions?state=closed";
    let next = async |limit: usize| {
        let (_, page) = kit.get(&format!("{path}&limit={limit}")).await;
        page["next"].as_str().unwrap().to_owned()
    };
    let (after0, after1) = (next(1).await, next(2).await);
    kit.fake.block_closed_page(Some("over0"));
    let slow = kit.url(&format!("{path}&limit=1&cursor={after0}"));
    let slow: Vec<_> = (0..8)
        .map(|_| tokio::spawn(send_json(kit.http.get(slow.clone()))))
        .collect();
    kit.fake.wait_closed_page("over0").await;
    // A different cursor, then a cached page.
    for (params, want) in [
        (format!("limit=1&cursor={after1}"), "over2"),
        ("limit=1".into(), "over0"),
    ] {
        let asked = format!("{path}&{params}");
        let got = tokio::time::timeout(timing::limit(Duration::from_secs(20)), kit.get(&asked)).await;
        assert_eq!(ids(&got.expect("an answer in time").1), [want], "{params}");
    }
    kit.fake.block_closed_page(None);
    for page in slow {
        assert_eq!(ids(&page.await.unwrap().1), ["over1"]);
    }
    assert_eq!(kit.fake.closed_page_count("over0"), 2, "each shard once, for all eight");
}

#[tokio::test]
async fn chat_is_read_over_http_too() {
    let kit = TestEdge::new().await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    let mut ws = kit.authed_socket(&bidder).await;
    ws.join("tea").await;
    for n in 0..3 {
        ws.send(json!({"t": "chat", "a": "tea", "id": format!("c{n}"), "text": format!("hi {n}")}))
            .await;
        let line = ws.until(&["chat"]).await;
        assert_eq!(
            (&line["chat"]["cseq"], &line["chat"]["from"]),
            (&json!(n + 1), &json!(bidder.id))
        );
    }
    let (_, body) = kit.get("/api/v1/auctions/tea/chat").await;
    let texts: Vec<_> = body["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|l| l["text"].as_str().unwrap())
        .collect();
    assert_eq!(texts, ["hi 0", "hi 1", "hi 2"]);
}

#[tokio::test]
async fn video_is_published_by_the_seller_and_watched_while_open() {
    let kit = TestEdge::new().await;
    let (seller, viewer) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "live").await;
    kit.draft(&seller, "draft").await;
    kit.live(&seller, "over").await;
    kit.fake.act(
        "over",
        "op",
        auction::Action::Cancel {
            reason: "broken".into(),
        },
    );
    let sdp = "application/sdp";
    let big = "v=0".repeat(30_000);
    // path | who | type | body | status, code
    let table = [
        ("/whip/live", Some(&seller), sdp, "v=0", 201, ""),
        ("/whip/draft", Some(&seller), sdp, "v=0", 201, ""),
        ("/whip/live", None, sdp, "v=0", 401, "auth"),
        ("/whip/live", Some(&viewer), sdp, "v=0", 403, "auth"),
        ("/whip/over", Some(&seller), sdp, "v=0", 409, "closed"),
        ("/whip/none", Some(&seller), sdp, "v=0", 404, "not_found"),
        (
            "/whip/live",
            Some(&seller),
            "application/json",
            "v=0",
            415,
            "unsupported",
        ),
        ("/whip/live", Some(&seller), sdp, "", 400, "bad_request"),
        ("/whip/live", Some(&seller), sdp, "nonsense", 400, "bad_request"),
        ("/whip/live", Some(&seller), sdp, &big, 413, "too_large"),
        ("/whep/live", None, sdp, "v=0", 201, ""),
        ("/whep/draft", None, sdp, "v=0", 409, "not_open"),
        ("/whep/draft", Some(&viewer), sdp, "v=0", 409, "not_open"),
        ("/whep/draft", Some(&seller), sdp, "v=0", 201, ""),
        ("/whep/over", None, sdp, "v=0", 409, "closed"),
        ("/whep/a%20b", None, sdp, "v=0", 404, "not_found"),
    ];
    for (path, who, kind, body, status, code) in table {
        let mut request = kit
            .http
            .post(kit.url(path))
            .header("content-type", kind)
            .body(body.to_owned());
        if let Some(who) = who {
            request = request.bearer_auth(&who.token);
        }
        let (got, body) = send_json(request).await;
        let got_code = body["code"].as_str().unwrap_or_default();
        assert_eq!((got.as_u16(), got_code), (status, code), "{path} {kind}: {body}");
    }
    let call = |method: Method, path: &str, kind: &str| {
        send_json(
            kit.http
                .request(method, kit.url(path))
                .header("content-type", kind)
                .header("if-match", "*")
                .body("a=x"),
        )
    };
    let fragment = "application/trickle-ice-sdpfrag";
    assert_eq!(call(Method::PATCH, "/media/pub-live", fragment).await.0, 204);
    assert_eq!(call(Method::PATCH, "/media/pub-live", "text/plain").await.0, 415);
    assert_eq!(call(Method::PATCH, "/media/other", fragment).await.0, 404);
    assert_eq!(call(Method::DELETE, "/media/pub-live", "").await.0, 200);
    assert_eq!(call(Method::DELETE, "/media/a%2Fb", "").await.0, 404);
}

#[tokio::test]
async fn a_viewer_selects_a_simulcast_layer() {
    let kit = TestEdge::new().await;
    for (session, body, status) in [
        ("view-best", json!({}), 204),
        ("view-rows", json!({"max_height": 360}), 204),
        ("view-name", json!({"name": "q"}), 204),
        ("view-rows", json!({"max_height": 360, "name": "q"}), 400),
        ("view-rows", json!({"max_height": -1}), 422),
        ("view-rows", json!({"max_height": 70_000}), 422),
        ("other", json!({}), 404),
    ] {
        let path = format!("/media/{session}/layer");
        let (got, answer) = kit.call(Method::PUT, &path, None, body.clone()).await;
        assert_eq!(got.as_u16(), status, "{session} {body}: {answer}");
    }
}

#[tokio::test]
async fn the_cluster_is_for_operators_outside_a_demo() {
    let kit = TestEdge::new().await;
    let guest = kit.guest("bidder").await;
    let operator = kit.user_with("op", "Op", Rights::OPERATOR).token;
    let status = async |token: Option<&str>| {
        let mut request = kit.http.get(kit.url("/api/v1/cluster"));
        if let Some(token) = token {
            request = request.bearer_auth(token);
        }
        send_json(request).await.0.as_u16()
    };
    assert_eq!(
        (
            status(None).await,
            status(Some(&guest.token)).await,
            status(Some(&operator)).await
        ),
        (401, 403, 200)
    );
    let stop =
        |kit: &TestEdge, node: &str| send_json(kit.http.post(kit.url(&format!("/api/v1/admin/nodes/{node}/stop"))));
    assert_eq!(stop(&kit, "2").await.0, 403);
    assert!(kit.fake.stopped().is_empty());
    let demo = TestEdge::with(Options {
        demo: true,
        ..options()
    })
    .await;
    assert_eq!(send_json(demo.http.get(demo.url("/api/v1/cluster"))).await.0, 200);
    let statuses = (
        stop(&demo, "2").await.0.as_u16(),
        stop(&demo, "9").await.0.as_u16(),
        stop(&demo, "x").await.0.as_u16(),
    );
    assert_eq!((statuses, demo.fake.stopped()), ((202, 404, 404), vec![2]));
}

#[tokio::test]
async fn only_a_demos_pages_may_reach_further_ports_and_only_of_its_own_hosts() {
    for demo in [false, true] {
        let kit = TestEdge::with(Options { demo, ..options() }).await;
        let response = kit.http.get(kit.url("/")).send().await.unwrap();
        let policy = response.headers()["content-security-policy"].to_str().unwrap();
        assert_eq!(policy.contains(" http://10.0.0.2:* ws://10.0.0.2:*"), demo, "{policy}");
        let mut wildcards = policy.split([' ', ';']).filter(|source| source.contains('*'));
        assert!(
            wildcards.all(|source| demo && source.contains("://10.0.0.") && source.ends_with(":*")),
            "{policy}"
        );
    }
}

#[tokio::test]
async fn every_response_has_security_headers() {
    let kit = TestEdge::new().await;
    for path in ["/", "/room/tea", "/api/v1/auctions", "/api/v1/none", "/nothing.js"] {
        let response = kit.http.get(kit.url(path)).send().await.unwrap();
        let header = |name: &str| {
            response
                .headers()
                .get(name)
                .map(|v| v.to_str().unwrap().to_owned())
                .unwrap_or_default()
        };
        assert_eq!(header("x-content-type-options"), "nosniff", "{path}");
        assert!(
            header("content-security-policy").contains("ws://10.0.0.2:8080"),
            "{path}"
        );
        assert!(!header("content-security-policy").contains("unsafe"), "{path}");
        assert_eq!(header("access-control-allow-origin"), "*", "{path}");
        assert!(!header("cache-control").is_empty(), "{path}");
    }
    let preflight = kit.http.request(Method::OPTIONS, kit.url("/api/v1/auctions"));
    let response = preflight
        .header("access-control-request-method", "POST")
        .send()
        .await
        .unwrap();
    assert_eq!(response.status(), 204);
}

#[tokio::test]
async fn paths_of_the_page_get_the_page_and_paths_of_the_api_get_problems() {
    let kit = TestEdge::new().await;
    // method | path | status | code
    let table = [
        (Method::GET, "/", 200, ""),
        (Method::GET, "/room/tea", 200, ""),
        (Method::GET, "/assets/none.js", 404, ""),
        (Method::GET, "/../Cargo.toml", 404, ""),
        (Method::GET, "/api/v1/none", 404, "no_such_path"),
        (Method::DELETE, "/api/v1/auctions", 405, "method"),
        (Method::POST, "/room/tea", 405, "method"),
        (Method::GET, "/ws", 400, "bad_request"),
        (Method::GET, "/api/v1/openapi.json", 200, ""),
    ];
    for (method, path, status, code) in table {
        let (got, body) = send_json(kit.http.request(method.clone(), kit.url(path))).await;
        assert_eq!(
            (got.as_u16(), body["code"].as_str().unwrap_or_default()),
            (status, code),
            "{method} {path}"
        );
    }
    let page = kit.http.get(kit.url("/")).send().await.unwrap();
    let etag = page.headers()["etag"].clone();
    assert_eq!(
        kit.http
            .get(kit.url("/"))
            .header("if-none-match", etag)
            .send()
            .await
            .unwrap()
            .status(),
        304
    );
}

/// No route supports `TRACE`, so the response lists a path's methods in `Allow` without running a handler.
#[tokio::test]
async fn each_described_path_has_exactly_its_described_methods() {
    let kit = TestEdge::new().await;
    let api: Value = serde_json::from_str(&router::openapi()).unwrap();
    let paths = api["paths"].as_object().unwrap();
    assert!(paths.len() > 100, "{}", paths.len());
    for (path, item) in paths {
        let url = kit.url(&path.replace(['{', '}'], ""));
        let response = kit.http.request(Method::TRACE, url).send().await.unwrap();
        assert_eq!(response.status(), 405, "{path}");
        let allow = response.headers()["allow"].to_str().unwrap().to_lowercase();
        // `GET` implies `HEAD`, and the `OPTIONS` of tus and WHIP is not an operation.
        let is_implied = |method: &str| method == "options" || (method == "head" && item.get("get").is_some());
        let mounted: BTreeSet<&str> = allow.split(',').filter(|method| !is_implied(method)).collect();
        let described: BTreeSet<&str> = item.as_object().unwrap().keys().map(String::as_str).collect();
        assert_eq!(mounted, described, "{path}");
    }
}

#[tokio::test]
async fn loopback_is_unlimited_but_forwarded_clients_are_not() {
    let kit = TestEdge::with(Options {
        guests_per_min: 1,
        ..options()
    })
    .await;
    for (forwarded, status) in [(false, 200), (false, 200), (true, 200), (true, 429), (false, 200)] {
        let mut asked = kit.http.post(kit.url("/api/v1/auth/guest")).json(&json!({}));
        if forwarded {
            asked = asked.header("x-forwarded-for", "192.0.2.7");
        }
        assert_eq!(asked.send().await.unwrap().status(), status, "{forwarded}");
    }
}

#[tokio::test]
async fn limits_answer_429_with_a_time_to_wait() {
    let limited = Options {
        bids_per_s: 1,
        guests_per_min: 1,
        loopback_unlimited: false,
        ..options()
    };
    let kit = TestEdge::with(limited).await;
    let bidder = kit.guest("bidder").await;
    let (status, body) = kit.call(Method::POST, "/api/v1/auth/guest", None, json!({})).await;
    assert_eq!((status.as_u16(), &body["code"]), (429, &json!("rate")));
    let (began, mut extra) = (Instant::now(), 0);
    for n in 0..4 {
        assert_eq!(kit.bid("none", &bidder, &format!("k{n}"), 1).await.0, 404);
    }
    // The bucket regains one token a second: that many extra bids may pass, and no more.
    let response = loop {
        let request = kit.http.post(kit.url("/api/v1/auctions/none/bids"));
        let request = request.bearer_auth(&bidder.token).header("idempotency-key", "k");
        let response = request.json(&json!({"amount": 1})).send().await.unwrap();
        extra += 1;
        if response.status() != 404 || extra > began.elapsed().as_secs() {
            break response;
        }
    };
    assert_eq!(
        (
            response.status().as_u16(),
            response.headers()["retry-after"].to_str().unwrap()
        ),
        (429, "1")
    );
}

#[tokio::test]
async fn a_slow_request_times_out() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let kit = TestEdge::with(Options {
        header_timeout_ms: timing::window_ms(50),
        request_timeout_ms: timing::window_ms(100),
        ..options()
    })
    .await;
    let head = "GET / HTTP/1.1\r\nhost: x\r\n";
    let body =
        "POST /api/v1/auth/guest HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\ncontent-length: 99\r\n\r\n{";
    // Unfinished headers, an unfinished body, and a second request that never comes.
    let gateway = ["HTTP/1.1 504", "HTTP/1.1 504"];
    // Also clients that send nothing, or only the HTTP/2 preface, which gets a SETTINGS frame.
    let silent = [("", ["", ""]), ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", ["\0\0", "\0\0"])];
    for (sent, answers) in silent
        .into_iter()
        .chain([(head, ["", "HTTP/1.1 408"]), (body, gateway)])
    {
        let mut stream = tokio::net::TcpStream::connect(kit.addr).await.unwrap();
        stream.write_all(sent.as_bytes()).await.unwrap();
        let mut rest = Vec::new();
        let end = tokio::time::timeout(timing::limit(Duration::from_secs(20)), stream.read_to_end(&mut rest)).await;
        assert!(end.is_ok(), "the connection stayed open: {sent}");
        let rest = String::from_utf8_lossy(&rest);
        let known = answers.iter().any(|answer| {
            if answer.is_empty() {
                rest.is_empty()
            } else {
                rest.starts_with(answer)
            }
        });
        assert!(known, "{rest}");
    }
}

#[tokio::test]
async fn a_full_edge_rejects_sockets_until_one_closes() {
    let kit = TestEdge::with(Options {
        sockets_max: 1,
        ..options()
    })
    .await;
    let one = kit.socket().await;
    let url = format!("ws://{}/ws", kit.addr);
    assert!(tokio_tungstenite::connect_async(&url).await.is_err(), "503");
    drop(one);
    wait_until("the socket has closed", async || kit.edge.sockets() == 0).await;
    kit.socket().await;
}
