//! The gRPC client of `rushroom admin`, connected to one node.

use super::args::Papers;
use super::wire::{Overview, overview_from};
use crate::tls;
use proto::cluster::v1::{self as pb, admin_client::AdminClient, cluster_client::ClusterClient};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// Connect timeout.
const CONNECT: Duration = Duration::from_secs(3);
/// Request timeout. It exceeds the 10 s for which a change may wait for a leader of the meta shard.
const ANSWER: Duration = Duration::from_secs(20);
/// Timeout of a restore or unsafe recovery, which includes uploading, verifying and writing the backup.
const FOUNDING: Duration = Duration::from_secs(900);
/// Bytes of backup data per message.
const IMAGE_CHUNK: usize = 1 << 20;
/// Maximum size of a response, in bytes.
const MESSAGE_MAX: usize = 32 * 1024 * 1024;

/// A failed admin request.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotReached {
    #[error("{node} was not reached: {why}")]
    Silent { node: String, why: String },
    /// The node rejected the request as unauthorized or invalid.
    #[error("refused {0}")]
    Denied(String),
}

pub(super) struct Client {
    node: String,
    papers: Papers,
    channel: Channel,
}

impl Client {
    pub(super) async fn connect(node: &str, papers: &Papers) -> Result<Client, NotReached> {
        Client::connect_for(node, papers, ANSWER).await
    }

    async fn connect_for(node: &str, papers: &Papers, answer: Duration) -> Result<Client, NotReached> {
        let failed = |why: String| NotReached::Silent {
            node: node.to_owned(),
            why,
        };
        let endpoint = Endpoint::from_shared(format!("http://{node}")).map_err(|error| failed(error.to_string()))?;
        let endpoint = endpoint.connect_timeout(CONNECT).timeout(answer);
        let tls = papers.open().map_err(|fault| failed(fault.to_string()))?;
        let channel = tls::connect(tls.as_ref(), &endpoint).await;
        let channel = channel.map_err(|error| failed(chain(&error)))?;
        Ok(Client {
            node: node.to_owned(),
            papers: papers.clone(),
            channel,
        })
    }

    /// Connects to another node with the same client certificate.
    pub(super) async fn elsewhere(&self, node: &str) -> Result<Client, NotReached> {
        Client::connect(node, &self.papers).await
    }

    fn admin(&self) -> AdminClient<Channel> {
        AdminClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_MAX)
    }

    fn failed(&self, why: impl ToString) -> NotReached {
        NotReached::Silent {
            node: self.node.clone(),
            why: why.to_string(),
        }
    }

    fn answered(&self, status: &tonic::Status) -> NotReached {
        use tonic::Code::{InvalidArgument, PermissionDenied};
        match status.code() {
            PermissionDenied | InvalidArgument => NotReached::Denied(status.message().to_owned()),
            _ => self.failed(status.message()),
        }
    }

    pub(super) async fn overview(&self) -> Result<Overview, NotReached> {
        let reply = self.admin().overview(pb::OverviewRequest { own: false }).await;
        let reply = reply.map_err(|status| self.answered(&status))?;
        overview_from(reply.into_inner()).map_err(|bad| self.failed(bad))
    }

    pub(super) async fn change(&self, request: pb::ChangeRequest) -> Result<pb::ChangeReply, NotReached> {
        let reply = self.admin().change(request).await;
        Ok(reply.map_err(|status| self.answered(&status))?.into_inner())
    }

    pub(super) async fn transfer(&self, request: pb::TransferRequest) -> Result<pb::TransferReply, NotReached> {
        let reply = self.admin().transfer(request).await;
        Ok(reply.map_err(|status| self.answered(&status))?.into_inner())
    }

    /// Fetches the cluster version and each node's build.
    pub(super) async fn versions(&self) -> Result<pb::VersionsReply, NotReached> {
        let reply = self.admin().versions(pb::VersionsRequest {}).await;
        Ok(reply.map_err(|status| self.answered(&status))?.into_inner())
    }

    /// Downloads a backup of `shard`, which this node must lead. A dry run returns only the header.
    pub(super) async fn image(&self, shard: u32, dry_run: bool) -> Result<(pb::ImageHead, Vec<u8>), NotReached> {
        let failed = |status: tonic::Status| self.answered(&status);
        let mut chunks = self
            .admin()
            .image(pb::ImageRequest { shard, dry_run })
            .await
            .map_err(failed)?
            .into_inner();
        let first = chunks.message().await.map_err(failed)?.and_then(|chunk| chunk.part);
        let Some(pb::image_chunk::Part::Head(head)) = first else {
            return Err(self.failed("an image without a head"));
        };
        let mut body = Vec::new();
        while let Some(chunk) = chunks.message().await.map_err(failed)? {
            let Some(pb::image_chunk::Part::Data(data)) = chunk.part else {
                return Err(self.failed("an image with two heads"));
            };
            body.extend_from_slice(&data);
            if body.len() as u64 > head.size {
                return Err(self.failed("an image longer than it said"));
            }
        }
        if body.len() as u64 != head.size && !dry_run {
            return Err(self.failed("an image that broke off"));
        }
        Ok((head, body))
    }

    /// Restores a shard on `node` from the backup `image`. Without one, runs an unsafe recovery from the node's own
    /// replica. `sent` counts the bytes handed to the transport, for progress reports.
    pub(super) async fn refound(
        &self,
        node: &str,
        head: pb::RefoundHead,
        image: Option<bytes::Bytes>,
        sent: &Arc<AtomicU64>,
    ) -> Result<pb::RefoundReply, NotReached> {
        let there = Client::connect_for(node, &self.papers, FOUNDING).await?;
        let body = image.unwrap_or_default();
        let sent = sent.clone();
        let pieces = (0..body.len()).step_by(IMAGE_CHUNK).map(move |from| {
            let upto = (from + IMAGE_CHUNK).min(body.len());
            sent.store(upto as u64, Ordering::Relaxed);
            pb::refound_chunk::Part::Data(body.slice(from..upto))
        });
        let parts = std::iter::once(pb::refound_chunk::Part::Head(head)).chain(pieces);
        let chunks = parts.map(|part| pb::RefoundChunk { part: Some(part) });
        let reply = there.admin().refound(futures_util::stream::iter(chunks)).await;
        Ok(reply.map_err(|status| there.answered(&status))?.into_inner())
    }

    /// Fetches the status of this node's replicas.
    pub(super) async fn status(&self) -> Result<pb::StatusReply, NotReached> {
        let reply = ClusterClient::new(self.channel.clone())
            .status(pb::StatusRequest::default())
            .await;
        Ok(reply.map_err(|status| self.answered(&status))?.into_inner())
    }
}

/// Formats an error with its chain of sources, because tonic's top-level message is only "transport error".
fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        text = format!("{text}: {inner}");
        cause = inner.source();
    }
    text
}
