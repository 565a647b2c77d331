//! State shared through Redis (chat history, viewer counts, rate limits), and the fallbacks while Redis is down.

use crate::common::{Cluster, TIMEOUT, auction, create_users, http, service::Service, wait_for_warning};
use client::{Api, Session, Socket, SocketEvent, SocketEvents, SocketOptions};
use serde_json::json;
use std::{process::Command, time::Duration};
use testkit::polling::{Poller, retry};
use testkit::timing;

async fn start(more: &str) -> (Cluster, tempfile::TempDir, Service) {
    let home = tempfile::tempdir().unwrap();
    let redis = Service::start("redis", home.path(), &[]);
    let settings = format!("{more}\n[redis]\nurl = '{}'", redis.variable("REDIS"));
    let cluster = Cluster::start_with(&settings, &[("RUSHROOM_HTTP_PROXIES", "127.0.0.1")]).await;
    (cluster, home, redis)
}

/// Opens a WebSocket to one node and joins `room`.
async fn watch(cluster: &Cluster, index: usize, who: &Session, room: &str) -> (Socket, SocketEvents) {
    let (socket, notices) = Socket::open(SocketOptions {
        nodes: vec![cluster.nodes[index].http.clone()],
        token: Some(who.token.clone()),
        ..SocketOptions::default()
    });
    socket.join(room).await;
    (socket, notices)
}

/// Waits for the first socket event for which `wanted` returns a value.
async fn wait_until<T>(notices: &mut SocketEvents, wanted: impl Fn(SocketEvent) -> Option<T>) -> T {
    let found = async {
        loop {
            if let Some(found) = wanted(notices.recv().await.expect("the socket is open")) {
                return found;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, found).await.expect("a matching event")
}

/// The index of the node that leads `shard`.
async fn leader(api: &Api, shard: u32) -> usize {
    let poller = Poller::every_ms(50);
    loop {
        let cluster = api.cluster().await;
        let led = cluster
            .ok()
            .and_then(|all| all.shards.iter().find(|s| s.id == shard)?.leader);
        if let Some(node) = led {
            return node as usize - 1;
        }
        retry!(poller, "the shard has no leader").await;
    }
}

/// The client address sent in `X-Forwarded-For`.
const ADDRESS: &str = "192.0.2.7";

/// Makes one rate-limited request: a bid, or a guest sign-in from `ADDRESS`. Returns false on a 429.
async fn is_allowed(http: &reqwest::Client, node: &str, kind: &str, token: &str) -> bool {
    let request = match kind {
        "bid" => http
            .post(format!("{node}/api/v1/auctions/tea/bids"))
            .bearer_auth(token)
            .header("idempotency-key", format!("k{}", rand::random::<u32>()))
            .json(&json!({"amount": 1})),
        _ => http
            .post(format!("{node}/api/v1/auth/guest"))
            .header("x-forwarded-for", ADDRESS)
            .json(&json!({})),
    };
    request.send().await.unwrap().status().as_u16() != 429
}

/// Calls `take` until it is rate limited and returns the number of successes. Calls after the first `unpaced` are
/// paced.
async fn count_until_limited(unpaced: usize, take: impl AsyncFn() -> bool) -> usize {
    for n in 0..1_000 {
        if !take().await {
            return n;
        }
        if n >= unpaced {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    panic!("the rate limit was never reached");
}

/// Polls a Redis command until it returns at least `minimum`.
async fn wait_for_redis_value(redis: &Service, command: [&str; 2], minimum: i64) {
    let poller = Poller::every_ms(20);
    loop {
        let result = Command::new("redis-cli")
            .args(["-u", redis.variable("REDIS")])
            .args(command)
            .output();
        let result = String::from_utf8(result.unwrap().stdout).unwrap();
        if result.trim().parse().is_ok_and(|number: i64| number >= minimum) {
            return;
        }
        retry!(poller, "{command:?}: {result}").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn chat_history_survives_failover_and_viewer_counts_are_summed() {
    let (mut cluster, _home, redis) = start("[demo]\nenabled = true").await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 2).await;
    let selling = api.with_token(&seller.token);
    let shard = selling.create(&auction("tea", 600_000)).await.unwrap().shard;
    selling.start("tea").await.unwrap();
    let led = leader(&api, shard).await;
    let (one, two) = ((led + 1) % 3, (led + 2) % 3);
    let (ann, mut ann_notices) = watch(&cluster, one, &bidders[0], "tea").await;
    let (_bob, mut bob_notices) = watch(&cluster, two, &bidders[1], "tea").await;
    for notices in [&mut ann_notices, &mut bob_notices] {
        wait_until(notices, |notice| match notice {
            SocketEvent::Counts { viewers: 2, .. } => Some(()),
            _ => None,
        })
        .await;
    }
    for n in 1..=3 {
        ann.chat("tea", &format!("l{n}"), &format!("line {n}")).await;
    }
    let texts = |page: client::wire::Page<client::wire::ChatMessage>| {
        page.items.into_iter().map(|l| l.text).collect::<Vec<_>>()
    };
    wait_until(&mut ann_notices, |notice| match notice {
        SocketEvent::Chat { line, .. } if line.text == "line 3" => Some(()),
        _ => None,
    })
    .await;
    // Messages reach Redis asynchronously, so killing the leader at once would lose the newest.
    wait_for_redis_value(&redis, ["zcard", "rushroom:{tea}:lines"], 3).await;
    cluster.kill(&[led]);
    let before = ["line 1", "line 2", "line 3"];
    let poller = Poller::every_ms(50);
    loop {
        let result = cluster.api(one).chat("tea").await.map(texts);
        if result.as_ref().is_ok_and(|result| *result == before) {
            break;
        }
        retry!(poller, "{result:?}").await;
    }
    cluster.assert_no_panic();
}

/// Without Redis, the auction's leader sums the viewer counts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn viewer_counts_are_summed_while_redis_hangs() {
    let (cluster, _home, redis) = start("").await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 2).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction("tea", 600_000)).await.unwrap();
    selling.start("tea").await.unwrap();
    redis.signal("STOP");
    let (_ann, mut here) = watch(&cluster, 0, &bidders[0], "tea").await;
    let (_bob, mut there) = watch(&cluster, 1, &bidders[1], "tea").await;
    for notices in [&mut here, &mut there] {
        wait_until(notices, |notice| match notice {
            SocketEvent::Counts { viewers: 2, .. } => Some(()),
            _ => None,
        })
        .await;
    }
    redis.signal("CONT");
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rate_limits_are_shared_across_nodes_and_bids_succeed_without_redis() {
    let (mut cluster, _home, redis) =
        start("[demo]\nenabled = true\n[limits]\nbids_per_s = 10\nguests_per_min = 60").await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 2).await;
    let selling = api.with_token(&seller.token);
    let shard = selling.create(&auction("tea", 600_000)).await.unwrap().shard;
    selling.start("tea").await.unwrap();

    redis.signal("STOP");
    let bob = cluster.api(2).pinned(2).with_token(&bidders[1].token);
    let bid = bob.bid("tea", 1_000, "k").await.unwrap();
    assert!(bid.ok, "{bid:?}");
    wait_for_warning(&cluster.nodes[0], "redis", true).await;
    let alive = http::get(format!("{}/healthz", cluster.nodes[0].http)).await.unwrap();
    assert_eq!(alive.status().as_u16(), 200);
    redis.signal("CONT");
    for node in &cluster.nodes {
        wait_for_warning(node, "redis", false).await;
    }

    // Use followers, so that killing one causes no election.
    let led = leader(&api, shard).await;
    let (first, next) = ((led + 1) % 3, (led + 2) % 3);
    let (http, ann) = (http::client(), &bidders[0]);
    let take = async |node: usize, kind: &str| is_allowed(&http, &api.nodes()[node], kind, &ann.token).await;
    // limit | burst | rate limit key | refill time in ms
    let table = [("guest", 60, ADDRESS, 60_000), ("bid", 40, ann.user.id.as_str(), 4_000)];
    for (kind, burst, subject, fills_ms) in table {
        let got = count_until_limited(usize::MAX, async || take(first, kind).await).await;
        assert!(got >= burst, "{kind}: {got} at once");
        // Wait until the usage is in Redis, or it is lost with the node.
        let redis_key = format!("rushroom:limit:{kind}:{subject}");
        wait_for_redis_value(&redis, ["pttl", &redis_key], fills_ms / 2).await;
    }
    cluster.kill(&[first]);
    for (kind, burst, ..) in table.into_iter().rev() {
        // A node consults Redis only after a client has used a quarter of its burst.
        let got = count_until_limited(burst / 4, async || take(next, kind).await).await;
        // The bid bucket refills in 4 s, so a slow run may find it full again. The guest bucket takes a minute.
        if kind == "guest" || timing::enforced() {
            assert!(got < burst, "{kind}: {got} more at the next node");
        }
    }
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redis_over_tls_requires_a_trusted_certificate() {
    let home = tempfile::tempdir().unwrap();
    let (cert, key) = (home.path().join("redis.crt"), home.path().join("redis.key"));
    let generated = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    std::fs::write(&cert, generated.cert.pem()).unwrap();
    std::fs::write(&key, generated.signing_key.serialize_pem()).unwrap();
    let port = std::net::TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port();
    let (cert, key) = (cert.to_str().unwrap(), key.to_str().unwrap());
    let args = format!(
        "--tls-port {port} --tls-cert-file {cert} --tls-key-file {key} --tls-ca-cert-file {cert} --tls-auth-clients no"
    );
    let redis = Service::start("redis", home.path(), &[("REDIS_ARGS", &args)]);
    let settings = format!("[redis]\nurl = 'rediss://127.0.0.1:{port}'");
    let untrusting = Cluster::start(&settings).await;
    wait_for_warning(&untrusting.nodes[0], "redis", true).await;
    drop(untrusting);
    // With the certificate in the trust store, the nodes connect.
    let cluster = Cluster::start_with(&settings, &[("SSL_CERT_FILE", cert)]).await;
    let poller = Poller::every_ms(50);
    loop {
        let result = Command::new("redis-cli")
            .args(["-u", redis.variable("REDIS"), "client", "list"])
            .output()
            .unwrap();
        // `redis-cli` itself is one of the clients.
        if String::from_utf8(result.stdout).unwrap().trim().lines().count() > 1 {
            break;
        }
        retry!(poller, "no node is connected to Redis").await;
    }
    wait_for_warning(&cluster.nodes[0], "redis", false).await;
}
