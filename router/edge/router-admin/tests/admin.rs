//! The admin API: authorization, request parsing and progress reporting.

use auction::Rights;
use reqwest::{Method, RequestBuilder};
use router::Options;
use router_testkit::harness::{TestEdge, options, send_json};
use serde_json::{Value, json};
use testkit::timing;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

async fn open() -> TestEdge {
    TestEdge::with(Options {
        admin: true,
        request_timeout_ms: timing::window_ms(300),
        ..options()
    })
    .await
}

fn token(kit: &TestEdge, who: &str, rights: Rights) -> String {
    let id = auction::Id::parse(who).unwrap();
    kit.edge.tokens().mint(&id, who, rights).unwrap().0
}

fn call(kit: &TestEdge, method: Method, path: &str) -> RequestBuilder {
    kit.http.request(method, kit.url(&format!("/api/v1/admin/{path}")))
}

/// A restore request.
fn put(kit: &TestEdge, query: &str, image: &str) -> RequestBuilder {
    let call = call(kit, Method::POST, &format!("shards/3/restore{query}"));
    let call = call.bearer_auth(token(kit, "olga", Rights::OPERATOR));
    call.header("content-type", "application/octet-stream")
        .body(image.to_owned())
}

/// The names and data of a response's server-sent events.
async fn events(request: RequestBuilder) -> Vec<(String, Value)> {
    let text = request
        .header("accept", "text/event-stream")
        .send()
        .await
        .unwrap()
        .text()
        .await
        .unwrap();
    let field = |block: &str, name: &str| {
        let mut lines = block.lines().filter_map(|line| line.strip_prefix(name));
        lines.next().map(|rest| rest.trim().to_owned())
    };
    let blocks = text
        .split("\n\n")
        .filter_map(|block| Some((field(block, "event:")?, field(block, "data:")?)));
    blocks
        .map(|(name, data)| (name, serde_json::from_str(&data).unwrap()))
        .collect()
}

#[tokio::test]
async fn operators_write_and_auditors_read() {
    let kit = open().await;
    let closed = TestEdge::new().await;
    // path | method | allowed for auditors
    let table = [
        ("versions", Method::GET, true),
        ("shards/3/backup", Method::GET, false),
        ("shards/3/backup?dry_run=true", Method::GET, false),
        ("shards/3/restore", Method::POST, false),
        ("shards/3/unsafe-recover", Method::POST, false),
    ];
    for (path, method, auditors) in table {
        let status = async |kit: &TestEdge, rights: Option<Rights>| {
            let call = call(kit, method.clone(), path);
            let call = match rights {
                Some(rights) => call.bearer_auth(token(kit, "x", rights)),
                None => call,
            };
            let call = if path.ends_with("restore") {
                call.header("content-type", "application/octet-stream")
            } else {
                call
            };
            send_json(call).await.0.as_u16()
        };
        assert_eq!(status(&kit, None).await, 401, "{path}: nobody");
        assert_eq!(status(&kit, Some(Rights::SELLER)).await, 403, "{path}: a seller");
        assert_eq!(
            status(&kit, Some(Rights::AUDITOR)).await == 200,
            auditors,
            "{path}: an auditor"
        );
        assert_ne!(status(&kit, Some(Rights::OPERATOR)).await, 403, "{path}: an operator");
        assert_eq!(
            status(&closed, Some(Rights::OPERATOR)).await,
            404,
            "{path}: where it is off"
        );
    }
}

#[tokio::test]
async fn a_node_can_be_added_manually() {
    let kit = open().await;
    let join = async |more: Value| {
        let mut change =
            json!({"kind": "join", "id": 4, "zone": "d", "region": "x", "grpc": "h:1", "http": "http://h:2"});
        change
            .as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        let call = call(&kit, Method::POST, "changes").bearer_auth(token(&kit, "olga", Rights::OPERATOR));
        send_json(call.json(&json!({"change": change}))).await
    };
    let (status, response) = join(json!({"newest": 2})).await;
    assert_eq!(status, 200, "{response}");
    let change = format!("{:?}", kit.fake.last_change().change);
    assert!(
        change.starts_with("Join") && change.contains("zone: \"d\"") && change.contains("weight: 1"),
        "{change}"
    );
    assert_eq!(kit.fake.last_change().max_cluster_version, 2);
    for odd in [json!({"id": -1}), json!({"zone": 5}), json!({"colour": "red"})] {
        assert!(join(odd.clone()).await.0.is_client_error(), "{odd}");
    }
}

#[tokio::test]
async fn a_region_policy_is_a_map_change() {
    use placement::{LeaderRegions, MapChange, RegionPolicy, Survival};
    let kit = open().await;
    let send = async |change: &Value| {
        let call = call(&kit, Method::POST, "changes").bearer_auth(token(&kit, "olga", Rights::OPERATOR));
        send_json(call.json(&json!({"change": change}))).await
    };
    let policy = |leaders, survival| Some(RegionPolicy { leaders, survival });
    for (change, expected) in [
        (
            json!({"kind": "leader_region", "region": "eu"}),
            policy(LeaderRegions::One("eu".into()), Survival::Zone),
        ),
        (
            json!({"kind": "markets", "regions": ["us", "eu"], "survive": "region"}),
            policy(
                LeaderRegions::Markets(["eu".into(), "us".into()].into()),
                Survival::Region,
            ),
        ),
        (json!({"kind": "clear_regions"}), None),
    ] {
        let (status, response) = send(&change).await;
        assert_eq!(status, 200, "{response}");
        assert_eq!(kit.fake.last_change().change, MapChange::Regions(expected));
    }
    for invalid in [
        json!({"kind": "leader_region"}),
        json!({"kind": "leader_region", "region": "eu", "survive": "rack"}),
        json!({"kind": "markets", "regions": ["eu"], "region": "us"}),
    ] {
        assert!(send(&invalid).await.0.is_client_error(), "{invalid}");
    }
}

#[tokio::test]
async fn a_backup_has_a_body_and_metadata() {
    let kit = open().await;
    let olga = token(&kit, "olga", Rights::OPERATOR);
    let whole = call(&kit, Method::GET, "shards/3/backup")
        .bearer_auth(&olga)
        .send()
        .await
        .unwrap();
    let head: Value = serde_json::from_str(whole.headers()["rushroom-image"].to_str().unwrap()).unwrap();
    assert_eq!(head["shard"], 3);
    assert_eq!(kit.fake.last_backup_requester(), "olga");
    assert_eq!(whole.headers()["content-type"], "application/octet-stream");
    assert_eq!(whole.bytes().await.unwrap(), "all of it");
    let (status, head) = send_json(call(&kit, Method::GET, "shards/3/backup?dry_run=true").bearer_auth(&olga)).await;
    assert_eq!((status.as_u16(), &head["shard"]), (200, &json!(3)));
    let (status, why) = send_json(call(&kit, Method::GET, "shards/5/backup").bearer_auth(&olga)).await;
    assert_eq!((status.as_u16(), &why["refused"]["code"]), (409, &json!("not_leader")));
    let (status, _) = send_json(call(&kit, Method::GET, "shards/x/backup").bearer_auth(&olga)).await;
    assert_eq!(status, 404);
}

#[tokio::test]
async fn a_restore_reports_its_result_or_streams_progress() {
    let kit = open().await;
    let (status, done) = send_json(put(&kit, "?force=a%20drill", "octets")).await;
    let wanted = json!({"shard": 3, "node": 0, "replica": 0, "index": 0, "auctions": 0, "epoch": 0});
    assert_eq!((status.as_u16(), &done), (200, &wanted));
    let request = kit.fake.last_restore();
    assert_eq!(
        (&*request.who, request.force.as_deref(), request.dry_run),
        ("olga", Some("a drill"), false)
    );
    assert_eq!(std::io::read_to_string(request.backup.unwrap()).unwrap(), "octets");
    let (status, why) = send_json(put(&kit, "", "octets")).await;
    assert_eq!((status.as_u16(), &why["refused"]["code"]), (409, &json!("gives_up")));
    let response = events(put(&kit, "?force=a%20drill&dry_run=true", "octets")).await;
    let names: Vec<_> = response.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, ["progress", "done"]);
    assert_eq!(
        (&response[0].1["step"], &response[1].1["done"]),
        (&json!("weighed"), &json!(false))
    );
    let olga = token(&kit, "olga", Rights::OPERATOR);
    let recover = |body: Value| {
        call(&kit, Method::POST, "shards/3/unsafe-recover")
            .bearer_auth(&olga)
            .json(&body)
    };
    let response = events(recover(json!({}))).await;
    assert_eq!(
        (response[1].0.as_str(), &response[1].1["refused"]["code"]),
        ("refused", &json!("gives_up"))
    );
    let (status, _) = send_json(recover(json!({"force": "lost", "drop_unreadable": true}))).await;
    let request = kit.fake.last_restore();
    assert_eq!((status.as_u16(), request.force.as_deref()), (200, Some("lost")));
    assert!(request.drop_unreadable && request.backup.is_none());
}

#[tokio::test]
async fn a_transfer_returns_the_leader_or_a_rejection() {
    let kit = open().await;
    let transfer = |body: Value| {
        let call = call(&kit, Method::POST, "shards/1/leader").bearer_auth(token(&kit, "olga", Rights::OPERATOR));
        send_json(call.json(&body))
    };
    let (status, body) = transfer(json!({"to": 3})).await;
    let refused = json!({"code": "closes_soon", "why": "an auction is about to close", "may_be_forced": true});
    assert_eq!((status.as_u16(), body), (409, json!({"refused": refused})));
    let (status, body) = transfer(json!({"to": 3, "force": "a drill"})).await;
    assert_eq!(
        (status.as_u16(), body),
        (200, json!({"shard": 1, "leader": 3, "done": true}))
    );
}

/// Sends an unterminated chunked backup and returns the response status.
async fn chunked(kit: &TestEdge, chunks: &str) -> String {
    let mut socket = tokio::net::TcpStream::connect(kit.addr).await.unwrap();
    let olga = token(kit, "olga", Rights::OPERATOR);
    let request = format!(
        "POST /api/v1/admin/shards/3/restore HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {olga}\r\n\
         content-type: application/octet-stream\r\ntransfer-encoding: chunked\r\n\r\n{chunks}"
    );
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut head = [0; 12];
    socket.read_exact(&mut head).await.unwrap();
    String::from_utf8_lossy(&head[9..]).into_owned()
}

#[tokio::test]
async fn an_invalid_backup_upload_is_rejected() {
    let kit = open().await;
    let long = "x".repeat(65);
    assert_eq!(
        send_json(put(&kit, "", &long)).await.0,
        413,
        "it does not fit on the disk"
    );
    let piece = format!("28\r\n{}\r\n", &long[..40]);
    assert_eq!(chunked(&kit, &piece.repeat(2)).await, "413", "no declared length");
    assert_eq!(chunked(&kit, &piece).await, "504", "the upload is interrupted");
    let olga = token(&kit, "olga", Rights::OPERATOR);
    let text = call(&kit, Method::POST, "shards/3/restore")
        .bearer_auth(&olga)
        .body("{}");
    assert_eq!(send_json(text).await.0, 415);
    for query in ["?dry_run=maybe", "?colour=red"] {
        assert_eq!(send_json(put(&kit, query, "octets")).await.0, 400, "{query}");
    }
}

#[tokio::test]
async fn invalid_api_tokens_are_rate_limited_without_locking_out_a_valid_one() {
    let kit = TestEdge::with(Options {
        admin: true,
        loopback_unlimited: false,
        ..options()
    })
    .await;
    let request = router::NewApiToken {
        name: "ci".into(),
        scopes: vec!["cluster:read".into()],
        expires_in_s: None,
    };
    let (valid, _) = kit.edge.api_tokens().create("olga", request).await.unwrap();
    let status = async |path: &str, token: &str| send_json(call(&kit, Method::GET, path).bearer_auth(token)).await.0;
    assert_eq!(status("versions", &valid).await, 200);
    for path in ["versions", "access"] {
        let (before, mut lookups) = (kit.fake.record_reads(), 0);
        loop {
            match status(path, &format!("rushroom_ci_{lookups}")).await.as_u16() {
                401 => lookups += 1,
                429 => break,
                other => panic!("{path}: {other}"),
            }
            assert!(lookups < 1_000, "{path} has no limit");
        }
        assert_eq!(kit.fake.record_reads() - before, lookups, "a 429 costs no read");
        assert_eq!(status(path, &valid).await, 200);
    }
}
