//! The periodic task that synchronizes rate limits, revocations and viewer counts with Redis.

use super::{Commons, Watched};
use crate::{
    auth::{Tokens, wall_ms},
    edge::State,
    util::rate_limit::{Buckets, Limits},
};
use auction::Id;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use placement::NodeId;
use std::{
    hash::Hash,
    net::IpAddr,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{sync::watch, time};

/// Interval of rate limit synchronization. A client can exceed its limit across edges for this long.
const ROUND: Duration = Duration::from_millis(200);
/// Revocations and viewer counts are synchronized once in this many rounds.
const DENIED_EACH: u64 = 5;
const VIEWERS_EACH: u64 = 10;
const TOGETHER: usize = 64;
/// Tolerated clock skew between edges.
const CLOCKS_MS: u64 = 5_000;

/// Runs until the edge is dropped.
pub(crate) async fn run(state: Weak<State>) {
    let denials = state.upgrade().and_then(|state| Denials::new(&state.commons));
    let Some(mut denials) = denials else { return };
    let mut every = time::interval(ROUND);
    every.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
    for round in 0_u64.. {
        every.tick().await;
        let Some(state) = state.upgrade() else { return };
        limits(&state.commons, &state.limits).await;
        if round.is_multiple_of(DENIED_EACH) {
            denials.share(&state.commons, &state.tokens).await;
        }
        if round.is_multiple_of(VIEWERS_EACH) {
            viewers(&state).await;
        }
    }
}

/// This edge's progress in exchanging revocations.
pub(super) struct Denials {
    /// Publication time of the latest revocation fetched.
    heard_ms: u64,
    returns: watch::Receiver<u64>,
}

impl Denials {
    pub(super) fn new(commons: &Commons) -> Option<Denials> {
        let returns = commons.returns()?;
        Some(Denials { heard_ms: 0, returns })
    }

    pub(super) async fn share(&mut self, commons: &Commons, tokens: &Tokens) {
        // Revocations made during an outage never reached Redis.
        if self.returns.has_changed().unwrap_or_default() {
            self.returns.mark_unchanged();
            commons.deny(&tokens.denied()).await;
        }
        let since_ms = self.heard_ms.saturating_sub(CLOCKS_MS);
        if let Some((found, told_ms)) = commons.denied(since_ms).await {
            found
                .iter()
                .for_each(|(person, until_ms)| tokens.deny(person, *until_ms));
            // Cap at the local time. A fast clock elsewhere would otherwise hide the revocations published until then.
            self.heard_ms = told_ms.min(wall_ms()).max(self.heard_ms);
        }
    }
}

async fn limits(commons: &Commons, limits: &Limits) {
    let person = |id: &Id| id.as_str().to_owned();
    let address = |ip: &IpAddr| ip.to_string();
    tokio::join!(
        share(commons, "bid", &limits.bids, person),
        share(commons, "command", &limits.commands, person),
        share(commons, "chat", &limits.chats, person),
        share(commons, "guest", &limits.guests, address),
        share(commons, "offer", &limits.offers, address),
        share(commons, "names", &limits.names, address),
        share(commons, "read", &limits.reads, address),
    );
}

/// Adds local usage to the shared debt and lowers the local buckets by the total.
async fn share<K: Hash + Eq + Clone>(
    commons: &Commons,
    kind: &'static str,
    buckets: &Mutex<Buckets<K>>,
    name: impl Fn(&K) -> String,
) {
    let taken = buckets.lock().taken();
    let asked = taken.into_iter().map(|(key, us)| {
        let name = name(&key);
        async move { (key, commons.owe(kind, &name, us).await) }
    });
    let mut answers = stream::iter(asked).buffer_unordered(TOGETHER);
    while let Some((key, owed)) = answers.next().await {
        if let Some(owed_us) = owed {
            buckets.lock().owe(&key, owed_us);
        }
    }
}

async fn viewers(state: &Arc<State>) {
    let me = state.ports.map.me();
    let nodes: Vec<NodeId> = state.routes.map().nodes.keys().copied().collect();
    let rooms = state.rooms.watched().into_iter().map(|room| {
        let nodes = &nodes;
        async move {
            let (here, came) = (room.viewers(), room.newcomers());
            let all = state.commons.watching(&room.id, (me, here), nodes, &came).await;
            match all {
                Some(Watched { viewers, came }) => room.elsewhere(viewers.saturating_sub(here as u64), came),
                // Report them in the next round.
                None => came.iter().for_each(|who| room.came(*who)),
            }
        }
    });
    stream::iter(rooms).buffer_unordered(TOGETHER).collect::<()>().await;
}
