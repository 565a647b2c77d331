//! Tests of forced campaigns and quiesce requests, on a real openraft group without reachable peers.

use super::*;
use crate::{
    Host, Options, RaftOptions,
    liveness::failure_detector::FailureDetector,
    types::{LogEntry, LogId, LogPayload, Membership, ReplicaNode, TypeConfig},
};
use openraft::{RaftState, raft::AppendEntriesRequest};
use placement::Node;
use std::time::Duration;

/// A node without reachable peers or ticks, so that it campaigns only when the test triggers it.
async fn isolated_host(dir: &std::path::Path) -> Host {
    let member = |id| Node {
        id: NodeId(id),
        zone: format!("zone-{id}"),
        region: "here".into(),
        weight: 1,
        grpc: format!("127.0.0.1:{id}"),
        http: String::new(),
        trunk: String::new(),
    };
    let options = Options {
        node: NodeId(1),
        dir: dir.to_path_buf(),
        shards: 1,
        initial_members: (1..=3).map(member).collect(),
        // Already admitted, since a bootstrap would wait for the peers.
        joined_replica: Some(placement::ReplicaId(1)),
        raft: RaftOptions {
            heartbeat: Duration::from_secs(3_600),
            ..RaftOptions::default()
        },
        ..Options::default()
    };
    Host::open(options).await.unwrap()
}

/// Appends an entry from another replica that leads in `term`.
async fn follow(group: &Group, term: u64) -> Vote {
    send_append(group, term, true).await
}

/// Sends an append from the leader of `term`. Unless it `fits`, it leaves a gap and is rejected.
async fn send_append(group: &Group, term: u64, fits: bool) -> Vote {
    send_payload(group, term, fits, LogPayload::Blank).await
}

/// Like `send_append`, with this payload.
async fn send_payload(group: &Group, term: u64, fits: bool, payload: LogPayload) -> Vote {
    let vote = Vote::new_committed(term, group.id + 1);
    let last = |state: &RaftState<_>| state.log_ids.last().copied();
    let prev_log_id = group.raft.with_raft_state(last).await.unwrap();
    let log_id = LogId {
        leader_id: *vote.leader_id(),
        index: prev_log_id.map_or(0, |id| id.index + 1),
    };
    let next = LogId {
        index: log_id.index + 1,
        ..log_id
    };
    let (prev_log_id, log_id) = if fits {
        (prev_log_id, log_id)
    } else {
        (Some(log_id), next)
    };
    let request = AppendEntriesRequest {
        vote,
        prev_log_id,
        entries: vec![LogEntry { log_id, payload }],
        leader_commit: None,
    };
    let taken = group.raft.append_entries(request).await.unwrap();
    assert_eq!(taken.is_ok(), fits, "{taken:?}");
    vote
}

/// The term after the group has processed all earlier requests.
async fn term(group: &Group) -> u64 {
    let term = |state: &RaftState<TypeConfig>| state.vote_ref().leader_id.term;
    group.raft.with_raft_state(term).await.unwrap()
}

/// A forced campaign against a leader that was already replaced must not depose the new one.
#[tokio::test]
async fn forced_campaign_does_not_depose_a_newer_leader() {
    let dir = tempfile::tempdir().unwrap();
    let host = isolated_host(dir.path()).await;
    let group = host.group(ShardId(0)).unwrap();
    let older = follow(&group, 5).await;
    let newer = follow(&group, 6).await;
    force_campaign(&group, older).await;
    assert_eq!(term(&group).await, 6, "a newer leader was deposed");
    force_campaign(&group, newer).await;
    assert_eq!(term(&group).await, 7, "the forced campaign starts an election");
    host.halt().await;
}

/// `ElectionTimer` alone decides when to campaign. With openraft's timer, followers would depose every quiesced leader.
#[tokio::test]
async fn openraft_starts_no_election_by_itself() {
    let dir = tempfile::tempdir().unwrap();
    let host = isolated_host(dir.path()).await;
    let group = host.group(ShardId(0)).unwrap();
    // Without pre-vote, any campaign raises the term.
    group.raft.runtime_config().pre_vote(false);
    let members = [group.id, group.id + 1];
    let nodes = members.iter().zip(1..).map(|(id, node)| (*id, ReplicaNode(node)));
    let members = Membership::new(vec![members.into()], nodes.collect::<BTreeMap<_, _>>()).unwrap();
    send_payload(&group, 5, true, LogPayload::Membership(members)).await;
    // openraft's timer would fire after its lease and its election timeout, which are both this long.
    let longest_lease_ms = RaftOptions::default().lease_ms(placement::rtt::ALLOWANCE_MAX_MS);
    tokio::time::sleep(Duration::from_millis(3 * longest_lease_ms)).await;
    assert_eq!(term(&group).await, 5);
    host.halt().await;
}

/// A quiesce request whose digest is of another index would make the followers report divergence and stop.
#[tokio::test]
async fn no_quiesce_request_while_an_entry_is_unapplied() {
    let dir = tempfile::tempdir().unwrap();
    let host = isolated_host(dir.path()).await;
    let group = host.group(ShardId(0)).unwrap();
    follow(&group, 5).await;
    follow(&group, 6).await;
    let last = group.raft.data_metrics().borrow_watched().last_log.unwrap().index;
    let detector = FailureDetector::new(100, 300, 0);
    let can_request = |applied| replica_status::quiesce_request_for(&group, &detector, NodeId(1), 0, applied).is_some();
    assert_eq!((can_request(last - 1), can_request(last)), (false, true));
    host.halt().await;
}

/// The predicate of `has_eligible_voter` may block, so no metrics borrow may be held then: it would block
/// openraft's writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_search_does_not_block_the_group() {
    let dir = tempfile::tempdir().unwrap();
    let host = isolated_host(dir.path()).await;
    let group = host.group(ShardId(0)).unwrap();
    let members = [group.id, group.id + 1];
    let nodes = members.iter().zip(1..).map(|(id, node)| (*id, ReplicaNode(node)));
    let members = Membership::new(vec![members.into()], nodes.collect::<BTreeMap<_, _>>()).unwrap();
    send_payload(&group, 4, true, LogPayload::Membership(members)).await;
    let runtime = tokio::runtime::Handle::current();
    let makes_progress = |_| {
        let (done, is_done) = std::sync::mpsc::channel();
        let group = group.clone();
        runtime.spawn(async move {
            follow(&group, 5).await;
            follow(&group, 6).await;
            done.send(()).unwrap();
        });
        let limit = testkit::timing::limit(Duration::from_secs(10));
        is_done.recv_timeout(limit).is_ok()
    };
    assert!(
        group.has_eligible_voter(makes_progress),
        "the group was blocked while the predicate ran"
    );
    host.halt().await;
}

/// openraft accepts a transfer only if the log matches that leader's. So `ElectionTimer` forces a campaign only
/// once.
#[tokio::test]
async fn forced_campaign_is_ignored_if_the_log_never_matched() {
    let dir = tempfile::tempdir().unwrap();
    let host = isolated_host(dir.path()).await;
    let group = host.group(ShardId(0)).unwrap();
    follow(&group, 5).await;
    let silent = send_append(&group, 6, false).await;
    force_campaign(&group, silent).await;
    assert_eq!(term(&group).await, 6, "no election starts");
    host.halt().await;
}

/// openraft's own lease is longer than any real one, and cannot be resumed once it has been ended.
#[tokio::test]
async fn votes_are_rejected_for_exactly_the_lease_that_the_distance_requires() {
    let dir = tempfile::tempdir().unwrap();
    let host = isolated_host(dir.path()).await;
    let group = host.group(ShardId(0)).unwrap();
    let members = [group.id, group.id + 1];
    let nodes = members.iter().zip(1..).map(|(id, node)| (*id, ReplicaNode(node)));
    let members = Membership::new(vec![members.into()], nodes.collect::<BTreeMap<_, _>>()).unwrap();
    let leader = send_payload(&group, 5, true, LogPayload::Membership(members)).await;
    let durable = group.raft.wait(None);
    let last = durable.vote(leader, "the vote").await.unwrap().last_log_index.unwrap();
    let last = LogId {
        leader_id: *leader.leader_id(),
        index: last + 1,
    };
    let request = openraft::raft::VoteRequest::new(Vote::new(6, group.id + 2), Some(last));
    for lease_ms in [300, 1_725] {
        tokio::time::pause();
        group.leader_contact.record(leader);
        tokio::time::advance(Duration::from_millis(lease_ms)).await;
        let rejection = group.reject_within_lease().await.unwrap();
        assert_eq!((rejection.vote, rejection.vote_granted), (leader, false));
        tokio::time::advance(Duration::from_millis(1)).await;
        tokio::time::resume();
        assert!(group.reject_within_lease().await.is_none());
        assert!(group.raft.pre_vote(request.clone()).await.unwrap().vote_granted);
        for now_ms in [0, 500, 1_000] {
            group.peers.round_trips.record(NodeId(2), now_ms, 240);
        }
    }
    host.halt().await;
}

/// The candidate took over from the leader of term 6, of which this replica has not heard.
#[tokio::test]
async fn a_transfer_overrides_the_lease_of_an_older_leader() {
    let dir = tempfile::tempdir().unwrap();
    let host = isolated_host(dir.path()).await;
    let group = host.group(ShardId(0)).unwrap();
    let leader = follow(&group, 5).await;
    let last = LogId {
        leader_id: *leader.leader_id(),
        index: 100,
    };
    let mut request = openraft::raft::VoteRequest::new(Vote::new(7, group.id + 2), Some(last));
    request.leadership_transfer_from = Some(Vote::new_committed(6, group.id + 3));
    tokio::time::pause();
    assert!(
        !group.raft.vote(request.clone()).await.unwrap().vote_granted,
        "openraft's lease has ended"
    );
    tokio::time::resume();
    assert!(group.vote_in_transfer(request).await.unwrap().vote_granted);
    host.halt().await;
}
