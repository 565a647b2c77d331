//! C19: `/readyz` fails within 3 s on an isolated node, and keeps passing on the others during a failover.
//!
//! The second part judges only the moments at which a node stops being ready, so a node that recovers slowly from its
//! own fault is no finding. It leaves out overlapping faults and partial partitions, which may cost a shard its quorum.

use super::{CheckResult, ms};
use crate::{
    history::{Nanos, ReadinessProbe},
    index::{Fault, HistoryIndex},
};
use std::collections::HashMap;

/// The node's own 3 s, and 250 ms for heartbeats that arrived before the isolation but were processed after it.
const UNREADY_WITHIN: Nanos = 3_250_000_000;
/// How long after its end a fault can still explain that a node stops being ready.
const AFTERMATH: Nanos = 3_500_000_000;
/// Faults that take their target out of the cluster, and affect the other nodes only through elections.
const SINGLE_NODE_FAULTS: [&str; 10] = [
    "kill",
    "kill-leader",
    "kill-follower",
    "kill-edge",
    "kill-relay",
    "kill-origin",
    "drain-edge",
    "pause",
    "pause-leader",
    "partition",
];

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut result = CheckResult::new("C19", "readiness is truthful");
    check_isolated_nodes(index, &mut result);
    check_other_nodes(index, &mut result);
    result
}

fn check_isolated_nodes(index: &HistoryIndex<'_>, result: &mut CheckResult) {
    let (mut longest, mut late_probes) = (0, 0);
    for (isolation, isolated_at) in &index.isolations {
        let first = index.probes.partition_point(|(probe, _)| probe.t < isolation.t);
        let during = index.probes[first..].iter();
        let during = during.take_while(|(probe, _)| probe.t < isolation.until);
        let mut last_ready = None;
        for (probe, at) in during.filter(|(probe, _)| probe.node == isolation.node && probe.until < isolation.until) {
            late_probes += u64::from(probe.t - isolation.t > UNREADY_WITHIN);
            if probe.ok {
                last_ready = Some((probe.t - isolation.t, *at));
            }
        }
        let Some((after, at)) = last_ready else { continue };
        longest = longest.max(after);
        if after > UNREADY_WITHIN {
            let message = format!(
                "node {} was ready {:.0} ms after it was cut off",
                isolation.node,
                ms(after)
            );
            result.fail(message, vec![*isolated_at, at]);
        }
    }
    result.judged += late_probes;
    result.figure("isolated_probes", late_probes as f64);
    result.figure("ready_while_isolated_max_ms", ms(longest));
}

fn check_other_nodes(index: &HistoryIndex<'_>, result: &mut CheckResult) {
    let mut was_ready = HashMap::new();
    for (probe, at) in &index.probes {
        if was_ready.insert(probe.node, probe.ok) != Some(true) || !must_stay_ready(&index.faults, probe) {
            continue;
        }
        result.judged += 1;
        if !probe.ok {
            let message = format!(
                "node {} stopped being ready although it could reach a quorum",
                probe.node
            );
            result.fail(message, vec![*at]);
        }
    }
}

fn must_stay_ready(faults: &[Fault<'_>], probe: &ReadinessProbe) -> bool {
    let started = faults.iter().take_while(|fault| fault.from <= probe.until);
    let is_target = |fault: &Fault<'_>| fault.nem.tgt.contains(&probe.node);
    let mut relevant =
        started.filter(|fault| probe.t <= fault.to + AFTERMATH || (fault.nem.f == "decommission" && is_target(fault)));
    match (relevant.next(), relevant.next()) {
        (None, _) => true,
        (Some(fault), None) => {
            SINGLE_NODE_FAULTS.contains(&fault.nem.f.as_str()) && fault.nem.tgt.len() == 1 && !is_target(fault)
        }
        (Some(_), Some(_)) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{check::Status, history::History};
    use serde_json::json;

    /// Node 1 suffers a fault from 10 s to 20 s. Both nodes are probed twice a second, and answer `is_ready(node, ms)`.
    fn status(fault: &str, is_ready: impl Fn(u64, i64) -> bool) -> Status {
        let nanos = |ms: i64| ms * 1_000_000;
        let mut records = vec![
            json!({"k": "nem", "t": nanos(10_000), "id": 1, "ev": "start", "f": fault, "tgt": [1]}),
            json!({"k": "nem", "t": nanos(20_000), "id": 1, "ev": "stop", "f": fault, "tgt": [1]}),
        ];
        if fault == "partition" {
            records.push(json!({"k": "cut", "t": nanos(10_000), "until": nanos(20_000), "node": 1}));
        }
        for (node, ms) in (0..30_000).step_by(500).flat_map(|ms| [(1, ms), (2, ms)]) {
            let ok = is_ready(node, ms);
            records.push(json!({"k": "ready", "t": nanos(ms), "until": nanos(ms + 1), "node": node, "ok": ok}));
        }
        let records: Vec<_> = records
            .into_iter()
            .map(|r| serde_json::from_value(r).unwrap())
            .collect();
        check(&HistoryIndex::of(&History::of(&records))).status()
    }

    #[test]
    fn readiness_that_lies_or_flaps_is_caught() {
        let unready_from = |from| move |node, ms| node != 1 || !(from..28_000).contains(&ms);
        assert_eq!(status("partition", unready_from(13_500)), Status::Pass);
        assert_eq!(status("partition", unready_from(14_000)), Status::Fail, "too late");
        assert_eq!(status("partition", |_, _| true), Status::Fail, "never unready");

        let flaps_at = |at| move |node, ms| node != 2 || ms != at;
        assert_eq!(status("kill", flaps_at(10_500)), Status::Fail, "during an election");
        assert_eq!(status("kill", flaps_at(5_000)), Status::Fail, "without a fault");
        assert_eq!(status("bridge-partition", flaps_at(14_000)), Status::Pass);
    }
}
