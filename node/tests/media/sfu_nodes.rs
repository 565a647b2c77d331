//! Video through nodes that run one role each: a shard node, SFU-only nodes and an edge-only node.

use crate::common::{Cluster, SHARDS, TIMEOUT, admin_json, auction, create_users, http, poll_json, publish};
use client::media::{HttpSignaling, MediaClientError, Publisher, Signaling, Viewer, ViewerOptions};
use futures_util::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use std::sync::Arc;
use testkit::polling::{Poller, retry};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

/// Under parallel tests a parent can be descheduled for longer than the default 60 ms. Its child would then fail over to
/// the origin, and draw a second copy into the region. With a reserve of 100%, overflow does not wait for the roster.
const STATELESS_SETTINGS: &str =
    "media.trunk_silence_ms = 1000\nmedia.webrtc_reserve_percent = 100\n[limits]\nviewers = 1";

const FROM_PUBLISHER: &str = "rushroom_media_packets_in_total{way=\"publisher\"}";
const TRUNK_IN: &str = "rushroom_media_packets_in_total{way=\"trunk\"}";
const TRUNK_OUT: &str = "rushroom_media_packets_out_total{way=\"trunk\"}";

/// Node 1 holds the shards, the SFUs follow from id 2, and the last node is the edge, in region `eu`.
struct VideoCluster {
    cluster: Cluster,
    edge: usize,
    seller_token: String,
}

/// An offer, and the session URL that it got.
#[derive(Clone, Default)]
struct Exchange {
    offer: String,
    url: String,
}

/// Signalling that reports each accepted offer.
struct RecordedSignaling(HttpSignaling, watch::Sender<Exchange>);

#[async_trait::async_trait]
impl Signaling for RecordedSignaling {
    async fn offer(&self, offer: String) -> Result<(String, String), MediaClientError> {
        let (answer, url) = self.0.offer(offer.clone()).await?;
        self.1.send_replace(Exchange {
            offer,
            url: url.clone(),
        });
        Ok((answer, url))
    }

    async fn end(&self, session: &str) {
        self.0.end(session).await;
    }
}

/// A viewer that has received video.
struct Watching {
    viewer: Viewer,
    exchange: Exchange,
}

impl Watching {
    fn session(&self) -> &str {
        self.exchange.url.rsplit_once("/media/").unwrap().1
    }

    fn sfu(&self) -> u64 {
        self.session().split_once('-').unwrap().0.parse().unwrap()
    }

    async fn wait_for_frames(&self, count: u64) {
        let mut seen = self.viewer.seen();
        let target = seen.borrow().frames + count;
        let received = timeout(TIMEOUT, seen.wait_for(|seen| seen.frames >= target)).await;
        assert!(received.is_ok_and(|seen| seen.is_ok()), "no video from {}", self.sfu());
    }
}

impl VideoCluster {
    /// Starts one SFU for each of `regions`, each with room for one viewer, and opens the auction "lamp".
    async fn start(regions: &[&str]) -> VideoCluster {
        let mut cluster = Cluster::empty();
        cluster.add(1, "a", &format!("shards = {SHARDS}"), "");
        cluster.edit_config(0, "[node]", "[node]\nroles = ['shard']");
        cluster.start_all().await;
        let join = format!("join = '{}'", cluster.nodes[0].grpc);
        let add = |cluster: &mut Cluster, role: &str, region: &str| {
            let index = cluster.nodes.len();
            cluster.add(index as u64 + 1, "a", &join, STATELESS_SETTINGS);
            let settings = format!("region = '{region}'\nroles = ['{role}']");
            cluster.edit_config(index, "region = 'tokyo'", &settings);
        };
        for region in regions {
            add(&mut cluster, "sfu", region);
        }
        cluster.start_all().await;
        // The edge starts last, so that its first roster lists every SFU.
        add(&mut cluster, "edge", "eu");
        cluster.start_all().await;
        let edge = cluster.nodes.len() - 1;
        let (seller, _) = create_users(&cluster.api(edge), 0).await;
        let selling = cluster.api(edge).with_token(&seller.token);
        let mut lamp = auction("lamp", 600_000);
        lamp.pause_without_stream = Some(true);
        selling.create(&lamp).await.unwrap();
        selling.start("lamp").await.unwrap();
        VideoCluster {
            cluster,
            edge,
            seller_token: seller.token,
        }
    }

    /// Publishes through the edge. Also returns the auction's `stream`, once it is up.
    async fn go_live(&self) -> (Publisher, Value) {
        let publisher = publish(&self.cluster, self.edge, "lamp", &self.seller_token);
        (
            publisher,
            self.wait_for_stream(Value::is_object).await["stream"].clone(),
        )
    }

    async fn wait_for_stream(&self, wanted: fn(&Value) -> bool) -> Value {
        poll_json(&self.cluster, self.edge, "lamp", |auction| {
            auction["id"] == "lamp" && wanted(&auction["stream"])
        })
        .await
    }

    fn whep_url(&self, query: &str) -> String {
        format!("{}/whep/lamp{query}", self.cluster.nodes[self.edge].http)
    }

    async fn watch(&self, query: &str) -> Watching {
        let (sender, mut exchanges) = watch::channel(Exchange::default());
        let http = HttpSignaling::new(vec![self.whep_url(query)], None).unwrap();
        let viewer = Viewer::start(ViewerOptions::default(), Arc::new(RecordedSignaling(http, sender)));
        timeout(TIMEOUT, exchanges.changed()).await.unwrap().unwrap();
        let exchange = exchanges.borrow().clone();
        let watching = Watching { viewer, exchange };
        watching.wait_for_frames(10).await;
        watching
    }

    /// The value of a series on a node, or 0 if it has none.
    async fn metric(&self, node: u64, series: &str) -> f64 {
        let url = format!("{}/metrics", self.cluster.nodes[node as usize - 1].http);
        let page = http::get(url).await.unwrap().text().await.unwrap();
        let value = page.lines().find_map(|line| line.strip_prefix(series));
        value.map_or(0.0, |value| value.trim().parse().unwrap())
    }

    /// The packets that the origin has ingested, and those that each of `nodes` has received and sent on trunks.
    async fn packet_counts(&self, origin: u64, nodes: &[u64]) -> (f64, Vec<[f64; 2]>) {
        let mut trunks = Vec::new();
        for node in nodes {
            trunks.push([self.metric(*node, TRUNK_IN).await, self.metric(*node, TRUNK_OUT).await]);
        }
        (self.metric(origin, FROM_PUBLISHER).await, trunks)
    }

    /// The edge's response to a `capture` frame, once the session has a mapping.
    async fn capture_line(&self, session: &str) -> Value {
        let url = self.cluster.nodes[self.edge].http.replacen("http", "ws", 1) + "/ws";
        let (mut socket, _) = tokio_tungstenite::connect_async(url).await.unwrap();
        let poller = Poller::every_ms(100);
        loop {
            let request = json!({"t": "capture", "media": session}).to_string();
            socket.send(Message::text(request)).await.unwrap();
            let frame = socket.next().await.unwrap().unwrap().into_data();
            let frame: Value = serde_json::from_slice(&frame).unwrap_or_default();
            if frame["line"].is_object() {
                return frame["line"].clone();
            }
            retry!(poller, "no capture mapping: {frame}").await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cascade_of_sfu_nodes_carries_one_copy_into_each_region() {
    let video = VideoCluster::start(&["eu", "us", "us", "asia", "asia"]).await;
    let (publisher, stream) = video.go_live().await;
    assert_eq!(stream["node"], 2, "the seller is in the edge's region");
    let mut viewers = Vec::new();
    for region in ["us", "us", "asia", "asia"] {
        viewers.push(video.watch(&format!("?region={region}")).await);
    }
    let mut nodes: Vec<u64> = viewers.iter().map(Watching::sfu).collect();
    let regions: Vec<bool> = nodes.iter().map(|node| [3, 4].contains(node)).collect();
    assert_eq!(regions, [true, true, false, false], "{nodes:?}");
    nodes.push(2);

    let (ingested_before, before) = video.packet_counts(2, &nodes).await;
    viewers[3].wait_for_frames(120).await;
    let (ingested, after) = video.packet_counts(2, &nodes).await;
    let copies_of = |(after, before): (&[f64; 2], &[f64; 2])| {
        [0, 1].map(|direction| ((after[direction] - before[direction]) / (ingested - ingested_before)).round() as u64)
    };
    let copies: Vec<[u64; 2]> = after.iter().zip(&before).map(copies_of).collect();
    // Copies in and out. A region's first viewer is on its root, which feeds the other node. The origin is last.
    assert_eq!(
        copies,
        [[1, 1], [1, 0], [1, 1], [1, 0], [0, 2]],
        "nodes {nodes:?}: from {before:?} to {after:?}"
    );

    // Only the origin knows that the stream is VP8.
    let playlist = format!("{}/hls/lamp/index.m3u8", video.cluster.nodes[video.edge].http);
    let refusal: Value = http::get(playlist).await.unwrap().json().await.unwrap();
    assert_eq!(refusal["code"], "unsupported_codec", "{refusal}");

    let line = video.capture_line(viewers[1].session()).await;
    assert_eq!(line["rate"], 90_000, "{line}");
    publisher.stop().await;
    video.cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_sfu_passes_viewers_on_until_all_are_full() {
    let video = VideoCluster::start(&["eu", "eu"]).await;
    assert_eq!(video.metric(2, "rushroom_node_limit{name=\"viewers\"}").await, 1.0);
    let (publisher, stream) = video.go_live().await;
    let (http, first) = (http::client(), video.watch("").await);
    let spectator = http
        .post(video.whep_url("?fallback=hls"))
        .header("content-type", "application/sdp");
    let overflowed = spectator.body(first.exchange.offer.clone()).send().await.unwrap();
    assert_eq!(
        overflowed.json::<Value>().await.unwrap()["code"],
        "busy",
        "the other SFU is reserved"
    );
    let second = video.watch("").await;
    assert_eq!(stream["node"], first.sfu(), "the origin has the stream already");
    assert_eq!(first.sfu() + second.sfu(), 2 + 3, "each SFU has one viewer");

    let third = http.post(video.whep_url("")).header("content-type", "application/sdp");
    let refused = third.body(first.exchange.offer.clone()).send().await.unwrap();
    assert_eq!(refused.status(), 503);
    assert_eq!(refused.headers()["retry-after"], "1");
    assert_eq!(refused.json::<Value>().await.unwrap()["code"], "busy");

    // Later requests follow the session to its SFU, and ending it makes room there.
    let layer = http.put(format!("{}/layer", second.exchange.url)).json(&json!({}));
    assert_eq!(layer.send().await.unwrap().status(), 204);
    let vacated = second.sfu();
    second.viewer.stop().await;
    assert_eq!(video.watch("").await.sfu(), vacated);
    publisher.stop().await;
    video.cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_sfu_only_origin_is_reaped_when_it_dies_and_not_before() {
    let mut video = VideoCluster::start(&["eu", "eu"]).await;
    let (publisher, stream) = video.go_live().await;
    // Six seconds of the test clip, twice the reaper's grace period.
    video.watch("").await.wait_for_frames(120).await;
    assert_eq!(video.wait_for_stream(|_| true).await["stream"], stream);

    let origin = stream["node"].as_u64().unwrap() as usize - 1;
    video.cluster.kill(&[origin]);
    publisher.stop().await;
    assert_eq!(video.wait_for_stream(Value::is_null).await["phase"], "paused");

    // An origin that restarts at once is alive, but has lost the stream.
    let (publisher, moved) = video.go_live().await;
    assert_ne!(moved["node"], stream["node"]);
    let origin = moved["node"].as_u64().unwrap() as usize - 1;
    video.cluster.kill(&[origin]);
    publisher.stop().await;
    video.cluster.spawn(origin);
    assert_eq!(video.wait_for_stream(Value::is_null).await["phase"], "paused");
    video.cluster.assert_no_panic();
}

/// The restart is too quick for the failure detector, and the origin has no replica from which to learn of its stream.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_is_reaped_when_its_origin_restarts_without_a_replica_of_its_shard() {
    const ORIGIN: usize = 3;
    let mut cluster = Cluster::start("").await;
    admin_json(&cluster.nodes[0], &["pause"]);
    cluster.join(4, "a").await;
    let (seller, _) = create_users(&cluster.api(0), 0).await;
    let selling = cluster.api(0).with_token(&seller.token);
    selling.create(&auction("lamp", 600_000)).await.unwrap();
    selling.start("lamp").await.unwrap();
    let publisher = publish(&cluster, ORIGIN, "lamp", &seller.token);
    poll_json(&cluster, 0, "lamp", |auction| auction["stream"]["node"] == 4).await;

    cluster.kill(&[ORIGIN]);
    publisher.stop().await;
    cluster.spawn(ORIGIN);
    let has_no_stream = |auction: &Value| auction["id"] == "lamp" && auction["stream"].is_null();
    poll_json(&cluster, 0, "lamp", has_no_stream).await;
    for shard in cluster.auction_shards() {
        assert!(!shard["replicas"].as_array().unwrap().contains(&json!(4)), "{shard}");
    }
    cluster.assert_no_panic();
}
