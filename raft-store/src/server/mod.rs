//! The Raft gRPC server: routes peers' requests to the local replicas. `transport::peers` is the client side.
//!
//! ```text
//!   Control stream --> one task per request, with bounded concurrency ------.
//!   Append stream  --> per group and session, in order, to stream_append ---+--> responses, batched into messages
//!   Snapshot       --> received in chunks, verified, then installed (`snapshot_receiver`)
//!   TreeSnapshot   --> the same, with requests for the missing blocks (`block_download`)
//!   Repair calls   --> the data that is corrupt on the caller (`repair`)
//!   Pulse stream   --> node heartbeats, in order, to `liveness`
//! ```
//!
//! Any request wakes a quiesced replica. A vote request is rejected for it if its leader's node is alive (see
//! `liveness`), and for any replica within its leader's lease (`group::stickiness`).
//!
//! A request names its target replica. A node with a different replica of that group, for example after a disk
//! replacement, rejects it. A vote cast under another replica's id could count twice.
//!
//! If the listener supplies the peer's identity (`PeerIdentity`), a replica's messages are accepted only from the node
//! that hosts it. A node therefore cannot vote, append or send heartbeats as another. The listener in `node` decides
//! who may connect. With or without that identity, only one process may speak for a node (`transport::processes`).

mod block_download;
mod error;
mod repair;
mod snapshot_receiver;
mod snapshot_stream;

use crate::{
    codec::raft_proto,
    group::{Group, GroupRegistry, participation::history, quiescence::LogComparison},
    liveness::NodeLiveness,
    transport::{connector::PeerIdentity, peers::PeerConnections, processes::NodeProcess},
    types::TypeConfig,
};
use error::RequestError;
use futures_util::{
    StreamExt,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use openraft::raft::{AppendError, AppendResult};
use parking_lot::Mutex;
use placement::NodeId;
use proto::raft::v1::{self as pb, raft_server::Raft, request, response};
use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// Maximum concurrent control requests per stream.
const CONTROL_MAX: usize = 256;
/// Capacity of each stream's response queue.
const RESPONSES_MAX: usize = 1024;
/// Capacity of each append session's request queue.
const SESSION_MAX: usize = 64;
/// Maximum responses per message.
const FRAME_RESPONSES: usize = 64;

/// The Raft gRPC service, mounted by `node`.
#[derive(Clone)]
pub struct RaftService {
    pub(crate) groups: GroupRegistry,
    pub(crate) liveness: Arc<NodeLiveness>,
    pub(crate) peers: Arc<PeerConnections>,
    pub(crate) positions: Arc<dyn PositionSource>,
}

/// The host's side of the RPCs that confirm a peer's restarted replicas.
pub(crate) trait PositionSource: Send + Sync + 'static {
    fn positions(&self, request: pb::PositionsRequest) -> BoxFuture<'static, Result<pb::PositionsReply, Status>>;
    fn record_data_loss(&self, node: NodeId);
}

/// A peer's stream of requests.
struct PeerRequests {
    identity: Option<PeerIdentity>,
    process: Option<NodeProcess>,
    peers: Arc<PeerConnections>,
    messages: Streaming<pb::Requests>,
}

impl PeerRequests {
    /// The next message. The stream ends once another process runs as the sender's node.
    async fn next(&mut self) -> Option<pb::Requests> {
        let message = self.messages.message().await.ok()?;
        message.filter(|_| !self.peers.processes.is_refused(self.process.as_ref()))
    }
}

impl RaftService {
    fn peer_requests(&self, request: Request<Streaming<pb::Requests>>) -> PeerRequests {
        PeerRequests {
            identity: peer_identity(&request),
            process: NodeProcess::from_headers(request.metadata()),
            peers: self.peers.clone(),
            messages: request.into_inner(),
        }
    }

    fn named_response<T>(&self, stream: T) -> Response<T> {
        let mut response = Response::new(stream);
        if let Some(process) = &self.peers.own_process {
            process.add_to(response.metadata_mut());
        }
        response
    }
}

type ResponseSender = mpsc::Sender<pb::Response>;

#[erased::boxed]
impl Raft for RaftService {
    type ControlStream = BoxStream<'static, Result<pb::Responses, Status>>;
    type AppendStream = BoxStream<'static, Result<pb::Responses, Status>>;
    type TreeSnapshotStream = ReceiverStream<Result<pb::TreeSnapshotResponse, Status>>;
    type ReadColdRecordStream = BoxStream<'static, Result<pb::ColdRecordPart, Status>>;

    async fn control(
        &self,
        requests: Request<Streaming<pb::Requests>>,
    ) -> Result<Response<Self::ControlStream>, Status> {
        let (responses, out) = response_channel(Arc::default());
        let work = control(self.clone(), self.peer_requests(requests), responses);
        erased::spawn(self.groups.closed.clone().run_until_cancelled_owned(work));
        Ok(self.named_response(out))
    }

    async fn append(&self, requests: Request<Streaming<pb::Requests>>) -> Result<Response<Self::AppendStream>, Status> {
        let is_batched = Arc::new(AtomicBool::new(false));
        let (responses, out) = response_channel(is_batched.clone());
        let work = append(self.groups.clone(), self.peer_requests(requests), responses, is_batched);
        erased::spawn(self.groups.closed.clone().run_until_cancelled_owned(work));
        Ok(self.named_response(out))
    }

    async fn snapshot(
        &self,
        chunks: Request<Streaming<pb::SnapshotChunk>>,
    ) -> Result<Response<pb::SnapshotReply>, Status> {
        let peer = peer_identity(&chunks);
        let reply = snapshot_receiver::install(&self.groups, peer, chunks.into_inner(), None).await?;
        Ok(Response::new(reply))
    }

    async fn tree_snapshot(
        &self,
        chunks: Request<Streaming<pb::SnapshotChunk>>,
    ) -> Result<Response<Self::TreeSnapshotStream>, Status> {
        let peer = peer_identity(&chunks);
        let groups = self.groups.clone();
        let (responses, out) = mpsc::channel(block_tree::sync::REQUEST_WINDOW);
        tokio::spawn(async move {
            let result = snapshot_receiver::install(&groups, peer, chunks.into_inner(), Some(&responses)).await;
            let last = result.map(|reply| pb::TreeSnapshotResponse {
                body: Some(pb::tree_snapshot_response::Body::Installed(reply)),
            });
            // A sender that has disconnected retries, and learns the result then.
            let _ = responses.send(last).await;
        });
        Ok(Response::new(ReceiverStream::new(out)))
    }

    async fn snapshot_have(&self, head: Request<pb::SnapshotHead>) -> Result<Response<pb::SnapshotProgress>, Status> {
        let peer = peer_identity(&head);
        let progress = snapshot_receiver::received(&self.groups, peer, &head.into_inner()).await?;
        Ok(Response::new(progress))
    }

    async fn get_positions(
        &self,
        request: Request<pb::PositionsRequest>,
    ) -> Result<Response<pb::PositionsReply>, Status> {
        check_sender(peer_identity(&request), request.get_ref().node)?;
        self.positions.positions(request.into_inner()).await.map(Response::new)
    }

    async fn report_data_loss(&self, report: Request<pb::DataLossReport>) -> Result<Response<pb::Blank>, Status> {
        check_sender(peer_identity(&report), report.get_ref().node)?;
        self.positions.record_data_loss(NodeId(report.get_ref().node));
        Ok(Response::new(pb::Blank {}))
    }

    async fn check_history(&self, request: Request<pb::HistoryRequest>) -> Result<Response<pb::HistoryReply>, Status> {
        let request = request.into_inner();
        let group = self.groups.find(request.group, request.to)?;
        history::serve(&group, request).await.map(Response::new)
    }

    async fn read_range(&self, request: Request<pb::RangeRequest>) -> Result<Response<pb::RangePage>, Status> {
        repair::read_range(&self.groups, request.into_inner())
            .await
            .map(Response::new)
    }

    async fn read_cold_record(
        &self,
        request: Request<pb::ColdRecordRequest>,
    ) -> Result<Response<Self::ReadColdRecordStream>, Status> {
        repair::read_cold_record(&self.groups, request.into_inner())
            .await
            .map(Response::new)
    }

    async fn request_snapshot(&self, request: Request<pb::SnapshotRequest>) -> Result<Response<pb::Blank>, Status> {
        let group = self.groups.find(request.get_ref().group, request.get_ref().to)?;
        let caller = group.node_of(request.get_ref().from);
        check_sender(peer_identity(&request), caller.map_or(0, |node| node.0))?;
        repair::send_snapshot(&group, request.into_inner()).await?;
        Ok(Response::new(pb::Blank {}))
    }

    async fn pulse(
        &self,
        request: Request<Streaming<pb::NodeHeartbeat>>,
    ) -> Result<Response<pb::HeartbeatStreamEnd>, Status> {
        let peer = peer_identity(&request);
        let address = NodeProcess::from_headers(request.metadata()).and_then(|process| process.address);
        let mut heartbeats = request.into_inner();
        let work = async {
            let mut stream_guard: Option<HeartbeatStreamGuard> = None;
            while let Some(heartbeat) = heartbeats.message().await? {
                let node = NodeId(heartbeat.node);
                check_sender(peer, heartbeat.node)?;
                self.groups.check_fence().map_err(Status::from)?;
                let process = NodeProcess {
                    node,
                    incarnation: heartbeat.incarnation,
                    address: address.clone(),
                };
                self.liveness.accept_process(&process).map_err(Status::from)?;
                self.liveness.handle_heartbeat(heartbeat);
                if stream_guard.as_ref().is_none_or(|stream_guard| stream_guard.1 != node) {
                    self.liveness.stream_opened(node);
                    stream_guard = Some(HeartbeatStreamGuard(&self.liveness, node));
                }
            }
            Ok(Response::new(pb::HeartbeatStreamEnd {}))
        };
        let done = self.groups.closed.run_until_cancelled(work).await;
        done.unwrap_or_else(|| Err(Status::unavailable("this node is stopping")))
    }
}

/// Guard for an open heartbeat stream. Dropping it notifies the failure detector.
struct HeartbeatStreamGuard<'a>(&'a NodeLiveness, NodeId);

impl Drop for HeartbeatStreamGuard<'_> {
    fn drop(&mut self) {
        self.0.stream_closed(self.1);
    }
}

fn peer_identity<T>(request: &Request<T>) -> Option<PeerIdentity> {
    request.extensions().get::<PeerIdentity>().copied()
}

fn check_sender(peer: Option<PeerIdentity>, sender: u64) -> Result<(), Status> {
    if peer.is_some_and(|PeerIdentity(node)| node.0 != sender) {
        return Err(Status::permission_denied(
            "[not_yours] a node can only speak for itself",
        ));
    }
    Ok(())
}

/// A queue of responses, and the stream that sends them in batches. `is_batched` says whether the last message had
/// several requests.
fn response_channel(
    is_batched: Arc<AtomicBool>,
) -> (ResponseSender, BoxStream<'static, Result<pb::Responses, Status>>) {
    let (tx, rx) = mpsc::channel::<pb::Response>(RESPONSES_MAX);
    let out = stream::unfold((rx, is_batched), |(mut rx, is_batched)| async move {
        let mut responses = vec![rx.recv().await?];
        if is_batched.load(Ordering::Relaxed) {
            // The same fsync has probably completed the other groups' requests, whose tasks are runnable.
            tokio::task::yield_now().await;
        }
        while responses.len() < FRAME_RESPONSES
            && let Ok(response) = rx.try_recv()
        {
            responses.push(response);
        }
        #[cfg(feature = "sim")]
        crate::testing::count_io(|io| io.messages += 1);
        Some((Ok::<_, Status>(pb::Responses { responses }), (rx, is_batched)))
    });
    (tx, out.fuse().boxed())
}

async fn control(service: RaftService, mut requests: PeerRequests, responses: ResponseSender) {
    let permits = Arc::new(Semaphore::new(CONTROL_MAX));
    let peer = requests.identity;
    while let Some(message) = requests.next().await {
        #[cfg(feature = "sim")]
        crate::testing::count_io(|io| io.messages += 1);
        for request in message.requests {
            let Ok(permit) = permits.clone().acquire_owned().await else {
                return;
            };
            let (service, responses) = (service.clone(), responses.clone());
            tokio::spawn(async move {
                let call = request.call;
                let body = serve(&service, peer, request)
                    .await
                    .unwrap_or_else(RequestError::into_response);
                // The send fails only if the peer has disconnected.
                let _ = responses.send(pb::Response { call, body: Some(body) }).await;
                drop(permit);
            });
        }
    }
}

async fn serve(
    service: &RaftService,
    peer: Option<PeerIdentity>,
    request: pb::Request,
) -> Result<response::Body, RequestError> {
    let group = service.groups.find(request.group, request.to)?;
    service.groups.authorize(peer, &group, vote_of(request.body.as_ref()))?;
    let raft = &group.raft;
    wake_or_reject(service, &group, request.body.as_ref())?;
    Ok(match request.body.ok_or(RequestError::NoBody)? {
        request::Body::Vote(vote) => {
            let is_transfer = vote.leadership_transfer;
            let vote = raft_proto::vote_request_from(vote)?;
            let last = vote.last_log_id;
            group.check_candidate(last)?;
            let response = if is_transfer {
                group.vote_in_transfer(vote).await.map_err(RequestError::raft)?
            } else if let Some(rejection) = group.reject_within_lease().await {
                rejection
            } else {
                raft.vote(vote).await.map_err(RequestError::raft)?
            };
            if response.vote_granted {
                group.quiescence.reset_election_timer();
            } else if last < response.last_log_id {
                // The candidate's log is shorter, so this replica should campaign.
                group.quiescence.set_log_comparison(LogComparison::Longer);
                service.liveness.tick_now();
            }
            response::Body::Vote(raft_proto::vote_response_to(&response))
        }
        request::Body::PreVote(vote) => {
            let vote = raft_proto::vote_request_from(vote)?;
            let last = vote.last_log_id;
            group.check_candidate(last)?;
            let response = match group.reject_within_lease().await {
                Some(rejection) => rejection,
                None => raft.pre_vote(vote).await.map_err(RequestError::raft)?,
            };
            // At a distance the logs usually differ, and waiting for this replica's turn would take two round trips.
            // A stalled replica's turn is later still.
            if last < response.last_log_id && (group.member_allowance_ms() > 0 || group.is_stalled()) {
                group.quiescence.set_log_comparison(LogComparison::Longer);
            }
            response::Body::PreVote(raft_proto::vote_response_to(&response))
        }
        request::Body::Append(append) => {
            check_append(&group, &append)?;
            let append = raft_proto::append_from(append)?;
            group.leader_contact.record(append.vote);
            group.prefetch_appended(&append.entries);
            let result = raft.append_entries(append).await.map_err(RequestError::raft)?;
            note_leader_contact(&group, &result);
            response::Body::Append(raft_proto::appended_to(&result))
        }
        request::Body::Transfer(transfer) => {
            if transfer.to == group.id {
                group.check_candidate(group.log.last_log_id())?;
            }
            let transfer = raft_proto::transfer_from(transfer)?;
            let transfer = group.without_met_condition(transfer);
            let response = tokio::time::timeout(group.lease(), raft.handle_transfer_leader(transfer))
                .await
                .map_err(|_| RequestError::BehindLeader)?
                .map_err(RequestError::raft)?;
            response::Body::Transfer(raft_proto::transferred_to(&response))
        }
    })
}

/// Checks that the replica may follow the sender of an append. A malformed id fails later, when the request is decoded.
fn check_append(group: &Arc<Group>, append: &pb::AppendRequest) -> Result<(), RequestError> {
    let entries = append.entries.iter().map(|entry| entry.log_id);
    let ids = entries.chain([append.prev_log_id, append.leader_commit]);
    let ids = ids.filter_map(|id| raft_proto::log_id_from(id?).ok());
    Ok(group.check_leader(&raft_proto::vote_from(append.vote)?, ids)?)
}

/// The vote in a request, which identifies the sending replica.
fn vote_of(body: Option<&request::Body>) -> Option<&pb::Vote> {
    match body? {
        request::Body::Vote(vote) | request::Body::PreVote(vote) => vote.vote.as_ref(),
        request::Body::Append(append) => append.vote.as_ref(),
        request::Body::Transfer(transfer) => transfer.from_leader.as_ref(),
    }
}

/// Wakes the group, or rejects the request before it reaches openraft.
fn wake_or_reject(service: &RaftService, group: &Arc<Group>, body: Option<&request::Body>) -> Result<(), RequestError> {
    match body {
        Some(request::Body::Vote(vote) | request::Body::PreVote(vote)) if !vote.leadership_transfer => {
            if service.liveness.rejects_vote(group) {
                return Err(RequestError::LeaderAlive);
            }
        }
        // A replica that is shutting down must not accept a leadership transfer.
        Some(request::Body::Transfer(transfer)) if transfer.to == group.id && service.liveness.is_leaving() => {
            return Err(RequestError::ShuttingDown);
        }
        Some(request::Body::Transfer(transfer))
            if transfer.to == group.id && (group.is_stalled() || !service.liveness.is_healthy()) =>
        {
            return Err(RequestError::Unhealthy);
        }
        // A message from the leader, or a campaign that it requested.
        _ => {
            group.quiescence.wake_with_live_leader();
        }
    }
    Ok(())
}

/// Resets the election timer, unless the append came from a stale leader.
fn note_leader_contact(group: &Group, result: &AppendResult<TypeConfig>) {
    if !matches!(result, Err(AppendError::HigherVote(_))) {
        group.quiescence.reset_election_timer();
    }
}

/// One group's session of pipelined appends.
struct AppendSession {
    number: u64,
    requests: mpsc::Sender<(u64, pb::AppendRequest)>,
    group: Arc<Group>,
    /// The sender's vote. Authorization is repeated when it changes.
    vote: Option<pb::Vote>,
}

async fn append(
    groups: GroupRegistry,
    mut requests: PeerRequests,
    responses: ResponseSender,
    is_batched: Arc<AtomicBool>,
) {
    let mut sessions: HashMap<u32, AppendSession> = HashMap::new();
    let peer = requests.identity;
    while let Some(message) = requests.next().await {
        #[cfg(feature = "sim")]
        crate::testing::count_io(|io| {
            io.messages += 1;
            io.appends += message.requests.len() as u64;
        });
        is_batched.store(message.requests.len() > 1, Ordering::Relaxed);
        for request in message.requests {
            let (call, group) = (request.call, request.group);
            if let Err(reason) = dispatch_append(&groups, peer, &mut sessions, request, &responses).await
                && responses
                    .send(pb::Response {
                        call,
                        body: Some(reason.into_response()),
                    })
                    .await
                    .is_err()
            {
                tracing::debug!(group, "the peer's append stream has ended");
                return;
            }
        }
    }
}

async fn dispatch_append(
    groups: &GroupRegistry,
    peer: Option<PeerIdentity>,
    sessions: &mut HashMap<u32, AppendSession>,
    request: pb::Request,
    responses: &ResponseSender,
) -> Result<(), RequestError> {
    let Some(request::Body::Append(append)) = request.body else {
        return Err(RequestError::NotAppend);
    };
    let is_current = sessions
        .get(&request.group)
        .is_some_and(|session| session.number == append.session && session.vote == append.vote);
    if !is_current {
        let group = groups.find(request.group, request.to)?;
        groups.authorize(peer, &group, append.vote.as_ref())?;
        let (tx, rx) = mpsc::channel(SESSION_MAX);
        // Replacing the old session closes its channel, so it ends after responding to its queued requests.
        sessions.insert(
            request.group,
            AppendSession {
                number: append.session,
                requests: tx,
                group: group.clone(),
                vote: append.vote,
            },
        );
        erased::spawn(run_session(group, rx, responses.clone()));
    }
    match sessions.get(&request.group) {
        Some(session) => {
            check_append(&session.group, &append)?;
            session.group.quiescence.wake_with_live_leader();
            let sent = session.requests.send((request.call, append)).await;
            sent.map_err(|_| RequestError::SessionEnded)
        }
        None => Err(RequestError::SessionEnded),
    }
}

async fn run_session(group: Arc<Group>, requests: mpsc::Receiver<(u64, pb::AppendRequest)>, responses: ResponseSender) {
    let calls: Arc<Mutex<VecDeque<u64>>> = Arc::default();
    let input = ReceiverStream::new(requests).map({
        let (calls, group) = (calls.clone(), group.clone());
        move |(call, append)| {
            calls.lock().push_back(call);
            raft_proto::append_from(append).inspect(|append| group.leader_contact.record(append.vote))
        }
    });
    // A malformed request ends the session, because later ones must not be applied over the gap.
    let input = input
        .take_while(|request| std::future::ready(request.is_ok()))
        .filter_map(|r| std::future::ready(r.ok()));
    let stopping = || group.stopping.clone().cancelled_owned();
    let results = group.raft.stream_append(input.take_until(stopping()));
    let mut results = std::pin::pin!(results.take_until(stopping()));
    while let Some(result) = results.next().await {
        let Some(call) = calls.lock().pop_front() else { break };
        let body = match result {
            Ok(result) => {
                note_leader_contact(&group, &result);
                response::Body::Append(pb::AppendResponse {
                    has_no_feeds: group.replica.feed.channel_count() == 0,
                    ..raft_proto::appended_to(&result)
                })
            }
            Err(fatal) => response::Body::Refused(fatal.to_string()),
        };
        if responses.send(pb::Response { call, body: Some(body) }).await.is_err() {
            return;
        }
    }
    let left: Vec<u64> = calls.lock().drain(..).collect();
    for call in left {
        let body = Some(RequestError::SessionEnded.into_response());
        if responses.send(pb::Response { call, body }).await.is_err() {
            return;
        }
    }
}
