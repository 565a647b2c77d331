//! Operator-driven restore from a backup, and unsafe recovery from a surviving replica after permanent quorum loss.
//!
//! Both rebuild the shard as a one-voter group on this node, like etcd's `--force-new-cluster`.
//!
//! ```text
//!   checks --> Seal: fence the shard in the map (new replica id, audit entry) --> every reachable node closes it
//!     --> refound::plant: write the replica --> Found: make it the only one --> it leads; the mover adds more
//! ```
//!
//! A crash in between leaves the shard fenced. No node opens it, `[shard_sealed]` reports that, and repeating the call
//! resumes the recovery. The fence comes first and deletions come last, so no existing data is lost before `Found`.
//!
//! **Shard 0** cannot be fenced, because the map cannot change without its quorum. This node recovers it alone. The new
//! map names the new replica, has the next version, and holds the audit entry. Other nodes follow shard 0 through
//! replicas of the old group and would never receive that map, so they must be stopped first, and reset.
//!
//! **Split brain.** An unreachable node may be partitioned instead of dead. Two histories then continue until it
//! receives the new map. Only the operator can assert that the other nodes are gone, which is why a reason is required.
//!
//! **A partly corrupt survivor.** Unreadable cold auctions are listed before anything is closed. Recovery drops them
//! only on explicit request (`Source::Readable`). The new state records them in `state::Lost`, so they read as lost.
//!
//! Backups are taken by `node::backup`.

use super::{Ask, Host, Inner, SteerError, open, seats};
use crate::{
    image::{self, Proven},
    log_store::Found,
    mover::wall_ms,
    moves::Looked,
    refound::{self, is_planted},
    state::{Lost, State},
    state_machine::blocking,
    types::Home,
    versions,
};
use bytes::Bytes;
use futures_util::future::join_all;
use placement::{Change, ClusterMap, NodeId, Origin, Placement, ReplicaId, Said, Seal, ShardId, TEXT_MAX};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// Timeout for other nodes to close a fenced shard, and for this node to become its leader.
const PATIENCE: Duration = Duration::from_secs(10);
/// Poll interval.
const AGAIN: Duration = Duration::from_millis(50);

/// The data source for a restore or unsafe recovery.
#[derive(Clone, Debug)]
pub enum Source {
    /// A shard backup.
    Image(Bytes),
    /// The local replica, which must be fully readable.
    Survivor,
    /// The local replica, dropping any unreadable cold auctions.
    Readable,
}

/// A recovery plan: the validated source.
#[derive(Debug)]
pub struct Weighed {
    /// Summary of the verified backup, or `None` if the source is the local replica.
    pub image: Option<Proven>,
    /// Unreadable cold auctions of the local replica, which the recovery would lose.
    pub lost: Lost,
    state: Option<State>,
}

/// The result of a restore or unsafe recovery.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Founded {
    /// The new replica's id.
    pub replica: ReplicaId,
    /// The applied index from which the log continues.
    pub index: u64,
    /// The shard time from which the clock continues.
    pub top: u64,
    /// Number of auctions in the shard.
    pub auctions: u64,
    /// The new feed epoch.
    pub epoch: u64,
    /// Cold auctions lost in this or an earlier recovery.
    pub lost: Lost,
}

/// Why a restore or unsafe recovery failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RefoundError {
    /// A quorum of the shard's replicas is still reachable.
    #[error("[quorum_there] {there} of {of} replicas of shard {} answer: nothing is lost that a majority has", shard.0)]
    QuorumThere {
        /// The shard.
        shard: ShardId,
        /// Number of reachable replicas.
        there: usize,
        /// Total number of replicas.
        of: usize,
    },
    /// These nodes are still running, and would keep using the old map.
    #[error(
        "[others_answer] nodes {0:?} answer too, and would never hear of a map that is founded here: stop them, and run `rushroom node reset` on each before it starts again"
    )]
    OthersAnswer(Vec<u64>),
    /// Another survivor has a more recent log.
    #[error("[shorter_log] node {} has the shard's log up to {theirs}, this one up to {ours}: recover it there", node.0)]
    Shorter {
        /// That survivor's node.
        node: NodeId,
        /// Its last log index.
        theirs: u64,
        /// The local last log index.
        ours: u64,
    },
    /// The map change was refused, or shard 0 did not commit it.
    #[error("{}{what}", steer_code(what))]
    Steer {
        /// The underlying error.
        what: SteerError,
    },
    /// The backup failed verification.
    #[error("[image_unsound] {0}")]
    Unsound(String),
    /// The backup is of another shard or cluster, so requests for its auctions would never be routed here.
    #[error("[other_shard] auction {auction} of the image belongs to shard {}", belongs.0)]
    OtherShard {
        /// An auction that does not belong to this shard.
        auction: String,
        /// The shard that it belongs to.
        belongs: ShardId,
    },
    /// Some of the survivor's cold auctions are unreadable.
    #[error("[unreadable] {0} can't be read here, and would be lost: they must be given up by a word of its own")]
    Unreadable(Lost),
    /// There is no data to recover from.
    #[error("[nothing_here] {0}")]
    Nothing(String),
    /// The shard may hold data, so the operator must give a reason.
    #[error("[gives_up] shard {} isn't known to be empty: say why it may be replaced", .0.0)]
    NotEmpty(ShardId),
    /// Another recovery is running on this node, or a step timed out.
    #[error("[unavailable] {0}; the same call goes on where this one stopped")]
    Unavailable(String),
    /// An I/O error.
    #[error("[disk] {0}")]
    Disk(String),
}

fn steer_code(error: &SteerError) -> String {
    match error {
        SteerError::Refused(refusal) => format!("[{}] ", refusal.code()),
        SteerError::Unavailable(_) => "[unavailable] ".into(),
        SteerError::Unknown(_) => "[unknown] ".into(),
    }
}

fn io(error: std::io::Error) -> RefoundError {
    RefoundError::Disk(error.to_string())
}

impl RefoundError {
    /// The machine-readable error code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            RefoundError::QuorumThere { .. } => "quorum_there",
            RefoundError::OthersAnswer(_) => "others_answer",
            RefoundError::Shorter { .. } => "shorter_log",
            RefoundError::Steer {
                what: SteerError::Refused(refusal),
            } => refusal.code(),
            RefoundError::Steer {
                what: SteerError::Unknown(_),
            } => "unknown",
            RefoundError::Steer { .. } | RefoundError::Unavailable(_) => "unavailable",
            RefoundError::Unsound(_) => "image_unsound",
            RefoundError::OtherShard { .. } => "other_shard",
            RefoundError::Unreadable(_) => "unreadable",
            RefoundError::Nothing(_) => "nothing_here",
            RefoundError::NotEmpty(_) => "gives_up",
            RefoundError::Disk(_) => "disk",
        }
    }
}

impl Host {
    /// Restores or recovers a shard on this node. `why` is the operator's reason, required unless the shard is empty.
    ///
    /// # Errors
    /// See `RefoundError`. The shard may stay fenced after an error; repeating the call resumes the recovery.
    pub async fn refound(
        &self,
        shard: ShardId,
        source: Source,
        who: &str,
        why: Option<&str>,
    ) -> Result<Founded, RefoundError> {
        // Validate before closing anything: a bad backup must not cost the shard its replicas.
        let weighed = self.weigh(shard, &source, why).await?;
        self.found(shard, weighed, who, why).await
    }

    /// Like `refound`, but executes a plan from `weigh` without reading or verifying the source again.
    ///
    /// # Errors
    /// See `refound`.
    pub async fn found(
        &self,
        shard: ShardId,
        weighed: Weighed,
        who: &str,
        why: Option<&str>,
    ) -> Result<Founded, RefoundError> {
        let inner = &self.inner;
        let Ok(_alone) = inner.refounding.try_lock() else {
            return Err(RefoundError::Unavailable("another shard is being founded here".into()));
        };
        if shard == ShardId::META {
            return self.refound_meta(who, why.unwrap_or_default()).await;
        }
        let map = self.map().borrow().clone();
        let Weighed { state: image, lost, .. } = weighed;
        if !map.is_sealed(shard) {
            // Other replicas may have come back since the plan was made.
            self.guard(&map, shard, image.is_none(), why.is_some()).await?;
        }
        let origin = image.as_ref().map_or(Origin::Survivor, |_| Origin::Backup);
        let seal = self.seal(shard, origin, who, why.unwrap_or("it is empty")).await?;
        let before = inner.found.lock().remove(&shard.0);
        let planted = match image {
            Some(state) => plant(inner, shard, &seal, state, before.as_ref()).await,
            None if is_planted(before.as_ref(), seal.replica) => Ok(before.clone().unwrap_or_default()),
            None => survive(inner, shard, &seal, &map, before.clone(), &lost).await,
        };
        let after = match &planted {
            Ok(found) => Some(found.clone()),
            Err(_) => before,
        };
        if let Some(found) = after {
            inner.found.lock().insert(shard.0, found);
        }
        planted?;
        let without = (!lost.is_empty()).then(|| short(&format!("without {lost}")));
        self.ask(Change::Found(shard), who, without.as_deref()).await?;
        let founded = self.opened(shard, seal.replica).await?;
        self.told(shard, &founded, who).await;
        Ok(founded)
    }

    /// Writes each lost auction to the audit log. The old replica's cold files are released if nothing was lost.
    /// Otherwise they are set aside, because they are the last copy.
    async fn told(&self, shard: ShardId, founded: &Founded, who: &str) {
        for (auction, what) in &founded.lost.auctions {
            tracing::warn!(target: "rushroom::audit", who, shard = shard.0, %auction, what, "founded without it");
        }
        let Some(seat) = self.inner.seat(shard) else { return };
        let (cold, whole) = (seat.group.replica.cold.clone(), founded.lost.is_empty());
        let kept = blocking(move || {
            if whole {
                cold.succeed();
                return Ok(());
            }
            cold.set_aside()
        });
        if let Err(error) = kept.await {
            tracing::error!(shard = shard.0, %error, "what is left of lost auctions couldn't be set aside: copy the folder `cold`");
        }
    }

    /// Dry run: checks the preconditions and validates the source, without changing anything.
    ///
    /// # Errors
    /// Those errors of `refound` that can be detected in advance.
    pub async fn weigh(&self, shard: ShardId, source: &Source, why: Option<&str>) -> Result<Weighed, RefoundError> {
        let image = match source {
            Source::Image(body) => Some(prove(body.clone()).await?),
            Source::Survivor | Source::Readable => None,
        };
        if shard == ShardId::META {
            return match (image, why) {
                (None, Some(_)) => self.guard_meta().await.map(|()| Weighed {
                    image: None,
                    lost: Lost::default(),
                    state: None,
                }),
                (None, None) => Err(RefoundError::NotEmpty(shard)),
                (Some(_), _) => Err(RefoundError::Nothing(
                    "shard 0 is the map of a cluster that was; a new cluster is born with its own".into(),
                )),
            };
        }
        let map = self.map().borrow().clone();
        if let Some((_, state)) = &image {
            let strays = |view: &auction::AuctionView| map.shard_of(view.id.as_str()) != shard;
            if let Some(stray) = state.shard.views().find(strays) {
                let belongs = map.shard_of(stray.id.as_str());
                let auction = stray.id.to_string();
                return Err(RefoundError::OtherShard { auction, belongs });
            }
            let strays = |person: &&Arc<auction::people::Person>| map.shard_of(person.id.as_str()) != shard;
            if let Some(stray) = state.people.iter().find(strays) {
                let (auction, belongs) = (stray.id.to_string(), map.shard_of(stray.id.as_str()));
                return Err(RefoundError::OtherShard { auction, belongs });
            }
        }
        if !map.is_sealed(shard) {
            self.guard(&map, shard, image.is_none(), why.is_some()).await?;
        }
        let lost = match source {
            Source::Image(_) => Lost::default(),
            Source::Survivor | Source::Readable => self.lacks(&map, shard).await?,
        };
        if !lost.is_empty() && !matches!(source, Source::Readable) {
            return Err(RefoundError::Unreadable(lost));
        }
        let (image, state) = image.unzip();
        Ok(Weighed { image, lost, state })
    }

    /// The unreadable cold auctions of the local replica, open or closed. Skips one that this recovery already wrote.
    async fn lacks(&self, map: &ClusterMap, shard: ShardId) -> Result<Lost, RefoundError> {
        let inner = &self.inner;
        let open = inner.seat(shard).map(|seat| seat.group.id);
        let Some(replica) = open.or_else(|| Some(inner.born(shard)?.0)) else {
            return Ok(Lost::default());
        };
        let seal = map.steering.sealed.get(&shard);
        if seal.is_some_and(|seal| is_planted(inner.found.lock().get(&shard.0), seal.replica)) {
            return Ok(Lost::default());
        }
        refound::lacks(&inner.ground, shard, replica).await.map_err(io)
    }

    /// Refuses to discard data that a quorum, or a survivor with a more recent log, still has.
    async fn guard(&self, map: &ClusterMap, shard: ShardId, survivor: bool, reason: bool) -> Result<(), RefoundError> {
        let replicas = map.replicas_of(shard).to_vec();
        let looks = self.looks(replicas.iter().map(|replica| replica.0)).await;
        let open = |(node, replica): &&(NodeId, ReplicaId)| {
            looks
                .get(node)
                .is_some_and(|looked| looked.seats.get(&shard) == Some(replica))
        };
        let there = replicas.iter().filter(open).count();
        if !survivor {
            let led = looks.values().any(|looked| looked.led.contains_key(&shard));
            let has_people = |seat: Arc<super::Seat>| seat.group.replica.state.read().people.iter().next().is_some();
            let empty = self
                .status()
                .iter()
                .any(|group| group.shard == shard && group.auctions == 0)
                && !self.inner.seat(shard).is_some_and(has_people);
            return if reason || (led && empty) {
                Ok(())
            } else {
                Err(RefoundError::NotEmpty(shard))
            };
        }
        if !reason {
            return Err(RefoundError::NotEmpty(shard));
        }
        if there * 2 > replicas.len() {
            let of = replicas.len();
            return Err(RefoundError::QuorumThere { shard, there, of });
        }
        // A closed replica does not count towards a quorum, but its log may still hold acknowledged entries.
        let tail = |(node, looked): (&NodeId, &Looked)| {
            let closed = looked.closed.get(&shard);
            let closed = closed.filter(|(replica, _)| replicas.contains(&(*node, *replica)));
            let open = looked.tails.get(&shard).copied();
            open.max(closed.map(|(_, tail)| *tail)).unwrap_or_default()
        };
        let ours = looks.get_key_value(&self.node()).map(tail).unwrap_or_default();
        let longest = looks.iter().map(|look| (tail(look), *look.0)).max();
        match longest.filter(|(theirs, _)| *theirs > ours) {
            Some((theirs, node)) => Err(RefoundError::Shorter {
                node,
                theirs: theirs.1,
                ours: ours.1,
            }),
            None => Ok(()),
        }
    }

    async fn looks(&self, nodes: impl Iterator<Item = NodeId>) -> BTreeMap<NodeId, Looked> {
        let crew = self.crew();
        let looks = nodes.map(|node| {
            let crew = &crew;
            async move { Some((node, crew.look(node).await?)) }
        });
        join_all(looks).await.into_iter().flatten().collect()
    }

    async fn ask(&self, change: Change, who: &str, force: Option<&str>) -> Result<u64, RefoundError> {
        let ask = Ask {
            change,
            who: who.to_owned(),
            force: force.map(str::to_owned),
            version: None,
            dry_run: false,
            newest: versions::NEWEST,
        };
        let plan = self.steer(ask).await.map_err(|what| RefoundError::Steer { what })?;
        Ok(plan.base + 1)
    }

    /// Fences the shard, and waits until every reachable node has closed it.
    async fn seal(&self, shard: ShardId, from: Origin, who: &str, why: &str) -> Result<Seal, RefoundError> {
        let node = self.node();
        let version = self.ask(Change::Seal { shard, node, from }, who, Some(why)).await?;
        let until = Instant::now() + PATIENCE;
        let late = |who: String| RefoundError::Unavailable(format!("{who} hasn't closed shard {} yet", shard.0));
        loop {
            let map = self.map().borrow().clone();
            let looks = self.looks(map.nodes.keys().copied()).await;
            let open = looks
                .iter()
                .find(|(_, looked)| looked.version < version || looked.seats.contains_key(&shard));
            let seal = map.steering.sealed.get(&shard).filter(|seal| seal.node == node);
            match (open, seal) {
                (None, Some(seal)) => return Ok(seal.clone()),
                (Some((node, _)), _) if Instant::now() > until => return Err(late(format!("node {}", node.0))),
                (None, None) if Instant::now() > until => return Err(late("this node".into())),
                _ => tokio::time::sleep(AGAIN).await,
            }
        }
    }

    /// Waits until the new replica leads.
    async fn opened(&self, shard: ShardId, replica: ReplicaId) -> Result<Founded, RefoundError> {
        let until = Instant::now() + PATIENCE;
        loop {
            let seat = self.inner.seat(shard).filter(|seat| seat.group.id == replica.0);
            if let Some(seat) = seat
                && seat.group.led().leading
            {
                let state = seat.group.replica.state.read();
                return Ok(Founded {
                    replica,
                    index: state.applied,
                    top: state.shard.top().0,
                    auctions: state.shard.count().0 as u64,
                    epoch: state.feed_epoch,
                    lost: state.lost.clone(),
                });
            }
            if Instant::now() > until {
                return Err(RefoundError::Unavailable(format!("shard {} isn't led yet", shard.0)));
            }
            tokio::time::sleep(AGAIN).await;
        }
    }

    /// Checks that no other node is running, because it would keep using the old map.
    async fn guard_meta(&self) -> Result<(), RefoundError> {
        let map = self.map().borrow().clone();
        if map.epoch == 0 {
            // Without a map this node knows no peers to check, and it is still opening its replicas.
            let what = SteerError::Unavailable("this node is still opening its replicas".into());
            return Err(RefoundError::Steer { what });
        }
        self.guard(&map, ShardId::META, true, true).await?;
        let others = self
            .looks(map.nodes.keys().copied().filter(|node| *node != self.node()))
            .await;
        if !others.is_empty() {
            return Err(RefoundError::OthersAnswer(others.keys().map(|node| node.0).collect()));
        }
        Ok(())
    }

    /// Unsafe recovery of shard 0 from the local replica.
    async fn refound_meta(&self, who: &str, why: &str) -> Result<Founded, RefoundError> {
        let inner = &self.inner;
        self.guard_meta().await?;
        let seat = inner
            .seat(ShardId::META)
            .ok_or_else(|| RefoundError::Nothing("no replica of shard 0 is open here".into()))?;
        let mut tasks = std::mem::take(&mut *inner.meta_tasks.lock());
        tasks.shutdown().await;
        seats::shut_seat(inner, &seat).await;
        let before = inner.found.lock().get(&ShardId::META.0).cloned().unwrap_or_default();
        let done = plant_map(inner, before.clone(), who, why).await;
        let replica = match &done {
            Ok((_, replica)) => *replica,
            Err(_) => ReplicaId(seat.group.id),
        };
        let found = done.as_ref().map_or(before, |(found, _)| found.clone());
        inner.found.lock().insert(ShardId::META.0, found);
        // Reopen in either case: the new replica on success, otherwise the old one.
        open::open_meta(inner, replica.0, BTreeMap::<u64, Home>::new())
            .await
            .map_err(|error| RefoundError::Disk(error.to_string()))?;
        done?;
        self.opened(ShardId::META, replica).await
    }
}

fn short(text: &str) -> String {
    text.chars().take(TEXT_MAX).collect()
}

async fn prove(body: Bytes) -> Result<(Proven, State), RefoundError> {
    let read = tokio::task::spawn_blocking(move || image::read(body));
    let read = read.await.map_err(|error| RefoundError::Unsound(error.to_string()))?;
    read.map_err(|error| RefoundError::Unsound(error.to_string()))
}

async fn plant(
    inner: &Arc<Inner>,
    shard: ShardId,
    seal: &Seal,
    mut state: State,
    before: Option<&Found>,
) -> Result<Found, RefoundError> {
    state.cut(seal.from, seal.since_ms);
    let home = (seal.node, seal.replica);
    refound::plant(&inner.ground, shard, home, state, before)
        .await
        .map_err(io)
}

/// Writes the new replica from the state of the local one, which is closed by now.
async fn survive(
    inner: &Arc<Inner>,
    shard: ShardId,
    seal: &Seal,
    map: &ClusterMap,
    before: Option<Found>,
    weighed: &Lost,
) -> Result<Found, RefoundError> {
    let nothing = || RefoundError::Nothing(format!("this node has no replica of shard {}", shard.0));
    let ours = map.replica_on(shard, seal.node).ok_or_else(nothing)?;
    let before = before
        .filter(|found| found.born() == Some(ours.0))
        .ok_or_else(nothing)?;
    let (state, before, lost) = refound::leftover(&inner.ground, shard, before).await.map_err(io)?;
    if !lost.is_within(weighed) {
        // More auctions are unreadable than the operator agreed to lose.
        return Err(RefoundError::Unreadable(lost));
    }
    plant(inner, shard, seal, state, Some(&before)).await
}

/// Writes a new replica of shard 0, whose map lists that replica as the only member.
async fn plant_map(
    inner: &Arc<Inner>,
    before: Found,
    who: &str,
    why: &str,
) -> Result<(Found, ReplicaId), RefoundError> {
    let me = inner.options.node;
    let (mut state, before, _) = refound::leftover(&inner.ground, ShardId::META, before)
        .await
        .map_err(io)?;
    let known = state.map.take();
    let known = known.ok_or_else(|| RefoundError::Nothing("this node has no map".into()))?;
    let mut map = (*known).clone();
    let replica = map.next_replica();
    let replicas = vec![(me, replica)];
    map.placement.insert(ShardId::META, Placement { replicas });
    map.epoch += 1;
    map.steering.version += 1;
    map.steering.watchers.remove(&me);
    map.steering.goal.remove(&ShardId::META);
    map.steering.moves.remove(&ShardId::META);
    let said = Said {
        at_ms: wall_ms(),
        who: short(who),
        what: format!(
            "shard 0: founded anew from what node {} had, up to entry {}",
            me.0, state.applied
        ),
        why: Some(short(why)),
        version: map.steering.version,
    };
    map.steering.say(said);
    state.map = Some(Arc::new(map));
    state.cut(Origin::Survivor, wall_ms());
    let found = refound::plant(&inner.ground, ShardId::META, (me, replica), state, Some(&before)).await;
    Ok((found.map_err(io)?, replica))
}
