//! Bad weather between a node and its viewers: losses in bursts, jitter, datagrams that overtake each other and that come
//! twice, both ways. Every picture becomes whole all the same.

use crate::support::{Direct, Node, nodes, until};
use client::media::{OnPicture, Viewer, ViewerOptions};
use emulator::{Burst, LinkProfile, Proxy};
use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Of the network's dice.
const SEED: u64 = 17;
/// They share the line.
const VIEWERS: usize = 6;
/// Pictures that each of them waits for.
const PICTURES: u64 = 160;

const WEATHER: LinkProfile = LinkProfile {
    loss_ppm: 0,
    // One datagram in 200 begins a burst, which takes three or so.
    burst: Some(Burst {
        enter_ppm: 5_000,
        leave_ppm: 300_000,
        loss_ppm: 900_000,
    }),
    delay: Duration::from_millis(20),
    jitter: Duration::from_millis(15),
    reorder_ppm: 50_000,
    reorder_by: Duration::from_millis(10),
    duplicate_ppm: 50_000,
    rate: None,
};

/// Numbers of pictures that became whole.
type Whole = Arc<Mutex<HashSet<u16>>>;

fn viewer(node: &Node, line: &Proxy) -> (Viewer, Whole) {
    let whole = Whole::default();
    let told = whole.clone();
    let options = ViewerOptions {
        on_picture: Some(OnPicture::new(move |picture| {
            told.lock().unwrap().insert(picture.number.expect("our seller counts"));
        })),
        ..ViewerOptions::default()
    };
    let signal = Direct {
        via: Some(line.address),
        ..node.whep("lamp", 1)
    };
    (Viewer::start(options, Arc::new(signal)), whole)
}

/// All but the newest are followed by the next. Numbers have 15 bits.
fn is_unbroken(whole: &HashSet<u16>) -> bool {
    let is_last = |number: &&u16| !whole.contains(&(number.wrapping_add(1) & 0x7fff));
    whole.iter().filter(is_last).count() == 1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_picture_becomes_whole_in_bad_weather() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = nodes[0].publish("lamp");
    nodes[0].up().await;
    let line = Proxy::start(nodes[0].media.udp_addr(), WEATHER, WEATHER, SEED)
        .await
        .unwrap();
    eprintln!("seed {SEED}");
    let viewers: Vec<_> = (0..VIEWERS).map(|_| viewer(&nodes[0], &line)).collect();
    for (viewer, whole) in &viewers {
        // What is missing at a moment may be on its way again; there is a moment at which nothing is.
        let seen = until(viewer, "pictures without a hole", |seen| {
            seen.frames >= PICTURES && seen.missing == 0 && is_unbroken(&whole.lock().unwrap())
        })
        .await;
        assert_eq!(seen.connections, 1, "seed {SEED}: {seen:?}");
    }
    let seen = line.stats();
    eprintln!("the line: {seen:?}");
    let back = seen.reverse;
    assert!(
        back.lost >= 10 && back.duplicated >= 10 && back.reordered >= 10,
        "seed {SEED}: the weather is bad: {seen:?}"
    );
    for (viewer, _) in viewers {
        viewer.stop().await;
    }
    publisher.stop().await;
    nodes[0].stop().await;
}
