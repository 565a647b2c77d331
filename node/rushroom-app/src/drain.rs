//! Graceful shutdown: moves clients and leaderships to other nodes, in the order that keeps the auctions running.

use super::RunningNode;
use super::gateway_role::NodeGateway;
use rushroom_rpc::roster::Membership;
use std::io;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// How long a draining node keeps serving viewers, so that they can connect to another node first.
const VIEWER_GRACE: Duration = Duration::from_secs(1);
/// The same for publishers. It is longer because cutting one off takes the stream down for all viewers and may pause
/// the auction. More would not help: three seconds after its last heartbeat, the other nodes reap this node's streams.
const PUBLISHER_GRACE: Duration = Duration::from_secs(3);
/// The part of `node.drain_ms` that waiting for publishers leaves for the media shutdown, which finishes the recordings.
const MEDIA_SHUTDOWN_RESERVE: Duration = Duration::from_secs(1);

/// The caller cancels the drain after `limit`. `serving` is the task of the public HTTP listener.
pub(super) async fn drain(
    node: RunningNode,
    gateway: NodeGateway,
    serving: &mut JoinHandle<io::Result<()>>,
    limit: Duration,
) {
    let began = Instant::now();
    let log_step = |step: &str| tracing::info!(drain_ms = began.elapsed().as_millis() as u64, "drain: {step}");
    tracing::info!("draining");
    node.own.update(|member| member.draining = true);
    if let Some(media) = &node.media {
        media.begin_drain();
    }
    // The gateway ends its WHIP sessions through the edge.
    gateway.stop(limit / 5).await;
    node.edge.shutdown().await;
    log_step("WebSockets closed");
    if let Some(host) = node.membership.host() {
        host.shutdown().await;
        log_step("shard replicas stopped");
    }
    if let Some(media) = &node.media {
        let available = limit.saturating_sub(began.elapsed() + MEDIA_SHUTDOWN_RESERVE);
        tokio::join!(
            media.wait_until_empty(VIEWER_GRACE),
            media.wait_for_publishers(PUBLISHER_GRACE.min(available)),
        );
        log_step("closing the remaining media sessions");
        media.shutdown().await;
    }
    if let Membership::Stateless(attachment) = &node.membership {
        attachment.leave().await;
        log_step("left the roster");
        // The outbox's directory may not outlive the process.
        let _ = serving.await;
        node.outbox.flushed().await;
    }
    let _ = node.grpc_stop.send(());
}
