//! The state that the server's tasks share.

use crate::gateway::Gateway;
use crate::platform::Platform;
use fake_provider::wall_ms;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;

#[derive(Clone)]
pub(super) struct Shared {
    pub(super) gateway: Arc<Mutex<Gateway>>,
}

impl Shared {
    pub(super) fn new(gateway: Gateway) -> Shared {
        Shared {
            gateway: Arc::new(Mutex::new(gateway)),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Gateway> {
        self.gateway.lock()
    }

    pub(super) fn update<T>(&self, change: impl FnOnce(&mut Platform) -> T) -> T {
        self.lock().update(wall_ms(), change)
    }
}
