//! Handles a child relay's `Subscribe`: grants or renews its lease, and returns the trunk key and the stream's tracks.
//!
//! The call is a long poll, so that a relay learns of a new stream immediately.

use super::Inner;
use crate::MediaError;
use crate::error::unavailable;
use crate::stream::{HubStatus, LiveStream, Track};
use forward::relay::tracks::TrackSet;
use proto::relay::v1::{self, SubscribeReply, SubscribeRequest, TrunkKey};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Maximum hops below a node, which detects relay loops. The tree has three, and briefly more while parents change.
const DEPTH_MAX: u32 = 8;
/// Upper limit on the lease that a child may request.
const LEASE_MAX: Duration = Duration::from_secs(10);

impl Inner {
    /// Whether the auction's publisher is connected to this node.
    fn is_origin(&self, auction: &str) -> bool {
        let hub = self.hubs.lock().get(auction).cloned();
        hub.is_some_and(|hub| hub.status.borrow().local)
    }

    pub(super) async fn subscribe(&self, request: SubscribeRequest) -> Result<SubscribeReply, MediaError> {
        let remote: SocketAddr = request
            .trunk
            .parse()
            .map_err(|_| MediaError::BadSdp("malformed trunk address"))?;
        if !request.reports_arrivals {
            return Err(MediaError::Unsupported(
                "a relay of a release before 0.6.0; upgrade that node",
            ));
        }
        if request.depth > DEPTH_MAX || request.node == self.options.node {
            return Err(MediaError::Unsupported("relay loop"));
        }
        let draining_error = || MediaError::Unavailable("this node is draining".into());
        if self.draining.is_cancelled() && !self.is_origin(&request.auction) {
            return Err(draining_error());
        }
        let lease = Duration::from_millis(u64::from(request.lease_ms)).min(LEASE_MAX);
        let until = self.clock.ms() + lease.as_millis() as u64;
        let issued = self
            .relay
            .issue_key(request.node, request.instance, request.known_key, remote);
        let (key, secret) = issued.ok_or_else(|| unavailable("cannot create a trunk key"))?;
        let (hub, (fresh, _)) = self.hub(&request.auction, |hub| {
            hub.demand(|demand| {
                let granted = demand.lease(request.node, until, request.depth);
                demand.set_child_height(request.node, request.max_height);
                granted
            })
        })?;
        hub.set_child_tracks(request.node, TrackSet::from_request(request.tracks));
        if hub.status.borrow().origin.is_none() && request.origin != 0 {
            self.set_origin(&hub, Some(request.origin));
        }
        if fresh {
            tracing::info!(auction = %hub.auction, node = request.node, "child relay subscribed");
        }
        let known =
            (!request.known_stream.is_empty()).then(|| (request.known_stream.clone(), request.known_tracks as usize));
        // This node already encrypts with a key that the child lacks, so such a reply must not wait.
        let wait_ms = if secret.is_some() { 0 } else { request.wait_ms };
        let wait = Duration::from_millis(u64::from(wait_ms)).min(lease / 2);
        let mut status = hub.status.subscribe();
        let changed = status.wait_for(|status: &HubStatus| wait.is_zero() || status.live != known);
        tokio::select! {
            _ = tokio::time::timeout(wait, changed) => {}
            () = self.stop.cancelled() => return Err(MediaError::Unavailable("shutting down".into())),
            () = self.draining.cancelled(), if !hub.status.borrow().local => return Err(draining_error()),
        }
        Ok(SubscribeReply {
            stream: hub.live.load_full().map(|live| describe(&live, self.clock.ms())),
            key: secret.map(|secret| TrunkKey {
                id: key,
                secret: secret.into(),
            }),
            trunk: self.upstream_context.trunk.to_string(),
            feeding: hub.demand.lock().has_requested(request.node),
        })
    }
}

fn describe(live: &LiveStream, now: u64) -> v1::Stream {
    let tracks = live.tracks.load();
    let layers = live.layers(now);
    let track = |track: &Arc<Track>| {
        // A layer that the publisher is not sending is reported with rate 0.
        let layer = layers.iter().find(|layer| layer.track == track.number);
        v1::Track {
            track: u32::from(track.number),
            kind: if track.codec.is_video() { "video" } else { "audio" }.into(),
            codec: track.codec.name().into(),
            clock_rate: track.codec.clock_rate(),
            fmtp: track.fmtp.clone(),
            layer: track.layer.clone(),
            bits_per_s: layer.map_or(0, |layer| layer.rate),
            height: layer.map_or(0, |layer| layer.height.into()),
        }
    };
    v1::Stream {
        id: live.id.clone(),
        number: live.number,
        epoch: live.epoch,
        tracks: tracks.iter().map(track).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Media, Options, TonicControl};
    use futures_util::FutureExt as _;
    use tokio::sync::{mpsc, watch};

    #[tokio::test]
    async fn a_new_key_does_not_wait_for_the_long_poll() {
        let (peers, events) = (watch::channel(Vec::new()).1, mpsc::channel(8).0);
        let control = Arc::new(TonicControl::plain());
        let media = Media::start(Options::default(), peers, events, control).await.unwrap();
        let child = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let request = |known_key| SubscribeRequest {
            auction: "lamp".into(),
            node: 2,
            trunk: child.local_addr().unwrap().to_string(),
            lease_ms: 10_000,
            wait_ms: 5_000,
            known_key,
            reports_arrivals: true,
            ..SubscribeRequest::default()
        };
        let reply = media.subscribe(request(2)).now_or_never();
        let key = reply.map(|reply| reply.unwrap().key.unwrap().id);
        assert!(key.is_some(), "the parent already encrypts with this key");
        let renewal = media.subscribe(request(key.unwrap())).now_or_never();
        assert!(renewal.is_none(), "a renewal waits");
        media.shutdown().await;
    }

    #[tokio::test]
    async fn a_relay_of_release_0_5_0_gets_no_lease() {
        let (peers, events) = (watch::channel(Vec::new()).1, mpsc::channel(8).0);
        let control = Arc::new(TonicControl::plain());
        let media = Media::start(Options::default(), peers, events, control).await.unwrap();
        let child = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let request = SubscribeRequest {
            auction: "lamp".into(),
            node: 2,
            trunk: child.local_addr().unwrap().to_string(),
            lease_ms: 10_000,
            ..SubscribeRequest::default()
        };
        let refusal = media.subscribe(request).await.unwrap_err();
        assert!(refusal.to_string().contains("before 0.6.0"), "{refusal}");
        assert!(media.inner.hubs.lock().is_empty());
        media.shutdown().await;
    }

    #[tokio::test]
    async fn a_lease_carries_the_height_that_the_child_wants() {
        let (peers, events) = (watch::channel(Vec::new()).1, mpsc::channel(8).0);
        let control = Arc::new(TonicControl::plain());
        let media = Media::start(Options::default(), peers, events, control).await.unwrap();
        let child = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        for (max_height, expect) in [(360, 360), (0, u16::MAX)] {
            let request = SubscribeRequest {
                auction: "lamp".into(),
                node: 2,
                trunk: child.local_addr().unwrap().to_string(),
                lease_ms: 10_000,
                max_height,
                reports_arrivals: true,
                ..SubscribeRequest::default()
            };
            media.subscribe(request).await.unwrap();
            let hub = media.inner.hubs.lock().get("lamp").cloned().unwrap();
            assert_eq!(hub.demand.lock().max_height(), expect);
        }
        media.shutdown().await;
    }
}
