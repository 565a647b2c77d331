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
use crate::relay::socket::{Carrier, TrunkSource};
use crate::stream::{Live, News, Stage, Track};
use arc_swap::ArcSwap;
use forward::Codec;
use forward::doubt::Doubts;
use forward::parent::{Member, parents, rank};
use forward::tracks::TRACKS_MAX;
use futures_util::future::join_all;
use parking_lot::Mutex;
use proto::relay::v1::{Stream, SubscribeReply, SubscribeRequest, UnsubscribeRequest};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;

/// Backoff between rounds in which every candidate failed.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// State shared by all upstream tasks of a node.
pub(crate) struct Pulling {
    pub(crate) options: Arc<Options>,
    pub(crate) carrier: Arc<Carrier>,
    pub(crate) control: Arc<dyn RelayControl>,
    pub(crate) peers: watch::Receiver<Vec<Peer>>,
    pub(crate) trunk: SocketAddr,
    /// Random id of this process, by which parents detect a restart.
    pub(crate) instance: u64,
    /// Serializes the first contact with each parent, so that two hubs do not obtain different keys.
    pub(crate) contacts: Mutex<HashMap<u64, Arc<tokio::sync::Mutex<()>>>>,
}

/// The origin node, if this node should currently be relaying the stream.
fn wanted_from(news: &News, me: u64) -> Option<u64> {
    news.origin.filter(|origin| news.wanted && !news.local && *origin != me)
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

/// Runs until the hub is stopped, then releases its leases.
pub(crate) async fn run(pulling: Arc<Pulling>, stage: Arc<Stage>) {
    let mut puller = Puller {
        pulling,
        stage,
        leases: Mutex::default(),
        feeder: None,
        wished: None,
        said: None,
        hungry: None,
        doubts: Doubts::default(),
        failures: 0,
    };
    let stop = puller.stage.stop.clone();
    tokio::select! {
        () = stop.cancelled() => {}
        () = puller.work() => {}
    }
    puller.give_back().await;
}

/// Id and track count of the stream that a parent reported, if it has one.
type Said = Option<(String, u32)>;

struct Puller {
    pulling: Arc<Pulling>,
    stage: Arc<Stage>,
    /// Nodes at which this hub may hold a lease.
    leases: Mutex<HashMap<u64, Peer>>,
    /// The value of `StreamHub::parent` in the previous iteration.
    feeder: Option<u64>,
    /// The best candidate.
    wished: Option<u64>,
    /// The preferred parent's last response. `None` until it has responded.
    said: Option<(u64, Said)>,
    /// Since when the preferred parent has been responding without sending packets, in media clock milliseconds.
    hungry: Option<u64>,
    doubts: Doubts,
    /// Consecutive failed attempts.
    failures: usize,
}

impl Puller {
    async fn work(&mut self) {
        let mut news = self.stage.news.subscribe();
        let mut peers = self.pulling.peers.clone();
        let mut feeders = self.stage.feeder.subscribe();
        let me = self.pulling.options.node;
        loop {
            let (origin, tracks) = {
                let news = news.borrow_and_update();
                (wanted_from(&news, me), news.tracks)
            };
            let Some(origin) = origin else {
                self.give_back().await;
                if news.wait_for(|news| wanted_from(news, me).is_some()).await.is_err() {
                    return;
                }
                continue;
            };
            let fed_by = *feeders.borrow_and_update();
            self.follow(fed_by).await;
            let order = self.order(origin, &peers.borrow_and_update());
            // Any change that affects the choice of parent or tracks interrupts the long poll.
            let mut watched = news.clone();
            let elsewhere = async {
                let differs = |news: &News| wanted_from(news, me) != Some(origin) || news.tracks != tracks;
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
                    _ = feeders.changed() => {}
                }
            };
            let Some(first) = order.first() else {
                changed.await;
                continue;
            };
            // Keep the current parent's lease until the preferred one delivers.
            let is_kept = |peer: &&Peer| fed_by.is_none_or(|node| node == first.node || node == peer.node);
            let second = order[1..].iter().find(is_kept);
            if self.wished.replace(first.node) != Some(first.node) {
                self.hungry = None;
            }
            let answer = tokio::select! {
                () = changed => continue,
                answer = self.ask(first, second, origin) => answer,
            };
            self.judge(first, answer, order.len()).await;
        }
    }

    /// The peers to try, in order.
    fn order(&self, origin: u64, peers: &[Peer]) -> Vec<Peer> {
        let options = &self.pulling.options;
        let mut nodes = candidates(&self.stage.auction, options.node, &options.region, origin, peers);
        self.doubts.order(&mut nodes, self.pulling.carrier.clock.ms());
        let peer = |node| peers.iter().find(|peer| peer.node == node).cloned();
        nodes.into_iter().filter_map(peer).collect()
    }

    /// After the parent has changed or gone silent, penalizes the old one if it failed and releases its lease if it was
    /// replaced.
    async fn follow(&mut self, feeder: Option<u64>) {
        let before = std::mem::replace(&mut self.feeder, feeder);
        let Some(before) = before.filter(|_| before != feeder) else {
            return;
        };
        let is_by_choice = feeder.is_some() && feeder == self.wished;
        if !is_by_choice {
            self.doubts.failed(before, self.pulling.carrier.clock.ms());
        }
        if feeder.is_some() {
            tracing::info!(auction = %self.stage.auction, before, parent = feeder, is_by_choice, "a relay has another parent");
            let release = self.release(before);
            if is_by_choice {
                release.await;
            } else {
                // The old parent is probably down, so do not wait for its response.
                tokio::spawn(release);
            }
        }
    }

    /// One round of subscriptions: to `first` as the parent and to `second` as the standby. Returns the parent's
    /// response.
    async fn ask(&self, first: &Peer, second: Option<&Peer>, origin: u64) -> Option<SubscribeReply> {
        let parent = self.subscribe(first, origin, true);
        let spare = async {
            match second {
                Some(peer) => self.keep_ready(peer, origin).await,
                None => self.stand_by(None),
            }
        };
        tokio::pin!(parent, spare);
        let mut is_ready = false;
        loop {
            tokio::select! {
                answer = &mut parent => return answer,
                () = &mut spare, if !is_ready => is_ready = true,
            }
        }
    }

    /// Keeps a lease on the standby, so that it has the stream ready.
    async fn keep_ready(&self, peer: &Peer, origin: u64) {
        let Some(reply) = self.subscribe(peer, origin, false).await else {
            return;
        };
        let live = self.stage.live.load_full();
        let asked = live.as_ref().and_then(|live| self.pulling.carrier.source(live.number));
        if [*self.stage.feeder.borrow(), asked].contains(&Some(peer.node)) {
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
        self.stand_by(Some(peer.node).filter(|_| has_it));
    }

    fn stand_by(&self, spare: Option<u64>) {
        if let Some(live) = self.stage.live.load_full() {
            self.pulling.carrier.stand_by(live.number, spare);
        }
    }

    /// Acquires or renews a lease and installs its key. Returns `None` on failure.
    async fn subscribe(&self, peer: &Peer, origin: u64, is_parent: bool) -> Option<SubscribeReply> {
        self.leases.lock().insert(peer.node, peer.clone());
        let carrier = &self.pulling.carrier;
        let contact = {
            let mut contacts = self.pulling.contacts.lock();
            contacts.entry(peer.node).or_default().clone()
        };
        // The first contact holds this lock, so it does not long-poll.
        let guard = if carrier.known_key(peer.node) == 0 {
            Some(contact.lock().await)
        } else {
            None
        };
        let known_key = carrier.known_key(peer.node);
        let lease = self.pulling.options.lease.as_millis() as u32;
        let said = self.said.as_ref().filter(|(node, _)| is_parent && *node == peer.node);
        let is_first = known_key == 0 || said.is_none();
        let (known_stream, known_tracks) = said.and_then(|(_, said)| said.clone()).unwrap_or_default();
        let request = SubscribeRequest {
            auction: self.stage.auction.clone(),
            node: self.pulling.options.node,
            trunk: self.pulling.trunk.to_string(),
            lease_ms: lease,
            wait_ms: if is_first { 0 } else { lease / 2 },
            known_stream,
            known_key,
            origin,
            depth: if is_parent {
                self.stage.demand.lock().depth() + 1
            } else {
                0
            },
            known_tracks,
            instance: self.pulling.instance,
            tracks: self.stage.news.borrow().tracks.bits(),
        };
        let reply = self.pulling.control.subscribe(peer, request).await;
        let reply = reply.inspect_err(|error| {
            tracing::debug!(auction = %self.stage.auction, peer = peer.node, %error, "a parent doesn't serve us");
        });
        let reply = reply.ok()?;
        let remote = reply.trunk.parse().unwrap_or(peer.trunk);
        let is_keyed = match &reply.key {
            Some(key) => carrier.install(peer.node, key.id, &key.secret, remote),
            None => carrier.known_key(peer.node) != 0,
        };
        drop(guard);
        is_keyed.then_some(reply)
    }

    /// Applies the preferred parent's response, or penalizes that parent so that the next candidate is tried.
    async fn judge(&mut self, peer: &Peer, answer: Option<SubscribeReply>, choices: usize) {
        let said = answer.as_ref().map(|reply| {
            let stream = reply.stream.as_ref();
            (peer.node, stream.map(|s| (s.id.clone(), s.tracks.len() as u32)))
        });
        if answer.is_some_and(|reply| self.adopt(peer, reply)) && !self.starves(peer) {
            (self.said, self.failures) = (said, 0);
            return;
        }
        self.said = None;
        self.doubts.failed(peer.node, self.pulling.carrier.clock.ms());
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
    fn starves(&mut self, peer: &Peer) -> bool {
        let is_fed = *self.stage.feeder.borrow() == Some(peer.node) || self.stage.live.load().is_none();
        if is_fed {
            self.hungry = None;
            return false;
        }
        let now = self.pulling.carrier.clock.ms();
        let since = *self.hungry.get_or_insert(now);
        let patience = self.pulling.options.lease.as_millis() as u64 / 4;
        let starves = now >= since + patience;
        if starves {
            tracing::warn!(auction = %self.stage.auction, peer = peer.node, "a parent answers, and none of its packets come");
        }
        starves
    }

    /// Updates the hub to match the parent's stream. Returns false if that stream is fenced off as stale.
    fn adopt(&self, peer: &Peer, reply: SubscribeReply) -> bool {
        let held = self.stage.live.load_full();
        if held.as_ref().is_some_and(|live| live.origin) {
            return true;
        }
        let Some(stream) = reply.stream else {
            // A candidate that does not have the stream yet must not end it while another parent is sending it.
            let has_say = self.stage.feeder.borrow().is_none_or(|feeder| feeder == peer.node);
            if held.is_some() && has_say {
                self.stage.set_live(None);
            }
            return true;
        };
        if self.stage.fence.lock().is_over(&stream.id) {
            tracing::info!(auction = %self.stage.auction, peer = peer.node, stream = stream.id, "a parent has a stream that is over");
            return false;
        }
        let same = held.filter(|live| live.id == stream.id && live.number == stream.number);
        let is_fresh = same.is_none();
        if is_fresh {
            let (auction, epoch) = (&self.stage.auction, stream.epoch);
            tracing::info!(%auction, stream = stream.id, epoch, parent = peer.node, "relaying a new stream");
        }
        let live = same.unwrap_or_else(|| Arc::new(self.make_live(&stream)));
        let before = live.tracks.load().len();
        self.add_tracks(&live, &stream);
        let has_more = is_fresh || live.tracks.load().len() > before;
        let from = (&self.stage, &live);
        self.pulling.carrier.expect(from, peer.node, reply.feeding, has_more);
        if has_more {
            self.pulling.carrier.register(&self.stage, &live);
            self.stage.set_live(Some(live));
        }
        true
    }

    fn make_live(&self, stream: &Stream) -> Live {
        Live {
            id: stream.id.clone(),
            number: stream.number,
            epoch: stream.epoch,
            origin: false,
            tracks: ArcSwap::default(),
            source: Box::new(TrunkSource {
                carrier: Arc::downgrade(&self.pulling.carrier),
                stream: stream.number,
            }),
            tap: OnceLock::new(),
        }
    }

    fn add_tracks(&self, live: &Live, stream: &Stream) {
        for track in stream.tracks.iter().take(usize::from(TRACKS_MAX)) {
            let (Ok(number), Some(codec)) = (u8::try_from(track.track), Codec::by_name(&track.codec)) else {
                continue;
            };
            if live.track(number).is_none() {
                let options = &self.pulling.options;
                let gap = options.keyframe_gap.as_millis() as u64;
                let new = Track::new(number, codec, track.fmtp.clone(), options.ring_packets, gap);
                live.add(Arc::new(new.of_layer(&track.layer)));
            }
            if let Some(held) = live.track(number) {
                held.is_told(track.bits_per_s, u16::try_from(track.height).unwrap_or(0));
            }
        }
    }

    /// Releases all leases and clears the relayed stream, when it is no longer wanted or is now published locally.
    async fn give_back(&mut self) {
        let nodes: Vec<u64> = self.leases.lock().keys().copied().collect();
        join_all(nodes.into_iter().map(|node| self.release(node))).await;
        let is_relayed = self.stage.live.load().as_ref().is_some_and(|live| !live.origin);
        if is_relayed {
            self.stage.set_live(None);
        }
        self.stage.feeder.send_replace(None);
        (self.feeder, self.wished, self.said, self.hungry) = (None, None, None, None);
        self.failures = 0;
    }

    /// Releases the lease at `node`.
    fn release(&self, node: u64) -> impl Future<Output = ()> + Send + use<> {
        let peer = self.leases.lock().remove(&node);
        let (pulling, auction) = (self.pulling.clone(), self.stage.auction.clone());
        async move {
            let Some(peer) = peer else { return };
            let node = pulling.options.node;
            // If the call fails, the lease expires.
            let _ = pulling
                .control
                .unsubscribe(&peer, UnsubscribeRequest { auction, node })
                .await;
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use forward::tracks::Tracks;

    #[test]
    fn a_stream_is_fetched_only_while_wanted_and_not_taken_in_here() {
        let news = |origin, local, wanted| News {
            live: None,
            origin,
            local,
            wanted,
            tracks: Tracks::ALL,
        };
        let table = [
            (news(Some(1), false, true), Some(1)),
            (news(Some(2), false, true), None),
            (news(Some(1), true, true), None),
            (news(Some(1), false, false), None),
            (news(None, false, true), None),
        ];
        for (news, expect) in table {
            assert_eq!(wanted_from(&news, 2), expect, "{news:?}");
        }
    }

    #[test]
    fn only_nodes_of_the_map_are_asked_and_relays_that_are_up() {
        let peer = |node, region: &str, is_up| Peer {
            node,
            region: region.into(),
            trunk: "127.0.0.1:1".parse().unwrap(),
            grpc: String::new(),
            is_up,
        };
        let peers = |is_up| [peer(1, "east", is_up), peer(3, "west", is_up), peer(2, "west", false)];
        let ask = |me, origin, is_up| candidates("lamp", me, "west", origin, &peers(is_up));
        // Node 3 ranks before node 2 for this auction.
        assert_eq!(ask(2, 1, true), [3, 1]);
        assert_eq!(ask(2, 1, false), [1], "the origin is asked, come what may");
        assert!(ask(2, 9, true).is_empty());
        // This node is not in its own peer list yet.
        assert_eq!(candidates("lamp", 2, "west", 1, &peers(true)[..1]), [1]);
    }
}
