//! Gives bids and rooms access to users' accounts.

use auction::{AuctionId, Id};
use router_core::http::problem::Problem;
use router_live::ports::UserDirectory;
use router_users::account_store::AccountStore;
use std::{sync::Arc, time::Duration};

/// The accounts in the shards.
pub struct StoredUsers {
    pub accounts: Arc<AccountStore>,
}

#[erased::boxed]
impl UserDirectory for StoredUsers {
    fn index_bid(&self, bidder: &Id, auction: &AuctionId) {
        self.accounts.index_bid(bidder, auction);
    }

    async fn name_within(&self, user: &Id, max_age: Duration) -> Result<Option<String>, Problem> {
        self.accounts.name_within(user, max_age).await
    }

    async fn recent_name(&self, user: &Id, timeout: Duration) -> Result<Option<String>, Problem> {
        self.accounts.recent_name_of(user, timeout).await
    }
}
