//! The wait of a restarted replica, on a single host whose peers' responses are supplied by the test.

use super::*;
use crate::{
    host::tests::{ONE, close, open, status, wait_until},
    types::LogId,
};

/// The response of node 2, whose longer log makes nodes 1 to 4 the voters.
fn response_with_four_voters(own: Position) -> NodeResponse {
    let replica_of = |node: u64| own.replica + 100 * (node - 1);
    let members = BTreeMap::from_iter((1..=4).map(|node| (replica_of(node), ReplicaNode(node))));
    let voters = members.keys().copied().collect();
    let position = Position {
        replica: replica_of(2),
        last_log: own.last_log.map(|id| LogId {
            index: id.index + 100,
            ..id
        }),
        membership: Membership::new(vec![voters], members).unwrap(),
        ..own
    };
    NodeResponse {
        position: Some(position),
        ..NodeResponse::default()
    }
}

fn record_response(host: &Host, node: u64, response: NodeResponse) {
    let mut inquiries = host.inner.confirmations.inquiries.lock();
    inquiries
        .get_mut(&ONE)
        .unwrap()
        .responses
        .insert(NodeId(node), response);
}

fn missing_nodes(host: &Host) -> Vec<u64> {
    let missing = host.voter_waits().into_iter().flat_map(|wait| wait.missing);
    missing.map(|node| node.0).collect()
}

/// Keeps the confirmation task running, so that it also sees the replica while that is stopped.
async fn wait_until_reopened(host: &Host) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while host.inner.replica(ONE).is_none() {
        assert!(Instant::now() < deadline, "the replica is still stalled");
        host.inner.confirmations.wake.notify_one();
        tokio::task::yield_now().await;
    }
}

/// It has one thread, so that the confirmation task cannot run before node 2 has responded.
#[tokio::test]
async fn an_override_survives_the_reopening_of_a_repaired_replica() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    wait_until("the host is ready", || host.ready()).await;
    close(host).await;
    let host = open(dir.path()).await;
    wait_until("the host is ready again", || host.ready()).await;

    let group = host.group(ONE).unwrap();
    let own = rpc::local_position(&group).await.unwrap();
    group.set_participation(Participation::Unconfirmed);
    host.inner.begin_confirmation(&group, &BTreeMap::new());
    record_response(&host, 2, response_with_four_voters(own));
    wait_until("the replica waits", || missing_nodes(&host) == [3, 4]).await;

    assert_eq!(host.stop_waiting_for(&[NodeId(3)]), [ONE]);
    group.replica.damage.stall("a transient read error");
    drop(group);
    wait_until_reopened(&host).await;
    assert_eq!(missing_nodes(&host), [4]);

    record_response(&host, 4, NodeResponse::default());
    let has_raised_term = || status(&host, ONE).unwrap().term > OVERRIDE_TERM_STEP;
    wait_until("the override takes effect", has_raised_term).await;
    close(host).await;
}

#[tokio::test]
async fn a_reopened_replica_inherits_a_wait_only_while_it_is_unconfirmed() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    wait_until("the host is ready", || host.ready()).await;
    let group = host.group(ONE).unwrap();
    let last = group.log.last_log_id().unwrap();
    let catching_up = Participation::CatchingUp(LogId {
        index: last.index + 100,
        ..last
    });
    for (current, expected) in [
        (Participation::Unconfirmed, catching_up),
        (Participation::Confirmed, Participation::Confirmed),
    ] {
        group.set_participation(current);
        group.inherit_participation(catching_up);
        assert_eq!(group.participation(), expected);
    }
    drop(group);
    close(host).await;
}
