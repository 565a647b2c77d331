//! A replica's reads of paged-out accounts and orders. None holds the state lock, and each reports damage.

use super::AppliedReplica;
use crate::{
    error::ReadError,
    state::tables::{AccountIndex, IndexRead},
    storage::run_blocking,
};
use auction::{AuctionId, Id};
use marketplace::{account::Account, order::Order};
use std::{io, sync::Arc, time::Duration};

/// The pause after an index has failed to load.
const RELOAD_DELAY: Duration = Duration::from_secs(10);

impl AppliedReplica {
    /// Reports a failed read of a tree, and returns the error for the caller.
    pub(crate) fn read_failed(&self, error: &io::Error) -> ReadError {
        self.report_damage(error);
        ReadError::Unavailable
    }

    /// `None` if the account does not exist.
    pub(crate) async fn account(&self, id: &Id) -> Result<Option<Arc<Account>>, ReadError> {
        let lookup = self.state.read().accounts.lookup(id);
        lookup.finish().await.map_err(|error| self.read_failed(&error))
    }

    /// `None` if the auction's order has received no command.
    pub(crate) async fn stored_order(&self, auction: &AuctionId) -> Result<Option<Arc<Order>>, ReadError> {
        let lookup = self.state.read().orders.lookup(auction);
        lookup.finish().await.map_err(|error| self.read_failed(&error))
    }

    /// What was read from an index, or `None` while a background task loads it.
    pub(crate) fn ready_or_load<T, I: AccountIndex>(self: &Arc<Self>, read: IndexRead<T, I>) -> Option<T> {
        let mut load = match read {
            IndexRead::Ready(value) => return Some(value),
            IndexRead::Loading => return None,
            IndexRead::NeedsLoad(load) => load,
        };
        let replica = Arc::downgrade(self);
        tokio::spawn(async move {
            if let Ok((Err(error), failed_load)) = run_blocking(move || Ok((load.run(), load))).await {
                if let Some(replica) = replica.upgrade() {
                    replica.report_damage(&error);
                }
                tokio::time::sleep(RELOAD_DELAY).await;
                drop(failed_load);
            }
        });
        None
    }
}
