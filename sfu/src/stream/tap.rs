//! The bounded queue through which a hub passes packets to the recorder without blocking the packet path.

use crate::metrics;
use crate::stream::StoredPacket;
use std::sync::Arc;
use tokio::sync::mpsc;

/// A packet queued for the recorder.
#[derive(Debug)]
pub(crate) struct TappedPacket {
    pub(crate) track: u8,
    pub(crate) sequence: u64,
    pub(crate) stored: Arc<StoredPacket>,
}

/// The sending end of the recorder's queue.
#[derive(Debug)]
pub(crate) struct Tap(pub(crate) mpsc::Sender<TappedPacket>);

impl Tap {
    /// Queues a packet, or drops it if the queue is full.
    pub(crate) fn offer(&self, track: u8, sequence: u64, stored: &Arc<StoredPacket>) {
        let stored = stored.clone();
        let packet = TappedPacket {
            track,
            sequence,
            stored,
        };
        if let Err(mpsc::error::TrySendError::Full(_)) = self.0.try_send(packet) {
            metrics::dropped("record");
        }
    }
}
