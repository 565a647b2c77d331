//! Faults of what a node depends on: its wall clock and the optional services.

use super::Effect;
use crate::run::{
    plan::FaultKind,
    schedule::Step,
    testbed::{Environment, Testbed},
};
use anyhow::{Context as _, Result, ensure};
use local_cluster::Signal;
use serde::Deserialize;
use std::time::Duration;

/// New certificates are backdated by ten minutes. A node whose clock is further behind rightly refuses to start.
const CLOCK_STEPS_S: [i64; 4] = [-300, -20, 20, 3600];

pub(super) async fn step_clock(testbed: &Testbed, step: &Step, id: u64) -> Result<Effect> {
    let seconds = CLOCK_STEPS_S[step.seed as usize % CLOCK_STEPS_S.len()];
    Environment::set_clock_offset(&testbed.home(id), seconds)?;
    let is_reported = async || {
        let offset_ms = testbed.metric(id, "rushroom_clock_wall_offset_ms").await;
        let offset = offset_ms.context("the node reports no clock offset")? / 1e3;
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
