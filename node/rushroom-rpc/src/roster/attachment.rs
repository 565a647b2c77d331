//! A stateless node's side of the roster: one stream to a near shard node, replaced when it fails.
//!
//! The last view stays in use meanwhile. It is only a hint, because only a shard's leader accepts a command.
//!
//! Each view passes on the shard node's contact lease, which decides this node's readiness. A stream that stops renewing
//! the lease is replaced early enough that the failure of one shard node does not let it expire.

use super::convert::{decode_leaders, decode_member, encode_report};
use super::distance::ShardNodes;
use super::table::Report;
use super::{Leaders, LocalMember, REPORT_INTERVAL, REPORT_TTL, VIEW_TIMEOUT, publish};
use crate::grpc::PeerPool;
use parking_lot::Mutex;
use placement::roster::{Member, Roster};
use placement::{ClusterMap, NodeId, NodeState};
use proto::cluster::v1::{self as pb, roster_client::RosterClient};
use raft_store::{CONTACT_LEASE, codec::ProtoCodec as _};
use rushroom_tls as tls;
use rushroom_tls::Tls;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status, Streaming};

/// Timeout for TCP, TLS and the server's first frame: three round trips of 300 ms, and one retransmission.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// A stream lasts at least this long before it moves to a nearer node, which may turn out to have no quorum.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// Pause after every known address has failed.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// How long to wait for another process's entry to expire, in case this one replaces a crashed node.
const ID_WAIT: Duration = REPORT_TTL.saturating_add(Duration::from_secs(2));
/// How long a node without a view still counts as admitted to the roster.
const DETACHED_GRACE: Duration = Duration::from_secs(10);
/// A stream is replaced after this much silence, or when it offers a shorter lease than this.
const RENEWAL_TIMEOUT: Duration = CONTACT_LEASE.checked_div(2).unwrap();
/// An older map is adopted only if an up-to-date node keeps serving it for this long, as it does after a restore.
const OLDER_MAP_DELAY: Duration = Duration::from_secs(5);
const LEAVE_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum size of a view, enough for a full roster and the largest map.
const VIEW_BYTES_MAX: usize = 32 << 20;

/// The state of the contact with the cluster.
#[derive(Default)]
struct Contact {
    /// The shard node that sent the latest view, and when.
    last_view: Option<(NodeId, Instant)>,
    /// The end of the contact lease.
    lease_until: Option<Instant>,
    /// Why the latest attempt at each address failed, unless a view has renewed the lease since.
    problems: BTreeMap<String, String>,
}

/// Why a stream ended without an error.
enum StreamEnd {
    Closed,
    /// A much nearer shard node is alive.
    NearerNode,
}

/// The views of one stream, applied in order.
#[derive(Default)]
struct StreamView {
    map: Arc<ClusterMap>,
    members: BTreeMap<NodeId, Member>,
    /// Since when the stream's map has been older than the one in use.
    older_since: Option<Instant>,
}

pub struct Attachment {
    own: LocalMember,
    /// The addresses in `cluster.join`.
    seeds: Vec<String>,
    tls: Option<Tls>,
    instance: u64,
    sequence: AtomicU64,
    is_leaving: AtomicBool,
    /// Set when `run` ends: the node has left, or why the cluster refused it.
    outcome: watch::Sender<Option<Result<(), String>>>,
    contact: Mutex<Contact>,
    map: watch::Sender<Arc<ClusterMap>>,
    roster: watch::Sender<Arc<Roster>>,
    leaders: watch::Sender<Leaders>,
}

impl Attachment {
    /// The map is empty until `run` receives the first view.
    pub fn new(own: LocalMember, seeds: Vec<String>, tls: Option<Tls>) -> Arc<Attachment> {
        let roster = Roster::new(&ClusterMap::default(), [own.get()]);
        Arc::new(Attachment {
            own,
            seeds,
            tls,
            instance: rand::random(),
            sequence: AtomicU64::new(0),
            is_leaving: AtomicBool::new(false),
            outcome: watch::Sender::new(None),
            contact: Mutex::default(),
            map: watch::Sender::new(Arc::default()),
            roster: watch::Sender::new(Arc::new(roster)),
            leaders: watch::Sender::new(Leaders::new()),
        })
    }

    pub fn map(&self) -> watch::Receiver<Arc<ClusterMap>> {
        self.map.subscribe()
    }

    pub fn roster(&self) -> watch::Receiver<Arc<Roster>> {
        self.roster.subscribe()
    }

    pub fn leaders(&self) -> watch::Receiver<Leaders> {
        self.leaders.subscribe()
    }

    /// The shard node that sent the latest view.
    pub fn shard_node(&self) -> Option<NodeId> {
        self.contact.lock().last_view.map(|(node, _)| node)
    }

    /// For how much longer this node counts as in contact with the majority of its cluster.
    pub fn contact_lease(&self) -> Duration {
        let until = self.contact.lock().lease_until;
        until.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
    }

    /// Whether a view has arrived recently.
    pub(crate) fn is_attached(&self) -> bool {
        let last_view = self.contact.lock().last_view;
        last_view.is_some_and(|(_, at)| at.elapsed() < DETACHED_GRACE)
    }

    /// Keeps a stream open until `leave` is called or the cluster refuses this node.
    #[erased::boxed]
    pub async fn run(self: Arc<Self>, peers: Arc<PeerPool>) {
        let outcome = self.stay_attached(&peers).await;
        self.outcome.send_replace(Some(outcome));
    }

    /// Resolves with the reason if the cluster refuses this node.
    #[erased::boxed]
    pub async fn refused(&self) -> String {
        let mut outcome = self.outcome.subscribe();
        let refusal = outcome.wait_for(|outcome| matches!(outcome, Some(Err(_)))).await;
        refusal
            .ok()
            .and_then(|outcome| outcome.clone()?.err())
            .unwrap_or_default()
    }

    /// Removes this node from the roster. If no shard node responds at once, its entry expires instead.
    #[erased::boxed]
    pub async fn leave(&self) {
        self.is_leaving.store(true, Ordering::Relaxed);
        self.own.0.send_modify(|_| {});
        let mut outcome = self.outcome.subscribe();
        let _ = timeout(LEAVE_TIMEOUT, outcome.wait_for(Option::is_some)).await;
    }

    async fn stay_attached(&self, peers: &PeerPool) -> Result<(), String> {
        // When the id was first found in use, and the latest view at that time.
        let mut conflict: Option<(Instant, Option<(NodeId, Instant)>)> = None;
        let mut last_failed = None;
        'rounds: loop {
            let mut addresses = self.addresses();
            self.shard_nodes(peers).sort(&mut addresses, last_failed.as_deref());
            for address in &addresses {
                let began = Instant::now();
                let ended = self.follow(address, peers).await;
                if self.is_leaving.load(Ordering::Relaxed) {
                    return Ok(());
                }
                let status = match ended {
                    Ok(StreamEnd::NearerNode) => {
                        last_failed = None;
                        continue 'rounds;
                    }
                    Ok(StreamEnd::Closed) => Status::unavailable("the stream ended"),
                    Err(status) => status,
                };
                let last_view = self.contact.lock().last_view;
                conflict = conflict.filter(|(_, view)| *view == last_view);
                let is_final = match status.code() {
                    Code::InvalidArgument => true,
                    Code::AlreadyExists => conflict.get_or_insert((Instant::now(), last_view)).0.elapsed() > ID_WAIT,
                    _ => false,
                };
                if is_final {
                    return Err(format!("the cluster refused this node: {}", status.message()));
                }
                self.log_problem(address, status.message());
                if began.elapsed() >= SETTLE_TIME {
                    // The order is outdated: other nodes may have failed together with this one.
                    last_failed = Some(address.clone());
                    continue 'rounds;
                }
            }
            last_failed = addresses.pop();
            sleep(RETRY_DELAY).await;
        }
    }

    /// The seeds and all shard nodes, from a random start so that stateless nodes spread over them.
    fn addresses(&self) -> Vec<String> {
        let map = self.map.borrow().clone();
        let nodes = map.nodes.values();
        let active = nodes.filter(|node| map.node_state(node.id) != NodeState::Decommissioned);
        let unique: BTreeSet<&String> = active.map(|node| &node.grpc).chain(&self.seeds).collect();
        let mut addresses: Vec<String> = unique.into_iter().cloned().collect();
        let start = rand::random::<u32>() as usize % addresses.len().max(1);
        addresses.rotate_left(start);
        addresses
    }

    fn shard_nodes(&self, peers: &PeerPool) -> ShardNodes {
        let map = self.map.borrow().clone();
        ShardNodes::new(&map, &self.own.get(), |node| peers.is_alive(node))
    }

    /// Logs a failure unless it repeats the previous one at that address.
    fn log_problem(&self, address: &str, problem: &str) {
        let previous = self.contact.lock().problems.insert(address.into(), problem.into());
        if previous.as_deref() != Some(problem) {
            tracing::warn!(
                address,
                problem,
                "cannot follow the cluster through a shard node; will retry"
            );
        }
    }

    fn next_report(&self) -> pb::MemberReport {
        encode_report(&Report {
            member: self.own.get(),
            instance: self.instance,
            sequence: self.sequence.fetch_add(1, Ordering::Relaxed),
            is_admitted: self.is_attached(),
            has_left: self.is_leaving.load(Ordering::Relaxed),
            max_cluster_version: raft_store::state::cluster_version::MAX_CLUSTER_VERSION,
        })
    }

    /// Runs one stream until it ends.
    async fn follow(&self, address: &str, peers: &PeerPool) -> Result<StreamEnd, Status> {
        let (out, reports) = mpsc::channel(1);
        let send = async move {
            let mut entries = self.own.0.subscribe();
            loop {
                let report = self.next_report();
                let is_last = report.left;
                if out.send(report).await.is_err() || is_last {
                    break;
                }
                let _ = timeout(REPORT_INTERVAL, entries.changed()).await;
            }
            // The shard node then ends the response, which confirms the last report.
            drop(out);
            std::future::pending::<()>().await;
        };
        let receive = async {
            let opened = timeout(VIEW_TIMEOUT, self.open(address, peers, reports)).await;
            let views = opened.map_err(|_| Status::deadline_exceeded("the node does not respond"))??;
            self.receive_views(views, peers).await
        };
        tokio::select! {
            ended = receive => ended,
            () = send => Ok(StreamEnd::Closed),
        }
    }

    async fn connect(&self, address: &str, peers: &PeerPool) -> Result<Channel, Status> {
        // A new connection to a distant node would use up the rest of the contact lease.
        let distant = self.shard_nodes(peers).distant_node_at(address);
        if let Some(peer) = distant.and_then(|node| peers.get(node).ok()) {
            return Ok(peer.channel());
        }
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|_| Status::unavailable("the address is not HOST:PORT"))?
            .connect_timeout(CONNECT_TIMEOUT);
        let channel = tls::connect(self.tls.as_ref(), &endpoint).await;
        channel.map_err(|error| Status::unavailable(format!("{:#}", anyhow::Error::new(error))))
    }

    async fn open(
        &self,
        address: &str,
        peers: &PeerPool,
        reports: mpsc::Receiver<pb::MemberReport>,
    ) -> Result<Streaming<pb::ClusterView>, Status> {
        let channel = self.connect(address, peers).await?;
        let mut client = RosterClient::new(channel).max_decoding_message_size(VIEW_BYTES_MAX);
        Ok(client.attach(ReceiverStream::new(reports)).await?.into_inner())
    }

    async fn receive_views(
        &self,
        mut views: Streaming<pb::ClusterView>,
        peers: &PeerPool,
    ) -> Result<StreamEnd, Status> {
        let (mut stream, opened_at) = (StreamView::default(), Instant::now());
        let mut current_at = opened_at;
        loop {
            let next = timeout(RENEWAL_TIMEOUT, views.message()).await;
            let Some(view) = next.map_err(|_| Status::deadline_exceeded("the node does not respond"))?? else {
                return Ok(StreamEnd::Closed);
            };
            if view.current {
                current_at = Instant::now();
            }
            let (node, is_first, lease) = (NodeId(view.node), stream.map.nodes.is_empty(), offered_lease(&view));
            self.apply(&mut stream, view, lease)?;
            // Staying for a second view limits the reconnections while no shard node has a quorum.
            if lease < RENEWAL_TIMEOUT && !is_first {
                return Err(Status::unavailable("the node has no contact with a quorum of shard 0"));
            }
            if current_at.elapsed() > VIEW_TIMEOUT {
                return Err(Status::unavailable("the node has no contact with the meta leader"));
            }
            if opened_at.elapsed() >= SETTLE_TIME && self.shard_nodes(peers).has_much_nearer_than(node) {
                return Ok(StreamEnd::NearerNode);
            }
        }
    }

    fn apply(&self, stream: &mut StreamView, view: pb::ClusterView, lease: Duration) -> Result<(), Status> {
        let is_first = stream.map.nodes.is_empty();
        if let Some(map) = view.map {
            let map = ClusterMap::from_proto(map).map_err(|error| Status::internal(format!("bad map: {error}")))?;
            // The serving node may still run the release that this cluster is upgraded from.
            stream.map = raft_store::migration::mark_if_waiting(Arc::new(map));
        }
        let version = |map: &ClusterMap| (map.epoch, map.rebalance.version);
        let is_older = version(&stream.map) < version(&self.map.borrow());
        let since = stream.older_since.unwrap_or_else(Instant::now);
        stream.older_since = (is_older && view.current).then_some(since);
        if !is_older || (view.current && since.elapsed() > OLDER_MAP_DELAY) {
            publish(&self.map, stream.map.clone());
        }
        for id in view.removed {
            stream.members.remove(&NodeId(id));
        }
        let changed = view.changed.into_iter().map(decode_member);
        stream.members.extend(changed.map(|member| (member.id, member)));
        let members = stream.members.values().cloned().chain([self.own.get()]);
        let map = self.map.borrow().clone();
        publish(&self.roster, Arc::new(Roster::new(&map, members)));
        if let Some(leaders) = view.leaders {
            publish(&self.leaders, decode_leaders(leaders));
        }
        let (mut contact, now) = (self.contact.lock(), Instant::now());
        contact.last_view = Some((NodeId(view.node), now));
        contact.lease_until = contact.lease_until.max(Some(now + lease));
        if lease >= RENEWAL_TIMEOUT {
            contact.problems.clear();
            if is_first {
                tracing::info!(via = view.node, "following the cluster");
            }
        }
        Ok(())
    }
}

/// The lease that a view grants. It is capped, because this node's own link can fail right after the view.
fn offered_lease(view: &pb::ClusterView) -> Duration {
    Duration::from_millis(view.quorum_lease_ms().into()).min(CONTACT_LEASE)
}
