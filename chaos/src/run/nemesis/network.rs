//! Faults of the network between nodes. Clients can always reach their edges.

use super::Effect;
use crate::run::{
    Recorder,
    plan::FaultKind,
    schedule::{Step, shuffled},
    testbed::{
        Testbed,
        network::{self, PacketFilter},
    },
};
use anyhow::{Result, ensure};
use client::SeededRng;
use harness::{clock, cluster::FIRST_STATELESS_ID};
use judge::history::{Isolation, Record};
use std::time::{Duration, Instant};

/// Bounds of the share of packets that `packet-loss` drops in each direction, in percent.
const LOSS_PERCENT: (u64, u64) = (2, 10);

/// Packets from `senders` to `receivers` are dropped.
#[derive(PartialEq, Debug)]
struct Cut {
    senders: Vec<u64>,
    receivers: Vec<u64>,
}

/// The cuts of a fault. Only `partition` and `packet-loss` affect stateless nodes, so during the others an edge can
/// still reach a deposed leader.
fn cuts(kind: FaultKind, targets: &[u64], nodes: &[u64], rng: &mut SeededRng) -> Vec<Cut> {
    let mut near = targets.to_vec();
    let mut far: Vec<u64> = nodes.iter().copied().filter(|id| !targets.contains(id)).collect();
    if matches!(kind, FaultKind::OneWayPartition | FaultKind::BridgePartition) {
        far.retain(|id| *id < FIRST_STATELESS_ID);
    }
    if kind == FaultKind::BridgePartition {
        far = shuffled(&far, rng);
        let _bridge = far.pop();
        let movers = far.len().saturating_sub(near.len()) / 2;
        near.extend(far.drain(..movers));
    }
    let cut = |senders: &[u64], receivers: &[u64]| Cut {
        senders: senders.into(),
        receivers: receivers.into(),
    };
    let mut cuts = vec![cut(&near, &far), cut(&far, &near)];
    if kind == FaultKind::OneWayPartition {
        cuts.remove(rng.below(2) as usize);
    }
    cuts.retain(|cut| !cut.senders.is_empty());
    cuts
}

pub(super) async fn drop_packets(
    testbed: &Testbed,
    recorder: &Recorder,
    id: u64,
    step: &Step,
    targets: &[u64],
) -> Result<Effect> {
    let mut rng = SeededRng::new(step.seed);
    let percent = match step.kind {
        FaultKind::PacketLoss => rng.between(LOSS_PERCENT.0, LOSS_PERCENT.1),
        _ => 100,
    };
    let mut nodes = Vec::new();
    for node in testbed.node_ids() {
        // Decommissioned nodes would take the places of real ones in a bridge partition.
        if testbed.is_running(node)? || testbed.member_ids().contains(&node) {
            nodes.push(node);
        }
    }
    let cuts = cuts(step.kind, targets, &nodes, &mut rng);
    let mut filters = Vec::new();
    for Cut { senders, receivers } in &cuts {
        for node in receivers {
            filters.push(PacketFilter::install(id, *node, senders, percent)?);
        }
    }
    let t = clock::now();
    tokio::time::sleep(step.length).await;
    if let (FaultKind::Partition, &[node]) = (step.kind, targets) {
        let until = clock::now();
        recorder.write(&Record::Isolation(Isolation { t, until, node }));
    }
    let dropped = filters.into_iter().map(PacketFilter::remove).sum::<Result<u64>>()?;
    let describe = |cut: &Cut| format!("from {:?} to {:?}", cut.senders, cut.receivers);
    let paths = cuts.iter().map(describe).collect::<Vec<_>>().join(" and ");
    Ok(Effect::new(
        dropped > 0,
        format!("dropped {dropped} packets ({percent}%) {paths}"),
    ))
}

pub(super) async fn delay(testbed: &Testbed, step: &Step, id: u64) -> Result<Effect> {
    network::set_delayed(id, true)?;
    // A new connection takes two round trips.
    let is_slow = async || {
        let began = Instant::now();
        testbed.get(id, "/healthz", Duration::from_secs(2)).await?;
        let elapsed = began.elapsed();
        ensure!(elapsed >= network::DELAY * 3, "a request took only {elapsed:?}");
        Ok(format!("a request took {} ms", elapsed.as_millis()))
    };
    let effect = Effect::watch(step.length, is_slow).await;
    network::set_delayed(id, false)?;
    Ok(effect)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: [u64; 6] = [1, 2, 3, 4, 5, 101];

    fn blocked(kind: FaultKind, seed: u64) -> Vec<(u64, u64)> {
        let cuts = cuts(kind, &[2], &NODES, &mut SeededRng::new(seed));
        let pairs = NODES.iter().flat_map(|from| NODES.map(|to| (*from, to)));
        let is_cut = |(from, to): &(u64, u64)| {
            cuts.iter()
                .any(|c| c.senders.contains(from) && c.receivers.contains(to))
        };
        pairs.filter(is_cut).collect()
    }

    #[test]
    fn each_partition_has_its_shape() {
        for seed in 0..20 {
            let full = blocked(FaultKind::Partition, seed);
            assert!(full.len() == 10 && full.iter().all(|(from, to)| *from == 2 || *to == 2));

            let one_way = blocked(FaultKind::OneWayPartition, seed);
            assert!(one_way.len() == 4 && one_way.iter().all(|(from, to)| !one_way.contains(&(*to, *from))));

            let bridge = blocked(FaultKind::BridgePartition, seed);
            let reaches_all = |id: &&u64| bridge.iter().all(|(from, _)| from != *id);
            let bridges: Vec<_> = NODES.iter().filter(reaches_all).collect();
            assert!(
                bridge.len() == 8 && matches!(bridges[..], [id, 101] if *id != 2),
                "{bridge:?}"
            );
        }
    }
}
