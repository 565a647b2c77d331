//! The demo's video clients: a WHIP publisher that loops a clip, and a WHEP viewer that counts frames.

mod audience;
mod clock;

pub(crate) use audience::Audience;
pub(crate) use clock::ClockClip;

use crate::guests::ClientFactory;
use anyhow::{Context as _, Result};
use client::media::{HttpSignaling, Publisher, PublisherOptions, Viewer, ViewerOptions, ViewerStats};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// A publisher that fails over to the next node when its current one is gone.
pub(crate) struct DemoPublisher(Publisher);

impl DemoPublisher {
    /// Publishes to `auction`, starting with the node at `node_index`.
    pub(crate) fn publish(
        clients: &ClientFactory,
        node_index: usize,
        auction: &str,
        token: &str,
        options: PublisherOptions,
    ) -> Result<DemoPublisher> {
        let nodes = clients.urls().len();
        let urls = (0..nodes).map(|i| format!("{}/whip/{auction}", clients.urls()[(node_index + i) % nodes]));
        let signal = HttpSignaling::new(urls.collect(), Some(token.to_string())).context("creating a WHIP client")?;
        let publisher = Publisher::start(options, Arc::new(signal)).context("publishing")?;
        Ok(DemoPublisher(publisher))
    }

    /// Plays the latest of `clips` in step with the wall clock. Returns only an error.
    pub(crate) async fn play_on_time(&self, clips: watch::Receiver<ClockClip>) -> Result<()> {
        let mut unix_s = clock::now().as_secs();
        loop {
            let excerpt = clips.borrow().excerpt(unix_s);
            self.0.play(&excerpt.into()).context("switching the video")?;
            unix_s = clock::next_second().await;
        }
    }

    /// Stops publishing.
    pub(crate) async fn stop(self) {
        self.0.stop().await;
    }
}

/// A viewer that counts the frames it receives.
pub(crate) struct FrameCounter {
    seen: watch::Receiver<ViewerStats>,
    viewer: Viewer,
}

impl FrameCounter {
    /// Watches `auction` at the node at `node_index`, without failover.
    pub(crate) fn watch(
        clients: &ClientFactory,
        node_index: usize,
        auction: &str,
        token: &str,
    ) -> Result<FrameCounter> {
        FrameCounter::start(vec![format!("{}/whep/{auction}", clients.urls()[node_index])], token)
    }

    /// Watches `auction` at the node at `node_index`, and fails over to the other nodes.
    pub(crate) fn watch_with_failover(
        clients: &ClientFactory,
        node_index: usize,
        auction: &str,
        token: &str,
    ) -> Result<FrameCounter> {
        let urls = clients.urls();
        let from = (0..urls.len()).map(|i| format!("{}/whep/{auction}", urls[(node_index + i) % urls.len()]));
        FrameCounter::start(from.collect(), token)
    }

    fn start(urls: Vec<String>, token: &str) -> Result<FrameCounter> {
        let signal = HttpSignaling::new(urls, Some(token.to_string())).context("creating a WHEP client")?;
        let viewer = Viewer::start(ViewerOptions::default(), Arc::new(signal));
        Ok(FrameCounter {
            seen: viewer.seen(),
            viewer,
        })
    }

    /// Ends the session. A viewer that is only dropped keeps watching.
    async fn stop(self) {
        self.viewer.stop().await;
    }

    /// Frames received so far.
    pub(crate) fn count(&self) -> u64 {
        self.seen.borrow().frames
    }

    /// Spawns a task that returns the time of the first complete frame after the next reconnect.
    pub(crate) fn next_reconnect(&self) -> JoinHandle<Option<Instant>> {
        let mut seen = self.seen.clone();
        let now = seen.borrow().connections;
        tokio::spawn(async move {
            let reconnected = seen.wait_for(|s| s.connections > now && s.first_frame_after.is_some());
            reconnected.await.is_ok().then(Instant::now)
        })
    }

    /// Waits until the total frame count reaches `frames` or the timeout expires.
    pub(crate) async fn wait_for_frames(&self, frames: u64, timeout: Duration) -> Result<()> {
        let mut seen = self.seen.clone();
        let waiting = tokio::time::timeout(timeout, seen.wait_for(|s| s.frames >= frames));
        waiting
            .await
            .with_context(|| format!("received only {} of {frames} frames", self.count()))?
            .context("the viewer ended")?;
        Ok(())
    }
}
