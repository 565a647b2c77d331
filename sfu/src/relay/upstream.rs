//! One task per hub that keeps it subscribed to the best parent for as long as the stream is wanted on this node.
//!
//! ```text
//!   wanted, no local publisher, origin known --> candidates by rank, recently failed ones last
//!        |                                        |-- first:  Subscribe (long poll) --> stream description, then packets
//!        |                                        '-- second: Subscribe as the standby, so that it has the stream ready
//!        '-- no longer wanted --> Unsubscribe
//! ```
//!
//! Each `Subscribe` renews the lease, so a crashed relay's leases expire. While no parent responds, the hub keeps its
//! stream and its viewers stay connected.
//!
//! Switching is make-before-break. When a better parent returns, this task requests the stream from it and keeps the
//! old one until packets arrive. Failover from a silent parent happens within milliseconds in `receiver`; this task
//! sees it in `StreamHub::parent` and updates the leases.

use crate::config::{Options, Peer};
use crate::relay::grpc::RelayControl;
use crate::relay::socket::{RelaySocket, TrunkSource};
use crate::stream::{HubStatus, LiveStream, StreamHub, Track};
use arc_swap::ArcSwap;
use forward::Codec;
use forward::relay::backoff::ParentBackoff;
use forward::relay::path::Distance;
use forward::relay::tracks::TRACKS_MAX;
use forward::relay::tree::{Member, parents, rank};
use futures_util::future::join_all;
use parking_lot::Mutex;
use proto::relay::v1::{Stream, SubscribeReply, SubscribeRequest, UnsubscribeRequest};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tracing::{Instrument as _, Span, field::Empty};

/// Backoff between rounds in which every candidate failed.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// State shared by all upstream tasks of a node.
pub(crate) struct UpstreamContext {
    pub(crate) options: Arc<Options>,
    pub(crate) relay: Arc<RelaySocket>,
    pub(crate) control: Arc<dyn RelayControl>,
    pub(crate) peers: watch::Receiver<Vec<Peer>>,
    pub(crate) trunk: SocketAddr,
    /// Serializes the first contact with each parent, so that two hubs do not obtain different keys.
    pub(crate) first_contacts: Mutex<HashMap<u64, Arc<tokio::sync::Mutex<()>>>>,
}

/// The origin node, if this node should currently be relaying the stream.
fn origin_to_relay(status: &HubStatus, me: u64) -> Option<u64> {
    status
        .origin
        .filter(|origin| status.wanted && !status.local && *origin != me)
}

/// Candidate parents, best first.
fn candidates(auction: &str, me: u64, region: &str, origin: u64, peers: &[Peer]) -> Vec<u64> {
    let others = peers.iter().filter(|peer| peer.node != me);
    let mut members: Vec<Member<'_>> = others
        .map(|peer| Member {
            node: peer.node,
            region: &peer.region,
            is_up: peer.is_up,
        })
        .collect();
    members.push(Member {
        node: me,
        region,
        is_up: true,
    });
    rank(auction, &mut members);
    parents(me, origin, &members)
}

/// Whether calls to a peer get the timeouts of a long path. Pings need a key and the key needs a connection, so until
/// the first pong a suspicion decides: the peer is in another region, or a call has failed.
fn may_be_distant(measured: Option<Distance>, is_suspected: bool) -> bool {
    measured.map_or(is_suspected, |distance| !distance.is_lan())
}

/// Runs until the hub is stopped, then releases its leases.
pub(crate) async fn run(context: Arc<UpstreamContext>, hub: Arc<StreamHub>) {
    let mut upstream = Upstream {
        context,
        hub,
        leases: Mutex::default(),
        parent: None,
        preferred: None,
        reported: None,
        starved_since: None,
        backoff: ParentBackoff::default(),
        failures: 0,
        failover: None,
    };
    let stop = upstream.hub.stop.clone();
    tokio::select! {
        () = stop.cancelled() => {}
        () = upstream.run_loop() => {}
    }
    upstream.release_all().await;
}

/// Id and track count of the stream that a parent reported, if it has one.
type ReportedStream = Option<(String, u32)>;

struct Upstream {
    context: Arc<UpstreamContext>,
    hub: Arc<StreamHub>,
    /// Nodes at which this hub may hold a lease.
    leases: Mutex<HashMap<u64, Peer>>,
    /// The value of `StreamHub::parent` in the previous iteration.
    parent: Option<u64>,
    /// The best candidate.
    preferred: Option<u64>,
    /// The preferred parent's last response. `None` until it has responded.
    reported: Option<(u64, ReportedStream)>,
    /// Since when the preferred parent has been responding without sending packets, in media clock milliseconds.
    starved_since: Option<u64>,
    backoff: ParentBackoff,
    /// Consecutive failed attempts.
    failures: usize,
    /// The span from the decision to leave a parent until one delivers.
    failover: Option<Span>,
}

impl Upstream {
    async fn run_loop(&mut self) {
        let mut status = self.hub.status.subscribe();
        let mut peers = self.context.peers.clone();
        let mut parent_changes = self.hub.parent.subscribe();
        let me = self.context.options.node;
        loop {
            let (origin, tracks) = {
                let status = status.borrow_and_update();
                (origin_to_relay(&status, me), status.tracks)
            };
            let Some(origin) = origin else {
                self.release_all().await;
                if status
                    .wait_for(|status| origin_to_relay(status, me).is_some())
                    .await
                    .is_err()
                {
                    return;
                }
                continue;
            };
            let current = *parent_changes.borrow_and_update();
            self.on_parent_changed(current).await;
            let order = self.order(origin, &peers.borrow_and_update());
            // Any change that affects the choice of parent or tracks interrupts the long poll.
            let mut watched = status.clone();
            let elsewhere = async {
                let differs =
                    |status: &HubStatus| origin_to_relay(status, me) != Some(origin) || status.tracks != tracks;
                let _ = watched.wait_for(differs).await;
            };
            let others = async {
                if peers.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            };
            let changed = async {
                tokio::select! {
                    () = elsewhere => {}
                    () = others => {}
                    _ = parent_changes.changed() => {}
                }
            };
            let Some(first) = order.first() else {
                changed.await;
                continue;
            };
            // Keep the current parent's lease until the preferred one delivers.
            let is_kept = |peer: &&Peer| current.is_none_or(|node| node == first.node || node == peer.node);
            let second = order[1..].iter().find(is_kept);
            if self.preferred.replace(first.node) != Some(first.node) {
                self.starved_since = None;
                self.begin_failover(current.filter(|node| *node != first.node), "reranked");
            }
            let response = tokio::select! {
                () = changed => continue,
                response = self.subscribe_round(first, second, origin) => response,
            };
            self.handle_response(first, response, order.len()).await;
        }
    }

    /// The peers to try, in order.
    fn order(&self, origin: u64, peers: &[Peer]) -> Vec<Peer> {
        let options = &self.context.options;
        let mut nodes = candidates(&self.hub.auction, options.node, &options.region, origin, peers);
        self.backoff.order(&mut nodes, self.context.relay.clock.ms());
        let peer = |node| peers.iter().find(|peer| peer.node == node).cloned();
        nodes.into_iter().filter_map(peer).collect()
    }

    /// After the parent has changed or gone silent, penalizes the old one if it failed and releases its lease if it was
    /// replaced.
    async fn on_parent_changed(&mut self, parent: Option<u64>) {
        let before = std::mem::replace(&mut self.parent, parent);
        let planned = parent.is_some() && parent == self.preferred;
        if before != parent {
            self.begin_failover(before.filter(|_| !planned), "no_media");
            self.end_failover(parent);
        }
        let Some(before) = before.filter(|_| before != parent) else {
            return;
        };
        if !planned {
            self.backoff.record_failure(before, self.context.relay.clock.ms());
        }
        if parent.is_some() {
            tracing::info!(auction = %self.hub.auction, before, parent, planned, "parent relay changed");
            let release = self.release(before);
            if planned {
                release.await;
            } else {
                // The old parent is probably down, so do not wait for its response.
                erased::spawn(release);
            }
        }
    }

    /// Opens the failover span, if there is a parent to leave.
    fn begin_failover(&mut self, from: Option<u64>, cause: &str) {
        if let Some(from) = from.filter(|_| self.failover.is_none()) {
            let auction = self.hub.auction.as_str();
            self.failover =
                Some(tracing::info_span!(parent: None, "sfu.relay_failover", auction, from, cause, to = Empty));
        }
    }

    /// Closes the failover span, if a parent delivers.
    fn end_failover(&mut self, to: Option<u64>) {
        if let Some(span) = self.failover.take_if(|_| to.is_some()) {
            span.record("to", to);
        }
    }

    /// Subscribes to the preferred parent. A renewal has no span, because it is a long poll.
    async fn subscribe_to_parent(&self, peer: &Peer, origin: u64) -> Option<SubscribeReply> {
        if self.reported.as_ref().is_some_and(|(node, _)| *node == peer.node) {
            return self.subscribe(peer, origin, true).await;
        }
        let (auction, failover) = (self.hub.auction.as_str(), self.failover.as_ref().and_then(Span::id));
        let span = tracing::info_span!(parent: failover, "sfu.relay_subscribe", auction, peer = peer.node, origin, outcome = Empty);
        let reply = self.subscribe(peer, origin, true).instrument(span.clone()).await;
        span.record("outcome", if reply.is_some() { "accepted" } else { "failed" });
        reply
    }

    /// One round of subscriptions: to `first` as the parent and to `second` as the standby. Returns the parent's
    /// response.
    async fn subscribe_round(&self, first: &Peer, second: Option<&Peer>, origin: u64) -> Option<SubscribeReply> {
        let parent = self.subscribe_to_parent(first, origin);
        let standby = async {
            match second {
                Some(peer) => self.renew_standby(peer, origin).await,
                None => self.set_standby(None),
            }
        };
        tokio::pin!(parent, standby);
        let mut is_ready = false;
        loop {
            tokio::select! {
                response = &mut parent => return response,
                () = &mut standby, if !is_ready => is_ready = true,
            }
        }
    }

    /// Keeps a lease on the standby, so that it has the stream ready.
    async fn renew_standby(&self, peer: &Peer, origin: u64) {
        let Some(reply) = self.subscribe(peer, origin, false).await else {
            return;
        };
        let live = self.hub.live.load_full();
        let source = live.as_ref().and_then(|live| self.context.relay.source(live.number));
        if [*self.hub.parent.borrow(), source].contains(&Some(peer.node)) {
            return;
        }
        if reply.feeding {
            // A former parent is still sending. Releasing the lease stops it.
            self.release(peer.node).await;
            return;
        }
        let has_it = reply
            .stream
            .is_some_and(|stream| live.is_some_and(|live| live.number == stream.number));
        self.set_standby(has_it.then_some(peer.node));
    }

    fn set_standby(&self, standby: Option<u64>) {
        if let Some(live) = self.hub.live.load_full() {
            self.context.relay.set_standby(live.number, standby);
        }
    }

    /// Acquires or renews a lease and installs its key. Returns `None` on failure.
    async fn subscribe(&self, peer: &Peer, origin: u64, is_parent: bool) -> Option<SubscribeReply> {
        self.leases.lock().insert(peer.node, peer.clone());
        let relay = &self.context.relay;
        let contact = {
            let mut first_contacts = self.context.first_contacts.lock();
            first_contacts.entry(peer.node).or_default().clone()
        };
        // The first contact holds this lock, so it does not long-poll.
        let guard = if relay.known_key(peer.node) == 0 {
            Some(contact.lock().await)
        } else {
            None
        };
        let known_key = relay.known_key(peer.node);
        let (lease, distance) = (self.context.options.lease.as_millis() as u64, relay.distance(peer.node));
        let is_suspected = peer.region != self.context.options.region || self.failures > 0;
        let is_distant = may_be_distant(distance, is_suspected);
        self.context.control.set_distant(peer, is_distant);
        let reported = self
            .reported
            .as_ref()
            .filter(|(node, _)| is_parent && *node == peer.node);
        let is_first = known_key == 0 || reported.is_none();
        let (known_stream, known_tracks) = reported.and_then(|(_, reported)| reported.clone()).unwrap_or_default();
        let max_height = u32::from(self.hub.demand.lock().max_height());
        let request = SubscribeRequest {
            auction: self.hub.auction.clone(),
            node: self.context.options.node,
            trunk: self.context.trunk.to_string(),
            lease_ms: distance.unwrap_or_default().lease_ms(lease) as u32,
            wait_ms: if is_first { 0 } else { lease as u32 / 2 },
            known_stream,
            known_key,
            origin,
            depth: if is_parent {
                self.hub.demand.lock().depth() + 1
            } else {
                0
            },
            known_tracks,
            instance: relay.instance(),
            tracks: self.hub.status.borrow().tracks.bits(),
            max_height,
            reports_arrivals: true,
        };
        let began = relay.clock.ms();
        let reply = self.context.control.subscribe(peer, request).await;
        let reply = reply.inspect_err(|error| {
            tracing::debug!(auction = %self.hub.auction, peer = peer.node, %error, "subscribing to a parent relay failed");
        });
        let reply = reply.ok()?;
        let remote = reply.trunk.parse().unwrap_or(peer.trunk);
        let is_keyed = match &reply.key {
            Some(key) => relay.install(peer.node, key.id, &key.secret, remote),
            None => relay.known_key(peer.node) != 0,
        };
        if reply.key.is_some() {
            relay.on_first_contact(peer.node, relay.clock.ms() - began);
        }
        drop(guard);
        is_keyed.then_some(reply)
    }

    /// Applies the preferred parent's response, or penalizes that parent so that the next candidate is tried.
    async fn handle_response(&mut self, peer: &Peer, response: Option<SubscribeReply>, choices: usize) {
        let reported = response.as_ref().map(|reply| {
            let stream = reply.stream.as_ref();
            (peer.node, stream.map(|s| (s.id.clone(), s.tracks.len() as u32)))
        });
        let current = self.parent.filter(|node| *node == peer.node);
        if response.is_some_and(|reply| self.adopt(peer, reply)) && !self.is_starved(peer) {
            self.end_failover(current);
            (self.reported, self.failures) = (reported, 0);
            return;
        }
        self.begin_failover(current, "subscribe_failed");
        self.reported = None;
        self.backoff.record_failure(peer.node, self.context.relay.clock.ms());
        self.failures += 1;
        let round = self.failures / choices;
        if self.failures.is_multiple_of(choices) {
            let wait = BACKOFF_MIN.saturating_mul(1 << round.min(4)).min(BACKOFF_MAX);
            // Jitter keeps this node's hubs from retrying a recovering parent all at once.
            tokio::time::sleep(wait.mul_f64(0.5 + rand::random::<f64>() / 2.0)).await;
        }
    }

    /// Whether the parent has responded over gRPC for a while without its packets arriving, which suggests that UDP is
    /// blocked.
    fn is_starved(&mut self, peer: &Peer) -> bool {
        let is_receiving = *self.hub.parent.borrow() == Some(peer.node) || self.hub.live.load().is_none();
        if is_receiving {
            self.starved_since = None;
            return false;
        }
        let now = self.context.relay.clock.ms();
        let since = *self.starved_since.get_or_insert(now);
        let timeout = self.context.options.lease.as_millis() as u64 / 4;
        let is_starved = now >= since + timeout;
        if is_starved {
            tracing::warn!(auction = %self.hub.auction, peer = peer.node, "parent relay responds over gRPC but no media arrives; check that its trunk UDP port is reachable");
        }
        is_starved
    }

    /// Updates the hub to match the parent's stream. Returns false if that stream is fenced off as stale.
    fn adopt(&self, peer: &Peer, reply: SubscribeReply) -> bool {
        let existing = self.hub.live.load_full();
        if existing.as_ref().is_some_and(|live| live.origin) {
            return true;
        }
        let Some(stream) = reply.stream else {
            // A candidate that does not have the stream yet must not end it while another parent is sending it.
            let is_authoritative = self.hub.parent.borrow().is_none_or(|parent| parent == peer.node);
            if existing.is_some() && is_authoritative {
                self.hub.set_live(None);
            }
            return true;
        };
        if self.hub.fence.lock().has_ended(&stream.id) {
            tracing::info!(auction = %self.hub.auction, peer = peer.node, stream = stream.id, "parent relay offers a stream that has ended");
            return false;
        }
        let same = existing.filter(|live| live.id == stream.id && live.number == stream.number);
        let is_fresh = same.is_none();
        if is_fresh {
            let (auction, epoch) = (&self.hub.auction, stream.epoch);
            tracing::info!(%auction, stream = stream.id, epoch, parent = peer.node, "relaying a new stream");
        }
        let live = same.unwrap_or_else(|| Arc::new(self.make_live(&stream)));
        let before = live.tracks.load().len();
        self.add_tracks(&live, &stream);
        let has_more = is_fresh || live.tracks.load().len() > before;
        let from = (&self.hub, &live);
        self.context
            .relay
            .request_stream(from, peer.node, reply.feeding, has_more);
        if has_more {
            self.context.relay.register(&self.hub, &live);
            self.hub.set_live(Some(live));
        }
        true
    }

    fn make_live(&self, stream: &Stream) -> LiveStream {
        LiveStream {
            id: stream.id.clone(),
            number: stream.number,
            epoch: stream.epoch,
            origin: false,
            tracks: ArcSwap::default(),
            source: Box::new(TrunkSource {
                relay: Arc::downgrade(&self.context.relay),
                stream: stream.number,
            }),
            tap: OnceLock::new(),
        }
    }

    fn add_tracks(&self, live: &LiveStream, stream: &Stream) {
        for track in stream.tracks.iter().take(usize::from(TRACKS_MAX)) {
            let (Ok(number), Some(codec)) = (u8::try_from(track.track), Codec::by_name(&track.codec)) else {
                continue;
            };
            if live.track(number).is_none() {
                let options = &self.context.options;
                let gap = options.keyframe_request_interval.as_millis() as u64;
                let new = Track::new(number, codec, track.fmtp.clone(), options.ring_packets, gap);
                live.add(Arc::new(new.with_layer(&track.layer)));
            }
            if let Some(existing) = live.track(number) {
                existing.set_parent_stats(track.bits_per_s, u16::try_from(track.height).unwrap_or(0));
            }
        }
    }

    /// Releases all leases and clears the relayed stream, when it is no longer wanted or is now published locally.
    async fn release_all(&mut self) {
        self.failover = None;
        let nodes: Vec<u64> = self.leases.lock().keys().copied().collect();
        join_all(nodes.into_iter().map(|node| self.release(node))).await;
        let is_relayed = self.hub.live.load().as_ref().is_some_and(|live| !live.origin);
        if is_relayed {
            self.hub.set_live(None);
        }
        self.hub.parent.send_replace(None);
        (self.parent, self.preferred, self.reported, self.starved_since) = (None, None, None, None);
        self.failures = 0;
    }

    /// Releases the lease at `node`.
    fn release(&self, node: u64) -> impl Future<Output = ()> + Send + use<> {
        let peer = self.leases.lock().remove(&node);
        let (context, auction) = (self.context.clone(), self.hub.auction.clone());
        async move {
            let Some(peer) = peer else { return };
            let node = context.options.node;
            // If the call fails, the lease expires.
            let _ = context
                .control
                .unsubscribe(&peer, UnsubscribeRequest { auction, node })
                .await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use forward::relay::tracks::TrackSet;

    #[test]
    fn stream_is_relayed_only_while_wanted_and_not_local() {
        let status = |origin, local, wanted| HubStatus {
            live: None,
            origin,
            local,
            wanted,
            tracks: TrackSet::ALL,
        };
        let table = [
            (status(Some(1), false, true), Some(1)),
            (status(Some(2), false, true), None),
            (status(Some(1), true, true), None),
            (status(Some(1), false, false), None),
            (status(None, false, true), None),
        ];
        for (status, expect) in table {
            assert_eq!(origin_to_relay(&status, 2), expect, "{status:?}");
        }
    }

    #[test]
    fn a_measurement_overrides_the_suspicion_of_distance() {
        let measured = |rtt_ms| {
            let mut path = forward::relay::path::PathEstimator::default();
            path.record(rtt_ms);
            path.distance()
        };
        assert!(may_be_distant(None, true) && !may_be_distant(None, false));
        assert!(may_be_distant(measured(300), false) && !may_be_distant(measured(1), true));
    }

    #[test]
    fn candidates_are_live_relays_and_the_origin() {
        let peer = |node, region: &str, is_up| Peer {
            node,
            region: region.into(),
            trunk: "127.0.0.1:1".parse().unwrap(),
            grpc: String::new(),
            is_up,
        };
        let peers = |is_up| [peer(1, "east", is_up), peer(3, "west", is_up), peer(2, "west", false)];
        let parents_of = |me, origin, is_up| candidates("lamp", me, "west", origin, &peers(is_up));
        // Node 3 ranks before node 2 for this auction.
        assert_eq!(parents_of(2, 1, true), [3, 1]);
        assert_eq!(parents_of(2, 1, false), [1], "the origin is a candidate even when down");
        assert!(parents_of(2, 9, true).is_empty());
        // This node is not in its own peer list yet.
        assert_eq!(candidates("lamp", 2, "west", 1, &peers(true)[..1]), [1]);
    }
}
