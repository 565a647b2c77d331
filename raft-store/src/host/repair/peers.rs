//! The calls with which a damaged replica gets good data from the shard's other replicas. `server::repair` responds.

use crate::{
    group::Group,
    storage::run_blocking,
    transport::peers::{MESSAGE_MAX, TrafficClass},
};
use block_tree::UnreadableBlock;
use bytes::Bytes;
use placement::{NodeId, ReplicaId};
use proto::raft::v1::{self as pb, raft_client::RaftClient};
use std::{io, time::Duration};
use tonic::{Status, transport::Channel};

/// The time for one page, or for one part of a record. The caller may be delaying the replica's snapshots.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a request for a snapshot checks that the peer's node is still up.
const LIVENESS_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Another replica of the shard.
#[derive(Clone, Copy)]
pub(super) struct RepairPeer {
    pub(super) node: NodeId,
    pub(super) replica: ReplicaId,
}

impl RepairPeer {
    fn client(self, group: &Group) -> io::Result<RaftClient<Channel>> {
        let channel = group.peers.channel(self.node, TrafficClass::Snapshot);
        let channel = channel.map_err(|error| io::Error::other(error.to_string()))?;
        Ok(RaftClient::new(channel).max_decoding_message_size(MESSAGE_MAX))
    }

    fn call_error(self, status: &Status) -> io::Error {
        io::Error::other(format!("node {}: {}: {}", self.node.0, status.code(), status.message()))
    }

    async fn in_time<T>(self, call: impl Future<Output = Result<T, Status>>) -> io::Result<T> {
        let response = tokio::time::timeout(READ_TIMEOUT, call).await;
        let response = response.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response")));
        response.map_err(|status| self.call_error(&status))
    }

    /// The first entries above `after` among the keys of `lost`.
    pub(super) async fn read_range(
        self,
        group: &Group,
        lost: &UnreadableBlock,
        after: Option<Bytes>,
        merged_only: bool,
    ) -> io::Result<pb::RangePage> {
        let request = pb::RangeRequest {
            group: group.shard.0,
            to: self.replica.0,
            tree: lost.table.name.into(),
            after: after.clone(),
            last_key: lost.block.summary.last_key.clone(),
            merged_only,
        };
        let page = self
            .in_time(self.client(group)?.read_range(request))
            .await?
            .into_inner();
        if Some(&page.last_key) <= after.as_ref() {
            return Err(self.call_error(&Status::internal("the page does not advance")));
        }
        Ok(page)
    }

    pub(super) async fn read_cold_record(self, group: &Group, number: u64) -> io::Result<Vec<u8>> {
        let cold = group.replica.cold.clone();
        let known = run_blocking(move || cold.index_entry(number)).await.ok();
        let request = pb::ColdRecordRequest {
            digest: known.map(|entry| Bytes::copy_from_slice(&entry.digest)),
            group: group.shard.0,
            to: self.replica.0,
            number,
        };
        let mut parts = self
            .in_time(self.client(group)?.read_cold_record(request))
            .await?
            .into_inner();
        let mut record = Vec::new();
        while let Some(part) = self.in_time(parts.message()).await? {
            record.extend_from_slice(&part.data);
        }
        Ok(record)
    }

    /// Returns when the peer has sent a snapshot.
    pub(super) async fn request_snapshot(self, group: &Group) -> io::Result<()> {
        let request = pb::SnapshotRequest {
            group: group.shard.0,
            to: self.replica.0,
            from: group.id,
            min_index: group.replica.store.position.lock().last_log_id.map_or(0, |id| id.index),
            last_index: group.log.last_log_id().map_or(0, |id| id.index),
        };
        let mut client = self.client(group)?;
        let peer_lost = async {
            while !group.peers.is_lost(self.node) {
                tokio::time::sleep(LIVENESS_POLL_INTERVAL).await;
            }
        };
        let response = tokio::select! {
            biased;
            response = client.request_snapshot(request) => response.map(drop),
            () = peer_lost => Err(Status::unavailable("the node is down")),
        };
        response.map_err(|status| self.call_error(&status))
    }
}
