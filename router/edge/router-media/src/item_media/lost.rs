//! Finds media whose files are missing from the store, and lost media whose files are back.
//!
//! A node checks media when a request for one of its files returns 404. It also scans each of its shards: when its
//! replica is new, as after a restart, a replaced disk or a restore, and then every few hours. Lost media is checked
//! more often. Only "not found" counts as missing, so an outage of the store or of a node marks nothing.
//!
//! The store grows with every sale, so it is listed only by the first scans after a start or a change of replicas.

use super::{ItemMediaState, has_left, is_migrated, unlisted, worker};
use auction::{AuctionId, Id};
use marketplace::item_media::{ItemMedia, JobStatus, MediaAction};
use media_store::MediaStore;
use parking_lot::Mutex;
use placement::{NodeId, ReplicaId, ShardId};
use router_core::{metrics::DamageKind, util::ids::system_actor};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Weak,
    time::Duration,
};
use tokio::time::{self, Instant};

/// Anyone can cause a 404, so this bounds the checks per `SUSPECT_INTERVAL`.
const SUSPECTS_MAX: usize = 64;
const SUSPECT_INTERVAL: Duration = Duration::from_secs(2);
/// How often lost media is checked. A new replica has this long to catch up before its scan.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);
/// With much lost media the checks pause for ten times as long as they took, up to this.
const PAUSE_MAX: Duration = Duration::from_secs(600);
const SCAN_INTERVAL: Duration = Duration::from_secs(6 * 3_600);
/// Covers two scans, because the first may have met an outage.
const LISTING_PERIOD: Duration = Duration::from_hours(9);

/// Media for which a file request returned 404.
#[derive(Default)]
pub struct Suspects(Mutex<BTreeSet<(AuctionId, Id)>>);

impl Suspects {
    pub fn add(&self, auction: &str, media: &str) {
        let mut suspects = self.0.lock();
        if suspects.len() < SUSPECTS_MAX {
            suspects.extend(Id::parse(auction).zip(Id::parse(media)));
        }
    }
}

/// Which store must have the files of ready media.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Holder {
    /// This node's, which may be the shared one.
    ThisNode,
    OtherNode,
    /// The store of a node that left without a successor. Any node with a copy, such as from a restore, takes over.
    Departed,
}

/// The correction to the gallery, given whether the store of `me` has the files.
fn correction(media: &ItemMedia, holder: Holder, has_files: bool, me: NodeId) -> Option<MediaAction> {
    let id = media.id.clone();
    match (media.status, holder, has_files) {
        (JobStatus::Ready, Holder::ThisNode | Holder::Departed, false) => {
            Some(MediaAction::MarkLost { id, node: media.node })
        }
        (JobStatus::Ready, Holder::Departed, true) | (JobStatus::Lost, _, true) => {
            Some(MediaAction::MarkFound { id, node: me.0 })
        }
        _ => None,
    }
}

async fn check(state: &ItemMediaState, store: &MediaStore, auction: &AuctionId, media: &ItemMedia) {
    let (map, me) = (state.routes.map(), state.routes.me());
    let holder = match map.data_holder(NodeId(media.node)) {
        node if store.is_shared() || node == me => Holder::ThisNode,
        node if has_left(&map, node) => Holder::Departed,
        _ => Holder::OtherNode,
    };
    let is_concerned =
        media.status == JobStatus::Lost || media.status == JobStatus::Ready && holder != Holder::OtherNode;
    if !is_concerned || !is_migrated(&map) || !store.is_shared() && has_left(&map, me) {
        return;
    }
    let Ok(info) = serde_json::from_str(&media.detail) else {
        return;
    };
    let Ok(has_files) = store.has_renditions(auction.as_str(), media.id.as_str(), &info).await else {
        return;
    };
    let Some(action) = correction(media, holder, has_files, me) else {
        return;
    };
    match worker::command(state, auction, system_actor(), action).await {
        Ok(Ok(_)) if has_files => {
            if media.status == JobStatus::Lost {
                DamageKind::Media.count_repaired();
            }
            tracing::info!(%auction, media = %media.id, "found the files of item media");
        }
        Ok(Ok(_)) => {
            DamageKind::Media.count_found();
            tracing::warn!(
                %auction, media = %media.id, node = media.node,
                "the files of item media are missing; it is hidden until they are restored or its seller replaces it"
            );
        }
        // The gallery has changed, or its shard is unavailable and the next 404 or scan repeats the check.
        _ => {}
    }
}

/// Checks an auction's media as its shard lists it, or `only` one of them. Returns `None` if the shard is unavailable,
/// and otherwise whether it still lists any.
async fn check_auction(
    state: &ItemMediaState,
    store: &MediaStore,
    auction: &AuctionId,
    only: Option<&Id>,
) -> Option<bool> {
    let Ok(gallery) = worker::read_replica(state, auction).await.ok()? else {
        return Some(false);
    };
    for media in gallery.iter().filter(|media| only.is_none_or(|id| *id == media.id)) {
        check(state, store, auction, media).await;
    }
    Some(!gallery.is_empty())
}

/// When to scan each local shard. A change of its replica, or of the nodes that have left, brings the scan forward.
#[derive(Default)]
struct Schedule(BTreeMap<ShardId, ((ReplicaId, usize), Instant)>);

impl Schedule {
    fn is_due(&mut self, shard: ShardId, circumstances: (ReplicaId, usize), now: Instant) -> bool {
        match self.0.get_mut(&shard) {
            Some((known, due)) if *known == circumstances => {
                let is_due = *due <= now;
                if is_due {
                    *due = now + SCAN_INTERVAL;
                }
                is_due
            }
            _ => {
                self.0.insert(shard, (circumstances, now));
                false
            }
        }
    }
}

/// The replicas of the nodes that have not left.
type Placement = Vec<(NodeId, Vec<Option<ReplicaId>>)>;

fn current_placement(state: &ItemMediaState) -> Placement {
    let map = state.routes.map();
    let mut placement = Placement::new();
    for &node in map.nodes.keys().filter(|node| !has_left(&map, **node)) {
        let replicas = (1..=map.shards).map(|shard| map.replica_on(ShardId(shard), node));
        placement.push((node, replicas.collect()));
    }
    placement
}

/// The time after a change of the placement in which scans list the store.
#[derive(Default)]
struct ListingWindow(Option<(Placement, Instant)>);

impl ListingWindow {
    fn is_open(&mut self, placement: Placement, now: Instant) -> bool {
        self.0.take_if(|(known, _)| *known != placement);
        now < self.0.get_or_insert((placement, now + LISTING_PERIOD)).1
    }
}

async fn scan_local_shards(state: &ItemMediaState, store: &MediaStore, schedule: &mut Schedule, lists_store: bool) {
    let (map, me) = (state.routes.map(), state.routes.me());
    let departed = map.nodes.keys().filter(|node| has_left(&map, **node)).count();
    let mut scanned = BTreeSet::new();
    for shard in (1..=map.shards).map(ShardId) {
        // One replica is enough to scan a shared store.
        let is_ours = !store.is_shared() || map.preferred_leader(shard) == Some(me);
        let Some(replica) = map.replica_on(shard, me).filter(|_| is_ours) else {
            continue;
        };
        let is_full = schedule.is_due(shard, (replica, departed), Instant::now());
        scanned.extend(is_full.then_some(shard));
        for (auction, gallery) in state.jobs.local_galleries(shard) {
            let items = gallery.items.iter();
            for media in items.filter(|media| is_full || media.status == JobStatus::Lost) {
                check(state, store, &auction, media).await;
            }
            if is_full && !lists_store {
                unlisted::correct_manifest(state, store, &auction).await;
            }
        }
    }
    if scanned.is_empty() || !lists_store {
        return;
    }
    for auction in store.auctions().await.unwrap_or_default() {
        if let Some(auction) = Id::parse(&auction).filter(|_| scanned.contains(&map.shard_of(&auction))) {
            unlisted::correct_manifest(state, store, &auction).await;
        }
    }
}

/// Auctions that had media at their last check, and so are scanned after their close too.
type KnownAuctions = Mutex<BTreeSet<AuctionId>>;

/// Checks the auctions that may have files in this node's own store, but whose shards are on other nodes.
async fn scan_remote_shards(state: &ItemMediaState, store: &MediaStore, known: &KnownAuctions, lists_store: bool) {
    let routes = &state.routes;
    let map = routes.map();
    let is_remote = |shard: ShardId| map.replica_on(shard, routes.me()).is_none();
    let mut auctions = std::mem::take(&mut *known.lock());
    if lists_store {
        let stored = store.auctions().await.unwrap_or_default();
        auctions.extend(stored.iter().filter_map(|auction| Id::parse(auction)));
    }
    for shard in (1..=map.shards).map(ShardId) {
        if !lists_store && is_remote(shard) {
            let unclosed = routes.nearest(shard, |node| routes.auctions.list(node, shard)).await;
            auctions.extend(unclosed.into_iter().flatten().map(|view| view.id));
        }
    }
    auctions.retain(|auction| is_remote(map.shard_of(auction.as_str())));
    for auction in auctions {
        let has_media = check_auction(state, store, &auction, None).await;
        unlisted::correct_manifest(state, store, &auction).await;
        if has_media != Some(false) {
            known.lock().insert(auction);
        }
    }
}

/// Runs until the edge is dropped.
#[erased::boxed]
pub async fn run(state: Weak<ItemMediaState>, store: MediaStore) {
    let known = KnownAuctions::default();
    let suspects = async {
        loop {
            time::sleep(SUSPECT_INTERVAL).await;
            let Some(state) = state.upgrade() else { return };
            let suspects = std::mem::take(&mut *state.suspects.0.lock());
            for (auction, media) in suspects {
                let has_media = check_auction(&state, &store, &auction, Some(&media)).await;
                if has_media == Some(true) && !store.is_shared() {
                    known.lock().insert(auction);
                }
            }
        }
    };
    let scans = async {
        let (mut schedule, mut remote_due) = (Schedule::default(), Instant::now());
        let mut window = ListingWindow::default();
        let mut started = Instant::now();
        loop {
            time::sleep((10 * started.elapsed()).clamp(RECHECK_INTERVAL, PAUSE_MAX)).await;
            started = Instant::now();
            let Some(state) = state.upgrade() else { return };
            if !is_migrated(&state.routes.map()) || store.ping().await.is_err() {
                continue;
            }
            let lists_store = window.is_open(current_placement(&state), Instant::now());
            scan_local_shards(&state, &store, &mut schedule, lists_store).await;
            if !store.is_shared() && remote_due <= Instant::now() {
                remote_due = Instant::now() + SCAN_INTERVAL;
                scan_remote_shards(&state, &store, &known, lists_store).await;
            }
        }
    };
    tokio::join!(Box::pin(suspects), Box::pin(scans));
}

#[cfg(test)]
mod tests {
    use super::*;
    use marketplace::item_media::MediaKind;

    #[test]
    fn only_a_store_that_must_have_the_files_reports_them_lost() {
        use {Holder::*, JobStatus::*};
        let id = || Id::parse("photo").unwrap();
        let lost = Some(MediaAction::MarkLost { id: id(), node: 3 });
        let found = Some(MediaAction::MarkFound { id: id(), node: 1 });
        // status | holder | correction without the files | with them
        for (status, holder, without, with) in [
            (Ready, ThisNode, &lost, &None),
            (Ready, OtherNode, &None, &None),
            (Ready, Departed, &lost, &found),
            (Lost, ThisNode, &None, &found),
            (Lost, OtherNode, &None, &found),
            (Working, ThisNode, &None, &None),
            (Deleted, Departed, &None, &None),
        ] {
            let media = ItemMedia {
                id: id(),
                kind: MediaKind::Image,
                name: String::new(),
                status,
                node: 3,
                until_ms: 0,
                attempts: 1,
                progress_ppm: 0,
                detail: String::new(),
            };
            let corrections = [false, true].map(|has_files| correction(&media, holder, has_files, NodeId(1)));
            assert_eq!(corrections.each_ref(), [without, with], "{status:?} on {holder:?}");
        }
    }

    #[test]
    fn a_new_replica_is_scanned_at_the_next_tick() {
        let (mut schedule, start) = (Schedule::default(), Instant::now());
        // seconds | replica | is due
        for (s, replica, is_due) in [
            (0, 1, false),
            (20, 1, true),
            (40, 1, false),
            (60, 2, false),
            (80, 2, true),
            (79 + SCAN_INTERVAL.as_secs(), 2, false),
            (80 + SCAN_INTERVAL.as_secs(), 2, true),
        ] {
            let now = start + Duration::from_secs(s);
            assert_eq!(
                schedule.is_due(ShardId(1), (ReplicaId(replica), 0), now),
                is_due,
                "at {s} s"
            );
        }
    }

    #[test]
    fn only_the_first_two_scans_of_a_placement_list_the_store() {
        let mut window = ListingWindow::default();
        let start = Instant::now();
        for (scan, replica, is_open) in [(0, 1, true), (1, 1, true), (2, 1, false), (9, 1, false), (10, 2, true)] {
            let placement = vec![(NodeId(1), vec![Some(ReplicaId(replica))])];
            assert_eq!(
                window.is_open(placement, start + SCAN_INTERVAL * scan),
                is_open,
                "{scan}"
            );
        }
    }
}
