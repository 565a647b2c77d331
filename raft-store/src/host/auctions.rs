//! Auction commands, reads and feeds, served by this node's replica of the auction's shard.

use super::{Host, ReadConsistency, read_barrier};
use crate::{
    codec::EncodedCommand,
    error::ReadError,
    group::{Group, LocalReplica, shard_upgrade},
    state::replicated_log::{Leadership, ReplicatedLog},
};
use auction::{AuctionId, AuctionView, Command, Event, FeedItem, FeedPosition, Id, Reply, ReplyTo, Verdict};
use futures_util::{FutureExt as _, stream::BoxStream};
use placement::ShardId;
use std::{sync::Arc, time::Duration};
use tracing::Instrument as _;

/// How long a read waits for the requested version, on a LAN.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// The most commands that a replica has in flight for auctions that are not in memory.
pub(super) const MAX_PINNED_LOOKUPS: usize = 16_384;

impl Host {
    /// Submits a command to the local replica of `shard`. It is never forwarded to another node.
    pub async fn submit(&self, shard: ShardId, epoch: u64, command: impl Into<EncodedCommand>) -> Reply {
        let command: EncodedCommand = command.into();
        let map = self.inner.map.borrow().clone();
        if epoch != map.epoch {
            return Reply::WrongEpoch { epoch: map.epoch };
        }
        let local = self.inner.replica(shard);
        let auction = &command.command().auction;
        let unresolved = local.as_ref().filter(|local| local.group.replica.needs_lookup(auction));
        // The pin lasts until the command is applied, so the bids behind it never wait for this lookup.
        let pin = unresolved.map(|local| local.group.replica.cold.pin(auction));
        let mut turn = None;
        if let Some((local, pin)) = unresolved.zip(pin.as_ref())
            && !mutant_skips_dedup()
        {
            if local.group.replica.cold.pin_count() > MAX_PINNED_LOOKUPS {
                return Reply::Busy { retry_after_ms: 100 };
            }
            turn = local.group.replica.cold.wait_for_turn(pin).await;
            match local.group.replica.cold_verdict(command.command()).await {
                // The auction is final, so the leader would return the same verdict.
                Ok(Some(verdict)) => return Reply::Verdict(verdict),
                Ok(None) => {}
                // Do not log it: a replica that cannot read the cold record either could not apply it.
                Err(_) => return self.redirect_or_retry(local),
            }
        }
        // Just after a bootstrap or an upgrade, a command can overtake the task that raises the shard's rules.
        if let Some(local) = &local
            && shard_upgrade::needs_newer_rules(&local.group, &command.command().action)
            && !Box::pin(shard_upgrade::ensure_rules(&local.group, &map)).await
        {
            return self.redirect_or_retry(local);
        }
        match local.as_ref().and_then(|local| local.proposer.as_ref()) {
            Some(proposer) => {
                let mut reply = std::pin::pin!(proposer.submit(command));
                std::future::poll_fn(|context| {
                    // The first poll queues the command, and the next one for its auction may then follow.
                    let _turn = turn.take();
                    reply.poll_unpin(context)
                })
                .await
            }
            None => Reply::NotLeader {
                hint: map.preferred_leader(shard).map(|node| node.0),
                term: 0,
            },
        }
    }

    /// The reply to a command that the local replica must not log now.
    fn redirect_or_retry(&self, local: &LocalReplica) -> Reply {
        let Leadership { leader, term, .. } = local.group.current_leadership();
        let hint = leader.filter(|node| *node != self.node()).map(|node| node.0);
        hint.map_or(Reply::NotExecuted, |_| Reply::NotLeader { hint, term })
    }

    /// Like `submit`, without a future. A command that the proposer can take is timestamped before this returns.
    pub fn send(&self, shard: ShardId, epoch: u64, command: EncodedCommand, reply_to: ReplyTo) {
        let is_current = self.inner.map.borrow().epoch == epoch;
        if is_current
            && let Some(local) = self.inner.replica(shard)
            && let Some(proposer) = &local.proposer
            && !local.group.replica.needs_lookup(&command.command().auction)
            && !shard_upgrade::needs_newer_rules(&local.group, &command.command().action)
        {
            proposer.send(command, reply_to);
            return;
        }
        let host = self.clone();
        let submission = async move { reply_to.send(host.submit(shard, epoch, command).await) };
        let mut submission = Box::pin(submission.in_current_span());
        // The first poll takes the command's place in the proposer's queue, or among those that wait for its lookup.
        if submission.as_mut().now_or_never().is_none() {
            tokio::spawn(submission);
        }
    }

    /// A command's verdict, if the local replica can determine it without the leader. See `Shard::final_verdict`.
    #[must_use]
    pub fn local_verdict(&self, shard: ShardId, command: &Command) -> Option<Verdict> {
        let local = self.inner.replica(shard)?;
        let state = local.group.replica.state.read();
        state.shard.final_verdict(command)
    }

    /// Reports that a command for `shard` is being forwarded to a remote leader. A quiesced local replica wakes and
    /// requests a heartbeat, so a dead leader is detected as quickly as in an active shard.
    pub fn note_forwarded_command(&self, shard: ShardId) {
        if let Some(local) = self.inner.replica(shard) {
            self.inner.liveness.probe_leader(&local.group);
        }
    }

    /// The auction, if the local replica knows that it is final. A final auction never changes, so no quorum is needed.
    #[erased::boxed]
    pub async fn read_final(&self, shard: ShardId, auction: &AuctionId) -> Option<AuctionView> {
        self.inner.replica(shard)?.group.replica.final_view(auction).await
    }

    /// Reads an auction at the requested consistency level.
    ///
    /// # Errors
    /// See `ReadError`.
    #[erased::boxed]
    pub async fn read(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        consistency: ReadConsistency,
    ) -> Result<AuctionView, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        let group = &local.group;
        let view = || group.replica.view(auction);
        let found = |view: Option<(AuctionView, bool)>| view.map(|view| view.0).ok_or(ReadError::NotFound);
        match consistency {
            #[cfg(feature = "sim")]
            ReadConsistency::Linearizable if crate::testing::is_enabled(crate::testing::Mutant::StaleRead) => {
                found(view().await?)
            }
            ReadConsistency::Linearizable => {
                // Most reads are of final auctions, which never change and need no `ReadIndex` round.
                if let Some(view) = group.replica.final_view(auction).await {
                    return Ok(view);
                }
                read_barrier(group).await?;
                found(view().await?)
            }
            ReadConsistency::AtLeast(0) => found(view().await?),
            ReadConsistency::AtLeast(seq) => read_at_least(group, auction, seq).await,
        }
    }

    /// Local read of a shard's unfinished auctions, ordered by id.
    ///
    /// # Errors
    /// If this node has no replica of the shard.
    pub fn list_unfinished(&self, shard: ShardId) -> Result<Vec<AuctionView>, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        let views = local.group.replica.state.read().shard.unclosed_views().collect();
        Ok(views)
    }

    /// Local read of a shard's active seller streams, as (auction, node, stream).
    ///
    /// # Errors
    /// If this node has no replica of the shard.
    pub fn streams(&self, shard: ShardId) -> Result<Vec<(AuctionId, u64, Id)>, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        let state = local.group.replica.state.read();
        let owned = |(auction, node, stream): (&AuctionId, u64, &Id)| (auction.clone(), node, stream.clone());
        Ok(state.shard.streams().map(owned).collect())
    }

    /// Up to `limit` ids of a shard's finished auctions after `after`, in order. Includes cold auctions.
    /// With a `seller`, it skips those that are known to be another seller's.
    ///
    /// # Errors
    /// If this node has no replica of the shard, or cannot read the cold store.
    #[erased::boxed]
    pub async fn list_finished(
        &self,
        shard: ShardId,
        seller: Option<&Id>,
        after: Option<&AuctionId>,
        limit: usize,
    ) -> Result<Vec<AuctionId>, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        local.group.replica.closed_ids(seller, after, limit).await
    }

    /// Local read of up to `limit` of an auction's events after version `after`.
    ///
    /// # Errors
    /// If the replica or the auction is not on this node, or the auction is unreadable.
    #[erased::boxed]
    pub async fn events(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<Event>>, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        let events = local.group.replica.events(auction, after, limit).await?;
        events.ok_or(ReadError::NotFound)
    }

    /// Subscribes to an auction's feed. The feed resumes without a gap after `from`, or starts with a snapshot.
    ///
    /// # Errors
    /// If the replica or the auction is not on this node, or the auction is unreadable.
    #[erased::boxed]
    pub async fn subscribe(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        from: Option<FeedPosition>,
    ) -> Result<BoxStream<'static, FeedItem>, ReadError> {
        let local = self.inner.replica(shard).ok_or(ReadError::NoLocalReplica)?;
        let log: Arc<dyn ReplicatedLog> = local.group.clone();
        local.group.replica.feed.subscribe(log, auction, from).await
    }
}

/// Reads an auction at version `seq` or later. A follower waits to catch up. A confirmed leader fails at once, because
/// no newer version exists.
async fn read_at_least(group: &Group, auction: &AuctionId, seq: u64) -> Result<AuctionView, ReadError> {
    let mut applied = group.replica.applied.subscribe();
    let mut is_confirmed_leader = false;
    let read = async {
        loop {
            applied.borrow_and_update();
            match group.replica.view(auction).await? {
                Some((view, _)) if view.seq >= seq => return Ok(view),
                // The auction is final. Waiting would only reread its record after every entry.
                Some((_, false)) => return Err(ReadError::Behind),
                None if is_confirmed_leader => return Err(ReadError::NotFound),
                Some(_) if is_confirmed_leader => return Err(ReadError::Behind),
                _ => {}
            }
            is_confirmed_leader = group.current_leadership().leading && read_barrier(group).await.is_ok();
            if !is_confirmed_leader {
                applied.changed().await.map_err(|_| ReadError::Unavailable)?;
            }
        }
    };
    let timed_out = Err(ReadError::Behind);
    tokio::time::timeout(READ_TIMEOUT + group.loss_allowance(), read)
        .await
        .unwrap_or(timed_out)
}

/// Whether the injected bug that skips the check for final auctions is on (simulation only). The state machine rejects
/// such commands too.
fn mutant_skips_dedup() -> bool {
    #[cfg(feature = "sim")]
    return crate::testing::is_enabled(crate::testing::Mutant::AdmissionSkipsDedup);
    #[cfg(not(feature = "sim"))]
    false
}
