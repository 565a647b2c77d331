//! Samples every replica's Raft role (`role` records), and the backlogs that it reports (`behind`).
//!
//! `GET /api/v1/cluster` describes the responding node's own replicas. Each node has its own polling task, so a paused
//! or dead node only leaves a gap in its own samples. Polling must not disturb the run: it uses separate connections,
//! one request in flight per node, a short timeout and no retries. Only shards with auctions of the run are recorded,
//! and a role only when it or its term has changed.
//!
//! A role change that is reverted between two samples is missed. Live nodes also leave gaps while a peer is paused.
//! Their response includes the peers' streams, so it waits for the peer, and by then its roles are stale and the
//! request has timed out.

use super::{Plan, Recorder, testbed::Testbed, workload::SharedAuctions};
use anyhow::Result;
use client::{Api, ApiOptions, wire::Cluster};
use harness::clock;
use judge::history::{Backlog, Record, Role};
use std::{
    cell::RefCell,
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};
use tokio::{task::JoinSet, time::MissedTickBehavior};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// Each sample costs a request to every peer, which in a larger cluster would outweigh the workload.
const LARGE_CLUSTER_SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout of one sample, which also bounds how stale a recorded role can be.
const SAMPLE_TIMEOUT: Duration = Duration::from_millis(250);

/// One polling task per shard node. Dropping it stops them.
pub(crate) struct RoleLog {
    tasks: RefCell<JoinSet<()>>,
    timeout: Duration,
    auctions: Arc<SharedAuctions>,
    recorder: Arc<Recorder>,
}

impl RoleLog {
    pub(crate) fn start(
        plan: &Plan,
        testbed: &Testbed,
        auctions: &Arc<SharedAuctions>,
        recorder: &Arc<Recorder>,
    ) -> Result<RoleLog> {
        // A response waits for the farthest peer.
        let distance_ms = plan.region_setup().map_or(0, |setup| setup.longest_round_trip_ms());
        let log = RoleLog {
            timeout: SAMPLE_TIMEOUT + Duration::from_millis(distance_ms),
            tasks: RefCell::default(),
            auctions: auctions.clone(),
            recorder: recorder.clone(),
        };
        testbed
            .member_ids()
            .into_iter()
            .try_for_each(|id| log.follow(testbed, id))?;
        Ok(log)
    }

    pub(crate) fn follow(&self, testbed: &Testbed, id: u64) -> Result<()> {
        let options = ApiOptions {
            attempt: self.timeout,
            ..ApiOptions::default()
        };
        let api = testbed.api(&[id], options)?.pinned(0);
        let interval = match testbed.topology.nodes().len() {
            ..=3 => SAMPLE_INTERVAL,
            _ => LARGE_CLUSTER_SAMPLE_INTERVAL,
        };
        let task = poll_node(api, interval, self.auctions.clone(), self.recorder.clone());
        self.tasks.borrow_mut().spawn(task);
        Ok(())
    }
}

async fn poll_node(api: Api, interval: Duration, auctions: Arc<SharedAuctions>, recorder: Arc<Recorder>) {
    let mut tick = tokio::time::interval(interval);
    tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut recorded = HashMap::new();
    loop {
        tick.tick().await;
        let Ok(cluster) = api.cluster().await else { continue };
        let (t, shards) = (clock::now(), auctions.shards());
        for role in roles(&cluster, &shards, t) {
            let state = (role.role.clone(), role.term);
            if recorded.insert(role.shard, state.clone()) != Some(state) {
                recorder.write(&Record::Role(role));
            }
        }
        backlogs(&cluster, &shards, t).for_each(|behind| recorder.record_backlog(behind));
    }
}

/// The roles of the responding node's replicas of `shards`.
fn roles(cluster: &Cluster, shards: &BTreeSet<u32>, t: i64) -> impl Iterator<Item = Role> {
    let node = cluster.me;
    let selected = cluster.shards.iter().filter(|shard| shards.contains(&shard.id));
    selected.filter_map(move |shard| {
        Some(Role {
            t,
            node,
            shard: shard.id,
            role: shard.role.clone()?,
            term: shard.term?,
            applied: shard.applied?,
        })
    })
}

/// The backlogs that the responding node's replicas of `shards` report.
fn backlogs(cluster: &Cluster, shards: &BTreeSet<u32>, t: i64) -> impl Iterator<Item = Backlog> {
    let node = cluster.me;
    let selected = cluster.shards.iter().filter(|shard| shards.contains(&shard.id));
    selected.flat_map(move |shard| {
        shard.backlog.iter().map(move |backlog| Backlog {
            t,
            node,
            shard: shard.id,
            term: backlog.term,
            turn: backlog.turn,
            base: backlog.base,
            a: backlog.auction.clone(),
            ct: backlog.stamp,
            seq: backlog.seq,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_own_replicas_of_the_runs_shards_are_written() {
        let cluster = serde_json::json!({ "me": 2, "shards": [
            { "id": 1, "leader": 2, "role": "leader", "term": 7, "applied": 90, "backlog": [
                { "term": 7, "turn": 1, "base": 900, "auction": "x", "stamp": 700, "seq": 3 },
            ] },
            { "id": 2, "leader": 1, "role": "follower", "term": 3, "applied": 4 },
            { "id": 3, "leader": 1 },
        ] });
        let cluster: Cluster = serde_json::from_value(cluster).unwrap();
        let lines: Vec<String> = roles(&cluster, &BTreeSet::from([1, 3, 9]), 5)
            .map(|role| serde_json::to_string(&Record::Role(role)).unwrap())
            .collect();
        let line = r#"{"k":"role","t":5,"node":2,"shard":1,"role":"leader","term":7,"applied":90}"#;
        assert_eq!(lines, [line]);
        let lines: Vec<String> = backlogs(&cluster, &BTreeSet::from([1, 3, 9]), 5)
            .map(|backlog| serde_json::to_string(&Record::Backlog(backlog)).unwrap())
            .collect();
        let line = r#"{"k":"behind","t":5,"node":2,"shard":1,"term":7,"turn":1,"base":900,"a":"x","ct":700,"seq":3}"#;
        assert_eq!(lines, [line]);
    }
}
