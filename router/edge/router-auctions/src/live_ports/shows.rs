//! Gives a lot's room access to its show.

use auction::AuctionId;
use commerce_core::context::Context;
use router_core::http::problem::Problem;
use router_live::ports::{LotShow, LotShows};
use std::sync::Arc;

/// The claims that shows have stored in their lots' partitions.
pub struct StoredShows {
    pub commerce: Arc<Context>,
}

#[erased::boxed]
impl LotShows for StoredShows {
    async fn show_of(&self, lot: &AuctionId) -> Result<Option<LotShow>, Problem> {
        let show = commerce_shows::show_of(&self.commerce, lot).await?;
        Ok(show.map(|show| LotShow {
            id: show.id,
            title: show.details.title,
        }))
    }
}
