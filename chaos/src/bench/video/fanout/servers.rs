//! Who serves: a node of ours, or a peer that has the same two doors.
//!
//! ```text
//!   URL/whip/bench-media   takes the seller's offer        a peer says `ready PORT PID` once it listens: its port, and
//!   URL/whep/bench-media   takes a viewer's                the process that does the work
//! ```

use crate::{
    bench::{fresh, open},
    harness::{
        cluster::Cluster,
        process::{Talker, tied},
    },
};
use anyhow::{Context as _, Result, bail, ensure};
use client::{Api, Role, media::HttpSignal};
use std::{path::Path, time::Duration};

/// All that are known; each is described where it is built, in `chaos/peers`.
pub(super) const PEERS: [&str; 3] = ["str0m", "medooze", "janus"];

const AUCTION: &str = "bench-media";
const START: Duration = Duration::from_secs(30);

/// A server that runs, and ends with this.
pub(super) struct Server {
    /// The process whose CPU counts.
    pub(super) pid: u32,
    /// Ours, who bring the seller and the viewers; and the other nodes of the cluster.
    others: [Vec<u32>; 2],
    url: String,
    token: Option<String>,
    ours: Option<(Api, Cluster)>,
    // Held: both end with us.
    _dir: Option<tempfile::TempDir>,
    _peer: Option<Talker>,
}

impl Server {
    /// The first of three fresh nodes, with an auction that runs for so many seconds at least.
    pub(super) async fn ours(seconds: u64) -> Result<Server> {
        let (dir, cluster, api) = fresh(8).await?;
        let token = api.guest("seller", Role::Seller).await?.token;
        open(&api.with_token(&token), AUCTION, seconds).await?;
        Ok(Server {
            pid: *cluster.pids().first().context("a cluster without nodes")?,
            others: [vec![std::process::id()], cluster.pids().split_off(1)],
            url: api.nodes()[0].clone(),
            token: Some(token),
            ours: Some((api, cluster)),
            _dir: Some(dir),
            _peer: None,
        })
    }

    pub(super) async fn peer(name: &str, folder: &Path) -> Result<Server> {
        let program = program(name, folder);
        let command = if name == "str0m" {
            tied(program)
        } else {
            let mut command = tied("node");
            command.arg(program);
            command
        };
        let mut talker = Talker::start(command)?;
        let line = talker.line(START).await?;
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
            _peer: Some(talker),
        })
    }

    /// Whose CPU is told apart: the server's, ours, and the rest of its cluster's.
    pub(super) fn groups(&self) -> [&[u32]; 3] {
        let [us, cluster] = &self.others;
        [std::slice::from_ref(&self.pid), us, cluster]
    }

    /// One of its doors, `whip` or `whep`. Viewers need no token.
    pub(super) fn signal(&self, door: &str) -> Result<HttpSignal> {
        let token = self.token.clone().filter(|_| door == "whip");
        Ok(HttpSignal::new(vec![format!("{}/{door}/{AUCTION}", self.url)], token)?)
    }

    /// To ask it for its metrics; a peer has none.
    pub(super) fn api(&self) -> Option<&Api> {
        self.ours.as_ref().map(|(api, _)| api)
    }

    /// Nothing broke meanwhile.
    pub(super) fn check(&self) -> Result<()> {
        if let Some((_, cluster)) = &self.ours {
            let panics = cluster.panics();
            ensure!(panics.is_empty(), "a node panicked: {panics:?}");
        }
        Ok(())
    }
}

fn program(name: &str, folder: &Path) -> std::path::PathBuf {
    match name {
        "str0m" => folder.join("bin/forwarder"),
        _ => folder.join(name).join("serve.mjs"),
    }
}

/// That all of them are there; the error names what isn't.
pub(super) fn look(folder: &Path, peers: &[&str]) -> Result<()> {
    let missing: Vec<String> = peers
        .iter()
        .map(|name| program(name, folder))
        .filter(|path| !path.is_file())
        .map(|path| path.display().to_string())
        .collect();
    ensure!(
        missing.is_empty(),
        "what the peers need isn't there (`make bench-media` builds it): {}",
        missing.join(", ")
    );
    Ok(())
}
