//! Keeps the demo's nodes running, and carries out the console's requests to add or restart one.
//!
//! A node passes on a request by creating an empty file in `demo.control_dir`: `add`, or `start-ID`.

use crate::cluster::Cluster;
use anyhow::Result;
use local_cluster::Signal;
use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt as _;
use std::time::{Duration, Instant};

/// Delay before a stopped node is restarted without a request, so that the console shows it as down.
const RESTART_DELAY: Duration = Duration::from_secs(10);

/// The state of a node that is not serving.
#[derive(Clone, Copy)]
enum Outage {
    Down { restart_at: Instant },
    Starting,
}

#[derive(Default)]
pub(crate) struct Supervisor {
    /// By node index.
    outages: BTreeMap<usize, Outage>,
}

impl Supervisor {
    /// Does what is due without waiting for any node, and returns lines for the terminal.
    pub(crate) async fn poll(&mut self, cluster: &mut Cluster) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        while let Some((index, status)) = cluster.reap_exited() {
            let restart_at = Instant::now() + RESTART_DELAY;
            self.outages.insert(index, Outage::Down { restart_at });
            let (id, delay_s) = (cluster.nodes[index].id, RESTART_DELAY.as_secs());
            let cause = match status.signal() {
                Some(signal) if signal == Signal::KILL.as_raw() => "was killed".to_owned(),
                _ => format!("is down ({status})"),
            };
            lines.push(format!("node {id} {cause}; restarting it in {delay_s} s"));
        }
        if cluster.take_request("add") {
            match cluster.add_node() {
                Ok(index) => {
                    let restart_at = Instant::now();
                    self.outages.insert(index, Outage::Down { restart_at });
                }
                Err(error) => lines.push(format!("cannot add a node: {error:#}")),
            }
        }
        for index in 0..cluster.nodes.len() {
            let is_requested = cluster.take_request(&format!("start-{}", cluster.nodes[index].id));
            match self.outages.get(&index).copied() {
                Some(Outage::Down { restart_at }) if is_requested || restart_at <= Instant::now() => {
                    cluster.spawn(index)?;
                    self.outages.insert(index, Outage::Starting);
                }
                Some(Outage::Starting) if cluster.is_ready(index).await => {
                    self.outages.remove(&index);
                    cluster.write_ports_file()?;
                    let node = &cluster.nodes[index];
                    lines.push(format!("node {} is up: {}", node.id, node.http));
                }
                _ => {}
            }
        }
        Ok(lines)
    }
}
