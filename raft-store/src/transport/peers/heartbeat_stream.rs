//! The one-way stream of node heartbeats (`liveness`) to a peer.
//!
//! Heartbeats are dropped if they cannot be sent, because only the latest matters. When the stream ends it reconnects
//! at once and then with a short backoff: a killed process closes its sockets one by one, so the first attempt may
//! still reach its listener. A refused connection is reported to the failure detector.

use super::{HEARTBEAT_QUEUE, PeerConnections, TrafficClass};
use crate::transport::round_trips::Distance;
use placement::NodeId;
use proto::raft::v1::{NodeHeartbeat, raft_client::RaftClient};
use std::{
    error::Error,
    io,
    time::{Duration, Instant},
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Initial reconnect backoff, which doubles on each attempt.
const RECONNECT_BACKOFF_MIN: Duration = Duration::from_millis(2);

/// Streams node heartbeats to one peer, and reconnects with backoff.
pub(super) async fn run_heartbeat_stream(
    peers: std::sync::Weak<PeerConnections>,
    node: NodeId,
    mut heartbeats: mpsc::Receiver<NodeHeartbeat>,
) {
    let (mut backoff, mut has_reported) = (RECONNECT_BACKOFF_MIN, false);
    let distance = || peers.upgrade().map(|peers| peers.round_trips.distance(node));
    loop {
        let Some(strong) = peers.upgrade() else { return };
        let backoff_max = strong.options.heartbeat * 2;
        let was_far = distance() == Some(Distance::Far);
        let channel = strong.channel(node, TrafficClass::Control);
        let (tx, rx) = mpsc::channel(HEARTBEAT_QUEUE);
        let request = strong.named_request(ReceiverStream::new(rx));
        drop(strong);
        if let Ok(channel) = channel {
            let mut client = RaftClient::new(channel);
            let connected_at = Instant::now();
            let mut sent = std::pin::pin!(client.pulse(request));
            let reason = loop {
                tokio::select! {
                    ended = &mut sent => break ended.err(),
                    heartbeat = heartbeats.recv() => match heartbeat {
                        // This connection's keepalive would not survive packet loss at that distance.
                        Some(_) if !was_far && distance() == Some(Distance::Far) => break None,
                        // A blocked stream drops heartbeats, like a broken one.
                        Some(heartbeat) => drop(tx.try_send(heartbeat)),
                        None => return,
                    },
                }
            };
            tracing::debug!(node = node.0, ?reason, "the heartbeat stream to a peer ended");
            let Some(strong) = peers.upgrade() else { return };
            strong.drop_outdated_channel(node, TrafficClass::Control);
            strong.stop_if_refused(node, reason.as_ref());
            match reason {
                Some(reason) if is_connection_refused(&reason) => {
                    strong.refused.lock().insert(node);
                    strong.ticker_wakeup.notify_one();
                }
                Some(reason) if !has_reported && distance() == Some(Distance::Unmeasured) => {
                    has_reported = true;
                    let address = strong.address_of(node);
                    tracing::info!(node = node.0, address, ?reason, "cannot reach a peer; retrying");
                }
                _ => {}
            }
            // Reconnect at once after a working stream ends: a refusal proves that the process exited.
            if connected_at.elapsed() >= backoff_max {
                backoff = RECONNECT_BACKOFF_MIN;
                continue;
            }
        }
        tokio::time::sleep(backoff).await;
        backoff = (backoff * 2).min(backoff_max);
        // Discard heartbeats that went stale during the backoff.
        while heartbeats.try_recv().is_ok() {}
    }
}

/// Whether the error was caused by a refused connection.
fn is_connection_refused(status: &Status) -> bool {
    let mut cause: Option<&(dyn Error + 'static)> = Some(status);
    while let Some(error) = cause {
        if error
            .downcast_ref::<io::Error>()
            .is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
        {
            return true;
        }
        cause = error.source();
    }
    false
}
