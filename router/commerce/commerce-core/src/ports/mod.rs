//! What commerce needs from its host. The router implements these traits, and so does the simulator.

mod cluster;
pub mod mail;
mod messages;

pub use cluster::{Cluster, Consistency, EncodeRequest, RELEASE_CLUSTER_VERSION};
pub use commerce_types::{
    activity as charge_activity, cards,
    charges::Charges,
    payments,
    payouts::{self, Payouts},
    platform,
    provider_books::ProviderBooks,
    provider_events::{FormOrigins, FormPage, FormSubmission, ProviderEvents, WebhookRequest},
    saved_methods::SavedMethods,
};
pub use messages::{DeliveryResult, Endpoint, Notifier, WebhookSender};
pub use payments::Payments;

use std::sync::Arc;

/// The host's services.
#[derive(Clone)]
pub struct Ports {
    /// The replicated state.
    pub cluster: Arc<dyn Cluster>,
    /// The payment provider.
    pub payments: Arc<dyn Payments>,
    /// The receivers of webhooks.
    pub webhooks: Arc<dyn WebhookSender>,
    /// Web Push.
    pub notifier: Arc<dyn Notifier>,
}
