//! The server under test: a Rushroom node, or a baseline SFU with the same two endpoints.
//!
//! ```text
//!   URL/whip/bench-media   the publisher's offer
//!   URL/whep/bench-media   a viewer's offer
//! ```
//!
//! A baseline prints `ready PORT PID` once it is listening. The PID is that of the process to measure.
//!
//! LiveKit, MediaMTX and Janus are behind a signalling adapter in `chaos/peers`. Its CPU time and memory are not
//! counted, but its delay is part of the time to the first frame. So is LiveKit's wait for a subscription, which it
//! polls every 50 ms.

use crate::setup::{open_auction, start_cluster};
use anyhow::{Context as _, Result, bail, ensure};
use client::{Api, Role, media::HttpSignaling};
use harness::{
    cluster::Cluster,
    process::{LineProcess, supervised_command},
};
use std::{path::Path, time::Duration};

/// The baseline SFUs. `chaos/peers` builds and describes them.
pub(super) const BASELINES: [&str; 5] = ["str0m", "medooze", "janus", "livekit", "mediamtx"];

const AUCTION: &str = "bench-media";
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A running server, stopped on drop.
pub(super) struct Server {
    /// The process whose CPU time is measured.
    pub(super) pid: u32,
    /// This process, and the other nodes of the cluster.
    others: [Vec<u32>; 2],
    url: String,
    token: Option<String>,
    ours: Option<(Api, Cluster)>,
    // Kept for their `Drop`.
    _dir: Option<tempfile::TempDir>,
    _child: Option<LineProcess>,
}

impl Server {
    /// Node 1 of a fresh cluster, with an auction that lasts at least `seconds`.
    pub(super) async fn ours(seconds: u64) -> Result<Server> {
        let (dir, cluster, api) = start_cluster(8).await?;
        let token = api.guest("seller", Role::Seller).await?.token;
        open_auction(&api.with_token(&token), AUCTION, seconds).await?;
        Ok(Server {
            pid: *cluster.pids().first().context("a cluster without nodes")?,
            others: [vec![std::process::id()], cluster.pids().split_off(1)],
            url: api.nodes()[0].clone(),
            token: Some(token),
            ours: Some((api, cluster)),
            _dir: Some(dir),
            _child: None,
        })
    }

    pub(super) async fn baseline(name: &str, dir: &Path) -> Result<Server> {
        let program = program(name, dir);
        let command = if name == "str0m" {
            supervised_command(program)
        } else {
            let mut command = supervised_command("node");
            command.arg(program);
            command
        };
        let mut child = LineProcess::start(command)?;
        let line = child.line(START_TIMEOUT).await?;
        let &["ready", port, pid] = line.split(' ').collect::<Vec<_>>().as_slice() else {
            bail!("`ready PORT PID` was expected, not `{line}`")
        };
        Ok(Server {
            pid: pid.parse()?,
            others: [vec![std::process::id()], Vec::new()],
            url: format!("http://127.0.0.1:{port}"),
            token: None,
            ours: None,
            _dir: None,
            _child: Some(child),
        })
    }

    /// Process groups for CPU accounting: the server, this process and the other nodes.
    pub(super) fn groups(&self) -> [&[u32]; 3] {
        let [us, cluster] = &self.others;
        [std::slice::from_ref(&self.pid), us, cluster]
    }

    /// The `whip` or `whep` endpoint. Viewers need no token.
    pub(super) fn signal(&self, endpoint: &str) -> Result<HttpSignaling> {
        let token = self.token.clone().filter(|_| endpoint == "whip");
        Ok(HttpSignaling::new(
            vec![format!("{}/{endpoint}/{AUCTION}", self.url)],
            token,
        )?)
    }

    /// The node's API client. `None` for a baseline.
    pub(super) fn api(&self) -> Option<&Api> {
        self.ours.as_ref().map(|(api, _)| api)
    }

    /// Fails if a node panicked.
    pub(super) fn check(&self) -> Result<()> {
        if let Some((_, cluster)) = &self.ours {
            let panics = cluster.panics();
            ensure!(panics.is_empty(), "a node panicked: {panics:?}");
        }
        Ok(())
    }
}

fn program(name: &str, dir: &Path) -> std::path::PathBuf {
    match name {
        "str0m" => dir.join("bin/forwarder"),
        _ => dir.join(name).join("serve.mjs"),
    }
}

/// Checks that the baselines are installed. The error lists the missing programs.
pub(super) fn check_installed(dir: &Path, baselines: &[&str]) -> Result<()> {
    let missing: Vec<String> = baselines
        .iter()
        .map(|name| program(name, dir))
        .filter(|path| !path.is_file())
        .map(|path| path.display().to_string())
        .collect();
    ensure!(
        missing.is_empty(),
        "missing baseline programs (`make bench-media` builds them): {}",
        missing.join(", ")
    );
    Ok(())
}
