//! The task behind the `ended` frame. It reads once for all viewers of a room on this edge.

use super::{cache::RecordingsState, replays};
use auction::Id;
use commerce_types::ids::RoomId;
use router_core::frames::{ServerFrame, encode};
use router_live::room::Stage;
use router_watch::{TopicPublisher, TopicSource, Update};
use std::{sync::Arc, time::Duration};
use tokio::time;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// A recording's last segments are stored a few seconds after the close.
const REPLAY_POLL: Duration = Duration::from_secs(2);
const REPLAY_POLLS: usize = 15;
/// The interval after those polls, in case the node that has the recording was unreachable.
const REPLAY_REFRESH: Duration = Duration::from_secs(60);

pub fn source(state: Arc<RecordingsState>) -> TopicSource<Id> {
    Box::new(move |id, publisher| Box::pin(publish_end(state.clone(), id, publisher)))
}

/// Publishes the `ended` frame until the replays are complete. It waits for an auction's close. A show is watched only
/// once it has ended.
async fn publish_end(state: Arc<RecordingsState>, id: Id, publisher: TopicPublisher) {
    let guard = state.rooms.enter_with_retries(&id, RETRY_DELAY).await;
    if matches!(RoomId::of(&id), RoomId::Auction(_)) {
        let _ = guard.room().stage().wait_for(|stage| *stage == Stage::Closed).await;
    }
    let view = loop {
        match state.rooms.current_view(&id).await {
            Some(view) => break view,
            None => time::sleep(RETRY_DELAY).await,
        }
    };
    for poll in 0.. {
        let read = replays::read(&state, &id, view.seq).await;
        // A failed store must neither hold back the reason for a cancellation nor remove replays already sent.
        if read.is_ok() || poll == 0 {
            let replays = read.unwrap_or_default();
            let frame = encode(&ServerFrame::Ended {
                a: id.as_str(),
                cancel_reason: view.cancel_reason.as_deref(),
                clip: replays.clip,
                recordings: replays.recordings,
            });
            publisher.publish(Update::Public(frame));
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
