//! openraft's network layer: the Raft RPC client, on top of the shared streams in `transport::peers` and the encoding
//! in `codec::raft_proto`.
//!
//! Appends are pipelined, with up to `append_window` in flight. Responses arrive in request order, because one stream
//! carries them and the follower's `stream_append` keeps the order. Each pipeline is a numbered *session*, so that the
//! follower does not mix in late requests of an older one.
//!
//! openraft announces each commit at once in an empty append. Under load the next entry follows closely with the same
//! commit index. So an empty append is delayed by `COMMIT_NOTIFY_DELAY`, and dropped if an entry comes first. That
//! halves the requests, responses and group wake-ups on three nodes. It waits longer if no reader on the follower needs
//! the entries yet (`state::commit_urgency`).
//!
//! `snapshot_sender` sends snapshots.
//!
//! Every transport error maps to `Unreachable`, which makes openraft back off. In particular, a pre-vote that cannot be
//! delivered is not granted.

mod snapshot_sender;

use crate::{
    codec::{DecodeError, raft_proto},
    group::{
        quiescence::{LogComparison, Quiescence},
        vote_log_hints::VoteLogHints,
    },
    metrics,
    state::{
        commit_urgency::{CommitUrgency, Urgency},
        machine::{AppliedReplica, StoredSnapshot},
    },
    storage::{cold::ColdStore, log_store::divergence::DIVERGED_CODE},
    transport::peers::{CallError, PeerConnections, PendingCall, TrafficClass},
    types::{LogId, ReplicaNode, TypeConfig, Vote},
};
use futures_util::{Stream, StreamExt, stream};
use openraft::{
    OptionalSend, RaftNetworkFactory,
    base::{BoxFuture, BoxStream},
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::{Backoff, RPCOption, RaftNetworkV2},
    raft::{
        AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
        VoteRequest, VoteResponse,
    },
    type_config::alias::SnapshotOf,
};
use placement::NodeId;
use proto::raft::v1::{request, response};
use std::{
    collections::VecDeque,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::Instant;

/// How long a commit notification waits to piggyback on an entry. Without one, a follower's feed lags by this much.
const COMMIT_NOTIFY_DELAY: Duration = Duration::from_millis(2);
/// The same for a batch of bids, if the follower has no feed. A saturated node's next round comes first.
const UNWATCHED_NOTIFY_DELAY: Duration = Duration::from_millis(40);
/// The same for a tick without a visible effect. The next tick normally comes first.
const TICK_NOTIFY_DELAY: Duration = Duration::from_millis(200);

/// Creates the clients from one group to its other replicas.
#[derive(Clone)]
pub(crate) struct GroupNetwork {
    pub(crate) peers: Arc<PeerConnections>,
    pub(crate) group: u32,
    /// Every outgoing message wakes the group.
    pub(crate) quiescence: Arc<Quiescence>,
    /// Cold records, which are sent along with a snapshot because it does not contain them.
    pub(crate) cold: Arc<ColdStore>,
    /// Takes the report of a damaged block that a snapshot transfer finds.
    pub(crate) replica: Weak<AppliedReplica>,
    /// Log positions from granted votes.
    pub(crate) vote_hints: Arc<VoteLogHints>,
    pub(crate) commit_urgency: Arc<CommitUrgency>,
}

impl GroupNetwork {
    fn client(&self, target: u64, member: &ReplicaNode, class: TrafficClass) -> ReplicaClient {
        ReplicaClient {
            peers: self.peers.clone(),
            group: self.group,
            quiescence: self.quiescence.clone(),
            cold: self.cold.clone(),
            replica: self.replica.clone(),
            vote_hints: self.vote_hints.clone(),
            commit_urgency: self.commit_urgency.clone(),
            target,
            node: member.node(),
            class,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for GroupNetwork {
    type Network = ReplicaClient;

    async fn new_client(&mut self, target: u64, node: &ReplicaNode) -> ReplicaClient {
        self.client(target, node, TrafficClass::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &ReplicaNode) -> ReplicaClient {
        self.client(target, node, TrafficClass::Control)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &ReplicaNode) -> ReplicaClient {
        self.client(target, node, TrafficClass::Snapshot)
    }
}

/// The RPC client for one remote replica.
pub(crate) struct ReplicaClient {
    peers: Arc<PeerConnections>,
    group: u32,
    quiescence: Arc<Quiescence>,
    cold: Arc<ColdStore>,
    replica: Weak<AppliedReplica>,
    vote_hints: Arc<VoteLogHints>,
    commit_urgency: Arc<CommitUrgency>,
    target: u64,
    node: NodeId,
    class: TrafficClass,
}

type RpcResult<T> = Result<T, RPCError<TypeConfig>>;

fn unreachable(error: impl ToString) -> Unreachable<TypeConfig> {
    Unreachable::from_string(error)
}

fn decode_error(error: DecodeError) -> RPCError<TypeConfig> {
    unreachable(error).into()
}

fn unexpected_response() -> RPCError<TypeConfig> {
    unreachable("the response does not match the request").into()
}

impl From<CallError> for RPCError<TypeConfig> {
    fn from(error: CallError) -> Self {
        unreachable(error).into()
    }
}

/// The next append session number, shared by all groups.
static SESSION: AtomicU64 = AtomicU64::new(1);

impl ReplicaClient {
    /// Wakes the group, unless the message is for a lost node. openraft keeps retrying a replica that lacks entries,
    /// which would prevent quiescence until that node returns.
    fn wake_group(&self) {
        if !self.peers.is_lost(self.node) {
            self.quiescence.wake();
        }
    }

    fn start_call(&self, class: TrafficClass, body: request::Body, ttl: Duration) -> Result<PendingCall, CallError> {
        self.wake_group();
        self.peers.call(self.node, class, self.group, self.target, body, ttl)
    }

    fn append_window(&self) -> usize {
        self.peers.options().append_window + self.peers.round_trips.allowance_ms(self.node) as usize
    }

    async fn control(&self, body: request::Body) -> Result<response::Body, CallError> {
        self.start_call(TrafficClass::Control, body, self.peers.options().rpc_timeout)?
            .response()
            .await
    }

    /// Records how the logs compare, from a rejected vote.
    fn record_log_comparison(&self, sent_request: &VoteRequest<TypeConfig>, response: &VoteResponse<TypeConfig>) {
        if response.vote_granted {
            return;
        }
        if response.last_log_id > sent_request.last_log_id {
            self.quiescence.set_log_comparison(LogComparison::Shorter);
        } else if response.last_log_id < sent_request.last_log_id
            && response.vote.leader_id.term >= sent_request.vote.leader_id.term
        {
            // The rejection is due to a vote for a candidate that cannot win, not to a leader lease.
            self.quiescence.set_log_comparison(LogComparison::Longer);
            self.peers.ticker_wakeup().notify_one();
        }
    }

    /// The request's last entry, if the peer's vote showed that it has them all. This short-circuits a new leader's
    /// probes.
    fn known_match(&self, request: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
        self.vote_hints.last_known(self.target, request, Instant::now())
    }
}

impl RaftNetworkV2<TypeConfig> for ReplicaClient {
    type SnapshotData = StoredSnapshot;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> RpcResult<AppendResult<TypeConfig>> {
        let body = request::Body::Append(raft_proto::append_to(&rpc, 0));
        let answer = self
            .start_call(self.class, body, self.peers.options().heartbeat_timeout())?
            .response()
            .await;
        // A delayed heartbeat can arrive after a later quiesce request, and wake the follower. If the leader stayed
        // quiesced, that follower would campaign.
        self.wake_group();
        decode_append_response(answer)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, RpcResult<BoxStream<'s, RpcResult<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        if self.class == TrafficClass::Control {
            // Heartbeats are not pipelined.
            return openraft::network::stream_append_sequential(self, input, option);
        }
        let pipeline = Pipeline {
            session: SESSION.fetch_add(1, Ordering::Relaxed),
            client: self,
            input: Some(input),
            in_flight: VecDeque::new(),
            delayed: DelayedCommit::default(),
        };
        let responses = stream::unfold(Some(pipeline), |pipeline| async move {
            let mut pipeline = pipeline?;
            let answer = pipeline.next().await?;
            // After an error or a conflict, openraft starts a new session.
            let continues = matches!(answer, Ok(Ok(_)));
            Some((answer, continues.then_some(pipeline)))
        });
        let responses: BoxStream<'s, _> = responses.boxed();
        Box::pin(async move { Ok(responses) })
    }

    async fn vote(&mut self, rpc: VoteRequest<TypeConfig>, _option: RPCOption) -> RpcResult<VoteResponse<TypeConfig>> {
        match self
            .control(request::Body::Vote(raft_proto::vote_request_to(&rpc)))
            .await?
        {
            response::Body::Vote(response) => {
                let response = raft_proto::vote_response_from(response).map_err(decode_error)?;
                self.record_log_comparison(&rpc, &response);
                // A probe that was sent before this vote arrived takes a round trip, and the next one needs the hint.
                let round_trip = Duration::from_millis(self.peers.round_trips.allowance_ms(self.node));
                let needed_at = Instant::now() + round_trip;
                self.vote_hints.record(self.target, &rpc, &response, needed_at);
                Ok(response)
            }
            _ => Err(unexpected_response()),
        }
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> RpcResult<VoteResponse<TypeConfig>> {
        match self
            .control(request::Body::PreVote(raft_proto::vote_request_to(&rpc)))
            .await?
        {
            response::Body::PreVote(response) => raft_proto::vote_response_from(response).map_err(decode_error),
            _ => Err(unexpected_response()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, StoredSnapshot>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sent = self.send_snapshot(vote, &snapshot.meta, snapshot.snapshot);
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = sent => match sent {
                Ok(vote) => Ok(SnapshotResponse::new(vote)),
                Err(error) => {
                    metrics::snapshot_failed();
                    tracing::info!(group = self.group, node = self.node.0, %error, "a snapshot transfer was interrupted and will be retried");
                    Err(StreamingError::Unreachable(unreachable(error)))
                }
            },
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<TypeConfig>> {
        match self
            .control(request::Body::Transfer(raft_proto::transfer_to(&req)))
            .await?
        {
            response::Body::Transfer(response) => raft_proto::transferred_from(response).map_err(decode_error),
            _ => Err(unexpected_response()),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        let options = self.peers.options();
        // A longer backoff avoids offering a snapshot thirty times a second to a peer without space for it.
        let pause = match self.class {
            TrafficClass::Snapshot => options.snapshot_backoff,
            TrafficClass::Control | TrafficClass::Append => options.backoff,
        };
        Some(Backoff::new(std::iter::repeat(pause)))
    }
}

/// One session of pipelined appends.
struct Pipeline<'s, S> {
    client: &'s ReplicaClient,
    session: u64,
    /// `None` once the request stream has ended.
    input: Option<S>,
    in_flight: VecDeque<PendingCall>,
    delayed: DelayedCommit,
}

/// Holds back a session's commit notification (an empty append), in the hope that an entry replaces it.
#[derive(Default)]
struct DelayedCommit {
    held: Option<HeldNotification>,
    /// The commit index of the latest request that was sent.
    sent_commit: Option<u64>,
    /// The follower's latest response said that it has no feed.
    has_no_feeds: bool,
}

struct HeldNotification {
    request: AppendEntriesRequest<TypeConfig>,
    since: Instant,
    until: Instant,
}

impl DelayedCommit {
    /// Returns the request if it must be sent now, and otherwise holds it back.
    fn offer(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        now: Instant,
    ) -> Option<AppendEntriesRequest<TypeConfig>> {
        // The new request's commit index supersedes the held one.
        let older = self.held.take();
        if !request.entries.is_empty() {
            self.sent_commit = request.leader_commit.map(|id| id.index);
            return Some(request);
        }
        let soon = now + COMMIT_NOTIFY_DELAY;
        let (since, until) = older.map_or((now, soon), |older| (older.since, older.until.min(soon)));
        self.held = Some(HeldNotification { request, since, until });
        None
    }

    fn until(&self) -> Option<Instant> {
        self.held.as_ref().map(|held| held.until)
    }

    /// Returns the held notification at its deadline, or extends the deadline if the follower can wait. The leader has
    /// usually applied the entries by now, so their urgency is known.
    fn expire(&mut self, now: Instant, entries: &CommitUrgency) -> Option<AppendEntriesRequest<TypeConfig>> {
        let held = self.held.as_mut()?;
        let urgency = match (self.sent_commit, held.request.leader_commit) {
            (Some(sent), Some(commit)) if commit.index > sent => entries.between(sent, commit.index),
            // The request opens the session or probes the follower.
            _ => Urgency::AllReplicas,
        };
        let delay = match urgency {
            Urgency::NoReplicas => TICK_NOTIFY_DELAY,
            Urgency::Feeds if self.has_no_feeds => UNWATCHED_NOTIFY_DELAY,
            Urgency::Feeds | Urgency::AllReplicas => Duration::ZERO,
        };
        held.until = held.since + delay;
        if now < held.until { None } else { self.flush() }
    }

    fn flush(&mut self) -> Option<AppendEntriesRequest<TypeConfig>> {
        let request = self.held.take()?.request;
        self.sent_commit = request.leader_commit.map(|id| id.index);
        Some(request)
    }
}

impl<S> Pipeline<'_, S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin,
{
    /// Returns the next response in order, and sends requests while it waits.
    async fn next(&mut self) -> Option<RpcResult<AppendResult<TypeConfig>>> {
        loop {
            let Pipeline {
                client,
                input,
                in_flight,
                delayed,
                ..
            } = self;
            let more = input.is_some();
            let has_capacity = in_flight.len() < client.append_window();
            let until = delayed.until();
            let to_send = tokio::select! {
                biased;
                Some(answer) = oldest_response(in_flight) => {
                    in_flight.pop_front();
                    delayed.has_no_feeds = matches!(&answer, Ok(response::Body::Append(append)) if append.has_no_feeds);
                    return Some(decode_append_response(answer));
                }
                request = next_request(input), if has_capacity && more => match request {
                    Some(request) if in_flight.is_empty() && let Some(last) = client.known_match(&request) => {
                        return Some(Ok(Ok(Some(last))));
                    }
                    Some(request) => delayed.offer(request, Instant::now()),
                    None => {
                        self.input = None;
                        self.delayed.flush()
                    }
                },
                () = sleep_until(until), if until.is_some() => delayed.expire(Instant::now(), &client.commit_urgency),
                else => return None,
            };
            if let Some(Err(error)) = to_send.map(|request| self.send(&request)) {
                return Some(Err(error.into()));
            }
        }
    }

    fn send(&mut self, request: &AppendEntriesRequest<TypeConfig>) -> Result<(), CallError> {
        let body = request::Body::Append(raft_proto::append_to(request, self.session));
        let call = self
            .client
            .start_call(TrafficClass::Append, body, self.client.peers.options().append_timeout)?;
        self.in_flight.push_back(call);
        Ok(())
    }
}

async fn sleep_until(when: Option<Instant>) {
    match when {
        Some(when) => tokio::time::sleep_until(when).await,
        None => std::future::pending().await,
    }
}

/// The response to the oldest request, or `None` at once if none is in flight.
async fn oldest_response(in_flight: &mut VecDeque<PendingCall>) -> Option<Result<response::Body, CallError>> {
    Some(in_flight.front_mut()?.response().await)
}

async fn next_request<S: Stream + Unpin>(input: &mut Option<S>) -> Option<S::Item> {
    input.as_mut()?.next().await
}

fn decode_append_response(answer: Result<response::Body, CallError>) -> RpcResult<AppendResult<TypeConfig>> {
    if matches!(&answer, Err(CallError::Refused(reason)) if reason.starts_with(DIVERGED_CODE)) {
        metrics::diverged_replica();
    }
    match answer? {
        response::Body::Append(appended) => raft_proto::appended_from(appended).map_err(decode_error),
        _ => Err(unexpected_response()),
    }
}

#[cfg(test)]
mod tests;
