//! Loads chat history from Redis at a new leader, and writes it again after a Redis outage.

use super::{Desk, Hall, Open};
use crate::redis_state::Commons;
use auction::AuctionId;
use parking_lot::Mutex;
use std::{collections::HashMap, sync::Weak, time::Duration};
use tokio::{sync::watch, time};

/// Minimum interval between full rewrites, so that they do not overload a flapping Redis. Longer than the interval at
/// which edges poll it.
const REST: Duration = Duration::from_secs(2);
/// Maximum backoff for a Redis that fails after every rewrite, as one that is out of memory does.
const REST_MAX: Duration = Duration::from_secs(300);

impl Hall {
    /// Opens an auction's chat with the history that earlier leaders saved, unless it is already open. Call this before
    /// any other operation on the chat.
    pub async fn recall(&self, auction: &AuctionId, epoch: u64) {
        let is_open = || {
            self.open
                .lock()
                .get(auction)
                .is_some_and(|open| open.desk.epoch == epoch)
        };
        if !self.commons.is_there() || is_open() {
            return;
        }
        let before = self.commons.recent(auction, epoch).await;
        // A concurrent caller may have opened it with the same history.
        if !before.is_empty() && !is_open() {
            let mut open = self.open.lock();
            if let Some(opened) = self.desk(&mut open, auction, epoch) {
                opened.desk = Desk::recalling(epoch, self.limits, before);
            }
        }
    }
}

/// Rewrites all chat history whenever Redis recovers, because it missed messages and may have lost the rest.
pub(super) async fn renew(
    desks: Weak<Mutex<HashMap<AuctionId, Open>>>,
    commons: Commons,
    mut returns: watch::Receiver<u64>,
) {
    let mut rest = REST;
    while returns.changed().await.is_ok() {
        let Some(desks) = desks.upgrade() else { return };
        let auctions: Vec<AuctionId> = desks.lock().keys().cloned().collect();
        for auction in auctions {
            let Some(place) = commons.reserve().await else { return };
            // Read and enqueue under the lock, so that a later deletion is enqueued later.
            let all = desks.lock();
            let lines = all.get(&auction).map(|open| open.desk.after(None));
            if let Some(lines) = lines.filter(|lines| !lines.is_empty()) {
                place.send((auction, lines));
            }
        }
        time::sleep(rest).await;
        rest = if returns.has_changed().unwrap_or_default() {
            (rest * 2).min(REST_MAX)
        } else {
            REST
        };
    }
}
