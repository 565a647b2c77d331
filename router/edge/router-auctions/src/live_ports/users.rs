//! Gives bids and rooms access to users' accounts.

use auction::{AuctionId, Id};
use commerce_core::context::Context;
use router_core::http::problem::Problem;
use router_live::ports::UserDirectory;
use router_users::account_store::AccountStore;
use std::{sync::Arc, time::Duration};

/// The accounts in the shards.
pub struct StoredUsers {
    pub accounts: Arc<AccountStore>,
    pub commerce: Arc<Context>,
}

#[erased::boxed]
impl UserDirectory for StoredUsers {
    fn index_bid(&self, bidder: &Id, auction: &AuctionId) {
        self.accounts.index_bid(bidder, auction);
    }

    async fn name_in_room(&self, user: &Id, lot: Option<&AuctionId>) -> Result<Option<String>, Problem> {
        let name = self.accounts.user_name(user).await?;
        let Some(lot) = lot.filter(|_| name.erased_ms.is_some()) else {
            return Ok(name.at(u64::MAX));
        };
        // Bids have no wall time, but the lot's opening has.
        let first = self.commerce.ports.cluster.events(lot, 0, 1, 1).await?;
        Ok(name.at(first.first().and_then(|open| open.at_ms).unwrap_or(0)))
    }

    async fn recent_name(&self, user: &Id, timeout: Duration) -> Result<Option<String>, Problem> {
        self.accounts.recent_name_of(user, timeout).await
    }
}
