//! An in-memory, single-replica Raft log with commit latency and fault injection, for testing the proposer and the
//! feed.
//!
//! The tests run on tokio's paused clock, so no real time passes.
#![allow(dead_code)]

use auction::{
    Action, Actor, ApplyResult, AuctionId, Command, Currency, Definition, Id, Money, RejectionLimits, Rights, Terms,
    WallTime,
};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use placement::{NodeId, ShardId};
use raft_store::{
    Leadership, ProposeError, ReplicatedLog, ReplicatedState,
    clock::source::NodeTime,
    codec::ProtoCodec as _,
    proposer::{Proposer, ProposerHandle, leader_state::LeaderOptions, rounds::Rounds},
    state::feed::EventFeed,
    types::Payload,
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::sync::{mpsc, oneshot, watch};

type Proposal = (u64, Payload, oneshot::Sender<Result<Arc<ApplyResult>, ProposeError>>);

/// A fault injected into the next proposal that carries commands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fault {
    /// The proposal is not committed, and fails with `NotLeader`.
    Reject,
    /// The proposal is committed, but its outcome is reported as unknown.
    Forget,
    /// This proposal and all later ones with commands hang without being committed.
    Stall,
}

/// A single replica whose leadership the test controls.
pub(crate) struct FakeLog {
    state: RwLock<ReplicatedState>,
    leadership: watch::Sender<Leadership>,
    queue: mpsc::UnboundedSender<Proposal>,
    /// The feed on which applied events are published.
    pub(crate) feed: EventFeed,
    /// Consumed by the next entry that carries commands.
    pub(crate) fault: Mutex<Option<Fault>>,
    /// Number of proposals received.
    pub(crate) proposals: AtomicU64,
    /// The wall clock that the proposer reads, in Unix ms.
    pub(crate) wall: AtomicU64,
    /// The wall-clock readings recorded in proposed entries.
    pub(crate) walls: Mutex<Vec<WallTime>>,
    /// The encodings of all proposed commands.
    pub(crate) encoded: Mutex<Vec<Bytes>>,
    /// The result of `ReplicatedLog::top_received_at`. `None` means now.
    pub(crate) received_at: Mutex<Option<Instant>>,
    /// The result of `ReplicatedLog::edge_round_trip_ms`.
    pub(crate) edge_round_trip_ms: AtomicU64,
}

impl FakeLog {
    pub(crate) fn new(latency: Duration) -> Arc<Self> {
        let (queue, mut proposals) = mpsc::unbounded_channel::<Proposal>();
        let log = Arc::new(Self {
            state: RwLock::new(ReplicatedState::new(RejectionLimits::default())),
            leadership: watch::Sender::new(leads(1)),
            queue,
            feed: EventFeed::new(1),
            fault: Mutex::new(None),
            proposals: AtomicU64::new(0),
            edge_round_trip_ms: AtomicU64::new(0),
            wall: AtomicU64::new(1_000_000),
            walls: Mutex::default(),
            encoded: Mutex::default(),
            received_at: Mutex::new(None),
        });
        let weak = Arc::downgrade(&log);
        tokio::spawn(async move {
            let mut stalled = Vec::new();
            while let Some((term, payload, responder)) = proposals.recv().await {
                tokio::time::sleep(latency).await;
                let Some(log) = weak.upgrade() else { return };
                match log.commit(term, &payload) {
                    Some(result) => drop(responder.send(result)),
                    None => stalled.push(responder),
                }
            }
        });
        log
    }

    fn commit(&self, term: u64, payload: &Payload) -> Option<Result<Arc<ApplyResult>, ProposeError>> {
        let now = *self.leadership.borrow();
        if !now.leading || now.term != term {
            return Some(Err(ProposeError::NotLeader {
                hint: now.leader,
                term: now.term,
            }));
        }
        let Payload::Entry { entry, .. } = payload else {
            panic!("no meta commands here")
        };
        let fault = if entry.commands.is_empty() {
            None
        } else {
            self.fault.lock().take()
        };
        match fault {
            Some(Fault::Reject) => return Some(Err(ProposeError::NotLeader { hint: None, term })),
            Some(Fault::Stall) => {
                *self.fault.lock() = Some(Fault::Stall);
                return None;
            }
            Some(Fault::Forget) | None => {}
        }
        let mut state = self.state.write();
        let applied = state.shard.apply(entry);
        if let ApplyResult::Applied(done) = &applied {
            self.feed.publish(done, &state.shard);
        }
        Some(if fault.is_some() {
            Err(ProposeError::Unknown)
        } else {
            Ok(Arc::new(applied))
        })
    }

    /// Changes the term and the leader.
    pub(crate) fn set_leadership(&self, leadership: Leadership) {
        self.leadership.send_replace(leadership);
    }

    pub(crate) fn proposer(self: &Arc<Self>) -> ProposerHandle {
        self.proposer_with(LeaderOptions::default())
    }

    pub(crate) fn proposer_with(self: &Arc<Self>, options: LeaderOptions) -> ProposerHandle {
        let host = raft_store::Options::default();
        self.proposer_in(options, Arc::new(Rounds::new(host.max_linger, host.saturated_linger)))
    }

    /// A proposer that shares `rounds` with the other shards of its node.
    pub(crate) fn proposer_in(self: &Arc<Self>, options: LeaderOptions, rounds: Arc<Rounds>) -> ProposerHandle {
        let wall = self.clone();
        let wall = Arc::new(move || WallTime {
            ms: wall.wall.load(Ordering::Relaxed),
            error_ms: 3,
        });
        Proposer::spawn(ShardId(1), self.clone(), options, NodeTime::default(), wall, rounds)
    }

    pub(crate) fn proposed(&self) -> u64 {
        self.proposals.load(Ordering::Relaxed)
    }
}

impl ReplicatedLog for FakeLog {
    fn propose(
        &self,
        term: u64,
        payload: Payload,
        commands: Vec<Bytes>,
    ) -> BoxFuture<'static, Result<Arc<ApplyResult>, ProposeError>> {
        self.proposals.fetch_add(1, Ordering::Relaxed);
        if let Payload::Entry { entry, .. } = &payload {
            self.walls.lock().extend(entry.wall);
            let applied: Vec<Bytes> = entry.commands.iter().map(|timed| timed.command.to_bytes()).collect();
            assert_eq!(
                commands, applied,
                "followers would apply other commands than the leader"
            );
            self.encoded.lock().extend(commands);
        }
        let (responder, result) = oneshot::channel();
        let sent = self.queue.send((term, payload, responder));
        Box::pin(async move {
            sent.map_err(|_| ProposeError::Unknown)?;
            result.await.unwrap_or(Err(ProposeError::Unknown))
        })
    }

    fn state(&self) -> &RwLock<ReplicatedState> {
        &self.state
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    fn top_received_at(&self) -> Instant {
        self.received_at.lock().unwrap_or_else(Instant::now)
    }

    fn edge_round_trip_ms(&self) -> u64 {
        self.edge_round_trip_ms.load(Ordering::Relaxed)
    }
}

/// This replica leads in `term`.
pub(crate) fn leads(term: u64) -> Leadership {
    Leadership {
        term,
        elected: true,
        leading: true,
        leader: Some(NodeId(1)),
        holds_clock: false,
    }
}

/// Node 2 leads in `term`.
pub(crate) fn follows(term: u64) -> Leadership {
    Leadership {
        term,
        elected: false,
        leading: false,
        leader: Some(NodeId(2)),
        holds_clock: false,
    }
}

pub(crate) fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

/// An auction with increments of 1 and a deadline that bids do not move.
pub(crate) fn definition(duration_ms: u64) -> Definition {
    let terms = Terms::new(Currency::parse("KRW").unwrap(), 100, duration_ms);
    Definition {
        seller: id("sel"),
        title: "a lamp".into(),
        description: String::new(),
        relist_of: None,
        terms,
    }
}

pub(crate) fn seller(auction: &AuctionId, command: &str, action: Action) -> Command {
    let actor = Actor {
        id: id("sel"),
        rights: Rights::MEMBER.and(Rights::SELLER),
    };
    Command {
        auction: auction.clone(),
        actor,
        id: Some(id(command)),
        first_sent: None,
        action,
    }
}

pub(crate) fn bid(auction: &AuctionId, user: &str, command: &str, amount: Money) -> Command {
    let actor = Actor {
        id: id(user),
        rights: Rights::MEMBER.and(Rights::BIDDER),
    };
    Command {
        auction: auction.clone(),
        actor,
        id: Some(id(command)),
        first_sent: None,
        action: Action::Bid { amount },
    }
}
