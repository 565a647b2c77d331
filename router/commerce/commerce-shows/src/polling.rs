//! Runs the work of the shows' jobs below cluster version 6, where shards write none. Each shard's leader polls.

use super::{
    jobs::{publish, step},
    store::{ActiveShow, get, retire},
};
use commerce_core::context::Context;
use commerce_types::{error::Result, ids::ShowId};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    task::{AbortHandle, JoinSet},
    time::sleep,
};

const SCAN_INTERVAL: Duration = Duration::from_millis(500);
const STEP_INTERVAL: Duration = Duration::from_millis(250);
const PUBLISH_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps one task running for each active show that this node leads. Returns after the upgrade.
#[erased::boxed]
pub async fn poll_until_upgrade(cx: Arc<Context>) {
    let mut tasks = JoinSet::new();
    let mut running: BTreeMap<ShowId, AbortHandle> = BTreeMap::new();
    while !cx.has_outbox() {
        while tasks.try_join_next().is_some() {}
        let mut previous = std::mem::take(&mut running);
        let led = cx.records.led::<ActiveShow>().await;
        for id in led.iter().filter_map(|active| ShowId::parse(&active.partition)) {
            let task = previous.remove(&id).filter(|task| !task.is_finished());
            let task = task.unwrap_or_else(|| tasks.spawn(poll_show(cx.clone(), id.clone())));
            running.insert(id, task);
        }
        previous.values().for_each(AbortHandle::abort);
        sleep(SCAN_INTERVAL).await;
    }
    // A fan-out that is in progress would not be repeated.
    while tasks.join_next().await.is_some() {}
}

async fn poll_show(cx: Arc<Context>, id: ShowId) {
    let is_finished = AtomicBool::new(false);
    let advance = || async {
        let due_ms = step(&cx, get(&cx, &id).await?.value).await?;
        is_finished.store(due_ms.is_none(), Relaxed);
        Ok(())
    };
    // Nothing polls a retired show, so the loop that writes its listing retires it, after its last write.
    let publish_and_retire = || async {
        let was_finished = is_finished.load(Relaxed);
        publish(&cx, &get(&cx, &id).await?.value).await?;
        if was_finished { retire(&cx, &id).await } else { Ok(()) }
    };
    tokio::join!(
        repeat(&cx, &id, STEP_INTERVAL, advance),
        repeat(&cx, &id, PUBLISH_INTERVAL, publish_and_retire)
    );
}

async fn repeat<F: Future<Output = Result<()>>>(cx: &Context, show: &ShowId, interval: Duration, work: impl Fn() -> F) {
    while !cx.has_outbox() {
        if let Err(error) = work().await {
            tracing::debug!(%show, %error, "failed to advance a show; will retry");
        }
        sleep(interval).await;
    }
}
