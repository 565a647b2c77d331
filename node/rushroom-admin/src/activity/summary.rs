//! Sums the nodes' activity reports into the response of `GET /api/v1/cluster/activity`.

use super::history::WINDOW;
use proto::cluster::v1 as pb;
use router::ports::admin_api as api;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Only the most watched streams are listed.
const STREAMS_MAX: usize = 100;

pub(super) fn summarize(reports: &[pb::ActivityReport], seconds: RangeInclusive<u64>) -> api::ClusterActivity {
    let mut by_second: BTreeMap<u64, Vec<&pb::ActivitySample>> = BTreeMap::new();
    for sample in reports.iter().flat_map(|report| &report.samples) {
        if seconds.contains(&sample.second) {
            by_second.entry(sample.second).or_default().push(sample);
        }
    }
    api::ClusterActivity {
        samples: by_second.iter().map(|(second, all)| sample(*second, all)).collect(),
        nodes: reports.iter().map(node).collect(),
        shards: shards(reports),
        streams: streams(reports),
    }
}

/// One second of the whole cluster. Percentiles come from the merged histograms, since they cannot be averaged.
fn sample(second: u64, nodes: &[&pb::ActivitySample]) -> api::ActivitySample {
    let sum = |field: fn(&pb::ActivitySample) -> u64| nodes.iter().copied().map(field).sum::<u64>();
    let mut latency_us: BTreeMap<u64, u64> = BTreeMap::new();
    for (us, count) in nodes.iter().flat_map(|sample| &sample.latency_us) {
        *latency_us.entry(*us).or_default() += count;
    }
    api::ActivitySample {
        at_ms: second * 1_000,
        stall_ms: nodes.iter().map(|sample| sample.stall_ms).max().unwrap_or(0),
        accepted: sum(|s| s.accepted),
        rejected: sum(|s| s.rejected),
        failed: sum(|s| s.failed),
        p50_ms: percentile_ms(&latency_us, 50),
        p99_ms: percentile_ms(&latency_us, 99),
        sockets: sum(|s| s.sockets),
        viewers: sum(|s| s.viewers),
    }
}

/// The nearest-rank percentile. `None` for an empty histogram.
fn percentile_ms(histogram_us: &BTreeMap<u64, u64>, percent: u64) -> Option<f64> {
    let rank = (histogram_us.values().sum::<u64>() * percent).div_ceil(100);
    let mut seen = 0;
    for (us, count) in histogram_us {
        seen += count;
        if seen >= rank {
            return Some(*us as f64 / 1_000.0);
        }
    }
    None
}

fn per_second(count: u64) -> f64 {
    count as f64 / WINDOW as f64
}

fn node(report: &pb::ActivityReport) -> api::NodeActivity {
    let bids: u64 = report.shards.iter().map(|shard| shard.bids).sum();
    let refused = report.refused.iter();
    api::NodeActivity {
        id: report.node,
        bids_per_s: per_second(bids),
        scheduler_lag_ms: report.scheduler_lag_us as f64 / 1_000.0,
        refused_per_s: refused
            .map(|(class, count)| (class.clone(), per_second(*count)))
            .collect(),
    }
}

/// The active shards, busiest first.
fn shards(reports: &[pb::ActivityReport]) -> Vec<api::ShardActivity> {
    let mut totals: BTreeMap<u32, pb::ShardActivity> = BTreeMap::new();
    for part in reports.iter().flat_map(|report| &report.shards) {
        let total = totals.entry(part.shard).or_default();
        total.shard = part.shard;
        total.bids += part.bids;
        total.stall_ms += part.stall_ms;
        // A deposed leader and its successor may both report the count.
        total.auctions_live = total.auctions_live.max(part.auctions_live);
    }
    let mut totals: Vec<pb::ShardActivity> = totals.into_values().collect();
    totals.sort_by_key(|total| Reverse((total.bids, total.auctions_live)));
    let describe = |total: &pb::ShardActivity| api::ShardActivity {
        id: total.shard,
        bids_per_s: per_second(total.bids),
        stall_ms: total.stall_ms,
        auctions_live: total.auctions_live,
    };
    totals.iter().map(describe).collect()
}

/// The streams, most watched first, each with the SFUs that carry it.
fn streams(reports: &[pb::ActivityReport]) -> Vec<api::StreamActivity> {
    let mut by_auction: BTreeMap<&str, Vec<api::StreamRelay>> = BTreeMap::new();
    for report in reports {
        for stream in &report.streams {
            let relays = by_auction.entry(stream.auction.as_str()).or_default();
            relays.push(api::StreamRelay {
                id: report.node,
                origin: stream.origin,
                parent: stream.parent,
                viewers: stream.viewers,
                packets: stream.packets,
                lost: stream.lost,
                withheld_layers: stream.withheld_layers,
            });
        }
    }
    let streams = by_auction.into_iter().map(|(id, nodes)| api::StreamActivity {
        id: id.to_owned(),
        viewers: nodes.iter().map(|relay| relay.viewers).sum(),
        nodes,
    });
    let mut streams: Vec<api::StreamActivity> = streams.collect();
    streams.sort_by_key(|stream| Reverse(stream.viewers));
    streams.truncate(STREAMS_MAX);
    streams
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn report(node: u64, bids: u64, latency_us: u64, parent: Option<u64>) -> pb::ActivityReport {
        let sample = |second| pb::ActivitySample {
            second,
            accepted: bids,
            latency_us: [(latency_us, bids)].into(),
            stall_ms: node * 100,
            ..Default::default()
        };
        let shard = |shard, bids| pb::ShardActivity {
            shard,
            bids,
            ..Default::default()
        };
        pb::ActivityReport {
            node,
            samples: vec![sample(7), sample(8)],
            shards: vec![shard(1, 5), shard(2, bids)],
            streams: vec![pb::StreamActivity {
                auction: "lamp".into(),
                viewers: 4,
                origin: parent.is_none(),
                parent,
                ..Default::default()
            }],
            ..pb::ActivityReport::default()
        }
    }

    #[test]
    fn reports_are_summed_and_histograms_merged() {
        let reports = [report(1, 98, 2_000, None), report(2, 2, 50_000, Some(1))];
        let summary = json!(summarize(&reports, 0..=7));
        let expected = json!([{
            "at_ms": 7_000, "accepted": 100, "rejected": 0, "failed": 0, "p50_ms": 2.0, "p99_ms": 50.0,
            "sockets": 0, "viewers": 0, "stall_ms": 200,
        }]);
        assert_eq!(summary["samples"], expected);
        let (hottest, stream) = (&summary["shards"][0], &summary["streams"][0]);
        assert_eq!((&hottest["id"], &hottest["bids_per_s"]), (&json!(2), &json!(10.0)));
        assert_eq!(
            (&stream["viewers"], &stream["nodes"][1]["parent"]),
            (&json!(8), &json!(1))
        );
    }

    #[test]
    fn a_second_without_bids_has_no_latency() {
        assert_eq!(percentile_ms(&BTreeMap::new(), 99), None);
    }
}
