//! The tasks behind the `terms` and `ended` frames. Each reads once for all viewers of a room on this edge.

use super::{LiveUpdates, Update, WatchTopic};
use auction::{AuctionId, Id};
use commerce::ids::RoomId;
use router_core::{
    frames::{ServerFrame, encode},
    http::problem::{EdgeCode, Problem},
};
use router_live::room::{RoomGuard, Stage};
use router_media::recordings::replays;
use router_orders::sale_terms;
use std::{sync::Arc, time::Duration};
use tokio::time;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Until a lot starts, its terms follow the seller's settings, whose changes the room does not receive.
const WAITING_TERMS_REFRESH: Duration = Duration::from_secs(10);
/// A recording's last segments are stored a few seconds after the close.
const REPLAY_POLL: Duration = Duration::from_secs(2);
const REPLAY_POLLS: usize = 15;
/// The interval after those polls, in case the node that has the recording was unreachable.
const REPLAY_REFRESH: Duration = Duration::from_secs(60);

async fn enter(updates: &LiveUpdates, id: &Id) -> RoomGuard {
    loop {
        if let Ok(guard) = updates.rooms.enter(id).await {
            return guard;
        }
        time::sleep(RETRY_DELAY).await;
    }
}

/// Publishes a lot's terms, and again when it starts. Runs until the topic's last watch aborts it.
pub(super) async fn publish_terms(updates: Arc<LiveUpdates>, id: AuctionId, generation: u64) {
    let (guard, topic) = (enter(&updates, &id).await, WatchTopic::Terms(id.clone()));
    let mut stages = guard.room().stage();
    loop {
        let is_waiting = *stages.borrow_and_update() == Stage::Waiting;
        let refresh = match read_terms(&updates, &id).await {
            Ok(update) => {
                updates.publish(&topic, generation, update);
                if is_waiting {
                    WAITING_TERMS_REFRESH
                } else {
                    Duration::MAX
                }
            }
            Err(problem) => {
                tracing::debug!(auction = %id, code = problem.code, "failed to read a lot's terms");
                RETRY_DELAY
            }
        };
        // The guard keeps the sender alive.
        let _ = time::timeout(refresh, stages.changed()).await;
    }
}

async fn read_terms(updates: &LiveUpdates, id: &AuctionId) -> Result<Update, Problem> {
    let view = updates.rooms.current_view(id).await;
    let view = view.ok_or_else(|| Problem::edge(EdgeCode::Unavailable))?;
    let terms = sale_terms::of_lot(&updates.orders, &view).await?;
    Ok(Update::Public(encode(&ServerFrame::Terms { a: id.as_str(), terms })))
}

/// Publishes the `ended` frame until the replays are complete. It waits for an auction's close. A show is watched only
/// once it has ended.
pub(super) async fn publish_end(updates: Arc<LiveUpdates>, id: Id, generation: u64) {
    let (guard, topic) = (enter(&updates, &id).await, WatchTopic::Ended(id.clone()));
    if matches!(RoomId::of(&id), RoomId::Auction(_)) {
        let _ = guard.room().stage().wait_for(|stage| *stage == Stage::Closed).await;
    }
    let view = loop {
        match updates.rooms.current_view(&id).await {
            Some(view) => break view,
            None => time::sleep(RETRY_DELAY).await,
        }
    };
    for poll in 0.. {
        let read = replays::read(&updates.recordings, &id, view.seq).await;
        // A failed store must neither hold back the reason for a cancellation nor remove replays already sent.
        if read.is_ok() || poll == 0 {
            let replays = read.unwrap_or_default();
            let frame = encode(&ServerFrame::Ended {
                a: id.as_str(),
                cancel_reason: view.cancel_reason.as_deref(),
                clip: replays.clip,
                recordings: replays.recordings,
            });
            updates.publish(&topic, generation, Update::Public(frame));
            if replays.is_complete {
                return;
            }
        }
        time::sleep(if poll < REPLAY_POLLS {
            REPLAY_POLL
        } else {
            REPLAY_REFRESH
        })
        .await;
    }
}
