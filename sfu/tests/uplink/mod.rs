//! A seller on a poor network: lost and late packets, an outage, a new address, and no UDP.

mod seller;

use crate::support::Node;
use crate::support::agent::{IceAgent, ViewerSocket};
use seller::{Seller, Source, open};
use sfu::{Options, TonicControl};
use std::io::Read as _;
use std::sync::Arc;
use std::time::Duration;

async fn node() -> Node {
    let options = Options {
        tcp_port: Some(0),
        tcp_connections_max: 2,
        ..Options::default()
    };
    Node::start_as(options, Arc::new(TonicControl::plain())).await
}

fn assert_complete(seller: &mut Seller) {
    seller.send_until("every packet", |seller| seller.stored() == seller.produced());
}

/// Asserts that new packets reach the node, and that its RTCP reaches the seller's current socket.
fn assert_flowing(seller: &mut Seller) {
    let before = seller.produced();
    seller.send_until("new packets", |seller| seller.stored() > before);
    seller.send_until("receiver reports", |seller| seller.reports > 0);
}

/// Asserts that the node closes a TCP connection, and returns what it sent first.
fn read_to_end(socket: ViewerSocket) -> Vec<u8> {
    let ViewerSocket::Tcp(mut stream) = socket else {
        panic!("not a TCP connection")
    };
    let mut received = Vec::new();
    // Closing with unread input resets the connection.
    if let Err(error) = stream.read_to_end(&mut received) {
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    }
    received
}

async fn check_repair(source: Source, format: &str) {
    let node = node().await;
    let mut seller = Seller::start(&node.media, source, "udp").await;
    assert!(seller.answer.sdp.contains(format), "{}", seller.answer.sdp);
    seller.withhold_frame();
    assert_complete(&mut seller);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_video_is_repaired_by_rtx() {
    check_repair(Source::Video, "rtx/90000").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_simulcast_layer_is_repaired_by_rtx() {
    check_repair(Source::Simulcast, "rtx/90000").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_audio_is_recovered_from_red() {
    check_repair(Source::RedAudio, "red/48000").await;
}

/// Without RTX, a retransmission is the same datagram a round trip later.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_packet_that_is_100_packets_late_is_accepted() {
    let node = node().await;
    let mut seller = Seller::start(&node.media, Source::SimulcastWithoutRtx, "udp").await;
    let late = seller.withhold_frame();
    let before = seller.produced();
    seller.send_until("later packets", |seller| seller.stored() > before + 300);
    for datagram in late {
        seller.socket.send(&datagram);
    }
    assert_complete(&mut seller);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simulcast_survives_ice_restarts_from_new_addresses() {
    let node = node().await;
    let mut seller = Seller::start(&node.media, Source::SimulcastWithoutRtx, "udp").await;
    seller.send_until("a report on each layer", |seller| seller.reports >= 3);
    for transport in ["udp", "tcp"] {
        seller.restart_ice(transport).await;
        assert_flowing(&mut seller);
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feedback_follows_a_seller_who_moves_without_a_restart() {
    let node = node().await;
    let mut seller = Seller::start(&node.media, Source::Video, "udp").await;
    seller.move_to("udp");
    assert_flowing(&mut seller);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_survives_an_outage_of_over_five_seconds() {
    let node = node().await;
    let mut seller = Seller::start(&node.media, Source::Video, "udp").await;
    tokio::time::sleep(Duration::from_millis(5_500)).await;
    assert_flowing(&mut seller);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_seller_publishes_over_tcp_until_the_session_ends() {
    let node = node().await;
    let mut seller = Seller::start(&node.media, Source::Video, "tcp").await;

    // A check with a wrong password gets no response, and does not protect its connection from eviction.
    let mut agent = IceAgent::of(&seller.answer.sdp, "mine");
    agent.password = "0".repeat(22);
    let mut unauthenticated = open(&seller.answer.sdp, "tcp");
    unauthenticated.send(&agent.check().1);
    assert_flowing(&mut seller);
    let _third = open(&seller.answer.sdp, "tcp");
    assert!(read_to_end(unauthenticated).is_empty());

    seller.withhold_frame();
    assert_complete(&mut seller);
    node.media.end(&seller.answer.session).await.unwrap();
    read_to_end(seller.socket);
    node.stop().await;
}
