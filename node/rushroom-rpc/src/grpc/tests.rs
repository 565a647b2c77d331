//! Tests the client and server over a real socket with a scripted backend: replies, limits and disconnects.

use super::backend::{ClockReading, ShardBackend};
use super::{ClockEstimates, Clocked, EstimateOptions, GrpcLimits, PeerPool, ShardsService};
use auction::{
    Action, Actor, AuctionId, AuctionView, Command, Event, FeedItem, FeedPosition, Id, LeaderEpoch, Phase, Reason,
    Reply, Rights, ShardTime, Verdict,
};
use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamExt as _};
use marketplace::item_media::{ItemMedia, JobFilter, JobStatus, MediaJob, MediaKind};
use marketplace::topic::Topic;
use placement::{ClusterMap, Node, NodeId, ShardId};
use proto::shard::v1::shards_client::ShardsClient;
use proto::shard::v1::shards_server::ShardsServer;
use proto::shard::v1::{CommandBatch, CommandFrame, Ping};
use raft_store::HybridClock;
use raft_store::codec::{EncodedCommand, ProtoCodec as _};
use raft_store::state::cluster_version::MIN_CLUSTER_VERSION;
use router_core::ports::{Freshness, PortError};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use testkit::timing;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::sync::{Semaphore, oneshot, watch};
use tokio_stream::wrappers::{TcpListenerStream, WatchStream};

const OTHER: NodeId = NodeId(2);

/// A backend whose reply depends on the auction id, such as `ok`, `low` or `leader`. `slow` waits for `gate`.
struct ScriptedBackend {
    gate: Semaphore,
    /// The shard clock reads 7,000 ms at this instant.
    began: Instant,
    is_quiesced: AtomicBool,
    woken: watch::Sender<u64>,
    /// Stands for every topic.
    topic: watch::Sender<()>,
}

fn scripted_backend() -> Arc<ScriptedBackend> {
    Arc::new(ScriptedBackend {
        gate: Semaphore::new(0),
        began: Instant::now(),
        is_quiesced: AtomicBool::new(false),
        woken: watch::Sender::new(0),
        topic: watch::Sender::new(()),
    })
}

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn command(auction: &str) -> Command {
    let actor = Actor {
        id: id("lee"),
        rights: Rights::BIDDER,
    };
    Command {
        auction: id(auction),
        actor,
        id: Some(id("k1")),
        first_sent: None,
        action: Action::Bid { amount: 900 },
    }
}

fn verdict(outcome: Result<(), Reason>) -> Verdict {
    Verdict {
        outcome,
        seq: 3,
        price: 700,
        min_next_bid: 800,
        leader: Some(id("kim")),
        phase: Phase::Live,
        shard_time: ShardTime(5_000),
        ends_at: Some(ShardTime(9_000)),
        hash: [7; 32],
        duplicate: false,
    }
}

#[erased::boxed]
impl ShardBackend for ScriptedBackend {
    fn local_verdict(&self, _: ShardId, _: &Command) -> Option<Verdict> {
        None
    }

    fn wake(&self, _: ShardId) {}

    async fn submit(&self, _shard: ShardId, epoch: u64, command: EncodedCommand) -> Reply {
        match command.command().auction.as_str() {
            "ok" => Reply::Verdict(verdict(Ok(()))),
            "low" => Reply::Verdict(verdict(Err(Reason::Low))),
            "leader" => Reply::NotLeader { hint: Some(3), term: 9 },
            "old" => Reply::WrongEpoch { epoch: epoch + 1 },
            "busy" => Reply::Busy { retry_after_ms: 40 },
            "full" => Reply::DiskFull { retry_after_ms: 1_000 },
            "slow" => {
                self.gate.acquire().await.unwrap().forget();
                Reply::NotExecuted
            }
            _ => Reply::Unknown,
        }
    }
    async fn final_view(&self, _: ShardId, _: &AuctionId) -> Option<AuctionView> {
        None
    }
    async fn read(&self, _shard: ShardId, auction: &AuctionId, _fresh: Freshness) -> Result<AuctionView, PortError> {
        match auction.as_str() {
            "leader" => Err(PortError::NotLeader { hint: Some(NodeId(3)) }),
            _ => Err(PortError::NotFound),
        }
    }
    async fn list(&self, _shard: ShardId) -> Result<Vec<AuctionView>, PortError> {
        Ok(Vec::new())
    }
    async fn closed_ids(
        &self,
        _: ShardId,
        seller: Option<&Id>,
        after: Option<&AuctionId>,
        limit: usize,
    ) -> Result<Vec<AuctionId>, PortError> {
        let all = ["a", "b", "c"].map(id).into_iter();
        Ok(all
            .filter(|id| after.is_none_or(|after| id > after) && seller.is_none_or(|seller| id == seller))
            .take(limit)
            .collect())
    }
    async fn events(&self, _: ShardId, _: &AuctionId, after: u64, limit: usize) -> Result<Vec<Arc<Event>>, PortError> {
        let all = (1..=10).map(|seq| Arc::new(event(seq)));
        Ok(all.filter(|e| e.seq > after).take(limit).collect())
    }
    async fn follow(
        &self,
        _shard: ShardId,
        auction: &AuctionId,
        from: Option<FeedPosition>,
    ) -> Result<BoxStream<'static, FeedItem>, PortError> {
        let last = match auction.as_str() {
            "leader" => return Err(PortError::NotLeader { hint: Some(NodeId(3)) }),
            "none" => return Err(PortError::NotFound),
            "endless" => u64::MAX,
            _ => 5,
        };
        let from = from.map_or(0, |p| p.offset);
        let items = (from + 1..=last).map(|seq| FeedItem::Event(Arc::new(event(seq))));
        Ok(futures_util::stream::iter(items).boxed())
    }
    fn watch(&self, _: ShardId, _: Topic) -> Result<BoxStream<'static, ()>, PortError> {
        Ok(WatchStream::new(self.topic.subscribe()).boxed())
    }
    /// Returns `limit` jobs that each echo the query.
    fn jobs(&self, query: &JobFilter, limit: usize) -> Vec<MediaJob> {
        let media = |n: usize| ItemMedia {
            id: id(&format!("g{n}")),
            kind: MediaKind::Video,
            name: "film.mp4".into(),
            status: JobStatus::Failed,
            node: 3,
            until_ms: 9,
            attempts: 5,
            progress_ppm: 1,
            detail: format!("{query:?}"),
        };
        let job = |n| MediaJob {
            auction: id("lot"),
            seller: id("sue"),
            media: media(n),
        };
        (0..limit).map(job).collect()
    }
    fn clock_readings(&self) -> Vec<ClockReading> {
        let epoch = LeaderEpoch { term: 4, sub_epoch: 1 };
        vec![ClockReading {
            shard: ShardId(1),
            epoch,
            now: ShardTime(7_000 + self.began.elapsed().as_millis() as u64),
            last_applied: ShardTime(6_990),
            has_timers: true,
            admission_credit: 400,
            edges: 2,
        }]
    }
    fn quiesced(&self) -> Option<watch::Receiver<u64>> {
        let woken = self.woken.subscribe();
        self.is_quiesced.load(Ordering::SeqCst).then_some(woken)
    }
}

fn event(seq: u64) -> Event {
    Event {
        auction: id("ok"),
        seq,
        shard_time: ShardTime(seq),
        ends_at: ShardTime(99),
        actor: None,
        id: None,
        price: 1,
        leader: None,
        kind: auction::EventKind::Raise { commitment: None },
        at_ms: None,
        hash: [1; 32],
    }
}

/// A server on a real socket, and the peer pool of a client node.
struct Pair {
    peers: Arc<PeerPool>,
    clocks: Arc<ClockEstimates>,
    node: Arc<ScriptedBackend>,
    server_clock: HybridClock,
    /// The server's own runtime. Shutting it down closes all connections, like a process exit.
    server: Option<Runtime>,
    map: watch::Sender<Arc<ClusterMap>>,
}

async fn pair(in_flight: usize) -> Pair {
    let limits = GrpcLimits {
        deadline: timing::limit(Duration::from_secs(20)),
        message_max: 1 << 20,
        in_flight,
        clock_stale_after: Duration::from_millis(200),
    };
    let node = scripted_backend();
    let server = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let server_clock = HybridClock::default();
    let service = ShardsServer::new(ShardsService::new(node.clone(), limits));
    let service = Clocked::server(service, server_clock.clone());
    let (sender, address) = oneshot::channel();
    server.spawn(async move {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        sender.send(listener.local_addr().unwrap()).unwrap();
        let server = tonic::transport::Server::builder().add_service(service);
        server
            .serve_with_incoming(TcpListenerStream::new(listener))
            .await
            .unwrap();
    });
    let grpc = address.await.unwrap().to_string();
    let other = Node {
        id: OTHER,
        zone: "b".into(),
        region: "x".into(),
        weight: 1,
        grpc,
        http: String::new(),
        trunk: String::new(),
    };
    let map = ClusterMap {
        nodes: [(OTHER, other)].into(),
        ..ClusterMap::default()
    };
    let (sender, map) = watch::channel(Arc::new(map));
    let clocks = Arc::new(ClockEstimates::new(EstimateOptions::DEFAULT));
    let (dial, roster) = (raft_store::Connector::default(), watch::channel(Arc::default()).1);
    let directory = super::PeerDirectory { map, roster };
    let (hybrid, interval) = (HybridClock::default(), super::PING_INTERVAL);
    let peers = PeerPool::start(NodeId(1), limits, dial, clocks.clone(), hybrid, interval, directory);
    Pair {
        peers,
        clocks,
        node,
        server_clock,
        server: Some(server),
        map: sender,
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        self.kill_server();
    }
}

impl Pair {
    fn kill_server(&mut self) {
        if let Some(server) = self.server.take() {
            server.shutdown_background();
        }
    }

    async fn submit(&self, auction: &str) -> Reply {
        self.peers
            .get(OTHER)
            .unwrap()
            .submit(ShardId(1), 5, command(auction).to_bytes())
            .await
    }
}

#[tokio::test]
async fn every_reply_variant_round_trips() {
    let pair = pair(64).await;
    let table = [
        ("ok", Reply::Verdict(verdict(Ok(())))),
        ("low", Reply::Verdict(verdict(Err(Reason::Low)))),
        ("leader", Reply::NotLeader { hint: Some(3), term: 9 }),
        ("old", Reply::WrongEpoch { epoch: 6 }),
        ("busy", Reply::Busy { retry_after_ms: 40 }),
        ("full", Reply::DiskFull { retry_after_ms: 1_000 }),
        ("other", Reply::Unknown),
    ];
    for (auction, expect) in table {
        assert_eq!(pair.submit(auction).await, expect, "{auction}");
    }
}

#[tokio::test]
async fn a_malformed_command_is_not_executed_and_the_stream_continues() {
    let pair = pair(64).await;
    let peer = pair.peers.get(OTHER).unwrap();
    for malformed in [Bytes::new(), command("ok").to_bytes().slice(..5)] {
        assert_eq!(peer.submit(ShardId(1), 5, malformed).await, Reply::NotExecuted);
    }
    assert!(matches!(pair.submit("ok").await, Reply::Verdict(_)));
}

#[test]
fn commands_share_a_small_request_and_release_a_large_one() {
    for (len, is_released) in [(1 << 10, false), (1 << 20, true)] {
        let request = Bytes::from(vec![7; len]);
        let frame = |command| CommandFrame {
            command,
            ..CommandFrame::default()
        };
        let commands = vec![frame(request.slice(..50)), frame(request.slice(50..))];
        let mut batch = CommandBatch {
            commands,
            timestamp_us: 0,
        };
        super::command_server::unshare_if_large(&mut batch);
        assert_eq!(request.is_unique(), is_released, "{len} bytes");
        assert_eq!(batch.commands[0].command, request[..50]);
    }
}

#[tokio::test]
async fn commands_beyond_the_in_flight_limit_get_busy() {
    let pair = pair(4).await;
    let slow = futures_util::future::join_all((0..4).map(|_| pair.submit("slow")));
    tokio::pin!(slow);
    // With four commands in flight, either the client or the server rejects a fifth.
    assert!(futures_util::poll!(&mut slow).is_pending());
    loop {
        assert!(futures_util::poll!(&mut slow).is_pending());
        match pair.submit("ok").await {
            Reply::Busy { .. } => break,
            Reply::Verdict(_) => tokio::task::yield_now().await,
            other => panic!("{other:?}"),
        }
    }
    pair.node.gate.add_permits(4);
    assert!(slow.await.iter().all(|r| *r == Reply::NotExecuted));
    assert!(matches!(pair.submit("ok").await, Reply::Verdict(_)));
}

#[tokio::test]
async fn a_broken_stream_leaves_outcomes_unknown() {
    let mut pair = pair(64).await;
    assert!(matches!(pair.submit("ok").await, Reply::Verdict(_)));
    let peer = pair.peers.get(OTHER).unwrap();
    let slow = peer.submit(ShardId(1), 5, command("slow").to_bytes());
    tokio::pin!(slow);
    assert!(futures_util::poll!(&mut slow).is_pending());
    pair.kill_server();
    assert_eq!(slow.await, Reply::Unknown);
    assert_eq!(pair.submit("ok").await, Reply::Unknown);
}

#[tokio::test]
async fn reads_feeds_and_errors_round_trip() {
    let pair = pair(64).await;
    let peer = pair.peers.get(OTHER).unwrap();
    let read = |auction: &'static str| {
        let peer = peer.clone();
        async move { peer.read(ShardId(1), &id(auction), Freshness::Linearizable).await }
    };
    assert!(matches!(
        read("leader").await,
        Err(PortError::NotLeader { hint: Some(NodeId(3)) })
    ));
    assert!(matches!(read("none").await, Err(PortError::NotFound)));
    let over = peer.closed_ids(ShardId(1), None, Some(&id("a")), 1).await.unwrap();
    assert_eq!(over, [id("b")]);
    let own = peer.closed_ids(ShardId(1), Some(&id("c")), None, 1).await.unwrap();
    assert_eq!(own, [id("c")]);
    let events = peer.events(ShardId(1), &id("ok"), 4, 3).await.unwrap();
    assert_eq!(events.iter().map(|e| e.seq).collect::<Vec<_>>(), [5, 6, 7]);
    let from = Some(FeedPosition { epoch: 1, offset: 2 });
    let request = super::convert::encode_follow(ShardId(1), &id("ok"), from);
    let feed = ShardsClient::new(peer.channel()).follow(request).await.unwrap();
    assert_eq!(feed.into_inner().map(Result::unwrap).count().await, 3);
    assert!(matches!(pair.peers.get(NodeId(9)), Err(PortError::Unreachable(9))));
}

#[tokio::test]
async fn every_job_query_round_trips() {
    let pair = pair(64).await;
    let peer = pair.peers.get(OTHER).unwrap();
    for query in [
        JobFilter::Claimable,
        JobFilter::ClaimableOn(3),
        JobFilter::UnfinishedAfter(None),
        JobFilter::UnfinishedAfter(Some((0, id("a")))),
    ] {
        let jobs = peer.jobs(&query, 2).await.unwrap();
        assert_eq!(jobs, pair.node.jobs(&query, 2), "{query:?}");
    }
}

#[tokio::test]
async fn pings_deliver_clock_readings() {
    let pair = pair(64).await;
    let estimate = loop {
        match pair.clocks.estimate(ShardId(1), pair.clocks.local_us()) {
            Some(estimate) => break estimate,
            None => tokio::task::yield_now().await,
        }
    };
    assert!(estimate.now >= ShardTime(7_000));
    assert_eq!(pair.clocks.leader(ShardId(1), pair.clocks.local_us()), Some((OTHER, 4)));
    assert!(pair.peers.is_alive(OTHER) && pair.peers.is_alive(NodeId(1)) && !pair.peers.is_alive(NodeId(9)));
}

/// A quiesced node reports no clocks, but still counts as alive.
#[tokio::test]
async fn a_quiesced_node_reports_clocks_again_when_it_wakes() {
    let pair = pair(64).await;
    let is_stalled = || {
        let estimate = pair.clocks.estimate(ShardId(1), pair.clocks.local_us());
        estimate.is_none_or(|estimate| estimate.stalled)
    };
    let until = async |wanted: bool| {
        while is_stalled() != wanted {
            tokio::task::yield_now().await;
        }
    };
    until(false).await;
    for _ in 0..3 {
        pair.node.is_quiesced.store(true, Ordering::SeqCst);
        until(true).await;
        assert!(pair.peers.is_alive(OTHER));
        pair.node.is_quiesced.store(false, Ordering::SeqCst);
        pair.node.woken.send_modify(|count| *count += 1);
        until(false).await;
    }
}

/// A delay that a polling peer does not expect outlasts its liveness timeout, and it takes the node for dead.
#[tokio::test(start_paused = true)]
async fn a_node_announces_quiescence_before_it_delays_a_pong() {
    let (node, delay) = (scripted_backend(), super::QUIESCED_PONG_DELAY);
    let pings = futures_util::stream::iter(0..).map(|n| Ok(Ping { n, interest: None }));
    let mut pongs = super::clock::serve(node.clone(), pings.boxed(), delay, tokio::time::Instant::now());
    for (is_quiesced, delays) in [(true, 0), (true, 1), (false, 0), (true, 0), (true, 1), (true, 1)] {
        node.is_quiesced.store(is_quiesced, Ordering::SeqCst);
        let sent = tokio::time::Instant::now();
        let pong = pongs.next().await.unwrap().unwrap();
        assert_eq!(pong.readings.is_empty(), is_quiesced, "pong {}", pong.n);
        assert_eq!(sent.elapsed(), delay * delays, "pong {}", pong.n);
    }
}

/// The pool's tasks share the test's thread, so nothing is sent before the test first yields.
#[tokio::test]
async fn a_node_is_down_only_after_its_first_ping_has_failed() {
    let mut pair = pair(64).await;
    assert!(!pair.peers.is_down(OTHER), "the pool has no client yet");
    pair.peers.get(OTHER).unwrap();
    assert!(!pair.peers.is_down(OTHER) && !pair.peers.is_alive(OTHER));
    assert!(pair.peers.is_down(NodeId(9)) && !pair.peers.is_down(NodeId(1)));

    pair.kill_server();
    while !pair.peers.is_down(OTHER) {
        tokio::task::yield_now().await;
    }
}

/// The longer liveness timeout of a quiesced node must not hide a broken connection.
#[tokio::test]
async fn a_quiesced_node_that_dies_is_detected() {
    let mut pair = pair(64).await;
    pair.node.is_quiesced.store(true, Ordering::SeqCst);
    while !pair.peers.is_alive(OTHER) {
        tokio::task::yield_now().await;
    }
    pair.kill_server();
    while pair.peers.is_alive(OTHER) {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_subscription_reports_its_items_and_errors() {
    let pair = pair(64).await;
    let peer = pair.peers.get(OTHER).unwrap();
    let from = Some(FeedPosition { epoch: 1, offset: 2 });
    let feed = peer.subscribe_feed(ShardId(1), &id("ok"), from).await.unwrap();
    let expected: Vec<_> = (3..=5).map(|seq| FeedItem::Event(Arc::new(event(seq)))).collect();
    assert_eq!(feed.collect::<Vec<_>>().await, expected);
    let missing = peer.subscribe_feed(ShardId(1), &id("none"), None).await;
    assert!(matches!(missing, Err(PortError::NotFound)));
    let moved = peer.subscribe_feed(ShardId(1), &id("leader"), None).await;
    assert!(matches!(moved, Err(PortError::NotLeader { hint: Some(NodeId(3)) })));
}

#[tokio::test]
async fn a_peers_shards_are_unreachable_until_the_cluster_is_upgraded() {
    let pair = pair(64).await;
    assert!(matches!(pair.peers.shard_peer(OTHER), Err(PortError::Unreachable(2))));
    pair.map
        .send_modify(|map| Arc::make_mut(map).rebalance.cluster_version = MIN_CLUSTER_VERSION);
    let peer = pair.peers.shard_peer(OTHER).unwrap();
    assert_eq!(peer.list(ShardId(1)).await.unwrap(), []);
}

#[tokio::test]
async fn an_unread_subscription_blocks_no_other_and_loses_nothing() {
    let pair = pair(64).await;
    let (peer, endless) = (pair.peers.get(OTHER).unwrap(), id("endless"));
    let unread = peer.subscribe_feed(ShardId(1), &endless, None).await.unwrap();
    let read = peer.subscribe_feed(ShardId(1), &endless, None).await.unwrap();
    for mut feed in [read, unread] {
        for seq in 1..=2_000 {
            assert_eq!(feed.next().await, Some(FeedItem::Event(Arc::new(event(seq)))));
        }
    }
}

#[tokio::test]
async fn a_watch_lasts_until_it_is_dropped_or_the_node_fails() {
    let mut pair = pair(64).await;
    let (peer, topic) = (pair.peers.get(OTHER).unwrap(), Topic::Order(id("ok")));
    let mut changes = peer.watch_topic(ShardId(1), &topic).await.unwrap();
    assert_eq!(changes.next().await, Some(()));
    pair.node.topic.send_replace(());
    assert_eq!(changes.next().await, Some(()));
    drop(changes);
    pair.node.topic.closed().await;
    let mut changes = peer.watch_topic(ShardId(1), &topic).await.unwrap();
    assert_eq!(changes.next().await, Some(()));
    pair.kill_server();
    assert_eq!(changes.next().await, None);
}

#[tokio::test]
async fn the_hybrid_clock_travels_with_calls_commands_and_updates() {
    let pair = pair(64).await;
    let (peer, client, server) = (
        pair.peers.get(OTHER).unwrap(),
        &pair.peers.hybrid_clock,
        &pair.server_clock,
    );
    // Open every stream first, so that their headers cannot carry the timestamps below.
    pair.submit("ok").await;
    let topic = Topic::Order(id("ok"));
    let mut changes = peer.watch_topic(ShardId(1), &topic).await.unwrap();
    changes.next().await;
    while !pair.peers.is_alive(OTHER) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }

    client.observe(10);
    peer.list(ShardId(1)).await.unwrap();
    assert_eq!(server.latest(), 10, "a request");
    server.observe(20);
    peer.list(ShardId(1)).await.unwrap();
    assert_eq!(client.latest(), 20, "a response");
    server.observe(30);
    let absent = peer.read(ShardId(1), &id("none"), Freshness::Linearizable).await;
    assert!(absent.is_err());
    assert_eq!(client.latest(), 30, "an error, which also tells of the shard's state");
    client.observe(40);
    pair.submit("ok").await;
    assert_eq!(server.latest(), 40, "a command");
    server.observe(50);
    pair.submit("ok").await;
    assert_eq!(client.latest(), 50, "a reply");
    server.observe(60);
    pair.node.topic.send_replace(());
    changes.next().await;
    assert_eq!(client.latest(), 60, "an update");
}
