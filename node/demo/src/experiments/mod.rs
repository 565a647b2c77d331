//! Runs the console's experiments one at a time: a rush of bids, or a node kill under load. A kill does not wait for
//! another experiment's measurements, but abandons them.
//!
//! A node passes on a request as the empty file `rush` or `kill-ID` in `demo.control_dir`, and serves the outcome from
//! `status.json` there.

mod load;
mod measure;

use crate::cluster::Cluster;
use crate::guests::ClientFactory;
use crate::sellers::Sellers;
use crate::smoke::audit::ExportParser;
use anyhow::{Context as _, Result};
use client::api::admin::{DemoExperiment, DemoResult, DemoStatus};
use load::{KillRequest, LoadGenerator};
use local_cluster::Signal;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

pub(crate) struct Experiments {
    generator: Arc<LoadGenerator>,
    kill_requests: mpsc::Receiver<KillRequest>,
    running: Option<JoinHandle<Result<DemoResult>>>,
    /// Whether the running experiment has yet to kill its node.
    is_kill_pending: bool,
    status: DemoStatus,
}

impl Experiments {
    pub(crate) fn new(
        cluster: &Cluster,
        clients: ClientFactory,
        sellers: Sellers,
        parse_export: ExportParser,
    ) -> Result<Experiments> {
        let status = DemoStatus {
            login_hints: sellers.login().map(|login| login.login_hints()).unwrap_or_default(),
            experiment: None,
        };
        cluster.publish_status(&status)?;
        let (kills, kill_requests) = mpsc::channel(1);
        Ok(Experiments {
            generator: Arc::new(LoadGenerator::new(clients, sellers, parse_export, kills)),
            kill_requests,
            running: None,
            is_kill_pending: false,
            status,
        })
    }

    /// Does what is due without waiting. Returns a line for the terminal when an experiment has ended.
    pub(crate) async fn poll(&mut self, cluster: &Cluster) -> Result<Option<String>> {
        if let Ok(request) = self.kill_requests.try_recv() {
            self.is_kill_pending = false;
            let node = cluster.nodes.iter().find(|node| node.id == request.node);
            if node.is_some_and(|node| node.signal(Signal::KILL).is_ok()) {
                let _ = request.killed_at.send(Instant::now());
            }
        }
        if let Some(task) = self.running.take_if(|task| task.is_finished()) {
            self.is_kill_pending = false;
            let experiment = self.status.experiment.get_or_insert_default();
            match task.await.context("running an experiment")? {
                Ok(result) => experiment.result = Some(result),
                Err(error) => experiment.error = Some(format!("{error:#}")),
            }
            let line = measure::describe(experiment);
            cluster.publish_status(&self.status)?;
            return Ok(Some(line));
        }
        if !self.is_kill_pending {
            self.start_next(cluster)?;
        }
        Ok(None)
    }

    fn start_next(&mut self, cluster: &Cluster) -> Result<()> {
        let mut nodes = cluster.nodes.iter();
        // A request to kill a node that is down is dropped, so that it does not strike after the restart.
        let victim = nodes.find(|node| cluster.take_request(&format!("kill-{}", node.id)) && node.pid().is_some());
        let node = victim.map(|node| node.id);
        if node.is_none() && (self.running.is_some() || !cluster.take_request("rush")) {
            return Ok(());
        }
        if let Some(abandoned) = self.running.take() {
            abandoned.abort();
        }
        let generator = self.generator.clone();
        self.running = Some(tokio::spawn(async move { generator.run(node).await }));
        self.is_kill_pending = node.is_some();
        self.status.experiment = Some(DemoExperiment {
            node,
            ..DemoExperiment::default()
        });
        cluster.publish_status(&self.status)
    }
}
