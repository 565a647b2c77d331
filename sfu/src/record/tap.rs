//! Where a recording takes its packets: beside the stage, by a queue that never holds the packet path back.
//!
//! ```text
//!   Stage::push --offer (never waits)--> queue --> Taker (assembles, cuts) --> Backlog --> Writer --> store
//! ```
//!
//! Each live stream is recorded at its origin only. A packet that finds the queue full is left out: the assembler sees the
//! gap in the sequence, waits for a keyframe, and the segment says `lossy`.

use crate::metrics;
use crate::record::backlog::Backlog;
use crate::record::manifest::Manifest;
use crate::record::recorder::Taker;
use crate::record::writer::{Shelf, Writer};
use crate::stream::{Clock, Live, Stored};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The clocks by which auctions tell their events.
pub trait Stamps: Send + Sync + std::fmt::Debug {
    /// What an auction's clock reads now, ms. None: nobody knows, or it stands. Must not wait.
    fn now(&self, auction: &str) -> Option<u64>;
}

/// How and where this node records.
#[derive(Clone, Debug)]
pub struct Recording {
    /// This node, as manifests name it.
    pub node: u64,
    /// The auctions' clocks.
    pub stamps: Arc<dyn Stamps>,
    /// Where the files go.
    pub shelf: Arc<dyn Shelf>,
    /// The first keyframe after this much starts the next segment.
    pub segment: Duration,
    /// Bytes of a segment; more is left out until a keyframe.
    pub segment_bytes: usize,
    /// Segments that may wait for the store, per stream.
    pub segments: usize,
    /// Packets that may wait to be assembled, per stream.
    pub packets: usize,
}

/// A packet on its way into a recording.
#[derive(Debug)]
pub(super) struct Taken {
    pub(super) track: u8,
    pub(super) sequence: u64,
    pub(super) stored: Arc<Stored>,
}

/// The stage's end of the queue.
#[derive(Debug)]
pub(crate) struct Tap(mpsc::Sender<Taken>);

impl Tap {
    /// Gives a packet to the recording, or leaves it out; never waits.
    pub(crate) fn offer(&self, track: u8, sequence: u64, stored: &Arc<Stored>) {
        let stored = stored.clone();
        let taken = Taken {
            track,
            sequence,
            stored,
        };
        if let Err(mpsc::error::TrySendError::Full(_)) = self.0.try_send(taken) {
            metrics::dropped("record");
        }
    }
}

/// What a stream is recorded as.
pub(crate) struct Subject<'a> {
    pub(crate) auction: &'a str,
    pub(crate) live: &'a Arc<Live>,
    /// Its seller offers a picture: the recording starts with that.
    pub(crate) video: bool,
    /// Cancelled when the publication ends.
    pub(crate) stop: CancellationToken,
}

/// Starts a stream's recording.
pub(crate) fn start(how: &Recording, subject: Subject<'_>, clock: Clock, tasks: &TaskTracker) {
    let (packets, taken) = mpsc::channel(how.packets.max(16));
    if subject.live.tap.set(Tap(packets)).is_err() {
        return;
    }
    let taker = Taker::new(how, &subject, clock);
    let backlog = Arc::new(Backlog::new(how.segments));
    let manifest = Manifest::new(how.node, subject.auction, &subject.live.id);
    let writer = Writer::new(how.shelf.clone(), manifest);
    tasks.spawn(writer.run(backlog.clone()));
    let auction = subject.auction.to_owned();
    tasks.spawn(async move {
        if let Err(error) = taker.run(taken, subject.stop, &backlog).await {
            tracing::error!(auction, %error, "a recording ends early");
        }
        backlog.end();
    });
}
