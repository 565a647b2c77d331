//! Tests that calls of many groups are batched on one stream, as seen by the receiving peer.

use super::{fake::Frame, *};
use proto::raft::v1::{AppendRequest, Response};
use std::{ops::Range, sync::Arc};

const PEER: NodeId = NodeId(2);

/// Queues one heartbeat per group, before the link task can run.
fn send_heartbeats(peers: &Arc<PeerConnections>, groups: Range<u32>) -> Vec<PendingCall> {
    let call = |group| {
        let heartbeat = request::Body::Append(AppendRequest::default());
        let sent = peers.call(PEER, TrafficClass::Control, group, 1, heartbeat, fake::HANG_TIMEOUT);
        sent.unwrap_or_else(|error| panic!("group {group}: {error}"))
    };
    groups.map(call).collect()
}

/// Responds to a frame's calls in reverse order, each with its group's number.
fn answer(frame: &Frame) {
    let of = |request: &Request| Response {
        call: request.call,
        body: Some(response::Body::Refused(format!("group {}", request.group))),
    };
    frame.respond(frame.requests.iter().rev().map(of).collect());
}

/// Sends one call from each of `groups` groups at once, and checks the number of calls per frame.
async fn check(groups: u32, sizes: &[usize]) {
    let peers = Arc::new(PeerConnections::new(
        fake::options_without_timeouts(),
        Connector::default(),
    ));
    let mut frames = fake::listen(&peers, PEER).await;
    // The call that opens the link is sent alone.
    let mut first = send_heartbeats(&peers, 0..1);
    let frame = frames.next().await;
    assert_eq!(frame.requests.len(), 1);
    answer(&frame);
    assert!(matches!(first[0].response().await, Err(CallError::Refused(_))));

    let mut calls = send_heartbeats(&peers, 1..groups + 1);
    let mut seen: Vec<usize> = Vec::new();
    while seen.iter().sum::<usize>() < calls.len() {
        let frame = frames.next().await;
        seen.push(frame.requests.len());
        answer(&frame);
    }
    assert_eq!(seen, sizes, "{groups} groups");
    for (call, group) in calls.iter_mut().zip(1_u32..) {
        let answer = call.response().await;
        let own = matches!(&answer, Err(CallError::Refused(reason)) if *reason == format!("group {group}"));
        assert!(own, "group {group} of {groups}: {answer:?}");
    }
}

/// Heartbeats to one node take one frame per 64 groups, and each call gets its own response.
#[tokio::test]
async fn concurrent_calls_of_all_groups_are_batched_into_frames() {
    check(1, &[1]).await;
    check(3, &[3]).await;
    check(64, &[64]).await;
    check(65, &[64, 1]).await;
    check(128, &[64, 64]).await;
    check(130, &[64, 64, 2]).await;
}
