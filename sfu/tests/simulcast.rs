//! Simulcast: each viewer gets the layer that fits its bandwidth and preference, and switches are invisible to its
//! decoder.

use crate::support::simulcast::{LAYERS, SimulcastPublisher, SimulcastViewer, packets};
use crate::support::{Node, nodes, within};
use emulator::{LinkProfile, Proxy, Rate};
use sfu::{LayerPreference, MediaError, Options, TonicControl};
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use testkit::timing;

pub(crate) async fn publisher(node: &Node) -> SimulcastPublisher {
    let media = node.media.clone();
    SimulcastPublisher::start(async move |offer: String| media.publish("lamp", &offer).await.unwrap().sdp).await
}

/// `via` is a proxy that replaces the node's port in the answer.
pub(crate) async fn viewer(node: &Node, via: Option<SocketAddr>) -> SimulcastViewer {
    let media = node.media.clone();
    let port = media.udp_addr().port().to_string();
    SimulcastViewer::start(async move |offer: String| {
        let answer = media.watch("lamp", Some(1), &offer).await.unwrap();
        let sdp = match via {
            Some(via) => answer.sdp.replace(&port, &via.port().to_string()),
            None => answer.sdp,
        };
        (answer.session, sdp)
    })
    .await
}

/// A link with the given bandwidth, 20 ms of delay and a 500 ms queue.
pub(crate) fn link(bits_per_s: u64) -> LinkProfile {
    LinkProfile {
        delay: Duration::from_millis(20),
        rate: Some(Rate {
            bits_per_s,
            queue_bytes: bits_per_s / 16,
        }),
        ..LinkProfile::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn viewer_switches_up_without_discontinuities() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = publisher(&nodes[0]).await;
    nodes[0].up().await;
    for (name, _, _) in LAYERS {
        assert!(
            publisher.answer.contains(&format!("a=rid:{name} recv")),
            "{}",
            publisher.answer
        );
    }
    let viewer = viewer(&nodes[0], None).await;
    let seen = viewer.until("the highest layer", |seen| seen.height == 720).await;
    assert_eq!(seen.steps[0], 180, "{seen:?}");
    if timing::enforced() {
        assert_eq!(seen.steps, [180, 720], "a chain of probes skips the middle layer");
    }
    let from = seen.frames;
    let seen = viewer.until("40 more frames", |seen| seen.frames >= from + 40).await;
    seen.assert_continuous();
    assert_eq!(seen.missing, 0, "{seen:?}");
    viewer.stop().await;
    publisher.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn layer_follows_the_available_bandwidth() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = publisher(&nodes[0]).await;
    nodes[0].up().await;
    let proxy = Proxy::start(nodes[0].media.udp_addr(), LinkProfile::default(), link(8_000_000), 3)
        .await
        .unwrap();
    let viewer = viewer(&nodes[0], Some(proxy.address)).await;
    viewer.until("the highest layer", |seen| seen.height == 720).await;
    proxy.change(LinkProfile::default(), link(900_000));
    let seen = viewer.until("a lower layer", |seen| seen.height < 720).await;
    let from = seen.frames;
    let seen = viewer.until("100 more frames", |seen| seen.frames >= from + 100).await;
    assert!(seen.height < 720, "it stays where it fits: {seen:?}");
    proxy.change(LinkProfile::default(), link(8_000_000));
    viewer.until("the highest layer again", |seen| seen.height == 720).await;
    viewer.stop().await;
    publisher.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn layer_preference_caps_the_layer() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = publisher(&nodes[0]).await;
    nodes[0].up().await;
    let viewer = viewer(&nodes[0], None).await;
    let choose = |preference| {
        nodes[0]
            .media
            .set_layer_preference(&viewer.session, preference)
            .unwrap();
    };
    choose(LayerPreference::MaxHeight(200));
    let seen = viewer.until("the middle one", |seen| seen.height == 360).await;
    let from = seen.frames;
    let earlier_steps = seen.steps.len();
    let seen = viewer
        .until("three seconds of it", |seen| seen.frames >= from + 60)
        .await;
    let later_steps = &seen.steps[earlier_steps..];
    assert!(later_steps.iter().all(|height| *height <= 360), "{seen:?}");
    if timing::enforced() {
        assert!(later_steps.is_empty(), "only congestion causes a step down: {seen:?}");
    }
    choose(LayerPreference::Layer("q".into()));
    viewer.until("the smallest", |seen| seen.height == 180).await;
    choose(LayerPreference::Best);
    let seen = viewer.until("the largest", |seen| seen.height == 720).await;
    seen.assert_continuous();
    let stranger = nodes[0]
        .media
        .set_layer_preference("v-none", LayerPreference::Best)
        .expect_err("no session");
    assert_eq!(stranger.code(), "not_found");
    viewer.stop().await;
    publisher.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overloaded_node_refuses_new_viewers() {
    let options = Options {
        node: 1,
        region: "east".into(),
        // Makes every frame count as late.
        overload_latency: Duration::ZERO,
        ..Options::default()
    };
    let mut node = Node::start_as(options, Arc::new(TonicControl::plain())).await;
    let publisher = publisher(&node).await;
    node.up().await;
    let offer = Arc::new(OnceLock::new());
    let (media, kept) = (node.media.clone(), offer.clone());
    let first = SimulcastViewer::start(async move |offer: String| {
        let answer = media.watch("lamp", Some(1), &offer).await.unwrap();
        kept.set(offer).unwrap();
        (answer.session, answer.sdp)
    })
    .await;
    // Add one viewer per frame until the node refuses.
    let refused = async {
        let mut had = 0;
        loop {
            had = first.until("one more", |seen| seen.frames > had).await.frames;
            if let Err(error) = node.media.watch("lamp", Some(1), offer.get().unwrap()).await {
                return error;
            }
        }
    };
    let refused = within("a refusal", refused).await;
    assert!(
        matches!(refused, MediaError::Busy("send workers are overloaded")),
        "{refused}"
    );
    let from = first.seen.borrow().frames;
    let seen = first.until("the first goes on", |seen| seen.frames >= from + 30).await;
    seen.assert_continuous();
    first.stop().await;
    publisher.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn viewer_leaves_a_layer_that_the_publisher_pauses() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = publisher(&nodes[0]).await;
    nodes[0].up().await;
    let viewer = viewer(&nodes[0], None).await;
    viewer.until("the highest layer", |seen| seen.height == 720).await;
    // A browser does this when its uplink cannot carry all layers.
    publisher.on[2].store(false, Ordering::Relaxed);
    viewer.until("a lower layer", |seen| seen.height < 720).await;
    publisher.on[2].store(true, Ordering::Relaxed);
    viewer.until("the largest again", |seen| seen.height == 720).await;
    viewer.stop().await;
    publisher.stop().await;
    nodes[0].stop().await;
}

/// A relay has two viewers of the middle layer and one of the lowest. The trunk must carry one copy of each and not the
/// third layer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trunk_carries_one_copy_of_each_watched_layer() {
    let mut nodes = nodes(&["east", "west"]).await;
    let publisher = publisher(&nodes[0]).await;
    nodes[0].up().await;
    let viewers = [
        viewer(&nodes[1], None).await,
        viewer(&nodes[1], None).await,
        viewer(&nodes[1], None).await,
    ];
    for (viewer, layer) in viewers.iter().zip([1, 1, 0]) {
        let (name, height, _) = LAYERS[layer];
        nodes[1]
            .media
            .set_layer_preference(&viewer.session, LayerPreference::Layer(name.into()))
            .unwrap();
        viewer.until(name, |seen| seen.height == height).await;
    }
    // Let any switch away from a higher layer finish.
    let frames = |viewer: &SimulcastViewer| viewer.seen.borrow().frames;
    let from = frames(&viewers[0]) + 40;
    let [viewer, ..] = &viewers;
    viewer.until("the layers to settle", |seen| seen.frames >= from).await;
    let received = || nodes[1].media.stats()[0].packets;
    let (before, from) = (received(), frames(viewer));
    viewer.until("five GOPs", |seen| seen.frames >= from + 100).await;
    let (received, needed) = ((received() - before) as f64, packets(0, 100) + packets(1, 100));
    let copies = received / needed as f64;
    // The two counts are taken at different points of the path, and under load more is in flight between them.
    let tolerance = if timing::enforced() { 0.05 } else { 0.2 };
    assert!(
        (copies - 1.0).abs() <= tolerance,
        "{copies:.3} copies of the watched layers: {received} packets, {needed} needed"
    );
    nodes[1]
        .media
        .set_layer_preference(&viewer.session, LayerPreference::Best)
        .unwrap();
    viewer.until("the largest", |seen| seen.height == 720).await;
    for viewer in viewers {
        viewer.stop().await;
    }
    let media = nodes[1].media.clone();
    let forgotten = async {
        while !media.stats().is_empty() {
            tokio::task::yield_now().await;
        }
    };
    within("the subscription to end", forgotten).await;
    publisher.stop().await;
    for node in &nodes {
        node.stop().await;
    }
}
