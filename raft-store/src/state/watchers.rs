//! Change notifications for topics of one replica's applied state.
//!
//! A notification carries no value, so unread ones merge and a slow watcher costs nothing. Notifications are sent under
//! the state's write lock. A read that follows one therefore sees the change.

use crate::types::{ApplyResponse, Payload};
use auction::{ApplyResult, EventKind};
use futures_util::stream::{self, BoxStream, StreamExt};
use marketplace::{account::AccountOp, outbox::JOB_KIND, topic::Topic};
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};
use tokio::sync::watch;

type Channels = Mutex<HashMap<Topic, watch::Sender<()>>>;

/// The watchers of one replica. A topic has a channel only while it is watched.
#[derive(Debug, Default)]
pub(crate) struct Watchers {
    channels: Arc<Channels>,
}

impl Watchers {
    /// Yields at once, and then after each change of `topic`. Ends when the replica is closed.
    pub(crate) fn watch(&self, topic: Topic) -> BoxStream<'static, ()> {
        let mut channels = self.channels.lock();
        let channel = channels.entry(topic.clone()).or_insert_with(|| watch::Sender::new(()));
        let mut changes = channel.subscribe();
        drop(channels);
        changes.mark_changed();
        let guard = WatchGuard {
            channels: Arc::downgrade(&self.channels),
            topic,
        };
        let watcher = Watcher { changes, _guard: guard };
        let changes = stream::unfold(watcher, |mut watcher| async move {
            watcher.changes.changed().await.ok()?;
            Some(((), watcher))
        });
        changes.boxed()
    }

    /// Notifies the watchers of every topic that an applied payload changed.
    pub(crate) fn notify(&self, payload: &Payload, response: &ApplyResponse) {
        let channels = self.channels.lock();
        if channels.is_empty() {
            return;
        }
        let responses = match response {
            ApplyResponse::Batch(parts) => parts.as_slice(),
            single => std::slice::from_ref(single),
        };
        for (payload, response) in payload.parts().iter().zip(responses) {
            changed_topics(payload, response, |topic| {
                if let Some(channel) = channels.get(&topic) {
                    channel.send_replace(());
                }
            });
        }
    }

    /// Notifies all watchers, because a snapshot replaced the state.
    pub(crate) fn notify_all(&self) {
        for channel in self.channels.lock().values() {
            channel.send_replace(());
        }
    }

    /// Ends all watches, so that the watchers move to another replica.
    pub(crate) fn close(&self) {
        self.channels.lock().clear();
    }
}

fn changed_topics(payload: &Payload, response: &ApplyResponse, mut changed: impl FnMut(Topic)) {
    match (payload, response) {
        (_, ApplyResponse::Entry(applied)) => {
            let ApplyResult::Applied(done) = &**applied else { return };
            for auction in &done.changed {
                changed(Topic::Auction(auction.clone()));
            }
            for event in &done.events {
                changed(Topic::Auction(event.auction.clone()));
                if matches!(event.kind, EventKind::Close { .. }) {
                    // A sale implies an order. A close as the first event may be a deletion, which drops the media.
                    let topic = if event.seq == 1 { Topic::Media } else { Topic::Order };
                    changed(topic(event.auction.clone()));
                }
            }
        }
        (Payload::Order(command), ApplyResponse::Order(Ok(_))) => changed(Topic::Order(command.auction.clone())),
        (Payload::ItemMedia(command), ApplyResponse::ItemMedia(Ok(_))) => {
            changed(Topic::Media(command.auction.clone()));
        }
        (Payload::Records(commit), ApplyResponse::Records { committed: true })
            if commit.writes.iter().any(|write| write.kind != JOB_KIND) =>
        {
            changed(Topic::Records(commit.partition.clone()));
        }
        (Payload::Account(command), ApplyResponse::Account(Ok(_))) if !is_session_upkeep(&command.op) => {
            changed(Topic::Account(command.account.clone()));
        }
        _ => {}
    }
}

fn is_session_upkeep(op: &AccountOp) -> bool {
    matches!(
        op,
        AccountOp::SignIn { .. } | AccountOp::Refresh { .. } | AccountOp::SetPush { .. }
    )
}

/// Field order drops the receiver before the guard.
struct Watcher {
    changes: watch::Receiver<()>,
    _guard: WatchGuard,
}

/// Removes a topic's channel after its last watcher.
struct WatchGuard {
    channels: Weak<Channels>,
    topic: Topic,
}

impl Drop for WatchGuard {
    fn drop(&mut self) {
        let Some(channels) = self.channels.upgrade() else {
            return;
        };
        let mut channels = channels.lock();
        if channels.get(&self.topic).is_some_and(watch::Sender::is_closed) {
            channels.remove(&self.topic);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::Id;
    use futures_util::FutureExt as _;
    use marketplace::account::{AccountCommand, Accounts};

    fn id(text: &str) -> Id {
        Id::parse(text).unwrap()
    }

    fn apply(watchers: &Watchers, accounts: &mut Accounts, op: AccountOp) {
        let command = AccountCommand {
            account: id("kim"),
            now_ms: 1,
            op,
        };
        let result = accounts.apply(&command);
        assert!(result.is_ok(), "{result:?}");
        watchers.notify(&Payload::Account(command), &ApplyResponse::Account(result));
    }

    fn pending(changes: &mut BoxStream<'static, ()>) -> usize {
        std::iter::from_fn(|| changes.next().now_or_never().flatten()).count()
    }

    #[test]
    fn a_watcher_is_notified_of_its_own_topic_and_after_a_snapshot() {
        let (watchers, mut accounts) = (Watchers::default(), Accounts::default());
        let [mut kim, mut lee] = ["kim", "lee"].map(|name| watchers.watch(Topic::Account(id(name))));
        assert_eq!((pending(&mut kim), pending(&mut lee)), (1, 1), "the first item");
        let sign_in = AccountOp::SignIn {
            issuer: "issuer".into(),
            subject: "subject".into(),
            name: "Kim".into(),
            session: id("session"),
            device: String::new(),
            idle_timeout_ms: 1_000,
        };
        apply(&watchers, &mut accounts, sign_in);
        assert_eq!(pending(&mut kim), 0);
        for name in ["A", "B"] {
            apply(&watchers, &mut accounts, AccountOp::Rename { name: name.into() });
        }
        assert_eq!((pending(&mut kim), pending(&mut lee)), (1, 0), "unread changes merge");
        watchers.notify_all();
        assert_eq!((pending(&mut kim), pending(&mut lee)), (1, 1));
        drop(lee);
        assert_eq!(watchers.channels.lock().len(), 1);
        watchers.close();
        assert_eq!(kim.next().now_or_never(), Some(None));
    }
}
