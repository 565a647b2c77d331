//! Web Push notifications (RFC 8030): outbid, starting soon, started, won, and second-chance offer.
//!
//! ```text
//!   subscribers in shards that this node leads --> poll their auctions --> `triggers` --> queue --> `sender`
//! ```
//!
//! The leader of an account's shard notifies that user, so responsibility fails over with leadership. Polling every
//! `push_look_ms` coalesces a burst of bids into one notification. Delivery is best effort: nothing waits for it, and
//! changes during a leader election may be missed.
//!
//! Second-chance offers are not polled, because an order can be idle for weeks. The order handler sends that
//! notification once. An open page shows the same notifications immediately (`notices.ts`), and the browser suppresses
//! the duplicates.

pub(crate) mod handlers;
mod sender;
mod triggers;

pub(crate) use sender::Post;

use crate::{auth::wall_ms, edge::State, metrics, ports::Freshness};
use auction::{
    AuctionId, AuctionView, Id, Money, Phase,
    order::Order,
    people::{Lot, Person, Push, Wish},
};
use futures_util::{StreamExt, future::join_all, stream};
use sender::Posted;
use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{
    sync::{Semaphore, mpsc},
    time,
};
use tokio_stream::wrappers::ReceiverStream;
use triggers::{Kind, Seen};

/// Maximum polling interval for an auction that has not started. Its start time may change.
const LATER_MS: u64 = 30_000;
/// On the first poll of an auction, only users who joined it this recently are notified of being outbid.
const NEW_MS: u64 = 30_000;
/// Only this many of a user's newest auctions are polled.
const LOTS: usize = 50;
const READS: usize = 8;
/// Recent events scanned for earlier leading bidders.
const EVENTS: usize = 500;
/// Notifications beyond this are dropped.
const WAITING_MAX: usize = 4_096;
const POSTS: usize = 16;
const TRIES: u32 = 4;
/// Limits concurrent offer notifications. Further ones are dropped.
static OFFERS: Semaphore = Semaphore::const_new(256);

/// A notification for one browser.
struct Word {
    person: Id,
    session: Id,
    to: Push,
    text: Arc<[u8]>,
}

/// An auction's last polled state, and the Unix time in milliseconds of its next poll.
struct Known {
    seen: Seen,
    next: u64,
}

/// Polls and notifies until the edge is dropped.
pub(crate) async fn run(state: Weak<State>, pause: Duration) {
    let (queue, waiting) = mpsc::channel(WAITING_MAX);
    let posting = state.clone();
    tokio::spawn(async move {
        let deliver = |word| deliver(&posting, word);
        ReceiverStream::new(waiting).for_each_concurrent(POSTS, deliver).await;
    });
    let mut known = HashMap::new();
    loop {
        time::sleep(pause).await;
        let Some(state) = state.upgrade() else { return };
        let people = state.ports.shards.listening();
        look(&state, &people, &mut known, &queue).await;
    }
}

/// Polls the subscribers' auctions that are due.
async fn look(
    state: &Arc<State>,
    people: &[Arc<Person>],
    known: &mut HashMap<AuctionId, Known>,
    queue: &mpsc::Sender<Word>,
) {
    let mut tied: BTreeMap<&AuctionId, Vec<(&Person, Lot)>> = BTreeMap::new();
    for person in people {
        let mut lots: Vec<_> = person.lots.iter().collect();
        lots.sort_by_key(|(_, lot)| std::cmp::Reverse(lot.since_ms));
        for (auction, lot) in lots.into_iter().take(LOTS) {
            tied.entry(auction).or_default().push((person, *lot));
        }
    }
    known.retain(|auction, _| tied.contains_key(auction));
    let now = wall_ms();
    let mut looks = Vec::new();
    for auction in tied.keys().copied() {
        if known.get(auction).is_some_and(|known| known.next > now) {
            continue;
        }
        let (state, auction) = (state.clone(), auction.clone());
        let before = known.get(&auction).map(|known| known.seen.clone());
        looks.push(async move {
            let (view, led) = read(&state, &auction, before.as_ref()).await?;
            Some((view, led, before))
        });
    }
    let looked: Vec<_> = stream::iter(looks).buffer_unordered(READS).collect().await;
    for (view, led, before) in looked.into_iter().flatten() {
        let seen = Seen::of(&view, now);
        let is_first = before.is_none();
        let before = before.unwrap_or_else(|| seen.at_first());
        for (person, lot) in tied.get(&view.id).into_iter().flatten() {
            let is_old = is_first && lot.since_ms + NEW_MS < now;
            let led = if is_old { &[] } else { led.as_slice() };
            if let Some(kind) = triggers::news((&before, &seen), led, (&person.id, lot.ties), &view.definition.seller) {
                tell(queue, person, &view, kind);
            }
        }
        let next = match view.phase {
            Phase::Closed(_) => u64::MAX,
            Phase::Draft | Phase::Scheduled => now + triggers::wait(&view, now).min(LATER_MS),
            _ => now,
        };
        known.insert(view.id, Known { seen, next });
    }
}

/// Reads an auction and its leading bidders since the previous poll. `None` if it is unreadable.
async fn read(state: &State, auction: &AuctionId, before: Option<&Seen>) -> Option<(AuctionView, Vec<Id>)> {
    let since = before.map_or(0, |seen| seen.seq);
    let view = state.routes.read(auction, Freshness::AtLeast(since)).await.ok()?;
    let from = since.max(view.seq.saturating_sub(EVENTS as u64));
    let events = state.routes.events(auction, from, EVENTS, view.seq).await.ok()?;
    let meanwhile = events.iter().filter_map(|event| event.leader.clone());
    let mut led: Vec<Id> = before
        .and_then(|seen| seen.leader.clone())
        .into_iter()
        .chain(meanwhile)
        .collect();
    led.dedup();
    Some((view, led))
}

fn tell(queue: &mpsc::Sender<Word>, person: &Person, view: &AuctionView, kind: Kind) {
    for word in words(person, view, kind, view.price) {
        if queue.try_send(word).is_err() {
            metrics::push("full");
        }
    }
}

/// Builds one notification per subscribed session.
fn words(person: &Person, view: &AuctionView, kind: Kind, price: Money) -> Vec<Word> {
    let definition = &view.definition;
    let text = serde_json::json!({
        "kind": kind.word(),
        "auction": view.id.as_str(),
        "title": definition.title,
        "price": price,
        "currency": definition.terms.currency.as_str(),
    });
    let text: Arc<[u8]> = text.to_string().into_bytes().into();
    let listening = person.sessions.iter();
    let listening = listening.filter_map(|(session, at)| Some((session.clone(), at.push.clone()?)));
    let words = listening.map(|(session, to)| Word {
        person: person.id.clone(),
        session,
        to,
        text: text.clone(),
    });
    words.collect()
}

/// Notifies the next bidder of a second-chance offer, in the background.
pub(crate) fn offered(state: &Arc<State>, auction: &AuctionId, order: &Arc<Order>) {
    let Ok(place) = OFFERS.try_acquire() else {
        return metrics::push("full");
    };
    let (state, auction, order) = (Arc::downgrade(state), auction.clone(), order.clone());
    tokio::spawn(async move {
        let words = offer(&state, &auction, &order).await.unwrap_or_default();
        join_all(words.into_iter().map(|word| deliver(&state, word))).await;
        drop(place);
    });
}

/// `None` if the bidder has no account or a read fails.
async fn offer(state: &Weak<State>, auction: &AuctionId, order: &Order) -> Option<Vec<Word>> {
    let state = state.upgrade()?;
    let person = state.person(&order.to, Wish::Look).await.ok()?;
    let view = state.routes.read(auction, Freshness::AtLeast(0)).await.ok()?;
    Some(words(&person, &view, Kind::Offered, order.amount))
}

/// Sends a notification, with retries. Removes a subscription that the service reports as gone.
async fn deliver(state: &Weak<State>, word: Word) {
    for attempt in 0..TRIES {
        if attempt > 0 {
            time::sleep(Duration::from_secs(1 << (attempt - 1))).await;
        }
        let Some(state) = state.upgrade() else { return };
        match state.post.send(&word.to, &word.text).await {
            Posted::Taken => return metrics::push("sent"),
            Posted::Gone => {
                metrics::push("gone");
                let session = word.session.clone();
                // This fails if the session has ended, which removed the subscription anyway.
                let _ = state.person(&word.person, Wish::Push { session, to: None }).await;
                return;
            }
            Posted::Refused => return metrics::push("refused"),
            Posted::Later => {}
        }
    }
    metrics::push("lost");
}
