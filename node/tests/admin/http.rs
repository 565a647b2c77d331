//! The HTTP admin API against a real cluster: dry runs of every change, server-sent events, versions, manual joins, and
//! the backup and restore of a shard after the loss of all disks.

use crate::common::{Cluster, SECRET, SHARDS, TIMEOUT, admin_json, auction, create_users, http, run_admin, sample_bid};
use reqwest::{Client, Method, RequestBuilder, Response};
use serde_json::{Value, json};
use testkit::polling::{Poller, retry};

/// An admin API client with an operator's token.
struct AdminClient {
    http: Client,
    token: String,
}

impl AdminClient {
    fn new() -> AdminClient {
        let options = router::Options {
            token_secret: router::Secret::of(SECRET.as_bytes()),
            ..router::Options::default()
        };
        let id = auction::Id::parse("olga").unwrap();
        let tokens = router::auth::Tokens::new(&options);
        AdminClient {
            http: http::builder().no_proxy().build().unwrap(),
            token: tokens.mint(&id, "Olga", auction::Rights::OPERATOR).unwrap().0,
        }
    }

    fn request(&self, cluster: &Cluster, at: usize, method: Method, path: &str) -> RequestBuilder {
        let url = format!("{}/api/v1/admin/{path}", cluster.nodes[at].http);
        self.http.request(method, url).bearer_auth(&self.token)
    }

    async fn get(&self, cluster: &Cluster, path: &str) -> Value {
        fetch(self.request(cluster, 0, Method::GET, path)).await.1
    }

    /// The index of the node that considers itself the shard's leader.
    async fn leader(&self, cluster: &Cluster, shard: u32) -> usize {
        let poller = Poller::every_ms(50);
        loop {
            for at in 0..cluster.nodes.len() {
                let path = format!("shards/{shard}/backup?dry_run=true");
                if fetch(self.request(cluster, at, Method::GET, &path)).await.0 == 200 {
                    return at;
                }
            }
            retry!(poller, "shard {shard} has no leader").await;
        }
    }

    /// Builds a request that restores `shard` from `backup`.
    fn restore(&self, cluster: &Cluster, shard: u32, query: &str, backup: &[u8]) -> RequestBuilder {
        let req = self.request(cluster, 0, Method::POST, &format!("shards/{shard}/restore{query}"));
        req.header("content-type", "application/octet-stream")
            .body(backup.to_vec())
    }

    async fn audit(&self, cluster: &Cluster) -> String {
        self.get(cluster, "overview").await["audit"].to_string()
    }
}

async fn fetch(request: RequestBuilder) -> (u16, Value) {
    let response = request.send().await.unwrap();
    (response.status().as_u16(), response.json().await.unwrap())
}

/// Reads a server-sent event stream to its end. Returns the event names and the data of the last event.
async fn collect_events(request: RequestBuilder) -> (Vec<String>, Value) {
    let response = request.header("accept", "text/event-stream").send().await.unwrap();
    let text = response.text().await.unwrap();
    let all = |name: &str| {
        let lines = text.lines().filter_map(|line| line.strip_prefix(name));
        lines.map(|rest| rest.trim().to_owned()).collect::<Vec<_>>()
    };
    let last = serde_json::from_str(all("data:").last().unwrap()).unwrap();
    (all("event:"), last)
}

/// The next event of an open stream, skipping keep-alive comments.
async fn next_event(stream: &mut Response, read: &mut Vec<u8>) -> Value {
    loop {
        let Some(end) = read.windows(2).position(|two| two == b"\n\n") else {
            let more = tokio::time::timeout(TIMEOUT, stream.chunk()).await;
            let more = more.expect("timed out waiting for an event").unwrap();
            read.extend_from_slice(&more.expect("the stream has ended"));
            continue;
        };
        let event = String::from_utf8(read.drain(..end + 2).collect()).unwrap();
        let field = |name: &str| event.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        if let Some(data) = field("data:") {
            assert_eq!(field("event:"), Some("overview"), "{event}");
            return serde_json::from_str(data).unwrap();
        }
    }
}

async fn check_typed_client(admin: &AdminClient, cluster: &Cluster) {
    use client::api::{AdminError, admin as api};
    let options = client::ApiOptions {
        nodes: vec![cluster.nodes[0].http.clone()],
        ..client::ApiOptions::default()
    };
    let olga = client::Api::new(options).unwrap().with_token(&admin.token);
    assert_eq!(olga.cluster_status().await.unwrap().nodes.len(), 3);
    assert_eq!(olga.cluster_versions().await.unwrap().nodes.len(), 3);
    assert_eq!(olga.explain_placement(1).await.unwrap().candidates.len(), 3);
    for node in olga.cluster_overview().await.unwrap().nodes {
        assert!(node.has_meta_replica);
    }
    let dry_run = |change| api::MapChangeRequest {
        change,
        dry_run: true,
        version: None,
        force: None,
    };
    let plan = olga.change_map(&dry_run(api::MapChange::Rebalance {})).await.unwrap();
    assert!(!plan.committed);
    let error = olga
        .change_map(&dry_run(api::MapChange::Drain { node: 99 }))
        .await
        .unwrap_err();
    assert!(
        matches!(&error, AdminError::Rejected(why) if why.code == "unknown_node"),
        "{error}"
    );
}

async fn check_joins_and_versions(admin: &AdminClient, cluster: &Cluster) {
    let versions = admin.get(cluster, "versions").await;
    let newest = versions["cluster_version"].as_u64().unwrap();
    let nodes = versions["nodes"].as_array().unwrap();
    assert!(
        nodes.len() == 3 && nodes.iter().all(|n| n["answers"] == true),
        "{versions}"
    );
    let join = |newest: u64, dry_run: bool| {
        let node = json!({"kind": "join", "id": 9, "zone": "z", "region": "x", "grpc": "127.0.0.1:9",
            "http": "http://127.0.0.1:9", "trunk": "127.0.0.1:9", "newest": newest});
        let req = json!({"change": node, "dry_run": dry_run});
        admin.request(cluster, 1, Method::POST, "changes").json(&req)
    };
    // An older build is refused, because it would shut down after joining.
    let (status, refusal) = fetch(join(newest - 1, false)).await;
    assert_eq!(
        (status, &refusal["refused"]["may_be_forced"]),
        (409, &json!(false)),
        "{refusal}"
    );
    let (status, preview) = fetch(join(newest, true)).await;
    assert_eq!((status, &preview["stored"]), (200, &json!(false)), "{preview}");
    assert!(
        !admin.audit(cluster).await.contains("olga"),
        "a dry run must not be audited"
    );
}

/// A dry-run backup writes no file and no audit entry.
async fn check_dry_run_backup(admin: &AdminClient, cluster: &Cluster) {
    let dir = cluster.nodes[0].home.join("kept");
    let preview = std::process::Command::new(env!("CARGO_BIN_EXE_rushroom"))
        .args([
            "admin",
            "--node",
            &cluster.nodes[0].grpc,
            "backup",
            "--all",
            "--dry-run",
            "--to",
        ])
        .arg(format!("file://{}", dir.display()))
        .output()
        .unwrap();
    let text = String::from_utf8([preview.stdout, preview.stderr].concat()).unwrap();
    assert_eq!(
        text.matches("would be backed up: index").count(),
        SHARDS as usize + 1,
        "{text}"
    );
    assert!(
        preview.status.success() && text.contains("nothing was written") && !dir.exists(),
        "{text}"
    );
    assert!(!admin.audit(cluster).await.contains("copied"));
}

/// Downloads a backup from the shard's leader. A follower must refuse and name the leader.
async fn download_backup(admin: &AdminClient, cluster: &Cluster, shard: u32) -> Vec<u8> {
    let path = format!("shards/{shard}/backup");
    let leads = admin.leader(cluster, shard).await;
    assert!(
        !admin.audit(cluster).await.contains("copied"),
        "a dry run must not be audited as a backup"
    );
    let other = (leads + 1) % 3;
    let (status, refusal) = fetch(admin.request(cluster, other, Method::GET, &path)).await;
    assert_eq!(
        (status, &refusal["refused"]["code"]),
        (409, &json!("not_leader")),
        "{refusal}"
    );
    assert_eq!(
        refusal["refused"]["leader"]["http"],
        cluster.nodes[leads].http.as_str(),
        "{refusal}"
    );
    let response = admin.request(cluster, leads, Method::GET, &path).send().await.unwrap();
    let head = response.headers()["rushroom-image"].to_str().unwrap();
    let head: Value = serde_json::from_str(head).unwrap();
    let body = response.bytes().await.unwrap().to_vec();
    assert_eq!(
        (&head["auctions"], &head["bytes"]),
        (&json!(1), &json!(body.len())),
        "{head}"
    );
    assert!(
        admin.audit(cluster).await.contains("copied"),
        "a backup must be audited"
    );
    body
}

/// A restore discards existing data only when forced, and never accepts a truncated backup or another shard's.
async fn check_restore_refusals(admin: &AdminClient, cluster: &Cluster, shard: u32, backup: &[u8]) {
    let other = shard % SHARDS + 1;
    let refused = async |request: RequestBuilder, code: &str| {
        let (status, refusal) = fetch(request).await;
        assert_eq!((status, &refusal["refused"]["code"]), (409, &json!(code)), "{refusal}");
    };
    refused(admin.restore(cluster, shard, "", backup), "gives_up").await;
    refused(admin.restore(cluster, other, "?force=x", backup), "other_shard").await;
    refused(
        admin.restore(cluster, shard, "?force=x", &backup[..backup.len() / 2]),
        "image_unsound",
    )
    .await;
    refused(admin.restore(cluster, 0, "?force=x", backup), "nothing_here").await;
    let recover = |dry_run: bool| {
        let req = admin.request(cluster, 0, Method::POST, &format!("shards/{shard}/unsafe-recover"));
        req.json(&json!({"force": "a drill", "dry_run": dry_run}))
    };
    refused(recover(false), "quorum_there").await;
    let (_, refusal) = fetch(recover(true)).await;
    let left = refusal["left"].as_array().unwrap();
    assert!(
        left.len() == 3 && left.iter().all(|one| one["answers"] == true),
        "{refusal}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_is_backed_up_and_restored_over_http() {
    let mut cluster = Cluster::start("[admin]\nhttp = true").await;
    let admin = AdminClient::new();
    check_joins_and_versions(&admin, &cluster).await;
    check_typed_client(&admin, &cluster).await;
    check_dry_run_backup(&admin, &cluster).await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 1).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction("kept", 600_000)).await.unwrap();
    let shard = selling.start("kept").await.unwrap().shard;
    let before = sample_bid(&api.with_token(&bidders[0].token), "kept", 1_000, "b1").await;
    let backup = download_backup(&admin, &cluster, shard).await;
    check_restore_refusals(&admin, &cluster, shard, &backup).await;

    cluster.kill(&[0, 1, 2]);
    for node in &cluster.nodes {
        std::fs::remove_dir_all(node.home.join("data")).unwrap();
    }
    cluster.start_all().await;
    let poller = Poller::every_ms(100);
    let (status, preview) = loop {
        let outcome = fetch(admin.restore(&cluster, shard, "?dry_run=true", &backup)).await;
        // The restore is refused until the shard has a leader that can confirm it is empty.
        if outcome.0 == 200 || poller.is_expired() {
            break outcome;
        }
        poller.pause().await;
    };
    assert_eq!(
        (status, &preview["done"], &preview["image"]["auctions"]),
        (200, &json!(false), &json!(1)),
        "{preview}"
    );
    assert_eq!(
        admin.get(&cluster, "overview").await["sealed"],
        json!([]),
        "a dry run must not fence"
    );
    let (names, done) = collect_events(admin.restore(&cluster, shard, "", &backup)).await;
    assert_eq!(
        (names.first().unwrap().as_str(), names.last().unwrap().as_str()),
        ("progress", "done"),
        "{done}"
    );
    assert_eq!(
        (&done["shard"], &done["auctions"]),
        (&json!(shard), &json!(1)),
        "{done}"
    );
    let api = cluster.api(0);
    let kept = api.auction("kept").await.unwrap();
    assert_eq!((kept.price, kept.ends_at), (1_000, Some(before.ends_at)), "{kept:?}");
    let audit = admin.audit(&cluster).await;
    assert!(
        audit.contains(&format!("shard {shard}: closed")) && audit.contains("olga"),
        "{audit}"
    );
    cluster.assert_no_panic();
}

/// change | extra request fields (always a dry run) | status | expected in the response
const CHANGES: &[(&str, &str, u16, &str)] = &[
    (r#"{"kind": "drain", "node": 1}"#, "{}", 200, r#""from":1"#),
    (r#"{"kind": "drain", "node": 9}"#, "{}", 409, "unknown_node"),
    (r#"{"kind": "resume", "node": 1}"#, "{}", 200, r#""leaders":[]"#),
    (r#"{"kind": "resume", "node": 9}"#, "{}", 409, "unknown_node"),
    // Node 1 leads at most 3 of the 8 shards with equal weights, and at least 5 with this weight.
    (r#"{"kind": "weight", "node": 1, "weight": 3}"#, "{}", 200, r#""to":1"#),
    (
        r#"{"kind": "weight", "node": 1, "weight": 10001}"#,
        "{}",
        409,
        "too_heavy",
    ),
    (r#"{"kind": "decommission", "node": 3}"#, "{}", 409, "too_few"),
    (
        r#"{"kind": "decommission", "node": 3}"#,
        r#"{"force": " "}"#,
        409,
        "no_reason",
    ),
    (
        r#"{"kind": "decommission", "node": 3}"#,
        r#"{"force": "a drill"}"#,
        200,
        "forced: a drill",
    ),
    (
        r#"{"kind": "move", "shard": 1, "from": 1, "to": 2}"#,
        "{}",
        409,
        "there",
    ),
    (
        r#"{"kind": "move", "shard": 1, "from": 9, "to": 1}"#,
        "{}",
        409,
        "not_there",
    ),
    (
        r#"{"kind": "move", "shard": 1, "from": 1, "to": 9}"#,
        "{}",
        409,
        "unknown_node",
    ),
    (
        r#"{"kind": "pin", "shard": 1, "node": 1, "hours": 1}"#,
        "{}",
        200,
        r#""moves":[]"#,
    ),
    (r#"{"kind": "pin", "shard": 99, "node": 1}"#, "{}", 409, "unknown_shard"),
    (
        r#"{"kind": "exclude", "shard": 2, "node": 3}"#,
        "{}",
        200,
        "exclusions are ignored",
    ),
    (
        r#"{"kind": "exclude", "shard": 0, "node": 3}"#,
        "{}",
        409,
        "unknown_shard",
    ),
    (
        r#"{"kind": "prefer_leader", "shard": 1, "node": 1}"#,
        "{}",
        200,
        r#""moves":[]"#,
    ),
    (
        r#"{"kind": "prefer_leader", "shard": 1, "node": 9}"#,
        "{}",
        409,
        "unknown_node",
    ),
    (
        r#"{"kind": "clear_override", "shard": 1, "node": 1}"#,
        "{}",
        409,
        "nothing_to_cancel",
    ),
    (r#"{"kind": "cancel"}"#, "{}", 409, "nothing_to_cancel"),
    (r#"{"kind": "cancel", "shard": 1}"#, "{}", 409, "nothing_to_cancel"),
    (r#"{"kind": "rebalance"}"#, "{}", 200, r#""moves":[]"#),
    (r#"{"kind": "rebalance"}"#, r#"{"version": 99}"#, 409, "stale"),
    (r#"{"kind": "pause"}"#, r#"{"version": 0}"#, 200, r#""leaders":[]"#),
    (r#"{"kind": "resume_rebalance"}"#, "{}", 200, r#""leaders":[]"#),
    (r#"{"kind": "upgrade", "to": 99}"#, "{}", 409, "version_newer"),
    (
        r#"{"kind": "restart", "node": 1}"#,
        r#"{"force": "a drill"}"#,
        200,
        r#""moves":[]"#,
    ),
    (r#"{"kind": "restart", "node": 9}"#, "{}", 409, "unknown_node"),
    (
        r#"{"kind": "join", "id": 1, "zone": "a", "region": "x", "grpc": "127.0.0.1:9", "http": "", "newest": 99}"#,
        "{}",
        409,
        "taken",
    ),
    (
        r#"{"kind": "join", "id": 9, "zone": "d", "region": "x", "grpc": "", "http": "", "newest": 99}"#,
        "{}",
        422,
        "grpc: must be a host and a port",
    ),
    (
        r#"{"kind": "join", "id": 9, "zone": "d", "region": "x", "grpc": "127.0.0.1:9", "http": "", "newest": 99}"#,
        "{}",
        200,
        r#""to":9"#,
    ),
    (r#"{"kind": "lose", "node": 1}"#, "{}", 422, "unknown variant"),
    (r#"{"kind": "drain"}"#, "{}", 422, "missing field"),
    (
        r#"{"kind": "drain", "node": 1}"#,
        r#"{"when": 1}"#,
        422,
        "unknown field",
    ),
];

/// Dry-runs every row of `CHANGES`, and checks that nothing is stored or audited.
async fn check_dry_runs(admin: &AdminClient, cluster: &Cluster) {
    for (change, extra_fields, expected, text) in CHANGES {
        let mut req: Value = serde_json::from_str(extra_fields).unwrap();
        req["change"] = serde_json::from_str(change).unwrap();
        req["dry_run"] = json!(true);
        let (status, outcome) = fetch(admin.request(cluster, 1, Method::POST, "changes").json(&req)).await;
        let right = match status {
            200 => outcome["stored"] == false && outcome.to_string().contains(text),
            409 => outcome["refused"]["code"] == *text,
            _ => outcome["code"] == "invalid" && outcome.to_string().contains(text),
        };
        assert!(status == *expected && right, "{req}: {status} {outcome}");
    }
    let overview = admin.get(cluster, "overview").await;
    assert_eq!(
        (&overview["version"], &overview["audit"]),
        (&json!(0), &json!([])),
        "something was stored"
    );
}

/// A leadership transfer is refused for an unknown node or shard, supports a dry run, and is audited.
async fn check_leader_transfer(admin: &AdminClient, cluster: &Cluster) {
    let shards = admin.get(cluster, "overview").await["shards"].clone();
    let shards = shards.as_array().unwrap();
    let shard = shards.iter().find(|one| one["id"] == 1).unwrap();
    let replicas = shard["replicas"].as_array().unwrap();
    // Avoid the first replica: it is the preferred leader and may take over by itself.
    let to = replicas.iter().rev().find(|node| **node != shard["leader"]).unwrap();
    let send = |shard: u32, req: Value| {
        let req = admin
            .request(cluster, 0, Method::POST, &format!("shards/{shard}/leader"))
            .json(&req);
        fetch(req)
    };
    for (shard, to, code) in [(1, json!(9), "unknown_node"), (99, json!(null), "unknown_shard")] {
        let (status, refusal) = send(shard, json!({"to": to})).await;
        assert_eq!((status, &refusal["refused"]["code"]), (409, &json!(code)), "{refusal}");
    }
    for done in [false, true] {
        let (status, transfer) = send(1, json!({"to": to, "dry_run": !done})).await;
        let wanted = json!({"shard": 1, "leader": to, "done": done});
        assert_eq!((status, &transfer), (200, &wanted));
    }
    // The transfer ends with the election. The overview names no leader until that one can commit.
    let poller = Poller::every_ms(20);
    let overview = loop {
        let overview = admin.get(cluster, "overview").await;
        let mut shards = overview["shards"].as_array().unwrap().iter();
        let leader = &shards.find(|one| one["id"] == 1).unwrap()["leader"];
        if !leader.is_null() {
            assert_eq!(leader, to);
            break overview;
        }
        retry!(poller, "shard 1 has no leader").await;
    };
    let last = overview["audit"].as_array().unwrap().last().unwrap();
    let text = format!("shard 1: prefer-leader {to} for olga");
    assert_eq!((&last["who"], &last["what"]), (&json!("olga"), &json!(text)), "{last}");
}

/// The event stream sends the current overview, then a new one after each change, even one made through another node.
async fn check_event_stream(admin: &AdminClient, cluster: &Cluster) {
    let mut stream = admin.request(cluster, 0, Method::GET, "events").send().await.unwrap();
    let kind = stream.headers()["content-type"].to_str().unwrap();
    assert!(kind.starts_with("text/event-stream"), "{kind}");
    let mut read = Vec::new();
    let mut seen = next_event(&mut stream, &mut read).await;
    assert_eq!(seen["paused"], false, "{seen}");
    for (kind, paused, text) in [("pause", true, "pause"), ("resume_rebalance", false, "resume")] {
        let req = json!({"change": {"kind": kind}});
        let (status, done) = fetch(admin.request(cluster, 1, Method::POST, "changes").json(&req)).await;
        assert_eq!((status, &done["stored"]), (200, &json!(true)), "{done}");
        let version = done["version"].as_u64().unwrap() + 1;
        // Unrelated updates, such as leader changes, may arrive first.
        while seen["version"].as_u64() < Some(version) {
            let now = next_event(&mut stream, &mut read).await;
            assert_ne!(now, seen, "an unchanged overview was sent again");
            seen = now;
        }
        assert_eq!(seen["paused"], paused, "{seen}");
        let last = seen["audit"].as_array().unwrap().last().unwrap();
        assert_eq!((&last["who"], &last["what"]), (&json!("olga"), &json!(text)), "{last}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_changes_are_applied_and_streamed_over_http() {
    let cluster = Cluster::start("[admin]\nhttp = true").await;
    let admin = AdminClient::new();
    check_dry_runs(&admin, &cluster).await;
    check_event_stream(&admin, &cluster).await;
    check_leader_transfer(&admin, &cluster).await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_that_is_restored_over_http_stays_closed_while_its_source_runs() {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("file://{}", dir.path().display());
    let settings = format!("[admin]\nhttp = true\n[backup]\nurl = '{url}'\ninterval_ms = 200");
    let (source, admin) = (Cluster::single_node(&settings).await, AdminClient::new());
    let selling = source.api(0).with_token(&create_users(&source.api(0), 0).await.0.token);
    selling.create(&auction("lamp", 600_000)).await.unwrap();
    let shard = selling.start("lamp").await.unwrap().shard;
    admin_json(&source.nodes[0], &["backup", "--all", "--to", &url]);
    let download = admin.request(&source, 0, Method::GET, &format!("shards/{shard}/backup"));
    let backup = download.send().await.unwrap().bytes().await.unwrap();

    let copy = Cluster::single_node(&settings).await;
    let (status, body) = fetch(admin.restore(&copy, shard, "", &backup)).await;
    assert_eq!(status, 200, "{body}");
    for (command, code) in [("promote", "[source_running]"), ("start-fresh", "[wrong_mode]")] {
        let (status, _, stderr) = run_admin(&copy.nodes[0], &["cluster", command]);
        assert!(status == 1 && stderr.contains(code), "{command}: {stderr}");
    }
    assert_eq!(admin_json(&copy.nodes[0], &["status"])["run_state"]["mode"], "waiting");
}
