//! A socket's shows. Joining a show joins its stage's room, for chat and the viewer count, and then each lot in turn.
//!
//! The previous lot stays joined until the one after it starts, so that a viewer who lags still gets its close.

use super::{
    Joined, Session, SocketState,
    command::JoinOptions,
    inbound::enter,
    reply_queue::{Reply, ReplyQueue},
};
use auction::{AuctionId, FeedPosition, Id};
use router_core::{http::problem::Problem, routing::changes::retry_delay, util::frame_buffer::FrameBuffer};
use router_live::room::{RoomGuard, StartPoint};
use router_watch::show_feeds::ShowSubscription;
use router_watch::{Watch, WatchTopic};
use site_types::{error::no_such_show, ids::ShowId};
use tokio::time;
use tokio_util::sync::{CancellationToken, DropGuard};

/// A joined show.
pub(super) struct JoinedShow {
    subscription: ShowSubscription,
    /// The lot that the client followed before it reconnected, and its position there.
    resume: Option<(AuctionId, FeedPosition)>,
    /// The lot that was joined last.
    lot: Option<AuctionId>,
    accepts_deltas: bool,
    /// The update on which the next delta can build.
    delta_base: Option<usize>,
    /// With `viewer_state`, the watch of the replays once the show has ended.
    replays: Option<Watch>,
}

/// Why a socket is in a room.
pub(super) enum JoinRole {
    /// The client joined an auction, or its join of a show is pending.
    Direct,
    Show(Box<JoinedShow>),
    /// The session joined a lot for a show.
    Lot {
        show: Id,
        /// Cancels the join if it is still pending.
        _pending: DropGuard,
    },
}

impl Joined {
    /// The show for which the session joined this auction.
    fn parent(&self) -> Option<&Id> {
        match &self.role {
            JoinRole::Lot { show, .. } => Some(show),
            JoinRole::Direct | JoinRole::Show(_) => None,
        }
    }
}

/// Subscribes to a show's feed, and returns the room of its stage and a starting point without a snapshot.
pub(super) async fn enter_show(
    state: &SocketState,
    replies: &ReplyQueue,
    join: u64,
    id: &Id,
    resume: Option<(AuctionId, FeedPosition)>,
    accepts_deltas: bool,
) -> Result<(RoomGuard, StartPoint), Problem> {
    let show = ShowId::parse(id).ok_or_else(no_such_show)?;
    // The room comes first, because it fails for an unknown show and is subject to the limit on rooms.
    let guard = state.rooms.enter(id).await?;
    let subscription = state.show_feeds.subscribe(&show, replies.wake.clone()).await?;
    let mut start = guard.room().snapshot(0).await?;
    start.frames.clear();
    let show = Box::new(JoinedShow {
        subscription,
        resume,
        lot: None,
        accepts_deltas,
        delta_base: None,
        replays: None,
    });
    replies.push_reply(Reply::ShowJoined { join, show });
    Ok((guard, start))
}

impl Session {
    /// Leaves an auction, or a show with its lots.
    pub(super) fn leave_room(&mut self, id: &Id) {
        self.joined
            .retain(|entry| entry.auction != *id && entry.parent() != Some(id));
    }

    /// The room for chat and reactions that are addressed to `id`. A show's lots share the show's.
    pub(super) fn chat_room(&self, id: Id) -> Id {
        let entry = self.joined.iter().find(|entry| entry.auction == id);
        entry.and_then(Joined::parent).cloned().unwrap_or(id)
    }

    pub(super) fn on_show_joined(&mut self, join: u64, show: Box<JoinedShow>) {
        if let Some(entry) = self.joined.iter_mut().find(|entry| entry.join == join) {
            entry.role = JoinRole::Show(show);
        }
    }

    /// Writes the frame of each show that has changed, and joins the lots that have started.
    pub(super) fn follow_shows(&mut self, out: &mut FrameBuffer) {
        let mut joins = Vec::new();
        for entry in &mut self.joined {
            let JoinRole::Show(show) = &mut entry.role else {
                continue;
            };
            let Some(update) = show.subscription.take_update() else {
                continue;
            };
            for frame in update.frames_after(show.delta_base) {
                out.push_text(frame);
            }
            show.delta_base = show.accepts_deltas.then_some(update.number());
            if update.has_ended && entry.options.wants_viewer_state && show.replays.is_none() {
                let topic = WatchTopic::Ended(entry.auction.clone());
                show.replays = self.state.live_updates.watch(topic, None, self.replies.clone());
            }
            let resumed = show.resume.take().filter(|(lot, _)| update.started.contains(lot));
            let resumed = resumed.map(|(lot, from)| (lot, Some(from)));
            for (lot, from) in resumed.into_iter().chain(update.current.clone().map(|lot| (lot, None))) {
                if show.lot.as_ref() != Some(&lot) {
                    joins.push(LotJoin {
                        show: entry.auction.clone(),
                        previous: show.lot.replace(lot.clone()),
                        lot,
                        from,
                        options: entry.options,
                    });
                }
            }
        }
        for join in joins {
            self.join_lot(join);
        }
    }

    /// Joins a lot, and retries for as long as the socket needs it, because the client did not ask and cannot retry.
    fn join_lot(&mut self, request: LotJoin) {
        let LotJoin {
            show,
            previous,
            lot,
            from,
            options,
        } = request;
        self.joined
            .retain(|entry| entry.parent() != Some(&show) || Some(&entry.auction) == previous.as_ref());
        // This replaces the client's own join, if any, because the viewer of a show expects a snapshot of each lot.
        self.leave_room(&lot);
        self.joins += 1;
        let (state, replies, join) = (self.state.clone(), self.replies.clone(), self.joins);
        let pending = CancellationToken::new();
        self.joined.push(Joined {
            auction: lot.clone(),
            join,
            options,
            subscription: None,
            viewer_state: None,
            notices: None,
            role: JoinRole::Lot {
                show,
                _pending: pending.clone().drop_guard(),
            },
        });
        let retries = async move {
            loop {
                if let Ok((guard, start)) = enter(&state, &lot, None, from, options.mode).await {
                    replies.push_reply(Reply::Joined { join, guard, start });
                    return;
                }
                time::sleep(retry_delay()).await;
            }
        };
        erased::spawn(async move { pending.run_until_cancelled(retries).await });
    }
}

/// A lot to join for a show.
struct LotJoin {
    show: Id,
    previous: Option<AuctionId>,
    lot: AuctionId,
    from: Option<FeedPosition>,
    options: JoinOptions,
}
