//! Reads an auction from its local replica and projects it into the archive's rows.

use super::pass::{Page, PassError, ShardSource};
use archive::{Archive, AuctionState, AuctionSummary, Checkpoint, OrderRow, Phase, project};
use async_trait::async_trait;
use auction::{AuctionId, AuctionView, Event, EventKind};
use placement::ShardId;
use raft_store::{Host, PendingChanges, ReadConsistency, ReadError, state::feed::ChangeTracker};
use std::{collections::BTreeSet, sync::Arc};

/// Events per page.
const EVENTS_PER_PAGE: usize = 500;

/// A shard's replica on this node.
pub(super) struct ReplicaSource {
    pub(super) shard: ShardId,
    pub(super) host: Host,
    pub(super) archive: Archive,
}

#[async_trait]
impl ShardSource for ReplicaSource {
    fn wall_ms(&self) -> u64 {
        self.host.wall_ms()
    }

    fn changes(&self) -> Option<Arc<ChangeTracker>> {
        self.host.changes(self.shard)
    }

    fn pending(&self, since: Checkpoint) -> Result<PendingChanges, ReadError> {
        self.host
            .pending_changes(self.shard, since.epoch, since.settled, since.at_ms)
    }

    fn position(&self) -> Option<(u64, u64)> {
        self.host.archive_position(self.shard)
    }

    async fn page(&self, id: &AuctionId, cached: Option<AuctionSummary>) -> Result<Option<Page>, PassError> {
        let shard = self.shard;
        let view = self.host.read(shard, id, ReadConsistency::AtLeast(0)).await?;
        let Some(phase) = phase(&view) else { return Ok(None) };
        let summary = match cached {
            None => self.archive.summary(id.as_str()).await?,
            known => known,
        };
        let after = summary.as_ref().map_or(0, |summary| summary.seq);
        let events = self.host.events(shard, id, after, EVENTS_PER_PAGE).await?;
        let seq = events.last().map_or(after, |event| event.seq);
        let is_complete = seq >= view.seq;
        let is_closed = is_complete && phase == Phase::Closed;
        let bidders = match &summary {
            // The bidders were written with the close.
            Some(summary) if summary.phase == Phase::Closed => BTreeSet::new(),
            _ if !is_closed => BTreeSet::new(),
            _ if after == 0 => bidders(&events).collect(),
            _ => self.bidders(id).await?,
        };
        let order = if is_closed {
            self.host.local_order(shard, id).await?
        } else {
            None
        };
        let deal = order.map(|order| OrderRow {
            buyer: String::from(&order.buyer),
            changed_ms: order.changed_ms,
            body: router::records::order(&view, &order),
        });
        let seen = AuctionState {
            auction: String::from(id),
            version: view.version,
            seq,
            phase: if is_complete { phase } else { Phase::Live },
            title: view.definition.title.clone(),
            seller: String::from(&view.definition.seller),
            currency: view.definition.terms.currency.as_str().into(),
            price: view.price,
            start_ms: view.start_wall_ms.filter(|_| phase == Phase::Scheduled),
            shard_time_ms: events.last().map_or(view.shard_time.0, |event| event.shard_time.0),
            started_at: events
                .first()
                .filter(|event| event.seq == 1)
                .and_then(|first| Some((first.at_ms?, first.shard_time.0))),
            stalled_ms: events.iter().map(stall_ms).sum(),
            body: router::records::auction(&view, shard.0),
            bidders,
            events: events
                .iter()
                .map(|event| (event.seq, router::records::event(event)))
                .collect(),
            order: deal,
        };
        let has_more = !is_complete;
        Ok(project(summary.as_ref(), seen, self.host.wall_ms()).map(|write| Page { write, has_more }))
    }
}

impl ReplicaSource {
    /// All bidders of an auction, read from its full history.
    async fn bidders(&self, id: &AuctionId) -> Result<BTreeSet<String>, PassError> {
        let (mut all, mut after) = (BTreeSet::new(), 0);
        loop {
            let events = self.host.events(self.shard, id, after, EVENTS_PER_PAGE).await?;
            let Some(last) = events.last() else { return Ok(all) };
            after = last.seq;
            all.extend(bidders(&events));
        }
    }
}

/// The length of the clock stall that the event records, in milliseconds, or 0.
fn stall_ms(event: &Arc<Event>) -> u64 {
    match event.kind {
        EventKind::ClockStall { duration_ms: dms } => dms,
        _ => 0,
    }
}

fn bidders(events: &[Arc<Event>]) -> impl Iterator<Item = String> {
    let bids = events
        .iter()
        .filter(|event| matches!(event.kind, EventKind::Bid { .. }));
    bids.filter_map(|event| event.actor.as_ref()).map(String::from)
}

/// The auction's phase in the archive, or `None` for a private auction, which is not archived.
fn phase(view: &AuctionView) -> Option<Phase> {
    (!view.is_private()).then_some(match view.phase {
        auction::Phase::Draft | auction::Phase::Scheduled => Phase::Scheduled,
        auction::Phase::Live | auction::Phase::Paused => Phase::Live,
        auction::Phase::Closed(_) => Phase::Closed,
    })
}
