//! One user's transient notices about an auction. They come from the room's buffer, and cost no read and no commit.

use super::Room;
use auction::{AuctionView, Event, Id, Money, Phase};
use axum::extract::ws::Utf8Bytes;
use marketplace::account::Relations;
use router_core::{
    frames::{ServerFrame, encode},
    notices::{self, PollState},
    util::time::wall_ms,
};
use router_watch::FrameQueue;
use site_types::notices::AuctionNotice;
use std::{sync::Arc, time::Duration};
use tokio::time;

/// Minimum time between two polls, so that a burst of bids is one notice.
const MIN_INTERVAL: Duration = Duration::from_millis(250);
/// How often the start time of an auction that has not begun is compared with the clock.
const SCHEDULE_INTERVAL: Duration = Duration::from_secs(10);
/// Events scanned for a lead that was won and lost between two polls.
const MAX_EVENTS: usize = 16;

struct RoomPoll {
    /// It may be older than the events.
    view: AuctionView,
    events: Vec<Arc<Event>>,
    state: PollState,
    price: Money,
}

impl RoomPoll {
    fn of(room: &Room) -> Option<RoomPoll> {
        let view = room.cached_view.lock().as_ref()?.view.clone();
        let events = room.buffers.lock().events.tail(MAX_EVENTS);
        let newer = events.last().filter(|event| event.seq > view.seq);
        let state = newer.map_or_else(|| PollState::of(&view, wall_ms()), |event| PollState::after(event));
        let price = newer.map_or(view.price, |event| event.price);
        Some(RoomPoll {
            view,
            events,
            state,
            price,
        })
    }
}

/// Follows a room for a user, from the moment of its creation.
pub struct NoticeFeed {
    room: Arc<Room>,
    user: Id,
    last: PollState,
}

impl NoticeFeed {
    /// `None` if the room has no auction.
    pub fn new(room: Arc<Room>, user: Id) -> Option<NoticeFeed> {
        let last = RoomPoll::of(&room)?.state.initial_baseline();
        Some(NoticeFeed { room, user, last })
    }

    /// Sends `notice` frames until the auction closes.
    pub async fn run(mut self, queue: Arc<dyn FrameQueue>) {
        let mut head = self.room.head.subscribe();
        loop {
            if let Some(frame) = self.poll() {
                queue.enqueue_frame(frame);
            }
            time::sleep(MIN_INTERVAL).await;
            if matches!(self.last.phase, Phase::Closed(_)) {
                return;
            }
            let is_waiting = matches!(self.last.phase, Phase::Draft | Phase::Scheduled);
            tokio::select! {
                _ = head.changed() => {}
                () = time::sleep(SCHEDULE_INTERVAL), if is_waiting => {}
            }
        }
    }

    fn poll(&mut self) -> Option<Utf8Bytes> {
        let RoomPoll {
            view,
            events,
            state,
            price,
        } = RoomPoll::of(&self.room)?;
        let before = std::mem::replace(&mut self.last, state);
        let unseen = &events[events.partition_point(|event| event.seq <= before.seq)..];
        let mut leaders = notices::leaders_in(unseen);
        leaders.extend(before.leader.clone());
        let who = (&self.user, Relations::WATCHES);
        let is_restored = notices::restored_leader(unseen) == Some(&self.user);
        let kind = notices::notification_for((&before, &self.last), &leaders, who, &view.definition.seller)
            .or(is_restored.then_some(AuctionNotice::LeadRestored))?;
        let occasion = match kind {
            AuctionNotice::Outbid | AuctionNotice::LeadRestored => self.last.seq,
            _ => view.start_wall_ms.unwrap_or(0),
        };
        Some(encode(&ServerFrame::Notice {
            a: view.id.as_str(),
            user: self.user.as_str(),
            key: &kind.id(&format!("{}.{occasion}", view.id)),
            kind: kind.short_name(),
            topic: kind.topic(),
            title: &view.definition.title,
            price,
            currency: view.definition.terms.currency.as_str(),
        }))
    }
}
