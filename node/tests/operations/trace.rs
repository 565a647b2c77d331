//! A bid produces one trace in a real OTLP collector: from the browser's context through the edge node, the leader on
//! another node and the Raft log to every replica's feed. Video has spans for signalling and for relays.
//!
//! `RUSHROOM_TEST_OTLP_GRPC` and `RUSHROOM_TEST_OTLP_QUERY` select a running `.ci/services/otel`. Without them the test
//! starts its own, which requires `.ci/services/otel install`.

use crate::common::{Cluster, TIMEOUT, auction, create_users, http, poll_json, publish};
use client::media::{HttpSignaling, Viewer, ViewerOptions};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use testkit::polling::{Poller, retry};

/// The spans of a bid, from the edge to the feed.
const BID_SPANS: &[&str] = &[
    "edge.bid",
    "leader.command",
    "shard.submit",
    "log.commit",
    "feed.publish",
];
const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const BROWSER_SPAN: &str = "b7ad6b7169203331";

struct Collector {
    grpc: String,
    query: String,
    started: Option<PathBuf>,
}

fn script() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../.ci/services/otel")
}

impl Collector {
    fn get(dir: &Path) -> Collector {
        let given = (
            std::env::var("RUSHROOM_TEST_OTLP_GRPC"),
            std::env::var("RUSHROOM_TEST_OTLP_QUERY"),
        );
        if let (Ok(grpc), Ok(query)) = given {
            return Collector {
                grpc,
                query,
                started: None,
            };
        }
        let out = Command::new(script()).arg("start").arg(dir).output().unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        let text = String::from_utf8(out.stdout).unwrap();
        let vars: BTreeMap<&str, &str> = text
            .lines()
            .filter_map(|l| l.strip_prefix("export ")?.split_once('='))
            .map(|(k, v)| (k, v.trim_matches('\'')))
            .collect();
        let var = |name: &str| vars[name].to_string();
        let (grpc, query) = (var("RUSHROOM_TEST_OTLP_GRPC"), var("RUSHROOM_TEST_OTLP_QUERY"));
        Collector {
            grpc,
            query,
            started: Some(dir.to_path_buf()),
        }
    }

    /// Waits for at least `min` spans with this name in the test's trace.
    async fn spans(&self, name: &str, min: usize) -> Vec<Value> {
        let url = format!("{}/spans?trace={TRACE}&name={name}&min={min}&timeout=30", self.query);
        let response = http::get(&url).await.unwrap();
        assert!(response.status().is_success(), "no {min} spans `{name}` arrived");
        serde_json::from_slice(&response.bytes().await.unwrap()).unwrap()
    }

    /// Waits for a span that matches the collector's `query` and `wanted`, in any trace.
    async fn find(&self, query: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        let mut min = 1;
        loop {
            let url = format!("{}/spans?{query}&min={min}&timeout=30", self.query);
            let response = http::get(&url).await.unwrap();
            let is_found = response.status().is_success();
            let spans: Vec<Value> = response.json().await.unwrap_or_default();
            assert!(is_found, "no such span for {query}: {spans:#?}");
            min = spans.len() + 1;
            if let Some(span) = spans.into_iter().find(&wanted) {
                return span;
            }
        }
    }

    /// The names and nodes of a span and its ancestors.
    async fn path_to_root(&self, mut span: Value) -> Vec<String> {
        let mut path = Vec::new();
        loop {
            path.push(format!("{} at {}", text(&span, "name"), node_of(&span)));
            if span["parent"].is_null() {
                return path;
            }
            span = self.find(&format!("span={}", text(&span, "parent")), |_| true).await;
        }
    }
}

/// A number that the exporter may have written as a string.
fn number(value: &Value) -> Option<usize> {
    value.to_string().trim_matches('"').parse().ok()
}

fn node_of(span: &Value) -> usize {
    number(&span["resource"]["service.instance.id"]).unwrap()
}

impl Drop for Collector {
    fn drop(&mut self) {
        if let Some(dir) = &self.started {
            let _ = Command::new(script()).arg("wipe").arg(dir).output();
        }
    }
}

fn text<'a>(span: &'a Value, key: &str) -> &'a str {
    span[key].as_str().unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_bid_is_one_trace_from_the_edge_to_every_feed() {
    let dir = tempfile::tempdir().unwrap();
    let collector = Collector::get(dir.path());
    let more = format!(
        "[telemetry]\notlp = '{}'\nsample_ppm = 0\n[demo]\nenabled = true",
        collector.grpc
    );
    let cluster = Cluster::start(&more).await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 1).await;

    // Node 1 receives the bid and must forward it to a leader on another node.
    let id = led_elsewhere(&cluster).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction(&id, 600_000)).await.unwrap();
    selling.start(&id).await.unwrap();

    let response = http::client()
        .post(format!("{}/api/v1/auctions/{id}/bids", cluster.nodes[0].http))
        .header("authorization", format!("Bearer {}", bidders[0].token))
        .header("idempotency-key", "traced")
        .header("traceparent", format!("00-{TRACE}-{BROWSER_SPAN}-01"))
        .header("content-type", "application/json")
        .body(r#"{"amount": 1000}"#)
        .send()
        .await
        .unwrap();
    assert!(response.status().is_success(), "{:?}", response.text().await);

    let mut spans: BTreeMap<String, Value> = BTreeMap::new();
    for name in BID_SPANS {
        let min = if *name == "feed.publish" { 3 } else { 1 };
        for span in collector.spans(name, min).await {
            spans.insert(text(&span, "span").to_string(), span);
        }
    }
    // Every span must descend from the browser's span.
    for span in spans.values() {
        let mut up = span.clone();
        let mut steps = 0;
        while text(&up, "parent") != BROWSER_SPAN {
            let parent = text(&up, "parent").to_string();
            up = match spans.get(&parent) {
                Some(known) => known.clone(),
                None => ancestor(&collector, &parent).await,
            };
            steps += 1;
            assert!(steps < 20, "a cycle of spans above {}", text(span, "name"));
        }
    }
    let of = |name: &str| -> BTreeSet<&str> {
        let named = spans.values().filter(|s| text(s, "name") == name);
        named
            .map(|s| s["resource"]["service.instance.id"].as_str().unwrap())
            .collect()
    };
    assert_eq!(of("edge.bid"), BTreeSet::from(["1"]));
    assert_eq!(
        of("feed.publish"),
        BTreeSet::from(["1", "2", "3"]),
        "every replica publishes under the bid's trace"
    );
    assert!(
        of("leader.command").is_disjoint(&of("edge.bid")),
        "the bid crossed nodes"
    );
}

async fn wait_for_frames(viewer: &Viewer, count: u64) {
    let mut seen = viewer.seen();
    let target = seen.borrow().frames + count;
    let arrived = seen.wait_for(|seen| seen.frames >= target);
    tokio::time::timeout(TIMEOUT, arrived).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn video_setup_and_relay_failover_have_spans() {
    let dir = tempfile::tempdir().unwrap();
    let collector = Collector::get(dir.path());
    // The longer silence keeps a descheduled relay from being replaced before the test kills it.
    let settings = format!(
        "media.trunk_silence_ms = 1000\n[telemetry]\notlp = '{}'\nsample_ppm = 1000000",
        collector.grpc
    );
    let mut cluster = Cluster::start(&settings).await;
    let join = format!("join = '{}'", cluster.nodes[0].grpc);
    cluster.add(4, "d", &join, &settings);
    cluster.edit_config(3, "[node]", "[node]\nroles = ['edge']");
    cluster.start_all().await;
    let (seller, _) = create_users(&cluster.api(0), 0).await;
    // Other runs may share the collector.
    let id = format!("video-{}", rand::random::<u32>());
    let selling = cluster.api(0).with_token(&seller.token);
    selling.create(&auction(&id, 600_000)).await.unwrap();
    selling.start(&id).await.unwrap();
    let named = |name: &str| format!("name={name}&attr.auction={id}");

    // The edge, node 4, places the publisher on node 3, the only SFU in its region.
    let publisher = publish(&cluster, 3, &id, &seller.token);
    poll_json(&cluster, 0, &id, |auction| auction["stream"]["node"] == 3).await;
    let is_accepted = |span: &Value| span["attrs"]["outcome"] == "accepted";
    let published = collector.find(&named("sfu.publish"), is_accepted).await;
    let path = collector.path_to_root(published).await;
    assert_eq!(
        path,
        ["sfu.publish at 3", "node.forwarded_offer at 3", "edge.whip at 4"]
    );

    let viewers = [0, 1].map(|index: usize| {
        let url = format!("{}/whep/{id}", cluster.nodes[index].http);
        Viewer::start(
            ViewerOptions::default(),
            Arc::new(HttpSignaling::new(vec![url], None).unwrap()),
        )
    });
    let watched = collector.find(&named("sfu.watch"), |span| node_of(span) == 1).await;
    assert_eq!(
        collector.path_to_root(watched).await,
        ["sfu.watch at 1", "edge.whep at 1"]
    );

    // In the other region, one node relays for its neighbour.
    let via_relay = |span: &Value| is_accepted(span) && number(&span["attrs"]["peer"]) != Some(3);
    let subscribed = collector.find(&named("sfu.relay_subscribe"), via_relay).await;
    let (child, relay) = (node_of(&subscribed), number(&subscribed["attrs"]["peer"]).unwrap());
    wait_for_frames(&viewers[child - 1], 20).await;
    cluster.kill(&[relay - 1]);
    let to_origin = |span: &Value| number(&span["attrs"]["to"]) == Some(3);
    let failover = collector.find(&named("sfu.relay_failover"), to_origin).await;
    assert_eq!(
        (node_of(&failover), number(&failover["attrs"]["from"])),
        (child, Some(relay))
    );
    publisher.stop().await;
    cluster.assert_no_panic();
}

/// Fetches a span of the test's trace by id.
async fn ancestor(collector: &Collector, id: &str) -> Value {
    let url = format!("{}/spans?trace={TRACE}&span={id}&min=1&timeout=30", collector.query);
    let response = http::get(&url).await.unwrap();
    assert!(
        response.status().is_success(),
        "span {id} never arrived: the trace is broken there"
    );
    let spans: Vec<Value> = serde_json::from_slice(&response.bytes().await.unwrap()).unwrap();
    spans[0].clone()
}

/// An auction id whose shard is not led by node 1.
async fn led_elsewhere(cluster: &Cluster) -> String {
    let me = cluster.nodes[0].id;
    let poller = Poller::every_ms(50);
    loop {
        let known = cluster.api(0).pinned(0).cluster().await.unwrap();
        for n in 0..64 {
            let id = format!("traced-{n}");
            let shard = placement::shard_of(&id, crate::common::SHARDS).0;
            let leader = known.shards.iter().find(|s| s.id == shard).and_then(|s| s.leader);
            if leader.is_some_and(|l| l != me) {
                return id;
            }
        }
        retry!(poller, "node {me} leads everything").await;
    }
}
