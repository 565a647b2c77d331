//! What the shared server needs from a stand-in.

use crate::faults::{Injector, RequestFault};
use crate::webhooks::{Delivery, WebhookQueue};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The state of one stand-in.
pub trait Provider: Send + 'static {
    /// The faults of its API requests.
    type Fault: RequestFault;

    /// How long the receiver of a webhook may take.
    const WEBHOOK_TIMEOUT: Duration;

    /// Its standing and scripted faults.
    fn injector(&mut self) -> &mut Injector<Self::Fault>;

    /// Its unsent webhooks.
    fn webhooks(&mut self) -> &mut WebhookQueue;

    /// Where webhooks go. Several URLs take turns, as behind a load balancer. With none, webhooks stay queued.
    fn webhook_urls(&mut self) -> &mut Vec<String>;

    /// The content type and the signature of one attempt at a delivery.
    fn webhook_headers(&self, delivery: &Delivery, wall_ms: u64) -> Vec<(&'static str, String)>;

    /// Expires all idempotency keys.
    fn expire_keys(&mut self);
}

/// Unix time.
pub fn wall_ms() -> u64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH);
    elapsed.unwrap_or_default().as_millis() as u64
}
