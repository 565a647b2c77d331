//! The order of auctions on the home page.
//!
//! It depends on no clock, so the top of the cluster is the top of its nodes' tops.

use auction::{AuctionView, Phase};
use site_types::ids::is_rehearsal;
use std::cmp::Reverse;

/// Keeps the best `limit` live auctions, followed by the `limit` scheduled ones that start first.
///
/// Running auctions rank above paused ones, then those with video, then those with more bids. Descriptions are dropped,
/// because no card shows them.
#[must_use]
pub fn top_auctions(views: Vec<AuctionView>, limit: usize) -> Vec<AuctionView> {
    let (mut live, mut scheduled) = (Vec::new(), Vec::new());
    for view in views.into_iter().filter(|view| !is_rehearsal(&view.id)) {
        match view.phase {
            Phase::Live | Phase::Paused => live.push(view),
            Phase::Scheduled => scheduled.push(view),
            Phase::Draft | Phase::Closed(_) => {}
        }
    }
    let rank = |view: &AuctionView| (view.phase == Phase::Paused, view.stream.is_none(), Reverse(view.bids));
    live.sort_unstable_by(|a, b| (rank(a), &a.id).cmp(&(rank(b), &b.id)));
    scheduled.sort_unstable_by(|a, b| (a.start_wall_ms, &a.id).cmp(&(b.start_wall_ms, &b.id)));
    live.truncate(limit);
    live.extend(scheduled.into_iter().take(limit));
    for view in &mut live {
        view.definition.description.clear();
    }
    live
}
