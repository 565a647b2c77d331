//! Configures and starts a stream's recording. Only the origin records.
//!
//! ```text
//!   StreamHub::push --> Tap (bounded queue) --> Recorder --> Backlog --> Writer --> store
//! ```
//!
//! The tap never blocks the packet path. If its queue is full, the packet is dropped: the depacketizer sees the gap and
//! waits for a keyframe, and the segment is marked `lossy`.

use crate::record::backlog::Backlog;
use crate::record::manifest::Manifest;
use crate::record::recorder::Recorder;
use crate::record::writer::{RecordingStore, Writer};
use crate::stream::tap::Tap;
use crate::stream::{LiveStream, MediaClock};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Reads the clock that timestamps an auction's events.
pub trait AuctionClock: Send + Sync + std::fmt::Debug {
    /// The auction's current time in milliseconds, or `None` if it is unknown or stalled. Must not block.
    fn now(&self, auction: &str) -> Option<u64>;
}

/// Recording configuration of a node.
#[derive(Clone, Debug)]
pub struct RecordingOptions {
    /// This node's id, for manifests.
    pub node: u64,
    /// Source of auction time.
    pub auction_clock: Arc<dyn AuctionClock>,
    /// Where the files are stored.
    pub store: Arc<dyn RecordingStore>,
    /// Target segment duration. A segment ends at the first keyframe after it.
    pub segment: Duration,
    /// Maximum segment size. Beyond it, frames are dropped until the next keyframe.
    pub segment_bytes: usize,
    /// Maximum segments queued for the store, per stream.
    pub segments: usize,
    /// Maximum packets queued for the recorder, per stream.
    pub packets: usize,
}

/// The stream to record.
pub(crate) struct RecordingSource<'a> {
    pub(crate) auction: &'a str,
    pub(crate) live: &'a Arc<LiveStream>,
    /// Whether the publisher offered video, in which case the recording starts with it.
    pub(crate) video: bool,
    /// Cancelled when the publication ends.
    pub(crate) stop: CancellationToken,
}

/// Spawns the recorder and writer tasks, unless the stream is already being recorded.
pub(crate) fn start(options: &RecordingOptions, source: RecordingSource<'_>, clock: MediaClock, tasks: &TaskTracker) {
    let (packets, queue) = mpsc::channel(options.packets.max(16));
    if source.live.tap.set(Tap::new(packets, "record")).is_err() {
        return;
    }
    let recorder = Recorder::new(options, &source, clock);
    let backlog = Arc::new(Backlog::new(options.segments));
    let manifest = Manifest::new(options.node, source.auction, &source.live.id);
    let writer = Writer::new(options.store.clone(), manifest);
    tasks.spawn(writer.run(backlog.clone()));
    let auction = source.auction.to_owned();
    tasks.spawn(async move {
        if let Err(error) = recorder.run(queue, source.stop, &backlog).await {
            tracing::error!(auction, %error, "recording stopped before the end of the stream");
        }
        backlog.end();
    });
}
