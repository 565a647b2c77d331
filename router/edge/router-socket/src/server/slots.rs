//! Counts a listener's HTTP connections against its own limit, and against the descriptors shared with WebSockets.

use crate::ws::SocketState;
use std::sync::{Arc, atomic::Ordering};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The connection slots of one listener.
#[derive(Clone)]
pub(super) struct ConnectionSlots {
    edge: Arc<SocketState>,
    permits: Arc<Semaphore>,
}

impl ConnectionSlots {
    pub(super) fn new(edge: Arc<SocketState>) -> ConnectionSlots {
        let permits = Arc::new(Semaphore::new(edge.options.connections_max));
        ConnectionSlots { edge, permits }
    }

    fn free(&self) -> usize {
        let (options, permits) = (&self.edge.options, self.permits.available_permits());
        let open = options.connections_max - permits + self.edge.sockets.load(Ordering::Relaxed);
        permits.min(options.descriptors_max.saturating_sub(open))
    }

    /// Takes a slot, if the limits allow another connection.
    pub(super) fn take(&self) -> Option<OwnedSemaphorePermit> {
        if self.free() == 0 {
            return None;
        }
        self.permits.clone().try_acquire_owned().ok()
    }

    /// Whether fewer than half of the slots are free.
    pub(super) fn is_crowded(&self) -> bool {
        self.free() < self.edge.options.connections_max / 2
    }
}
