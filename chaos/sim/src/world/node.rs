//! A simulated node's process: the real `Host` behind the real tonic server, plus a handler for the edges' requests.
//!
//! ```text
//!   other nodes <-- TCP ----> tonic: RaftService, MovesService --> Host
//!   edges <-- datagrams ----> handler -- submit, read, follow ------^
//! ```
//!
//! The handler (`serve_edges`) replaces the `node` crate's gRPC API and never retries. When a command is rejected because the
//! auction is closed, it records the shard time at which the command arrived (`Observations`), for invariant S4.

use super::{
    messages::{Message, MessageStore, Request, Response},
    nic::Nic,
};
use auction::{AuctionId, Command, Reason, RejectionLimits, Reply};
use client::SeededRng;
use futures_util::StreamExt;
use parking_lot::Mutex;
use placement::{MapChange, Node, NodeId, ReplicaId, ShardId, reconciler};
use raft_store::{
    ChangeError, Host, IoEnv, OpenError, Options, RaftOptions, ReadConsistency, ReadError, clock::ClockOptions,
    proposer::fair_queue, rebalance::reconciler::PollIntervals, storage::wal,
};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;

/// Interval of keep-alives on each feed.
const FEED_KEEP_ALIVE: Duration = Duration::from_millis(300);

pub(crate) const DATA_DIR: &str = "/node";
/// The exit reason of a process that finds its data corrupt.
pub(crate) const CORRUPT: &str = "refused to open corrupt data";
/// The exit reason of a process that finds the marker of a diverged replica.
pub(crate) const DIVERGED_AT_OPEN: &str = "refused to open diverged data";

static LAN_TIMEOUTS: AtomicBool = AtomicBool::new(false);
static LAN_LEAD: AtomicBool = AtomicBool::new(false);

/// Configures every node as if the operator had set Raft's timeouts to their defaults.
pub(crate) fn pin_lan_timeouts() {
    LAN_TIMEOUTS.store(true, Ordering::Relaxed);
}

/// Configures every node as if the operator had set the clock's lead to its default.
pub(crate) fn pin_lan_lead() {
    LAN_LEAD.store(true, Ordering::Relaxed);
}

/// A command that arrived at shard time `now` and was rejected because its auction was closed.
#[derive(Clone, Debug)]
pub(crate) struct ClosedRejection {
    pub(crate) auction: AuctionId,
    pub(crate) now: u64,
    pub(crate) node: u64,
}

/// Observations made inside nodes, which the history does not contain.
#[derive(Default)]
pub(crate) struct Observations {
    pub(crate) closed_rejections: Mutex<Vec<ClosedRejection>>,
}

/// A shard's retention settings, which vary by seed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retention {
    /// How long a finalized auction stays in memory before it moves to the cold store.
    pub(crate) cold_after_ms: u64,
    /// How long a rejection stays in the idempotency table.
    pub(crate) rejections_ms: u64,
}

impl Default for Retention {
    fn default() -> Retention {
        Retention {
            cold_after_ms: 400,
            rejections_ms: RejectionLimits::default().retention_ms,
        }
    }
}

/// The configuration and simulated devices of a node. They survive restarts of its process.
#[derive(Clone)]
pub(crate) struct NodeSpec {
    pub(crate) node: u64,
    /// The number in the machine's host name. It is the node id, unless the node runs at another address.
    pub(crate) machine: u64,
    /// Number of initial members. Their ids are `1..=initial_members`.
    pub(crate) initial_members: u64,
    /// The meta replica id assigned when the node joined. `None` for an initial member.
    pub(crate) joined: Option<ReplicaId>,
    pub(crate) proposer: fair_queue::QueueOptions,
    pub(crate) clock: ClockOptions,
    pub(crate) retention: Retention,
    pub(crate) shards: u32,
    /// Maximum number of elections that the node starts per tick.
    pub(crate) elections_per_tick: usize,
    /// A scenario's changes to `raft_options`.
    pub(crate) adjust_raft: fn(&mut RaftOptions),
    pub(crate) nic: Arc<Nic>,
    pub(crate) disk: raft_store::storage::SimulatedDisk,
    pub(crate) messages: MessageStore,
    pub(crate) observations: Arc<Observations>,
    /// The running `Host`, published for the harness to inspect.
    pub(crate) host: Arc<Mutex<Option<Host>>>,
}

impl NodeSpec {
    /// A machine with an empty disk and default settings.
    pub(crate) fn new(
        node: u64,
        initial_members: u64,
        shards: u32,
        rng: &SeededRng,
        messages: &MessageStore,
        observations: &Arc<Observations>,
    ) -> NodeSpec {
        NodeSpec {
            node,
            machine: node,
            initial_members,
            joined: None,
            proposer: fair_queue::QueueOptions::default(),
            clock: ClockOptions::default(),
            retention: Retention::default(),
            shards,
            elections_per_tick: 64,
            adjust_raft: |_| {},
            nic: Nic::new(),
            disk: raft_store::storage::SimulatedDisk::new(rng.fork(node).next_u64()),
            messages: messages.clone(),
            observations: observations.clone(),
            host: Arc::default(),
        }
    }
}

/// A machine's host name on the simulated network.
pub(crate) fn host_name(node: u64) -> String {
    format!("node-{node}")
}

/// The process's main function. It returns only on failure, with the reason.
pub(crate) async fn run(spec: NodeSpec) -> String {
    let world = IoEnv::simulated(&spec.disk);
    let host = match Host::open_in(host_options(&spec), world).await {
        Ok(host) => host,
        Err(OpenError::Corrupt(cause)) => return format!("{CORRUPT}: {cause}"),
        Err(OpenError::Diverged(cause)) => return format!("{DIVERGED_AT_OPEN}: {cause}"),
        Err(error) => return format!("failed to open the host: {error}"),
    };
    let (accepted, datagrams) = spec.nic.listen();
    *spec.host.lock() = Some(host.clone());
    let server = tonic::transport::Server::builder()
        .add_service(host.raft_service())
        .add_service(host.moves_service())
        .serve_with_incoming(ReceiverStream::new(accepted));
    tokio::spawn(server);
    tokio::spawn(serve_edges(spec.clone(), host.clone(), datagrams));
    host.failed().await
}

/// A node's entry in the cluster map.
pub(crate) fn map_entry(id: u64) -> Node {
    Node {
        id: NodeId(id),
        zone: format!("zone-{id}"),
        region: "here".into(),
        weight: 1,
        grpc: format!("{}:{}", host_name(id), super::nic::RAFT_PORT),
        http: String::new(),
        trunk: String::new(),
    }
}

/// Raft options with real timeouts but small size limits, so that snapshots are taken and sent within seconds.
pub(crate) fn raft_options(spec: &NodeSpec) -> RaftOptions {
    let adapts = !LAN_TIMEOUTS.load(Ordering::Relaxed);
    let mut options = RaftOptions {
        adapt_lease: adapts,
        adapt_stagger: adapts,
        max_elections_per_tick: spec.elections_per_tick,
        snapshot_bytes: 48 * 1024,
        snapshot_age: Duration::from_secs(6),
        merge_bytes: 8 * 1024,
        keep_bytes: 12 * 1024,
        snapshot_chunk_bytes: 4 * 1024,
        cold_after: Duration::from_millis(spec.retention.cold_after_ms),
        ..RaftOptions::default()
    };
    (spec.adjust_raft)(&mut options);
    options
}

fn host_options(spec: &NodeSpec) -> Options {
    let initial_members = if spec.joined.is_some() { 0 } else { spec.initial_members };
    Options {
        node: NodeId(spec.node),
        address: Some(map_entry(spec.machine).grpc),
        dir: DATA_DIR.into(),
        shards: spec.shards,
        initial_members: (1..=initial_members).map(map_entry).collect(),
        joined_replica: spec.joined,
        connector: spec.nic.dialler(),
        queue: spec.proposer,
        clock: ClockOptions {
            adapt_lead: !LAN_LEAD.load(Ordering::Relaxed),
            ..spec.clock
        },
        limits: RejectionLimits {
            retention_ms: spec.retention.rejections_ms,
            ..RejectionLimits::default()
        },
        // Auctions last only seconds here. With the real limit, an imminent close would always block a move.
        moves: reconciler::MoveLimits {
            close_guard_ms: 400,
            ..reconciler::MoveLimits::default()
        },
        reconcile_intervals: PollIntervals {
            busy: Duration::from_millis(40),
            idle: Duration::from_millis(300),
        },
        // Small segments, to exercise rollover.
        wal: wal::WalOptions {
            segment_bytes: 128 * 1024,
            tally_bytes: 16 * 1024,
            preallocate: false,
            reserve_segments: 0,
            low_water_bytes: 0,
            ..wal::WalOptions::default()
        },
        raft: raft_options(spec),
        ..Options::default()
    }
}

type Feeds = Arc<Mutex<BTreeMap<u64, CancellationToken>>>;

async fn serve_edges(
    spec: NodeSpec,
    host: Host,
    mut datagrams: tokio::sync::mpsc::Receiver<(super::messages::MessageId, SocketAddr)>,
) {
    let feeds = Feeds::default();
    while let Some((message_id, from)) = datagrams.recv().await {
        let Some(Message::Request(call, request)) = spec.messages.take(message_id) else {
            continue;
        };
        let (spec, host, feeds) = (spec.clone(), host.clone(), feeds.clone());
        tokio::spawn(async move {
            let response = match request {
                Request::Submit(shard, command) => Response::Reply(submit(&spec, &host, shard, command).await),
                Request::Read(shard, auction) => {
                    match host.read(shard, &auction, ReadConsistency::Linearizable).await {
                        Ok(view) => Response::View(Some(Box::new(view))),
                        Err(ReadError::NotFound) => Response::NotFound,
                        Err(_) => Response::View(None),
                    }
                }
                Request::Export(shard, auction, after, limit) => {
                    let events = host.events(shard, &auction, after, limit).await;
                    Response::Events(events.ok())
                }
                Request::Follow(feed, shard, auction, position) => {
                    if let Ok(items) = host.subscribe(shard, &auction, position).await {
                        let cancel = CancellationToken::new();
                        feeds.lock().insert(feed, cancel.clone());
                        stream_feed(&spec, feed, items, from, &cancel).await;
                    }
                    spec.nic.send(spec.messages.put(Message::FeedEnded(feed)), from);
                    return;
                }
                Request::ChangeMap(change) => Response::Done(change_map(&host, *change).await.is_ok()),
                Request::TransferLeader(shard, to) => Response::Done(transfer_leader(&host, shard, to).await),
                Request::Unfollow(feed) => {
                    if let Some(cancel) = feeds.lock().remove(&feed) {
                        cancel.cancel();
                    }
                    return;
                }
            };
            spec.nic
                .send(spec.messages.put(Message::Response(call, response)), from);
        });
    }
}

/// Handles a change to the cluster map on a node.
pub(crate) async fn change_map(host: &Host, change: MapChange) -> Result<(), ChangeError> {
    let request = raft_store::ChangeRequest {
        change,
        requester: "operator".into(),
        force: None,
        version: None,
        dry_run: false,
        max_cluster_version: raft_store::state::cluster_version::MAX_CLUSTER_VERSION,
    };
    host.apply_change(request).await.map(drop)
}

/// Transfers a shard's leadership to `to`, from the leader that this host knows.
pub(crate) async fn transfer_leader(host: &Host, shard: ShardId, to: u64) -> bool {
    let leader = host
        .leaders()
        .into_iter()
        .find_map(|(led, _, leader)| leader.filter(|_| led == shard));
    match leader {
        Some(leader) => host.transfer_leadership(shard, leader, Some(NodeId(to))).await.is_ok(),
        None => false,
    }
}

async fn submit(spec: &NodeSpec, host: &Host, shard: ShardId, command: Command) -> Reply {
    let auction = command.auction.clone();
    let reading = host.clock_readings().into_iter().find(|reading| reading.shard == shard);
    let epoch = host.map().borrow().epoch;
    // `submit` timestamps the command in its first poll, so its arrival time equals this reading.
    let reply = host.submit(shard, epoch, command).await;
    if let (Reply::Verdict(verdict), Some(reading)) = (&reply, reading)
        && verdict.outcome == Err(Reason::Closed)
        && !verdict.duplicate
    {
        spec.observations.closed_rejections.lock().push(ClosedRejection {
            auction,
            now: reading.now.0,
            node: spec.node,
        });
    }
    reply
}

async fn stream_feed(
    spec: &NodeSpec,
    feed: u64,
    mut items: futures_util::stream::BoxStream<'static, auction::FeedItem>,
    to: SocketAddr,
    cancel: &CancellationToken,
) {
    let mut keep_alive = tokio::time::interval(FEED_KEEP_ALIVE);
    for n in 0.. {
        let item = tokio::select! {
            biased;
            () = cancel.cancelled() => return,
            item = items.next() => match item {
                Some(item) => Some(item),
                None => return,
            },
            _ = keep_alive.tick() => None,
        };
        spec.nic.send(spec.messages.put(Message::Feed(feed, n, item)), to);
    }
}
