//! The audit log: what it records, and what happens while its shards are unavailable.

mod addresses;
mod storage;

use bytes::Bytes;
use marketplace::record::{DueJobs, Record, RecordReply, RecordRequest};
use parking_lot::Mutex;
use placement::{NodeId, ShardId};
use router::{
    Options, Ports,
    payments::Direct,
    ports::{PortError, Records},
};
use router_testkit::wait::wait_until;
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, options},
    staff::audit_log,
};
use std::sync::Arc;
use tokio::sync::watch;

const KIND: &str = "audit_entry";

/// Waits until the log has at least `count` entries.
async fn wait_for_entries(edge: &TestEdge, count: usize) -> Vec<String> {
    let is_filled = async || audit_log(edge, "").await.len() >= count;
    wait_until(&format!("the audit log has {count} entries"), is_filled).await;
    audit_log(edge, "").await
}

/// The fake's records, except that some shards do not respond to requests for audit entries.
struct Outage {
    fake: Fake,
    shards: Mutex<Vec<u32>>,
    /// Commits are applied, and only their responses are lost.
    applies_commits: bool,
}

impl Outage {
    /// Another edge of the same cluster, which suffers the outage.
    async fn edge(fake: &Fake, shards: &[u32], applies_commits: bool) -> (TestEdge, Arc<Outage>) {
        let outage = Arc::new(Outage {
            fake: fake.clone(),
            shards: Mutex::new(shards.to_vec()),
            applies_commits,
        });
        let options = Options {
            deadline_ms: 1_000,
            ..options()
        };
        let wire = |ports| Ports {
            records: outage.clone(),
            payments: Arc::new(Direct),
            ..ports
        };
        (TestEdge::over(fake.clone(), options, wire).await, outage)
    }

    fn end(&self) {
        self.shards.lock().clear();
    }
}

#[erased::boxed]
impl Records for Outage {
    async fn record_request(
        &self,
        node: NodeId,
        shard: ShardId,
        request: RecordRequest,
    ) -> Result<RecordReply, PortError> {
        let kind = match &request {
            RecordRequest::Query(query) | RecordRequest::LeaderQuery(query) => &query.kind,
            RecordRequest::Commit(commit) => &commit.writes[0].kind,
        };
        if kind != KIND || !self.shards.lock().contains(&shard.0) {
            return self.fake.record_request(node, shard, request).await;
        }
        if self.applies_commits {
            self.fake.record_request(node, shard, request).await?;
        }
        Err(PortError::Unreachable(node.0))
    }

    fn led_records(&self, kind: &str) -> Vec<Record> {
        self.fake.led_records(kind)
    }

    async fn forward_operation(&self, node: NodeId, shard: ShardId, body: Bytes) -> Result<Option<Bytes>, PortError> {
        self.fake.forward_operation(node, shard, body).await
    }

    fn due_jobs(&self, now_ms: u64, limit: usize) -> DueJobs {
        self.fake.due_jobs(now_ms, limit)
    }

    fn job_changes(&self) -> watch::Receiver<u64> {
        self.fake.job_changes()
    }

    fn wall_ms(&self) -> u64 {
        self.fake.wall_ms()
    }
}
