//! Faults that kill, stop or pause node processes.

use super::Effect;
use crate::run::{plan::FaultKind, schedule::Step, testbed::Testbed, video::Broadcast};
use anyhow::{Result, ensure};
use local_cluster::{Node, Signal};
use std::time::Duration;

/// A healthy node answers well within this time.
const PROBE_TIMEOUT: Duration = Duration::from_millis(300);

pub(super) async fn kill(testbed: &Testbed, step: &Step, targets: &[u64]) -> Result<Effect> {
    for id in targets {
        match step.kind {
            FaultKind::DrainEdge => testbed.stop(*id).await?,
            _ => testbed.with(*id, Node::kill)?,
        }
    }
    let effect = watch_silence(testbed, step, targets).await;
    restart_all(testbed, targets).await?;
    Ok(effect)
}

/// Kills the origin or a relay. It takes effect only if video was flowing through that node.
pub(super) async fn kill_sfu(testbed: &Testbed, broadcast: &Broadcast, step: &Step, id: u64) -> Result<Effect> {
    let (was_origin, viewers) = (broadcast.origin() == Some(id), broadcast.viewers_at(id));
    let evidence = match was_origin {
        true => format!("the node had the publisher and {viewers} viewers"),
        false => format!("the node had {viewers} viewers"),
    };
    Ok(match kill(testbed, step, &[id]).await? {
        Effect::Observed(_) => Effect::new(was_origin || viewers > 0, evidence),
        missing => missing,
    })
}

pub(super) async fn pause(testbed: &Testbed, step: &Step, targets: &[u64]) -> Result<Effect> {
    for id in targets {
        testbed.with(*id, |node| node.signal(Signal::STOP))?;
    }
    let effect = watch_silence(testbed, step, targets).await;
    for id in targets {
        testbed.with(*id, |node| node.signal(Signal::CONT))?;
    }
    for id in targets {
        testbed.wait_until_ready(*id).await?;
    }
    Ok(effect)
}

/// Starts all targets before waiting for any, because each needs a quorum to become ready.
pub(super) async fn restart_all(testbed: &Testbed, targets: &[u64]) -> Result<()> {
    for id in targets {
        testbed.spawn(*id)?;
    }
    for id in targets {
        testbed.wait_until_ready(*id).await?;
    }
    Ok(())
}

pub(super) async fn watch_silence(testbed: &Testbed, step: &Step, targets: &[u64]) -> Effect {
    let is_silent = async || {
        for id in targets {
            let response = testbed.get(*id, "/healthz", PROBE_TIMEOUT).await;
            ensure!(response.is_err(), "node {id} still responds");
        }
        Ok("no response to /healthz".into())
    };
    Effect::watch(step.length, is_silent).await
}
