//! The admin backend of a node without the `shard` role. It forwards requests and audit records to a shard node.
//!
//! Backups and restores over HTTP are not forwarded, for the reasons in `super::backup_restore`. The command line reaches
//! the shard nodes through `super::tunnel`.

use super::ActivityMonitor;
use super::convert::{encode_change, encode_record};
use super::node_admin::{stop_in_demo, stream_statuses};
use super::rejection::{Rejection, RejectionCode};
use archive::{ArchiveError, Record, RecordSink};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use placement::{NodeId, ShardId};
use proto::cluster::v1::{self as pb, admin_call_request::Call, forwarding_client::ForwardingClient};
use router::ports::{
    Admin, AdminChange, AdminProgress, AdminTransfer, BackupUploadError, PortError, RestoreRequest, ShardBackup,
    ShardClocks as _, admin_api as api,
};
use rushroom_rpc::adapters::ShardAdapter;
use rushroom_rpc::grpc::AdminBackend;
use rushroom_rpc::roster::Attachment;
use rushroom_tasks::settings_monitor::SettingsMonitor;
use serde::de::DeserializeOwned;
use sfu::Media;
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Code, Request};

/// Committing a change may take 10 s, and a transfer then waits for the new leader.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum size of a response, enough for the status of the largest cluster.
const REPLY_BYTES_MAX: usize = 32 << 20;
/// Records per request, which keeps it below the message limit.
const RECORDS_PER_REQUEST: usize = 200;

/// A stateless node's access to the `Forwarding` service of the shard nodes.
#[derive(Clone)]
pub struct Forwarder {
    pub attachment: Arc<Attachment>,
    pub shards: ShardAdapter,
}

impl Forwarder {
    /// The live shard nodes, starting with the one that this node follows.
    fn clients(&self) -> Vec<ForwardingClient<Channel>> {
        let (peers, attached) = (&self.shards.peers, self.attachment.shard_node());
        let mut nodes: Vec<NodeId> = self.attachment.map().borrow().nodes.keys().copied().collect();
        nodes.retain(|node| Some(*node) == attached || peers.is_alive(*node));
        nodes.sort_by_key(|node| Some(*node) != attached);
        let reachable = nodes.into_iter().filter_map(|node| peers.get(node).ok());
        let clients = reachable.map(|peer| ForwardingClient::new(peer.channel()));
        clients
            .map(|client| client.max_decoding_message_size(REPLY_BYTES_MAX))
            .collect()
    }

    /// Reads are retried on the other shard nodes. A change is not, because it may have been committed.
    async fn call<T: DeserializeOwned>(&self, call: Call) -> Result<T, Rejection> {
        let is_change = matches!(call, Call::Change(_) | Call::Transfer(_) | Call::StopWaiting(_));
        for mut client in self.clients() {
            let call = Some(call.clone());
            match client.admin_call(with_timeout(pb::AdminCallRequest { call })).await {
                Ok(reply) => return decode_reply(reply.get_ref()),
                Err(status) if is_change => {
                    let why = format!("the outcome is unknown: {}", status.message());
                    return Err(RejectionCode::OutcomeUnknown.because(why));
                }
                Err(status) => tracing::debug!(%status, "cannot forward an admin request"),
            }
        }
        Err(RejectionCode::Unavailable.because("no shard node responds"))
    }

    async fn put_batch(&self, records: &[Record]) -> Result<(), ArchiveError> {
        let mut why = String::from("no shard node responds");
        for mut client in self.clients() {
            let records = records.iter().cloned().map(encode_record).collect();
            let sent = client.put_records(with_timeout(pb::PutRecordsRequest { records }));
            match sent.await {
                Ok(_) => return Ok(()),
                Err(status) if matches!(status.code(), Code::InvalidArgument | Code::OutOfRange) => {
                    return Err(ArchiveError::Rejected(status.message().to_owned()));
                }
                Err(status) => status.message().clone_into(&mut why),
            }
        }
        Err(ArchiveError::Unavailable(why))
    }
}

/// The shard node may run another release. Its JSON has the released keys, and the types make newer ones optional.
fn decode_reply<T: DeserializeOwned>(reply: &pb::AdminCallReply) -> Result<T, Rejection> {
    let malformed = |error: serde_json::Error| {
        RejectionCode::OutcomeUnknown.because(format!("the shard node's response is malformed: {error}"))
    };
    if reply.refused {
        let rejected: api::RejectedRequest = serde_json::from_str(&reply.json).map_err(malformed)?;
        return Err(rejected.refused);
    }
    serde_json::from_str(&reply.json).map_err(malformed)
}

fn with_timeout<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(CALL_TIMEOUT);
    request
}

#[erased::boxed]
impl RecordSink for Forwarder {
    async fn put_records(&self, records: Vec<Record>) -> Result<(), ArchiveError> {
        for batch in records.chunks(RECORDS_PER_REQUEST) {
            self.put_batch(batch).await?;
        }
        Ok(())
    }
}

/// A stateless node's implementation of the admin port.
pub struct StatelessAdmin {
    /// Whether demo mode is on, which allows stopping nodes.
    pub demo: bool,
    pub forwarder: Forwarder,
    pub media: Option<Media>,
    pub settings: Arc<SettingsMonitor>,
    pub activity: Arc<ActivityMonitor>,
}

fn cannot_restore() -> Rejection {
    RejectionCode::Invalid.because("this node cannot hold a replica; restore on a shard node")
}

#[erased::boxed]
impl Admin for StatelessAdmin {
    async fn status(&self) -> Result<api::ClusterStatus, Rejection> {
        let mut status: api::ClusterStatus = self.forwarder.call(Call::Status(pb::Empty {})).await?;
        status.me = self.forwarder.shards.me.0;
        // These fields describe the responding node's own replicas.
        for shard in &mut status.shards {
            (shard.role, shard.applied) = (None, None);
        }
        Ok(status)
    }

    async fn overview(&self) -> Result<api::ClusterOverview, Rejection> {
        self.forwarder.call(Call::Overview(pb::Empty {})).await
    }

    async fn activity(&self, seconds: u32) -> api::ClusterActivity {
        self.activity.cluster_summary(seconds).await
    }

    async fn explain(&self, shard: ShardId) -> Result<Option<api::PlacementExplanation>, Rejection> {
        self.forwarder.call(Call::Explain(shard.0)).await
    }

    async fn change(&self, request: AdminChange) -> Result<api::ChangePlan, Rejection> {
        let encoded = encode_change(&request.change, &request.who);
        let (change, who) = encoded.ok_or_else(|| RejectionCode::Invalid.because("not an operator change"))?;
        let request = pb::ChangeRequest {
            change: Some(change),
            who,
            force: request.force,
            version: request.version,
            dry_run: request.dry_run,
            max_cluster_version: request.max_cluster_version,
        };
        self.forwarder.call(Call::Change(request)).await
    }

    async fn transfer(&self, shard: ShardId, to: Option<NodeId>, request: AdminTransfer) -> Result<NodeId, Rejection> {
        let request = pb::TransferRequest {
            shard: shard.0,
            to: to.map(|node| node.0),
            who: request.who,
            force: request.force,
            dry_run: request.dry_run,
            for_ms: None,
        };
        self.forwarder.call(Call::Transfer(request)).await.map(NodeId)
    }

    async fn stop_waiting(
        &self,
        who: String,
        request: api::StopWaitingRequest,
    ) -> Result<api::StopWaitingResult, Rejection> {
        let api::StopWaitingRequest { nodes, force } = request;
        let request = pb::StopWaitingRequest { nodes, who, force };
        self.forwarder.call(Call::StopWaiting(request)).await
    }

    async fn versions(&self) -> Result<api::ClusterVersions, Rejection> {
        self.forwarder.call(Call::Versions(pb::Empty {})).await
    }

    async fn backup(&self, shard: ShardId, _: &str, _: bool) -> Result<ShardBackup, Rejection> {
        let roster = self.forwarder.attachment.roster().borrow().clone();
        let leader = self.forwarder.shards.leader(shard).and_then(|node| roster.get(node));
        let why = "this node holds no replica; ask the shard's leader, or use `rushroom admin`";
        let leader = leader.filter(|leader| leader.roles.edge);
        let leader = leader.map(|leader| api::LeaderAddress {
            node: leader.id.0,
            http: leader.http.clone(),
        });
        Err(Rejection {
            leader: Some(leader),
            ..RejectionCode::NotLeader.because(why)
        })
    }

    async fn receive_backup(
        &self,
        chunks: BoxStream<'_, bytes::Bytes>,
    ) -> Result<Arc<std::fs::File>, BackupUploadError> {
        // Some clients read no response until they have sent the whole request.
        chunks.count().await;
        Err(BackupUploadError::Rejected(cannot_restore()))
    }

    fn restore(&self, _: RestoreRequest) -> BoxStream<'static, AdminProgress> {
        stream::iter([AdminProgress::Refused(cannot_restore().into())]).boxed()
    }

    async fn stop_node(&self, node: NodeId) -> Result<(), PortError> {
        let shards = &self.forwarder.shards;
        if node == shards.me || !self.demo {
            return stop_in_demo(self.demo);
        }
        shards.peers.get(node)?.stop().await
    }
}

#[erased::boxed]
impl AdminBackend for StatelessAdmin {
    async fn status(&self) -> pb::StatusReply {
        let map_epoch = self.forwarder.attachment.map().borrow().epoch;
        pb::StatusReply {
            node: self.forwarder.shards.me.0,
            map_epoch,
            streams: stream_statuses(self.media.as_ref()),
            ..pb::StatusReply::default()
        }
    }

    fn settings(&self) -> Option<pb::SettingsReport> {
        Some(self.settings.report())
    }

    fn is_stateless(&self) -> bool {
        true
    }

    fn stop(&self) -> Result<(), PortError> {
        stop_in_demo(self.demo)
    }
}

#[cfg(test)]
mod tests {
    use super::{DeserializeOwned, api, decode_reply, pb};
    use serde_json::{Value, json};

    /// Whether `actual` has every key of `expected`, at any depth and with the same value.
    fn includes(actual: &Value, expected: &Value) -> bool {
        match (actual, expected) {
            (Value::Object(actual), Value::Object(expected)) => expected
                .iter()
                .all(|(key, value)| actual.get(key).is_some_and(|field| includes(field, value))),
            (Value::Array(actual), Value::Array(expected)) => {
                actual.len() == expected.len() && actual.iter().zip(expected).all(|(a, b)| includes(a, b))
            }
            _ => actual == expected,
        }
    }

    fn assert_forwarded<T: serde::Serialize + DeserializeOwned>(released: &str) {
        let reply = pb::AdminCallReply {
            refused: false,
            json: released.into(),
        };
        let forwarded = json!(decode_reply::<T>(&reply).unwrap());
        assert!(
            includes(&forwarded, &serde_json::from_str(released).unwrap()),
            "{forwarded}"
        );
    }

    #[test]
    fn responses_with_the_keys_of_release_0_6_0_are_forwarded_whole() {
        assert_forwarded::<api::ClusterOverview>(
            r#"{"node": 1, "epoch": 2, "version": 3, "paused": false, "may_be_old": false, "warnings": [],
            "holds": [{"kind": "paused", "message": "x", "exit": null}], "run_state": {"mode": "live", "paused": true},
            "backup": {"enabled": false, "encrypted": false, "cluster": null, "restorable_from_ms": null,
                "restorable_until_ms": null, "age_ms": null, "stale": false, "error": null},
            "nodes": [{"id": 1, "zone": "a", "region": "r", "weight": 1, "http": "h", "grpc": "g", "standing": "lost",
                "alive": true, "replicas": 1, "leads": 1, "moves": 0, "has_meta_replica": true, "keeps_map": true}],
            "shards": [{"id": 1, "leader": null, "replicas": [1], "replica_ids": [4], "goal": null,
                "can_commit": false, "availability": "no_quorum", "offline": [1]}],
            "moves": [{"shard": 1, "id": 1, "from": null, "from_replica": null, "to": 2, "to_replica": 5,
                "step": "joint", "back": false, "reason": "x", "forced": null, "began_ms": 7, "waits": null}],
            "history": [{"shard": 1, "id": 0, "from": 3, "from_replica": 3, "to": null, "to_replica": null,
                "step": "removed", "back": false, "reason": "x", "forced": "y", "began_ms": 5, "ended_ms": 6}],
            "roster": [{"id": 1, "roles": ["edge"], "zone": "a", "region": "r", "http": "h", "grpc": "g",
                "draining": false, "sockets": {"used": 1, "capacity": 9}, "viewers": null, "publishers": null}],
            "sealed": [{"shard": 2, "node": 1, "from": "a backup", "why": "x", "since_ms": 8}],
            "waits": [{"shard": 1, "why": "x"}],
            "overrides": [{"shard": 1, "constraint": "prefer-leader", "wish": "prefer-leader", "node": 1,
                "owner": "o", "until_ms": 9}],
            "audit": [{"at_ms": 1, "who": "o", "what": "x", "why": null, "version": 3}]}"#,
        );
        assert_forwarded::<api::ClusterStatus>(
            r#"{"me": 1, "demo": false, "epoch": 2, "roster": [],
            "nodes": [{"id": 1, "zone": "a", "region": "r", "http": "h", "alive": true, "weight": 1}],
            "shards": [{"id": 1, "leader": null, "term": null, "replicas": [1], "auctions_live": 0, "now": null,
                "held_total_ms": null, "role": null, "applied": null, "offline": [], "backlog": [],
                "behind": [{"term": 2, "turn": 0, "base": 9, "auction": "tea", "stamp": 8, "seq": 1}]}],
            "streams": [{"auction": "tea", "node": 1, "viewers": 2, "origin": true}],
            "clocks": [{"node": 1, "wall_ms": 5, "wall_error_ms": 1, "wall_off_ms": -2, "voices": 3,
                "rates_ppm": {"2": -4}, "unfit": {"disk_full": "x"}, "shunned": [2]}]}"#,
        );
        assert_forwarded::<Option<api::PlacementExplanation>>(
            r#"{"shard": 1, "overrides": [], "notes": ["x"], "void": ["x"], "goal": [1],
            "candidates": [{"node": 1, "zone": "a", "region": "r", "standing": "active", "weight": 1, "score": 0.5,
                "rank": 1, "held": 2, "bound": 3, "has": true, "wanted": true}]}"#,
        );
        assert_forwarded::<api::ChangePlan>(
            r#"{"version": 3, "stored": true, "warnings": [], "leaders": [{"shard": 1, "from": 1, "to": null}],
            "moves": [{"shard": 1, "from": null, "to": 2, "reason": "x"}]}"#,
        );
        assert_forwarded::<api::ClusterVersions>(
            r#"{"cluster_version": 5, "nodes": [{"id": 1, "answers": true, "build": "b", "knows_up_to": 5}]}"#,
        );
    }
}
