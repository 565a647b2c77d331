//! The bounded queue through which a hub passes packets to the recorder or the HLS packager without blocking the packet
//! path.

use crate::metrics;
use crate::stream::StoredPacket;
use std::sync::Arc;
use tokio::sync::mpsc;

/// A packet queued in a tap.
#[derive(Debug)]
pub(crate) struct TappedPacket {
    pub(crate) track: u8,
    pub(crate) sequence: u64,
    pub(crate) stored: Arc<StoredPacket>,
}

/// The sending end of the queue.
#[derive(Debug)]
pub(crate) struct Tap {
    packets: mpsc::Sender<TappedPacket>,
    /// Labels the metric of dropped packets.
    consumer: &'static str,
}

impl Tap {
    pub(crate) fn new(packets: mpsc::Sender<TappedPacket>, consumer: &'static str) -> Tap {
        Tap { packets, consumer }
    }

    /// Queues a packet, or drops it if the queue is full.
    pub(crate) fn offer(&self, track: u8, sequence: u64, stored: &Arc<StoredPacket>) {
        let stored = stored.clone();
        let packet = TappedPacket {
            track,
            sequence,
            stored,
        };
        if let Err(mpsc::error::TrySendError::Full(_)) = self.packets.try_send(packet) {
            metrics::dropped(self.consumer);
        }
    }
}
