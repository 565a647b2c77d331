//! A join with `viewer_state`: the session pushes what a page would otherwise request when a lot starts or closes.

use super::{Joined, Session, SocketState, reply_queue::ReplyQueue, shows::JoinRole};
use auction::Id;
use router_core::frames::{ServerFrame, encode};
use router_live::{
    auctions::standing,
    room::{Room, Stage},
};
use router_watch::{Watch, WatchTopic};
use std::{sync::Arc, time::Duration};
use tokio::time;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The bounds of the delay before a failed read of the standing is repeated.
const RETRY_MS: std::ops::Range<u64> = 1_000..3_000;

/// What a session pushes for one joined auction, until this is dropped.
pub(super) struct ViewerState {
    _terms: Option<Watch>,
    _end: Option<Watch>,
    /// Cancels the pending `standing` frame.
    standing: Option<DropGuard>,
}

impl Session {
    /// Starts the viewer state of the selected auctions if necessary, and sends the current user's standing in them.
    pub(super) fn push_viewer_state(&mut self, is_selected: impl Fn(&Joined) -> bool) {
        let (state, replies) = (&self.state, &self.replies);
        for entry in &mut self.joined {
            let is_wanted = entry.options.wants_viewer_state && !matches!(entry.role, JoinRole::Show(_));
            let Some(subscription) = entry.subscription.as_ref().filter(|_| is_wanted && is_selected(entry)) else {
                continue;
            };
            let watch = |topic| state.live_updates.watch(topic, None, replies.clone());
            let viewer_state = entry.viewer_state.get_or_insert_with(|| {
                // A show's viewer gets the replays of the whole show instead.
                let end = matches!(entry.role, JoinRole::Direct).then(|| WatchTopic::Ended(entry.auction.clone()));
                Box::new(ViewerState {
                    _terms: watch(WatchTopic::Terms(entry.auction.clone())),
                    _end: end.and_then(watch),
                    standing: None,
                })
            });
            viewer_state.standing = self.user.as_ref().map(|user| {
                let pending = CancellationToken::new();
                let guard = pending.clone().drop_guard();
                let send = send_standing(
                    state.clone(),
                    replies.clone(),
                    subscription.room().clone(),
                    user.id.clone(),
                );
                erased::spawn(async move { pending.run_until_cancelled(send).await });
                guard
            });
        }
    }
}

/// Sends a user's standing once the auction has opened, which is when pre-bids take effect.
async fn send_standing(state: Arc<SocketState>, replies: Arc<ReplyQueue>, room: Arc<Room>, user: Id) {
    // The room owns the sender.
    let _ = room.stage().wait_for(|stage| *stage != Stage::Waiting).await;
    loop {
        if let Ok(standing) = standing::of_viewer(&state.rooms, &room, &user).await {
            let (a, user) = (room.id.as_str(), user.as_str());
            return replies.push(encode(&ServerFrame::Standing { a, user, standing }));
        }
        time::sleep(Duration::from_millis(rand::random_range(RETRY_MS))).await;
    }
}
