//! ICE connectivity of viewers: UDP and TCP, IPv4 and IPv6, ICE restarts, and rejection of unauthenticated peers.
//!
//! The tests send raw binding requests (`support::agent`) and observe the node's responses and first DTLS flight.

use crate::support::Node;
use crate::support::agent::{IceAgent, OWN_PASSWORD, V4, V6, ViewerSocket, candidates, offer};
use crate::support::raw_viewer::RawViewer;
use sfu::{Answer, Media, Options, TonicControl};
use std::io::Read as _;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

async fn media(options: Options) -> Media {
    let peers = watch::channel(Vec::new()).1;
    let events = mpsc::channel(8).0;
    Media::start(options, peers, events, Arc::new(TonicControl::plain()))
        .await
        .expect("media starts")
}

async fn join(media: &Media) -> (Answer, IceAgent) {
    let offer = offer("mine", OWN_PASSWORD);
    let answer = media.watch("lamp", None, &offer).await.unwrap();
    let agent = IceAgent::of(&answer.sdp, "mine");
    (answer, agent)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_advertised_candidate_is_reachable() {
    let media = media(Options {
        ip: V4,
        secondary_ip: Some(V6),
        tcp_port: Some(0),
        ..Options::default()
    })
    .await;
    let (answer, _) = join(&media).await;
    let advertised = candidates(&answer.sdp);
    let kinds: Vec<_> = advertised.iter().map(|(t, a)| (t.as_str(), a.is_ipv4())).collect();
    assert_eq!(kinds, [("udp", true), ("udp", false), ("tcp", true), ("tcp", false)]);
    for (transport, address) in advertised {
        let (_, agent) = join(&media).await;
        let mut end = ViewerSocket::open(&transport, address);
        end.connect(&agent);
        end.handshake();
    }
    media.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tcp_connection_closes_with_its_session() {
    let media = media(Options {
        tcp_port: Some(0),
        ..Options::default()
    })
    .await;
    let (answer, agent) = join(&media).await;
    let (transport, address) = candidates(&answer.sdp).pop().unwrap();
    let mut end = ViewerSocket::open(&transport, address);
    end.connect(&agent);
    media.end(&answer.session).await.unwrap();
    let ViewerSocket::Tcp(mut stream) = end else {
        panic!("{transport}")
    };
    // DTLS flights may still arrive before the connection closes.
    stream.read_to_end(&mut Vec::new()).unwrap();
    media.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ice_restart_keeps_the_old_pair_until_a_new_one_is_nominated() {
    let media = media(Options::default()).await;
    let (answer, old) = join(&media).await;
    let (transport, address) = candidates(&answer.sdp).remove(0);
    let mut before = ViewerSocket::open(&transport, address);
    before.connect(&old);
    // Browsers include candidates in the restart fragment.
    let fragment = "a=ice-ufrag:mine2\r\na=ice-pwd:0123456789abcdef012345\r\nm=video 9 UDP/TLS/RTP/SAVPF 96\r\na=mid:0\r\n\
                    a=candidate:1 1 udp 2130706431 127.0.0.1 9 typ host\r\n";
    let restarted = media.patch(&answer.session, fragment).await.unwrap();
    let new = IceAgent::of(&restarted.expect("a restart is answered"), "mine2");
    assert_ne!((&new.ufrag, &new.password), (&old.ufrag, &old.password));
    let again = media.patch(&answer.session, fragment).await.unwrap();
    assert_eq!(again, None, "the same credentials are no restart");
    before.connect(&old);
    let mut after = ViewerSocket::open(&transport, address);
    after.connect(&new);
    after.answer_challenge();
    after.handshake();
    // The old credentials are now invalid. Checks are processed in order, so the later response shows that this one was
    // ignored.
    let mut late = ViewerSocket::open(&transport, address);
    late.send(&old.check().1);
    after.connect(&new);
    late.assert_silent();
    media.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unauthenticated_peer_cannot_redirect_or_end_a_session() {
    let media = media(Options::default()).await;
    let (answer, agent) = join(&media).await;
    let (transport, address) = candidates(&answer.sdp).remove(0);
    let mut viewer = ViewerSocket::open(&transport, address);
    viewer.connect(&agent);
    let mut stranger = ViewerSocket::open(&transport, address);
    let guess = IceAgent {
        password: "0000000000000000000000".into(),
        ..agent.clone()
    };
    let mut changed = agent.check().1;
    // The transaction id is covered by `MESSAGE-INTEGRITY`.
    changed[8] ^= 1;
    let packets: [&[u8]; 6] = [
        &guess.check().1,
        &changed,
        // A DTLS `close_notify`, a handshake record, an RTP packet and an RTCP BYE.
        &[21, 254, 253, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 1, 0],
        &[22, 254, 253, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0],
        &[0x80, 96, 0, 1, 0, 0, 0, 1, 0, 0, 0, 1, 0],
        &[0x81, 203, 0, 1, 0, 0, 0, 1],
    ];
    for packet in packets {
        stranger.send(packet);
    }
    viewer.connect(&agent);
    // The node still retransmits its handshake to the viewer's own address.
    viewer.handshake();
    stranger.assert_silent();
    media.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn media_moves_only_to_a_validated_path() {
    let media = media(Options::default()).await;
    let (answer, agent) = join(&media).await;
    let (transport, address) = candidates(&answer.sdp).remove(0);
    let mut viewer = ViewerSocket::open(&transport, address);
    viewer.connect(&agent);
    viewer.handshake();
    // Valid checks from an address that never answers the challenge, as if the source were spoofed.
    let mut elsewhere = ViewerSocket::open(&transport, address);
    for _ in 0..3 {
        elsewhere.send(&agent.check().1);
        for (kind, what) in [([1, 1], "a binding response"), ([0, 1], "a path challenge")] {
            assert!(
                elsewhere.receive(what, |_| true).starts_with(&kind),
                "{what} comes next"
            );
        }
        viewer.handshake();
        elsewhere.assert_silent();
    }
    elsewhere.connect(&agent);
    elsewhere.answer_challenge();
    elsewhere.handshake();
    media.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn video_follows_a_connected_viewer_to_a_new_address() {
    let options = Options {
        node: 1,
        ..Options::default()
    };
    let mut node = Node::start_as(options, Arc::new(TonicControl::plain())).await;
    let _publisher = node.publish("lamp");
    node.up().await;
    let mut viewer = RawViewer::join(&node.media, "lamp").await;
    tokio::task::block_in_place(|| {
        viewer.open();
        viewer.await_video();
        viewer.change_address();
        viewer.await_video();
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_tcp_connections_do_not_lock_viewers_out() {
    let media = media(Options {
        tcp_port: Some(0),
        tcp_connections_max: 4,
        ..Options::default()
    })
    .await;
    let (answer, agent) = join(&media).await;
    let (transport, address) = candidates(&answer.sdp).pop().unwrap();
    let silent: Vec<ViewerSocket> = (0..12).map(|_| ViewerSocket::open(&transport, address)).collect();
    let mut viewer = ViewerSocket::open(&transport, address);
    viewer.connect(&agent);
    viewer.handshake();
    let more: Vec<ViewerSocket> = (0..12).map(|_| ViewerSocket::open(&transport, address)).collect();
    viewer.connect(&agent);
    drop((silent, more));
    media.shutdown().await;
}
