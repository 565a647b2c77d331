//! Watches a node recover from a fault of its disk, and records the outcome for C32. It sends no operator's command.

use crate::run::{Recorder, dump::replica_log, testbed::Testbed, workload::SharedAuctions};
use anyhow::{Result, ensure};
use client::{Api, ApiOptions};
use judge::history::{NodeRepair, Record};
use serde_json::Value;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{Instant, sleep};

const REPAIR_TIMEOUT: Duration = Duration::from_secs(120);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The target of one disk fault.
pub(super) struct FaultyNode<'a> {
    pub(super) testbed: &'a Testbed,
    pub(super) recorder: &'a Recorder,
    pub(super) auctions: &'a SharedAuctions,
    pub(super) fault: &'static str,
    pub(super) id: u64,
}

impl FaultyNode<'_> {
    /// A client of this node alone, without retries.
    pub(super) fn api(&self) -> Result<Api> {
        let options = ApiOptions {
            attempt: REQUEST_TIMEOUT,
            patience: Duration::ZERO,
            ..ApiOptions::default()
        };
        Ok(self.testbed.api(&[self.id], options)?.pinned(0))
    }

    pub(super) async fn restart(&self) -> Result<()> {
        self.testbed.spawn(self.id)?;
        self.wait_for_repair(None).await
    }

    /// Checks one auction of each shard: for its shard `finished`, and otherwise one of the workload's.
    pub(super) async fn wait_for_repair(&self, finished: Option<(u32, String)>) -> Result<()> {
        let ids = self.auctions.ids().into_iter().chain([self.auctions.hot()]);
        let probes = ids.map(|a| (self.auctions.shard(&a), a)).chain(finished).collect();
        let began = Instant::now();
        loop {
            let mut repair = self.observe(&probes).await?;
            repair.took_ms = began.elapsed().as_millis() as u64;
            let problems = repair.problems();
            if problems.is_empty() || repair.has_exited || began.elapsed() > REPAIR_TIMEOUT {
                self.recorder.write(&Record::NodeRepair(repair));
                ensure!(problems.is_empty(), "node {} {}", self.id, problems.join(", and "));
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn observe(&self, probes: &BTreeMap<u32, String>) -> Result<NodeRepair> {
        let (testbed, id) = (self.testbed, self.id);
        let body = testbed.get(id, "/readyz", REQUEST_TIMEOUT).await;
        let body = body.unwrap_or_else(|error| error.to_string());
        let is_ready = serde_json::from_str::<Value>(&body).is_ok_and(|state| state["ready"] == true);
        let mut repair = NodeRepair {
            f: self.fault.into(),
            node: id,
            has_exited: !testbed.is_running(id)?,
            unready: (!is_ready).then_some(body),
            ..NodeRepair::default()
        };
        if !is_ready {
            return Ok(repair);
        }
        let (api, placement) = (self.api()?, testbed.placement().await?);
        let is_local = |shard| placement.get(shard).is_some_and(|nodes| nodes.contains(&id));
        for (shard, a) in probes {
            if is_local(shard) && !has_caught_up(&api, a).await.unwrap_or(false) {
                repair.behind.push(a.clone());
            }
        }
        Ok(repair)
    }
}

/// Whether the node's own replica has every event that a linearizable read has just seen.
async fn has_caught_up(api: &Api, a: &str) -> Result<bool> {
    let committed = api.auction(a).await?.seq;
    Ok(replica_log(api, a).await?.last().map_or(0, |event| event.seq) >= committed)
}
