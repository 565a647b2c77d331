//! A room's subscriptions at its shard's leader: chat, the auction's head, and viewer counts with reactions.
//!
//! Their traffic depends on changes, not on viewers, and an idle room has none. A leader in this process is polled
//! for the viewer counts instead.

use crate::room::{
    Room, RoomStatus,
    publish::{publish_chat, publish_deletion, publish_redacted, replace_chat},
};
use auction::Id;
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use placement::NodeId;
use router_core::{
    chat_update::ChatUpdate,
    ports::ChatMessage,
    presence::{HyperLogLog, PresenceReport},
    routing::changes::{LeaderSubscription, retry_delay},
    util::time::wall_ms,
};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time;

/// How often a polled leader is asked for the viewer counts.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long a node is polled before a subscription is tried again, in case the leader has changed.
const POLL_PERIOD: Duration = Duration::from_secs(30);

/// Waits for the feed's first snapshot, so that a room for an unknown auction subscribes to nothing else.
pub(super) async fn opened(room: &Room) {
    let mut status = room.status.subscribe();
    let _ = status.wait_for(|status| *status != RoomStatus::Opening).await;
}

/// Publishes the chat, without what was removed.
pub(super) async fn follow_chat(room: Arc<Room>) {
    opened(&room).await;
    // The view is briefly absent while the feed restarts.
    let seller = loop {
        if let Some(seller) = room.seller() {
            break seller;
        }
        time::sleep(retry_delay()).await;
    };
    let (removals, messages) = (room.registry.removals.clone(), chat_messages(room.clone()));
    let (id, owner) = (room.id.clone(), seller.clone());
    let publish = Box::new(move |update: &ChatUpdate| publish_update(&room, &seller, update));
    removals.filter(id, owner, messages, publish).await;
}

/// Returns whether the update was a message that every viewer gets.
fn publish_update(room: &Room, seller: &Id, update: &ChatUpdate) -> bool {
    match update {
        ChatUpdate::Removed(position) => publish_deletion(room, None, *position),
        ChatUpdate::Anonymized(message) => replace_chat(room, message),
        ChatUpdate::Users(users) => publish_redacted(room, users.clone()),
        ChatUpdate::Item(message) => {
            room.screens.chat.lock().observe(message, wall_ms());
            if message.event.is_none() && *seller == message.from {
                room.screens.chat.lock().seller_name = Some(message.name.clone());
            }
            return publish_chat(room, message);
        }
    }
    false
}

/// One stream across all subscriptions, so that tombstones are also applied while the leader is unreachable.
fn chat_messages(room: Arc<Room>) -> BoxStream<'static, ChatMessage> {
    let subscriptions = stream::unfold((room, false), |(room, has_ended)| async move {
        if has_ended {
            room.screens.chat.lock().disconnect();
            time::sleep(retry_delay()).await;
        }
        let messages = subscribe_to_chat(&room).await;
        Some((messages, (room, true)))
    });
    subscriptions.flatten().boxed()
}

/// Resumes after the room's last message.
async fn subscribe_to_chat(room: &Room) -> BoxStream<'static, ChatMessage> {
    let routes = &room.registry.routes;
    loop {
        let after = room.buffers.lock().chat.last;
        let open = |node| async move { room.registry.chats.follow(node, &room.id, after).await.map(Some) };
        if let Some(LeaderSubscription::Open(_, messages)) = routes.subscribe_at_leader(room.shard, open).await {
            return messages;
        }
        time::sleep(retry_delay()).await;
    }
}

/// Follows the leader's version of the auction, which reveals a stale feed.
pub(super) async fn follow_head(room: Arc<Room>) {
    opened(&room).await;
    let routes = &room.registry.routes;
    loop {
        let open = |node| routes.auctions.follow_head(node, room.shard, &room.id);
        if let Some(LeaderSubscription::Open(_, mut heads)) = routes.subscribe_at_leader(room.shard, open).await {
            while let Some(head) = heads.next().await {
                room.expect(head.seq);
                *room.reserve_met.lock() = head.reserve_met;
            }
        }
        time::sleep(retry_delay()).await;
    }
}

/// Reports this edge's viewers and reactions, and receives the counts of the other edges.
pub(super) async fn exchange_presence(room: Arc<Room>) {
    opened(&room).await;
    let (routes, chats) = (&room.registry.routes, &room.registry.chats);
    loop {
        let open = |node| chats.exchange_presence(node, &room.id, presence_changes(room.clone()));
        match routes.subscribe_at_leader(room.shard, open).await {
            Some(LeaderSubscription::Open(_, mut totals)) => {
                while let Some(others) = totals.next().await {
                    room.merge_presence(&others);
                }
            }
            Some(LeaderSubscription::Unsupported(node)) => poll_presence(&room, node).await,
            None => {}
        }
        time::sleep(retry_delay()).await;
    }
}

/// Yields a report at once, and then at most one per `counts_interval_ms` if there is something new.
fn presence_changes(room: Arc<Room>) -> BoxStream<'static, PresenceReport> {
    let first = room.presence_report([0; 4]);
    let changes = stream::unfold((room, first.clone()), |(room, previous)| async move {
        let current = loop {
            time::sleep(counts_interval(&room)).await;
            let current = room.presence_report(room.take_reactions().unwrap_or_default());
            if current != previous {
                break current;
            }
        };
        let mut report = current.clone();
        if current.unique_viewers == previous.unique_viewers {
            report.unique_viewers = HyperLogLog::default();
        }
        let reactions = [0; 4];
        Some((report, (room, PresenceReport { reactions, ..current })))
    });
    stream::iter([first]).chain(changes).boxed()
}

/// Reports to `node` with one call each, until a call fails. Reactions are best effort and are not retried.
async fn poll_presence(room: &Room, node: NodeId) {
    let started = Instant::now();
    let (mut reported_at, mut reported) = (None::<Instant>, 1);
    while started.elapsed() < POLL_PERIOD {
        time::sleep(counts_interval(room)).await;
        let (reactions, viewers) = (room.take_reactions(), room.viewers());
        // An empty room is reported only once.
        let is_due = viewers + reported > 0 && reported_at.is_none_or(|at| at.elapsed() >= POLL_INTERVAL);
        if reactions.is_none() && !is_due {
            continue;
        }
        let report = room.presence_report(reactions.unwrap_or_default());
        let request = room.registry.chats.report_presence(node, &room.id, report);
        let Ok(Ok(others)) = time::timeout(node_timeout(room), request).await else {
            return;
        };
        room.merge_presence(&others);
        (reported_at, reported) = (Some(Instant::now()), viewers);
    }
}

fn counts_interval(room: &Room) -> Duration {
    Duration::from_millis(room.registry.options.counts_interval_ms)
}

fn node_timeout(room: &Room) -> Duration {
    Duration::from_millis(room.registry.options.node_timeout_ms)
}
