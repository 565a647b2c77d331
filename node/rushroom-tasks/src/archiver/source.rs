//! Reads an auction from its local replica and projects it into the archive's rows.
//!
//! A live auction is written once, with its opening event, and its bids cause no writes. The other events are archived
//! after the close. A summary's `seq` is always that of the last archived event, so any release can continue from it.

use super::changes::{ChangeFanout, Subscription};
use super::pass::{Page, PassError, ShardSource};
use archive::{Archive, AuctionState, AuctionSummary, Checkpoint, OrderRow, Phase, project};
use auction::{AuctionId, AuctionView, Event, EventKind};
use commerce_types::ids::is_rehearsal;
use parking_lot::Mutex;
use placement::ShardId;
use raft_store::{Host, PendingChanges, ReadConsistency, ReadError};
use std::{collections::BTreeSet, ops::Range, sync::Arc};
use tokio::sync::Semaphore;

/// Events per page.
const EVENTS_PER_PAGE: usize = 1_000;
/// Each read of a cold auction takes a blocking thread, and the allocator keeps memory for every thread.
const CONCURRENT_READS: usize = 2;

/// A shard's replica on this node.
pub(super) struct ReplicaSource {
    shard: ShardId,
    host: Host,
    archive: Archive,
    fanout: ChangeFanout,
    reads: Semaphore,
    /// Live auctions whose stored summary is current. Valid for one pass, because the archive may then be replaced.
    indexed_live: Mutex<BTreeSet<AuctionId>>,
}

#[erased::boxed]
impl ShardSource for ReplicaSource {
    fn wall_ms(&self) -> u64 {
        self.host.wall_ms()
    }

    fn changes(&self) -> Option<Subscription> {
        Some(self.fanout.subscribe(self.host.changes(self.shard)?))
    }

    async fn pending(&self, since: Checkpoint) -> Result<PendingChanges, ReadError> {
        self.host
            .pending_changes(self.shard, since.epoch, since.settled, since.at_ms)
            .await
    }

    async fn cold_ids(&self, numbers: Range<u64>) -> Result<Vec<AuctionId>, ReadError> {
        self.host.cold_ids(self.shard, numbers).await
    }

    fn position(&self) -> Option<(u64, u64)> {
        self.host.archive_position(self.shard)
    }

    async fn page(&self, id: &AuctionId, cached: Option<AuctionSummary>) -> Result<Option<Page>, PassError> {
        // Every bid leads here.
        let is_indexed = self.indexed_live.lock().contains(id);
        if is_indexed && self.host.is_running(self.shard, id) {
            return Ok(None);
        }
        self.indexed_live.lock().remove(id);
        let view = self.view(id).await?;
        let Some(phase) = phase(&view) else { return Ok(None) };
        let summary = match cached {
            None => self.archive.summary(id.as_str()).await?,
            known => known,
        };
        let state = match phase {
            Phase::Scheduled => self.scheduled_state(&view, summary.as_ref()),
            Phase::Live => self.live_state(&view, summary.as_ref()).await?,
            Phase::Closed => self.closed_state(&view, summary.as_ref()).await?,
        };
        let has_more = phase == Phase::Closed && state.seq < view.seq;
        let write = project(summary.as_ref(), state, self.host.wall_ms());
        if write.is_none() && phase == Phase::Live {
            self.indexed_live.lock().insert(id.clone());
        }
        Ok(write.map(|write| Page { write, has_more }))
    }
}

impl ReplicaSource {
    pub(super) fn new(shard: ShardId, host: Host, archive: Archive, fanout: ChangeFanout) -> ReplicaSource {
        ReplicaSource {
            shard,
            host,
            archive,
            fanout,
            reads: Semaphore::new(CONCURRENT_READS),
            indexed_live: Mutex::default(),
        }
    }

    fn scheduled_state(&self, view: &AuctionView, stored: Option<&AuctionSummary>) -> AuctionState {
        AuctionState {
            phase: Phase::Scheduled,
            start_ms: view.start_wall_ms,
            ..self.state_with_events(view, archived_seq(stored), &[])
        }
    }

    async fn live_state(&self, view: &AuctionView, stored: Option<&AuctionSummary>) -> Result<AuctionState, PassError> {
        let after = archived_seq(stored);
        let opening = if after == 0 {
            self.events(&view.id, 0, 1).await?
        } else {
            Vec::new()
        };
        Ok(self.state_with_events(view, after, &opening))
    }

    /// The next page of a closed auction. It stays live in the archive until the last, which adds its bidders and order.
    async fn closed_state(
        &self,
        view: &AuctionView,
        stored: Option<&AuctionSummary>,
    ) -> Result<AuctionState, PassError> {
        let after = archived_seq(stored);
        let events = self.events(&view.id, after, EVENTS_PER_PAGE).await?;
        let mut state = self.state_with_events(view, after, &events);
        if state.seq < view.seq {
            return Ok(state);
        }
        state.phase = Phase::Closed;
        state.bidders = match stored {
            // The bidders were written with the close.
            Some(summary) if summary.phase == Phase::Closed => BTreeSet::new(),
            _ if after == 0 => bidders(&events).collect(),
            _ => self.bidders(&view.id).await?,
        };
        if !self.archive.is_local_index() {
            state.order = self.order_row(view).await?;
        }
        Ok(state)
    }

    /// The auction as a live one, with the `events` that follow the sequence number `after`.
    fn state_with_events(&self, view: &AuctionView, after: u64, events: &[Arc<Event>]) -> AuctionState {
        AuctionState {
            auction: String::from(&view.id),
            version: view.version,
            seq: events.last().map_or(after, |event| event.seq),
            phase: Phase::Live,
            title: view.definition.title.clone(),
            seller: String::from(&view.definition.seller),
            currency: view.definition.terms.currency.as_str().into(),
            price: view.price,
            start_ms: None,
            shard_time_ms: events.last().map_or(view.shard_time.0, |event| event.shard_time.0),
            started_at: events
                .first()
                .filter(|event| event.seq == 1)
                .and_then(|first| Some((first.at_ms?, first.shard_time.0))),
            stalled_ms: events.iter().map(stall_ms).sum(),
            body: router_core::records::auction(view, self.shard.0),
            bidders: BTreeSet::new(),
            events: events
                .iter()
                .map(|event| (event.seq, router_core::records::event(event)))
                .collect(),
            order: None,
        }
    }

    async fn view(&self, id: &AuctionId) -> Result<AuctionView, ReadError> {
        let _turn = self.reads.acquire().await;
        self.host.read(self.shard, id, ReadConsistency::AtLeast(0)).await
    }

    async fn events(&self, id: &AuctionId, after: u64, limit: usize) -> Result<Vec<Arc<Event>>, ReadError> {
        let _turn = self.reads.acquire().await;
        self.host.events(self.shard, id, after, limit).await
    }

    async fn order_row(&self, view: &AuctionView) -> Result<Option<OrderRow>, PassError> {
        let order = self.host.local_order(self.shard, &view.id).await?;
        Ok(order.map(|order| OrderRow {
            buyer: String::from(&order.buyer),
            changed_ms: order.changed_ms,
            body: router_core::records::order(view, &order),
        }))
    }

    /// All bidders of an auction, read from its full history.
    async fn bidders(&self, id: &AuctionId) -> Result<BTreeSet<String>, PassError> {
        let (mut all, mut after) = (BTreeSet::new(), 0);
        loop {
            let events = self.events(id, after, EVENTS_PER_PAGE).await?;
            let Some(last) = events.last() else { return Ok(all) };
            after = last.seq;
            all.extend(bidders(&events));
        }
    }
}

fn archived_seq(stored: Option<&AuctionSummary>) -> u64 {
    stored.map_or(0, |summary| summary.seq)
}

/// The length of the clock stall that the event records, in milliseconds, or 0.
fn stall_ms(event: &Arc<Event>) -> u64 {
    match event.kind {
        EventKind::ClockStall { duration_ms } => duration_ms,
        _ => 0,
    }
}

fn bidders(events: &[Arc<Event>]) -> impl Iterator<Item = String> {
    let bids = events
        .iter()
        .filter(|event| matches!(event.kind, EventKind::Bid { .. }));
    bids.filter_map(|event| event.actor.as_ref()).map(String::from)
}

/// The auction's phase in the archive, or `None` for a private auction or a rehearsal's lot, which are not archived.
fn phase(view: &AuctionView) -> Option<Phase> {
    (!view.is_private() && !is_rehearsal(&view.id)).then_some(match view.phase {
        auction::Phase::Draft | auction::Phase::Scheduled => Phase::Scheduled,
        auction::Phase::Live | auction::Phase::Paused => Phase::Live,
        auction::Phase::Closed(_) => Phase::Closed,
    })
}
