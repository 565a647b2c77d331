//! Word of one's own auctions to whoever has no page open: outbid, about to begin, begun, won, offered after all (Web Push, RFC 8030).
//!
//! ```text
//!   accounts in shards that this node leads --who listens?--> their auctions --looked at: what is `news`?--> queue --> push services (`post`)
//! ```
//!
//! So each person has one node that looks out for them, and another one when that dies. It looks every `push_look_ms`, which makes one word of a race
//! of bids. It is beside everything else: nobody waits for it, and what happens while a shard changes its leader may stay untold.
//!
//! Only an offer to the next bidder isn't looked for: an order may lie still for weeks. Whoever has it made (`http::orders`) has it told, once.
//!
//! Whoever has a page open hears of the same there (`notices.ts`), at once; the browser then shows nothing twice.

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

/// Between two looks at what hasn't begun, ms: its start may be put off.
const LATER_MS: u64 = 30_000;
/// Who has had to do with an auction for less than this may have been outbid before the first look, ms.
const NEW_MS: u64 = 30_000;
/// Newest auctions of a person that are looked at.
const LOTS: usize = 50;
/// Auctions that are read at a time.
const READS: usize = 8;
/// Newest events that are searched for who led meanwhile.
const EVENTS: usize = 500;
/// Words that wait for push services; more are dropped.
const WAITING_MAX: usize = 4_096;
/// Words that are posted at a time.
const POSTS: usize = 16;
/// How often one is tried.
const TRIES: u32 = 4;
/// Next bidders who are told of their offers at a time; more aren't told.
static OFFERS: Semaphore = Semaphore::const_new(256);

/// A word to one browser.
struct Word {
    person: Id,
    session: Id,
    to: Push,
    text: Arc<[u8]>,
}

/// An auction, and when it is looked at again, unix ms.
struct Known {
    seen: Seen,
    next: u64,
}

/// Looks out for everybody whose account's shard this node leads, until the edge is gone.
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

/// One look at all auctions that somebody of these has to do with.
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

/// An auction as it is, and who led it since it was looked at. None: it can't be read right now.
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

/// One for each browser where somebody listens.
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

/// Tells the next bidder that a sale has been offered to them. Nobody waits for it.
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

/// What they are told. None: they have no account, or nobody could be asked.
async fn offer(state: &Weak<State>, auction: &AuctionId, order: &Order) -> Option<Vec<Word>> {
    let state = state.upgrade()?;
    let person = state.person(&order.to, Wish::Look).await.ok()?;
    let view = state.routes.read(auction, Freshness::AtLeast(0)).await.ok()?;
    Some(words(&person, &view, Kind::Offered, order.amount))
}

/// Posts a word, again where that may help. What a service no longer knows, the account forgets.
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
                // Fails where the session is over: that is as good.
                let _ = state.person(&word.person, Wish::Push { session, to: None }).await;
                return;
            }
            Posted::Refused => return metrics::push("refused"),
            Posted::Later => {}
        }
    }
    metrics::push("lost");
}
