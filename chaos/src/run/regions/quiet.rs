//! The quiet period: counts elections and relay failovers, and records the show's `clock` frames in every region.

use super::{HostedShow, disk_probe::DiskProbe, last_bids};
use crate::run::{Recorder, plan::Regions, testbed::Testbed};
use anyhow::{Context as _, Result};
use client::{Socket, SocketEvent, SocketOptions};
use harness::clock;
use judge::history::{ClockFrame, Nanos, QuietPeriod, Record};
use std::{cell::Cell, sync::Arc, time::Duration};
use tokio::task::JoinSet;

const CAMPAIGNS: &str = "rushroom_raft_campaigns_total";
const RELAY_FAILOVERS: &str = "rushroom_media_parent_failovers_total";

/// Lasts until it has `quiet_seconds` of fault-free time, and the last-moment bids are done.
pub(crate) async fn quiet_period(
    regions: &Regions,
    testbed: &Testbed,
    show: &HostedShow,
    recorder: &Arc<Recorder>,
    seed: u64,
) -> Result<()> {
    tracing::info!(seconds = regions.quiet_seconds, "the quiet period starts");
    let mut viewers = JoinSet::new();
    for id in testbed.topology.client_nodes() {
        let region = testbed.topology.region_of(id).unwrap_or_default().into();
        viewers.spawn(watch_clock(testbed.url(id)?, region, show.id.clone(), recorder.clone()));
    }
    let probe = DiskProbe::create(&testbed.options.dir)?;
    let before = read_counters(testbed).await?;
    let is_bidding = Cell::new(true);
    let bid = async {
        let result = last_bids::run(regions.last_bids, testbed, recorder, seed).await;
        is_bidding.set(false);
        result
    };
    let planned = regions.quiet_seconds as Nanos * 1_000_000_000;
    let (period, bids) = tokio::join!(wait_fault_free(planned, &probe, &is_bidding), bid);
    let after = read_counters(testbed).await?;
    let growth = |n: usize| after[n].checked_sub(before[n]).context("a node's counter went back");
    recorder.write(&Record::QuietPeriod(QuietPeriod {
        campaigns: growth(0)?,
        relay_failovers: growth(1)?,
        ..period?
    }));
    bids.context("the last-moment bids")
}

/// Probes the disk for `planned` time, and makes up for slow fsyncs with at most half as much again.
async fn wait_fault_free(planned: Nanos, probe: &DiskProbe, is_bidding: &Cell<bool>) -> Result<QuietPeriod> {
    let mut period = QuietPeriod {
        t: clock::now(),
        ..QuietPeriod::default()
    };
    loop {
        period.slow_fsyncs.extend(probe.sample().await?);
        period.until = clock::now();
        let is_long_enough = period.fault_free() >= planned || period.until - period.t >= planned * 3 / 2;
        if is_long_enough && !is_bidding.get() {
            return Ok(period);
        }
    }
}

async fn watch_clock(edge: String, region: String, show: String, recorder: Arc<Recorder>) {
    let (socket, mut events) = Socket::open(SocketOptions {
        nodes: vec![edge],
        ..SocketOptions::default()
    });
    socket.join_show(&show).await;
    while let Some(event) = events.recv().await {
        if let SocketEvent::Clock { a, countdown, at } = event {
            let (t, region, held) = (clock::at(at), region.clone(), countdown.held);
            recorder.write(&Record::ClockFrame(ClockFrame { t, region, a, held }));
        }
    }
}

/// The campaigns and the relay failovers of all nodes.
async fn read_counters(testbed: &Testbed) -> Result<[u64; 2]> {
    let mut metrics = String::new();
    for id in testbed.node_ids() {
        let text = testbed.get(id, "/metrics", Duration::from_secs(5)).await;
        metrics += &text.with_context(|| format!("reading the metrics of node {id}"))?;
    }
    let total = |name| sum(&metrics, name).with_context(|| format!("no node exports {name}"));
    Ok([total(CAMPAIGNS)?, total(RELAY_FAILOVERS)?])
}

/// The sum of a counter's series in the Prometheus text format, or `None` if it has no series.
fn sum(metrics: &str, name: &str) -> Option<u64> {
    let series = metrics.lines().filter_map(|line| line.strip_prefix(name));
    let values = series.filter(|rest| rest.starts_with([' ', '{']));
    values
        .filter_map(|rest| rest.rsplit(' ').next()?.parse::<f64>().ok())
        .map(|value| value as u64)
        .reduce(|sum, value| sum + value)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_counter_is_summed_over_nodes_and_labels() {
        let metrics = "# TYPE x_total counter\nx_total 2\nx_total{by=\"a b\"} 3\nx_total_other 50\nx_total 4\n";
        assert_eq!(super::sum(metrics, "x_total"), Some(9));
        assert_eq!(
            super::sum(metrics, "y_total"),
            None,
            "a renamed counter must not read as zero"
        );
    }
}
