//! The client of the relay control plane, through which a child leases a stream from its parent.
//!
//! `TonicControl` implements `RelayControl` with one gRPC channel per peer. A node that uses TLS supplies its own
//! dialer, and tests may substitute the whole trait. The server is in `media::relay_service`.

use crate::{ControlError, Peer};
use async_trait::async_trait;
use parking_lot::Mutex;
use proto::relay::v1::relay_client::RelayClient;
use proto::relay::v1::{SubscribeReply, SubscribeRequest, UnsubscribeRequest};
use std::collections::HashMap;
use std::time::{Duration, Instant};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

/// Calls a peer's relay service.
#[async_trait]
pub trait RelayControl: Send + Sync + 'static {
    /// Acquires or renews a lease, and long-polls for a change of the stream.
    async fn subscribe(&self, peer: &Peer, request: SubscribeRequest) -> Result<SubscribeReply, ControlError>;
    /// Releases a lease.
    async fn unsubscribe(&self, peer: &Peer, request: UnsubscribeRequest) -> Result<(), ControlError>;
}

/// A channel is dropped after this long without a call, because autoscaled peers never return.
const CHANNEL_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates a channel from a node id and its endpoint.
type Dial = Box<dyn Fn(u64, &Endpoint) -> Channel + Send + Sync>;

/// `RelayControl` over tonic, with one lazily connected channel per peer.
pub struct TonicControl {
    dial: Dial,
    /// By node id and address, with the time of the last call. TLS ties a channel to the id, and addresses are reused.
    channels: Mutex<HashMap<(u64, String), (Channel, Instant)>>,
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
        let endpoint = Endpoint::from_shared(url)
            .map_err(bad)?
            .connect_timeout(Duration::from_millis(500))
            .http2_keep_alive_interval(Duration::from_secs(1))
            .keep_alive_timeout(Duration::from_secs(1))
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

#[async_trait]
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
        request.set_timeout(Duration::from_millis(500));
        let mut client = self.client(peer)?;
        client.unsubscribe(request).await.map_err(|s| refused(peer, s))?;
        Ok(())
    }
}
