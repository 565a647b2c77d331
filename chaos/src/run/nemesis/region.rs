//! Faults that take away a whole region.

use super::{Effect, process};
use crate::run::{
    Recorder,
    schedule::Step,
    testbed::{Testbed, network::PacketFilter},
};
use anyhow::Result;
use harness::clock;
use judge::history::{Nanos, Record, RegionLoss};
use local_cluster::Node;

pub(super) async fn kill(testbed: &Testbed, recorder: &Recorder, step: &Step, targets: &[u64]) -> Result<Effect> {
    let began = clock::now();
    for id in targets {
        testbed.with(*id, Node::kill)?;
    }
    let t = clock::now();
    let effect = process::watch_silence(testbed, step, targets).await;
    recorder.write(&loss(testbed, step, targets, (began, t)));
    process::restart_all(testbed, targets).await?;
    Ok(effect)
}

/// The region's nodes still reach each other. Clients lose its video, but keep their TCP connections, so that a deposed
/// leader has the chance to acknowledge a bid wrongly.
pub(super) async fn isolate(
    testbed: &Testbed,
    recorder: &Recorder,
    id: u64,
    step: &Step,
    targets: &[u64],
) -> Result<Effect> {
    let mut others = testbed.node_ids();
    others.retain(|node| !targets.contains(node));
    let (began, mut filters) = (clock::now(), Vec::new());
    for node in targets {
        filters.push(PacketFilter::isolate(id, *node, &others)?);
    }
    for node in &others {
        filters.push(PacketFilter::install(id, *node, targets, 100)?);
    }
    filters.push(PacketFilter::block_video_from(id, targets)?);
    let t = clock::now();
    tokio::time::sleep(step.length).await;
    recorder.write(&loss(testbed, step, targets, (began, t)));
    let dropped = filters.into_iter().map(PacketFilter::remove).sum::<Result<u64>>()?;
    // The fault lasts until the region has caught up. Only then do its viewers report the stall of the failover.
    testbed.wait_until_healthy().await?;
    Ok(Effect::new(dropped > 0, format!("dropped {dropped} packets")))
}

fn loss(testbed: &Testbed, step: &Step, targets: &[u64], (began, t): (Nanos, Nanos)) -> Record {
    let region = targets.first().and_then(|id| testbed.topology.region_of(*id));
    Record::RegionLoss(RegionLoss {
        began,
        t,
        until: clock::now(),
        region: region.unwrap_or_default().into(),
        f: step.kind.as_str().into(),
    })
}
