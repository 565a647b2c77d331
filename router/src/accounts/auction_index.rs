//! Which auctions have to do with whom, for people's own lists.
//!
//! ```text
//!   a bid is accepted --> said here? --no--> queue --> the person's account, in its own shard
//! ```
//!
//! It is beside the bid: nobody waits for it, and a bid that finds the queue full is as good as any. Each edge says a tie once, as far as it
//! remembers; the account doesn't mind to hear it again. What can't be said in `TRIES` goes is forgotten here, so that the next bid says it.

use super::name_cache::is_member;
use crate::{edge::State, metrics, util::bounded::make_room};
use auction::{
    AuctionId, Id,
    people::{Ties, Wish},
};
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::sync::mpsc;

/// Ties that wait to be said.
const WAITING_MAX: usize = 4_096;
/// Ties that are remembered as said.
const SAID_MAX: usize = 100_000;
/// How often one is tried.
const TRIES: u32 = 5;

type Tie = (Id, AuctionId, Ties);

/// What this edge has said, and what it is about to.
#[derive(Default)]
pub(crate) struct Said {
    known: Mutex<HashMap<(Id, AuctionId), Ties>>,
    queue: OnceLock<mpsc::Sender<Tie>>,
}

impl State {
    /// An auction has to do with somebody. Guests have no account to remember it.
    pub(crate) fn tie(self: &Arc<Self>, who: &Id, auction: &AuctionId, tie: Ties) {
        if !is_member(who) {
            return;
        }
        let key = (who.clone(), auction.clone());
        {
            let mut known = self.said.known.lock();
            if known.get(&key).is_some_and(|said| said.any(tie)) {
                return;
            }
            make_room(&mut known, SAID_MAX, |_| false);
            let said = known.get(&key).map_or(0, |said| said.0);
            known.insert(key.clone(), Ties(said | tie.0));
        }
        let queue = self.said.queue.get_or_init(|| {
            let (queue, waiting) = mpsc::channel(WAITING_MAX);
            tokio::spawn(say(Arc::downgrade(self), waiting));
            queue
        });
        if queue.try_send((key.0.clone(), key.1.clone(), tie)).is_err() {
            metrics::tie("full");
            self.said.known.lock().remove(&key);
        }
    }

    /// An auction is no more. Should this get lost: lists leave out what isn't there.
    pub(crate) fn untie(self: &Arc<Self>, who: Id, auction: AuctionId) {
        if is_member(&who) {
            let (state, add, drop) = (self.clone(), Ties::default(), Ties(u8::MAX));
            tokio::spawn(async move { state.person(&who, Wish::Note { auction, add, drop }).await });
        }
    }
}

async fn say(state: std::sync::Weak<State>, mut waiting: mpsc::Receiver<Tie>) {
    while let Some((who, auction, add)) = waiting.recv().await {
        let Some(state) = state.upgrade() else { return };
        let mut said = false;
        for attempt in 1..=TRIES {
            let wish = Wish::Note {
                auction: auction.clone(),
                add,
                drop: Ties::default(),
            };
            match state.person(&who, wish).await {
                Ok(_) => said = true,
                // Whoever erased their account meanwhile has none to remember it.
                Err(problem) if problem.status < 500 => said = true,
                Err(_) => {
                    metrics::tie("again");
                    tokio::time::sleep(Duration::from_millis(100 << attempt)).await;
                    continue;
                }
            }
            break;
        }
        metrics::tie(if said { "said" } else { "lost" });
        if !said {
            state.said.known.lock().remove(&(who, auction));
        }
    }
}
