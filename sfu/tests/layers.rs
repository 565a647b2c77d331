//! A picture in three sizes (simulcast): each viewer gets the one that suits its way and its wish, and notices nothing of the changes.

use crate::support::layered::{LAYERS, Seller, Watcher, packets};
use crate::support::{Node, nodes, within};
use emulator::{LinkProfile, Proxy, Rate};
use sfu::{Choice, MediaError, Options, TonicControl};
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use testkit::timing;

async fn seller(node: &Node) -> Seller {
    let media = node.media.clone();
    Seller::start(async move |offer: String| media.publish("lamp", &offer).await.unwrap().sdp).await
}

/// `via`: stands for the node's port.
async fn viewer(node: &Node, via: Option<SocketAddr>) -> Watcher {
    let media = node.media.clone();
    let port = media.udp_addr().port().to_string();
    Watcher::start(async move |offer: String| {
        let answer = media.watch("lamp", Some(1), &offer).await.unwrap();
        let sdp = match via {
            Some(via) => answer.sdp.replace(&port, &via.port().to_string()),
            None => answer.sdp,
        };
        (answer.session, sdp)
    })
    .await
}

/// A line of so many bits a second, 20 ms long, with half a second of queue.
fn line(bits_per_s: u64) -> LinkProfile {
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
async fn a_viewer_climbs_and_its_decoder_notices_nothing() {
    let mut nodes = nodes(&["east"]).await;
    let seller = seller(&nodes[0]).await;
    nodes[0].up().await;
    for (name, _, _) in LAYERS {
        assert!(
            seller.answer.contains(&format!("a=rid:{name} recv")),
            "{}",
            seller.answer
        );
    }
    let viewer = viewer(&nodes[0], None).await;
    let seen = viewer.until("the largest picture", |seen| seen.rows == 720).await;
    // The bandwidth estimator reads scheduling delay as congestion, and may step down in between.
    assert!(seen.steps.starts_with(&[180, 360]), "{seen:?}");
    if timing::enforced() {
        assert_eq!(seen.steps, [180, 360, 720], "step by step, as its way is tried");
    }
    let from = seen.pictures;
    let seen = viewer.until("a while of it", |seen| seen.pictures >= from + 40).await;
    assert!(seen.noticed.is_empty(), "{seen:?}");
    assert_eq!(seen.missing, 0, "{seen:?}");
    viewer.stop().await;
    seller.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_way_that_narrows_gets_less_and_more_again_when_it_widens() {
    let mut nodes = nodes(&["east"]).await;
    let seller = seller(&nodes[0]).await;
    nodes[0].up().await;
    let way = Proxy::start(nodes[0].media.udp_addr(), LinkProfile::default(), line(8_000_000), 3)
        .await
        .unwrap();
    let viewer = viewer(&nodes[0], Some(way.address)).await;
    viewer.until("the largest picture", |seen| seen.rows == 720).await;
    way.change(LinkProfile::default(), line(900_000));
    let seen = viewer.until("less", |seen| seen.rows < 720).await;
    let from = seen.pictures;
    let seen = viewer
        .until("pictures that get through", |seen| seen.pictures >= from + 100)
        .await;
    assert!(seen.rows < 720, "it stays where it fits: {seen:?}");
    way.change(LinkProfile::default(), line(8_000_000));
    viewer.until("the largest picture again", |seen| seen.rows == 720).await;
    viewer.stop().await;
    seller.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_viewer_gets_no_more_than_it_asks_for() {
    let mut nodes = nodes(&["east"]).await;
    let seller = seller(&nodes[0]).await;
    nodes[0].up().await;
    let viewer = viewer(&nodes[0], None).await;
    let choose = |choice| nodes[0].media.choose(&viewer.session, choice).unwrap();
    choose(Choice::Rows(200));
    let seen = viewer.until("the middle one", |seen| seen.rows == 360).await;
    let from = seen.pictures;
    let seen = viewer
        .until("three seconds of it", |seen| seen.pictures >= from + 60)
        .await;
    assert_eq!(seen.rows, 360, "{seen:?}");
    choose(Choice::Layer("q".into()));
    viewer.until("the smallest", |seen| seen.rows == 180).await;
    choose(Choice::Best);
    let seen = viewer.until("the largest", |seen| seen.rows == 720).await;
    assert!(seen.noticed.is_empty(), "{seen:?}");
    let stranger = nodes[0].media.choose("v-none", Choice::Best).expect_err("no session");
    assert_eq!(stranger.code(), "not_found");
    viewer.stop().await;
    seller.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_too_much_to_send_takes_nobody_new() {
    let options = Options {
        node: 1,
        region: "east".into(),
        // Whatever it does is too slow.
        stay_max: Duration::ZERO,
        ..Options::default()
    };
    let mut node = Node::start_as(options, Arc::new(TonicControl::plain())).await;
    let seller = seller(&node).await;
    node.up().await;
    let offer = Arc::new(OnceLock::new());
    let (media, kept) = (node.media.clone(), offer.clone());
    let first = Watcher::start(async move |offer: String| {
        let answer = media.watch("lamp", Some(1), &offer).await.unwrap();
        kept.set(offer).unwrap();
        (answer.session, answer.sdp)
    })
    .await;
    // Others come, one with each picture, until they can't.
    let refused = async {
        let mut had = 0;
        loop {
            had = first.until("one more", |seen| seen.pictures > had).await.pictures;
            if let Err(error) = node.media.watch("lamp", Some(1), offer.get().unwrap()).await {
                return error;
            }
        }
    };
    let refused = within("a refusal", refused).await;
    assert!(matches!(refused, MediaError::Busy("lanes")), "{refused}");
    let from = first.seen.borrow().pictures;
    let seen = first
        .until("the first goes on", |seen| seen.pictures >= from + 30)
        .await;
    assert!(seen.noticed.is_empty(), "{seen:?}");
    first.stop().await;
    seller.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_layer_that_its_seller_gives_up_is_left() {
    let mut nodes = nodes(&["east"]).await;
    let seller = seller(&nodes[0]).await;
    nodes[0].up().await;
    let viewer = viewer(&nodes[0], None).await;
    viewer.until("the largest picture", |seen| seen.rows == 720).await;
    // As a browser does whose uplink is too narrow for all.
    seller.on[2].store(false, Ordering::Relaxed);
    viewer.until("another", |seen| seen.rows < 720).await;
    seller.on[2].store(true, Ordering::Relaxed);
    viewer.until("the largest again", |seen| seen.rows == 720).await;
    viewer.stop().await;
    seller.stop().await;
    nodes[0].stop().await;
}

/// Two viewers of the middle size and one of the smallest, all far from the seller: one copy of each size crosses, and no third.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn between_nodes_goes_one_copy_of_each_layer_that_is_looked_at() {
    let mut nodes = nodes(&["east", "west"]).await;
    let seller = seller(&nodes[0]).await;
    nodes[0].up().await;
    let viewers = [
        viewer(&nodes[1], None).await,
        viewer(&nodes[1], None).await,
        viewer(&nodes[1], None).await,
    ];
    for (viewer, layer) in viewers.iter().zip([1, 1, 0]) {
        let (name, rows, _) = LAYERS[layer];
        nodes[1]
            .media
            .choose(&viewer.session, Choice::Layer(name.into()))
            .unwrap();
        viewer.until(name, |seen| seen.rows == rows).await;
    }
    // Whoever looked at more on the way here is done with it after a group.
    let pictures = |viewer: &Watcher| viewer.seen.borrow().pictures;
    let from = pictures(&viewers[0]) + 40;
    let [viewer, ..] = &viewers;
    viewer.until("all at rest", |seen| seen.pictures >= from).await;
    let came = || nodes[1].media.stats()[0].packets;
    let (before, from) = (came(), pictures(viewer));
    viewer.until("five groups", |seen| seen.pictures >= from + 100).await;
    let (came, needed) = ((came() - before) as f64, packets(0, 100) + packets(1, 100));
    let copies = came / needed as f64;
    // The two counts are taken at different points of the path, and under load more is in flight between them.
    let tolerance = if timing::enforced() { 0.05 } else { 0.2 };
    assert!(
        (copies - 1.0).abs() <= tolerance,
        "{copies:.3} copies of what is looked at: {came} packets, {needed} needed"
    );
    nodes[1].media.choose(&viewer.session, Choice::Best).unwrap();
    viewer.until("the largest", |seen| seen.rows == 720).await;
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
    seller.stop().await;
    for node in &nodes {
        node.stop().await;
    }
}
