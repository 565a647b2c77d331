//! The port that keeps buyers' cards, so that a win can be charged while the buyer is absent.

use crate::cards::{CardSetup, HostedPage, ProviderResult};
use auction::Id;

/// Saves payment methods. Every call may be repeated, also by two nodes at once.
#[erased::boxed]
pub trait SavedMethods: Send + Sync + 'static {
    /// Whether many buyers cannot save a card, so that the site treats payment pages as the usual way to pay.
    fn is_optional(&self) -> bool {
        false
    }

    /// Creates the processor's record of a buyer, and returns its id. A repeat may create another.
    async fn create_customer(&self, user: &Id) -> ProviderResult<String>;

    /// Deletes that record with its cards. Succeeds if it does not exist.
    async fn delete_customer(&self, customer: &str) -> ProviderResult<()>;

    /// Creates a page that saves a card, and then returns to `return_path` on our site.
    async fn start_card_setup(&self, user: &Id, customer: &str, return_path: &str) -> ProviderResult<HostedPage>;

    /// Reads the progress of that page.
    async fn card_setup(&self, page: &str) -> ProviderResult<CardSetup>;

    /// Removes a saved card. Succeeds if it has been removed already.
    async fn remove_card(&self, card: &str) -> ProviderResult<()>;
}
