//! Tests of the Raft RPC client against a fake peer: pipelining, delayed commit notifications and unreachable peers.

use super::*;
use crate::config::RaftOptions;
use crate::transport::peers::fake;
use crate::types::{LeaderId, LogEntry, LogId, LogPayload};
use openraft::vote::RaftLeaderId as _;
use proto::raft::v1 as pb;

/// The network of group 1.
fn network(peers: Arc<PeerConnections>) -> GroupNetwork {
    let woken = tokio::sync::watch::Sender::new(0);
    GroupNetwork {
        peers,
        group: 1,
        quiescence: Arc::new(Quiescence::new(Instant::now(), woken)),
        cold: Arc::new(ColdStore::empty()),
        replica: std::sync::Weak::new(),
        vote_hints: Arc::default(),
        commit_urgency: Arc::default(),
    }
}

/// Entries are sent at once. A commit notification is delayed, and dropped if a later request supersedes it.
#[test]
fn commit_notification_waits_to_piggyback_on_an_entry() {
    let leader_id = LeaderId::new(1, 1);
    let id = |index| LogId { leader_id, index };
    let request = |commit, entry: Option<u64>| AppendEntriesRequest::<TypeConfig> {
        vote: Vote {
            leader_id,
            committed: true,
        },
        prev_log_id: None,
        entries: Vec::from_iter(entry.map(|index| LogEntry {
            log_id: id(index),
            payload: LogPayload::Blank,
        })),
        leader_commit: Some(id(commit)),
    };
    let commit = |request: AppendEntriesRequest<TypeConfig>| request.leader_commit.map(|id| id.index);
    let (mut delayed, began) = (DelayedCommit::default(), Instant::now());
    let ms = |ms| began + Duration::from_millis(ms);
    assert_eq!(delayed.offer(request(1, Some(1)), began).and_then(commit), Some(1));
    assert_eq!(delayed.until(), None, "entries are not delayed");
    assert!(delayed.offer(request(2, None), began).is_none());
    assert!(delayed.offer(request(3, None), ms(1)).is_none());
    assert_eq!(
        delayed.until(),
        Some(began + COMMIT_NOTIFY_DELAY),
        "a newer notification keeps the older one's deadline"
    );
    assert_eq!(delayed.flush().and_then(commit), Some(3));
    assert_eq!(delayed.until(), None);
    assert!(delayed.offer(request(4, None), ms(5)).is_none());
    assert_eq!(delayed.offer(request(5, Some(2)), ms(6)).and_then(commit), Some(5));
    assert!(
        delayed.flush().is_none(),
        "the entry superseded the delayed notification"
    );
}

#[test]
fn commit_notification_waits_longer_only_if_no_reader_needs_it() {
    let committing = |index, request: AppendEntriesRequest<TypeConfig>| AppendEntriesRequest {
        leader_commit: Some(LogId {
            leader_id: LeaderId::new(1, 1),
            index,
        }),
        ..request
    };
    for (urgency, has_no_feeds, expected) in [
        (Some(Urgency::NoReplicas), false, TICK_NOTIFY_DELAY),
        (Some(Urgency::Feeds), true, UNWATCHED_NOTIFY_DELAY),
        (Some(Urgency::Feeds), false, COMMIT_NOTIFY_DELAY),
        (Some(Urgency::AllReplicas), true, COMMIT_NOTIFY_DELAY),
        (None, true, COMMIT_NOTIFY_DELAY),
    ] {
        let (entries, began) = (CommitUrgency::default(), Instant::now());
        urgency.into_iter().for_each(|urgency| entries.record(2, urgency));
        let mut delayed = DelayedCommit {
            has_no_feeds,
            ..DelayedCommit::default()
        };
        assert!(delayed.offer(committing(1, append(2)), began).is_some());
        let mut notification = committing(2, append(2));
        notification.entries.clear();
        assert!(delayed.offer(notification, began).is_none());
        let sent_at = loop {
            let now = delayed.until().unwrap();
            if delayed.expire(now, &entries).is_some() {
                break now;
            }
        };
        assert_eq!(sent_at - began, expected, "{urgency:?}, no feeds: {has_no_feeds}");
    }
}

/// openraft's default grants a pre-vote without sending it. A partitioned node would then campaign repeatedly, and
/// depose a healthy leader on its return.
#[tokio::test]
async fn undeliverable_vote_requests_are_not_granted() {
    let peers = Arc::new(PeerConnections::new(
        RaftOptions::default(),
        crate::Connector::default(),
    ));
    // A port that was just released, so nothing listens on it.
    let free = std::net::TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    peers.set_addresses([(NodeId(2), free.to_string())]);
    let mut network = network(peers);
    let option = || RPCOption::new(Duration::from_millis(50));
    let request = || VoteRequest::new(Vote::new(2, 1), None);
    for node in [2, 3] {
        let mut client = network.new_client(5, &ReplicaNode(node)).await;
        let pre_vote = client.pre_vote(request(), option()).await;
        assert!(
            matches!(pre_vote, Err(RPCError::Unreachable(_))),
            "node {node}: {pre_vote:?}"
        );
        let vote = client.vote(request(), option()).await;
        assert!(matches!(vote, Err(RPCError::Unreachable(_))), "node {node}: {vote:?}");
    }
}

/// An append of one entry.
fn append(index: u64) -> AppendEntriesRequest<TypeConfig> {
    let leader_id = LeaderId::new(1, 1);
    let entry = LogEntry {
        log_id: LogId { leader_id, index },
        payload: LogPayload::Blank,
    };
    AppendEntriesRequest {
        vote: Vote {
            leader_id,
            committed: true,
        },
        prev_log_id: None,
        entries: vec![entry],
        leader_commit: None,
    }
}

/// A response that acknowledges the request's last entry.
fn matched(sent: &pb::Request) -> pb::Response {
    let Some(request::Body::Append(append)) = sent.body.clone() else {
        panic!("no append: {sent:?}")
    };
    let last = append.entries.last().and_then(|entry| entry.log_id);
    let result = Ok(last.map(|id| raft_proto::log_id_from(id).unwrap()));
    pb::Response {
        call: sent.call,
        body: Some(response::Body::Append(raft_proto::appended_to(&result))),
    }
}

/// Sends `appends` to a follower that responds only once the window is full, newest first. Checks the number of
/// calls per frame, and that openraft still gets the responses in order.
async fn check(window: usize, appends: u64, sizes: &[usize]) {
    let what = format!("{appends} appends, a window of {window}");
    let options = RaftOptions {
        append_window: window,
        ..fake::options_without_timeouts()
    };
    let peers = Arc::new(PeerConnections::new(options, crate::Connector::default()));
    let mut frames = fake::listen(&peers, NodeId(2)).await;
    let mut client = network(peers).new_client(5, &ReplicaNode(2)).await;
    let follower = async {
        let (mut seen, mut in_flight, mut left) = (Vec::new(), Vec::new(), appends as usize);
        while left > 0 {
            let frame = frames.next().await;
            seen.push(frame.requests.len());
            in_flight.extend(frame.requests.iter().map(matched));
            if in_flight.len() >= window.min(left) {
                left -= in_flight.len();
                frame.respond(in_flight.drain(..).rev().collect());
            }
        }
        seen
    };
    let leader = async {
        let input = stream::iter((1..=appends).map(append));
        let responses = client
            .stream_append(input, RPCOption::new(fake::HANG_TIMEOUT))
            .await
            .unwrap();
        let index = |answer: RpcResult<AppendResult<TypeConfig>>| answer.unwrap().unwrap().unwrap().index;
        responses.map(index).collect::<Vec<u64>>().await
    };
    let (seen, acked) = tokio::join!(follower, leader);
    assert_eq!(seen, sizes, "{what}");
    assert_eq!(acked, Vec::from_iter(1..=appends), "{what}");
}

#[tokio::test]
async fn appends_are_pipelined_and_acknowledged_in_order() {
    // The call that opens the link is sent alone.
    check(1, 3, &[1, 1, 1]).await;
    check(2, 3, &[1, 1, 1]).await;
    check(4, 4, &[1, 3]).await;
    check(4, 5, &[1, 3, 1]).await;
    check(4, 10, &[1, 3, 4, 2]).await;
    check(32, 10, &[1, 9]).await;
}

#[tokio::test]
async fn a_heartbeat_that_is_answered_after_the_leader_quiesced_wakes_it() {
    let options = RaftOptions {
        election_max: fake::HANG_TIMEOUT,
        ..fake::options_without_timeouts()
    };
    let peers = Arc::new(PeerConnections::new(options, crate::Connector::default()));
    let mut frames = fake::listen(&peers, NodeId(2)).await;
    let mut network = network(peers);
    let mut client = network.new_heartbeat_client(5, &ReplicaNode(2)).await;
    let quiescence = &network.quiescence;
    let follower = async {
        let frame = frames.next().await;
        assert!(quiescence.try_quiesce(quiescence.activity_count(), u64::MAX));
        frame.respond(frame.requests.iter().map(matched).collect());
    };
    let heartbeat = AppendEntriesRequest {
        entries: Vec::new(),
        ..append(1)
    };
    let leader = client.append_entries(heartbeat, RPCOption::new(fake::HANG_TIMEOUT));
    let ((), response) = tokio::join!(follower, leader);
    response.unwrap().unwrap();
    assert!(!quiescence.is_quiesced());
}
