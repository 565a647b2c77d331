//! The state that the server's tasks share, and their clock.

use crate::gateway::Gateway;
use crate::platform::Platform;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<Gateway>>);

impl Shared {
    pub(super) fn new(gateway: Gateway) -> Shared {
        Shared(Arc::new(Mutex::new(gateway)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Gateway> {
        self.0.lock()
    }

    pub(super) fn update<T>(&self, change: impl FnOnce(&mut Platform) -> T) -> T {
        self.lock().update(now_ms(), change)
    }
}

pub(super) fn now_ms() -> u64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH);
    elapsed.unwrap_or_default().as_millis() as u64
}
