//! Viewers receive every frame despite burst loss, jitter, reordering and duplication in both directions, and a link
//! that is too slow for the video is not flooded.

use crate::simulcast;
use crate::support::{DirectSignal, Node, nodes, until, within};
use client::media::{OnFrame, Viewer, ViewerOptions};
use emulator::{Burst, LinkProfile, Proxy};
use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Seed of the network emulator.
const SEED: u64 = 17;
/// Viewers that share the link.
const VIEWERS: usize = 6;
/// Frames that each viewer waits for.
const FRAMES: u64 = 160;

const IMPAIRMENTS: LinkProfile = LinkProfile {
    loss_ppm: 0,
    // One datagram in 200 starts a burst, which drops about three.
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

/// Picture ids of the completed frames.
type CompletedFrames = Arc<Mutex<HashSet<u16>>>;

fn viewer(node: &Node, link: &Proxy) -> (Viewer, CompletedFrames) {
    let completed = CompletedFrames::default();
    let recorded = completed.clone();
    let options = ViewerOptions {
        on_picture: Some(OnFrame::new(move |picture| {
            recorded
                .lock()
                .unwrap()
                .insert(picture.number.expect("the test publisher sends picture ids"));
        })),
        ..ViewerOptions::default()
    };
    let signal = DirectSignal {
        via: Some(link.address),
        ..node.whep("lamp", 1)
    };
    (Viewer::start(options, Arc::new(signal)), completed)
}

/// Whether the 15-bit picture ids are contiguous.
fn is_contiguous(completed: &HashSet<u16>) -> bool {
    let is_last = |number: &&u16| !completed.contains(&(number.wrapping_add(1) & 0x7fff));
    completed.iter().filter(is_last).count() == 1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_frame_completes_on_an_impaired_network() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = nodes[0].publish("lamp");
    nodes[0].up().await;
    let link = Proxy::start(nodes[0].media.udp_addr(), IMPAIRMENTS, IMPAIRMENTS, SEED)
        .await
        .unwrap();
    eprintln!("seed {SEED}");
    let viewers: Vec<_> = (0..VIEWERS).map(|_| viewer(&nodes[0], &link)).collect();
    for (viewer, completed) in &viewers {
        // A missing packet may still be retransmitted, so wait for a moment with none missing.
        let seen = until(viewer, "contiguous frames", |seen| {
            seen.frames >= FRAMES && seen.missing == 0 && is_contiguous(&completed.lock().unwrap())
        })
        .await;
        assert_eq!(seen.connections, 1, "seed {SEED}: {seen:?}");
    }
    let seen = link.stats();
    eprintln!("link: {seen:?}");
    let back = seen.reverse;
    assert!(
        back.lost >= 10 && back.duplicated >= 10 && back.reordered >= 10,
        "seed {SEED}: the link impaired too few packets: {seen:?}"
    );
    for (viewer, _) in viewers {
        viewer.stop().await;
    }
    publisher.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn video_pauses_on_a_slow_link_and_resumes_by_itself() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = simulcast::publisher(&nodes[0]).await;
    nodes[0].up().await;
    // This leaves one layer of 1.5 Mbit/s.
    publisher.on[0].store(false, Ordering::Relaxed);
    publisher.on[1].store(false, Ordering::Relaxed);
    let clear = LinkProfile::default();
    let link = Proxy::start(nodes[0].media.udp_addr(), clear, clear, SEED)
        .await
        .unwrap();
    let viewer = simulcast::viewer(&nodes[0], Some(link.address)).await;
    viewer
        .until("video", |seen| seen.height == 720 && seen.frames >= 20)
        .await;
    let until_paused = async |is_paused: bool| {
        let mut poll = tokio::time::interval(Duration::from_millis(20));
        while nodes[0]
            .media
            .capture_info(&viewer.session)
            .map(|info| info.is_video_paused)
            != Some(is_paused)
        {
            poll.tick().await;
        }
    };
    link.change(clear, simulcast::link(400_000));
    within("the pause", until_paused(true)).await;
    link.change(clear, clear);
    within("the end of the pause", until_paused(false)).await;
    let from = viewer.seen.borrow().frames;
    viewer.until("video again", |seen| seen.frames >= from + 20).await;
    viewer.stop().await;
    publisher.stop().await;
    nodes[0].stop().await;
}
