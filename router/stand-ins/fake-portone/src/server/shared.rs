//! The state that the server's tasks share.

use crate::gateway::Gateway;
use crate::model::store::Store;
use fake_provider::wall_ms;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use tokio::sync::oneshot;

#[derive(Clone)]
pub(super) struct Shared {
    pub(super) gateway: Arc<Mutex<Gateway>>,
    /// Dropping a sender releases its request.
    held: Arc<Mutex<Vec<oneshot::Sender<()>>>>,
}

impl Shared {
    pub(super) fn new(gateway: Gateway) -> Shared {
        Shared {
            gateway: Arc::new(Mutex::new(gateway)),
            held: Arc::default(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Gateway> {
        self.gateway.lock()
    }

    pub(super) fn update<T>(&self, change: impl FnOnce(&mut Store) -> T) -> T {
        self.lock().update(wall_ms(), change)
    }

    pub(super) async fn hold(&self) {
        let (sender, released) = oneshot::channel();
        self.held.lock().push(sender);
        let _ = released.await;
    }

    pub(super) fn held_requests(&self) -> usize {
        self.held.lock().len()
    }

    pub(super) fn release_held(&self) {
        self.held.lock().clear();
    }
}
