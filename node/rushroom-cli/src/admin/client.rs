//! The gRPC client of `rushroom admin`, connected to one node.
//!
//! The operator may be able to reach only `--node`, for example through a forwarded port. Connections to other nodes
//! therefore go through it (`relay`), and are made directly only if that fails or its release has no tunnels.

use super::relay::Relay;
use super::tls_args::TlsArgs;
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt as _, stream};
use proto::cluster::v1::media_files_client::MediaFilesClient;
use proto::cluster::v1::{
    self as pb, admin_client::AdminClient, api_tokens_client::ApiTokensClient, cluster_client::ClusterClient,
    consistency_client::ConsistencyClient, payments_client::PaymentsClient, tunnel_request::Part,
    webhooks_client::WebhooksClient,
};
use raft_store::{BackupFile, IncomingBackup, ScratchDir};
use rushroom_admin::convert::{ClusterOverview, decode_overview};
use rushroom_admin::rejection::{self, Rejection, RejectionCode};
use rushroom_tls as tls;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// Connect timeout.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The head start of each listed node over the next one.
const CONNECT_STAGGER: Duration = Duration::from_millis(500);
/// Request timeout. It exceeds the 10 s for which a change may wait for a leader of the meta shard.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Request timeout for a page of reconciliation, because PortOne may take over a minute to respond to the node.
const RECONCILE_TIMEOUT: Duration = Duration::from_secs(120);
/// A backup or a restore has no timeout, because it grows with the shard. HTTP/2 pings detect a dead node instead.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for one file of item media or of a recording, which shares the connection with several others.
const MEDIA_FILE_TIMEOUT: Duration = Duration::from_secs(300);
/// Bytes of backup data per message.
const BACKUP_CHUNK_BYTES: usize = 1 << 20;
/// Maximum size of a response, in bytes.
const MAX_RESPONSE_BYTES: usize = 32 * 1024 * 1024;

/// A failed admin request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("cannot reach {node}: {why}")]
    Unreachable { node: String, why: String },
    /// The node rejected the request as unauthorized or invalid.
    #[error("refused {0}")]
    Rejected(Rejection),
    /// Like `Rejected`, but the node gave no code.
    #[error("refused {0}")]
    Denied(String),
}

impl RequestError {
    /// A failure of a temporary file on this machine, which no retry fixes.
    fn local_disk(error: std::io::Error) -> RequestError {
        let error = rushroom_storage::backup::BackupError::Disk(error);
        RequestError::Rejected(Rejection::new(error.code(), error.reason()))
    }

    /// The error for a list of nodes that all failed. A refusal comes first, because the other nodes would repeat it.
    fn combine(failures: Vec<RequestError>) -> RequestError {
        let mut causes = Vec::new();
        for failure in failures {
            match failure {
                RequestError::Unreachable { node, why } => causes.push(format!("{node}: {why}")),
                refusal => return refusal,
            }
        }
        RequestError::Unreachable {
            node: "any of the nodes".into(),
            why: causes.join("; "),
        }
    }

    fn refused(status: &tonic::Status) -> RequestError {
        match rejection::decode_text(status.message()) {
            Some(rejection) => RequestError::Rejected(rejection),
            None => RequestError::Denied(status.message().to_owned()),
        }
    }
}

pub(crate) struct NodeClient {
    node: String,
    tls_args: TlsArgs,
    channel: Channel,
    /// The node that the operator named, if it serves tunnels.
    relay: Option<Relay>,
}

impl NodeClient {
    /// Connects to the first of the comma-separated `nodes` that responds, preferably one with a cluster map. The attempts
    /// overlap, as in RFC 8305, so a hung node costs little.
    ///
    /// The choice is made before the command is sent, and is final. A change whose outcome is unknown is therefore never
    /// repeated on another node.
    pub(crate) async fn connect_to_any(nodes: &str, tls_args: &TlsArgs) -> Result<NodeClient, RequestError> {
        let addresses: Vec<&str> = nodes
            .split(',')
            .map(str::trim)
            .filter(|node| !node.is_empty())
            .collect();
        if addresses.len() < 2 {
            let node = addresses.first().unwrap_or(&nodes);
            return NodeClient::connect(node, tls_args, REQUEST_TIMEOUT).await;
        }
        let mut remaining = addresses.into_iter();
        let mut attempts = FuturesUnordered::new();
        let mut without_map = None;
        let mut failures = Vec::new();
        loop {
            attempts.extend(remaining.next().map(|node| Box::pin(NodeClient::probe(node, tls_args))));
            match tokio::time::timeout(CONNECT_STAGGER, attempts.next()).await {
                Ok(Some(Ok((client, status)))) if status.map_epoch > 0 => return Ok(client),
                Ok(Some(Ok((client, _)))) => without_map = without_map.or(Some(client)),
                Ok(Some(Err(failure))) => failures.push(failure),
                Ok(None) => break,
                Err(_) => {}
            }
        }
        without_map.ok_or_else(|| RequestError::combine(failures))
    }

    async fn probe(node: &str, tls_args: &TlsArgs) -> Result<(NodeClient, pb::StatusReply), RequestError> {
        let client = NodeClient::connect(node, tls_args, REQUEST_TIMEOUT).await?;
        let status = client.status().await?;
        Ok((client, status))
    }

    /// The node that this client talks to, for messages.
    pub(crate) fn node(&self) -> &str {
        &self.node
    }

    /// Connects to the node that the operator named. If that is a stateless node, requests go through it to a shard node.
    async fn connect(node: &str, tls_args: &TlsArgs, timeout: Duration) -> Result<NodeClient, RequestError> {
        let mut client = NodeClient {
            node: node.to_owned(),
            tls_args: tls_args.clone(),
            channel: dial(node, tls_args, Some(timeout), None)
                .await
                .map_err(|why| RequestError::Unreachable {
                    node: node.to_owned(),
                    why,
                })?,
            relay: None,
        };
        let status = client.request_status(pb::StatusRequest { settings_only: true }).await?;
        let relay = Relay {
            address: node.to_owned(),
            channel: client.channel.clone(),
        };
        if status.stateless {
            client.node = format!("a shard node through {node}");
            let tunnel = Some((&relay, Part::AnyShardNode(true)));
            let channel = dial(node, tls_args, Some(timeout), tunnel).await;
            client.channel = channel.map_err(|why| client.unreachable(why))?;
        }
        client.relay = Some(relay);
        Ok(client)
    }

    /// Connects again, with a timeout that allows for the payment provider.
    pub(crate) async fn for_reconciliation(&self) -> Result<NodeClient, RequestError> {
        let address = self.relay.as_ref().map_or(&self.node, |relay| &relay.address);
        Box::pin(NodeClient::connect(address, &self.tls_args, RECONCILE_TIMEOUT)).await
    }

    /// Connects to the member with this gRPC address, with the same client certificate.
    pub(crate) async fn connect_to(&self, node: &str) -> Result<NodeClient, RequestError> {
        self.connect_with_timeout(node, Some(REQUEST_TIMEOUT)).await
    }

    async fn connect_with_timeout(&self, node: &str, timeout: Option<Duration>) -> Result<NodeClient, RequestError> {
        let direct = || dial(node, &self.tls_args, timeout, None);
        let channel = match self.relay.as_ref().filter(|relay| relay.address != node) {
            None => direct().await,
            Some(relay) => {
                let tunnel = Some((relay, Part::Address(node.to_owned())));
                match dial(node, &self.tls_args, timeout, tunnel).await {
                    Ok(channel) => Ok(channel),
                    Err(why) => direct()
                        .await
                        .map_err(|directly| format!("through {}: {why}; directly: {directly}", relay.address)),
                }
            }
        };
        let channel = channel.map_err(|why| RequestError::Unreachable {
            node: node.to_owned(),
            why,
        })?;
        Ok(NodeClient {
            node: node.to_owned(),
            tls_args: self.tls_args.clone(),
            channel,
            relay: self.relay.clone(),
        })
    }

    fn admin(&self) -> AdminClient<Channel> {
        AdminClient::new(self.channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES)
    }

    /// Connects to the `MediaFiles` service of the member with this gRPC address.
    pub(crate) async fn media_files(&self, node: &str) -> Result<MediaFilesClient<Channel>, RequestError> {
        let channel = self.connect_with_timeout(node, Some(MEDIA_FILE_TIMEOUT)).await?.channel;
        Ok(MediaFilesClient::new(channel).max_decoding_message_size(rushroom_admin::MEDIA_MESSAGE_BYTES_MAX))
    }

    pub(crate) fn tokens(&self) -> ApiTokensClient<Channel> {
        ApiTokensClient::new(self.channel.clone())
    }

    pub(crate) fn consistency(&self) -> ConsistencyClient<Channel> {
        ConsistencyClient::new(self.channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES)
    }

    pub(crate) fn webhooks(&self) -> WebhooksClient<Channel> {
        WebhooksClient::new(self.channel.clone())
    }

    /// Converts the failure of a call through [`NodeClient::tokens`], [`NodeClient::consistency`] or
    /// [`NodeClient::webhooks`].
    pub(crate) fn service_error(&self, status: &tonic::Status) -> RequestError {
        match status.code() {
            tonic::Code::FailedPrecondition => RequestError::refused(status),
            _ => self.error_from_status(status),
        }
    }

    pub(crate) fn payments(&self) -> PaymentsClient<Channel> {
        PaymentsClient::new(self.channel.clone())
    }

    /// Converts the failure of a call through [`NodeClient::payments`].
    pub(crate) fn payments_error(&self, status: &tonic::Status) -> RequestError {
        // Only the service's own errors have a code. The transport's mean that the node is unreachable.
        match rejection::decode_text(status.message()) {
            Some(rejection) => RequestError::Rejected(rejection),
            None => self.error_from_status(status),
        }
    }

    fn unreachable(&self, why: impl ToString) -> RequestError {
        RequestError::Unreachable {
            node: self.node.clone(),
            why: why.to_string(),
        }
    }

    fn error_from_status(&self, status: &tonic::Status) -> RequestError {
        use tonic::Code::{InvalidArgument, PermissionDenied};
        match status.code() {
            PermissionDenied | InvalidArgument => RequestError::refused(status),
            tonic::Code::Unimplemented => self.unreachable("it does not serve the admin API; name a shard node"),
            _ => self.unreachable(status.message()),
        }
    }

    pub(crate) async fn overview(&self) -> Result<ClusterOverview, RequestError> {
        let reply = self.admin().overview(pb::OverviewRequest { local_only: false }).await;
        let reply = reply.map_err(|status| self.error_from_status(&status))?;
        let overview = decode_overview(reply.into_inner()).map_err(|bad| self.unreachable(bad))?;
        // Without the shards' health, no command can tell whether it is safe.
        if overview.health.is_empty() && !overview.map.placement.is_empty() {
            let why = format!(
                "{} runs a release before 0.6.0. Use that release's `rushroom admin`, and see \
                 docs/operations/upgrades.md",
                self.node
            );
            return Err(RequestError::Rejected(RejectionCode::NodeTooOld.because(why)));
        }
        Ok(overview)
    }

    pub(crate) async fn change(&self, request: pb::ChangeRequest) -> Result<pb::ChangeReply, RequestError> {
        let reply = self.admin().change(request).await;
        Ok(reply.map_err(|status| self.error_from_status(&status))?.into_inner())
    }

    pub(crate) async fn transfer(&self, request: pb::TransferRequest) -> Result<pb::TransferReply, RequestError> {
        let reply = self.admin().transfer(request).await;
        Ok(reply.map_err(|status| self.error_from_status(&status))?.into_inner())
    }

    pub(crate) async fn stop_waiting(
        &self,
        request: pb::StopWaitingRequest,
    ) -> Result<pb::StopWaitingReply, RequestError> {
        let reply = self.admin().stop_waiting(request).await;
        Ok(reply.map_err(|status| self.error_from_status(&status))?.into_inner())
    }

    /// Fetches the cluster version and each node's build.
    pub(crate) async fn versions(&self) -> Result<pb::VersionsReply, RequestError> {
        let reply = self.admin().versions(pb::VersionsRequest {}).await;
        Ok(reply.map_err(|status| self.error_from_status(&status))?.into_inner())
    }

    /// Has every replica capture its state as of one time, which it returns.
    pub(crate) async fn begin_backup(&self) -> Result<u64, RequestError> {
        let reply = self.admin().begin_backup(pb::BeginBackupRequest {}).await;
        Ok(reply.map_err(|status| self.error_from_status(&status))?.get_ref().at_ms)
    }

    /// Renews or releases the captures of `at_ms` on all nodes.
    pub(crate) async fn update_captures(
        &self,
        at_ms: u64,
        action: pb::update_captures_request::Action,
    ) -> Result<(), RequestError> {
        let request = pb::UpdateCapturesRequest {
            at_ms,
            action: action.into(),
            all_nodes: true,
        };
        let reply = self.admin().update_captures(request).await;
        reply.map(drop).map_err(|status| self.error_from_status(&status))
    }

    /// Downloads a backup of a shard that `node` leads or has captured, to a temporary file. A dry run leaves it empty.
    pub(crate) async fn download_backup(
        &self,
        node: &str,
        request: pb::BackupRequest,
    ) -> Result<(pb::BackupHeader, BackupFile), RequestError> {
        self.connect_with_timeout(node, None)
            .await?
            .receive_backup(request)
            .await
    }

    async fn receive_backup(&self, request: pb::BackupRequest) -> Result<(pb::BackupHeader, BackupFile), RequestError> {
        let failed = |status: tonic::Status| self.error_from_status(&status);
        let mut chunks = self.admin().image(request).await.map_err(failed)?.into_inner();
        let first = chunks.message().await.map_err(failed)?.and_then(|chunk| chunk.part);
        let Some(pb::backup_chunk::Part::Head(head)) = first else {
            return Err(self.unreachable("the backup stream has no header"));
        };
        let mut body = IncomingBackup::new(ScratchDir::system(), head.size).map_err(RequestError::local_disk)?;
        while let Some(chunk) = chunks.message().await.map_err(failed)? {
            let Some(pb::backup_chunk::Part::Data(data)) = chunk.part else {
                return Err(self.unreachable("the backup stream has a second header"));
            };
            body.append(data).await.map_err(RequestError::local_disk)?;
            if body.size() > head.size {
                return Err(self.unreachable("the backup is longer than its header declares"));
            }
        }
        if body.size() != head.size && !request.dry_run {
            return Err(self.unreachable("the backup stream ended early"));
        }
        Ok((
            head,
            BackupFile::from_file(body.into_file()).map_err(RequestError::local_disk)?,
        ))
    }

    /// Restores a shard on `node` from the backup `image`. Without one, runs an unsafe recovery from the node's own
    /// replica. `sent` counts the bytes handed to the transport, for progress reports.
    pub(crate) async fn restore(
        &self,
        node: &str,
        head: pb::RestoreHeader,
        image: Option<BackupFile>,
        sent: &Arc<AtomicU64>,
    ) -> Result<pb::RestoreReply, RequestError> {
        let target = self.connect_with_timeout(node, None).await?;
        let (sent, read_error) = (sent.clone(), Arc::new(parking_lot::Mutex::new(None)));
        let data = stream::iter(image).flat_map(|image| image.chunks(BACKUP_CHUNK_BYTES));
        // A failed read ends the stream early, and the node refuses the short backup.
        let data = data.scan(read_error.clone(), move |read_error, data| {
            let data = data.map_err(|error| *read_error.lock() = Some(error)).ok();
            sent.fetch_add(data.as_ref().map_or(0, |data| data.len() as u64), Ordering::Relaxed);
            std::future::ready(data.map(pb::restore_chunk::Part::Data))
        });
        let parts = stream::iter([pb::restore_chunk::Part::Head(head)]).chain(data);
        let chunks = parts.map(|part| pb::RestoreChunk { part: Some(part) }).boxed();
        let reply = target.admin().refound(chunks).await;
        reply
            .map(tonic::Response::into_inner)
            .map_err(|status| match read_error.lock().take() {
                Some(error) => RequestError::local_disk(error),
                None if status.code() == tonic::Code::ResourceExhausted => RequestError::refused(&status),
                None => target.error_from_status(&status),
            })
    }

    /// Fetches the status of this node's replicas.
    pub(crate) async fn status(&self) -> Result<pb::StatusReply, RequestError> {
        self.request_status(pb::StatusRequest::default()).await
    }

    async fn request_status(&self, request: pb::StatusRequest) -> Result<pb::StatusReply, RequestError> {
        let reply = ClusterClient::new(self.channel.clone()).status(request).await;
        Ok(reply.map_err(|status| self.error_from_status(&status))?.into_inner())
    }
}

/// Opens a channel to `node`, directly or through a tunnel. `timeout` applies to each request.
async fn dial(
    node: &str,
    tls_args: &TlsArgs,
    timeout: Option<Duration>,
    tunnel: Option<(&Relay, Part)>,
) -> Result<Channel, String> {
    let endpoint = Endpoint::from_shared(format!("http://{node}")).map_err(|error| error.to_string())?;
    let endpoint = endpoint.connect_timeout(CONNECT_TIMEOUT);
    let endpoint = match timeout {
        Some(timeout) => endpoint.timeout(timeout),
        None => endpoint
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT),
    };
    let tls = tls_args.load().map_err(|error| error.to_string())?;
    let channel = match tunnel {
        Some((relay, target)) => Box::pin(relay.connect(target, tls.as_ref(), endpoint)).await,
        None => Box::pin(tls::connect(tls.as_ref(), &endpoint)).await,
    };
    channel.map_err(|error| error_chain(&error))
}

/// Formats an error with its chain of sources, because tonic's top-level message is only "transport error".
fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        // Some wrappers repeat their source's message.
        if !text.ends_with(&inner.to_string()) {
            text = format!("{text}: {inner}");
        }
        cause = inner.source();
    }
    text
}
