//! Publishing and viewing on a single node: join order, takeover, packet loss and session cleanup.

use crate::support::{DirectSignal, LossyProxy, Node, is_media, more_frames, nodes, until, within};
use client::media::{Publisher, PublisherOptions, Viewer, ViewerOptions};
use sfu::{Options, StreamEvent, TonicControl};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frames_flow_and_the_end_raises_an_event() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = nodes[0].publish("lamp");
    let stream = nodes[0].up().await;
    let viewer = nodes[0].view("lamp", 1);
    let seen = until(&viewer, "a second of video and audio", |s| {
        s.frames >= 20 && s.audio_packets >= 20
    })
    .await;
    assert_eq!((seen.missing, seen.connections), (0, 1), "{seen:?}");
    assert!(seen.keyframes >= 1 && seen.picture.is_some());
    let stats = nodes[0].media.stats();
    assert_eq!(
        (stats[0].origin, stats[0].viewers, stats[0].lost),
        (true, 1, 0),
        "{stats:?}"
    );
    publisher.stop().await;
    assert_eq!(
        nodes[0].event().await,
        StreamEvent::Down {
            auction: "lamp".into(),
            stream
        }
    );
    viewer.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_workers_share_one_port_and_batch_audio() {
    let options = Options {
        node: 1,
        // Five send workers come with two handshake workers.
        send_threads: 5,
        busy_worker_viewers: 1,
        ..Options::default()
    };
    let mut node = Node::start_as(options, Arc::new(TonicControl::plain())).await;
    let publisher = node.publish("lamp");
    node.up().await;
    let viewers = [(); 4].map(|()| node.view("lamp", 1));
    for viewer in viewers {
        let seen = until(&viewer, "video, and audio with sender reports", |s| {
            s.frames >= 40 && s.audio_packets >= 40 && s.audio_late_us.is_some()
        })
        .await;
        assert_eq!((seen.missing, seen.connections), (0, 1), "{seen:?}");
        viewer.stop().await;
    }
    publisher.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn viewer_may_connect_before_the_publisher() {
    let mut nodes = nodes(&["east"]).await;
    let viewer = nodes[0].view("lamp", 1);
    until(&viewer, "an open connection", |s| s.connected).await;
    let publisher = nodes[0].publish("lamp");
    nodes[0].up().await;
    let seen = more_frames(&viewer, 20).await;
    assert_eq!((seen.connections, seen.missing), (1, 0), "{seen:?}");
    publisher.stop().await;
    viewer.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_viewer_starts_from_the_cached_keyframe() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = nodes[0].publish("lamp");
    nodes[0].up().await;
    let first = nodes[0].view("lamp", 1);
    until(&first, "a few frames", |s| s.frames >= 5).await;
    let second = nodes[0].view("lamp", 1);
    let seen = until(&second, "the first frame", |s| s.frames >= 1).await;
    assert!(seen.keyframes >= 1, "the first frame is a keyframe: {seen:?}");
    assert_eq!(seen.missing, 0, "the replayed GOP has no gap: {seen:?}");
    for viewer in [first, second] {
        viewer.stop().await;
    }
    publisher.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_publisher_takes_over_and_viewers_stay() {
    let mut nodes = nodes(&["east"]).await;
    let once = DirectSignal {
        once: true,
        ..nodes[0].whip("lamp")
    };
    let first = Publisher::start(PublisherOptions::default(), Arc::new(once)).unwrap();
    let one = nodes[0].up().await;
    let viewer = nodes[0].view("lamp", 1);
    more_frames(&viewer, 10).await;
    let second = nodes[0].publish("lamp");
    let two = nodes[0].up().await;
    assert_ne!(one, two);
    let seen = more_frames(&viewer, 30).await;
    assert_eq!(seen.connections, 1);
    // The first publisher's end raises no event, because its stream was replaced.
    first.leave().await;
    second.leave().await;
    assert_eq!(
        nodes[0].event().await,
        StreamEvent::Down {
            auction: "lamp".into(),
            stream: two
        }
    );
    viewer.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_publisher_is_reported_after_the_grace_period() {
    let mut nodes = nodes(&["east"]).await;
    let cut = Arc::new(AtomicBool::new(false));
    // `once` keeps the publisher from reconnecting after the link is cut.
    let by_wire = DirectSignal {
        cut: Some(cut.clone()),
        once: true,
        ..nodes[0].whip("lamp")
    };
    let publisher = Publisher::start(PublisherOptions::default(), Arc::new(by_wire)).unwrap();
    let stream = nodes[0].up().await;
    cut.store(true, Ordering::Relaxed);
    assert_eq!(
        nodes[0].event().await,
        StreamEvent::Down {
            auction: "lamp".into(),
            stream
        }
    );
    publisher.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_packets_are_retransmitted_to_a_viewer() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = nodes[0].publish("lamp");
    nodes[0].up().await;
    let proxy = LossyProxy::to(nodes[0].media.udp_addr(), 10, is_media, Arc::default()).await;
    let lossy = DirectSignal {
        via: Some(proxy.address),
        ..nodes[0].whep("lamp", 1)
    };
    let viewer = Viewer::start(ViewerOptions::default(), Arc::new(lossy));
    until(&viewer, "a while of lossy video", |s| s.frames >= 60).await;
    assert!(
        proxy.lost.load(Ordering::Relaxed) >= 20,
        "the proxy drops every tenth packet"
    );
    // Gaps are repaired as fast as they appear, so at some moment there is none.
    let seen = until(&viewer, "no packet missing", |s| s.missing == 0).await;
    assert!(seen.packets > 200, "{seen:?}");
    viewer.stop().await;
    publisher.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_requests_are_rejected_and_leave_no_state() {
    let nodes = nodes(&["east"]).await;
    let media = &nodes[0].media;
    let long = "v=0\r\n".to_string() + &"a=x\r\n".repeat(20_000);
    for (offer, code) in [
        ("", "bad_request"),
        ("v=0\r\n", "bad_request"),
        ("<html>", "bad_request"),
        (long.as_str(), "too_large"),
    ] {
        let refused = [
            media.publish("lamp", offer).await,
            media.watch("lamp", None, offer).await,
        ];
        for result in refused {
            assert_eq!(result.expect_err("no offer").code(), code, "{:.20}", offer);
        }
    }
    for session in ["", "v-none", "p-none"] {
        assert_eq!(media.end(session).await.expect_err("no session").code(), "not_found");
        assert_eq!(
            media
                .patch(session, "a=ice-ufrag:abcd\r\n")
                .await
                .expect_err("no session")
                .code(),
            "not_found"
        );
    }
    assert!(media.stats().iter().all(|s| s.viewers == 0));
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn departed_viewer_is_removed() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = nodes[0].publish("lamp");
    nodes[0].up().await;
    let viewer = nodes[0].view("lamp", 1);
    more_frames(&viewer, 5).await;
    viewer.stop().await;
    // The worker handles the end of the session asynchronously.
    let media = nodes[0].media.clone();
    let removed = async {
        while media.stats().iter().any(|s| s.viewers > 0) {
            tokio::task::yield_now().await;
        }
    };
    within("the viewer to be removed", removed).await;
    publisher.stop().await;
    nodes[0].stop().await;
}
