//! Keeps one bot watching a stream on every node, so that the stream is relayed to all of them.

use super::FrameCounter;
use crate::guests::ClientFactory;
use anyhow::Result;
use client::Role;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Poll interval for nodes that have joined, died or returned.
const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// The viewers of one stream.
pub(crate) struct Audience {
    clients: ClientFactory,
    stream: String,
    token: String,
    /// By node id.
    viewers: BTreeMap<u64, FrameCounter>,
}

impl Audience {
    pub(crate) async fn sign_in(clients: &ClientFactory, stream: &str) -> Result<Audience> {
        Ok(Audience {
            clients: clients.clone(),
            stream: stream.to_owned(),
            token: clients.sign_in("Viewer", Role::Bidder).await?.token,
            viewers: BTreeMap::new(),
        })
    }

    /// Watches until `stop` is cancelled.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        while !stop.is_cancelled() {
            if let Err(error) = self.follow_nodes().await {
                tracing::warn!(error = %format!("{error:#}"), "failed to place the demo's viewers; retrying");
            }
            stop.run_until_cancelled(tokio::time::sleep(POLL_INTERVAL)).await;
        }
        for viewer in self.viewers.into_values() {
            viewer.stop().await;
        }
    }

    async fn follow_nodes(&mut self) -> Result<()> {
        let mut nodes = self.clients.api().cluster().await?.nodes;
        nodes.retain(|node| node.alive);
        let is_gone = |id: &u64, _: &mut FrameCounter| nodes.iter().all(|node| node.id != *id);
        let stranded: Vec<_> = self.viewers.extract_if(.., is_gone).collect();
        for (_, viewer) in stranded {
            viewer.stop().await;
        }
        for node in nodes {
            if let Entry::Vacant(entry) = self.viewers.entry(node.id) {
                let url = format!("{}/whep/{}", node.http.trim_end_matches('/'), self.stream);
                entry.insert(FrameCounter::start(vec![url], &self.token)?);
            }
        }
        Ok(())
    }
}
