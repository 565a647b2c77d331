//! A cluster of real hosts in one process, with files in a temporary directory and gRPC over loopback.
#![allow(dead_code, unreachable_pub)]

use auction::{Action, Actor, AuctionId, Command, Currency, Definition, Id, Reply, Rights, Terms, Verdict};
use futures_util::TryStreamExt as _;
use placement::{
    ClusterMap, MapChange, Node, NodeId, Plan, RecoverySource, ReplicaId, ShardId, reconciler::MoveLimits,
};
use raft_store::{
    ChangeRequest, Connector, GroupStatus, Host, Options, RaftOptions, Role,
    clock::{self, NodeTime, skew},
    health::DiskStallOptions,
    rebalance::reconciler::{MoveBreakpoint, PollIntervals},
    storage::wal,
};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    net::{TcpListener, TcpSocket},
    sync::oneshot,
    task::JoinHandle,
    time::Instant,
};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Status, service::interceptor::InterceptedService};

/// Timeout for any event that must happen.
pub const TIMEOUT: Duration = Duration::from_secs(30);

pub struct RunningNode {
    pub host: Host,
    server: JoinHandle<()>,
    end: oneshot::Sender<()>,
}

impl RunningNode {
    async fn close(self) {
        let _ = self.end.send(());
        self.server.await.unwrap();
    }
}

/// Network partition injection. One node can be cut off from Raft RPCs while the reconcilers' RPCs still get through.
#[derive(Default)]
pub struct Partition {
    /// The partitioned node, or 0 for none. Streams that are already open are unaffected.
    pub isolated_node: AtomicU64,
    /// Number of RPCs that the partitioned node's reconciler has sent.
    pub reconciler_rpcs: AtomicU64,
    /// The two sides of a bridge partition. Every other node reaches both.
    sides: parking_lot::Mutex<[Vec<u64>; 2]>,
    /// Copies of the accepted sockets, after `track_connections`.
    connections: parking_lot::Mutex<Option<Vec<std::net::TcpStream>>>,
}

impl Partition {
    /// Enables `isolate` and `split`. A node that crashes then no longer closes its connections.
    pub fn track_connections(&self) {
        *self.connections.lock() = Some(Vec::new());
    }

    /// Cuts off a running node, by making all nodes open their streams again.
    pub fn isolate(&self, node: u64) {
        self.isolated_node.store(node, Ordering::Relaxed);
        self.close_connections();
    }

    /// Cuts every link between the two sides, likewise.
    pub fn split(&self, near: &[u64], far: &[u64]) {
        *self.sides.lock() = [near.into(), far.into()];
        self.close_connections();
    }

    /// Ends a `split`.
    pub fn reunite(&self) {
        *self.sides.lock() = Default::default();
    }

    fn close_connections(&self) {
        for connection in self.connections.lock().take().unwrap() {
            let _ = connection.shutdown(std::net::Shutdown::Both);
        }
    }

    fn track(&self, socket: &impl std::os::fd::AsFd) {
        if let Some(connections) = &mut *self.connections.lock() {
            connections.push(socket.as_fd().try_clone_to_owned().unwrap().into());
        }
    }

    fn blocks(&self, to: u64, request: &Request<()>) -> bool {
        let cut = self.isolated_node.load(Ordering::Relaxed);
        let [near, far] = &*self.sides.lock();
        let crosses = |from: &[u64], side: &[u64]| side.contains(&to) && from.iter().any(|id| is_from(*id, request));
        cut != 0 && (to == cut || is_from(cut, request)) || crosses(near, far) || crosses(far, near)
    }
}

/// A dialer that puts the caller's node id in the user agent.
fn identifying_dialer(id: u64) -> Connector {
    Connector::new(move |_, endpoint| {
        let identifying_dialer = endpoint.clone().user_agent(format!("node-{id}"));
        identifying_dialer.unwrap().connect_lazy()
    })
}

fn is_from(id: u64, request: &Request<()>) -> bool {
    let name = request.metadata().get("user-agent").and_then(|name| name.to_str().ok());
    name.is_some_and(|name| name.split(' ').next() == Some(&format!("node-{id}")))
}

pub struct TestCluster {
    pub dir: tempfile::TempDir,
    pub initial_members: Vec<Node>,
    pub shards: u32,
    pub initial_version: u32,
    pub starts_unverified: bool,
    /// A node that finds its disk nearly full.
    pub short_of_disk: Option<u64>,
    pub raft: RaftOptions,
    pub moves: MoveLimits,
    /// Shared by the reconcilers of all nodes.
    pub move_breakpoint: MoveBreakpoint,
    /// Nodes that joined after bootstrap, with their replica ids in the meta shard.
    pub joined: BTreeMap<u64, (Node, ReplicaId)>,
    pub running: BTreeMap<u64, RunningNode>,
    /// A node with different state machine limits, to make its replicas diverge.
    pub divergent_node: Option<(u64, auction::RejectionLimits)>,
    /// Nodes with an injected time source.
    pub times: BTreeMap<u64, NodeTime>,
    /// Nodes with non-default shard clock options.
    pub clocks: BTreeMap<u64, clock::ClockOptions>,
    /// Options of clock skew detection.
    pub skew: skew::SkewOptions,
    /// When a slow disk makes a node give up its leaderships.
    pub disk_stall: DiskStallOptions,
    pub partition: Arc<Partition>,
    listeners: BTreeMap<u64, std::net::TcpListener>,
    reserved_ports: Vec<TcpSocket>,
}

/// Listens on a free port, and adds a socket to `reserved` that keeps the port while its node is down. Another test
/// could otherwise take it, and would then receive this cluster's heartbeats under the same node ids.
fn listen_on_reserved_port(reserved: &mut Vec<TcpSocket>) -> std::net::TcpListener {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = std::net::TcpListener::bind(socket.local_addr().unwrap()).unwrap();
    reserved.push(socket);
    listener
}

impl TestCluster {
    /// Three nodes, not yet started.
    pub fn new(shards: u32, raft: RaftOptions) -> TestCluster {
        TestCluster::with_nodes(3, shards, raft)
    }

    /// The given number of nodes, not yet started.
    pub fn with_nodes(nodes: u64, shards: u32, raft: RaftOptions) -> TestCluster {
        let mut listeners = BTreeMap::new();
        let mut reserved_ports = Vec::new();
        let initial_members = (1..=nodes).map(|id| {
            let listener = listen_on_reserved_port(&mut reserved_ports);
            let grpc = listener.local_addr().unwrap().to_string();
            listeners.insert(id, listener);
            Node {
                id: NodeId(id),
                zone: format!("zone-{id}"),
                region: "here".into(),
                weight: 1,
                grpc,
                http: String::new(),
                trunk: String::new(),
            }
        });
        let initial_members = initial_members.collect();
        let dir = tempfile::tempdir().unwrap();
        TestCluster {
            dir,
            initial_members,
            shards,
            initial_version: Options::default().initial_cluster_version,
            starts_unverified: false,
            short_of_disk: None,
            raft,
            moves: MoveLimits::default(),
            move_breakpoint: MoveBreakpoint::default(),
            joined: BTreeMap::new(),
            running: BTreeMap::new(),
            divergent_node: None,
            times: BTreeMap::new(),
            clocks: BTreeMap::new(),
            skew: skew::SkewOptions::default(),
            disk_stall: DiskStallOptions::default(),
            partition: Arc::default(),
            listeners,
            reserved_ports,
        }
    }

    /// Starts three nodes and waits until they are ready.
    pub async fn start_three(shards: u32) -> TestCluster {
        let mut cluster = TestCluster::new(shards, RaftOptions::default());
        cluster.start_all().await;
        cluster
    }

    pub async fn start_all(&mut self) {
        for id in 1..=self.initial_members.len() as u64 {
            self.start(id).await;
        }
        self.wait_until("all nodes are ready", |cluster| {
            cluster.running.values().all(|r| r.host.ready())
        })
        .await;
    }

    pub fn data_dir(&self, id: u64) -> PathBuf {
        self.dir.path().join(format!("node-{id}"))
    }

    pub fn options(&self, id: u64) -> Options {
        let joined = self.joined.get(&id).map(|(_, replica)| *replica);
        Options {
            node: NodeId(id),
            dir: self.data_dir(id),
            shards: self.shards,
            initial_cluster_version: self.initial_version,
            starts_unverified: self.starts_unverified,
            initial_members: if joined.is_some() {
                Vec::new()
            } else {
                self.initial_members.clone()
            },
            moves: self.moves,
            move_breakpoint: self.move_breakpoint.clone(),
            reconcile_intervals: PollIntervals {
                busy: Duration::from_millis(20),
                idle: Duration::from_millis(100),
            },
            joined_replica: joined,
            connector: identifying_dialer(id),
            wal: wal::WalOptions {
                segment_bytes: 1024 * 1024,
                preallocate: false,
                low_water_bytes: match self.short_of_disk == Some(id) {
                    true => u64::MAX,
                    false => wal::WalOptions::default().low_water_bytes,
                },
                ..wal::WalOptions::default()
            },
            raft: self.raft.clone(),
            time: self.times.get(&id).cloned().unwrap_or_default(),
            clock: self.clocks.get(&id).copied().unwrap_or_default(),
            skew: self.skew,
            disk_stall: self.disk_stall,
            limits: self
                .divergent_node
                .filter(|divergent_node| divergent_node.0 == id)
                .map_or_else(auction::RejectionLimits::default, |divergent_node| divergent_node.1),
            ..Options::default()
        }
    }

    pub async fn start(&mut self, id: u64) {
        let host = Host::open(self.options(id)).await.unwrap();
        let address: SocketAddr = match self.joined.get(&id) {
            Some((node, _)) => node.grpc.parse().unwrap(),
            None => self.initial_members[id as usize - 1].grpc.parse().unwrap(),
        };
        let listener = match self.listeners.remove(&id) {
            Some(listener) => {
                listener.set_nonblocking(true).unwrap();
                TcpListener::from_std(listener).unwrap()
            }
            None => TcpListener::bind(address).await.unwrap(),
        };
        let (cut, counter) = (self.partition.clone(), self.partition.clone());
        let service = InterceptedService::new(host.raft_service(), move |request: Request<()>| {
            match cut.blocks(id, &request) {
                true => Err(Status::unavailable("cut off")),
                false => Ok(request),
            }
        });
        let moves = InterceptedService::new(host.moves_service(), move |request: Request<()>| {
            if is_from(counter.isolated_node.load(Ordering::Relaxed), &request) {
                counter.reconciler_rpcs.fetch_add(1, Ordering::Relaxed);
            }
            Ok(request)
        });
        let (end, ended) = oneshot::channel();
        let partition = self.partition.clone();
        let server = tokio::spawn(async move {
            let incoming = TcpListenerStream::new(listener).inspect_ok(move |socket| partition.track(socket));
            let server = tonic::transport::Server::builder()
                .add_service(service)
                .add_service(moves);
            server
                .serve_with_incoming_shutdown(incoming, async { drop(ended.await) })
                .await
                .unwrap();
        });
        self.running.insert(id, RunningNode { host, server, end });
    }

    /// Starts a node on another listener than the one that its peers dial.
    pub async fn start_on(&mut self, id: u64, listener: std::net::TcpListener) {
        self.listeners.insert(id, listener);
        self.start(id).await;
    }

    /// Adds a new node to the cluster and starts it.
    pub async fn join(&mut self, id: u64) {
        let any = *self.running.keys().next().unwrap();
        self.join_via(any, id).await;
    }

    /// Like `join`, sending the request through the node `of`.
    pub async fn join_via(&mut self, of: u64, id: u64) {
        let listener = listen_on_reserved_port(&mut self.reserved_ports);
        let grpc = listener.local_addr().unwrap().to_string();
        let node = Node {
            id: NodeId(id),
            zone: format!("zone-{id}"),
            region: "here".into(),
            weight: 1,
            grpc,
            http: String::new(),
            trunk: String::new(),
        };
        let plan = commit_change(&self.running[&of].host, MapChange::Join(node.clone()), None).await;
        self.joined
            .insert(id, (node, plan.map.rebalance.meta_learners[&NodeId(id)]));
        self.listeners.insert(id, listener);
        self.start(id).await;
    }

    /// Commits a cluster map change through any running node.
    pub async fn change_map(&self, change: MapChange) -> Plan {
        let host = &self.running.values().next().unwrap().host;
        commit_change(host, change, None).await
    }

    /// Fences a shard, as the first step of an unsafe recovery on `node` does. Unlike the recovery, this works while
    /// the shard still has a quorum.
    pub async fn fence_shard(&self, shard: ShardId, node: u64) {
        let change = MapChange::BeginRecovery {
            shard,
            node: NodeId(node),
            from: RecoverySource::Survivor,
        };
        commit_change(&self.running[&node].host, change, Some("two are gone")).await;
    }

    /// Waits until a shard has three replicas again and they agree.
    pub async fn wait_for_three_replicas(&self, shard: ShardId) {
        self.wait_until("the shard has three replicas again", |cluster| {
            let map = cluster.map();
            map.replicas_of(shard).len() == 3 && map.rebalance.moves.is_empty() && map.rebalance.target.is_empty()
        })
        .await;
        self.wait_for_agreement(shard).await;
    }

    /// The newest map that any running node knows.
    pub fn map(&self) -> Arc<ClusterMap> {
        let maps = self.running.values().map(|r| r.host.map().borrow().clone());
        maps.max_by_key(|map| map.rebalance.version).unwrap()
    }

    /// Stops a node without transferring its leaderships.
    pub async fn crash(&mut self, id: u64) {
        let running = self.running.remove(&id).unwrap();
        running.host.halt().await;
        running.close().await;
    }

    /// Shuts a node down gracefully.
    pub async fn stop(&mut self, id: u64) {
        let running = self.running.remove(&id).unwrap();
        running.host.shutdown().await;
        running.close().await;
    }

    /// Polls until the condition holds. On timeout, panics with the state of the cluster.
    pub async fn wait_until(&self, what: &str, mut condition: impl FnMut(&TestCluster) -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !condition(self) {
            assert!(
                Instant::now() < deadline,
                "timed out waiting until {what}: {:#?}\n{:?}\n{:?}",
                self.statuses(),
                self.map().rebalance,
                self.running
                    .values()
                    .map(|r| r.host.move_blockers())
                    .collect::<Vec<_>>()
            );
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub fn statuses(&self) -> Vec<(u64, Vec<GroupStatus>)> {
        self.running.iter().map(|(id, r)| (*id, r.host.status())).collect()
    }

    pub fn leader_of(&self, shard: ShardId) -> Option<u64> {
        let leads = |r: &RunningNode| {
            r.host
                .status()
                .iter()
                .any(|g| g.shard == shard && g.role == Role::Leader)
        };
        self.running.iter().find(|(_, r)| leads(r)).map(|(id, _)| *id)
    }

    /// Submits a command as an edge would: retries on every node with the same id until there is a verdict.
    pub async fn submit(&self, shard: ShardId, command: Command) -> Verdict {
        let deadline = Instant::now() + TIMEOUT;
        let mut last = None;
        while Instant::now() < deadline {
            for running in self.running.values() {
                let epoch = running.host.map().borrow().epoch;
                let reply = running.host.submit(shard, epoch, command.clone());
                match tokio::time::timeout(Duration::from_secs(2), reply).await {
                    Ok(Reply::Verdict(verdict)) => return verdict,
                    Ok(other) => last = Some(other),
                    Err(_) => {}
                }
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        panic!(
            "no verdict on {command:?}; the last reply was {last:?}; {:#?}",
            self.statuses()
        );
    }

    /// Ends the wait of the running nodes for the node `missing`, as an operator would, once `replicas` replicas wait.
    pub async fn stop_waiting_for(&self, missing: u64, replicas: usize) {
        let mut released = 0;
        self.wait_until("the restarted replicas wait", |cluster| {
            for running in cluster.running.values() {
                released += running.host.stop_waiting_for(&[NodeId(missing)]).len();
            }
            released >= replicas
        })
        .await;
    }

    /// Like `stop_waiting_for`, and keeps later restarts of the running nodes from waiting.
    pub async fn give_up(&self, missing: u64, replicas: usize) {
        self.stop_waiting_for(missing, replicas).await;
        for running in self.running.values() {
            running.host.give_up_node(NodeId(missing)).await.unwrap();
        }
    }

    /// Waits until every running node reports the same applied index and state digest for a shard.
    pub async fn wait_for_agreement(&self, shard: ShardId) {
        self.wait_until("replicas agree", |cluster| {
            let states: Vec<_> = cluster.running.values().map(|r| r.host.digest(shard)).collect();
            // A restarted replica of an idle shard agrees at once, but cannot replace another voter yet.
            let is_waiting = cluster.running.values().any(|r| !r.host.voter_waits().is_empty());
            !is_waiting && states.iter().all(|state| state.is_some() && *state == states[0])
        })
        .await;
    }
}

/// An operator's change request, with no precondition on the map version.
pub fn change_request(change: MapChange) -> ChangeRequest {
    ChangeRequest {
        max_cluster_version: raft_store::state::cluster_version::MAX_CLUSTER_VERSION,
        change,
        requester: "olga".into(),
        force: None,
        version: None,
        dry_run: false,
    }
}

async fn commit_change(host: &Host, change: MapChange, force: Option<&str>) -> Plan {
    let change_request = ChangeRequest {
        force: force.map(Into::into),
        ..change_request(change)
    };
    host.apply_change(change_request).await.unwrap()
}

pub fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

pub fn definition(duration_ms: u64) -> Definition {
    Definition {
        seller: id("seller"),
        title: "a lamp".into(),
        description: String::new(),
        relist_of: None,
        terms: Terms {
            increments: vec![(0, 100)],
            guests: true,
            ..Terms::new(Currency::parse("KRW").unwrap(), 1_000, duration_ms)
        },
    }
}

pub fn command(auction: &AuctionId, user: &str, command: &str, action: Action) -> Command {
    let rights = Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER);
    Command {
        auction: auction.clone(),
        actor: Actor { id: id(user), rights },
        id: Some(id(command)),
        first_sent: None,
        action,
    }
}

/// Creates and starts an auction.
pub async fn open_auction(cluster: &TestCluster, auction: &str, duration_ms: u64) -> (ShardId, AuctionId) {
    let auction = id(auction);
    let shard = placement::shard_of(auction.as_str(), cluster.shards);
    let create = command(
        &auction,
        "seller",
        "create",
        Action::Create(Box::new(definition(duration_ms))),
    );
    let verdict = cluster.submit(shard, create).await;
    assert_eq!(verdict.outcome, Ok(()), "create: {verdict:?}");
    let start = command(&auction, "seller", "start", Action::Start { schedule_version: None });
    let verdict = cluster.submit(shard, start).await;
    assert_eq!(verdict.outcome, Ok(()), "start: {verdict:?}");
    (shard, auction)
}

pub async fn bid(cluster: &TestCluster, shard: ShardId, auction: &AuctionId, n: u64) -> Verdict {
    let user = if n.is_multiple_of(2) { "ann" } else { "bob" };
    let bid = command(
        auction,
        user,
        &format!("bid-{n}"),
        Action::Bid {
            amount: 1_000 + 100 * n,
        },
    );
    cluster.submit(shard, bid).await
}
