//! What a hall keeps in the `commons`, for leaders after this one.

use super::{Desk, Hall, Open};
use crate::redis_state::Commons;
use auction::AuctionId;
use parking_lot::Mutex;
use std::{collections::HashMap, sync::Weak, time::Duration};
use tokio::{sync::watch, time};

/// Between two times that all is told again: of a Redis that fails now and then this must not be what fills it. Edges ask
/// it for something more often.
const REST: Duration = Duration::from_secs(2);
/// The same, of one that fails again each time: one that is full answers, and keeps nothing.
const REST_MAX: Duration = Duration::from_secs(300);

impl Hall {
    /// Opens the desk of an auction with what leaders before this one have kept of its chat, unless it is open: to be called before anything
    /// else is done there.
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
        // Whoever came meanwhile has opened it by the same lines.
        if !before.is_empty() && !is_open() {
            let mut open = self.open.lock();
            if let Some(opened) = self.desk(&mut open, auction, epoch) {
                opened.desk = Desk::recalling(epoch, self.limits, before);
            }
        }
    }
}

/// Tells the commons all that desks remember whenever they are back: what was said meanwhile went nowhere, and they may have lost the rest.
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
            // Read and sent under the lock: what is taken back afterwards is told afterwards.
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
