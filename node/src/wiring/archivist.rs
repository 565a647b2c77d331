//! The archiver: projects changed auctions from this node's shards into the archive (change data capture).
//!
//! ```text
//!   replica --changed ids--> dirty set --read summary, view, new events--> fold --> archive --checkpoint--> offset
//! ```
//!
//! An embedded archive receives every shard with a local replica. A shared archive receives each shard from its leader.
//! During an archive outage only ids are buffered, and the archiver later catches up from the shards. Writes are
//! idempotent, so a deposed leader and its successor can safely archive the same shard.

use archive::{Archive, Card, Deal, Failed, Journal, Note, Offset, Phase, Seen, Write, fold};
use auction::{AuctionId, AuctionView, Event, EventKind};
use futures_util::future::try_join_all;
use placement::{ClusterMap, NodeId, ShardId};
use raft_store::{Fresh, Host, ReadError};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

/// Changes within this window are batched, so that a burst of bids costs one read and one summary row.
const GATHER: Duration = Duration::from_millis(50);
/// The batching window for a remote database, where each statement costs more.
const GATHER_SHARED: Duration = Duration::from_millis(200);
/// Retry delay after a failure.
const AGAIN: Duration = Duration::from_secs(1);
/// Poll interval for changes in the set of local replicas.
const LOOK: Duration = Duration::from_secs(2);
/// Minimum interval between offset checkpoints, each of which costs an fsync.
const REACH: Duration = Duration::from_secs(10);
/// Auctions read concurrently.
const TOGETHER: usize = 64;
/// Events per page.
const EVENTS: usize = 500;
/// Maximum cached auction summaries per shard.
const CARDS_MAX: usize = 10_000;

/// The archiver of one node.
#[derive(Clone)]
pub(crate) struct Archivist {
    me: NodeId,
    host: Host,
    archive: Archive,
}

/// Why a pass over a shard ended.
enum Break {
    /// The shard no longer has a replica on this node.
    NotHere,
    /// The shard's state or the archive was replaced, so the pass must restart.
    Replaced,
    Failed(Failed),
}

impl From<Failed> for Break {
    fn from(failed: Failed) -> Break {
        Break::Failed(failed)
    }
}

impl From<ReadError> for Break {
    fn from(error: ReadError) -> Break {
        match error {
            ReadError::NotHere => Break::NotHere,
            error => Break::Failed(Failed(error.to_string())),
        }
    }
}

impl Archivist {
    pub(crate) fn new(me: NodeId, host: Host, archive: Archive) -> Archivist {
        Archivist { me, host, archive }
    }

    /// Runs one task for each shard that this node must archive. Never returns.
    pub(crate) async fn run(self) {
        let mut tasks = JoinSet::new();
        tasks.spawn(self.archive.clone().look_after());
        let mut running: BTreeMap<ShardId, AbortHandle> = BTreeMap::new();
        let mut changes = self.host.leadership_changes();
        loop {
            changes.borrow_and_update();
            let wanted = self.wanted();
            running.retain(|shard, task| {
                let stays = wanted.contains(shard) && !task.is_finished();
                if !stays {
                    task.abort();
                }
                stays
            });
            for shard in wanted {
                let one = self.clone();
                running
                    .entry(shard)
                    .or_insert_with(|| tasks.spawn(async move { one.follow(shard).await }));
            }
            while tasks.try_join_next().is_some() {}
            // Also poll, because adding or removing a replica is not a leadership change.
            let _ = tokio::time::timeout(LOOK, changes.changed()).await;
        }
    }

    fn wanted(&self) -> BTreeSet<ShardId> {
        let ours = |leader: Option<NodeId>| !self.archive.is_shared() || leader == Some(self.me);
        let shards = self.host.leaders().into_iter();
        let wanted = shards.filter(|(shard, _, leader)| *shard != ShardId::META && ours(*leader));
        wanted.map(|(shard, ..)| shard).collect()
    }

    /// Archives a shard until its local replica is gone, and retries after failures.
    async fn follow(&self, shard: ShardId) {
        let mut is_told = false;
        loop {
            match self.pass(shard, &mut is_told).await {
                Break::NotHere => return,
                Break::Replaced => {}
                Break::Failed(why) => {
                    crate::metrics::archive_failed();
                    if !is_told {
                        tracing::warn!(shard = shard.0, %why, "not archived: tried again every second");
                    }
                    is_told = true;
                    tokio::time::sleep(AGAIN).await;
                }
            }
        }
    }

    /// Catches up from the archive's offset and then follows changes. Returns why it stopped.
    async fn pass(&self, shard: ShardId, is_told: &mut bool) -> Break {
        match self.archive_all(shard, is_told).await {
            Ok(never) => match never {},
            Err(why) => why,
        }
    }

    async fn archive_all(&self, shard: ShardId, is_told: &mut bool) -> Result<std::convert::Infallible, Break> {
        let (changes, mut renewed) = (self.host.changes(shard).ok_or(Break::NotHere)?, self.archive.renewed());
        let known = self.archive.offset(shard.0).await?;
        let at_ms = self.host.wall_ms();
        // `changes` is subscribed before this scan, so no concurrent change is missed.
        let unseen = self.host.unseen(shard, known.epoch, known.settled, known.at_ms)?;
        let mut cards = HashMap::new();
        let gather = if self.archive.is_shared() {
            GATHER_SHARED
        } else {
            GATHER
        };
        self.write(shard, unseen.auctions, &mut cards).await?;
        let (mut reached, mut at) = (known, Instant::now());
        let mut seen = Offset {
            epoch: unseen.epoch,
            settled: unseen.settled,
            at_ms,
        };
        if std::mem::take(is_told) {
            tracing::info!(shard = shard.0, "archived again");
        }
        loop {
            if seen != reached && (at.elapsed() >= REACH || reached == known) {
                self.archive.reach(shard.0, seen).await?;
                (reached, at) = (seen, Instant::now());
            }
            // All auctions settled so far are already in the change set, so this offset is safe after the next write.
            let at_ms = self.host.wall_ms();
            let (epoch, settled) = self.host.settled_so_far(shard).ok_or(Break::NotHere)?;
            let mut changed = tokio::select! {
                changed = changes.next() => changed,
                // The archive may have lost acknowledged writes.
                _ = renewed.changed() => return Err(Break::Replaced),
            };
            if !changed.all {
                tokio::time::sleep(gather).await;
                let more = changes.take();
                changed.all |= more.all;
                changed.auctions.extend(more.auctions);
            }
            if changed.all {
                return Err(Break::Replaced);
            }
            self.write(shard, changed.auctions.into_iter().collect(), &mut cards)
                .await?;
            seen = Offset { epoch, settled, at_ms };
        }
    }

    /// Brings the archive up to date for `auctions`. `cards` caches their archived summaries.
    async fn write(
        &self,
        shard: ShardId,
        auctions: Vec<AuctionId>,
        cards: &mut HashMap<AuctionId, Card>,
    ) -> Result<(), Break> {
        for some in auctions.chunks(TOGETHER) {
            let mut left: Vec<AuctionId> = some.to_vec();
            while !left.is_empty() {
                let pages = left.into_iter().map(|id| self.page(shard, cards.get(&id).cloned(), id));
                let pages = try_join_all(pages).await?;
                let writes: Vec<(AuctionId, Write, bool)> = pages.into_iter().flatten().collect();
                self.archive
                    .put(writes.iter().map(|(_, write, _)| write.clone()).collect())
                    .await?;
                left = Vec::new();
                for (id, write, more) in writes {
                    crate::metrics::archived(write.events.len() as u64);
                    if more {
                        left.push(id.clone());
                    }
                    // Closed auctions rarely change, so they are not cached.
                    if more || write.card.phase != Phase::Closed {
                        cards.insert(id, write.card);
                    } else {
                        cards.remove(&id);
                    }
                }
                if cards.len() > CARDS_MAX {
                    cards.clear();
                }
            }
        }
        Ok(())
    }

    /// Builds the next write for one auction, and whether more events follow. `None` if there is nothing to write.
    async fn page(
        &self,
        shard: ShardId,
        card: Option<Card>,
        id: AuctionId,
    ) -> Result<Option<(AuctionId, Write, bool)>, Break> {
        let view = match self.host.read(shard, &id, Fresh::AtLeast(0)).await {
            Ok(view) => view,
            // Skip an unreadable auction. Another replica may still have its record.
            Err(ReadError::NotFound | ReadError::Lost | ReadError::Damaged) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let Some(phase) = phase(&view) else { return Ok(None) };
        let card = match card {
            None => self.archive.card(id.as_str()).await?,
            known => known,
        };
        let after = card.as_ref().map_or(0, |card| card.seq);
        let events = self.host.events(shard, &id, after, EVENTS).await?;
        let seq = events.last().map_or(after, |event| event.seq);
        let whole = seq >= view.seq;
        let is_over = whole && phase == Phase::Closed;
        let bidders = match &card {
            // The bidders were written with the close.
            Some(card) if card.phase == Phase::Closed => BTreeSet::new(),
            _ if !is_over => BTreeSet::new(),
            _ if after == 0 => bidders(&events).collect(),
            _ => self.bidders(shard, &id).await?,
        };
        let order = if is_over {
            self.host.order_here(shard, &id).await?
        } else {
            None
        };
        let deal = order.map(|order| Deal {
            to: String::from(&order.to),
            changed_ms: order.changed_ms,
            body: router::records::order(&view, &order),
        });
        let seen = Seen {
            auction: String::from(&id),
            version: view.version,
            seq,
            phase: if whole { phase } else { Phase::Live },
            title: view.definition.title.clone(),
            seller: String::from(&view.definition.seller),
            currency: view.definition.terms.currency.as_str().into(),
            price: view.price,
            start_ms: view.start_wall_ms.filter(|_| phase == Phase::Scheduled),
            ct: events.last().map_or(view.ct.0, |event| event.ct.0),
            told_ms: events
                .first()
                .filter(|event| event.seq == 1)
                .and_then(|first| Some((first.at_ms?, first.ct.0))),
            held_ms: events.iter().map(held).sum(),
            body: router::records::auction(&view, shard.0),
            bidders,
            events: events
                .iter()
                .map(|event| (event.seq, router::records::event(event)))
                .collect(),
            deal,
        };
        Ok(fold(card.as_ref(), seen, self.host.wall_ms()).map(|write| (id, write, !whole)))
    }

    /// All bidders of an auction, read from its full history.
    async fn bidders(&self, shard: ShardId, id: &AuctionId) -> Result<BTreeSet<String>, Break> {
        let (mut all, mut after) = (BTreeSet::new(), 0);
        loop {
            let events = self.host.events(shard, id, after, EVENTS).await?;
            let Some(last) = events.last() else { return Ok(all) };
            after = last.seq;
            all.extend(bidders(&events));
        }
    }
}

/// The length of the clock stall that the event records, in milliseconds, or 0.
fn held(event: &Arc<Event>) -> u64 {
    match event.kind {
        EventKind::Held { dms } => dms,
        _ => 0,
    }
}

fn bidders(events: &[Arc<Event>]) -> impl Iterator<Item = String> {
    let bids = events
        .iter()
        .filter(|event| matches!(event.kind, EventKind::Bid { .. }));
    bids.filter_map(|event| event.actor.as_ref()).map(String::from)
}

/// Copies the admin audit log to the archive, because the map keeps only recent entries. All nodes write the same rows.
pub(crate) async fn note_deeds(mut map: watch::Receiver<Arc<ClusterMap>>, journal: Journal) {
    let mut noted = 0;
    loop {
        let newest = map.borrow_and_update().clone();
        for said in newest.steering.said.iter().filter(|said| said.version > noted) {
            let note = router::records::audit_entry(said.at_ms, &said.who, &said.what, said.why.as_deref());
            journal.note(Note {
                id: format!("map-{}", said.version),
                ..note
            });
        }
        noted = newest.steering.version.max(noted);
        if map.changed().await.is_err() {
            return;
        }
    }
}

/// The auction's phase in the archive, or `None` for a private auction, which is not archived.
fn phase(view: &AuctionView) -> Option<Phase> {
    (!view.is_private()).then_some(match view.phase {
        auction::Phase::Draft | auction::Phase::Scheduled => Phase::Scheduled,
        auction::Phase::Live | auction::Phase::Paused => Phase::Live,
        auction::Phase::Closed(_) => Phase::Closed,
    })
}
