//! Web Push notifications (RFC 8030): outbid, starting soon, started, won, and second-chance offer.
//!
//! ```text
//!   subscribers in shards that this node leads --> poll their auctions --> `triggers` --> queue --> `sender`
//! ```
//!
//! The leader of an account's shard notifies that user, so responsibility fails over with leadership. Polling every
//! `push_poll_ms` coalesces a burst of bids into one notification. Delivery is best effort: nothing waits for it. A
//! new leader does not know what its predecessor has sent, so it reports the last `RECENT_MS` again.
//!
//! Second-chance offers are not polled, because an order can be idle for weeks. The order service sends that
//! notification once. An open page shows the same notifications immediately (`notices.ts`), and the browser suppresses
//! the duplicates.

pub mod handlers;
pub mod notifier;
mod sender;
mod triggers;

pub use sender::PushSender;

use auction::{AuctionId, AuctionView, Event, Id, Money, Phase};
use futures_util::{StreamExt, future::join_all, stream};
use marketplace::{
    account::{Account, AccountOp, AuctionRef, PushSubscription, Relations},
    order::Order,
};
use router_auth::signer::Signer;
use router_core::{metrics, ports::Freshness, routing::ShardRouter, util::time::wall_ms};
use router_users::account_store::AccountStore;
use sender::SendOutcome;
use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{
    sync::{Semaphore, mpsc},
    time,
};
use tokio_stream::wrappers::ReceiverStream;
use triggers::{NotificationKind, PollState};

/// Maximum polling interval for an auction that has not started. Its start time may change.
const IDLE_POLL_MS: u64 = 30_000;
/// How far the first poll for a subscriber looks back. It covers a failover.
const RECENT_MS: u64 = 30_000;
/// Only this many of a user's newest auctions are polled.
const MAX_AUCTIONS_PER_USER: usize = 50;
const MAX_CONCURRENT_READS: usize = 8;
/// Recent events scanned for earlier leading bidders.
const MAX_EVENTS: usize = 500;
/// Notifications beyond this are dropped.
const QUEUE_CAPACITY: usize = 4_096;
const MAX_CONCURRENT_SENDS: usize = 16;
const MAX_ATTEMPTS: u32 = 4;
/// Limits concurrent offer notifications. Further ones are dropped.
static OFFER_PERMITS: Semaphore = Semaphore::const_new(256);

/// Sends notifications. Also the state of the subscription endpoints.
pub struct PushService {
    pub routes: Arc<ShardRouter>,
    pub signer: Arc<Signer>,
    pub accounts: Arc<AccountStore>,
    pub sender: PushSender,
}

/// A notification for one browser.
struct Notification {
    account: Id,
    session: Id,
    to: PushSubscription,
    text: Arc<[u8]>,
}

/// An auction's last polled state, and the Unix time in milliseconds of its next poll.
struct TrackedAuction {
    polled: PollState,
    next: u64,
    /// The users for whom it was polled.
    subscribers: HashSet<Id>,
}

/// The result of polling an auction.
struct AuctionPoll {
    view: AuctionView,
    /// The first event, which is read only for new subscribers.
    opening: Option<Arc<Event>>,
    /// The latest events.
    events: Vec<Arc<Event>>,
}

/// Polls and notifies until the edge is dropped.
#[erased::boxed]
pub async fn run(state: Weak<PushService>, interval: Duration) {
    let (queue, receiver) = mpsc::channel(QUEUE_CAPACITY);
    let sender_state = state.clone();
    erased::spawn(async move {
        let deliver = |notification| deliver(&sender_state, notification);
        ReceiverStream::new(receiver)
            .for_each_concurrent(MAX_CONCURRENT_SENDS, deliver)
            .await;
    });
    let mut tracked = HashMap::new();
    loop {
        time::sleep(interval).await;
        let Some(state) = state.upgrade() else { return };
        let accounts = state.accounts.port.push_subscribers();
        poll(&state, &accounts, &mut tracked, &queue).await;
    }
}

/// Polls the subscribers' auctions that are due.
async fn poll(
    state: &Arc<PushService>,
    accounts: &[Arc<Account>],
    tracked: &mut HashMap<AuctionId, TrackedAuction>,
    queue: &mpsc::Sender<Notification>,
) {
    let mut subscribers: BTreeMap<&AuctionId, Vec<(&Account, AuctionRef)>> = BTreeMap::new();
    for account in accounts {
        let mut entries: Vec<_> = account.auctions.iter().collect();
        entries.sort_by_key(|(_, entry)| std::cmp::Reverse(entry.since_ms));
        for (auction, entry) in entries.into_iter().take(MAX_AUCTIONS_PER_USER) {
            subscribers.entry(auction).or_default().push((account, *entry));
        }
    }
    tracked.retain(|auction, _| subscribers.contains_key(auction));
    let now = wall_ms();
    let mut polls = Vec::new();
    for (auction, users) in &subscribers {
        let knows_all = |known: &&TrackedAuction| users.iter().all(|(user, _)| known.subscribers.contains(&user.id));
        let known = tracked.get(*auction);
        let has_newcomer = known.filter(knows_all).is_none();
        if has_newcomer || known.is_some_and(|known| known.next <= now) {
            let (state, auction) = (state.clone(), (*auction).clone());
            let seq = known.map_or(0, |known| known.polled.seq);
            polls.push(async move { read(&state, &auction, seq, has_newcomer).await });
        }
    }
    let results: Vec<_> = stream::iter(polls)
        .buffer_unordered(MAX_CONCURRENT_READS)
        .collect()
        .await;
    for result in results.into_iter().flatten() {
        let id = &result.view.id;
        if let Some(users) = subscribers.get(id) {
            let next = notify(queue, &result, tracked.get(id), users, now);
            tracked.insert(id.clone(), next);
        }
    }
}

/// Queues the notifications of one poll, and returns what the next one compares with.
fn notify(
    queue: &mpsc::Sender<Notification>,
    poll: &AuctionPoll,
    known: Option<&TrackedAuction>,
    users: &[(&Account, AuctionRef)],
    now: u64,
) -> TrackedAuction {
    let (view, events) = (&poll.view, &poll.events);
    let polled = PollState::of(view, now);
    let seen = events.partition_point(|event| known.is_some_and(|known| event.seq <= known.polled.seq));
    let mut leaders = triggers::leaders_in(&events[seen..]);
    leaders.extend(known.and_then(|known| known.polled.leader.clone()));
    for (account, entry) in users {
        let (who, seller) = ((&account.id, entry.relations), &view.definition.seller);
        let kind = if let Some(known) = known.filter(|known| known.subscribers.contains(&account.id)) {
            triggers::notification_for((&known.polled, &polled), &leaders, who, seller)
        } else {
            let since_ms = now.saturating_sub(RECENT_MS).max(entry.since_ms);
            let (mut before, mut missed) = polled.rewound(poll.opening.as_deref(), events, since_ms);
            // A first bid is indexed after its verdict, by which time it may have been outbid, or have won.
            if since_ms == entry.since_ms {
                missed = triggers::leaders_in(events);
                if missed.contains(&account.id) && entry.relations.any(Relations::BIDS) {
                    before.phase = Phase::Live;
                }
            }
            triggers::notification_for((&before, &polled), &missed, who, seller)
        };
        if let Some(kind) = kind {
            enqueue(queue, account, view, kind);
        }
    }
    let next = match view.phase {
        Phase::Closed(_) => u64::MAX,
        Phase::Draft | Phase::Scheduled => now + triggers::wait(view, now).min(IDLE_POLL_MS),
        _ => now,
    };
    let subscribers = users.iter().map(|(account, _)| account.id.clone()).collect();
    TrackedAuction {
        polled,
        next,
        subscribers,
    }
}

/// Reads an auction and its events after `seq`, or earlier ones too if it `has_newcomer`. `None` if it is unreadable.
async fn read(state: &PushService, auction: &AuctionId, seq: u64, has_newcomer: bool) -> Option<AuctionPoll> {
    let view = state.routes.read(auction, Freshness::AtLeast(seq)).await.ok()?;
    let oldest = view.seq.saturating_sub(MAX_EVENTS as u64);
    let from = if has_newcomer { oldest } else { oldest.max(seq) };
    let events = state.routes.events(auction, from, MAX_EVENTS, view.seq).await.ok()?;
    let opening = match from {
        _ if !has_newcomer => None,
        0 => events.first().cloned(),
        _ => state.routes.events(auction, 0, 1, 1).await.ok()?.pop(),
    };
    Some(AuctionPoll { view, opening, events })
}

fn enqueue(queue: &mpsc::Sender<Notification>, account: &Account, view: &AuctionView, kind: NotificationKind) {
    for notification in notifications(account, view, kind, view.price) {
        if queue.try_send(notification).is_err() {
            metrics::push("full");
        }
    }
}

/// Builds one notification per subscribed session.
fn notifications(account: &Account, view: &AuctionView, kind: NotificationKind, price: Money) -> Vec<Notification> {
    let definition = &view.definition;
    let text = serde_json::json!({
        "kind": kind.name(),
        "auction": view.id.as_str(),
        "title": definition.title,
        "price": price,
        "currency": definition.terms.currency.as_str(),
    });
    for_each_session(account, &text.to_string().into_bytes().into())
}

fn for_each_session(account: &Account, text: &Arc<[u8]>) -> Vec<Notification> {
    let subscribed = account.sessions.iter();
    let subscribed = subscribed.filter_map(|(session, at)| Some((session.clone(), at.push.clone()?)));
    let notifications = subscribed.map(|(session, to)| Notification {
        account: account.id.clone(),
        session,
        to,
        text: text.clone(),
    });
    notifications.collect()
}

/// Notifies the next bidder of a second-chance offer, in the background.
pub fn offered(state: &Arc<PushService>, auction: &AuctionId, order: &Arc<Order>) {
    let Ok(permit) = OFFER_PERMITS.try_acquire() else {
        return metrics::push("full");
    };
    let (state, auction, order) = (Arc::downgrade(state), auction.clone(), order.clone());
    erased::spawn(async move {
        let notifications = offer_notifications(&state, &auction, &order).await.unwrap_or_default();
        join_all(
            notifications
                .into_iter()
                .map(|notification| deliver(&state, notification)),
        )
        .await;
        drop(permit);
    });
}

/// `None` if the bidder has no account or a read fails.
async fn offer_notifications(
    state: &Weak<PushService>,
    auction: &AuctionId,
    order: &Order,
) -> Option<Vec<Notification>> {
    let state = state.upgrade()?;
    let account = state.accounts.command(&order.buyer, AccountOp::Read).await.ok()?;
    let view = state.routes.read(auction, Freshness::AtLeast(0)).await.ok()?;
    Some(notifications(&account, &view, NotificationKind::Offered, order.amount))
}

/// Sends a notification, with retries. Removes a subscription that the service reports as gone.
async fn deliver(state: &Weak<PushService>, notification: Notification) {
    for attempt in 0..MAX_ATTEMPTS {
        if attempt > 0 {
            time::sleep(Duration::from_secs(1 << (attempt - 1))).await;
        }
        let Some(state) = state.upgrade() else { return };
        match state.sender.send(&notification.to, &notification.text).await {
            SendOutcome::Accepted => return metrics::push("sent"),
            SendOutcome::Gone => {
                metrics::push("gone");
                let session = notification.session.clone();
                // This fails if the session has ended, which removed the subscription anyway.
                let _ = state
                    .accounts
                    .command(&notification.account, AccountOp::SetPush { session, to: None })
                    .await;
                return;
            }
            SendOutcome::Refused => return metrics::push("refused"),
            SendOutcome::Withheld => return,
            SendOutcome::Retry => {}
        }
    }
    metrics::push("lost");
}
