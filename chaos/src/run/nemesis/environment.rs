//! Faults of what a node depends on: its wall clock, the optional services and the backup store.

use super::Effect;
use crate::run::{
    plan::FaultKind,
    schedule::Step,
    testbed::{BACKUP_PREFIX, Environment, Testbed, retry},
};
use anyhow::{Context as _, Result, ensure};
use harness::clock;
use local_cluster::Signal;
use serde::Deserialize;
use std::time::Duration;

/// New certificates are backdated by ten minutes. A node whose clock is further behind rightly refuses to start.
const CLOCK_STEPS_S: [i64; 4] = [-300, -20, 20, 3600];
/// How long continuous backup may take to catch up after an outage of its store.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn step_clock(testbed: &Testbed, step: &Step, id: u64) -> Result<Effect> {
    let seconds = CLOCK_STEPS_S[step.seed as usize % CLOCK_STEPS_S.len()];
    Environment::set_clock_offset(&testbed.home(id), seconds)?;
    let is_reported = async || {
        let offset = testbed.metric(id, "rushroom_clock_wall_offset_seconds").await;
        let offset = offset.context("the node reports no clock offset")?;
        ensure!(
            (offset - seconds as f64).abs() < 5.0,
            "the node reports an offset of {offset} s"
        );
        Ok(format!("the node reports a wall clock offset of {offset:+.0} s"))
    };
    let effect = Effect::watch(step.length, is_reported).await;
    Environment::set_clock_offset(&testbed.home(id), 0)?;
    Ok(effect)
}

pub(super) async fn hang_service(testbed: &Testbed, step: &Step) -> Result<Effect> {
    let service = testbed.environment.service(step.kind)?;
    let subject = if step.kind == FaultKind::HangRedis {
        "redis"
    } else {
        "archive"
    };
    // A service that was already failing would make the fault look effective.
    if let Ok(warning) = find_warning(testbed, subject).await {
        return Ok(Effect::Missing(format!("before the fault, {warning}")));
    }
    service.signal(Signal::STOP)?;
    let effect = Effect::watch(step.length, async || find_warning(testbed, subject).await).await;
    service.signal(Signal::CONT)?;
    Ok(effect)
}

/// The fault ends when the restorable window has passed the end of the outage.
pub(super) async fn hang_backup_store(testbed: &Testbed, step: &Step) -> Result<Effect> {
    let store = testbed.environment.backup_store()?;
    let http = client::tls::http().timeout(Duration::from_secs(1)).build()?;
    let is_silent = async || {
        let response = http.get(&store.endpoint).send().await;
        ensure!(response.is_err_and(|error| error.is_timeout()), "the store responds");
        Ok("a request to the store timed out".to_owned())
    };
    store.service.signal(Signal::STOP)?;
    let effect = Effect::watch(step.length, is_silent).await;
    store.service.signal(Signal::CONT)?;
    let ended_ms = clock::wall_ms();
    let has_caught_up = async || {
        let window = store.restorable_until_ms(&testbed.options.binary, BACKUP_PREFIX);
        let behind_ms = ended_ms.saturating_sub(window.await?.0);
        ensure!(behind_ms == 0, "it ends {behind_ms} ms before the store returned");
        Ok(())
    };
    let caught_up = retry(CATCH_UP_TIMEOUT, Duration::from_millis(500), has_caught_up).await;
    caught_up.context("the backup has not resumed")?;
    let took_ms = clock::wall_ms().saturating_sub(ended_ms);
    Ok(match effect {
        Effect::Observed(evidence) => Effect::Observed(format!("{evidence}; the backup caught up in {took_ms} ms")),
        missing => missing,
    })
}

/// The first warning about `subject` in any node's `/readyz`.
async fn find_warning(testbed: &Testbed, subject: &str) -> Result<String> {
    #[derive(Default, Deserialize)]
    struct Readiness {
        warnings: Vec<String>,
    }
    for id in testbed.node_ids() {
        let body = testbed.get(id, "/readyz", Duration::from_secs(1)).await;
        let readiness: Readiness = serde_json::from_str(&body.unwrap_or_default()).unwrap_or_default();
        if let Some(warning) = readiness.warnings.iter().find(|warning| warning.contains(subject)) {
            return Ok(format!("node {id} warns: {warning}"));
        }
    }
    None.with_context(|| format!("no node warns about {subject}"))
}
