//! Probes `/readyz` of every initial node, as a load balancer does, and writes `ready` records.

use super::{Recorder, testbed::Testbed};
use anyhow::Result;
use harness::clock;
use judge::history::{ReadinessProbe, Record};
use std::{sync::Arc, time::Duration};
use tokio::{task::JoinSet, time::MissedTickBehavior};

const PROBE_INTERVAL: Duration = Duration::from_millis(250);
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Starts one task per node. Dropping the set stops them.
pub(crate) fn start(testbed: &Testbed, recorder: &Arc<Recorder>) -> Result<JoinSet<()>> {
    let http = client::tls::http().timeout(PROBE_TIMEOUT).build()?;
    let mut tasks = JoinSet::new();
    for node in testbed.node_ids() {
        let (http, url, recorder) = (http.clone(), testbed.url(node)? + "/readyz", recorder.clone());
        tasks.spawn(async move {
            let mut tick = tokio::time::interval(PROBE_INTERVAL);
            tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
            loop {
                tick.tick().await;
                // A dead or paused node makes no claim about its readiness.
                if let Ok(probe) = probe(&http, &url, node).await {
                    recorder.write(&Record::ReadinessProbe(probe));
                }
            }
        });
    }
    Ok(tasks)
}

async fn probe(http: &reqwest::Client, url: &str, node: u64) -> Result<ReadinessProbe> {
    let t = clock::now();
    let response = http.get(url).send().await?;
    let ok = response.status().is_success();
    let body: serde_json::Value = response.json().await?;
    Ok(ReadinessProbe {
        t,
        until: clock::now(),
        node,
        ok,
        why: serde_json::from_value(body["reasons"].clone()).unwrap_or_default(),
    })
}
