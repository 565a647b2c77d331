//! Who makes items' pictures and films fit to be shown: the node that took them in, and whoever finds them left lying.
//!
//! ```text
//!   upload whole --Add--> the auction's shard: this node is at work     --goods::work--> Ready, or Fail
//!                             ^ every few seconds: still at it, so far
//!   a look round: left lying? --Take--> the same, from the same pieces
//! ```
//!
//! The shard says whose work it is (`auction::goods`): who was silent for too long, and comes back, is told so and stops. Where each node has a
//! store of its own, only it can go on with what it took in. What was tried too often lies until an operator wants it tried anew (`http::work`).
//! While the store gives no answer nothing is taken on, and what was begun counts as no try: all is made afterwards, however long that lasts.

use crate::{auth::wall_ms, edge::State, http::problem::Problem, metrics};
use auction::{
    Actor, AuctionId, Id, Reason, Rights,
    goods::{Ask, Good, Job, Kind, Shown, Sought, Stage, Step},
};
use bytes::Bytes;
use futures_util::future::join_all;
use goods::{Failed, Store};
use placement::{NodeId, ShardId};
use serde::{Deserialize, Serialize};
use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::{sync::Semaphore, time};

/// How long a worker may be silent.
pub(crate) const LEASE: Duration = Duration::from_secs(15);
/// It says how far it is so often.
const WORD: Duration = Duration::from_secs(2);
/// Between two looks at what was left lying.
const LOOK: Duration = Duration::from_secs(3);
/// What lies for so long, ms, its shard's leader can't do: the store may give no answer to that node alone.
const LATE_MS: u64 = 60_000;
/// Uploads that nobody goes on with are forgotten after so long, ms; looked at this often.
const STALE_MS: u64 = 24 * 3_600_000;
const SWEEP: Duration = Duration::from_secs(3_600);
/// Whoever changed a gallery waits so long at most for it to be written down.
const WRITTEN: Duration = Duration::from_secs(3);
/// Films that a node makes at a time: each takes a core and more.
static FILMS: Semaphore = Semaphore::const_new(1);
/// Where what a shard may forget is written down, beside an auction's files.
const LIST: (&str, &str) = ("gallery", "list.json");

/// A picture or film as it is written down there.
#[derive(Serialize, Deserialize)]
struct Kept {
    id: String,
    film: bool,
    name: String,
    node: u64,
    said: String,
}

/// Asks something of an auction's goods.
pub(crate) async fn ask(state: &State, auction: &AuctionId, actor: Actor, step: Step) -> Result<Shown, Problem> {
    let (shard, shards) = (state.routes.shard_of(auction), &state.ports.shards);
    let ask = Ask {
        auction: auction.clone(),
        actor,
        // The leader says when.
        now_ms: 0,
        step,
    };
    let told = state.routes.at_leader(shard, |node| {
        let ask = Some(ask.clone());
        async move { shards.goods(node, shard, auction, ask).await }
    });
    let shown = told.await?;
    if let (Ok(goods), Some(store)) = (&shown, &state.ports.goods) {
        write_down(store, auction, goods).await;
    }
    Ok(shown)
}

/// An auction's goods, as a replica has them, or as they were written down when its shard had forgotten them.
pub(crate) async fn look(state: &State, auction: &AuctionId) -> Result<Arc<Vec<Good>>, Problem> {
    let (shard, shards) = (state.routes.shard_of(auction), &state.ports.shards);
    let told = state
        .routes
        .nearest(shard, |node| shards.goods(node, shard, auction, None));
    match told.await? {
        Ok(goods) => Ok(goods),
        Err(Reason::NotFound) => Ok(Arc::new(written_down(state, auction).await.unwrap_or_default())),
        Err(reason) => Err(Problem::reason(reason)),
    }
}

async fn write_down(store: &Store, auction: &AuctionId, goods: &[Good]) {
    let ready = goods.iter().filter(|good| good.stage == Stage::Ready);
    let kept = ready.map(|good| Kept {
        id: String::from(&good.id),
        film: good.kind == Kind::Film,
        name: good.name.clone(),
        node: good.node,
        said: good.said.clone(),
    });
    let text = serde_json::to_vec(&kept.collect::<Vec<_>>()).unwrap_or_default();
    let put = store.put(auction.as_str(), LIST.0, LIST.1, Bytes::from(text));
    if !matches!(time::timeout(WRITTEN, put).await, Ok(Ok(()))) {
        tracing::warn!(%auction, "what an auction shows wasn't written down beside it");
    }
}

async fn written_down(state: &State, auction: &AuctionId) -> Option<Vec<Good>> {
    use futures_util::TryStreamExt as _;
    let (store, auction) = (state.ports.goods.as_ref()?, auction.as_str());
    let size = store.size(auction, LIST.0, LIST.1).await.ok()??;
    let text = store.read(auction, LIST.0, LIST.1, 0..size.max(1)).await.ok()?;
    let text: Vec<Bytes> = text.try_collect().await.ok()?;
    let kept: Vec<Kept> = serde_json::from_slice(&text.concat()).ok()?;
    let good = |kept: Kept| {
        Some(Good {
            id: Id::parse(&kept.id)?,
            kind: if kept.film { Kind::Film } else { Kind::Picture },
            name: kept.name,
            stage: Stage::Ready,
            node: kept.node,
            until_ms: 0,
            tries: 0,
            done_ppm: 1_000_000,
            said: kept.said,
        })
    };
    Some(kept.into_iter().filter_map(good).collect())
}

/// Nodes speak for themselves.
pub(crate) fn system() -> Option<Actor> {
    let rights = Rights::SYSTEM;
    Id::parse("system").map(|id| Actor { id, rights })
}

/// Says something of a piece of work; why it isn't ours any more, if it isn't. (If nobody leads right now, nobody says so: the
/// lease is longer than an election.)
async fn say(state: &State, auction: &AuctionId, step: Step) -> Option<Reason> {
    ask(state, auction, system()?, step).await.ok()?.err()
}

/// Deletes what was made of something that nobody wants; whether it is gone. (Of what is another's by now, the files have the same names.)
pub(crate) async fn undo(store: &Store, auction: &AuctionId, good: &Id) -> bool {
    let deleted = store.drop(auction.as_str(), good.as_str()).await;
    if let Err(why) = &deleted {
        tracing::warn!(%auction, %good, %why, "files that nobody wants any more are still there");
    }
    deleted.is_ok()
}

/// Takes one out of what was written down, where its shard has forgotten it; what is left.
pub(crate) async fn strike(state: &State, auction: &AuctionId, good: &Id) -> Result<Arc<Vec<Good>>, Problem> {
    let mut goods = written_down(state, auction).await.unwrap_or_default();
    let at = goods.iter().position(|one| one.id == *good);
    goods.remove(at.ok_or_else(|| Problem::reason(Reason::NotFound))?);
    if let Some(store) = &state.ports.goods {
        write_down(store, auction, &goods).await;
    }
    Ok(Arc::new(goods))
}

/// Makes what this node is at work on, in the background.
pub(crate) fn begin(state: &Arc<State>, auction: AuctionId, good: Id, kind: Kind) {
    let state = state.clone();
    tokio::spawn(async move {
        let Some(store) = state.ports.goods.clone() else { return };
        let (node, done) = (state.ports.map.me().0, AtomicU32::new(0));
        let lease = async {
            loop {
                time::sleep(WORD).await;
                let step = Step::Go {
                    id: good.clone(),
                    node,
                    for_ms: LEASE.as_millis() as u64,
                    done_ppm: done.load(Ordering::Relaxed),
                };
                if let Some(why) = say(&state, &auction, step).await {
                    return why;
                }
            }
        };
        let made = tokio::select! {
            made = make(&store, &auction, &good, kind, &done) => made,
            why = lease => {
                tracing::info!(%auction, %good, why = why.code(), "somebody else makes it, or nobody wants it");
                if why == Reason::NotFound {
                    undo(&store, &auction, &good).await;
                }
                return;
            }
        };
        finish(&state, &store, &auction, good, made).await;
    });
}

async fn make(
    store: &Store,
    auction: &AuctionId,
    good: &Id,
    kind: Kind,
    done: &AtomicU32,
) -> Result<goods::Shown, Failed> {
    let kind = match kind {
        Kind::Picture => goods::Kind::Picture,
        Kind::Film => goods::Kind::Film,
    };
    // Never closed; a permit that isn't given is nothing to fail for.
    let _turn = match kind {
        goods::Kind::Film => FILMS.acquire().await.ok(),
        goods::Kind::Picture => None,
    };
    let tell = |ppm| done.store(ppm, Ordering::Relaxed);
    goods::work(store, good.as_str(), auction.as_str(), kind, tell).await
}

async fn finish(state: &Arc<State>, store: &Store, auction: &AuctionId, id: Id, made: Result<goods::Shown, Failed>) {
    let node = state.ports.map.me().0;
    let is_ours = made.as_ref().is_err_and(|failed| !failed.for_good);
    let is_away = is_ours && store.answers().await.is_err();
    let (step, is_over) = match made {
        Err(_) if is_away => {
            metrics::good("put_off");
            (Step::PutOff { id: id.clone(), node }, false)
        }
        Ok(shown) => {
            metrics::good("ready");
            let said = serde_json::to_string(&shown).unwrap_or_default();
            (
                Step::Ready {
                    id: id.clone(),
                    node,
                    said,
                },
                true,
            )
        }
        Err(Failed { why, for_good }) => {
            metrics::good(if for_good { "refused" } else { "failed" });
            (
                Step::Fail {
                    id: id.clone(),
                    node,
                    why,
                    for_good,
                },
                for_good,
            )
        }
    };
    // An election may be under way: said until somebody hears it, or the work is another's.
    let said = async {
        let actor = system()?;
        loop {
            match ask(state, auction, actor.clone(), step.clone()).await {
                Ok(told) => return Some(told),
                Err(_) => time::sleep(WORD).await,
            }
        }
    };
    let told = time::timeout(LEASE, said).await.ok().flatten();
    if matches!(told, Some(Err(Reason::NotFound))) {
        undo(store, auction, &id).await;
    }
    if is_over && matches!(told, Some(Ok(_) | Err(Reason::NotFound))) {
        let _ = store.spent(id.as_str()).await;
    }
}

/// Deletes the files of what was taken away, and its upload; then the shard may forget it.
async fn clear(state: &State, store: &Store, auction: &AuctionId, id: Id) {
    if !undo(store, auction, &id).await || store.end(id.as_str()).await.is_err() {
        return;
    }
    let step = Step::Fail {
        id,
        node: state.ports.map.me().0,
        why: String::new(),
        for_good: true,
    };
    say(state, auction, step).await;
}

/// Pictures and films that somebody should take on. Where each node has a store of its own, a shard that isn't here may wait for this one:
/// then each other node is asked once, for all shards that it leads. (One that nobody leads right now is heard of at the next look.)
async fn undone(state: &State, store: &Store) -> Vec<Job> {
    let mut undone = state.ports.shards.undone();
    let (map, me) = (state.routes.map(), state.ports.map.me());
    let is_here = |shard: ShardId| map.replica_on(shard, me).is_some();
    if store.is_shared() || (1..=map.shards).map(ShardId).all(is_here) {
        return undone;
    }
    let (sought, shards) = (Sought::FreeAt(me.0), &state.ports.shards);
    let others = map.nodes.keys().filter(|node| **node != me);
    let told = join_all(others.map(|node| shards.jobs(*node, &sought, state.options.jobs_max))).await;
    let told = told.into_iter().flatten().flatten();
    undone.extend(told.filter(|job| !is_here(map.shard_of(job.auction.as_str()))));
    undone
}

/// Whether somebody may still work on an upload.
async fn is_wanted(state: &State, store: &Store, upload: &str) -> object_store::Result<bool> {
    let head = store.head(upload).await?;
    let Some(auction) = head.and_then(|head| Id::parse(&head.auction)) else {
        return Ok(false);
    };
    // Where nobody can say, it is asked again in an hour.
    let Ok(goods) = look(state, &auction).await else {
        return Ok(true);
    };
    let mut goods = goods.iter();
    Ok(goods.any(|good| good.id.as_str() == upload && good.is_wanted(wall_ms())))
}

/// Forgets uploads that nobody goes on with.
async fn sweep(state: &State, store: &Store) -> object_store::Result<()> {
    for upload in store.stale(wall_ms().saturating_sub(STALE_MS)).await? {
        if !is_wanted(state, store, &upload).await? {
            store.end(&upload).await?;
        }
    }
    Ok(())
}

/// Whether a node goes on with what was left lying. Where all nodes have the same pieces it is up to one of them, the
/// shard's leader; what that leaves lying, too, anybody takes on.
fn is_ours(good: &Good, me: NodeId, shared: bool, leader: Option<NodeId>, now_ms: u64) -> bool {
    let is_late = good.until_ms.saturating_add(LATE_MS) < now_ms;
    if shared {
        is_late || leader == Some(me)
    } else {
        good.node == me.0
    }
}

/// Looks round as long as the edge lives.
pub(crate) async fn run(state: Weak<State>) {
    let mut swept = time::Instant::now();
    loop {
        time::sleep(LOOK).await;
        let Some(state) = state.upgrade() else { return };
        let Some(store) = state.ports.goods.clone() else { return };
        let me = state.ports.map.me();
        let mut jobs = undone(&state, &store).await;
        if !jobs.is_empty() && store.answers().await.is_err() {
            jobs.clear();
        }
        for Job { auction, good, .. } in jobs {
            let leader = state.ports.shards.leader(state.routes.shard_of(&auction));
            let ours = is_ours(&good, me, store.is_shared(), leader, wall_ms());
            if ours && good.stage == Stage::Gone {
                clear(&state, &store, &auction, good.id).await;
                continue;
            }
            let step = Step::Take {
                id: good.id.clone(),
                node: me.0,
                for_ms: LEASE.as_millis() as u64,
            };
            if ours
                && let Some(actor) = system()
                && matches!(ask(&state, &auction, actor, step).await, Ok(Ok(_)))
            {
                tracing::info!(%auction, good = %good.id, tries = good.tries, "goes on with what was left lying");
                begin(&state, auction, good.id, good.kind);
            }
        }
        if swept.elapsed() >= SWEEP {
            swept = time::Instant::now();
            if let Err(why) = sweep(&state, &store).await {
                tracing::warn!(%why, "old uploads weren't looked at");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn what_the_leader_leaves_lying_is_taken_on_by_anybody() {
        let free_since = 5_000;
        let good = Good {
            id: Id::parse("photo").unwrap(),
            kind: Kind::Picture,
            name: "a.png".into(),
            stage: Stage::Waiting,
            node: 3,
            until_ms: free_since,
            tries: 1,
            done_ppm: 0,
            said: String::new(),
        };
        // all nodes have the same pieces | who leads | it lies for so long, ms | who goes on with it
        for (shared, leader, lies_ms, who) in [
            (true, Some(2), 0, &[2][..]),
            (true, Some(2), LATE_MS, &[2]),
            (true, Some(2), LATE_MS + 1, &[1, 2, 3]),
            (true, None, LATE_MS, &[]),
            (true, None, LATE_MS + 1, &[1, 2, 3]),
            (false, Some(2), 0, &[3]),
            (false, Some(2), LATE_MS + 1, &[3]),
        ] {
            let leader = leader.map(NodeId);
            let goes_on = |node: &u64| is_ours(&good, NodeId(*node), shared, leader, free_since + lies_ms);
            let told: Vec<u64> = [1, 2, 3].into_iter().filter(goes_on).collect();
            assert_eq!(told, who, "shared: {shared}, {leader:?} leads, after {lies_ms} ms");
        }
    }
}
