//! The admin backend of a node without the `shard` role. It forwards requests and audit records to a shard node.
//!
//! Backups and restores over HTTP are not forwarded, for the reasons in `super::backup_restore`. The command line reaches
//! the shard nodes through `super::tunnel`.

use super::ActivityMonitor;
use super::convert::encode_change;
use super::json::refusal;
use super::node_admin::{stop_in_demo, stream_statuses};
use crate::adapters::ShardAdapter;
use crate::grpc::AdminBackend;
use crate::roster::Attachment;
use crate::tasks::settings_monitor::SettingsMonitor;
use archive::{ArchiveError, Record, RecordSink};
use async_trait::async_trait;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use placement::{NodeId, ShardId};
use proto::cluster::v1::{self as pb, admin_call_request::Call, forwarding_client::ForwardingClient};
use router::ports::{
    Admin, AdminChange, AdminProgress, AdminTransfer, PortError, RestoreRequest, ShardBackup, ShardClocks as _,
};
use serde_json::{Value, json};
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
pub(crate) struct Forwarder {
    pub(crate) attachment: Arc<Attachment>,
    pub(crate) shards: ShardAdapter,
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
    async fn call(&self, call: Call) -> Result<Value, Value> {
        let is_change = matches!(call, Call::Change(_) | Call::Transfer(_));
        for mut client in self.clients() {
            let call = Some(call.clone());
            match client.admin_call(with_timeout(pb::AdminCallRequest { call })).await {
                Ok(reply) => {
                    let reply = reply.into_inner();
                    let value = serde_json::from_str(&reply.json).unwrap_or_default();
                    return if reply.refused { Err(value) } else { Ok(value) };
                }
                Err(status) if is_change => {
                    let why = format!("the outcome is unknown: {}", status.message());
                    return Err(refusal("unknown", why));
                }
                Err(status) => tracing::debug!(%status, "cannot forward an admin request"),
            }
        }
        Err(refusal("unavailable", "no shard node responds".into()))
    }

    async fn read(&self, call: Call) -> Value {
        self.call(call).await.unwrap_or_else(|refusal| refusal)
    }

    async fn put_batch(&self, records: &[Record]) -> Result<(), ArchiveError> {
        let encode = |record: &Record| pb::ArchiveRecord {
            list: record.list.clone(),
            at_ms: record.at_ms,
            id: record.id.clone(),
            order: record.order,
            body: record.body.clone(),
        };
        let mut why = String::from("no shard node responds");
        for mut client in self.clients() {
            let records = records.iter().map(encode).collect();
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

fn with_timeout<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(CALL_TIMEOUT);
    request
}

#[async_trait]
impl RecordSink for Forwarder {
    async fn put_records(&self, records: Vec<Record>) -> Result<(), ArchiveError> {
        for batch in records.chunks(RECORDS_PER_REQUEST) {
            self.put_batch(batch).await?;
        }
        Ok(())
    }
}

/// A stateless node's implementation of the admin port.
pub(crate) struct StatelessAdmin {
    /// Whether demo mode is on, which allows stopping nodes.
    pub(crate) demo: bool,
    pub(crate) forwarder: Forwarder,
    pub(crate) media: Option<Media>,
    pub(crate) settings: Arc<SettingsMonitor>,
    pub(crate) activity: Arc<ActivityMonitor>,
}

#[async_trait]
impl Admin for StatelessAdmin {
    async fn status(&self) -> Value {
        let mut status = self.forwarder.read(Call::Status(pb::Empty {})).await;
        if let Some(me) = status.get_mut("me") {
            *me = json!(self.forwarder.shards.me.0);
        }
        // These fields describe the responding node's own replicas.
        let shards = status.get_mut("shards").and_then(Value::as_array_mut);
        for shard in shards.into_iter().flatten().filter_map(Value::as_object_mut) {
            shard.extend(["role", "applied"].map(|field| (field.to_owned(), Value::Null)));
        }
        status
    }

    async fn overview(&self) -> Value {
        self.forwarder.read(Call::Overview(pb::Empty {})).await
    }

    async fn activity(&self, seconds: u32) -> Value {
        self.activity.cluster_summary(seconds).await
    }

    async fn explain(&self, shard: ShardId) -> Option<Value> {
        Some(self.forwarder.read(Call::Explain(shard.0)).await).filter(|value| !value.is_null())
    }

    async fn change(&self, request: AdminChange) -> Result<Value, Value> {
        let encoded = encode_change(&request.change, &request.who);
        let (change, who) = encoded.ok_or_else(|| refusal("invalid", "not an operator change".into()))?;
        let request = pb::ChangeRequest {
            change: Some(change),
            who,
            force: request.force,
            version: request.version,
            dry_run: request.dry_run,
            newest: request.max_cluster_version,
        };
        self.forwarder.call(Call::Change(request)).await
    }

    async fn transfer(&self, shard: ShardId, to: Option<NodeId>, request: AdminTransfer) -> Result<NodeId, Value> {
        let request = pb::TransferRequest {
            shard: shard.0,
            to: to.map(|node| node.0),
            who: request.who,
            force: request.force,
            dry_run: request.dry_run,
            for_ms: None,
        };
        let leader = self.forwarder.call(Call::Transfer(request)).await?;
        let unknown = || refusal("unknown", "the response names no leader".into());
        leader.as_u64().map(NodeId).ok_or_else(unknown)
    }

    async fn versions(&self) -> Value {
        self.forwarder.read(Call::Versions(pb::Empty {})).await
    }

    async fn backup(&self, shard: ShardId, _: &str, _: bool) -> Result<ShardBackup, Value> {
        let roster = self.forwarder.attachment.roster().borrow().clone();
        let leader = self.forwarder.shards.leader(shard).and_then(|node| roster.get(node));
        let why = "this node holds no replica; ask the shard's leader, or use `rushroom admin`";
        let mut value = refusal("not_leader", why.into());
        let leader = leader.filter(|leader| leader.roles.edge);
        value["refused"]["leader"] = json!(leader.map(|leader| json!({"node": leader.id.0, "http": leader.http})));
        Err(value)
    }

    fn restore(&self, _: RestoreRequest) -> BoxStream<'static, AdminProgress> {
        let why = "this node cannot hold a replica; restore on a shard node";
        stream::iter([AdminProgress::Refused(refusal("invalid", why.into()))]).boxed()
    }

    async fn stop_node(&self, node: NodeId) -> Result<(), PortError> {
        let shards = &self.forwarder.shards;
        if node == shards.me || !self.demo {
            return stop_in_demo(self.demo);
        }
        shards.peers.get(node)?.stop().await
    }
}

#[async_trait]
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
