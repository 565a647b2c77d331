//! The client of the relay control plane, through which a child leases a stream from its parent.
//!
//! `TonicControl` implements `RelayControl` with one gRPC channel per peer. A node that uses TLS supplies its own
//! dialer, and tests may substitute the whole trait. The server is in `media::relay_service`.

use crate::{ControlError, Peer};
use parking_lot::Mutex;
use proto::relay::v1::relay_client::RelayClient;
use proto::relay::v1::{SubscribeReply, SubscribeRequest, UnsubscribeRequest};
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

/// Calls a peer's relay service.
#[erased::boxed]
pub trait RelayControl: Send + Sync + 'static {
    /// Acquires or renews a lease, and long-polls for a change of the stream.
    async fn subscribe(&self, peer: &Peer, request: SubscribeRequest) -> Result<SubscribeReply, ControlError>;
    /// Releases a lease.
    async fn unsubscribe(&self, peer: &Peer, request: UnsubscribeRequest) -> Result<(), ControlError>;
    /// Selects the timeouts of the following calls: those of a LAN, or of a path between regions.
    fn set_distant(&self, _peer: &Peer, _is_distant: bool) {}
}

/// Timeouts of one channel.
struct Timeouts {
    /// For the connection with its TLS handshake, and for `Unsubscribe`.
    connect: Duration,
    keepalive: Duration,
}

const LAN: Timeouts = Timeouts {
    connect: Duration::from_millis(500),
    keepalive: Duration::from_secs(1),
};
/// At 300 ms, a connection with TLS takes three round trips, and a ping with two retransmissions about 2 s.
const DISTANT: Timeouts = Timeouts {
    connect: Duration::from_millis(2_500),
    keepalive: Duration::from_millis(2_500),
};

/// A channel is dropped after this long without a call, because autoscaled peers never return.
const CHANNEL_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates a channel from a node id and its endpoint.
type Dial = Box<dyn Fn(u64, &Endpoint) -> Channel + Send + Sync>;

/// `RelayControl` over tonic, with one lazily connected channel per peer.
pub struct TonicControl {
    dial: Dial,
    /// By node id and address, with the time of the last call. TLS ties a channel to the id, and addresses are reused.
    channels: Mutex<HashMap<(u64, String), (Channel, Instant)>>,
    distant_nodes: Mutex<HashSet<u64>>,
}

impl TonicControl {
    /// Connects without TLS. For loopback only.
    pub fn plain() -> TonicControl {
        TonicControl::with_dialer(|_, endpoint| endpoint.connect_lazy())
    }

    /// Connects with `dial`, which is given the node id and its endpoint.
    pub fn with_dialer(dial: impl Fn(u64, &Endpoint) -> Channel + Send + Sync + 'static) -> TonicControl {
        TonicControl {
            dial: Box::new(dial),
            channels: Mutex::new(HashMap::new()),
            distant_nodes: Mutex::default(),
        }
    }

    fn timeouts(&self, peer: &Peer) -> Timeouts {
        match self.distant_nodes.lock().contains(&peer.node) {
            true => DISTANT,
            false => LAN,
        }
    }

    fn client(&self, peer: &Peer) -> Result<RelayClient<Channel>, ControlError> {
        let (key, now) = ((peer.node, peer.grpc.clone()), Instant::now());
        if let Some((channel, used)) = self.channels.lock().get_mut(&key) {
            *used = now;
            return Ok(RelayClient::new(channel.clone()));
        }
        let bad = |e: tonic::transport::Error| ControlError::Unreachable(peer.node, e.to_string());
        let url = if peer.grpc.contains("://") {
            peer.grpc.clone()
        } else {
            format!("http://{}", peer.grpc)
        };
        let timeouts = self.timeouts(peer);
        let endpoint = Endpoint::from_shared(url)
            .map_err(bad)?
            .connect_timeout(timeouts.connect)
            .http2_keep_alive_interval(Duration::from_secs(1))
            .keep_alive_timeout(timeouts.keepalive)
            .keep_alive_while_idle(true);
        let channel = (self.dial)(peer.node, &endpoint);
        let mut channels = self.channels.lock();
        channels.retain(|_, (_, used)| now < *used + CHANNEL_IDLE_TIMEOUT);
        channels.insert(key, (channel.clone(), now));
        Ok(RelayClient::new(channel))
    }
}

fn refused(peer: &Peer, status: Status) -> ControlError {
    match status.code() {
        tonic::Code::Unavailable | tonic::Code::DeadlineExceeded | tonic::Code::Cancelled | tonic::Code::Unknown => {
            ControlError::Unreachable(peer.node, status.message().to_string())
        }
        _ => ControlError::Refused(status.message().to_string()),
    }
}

#[erased::boxed]
impl RelayControl for TonicControl {
    async fn subscribe(&self, peer: &Peer, request: SubscribeRequest) -> Result<SubscribeReply, ControlError> {
        let mut request = Request::new(request);
        // The call is a long poll. A response that arrives after the lease has expired is useless.
        let timeout = Duration::from_millis(u64::from(request.get_ref().lease_ms.max(500)));
        request.set_timeout(timeout);
        let mut client = self.client(peer)?;
        let reply = client.subscribe(request).await.map_err(|s| refused(peer, s))?;
        Ok(reply.into_inner())
    }

    async fn unsubscribe(&self, peer: &Peer, request: UnsubscribeRequest) -> Result<(), ControlError> {
        let mut request = Request::new(request);
        request.set_timeout(self.timeouts(peer).connect);
        let mut client = self.client(peer)?;
        client.unsubscribe(request).await.map_err(|s| refused(peer, s))?;
        Ok(())
    }

    fn set_distant(&self, peer: &Peer, is_distant: bool) {
        let has_changed = match is_distant {
            true => self.distant_nodes.lock().insert(peer.node),
            false => self.distant_nodes.lock().remove(&peer.node),
        };
        if has_changed {
            // A channel's timeouts are fixed. Calls in flight keep the old one.
            self.channels.lock().retain(|(node, _), _| *node != peer.node);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[tokio::test]
    async fn a_channel_is_replaced_only_when_the_distance_changes() {
        let dialed = Arc::new(Mutex::new(Vec::new()));
        let log = dialed.clone();
        let control = TonicControl::with_dialer(move |_, endpoint| {
            log.lock().push(endpoint.get_connect_timeout().unwrap());
            endpoint.connect_lazy()
        });
        let peer = Peer {
            node: 2,
            region: String::new(),
            trunk: "127.0.0.1:1".parse().unwrap(),
            grpc: "127.0.0.1:1".into(),
            is_up: true,
        };
        for is_distant in [false, false, true, true, false] {
            control.set_distant(&peer, is_distant);
            control.client(&peer).unwrap();
        }
        assert_eq!(*dialed.lock(), [LAN.connect, DISTANT.connect, LAN.connect]);
    }
}
