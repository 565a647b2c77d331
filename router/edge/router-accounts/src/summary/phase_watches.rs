//! Waits for auctions to open or to close. All users on an edge share one watch of each auction.

use auction::{Id, Phase};
use futures_util::{
    FutureExt as _, StreamExt as _,
    future::{BoxFuture, Shared, WeakShared},
    stream::{self, FuturesUnordered},
};
use marketplace::topic::Topic;
use placement::NodeId;
use router_core::{
    ports::Freshness,
    routing::{RouteError, ShardRouter},
};
use router_watch::ChangeStream;
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::{
    sync::{Mutex, watch},
    time,
};

/// Minimum time between two reads of an auction.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Completes when an auction has reached the awaited phase. Dropping the last clone ends the watch.
pub(super) type PhaseChange = Shared<BoxFuture<'static, ()>>;

pub(super) struct PhaseWatches {
    is_awaited: fn(Phase) -> bool,
    watches: Mutex<HashMap<Id, WeakShared<BoxFuture<'static, ()>>>>,
}

impl PhaseWatches {
    pub(super) fn until(is_awaited: fn(Phase) -> bool) -> PhaseWatches {
        PhaseWatches {
            is_awaited,
            watches: Mutex::default(),
        }
    }

    pub(super) async fn of(&self, routes: &Arc<ShardRouter>, auction: &Id) -> PhaseChange {
        let mut watches = self.watches.lock().await;
        let known = watches.get(auction).and_then(WeakShared::upgrade);
        if let Some(change) = known.filter(|change| change.peek().is_none()) {
            return change;
        }
        watches.retain(|_, change| change.upgrade().is_some());
        let change = wait_for(routes.clone(), auction.clone(), self.is_awaited)
            .boxed()
            .shared();
        watches.extend(change.downgrade().map(|weak| (auction.clone(), weak)));
        change
    }
}

async fn wait_for(routes: Arc<ShardRouter>, auction: Id, is_awaited: fn(Phase) -> bool) {
    let mut changes = routes.changes(Topic::Auction(auction.clone()));
    let mut has_failed = false;
    while has_failed || changes.next().await.is_some() {
        has_failed = match routes.read(&auction, Freshness::Linearizable).await {
            Ok(view) if !is_awaited(view.phase) => false,
            Ok(_) | Err(RouteError::NotFound | RouteError::Lost) => return,
            Err(_) => true,
        };
        time::sleep(MIN_INTERVAL).await;
    }
}

/// Yields `node` whenever one of the latest `awaited` changes happens.
pub(super) fn completions(awaited: watch::Receiver<Vec<PhaseChange>>, node: NodeId) -> ChangeStream {
    let pending = FuturesUnordered::<PhaseChange>::new();
    let ends = stream::unfold((awaited, pending), move |(mut awaited, mut pending)| async move {
        loop {
            tokio::select! {
                Some(()) = pending.next() => break,
                changed = awaited.changed() => changed.ok()?,
            }
            pending = awaited.borrow_and_update().iter().cloned().collect();
        }
        Some((node, (awaited, pending)))
    });
    ends.boxed()
}
