//! The task behind the `terms` frame. It reads once for all viewers of a room on this edge.

use crate::{orders::OrdersState, sale_terms};
use auction::AuctionId;
use router_core::{
    frames::{ServerFrame, encode},
    http::problem::{EdgeCode, Problem},
};
use router_live::room::{Rooms, Stage};
use router_watch::{TopicPublisher, TopicSource, Update};
use std::{sync::Arc, time::Duration};
use tokio::time;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Until a lot starts, its terms follow the seller's settings, whose changes the room does not receive.
const WAITING_TERMS_REFRESH: Duration = Duration::from_secs(10);

pub fn source(state: Arc<OrdersState>, rooms: Arc<Rooms>) -> TopicSource<AuctionId> {
    Box::new(move |id, publisher| Box::pin(publish_terms(state.clone(), rooms.clone(), id, publisher)))
}

/// Publishes a lot's terms, and again when it starts. Runs until the topic's last watch aborts it.
async fn publish_terms(state: Arc<OrdersState>, rooms: Arc<Rooms>, id: AuctionId, publisher: TopicPublisher) {
    let guard = rooms.enter_with_retries(&id, RETRY_DELAY).await;
    let mut stages = guard.room().stage();
    loop {
        let is_waiting = *stages.borrow_and_update() == Stage::Waiting;
        let refresh = match read_terms(&state, &rooms, &id).await {
            Ok(update) => {
                publisher.publish(update);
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

async fn read_terms(state: &OrdersState, rooms: &Rooms, id: &AuctionId) -> Result<Update, Problem> {
    let view = rooms.current_view(id).await;
    let view = view.ok_or_else(|| Problem::edge(EdgeCode::Unavailable))?;
    let terms = sale_terms::of_lot(state, &view).await?;
    Ok(Update::Public(encode(&ServerFrame::Terms { a: id.as_str(), terms })))
}
